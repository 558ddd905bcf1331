"""The Flyte task that asks: its run and action, its bucket, and its report.

See `docs/explanation/flyte.md` for the facts about Flyte that this relies on.
"""

from __future__ import annotations

import asyncio
import contextvars
import gc
import heapq
import logging
import os
import secrets
import sys
import tempfile
import threading
import weakref
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import copy_context
from dataclasses import dataclass, field
from functools import cache, cached_property, partial
from pathlib import Path
from types import CoroutineType
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import urlsplit

import flyte
import flyte.report
import flyte.storage
from flyte._task import AsyncFunctionTaskTemplate
from flyte.models import ActionID

from .._content.markdown import render_markdown
from .._core.concurrency import background, has_flyte_loop, in_thread, with_timeout
from .._core.settings import ENDPOINT_PATTERN, TASK_VARIABLES, Settings, kind_of_pod, variable_of
from .._events.history import RequestHistory
from .._events.links import FormLink
from .._forms.form import Form
from .._storage.records import Origin, Request, Response
from .._storage.store import Store, new_nonce
from .._text import truncate
from ..errors import InvalidParameter
from .env import is_writable_by_others

if TYPE_CHECKING:
    from jinja2 import Template

logger = logging.getLogger("flyteplugins.hitl")

_ATTEMPT_KEY = "flyteplugins.hitl.attempt"
SCRIPT = "script"
"""The run of all questions with a key that are asked outside of a task."""

_SCRIPT_ORIGIN = Origin(run=f"{SCRIPT}-{secrets.token_hex(4)}", action=SCRIPT)


class CallPlace(NamedTuple):
    """The number of a tool call among the identical calls of its origin, and how many times it has failed."""

    number: int
    origin: Origin
    failures: int = 0

    def after_failure(self) -> CallPlace:
        return self._replace(failures=self.failures + 1)


@dataclass
class Attempt:
    """What one attempt of a task has asked so far. The counts tell similar requests apart.

    Attributes:
        earlier: The requests of earlier attempts.
        sections: The HTML of each event in the task's report, by request ID.
        unsent_attachments: The `show=` values of failed questions. Kept so that Python doesn't reuse their `id()`.
        seen_calls: The IDs of its tool calls.
        uncertain_calls: The hashes of tool calls for which the next identical call may be a repeat.
        shifted_calls: The hashes of tool calls that may get the question of the next identical call.
        declined_calls: The hashes in `shifted_calls` that a person has declined.
        unfinished_calls: The tool calls that a retry can take over, by enclosing block or action, and by hash.
        nonce: Identifies the records that this attempt wrote.
    """

    earlier: RequestHistory = field(default_factory=RequestHistory)
    sections: dict[str, str] = field(default_factory=dict)
    unsent_attachments: list[object] = field(default_factory=list)
    seen_calls: set[str] = field(default_factory=set)
    uncertain_calls: set[str] = field(default_factory=set)
    shifted_calls: set[str] = field(default_factory=set)
    declined_calls: set[str] = field(default_factory=set)
    unfinished_calls: dict[tuple[str, str], list[CallPlace]] = field(default_factory=dict)
    nonce: str = field(default_factory=new_nonce)
    is_report_outdated: bool = False
    is_saving_report: bool = False
    _counts: Counter[tuple[str, ...]] = field(default_factory=Counter)
    _undone: dict[tuple[str, ...], list[int]] = field(default_factory=dict)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def count(self, *what: str) -> int:
        """Increments a counter, and returns its new value."""
        if number := self.reuse_count(*what):
            return number
        with self._lock:
            self._counts[what] += 1
            return self._counts[what]

    def reuse_count(self, *what: str) -> int | None:
        """Takes the lowest number that was passed to `undo_count`, if there is one."""
        with self._lock:
            return heapq.heappop(self._undone[what]) if self._undone.get(what) else None

    def undo_count(self, number: int, *what: str) -> None:
        """Makes `count` return `number` again before any higher one."""
        with self._lock:
            heapq.heappush(self._undone.setdefault(what, []), number)

    def is_running(self) -> bool:
        """Whether the task's function has neither returned nor failed. The first call searches all objects."""
        call = None if self._call is None else self._call()
        return call is not None and call.cr_frame is not None

    @cached_property
    def _call(self) -> weakref.ref[CoroutineType[Any, Any, Any]] | None:
        for call, variables in _running_tasks():
            if "tctx" in variables and variables["tctx"].data.get(_ATTEMPT_KEY) is self:
                return weakref.ref(call)
        return None


_script_attempt = Attempt()


def is_in_task() -> bool:
    # Outside of a task, Flyte returns an object that is falsy, although its type doesn't say so.
    return bool(flyte.ctx())


