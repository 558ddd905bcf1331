"""Every page is accessible, in both themes and on a narrow screen."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from playwright.sync_api import Page, expect

from tests.support.browser import add_comment, check_accessible, send
from tests.support.sites import LocalApp

pytestmark = pytest.mark.slow

PROMPT = """Analysis of `s3://my-bucket/data.parquet` found **3 anomalies** with 87% confidence.

| check | rows | share |
|:--|--:|--:|
| duplicate keys | 1,204 | 0.8% |
| values out of range | 37 | 0.03% |

Approve for downstream processing? See the [run book](https://example.org/run-book)."""

LONG_PROMPT = f"""# A heading of the prompt

A word without end: {"x" * 300}

1. One
2. Two ~~three~~

> Somebody is quoted.

```
{"a line of code that is long " * 12}
```

| {" | ".join(f"column {number}" for number in range(12))} |
|{"--|" * 12}
| {" | ".join(f"value_{number}" for number in range(12))} |
"""

LONG_TEXT = "\n".join(f"{number}. A line of an answer that goes on for a while." for number in range(1, 20))

State = Callable[[LocalApp, Page], None]


def form_bool(app: LocalApp, page: Page) -> None:
    app.open(page, app.ask(bool, name="review_decision", prompt=PROMPT))


def form_bool_with_comment_open(app: LocalApp, page: Page) -> None:
    form_bool(app, page)
    add_comment(page, "The duplicates are known.")


def form_str(app: LocalApp, page: Page) -> None:
    app.open(page, app.ask(str, name="summary", prompt="Correct the summary.", on_timeout=""))


def form_with_a_long_prompt(app: LocalApp, page: Page) -> None:
    app.open(page, app.ask(bool, name="n" * 200, prompt=LONG_PROMPT))


def errors_str_and_comment(app: LocalApp, page: Page) -> None:
    form_str(app, page)
    page.locator("#value").fill("y" * 1001)
    add_comment(page, "z" * 10)
    send(page)
    expect(page.get_by_role("alert")).to_contain_text("1,001 characters")


def accepted_with_comment(app: LocalApp, page: Page) -> None:
    form_bool_with_comment_open(app, page)
    page.get_by_role("button", name="Reject").click()
    expect(page.get_by_text("The duplicates are known.")).to_be_visible()


def accepted_text_without_end(app: LocalApp, page: Page) -> None:
    request = app.ask(str)
    app.answer(request, "w" * 900, comment="c" * 900)
    app.open(page, request)


def refused_because_answered(app: LocalApp, page: Page) -> None:
    request = app.ask(str, name="summary", prompt="Correct the summary.")
    app.open(page, request)
    app.answer(request, "the first answer")
    page.locator("#value").fill(LONG_TEXT)
    send(page)
    expect(page.get_by_role("alert")).to_contain_text("Your answer wasn’t accepted.")
    expect(page.locator(".outcome-text")).to_have_text("the first answer")
    page.get_by_text("What you sent").click()


def timed_out_with_fallback(app: LocalApp, page: Page) -> None:
    request = app.ask(int, on_timeout=40, timeout_seconds=0.01)
    request.wait()
    app.clock.advance(1)
    app.open(page, request)
    expect(page.get_by_text("the workflow continues with")).to_be_visible()


def cancelled(app: LocalApp, page: Page) -> None:
    request = app.ask(int)
    request.cancel("The budget is settled.")
    app.open(page, request)


def replaced(app: LocalApp, page: Page) -> None:
    first = app.ask(bool, name="review", prompt="The first content")
    app.ask(bool, name="review", prompt="The second content")
    app.open(page, first)
    expect(page.get_by_role("link", name="Open the new question")).to_be_visible()


def no_such_address(app: LocalApp, page: Page) -> None:
    reply = page.goto(f"{app.endpoint}/nowhere")
    assert reply is not None
    assert reply.status == 404


STATES: tuple[State, ...] = (
    form_bool_with_comment_open,
    form_str,
    form_with_a_long_prompt,
    errors_str_and_comment,
    accepted_with_comment,
    accepted_text_without_end,
    refused_because_answered,
    timed_out_with_fallback,
    cancelled,
    replaced,
    no_such_address,
)


@pytest.mark.parametrize("state", STATES, ids=lambda state: state.__name__)
def test_every_page_is_accessible(state: State, app: LocalApp, page: Page) -> None:
    state(app, page)

    assert page.evaluate("() => getComputedStyle(document.querySelector('.card')).borderRadius") != "0px"
    check_accessible(page)
