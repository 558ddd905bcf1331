"""Tells people about questions in the background: `notify=`, `remind_after=` and `on_asked=`.

A delivery is recorded after it is sent, and a restarted task sends what isn't recorded. So a crash between the two
repeats a message, and no crash loses one.
"""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import itertools
import logging
import os
import re
import traceback
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

import flyte

from .._concurrency import Once, background, gather_limited, in_daemon_thread, with_timeout
from .._events.deliveries import create_message_scope, delivery_path, read_delivery
from .._events.links import FormLink
from .._events.service import Service
from .._events.waiter import backoff
from .._settings import Settings
from .._storage.records import Delivery, DeliveryKind, Request, Response
from .._storage.store import new_nonce
from .._text import type_of
from ..errors import DamagedRecord, InvalidParameter, StoreUnavailable
from .messages import Notification, SendResult, send

if TYPE_CHECKING:
    from concurrent.futures import Future

    from .._ask import Event

T = TypeVar("T")

logger = logging.getLogger("flyteplugins.hitl")

_BATCH_SECONDS = 2.0
"""How long a message waits for another question, up to `_BATCH_WAITS` times."""
_BATCH_WAITS = 5

_SEND_SECONDS = 120.0
_LONGEST_PAUSE = 900.0


@dataclass(frozen=True)
class Address:
    """An Apprise URL, or the name of the environment variable that should have contained one."""

    url: str = field(default="", repr=False)
    missing: str = ""


def parse_addresses(notify: object) -> list[Address]:
    if notify is None:
        default = Settings.from_environment().notify
        notify = () if default is None else default.get_secret_value()
    if isinstance(notify, (list, tuple)) and None not in notify:
        return [address for each in notify for address in parse_addresses(each)]
    if isinstance(notify, flyte.Secret) and notify.as_env_var:
        return parse_addresses(os.environ.get(notify.as_env_var, "")) or [Address(missing=notify.as_env_var)]
    if isinstance(notify, str):
        return [Address(url) for url in re.split(r"[\s,]+(?=\w+://)", notify.strip()) if url]
    raise InvalidParameter(
        f"`notify` is {type_of(notify)} that can't be used. Pass an Apprise URL, a `flyte.Secret` with `as_env_var=`, "
        "or a list of these."
    )


