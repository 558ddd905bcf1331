"""Waits for outcomes, and validates answers in the meantime. Keeps trying while the store, the app or Flyte is down.

Each wait reads its request when it is woken. All waits of a process share one poller, which wakes them when there is
something new to read.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import os
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from datetime import datetime
from functools import partial
from typing import Any, TypeVar

from .._core.concurrency import BackgroundLoop, Slots, background, ignore_error, jitter, store_loop, wait_for_event
from .._core.memory import MemoryGrowth
from .._core.settings import Settings
from .._storage.records import Request, Response, origin_part
from ..errors import FieldError, HitlError, StoreUnavailable
from .service import Service, doorbell_path

logger = logging.getLogger("flyteplugins.hitl")

T = TypeVar("T")

POLL_SECONDS = 0.4
"""Time between doorbell reads."""

LONGEST_INTERVAL = 600.0
"""The longest poll interval, in seconds, even if the author asks for more."""

_SHORTEST_PAUSE = 0.05
"""Minimum time between polls, for stores that respond more slowly than we poll."""

_PAUSE_AFTER_A_BUG = 5.0

_RECHECK_SECONDS = 5.0
"""Time between reads of a question that should be closed by now."""

_UPKEEP_SECONDS = 15.0
"""Time between `upkeep` calls. The pod of an aborted run has 30 seconds left to close its questions."""

_DOORBELLS_PER_POLL = 32
"""A laptop may run hundreds of tasks in one process. Beyond this many, each doorbell is read less often."""

_MAX_DIRECT_READS = 4
"""If a task has at most this many questions, reading each outcome costs less than a listing."""

_read_slots = Slots(64)
"""Limits the waits that use the store at the same time. A task may ask thousands of questions with one deadline."""

_HOLD_SECONDS = 86_400.0
"""Longer than any process takes to exit."""

CheckAnswer = Callable[[Response], Coroutine[Any, Any, Sequence[FieldError]]]
"""Validates an answer. Returns why it is rejected, or nothing."""


class Wait:
    """A coroutine that waits for an object in the store, on any event loop. Any thread can wake it.

    Args:
        path: The next answer to validate. By default, the wait is for the outcome.
    """

    def __init__(self, request: Request, interval: float, path: str | None = None) -> None:
        self.request = request
        self.origin_id = origin_part(request.request_id)
        self.interval = interval
        self.path = path or request.response_path
        self.deadline = request.deadline
        self.quiet_until = -math.inf  # On the poller's clock, because the store's may still be corrected.
        self.response: Response | None = None
        self.error: HitlError | None = None
        self._loop = asyncio.get_running_loop()
        self._wakeup = asyncio.Event()

    async def sleep(self, seconds: float | None = None) -> None:
        """Sleeps until woken, or until the timeout."""
        await (self._wakeup.wait() if seconds is None else wait_for_event(self._wakeup, seconds))
        self._wakeup.clear()

    def wake(self) -> None:
        self._call_soon(self._wakeup.set)

    def hold(self) -> None:
        """Keeps the waiting coroutine alive while the interpreter exits.

        Flyte's loop just stops then. Python would destroy coroutines that nothing refers to, and Flyte's would print
        tracebacks after the one for Ctrl-C.
        """
        self._call_soon(self._loop.call_later, _HOLD_SECONDS, self._wakeup.set)

    def _call_soon(self, call: Callable[..., object], *arguments: Any) -> None:
        # If the loop is closed, nobody is waiting.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(call, *arguments)


class Waiter:
    """Waits for outcomes, on any event loop of the process. The poller runs on the loop given as `runs_on`.

    Args:
        upkeep: Called regularly with the pending requests. If it raises a `HitlError`, so do all waits.
        reads_on: The loop for calls to the store.
    """

    def __init__(
        self,
        service: Service,
        runs_on: BackgroundLoop = background,
        upkeep: Callable[[Sequence[Request]], Awaitable[None]] | None = None,
        reads_on: BackgroundLoop = store_loop,
    ) -> None:
        self._service = service
        self._store_loop = reads_on
        self._upkeep = upkeep
        self._waits: set[Wait] = set()
        self._failing: set[object] = set()
        self._background = runs_on
        self._lock = threading.Lock()
        self._polling_process = 0
        self._doorbells: dict[str, bytes | None] = {}  # The last value of each task's doorbell.
        self._last_full_poll = 0.0
        self._growth = MemoryGrowth()
        service.outcome_listeners.append(self._end)
        service.answer_listeners.append(self._ring)

    async def outcome(
        self, request: Request, poll_interval_seconds: float, check: CheckAnswer | None = None
    ) -> Response:
        """Waits until a request is closed, and closes it at its deadline.

        While the store can't be reached, it keeps trying with growing pauses, and logs that once.

        Raises:
            Exception: Any error that `check` raises.
        """
        wait = Wait(request, min(poll_interval_seconds, LONGEST_INTERVAL))
        validating: asyncio.Task[None] | None = None
        self._waits.add(wait)
        self._start_polling()
        try:
            while True:
                response = await self._retry(partial(self._read_outcome, wait), pause=wait.sleep)
                if response is not None:
                    return response
                if check is not None and validating is None:
                    validating = asyncio.create_task(self._validate(wait, check))
                    validating.add_done_callback(ignore_error)  # The question may be closed first.
                elif validating is not None and validating.done():
                    validating.result()  # Raises the error of the author's function.
                # After an accepted answer, read again in case the store briefly reported its verdict as missing.
                await wait.sleep(_RECHECK_SECONDS if validating is not None and validating.done() else None)
        finally:
            if validating is not None:
                validating.cancel()
            self._waits.discard(wait)

    def stop(self) -> None:
        """Stops all waits because the process is exiting. Their errors would only look like failures."""
        for wait in tuple(self._waits):
            wait.hold()
        self._waits.clear()

    async def _read_outcome(self, wait: Wait) -> Response | None:
        if wait.response is not None:
            return wait.response
        async with _read_slots.acquire():
            response = await self._service.settle(wait.request)
        if response is None and wait.error is not None:
            raise wait.error
        return response

    async def _validate(self, wait: Wait, check: CheckAnswer) -> None:
        """Validates the answers to a request in order, until one is accepted. Wakes the wait after each one.

        It is safe to kill the workflow at any time: the result is stored as a verdict before anything else happens, and
        the next attempt continues from there.
        """
        self._growth.check(is_from_clients=False)  # The workflow may have loaded a model since its last question.
        answers = self._service.pending_answers(wait.request)
        news = Wait(wait.request, wait.interval, answers.path_of(0))
        self._waits.add(news)
        try:
            latest = await self._retry(answers.latest_checked)
            number = 0 if latest is None else latest.number
            while True:
                news.path = answers.path_of(number)
                pending = await self._retry(partial(answers.check, number))
                if pending is None:
                    await news.sleep()
                    continue
                verdict = pending.verdict
                if verdict is None:
                    answer = await self._retry(partial(answers.answer, pending))
                    try:
                        async with answers.validating(number):
                            errors = await check(answer)
                    except Exception:
                        logger.warning(
                            "The function given as `validate=` failed on an answer to “%s”. The answer is kept, and "
                            "will be validated when the workflow waits for the event again.",
                            wait.request.question.name,
                        )
                        raise
                    verdict = await self._retry(partial(answers.record_verdict, number, errors))
                wait.wake()
                if verdict.accepted:
                    return  # `Service.settle` writes the outcome.
                number += 1
                self._growth.check()  # Anyone with the link can send one large answer after another.
        finally:
            self._waits.discard(news)
            wait.wake()

    def _end(self, response: Response) -> None:
        for wait in tuple(self._waits):
            if wait.request.request_id == response.request_id:
                wait.response = response
                wait.wake()

    def _ring(self, request_id: str) -> None:
        for wait in tuple(self._waits):
            if wait.request.request_id == request_id:
                wait.wake()

    # Outages

    async def _retry(
        self, call: Callable[[], Awaitable[T]], pause: Callable[[float], Awaitable[object]] = asyncio.sleep
    ) -> T:
        """Makes a call, and repeats it until the store is available. Logs the start and the end of an outage once."""
        caller, failures = object(), 0
        try:
            while True:
                try:
                    result = await self._store_loop.run(call)
                    break
                except StoreUnavailable as error:
                    is_first = not self._failing
                    self._failing.add(caller)  # Before logging, which lets the other threads run.
                    if is_first:
                        logger.warning("Still waiting for %s. %s", self._waiting_for(), error)
                    failures += 1
                    await pause(backoff(failures))
        finally:
            self._failing.discard(caller)
        if failures and self._waits and not self._failing:
            logger.warning("The store is back; still waiting for %s.", self._waiting_for())
        return result

    def _waiting_for(self) -> str:
        names = {wait.request.request_id: wait.request.question.name for wait in tuple(self._waits)}
        return f"“{next(iter(names.values()))}”" if len(names) == 1 else f"{len(names):,} answers"

    # Polling

    def _start_polling(self) -> None:
        with self._lock:
            # A fork inherits this, but not the thread.
            if self._polling_process != os.getpid():
                self._polling_process = os.getpid()
                self._background.submit(self._poll_while_needed)

    async def _poll_while_needed(self) -> None:
        loop = asyncio.get_running_loop()
        self._last_full_poll = loop.time()
        upkeep = asyncio.create_task(self._call_upkeep())
        try:
            while self._is_needed():
                began = loop.time()
                try:
                    await self._retry(self._poll)
                except Exception:
                    logger.exception("Looking for answers failed unexpectedly. Trying again.")
                    await asyncio.sleep(_PAUSE_AFTER_A_BUG)
                next_poll = began + min(POLL_SECONDS, self._interval())
                await asyncio.sleep(min(max(next_poll - loop.time(), _SHORTEST_PAUSE), self._seconds_to_deadline()))
        except BaseException:
            with self._lock:
                self._polling_process = 0
            raise
        finally:
            upkeep.cancel()

    async def _call_upkeep(self) -> None:
        while self._upkeep is not None:
            await asyncio.sleep(jitter(_UPKEEP_SECONDS))
            with contextlib.suppress(HitlError):  # A poll doesn't wait long enough to measure a slow store's clock.
                await self._service.now(is_required=bool(self._deadlines()))
            try:
                await self._upkeep([wait.request for wait in tuple(self._waits)])
            except HitlError as error:
                for wait in tuple(self._waits):
                    wait.error = error
                    wait.wake()
            except Exception:
                logger.exception("The app couldn't be checked. Trying again soon.")

    def _is_needed(self) -> bool:
        with self._lock:
            if self._waits:
                return True
            self._polling_process = 0
            self._doorbells.clear()
            return False

    async def _poll(self) -> None:
        """Reads the doorbells, and checks for answers if one has changed."""
        self._ring_past_deadline()  # Even if the rest of this poll keeps failing.
        await self._service.now()  # Notices if the machine's clock has jumped.
        origins = {wait.origin_id for wait in tuple(self._waits)}
        self._doorbells = {origin_id: value for origin_id, value in self._doorbells.items() if origin_id in origins}
        now = asyncio.get_running_loop().time()
        if now >= self._last_full_poll + self._interval():
            # A writer may have died before it rang.
            await asyncio.gather(*map(self._wake_changed, origins))
            self._last_full_poll = now
        # New ones first, then those that were read longest ago.
        await asyncio.gather(
            *map(self._poll_doorbell, [*(origins - self._doorbells.keys()), *self._doorbells][:_DOORBELLS_PER_POLL])
        )

    async def _poll_doorbell(self, origin_id: str) -> None:
        # If the store fails, the next poll looks for answers anyway, because a ring may have failed too.
        before = self._doorbells.pop(origin_id, "unknown")
        value = await self._service.store.backend.get(doorbell_path(origin_id))
        if value != before:
            await self._wake_changed(origin_id)
        self._doorbells[origin_id] = value

    async def _wake_changed(self, origin_id: str) -> None:
        """Wakes the waits of one task that have something new to read."""
        waits = [wait for wait in tuple(self._waits) if wait.origin_id == origin_id]
        if len(waits) > _MAX_DIRECT_READS:
            folders = {wait.path.partition("/")[0] for wait in waits}
            found = {path for folder in folders async for path in self._service.store.paths(f"{folder}/{origin_id}")}
            waits = [wait for wait in waits if wait.path in found]
        for wait in waits:
            wait.wake()

    def _ring_past_deadline(self) -> None:
        now = self._service.clock.now()
        for deadline, wait in self._deadlines():
            if deadline <= now:
                wait.wake()
                # An answer that is still being validated holds up the deadline.
                wait.quiet_until = asyncio.get_running_loop().time() + min(wait.interval, _RECHECK_SECONDS)

    def _deadlines(self) -> list[tuple[datetime, Wait]]:
        now = asyncio.get_running_loop().time()
        return [(wait.deadline, wait) for wait in tuple(self._waits) if wait.deadline and wait.quiet_until <= now]

    def _seconds_to_deadline(self) -> float:
        deadline = min((deadline for deadline, _ in self._deadlines()), default=None)
        return POLL_SECONDS if deadline is None else max((deadline - self._service.clock.now()).total_seconds(), 0.001)

    def _interval(self) -> float:
        return min((wait.interval for wait in tuple(self._waits)), default=LONGEST_INTERVAL)


# Retries

_FIRST_PAUSE = 0.25
_LONGEST_PAUSE = 15.0
_LONGEST_RETRY_PAUSE = 5.0

_TRY_SECONDS = 20.0
"""The most that one try counts toward the time limit. A large upload isn't an outage."""


