"""Asking while the store or the Flyte backend is down: the workflow waits, and doesn't fail."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import logging
import os
import threading
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import Any

import flyte
import httpx
import obstore
import pytest
from connectrpc.code import Code
from connectrpc.errors import ConnectError
from flyte._internal.image_cache import ImageCache
from flyte.io import File
from flyteidl2.app.app_service_connect import AppServiceClient
from matplotlib.figure import Figure

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import AppUnavailable, StoreUnavailable
from tests.support.cli import COMMAND
from tests.support.flyte_backend import AppService, flyte_backend
from tests.support.fork_server import run_python
from tests.support.proxies import NO_SUCH_KEY, TRIES_PER_READ, Fault, FaultProxy, Headers, fault_proxy, matching
from tests.support.stores import RunningStore, open_store, use_env
from tests.support.task_contexts import entered, task_context
from tests.support.time_limits import shorten

pytestmark = [pytest.mark.slow, pytest.mark.asyncio]


@pytest.fixture
def proxy(s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch) -> Iterator[FaultProxy]:
    """A proxy between this process and its store."""
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        monkeypatch.setenv("FLYTE_HITL_STORE", s3_server.fresh())
        yield proxy


@contextlib.contextmanager
def in_task(folder: Path) -> Iterator[AppService]:
    """A task on a cluster that has `depends_on=[hitl.env]`."""
    images = ImageCache(image_lookup={"flyte-hitl": "registry.example.org/flyte-hitl:built"})
    with flyte_backend() as backend, entered(task_context(folder, mode="remote", compiled_image_cache=images)):
        yield backend


async def through_outage(proxy: FaultProxy, work: Callable[[], Awaitable[Any]], *, seconds: float = 2.0) -> Any:
    """Starts something while the store is down, and returns its result."""
    proxy.down()
    working = asyncio.ensure_future(work())
    done, _ = await asyncio.wait({working}, timeout=seconds)
    proxy.up()
    assert not done, f"it didn't wait for the store: {working}"
    return await working


async def answer(event: hitl.Event[Any], value: object) -> None:
    body = {"request_id": event.request_id, "response_path": event.response_path, "value": value}
    await asyncio.to_thread(httpx.post, event.api_url, json=body, timeout=60)


# The store


async def test_the_first_question_waits_for_the_store(proxy: FaultProxy) -> None:
    event = await through_outage(proxy, lambda: hitl.new_event.aio("deploy", data_type=bool), seconds=5.0)

    assert await event.status.aio() == "pending"


@pytest.mark.parametrize("fault", [Fault.status(503), Fault.status(200, b"<html>Down</html>")], ids=["503", "page"])
async def test_retries_do_not_stay_on_the_connection_to_a_bad_server(proxy: FaultProxy, fault: Fault) -> None:
    await hitl.new_event.aio("first", data_type=bool)
    bad = set(threading.enumerate())  # The proxy has a thread for each connection.
    failed: list[str] = []

    def is_bad(method: str, *_: object) -> bool:
        if threading.current_thread() in bad:
            failed.append(method)
        return threading.current_thread() in bad

    proxy.fail(is_bad, fault, times=100_000)

    event = await asyncio.wait_for(hitl.new_event.aio("second", data_type=bool), 60)

    assert failed
    assert await event.status.aio() == "pending"


async def test_a_store_error_does_not_switch_to_variables_that_the_script_has_changed(proxy: FaultProxy) -> None:
    event = await hitl.new_event.aio("deploy", data_type=bool)
    changed = {name: "http://127.0.0.1:9" for name in os.environ if name.startswith("AWS_ENDPOINT")}
    assert changed
    proxy.fail(matching("GET", "/responses/"), Fault.status(503), times=25)  # Enough to fail one read.

    with use_env(changed):
        assert await asyncio.wait_for(event.status.aio(), 60) == "pending"
        await answer(event, True)
        assert await asyncio.wait_for(event.wait.aio(), 60) is True


async def test_status_and_cancel_wait_for_the_store(proxy: FaultProxy) -> None:
    event = await hitl.new_event.aio("deploy", data_type=bool)

    assert await through_outage(proxy, event.status.aio) == "pending"
    outcome = await through_outage(proxy, event.cancel.aio)
    assert outcome.status == "cancelled"
    assert await event.status.aio() == "cancelled"


async def test_a_status_of_timed_out_is_final_even_if_an_answer_is_on_its_way(proxy: FaultProxy) -> None:
    event = await hitl.new_event.aio("deploy", data_type=bool, timeout_seconds=3)
    proxy.fail(matching("PUT", "/responses/"), Fault.delay(60))
    answering = asyncio.create_task(answer(event, True))
    while (status := await event.status.aio()) == "pending":  # noqa: ASYNC110
        await asyncio.sleep(0.1)
    proxy.clear()
    await answering

    assert await event.status.aio() == status


async def test_a_late_question_is_pending_while_its_timeout_cannot_be_written(
    proxy: FaultProxy, caplog: pytest.LogCaptureFixture
) -> None:
    event = await hitl.new_event.aio("deploy", data_type=bool, timeout_seconds=0.01)
    proxy.fail(matching("PUT", "/responses/"), Fault.status(403), times=1000)
    await asyncio.sleep(0.1)  # Asking may return before the deadline.

    assert await asyncio.wait_for(event.status.aio(), 60) == "pending"
    assert "pending until its timeout is saved" in caplog.text
    proxy.clear()
    assert await event.status.aio() == "timed_out"


MANY_QUESTIONS = """
import asyncio, resource
import flyteplugins.hitl as hitl

