"""`flyte hitl doctor`, with working and broken stores and apps."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from flyteplugins.hitl import __version__
from tests.support.apps import running_app
from tests.support.cli import MODULE, CommandResult, cli_environment, hitl, terminal_command
from tests.support.fork_server import run_python
from tests.support.processes import free_port
from tests.support.proxies import Fault, fault_proxy, matching
from tests.support.sites import Asker
from tests.support.stores import RunningStore, rclone

pytestmark = pytest.mark.slow

MAX_SECONDS = 60.0
"""Includes the start of the process on a busy machine."""


def checks(done: CommandResult) -> dict[str, dict[str, Any]]:
    """The findings, by the name of the check."""
    return {each["name"]: each for each in done.data["checks"]}


def states(done: CommandResult) -> dict[str, str]:
    return {name: each["state"] for name, each in checks(done).items()}


def setting(done: CommandResult, name: str) -> tuple[object, str]:
    """The value of a setting, and where it comes from."""
    (found,) = [each for each in done.data["settings"] if each["name"] == name]
    return found["value"], found["source"]


@contextmanager
def silent_port() -> Iterator[int]:
    """A port that accepts connections but never answers."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


def test_working_setup(local_store: str, tmp_path: Path) -> None:
    Asker(local_store).ask()
    with running_app(local_store, tmp_path) as app:
        done = hitl("doctor", "--json", "--endpoint", app.url, store=local_store)
        plain = hitl("doctor", "--endpoint", app.url, store=local_store)
        with terminal_command("doctor", "--endpoint", app.url, store=local_store) as process:
            process.wait()

    assert set(states(done).values()) == {"ok"}
    assert len(done.data["checks"]) == 7
    assert (done.code, done.data["ok"]) == (0, True)
    assert __version__ in checks(done)["App has the same version"]["detail"]
    # First the checks, then the settings that were changed.
    assert [row[0] for row in plain.rows] == 7 * ["ok"]
    assert "\x1b" not in plain.output
    assert process.shown.count("✓") == 7


def test_settings(tmp_path: Path) -> None:
    changed = hitl(
        "doctor",
        "--json",
        HOME=str(tmp_path),
        FLYTE_HITL_STORE=str(tmp_path),
        FLYTE_HITL_MAX_CHARACTERS="50",
    )
    default = hitl("doctor", "--json", HOME=str(tmp_path))

    assert setting(changed, "store") == (str(tmp_path), "FLYTE_HITL_STORE")
    assert setting(changed, "max_characters") == (50, "FLYTE_HITL_MAX_CHARACTERS")
    assert setting(changed, "max_body_bytes")[1] == "default"
    assert states(default)["Store is reachable"] == "skipped"
    assert default.code == 0
    assert not (tmp_path / ".flyte").exists()


def test_invalid_settings(local_store: str) -> None:
    done = hitl("doctor", "--json", store=local_store, FLYTE_HITL_MAX_BODY_BYTES="lots")

    assert done.code == 1
    (found,) = done.data["checks"]
    assert "FLYTE_HITL_MAX_BODY_BYTES" in found["detail"]


def test_unavailable_store(s3_server: RunningStore) -> None:
    port = str(free_port())
    variables = {name: value.replace(str(s3_server.port), port) for name, value in s3_server.environment.items()}
    started = time.monotonic()

    done = hitl("doctor", "--json", **variables, FLYTE_HITL_STORE="s3://hitl-tests/down")

    assert time.monotonic() - started < MAX_SECONDS
    assert done.code == 1
    assert states(done)["Store is reachable"] == "failed"
    assert "FLYTE_HITL_STORE" in checks(done)["Store is reachable"]["fix"]
    assert states(done)["Store supports create-only writes"] == "skipped"


def test_silent_store_and_app(s3_server: RunningStore) -> None:
    with silent_port() as store_port, silent_port() as app_port:
        variables = {
            name: value.replace(str(s3_server.port), str(store_port)) for name, value in s3_server.environment.items()
        }
        started = time.monotonic()
        command = ["doctor", "--json", "--endpoint", f"http://127.0.0.1:{app_port}", "--store", "s3://b/x"]
        ended = run_python("-m", MODULE, *command, environment=cli_environment(**variables))
    done = CommandResult(code=ended.returncode, output=ended.stdout, errors=ended.stderr)

    assert time.monotonic() - started < MAX_SECONDS
    assert done.code == 1
    assert states(done)["Store is reachable"] == "failed"
    assert states(done)["App is running"] == "failed"


def test_store_without_create_only_writes(tmp_path: Path) -> None:
    with rclone() as store:
        done = hitl("doctor", "--json", store=store.fresh(), **store.environment)

    assert done.code == 1
    assert states(done)["Store supports create-only writes"] == "failed"
    assert "If-None-Match" in checks(done)["Store supports create-only writes"]["detail"]


def test_read_only_store(s3_server: RunningStore) -> None:
    url = s3_server.fresh()
    with fault_proxy(s3_server.port) as proxy:
        proxy.fail(matching("PUT"), Fault.status(403), times=1000)
        done = hitl("doctor", "--json", store=url, **proxy.environment(s3_server))

    assert done.code == 1
    assert states(done)["Store is reachable"] == "ok"
    assert states(done)["Store is writable"] == "failed"


def test_app_with_another_store(tmp_path: Path) -> None:
    here, there = Asker(str(tmp_path / "here")), Asker(str(tmp_path / "there"))
    here.ask()
    there.ask()
    with running_app(there.store, tmp_path) as app:
        done = hitl("doctor", "--json", store=here.store, FLYTE_HITL_ENDPOINT=app.url)

    assert done.code == 1
    assert states(done)["App is running"] == "ok"
    assert states(done)["App uses the same store"] == "failed"
    assert setting(done, "endpoint") == (app.url, "FLYTE_HITL_ENDPOINT")
