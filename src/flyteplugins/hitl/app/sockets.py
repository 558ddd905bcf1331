"""Asks Linux who owns a socket, and whether another user can write into a connection.

See sock_diag(7) and linux/inet_diag.h for the requests and replies, and linux/tcp.h for `tcp_info`.
"""

from __future__ import annotations

import errno
import math
import os
import socket
import struct
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress

Address = tuple[str, int]

# The states of sockets. The kernel lists closed ones as root's.
ESTABLISHED, SYN_SENT, HALF_OPEN, _TIME_WAIT, CLOSE_WAIT, LISTENING = 1, 2, 3, 6, 8, 10
_CONNECTED = sum(1 << state for state in range(1, 12) if state not in (SYN_SENT, _TIME_WAIT, LISTENING))

BY_SOURCE, BY_DESTINATION = 7, 8  # `INET_DIAG_BC_S_COND` and `INET_DIAG_BC_D_COND`.
_NETLINK_DIAG, _SOCK_DIAG = 4, 20  # `NETLINK_SOCK_DIAG` and `SOCK_DIAG_BY_FAMILY`.
_ANY_FAMILY_DIAG = 18  # `TCPDIAG_GETSOCK`. Unlike the newer request, it lists IPv4 and IPv6 in one pass.
_REQ_BYTECODE, _TCP_INFO = 1, 2  # `INET_DIAG_REQ_BYTECODE` and `INET_DIAG_INFO`.
_ANY_COOKIE = -1  # `INET_DIAG_NOCOOKIE`.
_ONE, _ALL = 0x1, 0x301  # `NLM_F_REQUEST`, without and with `NLM_F_DUMP`.

_SHORTAGES = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS)
_SEARCH_SHARE, _SEARCH_PERIOD_SECONDS = 0.05, 10  # Each other user may cause half a second of searches in that time.

_idle_sockets: dict[int, list[int]] = {}  # Netlink sockets, by process ID.


class ForgeryCheck:
    """Refuses local connections that another user could write into, in the ways that we know of.

    Linux 6.1 and 6.12 give a client the same addresses and ports as another user's socket, if that socket is bound to
    a device. Its packets then count as the client's, so its owner can change requests and read replies. Such a socket
    must be older than the client's, so it's enough to look for it once, before reading from the connection.
    """

    def __init__(self) -> None:
        self._busy_until: dict[int | None, float] = {}  # By user.

    def is_suspect(self, connection: socket.socket) -> bool:
        """Whether to refuse a connection that was just accepted."""
        try:
            ends = _local_ends(connection)
            # In this order, so that a second socket can't write and then disappear between the two checks.
            is_found = ends is not None and (self._may_have_second_socket(*ends) or extra_packets(connection) > 0)
        except (OSError, struct.error) as error:
            is_found = getattr(error, "errno", None) in _SHORTAGES  # Sandboxes that can't list sockets have to work.
        return is_found or (sys.platform == "linux" and _is_reset(connection))

    def _may_have_second_socket(self, client: Address, server: Address) -> bool:
        """Looks for a second socket, within a time limit for each other user.

        The kernel goes through all sockets of the machine for this. Without a limit, a user with many sockets could
        keep the app busy. Past the limit, only their own connections go without the search.
        """
        user, now = None, time.monotonic()
        with suppress(FileNotFoundError):
            user, inode = struct.unpack_from("=80xII", _find_socket(client, server))
            if not inode:  # The client has already hung up, so the kernel no longer says whose it was.
                return True
        busy_until = max(self._busy_until.get(user, now), now)
        if user != os.getuid() and busy_until > now + _SEARCH_PERIOD_SECONDS:
            return False
        started = time.thread_time()
        is_found = _has_second_socket(client, server)
        self._busy_until[user] = busy_until + (time.thread_time() - started) / _SEARCH_SHARE
        return is_found


def _has_second_socket(client: Address, server: Address) -> bool:
    """Whether a client's addresses are used twice, or by another user's socket that is bound to a device."""
    request = struct.pack("!4xHH44x", client[1], server[1]) + struct.pack("=I4x", _CONNECTED)
    ends = {BY_SOURCE: client, BY_DESTINATION: server}
    for index, each in enumerate(_list_sockets(_ANY_FAMILY_DIAG, request, ends)):
        device, user, inode = struct.unpack_from("=56xI20xII", each)
        is_own = user == os.getuid() and inode  # A closed socket has no inode.
        if index > 0 or (device and not is_own):
            return True
    return False


def extra_packets(connection: socket.socket) -> int:
    """How many more packets a local connection has received than were sent, or 0 if its client is another user's.

    Check this for each request. On any Linux, another user can hold up a packet of their own, earlier connection with
    the same ports, so that it arrives in this one. The number is negative if packets are lost or still on their way.
    """
    with suppress(OSError, struct.error):
        if ends := _local_ends(connection):
            cookie, user, inode = struct.unpack_from("=60xq12xII", _find_socket(*ends))
            if user != os.getuid() or not inode:
                return 0  # Linux locks a socket to read its counters, and another user can hold their lock forever.
            # Each end may still be sending, so read what the other has received first.
            for _ in range(3):
                received = _received_packets(connection)
                client = _attribute(_find_socket(*ends, cookie), _TCP_INFO)
                if received == _received_packets(connection):  # Otherwise, the new packet could hide a forged one.
                    break
            # `tcpi_total_retrans`, `tcpi_segs_in` and `tcpi_data_segs_out`.
            resent, replies_received, sent = struct.unpack_from("=100xI36xI12xI", client)
            [replies_sent] = struct.unpack_from("=136xI", _counters(connection))  # `tcpi_segs_out`.
            # A second socket can replace our end, and its counts. The client has then heard from both ends. Ours
            # doesn't count the reply to each attempt at a handshake, and another user can cause several attempts.
            extra_replies = replies_received - replies_sent - 1 - resent
            return int(extra_replies if extra_replies > 0 else received - sent)
    return 0


