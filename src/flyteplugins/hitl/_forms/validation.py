"""What all field types use to validate an answer: strict JSON, errors with paths, and the stored schema's rules."""

from __future__ import annotations

import json
import operator
import re
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from datetime import timedelta
from decimal import Decimal, InvalidOperation
from functools import lru_cache, partial
from itertools import accumulate, islice
from typing import IO, Any, NoReturn, TypeAlias, TypeVar, cast

from pydantic_core import CoreSchema, SchemaValidator, core_schema

from .._text import quoted, short_repr, truncate
from ..errors import BodyTooLarge, FieldError, InvalidAnswer

ROOT = "value"
"""The name of the form field that holds the whole answer. Names of nested fields start with it: `value.items.0`."""

# JSON values

MAX_PARTS = 100_000
"""Maximum number of JSON values in an answer. Validating that many takes a few seconds."""

MAX_CHANGE_PARTS = 500_000
"""The same limit for changes to a table, and for all decisions of a review."""

BYTES_PER_PART = 32
"""How much text in free-form JSON counts as one value toward that limit."""


def count_parts(value: object) -> int:
    """Counts a JSON value and all keys and values in it."""
    parts = [value]
    for part in parts:
        if isinstance(part, (dict, list)):
            parts.extend(part)
        if isinstance(part, dict):
            parts.extend(part.values())
    return len(parts)


MAX_PARSED_BYTES = 40 * 1024 * 1024
"""The limit for `parsed_bytes`: of a body, and of all decisions of a review. A request may have up to five copies."""


def parsed_bytes(value: object) -> int:
    """Estimates the memory that a JSON value takes in CPython. Unlike `sys.getsizeof`, it's the same everywhere."""
    size, keys, parts = 0, set[str](), [value]
    for part in parts:
        if isinstance(part, dict):
            size += max(200, 40 * len(part))
            parts.extend(part.values())
            parts.extend(key for key in part if key not in keys)  # Equal keys usually share one string.
            keys.update(part)
        elif isinstance(part, list):
            size += 100 + 8 * len(part)
            parts.extend(part)
        elif isinstance(part, str):
            size += 64 + len(part) if part.isascii() else 88 + 4 * len(part)
        elif part is not None and not (isinstance(part, int) and 0 <= part <= 256):  # These exist only once.
            size += 32
    return size


MAX_PATH_BYTES = 32 * 1024 * 1024
_SHORT_PATH_BYTES = 100
_SPLIT_CHARACTERS = 65_536  # Text is split in parts of this size, because each piece takes about 100 bytes.


LEVEL_BYTES = "x-level-bytes"
"""Keyword: what each level of nesting adds to a path. In a union, each may add errors and a long step."""


def long_path_bytes(value: object, level_bytes: int, path_bytes: int = 0, characters: int = 0, width: int = 1) -> int:
    """Adds up the long paths of all parts of a JSON value. Each error and each change has a copy of its path.

    Args:
        characters: The length of the names so far, as `format_path` escapes them.
        width: Bytes per character. After one emoji, Python needs four for all of them.
    """
    total, path_bytes = max(path_bytes + characters * width - _SHORT_PATH_BYTES, 0), path_bytes + level_bytes
    if isinstance(value, dict):
        for name, part in value.items():
            length = characters + len(name) + name.count(".") + name.count("~")
            total += long_path_bytes(part, level_bytes, path_bytes, length, width if name.isascii() else 4)
    elif isinstance(value, list):
        total += sum(long_path_bytes(part, level_bytes, path_bytes, characters, width) for part in value)
    return total


_SAFE_DEPTH = 3000  # IPython's recursion limit.
_MAX_OBJECTS = 150_000  # Each takes about 300 bytes of memory, several times as much as other values.

MAX_INT_DIGITS = 4300
"""Python's own limit for turning text into an `int`. Longer numbers could keep the app busy."""


def read_json(text: str, *, max_parts: int = MAX_PARTS) -> Any:
    """Parses JSON strictly: no `NaN`, no duplicate keys.

    Raises:
        ValueError: The text isn't valid JSON, is nested too deeply, has more than `max_parts` values, or takes too
            much memory.
    """
    check_json_cost(text, max_parts)
    if text.count("{") > _MAX_OBJECTS and _without_strings(text).count("{") > _MAX_OBJECTS:
        raise ValueError(f"it has more than {_MAX_OBJECTS:,} objects")
    try:
        value = json.loads(text, parse_constant=_reject_constant, object_pairs_hook=_unique_keys)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None
    # Most texts have so few values that they don't need this slower check.
    if _count_separators(text) > MAX_PARTS and parsed_bytes(value) > MAX_PARSED_BYTES:
        del value  # The error's traceback would keep it.
        raise ValueError(f"its values take more than {MAX_PARSED_BYTES:,} bytes of memory")
    return value


