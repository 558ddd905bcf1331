"""What all routes need: the app's state, the requested question, the responder, and limits on slow requests."""

from __future__ import annotations

import asyncio
import re
import secrets
import shutil
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Annotated

from fastapi import Depends, Query
from pydantic import BeforeValidator, WithJsonSchema
from starlette.requests import ClientDisconnect, HTTPConnection

from .._core.concurrency import Once, Slots, in_thread
from .._core.memory import release_free_memory
from .._core.settings import Settings
from .._events.links import Credentials, derive_key, is_derived_key, proof_key
from .._events.service import Service
from .._flyte.runs import EndedRuns
from .._storage.records import REQUEST_ID, Request
from .._storage.store import memory_limiter
from ..errors import AccessDenied, HitlError, TooManyRequests

_MAX_NAME_CHARACTERS = 200

_MAX_CONNECTIONS = 256
"""These need at most about 130 MB together. A proxy in front of the app uses far fewer."""

MAX_TOTAL_HEAD_PARTS = 4_096
"""The limit for headers, cookies and parameters: of each owner's running requests, and of all waiting connections.

Each can keep two of Python's 16 KiB pools from being reused.
"""

_MIN_REQUESTS = 6  # What each owner may have, however busy the app is. A browser opens this many connections.

_MIN_DISK_BYTES = 1024 * 1024  # What each owner may use, however full the disk is.
_DISK_BYTES = 1024 * 1024 * 1024  # For all requests together, plus room for forms with files.

_FREE_TURN_SECONDS = 0.1  # The CPU time of a turn includes what others did meanwhile.
_DEBT_FACTOR = 3  # So a busy owner gets about a third of the time.
_FREE_DEBT_SECONDS = 6.0  # Three seconds of work without a break.
_MAX_PAUSE_SECONDS = 5.0

# Requests without credentials get a tenth of the time, because they also hold up a script that runs the app.
_ANYONE_DEBT_FACTOR = 10
_ANYONE_FREE_DEBT_SECONDS = 5.0

ANYONE = "anyone"
"""The owner of all requests without valid credentials."""

READINESS_CHECKS = "readiness checks"
"""The owner of requests for `/ready`. They need no credentials, but must not wait behind a flood."""


running_servers: set[object] = set()
"""The apps running in this process. A script starts another one whenever its settings change."""


def max_connections() -> int:
    """The number of connections per app. Together, they get at most a quarter of the files this process may open."""
    try:
        import resource
    except ImportError:  # Windows has no such limit.
        return _MAX_CONNECTIONS
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    share = files // 4 // max(1, len(running_servers))
    return _MAX_CONNECTIONS if files == resource.RLIM_INFINITY else max(16, min(_MAX_CONNECTIONS, share))


