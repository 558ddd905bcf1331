"""`import flyteplugins.hitl` is fast, because it loads few modules."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

FLYTE = "import flyte, flyte.app"
PACKAGE = "flyteplugins.hitl"
ASKING = f"import {PACKAGE}._workflow.requests"

LOADED_LATER = ("_workflow", "_storage", "_forms", "_content", "_events", "app", "cli")
"""Our modules that only a process that asks needs."""

OTHERS = {
    "difflib": "misspelled settings",
    "flyteplugins": "the namespace",
    "html": "events in notebooks",
    "flyte.git": "making an image: Flyte looks for its configuration",
}
"""Other modules that it may load in addition to Flyte's own, and why."""

LOADED = """
import sys
{before}
loaded = set(sys.modules)
{statement}
import json
print(json.dumps(sorted(set(sys.modules) - loaded)))
"""

MODELS = """
{statement}
from pydantic import BaseModel

def below(model):
    return {{model}}.union(*map(below, model.__subclasses__()))

import json
ours = [model for model in below(BaseModel) if model.__module__.startswith("flyteplugins.hitl")]
print(json.dumps({{f"{{model.__module__}}.{{model.__name__}}": model.__pydantic_complete__ for model in ours}}))
"""


def told(script: str, **environment: str) -> Any:
    """Runs a script in a new interpreter, and reads its last line as JSON."""
    done = subprocess.run(
        [sys.executable, "-c", script],
        check=True,
        capture_output=True,
        text=True,
        timeout=60,
        env={**os.environ, **environment},
    )
    return json.loads(done.stdout.splitlines()[-1])


def loaded_by(statement: str) -> tuple[set[str], set[str]]:
    """Returns what a statement loads in addition to Flyte: our modules, and others."""
    loaded: list[str] = told(LOADED.format(before=FLYTE, statement=statement))
    ours = {name.removeprefix(f"{PACKAGE}.") for name in loaded if name.startswith(f"{PACKAGE}.")}
    return ours, {name for name in loaded if name != PACKAGE and not name.startswith(f"{PACKAGE}.")}


def is_explained(module: str) -> bool:
    return any(module == name or (name != "flyteplugins" and module.startswith(f"{name}.")) for name in OTHERS)


def models_after(statement: str) -> dict[str, bool]:
    """Returns our pydantic models after a statement, and whether each is complete."""
    models: dict[str, bool] = told(MODELS.format(statement=statement))
    return models


def test_it_loads_nothing_that_only_asking_needs() -> None:
    ours, _ = loaded_by(f"import {PACKAGE}")

    assert {name for name in ours if name.startswith(LOADED_LATER)} == set()


def test_it_loads_no_library_that_flyte_does_not_load() -> None:
    _, others = loaded_by(f"import {PACKAGE}")

    assert [module for module in sorted(others) if not is_explained(module)] == []


def test_all_models_are_complete_before_the_first_question() -> None:
    """Otherwise, one thread could use a model that another one is still building."""
    models = models_after(ASKING)

    assert f"{PACKAGE}._storage.records.Request" in models
    assert all(models.values())


def test_pandas_and_polars_support_is_only_loaded_for_data_frames() -> None:
    ours, _ = loaded_by(f"import {PACKAGE}.app, {PACKAGE}._forms.frames")

    assert not {"_forms.pandas", "_forms.polars"} & ours


PARSING = """
import ast, gc, inspect, json, urllib.request
import flyteplugins.hitl as hitl

def wait_for_the_app(phase, info):
    # Any finalizer can let other threads run in the middle of parsing.
    gc.callbacks.remove(wait_for_the_app)
    urllib.request.urlopen(event.form_url).close()

source = inspect.getsource(inspect)
event = hitl.new_event("review", data_type=bool)
gc.collect()
gc.callbacks.append(wait_for_the_app)
print(json.dumps(type(ast.parse(source)).__name__))
"""


def test_other_threads_can_parse_python_while_the_app_loads(tmp_path: Path) -> None:
    """Tracebacks and pytest do that. In Python 3.11.2, it fails if two threads parse at once."""
    assert told(PARSING, FLYTE_HITL_STORE=str(tmp_path)) == "Module"
