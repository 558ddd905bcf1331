"""Helpers for event loops and threads."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar
from pathlib import Path

import pytest

from flyteplugins.hitl._core.concurrency import (
    Once,
    Slots,
    check_obstore,
    in_daemon_thread,
    in_thread,
    run_sync,
    wait_for_event,
)
from tests.support.time_limits import shorten

AT_EXIT = """
import asyncio, atexit
from flyteplugins.hitl._core.concurrency import run_sync

async def work():
    await asyncio.sleep(0)
    print("done")

atexit.register(lambda: run_sync(work()))
"""

GIVEN_UP = """
import asyncio, random, sys, time
import obstore
from obstore.store import LocalStore
from flyteplugins.hitl._core.concurrency import BackgroundLoop
from flyteplugins.hitl._core.concurrency import run_sync

store = LocalStore(sys.argv[1])
for number in range(50):
    obstore.put(store, f"folder/{number}", b"content")

async def listed():
    async for _ in obstore.list(store, prefix="folder"):
        pass

async def begun():
    tasks.append([asyncio.ensure_future(listed()) for _ in range(5)])
    await asyncio.sleep(random.random() * 0.002)

tasks = []
for _ in range(200):
    run_sync(begun())
    background = BackgroundLoop()
    background.submit(begun).result(10)
    background.stop()
time.sleep(0.1)
"""

ENDLESS = """
import asyncio, threading
from flyteplugins.hitl._core.concurrency import in_daemon_thread

async def work():
    await asyncio.wait([asyncio.ensure_future(in_daemon_thread(threading.Event().wait))], timeout=0.2)
    print("left")

asyncio.run(work())
"""


def test_run_to_end_works_during_interpreter_shutdown() -> None:
    done = subprocess.run([sys.executable, "-c", AT_EXIT], check=True, capture_output=True, text=True, timeout=60)

    assert done.stdout == "done\n"
    assert done.stderr == ""


async def _in_a_thread_and_back() -> tuple[int, bool]:
    return await in_thread(lambda number: (number, threading.current_thread() is threading.main_thread()), 5)


def test_an_abandoned_store_call_prints_nothing(tmp_path: Path) -> None:
    left = subprocess.run(
        [sys.executable, "-c", GIVEN_UP, str(tmp_path)], check=True, capture_output=True, text=True, timeout=60
    )

    assert (left.stdout, left.stderr) == ("", "")


def test_run_to_end_cancels_remaining_tasks() -> None:
    ended: list[str] = []

    async def forever() -> None:
        try:
            await asyncio.sleep(3600)
        finally:
            await asyncio.sleep(0)
            ended.append("cancelled")

    async def work() -> None:
        tasks.append(asyncio.create_task(forever()))
        await asyncio.sleep(0)

    tasks: list[asyncio.Task[None]] = []
    run_sync(work())

    assert ended == ["cancelled"]


@pytest.mark.asyncio
@pytest.mark.parametrize("turns", range(4))
async def test_set_within_never_loses_a_cancellation(turns: int) -> None:
    event = asyncio.Event()

    async def work() -> None:
        await wait_for_event(event, 60)
        await asyncio.sleep(60)

    task = asyncio.create_task(work())
    await asyncio.sleep(0.01)
    event.set()
    for _ in range(turns):
        await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait((task,), timeout=5)
    assert task.cancelled()


def test_in_thread_works_without_new_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("concurrent.futures.thread._shutdown", True)  # As when the interpreter exits.

    assert asyncio.run(_in_a_thread_and_back()) == (5, True)


def test_work_runs_once_if_the_system_refuses_another_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(_: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    calls: list[int] = []
    with ThreadPoolExecutor(1) as pool:
        with monkeypatch.context() as patch:
            patch.setattr("flyteplugins.hitl._core.concurrency._thread_pool", lambda *_: pool)
            patch.setattr(threading.Thread, "start", refuse)
            run_sync(in_thread(calls.append, 1))
        pool.submit(calls.append, 2)

    assert calls == [1, 2]


def test_endless_work_does_not_keep_the_process_alive() -> None:
    done = subprocess.run([sys.executable, "-c", ENDLESS], check=True, capture_output=True, text=True, timeout=60)

    assert done.stdout == "left\n"
    assert done.stderr == ""


def test_a_daemon_thread_sees_the_callers_context() -> None:
    variable = ContextVar("variable", default="none")

    async def call() -> str:
        variable.set("the caller's")
        return await in_daemon_thread(variable.get)

    assert asyncio.run(call()) == "the caller's"


class TestOnce:
    """`Once`."""

    @pytest.mark.asyncio
    async def test_an_error_is_raised_to_all_callers_and_not_cached(self) -> None:
        once = Once[int]()

        async def fail() -> int:
            await asyncio.sleep(0)
            raise KeyError("broken")

        async def find() -> int:
            return 5

        outcomes = await asyncio.gather(*(once.get(fail) for _ in range(3)), return_exceptions=True)

        assert [type(outcome) for outcome in outcomes] == [KeyError] * 3
        assert await once.get(find) == 5

    @pytest.mark.asyncio
    async def test_if_the_first_caller_is_cancelled_another_takes_over(self) -> None:
        once, calls = Once[int](), list[int]()

        async def find() -> int:
            calls.append(1)
            await asyncio.sleep(0.02)
            return 5

        first, second = (asyncio.create_task(once.get(find)) for _ in range(2))
        await asyncio.sleep(0)
        first.cancel()

        assert await second == 5
        assert first.cancelled()
        assert len(calls) == 2

    def test_it_works_across_event_loops(self) -> None:
        once, calls = Once[int](), list[int]()

        async def find() -> int:
            calls.append(1)
            await asyncio.sleep(0.05)
            return 5

        with ThreadPoolExecutor(4) as threads:
            found = list(threads.map(lambda _: asyncio.run(once.get(find)), range(4)))

        assert found == [5] * 4
        assert len(calls) == 1


@pytest.mark.parametrize("count", [1, 2])
def test_owners_of_slots_take_turns(count: int) -> None:
    order: list[str] = []

    async def work(slots: Slots, owner: str) -> None:
        async with slots.acquire(owner):
            order.append(owner)
            await asyncio.sleep(0.01)

    async def flood() -> None:
        slots = Slots(count)
        await asyncio.gather(*(work(slots, owner) for owner in ["many"] * 5 + ["one"]))

    asyncio.run(flood())
    assert order.index("one") == 1


@pytest.mark.asyncio
async def test_a_blocked_loop_is_not_mistaken_for_a_fork(monkeypatch: pytest.MonkeyPatch) -> None:
    shorten(monkeypatch, fork_check=1)
    monkeypatch.setattr("flyteplugins.hitl._core.concurrency._checked_in", None)
    asyncio.get_running_loop().call_soon(time.sleep, 1.1)

    await check_obstore()
