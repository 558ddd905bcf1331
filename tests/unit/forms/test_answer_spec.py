"""Tests for what an author passes with a type: labels, `initial=`, `on_timeout=` and registered types."""

from __future__ import annotations

import cProfile
import math
import re
import sys
import typing
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, Literal, Optional

import pytest
import typing_extensions
from pydantic import BaseModel, ConfigDict, Field, JsonValue, SecretStr, computed_field, field_validator, with_config

from flyteplugins.hitl._core import types
from flyteplugins.hitl._core.types import register
from flyteplugins.hitl._forms.answer_spec import spec_for
from flyteplugins.hitl._forms.form import check_sendable
from flyteplugins.hitl._forms.python_values import infer_type
from flyteplugins.hitl._forms.validation import InvalidValue
from flyteplugins.hitl.errors import InvalidParameter, UnsupportedType
from tests.support.shapes import Colour, Invoice, Item, Login, Rank
from tests.unit.answer_types import AnswerForm, is_same
from tests.unit.questions import fallback_json, initial_json


def spec(data_type: Any) -> Any:
    return AnswerForm(data_type).answer


def test_type_names() -> None:
    names = {
        int: "int",
        Optional[int]: "int | None",
        list[Item]: "list[Item]",
        Literal["a", 1]: "Literal['a', 1]",
        Annotated[int, Field(ge=1)]: "int",
        tuple[int, ...]: "tuple[int, ...]",
    }
    assert {data_type: spec_for(data_type, max_characters=9).name for data_type in names} == names


def test_nested_text_has_a_maximum_length() -> None:
    @dataclass
    class Deep:
        texts: list[dict[str, Optional[str]]]

    assert AnswerForm(Deep, max_characters=3).errors({"texts": [{"a": "abcd"}]}) == {
        "texts.0.a": "The text has 4 characters. The limit is 3. Shorten it."
    }


def test_errors_of_the_authors_validators() -> None:
    class Even(BaseModel):
        number: int

        @field_validator("number")
        @classmethod
        def is_even(cls, number: int) -> int:
            if number % 2:
                raise ValueError("An odd number can't be halved.")
            return number

    answer = AnswerForm(Even)

    assert answer.answer.needs_workflow
    with pytest.raises(InvalidValue, match="An odd number can't be halved") as caught:
        answer.get({"number": 3})
    assert caught.value.problems[0].path == ("number",)


class TestLabels:
    def test_list_or_dict(self) -> None:
        assert [each.label for each in AnswerForm(Rank, labels=("L", "H")).field().choices] == ["L", "H"]
        assert [each.label for each in AnswerForm(Rank, labels={Rank.LOW: "L"}).field().choices] == ["L", "High"]
        choices = AnswerForm(Literal["a", "b"], labels={"b": "B!"}).field().choices
        assert [each.label for each in choices] == ["a", "B!"]

    @pytest.mark.parametrize(
        ("data_type", "labels", "reason"),
        [
            (bool, "ab", "Pass 2 labels"),
            (bool, ("a",), "Pass 2 labels"),
            (bool, ("a", ""), "1 to 60 characters"),
            (bool, ("same", " same "), "'same' twice"),
            (Literal["a", "b"], {"c": "C"}, "'c', which is not one of the choices"),
            (int, ("a", "b"), r"`labels` is for `data_type=bool` and for choices"),
            (list[int], ("a", "b"), r"`labels` is for `data_type=bool` and for choices"),
        ],
    )
    def test_invalid_labels(self, data_type: Any, labels: object, reason: str) -> None:
        with pytest.raises(InvalidParameter, match=reason):
            AnswerForm(data_type, labels=labels)


class TestFallback:
    @pytest.mark.parametrize(
        ("data_type", "value", "stored"),
        [(bool, False, False), (float, 3, 3.0), (Decimal, Decimal("1.50"), "1.50"), (set[int], {3, 1, 2}, [1, 2, 3])],
    )
    def test_is_stored_as_json(self, data_type: Any, value: object, stored: Any) -> None:
        assert is_same(fallback_json(spec(data_type), value), stored)

    @pytest.mark.parametrize(("data_type", "value"), [(int, True), (bool, "true"), (str, 5), (Colour, "red")])
    def test_rejects_other_types(self, data_type: Any, value: object) -> None:
        with pytest.raises(InvalidParameter, match=f"asks for `{data_type.__name__}`.*leave `on_timeout` out"):
            fallback_json(spec(data_type), value)

    @pytest.mark.parametrize(("data_type", "value"), [(float, math.inf), (float, 10**400), (str, "\ud800")])
    def test_rejects_values_that_records_cannot_store(self, data_type: Any, value: object) -> None:
        with pytest.raises(InvalidParameter, match="on_timeout"):
            fallback_json(spec(data_type), value)

    def test_rejects_secrets(self) -> None:
        with pytest.raises(InvalidParameter, match="`on_timeout` contains a secret"):
            fallback_json(spec(Login), Login(user="ada", password=SecretStr("hunter2")))


