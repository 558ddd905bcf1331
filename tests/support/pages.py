"""Read pages and submit forms over HTTP, as a browser without JavaScript does."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from html.parser import HTMLParser
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import httpx

import flyteplugins.hitl as hitl
from tests.support.scripts import Link

Pair = tuple[str, str]

_TIME = r"\d{2}:\d{2}(:\d{2}(\.\d{1,3})?)?"
_VALID = {
    "date": re.compile(r"\d{4}-\d{2}-\d{2}"),
    "time": re.compile(_TIME),
    "datetime-local": re.compile(rf"\d{{4}}-\d{{2}}-\d{{2}}[T ]{_TIME}"),
}


class Element(NamedTuple):
    tag: str
    attributes: dict[str, str | None]


class Page(HTMLParser):
    """A parsed page.

    Attributes:
        elements: All elements, in order.
        text: The visible text, with single spaces.
        title: The title.
        action: The URL to which its form is submitted, or `None` if there is no form.
        buttons: The buttons.
        pairs: The names and values that its forms submit, without the buttons.
        answer_pairs: The same, only for the form that takes the answer.
    """

    def __init__(self, html: str) -> None:
        super().__init__(convert_charrefs=True)
        self.elements: list[Element] = []
        self.title = ""
        self.action: str | None = None
        self.buttons: list[Element] = []
        self.pairs: list[Pair] = []
        self.answer_pairs: list[Pair] = []
        self._text = ""
        self._hidden: Element | None = None
        self._content = ""
        self._select = ""
        self._options: list[tuple[str, bool]] = []
        self._is_answer = False
        self.feed(html)
        self.close()
        self.text = " ".join(self._text.split())

    @property
    def fields(self) -> dict[str, str]:
        """The pairs as a dictionary."""
        return dict(self.pairs)

    def find(self, tag: str) -> list[dict[str, str | None]]:
        """Returns the attributes of all elements with this tag."""
        return [element.attributes for element in self.elements if element.tag == tag]

    def addresses(self) -> list[str]:
        """Returns every URL that the page links to or loads."""
        found = (element.attributes.get(name) for element in self.elements for name in ("href", "src", "action"))
        return [address for address in found if address]

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        element = Element(tag, dict(attrs))
        attributes = element.attributes
        self.elements.append(element)
        if tag in ("title", "textarea", "script", "style"):
            self._hidden, self._content = element, ""
        elif tag == "form":
            self.action = attributes.get("action")
            self._is_answer = "answer" in (attributes.get("class") or "")
        elif tag == "button":
            self.buttons.append(element)
        elif tag == "select":
            self._select, self._options = attributes.get("name") or "", []
        elif tag == "option":
            self._options.append((attributes.get("value") or "", "selected" in attributes))
        elif tag == "input":
            self._add_input(attributes)

    def handle_data(self, data: str) -> None:
        if self._hidden is None:
            self._text += data
        else:
            self._content += data

    def handle_endtag(self, tag: str) -> None:
        if tag == "select":
            chosen = [value for value, is_selected in self._options if is_selected]
            self._add(self._select, (chosen or [self._options[0][0]])[-1])
        elif tag == "form":
            self._is_answer = False
        elif self._hidden is not None and self._hidden.tag == tag:
            if tag == "title":
                self.title = self._content
            elif tag == "textarea":
                # Browsers ignore a line break after the start tag.
                self._add(self._hidden.attributes.get("name") or "", self._content.removeprefix("\n"))
            self._hidden = None

    def _add_input(self, attributes: dict[str, str | None]) -> None:
        kind, value = attributes.get("type") or "text", attributes.get("value") or ""
        if kind in ("radio", "checkbox") and "checked" not in attributes:
            return
        if kind in _VALID and not _VALID[kind].fullmatch(value):
            value = ""
        if kind not in ("hidden", "radio", "checkbox"):
            value = value.replace("\n", "").replace("\r", "")
        self._add(attributes.get("name") or "", value)

    def _add(self, name: str, value: str) -> None:
        if name:
            self.pairs.append((name, value))
            if self._is_answer:
                self.answer_pairs.append((name, value))


def form_pairs(html: str) -> list[Pair]:
    """Returns what a browser submits if nobody edits the form, with CRLF for line breaks."""
    return [(name, value.replace("\n", "\r\n")) for name, value in Page(html).answer_pairs]


def parse_page(reply: httpx.Response) -> Page:
    """Parses a reply that must be a page."""
    assert reply.headers["content-type"] == "text/html; charset=utf-8"
    return Page(reply.text)


def check_security_headers(reply: httpx.Response) -> None:
    expected = {
        "x-content-type-options": "nosniff",
        "x-frame-options": "DENY",
        "referrer-policy": "no-referrer",
        "cross-origin-opener-policy": "same-origin",
        "cross-origin-resource-policy": "same-origin",
        "permissions-policy": "camera=(), geolocation=(), microphone=(), payment=()",
        "x-robots-tag": "noindex, nofollow",
        "server": None,
    }
    assert {name: reply.headers.get(name) for name in expected} == expected, reply
    assert "/static/" in reply.url.path or reply.headers["cache-control"] == "no-store"

    policy = reply.headers["content-security-policy"]
    directives = dict(part.split(" ", 1) for part in policy.split("; "))
    assert directives["script-src"] == directives["style-src"] == directives["form-action"] == "'self'"
    assert directives["default-src"] == directives["base-uri"] == directives["frame-ancestors"] == "'none'"
    assert "unsafe" not in policy


def parse_problem(reply: httpx.Response, status: int) -> dict[str, Any]:
    """Parses a reply that must be a problem detail (RFC 9457) with this status."""
    assert reply.status_code == status
    assert reply.headers["content-type"] == "application/problem+json"
    problem = json.loads(reply.text)
    assert isinstance(problem, dict)
    assert problem["status"] == status
    assert all(isinstance(problem[member], str) and problem[member] for member in ("type", "title", "detail"))
    assert urlsplit(problem["type"]).scheme == "urn"
    return problem


@dataclass
class Form:
    """An open form.

    Attributes:
        link: Its link.
        fields: The values that a browser would submit now.
    """

    link: Link
    fields: dict[str, str]

    def send(self, value: str, *, comment: str = "", follow: bool = True) -> httpx.Response:
        """Submits an answer."""
        body = self.fields | {"value": value, "comment": comment}
        return httpx.post(f"{self.link.endpoint}/submit", data=body, follow_redirects=follow, timeout=20)


def open_form(link: Link) -> Form:
    """Opens a link that must lead to a form."""
    reply = httpx.get(link.url, timeout=20)
    assert reply.status_code == 200, reply.text
    fields = dict(form_pairs(reply.text))
    assert fields, f"There is no form on the page:\n{reply.text}"
    return Form(link, fields)


def answer_form(link: Link, value: str, *, comment: str = "") -> None:
    """Answers with the form. Doesn't open the next page, because the script may end before."""
    reply = open_form(link).send(value, comment=comment, follow=False)
    assert reply.status_code == 303, reply.text


