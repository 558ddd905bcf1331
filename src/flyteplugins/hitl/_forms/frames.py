"""Data frames from pandas or polars as answers: the table that a person edits, and the changes to it."""

from __future__ import annotations

import json
import math
import re
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from datetime import date, datetime, timedelta, timezone, tzinfo
from functools import cached_property, lru_cache
from importlib import import_module
from typing import Any, Literal, cast
from zoneinfo import ZoneInfo

from pydantic import JsonValue
from pydantic_core import from_json
from typing_extensions import Self

from .._core.types import KIND, FrameChange
from .._storage.records import Frozen
from .._text import first_line, short_repr, truncate, type_of
from ..errors import DamagedRecord, InvalidParameter
from .answer_spec import AnswerSpec, ProvidedValue
from .containers import items_of, members_of
from .field_type import FieldContext, FieldType, FormattedValue, FormEntries, FormField, Pair, field_type_of
from .form import Rows
from .python_types import OPEN_A_FRAME
from .scalars import parse_datetime
from .stable import stable_text
from .validation import MAX_CHANGE_PARTS, InvalidValue, Node, ValidationProblems, is_same, parse_items, read_json

MAX_ROWS = 100_000
"""What a browser can scroll smoothly."""

MAX_COLUMNS = 100

MAX_TABLE_BYTES = 32 * 1024 * 1024
"""About a minute to load over a slow connection."""

MAX_CELL_CHARACTERS = 10_000

MAX_TIMESTAMPS = 100_000
"""Edited and added timestamps in one answer. They take much longer to validate than other cells."""

MAX_CATEGORIES = 500_000
"""In all columns together. The app needs about 200 bytes for each."""

_MAX_LENIENT_CHOICES = 200
"""Up to this many categories, a cell accepts the same spellings as a form. That takes about 700 bytes for each."""

_BLOCK_CELLS = 100

DIGITS = {"s": 0, "ms": 3, "us": 6, "ns": 9}
"""Digits after the decimal point of a second, by unit."""

Cell = bool | int | float | str | None
"""A cell as JSON; `None` is an empty one."""

Kind = Literal["int", "float", "bool", "str", "date", "datetime", "choice", "other"]

_FRACTION = re.compile(r"(?<=:[0-9]{2}:[0-9]{2})\.([0-9]{1,9})")
_FIXED_ZONE = re.compile(r"UTC([+-])([0-9]{2}):([0-9]{2})")
_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
_EARLIEST_IN_ZONE = datetime(1677, 12, 31, tzinfo=timezone.utc)  # Much earlier times with a zone crash pandas 2.
_SECOND = timedelta(seconds=1)

_FLOAT_FORMATS = {16: "<e", 32: "<f", 64: "<d"}
_MAX_SAFE_INTEGER = 2**53 - 1
"""JavaScript rounds larger whole numbers."""

_MAX_SHOWN_CHARACTERS = 300


def find_zone(name: str) -> tzinfo | None:
    """Returns the time zone of a column, or `None` if this machine doesn't know it."""
    if name == "UTC":
        return timezone.utc
    fixed = _FIXED_ZONE.fullmatch(name)
    if fixed:
        sign, hours, minutes = fixed.groups()
        offset = timedelta(hours=int(hours), minutes=int(minutes))
        return timezone(offset if sign == "+" else -offset)
    try:
        return ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        return None


def format_timestamp(count: int, unit: str, zone: str | None) -> str:
    """Formats a time as ISO 8601: local time with its UTC offset if there is a zone.

    Args:
        count: Units since 1970, in UTC if there is a zone.
    """
    digits = DIGITS[unit]
    seconds, rest = divmod(count, 10**digits)
    try:
        moment = _EPOCH + timedelta(seconds=seconds)
        local = moment if zone is None else moment.astimezone(find_zone(zone) or timezone.utc)
    except OverflowError:
        return f"{count} {unit} since 1970"
    text = local.isoformat()
    fraction = f".{rest:0{digits}d}".rstrip("0") if rest else ""
    return text[:19] + fraction + ("" if zone is None else text[19:])


