"""Reviews in the browser: keys, dialogs, similar items and submitting."""

from __future__ import annotations

import re
from datetime import datetime, timedelta, timezone
from typing import Any, Literal

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from tests.acceptance.reviews import INVOICES, Invoice, Label, all_saved, confirm, heading, save_decisions, texts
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
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow


def test_review_by_keyboard(app: LocalApp, page: Page) -> None:
    request = app.review(texts(6), Label)
    app.open(page, request)
    all_saved(page)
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
    all_saved(page)
    page.keyboard.press("n")
    heading(page, 2, 9)
    page.keyboard.press("k")
    heading(page, 1, 9)
    page.keyboard.press("a")
    expect(page.get_by_role("dialog")).to_contain_text("Apply “Reject” to 4 more items like this one?")
    confirm(page, "Apply")
    expect(page.locator("#review-decided")).to_have_text("5")
    all_saved(page)
    assert app.decisions(request) == dict.fromkeys((0, 2, 4, 6, 8), False)

    page.keyboard.press("u")
    expect(page.locator("#review-decided")).to_have_text("1")
    all_saved(page)
    assert app.decisions(request) == {0: False}


def test_two_reviewers_at_once(browser: Browser, app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    all_saved(page)
    with watched_page(browser, app.endpoint) as other:
        app.open(other.page, request)
        all_saved(other.page)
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
        all_saved(page)
        page.keyboard.press("Enter")
        confirm(page, "Submit")
        expect(accepted(page)).to_be_visible()
        expect(other.page.locator("#live")).to_contain_text("just closed")

    assert app.value(request) == [True, False, True]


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


def test_the_next_item_scrolls_into_view(app: LocalApp, page: Page) -> None:
    page.set_viewport_size({"width": 375, "height": 400})
    app.open(page, app.review(["Long\n" * 30] * 2, Invoice, initial=INVOICES[:2]))
    all_saved(page)

    page.get_by_role("button", name="Save and continue").click()

    heading(page, 2, 2)
    expect(page.locator("#review-heading")).to_be_in_viewport()


def test_a_small_phone_shows_the_start_of_each_item_and_its_buttons(app: LocalApp, browser: Browser) -> None:
    with browser.new_page(viewport={"width": 360, "height": 640}, has_touch=True, is_mobile=True) as page:
        app.open(page, app.review(["Long " * 300] * 2))
        all_saved(page)
        approve = page.get_by_role("button", name="Approve")
        expect(approve).to_be_in_viewport(ratio=1)
        page.evaluate("scrollBy(0, 800)")

        approve.tap()

        heading(page, 2, 2)
        expect(page.locator("#review-heading")).to_be_in_viewport()


def test_undo_is_off_until_the_saved_decisions_are_loaded(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(2))
    save_decisions(app, request, {0: False})
    page.route("**/progress?*", lambda route: route.fulfill(status=503))
    page.goto(f"{app.link(request).url}&item=1")
    all_saved(page)
    page.keyboard.press("y")
    heading(page, 2, 2)

    expect(page.get_by_role("button", name="Undo")).to_be_disabled()
    watched.faults.clear()  # The browser logs each 503.


def test_a_review_on_a_cluster_stays_on_its_item_after_a_reload(app: LocalApp, browser: Browser) -> None:
    with browser.new_page() as page:
        page.goto(app.review(texts(2)).form_url.replace("127.0.0.1", "hitl.localhost"))
        all_saved(page)
        page.keyboard.press("j")
        page.wait_for_url(re.compile("item=2"))

        page.reload()

        heading(page, 2, 2)


def test_a_local_review_keeps_its_address(app: LocalApp, page: Page) -> None:
    """Firefox would reload each item's address for thumbnails, even after another user has taken the port."""
    app.open(page, app.review(texts(2)))
    all_saved(page)
    address = page.url

    page.keyboard.press("y")
    all_saved(page)

    assert page.url == address


def test_the_dialog_names_decisions_that_others_have_changed(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    all_saved(page)
    for key in "yn":
        page.keyboard.press(key)
    all_saved(page)
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).not_to_contain_text("Someone else")
    confirm(page, "Cancel")
    save_decisions(app, request, {1: True})
    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).to_contain_text("including changes to item 2.")


