"""Runs the app, either inside a script or as a separate process."""

from __future__ import annotations

import asyncio
import gc
import logging
import math
import os
import secrets
import signal
import socket
import struct
import sys
import threading
import time
from collections import Counter, defaultdict, deque
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import cache, cached_property
from typing import Any

import uvicorn
from starlette.requests import Request as HttpRequest
from starlette.responses import JSONResponse
from starlette.responses import Response as HttpResponse
from starlette.routing import Mount, Route, Router
from starlette.types import ASGIApp
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle
from uvicorn.server import ServerState

from .._core.concurrency import in_thread, run_sync
from .._core.memory import MemoryGrowth, tune_allocator
from .._core.settings import Settings
from .._events.service import Service
from .._flyte.runs import EndedRuns
from ..errors import AppUnavailable, HitlError
from .api import Health
from .application import HeadersMiddleware, create_app
from .ports import LOOPBACK, MAX_WAITING_CONNECTIONS
from .problems import ErrorsMiddleware
from .rendering import StaticFiles, load_templates
from .sockets import ESTABLISHED, ForgeryCheck, extra_packets, owner_of
from .state import ANYONE, MAX_TOTAL_HEAD_PARTS, READINESS_CHECKS, Proofs, max_connections, running_servers

if sys.platform == "linux":
    import fcntl
    import termios

logger = logging.getLogger("flyteplugins.hitl.app")

_CONFIRMATION_SECONDS = 3.0  # How long a finished script waits for browsers to load the confirmation.
_ABORT_SECONDS = 10.0  # How long requests may delay the end of a script.
_SHUTDOWN_SECONDS = 8  # For open requests. Kubernetes and Docker kill a process after 10 seconds or more.

SILENT_SECONDS = 15.0
"""A client that sends and reads nothing is disconnected after one or two of these periods."""

_READING_PERIODS = 8  # A proxy may buffer megabytes of a download, and seems silent while a slow client reads them.

_MAX_HEAD_BYTES = 64 * 1024
_MAX_ADDRESS_BYTES = 8 * 1024  # As in nginx. A waiting request keeps several decoded copies.
_MAX_HEAD_PARTS = 500  # Headers, cookies, path segments and query parameters. Each takes 200 bytes or more.
_USUAL_HEAD_PARTS = 64
_ESCAPES_PER_PART = 4  # Escaped characters in addresses and headers count too, because they are slow to decode.

_READ_BYTES = 32 * 1024  # Each waiting request keeps its last read in memory. asyncio would read 256 KiB.

_UNSENT_BYTES = 128 * 1024  # The kernel's buffers count toward the process's memory limit.
_LINUX_NOTSENT_LOWAT = 25  # conda-forge's Python has no `socket.TCP_NOTSENT_LOWAT`.
_MIN_SEGMENT_BYTES = 500  # A client can make Linux split a full buffer into segments, and each takes about 1 KiB.

_FREE_CHUNKS = 1_000
_MIN_CHUNK_BYTES = 256  # On average, after the free ones. Tiny chunks would keep the event loop busy.


class _State(ServerState):
    was_active = False  # Whether a client has connected, sent data or had a request running since the last tick.

    def __init__(self) -> None:
        super().__init__()
        self.forgery_check = ForgeryCheck()


