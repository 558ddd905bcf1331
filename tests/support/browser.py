"""Use pages in Chromium, and check what they do."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from axe_playwright_python.base import AXE_SCRIPT, AxeResults
from playwright.sync_api import (
    Browser,
    ConsoleMessage,
    Dialog,
    Locator,
    Page,
    Request,
    Route,
    expect,
    sync_playwright,
)

_FLAGS = (
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)

# Pages load in milliseconds, but the machine may be busy.
_TIMEOUT_MS = 20_000
expect.set_options(timeout=_TIMEOUT_MS)


@contextmanager
def running_browser() -> Iterator[Browser]:
    """Runs the system's Chromium, or else the one that Playwright installs.

    Playwright runs an event loop in this thread. So call `asyncio.run` in another thread.
    """
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=_system_browser(), args=_FLAGS)
        try:
            yield browser
        finally:
            browser.close()


def browser_path() -> str:
    """Returns the path of that browser."""
    if found := _system_browser():
        return found
    with sync_playwright() as playwright:
        return playwright.chromium.executable_path


def _system_browser() -> str | None:
    names = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
    return next(filter(None, map(shutil.which, names)), None)


@dataclass
class Watched:
    """A page that records its errors.

    Attributes:
        page: The page.
        host: The only host and port that it may use.
        faults: Everything that it did but shouldn't have, such as script errors and requests to other hosts.
        requests: The method and path of each request.
    """

    page: Page
    host: str
    faults: list[str] = field(default_factory=list)
    requests: list[tuple[str, str]] = field(default_factory=list)

    def sent(self, method: str, path: str) -> int:
        """Returns how often the page sent this request."""
        return self.requests.count((method, path))

    def _on_request(self, request: Request) -> None:
        parts = urlsplit(request.url.removeprefix("blob:"))
        self.requests.append((request.method, parts.path))
        if parts.netloc != self.host:
            self.faults.append(f"request to another host: {request.url}")

    def _on_console(self, message: ConsoleMessage) -> None:
        # Chromium also logs the status of the page itself, which is fine.
        is_status = message.location.get("url") == self.page.url and "responded with a status of" in message.text
        if message.type in ("error", "warning") and not is_status:
            self.faults.append(f"console {message.type}: {message.text}")

    def _on_dialog(self, dialog: Dialog) -> None:
        self.faults.append(f"dialog: {dialog.message}")
        if dialog.type == "beforeunload":
            dialog.accept()  # The test wants to leave the page.
        else:
            dialog.dismiss()


@contextmanager
def watched_page(browser: Browser, endpoint: str, **options: Any) -> Iterator[Watched]:
    """Opens a page in a new profile, and checks at the end that it had no faults.

    Args:
        browser: The browser.
        endpoint: The app. The page may not use other hosts.
        options: Options of Playwright's `new_context`, such as `java_script_enabled=False`.
    """
    context = browser.new_context(**options)
    context.set_default_timeout(_TIMEOUT_MS)
    page = context.new_page()
    watched = Watched(page=page, host=urlsplit(endpoint).netloc)
    context.on("request", watched._on_request)
    context.on("console", watched._on_console)
    context.on("weberror", lambda error: watched.faults.append(f"script error: {error.error}"))
    page.on("dialog", watched._on_dialog)
    page.on("popup", lambda popup: watched.faults.append(f"popup: {popup.url}"))
    try:
        yield watched
    finally:
        context.close()
    assert not watched.faults, "\n".join(watched.faults)


def accessibility_faults(page: Page) -> str:
    """Returns the report of axe, or "" if it finds nothing."""
    # `Axe.run` would load the script each time, and also transfer the results of all rules that pass.
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    violations = page.evaluate("axe.run({resultTypes: ['violations']}).then(results => results.violations)")
    return str(AxeResults({"violations": violations}).generate_report()) if violations else ""


def check_accessible(page: Page) -> None:
    """Checks accessibility in both themes, and that a narrow page doesn't scroll sideways.

    WCAG 1.4.10 requires a width of 320 pixels, which is 1280 pixels at 400% zoom.
    """
    page.emulate_media(color_scheme="light")
    found = accessibility_faults(page)
    page.emulate_media(color_scheme="dark")
    page.set_viewport_size({"width": 320, "height": 720})
    found += accessibility_faults(page)
    assert not found, found
    assert page.evaluate("document.documentElement.scrollWidth <= document.documentElement.clientWidth")


def hold(page: Page, pattern: str) -> list[Route]:
    """Holds back requests to these URLs, until the test continues them."""
    held: list[Route] = []
    page.route(pattern, lambda route: held.append(route))
    return held


def wait_until_held(page: Page, held: list[Route], number: int) -> None:
    """Waits until this many requests are held back."""
    while len(held) < number:
        page.wait_for_timeout(10)


def send(page: Page) -> None:
    page.get_by_role("button", name="Send answer").click()


def add_comment(page: Page, text: str) -> None:
    page.get_by_text("Add a comment").click()
    page.locator("#comment").fill(text)


def accepted(page: Page) -> Locator:
    return page.get_by_text("Answer accepted")


def tab_to(page: Page, target: Locator) -> None:
    """Presses Tab until an element has the focus."""
    for _ in range(30):
        page.keyboard.press("Tab")
        if target.evaluate("element => element === document.activeElement"):
            return
    raise AssertionError(f"Tab doesn't reach {target}.")


def click_twice(button: Locator, between: Callable[[], object]) -> None:
    """Double-clicks, so slowly that the page can react to the first click."""
    box, session = button.bounding_box(), button.page.context.new_cdp_session(button.page)
    assert box is not None
    now = time.time()
    for count in (1, 2):
        for kind in ("mousePressed", "mouseReleased"):
            place = {"x": box["x"] + 9, "y": box["y"] + 9, "button": "left", "clickCount": count}
            # With its own time, the test doesn't depend on the speed of the machine.
            session.send("Input.dispatchMouseEvent", {"type": kind, "timestamp": now + 0.2 * count, **place})
        between()
