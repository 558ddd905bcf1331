"""How people find questions: lists of the open and closed ones, and records of the notifications about them.

Each question has a marker: an empty object whose name contains the time, the run and the request's ID. Listing markers
is fast, no matter how many questions there are. A process may die before it writes or deletes one. So readers check the
outcome of each question that they show, and a restarted task writes its markers again.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import re
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable, Sequence
from concurrent.futures import Future
from contextlib import aclosing, suppress
from dataclasses import dataclass
from datetime import datetime, timezone
from typing import TYPE_CHECKING

from .._core.concurrency import gather_limited, store_loop, store_slot, with_timeout
from .._forms.form import Form
from .._storage.records import Delivery, Message, Request, Response
from .._storage.store import Store, new_nonce
from ..errors import DamagedRecord, HitlError, RequestNotFound, StoreUnavailable
from .links import ALL_RUNS, SIGNING_KEY_PATH
from .process_lock import has_process_ended

if TYPE_CHECKING:
    from .service import Service

logger = logging.getLogger("flyteplugins.hitl")

_READS_AT_ONCE = 32
_ANSWERS_AT_ONCE = 4
_MAX_CALL_CHARACTERS = 1_000

_WRITE_SECONDS = 2.0
"""How long to wait until a marker is written. Questions also work without it."""

_RETRY_PAUSES = (1, 2, 4, 8, 16, 32, 32)

_OPEN = "open"
_CLOSED = "closed"
_NO_DEADLINE = datetime(9999, 12, 31, 23, 59, 59, tzinfo=timezone.utc)
_LAST_MILLISECOND = 10**14
_NAME = re.compile(r"[^-]+-([0-9a-f]{20})-([a-z2-7]{26})")

_MAX_CLOSED_NAMES = 5_000
"""How many closed questions of all runs to search for a script's questions with a key."""


class Markers:
    """The markers of a store. People can answer without them, so failing to write one isn't an error."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._missing: dict[str, None] = {}  # The one that failed last comes last.
        self._retries: Future[None] | None = None

    async def open(self, request: Request) -> None:
        """Lists a question as open."""
        await self._write(_open_path(request))

    async def add_keyed(self, run_id: str, request: Request) -> None:
        """Adds a question with a key to a script's inbox. It belongs to no run, because other scripts may ask it."""
        await self._write(f"keyed/{run_id}/{request.request_id}")

    async def keyed(self, scope: str) -> frozenset[str]:
        """The IDs of the questions that `add_keyed` has added to an inbox."""
        paths = [] if scope == ALL_RUNS else [path async for path in self._store.paths(f"keyed/{scope}")]
        return frozenset(path.rpartition("/")[2] for path in paths)

    async def _write(self, path: str) -> bool:
        is_written = await _succeeds(self._store.write_bytes, path)
        self._missing.pop(path, None)
        if not is_written:
            self._missing[path] = None
            if self._retries is None or self._retries.done():
                with suppress(RuntimeError):  # The interpreter is shutting down.
                    self._retries = store_loop.submit(self._retry)
        return is_written

    async def _retry(self) -> None:
        """Covers a short outage even if the workflow isn't waiting yet. While it waits, it calls `write_missing`."""
        for pause in _RETRY_PAUSES:
            if self._missing:
                await asyncio.sleep(pause)
                await self.write_missing()

    async def write_missing(self) -> None:
        """Retries the markers that couldn't be written."""
        # Try one first, because each write to a hanging disk keeps a thread and an open file.
        if (paths := tuple(self._missing)) and await self._write(paths[0]):
            await gather_limited(map(self._write, tuple(self._missing)))

    async def close(self, request: Request, response: Response) -> None:
        """Moves a question to the closed ones of its run and of the store.

        It retries if that fails, because readers only repair the markers of questions before their deadline.
        """
        paths = (_closed_path(scope, request, response) for scope in (ALL_RUNS, request.origin.run_id()))
        if all(await asyncio.gather(*map(self._write, paths))):
            await _succeeds(self._store.delete, _open_path(request))


