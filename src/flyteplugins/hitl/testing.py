"""Answers your workflow's questions in tests, without an app, a browser or waiting.

```python
from flyteplugins.hitl import testing


def test_a_good_model_is_deployed():
    with testing.answers({"deploy_model": True}) as asked:
        assert deploy() == "deployed"
    assert "87%" in asked["deploy_model"].prompt
```

Answers are validated like a person's, so a test can't pass with an answer that the form would reject.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import re
import sys
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta, timezone
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path, PurePath
from types import TracebackType
from typing import Any, Literal, overload
from unittest import mock

from flyte.errors import RuntimeUserError
from pydantic import SecretBytes, SecretStr
from pydantic_core import PydanticSerializationError, to_jsonable_python

from ._core.concurrency import BackgroundLoop, in_daemon_thread, in_thread
from ._core.types import Channel, Status, Upload
from ._events.answers import Check, Submission
from ._events.links import Credentials, FormLink
from ._events.service import Service
from ._events.uploads import Uploads
from ._events.waiter import CheckAnswer, Retries
from ._forms.answer_spec import AnswerSpec, PydanticSpec
from ._forms.form import Form
from ._forms.frames import FrameSpec, FrameTable, is_frame_type, table_of
from ._forms.python_values import as_python
from ._forms.validation import ROOT
from ._storage.objects import MemoryBackend
from ._storage.records import Origin, Request, Response
from ._storage.store import Store
from ._text import short_repr, type_of
from ._workflow.runtime import Runtime, replace_runtime
from .errors import FieldError, InvalidAnswer, InvalidParameter, RequestClosed

__all__ = [
    "AnswersFailure",
    "Asked",
    "AskedQuestion",
    "Clock",
    "UnexpectedQuestion",
    "UnusedAnswer",
    "WrongAnswer",
    "answered",
    "answers",
    "approved",
    "cancelled",
    "declined",
    "edited",
    "in_turn",
    "left_open",
    "never",
    "rejected",
]


def answers(
    given: Mapping[str, Any]
    | Mapping[re.Pattern[str], Any]
    | Mapping[str | re.Pattern[str], Any]
    | Callable[[AskedQuestion], Any],
    *,
    allow_unused: bool = False,
) -> AbstractContextManager[Asked]:
    """Answers all questions that this process asks inside the `with` block.

    Each question is answered before `new_event` returns. Only one block can be open at a time.

    Args:
        given: The answers by event name. Keys can also be patterns such as `label*`, or compiled regular expressions
            that match the whole name. Exact names win, then the first match. Instead of a mapping, you can pass one
            function that answers all questions.

            An answer is a value of the requested type, or its JSON. For a file, pass its path or its bytes. For a data
            frame, pass the edited frame. An answer can also be a function, sync or async, that takes the
            `AskedQuestion` and returns the answer. For everything else, there are `in_turn`, `rejected`, `answered`,
            `never`, `cancelled` and `left_open`. For tool calls, there are `approved`, `edited` and `declined`.
        allow_unused: Whether to accept answers to questions that are never asked.

    Returns:
        A context manager that yields the questions and the test's clock.

    Raises:
        InvalidParameter: The answers are invalid.
        RuntimeError: Another block is open.
        UnexpectedQuestion: The workflow asked a question without an answer. Raised where it's asked, and again at the
            end of the block in case the workflow caught it.
        WrongAnswer: An answer was rejected. Raised twice in the same way.
        UnusedAnswer: An answer was never used. Raised at the end of the block.
    """
    caller = sys._getframe(1)  # noqa: SLF001
    return Block(Answers(given, allow_unused=allow_unused), f"{caller.f_code.co_filename}:{caller.f_lineno}")


def in_turn(*answers: Any) -> Any:
    """Gives a different answer each time the question is asked.

    Args:
        answers: The answers in order. After one that is `rejected`, the next is given right away.
    """
    return _InTurn(answers)


def rejected(value: Any) -> Any:
    """Gives an answer that must be rejected. If it's accepted, the test fails.

    The question stays open, so another answer has to follow: `in_turn(rejected("maybe"), True)`. The reasons are in
    `asked[...].errors`. If a function returns a `rejected` answer, it is called again.

    Args:
        value: The answer.
    """
    return replace(_Reply.of(value), is_rejected=True)


def answered(value: Any, *, responder: str | None = None, comment: str = "") -> Any:
    """Gives an answer with a responder and a comment, for workflows that use `event.response()`.

    Args:
        value: The answer.
        responder: The name of the person who answers.
        comment: Their comment.
    """
    return _Reply(value=value, responder=responder, comment=comment)


def approved(*, remember: bool = False) -> Any:
    """Runs a tool with `requires_approval` as the model called it. `True` does the same.

    Args:
        remember: Whether to check “Don't ask again in this run”. The tool needs `remember=`.
    """
    return {"approved": True, "remember": True} if remember else True


def edited(**arguments: Any) -> Any:
    """Runs a tool with `requires_approval`, with some arguments changed.

    Args:
        arguments: The new values. The other arguments stay as they are.
    """
    return {"approved": True, "arguments": arguments}


def declined(reason: str = "") -> Any:
    """Declines a call to a tool with `requires_approval`.

    Args:
        reason: The reason, which the model gets.
    """
    return {"approved": False, "reason": reason}


def never() -> Any:
    """Lets the question time out. As soon as the workflow waits for it, the clock moves to its deadline.

    The workflow then gets the value of `on_timeout=`, or `EventTimedOut`. If Flyte runs the task, it wraps that error
    in a `flyte.errors.RuntimeUserError` with the code `"EventTimedOut"`.
    """
    return _Reply(action="time out")


def cancelled(reason: str = "") -> Any:
    """Cancels the question, so that waiting for it raises `EventCancelled`.

    If Flyte runs the task, it wraps that error in a `flyte.errors.RuntimeUserError`.

    Args:
        reason: The reason.
    """
    return _Reply(action="cancel", comment=reason)


def left_open() -> Any:
    """Leaves the question open until the workflow cancels it or you move `asked.clock` past its deadline.

    Use it if the workflow runs in another thread or `asyncio` task. Otherwise the test would wait forever.
    """
    return _Reply(action="leave open")


@dataclass(frozen=True, kw_only=True)
class _Reply:
    """What the test does with a question.

    Attributes:
        comment: The comment on the answer, or the reason for canceling.
        is_rejected: Whether the answer must be rejected.
    """

    action: Literal["answer", "time out", "leave open", "cancel"] = "answer"
    value: Any = None
    responder: str | None = None
    comment: str = ""
    is_rejected: bool = False

    @classmethod
    def of(cls, answer: Any) -> _Reply:
        return answer if isinstance(answer, cls) else cls(value=answer)


@dataclass(frozen=True)
class _InTurn:
    """One answer for each time that the question is asked."""

    answers: tuple[Any, ...]


class Clock:
    """The test's clock. It starts at the current time, and only moves when you move it.

    It controls deadlines and the times in outcomes. It doesn't affect Flyte's timeouts, `time.time()` or
    `asyncio.sleep()`.
    """

    def __init__(self) -> None:
        self._now = datetime.now(timezone.utc)

    def now(self) -> datetime:
        """The current time of the test, in UTC."""
        return self._now

    def advance(self, by: float | timedelta) -> None:
        """Moves the clock forward. Questions whose deadline passes time out.

        Args:
            by: How far, in seconds or as a `timedelta`.
        """
        self._now += by if isinstance(by, timedelta) else timedelta(seconds=by)

    def advance_to(self, moment: datetime) -> None:
        """Moves the clock forward to a time. Does nothing if that time has already passed.

        Args:
            moment: The time, with a time zone.
        """
        self._now = max(self._now, moment)


@dataclass(eq=False, kw_only=True)
class AskedQuestion:
    """A question that the workflow asked, and what happened to it.

    Attributes:
        name: The event's name.
        prompt: The prompt, as the workflow wrote it.
        data_type: The type of the answer. For a review, the type of the whole list.
        show: The titles of the attachments. Attachments without a title have their file name.
        initial: The initial value of the form, or `None`. For a review, a list with one value per item.
        items: The items of a review. Empty for other questions.
        asked_at: When it was asked, by the test's clock, in UTC.
        deadline: The deadline in UTC, or `None` for no limit.
        times_asked: How often it was asked. More than 1 if a task was retried or an idempotency key was reused.
        answer: The accepted answer, as the test gave it, or `None`.
        errors: The errors of all rejected answers, in order.
        status: The current status.
        has_secrets: Whether the answer may contain a secret. Such answers are never printed.
    """

    name: str
    prompt: str
    data_type: Any
    show: tuple[str, ...]
    initial: Any
    items: tuple[Any, ...]
    asked_at: datetime
    deadline: datetime | None
    times_asked: int = 1
    answer: Any = None
    errors: list[FieldError] = field(default_factory=list)
    status: Status = Status.PENDING
    has_secrets: bool = False

    @property
    def arguments(self) -> dict[str, Any]:
        """For a tool call, the arguments that the form starts with."""
        return dict(self.initial["arguments"])

    def __repr__(self) -> str:
        answer = "<hidden>" if self.has_secrets and self.answer is not None else repr(self.answer)
        return f"AskedQuestion(name={self.name!r}, prompt={self.prompt!r}, answer={answer})"


# Not a `Sequence`: type checkers would reject `"name" in asked`.
class Asked:
    """The questions that the workflow asked, in order.

    Get a question by its position (`asked[0]`) or by its name (`asked["review"]`, the last one with that name).

    Attributes:
        clock: The test's clock.
    """

    def __init__(self) -> None:
        self.clock = Clock()
        self._questions: list[AskedQuestion] = []

    @property
    def names(self) -> list[str]:
        """The names of all questions, in order."""
        return [question.name for question in self._questions]

    def named(self, pattern: str) -> list[AskedQuestion]:
        """Returns all questions with a name, in order.

        Args:
            pattern: A name, or a pattern such as `label*`.
        """
        return [each for each in self._questions if each.name == pattern or fnmatchcase(each.name, pattern)]

    @overload
    def __getitem__(self, which: int | str) -> AskedQuestion: ...

    @overload
    def __getitem__(self, which: slice) -> Sequence[AskedQuestion]: ...

    def __getitem__(self, which: int | str | slice) -> AskedQuestion | Sequence[AskedQuestion]:
        if not isinstance(which, str):
            return self._questions[which]
        for question in reversed(self._questions):
            if question.name == which:
                return question
        raise KeyError(f"The workflow didn't ask {which!r}. It asked: {', '.join(map(repr, self.names)) or 'nothing'}.")

    def __contains__(self, which: object) -> bool:
        return which in self._questions or which in self.names

    def __iter__(self) -> Iterator[AskedQuestion]:
        return iter(tuple(self._questions))

    def __len__(self) -> int:
        return len(self._questions)

    def __repr__(self) -> str:
        return f"Asked({self.names!r})"


class AnswersFailure(AssertionError):
    """The workflow's questions and the test's answers don't match."""


