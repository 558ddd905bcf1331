"""The app does what its OpenAPI document says. Schemathesis sends it generated calls."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.sites import Site, running_site

pytestmark = pytest.mark.slow

SECONDS = 280


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("openapi")
    with running_site(str(folder / "store"), folder) as running:
        yield running


@pytest.fixture
def document(site: Site) -> dict[str, Any]:
    found = site.client.get("/openapi.json").json()
    assert isinstance(found, dict)
    return found


def run_schemathesis(document: dict[str, Any], site: Site, folder: Path, *options: str) -> None:
    """Runs schemathesis with a document, and fails if the app doesn't match it."""
    location = folder / "openapi.json"
    location.write_text(json.dumps(document))
    command = [sys.executable, "-m", "schemathesis.cli", "run", str(location), "--url", site.url, "--no-color"]
    command += ["--max-examples", "15", "--generation-deterministic"]
    command += ["--continue-on-failure", "--max-redirects", "0", *options]
    done = subprocess.run(
        command, cwd=folder, env={**os.environ}, capture_output=True, text=True, timeout=SECONDS, check=False
    )
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-2000:]


def test_app_matches_the_document(document: dict[str, Any], site: Site, tmp_path: Path) -> None:
    run_schemathesis(document, site, tmp_path)


def test_app_matches_the_document_when_answering_a_question(
    document: dict[str, Any], site: Site, tmp_path: Path
) -> None:
    link = site.ask(int)
    for name, value in (
        ("request_id", link.request_id),
        ("response_path", link.response_path),
        ("token", link.token),
    ):
        restrict(document, name, value)
    # Random calls rarely contain a valid answer.
    valid = {"request_id": link.request_id, "response_path": link.response_path, "token": link.token, "value": 7}
    document["paths"]["/submit/json"]["post"]["requestBody"]["content"]["application/json"]["example"] = valid
    # The document doesn't say which values a question accepts.
    options = ["--exclude-checks", "positive_data_acceptance", "--include-path-regex", "submit|status|form"]
    options += ["--phases", "examples,coverage,fuzzing"]
    run_schemathesis(document, site, tmp_path, *options)
    assert site.outcome(link) is not None, "no call answered the question"


def restrict(part: Any, name: str, value: str) -> None:
    """Restricts every field and parameter with this name to one value."""
    if isinstance(part, list):
        for each in part:
            restrict(each, name, value)
    if not isinstance(part, dict):
        return
    properties = part.get("properties", {})
    if name in properties and "value" in properties:
        properties[name] = {"type": "string", "enum": [value]}
        part["required"] = sorted({*part.get("required", ()), name})
    if part.get("name") == name and "schema" in part:
        part["schema"] = {"type": "string", "enum": [value]}
    for each in part.values():
        restrict(each, name, value)