async def _succeeds(write: Callable[[str], Awaitable[None]], path: str) -> bool:
    try:
        async with store_slot():
            await with_timeout(_WRITE_SECONDS, write(path))
    except (StoreUnavailable, asyncio.TimeoutError) as error:
        logger.debug("Could not update the inbox: %s", error)
        return False
    return True


@dataclass(frozen=True, kw_only=True)
class OpenRequests:
    """Open questions.

    Attributes:
        requests: The next deadline first.
        damaged: One error for each request that could not be read, naming it.
        more: The number of questions beyond the limit.
    """

    requests: Sequence[Request] = ()
    damaged: Sequence[DamagedRecord] = ()
    more: int = 0


@dataclass(frozen=True, kw_only=True)
class InboxFilter:
    """Which questions to list.

    Attributes:
        scope: The ID of their run, or `ALL_RUNS`.
        own: IDs of questions to list as well.
        after: Only list questions after this one.
        matches: Whether to list a question.
        is_brief: Whether to list open questions as `BriefRequest`.
    """

    scope: str = ALL_RUNS
    own: frozenset[str] = frozenset()
    after: Request | None = None
    matches: Callable[[Request], bool] | None = None
    is_brief: bool = False

    def request_id(self, name: str) -> str | None:
        """The ID of the request of a marker, if its run is in scope."""
        match = _NAME.fullmatch(name)
        return match[2] if match is not None and self.includes(match[1], match[2]) else None

    def includes(self, run_id: str, request_id: str) -> bool:
        return self.scope in (ALL_RUNS, run_id) or request_id in self.own


ALL_QUESTIONS = InboxFilter()


async def open_requests(service: Service, limit: int | None = None, only: InboxFilter = ALL_QUESTIONS) -> OpenRequests:
    """Reads open questions, the next deadline first."""
    if not await service.store.exists(SIGNING_KEY_PATH):
        return OpenRequests()  # The store is new, and reading further would create the key.
    requests: list[Request] = []
    damaged: list[DamagedRecord] = []
    more = 0
    async with aclosing(open_ids(service, only)) as request_ids:
        async for batch in _batches(request_ids, min(limit or _READS_AT_ONCE, _READS_AT_ONCE)):
            if limit is not None and len(requests) >= limit and only.matches is None:
                more += len(batch)
                continue
            for found in await asyncio.gather(*(_read(service, each, only) for each in batch)):
                if isinstance(found, DamagedRecord):
                    damaged.append(found)
                elif found is not None and len(requests) == limit:
                    more += 1
                elif found is not None:
                    requests.append(found)
    if not requests:
        await service.store.require_up()  # A gateway's maintenance page looks like an empty listing.
    return OpenRequests(requests=requests, damaged=damaged, more=more)


async def open_ids(service: Service, only: InboxFilter) -> AsyncGenerator[str, None]:
    """Lists the IDs of open questions, without reading them. Some may already be closed."""
    # Questions past their deadline come first by name, and are skipped.
    start = f"{_OPEN}/{_timestamp(await service.now())}"
    if only.after is not None:
        start = max(start, _open_path(only.after))
    async with aclosing(service.store.paths(_OPEN, start)) as paths:
        async for path in paths:
            request_id = only.request_id(path.rpartition("/")[2])
            if request_id is not None:
                yield request_id


async def _read(service: Service, request_id: str, only: InboxFilter) -> Request | DamagedRecord | None:
    """Reads the question of a marker. If it is closed, moves the marker."""
    try:
        request = await service.request(request_id, _as_row if only.is_brief else None)
        if only.matches is not None and not only.matches(request):
            return None
        response = await service.brief_response(request)
    except RequestNotFound:
        return None
    except DamagedRecord as error:
        return error
    if response is not None:
        await service.markers.close(request, response)
        return None
    if has_process_ended(request.process):
        with suppress(HitlError):  # This process may have read-only access to the store.
            await service.end(request)
        return None
    return request


