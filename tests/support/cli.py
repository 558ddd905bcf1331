"""Run `flyte hitl` in this process, in a process of its own, or in a terminal."""

from __future__ import annotations

import contextlib
import json
import os
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from click.testing import CliRunner

from flyteplugins.hitl.cli import hitl as command
from tests.support.scripts import RunningScript, running_script
from tests.support.terminal import TerminalScript, terminal_script

MODULE = "flyteplugins.hitl.cli"
COMMAND = (sys.executable, "-m", MODULE)


def cli_environment(**more: str) -> dict[str, str]:
    """Returns the environment variables, without those that configure Flyte or turn off buffering."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("FLYTE", "PYTHONUNBUFFERED"))}
    return {**kept, "NO_PROXY": "127.0.0.1", **more}


@dataclass(frozen=True, kw_only=True)
class CommandResult:
    """The result of a command."""

    code: int
    output: str
    errors: str

    @property
    def lines(self) -> list[str]:
        return self.output.splitlines()

    @property
    def rows(self) -> list[list[str]]:
        """The lines, split at tabs."""
        return [line.split("\t") for line in self.lines]

    @property
    def data(self) -> Any:
        """The output, parsed as JSON."""
        return json.loads(self.output)

    @property
    def error(self) -> Any:
        """The errors, parsed as JSON."""
        return json.loads(self.errors)


def hitl(*arguments: str, store: str | None = None, stdin: str = "", **variables: str) -> CommandResult:
    """Runs a command in this process."""
    store_option = [] if store is None else ["--store", store]
    unset = {name: None for name in os.environ if name.startswith("FLYTE")}
    # Playwright runs an event loop in the thread of the test.
    with ThreadPoolExecutor(1) as thread:
        done = thread.submit(
            CliRunner().invoke, command, [*arguments, *store_option], input=stdin, env={**unset, **variables}
        ).result()
    if done.exception is not None and not isinstance(done.exception, SystemExit):
        raise done.exception
    return CommandResult(code=done.exit_code, output=done.stdout, errors=done.stderr)


@contextlib.contextmanager
def running_command(*arguments: str, **variables: str) -> Iterator[RunningScript]:
    """Runs a command in a process until the block ends."""
    with (
        tempfile.TemporaryDirectory() as home,
        running_script(MODULE, *arguments, home=Path(home), environment=variables, launcher=["-m"]) as running,
    ):
        yield running


@contextlib.contextmanager
def terminal_command(
    *arguments: str, store: str, standard_output: int | None = None, **variables: str
) -> Iterator[TerminalScript]:
    """Runs a command in a terminal until the block ends."""
    with (
        tempfile.TemporaryDirectory() as home,
        terminal_script(
            MODULE,
            *arguments,
            "--store",
            store,
            home=Path(home),
            columns=100,
            standard_output=standard_output,
            launcher=["-m"],
            environment=variables,
        ) as running,
    ):
        yield running
