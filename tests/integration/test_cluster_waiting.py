"""While a task on a cluster waits, it keeps the app running and notices if its run ends."""

from __future__ import annotations

import asyncio
import gc
import operator
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyte._internal.image_cache import ImageCache

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import AppUnavailable, EventCancelled
from tests.support.apps import running_app
from tests.support.cli import hitl as command
from tests.support.flyte_backend import DEPLOYING, FAILED, AppService, flyte_backend
from tests.support.proxies import Fault, fault_proxy, matching
from tests.support.sites import local_app
from tests.support.stores import RunningStore, use_env
from tests.support.stub_servers import fixed_server
from tests.support.task_contexts import entered, task_context
from tests.support.time_limits import shorten

pytestmark = [pytest.mark.slow, pytest.mark.asyncio]


@pytest.fixture
def backend(s3_server: RunningStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[AppService]:
    """The Flyte backend, called by a task that has `depends_on=[hitl.env]`. The time limits are shorter than usual."""
    shorten(monkeypatch, pause_between_app_checks=0.1, outdated_app_state=0.5, failing_app=1.0)
    monkeypatch.setenv("FLYTE_HITL_STORE", s3_server.fresh())
    images = ImageCache(image_lookup={"flyte-hitl": "registry.example.org/flyte-hitl:built"})
    with (
        use_env(s3_server.environment),
        flyte_backend() as backend,
        entered(task_context(tmp_path, mode="remote", compiled_image_cache=images)),
    ):
        backend.cache_seconds = 0.0
        backend.address = "http://127.0.0.1:1"
        yield backend


async def ask(**changes: Any) -> hitl.Event[bool]:
    event: hitl.Event[bool] = await hitl.new_event.aio("deploy", data_type=bool, poll_interval_seconds=0.2, **changes)
    return event


def answer(event: hitl.Event[bool]) -> None:
    """Answers on the command line, which needs no app."""
    done = command("answer", event.request_id, "true", store=hitl_store())
    assert done.code == 0, done.errors


def hitl_store() -> str:
    return os.environ["FLYTE_HITL_STORE"]


def app_name(backend: AppService) -> str:
    """Finds the app by its store, because the last check of an earlier test's task may start its app here too."""
    (name,) = [name for name, app in list(backend.apps.items()) if hitl_store() in str(app.spec.container.env)]
    return name


async def test_a_question_can_be_answered_while_the_app_starts(backend: AppService) -> None:
    backend.becomes = lambda ticks: DEPLOYING
    event = await ask()
    waiting = asyncio.ensure_future(event.wait.aio())
    done, _ = await asyncio.wait({waiting}, timeout=2)
    assert not done

    answer(event)

    assert await waiting is True


async def test_an_app_that_fails_to_start_ends_all_waits(backend: AppService) -> None:
    backend.becomes = lambda ticks: FAILED
    backend.message = "No module named flyteplugins"
    events = [await ask(), await ask()]

    ended = await asyncio.gather(*(event.wait.aio() for event in events), return_exceptions=True)

    assert [type(each) for each in ended] == [AppUnavailable] * 2
    for text in (
        "does not start. Flyte says: FAILED: No module named flyteplugins",
        "hitl.image()",
        "FLYTE_HITL_IMAGE",
    ):
        assert text in str(ended[0])
    assert await events[0].status.aio() == "pending"


async def test_an_app_may_fail_for_a_moment_after_a_slow_start(
    backend: AppService, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, failing_app=3.0)
    backend.becomes = lambda ticks: DEPLOYING
    event = await ask()
    waiting = asyncio.ensure_future(event.wait.aio())
    await asyncio.sleep(3.1)
    states = iter([FAILED])
    backend.becomes = lambda ticks: next(states, DEPLOYING)
    while operator.length_hint(states) and not waiting.done():
        await asyncio.wait({waiting}, timeout=0.1)
    answer(event)

    assert await waiting is True


async def test_outages_in_separate_waits_do_not_add_up(backend: AppService, monkeypatch: pytest.MonkeyPatch) -> None:
    shorten(monkeypatch, failing_app=3.0, gap_between_waits=1.0)
    backend.becomes = lambda ticks: FAILED
    event = await ask()
    for _ in range(2):
        with pytest.raises(asyncio.TimeoutError):  # Not `AppUnavailable`.
            await asyncio.wait_for(event.wait.aio(), 1.5)
        await asyncio.sleep(1.8)


async def error_of_waiting() -> str:
    event = await ask()
    with pytest.raises(AppUnavailable) as caught:
        await asyncio.wait_for(event.wait.aio(), 60)
    return str(caught.value)


async def test_an_app_with_another_store_is_an_error(
    backend: AppService, local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    with local_app(local_store) as app:
        monkeypatch.setenv("INTERNAL_APP_ENDPOINT_PATTERN", app.endpoint)
        message = await error_of_waiting()

    name = app_name(backend)
    assert f"The app {name} uses a different store than this workflow" in message
    assert "FLYTE_HITL_STORE" in message


async def test_a_full_store_is_not_blamed_on_the_app(
    backend: AppService, s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "1")
    with (
        fault_proxy(s3_server.port) as proxy,
        use_env(proxy.environment(s3_server)),
        local_app(hitl_store()) as app,
    ):
        backend.address = app.endpoint
        event = await ask()
        proxy.fail(matching("PUT"), Fault.status(403), times=100_000)
        wait = asyncio.ensure_future(event.wait.aio())
        await asyncio.wait([wait], timeout=4)
        proxy.clear()
        await asyncio.to_thread(answer, event)

        assert await asyncio.wait_for(wait, 60) is True


async def test_an_app_that_only_returns_errors_is_an_error(
    backend: AppService, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such as one without enough memory."""
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "1")
    with fixed_server(503) as backend.address:
        message = await error_of_waiting()

    name = app_name(backend)
    assert f"Flyte says that the app {name} is active, but it only returns errors (status 503)" in message
    assert "set FLYTE_HITL_ENDPOINT to its address and FLYTE_HITL_CHECK_ENDPOINT=false" in message


async def test_waiting_survives_an_outage_of_the_backend(backend: AppService) -> None:
    def fail() -> None:
        raise ConnectError(Code.UNAVAILABLE, "restarting")

    event = await ask()
    backend.on_get = fail
    waiting = asyncio.ensure_future(event.wait.aio())

    done, _ = await asyncio.wait({waiting}, timeout=2)
    assert not done
    answer(event)
    assert await waiting is True


async def test_a_stopped_or_deleted_app_is_restarted(backend: AppService) -> None:
    event = await ask()
    waiting = asyncio.ensure_future(event.wait.aio())
    name = app_name(backend)
    for call in ["update", "create"] * 2:
        backend.calls.clear()
        if call == "update":
            backend.stop(name)
        else:
            del backend.apps[name]
        # The call is complete once another one follows.
        while f"{call} {name}" not in backend.calls[:-1]:
            await asyncio.wait({waiting}, timeout=0.05)
            assert not waiting.done()

    answer(event)

    assert await waiting is True


async def test_aborting_a_run_closes_its_questions(backend: AppService) -> None:
    """The pod keeps running for another 30 seconds."""
    event = await ask()
    backend.ended_runs.add("run1")

    with pytest.raises(EventCancelled, match="The run ended or moved on before anyone answered"):
        await event.wait.aio()


async def test_listing_closes_the_questions_of_ended_runs(backend: AppService, monkeypatch: pytest.MonkeyPatch) -> None:
    event = await ask()
    for name, value in {"_U_EP_OVERRIDE": backend.url, "_U_INSECURE": "true"}.items():
        monkeypatch.setenv(name, value)

    def listed() -> list[str]:
        return [each["request_id"] for each in command("list", "--json", store=hitl_store()).data["requests"]]

    assert listed() == [event.request_id]
    backend.ended_runs.add("run1")
    assert listed() == []
    assert await event.status.aio() == "cancelled"


async def test_a_slow_reply_about_a_run_logs_no_traceback(
    backend: AppService, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    shorten(monkeypatch, run_check=0.3)
    event = await ask()
    backend.runs.run_seconds = 2

    # Python logs a task's lost error when it collects the task. The first call is over once the second one is.
    for _ in range(2):
        assert event.request_id in command("list", store=hitl_store()).output
    gc.collect()

    assert "ConnectError" not in caplog.text


async def test_commands_find_the_app_on_the_cluster(backend: AppService) -> None:
    event = await ask()

    assert command("link", "deploy", store=hitl_store()).lines == [event.form_url]
    assert command("inbox", store=hitl_store()).output.startswith(f"{backend.address}/?inbox=all.")


async def test_the_inbox_closes_all_questions_of_an_ended_run(backend: AppService, tmp_path: Path) -> None:
    events = [await ask(), await ask()]
    backend.ended_runs.add("run1")

    with running_app(hitl_store(), tmp_path, environment={"_U_EP_OVERRIDE": backend.url, "_U_INSECURE": "true"}) as app:
        [link] = command("inbox", "--endpoint", app.url, store=hitl_store()).lines
        await asyncio.to_thread(httpx.get, link, timeout=60)
        for event in events:
            while await event.status.aio() != "cancelled":  # noqa: ASYNC110
                await asyncio.sleep(0.1)


async def test_opening_a_page_closes_the_question_of_an_ended_run(backend: AppService, tmp_path: Path) -> None:
    event = await ask()
    backend.ended_runs.add("run1")

    with running_app(hitl_store(), tmp_path, environment={"_U_EP_OVERRIDE": backend.url, "_U_INSECURE": "true"}) as app:
        await asyncio.to_thread(httpx.get, event.form_url.replace(event.endpoint, app.url), timeout=60)
        for _ in range(300):
            if await event.status.aio() == "cancelled":
                return
            await asyncio.sleep(0.1)
    pytest.fail("The question is still open.")
