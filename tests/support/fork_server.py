"""Start Python processes four times as fast.

The tests start hundreds of scripts. Each one is a fork of a server process that has already imported their libraries,
but not Flyte or this package, which start threads and read environment variables when they are imported.

`python -m tests.support.fork_server FD` runs the server.
"""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import functools
import gc
import importlib
import json
import os
import runpy
import select
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.support.processes import killed_with_parent

_SECONDS = 180.0
_PR_SET_PDEATHSIG = 1

# Lists the modules that a script, the app and the commands import.
_LIST_MODULES = """
import json, os, sys, tempfile
from importlib.metadata import entry_points

import click, httpx
import flyte, flyte.app, flyte.report, flyte.storage
import flyteplugins.hitl as hitl

[command] = entry_points(group="flyte.plugins.cli.commands", name="hitl")
group = command.load()
for name in group.list_commands(click.Context(group)):
    group.get_command(click.Context(group), name)
with tempfile.TemporaryDirectory() as folder:
    os.environ["FLYTE_HITL_STORE"] = folder
    event = hitl.new_event("warm-up", data_type=bool, validate=bool)
    httpx.get(event.form_url, timeout=120).raise_for_status()
    event.cancel()
print(json.dumps([name for name in sys.modules if name.partition(".")[0] not in ("__main__", "flyte", "flyteplugins")]))
"""


class ForkedProcess:
    """A started process, with the interface of `subprocess.Popen`."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._status: int | None = None
        pid = self._receive(_SECONDS)
        assert pid is not None, "The fork server doesn't respond."
        self.pid = pid

    def poll(self) -> int | None:
        if self._status is None:
            self._status = self._receive(0)
        return self._status

    def wait(self, timeout: float = _SECONDS) -> int:
        if self._status is None:
            self._status = self._receive(timeout)
        if self._status is None:
            raise subprocess.TimeoutExpired(str(self.pid), timeout)
        return self._status

    def send_signal(self, number: signal.Signals) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)

    def _receive(self, seconds: float) -> int | None:
        if not select.select([self._connection], [], [], seconds)[0]:
            return None
        (number,) = struct.unpack("i", self._connection.recv(4))
        return int(number)


def start_python(
    command: Sequence[str], *, output: int, errors: int, environment: Mapping[str, str], folder: Path
) -> ForkedProcess:
    """Starts `python COMMAND` in a new session.

    Args:
        command: A script, or `-m` and a module, and its arguments.
        output: The file descriptor for standard output.
        errors: The file descriptor for standard error.
        environment: All its environment variables.
        folder: Its working directory.
    """
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(_server_address())
    socket.send_fds(connection, [b"."], [output, errors])
    connection.sendall(json.dumps([[*command], {**environment}, str(folder)]).encode() + b"\n")
    return ForkedProcess(connection)


@functools.cache
def _server_address() -> str:
    """Starts the server, and returns the path of its socket."""
    folder = tempfile.mkdtemp(prefix="hitl-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    # The test that happens to start the server may have changed settings.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("FLYTE")}
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{folder}/socket")
        listener.listen(128)
        server = subprocess.Popen(
            [*killed_with_parent(), sys.executable, "-m", "tests.support.fork_server", str(listener.fileno())],
            stdin=subprocess.DEVNULL,
            pass_fds=[listener.fileno()],
            # Forks don't get the threads of numpy.
            env={**environment, "PYTHONPATH": str(Path(__file__).parents[2]), "OPENBLAS_NUM_THREADS": "1"},
            cwd=folder,
            start_new_session=True,
        )
    atexit.register(server.kill)
    return f"{folder}/socket"


def main() -> None:
    listener = socket.socket(fileno=int(sys.argv[1]))
    listed = subprocess.run([sys.executable, "-c", _LIST_MODULES], check=True, capture_output=True, text=True)
    for name in json.loads(listed.stdout.splitlines()[-1]):
        with contextlib.suppress(ImportError):
            importlib.import_module(name)
    # Otherwise, each fork would copy the imported objects when it collects garbage.
    gc.freeze()
    _run(*_next_command(listener))


def _next_command(listener: socket.socket) -> Any:
    """Forks for each command. Returns the command, only in the fork that runs it."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while True:
        connection, _ = listener.accept()
        # This fork waits for the one that runs the command, and reports its exit status.
        if os.fork():
            connection.close()
            continue
        _end_with_parent()
        listener.close()
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        _, descriptors, _, _ = socket.recv_fds(connection, 1, 2)
        with connection.makefile() as lines:
            command = json.loads(lines.readline())
        if pid := os.fork():
            status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
            connection.sendall(struct.pack("i", status))
            os._exit(0)
        _end_with_parent()
        os.setsid()
        connection.sendall(struct.pack("i", os.getpid()))
        connection.close()
        return descriptors, *command


def _end_with_parent() -> None:
    """Leaves no app running if the tests are killed."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def _run(descriptors: Sequence[int], command: Sequence[str], environment: Mapping[str, str], folder: str) -> None:
    """Does what `python COMMAND` would do."""
    os.chdir(folder)
    for standard, descriptor in enumerate(descriptors, 1):
        os.dup2(descriptor, standard)
        os.close(descriptor)
    os.environ.clear()
    os.environ.update(environment)
    sys.path[1:1] = filter(None, environment.get("PYTHONPATH", "").split(os.pathsep))
    if command[0] == "-m":
        sys.argv = [*command[1:]]
        runpy.run_module(command[1], run_name="__main__", alter_sys=True)
    else:
        sys.argv = [*command]
        sys.path[0] = str(Path(command[0]).parent)
        runpy.run_path(command[0], run_name="__main__")


if __name__ == "__main__":
    main()
