"""`flyte hitl` without a store: the reference, prompts, exit codes and formatting."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Annotated, Any, Literal

import click
import pytest
from click.testing import CliRunner
from flyte.io import File
from pydantic import BaseModel, Field

import flyteplugins.hitl as hitl
from flyteplugins.hitl import errors
from flyteplugins.hitl._forms.form import Form
from flyteplugins.hitl._storage.records import Request
from flyteplugins.hitl.cli import hitl as group
from flyteplugins.hitl.cli.answer import FormPrompter
from flyteplugins.hitl.cli.questions import first_line, format_duration
from flyteplugins.hitl.cli.session import ExitCode, Output, exit_code_of
from tests.support.scripts import REPOSITORY
from tests.unit.questions import make_request

CONTEXT = click.Context(group)
COMMANDS = [command for name in group.list_commands(CONTEXT) if (command := group.get_command(CONTEXT, name))]
REFERENCE = (REPOSITORY / "docs" / "reference" / "cli.md").read_text()


def section(title: str) -> str:
    """The text below a heading, up to the next heading of the same or a higher level."""
    level = len(title) - len(title.lstrip("#"))
    _, found, after = REFERENCE.partition(f"\n{title}\n")
    assert found, f"The reference has no {title!r}."
    return re.split(rf"^#{{1,{level}}} ", after, maxsplit=1, flags=re.MULTILINE)[0]


def heading(command: click.Command) -> str:
    words = {"request_id": "ID", "value": "[VALUE]"}
    arguments = [words[each.name or ""] for each in command.params if isinstance(each, click.Argument)]
    return " ".join(["###", command.name or "", *arguments])


def options(command: click.Command) -> set[str]:
    found = {option for each in command.params if isinstance(each, click.Option) for option in each.opts}
    return found - {"--store", "--json", "--help"}


def test_reference_lists_all_commands() -> None:
    documented = re.findall(r"^### .+$", section("## Commands"), re.MULTILINE)

    assert sorted(documented) == sorted(map(heading, COMMANDS))


@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: command.name)
def test_reference_lists_all_options(command: click.Command) -> None:
    assert set(re.findall(r"^\| `(--[a-z-]+)[ `]", section(heading(command)), re.MULTILINE)) == options(command)


def test_reference_lists_all_exit_codes() -> None:
    codes = re.findall(r"^\| (\d+) \|", section("## Exit codes"), re.MULTILINE)

    assert [int(code) for code in codes] == sorted(ExitCode)


@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: command.name)
def test_examples_in_the_help_are_valid(command: click.Command) -> None:
    title, *lines = (command.epilog or "").split("\n\n")

    assert title == "Examples:"
    assert lines
    for line in lines:
        words = shlex.split(re.split(r" [|<] ", line.removeprefix("- "))[0])
        assert words[:3] == ["flyte", "hitl", command.name]
        command.make_context(command.name, words[3:])


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (errors.RequestNotFound("x"), ExitCode.NOT_FOUND),
        (errors.DeadlinePassed("x", None), ExitCode.CLOSED),
        (errors.Invalid("x"), ExitCode.REJECTED),
        (errors.TooManyRequests("x"), ExitCode.STORE),
        (errors.StoreUnavailable("x"), ExitCode.STORE),
        (errors.StoreRefused("x"), ExitCode.STORE),
        (errors.DamagedRecord("x"), ExitCode.FAILED),
        (errors.InvalidParameter("x"), ExitCode.USAGE),
        (errors.HitlError("x"), ExitCode.FAILED),
    ],
    ids=lambda value: type(value).__name__,
)
def test_exit_codes(error: errors.HitlError, expected: ExitCode) -> None:
    assert exit_code_of(error) is expected


@pytest.mark.parametrize(
    ("prompt", "expected"),
    [("\n\n# Deploy?\nMore.", "Deploy?"), ("#\n## \nYes", "Yes")],
)
def test_first_line_of_a_prompt(prompt: str, expected: str) -> None:
    assert first_line(prompt) == expected


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [(-5, "0 s"), (59, "59 s"), (119, "1 min"), (3_660, "1 h 1 min"), (86_400 * 3 + 7_200, "3 d 2 h")],
)
def test_durations(seconds: float, expected: str) -> None:
    assert format_duration(timedelta(seconds=seconds)) == expected


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"
    lives: int = 9


class Dog(BaseModel):
    kind: Literal["dog"] = "dog"
    name: str


Pet = Annotated[Cat | Dog, Field(discriminator="kind")]


class Tree(BaseModel):
    name: str
    children: list[Tree] = []


@dataclass
class Box:
    width: int
    is_open: bool = False
    note: str | None = None
    lid: Cat | None = None


def prompt(request: Request, typed: Sequence[str]) -> tuple[Any, str]:
    """Types one line after the other, and returns the answer and the comment."""
    with CliRunner().isolation(input="".join(f"{line}\n" for line in typed)):
        prompter = FormPrompter(Output(as_json=False), request, None)
        prompter.prompt()
    return Form(request.question.answer_schema).parse_form(prompter.entries), prompter.comment or ""


@pytest.mark.parametrize(
    ("data_type", "typed", "expected"),
    [
        (bool, ["y"], True),
        (bool, ["maybe", "approve"], True),
        (Literal["x", "y", "z"], ["2"], "y"),
        (Literal[10, 20, 1], ["2", "1"], 1),
        (set[Literal["2", "1", "x"]], ["1, x"], ["1", "x"]),
        (list[int], ["y", "1", "y", "2", "n"], [1, 2]),
        (dict[str, int], ["y", "a", "1", "y", "b", "2", "n"], {"a": 1, "b": 2}),
        (int | str, ["2", "x"], "x"),
        (Pet, ["2", "Rex"], {"kind": "dog", "name": "Rex"}),
        (
            Box,
            ["3", "2", "hi", "y", ""],
            {"width": 3, "is_open": False, "note": "hi", "lid": {"kind": "cat", "lives": 9}},
        ),
        (Tree, ["oak", "y", "twig", "n", "n"], {"name": "oak", "children": [{"name": "twig", "children": []}]}),
        (hitl.Approval, ["2", "too dear"], {"approved": False, "reason": "too dear"}),
    ],
    ids=str,
)
def test_prompts_for_each_field(data_type: Any, typed: list[str], expected: Any) -> None:
    value, comment = prompt(make_request(data_type), [*typed, "as agreed", "y"])

    assert value == expected
    assert type(value) is type(expected)
    assert comment == "as agreed"


@pytest.mark.parametrize(
    ("data_type", "initial", "lines"),
    [
        (int, 7, 1),
        (Box, Box(width=3, is_open=True, note="hi", lid=Cat(lives=3)), 5),
        (list[int], [1, 2], 3),
        (Pet, Dog(name="Rex"), 2),
    ],
    ids=str,
)
def test_enter_keeps_the_initial_value(data_type: Any, initial: Any, lines: int) -> None:
    request = make_request(data_type, initial=initial)
    assert request.question.initial is not None

    value, _ = prompt(request, [""] * (lines + 2))

    assert value == request.question.initial.value


def test_files_need_the_form() -> None:
    with pytest.raises(errors.InvalidParameter, match="flyte hitl open"):
        prompt(make_request(File), ["y", "name", "x"])
