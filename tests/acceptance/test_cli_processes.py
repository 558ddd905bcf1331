"""`flyte hitl` next to running scripts and apps."""

from __future__ import annotations

import getpass
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
import webbrowser
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest

from tests.support.cli import cli_environment, hitl, running_command, terminal_command
from tests.support.processes import free_port
from tests.support.proxies import Fault, fault_proxy, matching
from tests.support.scripts import SCRIPTS, RunningScript, running_script
from tests.support.sites import Asker
from tests.support.stores import RunningStore, use_env

pytestmark = pytest.mark.slow

ME = f"{getpass.getuser()} on this machine"
_SECONDS = 60.0


def only_open(home: Path, script: RunningScript) -> str:
    """Returns the ID of the only open question."""
    script.link()
    rows = script.wait_for(lambda: hitl("list", HOME=str(home)).rows, "question in the list")
    (row,) = rows
    return row[0]


def test_a_script_gets_an_answer_from_the_command_line(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "told.py", home=tmp_path) as script:
        request_id = only_open(tmp_path, script)
        link = hitl("link", request_id, HOME=str(tmp_path))
        page = httpx.get(link.lines[0], timeout=20)
        inboxes = [
            hitl("inbox", HOME=str(tmp_path)).lines[0],
            script.output.split("All questions of this run: ")[1].split()[0],
        ]
        listed = [request_id in httpx.get(url, timeout=20).text for url in inboxes]
        done = hitl("answer", request_id[:14], "40", HOME=str(tmp_path))
        script.wait_for_success()

    assert (done.code, link.code, page.status_code) == (0, 0, 200)
    assert script.lines[-1] == f"completed|cli|40|{ME}|"
    assert link.lines[0] == script.links[0].url
    assert listed == [True, True]


LATIN = """
import flyteplugins.hitl as hitl

event = hitl.new_event("żółw", data_type=bool, prompt="Żółw?", timeout_seconds=0.1, on_timeout=True)
print(event.wait())
"""


def test_other_encodings_than_utf_8(tmp_path: Path) -> None:
    """Some machines use Latin-1, and so do pipes on Windows."""
    script = tmp_path / "latin.py"
    script.write_text(LATIN, encoding="utf-8")
    variables = cli_environment(HOME=str(tmp_path), PYTHONIOENCODING="latin-1")

    def output_of(*command: str | Path) -> str:
        # Python chooses the encoding when it starts.
        done = subprocess.run([sys.executable, *command], env=variables, capture_output=True, timeout=_SECONDS)
        assert done.returncode == 0, done.stderr
        return done.stdout.decode("latin-1")

    asked = output_of(script)
    request_id = re.findall(r"/form/(\w+)", asked)[0]
    shown = output_of("-m", "flyteplugins.hitl.cli", "show", request_id)
    terminal_command = "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))"
    checked = output_of("-c", terminal_command, sys.executable, "-m", "flyteplugins.hitl.cli", "doctor")

    assert '"?ó?w" is waiting for an answer until ' in asked
    assert asked.split()[-1] == "True"
    assert "?ó?w?" in shown
    assert "ok\tStore is reachable" in checked


def test_answers_that_the_workflow_validates(tmp_path: Path) -> None:
    log = tmp_path / "asked.log"
    with running_script(SCRIPTS / "validated.py", home=tmp_path, environment={"ASKED_LOG": str(log)}) as script:
        request_id = only_open(tmp_path, script)
        kept = hitl("answer", request_id, "60", HOME=str(tmp_path))
        refused = hitl("answer", request_id, "50", "--wait", "--json", HOME=str(tmp_path))
        accepted = hitl("answer", request_id, "30", "--wait", HOME=str(tmp_path))
        assert script.wait() == 0

    assert kept.code == 0
    assert "Answer saved. The workflow checks it" in kept.output
    assert refused.code == 5
    assert refused.errors.splitlines()[-1].count("50 are more") == 2
    assert (accepted.code, accepted.output) == (0, "Answer accepted: 30\n")
    assert script.lines[-1] == "answer 30"
    assert log.read_text().split() == ["60", "50", "30"]


