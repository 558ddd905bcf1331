"""With a `response_path`, programs can answer, upload files and read the status, but not open pages."""

from __future__ import annotations

import html
from typing import Any

import httpx
import pytest
from flyte.io import File

from tests.support.sites import Question, Site, expired_question, snapshot

PROMPT = "A prompt that only the link shows"


def send(site: Site, link: Question, value: object, path: str = "/submit", **fields: Any) -> httpx.Response:
    """Posts a form with the `response_path` instead of a token."""
    credentials = {"request_id": link.request_id, "response_path": link.response_path}
    return site.client.post(path, data={**credentials, "value": value, **fields})


def assert_reveals_nothing(reply: httpx.Response, *links: Question) -> None:
    text = html.unescape(reply.text) + str(reply.headers)
    assert PROMPT not in text
    for link in links:
        assert link.token not in text


def test_answer_redirects_to_the_status(site: Site) -> None:
    link = site.ask(int, prompt=PROMPT)
    sent = send(site, link, "7")
    assert sent.status_code == 303
    status = site.client.get(sent.headers["location"])
    assert status.json()["outcome"]["value"] == 7
    assert_reveals_nothing(sent, link)
    assert_reveals_nothing(status, link)


def test_answer_to_validate_redirects_to_its_check(site: Site) -> None:
    link = site.ask(int, prompt=PROMPT, is_validated=True)
    sent = send(site, link, "7")
    assert sent.status_code == 303
    assert site.client.get(sent.headers["location"]).json()["check"]["submission"] == 0
    assert_reveals_nothing(sent, link)


@pytest.mark.parametrize("accept", ["text/html", "application/json", "*/*"])
def test_error_does_not_reveal_the_question(site: Site, accept: str) -> None:
    link, closed = site.ask(int, prompt=PROMPT), site.ask(int, prompt=PROMPT)
    late = expired_question(site, int, prompt=PROMPT)
    site.answer(closed, "1")
    site.client.headers["Accept"] = accept
    try:
        for target, value, status in ((link, "x", 422), (closed, "2", 409), (late, "2", 410)):
            reply = send(site, target, value)
            assert reply.status_code == status
            assert_reveals_nothing(reply, target)
    finally:
        del site.client.headers["Accept"]


@pytest.mark.parametrize(
    ("path", "fields"),
    [("/edit", {"action": "add:value"}), ("/review/decide", {"item": "1"}), ("/review/submit", {"seen": "1"})],
)
def test_calls_that_return_pages_need_the_token(site: Site, path: str, fields: dict[str, str]) -> None:
    link = site.ask(list[int], prompt=PROMPT)
    before = snapshot(site)
    reply = send(site, link, "", path, **fields)
    assert reply.status_code == 403
    assert_reveals_nothing(reply, link)
    assert snapshot(site) == before


@pytest.mark.parametrize("path", ["form", "attachment", "table"])
def test_pages_and_attachments_need_the_token(site: Site, path: str) -> None:
    link = site.ask(int, prompt=PROMPT)
    address = f"/{path}/{link.request_id}{'/0' if path == 'attachment' else ''}"
    reply = site.client.get(address, params={"response_path": link.response_path})
    assert reply.status_code == 403
    assert_reveals_nothing(reply, link)


def test_new_question_is_not_revealed_after_a_replacement(site: Site) -> None:
    old = site.ask(int, prompt="Old")
    new = site.ask(int, prompt=PROMPT, run_name=old.run_name)
    reply = send(site, old, "1")
    assert reply.status_code == 409
    assert_reveals_nothing(reply, new)
    assert new.request_id not in reply.text


def test_error_for_a_file_does_not_reveal_the_question(site: Site) -> None:
    link = site.ask(File, prompt=PROMPT)
    credentials = {"request_id": link.request_id, "response_path": link.response_path}
    files = {"value.nowhere": ("scan.pdf", b"%PDF", "application/pdf")}
    # A missing or wrong token in the body changes nothing.
    for body in (credentials, {"request_id": link.request_id, "token": "x"}):
        reply = site.client.post("/submit", params=credentials, data=body, files=files)
        assert reply.status_code == 422
        assert_reveals_nothing(reply, link)
