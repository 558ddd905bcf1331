"""How tasks read Flyte's reports of an app, and settle races when several of them start it.

Flyte's real client talks to a local server that implements Flyte's API.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyte._internal.image_cache import ImageCache

from flyteplugins.hitl._core.settings import Settings
from flyteplugins.hitl._events.waiter import Retries
from flyteplugins.hitl._flyte import context, serving
from flyteplugins.hitl._flyte.env import app_environment, app_name, app_variables
from flyteplugins.hitl._flyte.serving import Definition, FlyteApp, ServedApp, definition_of
from tests.support.flyte_backend import ACTIVE, DEPLOYING, FAILED, STOPPED, AppService, flyte_backend
from tests.support.task_contexts import entered, task_context

pytestmark = pytest.mark.slow

STORE = "s3://bucket/hitl"
NAME = app_name(STORE)
IMAGE = "registry.example.org/flyte-hitl:built"


@pytest.fixture(scope="module")
def running_backend() -> Iterator[AppService]:
    with flyte_backend() as service:
        yield service


@pytest.fixture
def backend(running_backend: AppService) -> AppService:
    """A backend without any apps."""
    # Refuses connections immediately.
    running_backend.__init__()  # type: ignore[misc]
    running_backend.address = "http://127.0.0.1:1"
    return running_backend


@pytest.fixture(autouse=True)
def task(tmp_path: Path) -> Iterator[None]:
    """A task on a cluster that has `depends_on=[hitl.env]`."""
    cache = ImageCache(image_lookup={"flyte-hitl": IMAGE, "approvals": "registry.example.org/approvals:1"})
    with entered(task_context(tmp_path, mode="remote", compiled_image_cache=cache)):
        yield


@pytest.fixture(autouse=True)
def short_time_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shortens the waits for outdated reports and for temporary problems, which take minutes."""
    monkeypatch.setattr(serving, "_OLD_REPORT_SECONDS", 0.3)
    monkeypatch.setattr(serving, "_PROBLEM_SECONDS", 0.5)


def served_app() -> ServedApp:
    return ServedApp(STORE, "store ID", Settings())


async def start_app() -> str:
    """Starts the app if necessary, like a task that asks. Returns its address."""
    return await Retries().call(served_app().address, "ask")


async def definition() -> Any:
    environment = app_environment(NAME, IMAGE, app_variables(STORE, Settings()), Settings())
    return await definition_of(environment, context.current_origin(None))


def with_version(app: Any, version: str = "2.9.9") -> Any:
    """Changes the version that created an app."""
    for each in app.spec.container.env:
        each.value = version if each.key == "HITL_APP_VERSION" else each.value
    return app


# Addresses and states


@pytest.mark.asyncio
@pytest.mark.parametrize(
    ("project", "address"),
    [
        ("proj", f"http://{NAME}-proj-dev.flyte.svc.cluster.local"),
        # The backend shortens long names and adds a hash.
        ("p" * 60, f"http://{NAME}-{'p' * 34}-"),
    ],
)
async def test_internal_address_with_the_open_source_backend(project: str, address: str) -> None:
    app = await definition()
    app.metadata.id.project = project
    app.status.k8s_metadata.namespace = "flyte"
    app.status.ingress.public_url = "https://apps.example.org/"

    inside, public = FlyteApp(app).addresses

    assert inside.startswith(address)
    assert len(inside.removeprefix("http://").partition(".")[0]) <= 63
    assert public == "https://apps.example.org"


@pytest.mark.asyncio
@pytest.mark.parametrize(
    ("public", "host"),
    [
        (f"https://proj-dev-{NAME}.apps.example.org", f"proj-dev-{NAME}"),
        (f"https://{NAME}.apps.example.org:8443/", NAME),
        (f"https://k-{NAME}-0123.apps.example.org", f"k-{NAME}-0123"),
        # Without the name of the app in the host.
        ("https://flyte.example.org/proj/dev/app", f"{NAME}-proj-dev"),
        ("", f"{NAME}-proj-dev"),
    ],
)
async def test_internal_address_uses_the_host_of_the_public_one(public: str, host: str) -> None:
    app = await definition()
    app.status.k8s_metadata.namespace = "apps"
    app.status.ingress.public_url = public

    assert FlyteApp(app).addresses[0] == f"http://{host}.apps.svc.cluster.local"


@pytest.mark.parametrize(
    ("conditions", "state"),
    [
        ([(DEPLOYING, "Pulling"), (FAILED, "No module"), (FAILED, "")], "FAILED: No module"),
        ([(FAILED, "No module"), (FAILED, ""), (DEPLOYING, "Routes")], "DEPLOYING: Routes; and FAILED: No module"),
        ([(FAILED, "No module"), (ACTIVE, "Ready")], "ACTIVE: Ready"),
        ([], "nothing yet"),
    ],
)
def test_error_includes_the_last_failure(conditions: list[tuple[int, str]], state: str) -> None:
    """Flyte may report something else after a failure, such as the routes of the previous version."""
    app = Definition()
    for status, message in conditions:
        app.status.conditions.add(deployment_status=status, message=message)

    assert FlyteApp(app).state == state


# Several tasks at once


@pytest.mark.asyncio
@pytest.mark.parametrize("code", [Code.INTERNAL, Code.UNAVAILABLE])
async def test_two_tasks_can_create_the_app_at_once(backend: AppService, code: Code) -> None:
    """The loser gets an error, but the app exists."""

    def fail_if_created(app: Any) -> None:
        if NAME in backend.apps:
            raise ConnectError(code, "failed to create KService: already exists")

    backend.on_create = fail_if_created

    assert [*await asyncio.gather(start_app(), start_app())] == [backend.address] * 2


@pytest.mark.asyncio
@pytest.mark.parametrize("state", [STOPPED, FAILED])
async def test_two_tasks_can_restart_the_app_at_once(backend: AppService, state: int) -> None:
    """Their updates conflict, and Flyte keeps reporting the old state for a while."""
    backend.put(await definition(), state)
    backend.update_seconds, backend.history_seconds = 0.1, 0.3

    assert [*await asyncio.gather(start_app(), start_app())] == [backend.address] * 2
    assert backend.changes == [f"update {NAME}"] * 2, "they weren't simultaneous, or replaced each other's app"


@pytest.mark.asyncio
@pytest.mark.parametrize(("state", "call"), [(None, "create"), (STOPPED, "update")])
async def test_retries_while_the_backend_restarts(backend: AppService, state: int | None, call: str) -> None:
    tries = iter(range(100))

    def restart(app: Any) -> None:
        if next(tries) < 2:
            raise ConnectError(Code.UNAVAILABLE, "restarting")

    backend.on_create = backend.on_update = restart
    if state is not None:
        backend.put(with_version(await definition()), state)

    assert await start_app() == backend.address
    assert backend.changes == [f"{call} {NAME}"] * 3


# While a task waits


@pytest.mark.asyncio
async def test_an_app_may_fail_for_a_moment(backend: AppService) -> None:
    """Flyte may also keep reporting an old failure."""
    backend.cache_seconds = 0.0
    app = served_app()
    await app.address()
    for state in [FAILED, ACTIVE] * 5:
        backend.put(await definition(), state)
        await app.ensure_running()
        await asyncio.sleep(0.1)
