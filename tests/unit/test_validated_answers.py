"""Answers that the workflow validates, while processes crash, restart and run at the same time."""

from __future__ import annotations

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

import pytest
from pydantic import JsonValue

from flyteplugins.hitl._core.types import Status
from flyteplugins.hitl._events.answers import HEARTBEAT_SECONDS, Check
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._events.waiter import CheckAnswer, Waiter
from flyteplugins.hitl._storage.records import RecordT, Request, Response
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.errors import (
    DeadlinePassed,
    FieldError,
    InvalidAnswer,
    RequestClosed,
    StoreUnavailable,
    TooManyRequests,
)
from tests.unit.questions import FakeClock, create_request, question, submit_for_validation

pytestmark = pytest.mark.asyncio

HOUR = 3600.0
SHORT = 0.02

HOURS = question(int, name="hours", prompt="How many hours?", is_validated=True)


class Restarts:
    """Uses a new service for each call, as if the process had restarted. So nothing depends on its memory."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.clock = FakeClock()

    def service(self) -> Service:
        return Service(Store.at(self.url), clock=self.clock)

    async def ask(self) -> Request:
        return await create_request(self.service(), HOURS)

    async def submit(self, request: Request, value: object, **submission: object) -> Check:
        return await submit_for_validation(self.service(), request, value, **submission)

    async def check(self, request: Request, number: int) -> Check:
        found = await self.service().pending_answers(request).check(number)
        assert found is not None
        return found

    async def until_validating(self, request: Request, number: int) -> Check:
        """Waits until the workflow reports that it is validating an answer."""
        return await self._until(request, number, lambda check: check.state == "checking")

    async def _until(self, request: Request, number: int, condition: Callable[[Check], bool]) -> Check:
        for _ in range(2000):
            check = await self.check(request, number)
            if condition(check):
                return check
            await asyncio.sleep(0.01)
        raise AssertionError(f"The answer is still {check.state}.")

    async def wait(self, request: Request, check: CheckAnswer, interval: float = SHORT) -> Response:
        return await asyncio.wait_for(Waiter(self.service()).outcome(request, interval, check), 20)

    @asynccontextmanager
    async def waiting(
        self, request: Request, check: CheckAnswer, interval: float = SHORT
    ) -> AsyncIterator[asyncio.Task[Response]]:
        """A workflow that waits until the block ends, and then is killed."""
        task = asyncio.create_task(Waiter(self.service()).outcome(request, interval, check))
        try:
            yield task
        finally:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task


@pytest.fixture
def restarts(local_store: str) -> Restarts:
    return Restarts(local_store)


class Even:
    """Accepts even numbers, and records which answers it validated."""

    def __init__(self) -> None:
        self.validated: list[JsonValue] = []

    async def __call__(self, answer: Response) -> Sequence[FieldError]:
        value = answer.value
        self.validated.append(value)
        assert isinstance(value, int)
        return [] if value % 2 == 0 else [FieldError(field="value", reason=f"{value} is odd.")]


class Endless:
    """Never returns. Reports when it starts and when it is canceled."""

    def __init__(self) -> None:
        self.started = asyncio.Event()
        self.canceled = asyncio.Event()

    async def __call__(self, answer: Response) -> Sequence[FieldError]:
        self.started.set()
        try:
            await asyncio.Event().wait()
        finally:
            self.canceled.set()
        return []


# Rejecting and accepting


async def test_answers_are_validated_in_order_until_one_is_accepted(
    restarts: Restarts,
) -> None:
    request, check = await restarts.ask(), Even()
    for value in (1, 3, 8, 6, 5):
        await restarts.submit(request, value)

    assert (await restarts.wait(request, check)).value == 8
    assert check.validated == [1, 3, 8]
    with pytest.raises(RequestClosed, match="first answer counts"):
        await restarts.submit(request, 6)


# Crashes


async def test_the_next_attempt_validates_an_answer_after_a_crash(
    restarts: Restarts,
) -> None:
    request, endless = await restarts.ask(), Endless()
    given = await restarts.submit(request, 4)
    async with restarts.waiting(request, endless):
        await asyncio.wait_for(endless.started.wait(), 20)
    await asyncio.wait_for(endless.canceled.wait(), 20)
    assert (await restarts.check(request, given.number)).verdict is None

    assert await restarts.wait(request, Even()) == given.response


async def accept_and_crash(restarts: Restarts, request: Request) -> Check:
    """Stores the verdict but not the response, like a workflow that is killed in between."""
    given = await restarts.submit(request, 4)
    assert (await restarts.service().pending_answers(request).record_verdict(given.number, ())).accepted
    assert await restarts.service().response(request) is None
    return given


async def test_an_accepted_answer_is_not_validated_again_after_a_crash(
    restarts: Restarts,
) -> None:
    request, check = await restarts.ask(), Even()
    given = await accept_and_crash(restarts, request)

    assert await restarts.wait(request, check) == given.response
    assert check.validated == []


async def test_a_verdict_never_changes(restarts: Restarts) -> None:
    request, check = await restarts.ask(), Even()
    given = await restarts.submit(request, 4)
    pending_answers = restarts.service().pending_answers(request)
    await pending_answers.record_verdict(given.number, [FieldError(field="value", reason="Not today.")])

    assert not (await pending_answers.record_verdict(given.number, ())).accepted
    async with restarts.waiting(request, check) as workflow:
        later = await restarts.submit(request, 6)
        assert await asyncio.wait_for(workflow, 20) == later.response
    assert check.validated == [6]


async def random_verdict(answer: Response) -> Sequence[FieldError]:
    await asyncio.sleep(random.uniform(0, 0.01))
    return [] if random.random() < 0.3 else [FieldError(field="value", reason="Bad luck.")]


@pytest.mark.parametrize("seed", range(2))
async def test_simultaneous_attempts_agree_on_the_verdicts(restarts: Restarts, seed: int) -> None:
    random.seed(seed)
    request = await restarts.ask()
    attempts = [asyncio.create_task(restarts.wait(request, random_verdict)) for _ in range(3)]
    given: list[Check] = []
    while not any(attempt.done() for attempt in attempts):
        with contextlib.suppress(RequestClosed):
            given.append(await restarts.submit(request, len(given)))
    outcomes = await asyncio.gather(*attempts)

    states = [(await restarts.check(request, check.number)).state for check in given]
    winner = states.index("accepted")
    assert states[:winner] == ["rejected"] * winner
    assert set(states[winner + 1 :]) <= {"pending", "checking"}
    assert outcomes == [given[winner].response] * 3


async def test_an_error_in_the_function_ends_the_wait_but_keeps_the_answer(
    restarts: Restarts, caplog: pytest.LogCaptureFixture
) -> None:
    async def broken(answer: Response) -> Sequence[FieldError]:
        raise KeyError("price")

    request = await restarts.ask()
    given = await restarts.submit(request, 4)
    with pytest.raises(KeyError, match="price"):
        await restarts.wait(request, broken)

    assert (await restarts.check(request, given.number)).verdict is None
    assert "“hours”. The answer is kept" in caplog.text
    assert await restarts.wait(request, Even()) == given.response


class FailsOnce(Store):
    """A store that can't be reached when the first verdict is written."""

    has_failed = False

    async def create(self, path: str, record: RecordT) -> tuple[RecordT, bool]:
        if path.startswith("verdicts/") and not self.has_failed:
            self.has_failed = True
            raise StoreUnavailable("The store is down.")
        return await super().create(path, record)


