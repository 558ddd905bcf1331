"""Forked processes can ask if the parent has only imported the package. Otherwise, there is an error."""

from __future__ import annotations

import json
import multiprocessing
import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.support import cli
from tests.support.fork_server import run_python
from tests.support.sites import LocalApp
from tests.support.stores import read_objects

SCRIPT = """
import asyncio, json, multiprocessing, sys
import flyteplugins.hitl as hitl

OPTIONS = {"timeout_seconds": 1, "poll_interval_seconds": 0.1}
event = None

CALLS = {
    "new_event": lambda: hitl.new_event("child", data_type=int, **OPTIONS).wait,
    "edit": lambda: lambda: hitl.edit(1, "child", on_timeout=7, **OPTIONS),
    "review": lambda: lambda: hitl.review(["a"], on_timeout=[True], **OPTIONS),
    "wait": lambda: event.wait,
    "response": lambda: event.response,
    "status": lambda: event.status,
    "cancel": lambda: event.cancel,
}
AWAITED = {
    "new_event": lambda: hitl.new_event.aio("child", data_type=int, **OPTIONS),
    "edit": lambda: hitl.edit.aio(1, "child", on_timeout=7, **OPTIONS),
    "review": lambda: hitl.review.aio(["a"], on_timeout=[True], **OPTIONS),
    "wait": lambda: event.wait.aio(),
    "response": lambda: event.response.aio(),
    "status": lambda: event.status.aio(),
    "cancel": lambda: event.cancel.aio(),
}

async def awaited(call):
    return await call()

def outcome(call):
    try:
        return repr(call())
    except Exception as error:
        return f"{type(error).__name__}: {error}"

def child(names, results):
    for name in names:
        results.put((name, outcome(lambda: CALLS[name]()())))
        results.put((name + ".aio", outcome(lambda: asyncio.run(awaited(AWAITED[name])))))

if __name__ == "__main__":
    if sys.argv[1] == "asked":
        event = hitl.new_event("parent", data_type=int, timeout_seconds=600)
    names = sys.argv[2:]
    fork = multiprocessing.get_context("fork")
    results = fork.Queue()
    process = fork.Process(target=child, args=(names, results), daemon=True)
    process.start()
    found = dict(results.get(timeout=60) for _ in range(2 * len(names)))
    print(json.dumps(found))
"""


def outcomes(tmp_path: Path, parent: str, *calls: str) -> dict[str, str]:
    """The result of each call in a forked process, both blocking and awaited."""
    script = tmp_path / "script.py"
    script.write_text(SCRIPT)
    ended = subprocess.run(
        [sys.executable, script, parent, *calls],
        env={"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "FLYTE_HITL_STORE": str(tmp_path / "store")},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert ended.returncode == 0, ended.stderr
    found: dict[str, str] = json.loads(ended.stdout.splitlines()[-1])
    return found


@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux forks by default.")
def test_error_if_the_parent_has_asked(tmp_path: Path) -> None:
    found = outcomes(tmp_path, "asked", "new_event", "edit", "review", "wait", "response", "status", "cancel")

    for call, outcome in found.items():
        assert outcome.startswith("StoreError: This process was forked"), call
        assert 'get_context("spawn")' in outcome, call


@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux forks by default.")
def test_asking_works_if_the_parent_only_imported_the_package(tmp_path: Path) -> None:
    found = outcomes(tmp_path, "imported", "new_event", "edit", "review")

    assert found.pop("new_event").startswith("EventTimedOut: Nobody answered")
    assert found.pop("new_event.aio").startswith("Event(name='child'")
    assert found == {"edit": "7", "edit.aio": "7", "review": "[True]", "review.aio": "[True]"}


WORKER = """
import multiprocessing, threading
import flyteplugins.hitl as hitl

def ask_later():
    threading.main_thread().join()
    print(hitl.edit(1, "later", timeout_seconds=0.1, on_timeout=7), flush=True)

def work():
    hitl.new_event("left open", data_type=int)
    threading.Thread(target=ask_later).start()

multiprocessing.get_context("fork").Process(target=work).start()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux forks by default.")
def test_a_worker_ends_like_a_script_after_its_last_thread(tmp_path: Path) -> None:
    store = tmp_path / "store"
    environment = {**os.environ, "HOME": str(tmp_path), "FLYTE_HITL_STORE": str(store)}

    ended = run_python("-c", WORKER, environment=environment, check=True)

    assert ended.stdout.splitlines()[-1] == "7"
    assert b"run_ended" in b"".join(read_objects(f"{store}/responses").values())


KILLED = """
import os, sys
import flyteplugins.hitl as hitl

event = hitl.new_event("parent", data_type=int)
started, has_started = os.pipe()
if os.fork():
    os.read(started, 1)
else:
    os.write(has_started, b".")
    sys.stdin.read()
os._exit(0)
"""


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no forks.")
def test_a_fork_does_not_keep_the_questions_of_a_killed_script_open(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = str(tmp_path / "store")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("FLYTE_HITL_STORE", store)
    with subprocess.Popen([sys.executable, "-c", KILLED], stdin=subprocess.PIPE) as script:
        assert script.wait(120) == 0
        told = cli.hitl("answer", "parent", "8", store=store)

    assert told.code != 0, told
    assert b"run_ended" in b"".join(read_objects(f"{store}/responses").values())


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no forks.")
@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")  # From Python 3.12.
def test_a_fork_does_not_keep_the_port_of_the_app(tmp_path: Path) -> None:
    app = LocalApp(str(tmp_path))
    worker = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,))
    worker.start()
    app.stop()
    try:
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", app.port), timeout=5)
    finally:
        worker.kill()


@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux shows whether a browser is still connected.")
@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")  # From Python 3.12.
def test_a_fork_does_not_keep_the_connections_of_the_app(tmp_path: Path) -> None:
    """Otherwise, the next run would avoid the port, and its links would change."""
    app = LocalApp(str(tmp_path))
    with socket.create_connection(("127.0.0.1", app.port), timeout=20) as browser:
        browser.sendall(b"GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        browser.recv(1)
        worker = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,))
        worker.start()
        try:
            app.stop()
            while browser.recv(4096):
                pass
        finally:
            worker.kill()
