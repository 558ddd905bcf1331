"""Events in a notebook, where an event loop is already running."""

from __future__ import annotations

from pathlib import Path

import nbformat
import pytest
from nbclient import NotebookClient

_ASK = """
import flyteplugins.hitl as hitl

event = hitl.new_event("gpu_hours", data_type=int, prompt="How many GPU hours?")
event
"""

_ANSWER = """
import json, urllib.request

def answer(event, value):
    body = {"request_id": event.request_id, "response_path": event.response_path, "value": value}
    call = urllib.request.Request(event.api_url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    urllib.request.urlopen(call).read()

answer(event, "12")
"""

_WAIT = "print('got', event.wait(), event.response().channel.value)"

_AWAIT = """
event = await hitl.new_event.aio("really", data_type=bool, prompt="Really?")
answer(event, "no")
print("got", await event.wait.aio())
"""

_ANSWER_ELSEWHERE = """
import subprocess, sys, threading

is_updated = threading.Event()
publisher = get_ipython().display_pub
publish = publisher.publish
publisher.publish = lambda **message: (publish(**message), message.get("update") and is_updated.set())

display(hitl.new_event("budget", data_type=int))
subprocess.run([sys.executable, "-m", "flyteplugins.hitl.cli", "answer", "budget", "7"], capture_output=True)
assert is_updated.wait(60)
"""

_IN_A_TASK = """
import flyte

env = flyte.TaskEnvironment(name="notebook", depends_on=[hitl.env])

@env.task(report=True)
async def main() -> int:
    return await hitl.edit.aio(1, "How many?", timeout_seconds=0.01, on_timeout=2)

flyte.init()
print("got", flyte.run(main).outputs()[0])
"""


@pytest.mark.slow
def test_ask_and_answer_in_a_notebook(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    asked, _, waited, awaited, elsewhere, task = _executed(
        tmp_path, _ASK, _ANSWER, _WAIT, _AWAIT, _ANSWER_ELSEWHERE, _IN_A_TASK
    )

    assert "“gpu_hours” is waiting for an answer" in _printed(asked)
    # The cell that asked shows the answer by now.
    card = asked.outputs[-1].data["text/html"]
    assert "How many GPU hours?" in card
    assert "<strong>12</strong>" in card
    assert _printed(waited).endswith("got 12 json\n")
    assert "“really” is waiting for an answer" in _printed(awaited)
    assert _printed(awaited).endswith("got False\n")
    assert len(list((tmp_path / ".flyte" / "hitl" / "responses").rglob("*.json"))) == 4
    assert "<strong>7</strong>" in str(elsewhere.outputs)
    assert _printed(task).endswith("got 2\n")


def _executed(folder: Path, *code: str) -> list[nbformat.NotebookNode]:
    """Runs cells, and returns them with their output."""
    notebook = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(each) for each in code])
    NotebookClient(notebook, timeout=90, kernel_name="python3", resources={"metadata": {"path": folder}}).execute()
    return list(notebook.cells)


def _printed(cell: nbformat.NotebookNode) -> str:
    return "".join(output.get("text", "") for output in cell.outputs)
