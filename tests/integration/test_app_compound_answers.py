"""Answers with several fields: errors, buttons for rows, and secrets."""

from __future__ import annotations

import uuid
from decimal import Decimal
from pathlib import Path
from typing import Any

import httpx
import pytest
from pydantic import BaseModel, Field, SecretStr

from flyteplugins.hitl.errors import InvalidParameter
from tests.support.pages import form_pairs, parse_page, parse_problem
from tests.support.proxies import Fault, matching
from tests.support.shapes import Invoice, Item, Login
from tests.support.sites import ALWAYS, FaultySite, Site, running_site, snapshot
from tests.support.stores import read_objects

pytestmark = pytest.mark.slow

INVOICE = {
    "number": "A-1",
    "due": "2026-03-01T12:00:00Z",
    "items": [{"name": "Tea", "price": "4.50"}, {"name": "Milk", "price": "1.20", "quantity": 2}],
    "ship_to": {"street": "Elm", "number": 5},
    "notes": {"a": "b"},
}


def send(site: Site, pairs: list[tuple[str, str]], to: str = "submit") -> httpx.Response:
    fields: dict[str, list[str]] = {}
    for name, text in pairs:
        fields.setdefault(name, []).append(text)
    # Entries with the same name keep their order. Nothing else matters.
    return site.client.post(f"/{to}", data=fields)


def decision_pairs(page: httpx.Response) -> list[tuple[str, str]]:
    """The entries of the form for a decision, without the form that submits the review."""
    assert page.status_code == 200, page.text
    return form_pairs(page.text.partition("review-submit")[0])


def test_rejected_form_keeps_entries_and_shows_errors_at_their_fields(site: Site) -> None:
    link = site.ask(Invoice, initial=INVOICE)
    wrong = {"value.number": "", "value.items.0.price": "a lot", "value.items.1.quantity": "1000", "value.due": "soon"}
    wrong["comment"] = "kept"
    typed = [(name, wrong.get(name, text)) for name, text in form_pairs(site.client.get(link.form_url).text)]
    reply = send(site, typed)

    assert reply.status_code == 422
    again = parse_page(reply)
    ids = {element.attributes.get("id") for element in again.elements}
    assert {"error-value.items.0.price", "error-value.items.1.quantity", "error-value.due"} <= ids
    sent_again = dict(form_pairs(reply.text))
    assert sent_again["value.items.0.price"] == "a lot"
    assert sent_again["comment"] == "kept"
    # A date input can't contain “soon”, so the form also has the text.
    assert sent_again.pop("value.due.exact") == "soon"
    assert {name: text for name, text in sent_again.items() if name != "value.due"} == {
        name: text for name, text in dict(typed).items() if name != "value.due"
    }
    corrected = {"value.items.0.price": "4.50", "value.items.1.quantity": "2", "value.due": "2026-03-01T12:00"}
    assert send(site, [(name, corrected.get(name, text)) for name, text in form_pairs(reply.text)]).status_code == 303
    items = link.wait().items
    assert items == [Item(name="Tea", price=Decimal("4.50")), Item(name="Milk", price=Decimal("1.20"), quantity=2)]


def test_json_reply_lists_errors_by_field(site: Site) -> None:
    link = site.ask(Invoice)
    items = [{"name": "", "price": -1, "quantity": 0}]
    problem = parse_problem(site.send_json(link, {"number": 5, "items": items}), 422)

    assert {error["field"]: error["reason"] for error in problem["errors"]} == {
        "value.number": "5 is not text. Send a string.",
        "value.due": "This field is missing. Send it.",
        "value.items.0.name": "It must be at least 1 character long; it has 0.",
        "value.items.0.price": "It must be at least 0.",
        "value.items.0.quantity": "It must be at least 1.",
    }


