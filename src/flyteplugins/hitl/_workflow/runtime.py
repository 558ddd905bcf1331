"""What all events of a process share: the store, the app, the task's report and the terminal."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import hashlib
import logging
import os
import sys
import threading
import weakref
from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from concurrent import futures
from functools import partial
from multiprocessing import get_start_method, parent_process
from multiprocessing.util import Finalize, is_exiting
from typing import TYPE_CHECKING, Any

from .._core.concurrency import (
    Once,
    Slots,
    background,
    gather_limited,
    has_flyte_loop,
    in_thread,
    run_sync,
)
from .._core.settings import Settings, check_names, default_local_store
from .._events.inbox import InboxFilter, open_ids
from .._events.links import FormLink
from .._events.process_lock import delete_process_lock, join_request, leave_request
from .._events.service import Service
from .._events.waiter import CheckAnswer, Retries, Waiter
from .._flyte import context
from .._flyte.env import app_name
from .._flyte.runs import EndedRuns
from .._forms.answer_spec import AnswerSpec
from .._storage.records import CheckedEndpoint, Endpoint, Origin, Request, Response
from .._storage.store import Store, new_nonce
from .._text import clean_line, flush_stderr, protect_flyte_log
from ..errors import AppUnavailable, HitlError, StoreUnavailable
from .notifications import Notifier
from .terminal import format_outcome, format_question_for_log, print_message, terminal

if TYPE_CHECKING:
    from flyte.models import ActionID

    from .._flyte.serving import ServedApp
    from ..app.embedded import EmbeddedApp
    from .conditions import Conditions

logger = logging.getLogger("flyteplugins.hitl")

_GRACE_SECONDS = 30.0
"""How long a request stays open after its wait is canceled, so that a retry of the task can pick it up."""

_MAX_EXTRA_SECONDS = 60.0
"""How much longer it stays open if the workflow keeps using the store. That may be unrelated work that never ends."""

_CLOSING_SECONDS = 5.0
_CLOSING_CONDITIONS_SECONDS = 120.0

_EXIT_THREAD = "flyteplugins-hitl-exit"


class RequestTracker:
    """Keeps track of this process's open requests, and closes those that nothing can wait for anymore.

    In a task's pod, it only closes a request while its task is running. After that, the next attempt may need it.

    Args:
        is_busy: Whether the workflow is waiting for the store right now.
    """

    def __init__(self, service: Service, is_busy: Callable[[], bool] = lambda: False) -> None:
        self._service = service
        self._is_busy = is_busy
        # Reentrant, because the garbage collector may drop an event, and call `_release`, while this thread holds it.
        self._lock = threading.RLock()
        self._open: dict[str, Request] = {}
        self._holders: defaultdict[str, list[weakref.finalize[..., object]]] = defaultdict(list)
        self._cancelled: set[str] = set()
        self._attempts_in_pod: dict[str, context.Attempt] = {}
        self._releases: Counter[str] = Counter()
        self._asking: list[tuple[Origin, str]] = []
        self._closing: list[tuple[Origin, str]] = []
        self._slots = Slots(16)  # A task may abandon thousands of questions at once.
        self._retries = Retries()
        service.outcome_listeners.append(self.on_closed)

    @contextlib.asynccontextmanager
    async def asking(self, origin: Origin, name: str) -> AsyncIterator[None]:
        """Keeps abandoned requests with this name open while a block runs, because it may ask one again."""
        with self._lock:
            self._asking.append((origin, name))
        try:
            # If one is being closed right now, the block must see the outcome.
            while (origin, name) in self._closing.copy():  # noqa: ASYNC110  # Another thread changes it.
                await asyncio.sleep(0.05)
            yield
        finally:
            with self._lock:
                self._asking.remove((origin, name))

    def hold(self, holder: object, request: Request) -> None:
        """Keeps a request open for as long as its holder, such as its event, exists."""
        finalizer = weakref.finalize(holder, self._release, request.request_id)
        finalizer.atexit = False  # `close_all` handles the end of the process.
        with self._lock:
            join_request(request.request_id)
            self._add(request)
            self._holders[request.request_id].append(finalizer)
            self._cancelled.discard(request.request_id)

    def _add(self, request: Request) -> None:
        self._open[request.request_id] = request
        if context.is_in_pod() and context.is_in_task():
            self._attempts_in_pod[request.request_id] = context.current_attempt()

    def wait_cancelled(self, request: Request) -> None:
        """Records that a wait was canceled. The request is closed once its event is gone, unless a key can find it."""
        if request.idempotency_key is None:
            with self._lock:
                self._cancelled.add(request.request_id)

    def abandon(self, request: Request, holder: object) -> None:
        """Acts as if a wait was canceled and its holder was gone. The error's traceback may keep it in memory."""
        with self._lock:
            self._add(self._open.get(request.request_id, request))
            self._cancelled.add(request.request_id)
            for finalizer in self._holders.get(request.request_id, ()):
                if (alive := finalizer.peek()) and alive[0] is holder:
                    finalizer.detach()
        self._release(request.request_id)

    def on_closed(self, response: Response) -> None:
        with self._lock:
            if self._open.pop(response.request_id, None):
                leave_request(response.request_id)
            self._cancelled.discard(response.request_id)
            self._attempts_in_pod.pop(response.request_id, None)
            del self._releases[response.request_id]

    def are_closed(self) -> bool:
        with self._lock:
            return not self._open

    async def close_all(self) -> None:
        """Closes all open requests, because the process is exiting."""
        with self._lock:
            requests = [each for each in tuple(self._open.values()) if each.request_id not in self._attempts_in_pod]

        async def close(request: Request) -> None:
            with contextlib.suppress(HitlError):
                await self._close(request)

        # If the store is unavailable, a request ends at its deadline, or the next attempt finds it.
        closing = asyncio.create_task(gather_limited(map(close, requests), 32))
        await asyncio.wait({closing}, timeout=_CLOSING_SECONDS)

    def _release(self, request_id: str) -> None:
        with self._lock:
            self._holders[request_id] = [each for each in self._holders[request_id] if each.alive]
            if not self._holders[request_id]:
                del self._holders[request_id]
            if not self._is_abandoned(request_id):
                return
            self._releases[request_id] += 1
            close = partial(self._close_later, self._open[request_id], self._releases[request_id])
        with contextlib.suppress(RuntimeError):  # The process is exiting, and `close_all` follows.
            background.submit(close)

    def _is_abandoned(self, request_id: str) -> bool:
        return request_id in self._open and request_id in self._cancelled and request_id not in self._holders

    async def _close_later(self, request: Request, release: int) -> None:
        """Closes an abandoned request, unless a retry asks it again in time."""
        left, extra = _GRACE_SECONDS, _MAX_EXTRA_SECONDS
        while left > 0:
            await asyncio.sleep(step := min(left, 1.0))
            if extra > 0 and self._is_busy():  # A slow store may hold up the retry before it gets to this question.
                extra -= step
            else:
                left -= step
        request_id, asked = request.request_id, (request.origin, request.question.name)
        async with self._slots.acquire():
            # An outage also holds up the retry's own reads and writes, so the wait starts over.
            is_down = self._is_abandoned(request_id) and not await self._is_store_up()
            with self._lock:
                # If it was abandoned again since then, the next retry gets the full time.
                if self._releases[request_id] != release or not self._is_abandoned(request_id):
                    return
                self._closing.append(asked)
                is_postponed = is_down or asked in self._asking
            try:
                if not is_postponed:
                    # A write that timed out may still arrive, so a retry of the task has to wait until one succeeds.
                    goal = f"cancel “{clean_line(request.question.name)}”"
                    await self._retries.call(partial(self._close, request), goal)
            except HitlError as error:
                is_postponed = isinstance(error, StoreUnavailable)
            finally:
                with self._lock:
                    self._closing.remove(asked)
        if is_postponed:
            self._release(request_id)

    async def _is_store_up(self) -> bool:
        try:
            await self._service.store.check_writable(max_age_seconds=1.0)
        except HitlError as error:
            return not isinstance(error, StoreUnavailable)  # Waiting wouldn't help with other errors.
        return True

    async def _close(self, request: Request) -> None:
        if (attempt := self._attempts_in_pod.get(request.request_id)) and not await in_thread(attempt.is_running):
            return
        if leave_request(request.request_id):
            return  # Another run with the same name is waiting for it.
        if request.request_id in self._cancelled:
            # Raises if it was never stored. An outcome would then cancel the question of the next run.
            request = await self._service.request(request.request_id)
        check = None if request.process else await self._service.latest_check(request)
        if check is not None and check.is_open:
            return  # The app has promised to keep this answer. The next run will find and check it.
        await self._service.end(request)


