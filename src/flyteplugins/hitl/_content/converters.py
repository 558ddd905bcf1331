"""Converts each class of `hitl.show` to a draft of an attachment."""

from __future__ import annotations

import codecs
import csv
import hashlib
import io
import json
import logging
import math
import re
import struct
import threading
import zlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, fields, is_dataclass, replace
from difflib import SequenceMatcher
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO, TextIO, TypeVar

from pydantic import BaseModel, JsonValue
from pydantic_core import to_jsonable_python

from .._forms.files import UPLOAD_ID
from .._forms.stable import has_iterator, stable_text, with_sorted_sets
from .._forms.validation import check_json_cost
from .._storage.objects import is_disk_full
from .._storage.records import SORTED_DIGEST
from .._text import clean_line, first_line, short_repr, truncate, type_of
from ..errors import StoreUnavailable
from ..show import Audio, Diff, Figure, File, Image, Json, Markdown, Pdf, Table, Text, Video
from .attachments import (
    BINARY,
    CSV,
    PDF,
    SVG,
    TEXT,
    CannotShow,
    Draft,
    Source,
    Workspace,
    is_a,
    is_file,
    is_source,
    source_of,
)

logger = logging.getLogger("flyteplugins.hitl")

T = TypeVar("T")

PREVIEW_BYTES = 256 * 1024
"""The most that a page shows of one attachment. More would be slow to draw."""


def _to_json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


def _rows_that_fit(rows: Iterable[T], max_bytes: int = PREVIEW_BYTES) -> list[T]:
    kept: list[T] = []
    for row in rows:
        max_bytes -= len(_to_json(row)) + 1
        if max_bytes < 0:
            break
        kept.append(row)
    return kept


# Files and text

_FILE_KINDS = {
    Audio: ("audio", "a recording that browsers play. Pass an MP3, Ogg, WAV, FLAC, AAC or M4A file"),
    Video: ("video", "a video that browsers play. Pass an MP4, WebM or Ogg file"),
    Pdf: ("pdf", "a PDF. Check the file"),
}
"""The kind of each, which is part of its media types, and what to say about a file of another type."""


def file(shown: Audio | Video | Pdf | File, workspace: Workspace) -> Draft:
    source = source_of(shown.content, workspace)
    kind, media_type = "file", BINARY
    if not isinstance(shown, File):
        kind, expected = _FILE_KINDS[type(shown)]
        media_type = source.media_type
        if kind == "audio":
            media_type = media_type.replace("video/", "audio/")  # WebM, MP4 and Ogg may contain only sound.
        if kind not in media_type:
            raise CannotShow(f"it is not {expected}, or show it with `hitl.show.File`.")
    return Draft(kind=kind, files=(workspace.name_file(replace(source, media_type=media_type), shown.name),))


_TEXT_KINDS = {Text: ("text", ".txt", 100_000), Markdown: ("markdown", ".md", 50_000)}
"""The kind and suffix of each, and how many bytes a page shows. Markdown is rendered each time the page opens."""


_MISLEADING = re.compile(r"\r(?!\n)|[\x0b\x0c\x85\u2028\u2029\u202d\u202e]")
"""Characters that reverse text, or look like a line break but don't end a comment in a shell or a database."""


def _code_point(found: re.Match[str]) -> str:
    return f"<U+{ord(found[0]):04X}>"


def text(shown: Text | Markdown, workspace: Workspace) -> Draft:
    kind, suffix, limit = _TEXT_KINDS[type(shown)]
    if isinstance(shown.text, str):
        source = _text_source(shown.text)
    elif is_source(shown.text):
        source = source_of(shown.text, workspace)
    else:
        raise CannotShow(f"it is {type_of(shown.text)}, not text. Pass text, or the path of a file.")
    preview = source.head(limit + 1) or b"(empty)"
    details: dict[str, JsonValue] = {"is_cut": len(preview) > limit}
    if len(preview) > limit:
        preview = _whole_lines(preview[:limit])
        details["shown_bytes"] = len(preview)
    # Invalid UTF-8 is only replaced in the preview.
    content = preview.decode("utf-8-sig", errors="replace")
    return Draft(
        kind=kind,
        files=(workspace.name_file(replace(source, media_type=TEXT), shown.name, suffix),),
        preview=_MISLEADING.sub(_code_point, content).encode(),
        details=details,
    )


