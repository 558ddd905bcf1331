"""The documented example, and scripts that use more parameters."""

from __future__ import annotations

import re
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import Browser, expect

from tests.support.browser import watched_page
from tests.support.pages import answer_form, get_status
from tests.support.scripts import REPOSITORY, SCRIPTS, Link, RunningScript, running_script

pytestmark = pytest.mark.slow

EXAMPLE = REPOSITORY / "examples" / "human_in_the_loop.py"
DOCUMENTED = Path(__file__).with_name("documented_example.md")

APPROVED = "Processing approved — continuing pipeline."


def lines_that_say_something(text: str) -> list[str]:
    return [line for line in text.splitlines() if line.strip()]


def test_the_example_matches_the_documentation() -> None:
    blocks = re.findall(r"```\n(.*?)```", DOCUMENTED.read_text(), re.DOTALL)

    assert len(blocks) == 4
    assert lines_that_say_something(EXAMPLE.read_text()) == lines_that_say_something("".join(blocks))


@pytest.mark.parametrize("has_script", [True, False])
def test_the_browser_shows_accepted_even_if_the_script_ends(has_script: bool, browser: Browser, tmp_path: Path) -> None:
    with running_script(EXAMPLE, home=tmp_path) as script:
        link = script.link()
        with watched_page(browser, link.endpoint, java_script_enabled=has_script) as watched:
            watched.page.goto(link.url)
            watched.page.get_by_role("button", name="Approve").click()
            script.wait_for_success()

            expect(watched.page.get_by_text("Answer accepted")).to_be_visible()
            card = watched.page.locator(".card")
            expect(card).to_have_css("border-top-style", "solid")
    assert APPROVED in script.output


def test_a_script_waits_until_a_slow_answer_is_confirmed(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "slow_disk.py", home=tmp_path) as script:
        link = script.link()
        fields = {"request_id": link.request_id, "token": link.token, "value": "true"}
        reply = httpx.post(f"{link.endpoint}/submit", data=fields, follow_redirects=True, timeout=60)

        assert "Answer accepted" in reply.text
        script.wait_for_success()


def test_tasks_without_async(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "sync_tasks.py", home=tmp_path) as script:
        answer_form(script.link(), "yes")
        script.wait_for_success()

    assert script.lines[-1] == "right"


def by_name(script: RunningScript, count: int) -> dict[str, Link]:
    script.link(count)
    return {get_status(link)["name"]: link for link in script.links}


def test_timeouts_fallbacks_cancellation_and_responses(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "parameters.py", home=tmp_path) as script:
        link = by_name(script, 4)["described"]
        assert get_status(link)["deadline"] is None
        answer_form(link, "hello", comment="with care")
        script.wait_for_success()

    times_out, goes_on, is_cancelled, is_described = script.lines[-4:]
    assert times_out.startswith("TimeoutError Nobody answered “too_late” before")
    assert goes_on == "7 timed_out None timer"
    assert is_cancelled.startswith("cancelled the budget is settled / ")
    assert is_described.startswith("hello completed form with care None True ")
    assert is_described.endswith(" someone with the link")


def test_more_blocking_calls_than_threads(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "full_thread_pool.py", home=tmp_path) as script:
        script.wait_for_success()

    assert script.lines[-1] == "33"
