"""The documentation is correct: its code runs, and its names, links and records exist."""

from __future__ import annotations

import ast
import contextlib
import inspect
import json
import os
import re
import runpy
import shlex
import subprocess
import sys
import types
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from decimal import Decimal
from html import unescape
from pathlib import Path
from typing import Annotated, Any, Literal

import click
import flyte
import httpx
import matplotlib.figure
import pandas as pd
import pytest
from flyte.io import File
from pydantic import BaseModel, Field

import flyteplugins.hitl as hitl
from flyteplugins.hitl import cli, testing
from tests.acceptance.test_agent_frameworks import FRAMEWORKS
from tests.support.docs import PAGES, ROOT, blocks_of_docstrings, blocks_of_pages, text_of
from tests.support.sites import LocalApp, Question, local_app, run

pytestmark = pytest.mark.slow


cli.hitl.list_commands(click.Context(cli.hitl))  # Loads the commands.


@pytest.fixture(autouse=True)
def no_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    """Removes the settings of this machine, and afterwards those of the examples."""
    monkeypatch.chdir(tmp_path)
    for variable in [name for name in os.environ if name.startswith("FLYTE_HITL_")]:
        monkeypatch.delenv(variable)
    yield
    empty: dict[str, Any] = dict.fromkeys(inspect.signature(hitl.configure).parameters, "")
    hitl.configure(**empty)


# Examples

EXAMPLES: dict[str, tuple[dict[str, object], str]] = {
    "approval": ({"deploy_model": "yes"}, "deployed"),
    "ask_for_a_file": ({"signed_contract": b"%PDF-1.7\n"}, " has 9 bytes."),
    "decision_with_fallback": ({"publish_report": testing.never()}, "Nobody decided in time.\nHeld."),
    "edit_a_table": ({"readings": {"edited": [[1, 1, 21.5]]}}, "edited: row 1, celsius: 215.0 -> 21.5\n21.5"),
    "failed_run": ({"budget": testing.never()}, "The run ended with EventTimedOut"),
    "first_question": ({"ship_it": "no"}, "Staying on version 1.3."),
    "keyed_script": ({"rows_to_keep": 12}, "Keeping 12 rows."),
    "moved_from_condition": ({"review": True}, "shipped"),
    "named_run": ({"rows_to_keep": 12}, "12"),
    "no_answer": ({"sign_off": testing.left_open()}, "Called off: The release was called off."),
    "review_labels": ({"captions": ["good", "bad", "good"]}, "2 of 3 captions are good."),
    "review_records": (
        {"invoices": [{"customer": "Ada Ltd", "total": 120.0}, {"customer": "Babbage", "total": 80.5}]},
        "1.total: 8.05 → 80.5",
    ),
    "script_without_flyte": ({"gpu_hours": 40}, "40 hours were granted."),
    "shapes": (
        {
            "check_invoice": {
                "number": "2026-117",
                "issued": "2026-03-01",
                "lines": [{"article": "Earl Grey, 100 g", "price": "11.50", "quantity": 4}],
                "currency": "USD",
            },
            "checks": ["ranges", "schema"],
            "release": {"version": "3.0", "notify": ["ada@example.org"]},
            "start": "2026-04-01",
        },
        "Invoice 2026-117: 46.00 USD\nlines.0.price changed from 12.50 to 11.50\ncurrency changed from EUR to USD\n",
    ),
    "show_the_work": ({"release_model": "yes"}, "Released."),
    "several_questions": (
        {"caption_1": "A cat", "caption_2": "Two bicycles", "threshold": 0.5},
        "2 captions, minimum score 0.5: A cat | Two bicycles",
    ),
    "short_ways": (
        {
            "label": "dog",
            "channels": ["Support", "Data"],
            "invoice": {"customer": "Ada & Co", "total": 12.75},
            "payment": {"approved": False, "reason": "The sum is off."},
        },
        "Notifying #data and #support\nCorrected: Invoice(customer='Ada & Co', total=12.75)\nNot paid: The sum is off.",
    ),
    "time_limits": ({"strict": testing.never(), "lenient": testing.never()}, "Continuing with 0.001"),
    "validated_answer": ({"gpu_hours": testing.in_turn(testing.rejected(41), 40)}, "40 hours were granted."),
    "whole_outcome": ({"budget": 900}, "900 euros, by "),
}
"""The answers for each example, and its output."""

RUN_ELSEWHERE = {"human_in_the_loop", "condition_after_restart", "test_approval"}
"""`test_example.py` runs the first one. The second needs a cluster, and the third is a test."""