class Connection(HttpToolsProtocol):
    """Disconnects silent clients. With too many connections, it starts with the owner who has the most.

    uvicorn itself only limits how long a connection is idle after a reply, and accepts headers of any size.
    """

    server_state: _State
    active_at = made_at = requested_at = 0.0
    held_parts = 0  # In the head of the last request, which stays in memory until the next request.
    _head_bytes = 0
    _parsed_bytes = 0  # One read may bring the end of a long head, and reset `_head_bytes`.
    _head_parts = 0.0
    _chunks_left = 0.0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.active_at = self.made_at = time.monotonic()
        self.server_state.was_active = True
        transport.max_size = _READ_BYTES  # type: ignore[attr-defined]
        connection = transport.get_extra_info("socket")
        with suppress(AttributeError, OSError):  # Not all systems have these options.
            if self._is_local():  # This also limits data in flight, which would slow down distant clients.
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _UNSENT_BYTES)
            # Otherwise, the kernel buffers megabytes, and a client that reads them slowly seems silent.
            option = _LINUX_NOTSENT_LOWAT if sys.platform == "linux" else socket.TCP_NOTSENT_LOWAT
            connection.setsockopt(socket.IPPROTO_TCP, option, _UNSENT_BYTES)
            segment_bytes = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG)
            if sys.platform == "linux" and self._is_local() and segment_bytes < _MIN_SEGMENT_BYTES:
                transport.abort()
        if self.server_state.forgery_check.is_suspect(connection):
            transport.abort()
        self._check = self.loop.call_later(SILENT_SECONDS, self._abort_if_silent)
        if len(self.connections) > max_connections():
            self._make_room()

    def connection_lost(self, exc: Exception | None) -> None:
        self._check.cancel()
        if self.timeout_keep_alive_task is not None:
            # After a reset, uvicorn leaves this timer running, which keeps the last request in memory.
            self.timeout_keep_alive_task.cancel()
        self._request_state()["has_hung_up"] = True
        self._reset_if_anonymous()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        self.active_at = time.monotonic()
        self.server_state.was_active = True
        self._head_bytes += len(data)
        super().data_received(data)
        if self._head_bytes > _MAX_HEAD_BYTES and not self.transport.is_closing():
            self.send_400_response("The request headers are too large.")

    def on_message_begin(self) -> None:
        if not self.has_replied() or self._has_unacknowledged_data():
            # Browsers don't send a request until the previous one has a reply.
            raise ValueError("pipelined request")
        self._check_packets()  # Check early, too: a packet that is lost later would hide a forged one.
        self._parsed_bytes, self._head_parts, self._chunks_left = 0, 0, _FREE_CHUNKS
        # Collect the headers in one buffer. Separate objects would let slow clients fragment the heap.
        self._header_buffer = bytearray()
        super().on_message_begin()

    def _has_unacknowledged_data(self) -> bool:
        """Whether the kernel still holds part of a reply. A request acknowledges all that its client has received.

        If replies could pile up there, a client could make Linux split them into packets that take megabytes.
        """
        if sys.platform == "linux":
            with suppress(OSError):
                return any(fcntl.ioctl(self.transport.get_extra_info("socket"), termios.TIOCOUTQ, bytes(4)))
        return False

    def on_url(self, url: bytes) -> None:
        self._count(len(url), url.count(b"&") + url.count(b"/") + url.count(b"%") / _ESCAPES_PER_PART)
        super().on_url(url)
        if len(self.url) > _MAX_ADDRESS_BYTES:
            raise ValueError("the address is too long")

    def on_header(self, name: bytes, value: bytes) -> None:
        if name.lower() == b"cookie":  # Our cookie has no escapes, and decoding them can be slow (CVE-2024-7592).
            value = value.replace(b"\\", b"_")
        self._count(len(name) + len(value), _parts_of_header(name.lower(), value))
        # Not trailers. A proxy may pass them on, although it removes a client's own identity header.
        cycle: RequestResponseCycle | None = self.cycle
        if cycle is None or cycle.scope is not self.scope:
            self._header_buffer += b"%b\0%b\0" % (name, value)  # The parser rejects null bytes in both.

    def _count(self, size: int, parts: float) -> None:
        self._parsed_bytes += size
        self._head_parts += parts
        if self._head_parts > _MAX_HEAD_PARTS or self._parsed_bytes > _MAX_HEAD_BYTES:
            raise ValueError("too many or too long headers, cookies or query parameters")

    def on_headers_complete(self) -> None:
        self._head_bytes, self.requested_at = 0, time.monotonic()
        self.held_parts = self.scope["state"]["head_parts"] = math.ceil(self._head_parts)
        parts = bytes(self._header_buffer).split(b"\0")[:-1]
        self._header_buffer.clear()
        for name, value in zip(parts[::2], parts[1::2], strict=True):
            super().on_header(name, value)
        is_upgrade, headers = self.parser.should_upgrade(), dict(self.headers)
        if is_upgrade and (b"transfer-encoding" in headers or headers.get(b"content-length", b"").strip(b" \t0")):
            # The parser skips the body, so an upload would be stored empty.
            self.send_400_response("A request with a body can't have an Upgrade header. Send it without that header.")
            raise ValueError("an upgrade with a body")
        super().on_headers_complete()
        if is_upgrade or b"expect" in headers:
            # A proxy may disagree on where the next request starts, and pass on one that it has never checked.
            self.cycle.keep_alive = False

    def on_chunk_header(self) -> None:
        self._chunks_left -= 1
        if self._chunks_left < 0:
            self.send_400_response(f"The body has too many chunks. Send at least {_MIN_CHUNK_BYTES} bytes in each.")
            raise ValueError("too many chunks")

    def on_body(self, body: bytes) -> None:
        self._chunks_left = min(self._chunks_left + len(body) / _MIN_CHUNK_BYTES, _FREE_CHUNKS)
        self._head_bytes = 0
        super().on_body(body)

    def on_message_complete(self) -> None:
        if self._check_packets() < 0:  # The lost packet would hide a forged one in the next request.
            self.shutdown()
        super().on_message_complete()

    def _check_packets(self) -> int:
        """Aborts the connection if it has received a forged packet. Otherwise, returns its `extra_packets`."""
        if (extra := extra_packets(self.transport.get_extra_info("socket"))) > 0:
            if not self.has_replied():
                self.cycle.disconnected = True  # So that the route gets no body, and can't reply.
            self.transport.abort()
            raise ValueError("a forged packet")
        return extra

    def pause_writing(self) -> None:
        self._discard_on_close(True)
        super().pause_writing()

    def resume_writing(self) -> None:
        self.active_at = time.monotonic()
        self._discard_on_close(False)
        super().resume_writing()

    def _discard_on_close(self, is_on: bool) -> None:
        """Linux keeps a stalled download for minutes after the app stops, so a restart couldn't reserve the port."""
        if sys.platform == "linux":
            linger = struct.pack("ii", is_on, 0)
            with suppress(OSError):  # The connection may be closed already.
                self.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)

    def _reset_if_anonymous(self) -> None:
        """Resets the connection of a local client without credentials.

        After a normal close, a client can make Linux keep the socket and its buffers for minutes. So other users could
        exhaust the process's memory. Replies to such clients fit in a default receive buffer, so they arrive whole.
        """
        cycle: RequestResponseCycle | None = self.cycle
        owner = cycle.scope["state"].get("last_owner", ANYONE) if cycle else ANYONE
        if self._is_local() and owner in (ANYONE, READINESS_CHECKS):
            self._discard_on_close(True)
            with suppress(OSError):  # Before the reset, so the client sees the end of the stream instead of an error.
                self.transport.get_extra_info("socket").shutdown(socket.SHUT_WR)

    def _is_local(self) -> bool:
        # Check the server's address, because a local client can send from any address of the machine.
        return self.server is not None and self.server[0].startswith(("127.", "::1"))

    @cached_property
    def user(self) -> int | None:
        """The user who runs the client, if it's on this machine and Linux says who it is."""
        if sys.platform != "linux" or self.client is None or self.server is None or self.server[0] != LOOPBACK:
            return None
        return owner_of(self.client, (LOOPBACK, self.server[1] or 0), ESTABLISHED)

    @cached_property
    def is_from_this_user(self) -> bool:
        return self.user is not None and self.user == os.getuid()

    def has_replied(self) -> bool:
        cycle: RequestResponseCycle | None = self.cycle
        return cycle is None or cycle.response_complete

    def _request_state(self) -> dict[str, Any]:
        """What routes see as `state` of the current request."""
        return {} if self.has_replied() else self.cycle.scope["state"]

    def owner(self) -> str | None:
        """The owner of the current request, from when a route admits it until its reply is sent."""
        cycle: RequestResponseCycle | None = self.cycle
        state = cycle.scope["state"] if cycle and self.transport.get_write_buffer_size() else self._request_state()
        return state.get("last_owner")

    def is_waiting(self) -> bool:
        """Whether the client has to act next: to send its request, or to read the reply."""
        if self.flow.write_paused or self.has_replied():
            return True
        return self.cycle.more_body and not self.flow.read_paused

    def is_gone(self) -> bool:
        """Whether the event loop is about to remove it. A closed connection stays while it has unsent data."""
        return self.transport.is_closing() and not self.transport.get_write_buffer_size()

    def _abort_if_silent(self) -> None:
        if not self.is_waiting():
            self.active_at = time.monotonic()
        elif time.monotonic() - self.active_at >= SILENT_SECONDS * (_READING_PERIODS if self.flow.write_paused else 1):
            self.transport.abort()
            return
        self._check = self.loop.call_later(SILENT_SECONDS, self._abort_if_silent)

    def _make_room(self) -> None:
        """Closes an idle connection or one without credentials. If there is none, closes this one."""
        ours = (each for each in self.connections if isinstance(each, Connection))
        others = [each for each in ours if each is not self and not each.is_gone()]
        if len(others) < max_connections():
            return
        _warn_of_many_connections()
        # Also requests that no route has admitted yet. Otherwise, a burst of them would leave only uploads to close.
        closable = [each for each in others if each.is_waiting() or each.owner() in (None, ANYONE)]
        # A new connection has no owner yet. So count this user's separately, or another user could push them out.
        counts = Counter((each.owner(), each.is_from_this_user) for each in closable)
        # Only a tiebreaker, because one person may control several accounts.
        by_user = Counter((each.owner(), each.user) for each in closable)

        def rank(each: Connection) -> tuple[int, int, float]:
            # Without an owner, the oldest goes first. Otherwise, anyone could stay active to push out new ones.
            since = each.active_at if each.owner() else each.made_at
            return -counts[each.owner(), each.is_from_this_user], -by_user[each.owner(), each.user], since

        min(closable, default=self, key=rank).transport.abort()


