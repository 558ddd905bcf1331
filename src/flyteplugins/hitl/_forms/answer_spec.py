"""What a question asks for: a Python type, its schema, and how to convert a stored answer to a Python value."""

from __future__ import annotations

import errno
import json
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timezone
from typing import Any, Generic, TypeVar, cast

from pydantic import JsonValue, TypeAdapter, ValidationError
from typing_extensions import Self

from .._core.types import KIND, LABELS
from .._text import short_repr, type_of
from ..errors import InvalidParameter
from .choices import ChoiceType
from .editor import UNKNOWN, Edits, ValueEditor, as_in_a_text_area
from .form import Form, Rows, rows_by_item
from .naive_datetimes import with_naive_datetimes
from .python_types import AnswerSchema, schema_of, tidy_defaults, timeless_validator, to_pydantic_type, type_name
from .python_values import without_gaps
from .validation import (
    LEVEL_BYTES,
    MAX_PROBLEMS,
    InvalidValue,
    Node,
    ValidationProblem,
    format_path,
    sorted_json,
    subschemas,
)

T = TypeVar("T")

MAX_LABEL_CHARACTERS = 60
"""What fits on a button on a phone."""


@dataclass(frozen=True, kw_only=True)
class ProvidedValue:
    """A value that the author passed as `initial=` or `on_timeout=`.

    Attributes:
        value: A copy, so that later changes to the original have no effect.
        json: The value as it is stored.
        untouched: What an unchanged form would send if it contained secrets.
    """

    value: Any = field(repr=False)
    json: JsonValue = field(repr=False)
    untouched: JsonValue = field(default=None, repr=False)


@dataclass(frozen=True, kw_only=True)
class AnswerSpec(ABC, Generic[T]):
    """The specification of an answer: its type, and the values that the author provided.

    Attributes:
        name: The name of the type in records and in the HTTP API.
        needs_workflow: Whether the type has checks that the schema doesn't express, so the workflow has to validate
            the answer too.
    """

    data_type: Any
    name: str
    schema: dict[str, Any]
    needs_workflow: bool
    initial: ProvidedValue | None = None
    on_timeout: ProvidedValue | None = None

    def form(self) -> Form:
        return Form(self.schema)

    @abstractmethod
    def from_json(self, value: JsonValue, rows: Rows | None = None) -> T:
        """Converts a stored answer to the value that the workflow gets, or raises `InvalidValue`.

        Whatever the person didn't edit is the author's own value, not a reconstruction from JSON.

        Args:
            value: The answer, already validated against the schema.
            rows: Which initial row each row of a list is, if the form knows.
        """

    @abstractmethod
    def after_deadline(self, value: JsonValue) -> T:
        """Converts the stored `on_timeout` value to the value that the workflow gets."""

    @abstractmethod
    def suggestion(self) -> Any:
        """Returns a copy of the author's `initial` value, or `None`."""

    @abstractmethod
    def with_initial(self, value: object) -> Self:
        """Adds the value of `initial=`, or raises `InvalidParameter`. For objects, some members are enough."""

    @abstractmethod
    def with_fallback(self, value: object) -> Self:
        """Adds the value of `on_timeout=`, or raises `InvalidParameter`."""

    def for_accepted_answers(self) -> Self:
        """Returns a specification without checks such as `FutureDate`, which an answer only passes for a while."""
        return self

    def changes(self, after: JsonValue, rows: Rows | None = None) -> tuple[Any, ...]:
        return () if self.initial is None else self.form().changes(self.initial.json, after, rows)


