"""Creates requests for `new_event` and `review`, and waits for their answers.

Loaded with the first question, because it imports almost everything else.
"""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import json
import logging
import math
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, nullcontext
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from typing import Any, Generic, TypeVar

from pydantic import BaseModel, JsonValue
from pydantic_core import PydanticSerializationError, to_json, to_jsonable_python

from .._content import Retry, store_attachments
from .._core.concurrency import Slots, background, check_obstore, ignore_error, in_daemon_thread, in_thread
from .._core.event import Event, Labels
from .._core.settings import Settings
from .._core.types import UNSET, Outcome, Status
from .._events.answers import Validate, invalid_answer, limit_errors, run_validator
from .._events.history import RequestHistory
from .._events.links import FormLink
from .._events.reviews import DECISION_LIMITS, MAX_ITEMS, can_be_saved, changed_suggestions, chunk_refs, split_items
from .._events.service import Service
from .._events.uploads import store_table
from .._flyte import context
from .._forms.answer_spec import AnswerSpec, ProvidedValue, PydanticSpec, ReviewSpec, spec_for
from .._forms.containers import items_of, review_schema
from .._forms.form import Rows, check_sendable, renumber_rows
from .._forms.frames import FrameSpec, FrameTable, frame_spec, is_frame_type
from .._forms.naive_datetimes import with_naive_datetimes
from .._forms.python_values import as_python, is_missing, without_gaps
from .._forms.stable import with_sorted_sets
from .._forms.validation import ROOT, InvalidValue, json_depth
from .._storage.blobs import Blobs
from .._storage.records import (
    Fallback,
    Initial,
    Item,
    Items,
    Origin,
    Question,
    RejectedDecisions,
    Request,
    Response,
    Review,
    canonical_json,
    path_by_origin,
)
from .._storage.store import new_nonce
from .._text import clean_line, first_line, short_repr, type_of
from ..errors import (
    BodyTooLarge,
    DamagedRecord,
    EventCancelled,
    EventClosed,
    EventReplaced,
    EventTimedOut,
    FieldError,
    InvalidParameter,
    StoreUnavailable,
)
from .notifications import named_recipients, parse_addresses
from .runtime import Runtime, current_runtime

logger = logging.getLogger("flyteplugins.hitl")

T = TypeVar("T")
R = TypeVar("R")

_asking = Slots(64)
"""Questions with the same key take turns, so that each finds the one that it replaces."""


