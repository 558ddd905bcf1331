"""P6: nothing that a client sends is used as a path, a type or an identity. All of that comes from the record."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from urllib.parse import unquote

import httpx
import pytest
from flyte.io import File

import flyteplugins.hitl as hitl
from tests.promises.events import POLL_SECONDS, link_to, send_json, status_of, unique
from tests.support.apps import RunningApp

pytestmark = pytest.mark.slow

Event = hitl.Event[int]


def ask() -> Event:
    return hitl.new_event(unique("paths"), data_type=int, prompt="How many hours?", poll_interval_seconds=POLL_SECONDS)


CREDENTIALS: dict[str, Callable[[Event, Event], dict[str, str]]] = {
    "none": lambda event, other: {},
    "empty": lambda event, other: {"response_path": "", "token": ""},
    "path of another question": lambda event, other: {"response_path": other.response_path},
    "token of another question": lambda event, other: {"token": link_to(other).token},
    "own path and foreign token": lambda event, other: {
        "response_path": event.response_path,
        "token": link_to(other).token,
    },
    "path without its random part": lambda event, other: {"response_path": f"responses/{event.request_id}.json"},
    "same path in other words": lambda event, other: {"response_path": f"./{event.response_path}"},
    "path from outside": lambda event, other: {"response_path": f"../store/{event.response_path}"},
    "path from the root": lambda event, other: {"response_path": "/etc/passwd"},
    "another store": lambda event, other: {"response_path": f"s3://other/{event.response_path}"},
}


@pytest.mark.parametrize("credentials", CREDENTIALS)
def test_only_the_recorded_path_or_the_token_gives_access(credentials: str, folder_site: RunningApp) -> None:
    event, other = ask(), ask()
    sent = CREDENTIALS[credentials](event, other)
    answer = {"request_id": event.request_id, "value": 1, **sent}

    replies = [
        httpx.post(event.api_url, json=answer, timeout=60),
        httpx.post(f"{event.endpoint}/submit", data=answer, timeout=60),
        httpx.get(f"{event.endpoint}/form/{event.request_id}", params=sent, timeout=60),
        httpx.get(f"{event.endpoint}/status/{event.request_id}", params=sent, timeout=60),
    ]
    assert [reply.status_code for reply in replies] == [403] * 4
    secrets = {event.prompt, event.response_path, link_to(event).token} - set(sent.values())
    assert not [secret for secret in secrets for reply in replies if secret in reply.text]
    assert [status_of(event), status_of(other)] == ["pending", "pending"]


def test_a_request_id_is_never_a_path(folder_site: RunningApp) -> None:
    event = ask()
    credentials = {"token": link_to(event).token}
    for request_id in (
        "%2e%2e",
        "..%2fkeys",
        "%2e%2e%2fkeys%2fsigning",
        "..%5ckeys",
        "%2fetc%2fpasswd",
        "%00",
        "%c3%a9",
    ):
        for address in ("form/{}", "status/{}", "attachment/{}/0", "upload/{}/0"):
            reply = httpx.get(f"{event.endpoint}/{address.format(request_id)}", params=credentials, timeout=60)
            assert reply.status_code == 404, (address, request_id, reply.text)
        answer = {"request_id": unquote(request_id), "value": 1, **credentials}
        assert httpx.post(event.api_url, json=answer, timeout=60).status_code == 404


def test_the_type_comes_from_the_record(folder_site: RunningApp) -> None:
    event = ask()
    assert send_json(event, "text", data_type="str").status_code == 422
    assert send_json(event, "7", data_type="int").status_code == 200
    assert event.wait() == 7


def test_a_client_cannot_say_who_it_is(folder_site: RunningApp) -> None:
    event, plain = ask(), ask()
    names = {"responder": "Ada", "channel": "cli", "identity": "Ada", "user": "Ada"}
    headers = {"X-Forwarded-User": "Ada", "X-Auth-Request-Email": "Ada", "Remote-User": "Ada", "From": "Ada"}
    body = {"request_id": event.request_id, "response_path": event.response_path, "value": 1}
    httpx.post(event.api_url, json=body | names, params=names, headers=headers, timeout=60).raise_for_status()
    send_json(plain, 1).raise_for_status()

    outcome, expected = event.response(), plain.response()
    assert (outcome.responder, outcome.channel) == (expected.responder, expected.channel)


def test_an_uploaded_file_is_named_by_its_id_only(folder_site: RunningApp, tmp_path: Path) -> None:
    secret = tmp_path / "secret.txt"
    secret.write_text("secret")
    event = hitl.new_event(unique("file"), data_type=File, poll_interval_seconds=POLL_SECONDS)
    other = hitl.new_event(unique("file"), data_type=File, poll_interval_seconds=POLL_SECONDS)
    credentials = {"token": link_to(other).token, "name": "../../other.txt"}
    foreign = httpx.post(
        f"{other.endpoint}/upload/{other.request_id}", params=credentials, content=b"other", timeout=60
    )
    upload_id = foreign.raise_for_status().json()["upload"]

    for path in (str(secret), f"file://{secret}", f"../../{secret}", upload_id, ""):
        for value in (path, {"upload": path}, {"path": path}, {"uri": path}):
            reply = send_json(event, value)
            assert reply.status_code in (404, 422), (value, reply.text)
    assert status_of(event) == "pending"

    send_json(other, upload_id).raise_for_status()
    file = other.wait()
    assert Path(folder_site.store) in Path(file.path.removeprefix("file://")).resolve().parents