class Runtime(ABC):
    """Where events are created, shown and waited for."""

    def __init__(self, service: Service, upkeep: Callable[[Sequence[Request]], Awaitable[None]] | None = None) -> None:
        self.service = service
        self.waiter = Waiter(service, upkeep=upkeep)
        self.retries = Retries()
        self.notifier: Notifier | None = None  # The test kit has none, so tests never send anything.

    @abstractmethod
    async def endpoint(self, origin: Origin, is_answered: Callable[[], Awaitable[bool]]) -> str:
        """Returns the address of the app that shows the forms.

        Args:
            is_answered: Returns whether the question was answered before. Then it doesn't need an app.
        """

    @abstractmethod
    async def announce(
        self, holder: object, link: FormLink, answer: AnswerSpec[Any], response: Response | None
    ) -> None:
        """Shows a new question to the people who can answer it.

        Args:
            holder: Exists for as long as something may wait for the question.
        """

    @abstractmethod
    async def show(self, link: FormLink, response: Response) -> None:
        """Shows how a question ended."""

    @abstractmethod
    async def outcome(self, request: Request, interval: float, check: CheckAnswer | None) -> Response:
        """Waits until a request is closed."""

    def abandon(self, request: Request, holder: object = None) -> None:  # noqa: B027
        """Gives up on a question because its caller was canceled and can't wait for it again."""

    def asking(self, origin: Origin, name: str) -> contextlib.AbstractAsyncContextManager[None]:
        """Keeps abandoned questions with this name open until a block has announced its question."""
        return contextlib.nullcontext()


