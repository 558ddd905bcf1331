"""Times around daylight saving changes, in the browser. The workflow gets the time that the person chose."""

from __future__ import annotations

from datetime import datetime, timezone
from typing import Annotated, Any, Literal

import pytest
from playwright.sync_api import Browser, expect
from pydantic import BaseModel, Field

from tests.support.browser import accepted, check_accessible, send, watched_page
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow


class Window(BaseModel):
    opens: datetime
    closes: datetime | None = None
    pauses: list[datetime] = []


class Later(BaseModel):
    """Part of a union, whose fields the browser doesn't validate."""

    kind: Literal["later"] = "later"
    at: datetime


class Now(BaseModel):
    kind: Literal["now"] = "now"


When = Annotated[Later | Now, Field(discriminator="kind")]


def utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=timezone.utc)


@pytest.mark.parametrize(
    ("zone", "initial", "typed", "meant"),
    [
        ("Europe/Berlin", "2026-10-25T01:30", "2026-10-25T02:45", "2026-10-25T01:45"),
        ("Europe/Berlin", "2026-10-25T00:30", "2026-10-25T02:45", "2026-10-25T00:45"),
        # Here, clocks only go back by half an hour.
        ("Australia/Lord_Howe", "2026-04-04T15:10", "2026-04-05T01:50", "2026-04-04T15:20"),
    ],
)
def test_a_correction_in_the_repeated_hour_keeps_its_offset(
    zone: str, initial: str, typed: str, meant: str, app: LocalApp, browser: Browser
) -> None:
    request = app.ask(datetime, initial=utc(initial))
    with watched_page(browser, app.endpoint, timezone_id=zone) as watched:
        app.open(watched.page, request)
        watched.page.locator("#value").fill(typed)
        send(watched.page)
        expect(accepted(watched.page)).to_be_visible()
    assert request.wait() == utc(meant)


def test_choose_between_two_times_in_the_repeated_hour(app: LocalApp, browser: Browser) -> None:
    initial = Window(opens=utc("2026-07-01T12:30:15.123456"), pauses=[utc("2026-10-25T00:30")])
    request = app.ask(Window, initial=initial)
    with watched_page(browser, app.endpoint, timezone_id="Europe/Berlin") as watched:
        page = watched.page
        app.open(page, request)
        page.get_by_label("Closes").fill("2026-10-25T02:30")
        send(page)
        expect(page.get_by_role("radio", name="Before").first).to_be_focused()
        # Adding a row reloads the form.
        page.get_by_role("button", name="Add entry").click()
        page.get_by_label("Entry 2").fill("2026-10-25T02:59")
        check_accessible(page)
        for number, which in enumerate(("Before", "After", "After")):
            page.get_by_role("radio", name=f"{which} the change").nth(number).check()
        send(page)
        expect(accepted(page)).to_be_visible()
    window = request.wait()
    assert window.opens == initial.opens
    assert window.closes == utc("2026-10-25T00:30")
    assert window.pauses == [utc("2026-10-25T01:30"), utc("2026-10-25T01:59")]


@pytest.mark.parametrize(
    ("data_type", "field"), [(datetime, "Your answer, in"), (When, "At, in")], ids=["checked by the browser", "union"]
)
def test_a_skipped_time_is_invalid(data_type: Any, field: str, app: LocalApp, browser: Browser) -> None:
    request = app.ask(data_type)
    with watched_page(browser, app.endpoint, timezone_id="Europe/Berlin") as watched:
        page = watched.page
        app.open(page, request)
        if field == "At, in":
            page.get_by_role("radio", name="Later").check()
        page.get_by_label(field).fill("2026-03-29T02:30")
        expect(page.get_by_text("02:30 doesn’t exist on this day in Europe/Berlin")).to_be_visible()
        send(page)
        expect(page.get_by_label(field)).to_be_focused()
        assert app.is_open(request)
        page.get_by_label(field).fill("2026-03-29T03:30")
        send(page)
        expect(accepted(page)).to_be_visible()
    answer = request.wait()
    assert (answer.at if field == "At, in" else answer) == utc("2026-03-29T01:30")
