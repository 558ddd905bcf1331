"""The inbox over HTTP: who may open it, what it lists, and how one question leads to the next."""

from __future__ import annotations

import os
import socket
import sys
import uuid
import webbrowser
from collections.abc import Iterator
from pathlib import Path
from queue import Queue
from urllib.parse import urlencode, urlsplit

import httpx
import pytest

import flyteplugins.hitl as hitl
from tests.support.pages import Page
from tests.support.sites import Question, Site, running_site

IDENTITY_HEADER = "X-Signed-In"


@pytest.fixture(scope="module")
def signed_in_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An app behind a proxy that signs people in."""
    folder = tmp_path_factory.mktemp("signed-in")
    with running_site(
        str(folder / "store"), folder, environment={"FLYTE_HITL_IDENTITY_HEADER": IDENTITY_HEADER}
    ) as running:
        yield running


@pytest.fixture
def client(site: Site) -> Iterator[httpx.Client]:
    """A browser without JavaScript."""
    with httpx.Client(base_url=site.url, follow_redirects=True, timeout=60) as client:
        yield client


def ask(site: Site, run: str, *names: str) -> list[Question]:
    """Asks for several decisions in a run, with the earliest deadline first."""
    return [
        site.ask(name=name, run_name=run, timeout_seconds=seconds) for seconds, name in enumerate(names, start=3600)
    ]


def inbox_of(site: Site, link: Question | None = None) -> str:
    """The address of the inbox of a question's run, or of the whole store."""
    return f"/?{urlencode({'inbox': site.inbox_key(link)})}"


def titles(page: Page) -> list[str]:
    """The names of the listed questions."""
    return [name for name in ("First", "Second", "Third", "Other") if f" {name} " in f" {page.text} "]


def test_an_inbox_only_lists_the_questions_of_its_run(site: Site, client: httpx.Client) -> None:
    first, *_ = ask(site, uuid.uuid4().hex, "first", "second")
    ask(site, uuid.uuid4().hex, "other")

    page = Page(client.get(inbox_of(site, first)).text)
    assert "2 questions are waiting" in page.text
    assert titles(page) == ["First", "Second"]
    assert "Other" in Page(client.get(inbox_of(site)).text).text


def test_the_link_to_a_question_opens_no_inbox(site: Site, client: httpx.Client) -> None:
    [link] = ask(site, uuid.uuid4().hex, "first")
    explained = client.get("/")
    assert explained.status_code == 200
    assert "First" not in Page(explained.text).text
    of_run = site.inbox_key(link)
    run_id, all_runs = of_run.partition(".")[0], site.inbox_key().partition(".")[0]
    for key in (
        "",
        all_runs,
        link.token,
        f"{run_id}.{link.token}",
        of_run.replace(run_id, all_runs),
        f"{of_run}x",
        "é",
    ):
        for path in ("/", "/next"):
            assert client.get(path, params={"inbox": key}).status_code == 403, (path, key)


@pytest.mark.parametrize("has_other_inbox", [False, True])
def test_a_link_copied_from_an_inbox_only_opens_its_question(
    site: Site, client: httpx.Client, has_other_inbox: bool
) -> None:
    first, _ = ask(site, uuid.uuid4().hex, "first", "second")
    in_address_bar = str(client.get(inbox_of(site, first).replace("/?", "/next?")).url)
    in_list = next(each for each in Page(client.get(inbox_of(site, first)).text).addresses() if "form/" in each)
    assert "Answer later" in client.get(in_address_bar).text

    client.cookies.clear()
    if has_other_inbox:
        client.get(inbox_of(site, *ask(site, uuid.uuid4().hex, "other")))
    for copied in (in_address_bar, in_list):
        assert "Second" not in client.get(f"/?{urlsplit(copied).query}").text
        assert "inbox=" not in client.get(copied).text
    page = Page(client.get(in_list).text)
    assert page.action is not None
    reply = client.post(page.action, data={**page.fields, "value": "true"})
    assert (reply.status_code, titles(Page(reply.text))) == (200, ["First"])


def test_another_app_lists_a_scripts_questions_with_a_key(
    site: Site, client: httpx.Client, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", site.store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", site.url)
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "299")  # With new settings, the inbox's link is printed again.
    event = hitl.new_event("third", bool, idempotency_key=uuid.uuid4().hex)
    inbox = capsys.readouterr().out.split("All questions of this run: ")[1].split()[0]
    ask(site, "script", "other")

    assert titles(Page(client.get(inbox).text)) == ["Third"]
    event.cancel()


def test_people_who_are_signed_in_see_all_questions(signed_in_site: Site) -> None:
    ask(signed_in_site, uuid.uuid4().hex, "first")
    ask(signed_in_site, uuid.uuid4().hex, "other")

    assert signed_in_site.client.get("/").status_code == 403
    reply = signed_in_site.client.get("/", headers={IDENTITY_HEADER: "ada@example.org"})
    assert titles(Page(reply.text)) == ["First", "Other"]


