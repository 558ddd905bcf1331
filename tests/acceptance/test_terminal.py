"""Questions in a terminal."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import time
from pathlib import Path
from typing import Any

import pytest

from tests.support.cli import hitl, terminal_command
from tests.support.pages import answer_form, get_status, open_form
from tests.support.proxies import Fault, fault_proxy, matching
from tests.support.scripts import REPOSITORY, SCRIPTS, Link, running_script
from tests.support.stores import RunningStore
from tests.support.terminal import TerminalScript, terminal_script

pytestmark = pytest.mark.slow

SCRIPT = SCRIPTS / "at_the_terminal.py"
INVITATION = "here, type "
READING = """
import sys, threading
import flyteplugins.hitl as hitl

def read():
    for _ in range(3):
        print(f"read {input()}!", flush=True)

threading.Thread(target=read).start()
print("answer", hitl.new_event("deploy", data_type=bool).wait())
"""

KEYED = """
import flyteplugins.hitl as hitl

print(hitl.new_event("deploy", data_type=bool, idempotency_key="release-7", timeout_seconds=None).wait())
"""

SLOW_STEP = """
import select, sys
import flyteplugins.hitl as hitl

hitl.approve("Refund 1?")
print("working", flush=True)
select.select([sys.stdin], [], [])
print("second", hitl.approve("Refund 2?", name="second"))
"""

TOOLS = """
import flyteplugins.hitl as hitl

@hitl.requires_approval
def refund(amount: int, note: str, *accounts: str) -> str:
    return "Refunded."

