"""A Flyte agent that makes five tool calls. Each refund adds a line to `refunds.txt`.

With the argument `between`, it is killed once before each record of a call or question, except results. With `inside`,
it is killed after each refund, before its result is recorded.
"""

from __future__ import annotations

import json
import os
import signal
import sys
from pathlib import Path
from typing import Any

import flyte
from flyte.ai.agents import Agent, LLMMessage

import flyteplugins.hitl as hitl

CALLS = [("A", 200), ("B", 300), ("C", 400), ("D", 5), ("A", 500)]

env = flyte.TaskEnvironment(name="agent")


def kill_once(place: str) -> None:
    marker = Path(f"killed {place.replace('/', ' ')}")
    if not marker.exists():
        marker.touch()
        os.kill(os.getpid(), signal.SIGKILL)


def kill_at_writes(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "os.link":
        path = os.fsdecode(arguments[1]).removeprefix(os.environ["FLYTE_HITL_STORE"]).partition("#")[0]
        if path.startswith(("/calls/", "/requests/")) and not path.endswith("/result.json"):
            kill_once(path)


@hitl.requires_approval(when=lambda amount, **_: amount > 100, remember=("account",), poll_interval_seconds=0.1)
def refund(account: str, amount: int) -> str:
    """Refund a customer."""
    with Path("refunds.txt").open("a") as file:
        file.write(f"{account}{amount}\n")
    if sys.argv[1] == "inside":
        kill_once(f"{account}{amount}")
    return f"Refunded {amount}."


async def model(name: str, system: str, messages: list[dict[str, Any]], tools: object) -> LLMMessage:
    results = [message["content"] for message in messages if message["role"] == "tool"]
    if len(results) == len(CALLS):
        kill_once("at the end")
        return LLMMessage(json.dumps(results))
    account, amount = CALLS[len(results)]
    call = {"id": os.urandom(4).hex(), "name": "refund", "arguments": {"account": account, "amount": amount}}
    return LLMMessage(None, [call])


@env.task
async def main() -> str:
    agent = Agent(name="support", instructions="Help.", tools=[refund], call_llm=model)
    return str((await agent.run.aio("Refund them.")).summary)


if __name__ == "__main__":
    if sys.argv[1] == "between":
        sys.addaudithook(kill_at_writes)
    flyte.init()
    print(flyte.with_runcontext(name=sys.argv[2]).run(main).outputs()[0])
