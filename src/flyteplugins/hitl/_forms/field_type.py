"""The base classes of all field types, the form data that they read, and the fields that they build."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from itertools import chain
from typing import ClassVar

from pydantic import JsonValue

from .._core.types import KIND
from ..errors import BodyTooLarge
from .validation import ROOT, InvalidValue, Node, Path, describe, format_path, sorted_json

_INITIAL_ROW = re.compile(r"0|[1-9][0-9]{0,8}")
_ADDED_ROW = re.compile(r"n[0-9]{1,9}")

Pair = tuple[str, str]
"""The name and the text of one form entry."""


class FormEntries:
    """Submitted form data: an immutable list of names and texts.

    A list field has one entry for each of its rows, whose text is the row's name: `("value.items", "0")`. The row's
    own fields start with that name: `("value.items.0.price", "3")`.

    The object tracks which names were read, so that unknown fields can be reported.
    """

    def __init__(self, pairs: Iterable[Pair]) -> None:
        self._pairs = tuple(pairs)
        self._read: set[str] = set()
        self._read_as_one: set[str] = set()
        self._skipped: set[str] = set()
        self._texts: defaultdict[str, list[str]] = defaultdict(list)
        for name, text in self._pairs:
            self._texts[name].append(text)

    def __iter__(self) -> Iterator[Pair]:
        return iter(self._pairs)

    def all(self, name: str) -> Sequence[str]:
        self._read.add(name)
        return self._texts.get(name, ())

    def one(self, name: str) -> str | None:
        """Returns the last text with this name."""
        self._read_as_one.add(name)
        texts = self.all(name)
        return texts[-1] if texts else None

    def rows(self, name: str) -> Sequence[str]:
        """Returns the row names of a list field, without duplicates."""
        return tuple(dict.fromkeys(filter(None, self.all(name))))

    def require(self, name: str) -> None:
        """Checks that a field was sent, even if it's empty."""
        if name not in self._texts:
            raise InvalidValue("This field is missing. To leave it empty, send an empty string.")

    def skip(self, name: str) -> None:
        """Ignores everything inside a field, such as the fields of a union type that wasn't selected."""
        self._skipped.add(name)

    def unread(self) -> Sequence[str]:
        """Returns the names that were sent but never read."""
        return [name for name in self._texts if name not in self._read and not self._is_skipped(name)]

    def repeated(self) -> Sequence[str]:
        """Returns the names that were sent several times but read as one text."""
        return [name for name, texts in self._texts.items() if len(texts) > 1 and name in self._read_as_one]

    def _is_skipped(self, name: str) -> bool:
        while name and name not in self._skipped:
            name = name.rpartition(".")[0]
        return bool(name)

    def with_row(self, name: str, more: Iterable[Pair] = ()) -> FormEntries:
        """Appends a row to a list field, with the entries in `more`."""
        return FormEntries((*self._pairs, (name, self.free_row(name)), *more))

    def free_row(self, name: str) -> str:
        """Returns an unused row name: `n0`, `n1`, … Plain numbers are reserved for the initial rows."""
        taken = [int(row[1:]) for row in self.all(name) if _ADDED_ROW.fullmatch(row)]
        return f"n{max(taken, default=-1) + 1}"

    def without_row(self, name: str, row: str) -> FormEntries:
        removed = f"{name}.{row}"
        return FormEntries(
            pair
            for pair in self._pairs
            if pair != (name, row) and pair[0] != removed and not pair[0].startswith(f"{removed}.")
        )

    def with_row_moved(self, name: str, row: str, steps: int) -> FormEntries:
        """Moves a row up (negative `steps`) or down."""
        rows = list(self.rows(name))
        if row not in rows:
            return self
        place = rows.index(row)
        rows.insert(min(max(place + steps, 0), len(rows) - 1), rows.pop(place))
        return self.with_texts(name, *rows)

    def with_rows_renamed(self, names: Mapping[str, Mapping[str, str]]) -> FormEntries:
        """Renames rows, and the fields in them. `names` maps old to new names, by the name of the list."""

        @cache
        def renamed(name: str) -> str:
            parent, _, step = name.rpartition(".")
            return f"{renamed(parent)}.{names.get(parent, {}).get(step, step)}" if parent else name

        return FormEntries((renamed(name), names.get(name, {}).get(text, text)) for name, text in self._pairs)

    def with_texts(self, name: str, *texts: str) -> FormEntries:
        """Replaces all entries with this name."""
        return FormEntries((*(pair for pair in self._pairs if pair[0] != name), *((name, text) for text in texts)))


