"""Reviews over HTTP: saving decisions, submitting them, and what the pages show."""

from __future__ import annotations

import json
import time
from datetime import datetime, timezone
from typing import Annotated, Any, Literal
from urllib.parse import urljoin

import httpx
import pytest
from pydantic import AfterValidator, BaseModel

import flyteplugins.hitl as hitl
from tests.support.pages import parse_page
from tests.support.sites import Question, Site, snapshot

pytestmark = pytest.mark.slow


class Invoice(BaseModel):
    """A record to correct."""

    customer: str
    total: float


def ask(site: Site, count: int = 5, data_type: Any = bool, items: list[Any] | None = None, **details: Any) -> Question:
    shown = items or [f"Item {number}" for number in range(count)]
    return site.review(shown, data_type, **details)


def save_decisions(site: Site, link: Question, decisions: dict[int, Any], **fields: Any) -> httpx.Response:
    body = {
        "request_id": link.request_id,
        "token": link.token,
        "decisions": [{"items": [number], "value": value} for number, value in decisions.items()],
        **fields,
    }
    return site.client.post("/review/progress", json=body)


def read_progress(site: Site, link: Question, **parameters: Any) -> dict[str, Any]:
    parameters = {"token": link.token, **parameters}
    reply = site.client.get(f"/review/{link.request_id}/progress", params=parameters)
    assert reply.status_code == 200, reply.text
    found = reply.json()
    assert isinstance(found, dict)
    return found


def submit(site: Site, link: Question, seen: int, **fields: str) -> httpx.Response:
    body = {"request_id": link.request_id, "token": link.token, "seen": str(seen), **fields}
    return site.client.post("/review/submit", data=body, headers={"Accept": "application/json"})


def pass_deadline(link: Question) -> None:
    deadline = link.deadline
    assert deadline is not None
    time.sleep(max(0.0, (deadline - datetime.now(timezone.utc)).total_seconds()) + 0.01)


def test_a_deeply_nested_item_is_shown_as_text(site: Site) -> None:
    text = "[" * 200 + "]" * 200
    link = ask(site, items=[json.loads(text)])
    assert text in site.client.get(link.form_url).text


def test_saved_decisions_become_the_answer(site: Site) -> None:
    link = ask(site, 3)
    assert save_decisions(site, link, {0: True, 2: "no"}).json()["decided"] == 2
    assert read_progress(site, link)["decided"] == {"0": "true", "2": "false"}
    save_decisions(site, link, {1: True}, withdrawn=[2])
    save_decisions(site, link, {2: True})
    progress = read_progress(site, link)
    assert progress["decided"] == dict.fromkeys("012", "true")
    assert read_progress(site, link, known=progress["seen"])["decided"] is None

    assert submit(site, link, progress["seen"]).status_code == 303
    outcome = site.outcome(link)
    assert outcome is not None
    assert outcome.value == [True, True, True]


def test_a_device_can_send_its_decisions_again_in_any_order(site: Site) -> None:
    link, ada, bob = ask(site, 3, int), "a" * 12, "b" * 12

    def ignored(device: str, version: int, decisions: dict[int, int], withdrawn: tuple[int, ...] = ()) -> Any:
        versions = [[number, version] for number in (*decisions, *withdrawn)]
        reply = save_decisions(site, link, decisions, withdrawn=withdrawn, device=device, versions=versions)
        return reply.json()["ignored"]

    assert ignored(ada, 20, {0: 2}) == 0
    assert ignored(ada, 10, {0: 1, 1: 1}) == 1
    assert ignored(bob, 5, {1: 3}) == 0
    for version in range(30, 100):  # Enough for a snapshot.
        assert ignored(ada, version, {2: version}) == 0
    assert ignored(ada, 10, {1: 1}, withdrawn=(0,)) == 2

    progress = read_progress(site, link, device=ada)
    assert progress["decided"] == {"0": "2", "1": "3", "2": "99"}
    assert (progress["seen"], progress["last_of_others"]) == (73, 3)
    assert read_progress(site, link, device=bob)["last_of_others"] == 73


