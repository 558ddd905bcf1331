"""Adding, removing and moving rows of a form while the network is slow."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import date, datetime, timezone

import pytest
from playwright.sync_api import Browser, Locator, Page, Route, expect
from pydantic import Field, create_model

from tests.support.browser import Watched, accepted, click_twice, hold, send, wait_until_held, watched_page
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow

EDITS = "**/edit*"


@dataclass
class Stop:
    place: str
    minutes: int


@dataclass
class Tour:
    day: int
    stops: list[Stop] = field(default_factory=list)
    hotel: Stop | None = None


TOUR = {"day": 3, "stops": [Stop("Bath", 10), Stop("Ely", 20), Stop("York", 30)]}


def places(page: Page) -> Locator:
    return page.locator("[id='value.stops'] textarea, [id='value.stops'] input[name$='.place']")


def expect_places(page: Page, *names: str) -> None:
    expect(places(page)).to_have_count(len(names))
    for number, name in enumerate(names):
        expect(places(page).nth(number)).to_have_value(name)


def press(page: Page, name: str) -> None:
    page.get_by_role("button", name=name, exact=True).click()


def let_go(page: Page, held: list[Route]) -> None:
    """Continues the held requests, and doesn't hold later ones."""
    for route in held:
        route.continue_()
    page.unroute(EDITS)


def test_sending_waits_until_a_row_is_removed(app: LocalApp, page: Page) -> None:
    request = app.ask(Tour, initial=TOUR)
    app.open(page, request)
    held = hold(page, EDITS)
    press(page, "Remove stop 2")
    wait_until_held(page, held, 1)
    send(page)
    assert app.is_open(request)
    let_go(page, held)

    expect(accepted(page)).to_be_visible()
    assert request.wait() == Tour(3, [Stop("Bath", 10), Stop("York", 30)])


def test_a_form_can_be_sent_if_its_first_union_was_added(app: LocalApp, page: Page) -> None:
    request = app.ask(list[Stop | int])
    app.open(page, request)
    press(page, "Add entry")
    page.get_by_role("radio", name="Int").check()
    page.locator("[id='value.n0.1']").fill("3")
    send(page)

    expect(accepted(page)).to_be_visible()
    assert request.wait() == [3]


def test_a_mistyped_date_is_not_sent_as_empty_in_a_form_with_a_union(app: LocalApp, page: Page) -> None:
    request = app.ask(tuple[Stop | int, date | None], initial=(1, None))
    app.open(page, request)
    day = page.locator("input[type=date]")
    day.press_sequentially("02302026")
    send(page)

    expect(day).to_be_focused()
    assert app.is_open(request)


def test_typing_while_a_row_is_added(app: LocalApp, page: Page) -> None:
    request = app.ask(Tour, initial=TOUR)
    app.open(page, request)
    held = hold(page, EDITS)
    press(page, "Add stop")
    wait_until_held(page, held, 1)
    day = page.get_by_label("Day")
    day.fill("")
    day.press_sequentially("1")
    held[0].continue_()
    wait_until_held(page, held, 2)
    expect(places(page)).to_have_count(3)
    let_go(page, held[1:])

    expect(places(page)).to_have_count(4)
    expect(day).to_be_focused()
    page.keyboard.type("4")
    expect(day).to_have_value("14")


def test_nothing_is_sent_if_removing_a_row_fails(app: LocalApp, watched: Watched) -> None:
    page, request = watched.page, app.ask(Tour, initial=TOUR)
    app.open(page, request)
    held = hold(page, EDITS)
    press(page, "Remove stop 2")
    wait_until_held(page, held, 1)
    send(page)
    held[0].abort()
    expect(page.locator("#live")).to_contain_text("The app can’t be reached.")
    assert app.is_open(request)
    page.unroute(EDITS)
    press(page, "Remove stop 2")
    expect_places(page, "Bath", "York")
    send(page)
    expect(accepted(page)).to_be_visible()
    assert watched.sent("POST", "/submit") == 1
    watched.faults[:] = [fault for fault in watched.faults if "ERR_FAILED" not in fault]


@pytest.mark.parametrize("has_script", [True, False])
def test_enter_in_a_field_does_nothing(has_script: bool, app: LocalApp, browser: Browser) -> None:
    request = app.ask(Tour, initial=TOUR)
    with watched_page(browser, app.endpoint, java_script_enabled=has_script) as watched:
        page = watched.page
        app.open(page, request)
        before = page.locator("form.answer").inner_html()
        page.get_by_label("Minutes").first.press("Enter")
        page.wait_for_timeout(300)
        assert page.locator("form.answer").inner_html() == before
        assert app.is_open(request)
        send(page)
        expect(accepted(page)).to_be_visible()


def test_rows_in_a_review(app: LocalApp, page: Page) -> None:
    request = app.review(["one", "two"], list[int])
    app.open(page, request)
    expect(page.locator(".review-saved")).to_have_text("All saved")
    held = hold(page, EDITS)
    press(page, "Add entry")
    press(page, "Add entry")
    wait_until_held(page, held, 1)
    let_go(page, held)
    expect(page.locator(".row")).to_have_count(2)
    expect(page.locator(".review-entry").first).to_contain_text("not saved")
    page.get_by_label("Entry 1").fill("4")
    page.get_by_label("Entry 1").press("Enter")
    page.get_by_label("Entry 2").fill("5")
    press(page, "Save and continue")
    expect(page.locator("#review-decided")).to_have_text("1")
    expect(page.locator(".review-saved")).to_have_text("All saved")
    assert app.decisions(request) == {0: [4, 5]}


@pytest.mark.parametrize("button", ["Add stop", "Remove stop 2"])
def test_an_answer_that_waits_for_a_row_is_not_sent_with_other_values(app: LocalApp, page: Page, button: str) -> None:
    request = app.ask(Tour, initial=TOUR)
    app.open(page, request)
    held = hold(page, EDITS)
    press(page, button)
    wait_until_held(page, held, 1)
    send(page)
    expect(page.locator("#live")).to_contain_text("Sending your answer")
    if button != "Add stop":
        page.get_by_label("Day").fill("1")
    page.wait_for_timeout(1100)
    let_go(page, held)

    expect(page.locator("#live")).to_contain_text("the form has changed")
    assert app.is_open(request)


def test_a_double_click_removes_one_row(app: LocalApp, page: Page) -> None:
    request = app.ask(Tour, initial=TOUR)
    app.open(page, request)

    click_twice(page.get_by_role("button", name="Remove stop 1"), lambda: expect_places(page, "Ely", "York"))
    send(page)

    assert request.wait() == Tour(3, [Stop("Ely", 20), Stop("York", 30)])


@dataclass
class Bucket:
    delete_at: datetime | None
    tags: list[str]


def test_a_cleared_time_stays_empty_if_a_row_is_removed(app: LocalApp, page: Page) -> None:
    request = app.ask(Bucket, initial=Bucket(datetime(2027, 1, 2, 3, 4, 5, 678901, timezone.utc), ["old"]))
    app.open(page, request)

    page.locator("[id='value.delete_at']").fill("")
    page.locator("button[value^='remove:']").click()
    expect(page.locator("button[value^='remove:']")).to_have_count(0)
    send(page)

    assert request.wait() == Bucket(None, [])


def test_a_field_can_have_any_name(app: LocalApp, page: Page) -> None:
    name = 'og:price\n"net"\r~2'
    model = create_model("Product", prices=(list[int], Field(alias=name)))
    request = app.ask(model, initial={name: [1, 2]})
    app.open(page, request)

    page.locator("button[value^='remove:']").first.click()
    send(page)

    assert request.wait().prices == [2]
