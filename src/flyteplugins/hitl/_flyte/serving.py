"""Keeps the app running on the cluster, for tasks that ask.

Flyte returns an app's address when it creates the app. So a workflow can ask immediately, and the app starts while it
waits for the answer.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import math
import os
import re
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias
from urllib.parse import urlsplit

import flyte.app
import flyte.remote
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyte._initialize import get_client
from flyte.app._runtime import translate_app_env_to_idl
from flyte.models import SerializationContext
from flyte.syncify import syncify
from flyteidl2.app import app_definition_pb2, app_payload_pb2
from flyteidl2.core import tasks_pb2

from .._core.concurrency import with_timeout
from .._core.settings import ENDPOINT_PATTERN, PREFIX, Settings, variable_of
from .._core.version import __version__
from .._storage.objects import REFUSED_SECONDS, folder_at, without_secrets
from .._storage.records import Origin
from ..errors import AppUnavailable, HitlError, InvalidParameter
from .context import built_image, current_origin
from .endpoint import ServerKind, check_app_store, probe
from .env import APP_NAME, VERSION_VARIABLE, app_environment, app_name, app_variables

logger = logging.getLogger("flyteplugins.hitl")

Definition: TypeAlias = app_definition_pb2.App
"""Flyte's own message for an app."""

Spec = app_definition_pb2.Spec
Status = app_definition_pb2.Status

_ACTIVE = (
    *(Status.DEPLOYMENT_STATUS_ACTIVE, Status.DEPLOYMENT_STATUS_STARTED),
    *(Status.DEPLOYMENT_STATUS_SCALING_UP, Status.DEPLOYMENT_STATUS_SCALING_DOWN),
)
_FAILED = Status.DEPLOYMENT_STATUS_FAILED
_DOWN = (_FAILED, Status.DEPLOYMENT_STATUS_STOPPED, Status.DEPLOYMENT_STATUS_UNASSIGNED)

_TEMPORARY = (
    *(Code.INTERNAL, Code.ABORTED, Code.UNAVAILABLE, Code.ALREADY_EXISTS),
    *(Code.DEADLINE_EXCEEDED, Code.RESOURCE_EXHAUSTED, Code.UNKNOWN, Code.CANCELED),
)
"""The errors that Flyte returns while it restarts, or when two tasks make the same call at once."""

_REFUSED = (Code.UNAUTHENTICATED, Code.PERMISSION_DENIED, Code.UNIMPLEMENTED)
"""HTTP 401, 403 and 404. They are usually permanent, but Flyte's gateway also returns them during a restart."""

_STORE = variable_of("store")
_ENDPOINT = variable_of("endpoint")
_IDENTITY_HEADER = variable_of("identity_header")

_MAX_SERVICE_CHARACTERS = 63

_CALL_SECONDS = 15.0
"""How long one call to Flyte may take. Its client tries several times within it."""

_OLD_REPORT_SECONDS = 45.0
"""How long after a start Flyte may report the old state: the open-source backend caches it for 30 seconds."""

_PROBLEM_SECONDS = 120.0
"""How long an app may fail before we give up. A registry may be down, or an operator may be working on the app."""

_GAP_SECONDS = 25.0
"""Longer than the time between two checks while a task waits."""

_CHECK_LOG = (
    "Look at its log in Flyte's UI. An image without this package can't start it: build one with `hitl.image()`, or "
    f"set {variable_of('image')}."
)


