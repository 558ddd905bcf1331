"""Creates, watches and closes Flyte's conditions.

It calls the backend directly. With `flyte.new_condition`, a long outage of Flyte would end the task, and a restart
would lose the signaled value. See `docs/explanation/flyte.md`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Literal

import flyte
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyte._initialize import get_client
from flyte.models import ActionID
from flyte.syncify import syncify
from flyteidl2.actions import actions_service_pb2
from flyteidl2.actions.actions_service_connect import ActionsServiceClient
from flyteidl2.common import phase_pb2
from flyteidl2.workflow import run_service_pb2

from .._events.waiter import backoff

MAX_PROMPT_CHARACTERS = 4096

_CALL_MS = 10_000
_WATCH_MS = 120_000
"""Flyte drops updates when it's busy, so a watch has to start over regularly."""

_TYPES = {"bool": "BOOLEAN", "int": "INTEGER", "float": "FLOAT", "str": "STRING"}
_PAYLOADS = {"bool": "bool_value", "int": "int_value", "float": "float_value", "str": "string_value"}

Phase = Literal["open", "signaled", "timed_out", "aborted"]
_PHASES: dict[int, Phase] = {
    phase_pb2.ACTION_PHASE_SUCCEEDED: "signaled",
    phase_pb2.ACTION_PHASE_TIMED_OUT: "timed_out",
    phase_pb2.ACTION_PHASE_ABORTED: "aborted",
    phase_pb2.ACTION_PHASE_FAILED: "aborted",
}


@dataclass(frozen=True)
class Condition:
    phase: Phase
    value: bool | int | float | str | None


class ConditionClient:
    """The conditions of the running task, by the names of their actions. Every call is safe to repeat."""

    def __init__(self, task: ActionID) -> None:
        client = get_client()
        self._parent, self._base = task.name, flyte.ctx().run_base_dir
        self._run = {"org": task.org, "project": task.project, "domain": task.domain, "name": task.run_name}
        # Hosted backends route calls by these.
        route = {"project": task.project, "domain": task.domain, "run": task.run_name, "parent-action": task.name}
        self._headers = {f"x-actions-{key}": value or "" for key, value in route.items()}
        self._actions = ActionsServiceClient(**client.session_config.connect_kwargs())
        self._runs = client.run_service
        self._slots = asyncio.Semaphore(8)

    async def create(self, action: str, *, name: str, kind: str, prompt: str, timeout_seconds: int) -> None:
        spec = actions_service_pb2.Action(
            action_id=self._id(action),
            parent_action_name=self._parent,
            input_uri=f"{self._base}/{action}/inputs.pb",  # Required, but never read.
            run_output_base=self._base,
            condition={
                "name": name,
                "type": {"simple": _TYPES[kind]},
                "prompt": prompt,
                "prompt_type": "CONDITION_PROMPT_TYPE_MARKDOWN",
                "timeout": {"seconds": timeout_seconds},
            },
        )
        await self._call(self._actions.enqueue, actions_service_pb2.EnqueueRequest(action=spec), Code.ALREADY_EXISTS)

    async def get(self, action: str) -> Condition | None:
        """Reads a condition from Flyte's database, which is slightly behind `watch`."""
        request = run_service_pb2.GetActionDetailsRequest(action_id=self._id(action))
        reply = await self._call(self._runs.get_action_details, request, Code.NOT_FOUND)
        if reply is None:
            return None
        fields = reply.details.signal_info.output.scalar.primitive.ListFields()
        return Condition(_PHASES.get(reply.details.status.phase, "open"), fields[0][1] if fields else None)

    async def watch(self, on_phase: Callable[[str, Phase], None], on_listed: Callable[[], None]) -> None:
        """Reports the phase of each child of the task, calls `on_listed`, and then reports changes for a while."""
        request = actions_service_pb2.WatchForUpdatesRequest(parent_action_id=self._id(self._parent))
        call_soon = asyncio.get_running_loop().call_soon_threadsafe

        async def listen() -> None:
            async for reply in self._actions.watch_for_updates(request, headers=self._headers, timeout_ms=_WATCH_MS):
                if reply.control_message.sentinel:
                    call_soon(on_listed)
                else:
                    update = reply.action_update
                    call_soon(on_phase, update.action_id.name, _PHASES.get(update.phase, "open"))

        await _on_flyte_loop(listen, Code.DEADLINE_EXCEEDED)

    async def signal(self, action: str, kind: str, value: object) -> None:
        request = run_service_pb2.SignalEventRequest(
            action_id=self._id(action), parent_action_name=self._parent, payload={_PAYLOADS[kind]: value}
        )
        await self._close(self._runs.signal_event, request)

    async def abort(self, action: str, reason: str) -> None:
        request = run_service_pb2.AbortActionRequest(action_id=self._id(action), reason=reason)
        await self._close(self._runs.abort_action, request)

    async def _close(self, method: Callable[..., Awaitable[Any]], request: object) -> None:
        # Flyte doesn't find a condition that is very new, or one that was aborted.
        for failures in range(1, 6):
            try:
                await self._call(method, request, Code.FAILED_PRECONDITION)  # It's already closed.
                return
            except ConnectError as error:
                if error.code is not Code.NOT_FOUND:
                    raise
            await asyncio.sleep(backoff(failures))

    async def _call(self, method: Callable[..., Awaitable[Any]], request: object, harmless: Code) -> Any:
        async with self._slots:
            return await _on_flyte_loop(lambda: method(request, headers=self._headers, timeout_ms=_CALL_MS), harmless)

    def _id(self, action: str) -> dict[str, object]:
        return {"run": self._run, "name": action}


async def _on_flyte_loop(call: Callable[[], Awaitable[Any]], harmless: Code) -> Any:
    """Makes a call on the loop that the client's sign-in belongs to. Returns `None` for the harmless error."""

    async def attempt() -> tuple[Any, ConnectError | None]:
        try:
            return await call(), None
        except ConnectError as error:
            return None, error  # The client turns a cancellation into an error, which Python would log.

    reply, error = await syncify(attempt).aio()
    if error is not None and error.code is not harmless:
        raise error
    return reply


def is_refusal(error: Exception) -> bool:
    """Whether Flyte would give the same error again."""
    refusals = (Code.UNIMPLEMENTED, Code.INVALID_ARGUMENT, Code.PERMISSION_DENIED, Code.NOT_FOUND, Code.ABORTED)
    return isinstance(error, ConnectError) and error.code in refusals


def error_code(error: Exception) -> str:
    """Describes an error without its message, which might quote the prompt and its link."""
    return error.code.value if isinstance(error, ConnectError) else type(error).__name__
