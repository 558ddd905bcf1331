"""Values from `initial=` and `on_timeout=` come back unchanged, except for what a person edits in the form."""

from __future__ import annotations

import copy
import enum
import tracemalloc
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import InitVar, dataclass, field
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from functools import cached_property
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple, cast
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import flyte.io
import httpx
import numpy as np
import pandas as pd
import polars as pl
import pytest
from flyte.syncify import syncify
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from pydantic import (
    AfterValidator,
    AliasChoices,
    AwareDatetime,
    BaseModel,
    ConfigDict,
    Field,
    FutureDatetime,
    PrivateAttr,
    SecretStr,
    field_serializer,
    field_validator,
    model_serializer,
    model_validator,
)
from pydantic.json_schema import SkipJsonSchema
from typing_extensions import TypedDict

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import DeadlinePassed, InvalidParameter, UnsupportedType
from tests.support.pages import FilledForm, Page, get_status
from tests.support.scripts import Link
from tests.support.shapes import SHAPES
from tests.support.sites import LocalApp, Question, local_app

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", autouse=True)
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """A store for all tests of this module."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("FLYTE_HITL_STORE", str(tmp_path_factory.mktemp("values") / "store"))
        patch.setenv("FLYTE_HITL_PROGRESS", "false")
        yield


def ask(data_type: Any, initial: Any, **options: Any) -> hitl.Event[Any]:
    return hitl.new_event("value", data_type, initial=initial, idempotency_key=uuid4().hex, **options)


def send_unchanged(data_type: Any, initial: Any) -> Any:
    """Sends the form without changes, and returns the workflow's value."""
    event = ask(data_type, initial)
    FilledForm(event).send()
    outcome = event.response()
    assert outcome.changes == ()
    return outcome.value


def send_edited(data_type: Any, initial: Any, texts: dict[str, str]) -> Any:
    """Types into some fields, sends the form, and returns the workflow's value."""
    event = ask(data_type, initial)
    FilledForm(event).type(texts).send()
    return event.wait()


def answer_with_json(event: hitl.Event[Any], value: Any) -> None:
    body = {"request_id": event.request_id, "response_path": event.response_path, "value": value}
    httpx.post(event.api_url, json=body).raise_for_status()


class Score(BaseModel):
    """Has data that serializing it would lose."""

    model_config = ConfigDict(extra="allow")

    score: float
    row_id: int = Field(default=0, exclude=True)
    title: str = Field(default="", validation_alias=AliasChoices("heading", "head"), serialization_alias="TITLE")
    when: datetime = datetime(2026, 1, 1, tzinfo=timezone.utc)
    _source: str = PrivateAttr(default="unknown")

    @field_serializer("score")
    def rounded(self, score: float) -> float:
        return round(score, 2)

    @cached_property
    def doubled(self) -> float:
        return self.score * 2


class LateScore(Score):
    """A subclass of the requested type."""

    days: int = 3


def score(number: float = 0.123456, cls: type[Score] = Score) -> Score:
    made = cls.model_validate(
        {
            "score": number,
            "row_id": 42,
            "heading": "two\r\nlines\x00",
            "when": datetime(2026, 7, 1, 12, tzinfo=ZoneInfo("Europe/Berlin")),
            "note": "from the model",
        }
    )
    made._source = f"page {number}"
    return made


class Colour(enum.Enum):
    RED = "red"
    BLUE = "blue"


@dataclass
class Line:
    price: Decimal
    quantity: int = 1
    line_id: UUID = field(default_factory=uuid4, init=False)
    total: Decimal = field(init=False)

    def __post_init__(self) -> None:
        self.total = self.price * self.quantity


@dataclass(frozen=True)
class Label:
    certainty: float = 0.0
    votes: int = 0
    seen: datetime | None = None


class Place(NamedTuple):
    name: str
    since: date


DAY = date(2026, 1, 31)
NAIVE = datetime(2026, 1, 31, 14, 30, 15, 123456)  # noqa: DTZ001


# Forms never contain secrets, so a secret with a minimum length must be typed again.
@pytest.mark.parametrize("name", [name for name in SHAPES if name != "login"])
@settings(
    max_examples=2,
    deadline=None,
    phases=[Phase.generate],
    suppress_health_check=[HealthCheck.too_slow],
)
@given(data=st.data())
def test_an_unchanged_value_is_equal(name: str, data: st.DataObject) -> None:
    # In a list, because some types have buttons instead of fields.
    value = [data.draw(SHAPES[name].values)]

    assert send_unchanged(list[SHAPES[name].data_type], value) == value  # type: ignore[misc]


@pytest.mark.parametrize("cls", [Score, LateScore])
def test_an_unchanged_model_keeps_data_that_is_not_serialized(cls: type[Score]) -> None:
    value = score(cls=cls)

    got = send_unchanged(Score, value)

    assert got == value
    assert type(got) is cls
    assert got._source == "page 0.123456"


class Release(BaseModel, extra="allow"):
    name: str
    __pydantic_extra__: dict[str, date] = Field(init=False)


def test_a_form_keeps_and_checks_extra_fields_that_have_a_type() -> None:
    value = {"name": "3.1", "freeze": date(2027, 1, 4)}
    assert send_unchanged(Release, value) == Release.model_validate(value)

    event = ask(Release, value)
    with pytest.raises(AssertionError, match="is not a date"):
        FilledForm(event).type({"value.~extras": '{"freeze": "soon"}'}).send()
    FilledForm(event).type({"value.~extras": '{"freeze": "2027-01-11"}'}).send()

    assert event.wait().model_extra == {"freeze": date(2027, 1, 11)}


