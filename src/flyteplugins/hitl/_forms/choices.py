"""Fields to choose from options or types: choices, optional values, unions, and approvals with a reason."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, cast

from pydantic import JsonValue

from .._core.types import LABELS, REASON_TO
from .._text import quoted
from ..errors import BodyTooLarge, InvalidAnswer
from .containers import GIVEN, ObjectType, OneFieldType, as_json, as_object, items_of, members_of, optional_field
from .field_type import (
    Choice,
    FieldContext,
    FieldType,
    FormattedValue,
    FormEntries,
    FormField,
    FormRow,
    Pair,
    TextType,
    Transforms,
    nested_name,
    outline_of,
)
from .scalars import EXACT, SecretType, StrType
from .validation import (
    InvalidValue,
    Node,
    ValidationProblem,
    ValidationProblems,
    check_count,
    count_parts,
    count_values,
    describe,
    describe_kind,
    extra_values,
    is_same,
    join_words,
    label_from_name,
    read_json,
    validation_budget,
)

MAX_BUTTONS = 5
"""More options than this are shown as a dropdown."""

_APPROVED, _REASON, _ARGUMENTS, _REMEMBER = "approved", "reason", "arguments", "remember"


def _key(value: JsonValue, texts: Collection[str]) -> str:
    """The text itself, or JSON for anything else that doesn't collide with a text."""
    # Browsers change line breaks and can't send NUL.
    if isinstance(value, str) and value and not set(value) & {"\r", "\n", "\0"}:
        return value
    key = json.dumps(value)
    while key in texts:
        key = f"={key}"
    return key


def _default_label(value: JsonValue) -> str:
    if isinstance(value, bool):
        return "Yes" if value else "No"
    return "(empty)" if value == "" else str(value)


class ChoiceType(FieldType):
    """One of several options: buttons or radio buttons for a few, a dropdown for more."""

    name = "choice"

    @classmethod
    def matches(cls, node: Node) -> bool:
        return bool(node.get("enum"))

    @cached_property
    def options(self) -> Sequence[Choice]:
        values: list[JsonValue] = self.node.get("enum", [True, False])
        texts = {value for value in values if isinstance(value, str)}
        labels = self.node.get(LABELS)
        if not isinstance(labels, list) or len(labels) != len(values):
            labels = [_default_label(value) for value in values]
        return [
            Choice(key=_key(value, texts), label=str(label), value=value)
            for value, label in zip(values, labels, strict=True)
        ]

    @cached_property
    def _index(self) -> Mapping[tuple[str, object], Sequence[Choice]]:
        """The options by key, label and value. An answer may look up 500,000 values among thousands of options."""
        index: dict[tuple[str, object], list[Choice]] = {}
        for option in self.options:
            for entry in (("key", option.key), ("label", option.label), ("value", _hashable(option.value))):
                index.setdefault(entry, []).append(option)
        return index

    @cached_property
    def positions(self) -> Mapping[str, int]:
        """The position of each option, by key."""
        return {option.key: position for position, option in enumerate(self.options)}

    @cached_property
    def labels(self) -> Sequence[str]:
        return [option.label for option in self.options]

    def parse_choice(self, text: str) -> JsonValue:
        """Finds the option with this key, or else with this label."""
        found = self._index.get(("key", text)) or self._index.get(("label", text), [])
        if len(found) != 1:
            raise InvalidValue(self._not_one_of(quoted(text)))
        if found[0].key != text:
            count_values(extra_values(found[0].value))
        return found[0].value

    def choices(self, chosen: Sequence[str]) -> tuple[Choice, ...]:
        keys = set(chosen)
        return tuple(replace(option, is_chosen=option.key in keys) for option in self.options)

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        text = entries.one(name)
        if not text:
            raise InvalidValue(f"Choose one: {join_words(self.labels)}.")
        return self.parse_choice(text)

    def parse_json(self, value: object) -> JsonValue:
        option = self.option_for(value)
        if option is not None:
            return option.value
        if isinstance(value, str):
            return self.parse_choice(value)
        if isinstance(value, (int, float)) and str(value) in self.positions:
            raise InvalidValue(f'This choice is text. Write it as "{value}", with quotes.')
        raise InvalidValue(self._not_one_of(describe(value)))

    def is_blank(self, value: JsonValue) -> bool:
        return value is None and self.option_for(None) is None

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        option = self.option_for(value)
        yield name, option.key if option else ""

    def field(self, context: FieldContext) -> FormField:
        key = context.entries.one(context.name) or ""
        kind = "select"
        if len(self.options) <= MAX_BUTTONS:
            kind = "buttons" if context.is_root and context.is_required else "radios"
        return self.build_field(context, kind=kind, text=key, choices=self.choices([key]))

    def format(self, value: JsonValue) -> FormattedValue:
        option = self.option_for(value)
        return FormattedValue(text=option.label if option else "")

    def default_example(self) -> JsonValue:
        return self.options[0].value

    def outline(self) -> str:
        return " | ".join(json.dumps(option.value, ensure_ascii=False) for option in self.options)

    def option_for(self, value: object) -> Choice | None:
        candidates = self._index.get(("value", _hashable(value)), ())
        return next((option for option in candidates if is_same(option.value, value)), None)

    def _not_one_of(self, given: str) -> str:
        return f"{given} is not one of the choices: {join_words(self.positions)}."


