"""Python types: infers them from values, and generates their JSON Schema, including what pydantic leaves out.

The app validates answers against this schema alone. If a type has checks that the schema can't express, such as the
author's own validators, the workflow has to validate the answer too.
"""

from __future__ import annotations

import functools
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from enum import Enum
from itertools import combinations, permutations
from types import UnionType
from typing import Annotated, Any, Literal, Union, cast, get_args, get_origin

from pydantic import JsonValue, TypeAdapter
from pydantic.errors import PydanticInvalidForJsonSchema, PydanticUserError
from pydantic.json_schema import GenerateJsonSchema, WithJsonSchema
from pydantic_core import PydanticOmit, PydanticSerializationError, SchemaValidator, to_jsonable_python
from typing_extensions import NotRequired, Required, TypedDict, get_type_hints, is_typeddict

from .._core.types import (
    CUSTOM_TYPE,
    KEYS,
    KIND,
    LABELS,
    MAX_BYTES,
    MEDIA_TYPES,
    NO_SPECIAL_NAMES,
    CustomType,
    Upload,
    custom_types,
)
from .._text import first_line
from ..errors import UnsupportedType
from .field_type import field_type_of
from .naive_datetimes import AWARE
from .scalars import SCHEMES, SECRET_FORMAT, iso_duration
from .validation import CASE, ENGINE, FLAGS, STRIP, InvalidValue, Node, Schema, subschemas

_HARMLESS_EXTRAS = frozenset({"title", "description", "examples", "deprecated", "readOnly", "writeOnly"})
"""Keywords in `json_schema_extra` that don't change which answers are valid."""

_STRUCTURE = f"type format properties additionalProperties propertyNames items prefixItems anyOf oneOf $ref {KIND}"
"""The keywords that tell the app where files and secrets are."""

# The core schemas, rules and settings of pydantic that the JSON Schema expresses, or that don't matter for forms.
# Anything else, such as a rule that a later version of pydantic adds, is left to the workflow.
_KNOWN_TYPES = """
    int float decimal str date time datetime timedelta uuid url any none bool literal enum list set frozenset tuple
    dict nullable union tagged-union default model model-fields model-field dataclass dataclass-args dataclass-field
    typed-dict typed-dict-field named-tuple named-tuple-field json-or-python lax-or-strict definitions
    definition-ref function-before function-after function-wrap function-plain
"""
_KNOWN_RULES = """
    multiple_of allow_inf_nan max_digits decimal_places pattern strip_whitespace to_lower to_upper regex_engine
    coerce_numbers_to_str now_op now_utc_offset microseconds_precision tz_constraint version allowed_schemes le ge
    lt gt min_length max_length fail_fast type ref metadata serialization strict schema config cls cls_name expected
    members sub_type missing items_schema variadic_item_index keys_schema values_schema choices auto_collapse mode
    discriminator custom_error_type custom_error_message custom_error_context default default_factory
    default_factory_takes_data on_error copy_default fields computed_fields extra_behavior
    extras_schema from_attributes generic_origin revalidate_instances frozen root_model post_init slots model_name
    dataclass_name collect_init_only total name kw_only init required validation_alias serialization_alias
    serialization_exclude serialization_exclude_if json_schema python_schema lax_schema strict_schema definitions
    schema_ref function json_schema_input_schema
"""
_KNOWN_CONFIG = """
    title extra_fields_behavior typed_dict_total from_attributes loc_by_alias validate_by_alias validate_by_name
    populate_by_name serialize_by_alias revalidate_instances strict str_max_length str_min_length
    str_strip_whitespace str_to_lower str_to_upper regex_engine coerce_numbers_to_str allow_inf_nan
    ser_json_timedelta ser_json_temporal ser_json_bytes ser_json_inf_nan val_json_bytes hide_input_in_errors
    validation_error_cause cache_strings
"""


@dataclass(frozen=True)
class Fields:
    """The fields of a model or dataclass.

    Attributes:
        aliases: The JSON name of each field, by its Python name.
        has_more_input: Whether the class also takes values that it doesn't keep, such as an `InitVar`.
    """

    aliases: Mapping[str, str]
    has_more_input: bool = False


def _is_known(schema: Mapping[str, Any]) -> bool:
    """Whether the JSON Schema made from this core schema expresses everything it checks."""
    rules = {name for name, content in schema.items() if content not in (None, False)}
    config = {name for name, content in (schema.get("config") or {}).items() if content is not None}
    return (
        schema["type"] in _KNOWN_TYPES.split()
        and rules <= {*_KNOWN_RULES.split()}
        and config <= {*_KNOWN_CONFIG.split()}
        and schema.get("on_error") != "omit"  # The field looks optional, but may be required.
        and not (schema["type"] == "named-tuple" and _has_own_constructor(schema["cls"]))
    )


