"""Fields for single values: numbers, text, addresses, secrets, JSON, dates, times and durations."""

from __future__ import annotations

import json
import math
import re
import unicodedata
import uuid
from abc import abstractmethod
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from functools import cached_property
from typing import ClassVar, TypeVar

from pydantic import JsonValue
from pydantic_core import SchemaValidator, core_schema

from .._core.types import KEYS
from .._text import quoted
from .field_type import FieldContext, FieldType, FormattedValue, FormEntries, FormField, Pair, TextType, nested_name
from .validation import (
    BYTES_PER_PART,
    CASE,
    MAX_INT_DIGITS,
    STRIP,
    InvalidValue,
    Node,
    check_count,
    check_limits,
    check_text,
    count_parts,
    count_values,
    describe,
    describe_kind,
    format_limits,
    join_words,
    read_in_time,
    read_json,
)

SCHEMES = "x-schemes"
"""The schema keyword for the schemes a URL may have."""

SECRET_FORMAT = "password"  # noqa: S105

HIDDEN = "••••••••"
"""Shown instead of a secret."""

_TOO_LARGE = 10**MAX_INT_DIGITS
_TOO_SMALL = -_TOO_LARGE // 10


def validate_unicode(text: str) -> str:
    """Returns the text if it can be encoded as UTF-8, or raises `InvalidValue`."""
    try:
        text.encode()
    except UnicodeEncodeError:
        raise InvalidValue("The text contains half of a surrogate pair, which isn't valid Unicode.") from None
    return text


def _check_integers(value: object) -> None:
    """Rejects whole numbers that pydantic can't read back. Before 2.14, it counts a minus sign as a digit."""
    parts = [value]
    for part in parts:
        if isinstance(part, (dict, list)):
            parts.extend(part.values() if isinstance(part, dict) else part)
        elif isinstance(part, int) and not _TOO_SMALL < part < _TOO_LARGE:
            raise InvalidValue(f"The number is too long. Use at most {MAX_INT_DIGITS} digits, counting a minus sign.")


def sentence(*parts: str) -> str:
    """Joins the parts that aren't empty into one sentence."""
    joined = ", ".join(filter(None, parts))
    return f"{joined[:1].upper()}{joined[1:]}." if joined else ""


class ParsedType(TextType):
    """Base class for values that have to be typed in a certain way."""

    what: ClassVar[str]
    """What to type, such as `a date`."""

    advice: ClassVar[str]
    """How to type it, as a sentence."""

    default_hint: ClassVar[str] = ""
    """The hint if the schema has no limits."""

    pattern: ClassVar[re.Pattern[str]] = re.compile(r".*", re.DOTALL)

    @abstractmethod
    def read(self, text: str) -> JsonValue:
        """Reads text that matches the pattern.

        Raises:
            ValueError: It is something else.
            InvalidValue: It can't be accepted, for a reason that the person should know.
        """

    def parse_text(self, text: str) -> JsonValue:
        stripped = validate_unicode(text.strip())
        if not stripped:
            raise InvalidValue(f"Enter {self.what}, such as {self.to_text(self.sample)}.")
        try:
            if self.pattern.fullmatch(stripped):
                return self.read(stripped)
        except InvalidValue:
            raise
        except ValueError:
            pass
        raise InvalidValue(f"{quoted(stripped)} is not {self.what}. {self.advice}")

    def is_blank(self, value: JsonValue) -> bool:
        return value is None

    def hint(self) -> str:
        return sentence(format_limits(self.node)) or self.default_hint


class IntType(ParsedType):
    """Whole numbers of any size."""

    name = "int"
    json_type = "integer"
    sample = 42
    what = "a whole number"
    advice = "Use digits only, such as 42 or -7: no fraction, exponent, space or comma."
    default_hint = "Digits only, such as 42 or -7."
    pattern = re.compile(r"[+-]?[0-9]+")

    def read(self, text: str) -> JsonValue:
        # Python refuses to read longer ones.
        return self.parse_json(int(text) if len(text.lstrip("+-")) <= MAX_INT_DIGITS else _TOO_LARGE)

    def parse_json(self, value: object) -> JsonValue:
        if isinstance(value, str):
            return self.parse_text(value)
        if isinstance(value, bool) or not isinstance(value, int):
            raise InvalidValue(f"{describe(value)} is not a whole number. Send an integer, such as 42.")
        _check_integers(value)
        check_limits(self.node, value)
        return value


