"""Event loops and threads: `SyncAsync`, the background loop, and what keeps interpreter shutdown and forks safe."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import contextvars
import dis
import functools
import inspect
import os
import sys
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import asynccontextmanager
from contextvars import Context
from functools import partial
from itertools import islice
from random import SystemRandom
from types import FrameType
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar, cast, overload

from flyte.syncify import syncify
from typing_extensions import TypeVarTuple, Unpack

from ..errors import HitlError, StoreError

S = TypeVar("S")
T = TypeVar("T")
R = TypeVar("R")
P = ParamSpec("P")
Q = ParamSpec("Q")
Ts = TypeVarTuple("Ts")

if sys.platform == "win32":
    _Loop = asyncio.ProactorEventLoop
else:
    _Loop = asyncio.SelectorEventLoop

_OBSTORE_SECONDS = 3.0

_CANCEL_SECONDS = 1.0
"""How long canceled tasks get to finish."""


class ForgivingLoop(_Loop):
    """An event loop that ignores calls after it is closed.

    When we give up on a call to the store, it still finishes later on an obstore thread, which then notifies the
    loop. Other loops would raise and print an error in the middle of the script's output.
    """

    def call_soon_threadsafe(
        self, callback: Callable[[Unpack[Ts]], object], *args: Unpack[Ts], context: Context | None = None
    ) -> asyncio.Handle:
        try:
            return super().call_soon_threadsafe(callback, *args, context=context)
        except RuntimeError:
            if not self.is_closed():
                raise
        handle = asyncio.Handle(callback, args, self, context)
        handle.cancel()
        return handle


def run_sync(coroutine: Coroutine[Any, Any, T]) -> T:
    """Works like `asyncio.run`, but also while the interpreter shuts down.

    `asyncio.run` starts a thread to close the loop's executor, which Python 3.12 refuses during shutdown. It also waits
    for canceled tasks without a limit.
    """
    loop = ForgivingLoop()
    try:
        return loop.run_until_complete(coroutine)
    finally:
        _cancel_tasks_and_close(loop, _CANCEL_SECONDS)


def _cancel_tasks_and_close(loop: asyncio.AbstractEventLoop, seconds: float | None = None) -> None:
    try:
        tasks = asyncio.all_tasks(loop)
        for task in tasks:
            task.cancel()
        if tasks:
            loop.run_until_complete(asyncio.wait(tasks, timeout=seconds))
    finally:
        loop.close()


@functools.cache
def _thread_pool(process: int, is_slow: bool) -> ThreadPoolExecutor:
    """Not the loop's default pool, which the author may have filled with blocking calls that wait for us."""
    # The default is up to 32 threads, even in a small container, and each has its own stack and heap.
    return ThreadPoolExecutor(8, thread_name_prefix=f"flyteplugins-hitl-{'slow' if is_slow else 'pool'}-{process}")


async def in_thread(work: Callable[..., T], *arguments: Any, is_slow: bool = False) -> T:
    """Works like `asyncio.to_thread`, but runs the work in this thread if the interpreter can't start new ones.

    Args:
        is_slow: Uses a separate pool, so that pages and answers don't wait while a workflow prepares many questions.
    """
    calls, submitting = [partial(contextvars.copy_context().run, work, *arguments)], threading.Lock()

    def run() -> T:
        with submitting:
            return calls.pop()()

    with submitting:
        try:
            running = asyncio.get_running_loop().run_in_executor(_thread_pool(os.getpid(), is_slow), run)
        except RuntimeError:
            return calls.pop()()  # The pool may have queued the work anyway, and must not repeat it.
    try:
        return await running
    finally:
        del running  # Its error refers to this frame, and that cycle would keep the arguments in memory.


async def in_daemon_thread(work: Callable[..., T], *arguments: Any) -> T:
    """Runs work that may never end, such as a write to a hung disk, in its own thread.

    If the caller is canceled, it leaves the thread behind. The thread does not keep the process from exiting, and it
    sees the caller's context variables.

    Raises:
        Exception: Whatever the work raises. Errors that would end the loop, such as `SystemExit`, become RuntimeError.
    """
    future: Future[T] = Future()
    # A caller that is canceled can't stop the work, which still sets the result.
    future.set_running_or_notify_cancel()
    context = contextvars.copy_context()

    def run() -> None:
        nonlocal future
        try:
            result = context.run(work, *arguments)
        except BaseException as error:
            future.set_exception(_for_future(work, error))
        else:
            future.set_result(result)
        finally:
            del future  # See `in_thread`.

    waiting = asyncio.wrap_future(future)
    try:
        threading.Thread(target=run, name="flyteplugins-hitl-work", daemon=True).start()
    except RuntimeError:
        run()  # A script that is exiting can't start threads, but still has to close its requests.
    try:
        return await waiting
    finally:
        del waiting  # See `in_thread`.


