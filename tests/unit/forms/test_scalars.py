"""Tests for fields with a single value: each text means one value, or is rejected with a reason (P5)."""

from __future__ import annotations

import json
import re
from decimal import Decimal
from typing import Annotated, Any
from uuid import UUID

import pytest
from pydantic import UUID4, AnyUrl, BaseModel, EmailStr, Field, HttpUrl, JsonValue, SecretStr, StringConstraints

from flyteplugins.hitl._forms.validation import MAX_INT_DIGITS
from tests.unit.answer_types import AnswerForm, is_same

INT, FLOAT, STR, DECIMAL, ANY = (AnswerForm(kind, max_characters=200_000) for kind in (int, float, str, Decimal, Any))


class TestInt:
    @pytest.mark.parametrize(("text", "number"), [("42", 42), ("-7", -7), ("+7", 7), (" 5\n", 5), ("007", 7)])
    def test_text(self, text: str, number: int) -> None:
        assert INT.parse_text(text) == number
        assert INT.parse_json(text) == number

    @pytest.mark.parametrize("value", ["1.5", "1.0", "1e3", "1_000", "1,000", "٣", 1.0, 1.5, True, None])
    def test_rejects_anything_else(self, value: object) -> None:
        assert "is not a whole number" in INT.errors(value)[""]

    @pytest.mark.parametrize("number", [2**53 + 1, 10**400 + 1])
    def test_large_numbers_stay_exact(self, number: int) -> None:
        assert INT.parse_text(str(number)) == number
        assert INT.parse_json(json.loads(json.dumps(number))) == number

    @pytest.mark.parametrize("text", ["9" * (MAX_INT_DIGITS + 1), "1" * 100_000])
    def test_too_many_digits(self, text: str) -> None:
        assert "at most 4300 digits" in INT.errors(text)[""]


class TestFloat:
    @pytest.mark.parametrize(
        ("text", "number"), [("0.5", 0.5), ("-3", -3.0), ("1.2e-7", 1.2e-07), (".5", 0.5), (" 7 ", 7.0)]
    )
    def test_text(self, text: str, number: float) -> None:
        assert is_same(FLOAT.parse_text(text), number)
        assert is_same(FLOAT.parse_json(text), number)

    @pytest.mark.parametrize("text", ["nan", "inf", "1_0", "1,5", "0x1p3"])
    def test_rejects_anything_else(self, text: str) -> None:
        assert "is not a number" in FLOAT.errors(text)[""]

    @pytest.mark.parametrize("text", ["1e999", "9" * 400])
    def test_large_numbers_do_not_become_infinite(self, text: str) -> None:
        assert "too large" in FLOAT.errors(text)[""]


class TestLimits:
    @pytest.mark.parametrize(
        ("data_type", "value", "reason"),
        [
            (Annotated[int, Field(ge=5)], 4, "It must be at least 5."),
            (Annotated[float, Field(lt=0.5)], 0.5, "It must be less than 0.5."),
            (Annotated[int, Field(multiple_of=3)], 10**30, "It must be a multiple of 3."),
            (Annotated[Decimal, Field(ge=Decimal("0.5"))], "0.4", "It must be at least 0.5."),
            (Annotated[Decimal, Field(decimal_places=2)], "1.234", "1.234 has 3 decimal places. Use at most 2."),
            (Annotated[Decimal, Field(max_digits=3)], "1234", "1234 has more than 3 digits in total."),
        ],
    )
    def test_errors_name_the_limit(self, data_type: Any, value: Any, reason: str) -> None:
        assert AnswerForm(data_type).errors(value) == {"": reason}

    def test_hint(self) -> None:
        field = AnswerForm(Annotated[int, Field(ge=1, lt=9, multiple_of=2)]).field()

        assert field.hint == "At least 1, less than 9, a multiple of 2."


class TestStr:
    @pytest.mark.parametrize("text", ["", "  padded\t", "\u202e\u0000", "👩‍👩‍👧‍👦"])
    def test_text_is_kept_exactly(self, text: str) -> None:
        assert STR.parse_text(text) == text
        assert STR.parse_json(text) == text

    def test_line_breaks_of_browsers(self) -> None:
        assert STR.parse_text("a\r\nb\r\n\r\nc") == "a\nb\n\nc"

    def test_rejects_invalid_unicode(self) -> None:
        assert "surrogate" in STR.errors("\ud800")[""]
        assert "surrogate" in STR.form_errors({"value": "\ud800"})[""]

    def test_length_is_counted_in_characters(self) -> None:
        answer = AnswerForm(str, max_characters=3)

        assert answer.parse_text("👍👍👍") == "👍👍👍"
        assert answer.errors("abcd") == {"": "The text has 4 characters. The limit is 3. Shorten it."}

    def test_rules_are_explained(self) -> None:
        answer = AnswerForm(Annotated[str, Field(min_length=3, pattern="^[a-z]+$")])

        assert answer.errors("ab") == {"": "It must be at least 3 characters long; it has 2."}
        assert answer.errors("ABC") == {"": "It must match ^[a-z]+$"}
        assert answer.field().hint == "At least 3 characters. It must match ^[a-z]+$"

    def test_patterns_have_the_dialect_of_pydantic(self) -> None:
        # In Python, `$` would also match before a final line break, and `\p` would be an error.
        assert AnswerForm(Annotated[str, Field(pattern="^a$")]).errors("a\n")
        assert AnswerForm(Annotated[str, Field(pattern=r"^\p{Lu}+$")]).parse_json("ÄÖ") == "ÄÖ"
        assert AnswerForm(Annotated[str, Field(pattern=re.compile("^ab$", re.IGNORECASE))]).parse_json("AB") == "AB"

    def test_text_is_stripped_before_it_is_counted(self) -> None:
        answer = AnswerForm(Annotated[str, StringConstraints(strip_whitespace=True, to_upper=True, min_length=2)])

        assert answer.parse_text("  ab ") == "AB"
        assert answer.errors("  a   ") == {"": "It must be at least 2 characters long; it has 1."}


