"""`review` and `new_review`: items, suggestions, decisions and errors."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from pydantic import BaseModel, SecretStr

import flyteplugins.hitl as hitl
from flyteplugins.hitl._events import reviews
from flyteplugins.hitl._events.answers import Check
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.records import Fallback
from flyteplugins.hitl._workflow.runtime import current_runtime
from flyteplugins.hitl.errors import InvalidParameter, TooManyRequests
from tests.unit.questions import (
    FakeClock,
    create_request,
    credentials,
    review_question,
    save_decisions,
    submit_review,
)


class Invoice(BaseModel):
    """A record to correct."""

    customer: str
    total: float


@dataclass
class Point:
    """An item."""

    x: int
    y: int


class Opaque:
    """An item that can't be shown."""


@pytest.fixture(autouse=True)
def _own_store(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", str(tmp_path / "store"))
    # No app is needed to ask.
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", "http://127.0.0.1:9")
    monkeypatch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")


def ask(items: Any, **options: Any) -> hitl.Event[Any]:
    return hitl.new_review(items, **{"idempotency_key": "k", **options})


def finish(event: hitl.Event[Any], values: list[Any], **submission: Any) -> None:
    async def decide() -> None:
        service = current_runtime().service
        request = await service.request(event.request_id)
        await save_decisions(
            service, request, {number: value for number, value in enumerate(values) if value is not None}
        )
        await submit_review(service, request, **submission)

    asyncio.run(decide())


@pytest.mark.asyncio
async def test_no_decision_is_confirmed_after_a_submission_was_interrupted(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An app that shuts down cancels its requests, but their writes may still arrive."""

    async def interrupted(*_: object) -> None:
        raise asyncio.CancelledError

    question, _ = review_question(["a"])
    request = await create_request(service, question)
    await save_decisions(service, request, {0: True})
    monkeypatch.setattr(service, "answer", interrupted)
    with pytest.raises(asyncio.CancelledError):
        await submit_review(service, request)

    with pytest.raises(TooManyRequests, match="being submitted"):
        await save_decisions(service, request, {0: False})


def test_without_items_nobody_is_asked(tmp_path: Path) -> None:
    assert hitl.review([]) == []
    assert not (tmp_path / "store").exists()
    with pytest.raises(InvalidParameter, match="`items` is empty"):
        ask([])


def test_the_decisions_have_the_requested_type_and_order() -> None:
    records = [Invoice(customer=f"Firm {number}", total=number) for number in range(250)]
    event = ask(records, data_type=Invoice, initial=records)
    given = [{"customer": f"Firm {number}", "total": number + 0.5} for number in range(250)]
    finish(event, given)

    assert event.wait() == [Invoice(customer=f"Firm {number}", total=number + 0.5) for number in range(250)]


def test_the_outcome_has_the_changes_of_each_item() -> None:
    records = [{"customer": "A", "total": 1.0}, {"customer": "B", "total": 2.0}]
    event = ask(records, data_type=Invoice, initial=records)
    finish(event, [records[0], {"customer": "B", "total": 3.0}])

    (change,) = event.response().changes
    assert (change.path, change.before, change.after) == ("1.total", 2.0, 3.0)


@pytest.mark.parametrize(
    ("items", "options"),
    [(["a", "c"], {}), (["b", "a"], {}), (["a", "b"], {"initial": [True, False]}), (["a", "b"], {"data_type": int})],
)
def test_changed_items_suggestions_or_types_are_a_new_question(items: list[str], options: dict[str, Any]) -> None:
    assert ask(["a", "b"]).request_id != ask(items, **options).request_id


def test_supported_items() -> None:
    items = ["text", 1, 2.5, True, {"a": [1]}, Invoice(customer="A", total=1), Point(1, 2), ["a"], float("nan")]
    event = ask(items)

    async def kept() -> list[Any]:
        service = current_runtime().service
        review = (await service.request(event.request_id)).question.review
        assert review is not None
        return [item.shown for item in await service.review_items.items(review)]

    shown = asyncio.run(kept())
    assert shown[:8] == ["text", 1, 2.5, True, {"a": [1]}, {"customer": "A", "total": 1.0}, {"x": 1, "y": 2}, ["a"]]
    assert shown[8] == "NaN"


@pytest.mark.parametrize(
    ("items", "options", "message"),
    [
        ("text", {}, r"`items` is a str"),
        (range(10_001), {}, r"`items` has 10,001 items. The limit is 10,000"),
        ([1, 2, 3, Opaque()], {}, r"`items\[3\]=.*can't be shown"),
        (["a"], {"initial": [True, False]}, r"`initial` has 2 suggestions for 1 items"),
        (["a", "b"], {"initial": [True, "maybe"]}, r"The suggestion for `items\[1\]` is invalid"),
        (["a"], {"data_type": SecretStr}, r"contains a secret"),
        (["a"], {"data_type": bool | None, "allow_partial": True}, r"allows None as a decision"),
    ],
)
def test_an_error_names_the_parameter_or_item(items: Any, options: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidParameter, match=message):
        ask(items, **options)


def test_validate_gets_the_whole_list() -> None:
    def at_most_one(values: list[bool]) -> None:
        if sum(values) > 1:
            raise hitl.Invalid({"1": "Keep at most one."})

    async def play() -> tuple[list[bool], list[str]]:
        event = await hitl.new_review.aio(["a", "b"], validate=at_most_one, idempotency_key="k")
        service = current_runtime().service
        request = await service.request(event.request_id)
        waiting = asyncio.ensure_future(event.wait.aio())
        reasons = []
        for values in ([True, True], [True, False]):
            await save_decisions(service, request, dict(enumerate(values)))
            seen = (await service.progress.review_state(request.request_id)).number
            taken = await reviews.submit_review(service, request, await credentials(service, request), seen=seen)
            assert isinstance(taken, Check)
            number = taken.number
            while (found := await service.pending_answers(request).check(number)) is None or (  # noqa: ASYNC110
                found.is_open and not waiting.done()
            ):
                await asyncio.sleep(0.01)
            reasons += [error.reason for error in found.errors]
        return await waiting, reasons

    assert asyncio.run(play()) == ([True, False], ["Keep at most one."])


@pytest.mark.asyncio
async def test_decisions_of_an_unfinished_review_win_over_the_fallback(service: Service, clock: FakeClock) -> None:
    question, chunks = review_question(["a", "b"], allow_partial=True)
    await service.review_items.put(chunks)
    fallback = Fallback(value=[False, False])
    request = await create_request(service, question.model_copy(update={"on_timeout": fallback}), timeout_seconds=60)
    await save_decisions(service, request, {0: True})
    clock.advance(60)

    outcome = await service.settle(request)
    assert outcome is not None
    assert outcome.value == [True, None]
