"""Keeps a script's port after the script has ended, so that no other user can listen on it. Only works on Linux.

A browser tab outlives its script, and contacts the port again when someone reloads it or returns to it. Another user's
program could then get the link, or attack the browser. So the script hands its sockets to a *keeper*: a small process
that runs this file. The keeper tells browsers that the script has ended, and lends the sockets to later scripts, one at
a time.

A keeper listens on a Unix socket in `~/.flyte/hitl-ports`, and sends its sockets to the script that connects. That
connection is the *lease*. It closes however the script ends, and the keeper then takes over again.

A restarted run needs its old port, because browsers store a review's waiting decisions by address. So a script can
*reserve* its port with an empty file next to the socket. The file's name says for whom, and its modification time says
until when. Unlike a file's content, both can be written on a full disk.

A keeper runs for weeks, so this module only imports the standard library.
"""

from __future__ import annotations

import hashlib
import logging
import os
import platform
import selectors
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

logger = logging.getLogger("flyteplugins.hitl")

FOREVER = 2**31 - 1
"""The end of a reservation that can't be changed. All file systems can store this time."""

_IDLE_SECONDS = 30 * 24 * 3600.0
_CHECK_SECONDS = 10.0  # How soon a keeper notices that its file was deleted.
_REPLY_SECONDS = 2.0  # How long a script waits for a keeper.
_START_SECONDS = 30.0
_MAX_SOCKETS = 16
_MAX_CLIENTS = 32  # Well below any limit of open files.
_UNREAD_BYTES = 64 * 1024

_MESSAGE = b"""\
The script behind this link has ended.

If you saw "Answer accepted", the script got your answer.
If the question is still open, run the script again, and open the link that it prints.
"""
_REPLY = b"""\
HTTP/1.1 503 Service Unavailable\r
Content-Type: text/plain; charset=utf-8\r
Content-Length: %d\r
Cache-Control: no-store\r
Connection: close\r
\r
%s""" % (len(_MESSAGE), _MESSAGE)


# In a script


def kept_ports() -> dict[int, str | None]:
    """The ports that have or had a keeper, each with the owner of its reservation, if there is one.

    The oldest comes first, so that scripts usually get the same port.
    """
    started: dict[int, float] = {}
    owners: dict[int, str] = {}
    with suppress(OSError), _private_folder(create=False) as folder:
        for file in folder.glob(f"{_machine()}-*"):
            with suppress(OSError, ValueError):
                (_, port, *owner), modified = file.name.split("-"), file.stat().st_mtime
                if not owner:
                    started[int(port)] = modified
                elif modified > time.time():
                    owners[int(port)] = owner[0]
                else:
                    file.unlink()
    return {port: owners.get(port) for port in (*sorted(started, key=started.__getitem__), *owners)}


def reserve(port: int, owner: str, until: float) -> None:
    """Reserves a port until a Unix time, if it has a keeper. A time in the past ends the reservation."""
    with suppress(OSError), _private_folder(create=False) as folder:
        file = folder / f"{_machine()}-{port}-{owner}"
        if (folder / f"{_machine()}-{port}").exists() and not (file.exists() and file.stat().st_mtime == FOREVER):
            file.touch()
            os.utime(file, (until, until))


def borrow(port: int) -> list[socket.socket]:
    """Returns a port's listener, its other sockets and the lease. The list is empty if no keeper can lend it."""
    with suppress(OSError), _private_folder(create=False) as folder, socket.socket(socket.AF_UNIX) as lease:
        path = folder / f"{_machine()}-{port}"
        lease.settimeout(_REPLY_SECONDS)
        try:
            lease.connect(str(path))
        except ConnectionRefusedError:  # The keeper was killed, or the machine has restarted.
            path.unlink()
            return []
        _, descriptors, _, _ = socket.recv_fds(lease, 1, _MAX_SOCKETS)
        sockets = [socket.socket(fileno=each) for each in descriptors]
        for each in sockets:
            each.set_inheritable(False)
        return [*sockets, lease.dup()] if sockets else []
    return []