def _has_own_constructor(named_tuple: type) -> bool:
    """Whether a subclass of a named tuple runs its own code, which may reject values."""
    subclasses = (each for each in named_tuple.__mro__ if each not in (tuple, object) and "_fields" not in vars(each))
    return any({"__new__", "__init__"} & vars(each).keys() for each in subclasses)


def _keys_are_text(schema: Mapping[str, Any] | None) -> bool:
    """Whether the text of a `dict` key, which is all that JSON has, identifies the key."""
    if schema is None:
        return True
    kind = schema["type"]
    if kind == "literal":
        return all(type(option) is str for option in schema["expected"])
    if kind == "enum":
        return all(type(member.value) is str for member in schema["members"])
    return kind in ("any", "str", "int", "date", "uuid")


CHECKED_FORMATS = ("uri", "email", "password")
"""Formats that pydantic checks with a function, and the app checks in the same way."""

_SCHEMA_BY_FUNCTION = ("model", "dataclass", "typed-dict", "named-tuple", "enum", "uuid")
"""Core schemas for which pydantic's own functions add only titles or formats to the JSON Schema."""

OPEN_A_FRAME = "Open it first with `frame = await frame.open(pandas.DataFrame).all()`, and pass that frame."

_REFERENCES = {
    "DataFrame": OPEN_A_FRAME,
    "Dir": "Ask for `list[flyte.io.File]` to have files uploaded, or show its content with `show=`.",
}
"""What to do instead of asking for one of Flyte's references to stored data."""

_TEXT_RULES = {
    "min_length": "minLength",
    "max_length": "maxLength",
    "strip_whitespace": STRIP,
    "to_lower": CASE,
    "to_upper": CASE,
}


