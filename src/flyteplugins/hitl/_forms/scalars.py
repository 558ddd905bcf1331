"""Fields for single values: numbers, text, addresses, secrets and JSON."""

from __future__ import annotations

import json
import math
import re
import uuid
from abc import abstractmethod
from decimal import Decimal
from typing import ClassVar

from pydantic import JsonValue
from pydantic_core import SchemaValidator, core_schema

from .._text import quoted
from .field_type import FormattedValue, TextType
from .schema import CASE, STRIP, Node, check_count, check_limits, check_text, format_limits
from .values import InvalidValue, describe, describe_kind, join_words, read_json

SCHEMES = "x-schemes"
"""The schema keyword for the schemes a URL may have."""

SECRET_FORMAT = "password"  # noqa: S105

HIDDEN = "••••••••"
"""Shown instead of a secret."""

MAX_INT_DIGITS = 4300
"""Python's own limit for turning text into an `int`. Longer numbers could keep the app busy."""

_TOO_LARGE = 10**MAX_INT_DIGITS


def validate_unicode(text: str) -> str:
    """Returns the text if it can be encoded as UTF-8, or raises `InvalidValue`."""
    try:
        text.encode()
    except UnicodeEncodeError:
        raise InvalidValue("The text contains half of a surrogate pair, which isn't valid Unicode.") from None
    return text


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
        if abs(value) >= _TOO_LARGE:
            raise InvalidValue(f"The number is too long. Use at most {MAX_INT_DIGITS} digits.")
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

    def is_blank(self, value: JsonValue) -> bool:
        return False  # An empty field is an empty text.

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
        return str(number)

    def parse_json(self, value: object) -> JsonValue:
        if isinstance(value, bool) or not isinstance(value, (int, float, str)):
            raise InvalidValue(f'{describe(value)} is not a number. Send a string such as "12.50", or a number.')
        if isinstance(value, int) and abs(value) >= _TOO_LARGE:
            raise InvalidValue("The number is too long. Use at most 1000 digits.")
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

    @property
    def sample(self) -> JsonValue:
        return f"{self.node.get(SCHEMES, ['https'])[0]}://example.org/"

    def read(self, text: str) -> JsonValue:
        address = SchemaValidator(core_schema.url_schema()).validate_python(text)
        schemes = self.node.get(SCHEMES, ())
        if schemes and address.scheme not in schemes:
            raise InvalidValue(f"The URL must start with {join_words([f'{each}://' for each in schemes])}.")
        if address.scheme in ("http", "https") and not address.host:
            raise InvalidValue(f"{quoted(text)} has no host name. Enter a URL such as {self.sample}.")
        check_text(self.node, str(address))
        return str(address)


class EmailType(FormatType):
    """Email addresses, validated by pydantic."""

    name = "email"
    formats = frozenset({"email"})
    input_type = "email"
    sample = "ada@example.org"
    what = "an email address"
    advice = "Enter one like ada@example.org."
    pattern = re.compile(r"[^<]*")  # Pydantic also accepts "Ada <ada@example.org>".

    def read(self, text: str) -> JsonValue:
        from pydantic.networks import validate_email

        _, address = validate_email(text)
        check_text(self.node, address)
        return address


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

    def is_blank(self, value: JsonValue) -> bool:
        return False

    def to_text(self, value: JsonValue) -> str:
        return ""  # Never send a secret to a browser: neither a default, nor one that was typed and rejected.

    def format(self, value: JsonValue) -> FormattedValue:
        return FormattedValue(text=HIDDEN)

    def hint(self) -> str:
        return "It won't be shown again, and never appears in reports or logs."


class JsonType(TextType):
    """JSON, typed as text. It claims every schema, so register it last."""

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
        content: JsonValue = value  # type: ignore[assignment]  # It came out of a JSON parser.
        try:
            json.dumps(content, ensure_ascii=False, allow_nan=False).encode()
        except RecursionError:
            raise InvalidValue("The JSON is nested too deeply.") from None
        except UnicodeEncodeError:
            raise InvalidValue("A text contains half of a surrogate pair, which isn't valid Unicode.") from None
        except ValueError:
            raise InvalidValue("A number is too large for JSON. The limit is 1.8e308.") from None
        if self.node.get("type") == "object":
            if not isinstance(content, dict):
                raise InvalidValue(f"{describe_kind(content)} is not an object. Send one.")
            check_count(self.node, len(content))
        return content

    def is_blank(self, value: JsonValue) -> bool:
        return False  # `null` is JSON.

    def to_text(self, value: JsonValue) -> str:
        return json.dumps(value, indent=2, ensure_ascii=False)

    def hint(self) -> str:
        return 'JSON: text in double quotes, true, false, null, numbers, [lists] and {"objects": 1}.'
