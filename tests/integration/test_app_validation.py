"""Answers that the workflow validates: their state in the form and over the JSON API."""

from __future__ import annotations

import time
from typing import Any
from urllib.parse import urljoin

import httpx

from tests.support.pages import Page, parse_page, parse_problem
from tests.support.sites import FaultySite, Question, Site

MARKUP = "<script>alert(1)</script><img src=x onerror=alert(1)>\"'></textarea>&amp;{{7*7}}"


def ask(site: Site, data_type: type[Any] = int, **details: Any) -> Question:
    return site.ask(data_type, is_validated=True, **details)


def page_after(site: Site, sent: httpx.Response) -> Page:
    """The page that a form redirects to."""
    assert sent.status_code == 303
    return parse_page(site.client.get(urljoin(str(sent.url), sent.headers["location"])))


def status(site: Site, link: Question, **query: Any) -> dict[str, Any]:
    reply = site.client.get(f"/status/{link.request_id}", params={"token": link.token, **query})
    assert reply.status_code == 200, reply.text
    found = reply.json()
    assert isinstance(found, dict)
    return found


def test_json_answer_is_pending_until_the_workflow_validates_it(site: Site) -> None:
    link = ask(site)
    reply = site.send_json(link, 3, comment="as agreed")
    assert reply.status_code == 202
    assert reply.json() == {
        "request_id": link.request_id,
        "status": "pending",
        "data_type": "int",
        "submission": 0,
        "message": "The answer is saved. The workflow checks it before accepting it.",
    }
    assert site.outcome(link) is None
    state = status(site, link)
    assert (state["status"], state["outcome"], state["check"]["state"]) == ("pending", None, "pending")

    site.record_verdict(link, 0, ("value", "3 is odd."))
    state = status(site, link)
    assert (state["status"], state["check"]["state"]) == ("pending", "rejected")
    assert state["check"]["errors"] == [{"field": "value", "reason": "3 is odd."}]

    assert site.send_json(link, 4).json()["submission"] == 1
    site.record_verdict(link, 1)
    state = status(site, link)
    assert (state["status"], state["outcome"], state["check"]["state"]) == ("pending", None, "accepted")
    assert link.wait() == 4
    state = status(site, link)
    assert (state["status"], state["outcome"]["value"]) == ("completed", 4)
    assert status(site, link, submission="0")["check"]["state"] == "rejected"


def test_retry_returns_the_result_of_the_validation(site: Site) -> None:
    link = ask(site)
    first = site.send_json(link, 3, idempotency_key="k")
    assert site.send_json(link, 3, idempotency_key="k").json() == first.json()
    problem = parse_problem(site.send_json(link, 4, idempotency_key="k"), 422)
    assert [error["field"] for error in problem["errors"]] == ["idempotency_key"]

    site.record_verdict(link, 0, ("value.price", "Too high."))
    problem = parse_problem(site.send_json(link, 3, idempotency_key="k"), 422)
    assert problem["errors"] == [{"field": "value.price", "reason": "Too high."}]

    assert site.send_json(link, 4, idempotency_key="l").status_code == 202
    site.record_verdict(link, 1)
    accepted = site.send_json(link, 4, idempotency_key="l")
    assert (accepted.status_code, accepted.json()["status"], accepted.json()["value"]) == (200, "completed", 4)


def test_page_follows_the_validation_of_an_answer(site: Site) -> None:
    link = ask(site)
    fields = parse_page(site.client.get(link.form_url)).fields | {"value": "3", "comment": "as agreed"}
    sent = site.client.post("/submit", data=fields)
    kept_page = page_after(site, sent)
    assert "Your answer is waiting to be checked" in kept_page.text
    assert "accepted" not in kept_page.title
    assert "Answer accepted" not in kept_page.text
    assert kept_page.action is None

    site.record_verdict(link, 0, ("value", "3 is odd."), ("value", "And small."))
    again = page_after(site, sent)
    assert "3 is odd. And small." in again.text
    assert (again.fields["value"], again.fields["comment"]) == ("3", "as agreed")
    assert again.fields["idempotency_key"] != fields["idempotency_key"]

    sent = site.client.post("/submit", data=again.fields | {"value": "4"})
    site.record_verdict(link, 1)
    assert "Your answer passed the check" in page_after(site, sent).text
    link.wait()
    assert "Answer accepted" in page_after(site, sent).text


