"""Converts pandas data frames to tables and back. `frames` describes the functions.

Emptied cells become `NaN`, `NaT`, `NA` or `None`, depending on the column type.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import date
from typing import Any, cast

import numpy as np
import pandas as pd

from ..errors import InvalidParameter
from .frames import DIGITS, MAX_ROWS, Cell, Column, FrameChanges, FrameTable, as_cells, as_text, as_values, find_zone

_INTS = (
    *(pd.Int8Dtype, pd.Int16Dtype, pd.Int32Dtype, pd.Int64Dtype),
    *(pd.UInt8Dtype, pd.UInt16Dtype, pd.UInt32Dtype, pd.UInt64Dtype),
)
_FLOATS = (pd.Float32Dtype, pd.Float64Dtype)
_NOT_A_TIME = int(np.iinfo(np.int64).min)


def table(frame: pd.DataFrame) -> FrameTable:
    if isinstance(frame.columns, pd.MultiIndex):
        raise InvalidParameter(
            "The data frame has several levels of column names, which can't be edited as a table. Flatten them: "
            '`frame.columns = ["_".join(map(str, names)) for names in frame.columns]`.'
        )
    if any(isinstance(dtype, np.dtype) and not dtype.isnative for dtype in frame.dtypes):
        raise InvalidParameter(
            "The data frame has a column with non-native byte order, which pandas can't edit. Convert it: "
            '`column.astype(column.dtype.newbyteorder("="))`.'
        )
    try:
        frame.take([])
    except NotImplementedError as error:  # Otherwise, this would fail after the answer is accepted.
        raise InvalidParameter(
            f"The data frame has a column or index whose rows pandas can't select: {error}. Convert it to another "
            "type: `frame[name] = frame[name].tolist()`."
        ) from None
    index, columns = frame.index, _columns(frame)
    is_counted = isinstance(index, pd.RangeIndex) and index.start == 0 and index.step == 1
    parts = [label if isinstance(index, pd.MultiIndex) else (label,) for label in index]
    return FrameTable(
        columns=columns,
        cells=[as_cells(_values(frame.iloc[:, number], column), column) for number, column in enumerate(columns)],
        row_count=len(frame),
        labels=None if is_counted else [", ".join(map(as_text, label)) for label in parts],
        label_name=", ".join(as_text(name) for name in index.names if name is not None),
        why_no_rows=_why_no_labels(index),
    )


def apply(frame: pd.DataFrame, changes: FrameChanges) -> pd.DataFrame:
    changed = {}
    for position, column in enumerate(_columns(frame)):
        series = frame.iloc[:, position].reset_index(drop=True)
        cells, order = changes.column(position, len(frame))
        combined = pd.concat([series, _series(cells, column, series.dtype)], ignore_index=True) if cells else series
        changed[position] = combined.take(order).reset_index(drop=True)
    index = _index(frame.index, changes)
    result = pd.DataFrame(changed) if changed else pd.DataFrame(index=range(len(index)))
    result.index = index
    result.columns = frame.columns
    finished: pd.DataFrame = cast(Any, result).__finalize__(frame)
    return finished


def labels(frame: pd.DataFrame) -> list[Any]:
    return frame.index.tolist()


def rows(frame: pd.DataFrame, positions: Sequence[int]) -> list[tuple[Any, ...]]:
    if not frame.shape[1]:
        return [()] * len(positions)
    part = frame.take(list(positions))
    return list(zip(*(part.iloc[:, position].tolist() for position in range(part.shape[1])), strict=True))


def _columns(frame: pd.DataFrame) -> tuple[Column, ...]:
    described = ((name, frame.iloc[:, position]) for position, name in enumerate(frame.columns))
    return tuple(
        Column(name=as_text(name), dtype=str(each.dtype), **_describe_column(each)) for name, each in described
    )


def _describe_column(series: pd.Series[Any]) -> dict[str, Any]:
    dtype: Any = series.dtype
    numpy_type = getattr(dtype, "numpy_dtype", dtype)  # The type behind a nullable one.
    if isinstance(dtype, (*_INTS, np.dtype)) and dtype.kind in "iu":
        bounds = np.iinfo(numpy_type)
        is_nullable = isinstance(dtype, _INTS)
        return {"kind": "int", "nullable": is_nullable, "least": str(bounds.min), "greatest": str(bounds.max)}
    if isinstance(dtype, (*_FLOATS, np.dtype)) and dtype.kind == "f":
        bits = np.finfo(numpy_type).bits
        return {"kind": "float" if bits <= 64 else "other", "bits": bits}
    if isinstance(dtype, (pd.BooleanDtype, np.dtype)) and dtype.kind == "b":
        return {"kind": "bool", "nullable": isinstance(dtype, pd.BooleanDtype)}
    if isinstance(dtype, pd.StringDtype):
        return {"kind": "str"}
    if isinstance(dtype, pd.CategoricalDtype):
        choices = tuple(map(as_text, dtype.categories))
        is_clear = choices and len(set(choices)) == len(choices) and all(map(str.strip, choices))
        if is_clear and _can_add_empty_cell(series):
            return {"kind": "choice", "choices": choices}
    if isinstance(dtype, pd.DatetimeTZDtype) and find_zone(str(dtype.tz)):
        return {"kind": "datetime", "unit": dtype.unit, "zone": str(dtype.tz)}
    if isinstance(dtype, np.dtype) and dtype.kind == "M" and np.datetime_data(dtype)[0] in DIGITS:
        return {"kind": "datetime", "unit": np.datetime_data(dtype)[0]}
    if dtype == np.dtype(object):
        found = pd.api.types.infer_dtype(series, skipna=True)
        if found == "date" and not all(type(value) is date for value in series.dropna()):
            return {"kind": "other"}
        return {"kind": {"string": "str", "empty": "str", "boolean": "bool", "date": "date"}.get(found, "other")}
    return {"kind": "other", "nullable": _can_add_empty_cell(series)}


def _can_add_empty_cell(series: pd.Series[Any]) -> bool:
    dtype = series.dtype
    if isinstance(dtype, pd.ArrowDtype) and re.search(r"fixed_(size_list|shape_tensor|size_binary\[\d{3})", str(dtype)):
        return False  # An empty cell takes as much memory as a full one, so new rows could use up all memory.
    try:
        longer = pd.concat([series, pd.Series([None], dtype=dtype)], ignore_index=True)
        return bool(longer.take([0, len(series)]).dtype == dtype)
    except (TypeError, ValueError, NotImplementedError):
        return False


def _values(series: pd.Series[Any], column: Column) -> list[Any]:
    if column.kind == "choice":
        return [column.choices[code] if code >= 0 else None for code in series.cat.codes.tolist()]
    if column.kind == "datetime":
        counts = series.to_numpy(dtype=f"datetime64[{column.unit}]").view("int64").tolist()
        return [None if count == _NOT_A_TIME else count for count in counts]
    if column.kind == "float":
        numbers: Any = series.to_numpy(dtype=f"float{column.bits}", na_value=np.nan)
        # Through text: the 32-bit float 0.1 would become 0.10000000149011612.
        return list(numbers.tolist() if column.bits == 64 else map(float, numbers.astype(str).tolist()))
    values = [None if is_empty else value for value, is_empty in zip(series.tolist(), series.isna(), strict=True)]
    return [bool(value) if isinstance(value, np.bool_) else value for value in values]


def _series(cells: list[Cell], column: Column, dtype: Any) -> Any:
    """New cells with exactly the type of their column."""
    if column.kind == "choice":
        codes: dict[Cell, int] = {choice: code for code, choice in enumerate(column.choices)}
        return pd.Series(pd.Categorical.from_codes([codes.get(cell, -1) for cell in cells], dtype=dtype))
    values = as_values(cells, column)
    if column.kind == "datetime":
        counts = np.array([_NOT_A_TIME if value is None else value for value in values], dtype="int64")
        timestamps = pd.Series(counts.view(f"datetime64[{column.unit}]"))
        return timestamps if column.zone is None else timestamps.dt.tz_localize("UTC").dt.tz_convert(dtype.tz)
    if isinstance(dtype, pd.UInt64Dtype):  # pandas would round some lists of large numbers to floats.
        numbers = np.array([value or 0 for value in values], dtype="uint64")
        return pd.Series(pd.arrays.IntegerArray(numbers, np.array([value is None for value in values], dtype=bool)))
    return pd.Series(values, dtype=dtype)


def _why_no_labels(index: pd.Index[Any]) -> str | None:
    if not isinstance(index.dtype, (*_INTS, np.dtype)) or index.dtype.kind not in "iu" or index.hasnans:
        return "No rows can be added: new rows would need a label."
    dtype: Any = index.dtype
    bounds = np.iinfo(getattr(dtype, "numpy_dtype", dtype))
    first, step = _new_labels(index)
    if first + step * MAX_ROWS not in range(int(bounds.min), int(bounds.max) + 1):
        return "No rows can be added: their labels would be too large for the type of the index."
    return None


def _new_labels(index: pd.Index[Any]) -> tuple[int, int]:
    """Returns the label of the first new row, and the step to the next one."""
    if isinstance(index, pd.RangeIndex):
        return int(index.start + len(index) * index.step), int(index.step)
    return (int(index.max()) + 1 if len(index) else 0), 1


def _index(index: Any, changes: FrameChanges) -> Any:
    """The remaining labels, followed by new ones. Labels of removed rows are never reused."""
    kept = index.take(changes.kept_rows(len(index))) if changes.removed else index
    if not changes.added:
        return kept
    first, step = _new_labels(index)
    # Pandas joins ranges that continue each other to one.
    added = pd.RangeIndex(first, first + len(changes.added) * step, step, name=index.name)
    # Pandas 2 loses the step when it appends one label to an empty range.
    return (added if isinstance(kept, pd.RangeIndex) and kept.empty else kept.append(added)).astype(index.dtype)