class Limits:
    """Shares the app's connections, time, memory and disk between its users.

    Each HTTP request has an owner: the question or inbox that it has credentials for, or else `ANYONE`. A route calls
    `admit` before it uses the store, and takes turns with other owners for everything that is costly. To avoid
    deadlocks, a request only waits for slots that are listed below those that it has.
    """

    def __init__(self) -> None:
        self.requests: Counter[str] = Counter()  # Running requests, by owner.
        self.head_parts: Counter[str] = Counter()  # Their headers, cookies and parameters, even after a hang-up.
        self.disk: dict[int, tuple[str, int]] = {}  # The owner and size of temporary files, by request.
        self.incoming_file_forms = Slots(_MAX_CONNECTIONS)  # One per owner, so slow senders only delay themselves.
        self.file_forms = Slots(4)  # Limits fully received forms, so they don't pile up in memory.
        self.queues = Slots(2 * _MAX_CONNECTIONS)  # Enough for everyone. Owners pause here, without blocking others.
        self.reads = Slots(4)
        self.answers = Slots(4)
        self.large_answer_queue = Slots(16)  # They wait here, out of the way of small requests.
        self.large_answers = Slots(1)  # Sent or stored. One takes seconds, and up to 250 MB. Never for `ANYONE`.
        # One read and one answer per owner. A large request takes both.
        self.running = Slots(2 * _MAX_CONNECTIONS)
        self.pages = Slots(2)  # Long ones also need the slot for large answers.
        self.listings = Slots(2)
        self.downloads = Slots(16)  # Each reads one chunk.
        self.parsed_file_forms = Slots(2)  # Each is split into as many temporary files as it contains.
        self.readiness: Once[str] = Once()  # Anyone can ask for this check, so simultaneous callers share one.
        self._debts: dict[str, float] = {}  # When each owner will have paid off the time of its turns.
        self._anyone_paid_at = 0.0  # The same for `ANYONE`, who pays for every turn, even if nobody is waiting.

    @asynccontextmanager
    async def metered(self, owner: str, slots: Slots) -> AsyncIterator[None]:
        """Runs a block in a slot, and limits the owner's share of time and memory."""
        async with self.queues.acquire((owner, slots)):
            if owner == ANYONE:
                await asyncio.sleep(self._anyone_paid_at - _ANYONE_FREE_DEBT_SECONDS - time.monotonic())
            while self.must_pause(owner):  # noqa: ASYNC110
                await asyncio.sleep(0.1)
            async with AsyncExitStack() as slot, AsyncExitStack() as running:
                await slot.enter_async_context(slots.acquire(owner))
                await running.enter_async_context(self.running.acquire((owner, slots)))
                began, used, waits = time.monotonic(), time.process_time(), [0.0]
                try:
                    with self._limit_memory(owner, slot, running, waits):
                        yield
                finally:
                    # Not the CPU time, because the app may only get part of a core.
                    seconds = time.monotonic() - began - max(waits)
                    busy = min(seconds, time.process_time() - used)
                    if owner == ANYONE:
                        debt = min(_ANYONE_DEBT_FACTOR * busy, _MAX_PAUSE_SECONDS)
                        self._anyone_paid_at = max(self._anyone_paid_at, began) + debt
                    if busy > _FREE_TURN_SECONDS:
                        self.charge(owner, seconds)

    @contextmanager
    def _limit_memory(
        self, owner: str, slot: AsyncExitStack, running: AsyncExitStack, waits: list[float]
    ) -> Iterator[None]:
        """Makes `reserve_memory` trade `slot` for the slot for large answers, and keeps that one until the block ends.

        A separate task holds the slot, because several tasks of a request may ask for it, and some outlive the request.
        Each adds the seconds that it has waited to `waits`.
        """
        holder: asyncio.Task[None] | None = None
        may_continue = asyncio.Event()

        async def hold() -> None:
            await running.aclose()  # The next large request may be waiting for this.
            async with self.large_answer_queue.acquire():
                await slot.aclose()
                async with (
                    self.large_answers.acquire(owner),
                    # Otherwise, one link could have a large answer and a large page in memory at once.
                    self.running.acquire((owner, self.reads)),
                    self.running.acquire((owner, self.answers)),
                ):
                    await in_thread(release_free_memory)  # What earlier requests have left.
                    may_continue.set()
                    with suppress(asyncio.CancelledError):  # That's how the request says that it has ended.
                        await asyncio.Future()
                    await in_thread(release_free_memory)  # Before a page adds to it.

        async def reserve() -> None:
            nonlocal holder
            if holder is None and not may_continue.is_set():
                holder = asyncio.create_task(hold())
            began = time.monotonic()
            await may_continue.wait()
            waits.append(time.monotonic() - began)

        memory_limiter.set(reserve)
        try:
            yield
        finally:
            may_continue.set()
            if holder is not None:
                holder.cancel()

    def charge(self, owner: str, seconds: float) -> None:
        """Records time that an owner has just used."""
        now = time.monotonic()
        paid_at = max(self._debts.get(owner, 0), now - seconds) + _DEBT_FACTOR * seconds
        self._debts = {each: until for each, until in self._debts.items() if until > now}
        self._debts[owner] = min(paid_at, now + _FREE_DEBT_SECONDS + _MAX_PAUSE_SECONDS)

    def must_pause(self, owner: str) -> bool:
        """Whether an owner has kept the app busy, and another one who hasn't is waiting.

        Turns aren't enough: reading a large answer blocks all threads, and would delay every step of other requests.
        """
        busy = {each for each, until in self._debts.items() if until > time.monotonic() + _FREE_DEBT_SECONDS}
        return owner in busy and not busy.issuperset(self.requests)


_LINGER_SECONDS = 1.0


@dataclass
class Proofs:
    """A local app keeps its port for a moment after its last proof or page, because a browser's next request follows.

    Attributes:
        last_at: The monotonic time of the last proof or page.
        have_ended: Whether the app is stopping, and gives no more proofs.
    """

    last_at: float = float("-inf")
    have_ended: bool = False

    def seconds_to_linger(self) -> float:
        return max(0.0, self.last_at + _LINGER_SECONDS - time.monotonic())