def get_status(link: Link) -> dict[str, Any]:
    """Returns the status of a question, as the app reports it."""
    reply = httpx.get(f"{link.endpoint}/status/{link.request_id}", params={"token": link.token}, timeout=20)
    assert reply.status_code == 200, reply.text
    status = reply.json()
    assert isinstance(status, dict)
    return status


class FilledForm:
    """The form of an event, which can be edited field by field."""

    def __init__(self, event: hitl.Event[Any], query: str = "") -> None:
        self.pairs: list[Pair] = []
        self._event = event
        self._show(httpx.get(event.form_url + query))

    @property
    def names(self) -> set[str]:
        """The names of the fields."""
        return {name for name, _ in self.pairs}

    def name_of(self, text: str) -> str:
        """Returns the name of the only field with this content."""
        (name,) = (name for name, content in self.pairs if content == text)
        return name

    def press(self, action: str) -> FilledForm:
        """Presses a button that adds, removes or moves a row."""
        self._show(self._post("edit", [*self.pairs, ("action", action)]))
        return self

    def type(self, texts: Mapping[str, str]) -> FilledForm:
        """Fills in fields."""
        assert set(texts) <= self.names, f"There are only {sorted(self.names)}."
        self.pairs = [(name, texts.get(name, text)) for name, text in self.pairs]
        return self

    def send(self, path: str = "submit") -> None:
        """Submits the answer, which must be saved."""
        reply = self._post(path, self.pairs)
        assert reply.status_code == 303, Page(reply.text).text

    def _show(self, reply: httpx.Response) -> None:
        assert reply.status_code == 200, Page(reply.text).text
        # HTML parsers in browsers turn CRLF into LF.
        self.pairs = form_pairs(reply.text.replace("\r\n", "\n"))
        self._is_multipart = 'enctype="multipart/form-data"' in reply.text

    def _post(self, path: str, pairs: list[Pair]) -> httpx.Response:
        url = f"{self._event.endpoint}/{path}"
        if self._is_multipart:
            return httpx.post(url, files=[(name, (None, text)) for name, text in pairs])
        fields: dict[str, list[str]] = {}
        for name, text in pairs:
            fields.setdefault(name, []).append(text)
        return httpx.post(url, data=fields)
