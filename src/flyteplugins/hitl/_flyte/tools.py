"""Puts an approval in front of a Flyte task, or of a tool of `flyte.ai.agents`."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from flyte.ai import agents
from flyte.ai.agents._tools import ToolTaskResolver
from flyte.extend import AsyncFunctionTaskTemplate

from .._text import type_of
from ..errors import InvalidParameter

_tasks: dict[tuple[str, str], Any] = {}
"""The guarded tasks, by module and name."""


class GuardedTaskResolver(ToolTaskResolver):
    """Finds a task in its pod. In its module, the task's name refers to the function that asks first."""

    @property
    def import_path(self) -> str:
        return f"{__name__}.{type(self).__name__}"

    def load_task(self, loader_args: list[str]) -> Any:
        named = super().load_task(loader_args)  # type: ignore[no-untyped-call]  # Imports the module.
        _, module, _, name, *_ = loader_args
        return _tasks.get((module, name), named)


def guard_flyte_tool(tool: Any, guard: Callable[[Any, Any], Any]) -> Any:
    """Guards a task or tool. `guard` takes the function that describes it, and the one that runs it."""
    # A tool with the author's own `execute` may do more than call its target.
    if isinstance(tool, agents.AgentTool) and tool.execute.__module__ == agents.tool.__module__:
        target = tool.target
        guarded = guard(target, target) if inspect.isroutine(target) else guard_flyte_tool(target, guard)
        return replace(tool, target=guarded, execute=agents.tool(guarded).execute)
    if not isinstance(tool, AsyncFunctionTaskTemplate):
        raise InvalidParameter(
            f"`requires_approval` can't find the function in {type_of(tool)}. Put it directly above the `def`, below "
            "other decorators."
        )
    # The caller asks. A change to the task itself wouldn't reach its pod, unless the task's own module makes it.
    guarded = guard(tool.func, tool)
    guarded.aio = guarded if inspect.iscoroutinefunction(guarded) else partial(asyncio.to_thread, guarded)
    _tasks[tool.func.__module__, tool.func.__name__] = tool
    if tool.task_resolver is None or type(tool.task_resolver) is ToolTaskResolver:
        tool.task_resolver = GuardedTaskResolver()
    return guarded
