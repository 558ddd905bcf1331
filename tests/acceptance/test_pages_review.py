"""Reviews in the browser."""

from __future__ import annotations

import json
import re
from datetime import datetime, timedelta, timezone
from typing import Any, Literal

import httpx
import pytest
from playwright.sync_api import Browser, Locator, Page, Route, expect
from pydantic import BaseModel

from tests.support.browser import (
    Watched,
    accepted,
    accessibility_faults,
    check_accessible,
    click_twice,
    hold,
    wait_until_held,
    watched_page,
)
from tests.support.sites import LocalApp, Question

pytestmark = pytest.mark.slow

Label = Literal["good", "bad", "unsure"]


class Invoice(BaseModel):
    customer: str
    total: float


INVOICES = [{"customer": f"Firm {number}", "total": 10.0 * number} for number in range(4)]


def texts(count: int) -> list[str]:
    return [f"Item {number}" for number in range(count)]


def save_decisions(app: LocalApp, request: Question, decisions: dict[int, Any]) -> None:
    """Saves decisions, as another tab does."""
    entries = [{"items": [number], "value": value} for number, value in decisions.items()]
    body = {"request_id": request.request_id, "token": request.token, "decisions": entries}
    httpx.post(f"{app.endpoint}/review/progress", json=body, timeout=60).raise_for_status()


def heading(page: Page, number: int, count: int) -> None:
    expect(page.get_by_role("heading", name=re.compile(rf"^Item {number} of {count}$"))).to_be_visible()


def ready(page: Page) -> None:
    """Waits until the JavaScript is ready."""
    expect(page.locator(".review-saved")).to_have_text("All saved")


def all_kept(page: Page) -> None:
    expect(page.locator(".review-saved")).to_have_text("All saved")


def confirm(page: Page, button: str) -> None:
    page.get_by_role("dialog").get_by_role("button", name=button).click()


def test_review_by_keyboard(app: LocalApp, page: Page) -> None:
    request = app.review(texts(6), Label)
    app.open(page, request)
    ready(page)
    heading(page, 1, 6)
    page.keyboard.press("1")
    heading(page, 2, 6)
    expect(page.locator("#review-said")).to_contain_text("good")
    page.keyboard.press("2")
    heading(page, 3, 6)
    for key, number in (("j", 4), ("ArrowRight", 5), ("k", 4), ("ArrowLeft", 3), ("n", 4), ("p", 3)):
        page.keyboard.press(key)
        heading(page, number, 6)
    page.keyboard.press("/")
    page.keyboard.type("6")
    page.keyboard.press("Enter")
    heading(page, 6, 6)
    page.keyboard.press("3")
    heading(page, 3, 6)
    page.keyboard.press("u")
    heading(page, 6, 6)
    expect(page.locator(".review-state")).to_contain_text("Undecided")
    page.keyboard.press("2")
    heading(page, 3, 6)
    for _ in range(3):
        page.keyboard.press("1")
    expect(page.locator("#review-decided")).to_have_text("6")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_contain_text("Submit all 6 decisions?")
    page.keyboard.press("Enter")

    expect(accepted(page)).to_be_visible()
    assert app.value(request) == ["good", "bad", "good", "good", "good", "bad"]


def test_apply_a_decision_to_similar_items_and_undo_it(app: LocalApp, page: Page) -> None:
    request = app.review(texts(9), key=lambda item: "odd" if texts(9).index(item) % 2 else "even")
    app.open(page, request)
    ready(page)
    page.keyboard.press("n")
    heading(page, 2, 9)
    page.keyboard.press("k")
    heading(page, 1, 9)
    page.keyboard.press("a")
    expect(page.get_by_role("dialog")).to_contain_text("Apply “Reject” to 4 more items like this one?")
    confirm(page, "Apply")
    expect(page.locator("#review-decided")).to_have_text("5")
    all_kept(page)
    assert app.decisions(request) == dict.fromkeys((0, 2, 4, 6, 8), False)

    page.keyboard.press("u")
    expect(page.locator("#review-decided")).to_have_text("1")
    all_kept(page)
    assert app.decisions(request) == {0: False}


class Tag(BaseModel, extra="allow"):
    name: str


def test_a_copied_decision_does_not_get_the_hidden_data_of_other_rows(app: LocalApp, page: Page) -> None:
    tags = [Tag.model_validate({"name": name, "source": name}) for name in "ab"]
    request = app.review(["same", "same"], list[Tag], initial=[tags, tags[::-1]])
    app.open(page, request)
    ready(page)
    page.get_by_role("button", name="Save and continue").click()
    heading(page, 2, 2)
    page.get_by_role("button", name="Previous").click()
    heading(page, 1, 2)
    page.get_by_role("button", name="Apply to similar").click()
    confirm(page, "Apply")
    expect(page.locator("#review-decided")).to_have_text("2")
    all_kept(page)
    page.locator("#review-submit").evaluate("form => form.requestSubmit()")
    confirm(page, "Submit")
    expect(accepted(page)).to_be_visible()

    assert request.wait() == [tags, tags]


def test_decisions_made_offline_are_sent_by_the_next_tab(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(12))
    context = browser.new_context()
    page = context.new_page()
    app.open(page, request)
    ready(page)
    context.set_offline(True)
    page.keyboard.press("y")
    page.keyboard.press("n")
    expect(page.locator(".review-saved")).to_have_text("Offline: 2 on this device")
    assert page.evaluate("!dispatchEvent(new Event('beforeunload', { cancelable: true }))"), "leaving gives no warning"
    page.evaluate("localStorage.clear(); dispatchEvent(new Event('pagehide'))")  # As if the disk had been full.
    page.close()
    context.set_offline(False)
    page = context.new_page()
    app.open(page, request)

    expect(page.locator("#review-decided")).to_have_text("2")
    ready(page)
    assert app.decisions(request) == {0: True, 1: False}
    context.close()


