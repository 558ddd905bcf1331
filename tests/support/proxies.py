"""HTTP proxies that cause network failures, or serve an app below a path.

The worst failure is a write that the store executes but whose reply is lost. Only a proxy can cause it reliably.
"""

from __future__ import annotations

import contextlib
import http.client
import os
import socket
import struct
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Literal
from urllib.parse import urlsplit

from tests.support.processes import LOOPBACK, free_port
from tests.support.stores import RunningStore

Headers = Mapping[str, str]
Match = Callable[[str, str, Headers], bool]

_SECONDS = 60.0


@dataclass(frozen=True)
class Fault:
    """A failure of one request."""

    kind: Literal["delay", "status", "reset", "drop_reply", "truncate", "hang"]
    seconds: float = 0.0
    code: int = 0
    body: bytes = b""

    @classmethod
    def delay(cls, seconds: float) -> Fault:
        """Forwards the request after a delay."""
        return cls("delay", seconds=seconds)

    @classmethod
    def status(cls, code: int, body: bytes = b"") -> Fault:
        """Replies with this status, without forwarding the request."""
        return cls("status", code=code, body=body)

    @classmethod
    def reset(cls) -> Fault:
        """Resets the connection, without forwarding the request."""
        return cls("reset")

    @classmethod
    def drop_reply(cls) -> Fault:
        """Forwards the request, and closes the connection instead of replying."""
        return cls("drop_reply")

    @classmethod
    def truncate(cls) -> Fault:
        """Forwards the request, sends half of the reply, and closes the connection."""
        return cls("truncate")

    @classmethod
    def hang(cls, seconds: float) -> Fault:
        """Sends nothing until `clear` or a timeout, and then closes the connection. Doesn't forward the request."""
        return cls("hang", seconds=seconds)


TRIES_PER_READ = 5
"""How many refusals in a row it takes to make one read of a record fail."""

NO_SUCH_KEY = Fault.status(404, b"<Error><Code>NoSuchKey</Code></Error>")
"""A false 404 from the store itself, not from its gateway."""


def matching(method: str | None = None, fragment: str = "", header: str | None = None) -> Match:
    """Matches requests for `FaultProxy.fail`.

    Args:
        method: The method, or `None` for any.
        fragment: Text in the path or query.
        header: The name of a header, in lower case.
    """
    return lambda sent, path, headers: (
        method in (None, sent) and fragment in path and (header is None or header in headers)
    )


