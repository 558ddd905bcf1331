"""Answers from the form and the JSON API: accepted, invalid, and too late."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import pytest

from flyteplugins.hitl import Channel
from tests.support.pages import parse_page, parse_problem
from tests.support.sites import Site, expired_question, snapshot


def test_form_answer_is_accepted_and_confirmed(site: Site) -> None:
    link = site.ask(bool, prompt="Ship **it**?")
    form = parse_page(site.client.get(link.form_url))
    assert "Ship it?" in form.text
    assert form.find("strong")
    assert [button.attributes["value"] for button in form.buttons] == ["true", "false"]
    sent = site.client.post(urljoin(link.form_url, form.action), data=form.fields | {"value": "true", "comment": "ok"})
    assert sent.status_code == 303
    closed = parse_page(site.client.get(urljoin(str(sent.url), sent.headers["location"])))
    assert "Answer accepted" in closed.text
    assert "Approve" in closed.text
    assert "someone with the link" in closed.text
    outcome = site.outcome(link)
    assert outcome is not None
    assert (outcome.value, outcome.comment, outcome.channel) == (True, "ok", Channel.FORM)
    assert closed.find("time")[0]["datetime"] == outcome.responded_at.isoformat()
    again = parse_page(site.client.get(link.form_url))
    assert again.action is None
    assert "Answer accepted" in again.text


def test_multipart_form_is_accepted(site: Site) -> None:
    link = site.ask(str)
    parts = {"request_id": link.request_id, "token": link.token, "value": "żółć"}
    reply = site.client.post("/submit", files={name: (None, text) for name, text in parts.items()})
    assert reply.status_code == 303
    outcome = site.outcome(link)
    assert outcome is not None
    assert outcome.value == "żółć"


def test_json_call_returns_the_accepted_answer(site: Site) -> None:
    link = site.ask(int)
    reply = site.send_json(link, 2**70, comment="big")
    assert reply.status_code == 200
    accepted = reply.json()
    assert accepted.pop("message")
    assert accepted == {
        "request_id": link.request_id,
        "status": "completed",
        "value": 2**70,
        "data_type": "int",
    }
    outcome = site.outcome(link)
    assert outcome is not None
    assert (outcome.value, outcome.comment, outcome.channel) == (2**70, "big", Channel.JSON)


def test_status_of_open_and_closed_questions(site: Site) -> None:
    link = site.ask(int, name="how many")
    address = f"/status/{link.request_id}"
    by_token = site.client.get(address, params={"token": link.token}).json()
    assert (by_token["status"], by_token["outcome"], by_token["name"]) == ("pending", None, "how many")
    site.answer(link, "7", comment="lucky", responder="Ada")
    closed = site.client.get(address, params={"response_path": link.response_path}).json()
    assert closed["status"] == "completed"
    outcome = closed["outcome"]
    assert (outcome["value"], outcome["comment"], outcome["responder"], outcome["channel"]) == (
        7,
        "lucky",
        "Ada",
        "form",
    )


DOCUMENTED_CALL = """
curl -X POST https://<hitl-app-endpoint>/submit/json \\
  -H "Content-Type: application/json" \\
  -d '{
    "request_id": "<request_id>",
    "response_path": "<response_path>",
    "value": "true",
    "data_type": "bool"
  }'