class FloatType(ParsedType):
    """Finite numbers: `nan` and `inf` are rejected."""

    name = "float"
    json_type = "number"
    sample = 0.5
    what = "a number"
    advice = "Use a decimal point and no thousands separator, such as 0.5, -3 or 1.2e-7."
    default_hint = "With a decimal point, such as 0.5, -3 or 1.2e-7."
    pattern = re.compile(r"[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]+)?")

    def read(self, text: str) -> JsonValue:
        return self.parse_json(float(text))

    def parse_json(self, value: object) -> JsonValue:
        if isinstance(value, str):
            return self.parse_text(value)
        if isinstance(value, bool) or not isinstance(value, (int, float)):
            raise InvalidValue(f"{describe(value)} is not a number. Send a number, such as 0.5.")
        try:
            number = float(value)
        except OverflowError:
            number = math.inf
        if not math.isfinite(number):
            raise InvalidValue("The number is too large for a float. The limit is 1.8e308.")
        check_limits(self.node, number)
        return number


class StrType(TextType):
    """Any text, kept exactly as typed."""

    name = "str"
    json_type = "string"

    @property
    def sample(self) -> JsonValue:
        text = "your answer"
        return text[: self.node.get("maxLength", len(text))].ljust(self.node.get("minLength", 0), ".")

    def parse_text(self, text: str) -> str:
        # Browsers send every line break of a text area as CRLF, whatever was typed (HTML, "multipart/form-data").
        return self.parse_json(text.replace("\r\n", "\n"))

    def parse_json(self, value: object) -> str:
        if not isinstance(value, str):
            raise InvalidValue(f"{describe(value)} is not text. Send a string.")
        text = validate_unicode(value)
        if self.node.get(STRIP):
            text = text.strip()
        if CASE in self.node:
            text = text.lower() if self.node[CASE] == "lower" else text.upper()
        check_text(self.node, text)
        return text

    def hint(self) -> str:
        shortest, pattern = self.node.get("minLength", 0), self.node.get("pattern")
        parts = [f"At least {shortest:,} characters."] if shortest > 1 else []
        if pattern:
            parts.append(f"It must match {pattern}")
        return " ".join(parts)

    def attributes(self) -> dict[str, str]:
        return {"minlength": str(self.node["minLength"])} if self.node.get("minLength") else {}


class FormatType(ParsedType):
    """Base class for text with a `format` in its schema."""

    json_type = "string"
    formats: ClassVar[frozenset[str]]

    @classmethod
    def matches(cls, node: Node) -> bool:
        return super().matches(node) and node.get("format") in cls.formats

    def parse_text(self, text: str) -> JsonValue:
        return read_in_time(super().parse_text, text)


