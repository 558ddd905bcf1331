"""The app inside a script, so that people can answer without another process, and how to open it in a browser.

Loading the web framework takes half a second. So this module binds the port, and a thread loads the rest while the link
is printed and opened. Connections wait in the kernel's queue in the meantime.
"""

from __future__ import annotations

import asyncio
import errno
import os
import secrets
import socket
import struct
import sys
import threading
import webbrowser
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlencode

from .._core.concurrency import background, in_daemon_thread, in_thread, wait_for_event
from .._core.settings import Settings
from .._events.service import Service
from ..errors import AppUnavailable

LOOPBACK = "127.0.0.1"

_ESTABLISHED, _LISTENING = 1, 10  # The states of open sockets. The kernel lists closed ones as root's.
_NETLINK_DIAG, _SOCK_DIAG = 4, 20  # `NETLINK_SOCK_DIAG` and `SOCK_DIAG_BY_FAMILY`.
_START_SECONDS = 60.0  # How long a browser has to start.
_STOP_SECONDS = 10.0  # How long requests may delay the end of a script.


class EmbeddedApp:
    """The app on a loopback port, in a thread of this process.

    It takes `preferred_port` if that is free, so that tabs from an earlier run keep working.
    """

    def __init__(self, service: Service, settings: Settings, preferred_port: int | None = None) -> None:
        self._service = service
        self._settings = settings
        self._listener, self._reserved = take_port(preferred_port)
        self.port: int = self._listener.getsockname()[1]
        if hasattr(os, "register_at_fork"):
            # Otherwise, a worker that outlives this process would keep the port, and the next run couldn't use it.
            os.register_at_fork(after_in_child=self._close_sockets)
        self._is_stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, name="flyteplugins-hitl-app", daemon=True)

    @property
    def endpoint(self) -> str:
        return f"http://{LOOPBACK}:{self.port}"

    def start(self) -> None:
        """Starts the thread, unless it's already running."""
        if self._thread.ident is None:
            self._thread.start()

    def open_browser(self, inbox_key: str) -> None:
        """Opens an inbox in the browser if a person started this process on a machine with a screen."""
        if _has_screen():
            background.submit(partial(open_link, f"{self.endpoint}/next?{urlencode({'inbox': inbox_key})}"))

    def stop(self) -> None:
        """Stops the app, after everyone whose answer was accepted has seen the page that says so."""
        self._is_stopped.set()
        if self._thread.ident is not None:
            self._thread.join(_STOP_SECONDS)
        self._reserved.close()

    def _close_sockets(self) -> None:
        self._listener.close()
        self._reserved.close()

    def _run(self) -> None:
        from .server import EmbeddedServer

        EmbeddedServer(self._service, self._settings, self._is_stopped).run([self._listener])


def take_port(preferred: int | None) -> tuple[socket.socket, ExitStack]:
    """Listens on a port on which no other user can get a browser's requests. Also returns what reserves it for IPv6."""
    # Other users can take all ports that the system would offer first.
    for wanted in (preferred, None, *secrets.SystemRandom().sample(range(10_000, 65_536), 1000)):
        with ExitStack() as unsafe:
            listener, reserved = unsafe.enter_context(listen(wanted)), unsafe.enter_context(ExitStack())
            port = listener.getsockname()[1]
            # Another user may have had the port since the last run, and browsers would reuse those connections.
            if (port != preferred or not _has_foreign_sockets(port)) and reserve_ipv6(port, reserved):
                unsafe.pop_all()
                return listener, reserved
    raise AppUnavailable("Other programs are using nearly all ports of this machine. Stop them, and try again.")


def reserve_ipv6(port: int, reserved: ExitStack) -> bool:
    """Keeps others off a port of `[::1]`, which browsers and SSH try first for `localhost`. `False` if it's taken."""
    try:
        reserved.enter_context(socket.socket(socket.AF_INET6)).bind(("::1", port))
    except OSError as error:
        return error.errno not in (errno.EADDRINUSE, errno.EMFILE)  # Otherwise, there is no IPv6.
    return True