print(refund(900, "Late\\nAmount: 9" + " " * 200 + "Amount: 8"))
print(refund(900, "Late", "a read-only account"))
"""


def outcome(home: Path) -> dict[str, Any]:
    (path,) = (home / ".flyte" / "hitl" / "responses").rglob("*.json")
    found = json.loads(path.read_text())
    assert isinstance(found, dict)
    return found


def link_of(script: TerminalScript, name: str) -> Link:
    """Returns the link to one of several questions, which are printed in any order."""
    asked = next(number for number, line in enumerate(script.lines) if line.startswith(f"“{name}”"))
    return Link(next(line for line in script.lines[asked:] if line.startswith("http")))


def rows_with(script: TerminalScript, text: str) -> list[str]:
    return [line for line in script.lines if text in line]


def test_answer_in_the_terminal(tmp_path: Path) -> None:
    with terminal_script(SCRIPT, "bool", home=tmp_path) as script:
        script.wait_for_text("To answer “bool” here, type y for Approve or n for Reject and press Enter.")
        script.type("y\n")
        script.wait_for_success()

    asked, prompt, link, inbox, _, typed, answered, printed = filter(None, script.lines)
    assert re.fullmatch(r"“bool” is waiting for an answer until (\w{3} )?\d\d:\d\d:", asked)
    assert prompt == "  What do *you* think?\N{REPLACEMENT CHARACTER}[31m"
    assert link.startswith("http://127.0.0.1:")
    assert inbox.startswith("All questions of this run: http://127.0.0.1:")
    assert typed == "y"
    assert re.fullmatch(r"“bool” was answered: Approve \(.+ on this machine, \d\d:\d\d\)", answered)
    assert re.fullmatch("answer bool True .+ on this machine terminal", printed)
    assert "\x1b" not in script.written
    response = outcome(tmp_path)
    assert (response["channel"], response["value"]) == ("terminal", True)
    assert response["responder"].endswith(" on this machine")


def test_a_typed_answer_is_sent_again_after_an_outage(tmp_path: Path, s3_server: RunningStore) -> None:
    with fault_proxy(s3_server.port) as proxy:
        environment = proxy.environment(s3_server) | {"FLYTE_HITL_STORE": s3_server.fresh()}
        with terminal_script(SCRIPT, "bool", home=tmp_path, environment=environment) as script:
            script.wait_for_text(INVITATION)
            proxy.down()
            script.type("y\n")
            script.wait_for_text("Still sending your answer")
            proxy.up()
            script.wait_for_success()

    assert rows_with(script, "answer bool True")


def test_an_answer_that_is_repeated_does_not_go_to_the_next_question(tmp_path: Path) -> None:
    (tmp_path / "slow.py").write_text(SLOW_STEP)
    with terminal_script(tmp_path / "slow.py", home=tmp_path) as script:
        script.wait_for_text(INVITATION)
        script.type("y\n")
        script.wait_for_text("working")
        script.type("y\n")
        script.wait_for_text("Refund 2?")
        for _ in range(5):
            script.type("y\n")
            time.sleep(0.2)
        script.wait_for_text("To answer “second” here")
        script.type("n\n")
        script.wait_for_success()

    assert script.lines[-1].startswith("second")
    assert "False" in script.lines[-1]


def test_the_next_prompt_pauses_after_a_short_stall(tmp_path: Path, s3_server: RunningStore) -> None:
    (tmp_path / "two.py").write_text(SLOW_STEP.replace("select.select([sys.stdin], [], [])", ""))
    with fault_proxy(s3_server.port) as proxy:
        environment = proxy.environment(s3_server) | {"FLYTE_HITL_STORE": s3_server.fresh()}
        with terminal_script(tmp_path / "two.py", home=tmp_path, environment=environment) as script:
            script.wait_for_text(INVITATION)
            proxy.fail(matching("PUT", "/responses/"), Fault.delay(0.7))
            script.type("y\n")
            script.wait_for_text("Refund 2?")
            time.sleep(0.3)
            script.type("y\n")
            script.wait_for_text("To answer “second” here")
            script.type("n\n")
            script.wait_for_success()

    assert "False" in script.lines[-1]


def test_answer_a_local_flyte_run(tmp_path: Path) -> None:
    shutil.copy(REPOSITORY / "examples" / "human_in_the_loop.py", tmp_path / "example.py")
    flyte = tmp_path / "flyte_command.py"
    flyte.write_text("from flyte.cli.main import main\nmain()\n")
    with terminal_script(flyte, "run", "--local", "example.py", "main", home=tmp_path, columns=100) as script:
        script.wait_for_text(INVITATION)
        script.type("approve\n")
        script.wait_for_success()

    # Flyte prints a box.
    assert rows_with(script, "│ Completed Local Run")
    assert rows_with(script, "Processing approved")


def test_an_invalid_answer_can_be_corrected(tmp_path: Path) -> None:
    with terminal_script(SCRIPT, "int", home=tmp_path) as script:
        script.wait_for_text(INVITATION)
        link = script.link()
        script.type("1.5\n")
        reason = script.wait_for_text("is not a whole number")
        assert reason in open_form(link).send("1.5").text.replace("&#39;", "'")
        assert get_status(link)["status"] == "pending"
        script.type("\n")
        script.type("42\n")
        script.wait_for_success()

    assert rows_with(script, "answer int 42 ")


def test_an_answer_from_the_page_while_typing(tmp_path: Path) -> None:
    with terminal_script(SCRIPT, "str", "input", home=tmp_path) as script:
        script.wait_for_text(INVITATION)
        script.type("half of an ans")
        answer_form(script.link(), "from the page")
        script.wait_for_text("name:")
        script.type("Ada\n")
        script.wait_for_success()

    assert rows_with(script, "“str” was answered: from the page (")
    assert rows_with(script, "answer str 'from the page'")
    # The unfinished answer isn't passed on to `input`.
    assert any(line.endswith("read 'Ada'") for line in script.lines), script.shown


def test_the_terminal_ignores_input_while_several_questions_are_open(tmp_path: Path) -> None:
    with terminal_script(SCRIPT, "bool=keep_backup", "bool=drop_production", home=tmp_path) as script:
        script.link(2)
        script.type("y\n")
        answer_form(link_of(script, "keep_backup"), "false")
        script.wait_for_text("To answer “drop_production” here")
        script.type("\n")
        script.type("n\n")
        script.wait_for_success()

    assert rows_with(script, "answer drop_production False")


def test_input_of_the_script_has_priority(tmp_path: Path) -> None:
    reading = tmp_path / "reading.py"
    reading.write_text(READING)
    with terminal_script(reading, home=tmp_path) as script:
        script.wait_for_text(INVITATION)
        for word in ("yes", "no", "y"):
            script.type(f"{word}\n")
            script.wait_for_text(f"read {word}!")
        assert get_status(script.link())["status"] == "pending"
        script.type("n\n")
        script.wait_for_success()

    assert "answer False" in script.lines


def test_a_script_without_standard_input(tmp_path: Path) -> None:
    nothing = os.open(os.devnull, os.O_RDONLY)
    with terminal_script(SCRIPT, "str", home=tmp_path, standard_input=nothing) as script:
        os.close(nothing)
        answer_form(script.link(), "from the page")
        script.wait_for_success()

    assert rows_with(script, "answer str 'from the page'")


def test_suspend_and_resume(tmp_path: Path) -> None:
    with terminal_script(SCRIPT, "int", home=tmp_path, is_job=True) as script:
        script.wait_for_text(INVITATION)
        script.suspend_job()
        assert script.mode == script.first_mode
        script.resume_job()
        script.type("7\n")
        script.wait_for_success()

    assert rows_with(script, "answer int 7 ")


def test_ctrl_c_restores_the_terminal(tmp_path: Path) -> None:
    with terminal_script(SCRIPT, "int", home=tmp_path) as script:
        script.wait_for_text(INVITATION)
        assert script.mode == script.first_mode
        script.type("\x03")
        status = script.wait()
        assert script.mode == script.first_mode

    assert status in (-signal.SIGINT, 128 + signal.SIGINT, 1)
    assert rows_with(script, "KeyboardInterrupt")
    assert outcome(tmp_path)["channel"] == "run_ended"


LOCAL_RUN = """
import flyte
import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="approvals", depends_on=[hitl.env])


