"""Tests for choices, decisions, approvals, optional values and unions."""

from __future__ import annotations

from datetime import date, datetime
from enum import Enum
from typing import Annotated, Any, Literal, Optional, Union
from uuid import UUID

import pytest
from annotated_types import Len
from hypothesis import given
from hypothesis import strategies as st
from pydantic import BaseModel, Field, SecretStr

from flyteplugins.hitl import Approval, ReasonRequired
from flyteplugins.hitl._forms.choices import has_plain_labels, parse_decision
from flyteplugins.hitl._forms.form import Form
from flyteplugins.hitl._forms.validation import InvalidValue
from flyteplugins.hitl.errors import InvalidParameter, UnsupportedType
from tests.support.shapes import Add, Cat, Colour, Dog, Expression, Item, Mode, Odd, Pet, Rank, Tree
from tests.unit.answer_types import AnswerForm, form_data, is_same


class TestChoice:
    mixed = AnswerForm(Literal["a", 1, "1", "=1", True, "true", None, "", '""'])

    @pytest.mark.parametrize("value", ["a", 1, "1", "=1", True, "true", None, "", '""'])
    def test_forms_distinguish_similar_options(self, value: Any) -> None:
        filled = dict(self.mixed.form.fill(value))

        assert is_same(self.mixed.parse_form(filled), value)
        assert [choice.is_chosen for choice in self.mixed.field(filled).choices].count(True) == 1

    @given(
        st.lists(
            st.one_of(st.text(max_size=4), st.integers(-2, 2), st.booleans(), st.none()), min_size=2, unique_by=repr
        )
    )
    def test_every_option_has_its_own_key(self, options: list[Any]) -> None:
        form = Form({"enum": options})
        keys = [choice.key for choice in form.field(form.blank()).choices]

        assert len(set(keys)) == len(options)
        assert all(keys)

    @pytest.mark.parametrize("value", ["b", 1.0, False])
    def test_errors_list_the_options(self, value: Any) -> None:
        assert "is not one of the choices: a, =" in self.mixed.errors(value)[""]

    def test_accepts_labels(self) -> None:
        assert AnswerForm(Rank).parse_json("High") == 10
        assert AnswerForm(Literal["a", "b"], labels=("Ship it", "Hold")).parse_text("Hold") == "b"

    @pytest.mark.parametrize("enum", [Colour, Rank, Mode, Odd])
    def test_workflow_gets_enum_members(self, enum: type[Enum]) -> None:
        for member in enum:
            assert AnswerForm(enum).get(member.value) is member

    def test_rejects_enums_with_other_values(self) -> None:
        class Strange(Enum):
            PAIR = (1, 2)

        with pytest.raises(UnsupportedType, match=r"`Strange\.PAIR` has type tuple"):
            AnswerForm(Strange)

    def test_up_to_five_options_are_buttons(self) -> None:
        assert AnswerForm(Literal[1, 2, 3, 4, 5]).field().kind == "buttons"
        assert AnswerForm(Literal[1, 2, 3, 4, 5, 6]).field().kind == "select"
        assert AnswerForm(Optional[Literal[1, 2]]).field().kind == "radios"


class TestSeveralChoices:
    answer = AnswerForm(set[Literal["x", "y", "z"]])

    def test_have_the_order_of_the_options(self) -> None:
        assert self.answer.parse_json(["z", "x"]) == ["x", "z"]
        assert self.answer.parse_form([("value", "z"), ("value", "x")]) == ["x", "z"]
        assert self.answer.get(["z", "x"]) == {"x", "z"}

    def test_programs_can_send_text(self) -> None:
        assert self.answer.parse_json("z, x") == ["x", "z"]
        assert self.answer.parse_json('["y"]') == ["y"]

    def test_number_of_choices(self) -> None:
        answer = AnswerForm(Annotated[set[Literal["x", "y", "z"]], Len(1, 2)])

        assert answer.field().hint == "At least 1. At most 2."
        assert answer.errors([]) == {"": "Add more: at least 1 required, 0 given."}
        assert answer.errors(["x", "y", "z"]) == {"": "Remove some: at most 2 allowed, 3 given."}

    def test_choosing_nothing_differs_from_no_answer(self) -> None:
        answer = AnswerForm(Optional[set[Literal["x", "y"]]])

        assert answer.parse_form({"value": ""}) is None
        assert answer.parse_form(list(answer.form.fill([]))) == []


SHIP = ("Ship it", "Hold")
DROP = ("No change", "Yes, drop it")


