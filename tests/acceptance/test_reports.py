"""The Flyte report of a running task."""

from __future__ import annotations

import re
import uuid
from pathlib import Path

import pytest

from tests.support.pages import answer_form
from tests.support.parsed_html import ParsedHtml
from tests.support.scripts import SCRIPTS, Link, running_script

pytestmark = pytest.mark.slow

SCRIPT = SCRIPTS / "several_events.py"


def sections(report: Path) -> dict[str, str]:
    """Returns the text about each event in a report, by name."""
    found = re.findall(r"<section>.*?</section>", report.read_text(), re.DOTALL)
    return {re.findall(r"<h3>(.*?)</h3>", each)[0]: ParsedHtml(each).text for each in found}


def test_the_report_of_a_task_shows_its_events(tmp_path: Path) -> None:
    run = f"hitl-test-{uuid.uuid4().hex[:12]}"

    def report_with(link: Link) -> Path | None:
        reports = Path("/tmp/flyte/metadata", run).glob("*/report.html")
        return next((each for each in reports if link.request_id in each.read_text()), None)

    with running_script(SCRIPT, run, home=tmp_path) as script:
        deploy, budget = script.link(1), script.link(2)
        report = script.wait_for(lambda: report_with(budget), "report")
        answer_form(deploy, "true", comment="After lunch.")
        shown = script.wait_for(
            lambda: found if "Ship it — by" in (found := sections(report)).get("deploy", "") else None, "first answer"
        )
        assert "After lunch." in shown["deploy"]
        assert "waiting" in shown["budget"]
        assert "No time limit." in shown["budget"]
        assert budget.request_id in shown["budget"]

        answer_form(budget, "1.5")
        last = script.link(5)
        report_of_child = script.wait_for(lambda: report_with(last), "report of the child")
        answer_form(last, "9")
        script.wait_for_success()

    assert script.lines[-1] == "answers [True, 1.5, 3] 9"
    shown = sections(report)
    assert list(shown) == ["deploy", "budget", "fast", "last"]
    for name, words in {
        "deploy": "completed",
        "budget": "1.5 — by",
        "fast": "timed out",
        "last": "Nobody is needed any more.",
    }.items():
        assert words in shown[name]
        assert "waiting" not in shown[name]
        assert "Closed on" in shown[name]
    assert report_of_child != report
    assert list(sections(report_of_child)) == ["of_the_child"]
