"""Limits on the time and memory that one request may use (P12)."""

from __future__ import annotations

import hashlib
import json
import os
import re
import resource
import select
import selectors
import shutil
import socket
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from datetime import timedelta
from fractions import Fraction
from pathlib import Path
from typing import Annotated, Any, Literal
from urllib.parse import urlencode, urlsplit
from zoneinfo import ZoneInfo

import httpx
import pandas as pd
import pytest
from flyte.io import File
from pydantic import BaseModel, ConfigDict, Field, create_model

from tests.support.pages import Page, parse_problem
from tests.support.proxies import TRIES_PER_READ, Fault, fault_proxy, matching
from tests.support.sites import (
    ALWAYS,
    UNKNOWN_ID,
    Asker,
    FaultySite,
    LocalApp,
    Question,
    Site,
    local_app,
    running_site,
    throttle_all_answers,
)
from tests.support.stores import RunningStore, use_env
from tests.support.time_limits import shorten

pytestmark = [pytest.mark.slow, pytest.mark.timeout(120)]

MB = 1024 * 1024


class Patterned(BaseModel):
    model_config = ConfigDict(regex_engine="python-re")

    code: str = Field(pattern="^(a+)+$")


class Tree(BaseModel):
    children: int | list[Tree]


FIELDS: dict[str, Any] = {f"field_{number}": (int, 0) for number in range(100)}
Wide: Any = create_model("Wide", **FIELDS)
Airport: Any = Literal[tuple(range(10_000))]
Country: Any = Literal[tuple(range(250))]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("limits")
    with running_site(str(folder / "store"), folder, environment={"PYTHONMALLOC": ""}) as running:
        yield running


def send_rows(site: Site, link: Question, rows: int, typed: str) -> httpx.Response:
    """Sends a form for a list, with the same text in each row."""
    pairs = [("request_id", link.request_id), ("token", link.token)]
    pairs += [pair for row in range(rows) for pair in (("value", str(row)), (f"value.{row}", typed))]
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    return site.client.post("/submit", content=urlencode(pairs), headers=headers, timeout=100)


def calls_during(site: Site, work: Callable[[], httpx.Response]) -> tuple[int, httpx.Response]:
    """Counts the calls of another person that the app answers while it handles a request."""
    answered = 0
    with ThreadPoolExecutor(1) as thread, httpx.Client(base_url=site.url, timeout=100) as other:
        running: Future[httpx.Response] = thread.submit(work)
        while not running.done():
            assert other.get("/health").status_code == 200
            answered += 1
        return answered, running.result()


def test_json_reply_lists_up_to_a_hundred_errors(site: Site) -> None:
    problem = parse_problem(site.send_json(site.ask(list[int]), ["x"] * 50_000), 422)
    assert [each["field"] for each in problem["errors"]] == [f"value.{number}" for number in range(100)]


def test_page_lists_up_to_a_hundred_errors_and_keeps_all_entries(site: Site) -> None:
    page = Page(send_rows(site, site.ask(list[int]), 1_000, "x").text)
    assert page.fields["value.999"] == "x"
    assert sum(address.startswith("#value.") for address in page.addresses()) == 100


def test_form_with_too_many_fields_gets_a_short_error(site: Site) -> None:
    reply = send_rows(site, site.ask(list[int]), 49_900, "x")
    assert reply.status_code == 413
    assert len(reply.content) < 10_000


def test_answer_with_too_many_values_is_rejected(site: Site) -> None:
    link = site.ask(list[int])
    assert "100,000" in parse_problem(site.send_json(link, [1] * 100_001), 422)["detail"]
    assert site.send_json(link, [1] * 50_000).status_code == 200
    assert len(site.client.get(link.form_url).content) < 200_000


@pytest.mark.parametrize(
    ("data_type", "rows", "status"),
    [(list[Wide], [*range(250)], 413), (list[tuple[Country]], [*range(800)], 413), (list[Wide], ["x" * 1_000], 422)],
    ids=["many fields", "many choices", "a long name"],
)
def test_short_form_does_not_get_a_huge_page(site: Site, data_type: Any, rows: list[object], status: int) -> None:
    reply = site.send_form(site.ask(data_type), rows)
    assert (reply.status_code, len(reply.content) < 10_000) == (status, True)


def test_body_with_too_many_objects_is_not_parsed(site: Site) -> None:
    assert "150,000 objects" in site.send_json(site.ask(list[dict[str, int]]), [{}] * 150_000).text


def test_longest_form_can_be_sent_back(site: Site) -> None:
    link = site.ask(list[int], initial=[1] * 4_999)
    rows = {f"value.{row}": 2 for row in range(4_999)}
    assert site.send_form(link, ["", *range(4_999)], comment="", idempotency_key="k", **rows).status_code == 303


@pytest.mark.parametrize(
    ("data_type", "value", "status"),
    [(list[Wide], [{}] * 1_000, 422), (list[Wide], [{}] * 6_000, 413), (list[list[int]], [str([1] * 60_000)] * 2, 422)],
    ids=["defaults", "more defaults", "JSON in texts"],
)
def test_hidden_values_count_too(site: Site, data_type: Any, value: object, status: int) -> None:
    assert "too many values" in parse_problem(site.send_json(site.ask(data_type), value), status)["detail"]


def test_validation_stops_after_more_choices_than_there_are(site: Site) -> None:
    reply = site.send_json(site.ask(list[Country]), [249] * 251 + ["never read"])
    assert "appears twice" in parse_problem(reply, 422)["detail"]


@pytest.mark.skipif(sys.platform != "linux", reason="reads the statistics of another process")
def test_answer_does_not_load_the_earlier_ones_that_wait_for_validation(site: Site) -> None:
    link = site.ask(list[str], validate=bool)
    for _ in range(2):
        assert site.send_json(link, ["x" * 1_000] * 3_000).status_code == 202
    before = bytes_read_by(site)
    assert site.send_json(link, ["short"]).status_code == 202
    assert bytes_read_by(site) - before < 3 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the statistics of another process")
def test_another_app_does_not_read_all_earlier_decisions(site: Site, tmp_path: Path) -> None:
    link = site.review(range(1_000), Annotated[str, Field(max_length=MB)])
    decisions = [{"items": [*range(1_000)], "value": "x" * 1_100}]
    body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}
    address = f"/review/{link.request_id}/progress?token={link.token}"
    with running_site(site.store, tmp_path) as other:
        assert other.client.get(address).json()["seen"] == 0
        for _ in range(10):
            assert site.client.post("/review/progress", json=body).status_code == 200
        before = bytes_read_by(other)
        assert other.client.get(address).json()["seen"] == 10
        assert bytes_read_by(other) - before < 6 * MB