@dataclass
class Shifts:
    title: str
    starts: set[datetime]
    notes: frozenset[str]


def test_an_edit_does_not_change_the_members_of_a_set() -> None:
    start = datetime(2026, 7, 1, 0, 30, tzinfo=ZoneInfo("Europe/Berlin"))

    got = send_edited(Shifts, Shifts("July", {start}, frozenset({"two\r\nlines"})), {"value.title": "Summer"})

    assert ([each.tzinfo for each in got.starts], got.notes) == ([start.tzinfo], {"two\r\nlines"})


def test_a_set_can_get_a_secret_but_not_start_with_one() -> None:
    event = ask(set[tuple[str, SecretStr | None]], {("db", None)})
    answer_with_json(event, [["db", "hunter2"]])
    assert event.wait() == {("db", SecretStr("hunter2"))}

    with pytest.raises(InvalidParameter, match="secret in a set"):
        ask(set[tuple[str, SecretStr]], {("db", SecretStr("hunter2"))})


@pytest.mark.parametrize(
    ("data_type", "sent"),
    [
        (Decimal, 99999999999999.99),
        (Decimal, "." + "9" * 999),
        (timedelta, "-1 day, 23:00:00"),
        (dict[Decimal, int], {"1.0": 1, "1.00": 2}),
    ],
    ids=["rounded", "long", "negative", "equal keys"],
)
def test_json_that_would_be_misread_is_rejected(data_type: Any, sent: object) -> None:
    with pytest.raises(httpx.HTTPStatusError, match="422"):
        answer_with_json(hitl.new_event("value", data_type), sent)


def test_a_validator_may_return_a_numpy_bool() -> None:
    event = ask(list[int], [1], validate=lambda hours: (np.array(hours) > 0).all())
    answer_with_json(event, [0])
    answer_with_json(event, [2])

    assert event.wait() == [2]


def test_an_edit_only_changes_its_own_field() -> None:
    value = score()
    assert value.doubled == 0.246912

    got = send_edited(Score, value, {"value.score": "0.5"})

    expected = value.model_copy(update={"score": 0.5})
    assert (got, got._source) == (expected, "page 0.123456")
    assert got.doubled == 1.0, "cached properties are computed again"
    assert (value.score, value.doubled) == (0.123456, 0.246912), "the author's own object is not modified"
    assert got.model_dump(exclude_unset=True)["score"] == 0.5


def test_an_edit_updates_computed_fields_but_not_random_ones() -> None:
    value = Line(Decimal(2), 3)

    got = send_edited(Line, value, {"value.quantity": "5"})

    assert (got.total, got.line_id) == (Decimal(10), value.line_id)


def test_an_edit_updates_fields_that_a_validator_computes() -> None:
    class Sum(BaseModel):
        one: int
        other: int
        total: int = 0

        @model_validator(mode="after")
        def add(self) -> Sum:
            self.total = self.one + self.other
            return self

    assert send_edited(Sum, Sum(one=1, other=2), {"value.one": "5"}) == Sum(one=5, other=2)


@pytest.mark.parametrize(
    ("press", "texts", "expected", "changes"),
    [
        ([], {"value.1.score": "9"}, [(0, "page 0"), (9, "page 1"), (2, "page 2")], [("1.score", "edited")]),
        (["remove:value:0"], {}, [(1, "page 1"), (2, "page 2")], [("0", "removed")]),
        (
            ["remove:value:0"],
            {"value.2.score": "9"},
            [(1, "page 1"), (9, "page 2")],
            [("0", "removed"), ("1.score", "edited")],
        ),
        (["up:value:2"], {}, [(0, "page 0"), (2, "page 2"), (1, "page 1")], [("1", "removed"), ("2", "added")]),
        (["up:value:2"], {"value.2.score": "9"}, [(0, "page 0"), (9, "page 2"), (1, "page 1")], None),
        (
            ["remove:value:2", "add:value"],
            {"value.n0.score": "2"},
            [(0, "page 0"), (1, "page 1"), (2, "unknown")],
            None,
        ),
    ],
    ids=["edited", "removed", "removed and edited", "moved", "moved and edited", "removed and typed again"],
)
def test_rows_keep_data_that_is_not_in_the_form(
    press: list[str], texts: dict[str, str], expected: list[Any], changes: list[Any] | None
) -> None:
    event = ask(list[Score], [score(number) for number in range(3)])
    form = FilledForm(event)
    for action in press:
        form.press(action)
    form.type(texts).send()
    outcome = event.response()

    assert outcome.value is not None
    assert [(each.score, each._source) for each in outcome.value] == expected
    if changes is not None:
        assert [(change.path, change.kind) for change in outcome.changes] == changes


def test_hidden_data_is_dropped_if_its_row_is_ambiguous() -> None:
    """A program removes one of two rows that look the same. It can't say which."""
    event = ask(list[Score], [score(1), score(1), score(2)])
    row = {"score": 1, "heading": "two\nlines\ufffd", "row_id": 42, "when": "2026-07-01T10:00:00Z"}
    answer_with_json(event, [row, {**row, "score": 2}])

    assert [each._source for each in event.wait()] == ["unknown", "page 2"]


def pages(*numbers: float) -> list[Score]:
    return [score(number) for number in numbers]


def sources(scores: list[Score]) -> list[tuple[float, str]]:
    return [(each.score, each._source) for each in scores]


def remove_first_row(event: hitl.Event[Any], query: str = "") -> FilledForm:
    """Removes the first row of the second list, and then the first list."""
    return FilledForm(event, query).press("remove:value.1:0").press("remove:value:0")


def replace_text(form: FilledForm, old: str, new: str) -> FilledForm:
    return form.type({form.name_of(old): new})