def _for_future(work: Callable[..., object], error: BaseException) -> BaseException:
    # Futures don't accept StopIteration, and SystemExit from a thread must not end the loop.
    if isinstance(error, Exception) and not isinstance(error, StopIteration):
        return error
    wrapper = RuntimeError(f"{getattr(work, '__name__', type(work).__name__)} raised {type(error).__name__}")
    wrapper.__cause__ = error
    return wrapper


def ignore_error(task: asyncio.Future[Any]) -> None:
    """Keeps asyncio from logging the error of a task whose caller was canceled."""
    if not task.cancelled():
        task.exception()


async def with_timeout(seconds: float, call: Awaitable[T]) -> T:
    """Works like `asyncio.wait_for`, which may swallow a cancellation before Python 3.12."""
    if sys.version_info >= (3, 11):
        async with asyncio.timeout(seconds):
            return await call
    task = asyncio.ensure_future(call)
    task.add_done_callback(ignore_error)
    try:
        await asyncio.wait((task,), timeout=seconds)
    except asyncio.CancelledError:
        task.cancel()
        await asyncio.wait((task,))
        raise
    if task.cancel():
        await asyncio.wait((task,))
        if task.cancelled():
            raise asyncio.TimeoutError
    return task.result()


async def wait_for_event(event: asyncio.Event, seconds: float) -> bool:
    """Waits for an event with a timeout, and returns whether it was set."""
    with contextlib.suppress(asyncio.TimeoutError):
        await with_timeout(seconds, event.wait())
    return event.is_set()


async def gather_limited(calls: Iterable[Awaitable[T]], at_once: int = 16) -> list[T]:
    """Works like `asyncio.gather`, but with a limited number of calls at a time."""
    # Takes each call only when it can start, so that a cancellation leaves no coroutine that was never awaited.
    remaining = enumerate(calls)
    results: dict[int, T] = {}

    async def work() -> None:
        for number, call in remaining:
            results[number] = await call

    workers = [asyncio.create_task(work()) for _ in range(at_once)]
    try:
        await asyncio.gather(*workers)
    finally:
        for worker in workers:  # Otherwise, they would compete with the caller's next try.
            worker.cancel()
    return [results[number] for number in range(len(results))]