def test_small_tables_do_not_wait_for_each_other(broken: FaultySite) -> None:
    site = broken.site
    slow, link = (site.ask(pd.DataFrame, initial=pd.DataFrame({"a": [number]})) for number in (1, 2))
    digest = hashlib.sha256(site.client.get(f"/table/{slow.request_id}?token={slow.token}").content).hexdigest()
    broken.proxy.fail(matching("GET", digest), Fault.delay(60), ALWAYS)
    seen = len(broken.proxy.requests)
    with ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(site.send_json, slow, {})
        while not any(digest in path for _, path in broken.proxy.requests[seen:]):
            site.client.get("/health")
        assert site.send_json(link, {}).status_code == 200
        assert not waiting.done()
        broken.proxy.clear()


@pytest.mark.skipif(sys.platform != "linux", reason="reads the statistics of another process")
def test_page_of_a_rejected_review_does_not_load_the_answer(site: Site) -> None:
    link = site.review(["item"], Annotated[str, Field(max_length=3 * MB)], validate=bool)
    assert site.send_json(link, ["x" * 3 * MB]).status_code == 202
    site.record_verdict(link, 0, ("value", "Try again."))
    before = bytes_read_by(site)
    assert "Try again." in site.client.get(f"{link.form_url}&submission=0").text
    assert bytes_read_by(site) - before < 3 * MB


def test_a_closed_question_stays_closed_if_a_late_answer_is_too_slow_to_check(site: Site) -> None:
    link = site.ask(Patterned)
    link.cancel()
    form = {"request_id": link.request_id, "token": link.token, "value.code": "a" * 40 + "!"}
    assert site.client.post("/submit", data=form).status_code == 409


def bytes_read_by(site: Site) -> int:
    return int(Path(f"/proc/{site.pid}/io").read_text().split()[1])


def test_review_only_saves_what_can_be_submitted(site: Site) -> None:
    link = site.review(range(3_000), Wide, allow_partial=True)
    access = {"request_id": link.request_id, "token": link.token}

    def decide(count: int) -> int:
        decisions = [{"items": [*range(count)], "value": {}}]
        return site.client.post("/review/progress", json={**access, "decisions": decisions}).status_code

    assert (decide(3_000), decide(600)) == (422, 200)
    assert site.client.post("/review/submit", data={**access, "seen": "1"}).status_code == 303


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_long_decisions_of_many_reviews_do_not_stay_in_memory(site: Site) -> None:
    before = reset_peak_memory(site)
    for _ in range(15):
        link = site.review(["item"], Annotated[str, Field(max_length=4 * MB)])
        decisions = [{"items": [0], "value": "😀" + "x" * 3 * MB}]
        body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}
        assert site.client.post("/review/progress", json=body).status_code == 200
    assert reset_peak_memory(site) - before < 100 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the environment of another process")
def test_the_app_uses_the_system_allocator(site: Site) -> None:
    """With Python's own, a few small objects keep hundreds of megabytes. Showing that takes minutes of requests."""
    assert b"PYTHONMALLOC=malloc" in Path(f"/proc/{site.pid}/environ").read_bytes().split(b"\0")


def deep_decision(branches: int) -> dict[str, object]:
    """Short JSON that takes about 6 kB of memory for each branch."""
    nested: dict[str, object] = {}
    for _ in range(30):
        nested = {"a": nested}
    return dict.fromkeys("abcdefgh"[:branches], nested)


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_a_resubmitted_review_is_only_in_memory_once(tmp_path: Path) -> None:
    """These decisions parse to about 34 MB."""
    with running_site(str(tmp_path / "store"), tmp_path) as site:
        link, before = site.review(range(1_000), dict, validate=bool), memory_of(site)
        access = {"request_id": link.request_id, "token": link.token}
        decisions = [{"items": [*range(1_000)], "value": deep_decision(6)}]
        site.client.post("/review/progress", json={**access, "decisions": decisions}, timeout=60).raise_for_status()
        form = {**access, "seen": "1", "idempotency_key": "key"}
        assert site.client.post("/review/submit", data=form, timeout=60).status_code == 303
        for comment, status in (("", 303), ("Changed", 422)):
            assert (
                site.client.post("/review/submit", data=form | {"comment": comment}, timeout=60).status_code == status
            )
        assert memory_of(site) - before < 65 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_the_inbox_does_not_parse_a_large_answer(tmp_path: Path) -> None:
    """These decisions parse to about 20 MB."""
    with running_site(str(tmp_path / "store"), tmp_path) as site:
        link = site.review(range(1_000), dict)
        assert site.send_json(link, [deep_decision(4)] * 1_000).status_code == 200
        before = reset_peak_memory(site)
        assert "too long to show" in site.client.get(f"/?inbox={site.inbox_key(link)}&closed=true").text
        assert memory_of(site) - before < 10 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_saved_decisions_do_not_fragment_the_memory(site: Site) -> None:
    """Python keeps small objects in pools of 16 KiB, one size per pool. Each request leaves one text in many pools."""
    link = site.review(range(1000), list[str])
    before = reset_peak_memory(site)
    for item, size in enumerate(range(272, 513, 16)):
        text = "😀" + "a" * ((size - (72 if sys.version_info < (3, 12) else 56)) // 4 - 2)
        decisions: list[object] = [{"items": [], "value": [text] * (16_336 // size - 1), "x": text}] * 900
        decisions.append({"items": [item], "value": json.dumps([text] * 900, ensure_ascii=False)})
        body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}
        assert site.client.post("/review/progress", json=body, timeout=60).status_code == 200
    assert memory_of(site) - before < 150 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_requests_whose_clients_hang_up_use_little_memory(site: Site) -> None:
    """Each error page leaves 2 MB of garbage. The app is idle in between, so it could blame the growth on a script."""
    body = "value=😀".encode().ljust(500_000, b"a")
    head = b"POST /submit HTTP/1.1\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 500000\r\n\r\n"
    before = reset_peak_memory(site)
    for _ in range(100):
        with begun(site, head + body[:-1]) as client:
            time.sleep(0.02)
            client.send(body[-1:], socket.MSG_MORE)  # So it arrives together with the end of the connection.
        time.sleep(0.06)
    assert memory_of(site) - before < 60 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_finding_similar_items_uses_little_memory(site: Site) -> None:
    link = site.review([[{"tag": number % 199}] * 3_000 for number in range(200)])
    before = reset_peak_memory(site)

    reply = site.client.get(f"/review/{link.request_id}/like", params={"token": link.token}, timeout=90)

    assert reply.json() == {"items": [0, 199]}
    assert memory_of(site) - before < 80 * MB


def test_item_numbers_are_checked_before_they_are_hashed(site: Site) -> None:
    """Putting these into a set would block the app for minutes."""
    link = site.review(range(5))
    decisions = [{"items": [number * (2**61 - 1) for number in range(150_000)], "value": True, "copied": True}]
    body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}

    assert site.client.post("/review/progress", json=body, timeout=60).status_code == 422


def test_a_decision_has_no_more_entries_than_a_form(site: Site) -> None:
    link = site.review(range(5), list[Literal[1]])
    decisions = [{"items": [0], "entries": [["value", str(row)] for row in range(10_001)]}]
    body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}

    assert "at most 10000" in site.client.post("/review/progress", json=body).text


def test_deeply_nested_decisions_are_not_inflated(site: Site) -> None:
    link = site.review(range(5), dict[str, Any])
    value = {"deep": json.loads("[" * 60 + "0," * 40_000 + "0" + "]" * 60)}
    body = {"request_id": link.request_id, "token": link.token, "decisions": [{"items": [*range(5)], "value": value}]}
    assert site.client.post("/review/progress", json=body).status_code == 200
    [record] = Path(site.store, "progress", link.request_id).glob("*.json")
    assert record.stat().st_size < MB
    assert 100_000 < len(site.client.get(f"/review/{link.request_id}/items?token={link.token}").content) < 200_000


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_inbox_does_not_keep_the_values_of_its_questions(site: Site) -> None:
    options = {"run_name": "long", "on_timeout": "😀" + "x" * MB, "max_characters": 2 * MB}
    links = [site.ask(str, name=f"question {number}", **options) for number in range(16)]
    before = reset_peak_memory(site)
    assert "Question 15" in site.client.get("/", params={"inbox": site.inbox_key(links[0])}).text
    assert memory_of(site) - before < 45 * MB


def test_head_does_not_read_an_uploaded_file(site: Site) -> None:
    link = site.ask(File)
    upload = site.client.post(f"/upload/{link.request_id}?token={link.token}", content=b"abc").json()["upload"]
    Path(site.store, "uploads", link.request_id, upload).unlink()
    reply = site.client.head(f"/upload/{link.request_id}/{upload}?token={link.token}")
    assert (reply.status_code, reply.headers["content-length"]) == (200, "3")


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_one_long_decision_for_many_items_is_not_copied(site: Site) -> None:
    link, before = site.review(range(300), Annotated[str, Field(max_length=MB)]), reset_peak_memory(site)
    decisions = [{"items": [*range(300)], "value": "x" * MB}]
    body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}
    assert site.client.post("/review/progress", json=body).status_code == 422
    assert memory_of(site) - before < 100 * MB


