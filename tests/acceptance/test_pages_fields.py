"""Every type of field in the browser, with and without JavaScript."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal

import pytest
from playwright.sync_api import Browser, Page, expect
from pydantic import BaseModel, EmailStr, Field, HttpUrl, NaiveDatetime, SecretStr

from tests.support.browser import accepted, check_accessible, send, tab_to, watched_page
from tests.support.shapes import Add, Expression, Number
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow

COUNTRIES = tuple(f"Country {number:02}" for number in range(1, 41))
Country = Literal[COUNTRIES]  # type: ignore[valid-type]  # As many as there are.
CITIES = ("Bonn", "Paris Nord", "Paris ", "Paris", *(f"City {number}" for number in range(12)))
City = Literal[CITIES]  # type: ignore[valid-type]


class Priority(Enum):
    NOW = "now"
    SOON = "soon"
    LATER = "later"


@dataclass
class Customer:
    name: str
    email: EmailStr
    website: HttpUrl | None = None


class Line(BaseModel):
    article: Annotated[str, Field(min_length=1, max_length=80)]
    price: Annotated[Decimal, Field(ge=0, decimal_places=2, description="In euros, without tax.")]
    quantity: Annotated[int, Field(ge=1, le=999)] = 1


class Card(BaseModel):
    kind: Literal["card"] = "card"
    last_digits: Annotated[str, Field(pattern=r"^\d{4}$")]


class Transfer(BaseModel):
    kind: Literal["transfer"] = "transfer"
    iban: str
    arrives: date


class Bill(BaseModel):
    number: Annotated[str, Field(title="Invoice number", description="As printed at the top right.")]
    customer: Customer
    issued: date
    due: datetime
    lines: list[Line]
    payment: Annotated[Card | Transfer, Field(discriminator="kind")]
    priority: Priority = Priority.SOON
    country: Country | None = None
    labels: set[Literal["export", "rush", "gift"]] = set()
    notes: dict[str, str] = {}
    delivery: Customer | None = None
    approved: bool = False


@dataclass
class Node:
    label: str
    children: list[Node] = field(default_factory=list)


@dataclass(frozen=True)
class Kind:
    """A type of field.

    Attributes:
        data_type: The requested type.
        fill: Fills in the form and submits it.
        value: The value that the workflow gets.
    """

    data_type: Any
    fill: Callable[[Page], None]
    value: Any


def typed(text: str, label: str = "Your answer") -> Callable[[Page], None]:
    def fill(page: Page) -> None:
        page.get_by_label(label).first.fill(text)
        send(page)

    return fill


def pressed(name: str) -> Callable[[Page], None]:
    return lambda page: page.get_by_role("button", name=name, exact=True).click()


def picked(*names: str) -> Callable[[Page], None]:
    def fill(page: Page) -> None:
        for name in names:
            page.get_by_text(name, exact=True).click()
        send(page)

    return fill


def add(page: Page, name: str) -> None:
    before = page.locator(".row").count()
    page.get_by_role("button", name=name, exact=True).click()
    expect(page.locator(".row")).to_have_count(before + 1)


def rows(page: Page) -> None:
    for number, text in enumerate(("3", "1", "2"), 1):
        add(page, "Add entry")
        page.get_by_label(f"Entry {number}").fill(text)
    page.get_by_role("button", name="Move entry 1 down").click()
    expect(page.get_by_label("Entry 1")).to_have_value("1")
    page.get_by_role("button", name="Move entry 3 up").click()
    expect(page.get_by_label("Entry 2")).to_have_value("2")
    page.get_by_role("button", name="Remove entry 3").click()
    expect(page.locator(".row")).to_have_count(2)
    send(page)


def names_and_numbers(page: Page) -> None:
    for number, (name, value) in enumerate((("alpha", "1"), ("beta", "2"))):
        add(page, "Add entry")
        page.get_by_label("Name").nth(number).fill(name)
        page.get_by_label("Value").nth(number).fill(value)
    send(page)


def by_card(page: Page) -> None:
    page.get_by_role("radio", name="Transfer").check()
    page.get_by_label("Iban").fill("left over")
    page.get_by_role("radio", name="Card").check()
    page.get_by_label("Last digits").fill("1234")
    send(page)


def with_customer(page: Page) -> None:
    page.get_by_role("button", name="Add your answer").click()
    page.get_by_label("Name").fill("Ada")
    page.get_by_label("Email").fill("ada@example.org")
    send(page)


def expression(page: Page) -> None:
    page.locator("[id='value']").get_by_role("radio", name="Add").first.check()
    left, right = (page.locator(f"[id='value.add.{side}']") for side in ("left", "right"))
    left.get_by_role("radio", name="Add").check()
    left.get_by_role("button", name="Show its fields").click()
    inner = [page.locator(f"[id='value.add.left.add.{side}']") for side in ("left", "right")]
    expect(inner[0]).to_be_visible()
    for number, side in enumerate((*inner, right)):
        side.get_by_role("radio", name="Number").check()
        side.get_by_label("Value").fill(str(number))
    send(page)


def tree(page: Page) -> None:
    page.get_by_label("Label").fill("root")
    add(page, "Add node")
    page.get_by_label("Label").nth(1).fill("leaf")
    send(page)


def table(page: Page) -> None:
    add(page, "Add line")
    page.get_by_label("Article").fill("Tea")
    page.get_by_label("Price").fill("4.50")
    expect(page.get_by_label("Quantity")).to_have_value("1")
    send(page)


KINDS = {
    "naive-moment": Kind(NaiveDatetime, typed("2026-03-01T14:30"), datetime(2026, 3, 1, 14, 30)),  # noqa: DTZ001
    "duration": Kind(timedelta, typed("1h 30min"), timedelta(minutes=90)),
    "secret": Kind(SecretStr, typed("hunter2"), SecretStr("hunter2")),
    "decision": Kind(bool, pressed("Approve"), True),
    "choices": Kind(set[Literal["export", "rush", "gift"]], picked("rush", "gift"), {"rush", "gift"}),
    "list": Kind(list[int], rows, [1, 2]),
    "table": Kind(list[Line], table, [Line(article="Tea", price=Decimal("4.50"))]),
    "dict": Kind(dict[str, int], names_and_numbers, {"alpha": 1, "beta": 2}),
    "union": Kind(Annotated[Card | Transfer, Field(discriminator="kind")], by_card, Card(last_digits="1234")),
    "optional": Kind(Customer | None, with_customer, Customer("Ada", "ada@example.org")),
    "expression": Kind(
        Expression,
        expression,
        Add(left=Add(left=Number(value=0), right=Number(value=1)), right=Number(value=2)),
    ),
    "tree": Kind(Node, tree, Node("root", [Node("leaf")])),
}


@pytest.mark.parametrize("name", KINDS)
def test_the_workflow_gets_the_answer(name: str, app: LocalApp, page: Page) -> None:
    kind = KINDS[name]
    request = app.ask(kind.data_type)
    app.open(page, request)
    kind.fill(page)

    expect(accepted(page)).to_be_visible()
    assert request.wait() == kind.value


@pytest.mark.parametrize("name", ["list", "union"])
def test_the_form_works_without_javascript(name: str, app: LocalApp, no_js_page: Page) -> None:
    test_the_workflow_gets_the_answer(name, app, no_js_page)


BILL = {
    "number": "2026-117",
    "customer": {"name": "Grace Hopper", "email": "grace@example.org"},
    "issued": date(2026, 3, 1),
    "due": datetime(2026, 3, 15, 12, tzinfo=timezone.utc),
    "lines": [
        Line(article="Earl Grey, 100 g", price=Decimal("12.50"), quantity=4),
        Line(article="Teapot, cast iron, with a sieve and a lid that does not rattle", price=Decimal("89.00")),
    ],
    "payment": Transfer(iban="DE02 1203 0000 0000 2020 51", arrives=date(2026, 3, 10)),
    "labels": {"rush"},
    "notes": {"door": "Ring twice"},
}


def test_a_form_with_errors_is_accessible(app: LocalApp, page: Page) -> None:
    app.open(page, app.ask(Bill, name="check_invoice", prompt="Is this what the **scan** says?", initial=BILL))
    page.get_by_label("Price").first.fill("a lot")
    page.get_by_label("Article").last.fill("x" * 90)
    page.get_by_label("Iban").fill("")
    with page.expect_response("**/edit*"):
        page.get_by_role("button", name="Add delivery").click()
    page.get_by_label("Email").last.fill("nobody")
    page.locator("form.answer").evaluate("form => form.noValidate = true")
    send(page)
    expect(page.get_by_role("alert")).to_contain_text("“a lot” is not a decimal number")
    expect(page.get_by_role("alert")).to_contain_text("90 characters. The limit is 80")
    check_accessible(page)


@pytest.mark.parametrize(
    ("zone", "shown", "day", "value"),
    [
        (
            "Australia/Adelaide",
            "2026-07-01T22:00",
            "2026-12-24T18:00",
            datetime.fromisoformat("2026-12-24T07:30+00:00"),
        )
    ],
)
def test_times_use_the_time_zone_of_the_browser(
    zone: str, shown: str, day: str, value: datetime, app: LocalApp, browser: Browser
) -> None:
    request = app.ask(datetime, initial=datetime(2026, 7, 1, 12, 30, tzinfo=timezone.utc))
    with watched_page(browser, app.endpoint, timezone_id=zone, locale="en-GB") as watched:
        app.open(watched.page, request)
        field = watched.page.get_by_label(f"Your answer, in {zone}")
        expect(field).to_have_value(shown)
        field.fill(day)
        send(watched.page)
        expect(accepted(watched.page)).to_be_visible()
    assert request.wait() == value


def test_unchanged_times_keep_their_microseconds(app: LocalApp, page: Page) -> None:
    moment = datetime(2026, 7, 1, 12, 30, 15, 123456, tzinfo=timezone.utc)
    both: Any = tuple[datetime, time]
    request = app.ask(both, initial=(moment, time(8, 0, 0, 1)))
    app.open(page, request)
    send(page)
    expect(accepted(page)).to_be_visible()
    assert request.wait() == (moment, time(8, 0, 0, 1))


def test_search_in_a_long_list(app: LocalApp, page: Page) -> None:
    request = app.ask(Country)
    app.open(page, request)
    page.get_by_role("searchbox").fill("33")
    page.keyboard.press("Enter")
    expect(page.get_by_role("combobox")).to_have_value("Country 33")
    send(page)
    expect(accepted(page)).to_be_visible()
    assert request.wait() == "Country 33"


def test_fill_in_a_form_by_keyboard(app: LocalApp, page: Page) -> None:
    request = app.ask(Bill)
    app.open(page, request)

    def at(label: str, text: str, nth: int = 0) -> None:
        tab_to(page, page.get_by_label(label).nth(nth))
        page.keyboard.type(text)

    def press(name: str) -> None:
        tab_to(page, page.get_by_role("button", name=name, exact=True))
        page.keyboard.press("Enter")

    at("Invoice number", "2026-117")
    at("Name", "Grace")
    at("Email", "grace@example.org")
    at("Issued", "03012026")
    at("Due", "03152026")
    # A year may have six digits, so the browser doesn't continue with the next part.
    page.keyboard.press("ArrowRight")
    page.keyboard.type("1200PM")
    press("Add line")
    expect(page.get_by_label("Article")).to_be_focused()
    page.keyboard.type("Tea")
    at("Price", "4.50")
    press("Add line")
    expect(page.get_by_label("Article").nth(1)).to_be_focused()
    page.keyboard.type("Milk")
    at("Price", "1.20", 1)
    press("Move line 2 up")
    expect(page.get_by_label("Article").first).to_have_value("Milk")
    tab_to(page, page.get_by_role("radio", name="Card"))
    page.keyboard.press("ArrowDown")
    at("Iban", "DE02")
    at("Arrives", "03102026")
    press("Send answer")

    expect(accepted(page)).to_be_visible()
    bill = request.wait()
    assert (bill.number, bill.customer.name, bill.issued) == ("2026-117", "Grace", date(2026, 3, 1))
    assert [line.article for line in bill.lines] == ["Milk", "Tea"]
    assert bill.payment == Transfer(iban="DE02", arrives=date(2026, 3, 10))
