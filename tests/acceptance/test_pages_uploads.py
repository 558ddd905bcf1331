"""File uploads in the browser."""

from __future__ import annotations

import base64
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Literal

import pytest
from flyte.io import File
from playwright.sync_api import Page, expect
from pydantic import BaseModel, Field, SecretStr

from flyteplugins.hitl import Upload
from tests.support.browser import Watched, accepted, accessibility_faults, check_accessible, hold, send, wait_until_held
from tests.support.files import PDF, PNG, sample_bytes
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow

UPLOADS = "**/upload/*"


@dataclass
class Claim:
    title: str
    scan: Annotated[File, Upload(max_bytes=100_000, media_types=("image/*", "application/pdf"))]
    photos: Annotated[list[File], Upload(media_types=("image/*",))]


class Scan(BaseModel):
    kind: Literal["page"] = "page"
    scan: File


class Fork(BaseModel):
    kind: Literal["fork"] = "fork"
    left: Parts
    right: Parts


Parts = Annotated[Scan | Fork, Field(discriminator="kind")]


@pytest.fixture
def files(tmp_path: Path) -> Callable[..., Path]:
    """Creates a file for the browser to upload."""

    def put(name: str, content: bytes) -> Path:
        path = tmp_path / "chosen" / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content)
        return path

    return put


def choose(page: Page, name: str, *paths: Path) -> None:
    page.locator(f"[id='{name}']").set_input_files(list(paths))


def rows(page: Page, name: str) -> Any:
    return page.locator(f"[data-upload='{name}'] .upload")


def ready(page: Page, name: str) -> Any:
    """Returns the rows of uploaded files."""
    return page.locator(f"[data-upload='{name}'] .upload:has(input[type=hidden])")


def test_choose_files(app: LocalApp, page: Page, files: Callable[..., Path]) -> None:
    request = app.ask(Claim)
    app.open(page, request)
    page.get_by_label("Title").fill("t")
    choose(page, "value.scan", files("scan 年.pdf", PDF + sample_bytes(50_000)))
    choose(page, "value.photos", files("one.png", PNG + b"1"), files("two.png", PNG + b"2"))
    expect(ready(page, "value.scan")).to_contain_text("scan 年.pdf")
    expect(ready(page, "value.photos")).to_have_count(2)
    send(page)

    expect(accepted(page)).to_be_visible()
    expect(page.get_by_role("link", name="Download scan 年.pdf")).to_be_visible()
    value = request.wait()
    assert Path(value.scan.path).read_bytes() == PDF + sample_bytes(50_000)
    assert sorted(each.name for each in value.photos) == ["one.png", "two.png"]
    with page.expect_download() as download:
        page.get_by_role("link", name="Download scan 年.pdf").click()
    assert download.value.path().read_bytes() == PDF + sample_bytes(50_000)


def test_progress_and_cancellation(app: LocalApp, page: Page, files: Callable[..., Path]) -> None:
    request = app.ask(list[File])
    app.open(page, request)
    held = hold(page, UPLOADS)
    choose(page, "value", files("slow.bin", sample_bytes(2_000_000)), files("kept.txt", b"kept"))
    wait_until_held(page, held, 2)
    expect(page.get_by_role("progressbar", name="Uploading slow.bin")).to_be_visible()
    send(page)
    expect(page.locator("#live")).to_contain_text("still uploading")
    page.get_by_role("button", name="Cancel slow.bin").click()
    expect(rows(page, "value")).to_have_count(1)
    for route in held:
        if "kept.txt" in route.request.url:
            route.continue_()
    expect(ready(page, "value")).to_have_count(1)
    send(page)

    expect(accepted(page)).to_be_visible()
    assert [each.name for each in request.wait()] == ["kept.txt"]


def transfer(page: Page, name: str, media_type: str, content: bytes) -> Any:
    """Returns the data of a browser event that drops or pastes a file."""
    return page.evaluate_handle(
        """([name, type, content]) => {
            const bytes = Uint8Array.from(atob(content), (letter) => letter.charCodeAt(0));
            const transfer = new DataTransfer();
            transfer.items.add(new File([bytes], name, { type }));
            return transfer;
        }""",
        [name, media_type, base64.b64encode(content).decode()],
    )


def test_drop_a_file(app: LocalApp, page: Page) -> None:
    request = app.ask(Claim)
    app.open(page, request)
    page.get_by_label("Title").fill("t")
    page.dispatch_event(
        "[data-upload='value.scan'] .file-drop",
        "drop",
        {"dataTransfer": transfer(page, "a.pdf", "application/pdf", PDF)},
    )
    expect(ready(page, "value.scan")).to_contain_text("a.pdf")
    send(page)
    expect(accepted(page)).to_be_visible()
    assert Path(request.wait().scan.path).read_bytes() == PDF


class Signature(BaseModel):
    note: str
    key: SecretStr
    scan: File


def test_pasted_text_is_neither_uploaded_nor_changed(app: LocalApp, page: Page) -> None:
    def is_pasted(label: str, text: str) -> Any:
        return page.get_by_label(label).evaluate(
            """(field, [clipboardData, text]) => {
                clipboardData.setData("text/plain", text);
                const options = { clipboardData, bubbles: true, cancelable: true };
                return field.dispatchEvent(new ClipboardEvent("paste", options));
            }""",
            [transfer(page, "image.png", "image/png", PNG), text],
        )

    app.open(page, app.ask(Signature))

    assert [is_pasted("Note", "a\nb"), is_pasted("Key", "a\n"), is_pasted("Key", "a\nb")] == [True, True, False]
    expect(page.locator("#live")).to_contain_text("line breaks")


