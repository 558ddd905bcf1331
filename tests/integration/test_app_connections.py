"""Silent clients and oversized requests don't block other people (P12)."""

from __future__ import annotations

import gc
import html
import http.client
import json
import os
import re
import resource
import select
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path
from unittest.mock import Mock

import httpx
import pytest
from flyte.io import File
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from tests.support.sites import Asker, LocalApp, local_app
from tests.support.time_limits import shorten

pytestmark = pytest.mark.slow

SCRIPT = """
import contextlib, os, resource, sys
from tests.support.sites import local_app

resource.setrlimit(resource.RLIMIT_NOFILE, (256, 1024))

with contextlib.ExitStack() as apps:
    print([apps.enter_context(local_app(store)).port for store in sys.argv[1:]][-1], flush=True)
    sys.stdin.readline()
    print(len(os.listdir("/proc/self/fd")), flush=True)
"""


@pytest.fixture
def app(tmp_path: Path) -> Iterator[LocalApp]:
    with local_app(str(tmp_path)) as opened:
        yield opened


def connected(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), timeout=20)


def reply_to(app: LocalApp, sent: bytes) -> bytes:
    """Returns everything that the app sends until it closes the connection."""
    received = b""
    with connected(app.port) as connection, suppress(ConnectionError):
        connection.sendall(sent)
        while some := connection.recv(65536):
            received += some
    return received


@contextmanager
def running_script(*stores: Path) -> Iterator[tuple[subprocess.Popen[str], int]]:
    """Runs `SCRIPT` with an app for each store, and yields its process and the port of its last app."""
    command, pipe = [sys.executable, "-c", SCRIPT, *map(str, stores)], subprocess.PIPE
    with subprocess.Popen(command, text=True, stdin=pipe, stdout=pipe, stderr=pipe) as script:
        assert script.stdout is not None
        try:
            yield script, int(script.stdout.readline())
        finally:
            script.kill()


def form_post(body: bytes) -> bytes:
    headers = b"Accept: application/json\r\nContent-Type: application/x-www-form-urlencoded"
    return b"POST /submit HTTP/1.1\r\n%b\r\nContent-Length: %d\r\n\r\n%b" % (headers, len(body), body)


