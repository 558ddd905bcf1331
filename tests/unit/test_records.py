"""Records: reading, writing, and what is derived from them."""

from __future__ import annotations

import json
from datetime import datetime, timedelta, timezone
from typing import Any, Literal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from flyteplugins.hitl._core.types import Channel, Status
from flyteplugins.hitl._storage.records import (
    Attachment,
    Chunk,
    Endpoint,
    Fallback,
    Heartbeat,
    Initial,
    PendingAnswer,
    Question,
    Record,
    Request,
    Response,
    Review,
    SigningKey,
    StoreCheck,
    StoredFile,
    Verdict,
    status_of,
)
from flyteplugins.hitl.errors import DamagedRecord, FieldError
from tests.unit.questions import ORIGIN, question

NOW = datetime(2026, 1, 2, 3, 4, 5, tzinfo=timezone.utc)
DEADLINE = NOW + timedelta(hours=1)


def request(**changes: Any) -> Request:
    fields: dict[str, Any] = {
        "nonce": "n1",
        "request_id": "abc",
        "origin": ORIGIN,
        "question": question(bool, on_timeout=False),
        "fingerprint": "f",
        "occurrence": 1,
        "turn": 1,
        "generation": 0,
        "created_at": NOW,
        "deadline": DEADLINE,
        "response_path": "responses/abc.def.json",
    }
    return Request(**{**fields, **changes})


def response(**changes: Any) -> Response:
    fields: dict[str, Any] = {
        "nonce": "n2",
        "request_id": "abc",
        "status": "completed",
        "value": True,
        "channel": Channel.FORM,
        "responded_at": NOW,
    }
    return Response(**{**fields, **changes})


RECORDS: tuple[Record, ...] = (
    request(),
    response(),
    PendingAnswer(nonce="n2", request_id="abc", response=response()),
    PendingAnswer(nonce="n", request_id="abc", response=None),
    Verdict(nonce="n", request_id="abc", accepted=True, checked_at=NOW),
    Verdict(
        nonce="n",
        request_id="abc",
        accepted=False,
        errors=(FieldError(field="value.price", reason="Too high."),),
        checked_at=NOW,
    ),
    Heartbeat(nonce="n", request_id="abc", number=0, seen_at=NOW),
    SigningKey(nonce="n", secret="s" * 43),
    StoreCheck(nonce="n", create_only=True, checked_at=NOW),
    Endpoint(nonce="n", port=65535),
)


def as_json(record: Record) -> dict[str, Any]:
    content: dict[str, Any] = json.loads(record.to_bytes())
    return content


def read(kind: type[Record], content: object) -> Record:
    return kind.from_bytes(json.dumps(content).encode(), "some/path.json")


@pytest.mark.parametrize("record", RECORDS, ids=lambda record: type(record).__name__)
def test_records_survive_a_round_trip(record: Record) -> None:
    assert type(record).from_bytes(record.to_bytes(), "path") == record


TEXT = st.text(st.characters(exclude_categories=["Cs"]))
MOMENT = st.datetimes(timezones=st.just(timezone.utc))
JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | TEXT,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXT, inner, max_size=3),
    max_leaves=5,
)


@given(JSON, TEXT, st.none() | TEXT, MOMENT)
def test_responses_survive_a_round_trip(value: Any, comment: str, responder: str | None, moment: datetime) -> None:
    record = response(value=value, comment=comment, responder=responder, responded_at=moment)

    again = Response.from_bytes(record.to_bytes(), "path")

    assert again == record
    # In Python `1 == 1.0 == True`, but they are different answers.
    assert repr(again.value) == repr(record.value)


@pytest.mark.parametrize("record", RECORDS, ids=lambda record: type(record).__name__)
def test_fields_of_a_later_version_are_ignored(record: Record) -> None:
    content = {**as_json(record), "assignees": ["ann"], "later": {"a": 1}}

    assert read(type(record), content) == record


@pytest.mark.parametrize(
    "content",
    [b"", b"{", b"\xff\xfe", request().to_bytes()[:-20]],
)
def test_damaged_json(content: bytes) -> None:
    with pytest.raises(DamagedRecord, match=r"^requests/abc\.json is not a valid request record: the file: "):
        Request.from_bytes(content, "requests/abc.json")


@pytest.mark.parametrize("number", [2, "2"])
@pytest.mark.parametrize("record", RECORDS, ids=lambda record: type(record).__name__)
def test_unknown_format(record: Record, number: object) -> None:
    with pytest.raises(DamagedRecord, match=r"some/path\.json is not a valid .* record: format: "):
        read(type(record), {**as_json(record), "format": number})


