"""Makes the author's values look the same in every process, so that a restarted task finds its question.

The order of a set depends on the process, and so does the memory address in a default `repr`.
"""

from __future__ import annotations

import copy
import dataclasses
import re
from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any

from pydantic import BaseModel

_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+(?=[>;,])")


def stable_text(value: object) -> str:
    """Works like `str`, but sorts sets and leaves out memory addresses."""
    return str(value) if isinstance(value, str) else _ADDRESS.sub("", str(with_sorted_sets(value)))


def in_order(values: Iterable[Any]) -> Iterable[Any]:
    """Sorts a set, whatever its members are. Other collections keep their order."""
    return sorted(values, key=_sort_key) if isinstance(values, (set, frozenset)) else values


def _sort_key(value: object) -> tuple[bool, Any]:
    is_number = isinstance(value, (int, float)) and value == value  # NaN can't be sorted.
    return not is_number, value if is_number else stable_text([value])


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


def with_sorted_sets(value: Any, parents: tuple[int, ...] = ()) -> Any:
    """Returns a value whose sets iterate in order, for display. Copies only the parts that contain a set."""
    if isinstance(value, (str, int, float, _Sorted)) or id(value) in parents:
        return value
    parents = (*parents, id(value))
    if isinstance(value, (set, frozenset)) and value:
        kind = _SortedSet if isinstance(value, set) else _SortedFrozenset
        return kind(with_sorted_sets(part, parents) for part in value)
    changed = {key: new for key, part in _parts(value) if (new := with_sorted_sets(part, parents)) is not part}
    if not changed:
        return value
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


def has_iterator(value: Any, parents: tuple[int, ...] = ()) -> bool:
    """Whether a part of a value would be empty when it's read a second time."""
    parts = () if id(value) in parents else _parts(value)
    return isinstance(value, Iterator) or any(has_iterator(part, (*parents, id(value))) for _, part in parts)


def _parts(value: Any) -> Iterable[tuple[Any, Any]]:
    if isinstance(value, dict):
        return value.items()
    if isinstance(value, (list, tuple, deque)):
        return enumerate(value)
    if isinstance(value, BaseModel):
        return BaseModel.__iter__(value)
    fields = dataclasses.fields(value) if dataclasses.is_dataclass(type(value)) else ()
    return ((each.name, getattr(value, each.name, None)) for each in fields)