@dataclass(frozen=True, kw_only=True)
class AppState:
    """The state of an app.

    Attributes:
        instance: An ID that `/health` returns, to distinguish this process from another one on the same port.
        ended_runs: Closes the questions of ended runs. `None` in the process of a workflow.
        is_local: Whether the app listens on a loopback port, which another user can take once the app has stopped.
        unconfirmed: The questions with an accepted answer whose sender hasn't loaded the page that confirms it. A
            script on a laptop ends as soon as it has its answer, and the app with it, so the app waits for these first.
    """

    service: Service
    settings: Settings
    instance: str = field(default_factory=lambda: secrets.token_hex(8))
    ended_runs: EndedRuns | None = None
    is_local: bool = False
    unconfirmed: set[str] = field(default_factory=set)
    limits: Limits = field(default_factory=Limits)
    proofs: Proofs = field(default_factory=Proofs)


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
    if connection.scope["method"] == "POST" and connection.headers.get("sec-fetch-site") in ("same-site", "cross-site"):
        # The browser adds the proxy's cookie, so anyone with the link could answer on a reviewer's behalf.
        raise AccessDenied("Another website sent this request. Open the question's link, and answer there.")
    name = names[0]
    with suppress(UnicodeError):
        name = name.encode("latin-1").decode()  # Proxies send UTF-8, but Starlette reads headers as Latin-1.
    return name.strip()[:_MAX_NAME_CHARACTERS]


def _number(value: object) -> int | None:
    text = str(value)  # Older versions of FastAPI also validate the default.
    return int(text) if re.fullmatch(r"0|[1-9][0-9]{0,8}", text) else None


Number = Annotated[int | None, BeforeValidator(_number), WithJsonSchema({"type": "string"})]
"""A number in an address or a form. Anything else counts as `None`, so that a mistyped address still opens a page."""


Token = Annotated[str | None, Query(description="The token of the question's link.")]
ResponsePath = Annotated[str | None, Query(description="Accepted instead of `token`.")]
SubmissionNumber = Annotated[Number, Query(description="The number of an answer that the workflow validates.")]


def admit(connection: HTTPConnection, owner: str) -> None:
    """Counts a request until it has a reply. Only the first call for a request has an effect.

    An owner may use twice as many connections as are still free. So one gets many, but always leaves some for others.

    Raises:
        TooManyRequests: The owner has too many requests, or they have too many headers.
    """
    if hasattr(connection.state, "owner"):
        return
    limits = state_of(connection).limits
    max_requests = max_connections() * 3 // 4  # The other connections stay free for new requests.
    requests, parts = limits.requests[owner], getattr(connection.state, "head_parts", 0)
    if requests >= _MIN_REQUESTS and (
        requests >= 2 * (max_requests - limits.requests.total())
        or limits.head_parts[owner] + parts > MAX_TOTAL_HEAD_PARTS
    ):
        raise TooManyRequests("The app is busy with too many requests like this one. Try again in a moment.")
    # A long reply is sent after `release`, and its connection must keep its owner until then.
    connection.state.owner = connection.state.last_owner = owner
    limits.requests[owner] += 1
    limits.head_parts[owner] += parts

    def release() -> None:
        del connection.state.owner
        limits.requests -= Counter([owner])
        limits.head_parts -= Counter({owner: parts})

    connection.state.admission = connection.scope[EXIT_STACK].enter_context(ExitStack())
    connection.state.admission.callback(release)


def readmit(connection: HTTPConnection, owner: str) -> None:
    """Counts an admitted request for another owner. Raises `TooManyRequests` like `admit`."""
    connection.state.admission.close()
    admit(connection, owner)
    disk, key = state_of(connection).limits.disk, id(connection.scope["state"])
    if key in disk:
        disk[key] = (owner, disk[key][1])


def check_open_files(connection: HTTPConnection) -> None:
    """Limits the temporary files of requests without credentials, because a workflow may share the app's process.

    Raises:
        TooManyRequests: The request hasn't sent valid credentials yet, and too many such requests have a file open.
    """
    if getattr(connection.state, "owner", ANYONE) != ANYONE:
        return
    max_files = max_connections() // 8
    if sum(owner == ANYONE for owner, _ in state_of(connection).limits.disk.values()) >= max_files:
        raise TooManyRequests(
            "The app is busy with too many large requests. Put `request_id` and the token before the value, or try "
            "again in a moment."
        )


