"""Asks a reviewer for a label on each of many items."""

from typing import Literal

import flyte

import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="hitl-review-labels", image=hitl.image(), depends_on=[hitl.env])

CAPTIONS = ["A cat asleep on a piano", "Two bicycles against a wall", "A red door in the rain"]


@env.task(report=True)
async def main() -> str:
    labels = await hitl.review.aio(
        CAPTIONS,
        "Is this a good caption?",
        name="captions",
        data_type=Literal["good", "bad"],
        initial=lambda caption: "good" if len(caption) > 25 else "bad",
        key=len,
        timeout_seconds=8 * 3600,
    )
    return f"{labels.count('good')} of {len(labels)} captions are good."


if __name__ == "__main__":
    flyte.init()
    run = flyte.run(main)
    run.wait()
    print(run.outputs())
