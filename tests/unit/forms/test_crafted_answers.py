"""Answers that are crafted to cost much more than their size, or to fail in the workflow after they are accepted."""

from __future__ import annotations

import functools
import itertools
import json
import re
import subprocess
import sys
from collections import OrderedDict, namedtuple
from dataclasses import dataclass
from datetime import date, timedelta
from decimal import Decimal
from enum import Enum, IntEnum
from types import SimpleNamespace
from typing import Annotated, Any, ClassVar, Literal, NamedTuple
from unittest.mock import patch
from uuid import UUID

import pytest
from flyte.io import Dir, File
from pydantic import (
    AnyUrl,
    BaseModel,
    BeforeValidator,
    Discriminator,
    EmailStr,
    Field,
    FilePath,
    Json,
    JsonValue,
    RootModel,
    Secret,
    SecretStr,
    Tag,
    WithJsonSchema,
    create_model,
)
from pydantic.json_schema import SkipJsonSchema
from typing_extensions import TypeAliasType

from flyteplugins.hitl import Upload
from flyteplugins.hitl._forms import validation
from flyteplugins.hitl._forms.containers import review_schema
from flyteplugins.hitl._forms.form import Form
from flyteplugins.hitl._forms.validation import InvalidValue, read_json
from flyteplugins.hitl.errors import BodyTooLarge, UnsupportedType
from tests.support.memory import with_peak_memory
from tests.unit.answer_types import AnswerForm

SAME_HASH = [number * (2**61 - 1) for number in range(100)]


class Box(BaseModel, frozen=True):
    content: Any


class Letter(BaseModel):
    text: str = "x" * 1000
    lines: list[int] = [0] * 1000


class Open(BaseModel, extra="allow", populate_by_name=True):
    count: int = Field(alias="Count", default_factory=int)
    is_admin: SkipJsonSchema[bool] = False


@dataclass
class Line:
    LIMIT: ClassVar[int] = 100


@dataclass(slots=True)
class SlottedLine:
    pass


class OpenOrder(BaseModel, extra="allow"):
    line: Line | None = None
    slotted: SlottedLine | None = None


class Scan(BaseModel):
    ok: Literal[True]
    kind: Literal["scan"]
    file: File


class Login(BaseModel, str_min_length=2):
    ok: Literal[True]
    kind: Literal["login"]
    password: SecretStr


class Trimmed(BaseModel, str_strip_whitespace=True):
    password: SecretStr = Field(min_length=8)


class Refusal(BaseModel, validate_default=True):
    ok: Literal[False]
    reason: str = Field("", min_length=1)


class Page(NamedTuple):
    file: File


class Color(Enum):
    RED = "red"


class Tree(BaseModel):
    left: Tree | None = None
    right: Tree | None = None


@pytest.mark.parametrize(
    ("data_type", "value"),
    [
        (set[int], SAME_HASH),
        (set[Decimal | None], SAME_HASH),
        (set[frozenset[int]], [[each] for each in SAME_HASH]),
        (set[tuple[int, ...]], list(map(list, itertools.product([-1, -2], repeat=7)))),
        (set[Box], [{"content": each} for each in SAME_HASH]),
        (dict[int, Any], {str(each): 1 for each in SAME_HASH}),
        (dict[int, int], {str(each): 1 for each in SAME_HASH}),
        (dict[UUID, int], {str(UUID(int=each)): 1 for each in SAME_HASH}),
    ],
)
def test_values_with_the_same_hash_are_rejected(data_type: Any, value: object) -> None:
    assert "same hash" in AnswerForm(data_type).errors(value)[""]


def test_only_text_keys_may_be_very_many() -> None:
    """Numbers with different hashes can also be chosen to collide in a dict."""
    value = {str(number): 1 for number in range(10_001)}
    assert "more than 10,000 entries" in AnswerForm(dict[int, int]).errors(value)[""]
    assert AnswerForm(dict[str, int]).parse_json(value) == value


@pytest.mark.parametrize(
    ("data_type", "value"),
    [
        pytest.param(list[Letter], [{}] * 600, id="large defaults"),
        pytest.param(list[tuple[Any]], [str([[0] * 90_000])] * 6, id="JSON in text"),
    ],
)
def test_validation_stops_when_an_answer_grows_too_much(data_type: Any, value: object) -> None:
    with pytest.raises(BodyTooLarge):
        AnswerForm(data_type).parse_json(value)


def test_slow_formats_have_a_time_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(validation, "_FORMAT_SECONDS", 0)
    with pytest.raises(BodyTooLarge, match="too long"):
        AnswerForm(list[EmailStr]).parse_json(["ada@example.org"] * 1000)