def test_an_outdated_withdrawal_makes_no_room_for_more_decisions(site: Site) -> None:
    link = ask(site, 200, str, max_characters=50_000)
    body: dict[str, Any] = {"request_id": link.request_id, "token": link.token, "device": "a" * 12}
    body["versions"] = [[number, 1] for number in range(200)]

    def status(items: range, withdrawn: range) -> int:
        changes = {"decisions": [{"items": [*items], "value": "x" * 50_000}], "withdrawn": [*withdrawn]}
        return site.client.post("/review/progress", json=body | changes).status_code

    assert status(range(100), withdrawn=range(0)) == 200
    assert status(range(100, 200), withdrawn=range(100)) == 422


def test_a_page_must_split_a_batch_whose_rows_cannot_all_be_tracked(site: Site) -> None:
    """Otherwise, edited rows would lose their hidden fields."""
    account = Literal[tuple(map(str, range(900)))]  # type: ignore[valid-type]
    link = ask(site, 30, list[tuple[account]])  # type: ignore[valid-type]
    entries = [("value", str(row)) for row in range(10)] + [(f"value.{row}.0", "1") for row in range(10)]
    decisions = [{"items": [number], "entries": entries} for number in range(30)]
    body = {"request_id": link.request_id, "token": link.token, "device": "a" * 12}

    assert site.client.post("/review/progress", json={**body, "decisions": decisions}).status_code == 413
    assert site.client.post("/review/progress", json={**body, "decisions": decisions[:15]}).status_code == 200


def test_the_origins_of_rows_do_not_count_toward_the_limit_for_decisions(site: Site) -> None:
    link = ask(site, 4000, list[tuple[int]])
    entries = [("value", str(row)) for row in range(60)] + [(f"value.{row}.0", "1") for row in range(60)]
    decisions = [{"items": [*range(4000)], "entries": entries}]
    body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}

    assert site.client.post("/review/progress", json=body).status_code == 200


def test_decisions_with_one_invalid_value_are_not_saved(site: Site) -> None:
    link = ask(site, data_type=int)
    reply = save_decisions(site, link, {0: 1, 1: "many", 2: 3})

    assert reply.status_code == 422
    assert [each["field"] for each in reply.json()["errors"]] == ["1.value"]
    assert read_progress(site, link)["decided"] == {}


@pytest.mark.parametrize("number", [-1, 5, 10**12])
def test_unknown_item_is_rejected(site: Site, number: int) -> None:
    link = ask(site, 5)

    assert save_decisions(site, link, {number: True}).status_code == 422
    assert save_decisions(site, link, {}, withdrawn=[number]).status_code == 422
    assert read_progress(site, link)["seen"] == 0


def test_review_needs_the_token(site: Site) -> None:
    link, other = ask(site), ask(site)
    for token in (None, "x", other.token):
        assert save_decisions(site, link, {0: True}, token=token).status_code == 403
        for what in ("items", "progress", "like"):
            parameters = {} if token is None else {"token": token}
            reply = site.client.get(f"/review/{link.request_id}/{what}", params=parameters)
            assert reply.status_code == 403
    assert read_progress(site, link)["seen"] == 0


def test_other_questions_have_no_items(site: Site) -> None:
    link = site.ask(int)
    for what in ("items", "progress", "like"):
        reply = site.client.get(f"/review/{link.request_id}/{what}", params={"token": link.token})
        assert reply.status_code == 404
    assert save_decisions(site, link, {0: 1}).status_code == 404
    assert submit(site, link, 0).status_code == 404


def test_reading_a_review_changes_nothing(site: Site) -> None:
    link = ask(site, 250)
    save_decisions(site, link, {0: True})
    before = snapshot(site)
    for address in (
        link.form_url,
        f"{link.form_url}&item=7",
        f"{link.form_url}&page=2",
        f"{link.form_url}&page=x&item=-1",
    ):
        assert site.client.get(address).status_code == 200
    for what in ("items", "progress", "like"):
        site.client.get(f"/review/{link.request_id}/{what}", params={"token": link.token})

    assert snapshot(site) == before


