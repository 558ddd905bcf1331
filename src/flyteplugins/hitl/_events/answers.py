"""Incoming answers: why some can't be accepted, and how others wait for the workflow to validate them."""

from __future__ import annotations

import asyncio
import getpass
import hashlib
import inspect
import itertools
import threading
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, Literal

from pydantic import JsonValue, ValidationError

from .._core.concurrency import in_daemon_thread, in_thread, jitter
from .._core.types import Channel
from .._forms.field_type import FormEntries
from .._forms.form import Form
from .._forms.python_values import as_python
from .._forms.validation import ROOT, InvalidValue, ValidationProblem, format_path, label_from_name, too_long
from .._storage.objects import RETRY_PAUSES
from .._storage.records import (
    Heartbeat,
    PendingAnswer,
    Question,
    Request,
    Response,
    RowOrigins,
    Verdict,
    canonical_json,
    path_by_origin,
)
from .._storage.store import AppendOnlyLog, Clock, Store, new_nonce
from .._text import quoted, short_repr
from ..errors import (
    DamagedRecord,
    DeadlinePassed,
    FieldError,
    HitlError,
    Invalid,
    InvalidAnswer,
    RequestClosed,
    StoreUnavailable,
    TooManyRequests,
)


def local_responder() -> str:
    """The responder's name for answers given on this machine."""
    try:
        user = getpass.getuser()
    except (KeyError, OSError):
        user = "the user"  # A container may run under a user ID without a name.
    return f"{user} on this machine"


_CLOSED_BECAUSE = {
    "completed": "The question was already answered{by}, and the first answer counts.",
    "timed_out": "The deadline has passed, and the workflow has continued without an answer.",
    "cancelled": "The question was canceled, so the workflow is no longer waiting for an answer.",
    "replaced": "The workflow now asks a different question: answer that one instead.",
}


async def closed_error(request: Request, outcome: Response) -> RequestClosed:
    """The error for an answer to a question that has another outcome."""
    by = f" by {outcome.responder}" if outcome.responder else ""
    reason = _CLOSED_BECAUSE[outcome.status].format(by=by)
    if outcome.channel is Channel.RUN_ENDED:
        reason = "The run has ended or moved on, so nothing is waiting for an answer."
    detail = f"Your answer to “{request.question.name}” came too late. {reason}"
    return await in_thread(_error_with_outcome, request, outcome, detail)


def cannot_cancel_error(request: Request, outcome: Response) -> RequestClosed:
    """The error for canceling a question that has an outcome."""
    return _error_with_outcome(
        request, outcome, f"“{request.question.name}” is already closed, so it can't be canceled."
    )


def _error_with_outcome(request: Request, outcome: Response, detail: str) -> RequestClosed:
    kind = DeadlinePassed if outcome.status == "timed_out" else RequestClosed
    form = Form(request.question.answer_schema)
    if form.takes_secrets and outcome.has_value(request):
        # The error goes to a different person than the one who answered.
        outcome = outcome.model_copy(update={"value": form.mask_secrets(outcome.value)})
    return kind(detail, outcome)


def deadline_error() -> DeadlinePassed:
    """The error for an answer after the deadline while an earlier one is still being validated."""
    return DeadlinePassed(
        "Your answer came too late. The deadline has passed, and the workflow is still checking an earlier answer.",
        None,
    )


def reused_key_error() -> InvalidAnswer:
    """The error for two different answers with the same idempotency key."""
    reason = "Another answer was sent with this key. Use a new key for each answer. In a form, just submit again."
    return InvalidAnswer(FieldError(field="idempotency_key", reason=reason))


def format_errors(errors: Sequence[FieldError]) -> list[str]:
    """Why an answer was rejected, one line per reason, for a terminal."""
    return [
        each.reason if each.field == ROOT else f"{label_from_name(each.field.removeprefix(f'{ROOT}.'))}: {each.reason}"
        for each in errors
    ]


def nonce_for(request_id: str, key: str | None) -> str:
    """A nonce that is the same for the same key, so that something sent twice counts once."""
    if not key:
        return new_nonce()
    return hashlib.sha256(f"{request_id}\0{key}".encode(errors="surrogatepass")).hexdigest()


MAX_COMMENT_CHARACTERS = 5_000
_MAX_PATH_CHARACTERS = 1_000