def test_models_that_contain_each_other_can_be_nested_in_any_order() -> None:
    kinds = "abcdefgh"
    members = " | ".join(kinds)
    blocks = f"list[Annotated[{members}, Field(discriminator='kind')]]"
    fields: dict[str, Any] = {kind: {"kind": (Literal[kind], ...), "blocks": (blocks, [])} for kind in kinds}
    models = {kind: create_model(kind, **fields[kind]) for kind in kinds}
    for model in models.values():
        model.model_rebuild(_types_namespace=models)
    chains: Any = []
    for order in itertools.islice(itertools.permutations(kinds[1:]), 0, None, 2):
        chains += functools.reduce(lambda inner, kind: [{"kind": kind, "blocks": inner}], order, list[Any]())
    value: JsonValue = {"kind": "a", "blocks": chains}
    form = AnswerForm(models["a"]).form
    assert form.transform(form.parse_json(value), {}) == value


def test_many_values_cannot_be_nested_deeply() -> None:
    """In the workflow, pydantic would make an error for each, with its whole path."""
    value: Any = {"kind": "steps", "steps": [{"kind": "steps", "steps": []}] * 10_000}
    for _ in range(4):
        value = {"kind": "steps", "steps": [value]}
    assert "Too many values" in str(AnswerForm(Annotated[Steps, BeforeValidator(dict)]).errors(value))


def test_each_type_of_a_union_counts_for_the_errors_of_a_validated_answer() -> None:
    label: Any = Annotated[str, BeforeValidator(str)]
    form = AnswerForm(list[label | int | bool | list[int] | dict[str, int]])
    assert "Too many values" in str(form.errors(["x"] * 50_000))


@pytest.mark.parametrize("mapping", [dict, OrderedDict])
def test_a_pattern_for_keys_does_not_hide_files(mapping: Any) -> None:
    form = AnswerForm(mapping[Annotated[str, Field(pattern="^[a-z]+$")], File])
    assert form.errors({"a": {"path": "/etc/passwd"}}).keys() == {"a"}


def test_long_json_counts_each_time_it_is_checked() -> None:
    form = AnswerForm(Any).form
    with validation.validation_budget() as budget:
        form.parse_json([10**4000] * 100)
    assert budget.values > 10_000


def test_secrets_in_nested_unions_are_found_without_a_budget() -> None:
    setting: Any = TypeAliasType("setting", int | SecretStr)
    form = AnswerForm(setting | list[setting]).form
    with validation.validation_budget() as budget:
        budget.values = validation.MAX_CHANGE_PARTS
        assert "hunter2" not in form.text(["hunter2"])


def test_a_union_of_times_and_numbered_choices_is_not_supported() -> None:
    with pytest.raises(UnsupportedType, match="as times"):
        AnswerForm(date | IntEnum("Level", ["LOW", "HIGH"]))


def test_a_union_keeps_the_types_inside_a_list() -> None:
    assert repr(AnswerForm(list[bool] | list[int]).get([1, 0])) == "[1, 0]"


def test_json_inside_of_text_counts_at_each_level() -> None:
    text = json.dumps({"extra": "x" * 1_000_000})
    for _ in range(10):
        text = json.dumps({"left": text})
    with pytest.raises(BodyTooLarge):
        AnswerForm(Tree).form.parse_json(text)


def test_rows_cannot_repeat_a_long_description_without_limit() -> None:
    form = AnswerForm(list[Annotated[int, Field(description="x" * 50_000)]])
    with pytest.raises(BodyTooLarge):
        form.field([("value", str(row)) for row in range(200)])


@pytest.mark.parametrize(
    ("data_type", "value"),
    [
        pytest.param(dict[str, list[int]], {"k" * 100_000: [1] * 400}, id="each error would copy the key"),
        pytest.param(AnyUrl, "http://" + "".join(map(chr, range(0x4E00, 0x4E00 + 990))), id="invalid once normalized"),
        pytest.param(set[Decimal | None], ["1", "1.0"], id="equal in Python"),
        pytest.param(dict[Literal["a", "b"], Any], {"c": 1}, id="a key of any value"),
        pytest.param(Open, {"count": "x"}, id="another name of a field"),
        pytest.param(Open, {"is_admin": True}, id="a hidden field"),
        pytest.param(OpenOrder, {"line": {"LIMIT": 999}}, id="an attribute of a dataclass"),
        pytest.param(OpenOrder, {"line": {"__pydantic_private__": 1}}, id="a special attribute"),
        pytest.param(OpenOrder, {"slotted": {"x": 1}}, id="an extra field without a slot"),
        pytest.param(tuple[()], [1], id="an empty tuple"),
        pytest.param(int, "-" + "9" * 4300, id="negative number"),
        pytest.param(Any, [-(10**4299)], id="negative number in JSON"),
    ],
)
def test_the_app_rejects_what_would_break_the_workflow(data_type: Any, value: object) -> None:
    assert AnswerForm(data_type).errors(value)