def test_paste_an_image(app: LocalApp, page: Page) -> None:
    request = app.ask(File)
    app.open(page, request)
    page.evaluate(
        "(data) => document.body.dispatchEvent(new ClipboardEvent('paste', { clipboardData: data, bubbles: true }))",
        transfer(page, "image.png", "image/png", PNG),
    )
    expect(ready(page, "value")).to_contain_text("image.png")
    send(page)
    expect(accepted(page)).to_be_visible()
    assert request.wait().name == "image.png"


@pytest.mark.parametrize(
    ("name", "content", "reason"),
    [
        ("large.pdf", PDF + sample_bytes(100_000), "This file is too large. The limit is 100 kB."),
        ("text.txt", b"text", "This type of file isn’t accepted."),
    ],
)
def test_invalid_files_are_not_uploaded(
    name: str, content: bytes, reason: str, app: LocalApp, watched: Watched, files: Callable[..., Path]
) -> None:
    page, request = watched.page, app.ask(Claim)
    app.open(page, request)
    page.get_by_label("Title").fill("t")
    choose(page, "value.scan", files(name, content))
    expect(rows(page, "value.scan")).to_contain_text(reason)
    assert watched.sent("POST", f"/upload/{request.request_id}") == 0
    choose(page, "value.scan", files("right.pdf", PDF))
    expect(ready(page, "value.scan")).to_contain_text("right.pdf")
    expect(rows(page, "value.scan")).to_have_count(1)
    send(page)
    expect(accepted(page)).to_be_visible()


def test_files_that_the_app_rejects(app: LocalApp, watched: Watched, files: Callable[..., Path]) -> None:
    page = watched.page
    app.open(page, app.ask(Claim))
    page.get_by_label("Title").fill("t")
    choose(page, "value.scan", files("scan.pdf", PDF))
    choose(page, "value.photos", files("lie.png", b"no image"))
    expect(rows(page, "value.photos")).to_contain_text("can't be uploaded")
    expect(ready(page, "value.scan")).to_contain_text("scan.pdf")
    send(page)
    expect(page.locator("#live")).to_contain_text("wasn’t uploaded")
    page.get_by_role("button", name="Remove lie.png").click()
    send(page)
    expect(accepted(page)).to_be_visible()
    watched.faults[:] = [fault for fault in watched.faults if "415" not in fault]


def test_files_survive_new_rows_and_errors(app: LocalApp, page: Page, files: Callable[..., Path]) -> None:
    request = app.ask(list[Claim])
    app.open(page, request)
    page.get_by_role("button", name="Add", exact=False).first.click()
    choose(page, "value.n0.scan", files("first.pdf", PDF))
    expect(ready(page, "value.n0.scan")).to_have_count(1)
    held = hold(page, UPLOADS)
    choose(page, "value.n0.photos", files("slow.png", PNG))
    wait_until_held(page, held, 1)
    page.locator("button[value='add:value']").click()
    expect(page.locator("[id='value.n1.scan']")).to_be_visible()
    expect(ready(page, "value.n0.scan")).to_contain_text("first.pdf")
    expect(page.get_by_role("progressbar", name="Uploading slow.png")).to_be_visible()
    held[0].continue_()
    expect(ready(page, "value.n0.photos")).to_have_count(1)
    page.unroute(UPLOADS)
    choose(page, "value.n1.scan", files("second.pdf", PDF))
    expect(ready(page, "value.n1.scan")).to_have_count(1)
    page.locator("#comment").evaluate("element => { element.value = 'x'.repeat(5001); }")
    send(page)
    expect(page.get_by_role("alert")).to_contain_text("5,001 characters")
    expect(ready(page, "value.n0.scan")).to_contain_text("first.pdf")
    expect(ready(page, "value.n0.photos")).to_contain_text("slow.png")
    expect(ready(page, "value.n1.scan")).to_contain_text("second.pdf")
    page.locator("#comment").fill("")
    send(page)
    expect(accepted(page)).to_be_visible()
    assert [each.scan.name for each in request.wait()] == ["first.pdf", "second.pdf"]


def test_upload_without_javascript(app: LocalApp, no_js_page: Page, files: Callable[..., Path]) -> None:
    request = app.ask(Claim)
    app.open(no_js_page, request)
    choose(no_js_page, "value.scan", files("scan.pdf", PDF))
    choose(no_js_page, "value.photos", files("lie.png", b"no image"), files("two.png", PNG))
    send(no_js_page)
    expect(no_js_page.get_by_role("alert")).to_contain_text("lie.png")
    expect(no_js_page.get_by_text("scan.pdf", exact=True)).to_be_visible()
    no_js_page.get_by_role("button", name="Remove two.png").click()
    expect(no_js_page.get_by_text("two.png", exact=True)).to_have_count(0)
    no_js_page.get_by_label("Title").fill("t")
    choose(no_js_page, "value.photos", files("three.png", PNG))
    send(no_js_page)

    expect(accepted(no_js_page)).to_be_visible()
    value = request.wait()
    assert Path(value.scan.path).read_bytes() == PDF
    assert [each.name for each in value.photos] == ["three.png"]


def test_file_fields_are_accessible(app: LocalApp, page: Page, files: Callable[..., Path]) -> None:
    app.open(page, app.ask(Claim))
    check_accessible(page)
    held = hold(page, UPLOADS)
    choose(page, "value.photos", files("x" * 100 + ".png", PNG), files("slow.png", PNG))
    wait_until_held(page, held, 2)
    choose(page, "value.scan", files("text.txt", b"text"))
    check_accessible(page)
    held[0].continue_()
    expect(ready(page, "value.photos")).to_have_count(1)
    assert not accessibility_faults(page)