class Once(Generic[T]):
    """Computes a value once for all callers, on any event loop and in any thread.

    An error is raised to everyone who was waiting. The next caller tries again.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._future: Future[T] | None = None

    async def get(self, compute: Callable[[], Awaitable[T]]) -> T:
        while True:
            with self._lock:
                is_first = self._future is None
                if self._future is None:
                    self._future = Future()
                    # From now on, a caller that is canceled can't cancel it for the others.
                    self._future.set_running_or_notify_cancel()
                future = self._future
            if is_first:
                return await self._compute(future, compute)
            try:
                return future.result() if future.done() else await asyncio.wrap_future(future)
            except _FirstCanceled:
                continue

    async def _compute(self, future: Future[T], compute: Callable[[], Awaitable[T]]) -> T:
        try:
            result = await compute()
        except BaseException as error:
            with self._lock:
                self._future = None
            future.set_exception(error if isinstance(error, Exception) else _FirstCanceled())
            raise
        future.set_result(result)
        return result


class _FirstCanceled(Exception):
    """The caller that computed the value was canceled, so another one has to."""


def _wait_for_native_threads() -> None:
    """Keeps the interpreter alive a little longer.

    An obstore thread that has just notified the event loop still has to return from Python. If the interpreter is
    gone by then, the whole process aborts with SIGABRT. On a busy machine, that happened to one process in forty.
    """
    time.sleep(0.1)


# Exit handlers run in reverse order. Everything that calls the store at exit imports this module first.
atexit.register(_wait_for_native_threads)


class BackgroundLoop:
    """An event loop on a daemon thread, which starts with the first coroutine.

    After a fork, the child starts its own thread. Earlier work continues in the parent only.
    """

    def __init__(self) -> None:
        # Reentrant, because the garbage collector may call a finalizer that submits something while this is held.
        self._lock = threading.RLock()
        self._running: tuple[asyncio.AbstractEventLoop, threading.Thread] | None = None
        self._inherited: list[object] = []

    def submit(self, work: Callable[[], Coroutine[Any, Any, T]], context: Context | None = None) -> Future[T]:
        """Starts a coroutine, from any thread, and returns immediately.

        Args:
            context: Its context variables. By default, it sees none of the caller's, because it may outlive the caller.

        Returns:
            The result. Canceling it cancels the coroutine.

        Raises:
            RuntimeError: The interpreter is shutting down and can't start threads.
        """
        with self._lock:
            loop, _ = self._running = self._running or self._start()
            return (context or Context()).run(asyncio.run_coroutine_threadsafe, work(), loop)

    async def run(self, work: Callable[[], Awaitable[T]]) -> T:
        """Awaits work on this loop, with the caller's context variables. A canceled caller waits for it to stop."""
        loop = None
        with self._lock, contextlib.suppress(RuntimeError):  # The interpreter may be shutting down.
            loop, _ = self._running = self._running or self._start()
        if loop is None or loop is asyncio.get_running_loop():
            return await work()
        started: list[asyncio.Task[T]] = []
        finished: Future[None] = Future()
        finished.set_running_or_notify_cancel()

        async def call() -> T:
            return await work()

        def start() -> None:
            started.append(task := asyncio.create_task(call()))
            task.add_done_callback(ignore_error)
            task.add_done_callback(lambda _: finished.set_result(None))

        loop.call_soon_threadsafe(start)
        try:
            await asyncio.wrap_future(finished)
        except asyncio.CancelledError:
            loop.call_soon_threadsafe(lambda: started.pop().cancel())
            await asyncio.wrap_future(finished)
            raise
        return started.pop().result()

    def stop(self, seconds: float = 2.0) -> None:
        """Cancels everything and waits for it to finish, for a limited time. The loop can be used again afterwards."""
        with self._lock:
            running, self._running = self._running, None
            if running is None:
                return
            loop, thread = running
            loop.call_soon_threadsafe(loop.stop)
        thread.join(seconds)

    def _start(self) -> tuple[asyncio.AbstractEventLoop, threading.Thread]:
        loop = ForgivingLoop()
        thread = threading.Thread(target=_run, args=(loop,), name="flyteplugins-hitl-background", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            loop.close()
            raise
        return loop, thread

    def after_fork(self) -> None:
        """Forgets the parent's thread, and its lock, which another thread may have held."""
        self._lock = threading.RLock()
        # Keep a reference: parent and child share the loop's selector, and closing it here would break the parent's.
        self._inherited.append(self._running)
        self._running = None


_STORE_CALLS_AT_ONCE = 32
"""For each background loop. Each call needs a socket or a file, and macOS allows a process only 256."""

_this_thread = threading.local()
_has_store_slot = contextvars.ContextVar("has_store_slot", default=False)


@asynccontextmanager
async def store_slot() -> AsyncIterator[None]:
    """Limits the workflow's concurrent store calls. Enter it before a timeout starts. Nested blocks share a slot.

    It only applies on background loops. The app has its own limits, which are fair to each user.
    """
    if _has_store_slot.get() or not hasattr(_this_thread, "store_slots"):
        yield
        return
    async with _this_thread.store_slots:
        _has_store_slot.set(True)
        try:
            yield
        finally:
            _has_store_slot.set(False)


def _run(loop: asyncio.AbstractEventLoop) -> None:
    _this_thread.store_slots = asyncio.Semaphore(_STORE_CALLS_AT_ONCE)
    asyncio.set_event_loop(loop)
    try:
        loop.run_forever()
    finally:
        _cancel_tasks_and_close(loop)


background = BackgroundLoop()
"""The background loop of this process."""

store_loop = BackgroundLoop()
"""Where the workflow uses the store. The author's code never runs on it.

The author may block their own loop at any time. A call on it would time out, or keep a `Once` or a slot that the app
and other questions are waiting for.
"""

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=store_loop.after_fork)
    os.register_at_fork(after_in_child=background.after_fork)

# Exit handlers run in reverse order, so those of modules that import this one still find the loop running.
atexit.register(background.stop)


_checked_in: int | None = None
"""The process in which obstore is known to work."""


async def check_obstore() -> None:
    """Makes sure that obstore works in this process. After a fork, its calls may never return."""
    global _checked_in
    if _checked_in == os.getpid():
        return
    if _checked_in is None:  # Otherwise, the parent has used it.
        # Imported here to keep `import flyteplugins.hitl` fast.
        import obstore
        from obstore.store import MemoryStore

        listing = asyncio.ensure_future(obstore.list_with_delimiter_async(MemoryStore()))
        for _ in range(10):  # In steps, so that time doesn't run out while the author's code blocks the loop.
            await asyncio.wait((listing,), timeout=_OBSTORE_SECONDS / 10)
            if listing.done():
                _checked_in = os.getpid()
                return
    raise StoreError(
        "This process was forked from one that had already used a store, and the store's client doesn't survive a "
        'fork. Start the process with `multiprocessing.get_context("spawn")`, or ask in the parent process.'
    )


def has_flyte_loop() -> bool:
    """Whether Flyte's event loop runs in this process. It doesn't if `flyte` was imported before a fork."""
    return any(thread.name == "flyte_syncify" for thread in threading.enumerate())


