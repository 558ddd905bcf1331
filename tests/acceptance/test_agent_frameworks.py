"""Tools that need approval work in the real agent frameworks."""

from __future__ import annotations

import runpy
from pathlib import Path
from typing import Annotated, Any

import pytest
from pydantic import Field

import flyteplugins.hitl as hitl
from flyteplugins.hitl import testing
from tests.support.scripts import REPOSITORY
from tests.support.task_contexts import entered, task_context

pytestmark = pytest.mark.slow

FRAMEWORKS = ("flyte", "langchain", "openai", "pydantic_ai", "loop")


@pytest.fixture(autouse=True)
def no_tracing(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LANGSMITH_TRACING_V2", "false")


def run_example(framework: str) -> None:
    runpy.run_path(str(REPOSITORY / "examples" / f"agent_{framework}.py"), run_name="__main__")


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_the_model_learns_the_result_or_the_reason(framework: str, capsys: pytest.CaptureFixture[str]) -> None:
    for reply, told in [(testing.edited(amount=123.5), "123.5"), (testing.declined("Too much."), "Reason: Too much.")]:
        with testing.answers({"issue_refund": reply}) as asked:
            run_example(framework)
        assert told in capsys.readouterr().out
        assert (asked[0].arguments, asked[0].show) == ({"account": "A-17", "amount": 250}, ())


@pytest.mark.parametrize("framework", ["langchain", "openai", "pydantic_ai"])
def test_a_framework_passes_the_task_on_to_its_tools(framework: str, tmp_path: Path) -> None:
    with testing.answers({"issue_refund": True}) as asked:
        for _attempt in range(2):
            with entered(task_context(tmp_path)):
                run_example(framework)
    assert len(asked) == 1


def test_frameworks_build_the_same_schema() -> None:
    import agents
    import flyte.ai.agents
    import langchain.tools
    import pydantic_ai

    def refund(account: str, amount: Annotated[float, Field(gt=0)] = 1) -> str:
        """Refund a customer.

        Args:
            account: Who gets the money.
        """
        return account

    def schemas(tool: Any) -> list[object]:
        return [
            flyte.ai.agents.tool(tool).to_openai_format(),
            langchain.tools.tool(tool).tool_call_schema.model_json_schema(),
            agents.function_tool(tool).params_json_schema,
            pydantic_ai.Tool(tool).tool_def,
        ]

    assert schemas(hitl.requires_approval(refund)) == schemas(refund)


def test_a_graph_hides_its_injected_arguments_and_passes_on_the_reason() -> None:
    from langchain.messages import AIMessage
    from langchain_core.runnables import RunnableConfig
    from langgraph.graph import MessagesState, StateGraph
    from langgraph.prebuilt import InjectedState, ToolNode

    def drop(table: str, state: Any, config: Any) -> None:
        """Drop a table."""

    drop.__annotations__.update(state=Annotated[dict, InjectedState], config=RunnableConfig)
    node = ToolNode([hitl.requires_approval(drop)], handle_tool_errors=hitl.Declined)
    graph = StateGraph(MessagesState).add_node("tools", node).set_entry_point("tools").compile()
    call = AIMessage("", tool_calls=[{"id": "1", "name": "drop", "args": {"table": "users"}}])
    with testing.answers({"drop": testing.declined("In use.")}) as asked:
        assert "In use." in graph.invoke({"messages": [call]})["messages"][-1].content
    assert (asked[0].arguments, asked[0].show) == ({"table": "users"}, ())