def test_large_form_for_a_large_review_does_not_wait_for_itself(site: Site) -> None:
    link = site.review(range(3_000), str)
    access = {"request_id": link.request_id, "token": link.token}
    decisions = [{"items": [*range(3_000)], "value": "x" * 100}]
    assert site.client.post("/review/progress", json={**access, "decisions": decisions}).status_code == 200
    assert site.client.post("/review/submit", data={**access, "seen": "1", "value": "x" * 600_000}).status_code == 303


def test_decisions_share_the_time_for_patterns(site: Site) -> None:
    slow = Annotated[str, Field(pattern=re.compile("^(a+)+$|!"))]
    link = site.review(range(500), slow)
    decisions = [{"items": [number], "value": "a" * 18 + "!"} for number in range(500)]
    body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}
    assert "takes too long" in parse_problem(site.client.post("/review/progress", json=body), 422)["detail"]


def test_one_upload_cannot_make_a_huge_answer(site: Site) -> None:
    link = site.ask(list[File])
    address = f"/upload/{link.request_id}?token={link.token}"
    upload = site.client.post(address, content=b"x", headers={"Content-Type": "a/" + "b" * 1_000}).json()
    assert upload["media_type"] == "application/octet-stream"
    assert "1,001 files" in parse_problem(site.send_json(link, [upload["upload"]] * 1_001), 422)["detail"]


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_long_field_name_of_an_upload_uses_little_memory(site: Site) -> None:
    link, before = site.ask(), reset_peak_memory(site)
    query = {"token": link.token, "field": "x." * 4_000}  # A longer address is rejected.
    parse_problem(site.client.post(f"/upload/{link.request_id}", params=query), 422)
    assert memory_of(site) - before < 50 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_percent_encoding_uses_little_memory(site: Site) -> None:
    link, before = site.ask(list[str], max_characters=MB), reset_peak_memory(site)
    assert send_rows(site, link, 1, "文 %" * 320_000).status_code == 303
    assert memory_of(site) - before < 100 * MB
    assert (outcome := site.outcome(link)) is not None
    assert outcome.value == ["文 %" * 320_000]


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_invalid_changes_do_not_keep_the_table_in_memory(site: Site) -> None:
    frame = pd.DataFrame({f"column {number}": ["yes"] * 100_000 for number in range(10)})
    link, before = site.ask(pd.DataFrame, initial=frame), reset_peak_memory(site)
    for _ in range(10):
        parse_problem(site.send_json(link, {"edited": [[]] * 100}), 422)
    assert memory_of(site) - before < 60 * MB


def test_pages_do_not_repeat_megabytes_of_escaped_text(site: Site) -> None:
    link, text = site.ask(str, max_characters=MB), "<" * MB
    replies = [site.send_form(link, f"{text}!"), site.send_form(link, "", comment=text)]
    site.answer(link, text)
    replies.append(site.client.get(link.form_url))
    assert [len(reply.content) < 2 * MB for reply in replies] == [True] * 3


@pytest.mark.parametrize("has_link", [True, False], ids=["with a link", "without a link"])
@pytest.mark.parametrize(
    "call",
    [
        "GET /form/{id}?token={token}",
        "GET /status/{id}?token={token}",
        "GET /table/{id}?token={token}",
        "POST /upload/{id}?token={token}",
        "POST /submit/json",
    ],
)
def test_one_client_cannot_take_all_connections(broken: FaultySite, call: str, has_link: bool) -> None:
    site = broken.site
    link, other = site.ask(File), site.ask(str, max_characters=MB)
    token = link.token if has_link else "wrong"
    body = json.dumps({"request_id": link.request_id, "token": token, "value": 1})
    sent = f"{call.format(id=link.request_id, token=token)} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}"
    broken.proxy.fail(matching("GET", link.request_id[-10:]), Fault.delay(60), ALWAYS)
    with ExitStack() as stack, selectors.DefaultSelector() as replies:
        for _ in range(130):
            client = stack.enter_context(begun(site, sent.encode()))
            replies.register(client, selectors.EVENT_READ, client)
        assert replies.select(30)[0][0].data.recv(12) == b"HTTP/1.1 429"
        assert site.client.get(other.form_url).status_code == 200
        assert site.send_json(other, "x" * 600_000).status_code == 200
        broken.proxy.clear()