@dataclass(kw_only=True, eq=False)
class WaitableRequest(Generic[T]):
    """A request and how to wait for it. Does the work of `Event`."""

    link: FormLink
    answer: AnswerSpec[T]
    runtime: Runtime
    interval: float
    validate: Validate | None
    _final_status: Status | None = None
    _interrupted: str | None = None  # The nonce of the answer whose validation was canceled.
    _validation: asyncio.Task[Sequence[FieldError]] | None = None

    @property
    def request(self) -> Request:
        return self.link.request

    async def value(self) -> T:
        response = await self._response()
        if response.has_value(self.request):
            return await self._stored_value(response)
        raise _event_closed(self.request, response)

    async def outcome(self) -> Outcome[T]:
        return await self._outcome(await self._response())

    async def cancel(self, reason: str) -> Outcome[T]:
        response = await self._retry(lambda: self.runtime.service.cancel(self.request, reason), "cancel")
        response = await self._without_invalid_decisions(response)
        await self.runtime.show(self.link, response)
        return await self._outcome(response)

    async def status(self) -> Status:
        if self._final_status is not None:
            return self._final_status  # A store that restarts may say that the outcome is missing.

        async def read() -> Status:
            status = await self.runtime.service.status(self.request)
            if status is not Status.TIMED_OUT:
                return status
            # An answer may still be on its way to the store. Only the write of an outcome decides between them.
            try:
                if outcome := await self.runtime.service.settle(self.request):
                    self._final_status = Status(outcome.status)
            except StoreUnavailable as error:
                if context.current_attempt().count("unsaved timeout", self.request.request_id) == 1:
                    logger.warning("“%s” is pending until its timeout is saved. %s", self.request.question.name, error)
            return self._final_status or Status.PENDING

        return await self._retry(read, "read the status of")

    async def _retry(self, work: Callable[[], Awaitable[R]], verb: str) -> R:
        return await self.runtime.retries.call(work, f"{verb} “{clean_line(self.request.question.name)}”")

    async def _response(self) -> Response:
        # An event from before a fork would wait for answers that this process can't see.
        await check_obstore()
        check = self._check if self.request.question.is_validated else None
        response = await self.runtime.outcome(self.request, self.interval, check)
        self._final_status = Status(response.status)
        response = await self._without_invalid_decisions(response)
        await self.runtime.show(self.link, response)
        return response

    async def _without_invalid_decisions(self, response: Response) -> Response:
        """Validates the decisions that a review had at its deadline, because nobody submitted them."""
        if not self.request.question.is_validated or not response.is_partial(self.request):
            return response
        store, request_id = self.runtime.service.store, self.request.request_id
        path = f"{path_by_origin('verdicts', request_id)}.rejected.json"
        rejected = await self._retry(partial(store.read, path, RejectedDecisions), "read the answer to")
        if rejected is None:
            numbers = tuple(sorted(await self._invalid_decisions(response)))
            found = RejectedDecisions(nonce=new_nonce(), request_id=request_id, numbers=numbers)
            rejected, _ = await self._retry(partial(store.create, path, found), "validate the answer to")
        return self._without(response, set(rejected.numbers))

    async def _invalid_decisions(self, response: Response) -> set[int]:
        name, invalid = clean_line(self.request.question.name), set[int]()
        while response.is_partial(self.request) and (errors := await self._all_errors(response)):
            logger.warning("Ignoring decisions on “%s”: %s", name, clean_line(errors[0].reason))
            decided = {number for number, each in enumerate(items_of(response.value)) if each is not None}
            named = _invalid_items(errors)
            invalid |= {number for number in decided if str(number) in named} or decided
            response = self._without(response, invalid)
        return invalid

    def _without(self, response: Response, numbers: set[int]) -> Response:
        kept: Any = [None if number in numbers else each for number, each in enumerate(items_of(response.value))]
        if all(each is None for each in kept):  # Then it times out as if nobody had decided.
            fallback = self.request.question.on_timeout
            kept = None if fallback is None else fallback.value
        return response.model_copy(update={"value": kept})

    async def _all_errors(self, response: Response) -> Sequence[FieldError]:
        """Finds all invalid decisions, even if the user's function stops at the first. Converts them only once."""
        try:
            decisions: Any = await self._value(response)
        except InvalidValue as error:
            return invalid_answer(error.problems).errors
        decided = {str(number) for number, each in enumerate(decisions) if each is not None}
        found: list[FieldError] = []
        while errors := await self._run_validator(list(decisions), response):
            found += errors
            invalid = _invalid_items(errors) & decided
            decided -= invalid
            if not invalid or not decided:
                break
            for number in invalid:
                decisions[int(number)] = None
        return found

    async def _check(self, response: Response) -> Sequence[FieldError]:
        """Validates an answer during a wait.

        Canceling the wait stops the validation, because the caller may close what the function uses. But the caller may
        also be polling with short waits, so the second validation keeps running between them.
        """
        if self._interrupted != response.nonce:
            try:
                return await self._errors(response)
            except asyncio.CancelledError:
                self._interrupted, self._validation = response.nonce, None
                raise
        task = self._validation
        if task is None or task.cancelled() or task.get_loop() is not asyncio.get_running_loop():
            task = self._validation = asyncio.create_task(self._errors(response))
            task.add_done_callback(ignore_error)
        try:
            return await asyncio.shield(task)
        except Exception:
            self._validation = None
            raise

    async def _errors(self, response: Response) -> Sequence[FieldError]:
        """Validates an answer with the Python type, which may be stricter than its schema, and the user's function."""
        try:
            value = await self._value(response)
        except InvalidValue as error:
            return limit_errors(invalid_answer(error.problems).errors)
        return await self._run_validator(value, response)

    async def _run_validator(self, value: object, response: Response) -> Sequence[FieldError]:
        if self.validate is None:
            return ()
        label = hashlib.sha256(f"{self.request.request_id} {response.nonce}".encode()).hexdigest()[:10]
        with context.skippable_block("validate", label):
            return await run_validator(self.validate, value)

    async def _stored_value(self, response: Response) -> T:
        try:
            return await self._value(response, is_accepted=True)
        except InvalidValue as error:
            raise DamagedRecord(
                f"The stored answer to “{self.request.question.name}” ({self.request.request_id}) is "
                f"invalid: {error} A validator of its type no longer accepts it, or another program wrote it. Move "
                "checks that depend on the time or on other systems to `validate=`, or ask again."
            ) from None

    async def _value(self, response: Response, *, is_accepted: bool = False) -> T:
        answer = self.answer.for_accepted_answers() if is_accepted else self.answer
        value = await self._retry(lambda: self.runtime.service.value(self.request, response), "read the answer to")
        if response.status == "timed_out" and not response.is_partial(self.request):
            return self.answer.after_deadline(value)
        if not self.answer.needs_workflow and self.answer.initial is None and self.request.question.review is None:
            return await in_thread(self.answer.from_json, value)
        # The user's own validators may block or call Flyte, so they can't run on this loop. It may be Flyte's.
        return await in_daemon_thread(answer.from_json, value, await self._rows(response))

    async def _rows(self, response: Response) -> Rows | None:
        """Where the rows of an answer come from in this process's initial value, rather than in the stored one."""
        question, answer = self.request.question, self.answer
        if response.rows and isinstance(answer, ReviewSpec) and (review := question.review):
            read = partial(self.runtime.service.review_items.items, review, 0, review.count)
            shown: Any = [item.initial and item.initial.value for item in await self._retry(read, "read the items of")]
            own: Any = [each and each.json for each in answer.suggestions]
        elif response.rows and question.initial and answer.initial:
            shown, own = question.initial.value, answer.initial.json
        else:
            return response.rows
        return await in_thread(renumber_rows, response.rows, response.value, shown, own)

    async def _outcome(self, response: Response) -> Outcome[T]:
        return Outcome(
            value=await self._stored_value(response) if response.has_value(self.request) else None,
            status=Status(response.status),
            responder=response.responder,
            channel=response.channel,
            comment=response.comment,
            asked_at=self.request.created_at,
            deadline=self.request.deadline,
            closed_at=response.responded_at,
            changes=await self._changes(response),
        )

    async def _changes(self, response: Response) -> tuple[Any, ...]:
        if self.request.question.review is not None:
            read = partial(changed_suggestions, self.runtime.service, self.request, response)
            return await self._retry(read, "read the answer to")
        if response.status != "completed":
            return ()
        return await in_thread(self.answer.changes, response.value, await self._rows(response))

    def show_in_notebook(self) -> None:
        """Shows a card with the question, and updates it when the question is closed."""
        from IPython.display import display

        card = display({"text/html": context.notebook_card(self.link, None)}, raw=True, display_id=True)  # type: ignore[no-untyped-call]

        async def update() -> None:
            response = await self.runtime.waiter.outcome(self.request, self.interval)
            card.update({"text/html": context.notebook_card(self.link, response)}, raw=True)

        background.submit(update)