@dataclass(frozen=True, kw_only=True)
class Submission:
    """An answer that hasn't been checked yet.

    Attributes:
        value: The content of a form, or a JSON value.
        rows: Where the rows of lists come from, if `value` isn't a form.
        data_type: The type that the caller expects, to catch mistakes.
        responder: Who answers, if the app has verified it.
        idempotency_key: Stays the same if the submission is sent again, so that it counts once.
    """

    value: object
    channel: Literal[Channel.FORM, Channel.JSON, Channel.CLI, Channel.TERMINAL, Channel.CONDITION]
    rows: RowOrigins | None = None
    data_type: str | None = None
    comment: str = ""
    responder: str | None = None
    idempotency_key: str | None = None

    def nonce(self, request_id: str) -> str:
        """The nonce of the outcome. It is the same for the same submission sent again."""
        return nonce_for(request_id, self.idempotency_key)

    def produced(self, response: Response) -> bool:
        """Whether this submission was sent before and became the outcome."""
        return bool(self.idempotency_key) and response.nonce == self.nonce(response.request_id)

    def response(self, request: Request, now: datetime) -> Response:
        """The outcome if this answer is accepted."""
        value = self.validate_value(request.question)
        return Response(
            nonce=self.nonce(request.request_id),
            request_id=request.request_id,
            status="completed",
            value=value,
            rows=self._rows(request.question, value),
            responder=self.responder,
            channel=self.channel,
            comment=self.validate_comment(),
            responded_at=now,
        )

    def validate_value(self, question: Question) -> JsonValue:
        if self.data_type is not None and self.data_type != question.data_type:
            reason = (
                f"The question asks for {question.data_type}, not for {quoted(self.data_type)}. "
                f"Send `{question.data_type}`, or leave `data_type` out."
            )
            raise InvalidAnswer(FieldError(field="data_type", reason=reason))
        return parse_value(Form(question.answer_schema), self.value)

    def validate_comment(self) -> str:
        comment = self.comment.replace("\r\n", "\n").strip()
        try:
            comment.encode()
        except UnicodeEncodeError:
            reason = "The comment contains half of a surrogate pair, which isn't valid Unicode."
            raise InvalidAnswer(FieldError(field="comment", reason=reason)) from None
        if len(comment) > MAX_COMMENT_CHARACTERS:
            reason = too_long("The comment", len(comment), MAX_COMMENT_CHARACTERS)
            raise InvalidAnswer(FieldError(field="comment", reason=reason))
        return comment

    def _rows(self, question: Question, value: JsonValue) -> RowOrigins | None:
        if not isinstance(self.value, FormEntries) or question.initial is None or value == question.initial.value:
            return self.rows
        return Form(question.answer_schema).rows(self.value) or None


def is_resend(question: Question, first: Response, again: Response) -> bool:
    """Whether an answer is one that was already accepted, sent again: the same key, sender, comment and value.

    Secrets are not compared. Otherwise the reply would confirm a guess to anyone who knows the key.
    """
    return _comparison_key(question, first) == _comparison_key(question, again)


def _comparison_key(question: Question, response: Response) -> bytes:
    value = Form(question.answer_schema).mask_secrets(response.value)
    details = [response.nonce, response.responder, response.channel, response.comment, isinstance(value, list)]
    return digest_of([details, *value] if isinstance(value, list) else [details, value])


def digest_of(values: Iterable[object]) -> bytes:
    """Hashes values as JSON, because in Python `1 == True == 1.0`. One at a time, to save memory."""
    digest = hashlib.sha256()
    for value in values:
        digest.update(canonical_json([value]))
    return digest.digest()


def parse_value(form: Form, value: object) -> JsonValue:
    """Parses form entries or JSON, or raises `InvalidAnswer`."""
    try:
        return form.parse_form(value) if isinstance(value, FormEntries) else form.parse_json(value)
    except InvalidValue as error:
        raise invalid_answer(error.problems) from None


def invalid_answer(problems: Sequence[ValidationProblem]) -> InvalidAnswer:
    # The sender chooses some names in a path, and each error repeats them.
    def field_of(problem: ValidationProblem) -> str:
        steps = (str(step)[:_MAX_PATH_CHARACTERS] for step in problem.path)
        return _shorten(format_path((ROOT, *steps)), _MAX_PATH_CHARACTERS)

    return InvalidAnswer(*(FieldError(field=field_of(each), reason=each.reason) for each in problems))


