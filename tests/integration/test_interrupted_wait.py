"""Questions that are interrupted, by their caller or by the store, while the process keeps running."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import io
import json
import os
import queue
from collections.abc import Awaitable, Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import flyte
import httpx
import pytest

import flyteplugins.hitl as hitl
from tests.promises.events import send_json
from tests.support.proxies import NO_SUCH_KEY, TRIES_PER_READ, Fault, FaultProxy, fault_proxy, matching
from tests.support.scripts import Link
from tests.support.stores import RunningStore, read_objects, use_env
from tests.support.task_contexts import entered, task_context
from tests.support.task_process import TaskProcess
from tests.support.time_limits import shorten

pytestmark = [pytest.mark.slow, pytest.mark.asyncio]


@pytest.fixture
def proxy(s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch) -> Iterator[FaultProxy]:
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        monkeypatch.setenv("FLYTE_HITL_STORE", s3_server.fresh())
        yield proxy


async def interrupt_upload(ask: Awaitable[object], proxy: FaultProxy) -> None:
    """Cancels a question while it stores its attachment."""
    proxy.fail(matching("PUT", "/attachments/"), Fault.hang(60))
    asking = asyncio.ensure_future(ask)
    await until_written(proxy, "/attachments/")
    asking.cancel()
    await asyncio.wait([asking])


async def interrupt(step: str, proxy: FaultProxy, **options: Any) -> BaseException:
    """Cancels an approval at one of its steps. Returns the error, whose traceback refers to the event."""
    loop = asyncio.get_running_loop()

    def cancel(*_: object) -> bool:
        loop.call_soon_threadsafe(asking.cancel)
        return True

    def at_write(folder: str) -> Callable[..., bool]:
        return lambda *request: matching("PUT", f"/{folder}/")(*request) and cancel()

    class Output(io.StringIO):
        def write(self, text: str) -> int:
            return step == "printing" and cancel()

    if step == "before storing":
        proxy.fail(at_write("requests"), Fault.hang(60))
    elif step in ("storing", "listing"):
        proxy.fail(at_write("requests" if step == "storing" else "open"), Fault.drop_reply())
    with contextlib.redirect_stdout(Output()), pytest.raises(asyncio.CancelledError) as error:
        await (asking := asyncio.create_task(hitl.approve.aio("Deploy?", on_asked=cancel, **options)))
    return error.value


def stored(folder: str) -> list[bytes]:
    return list(read_objects(f"{os.environ['FLYTE_HITL_STORE']}/{folder}").values())


async def until_written(proxy: FaultProxy, part: str) -> None:
    """Waits until a write reaches the proxy."""
    while not any(method == "PUT" and part in path for method, path in proxy.requests):  # noqa: ASYNC110
        await asyncio.sleep(0.01)


async def until_stored(folder: str, text: bytes) -> None:
    for _ in range(300):
        if any(text in content for content in stored(folder)):
            return
        await asyncio.sleep(0.1)
    pytest.fail(f"The store should contain {text!r}.")


@pytest.mark.parametrize("step", ["listing", "printing", "waiting"])
async def test_interrupting_an_approval_closes_the_question(
    step: str, proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.01)

    _kept_by_the_notebook = await interrupt(step, proxy)

    await until_stored("responses", b"run_ended")


async def run_in_pod(function: Callable[[], Awaitable[None]], folder: Path) -> None:
    task = flyte.TaskEnvironment(name="pod").task(function)
    with pytest.MonkeyPatch.context() as patch, entered(task_context(folder, mode="remote")):
        patch.setenv("FLYTE_HITL_ENDPOINT", "https://forms.example.org")
        patch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")
        await task.execute()


@pytest.mark.parametrize("step", ["listing", "printing", "waiting"])
async def test_a_task_on_a_cluster_closes_the_question_of_a_canceled_call(
    step: str, proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.01)

    async def keeps_running() -> None:
        await interrupt(step, proxy)
        await until_stored("responses", b"run_ended")

    await run_in_pod(keeps_running, tmp_path)


async def test_a_failed_task_on_a_cluster_leaves_its_question_to_the_retry(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    process = TaskProcess(monkeypatch)
    shorten(monkeypatch, abandoned_question=0.5)

    async def fails() -> None:
        await interrupt("waiting", proxy)
        raise ConnectionError

    with pytest.raises(ConnectionError):
        await run_in_pod(fails, tmp_path)
    await asyncio.sleep(1.5)  # The process waits for a thread, or runs other tasks.
    await asyncio.to_thread(process.exit)

    assert stored("requests")
    assert not stored("responses")


@pytest.mark.parametrize("step", ["before storing", "storing"])
async def test_the_next_run_asks_an_interrupted_question(
    step: str, proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    process = TaskProcess(monkeypatch)
    with entered(task_context(tmp_path)):
        await interrupt(step, proxy)
    if step == "storing":
        await until_stored("requests", b"Deploy?")
    await asyncio.to_thread(process.exit)

    with entered(task_context(tmp_path)):
        event = await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?", timeout_seconds=None)

    assert (await event.status.aio(), event.deadline) == ("pending", None)
    await asyncio.to_thread(process.exit)


@pytest.mark.parametrize("step", ["before storing", "storing", "printing"])
async def test_a_restart_finds_a_question_that_was_asked_on_the_second_try(
    step: str, proxy: FaultProxy, tmp_path: Path
) -> None:
    ask = partial(hitl.new_event.aio, "approval", hitl.Approval, prompt="Deploy?", timeout_seconds=None)
    with entered(task_context(tmp_path)):
        await interrupt(step, proxy)
        await (await ask()).cancel.aio("The second try.")

    with entered(task_context(tmp_path)):
        assert (await (await ask()).cancel.aio("The restart.")).comment == "The second try."


async def test_a_changed_question_replaces_one_that_was_asked_on_the_second_try(
    proxy: FaultProxy, tmp_path: Path
) -> None:
    with entered(task_context(tmp_path)):
        await interrupt("before storing", proxy)
        old = await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?")

    with entered(task_context(tmp_path)):
        await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy version 2?")

    assert await old.status.aio() == "replaced"


async def test_a_changed_question_replaces_one_whose_attachment_was_stored_on_the_second_try(
    proxy: FaultProxy, tmp_path: Path
) -> None:
    ask = partial(hitl.new_event.aio, "deploy", bool, show=hitl.show.Text("The changes."))
    with entered(task_context(tmp_path)):
        await interrupt_upload(ask(), proxy)
        old = await ask()

    with entered(task_context(tmp_path)):
        await ask(prompt="Deploy version 2?")

    assert await old.status.aio() == "replaced"


async def test_an_event_with_a_key_stays_open_between_short_waits(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.01)

    async def look() -> str:
        event = await hitl.new_event.aio("stop", bool, idempotency_key="stop")
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(event.wait.aio(), 0.2)
        return event.request_id

    with entered(task_context(tmp_path)):
        first = await look()
        gc.collect()
        await asyncio.sleep(1)

        assert await look() == first


async def test_a_question_that_was_skipped_does_not_replace_the_next_one(proxy: FaultProxy, tmp_path: Path) -> None:
    with entered(task_context(tmp_path)):
        await interrupt("before storing", proxy)
        other = await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?", show=hitl.show.Text("Another."))

    with entered(task_context(tmp_path)):
        await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?")

    assert await other.status.aio() == "pending"


@pytest.mark.parametrize("difference", [{"show": "The second."}, {"notify": "json://127.0.0.1:1/bob"}])
async def test_a_skipped_question_does_not_replace_one_with_another_attachment_or_recipient(
    difference: dict[str, Any], proxy: FaultProxy, tmp_path: Path
) -> None:
    ask = partial(hitl.new_event.aio, "scan", bool, show="The first.")
    with entered(task_context(tmp_path)):
        await interrupt_upload(ask(), proxy)
        other = await ask(**difference)

    with entered(task_context(tmp_path)):
        await ask()

    assert await other.status.aio() == "pending"


@pytest.mark.parametrize("folder", ["/responses/", "/00000000.json", "/00000001.json"])
async def test_the_next_run_continues_a_review_even_if_the_store_says_that_it_is_missing(
    folder: str, proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    process = TaskProcess(monkeypatch)
    with entered(task_context(tmp_path)):
        first = await hitl.new_review.aio(["a", "b"])
    body = {"request_id": first.request_id, "token": Link(first.form_url).token}
    for value in (True, False):
        decisions = [{"items": [0], "value": value}]
        await asyncio.to_thread(httpx.post, f"{first.endpoint}/review/progress", json=body | {"decisions": decisions})
    await asyncio.to_thread(process.exit)
    proxy.fail(matching("GET", folder), NO_SUCH_KEY)

    with entered(task_context(tmp_path)):
        second = await hitl.new_review.aio(["a", "b"])

    [copied] = stored(f"progress/{second.request_id}")
    assert (await second.status.aio(), json.loads(copied)["decided"]) == ("pending", {"0": False})
    await asyncio.to_thread(process.exit)


async def test_a_question_with_a_key_stays_open_for_the_next_script(
    proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    process = TaskProcess(monkeypatch)
    await interrupt("printing", proxy, idempotency_key="release")
    await asyncio.to_thread(process.exit)

    assert not stored("responses")


async def test_an_interrupted_question_is_closed_after_an_outage(
    proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.01)
    proxy.fail(matching("GET", "/requests/"), Fault.status(403), times=TRIES_PER_READ)

    await interrupt("waiting", proxy)

    await until_stored("responses", b"run_ended")


@pytest.mark.parametrize("is_retry_first", [True, False])
async def test_a_retry_never_gets_a_question_that_is_being_closed(
    is_retry_first: bool, proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.01)
    closing = matching("GET", "/requests/") if is_retry_first else matching("PUT", "/responses/")
    proxy.fail(closing, Fault.delay(0.5))
    with entered(task_context(tmp_path)):
        await interrupt("waiting", proxy, idempotency_key="release")
        while not any(closing(*each, {}) for each in proxy.requests):  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        proxy.fail(matching("PUT", "/open/"), Fault.delay(1))

        event = await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?", idempotency_key="release")

        assert (await event.cancel.aio("It was still open.")).comment == "It was still open."


async def test_a_late_write_does_not_close_the_question_of_a_retry(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.2, store_call=1)
    proxy.fail(closing := matching("PUT", "/responses/"), Fault.delay(60))
    with entered(task_context(tmp_path)):
        await interrupt("waiting", proxy, idempotency_key="release")
        while not any(closing(*each, {}) for each in proxy.requests):  # noqa: ASYNC110
            await asyncio.sleep(0.01)

        event = await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?", idempotency_key="release")
        proxy.clear()
        await until_stored("responses", b"run_ended")

        assert (await event.cancel.aio("It was still open.")).comment == "It was still open."


async def test_a_question_that_is_interrupted_between_two_tries_is_closed(
    proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    shorten(monkeypatch, abandoned_question=0.01)
    proxy.fail(matching("PUT", "/requests/"), Fault.drop_reply())
    proxy.fail(matching("GET", "/requests/"), Fault.status(403), times=TRIES_PER_READ)
    asking = asyncio.create_task(hitl.approve.aio("Deploy?"))
    while "Trying again" not in caplog.text:  # noqa: ASYNC110
        await asyncio.sleep(0.01)

    asking.cancel()

    await until_stored("responses", b"run_ended")


async def test_a_question_that_was_asked_again_does_not_replace_itself(proxy: FaultProxy, tmp_path: Path) -> None:
    with entered(task_context(tmp_path)):
        events = [await hitl.new_event.aio("deploy", bool, prompt=each, idempotency_key="release") for each in "ABAA"]

        assert events[2].request_id == events[3].request_id
        assert (await events[2].cancel.aio()).status == "cancelled"


async def test_a_question_is_asked_again_if_it_is_being_replaced(proxy: FaultProxy, tmp_path: Path) -> None:
    with entered(task_context(tmp_path)):
        await hitl.new_event.aio("deploy", bool, prompt="A")
    proxy.fail(matching("PUT", "/responses/"), Fault.delay(1))

    with entered(task_context(tmp_path)):
        replacing = asyncio.create_task(hitl.new_event.aio("deploy", bool, prompt="B"))
        await until_written(proxy, "/responses/")
        events = [await hitl.new_event.aio("deploy", bool, prompt="A"), await replacing]

        assert [(await each.cancel.aio()).status for each in events] == ["cancelled"] * 2


async def test_on_asked_runs_while_the_caller_blocks_its_loop(proxy: FaultProxy) -> None:
    asked: queue.Queue[object] = queue.Queue()
    event = await hitl.new_event.aio("deploy", bool, on_asked=asked.put)

    assert asked.get(timeout=20) is event
    await event.cancel.aio()


async def test_a_retry_only_sends_the_items_that_are_missing(proxy: FaultProxy) -> None:
    for _ in range(2):
        await (await hitl.new_review.aio(list(range(300)), "Label", bool)).cancel.aio()

    assert sum(method == "PUT" and "/items/" in path for method, path in proxy.requests) == 3


async def test_a_tool_does_not_run_again_if_recording_its_result_was_interrupted(proxy: FaultProxy) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False, timeout_seconds=0.1)
    async def pay(amount: int) -> str:
        paid.append(amount)
        return "paid"

    proxy.fail(matching("PUT", "/result"), Fault.hang(60))
    paying = asyncio.create_task(pay(5))
    await until_written(proxy, "/result")
    paying.cancel()
    await asyncio.wait([paying])

    assert "Nobody approved" in await pay(5)
    assert paid == [5]


async def cancel_once_stored(record: str, call: Awaitable[object], proxy: FaultProxy) -> None:
    """Cancels a tool call after its `start` or `result` record is stored, but before it learns that."""
    proxy.fail(matching("PUT", f"/{record}"), Fault.drop_reply())
    proxy.fail(matching("PUT", f"/{record}"), Fault.hang(60))
    calling = asyncio.ensure_future(call)
    await until_stored("calls", b"started_at" if record == "start" else b"finished_at")
    calling.cancel()
    await asyncio.wait([calling])
    proxy.clear()


async def test_a_repeat_still_needs_a_person_if_the_first_result_was_recorded_after_all(
    proxy: FaultProxy, tmp_path: Path
) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False, timeout_seconds=0.1, on_timeout=True)
    async def pay(amount: int) -> str:
        paid.append(amount)
        return "paid"

    with entered(task_context(tmp_path)):
        await cancel_once_stored("result", pay(5), proxy)
        declined = await pay(5)
    with entered(task_context(tmp_path)):
        assert [await pay(5), await pay(5)] == ["paid", declined]

    assert paid == [5]


async def test_a_restart_returns_the_result_of_the_repeat_if_both_tries_were_recorded(
    proxy: FaultProxy, tmp_path: Path
) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False, on_asked=partial(send_json, value=True))
    async def pay(amount: int) -> str:
        paid.append(amount)
        return f"Payment {len(paid)}"

    with entered(task_context(tmp_path)):
        await cancel_once_stored("result", pay(5), proxy)
        assert await pay(5) == "Payment 2"
    with entered(task_context(tmp_path)):
        assert await pay(5) == "Payment 2"


async def test_a_retry_runs_a_tool_whose_start_was_interrupted(proxy: FaultProxy) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False, timeout_seconds=0.1)
    async def pay(amount: int) -> str:
        paid.append(amount)
        return "paid"

    await cancel_once_stored("start", pay(5), proxy)

    assert (await pay(5), paid) == ("paid", [5])


async def test_an_interrupted_start_does_not_hide_a_later_run_with_the_same_key(proxy: FaultProxy) -> None:
    paid: list[int] = []

    def decide(event: hitl.Event[Any]) -> None:
        body = {"request_id": event.request_id, "response_path": event.response_path, "value": {"approved": not paid}}
        httpx.post(event.api_url, json=body, timeout=60)

    @hitl.requires_approval(when=lambda amount: False, key=lambda amount: "invoice", on_asked=decide)
    async def pay(amount: int) -> str:
        paid.append(amount)
        raise ConnectionError

    await cancel_once_stored("start", pay(5), proxy)
    with pytest.raises(ConnectionError):
        await pay(6)

    assert "may have run already" in await pay(5)
    assert paid == [6]


async def test_a_question_stays_open_while_the_store_holds_up_the_retry(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.5)
    with entered(task_context(tmp_path)):
        await interrupt("waiting", proxy)
    proxy.fail(matching("PUT", "/requests/"), Fault.delay(2))

    with entered(task_context(tmp_path)):
        await hitl.new_event.aio("before", bool)
        event = await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?")

        assert not stored("responses")
        await event.cancel.aio()


async def test_a_question_stays_open_after_an_outage(
    proxy: FaultProxy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=1)
    with entered(task_context(tmp_path)):
        await interrupt("waiting", proxy)
    proxy.fail(matching("PUT", "/"), Fault.status(403), times=10_000)
    await asyncio.sleep(1.5)  # The retry can't write its own files either.
    proxy.clear()

    with entered(task_context(tmp_path)):
        event = await hitl.new_event.aio("approval", hitl.Approval, prompt="Deploy?")

        assert not stored("responses")
        await event.cancel.aio()


async def test_an_interrupted_question_is_closed_although_other_work_uses_the_store(
    proxy: FaultProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    shorten(monkeypatch, abandoned_question=0.5, busy_workflow=0.5)
    other = await hitl.new_event.aio("other", bool)
    proxy.fail(matching("GET", other.response_path), Fault.delay(0.2), times=10_000)

    async def poll() -> None:
        while await other.status.aio() == "pending":
            pass

    polling = asyncio.create_task(poll())
    await interrupt("waiting", proxy)

    await until_stored("responses", b"run_ended")
    await other.cancel.aio()
    await polling


async def test_a_loop_of_short_waits_gets_the_result_of_a_slow_validator(proxy: FaultProxy) -> None:
    started, may_finish, stopped = asyncio.Semaphore(0), asyncio.Event(), []

    async def validate(hours: int) -> None:
        started.release()
        try:
            await may_finish.wait()
        except asyncio.CancelledError:
            stopped.append(hours)
            raise

    event = await hitl.new_event.aio("hours", int, validate=validate)
    body = {"request_id": event.request_id, "response_path": event.response_path, "value": 3}
    await asyncio.to_thread(httpx.post, event.api_url, json=body, timeout=60)
    for _ in range(2):
        waiting = asyncio.create_task(event.wait.aio())
        await started.acquire()
        waiting.cancel()
        await asyncio.wait([waiting])
    may_finish.set()

    assert await event.wait.aio() == 3
    assert stopped == [3], "Only the first call should be canceled."
    assert started.locked(), "The validator shouldn't run a third time."


async def test_an_iterator_that_a_retry_would_show_as_empty_is_rejected(proxy: FaultProxy) -> None:
    with pytest.raises(hitl.errors.InvalidParameter, match="Pass a list"):
        await hitl.new_event.aio("delete", bool, show={"files": map(str, range(3))})


async def test_a_restart_does_not_read_all_questions_again_if_one_read_is_refused(
    proxy: FaultProxy, tmp_path: Path
) -> None:
    with entered(task_context(tmp_path)):
        await (await hitl.new_event.aio("deploy", bool)).cancel.aio()
    proxy.fail(matching("GET", "/requests/"), Fault.status(403))
    seen = len(proxy.requests)

    with entered(task_context(tmp_path)):
        await hitl.new_event.aio("deploy", bool)
    assert sum("prefix=" in path and "requests" in path for _, path in proxy.requests[seen:]) == 1


@pytest.mark.parametrize("is_interrupted_again", [False, True])
async def test_a_restart_finds_the_result_of_a_call_that_the_agent_retried(
    is_interrupted_again: bool, proxy: FaultProxy, tmp_path: Path
) -> None:
    paid: list[int] = []

    @hitl.requires_approval(when=lambda amount: False, timeout_seconds=0.1)
    async def pay(amount: int) -> None:
        paid.append(amount)

    with entered(task_context(tmp_path)):
        proxy.fail(matching("PUT", "/start"), Fault.hang(60))
        paying = asyncio.create_task(pay(5))
        await until_written(proxy, "/start")
        paying.cancel()
        await asyncio.wait([paying])
        await pay(5)
    with entered(task_context(tmp_path)):
        if is_interrupted_again:
            paying = asyncio.create_task(pay(5))
            await asyncio.sleep(0)
            paying.cancel()
            await asyncio.wait([paying])
        await pay(5)
        with pytest.raises(hitl.Declined, match="may have run already"):  # The agent replays both of its steps.
            await pay(5)

    assert paid == [5]