def _invalid_items(errors: Sequence[FieldError]) -> set[str]:
    return {error.field.removeprefix(f"{ROOT}.").partition(".")[0] for error in errors}


def _event_closed(request: Request, response: Response) -> EventClosed:
    name = clean_line(request.question.name)
    if response.status == "timed_out":
        return EventTimedOut(
            f"Nobody answered “{name}” before {request.deadline}. Increase `timeout_seconds=`, or set `on_timeout=` to "
            "a default value.",
            response,
        )
    if response.status == "replaced":
        return EventReplaced(
            f"“{name}” was replaced: a later attempt of its task asked something different under the same name. "
            "This attempt should end.",
            response,
        )
    reason = f": {clean_line(response.comment)}" if response.comment else "."
    return EventCancelled(f"“{name}” was canceled{reason}", response)


async def ask(data_type: Any, *, scope: str, initial: Any, labels: Labels | None, **options: Any) -> Event[Any]:
    """Implements `new_event`. `create_event` has the other parameters."""
    if scope != "run":
        raise InvalidParameter(f'`scope={short_repr(scope)}` is not supported. Write `scope="run"`, or leave it out.')
    turn, settings = _next_turn(options), Settings.from_environment()
    answer: AnswerSpec[Any]
    if is_frame_type(data_type):
        answer = await in_thread(frame_spec, data_type, None if initial is UNSET else initial, is_slow=True)
    else:
        answer = spec_for(data_type, labels=labels, max_characters=settings.max_characters)
        await in_thread(_check_page_size, answer)
    # The user's own types may block or call Flyte, so they can't run on this loop. It may be Flyte's.
    if initial is not UNSET:
        answer = await in_daemon_thread(_with_initial, answer, initial, settings)
    return await create_event(answer, turn=turn, **options)