def correct_rejected_answer(event: hitl.Event[Any], old: str, new: str) -> Any:
    """Waits until the workflow rejects the first answer, changes one field, and returns the workflow's value."""
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(event.wait)
        try:
            while get_status(Link(event.form_url))["check"]["state"] != "rejected":
                assert not waiting.done(), waiting.result()
            replace_text(FilledForm(event, "&submission=0"), old, new).send()
            return waiting.result(60)
        finally:
            event.cancel()


@pytest.mark.parametrize(("by_form", "source"), [(True, "page 2.5"), (False, "unknown")])
def test_rows_never_swap_hidden_data_after_a_rejection(by_form: bool, source: str) -> None:
    initial = [pages(0.5, 1), pages(1.5, 2.5, 3.5)]
    event = ask(list[list[Score]], initial, validate=lambda lists: lists[0][0].score > 5)
    if by_form:
        remove_first_row(event).send()
    else:
        answer_with_json(event, [[{"score": 2.5}, {"score": 3.5}]])
    [got] = correct_rejected_answer(event, "2.5", "9")

    assert sources(got) == [(9, source), (3.5, "page 3.5" if by_form else "unknown")]


@pytest.fixture
def app(tmp_path: Path) -> Iterator[LocalApp]:
    with local_app(str(tmp_path / "store")) as app:
        yield app


@pytest.mark.parametrize("ending", ["submit", "snapshot", "deadline"])
def test_rows_of_a_decision_keep_hidden_data(ending: str, app: LocalApp) -> None:
    initial = [None, [pages(0.5, 1), pages(1.5, 2.5, 3.5)]]
    review = app.review(["a", "b"], list[list[Score]], initial=initial, allow_partial=True)
    replace_text(remove_first_row(review.event, "&item=2"), "2.5", "9").send("review/decide")
    for _ in range(64 if ending == "snapshot" else 0):
        FilledForm(review.event, "&item=1").send("review/decide")
    replace_text(FilledForm(review.event, "&item=2"), "3.5", "8").send("review/decide")
    if ending == "deadline":
        app.clock.advance(3601)
        with pytest.raises(DeadlinePassed):
            app.answer(review, [None, None])
    else:
        body = {"request_id": review.request_id, "token": review.token, "seen": 66 if ending == "snapshot" else 2}
        assert httpx.post(f"{app.endpoint}/review/submit", data=body).status_code == 303

    assert sources(review.wait()[1][0]) == [(9, "page 2.5"), (8, "page 3.5")]


@dataclass
class Grant:
    rights: list[Literal["read", "write", "admin"]]


def test_checkboxes_can_start_in_any_order() -> None:
    event = ask(Grant, Grant(["admin", "read"]))
    form = FilledForm(event)
    form.pairs.remove(("value.rights", "admin"))
    form.send()

    assert event.wait() == Grant(["read"])
    assert send_unchanged(Grant, Grant(["admin", "read"])) == Grant(["admin", "read"])


def test_a_validator_does_not_make_untouched_checkboxes_count_as_edited() -> None:
    event = ask(Annotated[list[Grant], AfterValidator(list)], [Grant(["admin", "read"]), Grant(["read"])])
    answer_with_json(event, [{"rights": ["read", "admin"]}, {"rights": []}])

    assert event.wait() == [Grant(["admin", "read"]), Grant([])]


@pytest.mark.parametrize(("typed", "expected"), [("0.5", [0.5, 1, 3]), ("9", [1, 3, 9])])
def test_rows_keep_hidden_data_if_a_validator_sorts_them(typed: str, expected: list[float]) -> None:
    by_score = AfterValidator(lambda scores: sorted(scores, key=lambda each: each.score))

    got = send_edited(Annotated[list[Score], by_score], pages(3, 2, 1), {"value.1.score": typed})

    assert sources(got) == [(each, "page 2" if each == float(typed) else f"page {each}") for each in expected]


def test_the_right_row_is_removed_if_a_validator_changes_and_sorts_them() -> None:
    event = ask(Annotated[list[str], AfterValidator(lambda tags: sorted(map(str.lower, tags)))], ["B", "A"])
    FilledForm(event).press("remove:value:1").send()

    assert event.wait() == ["b"]


class Draft(BaseModel):
    kind: Literal["draft"] = "draft"
    scores: list[Score]


class Final(BaseModel):
    kind: Literal["final"] = "final"
    scores: list[Score] = Field(min_length=1)


def test_rows_keep_hidden_data_if_another_type_of_a_union_has_the_same_list() -> None:
    data_type = Annotated[Draft | Final, Field(discriminator="kind")]

    got = send_edited(data_type, Draft(scores=pages(1, 2)), {"value.draft.scores.1.score": "9"})

    assert sources(got.scores) == [(1, "page 1"), (9, "page 2")]


def test_the_positions_of_a_tuple_keep_their_types() -> None:
    event = ask(tuple[Decimal, str], (Decimal(2), "3"))
    answer_with_json(event, ["3", "2"])

    assert event.wait() == (Decimal(3), "2")


def test_a_default_does_not_go_through_serializers() -> None:
    class Optimizer(BaseModel):
        seed: int = Field(default=0, exclude=True)

    class Report(BaseModel):
        optimizer: Optimizer = Optimizer(seed=42)

    event = hitl.new_event("report", Report, idempotency_key=uuid4().hex)
    FilledForm(event).send()

    assert event.wait() == Report()


def test_records_from_pandas_can_have_gaps_in_text() -> None:
    records = [{"name": "Ada", "age": 36}, {"name": float("nan"), "age": 7}]
    with hitl.testing.answers(lambda question: question.initial):
        assert repr(hitl.edit(records, "Correct it.")) == repr(records)