class AnswerSchema(GenerateJsonSchema):
    """Generates the JSON Schema of one type, with what pydantic leaves out and forms need.

    Attributes:
        needs_workflow: Whether the type has checks that the schema doesn't express.
        to_json: Converts a default to JSON. Pydantic would use serializers, which may round or omit fields.
        widest_union: The most types that pydantic tries for one value.
        may_sort: Whether a validator gets a list and could reorder it.
    """

    # A default that JSON can't express is left to the type: the field is optional.
    ignored_warning_kinds = {"skipped-choice", "non-serializable-default"}  # noqa: RUF012

    def __init__(self) -> None:
        super().__init__()
        self.needs_workflow = self.may_sort = False
        self.widest_union = 1
        self.to_json: Callable[[Any], JsonValue] = to_jsonable_python
        self.classes: dict[type, Fields] = {}
        self.custom_types: dict[type, CustomType[Any, Any]] = {}
        self._fields = Fields({})
        self._depth = 0
        self._unions: list[Schema] = []
        self._set_items: list[Schema] = []
        self._shown: list[Schema] = []
        self._shared: list[Schema] = []  # Fields that may get the value of another field, through an alias.
        self._hidden: dict[int, Schema] = {}

    def generate_inner(self, schema: Any) -> Schema:
        self._depth += 1
        try:
            answer = super().generate_inner(schema)
        except (PydanticOmit, PydanticInvalidForJsonSchema):  # Pydantic may skip this part, and go on.
            self._hidden[id(schema)] = schema
            raise
        finally:
            self._depth -= 1
        self._shown.append(schema)
        if schema["type"] in ("date", "time", "datetime", "timedelta", "decimal"):
            limits = {keyword: schema.get(name) for name, keyword in _LIMIT_KEYWORDS.items()}
            answer |= {keyword: _limit_as_text(limit) for keyword, limit in limits.items() if limit is not None}
        # A model's limits for text also apply to secrets and email addresses, but their schemas don't say so.
        limits_text = any(getattr(self._config, f"str_{name}", None) for name in _TEXT_RULES)
        # They also apply to a dataclass inside it, which may share its schema with other uses.
        inherits_limits = answer.get("format") in CHECKED_FORMATS or schema["type"] in ("dataclass", "definition-ref")
        is_strict_url = answer.get("format") == "uri" and (
            self._config.strict or any(each.get("strict") for each in _core_parts(schema, {}))
        )
        if _has_hidden_rules(schema, answer) or (limits_text and inherits_limits) or is_strict_url:
            self.needs_workflow = True
        if schema["type"].startswith("function-") or (schema.get("post_init") and not _is_private_only(schema["cls"])):
            self.may_sort |= any(
                each["type"] in ("list", "tuple", "definition-ref") for each in _core_parts(schema, {})
            )
        custom_type = (schema.get("metadata") or {}).get(CUSTOM_TYPE)
        if custom_type is not None:
            self.custom_types[custom_type.python_type] = custom_type
        if schema["type"] in ("set", "frozenset"):
            self._set_items.append(answer.get("items", {}))
            inner = _core_parts(schema.get("items_schema"), {})
            self.needs_workflow |= any(each.get("root_model") or each["type"] == "set" for each in inner)
        if not self._depth:
            # The references of recursive types can be resolved only at the end.
            self._check_disguises({each["ref"]: each for each in schema.get("definitions", ())})
            for union in self._unions:
                _check_union([self.resolve_ref_schema(each) for each in union.get("anyOf", ())])
                self._check_recursion(union)
                self.widest_union = max(self.widest_union, len(self._variants(union)))
                # Pydantic also tries to read the other types as durations, and gives up if one is too long.
                self.needs_workflow |= any(each.get("format") == "duration" for each in self._parts(union, set()))
            for part in self._parts(answer, set()):
                self._check_files_and_secrets(part)
                self._check_json_text(part)
                self._check_lists(part)
            for part in subschemas({"anyOf": [answer, *self.definitions.values()]}):
                self._check_upload_limits(part)
            # Python can't put lists and dicts into a set, and classes decide which of their objects are equal.
            parts = (part for items in self._set_items for part in self._parts(items, set()))
            self.needs_workflow |= any(map(_may_be_unhashable, parts))
        return answer

    def _parts(self, schema: Schema, seen: set[str]) -> Iterator[Schema]:
        """Like `subschemas`, but follows references."""
        for part in subschemas(schema):
            if "$ref" not in part:
                yield part
            elif part["$ref"] not in seen:
                seen.add(part["$ref"])
                yield from self._parts(self.resolve_ref_schema(part), seen)

    def _variants(self, schema: Schema) -> list[Schema]:
        """The types of a union and of the unions in it, except `None`. Those with a tag count as one object."""
        schema = self.resolve_ref_schema(schema)
        if "discriminator" in schema:
            return [{**schema, "type": "object"}]
        if members := schema.get("anyOf") or schema.get("oneOf"):
            return [each for member in members for each in self._variants(member)]
        return [] if schema.get("type") == "null" else [schema]

    def _check_lists(self, union: Schema) -> None:
        """Rejects unions such as `list[date] | list[str]`, in which pydantic would read plain text as another type."""
        lists = [each["items"] for each in self._variants(union) if isinstance(each.get("items"), dict)]
        texts = [each for items in lists for each in self._variants(items) if each.get("type") == "string"]
        if len(lists) > 1 and texts and "format" in texts[0]:
            by_format = {each.get("format"): each for each in texts if not {"enum", "const"} & each.keys()}
            _check_union([*by_format.values()])

    def _check_recursion(self, union: Schema) -> None:
        """Without a tag, each type is tried. If several contain the union again, the work doubles with each level."""
        members = self._variants(union)
        recursive = Counter(
            str(each.get("type"))
            for each in members
            if any(self._variants(part) == members for part in self._parts(each, set()))
        )
        if recursive["array"] > 1:
            raise UnsupportedType(
                "A union of several recursive lists takes too long to validate. Use one list, such as "
                '`list[Annotated[A | B, Field(discriminator="kind")]]`.'
            )
        if recursive["object"] > 1:
            raise UnsupportedType(
                "A union of several recursive models takes too long to validate without a tag. Give each a field such "
                'as `kind: Literal["..."]`, and write `Annotated[A | B, Field(discriminator="kind")]`.'
            )

    def _check_disguises(self, definitions: Mapping[str, Schema]) -> None:
        """Checks that the JSON Schema shows every file and secret that an answer can reach."""
        replaced = {id(each): each for each in self._shown if _is_replaced(each)}
        disguised = [*self._shared, *replaced.values()]
        for schema in self._shown if self._hidden or replaced else ():
            # The app rejects values for hidden fields, unless it takes the whole object for something else.
            if schema["type"] in ("union", "json") or callable(schema.get("discriminator")):
                parts = set(map(id, _core_parts(schema, dict(definitions))))
                disguised += (self._hidden[each] for each in parts & self._hidden.keys())
                if parts & replaced.keys():  # The app may accept a value for one type that pydantic reads as another.
                    disguised.append(schema)
        if any(map(_is_file_or_secret, _core_parts(disguised, dict(definitions)))):
            raise UnsupportedType(
                "The JSON Schema of a file or secret is replaced or hidden, so the app can't protect it. Remove what "
                "changes the schema, such as `WithJsonSchema`, `SkipJsonSchema`, `json_schema_extra` or "
                "`__get_pydantic_json_schema__`, from it and from the types that contain it. Its field can't share a "
                "name or alias with another one."
            )

    def _check_json_text(self, schema: Schema) -> None:
        """The app sees `Json[...]` as text. It wouldn't check the paths of files in it, or encrypt secrets."""
        for part in self._parts(schema.get("contentSchema", {}), set()):
            if part.get(KIND) == "file" or part.get("format") == SECRET_FORMAT or "contentSchema" in part:
                raise UnsupportedType("`Json[X]` can't contain files, secrets or more `Json`. Ask for `X` itself.")

    def _check_upload_limits(self, schema: Schema) -> None:
        """`Upload` doesn't reach the files in a class, because other fields may use it with other limits."""
        if schema.keys() & {MAX_BYTES, MEDIA_TYPES} and schema.keys() & {"$ref", "properties", "oneOf"}:
            *inner, _ = self._parts(schema, set())
            if any(part.get(KIND) == "file" for part in inner):
                raise UnsupportedType("`Upload` can't limit the files inside another class. Put it on each `File`.")

    def _check_files_and_secrets(self, schema: Schema) -> None:
        """Checks that the app can find files and secrets in a union. Otherwise, a sender could choose any path."""
        for one, other in permutations(self._variants(schema), 2):
            # Pydantic also reads a `NamedTuple` from an object.
            types = ("array", "object") if "prefixItems" in one else (one.get("type"),)
            is_alike = _is_any_json(other) or other.get("type") in types
            has_file = any(part.get(KIND) == "file" for part in self._parts(one, set()))
            # Pydantic tries each type, and Flyte's `File` crashes on anything but an object.
            if (is_alike and has_file) or one.get(KIND) == "file":
                raise UnsupportedType(
                    "Files can't be told apart from the other types in this union. Ask for a dataclass with an "
                    "optional field for each."
                )
            has_secret = any(part.get("format") == SECRET_FORMAT for part in self._parts(one, set()))
            if has_secret and (_is_any_json(other) if one.get("type") == "string" else is_alike):
                raise UnsupportedType(
                    "Secrets can't be told apart from the other types in this union. Use models with a field such as "
                    '`kind: Literal["..."]`, and write `Annotated[A | B, Field(discriminator="kind")]`.'
                )

    def str_schema(self, schema: Any) -> Schema:
        answer = super().str_schema(schema)
        for name, keyword in _TEXT_RULES.items():
            rule = schema.get(name)
            if rule is None:  # A model's config may set it for all of its texts.
                rule = getattr(self._config, f"str_{name}", None)
            if rule:
                answer[keyword] = name.removeprefix("to_") if keyword == CASE else rule
        pattern = schema.get("pattern")
        if isinstance(pattern, re.Pattern):
            answer |= {"pattern": pattern.pattern, ENGINE: "python-re", FLAGS: int(pattern.flags)}
        elif pattern and (schema.get("regex_engine") or getattr(self._config, "regex_engine", None)) == "python-re":
            answer[ENGINE] = "python-re"
        return answer

    def decimal_schema(self, schema: Any) -> Schema:
        rules = {"max_digits": "x-max-digits", "decimal_places": "x-decimal-places"}
        answer = {keyword: schema[name] for name, keyword in rules.items() if schema.get(name) is not None}
        return {"type": "string", "format": "decimal", **answer}

    def datetime_schema(self, schema: Any) -> Schema:
        answer = super().datetime_schema(schema)
        if schema.get("tz_constraint") == "naive":
            answer["format"] = "naive-date-time"
        elif schema.get("tz_constraint") is not None:
            answer[AWARE] = True
        return answer

    def timedelta_schema(self, schema: Any) -> Schema:
        # Regardless of the model's config, which may write it as a number of seconds.
        return {"type": "string", "format": "duration"}

    def url_schema(self, schema: Any) -> Schema:
        # Pydantic's URL classes call this directly, so `generate_inner` never sees the schema.
        self.needs_workflow |= not _is_known(schema)
        answer = super().url_schema(schema)
        if schema.get("allowed_schemes"):
            answer[SCHEMES] = list(schema["allowed_schemes"])
        return answer

    def enum_schema(self, schema: Any) -> Schema:
        answer = super().enum_schema(schema)
        members: list[Enum] = schema["members"]
        for member in members:
            if not isinstance(member.value, (str, int, float, bool)):
                raise UnsupportedType(
                    f"The value of `{type(member).__name__}.{member.name}` has type {type(member.value).__name__}. "
                    "Use strings or numbers as the values of an enum."
                )
        if not all(isinstance(member.value, str) for member in members):
            answer[LABELS] = [member.name.replace("_", " ").capitalize() for member in members]
        answer["enum"] = [member.value for member in members]
        answer.pop("const", None)
        return answer

    def literal_schema(self, schema: Any) -> Schema:
        for option in schema["expected"]:
            if isinstance(option, Enum) and option != option.value:
                raise UnsupportedType(
                    f"Pydantic can't read `Literal[{option}]` from JSON. Derive the enum from `str` or `int`, too."
                )
        if len({-(2**63) <= option < 2**63 for option in schema["expected"] if type(option) is int}) > 1:
            raise UnsupportedType("Pydantic can't read a `Literal` with both small and huge numbers. Use strings.")
        return super().literal_schema(schema)

    def bytes_schema(self, schema: Any) -> Schema:
        raise UnsupportedType("People can't type `bytes`. Ask for a `flyte.io.File`.")

    def dict_schema(self, schema: Any) -> Schema:
        answer = super().dict_schema(schema)
        keys = schema.get("keys_schema") or {"type": "any"}
        # Pydantic describes few keys, and a key pattern in a way that accepts all other keys.
        for pattern_values in answer.pop("patternProperties", {}).values():
            answer["additionalProperties"] = pattern_values
        answer.pop("propertyNames", None)
        if keys["type"] == "literal" and any(type(option) in (int, float) for option in keys["expected"]):
            raise UnsupportedType("Pydantic can't read a `Literal` of numbers as a key. Use `int` or an `IntEnum`.")
        if keys["type"] != "any":
            answer[KEYS] = self.generate_inner(keys)
            if self.resolve_ref_schema(answer[KEYS]).get("type") in ("array", "object"):
                raise UnsupportedType("The keys of a `dict` must be single values. Ask for a list of pairs instead.")
        return answer

    # Since pydantic 2.14, these have their own core schemas.
    ordered_dict_schema = counter_schema = frozendict_schema = dict_schema

    def model_schema(self, schema: Any) -> Schema:
        reference = flyte_reference(schema["cls"])
        if reference in _REFERENCES:
            raise UnsupportedType(f"`flyte.io.{reference}` only refers to data. {_REFERENCES[reference]}")
        if reference == "File":
            return {"type": "object", KIND: "file"}
        has_hook = schema.get("post_init") and not _is_private_only(schema["cls"])
        if has_hook or _has_harmful_extras(getattr(schema["cls"], "model_config", {}).get("json_schema_extra")):
            self.needs_workflow = True
        answer = super().model_schema(schema)
        self.classes[schema["cls"]] = self._fields
        return answer

    def dataclass_schema(self, schema: Any) -> Schema:
        if schema.get("post_init"):
            self.needs_workflow = True
        cls, answer = schema["cls"], super().dataclass_schema(schema)
        if answer.get("additionalProperties"):
            # Extra fields become attributes. So they need a `__dict__`, and could hide the attributes of the class.
            answer["additionalProperties"] = "__dict__" in dir(cls)
            rules = answer.setdefault("propertyNames", {})
            rules["pattern"] = NO_SPECIAL_NAMES
            taken = {*(name for name in dir(cls) if not name.startswith("__")), *rules.get("not", {}).get("enum", ())}
            if taken := taken - answer["properties"].keys():
                rules["not"] = {"enum": sorted(taken)}
        self.classes[cls] = self._fields
        return answer

    def default_schema(self, schema: Any) -> Schema:
        answer = super().default_schema(schema)
        # Other factories may return a new value each time. Then a retried task would ask a different question.
        if schema.get("default_factory") in (list, dict, set, tuple, frozenset):
            answer["default"] = {} if schema["default_factory"] is dict else []
        return answer

    def encode_default(self, dft: Any) -> Any:
        try:
            return self.to_json(dft)
        except InvalidValue as error:
            raise PydanticSerializationError(str(error)) from None

    def union_schema(self, schema: Any) -> Schema:
        answer = super().union_schema(schema)
        self._unions.append(answer)
        return answer

    def tagged_union_schema(self, schema: Any) -> Schema:
        answer = super().tagged_union_schema(schema)
        if "discriminator" not in answer:  # The author's function picks the type, so the app has to try each.
            self._unions.append(answer)
        return answer

    def field_is_present(self, field: Any) -> bool:
        # Pydantic accepts values for fields with `init=False`, and ignores them.
        return bool(super().field_is_present(field) and field.get("init", True))

    def _named_required_fields_schema(self, named_required_fields: Any) -> Schema:
        answer = super()._named_required_fields_schema(named_required_fields)
        kept = {name: field for name, _, field in named_required_fields if not field.get("init_only")}
        aliases = {name: self._get_alias_name(field, name) for name, field in kept.items()}
        aliases = {name: alias for name, alias in aliases.items() if alias in answer["properties"]}  # Not if hidden.
        self._fields = Fields(aliases, has_more_input=len(kept) < len(named_required_fields))
        names = Counter(each for name, _, field in named_required_fields for each in {*_names_of(name, field)})
        self._shared += (
            field for name, _, field in named_required_fields if any(names[each] > 1 for each in _names_of(name, field))
        )
        if self._config.extra == "allow" and (taken := sorted(names.keys() - answer["properties"].keys())):
            # Otherwise, an extra field could set a hidden one, or one with several names, without any check.
            answer["propertyNames"] = {"not": {"enum": taken}}
        return answer

    def _get_alias_name(self, field: Any, name: str) -> str:
        alias = field.get("validation_alias", name)
        if getattr(self._config, "validate_by_alias", None) is False:
            return name
        if isinstance(alias, list) and not any(isinstance(path, list) and len(path) == 1 for path in alias):
            raise UnsupportedType(f"`{name}` has an `AliasPath`, which forms can't fill. Use a plain alias or none.")
        return super()._get_alias_name(field, name)


