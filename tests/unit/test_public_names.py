"""The documented names of the package, and the parameters of `new_event`."""

from __future__ import annotations

import inspect
import re
import subprocess
import sys
from pathlib import Path
from types import ModuleType

import pytest

import flyteplugins.hitl as hitl
from flyteplugins.hitl import testing
from flyteplugins.hitl._core.types import UNSET

DOCUMENTED_PARAMETERS = {
    "name": inspect.Parameter.empty,
    "data_type": inspect.Parameter.empty,
    "scope": "run",
    "prompt": "Please provide a value",
    "timeout_seconds": 3600,
    "poll_interval_seconds": 5,
}
ADDED_PARAMETERS = {
    "initial": UNSET,
    "labels": None,
    "show": None,
    "validate": None,
    "on_timeout": UNSET,
    "idempotency_key": None,
    "notify": None,
    "remind_after": None,
    "on_asked": None,
}

ROOT = Path(hitl.__file__).parent


@pytest.mark.parametrize("module", [hitl, testing], ids=lambda module: module.__name__)
def test_every_public_name_exists(module: ModuleType) -> None:
    assert [name for name in module.__all__ if not hasattr(module, name)] == []


def test_the_namespace_package_does_not_hide_other_plugins() -> None:
    assert not (ROOT.parent / "__init__.py").exists()


def test_new_event_has_the_documented_parameters() -> None:
    parameters = inspect.signature(hitl.new_event).parameters
    defaults = {name: parameter.default for name, parameter in parameters.items()}

    assert list(defaults.items()) == [*DOCUMENTED_PARAMETERS.items(), *ADDED_PARAMETERS.items()]
    for name in DOCUMENTED_PARAMETERS:
        assert parameters[name].kind is inspect.Parameter.POSITIONAL_OR_KEYWORD
    for name in ADDED_PARAMETERS:
        assert parameters[name].kind is inspect.Parameter.KEYWORD_ONLY


LEFT_FOR_LATER = """
import sys, types, flyteplugins.hitl
print(type(sys.modules["pandas"]) is types.ModuleType)
"""


def test_lazily_imported_modules_of_flyte_stay_unloaded() -> None:
    done = subprocess.run(
        [sys.executable, "-c", LEFT_FOR_LATER], check=True, capture_output=True, text=True, timeout=60
    )

    assert done.stdout == "False\n"


def test_only_unit_tests_name_private_modules() -> None:
    """Finds what ruff's list of banned imports can't: new modules, targets of `monkeypatch`, and scripts in strings."""
    tests = Path(__file__).parents[1]
    private = re.compile(
        r"\bhitl(\._[a-z]| import _[a-z]|\.app(\.| import )|\.testing\.runtime)|flyteplugins\.hitl\.cli\."
    )

    found = {
        file.relative_to(tests).as_posix() for file in tests.rglob("*.py") if private.search(file.read_text("utf-8"))
    }

    assert {name for name in found if not name.startswith("unit/")} == {"support/sites.py", "support/task_process.py"}
