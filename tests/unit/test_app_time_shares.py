"""How the app shares its time."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from flyteplugins.hitl.app import state


@pytest.mark.asyncio
@pytest.mark.parametrize(("owner", "share"), [(state.ANYONE, 0.1), ("a question", 1)])
async def test_requests_without_credentials_get_a_tenth_of_the_time(
    owner: str, share: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = 0.0

    async def sleep(seconds: float) -> None:
        nonlocal now
        now += max(0, seconds)

    monkeypatch.setattr(state, "time", SimpleNamespace(monotonic=lambda: now, process_time=lambda: now))
    monkeypatch.setattr(state, "asyncio", SimpleNamespace(sleep=sleep, Event=asyncio.Event))
    limits = state.Limits()

    for _ in range(200):
        async with limits.metered(owner, limits.answers):
            now += 0.3

    assert 200 * 0.3 / now == pytest.approx(share, rel=0.05)
