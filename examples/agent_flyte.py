"""A Flyte agent that asks before it refunds."""

import flyte
from flyte.ai.agents import Agent, LLMMessage

import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="support", image=hitl.image(), depends_on=[hitl.env])


@hitl.requires_approval
async def issue_refund(account: str, amount: float) -> dict:
    """Refund a customer."""
    return {"account": account, "refunded": amount}


async def scripted(model, system, messages, tools) -> LLMMessage:
    if messages[-1]["role"] == "tool":
        return LLMMessage(messages[-1]["content"])
    return LLMMessage(None, [{"id": "1", "name": "issue_refund", "arguments": {"account": "A-17", "amount": 250}}])


@env.task(report=True)
async def main() -> str:
    agent = Agent(name="support", instructions="Help the customer.", tools=[issue_refund], call_llm=scripted)
    return (await agent.run.aio("Refund order 17.")).summary


if __name__ == "__main__":
    flyte.init()
    run = flyte.run(main)
    run.wait()
    print(run.outputs()[0])
