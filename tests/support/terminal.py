"""Run a script in a terminal, and type into it."""

from __future__ import annotations

import contextlib
import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import termios
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from tests.support.fork_server import ForkedProcess, start_python
from tests.support.scripts import LIMIT_SECONDS, LINK, Link, RunningProcess, clean_environment

_ESCAPES = re.compile(r"\x1b\][^\x1b]*\x1b\\|\x1b\[[0-9;?]*[A-Za-z]|\x1b[78D]|\r")

# Runs a command as a job, like a shell. SIGUSR1 moves the job to the background, and SIGUSR2 to the foreground.
_SHELL = """
import os, signal, sys, warnings
warnings.simplefilter("ignore", DeprecationWarning)  # About forking with threads.
job = os.fork()
if job:
    os.setpgid(job, job)
    signal.signal(signal.SIGTTOU, signal.SIG_IGN)
    signal.signal(signal.SIGUSR1, lambda *_: os.tcsetpgrp(2, os.getpgrp()))
    signal.signal(signal.SIGUSR2, lambda *_: os.tcsetpgrp(2, job))
    os.tcsetpgrp(2, job)
    os._exit(os.waitstatus_to_exitcode(os.waitpid(job, 0)[1]) % 256)
while os.getpgrp() != os.getpid() or os.tcgetpgrp(2) != os.getpid():
    pass
os.execv(sys.executable, [sys.executable, *sys.argv[1:]])
"""


class TerminalScript(RunningProcess):
    """A script in a terminal.

    Attributes:
        first_mode: The mode of the terminal before the script started.
    """

    def __init__(self, process: ForkedProcess, master: int, slave: int) -> None:
        super().__init__(process)
        self._master = master
        self._slave = slave
        self.first_mode = self.mode
        self._written = b""
        self._has_ended = False
        self._answered = 0
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    @property
    def written(self) -> str:
        """The output, with escape sequences."""
        return self._written.decode(errors="replace")

    @property
    def shown(self) -> str:
        """The output, without escape sequences."""
        return _ESCAPES.sub("", self.written)

    @property
    def lines(self) -> list[str]:
        return [line.rstrip() for line in self.shown.rstrip().splitlines()]

    @property
    def mode(self) -> Sequence[Any]:
        return termios.tcgetattr(self._slave)

    def type(self, text: str) -> None:
        os.write(self._master, text.encode())

    def answer(self, prompt: str, text: str) -> None:
        """Waits for a prompt at the end of the output, and types a line."""
        # Ignores earlier output, which may end with the same prompt.
        self.wait_for(lambda: self.shown[self._answered :].rstrip().endswith(prompt), repr(prompt))
        self._answered = len(self.shown)
        self.type(f"{text}\n")

    def link(self, number: int = 1) -> Link:
        """Waits for a link, and returns it."""
        found = self.wait_for(lambda: LINK.findall(self.shown)[number - 1 : number], f"link {number}")
        return Link(found[0])

    def wait_for_text(self, text: str) -> str:
        """Waits for a text, and returns its line."""
        return self.wait_for(lambda: next((line for line in self.lines if text in line), None), f"“{text}”")

    def interrupt(self) -> int:
        """Sends SIGINT until the script ends, and returns the exit status.

        Python misses a signal that arrives just before it reads a line.
        """
        while self.is_running:
            self.send(signal.SIGINT)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(2)
        return self.wait()

    def suspend_job(self) -> None:
        """Suspends the job, as Ctrl-Z does in a shell."""
        self.type("\x1a")
        stat = Path(f"/proc/{self._job()}/stat")
        self.wait_for(lambda: stat.read_text().rpartition(")")[2].split()[0] == "T", "suspended job")
        self.send(signal.SIGUSR1)
        self.wait_for(lambda: os.tcgetpgrp(self._master) == self.pid, "job in the background")

    def resume_job(self) -> None:
        """Resumes the job in the foreground, as `fg` does in a shell."""
        self.send(signal.SIGUSR2)
        self.wait_for(lambda: os.tcgetpgrp(self._master) != self.pid, "job in the foreground")
        os.kill(self._job(), signal.SIGCONT)

    def wait(self, *, within: float = LIMIT_SECONDS) -> int:
        status = super().wait(within=within)
        self._finish_reading()
        return status

    def kill(self) -> None:
        super().kill()
        self._finish_reading()

    def all_output(self) -> str:
        return f"{self.shown}\n--- with escape sequences\n{self.written!r}"

    def _job(self) -> int:
        return int(Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text().split()[0])

    def _finish_reading(self) -> None:
        self._has_ended = True
        self._reader.join(10)

    def _read(self) -> None:
        # There is no end of file, because this process also has the other end open.
        while select.select([self._master], [], [], 0.05)[0] or not self._has_ended:
            if select.select([self._master], [], [], 0)[0]:
                self._written += os.read(self._master, 65_536)


@contextlib.contextmanager
def terminal_script(
    script: Path | str,
    *arguments: str,
    home: Path,
    columns: int = 200,
    standard_input: int | None = None,
    standard_output: int | None = None,
    is_job: bool = False,
    launcher: Sequence[str] = (),
    environment: Mapping[str, str] | None = None,
) -> Iterator[TerminalScript]:
    """Runs `python SCRIPT ARGUMENTS` in a terminal until the block ends.

    Args:
        script: The script.
        arguments: Its arguments.
        home: Its home folder.
        columns: The width of the terminal.
        standard_input: A file descriptor to read from instead of the terminal.
        standard_output: A file descriptor to write to instead of the terminal.
        is_job: Whether to run it as a job of a shell.
        launcher: Arguments before the script, such as `-m`.
        environment: More environment variables.
    """
    home.mkdir(parents=True, exist_ok=True)
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", 40, columns, 0, 0))
    # Removes variables of the terminal that runs the tests.
    foreign = ("PYTEST", "NO_COLOR", "TERM", "COLUMNS", "LINES")
    variables = {name: value for name, value in clean_environment(home).items() if not name.startswith(foreign)}
    process = start_python(
        [*(["-c", _SHELL] if is_job else []), *launcher, str(script), *arguments],
        standard_input=slave if standard_input is None else standard_input,
        output=slave if standard_output is None else standard_output,
        errors=slave,
        environment={**variables, "TERM": "xterm-256color", "LC_ALL": "C.UTF-8", **(environment or {})},
        folder=home,
    )
    running = TerminalScript(process, master, slave)
    try:
        yield running
    finally:
        running.kill()
        os.close(master)
        os.close(slave)