class UnexpectedQuestion(AnswersFailure):
    """The workflow asked a question that the test has no answer for."""


class UnusedAnswer(AnswersFailure):
    """The test has an answer to a question that the workflow never asked."""


class WrongAnswer(AnswersFailure):
    """An answer was rejected, or accepted although the test expects a rejection."""


# Answering. The real service keeps the questions in memory.

__tracebackhide__ = True
"""pytest leaves this module out of tracebacks, so they end where the workflow asks."""

logger = logging.getLogger("flyteplugins.hitl")

_store_loop = BackgroundLoop()
"""Separate from the real one, so that `answers` can stop its thread."""

_POLL_SECONDS = 0.01
"""Time between checks of a question that is left open. It's in memory, so checking is cheap."""

_MAX_ANSWERS = 100
"""Stops a function that only ever returns `rejected` answers."""

_open_block: str | None = None
"""Where the open `testing.answers` block is."""


class _Entry:
    """The answers for one name or pattern."""

    def __init__(self, key: str | re.Pattern[str], given: Any) -> None:
        self.key = key
        self._given = given
        self._in_turn = deque(given.answers) if isinstance(given, _InTurn) else None
        self._is_used = False

    def matches(self, name: str) -> bool:
        return fnmatchcase(name, self.key) if isinstance(self.key, str) else self.key.fullmatch(name) is not None

    def next(self, name: str) -> Any:
        self._is_used = True
        if self._in_turn is None:
            return self._given
        try:
            return self._in_turn.popleft()
        except IndexError:
            raise UnexpectedQuestion(
                f"“{name}” needs another answer, but all answers for {self.key!r} were used "
                f"({len(self._given.answers)}). Add one to `in_turn(...)`, or use a function."
            ) from None

    def unused(self) -> str | None:
        if not self._is_used:
            return f"The workflow never asked {self.key!r}."
        return f"The answers for {self.key!r} were not all used ({len(self._in_turn)} left)." if self._in_turn else None


