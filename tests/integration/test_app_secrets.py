"""Secrets: tokens, response paths and secret answers never appear in pages, errors or logs."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from pydantic import BaseModel, SecretStr

from tests.support.pages import parse_page, parse_problem
from tests.support.sites import (
    MAX_BODY_BYTES,
    Question,
    Site,
    all_urls,
    malformed_question,
    one_reply_per_status,
    running_site,
)
from tests.support.stores import open_store


def test_unexpected_error_reveals_nothing(site: Site) -> None:
    link = malformed_question(site)
    reply = site.client.get(link.form_url)
    assert reply.status_code == 500
    assert "unexpected error" in parse_page(reply).text
    for secret in ("Traceback", "jinja", link.response_path, link.token):
        assert secret not in reply.text
    parse_problem(site.client.get(link.form_url, headers={"Accept": "application/json"}), 500)


def test_home_page_reveals_no_questions(site: Site) -> None:
    link = site.ask(name="hush-name", prompt="a hush prompt")
    site.answer(link, "true", comment="a hush comment")
    for path in ("/", "/health", "/openapi.json"):
        text = site.client.get(path).text
        for secret in ("hush", link.request_id, link.run_name):
            assert secret not in text
    assert site.client.get("/").text == site.client.get("/", params={"token": link.token}).text


@pytest.mark.slow
def test_log_has_no_tokens_or_response_paths(local_store: str, tmp_path: Path) -> None:
    with running_site(local_store, tmp_path, environment={"FLYTE_HITL_MAX_BODY_BYTES": str(MAX_BODY_BYTES)}) as site:
        links = [site.ask(str), site.ask(int), malformed_question(site), damaged(site)]
        for link in links:
            use_in_every_way(site, link)
        for reply in one_reply_per_status(site).values():
            assert reply.status_code
        log = site.log.read_text()
    assert links[3].response_path.partition(".")[0] in log, "the damaged outcome was not logged"
    assert "Traceback" in log, "the unexpected error was not logged"
    assert "token=" not in log
    for link in links:
        assert link.token not in log
        assert link.response_path not in log
        assert link.response_path.split(".")[1] not in log


def damaged(site: Site) -> Question:
    link = site.ask(float)
    open_store(site.store).put(link.response_path, b"{not json")
    return link


def use_in_every_way(site: Site, link: Question) -> None:
    path = link.response_path
    for address in all_urls(site, [link]):
        for method in ("GET", "HEAD", "POST"):
            site.client.request(method, address, params={"token": link.token, "response_path": path})
    for value in ("not a number", "1", "1", "2"):
        site.send_form(link, value)
        site.send_json(link, value)
        site.send_json(link, value, token=link.token, response_path=path + "x")


SECRET, GUESS = "correct horse", "battery staple"


class Login(BaseModel):
    user: str
    password: SecretStr


@pytest.mark.parametrize("is_validated", [False, True], ids=["accepted", "pending"])
def test_retries_do_not_reveal_whether_a_secret_matches(site: Site, *, is_validated: bool) -> None:
    link = site.ask(Login, is_validated=is_validated)
    replies = [
        site.send_json(link, {"user": "ana", "password": password}, idempotency_key="k")
        for password in (SECRET, SECRET, GUESS)
    ]
    assert [reply.status_code for reply in replies] == [202 if is_validated else 200] * 3
    assert replies[0].text == replies[1].text == replies[2].text


@pytest.mark.parametrize("data_type", [Login, SecretStr])
def test_second_answer_does_not_get_the_secret(site: Site, data_type: Any) -> None:
    link = site.ask(data_type)
    first, second = (
        (SECRET, GUESS) if data_type is SecretStr else ({"user": "ana", "password": each} for each in (SECRET, GUESS))
    )
    assert site.send_json(link, first).status_code == 200
    lost = parse_problem(site.send_json(link, second), 409)
    status = site.client.get(f"/status/{link.request_id}", params={"token": link.token}).json()
    assert lost["outcome"]["value"] == status["outcome"]["value"]
    assert "sealed" not in str(lost)
    page = site.send_form(link, None, **{"value.user": "ana", "value.password": GUESS})
    assert page.status_code == 409
    assert "sealed" not in page.text
    assert GUESS not in page.text


@pytest.mark.parametrize(
    "wrong", [12345678, ["12345678"], {"password": 12345678}, {"user": "ana", "password": 12345678}]
)
def test_errors_do_not_repeat_possible_secrets(site: Site, wrong: object) -> None:
    link = site.ask(Login)
    assert "12345678" not in str(parse_problem(site.send_json(link, wrong), 422))