class Total(BaseModel):
    lines: list[Item]
    first: Item | None = None

    @computed_field  # type: ignore[prop-decorator]  # As pydantic documents it.
    @property
    def sum(self) -> Decimal:
        return sum((line.total for line in self.lines), Decimal(0))


class TestInitial:
    def test_can_be_partial(self) -> None:
        initial = initial_json(spec(Invoice), {"number": "A-1", "items": [Item(name="Tea", price=Decimal("4.50"))]})

        assert initial == {
            "number": "A-1",
            "paid_on": None,
            "items": [{"name": "Tea", "price": "4.50", "quantity": 1}],
            "tags": [],
            "ship_to": None,
            "notes": {},
            "colour": "red",
        }, "has the defaults, but not the required field `due`"

    def test_leaves_out_computed_fields(self) -> None:
        item = Item(name="Tea", price=Decimal("4.50"))

        assert initial_json(spec(Total), Total(lines=[item], first=item)) == {
            "lines": [{"name": "Tea", "price": "4.50", "quantity": 1}],
            "first": {"name": "Tea", "price": "4.50", "quantity": 1},
        }

    @pytest.mark.parametrize(
        ("data_type", "value", "reason"),
        [
            (
                Invoice,
                {"items": [{"name": "Tea", "price": "a lot"}]},
                r"`initial` doesn't match `Invoice` at `items\.0\.price`: .*leave `initial` out",
            ),
            (Invoice, {"nmber": "A-1"}, r"at `nmber`: There is no such field\. Use `number`"),
            (int, "5", "`initial='5'` is a str, but the event asks for `int`"),
        ],
    )
    def test_errors_say_what_does_not_match(self, data_type: Any, value: object, reason: str) -> None:
        with pytest.raises(InvalidParameter, match=reason):
            initial_json(spec(data_type), value)

    @pytest.mark.parametrize("value", [Login(user="ada", password=SecretStr("hunter2")), {"password": "hunter2"}])
    def test_secrets_are_not_stored(self, value: Any) -> None:
        initial = initial_json(spec(Login), value)

        assert "hunter2" not in str(initial)
        assert isinstance(initial, dict)
        assert initial["password"] == ""


class Money:
    def __init__(self, amount: Decimal) -> None:
        if amount < 0:
            raise ValueError("Nobody owes us money.")
        self.amount = amount

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Money) and other.amount == self.amount

    def __hash__(self) -> int:
        return hash(self.amount)


class TestRegisteredType:
    @pytest.fixture
    def money(self, monkeypatch: pytest.MonkeyPatch) -> type[Money]:
        """Registers `Money` during the test."""
        monkeypatch.setitem(types.custom_types, Money, None)  # Removes it after the test.
        register(
            Money,
            shown_as=Annotated[Decimal, Field(decimal_places=2)],
            to_answer=lambda money: money.amount,
            from_answer=Money,
        )
        return Money

    def test_form_shows_the_other_type(self, money: type[Money]) -> None:
        answer = AnswerForm(money)

        assert (answer.answer.name, answer.field().kind) == ("Money", "decimal")
        assert answer.get("4.50") == Money(Decimal("4.50"))
        assert "Use at most 2" in answer.errors("4.505")[""]

    def test_values_are_converted(self, money: type[Money]) -> None:
        answer = AnswerForm(list[Money])

        assert initial_json(answer.answer, [Money(Decimal(1))]) == ["1"]
        assert answer.get(["1"]) == [Money(Decimal(1))]
        with pytest.raises(InvalidParameter, match="`on_timeout="):
            fallback_json(answer.answer, [Decimal(1)])

    def test_from_answer_can_reject(self, money: type[Money]) -> None:
        answer = AnswerForm(money)

        assert answer.answer.needs_workflow
        with pytest.raises(InvalidValue, match="Nobody owes us money"):
            answer.get("-1")

    def test_other_classes_are_not_supported(self) -> None:
        with pytest.raises(UnsupportedType, match=r"`data_type=Money` is not supported.*`hitl.register`"):
            AnswerForm(Money)

    @pytest.mark.parametrize(
        "arguments",
        [
            {"python_type": "Money", "to_answer": str, "from_answer": str},
            {"python_type": Money, "to_answer": str, "from_answer": 5},
        ],
    )
    def test_invalid_arguments(self, arguments: Any) -> None:
        with pytest.raises(InvalidParameter, match=r"`register` takes a class|must be functions"):
            register(arguments.pop("python_type"), shown_as=str, **arguments)


