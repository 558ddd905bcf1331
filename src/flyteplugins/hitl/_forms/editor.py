"""Converts the author's values to JSON, and merges a person's edits back into them."""

from __future__ import annotations

import copy
import dataclasses
import json
import marshal
import math
import operator
import pickle
from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime, timezone
from enum import Enum
from functools import cached_property, partial
from inspect import getattr_static
from typing import Any, cast
from uuid import uuid4

from pydantic import BaseModel, JsonValue, RootModel, TypeAdapter
from pydantic_core import PydanticSerializationError, to_jsonable_python

from .._core.types import Change
from .._text import first_line, short_repr
from .containers import key_text
from .form import Rows, matching_rows
from .python_types import AnswerSchema, Fields
from .python_values import as_python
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

_MAX_MATCHED_DEPTH = 8
"""Deeper lists of plain JSON are merged by position. Matching rows reads all their content again at each level."""


@dataclass(frozen=True, kw_only=True)
class Edits:
    """What is known about an answer before pydantic validates it.

    Attributes:
        sent: The answer as JSON.
        edited: The paths of the values that a person changed. A validator may make them look unchanged.
        touched: The paths of everything that contains a change, or was added or moved.
        is_raw: Whether the author's value is part of a `dict` that stands for a model, so nothing has validated it.
    """

    sent: JsonValue = None
    rows: Rows = field(default_factory=dict)
    edited: Collection[str] = ()
    touched: Collection[str] = ()
    is_raw: bool = False

    @classmethod
    def of(cls, sent: JsonValue, changes: Sequence[Change], rows: Rows) -> Edits:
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
        return cls(sent=sent, rows=rows, edited=edited, touched=touched)

    def sent_at(self, path: Path) -> Any:
        part: Any = self.sent
        try:
            for step in path[1:]:
                part = part[step]
        except (LookupError, TypeError):  # A validator has changed the structure.
            return None
        return part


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
        value = normalize(as_python(value))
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
        return self._scalar_to_json(value)

    def default_to_json(self, default: Any) -> JsonValue:
        """Converts the default of a field, or raises `InvalidValue` if a form would send back less than all of it."""

        def check(part: Any) -> Any:
            is_object = _by_class(self._classes, part) is not None
            if (is_object and not self._survives_a_form(part)) or (isinstance(part, float) and math.isnan(part)):
                raise InvalidValue("A form can't show all of it.")
            return HIDDEN if _is_secret(part) else part

        return self.to_json(default, check)

    def _survives_a_form(self, value: Any) -> bool:
        with suppress(Exception):  # The author's code may raise anything.
            again = TypeAdapter(type(value)).validate_json(json.dumps(self.to_json(value)))
            return type(value) in self._classes and _equal(again, value)
        return False

    def with_kept_secrets(self, sent: Any, merged: Any) -> Any:
        """Returns the JSON that was sent, with the secrets of the merged value in its empty fields."""

        def restore(part: Any, secrets: Any) -> Any:
            if isinstance(part, dict) and isinstance(secrets, dict):
                return {name: restore(each, secrets.get(name)) for name, each in part.items()}
            if isinstance(part, list) and isinstance(secrets, list) and len(part) == len(secrets):
                return list(map(restore, part, secrets))
            return secrets if part == "" and isinstance(secrets, str) else part

        def without_numbers(part: Any) -> Any:  # A default may be infinite.
            return None if isinstance(part, float) else part

        return restore(sent, self.to_json(merged, without_numbers))

    def secrets_in(self, value: Any) -> list[Any]:
        """Returns all secrets of a value in order, including empty ones."""
        found: list[Any] = []

        def collect(part: Any) -> Any:
            if _is_secret(part):
                found.append(part.get_secret_value())
            return None if isinstance(part, float) else part

        self.to_json(value, collect)
        return found

    def has_secret_in_a_set(self, value: Any) -> bool:
        found: list[Any] = []

        def collect(part: Any) -> Any:
            if isinstance(part, _SETS):
                found.extend(self.secrets_in(part))
            return None if isinstance(part, (float, *_SETS)) else part

        self.to_json(value, collect)
        return bool(found)

    def exposes_a_secret(self, value: Any, shown: JsonValue) -> bool:
        """Whether the JSON for a form has a secret of the value, because the type doesn't declare it as one."""

        marker = uuid4().hex  # No text that a person could have typed.

        def mark(part: Any) -> Any:
            return marker if _is_secret(part) else None if isinstance(part, float) else part

        def is_exposed(marked: Any, part: Any) -> bool:
            if isinstance(marked, dict) and isinstance(part, dict):
                return any(is_exposed(each, part.get(name)) for name, each in marked.items())
            if isinstance(marked, list) and isinstance(part, list):
                return any(map(is_exposed, marked, part))
            return marked == marker and part not in ("", None)

        return is_exposed(self.to_json(value, mark), shown)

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
            parts = original if baseline is answer else self._own_members(original, answer)
            return _container_like(original, [self.copy(part) for part in parts])
        if isinstance(original, _SEQUENCES) and isinstance(as_python(answer), _SEQUENCES):
            return self._merge_list(original, baseline, as_python(answer), edits, path)
        return self._merge_leaf(original, baseline, answer, edits, path)

    def _own_members(self, original: Collection[Any], answer: Collection[Any]) -> list[Any]:
        """Returns the members of the answer, using the original for each one that looks unchanged."""
        own, sent = ({self._exact(part): part for part in each} for each in (original, answer))
        alike = {self._text(part): part for text, part in own.items() if text not in sent}
        members = []
        for part in answer:
            if (text := self._exact(part)) in own:
                members.append(own[text])
            elif self.secrets_in(part):  # A person has typed it.
                members.append(part)
            else:
                members.append(alike.pop(self._text(part), part))
        return members

    def _merge_leaf(self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        # Forms never show secrets, so an empty field means “unchanged”.
        if _is_secret(answer):
            # A validator may have filled the empty field, such as with a prefix.
            if original is None or (answer.get_secret_value() and not (original and edits.sent_at(path) == "")):
                return answer
            return type(answer)(original) if isinstance(original, (str, bytes)) else original
        if edits.edited and format_path(path) in edits.edited:
            return answer
        if answer is None and _is_secret(original):  # A validator may have taken the empty field for no secret.
            return original if edits.sent_at(path) == "" else None
        before = original if baseline is UNKNOWN or edits.is_raw else baseline
        if baseline is not UNKNOWN and isinstance(answer, (str, Enum)) and type(answer) is not type(baseline):
            return answer  # It may look like the date or choice that was there before a person chose another variant.
        is_untouched = before is answer or self._text(before) == self._text(answer)
        return original if is_untouched and _is_like(original, as_python(answer), edits) else answer

    def _merge_object(self, fields: Fields, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        parts, edits = {}, replace(edits, is_raw=isinstance(original, Mapping))
        for name, alias in fields.aliases.items():
            mine, part = _member(original, name, alias), getattr(answer, name, UNKNOWN)
            if mine is not UNKNOWN and part is not UNKNOWN:
                parts[name] = self.merge(mine, getattr(baseline, name, UNKNOWN), part, edits, (*path, alias))
        if not isinstance(original, type(answer)):
            merged = _with_attributes(answer, parts)
            extras, before = _extras(merged), _extras(baseline)
            for name in extras.keys() & (original if edits.is_raw else ()):
                at, own_type = (*path, name), replace(edits, is_raw=False)
                part = self.merge(original[name], before.get(name, UNKNOWN), extras[name], own_type, at)
                (extras if isinstance(merged, BaseModel) else vars(merged))[name] = part
            return merged
        if original is answer:
            return _with_attributes(original, parts)
        changed = [name for name, part in parts.items() if self._exact(part) != self._exact(getattr(original, name))]
        if fields.has_more_input and not changed and format_path(path) not in edits.touched:
            fields = replace(fields, has_more_input=False)  # Nobody has changed that input.
        computed = {} if baseline is UNKNOWN else _computed_attributes(fields, original, baseline, answer)
        if changed and not fields.has_more_input and _state(original).keys() - fields.aliases.keys():
            # The baseline and the answer have lost time zones and secrets, which an attribute may depend on.
            with suppress(Exception):  # The author's code may raise anything.
                before, after = (_rebuilt(fields, original, type(answer), each) for each in ({}, parts))
                computed |= _computed_attributes(fields, original, before, after)
        merged = _with_attributes(original, {**parts, **computed})
        _drop_caches(merged)
        if isinstance(merged, BaseModel) and isinstance(answer, BaseModel):
            merged.model_fields_set.update(changed)
            if answer.model_extra and merged.model_extra is not None:
                merged.model_extra.update(answer.model_extra)
        return merged

    def _merge_map(self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        # Browsers change line breaks in keys. If two keys differ only in line breaks, compare them exactly.
        is_exact = any(len({*map(as_in_a_text_area, each)}) < len(each) for each in (original, answer))

        def text_of(key: Any) -> str:
            return self._key(key, as_sent=not (is_exact and isinstance(key, str)))

        keys: dict[str, Any] = {}
        for key in original:
            if (other := keys.setdefault(text_of(key), key)) is not key:
                raise InvalidValue(
                    f"The keys {short_repr(other)} and {short_repr(key)} look the same in a form. Rename one."
                )
        before = {text_of(key): baseline[key] for key in (baseline if isinstance(baseline, Mapping) else ())}
        texts, rows, sent = list(keys), edits.rows.get(format_path(path)), edits.sent_at(path)
        sent_keys = {_in_one_spelling(json.dumps(key)): key for key in (sent if isinstance(sent, dict) else ())}
        origins: dict[str, str | None] = {}  # The form knows which keys were renamed.
        if rows is not None and matching_rows(texts, list(sent_keys), rows) is rows:
            origins = {key: None if row is None else texts[row] for key, row in zip(sent_keys, rows, strict=True)}
        parts = {}
        for key, part in answer.items():
            text = text_of(key)
            spelled = _in_one_spelling(json.dumps(text))
            origin = origins.get(spelled, text) if text else text
            if origin not in keys:
                parts[key] = part
                continue
            mine, step = keys[origin], sent_keys.get(spelled, text)
            edited = self.merge(original[mine], before.get(origin, UNKNOWN), part, edits, (*path, step))
            is_own_key = (isinstance(key, str) and not edits.is_raw) or _is_like(mine, key, edits)
            parts[as_python(mine) if origin == text and is_own_key else key] = edited
        return _container_like(original, parts)

    def _merge_list(self, original: Any, baseline: Any, answer: Any, edits: Edits, path: Path) -> Any:
        if original is answer:
            return _container_like(original, [self.merge(part, part, part, edits) for part in original])
        is_deep = len(path) > _MAX_MATCHED_DEPTH and any(type(part) in (list, dict) for part in answer)
        if is_deep and format_path(path) not in edits.rows and _are_plain_lists(original, baseline, answer):
            rows = enumerate(zip(original, baseline, answer, strict=False))
            merged = [self.merge(mine, before, part, edits, (*path, row)) for row, (mine, before, part) in rows]
            return [*merged, *answer[len(merged) :]]
        own_texts, new_texts = list(map(self._text, original)), list(map(self._text, answer))
        before, texts, items = [UNKNOWN] * len(original), own_texts, list(answer)
        if isinstance(baseline, _SEQUENCES) and len(baseline) == len(original):
            before, texts = list(baseline), list(map(self._text, baseline))
            # Checkboxes have the order of their options, and a validator may have sorted the rows.
            places = matching_rows(texts, own_texts, None)
            found = [place for place in places if place is not None]
            # If it also changes them, nothing shows that. Objects are safe, because they have been through it before.
            may_be_shuffled = self._schema.may_sort and not any(_by_class(self._classes, part) for part in original)
            if texts == new_texts and found == places and not edits.is_raw:  # Unchanged, so keep the author's order.
                before, items = [baseline[at] for at in found], [answer[at] for at in found]
                texts = new_texts = own_texts
            elif texts != new_texts and (may_be_shuffled or not _are_in_place(places)):
                before, texts = [UNKNOWN if place is None else baseline[place] for place in places], own_texts
        sent_places = self._sent_places(items, edits.sent_at(path))
        origins = self._origins(texts, new_texts, sent_places, edits, path)
        is_mixed = isinstance(answer, tuple) and len(answer) == len(original) and len(set(map(type, answer))) > 1
        if is_mixed and format_path(path) not in edits.rows:
            origins = range(len(original))  # Each position has its own type.
        parts = [
            part if row is None else self.merge(original[row], before[row], part, edits, (*path, place))
            for row, part, place in zip(origins, items, sent_places or range(len(items)), strict=True)
        ]
        return _container_like(original if _is_like(original, answer, edits) else answer, parts)

    def _sent_places(self, answer: Sequence[Any], sent: Any) -> Sequence[int] | None:
        """Returns where each row was before validation, or `None` if a validator has made that unclear."""
        if not self._schema.may_sort:
            return range(len(answer))
        if not isinstance(sent, list):
            return None
        texts = [_in_one_spelling(sorted_json(part)) for part in sent]
        places = matching_rows(texts, [_in_one_spelling(self._exact(part)) for part in answer], None)
        return None if None in places or len(sent) != len(answer) else cast("Sequence[int]", places)

    def _origins(
        self, before: Sequence[str], after: Sequence[str], sent_places: Sequence[int] | None, edits: Edits, path: Path
    ) -> Sequence[int | None]:
        """Returns the index of the initial row that each row comes from, or `None` if it is new or that is unclear."""
        rows, present = edits.rows.get(format_path(path)), set(after)
        if rows is None or matching_rows(before, after, rows) is not rows:
            is_one_edited = len(before) == len(after) and sum(map(operator.ne, before, after)) <= 1
            return range(len(before)) if is_one_edited and rows is None else matching_rows(before, after, None)
        if sent_places is not None:
            return [rows[place] for place in sent_places]
        is_sorted = any(  # Then a row that nobody touched is somewhere else.
            row is not None
            and before[row] != after[number]
            and before[row] in present
            and format_path((*path, number)) not in edits.touched
            for number, row in enumerate(rows)
        )
        return matching_rows(before, after, None) if is_sorted else rows

    def _scalar_to_json(self, value: Any) -> JsonValue:
        if isinstance(value, float):
            if math.isinf(value):
                raise InvalidValue(
                    f"Forms can't hold {value}. Use a finite number, or `None` with the type `float | None`."
                )
            return None if math.isnan(value) else float(value)
        if isinstance(value, datetime):
            return datetime.isoformat(value)  # Pandas would add nanoseconds.
        if _is_secret(value):
            return self.to_json(value.get_secret_value())
        try:
            try:
                return to_jsonable_python(with_sorted_sets(value))  # type: ignore[no-any-return]
            except PydanticSerializationError:
                # An author's class, which only its original schema can serialize.
                return TypeAdapter(type(value)).dump_python(value, mode="json")  # type: ignore[no-any-return]
        except Exception as error:  # Authors' code may raise anything.
            raise InvalidValue(f"{short_repr(value)} can't be converted to JSON: {first_line(error)}.") from None

    def _key(self, key: Any, *, as_sent: bool = False) -> str:
        return key_text(self.to_json(_as_in_a_form(key) if as_sent and isinstance(key, (datetime, str)) else key))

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


def _are_plain_lists(*values: Any) -> bool:
    """Whether values are lists that only contain built-in types."""
    try:
        marshal.dumps(values)  # Much faster than walking through them in Python.
    except ValueError:
        return False
    return all(type(each) is list for each in values)


def _member(original: Any, name: str, alias: str) -> Any:
    if isinstance(original, Mapping):
        return original.get(alias, original.get(name, UNKNOWN))
    return getattr(original, name, UNKNOWN)


def _extras(value: Any) -> dict[str, Any]:
    """Returns the members of an object that its type doesn't name."""
    if isinstance(value, BaseModel):
        return value.model_extra or {}
    if getattr(value, "__pydantic_config__", {}).get("extra") != "allow":
        return {}
    declared = {each.name for each in dataclasses.fields(value)}
    return {name: part for name, part in getattr(value, "__dict__", {}).items() if name not in declared}


def _is_like(original: Any, answer: Any, edits: Edits) -> bool:
    """Whether the author's value has the requested type, rather than only the JSON form of it."""
    return answer is None or isinstance(original, type(answer)) or not (edits.is_raw or type(original) in _JSON_TYPES)


def as_in_a_text_area(text: JsonValue) -> JsonValue:
    """Returns the text as a browser would send it: with one kind of line break, and without NUL."""
    if not isinstance(text, str):
        return text
    return text.replace("\r\n", "\n").replace("\r", "\n").replace("\0", "\ufffd")


def _is_secret(value: Any) -> bool:
    return hasattr(type(value), "get_secret_value")


def _as_in_a_form(leaf: Any) -> Any:
    """Removes what a form doesn't keep: secrets, time zones, kinds of line breaks, and `.0` after a number."""
    if isinstance(leaf, datetime) and leaf.utcoffset() is not None:
        with suppress(OverflowError):
            return leaf.astimezone(timezone.utc)
    if isinstance(leaf, float) and leaf.is_integer():
        return int(leaf)
    if _is_secret(leaf):
        return None
    return as_in_a_text_area(leaf) if type(leaf) is str else leaf


def _in_one_spelling(text: str) -> str:
    """Makes JSON comparable. Stored times end with `Z`, and Python's with `+00:00`."""
    return text.replace('Z"', '+00:00"')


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


def _rebuilt(fields: Fields, original: Any, cls: type, changes: Mapping[str, Any]) -> Any:
    """Makes a new object from the fields of another, so that it computes its attributes again."""
    values = {name: copy.deepcopy(changes.get(name, getattr(original, name))) for name in fields.aliases}
    if issubclass(cls, BaseModel):
        return cls.model_validate({fields.aliases[name]: value for name, value in values.items()})
    return dataclasses.replace(original, **values)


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
    if isinstance(original, deque) and original.maxlen is not None and len(parts) > original.maxlen:
        return deque(parts)  # Otherwise, it would drop the first rows.
    filled = copy.copy(original)
    filled.clear()
    (filled.extend if hasattr(filled, "extend") else filled.update)(parts)
    return filled


def _drop_caches(value: Any) -> None:
    """Removes values of `cached_property` from before the edit."""
    held = getattr(value, "__dict__", {})
    for name in [name for name in held if isinstance(getattr_static(type(value), name, None), cached_property)]:
        del held[name]
