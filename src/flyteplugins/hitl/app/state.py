"""What all routes need: the app's state, the requested question, the responder, and limits on slow requests."""

from __future__ import annotations

import re
import secrets
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Annotated

from fastapi import Depends, Query
from pydantic import BeforeValidator, WithJsonSchema
from starlette.requests import HTTPConnection

from .._concurrency import Slots
from .._events.links import Credentials, is_derived_key, proof_on_port
from .._events.service import Service
from .._flyte.runs import EndedRuns
from .._settings import Settings
from .._storage.records import REQUEST_ID, Request
from ..errors import AccessDenied, HitlError

_MAX_NAME_CHARACTERS = 200

MAX_WAITING = 32
"""Requests of one kind for one question. Without a limit, they could take all connections."""

ANYONE = "anyone"
"""The queue that all requests without valid credentials share."""


@dataclass(frozen=True, kw_only=True)
class AppState:
    """The state of an app.

    Attributes:
        instance: An ID that `/health` returns, to distinguish this process from another one on the same port.
        ended_runs: Closes the questions of ended runs. `None` in the process of a workflow.
        unconfirmed: The questions with an accepted answer whose sender hasn't loaded the page that confirms it. A
            script on a laptop ends as soon as it has its answer, and the app with it, so the app waits for these first.
        start_codes: The keys of inboxes that a browser may open once, by their code.
        answers: Limits the answers that the app handles at a time. Questions take turns.
        reads: Limits the requests that have a stored answer in memory. Questions take turns.
        large_bodies: Limits requests that may take a second to validate.
        pages: Limits the pages that the app renders at a time. Some take a second or need 50 MB. Questions take turns.
    """

    service: Service
    settings: Settings
    start_codes: dict[str, str]
    instance: str = field(default_factory=lambda: secrets.token_hex(8))
    ended_runs: EndedRuns | None = None
    unconfirmed: set[str] = field(default_factory=set)
    answers: Slots = field(default_factory=lambda: Slots(4, MAX_WAITING))
    reads: Slots = field(default_factory=lambda: Slots(4, MAX_WAITING))
    large_bodies: Slots = field(default_factory=lambda: Slots(1))
    pages: Slots = field(default_factory=lambda: Slots(2, MAX_WAITING))


def state_of(connection: HTTPConnection) -> AppState:
    state = connection.app.state.hitl
    assert isinstance(state, AppState)  # noqa: S101
    return state


def responder_of(connection: HTTPConnection) -> str:
    """Names the person behind a request, to store with the answer."""
    header = state_of(connection).settings.identity_header
    if header is None:
        return "someone with the link"
    names = connection.headers.getlist(header)
    if len(names) != 1 or not names[0].strip():
        raise AccessDenied(
            "You aren't signed in, because this request didn't come through the app's sign-in proxy. Open the link at "
            "the app's public address. If that doesn't help, ask its operator to check FLYTE_HITL_IDENTITY_HEADER."
        )
    return names[0].strip()[:_MAX_NAME_CHARACTERS]


def _number(text: object) -> int | None:
    return int(text) if isinstance(text, str) and re.fullmatch(r"0|[1-9][0-9]{0,8}", text) else None


Number = Annotated[int | None, BeforeValidator(_number), WithJsonSchema({"type": "string"})]
"""A number in an address or a form. Anything else counts as `None`, so that a mistyped address still opens a page."""


Token = Annotated[str | None, Query(description="The token of the question's link.")]
ResponsePath = Annotated[str | None, Query(description="Accepted instead of `token`.")]
SubmissionNumber = Annotated[Number, Query(description="The number of an answer that the workflow validates.")]


async def queue_for(connection: HTTPConnection, request_id: str, credentials: Credentials) -> str:
    """The question's own queue if the credentials are valid, or else `ANYONE`. Only needs the cached signing key."""
    if REQUEST_ID.fullmatch(request_id):
        with suppress(HitlError):
            credentials.check(request_id, await state_of(connection).service.links())
            return request_id
    return ANYONE


async def take_turn(connection: HTTPConnection, queue: str) -> None:
    """Waits until the request may read a stored answer, which may be long."""
    await connection.scope[EXIT_STACK].enter_async_context(state_of(connection).reads.acquire(queue))


async def request_in_turn(connection: HTTPConnection, request_id: str, credentials: Credentials) -> Request:
    """Takes a turn, and then reads a question that the caller has access to."""
    await take_turn(connection, await queue_for(connection, request_id, credentials))
    return await state_of(connection).service.authorized_request(request_id, credentials)


async def _by_token(connection: HTTPConnection, request_id: str, token: Token = None) -> Request:
    return await request_in_turn(connection, request_id, Credentials(token=token))


async def _by_token_or_path(
    connection: HTTPConnection, request_id: str, token: Token = None, response_path: ResponsePath = None
) -> Request:
    credentials = Credentials(token=token, response_path=response_path)
    return await state_of(connection).service.authorized_request(request_id, credentials)


RequestByToken = Annotated[Request, Depends(_by_token)]
"""The request in the address, if the caller has the token of its link."""

RequestByTokenOrPath = Annotated[Request, Depends(_by_token_or_path)]
"""The request in the address, if the caller has the token of its link or its response path."""


EXIT_STACK = "flyteplugins.hitl.exit_stack"
"""The key in a request's scope of the `AsyncExitStack` that closes after the reply."""

HEAD_ONLY = "flyteplugins.hitl.head_only"
"""The key that is set for HEAD requests, so that routes can skip expensive bodies."""


FILES = "files"
"""The purpose of a key that only loads attachments."""


def proof_of_app(token: str, connection: HTTPConnection) -> str:
    """Proves to a page that it's talking to an app for this store."""
    _, port = connection.scope.get("server") or (None, None)
    return proof_on_port(token, port)


async def token_of_key(connection: HTTPConnection, request_id: str, key: str, purpose: str) -> str:
    """Checks a key and returns the token it was derived from."""
    token = (await state_of(connection).service.links()).token(request_id)
    if not is_derived_key(key, token, purpose):
        raise AccessDenied("The key in this address doesn't match the question. Open the question's link again.")
    return token