@dataclass(frozen=True, kw_only=True)
class PydanticSpec(AnswerSpec[T]):
    """The specification of an answer whose type pydantic supports."""

    _adapter: TypeAdapter[Any] = field(repr=False)
    _editor: ValueEditor = field(repr=False)
    _ignores_time: bool = False

    def from_json(self, value: JsonValue, rows: Rows | None = None) -> T:
        if self.initial is None:
            return cast(T, self._validate(value))
        given, original = self.initial, self.initial.value
        is_untouched = sorted_json(value) == sorted_json(given.json)
        try:
            answer = self._validate(value)
        except Exception:
            # Validators may raise anything, and may reject even a value that the author constructed.
            if not is_untouched or self._is_partial(original):
                raise
            return cast(T, self._editor.copy(original))
        baseline = answer
        if not is_untouched:
            try:
                baseline = self._validate(given.untouched)
            except Exception:
                baseline = UNKNOWN
        edits = Edits.of(value, () if is_untouched else self.changes(value, rows), rows or {})
        merged = self._editor.merge(original, baseline, answer, edits)
        may_keep_secrets = self.needs_workflow and not is_untouched and given.json != given.untouched
        if may_keep_secrets and self._editor.secrets_in(answer) != self._editor.secrets_in(merged):
            checked = self._validate(self._editor.with_kept_secrets(value, merged))  # Validators haven't seen them yet.
            if self._editor.secrets_in(checked) != self._editor.secrets_in(merged):
                raise InvalidValue("The original secret can't be kept with these changes. Enter it again.")
        return cast(T, merged)

    def after_deadline(self, value: JsonValue) -> T:
        if self.on_timeout is None or sorted_json(value) != sorted_json(self.on_timeout.json):
            return self.from_json(value)
        return cast(T, self._editor.copy(self.on_timeout.value))

    def for_accepted_answers(self) -> Self:
        return replace(self, _ignores_time=True)

    def suggestion(self) -> Any:
        return None if self.initial is None else self._editor.copy(self.initial.value)

    def with_initial(self, value: object) -> Self:
        answer, original, kept = self._prepare_value(value, "initial")
        form = answer.form()
        if form.is_blank(kept):
            return self
        untouched = form.transform(kept, {"str": as_in_a_text_area, "file": _reject_file})
        without_secrets = form.transform(untouched, {"secret": lambda secret: ""})
        if self._editor.exposes_a_secret(original, without_secrets):
            raise InvalidParameter(
                "`initial` contains a secret that the type doesn't declare, so the form would show it. Declare that "
                "part as `SecretStr`, or leave it out."
            )
        if form.takes_secrets and self._editor.has_secret_in_a_set(original):
            raise InvalidParameter(
                "`initial` has a secret in a set. Forms don't show secrets, so it would be lost. Use a list or a dict."
            )
        return replace(answer, initial=ProvidedValue(value=original, json=without_secrets, untouched=untouched))

    def with_fallback(self, value: object) -> Self:
        answer, original, kept = self._prepare_value(value, "on_timeout")
        if answer.form().mask_secrets(kept) != kept or self._editor.exposes_a_secret(original, kept):
            raise InvalidParameter(
                "`on_timeout` contains a secret, which would be stored in the clear. Leave `on_timeout` out, and catch "
                "the TimeoutError."
            )
        return replace(answer, on_timeout=ProvidedValue(value=original, json=kept))

    def to_json(self, value: object, *, is_valid: bool = False) -> JsonValue:
        """Converts a value of the type to JSON, including its secrets, or raises `InvalidValue`."""
        try:
            if not is_valid:  # A type may reject what its own validators return.
                self._check_type(value)
        except ValidationError as error:
            raise InvalidValue(*_problems(error)) from None
        return self._editor.to_json(value)

    def _validate(self, value: JsonValue) -> Any:
        try:
            made = self._run(lambda validator: validator.validate_json(json.dumps(value)), self._ignores_time)
        except ValidationError as error:
            raise InvalidValue(*_problems(error)) from None
        except (OverflowError, RecursionError):
            raise InvalidValue("A value is too large, or nested too deeply.") from None
        except TypeError as error:  # Such as for `gt=0` on a union, if the answer is text.
            if not str(error).startswith("Unable to apply constraint"):
                raise
            raise InvalidValue("The question has a limit that can't be applied to this kind of value.") from None
        except OSError as error:  # Pydantic looks up types such as `FilePath` on disk.
            if error.errno not in (errno.ENAMETOOLONG, errno.EACCES, errno.EISDIR):
                raise
            raise InvalidValue(f"The workflow can't use a path: {error.strerror}.") from None
        # Pydantic's time zone equals `timezone.utc`, but isn't the same object.
        return made.astimezone(timezone.utc) if isinstance(made, datetime) and made.tzinfo else made

    def _run(self, validate: Callable[[Any], Any], ignores_time: bool) -> Any:
        try:
            return validate(self._adapter)
        except ValidationError:
            if not ignores_time or (timeless := timeless_validator(self._adapter)) is None:
                raise
            return validate(timeless)

    def _check_type(self, value: Any) -> None:
        try:  # After a restart, the author's date may have passed.
            self._run(lambda validator: validator.validate_python(value, strict=True), ignores_time=True)
        except ValidationError as error:
            try:  # Pandas uses NaN for missing text, too.
                self._adapter.validate_python(without_gaps(value), strict=True)
            except ValidationError:
                raise error from None

    def _is_partial(self, original: object) -> bool:
        return isinstance(original, Mapping) and self.form().kind == "object"

    def _prepare_value(self, value: object, parameter: str) -> tuple[Self, Any, JsonValue]:
        """Returns a specification that accepts the author's value, a copy of the value, and the value as JSON."""
        try:
            original = self._editor.copy(value)
            if parameter == "on_timeout" or not self._is_partial(original):
                self._check_type(original)
            given = self._editor.to_json(original)
            initial = None if self.initial is None else self.initial.json
            answer = replace(self, schema=with_naive_datetimes(self.schema, given, initial))
            return answer, original, answer.form().parse_initial(given)
        except ValidationError as error:
            problem = _problems(error)[0]
            why = f"={short_repr(value)}` is {type_of(value)}, but the event asks for `{self.name}`"
        except InvalidValue as error:
            problem = error.problems[0]
            why = f"` doesn't match `{self.name}`"
        instead = " to get a TimeoutError" if parameter == "on_timeout" else ""
        place = f" at `{format_path(problem.path)}`" if problem.path else ""
        raise InvalidParameter(
            f"`{parameter}{why}{place}: {problem.reason} Pass another value, or leave `{parameter}` out{instead}."
        )