def test_an_unsaved_decision_never_overwrites_a_correction_in_another_window(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(3))
    with browser.new_context() as context:
        first, second = context.new_page(), context.new_page()
        app.open(first, request)
        ready(first)
        held = hold(first, "**/review/progress*")
        first.keyboard.press("y")
        wait_until_held(first, held, 1)
        first.keyboard.press("y")
        heading(first, 3, 3)

        second.goto(f"{request.form_url}&item=2")
        ready(second)
        second.keyboard.press("n")
        all_kept(second)
        assert app.decisions(request) == {0: True, 1: False}

        first.keyboard.press("y")
        first.route("**/review/progress*", lambda route: route.continue_())
        held[0].continue_()
        all_kept(first)
        assert app.decisions(request) == {0: True, 1: False, 2: True}
        expect(first.get_by_role("button", name="Item 1 Reject")).to_be_visible()


def test_submitting_includes_the_unsaved_correction_of_a_closed_tab(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(1))
    save_decisions(app, request, {0: True})
    with browser.new_context() as context:
        kept, closed = context.new_page(), context.new_page()
        for page in (kept, closed):
            app.open(page, request)
            ready(page)
        kept.evaluate("Object.defineProperty(document, 'hidden', { value: true })")  # Stops its polls.
        closed.evaluate("() => { window.fetch = () => Promise.reject(new TypeError()); }")
        closed.keyboard.press("n")
        expect(closed.locator(".review-saved")).to_contain_text("Offline")
        closed.close()

        kept.locator("#review-send").click()
        confirm(kept, "Submit")

        expect(accepted(kept)).to_be_visible()
    assert app.value(request) == [False]


@pytest.mark.parametrize(("mistake", "is_slow"), [("5", False), ("7 EUR", False), ("7 EUR", True)])
def test_a_correction_replaces_a_mistake_that_another_tab_has_taken_over(
    app: LocalApp, browser: Browser, mistake: str, is_slow: bool
) -> None:
    request = app.review(INVOICES[:1], Invoice, initial=INVOICES[:1])
    with browser.new_context() as context:
        working, idle = context.new_page(), context.new_page()
        for page in (working, idle):
            app.open(page, request)
            ready(page)
        working.route("**/review/progress", lambda route: route.fulfill(status=503))
        held = hold(idle, "**/review/progress")
        working.get_by_label("Total").fill(mistake)
        working.keyboard.press("Enter")
        wait_until_held(idle, held, 1)
        if mistake != "5":
            held.pop().continue_()
            expect(idle.locator("#live")).to_contain_text("Item 1 wasn’t saved")

        working.get_by_label("Total").fill("7")
        working.keyboard.press("Enter")
        if is_slow:  # The other tab takes over the correction, too.
            wait_until_held(idle, held, 1)
        working.unroute("**/review/progress")
        all_kept(working)
        idle.route("**/review/progress", lambda route: route.continue_())
        for route in held:
            route.continue_()

        all_kept(idle)
        expect(idle.get_by_label("Total")).to_have_value("7.0")
        expect(idle.locator("#live")).to_be_hidden()
    assert app.decisions(request)[0]["total"] == 7


