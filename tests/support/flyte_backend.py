"""A fake of Flyte's backend, for Flyte's real client.

It imitates behavior that real backends have:

- `get` returns cached and slightly outdated states. `watch` returns the current state, and then each change.
- An update that changes nothing doesn't restart a stopped app.
- Creating an existing app fails, and so does one of two concurrent updates.
- A condition takes one signal, of its own type. `watch_for_updates` lists conditions without their values, and leaves
  out those that were aborted.
"""

from __future__ import annotations

import asyncio
import itertools
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import flyte
import uvicorn
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyteidl2.actions import actions_service_pb2
from flyteidl2.actions.actions_service_connect import ActionsServiceASGIApplication
from flyteidl2.app import app_definition_pb2, app_payload_pb2
from flyteidl2.app.app_service_connect import AppServiceASGIApplication
from flyteidl2.common import phase_pb2
from flyteidl2.core import types_pb2
from flyteidl2.workflow import run_service_pb2
from flyteidl2.workflow.run_service_connect import RunServiceASGIApplication

from tests.support.processes import LOOPBACK, free_port

ASGIApplication = Callable[[Any, Any, Any], Awaitable[None]]

Status = app_definition_pb2.Status
Spec = app_definition_pb2.Spec

ACTIVE: int = Status.DEPLOYMENT_STATUS_ACTIVE
DEPLOYING: int = Status.DEPLOYMENT_STATUS_DEPLOYING
STOPPED: int = Status.DEPLOYMENT_STATUS_STOPPED
FAILED: int = Status.DEPLOYMENT_STATUS_FAILED

_TICK = 0.02
"""How often the backend checks an app that is starting, in seconds."""


