"""Asking on a cluster without a task context, such as in a thread, a subprocess or an app.

The question must not end up on the pod's own disk, where nobody would see it.
"""

from __future__ import annotations

import asyncio
import contextvars
import os
import subprocess
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import InvalidParameter
from tests.support.scripts import SCRIPTS
from tests.support.task_contexts import entered, task_context

pytestmark = pytest.mark.slow

ENDPOINT = "https://hitl.example.org"
Ask = Callable[[], hitl.Event[bool]]


def ask() -> hitl.Event[bool]:
    return hitl.new_event("deploy", data_type=bool, idempotency_key="deploy", timeout_seconds=2.5, on_timeout=False)


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The home folder on the pod's disk, which must stay empty."""
    home = tmp_path / "home"
    home.mkdir()
    monkeypatch.setenv("HOME", str(home))
    return home


@pytest.fixture
def task_pod(home: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("RUN_NAME", "run1")
    monkeypatch.setenv("ACTION_NAME", "a7")
    return home


@pytest.fixture
def app_pod(home: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("INTERNAL_APP_ENDPOINT_PATTERN", "http://{app_fqdn}.flyte.svc.cluster.local")
    return home


@pytest.fixture
def external_app(monkeypatch: pytest.MonkeyPatch, local_store: str) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", ENDPOINT)
    monkeypatch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")


def in_thread(ask: Ask) -> None:
    raised: list[BaseException] = []

    def run() -> None:
        try:
            ask()
        except BaseException as error:
            raised.append(error)

    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
    raise raised[0]


def in_executor(ask: Ask) -> None:
    async def run() -> None:
        await asyncio.get_running_loop().run_in_executor(None, ask)

    asyncio.run(run())


@pytest.mark.parametrize("start", [in_thread, in_executor])
@pytest.mark.parametrize("has_settings", [False, True], ids=["no settings", "store and app set"])
def test_error_in_a_thread_without_context(
    start: Callable[[Ask], None], has_settings: bool, task_pod: Path, request: pytest.FixtureRequest
) -> None:
    """Even with a store, because a restarted task couldn't find its question."""
    if has_settings:
        request.getfixturevalue("external_app")

    with (
        entered(task_context(task_pod, mode="remote")),
        pytest.raises(InvalidParameter, match=r"asyncio\.to_thread.*contextvars\.copy_context") as raised,
    ):
        start(ask)

    assert "RUN_NAME and ACTION_NAME" in str(raised.value)
    assert [*task_pod.iterdir()] == []
    assert not Path(os.environ.get("FLYTE_HITL_STORE", "none")).exists()


def test_error_in_a_subprocess(task_pod: Path) -> None:
    done = subprocess.run(
        [sys.executable, str(SCRIPTS / "asks_once.py")], capture_output=True, text=True, timeout=60, check=False
    )

    assert done.returncode == 1
    # Flyte prints the last line of the traceback to standard output.
    assert "InvalidParameter: This is the pod of a task" in done.stdout
    assert [*task_pod.iterdir()] == []


@pytest.mark.asyncio
@pytest.mark.usefixtures("external_app")
async def test_a_thread_with_the_context_asks_for_the_task(task_pod: Path) -> None:
    with entered(task_context(task_pod, mode="remote")), ThreadPoolExecutor(1) as pool:
        in_task = await hitl.new_event.aio("deploy", data_type=bool, idempotency_key="deploy", on_timeout=False)
        threads = await asyncio.to_thread(ask), pool.submit(contextvars.copy_context().run, ask).result()

    assert [each.request_id for each in threads] == [in_task.request_id] * 2


@pytest.mark.usefixtures("external_app")
def test_waiting_in_a_thread_without_context_prints_nothing(task_pod: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with entered(task_context(task_pod, mode="remote")):
        event = ask()
    capsys.readouterr()
    with ThreadPoolExecutor(1) as pool:
        assert pool.submit(event.wait).result() is False

    assert capsys.readouterr() == ("", "")


@pytest.mark.parametrize(
    ("settings", "missing"),
    [
        ({}, "Set FLYTE_HITL_STORE and FLYTE_HITL_ENDPOINT."),
        ({"FLYTE_HITL_STORE": "s3://bucket/hitl"}, "Set FLYTE_HITL_ENDPOINT."),
        ({"FLYTE_HITL_ENDPOINT": ENDPOINT}, "Set FLYTE_HITL_STORE."),
    ],
)
def test_error_in_an_app_without_store_or_endpoint(
    settings: dict[str, str], missing: str, app_pod: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in settings.items():
        monkeypatch.setenv(name, value)

    with pytest.raises(InvalidParameter, match=f"This is the pod of an app .*{missing}"):
        ask()

    assert [*app_pod.iterdir()] == []


@pytest.mark.usefixtures("external_app")
def test_an_app_with_both_settings_can_ask_but_prints_no_link(
    app_pod: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    event = ask()

    assert event.form_url.startswith(f"{ENDPOINT}/form/")
    assert event.wait() is False
    printed = capsys.readouterr()
    assert printed.out.count("\n") == 1
    assert f"with credentials for the store: flyte hitl link {event.request_id}" in printed.out
    assert "token" not in printed.out
    assert printed.err == ""