def _next_turn(options: Mapping[str, Any]) -> int:
    """Counts the questions with one name. Call it before any `await`, so that a restart counts in the same order."""
    if options["idempotency_key"] is not None:
        return 1
    return context.current_attempt().count(_origin(None).action, _validate_name(options["name"]))


def _origin(key: str | None) -> Origin:
    origin = context.current_origin(key)
    return context.within_block(origin) if key is None else origin


async def create_event(
    answer: AnswerSpec[Any],
    *,
    name: object,
    prompt: object,
    show: object,
    validate: object,
    on_timeout: Any,
    timeout_seconds: object,
    poll_interval_seconds: object,
    idempotency_key: object,
    notify: object,
    remind_after: object,
    on_asked: object,
    turn: int = 1,
    review: Review | None = None,
    items: Sequence[Items] = (),
    origin: Origin | None = None,
) -> Event[Any]:
    """Creates a request, or finds it if it was created before. Retries during outages."""
    check, key = validate_callback("validate", validate, "the answer"), validate_key(idempotency_key)
    addresses, recipients = parse_addresses(notify), named_recipients(notify)
    callback = validate_callback("on_asked", on_asked, "the event")
    interval = _validate_seconds("poll_interval_seconds", poll_interval_seconds)
    reminder = None if remind_after is None else _validate_seconds("remind_after", remind_after)
    timeout = None if timeout_seconds is None else _validate_seconds("timeout_seconds", timeout_seconds)
    if on_timeout is not UNSET:
        answer = await in_daemon_thread(answer.with_fallback, on_timeout)
    question = Question(
        name=_validate_name(name),
        prompt=_validate_text("prompt", prompt, MAX_PROMPT_CHARACTERS),
        data_type=answer.name,
        answer_schema=answer.schema,
        initial=None if answer.initial is None else Initial(value=answer.initial.json),
        on_timeout=None if answer.on_timeout is None else Fallback(value=answer.on_timeout.json),
        is_validated=check is not None or answer.needs_workflow,
        review=review,
    )
    table = answer.table if isinstance(answer, FrameSpec) else None
    runtime, origin = current_runtime(), origin or _origin(key)
    attempt = context.current_attempt()
    retry = partial(runtime.retries.call, goal=f"ask “{clean_line(question.name)}”")
    known_as: tuple[str, ...] = ()

    async def find_endpoint() -> str:
        place = question.name, key, turn
        return await runtime.endpoint(origin, lambda: runtime.service.is_answered(origin, place))

    def reuse_turn(*identity: str) -> None:
        """Takes over the turn of a failed question with this identity. The caller may have skipped other ones."""
        nonlocal turn, known_as
        known_as = origin.action, question.name, *identity, *recipients
        if key is None and (earlier_turn := attempt.reuse_count(*known_as)):
            attempt.undo_count(turn, origin.action, question.name)
            turn = earlier_turn

    # If this fails and the caller tries again, it must get the numbers that a restart would use.
    async with runtime.asking(origin, question.name), AsyncExitStack() as on_error:
        on_error.callback(lambda: attempt.undo_count(turn, *known_as))
        endpoint = None
        if items or show is not None or table is not None:
            # The content has no digest yet, so only the same object is known to be the same.
            reuse_turn(question.fingerprint(), str(id(show)) if table is None else new_nonce())
            if key is None:
                on_error.callback(attempt.unsent_attachments.append, show)
            # Find the app first. If the store or the app is unavailable, the error comes before large uploads.
            endpoint = await retry(find_endpoint)
            question = await runtime.retries.loop.run(
                partial(_with_content, runtime.service, retry, question, items, show, table)
            )
        fingerprint = question.fingerprint()
        reuse_turn(fingerprint, "complete")
        if key is None and recipients:
            # Otherwise, a restart could swap identical questions, and send one person's link to another.
            recipients_id = (await retry(runtime.service.links)).recipients_id(recipients)
            fingerprint = hashlib.sha256(f"{fingerprint} {recipients_id}".encode()).hexdigest()
        occurrence = 1
        if key is None:
            occurrence = attempt.count(origin.action, question.name, fingerprint)
            on_error.callback(attempt.undo_count, occurrence, origin.action, question.name, fingerprint)
        if endpoint is None:
            endpoint = await retry(find_endpoint)
        # A script may run for months and ask with one key after another, so it looks up each of them.
        earlier = attempt.earlier if origin.run != context.SCRIPT or context.is_in_task() else RequestHistory()
        maybe_stored: list[Request] = []
        create = partial(
            runtime.service.ask,
            question,
            origin=origin,
            task=context.task_name(),
            turn=turn,
            occurrence=occurrence,
            idempotency_key=key,
            timeout_seconds=timeout,
            fingerprint=fingerprint,
            addresses=[each.url or each.missing for each in addresses],
            earlier=earlier,
            before_storing=maybe_stored.append,
        )

        async def create_in_turn() -> tuple[Request, Response | None]:
            async with nullcontext() if key is None else _asking.acquire((origin, key)):
                return await retry(create)

        links = await retry(runtime.service.links)
        try:
            request, response = await runtime.retries.loop.run(create_in_turn)
        except asyncio.CancelledError:
            for each in maybe_stored:
                runtime.abandon(each)
            raise
        link = FormLink(
            request=request,
            endpoint=endpoint,
            token=links.token(request.request_id),
            inbox_key=links.inbox_key(context.inbox_of(request)),
        )
        event = Event(WaitableRequest(link=link, answer=answer, runtime=runtime, interval=interval, validate=check))
        try:
            await runtime.announce(event, link, answer, response)
        except asyncio.CancelledError:
            runtime.abandon(request, event)
            raise
        on_error.pop_all()
    if response is None and runtime.notifier is not None:
        runtime.notifier.notify(link, addresses, reminder)
        if callback is not None:
            with context.skippable_block("on_asked", request.request_id[-10:]):
                runtime.notifier.call(callback, event, request)
    return event


