"""The app during an outage of its store: it says so, and keeps what people typed."""

from __future__ import annotations

import html
import re
import threading
from concurrent.futures import ThreadPoolExecutor, wait
from datetime import datetime, timezone
from pathlib import Path
from urllib.parse import urljoin

import httpx
import pandas as pd
import pytest
from pydantic import SecretStr

from tests.support.pages import check_security_headers, parse_page, parse_problem
from tests.support.proxies import NO_SUCH_KEY, Fault, FaultProxy, Headers, fault_proxy, matching
from tests.support.sites import ALWAYS, FaultySite, local_app, running_site
from tests.support.stores import RunningStore


def assert_unavailable(reply: httpx.Response) -> None:
    assert reply.status_code == 503
    assert int(reply.headers["retry-after"]) > 0
    check_security_headers(reply)


def test_outage_returns_503_and_accepts_nothing(broken: FaultySite) -> None:
    link = broken.site.ask(str)
    form = parse_page(broken.site.client.get(link.form_url))
    broken.proxy.down()
    program = broken.site.send_json(link, "text")
    assert_unavailable(program)
    problem = parse_problem(program, 503)
    person = broken.site.client.post("/submit", data=form.fields | {"value": "text"})
    assert_unavailable(person)
    assert problem["title"] in parse_page(person).text
    for reply in (program, person):
        assert "accepted" not in reply.text
        assert link.response_path not in reply.text
    assert_unavailable(broken.site.client.get(link.form_url))
    assert broken.site.client.get("/health").status_code == 200
    log = broken.site.log.read_text()
    assert link.request_id in log
    assert link.token not in log
    assert link.response_path.split(".")[1] not in log


def test_a_review_can_be_sent_again_after_an_outage(broken: FaultySite) -> None:
    link = broken.site.review(["a", "b"], allow_partial=True)
    access = {"request_id": link.request_id, "token": link.token}
    for path, fields in (("decide", {"item": "2", "value": "true"}), ("submit", {"seen": "1", "comment": "why"})):
        broken.proxy.down()
        failed = broken.site.client.post(f"/review/{path}", data=access | fields)
        again = parse_page(failed)
        broken.proxy.up()
        assert broken.site.client.post(urljoin(str(failed.url), again.action), data=again.fields).status_code == 303
    outcome = link.response()
    assert (outcome.value, outcome.comment) == ([None, True], "why")


def test_another_app_confirms_no_decision_during_a_submission(
    broken: FaultySite, s3_server: RunningStore, tmp_path: Path
) -> None:
    link = broken.site.review(["a"], allow_partial=True)
    access = {"request_id": link.request_id, "token": link.token}
    outcome, is_writing, may_write = matching("PUT", "/responses/"), threading.Event(), threading.Event()

    def hold_outcome(method: str, path: str, headers: Headers) -> bool:
        if outcome(method, path, headers):
            is_writing.set()
            may_write.wait(60)
        return False

    def post(endpoint: str, action: str, **fields: str) -> int:
        return httpx.post(f"{endpoint}/review/{action}", data=access | fields, timeout=60).status_code

    broken.proxy.fail(hold_outcome, Fault.reset())
    with (
        local_app(broken.site.store) as other,
        fault_proxy(s3_server.port) as proxy,
        running_site(broken.site.store, tmp_path, environment=proxy.environment(s3_server)) as third,
        ThreadPoolExecutor(2) as threads,
    ):
        other.clock.advance_to(datetime.now(timezone.utc))
        for endpoint in (other.endpoint, third.url):  # First requests are slow, and the held write times out.
            assert post(endpoint, "submit", seen="9") == 409
        submitted = threads.submit(post, broken.site.url, "submit", seen="0")
        assert is_writing.wait(60)
        # A decision makes a second submission fail. That must not delete the first one's marker.
        proxy.fail(matching("PUT", "/submitting/"), Fault.delay(60), ALWAYS)
        failed = threads.submit(post, third.url, "submit", seen="0")
        while not any("/submitting/" in path for _, path in proxy.requests):
            assert not wait([failed], 0.01).done
        saved = [post(other.endpoint, "decide", item="1", value="true")]
        proxy.clear()
        assert failed.result() == 409
        saved.append(post(other.endpoint, "decide", item="1", value="false"))
        proxy.fail(matching("GET", "submitting%2F"), Fault.status(200, b"<html><body>Maintenance</body></html>"))
        saved.append(post(third.url, "decide", item="1", value="true"))
        proxy.fail(matching("GET", "/started"), NO_SUCH_KEY)
        saved.append(post(third.url, "decide", item="1", value="false"))
        may_write.set()
        assert submitted.result() == 303
    assert link.wait() == [None]
    assert saved == [429, 429, 503, 429]