def _parts_of_header(name: bytes, value: bytes) -> float:
    """What a header counts as, by how much work it is to parse."""
    if name == b"dictionary-id":  # Another program on this port can make a browser send any, and it's never parsed.
        return 1
    commas = value.count(b",") if name == b"connection" else 0
    return 1 + value.count(b";") + commas + value.count(b"\\") / _ESCAPES_PER_PART


@cache
def _warn_of_many_connections() -> None:
    """Logs this once, so that a client can't flood the log."""
    logger.warning(
        "There are more than %d connections. Closing idle ones and ones without credentials.", max_connections()
    )


class _Server(uvicorn.Server):
    _log_level = logging.NOTSET

    def __init__(self, app: ASGIApp) -> None:
        config = uvicorn.Config(
            app,
            log_config=None,
            access_log=False,  # Addresses contain tokens.
            lifespan="off",
            loop="asyncio",  # Even if uvloop is installed, because its reads can't be limited.
            server_header=False,
            timeout_graceful_shutdown=_SHUTDOWN_SECONDS,
            # Clients such as httpx reuse a connection for 5 seconds, which is just when uvicorn would close it.
            timeout_keep_alive=math.ceil(SILENT_SECONDS),
            proxy_headers=False,
            http=Connection,
            ws="none",
            # Requests that wait for the signing key have no owner yet, and keep running after their clients hang up.
            limit_concurrency=2 * max_connections(),
            # asyncio accepts this many connections at once, before it can close any of them.
            backlog=max_connections() // 16,
        )
        super().__init__(config)
        self._growth = MemoryGrowth()  # Jinja leaves the values of a page in reference cycles.
        self.server_state: _State = _State()

    async def serve(self, sockets: list[socket.socket] | None = None) -> None:
        thread = threading.get_ident()

        def is_relevant(record: logging.LogRecord) -> bool:
            # Warnings are about bad requests, so anyone could flood the log with them.
            is_noise = record.levelno == logging.WARNING or record.levelno < self._log_level
            return record.thread != thread or not is_noise

        with ExitStack() as filters:
            running_servers.add(self)
            filters.callback(running_servers.remove, self)
            for log in map(logging.getLogger, ("uvicorn.error", "uvicorn.asgi", "python_multipart.multipart")):
                log.addFilter(is_relevant)
                filters.callback(log.removeFilter, is_relevant)
            await super().serve(sockets)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup(sockets)
        for listener in sockets or ():
            listener.listen(MAX_WAITING_CONNECTIONS)  # asyncio has also made `backlog` the length of this queue.
        self._loading = asyncio.create_task(in_thread(load_templates))

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        await super().shutdown(sockets)
        # Otherwise, connections with an unread reply would keep the port after the app has stopped.
        for connection in tuple(self.server_state.connections):
            connection.transport.abort()
        await asyncio.sleep(0)

    def _limit_held_parts(self) -> None:
        """Closes waiting connections if they have too many headers, which clients could use to fragment the heap.

        It starts with the owner who holds the most, so that nobody can push out the requests of others.
        """

        def rank(each: Connection) -> tuple[bool, bool, float]:
            # Close requests with unusually many headers first, then idle connections, then the oldest requests.
            return each.held_parts <= _USUAL_HEAD_PARTS, not each.has_replied(), each.requested_at

        ours = (each for each in self.server_state.connections if isinstance(each, Connection) and not each.is_gone())
        closable: defaultdict[str | None, deque[Connection]] = defaultdict(deque)
        held: Counter[str | None] = Counter()
        for each in sorted(ours, key=rank):
            if each.held_parts and (each.is_waiting() or each.owner() == ANYONE):
                closable[each.owner()].append(each)
                held[each.owner()] += each.held_parts
        while held.total() > MAX_TOTAL_HEAD_PARTS:
            [(owner, _)] = held.most_common(1)
            connection = closable[owner].popleft()
            held[owner] -= connection.held_parts
            connection.transport.abort()

    async def on_tick(self, counter: int) -> bool:
        # The script may have raised its limit for open files.
        self.config.limit_concurrency = max(self.config.limit_concurrency or 0, 2 * max_connections())
        # Another app may have started, which makes this one's share smaller.
        ours = [each for each in self.server_state.connections if isinstance(each, Connection) and not each.is_gone()]
        if (excess := len(ours) - max_connections()) > 0:
            closable = [each for each in ours if each.owner() == ANYONE or (each.is_waiting() and each.owner() is None)]
            for each in sorted(closable, key=lambda each: each.active_at)[:excess]:
                each.transport.abort()
        self._limit_held_parts()
        # If no client was active, the growth came from the script, not the app.
        state = self.server_state
        self._growth.check(is_from_clients=state.was_active or bool(state.tasks))
        state.was_active = bool(state.tasks)
        return await super().on_tick(counter)


