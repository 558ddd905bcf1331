"""The pytest plugin: unanswered questions fail at once, and the `hitl_answers` fixture answers them.

It is outside the package because pytest loads it in every run, and importing anything from the package imports Flyte.
"""

from __future__ import annotations

import sys
from collections.abc import Generator
from contextlib import AbstractContextManager
from types import TracebackType
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from flyteplugins.hitl.testing import AnsweringRuntime, Asked

__tracebackhide__ = True

MODES = ("fail", "ask")
NAME = "hitl_unanswered"


def pytest_addoption(parser: pytest.Parser) -> None:
    text = "what to do with questions that the test doesn't answer: `fail` (default), or `ask` a person"
    parser.getgroup("hitl", "human-in-the-loop").addoption("--hitl-unanswered", choices=MODES, dest=NAME, help=text)
    parser.addini(NAME, text, default=MODES[0])


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", f"{NAME}(mode): overrides --hitl-unanswered ({' or '.join(MODES)}).")
    _check_mode(config.getini(NAME), "The ini option")
    if "flyteplugins.hitl._workflow.runtime" in sys.modules:
        # If it's imported later, it finds this plugin itself.
        from flyteplugins.hitl._workflow.runtime import replace_runtime

        replace_runtime(runtime_override)


class _Guard(AbstractContextManager[None]):
    """Fails a phase of a test if a question had no answer, even if the workflow caught the error."""

    def __init__(self) -> None:
        self.is_on = False
        self.runtime: AnsweringRuntime | None = None

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        if self.runtime is not None:
            self.runtime.raise_failure(error)


class HitlAnswers(AbstractContextManager[None]):
    """The `hitl_answers` fixture. Call it like `testing.answers`."""

    def __init__(self) -> None:
        self._block: AbstractContextManager[Asked] | None = None

    def __call__(self, given: Any, *, allow_unused: bool = False) -> Asked:
        """Answers all questions until the test ends."""
        from flyteplugins.hitl import testing

        block = testing.answers(given, allow_unused=allow_unused)
        asked = block.__enter__()
        self._block = block
        return asked

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        block, self._block = self._block, None
        if block is not None:
            block.__exit__(kind, error, traceback)


_guard = _Guard()
_answers = HitlAnswers()


@pytest.fixture
def hitl_answers() -> Generator[HitlAnswers, None, None]:
    """Answers your workflow's questions until the test ends: `asked = hitl_answers({"review": True})`."""
    with _answers:  # Usually `pytest_runtest_call` has ended it, unless the test never ran.
        yield _answers


def runtime_override() -> AnsweringRuntime | None:
    """The runtime for the current test, or `None` to ask for real."""
    if _guard.is_on and _guard.runtime is None:
        from flyteplugins.hitl.testing import AnsweringRuntime, Answers

        _guard.runtime = AnsweringRuntime(
            Answers({}),
            "Use `with flyteplugins.hitl.testing.answers({...}):` or the `hitl_answers` fixture. If a person should "
            "answer, run pytest with `--hitl-unanswered=ask`.",
        )
    return _guard.runtime


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, Any, Any]:
    _guard.is_on = _mode(item) == "fail"
    try:
        return (yield)
    finally:
        _guard.is_on, _guard.runtime = False, None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup() -> Generator[None, Any, Any]:
    with _guard:
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None, Any, Any]:
    with _guard, _answers:
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Generator[None, Any, Any]:
    with _guard:
        return (yield)


def _mode(item: pytest.Item) -> str:
    marker = item.get_closest_marker(NAME)
    if marker is not None:
        arguments = [*marker.args, *marker.kwargs.values()]
        return _check_mode(arguments[0] if arguments else None, f"{item.nodeid}: the marker")
    return str(item.config.getoption(NAME) or item.config.getini(NAME))


def _check_mode(mode: object, source: str) -> str:
    if mode not in MODES:
        raise pytest.UsageError(f"{source} {NAME} is {mode!r}, but must be {' or '.join(MODES)}.")
    return str(mode)
