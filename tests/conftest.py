"""Fixtures for all tests."""

from __future__ import annotations

import functools
import gc
import logging
import signal
from collections.abc import Iterator, ValuesView
from pathlib import Path
from typing import Any

import httpx
import pytest
from httpx._transports import default as _transports
from hypothesis import HealthCheck, settings

from tests.support.processes import kill_port_keepers
from tests.support.stores import RunningStore, azurite, ministack, seaweedfs
from tests.support.task_process import stop_embedded_apps

# Shows the values in failed assertions.
pytest.register_assert_rewrite("tests.support.pages")

# The machine may be busy.
settings.register_profile("shared machine", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("shared machine")

# Otherwise, httpx loads all certificates for each client, which takes much longer than a request.
vars(_transports)["create_ssl_context"] = functools.cache(httpx.create_ssl_context)

# A shell makes background jobs ignore Ctrl-C, and the scripts under test would inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)


class _Loggers(dict[str, Any]):
    """pytest 9 iterates over all loggers before each phase of a test, and fails if an app's thread adds one."""

    def values(self) -> ValuesView[Any]:  # type: ignore[override]
        return self.copy().values()


logging.root.manager.loggerDict = _Loggers(logging.root.manager.loggerDict)


def pytest_collection() -> None:
    # Imports create many objects, but little garbage.
    gc.disable()


def pytest_collection_finish() -> None:
    # Otherwise, each garbage collection would go through all imported libraries again.
    gc.freeze()
    gc.enable()


@pytest.fixture(scope="module", autouse=True)
def _nothing_left_running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    yield
    stop_embedded_apps()
    kill_port_keepers(tmp_path_factory.getbasetemp())


@pytest.fixture(scope="session")
def s3_server() -> Iterator[RunningStore]:
    """An S3-compatible server that keeps objects in memory."""
    with ministack() as store:
        yield store


@pytest.fixture(scope="module")
def seaweedfs_server() -> Iterator[RunningStore]:
    """An S3-compatible server that keeps objects on disk. It ends with the module, because it's never idle."""
    with seaweedfs() as store:
        yield store


@pytest.fixture(scope="session")
def azure_server() -> Iterator[RunningStore]:
    """An emulator of Azure Blob Storage."""
    with azurite() as store:
        yield store


@pytest.fixture
def local_store(tmp_path: Path) -> str:
    """The URL of a store in a new folder."""
    return str(tmp_path / "store")


@pytest.fixture(params=["local", "s3"])
def store_url(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """An empty store: first in a local folder, then on an S3-compatible server. Sets its environment variables."""
    if request.param == "local":
        url = request.getfixturevalue("local_store")
        assert isinstance(url, str)
        return url
    server = request.getfixturevalue("s3_server")
    assert isinstance(server, RunningStore)
    for name, value in server.environment.items():
        monkeypatch.setenv(name, value)
    return server.fresh()
