"""Run scripts as users do: in processes of their own, on a machine where nothing is configured."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar
from urllib.parse import parse_qs, urlsplit

from tests.support.fork_server import ForkedProcess, start_python

T = TypeVar("T")

REPOSITORY = Path(__file__).resolve().parents[2]
SCRIPTS = REPOSITORY / "tests" / "acceptance" / "scripts"

LINK = re.compile(r"^http://127\.0\.0\.1:\d+/form/\S+$", re.MULTILINE)

# The first start compiles every module, and the machine may be busy.
LIMIT_SECONDS = 90.0


@dataclass(frozen=True)
class Link:
    """A link to a form."""

    url: str

    @property
    def endpoint(self) -> str:
        return self.url.partition("/form/")[0]

    @property
    def port(self) -> int:
        port = urlsplit(self.url).port
        assert port is not None
        return port

    @property
    def request_id(self) -> str:
        return urlsplit(self.url).path.rpartition("/")[2]

    @property
    def token(self) -> str:
        return parse_qs(urlsplit(self.url).query)["token"][0]

    def at(self, endpoint: str) -> Link:
        """Returns the same link in another app."""
        return Link(self.url.replace(self.endpoint, endpoint))


class RunningProcess(ABC):
    """A process in a test."""

    def __init__(self, process: ForkedProcess) -> None:
        self._process = process

    @property
    def pid(self) -> int:
        return self._process.pid

    @property
    def is_running(self) -> bool:
        return self._process.poll() is None

    @abstractmethod
    def all_output(self) -> str:
        """Returns everything that explains why a test failed."""

    def wait_for(self, ready: Callable[[], T | None], what: str, *, even_ended: bool = False) -> T:
        """Waits until `ready` returns something true, and returns that."""
        deadline = time.monotonic() + LIMIT_SECONDS
        while True:
            was_running = self.is_running
            if found := ready():
                return found
            assert was_running or even_ended, f"The process ended without {what}.\n{self.all_output()}"
            assert time.monotonic() < deadline, f"Timed out waiting for {what}.\n{self.all_output()}"
            time.sleep(0.02)

    def send(self, number: signal.Signals) -> None:
        self._process.send_signal(number)

    def kill(self) -> None:
        """Kills the process and its child processes."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()

    def stop(self, number: signal.Signals) -> int:
        """Sends a signal, and returns the exit status."""
        self.send(number)
        return self.wait()

    def wait(self, *, within: float = LIMIT_SECONDS) -> int:
        """Waits for the end, and returns the exit status. If a signal ended the process, the status is negative."""
        try:
            return self._process.wait(within)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"The process didn't end.\n{self.all_output()}") from None

    def wait_for_success(self) -> None:
        status = self.wait()
        assert status == 0, f"Exit status {status}.\n{self.all_output()}"


class RunningScript(RunningProcess):
    """A script whose output goes to files."""

    def __init__(self, process: ForkedProcess, output: Path, errors: Path) -> None:
        super().__init__(process)
        self._output = output
        self._errors = errors

    @property
    def output(self) -> str:
        return self._read(self._output)

    @property
    def errors(self) -> str:
        return self._read(self._errors)

    def _read(self, file: Path) -> str:
        """Leaves out a line that the script is still writing. Unbuffered, `print` writes each argument separately."""
        was_running = self.is_running
        written = file.read_bytes()
        return (written[: written.rfind(b"\n") + 1] if was_running else written).decode()

    @property
    def lines(self) -> list[str]:
        """The lines of the output, without links and blank lines."""
        return [line for line in self.output.splitlines() if line and not LINK.match(line)]

    @property
    def links(self) -> list[Link]:
        """The links in the output."""
        return [Link(url) for url in LINK.findall(self.output)]

    def link(self, number: int = 1) -> Link:
        """Waits for a link, and returns it."""
        return self.wait_for(lambda: self.links[number - 1 : number], f"link {number}")[0]

    def line(self, number: int = 1) -> str:
        """Waits for a line of output, and returns it."""
        return self.wait_for(lambda: self.output.split("\n")[:-1][number - 1 : number], f"line {number}")[0]

    def error(self, text: str) -> str:
        """Waits for an error line that contains a text, and returns it."""
        found = self.wait_for(
            lambda: [line for line in self.errors.split("\n")[:-1] if text in line], f"error with “{text}”"
        )
        return found[0]

    def all_output(self) -> str:
        return f"--- output\n{self.output}\n--- errors\n{self.errors}"


@contextlib.contextmanager
def running_script(
    script: Path | str,
    *arguments: str,
    home: Path,
    environment: Mapping[str, str] | None = None,
    launcher: Sequence[str] = (),
) -> Iterator[RunningScript]:
    """Runs `python SCRIPT ARGUMENTS` until the block ends.

    Args:
        script: The script.
        arguments: Its arguments.
        home: Its home and working folder, which also gets its output.
        environment: More environment variables.
        launcher: Arguments before the script, such as `-m`.
    """
    home.mkdir(parents=True, exist_ok=True)
    number = len(list(home.glob("*.out")))
    output, errors = home / f"{number}.out", home / f"{number}.err"
    with output.open("wb") as out, errors.open("wb") as err:
        process = start_python(
            [*launcher, str(script), *arguments],
            output=out.fileno(),
            errors=err.fileno(),
            environment=clean_environment(home) | dict(environment or {}),
            folder=home,
        )
    running = RunningScript(process, output, errors)
    try:
        yield running
    finally:
        running.kill()


def clean_environment(home: Path) -> dict[str, str]:
    """Returns the environment variables of a machine without settings for Flyte or a cloud."""
    configured = ("FLYTE", "UNION", "AWS_", "AZURE_", "GOOGLE_", "PYTEST_CURRENT_TEST")
    kept = {name: value for name, value in os.environ.items() if not name.startswith(configured)}
    return kept | {"HOME": str(home), "NO_PROXY": "127.0.0.1"}
