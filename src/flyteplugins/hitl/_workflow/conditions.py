"""Shows a task's questions as Flyte conditions, and passes answers on in both directions.

A condition takes only one signal, so a question gets another one after each rejected answer. Their actions are named
`{request ID}-{number}`, which is all that a restarted task needs to find them.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import math
import re
import textwrap
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal, TypeVar

import flyte
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyte._initialize import get_client
from flyte.models import ActionID
from flyteidl2.actions import actions_service_pb2
from flyteidl2.actions.actions_service_connect import ActionsServiceClient
from flyteidl2.common import phase_pb2
from flyteidl2.workflow import run_service_pb2

from .._core.concurrency import in_thread, wait_for_event
from .._core.settings import Settings
from .._core.types import Channel
from .._events.answers import Check, Submission, format_errors
from .._events.links import Credentials, FormLink
from .._events.service import Service
from .._events.waiter import LONGEST_INTERVAL, Waiter, backoff
from .._flyte.serving import call_flyte
from .._forms.choices import has_plain_labels
from .._forms.form import Form
from .._storage.objects import REFUSED_SECONDS
from .._storage.records import Request, Response
from .._text import clean, clean_line, truncate
from ..errors import BodyTooLarge, DamagedRecord, InvalidAnswer, RequestClosed, RequestNotFound
from .terminal import format_call, parse_text, why_not_shown

logger = logging.getLogger("flyteplugins.hitl")

T = TypeVar("T")

_ACTION = re.compile(r"[a-z2-7]{26}-\d+")

_LIFETIME_SECONDS = 7 * 86_400
"""The timeout of a condition if its question has no deadline. A task that is still waiting then creates another."""

_MAX_PROMPT_CHARACTERS = 4096
_LONGEST_PAUSE = 10.0
_STALLED_SECONDS = 5.0


class Conditions:
    """The conditions of one task. Create it in the task, and use it on the background loop."""

    def __init__(self, task: ActionID, service: Service, waiter: Waiter) -> None:
        self._service = service
        self._waiter = waiter
        self._flyte = ConditionClient(task)
        self._work: set[asyncio.Task[Any]] = set()
        self._watching: asyncio.Task[None] | None = None
        self._followers: dict[str, asyncio.Task[Phase | None]] = {}
        self._endings: defaultdict[str, asyncio.Future[Condition]] = defaultdict(asyncio.Future)
        self._latest_numbers: dict[str, int] = {}  # Of the conditions that the watch has seen, by request ID.
        self._creating = asyncio.Lock()
        self._listed = asyncio.Event()
        self._exiting = asyncio.Event()
        self._has_warned = False

    async def show(self, link: FormLink) -> None:
        """Starts to show a question, and to close the conditions that earlier attempts have left open."""
        self._start(self._ask(link))
        if self._watching is None or self._watching.done():
            self._listed.clear()
            self._watching = asyncio.create_task(self._watch())

    async def close_all(self) -> None:
        """Closes all conditions, because the process is exiting. Otherwise, Flyte lists the finished run as paused."""

        async def closed() -> None:
            await self._listed.wait()
            async with self._creating:
                await asyncio.gather(*self._followers.values())

        self._exiting.set()
        closing, left = asyncio.create_task(closed()), math.inf
        # Hundreds of conditions take a while, so only give up when there is no progress.
        while not closing.done() and len(self._work) < left:
            left = len(self._work)
            await asyncio.wait((closing,), timeout=_STALLED_SECONDS)

    # From Flyte to the store

    async def _ask(self, link: FormLink) -> None:
        request = link.request
        reasons: Sequence[str] = ()
        await self._retry(partial(self._wait_for_list, request))
        latest = self._latest_numbers.get(request.request_id, 1)
        for number in range(latest, 1000):  # The name of an action has at most 30 characters.
            action = f"{request.request_id}-{number}"
            async with self._creating:
                phase = await self._retry(partial(self._find_or_create, action, link, reasons))
            if phase == "open":
                phase = await self._follower(action)
                if phase == "aborted":
                    return  # Someone wants it gone, or the whole run is ending.
            if phase is None:
                return
            if phase == "signaled":
                reasons = await self._retry(partial(self._submit, action, link))
                if not reasons:
                    return

    async def _wait_for_list(self, request: Request) -> None:
        """Waits for the watch to list earlier conditions. Other calls find nothing while Flyte's database is down."""
        if not await wait_for_event(self._listed, _LONGEST_PAUSE):
            await self._wait_for_outcome(request, self._listed)

    async def _wait_for_outcome(
        self, request: Request, stop: asyncio.Event, *others: asyncio.Future[Any]
    ) -> Response | None:
        """Returns a question's outcome, or `None` if `stop` is set or one of `others` is done first."""
        outcome = asyncio.create_task(self._waiter.outcome(request, LONGEST_INTERVAL))
        stopping = asyncio.create_task(stop.wait())
        try:
            await asyncio.wait([*others, outcome, stopping], return_when=asyncio.FIRST_COMPLETED)
        finally:
            outcome.cancel()
            stopping.cancel()
        return outcome.result() if outcome.done() else None

    async def _find_or_create(self, action: str, link: FormLink, reasons: Sequence[str]) -> Phase | None:
        """Returns the phase of a condition, or `None` if the question doesn't need one anymore."""
        request, now = link.request, await self._service.now(is_required=link.request.deadline is not None)
        if self._exiting.is_set() or request.is_past_deadline(now) or await self._service.response(request):
            return None
        if earlier := await self._flyte.get(action):
            return earlier.phase
        seconds = _LIFETIME_SECONDS if request.deadline is None else (request.deadline - now).total_seconds()
        await self._flyte.create(
            action,
            name=f"{clean_line(request.question.name, 50)}-{action[20:].removesuffix('-1')}",
            kind=_kind(Form(request.question.answer_schema)),
            prompt=await in_thread(_prompt, link, reasons),
            timeout_seconds=math.ceil(seconds) + 1,  # Flyte rounds the start down.
        )
        return "open"

    async def _submit(self, action: str, link: FormLink) -> Sequence[str]:
        """Submits a signaled value as an answer. Returns why it was rejected, or nothing if the question is closed."""
        request, form = link.request, Form(link.request.question.answer_schema)
        if _why_form_only(request, form):
            return ["This question can only be answered in the form."]
        pauses = (backoff(count, _LONGEST_PAUSE) / 4 for count in itertools.count(1))
        while (value := await self._signaled_value(action)) is None:
            if await self._service.response(request):
                return ()
            await asyncio.sleep(next(pauses))
        try:
            submission = Submission(
                value=parse_text(request, value) if isinstance(value, str) else value,
                channel=Channel.CONDITION,
                responder="someone in Flyte",  # By default, Flyte believes any name that a client sends.
                idempotency_key=(await self._service.links()).call_id(action),  # Others must not use it first.
            )
            result = await self._service.answer(request, Credentials(token=link.token), submission)
            while isinstance(result, Check) and not await self._service.response(request):
                if result.errors:
                    return format_errors(result.errors)
                await asyncio.sleep(next(pauses))
                result = await self._service.pending_answers(request).check(result.number) or result
        except InvalidAnswer as error:
            return format_errors(error.errors)
        except BodyTooLarge as error:
            return [error.detail]
        except RequestClosed:
            logger.warning("An answer to “%s” in Flyte came too late, so it doesn't count.", request.question.name)
        return ()

    async def _signaled_value(self, action: str) -> Value | None:
        """Prefers the value from the watch. If Flyte's database was down during the signal, it never gets the value."""
        ending = self._endings[action]
        if ending.done() and ending.result().value is not None:
            return ending.result().value
        stored = await self._flyte.get(action)
        return None if stored is None else stored.value

    async def _watch(self) -> None:
        failures = 0

        def on_listed() -> None:
            nonlocal failures
            failures = 0
            self._listed.set()

        while True:
            try:
                await self._flyte.watch(self._on_update, on_listed)
            except Exception as error:
                if failures:  # Proxies end idle streams, so one failure is normal.
                    self._warn(error)
            else:
                if not self._listed.is_set():  # A proxy may hold back the whole stream.
                    self._warn(TimeoutError())
            failures += 1
            await asyncio.sleep(backoff(failures, _LONGEST_PAUSE))
            if not self._work and self._listed.is_set():
                return

    def _on_update(self, action: str, condition: Condition) -> None:
        if not _ACTION.fullmatch(action):
            return
        request_id, _, number = action.partition("-")
        self._latest_numbers[request_id] = max(int(number), self._latest_numbers.get(request_id, 1))
        if condition.phase == "open":
            self._follower(action)
        elif not self._endings[action].done():
            self._endings[action].set_result(condition)

    # From the store to Flyte

    def _follower(self, action: str) -> asyncio.Task[Phase | None]:
        if action not in self._followers:
            self._followers[action] = self._start(self._retry(partial(self._follow, action)))
        return self._followers[action]

    async def _follow(self, action: str) -> Phase | None:
        """Returns how an open condition ended in Flyte. Closes it if its question or the process ends first."""
        request, ending = await self._service.request(action.partition("-")[0]), self._endings[action]
        # The task may do other work before it waits for the answer.
        response = await self._wait_for_outcome(request, self._exiting, ending)
        if ending.done():
            return ending.result().phase
        await self._close(action, request, response or await self._service.response(request))
        return None

    async def _close(self, action: str, request: Request, response: Response | None) -> None:
        form = Form(request.question.answer_schema)
        if response is None:
            await self._flyte.abort(action, "The task ended before anyone answered.")
        elif response.status == "replaced":
            await self._flyte.abort(action, "The task now asks a different question.")
        elif response.status == "cancelled":
            await self._flyte.abort(action, clean_line(f"The question was canceled. {response.comment}", 200))
        elif response.status == "completed":  # At the deadline, Flyte's own timeout closes the condition.
            kind, value = _kind(form), True if form.takes_secrets else response.value
            if kind == "str":
                value = clean(truncate(await in_thread(form.text, value), 1000))
            if isinstance(value, int) and not -(2**63) <= value < 2**63:
                await self._flyte.abort(action, "The question was answered with a number that is too large for Flyte.")
            else:
                await self._flyte.signal(action, kind, value)

    # Failures

    def _start(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T | None]:
        async def guarded() -> T | None:
            try:
                return await work
            except Exception as error:
                self._warn(error)
                return None

        task = asyncio.create_task(guarded())
        self._work.add(task)
        task.add_done_callback(self._work.discard)
        task.add_done_callback(lambda _: work.close())  # If it was canceled before it started, Python would warn.
        return task

    async def _retry(self, call: Callable[[], Awaitable[T]]) -> T:
        failures, failing_since = 0, 0.0
        while True:
            tried_at = time.monotonic()
            try:
                return await call()
            except Exception as error:
                now = time.monotonic()
                if not failures or now - tried_at > REFUSED_SECONDS:  # A call may last as long as its question.
                    failing_since = now
                may_be_restarting = now - failing_since < REFUSED_SECONDS and not self._exiting.is_set()
                is_lost = isinstance(error, (RequestNotFound, DamagedRecord)) and not may_be_restarting
                if is_lost or _is_refusal(error, may_be_restarting):
                    raise
                self._warn(error)
            failures += 1
            pause = backoff(failures, _LONGEST_PAUSE)
            await (asyncio.sleep(pause) if self._exiting.is_set() else wait_for_event(self._exiting, pause))

    def _warn(self, error: Exception) -> None:
        if not self._has_warned:
            self._has_warned = True
            logger.warning(
                "Can't sync questions with Flyte's UI (%s). Their forms aren't affected.", _error_code(error)
            )