def test_a_late_reply_does_not_hide_a_correction_by_someone_else(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    ready(page)
    held = hold(page, "**/review/progress")
    page.keyboard.press("n")
    wait_until_held(page, held, 1)
    reply = held[0].fetch()
    save_decisions(app, request, {0: True, 1: True})
    expect(page.locator("#review-decided")).to_have_text("2")

    held[0].fulfill(response=reply)

    expect(page.get_by_role("button", name="Item 0 Approve")).to_be_visible()


def test_reloads_during_an_outage_do_not_multiply_unsaved_decisions(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(3))
    queues = "Object.keys(localStorage).filter(name => name.startsWith('hitl-review:'))"
    with browser.new_context() as context:
        page = context.new_page()
        app.open(page, request)
        ready(page)
        page.route("**/review/progress*", lambda route: route.fulfill(status=503))
        page.keyboard.press("y")
        heading(page, 2, 3)
        for _ in range(2):
            page.reload()
        assert len(page.evaluate(queues)) == 1

        page.unroute("**/review/progress*")
        page.reload()
        all_kept(page)
        assert app.decisions(request) == {0: True}
        assert page.evaluate(queues) == []


def test_a_correction_never_overtakes_an_unsaved_decision(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    ready(page)
    held = hold(page, "**/review/progress*")
    page.keyboard.press("y")
    wait_until_held(page, held, 1)
    page.keyboard.press("k")
    heading(page, 1, 3)
    page.keyboard.press("n")
    page.route("**/review/progress*", lambda route: route.continue_())
    page.evaluate("connection.check().then(() => dispatchEvent(new Event('pagehide')))")
    page.wait_for_timeout(300)  # Time for the correction to arrive, if it was sent.
    save_decisions(app, request, {2: True})  # Makes the page combine the app's decisions with its own.
    expect(page.locator("#review-decided")).to_have_text("2")

    held[0].continue_()

    all_kept(page)
    assert app.decisions(request) == {0: False, 2: True}
    page.keyboard.press("k")
    expect(page.locator(".review-kept")).to_have_text("Decided: Reject")


def test_a_correction_is_sent_when_the_tab_is_closed(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    ready(page)
    held = hold(page, "**/review/progress")
    for key, number in zip("yunn", (2, 1, 2, 3), strict=True):
        page.keyboard.press(key)
        heading(page, number, 3)
    wait_until_held(page, held, 1)
    page.route("**/review/progress", lambda route: route.continue_())

    page.evaluate("connection.check().then(() => dispatchEvent(new Event('pagehide')))")

    for _ in range(200):
        if (saved := app.decisions(request)) == {0: False, 1: False}:
            break
        page.wait_for_timeout(100)
    held[0].continue_()
    assert saved == {0: False, 1: False}


def test_a_review_on_a_cluster_saves_its_decisions_when_the_app_is_back(browser: Browser, app: LocalApp) -> None:
    request = app.review(texts(3))
    with browser.new_page() as page:
        page.goto(request.form_url.replace("127.0.0.1", "hitl.localhost"))
        ready(page)
        page.route("**/state?*", lambda route: route.abort())
        page.keyboard.press("y")
        expect(page.get_by_text("until the app is back")).to_be_visible()
        page.evaluate("Object.defineProperty(document, 'hidden', { value: true })")  # The reviewer has moved on.
        page.unroute("**/state?*")

        all_kept(page)
    assert app.decisions(request) == {0: True}


def test_two_reviewers_at_once(browser: Browser, app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    ready(page)
    with watched_page(browser, app.endpoint) as other:
        app.open(other.page, request)
        ready(other.page)
        page.keyboard.press("y")
        expect(other.page.locator("#review-decided")).to_have_text("1")
        other.page.get_by_role("button", name="Next").click()
        other.page.keyboard.press("n")
        expect(page.locator("#review-decided")).to_have_text("2")
        page.keyboard.press("/")
        page.keyboard.type("3")
        page.keyboard.press("Enter")
        heading(page, 3, 3)
        page.keyboard.press("y")
        all_kept(page)
        page.keyboard.press("Enter")
        confirm(page, "Submit")
        expect(accepted(page)).to_be_visible()
        expect(other.page.locator("#live")).to_contain_text("just closed")

    assert app.value(request) == [True, False, True]


def test_a_late_reply_does_not_undo_a_decision(app: LocalApp, page: Page) -> None:
    app.open(page, app.review(texts(3)))
    ready(page)
    looks = hold(page, "**/progress?*")
    wait_until_held(page, looks, 1)
    read_before = looks[0].fetch()
    page.keyboard.press("y")
    all_kept(page)
    with page.expect_response("**/progress?*"):
        looks[0].fulfill(response=read_before)
    page.wait_for_timeout(200)

    expect(page.locator("#review-decided")).to_have_text("1")


def test_submitting_first_shows_new_decisions_of_others(app: LocalApp, no_js_page: Page) -> None:
    request = app.review(texts(2))
    save_decisions(app, request, {0: True, 1: True})
    app.open(no_js_page, request)
    save_decisions(app, request, {1: False})
    no_js_page.get_by_role("button", name="Submit").click()

    expect(no_js_page.get_by_role("alert")).to_contain_text("made decisions on")
    assert app.is_open(request)
    no_js_page.get_by_role("button", name="Submit").click()
    expect(accepted(no_js_page)).to_be_visible()
    assert app.value(request) == [True, False]


def test_the_form_still_shows_its_decision_if_submitting_fails(app: LocalApp, no_js_page: Page) -> None:
    request = app.review(texts(1), int)
    save_decisions(app, request, {0: 1})
    app.open(no_js_page, request)
    save_decisions(app, request, {0: 2})
    no_js_page.get_by_role("button", name="Submit").click()

    expect(no_js_page.get_by_role("alert")).to_contain_text("made decisions on")
    expect(no_js_page.locator("#value")).to_have_value("2")


def test_review_without_javascript(app: LocalApp, no_js_page: Page) -> None:
    request = app.review(texts(3), Label)
    app.open(no_js_page, request)
    heading(no_js_page, 1, 3)
    expect(no_js_page.get_by_role("button", name="Submit")).to_be_disabled()
    no_js_page.get_by_role("button", name="bad").click()
    heading(no_js_page, 2, 3)
    no_js_page.get_by_role("link", name="Next").click()
    heading(no_js_page, 3, 3)
    no_js_page.get_by_role("button", name="good").click()
    heading(no_js_page, 2, 3)
    no_js_page.get_by_role("link", name="All items").click()
    expect(no_js_page.get_by_role("listitem").filter(has_text="undecided")).to_have_count(1)
    no_js_page.get_by_role("link", name="Item 0").click()
    no_js_page.get_by_role("button", name="Clear decision").click()
    expect(no_js_page.locator(".review-state")).to_contain_text("Undecided")
    no_js_page.get_by_role("button", name="unsure").click()
    heading(no_js_page, 2, 3)
    no_js_page.get_by_role("button", name="good").click()
    no_js_page.get_by_role("button", name="Submit").click()

    expect(accepted(no_js_page)).to_be_visible()
    assert app.value(request) == ["unsure", "good", "good"]


def test_correct_records(app: LocalApp, watched: Watched) -> None:
    page = watched.page
    request = app.review(INVOICES, Invoice, initial=INVOICES)
    app.open(page, request)
    ready(page)
    page.get_by_label("Total").fill("12.5")
    page.get_by_label("Total").press("Control+Enter")
    heading(page, 2, 4)
    page.get_by_role("button", name="Save and continue").click()
    heading(page, 3, 4)
    # The second click happens while the previous item still loads.
    page.get_by_role("button", name="Previous").dblclick()
    heading(page, 1, 4)
    expect(page.get_by_label("Total")).to_have_value("12.5")
    page.get_by_label("Total").fill("99")
    page.get_by_role("button", name="Save and continue").click()
    heading(page, 3, 4)
    page.get_by_role("button", name="Undo").click()
    heading(page, 1, 4)
    expect(page.get_by_label("Total")).to_have_value("12.5")
    all_kept(page)

    assert app.decisions(request) == {0: {"customer": "Firm 0", "total": 12.5}, 1: INVOICES[1]}
    page.get_by_label("Total").fill("a lot")
    page.get_by_role("button", name="Save and continue").click()
    expect(page.get_by_role("alert")).to_contain_text("“a lot” is not a number")
    watched.faults.clear()  # The browser logs the 422 that is provoked here.
    assert app.decisions(request)[0] == {"customer": "Firm 0", "total": 12.5}


def test_unsaved_changes_to_an_item_are_kept_in_the_page(app: LocalApp, page: Page) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES, allow_partial=True)
    app.open(page, request)
    ready(page)
    page.get_by_label("Total").fill("99")
    entry = page.locator(".review-entry").first
    expect(entry).to_contain_text("not saved")
    page.get_by_role("button", name="Next").click()
    heading(page, 2, 4)
    page.get_by_label("Customer").fill("Firm two")
    page.get_by_role("button", name="Save and continue").click()
    heading(page, 3, 4)
    expect(entry).to_contain_text("not saved")
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).to_contain_text("Your unsaved changes to item 1 won’t be included.")
    confirm(page, "Cancel")
    entry.click()
    heading(page, 1, 4)
    expect(page.get_by_label("Total")).to_have_value("99")
    all_kept(page)
    assert app.decisions(request) == {1: {"customer": "Firm two", "total": 10.0}}

    page.get_by_role("button", name="Save and continue").click()
    expect(entry).not_to_contain_text("typed")
    all_kept(page)
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).not_to_contain_text("typed")
    confirm(page, "Submit")
    expect(accepted(page)).to_be_visible()
    assert [each and each.total for each in request.wait()] == [99.0, 10.0, None, None]


def test_the_form_shows_a_correction_by_another_reviewer(app: LocalApp, page: Page) -> None:
    invoices = [{"customer": "Too long for a summary. " * 10, "total": 1.0}] * 2
    request = app.review(invoices, Invoice)
    save_decisions(app, request, dict(enumerate(invoices)))
    app.open(page, request)
    ready(page)
    save_decisions(app, request, {number: {**invoices[0], "total": 990.0 + number} for number in range(2)})
    expect(page.get_by_label("Total")).to_have_value("991.0", timeout=20_000)
    page.get_by_role("button", name="Previous").click()
    expect(page.get_by_label("Total")).to_have_value("990.0")


@pytest.mark.parametrize("status", [503, 200])
def test_the_form_shows_a_decision_that_was_saved_after_an_outage(
    status: int, app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES)
    app.open(page, request)
    ready(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=status, body="Down for maintenance"))
    page.get_by_label("Total").fill("999")
    page.get_by_role("button", name="Save and continue").click()
    heading(page, 2, 4)
    page.goto(f"{app.link(request).url}&item=1")
    expect(page.locator(".review-saved")).to_contain_text("Offline")
    page.unroute("**/review/progress")
    expect(page.get_by_label("Total")).to_have_value("999.0", timeout=20_000)
    watched.faults.clear()  # The browser logs each 503.