@pytest.mark.parametrize("data_type", [list[Score], Annotated[list[Score], AfterValidator(list)]])
def test_a_row_keeps_hidden_data_if_it_is_changed_to_look_like_another(data_type: Any) -> None:
    got = send_edited(data_type, pages(1, 2), {"value.0.score": "2", "value.1.score": "5"})

    assert sources(got) == [(2, "page 1"), (5, "page 2")]


def test_moved_rows_of_a_tuple_keep_hidden_data() -> None:
    event = ask(tuple[Score | None, ...], (*pages(1, 2), None))
    FilledForm(event).press("down:value:0").send()

    assert sources(event.wait()[:2]) == [(2, "page 2"), (1, "page 1")]


def test_a_moved_row_keeps_the_hidden_data_of_its_own_rows() -> None:
    event = ask(list[list[Score]], [pages(1, 2), pages(3)])
    FilledForm(event).press("down:value:0").type({"value.0.0.score": "2", "value.0.1.score": "1"}).send()

    assert sources(event.wait()[1]) == [(2, "page 1"), (1, "page 2")]


def test_a_renamed_key_keeps_its_hidden_data() -> None:
    event = ask(dict[str, Score], {"old": score(1), "new": score(2)})
    FilledForm(event).press("remove:value:0").type({"value.1.key": "old"}).send()

    assert [(key, each._source) for key, each in event.wait().items()] == [("old", "page 2")]


def test_a_row_that_was_removed_and_added_again_is_listed_as_a_change() -> None:
    event = ask(dict[str, Line], {name: Line(Decimal(1)) for name in ("dev", "prod")})
    form = FilledForm(event).press("remove:value:1").press("add:value")
    form.type({"value.0.value.price": "2", "value.n0.key": "prod", "value.n0.value.price": "1"}).send()

    assert {change.path for change in event.response().changes} == {"dev.price", "prod"}


def test_swapped_keys_are_listed_as_changes_even_if_their_rows_look_the_same() -> None:
    event = ask(dict[str, Line], {name: Line(Decimal(1)) for name in ("prod", "dev", "test")})
    FilledForm(event).type({"value.0.key": "dev", "value.1.key": "prod", "value.2.value.price": "2"}).send()

    assert {change.path for change in event.response().changes} == {"prod", "dev", "test.price"}


@pytest.mark.parametrize("is_review", [False, True])
def test_hidden_data_stays_with_its_key_if_a_restart_has_another_order(app: LocalApp, is_review: bool) -> None:
    scores, run_name = {"a": score(1), "b": score(2)}, uuid4().hex

    def attempt(names: str) -> Question:
        initial = {name: scores[name] for name in names}
        if is_review:
            return app.review(["item"], dict[str, Score], initial=[initial], run_name=run_name)
        return app.ask(dict[str, Score], initial=initial, run_name=run_name)

    FilledForm(attempt("ab").event).type({"value.1.key": "c"}).send("review/decide" if is_review else "submit")
    if is_review:
        link = attempt("ab")
        httpx.post(
            f"{app.endpoint}/review/submit", data={"request_id": link.request_id, "token": link.token, "seen": 1}
        )

    got = attempt("ba").wait()
    assert {name: each._source for name, each in (got[0] if is_review else got).items()} == {
        "a": "page 1",
        "c": "page 2",
    }


def test_a_kept_secret_is_not_replaced_by_what_a_validator_makes_of_an_empty_field() -> None:
    def with_prefix(secret: SecretStr) -> SecretStr:
        return SecretStr("Bearer " + secret.get_secret_value().removeprefix("Bearer "))

    class Server(BaseModel):
        host: str
        token: Annotated[SecretStr, AfterValidator(with_prefix)] | None = None

    got = send_edited(Server, Server(host="a", token=SecretStr("old")), {"value.host": "b"})
    assert got.token == SecretStr("Bearer old")


def test_a_full_deque_does_not_drop_rows() -> None:
    event = ask(deque[int], deque([1, 2], maxlen=2))
    answer_with_json(event, [1, 2, 3])
    assert list(event.wait()) == [1, 2, 3]


def test_keys_that_no_answer_could_match_are_refused_when_asking() -> None:
    with pytest.raises(UnsupportedType, match="IntEnum"):
        ask(dict[Literal[1, 2], int], {1: 5})


def test_a_secret_can_be_replaced_if_a_validator_salts_it() -> None:
    class Account(BaseModel):
        password: Annotated[
            SecretStr, AfterValidator(lambda secret: SecretStr(uuid4().hex + secret.get_secret_value()))
        ]

    got = send_edited(Account, Account(password=SecretStr("old")), {"value.password": "new"})
    assert got.password.get_secret_value().endswith("new")


def test_a_program_can_edit_one_of_several_equal_rows() -> None:
    lines = [Line(Decimal(1)) for _ in range(3)]
    event = ask(list[Line], lines)
    answer_with_json(event, [{"price": "1"}, {"price": "1"}, {"price": "2"}])

    assert [each.line_id for each in event.wait()] == [each.line_id for each in lines]


def test_a_default_keeps_what_a_form_cannot_show() -> None:
    class Share(BaseModel):
        percent: Annotated[float, AfterValidator(lambda percent: percent / 100)]

    class Report(BaseModel):
        best: Score = LateScore(score=1, days=9)
        share: Share = Share(percent=50)

    event = hitl.new_event("report", Report, idempotency_key=uuid4().hex)
    FilledForm(event).send()

    assert event.wait() == Report()


def test_removing_a_row_does_not_change_the_next_one() -> None:
    event = ask(list[str], ["a", "b\r\nc"])
    FilledForm(event).press("remove:value:0").send()

    assert event.wait() == ["b\r\nc"]