def test_errors_of_the_workflow_link_to_the_items(app: LocalApp, page: Page) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES, is_validated=True)
    save_decisions(app, request, dict(enumerate(INVOICES)))
    app.open(page, request)
    all_saved(page)
    page.locator("#review-send").click()
    confirm(page, "Submit")
    expect(page.get_by_text("Your answer is waiting to be checked")).to_be_visible()
    errors = (("value.1.total", "Too high."), ("value.3", "Not ours."))
    app.record_verdict(request, 0, *errors)
    notice = page.get_by_role("alert")
    expect(notice).to_contain_text("Item 2, Total: Too high.")
    heading(page, 2, 4)
    all_saved(page)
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
    all_saved(page)
    httpx.post(
        f"{app.endpoint}/review/submit", data={"request_id": request.request_id, "token": request.token, "seen": 0}
    )
    page.keyboard.press("y")
    expect(page.locator(".review-saved")).to_contain_text("1 not saved yet. This review was submitted")
    app.record_verdict(request, 0, ("value", "Decide on at least one."))
    expect(page.locator(".review-saved")).to_have_text("All saved", timeout=30_000)
    watched.faults.clear()  # The browser logs each 429.


def test_a_second_undo_during_a_stall_is_ignored(app: LocalApp, page: Page) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES)
    app.open(page, request)
    all_saved(page)
    for following in (2, 3):
        page.get_by_role("button", name="Save and continue").click()
        heading(page, following, 4)
    held = hold(page, "**/review/progress")
    for _ in range(2):
        page.get_by_role("button", name="Undo").click()
    wait_until_held(page, held, 1)
    held[0].continue_()
    heading(page, 2, 4)
    all_saved(page)

    assert list(app.decisions(request)) == [0]


def test_a_double_click_or_a_held_key_decides_one_item(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    all_saved(page)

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
    all_saved(page)
    held, start = hold(page, "**/items?*start=50*"), datetime.now(timezone.utc)
    for seconds in range(2):
        page.clock.set_fixed_time(start + timedelta(seconds=seconds))
        page.keyboard.press("y")
    wait_until_held(page, held, 1)
    held[0].continue_()
    heading(page, 51, 51)
    page.keyboard.press("y")

    expect(page.locator("#live")).to_contain_text("your repeated answer was ignored")
    all_saved(page)
    assert 50 not in app.decisions(request)


def test_typing_does_not_confirm_the_dialog(app: LocalApp, page: Page) -> None:
    request = app.review(texts(1))
    save_decisions(app, request, {0: True})
    app.open(page, request)
    all_saved(page)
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
    all_saved(page)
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


def test_a_decision_during_the_first_load_goes_on_to_the_next_item(app: LocalApp, page: Page) -> None:
    progress, items = hold(page, "**/progress?*"), hold(page, "**/items?*")
    page.goto(f"{app.link(app.review(texts(4))).url}&item=1")
    wait_until_held(page, progress, 1)
    page.get_by_role("button", name="Approve").click()
    wait_until_held(page, items, 1)
    with page.expect_request_finished(lambda request: "/progress?" in request.url):
        progress[0].continue_()
    page.wait_for_timeout(100)  # Nothing shows that the page has read the reply.
    items[0].continue_()

    heading(page, 2, 4)


def test_key_presses_share_the_request_for_missing_items(app: LocalApp, page: Page) -> None:
    items = hold(page, "**/items?*")
    page.goto(f"{app.link(app.review(texts(9))).url}&item=1")
    wait_until_held(page, items, 1)
    for _ in range(5):
        page.keyboard.press("j")
    page.wait_for_timeout(300)  # More requests would have started by now.
    assert len(items) == 1

    items[0].continue_()
    heading(page, 6, 9)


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
        all_saved(page)
        page.keyboard.press("1")
        check_accessible(page)
        page.keyboard.press("?")
        assert not accessibility_faults(page)
        page.keyboard.press("Escape")
    for url in (f"{app.link(choices).url}&page=2", app.link(closed).url):
        page.goto(url)
        check_accessible(page)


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
    all_saved(page)
    page.keyboard.type(keys)
    heading(page, 2, 2)
    all_saved(page)

    assert app.decisions(request) == {0: decision}
