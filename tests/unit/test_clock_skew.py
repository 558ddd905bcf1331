"""Machines with different clocks agree on a deadline, because they use the store's clock."""

from __future__ import annotations

import asyncio
import errno
import itertools
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta

import pytest

from flyteplugins.hitl import Channel
from flyteplugins.hitl._core.concurrency import background
from flyteplugins.hitl._events.answers import Submission
from flyteplugins.hitl._events.inbox import deliveries_of
from flyteplugins.hitl._events.links import FormLink
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._events.waiter import Waiter
from flyteplugins.hitl._storage.records import Batch, Chunk, Review
from flyteplugins.hitl._storage.store import CLOCK_PATH, Store, StoreClock, SystemClock
from flyteplugins.hitl._workflow.notifications import Address, Notifier
from flyteplugins.hitl.cli import doctor
from flyteplugins.hitl.errors import RequestClosed, StoreUnavailable
from tests.support.proxies import NO_SUCH_KEY, Fault, FaultProxy, fault_proxy, matching
from tests.support.stores import RunningStore, use_env
from tests.unit.questions import answer_request, create_request, question, review_question, save_decisions

pytestmark = pytest.mark.asyncio


class WrongClock:
    """A clock that is some minutes fast, or slow if negative."""

    def __init__(self, minutes: float) -> None:
        self.set(minutes)

    def set(self, minutes: float) -> None:
        self._difference = timedelta(minutes=minutes)

    def now(self) -> datetime:
        return SystemClock().now() + self._difference


@pytest.fixture
def proxy(s3_server: RunningStore) -> Iterator[FaultProxy]:
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        yield proxy


def machine(store_url: str, minutes: float) -> Service:
    store = Store.at(store_url)
    return Service(store, clock=StoreClock(store, WrongClock(minutes)))


async def test_an_app_with_a_fast_clock_does_not_close_a_question_early(store_url: str) -> None:
    request = await create_request(machine(store_url, 0), question(int), timeout_seconds=120)
    app = machine(store_url, minutes=5)

    assert await app.settle(request) is None
    assert (await answer_request(app, request, "7")).status == "completed"


async def test_an_app_with_a_slow_clock_accepts_no_late_answers(store_url: str) -> None:
    a_minute_ago = Service(Store.at(store_url), clock=WrongClock(minutes=-1))
    request = await create_request(a_minute_ago, question(int), timeout_seconds=30)

    with pytest.raises(RequestClosed):
        await answer_request(machine(store_url, minutes=-5), request, "7")


async def test_a_task_with_a_slow_clock_sets_the_right_deadline(store_url: str) -> None:
    request = await create_request(machine(store_url, minutes=-5), question(int), timeout_seconds=120)

    assert request.deadline is not None
    assert timedelta(seconds=110) < request.deadline - SystemClock().now() < timedelta(seconds=125)