def test_connections_that_were_reset_do_not_stay_in_memory(app: LocalApp) -> None:
    def connections_in_memory() -> int:
        gc.collect()
        return sum(issubclass(type(each), HttpToolsProtocol) for each in gc.get_objects())

    before = connections_in_memory()
    for _ in range(50):
        with connected(app.port) as connection:
            connection.sendall(b"GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
            with http.client.HTTPResponse(connection) as reply:
                reply.begin()
                reply.read()
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    httpx.get(f"{app.endpoint}/health", timeout=20)

    assert connections_in_memory() < before + 25


@pytest.mark.skipif(sys.platform != "linux", reason="counts the open files of another process")
def test_silent_connections_do_not_use_up_files_or_block_others(tmp_path: Path) -> None:
    with running_script(tmp_path) as (script, port), ExitStack() as silent:
        for _ in range(400):
            silent.enter_context(connected(port))
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200
        printed, logged = script.communicate("\n", timeout=60)
    assert int(printed) < 200
    assert len(logged.splitlines()) <= 1


def test_requests_without_credentials_do_not_take_all_connections_of_a_second_app(tmp_path: Path) -> None:
    with running_script(tmp_path / "a", tmp_path / "b") as (_, port), ExitStack() as stack:
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200
        for size in [500_000] * 4 + [60_000] * 60:  # These are slow to parse, so they have to wait for their turn.
            with suppress(ConnectionError):
                stack.enter_context(connected(port)).sendall(form_post(b"request_id=x&value=" + b"%" * size))
            time.sleep(0.02)
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200


def test_errors_without_credentials_are_short(app: LocalApp) -> None:
    """Anyone can leave them unread, and a long one would take up a temporary file and the kernel's memory."""
    fields = {f"{number}{chr(1) * 1000}": "1" for number in range(20)}
    reply = httpx.post(f"{app.endpoint}/submit", data=fields, headers={"Accept": "application/json"}, timeout=20)
    assert "no such field" in reply.text
    assert len(reply.content) < 32 * 1024


def kernel_queues(port: int) -> tuple[int, int]:
    """The bytes in the send and receive queues of the sockets on a port. They count toward a memory limit."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    queues = [row[4].split(":") for row in rows if row[1].endswith(f":{port:04X}")]
    return sum(int(unsent, 16) for unsent, _ in queues), sum(int(unread, 16) for _, unread in queues)


def slow_reader(port: int, source: str = "127.0.0.1") -> socket.socket:
    client = socket.socket()
    client.bind((source, 0))
    client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
    client.connect(("127.0.0.1", port))
    return client


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/net/tcp")
def test_a_client_cannot_grow_the_kernels_receive_buffer(app: LocalApp) -> None:
    megabyte, question = bytes(1 << 20), app.ask(str, max_characters=1 << 20)
    app.answer(question, "x" * (1 << 20))
    path = f"/status/{question.request_id}?token={question.token}"
    with slow_reader(app.port) as client:
        # The app discards this body quickly, so Linux would make the buffer larger.
        client.sendall(b"GET /health HTTP/1.1\r\nContent-Length: %d\r\n\r\n" % (40 << 20))
        for _ in range(40):
            client.sendall(megabyte)
        reply = http.client.HTTPResponse(client)
        reply.begin()
        reply.read()
        # While this reply is unread, the app stops reading.
        client.sendall(f"GET {path} HTTP/1.1\r\nContent-Length: 999999999\r\n\r\n".encode())
        client.settimeout(0.5)
        with suppress(OSError):
            for _ in range(40):
                client.sendall(megabyte)
        assert 0 < kernel_queues(app.port)[1] <= 256 * 1024


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/net/tcp")
def test_replies_cannot_pile_up_in_the_kernel(app: LocalApp) -> None:
    with slow_reader(app.port) as client:
        for _ in range(4):
            with suppress(ConnectionError):
                client.sendall(b"GET /static/x/review.js HTTP/1.1\r\n\r\n")
            one_reply = httpx.get(f"{app.endpoint}/static/x/review.js", timeout=20).content
        assert kernel_queues(app.port)[0] < 2 * len(one_reply)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux is known to split its buffers")
def test_a_local_client_cannot_ask_for_tiny_packets(app: LocalApp, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(socket, "TCP_NOTSENT_LOWAT", raising=False)  # As in conda-forge's Python.
    with socket.socket() as client, pytest.raises(ConnectionError):  # noqa: PT012
        client.settimeout(20)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 88)
        client.connect(("127.0.0.1", app.port))
        client.sendall(b"GET /health HTTP/1.1\r\n\r\n")
        http.client.HTTPResponse(client).begin()


@pytest.mark.skipif(sys.platform != "linux", reason="Linux doubles the limit")
def test_the_receive_buffer_is_limited_before_a_connection_is_accepted(app: LocalApp) -> None:
    sockets = (each for each in gc.get_objects() if type(each) is socket.socket and each.fileno() >= 0)
    listeners = (each for each in sockets if each.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
    [listener] = (each for each in listeners if each.getsockname() == ("127.0.0.1", app.port))
    assert listener.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) == 256 * 1024


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/net/tcp")
@pytest.mark.parametrize("drops_packets", [False, True])
def test_the_kernel_discards_unread_replies_of_closed_connections(app: LocalApp, drops_packets: bool) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        with suppress(OSError):  # Finds the machine's address on its network, if it has one. Sends nothing.
            probe.connect(("192.0.2.1", 9))
        source = probe.getsockname()[0]
    with connected(app.port) if drops_packets else slow_reader(app.port, source) as client:
        if drops_packets:
            client.setsockopt(socket.IPPROTO_IP, 21, 255)  # `IP_MINTTL`
        client.sendall(b"GET /static/x/review.js HTTP/1.1\r\nConnection: close\r\n\r\n")
        httpx.get(f"{app.endpoint}/static/x/review.js", timeout=20)
        end = time.monotonic() + 20
        while kernel_queues(app.port)[0] and time.monotonic() < end:
            time.sleep(0.1)
        assert not kernel_queues(app.port)[0]


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/net/tcp")
def test_the_kernel_does_not_keep_a_connection_whose_end_is_never_confirmed(app: LocalApp) -> None:
    with connected(app.port) as client:
        client.setsockopt(socket.IPPROTO_IP, 21, 255)  # `IP_MINTTL`
        client.shutdown(socket.SHUT_WR)
        ends = f":{app.port:04X} 0100007F:{client.getsockname()[1]:04X}"
        end = time.monotonic() + 15
        while ends in Path("/proc/net/tcp").read_text() and time.monotonic() < end:
            time.sleep(0.1)
        assert ends not in Path("/proc/net/tcp").read_text()


def test_a_client_without_credentials_can_read_until_the_end_of_the_stream(app: LocalApp) -> None:
    with connected(app.port) as client, client.makefile("rb") as reply:
        client.sendall(b"GET /static/x/review.js HTTP/1.0\r\n\r\n")
        time.sleep(0.5)
        assert reply.read().endswith(httpx.get(f"{app.endpoint}/static/x/review.js", timeout=20).content)


@pytest.mark.skipif(sys.platform != "linux", reason="changes the limits of another process")
def test_the_app_still_replies_after_a_script_has_raised_its_limit_of_files(tmp_path: Path) -> None:
    with running_script(tmp_path) as (script, port), ExitStack() as silent:
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200
        resource.prlimit(script.pid, resource.RLIMIT_NOFILE, (1024, 1024))
        time.sleep(0.5)
        for _ in range(140):
            silent.enter_context(connected(port))
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200


def test_idle_connections_cannot_hold_many_headers(app: LocalApp) -> None:
    """Each header could keep a pool of 16 KiB from being reused."""
    with ExitStack() as stack:
        usual, *long = (stack.enter_context(connected(app.port)) for _ in range(13))
        for client, headers in [(usual, 5), *((each, 400) for each in long)]:
            client.sendall(b"GET /health HTTP/1.1\r\n" + b"a:b\r\n" * headers + b"\r\n")
            with http.client.HTTPResponse(client) as reply:
                reply.begin()
                reply.read()

        assert select.select(long, [], [], 5)[0]
        usual.sendall(b"GET /health HTTP/1.1\r\n\r\n")
        assert usual.recv(12) == b"HTTP/1.1 200"


@pytest.mark.parametrize("has_link", [True, False])
def test_the_headers_of_others_do_not_push_out_a_slow_answer(app: LocalApp, has_link: bool) -> None:
    link, other = app.ask(str), app.ask(bool, name="other")
    body = json.dumps({"request_id": link.request_id, "token": link.token, "value": "Yes"}).encode()
    query = f"?request_id={other.request_id}&token={other.token}" if has_link else ""
    stalled = f"POST /submit/json{query} HTTP/1.1\r\nContent-Length: 99\r\n".encode() + b"a:b\r\n" * 60 + b"\r\n"
    with ExitStack() as stack:
        slow = stack.enter_context(connected(app.port))
        slow.sendall(b"POST /submit/json HTTP/1.1\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body[:-1]))
        assert httpx.get(link.form_url, timeout=60).status_code == 200  # By now, the app has read it.
        flood = [stack.enter_context(connected(app.port)) for _ in range(64 if has_link else 65)]
        for client in flood:
            client.sendall(stalled)

        assert select.select([slow, *flood], [], [], 10)[0]
        slow.sendall(body[-1:])
        assert slow.recv(12) == b"HTTP/1.1 200"


def test_connections_that_stay_active_do_not_push_out_a_new_one(tmp_path: Path) -> None:
    with running_script(tmp_path) as (_, port), ExitStack() as stack:
        busy = [stack.enter_context(connected(port)) for _ in range(64)]  # As many as the app allows.
        time.sleep(0.5)
        new = stack.enter_context(connected(port))
        time.sleep(0.5)
        for each in busy:
            with suppress(ConnectionError):
                each.sendall(b"G")
        time.sleep(0.5)
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200
        new.sendall(b"GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        assert new.recv(12) == b"HTTP/1.1 200"


@pytest.mark.skipif(sys.platform != "linux" or os.getuid() != 0, reason="gives sockets to another user")
@pytest.mark.parametrize("user", [0, 1234], ids=["of the app's user", "of a colleague"])
def test_another_user_cannot_push_out_a_new_connection(tmp_path: Path, user: int) -> None:
    """Through `ssh -L`, a request arrives a round trip after its connection."""
    with running_script(tmp_path) as (_, port), ExitStack() as stack:
        new = stack.enter_context(socket.socket())
        new.settimeout(20)
        os.fchown(new.fileno(), user, -1)
        new.connect(("127.0.0.1", port))
        strangers = [stack.enter_context(socket.socket()) for _ in range(70)]  # The app allows 64.
        for stranger in strangers:
            os.fchown(stranger.fileno(), 65534, -1)
            stranger.connect(("127.0.0.1", port))

        assert select.select(strangers, [], [], 10)[0]
        new.sendall(b"GET /health HTTP/1.1\r\n\r\n")
        assert new.recv(12) == b"HTTP/1.1 200"


HEALTH_CHECK = b"GET /health HTTP/1.1\r\n\r\n"
TCP_MD5SIG = 14


@contextmanager
def paused(script: subprocess.Popen[str]) -> Iterator[None]:
    """Keeps new connections waiting in the kernel's queue."""
    script.send_signal(signal.SIGSTOP)
    os.waitpid(script.pid, os.WUNTRACED)
    yield
    script.send_signal(signal.SIGCONT)


def gets_a_reply(client: socket.socket) -> bool:
    with suppress(ConnectionError):
        return client.recv(5) == b"HTTP/"
    return False


@pytest.mark.skipif(sys.platform != "linux" or os.getuid() != 0, reason="gives sockets to another user")
@pytest.mark.parametrize("host", ["127.0.0.1", "::ffff:127.0.0.1"])
@pytest.mark.parametrize(("user", "is_served"), [(0, True), (65534, False)])
def test_another_users_socket_on_a_device_is_refused(app: LocalApp, host: str, user: int, is_served: bool) -> None:
    """On Linux 6.1 and 6.12, a browser's connection can get the same addresses and ports as such a socket."""
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as client:
        client.settimeout(20)
        os.fchown(client.fileno(), user, -1)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"lo")
        with suppress(ConnectionError):
            client.connect((host, app.port))
            client.sendall(HEALTH_CHECK)
        assert gets_a_reply(client) == is_served