def _names_of(name: str, field: Any) -> list[str]:
    alias = field.get("validation_alias", name)
    paths = alias if isinstance(alias, list) else [alias]
    return [
        name,
        field.get("serialization_alias", name),
        *(each[0] if isinstance(each, list) else each for each in paths),
    ]


def _core_parts(part: Any, unseen: dict[str, Schema]) -> Iterator[Schema]:
    """Yields all core schemas in `part`. It follows each reference once, and removes it from `unseen`."""
    if isinstance(part, dict) and isinstance(part.get("type"), str):
        yield part
        yield from _core_parts(unseen.pop(part.get("schema_ref", ""), None), unseen)
        part = [each for name, each in part.items() if name not in ("metadata", "default")]
    if isinstance(part, (dict, list, tuple)):
        for each in part.values() if isinstance(part, dict) else part:
            yield from _core_parts(each, unseen)


def _is_file_or_secret(schema: Schema) -> bool:
    if isinstance(cls := schema.get("cls"), type):
        return hasattr(cls, "get_secret_value") or flyte_reference(cls) is not None
    return getattr(schema.get("function"), "__qualname__", "").startswith("Secret.")


def _is_replaced(schema: Schema) -> bool:
    """Whether the author may have changed the structure of a core schema's JSON Schema."""
    cls = schema.get("cls")
    extras = (
        (schema.get("metadata") or {}).get("pydantic_js_extra"),
        getattr(cls, "model_config", getattr(cls, "__pydantic_config__", {})).get("json_schema_extra"),
        schema.get("root_model") and schema["cls"].model_fields["root"].json_schema_extra,
    )
    return (
        "json_schema_input_schema" in schema
        or any(callable(extra) or set(extra or ()) & {*_STRUCTURE.split()} for extra in extras)
        # For a model, only the author's own functions aren't in the schema.
        or not all(_is_in_schema(function, "model", {}) for function in _schema_functions(schema))
    )


