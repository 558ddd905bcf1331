"""Start and stop server processes."""

from __future__ import annotations

import contextlib
import os
import random
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.support.fork_server import ForkedProcess

LOOPBACK = "127.0.0.1"

# Below the ephemeral port ranges of Linux and macOS. So while a server restarts, no outgoing connection takes its port.
_PORTS = range(20_000, 32_000)


def free_port() -> int:
    """Returns a port that no server uses."""
    for port in random.sample(_PORTS, 200):
        with contextlib.suppress(OSError), socket.socket() as probe:
            probe.bind((LOOPBACK, port))
            return port
    raise RuntimeError("Found no free port in 200 tries. Check for servers that are still running.")


def accepts_connections(port: int) -> bool:
    """Returns whether a server listens on the port."""
    with contextlib.suppress(OSError), socket.create_connection((LOOPBACK, port), timeout=1.0):
        return True
    return False


class ServerProcess:
    """A server that can be stopped, killed and restarted.

    On Linux, the server dies with the *thread* that started it. So start it in the main thread.

    Args:
        command: The program and its arguments.
        log: The file for its output.
        environment: All its environment variables. By default, those of the tests.
        folder: Its working directory.
        grace: Seconds between SIGTERM and SIGKILL. With 0, it's killed right away.
    """

    def __init__(
        self,
        command: Sequence[str],
        *,
        log: Path,
        environment: Mapping[str, str] | None = None,
        folder: Path | None = None,
        grace: float = 5.0,
    ) -> None:
        self._command = command
        self._log = log
        self._environment = environment
        self._folder = folder
        self._grace = grace
        self._process: subprocess.Popen[bytes] | ForkedProcess | None = None

    @property
    def pid(self) -> int | None:
        return None if self._process is None else self._process.pid

    @property
    def running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def start(self, ready: Callable[[], bool], *, limit: float = 90.0) -> None:
        """Starts the server and waits until `ready` returns true. An exception means that it isn't ready yet."""
        with self._log.open("ab") as log:
            self._process = self._spawn(log.fileno())
        deadline = time.monotonic() + limit
        while True:
            with contextlib.suppress(Exception):
                if ready():
                    return
            if not self.running or time.monotonic() > deadline:
                self.stop()
                raise RuntimeError(f"{self._command[0]} didn't start. The end of its log:\n{self.log_tail()}")
            time.sleep(0.05)

    def _spawn(self, log: int) -> subprocess.Popen[bytes] | ForkedProcess:
        return subprocess.Popen(
            [*killed_with_parent(), *self._command],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.STDOUT,
            env=self._environment,
            cwd=self._folder,
            start_new_session=True,
        )

    def log_tail(self, lines: int = 40) -> str:
        """Returns the last lines of the log."""
        return "\n".join(self._log.read_text(errors="replace").splitlines()[-lines:])

    def stop(self) -> None:
        """Stops the server and its child processes."""
        if self._grace > 0 and self._process is not None and self.running:
            self._signal(signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(self._grace)
        self.kill()

    def kill(self) -> None:
        """Kills the server and its child processes, as a crash would."""
        if self._process is not None:
            # The server may have ended before its child processes.
            self._signal(signal.SIGKILL)
            self._process.wait()
            self._process = None

    def _signal(self, number: signal.Signals) -> None:
        # macOS raises a permission error if the group only contains zombies.
        with contextlib.suppress(ProcessLookupError, PermissionError):
            if self._process is not None:
                os.killpg(self._process.pid, number)


@contextlib.contextmanager
def server_process(
    command: Sequence[str],
    *,
    ready: Callable[[], bool],
    log: Path,
    environment: Mapping[str, str] | None = None,
    folder: Path | None = None,
    grace: float = 5.0,
) -> Iterator[ServerProcess]:
    """Runs a server until the block ends."""
    process = ServerProcess(command, log=log, environment=environment, folder=folder, grace=grace)
    try:
        process.start(ready)
        yield process
    finally:
        process.stop()


def peak_memory(pid: int) -> int:
    """Returns the peak memory usage of a process, in bytes."""
    (line,) = [each for each in Path(f"/proc/{pid}/status").read_text().splitlines() if each.startswith("VmHWM")]
    return int(line.split()[1]) * 1024


def port_keepers(folder: Path) -> list[int]:
    """Returns the processes that keep the ports of scripts whose home is in a folder."""
    found = []
    for command in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            pid = int(command.parent.name)
            # A session's leader only starts the keeper.
            if f"port_keeper.py\0{folder}/".encode() in command.read_bytes() and os.getsid(pid) != pid:
                found.append(pid)
    return found


def kill_port_keepers(folder: Path) -> None:
    for pid in port_keepers(folder):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def killed_with_parent() -> list[str]:
    """Returns a command prefix that kills the command when this process ends, even if it's killed."""
    return [sys.executable, "-I", "-S", "-c", _EXEC, str(os.getpid())] if sys.platform == "linux" else []


# A `preexec_fn` could deadlock, because the tests use threads.
_EXEC = f"""
import ctypes, os, sys
PR_SET_PDEATHSIG = 1
ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, {int(signal.SIGKILL)})
if os.getppid() == int(sys.argv[1]):
    os.execvp(sys.argv[2], sys.argv[2:])
"""


def let_a_stranger_write(path: Path) -> None:
    """Adds an ACL entry for another user. Only works on Linux."""
    # The owner, another user, the group, the mask and everyone else.
    entries = [(1, 7, -1), (2, 7, 4102), (4, 5, -1), (16, 7, -1), (32, 5, -1)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *each) for each in entries)
    os.setxattr(path, "system.posix_acl_access", acl)