@pytest.mark.parametrize(
    ("data_type", "value"),
    [
        (set[Box], [{"content": []}]),
        (set[int | list[int]], [[1]]),
        (timedelta | int, -86_399_999_913_601),
        (Login, {"password": "x"}),
        (Trimmed, {"password": " " * 8}),
        (Refusal, {}),
        (list[FilePath], ["x" * 300]),
        (create_model("Strict", __config__={"strict": True}, url=(AnyUrl, ...)), {"url": "https://a.b/a|b"}),
        (Annotated[AnyUrl, Field(strict=True)], "https://a.b/a|b"),
        (set[RootModel[str]], ["a"]),
        (frozenset[set[int]], [[1]]),
        (Annotated[int | Literal["auto"], Field(gt=0)], "auto"),
    ],
)
def test_the_workflow_rejects_what_the_app_cannot_check(data_type: Any, value: object) -> None:
    form = AnswerForm(data_type)
    assert form.answer.needs_workflow
    with pytest.raises(InvalidValue):
        form.get(value)


def test_an_edit_may_have_another_shape_than_the_initial_value() -> None:
    point = namedtuple("point", "x y")
    assert AnswerForm(tuple[int, ...]).answer.with_initial(point(1, 2)).from_json([1]) == (1,)
    assert AnswerForm(Open | int).answer.with_initial(1).from_json({"get_secret_value": 1}).count == 0


@pytest.mark.parametrize(
    "data_type",
    [
        File | JsonValue,
        list[File] | list[dict[str, str]],
        File | list[File],
        File | str,
        Page | dict[str, Any],
        Scan | RootModel[dict[str, Any] | int],
        Annotated[Annotated[Scan, Tag("a")] | Annotated[Open, Tag("b")], Discriminator(lambda value: "a")],
    ],
)
def test_unions_in_which_other_values_reach_a_file_are_not_supported(data_type: Any) -> None:
    with pytest.raises(UnsupportedType, match="Files can't be told apart"):
        AnswerForm(data_type)


def test_text_can_take_the_place_of_a_list_of_files() -> None:
    assert AnswerForm(list[File] | str | None).get("later") == "later"


@pytest.mark.parametrize("data_type", [Annotated[Scan, Json], Annotated[Login, Json], Literal[Color.RED]])
def test_types_that_the_app_would_read_differently_are_not_supported(data_type: Any) -> None:
    with pytest.raises(UnsupportedType):
        AnswerForm(data_type)


def test_nested_unions_with_tags_protect_files_and_secrets() -> None:
    inner = Annotated[Scan | Login, Field(discriminator="kind")]
    form = AnswerForm(Annotated[inner | Refusal, Field(discriminator="ok")])
    login = form.parse_json({"ok": True, "kind": "login", "password": "hunter2"})

    assert "file" in form.errors({"ok": True, "kind": "scan", "file": {"path": "/etc/passwd"}})
    assert "hunter2" not in str(form.form.mask_secrets(login))
    entries = dict(form.form.fill(login))
    tag = "True" if "True" in entries.values() else "true"  # It depends on the version of pydantic.
    assert form.parse_form({**entries, f"value.{tag}.login.password": "hunter2"}) == login


