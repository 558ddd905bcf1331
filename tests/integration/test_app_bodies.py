"""Request bodies: too large, unreadable, incomplete, or with wrong form fields."""

from __future__ import annotations

import json
import socket
from dataclasses import dataclass, field
from typing import Any, Literal
from urllib.parse import urlencode, urlsplit

import httpx
import pytest
from flyte.io import File
from typing_extensions import NotRequired, TypedDict

from tests.support.pages import Page, Pair, form_pairs, parse_page, parse_problem
from tests.support.sites import MAX_BODY_BYTES, Question, Site


def exchange(site: Site, head: list[str], body: bytes = b"") -> tuple[int, dict[str, str], bytes]:
    """Sends raw bytes and returns the status, the headers and the body of the reply."""
    address = urlsplit(site.url)
    assert address.hostname is not None
    lines = [*head, f"Host: {address.netloc}", "Connection: close", "", ""]
    with socket.create_connection((address.hostname, address.port or 80), timeout=10) as connection:
        connection.sendall("\r\n".join(lines).encode() + body)
        received = b"".join(iter(lambda: connection.recv(65536), b""))
    start, _, rest = received.partition(b"\r\n")
    fields, _, content = rest.partition(b"\r\n\r\n")
    headers = dict(line.lower().split(": ", 1) for line in fields.decode("latin-1").split("\r\n"))
    return int(start.split()[1]), headers, content


@pytest.mark.parametrize(
    ("path", "media_type", "answered_as"),
    [
        ("/submit/json", "application/json", "application/problem+json"),
        ("/submit", "application/x-www-form-urlencoded", "text/html; charset=utf-8"),
        ("/submit", "multipart/form-data; boundary=b", "text/html; charset=utf-8"),
    ],
)
@pytest.mark.parametrize("is_chunked", [False, True], ids=["by its declared length", "by its chunks"])
def test_large_body_is_rejected_before_it_is_complete(
    site: Site, path: str, media_type: str, answered_as: str, is_chunked: bool
) -> None:
    size = MAX_BODY_BYTES + 1
    head = [f"POST {path} HTTP/1.1", f"Content-Type: {media_type}"]
    if is_chunked:
        # Without the last chunk, so the body isn't complete.
        status, headers, content = exchange(
            site, [*head, "Transfer-Encoding: chunked"], b"%x\r\n%s\r\n" % (size, b"x" * size)
        )
    else:
        # Leading zeros are allowed.
        status, headers, content = exchange(site, [*head, f"Content-Length: {10**18:040}"])
    assert status == 413
    assert headers["content-type"] == answered_as
    assert "FLYTE_HITL_MAX_BODY_BYTES" in content.decode()


def with_value(link: Question, literal: str) -> str:
    body = {"request_id": link.request_id, "response_path": link.response_path}
    return f'{json.dumps(body)[:-1]}, "value": {literal}}}'


UNREADABLE: dict[str, bytes] = {
    "empty": b"",
    "incomplete": b'{"request_id": "x"',
    "invalid UTF-8": b'{"request_id": "\xff"}',
    "UTF-16 half": b"\xff\xfe{",
    "a list": b"[]",
    "text": b'"true"',
    "null": b"null",
    "two objects": b"{}{}",
    "a name twice": b'{"request_id": "x", "value": true, "value": false}',
    "single quotes": b"{'request_id': 'x'}",
    "a form": b"request_id=x&value=true",
    "control characters": b'{"request_id": "\x00"}',
}


@pytest.mark.parametrize("body", UNREADABLE)
def test_body_that_is_not_a_json_object_is_rejected(site: Site, body: str) -> None:
    reply = site.client.post("/submit/json", content=UNREADABLE[body], headers={"Content-Type": "application/json"})
    parse_problem(reply, 400)


@pytest.mark.parametrize(
    "literal", ["NaN", "Infinity", "-Infinity", "1" * 10_000, "[" * 40_000, "[" * 40_000 + "]" * 40_000]
)
def test_invalid_json_value_is_rejected(site: Site, literal: str) -> None:
    link = site.ask(float)
    parse_problem(site.client.post("/submit/json", content=with_value(link, literal)), 400)
    assert site.outcome(link) is None


@pytest.mark.parametrize("content_type", ["application/json", ""])
def test_form_with_the_wrong_content_type_is_rejected(site: Site, content_type: str) -> None:
    link = site.ask()
    body = f"request_id={link.request_id}&token={link.token}&value=true"
    reply = site.client.post("/submit", content=body, headers={"Content-Type": content_type})
    assert reply.status_code == 400
    assert "/submit/json" in parse_page(reply).text
    assert site.outcome(link) is None


@pytest.mark.parametrize(
    ("content_type", "body"),
    [
        ("multipart/form-data", b"--b\r\n"),
        ("multipart/form-data; boundary=b", b"garbage"),
        ("multipart/form-data; boundary=b", b"--b\r\nContent-Disposition: form-data\r\n\r\nx\r\n--b--\r\n"),
        (
            "multipart/form-data; boundary=b",
            b'--b\r\nContent-Disposition: form-data; name="value"; filename="f"\r\n\r\nx\r\n--b--\r\n',
        ),
        ("application/x-www-form-urlencoded", b"&".join(b"f%d=1" % number for number in range(2000))),
    ],
    ids=["no boundary", "garbage", "no name", "a file", "too many fields"],
)
def test_unreadable_form_is_rejected(site: Site, content_type: str, body: bytes) -> None:
    reply = site.client.post("/submit", content=body, headers={"Content-Type": content_type})
    assert reply.status_code in (400, 422)
    assert parse_page(reply).text


