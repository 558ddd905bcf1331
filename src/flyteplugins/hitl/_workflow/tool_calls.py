"""One call to a tool that needs approval: who decides, and the records that keep it from running twice."""

from __future__ import annotations

import asyncio
import bisect
import contextlib
import hashlib
import inspect
import itertools
import json
import logging
import traceback
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any

from .. import show
from .._core.concurrency import in_daemon_thread
from .._core.event import Event, wait_or_close
from .._core.types import Status
from .._flyte import context
from .._forms.tool_arguments import Parameters, is_edited, strings_in, to_stable_json
from .._forms.validation import ROOT, label_from_name
from .._storage.records import CallResult, CallStart, DecidedBy, Record, RecordT, canonical_json
from .._storage.store import new_nonce
from .._text import clean_line, invisible_characters, protect_flyte_log, truncate
from ..errors import (
    BodyTooLarge,
    Declined,
    EventCancelled,
    FieldError,
    Invalid,
    InvalidAnswer,
    StoreError,
    StoreUnavailable,
)
from .requests import create_event, validate_key
from .runtime import current_runtime
from .terminal import READ_ONLY, print_message

if TYPE_CHECKING:
    from .._ask import Tool

logger = logging.getLogger("flyteplugins.hitl")

_RERUN_WARNING = (
    "**This may have run already. Run it again?** An identical call was made before, and its outcome is unknown. "
    "Check what it did before you decide.\n\n"
)

_MAX_REASON_CHARACTERS = 5000  # In an error message, which Flyte formats slowly.
_MAX_NOTE_CHARACTERS = 100_000  # With all of a large edit, the result would be too long to record.

_unused_starts: dict[str, str] = {}
"""The digest of the arguments for each start record whose write was interrupted, by its nonce.

The tool didn't run, so the next call can use the record if it has the same arguments.
"""