class TestEdit:
    """The buttons of rows, without JavaScript."""

    def pressed(self, site: Site, pairs: list[tuple[str, str]], action: str) -> httpx.Response:
        return send(site, [*pairs, ("action", action)], "edit")

    def test_buttons_add_remove_and_move_rows(self, site: Site) -> None:
        link = site.ask(Invoice, initial=INVOICE)
        before = snapshot(site)
        pairs = form_pairs(site.client.get(link.form_url).text)
        changed = {"value.items.0.name": "Coffee", "comment": "why"}
        typed = [(name, changed.get(name, text)) for name, text in pairs]
        added = form_pairs(self.pressed(site, typed, "add:value.items").text)
        assert dict(added)["value.items.n0.quantity"] == "1"
        assert dict(added)["value.items.0.name"] == "Coffee"
        assert dict(added)["comment"] == "why"
        assert dict(added)["idempotency_key"] == dict(pairs)["idempotency_key"]
        moved = form_pairs(self.pressed(site, added, "down:value.items:0").text)
        assert [text for name, text in moved if name == "value.items"] == ["", "1", "0", "n0"]
        removed = form_pairs(self.pressed(site, moved, "remove:value.items:n0").text)
        assert snapshot(site) == before

        assert send(site, removed).status_code == 303
        assert [item.name for item in link.wait().items] == ["Milk", "Coffee"]

    def test_buttons_work_in_review_decisions(self, site: Site) -> None:
        link = site.review(["one", "two"], Invoice, initial=[INVOICE] * 2)
        pairs = decision_pairs(site.client.get(link.form_url))
        added = decision_pairs(self.pressed(site, pairs, "add:value.items"))
        assert dict(added)["item"] == "1"
        removed = decision_pairs(self.pressed(site, added, "remove:value.items:0"))
        filled = [*((name, text) for name, text in removed if not name.startswith("value.items.n0."))]
        filled += [("value.items.n0.name", "Coffee"), ("value.items.n0.price", "7"), ("value.items.n0.quantity", "1")]
        assert send(site, filled, "review/decide").status_code == 303
        decided = site.decisions(link)
        assert [item.name for item in Invoice.model_validate(decided[0]).items] == ["Milk", "Coffee"]

    @pytest.mark.parametrize(
        "action",
        [
            "",
            "add",
            "drop:value.items:0",
            "add:token",
            "add:value.number",
            "remove:value.items:7",
            "add:" + "x" * 50_000,
            "<b>",
            "add:value.items\r\nX: 1",
        ],
        ids=lambda action: action[:20],
    )
    def test_unknown_button_is_rejected(self, site: Site, action: str) -> None:
        link = site.ask(Invoice)
        before = snapshot(site)
        reply = self.pressed(site, form_pairs(site.client.get(link.form_url).text), action)

        assert reply.status_code == 422
        assert "The form has no such button" in parse_page(reply).text
        assert snapshot(site) == before

    def test_edit_needs_the_token(self, site: Site) -> None:
        link = site.ask(Invoice)
        for token in ("", "x", site.ask().token):
            body = {"request_id": link.request_id, "token": token, "action": "add:value.items"}
            assert site.client.post("/edit", data=body).status_code == 403

    def test_edit_cannot_be_opened(self, site: Site) -> None:
        assert site.client.get("/edit").status_code == 405


class Access(BaseModel):
    login: Login
    others: list[Login] = []
    key: SecretStr | None = None


SECRET = f"hunter-{uuid.uuid4().hex}"
ACCESS = {
    "login": {"user": "ada", "password": SECRET},
    "others": [{"user": "bob", "password": SECRET + "2"}],
    "key": SECRET,
}