class ProcessRuntime(Runtime):
    """The real runtime: one per process and store.

    Args:
        url: The URL of the store, as the app gets it.
    """

    def __init__(self, store: Store, settings: Settings, url: str) -> None:
        super().__init__(Service(store, locks_process=True), self._maintain)
        self.notifier = Notifier(self.service)
        self.service.outcome_listeners.append(terminal.on_closed)
        self._open_requests = RequestTracker(self.service, lambda: bool(self.retries.running))
        self._settings = settings
        self._url = url
        self._lock = threading.Lock()
        self._app: EmbeddedApp | None = None
        self._endpoints: defaultdict[str, Once[str]] = defaultdict(Once)
        self._checked = Once[None]()
        self._served_app: ServedApp | None = None
        self._conditions: dict[ActionID, Conditions | None] = {}
        self._ended_runs = EndedRuns(self.service)
        self._process = os.getpid()
        self._inboxes: set[str] = set()
        self._recorded: defaultdict[str, Once[None]] = defaultdict(Once)
        atexit.register(self._end)
        if sys.version_info < (3, 13) and parent_process() is not None and get_start_method() != "spawn":
            # These workers skip `atexit`. They run finalizers, and then wait for their threads.
            ending = threading.Thread(target=self._end_after_threads, name=_EXIT_THREAD, daemon=False)
            if is_exiting():
                ending.start()
            else:
                Finalize(None, ending.start, exitpriority=0)

    # Showing questions and waiting

    async def announce(
        self, holder: object, link: FormLink, answer: AnswerSpec[Any], response: Response | None
    ) -> None:
        protect_flyte_log()
        await context.show_in_report(link, response)
        request = link.request
        if context.is_in_pod():
            if response is None:
                has_report = context.is_in_task()
                text = format_question_for_log(request, self._url, link.endpoint, has_report=has_report)
            else:
                text = f"“{clean_line(request.question.name)}” already has an outcome. Using that one."
            if response is None and not context.is_shared(request):
                self._open_requests.hold(holder, request)
            await print_message(text)
            self._show_as_condition(link)
        elif response is not None:
            await print_message(format_outcome(request, response, self.service.clock.now(), is_earlier=True))
        else:
            if context.is_shared(request):
                await self.service.markers.add_keyed(context.inbox_of(request), request)
            else:
                self._open_requests.hold(holder, request)
            if self._app is not None and request.process is None:  # A later run can continue it.
                await in_thread(self._app.reserve_port_for, request)
            await terminal.ask(self.service, link)
            await self._announce_inbox(link)
        if self._app is not None:
            self._app.start()  # Not earlier, as loading it would delay the link.

    def _show_as_condition(self, link: FormLink) -> None:
        task = context.parent_of_conditions()
        if task is None or not self._settings.conditions or not has_flyte_loop():
            return
        with self._lock:
            if task not in self._conditions:
                try:
                    from .conditions import Conditions

                    self._conditions[task] = Conditions(task, self.service, self.waiter)
                except Exception as error:  # Another version of the SDK may have a different client.
                    self._conditions[task] = None
                    logger.warning("Can't show questions in Flyte's UI. Their forms aren't affected. %s", error)
        if conditions := self._conditions[task]:
            background.submit(partial(conditions.show, link))

    async def _announce_inbox(self, link: FormLink) -> None:
        """Prints the link to the run's inbox with its first question, and opens it if there is a screen."""
        with self._lock:
            is_first = link.inbox_key not in self._inboxes
            self._inboxes.add(link.inbox_key)
        if is_first:
            await print_message(f"All questions of this run: {link.inbox_url}")
            if self._app is not None and self._settings.open_browser:
                self._app.open_browser(link.inbox_key)

    async def show(self, link: FormLink, response: Response) -> None:
        await context.show_in_report(link, response)
        if self._reads_terminal():
            await terminal.close(link.request, response, self.service.clock.now())

    def _reads_terminal(self) -> bool:
        return self._settings.progress and not context.is_in_pod()

    async def outcome(self, request: Request, interval: float, check: CheckAnswer | None) -> Response:
        response: Response | None = None
        if self._reads_terminal():
            terminal.begin_wait(self.service, request)
        try:
            response = await self.waiter.outcome(request, interval, check)
        except asyncio.CancelledError:
            self._open_requests.wait_cancelled(request)
            raise
        finally:
            terminal.end_wait(request, response)
        self._open_requests.on_closed(response)
        return response

    def abandon(self, request: Request, holder: object = None) -> None:
        terminal.abandon(request)
        if not context.is_shared(request):  # Otherwise, another script may still need it.
            self._open_requests.abandon(request, holder)

    def asking(self, origin: Origin, name: str) -> contextlib.AbstractAsyncContextManager[None]:
        return self._open_requests.asking(origin, name)

    async def _maintain(self, requests: Sequence[Request]) -> None:
        """Keeps the app on the cluster running and the inbox up to date during waits."""
        if self._served_app is not None:
            with contextlib.suppress(StoreUnavailable):
                if not self._served_app.is_checked:  # During an outage, the app isn't to blame for its store.
                    await self.service.store.check_writable()
                    await self.service.store.require_up()
                await self._served_app.ensure_running()
        await self._ended_runs.close(requests)
        await self.service.markers.write_missing()

    # Finding an app

    async def endpoint(self, origin: Origin, is_answered: Callable[[], Awaitable[bool]]) -> str:
        """Finds the operator's app or the one on the cluster, or starts one in this process."""
        with self._lock:
            once = self._endpoints[origin.run]
        try:
            address = await once.get(lambda: self._find_endpoint(origin))
        except AppUnavailable as error:
            if not await is_answered():
                raise
            logger.warning("This question is already answered, so the workflow continues without an app. %s", error)
            last = await last_endpoint(self.service.store, self._settings.endpoint or app_name(self._url))
            return self._settings.public_address or last or ""
        if self._app is not None:
            program = _program_endpoint_path() if origin.run == context.SCRIPT else None
            try:
                for path in filter(None, (*endpoint_paths(origin), program)):
                    with self._lock:
                        recording = self._recorded[path]
                    await recording.get(partial(self._record_port, self._app, path))
            except StoreUnavailable:
                if not await is_answered():  # Reading an answer works on a full disk, too.
                    raise
        return address

    async def _find_endpoint(self, origin: Origin) -> str:
        # Fail before starting an app if the store can't be used.
        store_id = (await self.service.links()).store_id()
        endpoint = self._settings.endpoint
        if endpoint is not None:
            if self._settings.check_endpoint:
                await self._checked.get(lambda: self._check(endpoint, store_id))
            return self._settings.public_address or endpoint
        return await (self._cluster_endpoint(store_id) if context.is_remote() else self._embedded_endpoint(origin))

    async def _check(self, endpoint: str, store_id: str) -> None:
        """Checks the operator's app once per process. Another program may be running at its address."""
        from .._flyte.endpoint import check_endpoint

        last = await last_endpoint(self.service.store, endpoint)
        await check_endpoint(endpoint, self._url, store_id, was_found=last is not None)
        await self._remember(endpoint, endpoint, last)

    async def _cluster_endpoint(self, store_id: str) -> str:
        """Returns the address of the app on the cluster, or its last known address if Flyte is unavailable."""
        # Imported here because Flyte's client loads slowly, and laptops don't need it.
        from .._flyte.serving import ServedApp

        if self._served_app is None:
            self._served_app = ServedApp(self._url, store_id, self._settings)
        name = app_name(self._url)
        last = await last_endpoint(self.service.store, name)
        try:
            address = await self._served_app.address()
        except AppUnavailable as error:
            if last is None or not error.retry_for_seconds:
                raise
            logger.warning("The workflow asks without checking the app, which worked before. %s", error)
            return last
        await self._remember(name, address, last)
        return address

    async def _remember(self, app: str, address: str, last: str | None) -> None:
        if address != last:
            record = CheckedEndpoint(nonce=new_nonce(), address=address, checked_at=self.service.clock.now())
            await self.service.store.overwrite(_checked_endpoint_path(app), record)

    async def _embedded_endpoint(self, origin: Origin) -> str:
        app = self._app or await in_thread(self._embedded_app, await self._earlier_endpoint(origin))
        return app.endpoint

    async def _earlier_endpoint(self, origin: Origin) -> Endpoint | None:
        """Where an earlier process showed this run, or this key."""
        store = self.service.store
        if recorded := await store.read(endpoint_paths(origin)[0], Endpoint):
            return recorded
        if origin.run == context.SCRIPT:
            return None  # A new key is probably another job, and must not take the port of a stopped one.
        # The first question picks the port. The next one may have a key, and a link from an earlier process.
        if (path := _program_endpoint_path()) and (recorded := await store.read(path, Endpoint)):
            keyed = InboxFilter(scope=Origin(run=context.SCRIPT, action=context.SCRIPT).run_id())
            async with contextlib.aclosing(open_ids(self.service, keyed)) as request_ids:
                if await anext(request_ids, None):  # Otherwise, avoid the port. Another user may have had it since.
                    return recorded
            await store.require_up()  # A gateway's maintenance page looks like an empty listing.
        return None

    def _embedded_app(self, earlier: Endpoint | None) -> EmbeddedApp:
        # Imported here because pods and the test kit need no app.
        from ..app.embedded import EmbeddedApp

        port, owner = (earlier.port, earlier.owner) if earlier else (None, None)
        with self._lock:
            if self._app is None:
                self._app = EmbeddedApp(self.service, self._settings, port, owner or new_nonce())
            return self._app

    async def _record_port(self, app: EmbeddedApp, path: str) -> None:
        recorded = await self.service.store.read(path, Endpoint)
        if recorded is None or (recorded.port, recorded.owner) != (app.port, app.owner):
            await self.service.store.overwrite(path, Endpoint(nonce=new_nonce(), port=app.port, owner=app.owner))

    # Exiting

    def _end_after_threads(self) -> None:
        while others := [
            each for each in threading.enumerate() if each.is_alive() and not each.daemon and each.name != _EXIT_THREAD
        ]:
            others[0].join()
        self._end()

    def _end(self) -> None:
        if os.getpid() != self._process:
            return  # A fork inherits the exit handler, but not the app and the events.
        self.waiter.stop()
        closing = [background.submit(each.close_all) for each in tuple(self._conditions.values()) if each]
        futures.wait(closing, _CLOSING_CONDITIONS_SECONDS)
        run_sync(self._open_requests.close_all())
        if self._app is not None:
            self._app.stop()
        if self._open_requests.are_closed():
            delete_process_lock()
        flush_stderr()
        _end_by_sigint_after_ctrl_c()


