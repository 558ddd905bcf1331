"""Uploads of files to answer with: content, limits, types and credentials."""

from __future__ import annotations

import hashlib
import socket
import time
from pathlib import Path
from typing import Annotated, Any

import pytest
from flyte.io import File
from pydantic import BaseModel

from flyteplugins.hitl import Upload
from tests.support.files import PDF, PNG, in_chunks, sample_bytes, stored_uploads, upload_file, uploaded_id
from tests.support.pages import parse_problem
from tests.support.sites import UNKNOWN_ID, Site, expired_question, snapshot

pytestmark = pytest.mark.slow

Small = Annotated[File, Upload(max_bytes=100_000, media_types=("application/pdf",))]


@pytest.mark.parametrize("size", [0, 10_000_001])
@pytest.mark.parametrize("is_declared", [True, False], ids=["declared", "chunked"])
def test_workflow_gets_every_byte(size: int, is_declared: bool, site: Site) -> None:
    link, content = site.ask(File), sample_bytes(size)
    reply = upload_file(site, link, content if is_declared else in_chunks(content), "text/csv", name="rows.csv")
    assert reply.status_code == 201
    stored_file = reply.json()
    digest = hashlib.sha256(content).hexdigest()
    assert {**stored_file, "upload": ""} == {
        "upload": "",
        "name": "rows.csv",
        "media_type": "text/csv",
        "size": size,
        "sha256": digest,
    }
    assert site.send_json(link, stored_file["upload"]).json()["value"] == stored_file
    value = link.wait()
    assert (value.name, value.hash) == ("rows.csv", digest)
    assert Path(value.path).read_bytes() == content


def test_files_keep_the_order_of_the_answer(site: Site) -> None:
    link = site.ask(list[File])
    ids = [uploaded_id(site, link, content, name=f"{content.decode()}.txt") for content in (b"a", b"b", b"c")]
    assert site.send_json(link, [{"upload": each} for each in reversed(ids)]).status_code == 200
    assert [each.name for each in link.wait()] == ["c.txt", "b.txt", "a.txt"]


@pytest.mark.parametrize("is_declared", [True, False], ids=["declared", "chunked"])
def test_large_file_is_rejected_and_not_stored(is_declared: bool, site: Site) -> None:
    link = site.ask(Small)
    before = snapshot(site)
    content = PDF + sample_bytes(100_000)
    reply = upload_file(site, link, content if is_declared else in_chunks(content))
    assert "100 kB (100,000 bytes)" in parse_problem(reply, 413)["detail"]
    assert snapshot(site) == before
    assert upload_file(site, link, (PDF + sample_bytes(100_000))[:100_000]).status_code == 201


@pytest.mark.parametrize(
    ("content", "media_type", "name"),
    [(PNG, "application/pdf", "x.pdf"), (b"MZ", "application/pdf", "x.pdf"), (b"text", "text/plain", "x.txt")],
)
def test_file_type_is_detected_from_the_content(content: bytes, media_type: str, name: str, site: Site) -> None:
    link = site.ask(Small)
    before = snapshot(site)
    assert "PDF" in parse_problem(upload_file(site, link, content, media_type, name=name), 415)["detail"]
    assert snapshot(site) == before


def test_limits_of_the_answered_field_apply(site: Site) -> None:
    link = site.ask(dict[str, Small])
    loose = site.ask(tuple[File, Small])
    assert upload_file(site, link, PNG, field="value.0.value").status_code == 415
    upload_id = uploaded_id(site, loose, PNG, field="value.0")
    problem = parse_problem(site.send_json(loose, [upload_id, upload_id]), 422)
    assert [error["field"] for error in problem["errors"]] == ["value.1"]
    assert site.outcome(loose) is None


class Folder(BaseModel):
    small: Small | None = None
    large: File | None = None
    inner: Folder | None = None


def test_limits_apply_at_any_depth(site: Site) -> None:
    link = site.ask(Folder)
    value: dict[str, Any] = {"small": uploaded_id(site, link, PNG, field="value.large")}
    for _ in range(25):
        value = {"inner": value}
    assert site.send_json(link, value).status_code == 422


@pytest.mark.parametrize("field", ["value.scan", "scan"])
def test_upload_to_another_field_is_rejected(field: str, site: Site) -> None:
    link = site.ask(File)
    problem = parse_problem(upload_file(site, link, PDF, field=field), 422)
    assert [error["field"] for error in problem["errors"]] == ["field"]