class AppService:
    """The service for apps.

    Attributes:
        apps: The apps, by name.
        calls: The method and app of each call.
        url: The URL of this service.
        address: The public URL of every app.
        message: The message in the status of each app.
        becomes: Returns the state of an app, given the number of ticks since it was deployed.
        ended_runs: The names of the runs that have ended.
        runs: The service for runs, which has the conditions.
        cache_seconds: How long `get` returns the same reply. A change clears the cache.
        history_seconds: How long after a change `get` returns the new state.
        update_seconds: The duration of an update.
        on_get: Called by `get`.
        on_create: Called by `create`. Its exceptions are returned to the client.
        on_update: Called by `update`. Its exceptions are returned to the client.
    """

    def __init__(self) -> None:
        self.apps: dict[str, Any] = {}
        self.calls: list[str] = []
        self.url = ""
        self.address = "https://apps.example.org"
        self.message = ""
        self.becomes: Callable[[int], int] = lambda ticks: ACTIVE if ticks > 1 else DEPLOYING
        self.ended_runs: set[str] = set()
        self.runs = RunService(self.ended_runs)
        self.cache_seconds = 30.0
        self.history_seconds = 0.0
        self.update_seconds = 0.0
        self.on_get: Callable[[], None] = lambda: None
        self.on_create: Callable[[Any], None] = lambda app: None
        self.on_update: Callable[[Any], None] = lambda app: None
        self._deployed_at: dict[str, float] = {}
        self._states: dict[str, list[tuple[float, Any]]] = {}
        self._versions: dict[str, int] = {}
        self._cached: dict[str, tuple[float, Any]] = {}

    @property
    def changes(self) -> list[str]:
        """The calls that change an app."""
        return [call for call in self.calls if call.partition(" ")[0] not in ("get", "watch")]

    def put(self, app: Any, *states: int) -> None:
        """Adds an app with a history of states."""
        name = app.metadata.id.name
        self._keep(app)
        self._deployed_at.pop(name, None)
        self._states[name] = []
        for state in states:
            self._enter(name, state, 0.0)

    def stop(self, name: str) -> None:
        """Stops an app, and keeps its specification."""
        self._deployed_at.pop(name, None)
        self._enter(name, STOPPED, 0.0)
        self._cached.pop(name, None)

    def deploy(self, app: Any) -> None:
        """Starts an app with a new specification."""
        self._keep(app)
        self._deployed_at[app.metadata.id.name] = time.monotonic()
        self._advance(app.metadata.id.name)

    async def create(self, request: Any, ctx: object) -> Any:
        name = request.app.metadata.id.name
        self.calls.append(f"create {name}")
        self.on_create(request.app)
        if name in self.apps:
            raise ConnectError(Code.ALREADY_EXISTS, "it already exists")
        self.deploy(request.app)
        return app_payload_pb2.CreateResponse(app=self._reported(name))

    async def get(self, request: Any, ctx: object) -> Any:
        name = request.app_id.name
        self.calls.append(f"get {name}")
        self.on_get()
        until, app = self._cached.get(name, (0.0, None))
        if time.monotonic() > until:
            if name not in self.apps:
                raise ConnectError(Code.NOT_FOUND, f"{name} doesn't exist")
            app = self._reported(name)
            self._cached[name] = (time.monotonic() + self.cache_seconds, app)
        return app_payload_pb2.GetResponse(app=app)

    async def update(self, request: Any, ctx: object) -> Any:
        name = request.app.metadata.id.name
        self.calls.append(f"update {name}")
        self.on_update(request.app)
        version, is_other = self._versions[name], request.app.spec != self.apps[name].spec
        await asyncio.sleep(self.update_seconds)
        if is_other:
            if self._versions[name] != version:
                raise ConnectError(Code.INTERNAL, "the object has been modified; please apply your changes to it again")
            self.deploy(request.app)
        self._cached.pop(name, None)
        return app_payload_pb2.UpdateResponse(app=self._reported(name))

    async def watch(self, request: Any, ctx: object) -> AsyncIterator[Any]:
        name = request.app_id.name
        self.calls.append(f"watch {name}")
        told, states = None, self._states
        while self._states is states:
            if name in self.apps:
                self._advance(name)
                since, state = self._states[name][-1]
                if told is None:
                    yield app_payload_pb2.WatchResponse(create_event={"app": self._with(name, [state])})
                elif told != since:
                    yield app_payload_pb2.WatchResponse(update_event={"updated_app": self._with(name, [state])})
                told = since
            await asyncio.sleep(_TICK)

    def __getattr__(self, name: str) -> Any:
        async def unimplemented(request: object, ctx: object) -> None:
            self.calls.append(name)
            raise ConnectError(Code.UNIMPLEMENTED, name)

        return unimplemented

    def _keep(self, app: Any) -> None:
        name = app.metadata.id.name
        self.apps[name] = app_definition_pb2.App(metadata=app.metadata, spec=app.spec)
        self._states.setdefault(name, [])
        self._versions[name] = self._versions.get(name, 0) + 1
        self._cached.pop(name, None)

    def _advance(self, name: str) -> None:
        """Updates the state of an app that is starting."""
        if name in self._deployed_at:
            ticks = int((time.monotonic() - self._deployed_at[name]) / _TICK)
            self._enter(name, self.becomes(ticks), time.monotonic())

    def _enter(self, name: str, state: int, since: float) -> None:
        states = self._states[name]
        was_deployed = bool(states) and states[-1][0] < self._deployed_at.get(name, 0.0)
        if not states or was_deployed or states[-1][1].deployment_status != state:
            condition = app_definition_pb2.Condition(deployment_status=state, message=self.message)
            condition.last_transition_time.GetCurrentTime()
            states.append((since, condition))

    def _reported(self, name: str) -> Any:
        """Returns an app with its states, as `get` does."""
        self._advance(name)
        until = time.monotonic() - self.history_seconds
        return self._with(name, [state for since, state in self._states[name] if since <= until])

    def _with(self, name: str, conditions: list[Any]) -> Any:
        told = app_definition_pb2.App()
        told.CopyFrom(self.apps[name])
        ingress = app_definition_pb2.Ingress(public_url=self.address)
        told.status.CopyFrom(Status(ingress=ingress, conditions=conditions))
        return told


@dataclass
class Condition:
    spec: Any
    phase: str = "PAUSED"
    value: object = None
    reason: str = ""
    is_in_database: bool = True  # Whether the signal is. Flyte doesn't retry that write.

    @property
    def literal(self) -> dict[str, Any]:
        return {"scalar": {"primitive": {_PRIMITIVES[self.type][1]: self.value}}}

    @property
    def type(self) -> str:
        return str(types_pb2.SimpleType.Name(self.spec.type.simple))

    def signal(self, value: object) -> None:
        if self.phase != "PAUSED":
            raise ConnectError(Code.NOT_FOUND if self.phase == "ABORTED" else Code.FAILED_PRECONDITION, "it's closed")
        if type(value) is not _PRIMITIVES[self.type][0]:
            raise ConnectError(Code.INVALID_ARGUMENT, "the value has the wrong type")
        self.value, self.phase = value, "SUCCEEDED"


_PRIMITIVES = {
    "BOOLEAN": (bool, "boolean"),
    "INTEGER": (int, "integer"),
    "FLOAT": (float, "float_value"),
    "STRING": (str, "string_value"),
}


