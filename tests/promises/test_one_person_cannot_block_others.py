"""P12: one person cannot stop the others."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any, Literal

import httpx
import pytest

import flyteplugins.hitl as hitl
from tests.promises.events import POLL_SECONDS, link_to, send_json, unique
from tests.support.apps import RunningApp
from tests.support.pages import Form, open_form

pytestmark = pytest.mark.slow

FLOOD = 100
"""After this many answers, the app limits the rate."""


def test_people_can_answer_while_a_program_floods_the_app(folder_site: RunningApp) -> None:
    event = hitl.new_event(
        unique("flood"), data_type=int, validate=lambda hours: hours <= 40, poll_interval_seconds=POLL_SECONDS
    )
    with ThreadPoolExecutor(1) as workflow:
        answer = workflow.submit(event.wait)
        try:
            with sending_wrong_answers(event):
                page = sent_until_taken(open_form(link_to(event)), "12")
                assert page.status_code == 303, page.text
                assert answer.result(timeout=60) == 12
        finally:
            event.cancel()


def test_an_answer_that_becomes_a_choice_does_not_freeze_the_app(folder_site: RunningApp) -> None:
    literal: Any = Literal
    choices = tuple(f" {number}{' ' * 99_000}end  " for number in range(10))
    event = hitl.new_event(unique("spaces"), data_type=literal[choices])

    page = httpx.get(event.form_url, timeout=60).text
    event.cancel()

    assert ("␣0  " in page, "end␣␣" in page) == (True, True)


def test_errors_do_not_repeat_long_choices(folder_site: RunningApp) -> None:
    literal: Any = Literal
    choice = literal[tuple(f"{number} {'x' * 2_000}" for number in range(100))]
    event = hitl.new_event(unique("long"), data_type=list[choice])  # type: ignore[valid-type]

    reply = send_json(event, [0] * 100)
    event.cancel()

    assert (reply.status_code, len(reply.content) < 1_000_000) == (422, True)


def test_long_keys_count_as_much_as_their_changes_take(folder_site: RunningApp) -> None:
    event = hitl.new_event(unique("keys"), data_type=dict, initial={"a": 1})

    assert send_json(event, {"😀" + "." * 160_000: [1] * 200}).status_code == 422
    assert send_json(event, {f"{number}" + "'" * 18_000: 1 for number in range(200)}).status_code == 200
    assert httpx.get(event.form_url, timeout=60).status_code == 200


@contextmanager
def sending_wrong_answers(event: hitl.Event[int]) -> Iterator[None]:
    """Runs a program that keeps sending invalid answers. The block starts when it has sent many."""
    is_over, is_flooded = threading.Event(), threading.Event()

    def send() -> None:
        for number in range(10_000):
            if number == FLOOD:
                is_flooded.set()
            if is_over.is_set() or send_json(event, 41).status_code in (409, 410):
                return

    with ThreadPoolExecutor(1) as program:
        program.submit(send)
        try:
            assert is_flooded.wait(120)
            yield
        finally:
            is_over.set()


def sent_until_taken(form: Form, value: str) -> httpx.Response:
    """Sends an answer, and retries when the app says so."""
    for _ in range(5):
        page = form.send(value, follow=False)
        if page.status_code != 429:
            break
        time.sleep(int(page.headers.get("retry-after", 1)))
    return page
