"""Drafts in the browser survive reloads and network failures."""

from __future__ import annotations

import json

import pytest
from playwright.sync_api import Browser, Page, expect
from pydantic import BaseModel, SecretStr

from tests.support.browser import accepted, add_comment, check_accessible, hold, send, wait_until_held
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow


class Stop(BaseModel):
    place: str
    minutes: int


class Tour(BaseModel):
    guide: str
    password: SecretStr
    stops: list[Stop] = []


def kept(page: Page) -> str:
    """Returns everything that the browser has stored."""
    return json.dumps(page.evaluate("() => ({...sessionStorage, ...localStorage})"))


def restored(page: Page) -> None:
    expect(page.get_by_text("Your draft was restored.")).to_be_visible()


def test_a_draft_survives_a_reload(app: LocalApp, page: Page) -> None:
    request = app.ask(str)
    app.open(page, request)
    page.locator("#value").fill("half an hour\nof work")
    add_comment(page, "and why")
    page.reload()
    expect(page.locator("#value")).to_have_value("half an hour\nof work")
    expect(page.locator("#comment")).to_have_value("and why")
    check_accessible(page)
    page.get_by_role("button", name="Discard it").click()
    expect(page.locator("#value")).to_have_value("")
    page.reload()
    expect(page.locator("#value")).to_have_value("")

    page.locator("#value").fill("the answer")
    page.reload()
    restored(page)
    send(page)
    expect(accepted(page)).to_be_visible()
    assert "the answer" not in kept(page)
    assert app.value(request) == "the answer"


def test_send_again_after_a_network_failure(app: LocalApp, browser: Browser) -> None:
    request = app.ask(str)
    context = browser.new_context()
    page = context.new_page()
    app.open(page, request)
    page.locator("#value").fill("half an hour of work")
    context.set_offline(True)
    send(page)
    expect(page.get_by_role("status")).to_contain_text("answer wasn’t sent")
    check_accessible(page)
    context.set_offline(False)
    page.locator("#value").fill("half an hour of work, and more")
    send(page)
    expect(accepted(page)).to_be_visible()
    context.close()
    assert app.value(request) == "half an hour of work, and more"


def test_drafts_include_rows_but_no_secrets(app: LocalApp, page: Page) -> None:
    request = app.ask(Tour)
    app.open(page, request)
    page.get_by_label("Guide").fill("Ada")
    page.get_by_label("Password").fill("hunter2")
    for number, place in enumerate(("Bath", "York")):
        page.get_by_role("button", name="Add stop").click()
        page.get_by_label("Place").nth(number).fill(place)
        page.get_by_label("Minutes").nth(number).fill("20")
    page.reload()
    restored(page)
    expect(page.get_by_label("Place").nth(1)).to_have_value("York")
    expect(page.get_by_label("Password")).to_have_value("")
    expect(page.get_by_text("Enter any secrets again.")).to_be_visible()
    assert "York" in kept(page)
    assert "hunter2" not in kept(page)

    page.get_by_label("Password").fill("hunter3")
    send(page)
    expect(accepted(page)).to_be_visible()
    tour = request.wait()
    assert (tour.guide, tour.password.get_secret_value()) == ("Ada", "hunter3")
    assert [stop.place for stop in tour.stops] == ["Bath", "York"]


def test_a_draft_that_arrives_late_does_not_replace_what_was_typed(app: LocalApp, page: Page) -> None:
    app.open(page, app.ask(Tour))
    page.get_by_role("button", name="Add stop").click()
    page.get_by_label("Place").fill("Bath")
    address = page.locator("form.answer").get_attribute("data-edit") or ""
    held = hold(page, f"**/{address.lstrip('./')}*")
    page.reload()
    wait_until_held(page, held, 1)
    page.get_by_label("Guide").fill("Ada")
    page.wait_for_function("() => JSON.stringify({...sessionStorage}).includes('Ada')")
    held[0].continue_()

    expect(page.get_by_text("Your draft couldn’t be restored.")).to_be_visible()
    expect(page.get_by_label("Guide")).to_have_value("Ada")
    page.get_by_role("button", name="Try again").click()
    wait_until_held(page, held, 2)
    held[1].continue_()
    expect(page.get_by_label("Place")).to_have_value("Bath")
