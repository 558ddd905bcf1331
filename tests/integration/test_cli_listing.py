"""`flyte hitl list`, `show` and `link`."""

from __future__ import annotations

import json
import subprocess
from datetime import date, datetime
from pathlib import Path
from typing import Literal

import httpx
import pytest
from pydantic import BaseModel, SecretStr

from flyteplugins.hitl import show
from tests.support.cli import COMMAND, cli_environment, hitl, terminal_command
from tests.support.records import short_hash, write_record
from tests.support.sites import Asker, Question, local_app
from tests.support.stub_servers import fixed_server

pytestmark = pytest.mark.slow


class Login(BaseModel):
    user: str
    password: SecretStr


def test_the_next_deadline_comes_first(local_store: str) -> None:
    asker = Asker(local_store)
    second = asker.ask(name="deploy", prompt="\n# Deploy *now*?\n\nThere is more.", timeout_seconds=None)
    first = asker.ask(int, name="hours", prompt="How many?", timeout_seconds=3600)

    listed = hitl("list", store=local_store)

    assert listed.code == 0
    assert [row[0] for row in listed.rows] == [first.request_id, second.request_id]
    assert [row[1] for row in listed.rows] == ["hours", "deploy"]
    assert listed.rows[1][3:] == ["no deadline", "Deploy *now*?"]
    assert first.deadline is not None
    assert datetime.fromisoformat(listed.rows[0][3].replace("Z", "+00:00")) == first.deadline
    assert listed.rows[0][2].endswith(" s")


def test_list_as_json(local_store: str) -> None:
    request = Asker(local_store).ask(int, name="hours", prompt="How many?\nPlease.")

    (listed,) = hitl("list", "--json", store=local_store).data["requests"]

    assert (listed["request_id"], listed["name"], listed["prompt"]) == (request.request_id, "hours", "How many?")
    assert listed["data_type"] == "int"
    assert listed["origin"]["run"] == "r"
    assert listed["waiting_seconds"] >= 0


def test_limit(local_store: str) -> None:
    asker = Asker(local_store)
    for number in range(3):
        asker.ask(name=f"q{number}")

    some = hitl("list", "--limit", "2", store=local_store)

    assert [row[1] for row in some.rows] == ["q0", "q1"]
    assert some.errors == "There are more open questions. Use --all to list them.\n"
    assert [row[1] for row in hitl("list", "--all", "--limit", "1", store=local_store).rows] == ["q0", "q1", "q2"]
    assert hitl("list", "--limit", "2", "--json", store=local_store).data["has_more"] is True


def test_missing_folders_are_not_created(tmp_path: Path) -> None:
    folder = tmp_path / "misspelled"

    by_option = hitl("list", store=str(folder))
    by_variable = hitl("list", FLYTE_HITL_STORE=str(folder))

    assert by_option.code == by_variable.code == 6
    assert by_option.errors.startswith(f"error: The store folder {folder} doesn't exist. Check --store.")
    assert "FLYTE_HITL_STORE" in by_variable.errors
    assert not folder.exists()


def test_terminals_get_a_table_and_pipes_plain_lines(local_store: str) -> None:
    request = Asker(local_store).ask(name="deploy", timeout_seconds=3600)

    piped = hitl("list", store=local_store)
    with terminal_command("list", store=local_store) as process:
        process.wait()
    with terminal_command("list", store=local_store, NO_COLOR="1") as without:
        without.wait()
    with terminal_command("list", store=local_store, COLUMNS="40") as narrow:
        narrow.wait()

    assert piped.output.isascii()
    assert "\x1b[" in process.written
    assert "Time left" in process.shown
    assert request.request_id in process.shown
    assert "\x1b[3" not in without.written
    assert narrow.shown.startswith(f"{request.request_id}\tdeploy\t")


@pytest.mark.parametrize("arguments", [("list", "--all"), ("watch", "--interval", "0.1")])
def test_closed_pipes_print_no_error(arguments: tuple[str, ...], local_store: str) -> None:
    asker = Asker(local_store)
    for number in range(3):
        asker.ask(name=f"deploy_{number}", prompt="Deploy? " * 100)
    with subprocess.Popen(
        [*COMMAND, *arguments, "--store", local_store],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=cli_environment(),
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        process.stdout.close()
        errors = process.stderr.read()

    assert errors == ""
    assert process.returncode == 1


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs Linux")
@pytest.mark.parametrize("name", ["list", "doctor"])
def test_a_full_disk_is_reported_on_one_line(local_store: str, name: str) -> None:
    Asker(local_store).ask()
    with open("/dev/full", "w") as full:
        command = [*COMMAND, name, "--json", "--store", local_store]
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, env=cli_environment())

    assert done.returncode == 1
    assert json.loads(done.stderr)["detail"] == "Can't write the output: No space left on device."


