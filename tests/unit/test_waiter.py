"""Waiting for answers: what it costs, and how soon an answer is noticed. Most tests run in virtual time."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Coroutine
from datetime import timedelta
from typing import Any

import pytest

from flyteplugins.hitl._core.concurrency import run_sync
from flyteplugins.hitl._events.history import RequestHistory
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._events.waiter import LONGEST_INTERVAL, POLL_SECONDS, Wait, Waiter
from flyteplugins.hitl._storage.records import Origin, Request, Response
from tests.unit.fake_stores import SameLoop, SimulatedBackend, VirtualClock, in_virtual_time, simulated_service
from tests.unit.questions import ORIGIN, FakeClock, answer_request, create_request, question

INTERVAL = 5.0


class Simulation:
    """One process that waits and another that answers, over one store."""

    def __init__(self, *, latency: float = 0.0) -> None:
        self.backend = SimulatedBackend(latency=latency)
        self.workflow = simulated_service(self.backend)
        self.app = simulated_service(self.backend)
        self.waiter = Waiter(self.workflow, SameLoop(), reads_on=SameLoop())
        self.waits: dict[str, asyncio.Task[Response]] = {}
        self.ended: dict[str, float] = {}
        self._earlier = RequestHistory()

    async def ask(self, number: int = 0, *, origin: Origin = ORIGIN, timeout_seconds: float | None = None) -> Request:
        content = question(int, name=f"number {number}")
        return await create_request(
            self.workflow, content, origin=origin, timeout_seconds=timeout_seconds, earlier=self._earlier
        )

    def wait(self, request: Request, interval: float = INTERVAL) -> asyncio.Task[Response]:
        async def waited() -> Response:
            response = await self.waiter.outcome(request, interval)
            self.ended[request.request_id] = now()
            return response

        self.waits[request.request_id] = task = asyncio.get_running_loop().create_task(waited())
        return task

    async def waiting(self, count: int, interval: float = INTERVAL) -> list[Request]:
        """Asks several questions from one task, and waits for them."""
        requests = [await self.ask(number) for number in range(count)]
        for request in requests:
            self.wait(request, interval)
        await asyncio.sleep(2 * INTERVAL)
        return requests

    async def answer(self, request: Request) -> float:
        """Answers, and returns how many seconds later the workflow continued."""
        sent = now()
        given = await answer_request(self.app, request, "7")
        assert await asyncio.wait_for(self.waits[request.request_id], 10_000) == given
        return self.ended[request.request_id] - sent

    async def requests_during(self, seconds: float) -> int:
        self.backend.requests.clear()
        await asyncio.sleep(seconds)
        return self.backend.requests.total()


def now() -> float:
    return asyncio.get_running_loop().time()


def simulated(work: Coroutine[Any, Any, None]) -> None:
    in_virtual_time(work)


@pytest.mark.parametrize("count", [1, 1_000])
def test_waiting_costs_one_small_read_per_poll(count: int) -> None:
    async def work() -> None:
        simulation = Simulation()
        await simulation.waiting(count)
        seconds = 100.0
        polls, regular_looks = seconds / POLL_SECONDS, seconds / INTERVAL
        assert await simulation.requests_during(seconds) <= polls + regular_looks + 2
        assert simulation.backend.requests["list"] <= regular_looks + 1

    simulated(work())


@pytest.mark.parametrize("count", [1, 1_000])
@pytest.mark.parametrize("after", [0.0, 0.13, 0.26, 0.39])
def test_an_answer_from_another_process_is_noticed_within_half_a_second(count: int, after: float) -> None:
    async def work() -> None:
        simulation = Simulation(latency=0.02)
        requests = await simulation.waiting(count, interval=LONGEST_INTERVAL)
        await asyncio.sleep(after)
        assert await simulation.answer(requests[count // 2]) <= 0.5
        assert [wait.done() for wait in simulation.waits.values()].count(True) == 1

    simulated(work())


@pytest.mark.parametrize("after", [0.0, 0.01, 0.03, 0.1])
def test_an_answer_right_after_asking_is_noticed_within_half_a_second(after: float) -> None:
    async def work() -> None:
        simulation = Simulation(latency=0.02)
        for number in range(5):
            request = await simulation.ask(number)
            simulation.wait(request, LONGEST_INTERVAL)
            await asyncio.sleep(after)
            assert await simulation.answer(request) <= 0.5

    simulated(work())


def test_an_answer_without_a_ring_is_found_at_the_next_regular_look(monkeypatch: pytest.MonkeyPatch) -> None:
    async def die(self: Service, request_id: str) -> None:
        """The writer was killed after it stored the answer."""

    monkeypatch.setattr(Service, "ring", die)

    async def work(count: int) -> None:
        simulation = Simulation()
        requests = await simulation.waiting(count)
        assert 0 < await simulation.answer(requests[0]) <= INTERVAL + POLL_SECONDS

    simulated(work(1))
    simulated(work(10))


def test_an_answer_whose_ring_failed_is_found_soon_after_the_outage() -> None:
    async def work(seconds: float) -> None:
        simulation = Simulation()
        [request] = await simulation.waiting(1, interval=LONGEST_INTERVAL)
        simulation.app.outcome_listeners.append(lambda _: setattr(simulation.backend, "is_down", True))
        asyncio.get_running_loop().call_later(seconds, setattr, simulation.backend, "is_down", False)
        assert await simulation.answer(request) <= seconds + 25

    for seconds in range(10, 200, 10):
        simulated(work(seconds))


def test_two_processes_can_wait_for_the_same_question() -> None:
    async def work() -> None:
        simulation = Simulation()
        [request] = await simulation.waiting(1)
        second = Waiter(simulated_service(simulation.backend), SameLoop(), reads_on=SameLoop())
        also_waiting = asyncio.create_task(second.outcome(request, LONGEST_INTERVAL))
        await asyncio.sleep(1)
        given = await answer_request(simulation.app, request, "7")
        assert await asyncio.wait_for(also_waiting, 0.5) == given

    simulated(work())


def test_many_tasks_in_one_process_share_the_reads() -> None:
    async def work() -> None:
        simulation = Simulation()
        for number in range(500):
            simulation.wait(await simulation.ask(number, origin=Origin(run="r", action=f"a{number}")), LONGEST_INTERVAL)
        await asyncio.sleep(30)
        assert await simulation.requests_during(40) <= 100 * 33
        last = list(simulation.waits)[-1]
        request = await simulation.app.request(last)
        assert await simulation.answer(request) <= 10

    simulated(work())


def test_the_question_is_closed_right_at_its_deadline() -> None:
    async def work() -> None:
        simulation = Simulation()
        request = await simulation.ask(timeout_seconds=123.45)
        outcome = await simulation.wait(request, 50.0)
        assert outcome.status == "timed_out"
        assert request.deadline is not None
        assert 0 <= (outcome.responded_at - request.deadline).total_seconds() < 0.02

    simulated(work())


def test_a_clock_that_is_corrected_does_not_postpone_deadlines(monkeypatch: pytest.MonkeyPatch) -> None:
    async def work() -> None:
        simulation, clock = Simulation(), VirtualClock()
        requests = [await simulation.ask(number, timeout_seconds=40) for number in range(5)]
        waits = [simulation.wait(request, 50.0) for request in requests]
        await asyncio.sleep(1)
        with monkeypatch.context() as patch:
            # The store's clock, which `Service` checks before it closes anything, is right.
            patch.setattr(simulation.workflow, "now", lambda **_: asyncio.sleep(0, clock.now()))
            patch.setattr(simulation.workflow.clock, "now", lambda: clock.now() + timedelta(minutes=5))
            await asyncio.sleep(1)
        await asyncio.gather(*waits)
        assert 40 <= now() < 41

    simulated(work())


def test_polling_stops_with_the_last_wait() -> None:
    async def work() -> None:
        simulation = Simulation()
        [request, other] = await simulation.waiting(2)
        await simulation.answer(request)
        simulation.waits[other.request_id].cancel()
        await asyncio.sleep(INTERVAL)
        assert await simulation.requests_during(10_000) == 0

    simulated(work())


def test_an_outage_is_logged_once_and_slows_down_polling(caplog: pytest.LogCaptureFixture) -> None:
    async def work() -> None:
        simulation = Simulation()
        [request, *_] = await simulation.waiting(1_000)
        simulation.backend.is_down = True
        assert await simulation.requests_during(1_000) <= 100
        simulation.backend.is_down = False
        await asyncio.sleep(100)
        assert await simulation.answer(request) <= 0.5

    with caplog.at_level(logging.INFO, "flyteplugins.hitl"):
        simulated(work())
    first, second = (record.getMessage() for record in caplog.records)
    assert first.startswith("Still waiting for 1,000 answers. The store could not")
    assert second == "The store is back; still waiting for 1,000 answers."


# In real time

LONG = 3600.0
"""So long that the waiter never looks regularly during a test."""

SHORT = 0.02


async def waiting(waiter: Waiter, request: Request, interval: float = LONG) -> asyncio.Task[Response]:
    """Starts a wait, and returns once it sleeps."""
    task = asyncio.create_task(waiter.outcome(request, interval))
    await asyncio.sleep(0.1)
    assert not task.done()
    return task


async def soon(task: asyncio.Task[Response], seconds: float = 5) -> Response:
    return await asyncio.wait_for(task, seconds)


@pytest.mark.asyncio
async def test_an_answer_in_this_process_ends_the_wait_immediately(service: Service) -> None:
    request = await create_request(service)
    task = await waiting(Waiter(service), request)

    outcome = await answer_request(service, request)

    assert await soon(task) == outcome


@pytest.mark.asyncio
async def test_an_answer_on_another_event_loop_ends_the_wait_immediately(service: Service) -> None:
    """The embedded app runs in a thread with a loop of its own."""
    request = await create_request(service)
    task = await waiting(Waiter(service), request)

    outcome = await asyncio.to_thread(lambda: asyncio.run(answer_request(service, request)))

    assert await soon(task) == outcome


@pytest.mark.asyncio
async def test_the_wait_closes_the_question_at_its_deadline(service: Service, clock: FakeClock) -> None:
    request = await create_request(service, question(bool, on_timeout=False), timeout_seconds=60)
    task = await waiting(Waiter(service), request, SHORT)

    clock.advance(59.9)
    await asyncio.sleep(0.1)
    assert not task.done()
    clock.advance(0.1)

    outcome = await soon(task)
    assert (outcome.status, outcome.value) == ("timed_out", False)
    assert await service.response(request) == outcome


@pytest.mark.asyncio
async def test_canceling_a_wait_leaves_the_question_open(service: Service) -> None:
    request = await create_request(service)
    waiter = Waiter(service)
    task = await waiting(waiter, request)

    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task

    assert await service.response(request) is None


@pytest.mark.asyncio
async def test_a_wait_on_a_closed_loop_does_not_disturb_others(service: Service) -> None:
    """A script may stop its loop in the middle of a wait."""
    request = await create_request(service)
    waiter = Waiter(service)
    waiter._waits.add(await asyncio.to_thread(run_sync, new_wait(request)))
    task = await waiting(waiter, request)

    outcome = await answer_request(service, request)

    assert await soon(task) == outcome


async def new_wait(request: Request) -> Wait:
    return Wait(request, LONG)


def wait_and_get(waiter: Waiter, request: Request, results: list[Any]) -> None:
    results.append(asyncio.run(asyncio.wait_for(waiter.outcome(request, LONG), 10)))


@pytest.mark.asyncio
async def test_waits_on_several_loops_get_the_same_answer(service: Service) -> None:
    """Blocking calls wait on Flyte's loop, and `await` on the caller's."""
    request = await create_request(service)
    waiter = Waiter(service)
    results: list[Any] = []
    threads = [threading.Thread(target=wait_and_get, args=(waiter, request, results)) for _ in range(3)]
    for thread in threads:
        thread.start()
    await asyncio.sleep(0.5)
    assert len(waiter._waits) == 3

    outcome = await answer_request(service, request)

    for thread in threads:
        await asyncio.to_thread(thread.join, 10)
    assert results == [outcome] * 3
