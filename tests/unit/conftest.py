"""Fixtures for unit tests."""

from __future__ import annotations

import pytest

from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.store import Store
from tests.unit.questions import FakeClock


@pytest.fixture
def clock() -> FakeClock:
    """A clock that only moves when a test moves it."""
    return FakeClock()


@pytest.fixture
def service(local_store: str, clock: FakeClock) -> Service:
    """The real service, with an empty folder as its store."""
    return Service(Store.at(local_store), clock=clock)
