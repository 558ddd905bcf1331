"""Simulate the end of a task's process, for tasks that run in the process of the tests."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace

import pytest

from flyteplugins.hitl._core.concurrency import background
from flyteplugins.hitl._workflow import runtime


def stop_embedded_apps() -> None:
    """Stops the apps that questions have started in this process. Otherwise, they would run until it exits."""
    for key, each in tuple(runtime._runtimes.items()):
        if isinstance(each, runtime.ProcessRuntime) and each._app is not None:
            each._app._is_stopped.set()
            del runtime._runtimes[key]


class TaskProcess:
    """Owns all questions that are asked until the test ends. After it has ended, the next question starts a new one."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self._exit_handlers: list[Callable[[], None]] = []
        monkeypatch.setattr(runtime, "_runtimes", {})
        monkeypatch.setattr(runtime, "atexit", SimpleNamespace(register=self._exit_handlers.append))
        monkeypatch.setattr(runtime, "delete_process_lock", lambda: None)  # Other tests share this process.

    def kill(self) -> None:
        """Ends without any cleanup."""
        background.stop(30)
        stop_embedded_apps()
        runtime._runtimes.clear()
        self._exit_handlers.clear()

    def exit(self) -> None:
        for handler in self._exit_handlers:
            handler()
        self.kill()