@pytest.mark.parametrize(
    ("kind", "content", "field"),
    [
        (Request, as_json(response()), "origin"),
        (Response, as_json(request()), "status"),
        (SigningKey, {"nonce": "n", "secret": "short"}, "secret"),
        (Request, {"kind": "Pod", "apiVersion": "v1"}, "nonce"),
    ],
)
def test_another_kind_of_object(kind: type[Record], content: object, field: str) -> None:
    with pytest.raises(DamagedRecord) as caught:
        read(kind, content)

    assert "some/path.json is not a valid " in str(caught.value)
    assert f" record: {field}: " in str(caught.value)
    assert "Move it elsewhere" in str(caught.value)


def test_the_error_for_a_damaged_key_does_not_contain_the_key() -> None:
    content = {"nonce": "n", "secret": "half-a-secret"}

    with pytest.raises(DamagedRecord) as caught:
        read(SigningKey, content)

    assert "half-a-secret" not in str(caught.value)


CHANGES: dict[str, object] = {
    "name": "review ",
    "prompt": "Approve!",
    "data_type": "int",
    "answer_schema": {"type": "boolean", "title": "x"},
    "initial": Initial(value=None),
    "on_timeout": Fallback(value=False),
    "is_validated": True,
    "table": StoredFile(digest="a" * 64, size=1, media_type="a/b", file_name="c"),
    "show": (Attachment(kind="file", files=(StoredFile(digest="a" * 64, size=1, media_type="a/b", file_name="c"),)),),
    "review": Review(chunks=(Chunk(digest="0" * 64, count=1),), decision_type="bool"),
}


class TestFingerprint:
    """The hash that tells questions apart."""

    def test_changes_cover_every_field(self) -> None:
        assert set(CHANGES) == set(Question.model_fields)

    @pytest.mark.parametrize("field", sorted(CHANGES))
    def test_depends_on_every_field(self, field: str) -> None:
        changed = question().model_copy(update={field: CHANGES[field]})

        assert changed.fingerprint() != question().fingerprint()

    @pytest.mark.parametrize(
        ("one", "other"),
        [
            (None, Fallback(value=None)),
            (Fallback(value=1), Fallback(value=True)),
            (Fallback(value=1), Fallback(value="1")),
        ],
    )
    def test_depends_on_the_type_of_the_fallback(self, one: Fallback | None, other: Fallback | None) -> None:
        first, second = (question().model_copy(update={"on_timeout": fallback}) for fallback in (one, other))

        assert first.fingerprint() != second.fingerprint()

    def test_stays_the_same_after_an_upgrade(self) -> None:
        """If this fails, an upgrade asks every open question again."""
        asked = question(bool, name="réview", prompt="Approve **this**?\n", on_timeout=False, labels=("Ja", "Nein"))

        assert asked.fingerprint() == "16f0ff0d5fb16e2387ab68e256116a6cfc6cfb63364ee339bfbf7774e2b16717"


class TestStatus:
    @pytest.mark.parametrize(
        ("seconds", "expected"),
        [(0, Status.PENDING), (3599.999999, Status.PENDING), (3600, Status.TIMED_OUT), (9999, Status.TIMED_OUT)],
    )
    def test_without_an_outcome(self, seconds: float, expected: Status) -> None:
        assert status_of(request(), None, NOW + timedelta(seconds=seconds)) is expected

    @pytest.mark.parametrize("status", ["completed", "timed_out"])
    @pytest.mark.parametrize("seconds", [0, 9999])
    def test_with_an_outcome(self, status: str, seconds: float) -> None:
        found = status_of(request(), response(status=status), NOW + timedelta(seconds=seconds))

        assert found.value == status


@pytest.mark.parametrize(
    ("status", "has_fallback", "expected"),
    [
        ("completed", False, True),
        ("completed", True, True),
        ("timed_out", True, True),
        ("timed_out", False, False),
        ("cancelled", True, False),
        ("replaced", True, False),
    ],
)
def test_which_outcomes_have_a_value(
    status: Literal["completed", "timed_out", "cancelled", "replaced"], has_fallback: bool, expected: bool
) -> None:
    asked = question(bool, on_timeout=False) if has_fallback else question(bool)

    assert response(status=status, value=False).has_value(request(question=asked)) is expected


@pytest.mark.parametrize(
    ("record", "secret"), [(request(), "responses/abc.def.json"), (SigningKey(nonce="n", secret="s" * 43), "s" * 43)]
)
def test_secrets_are_not_printed(record: Record, secret: str) -> None:
    assert secret not in repr(record)
    assert secret not in str(record)