def check_json_cost(text: str, max_parts: int) -> None:
    """Raises `ValueError` if JSON has too many values, or can't be parsed safely."""
    # Counting before parsing, because parsing blocks all threads.
    if _count_separators(text) > max_parts and _count_separators(_without_strings(text)) > max_parts:
        raise ValueError(f"it has more than {max_parts:,} values")
    # Deep JSON can overflow a thread's stack: on Python 3.12 and later if the stack is small, and on older versions if
    # a script has raised the recursion limit.
    may_crash = sys.version_info >= (3, 12) or sys.getrecursionlimit() > _SAFE_DEPTH
    if may_crash and text.count("[") + text.count("{") > _SAFE_DEPTH and json_depth(text) > _SAFE_DEPTH:
        raise ValueError("it is nested too deeply")
    # A script may have turned off Python's own limit. Then a long number would block all threads for a minute.
    has_limit = 0 < getattr(sys, "get_int_max_str_digits", lambda: 0)() <= MAX_INT_DIGITS
    if not has_limit and re.search(rf"(?<![0-9])[0-9]{{{MAX_INT_DIGITS + 1}}}", _without_strings(text)):
        raise ValueError(f"a number has more than {MAX_INT_DIGITS:,} digits")


def _count_separators(text: str) -> int:
    return text.count(",") + text.count("[") + text.count("{")


def json_depth(text: str) -> int:
    """Counts the levels of nested arrays and objects, without parsing them."""
    brackets = re.sub(r"[^][{}]+", "", _without_strings(text))
    return max(accumulate(1 if each in "[{" else -1 for each in brackets), default=0)


def _without_strings(text: str) -> str:
    text, kept, is_inside = text.replace("\\\\", "").replace('\\"', ""), [], False
    for start in range(0, len(text), _SPLIT_CHARACTERS):
        pieces = text[start : start + _SPLIT_CHARACTERS].split('"')
        kept.append("".join(pieces[is_inside::2]))
        is_inside ^= len(pieces) % 2 == 0
    return "".join(kept)


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON number")


def _unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise ValueError("an object has the same key twice")
    return members


def sorted_json(value: object) -> str:
    """Serializes JSON with sorted keys, so that two values are equal exactly when their texts are."""
    return json.dumps(value, sort_keys=True)


def is_same(one: object, other: object) -> bool:
    """Like `==`, but tells `1`, `1.0` and `True` apart."""
    return type(one) is type(other) and bool(one == other)


# Errors

Path: TypeAlias = tuple[str | int, ...]
"""The location of a value inside another one: object keys and list indexes."""


T = TypeVar("T")
ParsedT = TypeVar("ParsedT")
StepT = TypeVar("StepT", bound=str | int)


@dataclass(frozen=True)
class ValidationProblem:
    """A validation error: a sentence for the person who answers, and the path of the invalid value."""

    reason: str
    path: Path = ()


MAX_PROBLEMS = 100
"""Validation stops after this many errors, so that a large invalid answer doesn't take longer than a small one."""


class InvalidValue(ValueError):
    """A value doesn't match its type. `problems` lists every error, up to `MAX_PROBLEMS`."""

    def __init__(self, *problems: str | ValidationProblem) -> None:
        self.problems = tuple(ValidationProblem(each) if isinstance(each, str) else each for each in problems)
        super().__init__(" ".join(each.reason for each in self.problems))


class ValidationProblems:
    """Collects the errors of a value's parts, so that people see all of them at once."""

    def __init__(self) -> None:
        self._found: list[ValidationProblem] = []

    def add(self, reason: str, path: Path = ()) -> None:
        self._found.append(ValidationProblem(reason, path))
        if len(self._found) >= MAX_PROBLEMS:
            raise InvalidValue(*self._found[:MAX_PROBLEMS]) from None

    @contextmanager
    def at(self, *path: str | int) -> Iterator[None]:
        """Collects errors raised in the block and puts `path` in front of their paths."""
        try:
            yield
        except InvalidValue as error:
            for each in error.problems:
                self.add(each.reason, (*path, *each.path))

    def raise_any(self) -> None:
        if self._found:
            raise InvalidValue(*self._found)


