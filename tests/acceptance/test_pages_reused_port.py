"""After the app has ended, another program on its port gets no token and no answer."""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import httpx
import pytest
from playwright.sync_api import Browser, Page, expect

from flyteplugins.hitl import show
from tests.support.browser import accepted, send
from tests.support.files import wav
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow


@contextmanager
def stranger(port: int, reply: bytes, *headers: tuple[str, str]) -> Iterator[list[str]]:
    """Runs a server on the app's port that records all requests, and replies to each with success."""
    calls: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            size = int(self.headers.get("content-length") or 0)
            calls.append(f"{self.command} {self.path} {self.headers} {self.rfile.read(size).decode()}")
            self.send_response(200)
            for header in (("content-type", "application/json"), *headers):
                self.send_header(*header)
            self.end_headers()
            self.wfile.write(reply)

        do_POST = do_GET

        def log_message(self, *_: Any) -> None:
            pass

    server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05})
    thread.start()
    try:
        yield calls
    finally:
        server.shutdown()
        server.server_close()
        thread.join()


def a_form(app: LocalApp, page: Page) -> Callable[[], None]:
    app.open(page, app.ask(str))
    page.locator("#value").fill("for the app alone")
    return lambda: send(page)


def a_review(app: LocalApp, page: Page) -> Callable[[], None]:
    app.open(page, app.review(["one", "two"], bool))
    expect(page.locator(".review-saved")).to_have_text("All saved")

    def decide() -> None:
        page.keyboard.press("y")
        expect(page.locator(".review-saved")).to_have_text("Offline: 1 on this device")

    return decide


def a_form_from_the_inbox(app: LocalApp, page: Page) -> Callable[[], None]:
    request = app.ask(str)
    inbox_key = app.inbox_key(request)
    page.goto(f"{app.link(request).url}&inbox={inbox_key}")
    return page.get_by_text("Answer later").click


@pytest.mark.parametrize("opened", [a_form, a_form_from_the_inbox, a_review])
def test_another_program_on_the_same_port_gets_no_token(
    opened: Callable[[LocalApp, Page], Callable[[], None]], app: LocalApp, browser: Browser
) -> None:
    context = browser.new_context()
    page = context.new_page()
    answer = opened(app, page)
    keys = [value for name, value in parse_qsl(urlsplit(page.url).query) if name != "item"]
    assert keys
    with page.expect_response("**/state?*") as checked:
        page.evaluate("connection.check()")
    replayed = httpx.get(checked.value.url).content  # Chromium doesn't keep a reply that was read as a stream.
    app.stop()
    with stranger(app.port, replayed) as calls:
        expect(page.locator("#live")).to_contain_text("can’t be reached", timeout=10_000)
        answer()
        expect(page.locator("#live")).to_contain_text("be reached")
        before = len(calls)
        # Longer than the interval between two checks of the page.
        page.wait_for_timeout(4500)
        assert len(calls) == before
        page.reload()
    context.close()
    assert calls
    assert not [call for call in calls if any(key in call for key in (*keys, "for the app alone"))]


def test_a_program_that_keeps_the_connection_until_a_restart_gets_no_token(app: LocalApp, browser: Browser) -> None:
    calls: list[str] = []

    class Relay(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            body, reply = self.rfile.read(int(self.headers.get("content-length") or 0)), b"{}"
            calls.append(f"{self.path} {body.decode()}")
            with suppress(httpx.ConnectError):
                reply = httpx.request(self.command, app.endpoint + self.path, content=body).content
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(reply), reply))

        do_POST = do_GET

    def keep_one_connection(listener: socket.socket) -> None:
        with listener:
            client, address = listener.accept()
        with client, suppress(ConnectionError):
            Relay(client, address, None)  # type: ignore[arg-type]

    with browser.new_context() as context:
        page, question = context.new_page(), app.ask(str)
        app.open(page, question)
        page.locator("#value").fill("for the app alone")
        app.stop()
        # Without `reuse_port`, the app would notice the connection on Linux, and use another port.
        listener = socket.create_server(("127.0.0.1", app.port), reuse_port=True)
        threading.Thread(target=keep_one_connection, args=(listener,), daemon=True).start()
        while not calls:
            page.evaluate("connection.recheck()")
        app.restart_behind_tunnel()  # Otherwise, it would notice the connection, and use another port.
        page.evaluate("connection.recheck()")
        send(page)
        expect(accepted(page)).to_be_visible()
    assert not [call for call in calls if question.token in call]
    assert question.wait() == "for the app alone"


def test_another_program_cannot_change_later_requests(app: LocalApp, browser: Browser) -> None:
    """Chromium would keep this reply as a compression dictionary, and send its ID with every request."""
    headers = [("cache-control", "max-age=86400"), ("use-as-dictionary", 'match="/*", id="planted"')]
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(app.link(app.ask()).url)
        app.stop()
        with stranger(app.port, b"{}", *headers) as calls:
            page.evaluate("connection.recheck()")
            page.wait_for_timeout(300)  # Chromium stores it in the background.
            page.goto(f"{app.endpoint}/later")
    assert [call for call in calls if "/later" in call]
    assert not [call for call in calls if "dictionary" in call.lower()]


