"""Converts polars data frames to tables and back. `frames` describes the functions.

Emptied cells become `null`. `NaN` is shown as an empty cell, and stays `NaN` unless it is edited.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

import polars as pl

from .frames import Cell, Column, FrameChanges, FrameTable, as_cells, as_text, as_values, find_zone

_SIZED = re.compile(r"(U?)(Int|Float)([0-9]+)")
_MAX_EMPTY_VALUES = 64


def table(frame: pl.DataFrame) -> FrameTable:
    columns = _columns(frame)
    cells = [as_cells(_values(series, column), column) for series, column in zip(frame, columns, strict=True)]
    return FrameTable(columns=columns, cells=cells, row_count=frame.height)


def apply(frame: pl.DataFrame, changes: FrameChanges) -> pl.DataFrame:
    changed = []
    for position, (series, column) in enumerate(zip(frame, _columns(frame), strict=True)):
        cells, order = changes.column(position, frame.height)
        combined = pl.concat([series, _series(cells, column, series)]) if cells else series
        changed.append(combined.gather(order))
    return pl.DataFrame(changed)


def labels(frame: pl.DataFrame) -> list[Any]:
    return list(range(frame.height))


def rows(frame: pl.DataFrame, positions: Sequence[int]) -> list[tuple[Any, ...]]:
    part = [series.gather(list(positions)).to_list() for series in frame]
    return list(zip(*part, strict=True)) if part else [()] * len(positions)


def _columns(frame: pl.DataFrame) -> tuple[Column, ...]:
    return tuple(Column(name=as_text(each.name), dtype=str(each.dtype), **_describe_column(each)) for each in frame)


def _describe_column(series: pl.Series) -> dict[str, Any]:
    dtype = series.dtype
    kinds: dict[Any, str] = {pl.Boolean: "bool", pl.String: "str", pl.Date: "date"}
    if dtype in kinds:
        return {"kind": kinds[dtype]}
    sized = _SIZED.fullmatch(str(dtype))
    if sized and sized[2] == "Float":
        return {"kind": "float", "bits": int(sized[3])}
    if sized:
        bits = int(sized[3])
        least, greatest = (0, 2**bits - 1) if sized[1] else (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1)
        return {"kind": "int", "least": str(least), "greatest": str(greatest)}
    if isinstance(dtype, pl.Datetime) and (dtype.time_zone is None or find_zone(dtype.time_zone)):
        return {"kind": "datetime", "unit": dtype.time_unit, "zone": dtype.time_zone}
    if isinstance(dtype, (pl.Enum, pl.Categorical)):
        given = dtype.categories if isinstance(dtype, pl.Enum) else series.drop_nulls().unique().cast(pl.String).sort()
        choices = tuple(given.to_list())
        if not choices and isinstance(dtype, pl.Categorical):
            return {"kind": "str"}
        if choices and all(map(str.strip, choices)):
            return {"kind": "choice", "choices": choices}
    # An empty cell in an `Array` column takes as much memory as a full one, so new rows could use up all memory.
    return {"kind": "other", "nullable": dtype != pl.Object and _values_per_cell(dtype) <= _MAX_EMPTY_VALUES}


def _values_per_cell(dtype: Any) -> int:
    if isinstance(dtype, pl.Struct):
        return sum(_values_per_cell(field.dtype) for field in dtype.fields)
    return dtype.size * _values_per_cell(dtype.inner) if isinstance(dtype, pl.Array) else 1


def _values(series: pl.Series, column: Column) -> list[Any]:
    if column.kind == "datetime":
        return series.to_physical().to_list()
    if column.kind == "date":
        return series.dt.to_string("%Y-%m-%d").to_list()
    if column.kind == "float" and column.bits != 64:
        # Through text: the 32-bit float 0.1 would become 0.10000000149011612.
        return [None if text is None else float(text) for text in series.cast(pl.String).to_list()]
    return series.to_list()


def _series(cells: list[Cell], column: Column, old: pl.Series) -> pl.Series:
    """New cells with exactly the type of their column."""
    if isinstance(old.dtype, pl.Categorical) and column.kind == "choice":
        # Take them from the column itself, so that the categories match, whichever string cache they come from.
        first = {value: row for row, value in reversed(list(enumerate(old.to_list())))}
        return old.gather(pl.Series([None if cell is None else first[cell] for cell in cells], dtype=pl.UInt32))
    values = as_values(cells, column)
    new: pl.Series = pl.Series(old.name, values, pl.Int64 if column.kind == "datetime" else old.dtype).cast(old.dtype)
    return new
