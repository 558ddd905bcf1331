"""Invalid parameters of `new_event`: each error names the parameter and how to fix it."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from flyteplugins.hitl._workflow.requests import (
    MAX_NAME_CHARACTERS,
    MAX_PROMPT_CHARACTERS,
    validate_callback,
    validate_interval,
    validate_key,
    validate_name,
    validate_prompt,
    validate_scope,
    validate_timeout,
)
from flyteplugins.hitl.errors import InvalidParameter

CHECKS: dict[str, Callable[[Any], object]] = {
    "name": validate_name,
    "prompt": validate_prompt,
    "scope": validate_scope,
    "timeout_seconds": validate_timeout,
    "poll_interval_seconds": validate_interval,
    "idempotency_key": validate_key,
    "validate": lambda value: validate_callback("validate", value, "the answer"),
}


@pytest.mark.parametrize(
    ("parameter", "value"),
    [(parameter, value) for parameter in CHECKS for value in (b"bytes", [], {}, object(), True, 1j)],
)
def test_the_wrong_type_is_an_error(parameter: str, value: object) -> None:
    with pytest.raises(InvalidParameter, match=f"^`{parameter}="):
        CHECKS[parameter](value)


@pytest.mark.parametrize("name", ["", " "])
def test_a_blank_name_is_an_error(name: str) -> None:
    with pytest.raises(InvalidParameter, match=r"`name` is empty.*such as"):
        validate_name(name)


@pytest.mark.parametrize(
    ("check", "limit"),
    [
        (validate_name, MAX_NAME_CHARACTERS),
        (validate_prompt, MAX_PROMPT_CHARACTERS),
        (validate_key, MAX_NAME_CHARACTERS),
    ],
)
def test_text_has_a_maximum_length(check: Callable[[object], object], limit: int) -> None:
    assert check("x" * limit) == "x" * limit
    with pytest.raises(InvalidParameter, match=f"has {limit + 1:,} characters. The limit is {limit:,}"):
        check("x" * (limit + 1))


@pytest.mark.parametrize("parameter", ["name", "prompt", "idempotency_key"])
@pytest.mark.parametrize("text", ["\ud800"])
def test_invalid_unicode_is_an_error_with_its_position(parameter: str, text: str) -> None:
    with pytest.raises(InvalidParameter, match=f"`{parameter}` contains half .* position {len(text) - 1}"):
        CHECKS[parameter](text)


@pytest.mark.parametrize("scope", ["global", None])
def test_only_the_run_scope_is_supported(scope: object) -> None:
    with pytest.raises(InvalidParameter, match=r'`scope=.*Write `scope="run"`'):
        validate_scope(scope)


@pytest.mark.parametrize(
    ("given_time", "seconds"),
    [(3600, 3600.0), (timedelta(minutes=2), 120.0)],
)
@pytest.mark.parametrize("check", [validate_timeout, validate_interval])
def test_times_are_seconds_or_timedeltas(check: Callable[[object], float], given_time: object, seconds: float) -> None:
    assert check(given_time) == seconds
    assert type(check(given_time)) is float


@pytest.mark.parametrize(
    "given_time",
    [0, -1, math.nan, 10**400, timedelta(0), timedelta.max],
    ids=repr,
)
@pytest.mark.parametrize("parameter", ["timeout_seconds", "poll_interval_seconds"])
def test_an_impossible_time_is_an_error(parameter: str, given_time: object) -> None:
    with pytest.raises(InvalidParameter, match=f"`{parameter}=.*Pass seconds above zero"):
        CHECKS[parameter](given_time)


def test_an_idempotency_key_is_optional_but_not_empty() -> None:
    assert validate_key(None) is None
    assert validate_key("order-17") == "order-17"
    with pytest.raises(InvalidParameter, match="`idempotency_key` is empty"):
        validate_key("")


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