@pytest.mark.parametrize("container", [list, tuple])
def test_rows_that_a_program_may_have_swapped_do_not_get_hidden_data(container: Any) -> None:
    event = ask(list[Score] if container is list else tuple[Score, ...], container(pages(1, 2)))
    answer_with_json(event, [{"score": 2.5}, {"score": 1.5}])

    assert sources(event.wait()) == [(2.5, "unknown"), (1.5, "unknown")]


def test_each_decision_is_compared_with_its_own_suggestion() -> None:
    first, second = Line(Decimal(2), 1), Line(Decimal(2), 3)
    event = hitl.new_review(["a", "b", "c"], data_type=Line, initial=[first, second, None], idempotency_key=uuid4().hex)
    answer_with_json(event, [{"price": "2", "quantity": 3}] * 3)

    assert [each.total for each in event.wait()] == [Decimal(6)] * 3
    assert [each.line_id for each in event.wait()[:2]] == [first.line_id, second.line_id]


@dataclass
class Order:
    price: float
    due: datetime
    note: str
    order_id: UUID = field(default_factory=uuid4, init=False)
    status: str = field(default="new", init=False)
    total: float = field(default=0, init=False)

    def __post_init__(self) -> None:
        self.total = 2 * self.price
        self.label = f"{self.price} at {self.due:%H:%M}"
        self.receipt = uuid4()


def test_filling_in_a_missing_value_only_changes_what_depends_on_it() -> None:
    order = Order(float("nan"), datetime(2026, 1, 1, 22, tzinfo=ZoneInfo("America/New_York")), "a\r\nb")
    order.status = "checked"

    got = send_edited(Order, order, {"value.price": "10"})

    assert repr(vars(got)) == repr(vars(order) | {"price": 10.0, "total": 20.0, "label": "10.0 at 22:00"})


@dataclass
class Training:
    steps: int

    def __post_init__(self) -> None:
        self.schedule = np.arange(self.steps)


def test_an_edit_updates_a_computed_array() -> None:
    assert send_edited(Training, Training(2), {"value.steps": "3"}).schedule.tolist() == [0, 1, 2]


class Connection(BaseModel):
    host: str
    key: SecretStr | None
    region: SkipJsonSchema[str] = "us"

    @field_validator("key", mode="before")
    @classmethod
    def none_if_empty(cls, key: Any) -> Any:
        return key or None


def test_a_key_keeps_the_characters_that_a_browser_replaces() -> None:
    event = ask(dict[str, int], {"a\r\nb": 1, "c\0": 2})
    answer_with_json(event, {"a\nb": 1, "c\ufffd": 3})

    assert event.wait() == {"a\r\nb": 1, "c\0": 3}


@pytest.mark.parametrize("initial", [{"\n": 1}, {"\n": 1, "\r": 2}])
def test_keys_may_differ_only_in_their_line_breaks(initial: dict[str, int]) -> None:
    event = ask(dict, initial)
    answer_with_json(event, {"\n": 1, "\r": 3})

    assert event.wait() == {"\n": 1, "\r": 3}


def test_text_that_looks_like_a_hidden_secret_is_plain_text() -> None:
    event = ask(set[str], {"••••••••", "abc"})
    answer_with_json(event, ["••••••••"])

    assert event.wait() == {"••••••••"}


@pytest.mark.parametrize("parameter", ["initial", "on_timeout"])
def test_a_secret_that_the_type_does_not_declare_is_never_stored(parameter: str) -> None:
    options: dict[str, Any] = {parameter: {"servers": [{"host": "a", "key": SecretStr("hunter2")}]}}
    with pytest.raises(ValueError, match="a secret") as raised:
        hitl.new_event("settings", dict[str, Any], **options)

    assert "hunter2" not in str(raised.value)


def test_an_edit_keeps_optional_secrets_and_hidden_fields() -> None:
    value = Connection(host="a", key=SecretStr("hunter2"), region="eu")

    assert send_edited(Connection, value, {"value.host": "b"}) == value.model_copy(update={"host": "b"})


def test_validators_also_check_an_answer_with_the_secrets_that_were_kept() -> None:
    def only_our_hosts(each: Connection) -> Connection:
        if each.key and each.host == "evil":
            raise ValueError("the key must not be sent there")
        return each

    event = ask(Annotated[Connection, AfterValidator(only_our_hosts)], Connection(host="a", key=SecretStr("hunter2")))
    FilledForm(event).type({"value.host": "evil"}).send()

    assert correct_rejected_answer(event, "evil", "b").key == SecretStr("hunter2")


def test_leaving_out_a_secret_does_not_hide_it_from_validators() -> None:
    class Login(BaseModel):
        host: str
        key: SecretStr = SecretStr("")

    initial = Login(host="a", key=SecretStr("hunter2"))
    with hitl.testing.answers({"value": hitl.testing.in_turn(hitl.testing.rejected({"host": "evil"}), initial)}):
        assert hitl.new_event("value", Annotated[Login, AfterValidator(copy.copy)], initial=initial).wait() == initial


@pytest.mark.parametrize("is_validated", [False, True])
def test_keeping_a_secret_does_not_validate_the_defaults(is_validated: bool) -> None:
    class Login(BaseModel):
        key: SecretStr
        host: str
        limit: float = float("inf")

    data_type = Annotated[Login, AfterValidator(copy.copy)] if is_validated else Login
    event = ask(data_type, {"key": SecretStr("hunter2"), "host": "a"}, timeout_seconds=30)
    answer_with_json(event, {"key": "", "host": "b"})

    assert event.wait() == Login(key=SecretStr("hunter2"), host="b")