def _end_by_sigint_after_ctrl_c() -> None:
    """Makes sure that a process that was interrupted ends with the status that shells expect.

    Python has a flag for that, but clears it whenever any thread calls `exec`, as importing a dataclass does.
    """
    if getattr(sys, "last_type", None) is KeyboardInterrupt:
        with contextlib.suppress(KeyboardInterrupt):
            exec("raise KeyboardInterrupt")  # noqa: S102


async def last_endpoint(store: Store, app: str) -> str | None:
    """Returns the last known address of an app, by its configured address or its name."""
    last = await store.read(_checked_endpoint_path(app), CheckedEndpoint)
    return None if last is None else last.address


def _checked_endpoint_path(app: str) -> str:
    return f"endpoints/checked-{hashlib.sha256(app.encode()).hexdigest()[:26]}.json"


def endpoint_paths(origin: Origin) -> list[str]:
    """The paths of the records with the port of a question's app, the most specific first."""
    # The keys of all scripts share one run, so each key also has its own record.
    keys = [f"{context.SCRIPT} key {origin.action}"] if origin.run == context.SCRIPT else []
    return [_endpoint_path(name) for name in (*keys, origin.run)]


def _endpoint_path(name: str) -> str:
    return f"endpoints/{hashlib.sha256(name.encode()).hexdigest()[:26]}.json"


