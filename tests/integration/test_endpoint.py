"""The setting FLYTE_HITL_ENDPOINT, and how an app reports whether it is ready."""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path

import httpx
import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import AppUnavailable
from tests.support.apps import running_app
from tests.support.processes import LOOPBACK, free_port
from tests.support.proxies import fault_proxy
from tests.support.records import SOME_TIME, short_hash, write_record
from tests.support.stores import RunningStore
from tests.support.stub_servers import fixed_server, redirect_server

pytestmark = pytest.mark.slow


async def ask(store: str, endpoint: str, *, was_found: bool = False) -> None:
    """Asks a question. With `was_found`, an earlier workflow has found an app at the endpoint."""
    if was_found:
        write_record(store, f"endpoints/checked-{short_hash(endpoint)}.json", address=endpoint, checked_at=SOME_TIME)
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("FLYTE_HITL_STORE", store)
        monkeypatch.setenv("FLYTE_HITL_ENDPOINT", endpoint)
        monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "0.01")
        event = await hitl.new_event.aio("first", data_type=bool)
    assert event.form_url.startswith(f"{endpoint}/form/")


async def error_of_asking(store: str, endpoint: str, *, was_found: bool = False) -> str:
    with pytest.raises(AppUnavailable) as caught:
        await ask(store, endpoint, was_found=was_found)
    return str(caught.value)


@pytest.fixture
def warnings(caplog: pytest.LogCaptureFixture) -> pytest.LogCaptureFixture:
    """Captures the warnings of this package."""
    caplog.set_level(logging.WARNING, "flyteplugins.hitl")
    return caplog


@pytest.mark.asyncio
@pytest.mark.parametrize("was_found", [False, True])
async def test_rejects_an_app_with_another_store(local_store: str, tmp_path: Path, was_found: bool) -> None:
    with running_app(f"{local_store}-other", tmp_path) as app:
        message = await error_of_asking(local_store, app.url, was_found=was_found)

    assert f"FLYTE_HITL_ENDPOINT={app.url} uses a different store" in message
    assert f"than this workflow ({local_store})" in message
    assert "Set FLYTE_HITL_STORE to the same value for both" in message


@pytest.mark.asyncio
async def test_rejects_an_app_that_cannot_reach_its_store(
    local_store: str, s3_server: RunningStore, tmp_path: Path
) -> None:
    unreachable = {**s3_server.environment, "AWS_ENDPOINT_URL": f"http://{LOOPBACK}:{free_port()}"}
    with running_app(s3_server.fresh(), tmp_path, environment=unreachable) as app:
        message = await error_of_asking(local_store, app.url)

    assert "can't use its store" in message
    assert "FLYTE_HITL_STORE" in message


@pytest.mark.asyncio
async def test_asking_fails_if_no_app_answers(local_store: str, monkeypatch: pytest.MonkeyPatch) -> None:
    endpoint = f"http://{LOOPBACK}:{free_port()}"
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", endpoint)
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "1")

    with pytest.raises(AppUnavailable) as caught:
        await hitl.new_event.aio("first", data_type=bool)

    message = str(caught.value)
    assert f"No app answers at FLYTE_HITL_ENDPOINT={endpoint}" in message
    assert "FLYTE_HITL_CHECK_ENDPOINT=false" in message