def _hashable(value: object) -> object:
    return value if isinstance(value, (str, int, float)) else None


_YES = frozenset({"true", "yes", "1", "on", "y"})
_NO = frozenset({"false", "no", "0", "off", "n"})
_LIKE_YES = _YES | {"ok", "okay", "approve", "accept", "agree", "allow"}
_LIKE_NO = _NO | {"not", "don't", "don’t", "never", "none", "nothing", "reject", "decline", "deny", "refuse"}


def parse_decision(text: str, labels: Sequence[str]) -> bool:
    """Reads a yes-or-no decision: a button's label, `true` or `false`, or a common word such as `yes`.

    Args:
        labels: The labels for yes and for no.
    """
    word = text.strip()
    folded = word.lower()
    if word in ("true", "false"):  # The form's buttons send these, whatever their labels say.
        return word == "true"
    named = [label == word for label in labels] if word in labels else [label.lower() == folded for label in labels]
    if named.count(True) == 1:
        return named[0]
    if folded in ("true", "false") or (folded in _YES | _NO and has_plain_labels(labels)):
        return folded in _YES
    yes, no = (quoted(label, len(label)) for label in labels)
    if folded in _YES | _NO:
        raise InvalidValue(
            f"{quoted(word)} could mean either option. Send {yes} or {no}, or send true for {yes} and false for {no}."
        )
    common = "yes or no" if has_plain_labels(labels) else "true or false"
    wrong = f"{quoted(word)} is neither {yes} nor {no}." if word else f"Choose {yes} or {no}."
    raise InvalidValue(f"{wrong} Answer with one of these, or {common}.")


def has_plain_labels(labels: Sequence[str]) -> bool:
    """Whether `yes` and `no` are unambiguous with these labels. They aren't if “No change” is the label for yes."""
    yes, no = ({*label.lower().replace(",", " ").split()[:1]} for label in labels)
    return not (yes & _LIKE_NO or no & _LIKE_YES)


class BoolType(ChoiceType):
    """A yes-or-no decision: two buttons with the author's labels."""

    name = "bool"

    @classmethod
    def matches(cls, node: Node) -> bool:
        return bool(node.get("type") == "boolean")

    def parse_choice(self, text: str) -> bool:
        return parse_decision(text, self.labels)

    def parse_json(self, value: object) -> bool:
        if isinstance(value, str):
            return self.parse_choice(value)
        if isinstance(value, int) and value in (0, 1):  # Including `True` and `False`.
            return bool(value)
        raise InvalidValue(f"{describe(value)} is neither true nor false. Send true or false.")

    def field(self, context: FieldContext) -> FormField:
        return replace(super().field(context), kind="bool")