UNTHROTTLED_ANSWERS = 100
"""People correct an answer a few times. After this many answers, a program is probably trying in a loop, and everyone
has to take turns, so that the workflow and the store keep up."""

_throttled_answers = threading.Semaphore(2)
"""Limits how many throttled answers can wait in this process. Each holds resources that other questions need."""

_TURN_SECONDS = 2.0
_MAX_TURNS = 5
"""How often an answer may miss its turn because another one was faster."""

_MAX_RESENDS = 32
"""An answer that is sent again after this many others counts as a new one."""

HEARTBEAT_SECONDS = 3.0
"""How often a workflow reports that it is still validating an answer."""

_HEARTBEAT_TTL = timedelta(seconds=5 * HEARTBEAT_SECONDS)

CheckState = Literal["pending", "checking", "rejected", "accepted"]


@dataclass(frozen=True, kw_only=True)
class Check:
    """The validation of one answer.

    Attributes:
        number: The answer's number in the log.
        response: The outcome if the answer is accepted. Only a reply to the sender includes its value; otherwise
            `PendingAnswers.answer` reads it.
        is_running: Whether a workflow is validating the answer right now.
    """

    number: int
    response: Response
    verdict: Verdict | None = None
    is_running: bool = False

    @property
    def state(self) -> CheckState:
        """An `accepted` answer becomes the outcome, unless someone cancels the question first."""
        if self.verdict is not None:
            return "accepted" if self.verdict.accepted else "rejected"
        return "checking" if self.is_running else "pending"

    @property
    def is_open(self) -> bool:
        """Whether this answer may still become the outcome. The deadline has to wait for it."""
        return self.state != "rejected"

    @property
    def errors(self) -> Sequence[FieldError]:
        return () if self.verdict is None else self.verdict.errors


def _too_many_answers() -> TooManyRequests:
    return TooManyRequests(
        "Too many answers are being sent right now, so yours wasn't saved. Try again in "
        f"{TooManyRequests.retry_after_seconds} seconds."
    )


