"""Credentials for a question: its token, its response path, or both."""

from __future__ import annotations

import pytest

from flyteplugins.hitl._events.links import Credentials, FormLink, Links
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.records import Request
from flyteplugins.hitl.errors import AccessDenied
from tests.unit.questions import create_request


def credentials(request: Request, links: Links, *, token: bool | None, path: bool | None) -> Credentials:
    """Credentials whose parts are right, wrong, or missing."""
    tokens = {True: links.token(request.request_id), False: "wrong", None: None}
    paths = {True: request.response_path, False: "responses/wrong.json", None: None}
    return Credentials(token=tokens[token], response_path=paths[path])


@pytest.mark.asyncio
@pytest.mark.parametrize(("token", "path"), [(True, None), (None, True), (True, True)])
async def test_one_right_part_is_enough(service: Service, token: bool | None, path: bool | None) -> None:
    request, links = await create_request(service), await service.links()
    credentials(request, links, token=token, path=path).check(request.request_id, links)


@pytest.mark.asyncio
@pytest.mark.parametrize(("token", "path"), [(None, None), (False, None), (False, True), (True, False)])
async def test_a_wrong_part_is_denied(service: Service, token: bool | None, path: bool | None) -> None:
    request, links = await create_request(service), await service.links()
    with pytest.raises(AccessDenied):
        credentials(request, links, token=token, path=path).check(request.request_id, links)


@pytest.mark.asyncio
async def test_repr_does_not_contain_secrets(service: Service) -> None:
    request = await create_request(service)
    shown = repr(Credentials(token="the-token", response_path=request.response_path))
    shown += repr(FormLink(request=request, endpoint="http://h", token="the-token"))
    assert "the-token" not in shown
    assert request.response_path.partition(".")[2] not in shown