def _text_source(content: str) -> Source:
    return Source(content=content.encode(), media_type=TEXT)


def _whole_lines(head: bytes) -> bytes:
    """Drops the incomplete last line, or the incomplete last character if there is only one line."""
    end = head.rfind(b"\n") + 1
    return head[:end] if end else head.decode(errors="ignore").encode()


# JSON

MAX_JSON_BYTES = 8 * 1024 * 1024
MAX_JSON_VALUES = 1_500_000
MAX_NODES = 2_000
MAX_DEPTH = 24
_MAX_STRING = 2_000


def tree(shown: Json, workspace: Workspace) -> Draft:
    value, source = _json_source(shown.value, workspace)
    preview = _TreePreview()
    nodes = preview.node(value, 0)
    details: dict[str, JsonValue] = {"is_cut": preview.is_cut}
    if not is_file(shown.value):
        details[SORTED_DIGEST] = hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()
    return Draft(
        kind="json",
        files=(workspace.name_file(replace(source, media_type="application/json"), shown.name),),
        preview=_to_json(nodes),
        details=details,
    )


def _json_source(value: Any, workspace: Workspace) -> tuple[JsonValue, Source]:
    if not is_file(value):
        plain = _as_json(value)
        return plain, _json_text(plain)
    source = source_of(value, workspace)
    if source.size > MAX_JSON_BYTES:
        raise CannotShow(
            f"its file has {source.size:,} bytes. The limit for a tree is {MAX_JSON_BYTES:,}. Show it with "
            "`hitl.show.File`."
        )
    try:
        encoded = source.head(MAX_JSON_BYTES)
        content = encoded.decode(json.detect_encoding(encoded))
        check_json_cost(content, MAX_JSON_VALUES)
        return json.loads(content, parse_constant=str), source
    except (ValueError, RecursionError) as error:
        raise CannotShow(f"its file is not valid JSON: {error}. Show it with `hitl.show.Text`.") from None


def _json_text(content: JsonValue, *, sort_keys: bool = False) -> Source:
    return _text_source(json.dumps(content, indent=2, ensure_ascii=False, sort_keys=sort_keys) + "\n")


def _as_json(value: Any) -> JsonValue:
    try:
        plain = to_jsonable_python(with_sorted_sets(value), bytes_mode="base64", fallback=_from_numpy)
        # `parse_constant` turns NaN and infinity, which JSON doesn't have, into text.
        content: JsonValue = json.loads(json.dumps(plain), parse_constant=str)
    except Exception as error:  # Serializers of the author's models may raise anything.
        raise CannotShow(
            f"it can't be written as JSON: {first_line(error)}. Pass plain values, dataclasses or pydantic models, "
            "without circular references."
        ) from None
    if has_iterator(value):
        raise CannotShow("it contains an iterator, which can only be read once. Pass a list instead.")
    return content


def _from_numpy(value: Any) -> Any:
    if hasattr(value, "tolist"):
        return with_sorted_sets(value.tolist())
    raise TypeError(f"{type_of(value)} is not JSON")


class _TreePreview:
    """Builds the nodes that a page shows, and leaves out what is too much for it."""

    def __init__(self) -> None:
        self.is_cut = False
        self._nodes_left = MAX_NODES
        self._bytes_left = PREVIEW_BYTES // 2

    def node(self, value: JsonValue, depth: int) -> dict[str, Any]:
        if isinstance(value, dict):
            return self._branch("object", list(value.items()), depth)
        if isinstance(value, list):
            return self._branch("array", [(None, item) for item in value], depth)
        if isinstance(value, str):
            self.is_cut |= len(value) > _MAX_STRING
            self._bytes_left -= min(len(value), _MAX_STRING)
            return {"type": "string", "text": value[:_MAX_STRING], "left_out": max(0, len(value) - _MAX_STRING)}
        written = json.dumps(value)
        self._bytes_left -= len(written)
        return {"type": "null" if value is None else type(value).__name__, "text": written}

    def _branch(self, kind: str, items: list[tuple[str | None, JsonValue]], depth: int) -> dict[str, Any]:
        shown: list[Any] = []
        for key, item in items:
            if depth >= MAX_DEPTH or self._nodes_left <= 0 or self._bytes_left <= 0:
                self.is_cut = True
                break
            self._nodes_left -= 1
            self._bytes_left -= len(key or "")
            shown.append([None if key is None else key[:_MAX_STRING], self.node(item, depth + 1)])
        return {"type": kind, "count": len(items), "items": shown}


