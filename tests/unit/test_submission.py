"""Checking a submitted answer, and recognizing one that is sent again."""

from __future__ import annotations

import json
import threading
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, ClassVar

import pytest
from hypothesis import given
from hypothesis import strategies as st

from flyteplugins.hitl._core.types import Channel
from flyteplugins.hitl._events.answers import MAX_COMMENT_CHARACTERS, Submission, is_resend
from flyteplugins.hitl._events.links import Credentials
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._forms.field_type import FormEntries
from flyteplugins.hitl._forms.validation import ROOT
from flyteplugins.hitl._storage.records import Request, Response
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.errors import InvalidAnswer
from tests.unit.questions import create_request, question


def form(value: str = "yes", **fields: Any) -> Submission:
    return Submission(value=FormEntries([(ROOT, value)]), channel=Channel.FORM, **fields)


def call(value: object = True, **fields: Any) -> Submission:
    return Submission(value=value, channel=Channel.JSON, **fields)


def rejection(submission: Submission, data_type: type[Any] = bool, **fields: Any) -> tuple[str, str]:
    """The field that is rejected, and the reason."""
    with pytest.raises(InvalidAnswer) as caught:
        submission.validate_value(question(data_type, **fields))
    (error,) = caught.value.errors
    return error.field, error.reason


def response(nonce: str, request_id: str = "abc") -> Response:
    return Response(
        nonce=nonce,
        request_id=request_id,
        status="completed",
        channel=Channel.FORM,
        responded_at=datetime(2026, 1, 2, tzinfo=timezone.utc),
    )


@given(st.sampled_from([bool, int, float, str]), st.text())
def test_errors_are_valid_unicode(data_type: type[Any], text: str) -> None:
    """The app sends them in UTF-8, which can't encode half of a surrogate pair."""
    try:
        checked = call(text).validate_value(question(data_type))
    except InvalidAnswer as error:
        assert str(error).encode()  # noqa: PT017
    else:
        assert json.dumps(checked).encode()


def test_line_breaks_of_a_form_count_as_one_character() -> None:
    assert form("a\r\nb").validate_value(question(str, max_characters=3)) == "a\nb"


class TestDataType:
    def test_correct_or_missing(self) -> None:
        assert call("true", data_type="bool").validate_value(question()) is True
        assert call("true", data_type=None).validate_value(question()) is True

    @pytest.mark.parametrize("claimed", ["str", "Bool"])
    def test_wrong(self, claimed: str) -> None:
        field, reason = rejection(call("true", data_type=claimed))

        assert field == "data_type"
        assert "asks for bool" in reason
        assert len(reason) < 200


def test_the_value_is_validated_against_the_stored_schema() -> None:
    create_request = question(int).model_copy(update={"answer_schema": {"type": "integer", "maximum": 10}})

    with pytest.raises(InvalidAnswer) as caught:
        call(11).validate_value(create_request)

    (error,) = caught.value.errors
    assert error.field == "value"
    assert "10" in error.reason
    assert call(10).validate_value(create_request) == 10


class TestNonce:
    def test_is_the_same_with_the_same_key(self) -> None:
        assert call(idempotency_key="k").nonce("abc") == call(idempotency_key="k").nonce("abc")

    @pytest.mark.parametrize("key", [None, ""])
    def test_is_new_without_a_key(self, key: str | None) -> None:
        assert call(idempotency_key=key).nonce("abc") != call(idempotency_key=key).nonce("abc")

    def test_does_not_reveal_the_key(self) -> None:
        assert "order-17" not in call(idempotency_key="order-17").nonce("abc")

    def test_identifies_the_outcome_of_a_submission(self) -> None:
        submission = call(idempotency_key="k")

        assert submission.produced(response(submission.nonce("abc")))
        assert not submission.produced(response(submission.nonce("abc"), request_id="abd"))
        assert not call(idempotency_key="l").produced(response(submission.nonce("abc")))


class TestComment:
    @pytest.mark.parametrize(("typed", "kept"), [("", ""), ("  fine \r\n", "fine"), ("a\r\nb", "a\nb")])
    def test_is_stripped(self, typed: str, kept: str) -> None:
        assert form(comment=typed).validate_comment() == kept

    @pytest.mark.parametrize("comment", ["x" * (MAX_COMMENT_CHARACTERS + 1), "\ud800", "a\udfff"])
    def test_invalid(self, comment: str) -> None:
        with pytest.raises(InvalidAnswer) as caught:
            form(comment=comment).validate_comment()

        (error,) = caught.value.errors
        assert error.field == "comment"
        assert error.reason.encode()


class Watched(Submission):
    """Records the threads in which it is checked."""

    threads: ClassVar[list[int]] = []

    def response(self, request: Request, now: datetime) -> Response:
        self.threads.append(threading.get_ident())
        return super().response(request, now)


@pytest.mark.asyncio
async def test_answers_are_checked_in_another_thread(tmp_path: Path) -> None:
    service = Service(Store.at(str(tmp_path)))
    request = await create_request(service, question(list[bool]))
    credentials = Credentials(response_path=request.response_path)
    Watched.threads.clear()

    await service.answer(request, credentials, Watched(value=[True] * 1_000, channel=Channel.JSON))

    assert Watched.threads
    assert threading.get_ident() not in Watched.threads


VALUES: tuple[object, ...] = (True, 1, 1.0, "1", None)


@pytest.mark.parametrize("one", VALUES, ids=repr)
@pytest.mark.parametrize("other", VALUES, ids=repr)
def test_values_of_different_types_are_different_answers(one: object, other: object) -> None:
    first, again = (response("n").model_copy(update={"value": value}) for value in (one, other))
    assert is_resend(question(bool), first, again) is (repr(one) == repr(other))
