"""Tests for forms, which are built from the stored JSON Schema alone."""

from __future__ import annotations

import json
from enum import Enum
from typing import Annotated, Any, Literal

import pytest
from pydantic import BaseModel, Field, SecretStr

from flyteplugins.hitl._core.types import Change
from flyteplugins.hitl._forms.field_type import FormEntries
from flyteplugins.hitl._forms.form import Form
from flyteplugins.hitl._forms.validation import InvalidValue
from flyteplugins.hitl.errors import BodyTooLarge
from tests.support.shapes import Invoice, Login
from tests.unit.answer_types import AnswerForm, form_data


def test_the_stored_schema_is_enough() -> None:
    stored = json.loads(json.dumps(AnswerForm(Invoice).answer.schema))

    assert Form(stored).field(FormEntries(())) == AnswerForm(Invoice).form.field(FormEntries(()))


def test_errors_are_shown_at_their_fields() -> None:
    errors = [("value.items.0.price", "one"), ("value.items.0.price", "two"), ("value.items", "three")]
    rows = form_data([("value.items", "4")])
    fields = {field.path: field for field in AnswerForm(Invoice).form.field(rows, errors).walk()}

    assert fields["value.items.0.price"].errors == ("one", "two")
    assert fields["value.items.0.price"].name == "value.items.4.price"
    assert fields["value.items"].errors == ("three",)


@pytest.mark.parametrize(
    "schema",
    [{"type": "newer"}, {"$ref": "#/$defs/x", "$defs": {"x": {"$ref": "#/$defs/x"}}}],
)
def test_unknown_schemas_are_asked_for_as_json(schema: dict[str, Any]) -> None:
    assert Form(schema).kind == "json"
    assert Form(schema).parse_form(form_data({"value": '{"a": 1}'})) == {"a": 1}


def test_rejects_unknown_and_repeated_fields() -> None:
    answer = AnswerForm(int)

    assert answer.form_errors({"value": "1", "value.x": "2"}) == {"x": "The form has no such field."}
    assert answer.form_errors([("value", "1"), ("value", "2")]) == {"": "It was sent more than once. Send it once."}
    assert "has several fields" in AnswerForm(Invoice).form_errors({"value": "1"})[""]


class Described(BaseModel):
    sku: str = Field(title="SKU", description="As on the box.", examples=["A-17"])
    count: int = Field(examples=[12])
    key: SecretStr = Field(examples=["hunter2"])


def test_fields_have_the_authors_title_description_and_example() -> None:
    sku, count, key = AnswerForm(Described).field().members

    assert (sku.label, sku.description, sku.attributes["placeholder"]) == ("SKU", "As on the box.", "A-17")
    assert count.attributes["placeholder"] == "12"
    assert "hunter2" not in repr(key)


def test_examples_of_scalars_are_text() -> None:
    assert AnswerForm(bool).form.example() == "true"
    assert AnswerForm(int).form.example() == "42"
    assert AnswerForm(list[int]).form.example() == [42]
    assert AnswerForm(Annotated[str, Field(examples=["A-1"])]).form.example() == "A-1"


class Size(Enum):
    SMALL = "small"
    LARGE = "large"


class Cat(BaseModel):
    kind: Literal["cat"] = "cat"
    lives: int = 9


class Dog(BaseModel):
    kind: Literal["dog"] = "dog"
    name: str


class Tree(BaseModel):
    name: str
    children: list[Tree] = []
    beside: dict[str, Tree] = {}
    twin: Tree | None = None


class Order(BaseModel):
    size: Size
    is_gift: bool
    note: str | None = None
    pair: tuple[int, str]


@pytest.mark.parametrize(
    ("data_type", "outline"),
    [
        (bool, "Approve / Reject"),
        (Size, "small | large"),
        (set[Size], "some of small | large, separated by commas"),
        (str, "str"),
        (Annotated[int, Field(ge=1, le=9)], "int. At least 1, at most 9."),
        (SecretStr, "secret. It won't be shown again, and never appears in reports or logs."),
        (list[int], "[int, …]"),
        (
            Annotated[Cat | Dog, Field(discriminator="kind")],
            '{"kind": "cat", "lives"?: int} | {"kind": "dog", "name": str}',
        ),
        (Tree, '{"name": str, "children"?: […], "beside"?: {…}, "twin"?: … | null}'),
        (Order, '{"size": "small" | "large", "is_gift": true | false, "note"?: str | null, "pair": [int, str]}'),
    ],
    ids=str,
)
def test_outline(data_type: Any, outline: str) -> None:
    assert AnswerForm(data_type).form.outline() == outline


