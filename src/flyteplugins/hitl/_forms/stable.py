"""Makes the author's values look the same in every process, so that a restarted task finds its question.

The order of a set depends on the process, and so does the memory address in a default `repr`.
"""

from __future__ import annotations

import copy
import dataclasses
import re
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any

from pydantic import BaseModel

_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+(?=>|; to |; dead>|, file )")
_SCALARS = frozenset({str, int, float, bool, type(None)})


def stable_text(value: object) -> str:
    """Works like `str`, but sorts sets and leaves out memory addresses."""
    text = str(value)
    if isinstance(value, str):
        return text
    if "{" in text:
        with suppress(RecursionError):  # A set whose members refer back to it has no order.
            text = str(_sort_sets(value, {}, as_text=True))
    return _ADDRESS.sub("", text)


def in_order(values: Iterable[Any]) -> Iterable[Any]:
    """Sorts a set, whatever its members are. Other collections keep their order."""
    return sorted(values, key=_sort_key) if isinstance(values, (set, frozenset)) else values


def _sort_key(value: object) -> tuple[bool, Any, str]:
    if isinstance(value, (int, float)) and value == value:  # NaN can't be sorted.
        return False, value, ""
    text = repr(_sort_sets(value, {}, as_text=True))
    # What looks like an address may be part of a string, so it breaks ties.
    return True, _ADDRESS.sub("", text), text


class _Sorted:
    """Still a set, because pydantic and the author's serializers expect one."""

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(super().__iter__(), key=_sort_key))  # type: ignore[misc]

    def __repr__(self) -> str:
        return f"{{{', '.join(map(repr, self))}}}"


class _SortedSet(_Sorted, set[Any]):
    pass


class _SortedFrozenset(_Sorted, frozenset[Any]):
    pass


def with_sorted_sets(value: Any) -> Any:
    """Returns a value whose sets iterate in order, to write as JSON. Copies only the parts that contain a set."""
    try:
        return _sort_sets(value, {}, as_text=False)
    except RecursionError:  # The author's serializer may leave out the deep part.
        return value


def _sort_sets(value: Any, seen: dict[int, tuple[Any, Any]], *, as_text: bool) -> Any:
    if id(value) in seen:
        return seen[id(value)][1]
    if type(value) in _SCALARS or (as_text and _is_collection_with_own_text(value)):
        return value
    seen[id(value)] = value, value  # Holding the original keeps its ID from being reused.
    if isinstance(value, (set, frozenset)) and value:
        kind = _SortedSet if isinstance(value, set) else _SortedFrozenset
        seen[id(value)] = value, kind(_sort_sets(part, seen, as_text=as_text) for part in value)
    elif changed := {
        key: new
        for key, part in _shown_parts(value, as_text=as_text)
        if type(part) not in _SCALARS and (new := _sort_sets(part, seen, as_text=as_text)) is not part
    }:
        seen[id(value)] = value, _copy_with(value, changed)
    return seen[id(value)][1]


def _is_collection_with_own_text(value: object) -> bool:
    """Whether a plain copy could show what the author's class hides. Built-in methods have no module."""
    return isinstance(value, (dict, list, tuple, deque, set, frozenset)) and any(
        getattr(method, "__module__", None) not in (None, "collections", __name__)
        for method in (type(value).__str__, type(value).__repr__)
    )


def _copy_with(value: Any, changed: dict[Any, Any]) -> Any:
    if isinstance(value, BaseModel):
        return value.model_copy(update=changed)
    if isinstance(value, tuple):
        return getattr(value, "_make", tuple)(changed.get(*each) for each in enumerate(value))
    if isinstance(value, dict):
        return {**value, **changed}
    if isinstance(value, (list, deque)):
        return (list if isinstance(value, list) else deque)(changed.get(*each) for each in enumerate(value))
    value = copy.copy(value)
    for name, part in changed.items():
        object.__setattr__(value, name, part)  # The dataclass may be frozen.
    return value


def has_iterator(value: Any) -> bool:
    """Whether a part of a value would be empty when it's written as JSON a second time."""
    seen, stack = {}, [value]
    while stack:
        if id(value := stack.pop()) not in seen:
            seen[id(value)] = value
            stack += [part for _, part in _shown_parts(value, as_text=False) if type(part) not in _SCALARS]
    return any(issubclass(kind, Iterator) for kind in set(map(type, seen.values())))


def _shown_parts(value: Any, *, as_text: bool) -> Iterable[tuple[Any, Any]]:
    if isinstance(value, dict):
        return value.items()
    if isinstance(value, (list, tuple, deque)):
        return enumerate(value)
    kind = type(value)
    declared = kind.model_fields if isinstance(value, BaseModel) else getattr(kind, "__pydantic_fields__", {})
    hidden = {name for name, field in declared.items() if (not field.repr if as_text else field.exclude)}
    if isinstance(value, BaseModel):
        return ((name, part) for name, part in BaseModel.__iter__(value) if name not in hidden)
    fields = dataclasses.fields(value) if dataclasses.is_dataclass(kind) else ()
    names = (field.name for field in fields if field.repr or not as_text)
    return ((name, getattr(value, name, None)) for name in names if name not in hidden)
