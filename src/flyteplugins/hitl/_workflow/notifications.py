"""Tells people about questions in the background: `notify=`, `remind_after=` and `on_asked=`.

A delivery is recorded after it is sent, and a restarted task sends what isn't recorded. So a crash between the two
repeats a message, and no crash loses one.
"""

from __future__ import annotations

import asyncio
import contextvars
import hashlib
import html
import inspect
import itertools
import logging
import os
import re
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar
from urllib.parse import urlsplit

import flyte

from .._content.markdown import render_markdown
from .._core.concurrency import Once, background, gather_limited, in_daemon_thread, with_timeout
from .._core.settings import Settings
from .._events.inbox import create_message_scope, delivery_path, read_delivery
from .._events.links import FormLink
from .._events.service import Service
from .._events.waiter import backoff
from .._forms.form import Form
from .._storage.records import Delivery, DeliveryKind, Request, Response
from .._storage.store import new_nonce
from .._text import clean_line, type_of
from ..errors import DamagedRecord, InvalidParameter, StoreUnavailable

if TYPE_CHECKING:
    from concurrent.futures import Future

    from .._core.event import Event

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


def named_recipients(notify: object) -> list[str]:
    """The recipients in `notify=`, sorted.

    `notify=[]` returns `["nobody"]`, to tell it apart from `notify=None`.
    A secret is identified by its variable name, so you can rotate its URL.
    """

    def names(value: object) -> list[str]:
        if isinstance(value, (list, tuple)):
            return [name for each in value for name in names(each)]
        if isinstance(value, flyte.Secret):
            return [str(value.as_env_var)]
        return [each.url for each in parse_addresses(value)]

    return [] if notify is None else sorted(names(notify)) or ["nobody"]


class Notifier:
    """Delivers the notifications of a process. Its methods return immediately."""

    def __init__(self, service: Service) -> None:
        self._service = service
        self._recipients: dict[tuple[Address, str], _Recipient] = {}
        # Both by request ID. A task that is retried in this process asks its questions again.
        self._deliveries: dict[str, dict[Address, Future[None]]] = {}
        self._calls: dict[str, Future[None]] = {}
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
            # Not on the caller's loop, which may end or be blocked right after it has asked.
            call = partial(self._call, on_asked, event, request, asyncio.get_running_loop())
            running = self._calls[request.request_id] = background.submit(call, contextvars.copy_context())
            running.add_done_callback(lambda _: self._calls.pop(request.request_id, None))

    async def _call(
        self, on_asked: Callable[[Any], object], event: Event[Any], request: Request, loop: asyncio.AbstractEventLoop
    ) -> None:
        if await _sent_at(self._service, request, "function", "on_asked"):
            return
        result = SendResult(service="Python")
        try:
            returned = await in_daemon_thread(on_asked, event)
            if inspect.isawaitable(returned):
                # An async function may use clients that belong to the caller's loop.
                loop = loop if loop.is_running() else asyncio.get_running_loop()
                await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(asyncio.wait_for(returned, None), loop))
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
            while (left := remind_after - (await self._now() - sent_at).total_seconds()) > 0:  # noqa: ASYNC110
                await asyncio.sleep(min(left, 60))
            await self._deliver(link, "reminder")

    async def _now(self) -> datetime:
        return await _retry(partial(self._service.now, is_required=True))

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
        is_late = request.is_past_deadline(await self._now())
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


# Writing a message

_MAX_LINKS = 10

_SIZES = ((1_000, _MAX_LINKS), (200, _MAX_LINKS), (200, 0), (40, 0))
"""Pairs of prompt length and link count. A message uses the first size that fits its service."""

_LINK_FORMATS = {"text": "{label}: {url}", "markdown": "[{label}]({url})", "html": '<a href="{url}">{label}</a>'}

_LOOKALIKES = str.maketrans("<>[]`*\\", "＜＞()'∗⧵")
_MARKUP = re.compile(r"[@|~]|&(?=#?\w+;)")


def _sanitize(text: str, limit: int) -> str:
    """Puts text on one line, and breaks its mentions, tags and links with invisible spaces and similar characters.

    Escaping isn't enough: Discord and Mattermost find `@everyone` and Markdown even in plain text.
    """
    return _MARKUP.sub("\\g<0>\u200b", clean_line(text, limit).translate(_LOOKALIKES))


def _prompt(link: FormLink, limit: int) -> str:
    return _sanitize(html.unescape(re.sub("<[^>]*>", "", render_markdown(link.request.question.prompt))), limit)


@dataclass(frozen=True, kw_only=True)
class Notification:
    """A message about one question, or about several with the link to their inbox."""

    links: Sequence[FormLink]
    inbox_url: str | None
    is_reminder: bool

    @property
    def title(self) -> str:
        name = _sanitize(self.links[0].request.question.name, 80)
        subject = f"{len(self.links):,} questions are" if self.inbox_url else f"“{name}” is"
        return f"{'Reminder: ' if self.is_reminder else ''}{subject} waiting for an answer"

    def body(self, markup: str, max_characters: int) -> str:
        for size in _SIZES:
            body = "\n\n".join(_paragraph(markup, *each) for each in self._paragraphs(*size))
            if len(self.title) + len(body) < max_characters:
                break
        return body

    def _paragraphs(self, characters: int, max_links: int) -> Iterator[tuple[str, str | None]]:
        """Yields the text of each paragraph, and its link."""
        first = self.links[0]
        if self.inbox_url:
            for link in self.links[:max_links]:
                yield f"“{_prompt(link, characters // 5)}”", link.form_url
            yield f"Open all {len(self.links):,} questions", self.inbox_url
        else:
            yield f"“{_prompt(first, characters)}”", None
            choices = Form(first.request.question.answer_schema).choices()
            for number, choice in enumerate(choices if len(choices) <= max_links else (), 1):
                yield _sanitize(choice.label, 60), f"{first.form_url}&choice={number}"
            yield "Open the form", first.form_url
        deadline = min((link.request.deadline for link in self.links if link.request.deadline), default=None)
        label = "First deadline" if self.inbox_url else "Deadline"
        yield f"{label}: {deadline:%Y-%m-%d %H:%M} UTC" if deadline else "No deadline", None
        if re.fullmatch(r"127[.\d]+|::1|(.+\.)?localhost", urlsplit(first.endpoint).hostname or ""):
            yield "These links only work on the computer that runs the workflow.", None