def test_a_change_behind_the_dialog_is_not_submitted(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(2), allow_partial=True)
    save_decisions(app, request, {0: True})
    app.open(page, request)
    ready(page)
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).to_be_visible()
    save_decisions(app, request, {1: False})
    expect(page.locator(".review-entry").last).to_contain_text("Reject", timeout=20_000)
    with page.expect_response("**/review/submit*") as submitted:
        confirm(page, "Submit")
    assert submitted.value.status == 409
    watched.faults.clear()


def test_unsaved_decisions_reach_the_review_of_the_next_run(app: LocalApp, page: Page, watched: Watched) -> None:
    first = app.review(texts(3))
    app.open(page, first)
    ready(page)
    app.end_run(first)
    page.keyboard.press("y")
    expect(page.locator(".review-saved")).to_have_text("1 not saved")
    expect(page.locator("#live")).to_contain_text("If it’s asked again")
    second = app.review(texts(3))
    app.open(page, second)
    ready(page)
    assert app.decisions(second) == {0: True}
    watched.faults.clear()  # The browser logs the 409.


def test_an_old_tab_does_not_bring_back_a_decision_that_was_corrected(app: LocalApp, browser: Browser) -> None:
    first = app.review(texts(3))
    with browser.new_context() as context:
        old, new = context.new_page(), context.new_page()
        app.open(old, first)
        ready(old)
        old.route("**/review/progress", lambda route: route.fulfill(status=503))
        old.keyboard.press("y")
        expect(old.locator(".review-saved")).to_contain_text("Offline")
        storage = old.evaluate("({ ...localStorage })")
        app.end_run(first)
        second = app.review(texts(3))
        new.goto(f"{app.link(second).url}&item=1")
        ready(new)
        new.keyboard.press("n")
        all_kept(new)
        app.end_run(second)
        old.evaluate("dispatchEvent(new Event('pagehide'))")
        old.close()
        new.evaluate("old => Object.assign(localStorage, old)", storage)  # As after a full disk.

        third = app.review(texts(3))
        app.open(new, third)

        ready(new)
        assert app.decisions(third) == {0: False}


def test_a_reviewer_is_told_if_the_browser_cannot_store_decisions(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    ready(page)
    page.evaluate("""() => {
      for (let size = 2 ** 22; size >= 1; size /= 2) try { localStorage[size] = "x".repeat(size); } catch {}
    }""")
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    page.keyboard.press("y")
    expect(page.locator(".review-saved")).to_contain_text("keep this page open")

    page.unroute("**/review/progress")

    all_kept(page)
    assert app.decisions(request) == {0: True}
    page.evaluate("localStorage.clear()")
    watched.faults.clear()  # The browser logs each 503.


def test_undo_restores_the_decision_from_before_a_rejected_one(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(2), Invoice, initial=INVOICES[:2])
    save_decisions(app, request, {0: {"customer": "Acme", "total": 5}})
    page.goto(f"{app.link(request).url}&item=1")
    ready(page)
    page.get_by_label("Total").fill("7 EUR")
    page.get_by_role("button", name="Save and continue").click()
    expect(page.get_by_text("This decision wasn’t saved")).to_be_visible()
    expect(page.locator("[aria-invalid] + .field-error")).to_contain_text("number")
    page.get_by_label("Total").fill("7")
    page.get_by_role("button", name="Save and continue").click()
    heading(page, 2, 2)

    page.get_by_role("button", name="Undo").click()

    heading(page, 1, 2)
    assert app.decisions(request) == {0: {"customer": "Acme", "total": 5}}
    watched.faults.clear()  # The browser logs the 422.


def test_a_late_reply_does_not_bring_back_an_old_form(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2), int, initial=[0, 0])
    app.open(page, request)
    ready(page)
    reads, field = hold(page, "**/items?*"), page.locator("#review-form input[name=value]")
    save_decisions(app, request, {1: 1})  # Makes the page load its items again.
    wait_until_held(page, reads, 1)
    read_before = reads[0].fetch()
    field.fill("5")
    field.press("Enter")
    expect(page.locator("#review-send")).to_be_focused()
    page.get_by_role("button", name="Next", exact=True).click()
    heading(page, 2, 2)
    with page.expect_response("**/items?*"):
        reads[0].fulfill(response=read_before)
    page.wait_for_timeout(200)

    page.get_by_role("button", name="Previous").click()

    heading(page, 2, 2)  # Until the current form has loaded.
    page.route("**/items?*", lambda route: route.continue_())
    for read in reads[1:]:
        read.continue_()
    expect(field).to_have_value("5")


