"""The store uses Flyte's own storage settings."""

from __future__ import annotations

import pytest

import flyteplugins.hitl as hitl
from tests.promises.events import send_json
from tests.support.stores import RunningStore

pytestmark = pytest.mark.slow

_NAMES = {
    "AWS_ENDPOINT_URL": "FLYTE_AWS_ENDPOINT",
    "AWS_ACCESS_KEY_ID": "FLYTE_AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY": "FLYTE_AWS_SECRET_ACCESS_KEY",
}


def test_flytes_endpoint_and_keys_are_enough(s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in s3_server.environment:
        monkeypatch.delenv(name, raising=False)
    for name, flytes in _NAMES.items():
        monkeypatch.setenv(flytes, s3_server.environment[name])
    monkeypatch.setenv("FLYTE_HITL_STORE", s3_server.fresh())

    event = hitl.new_event("deploy", data_type=bool)

    assert send_json(event, True).status_code == 200
    assert event.wait() is True