@pytest.mark.parametrize(
    "credentials", [{"token": None}, {"token": "x"}, {"token": None, "response_path": "responses/x.json"}]
)
def test_upload_needs_credentials(credentials: dict[str, Any], site: Site) -> None:
    link = site.ask(File)
    before = snapshot(site)
    assert upload_file(site, link, PDF, **credentials).status_code == 403
    assert snapshot(site) == before


@pytest.mark.parametrize(
    ("name", "safe_name"),
    [
        ("../../x", "x"),
        ('a"; filename=b\r\nX-Evil: 1', 'a"; filename=bX-Evil: 1'),
    ],
)
def test_file_name_is_never_a_path(name: str, safe_name: str, site: Site) -> None:
    link = site.ask(File)
    before = set(snapshot(site))
    reply = upload_file(site, link, PDF, name=name)
    upload_id = reply.json()["upload"]
    assert reply.json()["name"] == safe_name
    folder = f"uploads/{link.request_id}/{upload_id}"
    assert set(snapshot(site)) - before == {folder, f"{folder}.json"}
    assert site.send_json(link, upload_id).status_code == 200
    page = site.client.get(link.form_url).text
    assert safe_name.replace("<", "&lt;").replace(">", "&gt;").replace('"', "&#34;") in page
    download = site.client.get(f"/upload/{link.request_id}/{upload_id}", params={"token": link.token})
    assert "x-evil" not in download.headers
    assert download.headers["content-disposition"].isascii()


def test_uploaded_file_can_only_be_downloaded(site: Site) -> None:
    link, content = site.ask(File), b"<script>alert(1)</script>"
    upload_id = uploaded_id(site, link, content, media_type="text/html", name="page.html")
    for outcome in (None, upload_id):
        if outcome:
            assert site.send_json(link, outcome).status_code == 200
        reply = site.client.get(f"/upload/{link.request_id}/{upload_id}", params={"token": link.token})
        assert reply.content == content
        assert reply.headers["content-type"] == "application/octet-stream"
        assert reply.headers["content-disposition"] == "attachment; filename*=UTF-8''page.html"
        assert reply.headers["content-security-policy"] == "default-src 'none'; sandbox"
        assert reply.headers["x-content-type-options"] == "nosniff"
    assert site.client.get(f"/upload/{link.request_id}/{upload_id}").status_code == 403


def test_closed_question_accepts_no_files(site: Site) -> None:
    link, late = site.ask(File), expired_question(site, File)
    assert site.send_json(link, uploaded_id(site, link)).status_code == 200
    before = stored_uploads(site.store)
    assert parse_problem(upload_file(site, link, PDF), 409)["outcome"]["status"] == "completed"
    assert parse_problem(upload_file(site, late, PDF), 410)["outcome"]["status"] == "timed_out"
    assert parse_problem(upload_file(site, link, PDF, token="x"), 403)
    assert site.client.post(f"/upload/{UNKNOWN_ID}", content=PDF).status_code == 404
    assert stored_uploads(site.store) == before


def begin(site: Site, link: Any, url: str) -> socket.socket:
    """Sends most of a large file, and leaves the connection open."""
    host, _, port = url.removeprefix("http://").partition(":")
    connection = socket.create_connection((host, int(port)), timeout=20)
    head = (
        f"POST /upload/{link.request_id}?token={link.token}&name=x HTTP/1.1\r\n"
        f"Host: {host}\r\nContent-Length: 40000000\r\n\r\n"
    )
    connection.sendall(head.encode() + sample_bytes(25_000_000))
    return connection


def test_interrupted_upload_leaves_nothing_behind(site: Site) -> None:
    link = site.ask(File)
    before = snapshot(site)
    begin(site, link, site.url).close()
    # The app may notice the closed connection a little later.
    upload_id = uploaded_id(site, link)
    deadline = time.monotonic() + 20
    while set(snapshot(site)) - set(before) != {
        f"uploads/{link.request_id}/{upload_id}",
        f"uploads/{link.request_id}/{upload_id}.json",
    }:
        assert time.monotonic() < deadline, set(snapshot(site)) - set(before)
        time.sleep(0.05)
    assert "Traceback" not in site.log.read_text()