async def _with_content(
    service: Service, retry: Retry, question: Question, items: Sequence[Items], show: object, table: FrameTable | None
) -> Question:
    """Stores what is shown with a question, and adds references to it."""
    blobs = Blobs(service.store)
    await retry(partial(service.review_items.put, items))
    shown = () if show is None else await store_attachments(show, blobs, retry)
    stored = None if table is None else await retry(partial(store_table, table, blobs))
    return question.model_copy(update={"show": shown, "table": stored})


def _check_page_size(answer: AnswerSpec[Any]) -> None:
    form = answer.form()
    try:
        form.field(form.blank())
    except BodyTooLarge:
        raise InvalidParameter(
            "The form has too many fields or choices for one page. Offer fewer or shorter ones."
        ) from None


def _with_initial(answer: AnswerSpec[Any], initial: object, settings: Settings) -> AnswerSpec[Any]:
    filled = answer.with_initial(initial)
    if filled.initial is None:
        return filled
    try:
        check_sendable(filled.form(), filled.initial.json, settings.max_body_bytes)
    except InvalidValue as error:
        raise InvalidParameter(
            f"The form can't send `initial` back. {error} Pass only a part of it. For a table, use a data frame."
        ) from None
    return filled


# Parameters

MAX_NAME_CHARACTERS = 200