def parse_timestamp(text: str, unit: str, zone: str | None) -> int:
    """Reads what `format_timestamp` wrote or a person typed, as units since 1970."""
    text = text.strip()
    digits, fraction = DIGITS[unit], _FRACTION.search(text)
    typed_digits = fraction[1].rstrip("0") if fraction else ""
    if len(typed_digits) > digits:
        allowed = f"at most {digits} digits after the seconds" if digits else "whole seconds"
        raise InvalidValue(f"The time is more precise than the column. Use {allowed}.")
    moment = parse_datetime(_FRACTION.sub("", text) if ":" in text else f"{text} 00:00")
    if zone is None:
        if moment.tzinfo:
            raise InvalidValue("The column has no time zone. Leave it out.")
        moment = moment.replace(tzinfo=timezone.utc)
    elif not moment.tzinfo:
        moment = _in_zone(moment, zone)
    count: int = (moment - _EPOCH) // _SECOND * 10**digits + int(typed_digits.ljust(digits, "0") or "0")
    if abs(count) >= 2**63 - (0 if zone is None else 86_400 * 10**digits):  # The local time has to fit, too.
        raise InvalidValue("The column only holds times from 1678 to 2261.")
    if zone not in (None, "UTC") and moment < _EARLIEST_IN_ZONE:
        raise InvalidValue("The column only holds times from 1678 on.")
    try:
        # Treat an unknown zone as 23 hours ahead.
        moment.astimezone(timezone.utc).astimezone(find_zone(zone or "UTC") or timezone(timedelta(hours=23)))
    except OverflowError:
        raise InvalidValue("The year must be from 1 to 9999, both in UTC and in the column's time zone.") from None
    return count


def _in_zone(local: datetime, zone: str) -> datetime:
    known = find_zone(zone)
    if known is None:
        raise InvalidValue("Add the UTC offset, such as +01:00.")
    early, late = (local.replace(tzinfo=known, fold=fold) for fold in (0, 1))
    if early.utcoffset() != late.utcoffset():
        raise InvalidValue(
            f"This time occurs twice or not at all in {zone}, because the clocks change. Add the UTC offset, such as "
            "+01:00."
        )
    return early


class Column(Frozen):
    """A column, as the page shows it and as answers are validated.

    Attributes:
        kind: How it is edited. `other` is shown as text and can't be edited.
        least: The smallest whole number, as text because JavaScript would round it.
        unit: The unit of a `datetime`: `s`, `ms`, `us` or `ns`.
    """

    name: str
    dtype: str
    kind: Kind
    nullable: bool = True
    least: str | None = None
    greatest: str | None = None
    bits: int | None = None
    choices: tuple[str, ...] = ()
    unit: str | None = None
    zone: str | None = None

    def cell(self, value: JsonValue) -> Cell:
        """Reads a cell that was typed or sent. Equal values become equal cells.

        Empty text is an empty cell, except in a column of text.
        """
        if self.kind == "other":
            raise InvalidValue(f"You can't edit the column “{self.name}”.")
        if value is None or (value == "" and self.kind != "str"):
            if not self.nullable:
                raise InvalidValue("This cell can't be empty.")
            return None
        if len(self.choices) > _MAX_LENIENT_CHOICES:
            if not isinstance(value, str) or value not in self._choice_set:
                raise InvalidValue(f"Choose one of the {len(self.choices):,} categories of this column.")
            return value
        parsed: Any = self._field.parse_json(value)
        if self.kind == "int":
            return _safe_integer(parsed)
        if self.kind == "datetime":
            unit = self.unit or "us"
            return format_timestamp(parse_timestamp(parsed, unit, self.zone), unit, self.zone)
        if self.kind == "float":
            try:
                self._pack(parsed)
            except OverflowError:
                raise InvalidValue(f"The number is too large for the column's {self.bits}-bit floats.") from None
        return cast(Cell, parsed)

    def is_same(self, one: Cell, other: Cell) -> bool:
        """Whether the data frame stores the same for both."""
        if self.kind == "float" and isinstance(one, float) and isinstance(other, float):
            return self._pack(one) == self._pack(other)  # Tells 0.0 from -0.0.
        return is_same(one, other)

    @cached_property
    def _choice_set(self) -> frozenset[str]:
        return frozenset(self.choices)

    @cached_property
    def _field(self) -> FieldType:
        """Cells accept what the fields of a form accept."""
        schemas: dict[Kind, dict[str, Any]] = {
            "int": {"type": "integer", "minimum": int(self.least or 0), "maximum": int(self.greatest or 0)},
            "float": {"type": "number"},
            "bool": {"type": "boolean"},
            "date": {"type": "string", "format": "date"},
            "choice": {"enum": list(self.choices)},
        }
        text = {"type": "string", "maxLength": MAX_CELL_CHARACTERS}
        return field_type_of(Node.at_root(schemas.get(self.kind, text)))

    def _pack(self, number: float) -> bytes:
        return struct.pack(_FLOAT_FORMATS[self.bits or 64], number)


