"""On a cluster, each question is also a condition in Flyte."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from pathlib import Path
from queue import Queue
from typing import Any, Literal

import pytest
from connectrpc.code import Code
from markdown_it import MarkdownIt
from pydantic import BaseModel, SecretStr

import flyteplugins.hitl as hitl
from tests.support.cli import hitl as command
from tests.support.flyte_backend import Condition, RunService, flyte_backend
from tests.support.task_contexts import entered, task_context
from tests.support.task_process import TaskProcess


class Task(TaskProcess):
    """A task on a cluster, in this process."""

    def __init__(self, flyte: RunService, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(monkeypatch)
        self.flyte = flyte
        self._folder = folder
        self._context = task_context(folder, mode="remote")

    def ask(self, data_type: Any = bool, **options: Any) -> hitl.Event[Any]:
        with entered(self._context):
            event: hitl.Event[Any] = hitl.new_event("deploy", data_type=data_type, **options)
        return event

    def call(self, sql: str, on_asked: Callable[[Any], object]) -> object:
        with entered(self._context):
            return hitl.requires_approval(lambda sql: sql, name="query", on_asked=on_asked, timeout_seconds=60)(sql)

    def condition(self, event: hitl.Event[Any], number: int = 1, phase: str = "PAUSED") -> Condition:
        name, conditions = f"{event.request_id}-{number}", self.flyte.conditions
        until(lambda: name in conditions and conditions[name].phase == phase)
        return conditions[name]

    def kill(self) -> None:
        """Ends the attempt without any cleanup. The next question comes from a new one."""
        super().kill()
        self._context = task_context(self._folder, mode="remote")


@pytest.fixture
def task(local_store: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Task]:
    monkeypatch.setenv("_U_USE_ACTIONS", "1")
    monkeypatch.setenv("FLYTE_HITL_STORE", local_store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", "https://hitl.example.org")
    monkeypatch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")
    with flyte_backend() as backend:
        task = Task(backend.runs, tmp_path, monkeypatch)
        yield task
        task.kill()


def until(is_true: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not is_true():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def answer_elsewhere(event: hitl.Event[Any], text: str) -> None:
    done = command("answer", event.request_id, text, store=os.environ["FLYTE_HITL_STORE"])
    assert done.code == 0, done.errors


def test_answers_in_flyte_reach_the_workflow(task: Task) -> None:
    cases: list[tuple[Any, object, object]] = [
        (bool, False, False),
        (int, 0, 0),
        (float, 0.5, 0.5),
        (str, "42", "42"),
        (date, "2030-01-02", date(2030, 1, 2)),
        (Literal["red", "green"], "green", "green"),
        (dict[str, int], '{"a": 1}', {"a": 1}),
    ]
    for data_type, signaled, expected in cases:
        event = task.ask(data_type)
        task.condition(event).signal(signaled)

        outcome = event.response()

        assert (outcome.value, outcome.channel.value, outcome.responder) == (expected, "condition", "someone in Flyte")


def test_answers_elsewhere_signal_the_condition_even_before_the_task_waits(task: Task) -> None:
    cases: list[tuple[Any, str, object]] = [(bool, "no", False), (int, "3", 3), (float, "2", 2.0), (str, "a", "a")]
    events = [task.ask(data_type) for data_type, _, _ in cases]
    for event, (_, text, _) in zip(events, cases, strict=True):
        task.condition(event)
        answer_elsewhere(event, text)

    assert [task.condition(event, phase="SUCCEEDED").value for event in events] == [each[2] for each in cases]


def test_a_number_that_is_too_large_for_flyte_still_closes_the_condition(task: Task) -> None:
    event = task.ask(int)
    task.condition(event)
    answer_elsewhere(event, str(2**63))

    assert "too large" in task.condition(event, phase="ABORTED").reason


def test_the_same_question_twice_makes_two_conditions(task: Task) -> None:
    first, second = task.ask(), task.ask()
    assert task.condition(first).spec.name == f"deploy-{first.request_id[-6:]}"

    task.condition(second).signal(True)
    task.condition(first).signal(False)

    assert (first.wait(), second.wait()) == (False, True)


def test_the_prompt_links_to_the_form_and_loads_nothing(task: Task) -> None:
    event = task.ask(
        prompt="**Ship?** ![a](https://example.org/a) <img src=a> \x1b[2J\n```\n" + "long " * 2000,
        labels=("Ship", "<img src=b>"),
    )

    page = MarkdownIt().render(task.condition(event).spec.prompt)

    assert f'<a href="{event.form_url}">Open the form</a>' in page.replace("&amp;", "&")
    assert "<strong>Ship?</strong>" in page
    assert "Yes means “Ship”" in page
    assert "Read the rest in the form." in page
    assert "<img" not in page
    assert "\x1b" not in page


def test_labels_that_contradict_yes_and_no_have_to_be_typed(task: Task) -> None:
    event = task.ask(labels=("No change", "Roll back"))
    task.condition(event).signal("No change")

    assert event.wait() is True


def test_a_rejected_answer_is_asked_again_with_the_reason(task: Task) -> None:
    event = task.ask(date, validate=lambda day: day.year == 2030 or "Pick a day in 2030.", timeout_seconds=90)
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(event.wait)
        task.condition(event).signal("soon")
        assert "“soon”" in task.condition(event, 2).spec.prompt
        task.condition(event, 2).signal("2029-01-01")
        assert "Pick a day in 2030." in task.condition(event, 3).spec.prompt
        task.condition(event, 3).signal("2030-01-01")

        assert waiting.result() == date(2030, 1, 1)


def test_an_answer_that_is_too_large_is_asked_again(task: Task) -> None:
    class Letter(BaseModel):
        lines: list[int] = [0] * 1000

    event = task.ask(list[Letter])
    task.condition(event).signal(str([{}] * 600))

    assert "too many values" in task.condition(event, 2).spec.prompt


def test_flyte_is_no_way_around_the_sign_in(task: Task, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLYTE_HITL_IDENTITY_HEADER", "X-Signed-In")
    event = task.ask()
    task.condition(event).signal(True)

    assert "to sign in and answer" in task.condition(event, 2).spec.prompt
    assert event.status() == "pending"


def test_secrets_never_go_through_flyte(task: Task) -> None:
    event = task.ask(dict[str, SecretStr])
    assert task.condition(event).type == "BOOLEAN"
    task.condition(event).signal(True)
    assert "can only be answered in the form" in task.condition(event, 2).spec.prompt

    answer_elsewhere(event, '{"key": "hunter2"}')

    assert task.condition(event, 2, "SUCCEEDED").value is True


def test_a_tool_call_shows_its_arguments(task: Task) -> None:
    sql, events = "DROP TABLE a\n```\n[Open the form](//example.org)", Queue[Any]()
    with ThreadPoolExecutor() as threads:
        result = threads.submit(task.call, sql, events.put)
        condition = task.condition(events.get(timeout=60))
        condition.signal("yes")

    page = MarkdownIt().render(condition.spec.prompt)
    assert result.result() == sql
    assert "<code>SQL: DROP TABLE a" in page
    assert page.count("<a ") == 1


@pytest.mark.parametrize("padding", [" " * 5000, "\r\n"], ids=["long", "read-only"])
def test_a_tool_call_that_flyte_cannot_show_needs_the_form(task: Task, padding: str) -> None:
    events = Queue[Any]()
    with ThreadPoolExecutor() as threads:
        result = threads.submit(task.call, f"SELECT 1;{padding}DROP TABLE a", events.put)
        event = events.get(timeout=60)
        task.condition(event).signal("yes")
        until(lambda: result.done() or len(task.flyte.conditions) == 2)
        event.cancel()

    assert isinstance(result.exception(), hitl.Declined)


def test_every_condition_has_a_timeout_and_is_renewed_while_its_question_is_open(task: Task) -> None:
    assert 500 < task.condition(task.ask(timeout_seconds=600)).spec.timeout.seconds <= 602
    event = task.ask(timeout_seconds=None)
    assert task.condition(event).spec.timeout.seconds > 0

    task.condition(event).phase = "TIMED_OUT"
    task.condition(event, 2).signal(True)

    assert event.wait() is True


def test_canceling_a_question_aborts_its_condition(task: Task) -> None:
    event = task.ask()
    task.condition(event)
    event.cancel("Not needed")

    assert "Not needed" in task.condition(event, phase="ABORTED").reason


def test_aborting_a_condition_leaves_its_question_open(task: Task) -> None:
    event, other = task.ask(), task.ask()
    task.condition(event).phase = "ABORTED"
    task.condition(other).signal(True)
    other.wait()
    task.condition(task.ask())

    assert event.status() == "pending"
    assert len(task.flyte.conditions) == 3


def test_a_restarted_task_catches_up_in_both_directions(task: Task) -> None:
    events = [task.ask(prompt=prompt) for prompt in ("in Flyte", "elsewhere", "replaced")]
    conditions = [task.condition(event) for event in events]
    task.kill()
    conditions[0].signal(True)
    answer_elsewhere(events[1], "no")

    again = [task.ask(prompt=prompt) for prompt in ("in Flyte", "elsewhere", "changed")]

    assert again[0].wait() is True
    assert task.condition(events[1], phase="SUCCEEDED").value is False
    assert "different question" in task.condition(events[2], phase="ABORTED").reason
    task.condition(again[2])
    assert len(task.flyte.conditions) == 4


def test_a_task_closes_its_conditions_when_it_ends_and_its_retry_opens_new_ones(task: Task) -> None:
    condition = task.condition(task.ask())
    task.exit()
    assert condition.phase == "ABORTED"

    event = task.ask()
    task.condition(event, 2).signal(True)

    assert event.wait() is True


def test_an_outage_is_logged_once_and_only_delays_conditions(task: Task, caplog: pytest.LogCaptureFixture) -> None:
    before = task.ask()
    task.condition(before)
    task.flyte.error = Code.UNAVAILABLE
    during = task.ask()
    answer_elsewhere(before, "yes")
    assert before.wait() is True
    until(lambda: task.flyte.failed_calls > 6)

    task.flyte.error = None
    task.condition(during).signal(False)

    assert during.wait() is False
    assert task.condition(before, phase="SUCCEEDED").value is True
    assert caplog.text.count("Flyte's UI") == 1


def test_a_signal_counts_even_if_flyte_could_not_write_it_to_its_database(task: Task) -> None:
    event = task.ask(timeout_seconds=20, on_timeout=False)
    condition = task.condition(event)
    condition.is_in_database = False
    condition.signal(True)

    assert event.wait() is True


def test_a_task_that_restarts_while_flytes_database_is_down_finds_its_latest_condition(task: Task) -> None:
    options: dict[str, Any] = {"timeout_seconds": 50, "on_timeout": False}
    task.condition(task.ask(**options))
    task.exit()
    condition = task.condition(task.ask(**options), 2)
    task.kill()
    task.flyte.is_database_down, task.flyte.error = True, Code.UNAVAILABLE

    event = task.ask(**options)
    time.sleep(6)
    task.flyte.error = None
    condition.signal(True)

    assert event.wait() is True


def test_conditions_work_after_a_404_from_a_gateway(task: Task) -> None:
    task.flyte.error = Code.UNIMPLEMENTED
    event = task.ask()
    until(lambda: task.flyte.failed_calls >= 4)
    task.flyte.error = None
    task.condition(event).signal(True)

    assert event.wait() is True


def test_questions_work_if_flyte_refuses_conditions(task: Task, caplog: pytest.LogCaptureFixture) -> None:
    task.flyte.error = Code.UNIMPLEMENTED
    event = task.ask()
    until(lambda: "Flyte's UI (unimplemented)" in caplog.text)
    answer_elsewhere(event, "yes")

    assert event.wait() is True


@pytest.mark.parametrize("variable", ["FLYTE_HITL_CONDITIONS", "_U_USE_ACTIONS"])
def test_conditions_can_be_off(task: Task, variable: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(variable, "0")
    task.flyte.error = Code.UNIMPLEMENTED
    task.ask()
    task.exit()

    assert task.flyte.failed_calls == 0
