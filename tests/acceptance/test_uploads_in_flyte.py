"""Uploaded files in Flyte tasks, and uploads that don't fit in memory."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest
from flyte.io import File

from tests.support.files import sample_bytes, upload_file
from tests.support.processes import peak_memory
from tests.support.scripts import SCRIPTS, running_script
from tests.support.sites import Site, running_site
from tests.support.stores import RunningStore

pytestmark = pytest.mark.slow

CONTENTS = (b"", b"1", sample_bytes(10_000_001))
LARGE_BYTES = 250_000_000
MEMORY_BYTES = 150_000_000
"""How much more memory the app may use while it receives a large file."""


def environment_of(kind: str, request: pytest.FixtureRequest) -> dict[str, str]:
    """Returns the variables for a store."""
    if kind == "local":
        return {}
    server: RunningStore = request.getfixturevalue("s3_server")
    flytes = {
        "FLYTE_AWS_ENDPOINT": server.environment["AWS_ENDPOINT_URL"],
        "FLYTE_AWS_ACCESS_KEY_ID": server.environment["AWS_ACCESS_KEY_ID"],
        "FLYTE_AWS_SECRET_ACCESS_KEY": server.environment["AWS_SECRET_ACCESS_KEY"],
    }
    return {**server.environment, **flytes, "FLYTE_HITL_STORE": server.fresh()}


@pytest.mark.parametrize("kind", ["local", "s3"])
def test_tasks_read_uploaded_files(kind: str, tmp_path: Path, request: pytest.FixtureRequest) -> None:
    with running_script(SCRIPTS / "uploaded.py", home=tmp_path, environment=environment_of(kind, request)) as script:
        link = script.link()
        address, credentials = f"{link.endpoint}/upload/{link.request_id}", {"token": link.token}
        ids = []
        for content in CONTENTS:
            reply = httpx.post(address, params={**credentials, "name": "../rows.csv"}, content=content, timeout=60)
            assert reply.status_code == 201, reply.text
            ids.append(reply.json()["upload"])
        body = {"request_id": link.request_id, **credentials, "value": ids}
        assert httpx.post(f"{link.endpoint}/submit/json", json=body, timeout=20).status_code == 200
        script.wait_for_success()
        digests = [hashlib.sha256(content).hexdigest() for content in CONTENTS]
        assert [line for line in script.lines if line[:64] in digests] == [" ".join([each] * 3) for each in digests]


@pytest.fixture
def site(local_store: str, tmp_path: Path) -> Iterator[Site]:
    with running_site(local_store, tmp_path) as running:
        yield running


def large() -> Iterator[bytes]:
    block = sample_bytes(1_000_000)
    for _ in range(LARGE_BYTES // len(block)):
        yield block


@pytest.mark.parametrize("way", ["raw", "form"])
def test_large_uploads_use_little_memory(way: str, site: Site, tmp_path: Path) -> None:
    expected = hashlib.sha256()
    for block in large():
        expected.update(block)
    link = site.ask(File)
    query: dict[str, Any] = {"token": link.token, "request_id": link.request_id}
    # The first request imports modules.
    httpx.post(f"{site.url}/upload/{link.request_id}", params=query, content=b"x").raise_for_status()
    before = peak_memory(site.pid)
    if way == "raw":
        reply = upload_file(site, link, large())
        assert reply.json()["sha256"] == expected.hexdigest()
        upload_id = reply.json()["upload"]
        with site.client.stream("GET", f"/upload/{link.request_id}/{upload_id}", params=query) as download:
            received = hashlib.sha256()
            for chunk in download.iter_bytes():
                received.update(chunk)
        assert received.hexdigest() == expected.hexdigest()
    else:
        file = tmp_path / "large.bin"
        with file.open("wb") as opened:
            opened.writelines(large())
        with file.open("rb") as opened:
            reply = site.client.post("/submit", params=query, data=query, files={"value": ("large.bin", opened)})
        assert reply.status_code == 303
        outcome = site.outcome(link)
        assert outcome is not None
        assert isinstance(outcome.value, dict)
        assert outcome.value["sha256"] == expected.hexdigest()
    assert peak_memory(site.pid) - before < MEMORY_BYTES
