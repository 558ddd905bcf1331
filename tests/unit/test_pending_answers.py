"""The function given as `validate=`: what it may return and raise, and where it runs."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import threading
import time
from collections.abc import Mapping, Sequence
from typing import Any

import pytest
from pydantic import BaseModel, TypeAdapter

from flyteplugins.hitl._events.answers import (
    MAX_ERRORS,
    MAX_FIELD_CHARACTERS,
    MAX_REASON_CHARACTERS,
    NO_REASON,
    Validate,
    run_validator,
)
from flyteplugins.hitl.errors import FieldError, Invalid, InvalidAnswer, InvalidParameter, StoreUnavailable

pytestmark = pytest.mark.asyncio


async def reasons_of(validate: Validate, value: object = 3) -> list[tuple[str, str]]:
    return [(error.field, error.reason) for error in await run_validator(validate, value)]


def returning(result: object) -> Validate:
    return lambda value: result


def raising(error: BaseException) -> Validate:
    def validate(value: object) -> None:
        raise error

    return validate


def as_async(validate: Validate) -> Validate:
    async def run(value: object) -> object:
        return validate(value)

    return run


WHOLE = "value"

RESULTS: tuple[tuple[object, list[tuple[str, str]]], ...] = (
    (None, []),
    (True, []),
    ((), []),
    (False, [(WHOLE, NO_REASON)]),
    ("", [(WHOLE, NO_REASON)]),
    ({"price": " "}, [("value.price", NO_REASON)]),
    ("  Too high.\n", [(WHOLE, "Too high.")]),
    (("Too high.",), [(WHOLE, "Too high.")]),
    ({"price": "Too high."}, [("value.price", "Too high.")]),
    ({"": "No.", "value": "Not at all."}, [(WHOLE, "No."), (WHOLE, "Not at all.")]),
)


@pytest.mark.parametrize("wrapped", [lambda validate: validate, as_async], ids=["plain", "async"])
@pytest.mark.parametrize(("result", "expected"), RESULTS, ids=repr)
async def test_returned_values(result: object, expected: list[tuple[str, str]], wrapped: Any) -> None:
    assert await reasons_of(wrapped(returning(result))) == expected


class Order(BaseModel):
    price: float
    items: list[int]


def as_pydantic_would(value: object) -> None:
    TypeAdapter(Order).validate_python({"price": "much", "items": [1, "two"]})


REJECTIONS: tuple[tuple[Validate, list[tuple[str, str]]], ...] = (
    (raising(ValueError("Too high.")), [(WHOLE, "Too high.")]),
    (raising(AssertionError("Too high.")), [(WHOLE, "Too high.")]),
    (raising(Invalid("Too high.")), [(WHOLE, "Too high.")]),
    (raising(Invalid({"price": "Too high."})), [("value.price", "Too high.")]),
    (raising(InvalidAnswer(FieldError(field="value.price", reason="Odd."))), [("value.price", "Odd.")]),
    (
        as_pydantic_would,
        [
            ("value.price", "Input should be a valid number, unable to parse string as a number"),
            ("value.items.1", "Input should be a valid integer, unable to parse string as an integer"),
        ],
    ),
)


@pytest.mark.parametrize("wrapped", [lambda validate: validate, as_async], ids=["plain", "async"])
@pytest.mark.parametrize(("validate", "expected"), REJECTIONS)
async def test_raised_reasons(validate: Validate, expected: list[tuple[str, str]], wrapped: Any) -> None:
    assert await reasons_of(wrapped(validate)) == expected


@pytest.mark.parametrize("result", [5, [1], {"price": 5}])
async def test_invalid_return_values(result: object) -> None:
    with pytest.raises(TypeError, match=r"(?s)`validate=` returned .*Return None or True to accept, False"):
        await run_validator(returning(result), 3)


@pytest.mark.parametrize(
    "error",
    [KeyError("price"), StoreUnavailable("The store is away."), InvalidParameter("`name` is empty.")],
    ids=repr,
)
@pytest.mark.parametrize("wrapped", [lambda validate: validate, as_async], ids=["plain", "async"])
async def test_other_errors_are_not_rejections(error: Exception, wrapped: Any) -> None:
    with pytest.raises(type(error)) as raised:
        await run_validator(wrapped(raising(error)), 3)

    assert raised.value is error


@pytest.mark.parametrize("error", [SystemExit(3), StopIteration()], ids=repr)
async def test_errors_that_would_stop_the_event_loop_are_wrapped(error: BaseException) -> None:
    with pytest.raises(RuntimeError, match=type(error).__name__) as raised:
        await run_validator(raising(error), 3)

    assert raised.value.__cause__ is error


class Checker:
    """A callable object."""

    def __init__(self) -> None:
        self.threads: list[threading.Thread] = []

    async def __call__(self, value: object) -> str:
        self.threads.append(threading.current_thread())
        return "No."

    def plain(self, value: object) -> str:
        self.threads.append(threading.current_thread())
        return "No."


async def test_async_functions_run_on_the_event_loop() -> None:
    checker = Checker()
    for validate in (checker, checker.__call__, functools.partial(Checker.__call__, checker)):
        assert await reasons_of(validate) == [(WHOLE, "No.")]

    assert checker.threads == [threading.current_thread()] * 3


async def test_plain_functions_do_not_block_the_event_loop() -> None:
    ticks = 0

    async def tick() -> None:
        nonlocal ticks
        while True:
            await asyncio.sleep(0.01)
            ticks += 1

    ticking = asyncio.create_task(tick())
    await run_validator(lambda value: time.sleep(0.3), 3)
    ticking.cancel()

    assert ticks > 5


async def test_slow_functions_do_not_block_other_threads() -> None:
    release = threading.Event()
    checks = [asyncio.create_task(run_validator(lambda value: release.wait(20), 3)) for _ in range(64)]
    try:
        assert await asyncio.wait_for(asyncio.to_thread(lambda: "free"), 10) == "free"
    finally:
        release.set()
    await asyncio.gather(*checks)


async def test_plain_functions_see_context_variables() -> None:
    variable: contextvars.ContextVar[str] = contextvars.ContextVar("variable", default="")
    variable.set("seen")

    assert await reasons_of(lambda value: variable.get()) == [(WHOLE, "seen")]


def many(count: int) -> Sequence[str]:
    return [f"reason {number}" for number in range(count)]


async def test_many_or_long_reasons_are_cut_off() -> None:
    [*errors, last] = await reasons_of(returning(many(MAX_ERRORS + 7)))
    assert len(errors) == MAX_ERRORS
    assert last == (WHOLE, "There are 7 more errors.")

    long: Mapping[str, str] = {"f" * 5000: "r" * 100_000}
    [(field, reason)] = await reasons_of(returning(long))
    assert len(field) == MAX_FIELD_CHARACTERS + 1
    assert len(reason) == MAX_REASON_CHARACTERS + 1


@pytest.mark.parametrize("reasons", [5, {"a": 5}])
async def test_invalid_rejects_other_types(reasons: Any) -> None:
    with pytest.raises(TypeError, match=r"reason|must be paths"):
        Invalid(reasons)


async def test_very_many_errors_of_a_model_are_only_counted() -> None:
    [error] = await run_validator(TypeAdapter(list[int]).validate_python, ["x"] * 20_000)

    assert error.reason == "It has 20,000 errors."