_NAME_ESCAPES = {"~": "~0", ".": "~1", ":": "~2", '"': "~3", "\n": "~4", "\r": "~5", "\0": "~6"}
"""Dots separate the steps of a name, and colons the parts of a button's value. Browsers change the other characters."""

_ESCAPE_TABLE = str.maketrans(_NAME_ESCAPES)


def nested_name(name: str, step: str | int) -> str:
    return f"{name}.{str(step).translate(_ESCAPE_TABLE)}"


def path_of(name: str) -> Path:
    """Splits the name of a field, or a path from `format_path`."""
    steps = name.split(".")[1:]
    for character, escape in reversed(_NAME_ESCAPES.items()) if "~" in name else ():
        steps = [step.replace(escape, character) for step in steps]
    return tuple(steps)


def initial_row(name: str) -> int | None:
    """Returns the index of an initial row by its name, or `None` for a row that was added."""
    return int(name) if _INITIAL_ROW.fullmatch(name) else None


class PageBudget:
    """Limits the size of a form. One entry from a client can add a whole row, with all its fields and choices."""

    _fields_left = 20_000.0

    @property
    def is_spent(self) -> bool:
        return self._fields_left < 0

    def spend(self, shown: FormField) -> FormField:
        # Each row also repeats the author's texts, such as descriptions and defaults.
        texts = (shown.label, shown.description, shown.hint, shown.text[:100_000], *shown.attributes.values())
        characters = sum(map(len, texts)) + sum(len(each.key) + len(each.label) for each in shown.choices)
        added = sum(len(each.added) for each in shown.rows) + len(shown.added)
        choices = len(shown.choices) / (4 if shown.kind == "choices" else 10)  # Checkboxes are longer than options.
        self._fields_left -= max(1 + choices, characters / 400, added / 25)
        self._fields_left -= (len(shown.name) + len(shown.path)) / 100
        # Rows of a map that have the same key also repeat each other's errors.
        self._fields_left -= sum(1 + len(each) / 100 for each in shown.errors)
        # Each of these takes up to 100 bytes of memory while it is escaped for a page.
        self._fields_left -= sum(map((shown.text + shown.exact).count, "\"'<>&")) / 50
        if self.is_spent:
            raise BodyTooLarge("The answer is too large to show in a form. Send a shorter one.")
        return shown


@dataclass(frozen=True, kw_only=True)
class FieldContext:
    """Where a field is, and what the form contains.

    Attributes:
        name: The field's name in the form.
        path: Its path in the answer, which differs from the name in lists with added or moved rows.
        errors: All validation errors of the form, by path.
    """

    name: str
    path: Path
    entries: FormEntries
    errors: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    is_required: bool = True
    label: str = ""
    budget: PageBudget = field(default_factory=PageBudget)

    @property
    def is_root(self) -> bool:
        return self.name == ROOT

    def inside(self, step: str | int, path: Path, label: str = "") -> FieldContext:
        """Returns the location of a nested field, by its own name and its path in the answer."""
        return replace(self, name=nested_name(self.name, step), path=path, is_required=True, label=label)


@dataclass(frozen=True, kw_only=True)
class Choice:
    """An option to choose, and its value as JSON. The form sends the `key`."""

    key: str
    label: str
    value: JsonValue = None
    is_chosen: bool = False