def test_the_link_in_an_error_keeps_the_address(app: LocalApp, browser: Browser) -> None:
    """Firefox would reload the new address for a thumbnail, even after another user has taken the port."""
    with browser.new_page() as page:
        app.open(page, app.ask(dict[str, Any]))
        page.locator("#value").fill("{")
        page.get_by_role("button", name="Send answer").click()
        page.locator("#problems a").click()

        expect(page.locator("#value")).to_be_focused()
        assert "#" not in page.url


def test_a_page_does_not_read_an_endless_reply_to_its_check(app: LocalApp, browser: Browser) -> None:
    """It could crash the tab. The next space would then reload it, and send the token."""
    with browser.new_page() as page:
        app.open(page, app.ask(str))

        error = page.evaluate("""() => {
          let chunks = 0;
          const pull = (stream) => (++chunks < 1000 ? stream.enqueue(new Uint8Array(1000).fill(32)) : stream.close());
          connection.fetch = async () => new Response(new ReadableStream({ pull }));
          return connection.check().catch(({ message }) => message);
        }""")

    assert error == "The reply is too long."


def test_the_link_to_the_outcome_waits_for_a_proof(app: LocalApp, browser: Browser) -> None:
    with browser.new_page() as page:
        app.open(page, app.ask(str))
        app.stop()
        page.wait_for_url(lambda url: "token" not in url)
        page.evaluate("showNotice('Closed.', linkToOutcome())")

        with stranger(app.port, b"{}") as calls:
            page.get_by_role("link", name="See the outcome").click()
            expect(page.locator("#live")).to_contain_text("can’t be reached")

    assert all("/state?" in call for call in calls)


def test_the_icon_of_a_page_needs_no_request(app: LocalApp, page: Page) -> None:
    """Browsers may load it again after the script has ended, and would keep a stranger's redirect in their cache."""
    app.open(page, app.ask())
    icon = page.locator("link[rel=icon]")

    assert str(icon.get_attribute("href")).startswith("data:")
    icon.evaluate("link => Object.assign(new Image(), { src: link.href }).decode()")


def test_the_list_of_a_review_waits_for_a_proof(app: LocalApp, browser: Browser) -> None:
    link = app.link(app.review(["one"], bool))
    body = {"request_id": link.request_id, "token": link.token, "decisions": [{"items": [0], "value": True}]}
    httpx.post(f"{link.endpoint}/review/progress", json=body, timeout=60).raise_for_status()
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(f"{link.url}&page=1")
        app.stop()
        with stranger(app.port, b"{}") as calls:
            page.locator("#review-send").click()
            expect(page.locator("#live")).to_contain_text("wasn’t sent")
    assert not [call for call in calls if link.token in call]


def test_the_links_of_an_old_outcome_page_wait_for_a_proof(app: LocalApp, browser: Browser) -> None:
    request = app.ask()
    app.answer(request, True)
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(f"{app.link(request).url}&inbox={app.inbox_key(request)}")
        with page.expect_navigation():
            page.get_by_role("link", name="Next question").click()
        page.goto(f"{app.link(request).url}&inbox={app.inbox_key(request)}")
        app.stop()
        with stranger(app.port, b"{}") as calls:
            page.get_by_role("link", name="Next question").click()
            expect(page.locator("#live")).to_contain_text("can’t be reached")
    assert not [call for call in calls if "inbox=" in call]


def test_a_recording_plays_without_asking_the_port_again(app: LocalApp, browser: Browser) -> None:
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(app.link(app.ask(show=show.Audio(wav(60)))).url)
        player = page.locator("audio[src^='blob:']")
        expect(player).to_have_js_property("duration", 60)
        app.stop()
        with stranger(app.port, b"{}") as calls:
            player.evaluate("player => player.load()")
            expect(player).to_have_js_property("duration", 60)
    assert not [call for call in calls if "/attachment/" in call]


def test_a_page_rejects_the_proof_of_another_machine(
    app: LocalApp, browser: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    with browser.new_context() as context:
        page = context.new_page()
        submit = a_form(app, page)
        monkeypatch.setattr("platform.node", lambda: "another machine")
        submit()

        expect(page.locator("#live")).to_contain_text("wasn’t sent")


def test_a_page_says_that_its_attachments_have_expired(app: LocalApp, browser: Browser) -> None:
    with browser.new_context() as context:
        page = context.new_page()
        page.goto(app.link(app.ask(show=show.Audio(wav()))).url)
        app.stop()
        app.restart()
        page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")

        expect(page.locator("#live")).to_contain_text("reload the page")