def test_an_accepted_time_in_the_future_may_pass(app: LocalApp) -> None:
    class Deployment(BaseModel):
        at: FutureDatetime

    question = app.ask(Deployment)
    app.answer(question, {"at": "2100-01-01T00:00:00Z"})
    question.wait()
    stored = Path(app.store, question.response_path)
    stored.write_text(stored.read_text().replace("2100-", "2000-"))

    assert app.ask(Deployment).wait().at.year == 2000


def test_a_restart_can_ask_although_its_initial_time_has_passed() -> None:
    assert ask(FutureDatetime, AWARE).cancel().status == "cancelled"


def test_an_optional_secret_can_be_removed() -> None:
    event = ask(Connection, Connection(host="a", key=SecretStr("hunter2")))
    form = FilledForm(event)
    form.pairs.remove(("value.key.empty", "on"))
    form.send()

    assert event.wait().key is None


def test_a_rejection_does_not_erase_an_optional_secret() -> None:
    event = ask(Connection, Connection(host="a", key=SecretStr("hunter2")), validate=lambda each: each.host == "c")
    FilledForm(event).type({"value.host": "b"}).send()

    assert correct_rejected_answer(event, "b", "c").key == SecretStr("hunter2")


def test_a_new_secret_must_be_typed_again_after_an_error() -> None:
    event = ask(tuple[Connection, int], (Connection(host="a", key=SecretStr("old")), 1))
    pairs = FilledForm(event).type({"value.0.key": "new", "value.1": "many"}).pairs
    page = Page(httpx.post(f"{event.endpoint}/submit", data=dict(pairs)).text)
    event.cancel()

    [secret] = (each for each in page.find("input") if each.get("type") == "password")
    assert ("required" in secret, secret["value"], "value.0.key.empty" in page.fields) == (True, "", False)


def test_a_program_can_edit_a_row_in_place() -> None:
    rows = [Connection(host=host, key=SecretStr(f"key {host}"), region="eu") for host in "ab"]
    event = ask(list[Connection], rows)
    answer_with_json(event, [{"host": "c", "key": ""}, {"host": "b", "key": ""}])

    assert event.wait() == [rows[0].model_copy(update={"host": "c"}), rows[1]]


Email = Annotated[str, AfterValidator(str.lower)]


class Customer(BaseModel):
    email: Email
    balance: float
    tags: list[str]


def test_a_dict_does_not_bypass_the_type_that_it_stands_for() -> None:
    got = send_unchanged(Customer, {"email": "Ada@Example.org", "balance": Decimal("9.5"), "tags": ("a",)})

    assert repr(got) == repr(Customer(email="ada@example.org", balance=9.5, tags=["a"]))


def test_a_review_returns_models_for_suggestions_that_are_dicts() -> None:
    suggestion = {"email": "ada@example.org", "balance": 1.5, "tags": []}
    event = hitl.new_review(["a"], data_type=Customer, initial=[suggestion], idempotency_key=uuid4().hex)
    answer_with_json(event, [suggestion])

    assert event.wait() == [Customer.model_validate(suggestion)]


def test_a_review_reports_a_change_to_none() -> None:
    event = hitl.new_review(["a"], data_type=bool | None, initial=[True], idempotency_key=uuid4().hex)
    answer_with_json(event, [None])

    assert [(each.path, each.after) for each in event.response().changes] == [("0", None)]


def test_an_edit_counts_even_if_a_validator_would_make_it_too() -> None:
    assert send_edited(Email, "Ada@Example.org", {"value": "ada@example.org"}) == "ada@example.org"


def test_changing_a_value_later_does_not_change_the_answer() -> None:
    value = {"rows": [{"a": 1}]}
    event = ask(dict, value)
    value["rows"].append({"a": 2})
    FilledForm(event).send()
    first = event.wait()
    first["rows"].clear()

    assert event.wait() == {"rows": [{"a": 1}]}


@pytest.mark.parametrize(
    ("data_type", "value", "expected"),
    [
        (float, np.float32(0.5), 0.5),
        (int, np.int64(3), 3),
        (str, np.str_("x"), "x"),
        (date, np.datetime64("2026-01-31"), DAY),
        (list[float], np.array([1.5, 2]), [1.5, 2.0]),
        (list[list[int]], np.array([[1, 2], [3, 4]]), [[1, 2], [3, 4]]),
        (Label, cast(Any, Label)(certainty=np.float32(0.5), votes=np.int64(3)), Label(0.5, 3)),
        (Label, {"certainty": np.float16(0.5), "votes": np.uint8(3)}, Label(0.5, 3)),
        (dict[str, bool], {"a": np.bool_(True)}, {"a": True}),
        (Label, Label(seen=pd.Timestamp("2026-01-31")), Label(seen=datetime(2026, 1, 31))),  # noqa: DTZ001
        (Label, Label(seen=pd.NaT), Label()),  # type: ignore[arg-type]
        (int | None, pd.NA, None),
        (tuple[int, ...], (np.int8(1), np.int8(2)), (1, 2)),
    ],
)
def test_converts_numpy_and_pandas_values(data_type: Any, value: Any, expected: Any) -> None:
    got = send_unchanged(data_type, value)

    assert got == expected
    assert "numpy" not in repr(type(got))


