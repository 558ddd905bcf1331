"""An invalid setting raises an error with its name and the fix. There is no fallback to another store."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import pytest

import flyteplugins.hitl as hitl
from tests.support.fork_server import run_python
from tests.support.processes import LOOPBACK, free_port
from tests.support.scripts import SCRIPTS, clean_environment, running_script
from tests.support.stub_servers import fixed_server, silent_server

BUCKET = {
    "FLYTE_HITL_RETRY_SECONDS": "1",
    "AWS_ACCESS_KEY_ID": "a",
    "AWS_SECRET_ACCESS_KEY": "the-secret",
    "AWS_REGION": "us-east-1",
    "AWS_ALLOW_HTTP": "true",
}


@pytest.mark.parametrize(
    ("server", "reason", "fix"),
    [
        (
            lambda: contextlib.nullcontext(f"http://{LOOPBACK}:{free_port()}"),
            "its server refused the connection",
            "AWS_ENDPOINT_URL",
        ),
        (silent_server, "its server did not answer in time", "AWS_ENDPOINT_URL"),
        (lambda: fixed_server(200), "something other than an object store", "AWS_ENDPOINT_URL"),
        (
            lambda: fixed_server(403, b"<Error><Code>InvalidAccessKeyId</Code></Error>"),
            "InvalidAccessKeyId",
            "credentials",
        ),
        (
            lambda: fixed_server(404, b"<Error><Code>NoSuchBucket</Code></Error>"),
            "there is no such bucket",
            "Create it",
        ),
        (
            lambda: fixed_server(301, b"<Error><Code>PermanentRedirect</Code></Error>"),
            "another region",
            "Set AWS_REGION",
        ),
        (lambda: fixed_server(400, b"<Error><Code>ExpiredToken</Code></Error>"), "have expired", "credentials"),
    ],
    ids=["nobody", "silent", "web page", "forbidden", "missing", "other region", "expired"],
)
def test_error_for_an_unusable_bucket(
    server: Callable[[], AbstractContextManager[str]], reason: str, fix: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    # This process reuses the client of each store, so each test needs another one.
    store = f"s3://{uuid.uuid4().hex}/hitl"
    with server() as address:
        for name, value in (BUCKET | {"FLYTE_HITL_STORE": store, "AWS_ENDPOINT_URL": address}).items():
            monkeypatch.setenv(name, value)
        with pytest.raises(hitl.errors.StoreError) as raised:
            hitl.new_event("first", data_type=bool)
    message = str(raised.value)
    for text in (store, "FLYTE_HITL_STORE", reason, fix):
        assert text in message
    assert "the-secret" not in message


@pytest.mark.parametrize(
    ("store", "reason"),
    [
        ("s3:bucket", "needs `//`"),
        ("s4://bucket/hitl", "can't be opened"),
        ("file://folder/hitl", "three slashes"),
        ("memory://", "the workflow and the app can't share it"),
        (__file__, "can't be used"),
    ],
)
def test_error_for_an_invalid_store(store: str, reason: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", store)
    with pytest.raises(hitl.errors.HitlError, match=reason) as raised:
        hitl.new_event("first", data_type=bool)
    assert "FLYTE_HITL_STORE" in str(raised.value)


@pytest.mark.slow
def test_a_misspelled_setting_ends_the_script_and_the_app(tmp_path: Path) -> None:
    wrong = {"FLYTE_HITL_STOR": str(tmp_path / "store")}
    error = "FLYTE_HITL_STOR is not a setting. Did you mean FLYTE_HITL_STORE?"
    with running_script(SCRIPTS / "asks_once.py", home=tmp_path, environment=wrong) as script:
        assert script.wait() == 1
        assert error in (script.errors + script.output).strip().splitlines()[-1]
    app = run_python("-m", "flyteplugins.hitl.app", "--port", "0", environment=clean_environment(tmp_path) | wrong)
    assert (app.returncode, app.stdout) == (2, "")
    [line] = app.stderr.splitlines()
    assert error in line
    assert not (tmp_path / ".flyte").exists()