# Diffs

MAX_DIFF_LINES = 5_000
"""Lines per side. The time to compare them grows with their product."""

MAX_DIFF_BYTES = 2 * 1024 * 1024
MAX_DIFF_ROWS = 1_000
_CONTEXT_LINES = 3
_MAX_MARKED = 500
"""Changed words are only marked in lines up to this length."""
_MAX_WORD_PAIRS = 10_000  # Pairs of equal words in two lines. With more, comparing them can take a second.
_MAX_LINE = 2_000
_WORDS = re.compile(r"\w+|\s+|[^\w\s]")

Segment = list[Any]
"""A part of a line: its text, and whether it changed."""


def diff(shown: Diff, workspace: Workspace) -> Draft:
    is_text = all(isinstance(value, str) or is_file(value) for value in (shown.before, shown.after))
    files = []
    for side, value in (("before", shown.before), ("after", shown.after)):
        try:
            # Sort the keys of JSON, so that a different order is not a change.
            source = _lines_source(value, workspace) if is_text else _json_text(_as_json(value), sort_keys=True)
        except CannotShow as error:
            raise CannotShow(f"`{side}`: {error}") from None
        name = Path(workspace.name_file(source, shown.name, ".txt" if is_text else ".json").file_name)
        files.append(replace(source, media_type=TEXT, file_name=f"{name.stem}.{side}{name.suffix}"))
    before, after = (file.head(MAX_DIFF_BYTES + 1) for file in files)
    old, new = (_visible_lines(side, allows_crlf=b"\r\n" in before) for side in (before, after))
    is_too_long = max(len(old), len(new)) > MAX_DIFF_LINES or max(len(before), len(after)) > MAX_DIFF_BYTES
    rows = [] if is_too_long else list(_diff_rows(old, new))
    shown_rows = _rows_that_fit(rows[:MAX_DIFF_ROWS])
    return Draft(
        kind="diff",
        files=tuple(files),
        preview=_to_json(shown_rows),
        details={
            "removed": sum(row["kind"] in ("removed", "changed") for row in rows),
            "added": sum(row["kind"] in ("added", "changed") for row in rows),
            "is_same": not rows and not is_too_long,
            "is_too_long": is_too_long,
            "is_cut": len(shown_rows) < len(rows) or any(len(line) > _MAX_LINE for line in {*old} ^ {*new}),
        },
    )


def _visible_lines(content: bytes, *, allows_crlf: bool) -> list[str]:
    """Splits text as shells and databases do. Otherwise, a line could seem to follow a comment that it's part of."""
    decoded = (content.replace(b"\r\n", b"\n") if allows_crlf else content).decode(errors="backslashreplace")
    return [_MISLEADING.sub(_code_point, line) for line in decoded.removesuffix("\n").split("\n")] if content else []


def _lines_source(value: Any, workspace: Workspace) -> Source:
    if isinstance(value, str):
        return _text_source(value)
    source = source_of(value, workspace)
    if source.size and source.media_type not in (TEXT, SVG) and not _is_upload(value):
        raise CannotShow(f"{value} is {source.media_type}, not text. Pass text files.")
    return source


