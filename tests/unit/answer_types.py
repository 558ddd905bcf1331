"""Parse and validate answers of a type, without an app or a store."""

from __future__ import annotations

import math
from typing import Any

from jsonschema import Draft202012Validator
from jsonschema.validators import extend
from pydantic import JsonValue

from flyteplugins.hitl._forms.answer_spec import AnswerSpec, spec_for
from flyteplugins.hitl._forms.field_type import FormEntries, FormField
from flyteplugins.hitl._forms.validation import ROOT, InvalidValue

Pairs = dict[str, str] | list[tuple[str, str]]


class AnswerForm:
    """The form for a type."""

    def __init__(self, data_type: Any, *, labels: Any = None, max_characters: int = 1000) -> None:
        self.answer: AnswerSpec[Any] = spec_for(data_type, labels=labels, max_characters=max_characters)
        self.form = self.answer.form()

    def parse_text(self, text: str) -> JsonValue:
        """Parses the text of a form with one field."""
        return self.parse_form({ROOT: text})

    def parse_form(self, pairs: Pairs) -> JsonValue:
        """Parses a submitted form."""
        return self._validated(self.form.parse_form(form_data(pairs)))

    def parse_json(self, value: object) -> JsonValue:
        """Parses an answer that was submitted as JSON."""
        return self._validated(self.form.parse_json(value))

    def get(self, value: object) -> Any:
        """Returns what the workflow gets for an answer that was submitted as JSON."""
        return self.answer.from_json(self.parse_json(value))

    def field(self, pairs: Pairs | None = None, at: str = ROOT) -> FormField:
        """Returns a field by name."""
        data = self.form.blank() if pairs is None else form_data(pairs)
        return next(field for field in self.form.field(data).walk() if field.name == at)

    def errors(self, value: object) -> dict[str, str]:
        """Returns the errors for a JSON value, by path."""
        return _errors(lambda: self.parse_json(value))

    def form_errors(self, pairs: Pairs) -> dict[str, str]:
        """Returns the errors for a form, by path."""
        return _errors(lambda: self.parse_form(pairs))

    def _validated(self, value: JsonValue) -> JsonValue:
        assert not schema_errors(self.answer.schema, value)
        return value


# Pydantic uses another dialect of regular expressions, and tolerates rounding errors in `multipleOf`.
_ignored = dict.fromkeys(("pattern", "multipleOf"), lambda *_: ())
_Validator: Any = extend(Draft202012Validator, _ignored)  # type: ignore[no-untyped-call]


def schema_errors(schema: Any, value: JsonValue) -> list[str]:
    """Validates a value with another implementation of JSON Schema."""
    return [error.message for error in _Validator(schema).iter_errors(value)]


def form_data(pairs: Pairs) -> FormEntries:
    return FormEntries(pairs.items() if isinstance(pairs, dict) else pairs)


def is_same(one: object, other: object) -> bool:
    """Compares values, their types, and the sign of zero."""
    if isinstance(one, float) and isinstance(other, float):
        return one == other and math.copysign(1, one) == math.copysign(1, other)
    return type(one) is type(other) and one == other


def _errors(parse: Any) -> dict[str, str]:
    try:
        value = parse()
    except InvalidValue as error:
        return {".".join(map(str, problem.path)): problem.reason for problem in error.problems}
    raise AssertionError(f"The answer was accepted as {value!r}.")