def backoff(failures: int, longest: float | None = None) -> float:
    """The pause before the next retry, in seconds. It doubles with each failure."""
    pause = min(_FIRST_PAUSE * 2.0 ** min(failures - 1, 20), longest or _LONGEST_PAUSE)
    return jitter(pause)  # The jitter keeps many processes from retrying at the same time.


class Retries:
    """Retries for everything that a process asks. Logs the start and the end of an outage, not every failure."""

    def __init__(self, loop: BackgroundLoop = store_loop) -> None:
        self.loop = loop
        self.running: set[object] = set()  # The calls that haven't ended yet.
        self._down_since: float | None = None

    async def call(self, work: Callable[[], Awaitable[T]], goal: str) -> T:
        """Calls a function until it succeeds, fails permanently, or the time is up.

        Args:
            work: What to do. It must be safe to repeat, and runs on `self.loop`.
            goal: What it is for, such as `ask “deploy”`.
        """
        self.running.add(repeat := partial(self._repeat, work, goal))
        try:
            return await self.loop.run(repeat)
        finally:
            self.running.discard(repeat)
            if not self.running:
                self._down_since = None

    async def _repeat(self, work: Callable[[], Awaitable[T]], goal: str) -> T:
        began = since = time.monotonic()
        failures, limit = 0, 0.0
        while True:
            tried_at = time.monotonic()
            try:
                result = await work()
            except HitlError as error:
                now = time.monotonic()
                uncounted = max(now - tried_at - _TRY_SECONDS, 0)
                began, since = began + uncounted, since + uncounted
                if error.retry_for_seconds != limit:
                    # An outage can look like a permission error for a moment, so each kind of error has its own timer.
                    limit, since = error.retry_for_seconds, now
                seconds = Settings.from_environment().retry_seconds
                if now - since >= limit or now - began >= seconds:
                    raise
                if self._down_since is None:
                    self._down_since = now
                    seconds = min(seconds, limit)
                    logger.warning("Can't %s yet. Trying again for up to %g seconds. %s", goal, seconds, error)
            else:
                if failures and self._down_since is not None:  # Other calls may succeed from a cache.
                    logger.warning("Available again after %.0f seconds.", time.monotonic() - self._down_since)
                    self._down_since = None
                return result
            failures += 1
            await asyncio.sleep(backoff(failures, _LONGEST_RETRY_PAUSE))