@pytest.mark.parametrize(
    "value",
    [
        [DAY],
        {"due": DAY},
        {1: DAY},
        (DAY, Decimal("2.50")),
        [{"due": DAY, "count": 1}, {"due": DAY, "rate": Decimal("1.10")}],
        {"label": Label(0.5), "colour": Colour.RED, "rest": {"deep": {2: timedelta(hours=1)}}},
        {1, 2},
        Place("Rome", DAY),
        NAIVE,
        {"a": [1, "b", None], "c": {}},
    ],
    ids=repr,
)
def test_edit_returns_a_value_of_the_same_type(value: Any) -> None:
    with hitl.testing.answers(lambda question: question.initial) as asked:
        got = hitl.edit(value, "Correct it.")

    assert (got, type(got)) == (value, type(value))
    assert send_unchanged(asked["edit"].data_type, value) == value


def test_edit_needs_a_data_type_if_the_value_is_ambiguous() -> None:
    with pytest.raises(UnsupportedType, match="`data_type=`"):
        hitl.edit([DAY, "soon"], "Correct it.")


@pytest.mark.parametrize(
    ("data_type", "value"),
    [(Score, score()), (list[Score], [score(1), score(1)]), (float, float("nan")), (Label, Label(seen=NAIVE))],
)
def test_the_fallback_is_returned_unchanged(data_type: Any, value: Any) -> None:
    with hitl.testing.answers({"value": hitl.testing.never()}):
        got = hitl.new_event("value", data_type, on_timeout=value).wait()

    assert repr(got) == repr(value)
    assert getattr(got, "_source", None) == getattr(value, "_source", None)


@pytest.mark.parametrize("library", [pd, pl])
def test_an_unchanged_frame_is_equal(library: Any) -> None:
    frame = library.DataFrame({"long": [["x" * 400], ["y"]], "number": [1.5, None], "ok": [np.True_, None]})

    event = ask(library.DataFrame, frame)
    FilledForm(event).type({"value": "{}"}).send()  # What the page's script sends.

    got = event.wait()
    assert got.equals(frame)
    assert got is not frame


# The form only has fields that the type accepts.


@dataclass
class Ticket:
    title: str
    status: str = field(default="new", init=False)
    seed: InitVar[int] = 1
    hint: int = field(init=False, default=0)

    def __post_init__(self, seed: int) -> None:
        self.hint = seed * 10


class Frozen(BaseModel):
    kind: Literal["frozen"] = "frozen"
    number: int = Field(default=1, frozen=True)
    renamed: int = Field(default=1, validation_alias="in", serialization_alias="out")


def test_the_form_omits_fields_that_the_type_does_not_accept() -> None:
    event = hitl.new_event("ticket", Ticket, idempotency_key=uuid4().hex)
    form = FilledForm(event)
    assert {name for name in form.names if name.startswith("value")} == {"value.title", "value.seed"}
    form.type({"value.title": "a", "value.seed": "4"}).send()

    assert event.wait().hint == 40


@pytest.mark.parametrize(
    ("initial", "texts", "read"),
    [
        (Ticket("a", 7), {"value.seed": "4"}, lambda ticket: ticket.hint == 40),
        (Ticket("a", 7), {"value.title": "b"}, lambda ticket: (ticket.title, ticket.hint) == ("b", 70)),
        (Frozen(), {"value.number": "4", "value.in": "5"}, lambda frozen: (frozen.number, frozen.renamed) == (4, 5)),
    ],
)
def test_every_field_has_an_effect(initial: Any, texts: dict[str, str], read: Callable[[Any], bool]) -> None:
    assert read(send_edited(type(initial), initial, texts))


# Errors when asking


@pytest.mark.parametrize("data_type", [flyte.io.DataFrame, flyte.io.Dir, list[flyte.io.Dir]])
def test_error_for_references_to_stored_data(data_type: Any) -> None:
    with pytest.raises(UnsupportedType, match=r"only refers to data\. (Open it first|Ask for `list\[flyte.io.File\]`)"):
        hitl.new_event("data", data_type)


@pytest.mark.parametrize(
    "ask_for",
    [lambda frame: hitl.edit(frame, "x"), lambda frame: hitl.new_event("x", pd.DataFrame, initial=frame)],
)
def test_error_for_a_frame_that_is_not_open(ask_for: Callable[[Any], Any]) -> None:
    with pytest.raises(InvalidParameter, match=r"open\(pandas\.DataFrame\)\.all\(\)"):
        ask_for(flyte.io.DataFrame.wrap_df(pd.DataFrame({"a": [1]})))


@syncify
async def fetch_text() -> str:
    """A blocking call of Flyte's, which fails or hangs on Flyte's own event loop."""
    return "x"


class Fetched(BaseModel):
    """A model whose code calls Flyte."""

    text: str = ""

    @field_validator("text")
    @classmethod
    def fetch(cls, text: str) -> str:
        return text or str(fetch_text())

    @model_serializer
    def written(self) -> dict[str, str]:
        return {"text": str(fetch_text())}


def test_the_authors_code_can_call_flyte() -> None:
    assert send_unchanged(Fetched, Fetched(text="a")) == Fetched(text="a")
    with hitl.testing.answers({"review": [True], "value": lambda question: fetch_text(), "checked": {"text": ""}}):
        assert hitl.review([Fetched()]) == [True]
        assert hitl.new_event("value", str).wait() == "x"
        assert hitl.new_event("checked", Fetched).wait().text == "x"


def test_error_for_a_value_that_contains_itself() -> None:
    endless: dict[str, Any] = {}
    endless["more"] = endless

    with pytest.raises(InvalidParameter, match=r"`initial` .* contains itself"):
        ask(dict, endless)


class Nested(BaseModel):
    inner: Nested | None = None


def nested(levels: int) -> Nested:
    return Nested(inner=nested(levels - 1)) if levels else Nested()


