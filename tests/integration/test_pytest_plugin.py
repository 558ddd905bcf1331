"""The pytest plugin, tested by running pytest in another process."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]
PLUGIN = ("--disable-plugin-autoload", "-p", "asyncio", "-p", "hitl")
"""Loads only two plugins, because the others take seconds."""

SUITE = """
import asyncio

import flyte
import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl import testing

env = flyte.TaskEnvironment(name="suite")


@env.task
async def main() -> bool:
    event = await hitl.new_event.aio("review", data_type=bool, prompt="Is this right?")
    return await event.wait.aio()


def ask(**options):
    return hitl.new_event("review", data_type=bool, prompt="Is this right?", **options).wait()


def test_passes():
    with testing.answers({"review": True}) as asked:
        assert ask()
    assert asked["review"].prompt == "Is this right?"


def test_never():
    with testing.answers({"review": testing.never()}), pytest.raises(TimeoutError):
        ask()


def test_clock():
    with testing.answers({"review": testing.left_open()}) as asked:
        event = hitl.new_event("review", data_type=bool)
        asked.clock.advance(3600)
        with pytest.raises(TimeoutError):
            event.wait()


def test_rejected_then_accepted():
    with testing.answers({"review": testing.in_turn(testing.rejected("maybe"), True)}) as asked:
        assert ask()
    assert asked["review"].errors[0].field == "value"


def test_plain_task():
    with testing.answers({"review": True}):
        assert asyncio.run(main())


def test_local_run():
    with testing.answers({"review": True}):
        assert flyte.run(main).outputs()[0] is True


@pytest.mark.asyncio
async def test_async():
    with testing.answers({"review": True}):
        assert await main()


@pytest.mark.parametrize("decision", [True, False])
def test_parametrized(hitl_answers, decision):
    asked = hitl_answers({"review": decision})
    assert ask() is decision
    assert asked.names == ["review"]


def test_unexpected():
    with testing.answers({"label*": "spam"}):
        ask()


def test_unexpected_in_local_run():
    with testing.answers({}):
        flyte.run(main)


def test_unused():
    with testing.answers({"review": True, "revue": True}):
        ask()


def test_wrong():
    with testing.answers({"review": "maybe"}):
        ask()


def test_fixture_unused(hitl_answers):
    hitl_answers({"review": True, "revue": True})
    ask()


def test_fixture_unexpected_and_swallowed(hitl_answers):
    hitl_answers({})
    try:
        ask()
    except Exception:
        pass


def test_fixture_hides_no_failure(hitl_answers):
    hitl_answers({"review": True})
    assert 1 + 1 == 3


def test_forgotten():
    ask()


def test_forgotten_in_local_run():
    flyte.run(main)


def test_forgotten_and_swallowed():
    try:
        ask()
    except Exception:
        pass


@pytest.fixture
def asks():
    ask()


def test_forgotten_in_a_fixture(asks):
    pass


@pytest.mark.hitl_unanswered("ask")
def test_asks_a_person():
    with pytest.raises(TimeoutError):
        ask(timeout_seconds=0.1)


def test_is_guarded_again():
    with pytest.raises(ZeroDivisionError):
        try:
            ask()
        finally:
            1 / 0


def test_is_clean_after_all():
    with testing.answers({"review": True}):
        assert ask()
