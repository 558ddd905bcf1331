"""Tasks on a simulated cluster, which runs processes instead of pods."""

from __future__ import annotations

import html
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from tests.support.cluster import ROLE, Cluster
from tests.support.flyte_backend import flyte_backend
from tests.support.fork_server import run_python
from tests.support.processes import server_process
from tests.support.scripts import SCRIPTS, Link, clean_environment
from tests.support.stores import RunningStore, read_objects, use_env

pytestmark = pytest.mark.slow

GIT = (
    ["init", "-q"],
    ["remote", "add", "origin", "https://github.com/acme/flows.git"],
    ["-c", "user.name=A", "-c", "user.email=a@example.org", "commit", "-q", "--allow-empty", "-m", "A commit"],
)
"""Creates a Git repository, whose URL Flyte would add to the definition."""


@pytest.fixture
def cluster(s3_server: RunningStore, tmp_path: Path) -> Iterator[Cluster]:
    with flyte_backend() as backend:
        made = Cluster(backend, s3_server, tmp_path)
        yield made
        made.stop()


def test_a_task_starts_the_app_and_its_retry_finds_the_question(cluster: Cluster, s3_server: RunningStore) -> None:
    with cluster.attempt(1) as first:
        link = first.link()
        first.kill()

    with cluster.attempt(2) as second:
        assert second.link() == link
        answer = {"request_id": link.request_id, "token": link.token, "value": "true"}
        reply = httpx.post(f"{link.endpoint}/submit/json", json=answer, timeout=20)
        assert reply.status_code == 200
        second.wait_for_success()
        assert second.lines[-1] == "answer True"

    assert [call.partition(" ")[0] for call in cluster.backend.changes] == ["create"]
    assert cluster.sent["FLYTE_HITL_STORE"] == f"{s3_server.url}/hitl"
    assert not set(ROLE) & set(cluster.sent)
    assert not {s3_server.environment[name] for name in ROLE} & set(cluster.sent.values())


def test_the_report_of_a_task_links_to_the_form(cluster: Cluster, s3_server: RunningStore) -> None:
    """Flyte's own entry point runs the task, as in a pod."""

    def link_in_report(number: int) -> Link | None:
        with use_env(s3_server.environment):
            report = read_objects(cluster.outputs(number)).get("report.html", b"").decode()
        found = re.search(r'class="open" href="([^"]+)"', report)
        return None if found is None else Link(html.unescape(found[1]))

    with cluster.pod(1, "task_in_a_pod") as first:
        link = first.wait_for(lambda: link_in_report(1), "link in the report")
        first.kill()

    with cluster.pod(2, "task_in_a_pod") as second:
        assert second.wait_for(lambda: link_in_report(2), "link in the report") == link
        answer = {"request_id": link.request_id, "token": link.token, "value": "true"}
        assert httpx.post(f"{link.endpoint}/submit/json", json=answer, timeout=20).status_code == 200
        second.wait_for_success()
        assert "answer True" in second.lines

    with use_env(s3_server.environment):
        assert {*read_objects(cluster.outputs(2))} == {"outputs.pb", "report.html"}
    assert link_in_report(2) is None, "the report still asks"


def test_the_log_of_a_task_has_a_command_instead_of_the_link(
    cluster: Cluster, s3_server: RunningStore, tmp_path: Path
) -> None:
    with cluster.attempt(1) as attempt:
        link = attempt.link()
        told = [line for line in attempt.lines if "is waiting for an answer" in line]
        (command,) = [line.partition(": flyte hitl ")[2] for line in told]
        environment = clean_environment(tmp_path) | s3_server.environment
        done = run_python("-m", "flyteplugins.hitl.cli", *shlex.split(command), environment=environment)

    assert f"“deploy” (request {link.request_id}) is waiting for an answer until " in told[0]
    assert "tab “Human input”" in told[0]
    assert link.token not in attempt.all_output().replace(link.url, "")
    assert done.stdout.strip() == link.url, done.stderr


def test_the_app_definition_is_the_same_on_every_machine(s3_server: RunningStore, tmp_path: Path) -> None:
    """The order of variables, the folder, the hash seed and the Git repository don't matter."""
    variables = {"FLYTE_HITL_IDENTITY_HEADER": "X-User", "FLYTE_HITL_MAX_BODY_BYTES": "5", "AWS_REGION": "us-east-1"}
    task = {**s3_server.environment, "FLYTE_HITL_STORE": s3_server.fresh(), "RUN": "r"}
    sent = set()
    for number, order in enumerate([variables.items(), reversed(variables.items())]):
        home = tmp_path / str(number)
        home.mkdir()
        if number % 2:
            for words in GIT:
                subprocess.run(["git", *words], cwd=home, check=True)
        with (
            flyte_backend() as backend,
            server_process(
                [sys.executable, str(SCRIPTS / "on_a_cluster.py"), backend.url, s3_server.fresh(), "1"],
                ready=lambda: bool(backend.apps),
                log=tmp_path / "task.log",
                environment={**clean_environment(home), **task, **dict(order), "PYTHONHASHSEED": str(number)},
                folder=home,
                grace=0,
            ),
        ):
            sent |= {app.SerializeToString() for app in backend.apps.values()}

    assert len(sent) == 1
    assert b"X-User" in sent.pop()
