"""`flyteplugins.hitl.testing`, which answers the questions of a workflow under test."""

from __future__ import annotations

import asyncio
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import timedelta
from pathlib import Path
from typing import Annotated, Any, Literal

import flyte.io
import pandas as pd
import polars as pl
import pytest
from pydantic import BaseModel, Field, SecretStr

import flyteplugins.hitl as hitl
from flyteplugins.hitl import testing
from flyteplugins.hitl.errors import EventCancelled, EventTimedOut, FieldError, InvalidParameter
from tests.support.fork_server import run_python


@dataclass
class Invoice:
    customer: str
    total: Annotated[float, Field(ge=0)]


class Login(BaseModel):
    user: str = Field(alias="userName")
    password: SecretStr


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A home directory. It must stay empty."""
    folder = tmp_path / "home"
    folder.mkdir()
    monkeypatch.setenv("HOME", str(folder))
    monkeypatch.delenv("FLYTE_HITL_STORE", raising=False)
    yield folder
    assert list(folder.iterdir()) == []


def ask(name: str = "review", data_type: Any = bool, **options: Any) -> Any:
    return hitl.new_event(name, data_type=data_type, **options).wait()


def test_answers_and_shows_the_question() -> None:
    with hitl.testing.answers({"review_decision": True}) as asked:
        assert ask("review_decision", prompt="Is **this** right?", show=hitl.show.Text("abc", title="Log")) is True

    question = asked["review_decision"]
    assert (question.name, question.prompt, question.data_type) == ("review_decision", "Is **this** right?", bool)
    assert question.show == ("Log",)
    assert question.answer is True
    assert question.status is hitl.Status.COMPLETED
    assert question.deadline == question.asked_at + timedelta(hours=1)
    assert question.errors == []
    assert asked.names == ["review_decision"]
    assert len(asked) == 1
    assert "review_decision" in asked


@pytest.mark.parametrize("key", ["label_1", "label*", re.compile(r"label_\d")])
def test_keys_are_names_patterns_or_regular_expressions(key: Any) -> None:
    with testing.answers({key: "spam"}):
        assert ask("label_1", str) == "spam"


def test_exact_names_win_then_the_first_pattern() -> None:
    with testing.answers({"*": "any", "label*": "pattern", "label_1": "name"}, allow_unused=True):
        assert ask("label_1", str) == "name"
        assert ask("label_2", str) == "any"


def test_async_functions() -> None:
    async def decide(question: testing.AskedQuestion) -> bool:
        await asyncio.sleep(0)
        return "good" in question.prompt

    with testing.answers({"review": decide}):
        assert ask(prompt="good") is True
        assert ask(prompt="bad") is False


@pytest.mark.parametrize(
    ("data_type", "given", "expected"),
    [
        (Invoice, Invoice("Ada", 3), Invoice("Ada", 3.0)),
        (Invoice, {"customer": "Ada", "total": 3}, Invoice("Ada", 3.0)),
        (Literal["a", "b"], "b", "b"),
        (hitl.Status, hitl.Status.PENDING, hitl.Status.PENDING),
        (SecretStr, "s3cret", SecretStr("s3cret")),
        (int | None, None, None),
    ],
)
def test_answers_are_values_or_json(data_type: Any, given: Any, expected: Any) -> None:
    with testing.answers({"review": given}):
        assert ask(data_type=data_type) == expected


def test_reviews() -> None:
    with testing.answers({"review": lambda question: ["spam" in item for item in question.items]}) as asked:
        assert hitl.review(["spam", "eggs"], initial=[None, True]) == [True, False]
    assert asked["review"].items == ("spam", "eggs")
    assert asked["review"].initial == [None, True]


@pytest.mark.parametrize("library", [pd, pl])
def test_edited_data_frames(library: Any) -> None:
    frame = library.DataFrame({"sensor": ["a", "b", "c"], "celsius": [1.5, 2.5, 3.5]})
    wanted = library.DataFrame({"sensor": ["a", "B", "c", "d"], "celsius": [1.5, 20.5, 3.5, 4.5]})
    with testing.answers({"readings": wanted}):
        outcome: hitl.Outcome[Any] = hitl.new_event("readings", data_type=library.DataFrame, initial=frame).response()
    assert outcome.value is not None
    assert outcome.value.equals(wanted)
    assert [change.kind for change in outcome.changes] == ["edited", "edited", "added"]


def read(file: Any) -> bytes:
    with file.open_sync("rb") as opened:
        content: bytes = opened.read()
        return content


def test_files(tmp_path: Path) -> None:
    path = tmp_path / "scan.pdf"
    path.write_bytes(b"%PDF-1.7\n")
    with testing.answers({"path": path, "bytes": b"abc", "file": flyte.io.File(path=str(path))}):
        file = ask("path", flyte.io.File)
        assert read(file) == b"%PDF-1.7\n"
        assert file.name == "scan.pdf"
        assert read(ask("bytes", flyte.io.File)) == b"abc"
        assert read(ask("file", flyte.io.File)) == b"%PDF-1.7\n"
    assert read(file) == b"%PDF-1.7\n"


def test_limits_of_files() -> None:
    small = Annotated[flyte.io.File, hitl.Upload(max_bytes=2)]
    pdf = Annotated[flyte.io.File, hitl.Upload(media_types=("application/pdf",))]
    given = {"small": testing.in_turn(testing.rejected(b"abc"), b"ab"), "pdf": b"%PDF-1.7"}
    with testing.answers(given) as asked:
        assert read(ask("small", small)) == b"ab"
        assert read(ask("pdf", pdf)) == b"%PDF-1.7"
    assert "too large" in asked["small"].errors[0].reason


def test_invalid_answers_fail_with_the_reasons() -> None:
    with pytest.raises(testing.WrongAnswer) as caught, testing.answers({"invoice": {"customer": "Ada", "total": -1}}):
        ask("invoice", Invoice)
    assert "value.total: " in str(caught.value)
    assert "“invoice”" in str(caught.value)


def test_rejected_answers_and_validate() -> None:
    checked: list[int] = []

    def at_most_40(hours: int) -> None:
        checked.append(hours)
        if hours > 40:
            raise hitl.Invalid("Only 40 hours are left.")

    rejected = testing.rejected
    with testing.answers({"hours": testing.in_turn(rejected("many"), rejected(50), rejected(41), 12)}) as asked:
        assert ask("hours", int, validate=at_most_40) == 12
    assert checked == [50, 41, 12]
    left = FieldError(field="value", reason="Only 40 hours are left.")
    assert asked["hours"].errors[1:] == [left, left]


@pytest.mark.parametrize("options", [{}, {"validate": lambda value: True}])
def test_accepting_a_rejected_answer_fails(options: Any) -> None:
    with (
        pytest.raises(testing.WrongAnswer, match="expects a rejection"),
        testing.answers({"review": testing.in_turn(testing.rejected(True), False)}),
    ):
        ask(**options)


def test_functions_are_called_again_after_a_rejection() -> None:
    def correct(question: testing.AskedQuestion) -> Any:
        return 3 if question.errors else testing.rejected("three")

    with testing.answers({"count": correct}):
        assert ask("count", int) == 3


def test_in_turn() -> None:
    with testing.answers({"count": testing.in_turn(1, [2], 3)}):
        assert ask("count", int) == 1
        assert ask("count", list[int]) == [2]
        assert ask("count", int) == 3


def test_too_few_answers_in_turn_fail() -> None:
    with (
        pytest.raises(testing.UnexpectedQuestion, match="all answers for 'count' were used"),
        testing.answers({"count": testing.in_turn(1)}),
    ):
        [ask("count", int) for _ in range(2)]


@pytest.mark.parametrize("validate", [None, lambda value: True])
def test_never_moves_the_clock_to_the_deadline(validate: Any) -> None:
    with testing.answers({"review": testing.never()}) as asked:
        event = hitl.new_event("review", data_type=bool, validate=validate)
        assert event.status() is hitl.Status.PENDING
        with pytest.raises(TimeoutError) as caught:
            event.wait()
    assert isinstance(caught.value, EventTimedOut)
    assert asked["review"].status is hitl.Status.TIMED_OUT
    assert asked.clock.now() == event.deadline


def test_never_without_a_deadline_fails() -> None:
    with pytest.raises(testing.WrongAnswer, match="no deadline"), testing.answers({"review": testing.never()}):
        ask(timeout_seconds=None)


def test_cancelled() -> None:
    with (
        testing.answers({"review": testing.cancelled("Called off.")}) as asked,
        pytest.raises(EventCancelled, match="Called off"),
    ):
        ask()
    assert asked["review"].status is hitl.Status.CANCELLED


def test_responder_and_comment() -> None:
    with testing.answers({"review": testing.answered(True, responder="ada@example.org", comment="Well done.")}):
        outcome = hitl.new_event("review", data_type=bool).response()
    assert (outcome.value, outcome.responder, outcome.comment) == (True, "ada@example.org", "Well done.")


@pytest.mark.asyncio
async def test_left_open_until_the_clock_passes_the_deadline() -> None:
    with testing.answers({"review": testing.left_open()}) as asked:
        event = await hitl.new_event.aio("review", data_type=bool, timeout_seconds=60)
        waiting = asyncio.ensure_future(event.wait.aio())
        asked.clock.advance(59)
        assert await event.status.aio() is hitl.Status.PENDING
        asked.clock.advance(timedelta(seconds=1))
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(waiting, 20)


def test_answers_after_the_deadline_do_not_count() -> None:
    def after_an_hour(question: testing.AskedQuestion) -> bool:
        asked.clock.advance(3600)
        return True

    with testing.answers({"review": after_an_hour}) as asked, pytest.raises(TimeoutError):
        ask()
    assert asked["review"].answer is None


def test_unexpected_questions_fail_and_are_described() -> None:
    with (
        pytest.raises(testing.UnexpectedQuestion) as caught,
        testing.answers({"other": 1, "label*": 2}),
    ):
        ask("review", prompt="Is this right?")
    for text in ("“review”", "bool", "Is this right?", "'other', 'label*'", "testing.answers"):
        assert text in str(caught.value)


def test_unused_answers_fail() -> None:
    with pytest.raises(testing.UnusedAnswer) as caught, testing.answers({"review": True, "revue": True}):
        ask()
    assert "never asked 'revue'" in str(caught.value)
    assert "“review”" in str(caught.value)


def test_unused_answers_can_be_allowed() -> None:
    with testing.answers({"review": True}, allow_unused=True):
        pass


def test_asked_questions_are_a_sequence() -> None:
    with testing.answers({"*": 1}) as asked:
        for name in ("a1", "b", "a2", "b"):
            ask(name, int, prompt=f"{name}?")
    assert asked.names == ["a1", "b", "a2", "b"]
    assert [question.name for question in asked.named("a*")] == ["a1", "a2"]
    assert asked[-1] is asked["b"]
    assert [question.name for question in asked[:2]] == ["a1", "b"]
    assert repr(asked) == "Asked(['a1', 'b', 'a2', 'b'])"


def test_a_repeated_idempotency_key_needs_one_answer() -> None:
    with testing.answers({"review": testing.in_turn(True)}) as asked:
        assert ask(idempotency_key="k") is True
        assert ask(idempotency_key="k") is True
    assert len(asked) == 1
    assert asked["review"].times_asked == 2


def test_nested_blocks_fail_and_name_the_open_one() -> None:
    with testing.answers({}), pytest.raises(RuntimeError, match=r"test_testing\.py:\d+"), testing.answers({}):
        pass


def test_after_the_block_questions_are_real_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", "http://127.0.0.1:9")
    monkeypatch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")
    with testing.answers({"review": True}):
        assert hitl.new_event("review", data_type=bool).endpoint != "http://127.0.0.1:9"
    event = hitl.new_event("review", data_type=bool)
    assert event.endpoint == "http://127.0.0.1:9"
    assert event.status() is hitl.Status.PENDING


@pytest.mark.parametrize("given", [None, {3: True}])
def test_invalid_arguments(given: Any) -> None:
    with pytest.raises(InvalidParameter), testing.answers(given):
        pass


def test_threads() -> None:
    results: list[bool] = []
    with testing.answers({"review*": True}) as asked:
        threads = [threading.Thread(target=lambda n=n: results.append(ask(f"review{n}"))) for n in range(8)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    assert results == [True] * 8
    assert sorted(asked.names) == [f"review{n}" for n in range(8)]


tasks = flyte.TaskEnvironment(name="answered-by-a-test")


@tasks.task
async def asks_in_a_task(prompt: str) -> bool:
    event = await hitl.new_event.aio("in_a_task", data_type=bool, prompt=prompt)
    return await event.wait.aio()


@tasks.task
def asks_in_a_plain_task(prompt: str) -> bool:
    return hitl.new_event("in_a_task", data_type=bool, prompt=prompt).wait()


@tasks.task
async def swallows() -> str:
    try:
        return str(await asks_in_a_task("Really?"))
    except Exception:
        return "swallowed"


IN_FLYTE = """
import sys, threading
import flyte
from flyteplugins.hitl import testing
from tests.unit.test_testing import asks_in_a_plain_task, asks_in_a_task, swallows

