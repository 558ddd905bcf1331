"""How the app shares its time between questions."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest
from starlette.requests import HTTPConnection

from flyteplugins.hitl._core.settings import Settings
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.app.state import AppState, turn


@pytest.mark.anyio
async def test_busy_question_only_pauses_for_others_that_are_not_busy(local_store: str) -> None:
    state = AppState(service=Service(Store.at(local_store)), settings=Settings())
    app, limits = SimpleNamespace(state=SimpleNamespace(hitl=state)), state.limits

    async def read(owner: str) -> None:
        scope = {"type": "http", "method": "GET", "app": app, "state": {"owner": owner}}
        async with turn(HTTPConnection(scope), limits.reads):
            pass

    async def pauses(owner: str) -> bool:
        reading = asyncio.create_task(read(owner))
        await asyncio.sleep(0)
        return reading.cancel()

    limits.requests.update(["busy"])
    limits.charge("busy", 10)
    assert not await pauses("busy")
    limits.requests.update(["other"])
    limits.charge("other", 1)
    assert (await pauses("busy"), await pauses("other")) == (True, False)
    limits.charge("other", 10)
    assert not limits.must_pause("busy")