def _safe_integer(number: int) -> int | str:
    return number if abs(number) <= _MAX_SAFE_INTEGER else str(number)


def _finite_number(number: float) -> float | str | None:
    """JSON has no `NaN` and no infinity: they become an empty cell and text."""
    if math.isfinite(number):
        return number
    return None if math.isnan(number) else str(number)


def as_cells(values: Iterable[Any], column: Column) -> list[Cell]:
    """Converts a column of a data frame to JSON.

    Args:
        values: Python values, or the units since 1970 for a `datetime`. `None` is an empty cell.
    """
    convert: dict[Kind, Callable[[Any], Cell]] = {
        "int": _safe_integer,
        "float": _finite_number,
        "date": str,
        "datetime": lambda count: format_timestamp(count, column.unit or "us", column.zone),
        "other": as_text,
    }
    read = convert.get(column.kind)
    cells = [value if value is None or read is None else read(value) for value in values]
    for row, cell in enumerate(cells if column.kind == "str" else ()):
        if isinstance(cell, str) and len(cell) > MAX_CELL_CHARACTERS:
            raise InvalidParameter(
                f"The column {short_repr(column.name)} has {len(cell):,} characters in row {row}. The limit "
                f"is {MAX_CELL_CHARACTERS:,}. Shorten it, or leave out the column."
            )
    return cells


def as_values(cells: Sequence[Cell], column: Column) -> list[Any]:
    """Converts new cells to what `as_cells` takes."""
    convert: dict[Kind, Callable[[Any], Any]] = {
        "int": int,
        "date": date.fromisoformat,
        "datetime": lambda text: parse_timestamp(text, column.unit or "us", column.zone),
    }
    read = convert.get(column.kind)
    return [cell if cell is None or read is None else read(cell) for cell in cells]