class ApprovalType(ObjectType):
    """Two buttons and a reason."""

    name = "approval"

    @cached_property
    def members(self) -> Mapping[Any, FieldType]:
        labels = self.node.get(LABELS, ["Approve", "Reject"])
        approved = {**self.node["properties"][_APPROVED], "title": "Decision", LABELS: labels}
        return {**super().members, _APPROVED: self.child(approved)}

    @property
    def labels(self) -> Sequence[str]:
        return cast(BoolType, self.members[_APPROVED]).labels

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        return self._validate_reason(super().parse_form(entries, name))

    def parse_json(self, value: object) -> JsonValue:
        # Also accept a bare decision, so that a call written for a `bool` works here.
        is_bare = not isinstance(value, Mapping) and not str(value).lstrip().startswith("{")
        return self._validate_reason(super().parse_json({_APPROVED: value} if is_bare else value))

    def field(self, context: FieldContext) -> FormField:
        field = super().field(context)
        decision, reason, *extras = field.members
        is_required = self.node.get(REASON_TO, "nothing") != "nothing"
        members = (decision, replace(reason, is_required=is_required, label=self._reason_label), *extras)
        kind = "approval" if context.is_root else "object"
        return replace(field, kind=kind, members=members, choices=decision.choices)

    def format(self, value: JsonValue) -> FormattedValue:
        if members_of(value).get(_REASON):
            return super().format(value)
        return self.members[_APPROVED].format(members_of(value).get(_APPROVED))

    def default_example(self) -> JsonValue:
        return {_APPROVED: True, _REASON: "your reason" if self.node.get(REASON_TO) in ("approve", "both") else ""}

    @property
    def _reason_label(self) -> str:
        approve, reject = self.labels
        required = {"reject": f", required to {reject.lower()}", "approve": f", required to {approve.lower()}"}
        return "Reason" + {**required, "both": ", required"}.get(str(self.node.get(REASON_TO)), "")

    def _validate_reason(self, value: JsonValue) -> JsonValue:
        content = members_of(value)
        reason = str(content.get(_REASON) or "").strip()
        action, label = ("approve", self.labels[0]) if content.get(_APPROVED) else ("reject", self.labels[1])
        if not reason and self.node.get(REASON_TO) in ("both", action):
            raise InvalidValue(ValidationProblem(f"Say why: a reason is required to {label.lower()}.", (_REASON,)))
        return {**content, _REASON: reason}


class ToolCallType(ApprovalType):
    """An approval with arguments to edit. Those that an answer leaves out stay as the model proposed them."""

    name = "tool_call"

    @property
    def _proposed(self) -> dict[str, Any]:
        return members_of(self.members[_ARGUMENTS].node["default"])

    def format_proposed(self) -> FormattedValue:
        return self.members[_ARGUMENTS].format(self._proposed)

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        sent = {member: entries.one(nested_name(name, member)) for member in self.members if member != _ARGUMENTS}
        value = members_of(self.parse_json({key: text.replace("\r\n", "\n") for key, text in sent.items() if text}))
        at, problems = nested_name(name, _ARGUMENTS), ValidationProblems()
        if value[_APPROVED] and any(each.startswith(f"{at}.") for each, _ in entries):
            with problems.at(_ARGUMENTS):
                value[_ARGUMENTS] = self.members[_ARGUMENTS].parse_form(entries, at)
        else:
            entries.skip(at)  # A half-finished edit must not keep anyone from declining.
        problems.raise_any()
        return value

    def parse_json(self, value: object) -> JsonValue:
        content = as_json(value)
        if self.node.is_initial and isinstance(content, dict):
            return content  # The fallback is only a decision, so pages don't repeat the arguments.
        if isinstance(content, dict) and isinstance(content.get(_ARGUMENTS), dict):
            value = {**content, _ARGUMENTS: {**self._proposed, **content[_ARGUMENTS]}}
        return super().parse_json(value)

    def field(self, context: FieldContext) -> FormField:
        field = ObjectType.field(self, context)
        arguments, decision, reason, *remember = field.members
        reason = replace(reason, label="Reason for declining", hint="The agent reads it.", is_required=False)
        button = "Run with changes"
        with contextlib.suppress(InvalidValue, BodyTooLarge), validation_budget():
            if self.members[_ARGUMENTS].parse_form(context.entries, arguments.name) == self._proposed:
                button = "Run"
        members = (arguments, decision, reason, *remember)
        return replace(field, kind=self.name, members=members, choices=decision.choices, text=button)

    def format(self, value: JsonValue) -> FormattedValue:
        content = members_of(value)
        if _APPROVED not in content:
            return self.format_proposed()
        names = (_REASON, _REMEMBER, _ARGUMENTS) if content.get(_APPROVED) else (_REASON, _ARGUMENTS)
        details = {name: content[name] for name in names if content.get(name)}
        return ObjectType.format(self, {_APPROVED: content[_APPROVED], **details}) if details else super().format(value)