def _diff_rows(old: Sequence[str], new: Sequence[str]) -> Iterator[dict[str, Any]]:
    end = 0
    matcher = SequenceMatcher(None, old, new, autojunk=len(old) + len(new) > 2_000)
    for group in matcher.get_grouped_opcodes(_CONTEXT_LINES):
        start = group[0][1]
        if start > end:
            yield {"kind": "gap", "lines": start - end}
        for kind, first, last, new_first, new_last in group:
            yield from _block(kind, old[first:last], new[new_first:new_last], first, new_first)
        end = group[-1][2]
    if 0 < end < len(old):
        yield {"kind": "gap", "lines": len(old) - end}


def _block(kind: str, old: Sequence[str], new: Sequence[str], first: int, new_first: int) -> Iterator[dict[str, Any]]:
    for number in range(max(len(old), len(new))):
        left = [first + number + 1, [[truncate(old[number], _MAX_LINE), False]]] if number < len(old) else None
        right = [new_first + number + 1, [[truncate(new[number], _MAX_LINE), False]]] if number < len(new) else None
        if kind == "equal":
            yield {"kind": "same", "before": left, "after": right}
        elif left is not None and right is not None:
            left[1], right[1] = _mark_changes(old[number], new[number]) or (left[1], right[1])
            yield {"kind": "changed", "before": left, "after": right}
        else:
            yield {"kind": "removed" if right is None else "added", "before": left, "after": right}


def _mark_changes(old: str, new: str) -> tuple[list[Segment], list[Segment]] | None:
    """Splits both lines into segments and marks what changed, unless they are long or have little in common."""
    if max(len(old), len(new)) > _MAX_MARKED:
        return None
    words, new_words = _WORDS.findall(old), _WORDS.findall(new)
    counts = Counter(new_words)
    matcher = SequenceMatcher(None, words, new_words, autojunk=False)
    if sum(counts[word] for word in words) > _MAX_WORD_PAIRS or matcher.ratio() < 0.4:
        return None
    steps = matcher.get_opcodes()
    left = [["".join(words[start:end]), kind != "equal"] for kind, start, end, _, _ in steps if start < end]
    right = [["".join(new_words[start:end]), kind != "equal"] for kind, _, _, start, end in steps if start < end]
    return left, right


# Tables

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
        rows = _read_rows(shown.frame, shown.rows, workspace)
        names = [truncate(name, MAX_CELL_CHARACTERS) for name in rows.columns[:MAX_COLUMNS]]
        columns = list(zip(names, rows.are_numbers, strict=False))
        cells = (
            [None if cell is None else truncate(cell, MAX_CELL_CHARACTERS) for cell in row[:MAX_COLUMNS]]
            for row in rows.first
        )
        first = _rows_that_fit(cells, PREVIEW_BYTES - len(_to_json(columns)))
    except Exception as error:  # The libraries raise their own errors, and so may objects in the cells.
        if isinstance(error, (CannotShow, StoreUnavailable)) or is_disk_full(error):
            raise
        raise CannotShow(f"it can't be written as CSV: {error}. Convert its columns to text and numbers.") from None
    if not rows.columns:
        raise CannotShow("it has no columns. Leave it out, or show another table.")
    is_cut = len(first) < rows.count or len(columns) < len(rows.columns)
    return Draft(
        kind="table",
        files=(workspace.name_file(rows.source, shown.name),),
        preview=_to_json({"columns": columns, "rows": first}),
        details={"rows": rows.count, "columns": len(rows.columns), "is_cut": is_cut},
    )


def _read_rows(frame: Any, limit: int, workspace: Workspace) -> Rows:
    if is_a(frame, "pandas", "Series"):
        frame = frame.to_frame()
    if is_a(frame, "pandas", "DataFrame"):
        return _pandas_rows(frame, limit, workspace)
    if is_a(frame, "polars", "LazyFrame"):
        raise CannotShow("it is a lazy frame, which has no rows yet. Call `collect()` on it first.")
    if is_a(frame, "polars", "DataFrame"):
        return _polars_rows(frame, limit, workspace)
    if is_file(frame):
        return _csv_rows(source_of(frame, workspace), limit)
    raise CannotShow(
        f"it is {type_of(frame)}, not a table. Pass a data frame from pandas or polars, or the path of a CSV file."
    )