def _schema_functions(schema: Schema) -> list[Any]:
    metadata = schema.get("metadata") or {}
    return [*metadata.get("pydantic_js_functions", ()), *metadata.get("pydantic_js_annotation_functions", ())]


def _has_hidden_rules(schema: Any, answer: Mapping[str, Any]) -> bool:
    """Whether a core schema checks or changes more than its JSON Schema says."""
    metadata = schema.get("metadata") or {}
    functions = [schema["function"]["function"]] if schema["type"].startswith("function-") else []
    functions += _schema_functions(schema)
    return (
        not _is_known(schema)
        or not all(_is_in_schema(function, schema["type"], answer) for function in functions)
        or _has_harmful_extras(metadata.get("pydantic_js_extra"))
        or callable(schema.get("discriminator"))
        or bool(schema.get("default_factory_takes_data"))
        or (schema["type"] == "dict" and not _keys_are_text(schema.get("keys_schema")))
        # Whether a date is in the past depends on when you ask, so the workflow checks it last.
        or bool(schema.get("now_op"))
        # `re` depends on Python's Unicode data, and the app may run on another version of Python.
        or ENGINE in answer
    )


def _is_any_json(schema: Mapping[str, Any]) -> bool:
    return not schema.keys() & {"type", "anyOf", "oneOf", "enum", "const"}


