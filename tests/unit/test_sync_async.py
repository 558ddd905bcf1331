"""`SyncAsync`: calls that block, and the same calls with `.aio`."""

from __future__ import annotations

import asyncio
import pickle
import threading

import cloudpickle
import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl._core.concurrency import SyncAsync


async def _where(factor: int = 1) -> tuple[int, str]:
    """Returns the name of its thread."""
    return factor, threading.current_thread().name


where = SyncAsync(_where)
where.__qualname__ = "where"  # type: ignore[attr-defined]


class Place:
    def __init__(self, factor: int) -> None:
        self.factor = factor

    @SyncAsync
    async def where(self) -> tuple[int, str]:
        """Returns the name of its thread."""
        return await where.aio(self.factor)

    @SyncAsync
    async def fail(self) -> None:
        raise LookupError("unused")


def test_a_blocking_call_runs_on_flytes_event_loop() -> None:
    assert where(3) == (3, "flyte_syncify")
    assert Place(5).where() == Place.where(Place(5)) == (5, "flyte_syncify")


def test_aio_runs_on_the_callers_event_loop() -> None:
    async def ours() -> list[tuple[int, str]]:
        return [await where.aio(3), await Place(5).where.aio()]

    name = threading.current_thread().name
    assert asyncio.run(ours()) == [(3, name), (5, name)]


def test_awaiting_a_blocking_call_is_an_error() -> None:
    async def ours() -> None:
        assert Place(5).where() == (5, "flyte_syncify")  # As in a notebook.
        await Place(5).where()  # type: ignore[misc]

    with pytest.raises(TypeError, match=r"Write `await place\.where\.aio\(\.\.\.\)`"):
        asyncio.run(ours())


@pytest.mark.parametrize("pickled_by", [cloudpickle])
@pytest.mark.parametrize("name", ["new_event"])
def test_it_is_pickled_by_name(pickled_by: object, name: str) -> None:
    face = getattr(hitl, name)
    sent = pickled_by.dumps(face)  # type: ignore[attr-defined]
    assert pickle.loads(sent) is face
    assert len(sent) < 200


def test_validate_runs_on_the_callers_event_loop() -> None:
    seen: list[asyncio.AbstractEventLoop] = []

    async def check(value: int) -> None:
        seen.append(asyncio.get_running_loop())

    async def ours() -> asyncio.AbstractEventLoop:
        event = await hitl.new_event.aio("hours", data_type=int, validate=check)
        await event.wait.aio()
        return asyncio.get_running_loop()

    with hitl.testing.answers({"hours": 3}):
        loop = asyncio.run(ours())
    assert seen == [loop]
