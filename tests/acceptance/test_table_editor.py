"""The table editor in the browser."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import date
from tempfile import TemporaryDirectory
from typing import Any
from urllib.parse import quote

import numpy as np
import pandas as pd
import pytest
from playwright.sync_api import Browser, Locator, Page, Route, expect

from tests.support.browser import add_comment, check_accessible, hold, wait_until_held, watched_page
from tests.support.sites import LocalApp, Question, local_app

pytestmark = pytest.mark.slow

ROWS = 60
CITIES = ["Berlin", "Lagos", None, "São Paulo"]


def orders(rows: int = ROWS) -> Any:
    """Returns a data frame with a column of each type."""
    numbers = range(rows)
    return pd.DataFrame(
        {
            "order": np.arange(1000, 1000 + rows),
            "city": [CITIES[number % 4] for number in numbers],
            "amount": [number / 4 for number in numbers],
            "paid": [number % 3 > 0 for number in numbers],
            "state": pd.Categorical([["open", "shipped", "lost"][number % 3] for number in numbers]),
            "day": [date(2026, 1, 1 + number % 28) for number in numbers],
            "at": pd.date_range("2026-01-01 08:00", periods=rows, freq="37min"),
            "there": pd.date_range("2026-01-01 08:00", periods=rows, freq="37min", tz="Europe/Berlin"),
            "pieces": pd.array([number % 7 or None for number in numbers], dtype="UInt8"),
            "tags": [["a", "b"]] * rows,
        }
    )


ORDER, CITY, AMOUNT, PAID, STATE, DAY, AT, THERE, PIECES, TAGS = range(10)


@dataclass(frozen=True)
class EditedTable:
    """A question that asks for changes to a data frame."""

    app: LocalApp
    request: Question

    @property
    def url(self) -> str:
        return self.app.link(self.request).url

    @property
    def result(self) -> Any:
        """The data frame that the workflow gets."""
        return self.request.wait()


@contextmanager
def open_table(frame: Any) -> Iterator[EditedTable]:
    """Runs an app with a question that asks for changes to a data frame."""
    with TemporaryDirectory() as folder, local_app(folder) as app:
        yield EditedTable(app, app.ask(type(frame), name="readings", prompt="Please correct it.", initial=frame))


@pytest.fixture
def table() -> Iterator[EditedTable]:
    with open_table(orders()) as opened:
        yield opened


@pytest.fixture
def page(browser: Browser, table: EditedTable) -> Iterator[Page]:
    """A page with the table."""
    with watched_page(browser, table.app.endpoint, locale="en-GB") as watched:
        watched.page.context.grant_permissions(["clipboard-read", "clipboard-write"])
        load(watched.page, table)
        yield watched.page


def load(page: Page, table: EditedTable) -> None:
    page.goto(table.url)
    expect(page.get_by_role("grid")).to_be_visible()


def cell(page: Page, row: int, column: int) -> Locator:
    return page.locator(f'.table-row[data-index="{row}"] [data-column="{column}"]')


def press(page: Page, *keys: str) -> None:
    for key in keys:
        page.keyboard.press(key)


def go(page: Page, row: int, column: int) -> None:
    if not cell(page, row, column).count():
        page.locator(".table-scroll").evaluate("(element, row) => { element.scrollTop = row * 34 - 99; }", row)
    cell(page, row, column).click()
    expect(cell(page, row, column)).to_be_focused()


def type_into(page: Page, row: int, column: int, text: str) -> None:
    go(page, row, column)
    page.keyboard.type(text)
    press(page, "Enter")


def sent(page: Page, table: EditedTable) -> Any:
    """Sends the answer, and returns the accepted changes."""
    page.get_by_role("button", name="Send answer").click()
    expect(page.get_by_text("Answer accepted")).to_be_visible()
    return table.app.value(table.request)


def status(page: Page) -> Locator:
    return page.locator(".table-status")


def note(page: Page) -> Locator:
    return page.locator(".table-note")


def clipboard(page: Page, text: str) -> None:
    page.evaluate("text => navigator.clipboard.writeText(text)", text)


def test_categories_that_differ_by_a_space_stay_different(browser: Browser) -> None:
    frame = pd.DataFrame({"city": pd.Categorical(["Rome"], categories=["Rome", "Paris ", "Paris"])})
    with open_table(frame) as table, watched_page(browser, table.app.endpoint) as watched:
        page = watched.page
        load(page, table)
        cell(page, 0, 0).dblclick()
        cell(page, 0, 0).locator("select").select_option(value="Paris ")
        press(page, "Enter")
        sent(page, table)
        assert table.result["city"].tolist() == ["Paris "]


def test_typing_picks_a_choice_by_its_whole_name(browser: Browser) -> None:
    moods = pd.Categorical(["good"], categories=["negative", "neutral", "good"])
    with open_table(pd.DataFrame({"mood": moods, "ok": [True]})) as table:
        with watched_page(browser, table.app.endpoint) as watched:
            watched.page.clock.set_fixed_time("2026-01-01T00:00:00Z")  # A pause would start a new search.
            load(watched.page, table)
            type_into(watched.page, 0, 0, "neu")
            type_into(watched.page, 0, 1, "no")
            sent(watched.page, table)
        assert table.result.iloc[0].tolist() == ["neutral", False]


def test_an_incomplete_date_is_not_sent_as_the_old_one(table: EditedTable, page: Page) -> None:
    go(page, 1, DAY)
    press(page, "Enter", "Backspace")

    page.get_by_role("button", name="Send answer").click()

    expect(cell(page, 1, DAY)).to_have_attribute("aria-invalid", "true")
    assert table.app.is_open(table.request)


def test_type_into_cells(table: EditedTable, page: Page) -> None:
    typed: list[tuple[int, str, object]] = [
        (ORDER, "-42", -42),
        (ORDER, str(2**63 - 1), 2**63 - 1),
        (CITY, 'Zoë, 東京 "x"', 'Zoë, 東京 "x"'),
        (AMOUNT, "-1.5e3", -1500.0),
        (DAY, "2026-12-31", date(2026, 12, 31)),
        (AT, "2027-01-31 13:45", pd.Timestamp("2027-01-31 13:45")),
        (THERE, "2026-10-25T02:30:00+01:00", pd.Timestamp("2026-10-25T01:30:00Z")),
        (THERE, "2026-07-01 12:00", pd.Timestamp("2026-07-01T10:00:00Z")),
        (PIECES, "255", 255),
    ]
    for row, (column, text, _) in enumerate(typed):
        type_into(page, row, column, text)
        expect(cell(page, row, column)).to_have_class(re.compile("is-changed"))
    expect(status(page)).to_have_text("9 cells changed")

    sent(page, table)
    assert [table.result.iloc[row, column] for row, (column, _, _) in enumerate(typed)] == [each[2] for each in typed]
    assert table.result.dtypes.tolist() == orders().dtypes.tolist()


def test_only_the_display_rounds_numbers(browser: Browser) -> None:
    frame = pd.DataFrame({"share": [1 / 7, 2 / 7]})
    with open_table(frame) as table, watched_page(browser, table.app.endpoint) as watched:
        page = watched.page
        load(page, table)
        expect(cell(page, 0, 0)).to_have_text("0.142857")
        go(page, 0, 0)
        press(page, "F2")
        expect(cell(page, 0, 0).locator("input")).to_have_value(repr(1 / 7))
        press(page, "Enter")
        type_into(page, 1, 0, "0.123456789")
        expect(cell(page, 1, 0)).to_have_text("0.123456789")
        sent(page, table)
        assert table.result["share"].tolist() == [1 / 7, 0.123456789]


def test_each_column_has_its_own_input(table: EditedTable, page: Page) -> None:
    edits: list[tuple[str, int, str, str, object]] = [
        ("F2", DAY, "input[type=date]", "2026-03-04", date(2026, 3, 4)),
        ("Enter", AT, "input[type=datetime-local]", "2026-03-04T05:06:07", pd.Timestamp("2026-03-04T05:06:07")),
        ("double click", STATE, "select", "lost", "lost"),
        ("Enter", PAID, "select", "false", False),
        ("double click", CITY, "textarea", "Oslo", "Oslo"),
    ]
    for key, column, selector, filled, _ in edits:
        go(page, 1, column)
        if key == "double click":
            cell(page, 1, column).dblclick()
        else:
            press(page, key)
        field = cell(page, 1, column).locator(selector)
        expect(field).to_be_focused()
        if selector == "select":
            field.select_option(filled)
        else:
            field.fill(filled)
        press(page, "Enter")
        expect(cell(page, 2, column)).to_be_focused()

    sent(page, table)
    assert [table.result.iloc[1, edit[1]] for edit in edits] == [edit[-1] for edit in edits]


def test_keys_work_as_in_a_spreadsheet(page: Page) -> None:
    go(page, 1, CITY)
    steps: list[tuple[str, int, int]] = [
        ("ArrowRight", 1, AMOUNT),
        ("ArrowDown", 2, AMOUNT),
        ("ArrowLeft", 2, CITY),
        ("ArrowUp", 1, CITY),
        ("Tab", 1, AMOUNT),
        ("Shift+Tab", 1, CITY),
        ("End", 1, TAGS),
        ("Home", 1, ORDER),
        ("Control+End", ROWS - 1, TAGS),
        ("ArrowDown", ROWS - 1, TAGS),
        ("Control+ArrowUp", 0, TAGS),
        ("Control+ArrowLeft", 0, ORDER),
        ("ArrowLeft", 0, ORDER),
        ("Control+ArrowDown", ROWS - 1, ORDER),
        ("Control+Home", 0, ORDER),
    ]
    for key, row, column in steps:
        press(page, key)
        expect(cell(page, row, column), key).to_be_focused()
        expect(cell(page, row, column), key).to_be_in_viewport()
    press(page, "PageDown")
    index = int(page.evaluate("() => document.activeElement.parentElement.dataset.index"))
    assert 5 < index < 30
    press(page, "PageUp")
    expect(cell(page, 0, ORDER)).to_be_focused()


def test_tab_leaves_the_table(page: Page) -> None:
    go(page, 1, TAGS)
    press(page, "Tab")
    assert not page.evaluate("() => Boolean(document.activeElement.closest('.table-scroll'))")
    press(page, "Shift+Tab")
    expect(cell(page, 1, TAGS)).to_be_focused()
    press(page, "Home", "Shift+Tab")
    assert not page.evaluate("() => Boolean(document.activeElement.closest('.table-scroll'))")


def selected(page: Page) -> int:
    return page.locator('.table-cell[aria-selected="true"]').count()


def test_select_a_range(page: Page) -> None:
    go(page, 1, CITY)
    press(page, "Shift+ArrowRight", "Shift+ArrowDown", "Shift+ArrowDown")
    assert selected(page) == 6
    press(page, "Shift+Space")
    assert selected(page) == 10
    press(page, "Escape")
    assert selected(page) == 1
    cell(page, 2, ORDER).hover()
    page.mouse.down()
    cell(page, 4, AMOUNT).hover()
    page.mouse.up()
    assert selected(page) == 9
    cell(page, 3, STATE).click(modifiers=["Shift"])
    assert selected(page) == 10
    page.get_by_role("rowheader", name="5", exact=True).click()
    assert selected(page) == 10
    page.get_by_role("columnheader", name="city").click()
    expect(page.get_by_role("button", name=f"Remove {ROWS} rows")).to_be_visible()
    press(page, "Control+A")
    expect(cell(page, 0, TAGS)).to_have_attribute("aria-selected", "true")


def test_invalid_cells_are_not_sent(table: EditedTable, page: Page) -> None:
    go(page, 1, PIECES)
    page.keyboard.type("256")
    expect(note(page)).to_contain_text("at most 255")
    expect(cell(page, 1, PIECES).locator("input")).to_have_attribute("aria-invalid", "true")
    press(page, "Enter")
    expect(cell(page, 1, PIECES)).to_have_attribute("aria-invalid", "true")
    expect(page.locator(".sr-only[role=status]")).to_contain_text("at most 255")
    go(page, 3, ORDER)
    press(page, "Delete")
    expect(note(page)).to_contain_text("can’t be empty")
    expect(status(page)).to_have_text("2 cells changed, 2 cells are invalid")
    press(page, "Control+End")
    page.get_by_role("button", name="Send answer").click()
    expect(cell(page, 1, PIECES)).to_be_focused()
    assert table.app.is_open(table.request)
    page.get_by_role("button", name="Next problem").click()
    expect(cell(page, 3, ORDER)).to_be_focused()
    page.keyboard.type("5")
    press(page, "Enter")
    page.get_by_role("button", name="Next problem").click()
    press(page, "F2", "Backspace", "Enter")

    assert sent(page, table)["edited"] == [[1, PIECES, 25], [3, ORDER, 5]]


def test_errors_of_each_column_type(page: Page) -> None:
    for column, typed, reason in [
        (ORDER, "1.5", "whole number"),
        (ORDER, str(2**63), "too large"),
        (AMOUNT, "1,5", "point"),
        (DAY, "2026-02-30", "doesn’t exist"),
        (AT, "2026-01-31 12:00Z", "no time zone"),
        (THERE, "yesterday", "date and time"),
        (THERE, "2026-10-25 02:30", "Add +02:00 or +01:00"),
        (THERE, "2026-03-29 02:30", "the clocks go forward"),
        (THERE, "2026-07-01 12:00+01:00", "isn’t at +01:00"),
    ]:
        type_into(page, 1, column, typed)
        go(page, 1, column)
        expect(note(page).locator("strong")).to_contain_text(reason)
        expect(cell(page, 1, column)).to_have_text(typed)


def test_add_remove_and_restore_rows(table: EditedTable, page: Page) -> None:
    go(page, 2, CITY)
    press(page, "Shift+ArrowDown")
    page.get_by_role("button", name="Remove 2 rows").click()
    expect(status(page)).to_have_text("2 rows removed")
    expect(page.get_by_role("rowheader", name="3 removed")).to_be_visible()
    go(page, 3, CITY)
    page.get_by_role("button", name="Restore row").click()
    page.get_by_role("button", name="Add row").click()
    expect(cell(page, ROWS, ORDER)).to_be_focused()
    expect(status(page)).to_contain_text("1 row added, 1 row removed, 2 cells are invalid")
    page.keyboard.type("7")
    press(page, "Tab")
    page.keyboard.type("Rome")
    press(page, "Tab", "Tab", "t", "Enter")
    page.get_by_role("button", name="Add row").click()
    page.get_by_role("button", name="Remove row").click()

    changes = sent(page, table)
    assert changes == {
        "edited": [],
        "added": [[7, "Rome", None, True, None, None, None, None, None, None]],
        "removed": [2],
    }
    assert table.result.index.tolist() == [*range(2), *range(3, ROWS + 1)]


def test_undo_and_redo(table: EditedTable, page: Page) -> None:
    type_into(page, 0, CITY, "one")
    type_into(page, 1, CITY, "two")
    page.get_by_role("button", name="Add row").click()
    go(page, ROWS - 1, CITY)
    page.get_by_role("button", name="Remove row").click()
    expect(status(page)).to_contain_text("2 cells changed, 1 row added, 1 row removed")
    press(page, "Control+z", "Control+z")
    expect(status(page)).to_have_text("2 cells changed")
    press(page, "Control+z", "Control+z", "Control+z")
    expect(status(page)).to_have_text("No changes.")
    expect(page.get_by_role("button", name="Undo")).to_have_attribute("aria-disabled", "true")
    press(page, "Control+y", "Control+Shift+Z")
    expect(status(page)).to_have_text("2 cells changed")
    page.get_by_role("button", name="Redo").click()
    expect(status(page)).to_contain_text("1 row added")
    page.get_by_role("button", name="Undo all").click()
    expect(status(page)).to_have_text("No changes.")
    page.get_by_role("button", name="Undo", exact=True).click()
    expect(status(page)).to_contain_text("2 cells changed, 1 row added")
    press(page, "Control+Home")
    page.get_by_role("button", name="Undo", exact=True).click()

    assert sent(page, table)["edited"] == [[0, CITY, "one"], [1, CITY, "two"]]


def test_paste_from_a_spreadsheet(table: EditedTable, page: Page) -> None:
    clipboard(page, '1\t"two\nlines ""quoted"""\t3.5\tTRUE\tlost\n4\t\t5\tFALSE\topen\r\n')
    go(page, ROWS - 1, ORDER)
    press(page, "Control+v")
    expect(status(page)).to_have_text("3 cells changed, 1 row added")

    changes = sent(page, table)
    # The other pasted cells already had these values.
    assert changes["edited"] == [
        [ROWS - 1, ORDER, 1],
        [ROWS - 1, CITY, 'two\nlines "quoted"'],
        [ROWS - 1, AMOUNT, 3.5],
    ]
    assert changes["added"] == [[4, None, 5.0, False, "open", None, None, None, None, None]]


