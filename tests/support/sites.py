"""Stores with questions in them, and apps that show them.

An `Asker` has only a store. A `LocalApp` runs in a thread and has a clock that tests can move. A `Site` runs in a
process, like a deployed app. Questions are asked through the public API. Private modules are only needed for the clock,
for answers with any responder's name, and for keys. Never return their objects to a test.
"""

from __future__ import annotations

import asyncio
import os
import tempfile
import time
import uuid
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime, timezone
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import httpx
import pytest
from flyte.models import ActionID
from pydantic import BaseModel

import flyteplugins.hitl as hitl
from flyteplugins.hitl._core.settings import Settings
from flyteplugins.hitl._events.answers import Submission
from flyteplugins.hitl._events.links import ALL_RUNS, Credentials
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._forms.field_type import FormEntries
from flyteplugins.hitl._forms.validation import ROOT
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.app.embedded import EmbeddedApp
from flyteplugins.hitl.testing import Clock
from tests.support.apps import RunningApp, running_app
from tests.support.proxies import FaultProxy
from tests.support.records import change_question, read_record, request_path, write_record
from tests.support.scripts import Link
from tests.support.stores import object_versions, open_store
from tests.support.task_contexts import entered, task_context

if TYPE_CHECKING:
    from playwright.sync_api import Page

T = TypeVar("T")

_TASK_OUTPUTS = tempfile.TemporaryDirectory(prefix="hitl-", ignore_cleanup_errors=True)