class DecimalType(FormatType):
    """Decimal numbers, never rounded."""

    name = "decimal"
    formats = frozenset({"decimal"})
    sample = "12.50"
    what = "a decimal number"
    advice = "Use a decimal point and no thousands separator, such as 12.50."
    default_hint = "With a decimal point, such as 12.50. Never rounded."
    pattern = re.compile(r"(?=.{1,1000}$)[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]{1,4})?")

    def read(self, text: str) -> JsonValue:
        number = Decimal(text)
        check_limits(self.node, number, Decimal)
        self._check_digits(number)
        if not self.pattern.fullmatch(str(number)):  # The next question must be able to start with it.
            raise InvalidValue("The number has too many digits, or its exponent is out of range. Use fewer digits.")
        return str(number)

    def parse_json(self, value: object) -> JsonValue:
        if isinstance(value, bool) or not isinstance(value, (int, float, str)):
            raise InvalidValue(f'{describe(value)} is not a number. Send a string such as "12.50", or a number.')
        if isinstance(value, int) and abs(value) >= _TOO_LARGE:
            raise InvalidValue("The number is too long. Use at most 1000 digits.")
        if isinstance(value, float) and float(f"{value:.15g}") != value and not self.node.is_initial:
            raise InvalidValue("A JSON number with more than 15 digits may get rounded. Send it as a string.")
        # `str` gives the shortest spelling: the JSON number 0.1 means 0.1, not the nearest float.
        return self.parse_text(str(value))

    def hint(self) -> str:
        places = self.node.get("x-decimal-places")
        limits = sentence(format_limits(self.node), "" if places is None else f"at most {places} decimal places")
        return limits or self.default_hint

    def _check_digits(self, number: Decimal) -> None:
        _, digits, exponent = number.as_tuple()
        assert isinstance(exponent, int)  # noqa: S101  # The pattern excludes infinity and NaN.
        max_places, max_digits = self.node.get("x-decimal-places"), self.node.get("x-max-digits")
        # Counted like pydantic: 0.001 has three digits and three places.
        places = max(-exponent, 0)
        whole = max(len(digits) + exponent, 0)
        if max_places is not None and places > max_places:
            raise InvalidValue(f"{number} has {places} decimal places. Use at most {max_places}.")
        if max_digits is not None and max(len(digits) + max(exponent, 0), places) > max_digits:
            raise InvalidValue(f"{number} has more than {max_digits} digits in total.")
        if max_digits is not None and max_places is not None and whole > max_digits - max_places:
            raise InvalidValue(f"{number} has more than {max_digits - max_places} digits before the decimal point.")


class UuidType(FormatType):
    """UUIDs, in any of their usual spellings."""

    name = "uuid"
    formats = frozenset({"uuid", *(f"uuid{version}" for version in range(1, 9))})
    what = "a UUID"
    advice = "Enter 32 hexadecimal digits, such as 123e4567-e89b-42d3-a456-426614174000."

    @property
    def sample(self) -> JsonValue:
        return f"123e4567-e89b-{self._version or 4}2d3-a456-426614174000"

    @property
    def _version(self) -> str:
        return str(self.node["format"]).removeprefix("uuid")

    def read(self, text: str) -> JsonValue:
        parsed = uuid.UUID(text)
        if self._version and str(parsed.version) != self._version:
            raise InvalidValue(f"{parsed} is not a version {self._version} UUID.")
        return str(parsed)


class UrlType(FormatType):
    """URLs, validated by pydantic."""

    name = "url"
    formats = frozenset({"uri"})
    input_type = "url"
    what = "a complete URL"
    advice = "Enter one like https://example.org."
    pattern = re.compile(r".{1,100000}", re.DOTALL)  # A longer host name blocks all threads for seconds.

    @property
    def sample(self) -> JsonValue:
        return f"{self.node.get(SCHEMES, ['https'])[0]}://example.org/"

    def read(self, text: str) -> JsonValue:
        parse = SchemaValidator(core_schema.url_schema()).validate_python
        address = parse(str(parse(text)))  # The workflow reads the normalized URL, which isn't always valid.
        schemes = self.node.get(SCHEMES, ())
        if schemes and address.scheme not in schemes:
            raise InvalidValue(f"The URL must start with {join_words([f'{each}://' for each in schemes])}.")
        if address.scheme in ("http", "https") and not address.host:
            raise InvalidValue(f"{quoted(text)} has no host name. Enter a URL such as {self.sample}.")
        check_text(self.node, str(address))
        return str(address)


_UNCHANGED_BLOCKS = re.compile("[\u0900-\u0bff\u0d00-\u0dff\u1000-\u16ff\u1e00-\u1fff]")
"""Scripts that have grown since Unicode 3.2, such as Malayalam and Burmese, but not between Python 3.10 and 3.13."""