def test_queued_requests_cannot_hold_many_headers(broken: FaultySite) -> None:
    """They stay in the queue after their clients hang up, and each header could keep 16 KiB from being reused."""
    site = broken.site
    link = site.ask(bool)
    address = f"/status/{link.request_id}?token={link.token}"
    sent = f"GET {address} HTTP/1.1\r\n".encode() + b"a:b\r\n" * 400 + b"\r\n"
    broken.proxy.fail(matching("GET", link.request_id[-10:]), Fault.delay(5), ALWAYS)
    with ExitStack() as stack:
        clients = [stack.enter_context(begun(site, sent)) for _ in range(11)]
        assert select.select(clients, [], [], 60)[0][0].recv(12) == b"HTTP/1.1 429"
        broken.proxy.clear()


def test_requests_with_many_headers_cannot_fail_readiness_checks(broken: FaultySite) -> None:
    site, sent = broken.site, b"GET /ready HTTP/1.1\r\n" + b"a:b\r\n" * 454 + b"\r\n"
    broken.proxy.fail(matching("GET", "signing.json"), Fault.delay(60), ALWAYS)
    with ExitStack() as stack:
        clients = [stack.enter_context(begun(site, sent)) for _ in range(10)]
        assert select.select(clients, [], [], 60)[0]
        check = stack.enter_context(begun(site, b"GET /ready HTTP/1.1\r\nHost: localhost\r\nAccept: */*\r\n\r\n"))
        assert site.client.get("/health").status_code == 200  # So the check has arrived.
        broken.proxy.clear()
        assert check.recv(12) == b"HTTP/1.1 200"


def test_requests_that_hide_their_credentials_count_for_their_question(broken: FaultySite) -> None:
    site, link = broken.site, broken.site.ask(bool)
    body = json.dumps({"request_id": link.request_id, "token": link.token}).replace("_", r"\u005f", 1)
    sent = (
        f'POST /submit/json?{"&" * 451} HTTP/1.1\r\nContent-Length: {len(body) + 12}\r\n\r\n{body[:-1]}, "value": 1}}'
    )
    broken.proxy.fail(matching("GET", link.request_id[-10:]), Fault.delay(60), ALWAYS)
    with ExitStack() as stack:
        clients = [stack.enter_context(begun(site, sent.encode())) for _ in range(10)]
        assert select.select(clients, [], [], 60)[0][0].recv(12) == b"HTTP/1.1 429"
        last = stack.enter_context(begun(site, b"POST /submit/json HTTP/1.1\r\nContent-Length: 1\r\n\r\n?"))
        assert last.recv(12) == b"HTTP/1.1 400"  # So all of them are parsed.
        assert site.client.get(f"/status/{UNKNOWN_ID}?{'&' * 20}").status_code == 404
        broken.proxy.clear()