class TestChanges:
    @pytest.mark.parametrize(
        ("before", "after", "expected"),
        [
            (1, 2, [("", "edited", 1, 2)]),
            (1, True, [("", "edited", 1, True)]),
            (1, 1.0, [("", "edited", 1, 1.0)]),
            ({"a": 1}, {"a": 2, "b": 3}, [("a", "edited", 1, 2), ("b", "added", None, 3)]),
            ([1, 2], [1], [("1", "removed", 2, None)]),
            ([{"p": 1}], [{"p": 2}], [("0.p", "edited", 1, 2)]),
            ({"a.b": None}, {"a.b": []}, [("a~1b", "edited", None, [])]),
            ({"a": 1}, [1], [("", "edited", {"a": 1}, [1])]),
        ],
    )
    def test_each_difference_has_a_path(
        self, before: Any, after: Any, expected: list[tuple[str, str, Any, Any]]
    ) -> None:
        changes = Form({}).changes(before, after)

        assert [(each.path, each.kind, each.before, each.after) for each in changes] == expected

    def test_secrets_are_left_out(self) -> None:
        form = AnswerForm(Login).form
        changes = form.changes({"user": "ada", "password": "hunter2"}, {"user": "bob", "password": "hunter3"})

        assert changes == (Change(path="user", kind="edited", before="ada", after="bob"),)
        assert "hunter" not in str(form.changes({"user": "ada"}, {"user": "ada", "password": "hunter3"}))


class TestRowButtons:
    form = AnswerForm(Invoice).form
    rows = form_data(
        [("value.items", "0"), ("value.items.0.name", "a"), ("value.items", "1"), ("value.items.1.name", "b")]
    )

    def test_new_rows_have_the_defaults_of_their_type(self) -> None:
        assert dict(self.form.apply_action(form_data([]), "add:value.items")) == {
            "value.items": "n0",
            "value.items.n0.quantity": "1",
        }
        assert self.form.apply_action(form_data([]), "add:value.ship_to").one("value.ship_to.0.entrance") == "front"

    def test_remove(self) -> None:
        assert list(self.form.apply_action(self.rows, "remove:value.items:0")) == list(self.rows)[2:]

    @pytest.mark.parametrize("action", ["up:value.items:1", "down:value.items:0"])
    def test_move(self, action: str) -> None:
        assert self.form.apply_action(self.rows, action).rows("value.items") == ("1", "0")

    @pytest.mark.parametrize(
        "action", ["add", "add:value.number", "add:request_id", "drop:value.items:0", "remove:value.items:2"]
    )
    def test_rejects_buttons_that_the_form_does_not_have(self, action: str) -> None:
        with pytest.raises(InvalidValue, match="The form has no such button"):
            self.form.apply_action(self.rows, action)


class TestFormEntries:
    entries = FormEntries(
        [("value", "0"), ("value.0", "a"), ("value", "7"), ("value.7.x", "b"), ("value.70", "c"), ("other", "d")]
    )

    def test_several_texts_with_one_name(self) -> None:
        assert self.entries.one("value") == "7"
        assert self.entries.all("value") == ["0", "7"]
        assert self.entries.one("missing") is None
        assert FormEntries([("value", "0"), ("value", "1"), ("value", "0")]).rows("value") == ("0", "1")

    def test_new_rows_have_unused_names(self) -> None:
        assert self.entries.with_row("value", [("value.n0", "new")]).rows("value") == ("0", "7", "n0")
        assert self.entries.with_row("value.inner").with_row("value.inner").rows("value.inner") == ("n0", "n1")
        assert FormEntries([("value", "x"), ("value", "9" * 50), ("value", "²")]).free_row("value") == "n0"

    def test_removing_a_row_keeps_similar_names(self) -> None:
        assert list(self.entries.without_row("value", "7")) == [
            ("value", "0"),
            ("value.0", "a"),
            ("value.70", "c"),
            ("other", "d"),
        ]

    def test_rows_move_one_step_at_most_to_the_end(self) -> None:
        rows = FormEntries([("value", each) for each in "abc"])

        assert rows.with_row_moved("value", "c", -1).rows("value") == ("a", "c", "b")
        assert rows.with_row_moved("value", "a", -1).rows("value") == ("a", "b", "c")
        assert rows.with_row_moved("value", "c", 1).rows("value") == ("a", "b", "c")


def test_an_earlier_answer_with_too_many_empty_rows_is_not_filled_in() -> None:
    members = {f"member_{number}": {"type": "string"} for number in range(100)}
    form = Form({"type": "array", "items": {"type": "object", "properties": members}})

    with pytest.raises(BodyTooLarge):
        form.refill([{}] * 1_000, None, None)