def _may_be_unhashable(schema: Mapping[str, Any]) -> bool:
    return _is_any_json(schema) or schema.get("type") == "object" or ("items" in schema and "uniqueItems" not in schema)


def _is_in_schema(function: Any, kind: str, answer: Mapping[str, Any]) -> bool:
    """Whether the JSON Schema says all that a function does, which validates values or changes the schema."""
    inner = function.func if isinstance(function, functools.partial) else function
    module = getattr(inner, "__module__", None) or type(inner).__module__
    if module == "pydantic.types" and inner.__qualname__.startswith("Secret."):
        raise UnsupportedType("`Secret` is not supported. For secret text, ask for a `SecretStr`.")
    if module.partition(".")[0] != "pydantic" or isinstance(getattr(function, "__self__", None), WithJsonSchema):
        return module.startswith("flyteplugins.hitl.")
    return kind in _SCHEMA_BY_FUNCTION or (answer.get("type") == "string" and answer.get("format") in CHECKED_FORMATS)


def _has_harmful_extras(extra: Any) -> bool:
    return callable(extra) or bool(set(extra or ()) - _HARMLESS_EXTRAS)


def _check_union(variants: list[Schema]) -> None:
    """Checks that a JSON value always shows which type of the union was meant."""
    if sum("properties" in each or each.get("type") == "object" or "oneOf" in each for each in variants) > 1:
        raise UnsupportedType(
            "The models or dataclasses in this union can't be told apart. Give each a field such as "
            '`kind: Literal["..."]`, and write `Annotated[A | B, Field(discriminator="kind")]`.'
        )
    texts = [each.get("format", "text") for each in variants if each.get("type") == "string" and "const" not in each]
    # A date has no time, and a datetime has one.
    if len(texts) > 1 and set(texts) != {"date", "date-time"}:
        raise UnsupportedType(
            f"The types in this union are all written as text ({', '.join(texts)}), so they can't be told apart. Ask "
            "for a dataclass with an optional field for each."
        )
    if "decimal" in texts and any(each.get("type") in ("integer", "number") for each in variants):
        raise UnsupportedType("`Decimal` and other numbers can't be told apart in a union. Ask for a `Decimal`.")
    has_numbers = any("title" in each and "enum" in each and each.get("type") != "string" for each in variants)
    if has_numbers and {"date", "date-time", "naive-date-time", "time", "duration"} & set(texts):
        raise UnsupportedType("Pydantic reads the numbers of an `Enum` as times. Use strings as its values.")
    if any("title" in each and "enum" in each for each in variants) and _shares_a_type(variants):
        raise UnsupportedType(
            "An `Enum` and the type of its values can't be told apart in a union. Write the choices as a `Literal`."
        )