def test_bodies_are_not_parsed_before_their_turn(broken: FaultySite) -> None:
    def post(body: str) -> socket.socket:
        return begun(broken.site, f"POST /submit/json HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

    # Earlier tests leave requests without credentials in the queue, and the app refuses more if it's full.
    while broken.site.client.post("/submit/json", json={"request_id": UNKNOWN_ID, "value": 1}).status_code == 429:
        time.sleep(0.1)
    broken.proxy.fail(matching("GET", "b" * 10), Fault.delay(60), ALWAYS)
    with post(json.dumps({"request_id": "b" * 26, "value": 1})) as first:
        while not any("b" * 10 in path for _, path in broken.proxy.requests):
            assert not select.select([first], [], [], 0.01)[0], first.recv(1_000)
        with post("not JSON" * 1_000) as waiting, selectors.DefaultSelector() as replies:
            replies.register(waiting, selectors.EVENT_READ)
            assert not replies.select(0.3)
            broken.proxy.clear()
            assert waiting.recv(12) == b"HTTP/1.1 400"


def test_many_people_can_open_one_link_at_once(site: Site) -> None:
    link = site.ask()
    head = f"GET /form/{link.request_id}?token={link.token} HTTP/1.1\r\n\r\n"
    with ExitStack() as stack:
        clients = [stack.enter_context(begun(site, head.encode())) for _ in range(100)]
        assert {client.recv(12) for client in clients} == {b"HTTP/1.1 200"}


def test_clients_that_hang_up_do_not_block_others(broken: FaultySite) -> None:
    site, link = broken.site, broken.site.ask()
    broken.proxy.fail(matching("GET", "a" * 10), Fault.delay(60), ALWAYS)
    for _ in range(12):
        for _ in range(50):
            begun(site, f"GET /table/{UNKNOWN_ID} HTTP/1.1\r\n\r\n".encode()).close()
        assert site.client.get("/health").status_code == 200
    assert site.client.get(link.form_url).status_code == 200
    broken.proxy.clear()


def test_silent_connections_do_not_interrupt_a_slow_upload(site: Site) -> None:
    link = site.ask(File)
    head = f"POST /upload/{link.request_id}?token={link.token} HTTP/1.1\r\nContent-Length: 1\r\n"
    with begun(site, f"{head}Expect: 100-continue\r\n\r\n".encode()) as upload, ExitStack() as stack:
        assert upload.recv(100).startswith(b"HTTP/1.1 100")
        silent = [stack.enter_context(begun(site, b"")) for _ in range(260)]
        assert silent[0].recv(1) == b""
        upload.sendall(b"x")
        assert upload.recv(12) == b"HTTP/1.1 201"


@pytest.mark.skipif(sys.platform != "linux", reason="limits the files of another process")
def test_long_page_opens_without_room_for_temporary_files(site: Site) -> None:
    link = site.ask(str, initial="x" * 200_000, max_characters=MB)
    _, most = before = resource.prlimit(site.pid, resource.RLIMIT_FSIZE)
    resource.prlimit(site.pid, resource.RLIMIT_FSIZE, (100_000, most))
    try:
        assert "x" * 200_000 in site.client.get(link.form_url).text
    finally:
        resource.prlimit(site.pid, resource.RLIMIT_FSIZE, before)


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_uploads_to_a_closed_question_do_not_all_load_its_answer(site: Site) -> None:
    link = site.ask(str, max_characters=3 * MB)
    site.answer(link, "x" * 3 * MB)
    before = reset_peak_memory(site)
    with ExitStack() as stack:
        clients = [stack.enter_context(begun_upload(site, link, 1)) for _ in range(50)]
        assert {client.recv(12) for client in clients} == {b"HTTP/1.1 409"}
    assert memory_of(site) - before < 100 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_forms_with_files_wait_for_their_turn_before_they_are_parsed(site: Site) -> None:
    link, before = site.ask(tuple[File, str]), reset_peak_memory(site)
    access = {"request_id": link.request_id, "token": link.token}
    parts = {"value.1": (None, "😀" + "x" * 3 * MB)}
    with ThreadPoolExecutor(24) as threads:
        replies = threads.map(lambda _: site.client.post("/submit", params=access, data=access, files=parts), range(24))
        assert {reply.status_code for reply in replies} == {422}
    assert memory_of(site) - before < 150 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_short_bodies_with_many_values_use_little_memory(site: Site) -> None:
    before = reset_peak_memory(site)
    body = f'{{"request_id": "x", "value": [{"[[[[[[[[[]]]]]]]]]," * 3_000}0]}}'
    sent = f"POST /submit/json HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
    with ExitStack() as stack:
        clients = [stack.enter_context(begun(site, sent)) for _ in range(100)]
        assert {client.recv(12)[-3:] for client in clients} <= {b"403", b"429"}
    assert memory_of(site) - before < 50 * MB


def test_others_are_served_while_long_pages_are_rendered(site: Site) -> None:
    link = site.ask(list[int], initial=list(range(4_000)))

    def open_often() -> httpx.Response:
        return [site.client.get(link.form_url, timeout=100) for _ in range(5)][-1]

    answered, reply = calls_during(site, open_often)
    assert reply.status_code == 200
    # If a page stopped all others, only a few calls would get through between two pages.
    assert answered > 200


@pytest.mark.parametrize(
    ("data_type", "value"),
    [
        (Patterned, {"code": "a" * 60 + "!"}),
        (set[int], [number * sys.hash_info.modulus for number in range(99_000)] + [0]),
        (list[list[Airport]], [["9999"]] * 45_000 + [["none"]]),
        (timedelta, "9" * 1_000_000),
        (set[Annotated[str, Field(max_length=9)]], [str(number) for number in range(20_000)] + ["0"]),
    ],
    ids=["a Python pattern", "numbers with one hash", "many choices", "a duration", "a set"],
)
def test_value_that_is_slow_to_validate_is_rejected(site: Site, data_type: Any, value: object) -> None:
    parse_problem(site.send_json(site.ask(data_type), value), 422)


@pytest.mark.parametrize(
    ("data_type", "value"), [(ZoneInfo, "a/" * 60_000), (Fraction, "1e999999999")], ids=["time zone", "fraction"]
)
def test_text_that_is_costly_to_parse_does_not_reach_the_workflow(site: Site, data_type: Any, value: str) -> None:
    assert site.send_json(site.ask(data_type), value).status_code == 422


def test_text_that_matches_a_python_pattern_goes_to_the_workflow(site: Site) -> None:
    assert site.send_json(site.ask(Patterned), {"code": "aaa"}).status_code == 202


def test_recursive_type_accepts_a_deep_value(site: Site) -> None:
    value: object = 1
    for _ in range(25):
        value = [{"children": value}]
    assert site.send_json(site.ask(Tree), {"children": value}).status_code == 200


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_stalled_uploads_use_little_memory(s3_server: RunningStore, tmp_path: Path) -> None:
    with use_env(s3_server.environment), running_site(s3_server.fresh(), tmp_path) as site, ExitStack() as silent:
        link = site.ask(File)
        before = memory_of(site)
        for _ in range(30):
            silent.enter_context(begun_upload(site, link, 7 * MB))
        assert site.client.get("/ready").status_code == 200
        assert memory_of(site) - before < 100 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_uploads_that_wait_for_a_slow_bucket_use_little_memory(broken: FaultySite) -> None:
    links = [broken.site.ask(File) for _ in range(32)]
    addresses = [f"/upload/{link.request_id}?token={link.token}" for link in links]
    before = reset_peak_memory(broken.site)
    broken.proxy.fail(matching("PUT", "uploads/"), Fault.delay(2), times=ALWAYS)
    with ThreadPoolExecutor(len(addresses)) as threads:
        replies = threads.map(lambda address: broken.site.client.post(address, content=bytes(4 * MB)), addresses)
        assert {reply.status_code for reply in replies} == {201}
    assert memory_of(broken.site) - before < 100 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_simultaneous_requests_share_a_large_question(site: Site) -> None:
    link = site.ask(Annotated[str, Field(max_length=3 * MB)], initial="x" * 3 * MB, show=b"\0" * 100)
    before = reset_peak_memory(site)
    head = f"GET /attachment/{link.request_id}/0?token={link.token} HTTP/1.1\r\nHost: x\r\n\r\n"
    with ExitStack() as stack:
        clients = [stack.enter_context(begun(site, head.encode())) for _ in range(120)]
        assert {client.recv(12) for client in clients} == {b"HTTP/1.1 200"}

    assert memory_of(site) - before < 100 * MB


@pytest.mark.parametrize("is_short", [True, False], ids=["short form, same question", "long form, other question"])
def test_slow_senders_of_files_do_not_block_others(site: Site, is_short: bool) -> None:
    slow = site.ask(File)
    link, content = (slow, b"content") if is_short else (site.ask(File), b"x" * MB)
    with ExitStack() as senders:
        for _ in range(5):
            senders.enter_context(begun_form(site, slow))
            senders.enter_context(begun_form(site, site.ask(File)))
        fields = {"request_id": link.request_id, "token": link.token}
        reply = site.client.post("/submit", params=fields, data=fields, files={"value": content}, timeout=10)
        assert reply.status_code == 303


def test_upload_works_if_the_store_fails_to_send_the_key_once(s3_server: RunningStore) -> None:
    with (
        fault_proxy(s3_server.port) as proxy,
        use_env(proxy.environment(s3_server)),
        local_app(s3_server.fresh()) as app,
    ):
        link = app.ask(File)
        proxy.fail(matching("GET", "signing.json"), Fault.status(403), TRIES_PER_READ)
        reply = httpx.post(f"{app.endpoint}/upload/{link.request_id}?token={link.token}", content=b"x", timeout=30)
        assert reply.status_code == 201


@pytest.fixture
def cramped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalApp]:
    """An app whose disks seem to be almost full. Only root could mount a small one."""
    usage = shutil.disk_usage(tmp_path)._replace(free=16 * MB)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    with local_app(str(tmp_path / "store")) as app:
        yield app