def test_closed_review_saves_no_decisions(site: Site) -> None:
    link = ask(site, 2)
    save_decisions(site, link, {0: True, 1: True})
    submit(site, link, 1)
    before = snapshot(site)

    reply = save_decisions(site, link, {0: False})
    assert reply.status_code == 409
    assert reply.json()["outcome"]["value"] == [True, True]
    assert snapshot(site) == before


def test_incomplete_review_needs_allow_partial(site: Site) -> None:
    link, partial = ask(site, 3), ask(site, 3, allow_partial=True)
    for each in (link, partial):
        save_decisions(site, each, {1: False})

    rejected = submit(site, link, 1)
    assert rejected.status_code == 422
    assert "2 of 3 items are undecided" in rejected.text
    assert site.outcome(link) is None
    assert submit(site, partial, 1).status_code == 303
    outcome = site.outcome(partial)
    assert outcome is not None
    assert outcome.value == [None, False, None]


def test_decisions_the_reviewer_has_not_seen_are_not_submitted(site: Site) -> None:
    link = ask(site, 1)
    save_decisions(site, link, {0: True})
    save_decisions(site, link, {0: False})

    rejected = submit(site, link, 1)
    assert rejected.status_code == 409
    assert "made decisions on" in rejected.json()["detail"]
    assert site.outcome(link) is None


def test_json_call_accepts_the_whole_list(site: Site) -> None:
    link = ask(site, 4, Literal["a", "b"])

    short = site.send_json(link, ["a", "b"])
    assert short.status_code == 422
    wrong = site.send_json(link, ["a", "b", "c", "a"])
    assert [each["field"] for each in wrong.json()["errors"]] == ["value.2"]
    # Decisions may repeat, unlike the choices in a set.
    assert site.send_json(link, ["a", "b", "b", "a"]).json()["value"] == ["a", "b", "b", "a"]


def test_decisions_can_be_sent_as_form_entries(site: Site) -> None:
    items = [{"customer": "Firm", "total": 1.0}]
    link = ask(site, data_type=Invoice, items=items, initial=items)
    (item,) = site.client.get(f"/review/{link.request_id}/items", params={"token": link.token}).json()["items"]
    assert 'name="value.total"' in item["form"]
    entries = [["value.customer", "Firm"], ["value.total", "2.5"]]
    body = {
        "request_id": link.request_id,
        "token": link.token,
        "decisions": [{"items": [0], "entries": entries}],
    }

    assert site.client.post("/review/progress", json=body).status_code == 200
    assert submit(site, link, 1).status_code == 303
    outcome = site.outcome(link)
    assert outcome is not None
    assert outcome.value == [{"customer": "Firm", "total": 2.5}]


def test_deciding_without_javascript_opens_the_next_undecided_item(site: Site) -> None:
    link = ask(site, 3)
    body = {"request_id": link.request_id, "token": link.token, "value": "true"}
    replies = [site.client.post("/review/decide", data=body | {"item": item}) for item in ("2", "3", "1")]

    assert [reply.headers["location"].rpartition("item=")[2] for reply in replies] == ["3", "1", "1"]


def test_rejected_review_lists_the_errors_by_item(site: Site) -> None:
    link = ask(site, 12, Invoice, [{"customer": str(n), "total": 1.0} for n in range(12)], is_validated=True)
    save_decisions(site, link, {number: {"customer": "<b>", "total": -1.0} for number in range(12)})
    sent = submit(site, link, read_progress(site, link)["seen"], comment="the last of March")
    assert sent.status_code == 303
    errors = [
        ("value.2.total", "It must not be <i>negative</i>."),
        ("value.7", "The same customer as in item 3."),
        ("value", "The sum does not fit."),
        *((f"value.{number % 12}.total", "Too low.") for number in range(30)),
    ]
    site.record_verdict(link, 0, *errors)
    page = parse_page(site.client.get(urljoin(str(sent.url), sent.headers["location"])))

    assert "Item 3 of 12" in page.text
    assert page.fields["comment"] == "the last of March"
    (eighth,) = [each.attributes["href"] or "" for each in page.elements if each.attributes.get("data-item") == "8"][:1]
    for again in (page, parse_page(site.client.get(urljoin(site.url, eighth)))):
        assert "The workflow rejected these decisions." in again.text
        assert "Item 3, Total: It must not be <i>negative</i>." in again.text
        assert "Item 8: The same customer as in item 3." in again.text
        assert "The sum does not fit." in again.text
        assert "and 13 more" in again.text
    assert "Item 8 of 12" in again.text
    save_decisions(site, link, {2: {"customer": "<b>", "total": 1.0}})
    assert submit(site, link, read_progress(site, link)["seen"]).status_code == 303