async def reserve_disk(connection: HTTPConnection, size: int) -> None:
    """Lets a request have `size` bytes in temporary files, until `release_disk`.

    An owner may use as much space as is still free. So one gets a lot, but always leaves some for others.
    Requests without credentials get much less, because anyone can send them on top of their own share.

    Raises:
        TooManyRequests: The owner has used up their share.
    """
    state, owner = state_of(connection), getattr(connection.state, "owner", ANYONE)
    disk = state.limits.disk
    disk[id(connection.scope["state"])] = (owner, size)
    used = sum(size for each, size in disk.values() if each == owner)
    if used <= _MIN_DISK_BYTES:
        return
    # A form with files is on the disk twice while it's parsed, and needs as much again to stay free.
    limit = _DISK_BYTES + 4 * state.settings.max_upload_bytes
    free = await in_thread(lambda: shutil.disk_usage(tempfile.gettempdir()).free)
    if used > min(free // 8 if owner == ANYONE else free, limit - sum(size for _, size in disk.values())):
        release_disk(connection)
        raise TooManyRequests(
            "The app doesn't have enough disk space for this request right now. Try again in a moment, or send less."
        )


def release_disk(connection: HTTPConnection) -> None:
    state_of(connection).limits.disk.pop(id(connection.scope["state"]), None)


@asynccontextmanager
async def turn(connection: HTTPConnection, slots: Slots, queue: int = 0) -> AsyncIterator[None]:
    """Runs a block when it's the turn of the request's owner. Blocks with different `queue` numbers may run at once."""
    owner, limits = connection.state.owner, state_of(connection).limits
    is_outermost = slots in (limits.reads, limits.answers)  # Most other turns are part of these.
    async with limits.metered(owner, slots) if is_outermost else slots.acquire((owner, queue)):
        # An answer still counts if its sender closes the tab.
        if connection.scope["method"] == "GET" and hasattr(connection.state, "has_hung_up"):
            raise ClientDisconnect
        yield


async def take_turn(connection: HTTPConnection, slots: Slots) -> None:
    """Waits for a turn unless the request has it already, and keeps it until the request has a reply."""
    taken = getattr(connection.state, "turns", ())
    if slots not in taken:
        await connection.scope[EXIT_STACK].enter_async_context(turn(connection, slots))
        connection.state.turns = (*taken, slots)


async def owner_of(connection: HTTPConnection, request_id: str, credentials: Credentials) -> str:
    """The question's ID if the credentials are valid, or else `ANYONE`. Only needs the cached signing key."""
    if REQUEST_ID.fullmatch(request_id):
        with suppress(HitlError):
            credentials.check(request_id, await state_of(connection).service.links())
            return request_id
    return ANYONE


async def read_request(
    connection: HTTPConnection, request_id: str, credentials: Credentials, *, takes_turn: bool = True
) -> Request:
    """Admits the caller, and reads a question that they have access to.

    Args:
        takes_turn: `False` for uploads and downloads, which last as long as the client likes.
    """
    state, owner = state_of(connection), await owner_of(connection, request_id, credentials)
    admit(connection, owner)
    if takes_turn:
        await take_turn(connection, state.limits.reads)
    elif owner == ANYONE:
        # The credentials may still be valid if the store just failed to send the key. Then the turn must end here.
        async with turn(connection, state.limits.reads):
            return await state.service.authorized_request(request_id, credentials)
    return await state.service.authorized_request(request_id, credentials)


async def _by_token(connection: HTTPConnection, request_id: str, token: Token = None) -> Request:
    return await read_request(connection, request_id, Credentials(token=token))


async def _by_token_or_path(
    connection: HTTPConnection, request_id: str, token: Token = None, response_path: ResponsePath = None
) -> Request:
    credentials = Credentials(token=token, response_path=response_path)
    return await read_request(connection, request_id, credentials, takes_turn=False)


RequestByToken = Annotated[Request, Depends(_by_token)]
"""The request in the address, if the caller has the token of its link."""

RequestByTokenOrPath = Annotated[Request, Depends(_by_token_or_path)]
"""The request in the address, if the caller has the token of its link or its response path."""


EXIT_STACK = "flyteplugins.hitl.exit_stack"
"""The key in a request's scope of the `AsyncExitStack` that closes after the reply."""

HEAD_ONLY = "flyteplugins.hitl.head_only"
"""The key that is set for HEAD requests, so that routes can skip expensive bodies."""


def files_purpose(connection: HTTPConnection) -> str:
    """The purpose of a key that only loads attachments.

    After a local app has stopped, browsers may send it to the next program on the port. So it expires with the app.
    """
    state = state_of(connection)
    return f"files of {state.instance}" if state.is_local else "files"


PROOF_SECONDS = 8.0
"""How long the store may delay a proof. A page gives up after 10 seconds."""


def proof_key_of_app(token: str, connection: HTTPConnection) -> str:
    _, port = connection.scope.get("server") or (None, None)
    return proof_key(token, port, is_local=state_of(connection).is_local)


def proof_of_app(token: str, connection: HTTPConnection) -> str:
    """Proves to a page that it's talking to an app for this store. The page's challenge prevents replays."""
    proofs = state_of(connection).proofs
    if proofs.have_ended:
        return ""
    proofs.last_at = time.monotonic()
    return derive_key(proof_key_of_app(token, connection), connection.query_params.get("challenge", ""))


async def token_of_key(connection: HTTPConnection, request_id: str, key: str, purpose: str) -> str:
    """Checks a key and returns the token it was derived from."""
    token = (await state_of(connection).service.links()).token(request_id)
    if not is_derived_key(key, token, purpose):
        raise AccessDenied("The key in this address doesn't match the question. Open the question's link again.")
    return token
