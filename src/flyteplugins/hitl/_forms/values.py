"""Building blocks of forms: submitted form data, JSON values and validation errors."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, NoReturn, TypeAlias, TypeVar

from .._text import quoted, short_repr

MAX_PARTS = 100_000
"""Maximum number of JSON values in an answer. Validating that many takes a few seconds."""

MAX_CHANGE_PARTS = 500_000
"""The same limit for changes to a table, and for all decisions of a review."""


def count_parts(value: object) -> int:
    """Counts a JSON value and all keys and values in it."""
    parts = [value]
    for part in parts:
        if isinstance(part, (dict, list)):
            parts.extend(part)
        if isinstance(part, dict):
            parts.extend(part.values())
    return len(parts)


def read_json(text: str, *, max_parts: int = MAX_PARTS) -> Any:
    """Parses JSON strictly: no `NaN`, no duplicate keys.

    Raises:
        ValueError: The text isn't valid JSON, is nested too deeply, or has more than `max_parts` values.
    """
    # Counting before parsing, because parsing blocks all threads.
    if _count_separators(text) > max_parts and _count_separators(_without_strings(text)) > max_parts:
        raise ValueError(f"it has more than {max_parts:,} values")
    try:
        return json.loads(text, parse_constant=_reject_constant, object_pairs_hook=_unique_keys)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def _count_separators(text: str) -> int:
    return text.count(",") + text.count("[") + text.count("{")


def _without_strings(text: str) -> str:
    return "".join(text.replace("\\\\", "").replace('\\"', "").split('"')[::2])


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a JSON number")


def _unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise ValueError("an object has the same key twice")
    return members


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
        self._raise_if_full()

    @contextmanager
    def at(self, *path: str | int) -> Iterator[None]:
        """Collects errors raised in the block and puts `path` in front of their paths."""
        try:
            yield
        except InvalidValue as error:
            self._found.extend(ValidationProblem(each.reason, (*path, *each.path)) for each in error.problems)
            self._raise_if_full()

    def raise_any(self) -> None:
        if self._found:
            raise InvalidValue(*self._found)

    def _raise_if_full(self) -> None:
        if len(self._found) >= MAX_PROBLEMS:
            raise InvalidValue(*self._found[:MAX_PROBLEMS]) from None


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


def _escape(step: str | int) -> str:
    return str(step).replace("~", "~0").replace(".", "~1")


def format_path(path: Iterable[str | int]) -> str:
    """Formats a path as in error messages, such as `items.0.price`. Dots in a key become `~1`, tildes `~0`."""
    return ".".join(map(_escape, path))


def sorted_json(value: object) -> str:
    """Serializes JSON with sorted keys, so that two values are equal exactly when their texts are."""
    return json.dumps(value, sort_keys=True)


def describe(value: object) -> str:
    """Describes a JSON value in an error message, as its sender wrote it."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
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


def join_words(words: Sequence[str], limit: int = 12) -> str:
    """Joins words with commas, and counts those beyond the limit."""
    more = f" and {len(words) - limit} more" if len(words) > limit else ""
    return ", ".join(words[:limit]) + more


ROOT = "value"
"""The name of the form field that holds the whole answer. Names of nested fields start with it: `value.items.0`."""

_ADDED_ROW = re.compile(r"n[0-9]{1,9}")

Pair = tuple[str, str]
"""The name and the text of one form entry."""


class FormEntries:
    """Submitted form data: an immutable list of names and texts.

    A list field has one entry for each of its rows, whose text is the row's name: `("value.items", "0")`. The row's
    own fields start with that name: `("value.items.0.price", "3")`.

    The object tracks which names were read, so that unknown fields can be reported.
    """

    def __init__(self, pairs: Iterable[Pair]) -> None:
        self._pairs = tuple(pairs)
        self._read: set[str] = set()
        self._read_as_one: set[str] = set()
        self._skipped: set[str] = set()
        self._texts: defaultdict[str, list[str]] = defaultdict(list)
        for name, text in self._pairs:
            self._texts[name].append(text)

    def __iter__(self) -> Iterator[Pair]:
        return iter(self._pairs)

    def all(self, name: str) -> Sequence[str]:
        self._read.add(name)
        return self._texts.get(name, ())

    def one(self, name: str) -> str | None:
        """Returns the last text with this name."""
        self._read_as_one.add(name)
        texts = self.all(name)
        return texts[-1] if texts else None

    def rows(self, name: str) -> Sequence[str]:
        """Returns the row names of a list field, without duplicates."""
        return tuple(dict.fromkeys(filter(None, self.all(name))))

    def require(self, name: str) -> None:
        """Checks that a field was sent, even if it's empty."""
        if name not in self._texts:
            raise InvalidValue("This field is missing. To leave it empty, send it with an empty text.")

    def skip(self, name: str) -> None:
        """Ignores everything inside a field, such as the fields of a union type that wasn't selected."""
        self._skipped.add(name)

    def unread(self) -> Sequence[str]:
        """Returns the names that were sent but never read."""
        return [name for name in self._texts if name not in self._read and not self._is_skipped(name)]

    def repeated(self) -> Sequence[str]:
        """Returns the names that were sent several times but read as one text."""
        return [name for name, texts in self._texts.items() if len(texts) > 1 and name in self._read_as_one]

    def _is_skipped(self, name: str) -> bool:
        while name and name not in self._skipped:
            name = name.rpartition(".")[0]
        return bool(name)

    def with_row(self, name: str, more: Iterable[Pair] = ()) -> FormEntries:
        """Appends a row to a list field, with the entries in `more`."""
        return FormEntries((*self._pairs, (name, self.free_row(name)), *more))

    def free_row(self, name: str) -> str:
        """Returns an unused row name: `n0`, `n1`, … Plain numbers are reserved for the initial rows."""
        taken = [int(row[1:]) for row in self.all(name) if _ADDED_ROW.fullmatch(row)]
        return f"n{max(taken, default=-1) + 1}"

    def without_row(self, name: str, row: str) -> FormEntries:
        removed = f"{name}.{row}"
        return FormEntries(
            pair
            for pair in self._pairs
            if pair != (name, row) and pair[0] != removed and not pair[0].startswith(f"{removed}.")
        )

    def with_row_moved(self, name: str, row: str, steps: int) -> FormEntries:
        """Moves a row up (negative `steps`) or down."""
        rows = list(self.rows(name))
        if row not in rows:
            return self
        place = rows.index(row)
        rows.insert(min(max(place + steps, 0), len(rows) - 1), rows.pop(place))
        return FormEntries((*(pair for pair in self._pairs if pair[0] != name), *((name, each) for each in rows)))


def nested_name(name: str, step: str | int) -> str:
    return f"{name}.{_escape(step)}"


def path_of(name: str) -> Path:
    return tuple(step.replace("~1", ".").replace("~0", "~") for step in name.split(".")[1:])


def initial_row(name: str) -> int | None:
    """Returns the index of an initial row by its name, or `None` for a row that was added."""
    return int(name) if name.isascii() and name.isdigit() and len(name) < 10 else None
