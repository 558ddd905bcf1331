"""An agent of the OpenAI Agents SDK that asks before it refunds."""

import asyncio

from agents import Agent, RunConfig, RunContextWrapper, Runner, function_tool
from agents.testing import ScriptedModel, assistant_message, function_call

import flyteplugins.hitl as hitl


def tell_the_model(context: RunContextWrapper, error: Exception) -> str:
    return str(error) if isinstance(error, hitl.Declined) else "The tool failed."


@function_tool(failure_error_function=tell_the_model)
@hitl.requires_approval
async def issue_refund(context: RunContextWrapper[str], account: str, amount: float) -> dict:
    """Refund a customer."""
    return {"account": account, "refunded": amount, "shop": context.context}


call = function_call("issue_refund", {"account": "A-17", "amount": 250}, call_id="1")
scripted = ScriptedModel([[call], [assistant_message("Done.")]])

agent = Agent(name="support", model=scripted, tools=[issue_refund])
run = Runner.run(agent, "Refund order 17.", context="Tea shop", run_config=RunConfig(tracing_disabled=True))
print(asyncio.run(run).new_items[-2].output)