def is_remote() -> bool:
    """Whether this is a task on a cluster."""
    return is_in_task() and flyte.ctx().mode == "remote"


def parent_of_conditions() -> ActionID | None:
    """The running task, if its backend offers conditions. A trace is an action too, but it can't have children."""
    return flyte.ctx().task_action if is_remote() and os.environ.get("_U_USE_ACTIONS") == "1" else None


def is_in_pod() -> bool:
    """Whether this process runs on a cluster, where everything it prints goes to a log."""
    return is_remote() or kind_of_pod() is not None


def require_task_context(settings: Settings) -> None:
    """Makes sure that a question in a pod comes from a task.

    Flyte identifies the task by a context variable. New threads and processes don't inherit it.
    """
    pod = kind_of_pod()
    if pod is None or is_in_task():
        return
    if pod == "task":
        raise InvalidParameter(
            f"This is the pod of a task ({' and '.join(TASK_VARIABLES)} are set), but this thread or process doesn't "
            "know which one. Ask in the task itself. Or start the thread with `asyncio.to_thread(...)`, or run its "
            "function with `contextvars.copy_context().run`, so that it inherits the task."
        )
    missing = [variable_of(name) for name in ("store", "endpoint") if getattr(settings, name) is None]
    if missing:
        raise InvalidParameter(
            f"This is the pod of an app ({ENDPOINT_PATTERN} is set), which has no bucket and can't show forms. Set "
            f"{' and '.join(missing)}. You need a store, such as s3://bucket/hitl, and the address of an app that "
            "uses it. Or ask in a task, which starts an app."
        )


def context_of_only_task() -> contextvars.Context | None:
    """For a thread that didn't inherit its task: the task that this process runs, if there is exactly one."""
    if threading.current_thread() is threading.main_thread() or "flyte._internal.runtime.taskrunner" not in sys.modules:
        return None
    running = [variables for _, variables in _running_tasks()]
    if len(running) != 1 or not {"ctx", "tctx"} <= set(running[0]):
        return None
    found = contextvars.copy_context()
    found.run(running[0]["ctx"].replace_task_context(running[0]["tctx"]).__enter__)
    return found


def _running_tasks() -> list[tuple[CoroutineType[Any, Any, Any], dict[str, Any]]]:
    """Flyte has no list of running tasks, but it calls each from a coroutine. Returns these with their variables."""
    code = AsyncFunctionTaskTemplate.execute.__code__
    # Not `gc.get_objects()`: holding another thread's unfinished tuple would make that thread fail (bpo-15108).
    calls = [each for each in gc.get_referrers(code) if type(each) is CoroutineType and each.cr_code is code]
    return [(each, frame.f_locals) for each in calls if (frame := each.cr_frame) is not None]


def warn_if_task_is_lost(tool: str) -> None:
    """Warns about a tool in a thread that a task on a laptop has probably started. In a pod, that is an error."""
    has_run_tasks = "flyte._internal.controllers._local_controller" in sys.modules
    is_lost = has_run_tasks and not is_in_task() and threading.current_thread() is not threading.main_thread()
    if is_lost and _script_attempt.count("lost task", tool) == 1:
        logger.warning(
            "“%s” is called in a thread that doesn't know its Flyte task, so a restart may run it again. Start the "
            "thread with `asyncio.to_thread(...)`, or apply `requires_approval` inside the task.",
            tool,
        )


def current_attempt() -> Attempt:
    """The running attempt of a task. Outside of tasks, the whole process is one attempt."""
    if not is_in_task():
        return _script_attempt
    attempt = flyte.ctx().data.setdefault(_ATTEMPT_KEY, Attempt())
    assert isinstance(attempt, Attempt)  # noqa: S101
    return attempt


def current_origin(idempotency_key: str | None) -> Origin:
    """The run and action that ask.

    Outside of tasks, each process has its own origin. With an idempotency key, a later process finds the same request.
    """
    if not is_in_task():
        # The key is part of the origin, so a script doesn't have to search the requests of all other keys.
        return Origin(run=SCRIPT, action=idempotency_key) if idempotency_key else _SCRIPT_ORIGIN
    action = flyte.ctx().action
    return Origin(
        organization=action.org or "",
        project=action.project or "",
        domain=action.domain or "",
        run=action.run_name or action.name,
        action=action.name,
    )


enclosing_block: contextvars.ContextVar[str] = contextvars.ContextVar("enclosing_block", default="")
"""The label of the `skippable_block` that is running, if there is one."""