class ChoicesType(OneFieldType):
    """Any number of the options: a checkbox for each."""

    name = "choices"
    item: ChoiceType

    @classmethod
    def matches(cls, node: Node) -> bool:
        return super().matches(node) and ChoiceType.matches(node.child(node["items"]))

    def parse_json(self, value: object) -> JsonValue:
        content = _read_list(value) if isinstance(value, str) else value
        if isinstance(content, list):
            # One more is enough to find a repeated or unknown choice.
            content = content[: len(self.item.options) + 1]
        return super().parse_json(content)

    def field(self, context: FieldContext) -> FormField:
        fewest, most = self.node.min_count, self.node.max_count
        hints = [f"At least {fewest}."] if fewest else []
        if most is not None:
            hints.append(f"At most {most}.")
        return self.build_field(
            context, choices=self.item.choices(context.entries.all(context.name)), hint=" ".join(hints)
        )

    def format(self, value: JsonValue) -> FormattedValue:
        labels = ", ".join(self.item.format(each).text for each in items_of(value))
        return FormattedValue(text=labels or "none of them", is_list=True)

    def default_example(self) -> JsonValue:
        return [option.value for option in self.item.options[: max(self.node.min_count, 1)]]

    def validate(self, values: list[JsonValue]) -> JsonValue:
        # In the order of the options, so that equal choices are equal values.
        chosen = {self.item.positions[option.key] for option in map(self.item.option_for, values) if option}
        ordered = [self.item.options[position].value for position in sorted(chosen)]
        if len(ordered) != len(values):
            raise InvalidValue("A choice appears twice. Send each one once.")
        check_count(self.node, len(ordered))
        return ordered


def _read_list(text: str) -> object:
    try:
        return read_json(text)
    except ValueError:
        return [part.strip() for part in text.split(",") if part.strip()]


VARIANT = "type"
"""The form entry that says which type was chosen."""

_EMPTY = "empty"
"""The form entry that distinguishes an empty string from no answer."""

_JSON_TYPES: Mapping[type, tuple[str, ...]] = {
    bool: ("boolean",),
    int: ("integer", "number"),
    float: ("number",),
    str: ("string",),
    list: ("array",),
    dict: ("object",),
    type(None): ("null",),
}


class OptionalType(FieldType):
    """A value or `None`. An empty field means `None`, unless the form says that it is an empty string."""

    name = "optional"

    @classmethod
    def matches(cls, node: Node) -> bool:
        parts = node.get("anyOf", ())
        return len(parts) > 1 and any(map(_is_null, parts))

    @cached_property
    def inner(self) -> FieldType:
        """The type of the value if there is one."""
        others = [part for part in self.node["anyOf"] if not _is_null(part)]
        return self.child(others[0] if len(others) == 1 else {"anyOf": others})

    @property
    def is_compound(self) -> bool:  # type: ignore[override]
        return self.inner.is_compound

    @property
    def _is_text(self) -> bool:
        """Whether an empty field may mean an empty string. For a secret, that keeps the initial one."""
        return isinstance(self.inner, (StrType, SecretType))

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        entries.require(name)
        if self.is_compound:
            return self.inner.parse_form(entries, nested_name(name, GIVEN)) if entries.rows(name) else None
        is_empty_text = self._is_text and entries.one(nested_name(name, _EMPTY)) is not None
        if not entries.rows(name) and not is_empty_text:
            entries.skip(nested_name(name, EXACT))
            return None
        return self.inner.parse_form(entries, name)

    def parse_json(self, value: object) -> JsonValue:
        return None if value is None else self.inner.parse_json(value)

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        if value is None or self.is_compound:
            yield name, ""
        if value is None:
            return
        if value == "" and self._is_text:
            yield nested_name(name, _EMPTY), "on"
        if self.is_compound:
            yield name, GIVEN
            name = nested_name(name, GIVEN)
        yield from self.inner.entries(value, name)

    def blank(self, name: str) -> Iterator[Pair]:
        yield from self.entries(self.node.get("default"), name)

    def field(self, context: FieldContext) -> FormField:
        if self.is_compound:
            return optional_field(self.inner, context)
        label = context.label or self.node.label or self.inner.node.label
        field = self.inner.field(replace(context, is_required=False, label=label))
        field = replace(field, description=str(self.node.get("description") or field.description))
        if isinstance(self.inner, TextType):
            return replace(field, is_empty_text=context.entries.one(nested_name(context.name, _EMPTY)) is not None)
        nothing = Choice(key="", label="No answer", is_chosen=not context.entries.one(context.name))
        # First in a dropdown, last among buttons.
        choices = (nothing, *field.choices) if field.kind == "select" else (*field.choices, nothing)
        return replace(field, choices=choices)

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(text="None") if value is None else self.inner.format(value)

    def default_example(self) -> JsonValue:
        return None if self.inner.node.is_recursive else self.inner.example()  # A recursive type would go on forever.

    def outline(self) -> str:
        return f"{outline_of(self.inner)} | null"

    def transform(self, value: JsonValue, changes: Transforms) -> JsonValue:
        return None if value is None else self.inner.transform(value, changes)