def _shares_a_type(variants: list[Schema]) -> bool:
    return any(one & other for one, other in combinations(map(_json_types, variants), 2))


def _json_types(schema: Schema) -> set[str]:
    if "enum" in schema:
        return {"string" if isinstance(option, str) else "number" for option in schema["enum"]}
    return {"number" if schema.get("type") == "integer" else str(schema.get("type"))}


_LIMIT_KEYWORDS = {
    "ge": "formatMinimum",
    "gt": "formatExclusiveMinimum",
    "le": "formatMaximum",
    "lt": "formatExclusiveMaximum",
    "multiple_of": "x-multiple-of",
}


def _limit_as_text(limit: Any) -> str:
    if isinstance(limit, timedelta):
        return iso_duration(limit)
    return str(limit.isoformat() if hasattr(limit, "isoformat") else limit)


def flyte_reference(cls: type) -> str | None:
    """Returns `File`, `DataFrame` or `Dir` for Flyte's references to stored data."""
    names = [each.__name__.partition("[")[0] for each in cls.__mro__ if each.__module__.startswith("flyte.io")]
    return next((name for name in names if name in ("File", *_REFERENCES)), None)


def _is_private_only(cls: type) -> bool:
    # Pydantic itself uses this hook for private attributes. With an author's hook, the function has another name.
    return getattr(getattr(cls, "model_post_init", None), "__name__", "") == "init_private_attributes"


def tidy_defaults(schema: Schema) -> None:
    """Normalizes all defaults and examples, and removes those that are invalid or contain secrets."""
    root = Node.at_root({"$defs": schema.get("$defs", {})})
    for part in subschemas(schema):
        root.shared_types.clear()  # They have copies of the earlier defaults.
        if "default" in part and (defaults := _valid_values([part.pop("default")], root.child(part))):
            part["default"] = defaults[0]
        if "examples" in part and (examples := _valid_values(part.pop("examples"), root.child(part))):
            part["examples"] = examples


def _valid_values(given: Sequence[Any], node: Node) -> list[JsonValue]:
    field_type, values = field_type_of(node), []
    for each in given:
        with suppress(InvalidValue, RecursionError):
            value = field_type.parse_json(each)
            if not field_type.has_secret(value):
                values.append(value)
    return values


def schema_of(annotation: Any, named: str, generator: AnswerSchema) -> tuple[TypeAdapter[Any], Schema]:
    """Returns pydantic's adapter for a type, and its JSON Schema. The generator learns more about the type."""
    if annotation is Upload:
        raise UnsupportedType(
            f"`data_type={named}` is not supported: it only limits a file. Ask for a `flyte.io.File`, or for "
            "`Annotated[flyte.io.File, hitl.Upload(...)]`."
        )
    try:
        adapter: TypeAdapter[Any] = TypeAdapter(annotation)
        adapter.rebuild()  # Models with `defer_build=True` have no schema yet.
        return adapter, generator.generate(adapter.core_schema)
    except UnsupportedType as error:
        raise UnsupportedType(f"`data_type={named}` is not supported. {error}") from None
    except PydanticOmit:
        raise UnsupportedType(f"`data_type={named}` is hidden by `SkipJsonSchema`. Only use it on fields.") from None
    except (PydanticUserError, TypeError, NameError) as error:
        # Pydantic's advice to allow arbitrary types doesn't help here.
        reason = first_line(error).partition(" Set `arbitrary_types_allowed")[0].rstrip(". ")
        raise UnsupportedType(
            f"`data_type={named}` is not supported: it has no JSON Schema ({reason}). Ask for a scalar, a choice "
            "(`Literal`, `Enum`), a date, a dataclass, a pydantic model, a `TypedDict`, or a list, set or dict of "
            "these; or register your own type with `hitl.register`."
        ) from None


