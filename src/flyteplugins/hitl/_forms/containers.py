"""Fields that contain other fields: objects, tuples, lists, mappings and the decisions of a review."""

from __future__ import annotations

import json
import re
from abc import abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from functools import cached_property
from typing import Any, ClassVar, cast
from uuid import UUID

from pydantic import JsonValue

from .._core.types import KEYS, KIND, NO_SPECIAL_NAMES
from .._text import quoted
from .field_type import (
    FieldContext,
    FieldType,
    FormattedValue,
    FormEntries,
    FormField,
    FormRow,
    Pair,
    Transforms,
    nested_name,
    outline_of,
)
from .scalars import ClockType, parse_datetime, parse_duration, validate_unicode
from .validation import (
    ROOT,
    InvalidValue,
    Node,
    ValidationProblems,
    check_count,
    count_values,
    describe,
    describe_kind,
    extra_values,
    is_same,
    join_words,
    parse_items,
    parse_parts,
    read_json,
    sorted_json,
    validation_budget,
)

MAX_ROWS = 2_000
"""Rows that one page can show. Use a data frame for larger tables and a review for larger batches."""

GIVEN = "0"
"""The row that holds an optional value."""

_KEY, _VALUE = "key", "value"

_ROW = re.compile(r"[a-z0-9]{1,11}")
"""The name of a row. It must be short, because each of its fields repeats it."""

_EXTRAS = "~extras"
"""The field for the members that an object's type doesn't name. Real names can't clash, because `~` is escaped."""

_EXTRAS_LABEL = "Other fields"

_CONTAINER = re.compile(r"\s*[\[{]")

_UNNAMED = "unnamed"
"""The row of a mapping whose key was empty from the start. In other rows, an empty key was probably forgotten."""

_MAX_COLLISIONS = 64
"""Members of a set, or keys, with the same hash. Python compares all pairs of them, which can take minutes."""

_MAX_PREDICTABLE_HASHES = 10_000
"""Members of a set, or keys, that aren't text. With more, crafted ones would stop the workflow for seconds."""

_AS_PYTHON: Mapping[str, Callable[[Any], Any]] = {
    "decimal": lambda text: text and Decimal(text),
    "uuid": lambda text: text and UUID(text),
    "datetime": lambda text: text and parse_datetime(text),
    "timedelta": lambda text: text and parse_duration(text),
    "json": lambda value: sorted_json(value).encode() if isinstance(value, (list, dict)) else value,
    "file": sorted_json,
    "set": frozenset,
    "array": tuple,
    "object": lambda members: (tuple(members), tuple(members.values())),
}
"""Converts values so that they are equal, or have the same hash, when that is true in the workflow."""

Part = tuple[str | int, FieldType, JsonValue]
"""A part of a value: its key or index, its type, and the part itself."""


