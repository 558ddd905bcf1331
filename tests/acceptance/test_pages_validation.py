"""Answers that the workflow validates, in the browser. The page only says “accepted” once the workflow has accepted."""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from playwright.sync_api import Locator, Page, expect

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import Invalid
from tests.support.browser import accepted, add_comment, check_accessible, send
from tests.support.sites import LocalApp, Question

pytestmark = pytest.mark.slow


class Validator:
    """Validates hours, but only returns once a test allows it."""

    def __init__(self, *, is_open: bool = True) -> None:
        self.calls: list[int] = []
        self.started = threading.Event()
        self.may_finish = threading.Event()
        if is_open:
            self.may_finish.set()

    async def __call__(self, hours: int) -> None:
        self.calls.append(hours)
        self.started.set()
        await asyncio.to_thread(self.may_finish.wait, 20)
        if hours > 40:
            raise Invalid(f"There are 40 hours left, and {hours} are more.")


@contextmanager
def running_workflow(request: Question) -> Iterator[Future[hitl.Outcome[int]]]:
    """Waits for an answer in a thread. At the end of the block, cancels the wait."""
    started: Future[asyncio.Task[hitl.Outcome[int]]] = Future()

    async def wait() -> hitl.Outcome[int]:
        task = asyncio.create_task(request.event.response.aio())
        started.set_result(task)
        return await task

    with ThreadPoolExecutor(1) as threads:
        outcome = threads.submit(asyncio.run, wait())
        task = started.result(20)
        try:
            yield outcome
        finally:
            if not outcome.done():
                task.get_loop().call_soon_threadsafe(task.cancel)


def ask(app: LocalApp, validator: Validator) -> Question:
    return app.ask(
        int, name="gpu_hours", prompt="How many **GPU hours**?", validate=validator, poll_interval_seconds=0.05
    )


def answer(app: LocalApp, page: Page, request: Question, hours: str, comment: str = "") -> None:
    app.open(page, request)
    page.locator("#value").fill(hours)
    if comment:
        add_comment(page, comment)
    send(page)


def state(page: Page) -> Locator:
    return page.get_by_label("State of the check")


def test_the_page_shows_when_the_workflow_accepts(app: LocalApp, page: Page) -> None:
    validator = Validator(is_open=False)
    request = ask(app, validator)
    with running_workflow(request) as workflow:
        answer(app, page, request, "12", "as agreed")
        assert validator.started.wait(20)
        expect(state(page)).to_contain_text("Your answer is being checked")
        expect(state(page)).to_contain_text("as agreed")
        expect(accepted(page)).to_have_count(0)

        validator.may_finish.set()

        expect(accepted(page)).to_be_visible()
        assert workflow.result(20).value == 12
    expect(page.get_by_text("The workflow will continue with this answer.")).to_be_visible()


def test_the_page_shows_when_the_workflow_accepts_without_javascript(app: LocalApp, no_js_page: Page) -> None:
    test_the_page_shows_when_the_workflow_accepts(app, no_js_page)


def test_a_rejected_answer_can_be_corrected(app: LocalApp, page: Page) -> None:
    validator = Validator(is_open=False)
    request = ask(app, validator)
    with running_workflow(request) as workflow:
        answer(app, page, request, "41", "as agreed")
        assert validator.started.wait(20)
        expect(state(page)).to_be_visible()
        validator.may_finish.set()

        field = page.locator("#value")
        expect(field).to_have_value("41")
        expect(field).to_have_attribute("aria-invalid", "true")
        expect(field).to_have_accessible_description(re.compile("There are 40 hours left, and 41 are more."))
        expect(page.locator("#comment")).to_have_value("as agreed")
        assert not workflow.done()

        field.fill("40")
        page.reload()
        expect(field).to_have_value("40")
        send(page)
        expect(accepted(page)).to_be_visible()
        assert workflow.result(20).value == 40
        assert workflow.result(20).comment == "as agreed"


def test_answer_while_the_workflow_is_down(app: LocalApp, page: Page) -> None:
    request = ask(app, Validator())
    answer(app, page, request, "12")
    expect(state(page)).to_contain_text("Your answer is waiting to be checked")
    expect(state(page)).to_contain_text("once it’s running again")
    assert app.is_open(request)

    with running_workflow(request) as workflow:
        expect(accepted(page)).to_be_visible()
        assert workflow.result(20).value == 12


def test_the_page_shows_that_another_answer_was_accepted(app: LocalApp, page: Page) -> None:
    validator = Validator()
    request = ask(app, validator)
    app.answer(request, "7", responder="Ada")
    app.open(page, request)
    expect(page.get_by_text("still checking an answer from Ada")).to_be_visible()
    page.locator("#value").fill("12")
    send(page)
    expect(state(page)).to_contain_text("12")

    with running_workflow(request) as workflow:
        assert workflow.result(20).value == 7

    expect(page.get_by_role("alert")).to_contain_text("Your answer wasn’t accepted.")
    expect(page.get_by_label("Outcome")).to_contain_text("This answer was accepted")
    expect(page.get_by_label("Outcome")).to_contain_text("7")
    page.get_by_text("What you sent").click()
    expect(page.get_by_role("alert").locator("pre")).to_have_text("12")
    assert validator.calls == [7]


def test_pages_during_validation_are_accessible(app: LocalApp, page: Page) -> None:
    validator = Validator(is_open=False)
    request = ask(app, validator)
    answer(app, page, request, "41", "As agreed\non Monday")
    expect(state(page)).to_contain_text("Your answer is waiting to be checked")
    check_accessible(page)
    with running_workflow(request):
        expect(state(page)).to_contain_text("is being checked")
        check_accessible(page)
        validator.may_finish.set()
        expect(page.locator("#value")).to_have_value("41")
        check_accessible(page)
    app.answer(request, "7", responder="Ada")
    app.open(page, request)
    check_accessible(page)
    app.clock.advance(3601)
    app.open(page, request)
    expect(state(page)).to_contain_text("An answer is waiting to be checked")
    check_accessible(page)