@dataclass(frozen=True, kw_only=True)
class FormField:
    """A form field with its current content, ready for the template named by `kind`.

    Attributes:
        kind: The template in `app/templates/fields/`.
        name: The name of its form entry; also its id in the page.
        path: Its path in the answer, as error messages write it.
        is_root: Whether it holds the whole answer.
        is_empty_text: Whether leaving it empty means an empty string rather than no value.
        attributes: HTML attributes of its input, such as `min`.
        exact: The exact value if the input can't hold it, such as microseconds. It's sent along, and used unless the
            person changes the field.
        added: The entries of a new row.
        noun: What a row is called.
    """

    kind: str
    name: str
    path: str
    label: str
    description: str = ""
    hint: str = ""
    is_root: bool = False
    is_required: bool = True
    is_empty_text: bool = False
    text: str = ""
    attributes: Mapping[str, str] = field(default_factory=dict)
    choices: tuple[Choice, ...] = ()
    members: tuple[FormField, ...] = ()
    rows: tuple[FormRow, ...] = ()
    exact: str = ""
    can_add: bool = False
    added: tuple[Pair, ...] = ()
    can_move: bool = False
    noun: str = ""
    errors: tuple[str, ...] = ()

    def has_button(self, verb: str, row: str) -> bool:
        """Whether the field has a button for `add`, `remove`, `up`, `down` or `show`."""
        if verb == "add":
            return self.can_add
        if all(each.row != row for each in self.rows):
            return False
        if verb == "show":
            return self.kind == "union"
        return self.kind in ("list", "map", "maybe") and (
            verb == "remove" or (verb in ("up", "down") and self.can_move)
        )

    def walk(self, *, only_chosen: bool = False) -> Iterator[FormField]:
        """Yields this field and all nested ones. `only_chosen` skips the other types of a union."""
        yield self
        skipped = {each.key for each in self.choices if not each.is_chosen} if only_chosen and self.rows else ()
        for inner in (
            *self.members,
            *(member for row in self.rows if row.row not in skipped for member in row.members),
        ):
            yield from inner.walk(only_chosen=only_chosen)

    def has_own_button(self) -> bool:
        """Whether the field itself has a button that changes the form instead of sending it."""
        return self.can_add or any(
            self.has_button("remove", each.row) or (not each.members and self.has_button("show", each.row))
            for each in self.rows
        )

    @property
    def has_buttons(self) -> bool:
        """Whether this field or a nested one has such a button."""
        return any(each.has_own_button() for each in self.walk())

    @property
    def keeps_order(self) -> bool:
        """Whether it has rows whose order is that of the answer. Sets are sorted."""
        return self.kind == "map" or (self.kind == "list" and self.can_move)

    @property
    def has_variants(self) -> bool:
        """Whether required fields depend on a choice. Then the browser can't check them."""
        return any(each.kind == "union" for each in self.walk())

    @property
    def sends(self) -> bool:
        """Whether the field's own buttons send the form, so that it needs no “Send” button."""
        return self.is_root and self.kind in ("bool", "buttons", "approval", "tool_call")


@dataclass(frozen=True, kw_only=True)
class FormRow:
    """A row of a list.

    Attributes:
        row: Its name in the form.
        members: Its fields: one, or a key and a value. Empty for a variant of a recursive type that isn't shown yet.
        added: The entries to start with once those fields are shown.
    """

    row: str
    number: int
    members: tuple[FormField, ...]
    added: tuple[Pair, ...] = ()