class ToolCall:
    """A tool call. Only the process that creates a start record may run the tool, once.

    A call's ID comes from its arguments and its number among the identical calls of this attempt, so a restarted agent
    finds the records of its earlier calls. Three rules cover an agent that retries a call:

    1. A call that ends without a result or a person's refusal leaves its number to the next identical call. If the
       tool had started, that retry gets its own ID and records, and a restart skips ahead to it.
    2. A restarted agent may replay both the call and its retry. So if rule 1 applied to a call in an earlier attempt,
       each new identical call after it needs a person, who is warned.
    3. What looked like a retry may have been a new call. After a restart, each identical call then gets the next
       call's question. So calls that start after a decline ask again, with the warning.

    The records of a call:

    - `retried`: the call left its number to a retry, or is the retry of one that failed.
    - `asked`: a person was asked, so no rule may approve the call anymore.
    - `warned`: the question says that the call may have run already.
    - `start.N` and `result`: the tool was started for the Nth time, and has finished.

    Attributes:
        result: What the caller gets if the tool doesn't run.
    """

    def __init__(self, tool: Tool, args: tuple[Any, ...], kwargs: Mapping[str, Any]) -> None:
        self.result: Any = None
        self._tool = tool
        self._may_have_run = False
        self._has_logged_failure = False
        self._was_asked = False
        self._label = "key"  # All `key=` functions can share one label, because a restart never skips them.
        self._changes: dict[str, Any] = {}
        self._parameters = Parameters(tool.function)
        self._bound = self._parameters.signature.bind(*args, **kwargs)
        self._bound.apply_defaults()
        self._proposed = self._parameters.visible(self._bound.arguments, tool.hide)
        self._runtime = current_runtime()
        self._retry = partial(self._runtime.retries.call, goal=f"record a call of “{tool.name}”")
        self._scope = validate_key(tool.event_options.get("idempotency_key"))
        self._caller, self._attempt = context.current_origin(self._scope), context.current_attempt()
        context.warn_if_task_is_lost(tool.name)
        protect_flyte_log()  # Even a recorded result may contain a person's text.
        self._content, self._enclosing = self._digest(self._proposed), context.enclosing_block.get()
        self._follows_decline = self._content in self._attempt.declined_calls
        # Count before the first `await`, so that concurrent calls are counted in the order of the calls.
        origin = context.within_block(self._caller)
        retried = self._take_number(self._enclosing) or self._take_number(origin.action)
        self._is_retry = retried is not None
        self._place = retried or context.CallPlace(self._attempt.count(origin.action, self._content), origin)
        self._origin = self._place.origin  # The retry of a traced tool is another action.

    async def start(self) -> inspect.BoundArguments | None:
        """Returns the arguments to run the tool with, or `None` if it must not run."""
        try:
            return self._bound if await self._claim_numbered() else None
        except Declined as declined:
            if not self._parameters.returns_text:
                raise
            self.result = declined.detail
            return None

    async def _claim_numbered(self) -> bool:
        """Like `_claim`, but applies the rules for retries."""
        was_retried = False  # In an earlier attempt.
        try:
            self._links = await self._retry(self._runtime.service.links)
            if self._is_retry:
                was_retried = not await self._record_retry()
            else:
                was_retried = await self._has_retry(self._place)
            was_retried |= await self._skip_failed_tries()
            await self._prepare()
            was_retried &= self._id == self._numbered_id  # With a key, the number doesn't matter.
            if was_retried:
                self._attempt.shifted_calls.add(self._content)
            may_run = await self._claim()
        except BaseException as error:
            is_answer = isinstance(error, Declined) and self._was_asked
            if (isinstance(error, Declined) and self._may_have_run) or (is_answer and was_retried):
                # If the model tries again, no rule may let that call through.
                self._attempt.uncertain_calls.add(self._content)
            if is_answer and self._content in self._attempt.shifted_calls:
                self._attempt.declined_calls.add(self._content)
            if not is_answer:
                self._leave_number(self._place, self._enclosing)
                # A canceled call can't wait for this write, and a failing store can't take it. The retry writes it.
                if isinstance(error, Exception) and not isinstance(error, StoreError):
                    await self._record_retry()
            raise
        if was_retried:
            self._attempt.uncertain_calls.add(self._content)
        return may_run

    async def _skip_failed_tries(self) -> bool:
        """Continues with the last try that has a result, or else the last try. Returns whether there was a retry."""
        tries = [self._place]
        while await self._has_retry(retry := tries[-1].after_failure()):
            tries.append(retry)
        if len(tries) == 1:
            return False
        self._attempt.uncertain_calls.add(self._content)
        self._attempt.seen_calls.update(map(self._id_of, tries))
        self._place = tries[-1]
        for each in reversed(tries):  # A try may have finished after its caller gave up.
            if await self._read(f"{self._id_of(each)}/result", CallResult) is not None:
                self._place = each
                break
        return True

    async def _prepare(self) -> None:
        for name, value in self._proposed.items():
            self._proposed[name] = await in_daemon_thread(self._parameters.coerce, name, value)
        self._bound.arguments.update(self._proposed)
        key = await self._apply(self._tool.key) if self._tool.key else None
        if key is not None:
            self._origin = context.without_trace(self._caller)
        self._id = self._numbered_id if key is None else self._links.call_id(self._digest(self._origin, key))
        self._attempt.seen_calls.add(self._id)
        identity = (self._content, self._place.number, self._place.failures) if key is None else key
        self._label = self._links.call_id(self._digest(self._enclosing, identity))[:10]

    async def _may_repeat_a_call_elsewhere(self) -> bool:
        """Whether an earlier attempt made an identical call in another place, which this attempt hasn't reached.

        The task, each of its traces and each of its tool calls number their calls separately. But Flyte gives the retry
        of a trace another name, and a restarted model may reword the call to an enclosing tool, or do without it.
        """
        if self._id != self._numbered_id:
            return False  # A key applies to the whole task.
        task = context.without_trace(self._caller)
        folder = f"identical/{self._links.call_id(self._digest(task, self._content))}"
        is_nested = self._origin != task
        await self._create(f"{folder}/{'nested' if is_nested else 'top'}/{self._id}", Record(nonce=new_nonce()))

        async def call_ids() -> set[str]:
            found: set[str] = set()
            listing = self._runtime.service.store.paths(self._path(folder).removesuffix(".json"))
            async with contextlib.aclosing(listing):
                async for path in listing:
                    # “top” sorts after “nested”. Those calls have their own numbers, but a retry may be one of them.
                    if not (is_nested or self._is_retry) and PurePosixPath(path).parent.name == "top":
                        return found
                    found.add(PurePosixPath(path).stem)
            if self._id not in found:  # A gateway's error page looks like an empty listing.
                raise StoreUnavailable("The store didn't list a record that was just written. Check that it's up.")
            return found

        return not await self._retry(call_ids) <= self._attempt.seen_calls

    def _leave_number(self, place: context.CallPlace, scope: str) -> None:
        unfinished = self._attempt.unfinished_calls.setdefault((scope, self._content), [])
        bisect.insort(unfinished, place, key=lambda each: -each.number)  # The lowest number goes first.

    def _take_number(self, scope: str) -> context.CallPlace | None:
        with contextlib.suppress(IndexError):  # Another thread could take the last one after a check.
            return self._attempt.unfinished_calls.get((scope, self._content), []).pop()
        return None

    async def _record_retry(self) -> bool:
        """Creates the `retried` record. Returns whether this attempt wrote it."""
        record, _ = await self._create(f"{self._numbered_id}/retried", Record(nonce=self._attempt.nonce))
        return record.nonce == self._attempt.nonce

    async def _has_retry(self, place: context.CallPlace) -> bool:
        return await self._read(f"{self._id_of(place)}/retried", Record) is not None

    @property
    def _numbered_id(self) -> str:
        return self._id_of(self._place)

    def _id_of(self, place: context.CallPlace) -> str:
        return self._links.call_id(self._digest(place.origin, (self._content, place.number, place.failures)))

    async def _has(self, name: str) -> bool:
        return await self._read(f"{self._id}/{name}", Record) is not None

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Wraps the tool and `finish`. If the caller can't know whether the tool worked, its retry needs a person."""
        try:
            with context.skippable_block(self._tool.name, self._label):
                yield
        except BaseException as error:
            if not isinstance(error, Exception) or self._may_have_worked(error):
                self._attempt.uncertain_calls.add(self._content)
            if self._id == self._numbered_id:
                # Only a call in the same action may take over, because Flyte may replay a trace's error in its place.
                self._leave_number(self._place.after_failure(), self._origin.action)
            raise

    def _may_have_worked(self, error: Exception) -> bool:
        """Whether the tool may have succeeded despite an error.

        A task or trace can fail after its function has returned, such as when Flyte stores the result. It may be the
        tool itself, or a step inside it. And a step that a timeout has interrupted may still have succeeded.
        """
        code = getattr(inspect.unwrap(self._tool.function), "__code__", None)
        frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
        inside = list(itertools.dropwhile(lambda frame: frame.f_code is not code, frames))
        if code and not inside:
            return True
        causes = list(_causes(error, {id(error)}))
        inside += (frame for each in causes for frame, _ in traceback.walk_tb(each.__traceback__))
        is_from_flyte = any(frame.f_globals.get("__name__", "").partition(".")[0] == "flyte" for frame in inside)
        return is_from_flyte or any(isinstance(each, (StoreError, asyncio.CancelledError)) for each in (error, *causes))

    async def finish(self, result: Any) -> Any:
        """Records the tool's result, and returns what the caller gets."""
        if self._changes and self._parameters.returns_text and isinstance(result, str):
            pairs = [json.dumps({name: value}, ensure_ascii=False)[1:-1] for name, value in self._changes.items()]
            if sum(map(len, pairs)) > _MAX_NOTE_CHARACTERS:  # Shorten each one, so that none hides the others.
                pairs = [truncate(each, _MAX_NOTE_CHARACTERS // len(pairs)) for each in pairs]
            result += f"\n\nA person changed these arguments before the tool ran: {{{', '.join(pairs)}}}"
        text = await in_daemon_thread(self._parameters.dump_result, result)
        problem = "It must match the tool's return type, and be JSON of up to 10 MB without secrets."
        if text is not None:
            sealed, now = self._links.encrypt(self._id, text), self._runtime.service.clock.now()
            try:
                await self._create(f"{self._id}/result", CallResult(nonce=new_nonce(), result=sealed, finished_at=now))
                return result
            except StoreError as error:
                problem = str(error)  # If this raised, the model would think that the tool didn't run.
        logger.warning("Could not record the result of “%s”. A restart will ask again. %s", self._tool.name, problem)
        return result

    async def _claim(self) -> bool:
        """Claims the right to run the tool. Returns `False` if the call has a result, or raises `Declined`."""
        earlier: CallStart | None = None
        for number in itertools.count():
            if await self._load_result():
                break
            name = f"{self._id}/start.{number}"
            start = await self._read(name, CallStart)
            if start is None or _unused_starts.get(start.nonce) == self._content:
                try:
                    start = await self._decide(number, earlier)
                except Declined:
                    if await self._load_result():
                        break
                    raise
                if earlier is not None and await self._load_result():
                    break
                try:
                    start, is_own = await self._create(name, start)
                except (asyncio.CancelledError, StoreError):
                    _unused_starts[start.nonce] = self._content
                    raise
                if is_own or _unused_starts.pop(start.nonce, None) == self._content:
                    return True
            _unused_starts.pop(start.nonce, None)  # This call may start the tool under the next number.
            earlier = start
        await print_message(f"This call of “{self._tool.name}” already ran. Using the earlier result.")
        return False

    async def _decide(self, number: int, earlier: CallStart | None) -> CallStart:
        if await self._may_repeat_a_call_elsewhere():
            self._attempt.uncertain_calls.add(self._content)
        # A question must keep its text after a restart, with or without the warning, or its answer would be lost.
        if self._follows_decline or (self._content in self._attempt.uncertain_calls and not await self._has("asked")):
            await self._create(f"{self._id}/warned", Record(nonce=new_nonce()))
        self._may_have_run = earlier is not None or await self._has("warned")
        decided_by, request_id = await self._decider(), None
        edits: dict[str, Any] = {}
        if decided_by == "person":
            event = await self._ask(number, earlier)
            request_id, self._was_asked = event.request_id, True
            decided_by, edits = await self._wait(event)
        now = await in_daemon_thread(to_stable_json, self._arguments)
        self._changes = await in_daemon_thread(self._only_edited, now)
        return CallStart(
            nonce=new_nonce(),
            origin=self._origin,
            tool=self._tool.name,
            arguments=now,
            edits=edits,
            decided_by=decided_by,
            request_id=request_id,
            started_at=self._runtime.service.clock.now(),
        )

    async def _decider(self) -> DecidedBy:
        try:
            needs_person = True if self._tool.when is None else await self._apply(self._tool.when)
        except Invalid as error:
            reason = " ".join(each.reason for each in error.errors)
            raise self._declined_error("A rule declined the call.", reason) from None
        # NaN is never above a limit, and neither is a sum that contains it.
        may_skip = not self._may_have_run and "NaN" not in strings_in(to_stable_json(self._arguments))
        # Once a person was asked, their answer counts. Otherwise, a restart would run a declined call as “remembered”.
        if may_skip and not await self._has("asked"):
            if needs_person is not None and not needs_person:  # A forgotten `return` isn't consent.
                return "rule"
            if self._tool.remember and await self._read(self._remembered_path(), Record) is not None:
                return "remembered"
        await self._create(f"{self._id}/asked", Record(nonce=new_nonce()))
        return "person"

    async def _ask(self, number: int, earlier: CallStart | None) -> Event[Any]:
        tool = self._tool
        spec = await in_daemon_thread(self._parameters.spec, self._arguments, tool.remember)
        prompt = _RERUN_WARNING + tool.prompt if self._may_have_run else tool.prompt
        if earlier is not None and earlier.edits:
            try:  # Offer what was approved, not what the model proposed.
                approved = spec.form().parse_json({"approved": True, "arguments": earlier.edits})
                self._bound.arguments.update((await in_daemon_thread(spec.from_json, approved))["arguments"])
                spec = await in_daemon_thread(self._parameters.spec, self._arguments, tool.remember)
            except (ValueError, BodyTooLarge, InvalidAnswer):  # The tool's types changed, or validation timed out.
                prompt += "\n\n**Someone edited this call, but their edits couldn't be restored. Check the arguments.**"
        self._spec = spec
        initial: Any = spec.initial and spec.initial.json
        options = dict(tool.event_options)
        shown = options["show"]
        if self._follows_decline:  # Changes the question even if it already had the warning.
            prompt += "\n\n**Another identical call was declined.**"
        if callable(shown) and earlier is not None and earlier.edits:
            # The edit that made the tool fail could make this function fail, too. Then nobody could correct it.
            shown, prompt = None, f"{prompt}\n\nThere's no preview, because someone has already edited this call."
        elif callable(shown):
            shown = await self._apply(shown)
        attachments = [] if shown is None else list(shown) if isinstance(shown, (list, tuple)) else [shown]
        for name, value in to_stable_json(self._arguments).items():
            if invisible := await in_daemon_thread(invisible_characters, " ".join(strings_in(value))):
                codes = ", ".join(f"U+{ord(each):04X}" for each in sorted(invisible)[:5])
                prompt += (
                    f"\n\n**`{name}` contains invisible characters ({codes}), so it may differ from what you see.**"
                )
            if name not in initial["arguments"]:
                kind = show.Text if isinstance(value, str) else show.Json
                attachments.append(kind(value, label_from_name(name) + READ_ONLY))
        options.update(
            name=tool.name,
            prompt=prompt,
            show=attachments or None,
            validate=self._validate if tool.when or tool.key else None,
            on_timeout={"approved": options["on_timeout"] is True and not self._may_have_run},
            idempotency_key=self._links.call_id(f"{self._id} {self._content} {number}"),
        )
        return await create_event(spec, origin=self._origin, **options)

    async def _wait(self, event: Event[Any]) -> tuple[DecidedBy, dict[str, Any]]:
        """Waits for the approval, and applies it. Returns who approved, and the edited arguments as in the form."""
        watching = asyncio.create_task(self._cancel_if_finished(event)) if self._may_have_run else None
        try:
            answer = await wait_or_close(event)
        except EventCancelled as error:
            raise self._declined_error("The question was canceled.", error.response.comment) from None
        finally:
            if watching is not None:
                watching.cancel()
        is_late = await event.status.aio() is Status.TIMED_OUT
        if not answer["approved"]:
            why = "Nobody approved the call in time." if is_late else "A person declined the call."
            raise self._declined_error(why, answer.get("reason", ""))
        if is_late:
            return "timeout", {}
        self._bound.arguments.update(answer["arguments"])
        if answer.get("remember"):
            await self._create(self._remembered_path(), Record(nonce=new_nonce()))
        as_json: Any = await in_daemon_thread(partial(self._spec.to_json, answer, is_valid=True))
        return "person", await in_daemon_thread(self._only_edited, as_json["arguments"])

    def _only_edited(self, values: Mapping[str, Any]) -> dict[str, Any]:
        """Keeps the values of the arguments that a person has edited. This can take seconds for a large edit."""
        now = self._bound.arguments
        return {name: value for name, value in values.items() if is_edited(self._proposed[name], now[name])}

    async def _validate(self, answer: Mapping[str, Any]) -> None:
        when, key = self._tool.when, self._tool.key
        if not answer["approved"]:
            return
        # The result would be recorded for the wrong call, so the edited one could run twice.
        if key and await self._changes_key(key, answer["arguments"]):
            raise Invalid("These changes would make it a different call. Decline it, and tell the agent what to do.")
        try:
            if when:
                await self._apply(when, answer["arguments"])
        except Invalid as error:
            fields = ((each.field.replace(f"{ROOT}.", f"{ROOT}.arguments.", 1), each.reason) for each in error.errors)
            raise InvalidAnswer(*(FieldError(field=field, reason=reason) for field, reason in fields)) from None
        except Exception:  # Otherwise, each retry would fail on the same answer, or ask again.
            # Only once, because the error may quote an edit. Anyone with the link could flood the log.
            if not self._has_logged_failure:
                self._has_logged_failure = True
                logger.exception("The `when=` function of “%s” failed while it checked an approval.", self._tool.name)
            raise Invalid("The workflow couldn't check this call. Correct it, try again, or decline it.") from None

    async def _changes_key(self, key: Callable[..., object], answered: Mapping[str, Any]) -> bool:
        before = self._arguments
        edits = await in_daemon_thread(
            lambda: {name: value for name, value in answered.items() if is_edited(before[name], value)}
        )
        if not edits:
            return False
        try:
            edited = await in_daemon_thread(self._digest, await self._apply(key, edits))
            return edited != await in_daemon_thread(self._digest, await self._apply(key))
        except Exception:  # The author's function may not expect these arguments. An error would fail every retry.
            return True

    async def _cancel_if_finished(self, event: Event[Any]) -> None:
        """The process that started the tool may still be alive. Once it records a result, nobody has to decide."""
        while not await self._load_result():  # noqa: ASYNC110  # Another process writes it.
            await asyncio.sleep(event.poll_interval_seconds)
        await event.cancel.aio("The earlier call has finished, so the workflow continues with its result.")

    async def _load_result(self) -> bool:
        recorded = await self._read(f"{self._id}/result", CallResult)
        if recorded is None:
            return False
        text = self._links.decrypt(self._id, recorded.result)
        try:
            self.result = await in_daemon_thread(self._parameters.load_result, text)
        except ValueError:
            return False  # The tool's return type has changed.
        return True

    def _declined_error(self, why: str, reason: str) -> Declined:
        what = "may have run already, and wasn't run again" if self._may_have_run else "wasn't run"
        shown = clean_line(reason, 0 if self._parameters.returns_text else _MAX_REASON_CHARACTERS)
        return Declined(f"`{self._tool.name}` {what}. {why}" + (f" Reason: {shown}" if reason else ""), reason)

    @property
    def _arguments(self) -> dict[str, Any]:
        """The visible arguments, with a person's edits."""
        return {name: self._bound.arguments[name] for name in self._proposed}

    async def _apply(self, function: Callable[..., object], edits: Mapping[str, Any] | None = None) -> Any:
        """Calls one of the author's callbacks with the arguments. It may block, so it can't run on this loop."""
        with context.skippable_block(self._tool.name, f"{self._label}-check"):
            result = await in_daemon_thread(partial(function, **{**self._bound.arguments, **(edits or {})}))
            return await result if inspect.isawaitable(result) else result

    def _digest(self, *parts: object) -> str:
        """Hashes something about this tool. It may contain secrets, so only store its `call_id`."""
        function = self._tool.function
        content = [function.__module__, function.__qualname__, self._tool.name, self._scope, *parts]
        return hashlib.sha256(canonical_json(to_stable_json(content, secrets=True))).hexdigest()

    def _remembered_path(self) -> str:
        values = {name: self._bound.arguments[name] for name in self._tool.remember}
        return f"remembered/{self._links.call_id(self._digest(self._origin.run_id(), values))}"

    async def _read(self, name: str, kind: type[RecordT]) -> RecordT | None:
        return await self._retry(partial(self._runtime.service.store.read_expected, self._path(name), kind))

    async def _create(self, name: str, record: RecordT) -> tuple[RecordT, bool]:
        return await self._retry(partial(self._runtime.service.store.create, self._path(name), record))

    def _path(self, name: str) -> str:
        return f"calls/{self._origin.run_id()}/{name}.json"


def _causes(error: BaseException, seen: set[int]) -> Iterator[BaseException]:
    """The errors that led to an error, including the members of an `ExceptionGroup`."""
    members = getattr(error, "exceptions", None)
    for each in (error.__cause__ or error.__context__, *(members if isinstance(members, tuple) else ())):
        if isinstance(each, BaseException) and id(each) not in seen:
            seen.add(id(each))
            yield each
            yield from _causes(each, seen)