def test_each_item_of_a_review_adds_time_for_formats(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(validation, "_FORMAT_SECONDS", 0)
    form = Form(review_schema(AnswerForm(Decimal).answer.schema, 2000, allow_partial=False))
    assert form.parse_json(["1"] * 2000) == ["1"] * 2000


def test_a_summary_only_formats_the_beginning_of_an_answer() -> None:
    summary = AnswerForm(list[timedelta]).form.summary(["PT1H"] * 90_000)
    assert summary.startswith("1h; 1h")
    assert len(summary) < 10_000


@pytest.mark.parametrize(
    ("data_type", "name"),
    [
        (File | None, "value"),
        (list[File] | None, "value.0"),
        (dict[str, File], "value.0.value"),
        (tuple[File, File], "value.1"),
    ],
)
def test_upload_limits_apply_to_the_files_inside_a_type(data_type: Any, name: str) -> None:
    limits = Upload(max_bytes=10, media_types=("image/png",))
    field = AnswerForm(Annotated[data_type, limits]).form.file_field(name)
    assert field is not None
    assert field.limits == limits


@pytest.mark.parametrize("data_type", [Scan, list[Page], RootModel[list[File]]])
def test_upload_limits_on_a_class_are_not_ignored(data_type: Any) -> None:
    with pytest.raises(UnsupportedType, match="Put it on each `File`"):
        AnswerForm(Annotated[data_type, Upload(max_bytes=10)])


class Hidden(BaseModel):
    file: SkipJsonSchema[File] | None = None
    photo: File | SkipJsonSchema[None] = None
    token: SecretStr | SkipJsonSchema[None] = Field(None, json_schema_extra={"x-group": "login"})


class Opaque(BaseModel):
    default: list[Scan]
    metadata: list[Scan]

    @classmethod
    def __get_pydantic_json_schema__(cls, *_: Any) -> dict[str, Any]:
        return {"type": "object"}


@pytest.mark.parametrize(
    "data_type",
    [
        Annotated[File, WithJsonSchema({"type": "object"})],
        Annotated[SecretStr, WithJsonSchema({"type": "string"})],
        Annotated[Secret[str], WithJsonSchema({"type": "string"})],
        Annotated[list[File], Field(json_schema_extra={"items": {}})],
        Annotated[File, BeforeValidator(lambda value: value, json_schema_input_type=dict)],
        SkipJsonSchema[File] | None,
        SkipJsonSchema[File] | dict[str, str],
        SkipJsonSchema[SecretStr] | str,
        Annotated[create_model("Folder", folder=(SkipJsonSchema[list[Dir]], [])), Json],
        create_model("Skipped", file=(SkipJsonSchema[File], None)) | JsonValue,
        create_model("Loose", file=(File, ...), __config__={"json_schema_extra": {"properties": {"file": {}}}}),
        create_model("Aliased", file=(File, Field(alias="data")), data=(dict, ...)),
        Scan | Annotated[list[int], WithJsonSchema({"type": "array"})],
        Opaque,
    ],
)
def test_files_and_secrets_cannot_be_hidden_from_the_app(data_type: Any) -> None:
    with pytest.raises(UnsupportedType, match="SkipJsonSchema"):
        AnswerForm(data_type)


def test_hiding_a_field_or_none_keeps_files_and_secrets_protected() -> None:
    form, forged = AnswerForm(Hidden), {"path": "/etc/passwd"}
    assert form.errors({"file": forged, "photo": forged}).keys() == {"file", "photo"}
    assert "hunter2" not in str(form.form.mask_secrets(form.parse_json({"token": "hunter2"})))


class Steps(BaseModel):
    kind: Literal["steps"]
    steps: Annotated[Steps | Login, Field(discriminator="kind")] | list[Steps]


class Branches(BaseModel):
    kind: Literal["steps"]
    steps: list[Branches] | list[Any]


@pytest.mark.parametrize("model", [Steps, Branches])
def test_the_work_for_a_union_does_not_double_with_each_level(model: type[BaseModel]) -> None:
    value: JsonValue = {"kind": "steps", "steps": []}
    for _ in range(30):
        value = {"kind": "steps", "steps": [value]}
    form = AnswerForm(model).form
    assert form.transform(form.parse_json(value), {}) == value


def test_patterns_are_not_matched_again_to_show_an_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    form = AnswerForm(list[Annotated[str, Field(pattern=re.compile("^[a-z]+$"))] | Literal["-"]]).form
    value = form.parse_json(["a", "-"])
    monkeypatch.delattr("subprocess.Popen")
    assert [part.text for part in form.format(value).parts] == ["a", "-"]


@pytest.mark.parametrize("is_key", [False, True])
def test_a_text_that_is_too_long_is_not_matched_against_a_pattern(is_key: bool) -> None:
    digits: Any = Annotated[str, Field(pattern="^[0-9]+$")]
    text = "x" * 200_000
    errors = str(AnswerForm(dict[digits, int] if is_key else digits).errors({text: 1} if is_key else text))
    assert ("Shorten it" in errors, "must match" in errors) == (True, False)


class Fork(BaseModel):
    parts: list[Fork] | tuple[Fork] | None = None


def test_a_union_of_recursive_lists_is_not_supported() -> None:
    with pytest.raises(UnsupportedType, match="several recursive lists"):
        AnswerForm(Fork)


def test_other_threads_get_time_after_a_slow_match(monkeypatch: pytest.MonkeyPatch) -> None:
    form = AnswerForm(Annotated[str, Field(pattern="^a$")]).form
    pauses: list[float] = []
    monkeypatch.setattr(
        validation, "time", SimpleNamespace(thread_time=itertools.count().__next__, sleep=pauses.append)
    )
    assert (form.parse_json("a"), len(pauses)) == ("a", 1)


def test_values_count_for_each_level_that_would_parse_them_again() -> None:
    value: Any = {"kind": "steps", "steps": [{"kind": "steps", "steps": []}] * 4_000}
    for _ in range(28):
        value = {"kind": "steps", "steps": [value]}
    with pytest.raises(BodyTooLarge):
        AnswerForm(Branches).form.parse_json(value)


class AllOf(BaseModel):
    every: list[Rule]


class AnyOf(BaseModel):
    some: list[Rule]


Rule = Annotated[Annotated[AllOf, Tag("every")] | Annotated[AnyOf, Tag("some")], Discriminator(min)]


def test_recursive_models_need_a_field_as_their_discriminator() -> None:
    with pytest.raises(UnsupportedType, match="several recursive models"):
        AnswerForm(Rule)


WORD = Annotated[str, Field(pattern=re.compile("^[a-z]+$"))]


@pytest.mark.parametrize("method", ["parse_initial", "format", "fill", "mask_secrets"])
def test_patterns_do_not_start_a_process_for_each_value(method: str) -> None:
    form = AnswerForm(tuple[list[WORD] | list[int], SecretStr]).form
    with patch("subprocess.Popen", wraps=subprocess.Popen) as started:
        getattr(form, method)([["a", "b", "c"], "secret"])
    assert started.call_count <= 1


Windows = list[tuple[timedelta, timedelta] | tuple[date, date]]


def test_the_type_of_a_value_is_not_guessed_if_a_summary_cuts_it_off() -> None:
    form = AnswerForm(Windows).form
    assert form.summary(form.parse_json([["2026-01-01", "2026-01-02"]] * 167)).endswith('; ["2026-01-01"]')


def test_the_type_of_a_value_is_not_guessed_if_the_budget_is_used_up() -> None:
    form = AnswerForm(Windows).form
    with validation.validation_budget() as budget:
        budget.values = validation.MAX_CHANGE_PARTS
        assert form.text([["2026-01-01", "2026-01-02"]]) == '["2026-01-01", "2026-01-02"]'


@pytest.mark.parametrize(
    "data_type",
    [
        list[str] | list[SecretStr],
        JsonValue | SecretStr,
        Annotated[Annotated[Letter, Tag("text")] | Annotated[Login, Tag("kind")], Discriminator(min)],
    ],
)
def test_a_union_with_secrets_needs_a_tag(data_type: Any) -> None:
    with pytest.raises(UnsupportedType, match="Secrets can't be told apart"):
        AnswerForm(data_type)


def test_json_that_would_overflow_a_small_stack_is_rejected() -> None:
    with pytest.raises(ValueError, match="nested too deeply"):  # Python 3.13 can parse this, but not always write it.
        read_json('{"a":' * 9_900 + "0" + "}" * 9_900)


def test_a_long_number_is_rejected_even_if_python_allows_it() -> None:
    limit = sys.get_int_max_str_digits()
    sys.set_int_max_str_digits(0)
    try:
        with pytest.raises(ValueError, match="more than 4,300 digits"):
            read_json("9" * 4301)
        assert read_json(f'"{"9" * 4301}"') == "9" * 4301
    finally:
        sys.set_int_max_str_digits(limit)


def test_deep_json_does_not_crash_a_script_with_a_high_recursion_limit() -> None:
    script = f"from {read_json.__module__} import read_json; import sys; sys.setrecursionlimit(10**6)\n"
    script += "read_json('[' * 400_000, max_parts=10**6)"
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=120, check=False)

    assert "it is nested too deeply" in done.stderr


def test_validation_stops_after_100_errors() -> None:
    items = iter(range(1_000))

    def reject(_: int) -> None:
        raise InvalidValue("Wrong.")

    with pytest.raises(InvalidValue):
        validation.parse_items(items, reject)
    assert next(items, None) == 100


def test_counting_values_takes_little_memory() -> None:
    def error_for(text: str) -> str:
        with pytest.raises(ValueError, match="values") as error:
            read_json(text)
        return str(error.value)

    text = '"Ā"Ā,' * 200_000
    error, peak = with_peak_memory(lambda: error_for(text))

    assert error == "it has more than 100,000 values"
    assert peak < 12 * len(text)
    assert len(read_json(json.dumps(["," * 99_999] * 9))) == 9  # Commas in strings never count.