def _write_csv(write: Callable[[BinaryIO], object], workspace: Workspace) -> Source:
    """Writes to a temporary file, or to memory if the disk is full."""
    try:
        path = workspace.get_folder() / "table.csv"
        with path.open("wb") as file:
            write(file)
    except OSError:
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
    source = _write_csv(partial(frame.to_csv, index=has_index, encoding="utf-8", lineterminator="\n"), workspace)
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
        writer = csv.writer(codecs.getwriter("utf-8")(file), lineterminator="\n")
        writer.writerow(frame.columns)
        writer.writerows(frame.iter_rows())

    # Polars can't write lists and structs as CSV.
    source = _write_csv(write_rows if any(dtype.is_nested() for dtype in frame.dtypes) else frame.write_csv, workspace)
    are_numbers = [bool(dtype.is_numeric()) for dtype in frame.dtypes]
    first = _as_text(frame.head(limit).iter_rows(), frame.dtypes)
    return Rows(frame.columns, are_numbers, first, len(frame), source)


def _csv_rows(source: Source, limit: int) -> Rows:
    """A CSV file, stored as it is."""
    rows: list[list[Cell]] = []
    count = 0
    try:
        with io.TextIOWrapper(source.open(), encoding="utf-8-sig", newline="") as file:
            reader = _read_csv(file, "\t" if source.suffix == ".tsv" else ",")
            names = next(reader, [])
            for count, row in enumerate(reader, 1):
                if count <= limit:
                    rows.append([truncate(cell, MAX_CELL_CHARACTERS) or None for cell in row[:MAX_COLUMNS]])
                    names += [""] * (len(row) - len(names))  # Show extra cells, because other programs read them.
    except (OSError, UnicodeDecodeError, csv.Error) as error:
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


# Images and figures

MAX_PIXELS = 64_000_000
"""An image of this size takes a quarter of a gigabyte in the browser, however small its file is."""

MAX_IMAGE_BYTES = 32 * 1024 * 1024
MAX_SVG_BYTES = 2 * 1024 * 1024
"""Less, because browsers redraw every element."""

_PNG_COLOR_TYPES = {1: 0, 3: 2, 4: 6}
"""By the number of channels."""

_DOTS_PER_INCH = 144
_drawing = threading.Lock()
"""Neither matplotlib nor plotly can draw two figures at once."""


def picture(image: Image, workspace: Workspace) -> Draft:
    source = _image_source(image.content, workspace)
    if not source.media_type.startswith("image/"):
        raise CannotShow(
            "it is not an image that browsers show. Pass a PNG, JPEG, GIF, WebP, AVIF, BMP or SVG, a Pillow image or "
            "an array, or show it with `hitl.show.File`."
        )
    details: dict[str, JsonValue] = {"alt": image.alt}
    width, height, limit = 0, 0, MAX_SVG_BYTES
    if source.media_type != SVG:
        (width, height), limit = _pixels(source), MAX_IMAGE_BYTES
        details.update(width=width, height=height)
    # A page offers a withheld image only as a download.
    if width * height > MAX_PIXELS:
        details["withheld"] = f"It has {width:,} × {height:,} pixels, too many to show in a browser."
    elif source.size > limit:
        details["withheld"] = f"Its file is larger than {limit // 1024**2} MB, too large to show on a page."
    return Draft(kind="image", files=(workspace.name_file(source, image.name),), details=details)


def _image_source(content: Any, workspace: Workspace) -> Source:
    if is_source(content):
        return source_of(content, workspace)
    if is_a(content, "PIL", "Image"):
        return source_of(_pillow_png(content), workspace)
    if is_a(content, "numpy", "ndarray"):
        return source_of(_array_png(content), workspace)
    raise CannotShow(
        f"it is {type_of(content)}, not an image. Pass a path (`pathlib.Path`), bytes, a flyte.io.File, a Pillow image "
        "or an array."
    )