def test_copy_cut_and_paste(table: EditedTable, page: Page) -> None:
    type_into(page, 0, CITY, 'a "b"')
    go(page, 0, CITY)
    press(page, "Shift+ArrowRight", "Shift+ArrowDown", "Control+c")
    assert page.evaluate("() => navigator.clipboard.readText()") == '"a ""b"""\t0\nLagos\t0.25'
    go(page, 4, CITY)
    press(page, "Control+v")
    expect(cell(page, 5, AMOUNT)).to_have_text("0.25")
    go(page, 8, CITY)
    press(page, "Control+x")
    expect(cell(page, 8, CITY)).to_have_text("")

    result = sent(page, table)
    assert {tuple(edit) for edit in result["edited"] if edit[0] >= 4} == {
        (4, CITY, 'a "b"'),
        (4, AMOUNT, 0.0),
        (5, AMOUNT, 0.25),
        (8, CITY, None),
    }


def test_changes_survive_a_reload(table: EditedTable, page: Page) -> None:
    type_into(page, 0, CITY, "kept")
    type_into(page, 1, PIECES, "999")
    go(page, 5, CITY)
    page.get_by_role("button", name="Remove row").click()
    page.get_by_role("button", name="Add row").click()
    page.keyboard.type("7")
    press(page, "Enter")
    expected = "2 cells changed, 1 row added, 1 row removed, 2 cells are invalid"
    expect(status(page)).to_have_text(expected)
    page.reload()

    expect(status(page)).to_have_text(expected)
    expect(cell(page, 0, CITY)).to_have_text("kept")
    expect(cell(page, 1, PIECES)).to_have_text("999")


