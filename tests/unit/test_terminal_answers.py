"""Answers typed in a script's terminal: each line is validated like the form."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Any, Literal

import pytest
from pydantic import SecretStr

import flyteplugins.hitl as hitl
from flyteplugins.hitl._core.types import Channel
from flyteplugins.hitl._events.answers import Submission
from flyteplugins.hitl._events.links import FormLink
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._forms.tool_arguments import Parameters
from flyteplugins.hitl._storage.records import Initial
from flyteplugins.hitl._workflow.terminal import TerminalReply, format_call, format_question, terminal_reply
from flyteplugins.hitl.errors import InvalidAnswer
from tests.unit.questions import create_request, question

pytestmark = pytest.mark.asyncio

SHIP = ("Ship it", "Hold")


async def reply_to(service: Service, data_type: Any, **details: Any) -> TerminalReply:
    reply = terminal_reply(await create_request(service, question(data_type, **details)))
    assert reply is not None
    return reply


async def value_of(service: Service, line: str, data_type: Any, **details: Any) -> object:
    reply = await reply_to(service, data_type, **details)
    submission = Submission(value=reply.entries(line), channel=Channel.TERMINAL)
    return submission.validate_value(reply.request.question)


@pytest.mark.parametrize(
    ("data_type", "line", "expected"),
    [
        (bool, "y", True),
        (int, "42", 42),
        (str, "  as it was typed ", "  as it was typed "),
        (datetime, "2026-12-24 18:00", "2026-12-24T18:00:00Z"),
        (Literal["cat", "dog"], "2", "dog"),
        (Literal["cat", "dog"], "CAT", "cat"),
        (Literal[3, 1, 2], "1", 1),
        (hitl.Approval, "n: too early", {"approved": False, "reason": "too early"}),
    ],
)
async def test_valid_lines(service: Service, data_type: Any, line: str, expected: object) -> None:
    assert await value_of(service, line, data_type) == expected


@pytest.mark.parametrize(("line", "expected"), [("ship it", True), ("HOLD", False), ("no", False)])
async def test_button_labels_can_be_typed(service: Service, line: str, expected: bool) -> None:
    assert await value_of(service, line, bool, labels=SHIP) is expected


@pytest.mark.parametrize(
    ("data_type", "line"),
    [
        (bool, "maybe"),
        (bool, "y but not yet"),
        (int, "1.5"),
        (Literal["cat", "dog"], "3"),
        (Literal["cat", "CAT"], "Cat"),
        (Literal["2", "3"], "1"),
    ],
)
async def test_ambiguous_and_invalid_lines_are_rejected(service: Service, data_type: Any, line: str) -> None:
    with pytest.raises(InvalidAnswer):
        await value_of(service, line, data_type, labels=SHIP if data_type is bool else None)


async def test_required_reason(service: Service) -> None:
    approval = Annotated[hitl.Approval, hitl.ReasonRequired("reject")]

    with pytest.raises(InvalidAnswer, match=r"value\.reason: Say why"):
        await value_of(service, "n", approval)

    assert await value_of(service, "Reject, too early", approval) == {"approved": False, "reason": "too early"}


@pytest.mark.parametrize(
    ("data_type", "labels"),
    # "no" could mean "No change", which is a yes.
    [(SecretStr, None), (list[int], None), (bool, ("No change", "Change")), (bool, ("Keep", "Yes, delete"))],
)
async def test_questions_that_need_the_form(service: Service, data_type: Any, labels: Any) -> None:
    assert terminal_reply(await create_request(service, question(data_type, labels=labels))) is None


async def test_instructions(service: Service) -> None:
    assert (await reply_to(service, bool, labels=SHIP, initial=True)).instructions().splitlines() == [
        "Suggested: Ship it",
        "To answer “review” here, type y for Ship it or n for Hold and press Enter.",
    ]
    assert "  1  cat" in (await reply_to(service, Literal["cat", "dog"])).instructions().splitlines()
    # Choices that are numbers have no other numbers.
    assert "  2" in (await reply_to(service, Literal[2, 1])).instructions().splitlines()


async def test_a_prompt_keeps_its_indentation(service: Service) -> None:
    request = await create_request(service, question(bool, prompt="if late:\n    skip()\nrun()"))

    printed = format_question(FormLink(request=request, endpoint="", token=""), service.clock.now())
    assert "\n  if late:\n      skip()\n  run()\n" in printed


async def test_an_argument_of_a_tool_cannot_imitate_another() -> None:
    spec = Parameters(lambda amount, reason: None).spec({"amount": 900, "reason": "Late\nAmount: 9"}, ())

    assert spec.form().proposed_call().splitlines() == ["Amount: 900", "Reason: Late", "  > Amount: 9"]


async def test_a_wrapped_line_of_an_argument_cannot_imitate_a_new_one() -> None:
    spec = Parameters(lambda sql: None).spec({"sql": "DELETE FROM t -- one WHERE id = 7\nLIMIT 1"}, ())

    rows = format_call(spec.form(), {}, indent=0, width=31).splitlines()
    assert rows == ["SQL: DELETE FROM t -- one ", "  ↳ WHERE id = 7", "  > LIMIT 1"]


async def test_a_line_fits_even_if_only_the_terminal_knows_that_its_characters_are_wide() -> None:
    spec = Parameters(lambda sql: None).spec({"sql": "☰" * 20}, ())

    assert format_call(spec.form(), {}, indent=0, width=30).splitlines() == ["SQL: " + "☰" * 10, "  ↳ " + "☰" * 10]


async def test_an_entry_of_a_list_cannot_imitate_an_escaped_one() -> None:
    spec = Parameters(lambda commands: None).spec({"commands": ["> data.db", r"\> data.db"]}, ())

    assert format_call(spec.form(), {}, indent=0, width=80).splitlines()[1:] == [r"  \> data.db", r"  \\> data.db"]


@pytest.mark.parametrize("mark", ["↳", ">"])
async def test_an_entry_of_a_list_cannot_imitate_the_rest_of_another(mark: str) -> None:
    spec = Parameters(lambda commands: None).spec({"commands": ["ls  # Don't", f"{mark} ; rm data"]}, ())

    assert f"\n  {mark}" not in format_call(spec.form(), {}, indent=0, width=80)


@pytest.mark.parametrize("sql", ["DROP TABLE users" + "\n" * 500, "DROP TABLE users\u3164"], ids=["long", "invisible"])
async def test_a_tool_call_that_a_terminal_would_hide_can_only_be_declined(service: Service, sql: str) -> None:
    spec: Any = Parameters(lambda sql: None).spec({"sql": sql}, ())
    asked = question().model_copy(update={"answer_schema": spec.schema, "initial": Initial(value=spec.initial.json)})
    reply = terminal_reply(await create_request(service, asked))
    assert reply is not None

    assert reply.entries("Decline, no way").one("value.reason") == "no way"
    for line in ("y", "Run", "true", "1"):
        with pytest.raises(InvalidAnswer, match="only decline"):
            reply.entries(line)
