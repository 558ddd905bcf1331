"""The inbox: all questions of a run or store that are waiting for an answer, on one page."""

from __future__ import annotations

import asyncio
import hashlib
import secrets
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Annotated, NamedTuple, TypeVar
from urllib.parse import urlencode

from fastapi import APIRouter, Query
from pydantic import BaseModel
from starlette.requests import HTTPConnection
from starlette.requests import Request as HttpRequest
from starlette.responses import HTMLResponse, JSONResponse, RedirectResponse

from .._core.concurrency import with_timeout
from .._core.types import SEALED
from .._core.version import __version__
from .._events.inbox import InboxFilter, closed_requests, open_ids, open_requests, requests_in_message
from .._events.links import ALL_RUNS, STATE, Links, derive_key, is_derived_key
from .._storage.records import Request, Response
from ..errors import AccessDenied, DamagedRecord, RequestNotFound, StoreError
from .bodies import Access
from .rendering import base_of, markup, render
from .state import PROOF_SECONDS, admit, proof_key_of_app, proof_of_app, responder_of, state_of, take_turn, turn

router = APIRouter(default_response_class=HTMLResponse)

_PER_PAGE = 25
_MAX_CLOSED = 100
_MAX_WORDS = 20
_MAX_QUERY_CHARACTERS = 300  # Valid ones are shorter. Each button of a form repeats the query.
_SEARCH_FROM = 10  # The page has a search and filters if there are this many questions.

_NEXT_SECONDS = 0.5
"""How long to wait for the workflow's next question after an answer, before showing an empty inbox."""

_COOKIE = "flyte-hitl-browser"
"""A random value that encrypts the inbox's key in links to questions, because people copy and share those.

It isn't the key itself, because browsers send a cookie to all ports of a host.
"""

Reply = TypeVar("Reply", HTMLResponse, RedirectResponse)

Key = Annotated[str | None, Query(description="The key of the inbox, from its link.")]
RequestId = Annotated[str | None, Query(description="The ID of a question in the inbox.")]


@dataclass(frozen=True, kw_only=True)
class Inbox:
    """An inbox that the reader may see.

    Attributes:
        key: The key in its links, or `all` for people who are signed in.
        only: Selects its questions.
        later: The last question that the reader wants to answer later. The earlier ones are skipped, too.
        answered: The question that the reader has just answered, and its `Service.brief_response`.
    """

    key: str
    only: InboxFilter
    later: Request | None = None
    answered: tuple[Request, Response] | None = None

    @property
    def query(self) -> str:
        return urlencode({"inbox": self.key})


class Search(NamedTuple):
    """What the reader is looking for: words, a run and a task. Each may be empty."""

    q: str
    run: str
    task: str

    def matches(self, request: Request) -> bool:
        origin, question = request.origin, request.question
        names = question.name, origin.project, origin.domain, origin.run, request.task
        text = "\n".join((*names, question.prompt)).lower()
        has_words = all(word in text for word in self.q.lower().split()[:_MAX_WORDS])
        return has_words and self.run in ("", origin.run) and self.task in ("", request.task)


class InboxState(BaseModel):
    """The reply to the script of an open inbox."""

    proof: str
    version: str


def _given_key(connection: HTTPConnection) -> str | None:
    """The key of the inbox in an address, unless it was encrypted for another browser."""
    key = connection.query_params.get("inbox")
    if key is None or not key.startswith(SEALED):
        return key
    with suppress(KeyError, DamagedRecord):
        return Links(connection.cookies[_COOKIE]).decrypt("inbox", key)
    return None


def _private_query(connection: HTTPConnection, key: str) -> str:
    """A query that only opens the inbox in this browser. Send it `_with_cookie`."""
    secret = connection.cookies[_COOKIE] = connection.cookies.get(_COOKIE) or secrets.token_urlsafe(32)
    return urlencode({"inbox": Links(secret).encrypt("inbox", key)})