MAX_PROMPT_CHARACTERS = 50_000
"""About twenty pages, which take up to a tenth of a second to render. Longer text belongs in a file."""


def _validate_name(name: object) -> str:
    text = _validate_text("name", name, MAX_NAME_CHARACTERS)
    if not text.strip():
        raise InvalidParameter("`name` is empty. Give the event a descriptive name, such as `review_decision`.")
    return text


def validate_key(key: object) -> str | None:
    if key is None:
        return None
    text = _validate_text("idempotency_key", key, MAX_NAME_CHARACTERS)
    if not text:
        raise InvalidParameter("`idempotency_key` is empty. Pass text that identifies this request, or leave it out.")
    return text


def validate_callback(parameter: str, function: object, argument: str) -> Callable[[Any], object] | None:
    if function is None:
        return None
    # `on_asked` may be the URL of a webhook, or a `partial` with one.
    given = parameter if parameter == "on_asked" else f"{parameter}={short_repr(function)}"
    if not callable(function):
        raise InvalidParameter(
            f"`{given}` is {type_of(function)}. Pass a function, plain or async, that takes {argument}."
        )
    try:
        inspect.signature(function).bind(argument)
    except TypeError as error:
        raise InvalidParameter(
            f"`{given}` can't be called with {argument} alone: {error}. Pass a function of one argument."
        ) from None
    except ValueError:
        pass  # Some functions written in C have no signature.
    return function


def _validate_text(parameter: str, value: object, limit: int) -> str:
    if not isinstance(value, str):
        raise InvalidParameter(f"`{parameter}={short_repr(value)}` is {type_of(value)}. Pass text.")
    if len(value) > limit:
        raise InvalidParameter(f"`{parameter}` has {len(value):,} characters. The limit is {limit:,}. Shorten it.")
    try:
        value.encode()
    except UnicodeEncodeError as error:
        raise InvalidParameter(
            f"`{parameter}` contains half of a surrogate pair at position {error.start}, which is not valid Unicode. "
            "Read the text with the right encoding."
        ) from None
    return value


def _validate_seconds(parameter: str, value: object) -> float:
    fix = "Pass a positive number of seconds or a timedelta."
    if parameter == "timeout_seconds":
        fix += " For no limit, pass None."
    if isinstance(value, bool) or not isinstance(value, (int, float, timedelta)):
        raise InvalidParameter(f"`{parameter}={short_repr(value)}` is {type_of(value)}. {fix}")
    try:
        seconds = value.total_seconds() if isinstance(value, timedelta) else float(value)
    except OverflowError:
        seconds = math.inf
    if not 0 < seconds <= 100 * 366 * 24 * 3600:
        raise InvalidParameter(
            f"`{parameter}={short_repr(value)}` is not a time between zero and a hundred years. {fix}"
        )
    return seconds


# Reviews

MAX_ITEM_CHARACTERS = 50_000

_MAX_ITEM_DEPTH = 100
"""Deeper items are shown as JSON text. Pydantic writes up to 255 levels, but only reads 200."""