def _pixels(source: Source) -> tuple[int, int]:
    """Width and height, read from the header without decoding the image."""
    import imagesize

    # The library would need gigabytes for a crafted AVIF file, to find its rotation or to read a long header.
    is_avif = source.media_type == "image/avif"
    try:
        with io.BytesIO(source.head(1024 * 1024)) if is_avif else source.open() as file:
            width, height = imagesize.get(file, exif_rotation=not is_avif)
    except Exception:  # Damaged files make the library raise anything.
        width, height = -1, -1
    if width < 1 or height < 1:
        raise CannotShow(
            f"it looks like {source.media_type}, but its size can't be read, so it is incomplete or damaged. Check the "
            "file, or show it with `hitl.show.File`."
        )
    return int(width), int(height)


def _pillow_png(image: Any) -> bytes:
    buffer = io.BytesIO()
    kept = image if image.mode in ("1", "L", "LA", "P", "RGB", "RGBA", "I;16") else image.convert("RGB")
    try:
        # Keep the color profile, but no text metadata, which may be private.
        kept.save(buffer, format="PNG", pnginfo=None, icc_profile=kept.info.get("icc_profile"))
    except (OSError, ValueError) as error:
        raise CannotShow(f"Pillow can't write it as PNG: {error}. Check that it was read completely.") from None
    return buffer.getvalue()


def _array_png(array: Any) -> bytes:
    shape = tuple(int(length) for length in array.shape)
    if len(shape) == 2:
        shape = (*shape, 1)
    if len(shape) != 3 or shape[2] not in _PNG_COLOR_TYPES or 0 in shape:
        raise CannotShow(
            f"the array has the shape {tuple(array.shape)}. Pass height × width, or height × width × 3 or 4 channels."
        )
    _check_values(array)
    height, width, channels = shape
    factor = 255 if array.dtype.kind in "bf" else 1
    # Convert one row at a time to save memory. Each starts with its filter; 0 is none.
    lines = (b"\0" + (row * factor).round().astype("uint8").tobytes() for row in array)
    compressor = zlib.compressobj()
    pixels = b"".join([*map(compressor.compress, lines), compressor.flush()])
    header = struct.pack(">IIBBBBB", width, height, 8, _PNG_COLOR_TYPES[channels], 0, 0, 0)
    chunks = _png_chunk(b"IHDR", header), _png_chunk(b"IDAT", pixels), _png_chunk(b"IEND", b"")
    return b"\x89PNG\r\n\x1a\n" + b"".join(chunks)


def _check_values(array: Any) -> None:
    kind = array.dtype.kind
    if kind not in "buif":
        raise CannotShow(
            f"the array contains {array.dtype}, not numbers. Pass integers from 0 to 255 or floats from 0 to 1."
        )
    if kind == "b":
        return
    lowest, highest = float(array.min()), float(array.max())
    if not (lowest >= 0 and highest <= (1.0 if kind == "f" else 255)):  # Also true for NaN.
        raise CannotShow(
            f"the {array.dtype} array contains numbers from {lowest:g} to {highest:g}. Pass integers from 0 to 255 or "
            "floats from 0 to 1, without NaN."
        )


def _png_chunk(kind: bytes, content: bytes) -> bytes:
    return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))


def figure(shown: Figure, workspace: Workspace) -> Draft:
    with _drawing:
        if is_a(shown.figure, "plotly", "BaseFigure"):
            content = _plotly_png(shown.figure)
        elif is_a(shown.figure, "matplotlib", "Figure"):
            content = _matplotlib_png(shown.figure)
        else:
            raise CannotShow(f"it is {type_of(shown.figure)}, not a figure. Pass a matplotlib or plotly figure.")
    return picture(Image(content, title=shown.title, name=shown.name, alt=shown.alt), workspace)


def _matplotlib_png(shown: Any) -> bytes:
    buffer = io.BytesIO()
    try:
        # Leave out matplotlib's version: a retried task must produce the same file.
        shown.savefig(buffer, format="png", dpi=_DOTS_PER_INCH, bbox_inches="tight", metadata={"Software": None})
    except Exception as error:  # Drawing runs the author's code, such as formatters, and TeX.
        raise CannotShow(f"matplotlib can't draw it: {error}. Try `figure.savefig` to see why.") from None
    return buffer.getvalue()


