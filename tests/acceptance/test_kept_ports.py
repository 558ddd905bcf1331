"""Once a browser may have a script's address, no other user can take its port, even after the script has ended."""

from __future__ import annotations

import os
import resource
import shutil
import signal
import socket
import sys
import time
import uuid
from contextlib import ExitStack, suppress
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest
from playwright.sync_api import Browser, expect

from tests.promises.events import flyte_hitl
from tests.support.browser import accepted, send
from tests.support.pages import answer_form
from tests.support.processes import LOOPBACK, accepts_connections, free_port, kill_port_keepers, port_keepers
from tests.support.scripts import SCRIPTS, Link, RunningScript, running_script
from tests.support.terminal import terminal_script

pytestmark = [pytest.mark.slow, pytest.mark.skipif(sys.platform != "linux", reason="Only Linux has keepers.")]

KEYED = SCRIPTS / "keyed.py"
PLAIN = SCRIPTS / "ten_questions.py"
ENDED = "The script behind this link has ended."


@pytest.fixture(autouse=True)
def _outside_of_ci(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CI", raising=False)


def visit(link: Link) -> httpx.Response:
    return httpx.get(link.url, headers={"Accept": "text/html"}, timeout=60)


def visited(script: RunningScript, home: Path, keepers: int = 1) -> Link:
    """Opens a script's link, and waits until its port is kept."""
    visit(link := script.link()).raise_for_status()
    script.wait_for(lambda: len(port_keepers(home)) == keepers, "a keeper")
    return link


def kept_link(home: Path) -> Link:
    """Returns the link of a script that was killed after a visit."""
    with running_script(KEYED, home=home) as script:
        return visited(script, home)


def can_take(port: int) -> bool:
    """Whether another user can bind a port on any address that a browser may reach."""
    for family, host in [(socket.AF_INET, LOOPBACK), (socket.AF_INET, "127.255.255.255"), (socket.AF_INET6, "::1")]:
        with suppress(OSError), socket.socket(family) as stranger:
            stranger.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if os.getuid() == 0:
                os.fchown(stranger.fileno(), 65534, -1)
                stranger.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            stranger.bind((host, port))
            return True
    return False


def test_an_open_tab_outlives_its_script_and_answers_the_next_one(tmp_path: Path, browser: Browser) -> None:
    with browser.new_context() as context:
        page, reloaded = context.new_page(), context.new_page()
        with running_script(KEYED, home=tmp_path) as script:
            page.goto((link := script.link()).url)
            page.locator("#value").fill("7")
            script.wait_for(lambda: port_keepers(tmp_path), "a keeper")

        assert not can_take(link.port)
        reloaded.goto(link.url)
        expect(reloaded.get_by_text(ENDED)).to_be_visible()
        send(page)
        expect(page.get_by_role("status")).to_contain_text("wasn’t sent")

        with running_script(KEYED, home=tmp_path) as script:
            assert script.link() == link
            page.get_by_role("button", name="Send again").click()
            expect(accepted(page)).to_be_visible()
            script.wait_for_success()

    assert script.lines[-1] == "answer 7"
    assert not can_take(link.port)


def test_scripts_share_keepers_but_never_use_a_port_together(tmp_path: Path) -> None:
    ports = []
    for attempt in range(2):
        with ExitStack() as running:
            for number in (1, 2):
                script = running.enter_context(running_script(PLAIN, home=tmp_path))
                ports.append(visited(script, tmp_path, 2 if attempt else number).port)

    assert ports[0] != ports[1]
    assert set(ports[:2]) == set(ports[2:])


def test_silent_connections_neither_block_a_keeper_nor_get_an_early_reply(tmp_path: Path) -> None:
    link = kept_link(tmp_path)
    with ExitStack() as connections:
        silent = [connections.enter_context(socket.create_connection((LOOPBACK, link.port), 60)) for _ in range(200)]
        assert ENDED in visit(link).text
        with running_script(KEYED, home=tmp_path) as script:
            assert script.link() == link
            for each in silent:
                with pytest.raises(ConnectionResetError):  # After a normal close, Linux may keep the buffers.
                    each.recv(1)


def port_of_another_script(home: Path) -> int:
    with running_script(PLAIN, home=home) as script:
        return script.link().port


@pytest.mark.parametrize("name", ["restartable.py", "keyed.py"])
def test_a_port_is_reserved_for_a_restart_until_its_question_is_closed(tmp_path: Path, name: str) -> None:
    """The browser stores a review's waiting decisions by address."""
    run = (SCRIPTS / name, f"hitl-test-{uuid.uuid4().hex[:12]}")
    with running_script(*run, home=tmp_path) as script:
        link = visited(script, tmp_path)
    assert port_of_another_script(tmp_path) != link.port

    with running_script(*run, home=tmp_path) as script:
        assert script.link() == link
        answer_form(link, "7")
        script.wait_for_success()
    assert port_of_another_script(tmp_path) == link.port


@pytest.mark.parametrize("name", ["restartable.py", "keyed.py"])
def test_a_run_does_not_take_back_a_port_that_is_now_reserved_for_another(tmp_path: Path, name: str) -> None:
    first, second = [(SCRIPTS / each, f"hitl-test-{uuid.uuid4().hex[:12]}") for each in (name, "restartable.py")]
    with running_script(*first, home=tmp_path) as script:
        answer_form(answered := visited(script, tmp_path), "7")
        script.wait_for_success()
    with running_script(*second, home=tmp_path) as script:
        assert (link := script.link()).port == answered.port

    with running_script(*first, home=tmp_path) as script:
        script.wait_for_success()
    assert port_of_another_script(tmp_path) != link.port


def test_a_new_key_does_not_take_the_port_of_the_same_scripts_stopped_job(tmp_path: Path) -> None:
    (job := tmp_path / "job.py").write_text(KEYED.read_text().replace('"hours-2026"', '__import__("sys").argv[1]'))
    with running_script(job, "first", home=tmp_path) as script:
        link = visited(script, tmp_path)

    with running_script(job, "second", home=tmp_path) as script:
        assert script.link().port != link.port

    with running_script(job, "first", home=tmp_path) as first, running_script(job, "second", home=tmp_path) as second:
        links = first.link(), second.link()
        for each in links:
            assert (
                flyte_hitl("link", each.request_id, store=str(tmp_path / ".flyte" / "hitl")).output.strip() == each.url
            )


def test_a_stored_answer_is_used_even_if_the_port_cannot_be_recorded(tmp_path: Path) -> None:
    with running_script(KEYED, home=tmp_path) as script:
        answer_form(script.link(), "7")
        script.wait_for_success()
    shutil.rmtree(tmp_path / ".flyte" / "hitl" / "endpoints")

    with running_script(SCRIPTS / "on_a_full_disk.py", str(KEYED), home=tmp_path) as script:
        script.wait_for_success()
    assert script.lines[-1] == "answer 7"


def test_a_debugger_does_not_attach_to_a_keeper(tmp_path: Path) -> None:
    """It would pause the keeper, or kill it with the script."""
    debugger = ["-m", "debugpy", "--listen", f"{LOOPBACK}:{free_port()}"]
    with running_script(KEYED, home=tmp_path, launcher=debugger) as script:
        link = visited(script, tmp_path)

    assert b"pydevd" not in Path("/proc", str(port_keepers(tmp_path)[0]), "cmdline").read_bytes()
    assert ENDED in visit(link).text


def test_a_key_finds_its_port_from_another_script(tmp_path: Path) -> None:
    link = kept_link(tmp_path)
    with running_script(shutil.copy(KEYED, tmp_path), home=tmp_path) as script:
        assert script.link() == link


def test_other_scripts_avoid_a_port_that_has_been_without_a_keeper(tmp_path: Path) -> None:
    """After a reboot, another user can leave a service worker in a restored tab. It would see all later links."""
    link = kept_link(tmp_path)
    with running_script(PLAIN, home=tmp_path) as script:
        spare = visited(script, tmp_path, 2).port
    kill_port_keepers(tmp_path)

    with running_script(KEYED, home=tmp_path) as script:
        assert visited(script, tmp_path) == link
        answer_form(link, "7")
        script.wait_for_success()

    assert not can_take(link.port)
    assert port_of_another_script(tmp_path) not in (link.port, spare)


def test_a_flood_cannot_use_up_the_cpu_time_of_a_keeper(tmp_path: Path) -> None:
    link = kept_link(tmp_path)
    [first] = port_keepers(tmp_path)
    resource.prlimit(first, resource.RLIMIT_CPU, (2, 2))

    while first in port_keepers(tmp_path):
        for _ in range(200):
            with socket.create_connection((LOOPBACK, link.port)) as client, suppress(ConnectionResetError):
                client.send(b"GET")
                client.recv(1000)

    assert not can_take(link.port)


def test_a_keeper_has_no_secrets_and_exits_when_its_folder_is_deleted(tmp_path: Path) -> None:
    with running_script(KEYED, home=tmp_path, environment={"API_KEY": "hunter2"}) as script:
        link = visited(script, tmp_path)
        assert b"hunter2" not in Path("/proc", str(port_keepers(tmp_path)[0]), "environ").read_bytes()

    shutil.rmtree(tmp_path / ".flyte")
    script.wait_for(lambda: not port_keepers(tmp_path), "the keeper's end", even_ended=True)
    assert not accepts_connections(link.port)


def test_a_terminal_keeps_the_ports_of_its_link_and_of_the_address_that_opens_the_browser(tmp_path: Path) -> None:
    """Another user can keep the browser's first request from arriving, for example with a flood."""
    opened = tmp_path / "opened"
    desktop = {"SSH_CONNECTION": "", "SSH_TTY": "", "DISPLAY": ":0"}
    desktop["BROWSER"] = f"sh -c 'echo $0 > {opened}' %s"
    with terminal_script(KEYED, home=tmp_path, environment=desktop) as script:
        address = script.wait_for(lambda: opened.exists() and opened.read_text(), "the browser")
        script.wait_for(lambda: len(port_keepers(tmp_path)) == 2, "two keepers")
        link = script.link()

    assert not can_take(link.port)
    assert not can_take(urlsplit(str(address)).port or 0)


def test_a_worker_that_is_forked_while_a_keeper_starts_blocks_neither_the_app_nor_its_port(tmp_path: Path) -> None:
    with terminal_script(SCRIPTS / "forks_early.py", home=tmp_path) as script:
        visit(link := script.link()).raise_for_status()
        script.stop(signal.SIGKILL)

        assert ENDED in visit(link).text


def test_any_connection_starts_a_keeper_as_soon_as_that_is_possible(tmp_path: Path) -> None:
    """Another user can hold up the browser's request with a flood, or fill the disk for a moment."""
    (folder := tmp_path / ".flyte" / "hitl-ports").mkdir(parents=True)
    folder.chmod(0o777)
    with running_script(KEYED, home=tmp_path) as script, socket.create_connection((LOOPBACK, script.link().port)):
        visit(script.link())
        time.sleep(0.5)
        assert not port_keepers(tmp_path)

        folder.chmod(0o700)
        script.wait_for(lambda: port_keepers(tmp_path), "a keeper")


def test_a_connection_starts_a_keeper_while_the_app_is_still_loading(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "never_loads_its_app.py", home=tmp_path) as script:
        socket.create_connection((LOOPBACK, port := script.link().port)).close()
        script.wait_for(lambda: port_keepers(tmp_path), "a keeper")

    assert not can_take(port)


def test_a_script_that_nobody_connects_to_starts_no_keeper(tmp_path: Path) -> None:
    with running_script(KEYED, home=tmp_path) as script:
        flyte_hitl("answer", script.link().request_id, "7", store=str(tmp_path / ".flyte" / "hitl"))
        script.wait_for_success()

    assert not port_keepers(tmp_path)


@pytest.mark.parametrize("variable", ["FLYTE_HITL_KEEP_PORT=false", "CI=true", "PYTEST_CURRENT_TEST=test_it"])
def test_keepers_can_be_turned_off(tmp_path: Path, variable: str) -> None:
    name, value = variable.split("=")
    with running_script(KEYED, home=tmp_path, environment={name: value}) as script:
        answer_form(script.link(), "7")
        script.wait_for_success()

    assert not port_keepers(tmp_path)