async def test_a_task_on_a_paused_machine_sets_the_right_deadline(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("flyteplugins.hitl._storage.store._RETRY_SECONDS", 0.3)
    store, clock = Store.at(local_store), WrongClock(minutes=0)
    task = Service(store, clock=StoreClock(store, clock))
    await task.links()
    await asyncio.sleep(0.3)
    # A pause also stops the monotonic clock, so nothing shows the jump.
    monkeypatch.setattr("flyteplugins.hitl._storage.store._STEP_SECONDS", 3600)
    clock.set(minutes=-5)

    requests = await asyncio.gather(*(create_request(task, question(kind), timeout_seconds=120) for kind in (int, str)))

    assert [await machine(local_store, 0).status(each) for each in requests] == ["pending"] * 2


async def test_correcting_a_clock_does_not_close_a_question_early(store_url: str) -> None:
    store, clock = Store.at(store_url), WrongClock(minutes=-5)
    app = Service(store, clock=StoreClock(store, clock))
    request = await create_request(app, question(int), timeout_seconds=120)

    clock.set(minutes=0)

    assert await app.status(request) == "pending"
    assert await app.settle(request) is None
    assert (await answer_request(app, request, "7")).status == "completed"


@pytest.mark.parametrize(("seconds", "expected"), [(-40, r"(39|40) s behind"), (40, r"(39|40) s ahead")])
async def test_the_doctor_measures_a_wrong_clock(seconds: float, expected: str, local_store: str) -> None:

    finding = await doctor.check_clock(Store.at(local_store), WrongClock(seconds / 60))

    assert finding.state == "warning"
    assert re.search(expected, finding.detail)


async def test_a_wrong_clock_is_not_trusted_after_a_failed_measurement(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> None:
        raise OSError(errno.EIO, "Input/output error")

    request = await create_request(machine(local_store, 0), question(int), timeout_seconds=120)
    app, task = machine(local_store, minutes=5), machine(local_store, minutes=-5)
    with monkeypatch.context() as failing:
        failing.setattr(os, "replace", fail)
        await task.links()
        with pytest.raises(StoreUnavailable):
            await app.settle(request)
        with pytest.raises(StoreUnavailable):
            await app.status(request)
        with pytest.raises(StoreUnavailable):
            await create_request(task, question(bool), timeout_seconds=120)
        with pytest.raises(StoreUnavailable):
            await answer_request(task, request, "7")

    assert await app.settle(request) is None
    assert await app.settle(await create_request(task, question(str), timeout_seconds=120)) is None


async def test_correcting_a_clock_does_not_delay_a_deadline(local_store: str) -> None:
    store, clock = Store.at(local_store), WrongClock(minutes=5)
    task = Service(store, clock=StoreClock(store, clock))
    request = await create_request(task, question(int), timeout_seconds=1)
    waiting = asyncio.create_task(Waiter(task).outcome(request, 600))
    await asyncio.sleep(0.3)

    clock.set(minutes=0)

    assert (await asyncio.wait_for(waiting, 30)).status == "timed_out"


async def test_a_restarted_task_measures_the_clock_of_a_slow_store(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    request = await create_request(machine(local_store, 0), question(int), timeout_seconds=1)
    monkeypatch.setattr("flyteplugins.hitl._storage.store._MEASURE_SECONDS", 0)
    monkeypatch.setattr("flyteplugins.hitl._events.waiter._UPKEEP_SECONDS", 0.1)
    waiter = Waiter(machine(local_store, minutes=-5), upkeep=lambda requests: asyncio.sleep(0))

    assert (await asyncio.wait_for(waiter.outcome(request, 600), 30)).status == "timed_out"


async def test_many_questions_do_not_all_measure_the_clock(s3_server: RunningStore, proxy: FaultProxy) -> None:
    """On a slow store, they would expire before their links are printed."""
    clock = StoreClock(Store.at(s3_server.fresh()))

    async def sync_all() -> None:
        await asyncio.gather(*(clock.sync(is_required=True) for _ in range(200)))

    await asyncio.wrap_future(background.submit(sync_all))

    assert sum(method == "PUT" for method, _ in proxy.requests) < 100


async def test_a_wrong_clock_is_measured_more_often(local_store: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("flyteplugins.hitl._storage.store._RETRY_SECONDS", 0)
    store, clock = Store.at(local_store), WrongClock(minutes=-5)
    task = Service(store, clock=StoreClock(store, clock))
    await task.now()
    await store.delete(CLOCK_PATH)
    await task.now()

    assert await store.exists(CLOCK_PATH)


async def test_a_wrong_clock_is_not_trusted_while_the_store_denies_access(s3_server: RunningStore) -> None:
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        proxy.fail(matching("PUT", "checks/clock"), Fault.status(403), 100)
        with pytest.raises(StoreUnavailable):
            await create_request(machine(s3_server.fresh(), minutes=-5), question(int), timeout_seconds=120)


@pytest.mark.parametrize("is_review", [False, True], ids=["an answer to validate", "saved decisions"])
async def test_nothing_is_lost_if_the_store_replies_404_at_the_deadline(
    s3_server: RunningStore, is_review: bool
) -> None:
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        store = Store.at(s3_server.fresh())
        service, later = Service(store), Service(store, clock=WrongClock(minutes=5))
        review = Review(chunks=(Chunk(digest="0" * 64, count=1),), decision_type="int", allow_partial=True)
        asked = question(int).model_copy(update={"review": review} if is_review else {"is_validated": True})
        request = await create_request(service, asked, timeout_seconds=120)
        if is_review:
            await service.progress.add(request.request_id, Batch(nonce="1", decided={0: 7}, made_at=request.created_at))
            proxy.fail(matching("GET", "00000000.json"), NO_SUCH_KEY)
        else:
            answer = Submission(value=7, channel=Channel.JSON).response(request, request.created_at)
            await service.pending_answers(request).add(answer, is_in_time=True)
            reads = itertools.count()  # The first one finds the length of the log.
            proxy.fail(
                lambda _, path, __: "pending-answers" in path and ".0.json" in path and next(reads) == 1,
                NO_SUCH_KEY,
            )

        with suppress(StoreUnavailable):
            await later.settle(request)

        outcome = await later.settle(request)
        assert (outcome is not None and outcome.value == [7]) if is_review else outcome is None


@pytest.mark.parametrize(
    ("method", "fault", "times"),
    [("HEAD", Fault.status(404), 1), ("PUT", Fault.status(403), 100), ("PUT", Fault.delay(3.1), 1)],
    ids=["a false 404", "no overwriting", "a slow write"],
)
async def test_the_clock_is_measured_despite_faults(
    s3_server: RunningStore, proxy: FaultProxy, method: str, fault: Fault, times: int
) -> None:
    proxy.fail(lambda sent, path, _: sent == method and path.endswith("checks/clock"), fault, times)

    now = await machine(s3_server.fresh(), minutes=5).now(is_required=True)

    assert now - SystemClock().now() < timedelta(seconds=3)


async def test_correcting_a_clock_at_the_deadline_does_not_fail(s3_server: RunningStore, proxy: FaultProxy) -> None:
    def correct(method: str, path: str, _: object) -> bool:
        if "pending-answers" in path:
            clock.set(minutes=0)
        return False

    store, clock = Store.at(s3_server.fresh()), WrongClock(minutes=5)
    request = await create_request(Service(store), question(int, is_validated=True), timeout_seconds=-10)
    proxy.fail(correct, Fault.reset())

    outcome = await Service(store, clock=StoreClock(store, clock)).settle(request)

    assert outcome is not None
    assert request.is_past_deadline(outcome.responded_at)


async def test_no_decision_is_confirmed_while_a_review_times_out(s3_server: RunningStore, proxy: FaultProxy) -> None:
    store = Store.at(s3_server.fresh())
    app, task = Service(store), Service(store, clock=WrongClock(minutes=5))
    request = await create_request(app, review_question(["a"], allow_partial=True)[0], timeout_seconds=120)
    proxy.fail(matching("PUT", "/responses/"), Fault.delay(60), times=100)
    closing = asyncio.create_task(task.settle(request))
    while not any(method == "PUT" and "/responses/" in path for method, path in proxy.requests):  # noqa: ASYNC110
        await asyncio.sleep(0.02)

    with pytest.raises(RequestClosed):
        await save_decisions(app, request, {0: True})

    proxy.clear()
    await closing


async def test_a_restarted_task_with_a_fast_clock_still_notifies(
    s3_server: RunningStore, proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("flyteplugins.hitl._workflow.notifications._BATCH_SECONDS", 0)
    url = s3_server.fresh()
    request, task = await create_request(machine(url, 0), timeout_seconds=120), machine(url, minutes=5)
    proxy.fail(matching("HEAD", "checks/clock"), Fault.status(403))

    async def delivered() -> None:
        while not await deliveries_of(task.store, request):  # noqa: ASYNC110
            await asyncio.sleep(0.05)

    Notifier(task).notify(FormLink(request=request, endpoint="", token=""), [Address(missing="WEBHOOK")], None)

    await asyncio.wait_for(delivered(), 30)


async def test_an_old_measurement_of_a_wrong_clock_decides_no_deadline(
    proxy: FaultProxy, s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    """NTP may have corrected the clock gradually since then."""
    monkeypatch.setattr("flyteplugins.hitl._storage.store._SYNC_SECONDS", 0)
    app = machine(s3_server.fresh(), minutes=-5)
    await app.now()
    proxy.fail(matching(), Fault.status(403), times=1000)

    with pytest.raises(StoreUnavailable):
        await app.now(is_required=True)
