"""Asking and answering again, after a restart. `tests/promises` tests the most important cases in whole processes."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import threading
import uuid
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import replace
from pathlib import Path
from types import GenericAlias
from typing import Any, Literal

import flyte
import httpx
import pytest
from flyte.io import File

import flyteplugins.hitl as hitl
from tests.support.apps import running_app
from tests.support.pages import parse_problem
from tests.support.records import SOME_TIME, write_record
from tests.support.sites import LocalApp, local_app
from tests.support.task_contexts import ACTION, entered, task_context

Attempt = Callable[..., AbstractContextManager[object]]


@pytest.fixture(autouse=True)
def app(local_store: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalApp]:
    """The app of this process's questions."""
    with local_app(local_store) as running:
        monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
        monkeypatch.setenv("FLYTE_HITL_ENDPOINT", running.endpoint)
        monkeypatch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")
        yield running


@pytest.fixture
def attempt(tmp_path: Path) -> Attempt:
    """Starts another attempt of the same task."""
    (tmp_path / "outputs").mkdir()
    return lambda **changes: entered(task_context(tmp_path, **changes))


def ask(prompt: str = "A", **options: Any) -> hitl.Event[bool]:
    event: hitl.Event[bool] = hitl.new_event("review", data_type=bool, prompt=prompt, **options)
    return event


def answer(event: hitl.Event[bool], responder: str = "Ada", **fields: object) -> httpx.Response:
    body = {"request_id": event.request_id, "response_path": event.response_path, "value": True, **fields}
    return httpx.post(event.api_url, json=body, headers={"X-User": responder}, timeout=60)


def test_each_run_has_its_own_question(attempt: Attempt) -> None:
    with attempt():
        ours = ask()
    with attempt(action=replace(ACTION, run_name="other")):
        theirs = ask()

    assert theirs.request_id != ours.request_id
    assert ours.status() == "pending"


def test_asking_the_same_twice_in_one_attempt_creates_two_questions(attempt: Attempt) -> None:
    with attempt():
        first, second = ask(), ask()
    answer(first).raise_for_status()

    with attempt():
        assert [ask().request_id, ask().request_id] == [first.request_id, second.request_id]
    assert second.status() == "pending"


def test_an_idempotency_key_identifies_a_question_whatever_the_order(attempt: Attempt) -> None:
    with attempt():
        events = {key: ask(idempotency_key=key) for key in ("order-7", "order-8", None)}
    assert len({event.request_id for event in events.values()}) == 3

    with attempt():
        for key, event in reversed(events.items()):
            assert ask(idempotency_key=key).request_id == event.request_id
    assert [event.status() for event in events.values()] == ["pending"] * 3


def test_returning_to_an_answered_question_closes_the_one_asked_in_between(attempt: Attempt) -> None:
    with attempt():
        answered = ask("A")
    answer(answered).raise_for_status()
    with attempt():
        in_between = ask("B")

    with attempt():
        assert ask("A").request_id == answered.request_id
    assert answer(in_between).status_code == 409


def test_a_question_closed_because_its_run_ended_is_asked_again(attempt: Attempt, local_store: str) -> None:
    with attempt():
        before = ask()
    ended = {"status": "cancelled", "channel": "run_ended", "responded_at": SOME_TIME}
    write_record(local_store, before.response_path, request_id=before.request_id, **ended)

    with attempt():
        after = ask()

    assert [before.status(), after.status()] == ["cancelled", "pending"]
    with attempt():
        assert ask().request_id == after.request_id


def test_a_canceled_question_stays_canceled(attempt: Attempt) -> None:
    with attempt():
        ask().cancel("No longer needed.")

    with attempt():
        again = ask()

    assert "canceled" in parse_problem(answer(again), 409)["detail"]
    outcome = again.response()
    assert (outcome.status, outcome.comment, outcome.responder) == ("cancelled", "No longer needed.", None)


def test_an_accepted_answer_can_be_sent_again_after_the_deadline(app: LocalApp) -> None:
    event = ask(timeout_seconds=60)
    first = answer(event, idempotency_key="k").raise_for_status()
    app.clock.advance(3600)

    assert answer(event, idempotency_key="k").json() == first.json()