"""

PASSED = (
    "passes",
    "never",
    "clock",
    "rejected_then_accepted",
    "plain_task",
    "local_run",
    "async",
    "parametrized[True]",
    "parametrized[False]",
    "asks_a_person",
    "is_clean_after_all",
)
UNEXPECTED = "The workflow asks “review” (bool), but the test has no answer for it.\n    Prompt: Is this right?"
FAILED = {
    "unexpected": f"{UNEXPECTED}\n    Answers: 'label*'",
    "unexpected_in_local_run": UNEXPECTED,
    "unused": "The workflow never asked 'revue'.\nIt asked: “review”.",
    "wrong": "The answer 'maybe' to “review” was rejected:\n    value: “maybe” is neither",
    "fixture_unused": "The workflow never asked 'revue'.\nIt asked: “review”.",
    "fixture_unexpected_and_swallowed": UNEXPECTED,
    "fixture_hides_no_failure": "assert (1 + 1) == 3",
    "forgotten": "flyteplugins.hitl.testing.answers({...})",
    "forgotten_in_local_run": UNEXPECTED,
    "forgotten_and_swallowed": UNEXPECTED,
    "forgotten_in_a_fixture": UNEXPECTED,
    "is_guarded_again": UNEXPECTED,
}


@dataclass(frozen=True)
class Run:
    """The result of running pytest.

    Attributes:
        code: Its exit code.
        output: What it printed.
        messages: The error of each test, or `None` if it passed, by its name without `test_`.
    """

    code: int
    output: str
    messages: Mapping[str, str | None]


def pytest_run(folder: Path, source: str, *options: str, path: str = "", ini: str = "") -> Run:
    """Runs pytest on one file, without the settings of this machine."""
    (folder / "test_suite.py").write_text(source, encoding="utf-8")
    (folder / "pytest.ini").write_text(f"[pytest]\nasyncio_default_fixture_loop_scope = function\n{ini}\n")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("FLYTE", "_U_", "PYTEST"))}
    home = folder / "home"
    home.mkdir(exist_ok=True)
    search = os.pathsep.join(filter(None, [str(ROOT / "src"), path]))
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, "-p", "no:cacheprovider", "--junitxml=junit.xml"],
        cwd=folder,
        env={**inherited, "HOME": str(home), "PYTHONPATH": search, "PYTHONIOENCODING": "utf-8"},
        capture_output=True,
        encoding="utf-8",
        timeout=120,
    )
    assert done.returncode != pytest.ExitCode.INTERNAL_ERROR, done.stdout
    return Run(done.returncode, done.stdout + done.stderr, _messages(folder / "junit.xml"))


def _messages(report: Path) -> dict[str, str | None]:
    if not report.is_file():
        return {}
    messages: dict[str, str | None] = {}
    for case in ElementTree.parse(report).iter("testcase"):
        problem = next((each for each in case if each.tag in ("failure", "error")), None)
        messages[case.attrib["name"].removeprefix("test_")] = None if problem is None else problem.attrib["message"]
    return messages


@pytest.fixture(scope="module")
def suite(tmp_path_factory: pytest.TempPathFactory) -> Run:
    """Runs all tests in one process, so each sees what the one before has left."""
    return pytest_run(tmp_path_factory.mktemp("suite"), SUITE, *PLUGIN)


@pytest.mark.parametrize("name", PASSED)
def test_passing_tests(suite: Run, name: str) -> None:
    assert suite.messages[name] is None


@pytest.mark.parametrize("name", FAILED)
def test_failing_tests_say_why(suite: Run, name: str) -> None:
    assert FAILED[name] in (suite.messages[name] or "It passed.")


def test_no_test_is_forgotten_here(suite: Run) -> None:
    assert set(suite.messages) == {*PASSED, *FAILED}


def test_tracebacks_end_where_the_workflow_asks(suite: Run) -> None:
    assert "return hitl.new_event(" in suite.output
    # This is how pytest prints locations. Flyte logs them differently.
    assert re.search(r"test_\w+\.py:\d+: ", suite.output)
    assert not re.search(r"(hitl/testing|_hitl_pytest)\.py:\d+", suite.output)


def test_tracebacks_of_runs_hide_flyte(suite: Run) -> None:
    assert 'event = await hitl.new_event.aio("review"' in suite.output
    assert not re.search(r"_local_controller\.py:\d+", suite.output)


ASKS = """
import pytest

def test_asks():
    import flyteplugins.hitl as hitl
    with pytest.raises(TimeoutError):
        hitl.new_event("review", data_type=bool, timeout_seconds=0.1).wait()
"""


def test_the_first_question_of_a_process_fails_too(tmp_path: Path) -> None:
    """The package isn't imported yet when the test starts."""
    run = pytest_run(tmp_path, ASKS, *PLUGIN)

    assert "The workflow asks “review”" in (run.messages["asks"] or "")


def test_option_to_ask_a_person(tmp_path: Path) -> None:
    run = pytest_run(tmp_path, ASKS, *PLUGIN, "--hitl-unanswered=ask", "-s")

    assert run.messages == {"asks": None}
    assert "“review” is waiting for an answer" in run.output


MARKED = """
import pytest
@pytest.mark.hitl_unanswered(mode={mode!r})
def test_marked():
    pass
"""


def test_invalid_marker(tmp_path: Path) -> None:
    run = pytest_run(tmp_path, MARKED.format(mode="wrong"), *PLUGIN)

    assert "test_marked: the marker hitl_unanswered is 'wrong', but must be fail or ask." in run.output


LOADED = """
import sys

def test_nothing_is_loaded(request):
    assert request.config.pluginmanager.has_plugin("hitl")
    assert not {"flyte", "flyteplugins.hitl", "pydantic"} & set(sys.modules)
"""


def test_nothing_is_imported_until_a_test_asks(tmp_path: Path) -> None:
    assert pytest_run(tmp_path, LOADED, *PLUGIN).messages == {"nothing_is_loaded": None}


ENTRY_POINT = """
def test_plugins(request):
    plugin = request.config.pluginmanager.get_plugin("hitl")
    print("The plugin is", plugin)
"""


@pytest.fixture
def installed(tmp_path: Path) -> str:
    """A folder with the entry point from `pyproject.toml`, as if the package was installed."""
    declared = (ROOT / "pyproject.toml").read_text(encoding="utf-8")
    table = re.search(r"\[project\.entry-points\.pytest11\]\n((?:\w+ = .*\n)+)", declared)
    assert table is not None
    folder = tmp_path / "site"
    information = folder / "hitl_declared-1.dist-info"
    information.mkdir(parents=True)
    (information / "METADATA").write_text("Metadata-Version: 2.1\nName: hitl-declared\nVersion: 1\n")
    (information / "entry_points.txt").write_text("[pytest11]\n" + table[1].replace('"', ""))
    return str(folder)


def test_entry_point(tmp_path: Path, installed: str) -> None:
    run = pytest_run(tmp_path, ENTRY_POINT, "-s", "--assert=plain", "-p", "no:schemathesis", path=installed)

    assert "The plugin is <module 'flyteplugins." in run.output
