"""A run continues if its output can't be written."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.fork_server import run_python
from tests.support.scripts import LIMIT_SECONDS, clean_environment

pytestmark = pytest.mark.slow

ASKS = """
import flyteplugins.hitl as hitl

with open("outcome", "w") as file:
    file.write(repr(hitl.new_event("żółw", data_type=bool, on_timeout=False, timeout_seconds=0.5).wait()))
"""

BLOCKING = """
import sys, time

class Output:
    def write(self, text):
        time.sleep(9999)

    def flush(self):
        pass

sys.stdout = Output()
"""

LOST = {
    "closed pipe": "",
    "none": "import sys; sys.stdout = None",
    "blocks": BLOCKING,
    "ascii": "import sys; sys.stdout.reconfigure(encoding='ascii', errors='strict')",
}


@pytest.mark.parametrize("lost", LOST)
def test_a_run_continues_without_standard_output(lost: str, tmp_path: Path) -> None:
    script = tmp_path / "script.py"
    script.write_text(f"{LOST[lost]}\n{ASKS}")
    reading, writing = os.pipe()
    os.close(reading)  # As with `| head -1`.
    done = subprocess.run(
        [sys.executable, script],
        env=clean_environment(tmp_path),
        cwd=tmp_path,
        stdout=writing,
        stderr=subprocess.PIPE,
        text=True,
        timeout=LIMIT_SECONDS,
    )
    os.close(writing)

    assert (tmp_path / "outcome").read_text() == "False"
    assert (done.returncode, done.stderr) == (0, "")


AFTER = f"""
import os, signal, time
signal.signal(signal.SIGHUP, signal.SIG_IGN)
print("ready", flush=True)
while os.isatty(1):
    time.sleep(0.05)
{ASKS}
"""


def test_a_run_continues_after_its_terminal_is_closed(tmp_path: Path) -> None:
    script = tmp_path / "script.py"
    script.write_text(AFTER)
    ours, its = os.openpty()
    running = subprocess.Popen(
        [sys.executable, script],
        env=clean_environment(tmp_path),
        cwd=tmp_path,
        stdin=its,
        stdout=its,
        stderr=its,
        start_new_session=True,
    )
    os.close(its)
    with os.fdopen(ours, "rb") as terminal:
        assert terminal.readline() == b"ready\r\n"

    assert running.wait(LIMIT_SECONDS) == 0
    assert (tmp_path / "outcome").read_text() == "False"


LOGS = f"""
import logging
logging.basicConfig(level=logging.INFO)
{ASKS}
"""


def test_the_app_logs_nothing_in_a_script(tmp_path: Path) -> None:
    script = tmp_path / "script.py"
    script.write_text(LOGS)
    done = run_python(script, environment=clean_environment(tmp_path), folder=tmp_path)

    assert (done.returncode, done.stderr) == (0, "")


REPEATS_AN_ANSWER = """
import logging, flyte, flyte.errors
import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="bank")

@env.task
async def balance() -> int:
    event = await hitl.new_event.aio("account", str, on_timeout="[/account]", timeout_seconds=0.1)
    account = await event.wait.aio()
    flyte.logger.warning("Looking up %s", account)
    logging.getLogger("flyte.ai.agents").warning("Calling a tool with %s", account)
    flyte.logger.warning("Then %s", "\\x1b" + "line\\n" * 5000)
    return {"savings": 1}[account]

@env.task
async def main() -> str:
    try:
        return str(await balance())
    except flyte.errors.RuntimeUserError as error:
        return error.code

flyte.init()
print("Result:", flyte.run(main).outputs()[0])
"""


def test_an_answer_cannot_break_the_log_of_a_local_run(tmp_path: Path) -> None:
    """Rich would raise an error for this tag. In a notebook, others run JavaScript."""
    script = tmp_path / "script.py"
    script.write_text(REPEATS_AN_ANSWER)
    done = run_python(script, environment=clean_environment(tmp_path), folder=tmp_path)

    assert "Result: KeyError" in done.stdout
    assert "Looking up [/account]" in done.stdout
    assert "Then \ufffdline" in done.stdout
    assert done.stdout.count("\n") < 1000