flyte.init()
for task in (asks_in_a_task, asks_in_a_plain_task):
    with testing.answers({"in_a_task": testing.in_turn(True, False)}) as asked:
        assert flyte.run(task, "Really?").outputs()[0] is True
        assert flyte.run(task, "Really?").outputs()[0] is False
    assert asked.names == ["in_a_task"] * 2, asked
for task, arguments in ((asks_in_a_task, ["Really?"]), (swallows, [])):
    try:
        with testing.answers({}):
            print(flyte.run(task, *arguments).outputs()[0])
    except testing.UnexpectedQuestion as error:
        print(error)
    else:
        sys.exit("It did not fail.")
for given in (testing.never(), testing.cancelled("Called off.")):
    for task in (asks_in_a_task, asks_in_a_plain_task):
        with testing.answers({"in_a_task": given}):
            try:
                flyte.run(task, "Really?")
            except flyte.errors.RuntimeUserError as error:
                print(error.code, error)
# A thread pool keeps its idle workers, as the one of asyncio does.
ours = [thread.name for thread in threading.enumerate() if "hitl" in thread.name and "pool" not in thread.name]
assert not ours, ours
assert not {"fastapi", "uvicorn", "flyteplugins.hitl.app"} & set(sys.modules)
"""


def test_local_runs_need_no_app_and_no_threads(home: Path, tmp_path: Path) -> None:
    """In another process, because Flyte writes to its home directory, and to check which modules are loaded."""
    done = subprocess.run(
        [sys.executable, "-c", IN_FLYTE], capture_output=True, text=True, timeout=120, env=_environment(tmp_path)
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "The workflow asks “in_a_task” (bool)" in done.stdout
    assert done.stdout.count("\nEventTimedOut Nobody answered “in_a_task”") == 2
    assert done.stdout.count("\nEventCancelled “in_a_task” was canceled: Called off.") == 2
    assert not (tmp_path / ".flyte" / "hitl").exists()


CACHED = """
import flyte
import flyteplugins.hitl as hitl