@pytest.mark.parametrize("path", ["/upload/{id}?token={token}", "/submit?request_id={id}&token={token}", "/submit"])
def test_one_client_cannot_fill_the_temporary_disk(cramped: LocalApp, path: str) -> None:
    link, other = cramped.ask(File), cramped.ask(str, name="other", max_characters=4 * MB)
    head = f"POST {path.format(id=link.request_id, token=link.token)} HTTP/1.1\r\nContent-Length: {4 * MB}\r\n"
    head += "Content-Type: application/x-www-form-urlencoded\r\n\r\n"
    with ExitStack() as stack, selectors.DefaultSelector() as replies:
        for _ in range(6):
            client = stack.enter_context(begun(cramped, head.encode() + bytes(3 * MB)))
            replies.register(client, selectors.EVENT_READ, client)
        assert replies.select(30)[0][0].data.recv(12) == b"HTTP/1.1 429"
        body = {"request_id": other.request_id, "token": other.token, "value": "x" * 3 * MB}
        assert httpx.post(f"{cramped.endpoint}/submit/json", json=body, timeout=60).status_code == 200


def test_requests_without_credentials_get_a_smaller_share_of_the_disk(cramped: LocalApp) -> None:
    link = cramped.ask(str, max_characters=4 * MB)
    access, value = {"request_id": link.request_id, "token": link.token}, {"value": "x" * 3 * MB}
    assert httpx.post(f"{cramped.endpoint}/submit/json", json=value, timeout=60).status_code == 429
    assert httpx.post(f"{cramped.endpoint}/submit/json", json=access | value, timeout=60).status_code == 200


def test_unfinished_bodies_without_credentials_only_open_a_few_files(site: Site) -> None:
    head = f"POST /submit/json HTTP/1.1\r\nContent-Length: {MB}\r\n\r\n"
    link = site.ask(str, max_characters=MB)
    with ExitStack() as stack, selectors.DefaultSelector() as replies:
        for _ in range(40):
            client = stack.enter_context(begun(site, head.encode() + bytes(66 * 1024)))
            replies.register(client, selectors.EVENT_READ, client)
        assert replies.select(30)[0][0].data.recv(12) == b"HTTP/1.1 429"
        body = {"request_id": link.request_id, "token": link.token, "value": "x" * 90_000}
        assert httpx.post(f"{site.endpoint}/submit/json", json=body, timeout=60).status_code == 200


def test_form_with_files_only_uses_its_share_of_the_disk(cramped: LocalApp) -> None:
    link = cramped.ask(File)
    access, address = {"request_id": link.request_id, "token": link.token}, f"{cramped.endpoint}/submit"
    reply = httpx.post(address, params=access, data=access, files={"value": bytes(10 * MB)}, timeout=60)
    assert (reply.status_code, "enough disk space" in reply.text) == (429, True)
    assert httpx.post(address, params=access, data=access, files={"value": bytes(MB)}, timeout=60).status_code == 303


@pytest.mark.parametrize("path", ["upload/{id}?token={token}", "submit/json", "review/progress"])
def test_one_question_cannot_fill_a_local_store(cramped: LocalApp, path: str) -> None:
    def ask(name: str) -> Question:
        text = Annotated[str, Field(max_length=4 * MB)]
        if path == "review/progress":
            return cramped.review(["item"], text, name=name)
        return cramped.ask(text if path == "submit/json" else File, name=name, validate=bool)

    def send(link: Question) -> httpx.Response:
        value = {"items": [0], "value": "x" * 3 * MB}
        body = {"request_id": link.request_id, "token": link.token}
        address = f"{cramped.endpoint}/{path.format(id=link.request_id, token=link.token)}"
        return httpx.post(address, json=body | ({"decisions": [value]} if "review" in path else value), timeout=60)

    link = ask("greedy")
    assert "its share" in parse_problem([send(link) for _ in range(3)][-1], 429)["detail"]
    assert send(ask("other")).is_success


def test_repeated_answers_count_toward_the_share_of_a_local_store(
    cramped: LocalApp, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, pause_between_answers=0)
    link = cramped.ask(str, validate=bool)
    access = {"request_id": link.request_id, "token": link.token}
    with httpx.Client(base_url=cramped.endpoint, timeout=60) as client:
        # After 32 other answers, a repeated one counts as new.
        bodies = (access | {"value": "x", "idempotency_key": str(number % 33)} for number in range(150))
        assert any("its share" in client.post("/submit/json", json=body).text for body in bodies)


def test_throttled_answers_to_many_questions_do_not_hold_up_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, pause_between_answers=120)
    throttle_all_answers(monkeypatch)
    with local_app(str(tmp_path)) as app, httpx.Client(base_url=app.endpoint, timeout=20) as client:

        def body(link: Question) -> dict[str, str]:
            return {"request_id": link.request_id, "token": link.token, "value": "x"}

        links = [app.ask(str, name=f"validated {number}", validate=bool) for number in range(6)]
        with ExitStack() as waiting:
            senders = [waiting.enter_context(socket.create_connection(("127.0.0.1", app.port))) for _ in links]
            for sender, sent in zip(senders, (json.dumps(body(link)).encode() for link in links), strict=True):
                sender.sendall(b"POST /submit/json HTTP/1.1\r\nContent-Length: %d\r\n\r\n%b" % (len(sent), sent))
            assert client.post("/submit/json", json=body(app.ask(str))).status_code == 200
            refused = select.select(senders, [], [], 20)[0]
            assert refused[0].recv(12).endswith(b"429")
    assert len(list(tmp_path.glob("pending-answers/*/*/*.json"))) <= 2


def test_table_answer_with_too_many_timestamps_is_rejected(site: Site) -> None:
    link = site.ask(pd.DataFrame, initial=pd.DataFrame({name: [pd.Timestamp(0)] for name in "ab"}))
    changes = {"added": [[None, None]] * 50_000, "edited": [[0, 0, None]]}
    assert "100,000 timestamps" in parse_problem(site.send_json(link, changes), 422)["detail"]