class PendingAnswers:
    """The answers to one request that the workflow has to validate."""

    def __init__(self, store: Store, request: Request, clock: Clock) -> None:
        self._store = store
        self._request = request
        self._clock = clock
        request_id = request.request_id
        self._folder = path_by_origin("pending-answers", request_id)
        self._answers = AppendOnlyLog(store, PendingAnswer, self._folder)
        self._verdicts = AppendOnlyLog(store, Verdict, path_by_origin("verdicts", request_id))
        self._heartbeat_path = f"{path_by_origin('checking', request_id)}.json"

    async def add(self, response: Response, *, is_in_time: bool, is_stored: bool = False) -> Check | None:
        """Stores an answer for validation, or finds it if it was sent before.

        Args:
            response: The outcome if the answer is accepted. Its nonce tells whether it was sent before.
            is_in_time: Whether a new answer is still accepted.
            is_stored: Whether the response comes from `stored_answer`, so it doesn't have to be read again.

        Returns:
            The answer's validation, or `None` if it came too late.

        Raises:
            InvalidAnswer: Another answer was sent with the same idempotency key.
            TooManyRequests: Others are sending so many answers that this one didn't get its turn.
        """
        length = await self._answers.length()
        recent = range(length)[-_MAX_RESENDS:]
        entries = [entry for entry in await asyncio.gather(*map(self._answers.read, recent)) if entry is not None]
        if len(entries) < len(recent):
            raise StoreUnavailable(f"Some answers in {self._folder} are missing. Check that the store is up.")
        earlier = [number for number, entry in zip(recent, entries, strict=True) if entry.nonce == response.nonce]
        is_closed = bool(entries) and entries[-1].response is None
        if earlier:
            answer = response if is_stored else await self._store_answer(response)
            check = await self.check(earlier[0])
            return None if check is None else replace(check, response=answer)
        if is_closed or not is_in_time:
            return None
        await self._store.backend.check_room(self._folder, other_files=2 * length)  # Entries and verdicts.
        with ExitStack() as turn:
            if length >= UNTHROTTLED_ANSWERS:
                if not _throttled_answers.acquire(blocking=False):
                    raise _too_many_answers()
                turn.callback(_throttled_answers.release)
            return await self._append(response if is_stored else await self._store_answer(response), length)

    async def stored_answer(self, sent: Submission) -> Response | None:
        """The answer that was stored with the same idempotency key, if there is one."""
        return await self._store.read(self._answer_path(sent.nonce(self._request.request_id)), Response)

    async def _store_answer(self, response: Response) -> Response:
        answer, _ = await self._store.create(self._answer_path(response.nonce), response)
        if not await in_thread(is_resend, self._request.question, answer, response):
            raise reused_key_error()
        return answer

    async def _append(self, answer: Response, length: int) -> Check | None:
        without_value = answer.model_copy(update={"value": None, "rows": None})
        pending = PendingAnswer(nonce=answer.nonce, request_id=answer.request_id, response=without_value)
        for number in range(length, max(length, UNTHROTTLED_ANSWERS) + _MAX_TURNS):
            if number >= UNTHROTTLED_ANSWERS:
                # Every writer waits before its entry, so the rate is limited without comparing clocks.
                await asyncio.sleep(jitter(_TURN_SECONDS))
            entry = await self._answers.write(number, pending)
            if entry.response is None:
                return None
            if entry.nonce == answer.nonce:
                return Check(number=number, response=answer)
        raise _too_many_answers()

    def path_of(self, number: int) -> str:
        return self._answers.path_of(number)

    async def answer(self, check: Check) -> Response:
        """Reads an answer with its value."""
        path = self._answer_path(check.response.nonce)
        # It was written before its entry, so a server that doesn't have it may be restarting.
        for pause in RETRY_PAUSES:
            if (answer := await self._store.read_expected(path, Response)) is not None:
                return answer
            await asyncio.sleep(pause)
        raise DamagedRecord(f"{self._store.backend.display_path(path)} is missing. Restore it, or ask again.")

    async def check(self, number: int) -> Check | None:
        """The validation of an answer, or `None` if there is no answer with this number."""
        pending = await self._answers.read(number)
        if pending is None or pending.response is None:
            return None
        verdict = await self._verdicts.read(number)
        is_running = verdict is None and await self._is_running(number)
        return Check(number=number, response=pending.response, verdict=verdict, is_running=is_running)

    async def latest(self) -> Check | None:
        """The validation of the latest answer, or `None` if there is no answer."""
        length = await self._answers.length()
        for number in reversed(range(length)[-2:]):  # The last entry may be the deadline.
            check = await self.check(number)
            if check is not None:
                return check
        return None

    async def latest_checked(self) -> Check | None:
        """The validation of the last answer with a verdict, or `None` if there is none.

        No answer is validated after one that was accepted.
        """
        length = await self._verdicts.length()
        return await self.check(length - 1) if length else None

    async def record_verdict(self, number: int, errors: Sequence[FieldError]) -> Verdict:
        """Stores the result of a validation. No errors mean that the answer is accepted.

        If another attempt stored a verdict first, returns that one.
        """
        verdict = Verdict(
            nonce=new_nonce(),
            request_id=self._request.request_id,
            accepted=not errors,
            errors=tuple(errors),
            checked_at=self._clock.now(),
        )
        return await self._verdicts.write(number, verdict)

    async def close(self) -> bool:
        """Ends the log at the deadline, so that no more answers can come.

        Returns:
            Whether the log is closed. It stays open if its last answer was accepted or still has to be validated.
        """
        closing = PendingAnswer(nonce=new_nonce(), request_id=self._request.request_id, response=None)
        for number in itertools.count(await self._answers.length()):
            if number > 0:
                last = await self.check(number - 1)
                if last is None:
                    # It's either the closing entry, or the store replied 404 by mistake.
                    entry = await self._store.read_expected(self.path_of(number - 1), PendingAnswer)
                    return entry is None or entry.response is None
                if last.is_open:
                    return False
            await self._answers.write(number, closing)
        return True

    @asynccontextmanager
    async def validating(self, number: int) -> AsyncIterator[None]:
        """Reports every few seconds that the validation of an answer is running, until the block ends."""

        async def beat() -> None:
            while True:
                heartbeat = Heartbeat(
                    nonce=new_nonce(), request_id=self._request.request_id, number=number, seen_at=self._clock.now()
                )
                with suppress(StoreUnavailable):
                    await self._store.overwrite(self._heartbeat_path, heartbeat)
                await asyncio.sleep(HEARTBEAT_SECONDS)

        beating = asyncio.create_task(beat())
        try:
            yield
        finally:
            beating.cancel()

    async def _is_running(self, number: int) -> bool:
        heartbeat = await self._store.read(self._heartbeat_path, Heartbeat)
        return (
            heartbeat is not None
            and heartbeat.number == number
            and self._clock.now() - heartbeat.seen_at < _HEARTBEAT_TTL
        )

    def _answer_path(self, nonce: str) -> str:
        return f"{self._folder}/{nonce}.json"


