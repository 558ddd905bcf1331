"""The author's values: replaces those of NumPy and pandas with Python's own, and infers their types."""

from __future__ import annotations

import math
from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Any, Union

from pydantic import NaiveDatetime
from typing_extensions import NotRequired, TypedDict

from .stable import in_order

_MAX_EXACT = 2**53
"""A float can hold each integer up to this one."""


def as_python(value: Any) -> Any:
    """Converts values of NumPy and pandas to native Python ones. Other values stay as they are."""
    library = type(value).__module__.partition(".")[0]
    if library == "numpy" and hasattr(value, "tolist"):
        unit = str(value.dtype).partition("[")[2]
        if value.dtype.kind in "mM" and unit in ("ns]", "ps]", "fs]", "as]"):
            # Python's datetime only has microseconds. For finer units, NumPy would return plain numbers.
            value = value.astype(f"{value.dtype.kind}8[us]")
        return value.tolist()
    return None if library == "pandas" and type(value).__name__ in ("NAType", "NaTType") else value


def without_gaps(value: Any, *, keep_nan: bool = False) -> Any:
    """Replaces pandas' missing values, such as NaN and `NaT`, with `None` in plain lists and dicts."""
    if type(value) is dict:
        return {key: without_gaps(part, keep_nan=keep_nan) for key, part in value.items()}
    if type(value) in (list, tuple):
        return type(value)(without_gaps(part, keep_nan=keep_nan) for part in value)
    return None if is_missing(as_python(value)) and not (keep_nan and isinstance(value, float)) else value


def infer_type(value: object) -> Any:
    """Infers the type of a value, including its parts where JSON would lose their type, such as dates in a `dict`."""
    value = as_python(value)
    if not _is_json(value):
        return _type_of_all([value])
    collection: Any = type(value)
    parts = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    kinds = {type(part) for part in parts}
    if len(kinds) != 1 or (isinstance(value, dict) and not kinds <= {int, float, str, bool}):
        return collection
    return collection[str, kinds.pop()] if isinstance(value, dict) else collection[kinds.pop()]


def _is_json(value: object) -> bool:
    if isinstance(value, dict):
        return type(value) is dict and all(type(key) is str for key in value) and all(map(_is_json, value.values()))
    if isinstance(value, list):
        return type(value) is list and all(map(_is_json, value))
    return value is None or (type(value) in (str, int, float, bool) and not is_missing(value))


def _type_of_all(values: Sequence[Any]) -> Any:
    present = [value for value in map(as_python, values) if not is_missing(value)]
    kinds = list(dict.fromkeys(map(_kind_of, present)))
    if set(kinds) == {int, float} and all(type(value) is float or abs(value) <= _MAX_EXACT for value in present):
        kinds = [float]
    types = [_type_of_kind(kind, [value for value in present if _kind_of(value) is kind]) for kind in kinds]
    if len(present) < len(values):
        types.append(None)
    return Union[tuple(types)] if types else Any  # noqa: UP007


def is_missing(value: object) -> bool:
    return value is None or (isinstance(value, float) and math.isnan(value))


def _kind_of(value: Any) -> Any:
    # Pandas has subclasses of these.
    return next((kind for kind in (datetime, timedelta) if isinstance(value, kind)), type(value))


def _type_of_kind(kind: Any, values: Sequence[Any]) -> Any:
    if kind in (list, set, frozenset):
        parts = [part for value in values for part in in_order(value)]
        return kind[_type_of_all(parts)] if parts else kind
    if kind is tuple:
        if len({len(value) for value in values}) > 1:
            return tuple[_type_of_all([part for value in values for part in value]), ...]  # type: ignore[misc]
        return tuple[tuple(_type_of_all(column) for column in zip(*values, strict=True))]  # type: ignore[misc]
    if kind is dict:
        return _type_of_dicts(values)
    return NaiveDatetime if kind is datetime and all(value.tzinfo is None for value in values) else kind


def _type_of_dicts(values: Sequence[dict[Any, Any]]) -> Any:
    names = dict.fromkeys(name for value in values for name in value)
    parts = [part for value in values for part in value.values()]
    if not names:
        return dict
    # With a field for every key in every row, the form would grow quadratically.
    is_sparse = len(values) * len(names) > max(20 * len(parts), 1_000)
    is_uniform = len({_kind_of(as_python(part)) for part in parts}) == 1
    if is_sparse or is_uniform or not all(type(name) is str for name in names):
        return dict[_type_of_all(list(names)), _type_of_all(parts)]  # type: ignore[misc]
    members = {name: _type_of_all([value[name] for value in values if name in value]) for name in names}
    optional = {name for name in names if not all(name in value for value in values)}
    made: Any = TypedDict
    return made("dict", {name: NotRequired[each] if name in optional else each for name, each in members.items()})