class _StandaloneServer(_Server):
    """The server of a process that only runs the app, and can be tuned for it."""

    def __init__(self, app: ASGIApp, service: Service | None = None, proofs: Proofs | None = None) -> None:
        super().__init__(app)
        self._service = service
        self._proofs = proofs

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        if self._proofs is not None:
            self._proofs.have_ended = True
            await asyncio.sleep(self._proofs.seconds_to_linger())
        await super().shutdown(sockets)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        tune_allocator()  # This halves the app's memory.
        threading.stack_size(4 * 1024 * 1024)  # Half the default. Python 3.13 needs 3 MB for deeply nested JSON.
        # After each system call, the event loop waits this long for a busy thread. The default is 5 ms.
        sys.setswitchinterval(0.0005)
        # Otherwise, collections take most of the time of parsing JSON, which blocks all threads.
        gc.set_threshold(100_000)
        gc.freeze()  # Otherwise, each collection would go through all imported libraries.
        await super().startup(sockets)
        if self._service is not None:
            self._check = asyncio.create_task(self._check_store(self._service))

    async def _check_store(self, service: Service) -> None:
        """Logs whether the store works, so that operators notice problems before users do."""
        try:
            await service.links()
        except HitlError as error:
            logger.error("%s The app keeps running and tries again with each request.", error)
        else:
            logger.info("The app shows the questions in %s.", service.store.url)
            with suppress(HitlError):  # Sync the clock now, because an inbox gives up too soon on a slow store.
                await service.now(is_required=True)