@dataclass(frozen=True, kw_only=True)
class FrameTable:
    """A table to edit.

    Attributes:
        cells: The cells by column, then by row. A stored table is fastest to read in this order.
        row_count: The number of rows, even if there are no columns.
        labels: The label of each row, or `None` if rows are just numbered.
        why_no_rows: Why no rows can be added, as a sentence, or `None` if they can.
    """

    columns: tuple[Column, ...]
    cells: Sequence[Sequence[Cell]]
    row_count: int
    labels: Sequence[str] | None = None
    label_name: str = ""
    why_no_rows: str | None = None

    def to_bytes(self) -> bytes:
        """Encodes the table as JSON for the store and the page; equal tables have equal bytes."""
        columns = [column.model_dump(mode="json") for column in self.columns]
        fields = {name: content for name, content in vars(self).items() if name != "cells"}
        try:
            start = _encode({"format": 1, **fields, "columns": columns}).removesuffix(b"}")
            encoded = b'%b,"cells":[%b]}' % (start, b",".join(map(_encode_cells, self.cells)))
        except UnicodeEncodeError:
            raise InvalidParameter(
                "The data frame contains half of a surrogate pair, which isn't valid Unicode. Read its text with the "
                "right encoding."
            ) from None
        if len(encoded) > MAX_TABLE_BYTES:
            raise InvalidParameter(
                f"The data frame takes {len(encoded):,} bytes as a table. The limit is {MAX_TABLE_BYTES:,}. Ask "
                "for fewer rows or columns."
            )
        return encoded

    @classmethod
    def from_bytes(cls, content: bytes, path: str) -> FrameTable:
        """Decodes a stored table, or raises `DamagedRecord`, which names `path`."""
        try:
            lines = content.split(b"\n")
            fields = from_json(lines[0].rpartition(b',"cells":')[0] + b"}")
            if fields.pop("format") != 1:
                raise ValueError("written by a later version")
            columns, count = tuple(map(Column.model_validate, fields.pop("columns"))), fields["row_count"]
            blocks, step = lines[1::2], math.ceil(count / _BLOCK_CELLS)
            if len(blocks) != step * len(columns) or not content.endswith(b"]}"):
                raise ValueError("cells are missing")
            decode = lru_cache(maxsize=1)(lambda number: from_json(b"[%b]" % blocks[number]))
            cells = [_StoredCells(decode, position * step, count) for position in range(len(columns))]
            return cls(**fields, columns=columns, cells=cells)
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise DamagedRecord(f"{path} is not a table that this version can read ({first_line(error)}).") from None