async def test_saving_a_verdict_is_retried_without_validating_again(restarts: Restarts) -> None:
    request, check, store = await restarts.ask(), Even(), FailsOnce.at(restarts.url)
    given = await restarts.submit(request, 4)

    watch = Waiter(Service(store, clock=restarts.clock))
    assert await asyncio.wait_for(watch.outcome(request, SHORT, check), 20) == given.response
    assert isinstance(store, FailsOnce)
    assert store.has_failed
    assert check.validated == [4]


# Resending


async def test_an_answer_sent_many_times_at_once_is_stored_once(restarts: Restarts) -> None:
    request = await restarts.ask()
    for value in range(3):
        await restarts.submit(request, value)
    sent = [restarts.submit(request, 3, idempotency_key="k") for _ in range(5)]
    sent += [restarts.submit(request, number) for number in range(10, 15)]
    checks = await asyncio.gather(*sent)

    assert len({check.number for check in checks[:5]}) == 1
    assert {check.number for check in checks} == set(range(3, 9))


async def test_the_rate_of_answers_is_limited(local_store: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("flyteplugins.hitl._events.answers.UNTHROTTLED_ANSWERS", 10)
    monkeypatch.setattr("flyteplugins.hitl._events.answers._TURN_SECONDS", 0.05)
    restarts = Restarts(local_store)
    request = await restarts.ask()
    for number in range(10):
        await restarts.submit(request, 1, idempotency_key=f"k{number}")

    sent = (restarts.submit(request, number) for number in range(20))
    results = await asyncio.gather(*sent, return_exceptions=True)
    numbers = sorted(result.number for result in results if isinstance(result, Check))
    assert numbers == list(range(10, 10 + len(numbers)))
    assert [type(result) for result in results].count(TooManyRequests) == 20 - len(numbers) > 0
    assert (await restarts.submit(request, 1, idempotency_key="k5")).number == 5
    assert (await restarts.submit(request, 2)).number == 10 + len(numbers)


async def test_a_key_belongs_to_its_answer_even_if_that_was_not_saved(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, another answer with the same key would make the workflow validate the first one."""
    restarts = Restarts(local_store)
    request = await restarts.ask()
    with monkeypatch.context() as patched:
        patched.setattr("flyteplugins.hitl._events.answers.UNTHROTTLED_ANSWERS", 0)
        patched.setattr("flyteplugins.hitl._events.answers._MAX_TURNS", 0)
        with pytest.raises(TooManyRequests):
            await restarts.submit(request, 3, idempotency_key="k")

    with pytest.raises(InvalidAnswer):
        await restarts.submit(request, 4, idempotency_key="k")
    assert await restarts.service().latest_check(request) is None
    assert (await restarts.submit(request, 3, idempotency_key="k")).number == 0


# Deadlines


async def test_no_new_answers_after_the_deadline_while_validating(restarts: Restarts) -> None:
    request = await restarts.ask()
    given = await restarts.submit(request, 4, idempotency_key="k")
    restarts.clock.advance(HOUR)

    with pytest.raises(DeadlinePassed, match="still checking") as raised:
        await restarts.submit(request, 6)
    assert raised.value.response is None
    assert await restarts.submit(request, 4, idempotency_key="k") == given


async def test_times_out_when_the_last_answer_is_rejected_after_the_deadline(restarts: Restarts) -> None:
    request, check = await restarts.ask(), Even()
    await restarts.submit(request, 3)
    await restarts.submit(request, 5)
    restarts.clock.advance(HOUR)

    assert (await restarts.wait(request, check)).status == "timed_out"
    assert check.validated == [3, 5]
    assert await restarts.service().status(request) is Status.TIMED_OUT


async def test_the_fallback_is_not_validated(restarts: Restarts) -> None:
    content = question(int, on_timeout=7, is_validated=True)
    request, check = await create_request(restarts.service(), content), Even()
    restarts.clock.advance(HOUR)

    outcome = await restarts.wait(request, check)
    assert (outcome.status, outcome.value) == ("timed_out", 7)
    assert check.validated == []


async def test_no_answer_after_the_deadline_even_if_the_apps_clock_is_slow(restarts: Restarts) -> None:
    """The workflow has already closed the log, while the app's clock is still before the deadline."""
    request = await restarts.ask()
    assert await restarts.service().pending_answers(request).close()

    with pytest.raises(DeadlinePassed):
        await restarts.submit(request, 4)
    assert await restarts.service().latest_check(request) is None


@pytest.mark.parametrize("number", range(0, 12, 3))
async def test_an_answer_at_the_deadline_is_either_stored_or_too_late(restarts: Restarts, number: int) -> None:
    """The answer and the deadline compete for the same entry of the log."""
    request, closing = await restarts.ask(), restarts.service()
    pending_answers = restarts.service().pending_answers(request)
    response = (await submit_for_validation(restarts.service(), await other_request(restarts), 4)).response
    response = response.model_copy(update={"request_id": request.request_id})

    async def close() -> bool:
        await asyncio.sleep(number * 0.0005)
        return await closing.pending_answers(request).close()

    check, is_closed = await asyncio.gather(pending_answers.add(response, is_in_time=True), close())

    assert (check is None) == is_closed
    assert await closing.pending_answers(request).close() == is_closed


async def other_request(restarts: Restarts) -> Request:
    return await create_request(restarts.service(), question(int, name="other", is_validated=True))


# Other outcomes


async def test_canceling_stops_a_function_that_never_returns(
    restarts: Restarts, caplog: pytest.LogCaptureFixture
) -> None:
    request, endless = await restarts.ask(), Endless()
    given = await restarts.submit(request, 4)
    async with restarts.waiting(request, endless) as workflow:
        await asyncio.wait_for(endless.started.wait(), 20)
        await restarts.service().cancel(request, "not needed")
        assert (await asyncio.wait_for(workflow, 20)).status == "cancelled"
        await asyncio.wait_for(endless.canceled.wait(), 20)
    assert (await restarts.check(request, given.number)).verdict is None
    assert "failed" not in caplog.text


async def test_canceling_wins_against_an_accepted_answer_without_a_response(restarts: Restarts) -> None:
    request = await restarts.ask()
    await accept_and_crash(restarts, request)
    await restarts.service().cancel(request, "not needed")

    assert (await restarts.wait(request, Even())).status == "cancelled"


async def test_shows_that_an_answer_is_validated_only_while_the_workflow_runs(restarts: Restarts) -> None:
    request, endless = await restarts.ask(), Endless()
    given = await restarts.submit(request, 4)
    async with restarts.waiting(request, endless):
        await restarts.until_validating(request, given.number)
    restarts.clock.advance(5 * HEARTBEAT_SECONDS)

    assert (await restarts.check(request, given.number)).state == "pending"
