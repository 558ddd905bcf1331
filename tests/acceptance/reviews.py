"""Items and steps that the browser tests of reviews share."""

from __future__ import annotations

import re
from typing import Any, Literal

import httpx
from playwright.sync_api import Page, expect
from pydantic import BaseModel

from tests.support.sites import LocalApp, Question

Label = Literal["good", "bad", "unsure"]


class Invoice(BaseModel):
    customer: str
    total: float


INVOICES = [{"customer": f"Firm {number}", "total": 10.0 * number} for number in range(4)]


def texts(count: int) -> list[str]:
    return [f"Item {number}" for number in range(count)]


def save_decisions(app: LocalApp, request: Question, decisions: dict[int, Any]) -> None:
    """Saves decisions, as another tab does."""
    entries = [{"items": [number], "value": value} for number, value in decisions.items()]
    body = {"request_id": request.request_id, "token": request.token, "decisions": entries}
    httpx.post(f"{app.endpoint}/review/progress", json=body, timeout=60).raise_for_status()


def heading(page: Page, number: int, count: int) -> None:
    expect(page.get_by_role("heading", name=re.compile(rf"^Item {number} of {count}$"))).to_be_visible()


def all_saved(page: Page) -> None:
    """Waits until the JavaScript is ready, and has saved all decisions."""
    expect(page.locator(".review-saved")).to_have_text("All saved")


def confirm(page: Page, button: str) -> None:
    page.get_by_role("dialog").get_by_role("button", name=button).click()
