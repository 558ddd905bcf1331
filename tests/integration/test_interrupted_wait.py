"""Interrupting a wait in a notebook, where the process keeps running."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

import flyteplugins.hitl as hitl
from tests.promises.events import flyte_hitl
from tests.support.time_limits import shorten

pytestmark = pytest.mark.slow


@pytest.mark.asyncio
async def test_interrupting_an_approval_closes_the_question(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    shorten(monkeypatch, abandoned_question=0.01)
    monkeypatch.setenv("FLYTE_HITL_STORE", str(tmp_path))
    waiting = asyncio.create_task(hitl.approve.aio("Deploy?"))

    async def until_open(count: int) -> None:
        for _ in range(400):
            if len(flyte_hitl("list", "--json", store=str(tmp_path)).data["requests"]) == count:
                return
            await asyncio.sleep(0.05)
        pytest.fail(f"There should be {count} open questions.")

    # The question is listed before it is printed, and the wait only begins after that.
    while "All questions of this run" not in capsys.readouterr().out:
        await asyncio.wait({waiting}, timeout=0.05)
    await asyncio.to_thread(asyncio.run, until_open(1))
    waiting.cancel()
    with pytest.raises(asyncio.CancelledError) as error:
        await waiting
    # A notebook keeps the last traceback, whose frames refer to the event.
    assert error.traceback
    await until_open(0)