class TestDecimal:
    @pytest.mark.parametrize("text", ["0.1", "1E+30", "1" * 900])
    def test_no_digit_is_lost(self, text: str) -> None:
        assert DECIMAL.parse_text(text) == str(Decimal(text))
        assert str(DECIMAL.get(text)) == str(Decimal(text))

    @pytest.mark.parametrize("value", ["nan", "1,5", "1_0", True])
    def test_rejects_anything_else(self, value: Any) -> None:
        assert DECIMAL.errors(value)


class TestUuid:
    plain = "123e4567-e89b-42d3-a456-426614174000"

    @pytest.mark.parametrize(
        "text", [plain, plain.upper(), plain.replace("-", ""), f"{{{plain}}}", f"urn:uuid:{plain}"]
    )
    def test_spellings(self, text: str) -> None:
        assert AnswerForm(UUID).parse_text(text) == self.plain

    def test_rejects_other_versions(self) -> None:
        assert "not a version 4 UUID" in AnswerForm(UUID4).errors("123e4567-e89b-12d3-a456-426614174000")[""]


def test_urls() -> None:
    assert AnswerForm(AnyUrl).parse_text("ftp://example.org") == "ftp://example.org/"
    assert AnswerForm(HttpUrl).errors("ftp://example.org") == {"": "The URL must start with http://, https://."}
    assert AnswerForm(HttpUrl).errors("example.org")
    assert AnswerForm(HttpUrl).errors("http://")


def test_email_addresses() -> None:
    assert AnswerForm(EmailStr).parse_text(" Ada@EXAMPLE.org ") == "Ada@example.org"
    for text in ("ada", "a@b@c.org", "Ada <ada@example.org>"):
        assert "email address" in AnswerForm(EmailStr).errors(text)[""]


def test_email_addresses_only_have_characters_that_every_python_knows() -> None:
    assert AnswerForm(EmailStr).parse_text("jörg.张.അവൻ@пример.рф") == "jörg.张.അവൻ@пример.рф"
    # This emoji is old enough for every Python, so only our own check rejects it.
    assert "isn't supported" in AnswerForm(EmailStr).errors("ada😀@example.org")[""]
    assert AnswerForm(EmailStr).errors("ada🫠@example.org")


class Account(BaseModel):
    password: SecretStr = SecretStr("hunter2")


class TestSecret:
    answer = AnswerForm(Annotated[SecretStr, Field(min_length=8, max_length=20)])

    def test_workflow_gets_it_exactly(self) -> None:
        assert self.answer.get(" hunter2 pass ").get_secret_value() == " hunter2 pass "
        assert not self.answer.answer.needs_workflow

    @pytest.mark.parametrize("secret", ["hunter2", "hunter2" * 10])
    def test_errors_do_not_contain_it(self, secret: str) -> None:
        assert "hunter2" not in str(self.answer.errors(secret))

    def test_is_never_shown(self) -> None:
        form = self.answer.form

        assert form.text("hunter2 pass") == "••••••••"
        assert dict(form.fill("hunter2 pass")) == {"value": "••••••••"}
        assert form.field(form.fill("hunter2 pass")).text == ""
        assert form.changes("hunter2 pass", "another one") == ()

    def test_default_is_not_stored(self) -> None:
        answer = AnswerForm(Account)

        assert "hunter2" not in str(answer.answer.schema)
        got = answer.answer.from_json(answer.form.parse_form(answer.form.blank()))
        assert got.password.get_secret_value() == "hunter2"


class TestJson:
    @pytest.mark.parametrize(("text", "value"), [("null", None), ("1.0", 1.0), (' {"a": "ü"} ', {"a": "ü"})])
    def test_forms_read_text_as_json(self, text: str, value: Any) -> None:
        assert is_same(ANY.parse_text(text), value)

    def test_programs_can_send_text(self) -> None:
        assert ANY.parse_json("[1]") == "[1]"

    @pytest.mark.parametrize("text", ["x", "NaN", "1e999", '"\\ud800"', "[" * 100_000])
    def test_rejects_invalid_json(self, text: str) -> None:
        assert ANY.form_errors({"value": text})

    @pytest.mark.parametrize("value", ["\ud800", [float("nan")]])
    def test_rejects_values_that_records_cannot_store(self, value: Any) -> None:
        assert AnswerForm(JsonValue).errors(value)

    def test_dict_only_accepts_objects(self) -> None:
        assert "is not an object" in AnswerForm(dict).errors([1])[""]
        assert AnswerForm(dict).get({"a": [1]}) == {"a": [1]}

    @pytest.mark.parametrize("depth", [66, 900])
    def test_rejects_deep_values(self, depth: int) -> None:
        value: Any = 1
        for _ in range(depth):
            value = [value]

        assert "nested too deeply" in ANY.errors(value)[""]
        assert "nested too deeply" in ANY.form_errors({"value": "[" * depth + "]" * depth})[""]

    def test_is_shown_indented(self) -> None:
        assert ANY.form.text({"a": "ü"}) == '{\n  "a": "ü"\n}'
