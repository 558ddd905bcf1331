"""Slow servers don't block a workflow, and slow clients don't block the app."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path

import pytest
from starlette.responses import PlainTextResponse
from starlette.types import Message, Receive, Scope, Send

from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._flyte.endpoint import ServerKind, probe
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.app.application import BufferingMiddleware, create_app
from tests.support.stub_servers import endless_server


@pytest.mark.parametrize(
    "beginning", [b"HTTP/1.1 200 OK\r\n\r\n", b"HTTP/1.1 200 OK\r\nX-Header: "], ids=["body", "head"]
)
def test_a_slow_reply_does_not_block(beginning: bytes) -> None:
    """Neither the check nor closing the event loop takes long."""
    with endless_server(beginning) as endpoint:
        began = time.monotonic()
        probed = asyncio.run(probe(endpoint, 0.5))
        assert time.monotonic() - began < 5

    assert probed.kind is ServerKind.NOBODY
    assert "no complete answer within 0.5 seconds" in probed.detail


@pytest.mark.parametrize("pieces", [1, 2], ids=["short", "long, without room for a temporary file"])
def test_reply_is_sent_after_the_app_is_done(pieces: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise, a client that doesn't read would keep the app's slots."""
    events: list[str] = []
    monkeypatch.setattr("tempfile.tempdir", "/dev/full")

    async def app(scope: Scope, receive: Receive, send: Send) -> None:
        await PlainTextResponse("x" * 50_000 * pieces)(scope, receive, send)
        events.append("done")

    async def receive() -> Message:
        raise AssertionError("The app doesn't read.")

    async def send(message: Message) -> None:
        events.append(message["type"])

    scope = {"type": "http", "app": create_app(Service(Store.at(str(tmp_path)))), "state": {}}
    asyncio.run(BufferingMiddleware(app)(scope, receive, send))
    assert events == ["done", "http.response.start"] + ["http.response.body"] * pieces