class Answers:
    """All answers of a test: a mapping from names and patterns, or a function."""

    def __init__(self, given: object, *, allow_unused: bool = False) -> None:
        self._allow_unused = allow_unused or callable(given)
        if callable(given):
            given = {"*": given}
        if not isinstance(given, Mapping):
            raise InvalidParameter(
                f'{short_repr(given)} is neither a mapping nor a function. Use `answers({{"name": True}})`, or pass a '
                "function that takes the question."
            )
        for key in given:
            if not isinstance(key, (str, re.Pattern)):
                raise InvalidParameter(f"{short_repr(key)} isn't a valid key. Use a name, a pattern or a regex.")
        self._entries = [_Entry(key, answer) for key, answer in given.items()]

    def find(self, name: str) -> _Entry | None:
        """Finds the answers to a question. An exact name wins over a pattern."""
        exact = (entry for entry in self._entries if entry.key == name)
        return next(exact, None) or next((entry for entry in self._entries if entry.matches(name)), None)

    def check_all_used(self, asked: Asked) -> None:
        """Raises `UnusedAnswer` if an answer was never used, unless that is allowed."""
        unused = [message for entry in self._entries if (message := entry.unused())]
        if unused and not self._allow_unused:
            names = ", ".join(f"“{name}”" for name in dict.fromkeys(asked.names)) or "nothing"
            raise UnusedAnswer("\n".join([*unused, f"It asked: {names}. Remove the unused answer, or fix its name."]))

    def __str__(self) -> str:
        return ", ".join(repr(entry.key) for entry in self._entries) or "none"