@pytest.mark.parametrize("name", EXAMPLES)
def test_an_example_runs(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    answers, printed = EXAMPLES[name]
    with testing.answers(answers):
        runpy.run_path(str(ROOT / "examples" / f"{name}.py"), run_name="__main__")
    assert printed in capsys.readouterr().out


def test_every_example_is_run() -> None:
    agents = (f"agent_{framework}" for framework in FRAMEWORKS)
    assert {path.stem for path in (ROOT / "examples").glob("*.py")} == {*EXAMPLES, *RUN_ELSEWHERE, *agents}


def test_the_examples_in_the_pages_are_up_to_date() -> None:
    for block in blocks_of_pages("python"):
        if block.example:
            assert block.text == (ROOT / block.example).read_text(encoding="utf-8"), "Run `make format`."


def test_the_example_of_a_test_passes() -> None:
    plugin = ["-p", "no:cacheprovider", "--disable-plugin-autoload", "-p", "asyncio", "-p", "hitl"]
    command = [sys.executable, "-m", "pytest", "-c", os.devnull, *plugin, str(ROOT / "examples" / "test_approval.py")]
    subprocess.run(command, check=True, timeout=90)


# Code blocks


@dataclass
class Invoice:
    customer: str
    total: float


@dataclass(frozen=True)
class Money:
    amount: Decimal


NAMES: dict[str, Any] = {
    **{thing.__name__: thing for thing in (BaseModel, Decimal, File, Invoice, Money)},
    "Annotated": Annotated,
    "Field": Field,
    "Literal": Literal,
    "dataclass": dataclass,
    "flyte": flyte,
    "hitl": hitl,
    "Order": Invoice,
    "captions": ["A cat", "A dog"],
    "deploy": lambda: "deployed" if hitl.new_event("deploy_model", data_type=bool, prompt="87%").wait() else "",
    "figure": matplotlib.figure.Figure(),
    "frame": pd.DataFrame({"epoch": [1, 2]}),
    "invoice": Invoice("Ada", 1.0),
    "new_settings": {"a": 2},
    "old_settings": {"a": 1},
}
"""What the code blocks use without importing or defining it."""

REJECTED = {"approved": False, "reason": "Too early."}
ANSWERS: dict[str, Any] = {
    "approval": REJECTED,
    "ship": REJECTED,
    "release": True,
    "budget": "12",
    "gpu_hours": 12,
    "choice": "dog",
    "edit": Invoice("Ada", 2.5),
    "invoice": Invoice("Ada", 2.5),
    "payment": {"kind": "transfer", "iban": "DE02"},
    "review": lambda question: ["good", "bad"] if question.items else True,
    "scan": b"%PDF-1.7\n",
}
"""The answers to the questions that the code blocks ask."""

CODE = [*(block for block in blocks_of_pages("python") if not block.example), *blocks_of_docstrings()]


@pytest.mark.parametrize("file", sorted({block.file for block in CODE} - {"CONTRIBUTING.md"}))
def test_the_code_in_a_file_runs(file: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Runs all blocks of a file in one module, then the tests that they define."""
    module = types.ModuleType("copied")
    monkeypatch.setitem(sys.modules, "copied", module)
    vars(module).update(NAMES)
    for block in (block for block in CODE if block.file == file):
        code = compile(
            "\n" * block.line + block.text, str(ROOT / file), "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True
        )
        has_answers = "testing.answers(" in block.text
        with contextlib.nullcontext() if has_answers else testing.answers(ANSWERS, allow_unused=True):
            if (waits := eval(code, vars(module))) is not None:
                run(waits)
    for name, test in list(vars(module).items()):
        if name.startswith("test_"):
            test()


# Commands


def commands() -> Mapping[str, click.Command]:
    """Returns the commands of `flyte hitl`. They are only loaded when they are listed."""
    cli.hitl.list_commands(click.Context(cli.hitl))
    return cli.hitl.commands


def commands_of_pages() -> Iterator[str]:
    """Returns each `flyte hitl` command in the pages."""
    for page in PAGES:
        yield from re.findall(r"`flyte hitl ([a-z][^`\n]*)`", text_of(page))
    for block in blocks_of_pages("bash", "console"):
        yield from re.findall(r"flyte hitl ([a-z][^|\n]*)", block.text)


@pytest.mark.parametrize("command", sorted({*commands_of_pages()}))
def test_a_command_has_valid_arguments(command: str) -> None:
    name, *arguments = shlex.split(re.split(r" [<>] ", command)[0])
    if arguments:
        commands()[name].make_context(name, arguments)
    assert name in commands()


def test_every_option_and_target_exists() -> None:
    options = {"--help", "--hitl-unanswered", "--version"}
    for command in commands().values():
        options |= {name for option in command.params if isinstance(option, click.Option) for name in option.opts}
    targets = set(re.findall(r"^([a-z]+):", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE))
    for page in PAGES:
        assert set(re.findall(r"`[^`\n]*?(--[a-z][a-z-]+)", text_of(page))) <= options, page
        assert set(re.findall(r"`make ([a-z]+)`", text_of(page))) <= targets, page


# HTTP

ID = re.compile(r"\b[a-z2-7]{26}\b")


@pytest.fixture
def app(tmp_path: Path) -> Iterator[LocalApp]:
    with local_app(str(tmp_path / "store")) as opened:
        yield opened


def submit(app: LocalApp, request: Question, value: str) -> httpx.Response:
    answer = {"request_id": request.request_id, "token": app.link(request).token, "value": value}
    return httpx.post(f"{app.endpoint}/submit/json", json=answer)


def test_every_curl_command_works(app: LocalApp, tmp_path: Path) -> None:
    (tmp_path / "scan.pdf").write_bytes(b"%PDF-1.7\n")
    for block in blocks_of_pages("bash"):
        if "curl " in block.text:
            has_submission = "submission=" in block.text
            request = app.ask(File if "/upload/" in block.text else bool, is_validated=has_submission)
            if has_submission:
                assert submit(app, request, "true").status_code == 202
            command = block.text.replace("https://hitl.example.org", app.endpoint)
            command = re.sub(r"responses/[\w./]+\.json", "PATH", command)
            command = ID.sub(request.request_id, command).replace("PATH", request.response_path)
            environment = os.environ | {"REQUEST_ID": request.request_id, "TOKEN": app.link(request).token}
            done = subprocess.run(
                ["bash", "-c", command], env=environment, cwd=tmp_path, check=True, capture_output=True, text=True
            )
            assert "urn:" not in done.stdout, block
            assert json.loads(done.stdout), block


def test_replies_match_the_reference(app: LocalApp) -> None:
    shown = [json.loads(block.text) for block in blocks_of_pages("json") if block.file.endswith("/http.md")]
    request = app.ask(name="review_decision")
    problem = submit(app, request, "maybe").json()
    app.answer(request, "true", comment="Looks right")
    status = httpx.get(httpx.URL(app.link(request).url).copy_with(path=f"/status/{request.request_id}")).json()

    assert problem in shown
    assert [(status.keys(), status["outcome"].keys())] == [
        (reply.keys(), reply["outcome"].keys()) for reply in shown if "outcome" in reply
    ]


# Names and links

GONE = {"event.timeout_seconds", "hitl.EventScope", "hitl.Event.create"}
"""Old names, which only the pages about changes mention."""


def test_every_python_name_exists() -> None:
    with testing.answers({"asked": True}):
        event = hitl.new_event("asked", data_type=bool)
        roots = {"hitl": hitl, "testing": testing, "event": event, "outcome": event.response()}
    for page in PAGES:
        for code in re.findall(r"`([^`\n]+)`", text_of(page)):
            for name in re.findall(r"(?<![\w./@-])(?:hitl|testing(?!\.py)|event|outcome)(?:\.[A-Za-z_]\w*)+", code):
                root, *members = name.split(".")
                found: object = roots[root]
                for member in members:
                    found = getattr(found, member, None)
                assert found is not None or name in GONE or name == "event.deadline", f"{page}: {name}"


def test_every_local_link_and_file_exists() -> None:
    for page in PAGES:
        text = text_of(page)
        for name in re.findall(r"`((?:tests|scripts|examples|src)/[\w/.-]+)`", text):
            assert (ROOT / name).exists(), f"{page}: {name}"
        for target in re.findall(r"\]\(([^)\s]+)\)|(?:src|srcset|href)=\"([^\"]+)\"", text):
            if not re.match(r"https?:|mailto:|attachment:", link := "".join(target)):
                name, _, heading = link.partition("#")
                file = page.parent / name if name else page
                assert file.is_file(), f"{page}: {link}"
                assert not heading or heading in headings_of(file), f"{page}: {link}"


def headings_of(page: Path) -> set[str]:
    headings = re.findall(r"^#+ (.+)$", text_of(page), re.MULTILINE)
    described = re.findall(r"^::: (\S+)$", text_of(page), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading).strip().lower().replace(" ", "-") for heading in headings} | {*described}


def test_the_site_has_every_page_and_every_public_name(tmp_path: Path) -> None:
    subprocess.run([ROOT / "scripts" / "build-docs", tmp_path / "site"], cwd=ROOT, check=True, timeout=120)

    pages = re.findall(r": ([\w/.-]+\.md)$", (ROOT / "mkdocs.yml").read_text(encoding="utf-8"), re.MULTILINE)
    assert sorted(pages) == sorted(path.relative_to(ROOT / "docs").as_posix() for path in (ROOT / "docs").rglob("*.md"))
    reference = (tmp_path / "site" / "reference" / "api.html").read_text(encoding="utf-8")
    headings = re.findall(r'<h[1-6] id="[^"]+"[^>]*>(.*?)</h[1-6]>', reference, re.DOTALL)
    words = {word for heading in headings for word in unescape(re.sub(r"<[^>]+>", " ", heading)).split()}
    assert {*hitl.__all__} <= words