@dataclass(frozen=True, kw_only=True)
class FormattedValue:
    """A value formatted for people: a `text`, or `parts` that are formatted themselves."""

    label: str = ""
    text: str = ""
    parts: tuple[FormattedValue, ...] = ()
    is_list: bool = False
    key: str | int | None = None
    """Its name in the object or mapping that contains it."""

    def label_of(self, path: str) -> str:
        """Turns a path such as `lines.1.qty` into “Lines, Item 2, Quantity”. Parts without labels keep their keys."""
        labels, value = [], self
        for step in map(str, path_of(f"{ROOT}.{path}")):
            if value.is_list and (row := initial_row(step)) is not None:
                value = value.parts[row] if row < len(value.parts) else FormattedValue()
                labels.append(f"Item {row + 1}")
            else:
                value = next((part for part in value.parts if part.key == step), FormattedValue())
                labels.append(value.label or step)
        return ", ".join(labels)

    def lines(self, depth: int = 0) -> Iterator[str]:
        head = f"{self.label}: " if self.label else ""
        if self.text or not self.parts:
            yield "  " * depth + head + self.text
            return
        if head:
            yield "  " * depth + head.rstrip()
        for number, part in enumerate(self.parts, 1):
            labeled = replace(part, label=f"Item {number}") if self.is_list and part.parts else part
            yield from labeled.lines(depth + bool(head))

    def inline(self, *, is_nested: bool = False) -> str:
        """Joins the parts with semicolons, and puts nested ones in parentheses."""
        parts = "; ".join(part.inline(is_nested=True) for part in self.parts)
        text = self.text or (f"({parts})" if parts and is_nested else parts)
        return f"{self.label}: {text}" if self.label else text


Transforms = Mapping[str, Callable[[JsonValue], JsonValue]]
"""Functions that replace values, by the name of the field type. For containers, by `set`, `array` or `object`."""


class FieldType(ABC):
    """Asks for, reads and shows values of one part of a JSON Schema.

    To add a type, write a subclass and register it. If it needs more than a text input, also add a template in
    `app/templates/fields/`.
    """

    name: ClassVar[str]
    """Also the name of its template."""

    json_type: ClassVar[str | None] = None
    """The `type` of the schemas it matches. `None` if they have to name the field type."""

    is_compound: bool = False
    """Whether it has nested fields."""

    def __init__(self, node: Node) -> None:
        self.node = node

    @classmethod
    def matches(cls, node: Node) -> bool:
        """Whether this type handles a schema that doesn't name its field type."""
        return cls.json_type is not None and node.get("type") == cls.json_type

    def child(self, schema: object, name: str = "") -> FieldType:
        """Returns the field type of a nested schema; `name` is its property name, if it has one."""
        node = self.node.child(schema, name)
        field_type = field_type_of(node)
        if isinstance(schema, Mapping) and "$ref" in schema:
            # Otherwise, each branch of a tree would get its own field types.
            key = sorted_json(schema), name, node.trail, node.is_recursive
            field_type = node.shared_types.setdefault(key, field_type)
        return field_type

    @abstractmethod
    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        """Reads a submitted field."""

    @abstractmethod
    def parse_json(self, value: object) -> JsonValue:
        """Validates a JSON value and returns it in the normalized form that is stored.

        Strings are also accepted for other scalars, and are read like text typed into the form.
        """

    def parse_part(self, value: object) -> JsonValue:
        """Like `parse_json`, for part of a value. In an initial value, `null` means an empty field."""
        if value is None and self.node.is_initial and self.is_blank(None):
            return None
        return self.parse_json(value)

    @abstractmethod
    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        """Yields the form entries for a value: the inverse of `parse_form`."""

    def blank(self, name: str) -> Iterator[Pair]:
        """Yields the entries of an untouched form: the defaults."""
        if "default" in self.node:
            yield from self.entries(self.node["default"], name)

    @abstractmethod
    def field(self, context: FieldContext) -> FormField:
        """Returns the field with its current content."""

    @abstractmethod
    def format(self, value: JsonValue) -> FormattedValue:
        """Formats a value for people."""

    def example(self) -> JsonValue:
        """Returns a valid value for documentation: the author's example or default, or else our own."""
        examples, default = self.node.get("examples"), self.node.get("default")
        if isinstance(examples, list) and examples:
            default = examples[0]
        return self.default_example() if default is None else default

    @abstractmethod
    def default_example(self) -> JsonValue: ...

    def is_blank(self, value: JsonValue) -> bool:
        """Whether a form that starts with this value starts with an empty required field."""
        return False

    def outline(self) -> str:
        """Summarizes the expected JSON, such as `{"hours": int, "note"?: str}`."""
        return self.name

    def transform(self, value: JsonValue, changes: Transforms) -> JsonValue:
        """Replaces the values of some types, such as all secrets."""
        change = changes.get(self.name)
        return value if change is None else change(value)

    def has_secret(self, value: JsonValue) -> bool:
        found: list[JsonValue] = []
        self.transform(value, {"secret": found.append})
        return bool(found)

    def build_field(self, context: FieldContext, cls: type[FormField] = FormField, /, **content: object) -> FormField:
        """Builds the field from what all types have in common and `content`."""
        path = format_path(context.path)
        values = {
            "kind": self.name,
            "name": context.name,
            "path": path,
            "label": context.label or self.node.label,
            "description": str(self.node.get("description", "")),
            "is_root": context.is_root,
            "is_required": context.is_required,
            "errors": context.errors.get(path, ()),
            **content,
        }
        return context.budget.spend(cls(**values))  # type: ignore[arg-type]