def send_raw(source: tuple[str, int], target: tuple[str, int], number: int, acknowledged: int, data: bytes) -> None:
    """Sends a TCP packet that belongs to no socket."""
    header = struct.pack("!HHIIBBH", source[1], target[1], number % 2**32, acknowledged % 2**32, 80, 24, 512)
    addresses = socket.inet_aton(source[0]) + socket.inet_aton(target[0])
    checksum = -int.from_bytes(addresses + struct.pack("!HH", 6, 20 + len(data)) + header + data, "big") % 0xFFFF
    with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.bind((source[0], 0))
        raw.sendto(header + struct.pack("!H2x", checksum) + data, (target[0], 0))


def send_and_lose(client: socket.socket, data: bytes) -> None:
    """Signs a packet, so that the other end drops it. Linux sends it again later. See `tcp_md5sig` in linux/tcp.h."""
    address = struct.pack("=H2x4s", socket.AF_INET, socket.inet_aton("127.0.0.1"))
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    client.setsockopt(socket.IPPROTO_TCP, TCP_MD5SIG, struct.pack("=128s2xH4x80s", address, 3, b"key"))
    client.sendall(data)
    client.setsockopt(socket.IPPROTO_TCP, TCP_MD5SIG, struct.pack("=128s88x", address))


@pytest.mark.skipif(sys.platform != "linux" or os.getuid() != 0, reason="sends a raw packet")
@pytest.mark.parametrize("attack", ["write at once", "replace the app's end", "replace a lost start", "write the end"])
def test_a_connection_that_someone_else_has_written_into_is_refused(tmp_path: Path, attack: str) -> None:
    """A raw packet stands in for one from another user's socket, which takes seconds of preparation."""
    incoming = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP)
    incoming.settimeout(20)
    incoming.bind(("127.0.0.77", 0))  # From now on, it doesn't get the packets of other tests.
    with incoming, running_script(tmp_path) as (script, port), ExitStack() as stack:
        server, start, end = ("127.0.0.1", port), HEALTH_CHECK[:4], HEALTH_CHECK[4:]

        def let_the_app_read() -> None:
            httpx.get(f"http://127.0.0.1:{port}/health", timeout=20)

        with paused(script) if attack in ("write at once", "replace the app's end") else nullcontext():
            client = stack.enter_context(socket.create_connection(server, 20, ("127.0.0.77", 0)))
            while (packet := struct.unpack_from("!20xH2xII", incoming.recv(100)))[0] != port:
                pass
            _, theirs, ours = packet  # The sequence numbers of the handshake.
            if attack == "write at once":
                send_raw(client.getsockname(), server, ours, theirs + 1, start)
                client.sendall(HEALTH_CHECK)
            elif attack == "replace the app's end":  # Then the client has received a reply that this end didn't send.
                send_raw(server, client.getsockname(), theirs + 1, ours, b"")
                client.sendall(HEALTH_CHECK)
            elif attack == "replace a lost start":
                let_the_app_read()
                send_raw(client.getsockname(), server, ours, theirs + 1, start)
                let_the_app_read()
                with suppress(ConnectionError):
                    send_and_lose(client, start)
                    client.sendall(end)
            else:
                client.sendall(start)
                let_the_app_read()
                send_raw(client.getsockname(), server, ours + len(start), theirs + 1, end)
                let_the_app_read()
                with suppress(ConnectionError):
                    client.sendall(end)
        assert not gets_a_reply(client)