async def main():
    await asyncio.gather(*(hitl.new_event.aio("q", bool, show=f"{n}") for n in range(120)))

resource.setrlimit(resource.RLIMIT_NOFILE, (100, 100))
asyncio.run(main())
"""


async def test_many_questions_on_a_slow_store_do_not_use_up_the_file_descriptors(proxy: FaultProxy) -> None:
    proxy.fail(matching("PUT", "/requests/"), Fault.delay(1), times=120)

    result = await asyncio.to_thread(run_python, "-c", MANY_QUESTIONS, check=True)

    assert "Too many open files" not in result.stderr
    assert "Trying again" not in result.stderr


async def test_saving_the_report_is_retried(proxy: FaultProxy, tmp_path: Path) -> None:
    report = tmp_path / "outputs" / "report.html"
    with in_task(tmp_path):
        event = await hitl.new_event.aio("deploy", data_type=bool)
        assert not report.exists()
        report.parent.mkdir()
        while not report.exists():  # noqa: ASYNC110
            await asyncio.sleep(0.1)

    assert event.request_id in report.read_text()


async def test_the_report_is_saved_again_if_a_request_hangs(
    proxy: FaultProxy, s3_server: RunningStore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = s3_server.fresh()
    shorten(monkeypatch, report=1)
    proxy.fail(matching("PUT", "report.html"), Fault.hang(120))

    async def saved() -> None:
        while not await obstore.list(open_store(folder)).collect_async():  # noqa: ASYNC110
            await asyncio.sleep(0.1)

    with in_task(tmp_path), entered(flyte.ctx().replace(output_path=folder)):
        await hitl.new_event.aio("deploy", data_type=bool)
        await asyncio.wait_for(saved(), 30)


@pytest.mark.parametrize(("fault", "call"), [(Fault.truncate(), 2), (Fault.drop_reply(), 4), (Fault.status(503), 6)])
async def test_broken_replies_only_delay_a_question(proxy: FaultProxy, fault: Fault, call: int) -> None:
    calls = iter(range(1, 1000))
    proxy.fail(lambda *_: next(calls) >= call, fault, times=4)  # More often than the client retries.

    event = await hitl.new_event.aio("deploy", data_type=bool, show="Text")

    assert await event.status.aio() == "pending"


@pytest.mark.parametrize(("status", "reason"), [(404, "no such bucket"), (403, "doesn't have permission")])
async def test_gives_up_soon_if_the_store_refuses(
    status: int, reason: str, proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "1")
    proxy.fail(matching(), Fault.status(status), times=1000)

    with pytest.raises(StoreUnavailable, match=reason) as caught:
        await hitl.new_event.aio("deploy", data_type=bool)

    assert 60 < caught.value.retry_for_seconds <= 90  # An outage of a minute may look like this, too.


async def test_a_large_review_is_asked_if_one_server_refuses_its_calls(proxy: FaultProxy) -> None:
    calls = itertools.count()
    proxy.fail(lambda method, path, _: "/items/" in path and next(calls) % 7 == 0, Fault.status(403), times=10_000)

    review = await asyncio.wait_for(hitl.new_review.aio(list(range(2000))), 60)

    await review.cancel.aio()


async def test_a_404_from_a_gateway_does_not_hide_an_outcome(proxy: FaultProxy) -> None:
    event = await hitl.new_event.aio("deploy", data_type=bool)
    proxy.fail(matching("GET", "/responses/"), Fault.status(404), times=1000)  # Some proxies replace all error pages.
    assert await event.status.aio() == "pending"
    proxy.clear()
    await event.cancel.aio()

    proxy.fail(matching("GET"), Fault.status(404), times=3)

    assert await event.status.aio() == "cancelled"


async def test_a_file_to_show_is_downloaded_after_an_outage(
    proxy: FaultProxy, s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = s3_server.fresh()
    await obstore.put_async(open_store(folder), "costs.csv", b"a,b\n1,2\n")
    table = hitl.show.Table(File(path=f"{folder}/costs.csv"))
    proxy.fail(matching("GET", "costs.csv"), Fault.status(403), times=2)
    first = await hitl.new_event.aio("deploy", data_type=bool, show=table)

    shorten(monkeypatch, missing_file=0)
    proxy.fail(matching("GET", "prefix="), Fault.status(200, b"<ListBucketResult/>"), times=1000)
    proxy.fail(matching(), NO_SUCH_KEY, times=1000)
    # End the outage when the retry is logged. If it ended during a try, the file would look missing.
    monkeypatch.setattr(logging.getLogger("flyteplugins.hitl"), "warning", lambda *_: proxy.clear())
    second = await hitl.new_event.aio("release", data_type=bool, show=table)

    assert [await first.status.aio(), await second.status.aio()] == ["pending"] * 2


async def test_a_file_to_show_is_downloaded_again_if_a_request_hangs(
    proxy: FaultProxy, s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = s3_server.fresh()
    await obstore.put_async(open_store(folder), "costs.csv", b"a,b\n1,2\n")
    shorten(monkeypatch, download_request=1)
    proxy.fail(matching("GET", "costs.csv"), Fault.hang(120))

    asking = hitl.new_event.aio("deploy", data_type=bool, show=hitl.show.Table(File(path=f"{folder}/costs.csv")))

    assert await (await asyncio.wait_for(asking, 60)).status.aio() == "pending"


async def test_slow_tries_do_not_use_up_the_time_to_retry(proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch) -> None:
    event = await hitl.new_event.aio("deploy", data_type=bool)
    shorten(monkeypatch, counted_per_try=0)
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "2")
    proxy.fail(matching("GET", "/responses/"), Fault.status(403), times=TRIES_PER_READ)
    proxy.fail(matching("GET", "/responses/"), Fault.hang(2))
    proxy.fail(matching("GET", "/responses/"), Fault.status(403), times=TRIES_PER_READ)

    assert await event.status.aio() == "pending"


# The author's event loop


async def test_a_blocked_loop_holds_up_no_other_question(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", str(tmp_path / "store"))

    async def ask(name: str) -> None:
        await (await hitl.new_event.aio(name, bool, on_asked=id, timeout_seconds=0.01)).response.aio()

    others = asyncio.gather(*map(ask, "abc"))
    while not others.done():
        await asyncio.sleep(0)
        thread = threading.Thread(target=lambda: hitl.new_event("deploy", bool, idempotency_key="key"), daemon=True)
        thread.start()
        thread.join(20)  # Blocks the loop after each of its steps.
        assert not thread.is_alive()
    await others


MAINTENANCE_PAGE = Fault.status(200, b"<html>Back soon</html>")


@pytest.mark.parametrize(
    ("method", "folder"), [("GET", "/checks/create-only"), ("HEAD", "/checks/clock"), ("GET", "/responses/")]
)
@pytest.mark.parametrize("page", [MAINTENANCE_PAGE, Fault.status(200, b'{"status": "down"}')], ids=["HTML", "JSON"])
async def test_a_maintenance_page_counts_as_an_outage(proxy: FaultProxy, method: str, folder: str, page: Fault) -> None:
    proxy.fail(matching(method, folder), page)
    event = await hitl.new_event.aio("deploy", bool)

    assert await event.status.aio() == "pending"
    assert (await event.cancel.aio()).asked_at.year > 1970


async def test_a_maintenance_page_from_one_of_two_servers_counts_as_an_outage(proxy: FaultProxy) -> None:
    event = await hitl.new_event.aio("deploy", bool)
    proxy.fail(matching("GET", "/responses/"), Fault.status(200, b"Back soon"), times=2)

    assert await event.status.aio() == "pending"


async def test_a_restart_finds_many_questions_if_one_server_sends_a_maintenance_page(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "3")
    with entered(task_context(tmp_path)):
        earlier = [await hitl.new_event.aio("pay", bool) for _ in range(10)]
    calls = itertools.count()
    proxy.fail(
        lambda *request: matching("GET", "/requests/")(*request) and next(calls) % 5 == 0, MAINTENANCE_PAGE, times=10**6
    )
    with entered(task_context(tmp_path)):
        event = await hitl.new_event.aio("pay", bool)

    assert event.request_id == earlier[0].request_id


async def test_a_restart_finds_many_questions_if_the_store_never_sends_all_of_them_in_one_try(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "20")
    with entered(task_context(tmp_path)):
        earlier = [await hitl.new_event.aio("pay", bool) for _ in range(4)]
    allowed = 0

    def is_over_limit(method: str, path: str, headers: Headers) -> bool:
        nonlocal allowed
        if "list-type" in path:
            allowed = 2  # Each try begins with a listing.
        elif method == "GET" and "/requests/" in path:
            allowed -= 1
            return allowed < 0
        return False

    shorten(monkeypatch, store_call=2)
    proxy.fail(is_over_limit, Fault.status(503), times=10**6)
    with entered(task_context(tmp_path)):
        event = await hitl.new_event.aio("pay", bool)

    assert event.request_id == earlier[0].request_id


async def test_a_maintenance_page_is_not_an_empty_list_of_questions(proxy: FaultProxy) -> None:
    await hitl.new_event.aio("deploy", bool)
    proxy.fail(matching("GET", ""), MAINTENANCE_PAGE, times=10**6)
    process = await asyncio.create_subprocess_exec(*COMMAND, "list", stderr=asyncio.subprocess.PIPE)
    _, errors = await process.communicate()

    assert "Check that its server is running" in " ".join(errors.decode().split())


async def test_a_tool_call_is_not_asked_again_if_the_store_says_that_its_result_is_missing(
    proxy: FaultProxy, tmp_path: Path
) -> None:
    @hitl.requires_approval(when=lambda: False, timeout_seconds=1)
    async def pay() -> str:
        return "Paid"

    with entered(task_context(tmp_path)):
        await pay()
    for record in ("/result.json", "/start.0.json"):
        proxy.fail(matching("GET", record), NO_SUCH_KEY)
    proxy.forget_requests()
    with entered(task_context(tmp_path)):
        assert await pay() == "Paid"

    assert not [path for method, path in proxy.requests if method == "PUT"]


async def test_maintenance_pages_do_not_hide_a_call_inside_another_tool(proxy: FaultProxy, tmp_path: Path) -> None:
    @hitl.requires_approval(when=lambda: False, timeout_seconds=0.1)
    async def pay() -> str:
        return "Paid"

    @hitl.requires_approval(when=lambda: False)
    async def handle() -> str:
        return await pay()

    with entered(task_context(tmp_path)):
        await handle()
    proxy.fail(matching("GET", "identical"), MAINTENANCE_PAGE, times=2)
    with entered(task_context(tmp_path)):
        assert "may have run already" in await pay()


@pytest.mark.parametrize("is_long", [False, True])
async def test_a_maintenance_page_does_not_hide_earlier_questions(
    proxy: FaultProxy, tmp_path: Path, is_long: bool
) -> None:
    with entered(task_context(tmp_path)):
        old = await hitl.new_event.aio("pay", bool, prompt="Pay 100?")
    proxy.fail(matching("GET", "" if is_long else "prefix="), MAINTENANCE_PAGE, times=1 + 3 * is_long)
    with entered(task_context(tmp_path)):
        await hitl.new_event.aio("pay", bool, prompt="Pay 900?")

    assert await old.status.aio() == "replaced"


@pytest.mark.parametrize("status", [429, 400], ids=["too often", "too many versions"])
async def test_asking_works_if_the_store_limits_writes_to_the_object_for_its_clock(
    proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch, status: int
) -> None:
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "1")
    proxy.fail(lambda method, path, _: method == "PUT" and path.endswith("/checks/clock"), Fault.status(status), 1000)

    assert (await hitl.new_event.aio("deploy", bool)).deadline is not None


async def test_an_outage_does_not_change_a_plot(proxy: FaultProxy, tmp_path: Path) -> None:
    async def ask() -> str:
        figure = Figure(layout="constrained")  # Its layout changes a little each time it is drawn.
        axes = figure.subplots()
        figure.colorbar(axes.imshow([[1, 2], [3, 4]]))
        with entered(task_context(tmp_path)):
            return (await hitl.new_event.aio("deploy", bool, show=figure)).request_id

    proxy.fail(matching("PUT", "/attachments/"), Fault.status(403))
    assert await ask() == await ask()
    assert sum(method == "PUT" and "/attachments/" in path for method, path in proxy.requests) == 2


async def test_a_known_outcome_is_not_forgotten_if_the_store_says_that_it_is_missing(proxy: FaultProxy) -> None:
    """A tool call would mistake the approval for a timeout, and ignore the edits."""
    event = await hitl.new_event.aio("pay", int)
    await answer(event, 200)
    assert await event.wait.aio() == 200
    proxy.fail(matching("GET", "/responses/"), NO_SUCH_KEY, times=100)

    assert await event.status.aio() == "completed"


async def test_a_question_is_found_even_if_the_store_says_that_it_is_missing(proxy: FaultProxy) -> None:
    event = await hitl.new_event.aio("pay", int)
    proxy.fail(matching("GET", "/requests/"), NO_SUCH_KEY)

    assert (await asyncio.to_thread(httpx.get, event.form_url, timeout=60)).status_code == 200


async def test_an_answer_is_validated_even_if_one_server_says_that_it_is_missing(proxy: FaultProxy) -> None:
    event = await hitl.new_event.aio("pay", int, validate=lambda amount: None)
    await answer(event, 200)
    proxy.fail(matching("GET", f"{event.request_id[10:]}/"), NO_SUCH_KEY, times=3)

    assert await event.wait.aio() == 200


async def test_an_accepted_answer_arrives_even_if_the_store_says_that_its_verdict_is_missing(proxy: FaultProxy) -> None:
    def accept(number: int) -> None:
        proxy.fail(matching("GET", "/verdicts/"), NO_SUCH_KEY)

    events = [await hitl.new_event.aio("pay", int, validate=accept, poll_interval_seconds=0.5) for _ in range(3)]
    first, *others = (asyncio.create_task(event.wait.aio()) for event in events)
    await answer(events[0], 200)

    assert await asyncio.wait_for(first, 30) == 200
    for other in others:
        other.cancel()


# Flyte


# While Flyte restarts, its gateway may reply 401, 403 or 404.
@pytest.mark.parametrize(
    "code", [Code.UNAVAILABLE, Code.CANCELED, Code.UNAUTHENTICATED, Code.PERMISSION_DENIED, Code.UNIMPLEMENTED]
)
async def test_the_first_question_waits_for_flyte(proxy: FaultProxy, tmp_path: Path, code: Code) -> None:
    calls = iter(range(1000))

    def fail_at_first() -> None:
        if next(calls) < 3:
            raise ConnectError(code, "restarting")

    with in_task(tmp_path) as backend:
        backend.on_get = fail_at_first
        event = await hitl.new_event.aio("deploy", data_type=bool)

        assert event.form_url.startswith(f"{backend.address}/form/")


async def test_the_first_question_waits_for_the_token_service(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Flyte's client passes these errors on unchanged. It only signs in over TLS, which the test backend lacks."""
    errors = [httpx.ReadTimeout("timed out"), json.JSONDecodeError("Expecting value", "<html>", 0)]
    get = AppServiceClient.get

    async def sign_in_and_get(*args: Any, **kwargs: Any) -> Any:
        if errors:
            raise errors.pop()
        return await get(*args, **kwargs)

    monkeypatch.setattr(AppServiceClient, "get", sign_in_and_get)
    with in_task(tmp_path) as backend:
        assert (await hitl.new_event.aio("deploy", data_type=bool)).form_url.startswith(backend.address)
    assert not errors


