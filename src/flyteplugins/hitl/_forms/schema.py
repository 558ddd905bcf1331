"""Reads a stored JSON Schema, and checks single values against its limits and patterns."""

from __future__ import annotations

import contextlib
import json
import operator
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from datetime import timedelta
from decimal import Decimal, InvalidOperation
from functools import lru_cache
from typing import IO, Any, cast

from pydantic_core import CoreSchema, SchemaValidator, ValidationError, core_schema

from ..errors import BodyTooLarge, FieldError, InvalidAnswer
from .values import MAX_CHANGE_PARTS, ROOT, InvalidValue, label_from_name

Schema = dict[str, Any]


def subschemas(schema: Any) -> Iterator[Schema]:
    """Yields all schemas inside a schema, and the schema itself last."""
    if not isinstance(schema, dict):
        return
    for keyword in ("properties", "$defs"):
        for each in schema.get(keyword, {}).values():
            yield from subschemas(each)
    for keyword in ("anyOf", "oneOf", "prefixItems"):
        for each in schema.get(keyword, ()):
            yield from subschemas(each)
    for keyword in ("items", "additionalProperties"):
        yield from subschemas(schema.get(keyword))
    yield schema


@dataclass(frozen=True)
class Node:
    """A part of a JSON Schema, with its `$ref` resolved.

    Attributes:
        trail: All references followed so far.
        is_recursive: Whether one of them was followed twice, so the type is recursive.
        is_initial: Whether it parses a form's initial value, which may be incomplete.
    """

    schema: Mapping[str, Any]
    definitions: Mapping[str, Any] = field(repr=False)
    label: str = ""
    trail: tuple[str, ...] = ()
    is_recursive: bool = False
    is_initial: bool = False

    @classmethod
    def at_root(cls, schema: Mapping[str, Any], *, is_initial: bool = False) -> Node:
        return cls({}, schema.get("$defs", {}), is_initial=is_initial).child(schema)

    def __getitem__(self, keyword: str) -> Any:
        return self.schema[keyword]

    def __contains__(self, keyword: str) -> bool:
        return keyword in self.schema

    def get(self, keyword: str, default: Any = None) -> Any:
        return self.schema.get(keyword, default)

    @property
    def description(self) -> str:
        return str(self.get("description", ""))

    @property
    def min_count(self) -> int:
        return int(self.get("minItems", self.get("minProperties", 0)))

    @property
    def max_count(self) -> int | None:
        count: int | None = self.get("maxItems", self.get("maxProperties"))
        return count

    def child(self, schema: object, name: str = "") -> Node:
        """Returns the node of a nested schema; `name` is its property name, if it has one."""
        raw: Mapping[str, Any] = schema if isinstance(schema, Mapping) else {}
        label = _label(raw, name)
        trail, is_recursive = self.trail, False
        # Limited, because the references in a manipulated record could be circular.
        for _ in range(20):
            if "$ref" not in raw:
                break
            reference = str(raw["$ref"])
            rest = {keyword: content for keyword, content in raw.items() if keyword != "$ref"}
            raw = {**self.definitions.get(reference.rpartition("/")[2], {}), **rest}
            is_recursive = is_recursive or reference in trail
            trail = (*trail, reference)
        return replace(
            self, schema=raw, label=label or str(raw.get("title", "")), trail=trail, is_recursive=is_recursive
        )


def _label(schema: Mapping[str, Any], name: str) -> str:
    title = str(schema.get("title", ""))
    # Pydantic derives a title from every name. Any other title was chosen by the author.
    if name and title in ("", name.replace("_", " ").title().strip()):
        return label_from_name(name)
    return title


def is_multiple(number: Any, step: Any) -> bool:
    """Whether a number is a multiple of another, with pydantic's tolerance for rounding errors."""
    if isinstance(number, (Decimal, timedelta)):
        try:
            return not number % step
        except InvalidOperation:
            return False
    rule: CoreSchema = core_schema.float_schema(multiple_of=float(step))
    if isinstance(number, int) and isinstance(step, int):
        rule = core_schema.int_schema(multiple_of=step)
    return _is_valid(SchemaValidator(rule), number)


_LIMITS: Mapping[str, tuple[str, Callable[[Any, Any], bool]]] = {
    "minimum": ("at least", operator.ge),
    "exclusiveMinimum": ("more than", operator.gt),
    "maximum": ("at most", operator.le),
    "exclusiveMaximum": ("less than", operator.lt),
    "multipleOf": ("a multiple of", is_multiple),
    # Our own keywords, for values that JSON writes as text.
    "formatMinimum": ("at least", operator.ge),
    "formatExclusiveMinimum": ("more than", operator.gt),
    "formatMaximum": ("at most", operator.le),
    "formatExclusiveMaximum": ("less than", operator.lt),
    "x-multiple-of": ("a multiple of", is_multiple),
}


def check_limits(node: Node, value: Any, read: Callable[[Any], Any] = lambda limit: limit) -> None:
    """Checks a value against the schema's limits, which `read` converts to the value's type."""
    exceeded = [
        f"It must be {words} {node[keyword]}."
        for keyword, (words, is_within) in _LIMITS.items()
        if keyword in node and not is_within(value, read(node[keyword]))
    ]
    if exceeded:
        raise InvalidValue(*exceeded)


