"""The parameters of `approve`, `choose`, `choose_several` and `edit`."""

from __future__ import annotations

import enum
from datetime import datetime
from functools import partial
from typing import Any

import numpy as np
import polars as pl
import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl import _ask, testing
from flyteplugins.hitl.errors import InvalidParameter


class Size(enum.Enum):
    SMALL = "small"
    LARGE = "large"


@pytest.mark.parametrize(
    ("options", "things"),
    [
        ((1, 2.5, True), {"1": 1, "2.5": 2.5, "True": True}),
        ({"One": 1}, {"One": 1}),
        (np.array(["2026-01-31"], dtype="M8[ns]"), {"2026-01-31 00:00:00": datetime(2026, 1, 31)}),  # noqa: DTZ001
        (pl.Series(["a"]), {"a": "a"}),
        (Size, {"small": Size.SMALL, "large": Size.LARGE}),
        ([Size.SMALL], {"small": Size.SMALL}),
    ],
)
def test_every_option_has_a_label(options: Any, things: dict[str, Any]) -> None:
    assert _ask._by_label(options) == things


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ([], "empty"),
        ("abc", "isn't a list, dict or Enum"),
        (["a", "a"], "two options with the same label"),
        ({1: "a"}, "Labels must be non-empty text"),
    ],
)
def test_invalid_options_are_an_error(options: Any, message: str) -> None:
    with pytest.raises(InvalidParameter, match=message):
        _ask._by_label(options)


def test_none_can_be_the_default_option() -> None:
    with hitl.testing.answers({"choice": hitl.testing.never()}):
        assert hitl.choose("Which?", {"Small": 1, "Skip": None}, on_timeout=None) is None


def test_on_timeout_is_not_mistaken_for_an_equal_option() -> None:
    with testing.answers(lambda question: testing.never()):
        assert repr(hitl.choose("Which?", {"off": False, "zero": 0}, on_timeout=0)) == "0"


def test_at_least_cannot_exceed_the_number_of_options() -> None:
    with hitl.testing.answers({}), pytest.raises(InvalidParameter, match="at_least=3"):
        hitl.choose_several("Which?", ["a", "b"], at_least=3, at_most=5)


def test_the_only_option_cannot_be_chosen_twice() -> None:
    with pytest.raises(testing.WrongAnswer, match="at most 1"), testing.answers({"choice": ["a", "a"]}):
        hitl.choose_several("Which?", ["a"], name="choice", at_most=3)


@pytest.mark.parametrize(
    ("ask", "forbidden", "allowed", "values"),
    [(hitl.choose, "Europe", "Asia", ["eu", "ap"]), (hitl.choose_several, ["Europe"], ["Asia"], [["eu"], ["ap"]])],
)
def test_validate_gets_the_options_and_not_their_labels(
    ask: Any, forbidden: object, allowed: object, values: list[object]
) -> None:
    seen = []

    async def is_allowed(value: object) -> bool:
        seen.append(value)
        return value != values[0]

    with testing.answers({"region": testing.in_turn(testing.rejected(forbidden), allowed)}):
        assert ask("Where?", {"Europe": "eu", "Asia": "ap"}, name="region", validate=is_allowed) == values[1]
    assert seen == values


def test_a_number_is_answered_with_its_label() -> None:
    with pytest.raises(testing.WrongAnswer, match='Write it as "2"'), testing.answers({"choice": 2}):
        hitl.choose("How many?", [1, 2])
    with testing.answers({"choice": "2"}):
        assert hitl.choose("How many?", [1, 2]) == 2


def test_validate_must_take_the_choice() -> None:
    no_arguments: Any = lambda: True  # noqa: E731
    with testing.answers({}), pytest.raises(InvalidParameter, match="one argument"):
        hitl.choose("Which?", ["a"], validate=no_arguments)


def test_on_timeout_is_one_of_the_options() -> None:
    by_label = {"Small": 1, "Large": 2}
    one, several = (partial(_ask._with_fallback_label, by_label=by_label, several=each) for each in (False, True))

    assert one({"on_timeout": 2}) == {"on_timeout": "Large"}
    assert several({"on_timeout": [2, 1]}) == {"on_timeout": ["Large", "Small"]}
    assert one({"timeout_seconds": 3}) == {"timeout_seconds": 3}
    with pytest.raises(InvalidParameter, match="on_timeout=3"):
        one({"on_timeout": 3})


@pytest.mark.parametrize(
    ("value", "data_type"),
    [
        ([1, 2], list[int]),
        ({"a": 1, "b": 2}, dict[str, int]),
        ({"a": [1]}, dict),
        ({1: Size.SMALL}, dict[int, Size]),
        ([Size.SMALL, None], list[Size | None]),
    ],
)
def test_edit_infers_the_type(value: Any, data_type: Any) -> None:
    with testing.answers(lambda question: question.initial) as asked:
        assert _ask.edit(value, "Correct it.") == value

    assert asked["edit"].data_type == data_type


def test_an_invalid_reason_required_is_an_error() -> None:
    sometimes: Any = "sometimes"
    with pytest.raises(InvalidParameter, match="reason_required='sometimes'"):
        _ask.approve("x", reason_required=sometimes)


@pytest.mark.parametrize(("at_least", "at_most"), [(3, None), (2, 1), (-1, None)])
def test_impossible_limits_are_an_error(at_least: int, at_most: int | None) -> None:
    with pytest.raises(InvalidParameter, match="leave nothing to choose"):
        _ask.choose_several("x", ["a", "b"], at_least=at_least, at_most=at_most)


def test_a_bool_is_enough_as_the_default_of_an_approval() -> None:
    with testing.answers({"approval": testing.never()}):
        assert not _ask.approve("Ship it?", reason_required="reject", on_timeout=False)


def test_options_that_do_not_fit_on_a_page_are_rejected() -> None:
    with testing.answers({}), pytest.raises(InvalidParameter, match="too many fields or choices"):
        hitl.choose("Which one?", [f"{number}" + "'" * 99_000 for number in range(50)])