async def ask_for_review(
    items: Iterable[Any],
    data_type: Any,
    *,
    initial: Iterable[Any] | Callable[[Any], Any] | None,
    labels: Labels | None,
    allow_partial: bool,
    key: Callable[[Any], Any] | None,
    **options: Any,
) -> Event[list[Any]]:
    """Implements `new_review`. `create_event` has the other parameters."""
    turn, given = _next_turn(options), validate_items(items)
    if not isinstance(given, list):
        given = await in_daemon_thread(_rows_of, given)
    if not given:
        raise InvalidParameter("`items` is empty. Ask only if there is at least one item.")
    decision = spec_for(data_type, labels=labels, max_characters=Settings.from_environment().max_characters)
    _check_decision(decision, allow_partial)
    # The user's own types may block or call Flyte, so they can't run on this loop. It may be Flyte's.
    suggested = await in_daemon_thread(_suggestions, decision, given, initial)
    answer = await in_daemon_thread(_review_spec, decision, data_type, allow_partial, suggested)
    chunks = await in_daemon_thread(lambda: tuple(split_items(_items(given, suggested, key))))
    review = Review(chunks=chunk_refs(chunks), decision_type=decision.name, allow_partial=bool(allow_partial))
    return await create_event(answer, turn=turn, review=review, items=chunks, **options)


def validate_items(items: Any) -> Any:
    """Returns the items as a list, or as the data frame that they are."""
    is_frame = is_frame_type(type(items))
    # Iterating over the tables of other libraries returns their columns.
    is_other_table = not is_frame and hasattr(items, "columns")
    if is_other_table or isinstance(items, (str, bytes, Mapping, BaseModel)) or not isinstance(items, Iterable):
        raise InvalidParameter(f"`items` is {type_of(items)}. Pass a list of items, or a pandas or polars data frame.")
    if isinstance(items, (set, frozenset)):
        # If we sorted it, `zip(items, decisions)` would pair the wrong ones.
        raise InvalidParameter("`items` is a set, whose order changes when the task restarts. Pass `sorted(items)`.")
    given: Any = items if is_frame else list(items)
    if len(given) > MAX_ITEMS:
        raise InvalidParameter(
            f"`items` has {len(given):,} items. The limit is {MAX_ITEMS:,} per review. Split them into several reviews."
        )
    return given


def _rows_of(frame: Any) -> list[dict[str, Any]]:
    if hasattr(frame, "iter_rows"):  # polars
        return list(frame.iter_rows(named=True))
    if not frame.columns.is_unique:
        raise InvalidParameter("`items` has several columns with the same name. Rename them.")
    has_labels = any(frame.index.names) or frame.index.inferred_type != "integer"
    if has_labels and not set(frame.index.names) & set(frame.columns):
        frame = frame.reset_index()
    return list(frame.astype(object).where(frame.notna(), None).to_dict("records"))


def _check_decision(decision: AnswerSpec[Any], allow_partial: bool) -> None:
    if decision.form().takes_secrets:
        raise InvalidParameter(
            f"`data_type={decision.name}` contains a secret, but the progress of a review is stored as plain text. Ask "
            "for secrets with `new_event`."
        )
    if decision.form().kind == "approval":
        raise InvalidParameter(
            "Reviews don't support `data_type=Approval`. Pass `bool`, or a dataclass with a decision and a reason."
        )
    if decision.form().takes_files:
        raise InvalidParameter(
            f"`data_type={decision.name}` contains a file, which reviews don't support. Ask for files with `new_event`."
        )
    if allow_partial and _allows_none(decision.schema):
        raise InvalidParameter(
            f"With `allow_partial=True`, None means undecided, but `data_type={decision.name}` also allows None as a "
            "decision. Change one of them."
        )


def _review_spec(
    decision: PydanticSpec[Any], data_type: Any, allow_partial: bool, suggested: Sequence[ProvidedValue | None]
) -> AnswerSpec[Any]:
    list_type: Any = list[data_type | None] if allow_partial else list[data_type]
    schema = review_schema(decision.schema, len(suggested), allow_partial=allow_partial)
    try:
        schema = with_naive_datetimes(schema, [each.json for each in suggested if each is not None])
    except InvalidValue as error:
        raise InvalidParameter(f"The suggestions don't match. {error} Give all of them a time zone.") from None
    whole = replace(spec_for(list_type, max_characters=1), schema=schema, needs_workflow=decision.needs_workflow)
    return ReviewSpec(**vars(whole), decision=decision, suggestions=suggested, allow_partial=allow_partial)


