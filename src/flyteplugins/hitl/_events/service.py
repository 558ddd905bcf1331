"""Every change in the life of a question: ask, answer, expire, cancel, replace. Everything else goes through it."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import secrets
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Literal
from weakref import WeakValueDictionary

from pydantic import JsonValue

from .._core.concurrency import Once, Slots, in_thread, store_slot, with_timeout
from .._core.types import Channel, Status
from .._forms.form import Form
from .._storage.records import (
    REQUEST_ID,
    BriefRequest,
    BriefResponse,
    Origin,
    Question,
    Request,
    Response,
    RowOrigins,
    identity_of,
    origin_part,
    status_of,
)
from .._storage.store import Clock, Store, StoreClock, new_nonce
from .._text import truncate
from ..errors import DamagedRecord, InvalidAnswer, RequestNotFound, StoreUnavailable
from .answers import Check, PendingAnswers, Submission, closed_error, deadline_error, is_resend
from .history import OriginRequests, Place, RequestHistory, list_requests, place_of, request_path, was_abandoned
from .inbox import Markers
from .links import SIGNING_KEY_PATH, Credentials, Links, signing_key
from .process_lock import has_process_ended, process_lock
from .reviews import ItemStore, Progress
from .uploads import Uploads, validate_changes

logger = logging.getLogger("flyteplugins.hitl")


_RING_SECONDS = 2.0
"""Timeout for ringing the doorbell, while a person waits. If it fails, the workflow notices at its next poll."""


def doorbell_path(origin_id: str) -> str:
    """The object that tells a task to look for answers. Any change to its content counts as a ring."""
    return f"doorbells/{origin_id}"


class Service:
    """The questions of one store.

    Every method that reads or writes raises `StoreUnavailable` if the store can't be reached.

    Args:
        clock: Tells the time. By default it is the store's own clock, so that all machines agree on a deadline.
        locks_process: Whether others can see if this process is killed while its questions are open.
    """

    def __init__(self, store: Store, *, clock: Clock | None = None, locks_process: bool = False) -> None:
        self.store = store
        self.locks_process = locks_process
        self.clock = clock or StoreClock(store)
        # Called in order with each outcome that this process reads or writes. They must not block.
        self.outcome_listeners: list[Callable[[Response], None]] = []
        # Called with the request's ID when this process stores an answer for validation.
        self.answer_listeners: list[Callable[[str], None]] = []
        self.uploads = Uploads(store, self.clock)
        self.review_items = ItemStore(store)
        self.progress = Progress(store)
        self.markers = Markers(store)
        self._links: Once[Links] = Once()
        self._reads: dict[str, Once[Request | None]] = {}
        self._in_use: WeakValueDictionary[str, Request] = WeakValueDictionary()
        self._short_reads = Slots(8)  # An inbox reads many requests, and each may have several megabytes.
        self._large_reads = Slots(2)  # On a slow connection, more would all time out.

    async def now(self, *, is_required: bool = False) -> datetime:
        """The current time. Syncs with the store's clock when needed. See `StoreClock.sync`."""
        if isinstance(self.clock, StoreClock):
            await self.clock.sync(is_required=is_required)
        return self.clock.now()

    async def now_for(self, request: Request, response: Response | None = None) -> datetime:
        """The current time. If a request without a response seems late, only the store's clock can confirm that."""
        now = await self.now()
        return await self.now(is_required=True) if response is None and request.is_past_deadline(now) else now

    async def links(self) -> Links:
        """Signs and checks with the store's key, which is created when it is first needed."""

        async def load() -> Links:
            await self.store.check()
            key, _ = await asyncio.gather(signing_key(self.store), self.now())
            return Links(key.secret)

        return await self._links.get(load)

    async def reload_links(self) -> Links:
        """Like `links`, but reads the key again, in case the store was emptied and has a new one."""
        links = await self.links()
        if self.store.backend.folder is not None and not await self.store.exists(SIGNING_KEY_PATH):
            # Its disk may be unmounted for a moment. A new key would break all links once it's back.
            raise StoreUnavailable(
                f"The store {self.store.url} suddenly seems empty. Check that its disk is mounted. If you emptied it, "
                "restart the app."
            )
        key = await signing_key(self.store)
        if not links.is_signed_with(key.secret):
            self._links = Once()
        return await self.links()

    # Asking

    async def ask(
        self,
        question: Question,
        *,
        origin: Origin,
        task: str = "",
        turn: int,
        occurrence: int,
        idempotency_key: str | None = None,
        timeout_seconds: float | None,
        fingerprint: str | None = None,
        addresses: Sequence[str] = (),
        earlier: RequestHistory | None = None,
        before_storing: Callable[[Request], None] = lambda request: None,
    ) -> tuple[Request, Response | None]:
        """Asks a question, or finds it if it was asked before. Returns its outcome too, if it has one.

        Args:
            turn: Counts the events with this name in this attempt of the action, from 1.
            occurrence: The same, but counts only events with this content.
            idempotency_key: The caller's own key, which replaces both counts.
            timeout_seconds: The time to answer; `None` for no limit. It has no effect if the question was asked before.
            addresses: Who is notified.
            earlier: The requests that the attempt knows about; `None` if this is its first.
            before_storing: Called with each request that may stay open if this call fails or is canceled.
        """
        if idempotency_key is not None:
            turn = occurrence = 1
        fingerprint = fingerprint or question.fingerprint()
        links = await self.links()
        origin_id = links.origin_id(origin.to_bytes())
        known = await (earlier or RequestHistory()).of(origin_id, partial(self.requests_of, origin))
        process = process_lock() if self.locks_process and origin.is_unique_to_process() else None
        abandoned: str | None = None
        for generation in itertools.count():
            identity = identity_of(
                origin,
                name=question.name,
                idempotency_key=idempotency_key,
                occurrence=occurrence,
                fingerprint=fingerprint,
                generation=generation,
            )
            request_id = links.request_id(origin_id, identity)
            sets_deadline = timeout_seconds is not None and not known.was_asked(request_id)
            if sets_deadline and isinstance(self.clock, StoreClock):
                await self.clock.refresh()  # A deadline can't be corrected later.
            now = await self.now(is_required=sets_deadline)
            request = Request(
                nonce=new_nonce(),
                request_id=request_id,
                origin=origin,
                task=task,
                question=question,
                fingerprint=fingerprint,
                occurrence=occurrence,
                turn=turn,
                idempotency_key=idempotency_key,
                generation=generation,
                created_at=now,
                deadline=None if timeout_seconds is None else now + timedelta(seconds=timeout_seconds),
                process=process,
                recipients=links.recipients_id(addresses),
                response_path=links.response_path(request_id),
            )
            if abandoned is not None and question.review is not None and not known.was_asked(request_id):
                await self.progress.copy(abandoned, request_id, now)
            before_storing(request)
            request, response = await self._find_or_create(request, known)
            if response is None:
                await self.markers.open(request)
            if not was_abandoned(response):
                break
            abandoned = request_id
        return request, response

    async def _find_or_create(self, request: Request, known: OriginRequests) -> tuple[Request, Response | None]:
        """Returns a request that an earlier attempt asked, or creates it. Closes the requests that it replaces."""
        # The task may be killed at any point. So it closes the replaced requests before it creates the new one, and the
        # next attempt closes those that are left.
        earlier, replaced = known.add(request)
        if isinstance(earlier, BriefRequest):
            async with self._large_reads.acquire():
                earlier = await self.request(earlier.request_id)
        response = None if earlier is None else await self.response(earlier, verify_missing=True)
        if earlier is not None and response is None and (replaced_by := known.replaced_by(earlier)):
            response = await self.replace(earlier, replaced_by)  # Otherwise, it would close while the caller waits.
        if earlier is not None and was_abandoned(response):
            return earlier, response
        for other in replaced:
            if not known.was_asked(other.request_id) and not await self.store.exists(request_path(other.request_id)):
                continue  # Asking it failed. An outcome would close it for the next attempt.
            if await self.response(other) is None and known.begin_replacing(other, request):
                await self.replace(other, request.request_id)
        if earlier is not None:
            return earlier, response
        created, is_new = await self.store.create(request_path(request.request_id), request)
        # Another process may have asked it since this attempt began.
        return created, None if is_new else await self.response(created)

    # Reading

    async def request(self, request_id: str, shorten: Callable[[Request], Request] | None = None) -> Request:
        """Reads a request. See `Store.read` for `shorten`."""
        request = None
        if REQUEST_ID.fullmatch(request_id):
            request = await (
                self._read_shared(request_id) if shorten is None else self._read_short(request_id, shorten)
            )
        if request is None or request.request_id != request_id:
            raise RequestNotFound(
                "This store has no question with this ID. Check the link. If it's correct, the app may be using a "
                "different store than the workflow."
            )
        if request.response_path != (await self.links()).response_path(request_id):
            raise DamagedRecord(
                f"{request_path(request_id)} wasn't created with this store's key. The key was replaced, or another "
                "program wrote the record. Ask again to continue."
            )
        return request

    async def _read_shared(self, request_id: str) -> Request | None:
        """Reads a request. It may be very large, so simultaneous callers share one read and one copy in memory."""

        async def read() -> Request | None:
            try:
                request = await self.store.read_expected(request_path(request_id), Request)
            finally:
                self._reads.pop(request_id, None)
            shared = request and self._in_use.setdefault(request_id, request)
            return shared if shared == request else request

        return await self._reads.setdefault(request_id, Once()).get(read)

    async def _read_short(self, request_id: str, shorten: Callable[[Request], Request]) -> Request | None:
        async with self._short_reads.acquire():
            return await self.store.read_expected(request_path(request_id), Request, shorten)

    async def requests_of(self, origin: Origin, found: dict[str, Request] | None = None) -> list[Request]:
        """All requests of an origin, the oldest first. See `list_requests` for `found`."""
        links = await self.links()
        origin_id = links.origin_id(origin.to_bytes())
        return [
            request
            for request in await list_requests(self.store, origin_id, {} if found is None else found)
            if request.origin == origin and request.response_path == links.response_path(request.request_id)
        ]

    async def is_answered(self, origin: Origin, place: Place) -> bool:
        """Whether a question in this place has an outcome that a retry would use."""
        outcomes = [await self.response(each) for each in await self.requests_of(origin) if place_of(each) == place]
        return any(outcome is not None and not was_abandoned(outcome) for outcome in outcomes)

    async def authorized_request(self, request_id: str, credentials: Credentials) -> Request:
        """Reads a request, and checks the caller's credentials."""
        request = await self.request(request_id)
        await self.authorize(request, credentials)
        return request

    async def authorize(self, request: Request, credentials: Credentials) -> None:
        """Raises `AccessDenied` if the caller may not access the request."""
        credentials.check(request.request_id, await self.links())

    async def response(self, request: Request, *, verify_missing: bool = False) -> Response | None:
        """Reads the outcome of a request, or returns `None` while it is open.

        Args:
            verify_missing: Checks that the store is up if there is no outcome. See `Store.read_expected`.
        """
        read = self.store.read_expected if verify_missing else self.store.read
        response = await read(request.response_path, Response)
        if response is not None:
            self._notify_listeners(response)
        return response

    async def brief_response(self, request: Request, *, summarize: bool = False) -> Response | None:
        """Like `response`, but replaces the value with a summary or an empty text. See `BriefResponse`."""

        def shorten(response: BriefResponse) -> BriefResponse:
            text = ""
            if summarize and "value" not in response.model_fields_set:
                text = "(too long to show here)"
            elif summarize and response.has_value(request):
                text = Form(request.question.answer_schema).summary(response.value)
            return response.model_copy(update={"value": truncate(text), "rows": None})

        return await self.store.read(request.response_path, BriefResponse, shorten)

    async def value(self, request: Request, response: Response) -> JsonValue:
        """The value of an outcome for the workflow, with its secrets decrypted and its files located."""
        links = await self.links()

        def decrypt(secret: JsonValue) -> JsonValue:
            return links.decrypt(request.request_id, secret) if secret and isinstance(secret, str) else secret

        locate = partial(self.uploads.as_file, request.request_id)
        form = Form(request.question.answer_schema)
        return await in_thread(form.transform, response.value, {"secret": decrypt, "file": locate})

    async def status(self, request: Request) -> Status:
        response, latest = await self.response(request), await self.latest_check(request)
        now = await self.now_for(request, response)
        return status_of(request, response, now, is_unchecked=latest is not None and latest.is_open)

    def pending_answers(self, request: Request) -> PendingAnswers:
        """The answers to a request that the workflow has to validate."""
        return PendingAnswers(self.store, request, self.clock)

    async def latest_check(self, request: Request) -> Check | None:
        """The validation of the latest answer, or `None` if there is none."""
        return await self.pending_answers(request).latest() if request.question.is_validated else None

    # Answering

    async def answer(self, request: Request, credentials: Credentials, submission: Submission) -> Response | Check:
        """Accepts an answer, or stores it for the workflow to validate.

        Returns:
            The outcome, which is this answer; or the state of its validation.

        Raises:
            AccessDenied: The caller may not answer.
            RequestClosed: There is another outcome.
            DeadlinePassed: The answer came too late.
            InvalidAnswer: The answer is invalid. The request stays open.
            TooManyRequests: Others are sending too many answers.
            StoreUnavailable: It is unknown whether the answer was stored. Sending it again is safe.
        """
        await self.authorize(request, credentials)
        now = await self.now(is_required=request.deadline is not None)
        outcome = None
        # For other answers, the write below finds out whether there is an outcome.
        is_costly = request.question.is_validated or request.question.review is not None
        if is_costly or request.process is not None or request.is_past_deadline(now):
            outcome = await self.settle(request)
        if outcome is not None and not submission.produced(outcome):
            raise await closed_error(request, outcome)
        try:
            response = await self._validate(request, submission, now)
        except InvalidAnswer:
            # If the question is closed, correcting the answer would not help.
            outcome = outcome or await self.settle(request)
            if outcome is not None:
                raise await closed_error(request, outcome) from None
            raise
        if outcome is None and request.question.is_validated:
            return await self.queue_for_validation(request, response, now)
        if outcome is None:
            outcome = await self._decide(request, response)
        if outcome is not response and not await in_thread(is_resend, request.question, outcome, response):
            raise await closed_error(request, outcome)
        return outcome

    async def _validate(self, request: Request, submission: Submission, now: datetime) -> Response:
        # Ten thousand decisions take a second to check, and others are waiting for the app.
        response = await in_thread(submission.response, request, now)
        question, value, links = request.question, response.value, await self.links()
        if question.table is not None:
            value = await validate_changes(self.store, question.table, value)
        value = await self.uploads.resolve(request.request_id, question, value)
        # An empty one stays empty, so that a form can tell that the initial secret was kept.
        seal = {"secret": lambda secret: secret and links.encrypt(request.request_id, str(secret))}
        return response.model_copy(
            update={"value": await in_thread(Form(question.answer_schema).transform, value, seal)}
        )

    async def queue_for_validation(
        self, request: Request, response: Response, sent_at: datetime, *, is_stored: bool = False
    ) -> Check:
        """Stores an answer for the workflow to validate. See `PendingAnswers.add`."""
        is_in_time = not request.is_past_deadline(sent_at)
        check = await self.pending_answers(request).add(response, is_in_time=is_in_time, is_stored=is_stored)
        if check is None:
            outcome = await self.settle(request)
            raise deadline_error() if outcome is None else await closed_error(request, outcome)
        for listener in self.answer_listeners:
            listener(request.request_id)
        await self.ring(request.request_id)
        return check

    async def check_open(self, request: Request) -> None:
        outcome = await self.settle(request)
        if outcome is not None:
            raise await closed_error(request, outcome)
        if request.is_past_deadline(await self.now()):
            raise deadline_error()

    # Closing

    async def settle(self, request: Request) -> Response | None:
        """Reads the outcome of a request. Writes it first if the workflow accepted an answer, the deadline passed, or
        the script that asked was killed.

        An answer that came in time and still has to be validated holds up the deadline.
        """
        outcome = await self.response(request)
        if outcome is not None:
            return outcome
        if request.question.is_validated:
            checked = await self.pending_answers(request).latest_checked()
            if checked is not None and checked.state == "accepted":
                return await self._decide(request, await self.pending_answers(request).answer(checked))
        is_expired = request.is_past_deadline(await self.now_for(request))
        if is_expired and (not request.question.is_validated or await self.pending_answers(request).close()):
            return await self._expire(request)
        if has_process_ended(request.process):
            return await self.end(request)
        return None

    async def _expire(self, request: Request) -> Response:
        fallback, review = request.question.on_timeout, request.question.review
        value, rows = None if fallback is None else fallback.value, None
        if review is not None and review.allow_partial:
            state = await self.progress.close(request.request_id, self.clock.now())
            if state.decided:
                value = await in_thread(state.answer, review.count)
                rows = await in_thread(state.answer_rows)
        return await self._close(request, status="timed_out", channel=Channel.TIMER, value=value, rows=rows)

    async def cancel(
        self,
        request: Request,
        reason: str,
        *,
        channel: Literal[Channel.WORKFLOW, Channel.CLI] = Channel.WORKFLOW,
        responder: str | None = None,
    ) -> Response:
        """Closes a request without an answer, unless it's already closed.

        Returns:
            The outcome, which may be one that was written first.
        """
        return await self._close(request, status="cancelled", channel=channel, comment=reason, responder=responder)

    async def end(self, request: Request) -> Response:
        """Closes a request because its run ended, unless it's already closed. A later run can ask it again."""
        comment = "The run ended or moved on before anyone answered."
        return await self._close(request, status="cancelled", channel=Channel.RUN_ENDED, comment=comment)

    async def replace(self, request: Request, replaced_by: str) -> Response:
        """Closes a request because another one takes its place, unless it's already closed."""
        return await self._close(request, status="replaced", channel=Channel.WORKFLOW, replaced_by=replaced_by)

    async def _close(
        self,
        request: Request,
        *,
        status: Literal["timed_out", "cancelled", "replaced"],
        channel: Channel,
        value: JsonValue = None,
        rows: RowOrigins | None = None,
        comment: str = "",
        responder: str | None = None,
        replaced_by: str | None = None,
    ) -> Response:
        response = Response(
            nonce=new_nonce(),
            request_id=request.request_id,
            status=status,
            value=value,
            rows=rows,
            responder=responder,
            channel=channel,
            comment=comment,
            responded_at=self.clock.now(),
            replaced_by=replaced_by,
        )
        return await self._decide(request, response)

    async def _decide(self, request: Request, response: Response) -> Response:
        """Writes the outcome unless there is one, and returns the one that counts."""
        outcome, _ = await self.store.create(request.response_path, response)
        self._notify_listeners(outcome)
        notices = [self.markers.close(request, outcome)]
        if response.channel is not Channel.TIMER:  # Waiting tasks know the deadline anyway.
            notices.append(self.ring(request.request_id))
        await asyncio.gather(*notices)
        return outcome

    async def ring(self, request_id: str) -> None:
        """Rings the doorbell of the task that asked. Call this after writing an outcome or an answer to validate."""
        try:
            async with store_slot():
                await with_timeout(
                    _RING_SECONDS,
                    self.store.write_bytes(doorbell_path(origin_part(request_id)), secrets.token_hex(8).encode()),
                )
        except (StoreUnavailable, asyncio.TimeoutError) as error:
            logger.debug("Could not ring for %s: %s", request_id, error)

    def _notify_listeners(self, outcome: Response) -> None:
        for listener in tuple(self.outcome_listeners):
            listener(outcome)