def test_show(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(int, name="hours", prompt="How many?\n\nOf work.", on_timeout=3)
    asker.answer(request, "7", comment="as agreed", responder="Ada")

    shown = hitl("show", request.request_id, store=local_store)
    data = hitl("show", request.request_id, "--json", store=local_store).data

    assert shown.code == 0
    for text in (
        request.request_id,
        "How many?",
        "Of work.",
        "completed",
        "as agreed",
        "Answered by Ada through the form",
    ):
        assert text in shown.output
    assert (data["status"], data["prompt"], data["data_type"]) == ("completed", "How many?\n\nOf work.", "int")
    assert data["on_timeout"] == {"value": 3}
    assert (data["outcome"]["value"], data["outcome"]["responder"]) == (7, "Ada")


class Invoice(BaseModel):
    number: int
    day: date
    size: Literal["S", "L"] = "S"


def test_show_accepted_and_initial_values(local_store: str) -> None:
    asker = Asker(local_store)
    decision = asker.ask(bool, name="ship", labels=("Ship", "Hold"))
    choice = asker.ask(Literal["s", "l"], name="size", labels=["Small one", "Large\x1b one"])
    invoice = asker.ask(Invoice, name="invoice", initial=Invoice(number=7, day=date(2026, 1, 2)))

    def rows(request: Question) -> list[str]:
        return hitl("show", request.request_id, store=local_store).lines

    assert "Accepts     Ship / Hold" in rows(decision)
    assert "Accepts     Small one | Large� one" in rows(choice)
    assert 'Accepts     {"number": int, "day": date, "size"?: "S" | "L"}' in rows(invoice)
    assert "Prefilled   Number: 7" in rows(invoice)
    data = hitl("show", invoice.request_id, "--json", store=local_store).data
    assert data["answer"] == '{"number": int, "day": date, "size"?: "S" | "L"}'
    assert data["initial"] == {"value": {"number": 7, "day": "2026-01-02", "size": "S"}}
    # An accepted value works as an answer.
    assert hitl("answer", choice.request_id, "Small one", store=local_store).code == 0


def test_show_answers_that_the_workflow_checks(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(int, name="hours", is_validated=True)
    asker.answer(request, "50", responder="Ada")

    data = hitl("show", request.request_id, "--json", store=local_store).data
    shown = hitl("show", request.request_id, store=local_store)

    assert data["status"] == "pending"
    assert [(each["submission"], each["state"], each["responder"]) for each in data["checks"]] == [
        (0, "pending", "Ada")
    ]
    assert "Answer 1 by Ada: pending." in shown.output


def test_show_attachments(local_store: str, tmp_path: Path) -> None:
    (tmp_path / "sales.csv").write_text("month,sold\nMay,7\n")
    asker = Asker(local_store)
    request = asker.ask(show=show.Table(tmp_path / "sales.csv", title="Sales"))

    assert "table: Sales" in hitl("show", request.request_id, store=local_store).output


def test_secrets_are_never_shown(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(Login)
    given = hitl(
        "answer", request.request_id, "--value-json", '{"user": "ada", "password": "hunter2"}', store=local_store
    )

    outputs = [given.output, given.errors]
    for arguments in (["show"], ["show", "--json"]):
        outputs.append(hitl(*arguments, request.request_id, store=local_store).output)

    assert given.code == 0
    assert "ada" in outputs[2]
    assert not any("hunter2" in text or "sealed:" in text for text in outputs)


def test_no_link_leads_to_another_program_on_the_port_of_a_script(local_store: str) -> None:
    with local_app(local_store) as app:
        request = app.ask()
        claims = httpx.get(f"{app.endpoint}/ready", timeout=60).json() | httpx.get(f"{app.endpoint}/health").json()
    with fixed_server(200, json.dumps(claims).encode()) as address:
        write_record(local_store, f"endpoints/{short_hash(request.run_name)}.json", port=httpx.URL(address).port)
        for command in (["link", request.request_id], ["inbox"]):
            done = hitl(*command, store=local_store)
            assert (done.output, done.code) == ("", 1)
            assert "No running app was found" in done.errors