class TestDecision:
    answer = AnswerForm(bool)

    @pytest.mark.parametrize("word", ["true", "yes", "1", "on", "TRUE", "  true \n"])
    def test_yes(self, word: str) -> None:
        assert self.answer.parse_text(word) is True
        assert self.answer.parse_json(word) is True

    @pytest.mark.parametrize("word", ["false", "no", "0", "off", "FALSE", "\tno "])
    def test_no(self, word: str) -> None:
        assert self.answer.parse_text(word) is False
        assert self.answer.parse_json(word) is False

    @pytest.mark.parametrize("word", ["maybe", "2", "null", "yеs"])
    def test_rejects_other_words(self, word: str) -> None:
        assert "yes or no" in self.answer.errors(word)[""]
        assert "yes or no" in self.answer.form_errors({"value": word})[""]

    @pytest.mark.parametrize("value", [2, 1.0, None, []])
    def test_rejects_other_json(self, value: object) -> None:
        assert "neither true nor false" in self.answer.errors(value)[""]

    @pytest.mark.parametrize(
        ("text", "labels", "expected"),
        [
            ("Ship it", SHIP, True),
            (" hold ", SHIP, False),
            ("y", SHIP, True),
            ("NO", SHIP, False),
            ("No change", DROP, True),
            ("no", ("No", "Yes"), True),
            ("true", ("false", "true"), True),
            ("True", ("False", "True"), False),
        ],
    )
    def test_labels_win_over_common_words(self, text: str, labels: tuple[str, str], expected: bool) -> None:
        assert parse_decision(text, labels) is expected

    @pytest.mark.parametrize("text", ["no", "y"])
    @pytest.mark.parametrize("labels", [DROP, ("Don't ship", "Ship")])
    def test_rejects_words_that_could_mean_either_label(self, text: str, labels: tuple[str, str]) -> None:
        assert not has_plain_labels(labels)
        with pytest.raises(InvalidValue, match=f"“{labels[0]}” or “{labels[1]}”"):
            parse_decision(text, labels)

    @pytest.mark.parametrize("data_type", [bool, Approval])
    def test_approvals_follow_the_same_rules(self, data_type: Any) -> None:
        answer = AnswerForm(data_type, labels=DROP)

        assert answer.parse_json("no change") in (True, {"approved": True, "reason": ""})
        assert "could mean either" in str(answer.errors("no"))


class TestApproval:
    @pytest.mark.parametrize("to", ["nothing", "reject", "approve", "both"])
    @pytest.mark.parametrize("approved", [True, False])
    def test_reason_is_required_if_the_author_says_so(self, to: Any, approved: bool) -> None:
        answer = AnswerForm(Approval if to == "nothing" else Annotated[Approval, ReasonRequired(to)])
        form = {"value.approved": str(approved), "value.reason": " because "}

        assert answer.parse_form(form) == {"approved": approved, "reason": "because"}
        if to in ("both", "approve" if approved else "reject"):
            assert "a reason is required to" in answer.form_errors({**form, "value.reason": "  "})["reason"]
        else:
            assert answer.parse_form({**form, "value.reason": ""}) == {"approved": approved, "reason": ""}

    @pytest.mark.parametrize(
        ("value", "stored"),
        [
            (True, {"approved": True, "reason": ""}),
            ("no", {"approved": False, "reason": ""}),
            ({"approved": "yes"}, {"approved": True, "reason": ""}),
            ('{"approved": false, "reason": "late"}', {"approved": False, "reason": "late"}),
        ],
    )
    def test_programs_can_leave_out_the_reason(self, value: object, stored: object) -> None:
        assert AnswerForm(Approval).parse_json(value) == stored

    def test_workflow_gets_an_approval(self) -> None:
        assert AnswerForm(Approval).get(True)
        assert AnswerForm(Approval).get({"approved": False, "reason": "late"}) == Approval(False, "late")

    def test_buttons_have_the_authors_labels(self) -> None:
        answer = AnswerForm(Annotated[Approval, ReasonRequired("reject")], labels=SHIP)
        field = answer.field()

        assert (field.kind, field.sends) == ("approval", True)
        assert [choice.label for choice in field.members[0].choices] == ["Ship it", "Hold"]
        assert field.members[1].label == "Reason, required to hold"
        assert answer.form.text({"approved": True, "reason": ""}) == "Ship it"
        assert answer.form.text({"approved": False, "reason": "late"}) == "Decision: Hold\nReason: late"

    def test_needs_two_labels(self) -> None:
        with pytest.raises(InvalidParameter, match="Pass 2 labels"):
            AnswerForm(Approval, labels=("Yes", "No", "Maybe"))


class TestOptional:
    def test_an_empty_field_means_none(self) -> None:
        assert AnswerForm(Optional[int]).parse_form({"value": ""}) is None
        assert AnswerForm(Optional[str]).parse_form({"value": ""}) is None

    def test_initial_text_can_be_empty(self) -> None:
        answer = AnswerForm(Optional[str])

        assert answer.parse_form(dict(answer.form.fill(""))) == ""
        assert answer.parse_form(dict(answer.form.fill(None))) is None

    def test_objects_can_be_added(self) -> None:
        answer = AnswerForm(Optional[Item])

        assert answer.field({}).kind == "maybe"
        assert answer.parse_form({"value": ""}) is None
        assert answer.parse_form({"value": "0", "value.0.name": "x", "value.0.price": "1", "value.0.quantity": "1"})