@with_config(ConfigDict(str_max_length=3))
class Payment(typing_extensions.TypedDict):
    payee: str
    amount: int

    @field_validator("amount")  # type: ignore[misc]
    @classmethod
    def _is_small(cls, amount: int) -> int:
        assert amount <= 100, "Too much"
        return amount


class Refund(Payment):
    pass


@pytest.mark.parametrize("data_type", [Payment, Refund])
def test_typed_dicts_keep_their_config_and_validators(data_type: Any) -> None:
    form = AnswerForm(data_type)

    assert form.get({"payee": "Ana", "amount": 100}) == {"payee": "Ana", "amount": 100}
    assert list(form.errors({"payee": "Mallory", "amount": 1})) == ["payee"]
    assert form.answer.needs_workflow
    with pytest.raises(InvalidValue, match="Too much"):
        form.get({"payee": "Ana", "amount": 101})


def test_rows_with_different_keys_do_not_get_a_field_for_every_key() -> None:
    rows = [{f"key {number}": date(2026, 1, 1) if number % 2 else 0} for number in range(100)]

    assert infer_type(rows) == list[dict[str, int | date]]


def test_an_integer_may_be_too_large_for_the_floats_next_to_it() -> None:
    value = {"day": date(2026, 1, 1), "sizes": [1.5, 10**400]}
    answer = spec(infer_type(value)).with_initial(value)

    assert answer.from_json(answer.initial.json) == value


def test_empty_rows_do_not_each_visit_the_members_of_a_full_one() -> None:
    def calls(empty_rows: int, members: int) -> int:
        full = {f"key {number}": "a" if number % 2 else 1 for number in range(members)}
        value = {"day": date(2026, 1, 1), "rows": [*[None] * empty_rows, full]}
        with cProfile.Profile() as profile:
            answer = spec(infer_type(value)).with_initial(value)
            check_sendable(answer.form(), answer.initial.json, max_bytes=1_000_000)
        return sum(each.callcount for each in profile.getstats())

    calls(1, 2)  # The first call imports modules.
    assert calls(200, 200) < 1.2 * (calls(200, 2) + calls(1, 200))


@pytest.mark.parametrize("marker", [typing_extensions.NotRequired, typing_extensions.Required])
def test_a_marked_member_can_be_a_typed_dict(marker: Any) -> None:
    typed_dict: Any = typing_extensions.TypedDict
    value = {"paid": [{"payee": "Ana", "amount": 1}]}

    assert AnswerForm(typed_dict("Order", {"paid": marker[list[Payment]]})).get(value) == value


def test_only_some_rows_may_have_a_nested_dict() -> None:
    rows = [{"id": 1, "paid": {"on": date(2026, 1, 1), "sum": 3}}, {"id": 2}]
    answer = spec(infer_type(rows)).with_initial(rows)

    assert answer.from_json(answer.initial.json) == rows


class Twig(typing.TypedDict):
    label: str
    twigs: list[Twig]


def test_recursive_typed_dicts_need_python_3_12() -> None:
    if sys.version_info >= (3, 12):
        assert AnswerForm(Twig).get({"label": "x", "twigs": []}) == {"label": "x", "twigs": []}
    else:
        for data_type in (Twig, list[Twig]):
            with pytest.raises(UnsupportedType, match=r"`Twig` contains itself.*Use a dataclass"):
                AnswerForm(data_type)


@pytest.mark.parametrize(
    ("data_type", "value", "advice"),
    [
        (dict[str, float], {"top": -math.inf}, "at `top`: .* finite number, or `None`"),
        (dict[int | None, int], {None: 1, 3: 2}, "`None` or NaN as a key. Replace"),
        (dict[None, int], {None: 1}, "`None` or NaN as a key. Replace"),
        (dict, {"a": {None: 1, "null": 2}}, "keys None and 'null' .* Rename one"),
        (dict, {1: 1, "1": 2}, "keys 1 and '1' .* Rename one"),
    ],
)
def test_initial_values_that_json_lacks_get_advice(data_type: Any, value: object, advice: str) -> None:
    with pytest.raises(InvalidParameter, match=advice):
        initial_json(spec(data_type), value)


@pytest.mark.parametrize(
    ("data_type", "value"), [(set[Any], [[1]]), (set[JsonValue], [[1]]), (re.Pattern, "a{99999999999}")]
)
def test_the_workflow_rejects_what_python_cannot_build(data_type: Any, value: Any) -> None:
    spec = AnswerForm(data_type).answer

    assert spec.needs_workflow
    with pytest.raises(InvalidValue):
        spec.from_json(value)
