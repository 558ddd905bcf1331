"""Submitting decisions by mouse and keyboard."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from tests.support.browser import accepted, tab_to, watched_page
from tests.support.proxies import Fault, fault_proxy, matching
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow


def click_twice(page: Page, name: str) -> None:
    box = page.get_by_role("button", name=name).bounding_box()
    assert box is not None
    page.mouse.dblclick(box["x"] + 5, box["y"] + 5, delay=40)


def press_twice(page: Page, name: str) -> None:
    page.get_by_role("button", name=name).focus()
    page.keyboard.press("Enter", delay=40)
    page.keyboard.press("Enter", delay=40)


@pytest.mark.parametrize("impatient", [click_twice, press_twice])
def test_a_double_click_sends_one_answer(
    impatient: Callable[[Page, str], None], app: LocalApp, browser: Browser
) -> None:
    request = app.ask(bool)
    with fault_proxy(app.port) as proxy:
        proxy.fail(matching("POST"), Fault.delay(0.7), times=2)
        link = app.link(request).at(f"http://127.0.0.1:{proxy.port}")
        with watched_page(browser, link.endpoint) as watched:
            watched.page.goto(link.url)
            impatient(watched.page, "Approve")
            expect(accepted(watched.page)).to_be_visible()
    assert app.value(request) is True
    # The browser doesn't report a request that the next one cancels.
    assert [method for method, _ in proxy.requests].count("POST") == 1


def test_going_back_shows_the_accepted_answer(app: LocalApp, page: Page) -> None:
    request = app.ask(bool)
    page.goto(app.endpoint)
    app.open(page, request)
    page.get_by_role("button", name="Approve").click()
    expect(accepted(page)).to_be_visible()
    page.go_back()

    expect(accepted(page)).to_be_visible()
    expect(page.get_by_role("button", name="Reject")).to_have_count(0)


def is_focus_visible(target: Locator) -> bool:
    """Returns whether the focus is visible."""
    return bool(target.evaluate("element => getComputedStyle(element).outlineStyle !== 'none'"))


def test_decide_by_keyboard(app: LocalApp, page: Page) -> None:
    request = app.ask(bool, prompt="Approve? See [this](https://example.org).")
    app.open(page, request)
    target = page.get_by_role("button", name="Approve")
    tab_to(page, target)
    assert is_focus_visible(target)
    page.keyboard.press("Enter")

    expect(accepted(page)).to_be_visible()
    assert app.value(request) is True


def test_enter_in_the_comment_does_not_submit(app: LocalApp, page: Page) -> None:
    request = app.ask(bool)
    app.open(page, request)
    tab_to(page, page.locator("summary"))
    page.keyboard.press("Enter")
    tab_to(page, page.locator("#comment"))
    page.keyboard.type("one")
    page.keyboard.press("Enter")
    page.keyboard.type("two")

    expect(page.locator("#comment")).to_have_value("one\ntwo")
    assert app.is_open(request)
    tab_to(page, page.get_by_role("button", name="Reject"))
    page.keyboard.press("Enter")
    expect(accepted(page)).to_be_visible()
    response = app.outcome(request)
    assert response is not None
    assert (response.value, response.comment) == (False, "one\ntwo")