def parse_parts(parts: Iterable[tuple[StepT, T]], parse: Callable[[T], ParsedT]) -> dict[StepT, ParsedT]:
    """Parses each part of a value, and reports the errors of all of them at once."""
    problems = ValidationProblems()
    parsed: dict[StepT, ParsedT] = {}
    for step, part in parts:
        with problems.at(step):
            parsed[step] = parse(part)
    problems.raise_any()
    return parsed


def parse_items(items: Iterable[T], parse: Callable[[T], ParsedT]) -> list[ParsedT]:
    return list(parse_parts(enumerate(items), parse).values())


def format_path(path: Iterable[str | int]) -> str:
    """Formats a path as in error messages, such as `items.0.price`. Dots in a key become `~1`, tildes `~0`."""
    return ".".join(str(step).replace("~", "~0").replace(".", "~1") for step in path)


def describe(value: object) -> str:
    """Describes a JSON value in an error message, as its sender wrote it."""
    if value is None or isinstance(value, bool):
        return json.dumps(value)
    if isinstance(value, (list, dict)):
        return "A list" if isinstance(value, list) else "An object"
    return quoted(value) if isinstance(value, str) else short_repr(value)


def describe_kind(value: object) -> str:
    """Describes only the kind of a JSON value, for messages where the value may contain a secret."""
    if isinstance(value, str):
        return "Text"
    is_number = isinstance(value, (int, float)) and not isinstance(value, bool)
    return "A number" if is_number else describe(value)


_ACRONYMS = {"api", "cpu", "csv", "gpu", "html", "http", "id", "json", "llm", "pdf", "sql", "url"}


def label_from_name(name: str) -> str:
    """Turns an identifier into a label: `review_decision` becomes “Review decision”."""
    parts = name.replace("_", " ").replace("-", " ").split()
    words = " ".join(part.upper() if part in _ACRONYMS else part for part in parts) or name
    return words[:1].upper() + words[1:]


def join_words(words: Collection[str], limit: int = 12) -> str:
    """Joins words with commas, shortens long ones, and counts those beyond the limit."""
    more = f" and {len(words) - limit} more" if len(words) > limit else ""
    return ", ".join(map(truncate, islice(words, limit))) + more


# The stored schema and its rules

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


_REFERENCE = re.compile(r'"#/\$defs/([^"]+)"')
_MAX_TRAIL = 2


def _cyclic(definitions: Mapping[str, Any]) -> frozenset[str]:
    """Returns the names of the definitions that contain themselves, directly or through others."""
    contained = {name: set(_REFERENCE.findall(json.dumps(each, default=str))) for name, each in definitions.items()}
    for name, names in contained.items():
        for others in contained.values():
            if name in others:
                others |= names
    return frozenset(name for name, names in contained.items() if name in names)


@dataclass(frozen=True)
class Node:
    """A part of a JSON Schema, with its `$ref` resolved.

    Attributes:
        cyclic: The names of the definitions that contain themselves.
        trail: Those of them that contain this node.
        is_recursive: Whether it's a deeper level of a recursive type. Forms and examples only expand it on demand.
        is_initial: Whether it parses a form's initial value, which may be incomplete.
        shared_types: The field types of references. All uses of a reference share one.
    """

    schema: Mapping[str, Any]
    definitions: Mapping[str, Any] = field(repr=False)
    cyclic: frozenset[str]
    label: str = ""
    trail: frozenset[str] = frozenset()
    is_recursive: bool = False
    is_initial: bool = False
    shared_types: dict[object, Any] = field(default_factory=dict, repr=False, compare=False)

    @classmethod
    def at_root(cls, schema: Mapping[str, Any], *, is_initial: bool = False) -> Node:
        definitions = schema.get("$defs", {})
        return cls({}, definitions, _cyclic(definitions), is_initial=is_initial).child(schema)

    def __getitem__(self, keyword: str) -> Any:
        return self.schema[keyword]

    def __contains__(self, keyword: str) -> bool:
        return keyword in self.schema

    def get(self, keyword: str, default: Any = None) -> Any:
        return self.schema.get(keyword, default)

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
            reference = str(raw["$ref"]).rpartition("/")[2]
            rest = {keyword: content for keyword, content in raw.items() if keyword != "$ref"}
            raw = {**self.definitions.get(reference, {}), **rest}
            if reference in self.cyclic:
                # Models that contain each other can be nested in millions of ways, so don't keep track of all.
                is_recursive = is_recursive or reference in trail or len(trail) >= _MAX_TRAIL
                trail = self.cyclic if is_recursive else trail | {reference}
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


