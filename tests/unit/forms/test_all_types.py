"""Property tests for all supported types: the workflow gets exactly what the app accepts (P1, P5)."""

from __future__ import annotations

import json
import os
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from flyteplugins.hitl._forms.answer_spec import AnswerSpec, spec_for
from flyteplugins.hitl._forms.field_type import FormEntries
from flyteplugins.hitl._forms.validation import ROOT, InvalidValue
from tests.support.shapes import JSON, SHAPES, plain_json
from tests.unit.answer_types import schema_errors

SPECS: dict[str, AnswerSpec[Any]] = {
    name: spec_for(shape.data_type, max_characters=1000) for name, shape in SHAPES.items()
}
all_types = pytest.mark.parametrize("name", SHAPES)
# Set the variable to thousands to look for new errors.
EXAMPLES = int(os.environ.get("HITL_TEST_EXAMPLES", "5"))
few = settings(max_examples=EXAMPLES, suppress_health_check=[HealthCheck.too_slow], deadline=None)


def is_same(one: Any, other: Any) -> bool:
    return json.dumps(one, sort_keys=True) == json.dumps(other, sort_keys=True)


@all_types
@few
@given(data=st.data())
def test_forms_return_what_they_were_filled_with(name: str, data: st.DataObject) -> None:
    form, value = SPECS[name].form(), data.draw(SHAPES[name].values)
    stored = form.parse_json(plain_json(SHAPES[name].data_type, value))
    entries = form.fill(stored)

    if SHAPES[name].is_shown_whole:
        assert is_same(form.parse_form(entries), stored)
    assert form.changes(stored, stored) == ()
    assert list(form.field(entries).walk())
    assert isinstance(form.text(stored), str)


ODD_VALUES = st.sampled_from(
    [
        *("", "1", "nan", "1e999", "true", "2026-01-01", "null", "0001-01-01T00:00:00+23:59", "24:00", "P1Y2M"),
        *("\ud800", "1.0", "+1", "-0.0", 10**400, 2**63, float("nan"), float("inf")),
        *([], {}),
    ]
)
ODD_TEXTS = st.sampled_from([" ", "\n", "0", "-", ".", "e9", "Z", "_", "+", "٣", "\x00", "\ud800"])


@st.composite
def near_misses(draw: st.DrawFn, value: Any) -> Any:
    """Changes one thing in a JSON value."""
    if isinstance(value, dict) and value and draw(st.booleans()):
        name = draw(st.sampled_from(sorted(value)))
        action = draw(st.sampled_from(["change", "drop", "rename"]))
        rest = {key: each for key, each in value.items() if key != name}
        if action == "change":
            return {**rest, name: draw(near_misses(value[name]))}
        return rest if action == "drop" else {**rest, draw(st.text(max_size=5)): value[name]}
    if isinstance(value, list) and value and draw(st.booleans()):
        place = draw(st.integers(0, len(value) - 1))
        action = draw(st.sampled_from(["change", "drop", "repeat"]))
        if action == "change":
            return [*value[:place], draw(near_misses(value[place])), *value[place + 1 :]]
        return value[:place] + value[place + 1 :] if action == "drop" else [*value, value[place]]
    if isinstance(value, str) and draw(st.booleans()):
        place = draw(st.integers(0, len(value)))
        return value[:place] + draw(ODD_TEXTS | st.text(max_size=3)) + value[place + draw(st.integers(0, 2)) :]
    if isinstance(value, (int, float)) and draw(st.booleans()):
        small = value if abs(value) < 1e300 else 0
        return draw(st.sampled_from([-value, str(value), value * 2, small + 0.5, bool(value), float(small)]))
    return draw(JSON | ODD_VALUES)


def parsed(parse: Callable[[Any], Any], sent: Any) -> Any:
    """Returns the parsed value, or the error, which must have reasons. Lets other errors through."""
    try:
        outcome = parse(sent)
    except InvalidValue as error:
        outcome = error
    assert not isinstance(outcome, InvalidValue) or all(problem.reason for problem in outcome.problems)
    return outcome


def assert_workflow_gets(spec: AnswerSpec[Any], accepted: Any) -> None:
    assert not schema_errors(spec.schema, accepted)
    json.dumps(accepted, ensure_ascii=False).encode()
    got = spec.from_json(json.loads(json.dumps(accepted, allow_nan=False)))
    # The same value again: nothing was guessed, rounded or left out.
    again = spec.form().parse_json(plain_json(spec.data_type, got))
    assert is_same(again, accepted), (again, accepted)


@all_types
@settings(few, max_examples=3 * EXAMPLES)
@given(data=st.data())
def test_the_workflow_gets_what_the_app_accepts(name: str, data: st.DataObject) -> None:
    spec = SPECS[name]
    value = plain_json(SHAPES[name].data_type, data.draw(SHAPES[name].values))
    sent = data.draw(st.one_of(near_misses(value), near_misses(value).flatmap(near_misses)))
    accepted = parsed(spec.form().parse_json, sent)
    if not isinstance(accepted, InvalidValue):
        assert spec.needs_workflow is (name == "compiled-pattern")
        assert_workflow_gets(spec, accepted)


STEPS = ("0", "1", "type", "key", "value", "empty", "exact", "items", "name", "children", "left", "op", "x", "", "~1")
NAMES = st.lists(st.sampled_from(STEPS), max_size=4).map(lambda steps: ".".join((ROOT, *steps)))
TEXTS = st.sampled_from(["", "0", "1", "add", "number", "cat", "true", "x", "2026-01-01", "14:30"]) | st.text(
    max_size=8
)


@all_types
@settings(few, max_examples=3 * EXAMPLES)
@given(data=st.data())
def test_any_form_data_is_accepted_or_rejected_and_can_be_shown_again(name: str, data: st.DataObject) -> None:
    spec = SPECS[name]
    form = spec.form()
    known = [field.name for field in form.field(FormEntries(())).walk()]
    value = form.parse_json(plain_json(SHAPES[name].data_type, data.draw(SHAPES[name].values)))
    odd = data.draw(st.lists(st.tuples(NAMES | st.sampled_from(known), TEXTS), max_size=6))
    entries = FormEntries(data.draw(st.permutations([*form.fill(value), *odd])) if data.draw(st.booleans()) else odd)

    assert list(form.field(entries, [(field.path, "wrong") for field in form.field(entries).walk()]).walk())
    accepted = parsed(form.parse_form, entries)
    if not isinstance(accepted, InvalidValue):
        assert is_same(form.parse_json(accepted), accepted)
        assert_workflow_gets(spec, accepted)


# Nobody can guess what matches a pattern. The author can pass an example.
@pytest.mark.parametrize("name", [name for name in SHAPES if "pattern" not in name])
def test_examples_are_valid(name: str) -> None:
    form = SPECS[name].form()

    SPECS[name].from_json(form.parse_json(form.example()))
