"""Invalid parameters of `new_event`: each error names the parameter and how to fix it."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl._workflow.requests import validate_callback
from flyteplugins.hitl.errors import InvalidParameter

PARAMETERS = ("name", "prompt", "scope", "timeout_seconds", "poll_interval_seconds", "idempotency_key", "validate")


def ask(**parameters: Any) -> hitl.Event[Any]:
    name = parameters.pop("name", "deploy")
    with hitl.testing.answers({"*": True}):
        return hitl.new_event(name, bool, **parameters)


@pytest.mark.parametrize(
    ("parameter", "value"),
    [(parameter, value) for parameter in PARAMETERS for value in (b"bytes", [], {}, object(), True, 1j)],
)
def test_the_wrong_type_is_an_error(parameter: str, value: object) -> None:
    with pytest.raises(InvalidParameter, match=f"^`{parameter}="):
        ask(**{parameter: value})


@pytest.mark.parametrize("name", ["", " "])
def test_a_blank_name_is_an_error(name: str) -> None:
    with pytest.raises(InvalidParameter, match=r"`name` is empty.*such as"):
        ask(name=name)


@pytest.mark.parametrize(("parameter", "limit"), [("name", 200), ("prompt", 50_000), ("idempotency_key", 200)])
def test_text_has_a_maximum_length(parameter: str, limit: int) -> None:
    ask(**{parameter: "x" * limit})
    with pytest.raises(InvalidParameter, match=f"has {limit + 1:,} characters. The limit is {limit:,}"):
        ask(**{parameter: "x" * (limit + 1)})


@pytest.mark.parametrize("parameter", ["name", "prompt", "idempotency_key"])
@pytest.mark.parametrize("text", ["\ud800"])
def test_invalid_unicode_is_an_error_with_its_position(parameter: str, text: str) -> None:
    with pytest.raises(InvalidParameter, match=f"`{parameter}` contains half .* position {len(text) - 1}"):
        ask(**{parameter: text})


@pytest.mark.parametrize("scope", ["global", None])
def test_only_the_run_scope_is_supported(scope: object) -> None:
    with pytest.raises(InvalidParameter, match=r'`scope=.*Write `scope="run"`'):
        ask(scope=scope)


@pytest.mark.parametrize(
    ("given_time", "seconds"),
    [(3600, 3600.0), (timedelta(minutes=2), 120.0)],
)
def test_times_are_seconds_or_timedeltas(given_time: object, seconds: float) -> None:
    event = ask(timeout_seconds=given_time, poll_interval_seconds=given_time)

    assert event.deadline == event.response().asked_at + timedelta(seconds=seconds)
    assert event.poll_interval_seconds == seconds
    assert type(event.poll_interval_seconds) is float


@pytest.mark.parametrize(
    "given_time",
    [0, -1, math.nan, 10**400, timedelta(0), timedelta.max],
    ids=repr,
)
@pytest.mark.parametrize("parameter", ["timeout_seconds", "poll_interval_seconds"])
def test_an_impossible_time_is_an_error(parameter: str, given_time: object) -> None:
    with pytest.raises(InvalidParameter, match=f"`{parameter}=.*Pass a positive number of seconds"):
        ask(**{parameter: given_time})


def test_an_idempotency_key_is_optional_but_not_empty() -> None:
    ask(idempotency_key=None)
    with pytest.raises(InvalidParameter, match="`idempotency_key` is empty"):
        ask(idempotency_key="")


class CalledAsync:
    """Its instances can be called."""

    async def __call__(self, value: object) -> None: ...

    def method(self, value: object, *, limit: int = 3) -> None: ...


@pytest.mark.parametrize(
    "validate",
    [lambda value: None, lambda value, limit=3: None, lambda *values: None, CalledAsync(), CalledAsync().method, max],
    ids=["plain", "default", "any", "object", "method", "in C"],
)
def test_validate_takes_any_callable_with_one_argument(validate: Callable[..., object]) -> None:
    assert validate_callback("validate", validate, "the answer") is validate


@pytest.mark.parametrize(
    "validate",
    [lambda: None, lambda value, limit: None, lambda value, *, limit: None, CalledAsync.method],
    ids=["none", "two", "keyword", "unbound"],
)
def test_validate_with_other_parameters_is_an_error(validate: Callable[..., object]) -> None:
    with pytest.raises(InvalidParameter, match=r"^`validate=.* can't be called with the answer alone: .*one argument"):
        validate_callback("validate", validate, "the answer")
