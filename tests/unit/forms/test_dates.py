"""Tests for dates, times and durations: each text has one meaning, or is rejected."""

from __future__ import annotations

from datetime import date, datetime, time, timedelta, timezone
from typing import Annotated

import pytest
from annotated_types import Ge, Le
from hypothesis import given
from hypothesis import strategies as st
from pydantic import NaiveDatetime, TypeAdapter

from tests.unit.answer_types import AnswerForm
from tests.unit.questions import initial_json


class TestDate:
    @pytest.mark.parametrize("text", ["2026-02-30", "31.01.2026", "01/02/2026"])
    def test_rejects_anything_but_iso_dates(self, text: str) -> None:
        assert AnswerForm(date).errors(text)

    def test_limits(self) -> None:
        answer = AnswerForm(Annotated[date, Ge(date(2026, 1, 1)), Le(date(2026, 12, 31))])

        assert answer.errors("2025-12-31") == {"": "It must be at least 2026-01-01."}
        assert answer.field().attributes == {"type": "date", "min": "2026-01-01", "max": "2026-12-31"}
        assert answer.field().hint == "At least 2026-01-01, at most 2026-12-31."


class TestTime:
    @pytest.mark.parametrize(
        ("text", "value"),
        [("14:30", time(14, 30)), ("08:00:01", time(8, 0, 1)), ("23:59:59.5", time(23, 59, 59, 500000))],
    )
    def test_text(self, text: str, value: time) -> None:
        assert AnswerForm(time).get(text) == value

    @pytest.mark.parametrize("text", ["24:00", "2 pm", "14:30Z"])
    def test_rejects_anything_else(self, text: str) -> None:
        assert AnswerForm(time).errors(text)


class TestDatetime:
    answer = AnswerForm(datetime)

    def test_only_forms_may_leave_out_the_time_zone(self) -> None:
        assert self.answer.parse_text("2026-01-31 14:30") == "2026-01-31T14:30:00Z"
        assert "has no time zone" in self.answer.errors("2026-01-31T14:30:00")[""]

    @pytest.mark.parametrize("text", ["2026-01-31T16:30:00+02:00", "2026-01-31 09:30:00.000-05:00"])
    def test_is_converted_to_utc(self, text: str) -> None:
        assert self.answer.parse_json(text) == "2026-01-31T14:30:00Z"

    @pytest.mark.parametrize("text", ["2026-01-31", "2026-01-31t14:30z", "2026-02-30T00:00Z", "0001-01-01T00:00+01:00"])
    def test_rejects_anything_else(self, text: str) -> None:
        assert self.answer.errors(text)

    def test_a_local_time_that_does_not_exist_is_kept_beside_the_input(self) -> None:
        sent = "2026-10-25T02:30 Europe/Berlin"
        field = self.answer.field({"value": sent})

        assert (field.text, field.exact) == ("", sent)
        assert AnswerForm(datetime | None).form_errors({"value": sent, "value.exact": sent})

    def test_microseconds_survive_although_browsers_drop_them(self) -> None:
        form = self.answer.form
        initial = datetime(2026, 1, 31, 14, 30, 15, 123456, tzinfo=timezone.utc)
        filled = form.fill(initial_json(self.answer.answer, initial))

        assert filled.one("value") == "2026-01-31T14:30:15.123"
        assert form.parse_form(filled) == "2026-01-31T14:30:15.123456Z"
        edited = {"value": "2026-01-31T14:30:15.124", "value.exact": "2026-01-31T14:30:15.123456"}
        assert self.answer.parse_form(edited) == "2026-01-31T14:30:15.124000Z"


class TestNaiveDatetime:
    answer = AnswerForm(NaiveDatetime)

    def test_rejects_a_time_zone(self) -> None:
        assert self.answer.get("2026-01-31T14:30") == datetime(2026, 1, 31, 14, 30)  # noqa: DTZ001
        assert "has a time zone" in self.answer.errors("2026-01-31T14:30Z")[""]

    @given(st.datetimes(), st.datetimes())
    def test_the_exact_value_only_counts_if_the_input_is_unchanged(self, exact: datetime, typed: datetime) -> None:
        filled = dict(self.answer.form.fill(exact.isoformat()))
        shown = filled["value"]
        without_seconds = shown.removesuffix(":00") if shown.count(":") == 2 else shown  # As browsers send it.

        assert self.answer.parse_form(filled) == exact.isoformat()
        assert self.answer.parse_form({**filled, "value": without_seconds}) == exact.isoformat()
        new = typed.replace(microsecond=typed.microsecond // 1000 * 1000)
        if new != exact.replace(microsecond=exact.microsecond // 1000 * 1000):
            edited = self.answer.parse_form({**filled, "value": new.isoformat()})
            assert datetime.fromisoformat(str(edited)) == new


class TestTimedelta:
    answer = AnswerForm(timedelta)

    @pytest.mark.parametrize(
        ("text", "value"),
        [
            ("90s", timedelta(seconds=90)),
            ("1h 30min", timedelta(minutes=90)),
            ("2 days, 3 hours", timedelta(days=2, hours=3)),
            ("1:30:00", timedelta(minutes=90)),
            ("PT1H30M", timedelta(minutes=90)),
        ],
    )
    def test_text(self, text: str, value: timedelta) -> None:
        assert self.answer.get(text) == value

    @pytest.mark.parametrize("text", ["5", "P1M", "1:60"])
    def test_rejects_ambiguous_text(self, text: str) -> None:
        assert self.answer.errors(text)

    @given(st.timedeltas())
    def test_the_shown_text_can_be_typed(self, value: timedelta) -> None:
        stored = self.answer.parse_json(TypeAdapter(timedelta).dump_python(value, mode="json"))

        assert self.answer.parse_text(self.answer.form.text(stored)) == stored
        assert self.answer.answer.from_json(stored) == value