@pytest.mark.asyncio
async def test_asking_waits_for_the_app_to_start(
    local_store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    port = free_port()
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", f"http://{LOOPBACK}:{port}")
    asking = asyncio.ensure_future(hitl.new_event.aio("first", data_type=bool))
    await asyncio.wait({asking}, timeout=1)

    with running_app(local_store, tmp_path, port=port):
        assert (await asking).form_url


@pytest.mark.asyncio
@pytest.mark.parametrize(("status", "body"), [(200, b"<h1>Hello</h1>"), (200, b'{"status": "healthy"}')])
async def test_rejects_another_kind_of_server(local_store: str, status: int, body: bytes) -> None:
    with fixed_server(status, body) as endpoint:
        message = await error_of_asking(local_store, endpoint)

    assert f"FLYTE_HITL_ENDPOINT={endpoint} (status {status}" in message


@pytest.mark.asyncio
async def test_waits_for_a_maintenance_page_to_go_away_if_the_app_worked_before(local_store: str) -> None:
    with fixed_server(200, b"<h1>Back soon</h1>") as endpoint, pytest.raises(AppUnavailable) as caught:
        await ask(local_store, endpoint, was_found=True)

    assert caught.value.retry_for_seconds > 60


@pytest.mark.asyncio
@pytest.mark.parametrize("status", [404, 503])
async def test_only_warns_about_errors_if_the_app_worked_before(
    local_store: str, warnings: pytest.LogCaptureFixture, status: int
) -> None:
    """An ingress returns 404 while an app is being replaced, and a restarted task must find its question."""
    with fixed_server(status) as endpoint:
        await ask(local_store, endpoint, was_found=True)

    assert f"status {status}" in warnings.text


@pytest.mark.asyncio
async def test_only_warns_about_a_sign_in_page(local_store: str, warnings: pytest.LogCaptureFixture) -> None:
    with fixed_server(403) as endpoint:
        await ask(local_store, endpoint)

    assert f"FLYTE_HITL_ENDPOINT={endpoint} (status 403)" in warnings.text
    assert "FLYTE_HITL_CHECK_ENDPOINT=false" in warnings.text


@pytest.mark.asyncio
async def test_only_warns_about_a_redirect_to_a_sign_in_page(
    local_store: str, warnings: pytest.LogCaptureFixture
) -> None:
    with redirect_server(lambda path: f"https://login.example.org{path}?next=/") as endpoint:
        await ask(local_store, endpoint)

    assert "which redirects to login.example.org), so the workflow can't check" in warnings.text


@pytest.mark.asyncio
async def test_follows_a_redirect_to_the_app_and_warns(
    local_store: str, tmp_path: Path, warnings: pytest.LogCaptureFixture
) -> None:
    with running_app(local_store, tmp_path) as app, redirect_server(lambda path: f"{app.url}{path}") as endpoint:
        await ask(local_store, endpoint)
        message = await error_of_asking(f"{local_store}-other", endpoint)

    assert f"FLYTE_HITL_ENDPOINT={endpoint} redirects to {app.url}. Use that address instead" in warnings.text
    assert "uses a different store" in message


# Proxies


@pytest.mark.asyncio
async def test_local_addresses_bypass_the_web_proxy(local_store: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A proxy returns 503 for names that it doesn't know, which would look like an error of the app."""
    with fixed_server(503) as proxy:
        monkeypatch.setenv("http_proxy", proxy)
        monkeypatch.setenv("no_proxy", "")

        assert "(status 503)" in await error_of_asking(local_store, "http://hitl.example.org")
        for host in ("hitl.flyte.svc.cluster.local", "localhost:1", "[::1]:1"):
            assert "status" not in await error_of_asking(local_store, f"http://{host}")


# Asking


@pytest.mark.asyncio
async def test_a_restarted_workflow_asks_while_the_app_is_down(
    local_store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, warnings: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    with running_app(local_store, tmp_path) as app:
        monkeypatch.setenv("FLYTE_HITL_ENDPOINT", app.url)
        first = await hitl.new_event.aio("first", data_type=bool, idempotency_key="first")
        app.process.kill()
        assert warnings.text == ""

        forget_the_app(monkeypatch)
        again = await hitl.new_event.aio("first", data_type=bool, idempotency_key="first")

    assert again.form_url == first.form_url
    assert f"The app at FLYTE_HITL_ENDPOINT={app.url} can't show a form right now" in warnings.text


def forget_the_app(monkeypatch: pytest.MonkeyPatch) -> None:
    """Changes a setting, so that this process forgets the app as if it had restarted."""
    monkeypatch.setenv("FLYTE_HITL_MAX_BODY_BYTES", "5000")


@pytest.mark.asyncio
async def test_links_use_the_public_address(local_store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    monkeypatch.setenv("FLYTE_HITL_PUBLIC_ADDRESS", "https://hitl.example.org/below")
    with running_app(local_store, tmp_path) as app:
        monkeypatch.setenv("FLYTE_HITL_ENDPOINT", app.url)
        event = await hitl.new_event.aio("first", data_type=bool)

    assert event.form_url.startswith("https://hitl.example.org/below/form/")


# The app


def test_ready_reports_whether_the_store_can_be_reached(s3_server: RunningStore, tmp_path: Path) -> None:
    url = s3_server.fresh()
    with (
        fault_proxy(s3_server.port) as proxy,
        running_app(url, tmp_path, environment=proxy.environment(s3_server)) as app,
    ):
        before = httpx.get(f"{app.url}/ready", timeout=10)
        proxy.down()
        during = httpx.get(f"{app.url}/ready", timeout=10)
        proxy.up()
        after = httpx.get(f"{app.url}/ready", timeout=10)

    assert (before.status_code, during.status_code, after.status_code) == (200, 503, 200)
    assert after.json() == before.json()


def test_an_app_without_a_store_starts_but_shows_nothing(tmp_path: Path) -> None:
    """`flyte deploy` must succeed before any task has asked a question."""
    home = tmp_path / "home"
    home.mkdir()
    with running_app(None, tmp_path, environment={"HOME": str(home), "FLYTE_HITL_STORE": ""}) as app:
        assert httpx.get(f"{app.url}/health").status_code == 200
        for path in ("/ready", "/", "/form/x?token=y", "/status/x"):
            reply = httpx.get(f"{app.url}{path}")
            assert reply.status_code == 503
            assert "FLYTE_HITL_STORE" in reply.text
            assert "Content-Security-Policy" in reply.headers
        assert httpx.post(f"{app.url}/submit").status_code == 503
    assert [*home.iterdir()] == []