def as_json(value: object) -> object:
    """Parses the value if it is JSON sent as text, as forms do."""
    if not isinstance(value, str):
        return value
    if _CONTAINER.match(value):
        count_values(len(value) // 16)  # It may contain more JSON as text, and each level keeps a copy in memory.
    try:
        return read_json(value)
    except ValueError:
        return value


def as_object(value: object) -> dict[str, Any]:
    content = as_json(value)
    if not isinstance(content, dict):
        raise InvalidValue(f"{describe_kind(content)} is not an object. Send one.")
    return content


def items_of(value: JsonValue) -> list[JsonValue]:
    return value if isinstance(value, list) else []


def members_of(value: JsonValue) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


def optional_field(inner: FieldType, context: FieldContext) -> FormField:
    """An optional value as a list with at most one row, which the person can add."""
    label = context.label or inner.node.label
    content: dict[str, object] = {"kind": "maybe", "noun": _as_noun(label), "label": label}
    if not context.entries.rows(context.name):
        added = tuple(inner.blank(nested_name(context.name, GIVEN)))
        return inner.build_field(context, errors=(), **content, can_add=True, added=added)
    member = inner.field(context.inside(GIVEN, context.path, context.label))
    return inner.build_field(context, errors=(), **content, rows=(FormRow(row=GIVEN, number=1, members=(member,)),))


def _rows_of(entries: FormEntries, name: str) -> Sequence[str]:
    rows = entries.rows(name)
    if not all(map(_ROW.fullmatch, rows)):
        raise InvalidValue("The form has a row with an invalid name. Reload the page and send it again.")
    return rows


def _as_noun(label: str) -> str:
    """A label inside a sentence: “Price” becomes “price”, “URL” stays."""
    return (label[:1].lower() + label[1:] if label[1:].islower() else label) or "entry"


class CompoundType(FieldType):
    """Base class for values with parts."""

    is_compound = True

    @abstractmethod
    def parts(self, value: JsonValue) -> Iterator[Part]: ...

    def transform(self, value: JsonValue, changes: Transforms) -> JsonValue:
        changed = {step: child.transform(part, changes) for step, child, part in self.parts(value)}
        whole: Any = list(changed.values()) if self.json_type == "array" else changed
        change = changes.get("set" if self.node.get("uniqueItems") else str(self.json_type))
        return cast(JsonValue, whole) if change is None else change(whole)


class ObjectType(CompoundType):
    """Named members. An optional member without a default is a row that the person can add."""

    name = "object"
    json_type = "object"

    @classmethod
    def matches(cls, node: Node) -> bool:
        return super().matches(node) and isinstance(node.get("properties"), dict)

    @cached_property
    def members(self) -> Mapping[Any, FieldType]:
        return {name: self.child(schema, name) for name, schema in self.node["properties"].items()}

    @cached_property
    def shown_members(self) -> Mapping[Any, FieldType]:
        """The members without constants, which the form doesn't ask for."""
        return {name: child for name, child in self.members.items() if "const" not in child.node}

    @cached_property
    def required(self) -> frozenset[Any]:
        return frozenset(self.node.get("required", ()))

    def parts(self, value: JsonValue) -> Iterator[Part]:
        for name, part in members_of(value).items():
            yield name, self.members.get(name, self._extra), part

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        problems = ValidationProblems()
        value: dict[str, JsonValue] = {}
        for member, child in self.members.items():
            at = nested_name(name, member)
            with problems.at(member):
                if self._is_optional(member):
                    entries.require(at)
                    if not entries.rows(at):
                        continue
                    at = nested_name(at, GIVEN)
                value[member] = child.parse_form(entries, at)
        if self._allows_extras and (entries.one(at := f"{name}.{_EXTRAS}") or "").strip():
            with problems.at(_EXTRAS):
                extras = members_of(self._all_extras.parse_form(entries, at))
                if taken := [each for each in extras if each in self.members or self._is_taken(each)]:
                    raise InvalidValue(f"The name {quoted(min(taken))} is taken. Use a different name.")
                value |= parse_parts(extras.items(), self._extra.parse_part)
        problems.raise_any()
        return value

    def parse_json(self, value: object) -> JsonValue:
        content = as_json(value)
        if not isinstance(content, dict):
            raise InvalidValue(f"{describe_kind(content)} is not an object. Send one with {self._names}.")
        count_values(len(self.members) + len(content))
        problems = ValidationProblems()
        parsed: dict[str, JsonValue] = {}
        for name, child in self.members.items():
            if name in content:
                with problems.at(name):
                    parsed[name] = child.parse_part(content[name])
            elif "const" in child.node:
                parsed[name] = child.node["const"]
            elif name in self.required and not self.node.is_initial:
                problems.add("This field is missing. Send it.", (name,))
            elif "default" in child.node:
                parsed[name] = child.node["default"]
        count_values(sum(size for name, size in self._default_sizes.items() if name not in content))
        for name in (each for each in content if each not in self.members):
            if not self._allows_extras or self._is_taken(name):
                problems.add(f"There is no such field. Use {self._names}.", (name,))
                continue
            with problems.at(name):
                parsed[validate_unicode(name)] = self._extra.parse_part(content[name])
        problems.raise_any()
        return parsed

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        content = {step: part for step, _, part in self.parts(value)}
        for member, child in self.members.items():
            at = nested_name(name, member)
            if self._is_optional(member):
                yield at, ""
                if member not in content:
                    continue
                yield at, GIVEN
                at = nested_name(at, GIVEN)
            if member not in content:
                yield from child.blank(at)
            elif not child.is_blank(content[member]):
                yield from child.entries(content[member], at)
        if extras := self._extras_in(value):
            yield from self._all_extras.entries(extras, f"{name}.{_EXTRAS}")

    def blank(self, name: str) -> Iterator[Pair]:
        return ((name + suffix, text) for suffix, text in self._blank)

    @cached_property
    def _blank(self) -> tuple[Pair, ...]:
        """Cached, because each empty row of a list needs it, and an object may have thousands of members."""
        return tuple((at.removeprefix(ROOT), text) for at, text in self.entries(self.node.get("default"), ROOT))

    def field(self, context: FieldContext) -> FormField:
        members = []
        for name, child in self.shown_members.items():
            at = context.inside(name, (*context.path, name), child.node.label)
            members.append(optional_field(child, at) if self._is_optional(name) else child.field(at))
        if self._allows_extras and context.entries.one(name := f"{context.name}.{_EXTRAS}") is not None:
            at = replace(context, name=name, path=(*context.path, _EXTRAS), label=_EXTRAS_LABEL, is_required=False)
            members.append(self._all_extras.field(at))
        return self.build_field(context, kind="object", members=tuple(members))

    def format(self, value: JsonValue) -> FormattedValue:
        parts = (
            replace(child.format(part), label=child.node.label, key=name)
            for name, child, part in self.parts(value)
            if name in self.shown_members and not child.is_blank(part)
        )
        extras = self._extras_in(value)  # As JSON, so that their names can't pass for labels.
        others = [replace(self._all_extras.format(extras), label=_EXTRAS_LABEL)] if extras else []
        return FormattedValue(parts=(*parts, *others))

    def default_example(self) -> JsonValue:
        return {name: child.example() for name, child in self.members.items() if self._is_sent(name)}

    def outline(self) -> str:
        members = (
            f"{json.dumps(name, ensure_ascii=False)}{'' if self._is_sent(name) else '?'}: {outline_of(child)}"
            for name, child in self.members.items()
        )
        return f"{{{', '.join(members)}}}"

    @cached_property
    def _default_sizes(self) -> Mapping[Any, int]:
        nodes = ((name, child.node) for name, child in self.members.items())
        return {name: size for name, node in nodes if (size := extra_values(node.get("const", node.get("default"))))}

    @cached_property
    def _extra(self) -> FieldType:
        return self.child(self.node.get("additionalProperties"))

    @cached_property
    def _all_extras(self) -> FieldType:
        return self.child({"type": "object"})

    @property
    def _allows_extras(self) -> bool:
        """Whether extra members are allowed. Without a field for them, an untouched form would remove them."""
        return self.node.get("additionalProperties") not in (False, None)

    def _extras_in(self, value: JsonValue) -> dict[str, JsonValue]:
        shown = members_of(value) if self._allows_extras else {}
        return {
            name: part for name, part in shown.items() if name not in self.members and not self._extra.has_secret(part)
        }

    def _is_taken(self, name: str) -> bool:
        """Whether an extra member can't have this name, because a hidden member or Python itself uses it."""
        rules = self.node.get("propertyNames", {})
        is_special = rules.get("pattern") == NO_SPECIAL_NAMES and name.startswith("__")
        return is_special or name in rules.get("not", {}).get("enum", ())

    @cached_property
    def _names(self) -> str:
        return join_words([f"`{name}`" for name in self.shown_members]) or "no members"

    def _is_optional(self, name: str) -> bool:
        return name not in self.required and not {"default", "const"} & self.members[name].node.schema.keys()

    def _is_sent(self, name: str) -> bool:
        """Whether examples include a member. A constant tells one type of a union from the others."""
        return name in self.required or name not in self.shown_members


class TupleType(ObjectType):
    """A fixed number of values, each with its own type: like an object with numbers as names."""

    name = "tuple"
    json_type = "array"

    @classmethod
    def matches(cls, node: Node) -> bool:
        return node.get("type") == "array" and isinstance(node.get("prefixItems"), list)

    @cached_property
    def members(self) -> Mapping[Any, FieldType]:
        return {number: self.child(schema, f"{number + 1}.") for number, schema in enumerate(self.node["prefixItems"])}

    @cached_property
    def shown_members(self) -> Mapping[Any, FieldType]:
        return self.members

    @cached_property
    def required(self) -> frozenset[Any]:
        return frozenset(self.members)

    def parts(self, value: JsonValue) -> Iterator[Part]:
        for (number, child), part in zip(self.members.items(), items_of(value), strict=False):
            yield number, child, part

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        return list(members_of(super().parse_form(entries, name)).values())

    def parse_json(self, value: object) -> JsonValue:
        content = as_json(value)
        if not isinstance(content, list) or len(content) != len(self.members):
            raise InvalidValue(f"{describe_kind(content)} is not a list of {len(self.members)} values. Send one.")
        return list(members_of(super().parse_json(dict(enumerate(content)))).values())

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(parts=tuple(child.format(part) for _, child, part in self.parts(value)), is_list=True)

    def default_example(self) -> JsonValue:
        return [child.example() for child in self.members.values()]

    def outline(self) -> str:
        return f"[{', '.join(map(outline_of, self.members.values()))}]"


class ConstType(FieldType):
    """A constant, which the form doesn't ask for."""

    name = "const"
    is_compound = True  # There is nothing to type, so an optional constant is a row that can be added.

    @classmethod
    def matches(cls, node: Node) -> bool:
        return "const" in node or node.get("type") == "null"

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        return self.default_example()

    def parse_json(self, value: object) -> JsonValue:
        only = self.default_example()
        if not is_same(value, only) and value != str(only):
            raise InvalidValue(f"{describe(value)} is not {json.dumps(only)}, the only valid value.")
        return only

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        return iter(())

    def field(self, context: FieldContext) -> FormField:
        return self.build_field(context, text=str(self.default_example()))

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(text=str(self.default_example()))

    def default_example(self) -> JsonValue:
        return cast(JsonValue, self.node.get("const"))

    def outline(self) -> str:
        return json.dumps(self.default_example(), ensure_ascii=False)


class RowsType(CompoundType):
    """Base class for any number of values of one type, each in a row that the person can add and remove."""

    item_keyword: ClassVar[str]

    @classmethod
    def matches(cls, node: Node) -> bool:
        return super().matches(node) and isinstance(node.get(cls.item_keyword), Mapping)

    @cached_property
    def item(self) -> FieldType:
        return self.child(self.node[self.item_keyword])

    def value_name(self, row: str) -> str:
        """Returns the name of a row's value, given the name of the row."""
        return row

    def row_fields(self, row: FieldContext) -> tuple[FormField, ...]:
        return (self.item.field(row),)

    def row_entries(self, step: str | int, part: JsonValue, row: str) -> Iterator[Pair]:
        if not self.item.is_blank(part):
            yield from self.item.entries(part, self.value_name(row))

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        yield name, ""
        for number, (step, _, part) in enumerate(self.parts(value)):
            row = _UNNAMED if step == "" else str(number)
            yield name, row
            yield from self.row_entries(step, part, nested_name(name, row))

    def blank(self, name: str) -> Iterator[Pair]:
        if "default" in self.node:
            yield from self.entries(self.node["default"], name)
            return
        yield name, ""
        for number in range(min(self.node.min_count, MAX_ROWS)):
            yield name, str(number)
            yield from self.item.blank(self.value_name(nested_name(name, number)))

    def field(self, context: FieldContext) -> FormField:
        rows = []
        for number, row in enumerate(filter(_ROW.fullmatch, context.entries.rows(context.name))):
            at = context.inside(row, (*context.path, number), f"{self.item.node.label or 'Entry'} {number + 1}")
            rows.append(FormRow(row=row, number=number + 1, members=self.row_fields(at)))
        new_row = nested_name(context.name, context.entries.free_row(context.name))
        most = MAX_ROWS if self.node.max_count is None else min(self.node.max_count, MAX_ROWS)
        return self.build_field(
            context,
            rows=tuple(rows),
            can_add=len(rows) < most,
            added=tuple(self.item.blank(self.value_name(new_row))),
            can_move=self.json_type == "array" and not self.node.get("uniqueItems"),
            noun=_as_noun(self.item.node.label),
        )

    def format(self, value: JsonValue) -> FormattedValue:
        parts = []
        for step, child, part in self.parts(value):
            words = FormattedValue() if child.is_blank(part) else child.format(part)
            parts.append(replace(words, label=step, key=step) if isinstance(step, str) else words)
        return FormattedValue(text="" if parts else "(empty)", parts=tuple(parts), is_list=self.json_type == "array")


class ListType(RowsType):
    """Any number of values of one type."""

    name = "list"
    json_type = "array"
    item_keyword = "items"

    def parts(self, value: JsonValue) -> Iterator[Part]:
        for number, part in enumerate(items_of(value)):
            yield number, self.item, part

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        entries.require(name)
        return self.validate(
            parse_items(_rows_of(entries, name), lambda row: self.item.parse_form(entries, nested_name(name, row)))
        )

    def parse_json(self, value: object) -> JsonValue:
        content = as_json(value)
        if not isinstance(content, list):
            raise InvalidValue(f"{describe_kind(content)} is not a list. Send one.")
        count_values(len(content))
        return self.validate(parse_items(content, self.item.parse_part))

    def default_example(self) -> JsonValue:
        if self.item.node.is_recursive:  # A recursive type would go on forever.
            return []
        count = 1 if self.node.get("uniqueItems") else min(max(self.node.min_count, 1), MAX_ROWS)
        return [self.item.example()] * min(count, self.node.get("maxItems", count))

    def outline(self) -> str:
        return "[…]" if self.item.node.is_recursive else f"[{self.item.outline()}, …]"

    def validate(self, values: list[JsonValue]) -> JsonValue:
        check_count(self.node, len(values))
        if self.node.get("uniqueItems"):
            _check_unique(self.item, values)
            # Sort sets: a restarted task must ask the same question, whatever order Python gives it.
            values.sort(key=_set_order)
        return values


class OneFieldType(ListType):
    """Base class for lists that have a single field, such as a group of checkboxes."""

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        entries.require(name)
        return self.parse_json(list(entries.rows(name)))

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        yield name, ""
        for each in items_of(value):
            yield from self.item.entries(each, name)

    def blank(self, name: str) -> Iterator[Pair]:
        yield from self.entries(self.node.get("default"), name)


def _check_unique(item: FieldType, values: list[JsonValue]) -> None:
    problems = ValidationProblems()
    seen: set[object] = set()
    for number, hashable in enumerate(_hashables(item, values)):
        if hashable in seen:
            problems.add("This entry appears twice. Remove one.", (number,))
        seen.add(hashable)
    problems.raise_any()


def _hashables(item: FieldType, values: Iterable[JsonValue]) -> Sequence[object]:
    """Converts members of a set, or keys, and rejects them if they were chosen to have the same hash."""
    converted = (item.transform(value, _AS_PYTHON) for value in values)
    # Pair each with a string, whose hash is random. Even distinct hashes can be crafted to collide in a set.
    hashables = [(str(hash(each)), each) for each in converted]
    if max(Counter(text for text, _ in hashables).values(), default=0) > _MAX_COLLISIONS:
        raise InvalidValue(f"More than {_MAX_COLLISIONS} entries are equal or have the same hash. Send fewer of them.")
    if sum(not isinstance(each, str) for _, each in hashables) > _MAX_PREDICTABLE_HASHES:
        raise InvalidValue(f"There are more than {_MAX_PREDICTABLE_HASHES:,} entries. Send fewer of them.")
    return hashables


def _set_order(value: JsonValue) -> tuple[bool, float, str]:
    is_number = isinstance(value, float) or (isinstance(value, int) and abs(value) < 2**53)
    return not is_number, float(value) if is_number else 0.0, sorted_json(value)  # type: ignore[arg-type]


class MapType(RowsType):
    """Values under names that the person chooses."""

    name = "map"
    json_type = "object"
    item_keyword = "additionalProperties"

    @cached_property
    def key(self) -> FieldType:
        return self.child(self.node.get(KEYS, {"type": "string"}))

    def parts(self, value: JsonValue) -> Iterator[Part]:
        for key, part in members_of(value).items():
            yield key, self.item, part

    def value_name(self, row: str) -> str:
        return nested_name(row, _VALUE)

    def row_fields(self, row: FieldContext) -> tuple[FormField, ...]:
        path = (*row.path[:-1], _typed_key(row.entries, row.name))
        # Errors are shown once, at the value.
        key = replace(row.inside(_KEY, path, "Name"), errors={})
        return self.key.field(key), self.item.field(row.inside(_VALUE, path, "Value"))

    def row_entries(self, step: str | int, part: JsonValue, row: str) -> Iterator[Pair]:
        if isinstance(self.key, ClockType):
            yield from self.key.entries(step, nested_name(row, _KEY))
        else:
            yield nested_name(row, _KEY), str(step)
        yield from super().row_entries(step, part, row)

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        entries.require(name)
        rows = [nested_name(name, row) for row in _rows_of(entries, name)]

        def parse(row: str) -> JsonValue:
            if not _typed_key(entries, row) and row != nested_name(name, _UNNAMED):
                raise InvalidValue("The name is empty. Type one, or remove the row.")
            return self.item.parse_form(entries, self.value_name(row))

        def key_of(row: str) -> str:
            if isinstance(self.key, ClockType):  # Its input has neither a time zone nor microseconds.
                with suppress(InvalidValue):
                    return str(self.key.parse_form(entries, nested_name(row, _KEY)))
            return _typed_key(entries, row)

        return self._parse_entries(((key_of(row), row) for row in rows), parse)

    def parse_json(self, value: object) -> JsonValue:
        content = as_object(value)
        count_values(2 * len(content))
        return self._parse_entries(content.items(), self.item.parse_part)

    def default_example(self) -> JsonValue:
        if self.item.node.is_recursive:
            return {}
        return {key_text(self.key.example()) if KEYS in self.node else "name": self.item.example()}

    def outline(self) -> str:
        return "{…}" if self.item.node.is_recursive else f"{{{self.key.outline()}: {self.item.outline()}, …}}"

    def _parse_entries(self, keyed: Iterable[tuple[str, Any]], parse: Callable[[Any], JsonValue]) -> JsonValue:
        problems = ValidationProblems()
        keys: list[JsonValue] = []
        values: dict[str, JsonValue] = {}
        for key, each in keyed:
            with problems.at(key):
                keys.append(self._parse_key(key))
                parsed = key_text(keys[-1])
                if parsed in values:
                    raise InvalidValue(f"The name {quoted(parsed)} appears twice. Use each name once.")
                values[parsed] = parse(each)
        problems.raise_any()
        check_count(self.node, len(values))
        if len(set(_hashables(self.key, keys))) < len(keys):
            raise InvalidValue("Two names have the same value, such as 1.0 and 1.00. Use each name once.")
        return values

    def _parse_key(self, key: str) -> JsonValue:
        try:
            return self.key.parse_json(key)
        except InvalidValue as error:
            if key == "null" and self.node.is_initial:
                raise InvalidValue(
                    "This form can't hold `None` or NaN as a key. Replace it, or use text keys."
                ) from None
            raise InvalidValue(f"The name {quoted(key)} is not valid. {error}") from None


def _typed_key(entries: FormEntries, row: str) -> str:
    return (entries.one(nested_name(row, _KEY)) or "").replace("\r\n", "\n")


def key_text(key: JsonValue) -> str:
    return key if isinstance(key, str) else json.dumps(key)


_REVIEW = "review"
_PARTIAL = "x-partial"
_MAX_COUNTED = 12
"""A summary counts up to this many different decisions."""
_MAX_COUNTED_CHARACTERS = 2_000
"""As JSON. Longer decisions don't work as labels, and formatting them can take hundreds of megabytes."""
_MAX_EXAMPLES = 20
_FORMAT_SECONDS_PER_ITEM = 0.001


def review_schema(decision: Mapping[str, Any], count: int, *, allow_partial: bool) -> dict[str, Any]:
    """Returns the JSON Schema for all decisions of a review.

    Args:
        allow_partial: Whether items may stay undecided, as `null`.
    """
    one = {keyword: content for keyword, content in decision.items() if keyword != "$defs"}
    schema = {
        "type": "array",
        "items": {"anyOf": [one, {"type": "null"}]} if allow_partial else one,
        "minItems": count,
        "maxItems": count,
        KIND: _REVIEW,
        **({_PARTIAL: True} if allow_partial else {}),
    }
    return {**schema, "$defs": decision["$defs"]} if "$defs" in decision else schema


def decision_schema(schema: Mapping[str, Any]) -> dict[str, Any]:
    one = schema["items"]["anyOf"][0] if schema.get(_PARTIAL) is True else schema["items"]
    return {**one, "$defs": schema["$defs"]} if "$defs" in schema else dict(one)


class ReviewType(ListType):
    """All decisions of a review. Its form is a separate page."""

    name = _REVIEW

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        raise InvalidValue("A review is answered item by item. Open its page, or send the whole list as JSON.")

    def parse_json(self, value: object) -> JsonValue:
        with validation_budget() as validation:
            # Decisions that were saved one by one must also pass together.
            validation.format_seconds -= self.node.min_count * _FORMAT_SECONDS_PER_ITEM
            return super().parse_json(value)

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        return iter(())

    def blank(self, name: str) -> Iterator[Pair]:
        return iter(())

    def field(self, context: FieldContext) -> FormField:
        return self.build_field(context)

    def format(self, value: JsonValue) -> FormattedValue:
        """Counts the decisions: nobody reads ten thousand one by one."""
        is_partial = self.node.get(_PARTIAL) is True
        decided = [each for each in items_of(value) if each is not None or not is_partial]
        progress = f"{len(decided):,} of {self.node['minItems']:,}"
        if self.item.is_compound:
            return FormattedValue(text=f"{progress} decided")
        counts: Counter[str] = Counter()
        texts: dict[str, str] = {}  # Formatting each decision may take seconds in total.
        for each in decided:
            if len(key := sorted_json(each)) > _MAX_COUNTED_CHARACTERS:
                return FormattedValue(text=f"{progress} decided")
            if key not in texts:
                texts[key] = self.item.format(each).text
            if len(texts) > _MAX_COUNTED:
                return FormattedValue(text=f"{progress} decided")
            counts[texts[key]] += 1
        parts = (FormattedValue(label=text, text=f"{count:,}") for text, count in counts.most_common())
        return FormattedValue(parts=(FormattedValue(label="Decided", text=progress), *parts))

    def default_example(self) -> JsonValue:
        return [self.item.example()] * min(int(self.node["minItems"]), _MAX_EXAMPLES)
