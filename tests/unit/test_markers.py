"""The lists of open and closed questions: their order, and what crashes can do to them."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from flyteplugins.hitl._events.inbox import ALL_QUESTIONS, InboxFilter, closed_requests, open_requests
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._forms.tool_arguments import Parameters
from flyteplugins.hitl._storage.records import Origin, Request, Response
from flyteplugins.hitl._storage.store import Store
from tests.unit.questions import FakeClock, answer_request, create_request, question

pytestmark = pytest.mark.asyncio


async def open_names(service: Service, limit: int | None = None, only: InboxFilter = ALL_QUESTIONS) -> list[str]:
    return [request.question.name for request in (await open_requests(service, limit, only)).requests]


async def closed_names(service: Service, limit: int = 10, only: InboxFilter = ALL_QUESTIONS) -> list[str]:
    return [request.question.name async for request, _ in closed_requests(service, limit, only)]


async def marker_paths(service: Service, folder: str) -> list[str]:
    return [path async for path in service.store.paths(folder)]


async def test_open_questions_are_sorted_by_deadline(local_store: str) -> None:
    service = Service(Store.at(local_store))
    for name, seconds in {"late": 7200, "never": None, "soon": 600, "later": 3600}.items():
        await create_request(service, question(name=name), timeout_seconds=seconds)

    assert await open_names(service) == ["soon", "later", "late", "never"]
    assert await open_names(service, 2) == ["soon", "later"]
    assert [(await open_requests(service, limit)).more for limit in (1, 3, 4, None)] == [3, 1, 0, 0]


async def test_closed_questions_are_listed_latest_first(local_store: str) -> None:
    clock = FakeClock()
    service = Service(Store.at(local_store), clock=clock)
    for name in ("answered", "canceled", "expired", "open"):
        request = await create_request(service, question(name=name), timeout_seconds=60 if name == "expired" else 3600)
        if name == "answered":
            await answer_request(service, request)
        if name == "canceled":
            await service.cancel(request, "not needed")
        clock.advance(1)
    assert await open_names(service) == ["expired", "open"]

    clock.advance(60)

    assert await open_names(service) == ["open"]
    assert await closed_names(service) == ["canceled", "answered"]
    assert await closed_names(service, 1) == ["canceled"]


async def test_an_inbox_lists_the_questions_of_its_run(local_store: str) -> None:
    service = Service(Store.at(local_store))
    origins = [Origin(project="p", domain="d", run=run, action=action) for run in ("r1", "r2") for action in ("a", "b")]
    requests = [
        await create_request(service, question(name=f"{each.run}-{each.action}"), origin=each) for each in origins
    ]
    only = InboxFilter(scope=origins[0].run_id())

    assert await open_names(service, only=only) == ["r1-a", "r1-b"]
    for request in requests:
        await answer_request(service, request)
    assert await open_names(service, only=only) == []
    assert sorted(await closed_names(service, only=only)) == ["r1-a", "r1-b"]


async def test_markers_left_by_a_killed_process_are_corrected(store_url: str) -> None:
    service = Service(Store.at(store_url))
    request = await create_request(service, question(name="answered"))
    await answer_request(service, request)
    # As if the process had been killed right after it wrote the outcome.
    for closed in await marker_paths(service, "closed"):
        await service.store.delete(closed)
    await service.markers.open(request)

    assert await open_names(service) == []
    assert await marker_paths(service, "open") == []
    assert await closed_names(service) == ["answered"]


async def test_a_lost_marker_comes_back_when_the_task_asks_again(local_store: str) -> None:
    service = Service(Store.at(local_store))
    await create_request(service, question(name="lost"))
    [marker] = await marker_paths(service, "open")
    await service.store.delete(marker)
    assert await open_names(service) == []

    await create_request(Service(Store.at(local_store)), question(name="lost"))

    assert await open_names(service) == ["lost"]


async def test_answers_of_closed_questions_are_read_a_few_at_a_time(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    service = Service(Store.at(local_store))
    for number in range(20):
        await answer_request(service, await create_request(service, question(name=f"q{number}")))
    read: list[str] = []

    async def response(request: Request, summarize: bool) -> Response | None:
        read.append(request.request_id)
        return await Service.brief_response(service, request, summarize=summarize)

    monkeypatch.setattr(service, "brief_response", response)
    async for _ in closed_requests(service, 20, ALL_QUESTIONS):
        break
    assert 0 < len(read) < 10


async def test_markers_that_could_not_be_written_are_written_later(local_store: str) -> None:
    service = Service(Store.at(local_store))
    for folder in ("open", "closed"):
        block(local_store, folder)
    request = await create_request(service, question(name="late"))
    await service.store.delete("open")
    for _ in range(600):
        if names := await open_names(service):
            break
        await asyncio.sleep(0.1)
    assert names == ["late"]

    await answer_request(service, request)
    await service.store.delete("closed")

    for _ in range(600):  # Don't list open questions yet, because that also moves the marker.
        if names := await closed_names(service):
            break
        await asyncio.sleep(0.1)
    assert names == ["late"]
    assert await open_names(service) == []


async def test_only_one_marker_is_retried_during_an_outage(local_store: str, monkeypatch: pytest.MonkeyPatch) -> None:
    service, written = Service(Store.at(local_store)), []
    monkeypatch.setattr("flyteplugins.hitl._events.inbox._RETRY_PAUSES", ())
    block(local_store, "open")
    for name in "abc":
        await create_request(service, question(name=name))

    async def write(path: str) -> None:
        written.append(path)
        await Store.write_bytes(service.store, path)

    monkeypatch.setattr(service.store, "write_bytes", write)
    for _ in range(2):
        await service.markers.write_missing()
    assert len(written) == len(set(written)) == 2

    await service.store.delete("open")
    await service.markers.write_missing()
    assert sorted(await open_names(service)) == ["a", "b", "c"]


def block(store: str, folder: str) -> None:
    Path(store.removeprefix("file://"), folder).touch()


async def test_an_inbox_only_keeps_the_beginning_of_a_tool_call(service: Service) -> None:
    schema = Parameters(lambda text: None).spec({"text": "a" * 50_000}, ()).schema
    await create_request(service, question().model_copy(update={"answer_schema": schema}))

    [row] = (await open_requests(service, only=InboxFilter(is_brief=True))).requests

    assert b"Text: aaa" in row.to_bytes()
    assert len(row.to_bytes()) < 5_000