def test_others_can_answer_during_a_validation(site: Site) -> None:
    link = ask(site)
    site.answer(link, 3, responder="Ada")
    form = parse_page(site.client.get(link.form_url))
    assert "still checking an answer from Ada" in form.text
    sent = site.send_form(link, "4", comment="mine")
    site.record_verdict(link, 0)
    link.wait()

    page = page_after(site, sent)
    assert "Your answer wasn’t accepted." in page.text
    assert "This answer was accepted" in page.text
    assert "What you sent" in page.text
    judged = status(site, link, submission="1")
    assert (judged["status"], judged["check"]["state"]) == ("completed", "pending")


def test_answer_sent_before_the_deadline_is_still_validated(site: Site) -> None:
    link = ask(site, timeout_seconds=1.5)
    sent = site.send_form(link, "3")
    assert link.deadline is not None
    time.sleep(max(0.0, link.deadline.timestamp() - time.time()) + 0.01)

    assert "Your answer is waiting to be checked" in page_after(site, sent).text
    everybody = parse_page(site.client.get(link.form_url))
    assert "The deadline has passed, but an answer arrived in time." in everybody.text
    assert everybody.action is None
    assert status(site, link)["status"] == "pending"
    problem = parse_problem(site.send_json(link, 4), 410)
    assert "outcome" not in problem
    late = site.send_form(link, "4")
    assert late.status_code == 410
    assert "still checking" in parse_page(late).text
    assert "What you sent" in parse_page(late).text

    site.record_verdict(link, 0, ("value", "3 is odd."))
    assert status(site, link)["status"] == "timed_out"
    rejected = page_after(site, sent)
    assert "The deadline has passed" in rejected.text
    assert "3 is odd." in rejected.text
    assert link.response().status == "timed_out"


def test_markup_in_validation_errors_is_escaped(site: Site) -> None:
    link = ask(site, str)
    sent = site.send_form(link, MARKUP, comment=MARKUP)
    for errors in ((), ((f"value.{MARKUP}", MARKUP), ("value", MARKUP))):
        if errors:
            site.record_verdict(link, 0, *errors)
        page = page_after(site, sent)
        assert "alert(1)" in page.text + page.fields.get("value", "")
        assert {str(script["src"]).rpartition("/")[2].partition("?")[0] for script in page.find("script")} <= {
            "app.js",
            "checking.js",
            "drafts.js",
            "fields.js",
            "datetimes.js",
        }
        assert all(str(image.get("src")).endswith("/icon.svg") for image in page.find("img"))
    # The name of the field and the two reasons, one of them also at its field. The answer is in an input.
    assert page.text.count(MARKUP) == 4
    assert page.fields["comment"] == MARKUP
    assert page.fields["value"] == MARKUP


def test_answer_can_be_sent_again_after_an_outage(broken: FaultySite) -> None:
    link = ask(broken.site)
    fields = parse_page(broken.site.client.get(link.form_url)).fields | {"value": "3"}
    broken.proxy.down()
    lost = broken.site.client.post("/submit", data=fields)
    assert lost.status_code == 503
    broken.proxy.up()
    again = parse_page(lost).fields
    assert again["idempotency_key"] == fields["idempotency_key"]
    places = {broken.site.client.post("/submit", data=again).headers["location"] for _ in range(2)}
    assert len(places) == 1
    assert places.pop().endswith("&submission=0")


def test_a_form_whose_reply_was_lost_can_send_another_answer(site: Site) -> None:
    fields = parse_page(site.client.get(ask(site).form_url)).fields
    site.client.post("/submit", data=fields | {"value": "3"})
    again = parse_page(site.client.post("/submit", data=fields | {"value": "4"}))

    assert site.client.post("/submit", data=again.fields).status_code == 303