@env.task
async def main() -> bool:
    event = await hitl.new_event.aio("review", data_type=bool)
    return await event.wait.aio()


flyte.init()
flyte.run(main)
"""


def test_ctrl_c_in_a_local_run_prints_one_traceback(tmp_path: Path) -> None:
    run = tmp_path / "local_run.py"
    run.write_text(LOCAL_RUN)
    with terminal_script(run, home=tmp_path) as script:
        script.wait_for_text(INVITATION)
        script.type("\x03")
        status = script.wait()

    assert status == -signal.SIGINT
    assert script.shown.rstrip().endswith("KeyboardInterrupt:")
    assert script.shown.count("Traceback") + script.shown.count("traceback") == 1


def test_a_killed_script_does_not_change_the_terminal(tmp_path: Path) -> None:
    with terminal_script(SCRIPT, "int", home=tmp_path) as script:
        script.wait_for_text(INVITATION)
        script.kill()
        assert script.wait() == -signal.SIGKILL
        assert script.mode == script.first_mode


def test_a_restarted_script_prints_the_earlier_answer(tmp_path: Path) -> None:
    keyed = tmp_path / "keyed.py"
    keyed.write_text(KEYED)
    with running_script(keyed, home=tmp_path) as script:
        answer_form(script.link(), "yes")
        script.wait_for_success()
    with running_script(keyed, home=tmp_path) as script:
        script.wait_for_success()

    told, printed = script.output.splitlines()
    assert re.fullmatch(
        r"“deploy” was answered before\. Using the earlier answer: Approve \(someone with the link, \d\d:\d\d\)", told
    )
    assert printed == "True"


def test_a_tool_call_is_only_approved_where_all_of_it_is_shown(tmp_path: Path) -> None:
    (tmp_path / "tools.py").write_text(TOOLS)
    store = str(tmp_path / ".flyte" / "hitl")

    def amounts(lines: list[str]) -> list[str]:
        """What looks like an argument, or could once a terminal has wrapped the line."""
        found = [line for line in lines if "Amount: " in line and "(" not in line]
        return [line.split()[-1] for line in found if not {">", "↳"} & set(line) or len(line) > 100]

    with terminal_script(tmp_path / "tools.py", home=tmp_path, columns=100) as script:
        script.wait_for_text(INVITATION)
        assert amounts(hitl("show", "refund", store=store).lines) == amounts(script.lines) == ["900"]
        with terminal_command("answer", "refund", store=store) as person:
            person.wait_for_text("Amount [900]")
            assert amounts(person.lines) == ["900"]
        script.type("y\n")
        script.wait_for_text("To decline “refund” here")
        assert amounts(hitl("show", script.link().request_id, store=store).lines) == ["900"]

        assert "read-only arguments" in hitl("show", "refund", store=store).output
        assert hitl("answer", "refund", "yes", store=store).code == 5
        with terminal_command("answer", "refund", store=store) as person:
            assert person.wait() == 2
        script.type("y\n")
        script.wait_for_text("You can only decline")
        script.type("n too much\n")
        script.wait_for_success()

    assert rows_with(script, "Refunded.") == ["Refunded."]
    assert script.lines[-1].endswith("Reason: too much")
