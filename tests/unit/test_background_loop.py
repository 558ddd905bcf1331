"""The background event loop: one daemon thread that survives forks and interpreter shutdown."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextvars import ContextVar

import pytest

from flyteplugins.hitl._core.concurrency import BackgroundLoop

SECONDS = 10

SCRIPT = """
import asyncio, atexit, os, sys, threading
from flyteplugins.hitl._core.concurrency import background

async def where():
    await asyncio.sleep(0)
    return os.getpid(), threading.current_thread().name

def look():
    process, thread = background.submit(where).result(10)
    assert process == os.getpid()
    return thread
"""

NEVER_ENDING = """
async def for_ever():
    began.set()
    try:
        await asyncio.sleep(3600)
    finally:
        await asyncio.sleep(0)
        print("cancelled", flush=True)

began = threading.Event()
background.submit(for_ever)
began.wait(10)
"""

FORKED = """
look()
# Another thread holds the lock when the process forks, and only releases it in the parent.
held, release = threading.Event(), threading.Event()
def hold():
    with background._lock:
        held.set()
        release.wait(10)
threading.Thread(target=hold).start()
held.wait(10)
child = os.fork()
if child == 0:
    import gc
    gc.collect()
    os._exit(0 if look() == "flyteplugins-hitl-background" else 3)
_, status = os.waitpid(child, 0)
release.set()
print("child", status)
print("parent", look())
"""


def output_of(code: str) -> list[str]:
    """Runs code in a new process, which must exit normally, and returns its output."""
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", SCRIPT + code]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (ended.returncode, ended.stderr) == (0, "")
    return ended.stdout.splitlines()


@pytest.fixture
def background() -> Iterator[BackgroundLoop]:
    """A loop for this test only."""
    loop = BackgroundLoop()
    yield loop
    loop.stop()


async def thread_here() -> threading.Thread:
    await asyncio.sleep(0)
    return threading.current_thread()


def test_everything_runs_on_one_daemon_thread(background: BackgroundLoop) -> None:
    threads = {background.submit(thread_here).result(SECONDS) for _ in range(3)}

    (thread,) = threads
    assert thread is not threading.current_thread()
    assert thread.daemon


def test_work_does_not_see_the_callers_context(background: BackgroundLoop) -> None:
    variable = ContextVar("variable", default="nothing")

    async def seen() -> str:
        return variable.get()

    variable.set("a task of Flyte's")

    assert background.submit(seen).result(SECONDS) == "nothing"


def test_stop_cancels_tasks_and_waits_for_them(background: BackgroundLoop) -> None:
    steps = []

    async def work() -> None:
        try:
            await asyncio.sleep(3600)
        finally:
            await asyncio.sleep(0.05)
            steps.append("ended")

    outcome = background.submit(work)
    thread = background.submit(thread_here).result(SECONDS)
    background.stop(SECONDS)

    assert outcome.cancelled()
    assert steps == ["ended"]
    assert not thread.is_alive()


def test_stop_has_a_time_limit(background: BackgroundLoop) -> None:
    thread = background.submit(thread_here).result(SECONDS)
    began, release = threading.Event(), threading.Event()

    async def blocked() -> None:
        began.set()
        release.wait(SECONDS)

    background.submit(blocked)
    assert began.wait(SECONDS)
    background.stop(0.05)

    assert thread.is_alive()
    release.set()
    thread.join(SECONDS)
    assert not thread.is_alive()


@pytest.mark.slow
def test_a_process_can_exit_while_something_runs() -> None:
    assert output_of(NEVER_ENDING) == ["cancelled"]


@pytest.mark.slow
def test_a_forked_process_starts_its_own_thread() -> None:
    assert output_of(FORKED) == ["child 0", "parent flyteplugins-hitl-background"]


AT_THE_END = """
import asyncio, threading
from types import SimpleNamespace

from flyteplugins.hitl._core import concurrency
from flyteplugins.hitl._core.concurrency import background

background.submit(lambda: asyncio.sleep(60))
runs = lambda: any(thread.name == "flyteplugins-hitl-background" for thread in threading.enumerate())
concurrency.time = SimpleNamespace(sleep=lambda seconds: print("rests", seconds > 0, "runs", runs()))
print("runs", runs())
"""


def test_the_interpreter_waits_for_native_threads_at_exit() -> None:
    """Otherwise, about one in forty processes aborted on a busy machine."""
    done = subprocess.run([sys.executable, "-c", AT_THE_END], check=True, capture_output=True, text=True, timeout=60)

    assert done.stdout.splitlines() == ["runs True", "rests True runs False"]