_INTERRUPT_SECONDS = 0.5
"""How long a blocking call may take to notice Ctrl-C."""


class SyncAsync(Generic[P, R]):
    """Makes a coroutine function or method callable in two ways: `f(...)` blocks, and `f.aio(...)` is awaited."""

    def __init__(self, function: Callable[P, Coroutine[Any, Any, R]]) -> None:
        functools.update_wrapper(cast(Any, self), function)
        self._function = function

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        # Without this check, the error would only come once the wait is over, and the answer would be lost.
        if _is_awaited(sys._getframe(1)):  # noqa: SLF001
            name = self._function.__qualname__.lower()
            raise TypeError(f"`{name}()` blocks, so it can't be awaited. Write `await {name}.aio(...)`.")
        done = threading.Event()
        started: list[asyncio.Task[R]] = []

        async def start() -> None:
            task = asyncio.create_task(self._function(*args, **kwargs))
            task.add_done_callback(lambda _: done.set())
            started.append(task)

        try:
            if has_flyte_loop():
                syncify(start)()
            else:
                background.submit(start, contextvars.copy_context()).result()
            # Python may miss a Ctrl-C that comes just before a wait without a time limit, while other threads are busy.
            while not done.wait(_INTERRUPT_SECONDS):
                pass
            return started[0].result()
        except HitlError as error:
            # The message says it all. Our own frames would only hide the caller's line.
            raise error.with_traceback(None) from error.__cause__
        except KeyboardInterrupt:
            # Otherwise, the call would continue on the other thread and disturb the exit.
            for task in started:
                _cancel_and_wait(task)
            raise

    def aio(self, *args: P.args, **kwargs: P.kwargs) -> Coroutine[Any, Any, R]:
        return self._function(*args, **kwargs)

    @overload
    def __get__(self, instance: None, owner: type) -> SyncAsync[P, R]: ...

    @overload
    def __get__(self: SyncAsync[Concatenate[S, Q], R], instance: S, owner: type) -> SyncAsync[Q, R]: ...

    def __get__(self, instance: Any, owner: type) -> Any:
        return self if instance is None else SyncAsync(cast(Any, self._function).__get__(instance, owner))

    def __reduce__(self) -> str:
        # Pickled by name, like a function, when a task that uses it is sent to a cluster.
        return self.__qualname__  # type: ignore[attr-defined,no-any-return]  # Set by `update_wrapper`.


def _is_awaited(caller: FrameType) -> bool:
    if not caller.f_code.co_flags & (inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR):
        return False
    following = (each for each in dis.get_instructions(caller.f_code) if each.offset > caller.f_lasti)
    return next(following).opname == "GET_AWAITABLE"


def _cancel_and_wait(task: asyncio.Task[Any]) -> None:
    over = threading.Event()

    def cancel() -> None:
        task.add_done_callback(lambda _: over.set())
        task.cancel()

    task.get_loop().call_soon_threadsafe(cancel)
    over.wait(_CANCEL_SECONDS)


# Doesn't use the `random` module's generator, so scripts that seed it get the same numbers every time.
_random = SystemRandom()


def jitter(pause: float) -> float:
    """Adds jitter: returns 50% to 150% of a pause in seconds."""
    return pause * _random.uniform(0.5, 1.5)


class Slots:
    """Limits how many blocks run at a time in this process, on any event loop.

    Each owner runs one block at a time, and the owners take turns. That way, a busy owner can't starve the others.
    """

    def __init__(self, count: int) -> None:
        self._count = count
        self._lock = threading.Lock()
        # By owner. The first block of the first `count` owners runs. asyncio's own futures belong to one loop.
        self._turns: dict[object, list[Future[None]]] = {}

    @asynccontextmanager
    async def acquire(self, owner: object = None) -> AsyncIterator[None]:
        """Waits for a free slot, and keeps it until the block ends. By default, each block has its own owner."""
        turn: Future[None] = Future()
        turn.set_running_or_notify_cancel()  # Its result may be set just after the caller was canceled.
        owner = owner or turn
        with self._lock:
            self._turns.setdefault(owner, []).append(turn)
            self._start_turns()
        try:
            if not turn.done():
                await asyncio.wrap_future(turn)
            yield
        finally:
            with self._lock:
                turns = self._turns[owner]
                was_first = turns[0] is turn
                turns.remove(turn)
                if was_first:
                    del self._turns[owner]
                    if turns:
                        self._turns[owner] = turns  # Goes last.
                    self._start_turns()

    def _start_turns(self) -> None:
        for turns in islice(self._turns.values(), self._count):
            if not turns[0].done():
                turns[0].set_result(None)