async def successor_of(service: Service, request: Request, outcome: Response | None) -> str | None:
    """The ID of the last request in the chain that replaced a closed one, or `None`.

    The chain ends where a question was sent to other people, because a link gives access to its successor.
    """
    chain = [request.request_id]
    current = await _direct_successor(service, request, outcome)
    while current is not None and current.request_id not in chain and current.recipients == request.recipients:
        chain.append(current.request_id)
        current = await _direct_successor(service, current, await service.response(current))
    return chain[-1] if len(chain) > 1 else None


async def _direct_successor(service: Service, request: Request, response: Response | None) -> Request | None:
    if response is None or not was_abandoned(response):
        return None
    links = await service.links()
    origin_id = links.origin_id(request.origin.to_bytes())
    same_question = identity_of(
        request.origin,
        name=request.question.name,
        idempotency_key=request.idempotency_key,
        occurrence=request.occurrence,
        fingerprint=request.fingerprint,
        generation=request.generation + 1,
    )
    for request_id in (links.request_id(origin_id, same_question), response.replaced_by):
        # The task may have been killed before it asked this one.
        with contextlib.suppress(RequestNotFound):
            if request_id is not None:
                return await service.request(request_id)
    # After the restart, the task may have asked something different.
    if response.replaced_by is None:
        return None
    later = [
        each
        for each in await service.requests_of(request.origin)
        if place_of(each) == place_of(request) and each.created_at > request.created_at
    ]
    return later[-1] if later else None
