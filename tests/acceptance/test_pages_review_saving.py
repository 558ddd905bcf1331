"""A review saves its decisions in the right order, despite outages, reloads and other tabs."""

from __future__ import annotations

import json

import pytest
from playwright.sync_api import Browser, Page, Route, expect

from tests.acceptance.reviews import INVOICES, Invoice, all_saved, confirm, heading, save_decisions, texts
from tests.support.browser import (
    Watched,
    accepted,
    hold,
    wait_until_held,
)
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow


def test_decisions_made_offline_are_sent_by_the_next_tab(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(12))
    context = browser.new_context()
    page = context.new_page()
    app.open(page, request)
    all_saved(page)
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
    all_saved(page)
    assert app.decisions(request) == {0: True, 1: False}
    context.close()


def test_an_unsaved_decision_never_overwrites_a_correction_in_another_window(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(3))
    with browser.new_context() as context:
        first, second = context.new_page(), context.new_page()
        app.open(first, request)
        all_saved(first)
        held = hold(first, "**/review/progress*")
        first.keyboard.press("y")
        wait_until_held(first, held, 1)
        first.keyboard.press("y")
        heading(first, 3, 3)

        second.goto(f"{request.form_url}&item=2")
        all_saved(second)
        second.keyboard.press("n")
        all_saved(second)
        assert app.decisions(request) == {0: True, 1: False}

        first.keyboard.press("y")
        first.route("**/review/progress*", lambda route: route.continue_())
        held[0].continue_()
        all_saved(first)
        assert app.decisions(request) == {0: True, 1: False, 2: True}
        expect(first.get_by_role("button", name="Item 1 Reject")).to_be_visible()


def test_submitting_includes_the_unsaved_correction_of_a_closed_tab(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(1))
    save_decisions(app, request, {0: True})
    with browser.new_context() as context:
        kept, closed = context.new_page(), context.new_page()
        for page in (kept, closed):
            app.open(page, request)
            all_saved(page)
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
            all_saved(page)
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
        all_saved(working)
        idle.route("**/review/progress", lambda route: route.continue_())
        for route in held:
            route.continue_()

        all_saved(idle)
        expect(idle.get_by_label("Total")).to_have_value("7.0")
        expect(idle.locator("#live")).to_be_hidden()
    assert app.decisions(request)[0]["total"] == 7


