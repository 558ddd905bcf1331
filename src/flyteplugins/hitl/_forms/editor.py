"""Converts the author's values to JSON, and merges a person's edits back into them."""

from __future__ import annotations

import copy
import math
import pickle
from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timezone
from functools import cached_property, partial
from inspect import getattr_static
from typing import Any

from pydantic import BaseModel, JsonValue, RootModel, TypeAdapter
from pydantic_core import PydanticSerializationError, to_jsonable_python

from .._core.types import Change
from .._text import first_line, short_repr
from .containers import key_text
from .form import Rows, matching_rows
from .python_types import (
    AnswerSchema,
    Fields,
    as_python,
)
from .scalars import HIDDEN
from .stable import in_order, with_sorted_sets
from .validation import (
    ROOT,
    InvalidValue,
    Path,
    format_path,
    is_same,
    parse_items,
    parse_parts,
    sorted_json,
)

UNKNOWN: Any = object()
"""Marks a missing value."""

_JSON_TYPES = (str, int, float, list, dict)
_SEQUENCES = (list, tuple, deque)
_SETS = (set, frozenset)


@dataclass(frozen=True, kw_only=True)
class Edits:
    """What is known about an answer before pydantic validates it.

    Attributes:
        edited: The paths of the values that a person changed. A validator may make them look unchanged.
        touched: The paths of everything that contains a change, or was added or moved.
        is_raw: Whether the author's value is part of a `dict` that stands for a model, so nothing has validated it.
    """

    rows: Rows = field(default_factory=dict)
    edited: Collection[str] = ()
    touched: Collection[str] = ()
    is_raw: bool = False

    @classmethod
    def of(cls, changes: Sequence[Change], rows: Rows) -> Edits:
        edited, touched = set(), set()
        for change in changes:
            path = f"{ROOT}.{change.path}" if change.path else ROOT
            if change.kind == "edited":
                edited.add(path)
            elif change.kind == "removed":
                path = path.rpartition(".")[0]
            while path and path not in touched:
                touched.add(path)
                path = path.rpartition(".")[0]
        return cls(rows=rows, edited=edited, touched=touched)