def test_a_closed_review_is_not_submitted_again(broken: FaultySite) -> None:
    """That would put three copies of its decisions in memory. It would start by writing the marker."""
    link = broken.site.review(["a"], allow_partial=True)
    sent = {"request_id": link.request_id, "token": link.token, "seen": "0", "idempotency_key": "first"}
    assert broken.site.client.post("/review/submit", data=sent).status_code == 303
    broken.proxy.fail(matching("PUT", "/submitting/"), Fault.status(403), times=100)

    others = [{}, {"comment": "Another"}, {"idempotency_key": "second"}]
    replies = [broken.site.client.post("/review/submit", data=sent | each) for each in others]

    assert [reply.status_code for reply in replies] == [303, 409, 409]


def test_form_can_be_sent_again_after_an_outage(broken: FaultySite) -> None:
    link = broken.site.ask(str)
    form = parse_page(broken.site.client.get(link.form_url))
    broken.proxy.down()
    typed = form.fields | {"value": "\nline one\nline <b>two</b>", "comment": "a\ncomment"}
    failed = broken.site.client.post("/submit", data=typed)
    again = parse_page(failed)
    assert again.fields == {**typed, "request_id": link.request_id}
    still_failed = parse_page(broken.site.client.post(urljoin(str(failed.url), again.action), data=again.fields))
    assert still_failed.fields == again.fields
    broken.proxy.up()
    replies = [broken.site.client.post(urljoin(str(failed.url), again.action), data=again.fields) for _ in range(2)]
    assert [reply.status_code for reply in replies] == [303, 303]
    outcome = broken.site.outcome(link)
    assert outcome is not None
    assert (outcome.value, outcome.comment) == ("\nline one\nline <b>two</b>", "a\ncomment")


def test_rejection_is_shown_even_if_the_store_fails_next(broken: FaultySite) -> None:
    link = broken.site.ask()
    form = parse_page(broken.site.client.get(link.form_url))
    assert broken.site.send_json(link, True).status_code == 200
    fail_after_the_outcome_was_read(broken.proxy)

    rejected = broken.site.client.post("/submit", data=form.fields | {"value": "false"})

    assert rejected.status_code == 409
    assert "Your answer wasn’t accepted" in parse_page(rejected).text


def fail_after_the_outcome_was_read(proxy: FaultProxy) -> None:
    reads = 0

    def is_later_read(method: str, path: str, headers: Headers) -> bool:
        nonlocal reads
        reads += method == "GET" and "responses/" in path
        return reads > 1

    proxy.fail(is_later_read, Fault.reset(), times=ALWAYS)


def test_404_for_everything_is_an_outage(broken: FaultySite) -> None:
    link = broken.site.review(["item"], bool)
    assert broken.site.client.get(link.form_url).status_code == 200
    for folder in ("/items/", "/checks/"):
        broken.proxy.fail(matching("GET", folder), NO_SUCH_KEY, ALWAYS)
    assert broken.site.client.get(link.form_url).status_code == 503


@pytest.mark.parametrize("fault", [NO_SUCH_KEY, Fault.status(200, b"Back soon")], ids=["missing", "maintenance"])
def test_an_outage_does_not_look_like_a_damaged_table(broken: FaultySite, fault: Fault) -> None:
    link = broken.site.ask(pd.DataFrame, initial=pd.DataFrame({"cost": [1]}))
    broken.site.client.get(link.form_url).raise_for_status()
    broken.proxy.fail(matching("GET", "/attachments/"), fault, ALWAYS)
    broken.proxy.fail(matching("GET", "/checks/create-only"), fault, ALWAYS)
    assert_unavailable(broken.site.send_json(link, {}))


def test_a_new_secret_must_be_entered_again_after_an_outage(broken: FaultySite) -> None:
    link = broken.site.ask(SecretStr, initial=SecretStr("old"))
    form = parse_page(broken.site.client.get(link.form_url))
    broken.proxy.down()
    typed, kept = (broken.site.client.post("/submit", data=form.fields | {"value": text}) for text in ("new", ""))
    assert re.search(r'type="password"[^>]* required', typed.text)
    assert 'type="password"' not in kept.text


def test_a_page_gets_its_proof_while_the_store_is_slow(broken: FaultySite) -> None:
    link = broken.site.ask()
    [address] = re.findall(r'data-state="\.\.(.*?)"', broken.site.client.get(link.form_url).text)
    broken.proxy.fail(matching(), Fault.delay(4.5), ALWAYS)  # Not long enough for a call to fail.
    state = broken.site.client.get(address).json()
    assert state["proof"]
    assert not state["status"]


def test_an_inbox_gets_its_proof_during_an_outage(broken: FaultySite) -> None:
    page = broken.site.client.get("/", params={"inbox": broken.site.inbox_key(broken.site.ask())})
    [address] = re.findall(r'data-state="\.(.*?)"', page.text)
    broken.proxy.down()
    assert broken.site.client.get(html.unescape(address)).json()["proof"]
