"""The app's replies to exceptions."""

from __future__ import annotations

import logging
from http import HTTPStatus

import httpx
import pytest
from starlette.requests import HTTPConnection
from starlette.requests import Request as HttpRequest
from starlette.responses import Response as HttpResponse
from starlette.routing import Route, Router

from flyteplugins.hitl.app import problems
from flyteplugins.hitl.app.rendering import markup
from flyteplugins.hitl.errors import BodyTooLarge, StoreUnavailable


async def fail(http_request: HttpRequest) -> HttpResponse:
    raise RuntimeError("the disk is on fire")


app = problems.ErrorsMiddleware(Router([Route("/broken", fail)]))


async def get(address: str) -> httpx.Response:
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://app") as client:
        return await client.get(address, headers={"Accept": "application/json"})


@pytest.mark.asyncio
async def test_unexpected_error_is_logged_without_variables(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.WARNING, "httpx")
    reply = await get("/broken?token=secret")

    assert reply.status_code == HTTPStatus.INTERNAL_SERVER_ERROR
    assert "fire" not in reply.text
    assert "GET /broken failed:" in caplog.text
    assert "RuntimeError: the disk is on fire" in caplog.text
    assert "secret" not in caplog.text
    # Services that collect logs would read local variables from the exception.
    assert not any(record.exc_info for record in caplog.records)


@pytest.mark.asyncio
async def test_error_page_that_fails_is_replaced_by_its_own_error(monkeypatch: pytest.MonkeyPatch) -> None:
    answer_error = problems.answer_error

    async def fail_first(http_request: HttpRequest, error: Exception) -> HttpResponse:
        if not isinstance(error, StoreUnavailable):
            raise StoreUnavailable("The store can't be reached.")
        return await answer_error(http_request, error)

    monkeypatch.setattr(problems, "answer_error", fail_first)

    reply = await get("/broken")

    assert reply.status_code == HTTPStatus.SERVICE_UNAVAILABLE
    assert reply.headers["retry-after"]


def test_a_page_has_a_size_limit() -> None:
    connection = HTTPConnection({"type": "http", "path": "/"})
    with pytest.raises(BodyTooLarge):
        markup(connection, "home.html", version='"' * 4_000_000)
    assert "3.0" in markup(connection, "home.html", version="3.0" * 20)