def reload_with_an_unsaved_five(app: LocalApp, page: Page, request: Question) -> Locator:
    """Starts an outage, enters 5 for the first of two items, and opens that item again. Returns its field."""
    app.open(page, request)
    ready(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    field = page.locator("#review-form input[name=value]")
    field.fill("5")
    field.press("Enter")
    heading(page, 2, 2)
    page.goto(f"{app.link(request).url}&item=1")
    return field


def test_apply_and_undo_use_a_decision_that_is_not_saved_yet(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(["same", "same"], int, initial=[0, 0])
    field = reload_with_an_unsaved_five(app, page, request)
    expect(page.get_by_text("doesn’t show your latest change")).to_be_visible()

    page.get_by_role("button", name="Apply to similar").click()
    confirm(page, "Apply")
    expect(page.locator(".review-saved")).to_have_text("Offline: 2 on this device")
    field.fill("7")
    field.press("Enter")
    expect(page.locator("#review-send")).to_be_focused()
    page.get_by_role("button", name="Undo").click()
    page.unroute("**/review/progress")
    page.reload()

    all_kept(page)
    assert app.decisions(request) == {0: 5, 1: 5}
    expect(page.get_by_text("doesn’t show your latest change")).to_be_hidden()
    watched.faults.clear()  # The browser logs each 503.


def test_apply_only_copies_saved_values_and_keeps_drafts(app: LocalApp, page: Page) -> None:
    request = app.review(["same"] * 3, Invoice, initial=INVOICES[:3])
    save_decisions(app, request, {0: {"customer": "Acme", "total": 5}})
    page.goto(f"{app.link(request).url}&item=3")
    ready(page)
    page.get_by_label("Total").fill("3")  # A draft, which must not be replaced.
    page.get_by_role("button", name=re.compile("^1 same")).click()
    heading(page, 1, 3)
    page.get_by_label("Total").fill("7")
    page.get_by_role("button", name="Apply to similar").click()
    expect(page.locator("#live")).to_contain_text("Save this item first")

    page.get_by_label("Total").fill("5.0")
    page.get_by_role("button", name="Apply to similar").click()
    expect(page.get_by_role("dialog")).to_contain_text(re.compile(r"to 1 more item.*All fields are copied"))
    confirm(page, "Apply")
    expect(page.locator("#live")).to_be_hidden()
    heading(page, 3, 3)
    all_kept(page)
    expect(page.get_by_role("button", name=re.compile("^2 same Acme"))).to_be_visible()


def test_undo_restores_a_decision_that_was_saved_while_someone_typed(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(texts(2), int, initial=[0, 0])
    field = reload_with_an_unsaved_five(app, page, request)
    expect(page.locator(".review-saved")).to_contain_text("Offline")
    field.fill("7")
    page.unroute("**/review/progress")
    all_kept(page)
    field.press("Enter")
    heading(page, 2, 2)

    page.get_by_role("button", name="Undo").click()

    heading(page, 1, 2)
    assert app.decisions(request) == {0: 5}
    watched.faults.clear()  # The browser logs each 503.


def test_the_browser_asks_before_it_discards_what_was_typed(app: LocalApp, page: Page) -> None:
    app.open(page, app.review(texts(2), int))
    ready(page)
    asks = "!dispatchEvent(new Event('beforeunload', { cancelable: true }))"

    page.locator("#review-form input[name=value]").fill("5")
    assert page.evaluate(asks)

    page.keyboard.press("Enter")
    heading(page, 2, 2)
    assert not page.evaluate(asks)


def test_the_next_item_scrolls_into_view(app: LocalApp, page: Page) -> None:
    page.set_viewport_size({"width": 375, "height": 400})
    app.open(page, app.review(["Long\n" * 30] * 2, Invoice, initial=INVOICES[:2]))
    ready(page)

    page.get_by_role("button", name="Save and continue").click()

    heading(page, 2, 2)
    expect(page.locator("#review-heading")).to_be_in_viewport()


def test_a_decision_from_before_a_reload_is_shown_even_if_polls_fail(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    ready(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    page.keyboard.press("n")
    expect(page.locator(".review-saved")).to_contain_text("Offline")
    page.route("**/progress?*", lambda route: route.fulfill(status=503))
    page.reload()
    page.unroute("**/review/progress")

    all_kept(page)
    expect(page.locator("#review-decided")).to_have_text("1")
    page.unroute("**/progress?*")
    watched.faults.clear()  # The browser logs each 503.


def test_each_of_many_long_items_shows_its_own_form(app: LocalApp, page: Page) -> None:
    """Each reply has room for only one or two of them, so the page has to drop old ones."""
    request = app.review(
        texts(32), str, initial=[f"{number} {'<' * 30_000}" for number in range(32)], max_characters=40_000
    )
    app.open(page, request)
    ready(page)

    for number in range(1, 32):
        page.get_by_role("button", name="Next", exact=True).click()
        heading(page, number + 1, 32)
        expect(page.locator("#review-form textarea")).to_have_value(re.compile(f"^{number} "))


def sent_after_a_hang(page: Page, count: int, max_characters: int) -> list[int]:
    """Decides on all items while the first request hangs. Returns how many decisions each later request has."""
    held: list[Route] = []
    sizes: list[int] = []

    def forward(route: Route) -> None:
        body = route.request.post_data or ""
        if not held:
            held.append(route)
            return
        sizes.append(len(json.loads(body)["decisions"]))
        route.fulfill(status=413) if len(body) > max_characters else route.continue_()  # Like a proxy.

    ready(page)
    page.route("**/review/progress", forward)
    for number in range(1, count + 1):
        expect(page.locator("#review-heading")).to_contain_text(f"Item {number} ")
        page.locator("#review-form .button-primary").click()
        if number < count:
            page.get_by_role("button", name="Next", exact=True).click()
    wait_until_held(page, held, 1)
    held[0].continue_()
    all_kept(page)
    return sizes


def test_a_batch_that_is_too_large_is_split(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(3), str, initial=[f"{number} {'a' * 900}" for number in range(3)])
    app.open(page, request)

    assert sent_after_a_hang(page, 3, max_characters=1_800) == [2, 1, 1]
    assert sorted(app.decisions(request)) == [0, 1, 2]
    watched.faults.clear()  # The browser logs the 413.


def test_decisions_with_many_fields_are_sent_separately(app: LocalApp, page: Page) -> None:
    """Otherwise, edited rows could lose their hidden fields."""
    app.open(page, app.review(texts(3), list[int], initial=[[number] * 501 for number in range(3)]))

    assert sent_after_a_hang(page, 3, max_characters=1_000_000) == [1, 1]


def test_old_browser_storage_from_an_outage_does_not_overwrite_a_correction(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(texts(4))
    app.open(page, request)
    ready(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    for number in range(1, 4):
        heading(page, number, 4)
        storage = page.evaluate("({ ...localStorage })")  # In the last round, this has two decisions.
        page.keyboard.press("y")
        expect(page.locator(".review-saved")).to_have_text(f"Offline: {number} on this device")
    page.unroute("**/review/progress")
    all_kept(page)
    save_decisions(app, request, {1: False})

    page.evaluate("old => Object.assign(localStorage, old)", storage)
    page.reload()

    all_kept(page)
    assert app.decisions(request) == {0: True, 1: False, 2: True}
    watched.faults.clear()  # The browser logs each 503.


def test_a_decision_that_is_sent_again_does_not_hide_those_of_others(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    ready(page)
    held = hold(page, "**/review/progress")
    page.keyboard.press("y")
    wait_until_held(page, held, 1)
    storage = page.evaluate("({ ...localStorage })")
    held[0].continue_()
    page.unroute("**/review/progress")
    all_kept(page)
    page.evaluate("old => Object.assign(localStorage, old)", storage)
    page.reload()
    all_kept(page)

    save_decisions(app, request, {1: True})

    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).to_contain_text("Someone else")


def test_apply_does_not_copy_a_decision_that_the_app_has_ignored(app: LocalApp, page: Page) -> None:
    request = app.review(["same"] * 2, int, initial=[0, 0])
    app.open(page, request)
    ready(page)
    held, field = hold(page, "**/review/progress"), page.locator("#review-form input[name=value]")
    field.fill("5")
    field.press("Enter")
    wait_until_held(page, held, 1)
    storage = page.evaluate("({ ...localStorage })")
    held[0].continue_()
    heading(page, 2, 2)
    save_decisions(app, request, {0: 7})
    page.evaluate("old => Object.assign(localStorage, old)", storage)
    with page.expect_response("**/items?*"):
        page.goto(f"{request.form_url}&item=1")
    wait_until_held(page, held, 2)
    with page.expect_response("**/items?*"):
        held[1].continue_()
    page.unroute("**/review/progress")
    all_kept(page)

    page.get_by_role("button", name="Apply to similar").click()
    confirm(page, "Apply")

    expect(page.locator("#review-send")).to_be_focused()
    all_kept(page)
    assert app.decisions(request) == {0: 7, 1: 7}


def test_undo_is_off_until_the_saved_decisions_are_loaded(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(2))
    save_decisions(app, request, {0: False})
    page.route("**/progress?*", lambda route: route.fulfill(status=503))
    page.goto(f"{app.link(request).url}&item=1")
    ready(page)
    page.keyboard.press("y")
    heading(page, 2, 2)

    expect(page.get_by_role("button", name="Undo")).to_be_disabled()
    watched.faults.clear()  # The browser logs each 503.


def test_one_invalid_decision_does_not_discard_others_from_an_outage(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES)
    app.open(page, request)
    ready(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    for number, total in enumerate(("1", "2", "3 EUR", "4"), 1):
        heading(page, number, 4)
        page.get_by_label("Total").fill(total)
        page.get_by_role("button", name="Save and continue").click()
    expect(page.locator("#review-send")).to_be_focused()  # The last try has failed.
    expect(page.locator(".review-saved")).to_have_text("Offline: 4 on this device")
    page.unroute("**/review/progress")
    page.reload()
    expect(page.locator("#live")).to_contain_text("Item 3 wasn’t saved")
    all_kept(page)
    assert {number: each["total"] for number, each in app.decisions(request).items()} == {0: 1, 1: 2, 3: 4}
    watched.faults.clear()  # The browser logs each error.


def test_an_invalid_correction_does_not_discard_the_decision_before_it(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(INVOICES[:1], Invoice, initial=INVOICES[:1])
    app.open(page, request)
    ready(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    for total in ("5", "7 EUR"):
        page.get_by_label("Total").fill(total)
        page.get_by_role("button", name="Save and continue").click()
        expect(page.locator("#review-send")).to_be_focused()

    page.unroute("**/review/progress")

    expect(page.locator("#live")).to_contain_text("Item 1 wasn’t saved")
    all_kept(page)
    assert app.decisions(request)[0]["total"] == 5
    watched.faults.clear()  # The browser logs each error.


def test_a_correction_counts_after_the_browser_has_gone_back_in_time(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(2))
    with browser.new_context() as context:
        fast = context.new_page()
        fast.add_init_script("{ const { now } = Date; Date.now = () => now() + 300_000; }")
        app.open(fast, request)
        ready(fast)
        fast.keyboard.press("y")
        all_kept(fast)
        fast.evaluate("localStorage['hitl-device'] = localStorage['hitl-device'].replace(/ .*/, ' 1')")
        fast.close()
        page = context.new_page()
        page.goto(f"{request.form_url}&item=1")
        ready(page)

        page.keyboard.press("n")

        all_kept(page)
    assert app.decisions(request) == {0: False}


def test_a_review_on_a_cluster_stays_on_its_item_after_a_reload(app: LocalApp, browser: Browser) -> None:
    with browser.new_page() as page:
        page.goto(app.review(texts(2)).form_url.replace("127.0.0.1", "hitl.localhost"))
        ready(page)
        page.keyboard.press("j")
        page.wait_for_url(re.compile("item=2"))

        page.reload()

        heading(page, 2, 2)


def test_a_local_review_keeps_its_address(app: LocalApp, page: Page) -> None:
    """Firefox would reload each item's address for thumbnails, even after another user has taken the port."""
    app.open(page, app.review(texts(2)))
    ready(page)
    address = page.url

    page.keyboard.press("y")
    all_kept(page)

    assert page.url == address


def test_the_dialog_names_decisions_that_others_have_changed(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    ready(page)
    for key in "yn":
        page.keyboard.press(key)
    all_kept(page)
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).not_to_contain_text("Someone else")
    confirm(page, "Cancel")
    save_decisions(app, request, {1: True})
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).to_contain_text("including changes to item 2.")


def test_the_page_stays_on_an_item_until_its_rows_have_changed(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2), list[str], initial=[["wrong", "right"]] * 2)
    app.open(page, request)
    ready(page)
    held = hold(page, "**/edit*")
    page.get_by_role("button", name="Remove").first.click()
    wait_until_held(page, held, 1)
    page.get_by_role("button", name="Save and continue").click()
    page.get_by_role("button", name="Next").click()
    expect(page.locator("#live")).to_contain_text("still changing")
    held[0].continue_()
    heading(page, 2, 2)
    assert app.decisions(request) == {0: ["right"]}


def test_errors_of_the_workflow_link_to_the_items(app: LocalApp, page: Page) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES, is_validated=True)
    save_decisions(app, request, dict(enumerate(INVOICES)))
    app.open(page, request)
    ready(page)
    page.locator("#review-send").click()
    confirm(page, "Submit")
    expect(page.get_by_text("Your answer is waiting to be checked")).to_be_visible()
    errors = (("value.1.total", "Too high."), ("value.3", "Not ours."))
    app.record_verdict(request, 0, *errors)
    notice = page.get_by_role("alert")
    expect(notice).to_contain_text("Item 2, Total: Too high.")
    heading(page, 2, 4)
    ready(page)
    page.get_by_label("Total").fill("99")
    notice.get_by_role("link", name="Item 4").click()
    heading(page, 4, 4)
    expect(notice).to_contain_text("Item 2, Total: Too high.")
    page.get_by_role("button", name="Previous").click()
    page.get_by_role("button", name="Previous").click()
    expect(page.get_by_label("Total")).to_have_value("99")
    assert not accessibility_faults(page)


def test_a_reviewer_is_told_that_the_review_is_being_checked(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(2), allow_partial=True, is_validated=True)
    app.open(page, request)
    ready(page)
    httpx.post(
        f"{app.endpoint}/review/submit", data={"request_id": request.request_id, "token": request.token, "seen": 0}
    )
    page.keyboard.press("y")
    expect(page.locator(".review-saved")).to_contain_text("1 not saved yet. This review was submitted")
    app.record_verdict(request, 0, ("value", "Decide on at least one."))
    expect(page.locator(".review-saved")).to_have_text("All saved", timeout=30_000)
    watched.faults.clear()  # The browser logs each 429.


@pytest.mark.parametrize(
    ("button", "slow_call"), [("Save and continue", "**/review/progress"), ("Submit", "**/progress?*")]
)
def test_a_late_reply_does_not_interrupt_typing(app: LocalApp, page: Page, button: str, slow_call: str) -> None:
    request = app.review(INVOICES[:1], Invoice, initial=INVOICES[:1])
    save_decisions(app, request, {0: INVOICES[0]})
    app.open(page, request)
    ready(page)
    held = hold(page, slow_call)
    page.get_by_role("button", name=button).first.click()
    wait_until_held(page, held, 1)
    page.get_by_label("Customer").fill("Firm and")
    for route in held:
        route.continue_()
    if button == "Submit":
        expect(page.locator("#live")).to_contain_text("wasn’t submitted")
    all_kept(page)
    page.keyboard.type(" sons and daughters")

    expect(page.get_by_label("Customer")).to_have_value("Firm and sons and daughters")


def test_an_item_that_loads_late_does_not_interrupt_typing(app: LocalApp, page: Page) -> None:
    app.open(page, app.review(INVOICES, Invoice, initial=INVOICES))
    ready(page)
    held = hold(page, "**/items?*")
    page.get_by_role("button", name="Save and continue").click()
    heading(page, 2, 4)
    page.get_by_role("button", name="Previous").click()
    wait_until_held(page, held, 1)
    page.get_by_label("Customer").fill("Firm and")
    with page.expect_request_finished(lambda request: "/items?" in request.url):
        for route in held:
            route.continue_()
    page.keyboard.type(" daughters", delay=50)

    expect(page.get_by_label("Customer")).to_have_value("Firm and daughters")


def test_a_field_keeps_the_focus_if_its_own_item_loads_late(app: LocalApp, page: Page) -> None:
    app.open(page, app.review(INVOICES[:1], Invoice, initial=INVOICES[:1]))
    ready(page)
    page.get_by_label("Customer").fill("Wrong")
    with page.expect_request_finished(lambda request: "/items?" in request.url):
        page.get_by_role("button", name="Save and continue").click()
    held = hold(page, "**/items?*")
    page.get_by_role("button", name="Undo").click()
    wait_until_held(page, held, 2)
    page.get_by_label("Customer").click()
    held[0].continue_()

    expect(page.get_by_label("Customer")).to_have_value("Firm 0")
    expect(page.get_by_label("Customer")).to_be_focused()


def test_a_second_undo_during_a_stall_is_ignored(app: LocalApp, page: Page) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES)
    app.open(page, request)
    ready(page)
    for following in (2, 3):
        page.get_by_role("button", name="Save and continue").click()
        heading(page, following, 4)
    held = hold(page, "**/review/progress")
    for _ in range(2):
        page.get_by_role("button", name="Undo").click()
    wait_until_held(page, held, 1)
    held[0].continue_()
    heading(page, 2, 4)
    all_kept(page)

    assert list(app.decisions(request)) == [0]


def test_repeated_saves_during_a_stall_do_not_decide_the_next_item(app: LocalApp, page: Page) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES)
    app.open(page, request)
    ready(page)
    held, save = hold(page, "**/review/progress"), page.get_by_role("button", name="Save and continue")
    start = datetime.now(timezone.utc)
    for seconds in range(2):
        page.clock.set_fixed_time(start + timedelta(seconds=seconds))
        save.click()
    wait_until_held(page, held, 1)
    held[0].continue_()
    heading(page, 2, 4)
    save.click()

    expect(page.locator("#live")).to_contain_text("your repeated answer was ignored")
    assert list(app.decisions(request)) == [0]
    page.clock.set_fixed_time(start + timedelta(seconds=3))
    save.click()
    wait_until_held(page, held, 2)
    expect(page.locator("#live")).to_be_hidden()


def test_a_double_click_or_a_held_key_decides_one_item(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    ready(page)

    click_twice(page.get_by_role("button", name="Approve"), lambda: heading(page, 2, 3))
    for _ in range(3):
        page.keyboard.down("n")
        heading(page, 3, 3)
    page.keyboard.up("n")
    page.keyboard.press("y")
    page.keyboard.press("Enter")
    confirm(page, "Submit")

    expect(accepted(page)).to_be_visible()
    assert app.value(request) == [True, False, True]


def test_a_repeated_key_does_not_decide_an_item_that_loads_late(app: LocalApp, page: Page) -> None:
    request = app.review(texts(51))
    save_decisions(app, request, dict.fromkeys(range(1, 50), True))
    app.open(page, request)
    ready(page)
    held, start = hold(page, "**/items?*start=50*"), datetime.now(timezone.utc)
    for seconds in range(2):
        page.clock.set_fixed_time(start + timedelta(seconds=seconds))
        page.keyboard.press("y")
    wait_until_held(page, held, 1)
    held[0].continue_()
    heading(page, 51, 51)
    page.keyboard.press("y")

    expect(page.locator("#live")).to_contain_text("your repeated answer was ignored")
    all_kept(page)
    assert 50 not in app.decisions(request)


def test_typing_does_not_confirm_the_dialog(app: LocalApp, page: Page) -> None:
    request = app.review(texts(1))
    save_decisions(app, request, {0: True})
    app.open(page, request)
    ready(page)
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).to_be_visible()
    page.keyboard.type("before noon")  # Only one space, because a second would open the dialog again.
    expect(page.get_by_role("dialog")).to_be_visible()
    confirm(page, "Cancel")

    assert app.is_open(request)


def test_the_decision_on_another_item_is_not_applied_to_similar_items(app: LocalApp, page: Page) -> None:
    request = app.review(["cat", "dog", "cat"], str, initial=["Cat", "Dog", "?"])
    save_decisions(app, request, {0: "Cat"})
    page.goto(f"{app.link(request).url}&item=1")
    ready(page)
    held = hold(page, "**/like?*")
    page.get_by_role("button", name="Apply to similar items").click()
    wait_until_held(page, held, 1)
    page.get_by_role("button", name="Next").click()
    heading(page, 2, 3)
    held[0].continue_()

    expect(page.locator("#live")).to_contain_text("wasn’t applied")
    expect(page.get_by_role("dialog")).to_be_hidden()


def test_applying_to_similar_items_keeps_decisions_that_failed_to_load(app: LocalApp, page: Page) -> None:
    request = app.review(["cat"] * 4)
    save_decisions(app, request, {1: False, 2: False})
    page.route("**/progress?*", lambda route: route.fulfill(body=""))
    page.goto(f"{app.link(request).url}&item=1")
    page.get_by_role("button", name="Approve").click()
    heading(page, 2, 4)
    page.keyboard.press("k")
    heading(page, 1, 4)
    page.unroute("**/progress?*")

    page.keyboard.press("a")

    expect(page.get_by_role("dialog")).to_contain_text("to 1 more item")


def test_a_closed_review_shows_the_decisions(app: LocalApp, page: Page) -> None:
    request = app.review(texts(250), initial=[True] * 250)
    app.answer(request, [number % 5 != 0 for number in range(250)])
    app.open(page, request)

    expect(page.locator(".outcome")).to_contain_text("250 of 250")
    expect(page.locator(".outcome")).to_contain_text(re.compile(r"Approve\s*200"))
    expect(page.locator(".review-row")).to_have_count(100)
    page.get_by_role("link", name="Next").click()
    expect(page.locator(".review-row").first).to_contain_text("Item 100")


def test_every_page_of_a_review_is_accessible(app: LocalApp, page: Page) -> None:
    choices = app.review(texts(120), Label, initial=["good"] * 120, name="choices")
    records = app.review(INVOICES, Invoice, initial=INVOICES, name="records", allow_partial=True)
    closed = app.review(texts(120), name="closed")
    app.answer(closed, [True] * 120)
    for request in (choices, records):
        app.open(page, request)
        ready(page)
        page.keyboard.press("1")
        check_accessible(page)
        page.keyboard.press("?")
        assert not accessibility_faults(page)
        page.keyboard.press("Escape")
    for url in (f"{app.link(choices).url}&page=2", app.link(closed).url):
        page.goto(url)
        check_accessible(page)


def test_typing_the_next_decision_does_not_undo_the_last_one(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3), str)
    app.open(page, request)
    ready(page)
    page.locator("#value").fill("A red door")
    page.keyboard.press("Control+Enter")
    heading(page, 2, 3)
    page.keyboard.type("Sunset")
    expect(page.locator("#value")).to_have_value("Sunset")

    page.keyboard.press("Escape")
    page.keyboard.type("uj")
    heading(page, 3, 3)
    assert app.decisions(request) == {0: "A red door"}


def test_pressing_enter_twice_saves_one_item(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3), int, initial=[7, 7, 7])
    app.open(page, request)
    ready(page)
    page.clock.set_fixed_time(datetime.now(timezone.utc))
    page.locator("#value").fill("3")
    page.keyboard.press("Enter")
    heading(page, 2, 3)
    page.keyboard.press("Enter")
    page.keyboard.type("42")
    page.keyboard.press("Enter")

    heading(page, 3, 3)
    assert app.decisions(request) == {0: 3, 1: 42}


@pytest.mark.parametrize(
    ("data_type", "labels", "keys", "decision"),
    [
        (Literal[-1, 1], None, "1", 1),
        (Literal["0 stars", "1 star"], None, "1", "1 star"),
        (Literal["Approve", "Reject", "2 reviewers"], None, "2", "Reject"),
        (bool, ("No problem", "Yes, flag it"), "yn2", False),
    ],
)
def test_a_key_never_means_another_choice(
    data_type: Any, labels: Any, keys: str, decision: object, app: LocalApp, page: Page
) -> None:
    request = app.review(texts(2), data_type, labels=labels)
    app.open(page, request)
    ready(page)
    page.keyboard.type(keys)
    heading(page, 2, 2)
    all_kept(page)

    assert app.decisions(request) == {0: decision}
