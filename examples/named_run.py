"""Finds its question again after a restart, because the run has a name."""

import flyte

import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="nightly", image=hitl.image(), depends_on=[hitl.env])


@env.task(report=True)
async def main() -> int:
    event = await hitl.new_event.aio("rows_to_keep", data_type=int, prompt="How many rows should we keep?")
    return await event.wait.aio()


if __name__ == "__main__":
    flyte.init()
    run = flyte.with_runcontext(mode="local", name="nightly-2026-01-02").run(main)
    print(run.outputs())