def test_markup_in_items_is_sanitized(site: Site) -> None:
    bad = "<script>alert(1)</script>"
    link = ask(site, items=[bad, {bad: bad}, [bad]])
    items = site.client.get(f"/review/{link.request_id}/items", params={"token": link.token}).json()["items"]
    pages = [site.client.get(f"{link.form_url}&item={number}").text for number in (1, 2, 3)]

    for text in (*(item["html"] for item in items), *pages, site.client.get(f"{link.form_url}&page=1").text):
        assert "<script>alert" not in text


def test_items_show_a_carriage_return_that_looks_like_a_line_break(site: Site) -> None:
    link = ask(site, items=["-- a\rWHERE b", {"query": "-- a\rWHERE b"}])

    for number in (1, 2):
        assert "-- a<U+000D>WHERE b" in parse_page(site.client.get(f"{link.form_url}&item={number}")).text


def test_the_list_of_items_does_not_reorder_text(site: Site) -> None:
    page = site.client.get(ask(site, items=["first", "a\u202ebc"]).form_url + "&page=1").text

    assert "U+202E" in page
    assert "\u202e" not in page


def test_partial_review_keeps_its_decisions_after_the_deadline(site: Site) -> None:
    link = ask(site, 3, allow_partial=True, timeout_seconds=2)
    assert save_decisions(site, link, {2: True}).status_code == 200
    pass_deadline(link)

    response = link.response()
    assert response.status == "timed_out"
    assert response.value == [None, None, True]
    assert link.wait() == response.value
    assert "1 of 3" in site.client.get(link.form_url).text


def test_decisions_that_are_too_long_together_are_rejected(site: Site) -> None:
    link = ask(site, count=9_000, data_type=str)
    body = {
        "request_id": link.request_id,
        "token": link.token,
        "decisions": [{"items": list(range(9_000)), "value": "x" * 1_000}],
    }
    reply = site.client.post("/review/progress", json=body)
    assert reply.status_code == 422
    assert "bytes" in reply.json()["detail"]
    assert read_progress(site, link)["decided"] == {}


def _below_ten(number: int) -> int:
    assert number < 10
    return number


@pytest.mark.parametrize(
    ("data_type", "validate", "expected"),
    [
        (Annotated[int, AfterValidator(_below_ten)], None, [1, None]),
        (int, lambda decisions: {"1": "Too high."} if decisions[1] else None, [1, None]),
        (int, lambda decisions: "Over budget.", [0, 0]),
    ],
    ids=["by the type", "one item", "the whole review"],
)
def test_invalid_decisions_do_not_count_at_the_deadline(
    site: Site, data_type: Any, validate: Any, expected: object
) -> None:
    link = site.review(
        ["a", "b"], data_type, validate=validate, allow_partial=True, on_timeout=[0, 0], timeout_seconds=4
    )
    assert save_decisions(site, link, {0: 1, 1: 99}).status_code == 200
    assert link.wait() == expected
    assert "that pass its checks" in site.client.get(link.form_url).text


def test_a_restart_gets_the_decisions_that_were_valid_at_the_deadline(site: Site) -> None:
    def attempt(taken: int) -> Question:
        options: dict[str, Any] = {"allow_partial": True, "timeout_seconds": 4, "run_name": "books slots"}
        return ask(site, 2, int, validate=lambda slots: {str(taken): "Taken."} if slots[taken] else None, **options)

    first = attempt(taken=1)
    assert save_decisions(site, first, {0: 9, 1: 10}).status_code == 200
    assert first.wait() == [9, None]
    assert attempt(taken=0).wait() == [9, None]


