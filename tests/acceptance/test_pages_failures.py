"""Answers that can't be saved, in the browser. The page keeps them, so they can be sent again."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from flyte.io import File
from playwright.sync_api import Browser, Page, expect

from tests.support.browser import accepted, add_comment, check_accessible, hold, send, wait_until_held, watched_page
from tests.support.proxies import Fault, FaultProxy, fault_proxy, matching
from tests.support.sites import LocalApp, local_app
from tests.support.stores import RunningStore, use_env

pytestmark = pytest.mark.slow


@pytest.fixture
def small_app(tmp_path: Path) -> Iterator[LocalApp]:
    """An app that only accepts short answers."""
    with local_app(str(tmp_path / "strict"), max_body_bytes=2000) as opened:
        yield opened


def test_an_answer_that_is_too_large_is_not_sent(small_app: LocalApp, browser: Browser) -> None:
    request = small_app.ask(str)
    with watched_page(browser, small_app.endpoint) as watched:
        small_app.open(watched.page, request)
        watched.page.locator("#value").fill("é" * 1000)
        send(watched.page)
        expect(watched.page.get_by_role("status")).to_contain_text("too large to send")
        assert watched.sent("POST", "/submit") == 0
        check_accessible(watched.page)

        watched.page.locator("#value").fill("short")
        send(watched.page)
        expect(accepted(watched.page)).to_be_visible()
    assert small_app.value(request) == "short"


@pytest.fixture
def proxy(s3_server: RunningStore) -> Iterator[FaultProxy]:
    """A proxy for the S3-compatible store."""
    with fault_proxy(s3_server.port) as running, use_env(running.environment(s3_server)):
        yield running


def test_send_again_after_an_outage_of_the_store(browser: Browser, proxy: FaultProxy, s3_server: RunningStore) -> None:
    with local_app(s3_server.fresh()) as app, watched_page(browser, app.endpoint) as watched:
        page, request = watched.page, app.ask(str)
        text = "\n  what I typed,\nand more 🎉 </textarea>"
        app.open(page, request)
        page.locator("#value").fill(text)
        add_comment(page, "why")
        proxy.down()
        send(page)

        expect(page.get_by_text("Error 503")).to_be_visible()
        expect(page.get_by_role("alert")).to_contain_text("Your answer may not have arrived.")
        expect(page.locator("#value")).to_have_value(text)
        check_accessible(page)

        proxy.up()
        page.get_by_role("button", name="Send again").click()
        expect(accepted(page)).to_be_visible()
        assert app.value(request) == text
        assert watched.sent("POST", "/submit") == 2


def test_files_are_asked_for_again_after_an_outage(
    browser: Browser, proxy: FaultProxy, s3_server: RunningStore
) -> None:
    with local_app(s3_server.fresh()) as app, watched_page(browser, app.endpoint, java_script_enabled=False) as watched:
        page, request = watched.page, app.ask(list[File])
        app.open(page, request)
        page.set_input_files("input[type=file]", {"name": "receipt.txt", "mimeType": "text/plain", "buffer": b"5"})
        proxy.fail(matching("GET", "/responses/"), Fault.status(403), times=100)
        send(page)

        expect(page.get_by_text("Error 503")).to_be_visible()
        expect(page.locator("main")).to_contain_text("receipt.txt")


def test_the_page_still_says_that_an_answer_was_not_sent_when_the_app_is_back(app: LocalApp, browser: Browser) -> None:
    with browser.new_context() as context:
        page = context.new_page()
        app.open(page, app.ask())
        app.stop()
        page.get_by_role("button", name="Approve").click()
        expect(page.locator("#live")).to_contain_text("wasn’t sent")
        page.evaluate("connection.recheck()")
        app.restart()
        page.evaluate("connection.recheck()")
        expect(page.locator("#live")).to_contain_text("wasn’t sent")
        page.get_by_role("button", name="Send again").click()
        expect(accepted(page)).to_be_visible()


def test_an_answer_can_be_sent_again_after_the_browser_was_stopped(app: LocalApp, page: Page) -> None:
    app.open(page, app.ask())
    browser, held = page.context.new_cdp_session(page), hold(page, "**/submit?*")
    page.get_by_role("button", name="Approve").click(no_wait_after=True)
    wait_until_held(page, held, 1)
    browser.send("Page.stopLoading")
    expect(page.locator("#live")).to_contain_text("may not have arrived")
    page.unroute("**/submit?*")
    page.get_by_role("button", name="Approve").click()
    expect(accepted(page)).to_be_visible()


def test_what_is_typed_after_sending_is_not_sent(app: LocalApp, page: Page) -> None:
    request = app.ask(int, prompt="A long prompt.\n\n" * 100)
    app.open(page, request)
    page.evaluate("connection.stop(), connection.schedule()")
    held = hold(page, "**/state?*")
    page.locator("#value").fill("5")
    page.keyboard.press("Enter")
    wait_until_held(page, held, 1)
    page.keyboard.type("00")
    held[0].continue_()

    expect(page.get_by_text("the form has changed")).to_be_in_viewport()
    assert app.is_open(request)