def keep(listener: socket.socket, others: Iterable[socket.socket], owner: str, until: float) -> socket.socket | None:
    """Starts a keeper for a listener and the other sockets on its port, and reserves the port. See `reserve`.

    Returns:
        The lease, or `None` if the keeper couldn't start.
    """
    try:
        lease, keepers_end = socket.socketpair()
        with lease, keepers_end, _private_folder(create=True) as folder, socket.socket(socket.AF_UNIX) as control:
            port = listener.getsockname()[1]
            name = f"{_machine()}-{port}"
            new = folder / f"new-{name}"  # Until it listens, `borrow` would take it for a leftover.
            new.unlink(missing_ok=True)
            control.bind(str(new))
            control.listen()
            new.replace(folder / name)
            reserve(port, owner, until)  # Reserve first, because the script may be killed at any time.
            descriptors = [each.fileno() for each in (control, keepers_end, listener, *others)]
            command = [sys.executable, "-I", "-S", __file__, str(folder.resolve() / name), *map(str, descriptors)]
            if os.access("/bin/sh", os.X_OK):
                # Debuggers attach to each Python process that a script starts directly, and pause or kill it.
                command = ["/bin/sh", "-c", 'exec "$@"', "sh", *command]
            subprocess.run(  # noqa: S603
                command,
                pass_fds=descriptors,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                cwd="/",
                # The environment may have secrets. Some builds of Python need this variable to start.
                env={key: value for key, value in os.environ.items() if key == "LD_LIBRARY_PATH"},
                start_new_session=True,
                check=True,
                timeout=_START_SECONDS,
            )
            return lease.dup()
    except (OSError, subprocess.SubprocessError) as error:
        logger.debug("Once this process has ended, another user can take its port: %s", error)
        return None


@contextmanager
def _private_folder(*, create: bool) -> Iterator[Path]:
    """Opens the keepers' folder. Nobody can redirect the path that this yields, and it's short enough for a socket."""
    # In a frozen program, `sys.executable` would run the program again.
    if sys.platform != "linux" or not sys.executable or getattr(sys, "frozen", False):
        raise OSError("this system can't run a keeper")
    path = Path(os.path.expanduser("~"), ".flyte", "hitl-ports")  # `Path.home` can raise.
    if not path.is_absolute():
        raise FileNotFoundError("there is no home folder")
    if create:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        status = os.fstat(descriptor)
        if status.st_uid != os.geteuid() or status.st_mode & 0o077:
            raise PermissionError(f"other users can open {path}")
        yield Path("/proc/self/fd", str(descriptor))
    finally:
        os.close(descriptor)


def _machine() -> str:
    """Machines and containers may share a home folder, but not their ports."""
    network = Path("/proc/self/ns/net").stat().st_ino
    return hashlib.sha256(f"{platform.node()} {network}".encode()).hexdigest()[:16]


# In the keeper


def _run(path: Path, control: socket.socket, lease: socket.socket, *sockets: socket.socket) -> None:
    sockets[0].setblocking(False)
    while True:
        with lease:
            while lease not in _readable([lease, control], None):
                control.accept()[0].close()  # The port is in use.
        if not _serve_until_needed(path, control, sockets[0]):
            return
        lease = control.accept()[0]
        with suppress(OSError):  # The script may have ended already.
            socket.send_fds(lease, [b"\0"], [each.fileno() for each in sockets])


def _serve_until_needed(path: Path, control: socket.socket, listener: socket.socket) -> bool:
    """Replies to browsers until a script wants the port. Returns `False` if it's time to exit instead."""
    clients: list[socket.socket] = []
    end = time.monotonic() + _IDLE_SECONDS
    try:
        while control not in (ready := _readable([control, listener, *clients], _CHECK_SECONDS)):
            if time.monotonic() > end or _is_deleted(path):
                return False
            if time.process_time() > 1:  # Otherwise, a flood could use up the CPU time that `ulimit -t` allows.
                with suppress(OSError):
                    _continue_in_child()
            # Browsers connect in advance. An early reply would stay in that connection, and hide a later script's page.
            for client in ready.intersection(clients):
                clients.remove(client)
                with client, suppress(OSError):
                    if b"text/html" in client.recv(_UNREAD_BYTES):  # For programs, the app is simply unreachable.
                        client.send(_REPLY)
            if listener in ready:
                if len(clients) == _MAX_CLIENTS:
                    clients.pop(0).close()
                with suppress(OSError):
                    clients.append(listener.accept()[0])
                    limit_client(clients[-1])
        return True
    finally:
        for client in clients:
            client.close()


def limit_client(client: socket.socket) -> None:
    """Keeps a client from blocking this process, or filling kernel buffers that count toward its memory limit."""
    client.setblocking(False)
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _UNREAD_BYTES)
    # Reset on close. Otherwise, Linux may keep the buffers for minutes.
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def _readable(sockets: Iterable[socket.socket], seconds: float | None) -> set[socket.socket]:
    with selectors.PollSelector() as selector:
        for each in sockets:
            selector.register(each, selectors.EVENT_READ, each)
        return {key.data for key, _ in selector.select(seconds)}


def _is_deleted(path: Path) -> bool:
    try:
        path.stat()
    except OSError as error:  # A home folder on the network may be unavailable for a while.
        return isinstance(error, FileNotFoundError)
    return False


def _continue_in_child() -> None:
    if os.fork():
        os._exit(0)


if __name__ == "__main__":
    _continue_in_child()  # The script waits for the parent.
    _run(Path(sys.argv[1]), *(socket.socket(fileno=int(each)) for each in sys.argv[2:]))
