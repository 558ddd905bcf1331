"""Start Python processes four times as fast.

The tests start hundreds of scripts. Each one is a fork of a server process that has already imported Flyte and other
libraries. Each fork imports this package, as a script would. To test imports or how Python starts, use `subprocess`.

`python -m tests.support.fork_server FD` runs the server.
"""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import fcntl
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
import termios
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from io import TextIOWrapper
from pathlib import Path
from types import ModuleType
from typing import Any, cast

from tests.support.processes import killed_with_parent

_SECONDS = 180.0
_PR_SET_PDEATHSIG = 1

# Lists the modules that a script, the app and the commands import. Leaves out the modules of Flyte that run tasks,
# because the package checks whether they're loaded.
_LIST_MODULES = """
import json, os, sys, tempfile
from importlib.metadata import entry_points

import click, httpx
import flyte, flyte.app, flyte.remote, flyte.report, flyte.storage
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
    before_run = set(sys.modules)

    @flyte.TaskEnvironment(name="warm-up").task(report=True)
    async def task() -> int:
        return 0

    flyte.init()
    flyte.run(task)
names = [name for name in sys.modules if name in before_run or not name.startswith("flyte.")]
print(json.dumps([name for name in names if not name.startswith(("__main__", "flyteplugins"))]))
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
    command: Sequence[str],
    *,
    output: int,
    errors: int,
    environment: Mapping[str, str],
    folder: Path,
    standard_input: int | None = None,
) -> ForkedProcess:
    """Starts `python COMMAND` in a new session.

    Args:
        command: A script, `-m` and a module, or `-c` and code, and its arguments.
        output: The file descriptor for standard output.
        errors: The file descriptor for standard error. If it's a terminal, it controls the session.
        environment: All its environment variables.
        folder: Its working directory.
        standard_input: The file descriptor for standard input. By default, there is no input.
    """
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(_server_address())
    with open(os.devnull) as empty:
        socket.send_fds(
            connection, [b"."], [empty.fileno() if standard_input is None else standard_input, output, errors]
        )
    connection.sendall(json.dumps([[*command], {**environment}, str(folder)]).encode() + b"\n")
    return ForkedProcess(connection)


def run_python(
    *command: str | Path, environment: Mapping[str, str] = os.environ, folder: Path | None = None, check: bool = False
) -> subprocess.CompletedProcess[str]:
    """Runs `python COMMAND` to its end, and captures its output. With `check`, it must succeed."""
    with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
        process = start_python(
            [*map(str, command)],
            output=output.fileno(),
            errors=errors.fileno(),
            environment=environment,
            folder=folder or Path.cwd(),
        )
        try:
            status = process.wait()
        finally:
            process.send_signal(signal.SIGKILL)
        output.seek(0)
        errors.seek(0)
        done = subprocess.CompletedProcess(command, status, output.read(), errors.read())
    assert status == 0 or not check, done.stderr
    return done


_LASTING_THREAD = ThreadPoolExecutor(1)
"""The server is killed when the thread that started it ends, and a test may call from a short-lived one."""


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
        server = _LASTING_THREAD.submit(
            subprocess.Popen,
            [*killed_with_parent(), sys.executable, "-m", "tests.support.fork_server", str(listener.fileno())],
            stdin=subprocess.DEVNULL,
            pass_fds=[listener.fileno()],
            # Forks don't get the threads of numpy.
            env={
                **environment,
                "HOME": folder,
                "PYTHONPATH": str(Path(__file__).parents[2]),
                "OPENBLAS_NUM_THREADS": "1",
            },
            cwd=folder,
            start_new_session=True,
        ).result()
    atexit.register(server.kill)
    return f"{folder}/socket"


def main() -> None:
    import jinja2
    from flyte.syncify import syncify

    listener = socket.socket(fileno=int(sys.argv[1]))
    listed = subprocess.run([sys.executable, "-c", _LIST_MODULES], check=True, capture_output=True, text=True)
    for name in json.loads(listed.stdout.splitlines()[-1]):
        with contextlib.suppress(ImportError):
            importlib.import_module(name)
    # Otherwise, each app would compile the same templates.
    cache = jinja2.FileSystemBytecodeCache(os.getcwd())
    jinja2.Environment.__init__ = functools.partialmethod(jinja2.Environment.__init__, bytecode_cache=cache)  # type: ignore[assignment,method-assign]
    # Flyte starts a thread when it's imported, and forks don't get threads. So each one starts it again.
    background: Any = syncify._bg_loop
    background.stop()
    background.thread.join()
    background.loop.close()
    atexit.unregister(background.stop)
    # Otherwise, each fork would copy the imported objects when it collects garbage.
    gc.freeze()
    command = _next_command(listener)
    background.__init__(background.thread.name)
    _run(*command)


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
        _, descriptors, _, _ = socket.recv_fds(connection, 1, 3)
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
    for standard, descriptor in enumerate(descriptors):
        os.dup2(descriptor, standard)
        os.close(descriptor)
    if os.isatty(2):
        fcntl.ioctl(2, termios.TIOCSCTTY, 0)
    cast("TextIOWrapper", sys.stdout).reconfigure(line_buffering=os.isatty(1))
    os.environ.clear()
    os.environ.update(environment)
    sys.path[1:1] = filter(None, environment.get("PYTHONPATH", "").split(os.pathsep))
    sys.orig_argv = [sys.executable, *command]
    if command[0] == "-m":
        sys.argv = [*command[1:]]
        runpy.run_module(command[1], run_name="__main__", alter_sys=True)
    elif command[0] == "-c":
        sys.argv = ["-c", *command[2:]]
        sys.path[0] = ""
        sys.modules["__main__"] = module = ModuleType("__main__")
        exec(compile(command[1], "<string>", "exec", dont_inherit=True), vars(module))
    else:
        sys.argv = [*command]
        sys.path[0] = str(Path(command[0]).parent)
        runpy.run_path(command[0], run_name="__main__")


if __name__ == "__main__":
    main()
