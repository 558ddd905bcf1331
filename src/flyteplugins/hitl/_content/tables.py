"""Converts data frames and CSV files to drafts of attachments."""

from __future__ import annotations

import codecs
import csv
import io
import itertools
import math
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, BinaryIO, TextIO

from .._forms.stable import stable_text
from .._storage.objects import is_disk_down, is_disk_full
from .._text import truncate, type_of
from ..errors import StoreUnavailable
from ..show import Table
from .attachments import (
    CSV,
    PREVIEW_BYTES,
    CannotShow,
    Draft,
    Source,
    Workspace,
    is_a,
    is_file,
    is_upload,
    preview_json,
    rows_that_fit,
    source_of,
)

MAX_ROWS = 2_000
MAX_COLUMNS = 100
MAX_CELL_CHARACTERS = 500
_MAX_ROW_CHARACTERS = 2_000_000

Cell = str | None


@dataclass(frozen=True)
class Rows:
    """A table from any library.

    Attributes:
        are_numbers: Whether each column is sorted and aligned as numbers.
        first: The first rows as text. Missing values are `None`.
        source: The CSV file with all rows.
    """

    columns: Sequence[str]
    are_numbers: Sequence[bool]
    first: Iterable[Sequence[Cell]]
    count: int
    source: Source


def table(shown: Table, workspace: Workspace) -> Draft:
    try:
        rows = _read_rows(shown, workspace)
        names = [truncate(name, MAX_CELL_CHARACTERS) for name in rows.columns[:MAX_COLUMNS]]
        columns = list(zip(names, rows.are_numbers, strict=False))
        cells = (
            [None if cell is None else truncate(cell, MAX_CELL_CHARACTERS) for cell in row[:MAX_COLUMNS]]
            for row in rows.first
        )
        first = rows_that_fit(cells, PREVIEW_BYTES - len(preview_json(columns)))
    except Exception as error:  # The libraries raise their own errors, and so may objects in the cells.
        if isinstance(error, (CannotShow, StoreUnavailable)) or is_disk_full(error) or is_disk_down(error):
            raise
        raise CannotShow(f"it can't be written as CSV: {error}. Convert its columns to text and numbers.") from None
    if not rows.columns:
        raise CannotShow("it has no columns. Leave it out, or show another table.")
    is_cut = len(first) < rows.count or len(columns) < len(rows.columns)
    has_cut_cells = any(len(cell or "") > MAX_CELL_CHARACTERS for cell in itertools.chain(names, *first))
    return Draft(
        kind="table",
        files=(workspace.name_file(rows.source, shown.name),),
        preview=preview_json({"columns": columns, "rows": first}),
        details={
            "rows": rows.count,
            "columns": len(rows.columns),
            "is_cut": is_cut,
            **({"has_cut_cells": True} if has_cut_cells else {}),
        },
    )


def _read_rows(shown: Table, workspace: Workspace) -> Rows:
    frame: Any = shown.frame
    limit = shown.rows
    if is_a(frame, "pandas", "Series"):
        frame = frame.to_frame()
    if is_a(frame, "pandas", "DataFrame"):
        return _pandas_rows(frame, limit, workspace)
    if is_a(frame, "polars", "LazyFrame"):
        raise CannotShow("it is a lazy frame, which has no rows yet. Call `collect()` on it first.")
    if is_a(frame, "polars", "DataFrame"):
        return _polars_rows(frame, limit, workspace)
    if is_file(frame):
        source = source_of(frame, workspace)
        # An uploader's file name must not pick the delimiter, because the workflow may use another one.
        has_tabs = (shown.name or "").lower().endswith(".tsv") if is_upload(frame) else source.suffix == ".tsv"
        return _csv_rows(source, limit, "\t" if has_tabs else ",")
    raise CannotShow(
        f"it is {type_of(frame)}, not a table. Pass a data frame from pandas or polars, or the path of a CSV file."
    )


_ESCAPE = "\uffff" if sys.version_info < (3, 11) else None
"""Python 3.10 can only write a NUL to a CSV file if it may escape it. It doubles this one, which text rarely has."""


def _write_csv(write: Callable[[BinaryIO], object], workspace: Workspace) -> Source:
    """Writes to a temporary file, or to memory if the disk is full."""
    try:
        path = workspace.get_folder() / "table.csv"
        with path.open("wb") as file:
            write(file)
    except OSError:
        with suppress(OSError):  # The partial file would keep the disk full.
            (workspace.get_folder() / "table.csv").unlink()
        write(buffer := io.BytesIO())
        return Source(content=buffer.getvalue(), media_type=CSV)
    return Source(content=path, media_type=CSV)


