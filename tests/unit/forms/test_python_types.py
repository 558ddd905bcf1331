"""Tests for the JSON Schema of a Python type: it expresses every check, or leaves the answer to the workflow (P1)."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from dataclasses import InitVar, dataclass
from datetime import date, datetime, time, timedelta, timezone
from typing import Annotated, Any, NamedTuple

import pytest
from annotated_types import Ge, Gt
from pydantic import (
    AfterValidator,
    AliasPath,
    BaseModel,
    DirectoryPath,
    EmailStr,
    Field,
    OnErrorOmit,
    PastDate,
    Secret,
    SecretStr,
    WithJsonSchema,
    field_validator,
    model_validator,
)
from typing_extensions import Self

from flyteplugins.hitl import Upload
from flyteplugins.hitl.errors import UnsupportedType
from tests.unit.answer_types import AnswerForm


class WithModelValidator(BaseModel):
    low: int
    high: int

    @model_validator(mode="after")
    def is_ordered(self) -> WithModelValidator:
        if self.low > self.high:
            raise ValueError("`low` is above `high`.")
        return self


class WithFieldValidator(BaseModel):
    word: str

    @field_validator("word")
    @classmethod
    def lower(cls, word: str) -> str:
        return word.lower()


class WithPostInit(BaseModel):
    a: int

    def model_post_init(self, context: Any) -> None:
        assert self.a


class WithPrivateAttribute(BaseModel):
    a: int
    _b: int = 0


@dataclass
class DataclassWithPostInit:
    a: int
    b: InitVar[int]

    def __post_init__(self, b: int) -> None:
        self.a += b


class Bound(NamedTuple):
    low: int


class CheckedBound(Bound):
    def __new__(cls, low: int) -> Self:
        return super().__new__(cls, abs(low))


class WithOmittedField(BaseModel):
    count: OnErrorOmit[int]


def same(value: Any) -> Any:
    return value


@pytest.mark.parametrize(
    "data_type",
    [
        WithModelValidator,
        WithFieldValidator,
        WithPostInit,
        DataclassWithPostInit,
        CheckedBound,
        WithOmittedField,
        Annotated[int, AfterValidator(same)],
        Annotated[int, WithJsonSchema({"type": "string"})],
        set[Any],
        frozenset,
        PastDate,
        ipaddress.IPv4Network,
        DirectoryPath,
        dict[Annotated[str, AfterValidator(same)], int],
        # Python 3.12 accepts characters here that Python 3.11 doesn't know.
        Annotated[str, Field(pattern=re.compile(r"\w"))],
    ],
)
def test_the_workflow_validates_what_the_schema_cannot_express(data_type: Any) -> None:
    assert AnswerForm(data_type).answer.needs_workflow


@pytest.mark.parametrize(
    "data_type",
    [WithPrivateAttribute, Bound, EmailStr, Annotated[SecretStr, Field(min_length=3, max_length=9)], dict[int, str]],
    ids=str,
)
def test_the_app_validates_everything_else(data_type: Any) -> None:
    assert not AnswerForm(data_type).answer.needs_workflow


class WithAliasPath(BaseModel):
    a: Annotated[int, Field(validation_alias=AliasPath("x", 0))]


@pytest.mark.parametrize(
    ("data_type", "reason"),
    [
        (bytes, "People can't type `bytes`"),
        (Secret[str], "ask for a `SecretStr`"),
        (WithAliasPath, "`a` has an `AliasPath`"),
        (dict[tuple[int, int], int], "keys of a `dict` must be single values"),
        (Callable[[], int], "not supported"),
        (Upload, "Ask for a `flyte.io.File`"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_unsupported_types(data_type: Any, reason: str) -> None:
    with pytest.raises(UnsupportedType, match=reason) as caught:
        AnswerForm(data_type)

    assert isinstance(caught.value, TypeError)


@pytest.mark.parametrize(
    ("data_type", "keyword", "limit"),
    [
        (Annotated[date, Ge(date(2026, 1, 1))], "formatMinimum", "2026-01-01"),
        (Annotated[time, Gt(time(8))], "formatExclusiveMinimum", "08:00:00"),
        (Annotated[timedelta, Gt(timedelta(hours=1))], "formatExclusiveMinimum", "PT1H"),
        (
            Annotated[datetime, Ge(datetime(2026, 1, 1, tzinfo=timezone.utc))],
            "formatMinimum",
            "2026-01-01T00:00:00+00:00",
        ),
    ],
)
def test_limits_of_dates(data_type: Any, keyword: str, limit: str) -> None:
    assert AnswerForm(data_type).answer.schema[keyword] == limit


def test_defaults_do_not_depend_on_the_process() -> None:
    # Otherwise, a restarted task would ask a different question.
    class Tagged(BaseModel):
        tags: set[str] = {"c", "a", "b"}
        span: timedelta = timedelta(days=400)

    schema = AnswerForm(Tagged).answer.schema

    assert schema["properties"]["tags"]["default"] == ["a", "b", "c"]
    assert schema["properties"]["span"]["default"] == "P400D"