def timeless_validator(adapter: TypeAdapter[Any]) -> SchemaValidator | None:
    """Returns a validator that doesn't compare dates with the current time, or `None` if the type doesn't."""
    if not any("now_op" in each for each in _core_parts(adapter.core_schema, {})):
        return None

    def without_now(part: Any) -> Any:
        if isinstance(part, dict):
            is_schema = isinstance(part.get("type"), str)
            kept = {name: each for name, each in part.items() if not (is_schema and name == "now_op")}
            return {name: each if is_schema and name == "default" else without_now(each) for name, each in kept.items()}
        return type(part)(map(without_now, part)) if type(part) in (list, tuple) else part

    schema = without_now(adapter.core_schema)
    with suppress(TypeError):  # Older versions of pydantic always use the existing validator of a model.
        return cast(Any, SchemaValidator)(schema, _use_prebuilt=False)  # type: ignore[no-any-return]
    return SchemaValidator(schema)


def type_name(annotation: Any) -> str:
    """Formats a type as in source code, without module names."""
    if annotation is None or annotation is type(None):
        return "None"
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is Annotated:
        return type_name(arguments[0])
    if origin is Literal:
        return f"Literal[{', '.join(repr(each) for each in arguments)}]" if len(arguments) <= 5 else "Literal[...]"
    if origin in (Union, UnionType):
        return " | ".join(type_name(each) for each in arguments)
    if origin is not None:
        inner = ", ".join("..." if each is ... else type_name(each) for each in arguments)
        return f"{type_name(origin)}[{inner}]" if inner else type_name(origin)
    return getattr(annotation, "__name__", None) or repr(annotation)


def to_pydantic_type(annotation: Any, within: frozenset[Any] = frozenset()) -> Any:
    """Converts a type to one that pydantic understands: replaces registered types and, on old Pythons, `TypedDict`s.

    Args:
        within: The `TypedDict`s that contain it.
    """
    if isinstance(annotation, type) and annotation in custom_types:
        return Annotated[annotation, custom_types[annotation]]
    if is_typeddict(annotation):
        return _as_known_typed_dict(annotation, within)
    return map_arguments(annotation, lambda part: to_pydantic_type(part, within))


def map_arguments(annotation: Any, convert: Callable[[Any], Any]) -> Any:
    """Converts the types directly inside a type, such as the `X` of `list[X]`."""
    origin, arguments = get_origin(annotation), get_args(annotation)
    if not arguments or origin is Literal:
        return annotation
    parts = arguments[:1] if origin is Annotated else arguments
    shown = (*map(convert, parts), *arguments[len(parts) :])
    if all(one is other for one, other in zip(shown, arguments, strict=True)):
        return annotation
    if origin is Annotated:
        return Annotated[shown]
    if origin in (Union, UnionType):
        return Union[shown]  # noqa: UP007
    return origin[shown[0] if len(shown) == 1 else shown]  # `NotRequired` and similar forms reject tuples.


_CONVERTED = "flyteplugins.hitl"
"""The `__module__` of `TypedDict`s that were already converted."""


def _as_known_typed_dict(typed_dict: Any, within: frozenset[Any]) -> Any:
    """Before Python 3.12, pydantic only supports the `TypedDict` of typing_extensions."""
    if sys.version_info >= (3, 12) or typed_dict.__module__ == _CONVERTED:
        return typed_dict
    if typed_dict in within:
        raise UnsupportedType(
            f"`{typed_dict.__name__}` contains itself, which needs Python 3.12 for a `TypedDict`. Use a dataclass or a "
            "pydantic model."
        )
    within |= {typed_dict}
    members = {}
    for name, hint in get_type_hints(typed_dict, include_extras=True).items():
        members[name] = to_pydantic_type(hint, within)
        # With postponed annotations, `__required_keys__` is wrong for members that are marked.
        marker: object = get_origin(hint)
        if name not in typed_dict.__required_keys__ and marker not in (Required, NotRequired):
            members[name] = NotRequired[members[name]]
    made = TypedDict(typed_dict.__name__, members)  # type: ignore[misc]
    # Pydantic looks for validators and its config in the class and in its bases.
    for name, attribute in vars(typed_dict).items():
        if name == "__orig_bases__" or name not in vars(made):
            setattr(made, name, attribute)
    made.__module__, made.__doc__ = _CONVERTED, typed_dict.__doc__
    return made