def test_another_answer_with_the_same_key_is_rejected(
    local_store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with running_app(local_store, tmp_path, environment={"FLYTE_HITL_IDENTITY_HEADER": "X-User"}) as signed_in:
        monkeypatch.setenv("FLYTE_HITL_ENDPOINT", signed_in.url)
        event = ask()
        answer(event, idempotency_key="k").raise_for_status()

        for changes in ({"value": "false"}, {"comment": "Really?"}, {"responder": "Bob"}):
            outcome = parse_problem(answer(event, idempotency_key="k", **changes), 409)["outcome"]
            assert (outcome["value"], outcome["comment"], outcome["responder"]) == (True, "", "Ada")


def test_ids_and_links_are_only_valid_in_their_own_store(app: LocalApp) -> None:
    with local_app(f"{app.store}-other") as other:
        ours, theirs = app.link(app.ask()), other.link(other.ask())

        assert httpx.get(ours.at(other.endpoint).url, timeout=60).status_code == 404
        assert httpx.get(theirs.url.replace(theirs.token, ours.token), timeout=60).status_code == 403


def test_a_running_app_notices_that_the_store_was_emptied(app: LocalApp) -> None:
    def store_id(of: LocalApp) -> object:
        return httpx.get(f"{of.endpoint}/ready", timeout=60).json()["store"]

    before = store_id(app)
    shutil.rmtree(app.store)

    with local_app(app.store) as new:
        assert store_id(new) == store_id(app) != before


def test_links_keep_working_if_the_store_is_unmounted_during_a_readiness_check(app: LocalApp) -> None:
    link, away = app.ask(), Path(f"{app.store}-away")
    assert httpx.get(link.form_url, timeout=60).status_code == 200
    Path(app.store).rename(away)
    status = httpx.get(f"{app.endpoint}/ready", timeout=60).status_code
    shutil.rmtree(app.store, ignore_errors=True)
    away.rename(app.store)

    assert (status, httpx.get(link.form_url, timeout=60).status_code) == (503, 200)


@pytest.mark.asyncio
async def test_only_one_of_the_questions_asked_at_once_with_a_key_stays_open() -> None:
    events = await asyncio.gather(*(hitl.new_event.aio("q", int, prompt=each, idempotency_key="k") for each in "ABC"))

    assert sorted([await event.status.aio() for event in events]) == ["pending", "replaced", "replaced"]


@pytest.mark.asyncio
async def test_a_question_that_is_slow_to_prepare_keeps_its_place(attempt: Attempt) -> None:
    is_second_asked = threading.Event()

    async def first() -> hitl.Event[Any]:
        return await hitl.new_review.aio(["a"], "First", bool, initial=lambda _: is_second_asked.wait(60))

    with attempt():
        is_second_asked.set()
        earlier = await first()  # The task is killed before it asks the second one.
    with attempt():
        is_second_asked.clear()
        again = asyncio.create_task(first())
        await asyncio.create_task(hitl.new_review.aio(["b"], "Second", bool))
        is_second_asked.set()
        assert (await again).request_id == earlier.request_id


def test_a_review_that_is_asked_again_keeps_its_decisions(attempt: Attempt, app: LocalApp) -> None:
    with attempt():
        first = hitl.new_review(["a", "b"], "A", int)
    access = {"request_id": first.request_id, "response_path": first.response_path}
    httpx.post(
        f"{app.endpoint}/review/progress", json={**access, "decisions": [{"items": [1], "value": 7}]}, timeout=60
    )

    for prompt, decided in (("B", {}), ("A", {"1": "7"})):
        with attempt():
            link = hitl.new_review(["a", "b"], prompt, int).form_url
        progress = httpx.get(link.replace("/form/", "/review/").replace("?", "/progress?"), timeout=60)
        assert progress.json()["decided"] == decided
    assert first.status() == "replaced"


WITH_SETS = """
import dataclasses, typing, pandas, pydantic
import flyteplugins.hitl as hitl

tags = frozenset("abcdefgh")

@dataclasses.dataclass(frozen=True)
class Part:
    tags: frozenset[str]

class Document(pydantic.BaseModel):
    parts: set[Part] | int = pydantic.Field(serialization_alias="Parts")
    more: typing.Any = {"tags": tags}

document = Document(parts={Part(tags), Part(tags - {"a"})}, more=[({1, None, *tags},)])
frame = pandas.DataFrame({"count": 1, "cell": [document, object()]}, index=[tags, tags])
for event in (
    hitl.new_event("show", bool, show=[document, frame, hitl.show.Diff(tags, 1)], idempotency_key="show"),
    hitl.new_event("model", Document, initial=document, on_timeout=document, idempotency_key="model"),
    hitl.new_event("frame", pandas.DataFrame, initial=frame, idempotency_key="frame"),
    hitl.new_review([document], key=lambda item: tags, idempotency_key="review"),
):
    print("asked", event.name, event.request_id)
"""


@pytest.mark.slow
def test_sets_and_memory_addresses_do_not_change_a_question() -> None:
    def asked(seed: str) -> list[str]:
        command = [sys.executable, "-W", "error::UserWarning", "-c", WITH_SETS]
        output = subprocess.check_output(command, env={**os.environ, "PYTHONHASHSEED": seed}, text=True)
        return [line for line in output.splitlines() if line.startswith("asked")]

    assert asked("1") == asked("2") != []


@pytest.mark.parametrize("content", [b"text", b"\0\xff"])
def test_the_random_name_of_a_flyte_file_does_not_change_a_question(
    attempt: Attempt, content: bytes, tmp_path: Path
) -> None:
    request_ids = set()
    for _ in range(2):
        with attempt():
            file: File[Any] = File(path=str(tmp_path / uuid.uuid4().hex))  # As `File.new_remote()` names it.
            Path(file.path).write_bytes(content)
            request_ids.add(ask(show=file).request_id)
    assert len(request_ids) == 1


@pytest.mark.parametrize(
    "options",
    [
        lambda metrics: {"data_type": bool, "show": {"metrics": metrics}},
        lambda metrics: {"data_type": Literal.__getitem__(tuple(metrics))},
        lambda metrics: {"data_type": GenericAlias(list, Literal.__getitem__(tuple(metrics)))},
    ],
    ids=["show", "choose", "choose_several"],
)
def test_the_order_of_a_dict_does_not_make_a_new_question(attempt: Attempt, options: Callable[..., Any]) -> None:
    def request_id(**metrics: float) -> str:
        with attempt():
            return hitl.new_event("publish", **options(metrics)).request_id

    assert request_id(recall=0.7, f1=0.8) == request_id(f1=0.8, recall=0.7) != request_id(f2=0.8, recall=0.7)


@pytest.mark.parametrize("people", [("json://127.0.0.1:1/ana", "json://127.0.0.1:1/bob"), (None, ())])
def test_a_restart_does_not_swap_identical_questions_for_different_people(attempt: Attempt, people: Any) -> None:
    def ask_each(*addresses: Any) -> dict[Any, hitl.Event[Any]]:
        with attempt():
            return {each: ask("Pay?", notify=each) for each in addresses}

    before, after = ask_each(*people), ask_each(*reversed(people))

    for person, event in after.items():
        assert (event.request_id, event.status()) == (before[person].request_id, "pending")
        event.cancel()


def test_rotating_a_secret_address_keeps_the_question(attempt: Attempt, monkeypatch: pytest.MonkeyPatch) -> None:
    def ask_at(path: str) -> hitl.Event[Any]:
        monkeypatch.setenv("FINANCE", f"json://127.0.0.1:1/{path}")
        with attempt():
            return ask("Pay?", notify=flyte.Secret("finance", as_env_var="FINANCE"))

    old, new = ask_at("old"), ask_at("new")

    assert old.request_id == new.request_id
    new.cancel()


@pytest.mark.parametrize(("manager", "leads_on"), [("ana", True), ("bob", False)])
def test_a_link_does_not_lead_to_a_question_for_someone_else(attempt: Attempt, manager: str, leads_on: bool) -> None:
    with attempt():
        old = ask("Raise Carl's salary?", notify="json://127.0.0.1:1/ana")
    with attempt():
        new = ask("Raise Dora's salary?", notify=f"json://127.0.0.1:1/{manager}")

    assert (new.request_id in httpx.get(old.form_url, timeout=60).text) == leads_on
    new.cancel()
