"""Deadlines in the browser."""

from __future__ import annotations

from datetime import datetime, timedelta, timezone

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support.browser import watched_page
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow


def test_deadlines_use_the_time_zone_of_the_browser(app: LocalApp, browser: Browser) -> None:
    request = app.ask(bool, timeout_seconds=3 * 24 * 3600)
    assert request.deadline is not None
    with watched_page(browser, app.endpoint, timezone_id="Asia/Kathmandu", locale="en-GB") as watched:
        app.open(watched.page, request)
        shown = watched.page.locator(".deadline time")

        here = request.deadline + timedelta(hours=5, minutes=45)
        expect(shown).to_contain_text(f"{here:%H:%M}")
        expect(shown).to_have_attribute("title", f"{request.deadline.day} {request.deadline:%B %Y, %H:%M} UTC")
        expect(watched.page.locator(".deadline-left")).to_contain_text("in 2 days")


def test_an_open_form_shows_that_its_deadline_has_passed(app: LocalApp, page: Page) -> None:
    request = app.ask(bool, timeout_seconds=3)
    assert request.deadline is not None
    app.open(page, request)
    expect(page.locator(".deadline-left")).to_have_text("deadline passed", timeout=10_000)
    assert datetime.now(timezone.utc) >= request.deadline


@pytest.mark.parametrize(("address", "left"), [("form", ".deadline-left"), ("inbox", ".inbox-deadline time")])
def test_the_time_left_does_not_depend_on_the_clock_of_the_browser(
    app: LocalApp, page: Page, address: str, left: str
) -> None:
    request = app.ask(bool, timeout_seconds=170)
    page.clock.set_system_time(datetime.now(timezone.utc) + timedelta(minutes=5))
    page.goto(app.link(request).url if address == "form" else f"{app.endpoint}/?inbox={app.inbox_key(request)}")
    expect(page.locator(left)).to_have_text("in 2 minutes")
