"""Sign-in with a trusted header, and who may repeat an answer."""

from __future__ import annotations

import json
import socket
from collections.abc import Iterator
from typing import Any

import httpx
import pytest

from tests.support.pages import parse_page
from tests.support.sites import Question, Site, running_site

IDENTITY_HEADER = "X-Signed-In"


@pytest.fixture(scope="module")
def signed_in_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An app behind a proxy that signs people in."""
    folder = tmp_path_factory.mktemp("signed-in")
    environment = {"FLYTE_HITL_IDENTITY_HEADER": IDENTITY_HEADER}
    with running_site(str(folder / "store"), folder, environment=environment) as running:
        yield running


@pytest.mark.parametrize("path", ["/submit", "/submit/json"])
def test_responder_comes_from_the_trusted_header(signed_in_site: Site, path: str) -> None:
    link = signed_in_site.ask()
    reply = post(signed_in_site, path, link, [(IDENTITY_HEADER.lower(), "ada@example.org")])
    assert reply.status_code in (200, 303)
    outcome = signed_in_site.outcome(link)
    assert outcome is not None
    assert outcome.responder == "ada@example.org"
    assert "ada@example.org" in parse_page(signed_in_site.client.get(link.form_url)).text


def test_a_trailer_does_not_sign_anyone_in(signed_in_site: Site) -> None:
    link, address = signed_in_site.ask(), httpx.URL(signed_in_site.url)
    body = json.dumps({"request_id": link.request_id, "token": link.token, "value": True})
    head = "POST /submit/json HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n"
    with socket.create_connection((address.host, address.port or 80), timeout=60) as connection:
        connection.sendall(f"{head}{len(body):x}\r\n{body}\r\n0\r\n{IDENTITY_HEADER}: eve\r\n\r\n".encode())
        assert connection.recv(1024).startswith(b"HTTP/1.1 403")


@pytest.mark.parametrize("path", ["/submit", "/submit/json"])
@pytest.mark.parametrize(
    "headers",
    [
        [],
        [(IDENTITY_HEADER, "")],
        [(IDENTITY_HEADER, "ada"), (IDENTITY_HEADER, "eve")],
        [(IDENTITY_HEADER, "ada"), (IDENTITY_HEADER.upper(), "ada")],
        [("X-Forwarded-User", "eve")],
    ],
    ids=["missing", "empty", "duplicated", "duplicated in another case", "another header"],
)
def test_answer_without_a_signed_in_person_is_rejected(
    signed_in_site: Site, path: str, headers: list[tuple[str, str]]
) -> None:
    link = signed_in_site.ask()
    reply = post(signed_in_site, path, link, headers)
    assert reply.status_code == 403
    assert "signed in" in reply.text
    assert signed_in_site.outcome(link) is None


def post(site: Site, path: str, link: Question, headers: list[tuple[str, Any]]) -> httpx.Response:
    body = {"request_id": link.request_id, "token": link.token, "value": "true"}
    if path.endswith("json"):
        return site.client.post(path, json=body, headers=headers)
    return site.client.post(path, data=body, headers=headers)


def send(site: Site, link: Question, path: str, user: str = "ana", **fields: Any) -> httpx.Response:
    body = {"request_id": link.request_id, "token": link.token, "idempotency_key": "k", "value": "7", **fields}
    headers = {IDENTITY_HEADER: user}
    if path == "/submit":
        return site.client.post(path, data=body, headers=headers)
    return site.client.post(path, json=body, headers=headers)


@pytest.mark.parametrize("path", ["/submit", "/submit/json"])
def test_only_the_same_answer_by_the_same_person_is_a_retry(signed_in_site: Site, path: str) -> None:
    link = signed_in_site.ask(int)
    accepted = send(signed_in_site, link, path, comment="Mine.").status_code
    assert accepted in (200, 303)
    assert send(signed_in_site, link, path, comment="Mine.").status_code == accepted

    for others in ({"user": "ben", "comment": "Mine."}, {"comment": "Not mine."}, {"comment": ""}):
        lost = send(signed_in_site, link, path, **others)
        assert lost.status_code == 409
        assert "already answered by ana" in lost.text
    # Through another channel, it isn't a retry either.
    other_path = "/submit/json" if path == "/submit" else "/submit"
    assert send(signed_in_site, link, other_path, comment="Mine.").status_code == 409
    outcome = signed_in_site.outcome(link)
    assert outcome is not None
    assert (outcome.responder, outcome.comment) == ("ana", "Mine.")


def test_only_the_same_person_can_retry_a_pending_answer(signed_in_site: Site) -> None:
    link = signed_in_site.ask(int, is_validated=True)
    assert send(signed_in_site, link, "/submit/json").status_code == 202
    assert send(signed_in_site, link, "/submit/json").status_code == 202
    assert send(signed_in_site, link, "/submit/json", user="ben").status_code == 422


def test_names_can_have_accents(signed_in_site: Site) -> None:
    link = signed_in_site.ask()
    post(signed_in_site, "/submit", link, [(IDENTITY_HEADER, "Nicolà".encode())])
    assert link.response().responder == "Nicolà"


@pytest.mark.parametrize("path", ["/submit", "/submit/json"])
@pytest.mark.parametrize(
    ("sender", "is_accepted"), [("same-origin", True), ("same-site", False), ("cross-site", False)]
)
def test_another_site_cannot_answer_on_behalf_of_a_reviewer(
    signed_in_site: Site, path: str, sender: str, is_accepted: bool
) -> None:
    link = signed_in_site.ask()
    post(signed_in_site, path, link, [(IDENTITY_HEADER, "ada"), ("Sec-Fetch-Site", sender)])
    assert (signed_in_site.outcome(link) is not None) == is_accepted


def test_another_site_cannot_fill_in_a_form(signed_in_site: Site) -> None:
    headers = [(IDENTITY_HEADER, "ada"), ("Sec-Fetch-Site", "same-site")]
    assert post(signed_in_site, "/edit", signed_in_site.ask(str), headers).status_code == 403


def test_a_rejected_answer_only_fills_in_the_form_of_its_sender(signed_in_site: Site) -> None:
    link = signed_in_site.ask(str, is_validated=True)
    signed_in_site.answer(link, "Written by Eve", responder="eve")
    signed_in_site.record_verdict(link, 0, ("value", "Too long."))
    pages = [
        signed_in_site.client.get(f"{link.form_url}&submission=0", headers={IDENTITY_HEADER: name}).text
        for name in ("eve", "ada")
    ]
    assert ["Written by Eve" in page for page in pages] == [True, False]