env = flyte.TaskEnvironment(name="cached")


@env.task(cache="auto")
async def deploys() -> bool:
    event = await hitl.new_event.aio("deploy", data_type=bool, timeout_seconds=0.1, on_timeout=False)
    return await event.wait.aio()


flyte.init()
for answer in (True, False, True):
    with hitl.testing.answers({"deploy": answer}):
        assert flyte.run(deploys).outputs()[0] is answer
print("for real:", flyte.run(deploys).outputs()[0])
print("from the cache:", flyte.run(deploys).outputs()[0])
"""


def test_answers_do_not_end_up_in_the_cache_of_flyte(tmp_path: Path) -> None:
    script = tmp_path / "cached.py"
    script.write_text(CACHED)
    done = run_python(script, environment=_environment(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
    assert "for real: False" in done.stdout
    assert "from the cache: False" in done.stdout
    assert done.stdout.count("“deploy” is waiting for an answer") == 1


def _environment(home: Path) -> dict[str, str]:
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("FLYTE", "_U_"))}
    root = str(Path(__file__).resolve().parents[2])
    return {**kept, "HOME": str(home), "PYTHONPATH": os.pathsep.join([root, f"{root}/src"])}


def test_secrets_are_never_printed() -> None:
    with testing.answers({"login": {"userName": "ada", "password": "s3cret"}}) as asked:
        ask("login", Login)
    assert "ada" not in repr(asked["login"])
    assert "s3cret" not in repr(asked["login"])
    with pytest.raises(testing.WrongAnswer) as raised, testing.answers({"login": {"password": "s3cret"}}):
        ask("login", Login)
    assert "s3cret" not in str(raised.value)
