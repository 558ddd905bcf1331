"""Forms with files, as browsers without JavaScript send them. Errors lose nothing."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import urljoin

import httpx
import pytest
from flyte.io import File

from flyteplugins.hitl import Upload
from tests.support.apps import running_app
from tests.support.files import PDF, PNG, sample_bytes, stored_uploads
from tests.support.pages import Page, parse_page
from tests.support.proxies import Fault, matching
from tests.support.sites import ALWAYS, MAX_BODY_BYTES, FaultySite, Question, Site, expired_question

pytestmark = pytest.mark.slow

Parts = list[tuple[str, tuple[str, bytes, str]]]


@dataclass
class Claim:
    title: str
    amount: int
    scan: Annotated[File, Upload(max_bytes=100_000, media_types=("application/pdf",))]
    photos: list[File]
    notes: File | None = None


SCAN = ("value.scan", ("scan.pdf", PDF, "application/pdf"))
PHOTOS: Parts = [
    ("value.photos", ("one.png", PNG + b"1", "image/png")),
    ("value.photos", ("two.png", PNG + b"2", "image/png")),
]
NOTHING_CHOSEN = ("value.notes", ("", b"", "application/octet-stream"))


def send(site: Site, link: Question, texts: dict[str, Any], files: Parts, path: str = "submit") -> httpx.Response:
    """Sends a form as the page does."""
    page = parse_page(site.client.get(link.form_url))
    address = urljoin(link.form_url, page.action).replace("/submit", f"/{path}")
    return site.client.post(address, data={**page.fields, **texts}, files=files)


def hidden(page: Page | str, name: str) -> list[str]:
    """The values of the hidden fields with a name."""
    text = page if isinstance(page, str) else page.text
    return re.findall(rf'type="hidden" name="{re.escape(name)}" value="([^"]+)"', text)


def test_files_in_a_form_become_part_of_the_answer(site: Site) -> None:
    link = site.ask(Claim)
    reply = send(site, link, {"value.title": "t", "value.amount": "3"}, [SCAN, *PHOTOS, NOTHING_CHOSEN])
    assert reply.status_code == 303
    value = link.wait()
    assert value.scan.name == "scan.pdf"
    assert [photo.name for photo in value.photos] == ["one.png", "two.png"]
    assert value.notes is None


def test_files_are_kept_if_another_field_is_invalid(site: Site) -> None:
    link = site.ask(Claim)
    reply = send(site, link, {"value.title": "kept", "value.amount": "no number"}, [SCAN, *PHOTOS])
    assert reply.status_code == 422
    for words in ("kept", "no number", "scan.pdf", "one.png", "two.png"):
        assert words in reply.text
    texts = {
        "value.title": "t",
        "value.amount": "3",
        "value.scan": hidden(reply.text, "value.scan"),
        "value.photos": hidden(reply.text, "value.photos"),
    }
    assert send(site, link, texts, [NOTHING_CHOSEN]).status_code == 303
    assert [photo.name for photo in link.wait().photos] == ["one.png", "two.png"]


@pytest.mark.parametrize(
    ("content", "reason"),
    [(PDF + sample_bytes(100_000), "too large"), (PNG, "can&#39;t be uploaded"), (b"MZ", "can&#39;t be uploaded")],
)
def test_invalid_file_is_reported_at_its_field(content: bytes, reason: str, site: Site) -> None:
    link = site.ask(Claim)
    texts = {"value.title": "kept", "value.amount": "3", "comment": "kept too"}
    reply = send(site, link, texts, [("value.scan", ("wrong.pdf", content, "application/pdf")), *PHOTOS])
    assert reply.status_code == 422
    assert 'id="error-value.scan"' in reply.text
    assert reason in reply.text
    assert "kept too" in reply.text
    assert len(hidden(reply.text, "value.photos")) == 2
    assert not hidden(reply.text, "value.scan")
    assert site.outcome(link) is None


def test_adding_a_row_keeps_the_chosen_files(site: Site) -> None:
    link = site.ask(list[Claim])
    first = parse_page(send(site, link, {"action": "add:value"}, [NOTHING_CHOSEN], "edit"))
    files: Parts = [("value.0.scan", SCAN[1])]
    second = send(site, link, {**first.fields, "value": "0", "action": "add:value"}, files, "edit")
    assert second.status_code == 200
    assert "scan.pdf" in second.text
    (upload_id,) = hidden(second.text, "value.0.scan")
    removed = {**first.fields, "value": "0", "value.0.scan": upload_id, "action": f"remove:value.0.scan:{upload_id}"}
    third = send(site, link, removed, [NOTHING_CHOSEN], "edit")
    assert "scan.pdf" not in third.text


def test_closed_question_does_not_store_files(site: Site) -> None:
    link, late = site.ask(Claim), expired_question(site, Claim)
    page = parse_page(site.client.get(link.form_url))
    texts = {"value.title": "still here", "value.amount": "3"}
    address = urljoin(link.form_url, page.action)
    link.cancel("called off")
    before = stored_uploads(site.store)
    reply = site.client.post(address, data={**page.fields, **texts}, files=[SCAN])
    assert reply.status_code == 409
    assert "still here" in reply.text
    query = {"request_id": late.request_id, "token": late.token}
    assert site.client.post("/submit", params=query, data={**query, **texts}, files=[SCAN]).status_code == 410
    assert stored_uploads(site.store) == before


@pytest.mark.parametrize(
    "query", ["", "request_id={id}", "request_id={id}&token=x", "request_id={other}&token={token}"]
)
def test_files_are_not_stored_without_valid_credentials(query: str, site: Site) -> None:
    link, other = site.ask(File), site.ask(File)
    address = query.format(id=link.request_id, token=link.token, other=other.request_id)
    body = {"request_id": link.request_id, "token": link.token}
    before = stored_uploads(site.store)
    reply = site.client.post(f"/submit?{address}", data=body, files=[("value", ("x.pdf", PDF, "application/pdf"))])
    assert reply.status_code in (400, 403)
    assert stored_uploads(site.store) == before


def test_form_without_file_fields_rejects_files(site: Site) -> None:
    link = site.ask(str)
    query = {"request_id": link.request_id, "token": link.token}
    files = [("value", ("x.pdf", PDF, "application/pdf"))]
    assert site.client.post("/submit", params=query, data=query, files=files).status_code == 400
    large = {**query, "value": "x" * MAX_BODY_BYTES}
    assert site.client.post("/submit", params=query, data=large, files=[NOTHING_CHOSEN]).status_code == 413


@pytest.fixture
def app_for_small_files(site: Site, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """An app on the same store that only accepts small files."""
    folder = tmp_path_factory.mktemp("narrow")
    limits = {"FLYTE_HITL_MAX_UPLOAD_BYTES": "1000", "FLYTE_HITL_MAX_BODY_BYTES": "10000"}
    with running_app(site.store, folder, environment=limits) as app:
        yield app.url


def test_total_size_of_files_is_limited(site: Site, app_for_small_files: str) -> None:
    link = site.ask(list[File])
    query = {"request_id": link.request_id, "token": link.token}
    before = stored_uploads(site.store)
    files = [("value", (f"{number}.txt", bytes(900), "text/plain")) for number in range(20)]
    reply = httpx.post(f"{app_for_small_files}/submit", params=query, data=query, files=files)
    assert reply.status_code == 413
    assert "The limit is 1 kB" in reply.text
    assert stored_uploads(site.store) == before


def test_outage_during_an_upload_only_loses_that_file(broken: FaultySite) -> None:
    site = broken.site
    link = site.ask(Claim)
    texts = {"value.title": "kept", "value.amount": "3", "comment": "kept too"}
    page = parse_page(site.client.get(link.form_url))
    files: Parts = [SCAN, PHOTOS[0], ("value.notes", ("notes.txt", sample_bytes(9_000_000), "text/plain"))]
    # Large files are uploaded in parts, and the second part fails.
    broken.proxy.fail(matching("PUT", "partNumber=2"), Fault.status(500), times=ALWAYS)
    reply = site.client.post(urljoin(link.form_url, page.action), data={**page.fields, **texts}, files=files)
    assert reply.status_code == 503
    again = parse_page(reply)
    assert again.fields["value.title"] == "kept"
    assert again.fields["comment"] == "kept too"
    assert "Choose this file again: notes.txt" in reply.text
    assert 'enctype="multipart/form-data"' in reply.text
    assert site.outcome(link) is None
    broken.proxy.clear()
    sent = site.client.post(urljoin(str(reply.url), again.action), data=again.fields, files=[files[2]])
    assert sent.status_code == 303
    value = link.wait()
    assert (value.scan.name, value.notes.name) == ("scan.pdf", "notes.txt")
    assert [photo.name for photo in value.photos] == ["one.png"]


@pytest.mark.skipif(sys.platform != "linux", reason="lists the files of another process")
def test_incomplete_forms_leave_no_temporary_files(site: Site) -> None:
    link = site.ask(File)
    body = b'--b\r\nContent-Disposition: form-data; name="value"; filename="a"\r\n\r\n' + bytes(100_000)
    query = {"request_id": link.request_id, "token": link.token}
    headers = {"Content-Type": "multipart/form-data; boundary=b"}
    files = Path(f"/proc/{site.pid}/fd")
    before = len([*files.iterdir()])

    for _ in range(30):
        assert site.client.post("/submit", params=query, content=body, headers=headers).status_code == 400

    assert len([*files.iterdir()]) < before + 5


def test_adding_a_row_during_an_outage_never_sends_the_form(broken: FaultySite) -> None:
    link = broken.site.ask(list[File])
    fields = {"request_id": link.request_id, "token": link.token, "comment": "unfinished", "action": "add:value"}
    broken.proxy.fail(matching("GET", "responses/"), Fault.status(503), times=ALWAYS)
    page = Page(broken.site.client.post("/edit", params=fields, data=fields, files={"value": b"x"}).text)
    broken.proxy.clear()

    assert str(page.find("form")[0]["action"]).partition("?")[0].endswith("edit")
    assert "unfinished" in broken.site.client.post("/edit", data=page.fields).text