def test_a_late_reply_does_not_hide_a_correction_by_someone_else(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    all_saved(page)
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
        all_saved(page)
        page.route("**/review/progress*", lambda route: route.fulfill(status=503))
        page.keyboard.press("y")
        heading(page, 2, 3)
        for _ in range(2):
            page.reload()
        assert len(page.evaluate(queues)) == 1

        page.unroute("**/review/progress*")
        page.reload()
        all_saved(page)
        assert app.decisions(request) == {0: True}
        assert page.evaluate(queues) == []


def test_a_correction_never_overtakes_an_unsaved_decision(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    all_saved(page)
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

    all_saved(page)
    assert app.decisions(request) == {0: False, 2: True}
    page.keyboard.press("k")
    expect(page.locator(".review-kept")).to_have_text("Decided: Reject")


def test_a_correction_is_sent_when_the_tab_is_closed(app: LocalApp, page: Page) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    all_saved(page)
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
        all_saved(page)
        page.route("**/state?*", lambda route: route.abort())
        page.keyboard.press("y")
        expect(page.get_by_text("until the app is back")).to_be_visible()
        page.evaluate("Object.defineProperty(document, 'hidden', { value: true })")  # The reviewer has moved on.
        page.unroute("**/state?*")

        all_saved(page)
    assert app.decisions(request) == {0: True}


def test_a_late_reply_does_not_undo_a_decision(app: LocalApp, page: Page) -> None:
    app.open(page, app.review(texts(3)))
    all_saved(page)
    looks = hold(page, "**/progress?*")
    wait_until_held(page, looks, 1)
    read_before = looks[0].fetch()
    page.keyboard.press("y")
    all_saved(page)
    with page.expect_response("**/progress?*"):
        looks[0].fulfill(response=read_before)
    page.wait_for_timeout(200)

    expect(page.locator("#review-decided")).to_have_text("1")


def test_unsaved_decisions_reach_the_review_of_the_next_run(app: LocalApp, page: Page, watched: Watched) -> None:
    first = app.review(texts(3))
    app.open(page, first)
    all_saved(page)
    app.end_run(first)
    page.keyboard.press("y")
    expect(page.locator(".review-saved")).to_have_text("1 not saved")
    expect(page.locator("#live")).to_contain_text("If it’s asked again")
    second = app.review(texts(3))
    app.open(page, second)
    all_saved(page)
    assert app.decisions(second) == {0: True}
    watched.faults.clear()  # The browser logs the 409.


def test_an_old_tab_does_not_bring_back_a_decision_that_was_corrected(app: LocalApp, browser: Browser) -> None:
    first = app.review(texts(3))
    with browser.new_context() as context:
        old, new = context.new_page(), context.new_page()
        app.open(old, first)
        all_saved(old)
        old.route("**/review/progress", lambda route: route.fulfill(status=503))
        old.keyboard.press("y")
        expect(old.locator(".review-saved")).to_contain_text("Offline")
        storage = old.evaluate("({ ...localStorage })")
        app.end_run(first)
        second = app.review(texts(3))
        new.goto(f"{app.link(second).url}&item=1")
        all_saved(new)
        new.keyboard.press("n")
        all_saved(new)
        app.end_run(second)
        old.evaluate("dispatchEvent(new Event('pagehide'))")
        old.close()
        new.evaluate("old => Object.assign(localStorage, old)", storage)  # As after a full disk.

        third = app.review(texts(3))
        app.open(new, third)

        all_saved(new)
        assert app.decisions(third) == {0: False}


def test_a_reviewer_is_told_if_the_browser_cannot_store_decisions(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(3))
    app.open(page, request)
    all_saved(page)
    page.evaluate("""() => {
      for (let size = 2 ** 22; size >= 1; size /= 2) try { localStorage[size] = "x".repeat(size); } catch {}
    }""")
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    page.keyboard.press("y")
    expect(page.locator(".review-saved")).to_contain_text("keep this page open")

    page.unroute("**/review/progress")

    all_saved(page)
    assert app.decisions(request) == {0: True}
    page.evaluate("localStorage.clear()")
    watched.faults.clear()  # The browser logs each 503.


def test_a_decision_from_before_a_reload_is_shown_even_if_polls_fail(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    all_saved(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    page.keyboard.press("n")
    expect(page.locator(".review-saved")).to_contain_text("Offline")
    page.route("**/progress?*", lambda route: route.fulfill(status=503))
    page.reload()
    page.unroute("**/review/progress")

    all_saved(page)
    expect(page.locator("#review-decided")).to_have_text("1")
    page.unroute("**/progress?*")
    watched.faults.clear()  # The browser logs each 503.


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

    all_saved(page)
    page.route("**/review/progress", forward)
    for number in range(1, count + 1):
        expect(page.locator("#review-heading")).to_contain_text(f"Item {number} ")
        page.locator("#review-form .button-primary").click()
        if number < count:
            page.get_by_role("button", name="Next", exact=True).click()
    wait_until_held(page, held, 1)
    held[0].continue_()
    all_saved(page)
    return sizes


def test_a_batch_that_is_too_large_is_split(app: LocalApp, page: Page, watched: Watched) -> None:
    request = app.review(texts(3), str, initial=[f"{number} {'a' * 900}" for number in range(3)])
    app.open(page, request)

    assert sent_after_a_hang(page, 3, max_characters=1_800) == [2, 1, 1]
    assert sorted(app.decisions(request)) == [0, 1, 2]
    watched.faults.clear()  # The browser logs the 413.


def test_decisions_with_many_fields_are_sent_separately(app: LocalApp, page: Page) -> None:
    """Otherwise, edited rows could lose their hidden fields."""
    app.open(page, app.review(texts(3), list[int], initial=[[number] * 251 for number in range(3)]))

    assert sent_after_a_hang(page, 3, max_characters=1_000_000) == [1, 1]


def test_old_browser_storage_from_an_outage_does_not_overwrite_a_correction(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(texts(4))
    app.open(page, request)
    all_saved(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    for number in range(1, 4):
        heading(page, number, 4)
        storage = page.evaluate("({ ...localStorage })")  # In the last round, this has two decisions.
        page.keyboard.press("y")
        expect(page.locator(".review-saved")).to_have_text(f"Offline: {number} on this device")
    page.unroute("**/review/progress")
    all_saved(page)
    save_decisions(app, request, {1: False})

    page.evaluate("old => Object.assign(localStorage, old)", storage)
    page.reload()

    all_saved(page)
    assert app.decisions(request) == {0: True, 1: False, 2: True}
    watched.faults.clear()  # The browser logs each 503.


def test_a_decision_that_is_sent_again_does_not_hide_those_of_others(app: LocalApp, page: Page) -> None:
    request = app.review(texts(2))
    app.open(page, request)
    all_saved(page)
    held = hold(page, "**/review/progress")
    page.keyboard.press("y")
    wait_until_held(page, held, 1)
    storage = page.evaluate("({ ...localStorage })")
    held[0].continue_()
    page.unroute("**/review/progress")
    all_saved(page)
    page.evaluate("old => Object.assign(localStorage, old)", storage)
    page.reload()
    all_saved(page)

    save_decisions(app, request, {1: True})

    page.locator("#review-send").click()
    expect(page.get_by_role("dialog")).to_contain_text("Someone else")


def test_one_invalid_decision_does_not_discard_others_from_an_outage(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(INVOICES, Invoice, initial=INVOICES)
    app.open(page, request)
    all_saved(page)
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
    all_saved(page)
    assert {number: each["total"] for number, each in app.decisions(request).items()} == {0: 1, 1: 2, 3: 4}
    watched.faults.clear()  # The browser logs each error.


def test_an_invalid_correction_does_not_discard_the_decision_before_it(
    app: LocalApp, page: Page, watched: Watched
) -> None:
    request = app.review(INVOICES[:1], Invoice, initial=INVOICES[:1])
    app.open(page, request)
    all_saved(page)
    page.route("**/review/progress", lambda route: route.fulfill(status=503))
    for total in ("5", "7 EUR"):
        page.get_by_label("Total").fill(total)
        page.get_by_role("button", name="Save and continue").click()
        expect(page.locator("#review-send")).to_be_focused()

    page.unroute("**/review/progress")

    expect(page.locator("#live")).to_contain_text("Item 1 wasn’t saved")
    all_saved(page)
    assert app.decisions(request)[0]["total"] == 5
    watched.faults.clear()  # The browser logs each error.


def test_a_correction_counts_after_the_browser_has_gone_back_in_time(app: LocalApp, browser: Browser) -> None:
    request = app.review(texts(2))
    with browser.new_context() as context:
        fast = context.new_page()
        fast.add_init_script("{ const { now } = Date; Date.now = () => now() + 300_000; }")
        app.open(fast, request)
        all_saved(fast)
        fast.keyboard.press("y")
        all_saved(fast)
        fast.evaluate("localStorage['hitl-device'] = localStorage['hitl-device'].replace(/ .*/, ' 1')")
        fast.close()
        page = context.new_page()
        page.goto(f"{request.form_url}&item=1")
        all_saved(page)

        page.keyboard.press("n")

        all_saved(page)
    assert app.decisions(request) == {0: False}
