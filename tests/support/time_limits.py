"""Shorten the time limits that no setting changes, so that tests don't wait for minutes."""

from __future__ import annotations

import pytest

_CONSTANTS = {
    "store_call": "_storage.objects.CALL_SECONDS",
    "missing_file": "_content.attachments._MISSING_SECONDS",
    "download_request": "_content.attachments._REQUEST_SECONDS",
    "report": "_flyte.context._SAVE_SECONDS",
    "counted_per_try": "_events.waiter._TRY_SECONDS",
    "fork_check": "_core.concurrency._OBSTORE_SECONDS",
    "pause_between_retries": "_events.waiter._LONGEST_PAUSE",
    "pause_between_app_checks": "_events.waiter._UPKEEP_SECONDS",
    "outdated_app_state": "_flyte.serving._OLD_REPORT_SECONDS",
    "failing_app": "_flyte.serving._PROBLEM_SECONDS",
    "gap_between_waits": "_flyte.serving._GAP_SECONDS",
    "run_check": "_flyte.runs._CALL_SECONDS",
    "abandoned_question": "_workflow.runtime._GRACE_SECONDS",
    "busy_workflow": "_workflow.runtime._MAX_EXTRA_SECONDS",
    "checking_formats": "_forms.validation._FORMAT_SECONDS",
    "pause_between_answers": "_events.answers._TURN_SECONDS",
    "silent_client": "app.server.SILENT_SECONDS",
}


def shorten(monkeypatch: pytest.MonkeyPatch, **seconds: float) -> None:
    """Sets time limits in this process until the test ends."""
    for name, limit in seconds.items():
        monkeypatch.setattr(f"flyteplugins.hitl.{_CONSTANTS[name]}", limit)