HOLD_LOCK = """
import ctypes, fcntl, mmap, os, platform, socket, struct, sys, threading

# Reading this page takes forever. See userfaultfd(2). Other users can do the same with FUSE.
page = mmap.mmap(-1, mmap.PAGESIZE)
faults = ctypes.CDLL(None).syscall(323 if platform.machine() == "x86_64" else 282, 0)
if faults < 0:
    sys.exit(print("forbidden"))
fcntl.ioctl(faults, 0xC018AA3F, struct.pack("3Q", 0xAA, 0, 0))
fcntl.ioctl(faults, 0xC020AA00, struct.pack("4Q", ctypes.addressof(ctypes.c_char.from_buffer(page)), len(page), 1, 0))
client = socket.socket()
os.fchown(client.fileno(), 65534, -1)
client.connect(("127.0.0.1", int(sys.argv[1])))
client.sendall(b"GET /")
threading.Thread(target=client.sendall, args=[page]).start()
os.read(faults, 32)
print("locked", flush=True)
"""


@pytest.mark.skipif(sys.platform != "linux" or os.getuid() != 0, reason="gives a socket to another user")
def test_another_user_who_keeps_their_socket_locked_blocks_nobody(tmp_path: Path) -> None:
    with running_script(tmp_path) as (script, port), ExitStack() as stack:
        with paused(script):
            command = [sys.executable, "-c", HOLD_LOCK, str(port)]
            holder = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
            stack.callback(holder.kill)
            assert holder.stdout is not None
            if (state := holder.stdout.readline()) == b"forbidden\n":
                pytest.skip("needs userfaultfd, which Docker forbids by default")
            assert state == b"locked\n"
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has this check")
@pytest.mark.parametrize("is_lost", [True, False])
def test_a_connection_is_not_reused_after_a_lost_packet(app: LocalApp, is_lost: bool) -> None:
    """The loss would hide a forged packet from the count."""
    with connected(app.port) as client:
        (send_and_lose if is_lost else socket.socket.sendall)(client, HEALTH_CHECK)
        reply = client.recv(10_000)
    assert reply.startswith(b"HTTP/1.1 200")
    assert (b"connection: close" in reply) == is_lost


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has this check")
def test_an_upload_that_was_partly_resent_is_not_taken_for_a_forged_one(tmp_path: Path) -> None:
    with running_script(tmp_path) as (script, port), ExitStack() as stack:
        with paused(script):
            uploading = stack.enter_context(connected(port))
            uploading.sendall(b"GET /health HTTP/1.1\r\nContent-Length: 3000000\r\n\r\n")
            uploading.send(bytes(300_000))
            time.sleep(0.3)  # Linux sends a part of it again.
        assert gets_a_reply(uploading)