class UnionType(FieldType):
    """One of several types: the form asks for the type, then for the value."""

    name = "union"
    is_compound = True

    @classmethod
    def matches(cls, node: Node) -> bool:
        return bool(node.get("oneOf") or node.get("anyOf"))

    @cached_property
    def variants(self) -> Mapping[str, FieldType]:
        """The possible types by their tag, or by their number if there is no discriminator."""
        schemas = self.node.get("oneOf") or self.node["anyOf"]
        mapping = self.node.get("discriminator", {}).get("mapping")
        if not mapping:
            return {str(number): self.child(schema) for number, schema in enumerate(schemas)}
        # Pydantic sorts the tags. Restore the author's order.
        order = [*(schema.get("$ref", schema) for schema in schemas), *mapping.values()]
        tags = sorted(mapping, key=lambda tag: order.index(mapping[tag]))
        # For a nested union, the mapping has its schema instead of a reference.
        targets = {tag: {"$ref": each} if isinstance(each, str) else each for tag, each in mapping.items()}
        return {str(tag): self.child(targets[tag]) for tag in tags}

    @property
    def tag_name(self) -> str | None:
        name: str | None = self.node.get("discriminator", {}).get("propertyName")
        return name

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        chosen = entries.one(nested_name(name, VARIANT))
        if chosen is None or chosen not in self.variants:
            raise InvalidValue(f"Choose one: {self._labels}.")
        for other in self.variants.keys() - {chosen}:
            entries.skip(nested_name(name, other))
        return self.variants[chosen].parse_form(entries, nested_name(name, chosen))

    def parse_json(self, value: object) -> JsonValue:
        if self.tag_name is None:
            return self._first_match(value)
        content = as_object(value)
        key = self._key_of(content)
        if key is None:
            given = f"Its `{self.tag_name}` is {describe(content.get(self.tag_name))}."
            raise InvalidValue(f"{given} Send one of {join_words(list(self.variants))}.")
        return self.variants[key].parse_json(content)

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        key = self._key_of(value)
        if key is not None:
            yield nested_name(name, VARIANT), key
            yield from self.variants[key].entries(value, nested_name(name, key))

    def field(self, context: FieldContext) -> FormField:
        chosen = context.entries.one(nested_name(context.name, VARIANT))
        rows, choices = [], []
        for number, (key, child) in enumerate(self.variants.items()):
            label, is_chosen = self._label(key), key == chosen
            inner = context.inside(key, context.path, label)
            blank = tuple(child.blank(inner.name))
            members: tuple[FormField, ...] = ()
            # A recursive type would go on forever, so its fields only appear once it is chosen.
            if is_chosen or not child.node.is_recursive:
                # All variants share one path, and its errors belong to the chosen one.
                filled = inner if is_chosen else replace(inner, entries=FormEntries(blank), errors={})
                members = (child.field(filled),)
            added = blank if child.node.is_recursive else ()
            rows.append(FormRow(row=key, number=number + 1, members=members, added=added))
            choices.append(Choice(key=key, label=label, is_chosen=is_chosen))
        context = replace(context, errors={}) if chosen in self.variants else context
        return self.build_field(context, rows=tuple(rows), choices=tuple(choices))

    def format(self, value: JsonValue) -> FormattedValue:
        key = self._key_of(value)
        if key is None:
            return FormattedValue(text=json.dumps(value, ensure_ascii=False))
        words = self.variants[key].format(value)
        if not words.parts:
            return words
        return replace(words, parts=(FormattedValue(label="Type", text=self._label(key)), *words.parts))

    def default_example(self) -> JsonValue:
        variants = list(self.variants.values())
        return next((each for each in variants if not each.node.is_recursive), variants[0]).example()

    def outline(self) -> str:
        return " | ".join(map(outline_of, self.variants.values()))

    def transform(self, value: JsonValue, changes: Transforms) -> JsonValue:
        key = self._key_of(value)
        return (self.child({}) if key is None else self.variants[key]).transform(value, changes)

    @property
    def _labels(self) -> str:
        return join_words(list(map(self._label, self.variants)))

    def _label(self, key: str) -> str:
        child = self.variants[key]
        return child.node.label or label_from_name(child.name if key.isdigit() else key)

    def _key_of(self, value: JsonValue) -> str | None:
        """Returns the key of the type that a stored value has, or `None` if that is unknown. Never guesses."""
        if self.tag_name is not None:
            tag = members_of(value).get(self.tag_name)
            # Depending on its version, pydantic writes `True` or `true`.
            return next((key for key in (str(tag), json.dumps(tag)) if key in self.variants), None)
        keys = [key for key, child in self.variants.items() if _may_be(child, value)]
        certain = keys if len(keys) == 1 else [key for key in keys if _has_option(self.variants[key], value)]
        if not certain and isinstance(value, str):  # An encrypted secret may exceed the limits of its type.
            certain = [key for key in keys if self.variants[key].has_secret(value)]
        if certain:  # Only parse if needed, since each level of nesting does it again.
            return certain[0]
        with contextlib.suppress(BodyTooLarge, InvalidAnswer):  # The budget is used up.
            return next((key for key in keys if _parses_as_itself(self.variants[key], value)), None)
        return None

    def _first_match(self, value: object) -> JsonValue:
        """Parses a value as the first type that keeps it unchanged, or else as the first that accepts it."""
        parts = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
        is_nested = any(isinstance(part, (list, dict)) for part in parts)
        if is_nested and sum(_may_be(child, value) for child in self.variants.values()) > 1:
            count_values(count_parts(value))  # `_key_of` will parse it again whenever the answer is used.
        readings: list[JsonValue] = []
        for child in self.variants.values():
            # Parse once per type: for recursive types, the work would double with each level.
            with contextlib.suppress(InvalidValue):
                parsed = child.parse_json(value)
                if _is_same_json(parsed, value):
                    return parsed
                readings.append(parsed)
        if not readings:
            raise InvalidValue(f"{describe_kind(value)} is not one of: {self._labels}.")
        return readings[0]


