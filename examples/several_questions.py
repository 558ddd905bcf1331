"""Asks several questions at once. They can be answered in any order."""

import asyncio

import flyte

import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="hitl-several", image=hitl.image(), depends_on=[hitl.env])

CAPTIONS = ["A cat asleep on a piano", "Two bicycles against a wall"]


async def corrected(number: int, caption: str) -> str:
    event = await hitl.new_event.aio(
        f"caption_{number}",
        data_type=str,
        prompt=f"The model wrote:\n\n> {caption}\n\nPlease correct the caption.",
    )
    return await event.wait.aio()


async def threshold() -> float:
    event = await hitl.new_event.aio("threshold", data_type=float, prompt="What is the minimum score for a caption?")
    return await event.wait.aio()


@env.task(report=True)
async def main() -> str:
    captions = asyncio.gather(*(corrected(number, caption) for number, caption in enumerate(CAPTIONS, start=1)))
    texts, score = await asyncio.gather(captions, threshold())
    return f"{len(texts)} captions, minimum score {score}: {' | '.join(texts)}"


if __name__ == "__main__":
    flyte.init()
    run = flyte.run(main)
    run.wait()
    print(run.outputs())