def test_an_answer_leads_to_the_next_question(site: Site, client: httpx.Client) -> None:
    links = ask(site, uuid.uuid4().hex, "first", "second", "third")
    page = Page(client.get(inbox_of(site, links[0])).text)
    address = next(each for each in page.addresses() if links[0].request_id in each)
    page = Page(client.get(address).text)

    # A rejected answer stays on the question.
    assert page.action is not None
    rejected = client.post(page.action, data={**page.fields, "value": "perhaps"})
    assert rejected.status_code == 422
    page = Page(rejected.text)
    for name, following in (("First", "Second"), ("Second", "Third")):
        assert page.action is not None
        page = Page(client.post(page.action, data={**page.fields, "value": "true"}).text)
        assert f"Your answer to {name} was accepted: Approve" in page.text
        assert page.title == following

    assert page.action is not None
    page = Page(client.post(page.action, data={**page.fields, "value": "false"}).text)
    assert "Your answer to Third was accepted: Reject" in page.text
    assert "No open questions" in page.text
    closed = Page(client.get(inbox_of(site, links[0]) + "&closed=true").text)
    assert closed.text.index("Third Approve? Answered: Reject") < closed.text.index("First Approve? Answered: Approve")


def test_a_question_can_be_answered_later(site: Site, client: httpx.Client) -> None:
    links = ask(site, uuid.uuid4().hex, "first", "second")
    page = Page(client.get(inbox_of(site, links[0]).replace("/?", "/next?")).text)
    titles_seen = []
    while page.title in ("First", "Second"):
        titles_seen.append(page.title)
        later = next(each for each in page.addresses() if "later=" in each)
        page = Page(client.get(later).text)

    assert titles_seen == ["First", "Second"]
    assert titles(page) == ["First", "Second"]


def test_a_long_inbox_has_pages_and_a_search(site: Site, client: httpx.Client) -> None:
    [first, *_] = ask(site, uuid.uuid4().hex, "first", *(f"q{number}" for number in range(26)), "second")
    page = Page(client.get(inbox_of(site, first)).text)
    assert "28 questions are waiting" in page.text
    assert titles(page) == ["First"]

    more = next(each for each in page.addresses() if "after=" in each)
    assert titles(Page(client.get(more).text)) == ["Second"]
    assert "3 more questions are waiting" in Page(client.get(more).text).text
    assert titles(Page(client.get(inbox_of(site, first) + "&q=SECOND+p").text)) == ["Second"]
    assert "No questions match" in Page(client.get(inbox_of(site, first) + "&q=nothing+like+it").text).text


def test_entries_show_their_task_and_can_be_filtered(
    site: Site, client: httpx.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", site.store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", site.url)
    monkeypatch.setenv("FLYTE_INTERNAL_TASK_NAME", "billing.refund")
    event = hitl.new_event("first", bool, prompt="# Refund **$40**?\nThe parcel was lost.")
    monkeypatch.setenv("FLYTE_INTERNAL_TASK_NAME", "reports.send")
    ask(site, "nightly", "other")

    page = Page(client.get(inbox_of(site) + "&task=billing.refund").text)
    assert titles(page) == ["First"]
    assert "First Refund $40? Due" in page.text
    assert page.text.endswith("billing.refund")
    assert titles(Page(client.get(inbox_of(site) + "&run=nightly").text)) == ["Other"]
    event.cancel()


def test_a_review_stays_in_its_inbox(site: Site, client: httpx.Client) -> None:
    link = site.review(["a", "b"])
    query = inbox_of(site).removeprefix("/")
    fields = {"request_id": link.request_id, "token": link.token, "item": "1", "value": "true"}

    assert "Answer later" in client.post(f"/review/decide{query}", data=fields).text


@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux shows the address to other users.")
def test_only_the_user_of_a_script_can_open_its_inbox_from_the_process_list(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    addresses: Queue[str] = Queue()

    def open_browser(address: str) -> bool:
        addresses.put(address)
        return True

    monkeypatch.setattr(webbrowser, "get", object)  # Hides the desktop's browser.
    monkeypatch.setattr(webbrowser, "open", open_browser)
    for name, value in {
        "FLYTE_HITL_STORE": str(tmp_path),
        "DISPLAY": ":0",
        "CI": "",
        "SSH_CONNECTION": "",
        "SSH_TTY": "",
    }.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    event = hitl.new_event("first", data_type=bool)
    address = addresses.get(timeout=10)

    with monkeypatch.context() as patched, socket.socket() as stranger:
        if os.getuid() == 0:
            os.fchown(stranger.fileno(), 65534, -1)
        else:
            patched.setattr(os, "getuid", lambda: 1)
        stranger.settimeout(30)
        # A normal close would let the stranger keep the socket. The reset may arrive before `connect` returns.
        with pytest.raises(ConnectionResetError):  # noqa: PT012
            stranger.connect(("127.0.0.1", urlsplit(address).port))
            stranger.recv(1)
    assert Page(httpx.get(address, follow_redirects=True, timeout=60).text).title == "First"
    with pytest.raises(httpx.TransportError):
        httpx.get(address)
    event.cancel()
