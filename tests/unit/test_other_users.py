"""What another user's program can do with the ports of a script."""

from __future__ import annotations

import asyncio
import os
import socket
import webbrowser
from urllib.parse import urlsplit

import pytest

from flyteplugins.hitl._flyte.endpoint import ServerKind, probe
from flyteplugins.hitl.app import embedded
from tests.support.stub_servers import endless_server


def test_only_the_start_of_an_endless_reply_is_read() -> None:
    with endless_server(b"HTTP/1.1 200 OK\r\n\r\n" + b"[" * 100_000) as address:
        assert asyncio.run(probe(address)).kind is ServerKind.OTHER


def test_strangers_are_turned_away_without_reading_the_table_of_all_sockets(monkeypatch: pytest.MonkeyPatch) -> None:
    with embedded.listen(None) as listener:
        if embedded._owner_of(listener.getsockname(), (embedded.LOOPBACK, 0)) is None:
            pytest.skip("This kernel can't look up a single socket.")

    def connect(address: str) -> bool:
        with socket.socket() as stranger:
            if os.getuid() == 0:
                os.fchown(stranger.fileno(), 65534, -1)
            else:
                monkeypatch.setattr(os, "getuid", lambda: 1)
            stranger.settimeout(30)
            stranger.connect((embedded.LOOPBACK, urlsplit(address).port))
            assert stranger.recv(1) == b""
        return False

    searches: list[object] = []
    monkeypatch.setattr(webbrowser, "open", connect)
    monkeypatch.setattr(embedded, "_is_own_connection", lambda *ends: searches.append(ends))
    asyncio.run(embedded.open_link("http://127.0.0.1/"))
    assert not searches