def test_hidden_credentials_do_not_get_a_second_turn(broken: FaultySite) -> None:
    site, link = broken.site, broken.site.ask()
    broken.proxy.fail(matching("GET", link.request_id[-10:]), Fault.delay(60), ALWAYS)
    seen, padding = len(broken.proxy.requests), " " * 70_000
    body = padding + json.dumps({"request_id": link.request_id, "token": link.token, "value": 1}) + padding
    with begun(site, f"POST /submit/json HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()) as sent:
        while not any(link.request_id[-10:] in path for _, path in broken.proxy.requests[seen:]):
            time.sleep(0.01)
        # The answer waits for the store, but no longer in the queue of requests without credentials.
        assert site.client.post("/submit/json", content=padding).status_code == 400
        assert not select.select([sent], [], [], 0)[0]
        broken.proxy.clear()


@pytest.mark.parametrize("call", ["ready", "download", "names"])
def test_one_client_only_starts_a_few_reads_at_once(broken: FaultySite, call: str) -> None:
    """In a local store, each read takes a thread."""
    site, link = broken.site, broken.site.ask(list[File])
    address, access = f"/upload/{link.request_id}", urlencode({"request_id": link.request_id, "token": link.token})
    upload = site.client.post(f"{address}?{access}", content=bytes(300_000)).json()["upload"]
    body = access + f"&value={upload}" * 40
    form = f"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {len(body)}\r\n\r\n{body}"
    sent, path = {
        "ready": (["GET /ready HTTP/1.1\r\n\r\n"] * 40, "signing.json"),
        "download": ([f"GET {address}/{upload}?{access} HTTP/1.1\r\n\r\n"] * 40, upload),
        "names": ([f"POST /edit HTTP/1.1\r\n{form}"], upload),
    }[call]
    broken.proxy.fail(matching("GET", path), Fault.delay(60), ALWAYS)
    seen = len(broken.proxy.requests)
    with ExitStack() as stack:
        for each in sent:
            stack.enter_context(begun(site, each.encode()))
        while not any(path in each for _, each in broken.proxy.requests[seen:]):
            time.sleep(0.01)
        assert site.client.get(f"/status/{link.request_id}?{access}").status_code == 200
        assert sum(path in each for _, each in broken.proxy.requests[seen:]) <= 16
        broken.proxy.clear()


@pytest.mark.parametrize(
    ("options", "parameters"), [("; a=" + "b" * 3_000, ""), ("", ";a" * 2_000)], ids=["of the form", "of its fields"]
)
def test_headers_that_are_slow_to_parse_are_rejected(site: Site, options: str, parameters: str) -> None:
    body = f'--b\r\nContent-Disposition: form-data; name="value"{parameters}\r\n\r\n\r\n' * 50 + "--b--\r\n"
    headers = {"Content-Type": f"multipart/form-data; boundary=b{options}"}
    assert site.client.post("/submit", content=body, headers=headers).status_code == 400


def test_bad_requests_are_not_logged(site: Site) -> None:
    before = site.log.read_text()
    with begun(site, b"\0\r\n\r\n") as client:
        assert client.recv(12) == b"HTTP/1.1 400"
    site.client.post("/submit", content="--b\r\n\0", headers={"Content-Type": "multipart/form-data; boundary=b"})
    assert "WARNING" not in site.log.read_text().removeprefix(before)


@pytest.mark.skipif(sys.platform != "linux", reason="limits the files of another process")
def test_form_cannot_open_most_of_the_files_that_the_app_may_have(site: Site) -> None:
    link = site.ask(list[File])
    access = {"request_id": link.request_id, "token": link.token}
    _, most = before = resource.prlimit(site.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(site.pid, resource.RLIMIT_NOFILE, (256, most))
    try:
        assert site.client.post("/submit", params=access, data=access, files=[("value", b"x")] * 65).status_code == 400
    finally:
        resource.prlimit(site.pid, resource.RLIMIT_NOFILE, before)


@pytest.mark.skipif(sys.platform == "win32", reason="has no inodes")
@pytest.mark.parametrize(("free", "status"), [(100, 429), (-1, 201)], ids=["few left", "no limit, as on CephFS"])
def test_one_question_cannot_use_up_the_inodes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, free: int, status: int
) -> None:
    blocks = 10**9
    disk = os.statvfs_result((4096, 4096, blocks, blocks, blocks, 100, free, free, 0, 255))
    monkeypatch.setattr(os, "statvfs", lambda _: disk)
    with local_app(str(tmp_path / "store")) as app:
        link = app.ask(File)
        address = f"{app.endpoint}/upload/{link.request_id}?token={link.token}"
        replies = [httpx.post(address, content=bytes(size), timeout=60) for size in (5 * MB, 0)]
    assert [reply.status_code for reply in replies] == [201, status]


def test_small_upload_that_hangs_does_not_hold_up_the_next_one(broken: FaultySite) -> None:
    link = broken.site.ask(File)
    address = f"/upload/{link.request_id}?token={link.token}"
    broken.proxy.fail(matching("PUT", "uploads/"), Fault.hang(100))
    broken.proxy.forget_requests()
    with ThreadPoolExecutor(1) as thread:
        first = thread.submit(broken.site.client.post, address, content=b"first")
        while not any(method == "PUT" and "uploads/" in path for method, path in broken.proxy.requests):
            assert not first.done(), first.result()
            time.sleep(0.02)
        try:
            assert broken.site.client.post(address, content=b"second", timeout=30).status_code == 201
        finally:
            broken.proxy.clear()


@pytest.mark.parametrize("encoding", ["json", "data", "files"])
def test_large_answer_does_not_wait_for_another_link(broken: FaultySite, encoding: str) -> None:
    site, text = broken.site, f"token={'a' * 30} " * 20_000
    slow, link = (site.ask(str, max_characters=MB) for _ in range(2))
    broken.proxy.fail(matching("GET", slow.request_id[-10:]), Fault.delay(60), ALWAYS)
    seen = len(broken.proxy.requests)

    def send(**credentials: str) -> httpx.Response:
        fields = {"value": text, "request_id": link.request_id, **credentials, "comment": "é" * 5_000}
        body: Any = {encoding: {name: (None, each) for name, each in fields.items()} if encoding == "files" else fields}
        return site.client.post("/submit/json" if encoding == "json" else "/submit", **body)

    with ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(site.send_json, slow, "text")
        while not any(slow.request_id[-10:] in path for _, path in broken.proxy.requests[seen:]):
            time.sleep(0.01)
        assert "this large body" in send(token=slow.token).text
        assert send(response_path=link.response_path).status_code in (200, 303)
        assert not waiting.done()
        broken.proxy.clear()


@pytest.mark.parametrize("field", ["value", "comment"])
def test_an_outage_only_sends_a_long_form_back_to_someone_with_credentials(broken: FaultySite, field: str) -> None:
    site, text = broken.site, "x" * 30_000
    link = site.ask(str)
    site.client.get(link.form_url).raise_for_status()
    broken.proxy.fail(matching("GET", link.request_id[-10:]), Fault.status(403), ALWAYS)
    try:
        for token, is_sent_back in ((link.token, True), ("wrong", False)):
            reply = site.client.post("/submit", data={"request_id": link.request_id, "token": token, field: text})
            assert (reply.status_code, text in reply.text) == (503, is_sent_back)
    finally:
        broken.proxy.clear()


def test_answer_that_quotes_another_link_does_not_wait_for_it(broken: FaultySite) -> None:
    site = broken.site
    slow, *links = (site.ask(str) for _ in range(7))
    broken.proxy.fail(matching("GET", slow.request_id[-10:]), Fault.delay(60), ALWAYS)
    seen = len(broken.proxy.requests)

    with ThreadPoolExecutor(1) as thread:
        waiting = thread.submit(site.send_json, slow, "text")
        while not any(slow.request_id[-10:] in path for _, path in broken.proxy.requests[seen:]):
            time.sleep(0.01)
        for link in links:
            assert site.send_json(link, f"request_id={slow.request_id}&token={slow.token}").status_code == 200
        assert not waiting.done()
        broken.proxy.clear()


@pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of another process")
def test_large_answers_of_many_questions_are_not_in_memory_at_once(site: Site) -> None:
    links = [site.ask(str, max_characters=4 * MB, run_name="large", name=f"q{number}") for number in range(6)]
    for link in links:
        site.answer(link, "😀" + "x" * 3 * MB)  # Python needs four bytes for each character.
    inbox = f"/?inbox={site.inbox_key(links[0])}&closed=true"
    before = reset_peak_memory(site)
    with ThreadPoolExecutor(13) as threads:
        pages = threads.map(site.client.get, [inbox, *(link.form_url for link in links)])
        late = threads.map(lambda link: send_rows(site, link, 1, "x"), links)
        assert [reply.status_code for reply in (*pages, *late)] == [200] * 7 + [409] * 6
    assert memory_of(site) - before < 105 * MB


@pytest.mark.skipif(sys.platform != "linux", reason="reads the statistics of another process")
def test_answer_does_not_load_the_long_keys_of_earlier_forms(site: Site) -> None:
    link = site.ask(dict[str, list[str]], initial={"team": ["a"]}, validate=bool, max_characters=MB)
    fields = {"request_id": link.request_id, "token": link.token, "value": "0", "value.0.value": ""}
    for _ in range(4):
        assert site.client.post("/submit", data={**fields, "value.0.key": "x" * 900_000}).status_code == 303
    before = bytes_read_by(site)
    assert site.send_json(link, {}).status_code == 202
    assert bytes_read_by(site) - before < 3 * MB


@pytest.mark.parametrize(("character", "status"), [("\x01", 422), ("\t", 303)])
def test_control_characters_cannot_inflate_an_answer(site: Site, character: str, status: int) -> None:
    assert send_rows(site, site.ask(list[str]), 200, "x" + character * 600).status_code == status


def test_rows_with_the_same_key_do_not_multiply_their_errors(site: Site) -> None:
    link = site.ask(dict[str, int])
    rows = {f"value.{row}.{part}": "x" for row in range(500) for part in ("key", "value")}
    fields = {"request_id": link.request_id, "token": link.token, "value": list(range(500)), **rows}
    assert len(site.client.post("/submit", data=fields).content) < 2 * MB


@pytest.mark.parametrize("name", ["value", "unknown", "later"])
def test_page_does_not_repeat_long_ids_and_names(site: Site, name: str) -> None:
    link = site.ask(File if name == "value" else list[str])
    sent: dict[str, Any] = {"value": {"value": '"' * MB}, "unknown": {'"' * MB: ""}, "later": {"value": [*range(30)]}}
    query = {"inbox": site.inbox_key(link), "later": "x" * 20_000} if name == "later" else {}
    fields = {"request_id": link.request_id, "token": link.token, **sent[name]}
    assert len(site.client.post("/edit", params=query, data=fields).content) < MB


def test_largest_integers_in_a_table_are_exact(site: Site) -> None:
    numbers = [2**63, 10**17 + 1]
    link = site.ask(pd.DataFrame, initial=pd.DataFrame({"id": pd.Series([1, 2], dtype="UInt64")}))
    site.answer(link, {"edited": [[row, 0, str(number)] for row, number in enumerate(numbers)]})
    assert link.wait()["id"].tolist() == numbers


def test_errors_about_uploads_do_not_repeat_a_long_key(site: Site) -> None:
    uploads = [letter * 26 for letter in "abcdefghijklmnopqrst"]
    reply = site.send_json(site.ask(dict[str, list[File]]), {"x" * 100_000: uploads})
    assert (reply.status_code, len(reply.content) < MB) == (422, True)


def begun_form(site: Site, link: Question) -> socket.socket:
    """Begins to send a form with a file."""
    query = urlencode({"request_id": link.request_id, "token": link.token})
    head = f"POST /submit?{query} HTTP/1.1\r\nHost: x\r\nContent-Type: multipart/form-data; boundary=b\r\n"
    return begun(site, f"{head}Content-Length: {MB}\r\n\r\n--b\r\n".encode())


def begun_upload(site: Site, link: Question, size: int) -> socket.socket:
    """Starts an upload and stops after some bytes."""
    target = f"/upload/{link.request_id}?token={link.token}"
    return begun(
        site, f"POST {target} HTTP/1.1\r\nHost: x\r\nContent-Length: {100 * MB}\r\n\r\n".encode() + b"x" * size
    )


def begun(site: Asker, sent: bytes) -> socket.socket:
    address = urlsplit(site.endpoint)
    connection = socket.create_connection((str(address.hostname), address.port or 80), timeout=30)
    connection.sendall(sent)
    return connection


def memory_of(site: Site) -> int:
    """The peak memory of the app, in bytes."""
    [peak] = re.findall(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{site.pid}/status").read_text())
    return int(peak) * 1024


def reset_peak_memory(site: Site) -> int:
    """Forgets the peaks of earlier tests, and returns the app's current memory in bytes."""
    Path(f"/proc/{site.pid}/clear_refs").write_text("5")
    return memory_of(site)


@pytest.mark.parametrize("way", ["for many items", "as texts", "next to a form"])
def test_short_decisions_that_take_much_memory_are_rejected(site: Site, way: str) -> None:
    link, value = site.review(list("abcde"), dict), {"a": [json.loads("[" * 10 + "]" * 10)] * 9_000}
    bodies: dict[str, dict[str, Any]] = {
        "for many items": {"decisions": [{"items": list(range(5)), "value": value}]},
        "as texts": {"decisions": [{"items": [0], "entries": [["value", json.dumps(value)]]}] * 5},
        "next to a form": {"decisions": [{"items": [0], "entries": [["value", "{}"]], "value": [value] * 5}]},
    }
    reply = site.client.post(
        "/review/progress", json={"request_id": link.request_id, "token": link.token, **bodies[way]}
    )
    assert reply.is_client_error
    assert "memory" in reply.json()["detail"]


def test_defaults_count_toward_the_memory_of_a_review(site: Site) -> None:
    class Decision(BaseModel):
        extra: dict[str, Any] = {"a": [json.loads("[" * 10 + "]" * 10)] * 900}

    reply = site.send_json(site.review(range(45), Decision), [{}] * 45)
    assert reply.status_code == 422
    assert "memory" in reply.json()["detail"]
