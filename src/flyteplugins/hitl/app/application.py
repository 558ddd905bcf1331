"""Creates the FastAPI application, with its middleware."""

from __future__ import annotations

import os
from contextlib import ExitStack, suppress
from functools import cached_property
from io import BytesIO
from tempfile import TemporaryFile
from typing import IO, Any
from weakref import WeakKeyDictionary

from fastapi.applications import FastAPI
from fastapi.middleware.asyncexitstack import AsyncExitStackMiddleware
from starlette.requests import HTTPConnection
from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._core.concurrency import in_thread
from .._core.settings import Settings
from .._core.version import __version__
from .._events.service import Service
from .._flyte.runs import EndedRuns
from ..errors import TooManyRequests
from . import api, files, inbox, pages, reviews
from .problems import ERROR_RESPONSE, ErrorsMiddleware, problem_schemas
from .rendering import StaticFiles
from .state import ANYONE, EXIT_STACK, HEAD_ONLY, AppState, check_open_files, release_disk, reserve_disk

_DESCRIPTION = """
Answers the questions of workflows. Each question has a `request_id`. To see or answer it, send the token of its link or
its `response_path`. The report of the task shows both.

Errors are problem details (RFC 9457).
"""


def create_app(
    service: Service,
    *,
    settings: Settings | None = None,
    ended_runs: EndedRuns | None = None,
    is_local: bool = False,
) -> FastAPI:
    """Creates the app for a store.

    Args:
        ended_runs: Closes the questions of ended Flyte runs when someone opens them. `None` leaves them open.
        is_local: Whether the app listens on 127.0.0.1.
    """
    app = _App(
        title="Human-in-the-loop events for Flyte",
        version=__version__,
        description=_DESCRIPTION,
        responses=ERROR_RESPONSE,
        # These pages load scripts from another host. The schema itself is at /openapi.json.
        docs_url=None,
        redoc_url=None,
        # Such a redirect would send the token to an unencrypted address if a proxy handles HTTPS.
        redirect_slashes=False,
    )
    for module in (api, inbox, pages, files, reviews):
        app.include_router(module.router)
    app.include_router(pages.redirects)
    app.state.hitl = AppState(
        service=service,
        settings=settings or Settings.from_environment(),
        ended_runs=ended_runs,
        is_local=is_local,
    )
    app.mount("/static", StaticFiles(), name="static")
    return app


class _App(FastAPI):
    """FastAPI with our own middleware only, so that tracing services never get the tokens in addresses.

    OpenTelemetry replaces `fastapi.FastAPI`, and Sentry patches `Starlette.__call__`. This class uses neither.
    """

    @cached_property
    def _handler(self) -> ASGIApp:
        routes = AsyncExitStackMiddleware(ErrorsMiddleware(AsyncExitStackMiddleware(self.router)), EXIT_STACK)
        return BufferingMiddleware(HeadersMiddleware(routes))

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        scope["app"] = self
        scope.setdefault("state", {})
        handler = self._handler if scope["type"] == "http" else self.router
        await handler(scope, receive, send)

    def openapi(self) -> dict[str, Any]:
        document = super().openapi()
        document["components"]["schemas"].update(problem_schemas())
        return document


_POLICY = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; media-src 'self' blob: data:; "
    "connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)

SECURITY_HEADERS = {
    "Content-Security-Policy": _POLICY,
    "X-Content-Type-Options": "nosniff",
    "X-Frame-Options": "DENY",
    # Links contain tokens, which other sites must not see.
    "Referrer-Policy": "no-referrer",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Permissions-Policy": "camera=(), geolocation=(), microphone=(), payment=()",
    "X-Robots-Tag": "noindex, nofollow",
    "Cache-Control": "no-store",
}

_RAW_HEADERS = [(name.lower().encode(), value.encode()) for name, value in SECURITY_HEADERS.items()]


class HeadersMiddleware:
    """Adds security headers that the reply doesn't set itself, and handles HEAD as GET without the body."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        is_head = scope["method"] == "HEAD"
        inner = {**scope, "method": "GET", HEAD_ONLY: True} if is_head else scope

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = list(message.get("headers", ()))
                present = {name.lower() for name, _ in headers}
                message = {**message, "headers": headers + [each for each in _RAW_HEADERS if each[0] not in present]}
            elif is_head and message["type"] == "http.response.body":
                message = {**message, "body": b""}
            await send(message)

        await self._app(inner, receive, send_with_headers)


_MAX_BYTES_IN_MEMORY = 32 * 1024 * 1024
_DISK_FULL = "The app can't send this reply, because its disk for temporary files is full. Try again in a moment."

_PIECE_BYTES = 64 * 1024
"""uvicorn waits for the client after each piece of a reply."""


class BufferingMiddleware:
    """Sends replies after the app is done, except streams, so that slow clients don't tie up slots or memory."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self._in_memory: WeakKeyDictionary[IO[bytes], tuple[str, int]] = WeakKeyDictionary()  # Owners and sizes.

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        connection = HTTPConnection(scope)
        held: list[Message] = []
        long_body: IO[bytes] | None = None
        length, streamed = -1, 0

        async def flush() -> None:
            while held:
                await send(held.pop(0))

        async def hold(message: Message) -> None:
            held.append(message)

        # This must not refer to itself. That cycle would keep each request in memory until the next collection.
        async def buffer(message: Message) -> None:
            nonlocal long_body, length, streamed
            body = message.get("body", b"")
            if message["type"] == "http.response.start":
                length = int(dict(message["headers"]).get(b"content-length", -1))
            if message.get("more_body"):
                await flush()
                for piece in (body[start : start + _PIECE_BYTES] for start in range(0, len(body), _PIECE_BYTES)):
                    streamed += len(piece)
                    # The reply must end with its last byte, because the client may send its next request right away.
                    await send({**message, "body": piece, "more_body": streamed != length})
            elif 0 < streamed == length:
                pass  # The reply has ended already.
            elif len(body) <= _PIECE_BYTES:
                held.append(message)
            elif (long_body := await self._keep(connection, body)) is None:
                held.clear()
                await PlainTextResponse(_DISK_FULL, 503, SECURITY_HEADERS | {"Retry-After": "5"})(scope, receive, hold)

        try:
            await self._app(scope, receive, buffer)
            await flush()
            if long_body is not None:
                await _send_file(long_body, send)
        finally:
            release_disk(connection)

    async def _keep(self, connection: HTTPConnection, body: bytes) -> IO[bytes] | None:
        """Keeps a long reply on disk, or else in memory. Returns `None` if its owner has no room in either."""
        with suppress(OSError, TooManyRequests):
            check_open_files(connection)
            await reserve_disk(connection, len(body))
            return await in_thread(_temporary_file, body)
        owner = getattr(connection.state, "owner", ANYONE)
        kept = [entry for file, entry in self._in_memory.items() if not file.closed]
        if sum(size for each, size in kept if each == owner) >= _MAX_BYTES_IN_MEMORY - sum(size for _, size in kept):
            return None
        file = BytesIO(body)
        self._in_memory[file] = (owner, len(body))
        return file


def _temporary_file(content: bytes) -> IO[bytes]:
    with ExitStack() as on_error:
        file = on_error.enter_context(TemporaryFile())
        file.write(content)
        file.flush()
        on_error.pop_all()
    return file


async def _send_file(file: IO[bytes], send: Send) -> None:
    with file:
        size = file.seek(0, os.SEEK_END)
        file.seek(0)
        while file.tell() < size:
            piece = await in_thread(file.read, _PIECE_BYTES)
            await send({"type": "http.response.body", "body": piece, "more_body": file.tell() < size})