# What a condition shows


def _kind(form: Form) -> str:
    """The type of a question's condition."""
    if form.takes_secrets:
        return "bool"  # A text field would invite people to type the secret, and Flyte would show it to everyone.
    if form.kind == "bool" and not has_plain_labels(_labels(form)):
        return "str"  # Flyte's buttons always say Yes and No.
    return form.kind if form.kind in ("bool", "int", "float") else "str"


def _labels(form: Form) -> list[str]:
    return [choice.label for choice in form.field(form.blank()).choices]


def _arguments(form: Form) -> str:
    """The arguments of a tool call as a code block. Long lines are wrapped, so that nothing scrolls out of sight."""
    return textwrap.indent(format_call(form, {}, indent=0, width=85), "    ")


def _hides_arguments(request: Request, form: Form) -> bool:
    """Whether this is a tool call that Flyte can't show completely. Read-only arguments are attachments."""
    if form.kind != "tool_call":
        return False
    question = request.question
    is_long = len(_arguments(form) + question.prompt) > _MAX_PROMPT_CHARACTERS // 2
    return is_long or bool(question.show) or why_not_shown(question) is not None


def _why_form_only(request: Request, form: Form) -> str | None:
    """Continues the words “Open the form” if an answer in Flyte must not count."""
    if form.takes_secrets:
        return "to answer. The answer contains a secret, so the buttons here don't count."
    if _hides_arguments(request, form):
        return "to see the arguments and answer. An answer here doesn't count."
    if Settings.from_environment().identity_header is not None:
        return "to sign in and answer. An answer here doesn't count."
    return None


