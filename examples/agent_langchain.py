"""A LangChain agent, which runs on LangGraph, asks before it refunds."""

from langchain.agents import create_agent
from langchain.agents.middleware import ToolErrorMiddleware
from langchain.messages import AIMessage
from langchain.tools import ToolRuntime, tool
from langchain_core.language_models import GenericFakeChatModel

import flyteplugins.hitl as hitl


@tool
@hitl.requires_approval
def issue_refund(account: str, amount: float, runtime: ToolRuntime) -> dict:
    """Refund a customer."""
    return {"account": account, "refunded": amount, "reference": runtime.tool_call_id}


class ScriptedModel(GenericFakeChatModel):
    def bind_tools(self, tools, **options):
        return self


call = {"id": "1", "name": "issue_refund", "args": {"account": "A-17", "amount": 250}}
scripted = ScriptedModel(messages=iter([AIMessage("", tool_calls=[call]), "Done."]))

tell_the_model = ToolErrorMiddleware(lambda error, request: str(error) if isinstance(error, hitl.Declined) else None)
agent = create_agent(scripted, tools=[issue_refund], middleware=[tell_the_model])
print(agent.invoke({"messages": ["Refund order 17."]})["messages"][-2].content)
