"""Fills the task's thread pool with blocking calls that wait for people."""

import asyncio

import flyte

import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="pool")


def ask(number: int) -> int:
    return hitl.edit(0, "How many?", show={"batch": number}, timeout_seconds=0.01, on_timeout=1)


@env.task
async def main() -> int:
    return sum(await asyncio.gather(*(asyncio.to_thread(ask, number) for number in range(33))))


flyte.init()
print(flyte.run(main).outputs()[0])