"""


def run_in_shell(command: str, folder: Path) -> str:
    assert shutil.which("curl"), "curl is not installed"
    done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, timeout=30, cwd=folder, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_documented_curl_command_works(site: Site, tmp_path: Path) -> None:
    link = site.ask()
    command = (
        DOCUMENTED_CALL.replace("https://<hitl-app-endpoint>", site.url)
        .replace("<request_id>", link.request_id)
        .replace("<response_path>", link.response_path)
    )
    assert json.loads(run_in_shell(command, tmp_path))["status"] == "completed"
    outcome = site.outcome(link)
    assert outcome is not None
    assert outcome.value is True


@pytest.mark.parametrize("data_type", [int, float, str, bool])
def test_curl_command_of_the_report_works(site: Site, data_type: type[Any], tmp_path: Path) -> None:
    link = site.ask(data_type, prompt='What\'s "it" $(touch here) `touch here`?')
    assert json.loads(run_in_shell(link.event.curl, tmp_path))["status"] == "completed"
    assert list(tmp_path.iterdir()) == []
    assert site.outcome(link) is not None


WRONG_VALUES: list[tuple[type[Any], str]] = [
    (int, "1.5"),
    (int, "7" * 5000),
    (int, '"><script>alert(1)</script>'),
    (float, "1,5"),
    (bool, "maybe"),
    (str, "x" * 1001),
]


@pytest.mark.parametrize(("data_type", "value"), WRONG_VALUES, ids=lambda value: str(value)[:20])
def test_invalid_value_comes_back_with_the_reason(site: Site, data_type: type[Any], value: str) -> None:
    link = site.ask(data_type)
    before = snapshot(site)
    reply = site.send_form(link, value, comment="a <b>comment</b>", idempotency_key="kept")
    problem = parse_problem(site.send_json(link, value), 422)
    assert reply.status_code == 422
    [error] = problem["errors"]
    assert error["field"] == "value"
    form = parse_page(reply)
    assert " ".join(error["reason"].split()) in form.text
    if data_type is not bool:
        assert form.fields["value"] == value
    assert form.fields["comment"] == "a <b>comment</b>"
    assert form.fields["idempotency_key"] == "kept"
    assert form.fields["token"] == link.token
    assert not form.find("b")
    assert snapshot(site) == before
    assert (
        site.client.post(urljoin(str(reply.url), form.action), data=form.fields | valid(data_type)).status_code == 303
    )


def valid(data_type: type[Any]) -> dict[str, str]:
    return {"value": {int: "1", float: "1", bool: "true", str: "text"}[data_type]}


def test_wrong_data_type_is_rejected(site: Site) -> None:
    link = site.ask(int)
    for reply in (site.send_form(link, "1", data_type="str"), site.send_json(link, 1, data_type="<b>str</b>")):
        assert reply.status_code == 422
    problem = parse_problem(site.send_json(link, "1", data_type="str"), 422)
    assert [error["field"] for error in problem["errors"]] == ["data_type"]
    assert "int" in problem["errors"][0]["reason"]
    assert site.send_json(link, "1", data_type="int").status_code == 200


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"request_id": None}, "request_id"),
        ({"request_id": 7}, "request_id"),
        ({"value": None}, "value"),
        ({"comment": 7}, "comment"),
        ({"comment": "x" * 5001}, "comment"),
        ({"data_type": ["bool"]}, "data_type"),
        ({"response_path": {}}, "response_path"),
        ({"token": True}, "token"),
        ({"idempotency_key": 1}, "idempotency_key"),
    ],
    ids=str,
)
def test_invalid_field_is_named(site: Site, change: dict[str, Any], field: str) -> None:
    link = site.ask()
    body = {"request_id": link.request_id, "response_path": link.response_path, "value": "true"}
    content = {name: value for name, value in (body | change).items() if value is not None}
    problem = parse_problem(site.client.post("/submit/json", json=content), 422)
    assert [error["field"] for error in problem["errors"]] == [field]
    assert site.outcome(link) is None


def test_second_answer_gets_the_first_outcome(site: Site) -> None:
    link = site.ask(str)
    site.answer(link, "the first", comment="quick", responder="Ada")
    given = site.outcome(link)
    assert given is not None
    reply = site.send_form(link, "the <b>second</b>")
    problem = parse_problem(site.send_json(link, "the third"), 409)
    assert reply.status_code == 409
    page = parse_page(reply)
    assert problem["detail"] in page.text
    for shown in ("the first", "quick", "Ada", "the <b>second</b>"):
        assert shown in page.text
    assert page.find("time")[0]["datetime"] == given.responded_at.isoformat()
    outcome = problem["outcome"]
    assert (outcome["status"], outcome["value"], outcome["responder"], outcome["comment"]) == (
        "completed",
        "the first",
        "Ada",
        "quick",
    )
    assert site.outcome(link) == given


def test_answer_to_a_canceled_question_gets_the_reason(site: Site) -> None:
    link = site.ask()
    link.cancel("not needed <i>now</i>")
    reply = site.send_form(link, "true")
    problem = parse_problem(site.send_json(link, "true"), 409)
    assert reply.status_code == 409
    assert problem["detail"] in parse_page(reply).text
    assert "not needed <i>now</i>" in parse_page(reply).text
    assert problem["outcome"]["status"] == "cancelled"


def test_answer_after_the_deadline_is_rejected(site: Site) -> None:
    link = expired_question(site)
    reply = site.send_form(link, "true", comment="so close")
    problem = parse_problem(site.send_json(link, "true"), 410)
    assert reply.status_code == 410
    assert problem["detail"] in parse_page(reply).text
    assert problem["outcome"]["status"] == "timed_out"
    assert "Answer accepted" not in parse_page(reply).text
    outcome = site.outcome(link)
    assert outcome is not None
    assert outcome.status == "timed_out"


def test_page_shows_the_fallback_after_the_deadline(site: Site) -> None:
    link = expired_question(site, int, on_timeout=41)
    assert site.send_form(link, "7").status_code == 410
    page = parse_page(site.client.get(link.form_url))
    assert "41" in page.text
    assert page.action is None