class Notifier:
    """Delivers the notifications of a process. Its methods return immediately."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self._recipients: dict[tuple[Address, str], _Recipient] = {}
        # Both by request ID. A task that is retried in this process asks its questions again.
        self._deliveries: dict[str, dict[Address, Future[None]]] = {}
        self._calls: dict[str, asyncio.Task[None]] = {}
        service.outcome_listeners.append(self._on_closed)

    def notify(self, link: FormLink, addresses: Sequence[Address], remind_after: float | None) -> None:
        for address in addresses:
            new = _Recipient(self._service, address, link.endpoint)
            recipient = self._recipients.setdefault((address, link.endpoint), new)
            running = self._deliveries.setdefault(link.request.request_id, {})
            if address not in running:
                running[address] = background.submit(partial(recipient.notify, link, remind_after))

    def _on_closed(self, response: Response) -> None:
        for delivery in tuple(self._deliveries.pop(response.request_id, {}).values()):
            delivery.cancel()

    def call(self, on_asked: Callable[[Any], object], event: Event[Any], request: Request) -> None:
        if request.request_id not in self._calls:
            # On the caller's loop, because an async function may use clients that belong to it.
            task = self._calls[request.request_id] = asyncio.create_task(self._call(on_asked, event, request))
            task.add_done_callback(lambda _: self._calls.pop(request.request_id, None))

    async def _call(self, on_asked: Callable[[Any], object], event: Event[Any], request: Request) -> None:
        if await _sent_at(self._service, request, "function", "on_asked"):
            return
        result = SendResult(service="Python")
        try:
            returned = await in_daemon_thread(on_asked, event)
            if inspect.isawaitable(returned):
                await returned
        except Exception as error:
            # Not the error's message: HTTP clients put the URL of a webhook there.
            result.error = f"It raised {type(error).__name__}."
            frames = traceback.extract_tb(error.__traceback__)
            places = ", ".join(f"{os.path.basename(frame.filename)}:{frame.lineno}" for frame in frames)
            logger.warning("`on_asked` failed for “%s”. %s Traceback: %s", event.name, result.error, places)
        await _record(self._service, request, "function", "on_asked", result)


class _Recipient:
    """Batches and sends the messages to one address. Runs on the background loop."""

    def __init__(self, service: Service, address: Address, endpoint: str) -> None:
        self._service = service
        self._address = address
        self._endpoint = endpoint
        self._id = Once[str]()
        self._batches: dict[DeliveryKind, tuple[list[FormLink], asyncio.Task[None]]] = {}

    async def notify(self, link: FormLink, remind_after: float | None) -> None:
        sent_at = await self._deliver(link, "message")
        if remind_after is not None:
            # In steps, because timers stop while a laptop sleeps.
            while (left := remind_after - (self._service.clock.now() - sent_at).total_seconds()) > 0:  # noqa: ASYNC110
                await asyncio.sleep(min(left, 60))
            await self._deliver(link, "reminder")

    async def _hash(self) -> str:
        """Names the recipient in the store. If the app has moved, the name changes, and people get the new links."""
        salt = (await self._service.links()).store_id() + self._endpoint + self._address.missing
        # A slow hash, because the address may contain a password.
        slow_hash = partial(hashlib.scrypt, salt=salt.encode(), n=2**14, r=8, p=1, dklen=6)
        return (await in_daemon_thread(slow_hash, self._address.url.encode(errors="replace"))).hex()

    async def _deliver(self, link: FormLink, kind: DeliveryKind) -> datetime:
        """Adds a question to the next message, unless an earlier attempt sent it. Returns when it went out."""
        recipient = await self._id.get(self._hash)
        if sent_at := await _sent_at(self._service, link.request, recipient, kind):
            return sent_at
        if kind not in self._batches:
            self._batches[kind] = [], asyncio.create_task(self._send_batch(recipient, kind))
        links, sending = self._batches[kind]
        links.append(link)
        await asyncio.shield(sending)
        return self._service.clock.now()

    async def _send_batch(self, recipient: str, kind: DeliveryKind) -> None:
        links, _ = self._batches[kind]
        for _wait in range(_BATCH_WAITS):
            count = len(links)
            await asyncio.sleep(_BATCH_SECONDS)
            if len(links) == count:
                break
        del self._batches[kind]
        last = None
        reached: list[object] = []
        for failures in itertools.count(1):
            are_due = await gather_limited(self._is_due(link.request, recipient, kind) for link in links)
            links = list(itertools.compress(links, are_due))
            if not links:
                return
            result = await self._send(links, kind, reached)
            if result != last:
                if result.error is not None:
                    name, retry = links[0].request.question.name, " Retrying." if result.is_temporary else ""
                    logger.warning(
                        "Can't send a %s about “%s” (%s). %s", kind, name, result.service, result.error + retry
                    )
                await gather_limited(_record(self._service, link.request, recipient, kind, result) for link in links)
            if not result.is_temporary:
                return
            last = result
            await asyncio.sleep(backoff(failures, _LONGEST_PAUSE))

    async def _is_due(self, request: Request, recipient: str, kind: DeliveryKind) -> bool:
        """Whether a question is still open, and no other process has sent it in the meantime."""
        try:
            if await _retry(partial(self._service.response, request)) is not None:
                return False
        except DamagedRecord:
            return False  # `wait` reports it. The other questions of the message still go out.
        is_late = request.is_past_deadline(self._service.clock.now())
        return not is_late and not await _sent_at(self._service, request, recipient, kind)

    async def _send(self, links: list[FormLink], kind: DeliveryKind, reached: list[object]) -> SendResult:
        if self._address.missing:
            return SendResult(error=f"{self._address.missing} isn't set. Add the secret to the task's `secrets=`.")
        links.sort(key=lambda link: link.request.created_at)
        inbox_url = None
        if len(links) > 1:
            scope = await _retry(partial(create_message_scope, self._service.store, [each.request for each in links]))
            inbox_url = replace(links[0], inbox_key=(await self._service.links()).inbox_key(scope)).inbox_url
        notification = Notification(links=links, inbox_url=inbox_url, is_reminder=kind == "reminder")
        try:
            return await with_timeout(_SEND_SECONDS, in_daemon_thread(send, self._address.url, notification, reached))
        except asyncio.TimeoutError:
            return SendResult(error="The server didn't reply in time.", is_temporary=True)


async def _sent_at(service: Service, request: Request, recipient: str, kind: DeliveryKind) -> datetime | None:
    delivery = await _retry(partial(read_delivery, service.store, delivery_path(request, recipient, kind)))
    return None if delivery is None or delivery.error else delivery.attempted_at


async def _record(service: Service, request: Request, recipient: str, kind: DeliveryKind, result: SendResult) -> None:
    delivery = Delivery(
        nonce=new_nonce(),
        request_id=request.request_id,
        kind=kind,
        service=result.service,
        error=result.error,
        attempted_at=service.clock.now(),
    )
    await _retry(partial(service.store.overwrite, delivery_path(request, recipient, kind), delivery))


async def _retry(work: Callable[[], Awaitable[T]]) -> T:
    """Retries for as long as the store is down. The wait for the answer logs the outage."""
    failures = 0
    while True:
        try:
            return await work()
        except StoreUnavailable:
            failures += 1
            await asyncio.sleep(backoff(failures))