def _local_ends(connection: socket.socket) -> tuple[Address, Address] | None:
    """The addresses of the client and the server, if both are on this Linux machine."""
    if sys.platform != "linux":
        return None
    ends = connection.getpeername(), connection.getsockname()
    client, server = ((host.removeprefix("::ffff:"), port) for host, port, *_ in ends)
    return (client, server) if server[0].startswith("127.") or server[0] == client[0] else None


def _counters(own: socket.socket) -> bytes:
    return own.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 160)


def _received_packets(own: socket.socket) -> int:
    return int(struct.unpack_from("=152xI", _counters(own))[0])  # `tcpi_data_segs_in`.


def _is_reset(connection: socket.socket) -> bool:
    """Whether a connection was reset. The data that it has received can still be read."""
    try:
        connection.getpeername()
    except OSError:
        return True
    return False


def owner_of(local: Address, remote: Address, state: int) -> int | None:
    """The user of a socket in this state, or `None`. Much faster than the kernel's tables, but not always supported."""
    if "WSL_DISTRO_NAME" not in os.environ:
        with suppress(OSError, struct.error):
            found, user = struct.unpack_from("=17xB62xI", _find_socket(local, remote))
            return int(user) if found == state else None
    return None


def sockets_at(host: str, port: int, end: int, states: Iterable[int]) -> Iterator[tuple[int, int, int]]:
    """Yields the state, unread bytes and user of each socket from or to an address.

    The kernel sends long lists in parts, and another user can make it skip a socket between two parts. So this asks
    for a short list instead of reading `/proc/net/tcp`. Without netlink, it raises `OSError`.
    """
    request = struct.pack("=BB2xI48x", family_of(host), socket.IPPROTO_TCP, sum(1 << each for each in states))
    for each in _list_sockets(_SOCK_DIAG, request, {end: (host, port)}):
        yield struct.unpack_from("=17xB54xI4xI", each)


def family_of(host: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in host else socket.AF_INET


def _find_socket(local: Address, remote: Address, cookie: int = _ANY_COOKIE) -> bytes:
    """Describes the socket with these addresses, or else the listener on `local`. Raises `OSError` without either.

    It doesn't find sockets that are bound to a device.

    Args:
        cookie: The kernel's ID of the socket. With it, the description includes the socket's counters.
    """
    parts = 0 if cookie == _ANY_COOKIE else 1 << (_TCP_INFO - 1)
    family = family_of(local[0])
    ends = struct.pack("!HH16s16s", local[1], remote[1], *(socket.inet_pton(family, end[0]) for end in (local, remote)))
    request = struct.pack("=BBBxi36s4xq", family, socket.IPPROTO_TCP, parts, -1, ends, cookie)
    return _ask_kernel(_SOCK_DIAG, _ONE, request)[0]


def _list_sockets(kind: int, request: bytes, ends: dict[int, Address]) -> list[bytes]:
    """Describes each socket that matches the request and has these ends."""
    conditions = b""
    for end, (host, port) in ends.items():
        address = socket.inet_pton(family_of(host), host)
        size = 12 + len(address)
        bits = 8 * len(address) if any(address) else 0  # A wildcard matches all addresses.
        jump = size + len(conditions) + 4  # Past the last condition, which means that the socket doesn't match.
        conditions = struct.pack("=BBH BB2xi", end, size, jump, family_of(host), bits, port) + address + conditions
    return _ask_kernel(kind, _ALL, request + struct.pack("=HH", len(conditions) + 4, _REQ_BYTECODE) + conditions)


def _ask_kernel(kind: int, flags: int, request: bytes) -> list[bytes]:
    """Returns the descriptions in the reply to a request."""
    with _netlink_socket() as kernel:
        os.write(kernel, struct.pack("=IHH8x", 16 + len(request), kind, flags) + request)
        descriptions: list[bytes] = []
        reply, status = b"", 0
        while flags == _ALL or not descriptions:
            reply = reply or os.read(kernel, 65536)
            length, found = struct.unpack_from("=IH", reply)
            if found != kind:
                [status] = struct.unpack_from("=16xi", reply)
                break
            descriptions.append(reply[:length])
            reply = reply[length:]
    if status:
        raise OSError(-status, os.strerror(-status))
    return descriptions


@contextmanager
def _netlink_socket() -> Iterator[int]:
    """Lends a socket without unread replies. They stay open, because another user can make closing one hang."""
    if sys.platform != "linux":
        raise OSError("Only Linux has netlink.")
    idle = _idle_sockets.setdefault(os.getpid(), [])  # A forked process must not read its parent's replies.
    try:
        kernel = idle.pop()
    except IndexError:
        kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK, _NETLINK_DIAG).detach()
    try:
        yield kernel
    except BaseException:
        os.close(kernel)
        raise
    idle.append(kernel)


def _attribute(description: bytes, kind: int) -> bytes:
    """One part of a socket's description. Empty if it's missing, as for a socket that has closed."""
    rest = description[88:]
    while rest:
        length, found = struct.unpack_from("=HH", rest)
        if found == kind:
            return rest[4:length]
        rest = rest[4 * math.ceil(length / 4) :]
    return b""
