"""Submitting decisions by mouse and keyboard."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from flyteplugins.hitl._events.answers import Check, Submission
from flyteplugins.hitl._events.links import Credentials
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.records import Request, Response
from tests.support.browser import accepted, tab_to, watched_page
from tests.support.sites import LocalApp, local_app

pytestmark = pytest.mark.slow


class SlowService(Service):
    """Accepts answers slowly, and counts them."""

    sent = 0

    async def answer(self, request: Request, proof: Credentials, submission: Submission) -> Response | Check:
        self.sent += 1
        await asyncio.sleep(0.7)
        return await super().answer(request, proof, submission)


@pytest.fixture
def slow_app(tmp_path: Path) -> Iterator[LocalApp]:
    """An app that accepts answers slowly."""
    with local_app(str(tmp_path / "slow"), SlowService) as opened:
        yield opened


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
    impatient: Callable[[Page, str], None], slow_app: LocalApp, browser: Browser
) -> None:
    request = slow_app.ask(bool)
    with watched_page(browser, slow_app.endpoint) as watched:
        slow_app.open(watched.page, request)
        impatient(watched.page, "Approve")

        expect(accepted(watched.page)).to_be_visible()
    assert slow_app.value(request) is True
    assert isinstance(slow_app.service, SlowService)
    # The browser doesn't report a request that the next one cancels.
    assert slow_app.service.sent == 1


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
