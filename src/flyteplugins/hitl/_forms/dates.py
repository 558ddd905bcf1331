"""Fields for dates, times and durations."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from copy import deepcopy
from dataclasses import replace
from datetime import date, datetime, time, timedelta, timezone
from typing import Any, TypeVar

from pydantic import JsonValue

from .._text import quoted
from .field_type import FieldContext, FormattedValue, FormField
from .scalars import FormatType
from .schema import check_limits
from .values import FormEntries, InvalidValue, Pair, nested_name

TemporalT = TypeVar("TemporalT", date, time, datetime)

EXACT = "exact"
"""The form entry for the part of a value that a browser's input can't hold, such as microseconds."""

_DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
_TIME = re.compile(r"([0-9]{2}:[0-9]{2})(:[0-9]{2})?(\.[0-9]{1,6})?")
_ZONE = re.compile(r" ?(Z|[+-][0-9]{2}:[0-9]{2}(?::[0-9]{2})?)$", re.IGNORECASE)
_NAIVE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?")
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
        exact = context.entries.one(nested_name(context.name, EXACT)) or ""
        return replace(super().field(context), exact=exact)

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
        check_limits(self.node, moment, datetime.fromisoformat)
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


def with_naive_datetimes(schema: Any, value: JsonValue) -> Any:
    """Returns the schema with `naive-date-time` wherever the value has a time without a zone.

    Python uses `datetime` for both, and the author's value doesn't say which zone it is in.
    """
    changed = deepcopy(schema)
    _mark_naive_datetimes(changed, changed.get("$defs", {}), value)
    return changed


def _mark_naive_datetimes(schema: Any, definitions: Any, value: JsonValue) -> None:
    if not isinstance(schema, dict):
        return
    if "$ref" in schema:
        _mark_naive_datetimes(definitions.get(schema["$ref"].rpartition("/")[2]), definitions, value)
    if schema.get("format") == "date-time" and isinstance(value, str) and _NAIVE.fullmatch(value):
        schema["format"] = "naive-date-time"
    for variant in (*schema.get("anyOf", ()), *schema.get("oneOf", ()), *schema.get("allOf", ())):
        _mark_naive_datetimes(variant, definitions, value)
    if isinstance(value, dict):
        members = schema.get("properties", {})
        for name, each in value.items():
            _mark_naive_datetimes(members.get(name, schema.get("additionalProperties")), definitions, each)
    for number, each in enumerate(value if isinstance(value, list) else ()):
        fixed = schema.get("prefixItems", ())
        _mark_naive_datetimes(fixed[number] if number < len(fixed) else schema.get("items"), definitions, each)