@dataclass(frozen=True, kw_only=True)
class ReviewSpec(PydanticSpec[list[Any]]):
    """The specification of all decisions of a review. Each is compared with its own suggestion.

    Attributes:
        allow_partial: Whether `None` means that an item is undecided.
    """

    decision: PydanticSpec[Any]
    suggestions: Sequence[ProvidedValue | None]
    allow_partial: bool

    def from_json(self, value: JsonValue, rows: Rows | None = None) -> list[Any]:
        if not isinstance(value, list) or len(value) != len(self.suggestions):
            raise InvalidValue(f"It is not a list of {len(self.suggestions):,} decisions.")
        by_item = rows_by_item(rows)
        decisions: list[Any] = []
        problems: list[ValidationProblem] = []
        for number, (each, suggestion) in enumerate(zip(value, self.suggestions, strict=True)):
            spec = replace(self.decision, initial=suggestion)
            try:
                decisions.append(None if each is None and self.allow_partial else spec.from_json(each, by_item[number]))
            except InvalidValue as error:
                found = error.problems[: 1 if len(problems) > MAX_PROBLEMS else None]
                problems += (replace(problem, path=(number, *problem.path)) for problem in found)
        if problems:
            raise InvalidValue(*problems)
        return decisions

    def for_accepted_answers(self) -> Self:
        return replace(self, decision=self.decision.for_accepted_answers())

    def suggestion(self) -> list[Any]:
        return [None if each is None else self._editor.copy(each.value) for each in self.suggestions]


