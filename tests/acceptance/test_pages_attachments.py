"""Attachments in the browser."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import matplotlib.figure
import numpy as np
import pandas as pd
import pytest
from playwright.sync_api import Locator, Page, expect

from flyteplugins.hitl import show as shown
from tests.support.browser import Watched, accepted, check_accessible
from tests.support.files import PDF, png, wav
from tests.support.sites import LocalApp, Question

pytestmark = pytest.mark.slow

OLD = {"model": {"rate": 0.001, "layers": [1, 2, 3], "name": "resnet-18"}, **{f"key {n}": n for n in range(20)}}
NEW = {"model": {"rate": 0.002, "layers": [1, 2, 3, 4], "name": "resnet-34"}, **{f"key {n}": n for n in range(20)}}
SALES = pd.DataFrame(
    {
        "customer": ["Ada", "grace", "Émile", None, "Bob 10", "Bob 9"],
        "amount": [10.0, 9.5, None, -3.0, 1e6, 0.25],
        "note": [
            "",
            "A longer note on what was sold, which wants several lines",
            "x",
            "y",
            "z",
            "w",
        ],
    }
)


def curve() -> matplotlib.figure.Figure:
    figure = matplotlib.figure.Figure(figsize=(7, 3))
    axes = figure.subplots()
    axes.plot(np.cumsum(np.sin(np.arange(100) / 9)))
    axes.set_title("Loss")
    return figure


def ask(app: LocalApp, *things: Any, prompt: str = "Is it right?", name: str = "release_model") -> Question:
    """Asks a question with attachments."""
    return app.ask(name=name, prompt=prompt, show=list(things))


def data() -> list[Any]:
    return [
        shown.Table(SALES, title="Sales"),
        shown.Json(OLD | {"text": "Two\nlines", "none": None, "empty": {}, "list": []}, title="Settings"),
        shown.Diff(OLD, NEW, title="Changes"),
        shown.Diff("x" * 300, "x" * 299 + "y", title="A long line"),
        "## A note\n\nThis **is** text with a `list`:\n\n- one\n- two\n\n| a | b |\n|--|--|\n| 1 | 2 |",
        shown.Text("def main():\n    print('hello')  # " + "long " * 60, name="main.py", title="Code"),
    ]


def media() -> list[Any]:
    return [
        shown.Figure(curve(), title="Loss", alt="The loss rises and falls"),
        shown.Image(np.indices((60, 2000)).sum(0) % 256, title="A wide picture"),
        shown.Image(png(claimed=(60_000, 60_000)), title="A picture that is too large"),
        shown.Audio(wav(), title="Recording"),
        shown.Video(b"\0\0\0\x18ftypmp42\0\0\0\0mp42isom", title="A film that can't be played"),
        shown.Pdf(PDF, name="report.pdf", title="Report"),
        shown.File(b"\0\1\2", name="weights-" + "x" * 80 + ".bin"),
    ]


@pytest.mark.parametrize("things", [data, media], ids=lambda things: things.__name__)
def test_attachments_are_accessible(things: Callable[[], list[Any]], app: LocalApp, page: Page) -> None:
    app.open(page, ask(app, *things()))
    for picture in page.locator("main img").all():
        picture.scroll_into_view_if_needed()
        expect(picture).to_have_js_property("complete", True)
        assert picture.evaluate("picture => picture.naturalWidth") > 0
    check_accessible(page)


def cells(page: Page, column: int) -> list[str]:
    return page.locator(f"tbody td:nth-child({column})").all_inner_texts()


def header(page: Page, name: str) -> Locator:
    return page.get_by_role("columnheader", name=name)


def test_the_page_says_when_a_part_is_out_of_view(app: LocalApp, page: Page) -> None:
    padded = pd.DataFrame([[f"Ada{' ' * 400}"] * 3 + ["Mallory"]])
    forged = {"purpose": "Train\namount: 12" + "\n" * 40, "amount": 99_000}
    markdown = shown.Markdown(f"{'|Ada' * 50}|\n{'|-' * 50}|")
    app.open(page, ask(app, SALES, padded, markdown, forged, {"a": {"b": list(range(50))}}))
    hints = page.get_by_text("to see everything").filter(visible=True)

    expect(hints).to_have_text([f"Scroll {each} to see everything." for each in ("right", "right", "down")])
    page.get_by_text("50 items").click()
    expect(hints).to_have_count(4)


@pytest.mark.parametrize("show_as", [shown.Text, "```\n{}\n```".format], ids=["text", "code block"])
def test_a_wrapped_line_does_not_look_like_a_new_one(show_as: Any, app: LocalApp, page: Page) -> None:
    pictures = set()
    for number, gap in enumerate((" ", "\n")):
        # The second word never fits into the first row.
        app.open(page, ask(app, show_as(f"-- a{gap}{'b' * 200}"), name=f"run_{number}"))
        pictures.add(page.locator("pre").screenshot())

    assert len(pictures) == 2


def test_whitespace_cannot_make_a_text_costly_to_lay_out(app: LocalApp, page: Page) -> None:
    text = "\t" * 5_000 + "\t\n" * 10_000
    app.open(page, ask(app, shown.Text(text)))
    box = page.locator("pre")

    assert box.text_content() == text
    assert box.locator("span").count() < 2_500
    assert box.locator("span").first.evaluate("line => line.offsetHeight") < 50  # The tabs take up no rows.
    expect(page.get_by_text("too long to mark all wrapped lines")).to_be_visible()


def test_a_click_on_a_heading_sorts_the_table(app: LocalApp, page: Page) -> None:
    app.open(page, ask(app, SALES))
    assert cells(page, 1) == ["Ada", "grace", "Émile", "–", "Bob 10", "Bob 9"]

    page.get_by_role("button", name="customer").click()
    assert cells(page, 1) == ["Ada", "Bob 9", "Bob 10", "Émile", "grace", "–"]
    expect(header(page, "customer")).to_have_attribute("aria-sort", "ascending")

    page.get_by_role("button", name="amount").click()
    assert cells(page, 2) == ["-3", "0.25", "9.5", "10", "1000000", "–"]
    assert header(page, "customer").get_attribute("aria-sort") is None

    page.get_by_role("button", name="amount").press("Enter")
    assert cells(page, 2) == ["1000000", "10", "9.5", "0.25", "-3", "–"]
    expect(header(page, "amount")).to_have_attribute("aria-sort", "descending")
    assert cells(page, 1) == ["Bob 10", "Ada", "grace", "Bob 9", "–", "Émile"]


def test_download_a_whole_table(app: LocalApp, page: Page) -> None:
    frame = pd.DataFrame({"n": range(1000)})
    app.open(page, ask(app, shown.Table(frame, name="numbers")))
    expect(page.get_by_text("First 200 of 1,000 rows")).to_be_visible()

    with page.expect_download() as waiting:
        page.get_by_role("link", name="Download all").click()

    assert waiting.value.suggested_filename == "numbers.csv"
    assert pd.read_csv(Path(waiting.value.path()))["n"].tolist() == list(range(1000))


def test_seek_in_a_recording(app: LocalApp, watched: Watched) -> None:
    page = watched.page
    app.open(page, ask(app, shown.Audio(wav(60))))
    statuses: list[int] = []
    page.on("response", lambda reply: statuses.append(reply.status) if "/attachment/" in reply.url else None)
    player = page.locator("audio")
    expect(player).to_have_js_property("duration", 60)

    player.evaluate("player => { player.currentTime = 42 }")

    expect(player).to_have_js_property("seeking", False)
    assert player.evaluate("player => player.currentTime") == 42
    assert player.evaluate("player => player.seekable.end(0)") == 60


def test_the_layout_reserves_space_for_pictures(app: LocalApp, page: Page) -> None:
    page.route("**/attachment/**", lambda route: None)
    app.open(page, ask(app, shown.Image(np.zeros((300, 400), dtype="uint8"))))

    box = page.locator("main img").bounding_box()

    assert box is not None
    assert (round(box["width"]), round(box["height"])) == (400, 300)
    page.unroute_all(behavior="ignoreErrors")


def test_attachments_without_javascript(app: LocalApp, no_js_page: Page) -> None:
    request = ask(app, SALES, OLD, shown.Diff(OLD, NEW), shown.Figure(curve(), title="Loss"), PDF)
    app.open(no_js_page, request)

    assert cells(no_js_page, 1)[:2] == ["Ada", "grace"]
    assert no_js_page.locator("thead button").count() == 0
    no_js_page.get_by_text("layers").first.click()
    no_js_page.get_by_role("button", name="Approve").click()
    expect(accepted(no_js_page)).to_be_visible()
    assert app.value(request) is True
    expect(no_js_page.get_by_text("Ada").first).to_be_visible()
