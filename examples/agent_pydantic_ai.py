"""A Pydantic AI agent that asks before it refunds."""

import asyncio

from pydantic_ai import Agent, ModelResponse, RunContext, TextPart, ToolCallPart, ToolFailed
from pydantic_ai.capabilities import Hooks
from pydantic_ai.models.function import FunctionModel

import flyteplugins.hitl as hitl


def scripted(messages, info) -> ModelResponse:
    if len(messages) == 1:
        return ModelResponse([ToolCallPart("issue_refund", {"account": "A-17", "amount": 250})])
    return ModelResponse([TextPart(str(messages[-1].parts[0].content))])


def tell_the_model(context, *, error, **_):
    raise ToolFailed(str(error)) if isinstance(error, hitl.Declined) else error


agent = Agent(FunctionModel(scripted), deps_type=str, capabilities=[Hooks(tool_execute_error=tell_the_model)])


@agent.tool
@hitl.requires_approval
def issue_refund(context: RunContext[str], account: str, amount: float) -> dict:
    """Refund a customer."""
    return {"account": account, "refunded": amount, "shop": context.deps}


print(asyncio.run(agent.run("Refund order 17.", deps="Tea shop")).output)
