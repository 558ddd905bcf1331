"""Tests for fields that contain other fields: objects, tuples, lists, sets and dicts."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, Optional

import pytest
from annotated_types import Len
from pydantic import BaseModel, Field
from pydantic.json_schema import SkipJsonSchema

from tests.support.shapes import Address, Aliased, Cat, Invoice, Mode, Open, Partial, Point
from tests.unit.answer_types import AnswerForm, form_data


@dataclass
class Plan:
    name: str
    hours: int = 4
    owner: Optional[Address] = None
    tags: list[str] = field(default_factory=list)


class TestObject:
    plan = AnswerForm(Plan)

    def test_all_errors_are_reported_with_their_paths(self) -> None:
        assert AnswerForm(Invoice).errors({"number": 5, "items": [{"name": "", "price": "x"}], "extra": 1}) == {
            "number": "5 is not text. Send a string.",
            "due": "This field is missing. Send it.",
            "items.0.name": "It must be at least 1 character long; it has 0.",
            "items.0.price": "“x” is not a decimal number. Use a decimal point and no thousands separator, such as "
            "12.50.",
            "extra": "There is no such field. Use `number`, `paid_on`, `due`, `items`, `tags`, `ship_to`, `notes`, "
            "`colour`.",
        }

    def test_form_starts_with_the_defaults(self) -> None:
        assert dict(self.plan.form.blank()) == {"value.hours": "4", "value.owner": "", "value.tags": ""}
        assert self.plan.field(at="value.hours").text == "4"

    def test_nested_objects(self) -> None:
        form = {"value.name": "x", "value.hours": "1", "value.owner": "0", "value.owner.0.street": "Elm"}
        form |= {"value.owner.0.number": "5", "value.owner.0.entrance": "back", "value.tags": ""}

        assert self.plan.answer.from_json(self.plan.parse_form(form)) == Plan("x", 1, Address("Elm", 5, "back"))

    def test_missing_form_fields(self) -> None:
        missing = "This field is missing. To leave it empty, send an empty string."

        assert self.plan.form_errors({"value.name": "x"}) == {
            "hours": "This field is missing. Fill it in.",
            "owner": missing,
            "tags": missing,
        }

    def test_defaults_without_json_are_left_to_the_type(self) -> None:
        class Spread(BaseModel):
            width: float = float("nan")
            maker: Any = Field(default_factory=object)
            number: int = None  # type: ignore[assignment]  # As people write it.

        answer = AnswerForm(Spread)

        assert "default" not in answer.answer.schema["properties"]["width"]
        assert answer.field({}, "value.width").kind == "maybe"
        assert answer.answer.from_json(answer.form.parse_form(answer.form.blank())).number is None

    def test_aliases(self) -> None:
        answer = AnswerForm(Aliased)

        assert answer.get({"firstName": 1, "second.name~": "x"}) == Aliased(first=1, second="x")
        form = {"value.firstName": "1", "value.second~1name~0": "x"}
        assert answer.parse_form(form) == {"firstName": 1, "second.name~": "x"}
        assert "first" in answer.errors({"first": 1})

    def test_optional_members_can_be_added(self) -> None:
        answer = AnswerForm(Partial)
        form = {**dict(answer.form.blank()), "value.two": "x"}

        assert answer.field({}, "value.one").kind == "maybe"
        assert answer.parse_form(form) == {"two": "x"}
        assert answer.parse_form({**form, "value.one": "0", "value.one.0": "5"}) == {"two": "x", "one": 5}

    def test_constants_are_not_asked_for(self) -> None:
        answer = AnswerForm(Cat)

        assert [member.path for member in answer.field().members] == ["value.lives"]
        assert answer.parse_form({"value.lives": "9"}) == {"kind": "cat", "lives": 9}
        assert "the only valid value" in answer.errors({"kind": "dog", "lives": 9})["kind"]

    def test_extra_members(self) -> None:
        answer = AnswerForm(Open)

        assert answer.get({"known": 1, "more": [1, {"a": None}]}).more == [1, {"a": None}]
        assert "half of a surrogate pair" in answer.errors({"known": 1, "more": "\ud800"})["more"]

    def test_an_untouched_form_keeps_the_extra_members_of_a_dict(self) -> None:
        rows = [{"known": 1, "id": 7, "on": date(2026, 1, 1), "pair": (1, 2)}, {"known": 2}]
        answer: Any = AnswerForm(list[Open]).answer.with_initial(rows)
        sent = answer.form().parse_form(answer.form().fill(answer.initial.json))

        assert [row.model_dump() for row in answer.from_json(sent)] == rows
        assert answer.changes(sent) == ()

    def test_extra_members_are_shown(self) -> None:
        assert '"bcc": "eve"' in AnswerForm(Open).answer.form().text({"known": 1, "bcc": "eve"})

    def test_a_hidden_field_is_not_shown_as_an_extra_member(self) -> None:
        class Login(Open):
            token: SkipJsonSchema[str] = ""

        with pytest.raises(ValueError, match="no such field"):
            AnswerForm(Login).answer.with_initial({"known": 1, "token": "hunter2"})

    @pytest.mark.parametrize("extras", ['{"known": "unchecked"}', "[1]", "{"])
    def test_extra_members_in_a_form_are_checked(self, extras: str) -> None:
        assert list(AnswerForm(Open).form_errors({"value.known": "1", "value.~extras": extras})) == ["~extras"]


def test_tuples_have_a_field_for_each_value() -> None:
    answer = AnswerForm(Point)

    assert [member.label for member in answer.field().members] == ["X", "Y"]
    assert answer.parse_form({"value.0": "1", "value.1": "0.5"}) == [1, 0.5]
    assert answer.get([1, 2]) == Point(1, 2.0)
    assert "is not a list of 2 values" in answer.errors([1])[""]


class TestList:
    numbers = AnswerForm(list[int])

    def test_rows_have_the_order_of_the_form(self) -> None:
        assert self.numbers.parse_form([("value", "5"), ("value.0", "1"), ("value", "0"), ("value.5", "2")]) == [2, 1]
        assert self.numbers.parse_form({"value": ""}) == []

    def test_errors_have_the_position_of_the_row(self) -> None:
        form = [("value", "7"), ("value.7", "1"), ("value", "3"), ("value.3", "x")]

        assert list(self.numbers.form_errors(form)) == ["1"]
        second = self.numbers.form.field(form_data(form), [("value.1", "wrong")]).rows[1].members[0]
        assert (second.name, second.path, second.errors) == ("value.3", "value.1", ("wrong",))

    def test_number_of_rows(self) -> None:
        answer = AnswerForm(Annotated[list[int], Len(1, 2)])

        assert answer.errors([]) == {"": "Add more: at least 1 required, 0 given."}
        assert answer.errors([1, 2, 3]) == {"": "Remove some: at most 2 allowed, 3 given."}
        assert len(answer.field().rows) == 1, "starts with the required rows"
        assert not answer.field([("value", "0"), ("value", "1")]).can_add


class TestSet:
    @pytest.mark.parametrize(
        ("data_type", "value"),
        [(set[int], [1, 1]), (set[float], [0.0, -0.0]), (set[Decimal], ["1.0", "1.00"])],
    )
    def test_rejects_values_that_are_equal_in_python(self, data_type: Any, value: Any) -> None:
        assert AnswerForm(data_type).errors(value) == {"1": "This entry appears twice. Remove one."}

    def test_is_sorted(self) -> None:
        assert AnswerForm(set[int]).parse_json([10, 9, 2**70, -1]) == [-1, 9, 10, 2**70]
        assert not AnswerForm(set[int]).field().can_move

    def test_changes_ignore_the_order(self) -> None:
        form = AnswerForm(set[int]).form
        entries = form_data([("value", "0"), ("value.0", "9"), ("value", "1"), ("value.1", "5")])
        changes = form.changes([1, 5], form.parse_form(entries), form.rows(entries))

        assert [(change.kind, change.before, change.after) for change in changes] == [
            ("removed", 1, None),
            ("added", None, 9),
        ]


class TestDict:
    answer = AnswerForm(dict[str, int])

    def row(self, row: str, key: str, value: str) -> list[tuple[str, str]]:
        return [("value", row), (f"value.{row}.key", key), (f"value.{row}.value", value)]

    def test_rows_have_a_name_and_a_value(self) -> None:
        assert self.answer.parse_form([*self.row("0", "a.b", "1"), *self.row("1", "c", "2")]) == {"a.b": 1, "c": 2}

    def test_rejects_empty_and_repeated_names(self) -> None:
        assert "The name is empty" in self.answer.form_errors(self.row("0", "", "1"))[""]
        twice = [*self.row("0", "a", "1"), *self.row("1", "a", "2")]
        assert self.answer.form_errors(twice) == {"a": "The name “a” appears twice. Use each name once."}

    def test_a_name_that_was_empty_from_the_start_is_kept(self) -> None:
        form = self.answer.answer.form()
        assert form.parse_form(form.fill(form.parse_initial({"": 1, "a": 2}))) == {"": 1, "a": 2}

    def test_names_must_match_their_type(self) -> None:
        assert "is not a date" in str(AnswerForm(dict[date, int]).errors({"x": 1}))
        assert "is not one of the choices" in str(AnswerForm(dict[Mode, int]).errors({"x": 1}))
        pattern = AnswerForm(dict[Annotated[str, Field(pattern="^a")], int])
        assert pattern.errors({"b": 1}) == {"b": "The name “b” is not valid. It must match ^a"}
        assert pattern.parse_json({"ab": 1}) == {"ab": 1}