def _prompt(link: FormLink, reasons: Sequence[str]) -> str:
    """The question in Markdown. The author's text comes last, so that an unclosed code block can't hide the link."""
    question, form = link.request.question, Form(link.request.question.answer_schema)
    if why := _why_form_only(link.request, form):
        how = why
    elif form.takes_files or question.table is not None or question.review is not None:
        how = "to answer."
    elif _kind(form) == "bool":
        how = "or answer here. Yes means “{}”, and No means “{}”.".format(*_labels(form))
    elif form.kind in ("int", "float", "str"):
        how = f"or answer here. {form.field(form.blank()).hint}"
    else:
        how = f"or answer here: {form.outline()}"
    lines = [f"**The last answer wasn't accepted.** {_escape(' '.join(reasons))}"] if reasons else []
    lines.append(f"[Open the form]({link.form_url}) {_escape(how)}")
    if question.show:
        lines.append("Look at the attachments in the form first.")
    if form.kind == "tool_call":
        lines += [] if _hides_arguments(link.request, form) else [_arguments(form)]
    elif question.initial is not None:
        lines.append("The form has a suggested answer.")
    # An invisible character disables images and HTML, as in the form. A backslash would show up in code.
    lines += ["---", re.sub(r"!(?=\[)|<(?=[A-Za-z/!?])(?!https?://)", "\\g<0>\u2060", clean(question.prompt))]
    text, rest = "\n\n".join(lines), "…\n\nRead the rest in the form."
    return text if len(text) <= _MAX_PROMPT_CHARACTERS else text[: _MAX_PROMPT_CHARACTERS - len(rest)] + rest