@pytest.mark.parametrize(
    ("data_type", "value", "reason"),
    [
        (list[str], ["文" * 50_000] * 40, "bytes"),
        (list[int], list(range(30_000)), "60,001 fields"),
        (dict, {"a": [1] * 100_000}, "too many values"),
        (list[tuple[Literal[tuple(range(250))]]], [(1,)] * 800, "fields and choices"),  # type: ignore[misc]
        (Nested, nested(25), "nested too deeply"),
    ],
)
def test_error_for_a_value_that_is_too_large_for_the_form(data_type: Any, value: Any, reason: str) -> None:
    with pytest.raises(InvalidParameter, match=rf"The form can't send `initial` back\. .*{reason}"):
        ask(data_type, value)


@pytest.mark.parametrize(
    ("data_type", "suggestions", "reason"),
    [(list[int], [list(range(30_000))], "60,001 fields"), (str, ["x" * 90_000] * 100, "too long in total")],
)
def test_error_for_suggestions_that_could_not_be_saved(data_type: Any, suggestions: list[Any], reason: str) -> None:
    with pytest.raises(InvalidParameter, match=reason):
        hitl.new_review(range(len(suggestions)), data_type=data_type, initial=suggestions)


NAIVE = datetime(2026, 1, 1, 9)  # noqa: DTZ001
AWARE = NAIVE.replace(tzinfo=timezone.utc)


class Alarm(BaseModel):
    kind: Literal["alarm"] = "alarm"
    at: datetime = Field(ge=AWARE)


class Launch(BaseModel):
    kind: Literal["launch"] = "launch"
    at: AwareDatetime


class Meeting(BaseModel):
    kind: Literal["meeting"] = "meeting"
    at: datetime


def test_a_naive_value_does_not_change_a_field_that_requires_a_time_zone() -> None:
    with pytest.raises(InvalidParameter, match="has no time zone"):
        ask(Launch, {"at": NAIVE})


def test_a_naive_value_does_not_change_the_other_types_of_a_union() -> None:
    typed = {"value.type": "meeting", "value.meeting.at": "2026-01-01T09:00"}
    answer = send_edited(Annotated[Alarm | Meeting, Field(discriminator="kind")], Alarm(at=NAIVE), typed)
    assert answer == Meeting(at=AWARE)


@pytest.mark.parametrize("key", [NAIVE, AWARE, AWARE.replace(microsecond=123456)])
def test_keys_can_be_datetimes(key: datetime) -> None:
    assert send_unchanged(dict[datetime, int], {key: 1}) == {key: 1}


class Window(BaseModel):
    start: datetime
    end: datetime | None = None


@pytest.mark.parametrize("initial", [Window(start=NAIVE), {"start": NAIVE}])
def test_an_empty_field_is_naive_if_all_others_are(initial: Any) -> None:
    got = send_edited(Window, initial, {"value.end": "2026-01-01T10:00"})
    assert got.end - got.start == timedelta(hours=1)


def test_new_rows_are_naive_if_all_other_fields_are() -> None:
    event = ask(tuple[datetime, list[datetime]], (NAIVE, []))
    FilledForm(event).press("add:value.1").type({"value.1.n0": "2026-01-01T09:00"}).send()

    assert event.wait() == (NAIVE, [NAIVE])


def test_an_empty_field_can_get_its_time_zone_from_the_fallback() -> None:
    event = ask(Window, Window(start=NAIVE), on_timeout=Window(start=NAIVE, end=AWARE))
    FilledForm(event).type({"value.end": "2026-01-01T09:00"}).send()

    assert event.wait() == Window(start=NAIVE, end=AWARE)


def test_a_review_keeps_naive_suggestions() -> None:
    event = hitl.new_review(["a"], data_type=datetime, initial=[NAIVE], idempotency_key=uuid4().hex)
    answer_with_json(event, [NAIVE.isoformat()])
    assert (event.wait(), event.response().changes) == ([NAIVE], ())


def test_one_field_cannot_have_both_naive_and_aware_values() -> None:
    with pytest.raises(InvalidParameter, match="only takes one kind"):
        ask(datetime, AWARE, on_timeout=NAIVE)
    with pytest.raises(InvalidParameter, match="only takes one kind"):
        hitl.new_review(["a", "b"], data_type=datetime, initial=[AWARE, NAIVE])


def test_a_value_with_too_many_control_characters_is_rejected_before_anyone_edits_it() -> None:
    with pytest.raises(InvalidParameter, match="control characters"):
        ask(list[str], ["\x1b" * 60_000] * 2)


class OnDay(TypedDict):
    kind: Literal["day"]
    when: date


class InWords(TypedDict):
    kind: Literal["words"]
    when: str


@pytest.mark.parametrize(
    ("data_type", "initial", "answer"),
    [
        (
            Annotated[OnDay | InWords, Field(discriminator="kind")],
            {"kind": "day", "when": date(2026, 1, 1)},
            {"kind": "words", "when": "2026-01-01"},
        ),
        (tuple[list[date], list[str]], ([date(2026, 1, 1)], ["x"]), ([], ["2026-01-01"])),
    ],
)
def test_text_that_looks_like_an_initial_date_stays_text(data_type: Any, initial: Any, answer: Any) -> None:
    event = ask(data_type, initial)
    answer_with_json(event, answer)

    assert event.wait() == answer


def test_deep_lists_are_not_read_again_at_each_level() -> None:
    def peak_memory(depth: int) -> int:
        nested: Any = ["two\r\nlines" * 9000]
        for _ in range(depth):
            nested = [nested, 1]
        event = ask(dict, {"deep": nested, "name": "a"})
        answer_with_json(event, {"deep": nested, "name": "b"})
        tracemalloc.start()
        try:
            assert event.wait() == {"deep": nested, "name": "b"}
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    assert peak_memory(60) < 3 * peak_memory(6)