def _pandas_rows(frame: Any, limit: int, workspace: Workspace) -> Rows:
    # Leave out an index that only counts the rows.
    has_index = not (is_a(frame.index, "pandas", "RangeIndex") and frame.index.name is None)
    frame = frame.copy(deep=False)
    for number, (_, column) in enumerate(frame.items()):
        if column.dtype == object:
            frame.isetitem(number, _stable_cells(column).set_axis(frame.index))
    if frame.index.dtype == object and frame.index.nlevels == 1:
        frame.index = _stable_cells(frame.index.get_level_values(0))
    write = partial(frame.to_csv, index=has_index, errors="backslashreplace", lineterminator="\n", escapechar=_ESCAPE)
    source = _write_csv(write, workspace)
    head = frame.head(limit)
    if has_index:
        names = ["" if name is None else str(name) for name in frame.index.names]
        head = head.reset_index(names=names, allow_duplicates=True)
    names = [
        " / ".join(filter(None, map(str, name))) if isinstance(name, tuple) else str(name) for name in head.columns
    ]
    are_numbers = [getattr(dtype, "kind", "O") in "iuf" for dtype in head.dtypes]
    first = _as_text(head.itertuples(index=False, name=None), head.dtypes)
    return Rows(names, are_numbers, first, len(frame), source)


def _stable_cells(column: Any) -> Any:
    from pandas.api.types import is_scalar

    cells = [cell if is_scalar(cell) else stable_text(cell) for cell in column]
    return type(column)(cells, dtype=object, name=column.name)


def _polars_rows(frame: Any, limit: int, workspace: Workspace) -> Rows:
    def write_rows(file: BinaryIO) -> None:
        writer = csv.writer(codecs.getwriter("utf-8")(file), lineterminator="\n", escapechar=_ESCAPE)
        writer.writerow(frame.columns)
        writer.writerows(frame.iter_rows())

    # Polars can't write these as CSV.
    is_special = any(dtype.is_nested() or str(dtype).startswith(("Duration", "Binary")) for dtype in frame.dtypes)
    source = _write_csv(write_rows if is_special else frame.write_csv, workspace)
    are_numbers = [bool(dtype.is_numeric()) for dtype in frame.dtypes]
    first = _as_text(frame.head(limit).iter_rows(), frame.dtypes)
    return Rows(frame.columns, are_numbers, first, len(frame), source)


def _csv_rows(source: Source, limit: int, delimiter: str) -> Rows:
    """A CSV file, stored as it is."""
    rows: list[list[Cell]] = []
    count = 0
    try:
        with io.TextIOWrapper(source.open(), encoding="utf-8-sig", newline="") as file:
            reader = _read_csv(file, delimiter)
            names = next(reader, [])
            for count, row in enumerate(reader, 1):
                if count <= limit:
                    rows.append([truncate(cell, MAX_CELL_CHARACTERS) or None for cell in row[:MAX_COLUMNS]])
                    names += [""] * (len(row) - len(names))  # Show extra cells, because other programs read them.
    except (UnicodeDecodeError, csv.Error) as error:
        raise CannotShow(f"it is not a CSV file in UTF-8: {error}. Show it with `hitl.show.File`.") from None
    first = [(*row, *[None] * (min(len(names), MAX_COLUMNS) - len(row))) for row in rows]
    are_numbers = [_are_numbers(cells) for cells in zip(*first, strict=True)] or [False] * len(names)
    return Rows(names, are_numbers, first, count, replace(source, media_type=CSV))


def _read_csv(file: TextIO, delimiter: str) -> Iterator[list[str]]:
    """Like `csv.reader`, which only limits the length of a cell, not that of a row."""
    characters = 0

    def lines() -> Iterator[str]:
        nonlocal characters
        while line := file.readline(_MAX_ROW_CHARACTERS + 1):
            characters += len(line)
            if characters > _MAX_ROW_CHARACTERS:
                raise CannotShow(f"a row has over {_MAX_ROW_CHARACTERS:,} characters. Show it with `hitl.show.File`.")
            yield line

    for row in csv.reader(lines(), delimiter=delimiter):
        characters = 0
        yield row


def _are_numbers(cells: tuple[Cell, ...]) -> bool:
    present = [cell for cell in cells if cell is not None]
    try:
        return bool(present) and all(math.isfinite(float(cell)) for cell in present)
    except ValueError:
        return False


def _as_text(rows: Iterable[Sequence[Any]], dtypes: Iterable[Any]) -> Iterator[tuple[Cell, ...]]:
    # These formats leave out digits that only come from the binary representation.
    formats = [".7g" if str(dtype).lower() in ("float16", "float32") else ".15g" for dtype in dtypes]
    for row in rows:
        yield tuple(_cell(value, format_) for value, format_ in zip(row, formats, strict=True))


def _cell(value: Any, format_: str) -> Cell:
    if value is None or type(value).__name__ in ("NaTType", "NAType"):
        return None
    if isinstance(value, float) or is_a(value, "numpy", "floating"):
        return None if math.isnan(value) else format(float(value), format_)
    return str(value)
