"""Asks with an event instead of a condition."""

import flyte

import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="releases", image=hitl.image(), depends_on=[hitl.env])


@env.task(report=True)
async def main() -> str:
    event = await hitl.new_event.aio("review", data_type=bool, prompt="Ship it?", timeout_seconds=None)
    return "shipped" if await event.wait.aio() else "held back"


if __name__ == "__main__":
    flyte.init()
    run = flyte.run(main)
    run.wait()
    print(run.outputs())
