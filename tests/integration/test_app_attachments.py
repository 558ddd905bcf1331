"""Attachments of a question: downloads, ranges, caching, and protection against files that could run in a browser."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import httpx
import pandas as pd
import pytest
from pydantic import SecretStr

from flyteplugins.hitl import show
from tests.support.files import GIF, HTML, MP4, PDF, SVG, png, wav
from tests.support.pages import parse_page
from tests.support.records import change_question
from tests.support.sites import Question, Site
from tests.support.stores import open_store

pytestmark = pytest.mark.slow

CONTENT = bytes(range(256)) * 10_000


def asked(site: Site, *things: Any) -> Question:
    """Asks a question with attachments."""
    return site.ask(show=list(things))


@pytest.mark.parametrize("wrap", [show.Text, show.Markdown, lambda text: show.Diff("", text), lambda text: {"a": text}])
@pytest.mark.parametrize(
    ("text", "is_misleading"),
    [
        ("pay 10\u200b999", True),
        ("mv \u200f2\u200f \u200f1", True),
        ("Thanks\U000e0041", True),
        ("ls\ufffc# ; rm a", True),
        ("1\ufe0f\u20e3 \U0001fa77 \U0001faff", False),
        ("10\xa0€\t\U0001f469\u200d\U0001f4bb \u2764\ufe0f \u05e9\u05dc\r\n", False),
    ],
)
def test_pages_warn_about_invisible_characters(site: Site, wrap: Any, text: str, is_misleading: bool) -> None:
    page = httpx.get(asked(site, wrap(text)).form_url).text

    assert ("invisible characters" in page) is is_misleading


@pytest.mark.parametrize(("text", "is_misleading"), [("pay 10\u200b999", True), ("a\r\nb", False)])
def test_forms_warn_about_invisible_characters(site: Site, text: str, is_misleading: bool) -> None:
    page = httpx.get(site.ask(data_type=dict[str, list[str]], initial={"a": [text]}).form_url).text

    assert ("invisible characters" in page) is is_misleading


def forged(site: Site, content: bytes, kind: str = "", **file: str) -> Question:
    """Asks with an attachment, and changes its record as another program might."""
    link = site.ask(show=[content])
    (attachment,) = site.record(link)["question"]["show"]
    attachment["kind"] = kind or attachment["kind"]
    attachment["files"][0].update(file)
    change_question(site.store, link.request_id, show=[attachment])
    return link


def get(
    site: Site, link: Question, number: object = 0, *, token: str | None = None, file: object = None, **headers: str
) -> httpx.Response:
    parameters = {"token": link.token if token is None else token, **({} if file is None else {"file": str(file)})}
    sent = {name.replace("_", "-"): value for name, value in headers.items()}
    return site.client.get(f"/attachment/{link.request_id}/{number}", params=parameters, headers=sent)


def digest_of(site: Site, link: Question, number: int = 0) -> str:
    return str(site.record(link)["question"]["show"][number]["files"][0]["digest"])


def test_download_returns_the_whole_file(site: Site) -> None:
    reply = get(site, asked(site, CONTENT))

    assert reply.status_code == 200
    assert reply.content == CONTENT
    assert reply.headers["content-length"] == str(len(CONTENT))
    assert reply.headers["accept-ranges"] == "bytes"
    assert "content-range" not in reply.headers


@pytest.mark.parametrize(
    ("wanted", "start", "end"),
    [
        ("bytes=0-", 0, 2_560_000),
        ("bytes=1000-1999999", 1000, 2_000_000),
        ("bytes=-7", 2_559_993, 2_560_000),
    ],
)
def test_range_request_returns_part_of_the_file(wanted: str, start: int, end: int, site: Site) -> None:
    reply = get(site, asked(site, CONTENT), range=wanted)

    assert reply.status_code == 206
    assert reply.content == CONTENT[start:end]
    assert reply.headers["content-range"] == f"bytes {start}-{end - 1}/2560000"
    assert reply.headers["content-length"] == str(end - start)


def test_range_past_the_end_returns_416(site: Site) -> None:
    reply = get(site, asked(site, CONTENT), range="bytes=2560000-", accept="application/json")

    assert reply.status_code == 416
    assert reply.headers["content-range"] == "bytes */2560000"
    assert reply.headers["cache-control"] == "no-store"
    assert reply.json()["status"] == 416


def test_if_range_only_resumes_the_same_content(site: Site) -> None:
    link = asked(site, CONTENT)
    tag = get(site, link).headers["etag"]

    assert tag == f'"{digest_of(site, link)}"'
    assert get(site, link, range="bytes=5-6", if_range=tag).status_code == 206
    assert get(site, link, range="bytes=5-6", if_range='"other"').status_code == 200
    assert get(site, link, range="bytes=5-6", if_range="Fri, 02 Jan 2026 00:00:00 GMT").content == CONTENT


def test_etag_avoids_another_download(site: Site) -> None:
    link = asked(site, CONTENT)
    reply = get(site, link, if_none_match=f'"{digest_of(site, link)}"')

    assert (reply.status_code, reply.content) == (304, b"")
    assert get(site, link, if_none_match='"other"').status_code == 200
    assert get(site, link).headers["cache-control"] == "private, max-age=31536000, immutable"


@pytest.mark.parametrize(
    ("thing", "media_type"),
    [
        (png(), "image/png"),
        (GIF, "image/gif"),
        (SVG, "image/svg+xml"),
        (PDF, "application/pdf"),
        (wav(), "audio/wav"),
        (MP4, "video/mp4"),
    ],
)
def test_browsers_may_open_media_and_pdfs(thing: bytes, media_type: str, site: Site) -> None:
    reply = get(site, asked(site, thing))

    assert reply.headers["content-type"] == media_type
    assert reply.headers["content-disposition"].startswith("inline; ")


@pytest.mark.parametrize(
    "thing",
    [HTML, show.Text(HTML.decode(), name="page.html"), show.File(SVG, name="a.svg"), {"a": 1}, "text", b"\0"],
    ids=["bytes", "html", "svg", "json", "markdown", "binary"],
)
def test_browsers_can_only_download_other_files(thing: Any, site: Site) -> None:
    reply = get(site, asked(site, thing))

    assert reply.headers["content-type"] == "application/octet-stream"
    assert reply.headers["content-disposition"].startswith("attachment; ")


@pytest.mark.parametrize("claimed", ["text/html", "image/svg+xml; charset=utf-8", "application/xhtml+xml", "TEXT/HTML"])
def test_dangerous_media_types_in_records_are_ignored(claimed: str, site: Site) -> None:
    link = forged(site, HTML, media_type=claimed)

    assert get(site, link).headers["content-type"] == "application/octet-stream"


@pytest.mark.parametrize("thing", [png(), SVG, HTML, PDF])
def test_files_are_sandboxed(thing: bytes, site: Site) -> None:
    headers = get(site, asked(site, thing)).headers

    assert "sandbox" in headers["content-security-policy"].split("; ")
    assert headers["content-security-policy"].startswith("default-src 'none'; ")
    assert "script" not in headers["content-security-policy"]
    assert headers["x-content-type-options"] == "nosniff"
    assert headers["cross-origin-resource-policy"] == "same-origin"
    assert headers["x-frame-options"] == "DENY"
    assert headers["referrer-policy"] == "no-referrer"


@pytest.mark.parametrize(
    ("name", "plain", "encoded"),
    [
        ("report.pdf", "report.pdf", "report.pdf"),
        ("Größe, 50% 漢字.pdf", "Gr__e, 50_ __.pdf", "Gr%C3%B6%C3%9Fe%2C%2050%25%20%E6%BC%A2%E5%AD%97.pdf"),
        ('a"; filename="b.html', "a_; filename=_b.html", "a%22%3B%20filename%3D%22b.html"),
        ("a\r\nSet-Cookie: x=1", "a__Set-Cookie: x=1", "a%0D%0ASet-Cookie%3A%20x%3D1"),
    ],
)
def test_file_names_cannot_break_headers(name: str, plain: str, encoded: str, site: Site) -> None:
    link = forged(site, PDF, file_name=name)
    reply = get(site, link)

    assert reply.headers["content-disposition"] == f"inline; filename=\"{plain}\"; filename*=UTF-8''{encoded}"
    assert "set-cookie" not in reply.headers


def test_attachment_with_two_files_has_two_addresses(site: Site) -> None:
    link = asked(site, show.Diff("what was", "what is to be"))

    assert get(site, link).content == b"what was"
    assert get(site, link, file=1).content == b"what is to be"


@pytest.mark.parametrize("before", [{"key": SecretStr("a"), "n": 1}, {"key": SecretStr("a"), "n": 2}, {"key": None}])
def test_a_diff_says_that_it_cannot_compare_secrets(site: Site, before: dict[str, Any]) -> None:
    page = httpx.get(asked(site, show.Diff(before, {"key": SecretStr("b"), "n": 1})).form_url).text

    assert "Secrets aren’t compared" in page
    assert "No changes." not in page


@pytest.mark.parametrize(("length", "is_cut"), [(500, False), (501, True)])
def test_a_table_says_if_cells_are_cut(site: Site, length: int, is_cut: bool) -> None:
    page = httpx.get(asked(site, pd.DataFrame({"note": ["x" * length]})).form_url).text

    assert ("Long cells are cut off" in page) is is_cut


def test_token_of_another_question_is_rejected(site: Site) -> None:
    assert get(site, asked(site, CONTENT), token=asked(site, "other").token).status_code == 403


@pytest.mark.parametrize(
    ("number", "file"),
    [
        ("1", 0),
        ("0", 1),
        ("x", 0),
    ],
)
def test_unknown_attachment_returns_404(number: str, file: object, site: Site) -> None:
    reply = get(site, asked(site, CONTENT), number, file=file, accept="application/json")

    assert reply.status_code == 404
    assert reply.json()["type"].endswith(":AttachmentNotFound")


def test_attachments_stay_available_after_the_answer(site: Site) -> None:
    link = asked(site, CONTENT, {"the key": "the value"})
    site.answer(link, "true")

    assert get(site, link).content == CONTENT
    assert "the value" in site.client.get(link.form_url).text


def test_form_works_without_its_attachments(site: Site) -> None:
    link = asked(site, CONTENT, {"the key": "the value"})
    objects = open_store(site.store)
    objects.delete(f"attachments/{digest_of(site, link)}")
    preview = site.record(link)["question"]["show"][1]["preview"]
    objects.delete(f"attachments/{preview}")

    reply = get(site, link, accept="application/json")
    page = site.client.get(link.form_url)

    assert reply.status_code == 500
    assert "is missing" in reply.json()["detail"]
    assert page.status_code == 200
    assert "It can’t be read right now" in page.text
    assert site.send_form(link, "true").status_code == 303


def test_long_page_only_links_to_further_attachments(site: Site) -> None:
    link = asked(site, *(show.Text(f"{number} " + "word " * 19_990) for number in range(30)))

    page = site.client.get(link.form_url)

    assert page.text.count('<pre class="shown-text"') == 20
    assert page.text.count("This page is already too long.") == 10
    assert page.text.count(" download=") == 30


def test_empty_cells_count_toward_the_length_of_a_page(site: Site, tmp_path: Path) -> None:
    (file := tmp_path / "empty.csv").write_text("x," * 99 + "x" + "\n" * 200)

    page = site.client.get(asked(site, *[file] * 8).form_url)

    assert "This page is already too long." in page.text


def test_unknown_kind_of_attachment_can_be_downloaded(site: Site) -> None:
    link = forged(site, PDF, kind="../../form")

    page = site.client.get(link.form_url)

    assert page.status_code == 200
    assert "This version of the app can’t show it." in page.text


def test_rejected_form_still_shows_attachments(site: Site) -> None:
    link = site.ask(int, prompt="![the plot](attachment:plot)", show=show.Image(png(), name="plot"))

    page = site.send_form(link, "many")

    assert page.status_code == 422
    source = next(each["src"] or "" for each in parse_page(page).find("img") if "attachment" in (each["src"] or ""))
    assert site.client.get(source.removeprefix(".")).status_code == 200


def test_addresses_that_a_page_loads_do_not_contain_the_token(site: Site) -> None:
    link = site.ask(int, prompt="![the plot](attachment:plot)", show=show.Image(png(), name="plot"))
    page = parse_page(site.client.get(link.form_url))
    (live,) = (each for each in page.find("div") if each.get("id") == "live")
    loaded = [each["src"] or "" for each in page.find("img")] + [live["data-state"] or ""]
    keys = [address.partition("key=")[2] for address in loaded if "key=" in address]

    assert len(set(keys)) == 2
    assert not [address for address in loaded if link.token in address]
    for key in keys:
        assert site.send_form(link, "1", token=key).status_code == 403
        assert site.client.get(f"/form/{link.request_id}?token={key}").status_code == 403
    for address, key in (
        (f"attachment/{link.request_id}/0", keys[1]),
        (f"form/{link.request_id}/state", keys[0]),
    ):
        assert site.client.get(f"/{address}?key={key}").status_code == 403


def test_small_attachments_need_no_temporary_folder(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tempfile.tempdir", "/dev/full")
    assert "accuracy" in site.client.get(site.ask(show={"accuracy": 1}).form_url).text