Color = Literal["red", "green"]


class Parcel(TypedDict):
    weight: int
    insured: NotRequired[int]


@dataclass
class Order:
    """One field of each kind that may be empty or that browsers may leave out."""

    note: str | None = None
    count: int | None = None
    color: Color | None = None
    paid: bool | None = None
    colors: set[Color] = field(default_factory=set)
    tags: list[str] = field(default_factory=list)
    prices: dict[str, float] = field(default_factory=dict)
    parcel: Parcel | None = None


EMPTY: dict[str, Any] = {
    "note": None,
    "count": None,
    "color": None,
    "paid": None,
    "colors": [],
    "tags": [],
    "prices": {},
    "parcel": None,
}


def post(site: Site, pairs: list[Pair]) -> httpx.Response:
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    return site.client.post("/submit", content=urlencode(pairs), headers=headers)


def credentials(link: Question) -> list[Pair]:
    return [("request_id", link.request_id), ("token", link.token)]


def value_of(site: Site, link: Question) -> Any:
    outcome = site.outcome(link)
    return None if outcome is None else outcome.value


def assert_rejected(site: Site, link: Question, reply: httpx.Response, *words: str) -> None:
    assert reply.status_code in (400, 422)
    assert site.outcome(link) is None
    for each in words:
        assert each in parse_page(reply).text


def test_empty_form_is_an_empty_answer(site: Site) -> None:
    link = site.ask(Order)
    assert post(site, form_pairs(site.client.get(link.form_url).text)).status_code == 303
    assert value_of(site, link) == EMPTY


def test_form_with_a_missing_field_is_rejected(site: Site) -> None:
    link = site.ask(Order)
    whole = form_pairs(site.client.get(link.form_url).text)
    for name in EMPTY:
        rest = [pair for pair in whole if pair[0] != f"value.{name}"]
        assert len(rest) < len(whole)
        assert_rejected(site, link, post(site, rest), "missing")


@pytest.mark.parametrize(("data_type", "text"), [(Order, '{"count": 7}'), (list[int], "[7, 8]")])
def test_form_does_not_accept_json_instead_of_fields(site: Site, data_type: Any, text: str) -> None:
    link = site.ask(data_type)
    assert_rejected(site, link, post(site, [*credentials(link), ("value", text)]))
    # The same with the form's own fields.
    whole = form_pairs(site.client.get(link.form_url).text)
    assert_rejected(site, link, post(site, [*whole, ("value", text)]))


@pytest.mark.parametrize(
    "more",
    [
        ("value.cuont", "7"),
        ("value.count.0", "7"),
        ("value.tags.0", "a tag of no row"),
        ("value.parcel.0.weight", "7"),
        ("valeu", "7"),
        ("coment", "Lost."),
        ("value.count", "7"),
        ("value.note", "Another note"),
        ("comment", "Another comment"),
        ("token", "x"),
        ("idempotency_key", "x"),
        ("action", "add:value.tags"),
    ],
    ids=lambda pair: pair[0],
)
def test_unknown_or_repeated_field_is_rejected(site: Site, more: Pair) -> None:
    link = site.ask(Order)
    whole = form_pairs(site.client.get(link.form_url).text)
    assert_rejected(site, link, post(site, [*whole, more]))
    assert post(site, whole).status_code == 303


def test_fields_of_other_types_are_ignored(site: Site) -> None:
    link = site.ask(list[int] | int)
    whole = form_pairs(site.client.get(link.form_url).text)
    typed = [("value.0", "5"), ("value.0.5", "no number"), ("value.type", "1"), ("value.1", "7")]
    names = {name for name, _ in typed}
    assert post(site, [*(pair for pair in whole if pair[0] not in names), *typed]).status_code == 303
    assert value_of(site, link) == 7


def multipart(pairs: list[Pair]) -> bytes:
    parts = (f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{text}\r\n' for name, text in pairs)
    return "".join(parts).encode() + b"--b--\r\n"


@pytest.mark.parametrize("data_type", [str, File], ids=["text", "file"])
def test_incomplete_body_is_rejected(site: Site, data_type: Any) -> None:
    link = site.ask(data_type)
    body = multipart([*credentials(link), ("value", "The whole answer"), ("comment", "The whole comment")])
    query = dict(credentials(link)) if data_type is File else {}
    for length in (len(body) - 6, len(body) - 20, len(body) - 100):
        headers = {"Content-Type": "multipart/form-data; boundary=b"}
        reply = site.client.post("/submit", params=query, content=body[:length], headers=headers)
        assert_rejected(site, link, reply)


def test_invalid_utf8_is_rejected(site: Site) -> None:
    link = site.ask(str)
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    for text in (b"%FF", b"%E2%82"):
        body = urlencode(credentials(link)).encode() + b"&value=" + text
        assert_rejected(site, link, site.client.post("/submit", content=body, headers=headers))
    # As `curl -d` sends it, without percent-encoding.
    body = urlencode(credentials(link)).encode() + "&value=żółć+1".encode()
    assert site.client.post("/submit", content=body, headers=headers).status_code == 303
    assert value_of(site, link) == "żółć 1"


def test_name_that_is_not_valid_unicode_is_rejected(site: Site) -> None:
    parse_problem(site.send_json(site.ask(dict[str, int]), r'{"\ud800": 1}'), 422)


def test_form_that_was_cut_off_while_loading_is_not_accepted(site: Site) -> None:
    html = site.client.get(site.ask(str, initial="Pay 100 only if it works").form_url).text
    assert site.client.post("/submit", data=Page(html[: html.index(" only if")] + "</textarea>").fields).is_client_error