class Block(AbstractContextManager[Asked]):
    """Answers all questions of this process, on any thread and event loop, until the `with` block ends."""

    def __init__(self, given: Answers, location: str) -> None:
        self._location = location
        self._runtime = AnsweringRuntime(given, "Add it to `testing.answers({...})`.")
        self._changes = ExitStack()

    def __enter__(self) -> Asked:
        global _open_block
        if _open_block is not None:
            raise RuntimeError(
                f"Another `testing.answers` block is already open, at {_open_block}. Close it first, or put all "
                "answers into one mapping."
            )
        _open_block = self._location
        self._changes.callback(replace_runtime, replace_runtime(lambda: self._runtime))
        self._changes.callback(_store_loop.stop)
        _turn_off_task_cache(self._changes)
        return self._runtime.asked

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        global _open_block
        self._changes.close()
        _open_block = None
        self._runtime.raise_failure(error)
        if error is None:
            self._runtime.given.check_all_used(self._runtime.asked)


def _turn_off_task_cache(changes: ExitStack) -> None:
    """Turns off Flyte's cache of local runs, which would store the test's answers."""
    try:
        from flyte._persistence._task_cache import LocalTaskCache

        nothing = mock.AsyncMock(return_value=None)
        changes.enter_context(mock.patch.multiple(LocalTaskCache, get=nothing, set=nothing))
    except (ImportError, AttributeError):  # This is a private part of Flyte.
        logger.warning(
            "Could not turn off the cache for local runs in this version of Flyte. Tasks with `cache=` may store "
            "answers of this test, and later runs may use them. Upgrade flyteplugins-hitl."
        )