def test_decisions_are_not_confirmed_while_a_submitted_review_is_being_checked(site: Site) -> None:
    link = ask(site, 1, is_validated=True)
    assert save_decisions(site, link, {0: True}).status_code == 200
    site.client.post("/review/submit", data={"request_id": link.request_id, "token": link.token, "seen": 1})
    assert save_decisions(site, link, {0: False}).status_code == 429
    site.record_verdict(link, 0, ("value", "Check it again."))
    assert save_decisions(site, link, {0: False}).status_code == 200


def test_decisions_are_not_converted_again_for_each_invalid_one(site: Site) -> None:
    converted = []

    def convert(number: int) -> int:
        converted.append(number)
        return number

    def first_error(decisions: list[int | None]) -> dict[str, str] | None:
        return next(({str(number): "Too high."} for number, each in enumerate(decisions) if each), None)

    data_type = Annotated[int, AfterValidator(convert)]
    link = ask(site, 20, data_type, validate=first_error, allow_partial=True, timeout_seconds=4)
    assert save_decisions(site, link, {number: number for number in range(20)}).status_code == 200
    assert link.wait() == [0, *[None] * 19]
    assert converted.count(19) == 1


def test_decisions_that_could_not_be_submitted_are_not_saved(site: Site) -> None:
    link = ask(site, 1_000, dict)

    def save(items: range, value: object) -> httpx.Response:
        decisions = [{"items": list(items), "value": value}]
        body = {"request_id": link.request_id, "token": link.token, "decisions": decisions}
        return site.client.post("/review/progress", json=body)

    assert save(range(800), {"numbers": [0] * 450}).status_code == 200
    assert "together are too long" in save(range(800, 1_000), {"text": "a" * 30_000}).text


def test_the_limit_for_long_names_applies_to_all_decisions_together(site: Site) -> None:
    link, decision = ask(site, 2, dict[str, list[int]]), {"k" * 50_000: [1] * 400}
    assert save_decisions(site, link, {0: decision}).status_code == 200
    assert "bytes of long names" in save_decisions(site, link, {1: decision}).text


def test_a_decision_that_is_too_large_for_a_form_can_be_replaced(site: Site) -> None:
    link = ask(site, 1, list[int])
    assert save_decisions(site, link, {0: [1] * 5_001}).status_code == 200
    for address in (link.form_url, f"/review/{link.request_id}/items?token={link.token}"):
        assert "too large to edit here" in site.client.get(address).raise_for_status().text


def test_a_review_whose_reply_was_lost_gets_a_new_key(site: Site) -> None:
    link = ask(site, 1, is_validated=True)
    save_decisions(site, link, {0: True})
    body = {"request_id": link.request_id, "token": link.token, "seen": "1", "idempotency_key": "used-key"}
    site.client.post("/review/submit", data=body)

    again = site.client.post("/review/submit", data=body | {"comment": "Changed"})

    assert again.status_code == 422
    assert "used-key" not in again.text


def test_a_resubmitted_review_is_only_confirmed_if_its_decisions_are_the_answer(site: Site) -> None:
    for answer, status in ((1, 303), (True, 409)):
        link = ask(site, 1, dict)
        save_decisions(site, link, {0: {"a": 1}})
        body = {"request_id": link.request_id, "token": link.token, "idempotency_key": "used-key"}
        site.client.post("/submit/json", json=body | {"value": [{"a": answer}]}).raise_for_status()
        assert submit(site, link, 1, idempotency_key="used-key").status_code == status


def test_long_decisions_are_not_repeated_in_the_summary(site: Site) -> None:
    link = ask(site, 2, dict)
    assert site.send_json(link, [{"a": "x" * 10_000}, {}]).status_code == 200
    assert "2 of 2 decided" in site.client.get(link.form_url).text


def test_the_browser_does_not_require_the_fields_of_other_types_in_a_union(site: Site) -> None:
    assert " novalidate" in site.client.get(site.review(["a"], int | list[int]).form_url).text


def test_an_approval_cannot_be_a_decision(site: Site) -> None:
    with pytest.raises(hitl.errors.InvalidParameter, match="Pass `bool`"):
        site.review(["a"], hitl.Approval)
