"""Tasks on a cluster start the app, and restart it if necessary.

Flyte's real client talks to a local server that implements Flyte's API.
"""

from __future__ import annotations

import itertools
import logging
import traceback
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyte._internal.image_cache import ImageCache

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import AppUnavailable, InvalidParameter, StoreRefused
from tests.support.flyte_backend import ACTIVE, FAILED, STOPPED, AppService, Spec, flyte_backend
from tests.support.stores import RunningStore, rclone, use_env
from tests.support.task_contexts import entered, task_context

pytestmark = pytest.mark.slow

TASKS = itertools.count(1000)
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
    (tmp_path / "outputs").mkdir()
    cache = ImageCache(image_lookup={"flyte-hitl": IMAGE, "approvals": "registry.example.org/approvals:1"})
    with entered(task_context(tmp_path, mode="remote", compiled_image_cache=cache)):
        yield


@pytest.fixture(autouse=True)
def store(s3_server: RunningStore) -> Iterator[str]:
    """The URL of the task's store."""
    url = s3_server.fresh()
    with use_env({**s3_server.environment, "FLYTE_HITL_STORE": url}):
        yield url


def ask(**settings: object) -> str:
    """Asks as a new task with these settings. Returns the address of the app."""
    # A different setting makes this process forget the app. This one isn't passed on.
    settings["max_characters"] = next(TASKS)
    with pytest.MonkeyPatch.context() as monkeypatch:
        for name, value in settings.items():
            monkeypatch.setenv(f"FLYTE_HITL_{name.upper()}", str(value))
        return hitl.new_event("deploy", data_type=bool).endpoint


def definition(backend: AppService, name: str = "", **settings: object) -> Any:
    """Returns the app that a task with these settings creates, and removes it from the backend."""
    ask(**settings)
    _, app = backend.apps.popitem()
    backend.calls.clear()
    app.metadata.id.name = name or app.metadata.id.name
    return app


def app_name(backend: AppService) -> str:
    """Returns the name of the only app that tasks have created."""
    (name,) = backend.apps.keys() - {"flyte-hitl"}
    return name


def with_version(app: Any, version: str = "2.9.9") -> Any:
    """Changes the version that created an app."""
    for each in app.spec.container.env:
        each.value = version if each.key == "HITL_APP_VERSION" else each.value
    return app


def variables_of(app: Any) -> dict[str, str]:
    return {each.key: each.value for each in app.spec.container.env}


# Starting


def test_creates_a_missing_app(backend: AppService, store: str) -> None:
    assert ask() == backend.address

    app = backend.apps[app_name(backend)]
    assert backend.changes == [f"create {app_name(backend)}"]
    assert (app.metadata.id.org, app.metadata.id.project, app.metadata.id.domain) == ("acme", "proj", "dev")
    assert app.spec.container.image == IMAGE
    assert app.spec.container.command[:3] == ["python", "-m", "flyteplugins.hitl.app"]
    assert variables_of(app)["FLYTE_HITL_STORE"] == store


def test_the_app_gets_the_settings_of_the_task(backend: AppService, store: str) -> None:

    size: dict[str, Any] = {"image": "mine:1", "cpu": "2", "memory": "1Gi", "min_replicas": 1, "max_replicas": 3}
    ask(identity_header="X-User", service_account="hitl", **size)

    spec = backend.apps[app_name(backend)].spec
    assert spec.security_context.run_as.k8s_service_account == "hitl"
    assert spec.container.image == "mine:1"
    assert {each.value for each in spec.container.resources.requests} == {"2", "1Gi"}
    assert (spec.autoscaling.replicas.min, spec.autoscaling.replicas.max) == (1, 3)
    sent = {
        name: value
        for name, value in variables_of(backend.apps[app_name(backend)]).items()
        if name.startswith("FLYTE_HITL_")
    }
    assert sent == {"FLYTE_HITL_STORE": store, "FLYTE_HITL_IDENTITY_HEADER": "X-User"}


def test_each_store_has_its_own_app(backend: AppService, store: str) -> None:
    ask()
    ask(store=f"{store}-other")

    assert backend.changes == [f"create {name}" for name in backend.apps]
    assert len(backend.apps) == 2
    assert all(len(name) <= 30 for name in backend.apps)


# Existing apps


def test_leaves_an_active_app_alone(backend: AppService) -> None:
    backend.put(definition(backend), ACTIVE)

    assert ask() == backend.address
    assert backend.changes == []


def test_uses_an_app_that_an_operator_deployed(backend: AppService) -> None:
    backend.put(definition(backend, "flyte-hitl"), ACTIVE)

    ask()

    assert backend.changes == []


def test_ignores_an_operators_app_with_another_store(backend: AppService, store: str) -> None:
    backend.put(definition(backend, "flyte-hitl", store=f"{store}-other"), ACTIVE)

    ask()

    assert backend.changes == [f"create {app_name(backend)}"]