def _program_endpoint_path() -> str | None:
    file = getattr(sys.modules.get("__main__"), "__file__", None)
    return _endpoint_path(f"{context.SCRIPT} file {os.path.normpath(file)!a}") if file else None


_runtimes: dict[tuple[int, str, Settings], Runtime] = {}
"""By process ID, because a fork can't use its parent's runtimes."""
_runtimes_lock = threading.Lock()

RuntimeOverride = Callable[[], "Runtime | None"]
"""Returns a runtime that replaces the real one, or `None` to use the real one."""

_PYTEST_PLUGIN = "flyteplugins._hitl_pytest"
# The plugin is loaded before this module, and must not import it for tests that don't use it.
_override: RuntimeOverride | None = getattr(sys.modules.get(_PYTEST_PLUGIN), "runtime_override", None)


def replace_runtime(make: RuntimeOverride | None) -> RuntimeOverride | None:
    """Replaces the runtime of this process, in all threads, and returns the previous replacement. Used by tests."""
    global _override
    with _runtimes_lock:
        before, _override = _override, make
    return before


def current_runtime() -> Runtime:
    instead = None if _override is None else _override()
    if instead is not None:
        return instead
    settings = Settings.from_environment()
    context.require_task_context(settings)
    url = settings.store or (context.remote_store() if context.is_remote() else default_local_store())
    with _runtimes_lock:
        runtime = _runtimes.get((os.getpid(), url, settings))
        if runtime is None:
            check_names()
            runtime = ProcessRuntime(context.open_store(url, settings), settings, url)
            _runtimes[os.getpid(), url, settings] = runtime
        return runtime