@dataclass(frozen=True)
class FlyteApp:
    definition: Definition

    @property
    def name(self) -> str:
        return str(self.definition.metadata.id.name)

    @property
    def is_deployed(self) -> bool:
        """Whether an operator deployed it: the apps that tasks serve have other names."""
        return self.name == APP_NAME

    @property
    def is_outdated(self) -> bool:
        """Whether an earlier version of this package created it, which may not know the latest kinds of questions.

        A later version replaces an earlier one, never the other way around. An operator's app is left alone.
        """
        created_by = self.variables.get(VERSION_VARIABLE)
        return not self.is_deployed and created_by is not None and _numbers(created_by) < _numbers(__version__)

    @property
    def status(self) -> int:
        conditions = self.definition.status.conditions
        return int(conditions[-1].deployment_status) if conditions else Status.DEPLOYMENT_STATUS_UNSPECIFIED

    @property
    def state(self) -> str:
        """The state in Flyte's own words."""
        conditions = self.definition.status.conditions
        if not conditions:
            return "nothing yet"
        # If a new version fails while the old one still runs, the last condition only says that the routes are ready.
        failures = [each for each in conditions if each.deployment_status == _FAILED and each.message]
        if not failures or self.status == Status.DEPLOYMENT_STATUS_ACTIVE:
            return _format_condition(conditions[-1])
        failure = _format_condition(failures[-1])
        return failure if self.status == _FAILED else f"{_format_condition(conditions[-1])}; and {failure}"

    @property
    def variables(self) -> Mapping[str, str]:
        """Its environment variables; empty if Flyte doesn't return them."""
        return {each.key: each.value for each in self.definition.spec.container.env}

    @property
    def settings(self) -> Mapping[str, str]:
        """Its settings, by environment variable."""
        spec = self.definition.spec
        resources = {each.name: each.value for each in spec.container.resources.requests}
        size = {
            "image": spec.container.image,
            "cpu": resources.get(tasks_pb2.Resources.CPU, ""),
            "memory": resources.get(tasks_pb2.Resources.MEMORY, ""),
            "min_replicas": str(spec.autoscaling.replicas.min),
            "max_replicas": str(spec.autoscaling.replicas.max),
            "service_account": spec.security_context.run_as.k8s_service_account,
        }
        variables = {name: value for name, value in self.variables.items() if name.startswith(PREFIX)}
        return variables if self.is_deployed else variables | {variable_of(name): size[name] for name in size}

    @property
    def public_address(self) -> str:
        """Where people reach it; empty if Flyte returns no such address."""
        ingress = self.definition.status.ingress
        return str(ingress.cname_url or ingress.public_url).rstrip("/")

    @property
    def addresses(self) -> Sequence[str]:
        """Where a task may reach it, the most likely address first."""
        pattern = os.environ.get(ENDPOINT_PATTERN, "")
        by_pattern = pattern.replace("{app_fqdn}", self.name)
        if "{" in by_pattern:
            logger.info("%s=%s has unknown placeholders, so it isn't used.", ENDPOINT_PATTERN, pattern)
            by_pattern = ""
        namespace = self.definition.status.k8s_metadata.namespace
        by_service = f"http://{self._service}.{namespace}.svc.cluster.local" if namespace else ""
        return [address.rstrip("/") for address in (by_pattern, by_service, self.public_address) if address]

    @property
    def _service(self) -> str:
        """The name of its service on the open-source backend."""
        # Versions of the backend have used four naming schemes, but the public host always has the same name.
        label = (urlsplit(self.definition.status.ingress.public_url).hostname or "").partition(".")[0]
        if self.name.lower() in label:
            return label
        identity = self.definition.metadata.id
        name = f"{identity.name}-{identity.project}-{identity.domain}".lower()
        if len(name) <= _MAX_SERVICE_CHARACTERS:
            return name
        digest = hashlib.sha256(f"{identity.project}/{identity.domain}/{identity.name}".encode()).hexdigest()[:8]
        return f"{name[: _MAX_SERVICE_CHARACTERS - 9]}-{digest}"


def _numbers(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:3]]


def _format_condition(condition: Any) -> str:
    name = Status.DeploymentStatus.Name(condition.deployment_status).removeprefix("DEPLOYMENT_STATUS_")
    message = " ".join(condition.message.split())[:500]
    return f"{name}: {message}" if message else name


async def call_flyte(call: Callable[[], Awaitable[Any]], seconds: float = _CALL_SECONDS) -> Any:
    """Calls Flyte's client. Any failure raises `ConnectError`."""
    try:
        return await with_timeout(seconds, _on_flyte_loop.aio(call))
    except asyncio.TimeoutError:
        raise ConnectError(Code.DEADLINE_EXCEEDED, f"no answer within {seconds:g} seconds") from None