class EmbeddedServer(_Server):
    """The server of an `EmbeddedApp`.

    Args:
        is_stopped: Stops the server, after everyone whose answer was accepted has seen the page that says so.
        on_contact: Called in a thread when someone first connects, and then at most once a second.
    """

    _log_level = logging.ERROR  # The script's log doesn't need to say that this server starts and stops.

    def __init__(
        self, service: Service, settings: Settings, is_stopped: threading.Event, on_contact: Callable[[], None]
    ) -> None:
        # Nobody signs in here, so a header with a name would come from the client itself.
        app = create_app(service, settings=replace(settings, identity_header=None), is_local=True)
        super().__init__(app)
        self._unconfirmed: set[str] = app.state.hitl.unconfirmed
        self._proofs: Proofs = app.state.hitl.proofs
        self._is_stopped = is_stopped
        self._on_contact = on_contact
        self._contact_at, self._contacts = -math.inf, 0
        self._stop_at = self._proofs_end_at = math.inf

    async def on_tick(self, counter: int) -> bool:
        # Any connection counts, because another user's flood can hold up a browser's request.
        is_contacted = self.server_state.connections or self.server_state.total_requests > self._contacts
        if is_contacted and time.monotonic() > self._contact_at + 1:
            self._contact_at, self._contacts = time.monotonic(), self.server_state.total_requests
            await in_thread(self._on_contact)
        if self._is_stopped.is_set():
            if self._proofs_end_at == math.inf:  # Anyone can keep a request running until the app aborts it.
                self._proofs_end_at = time.monotonic() + 2 * _CONFIRMATION_SECONDS
                asyncio.get_running_loop().call_later(_ABORT_SECONDS, self._abort)
            self._proofs.have_ended |= time.monotonic() >= self._proofs_end_at
            # A request that is still running may be the answer that ended the script.
            if self.server_state.tasks:
                self._stop_at = math.inf
            else:
                self._stop_at = min(self._stop_at, time.monotonic() + _CONFIRMATION_SECONDS)
                self._proofs.have_ended |= not self._unconfirmed or time.monotonic() >= self._stop_at
                self.should_exit = self._proofs.have_ended and not self._proofs.seconds_to_linger()
        return await super().on_tick(counter)

    def _abort(self) -> None:
        """Stops now. A request that is still running while Python exits could crash the process."""
        self.should_exit = self.force_exit = True
        for server in self.servers:
            server.close()
        for connection in tuple(self.server_state.connections):
            connection.transport.abort()

    def run(self, sockets: list[socket.socket] | None = None) -> None:
        run_sync(self.serve(sockets=sockets))