def test_a_long_query_is_not_copied_into_a_header(app: LocalApp) -> None:
    """nginx would take the app for broken, and refuse everyone for ten seconds."""
    for query in ({"request_id": "x" * 4200}, {"request_id": "x", "token": "x" * 4200}):
        assert "location" not in httpx.get(f"{app.endpoint}/submit", params=query, timeout=20).headers


@pytest.mark.skipif(sys.platform != "linux", reason="depends on the kernel's buffers")
def test_closed_connections_with_unread_replies_do_not_block_others(tmp_path: Path) -> None:
    link = Asker(str(tmp_path)).ask(str, initial="'" * 80_000, max_characters=80_000)
    with running_script(tmp_path) as (_, port), ExitStack() as stack:
        for _ in range(150):  # The app allows 64 connections.
            client = stack.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
            client.settimeout(20)
            client.connect(("127.0.0.1", port))
            client.sendall(f"GET /form/{link.request_id}?token={link.token} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
            assert client.recv(12) == b"HTTP/1.1 200"
            time.sleep(0.01)
            client.sendall(b"\0")  # The app closes the connection, which stays open until the page is read.
        assert httpx.get(f"http://127.0.0.1:{port}/health", timeout=20).status_code == 200


@pytest.mark.parametrize(
    "sent",
    [
        b"",
        b"GET /health HTTP/1.1\r\nHost: x\r\n",
        b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n\r\n",
        b"POST /submit/json HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{",
        b"POST /submit/json HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n",
    ],
    ids=["nothing", "half a head", "half a second head", "half a body", "half a chunked body"],
)
def test_silent_client_is_disconnected(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, sent: bytes) -> None:
    shorten(monkeypatch, silent_client=0.2)
    with local_app(str(tmp_path)) as app:
        assert b"500" not in reply_to(app, sent)


@pytest.mark.parametrize(
    "sent",
    [
        b"GET / HTTP/1.1\r\nX: " + b"x" * 1_000_000,
        b"GET /?" + b"x&" * 50_000 + b" HTTP/1.1\r\n\r\n",
        b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n" * 10_000,
        b"POST /submit/json HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: " + b"x" * 1_000_000,
        b"GET /health HTTP/1.1\r\n" + b"X: x\r\n" * 1_000 + b"\r\n",
        b"GET /health HTTP/1.1\r\nCookie: " + b"x=x;" * 1_000 + b"\r\n\r\n",
        b"GET /health?" + b"x&" * 1_000 + b" HTTP/1.1\r\n\r\n",
        b"GET /static" + b"/" * 1_000 + b"static/app.js HTTP/1.1\r\n\r\n",
        b"GET /health?" + b"%" * 5_000 + b" HTTP/1.1\r\n\r\n",
        b"GET /health HTTP/1.1\r\nContent-Type: a/b; x=" + b"\\" * 5_000 + b"\r\n\r\n",
        b"GET /health HTTP/1.1\r\nConnection: " + b"," * 5_000 + b"\r\n\r\n",
    ],
    ids=[
        "a long header",
        "a long address",
        "many requests at once",
        "a long trailer",
        "many headers",
        "many cookies",
        "many parameters",
        "many slashes",
        "many escapes in the address",
        "many escapes in a header",
        "many connection options",
    ],
)
def test_oversized_head_is_rejected(app: LocalApp, sent: bytes) -> None:
    reply = reply_to(app, sent)
    assert reply.count(b"HTTP/1.1") <= 2
    assert b"200 OK" not in reply
    assert httpx.get(f"{app.endpoint}/health").status_code == 200


@pytest.mark.parametrize(
    "start", [b"GET /health HTTP/1.1\r\nConnection: upgrade\r\nUpgrade: h2c", b"CONNECT / HTTP/1.1"]
)
def test_a_body_cannot_smuggle_another_request(app: LocalApp, start: bytes) -> None:
    smuggled = b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
    with connected(app.port) as connection:
        connection.sendall(b"%s\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % (start, len(smuggled)))
        received = connection.recv(65536)
        with suppress(ConnectionError):
            connection.sendall(smuggled)
            while some := connection.recv(65536):
                received += some
    assert received.count(b"HTTP/1.1") == 1


def test_an_upload_that_offers_an_upgrade_is_not_stored_empty(app: LocalApp) -> None:
    link = app.ask(File)
    address = f"/upload/{link.request_id}?token={link.token}&name=a.txt"
    head = f"POST {address} HTTP/1.1\r\nHost: x\r\nConnection: upgrade\r\nUpgrade: h2c\r\nContent-Length: 5\r\n\r\n"
    assert b"can't have an Upgrade header" in reply_to(app, head.encode())


def test_a_planted_compression_dictionary_does_not_lock_a_browser_out(app: LocalApp) -> None:
    assert httpx.get(app.link(app.ask()).url, headers={"Dictionary-ID": f'"{";" * 1000}"'}).status_code == 200


def test_escapes_in_a_cookie_are_not_decoded(app: LocalApp, monkeypatch: pytest.MonkeyPatch) -> None:
    """Before Python 3.12.6, that takes quadratic time."""
    unquote = Mock(side_effect=str)
    monkeypatch.setattr("http.cookies._unquote", unquote)
    for count in (1_000, 20_000):
        cookie = 'x="' + "\\0" * count + '"'
        assert httpx.get(app.link(app.ask()).url, headers={"Cookie": cookie}).status_code == 200
    assert unquote.called
    assert not any("\\" in call.args[0] for call in unquote.call_args_list)


def test_a_connection_is_not_reused_if_a_proxy_may_hold_back_a_body(app: LocalApp) -> None:
    head = b"POST /nowhere HTTP/1.1\r\nHost: x\r\nExpect: 100-continue, x\r\nContent-Length: 50\r\n\r\n"
    with connected(app.port) as connection:
        connection.sendall(head)
        received = connection.recv(65536)
        with suppress(ConnectionError):
            connection.sendall(bytes(50) + b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            while some := connection.recv(65536):
                received += some

    assert received.count(b"HTTP/1.1 ") == 1


def test_a_connection_can_be_reused_right_after_a_download(app: LocalApp) -> None:
    link = app.ask(show=b"content")

    def download(_: int) -> set[int]:
        with httpx.Client(base_url=app.endpoint, params={"token": link.token}, timeout=60) as client:
            return {client.get(f"/attachment/{link.request_id}/0").status_code for _ in range(40)}

    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(download, range(4))) == [{200}] * 4


def test_links_are_not_logged_even_at_the_lowest_level(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(1), local_app(str(tmp_path)) as app:
        link = app.ask()
        reply = reply_to(app, f"GET /form/{link.request_id}?token={link.token} HTTP/1.0\r\n\r\n".encode())
    assert reply.startswith(b"HTTP/1.1 200")
    assert caplog.text
    assert link.token not in caplog.text


def test_a_long_address_is_rejected(app: LocalApp) -> None:
    assert httpx.get(f"{app.endpoint}/health?x={'x' * 9_000}", timeout=60).status_code == 400


def test_oversized_head_is_rejected_even_if_it_arrives_at_once(app: LocalApp) -> None:
    sent = b"GET /health HTTP/1.1\r\nHost: x\r\nConnection: close\r\nX: %s\r\n\r\n" % (b"x" * 70_000)
    assert b"200 OK" not in reply_to(app, sent)


@pytest.mark.parametrize(("size", "reply"), [(1, b"too many chunks"), (256, b"403 Forbidden")])
def test_many_chunks_must_not_be_tiny(app: LocalApp, size: int, reply: bytes) -> None:
    head = b"POST /submit/json HTTP/1.1\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
    sizes = [500_000, *[size] * 2_000, 0]  # A large chunk must not pay for any number of tiny ones.
    assert reply in reply_to(app, head + b"".join(b"%x\r\n%b\r\n" % (each, b"x" * each) for each in sizes))


def test_client_can_send_the_next_request_right_after_an_empty_reply(app: LocalApp) -> None:
    with httpx.Client(base_url=app.endpoint) as client:
        replies = [client.get("/submit", params={"request_id": "x"}) for _ in range(200)]
    assert {reply.status_code for reply in replies} == {303}


@pytest.mark.skipif(sys.platform != "linux", reason="reads the kernel's table of sockets")
def test_a_stalled_download_does_not_keep_the_port(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    shorten(monkeypatch, silent_client=0.2)
    with local_app(str(tmp_path)) as app, socket.socket() as browser:
        question = app.link(app.ask(show=[bytes(20_000_000)]))
        (path,) = set(re.findall(r'/attachment/[^"]+', httpx.get(question.url).text))
        browser.connect(("127.0.0.1", app.port))
        browser.sendall(f"GET {html.unescape(path)} HTTP/1.1\r\nHost: x\r\n\r\n".encode())
        assert b" 200 " in browser.recv(100)
        ends = f":{app.port:04X} 0100007F:{browser.getsockname()[1]:04X}"
        for _ in range(200):
            if ends not in Path("/proc/net/tcp").read_text():
                return
            time.sleep(0.05)
        pytest.fail("The kernel still has the connection.")