@syncify
async def _on_flyte_loop(call: Callable[[], Awaitable[Any]]) -> Any:
    try:
        return await call()
    except ConnectError as error:
        if isinstance(error.__cause__, asyncio.CancelledError):
            raise asyncio.CancelledError from None  # Python would log any other error of a canceled call.
        raise
    except Exception as error:  # Signing in raises many other errors, for example if the token service is down.
        raise ConnectError(Code.UNAVAILABLE, f"{type(error).__name__}: {error}") from None


async def _find(name: str, origin: Origin) -> FlyteApp | None:
    """Finds an app in the project and domain of a task."""
    project, domain = origin.project or None, origin.domain or None
    try:
        found = await call_flyte(lambda: flyte.remote.App.get.aio(name=name, project=project, domain=domain))
    except ConnectError as error:
        if error.code is Code.NOT_FOUND:
            return None
        raise
    return FlyteApp(found.pb2)


async def _create(definition: Definition) -> FlyteApp:
    """Creates an app. If two tasks do this at the same time, one call may fail."""
    # Flyte's own `App.create` replaces an app that another task has created.
    request = app_payload_pb2.CreateRequest(app=definition)
    return FlyteApp((await call_flyte(lambda: get_client().app_service.create(request))).app)


async def _update(definition: Definition) -> FlyteApp:
    reason = "A task is waiting for an answer and needs the app"
    return FlyteApp((await call_flyte(lambda: flyte.remote.App.update.aio(definition, reason=reason))).pb2)


async def definition_of(environment: flyte.app.AppEnvironment, origin: Origin) -> Definition:
    """Converts an environment, whose image must be a URI, to Flyte's message for an app in the project of a task."""
    context = SerializationContext(
        version=environment.name,
        org=origin.organization or None,
        project=origin.project,
        domain=origin.domain,
        # With a folder, the app would look for modules at their paths on this machine.
        root_dir=None,
    )
    definition: Definition = await translate_app_env_to_idl.aio(environment, context)
    # Flyte adds the Git commit of the current folder.
    definition.metadata.ClearField("source_code")
    return definition


def _restart_definition(found: FlyteApp) -> Definition:
    """The definition that starts an app again as it was."""
    new = Definition()
    new.CopyFrom(found.definition)
    # Some versions of the open-source backend ignore a specification that they already have, even if the app was
    # stopped. "Active" and "started" mean the same, so switching between them makes it a new one.
    was_active = found.definition.spec.desired_state == Spec.DESIRED_STATE_ACTIVE
    new.spec.desired_state = Spec.DESIRED_STATE_STARTED if was_active else Spec.DESIRED_STATE_ACTIVE
    return new


def _replacement_definition(found: FlyteApp, definition: Definition) -> Definition:
    """The definition that starts an app again with new settings.

    Permissions stay as another task set them, unless the new settings change them. Otherwise the app could start to
    accept answers from anyone, or lose access to its bucket.
    """
    new = _restart_definition(found)
    desired_state, before = new.spec.desired_state, found.definition.spec
    new.spec.CopyFrom(definition.spec)
    new.spec.desired_state = desired_state
    if before.HasField("creator"):
        new.spec.creator.CopyFrom(before.creator)
    if before.security_context.HasField("run_as") and not new.spec.security_context.HasField("run_as"):
        new.spec.security_context.run_as.CopyFrom(before.security_context.run_as)
    variables = new.spec.container.env
    if _IDENTITY_HEADER in found.variables and _IDENTITY_HEADER not in {each.key for each in variables}:
        variables.add(key=_IDENTITY_HEADER, value=found.variables[_IDENTITY_HEADER])
        variables.sort(key=lambda each: str(each.key))
    return new