def _encode(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()


def _encode_cells(cells: Iterable[Cell]) -> bytes:
    """Writes a JSON list in which every other line is a block of cells that can be decoded separately."""
    values = list(cells)
    blocks = (values[start : start + _BLOCK_CELLS] for start in range(0, len(values), _BLOCK_CELLS))
    return b"[%b]" % b",".join(b"\n%b\n" % _encode(block)[1:-1] for block in blocks)


@dataclass(frozen=True)
class _StoredCells(Sequence[Cell]):
    """The cells of a stored column. Only one block is decoded at a time: a whole table would take hundreds of MB."""

    decode: Callable[[int], list[Cell]]
    first_block: int
    row_count: int

    def __len__(self) -> int:
        return self.row_count

    def __getitem__(self, row: Any) -> Any:
        block, position = divmod(range(self.row_count)[row], _BLOCK_CELLS)
        return self.decode(self.first_block + block)[position]


def as_text(value: object) -> str:
    """Formats a value that can't be edited: short, and the same in each attempt of a task."""
    try:
        text = stable_text(value)
    except Exception:
        text = f"<{type(value).__name__}>"
    text = truncate(text, _MAX_SHOWN_CHARACTERS)
    return text.encode(errors="backslashreplace").decode()


# Changes to a table

_ANY_CELL: JsonValue = {"type": ["boolean", "number", "string", "null"]}
_POSITION: JsonValue = {"type": "integer", "minimum": 0}

CHANGES_SCHEMA: dict[str, JsonValue] = {
    "type": "object",
    "properties": {
        "edited": {
            "type": "array",
            "items": {"type": "array", "prefixItems": [_POSITION, _POSITION, _ANY_CELL], "items": False, "minItems": 3},
        },
        "added": {"type": "array", "items": {"type": "array", "items": _ANY_CELL}},
        "removed": {"type": "array", "items": _POSITION},
    },
    "additionalProperties": False,
}
"""The JSON Schema for changes to any table."""


@dataclass(frozen=True, kw_only=True)
class FrameChanges:
    """Valid changes to a table, normalized so that equal changes are equal.

    Attributes:
        edited: Row, column and new content of cells. Rows and columns are counted from 0 in the initial table.
        added: The new rows, which follow the last one.
    """

    edited: tuple[tuple[int, int, Cell], ...] = ()
    added: tuple[tuple[Cell, ...], ...] = ()
    removed: tuple[int, ...] = ()

    def to_json(self) -> dict[str, JsonValue]:
        """The changes as an answer contains them. `read_changes` reads them back."""
        return {
            "edited": [list(edit) for edit in self.edited],
            "added": [list(row) for row in self.added],
            "removed": list(self.removed),
        }

    def without_unchanged(self, table: FrameTable) -> FrameChanges:
        """Drops edits that change nothing."""
        changed = (
            (row, position, cell)
            for row, position, cell in sorted(self.edited, key=lambda edit: edit[1])  # Cells are stored by column.
            if not table.columns[position].is_same(table.cells[position][row], cell)
        )
        return replace(self, edited=tuple(sorted(changed)))

    def kept_rows(self, row_count: int) -> list[int]:
        """The rows of the initial table that remain, in order."""
        removed = set(self.removed)
        return [row for row in range(row_count) if row not in removed]

    def column(self, position: int, row_count: int) -> tuple[list[Cell], list[int]]:
        """Returns the new cells of a column, and the positions to take from its old cells followed by the new ones."""
        edits = {row: cell for row, column, cell in self.edited if column == position}
        replaced = {row: row_count + number for number, row in enumerate(edits)}
        kept = [replaced.get(row, row) for row in self.kept_rows(row_count)]
        cells = [*edits.values(), *(row[position] for row in self.added)]
        return cells, [*kept, *range(row_count + len(edits), row_count + len(cells))]


def read_changes(table: FrameTable, value: object) -> FrameChanges:
    """Validates changes to the table. Drops edits that change nothing, and edits of removed rows."""
    return parse_changes(table, value).without_unchanged(table)


def parse_changes(table: FrameTable, value: object) -> FrameChanges:
    """The slow part of `read_changes`, which doesn't need the table's cells."""
    lists = {"edited": [], "added": [], "removed": [], **value} if isinstance(value, dict) else {}
    if len(lists) != 3 or not all(isinstance(each, list) for each in lists.values()):
        raise InvalidValue("Send an object with the lists `edited`, `added` and `removed`, and nothing else.")
    times = [position for position, column in enumerate(table.columns) if column.kind == "datetime"]
    edited_times = sum(isinstance(edit, list) and len(edit) == 3 and edit[1] in times for edit in lists["edited"])
    if edited_times + len(lists["added"]) * len(times) > MAX_TIMESTAMPS:
        raise InvalidValue(f"You can edit or add up to {MAX_TIMESTAMPS:,} timestamps in one answer. Undo some changes.")
    problems = ValidationProblems()
    removed: set[int] = set()
    for number, row in enumerate(lists["removed"]):
        with problems.at("removed", number):
            _check_position(row, table.row_count, "row")
            if row in removed:
                raise InvalidValue(f"Row {row} is removed twice.")
            removed.add(row)
    edited: dict[tuple[int, int], Cell] = {}
    for number, edit in enumerate(lists["edited"]):
        with problems.at("edited", number):
            if not isinstance(edit, list) or len(edit) != 3:
                raise InvalidValue("An edit is a list of row, column and content.")
            row, position, content = edit
            _check_position(row, table.row_count, "row")
            _check_position(position, len(table.columns), "column")
            if (position, row) in edited:
                raise InvalidValue(f"Row {row} is edited twice in column {position}.")
            edited[position, row] = table.columns[position].cell(content)
    with problems.at("added"):
        added = _read_added(table, lists["added"])
    problems.raise_any()
    changed = ((row, position, cell) for (position, row), cell in edited.items() if row not in removed)
    return FrameChanges(edited=tuple(sorted(changed)), added=added, removed=tuple(sorted(removed)))


def _check_position(value: object, count: int, what: str) -> None:
    if type(value) is not int or not 0 <= value < count:
        raise InvalidValue(f"There is no such {what}. The table has {count}, numbered from 0.")


def _read_added(table: FrameTable, rows: list[Any]) -> tuple[tuple[Cell, ...], ...]:
    if rows and table.why_no_rows:
        raise InvalidValue(table.why_no_rows)
    if table.row_count + len(rows) > MAX_ROWS:
        raise InvalidValue(f"The table would have more than {MAX_ROWS:,} rows.")

    def read_cell(pair: tuple[Column, Any]) -> Cell:
        column, content = pair
        return None if column.kind == "other" and content is None else column.cell(content)

    def read_row(row: Any) -> tuple[Cell, ...]:
        if not isinstance(row, list) or len(row) != len(table.columns):
            raise InvalidValue(f"A new row is a list of {len(table.columns)} cells.")
        return tuple(parse_items(zip(table.columns, row, strict=True), read_cell))

    return tuple(parse_items(rows, read_row))


class FrameType(FieldType):
    """The changes to a table. Only `read_changes`, which has the table, can check their content."""

    name = "frame"

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        return self.parse_json(entries.one(name) or "")

    def parse_json(self, value: object) -> JsonValue:
        if isinstance(value, str):
            value = _read_text(value)
        if not isinstance(value, dict):
            raise InvalidValue('It is not a list of changes. Send an object such as {"edited": [[0, 1, "new"]]}.')
        return {**FrameChanges().to_json(), **value}

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        yield name, json.dumps(value)

    def field(self, context: FieldContext) -> FormField:
        return self.build_field(context, text=context.entries.one(context.name) or "")

    def format(self, value: JsonValue) -> FormattedValue:
        """Counts the changes, as in “3 cells changed, 1 row added”."""
        words = (("edited", "cell", "changed"), ("added", "row", "added"), ("removed", "row", "removed"))
        counts = ((len(items_of(members_of(value).get(name))), noun, verb) for name, noun, verb in words)
        parts = [f"{count:,} {noun}{'s' * (count != 1)} {verb}" for count, noun, verb in counts if count]
        return FormattedValue(text=", ".join(parts) or "nothing changed")

    def default_example(self) -> JsonValue:
        return FrameChanges().to_json()


def _read_text(text: str) -> object:
    if not text.strip():
        raise InvalidValue(
            "The page hadn't loaded the table, so your changes are unknown. Turn on JavaScript and reload the page."
        )
    try:
        return read_json(text, max_parts=MAX_CHANGE_PARTS)
    except ValueError as error:
        raise InvalidValue(f"The list of changes can't be read: {error}.") from None


# Data frames, in the workflow


def is_frame_type(python_type: object) -> bool:
    """Whether a type is a data frame that can be edited."""
    is_data_frame = getattr(python_type, "__name__", None) == "DataFrame"
    return is_data_frame and _package_of(python_type) in ("pandas", "polars")


def table_of(frame: Any) -> FrameTable:
    """Returns the table that a person edits, or raises `InvalidParameter`."""
    library = _library(frame)
    for count, limit, what in zip(frame.shape, (MAX_ROWS, MAX_COLUMNS), ("rows", "columns"), strict=True):
        if count > limit:
            raise InvalidParameter(
                f"The data frame has {count:,} {what}. The limit is {limit:,}. Ask for a part of it."
            )
    table: FrameTable = library.table(frame)
    if (count := sum(len(column.choices) for column in table.columns)) > MAX_CATEGORIES:
        raise InvalidParameter(
            f"The data frame has {count:,} categories. The limit is {MAX_CATEGORIES:,}. Remove unused ones, or "
            "convert their columns to text."
        )
    return replace(table, why_no_rows=table.why_no_rows or _why_no_rows(table.columns))


def _why_no_rows(columns: Sequence[Column]) -> str | None:
    if not columns:
        return "No rows can be added: there are no columns."
    for column in columns:
        if column.kind == "other" and not column.nullable:
            return f"No rows can be added: the column “{column.name}” can't be edited or left empty."
    return None


def apply_changes(frame: Any, changes: FrameChanges) -> Any:
    """Returns a new frame with the changes, and with the same columns and types."""
    return _library(frame).apply(frame, changes)


def list_changes(frame: Any, changes: FrameChanges) -> tuple[FrameChange, ...]:
    """Lists the changes with the frame's own values: edited cells, then added and removed rows."""
    library = _library(frame)
    result = library.apply(frame, changes)
    labels, new_labels, names = library.labels(frame), library.labels(result), list(frame.columns)
    kept = changes.kept_rows(len(labels))
    new_position = {row: number for number, row in enumerate(kept)}
    edited = sorted({row for row, _, _ in changes.edited})
    old_rows = [*edited, *changes.removed]
    new_rows = [*(new_position[row] for row in edited), *range(len(kept), len(new_labels))]
    old = dict(zip(old_rows, library.rows(frame, old_rows), strict=True))
    new = dict(zip(new_rows, library.rows(result, new_rows), strict=True))
    listed = []
    for row, column, _ in changes.edited:
        before, after = old[row][column], new[new_position[row]][column]
        listed.append(FrameChange(kind="edited", row=labels[row], column=names[column], before=before, after=after))
    listed += [FrameChange(kind="added", row=new_labels[row], after=new[row]) for row in new_rows[len(edited) :]]
    listed += [FrameChange(kind="removed", row=labels[row], before=old[row]) for row in changes.removed]
    return tuple(listed)


def _package_of(python_type: object) -> str:
    return str(getattr(python_type, "__module__", "")).partition(".")[0]


def _library(frame: object) -> Any:
    """Returns the module for the frame's library. It has these functions:

    - `table(frame)`: the table for the page
    - `apply(frame, changes)`: a new frame with the changes and the same column types
    - `labels(frame)`: the labels or numbers of the rows
    - `rows(frame, positions)`: the values of some rows, as Python objects
    """
    if not is_frame_type(type(frame)):
        raise InvalidParameter(
            f"{short_repr(frame)} is {type_of(frame)}, not a data frame that can be edited. Convert it to a "
            "`pandas.DataFrame` or a `polars.DataFrame`."
        )
    return import_module(f".{_package_of(type(frame))}", __package__)


@dataclass(frozen=True, kw_only=True)
class FrameSpec(AnswerSpec[Any]):
    frame: Any = field(repr=False)
    table: FrameTable = field(repr=False)

    def from_json(self, value: JsonValue, rows: Rows | None = None) -> Any:
        return apply_changes(self.frame, read_changes(self.table, value))

    def after_deadline(self, value: JsonValue) -> Any:
        return deepcopy(self.frame if self.on_timeout is None else self.on_timeout.value)

    def suggestion(self) -> Any:
        return deepcopy(self.frame)

    def with_initial(self, value: object) -> Self:
        return self  # The table already shows the initial frame.

    def with_fallback(self, value: object) -> Self:
        # The record only stores changes, so no other frame works.
        if not is_frame_type(type(value)) or table_of(value).to_bytes() != self.table.to_bytes():
            raise InvalidParameter(
                "`on_timeout` is not the same frame as `initial`. Pass the same one to continue with it unchanged, or "
                "leave out `on_timeout` and catch the TimeoutError."
            )
        unchanged = ProvidedValue(value=deepcopy(value), json=FrameChanges().to_json())
        return replace(self, on_timeout=unchanged)

    def changes(self, after: JsonValue, rows: Rows | None = None) -> tuple[FrameChange, ...]:
        return list_changes(self.frame, read_changes(self.table, after))


def frame_spec(data_type: Any, initial: object) -> FrameSpec:
    """Specifies an answer for a `data_type=` that is a data frame."""
    if not is_frame_type(type(initial)):
        given = "is missing" if initial is None else f"is {type_of(initial)}: {short_repr(initial)}"
        fix = "Pass the data frame to edit: `initial=frame`."
        raise InvalidParameter(
            f"`initial` {given}. {OPEN_A_FRAME if type(initial).__module__.startswith('flyte.io') else fix}"
        )
    if not isinstance(initial, data_type):
        raise InvalidParameter(
            f"`initial` is from {_package_of(type(initial))}, but `data_type` is from {_package_of(data_type)}. "
            "Use the same library for both."
        )
    return FrameSpec(
        data_type=data_type,
        name=data_type.__name__,
        schema={**CHANGES_SCHEMA, KIND: FrameType.name},
        needs_workflow=False,
        frame=deepcopy(initial),
        table=table_of(initial),
    )