def _plotly_png(shown: Any) -> bytes:
    try:
        content: bytes = shown.to_image(format="png", scale=2)
    except Exception as error:  # A missing package and a missing browser raise different errors.
        raise CannotShow(
            f"plotly can't draw it: {first_line(error)}. Install `kaleido` and Chrome (`plotly_get_chrome`), "
            "or draw the figure elsewhere and show the image."
        ) from None
    return content


# Choosing a converter

CONVERTERS: dict[type[Any], Callable[[Any, Workspace], Draft]] = {
    Image: picture,
    Figure: figure,
    Table: table,
    Json: tree,
    Diff: diff,
    Markdown: text,
    Text: text,
    Audio: file,
    Video: file,
    Pdf: file,
    File: file,
}


def to_draft(shown: Any, workspace: Workspace, *, is_guess: bool = False) -> Draft:
    """Converts an instance of one of the classes in `hitl.show`, or raises `CannotShow`.

    Args:
        is_guess: Whether `to_show_object` chose the class.
    """
    # Outside of the `try`, because this is the author's mistake, not the file's.
    if isinstance(shown, Table) and (type(shown.rows) is not int or not 1 <= shown.rows <= MAX_ROWS):
        raise CannotShow(f"`rows={short_repr(shown.rows)}` is not a number of rows. Pass one from 1 to {MAX_ROWS:,}.")
    try:
        return CONVERTERS[type(shown)](shown, workspace)
    except CannotShow as error:
        content = getattr(shown, fields(shown)[0].name)  # Each class has its own name for it.
        # People may upload anything, and an error would fail every retry of the task.
        if isinstance(shown, Diff) or not (is_a(content, "flyte", "File") or (is_guess and is_source(content))):
            raise
        draft = file(File(content, title=shown.title, name=shown.name), workspace)
        logger.warning("A file in `show` is only offered as a download, because %s", clean_line(str(error)))
        return draft


def to_show_object(value: Any, workspace: Workspace) -> Any:
    """Wraps a plain object in the class of `hitl.show` that fits, or raises `CannotShow`."""
    if type(value) in CONVERTERS:
        return value
    if isinstance(value, str):
        return Markdown(value)
    if is_a(value, "pandas", "DataFrame", "Series") or is_a(value, "polars", "DataFrame", "LazyFrame"):
        return Table(value)
    if is_a(value, "matplotlib", "Figure") or is_a(value, "plotly", "BaseFigure"):
        return Figure(value)
    if is_a(value, "PIL", "Image") or is_a(value, "numpy", "ndarray"):
        return Image(value)
    if is_source(value):
        return _class_for_source(value, workspace)(value)
    if isinstance(value, (dict, list, tuple, BaseModel)) or (is_dataclass(value) and not isinstance(value, type)):
        return Json(value)
    raise CannotShow(
        f"{type_of(value)} can't be shown. Pass a data frame from pandas or polars, an image (a path, bytes, Pillow "
        "or numpy), a matplotlib or plotly figure, a path or bytes of any file, a flyte.io.File, a dict or a list, a "
        "pydantic model, a dataclass, text in Markdown, or one of the classes in `hitl.show`."
    )


def _class_for_source(value: Any, workspace: Workspace) -> type[Any]:
    """Chooses by content, unless the name says how the workflow will read the file."""
    source = source_of(value, workspace)
    if source.suffix in (".csv", ".tsv") and source.size:
        return Table
    is_markdown = source.media_type == TEXT and source.suffix in (".md", ".markdown")
    if (source.media_type == SVG or is_markdown) and _is_upload(value):
        return Text  # Both formats can hide parts of a file from the person who checks it.
    for prefix, kind in (("image/", Image), ("audio/", Audio), ("video/", Video), (PDF, Pdf)):
        if source.media_type.startswith(prefix):
            return kind
    if source.media_type != TEXT or not source.size or not source.file_name:
        return File
    if source.suffix == ".json" and source.size <= MAX_JSON_BYTES:
        return Json
    return Markdown if is_markdown else Text


def _is_upload(value: Any) -> bool:
    return is_a(value, "flyte", "File") and bool(re.search(rf"/uploads/[^/]+/{UPLOAD_ID.pattern}$", value.path))