class ServedApp:
    """The app that Flyte runs for one store, in the project and domain of the task that needs it."""

    def __init__(self, store: str, store_id: str, settings: Settings) -> None:
        _check_store(store)
        self._store = store
        self._store_id = store_id
        self._settings = settings
        self._image = settings.image or built_image(APP_NAME)
        self._origin = current_origin(None)
        self._address = ""
        self._started_at = -math.inf
        self._refused_for: FlyteApp | None = None
        self.is_checked = False
        self._problem: HitlError | None = None
        self._problem_since = 0.0
        self._failing_since: float | None = None
        self._checked_at = -math.inf

    async def address(self) -> str:
        """Finds the app, or starts it, and returns its address immediately."""
        app = await self._find_or_start()
        if app is not None and app.status in _ACTIVE:
            await self._warn_about_differences(app)
        address = self._settings.public_address or self._address
        if not address:
            raise AppUnavailable(
                f"Flyte returns no public address for the app {app_name(self._store)}. Set "
                f"{variable_of('public_address')} to the address that people use.",
                retry_for_seconds=_PROBLEM_SECONDS,
            )
        return address

    async def ensure_running(self) -> None:
        """Restarts the app if it was stopped or deleted, or failed. Call this regularly.

        Raises:
            AppUnavailable: The app hasn't recovered for a while.
        """
        now = time.monotonic()
        if now - self._checked_at > _GAP_SECONDS:  # Nothing waited for a while, and the app may have recovered.
            self._problem = self._failing_since = None
        try:
            app = await self._find_or_start()
            if app is not None and app.status in _ACTIVE and not self.is_checked:
                await self._probe(app)
                self.is_checked = True
        except HitlError as error:
            self._record_problem(error, now)
            return
        finally:
            self._checked_at = time.monotonic()
        self._problem = None
        if app is None or app.status in _ACTIVE:
            self._failing_since = None
        elif self._failing_since is None:
            self._failing_since = now if app.status == _FAILED else None
        elif app.status == _FAILED and now - self._failing_since >= _PROBLEM_SECONDS:
            self._started_at, self._failing_since = -math.inf, None  # The next wait starts it again.
            raise self._start_error(app)

    def _record_problem(self, error: HitlError, now: float) -> None:
        logger.info("The app has a problem: %s", error)
        if self._problem is None or self._problem.retry_for_seconds != error.retry_for_seconds:
            self._problem_since = now
        self._problem = error
        if now - self._problem_since >= max(error.retry_for_seconds, _PROBLEM_SECONDS):
            self._problem = None
            raise AppUnavailable(error.detail)

    async def _find_or_start(self) -> FlyteApp | None:
        """Finds the app, and starts it if it isn't running."""
        try:
            app = await self._find()
        except ConnectError as error:
            raise self._serve_error(error, REFUSED_SECONDS if error.code in _REFUSED else 0.0) from None
        try:
            if app is None or app.status in _DOWN or app.is_outdated:
                app = await self._start(app)
            elif app.status in _ACTIVE:
                self._started_at = -math.inf
        except ConnectError as error:
            # Flyte has just answered, so it really refuses, unless the call didn't reach it.
            seconds = REFUSED_SECONDS if error.code is Code.UNIMPLEMENTED else 0.0
            raise self._serve_error(error, seconds) from None  # The client's list of attempts would hide the reason.
        if app is not None:
            self._address = app.public_address or self._address
        return app

    async def _find(self) -> FlyteApp | None:
        """An app that an operator deployed for this store, or the one that tasks serve."""
        deployed = await _find(APP_NAME, self._origin)
        if deployed is not None and deployed.variables.get(_STORE) == self._store:
            return deployed
        return await _find(app_name(self._store), self._origin)

    async def _start(self, app: FlyteApp | None) -> FlyteApp | None:
        now = time.monotonic()
        refused, self._refused_for = self._refused_for, None
        if refused is not None and app is not None and app.definition.spec != refused.definition.spec:
            self._started_at = now  # Flyte refused our call because another task started the app at the same time.
        is_old_report = now - self._started_at < _OLD_REPORT_SECONDS
        has_failed_again = app is not None and app.status == _FAILED and self._started_at > -math.inf
        if is_old_report or has_failed_again:
            return app
        # With a task's settings, an operator's app could accept answers from anyone.
        definition = _restart_definition(app) if app is not None and app.is_deployed else await self._definition(app)
        if self._address:
            logger.warning("The app %s no longer runs. Starting it again.", definition.metadata.id.name)
        try:
            started = await (_create if app is None else _update)(definition)
        except ConnectError:
            self._refused_for = app
            raise
        self._started_at, self.is_checked = now, False
        return started

    async def _definition(self, app: FlyteApp | None) -> Definition:
        """The definition that starts the app with the settings of this task."""
        if self._image is None:
            raise InvalidParameter(
                "The task doesn't know the image of the app that shows the form. Add `depends_on=[hitl.env]` to the "
                f"task's environment. Or set {variable_of('image')} to the URI of an image that contains this package, "
                f"or {_ENDPOINT} to the address of a running app."
            )
        variables = app_variables(self._store, self._settings)
        environment = app_environment(app_name(self._store), self._image, variables, self._settings)
        definition = await definition_of(environment, self._origin)
        return definition if app is None else _replacement_definition(app, definition)

    async def _probe(self, app: FlyteApp) -> None:
        """Asks the app itself whether it can show forms. If the task can't reach it, people still may."""
        probes = await asyncio.gather(*(probe(address) for address in app.addresses))
        ours = next((each for each in probes if each.kind is ServerKind.OURS), None)
        if ours is not None:
            check_app_store(ours, f"The app {app.name}", self._store, self._store_id)
        elif (
            probes and all(each.kind is ServerKind.NOBODY for each in probes) and any(each.is_error for each in probes)
        ):
            detail = next(each.detail for each in probes if each.is_error)
            raise AppUnavailable(
                f"Flyte says that the app {app.name} is active, but it only returns errors ({detail}). {_CHECK_LOG} If "
                f"people can reach it, set {_ENDPOINT} to its address and {variable_of('check_endpoint')}=false.",
                retry_for_seconds=self._settings.retry_seconds,
            )

    async def _warn_about_differences(self, app: FlyteApp) -> None:
        """Leaves a running app as it is: two tasks with different settings would otherwise keep replacing it."""
        if not app.variables or self._image is None:
            return  # Flyte doesn't return its specification, or this task couldn't start it.
        there, here = app.settings, FlyteApp(await self._definition(app)).settings
        differences = [
            f"{name} ({there.get(name) or 'nothing'} there, {here.get(name) or 'nothing'} here)"
            for name in sorted({*there, *here})
            if there.get(name) != here.get(name)
        ]
        fix = "stop it, and the next task that asks or waits starts it with its own settings"
        if differences:
            logger.warning(
                "The settings of the running app %s differ from this task's: %s. To change that, %s.",
                *(app.name, "; ".join(differences), "deploy it again" if app.is_deployed else fix),
            )

    def _start_error(self, app: FlyteApp) -> AppUnavailable:
        fix = _CHECK_LOG
        if app.is_deployed:
            fix = (
                "An operator deployed it, so tasks don't change it. Deploy it again, or delete it, and tasks start "
                "their own."
            )
        return AppUnavailable(f"The app {app.name} does not start. Flyte says: {app.state}. {fix}")

    def _serve_error(self, error: ConnectError, seconds: float) -> AppUnavailable:
        reason = " ".join(str(error).split())[:500].rstrip(".") or type(error).__name__
        return AppUnavailable(
            f"Flyte can't serve the app {app_name(self._store)}: {reason}. If tasks aren't allowed to do that, deploy "
            f"it with `flyte deploy` and {_STORE}, or run it elsewhere and set {_ENDPOINT} to its address.",
            retry_for_seconds=math.inf if error.code in _TEMPORARY else seconds,
        )


def _check_store(store: str) -> None:
    """Makes sure that an app on the cluster can use a store."""
    if folder_at(store) is not None:
        raise InvalidParameter(
            f"{_STORE}={store} is a folder, which an app elsewhere on the cluster can't see. Use a bucket, such as "
            f"s3://bucket/hitl. Or run the app where it can see the folder, and set {_ENDPOINT}."
        )
    if urlsplit(store).query or urlsplit(store).password:
        raise InvalidParameter(
            f"{_STORE} contains a secret that anyone could read in the app's specification. Set it to "
            f"{without_secrets(store)}, and give the pods access to the bucket. Or run the app elsewhere, and set "
            f"{_ENDPOINT}."
        )