class RunService:
    """The services for runs and their actions.

    Attributes:
        conditions: The conditions, by the names of their actions.
        error: If set, every call about conditions fails with it.
        failed_calls: How many calls have failed with this error.
        is_database_down: Whether `get_action_details` finds nothing, which is how Flyte reports such an outage.
        run_seconds: How long it takes to report on a run.
    """

    def __init__(self, ended_runs: set[str]) -> None:
        self.ended_runs = ended_runs
        self.conditions: dict[str, Condition] = {}
        self.error: Code | None = None
        self.failed_calls = 0
        self.is_database_down = False
        self.run_seconds = 0.0

    async def enqueue(self, request: Any, ctx: object) -> Any:
        self._check()
        name, spec = request.action.action_id.name, request.action.condition
        if len(name) > 30 or len(spec.prompt) > 4096:
            raise ConnectError(Code.INVALID_ARGUMENT, "too long")
        self.conditions.setdefault(name, Condition(spec))
        return actions_service_pb2.EnqueueResponse()

    async def watch_for_updates(self, request: Any, ctx: object) -> AsyncIterator[Any]:
        sent = {name: each.phase for name, each in self.conditions.items() if each.phase == "ABORTED"}
        for tick in itertools.count():
            self._check()
            for name, condition in tuple(self.conditions.items()):
                if sent.get(name) != condition.phase:
                    sent[name] = condition.phase
                    update = {"action_id": {"name": name}, "phase": f"ACTION_PHASE_{sent[name]}"}
                    yield actions_service_pb2.WatchForUpdatesResponse(
                        action_update={**update, "value": condition.literal}
                    )
            if tick == 0:
                yield actions_service_pb2.WatchForUpdatesResponse(control_message={"sentinel": True})
            await asyncio.sleep(_TICK)

    async def get_action_details(self, request: Any, ctx: object) -> Any:
        condition = self._find(request)
        if self.is_database_down:
            raise ConnectError(Code.NOT_FOUND, "connection refused")
        if not condition.is_in_database:
            condition = Condition(condition.spec)
        status, output = {"phase": f"ACTION_PHASE_{condition.phase}"}, condition.literal
        return run_service_pb2.GetActionDetailsResponse(details={"status": status, "signal_info": {"output": output}})

    async def signal_event(self, request: Any, ctx: object) -> Any:
        [(_, value)] = request.payload.ListFields()
        self._find(request).signal(value)
        return run_service_pb2.SignalEventResponse()

    async def abort_action(self, request: Any, ctx: object) -> Any:
        condition = self._find(request)
        condition.reason, condition.phase = request.reason, "ABORTED"
        return run_service_pb2.AbortActionResponse()

    def _find(self, request: Any) -> Condition:
        self._check()
        if request.action_id.name not in self.conditions:
            raise ConnectError(Code.NOT_FOUND, "there is no such action")
        return self.conditions[request.action_id.name]

    def _check(self) -> None:
        if self.error is not None:
            self.failed_calls += 1
            raise ConnectError(self.error, "the test wants this")

    async def get_run_details(self, request: Any, ctx: object) -> Any:
        await asyncio.sleep(self.run_seconds)
        has_ended = request.run_id.name in self.ended_runs
        phase = phase_pb2.ACTION_PHASE_ABORTED if has_ended else phase_pb2.ACTION_PHASE_RUNNING
        return run_service_pb2.GetRunDetailsResponse(details={"action": {"status": {"phase": phase}}})

    def __getattr__(self, name: str) -> Any:
        async def unimplemented(request: object, ctx: object) -> None:
            raise ConnectError(Code.UNIMPLEMENTED, name)

        return unimplemented


def _services(service: AppService) -> ASGIApplication:
    """Serves all services at one URL."""
    packages = {
        "workflow": RunServiceASGIApplication(service.runs),
        "actions": ActionsServiceASGIApplication(service.runs),
    }
    apps = AppServiceASGIApplication(service)

    async def called(scope: Any, receive: Any, send: Any) -> None:
        await packages.get(scope["path"].removeprefix("/flyteidl2.").partition(".")[0], apps)(scope, receive, send)

    return called


@contextmanager
def flyte_backend() -> Iterator[AppService]:
    """Runs the backend until the block ends, and connects Flyte's client in this process to it."""
    service = AppService()
    port = free_port()
    server = uvicorn.Server(
        uvicorn.Config(
            _services(service),
            host=LOOPBACK,
            port=port,
            log_level="error",
            lifespan="off",
            ws="none",
            timeout_graceful_shutdown=1,
        )
    )
    service.url = f"http://{LOOPBACK}:{port}"
    thread = threading.Thread(target=server.run, daemon=True)
    thread.start()
    while not server.started:
        if not thread.is_alive():
            raise RuntimeError("The backend didn't start.")
        threading.Event().wait(0.01)
    flyte.init(
        endpoint=service.url,
        insecure=True,
        auth_type="Passthrough",
        org="acme",
        project="proj",
        domain="dev",
        rpc_retries=0,
    )
    try:
        yield service
    finally:
        from flyte import _initialize

        _initialize._init_config = None
        service.runs.error = Code.UNAVAILABLE
        service.__init__()  # type: ignore[misc]  # Ends the watches.
        server.should_exit = True
        thread.join(5)
