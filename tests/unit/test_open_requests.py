"""Open requests are closed once nothing can wait for them anymore."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

import pytest

from flyteplugins.hitl._core.types import Channel
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.records import Request, Response
from flyteplugins.hitl._workflow import runtime
from flyteplugins.hitl._workflow.runtime import RequestTracker
from flyteplugins.hitl.errors import FieldError, StoreUnavailable
from tests.unit.questions import answer_request, create_request, question, submit_for_validation

GRACE = 0.05


class Holder:
    """Stands for an event."""


class Grace:
    """Collects background work, so that a test decides when it runs."""

    def __init__(self) -> None:
        self.waiting: list[Callable[[], Awaitable[None]]] = []
        self.submit = self.waiting.append

    async def passes(self) -> None:
        while self.waiting:
            await self.waiting.pop(0)()


@pytest.fixture
def grace(monkeypatch: pytest.MonkeyPatch) -> Grace:
    held = Grace()
    monkeypatch.setattr(runtime, "background", held)
    monkeypatch.setattr(runtime, "_GRACE_SECONDS", 0)
    return held


@pytest.fixture
def open_requests(service: Service) -> RequestTracker:
    """The open requests of the real service."""
    return RequestTracker(service)


async def outcome_soon(service: Service, request: Request) -> Response | None:
    end = time.monotonic() + 5
    while time.monotonic() < end:
        outcome = await service.response(request)
        if outcome is not None:
            return outcome
        await asyncio.sleep(0.02)
    return None


@pytest.mark.asyncio
async def test_open_requests_are_cancelled_at_exit(service: Service, open_requests: RequestTracker) -> None:
    holder = Holder()
    requests = [await create_request(service, question(name=name)) for name in ("one", "two")]
    for request in requests:
        open_requests.hold(holder, request)

    await open_requests.close_all()

    for request in requests:
        outcome = await service.response(request)
        assert outcome is not None
        assert (outcome.status, outcome.channel) == ("cancelled", Channel.RUN_ENDED)
        assert "run ended" in outcome.comment


@pytest.mark.asyncio
async def test_an_answer_is_kept_at_exit(service: Service, open_requests: RequestTracker) -> None:
    holder = Holder()
    request = await create_request(service)
    open_requests.hold(holder, request)
    outcome = await answer_request(service, request)

    await open_requests.close_all()

    assert await service.response(request) == outcome


class UnreachableService(Service):
    """A service whose store is unavailable."""

    attempts = 0

    async def end(self, request: Request) -> Response:
        self.attempts += 1
        raise StoreUnavailable("out of reach")


@pytest.mark.asyncio
async def test_an_unavailable_store_does_not_prevent_the_exit(service: Service) -> None:
    unreachable = UnreachableService(service.store, clock=service.clock)
    open_requests = RequestTracker(unreachable)
    holder = Holder()
    for name in ("one", "two"):
        open_requests.hold(holder, await create_request(service, question(name=name)))

    await open_requests.close_all()

    assert unreachable.attempts == 2


@pytest.mark.asyncio
async def test_a_hung_store_does_not_prevent_the_exit(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    class HangingService(Service):
        async def end(self, request: Request) -> Response:
            await asyncio.sleep(60)
            raise AssertionError

    monkeypatch.setattr(runtime, "_CLOSING_SECONDS", 0.1)
    open_requests = RequestTracker(HangingService(service.store, clock=service.clock))
    holder = Holder()
    open_requests.hold(holder, await create_request(service))

    await asyncio.wait_for(open_requests.close_all(), 5)


@pytest.mark.asyncio
async def test_a_request_is_cancelled_if_its_wait_is_cancelled_and_its_event_is_gone(
    service: Service, open_requests: RequestTracker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runtime, "_GRACE_SECONDS", GRACE)
    request = await create_request(service)
    holder = Holder()
    open_requests.hold(holder, request)
    open_requests.wait_cancelled(request)

    del holder

    outcome = await outcome_soon(service, request)
    assert outcome is not None
    assert (outcome.status, outcome.channel) == ("cancelled", Channel.RUN_ENDED)


@pytest.mark.asyncio
async def test_a_request_stays_open_while_its_event_exists(
    service: Service, open_requests: RequestTracker, grace: Grace
) -> None:
    """Such as `asyncio.wait_for(event.wait.aio(), 1)` in a loop."""
    request = await create_request(service)
    holder = Holder()
    open_requests.hold(holder, request)
    open_requests.wait_cancelled(request)

    await grace.passes()

    assert await service.response(request) is None
    del holder


@pytest.mark.asyncio
async def test_a_request_stays_open_while_another_event_of_it_exists(
    service: Service, open_requests: RequestTracker, grace: Grace
) -> None:
    request = await create_request(service)
    first, second = Holder(), Holder()
    open_requests.hold(first, request)
    open_requests.hold(second, request)
    open_requests.wait_cancelled(request)

    del first
    await grace.passes()
    assert await service.response(request) is None

    del second
    await grace.passes()
    assert await service.response(request) is not None


@pytest.mark.asyncio
async def test_a_canceled_caller_leaves_a_request_to_another_one_with_the_same_key(
    service: Service, open_requests: RequestTracker, grace: Grace
) -> None:
    request = await create_request(service)
    first, second = Holder(), Holder()
    open_requests.hold(first, request)
    open_requests.hold(second, request)

    open_requests.abandon(request, first)
    await grace.passes()
    assert await service.response(request) is None

    open_requests.abandon(request, second)
    await grace.passes()
    assert await service.response(request) is not None


@pytest.mark.asyncio
async def test_a_request_stays_open_if_a_retry_asks_again(
    service: Service, open_requests: RequestTracker, grace: Grace
) -> None:
    request = await create_request(service)
    holder = Holder()
    open_requests.hold(holder, request)
    open_requests.wait_cancelled(request)
    del holder

    taken_up = Holder()
    open_requests.hold(taken_up, request)
    await grace.passes()

    assert await service.response(request) is None

    # Nobody canceled a wait of this event.
    del taken_up
    await grace.passes()
    assert await service.response(request) is None


@pytest.mark.asyncio
async def test_a_request_with_an_unvalidated_answer_stays_open(service: Service, open_requests: RequestTracker) -> None:
    """The next run finds and validates the answer."""
    holder, request = Holder(), await create_request(service, question(int, is_validated=True))
    open_requests.hold(holder, request)
    given = await submit_for_validation(service, request, 3)

    await open_requests.close_all()
    assert await service.response(request) is None

    await service.pending_answers(request).record_verdict(given.number, [FieldError(field="value", reason="Odd.")])
    await open_requests.close_all()
    outcome = await service.response(request)
    assert outcome is not None
    assert outcome.channel is Channel.RUN_ENDED