class TextType(FieldType):
    """A type whose values are typed as a single text."""

    input_type: ClassVar[str] = "text"
    """The `type` of the HTML input."""

    @property
    @abstractmethod
    def sample(self) -> JsonValue:
        """A typical value, which may exceed the schema's limits."""

    @abstractmethod
    def parse_text(self, text: str) -> JsonValue:
        """Reads typed text."""

    def to_text(self, value: JsonValue) -> str:
        """Returns the text of a value: the inverse of `parse_text`."""
        return str(value)

    def hint(self) -> str:
        """Explains how to fill in the field."""
        return ""

    def attributes(self) -> dict[str, str]:
        return {"type": self.input_type, "placeholder": self.to_text(self.sample), "spellcheck": "false"}

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        text = entries.one(name)
        if text is None:
            raise InvalidValue("This field is missing. Fill it in.")
        return self.parse_text(text)

    def parse_json(self, value: object) -> JsonValue:
        if not isinstance(value, str):
            raise InvalidValue(f"{describe(value)} is not text. Send a string.")
        return self.parse_text(value)

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        yield name, self.to_text(value)

    def field(self, context: FieldContext) -> FormField:
        attributes = self.attributes()
        if self.node.get("examples"):
            attributes["placeholder"] = self.to_text(self.node["examples"][0])
        text = context.entries.one(context.name) or ""
        return self.build_field(context, text=text, hint=self.hint(), attributes=attributes)

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(text=self.to_text(value))

    def default_example(self) -> JsonValue:
        # The limits themselves are often valid.
        keywords = ("minimum", "maximum", "formatMinimum", "formatMaximum", "multipleOf", "x-multiple-of")
        limits = (self.node[keyword] for keyword in keywords if keyword in self.node)
        for each in (self.sample, *limits):
            with suppress(InvalidValue):
                self.parse_json(each)
                return each
        return self.sample


_registry: list[type[FieldType]] = []


def register(*field_types: type[FieldType]) -> None:
    """Adds field types. The first one that matches a schema wins."""
    _registry.extend(field_types)


def field_type_of(node: Node) -> FieldType:
    """Returns the field type that the schema names, or the first one that matches it."""
    named = (each for each in _registry if each.name == node.get(KIND))
    matching = (each for each in _registry if each.matches(node))
    return next(chain(named, matching))(node)


def outline_of(nested: FieldType) -> str:
    """Summarizes the JSON of a nested value. Recursive types end with “…”."""
    return "…" if nested.node.is_recursive else nested.outline()
