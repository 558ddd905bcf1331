"""Apps with direct access to their stores.

A `LocalApp` runs in a thread and has a clock that tests can move. A `Site` runs in a process, like a deployed app.
"""

from __future__ import annotations

import asyncio
import time
import uuid
from collections.abc import Callable, Coroutine, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import datetime, timezone
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import httpx

from flyteplugins.hitl._events.history import request_path
from flyteplugins.hitl._events.links import FormLink
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._forms.spec import spec_for
from flyteplugins.hitl._settings import Settings
from flyteplugins.hitl._storage.records import Origin, Question, Request, Response
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.app.embedded import EmbeddedApp
from tests.support.apps import running_app
from tests.support.proxies import FaultProxy
from tests.support.questions import FakeClock, answer_request, create_request, question
from tests.support.scripts import Link
from tests.support.stores import object_versions, open_store

if TYPE_CHECKING:
    from playwright.sync_api import Page

T = TypeVar("T")


def run(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in a new thread, because Playwright runs an event loop in the thread of the test."""
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, work).result()


class Asker:
    """Asks questions in a store, as a workflow does."""

    def __init__(self, store: str, service: Service | None = None) -> None:
        self.store = store
        self.service = service or Service(Store.at(store))

    def ask(self, data_type: Any = bool, **details: Any) -> Request:
        """Creates a question. If the same question already exists, returns that one."""
        options = {name: details.pop(name) for name in ("timeout_seconds", "origin", "turn") if name in details}
        return self.put(question(data_type, **details), **options)

    def put(self, content: Question, **options: Any) -> Request:
        """Creates a question from its record."""
        return run(create_request(self.service, content, **options))

    def answer(self, request: Request, value: object, **submission: Any) -> Response:
        return run(answer_request(self.service, request, value, **{"responder": "Ada", **submission}))

    def outcome(self, request: Request) -> Response | None:
        return run(self.service.response(request))

    def is_open(self, request: Request) -> bool:
        return self.outcome(request) is None

    def value(self, request: Request, data_type: Any = None) -> Any:
        """Returns the answer: as JSON, or with a type as the workflow gets it."""
        response = self.outcome(request)
        assert response is not None, "The question is open."
        assert response.status == "completed"
        if data_type is None:
            return response.value
        return spec_for(data_type, max_characters=1000).from_json(run(self.service.value(request, response)))


class LocalApp(Asker):
    """An app in a thread."""

    def __init__(self, store: str, kind: Callable[..., Service] = Service, settings: Settings | None = None) -> None:
        self.clock = FakeClock(datetime.now(timezone.utc))
        super().__init__(store, kind(Store.at(store), clock=self.clock))
        self._settings = settings or Settings()
        self._app = EmbeddedApp(self.service, self._settings)
        self._app.start()

    @property
    def endpoint(self) -> str:
        return self._app.endpoint

    @property
    def port(self) -> int:
        return self._app.port

    def link(self, request: Request) -> Link:
        token = run(self.service.links()).token(request.request_id)
        return Link(FormLink(request=request, endpoint=self.endpoint, token=token).form_url)

    def open(self, page: Page, request: Request) -> None:
        """Opens the page of a question."""
        page.goto(self.link(request).url)

    def stop(self) -> None:
        self._app.stop()

    def restart(self) -> None:
        """Restarts the app on the same port."""
        self._app = EmbeddedApp(self.service, self._settings, self.port)
        self._app.start()


@contextmanager
def local_app(
    store: str, kind: Callable[..., Service] = Service, settings: Settings | None = None, **configured: Any
) -> Iterator[LocalApp]:
    """Runs an app in a thread until the block ends."""
    app = LocalApp(store, kind, settings or Settings(**configured))
    try:
        yield app
    finally:
        app.stop()


@dataclass(frozen=True, kw_only=True)
class Site:
    """An app in a process.

    Attributes:
        url: The URL of the app.
        store: The URL of the store.
        service: Accesses the store directly.
        log: The file with the output of the app.
        client: Sends requests to the app, and doesn't follow redirects.
    """

    url: str
    store: str
    service: Service
    log: Path
    pid: int | None = None
    client: httpx.Client = field(repr=False)

    def ask(self, content: Question | None = None, **details: Any) -> FormLink:
        """Asks a question in a new run."""
        origin = Origin(organization="o", project="p", domain="d", run=uuid.uuid4().hex, action="a0")
        return self.link(asyncio.run(create_request(self.service, content, origin=origin, **details)))

    def link(self, request: Request) -> FormLink:
        links = asyncio.run(self.service.links())
        return FormLink(request=request, endpoint=self.url, token=links.token(request.request_id))

    def answer(self, link: FormLink, value: object, **submission: Any) -> Response:
        """Answers a question without the app."""
        return asyncio.run(answer_request(self.service, link.request, value, **submission))

    def outcome(self, link: FormLink) -> Response | None:
        return asyncio.run(self.service.response(link.request))

    def send_form(self, link: FormLink, value: object, **fields: Any) -> httpx.Response:
        """Submits the form. `None` removes a field."""
        return self.client.post("/submit", data=self._body(link, **{"token": link.token, "value": value, **fields}))

    def send_json(self, link: FormLink, value: object, **fields: Any) -> httpx.Response:
        """Submits JSON. `None` removes a field."""
        path = link.request.response_path
        return self.client.post(
            "/submit/json", json=self._body(link, **{"response_path": path, "value": value, **fields})
        )

    def _body(self, link: FormLink, **fields: Any) -> dict[str, Any]:
        body = {"request_id": link.request.request_id, **fields}
        return {name: content for name, content in body.items() if content is not None}


@contextmanager
def running_site(
    store: str, folder: Path, *, environment: Mapping[str, str] | None = None, service: Service | None = None
) -> Iterator[Site]:
    """Runs an app in a process until the block ends. Sets up the store with the current environment variables."""
    # uvicorn closes the connection after an unexpected error, so don't reuse connections.
    limits = httpx.Limits(max_keepalive_connections=0)
    with (
        running_app(store, folder, environment=environment) as app,
        httpx.Client(base_url=app.url, timeout=30, limits=limits) as client,
    ):
        yield Site(
            url=app.url,
            store=store,
            service=service or Service(Store.at(store)),
            log=app.log,
            pid=app.process.pid,
            client=client,
        )


MAX_BODY_BYTES = 100_000
"""The limit of the app that the integration tests share."""

UNKNOWN_ID = "a" * 26

ALWAYS = 100_000
"""How often a fault occurs if it should never end."""


@dataclass(frozen=True)
class FaultySite:
    """An app that uses its store through a fault proxy. `site.service` uses the store directly."""

    site: Site
    proxy: FaultProxy


def snapshot(site: Site) -> dict[str, bytes | str | None]:
    """Returns the state of the store, to check that nothing changes."""
    # The app may still be testing its store.
    site.client.get("/ready")
    return object_versions(site.store)


def expired_question(site: Site, **details: Any) -> FormLink:
    """Asks a question whose deadline has passed, but which is still open in the store."""
    link = site.ask(timeout_seconds=0.05, **details)
    time.sleep(0.06)
    return link


def malformed_question(site: Site) -> FormLink:
    """Asks a question with an invalid JSON Schema, which causes an unexpected error in the app."""
    link = site.ask()
    schema = {"type": "string", "minLength": "x"}
    content = link.request.question.model_copy(update={"answer_schema": schema})
    request = link.request.model_copy(update={"question": content})
    open_store(site.store).put(request_path(request.request_id), request.to_bytes())
    return link


def all_urls(site: Site, links: list[FormLink]) -> list[str]:
    """Returns every documented URL for each link, and a few others."""
    paths = [*site.client.get("/openapi.json").json()["paths"], "/openapi.json", "/static/app.js", "/nowhere"]
    return [path.replace("{request_id}", link.request.request_id) for path in paths for link in links]


def one_reply_per_status(site: Site) -> dict[int, httpx.Response]:
    """Returns a reply with each status that the app uses while its store is available."""
    link, closed, late = site.ask(question(int)), site.ask(question(str)), expired_question(site)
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