@pytest.mark.parametrize(("page", "has_browser"), [("form", True), ("form", False), ("inbox", True)])
def test_open_starts_the_browser_or_prints_the_link(
    page: str, has_browser: bool, local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    asker, opened = Asker(local_store), list[str]()
    request = asker.ask()

    def open_browser(url: str) -> bool:
        assert "?" not in url  # Other users can see it.
        if sys.platform == "linux" and os.getuid() == 0:  # Only root can act as one of them.
            assert (
                subprocess.run(["curl", "--silent", "--include", url], user="nobody", capture_output=True).stdout == b""
            )
        opened.append(httpx.get(url, timeout=20).headers["location"])
        return has_browser

    monkeypatch.setattr(webbrowser, "get", object)  # Hides the desktop's browser.
    monkeypatch.setattr(webbrowser, "open", open_browser)

    command = ["open", request.request_id] if page == "form" else ["inbox", "--open"]
    done = hitl(*command, store=asker.store, FLYTE_HITL_ENDPOINT="https://hitl.example.org")

    path = f"form/{request.request_id}?token=" if page == "form" else "?inbox=all."
    assert opened[0].startswith(f"https://hitl.example.org/{path}")
    assert (done.code, done.lines) == (0, [] if has_browser else opened)


def test_serve_shows_the_questions_in_a_store(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(int)
    with running_command("serve", "--store", local_store, "--port", "0") as app:
        endpoint = app.line(1)
        link = hitl("link", request.request_id, "--endpoint", endpoint, store=local_store).lines[0]
        page = httpx.get(link, timeout=20)
        told = app.error("The app shows")
        code = app.stop(signal.SIGINT)

    assert page.status_code == 200
    assert told.endswith(f"The app shows the questions in {local_store}.")
    assert code == 0


def test_serve_uses_another_port_if_its_port_is_taken(tmp_path: Path) -> None:
    with running_command("serve", "--store", str(tmp_path), "--port", "0") as first:
        port = first.line(1).rpartition(":")[2]
        with running_command("serve", "--store", str(tmp_path), "--port", port) as second:
            other = second.line(1).rpartition(":")[2]
            told = second.error("is in use")

    assert other != port
    assert f"Port {port} is in use, so the app listens on port {other}." in told


def test_serve_protects_its_port_from_other_users(tmp_path: Path) -> None:
    scripts = []
    for _ in range(2):
        with running_command("serve", "--store", str(tmp_path), "--port", "0") as app:
            address = app.line(1)
            scripts.append(re.findall(r"static/\w+/app.js", httpx.get(address, timeout=20).text))
            with pytest.raises(OSError, match=r"in use|assign|not supported"):
                socket.create_server(("::1", int(address.rpartition(":")[2])), family=socket.AF_INET6)

    assert scripts[0] != scripts[1]


def test_serve_on_all_addresses_keeps_others_off_localhost(tmp_path: Path) -> None:
    with running_command("serve", "--store", str(tmp_path), "--host", "0.0.0.0", "--port", "0") as app:
        port = int(app.line(1).rpartition(":")[2])
        with pytest.raises(OSError, match=r"in use|assign|not supported"):
            socket.create_server(("::1", port), family=socket.AF_INET6)


def test_serve_reports_an_invalid_address(tmp_path: Path) -> None:
    done = hitl("serve", "--host", "203.0.113.1", store=str(tmp_path))

    assert done.code == 1
    assert done.errors.splitlines()[-1].startswith("error: Cannot listen on 203.0.113.1:8080")


def test_serve_finishes_submissions_after_sigterm(s3_server: RunningStore) -> None:
    """SIGTERM arrives while the store is still writing the response."""
    url, port = s3_server.fresh(), free_port()
    with use_env(s3_server.environment):
        asker = Asker(url)
        request = asker.ask(int)
        token = request.token
    replies: list[httpx.Response] = []
    with fault_proxy(s3_server.port) as proxy:
        with running_command("serve", "--store", url, "--port", str(port), **proxy.environment(s3_server)) as app:
            endpoint = app.line(1)
            httpx.get(f"{endpoint}/form/{request.request_id}", params={"token": token}, timeout=20)
            proxy.forget_requests()
            proxy.fail(matching("PUT", "responses/"), Fault.delay(2.0))

            def submit() -> None:
                fields = {"request_id": request.request_id, "token": token, "value": "7"}
                replies.append(httpx.post(f"{endpoint}/submit", data=fields, timeout=30))

            submission = threading.Thread(target=submit)
            submission.start()
            deadline = time.monotonic() + _SECONDS
            while not any("responses/" in path and method == "PUT" for method, path in proxy.requests):
                assert time.monotonic() < deadline
                time.sleep(0.01)
            code = app.stop(signal.SIGTERM)
            submission.join()
        with pytest.raises(httpx.ConnectError):
            httpx.get(f"{endpoint}/health", timeout=5)

    with use_env(s3_server.environment):
        outcome = Asker(url).outcome(request)
    assert outcome is not None
    assert outcome.value == 7
    assert [reply.status_code for reply in replies] == [303]
    assert code == 0


def test_a_stalled_client_does_not_delay_the_shutdown(tmp_path: Path) -> None:
    with running_command("serve", "--store", str(tmp_path), "--port", "0") as app:
        address = urlsplit(app.line(1))
        with socket.create_connection((str(address.hostname), address.port or 0)) as client:
            client.sendall(b"POST /submit HTTP/1.1\r\nHost: here\r\nContent-Length: 100\r\n")
            client.sendall(b"Content-Type: application/x-www-form-urlencoded\r\n\r\nval")
            # Once this request is answered, the app has also received the earlier one.
            httpx.get(f"{address.geturl()}/health", timeout=20)
            assert app.stop(signal.SIGTERM) == 0
        assert "Cancel 1 running task(s)" in app.errors
        assert "Traceback" not in app.errors
        assert "CancelledError" not in app.errors


def test_watch_prints_new_and_closed_questions(local_store: str) -> None:
    asker = Asker(local_store)
    first = asker.ask(int, name="first")
    with running_command("watch", "--interval", "0.1", "--store", local_store) as watch:
        assert watch.line(1).split("\t")[:3] == ["open", first.request_id, "first"]
        second = asker.ask(int, name="second")
        assert watch.line(2).split("\t")[:3] == ["open", second.request_id, "second"]
        asker.answer(first, "7")
        closed = watch.line(3).split("\t")
        assert hitl("cancel", second.request_id, store=local_store).code == 0
        cancelled = watch.line(4).split("\t")
        assert watch.stop(signal.SIGINT) == 0
        assert watch.errors == ""

    assert closed[:4] == ["closed", first.request_id, "first", "completed"]
    assert "by Ada through the form" in closed[4]
    assert closed[4].endswith(" 7")
    assert cancelled[3] == "cancelled"


def test_serve_warns_if_the_store_is_unavailable(s3_server: RunningStore) -> None:
    url = s3_server.fresh()
    with fault_proxy(s3_server.port) as proxy:
        proxy.down()
        with running_command("serve", "--store", url, "--port", "0", **proxy.environment(s3_server)) as app:
            address = app.line(1)
            told = app.error("The store could not")
            assert told.endswith("The app keeps running and tries again with each request.")
            proxy.up()
            assert httpx.get(f"{address}/ready").status_code == 200


def test_watch_continues_after_an_outage_of_the_store(s3_server: RunningStore) -> None:
    url = s3_server.fresh()
    with use_env(s3_server.environment):
        asker = Asker(url)
        asker.ask(name="first")
    with fault_proxy(s3_server.port) as proxy:
        variables = proxy.environment(s3_server)
        with running_command("watch", "--interval", "0.1", "--store", url, **variables) as watch:
            watch.line(1)
            proxy.down()
            assert watch.error("The store could not").startswith("warning: ")
            proxy.up()
            watch.error("The store is available again.")
            asker.ask(name="second")
            assert watch.line(2).split("\t")[2] == "second"


def test_watch_shows_a_live_table_in_a_terminal(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(int, name="first")
    with terminal_command("watch", "--interval", "0.1", store=local_store) as watch:
        watch.wait_for_text("1 open in")
        asker.ask(name="second")
        watch.wait_for_text("2 open in")
        asker.answer(request, "7")
        watch.wait_for_text("✓ first: Answered by Ada")
        watch.send(signal.SIGINT)
        assert watch.wait() == 0
    assert watch.written.rfind("\x1b[?25h") > watch.written.rfind("\x1b[?25l") >= 0, "the cursor stays hidden"