def format_limits(node: Node) -> str:
    return ", ".join(f"{words} {node[keyword]}" for keyword, (words, _) in _LIMITS.items() if keyword in node)


def check_count(node: Node, count: int) -> None:
    """Checks the number of items or members, and raises `InvalidValue`."""
    if count < node.min_count:
        raise InvalidValue(f"Add more: at least {node.min_count} required, {count} given.")
    if node.max_count is not None and count > node.max_count:
        raise InvalidValue(f"Remove some: at most {node.max_count} allowed, {count} given.")


STRIP = "x-strip"
"""Keyword: remove whitespace around the text."""

CASE = "x-case"
"""Keyword: convert the text to `lower` or `upper` case."""

ENGINE = "x-regex-engine"
"""Keyword: the dialect of `pattern`, `python-re` or Rust's (the default)."""

FLAGS = "x-regex-flags"
"""Keyword: the flags of a `pattern` in Python's dialect."""


def check_text(node: Node, text: str) -> None:
    """Checks the length of a text, and whether it matches the schema's pattern.

    Raises:
        InvalidAnswer: Matching takes too long. Only patterns for Python's `re` can.
    """
    shortest, longest = node.get("minLength", 0), node.get("maxLength", len(text))
    problems = []
    if len(text) < shortest:
        unit = "character" if shortest == 1 else "characters"
        problems.append(f"It must be at least {shortest:,} {unit} long; it has {len(text):,}.")
    if len(text) > longest:
        problems.append(too_long("The text", len(text), longest))
    if "pattern" in node and not _matches(node, text):
        problems.append(f"It must match {node['pattern']}")
    if problems:
        raise InvalidValue(*problems)


def too_long(what: str, length: int, limit: int) -> str:
    return f"{what} has {length:,} characters. The limit is {limit:,}. Shorten it."


def _matches(node: Node, text: str) -> bool:
    pattern, flags = str(node["pattern"]), node.get(FLAGS)
    if flags is not None or node.get(ENGINE) == "python-re":
        with validation_budget() as validation:
            return validation.match(pattern, flags or 0, text)
    return _is_valid(_pattern_validator(pattern), text)


@lru_cache(maxsize=256)
def _pattern_validator(pattern: str) -> SchemaValidator:
    # Cached like patterns in `re`: compiling one takes much longer than matching a text.
    return SchemaValidator(core_schema.str_schema(pattern=pattern, regex_engine="rust-regex"))


def _is_valid(validator: SchemaValidator, value: object) -> bool:
    try:
        validator.validate_python(value)
    except (ValidationError, OverflowError):
        return False
    return True


_SECONDS = 0.5
"""CPU time for matching all of an answer's patterns for Python's `re`."""

_CHILD = f"""
import faulthandler, json, re, signal, sys
faulthandler.dump_traceback_later({10 * _SECONDS}, exit=True)
if hasattr(signal, "setitimer"):
    signal.setitimer(signal.ITIMER_PROF, {_SECONDS})
for line in sys.stdin:
    pattern, flags, text = json.loads(line)
    print(re.search(pattern, text, flags) is not None, flush=True)
"""

_current: ContextVar[_Validation | None] = ContextVar("flyteplugins_hitl_validation", default=None)


class _Validation:
    """The work that validating one answer has taken so far."""

    def __init__(self) -> None:
        self.child: subprocess.Popen[str] | None = None
        self.values = 0

    def match(self, pattern: str, flags: int, text: str) -> bool:
        """Matches a pattern for Python's `re` in a child process, because a running match can't be interrupted."""
        if self.child is None:
            self.child = subprocess.Popen(  # noqa: S603
                [sys.executable, "-I", "-S", "-c", _CHILD],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                text=True,
                encoding="utf-8",
            )
        stdin, stdout = cast("IO[str]", self.child.stdin), cast("IO[str]", self.child.stdout)
        reply = ""
        with contextlib.suppress(BrokenPipeError):
            print(json.dumps([pattern, flags, text]), file=stdin, flush=True)
            reply = stdout.readline()
        if not reply:
            reason = "Checking this text against the question's pattern takes too long. Send a shorter text."
            raise InvalidAnswer(FieldError(field=ROOT, reason=reason))
        return reply == "True\n"


@contextmanager
def validation_budget() -> Iterator[_Validation]:
    """Limits the total time for patterns, and the number of values, that are validated in the block."""
    outer = _current.get()
    if outer is not None:
        yield outer
        return
    validation = _Validation()
    token = _current.set(validation)
    try:
        yield validation
    finally:
        _current.reset(token)
        if validation.child is not None:
            validation.child.communicate()


def count_values(count: int) -> None:
    """Announces values to validate. With defaults, and with JSON inside of texts, a short answer can have millions."""
    validation = _current.get()
    if validation is not None:
        validation.values += count
        if validation.values > MAX_CHANGE_PARTS:
            raise BodyTooLarge("The answer has too many values, including defaults. Send fewer.")