@dataclass(kw_only=True)
class _Conversation:
    """A question, and the answers that the test has for it."""

    link: FormLink
    spec: AnswerSpec[Any]
    question: AskedQuestion
    answers: _Entry
    reply: _Reply = field(default_factory=_Reply)
    """The latest one."""
    pending: Check | None = None
    """The latest answer, while the workflow still has to validate it."""
    answers_left: int = _MAX_ANSWERS

    async def next_reply(self) -> _Reply:
        answer = self.answers.next(self.question.name)
        if callable(answer):
            # Plain functions run in a thread: one that calls Flyte would block Flyte's own event loop forever.
            is_async = inspect.iscoroutinefunction(answer)
            value = answer(self.question) if is_async else await in_daemon_thread(answer, self.question)
            answer = await value if inspect.isawaitable(value) else value
        return _Reply.of(answer)

    def record_rejection(self, errors: Sequence[FieldError]) -> None:
        self.question.errors.extend(errors)
        if not self.reply.is_rejected:
            reasons = "".join(f"\n    {error.field}: {error.reason}" for error in errors)
            raise WrongAnswer(
                f"{self._describe_reply()} was rejected:{reasons}\n"
                "If your test expects this, use `in_turn(rejected(bad), good)`."
            )

    def check_acceptance(self) -> None:
        if self.reply.is_rejected:
            raise WrongAnswer(f"{self._describe_reply()} was accepted, but the test expects a rejection.")

    def _describe_reply(self) -> str:
        value = "<hidden>" if self.question.has_secrets else short_repr(self.reply.value)
        return f"The answer {value} to “{self.question.name}”"


