"""Requests of earlier attempts: which ones a new request replaces."""

from __future__ import annotations

import asyncio
import gc
import threading
import weakref
from collections.abc import Sequence
from typing import Any

import pytest

from flyteplugins.hitl._events.history import OriginRequests, RequestHistory
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.records import LARGE_BYTES, Request
from tests.unit.questions import ORIGIN, FakeClock, create_request, question


def request(request_id: str, *, name: str = "review", turn: int = 1, key: str | None = None) -> Request:
    return Request(
        nonce="n",
        request_id=request_id,
        origin=ORIGIN,
        question=question(name=name),
        fingerprint="f",
        occurrence=1,
        turn=turn,
        idempotency_key=key,
        generation=0,
        created_at=FakeClock().now(),
        deadline=None,
        response_path=f"responses/{request_id}",
    )


def replaced_by(known: OriginRequests, asked: Request) -> list[str]:
    return [request.request_id for request in known.add(asked)[1]]


class TestPlaces:
    """Only one question is open in each place of a workflow."""

    def test_replaces_what_earlier_attempts_asked_in_its_place(self) -> None:
        known = OriginRequests([request("a"), request("b")])

        assert replaced_by(known, request("c")) == ["a", "b"]

    @pytest.mark.parametrize("elsewhere", [{"name": "other"}, {"turn": 2}, {"key": "k"}], ids=str)
    def test_keeps_requests_in_other_places(self, elsewhere: dict[str, Any]) -> None:
        assert replaced_by(OriginRequests([request("a", **elsewhere)]), request("b")) == []

    def test_replaces_nothing_if_the_order_changed(self) -> None:
        """Events that are created concurrently may come in another order, so the earlier one may still be asked too."""
        known = OriginRequests([request("a", turn=1), request("b", turn=2)])

        assert replaced_by(known, request("b", turn=1)) == []
        assert replaced_by(known, request("a", turn=2)) == []

    def test_replaces_an_earlier_request_with_the_same_key(self) -> None:
        known = OriginRequests([request("a", key="k"), request("b", key="l"), request("c")])

        assert replaced_by(known, request("d", key="k")) == ["a"]


def test_concurrent_callers_share_one_lookup() -> None:
    history, calls, found = RequestHistory(), list[int](), list[OriginRequests]()

    async def look_up(_: object) -> Sequence[Request]:
        calls.append(1)
        await asyncio.sleep(0.05)
        return [request("a")]

    async def ask() -> None:
        found.extend(await asyncio.gather(*(history.of("origin", look_up) for _ in range(20))))

    threads = [threading.Thread(target=asyncio.run, args=[ask()]) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert len(calls) == 1
    assert len(found) == 80
    assert len(set(map(id, found))) == 1


@pytest.mark.asyncio
async def test_attempts_do_not_keep_large_requests(service: Service) -> None:
    content = question(str, initial="a" * LARGE_BYTES, max_characters=LARGE_BYTES)
    attempts, asked = [RequestHistory(), RequestHistory()], []
    for attempt in attempts:
        found = await create_request(service, content, idempotency_key="k", earlier=attempt)
        assert found.question == content
        asked.append(weakref.ref(found))
    del found
    await asyncio.sleep(0)  # The event loop still refers to the result of the last read.
    gc.collect()

    assert [each() is None for each in asked] == [True, True]