def _paragraph(markup: str, text: str, url: str | None) -> str:
    escape = html.escape if markup == "html" else str
    content = escape(text)
    if url is not None:
        # Chat apps mistake these characters in a token for emphasis, or for punctuation after the link.
        page, _, query = url.partition("?")
        query = query.replace("_", "%5F").replace("-", "%2D")
        content = _LINK_FORMATS[markup].format(label=content, url=escape(f"{page}?{query}"))
    return f"<p>{content}</p>" if markup == "html" else content


# Sending with Apprise. An address is a secret, and Apprise and the libraries below it quote addresses in logs and
# errors. So none of their text is passed on.


@dataclass(kw_only=True)
class SendResult:
    """The result of an attempt to send a message.

    Attributes:
        error: Why it failed, in our own words. `None` if it succeeded.
        is_temporary: Whether a retry may help.
    """

    service: str = "Apprise"
    error: str | None = None
    is_temporary: bool = False

    def explain(self, error: BaseException | None, logged: str) -> None:
        """Finds the reason for a failure. Apprise doesn't raise errors, but it logs while it handles them."""
        refused = [code for code, _ in getattr(error, "recipients", {}).values()]
        if code := getattr(error, "smtp_code", max(refused, default=None)):
            self.error, self.is_temporary = f"The mail server replied with code {code:d}.", code < 500
        elif isinstance(error, OSError):
            self.error, self.is_temporary = f"The connection failed ({type(error).__name__}).", True
        elif isinstance(error, KeyError) and _is_from_proxy_lookup(error):
            # urllib reads all variables to find a proxy, and fails if another thread removes one just then.
            self.error, self.is_temporary = "The environment variables changed while it was being sent.", True
        elif status := re.search(r"\berror=([345]\d\d)\b", logged):
            self.error = f"The server replied with status {status[1]}."
            self.is_temporary = status[1] in ("408", "429") or status[1].startswith("5")


_sending: ContextVar[SendResult | None] = ContextVar("sending", default=None)


def _is_from_proxy_lookup(error: BaseException) -> bool:
    return any(frame.f_code.co_name == "getproxies_environment" for frame, _ in traceback.walk_tb(error.__traceback__))


def _drop_while_sending(record: logging.LogRecord) -> bool:
    result = _sending.get()
    if result is not None and record.name == "apprise":
        result.explain(sys.exc_info()[1], record.getMessage() if record.levelno >= logging.WARNING else "")
    return result is None


def _filter_logs() -> None:
    # Apprise gives some reasons only in debug records. Changing its level would affect the author's own use of it.
    source = logging.getLogger("apprise")
    vars(source)["isEnabledFor"] = lambda level: bool(_sending.get()) or logging.Logger.isEnabledFor(source, level)
    # Each service may use another library, and a logger's filters don't apply to its children.
    for logger in (logging.root, *logging.root.manager.loggerDict.copy().values()):
        if isinstance(logger, logging.Logger):
            logger.addFilter(_drop_while_sending)


def send(address: str, notification: Notification, reached: list[object]) -> SendResult:
    """Sends a message to one address. Needs its own thread: it blocks, and nothing is logged there from now on.

    Args:
        reached: The people or channels of the address that already have the message. They are skipped, and new ones
            are added.
    """
    try:
        import apprise
    except ImportError:
        return SendResult(error="Apprise isn't installed. Install `flyteplugins-hitl[notify]` where the task runs.")
    result = SendResult(error="The service didn't accept the message. Try the address with `apprise -vv`.")
    _sending.set(result)
    _filter_logs()
    try:
        # Without Apprise's own threads, which would keep the process from exiting while a server hangs.
        asset = apprise.AppriseAsset(app_id="Flyte", app_desc="Flyte", async_mode=False, service_timeout=0)
        service = apprise.Apprise.instantiate(address, asset=asset)
        if service is None:
            return SendResult(error="The address is invalid. Try it with `apprise -vv`.")
        _filter_logs()  # The service has imported its libraries.
        earlier = tuple(reached)
        vars(service).update(
            is_delivered=lambda key, *_, **__: key in earlier,
            mark_delivered=lambda key, *_, **__: reached.append(key),
            # After the default of 4 seconds, a slow server would get the message again with each retry.
            socket_read_timeout=max(service.socket_read_timeout, 30),
        )
        result.service, markup = str(service.service_name), apprise.NotifyFormat(service.resolve_format(None)).value
        body = notification.body(markup, service.body_maxlen)
        sender = apprise.Apprise(service, asset=asset)
        if sender.notify(body, notification.title, body_format=markup):
            return SendResult(service=result.service)
    except Exception as error:
        result.error = f"Apprise raised {type(error).__name__}. Try the address with `apprise -vv`."
    return result