class FaultProxy:
    """A proxy whose requests fail on demand. Create it with `fault_proxy`."""

    def __init__(self, target: str, prefix: str = "") -> None:
        self.port = free_port()
        self.target = target
        self.prefix = prefix
        self.requests: list[tuple[str, str]] = []
        self.connections: set[socket.socket] = set()
        self.released = threading.Event()
        self._faults: list[tuple[Match, Fault, int]] = []
        self._lock = threading.Lock()
        self._server: _Server | None = None

    def forget_requests(self) -> None:
        """Empties the list of requests."""
        self.requests.clear()

    def environment(self, store: RunningStore) -> dict[str, str]:
        """Returns the store's variables with the proxy as its endpoint."""
        direct, proxied = f"{LOOPBACK}:{store.port}", f"{LOOPBACK}:{self.port}"
        return {name: value.replace(direct, proxied) for name, value in store.environment.items()}

    def fail(self, match: Match, fault: Fault, times: int = 1) -> None:
        """Causes a fault in the next matching requests. If several faults match, the first one added wins."""
        with self._lock:
            self._faults.append((match, fault, times))

    def next_fault(self, method: str, path: str, headers: Headers) -> Fault | None:
        """Records a request, and returns its fault."""
        with self._lock:
            self.requests.append((method, path))
            for number, (match, fault, times) in enumerate(self._faults):
                if match(method, path, headers):
                    self._faults[number : number + 1] = [(match, fault, times - 1)] if times > 1 else []
                    return fault
        return None

    def clear(self) -> None:
        """Removes all faults, and ends hanging requests."""
        with self._lock:
            self._faults.clear()
        self.released.set()
        self.released = threading.Event()

    def up(self) -> None:
        """Accepts connections."""
        if self._server is None:
            self._server = _Server((LOOPBACK, self.port), _Handler)
            self._server.proxy = self
            threading.Thread(target=self._server.serve_forever, args=(0.05,), name="proxy", daemon=True).start()

    def down(self) -> None:
        """Resets all connections, and refuses new ones."""
        if self._server is not None:
            self._server.shutdown()
            self._server.server_close()
            self._server = None
        for connection in tuple(self.connections):
            reset(connection)


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    block_on_close = False
    request_queue_size = 128
    proxy: FaultProxy

    def process_request(self, request: Any, client_address: Any) -> None:
        self.proxy.connections.add(request)
        super().process_request(request, client_address)

    def shutdown_request(self, request: Any) -> None:
        self.proxy.connections.discard(request)
        super().shutdown_request(request)

    def handle_error(self, *_: object) -> None:
        """Ignores clients that disconnect."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: _Server

    def _handle(self) -> None:
        proxy = self.server.proxy
        headers = {name.lower(): value for name, value in self.headers.items()}
        body = self._read_body(headers)
        fault = proxy.next_fault(self.command, self.path, headers) or Fault.delay(0)
        if fault.kind == "hang":
            proxy.released.wait(fault.seconds)
        if fault.kind in ("hang", "reset"):
            reset(self.connection)
            self.close_connection = True
        elif fault.kind == "status":
            self._reply(fault.code, [("Content-Length", str(len(fault.body)))], fault.body)
        elif not self.path.startswith(proxy.prefix):
            self._reply(404, [("Content-Length", "0")], b"")
        else:
            if fault.seconds:
                proxy.released.wait(fault.seconds)
            self._reply(*self._forward(body), fault)

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = _handle

    def _forward(self, body: bytes) -> tuple[int, list[tuple[str, str]], bytes]:
        """Forwards the request with its headers unchanged, because they are signed."""
        connection = http.client.HTTPConnection(self.server.proxy.target, timeout=_SECONDS)
        try:
            path = self.path.removeprefix(self.server.proxy.prefix)
            connection.putrequest(self.command, path, skip_host=True, skip_accept_encoding=True)
            for name, value in self.headers.items():
                if name.lower() not in ("connection", "expect", "transfer-encoding", "content-length"):
                    connection.putheader(name, value)
            if body or "content-length" in self.headers:
                connection.putheader("Content-Length", str(len(body)))
            connection.endheaders(body or None)
            reply = connection.getresponse()
            content = reply.read()
            headers = [
                each for each in reply.getheaders() if each[0].lower() not in ("connection", "transfer-encoding")
            ]
            if reply.getheader("content-length") is None and reply.status not in (204, 304):
                headers.append(("Content-Length", str(len(content))))
            return reply.status, headers, content
        finally:
            connection.close()

    def _reply(self, status: int, headers: list[tuple[str, str]], body: bytes, fault: Fault | None = None) -> None:
        head = "".join(f"{name}: {value}\r\n" for name, value in headers)
        reply = f"HTTP/1.1 {status} \r\n{head}\r\n".encode("latin-1") + body
        if fault is not None and fault.kind in ("drop_reply", "truncate"):
            # Half of the body, or half of the head if there is no body.
            whole = len(reply) - len(body) // 2 if body else len(reply) // 2
            reply = reply[:whole] if fault.kind == "truncate" else b""
            self.close_connection = True
        self.connection.sendall(reply)

    def _read_body(self, headers: Headers) -> bytes:
        if "chunked" not in headers.get("transfer-encoding", ""):
            return self.rfile.read(int(headers.get("content-length", 0)))
        body = bytearray()
        while size := int(self.rfile.readline().split(b";")[0], 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return bytes(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        pass


def reset(connection: socket.socket) -> None:
    """Closes a connection with RST instead of FIN."""
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        # Wakes the thread that reads from the connection.
        connection.shutdown(socket.SHUT_RD)
    with contextlib.suppress(OSError):
        os.close(connection.detach())


@contextlib.contextmanager
def fault_proxy(target_port: int) -> Iterator[FaultProxy]:
    """Runs a proxy for a server on this machine until the block ends."""
    proxy = FaultProxy(f"{LOOPBACK}:{target_port}")
    proxy.up()
    try:
        yield proxy
    finally:
        proxy.down()


@contextlib.contextmanager
def prefix_proxy(target: str, prefix: str) -> Iterator[str]:
    """Serves an app below a path until the block ends, without telling the app. Yields the new URL."""
    proxy = FaultProxy(urlsplit(target).netloc, prefix)
    proxy.up()
    try:
        yield f"http://{LOOPBACK}:{proxy.port}{prefix}"
    finally:
        proxy.down()
