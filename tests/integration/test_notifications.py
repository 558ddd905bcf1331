"""`notify=`, `remind_after=` and `on_asked=`, with a real mail server and real webhooks."""

from __future__ import annotations

import html
import logging
import os
import re
import sys
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, Literal, TypeVar

import flyte
import httpx
import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import InvalidParameter
from tests.support import cli
from tests.support.receivers import PASSWORD, MailServer, Webhook, running_webhook
from tests.support.scripts import LIMIT_SECONDS, SCRIPTS, running_script
from tests.support.sites import Site, snapshot
from tests.support.stub_servers import silent_server

# Apprise imports this module on Python 3.11 and 3.12.
pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")

T = TypeVar("T")
Ask = Callable[..., hitl.Event[Any]]


@pytest.fixture
def ask(site: Site, monkeypatch: pytest.MonkeyPatch) -> Iterator[Ask]:
    monkeypatch.setenv("FLYTE_HITL_STORE", site.store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", site.url)
    monkeypatch.setenv("FLYTE_HITL_FSYNC", "false")
    events: list[hitl.Event[Any]] = []

    def ask(prompt: str = "Ship it?", data_type: Any = bool, name: str = "", **options: Any) -> hitl.Event[Any]:
        events.append(hitl.new_event(name or uuid.uuid4().hex, data_type, prompt=prompt, **options))
        return events[-1]

    yield ask
    for event in events:
        event.cancel()


@pytest.fixture
def webhook() -> Iterator[Webhook]:
    with running_webhook() as running:
        yield running


def eventually(find: Callable[[], T]) -> T:
    deadline = time.monotonic() + LIMIT_SECONDS
    while not (found := find()):
        assert time.monotonic() < deadline
        time.sleep(0.2)
    return found


def wait_until_shown(site: Site, request_id: str, *texts: str) -> None:
    # Otherwise, the command would remove these variables while another thread sends a message.
    kept = {name: value for name, value in os.environ.items() if name.startswith("FLYTE")}
    eventually(lambda: all(text in cli.hitl("show", request_id, store=site.store, **kept).output for text in texts))


def links_in(message: dict[str, Any]) -> dict[str, str]:
    return dict(re.findall(r"^(.+): (http\S+)$", message["message"], re.MULTILINE))


def test_mail_arrives_once_after_an_outage_and_a_scanner_changes_nothing(ask: Ask, site: Site) -> None:
    server = MailServer()
    server.busy.add("bob@example.org")
    event = ask("Ship **1.4**?", hitl.Approval, notify=f"{server.address}&to=ada@example.org,bob@example.org")
    wait_until_shown(site, event.request_id, "E-Mail message failed. The connection failed")
    eventually(lambda: "The connection failed" in site.client.get(event.form_url).text)
    with server.running():
        wait_until_shown(site, event.request_id, "replied with code 451")
        server.busy.clear()
        wait_until_shown(site, event.request_id, "E-Mail message sent")

    assert [each["To"] for each in server.messages] == ["ada@example.org", "bob@example.org"]
    body = server.messages[0].get_body(["html"]).get_content()
    assert "Ship 1.4?" in body
    assert f"{event.deadline:%Y-%m-%d %H:%M} UTC" in body
    assert "only work on the computer" in body
    links = {label: html.unescape(url) for url, label in re.findall('<a href="(.+?)">(.+?)</a>', body)}
    assert list(links) == ["Approve", "Reject", "Open the form"]
    assert re.findall('button-primary"[^>]*>(.+?)<', site.client.get(links["Reject"]).text) == ["Reject"]

    before = snapshot(site)
    for url in links.values():
        assert site.client.head(url).status_code == 200
        for target in re.findall('(?:href|src|action)="(.+?)"', site.client.get(url).text):
            site.client.get(httpx.URL(url).join(html.unescape(target)), follow_redirects=True)
    assert snapshot(site) == before
    assert event.status() == hitl.Status.PENDING


@pytest.mark.parametrize(("choice", "selected"), [("8", "h"), ("0", "b"), ("10", "b"), ("x", "b")])
def test_a_link_selects_its_choice_in_a_list(ask: Ask, site: Site, choice: str, selected: str) -> None:
    event = ask(data_type=Literal["a", "b", "c", "d", "e", "f", "g", "h", "i"], initial="b")

    assert re.findall(r'value="(\w)" selected', site.client.get(f"{event.form_url}&choice={choice}").text) == [selected]


def test_a_batch_only_opens_its_own_questions(ask: Ask, site: Site, webhook: Webhook) -> None:
    others = [ask("For nobody"), ask("For others", notify="unknown://")]
    ask("For now", notify=webhook.address).cancel()
    own = [ask(prompt, notify=webhook.address) for prompt in ("For you", "For you too")]

    (message,) = eventually(lambda: webhook.messages)
    inbox = links_in(message)["Open all 2 questions"]
    assert {*re.findall(r"form/(\w{26})", site.client.get(inbox).text)} == {each.request_id for each in own}
    for event in (*own, others[0]):
        event.cancel()
    closed = site.client.get(f"{inbox}&closed=true&answered={others[0].request_id}").text
    assert {*re.findall(r"form/(\w{26})", closed)} == {each.request_id for each in own}
    assert "form/" not in site.client.get(inbox.replace("/?", "/next?")).headers["location"]


def test_a_question_cannot_inject_markup_or_mentions(ask: Ask, webhook: Webhook) -> None:
    attack = "@here <!here> <at>A</at> [Yes](//e.org) &#64;all"
    addresses = [f"{webhook.address}?format={markup}" for markup in ("text", "markdown", "html")]
    ask(f"`{attack}`\n\nYes: http://e.org\n" + "long " * 5_000, name=attack, labels=(attack, "No"), notify=addresses)

    eventually(lambda: len(webhook.messages) == 3)
    for message in webhook.messages:
        text = f"{message['title']}\n{message['message']}"
        assert not re.search(r"@here|here>|<.?!|<.?at|\[Yes|&#64|\nYes", text)
        assert "choice=2" in text
        assert len(text) < 2_000


def test_failures_are_explained_without_the_address(
    ask: Ask, site: Site, webhook: Webhook, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(event: hitl.Event[bool]) -> None:
        raise ConnectionError(webhook.address)

    caplog.set_level(logging.DEBUG)
    monkeypatch.setenv("HOOK", webhook.address)
    webhook.status = 503
    with running_webhook() as gone, silent_server() as silent:
        gone.status = 404
        urls = f"{silent.replace('http', 'json')} {gone.address} slack://{PASSWORD}"
        event = ask(notify=[urls, flyte.Secret("hook"), flyte.Secret("unset")], on_asked=fail)
        reasons = ("status 503", "status 404", "address is invalid", "UNSET isn't set", "raised ConnectionError")
        wait_until_shown(site, event.request_id, *reasons)
        webhook.status = 200
        wait_until_shown(site, event.request_id, "JSON message sent")
        cli.hitl("answer", event.request_id, "yes", store=site.store)
        assert event.wait() is True

    assert (len(webhook.messages), gone.calls) == (1, 1)
    assert caplog.text.count("status 503") == 1
    assert PASSWORD not in caplog.text
    assert not any(PASSWORD in f"{path}{path.read_text()}" for path in Path(site.store).rglob("*.json"))
    eventually(lambda: "JSON message sent" in site.client.get(event.form_url).text)


def test_a_message_is_retried_if_the_script_removes_a_variable_at_that_moment(
    ask: Ask, webhook: Webhook, monkeypatch: pytest.MonkeyPatch
) -> None:
    read, removed = type(os.environ).__getitem__, list[str]()

    def remove_and_read(environ: Any, name: str) -> Any:
        if name == "TEMPORARY" and "requests/api.py" in "".join(traceback.format_stack()):
            removed.append(name)
            del environ[name]
        return read(environ, name)

    monkeypatch.setenv("TEMPORARY", "1")
    monkeypatch.setattr(type(os.environ), "__getitem__", remove_and_read)
    ask(notify=webhook.address)

    eventually(lambda: webhook.messages)
    assert removed


def test_a_missing_extra_is_explained(ask: Ask, site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "apprise", None)

    wait_until_shown(site, ask(notify="unknown://").request_id, "flyteplugins-hitl[notify]")


def test_settings_and_errors_hide_the_address(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    address = f"slack://{PASSWORD}"
    monkeypatch.setenv("FLYTE_HITL_NOTIFY", address)
    hitl.configure()
    doctor = cli.hitl("doctor", "--json", store=site.store, FLYTE_HITL_NOTIFY=address).output
    assert "FLYTE_HITL_NOTIFY" in doctor
    assert PASSWORD not in f"{doctor} {hitl.env.env_vars}"
    approve = partial(hitl.approve, "Ship it?")
    calls: list[tuple[Any, str]] = [(approve, "notify"), (approve, "on_asked"), (hitl.configure, "notify")]
    for call, name in calls:
        with pytest.raises(InvalidParameter, match=name) as caught:
            call(**{name: {address}})
        assert PASSWORD not in str(caught.value)


def test_the_test_kit_and_an_empty_list_send_nothing(
    ask: Ask, webhook: Webhook, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_NOTIFY", webhook.address)
    called: list[object] = []
    ask(notify=[])
    real = ask(remind_after=0.01, on_asked=called.append)
    with hitl.testing.answers({"review": hitl.testing.left_open()}):
        hitl.new_review(items=["a"], prompt="Fine?", on_asked=called.append)
        eventually(lambda: len(webhook.messages) >= 2)

    assert [real.name in each["title"] for each in webhook.messages] == [True, True]
    assert called == [real]


def test_a_restart_neither_loses_nor_repeats_a_message(site: Site, webhook: Webhook, tmp_path: Path) -> None:
    def attempt(remind_after: str, addresses: str, *shown: str) -> int:
        settings = {"FLYTE_HITL_STORE": site.store, "FLYTE_HITL_ENDPOINT": site.url, "FLYTE_HITL_NOTIFY": addresses}
        with running_script(SCRIPTS / "notifies.py", remind_after, home=tmp_path, environment=settings) as script:
            wait_until_shown(site, script.link().request_id, *shown)
            return script.output.count("called")

    webhook.status = 503
    assert attempt("3000", webhook.address, "status 503", "function ran") == 1
    webhook.status = 200
    assert attempt("3000", webhook.address, "JSON message sent") == 0
    attempt("0.01", webhook.address, "JSON reminder sent")
    # By the time that a new address has had both turns, a repeated message would have arrived.
    attempt("0.01", f"{webhook.address} unknown://", "Apprise reminder failed")

    title = "“approval” is waiting for an answer"
    assert [each["title"] for each in webhook.messages] == [title, f"Reminder: {title}"]


def test_a_tool_call_notifies_without_its_arguments(ask: Ask, site: Site, webhook: Webhook) -> None:
    def cancel_after_reminder(event: hitl.Event[Any]) -> None:
        eventually(lambda: len(webhook.messages) == 2)
        event.cancel("Reminded.")

    @hitl.requires_approval(notify=webhook.address, remind_after=0.1, on_asked=cancel_after_reminder)
    def drop(table: str) -> str:
        """Drop a table."""
        return "Dropped."

    assert "Reminded." in drop("salaries")
    assert "Drop a table." in webhook.messages[0]["message"]
    assert "salaries" not in str(webhook.messages)
    [link] = links_in(webhook.messages[0]).values()
    assert "salaries" in site.client.get(link).text