def test_an_error_of_the_app_is_shown_at_its_cell(table: EditedTable, page: Page) -> None:
    type_into(page, 3, CITY, "kept")

    def tamper(route: Route) -> None:
        changes = quote(json.dumps({"edited": [[3, CITY, "kept"], [1, ORDER, "x"]]}))
        route.continue_(post_data=re.sub(r"\bvalue=[^&]*", f"value={changes}", route.request.post_data or ""))

    page.route("**/submit?*", tamper)
    page.get_by_role("button", name="Send answer").click()
    expect(page.get_by_role("alert")).to_be_visible()
    page.unroute("**/submit?*")

    expect(cell(page, 3, CITY)).to_have_text("kept")
    expect(cell(page, 1, ORDER)).to_have_attribute("aria-invalid", "true")
    assert table.app.is_open(table.request)


def test_corrections_after_an_error_survive_a_reload(page: Page) -> None:
    type_into(page, 3, CITY, "sent")
    add_comment(page, "x")
    page.locator("#comment").evaluate("comment => comment.value = 'x'.repeat(6000)")
    page.get_by_role("button", name="Send answer").click()
    expect(page.get_by_role("alert")).to_be_visible()
    type_into(page, 3, CITY, "corrected")
    page.reload()

    expect(cell(page, 3, CITY)).to_have_text("corrected")