def test_restarts_a_stopped_app_every_time(backend: AppService) -> None:
    """The backend ignores a specification that it already has, even if the app was stopped."""
    ask()
    for times in range(1, 4):
        backend.stop(app_name(backend))
        ask()
        assert backend.changes == [f"create {app_name(backend)}", *[f"update {app_name(backend)}"] * times]
    assert backend.apps[app_name(backend)].spec.desired_state in (Spec.DESIRED_STATE_ACTIVE, Spec.DESIRED_STATE_STARTED)


def test_only_warns_if_a_running_app_has_other_settings(backend: AppService, caplog: pytest.LogCaptureFixture) -> None:
    backend.put(definition(backend), ACTIVE)

    with caplog.at_level(logging.WARNING, "flyteplugins.hitl"):
        ask(identity_header="X-User")

    assert backend.changes == []
    assert "FLYTE_HITL_IDENTITY_HEADER" in caplog.text


def test_replaces_an_app_of_an_earlier_version_but_not_of_a_later_one(backend: AppService) -> None:
    """Otherwise tasks with different versions would keep replacing the app."""
    app = definition(backend)
    for version in ("2.9.9", "999.0.0"):
        backend.put(with_version(app, version), ACTIVE)
        ask()
        assert backend.changes == [f"update {app_name(backend)}"]


@pytest.mark.parametrize("state", [STOPPED, FAILED])
def test_restarts_an_operators_app_without_changes(backend: AppService, state: int) -> None:
    """With a task's settings, it could accept answers from anyone."""
    app = definition(
        backend, "flyte-hitl", image="operators:1", identity_header="X-User", min_replicas=2, max_replicas=3
    )
    backend.put(app, state)

    ask()

    assert backend.changes == ["update flyte-hitl"]
    there = backend.apps["flyte-hitl"].spec
    assert there.desired_state != app.spec.desired_state
    there.desired_state = app.spec.desired_state
    assert there == app.spec


@pytest.mark.parametrize("state", [STOPPED, ACTIVE])
def test_replacing_an_app_keeps_its_identity_settings(backend: AppService, state: int) -> None:
    app = with_version(definition(backend, identity_header="X-User", service_account="reviewers"))
    backend.put(app, state)

    ask(image="fixed:2")

    spec = backend.apps[app_name(backend)].spec
    assert spec.container.image == "fixed:2"
    assert variables_of(backend.apps[app_name(backend)])["FLYTE_HITL_IDENTITY_HEADER"] == "X-User"
    assert spec.security_context.run_as.k8s_service_account == "reviewers"


# Errors


def test_an_unsuitable_store_is_refused_before_an_app_starts(backend: AppService) -> None:
    with rclone() as server, use_env(server.environment), pytest.raises(StoreRefused, match="FLYTE_HITL_STORE"):
        ask()

    assert backend.calls == []


def test_error_if_tasks_may_not_create_apps(backend: AppService) -> None:
    def forbid(app: Any) -> None:
        raise ConnectError(Code.PERMISSION_DENIED, "tasks may not create apps")

    backend.on_create = forbid

    with pytest.raises(AppUnavailable) as caught:
        ask()

    message = str(caught.value)
    assert len(backend.changes) == 1, "retrying is pointless"
    printed = "".join(traceback.format_exception(caught.type, caught.value, caught.tb))
    assert "ConnectError" not in printed, "the details of Flyte's client would hide the message"
    assert "tasks may not create apps" in message
    assert "flyte deploy" in message
    assert "FLYTE_HITL_ENDPOINT" in message


def test_error_without_an_image(backend: AppService, tmp_path: Path) -> None:
    with (
        entered(task_context(tmp_path, mode="remote")),
        pytest.raises(
            InvalidParameter, match=r"depends_on=\[hitl\.env\].*FLYTE_HITL_IMAGE.*FLYTE_HITL_ENDPOINT"
        ) as caught,
    ):
        ask()
    assert "The task doesn't know the image of the app" in str(caught.value)
    assert backend.changes == []


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("{folder}", "is a folder, which an app elsewhere on the cluster can't see"),
        ("file://{folder}", "is a folder"),
        ("s3://key:secret@{bucket}", "FLYTE_HITL_STORE contains a secret"),
        ("s3://{bucket}?sig=secret", "FLYTE_HITL_STORE contains a secret"),
    ],
)
def test_error_if_the_app_cannot_use_the_store(
    backend: AppService, store: str, local_store: str, url: str, reason: str
) -> None:
    with pytest.raises(InvalidParameter, match=reason) as caught:
        ask(store=url.format(folder=local_store, bucket=store.removeprefix("s3://")))

    assert "FLYTE_HITL_STORE" in str(caught.value)
    assert "secret@" not in str(caught.value)
    assert "sig=" not in str(caught.value)
    assert backend.calls == []
