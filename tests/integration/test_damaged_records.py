"""A damaged record raises an error that names it, and other questions keep working."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import flyte.io
import httpx
import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import DamagedRecord
from tests.promises.events import flyte_hitl, send_json
from tests.support.records import read_record, request_path, write_record
from tests.support.stores import open_store, read_objects
from tests.support.task_contexts import entered, task_context

WAIT_SECONDS = 30.0
OTHER_ID = "b" * 26

UNREADABLE = {
    "invalid JSON": b"{not json",
    "empty": b"",
    "newer format": b'{"format": 2, "nonce": "n"}',
    "deeply nested": b"[" * 100_000,
}


@pytest.fixture
def store(local_store: str, monkeypatch: pytest.MonkeyPatch) -> str:
    """The URL of the store that this process uses."""
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    return local_store


def response(request_id: str, **changes: Any) -> bytes:
    record = {
        "format": 1,
        "nonce": "n",
        "request_id": request_id,
        "status": "completed",
        "value": 1,
        "channel": "form",
        "responded_at": "2026-01-02T03:04:05Z",
    }
    return json.dumps(record | changes).encode()


def verdict(request_id: str) -> bytes:
    record = {"format": 1, "nonce": "n", "request_id": request_id, "accepted": True}
    return json.dumps(record | {"checked_at": "2026-01-02T03:04:05Z"}).encode()


def pending_answer(request_id: str, response: bytes) -> bytes:
    return json.dumps({"format": 1, "nonce": "n", "request_id": request_id, "response": json.loads(response)}).encode()


def without_secret(response_path: str) -> str:
    """A response path as error messages show it. The full path gives the right to answer."""
    return response_path.partition(".")[0]


async def error_of_wait(event: hitl.Event[Any]) -> str:
    with pytest.raises(DamagedRecord) as raised:
        await asyncio.wait_for(event.wait.aio(), WAIT_SECONDS)
    return str(raised.value)


# Responses

DAMAGED_RESPONSES: dict[str, Callable[[str], bytes]] = {
    "another request's": lambda _: response(OTHER_ID),
    "invalid request ID": lambda _: response("x"),
    "another kind of record": verdict,
    "invalid time": lambda request_id: response(request_id, responded_at="0001-01-01T00:00:00+14:00"),
    **{name: lambda _, content=content: content for name, content in UNREADABLE.items()},
}


@pytest.mark.parametrize("damaged", DAMAGED_RESPONSES.values(), ids=DAMAGED_RESPONSES)
@pytest.mark.asyncio
async def test_wait_raises_for_a_damaged_response(store: str, damaged: Callable[[str], bytes]) -> None:
    event = await hitl.new_event.aio("hit", data_type=int)
    open_store(store).put(event.response_path, damaged(event.request_id))

    message = await error_of_wait(event)

    assert without_secret(event.response_path) in message
    assert event.response_path not in message


@pytest.mark.asyncio
async def test_wait_raises_for_a_value_of_another_type(store: str) -> None:
    event = await hitl.new_event.aio("hit", data_type=int)
    open_store(store).put(event.response_path, response(event.request_id, value="seven"))

    assert event.request_id in await error_of_wait(event)


@pytest.mark.asyncio
async def test_the_app_shows_an_error_for_a_damaged_response(store: str) -> None:
    event = await hitl.new_event.aio("hit", data_type=int)
    open_store(store).put(event.response_path, response(OTHER_ID))

    answer = {"response_path": event.response_path, "request_id": event.request_id, "value": 1}
    async with httpx.AsyncClient(timeout=WAIT_SECONDS) as client:
        replies = [await client.get(event.form_url), await client.post(event.api_url, json=answer)]

    for reply in replies:
        assert reply.status_code == 500
        assert without_secret(event.response_path) in reply.text
        assert event.response_path not in reply.text


@pytest.mark.parametrize("upload", ["../../../../etc/passwd", "/etc/passwd", None])
@pytest.mark.asyncio
async def test_a_forged_response_cannot_refer_to_files_outside_its_request(store: str, upload: str | None) -> None:
    event = await hitl.new_event.aio("file", data_type=flyte.io.File)
    value = {"upload": upload, "name": "x", "media_type": "text/plain", "size": 1, "sha256": "0" * 64}
    open_store(store).put(event.response_path, response(event.request_id, value=value))

    assert event.request_id in await error_of_wait(event)


@pytest.mark.parametrize(
    "damaged", [lambda request_id: pending_answer(request_id, response(OTHER_ID)), lambda request_id: b"{}"]
)
@pytest.mark.asyncio
async def test_wait_raises_for_a_damaged_answer_that_it_must_validate(
    store: str, damaged: Callable[[str], bytes]
) -> None:
    event = await hitl.new_event.aio("checked", data_type=int, validate=lambda value: value > 0)
    path = f"pending-answers/{event.request_id[:10]}/{event.request_id[10:]}.0.json"
    open_store(store).put(path, damaged(event.request_id))

    assert path in await error_of_wait(event)


# Requests


@pytest.mark.parametrize(
    "changes",
    [{"request_id": OTHER_ID}, {"response_path": f"responses/{OTHER_ID[:10]}/{OTHER_ID[10:]}.c.json"}],
    ids=["request_id", "response_path"],
)
@pytest.mark.asyncio
async def test_asking_again_raises_for_a_damaged_request(store: str, changes: dict[str, str]) -> None:
    event = await hitl.new_event.aio("again", data_type=int, idempotency_key="key")
    [path] = [path for path in read_objects(store) if path.startswith("requests/")]
    record = json.loads(read_objects(store)[path])
    open_store(store).put(path, json.dumps(record | changes).encode())

    with pytest.raises(DamagedRecord, match=path):
        await hitl.new_event.aio("again", data_type=int, idempotency_key="key")
    async with httpx.AsyncClient(timeout=WAIT_SECONDS) as client:
        assert (await client.get(event.form_url)).status_code == 500


@pytest.mark.parametrize("content", [*UNREADABLE.values(), None], ids=[*UNREADABLE, "a copy"])
def test_a_damaged_request_does_not_affect_others(store: str, content: bytes | None) -> None:
    intact = hitl.new_event("intact", data_type=int, idempotency_key="key")
    copy = read_objects(store)[request_path(intact.request_id)]
    damaged_id = intact.request_id[:10] + "b" * 16
    open_store(store).put(request_path(damaged_id), copy if content is None else content)

    shown = flyte_hitl("show", damaged_id, store=store)

    assert shown.code != 0
    assert request_path(damaged_id) in shown.output
    assert send_json(intact, 7).status_code == 200
    # Asking again reads all requests in the folder.
    assert hitl.new_event("intact", data_type=int, idempotency_key="key").wait() == 7


def test_changing_a_question_ignores_foreign_files_in_its_folder(store: str, tmp_path: Path) -> None:
    """All requests of a task are in one folder. A changed question replaces the ones that were asked before."""
    with entered(task_context(tmp_path)):
        before, other = (hitl.new_event(name, data_type=bool, prompt="before") for name in ("review", "other"))
    record, folder = read_record(store, request_path(before.request_id)), before.request_id[:10]
    forged_path = f"responses/{folder}/{'b' * 16}.forged.json"
    of_another_run = {"response_path": other.response_path, "origin": {"run": "another", "action": "a0"}}
    for request_id, changes in (
        (other.request_id, of_another_run),
        (folder + "b" * 16, {"response_path": forged_path}),
    ):
        write_record(store, request_path(request_id), **record | changes | {"request_id": request_id})
    open_store(store).put(request_path(folder + "c" * 16), b"{not json")
    open_store(store).put(f"requests/{folder}/notes.txt", b"notes")

    with entered(task_context(tmp_path)):
        after = hitl.new_event("review", data_type=bool, prompt="after")

    assert flyte_hitl("show", before.request_id, "--json", store=store).data["successor"] == after.request_id
    assert other.status() == "pending"
    assert forged_path not in read_objects(store)