def test_a_row_that_is_removed_after_sending_is_not_sent(table: EditedTable, page: Page) -> None:
    go(page, 5, CITY)
    page.evaluate("connection.stop(), connection.schedule()")
    held = hold(page, "**/state?*")
    page.get_by_role("button", name="Send answer").click()
    wait_until_held(page, held, 1)
    page.get_by_role("button", name="Remove row").click()
    held[0].continue_()

    expect(page.get_by_text("the form has changed")).to_be_visible()
    assert table.app.is_open(table.request)


def test_the_table_requires_javascript(browser: Browser, table: EditedTable) -> None:
    with watched_page(browser, table.app.endpoint, java_script_enabled=False) as watched:
        watched.page.goto(table.url)
        expect(watched.page.locator("noscript p")).to_be_visible()
        expect(watched.page.locator("noscript p")).to_contain_text("You need JavaScript")
        watched.page.get_by_role("button", name="Send answer").click()
        expect(watched.page.get_by_text("hadn't loaded the table")).to_be_visible()
    assert table.app.is_open(table.request)


def test_a_second_tap_edits_on_a_phone(browser: Browser, table: EditedTable) -> None:
    size = {"width": 375, "height": 720}
    with watched_page(browser, table.app.endpoint, viewport=size, has_touch=True, is_mobile=True) as watched:
        page = watched.page
        load(page, table)
        cell(page, 2, CITY).tap()
        expect(cell(page, 2, CITY)).to_be_focused()
        cell(page, 2, CITY).tap()
        cell(page, 2, CITY).locator("textarea").fill("Bonn")
        page.get_by_role("button", name="Send answer").tap()
        expect(page.get_by_text("Answer accepted")).to_be_visible()
    assert table.result.iloc[2, CITY] == "Bonn"


def test_the_table_is_accessible(page: Page) -> None:
    type_into(page, 0, AMOUNT, "12.5")
    type_into(page, 1, AMOUNT, "abc")
    go(page, 3, CITY)
    press(page, "Shift+ArrowDown")
    page.get_by_role("button", name="Remove 2 rows").click()
    page.get_by_role("button", name="Add row").click()
    press(page, "Control+Home", "ArrowDown", "ArrowRight", "ArrowRight")
    check_accessible(page)
    go(page, 2, DAY)
    press(page, "F2")
    check_accessible(page)


def test_a_long_table_only_renders_visible_rows(browser: Browser) -> None:
    with open_table(orders(10_000)) as table, watched_page(browser, table.app.endpoint) as watched:
        page = watched.page
        load(page, table)
        go(page, 5_000, CITY)
        press(page, "Control+End")
        expect(cell(page, 9_999, TAGS)).to_be_focused()
        assert page.locator(".table-row").count() < 200
        type_into(page, 9_999, CITY, "last")
        assert sent(page, table)["edited"] == [[9_999, CITY, "last"]]
