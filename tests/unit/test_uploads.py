"""Uploaded files: their names, types and limits, and the fields that accept them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Any

import pytest
from flyte.io import File

from flyteplugins.hitl._core.types import Upload
from flyteplugins.hitl._events.uploads import MAX_NAME_BYTES, UNKNOWN_TYPE, detect_type, file_field, safe_name
from flyteplugins.hitl._forms.field_type import FormEntries
from flyteplugins.hitl._forms.files import FileField, format_size
from flyteplugins.hitl._forms.form import Form
from flyteplugins.hitl._forms.validation import InvalidValue
from flyteplugins.hitl.errors import InvalidParameter
from tests.unit.answer_types import AnswerForm
from tests.unit.questions import question

ID, OTHER_ID = "a" * 26, "b" * 26

PDF = Upload(max_bytes=1000, media_types=("application/pdf", "image/*"))


@dataclass
class Page:
    scan: Annotated[File, PDF]


@dataclass
class Claim:
    title: str
    scan: Annotated[File, PDF]
    photos: Annotated[list[File], Upload(max_bytes=7)]
    pages: list[Page]
    letters: dict[str, File]
    pair: tuple[File, int]
    notes: File | None = None
    more: list[Annotated[File, Upload(max_bytes=8)]] | None = None


@pytest.mark.parametrize(
    ("name", "kept"),
    [
        ("scan.pdf", "scan.pdf"),
        ("../../etc/passwd", "passwd"),
        ("C:\\Users\\ada\\scan.pdf", "scan.pdf"),
        ("a\0b\r\nc\x7f.txt", "abc.txt"),
        ("invoice\u202efdp.exe", "invoicefdp.exe"),
        ("", "file"),
        ("half\ud800.txt", "half.txt"),
        ("年度報告 2026.pdf", "年度報告 2026.pdf"),
    ],
)
def test_unsafe_parts_of_a_name_are_removed(name: str, kept: str) -> None:
    assert safe_name(name) == kept


def test_long_names_keep_their_extension() -> None:
    kept = safe_name("x" * 5000 + ".pdf")
    assert (len(kept), kept[-5:]) == (MAX_NAME_BYTES, "x.pdf")
    assert len(safe_name("y" * 5000)) == MAX_NAME_BYTES


@pytest.mark.parametrize(
    ("head", "declared", "name", "told"),
    [
        (b"%PDF-1.7", "", "x", "application/pdf"),
        (b"%PDF-1.7", "image/png", "x.png", "application/pdf"),
        (b"MZ\x90", "image/png", "x.png", UNKNOWN_TYPE),
        (b"MZ\x90", "", "x.pdf", UNKNOWN_TYPE),
        (b"a,b", "text/csv; charset=utf-8", "x", "text/csv"),
        (b"a,b", "application/octet-stream", "x.csv", "text/csv"),
    ],
)
def test_the_type_is_detected_from_the_first_bytes(head: bytes, declared: str, name: str, told: str) -> None:
    assert detect_type(head, declared, name) == told


@pytest.mark.parametrize(
    ("size", "words"),
    [(1, "1 byte"), (1000, "1 kB"), (3_200_000, "3.2 MB"), (999_960, "1 MB")],
)
def test_formats_sizes(size: int, words: str) -> None:
    assert format_size(size) == words


@pytest.mark.parametrize(
    "content",
    [{"max_bytes": 0}, {"media_types": "image/png"}, {"media_types": ("png",)}],
)
def test_invalid_limits(content: dict[str, Any]) -> None:
    with pytest.raises(InvalidParameter, match=next(iter(content))):
        Upload(**content)


@pytest.mark.parametrize(
    ("name", "max_bytes", "several"),
    [
        ("value.scan", 1000, False),
        ("value.photos", 7, True),
        ("value.pages.3.scan", 1000, False),
        ("value.letters.0.value", None, False),
        ("value.more.0", 8, True),
    ],
)
def test_finding_a_field_by_its_name(name: str, max_bytes: int | None, several: bool) -> None:
    found = file_field(question(Claim), name)
    assert isinstance(found, FileField)
    assert (found.limits.max_bytes, found.takes_several) == (max_bytes, several)


@pytest.mark.parametrize("name", ["value", "value.title", "value.none", ""])
def test_fields_that_accept_no_file(name: str) -> None:
    assert file_field(question(Claim), name) is None


@pytest.mark.parametrize(
    "given", [ID, {"upload": ID}, f'{{"upload": "{ID}"}}', {"upload": ID, "size": 3, "path": "/x"}]
)
def test_only_the_id_of_an_upload_is_used(given: object) -> None:
    assert Form(question(File).answer_schema).parse_json(given) == {"upload": ID}


@pytest.mark.parametrize("given", ["", "../x", ID.upper(), None, {"upload": "../../key"}])
def test_invalid_upload_ids(given: object) -> None:
    with pytest.raises(InvalidValue, match="is not an upload ID"):
        Form(question(File).answer_schema).parse_json(given)


def test_several_files_keep_their_order() -> None:
    form = Form(question(list[File]).answer_schema)
    entries = FormEntries([("value", OTHER_ID), ("value", ""), ("value", ID), ("value", OTHER_ID)])
    assert form.parse_form(entries) == [{"upload": OTHER_ID}, {"upload": ID}]
    assert form.parse_form(form.blank()) == []
    assert list(form.fill([{"upload": ID}, {"upload": OTHER_ID}])) == [
        ("value", ""),
        ("value", ID),
        ("value", OTHER_ID),
    ]


def test_the_last_file_counts_if_only_one_is_allowed() -> None:
    form = Form(question(File).answer_schema)
    assert form.parse_form(FormEntries([("value", ID), ("value", OTHER_ID)])) == {"upload": OTHER_ID}
    with pytest.raises(InvalidValue, match="Choose a file"):
        form.parse_form(FormEntries([("value", "")]))


@pytest.mark.parametrize(
    ("data_type", "content"),
    [
        (File, {"initial": File(path="/x/y.pdf")}),
        (File, {"on_timeout": File(path="/x/y.pdf")}),
        (Claim, {"initial": {"scan": File(path="/x/y.pdf")}}),
    ],
)
def test_files_have_no_initial_value(data_type: Any, content: dict[str, Any]) -> None:
    with pytest.raises(InvalidParameter, match="file"):
        question(data_type, **content)


def test_optional_list_of_files_can_be_added_and_removed() -> None:
    form = AnswerForm(list[File] | None).form

    added = form.apply_action(form.blank(), "add:value")

    assert form.parse_form(added) == []
    assert form.parse_form(form.apply_action(form.fill([]), "remove:value:0")) is None


def test_long_names_fit_in_a_file_system() -> None:
    assert safe_name("文" * 200 + ".pdf") == "文" * 65 + ".pdf"