class EmailType(FormatType):
    """Email addresses, validated by pydantic."""

    name = "email"
    formats = frozenset({"email"})
    sample = "ada@example.org"
    what = "an email address"
    advice = "Enter one like ada@example.org."
    pattern = re.compile(r"[^<]*")  # Pydantic also accepts "Ada <ada@example.org>".

    def read(self, text: str) -> JsonValue:
        from pydantic.networks import validate_email

        _, address = validate_email(text)
        if address != text:
            validate_email(address)  # The workflow reads this one.
        # The workflow may run on an older Python, which rejects characters that it doesn't know.
        for character in _UNCHANGED_BLOCKS.sub("", address):
            if unicodedata.ucd_3_2_0.category(character) == "Cn":
                raise InvalidValue(f"The address contains a character that isn't supported: {quoted(character)}.")
        check_text(self.node, address)
        return address

    def attributes(self) -> dict[str, str]:
        # With `type="email"`, browsers would refuse to send a valid address such as jörg@example.org.
        return {**super().attributes(), "inputmode": "email", "autocapitalize": "none"}


class SecretType(TextType):
    """Text that is never shown again and is encrypted in records."""

    name = "secret"
    sample = "your secret"

    @classmethod
    def matches(cls, node: Node) -> bool:
        return bool(node.get("format") == SECRET_FORMAT)

    def parse_json(self, value: object) -> JsonValue:
        if not isinstance(value, str):
            raise InvalidValue(f"{describe_kind(value)} is not text. Send a string.")
        return self.parse_text(value)

    def parse_text(self, text: str) -> str:
        check_text(self.node, validate_unicode(text))
        return text

    def to_text(self, value: JsonValue) -> str:
        return ""  # Never send a secret to a browser: neither a default, nor one that was typed and rejected.

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        yield name, HIDDEN if value else ""

    def field(self, context: FieldContext) -> FormField:
        field = super().field(context)
        if not field.text:
            return field
        # The page doesn't get what was typed. If the field could stay empty, nobody would notice that it's gone.
        return replace(field, text="", is_required=True, hint=f"If this is empty, type it again. {field.hint}")

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(text=HIDDEN)

    def hint(self) -> str:
        return "It won't be shown again, and never appears in reports or logs."