def _escape(text: str) -> str:
    return re.sub(r"[\\`*_\[\]<>&~]", r"\\\g<0>", clean_line(text, 600))


# Flyte's API

_CALL_MS = 10_000
_WATCH_MS = 120_000
"""Flyte drops updates when it's busy, so a watch has to start over regularly."""

_TYPES = {"bool": "BOOLEAN", "int": "INTEGER", "float": "FLOAT", "str": "STRING"}
_PAYLOADS = {"bool": "bool_value", "int": "int_value", "float": "float_value", "str": "string_value"}

Phase = Literal["open", "signaled", "timed_out", "aborted"]
_PHASES: dict[int, Phase] = {
    phase_pb2.ACTION_PHASE_SUCCEEDED: "signaled",
    phase_pb2.ACTION_PHASE_TIMED_OUT: "timed_out",
    phase_pb2.ACTION_PHASE_ABORTED: "aborted",
    phase_pb2.ACTION_PHASE_FAILED: "aborted",
}


Value = bool | int | float | str


@dataclass(frozen=True)
class Condition:
    phase: Phase
    value: Value | None


def _condition_of(phase: int, literal: Any) -> Condition:
    fields = literal.scalar.primitive.ListFields()
    return Condition(_PHASES.get(phase, "open"), fields[0][1] if fields else None)


