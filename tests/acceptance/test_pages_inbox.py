"""The inbox in a real browser: it stays current, and leads through all questions of a script."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

import flyteplugins.hitl as hitl
from tests.support.browser import check_accessible, hold, tab_to, wait_until_held, watched_page
from tests.support.scripts import SCRIPTS, RunningProcess
from tests.support.sites import LocalApp
from tests.support.terminal import terminal_script

pytestmark = pytest.mark.slow


def inbox_url(app: LocalApp) -> str:
    return f"{app.endpoint}/?inbox={app.inbox_key()}"


def test_ten_questions_of_a_script_are_answered_in_one_tab_by_keyboard(
    browser: Browser, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    opened = tmp_path / "opened"
    command = tmp_path / "browser"
    command.write_text(f'#!/bin/sh\necho "$1" > {opened}.new && mv {opened}.new {opened}\n')
    command.chmod(0o755)
    monkeypatch.setenv("BROWSER", str(command))
    monkeypatch.setenv("DISPLAY", ":0")
    monkeypatch.delenv("CI", raising=False)

    def address(script: RunningProcess) -> str:
        script.wait_for(opened.exists, "the browser to open")
        return opened.read_text().strip()

    with terminal_script(SCRIPTS / "ten_questions.py", home=tmp_path / "home") as script:
        start = address(script)
        inbox = httpx.get(start, timeout=60).headers["location"]
        with pytest.raises(httpx.TransportError):  # The address in the list of processes works only once.
            httpx.get(start, timeout=60)
        with watched_page(browser, inbox) as watched:
            page = watched.page
            page.goto(inbox)
            for number in range(1, 11):
                expect(page).to_have_title(f"Question {number}")
                tab_to(page, page.locator("#value"))
                page.keyboard.type(str(number * number))
                page.keyboard.press("Enter")
            expect(page.get_by_text("Your answer to Question 10 was accepted: 100")).to_be_visible()
        script.wait_for_success()
        assert "answers [1, 4, 9, 16, 25, 36, 49, 64, 81, 100]" in script.all_output()


def test_an_answer_disappears_from_other_browsers(browser: Browser, app: LocalApp, page: Page) -> None:
    request = app.ask(name="first")
    app.ask(int, name="second")
    page.goto(inbox_url(app))
    expect(page).to_have_title("(2) Inbox")
    check_accessible(page)
    with watched_page(browser, app.endpoint) as other:
        other.page.goto(inbox_url(app))
        other.page.get_by_role("link", name="First").click()
        other.page.get_by_role("button", name="Approve").click()
        expect(other.page).to_have_title("Second")

    expect(page).to_have_title("(1) Inbox")
    expect(page.get_by_role("link", name="First")).to_have_count(0)
    assert app.value(request) is True


def test_a_question_opens_if_it_arrives_while_the_inbox_loads(app: LocalApp, page: Page) -> None:
    app.ask(name="deploy")
    page.goto(inbox_url(app) + "&wait=true")
    page.get_by_role("link", name="Answer later").click()

    expect(page.get_by_role("heading", name="1 question is waiting")).to_be_visible()
    assert "wait=" not in page.url


def test_a_question_opens_although_its_page_is_slow(app: LocalApp, page: Page) -> None:
    page.goto(inbox_url(app) + "&wait=true")
    held = hold(page, "**/next?*")
    app.ask(name="deploy")
    wait_until_held(page, held, 1)
    page.wait_for_timeout(4500)  # Chromium ignores a repeated navigation for a few seconds.

    assert len(held) == 1
    held[0].continue_()
    expect(page).to_have_title("Deploy")


def test_a_question_opens_after_the_reader_has_stopped_its_page(app: LocalApp, page: Page) -> None:
    page.clock.install()
    page.goto(inbox_url(app) + "&wait=true")
    page.route("**/next?*", lambda route: route.abort("aborted"), times=1)
    with page.expect_event("requestfailed"):
        app.ask(name="deploy")
    page.wait_for_timeout(4500)  # Chromium ignores a repeated navigation for a few seconds.
    page.clock.fast_forward(30_000)

    expect(page).to_have_title("Deploy")


def test_a_new_question_is_shown_and_announced(app: LocalApp, page: Page) -> None:
    # A headless browser has no notifications.
    page.add_init_script("""
        window.announced = [];
        window.Notification = class extends EventTarget {
            static permission = "default";
            static async requestPermission() { this.permission = "granted"; }
            constructor(title, { body }) { super(); announced.push(`${title}: ${body}`); }
        };
        Object.defineProperty(document, "hidden", { get: () => Notification.permission === "granted" });
    """)
    page.goto(inbox_url(app) + "&wait=true")
    expect(page.get_by_role("heading", name="No open questions")).to_be_visible()
    page.get_by_role("button", name="Notify me about new questions").click()
    app.ask(name="deploy", prompt="Deploy **now**?")

    expect(page.get_by_role("link", name="Deploy")).to_be_visible()
    assert page.evaluate("announced") == ["Deploy: Deploy now?"]
    expect(page).to_have_title("(1) Inbox")

    page.evaluate("Notification.permission = 'default'; document.dispatchEvent(new Event('visibilitychange'))")
    expect(page).to_have_title("Deploy")


def test_a_new_question_does_not_interrupt_a_search(app: LocalApp, page: Page) -> None:
    for number in range(10):
        app.ask(name=f"q{number}")
    page.goto(inbox_url(app))
    page.get_by_role("searchbox").press_sequentially("dep")
    app.ask(name="deploy")
    expect(page).to_have_title("(11) Inbox")
    page.keyboard.type("loy\n")

    expect(page.get_by_role("heading")).to_have_text("1 question matches")
    expect(page.get_by_role("searchbox")).to_have_value("deploy")
    page.keyboard.press("Enter")
    page.wait_for_url("**q=deploy*")
    check_accessible(page)


def test_a_validated_answer_leads_to_the_next_question(
    app: LocalApp, page: Page, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", app.store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", app.endpoint)
    event = hitl.new_event("first", bool, validate=lambda _: None, timeout_seconds=120)
    app.ask(name="second")
    with ThreadPoolExecutor(1) as thread:
        thread.submit(event.wait)
        page.goto(inbox_url(app).replace("/?", "/next?"))
        page.get_by_role("button", name="Approve").click()

    expect(page).to_have_title("Second")
    expect(page.get_by_text("Your answer to First was accepted")).to_be_visible()


def test_a_double_click_does_not_answer_the_next_question(app: LocalApp, page: Page) -> None:
    app.ask(name="first", timeout_seconds=600)
    second = app.ask(name="second")
    page.goto(inbox_url(app).replace("/?", "/next?"))
    page.get_by_role("button", name="Approve").click()
    page.wait_for_url(f"**/{second.request_id}*")
    page.get_by_role("button", name="Approve").hover()
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)
    page.get_by_role("button", name="Reject").click()

    expect(page).to_have_title("Inbox")
    assert app.value(second) is False


def test_impatient_clicks_do_not_answer_the_next_question(app: LocalApp, page: Page) -> None:
    app.ask(name="first", timeout_seconds=600)
    second = app.ask(name="second")
    page.goto(inbox_url(app).replace("/?", "/next?"))
    page.evaluate("connection.stop(), connection.schedule()")
    held = hold(page, "**/state?*")
    for seconds in (0, 1):
        page.clock.set_fixed_time(1_000_000 + seconds)
        page.get_by_role("button", name="Approve").click()
    wait_until_held(page, held, 1)
    held[0].continue_()
    page.wait_for_url(f"**/{second.request_id}*")
    page.unroute("**/state?*")
    page.get_by_role("button", name="Approve").click()
    expect(page.locator("#live")).to_contain_text("This is a new question")
    page.clock.set_fixed_time(1_000_010)
    page.get_by_role("button", name="Reject").click()

    expect(page).to_have_title("Inbox")
    assert app.value(second) is False


def test_an_inbox_on_a_cluster_continues_after_its_app_restarts(browser: Browser, app: LocalApp) -> None:
    with browser.new_page() as page:
        page.goto(inbox_url(app).replace("127.0.0.1", "hitl.localhost"))
        app.stop()
        expect(page.get_by_text("Reconnecting")).to_be_visible()
        app.restart()
        app.ask()

        expect(page).to_have_title("(1) Inbox")