@contextmanager
def skippable_block(name: str, label: str) -> Iterator[None]:
    """Numbers the tasks, traces, questions and tool calls in the block separately from those of its caller.

    A restart skips a tool or `validate=` whose result is recorded. With shared numbers, the next identical step would
    get what a skipped one got.

    Args:
        name: Names the block's group in Flyte's UI.
        label: Tells the block apart from others in its action. For a tool, it must be the same in every run: Flyte
            names actions after their group, and recovers a run by those names.
    """
    outer = flyte.ctx().group_data if is_in_task() else None
    group = name if outer is None else f"{outer.name}/{name}"
    token = enclosing_block.set(label)
    try:
        with flyte.group(f"{group[-60:]}-{label}"):
            yield
    finally:
        enclosing_block.reset(token)


def within_block(origin: Origin) -> Origin:
    """Narrows an origin to the `skippable_block` that is running, if there is one."""
    label = enclosing_block.get()
    return origin.model_copy(update={"action": f"{origin.action}/{label}"}) if label else origin


def without_trace(origin: Origin) -> Origin:
    """The origin of the running task itself. Flyte runs each call of a trace as a separate action."""
    task = flyte.ctx().task_action if is_in_task() else None
    return origin if task is None else origin.model_copy(update={"action": task.name})


def task_name() -> str:
    """The name of the task that asks. Flyte only provides it in pods, so elsewhere it's the name of the script."""
    return os.environ.get("FLYTE_INTERNAL_TASK_NAME") or os.path.basename(
        getattr(sys.modules["__main__"], "__file__", "")
    )


def is_shared(request: Request) -> bool:
    """Whether other scripts can ask the same question, and may be waiting for its answer."""
    return request.idempotency_key is not None and request.origin.run == SCRIPT


def inbox_of(request: Request) -> str:
    """The ID of the run whose inbox lists a question of this process."""
    return (_SCRIPT_ORIGIN if is_shared(request) else request.origin).run_id()


def remote_store() -> str:
    """The store of a task on a cluster: `hitl/` in its bucket for raw data.

    The path below the bucket is different in each attempt.
    """
    path = flyte.ctx().raw_data_path.path
    parts = urlsplit(path)
    if not parts.scheme or not parts.netloc:
        raise InvalidParameter(
            f"The task's raw data path {path!r} isn't in a bucket, so there is no default store. "
            "Set FLYTE_HITL_STORE to a URL such as s3://bucket/hitl."
        )
    return f"{parts.scheme}://{parts.netloc}/hitl"


def built_image(environment: str) -> str | None:
    """The URI of the image that was built for an environment together with the running task's."""
    cache = flyte.ctx().compiled_image_cache
    return None if cache is None else cache.image_lookup.get(environment)


def open_store(url: str, settings: Settings) -> Store:
    """Opens a store with the endpoint and credentials from Flyte's configuration."""
    scheme, options = urlsplit(url).scheme, None
    if scheme in ("s3", "gs", "abfs", "abfss"):
        options = flyte.storage.get_configured_fsspec_kwargs(scheme)
    return Store.at(url, options=options, fsync=settings.fsync)


# The task's report, which has the links to its questions

REPORT_TAB = "Human input"

_REPORT_BYTES = 10 * 1024 * 1024  # Enough for thousands of questions.
_SAVE_PAUSE = 1.0
"""Minimum time between two saves of the report, in seconds. Flyte always saves all of it."""

_SAVE_SECONDS = 60.0  # Flyte's own client waits 27 hours for a bucket.
_LONGEST_PAUSE = 16.0
_MAX_FAILURES = 20
"""After about four minutes, the report isn't saved until there is something new."""


async def show_in_report(link: FormLink, response: Response | None) -> None:
    """Adds an event to the running task's report, or updates it."""
    # In a process that a task has forked, Flyte can't write the report, and the parent writes its own.
    if not is_in_task() or not _can_save_report() or not has_flyte_loop():
        return
    attempt, request_id = current_attempt(), link.request.request_id
    attempt.sections.setdefault(request_id, "")
    # A long prompt takes a while to render.
    attempt.sections[request_id] = await in_thread(_section, link, response)
    folder = _local_report_folder()
    if folder is not None and not _protect_report(folder):
        _warn_of_shared_folder(folder)
        return  # Others could read the report, or replace it with a link to one of this user's files.

    def content() -> str:
        if folder is not None and not _protect_report(folder):
            return ""  # Another user may have replaced the folder since the last check.
        return _template("report.html").render(sections=list(attempt.sections.values()))

    tab = flyte.report.get_tab(REPORT_TAB)
    tab.content = [""] if folder is None else _LocalContent(folder)
    tab.get_html = content  # type: ignore[method-assign]
    with suppress(RuntimeError):  # The interpreter is shutting down.
        background.submit(partial(_save_report, attempt, content, request_id), copy_context())