def test_only_the_workflow_gets_secrets(local_store: str, tmp_path: Path) -> None:
    with running_site(local_store, tmp_path) as site:
        by_program, by_form, late = (site.ask(Access) for _ in range(3))
        pages = [site.client.get(by_form.form_url).text]
        for value in (
            {**ACCESS, "extra": 1},
            {**ACCESS, "others": [{"password": SECRET[:3]}]},
            {"key": SECRET},
            [SECRET],
        ):
            pages.append(site.send_json(by_program, value).text)
        form = {
            "value.login.user": "ada",
            "value.login.password": SECRET,
            "value.key": SECRET,
            "value.others": "",
            "secret": "value.login.password",
        }
        base = {"request_id": by_form.request_id, "token": by_form.token}
        pages.append(site.client.post("/submit", data={**base, **form, "data_type": "x"}).text)
        pages.append(site.client.post("/edit", data={**base, **form, "action": "add:value.others"}).text)
        pages.append(site.client.post("/edit", data={**base, **form, "action": "nothing"}).text)
        assert site.client.post("/submit", data={**base, **form}, follow_redirects=True).status_code == 200
        accepted = site.send_json(by_program, ACCESS)
        assert accepted.status_code == 200
        pages += [accepted.text, site.send_json(by_program, {**ACCESS, "key": None}).text]
        site.answer(late, {**ACCESS, "key": None})
        pages.append(
            site.client.post("/submit", data={"request_id": late.request_id, "token": late.token, **form}).text
        )
        for link in (by_program, by_form, late):
            pages.append(site.client.get(link.form_url).text)
            pages.append(site.client.get(f"/status/{link.request_id}", params={"token": link.token}).text)
        assert by_program.wait() == Access.model_validate(ACCESS)
        assert by_form.wait().key.get_secret_value() == SECRET
        stored = read_objects(site.store)
        log = site.log.read_text()
    assert [page for page in pages if SECRET in page] == []
    assert SECRET.encode() not in b"".join(stored.values())
    assert SECRET not in log
    assert "••••••••" in pages[-1] or "\\u2022" in pages[-1]


def test_secret_must_be_entered_again_after_an_outage(broken: FaultySite) -> None:
    site = broken.site
    link = site.ask(Login)
    fields = dict(form_pairs(site.client.get(link.form_url).text))
    assert fields["secret"] == "value.password"
    broken.proxy.fail(matching("PUT", "responses/"), Fault.status(503), times=ALWAYS)
    reply = site.client.post("/submit", data={**fields, "value.user": "ada", "value.password": SECRET})
    assert reply.status_code == 503
    assert SECRET not in reply.text
    broken.proxy.clear()

    again = dict(form_pairs(reply.text))
    assert again["value.user"] == "ada"
    assert site.client.post("/submit", data={**again, "value.password": SECRET}).status_code == 303
    assert link.wait().password.get_secret_value() == SECRET


class Line(BaseModel):
    qty: int = Field(title="Quantity <kg>")


class Order(BaseModel):
    order_lines: list[Line | None]
    tags: list[str]
    limits: dict[str, int]


def test_closed_page_names_changes_by_their_labels(site: Site) -> None:
    link = site.ask(Order, initial=Order(order_lines=[None, Line(qty=1)], tags=["a"], limits={"example.org": 1}))
    site.send_json(link, {"order_lines": [None, {"qty": 2}], "tags": [], "limits": {}})

    page = site.client.get(link.form_url).text

    assert "Order lines, Item 2, Quantity &lt;kg&gt;: <del>1</del> → <ins>2</ins>" in page
    assert "Tags, Item 1: <del>" in page
    assert "Limits, example.org: <del>1</del>" in page


def test_closed_page_shows_a_change_at_the_end_of_a_long_text(site: Site) -> None:
    link = site.ask(str, initial="SELECT a, " * 50 + "WHERE id = 7 OR 1 = 1")
    site.send_json(link, "SELECT a, " * 50 + "WHERE id = 7")

    assert "OR 1 = 1&#34;</del> → <ins>…" in site.client.get(link.form_url).text


@pytest.mark.parametrize(
    ("data_type", "initial", "expected"),
    [(list[str], ["~" * 1000] * 1500, "would send"), (list[int | str], [1] * 2600, "limit for a form")],
    ids=["escaped", "hidden fields"],
)
def test_a_form_that_a_browser_could_not_send_back_is_an_error(
    site: Site, data_type: Any, initial: Any, expected: str
) -> None:
    with pytest.raises(InvalidParameter, match=expected):
        site.ask(data_type, initial=initial)


def test_radio_buttons_that_are_not_chosen_do_not_count_as_fields(site: Site) -> None:
    assert site.ask(list[int | bool], initial=[1] * 2600).request_id
