"""People approve, edit and decline parallel tool calls."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from tests.promises.events import flyte_hitl
from tests.support.browser import check_accessible, watched_page
from tests.support.scripts import SCRIPTS, Link, running_script

pytestmark = pytest.mark.slow


def test_parallel_calls_in_one_inbox(browser: Browser, tmp_path: Path) -> None:
    store = tmp_path / "store"
    environment = {"FLYTE_HITL_STORE": str(store)}
    started = partial(running_script, SCRIPTS / "tool_calls.py", "job", home=tmp_path, environment=environment)
    with started() as script:
        endpoint = script.link(3).endpoint
        [inbox] = script.wait_for(lambda: re.findall(r"of this run: (\S+)", script.output), "the inbox")
        with watched_page(browser, endpoint, timezone_id="Asia/Tokyo") as watched:
            page = watched.page
            page.goto(inbox)
            shop, crm, logs = (
                page.locator("li", has_text=f"Database: {name}").get_by_role("link").evaluate("link => link.href")
                for name in ("shop", "crm", "logs")
            )
            page.goto(shop)
            check_accessible(page)
            assert "hunter2" not in page.content()
            assert page.get_by_label("SQL", exact=True).evaluate("field => field.scrollHeight <= field.offsetHeight")
            undo = page.get_by_role("group", name="Undo (read-only)")
            assert undo.evaluate("box => box.scrollHeight <= box.offsetHeight && box.scrollWidth <= box.offsetWidth")
            sql, pictures = page.get_by_label("SQL", exact=True), set()
            for text in (f"-- a {'b' * 200}", f"-- a\n{'b' * 200}", sql.input_value()):
                sql.fill(text)
                pictures.add(sql.screenshot())
            assert len(pictures) == 3  # A wrapped line doesn't look like a new one.
            for limit, label in (("5", "Run with changes"), ("10", "Run")):
                page.get_by_label("Limit").fill(limit)
                page.get_by_label("Limit").press("Enter")  # Must not run the tool.
                expect(page.locator("#run")).to_have_text(label)
            page.get_by_role("button", name="Remove").click()
            expect(page.locator("#run")).to_have_text("Run with changes")
            page.get_by_label("Don’t ask again in this run for the same database").check()
            with page.expect_navigation():
                page.locator("#run").click()
        with watched_page(browser, endpoint, java_script_enabled=False) as watched:
            page = watched.page
            page.goto(logs)
            expect(page.get_by_text("invisible characters")).to_be_visible()
            page.get_by_label("Limit").fill("")
            page.get_by_label("Reason for declining").fill("Not now.")
            with page.expect_navigation():
                page.get_by_role("button", name="Decline").click()
        assert "Database: crm" in flyte_hitl("list", store=str(store)).output
        assert flyte_hitl("answer", Link(crm).request_id, '{"approved": true}', store=str(store)).code == 0
        script.wait_for_success()

    results = [
        'shop 10 [] True hunter2\n\nA person changed these arguments before the tool ran: {"tags": []}',
        "crm 10 ['old'] True hunter2",
        "`run_query` wasn't run. A person declined the call. Reason: Not now.",
    ]
    assert script.lines[-1] == str(results)
    assert "Decision: Decline; Reason: Not now.; Arguments: (Database: logs" in script.output
    assert len(list(store.glob("calls/*/remembered/*"))) == 1
    assert not any(b"hunter2" in path.read_bytes() for path in store.rglob("*") if path.is_file())
    with started() as restarted:
        restarted.wait_for_success()
    assert restarted.lines[-1] == str(results)
    assert restarted.output.count("Using the earlier result") == 2