class ValueEditor:
    """Converts the author's values of one type to JSON, and merges a person's edits into them.

    Pydantic's serialization isn't used for this: a serializer that rounds, renames or omits a field would change values
    that nobody edited.
    """

    def __init__(self, schema: AnswerSchema) -> None:
        self._classes = schema.classes
        self._custom_types = schema.custom_types
        self._schema = schema

    def to_json(self, value: Any, normalize: Callable[[Any], Any] = lambda leaf: leaf) -> JsonValue:
        """Converts a value to JSON. Missing numbers and dates, such as `NaN`, become `null`."""
        convert = partial(self.to_json, normalize=normalize)
        value = as_python(value)
        custom_type = _by_class(self._custom_types, value)
        if custom_type is not None:
            return convert(custom_type.to_answer(value))
        if isinstance(value, RootModel):
            return convert(value.root)
        fields = _by_class(self._classes, value)
        if fields is not None:
            present = ((alias, getattr(value, name, UNKNOWN)) for name, alias in fields.aliases.items())
            return parse_parts((each for each in present if each[1] is not UNKNOWN), convert)
        if isinstance(value, Mapping):
            return parse_parts(((self._key(key), part) for key, part in value.items()), convert)
        if isinstance(value, (*_SEQUENCES, *_SETS)):
            return parse_items(in_order(value), convert)
        return self._scalar_to_json(normalize(value))

    def copy(self, value: Any) -> Any:
        """Copies a value, with Python's numbers and lists in place of NumPy's.

        Only what forms don't show, such as private attributes, is shared with the original.
        """
        try:
            return self.merge(value, value, value, Edits())
        except RecursionError:
            raise InvalidValue("The value contains itself, or is nested too deeply.") from None

    def merge(self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path = (ROOT,)) -> Any:
        """Copies the author's value and replaces only what a person edited.

        Args:
            baseline: The author's value after conversion to JSON and back; `UNKNOWN` if the type rejects it. Wherever
                `answer` differs from it, the person edited something, or the type computed something from an edit.
        """
        original = as_python(original)
        if _by_class(self._custom_types, answer) is not None:
            return self._merge_leaf(original, baseline, answer, edits, path)
        if isinstance(original, RootModel) and isinstance(answer, RootModel):
            root = self.merge(original.root, getattr(baseline, "root", UNKNOWN), answer.root, edits, path)
            return _with_attributes(original, {"root": root})
        fields = _by_class(self._classes, answer)
        if fields is not None and (isinstance(original, Mapping) or _by_class(self._classes, original) is fields):
            return self._merge_object(fields, original, baseline, answer, edits, path)
        if isinstance(original, Mapping) and isinstance(answer, Mapping):
            return self._merge_map(original, baseline, answer, edits, path)
        if isinstance(original, _SETS) and isinstance(answer, _SETS):
            if edits.is_raw:
                return answer
            known = {self._exact(part): part for part in original}
            parts = original if baseline is answer else [known.get(self._exact(part), part) for part in answer]
            return _container_like(original, [self.copy(part) for part in parts])
        if isinstance(original, _SEQUENCES) and isinstance(as_python(answer), _SEQUENCES):
            return self._merge_list(original, baseline, as_python(answer), edits, path)
        return self._merge_leaf(original, baseline, answer, edits, path)

    def _merge_leaf(self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        # Forms never show secrets, so an empty field means “unchanged”.
        if hasattr(type(answer), "get_secret_value"):
            if answer.get_secret_value() or original is None:
                return answer
            return type(answer)(original) if isinstance(original, (str, bytes)) else original
        if edits.edited and format_path(path) in edits.edited:
            return answer
        before = original if baseline is UNKNOWN or edits.is_raw else baseline
        is_untouched = before is answer or self._text(before) == self._text(answer)
        return original if is_untouched and _is_like(original, as_python(answer), edits) else answer

    def _merge_object(self, fields: Fields, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        parts, edits = {}, replace(edits, is_raw=isinstance(original, Mapping))
        for name, alias in fields.aliases.items():
            mine, part = _member(original, name, alias), getattr(answer, name, UNKNOWN)
            if mine is not UNKNOWN and part is not UNKNOWN:
                parts[name] = self.merge(mine, getattr(baseline, name, UNKNOWN), part, edits, (*path, alias))
        if not isinstance(original, type(answer)):
            return _with_attributes(answer, parts)
        computed = {}
        if baseline is not UNKNOWN:
            computed = _computed_attributes(fields, original, baseline, answer)
        elif any(self._exact(part) != self._exact(getattr(original, name)) for name, part in parts.items()):
            computed = _attributes_without_defaults(fields, answer)
        merged = _with_attributes(original, {**parts, **computed})
        if original is not answer:
            _drop_caches(merged)
        if isinstance(merged, BaseModel) and isinstance(answer, BaseModel):
            merged.model_fields_set.update(
                name for name in parts if self._exact(parts[name]) != self._exact(getattr(original, name))
            )
            if answer.model_extra and merged.model_extra is not None:
                merged.model_extra.update(answer.model_extra)
        return merged

    def _merge_map(self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        keys: dict[str, Any] = {}
        for key in original:
            if (other := keys.setdefault(self._key(key), key)) is not key:
                raise InvalidValue(
                    f"The keys {short_repr(other)} and {short_repr(key)} look the same in a form. Rename one."
                )
        before = {self._key(key): part for key, part in baseline.items()} if isinstance(baseline, Mapping) else {}
        parts = {}
        for key, part in answer.items():
            text = self._key(key)
            if text not in keys:
                parts[key] = part
                continue
            mine = keys[text]
            edited = self.merge(original[mine], before.get(text, UNKNOWN), part, edits, (*path, text))
            is_own_key = (isinstance(key, str) and not edits.is_raw) or _is_like(mine, key, edits)
            parts[as_python(mine) if is_own_key else key] = edited
        return _container_like(original, parts)

    def _merge_list(self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        if original is answer:
            matches = [(part, part, part) for part in original]
        else:
            matches = self._match_rows(original, baseline, answer, edits, path)
        parts = [
            part if mine is UNKNOWN else self.merge(mine, before, part, edits, (*path, number))
            for number, (mine, before, part) in enumerate(matches)
        ]
        return _container_like(original if _is_like(original, answer, edits) else answer, parts)

    def _match_rows(
        self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path
    ) -> list[tuple[Any, Any, Any]]:
        """Returns the original, the baseline and the answer of each row. The first two may be `UNKNOWN`."""
        own_texts, new_texts = list(map(self._text, original)), list(map(self._text, answer))
        before, texts = [UNKNOWN] * len(original), own_texts
        if isinstance(baseline, _SEQUENCES) and len(baseline) == len(original):
            before, texts = list(baseline), list(map(self._text, baseline))
            # Checkboxes have the order of their options, and a validator may have sorted the rows.
            places = matching_rows(texts, own_texts, None)
            if not _are_in_place(places) or (self._schema.may_sort and texts != new_texts):
                found = [place for place in places if place is not None]
                if texts == new_texts and not edits.is_raw and found == places:  # Unchanged: keep the author's order.
                    return [(mine, baseline[at], answer[at]) for mine, at in zip(original, found, strict=True)]
                before, texts = [UNKNOWN if place is None else baseline[place] for place in places], own_texts
        if isinstance(answer, tuple) and len(answer) == len(original) and len(set(map(type, answer))) > 1:
            return list(zip(original, before, answer, strict=True))  # Each position has its own type.
        return [
            (UNKNOWN, UNKNOWN, part) if row is None else (original[row], before[row], part)
            for row, part in zip(_origins(texts, new_texts, edits, path), answer, strict=True)
        ]

    def _scalar_to_json(self, value: Any) -> JsonValue:
        if isinstance(value, float):
            if math.isinf(value):
                raise InvalidValue(
                    f"Forms can't hold {value}. Use a finite number, or `None` with the type `float | None`."
                )
            return None if math.isnan(value) else float(value)
        if isinstance(value, datetime):
            return datetime.isoformat(value)  # Pandas would add nanoseconds.
        if hasattr(type(value), "get_secret_value"):
            return self.to_json(value.get_secret_value())
        try:
            try:
                return to_jsonable_python(with_sorted_sets(value))  # type: ignore[no-any-return]
            except PydanticSerializationError:
                # An author's class, which only its original schema can serialize.
                return TypeAdapter(type(value)).dump_python(value, mode="json")  # type: ignore[no-any-return]
        except Exception as error:  # Authors' code may raise anything.
            raise InvalidValue(f"{short_repr(value)} can't be converted to JSON: {first_line(error)}.") from None

    def _key(self, key: Any) -> str:
        return key_text(self.to_json(key))

    def _text(self, value: Any) -> str:
        """Returns a text that is equal for values that look the same in a form."""
        return self._exact(value, _as_in_a_form)

    def _exact(self, value: Any, normalize: Callable[[Any], Any] = lambda leaf: leaf) -> str:
        """Returns a text that is equal for values with the same JSON."""
        try:
            return sorted_json(self.to_json(value, normalize))
        except ValueError:
            return f"{type(value).__name__} {id(value)}"


def _by_class(known: Mapping[type, Any], value: Any) -> Any:
    return next((known[cls] for cls in type(value).__mro__ if cls in known), None) if known else None


def _member(original: Any, name: str, alias: str) -> Any:
    if isinstance(original, Mapping):
        return original.get(alias, original.get(name, UNKNOWN))
    return getattr(original, name, UNKNOWN)


def _is_like(original: Any, answer: Any, edits: Edits) -> bool:
    """Whether the author's value has the requested type, rather than only the JSON form of it."""
    return answer is None or isinstance(original, type(answer)) or not (edits.is_raw or type(original) in _JSON_TYPES)


def as_in_a_text_area(text: JsonValue) -> JsonValue:
    """Returns the text as a browser would send it: with one kind of line break, and without NUL."""
    if not isinstance(text, str):
        return text
    return text.replace("\r\n", "\n").replace("\r", "\n").replace("\0", "\ufffd")


def without_secret(leaf: Any) -> Any:
    return HIDDEN if hasattr(type(leaf), "get_secret_value") else leaf


def _as_in_a_form(leaf: Any) -> Any:
    """Removes what a form doesn't keep: secrets, time zones, kinds of line breaks, and `.0` after a number."""
    if isinstance(leaf, datetime) and leaf.utcoffset() is not None:
        with suppress(OverflowError):
            return leaf.astimezone(timezone.utc)
    if isinstance(leaf, float) and leaf.is_integer():
        return int(leaf)
    return as_in_a_text_area(leaf) if type(leaf) is str else without_secret(leaf)


def _origins(before: Sequence[str], after: Sequence[str], edits: Edits, path: Path) -> Sequence[int | None]:
    """Returns the index of the initial row that each row comes from, or `None` if it is new or that is unclear."""
    rows, present = edits.rows.get(format_path(path)), set(after)
    if rows is not None and matching_rows(before, after, rows) is rows:
        is_sorted = any(  # By a validator. Then a row that nobody touched is somewhere else.
            row is not None
            and before[row] != after[number]
            and before[row] in present
            and format_path((*path, number)) not in edits.touched
            for number, row in enumerate(rows)
        )
        if not is_sorted:
            return rows
    equal = matching_rows(before, after, None)
    is_one_edited = rows is None and len(before) == len(after) and _are_in_place(equal) and equal.count(None) == 1
    return range(len(before)) if is_one_edited else equal


def _are_in_place(origins: Sequence[int | None]) -> bool:
    return all(row in (None, number) for number, row in enumerate(origins))


def _with_attributes(value: Any, attributes: Mapping[str, Any]) -> Any:
    """Copies an object and sets attributes, even if it's frozen."""
    changed = copy.copy(value)
    private = getattr(changed, "__pydantic_private__", None) or {}
    for name, attribute in attributes.items():
        if name in private:
            private[name] = attribute
        else:
            object.__setattr__(changed, name, attribute)
    return changed


def _state(value: Any) -> dict[str, Any]:
    """Returns all attributes of an object, including private ones."""
    slots = [name for cls in type(value).__mro__ for name in getattr(cls, "__slots__", ()) if hasattr(value, name)]
    held = {name: getattr(value, name) for name in slots if not name.startswith("__")}
    return {**held, **getattr(value, "__dict__", {}), **(getattr(value, "__pydantic_private__", None) or {})}


def _computed_attributes(fields: Fields, original: Any, baseline: Any, answer: Any) -> dict[str, Any]:
    """Returns attributes that the class computes from its input, such as a total, with their values after the edit.

    An attribute counts as computed if the class reproduces the author's value, but computes another one for the
    answer. An ID that is random for each object keeps the author's value.
    """
    mine, before, after = _state(original), _state(baseline), _state(answer)
    shared = (mine.keys() & before.keys() & after.keys()) - fields.aliases.keys()
    return {
        name: after[name]
        for name in shared
        if not _equal(before[name], after[name]) and (fields.has_more_input or _equal(mine[name], before[name]))
    }


def _attributes_without_defaults(fields: Fields, answer: Any) -> dict[str, Any]:
    """Returns attributes that the class has probably computed. Without a baseline, there is no way to be sure."""
    declared = getattr(answer, "__private_attributes__", None) or getattr(answer, "__dataclass_fields__", {})
    return {
        name: value
        for name, value in _state(answer).items()
        if name not in fields.aliases
        and not callable(getattr(declared.get(name), "default_factory", None))
        and not _equal(getattr(declared.get(name), "default", UNKNOWN), value)
    }


def _equal(one: Any, other: Any) -> bool:
    with suppress(Exception):
        if one is other or is_same(one, other):
            return True
    with suppress(Exception):  # Arrays and data frames have no single truth value, and other classes have no `==`.
        return pickle.dumps(one) == pickle.dumps(other)
    return False


def _container_like(original: Any, parts: Any) -> Any:
    """Returns a container of the same type with other content."""
    if isinstance(original, tuple):
        if not hasattr(original, "_make"):
            return type(original)(parts)
        return original._make(parts) if len(parts) == len(original) else tuple(parts)
    if type(original) in (list, dict, set, frozenset):
        return type(original)(parts)
    if not hasattr(original, "clear"):
        return dict(parts) if isinstance(original, Mapping) else type(original)(parts)
    filled = copy.copy(original)
    filled.clear()
    (filled.extend if hasattr(filled, "extend") else filled.update)(parts)
    return filled


def _drop_caches(value: Any) -> None:
    """Removes values of `cached_property` from before the edit."""
    held = getattr(value, "__dict__", {})
    for name in [name for name in held if isinstance(getattr_static(type(value), name, None), cached_property)]:
        del held[name]
