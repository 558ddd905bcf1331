"""Answers your workflow's questions in tests, without an app, a browser or waiting.

```python
from flyteplugins.hitl import testing


def test_a_good_model_is_deployed():
    with testing.answers({"deploy_model": True}) as asked:
        assert deploy() == "deployed"
    assert "87%" in asked["deploy_model"].prompt
```

Answers are validated like a person's, so a test can't pass with an answer that the form would reject.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta, timezone
from fnmatch import fnmatchcase
from typing import Any, Literal, overload

from .._types import Status
from ..errors import FieldError

__all__ = [
    "AnswersFailure",
    "Asked",
    "AskedQuestion",
    "Clock",
    "UnexpectedQuestion",
    "UnusedAnswer",
    "WrongAnswer",
    "answered",
    "answers",
    "approved",
    "cancelled",
    "declined",
    "edited",
    "in_turn",
    "left_open",
    "never",
    "rejected",
]


def answers(
    given: Mapping[str, Any]
    | Mapping[re.Pattern[str], Any]
    | Mapping[str | re.Pattern[str], Any]
    | Callable[[AskedQuestion], Any],
    *,
    allow_unused: bool = False,
) -> AbstractContextManager[Asked]:
    """Answers all questions that this process asks inside the `with` block.

    Each question is answered before `new_event` returns. Only one block can be open at a time.

    Args:
        given: The answers by event name. Keys can also be patterns such as `label*`, or compiled regular expressions
            that match the whole name. Exact names win, then the first match. Instead of a mapping, you can pass one
            function that answers all questions.

            An answer is a value of the requested type, or its JSON. For a file, pass its path or its bytes. For a data
            frame, pass the edited frame. An answer can also be a function, sync or async, that takes the
            `AskedQuestion` and returns the answer. For everything else, there are `in_turn`, `rejected`, `answered`,
            `never`, `cancelled` and `left_open`. For tool calls, there are `approved`, `edited` and `declined`.
        allow_unused: Whether to accept answers to questions that are never asked.

    Returns:
        A context manager that yields the questions and the test's clock.

    Raises:
        InvalidParameter: The answers are invalid.
        RuntimeError: Another block is open.
        UnexpectedQuestion: The workflow asked a question without an answer. Raised where it's asked, and again at the
            end of the block in case the workflow caught it.
        WrongAnswer: An answer was rejected. Raised twice in the same way.
        UnusedAnswer: An answer was never used. Raised at the end of the block.
    """
    from .runtime import Answers, Block  # It imports this module.

    caller = sys._getframe(1)  # noqa: SLF001
    return Block(Answers(given, allow_unused=allow_unused), f"{caller.f_code.co_filename}:{caller.f_lineno}")


def in_turn(*answers: Any) -> Any:
    """Gives a different answer each time the question is asked.

    Args:
        answers: The answers in order. After one that is `rejected`, the next is given right away.
    """
    return _InTurn(answers)


def rejected(value: Any) -> Any:
    """Gives an answer that must be rejected. If it's accepted, the test fails.

    The question stays open, so another answer has to follow: `in_turn(rejected("maybe"), True)`. The reasons are in
    `asked[...].errors`. If a function returns a `rejected` answer, it is called again.

    Args:
        value: The answer.
    """
    return replace(_Reply.of(value), is_rejected=True)


def answered(value: Any, *, responder: str | None = None, comment: str = "") -> Any:
    """Gives an answer with a responder and a comment, for workflows that use `event.response()`.

    Args:
        value: The answer.
        responder: The name of the person who answers.
        comment: Their comment.
    """
    return _Reply(value=value, responder=responder, comment=comment)


def approved(*, remember: bool = False) -> Any:
    """Runs a tool with `requires_approval` as the model called it. `True` does the same.

    Args:
        remember: Whether to check “Don't ask again in this run”. The tool needs `remember=`.
    """
    return {"approved": True, "remember": True} if remember else True


def edited(**arguments: Any) -> Any:
    """Runs a tool with `requires_approval`, with some arguments changed.

    Args:
        arguments: The new values. The other arguments stay as they are.
    """
    return {"approved": True, "arguments": arguments}


def declined(reason: str = "") -> Any:
    """Declines a call to a tool with `requires_approval`.

    Args:
        reason: The reason, which the model gets.
    """
    return {"approved": False, "reason": reason}


def never() -> Any:
    """Lets the question time out. As soon as the workflow waits for it, the clock moves to its deadline.

    The workflow then gets the value of `on_timeout=`, or `EventTimedOut`. If Flyte runs the task, it wraps that error
    in a `flyte.errors.RuntimeUserError` with the code `"EventTimedOut"`.
    """
    return _Reply(action="time out")


def cancelled(reason: str = "") -> Any:
    """Cancels the question, so that waiting for it raises `EventCancelled`.

    If Flyte runs the task, it wraps that error in a `flyte.errors.RuntimeUserError`.

    Args:
        reason: The reason.
    """
    return _Reply(action="cancel", comment=reason)


def left_open() -> Any:
    """Leaves the question open until the workflow cancels it or you move `asked.clock` past its deadline.

    Use it if the workflow runs in another thread or `asyncio` task. Otherwise the test would wait forever.
    """
    return _Reply(action="leave open")


@dataclass(frozen=True, kw_only=True)
class _Reply:
    """What the test does with a question.

    Attributes:
        comment: The comment on the answer, or the reason for canceling.
        is_rejected: Whether the answer must be rejected.
    """

    action: Literal["answer", "time out", "leave open", "cancel"] = "answer"
    value: Any = None
    responder: str | None = None
    comment: str = ""
    is_rejected: bool = False

    @classmethod
    def of(cls, answer: Any) -> _Reply:
        return answer if isinstance(answer, cls) else cls(value=answer)


@dataclass(frozen=True)
class _InTurn:
    """One answer for each time that the question is asked."""

    answers: tuple[Any, ...]


class Clock:
    """The test's clock. It starts at the current time, and only moves when you move it.

    It controls deadlines and the times in outcomes. It doesn't affect Flyte's timeouts, `time.time()` or
    `asyncio.sleep()`.
    """

    def __init__(self) -> None:
        self._now = datetime.now(timezone.utc)

    def now(self) -> datetime:
        """The current time of the test, in UTC."""
        return self._now

    def advance(self, by: float | timedelta) -> None:
        """Moves the clock forward. Questions whose deadline passes time out.

        Args:
            by: How far, in seconds or as a `timedelta`.
        """
        self._now += by if isinstance(by, timedelta) else timedelta(seconds=by)

    def advance_to(self, moment: datetime) -> None:
        """Moves the clock forward to a time. Does nothing if that time has already passed.

        Args:
            moment: The time, with a time zone.
        """
        self._now = max(self._now, moment)


@dataclass(eq=False, kw_only=True)
class AskedQuestion:
    """A question that the workflow asked, and what happened to it.

    Attributes:
        name: The event's name.
        prompt: The prompt, as the workflow wrote it.
        data_type: The type of the answer. For a review, the type of the whole list.
        show: The titles of the attachments. Attachments without a title have their file name.
        initial: The initial value of the form, or `None`. For a review, a list with one value per item.
        items: The items of a review. Empty for other questions.
        asked_at: When it was asked, by the test's clock, in UTC.
        deadline: The deadline in UTC, or `None` for no limit.
        times_asked: How often it was asked. More than 1 if a task was retried or an idempotency key was reused.
        answer: The accepted answer, as the test gave it, or `None`.
        errors: The errors of all rejected answers, in order.
        status: The current status.
        has_secrets: Whether the answer may contain a secret. Such answers are never printed.
    """

    name: str
    prompt: str
    data_type: Any
    show: tuple[str, ...]
    initial: Any
    items: tuple[Any, ...]
    asked_at: datetime
    deadline: datetime | None
    times_asked: int = 1
    answer: Any = None
    errors: list[FieldError] = field(default_factory=list)
    status: Status = Status.PENDING
    has_secrets: bool = False

    @property
    def arguments(self) -> dict[str, Any]:
        """For a tool call, the arguments that the form starts with."""
        return dict(self.initial["arguments"])

    def __repr__(self) -> str:
        answer = "<hidden>" if self.has_secrets and self.answer is not None else repr(self.answer)
        return f"AskedQuestion(name={self.name!r}, prompt={self.prompt!r}, answer={answer})"


# Not a `Sequence`: type checkers would reject `"name" in asked`.
class Asked:
    """The questions that the workflow asked, in order.

    Get a question by its position (`asked[0]`) or by its name (`asked["review"]`, the last one with that name).

    Attributes:
        clock: The test's clock.
    """

    def __init__(self) -> None:
        self.clock = Clock()
        self._questions: list[AskedQuestion] = []

    @property
    def names(self) -> list[str]:
        """The names of all questions, in order."""
        return [question.name for question in self._questions]

    def named(self, pattern: str) -> list[AskedQuestion]:
        """Returns all questions with a name, in order.

        Args:
            pattern: A name, or a pattern such as `label*`.
        """
        return [each for each in self._questions if each.name == pattern or fnmatchcase(each.name, pattern)]

    @overload
    def __getitem__(self, which: int | str) -> AskedQuestion: ...

    @overload
    def __getitem__(self, which: slice) -> Sequence[AskedQuestion]: ...

    def __getitem__(self, which: int | str | slice) -> AskedQuestion | Sequence[AskedQuestion]:
        if not isinstance(which, str):
            return self._questions[which]
        for question in reversed(self._questions):
            if question.name == which:
                return question
        raise KeyError(f"The workflow didn't ask {which!r}. It asked: {', '.join(map(repr, self.names)) or 'nothing'}.")

    def __contains__(self, which: object) -> bool:
        return which in self._questions or which in self.names

    def __iter__(self) -> Iterator[AskedQuestion]:
        return iter(tuple(self._questions))

    def __len__(self) -> int:
        return len(self._questions)

    def __repr__(self) -> str:
        return f"Asked({self.names!r})"


class AnswersFailure(AssertionError):
    """The workflow's questions and the test's answers don't match."""


class UnexpectedQuestion(AnswersFailure):
    """The workflow asked a question that the test has no answer for."""


class UnusedAnswer(AnswersFailure):
    """The test has an answer to a question that the workflow never asked."""


class WrongAnswer(AnswersFailure):
    """An answer was rejected, or accepted although the test expects a rejection."""
