"""Run the app in a process of its own."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

from tests.support.fork_server import ForkedProcess, start_python
from tests.support.processes import LOOPBACK, ServerProcess, free_port


@dataclass(frozen=True)
class RunningApp:
    """An app process.

    Attributes:
        url: Its URL.
        store: The URL of its store, or "" if it has none.
        log: The file with its output.
        process: The process, for example to kill it.
    """

    url: str
    store: str
    log: Path
    process: ServerProcess

    @property
    def environment(self) -> dict[str, str]:
        """The variables with which workflows ask questions in this app."""
        return {"FLYTE_HITL_STORE": self.store, "FLYTE_HITL_ENDPOINT": self.url, "FLYTE_HITL_PROGRESS": "false"}


class _ForkedServer(ServerProcess):
    """Its command consists of the arguments for Python."""

    def _spawn(self, log: int) -> ForkedProcess:
        return start_python(
            self._command, output=log, errors=log, environment=self._environment or {}, folder=Path.cwd()
        )


@contextmanager
def running_app(
    store: str | None, folder: Path, *, environment: Mapping[str, str] | None = None, port: int | None = None
) -> Iterator[RunningApp]:
    """Runs `python -m flyteplugins.hitl.app` until the block ends."""
    port = port or free_port()
    url, log = f"http://{LOOPBACK}:{port}", folder / f"app-{port}.log"
    command = ["-m", "flyteplugins.hitl.app", "--port", str(port)]
    command += ["--no-default-store"] if store is None else ["--store", store]
    # Without `PYTHONMALLOC`, the app restarts itself, which takes seconds. Tests of its memory set it to "".
    variables = {**os.environ, "PYTHONMALLOC": "default", **(environment or {})}
    process = _ForkedServer(command, log=log, environment=variables)
    try:
        process.start(lambda: httpx.get(f"{url}/health", timeout=2).status_code == 200)
        yield RunningApp(url, store or "", log, process)
    finally:
        process.stop()