def _items(
    given: Sequence[Any], suggested: Sequence[ProvidedValue | None], key: Callable[[Any], Any] | None
) -> Iterator[Item]:
    for number, (item, suggestion) in enumerate(zip(given, suggested, strict=True)):
        yield Item(
            shown=_item_as_json(item, number),
            initial=None if suggestion is None else Initial(value=suggestion.json),
            group=None if key is None else _group(key(item), number),
        )


def _suggestions(decision: AnswerSpec[Any], given: Sequence[Any], initial: object) -> Sequence[ProvidedValue | None]:
    suggestions: Sequence[Any]
    if initial is None:
        return [None] * len(given)
    if callable(initial):
        suggestions = [initial(item) for item in given]
    elif isinstance(initial, (str, bytes, Mapping)) or not isinstance(initial, Iterable):
        raise InvalidParameter("`initial` is neither a list nor a function. Pass one suggestion per item.")
    else:
        suggestions = list(initial)
    if len(suggestions) != len(given):
        raise InvalidParameter(
            f"`initial` has {len(suggestions):,} suggestions for {len(given):,} items. Pass one per item, or None."
        )
    settings = Settings.from_environment()
    suggested = [_suggestion(decision, each, number, settings) for number, each in enumerate(suggestions)]
    if not can_be_saved((each.json for each in suggested if each is not None), len(given)):
        raise InvalidParameter(f"The suggestions are too long in total. {DECISION_LIMITS} Split the review.")
    return suggested


def _suggestion(decision: AnswerSpec[Any], value: Any, number: int, settings: Settings) -> ProvidedValue | None:
    if is_missing(as_python(value)):
        return None
    try:
        return _with_initial(decision, value, settings).initial
    except InvalidParameter as error:
        raise InvalidParameter(f"The suggestion for `items[{number}]` is invalid. {error.detail}") from None


def _item_as_json(item: Any, number: int) -> JsonValue:
    try:
        shown = with_sorted_sets(without_gaps(item, keep_nan=True))
        text = to_json(shown, by_alias=True, inf_nan_mode="strings", fallback=_fallback).decode()
        value: JsonValue = json.loads(text)
    except (PydanticSerializationError, ValueError, RecursionError) as error:
        raise InvalidParameter(
            f"`items[{number}]={short_repr(item)}` can't be shown: {first_line(error)}. Pass text, a number, a dict, "
            "a dataclass or a pydantic model."
        ) from None
    if len(text) > MAX_ITEM_CHARACTERS:
        raise InvalidParameter(
            f"`items[{number}]` has {len(text):,} characters. The limit is {MAX_ITEM_CHARACTERS:,}. Shorten it."
        )
    return text if json_depth(text) > _MAX_ITEM_DEPTH else value


def _fallback(value: Any) -> Any:
    plain = as_python(value)
    if type(value).__name__ in ("Period", "Interval"):  # From pandas.
        return str(value)
    if plain is value:
        raise TypeError(f"a {type(value).__name__} can't be written as JSON")
    return with_sorted_sets(plain)


def _group(value: Any, number: int) -> str:
    try:
        return canonical_json([to_jsonable_python(with_sorted_sets(as_python(value)))])[1:-1].decode()
    except (PydanticSerializationError, ValueError) as error:
        raise InvalidParameter(
            f"`key` of `items[{number}]` is {short_repr(value)}, which can't be compared: {first_line(error)}. Return "
            "text or a number."
        ) from None


def _allows_none(schema: Mapping[str, Any]) -> bool:
    if schema.get("type") == "null" or None in schema.get("enum", ()):
        return True
    variants = schema.get("anyOf") or schema.get("oneOf") or ()
    return any(isinstance(each, Mapping) and _allows_none(each) for each in variants)