class JsonType(TextType):
    """JSON, typed as text. The fallback for every schema that no other type matches."""

    name = "json"
    sample = {"name": 1}  # noqa: RUF012

    @classmethod
    def matches(cls, node: Node) -> bool:
        return True

    def parse_text(self, text: str) -> JsonValue:
        if not text.strip():
            raise InvalidValue('Enter JSON, such as {"name": 1}.')
        try:
            value: JsonValue = read_json(validate_unicode(text))
        except ValueError as error:
            raise InvalidValue(f"This JSON can't be read: {error}.") from None
        return self.parse_json(value)

    def parse_json(self, value: object) -> JsonValue:
        if KEYS in self.node and self.node[KEYS] != {"type": "string"}:  # Such as `dict[int, Any]`.
            return self._as_map.parse_json(value)
        content: JsonValue = value  # type: ignore[assignment]  # It came out of a JSON parser.
        try:
            size = len(json.dumps(content, ensure_ascii=False, allow_nan=False).encode())
        except RecursionError:
            raise InvalidValue("The JSON is nested too deeply.") from None
        except UnicodeEncodeError:
            raise InvalidValue("A text contains half of a surrogate pair, which isn't valid Unicode.") from None
        except ValueError:
            raise InvalidValue("A number is too large for JSON. The limit is 1.8e308.") from None
        count_values(max(count_parts(content) - 1, size // BYTES_PER_PART))
        _check_integers(content)
        if self.node.get("type") == "object":
            if not isinstance(content, dict):
                raise InvalidValue(f"{describe_kind(content)} is not an object. Send one.")
            check_count(self.node, len(content))
        if self.node.get("maxItems") == 0 and content != []:  # `tuple[()]` has no items to make fields for.
            raise InvalidValue("This list must stay empty. Send [].")
        return content

    @cached_property
    def _as_map(self) -> FieldType:
        return self.child({**self.node.schema, "additionalProperties": {}})

    def to_text(self, value: JsonValue) -> str:
        # Indenting a deeply nested value can make it 100 times as long. It also needs the slow encoder.
        is_indented = isinstance(value, (dict, list)) and _is_shallow(value)
        return json.dumps(value, indent=2 if is_indented else None, ensure_ascii=False)

    def hint(self) -> str:
        return 'JSON: text in double quotes, true, false, null, numbers, [lists] and {"objects": 1}.'


def _is_shallow(value: JsonValue, levels: int = 12) -> bool:
    parts = value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    return levels >= 0 and all(_is_shallow(each, levels - 1) for each in parts)


# Dates, times and durations

TemporalT = TypeVar("TemporalT", date, time, datetime)

EXACT = "exact"
"""The form entry for the part of a value that a browser's input can't hold, such as microseconds."""

_MAX_EXACT_CHARACTERS = 50

_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_TIME = re.compile(r"([0-9]{2}:[0-9]{2})(:[0-9]{2})?(\.[0-9]{1,6})?")
_ZONE = re.compile(r" ?(Z|[+-][0-9]{2}:[0-9]{2}(?::[0-9]{2})?)$", re.IGNORECASE)
_FINER_THAN_MS = re.compile(r"(\.[0-9]{3})[0-9]+")

_MAX_DURATION_CHARACTERS = 200
_CLOCK_DURATION = re.compile(
    r"(?:(?P<days>[0-9]+)\s*d(?:ays?)?,?\s*)?(?P<hours>[0-9]+):(?P<minutes>[0-5][0-9])(?::(?P<seconds>[0-5][0-9](?:\.[0-9]{1,6})?))?"
)
_DURATION_PART = re.compile(r"([0-9]+(?:\.[0-9]+)?)\s*([a-z]+)\s*,?\s*", re.IGNORECASE)
_UNITS = {
    timedelta(days=365): ("y",),  # Like pydantic.
    timedelta(weeks=1): ("w", "week", "weeks"),
    timedelta(days=1): ("d", "day", "days"),
    timedelta(hours=1): ("h", "hr", "hrs", "hour", "hours"),
    timedelta(minutes=1): ("m", "min", "mins", "minute", "minutes"),
    timedelta(seconds=1): ("s", "sec", "secs", "second", "seconds"),
    timedelta(milliseconds=1): ("ms", "millisecond", "milliseconds"),
    timedelta(microseconds=1): ("us", "microsecond", "microseconds"),
}
_UNIT_BY_WORD = {word: unit for unit, words in _UNITS.items() for word in words}


class DateType(FormatType):
    """A date, stored as ISO 8601."""

    name = "date"
    formats = frozenset({"date"})
    input_type = "date"
    sample = "2026-01-31"
    what = "a date"
    advice = "Use the format year-month-day, such as 2026-01-31."
    pattern = _DATE

    def read(self, text: str) -> JsonValue:
        day = _from_iso(date.fromisoformat, text)
        check_limits(self.node, day, date.fromisoformat)
        return day.isoformat()

    def attributes(self) -> dict[str, str]:
        first, last = str(self.node.get("formatMinimum", "")), str(self.node.get("formatMaximum", ""))
        return {"type": self.input_type, "min": first, "max": last}


class ClockType(FormatType):
    """Base class for values with a time of day.

    Browser inputs keep milliseconds at most. A finer value is sent in a hidden entry, which is used as long as the
    person doesn't change the visible one.
    """

    input_type = "datetime-local"

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        exact = self.to_text(value)
        seen = _FINER_THAN_MS.sub(r"\1", exact)
        yield name, seen
        if seen != exact:
            yield nested_name(name, EXACT), exact

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        seen, exact = entries.one(name), entries.one(nested_name(name, EXACT))
        if seen and exact and _comparable(seen) == _comparable(_FINER_THAN_MS.sub(r"\1", exact)):
            return self.parse_text(exact)
        return super().parse_form(entries, name)

    def field(self, context: FieldContext) -> FormField:
        field = super().field(context)
        # If a person has cleared the field, the page's script would fill it from the hidden entry.
        exact = (field.text and context.entries.one(nested_name(context.name, EXACT))) or ""
        return replace(field, exact=exact[:_MAX_EXACT_CHARACTERS])

    def attributes(self) -> dict[str, str]:
        return {"type": self.input_type, "step": "any"}


class TimeType(ClockType):
    """A time of day without a time zone."""

    name = "time"
    formats = frozenset({"time"})
    input_type = "time"
    sample = "14:30:00"
    what = "a time of day"
    advice = "Use the format 14:30 or 14:30:15."
    pattern = _TIME

    def read(self, text: str) -> JsonValue:
        moment = _from_iso(time.fromisoformat, _pad_fraction(text))
        check_limits(self.node, moment, time.fromisoformat)
        return moment.isoformat()


class DatetimeType(ClockType):
    """A date and time, stored in UTC. Forms treat a time without a zone as UTC; JSON must name the zone."""

    name = "datetime"
    formats = frozenset({"date-time"})
    sample = "2026-01-31T14:30:00Z"
    what = "a date and time"

    def read(self, text: str) -> JsonValue:
        return self._in_utc(_as_utc(parse_datetime(text)))

    def parse_json(self, value: object) -> str:
        if not isinstance(value, str):
            raise InvalidValue("It is not a date and time. Send a string such as 2026-01-31T14:30:00Z.")
        moment = parse_datetime(value.strip())
        if moment.tzinfo is None:
            raise InvalidValue(f"{quoted(value.strip())} has no time zone. Add one, as in 2026-01-31T14:30:00Z.")
        return self._in_utc(moment)

    def to_text(self, value: JsonValue) -> str:
        return str(value).removesuffix("Z")

    def field(self, context: FieldContext) -> FormField:
        field = super().field(context)
        seen = _as_input_value(field.text)
        # The input can't hold a local time that daylight saving skips or repeats. The page's script shows it again.
        return replace(field, text="", exact=field.text) if seen is None else replace(field, text=seen)

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(text=f"{_readable(value)} UTC")

    def _in_utc(self, moment: datetime) -> str:
        try:
            in_utc = moment.astimezone(timezone.utc)
        except OverflowError:
            raise InvalidValue("The year must be between 1 and 9999, in UTC.") from None
        check_limits(self.node, in_utc, lambda limit: _as_utc(parse_datetime(limit)))
        return in_utc.isoformat().replace("+00:00", "Z")


class NaiveDatetimeType(ClockType):
    """A date and time without a time zone."""

    name = "naive-datetime"
    formats = frozenset({"naive-date-time"})
    sample = "2026-01-31T14:30:00"
    what = "a date and time"
    default_hint = "Without a time zone."

    def read(self, text: str) -> JsonValue:
        moment = parse_datetime(text)
        if moment.tzinfo is not None:
            raise InvalidValue(f"{quoted(text)} has a time zone. Leave it out.")
        check_limits(self.node, moment, lambda limit: parse_datetime(limit).replace(tzinfo=None))  # Like pydantic.
        return moment.isoformat()

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(text=_readable(value))


class TimedeltaType(FormatType):
    """A duration, typed the way people write it and stored as ISO 8601."""

    name = "timedelta"
    formats = frozenset({"duration"})
    sample = "PT1H30M"
    what = "a duration"
    default_hint = "For example, 90s, 1h 30min, 2 days or 1:30:00."

    def read(self, text: str) -> JsonValue:
        duration = parse_duration(text)
        check_limits(self.node, duration, parse_duration)
        return iso_duration(duration)

    def to_text(self, value: JsonValue) -> str:
        """Formats a duration the way a person would type it, such as `1h 30min`."""
        iso = iso_duration(parse_duration(str(value)))
        units = {"D": "d", "H": "h", "M": "min", "S": "s"}
        parts = [f"{amount}{units[unit]}" for amount, unit in re.findall(r"([0-9.]+)([DHMS])", iso)]
        return ("-" if iso.startswith("-") else "") + " ".join(parts)


def parse_duration(text: str) -> timedelta:
    """Reads a duration written as `PT1H30M`, `1h 30min` or `1:30:00`."""
    sign = -1 if text.startswith("-") else 1
    amount = text[text[:1] in ("+", "-") :].strip()
    if sign < 0 and "d" in amount and ":" in amount:  # Python means -1 hour by `-1 day, 23:00:00`.
        raise InvalidValue(f"{quoted(text)} is ambiguous. Use a format such as -1h or -1d 23h.")
    try:
        return sign * _total(amount)
    except (ValueError, OverflowError):
        raise InvalidValue(
            f"{quoted(text)} is not a duration. Use a format such as 90s, 1h 30min, 2 days, 1:30:00 or PT1H30M."
        ) from None


def iso_duration(duration: timedelta) -> str:
    """Formats a duration as ISO 8601, to the microsecond."""
    size = abs(duration)
    minutes, seconds = divmod(size.seconds, 60)
    hours, minutes = divmod(minutes, 60)
    precise = f"{seconds}.{size.microseconds:06d}".rstrip("0").rstrip(".") if size.microseconds else str(seconds)
    days = f"{size.days}D" if size.days else ""
    parts = ((hours, "H"), (minutes, "M"), (precise, "S"))
    clock = "".join(f"{amount}{unit}" for amount, unit in parts if amount not in (0, "0"))
    if not days and not clock:
        return "PT0S"
    return f"{'-' if duration < timedelta(0) else ''}P{days}" + (f"T{clock}" if clock else "")


def _total(text: str) -> timedelta:
    if len(text) > _MAX_DURATION_CHARACTERS:  # The patterns would run for hours on a million digits.
        raise ValueError("too long")
    clock = _CLOCK_DURATION.fullmatch(text)
    if clock:
        return timedelta(**{unit: float(size) for unit, size in clock.groupdict().items() if size})
    if text[:1] in ("P", "p"):
        days, _, time_of_day = text[1:].upper().partition("T")
        if "M" in days:
            raise ValueError("A month has no fixed length.")
        text = days + time_of_day
    parts: dict[timedelta, float] = {}
    end = 0
    for part in _DURATION_PART.finditer(text):
        unit = _UNIT_BY_WORD.get(part[2].lower())
        if part.start() != end or unit is None or unit in parts:
            raise ValueError(text)
        parts[unit] = float(part[1])
        end = part.end()
    if not parts or end != len(text):
        raise ValueError(text)
    return sum((size * unit for unit, size in parts.items()), timedelta(0))


def parse_datetime(text: str) -> datetime:
    """Reads a date and time, with or without a time zone."""
    day, _, clock = text.replace(" ", "T", 1).partition("T")
    zone = _ZONE.search(clock)
    clock = clock[: zone.start()] if zone else clock
    if not _DATE.fullmatch(day) or not _TIME.fullmatch(clock):
        raise InvalidValue(
            f"{quoted(text)} is not a date and time. Use the format 2026-01-31T14:30:00, with Z at the end for UTC."
        )
    offset = "" if zone is None else zone[1].upper().replace("Z", "+00:00")
    return _from_iso(datetime.fromisoformat, f"{day}T{_pad_fraction(clock)}{offset}")


def _readable(value: JsonValue) -> str:
    return str(value).removesuffix("Z").replace("T", " ", 1).removesuffix(":00")


def _as_input_value(text: str) -> str | None:
    """The text for the browser's input, in UTC without a zone, or `None` if it isn't a date and time."""
    if not text:
        return ""
    try:
        moment = parse_datetime(text.strip())
        in_utc = moment.astimezone(timezone.utc).replace(tzinfo=None) if moment.tzinfo else moment
    except (InvalidValue, OverflowError):
        return None
    return _FINER_THAN_MS.sub(r"\1", in_utc.isoformat())


def _comparable(text: str) -> str:
    """Normalizes a time, because browsers leave out seconds that are zero."""
    whole, _, fraction = text.strip().replace(" ", "T", 1).removesuffix("Z").partition(".")
    clock = whole if whole.count(":") > 1 else f"{whole}:00"
    return f"{clock}.{fraction.ljust(6, '0')}"


def _pad_fraction(clock: str) -> str:
    # Python 3.10 only reads fractions of a second with three or six digits.
    whole, point, fraction = clock.partition(".")
    return f"{whole}{point}{fraction.ljust(6, '0')}" if point else whole


def _as_utc(moment: datetime) -> datetime:
    return moment if moment.tzinfo else moment.replace(tzinfo=timezone.utc)


def _from_iso(read: Callable[[str], TemporalT], text: str) -> TemporalT:
    try:
        return read(text)
    except ValueError:
        raise InvalidValue(f"{text} doesn't exist. Check the date and the time.") from None