class AnsweringRuntime(Runtime):
    """Answers questions as soon as they are asked, without an app, and collects what goes wrong.

    Args:
        hint: Says how to fix a question without an answer.
    """

    def __init__(self, given: Answers, hint: str) -> None:
        self.asked = Asked()
        super().__init__(Service(Store(MemoryBackend()), clock=self.asked.clock))
        self.retries = Retries(_store_loop)
        self.given = given
        self._hint = hint
        self._failure: Exception | None = None
        self._conversations: dict[str, _Conversation] = {}

    def raise_failure(self, error: BaseException | None) -> None:
        """Raises the first thing that went wrong since the last call, even if the workflow caught it.

        Args:
            error: The error that the test ended with.
        """
        failure, self._failure = self._failure, None
        if failure is None or failure is error or not isinstance(error, Exception | None):
            return
        # Flyte wraps the errors of a run. Showing the wrapper too would print pages of Flyte's internals.
        is_wrapper = (
            isinstance(error, RuntimeUserError) and error.code == type(failure).__name__ and str(error) in str(failure)
        )
        raise failure from None if is_wrapper else error

    async def endpoint(self, origin: Origin, is_answered: Callable[[], Awaitable[bool]]) -> str:
        return "http://answered.invalid"

    async def announce(
        self, holder: object, link: FormLink, answer: AnswerSpec[Any], response: Response | None
    ) -> None:
        earlier = self._conversations.get(link.request.request_id)
        if earlier is not None:
            earlier.question.times_asked += 1
            return
        question = await self._question(link.request, answer)
        self.asked._questions.append(question)  # noqa: SLF001
        with self._recording_failure():
            answers = self.given.find(question.name)
            if answers is None:
                raise UnexpectedQuestion(
                    f"The workflow asks “{question.name}” ({answer.name}), but the test has no answer for it.\n"
                    f"    Prompt: {question.prompt}\n    Answers: {self.given}\n{self._hint}"
                )
            conversation = _Conversation(link=link, spec=answer, question=question, answers=answers)
            self._conversations[link.request.request_id] = conversation
            await self._answer(conversation)

    async def outcome(self, request: Request, interval: float, check: CheckAnswer | None) -> Response:
        conversation = self._conversations[request.request_id]
        while (outcome := await self.service.settle(request)) is None:
            if conversation.pending is not None and check is not None:
                errors = await check(conversation.pending.response)
                with self._recording_failure():
                    await self._record_verdict(conversation, conversation.pending, errors)
            elif conversation.reply.action == "time out":
                with self._recording_failure():
                    self._time_out(conversation.question)
            else:
                await asyncio.sleep(_POLL_SECONDS)
        return outcome

    async def show(self, link: FormLink, response: Response) -> None:
        conversation = self._conversations[link.request.request_id]
        conversation.question.status = Status(response.status)
        conversation.question.answer = conversation.reply.value if response.status == "completed" else None

    @contextlib.contextmanager
    def _recording_failure(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            self._failure = self._failure or error
            raise

    async def _question(self, request: Request, spec: AnswerSpec[Any]) -> AskedQuestion:
        question = request.question
        items = () if question.review is None else await self.service.review_items.items(question.review)
        return AskedQuestion(
            name=question.name,
            prompt=question.prompt,
            data_type=spec.data_type,
            show=tuple(each.label for each in question.show),
            initial=spec.suggestion(),
            items=tuple(item.shown for item in items),
            asked_at=request.created_at,
            deadline=request.deadline,
            has_secrets=Form(question.answer_schema).takes_secrets,
        )

    async def _answer(self, conversation: _Conversation) -> None:
        """Gives answers until one is accepted or has to be validated by the workflow."""
        request = conversation.link.request
        while conversation.answers_left:
            conversation.answers_left -= 1
            conversation.reply = reply = await conversation.next_reply()
            if reply.action == "cancel":
                await self.show(conversation.link, await self.service.cancel(request, reply.comment))
            if reply.action != "answer":
                return
            errors = await self._send(conversation)
            if not errors:
                return
            conversation.record_rejection(errors)
        raise WrongAnswer(
            f"The test gave {_MAX_ANSWERS} answers to “{request.question.name}” that must be rejected, and none to "
            "accept. For example, use `in_turn(rejected(bad), good)`."
        )

    async def _send(self, conversation: _Conversation) -> tuple[FieldError, ...]:
        """Sends the latest reply as an answer. Returns the errors if it was rejected."""
        link, reply = conversation.link, conversation.reply
        try:
            value = await _submitted_value(conversation.spec, reply.value, link.request, self.service.uploads)
            submission = Submission(value=value, channel=Channel.JSON, responder=reply.responder, comment=reply.comment)
            result = await self.service.answer(link.request, Credentials(token=link.token), submission)
        except InvalidAnswer as error:
            return error.errors
        except RequestClosed:
            return ()  # The test's function has moved the clock past the deadline.
        if isinstance(result, Check):
            conversation.pending = result
        else:
            await self.show(link, result)
            conversation.check_acceptance()
        return ()

    async def _record_verdict(self, conversation: _Conversation, pending: Check, errors: Sequence[FieldError]) -> None:
        """Stores the result of `validate=`. After a rejection, gives the next answer."""
        verdict = await self.service.pending_answers(conversation.link.request).record_verdict(pending.number, errors)
        conversation.pending = None
        if verdict.accepted:
            conversation.check_acceptance()
        else:
            conversation.record_rejection(errors)
            await self._answer(conversation)

    def _time_out(self, question: AskedQuestion) -> None:
        if question.deadline is None:
            raise WrongAnswer(
                f"“{question.name}” is never answered and has no deadline, so the workflow would wait forever. Add an "
                "answer, or set `timeout_seconds=`."
            )
        self.asked.clock.advance_to(question.deadline)


async def _submitted_value(spec: AnswerSpec[Any], value: Any, request: Request, uploads: Uploads) -> Any:
    """Converts an answer to JSON, and uploads its files."""
    if isinstance(spec, FrameSpec):
        return await in_thread(_frame_edits, spec.table, value) if is_frame_type(type(value)) else value
    if isinstance(spec, PydanticSpec):
        # It may be JSON already, or a value to reject, and custom types can raise any error.
        with contextlib.suppress(Exception):
            value = spec.to_json(value)
    return await _to_json(value, partial(_upload, request, uploads) if spec.form().takes_files else None)


async def _to_json(value: Any, upload: Callable[[Path | bytes], Awaitable[str]] | None) -> Any:
    if isinstance(value, (SecretStr, SecretBytes)):
        return _plain_json(value.get_secret_value())
    if upload is not None and (file := _file_in(value)) is not None:
        return {"upload": await upload(file)}
    if isinstance(value, Mapping):
        return {_plain_json(key): await _to_json(each, upload) for key, each in value.items()}
    if isinstance(value, (list, tuple, set, frozenset)):
        return [await _to_json(each, upload) for each in value]
    return _plain_json(value)


def _plain_json(value: Any) -> Any:
    try:
        return to_jsonable_python(as_python(value), by_alias=True, round_trip=True)
    except (PydanticSerializationError, UnicodeDecodeError):
        raise _invalid(f"{short_repr(value)} is {type_of(value)}, which can't be sent as JSON.") from None


def _file_in(value: Any) -> Path | bytes | None:
    if isinstance(value, bytes):
        return value
    if isinstance(value, PurePath):
        return Path(value)
    # A Flyte file, or one that a model has converted to a dictionary.
    path = value.get("path") if isinstance(value, Mapping) else getattr(value, "path", None)
    return Path(path.removeprefix("file://")) if isinstance(path, str) else None


async def _upload(request: Request, uploads: Uploads, file: Path | bytes) -> str:
    try:
        content = file if isinstance(file, bytes) else await in_thread(file.read_bytes)
    except OSError as error:
        raise _invalid(f"Could not read the file: {error}.") from None

    async def chunks() -> AsyncIterator[bytes]:
        yield content

    name = "upload" if isinstance(file, bytes) else file.name
    # The service checks the limits of the field when it gets the answer.
    return (await uploads.receive(request.request_id, Upload(), chunks(), name=name, media_type="")).upload_id


def _frame_edits(before: FrameTable, frame: Any) -> dict[str, Any]:
    """Compares an edited frame with the initial table, and returns what the table editor would send."""
    try:
        after = table_of(frame)
    except InvalidParameter as error:
        raise _invalid(error.detail) from None
    expected, columns = ([column.name for column in table.columns] for table in (before, after))
    if expected != columns:
        raise _invalid(
            f"The table has the columns {expected}, but the answer has {columns}. You can't add or remove columns."
        )
    kept = _kept_rows(_labels(before), _labels(after))
    return {
        "edited": [
            [row, number, after.cells[number][position]]
            for position, row in enumerate(kept)
            for number, column in enumerate(before.columns)
            if not column.is_same(before.cells[number][row], after.cells[number][position])
        ],
        "added": [[cells[position] for cells in after.cells] for position in range(len(kept), after.row_count)],
        "removed": sorted(set(range(before.row_count)) - set(kept)),
    }


def _labels(table: FrameTable) -> list[str]:
    return list(map(str, range(table.row_count) if table.labels is None else table.labels))


def _kept_rows(before: list[str], after: list[str]) -> list[int]:
    """The initial rows that the first new rows correspond to: by label, or by position if the order has changed."""
    positions = {label: row for row, label in enumerate(before)}
    kept = [positions[label] for label in after if label in positions]
    is_in_order = kept == sorted(set(kept)) and set(after[: len(kept)]) <= positions.keys()
    if is_in_order and len(positions) == len(before):
        return kept
    return list(range(min(len(before), len(after))))


def _invalid(reason: str) -> InvalidAnswer:
    return InvalidAnswer(FieldError(field=ROOT, reason=reason))