def _with_cookie(connection: HTTPConnection, reply: Reply) -> Reply:
    reply.set_cookie(_COOKIE, connection.cookies[_COOKIE], httponly=True)
    return reply


def inbox_query(connection: HTTPConnection) -> str:
    """The query that links a page back to the inbox it was opened from. Begins with `&` if not empty."""
    if _given_key(connection) is None:
        return ""
    given = connection.query_params
    query = "".join(f"&{urlencode({name: given[name]})}" for name in ("inbox", "later") if name in given)
    return query if len(query) <= _MAX_QUERY_CHARACTERS else ""


def to_next_question(connection: HTTPConnection, answered: str) -> RedirectResponse:
    """Redirects to the next question of the inbox, whose page confirms the answer to the one with this ID."""
    query = urlencode({"answered": answered}) + inbox_query(connection)
    return RedirectResponse(f"{base_of(connection)}next?{query}", status_code=303)


async def current_inbox(connection: HTTPConnection) -> Inbox | None:
    """Returns the inbox that a page belongs to, or `None` if it was opened without one.

    Raises:
        AccessDenied: The key is wrong, or the person has to sign in.
    """
    state, given = state_of(connection), connection.query_params
    key = _given_key(connection)
    if state.settings.identity_header is not None and key in (None, ALL_RUNS):
        admit(connection, f"inbox of {responder_of(connection)}")
        key, only = ALL_RUNS, InboxFilter(is_brief=True)
    elif key is None:
        return None
    else:
        only = await _filter_for_scope(connection, (await state.service.links()).inbox_scope(key))
    if "later" not in given and "answered" not in given:
        return Inbox(key=key, only=only)
    async with turn(connection, state.limits.listings):
        later = await _request(connection, only, given.get("later"))
        answered = await _request(connection, only, given.get("answered"))
        response = None if answered is None else await state.service.brief_response(answered, summarize=True)
    summary = None if answered is None or response is None else (answered.brief(), response)
    return Inbox(key=key, only=only, later=later and later.brief(), answered=summary)


async def _filter_for_scope(connection: HTTPConnection, scope: str) -> InboxFilter:
    admit(connection, scope)
    service = state_of(connection).service
    async with turn(connection, state_of(connection).limits.listings):
        own = await requests_in_message(service.store, scope) or await service.markers.keyed(scope)
    return InboxFilter(scope=scope, own=own, is_brief=True)


async def _request(connection: HTTPConnection, only: InboxFilter, request_id: str | None) -> Request | None:
    """Reads a question if it is in the inbox."""
    if request_id is None:
        return None
    try:
        request = await state_of(connection).service.request(request_id)
    except RequestNotFound:
        return None
    return request if only.includes(request.origin.run_id(), request_id) else None


@router.get("/", summary="Show the inbox")
async def home(
    http_request: HttpRequest,
    inbox: Key = None,
    q: Annotated[str, Query(description="Only show questions that contain these words.")] = "",
    run: Annotated[str, Query(description="Only show questions of this run.")] = "",
    task: Annotated[str, Query(description="Only show questions of this task.")] = "",
    after: Annotated[RequestId, Query(description="Only show questions after this one.")] = None,
    closed: Annotated[bool, Query(description="Show closed questions instead.")] = False,
    wait: Annotated[bool, Query(description="Open the next question as soon as it arrives.")] = False,
) -> HTMLResponse:
    """Lists the questions that are waiting for an answer. Without a key, explains what this app is."""
    current = await current_inbox(http_request)
    if current is None:
        return HTMLResponse(markup(http_request, "home.html", version=__version__))
    state = state_of(http_request)
    answered = "" if current.answered is None else current.answered[0].request_id
    links = await state.service.links()
    key, search = links.inbox_key(current.only.scope), Search(q=q.strip(), run=run, task=task)
    more, version = 0, await _version(http_request, current.only)
    # Reading many answers takes time and memory, so inboxes take turns.
    await take_turn(http_request, state.limits.pages)
    rows: list[tuple[Request, Response | None]] = []
    if closed:
        async for request, response in closed_requests(state.service, _MAX_CLOSED, current.only):
            rows.append((request, response))
    else:
        last = await _request(http_request, current.only, after)
        only = replace(current.only, after=last, matches=search.matches if any(search) else None)
        found = await open_requests(state.service, _PER_PAGE, only)
        rows, more = [(each, None) for each in found.requests], found.more
        if state.ended_runs is not None:
            state.ended_runs.check_soon(*found.requests)
    reply = await render(
        http_request,
        "inbox.html",
        inbox=current,
        private_query=_private_query(http_request, current.key),
        rows=[(*row, links.token(row[0].request_id)) for row in rows],
        more=more,
        has_runs=current.only.scope == ALL_RUNS,
        search=search,
        is_filtered=any(search),
        is_first_page=after is None,
        is_full=len(rows) == _MAX_CLOSED,
        has_search=any(search) or len(rows) + more >= _SEARCH_FROM,
        is_closed=closed,
        opens_next=wait,
        version=version,
        state_query=urlencode({"scope": current.only.scope, "key": derive_key(key, STATE), "answered": answered}),
        proof_key=proof_key_of_app(key, http_request),
    )
    return _with_cookie(http_request, reply)


