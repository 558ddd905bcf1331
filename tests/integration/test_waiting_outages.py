"""Waiting while the store is down or failing. Answers and deadlines from that time still count."""

from __future__ import annotations

import asyncio
import collections
import logging
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import flyteplugins.hitl as hitl
from tests.promises.events import send_json
from tests.support import cli
from tests.support.apps import running_app
from tests.support.proxies import TRIES_PER_READ, Fault, FaultProxy, fault_proxy, matching
from tests.support.records import SOME_TIME, read_record, write_record
from tests.support.stores import RunningStore, use_env
from tests.support.time_limits import shorten

pytestmark = pytest.mark.asyncio

ALWAYS = 100_000
INTERVAL = 0.1
MAX_SECONDS = 60.0
"""A generous limit: these tests check what is returned, not how soon."""


@pytest.fixture
def proxy(s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch) -> Iterator[FaultProxy]:
    """A proxy between the workflow and its store. There is no app."""
    shorten(monkeypatch, pause_between_retries=0.3, store_call=1.0)
    monkeypatch.setenv("FLYTE_HITL_STORE", s3_server.fresh())
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", "https://hitl.example.org")
    monkeypatch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        yield proxy


async def ask(interval: float = INTERVAL, **options: Any) -> hitl.Event[int]:
    event: hitl.Event[int] = await hitl.new_event.aio("hours", data_type=int, poll_interval_seconds=interval, **options)
    return event


async def start_waiting(event: hitl.Event[int], seconds: float) -> asyncio.Future[hitl.Outcome[int]]:
    """Returns a wait that has already lasted for some time."""
    wait = asyncio.ensure_future(event.response.aio())
    done, _ = await asyncio.wait({wait}, timeout=seconds)
    assert not done
    return wait


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.levelno == logging.WARNING]


FAULTS = {
    "503": Fault.status(503),
    "truncate": Fault.truncate(),
    "hang": Fault.hang(60),
}


@pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)
async def test_an_answer_during_an_outage_is_received(proxy: FaultProxy, s3_server: RunningStore, fault: Fault) -> None:
    event = await ask()
    proxy.fail(matching(None, "responses/"), fault, times=ALWAYS)
    wait = await start_waiting(event, 1.2)

    answer = {"status": "completed", "value": 7, "channel": "json", "responded_at": SOME_TIME}
    with use_env(s3_server.environment):
        write_record(os.environ["FLYTE_HITL_STORE"], event.response_path, request_id=event.request_id, **answer)
    proxy.clear()

    assert (await asyncio.wait_for(wait, MAX_SECONDS)).value == 7


async def test_each_outage_and_recovery_is_logged_once(proxy: FaultProxy, caplog: pytest.LogCaptureFixture) -> None:
    async def logged(count: int) -> None:
        while len(warnings(caplog)) < count:
            await asyncio.wait({wait}, timeout=0.05)
            assert not wait.done()

    event = await ask()
    caplog.clear()
    wait = await start_waiting(event, 2 * INTERVAL)

    for before in (0, 2):
        proxy.down()
        await asyncio.wait_for(logged(before + 1), MAX_SECONDS)
        await asyncio.sleep(1.5)  # Another call fails.
        proxy.up()
        await asyncio.wait_for(logged(before + 2), MAX_SECONDS)

    assert ["back" in message for message in warnings(caplog)] == [False, True, False, True]
    await asyncio.gather(event.cancel.aio(), wait)


async def test_a_deadline_during_an_outage_counts(proxy: FaultProxy) -> None:
    event = await ask(on_timeout=3, timeout_seconds=0.6)
    proxy.down()
    wait = await start_waiting(event, 1.2)
    proxy.up()

    outcome = await asyncio.wait_for(wait, MAX_SECONDS)

    assert (outcome.status, outcome.value, outcome.channel) == ("timed_out", 3, hitl.Channel.TIMER)
    assert read_record(os.environ["FLYTE_HITL_STORE"], event.response_path)["status"] == "timed_out"


@pytest.mark.slow
async def test_deadlines_count_while_only_listings_fail(proxy: FaultProxy) -> None:
    events = [await ask(on_timeout=3, timeout_seconds=2) for _ in range(5)]
    proxy.fail(matching("GET", "list-type"), Fault.status(503), ALWAYS)

    assert await asyncio.wait_for(asyncio.gather(*(each.wait.aio() for each in events)), MAX_SECONDS) == [3] * 5


async def test_an_answer_to_another_process_is_noticed_at_any_poll_interval(
    store_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with running_app(store_url, tmp_path) as app:
        for name, value in app.environment.items():
            monkeypatch.setenv(name, value)
        # The last answer comes after the workflow's first looks at the store.
        for number, seconds in enumerate((0, 0, 1)):
            event = await ask(interval=600)
            wait = await start_waiting(event, seconds)

            assert (await asyncio.to_thread(send_json, event, number)).status_code == 200
            assert (await asyncio.wait_for(wait, MAX_SECONDS)).value == number


async def test_an_answer_is_validated_if_every_other_read_is_refused(proxy: FaultProxy) -> None:
    event = await ask(validate=lambda hours: True)
    arguments = ("answer", event.request_id, "7")
    assert (await asyncio.to_thread(cli.hitl, *arguments, store=os.environ["FLYTE_HITL_STORE"])).code == 0
    reads = collections.Counter[str]()

    def is_refused(method: str, path: str, _: object) -> bool:
        reads[path] += method == "GET" and "prefix=" not in path
        return method == "GET" and reads[path] % 2 == 1

    proxy.fail(is_refused, Fault.status(403), times=10_000)

    assert await asyncio.wait_for(event.wait.aio(), MAX_SECONDS) == 7


async def test_the_command_line_keeps_waiting_for_a_validation(
    proxy: FaultProxy, caplog: pytest.LogCaptureFixture
) -> None:
    def is_saved() -> bool:
        return any("/doorbells/" in path for _, path in proxy.requests)

    event = await ask(validate=lambda hours: True)
    proxy.fail(lambda _, path, __: "/responses/" in path and is_saved(), Fault.status(403), times=TRIES_PER_READ)
    arguments = ("answer", event.request_id, "7", "--wait")
    answering = asyncio.create_task(asyncio.to_thread(cli.hitl, *arguments, store=os.environ["FLYTE_HITL_STORE"]))
    while not answering.done() and "read the result" not in caplog.text:  # noqa: ASYNC110
        await asyncio.sleep(0.02)

    assert await asyncio.wait_for(event.wait.aio(), MAX_SECONDS) == 7
    assert (await answering).code == 0