class TestUnion:
    @pytest.mark.parametrize(("value"), [5, "5", 5.0, True, "true"])
    def test_json_keeps_its_type(self, value: Any) -> None:
        answer = AnswerForm(Union[bool, int, float, str])

        assert is_same(answer.parse_json(value), value)
        assert is_same(answer.get(value), value)
        assert is_same(answer.parse_form(dict(answer.form.fill(value))), value)

    def test_people_choose_the_type(self) -> None:
        answer = AnswerForm(Union[int, str])

        assert answer.parse_form({"value.type": "0", "value.0": "5"}) == 5
        assert answer.parse_form({"value.type": "1", "value.1": "5"}) == "5"
        assert answer.form_errors({"value.0": "5"}) == {"": "Choose one: Int, Str."}

    def test_dates_and_datetimes(self) -> None:
        answer = AnswerForm(Union[date, datetime])

        assert type(answer.get("2026-01-31")) is date
        assert type(answer.get("2026-01-31T00:00:00Z")) is datetime

    @pytest.mark.parametrize(
        "data_type",
        [Union[str, UUID], Union[Colour, str], Union[str, SecretStr], Union[Item, Tree], list[date] | list[str]],
    )
    def test_rejects_ambiguous_types(self, data_type: Any) -> None:
        with pytest.raises(UnsupportedType, match="can't be told apart"):
            AnswerForm(data_type)

    def test_a_list_of_text_may_come_first(self) -> None:
        assert AnswerForm(list[str] | list[date]).get(["2026-01-31"]) == ["2026-01-31"]

    def test_rejects_a_mix_of_small_and_huge_numbers(self) -> None:
        with pytest.raises(UnsupportedType, match="huge numbers"):
            AnswerForm(Literal[1, 9223372036854775808])


class TestTaggedUnion:
    answer = AnswerForm(Pet)

    def test_tag_selects_the_model(self) -> None:
        assert self.answer.get({"kind": "cat", "lives": 9}) == Cat(lives=9)
        assert self.answer.get({"kind": "hound", "name": "Rex"}) == Dog(kind="hound", name="Rex")

    def test_rejects_other_tags(self) -> None:
        assert "Send one of cat, dog, hound." in self.answer.errors({"lives": 9})[""]
        assert "Send one of cat, dog, hound." in self.answer.errors({"kind": "cow"})[""]
        assert "is not an object" in self.answer.errors(5)[""]

    def test_ignores_the_fields_of_other_models(self) -> None:
        form = {"value.type": "cat", "value.cat.lives": "9", "value.dog.kind": "", "value.dog.name": "left over"}

        assert self.answer.parse_form(form) == {"kind": "cat", "lives": 9}


class TestRecursiveType:
    answer = AnswerForm(Expression)

    def test_nested_fields_appear_when_chosen(self) -> None:
        assert len(list(self.answer.field({}).walk())) < 30
        inner = self.answer.field({"value.type": "add", "value.add.left.type": "add"}, "value.add.left")
        assert [bool(row.members) for row in inner.rows] == [True, True]

    def test_a_button_shows_them_with_their_defaults(self) -> None:
        chosen = form_data({"value.type": "add", "value.add.left.type": "number"})
        shown = self.answer.form.apply_action(chosen, "show:value.add.left:add")

        assert shown.one("value.add.left.type") == "add"
        for action in ("show:value.add.left:x", "show:value", "show:value.nothing:add", "show:value.add:add"):
            with pytest.raises(InvalidValue, match="no such button"):
                self.answer.form.apply_action(chosen, action)

    def test_accepts_deep_values(self) -> None:
        value: Any = {"op": "number", "value": 1.0}
        for _ in range(20):
            value = {"op": "add", "left": value, "right": {"op": "number", "value": 2.0}}

        assert isinstance(self.answer.get(value), Add)

    @pytest.mark.parametrize("depth", [70, 2000])
    def test_rejects_very_deep_values(self, depth: int) -> None:
        value: Any = {"label": "x"}
        for _ in range(depth):
            value = {"label": "x", "children": [value]}

        assert AnswerForm(Tree).errors(value) == {"": "The answer is nested too deeply. The limit is 64 levels."}

    def test_example_is_finite(self) -> None:
        class Twin(BaseModel):
            left: Optional[Twin] = Field(...)
            right: list[Twin] = Field(...)

        Twin.model_rebuild(_types_namespace={"Twin": Twin})
        assert AnswerForm(Twin).form.example() == {"left": None, "right": []}
