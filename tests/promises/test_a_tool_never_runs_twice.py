"""An agent that is killed at every step and restarted never runs a tool twice."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path

import httpx
import pytest

from flyteplugins.hitl import testing
from tests.promises.events import SCRIPTS, unique
from tests.promises.kills import KILLED
from tests.support.apps import RunningApp
from tests.support.fork_server import run_python
from tests.support.scripts import Link, RunningScript, clean_environment, running_script

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("where", "kills", "warnings"), [("between", 18, 0), ("inside", 6, 4)])
def test_five_calls(where: str, kills: int, warnings: int, local_site: RunningApp, tmp_path: Path) -> None:
    replies = [testing.approved(remember=True), testing.edited(amount=150), testing.declined("Fraud.")]
    answered: list[Link] = []
    starts, run = 0, unique("agent")

    def answer_until_ended(script: RunningScript) -> bool:
        for link in (each for each in script.links if each not in answered):
            if not answered:
                script.kill()  # While it waits for its first answer.
            answered.append(link)
            is_warned = "This may have run already" in httpx.get(link.url, timeout=60).text
            body = {"request_id": link.request_id, "token": link.token, "value": not is_warned and replies.pop(0)}
            httpx.post(f"{link.endpoint}/submit/json", json=body, timeout=60).raise_for_status()
        return not script.is_running

    while True:
        starts += 1
        with running_script(SCRIPTS / "agent.py", where, run, home=tmp_path, environment=local_site.environment) as it:
            it.wait_for(partial(answer_until_ended, it), "its end")
            if it.wait() != KILLED or starts > kills:
                it.wait_for_success()
                break

    assert (tmp_path / "refunds.txt").read_text().split() == ["A200", "B150", "D5", "A500"]
    assert (starts, len(answered)) == (kills + 1, 3 + warnings)
    results = json.loads(it.lines[-1])
    assert "Fraud." in results.pop(2)
    for result, amount in zip(results, (200, 150, 5, 500), strict=True):
        assert ("may have run already" if warnings else f"Refunded {amount}.") in result
    records = [json.loads(path.read_text()) for path in Path(local_site.store).glob("calls/*/*/start.*.json")]
    decided = {each["arguments"]["amount"]: each["decided_by"] for each in records if each["origin"]["run"] == run}
    assert decided == {200: "person", 150: "person", 5: "rule", 500: "remembered"}


NESTED = """
import json, sys, flyte
import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="releases")

@env.task
async def deploy() -> str:
    return flyte.ctx().action.name

@hitl.requires_approval(when=lambda **_: False)
async def release(reason: str) -> list[str]:
    event = await hitl.new_event.aio("confirm", bool, on_timeout=True, timeout_seconds=0.01)
    await event.wait.aio()
    return [await deploy(), event.request_id]

@env.task
async def main() -> str:
    return json.dumps([await release(f"reason {number}") for number in range(int(sys.argv[1]))])

flyte.init()
print(flyte.with_runcontext(name="release").run(main).outputs()[0])
"""


def test_a_new_call_does_not_get_the_steps_of_a_replayed_one(tmp_path: Path) -> None:
    """On a cluster, a task with the action name of an earlier one doesn't run, and returns its result."""
    script = tmp_path / "agent.py"
    script.write_text(NESTED)
    for calls in ("1", "2"):
        done = run_python(script, calls, environment=clean_environment(tmp_path), folder=tmp_path, check=True)

    replayed, new = json.loads(done.stdout.splitlines()[-1])
    assert not set(replayed) & set(new)