def spec_for(data_type: Any, *, labels: object = None, max_characters: int) -> PydanticSpec[Any]:
    """Specifies an answer of any type that pydantic supports.

    Args:
        max_characters: The maximum length of text, unless the type defines one.
    """
    name = type_name(data_type)
    generator = AnswerSchema()
    editor = ValueEditor(generator)
    generator.to_json = editor.default_to_json
    adapter, schema = schema_of(to_pydantic_type(data_type), name, generator)
    for part in subschemas(schema):
        if part.get("type") == "string" and not {"format", "enum", "const", "maxLength"} & part.keys():
            part["maxLength"] = max_characters
    _add_labels(schema, labels, name)
    tidy_defaults(schema)
    if generator.needs_workflow and (generator.widest_union > 1 or Node.at_root(schema).cyclic):
        # Measured: the errors then take up to about 250 MiB in the workflow.
        schema[LEVEL_BYTES] = 200 * min(generator.widest_union, 8)
    return PydanticSpec(
        data_type=data_type,
        name=name,
        schema=schema,
        needs_workflow=generator.needs_workflow,
        _adapter=adapter,
        _editor=editor,
    )


def _reject_file(leaf: JsonValue) -> JsonValue:
    raise InvalidParameter("`initial` contains a file, which a form can't start with. Use `show=` to show the file.")


def _problems(error: ValidationError) -> tuple[ValidationProblem, ...]:
    if error.error_count() > 10_000:  # Pydantic can only list all of them, which may take a gigabyte.
        return (ValidationProblem(f"It has {error.error_count():,} errors. Send a part of it to see some of them."),)
    return tuple(
        ValidationProblem(
            f"{problem['msg'].removeprefix('Value error, ').removeprefix('Assertion failed, ').rstrip('.')}.",
            tuple(problem["loc"]),
        )
        for problem in error.errors(include_url=False, include_input=False)[:MAX_PROBLEMS]
    )


def _add_labels(schema: dict[str, Any], labels: object, name: str) -> None:
    node, target = Node.at_root(schema), schema
    if labels is None:
        if node.get("type") == "boolean":
            schema[LABELS] = ["Approve", "Reject"]
        return
    if "items" in node:
        node, target = node.child(node["items"]), schema["items"]
    if target is schema and (node.get("type") == "boolean" or node.get(KIND) == "approval"):
        target[LABELS] = _validate_labels(labels, [True, False], ["Approve", "Reject"])
    elif "enum" in node:
        target[LABELS] = _validate_labels(labels, node["enum"], ChoiceType(node).labels)
    else:
        raise InvalidParameter(
            f"`labels` is for `data_type=bool` and for choices (`Literal`, `Enum`), not for `{name}`. Leave it out."
        )


def _validate_labels(labels: object, options: Sequence[Any], defaults: Sequence[str]) -> list[str]:
    if isinstance(labels, Mapping):
        named = {getattr(option, "value", option): label for option, label in labels.items()}
        unknown = [option for option in named if option not in options]
        if unknown:
            raise InvalidParameter(f"`labels` contains {short_repr(unknown[0])}, which is not one of the choices.")
        labels = [named.get(option, label) for option, label in zip(options, defaults, strict=True)]
    if isinstance(labels, str) or not isinstance(labels, Sequence) or len(labels) != len(options):
        raise InvalidParameter(
            f"`labels={short_repr(labels)}` doesn't match the choices. Pass {len(options)} labels in the order of the "
            "choices, or a dict from choice to label."
        )
    for label in labels:
        is_text = isinstance(label, str) and not any("\ud800" <= character <= "\udfff" for character in label)
        if not is_text or not label.strip() or len(label) > MAX_LABEL_CHARACTERS:
            raise InvalidParameter(
                f"`labels` contains {short_repr(label)}. A label is a text of 1 to {MAX_LABEL_CHARACTERS} characters."
            )
    words = [label.strip() for label in labels]
    for word in words:
        if words.count(word) > 1:
            raise InvalidParameter(f"`labels` contains {word!r} twice. Each label must be unique.")
    return words