async def open_link(url: str) -> bool:
    """Opens a link in the browser, and returns whether that worked.

    Other users can see the browser's arguments in `ps`. So it gets a local address that redirects only this user, once.
    """
    path, is_open, loop = f"/{secrets.token_urlsafe(16)}", asyncio.Event(), asyncio.get_running_loop()

    async def redirect(client: socket.socket) -> None:
        with client, suppress(OSError):
            if (await loop.sock_recv(client, 65536)).startswith(f"GET {path} ".encode()) and not is_open.is_set():
                client.send(f"HTTP/1.1 303 See Other\r\nLocation: {url}\r\nContent-Length: 0\r\n\r\n".encode())
                is_open.set()

    async def accept() -> None:
        server = listener.getsockname()
        knows_owners = _owner_of(server, (LOOPBACK, 0), _LISTENING) is not None
        # One at a time, so that other users can't use up the files of this process.
        while True:
            client, address = await loop.sock_accept(listener)
            with client:
                if knows_owners:  # The browser may be behind thousands of connections from other users.
                    is_own = _owner_of(address, server, _ESTABLISHED) in (0, os.getuid())
                else:
                    is_own = await in_thread(_is_own_connection, address, server)
                if is_own:
                    tasks.append(asyncio.create_task(redirect(client.dup())))
            await asyncio.sleep(0)  # `sock_accept` doesn't let other tasks run while connections are waiting.

    with listen(None) as listener:
        listener.setblocking(False)
        tasks = [asyncio.create_task(accept())]
        try:
            address = f"http://{LOOPBACK}:{listener.getsockname()[1]}{path}"
            return await in_daemon_thread(webbrowser.open, address) and await wait_for_event(is_open, _START_SECONDS)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)


def _owner_of(local: tuple[str, int], remote: tuple[str, int], state: int) -> int | None:
    """The user of a socket in this state, or `None`. Much faster than the kernel's tables, but not always supported."""
    # See sock_diag(7) for `nlmsghdr`, `inet_diag_req_v2` and `inet_diag_msg`.
    ends = struct.pack("!HH16s16s", local[1], remote[1], socket.inet_aton(local[0]), socket.inet_aton(remote[0]))
    query = struct.pack("=IHH8xBB2xi36s4xq", 72, _SOCK_DIAG, 1, socket.AF_INET, socket.IPPROTO_TCP, -1, ends, -1)
    if sys.platform == "linux" and "WSL_DISTRO_NAME" not in os.environ:
        with (
            suppress(OSError, struct.error),
            socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_DIAG) as kernel,
        ):
            kernel.send(query)
            kind, found, user = struct.unpack_from("=4xH11xB62xI", kernel.recv(4096, socket.MSG_DONTWAIT))
            return int(user) if (kind, found) == (_SOCK_DIAG, state) else None
    return None


def _is_own_connection(client: tuple[str, int], server: tuple[str, int]) -> bool:
    """Whether a local connection comes from this user. Only Linux shows other users the addresses that you open."""
    if sys.platform != "linux":
        return True
    # In the kernel's tables, `127.0.0.1:80` is `0100007F:0050`.
    source, target = (
        f"{int.from_bytes(socket.inet_aton(host), sys.byteorder):08X}:{port:04X}" for host, port in (client, server)
    )
    for local, remote, state, user in _sockets():
        if local.endswith(source) and remote.endswith(target):
            # Root can read everything anyway, and forwards the browser's connections on WSL.
            return state == _ESTABLISHED and user in (0, os.getuid())
    return "WSL_DISTRO_NAME" in os.environ  # There, the connection may come from Windows.


def is_own_port(port: int) -> bool:
    """Whether only this user listens on a port that is taken. Linux doesn't list sockets that are only bound."""
    is_listening = any(local.endswith(f":{port:04X}") and state == _LISTENING for local, _, state, _ in _sockets())
    return sys.platform != "linux" or (is_listening and not _has_foreign_sockets(port))


def _has_foreign_sockets(port: int) -> bool:
    """Whether another user listens on a port, or has a connection on it. Only Linux shows that."""
    return any(local.endswith(f":{port:04X}") and user not in (0, os.getuid()) for local, *_, user in _sockets())


def _sockets() -> Iterator[tuple[str, str, int, int]]:
    """Yields both ends, the state and the user of each TCP socket on Linux."""
    for table in ("tcp", "tcp6"):
        with suppress(OSError):
            for line in Path("/proc/net", table).read_text().splitlines()[1:]:
                _, local, remote, state, _, _, _, user, *_ = line.split()
                yield local, remote, int(state, 16), int(user)


def _has_screen() -> bool:
    if any(map(os.environ.get, ("CI", "SSH_CONNECTION", "SSH_TTY"))):
        return False
    try:
        if not sys.stdout.isatty():
            return False
    except (AttributeError, ValueError):  # It is missing, closed, or not a file.
        return False
    return sys.platform in ("darwin", "win32") or any(map(os.environ.get, ("DISPLAY", "WAYLAND_DISPLAY")))


def listen(preferred_port: int | None) -> socket.socket:
    """Binds a loopback port right away, so that no other process can take it in the meantime."""
    try:
        return bind(LOOPBACK, preferred_port or 0)
    except OSError:
        return bind(LOOPBACK, 0)


def bind(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    # asyncio only turns off Nagle's algorithm if the protocol is set. With it, replies take 40 ms longer.
    listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((host, port))
        listener.listen(socket.SOMAXCONN)
    except OSError:
        listener.close()
        raise
    return listener