async def test_creating_the_app_waits_for_flyte(proxy: FaultProxy, tmp_path: Path) -> None:
    calls = iter(range(1000))

    def fail_at_first(app: object) -> None:
        if next(calls) < 1:
            raise ConnectError(Code.UNIMPLEMENTED, "404 from the gateway")

    with in_task(tmp_path) as backend:
        backend.on_create = fail_at_first
        assert (await hitl.new_event.aio("deploy", data_type=bool)).form_url.startswith(backend.address)


async def test_later_questions_do_not_need_flyte(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail() -> None:
        raise ConnectError(Code.UNAVAILABLE, "restarting")

    with in_task(tmp_path) as backend:
        await hitl.new_event.aio("first", data_type=bool)
        monkeypatch.setenv("FLYTE_HITL_MAX_BODY_BYTES", "5000")  # Makes this process forget the app.
        backend.on_get = fail
        event = await hitl.new_event.aio("second", data_type=bool)

        assert event.form_url.startswith(f"{backend.address}/form/")


async def test_gives_up_if_flyte_stays_down(proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLYTE_HITL_RETRY_SECONDS", "1")

    def fail() -> None:
        raise ConnectError(Code.UNAVAILABLE, "restarting")

    with in_task(tmp_path) as backend:
        backend.on_get = fail
        with pytest.raises(AppUnavailable, match=r"Flyte can't serve the app .*: restarting"):
            await hitl.new_event.aio("deploy", data_type=bool)
