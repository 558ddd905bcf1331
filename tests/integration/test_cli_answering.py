"""`flyte hitl answer` and `cancel`."""

from __future__ import annotations

import getpass
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Annotated, Any, Literal

import httpx
import pytest
from flyte.io import File
from pydantic import BaseModel, SecretStr

from flyteplugins.hitl import Channel, Event, Upload, approve, requires_approval
from tests.support.cli import COMMAND, cli_environment, hitl, terminal_command
from tests.support.pages import Page
from tests.support.proxies import fault_proxy
from tests.support.sites import Asker, Question, local_app
from tests.support.stores import RunningStore, read_objects
from tests.support.task_contexts import entered, task_context

pytestmark = pytest.mark.slow

ME = f"{getpass.getuser()} on this machine"


class Line(BaseModel):
    item: str
    price: float = 2.5


class Order(BaseModel):
    name: str
    size: Literal["small", "large"]
    lines: list[Line]
    note: str | None = None


class Login(BaseModel):
    user: str
    password: SecretStr


ORDER = {"name": "tea", "size": "large", "lines": [{"item": "green", "price": 3.0}], "note": None}


@pytest.mark.parametrize(
    ("data_type", "given", "expected"),
    [
        (bool, ["--value-json", "false"], False),
        (int, ["--", "-5"], -5),
        (Literal["a", "b"], ["b"], "b"),
        (Order, [json.dumps(ORDER)], ORDER),
    ],
    ids=str,
)
def test_answers_are_read_like_in_the_form(data_type: Any, given: list[str], expected: Any, local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(data_type)

    done = hitl("answer", "--comment", "from here", "--store", local_store, request.request_id, *given)

    outcome = asker.outcome(request)
    assert (done.code, done.errors) == (0, "")
    assert "Answer accepted" in done.output
    assert outcome is not None
    assert outcome.value == expected
    assert type(outcome.value) is type(expected)
    assert (outcome.channel, outcome.responder, outcome.comment) == (Channel.CLI, ME, "from here")


def test_answers_from_standard_input(local_store: str) -> None:
    asker = Asker(local_store)
    text, value = asker.ask(str, name="text"), asker.ask(list[int], name="value")

    assert hitl("answer", text.request_id, "-", store=local_store, stdin="two\nlines\n").code == 0
    done = hitl("answer", value.request_id, "--value-json", "-", "--json", store=local_store, stdin="[1]\n")

    outcome = asker.outcome(text)
    assert outcome is not None
    assert outcome.value == "two\nlines"
    assert done.data["outcome"]["value"] == [1]
    assert done.data["outcome"]["channel"] == "cli"


def test_invalid_answers_have_the_same_errors_as_in_the_app(local_store: str) -> None:
    wrong = {"name": "tea", "size": "huge", "lines": [{"item": 1}]}
    with local_app(local_store) as app:
        request = app.ask(Order)
        body = {"request_id": request.request_id, "token": app.link(request).token, "value": wrong}
        problem = httpx.post(f"{app.endpoint}/submit/json", json=body, timeout=20).json()

    plain = hitl("answer", request.request_id, json.dumps(wrong), store=local_store)
    as_json = hitl("answer", request.request_id, json.dumps(wrong), "--json", store=local_store)

    assert plain.code == as_json.code == 5
    assert as_json.error["errors"] == problem["errors"]
    assert {each["field"] for each in as_json.error["errors"]} == {"value.size", "value.lines.0.item"}
    assert plain.errors.startswith("error: Size: ")
    assert len(plain.errors.splitlines()) == 1
    assert as_json.error["exit_code"] == 5
    assert Asker(local_store).outcome(request) is None


def test_answers_to_a_closed_question(store_url: str) -> None:
    asker = Asker(store_url)
    request = asker.ask(int)
    asker.answer(request, "7", responder="Ada")

    late = hitl("answer", request.request_id, "8", store=store_url)
    as_json = hitl("answer", request.request_id, "8", "--json", store=store_url)

    assert late.code == as_json.code == 4
    assert "by Ada" in late.errors
    assert "Answer: 7" in late.errors
    assert as_json.error["outcome"]["responder"] == "Ada"
    assert as_json.output == ""


def test_the_first_letters_of_an_id_and_links(local_store: str) -> None:
    asker = Asker(local_store)
    first, second = asker.ask(name="first"), asker.ask(name="second")
    same = len([None for one, other in zip(first.request_id, second.request_id, strict=True) if one == other])
    common = next(n for n in range(27) if first.request_id[:n] != second.request_id[:n]) - 1
    assert same >= common >= 10, "IDs of the same action start with the same letters."

    ambiguous = hitl("answer", first.request_id[:common], "yes", store=local_store)
    short = hitl("answer", first.request_id[: common + 1], "yes", store=local_store)
    link = f"https://hitl.example.org/form/{second.request_id}?token=abc"
    by_link = hitl("answer", link, "no", store=local_store)

    assert ambiguous.code == 3
    for text in (first.request_id, second.request_id, "(first: ", "(second: "):
        assert text in ambiguous.errors
    assert (short.code, by_link.code) == (0, 0)
    assert asker.outcome(first) is not None
    assert asker.outcome(second) is not None


def test_names_and_the_last_letters_of_an_id(local_store: str) -> None:
    asker = Asker(local_store)
    other, threshold, last = asker.ask(name="threshold 2"), asker.ask(float, name="threshold"), asker.ask(name="last")

    by_name = hitl("answer", "threshold", "0.5", store=local_store)
    by_end = hitl("answer", last.request_id[-5:], "no", store=local_store)

    assert (by_name.code, by_end.code) == (0, 0)
    assert asker.outcome(other) is None
    assert asker.outcome(threshold) is not None
    assert asker.outcome(last) is not None


def test_open_questions_take_precedence_over_closed_ones(local_store: str) -> None:
    asker = Asker(local_store)
    closed = [asker.ask(name="approval", prompt=f"{turn}", idempotency_key=f"{turn}") for turn in (1, 2)]
    for request in closed:
        assert hitl("answer", request.request_id, "yes", store=local_store).code == 0
    request = asker.ask(name="approval", prompt="3")
    common = request.request_id[:4]
    assert all(each.request_id.startswith(common) for each in closed), (
        "IDs of the same run start with the same letters."
    )

    assert hitl("answer", common, "yes", store=local_store).code == 0
    assert asker.outcome(request) is not None
    assert hitl("answer", common, "yes", store=local_store).code == 3


def test_an_idempotency_key_needs_an_id_because_a_name_may_mean_the_next_question(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(name="refund")

    done = hitl("answer", "refund", "yes", "--idempotency-key", "k", store=local_store)

    assert request.request_id in done.errors
    assert asker.outcome(request) is None


def test_a_name_does_not_answer_the_question_after_one_that_someone_else_answered(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    errors: list[str] = []

    def answer_with_link(event: Event[Any]) -> None:
        body = {"request_id": event.request_id, "response_path": event.response_path, "value": True}
        httpx.post(event.api_url, json=body, timeout=60)

    def answer_by_name(event: Event[Any]) -> None:
        errors.append(hitl("answer", "approval", "yes", store=local_store).errors)
        hitl("answer", event.request_id, "no", store=local_store)

    assert approve("Deploy to staging?", on_asked=answer_with_link)
    assert not approve("Deploy to production?", on_asked=answer_by_name)
    assert "may be new to you" in errors[0]

    assert approve("Deploy to staging?", idempotency_key="staging", on_asked=answer_with_link)
    assert not approve("Deploy to production?", idempotency_key="production", on_asked=answer_by_name)


def test_a_name_does_not_answer_an_unseen_question_after_the_clock_was_set_back(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)

    def answer_by_name(event: Event[Any]) -> None:
        if hitl("answer", "approval", "yes", store=local_store).errors:
            hitl("answer", event.request_id, "no", store=local_store)

    assert approve("Deploy to dev?", on_asked=answer_by_name)
    [first] = Path(local_store, "requests").glob("*/*.json")
    assert not approve("Deploy to staging?", timeout_seconds=0.01, on_timeout=False)
    first.write_text(json.dumps(json.loads(first.read_text()) | {"created_at": "2999-01-01T00:00:00Z"}))
    shutil.rmtree(Path(local_store, "closed"))  # It would also have the first question last.

    assert not approve("Deploy to production?", on_asked=answer_by_name)


@pytest.mark.parametrize("is_nested", [False, True])
def test_a_name_does_not_approve_the_call_after_one_that_timed_out(
    is_nested: bool, local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    errors: list[str] = []

    def answer(event: Event[Any]) -> None:
        errors.extend(hitl("answer", each, "yes", store=local_store).errors for each in ("pay", event.request_id[:8]))
        hitl("answer", event.request_id, "no", store=local_store)

    def pay(amount: int) -> str:
        return "Paid"

    def first_call() -> str:
        return requires_approval(pay, timeout_seconds=0.01)(5)

    (requires_approval(first_call, when=lambda: False) if is_nested else first_call)()
    assert "declined" in requires_approval(pay, on_asked=answer)(5000)
    assert ["may be new to you" in each for each in errors] == [True, True]


def test_a_name_does_not_approve_the_call_after_one_that_timed_out_while_its_task_was_down(
    local_store: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    errors: list[str] = []

    def answer(event: Event[Any]) -> None:
        errors.append(hitl("answer", "pay", "yes", store=local_store).errors)
        hitl("answer", event.request_id, "no", store=local_store)

    def pay(amount: int) -> str:
        return "Paid"

    with entered(task_context(tmp_path)):
        requires_approval(pay, timeout_seconds=0.01)(5)
    for folder in ("responses", "closed"):  # As if the task had been killed while it waited.
        shutil.rmtree(Path(local_store, folder))
    with entered(task_context(tmp_path)):
        assert "declined" in requires_approval(pay, on_asked=answer)(5000)

    assert "may be new to you" in errors[0]


def test_a_long_argument_does_not_hide_the_rest_of_an_outcome(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    events: list[Event[Any]] = []
    edited = {"approved": True, "arguments": {"invoices": [0] * 1000, "payee": "Globex"}}

    def answer(event: Event[Any]) -> None:
        events.append(event)
        hitl("answer", event.request_id, json.dumps(edited), store=local_store)

    @requires_approval(on_asked=answer, timeout_seconds=60)
    def pay(invoices: list[int], payee: str) -> None:
        assert payee == "Globex"

    pay([1, 2], "Acme")

    text = Page(httpx.get(events[0].form_url, timeout=60).text).text
    assert ("DecisionRun" in text, "Globex" in text.partition("Only the first")[0]) == (True, True)


def test_the_confirmation_shows_the_start_of_a_large_dict(local_store: str) -> None:
    request = Asker(local_store).ask(dict[str, list[int]])
    value = {f"shop {number}": [1] for number in range(1000)}

    assert "shop 0" in hitl("answer", request.request_id, json.dumps(value), store=local_store).output


@pytest.mark.parametrize("given", ["zzzz", "../keys"])
def test_unknown_questions(given: str, local_store: str) -> None:
    Asker(local_store).ask()

    done = hitl("answer", given, "yes", store=local_store)

    assert done.code == 3
    assert done.errors.startswith("error: ")
    assert len(done.errors.splitlines()) == 1


@pytest.mark.parametrize(
    "arguments",
    [
        ["answer"],
        ["answer", "zzzz", "--unknown"],
        ["list", "--limit", "0"],
    ],
    ids=" ".join,
)
def test_usage_errors_are_one_line(arguments: list[str], local_store: str) -> None:
    Asker(local_store).ask()

    done = hitl(*arguments, FLYTE_HITL_STORE=local_store)

    assert done.code == 2
    assert done.errors.startswith("error: ")
    assert len(done.errors.splitlines()) == 1
    assert hitl(*arguments, "--json", FLYTE_HITL_STORE=local_store).error["exit_code"] == 2


def test_values_that_start_with_a_dash(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(int)

    done = hitl("answer", request.request_id, "-5", store=local_store)
    then = hitl("answer", "--store", local_store, request.request_id, "--", "-5")

    assert done.code == 2
    assert "put it after `--`" in done.errors
    assert "put it after" not in hitl("answer", request.request_id, "--wat", store=local_store).errors
    assert then.code == 0
    outcome = asker.outcome(request)
    assert outcome is not None
    assert outcome.value == -5


def test_cancel(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(name="deploy")

    done = hitl("cancel", request.request_id, "--reason", "not today", store=local_store)
    again = hitl("cancel", request.request_id, store=local_store)
    answer = hitl("answer", request.request_id, "yes", store=local_store)

    outcome = asker.outcome(request)
    assert outcome is not None
    assert (outcome.status, outcome.channel, outcome.responder, outcome.comment) == (
        "cancelled",
        Channel.CLI,
        ME,
        "not today",
    )
    assert (done.code, again.code, answer.code) == (0, 4, 4)
    assert f"Canceled by {ME} on the command line" in answer.errors


def test_prompts_for_each_field(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(Order, name="order", prompt="What shall we order?")

    with terminal_command("answer", request.request_id, store=local_store) as person:
        person.wait_for_text("What shall we order?")
        person.answer("Name:", "tea")
        person.answer("Size:", "7")
        person.wait_for_text("Type a number from 1 to 2")
        person.answer("Size:", "2")
        person.answer("[y/N]:", "y")
        person.answer("Item:", "green")
        person.answer("Price [2.5]:", "lots")
        person.answer("[y/N]:", "n")
        person.answer("Note (optional):", "")
        person.answer("Comment:", "with milk")
        person.answer("[Y/n]:", "")
        # It only asks again for what was rejected.
        person.wait_for_text("Lines.0.price:")
        person.answer("Price [lots]:", "3")
        person.answer("[Y/n]:", "")
        assert person.wait() == 0
        assert "Answer accepted" in person.shown
        assert person.shown.count("is not a number") == 1

    outcome = asker.outcome(request)
    assert outcome is not None
    assert outcome.value == ORDER
    assert outcome.comment == "with milk"


def test_what_is_typed_while_waiting_is_no_correction(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(str, validate=lambda text: True)
    with terminal_command("answer", request.request_id, "--wait", store=local_store) as person:
        person.answer("Your answer:", "wrong")
        person.answer("Comment:", "")
        person.answer("[Y/n]:", "y")
        person.answer("check it.", "y")
        person.wait_for(lambda: person.lines[-1] == "y", "the repeated line")
        asker.record_verdict(request, 0, ("value", "Try another."))

        person.answer("Your answer [wrong]:", "right")


def test_typed_fields_survive_an_outage(s3_server: RunningStore, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in s3_server.environment.items():
        monkeypatch.setenv(name, value)
    asker = Asker(store := s3_server.fresh())
    request = asker.ask(int)
    with (
        fault_proxy(s3_server.port) as proxy,
        terminal_command(
            "answer", request.request_id, store=store, standard_output=None, **proxy.environment(s3_server)
        ) as person,
    ):
        person.answer("Your answer:", "7")
        person.answer("Comment:", "")
        proxy.down()
        person.answer("[Y/n]:", "")
        person.wait_for_text("Can't send your answer yet")
        proxy.up()
        assert person.wait() == 0
        assert "Answer accepted: 7" in person.shown


def test_typed_secrets_are_hidden(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(Login)

    with terminal_command("answer", request.request_id, "--comment", "", store=local_store) as person:
        person.answer("User:", "ada")
        person.answer("Password:", "hunter2")
        person.answer("[Y/n]:", "")
        assert person.wait() == 0
        assert "hunter2" not in person.shown

    assert asker.outcome(request) is not None


def test_stopping_at_a_prompt_sends_nothing(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(bool)

    with terminal_command("answer", request.request_id, store=local_store) as person:
        person.answer("Your answer:", "y")
        person.answer("Comment:", "")
        person.answer("[Y/n]:", "n")
        assert person.wait() == 130
        assert person.shown.endswith("\nNot sent. The question stays open.\n")
    with terminal_command("answer", request.request_id, store=local_store) as person:
        person.wait_for_text("Your answer:")
        assert person.interrupt() == 130
    with terminal_command("answer", request.request_id, store=local_store) as person:
        person.wait_for_text("Your answer:")
        person.type("\x04")
        assert person.wait() == 130
        assert person.shown.endswith("Your answer: \nNot sent. The question stays open.\n")

    assert asker.outcome(request) is None


def test_prompts_while_the_output_goes_to_a_pipe(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.ask(int)
    reading, writing = os.pipe()

    with terminal_command(
        "answer", request.request_id, "--comment", "", store=local_store, standard_output=writing
    ) as person:
        os.close(writing)
        person.answer("Your answer:", "7")
        person.answer("[Y/n]:", "")
        assert person.wait() == 0

    with os.fdopen(reading) as result:
        assert result.read() == "Answer accepted: 7\n"


class Signed(BaseModel):
    by: str
    scan: File
    pages: list[File] = []


def stored(asker: Asker, request: Question, leaf: Any) -> bytes:
    """Reads an uploaded file from the store."""

    return read_objects(asker.store)[f"uploads/{request.request_id}/{leaf['upload']}"]


def test_file_uploads(store_url: str, tmp_path: Path) -> None:
    asker = Asker(store_url)
    request = asker.ask(Signed)
    scan, page = tmp_path / "scan=1.pdf", tmp_path / "page.txt"
    scan.write_bytes(b"%PDF-1.7\n" + bytes(3_000_000))
    page.write_text("one")

    done = hitl(
        "answer",
        request.request_id,
        '{"by": "Ada"}',
        *("--file", f"scan={scan}", "--file", f"value.pages={page}", "--file", f"pages={page}"),
        store=store_url,
    )

    outcome = asker.outcome(request)
    assert (done.code, done.errors) == (0, "")
    assert outcome is not None
    value: Any = outcome.value
    assert value["by"] == "Ada"
    assert (value["scan"]["name"], value["scan"]["media_type"]) == ("scan=1.pdf", "application/pdf")
    assert stored(asker, request, value["scan"]) == scan.read_bytes()
    assert [stored(asker, request, each) for each in value["pages"]] == [b"one", b"one"]


@pytest.mark.skipif(sys.platform != "linux", reason="Only Linux has /dev/full.")
def test_an_upload_names_a_full_disk(local_store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    request = Asker(local_store).ask(File)
    (scan := tmp_path / "scan.pdf").write_bytes(bytes(3_000_000))
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda **options: open("/dev/full", "r+b"))  # noqa: SIM115

    done = hitl("answer", request.request_id, "--file", str(scan), store=local_store)

    assert (done.code, "set TMPDIR" in done.errors) == (6, True)


def test_rejected_files_leave_the_question_open(local_store: str, tmp_path: Path) -> None:
    asker = Asker(local_store)
    request = asker.ask(Annotated[File, Upload(media_types=["application/pdf"], max_bytes=10)])
    number = asker.ask(int, name="number")
    text, large = tmp_path / "text.txt", tmp_path / "large.pdf"
    text.write_text("one")
    large.write_bytes(b"%PDF-1.7\n" + bytes(10))

    def exit_code(asked: Question, path: Path) -> int:
        done = hitl("answer", asked.request_id, "--file", str(path), store=local_store)
        assert len(done.errors.splitlines()) == 1
        return done.code

    assert exit_code(request, text) == 5
    assert exit_code(request, large) == 5
    assert exit_code(number, text) == 5
    assert exit_code(request, tmp_path / "missing.pdf") == 2
    assert asker.outcome(request) is None


def test_reviews_take_json_but_have_no_prompt(local_store: str) -> None:
    asker = Asker(local_store)
    request = asker.review(["a cat", "a dog"])

    shown = hitl("show", request.request_id, store=local_store)
    with terminal_command("answer", request.request_id, store=local_store) as person:
        assert person.wait() == 2
        assert "flyte hitl open" in person.shown
    short = hitl("answer", request.request_id, "[true]", store=local_store)
    done = hitl("answer", request.request_id, "[true, false]", store=local_store)

    outcome = asker.outcome(request)
    closed = hitl("show", request.request_id, store=local_store)
    assert "Reviewed    0 of 2 items" in shown.output
    assert "Reviewed" not in closed.output
    assert (short.code, done.code) == (5, 0)
    assert outcome is not None
    assert outcome.value == [True, False]


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs Linux")
def test_an_answer_succeeds_even_if_its_confirmation_cannot_be_printed(local_store: str) -> None:
    question = Asker(local_store).ask(data_type=int)
    with open("/dev/full", "w") as full:
        command = [*COMMAND, "answer", question.request_id, "7", "--store", local_store]
        done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, env=cli_environment())

    assert (done.returncode, done.stderr) == (0, "Answer accepted: 7\n")