def _is_null(schema: Mapping[str, object]) -> bool:
    return schema.get("type") == "null"


def _has_option(field_type: FieldType, value: object) -> bool:
    if isinstance(field_type, ChoiceType):
        return field_type.option_for(value) is not None
    return "const" in field_type.node and is_same(field_type.node["const"], value)


def _may_be(field_type: FieldType, value: object) -> bool:
    """Rules out a type without parsing the value."""
    node = field_type.node
    if isinstance(field_type, OptionalType):
        return value is None or _may_be(field_type.inner, value)
    if isinstance(field_type, UnionType) and field_type.tag_name is None:
        return any(_may_be(each, value) for each in field_type.variants.values())
    if "const" in node or node.get("enum"):
        return _has_option(field_type, value)
    json_type = "object" if "discriminator" in node else node.get("type")
    return not isinstance(json_type, str) or json_type in _JSON_TYPES[type(value)]


def _is_same_json(one: Any, other: Any) -> bool:
    """Like `is_same`, but also tells `1`, `1.0` and `True` apart inside of lists and objects."""
    if isinstance(one, list) and isinstance(other, list):
        return one is other or (len(one) == len(other) and all(map(_is_same_json, one, other)))
    if isinstance(one, dict) and isinstance(other, dict):
        return one is other or (one.keys() == other.keys() and all(_is_same_json(one[key], other[key]) for key in one))
    return is_same(one, other)


def _parses_as_itself(field_type: FieldType, value: object) -> bool:
    try:
        return _is_same_json(field_type.parse_json(value), value)
    except InvalidValue:
        return False