def _as_row(request: Request) -> Request:
    return request.brief(call=Form(request.question.answer_schema).proposed_call()[:_MAX_CALL_CHARACTERS])


async def closed_requests(
    service: Service, limit: int, only: InboxFilter
) -> AsyncGenerator[tuple[Request, Response], None]:
    """Reads closed questions and their outcomes, the latest first. Both are shortened for a list."""
    request_ids: list[str] = []
    seen = 0
    scope = ALL_RUNS if only.own else only.scope
    async with aclosing(service.store.paths(f"{_CLOSED}/{scope}")) as paths:
        async for path in paths:
            seen += 1
            request_id = only.request_id(path.rpartition("/")[2])
            if request_id is not None and request_id not in request_ids:
                request_ids.append(request_id)
            if len(request_ids) == limit or seen == _MAX_CLOSED_NAMES:
                break

    async def read(request_id: str) -> tuple[Request, Response] | None:
        with suppress(RequestNotFound, DamagedRecord):
            request = await service.request(request_id)
            response = await service.brief_response(request, summarize=True)
            return None if response is None else (request.brief(), response)
        return None

    for first in range(0, len(request_ids), _ANSWERS_AT_ONCE):
        for found in await asyncio.gather(*map(read, request_ids[first : first + _ANSWERS_AT_ONCE])):
            if found is not None:
                yield found


async def _batches(items: AsyncIterator[str], size: int) -> AsyncIterator[list[str]]:
    batch: list[str] = []
    async for item in items:
        batch.append(item)
        if len(batch) == size:
            yield batch
            batch = []
    if batch:
        yield batch


def _open_path(request: Request) -> str:
    return f"{_OPEN}/{_timestamp(request.deadline or _NO_DEADLINE)}-{request.origin.run_id()}-{request.request_id}"


def _closed_path(scope: str, request: Request, response: Response) -> str:
    # Stores list names in order, so the latest one needs the lowest number.
    milliseconds = _LAST_MILLISECOND - int(response.responded_at.timestamp() * 1000)
    return f"{_CLOSED}/{scope}/{milliseconds:014}-{request.origin.run_id()}-{request.request_id}"


def _timestamp(moment: datetime) -> str:
    return moment.astimezone(timezone.utc).strftime("%Y%m%dT%H%M%S.%fZ")


# Notifications

_MESSAGE_SCOPE = "message-"


def delivery_path(request: Request, recipient: str, kind: str) -> str:
    return f"deliveries/{request.request_id}/{recipient}.{kind}.json"


async def read_delivery(store: Store, path: str) -> Delivery | None:
    with suppress(DamagedRecord):  # A second message is better than none.
        return await store.read_expected(path, Delivery)
    return None


async def deliveries_of(store: Store, request: Request) -> list[Delivery]:
    """The deliveries of a question, the oldest first."""
    found = [await read_delivery(store, path) async for path in store.paths(f"deliveries/{request.request_id}")]
    return sorted(filter(None, found), key=lambda delivery: delivery.attempted_at)


async def create_message_scope(store: Store, requests: Iterable[Request]) -> str:
    """Returns the scope of an inbox with only these questions. Their run may have others, for other people."""
    request_ids = tuple(sorted(request.request_id for request in requests))
    scope = _MESSAGE_SCOPE + hashlib.sha256("".join(request_ids).encode()).hexdigest()[:26]
    await store.create(f"messages/{scope}.json", Message(nonce=new_nonce(), request_ids=request_ids))
    return scope


async def requests_in_message(store: Store, scope: str) -> frozenset[str]:
    """The IDs of the questions in the inbox of a message. Empty for other inboxes."""
    message = await store.read(f"messages/{scope}.json", Message) if scope.startswith(_MESSAGE_SCOPE) else None
    return frozenset(() if message is None else message.request_ids)
