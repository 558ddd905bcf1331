"""Errors in a form lead to their fields."""

from __future__ import annotations

import pytest
from playwright.sync_api import Page, expect
from pydantic import BaseModel, Field

from tests.support.browser import accepted, send
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow

LONG_PROMPT = "\n\n".join(f"Paragraph {number} of what there is to know." for number in range(60))


class Line(BaseModel):
    article: str
    qty: int = Field(ge=1)


class Order(BaseModel):
    customer: str = Field(min_length=2)
    lines: list[Line]
    prices: dict[str, float] = {}


def test_the_error_summary_links_to_the_fields(app: LocalApp, page: Page) -> None:
    initial = {"customer": "Ada", "lines": [{"article": "Tea", "qty": 1}, {"article": "Milk", "qty": 2}]}
    request = app.ask(Order, prompt=LONG_PROMPT, initial={**initial, "prices": {"a.b": 1.0}})
    app.open(page, request)
    page.get_by_label("Qty").nth(1).fill("0")
    page.get_by_label("Value").fill("much")
    send(page)

    expect(page).to_have_title("Error: Review")
    summary = page.get_by_role("alert")
    expect(summary).to_be_in_viewport()
    expect(summary).to_be_focused()
    expect(summary.get_by_role("link")).to_have_text(["Line 2, Qty", "Prices, a.b"])
    summary.get_by_role("link", name="Line 2, Qty").click()
    expect(page.get_by_label("Qty").nth(1)).to_be_focused()
    expect(page.get_by_label("Qty").nth(1)).to_be_in_viewport()
    page.keyboard.press("ControlOrMeta+A")
    page.keyboard.type("3")
    page.get_by_label("Value").fill("2")
    send(page)
    expect(accepted(page)).to_be_visible()
    assert request.wait().lines[1].qty == 3
