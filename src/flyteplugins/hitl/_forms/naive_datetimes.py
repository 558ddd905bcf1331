"""Finds out from the author's values which `datetime` fields have no time zone. The type alone doesn't say."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from copy import deepcopy
from typing import Any

from pydantic import JsonValue

from .._core.types import KEYS
from .validation import InvalidValue, Schema

AWARE = "x-aware"
"""Keyword: `true` if the type requires a time zone, and `false` if only the author's values say that it has none."""

_DATETIME = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?(?P<zone>Z|[+-][0-9:.]+)?")


def with_naive_datetimes(schema: Schema, *values: JsonValue) -> Schema:
    """Returns the schema with `naive-date-time` wherever one of the values has a time without a zone.

    If no value has a zone, empty fields have none either. Otherwise, the author couldn't compare a start with an end.

    Raises:
        InvalidValue: The values have both kinds of time for the same field.
    """
    changed = deepcopy(schema)
    definitions, done = changed.get("$defs", {}), set[int]()
    found = [each for value in values if value is not None for each in _datetimes(changed, definitions, value, done)]
    for field, _ in found:  # An earlier call may have known only some of the values.
        field["format"] = "date-time"
        field.pop(AWARE, None)
    kinds = {has_zone for _, has_zone in found} - {None}
    for field, has_zone in found:
        if has_zone is False or kinds == {False}:
            field |= {"format": "naive-date-time", AWARE: False}
    if any(has_zone and field["format"] == "naive-date-time" for field, has_zone in found):
        raise InvalidValue("Some datetimes have a time zone and others don't, but a field only takes one kind.")
    return changed


def _datetimes(schema: Any, definitions: Any, value: JsonValue, done: set[int]) -> Iterator[tuple[Schema, bool | None]]:
    """Yields the schema of each plain `datetime` in a value, and whether it has a time zone; `None` if it's empty."""
    if not isinstance(schema, dict):
        return
    if value in (None, [], {}):
        if id(schema) not in done:  # Each empty row has the same fields.
            done.add(id(schema))
            yield from ((each, None) for each in _empty_fields(schema, definitions, set()))
        return
    if "$ref" in schema:
        yield from _datetimes(definitions.get(schema["$ref"].rpartition("/")[2]), definitions, value, done)
    if _is_plain(schema) and (match := _DATETIME.fullmatch(str(value))):
        yield schema, bool(match["zone"])
    for variant in _variants(schema, value):
        yield from _datetimes(variant, definitions, value, done)
    for name, each in (dict.fromkeys(_empty_members(schema)) | value).items() if isinstance(value, dict) else ():
        yield from _datetimes(schema.get(KEYS), definitions, name, done)
        member = schema.get("properties", {}).get(name, schema.get("additionalProperties"))
        yield from _datetimes(member, definitions, each, done)
    for number, each in enumerate(value if isinstance(value, list) else ()):
        fixed = schema.get("prefixItems", ())
        yield from _datetimes(fixed[number] if number < len(fixed) else schema.get("items"), definitions, each, done)


def _is_plain(schema: Schema) -> bool:
    return schema.get(AWARE) is False or (schema.get("format") == "date-time" and AWARE not in schema)


def _empty_members(schema: Schema) -> list[str]:
    """The members of an object that a form starts without a value for."""
    members, required = schema.get("properties", {}), set(schema.get("required", ()))
    return [name for name, each in members.items() if name in required or each.get("default", "") in (None, [], {})]


def _empty_fields(schema: Any, definitions: Any, seen: set[str]) -> Iterator[Schema]:
    """Yields each plain `datetime` that a person could fill in, unless it has limits, which may have a time zone."""
    if not isinstance(schema, dict) or schema.get("$ref") in seen:
        return
    if _is_plain(schema) and not any(keyword.startswith("format") for keyword in schema.keys() - {"format"}):
        yield schema
    inner = [*schema.get("anyOf", ()), *schema.get("oneOf", ()), *schema.get("prefixItems", ())]
    inner += [schema.get(keyword) for keyword in ("items", "additionalProperties", KEYS)]
    inner += [schema["properties"][name] for name in _empty_members(schema)]
    if "$ref" in schema:
        seen.add(schema["$ref"])
        inner.append(definitions.get(schema["$ref"].rpartition("/")[2]))
    for each in inner:
        yield from _empty_fields(each, definitions, seen)


def _variants(schema: Schema, value: JsonValue) -> list[Any]:
    """The types of a union that a value may have."""
    tags = schema.get("discriminator", {})
    if "mapping" not in tags or not isinstance(value, dict):
        return [*schema.get("anyOf", ()), *schema.get("oneOf", ()), *schema.get("allOf", ())]
    tag = value.get(tags["propertyName"])
    # Depending on its version, pydantic writes `True` or `true`.
    targets = (each for key, each in tags["mapping"].items() if str(key) in (str(tag), json.dumps(tag)))
    return [{"$ref": each} if isinstance(each, str) else each for each in targets]