# The author's function

Validate = Callable[[Any], object]
"""What an author passes as `validate=`: a plain or async function with the answer as its only argument."""

MAX_ERRORS = 50
MAX_REASON_CHARACTERS = 500
MAX_FIELD_CHARACTERS = 200

NO_REASON = "The workflow rejected this answer."
"""The reason if the function gives none, such as by returning `False`."""


async def run_validator(validate: Validate, value: object) -> tuple[FieldError, ...]:
    """Runs the author's function on an answer. A plain function runs in a thread, an async one on this event loop.

    Returns:
        Why the answer is rejected, or nothing if it is accepted.

    Raises:
        TypeError: The function returned something that is neither.
        Exception: Any other error of the function.
    """
    try:
        result = await in_daemon_thread(validate, value)
        # Calling an async function only returns a coroutine.
        errors = _returned_errors(await result if inspect.isawaitable(result) else result)
        return limit_errors(errors) if errors else ()
    except InvalidAnswer as error:
        return limit_errors([_within_value(each) for each in error.errors])
    except ValidationError as error:
        if error.error_count() > 10_000:  # Pydantic can only list all of them, which may take a gigabyte.
            return (FieldError(field="value", reason=f"It has {error.error_count():,} errors."),)
        details = error.errors(include_url=False, include_input=False)
        return limit_errors(
            [FieldError(field=".".join(["value", *map(str, e["loc"])]), reason=e["msg"]) for e in details]
        )
    except HitlError:
        raise  # Some are ValueErrors too, and mean that the function itself misuses this package.
    except (ValueError, AssertionError) as error:
        return limit_errors([FieldError(field="value", reason=str(error))])


def _returned_errors(result: object) -> Sequence[FieldError]:
    if result is None or as_python(result) is True:
        return ()
    if as_python(result) is False:
        return (FieldError(field="value", reason=NO_REASON),)
    problem = ""
    if isinstance(result, (str, list, tuple, Mapping)):
        try:
            return Invalid(result).errors
        except TypeError as error:
            problem = f"{error} "
    raise TypeError(
        f"The function given as `validate=` returned {short_repr(result)}. {problem}Return None or True to accept, "
        "False or a reason as text to reject, a list of reasons, or a dict of reasons by field; or raise "
        "`hitl.Invalid`."
    )


def _within_value(error: FieldError) -> FieldError:
    if error.field == "value" or error.field.startswith("value."):
        return error
    return FieldError(field=f"value.{error.field}" if error.field else "value", reason=error.reason)


def limit_errors(errors: Sequence[FieldError]) -> tuple[FieldError, ...]:
    """At least one error, and no more than a page can show."""
    errors = errors or [FieldError(field="value", reason=NO_REASON)]
    kept = [
        FieldError(
            field=_shorten(error.field, MAX_FIELD_CHARACTERS),
            reason=_shorten(error.reason.strip() or NO_REASON, MAX_REASON_CHARACTERS),
        )
        for error in errors[:MAX_ERRORS]
    ]
    if len(errors) > len(kept):
        kept.append(FieldError(field="value", reason=f"There are {len(errors) - len(kept):,} more errors."))
    return tuple(kept)


def _shorten(text: str, limit: int) -> str:
    # The cut may leave half a surrogate pair, which neither a page nor JSON can contain.
    kept = text[:limit].encode(errors="replace").decode()
    return kept if len(text) <= limit else f"{kept}…"
