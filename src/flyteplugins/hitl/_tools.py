"""`requires_approval`: a person approves each call to an agent's tool."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import inspect
import sys
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar, overload

import flyte
from typing_extensions import Unpack

from ._ask import EventOptions
from ._concurrency import SyncAsync, background
from ._text import short_repr
from .errors import InvalidParameter

F = TypeVar("F", bound=Callable[..., Any])


class ToolOptions(EventOptions, total=False):
    """The options of `requires_approval`."""

    when: Callable[..., object]
    remember: Sequence[str]
    hide: Sequence[str]
    key: Callable[..., object]
    name: str
    prompt: str


@overload
def requires_approval(tool: F, /, **options: Unpack[ToolOptions]) -> F: ...
@overload
def requires_approval(**options: Unpack[ToolOptions]) -> Callable[[F], F]: ...
def requires_approval(tool: Any = None, /, **options: Unpack[ToolOptions]) -> Any:
    """Asks a person before each call to a tool. They can run it, edit its arguments first, or decline it.

    If a restarted task makes the same call again, it gets the recorded result, and the tool doesn't run twice.

    Args:
        tool: A function or method, plain or async, a Flyte task, or a tool of `flyte.ai.agents`.
        **options: The options below, and those that `approve` passes on to `new_event`. Callbacks get all of the
            tool's arguments as keywords.

    Other Parameters:
        when (Callable): A function of the arguments, plain or async. If it returns `False`, the tool runs without
            asking. If it raises `hitl.Invalid`, the arguments are rejected, even if a person has edited them.
        remember (Sequence[str]): Names of arguments. The form offers not to ask again in this run for the same values.
        hide (Sequence[str]): Names of arguments that your own code passes, such as a connection. They aren't shown or
            recorded. `self` and the run contexts of frameworks are always hidden.
        key (Callable): A function of the arguments. Within a task, calls with the same key only run once.
        name (str): The name of the event. Defaults to the name of the function.
        prompt (str): The message on the form, in Markdown. Defaults to the first paragraph of the docstring.
        show (object): What to show next to the form, or a function of the arguments that returns it.
        on_timeout (bool): Whether the tool runs if nobody answers in time. By default, the call is declined.
        idempotency_key (str): Outside of a task, lets a later process find this process's calls.

    Returns:
        A tool with the same name, signature and docstring. If it returns `str`, a declined call returns the reason.

    Raises:
        InvalidParameter: An option is invalid. Also raised by a call whose arguments don't match their types.
        Declined: Raised by a declined call, unless the tool returns `str`.

    Example:
        ```python
        @hitl.requires_approval(when=lambda amount, **_: amount > 100, remember=("account",))
        async def issue_refund(account: str, amount: Decimal) -> str:
            return f"Refunded {amount} to {account}."
        ```
    """
    # A module outlives the task that happens to import it.
    is_in_task = bool(flyte.ctx()) and sys._getframe(1).f_code.co_name != "<module>"  # noqa: SLF001
    task_context = contextvars.copy_context() if is_in_task else None

    def guard(function: Callable[..., Any], run: Callable[..., Any]) -> Any:
        return _wrap_tool(Tool.of(function, options), run, task_context)

    def decorate(tool: Any) -> Any:
        if inspect.isfunction(tool) or inspect.ismethod(tool):
            return guard(tool, tool)
        from ._flyte.tools import guard_flyte_tool

        return guard_flyte_tool(tool, guard)

    return decorate if tool is None else decorate(tool)


@dataclass(frozen=True, kw_only=True)
class Tool:
    """A function that needs approval, with the options of `requires_approval`."""

    function: Callable[..., Any]
    name: str
    prompt: str
    event_options: Mapping[str, Any]
    when: Callable[..., object] | None = None
    key: Callable[..., object] | None = None
    remember: Sequence[str] = ()
    hide: Sequence[str] = ()

    @classmethod
    def of(cls, function: Callable[..., Any], options: Mapping[str, Any]) -> Tool:
        for option in options.keys() - ToolOptions.__optional_keys__:
            raise InvalidParameter(f"`requires_approval` has no option `{option}`. Check its spelling.")
        for_event = {option: value for option, value in options.items() if option in EventOptions.__optional_keys__}
        own = {option: value for option, value in options.items() if option not in for_event}
        own.setdefault("name", function.__name__)
        own.setdefault("prompt", (inspect.getdoc(function) or "Run this tool?").partition("\n\n")[0])
        return cls(function=function, event_options=for_event, **own)

    def __post_init__(self) -> None:
        if inspect.isgeneratorfunction(self.function) or inspect.isasyncgenfunction(self.function):
            raise InvalidParameter(f"`{self.name}` is a generator, so it has no result to record. Return a list.")
        if not isinstance(self.event_options.get("on_timeout", False), bool):
            raise InvalidParameter("`on_timeout` must be True to run the tool, or False to decline the call.")
        names = list(inspect.signature(self.function).parameters)
        for option, given in (("remember", self.remember), ("hide", self.hide)):
            if not isinstance(given, (tuple, list)) or not set(given) <= set(names):
                raise InvalidParameter(f"`{option}={short_repr(given)}` must be a tuple with some of {names}.")
        for option, function in (("when", self.when), ("key", self.key)):
            try:
                if function is not None:
                    inspect.signature(function).bind(**dict.fromkeys(names))
            except TypeError as error:
                raise InvalidParameter(
                    f"`{option}` can't be called with the arguments {names}: {error}. Pass a function that names "
                    "those it needs, and takes the others as `**_`."
                ) from None


@SyncAsync
async def _block_on(step: Callable[..., Any], *args: Any) -> Any:
    """Runs a step on our own loop. It needs threads, and waiting tools may have used up Flyte's thread pool."""
    return await asyncio.wrap_future(background.submit(functools.partial(step, *args), contextvars.copy_context()))


def _wrap_tool(tool: Tool, run: Callable[..., Any], task_context: contextvars.Context | None) -> Callable[..., Any]:
    """Wraps a tool. It still runs in the caller's thread, or on the caller's event loop."""

    @functools.wraps(tool.function)
    def blocking(*args: Any, **kwargs: Any) -> Any:
        from ._flyte.context import context_of_only_task
        from ._workflow.tool_calls import ToolCall

        if not bool(flyte.ctx()) and (found := task_context or context_of_only_task()):
            return found.copy().run(blocking, *args, **kwargs)
        if threading.current_thread().name == "flyte_syncify":
            raise InvalidParameter(
                f"`{tool.name}` would block Flyte's event loop while it waits. Make it `async`, or call it with "
                "`await asyncio.to_thread(...)`."
            )
        call = ToolCall(tool, args, kwargs)
        approved = _block_on(call.start)
        return call.result if approved is None else _block_on(call.finish, run(*approved.args, **approved.kwargs))

    @functools.wraps(tool.function)
    async def awaited(*args: Any, **kwargs: Any) -> Any:
        from ._flyte.context import context_of_only_task
        from ._workflow.tool_calls import ToolCall

        if not bool(flyte.ctx()) and (found := task_context or context_of_only_task()):
            return await found.copy().run(asyncio.create_task, awaited(*args, **kwargs))
        call = ToolCall(tool, args, kwargs)
        approved = await call.start()
        return call.result if approved is None else await call.finish(await run(*approved.args, **approved.kwargs))

    return awaited if inspect.iscoroutinefunction(tool.function) else blocking