def run(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in a new thread, because Playwright runs an event loop in the thread of the test."""
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, work).result()


class Question:
    """An event that a task has created, and doesn't wait for yet."""

    def __init__(self, event: hitl.Event[Any], run_name: str) -> None:
        self.event = event
        self.run_name = run_name
        self.request_id = event.request_id
        self.response_path = event.response_path
        self.deadline = event.deadline
        self.form_url = event.form_url
        self.token = Link(event.form_url).token

    def wait(self) -> Any:
        """Returns what the workflow gets."""
        return run(asyncio.wait_for(self.event.wait.aio(), 60))

    def response(self) -> hitl.Outcome[Any]:
        return run(asyncio.wait_for(self.event.response.aio(), 60))

    def cancel(self, reason: str = "") -> None:
        run(self.event.cancel.aio(reason))


class StoredOutcome(BaseModel):
    """A response, as `docs/reference/records.md` describes it."""

    status: str
    value: Any
    responder: str | None
    channel: hitl.Channel
    comment: str
    responded_at: datetime


class Asker:
    """Asks questions in a store. It keeps using the credentials that the environment has now."""

    def __init__(self, store: str, endpoint: str = "https://hitl.example.org", clock: Clock | None = None) -> None:
        self.store = store
        self.endpoint = endpoint
        self._credentials = {name: value for name, value in os.environ.items() if name.startswith("AWS_")}
        self._objects = open_store(store)
        self._service = Service(Store.at(store), clock=clock)

    def ask(self, data_type: Any = bool, **options: Any) -> Question:
        """Calls `hitl.new_event` in a new attempt of a task. So asking the same again returns the same question.

        Args:
            data_type: The type of the answer.
            options: Those of `new_event`, and also `max_characters`, the `run_name`, or Flyte's whole `action`, and
                `is_validated` for a `validate` function that accepts everything.
        """
        return self._create(hitl.new_event.aio, data_type=data_type, **{"prompt": "Approve?", **options})

    def review(self, items: Sequence[Any], data_type: Any = bool, **options: Any) -> Question:
        """Does the same with `hitl.new_review`."""
        return self._create(
            hitl.new_review.aio, items=items, data_type=data_type, **{"prompt": "Is it good?", **options}
        )

    def _create(self, create: Callable[..., Any], **options: Any) -> Question:
        run_name = options.pop("run_name", "r")
        if options.pop("is_validated", False):
            options["validate"] = lambda value: None
        action = options.pop("action", ActionID(org="o", project="p", domain="d", run_name=run_name, name="a0"))
        # Unlike a local task, one on a cluster doesn't use the terminal or close its questions when the process ends.
        task = task_context(Path(_TASK_OUTPUTS.name), mode="remote", action=action, output_path=_TASK_OUTPUTS.name)
        settings = {
            "FLYTE_HITL_STORE": self.store,
            "FLYTE_HITL_ENDPOINT": self.endpoint,
            "FLYTE_HITL_CHECK_ENDPOINT": "false",
            "FLYTE_HITL_MAX_CHARACTERS": str(options.pop("max_characters", 1000)),
            "FLYTE_HITL_FSYNC": "false",
        }

        async def attempt() -> Question:
            with entered(task):
                return Question(await create(**{"name": "review", "timeout_seconds": 3600, **options}), action.run_name)

        with pytest.MonkeyPatch.context() as monkeypatch:
            for name, value in (self._credentials | settings).items():
                monkeypatch.setenv(name, value)
            return run(attempt())

    def answer(self, question: Question, value: object, *, responder: str = "Ada", comment: str = "") -> None:
        """Answers as another person, without an app: text as if by form, and everything else as if by JSON."""
        submission = Submission(
            value=FormEntries([(ROOT, value)]) if isinstance(value, str) else value,
            channel=hitl.Channel.FORM if isinstance(value, str) else hitl.Channel.JSON,
            responder=responder,
            comment=comment,
        )
        request = run(self._service.request(question.request_id))
        run(self._service.answer(request, Credentials(token=question.token), submission))

    def record_verdict(self, question: Question, number: int, *errors: tuple[str, str]) -> None:
        """Stores the verdict on an answer, but no outcome. Each error has a field and a reason."""
        request_id = question.request_id
        write_record(
            self.store,
            f"verdicts/{request_id[:10]}/{request_id[10:]}.{number}.json",
            request_id=request_id,
            accepted=not errors,
            errors=[{"field": field, "reason": reason} for field, reason in errors],
            checked_at=datetime.now(timezone.utc).isoformat(),
        )

    def record(self, question: Question) -> Any:
        """Returns the stored request, as JSON."""
        return read_record(self.store, request_path(question.request_id))

    def outcome(self, question: Question) -> StoredOutcome | None:
        try:
            return StoredOutcome.model_validate_json(bytes(self._objects.get(question.response_path).bytes()))
        except FileNotFoundError:
            return None

    def is_open(self, question: Question) -> bool:
        return self.outcome(question) is None

    def value(self, question: Question) -> Any:
        """Returns the stored answer, as JSON."""
        outcome = self.outcome(question)
        assert outcome is not None, "The question is open."
        assert outcome.status == "completed"
        return outcome.value

    def decisions(self, question: Question) -> dict[int, Any]:
        """Returns the stored decisions of a review so far, by item."""
        decided: dict[int, Any] = {}
        batches = self._objects.list_with_delimiter(f"progress/{question.request_id}")["objects"]
        for path in sorted(each["path"] for each in batches):
            batch = read_record(self.store, path)
            decided = {item: value for item, value in decided.items() if item not in batch["withdrawn"]}
            decided |= {int(item): value for item, value in batch["decided"].items()}
        return decided

    def end_run(self, question: Question) -> None:
        """Closes a question as Ctrl-C does."""
        run(self._service.end(run(self._service.request(question.request_id))))

    def inbox_key(self, question: Question | None = None) -> str:
        """Returns the key to the inbox of a question's run, or of the whole store."""
        scope = ALL_RUNS if question is None else run(self._service.request(question.request_id)).origin.run_id()
        return run(self._service.links()).inbox_key(scope)


class LocalApp(Asker):
    """An app in a thread, with settings as for `hitl.configure`.

    Attributes:
        clock: The app's clock. It stops at the time of the latest question, until a test moves it.
    """

    def __init__(self, store: str, **settings: Any) -> None:
        self.clock = Clock()
        super().__init__(store, clock=self.clock)
        self._settings = Settings(**settings)
        self.port = 0
        self.restart()

    def _create(self, create: Callable[..., Any], **options: Any) -> Question:
        question = super()._create(create, **options)
        self.clock.advance_to(datetime.fromisoformat(self.record(question)["created_at"].replace("Z", "+00:00")))
        return question

    def link(self, question: Question) -> Link:
        return Link(question.form_url).at(self.endpoint)

    def open(self, page: Page, question: Question) -> None:
        """Opens the page of a question."""
        page.goto(self.link(question).url)

    def stop(self) -> None:
        self._app.stop()

    def restart(self) -> None:
        """Starts the app, on the same port as before."""
        self._app = EmbeddedApp(self._service, self._settings, self.port)
        self._app.start()
        self.endpoint, self.port = self._app.endpoint, self._app.port

    def restart_behind_tunnel(self) -> None:
        """Like `restart`, but the app can't see the browser's connections, as behind `ssh -L`."""
        with pytest.MonkeyPatch.context() as monkeypatch:
            monkeypatch.setattr("flyteplugins.hitl.app.ports._has_suspect_clients", lambda *_, **__: False)
            self.restart()


@contextmanager
def local_app(store: str, **settings: Any) -> Iterator[LocalApp]:
    """Runs an app in a thread until the block ends."""
    app = LocalApp(store, **settings)
    try:
        yield app
    finally:
        with pytest.MonkeyPatch.context() as monkeypatch:  # Saves a second in each browser test.
            monkeypatch.setattr("flyteplugins.hitl.app.state._LINGER_SECONDS", 0)
            app.stop()


class Site(Asker):
    """An app in a process. Tests share it, so each question is in a new run by default.

    Attributes:
        url: The URL of the app.
        log: The file with the output of the app.
        pid: The ID of its process.
        client: Sends requests to the app, and doesn't follow redirects.
    """

    def __init__(self, app: RunningApp, client: httpx.Client) -> None:
        super().__init__(app.store, app.url)
        self.url = app.url
        self.log = app.log
        assert app.process.pid is not None
        self.pid = app.process.pid
        self.client = client

    def _create(self, create: Callable[..., Any], **options: Any) -> Question:
        return super()._create(create, **{"run_name": uuid.uuid4().hex, **options})

    def send_form(self, link: Question, value: object, **fields: Any) -> httpx.Response:
        """Submits the form. `None` removes a field."""
        return self.client.post("/submit", data=self._body(link, **{"token": link.token, "value": value, **fields}))

    def send_json(self, link: Question, value: object, **fields: Any) -> httpx.Response:
        """Submits JSON. `None` removes a field."""
        path = link.response_path
        return self.client.post(
            "/submit/json", json=self._body(link, **{"response_path": path, "value": value, **fields})
        )

    def _body(self, link: Question, **fields: Any) -> dict[str, Any]:
        body = {"request_id": link.request_id, **fields}
        return {name: content for name, content in body.items() if content is not None}


@contextmanager
def running_site(store: str, folder: Path, *, environment: Mapping[str, str] | None = None) -> Iterator[Site]:
    """Runs an app in a process until the block ends. Sets up the store with the current environment variables."""
    # uvicorn closes the connection after an unexpected error, so don't reuse connections.
    limits = httpx.Limits(max_keepalive_connections=0)
    with (
        running_app(store, folder, environment=environment) as app,
        httpx.Client(base_url=app.url, timeout=120, limits=limits) as client,
    ):
        yield Site(app, client)


MAX_BODY_BYTES = 100_000
"""The limit of the app that the integration tests share."""

UNKNOWN_ID = "a" * 26

ALWAYS = 100_000
"""How often a fault occurs if it should never end."""


@dataclass(frozen=True)
class FaultySite:
    """An app that uses its store through a fault proxy. Tests use the store directly."""

    site: Site
    proxy: FaultProxy


def snapshot(site: Site) -> dict[str, bytes | str | None]:
    """Returns the state of the store, to check that nothing changes."""
    # The app may still be testing its store.
    site.client.get("/ready")
    return object_versions(site.store)


def expired_question(site: Site, data_type: Any = bool, **details: Any) -> Question:
    """Asks a question whose deadline has passed, but which is still open in the store."""
    link = site.ask(data_type, timeout_seconds=0.05, **details)
    time.sleep(0.06)
    return link


def malformed_question(site: Site) -> Question:
    """Asks a question with an invalid JSON Schema, which causes an unexpected error in the app."""
    link = site.ask()
    change_question(site.store, link.request_id, answer_schema={"type": "string", "minLength": "x"})
    return link


def all_urls(site: Site, links: list[Question]) -> list[str]:
    """Returns every documented URL for each link, and a few others."""
    paths = [*site.client.get("/openapi.json").json()["paths"], "/openapi.json", "/static/app.js", "/nowhere"]
    return [path.replace("{request_id}", link.request_id) for path in paths for link in links]


def one_reply_per_status(site: Site) -> dict[int, httpx.Response]:
    """Returns a reply with each status that the app uses while its store is available."""
    link, closed, late = site.ask(int), site.ask(str), expired_question(site)
    site.answer(closed, "text")
    replies = [
        site.client.get("/"),
        site.client.get(link.form_url),
        site.client.get("/static/app.css"),
        site.client.post("/submit", content=b"x"),
        site.send_form(link, "1", token="x"),
        site.client.get("/nowhere"),
        site.client.get("/submit"),
        site.send_form(closed, "text"),
        site.send_form(late, "true"),
        site.client.post("/submit/json", content=b"x" * (MAX_BODY_BYTES + 1)),
        site.send_form(link, "no number"),
        site.client.get(malformed_question(site).form_url),
        site.send_form(link, "1"),
    ]
    return {reply.status_code: reply for reply in replies}


def throttle_all_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    """Treats each validated question as if it had already had many answers."""
    monkeypatch.setattr("flyteplugins.hitl._events.answers.UNTHROTTLED_ANSWERS", 0)
