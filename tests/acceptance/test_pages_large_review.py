"""A review of 10,000 items in the browser."""

from __future__ import annotations

import pytest
from playwright.sync_api import Browser, Route, expect

from tests.support.browser import accepted, watched_page
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow

COUNT = 10_000
BY_KEY = 300

# Decides as soon as the next item is shown.
_DECIDE = """
async (count) => {
  const heading = document.getElementById("review-heading");
  for (let each = 0; each < count; each += 1) {
    const before = heading.textContent;
    document.body.dispatchEvent(new KeyboardEvent("keydown", { key: each % 3 ? "1" : "2", bubbles: true }));
    while (heading.textContent === before) await new Promise((resolve) => setTimeout(resolve));
  }
}
"""


def test_review_10_000_items(browser: Browser, app: LocalApp) -> None:
    request = app.review([f"Caption {number}" for number in range(COUNT)], key=lambda item: "all")
    with watched_page(browser, app.endpoint) as watched:
        page = watched.page
        decided, saved = page.locator("#review-decided"), page.locator(".review-saved")
        app.open(page, request)
        expect(saved).to_have_text("All saved")
        page.evaluate(_DECIDE, BY_KEY)
        expect(decided).to_have_text(f"{BY_KEY:,}")
        expect(saved).to_have_text("All saved", timeout=30_000)
        page.locator("#review-scroll").evaluate("each => { each.scrollTop = each.scrollHeight }")
        expect(page.locator(".review-entry").last).to_contain_text(f"{COUNT:,}")
        page.get_by_role("button", name="Previous").click()
        sizes: list[int] = []
        page.on("request", lambda sent: sizes.append(len(sent.post_data or "")))
        page.keyboard.press("a")
        held: list[Route] = []
        page.route("**/review/progress", lambda route: held.append(route), times=1)
        with page.expect_request("**/review/progress"):
            page.get_by_role("dialog").get_by_role("button", name="Apply").click()
        expect(decided).to_have_text(f"{COUNT:,}", timeout=30_000)
        warns = page.evaluate("!dispatchEvent(new Event('beforeunload', { cancelable: true }))")
        assert warns, "leaving would save only a part of the change"
        held[0].continue_()
        expect(saved).to_have_text("All saved", timeout=60_000)
        assert max(sizes) < 64_000, "a request needs a temporary file in the app"
        assert page.evaluate("document.querySelectorAll('*').length") < 500, "the page renders invisible items"
        page.reload()
        expect(decided).to_have_text(f"{COUNT:,}")
        expect(saved).to_have_text("All saved")
        page.get_by_role("button", name="Submit").click()
        page.get_by_role("dialog").get_by_role("button", name="Submit").click()
        expect(accepted(page)).to_be_visible(timeout=60_000)
        assert watched.sent("GET", f"/review/{request.request_id}/items") < 30, "the page loads items several times"
        assert watched.sent("POST", "/review/progress") < 120, "the page doesn't send decisions in batches"

    value = app.value(request)
    assert value[:BY_KEY] == [bool(number % 3) for number in range(BY_KEY)]
    assert len(value) == COUNT
    assert set(value[BY_KEY:]) == {value[BY_KEY - 1]}