def notebook_card(link: FormLink, response: Response | None) -> str:
    return _template("report.html").render(sections=[_section(link, response, is_in_notebook=True)])


_MAX_ANSWER_CHARACTERS = 10_000
"""The report links to the whole answer. With it, saving the report could take 500 MiB."""


def _section(link: FormLink, response: Response | None, *, is_in_notebook: bool = False) -> str:
    question = link.request.question
    answer = None
    if response is not None and response.has_value(link.request):
        answer = truncate(Form(question.answer_schema).text(response.value), _MAX_ANSWER_CHARACTERS)
    return _template("report-section.html").render(
        link=link,
        request=link.request,
        response=response,
        is_in_notebook=is_in_notebook,
        answer=answer,
        prompt=render_markdown(question.prompt),
        shown=[each.label for each in question.show],
    )


@cache
def _template(name: str) -> Template:
    # Imported here because only tasks need it.
    from jinja2 import Environment, PackageLoader, StrictUndefined

    environment = Environment(
        loader=PackageLoader("flyteplugins.hitl"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    return environment.get_template(name)


@cache
def _can_save_report() -> bool:
    """Whether Flyte can save a report here.

    In IPython, Flyte returns an object to display instead of text. Saving that makes the task fail at its end.
    """
    return isinstance(flyte.report.Report("").get_final_report(), str)


def _local_report_folder() -> Path | None:
    context = flyte.ctx()
    is_local = context.mode == "local" and "://" not in context.output_path and os.name == "posix"
    return Path(context.output_path).absolute() if is_local else None


class _LocalContent(list[str]):
    """The content of a tab. It counts as empty if the disk is full or the folder isn't private.

    If any tab has content, Flyte saves the report at the end of the task. On a full disk, that fails the task.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def __bool__(self) -> bool:
        if not _protect_report(self._folder):  # Flyte would follow a symbolic link that another user has put there.
            return False
        try:
            with tempfile.TemporaryFile(dir=self._folder) as file:  # The free space says nothing about quotas.
                file.write(bytes(256 * 1024))
            disk = os.statvfs(self._folder)
        except OSError:
            return False
        has_inodes = disk.f_favail != 0 or disk.f_files == 0  # CephFS reports -1 free inodes.
        return has_inodes and disk.f_bavail * disk.f_frsize > _REPORT_BYTES


def _protect_report(folder: Path) -> bool:
    """Makes the report of a local task private, and returns whether it is. Flyte makes it world-readable."""
    try:
        # Check the path both as given and resolved, because the owner of a symbolic link can change its target.
        if any(map(_is_replaceable, (*reversed(folder.parents), *folder.resolve().parents))):
            return False
        if folder.stat().st_mode & 0o077:
            folder.chmod(0o700)
            # Another user may have opened the old file, and would see what is written to it from now on.
            (folder / "report.html").unlink(missing_ok=True)
        return not any(map(_is_replaceable, (folder, folder.resolve())))
    except OSError:
        return False


def _warn_of_shared_folder(folder: Path) -> None:
    if os.path.exists(folder) and _script_attempt.count("shared folder") == 1:
        logger.warning(
            "Other users may be able to replace Flyte's files in %s, so the report gets no links. Unless the run has "
            "a private `raw_data_path=`, they could also change a file after you have approved it.",
            folder,
        )


def _is_replaceable(folder: Path) -> bool:
    """Whether another user can replace it with their own folder."""
    return is_writable_by_others(folder) or folder.lstat().st_uid not in (0, os.geteuid())


async def _save_report(attempt: Attempt, content: Callable[[], str], request_id: str) -> None:
    """Saves the running task's report until it is up to date. A failure must not fail the task."""
    attempt.is_report_outdated = True
    if attempt.is_saving_report:
        return
    attempt.is_saving_report = True
    failures = 0
    while attempt.is_report_outdated and failures < _MAX_FAILURES:
        attempt.is_report_outdated = False
        try:
            # Creates the HTML in another thread first. It is cached, so little is left to do on Flyte's loop.
            await in_thread(content)
            await with_timeout(_SAVE_SECONDS, flyte.report.flush.aio())
            failures = 0
        except Exception as error:
            failures += 1
            attempt.is_report_outdated = is_remote()
            if failures == 1:
                logger.warning(
                    "The link to the form couldn't be added to the task's report: %s. To print it, run: flyte hitl "
                    "link %s",
                    *(str(error) or "the store didn't reply in time", request_id),
                )
        await asyncio.sleep(min(_SAVE_PAUSE * 2**failures, _LONGEST_PAUSE))
    attempt.is_saving_report = False