@router.get("/next", summary="Open the next question", status_code=303, response_class=RedirectResponse)
async def next_question(
    http_request: HttpRequest, inbox: Key = None, later: RequestId = None, answered: RequestId = None
) -> RedirectResponse:
    """Redirects to the next open question of an inbox, or to the inbox if there is none."""
    current = await current_inbox(http_request)
    if current is None:
        raise AccessDenied("This link doesn't open an inbox. Copy the whole link again.")
    state = state_of(http_request)
    only = replace(current.only, after=current.later)
    answered_query = f"&{urlencode({'answered': answered})}" if current.answered else ""
    deadline = asyncio.get_running_loop().time() + _NEXT_SECONDS
    while True:
        async with turn(http_request, state.limits.listings):
            found = await open_requests(state.service, 1, only)
        if found.requests:
            token = (await state.service.links()).token(found.requests[0].request_id)
            page = Access(request_id=found.requests[0].request_id, token=token).page
            page += f"&{_private_query(http_request, current.key)}{answered_query}"
            page += f"&later={current.later.request_id}" if current.later else ""
            return _with_cookie(http_request, RedirectResponse(base_of(http_request) + page, status_code=303))
        if not current.answered or asyncio.get_running_loop().time() > deadline:
            wait = "" if current.later else "&wait=true"  # Don't reopen the questions that were skipped.
            return RedirectResponse(f"{base_of(http_request)}?{current.query}{answered_query}{wait}", status_code=303)
        await asyncio.sleep(0.1)


@router.get("/inbox/state", include_in_schema=False, response_class=JSONResponse)
async def inbox_state(http_request: HttpRequest, scope: str = "", key: str = "", answered: str = "") -> InboxState:
    """Tells an open inbox whether it has changed, and proves that this app sent the page."""
    expected = (await state_of(http_request).service.links()).inbox_key(scope)
    if not is_derived_key(key, expected, STATE):
        raise AccessDenied("The key in this address doesn't match the inbox. Open the inbox's link again.")
    # Only now has the page that confirms the last answer loaded its styles and scripts.
    state_of(http_request).unconfirmed.discard(answered)

    async def read() -> str:
        return await _version(http_request, await _filter_for_scope(http_request, scope))

    version = ""  # The page needs the proof soon, even if the store is down.
    with suppress(StoreError, asyncio.TimeoutError):
        version = await with_timeout(PROOF_SECONDS, read())
    return InboxState(proof=proof_of_app(expected, http_request), version=version)


async def _version(connection: HTTPConnection, only: InboxFilter) -> str:
    """A hash that changes when a question is asked or closed."""
    async with turn(connection, state_of(connection).limits.listings):
        request_ids = [each async for each in open_ids(state_of(connection).service, only)]
    return hashlib.sha256("".join(request_ids).encode()).hexdigest()[:16]