class ConditionClient:
    """The conditions of the running task, by the names of their actions. Every call is safe to repeat.

    It calls the backend directly. With `flyte.new_condition`, a long outage of Flyte would end the task, and a restart
    would lose the signaled value. See `docs/explanation/flyte.md`.
    """

    def __init__(self, task: ActionID) -> None:
        client = get_client()
        self._parent, self._base = task.name, flyte.ctx().run_base_dir
        self._run = {"org": task.org, "project": task.project, "domain": task.domain, "name": task.run_name}
        # Hosted backends route calls by these.
        route = {"project": task.project, "domain": task.domain, "run": task.run_name, "parent-action": task.name}
        self._headers = {f"x-actions-{key}": value or "" for key, value in route.items()}
        self._actions = ActionsServiceClient(**client.session_config.connect_kwargs())
        self._runs = client.run_service
        self._slots = asyncio.Semaphore(8)

    async def create(self, action: str, *, name: str, kind: str, prompt: str, timeout_seconds: int) -> None:
        spec = actions_service_pb2.Action(
            action_id=self._id(action),
            parent_action_name=self._parent,
            input_uri=f"{self._base}/{action}/inputs.pb",  # Required, but never read.
            run_output_base=self._base,
            condition={
                "name": name,
                "type": {"simple": _TYPES[kind]},
                "prompt": prompt,
                "prompt_type": "CONDITION_PROMPT_TYPE_MARKDOWN",
                "timeout": {"seconds": timeout_seconds},
            },
        )
        await self._call(self._actions.enqueue, actions_service_pb2.EnqueueRequest(action=spec), Code.ALREADY_EXISTS)

    async def get(self, action: str) -> Condition | None:
        """Reads a condition from Flyte's database, which is slightly behind `watch`."""
        request = run_service_pb2.GetActionDetailsRequest(action_id=self._id(action))
        reply = await self._call(self._runs.get_action_details, request, Code.NOT_FOUND)
        return None if reply is None else _condition_of(reply.details.status.phase, reply.details.signal_info.output)

    async def watch(self, on_update: Callable[[str, Condition], None], on_listed: Callable[[], None]) -> None:
        """Reports the state of each child of the task, calls `on_listed`, and then reports changes for a while."""
        request = actions_service_pb2.WatchForUpdatesRequest(parent_action_id=self._id(self._parent))
        call_soon = asyncio.get_running_loop().call_soon_threadsafe

        async def listen() -> None:
            async for reply in self._actions.watch_for_updates(request, headers=self._headers, timeout_ms=_WATCH_MS):
                if reply.control_message.sentinel:
                    call_soon(on_listed)
                else:
                    update = reply.action_update
                    call_soon(on_update, update.action_id.name, _condition_of(update.phase, update.value))

        await _call_flyte(listen, _WATCH_MS, Code.DEADLINE_EXCEEDED)

    async def signal(self, action: str, kind: str, value: object) -> None:
        request = run_service_pb2.SignalEventRequest(
            action_id=self._id(action), parent_action_name=self._parent, payload={_PAYLOADS[kind]: value}
        )
        await self._close(self._runs.signal_event, request)

    async def abort(self, action: str, reason: str) -> None:
        request = run_service_pb2.AbortActionRequest(action_id=self._id(action), reason=reason)
        await self._close(self._runs.abort_action, request)

    async def _close(self, method: Callable[..., Awaitable[Any]], request: object) -> None:
        # Flyte doesn't find a condition that is very new, or one that was aborted.
        for failures in range(1, 6):
            try:
                await self._call(method, request, Code.FAILED_PRECONDITION)  # It's already closed.
                return
            except ConnectError as error:
                if error.code is not Code.NOT_FOUND:
                    raise
            await asyncio.sleep(backoff(failures))

    async def _call(self, method: Callable[..., Awaitable[Any]], request: object, harmless: Code) -> Any:
        async with self._slots:
            call = partial(method, request, headers=self._headers, timeout_ms=_CALL_MS)
            return await _call_flyte(call, _CALL_MS, harmless)

    def _id(self, action: str) -> dict[str, object]:
        return {"run": self._run, "name": action}


async def _call_flyte(call: Callable[[], Awaitable[Any]], milliseconds: int, harmless: Code) -> Any:
    """Returns `None` for the harmless error."""
    try:
        # The call's own timeout doesn't cover signing in, and a hung sign-in blocks all of the task's calls to Flyte.
        return await call_flyte(call, 1.25 * milliseconds / 1000)
    except ConnectError as error:
        if error.code is not harmless:
            raise
        return None


def _is_refusal(error: Exception, may_be_restarting: bool) -> bool:
    """Whether Flyte would give the same error again. While it restarts, its gateway may reply 403 or 404."""
    code = error.code if isinstance(error, ConnectError) else None
    if code in (Code.UNIMPLEMENTED, Code.PERMISSION_DENIED):
        return not may_be_restarting
    return code in (Code.INVALID_ARGUMENT, Code.NOT_FOUND, Code.ABORTED)


def _error_code(error: Exception) -> str:
    """Describes an error without its message, which might quote the prompt and its link."""
    return error.code.value if isinstance(error, ConnectError) else type(error).__name__