_MAX_MATCHED_CHARACTERS = 100_000
"""Some patterns take a second for a text of this length."""

_SLOW_MATCH_SECONDS = 0.005


def check_text(node: Node, text: str) -> None:
    """Checks the length of a text, and whether it matches the schema's pattern.

    Raises:
        InvalidAnswer: Matching a pattern for Python's `re` takes too long.
        BodyTooLarge: Matching other patterns takes too long.
    """
    shortest = node.get("minLength", 0)
    # The workflow parses most formats. For a `ZoneInfo`, it needs a thousand times the text's size in memory.
    is_parsed = "pattern" in node or node.get("format") not in (None, "password", "binary", "base64", "base64url")
    longest = node.get("maxLength", _MAX_MATCHED_CHARACTERS if is_parsed else len(text))
    problems = []
    if len(text) < shortest:
        unit = "character" if shortest == 1 else "characters"
        problems.append(f"It must be at least {shortest:,} {unit} long; it has {len(text):,}.")
    if len(text) > longest:
        problems.append(too_long("The text", len(text), longest))
    elif "pattern" in node and not _matches(node, text):
        problems.append(f"It must match {node['pattern']}")
    elif node.get("format") == "fraction" and re.search(r"[eE][+-]?[\d_]{5}", text):
        problems.append("The exponent is too large.")  # Before 2.14, pydantic would compute the number.
    if problems:
        raise InvalidValue(*problems)


def too_long(what: str, length: int, limit: int) -> str:
    return f"{what} has {length:,} characters. The limit is {limit:,}. Shorten it."


def _matches(node: Node, text: str) -> bool:
    pattern, flags = str(node["pattern"]), node.get(FLAGS)
    if flags is not None or node.get(ENGINE) == "python-re":
        if node.is_initial:  # Only the workflow reads initial values, and pydantic matches them there anyway.
            return re.search(pattern, text, flags or 0) is not None
        with validation_budget() as validation:
            return validation.match(pattern, flags or 0, text)
    validator, began = _pattern_validator(pattern), time.thread_time()
    is_match = read_in_time(partial(_is_valid, validator), text)
    if (seconds := time.thread_time() - began) > _SLOW_MATCH_SECONDS:
        time.sleep(seconds)  # Matching blocks all other threads, so let them catch up.
    return is_match


@lru_cache(maxsize=256)
def _pattern_validator(pattern: str) -> SchemaValidator:
    # Cached like patterns in `re`: compiling one takes much longer than matching a text.
    return SchemaValidator(core_schema.str_schema(pattern=pattern, regex_engine="rust-regex"))


def _is_valid(validator: SchemaValidator, value: object) -> bool:
    try:
        return validator.isinstance_python(value)
    except OverflowError:
        return False


# Limits on the work for one answer

_SECONDS = 0.5
"""CPU time for matching all of an answer's patterns for Python's `re`."""

_FORMAT_SECONDS = 4.0
"""CPU time for reading all texts with a format. One crafted email address takes as long as fifty normal ones."""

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
        self.format_seconds = 0.0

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
        with suppress(BrokenPipeError):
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


def read_in_time(read: Callable[[str], T], text: str) -> T:
    """Parses formatted text, such as an email address, unless the answer has used up its CPU time."""
    validation = _current.get()
    if validation is None:
        return read(text)
    if validation.format_seconds > _FORMAT_SECONDS:
        raise BodyTooLarge("Checking the values in this answer takes too long. Send fewer.")
    began = time.thread_time()
    try:
        return read(text)
    finally:
        validation.format_seconds += time.thread_time() - began


def extra_values(value: object) -> int:
    """How many extra values a default or choice counts as. It comes from the schema, so it's free to send."""
    return (
        count_parts(value) - 1 + len(json.dumps(value, ensure_ascii=False).encode(errors="replace")) // BYTES_PER_PART
    )


def count_values(count: int) -> None:
    """Counts values against the limit. With defaults and JSON inside strings, a short answer can have millions."""
    validation = _current.get()
    if validation is not None:
        validation.values += count
        if validation.values > MAX_CHANGE_PARTS:
            raise BodyTooLarge("The answer has too many values, including defaults. Send fewer.")