def serve(
    service: Service | None,
    settings: Settings,
    listener: socket.socket,
    on_listening: Callable[[], None],
    *,
    is_local: bool,
) -> None:
    """Runs the app in this process until SIGTERM or SIGINT, then finishes open requests.

    Args:
        service: `None` runs an app that explains how to configure a store.
        on_listening: Called once the app accepts connections and handles signals.
        is_local: Whether it listens on 127.0.0.1.
    """
    if service is None:
        server = _StandaloneServer(_app_without_store())
    else:
        app = create_app(service, settings=settings, ended_runs=EndedRuns(service), is_local=is_local)
        server = _StandaloneServer(app, service, app.state.hitl.proofs if is_local else None)

    def stop(*_: object) -> None:
        server.should_exit = True

    # uvicorn would miss signals that come before it has started. After it has stopped, it re-raises the ones it got.
    before = {number: signal.signal(number, stop) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        on_listening()
        server.run(sockets=[listener])
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def _app_without_store() -> ASGIApp:
    health = Health(instance=secrets.token_hex(8))

    async def show_health(_: HttpRequest) -> HttpResponse:
        return JSONResponse(health.model_dump())

    async def explain(_: HttpRequest) -> HttpResponse:
        raise AppUnavailable(
            "This app has no store to read questions from. Set FLYTE_HITL_STORE where the app is deployed, and "
            "redeploy it. You can also ignore this app: each task that asks a question starts one with the right store."
        )

    routes = [
        Route("/health", show_health),
        Mount("/static", StaticFiles()),
        Route("/{path:path}", explain, methods=["GET", "POST"]),
    ]
    return HeadersMiddleware(ErrorsMiddleware(Router(routes)))
