"""Asks each question once: finds it again after a retry, and replaces what an earlier attempt asked in its place."""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress

from .._core.concurrency import Once, gather_limited
from .._core.types import Channel
from .._storage.records import LARGE_BYTES, Request, Response, path_by_origin
from .._storage.store import Store
from ..errors import DamagedRecord

_FOLDER = "requests"
_READS_AT_ONCE = 64

Place = tuple[str, str | None, int]
"""The position of a question in its workflow: its name, its key, and its turn."""


def place_of(request: Request) -> Place:
    return request.question.name, request.idempotency_key, request.turn


def request_path(request_id: str) -> str:
    return f"{path_by_origin(_FOLDER, request_id)}.json"


def was_abandoned(response: Response | None) -> bool:
    """Whether a request was replaced or its run ended. If the workflow asks it again, it becomes a new request."""
    return response is not None and (response.status == "replaced" or response.channel is Channel.RUN_ENDED)


async def list_requests(store: Store, origin_id: str, found: dict[str, Request]) -> list[Request]:
    """All requests of an origin, the oldest first. Damaged records are skipped, and large ones become `BriefRequest`.

    Args:
        found: Collects the requests by path. After a failure, pass it again to continue instead of starting over.
    """

    async def read(path: str) -> None:
        with suppress(DamagedRecord):
            request = await store.read_expected(path, Request)
            # Someone may have copied a record within its folder.
            if request is not None and request_path(request.request_id) == path:
                found[path] = request.brief() if sizes[path] > LARGE_BYTES else request

    sizes = await store.sizes(f"{_FOLDER}/{origin_id}")
    unread = [path for path in sizes if path not in found]
    await gather_limited((read(path) for path in unread if sizes[path] <= LARGE_BYTES), _READS_AT_ONCE)
    # On a slow connection, many large reads at once would all time out.
    await gather_limited((read(path) for path in unread if sizes[path] > LARGE_BYTES), 2)
    return sorted(found.values(), key=lambda request: (request.created_at, request.request_id))


class RequestHistory:
    """The requests that one attempt of a task knows about. Safe to use from any thread and event loop.

    An attempt may have several origins, because Flyte runs a trace as a separate action.
    """

    def __init__(self) -> None:
        self._origins: dict[str, Once[OriginRequests]] = {}
        self._found: dict[str, dict[str, Request]] = {}

    async def of(
        self, origin_id: str, look_up: Callable[[dict[str, Request]], Awaitable[Iterable[Request]]]
    ) -> OriginRequests:
        """The requests of one origin. The first caller looks them up in the store, and the others wait for it."""

        async def find() -> OriginRequests:
            return OriginRequests(await look_up(self._found.setdefault(origin_id, {})))

        return await self._origins.setdefault(origin_id, Once()).get(find)


class OriginRequests:
    """The requests of one origin: those of earlier attempts, and those of this one."""

    def __init__(self, requests: Iterable[Request] = ()) -> None:
        self._lock = threading.Lock()
        self._earlier = {request.request_id: request for request in requests}
        self._own: set[str] = set()
        self._replaced_by: dict[str, str] = {}
        self._places: defaultdict[Place, list[Request]] = defaultdict(list)
        for request in self._earlier.values():
            self._places[place_of(request)].append(request)

    def was_asked(self, request_id: str) -> bool:
        """Whether an earlier attempt created this request."""
        return request_id in self._earlier

    def add(self, request: Request) -> tuple[Request | None, Sequence[Request]]:
        """Registers a request that this attempt is about to ask.

        Returns:
            The same request as an earlier attempt asked it, or `None`; and the requests that this one replaces. Some of
            those may be closed.
        """
        with self._lock:
            earlier = self._earlier.get(request.request_id)
            replaced: Sequence[Request] = ()
            # If the earlier attempt asked it in another place, the order has changed, as it does for events that are
            # created at once. Then this replaces nothing, because the request in this place may still be asked too.
            if earlier is None or place_of(earlier) == place_of(request):
                replaced = [each for each in self._places.get(place_of(request), ()) if self._replaces(request, each)]
            if request.idempotency_key is not None and earlier is None and request.request_id not in self._own:
                # Only a key can be used twice in one attempt, so other requests never need to be found here again.
                self._places[place_of(request)].append(request.brief())
            self._own.add(request.request_id)
            return earlier, replaced

    def begin_replacing(self, other: Request, request: Request) -> bool:
        """Records that `request` replaces `other`. Returns `False` if this attempt has asked `other` by now."""
        with self._lock:
            if is_replaced := self._replaces(request, other):
                self._replaced_by[other.request_id] = request.request_id
            return is_replaced

    def replaced_by(self, request: Request) -> str | None:
        """The ID of the request that this attempt has begun to replace `request` with."""
        return self._replaced_by.get(request.request_id)

    def _replaces(self, request: Request, other: Request) -> bool:
        # A key belongs to one question at a time, even within one attempt.
        is_replaceable = other.request_id not in self._own or request.idempotency_key is not None
        # `Service.ask` tries the closed generations of a question first. They must not replace the open one.
        is_same = (other.fingerprint, other.occurrence) == (request.fingerprint, request.occurrence)
        is_successor = is_same and other.generation > request.generation
        return is_replaceable and other.request_id != request.request_id and not is_successor
