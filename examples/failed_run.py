"""Shows how to find out why a run failed if nobody answered."""

import flyte

import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="budgets", image=hitl.image(), depends_on=[hitl.env])


@env.task(report=True)
async def ask() -> float:
    event = await hitl.new_event.aio("budget", data_type=float, prompt="How much can we spend?", timeout_seconds=2)
    return await event.wait.aio()


@env.task(report=True)
async def main() -> float:
    try:
        return await ask()
    except flyte.errors.RuntimeUserError as error:
        print("The task ended with", error.code)
        raise


if __name__ == "__main__":
    flyte.init()
    try:
        run = flyte.run(main)
        run.wait()
        print(run.outputs())
    except flyte.errors.RuntimeUserError as error:
        print("The run ended with", error.code)
