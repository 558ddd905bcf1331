"""Writes a message about questions, and sends it with Apprise. Everything here blocks, so call it in a thread.

An address is a secret, and Apprise and the libraries below it quote addresses in logs and errors. So none of their text
leaves this module.
"""

from __future__ import annotations

import html
import logging
import re
import sys
from collections.abc import Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from urllib.parse import urlsplit

from .._content.markdown import render_markdown
from .._events.links import FormLink
from .._forms.form import Form
from .._text import clean_line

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
        elif status := re.search(r"\berror=([345]\d\d)\b", logged):
            self.error = f"The server replied with status {status[1]}."
            self.is_temporary = status[1] in ("408", "429") or status[1].startswith("5")


_sending: ContextVar[SendResult | None] = ContextVar("sending", default=None)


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
    """Sends a message to one address. Nothing is logged in this thread from now on.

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
