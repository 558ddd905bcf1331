"""The documented records, settings and example of an answer type match their definitions."""

from __future__ import annotations

import contextlib
import json
import re

from pydantic import BaseModel, ValidationError

from flyteplugins.hitl._core.settings import VARIABLES
from flyteplugins.hitl._forms import scalars
from flyteplugins.hitl._storage import records
from tests.support.docs import PAGES, blocks_of_pages

RECORDS: list[type[BaseModel]] = [
    each for each in vars(records).values() if isinstance(each, type) and issubclass(each, records.Frozen)
]
CHANGES_OF_A_TABLE = '"removed":'


def test_every_documented_record_is_valid() -> None:
    for block in blocks_of_pages("json"):
        shown = json.loads(block.text.replace("…", "A" * 44))
        if block.file.endswith("records.md") and CHANGES_OF_A_TABLE not in block.text:
            assert any(is_written_so(shown, record) for record in RECORDS), block


def is_written_so(shown: object, record: type[BaseModel]) -> bool:
    with contextlib.suppress(ValidationError):
        return bool(json.loads(record.model_validate_json(json.dumps(shown)).model_dump_json()) == shown)
    return False


def test_every_setting_exists() -> None:
    named = {name for page in PAGES for name in re.findall(r"FLYTE_HITL_[A-Z_]+[A-Z]", page.read_text("utf-8"))}
    assert named == set(VARIABLES)


def test_the_example_of_an_answer_type_runs() -> None:
    (block,) = [block for block in blocks_of_pages("python") if block.file == "CONTRIBUTING.md"]
    exec(block.text, {**vars(scalars)})
