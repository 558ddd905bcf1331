"""Formats values for messages, and makes text from other people safe for terminals and logs."""

from __future__ import annotations

import logging
import os
import re
import reprlib
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import filterfalse
from typing import Any, TextIO

_JOINERS = "\u200c\u200d"
"""Invisible, but some scripts and emoji need them."""

_BLANK = (
    r"[\u034f\u115f\u1160\u17b4\u17b5\u180b-\u180f\u2800\u3164\ufe00-\ufe0f\uffa0\ufffc"
    r"\U0001d159\U000e0100-\U000e01ef]"
)
"""Fillers, placeholders and variation selectors, which Python considers printable."""

_JOINABLE = rf"[^\0-\x7f\ufe0f{_JOINERS}]"
_STRAY = re.compile(
    rf"[\r\ufe0f{_JOINERS}](?!(?<=\r)\n|(?<=\ufe0f)\u20e3)(?<!{_JOINABLE}[^\r])(?<!{_JOINABLE}\ufe0f[{_JOINERS}])"
)
"""Characters that are only harmless in their usual places, such as in CRLF or an emoji."""

_EMOJI = re.compile("[\U0001f300-\U0001faff]")
"""Python treats emoji newer than its Unicode data as unprintable."""

_CHUNK_CHARACTERS = 10_000
_MAX_INVISIBLE = 100
_LOGGED_CHARACTERS, _LOGGED_LINES = 20_000, 300  # At each end of a message in Flyte's log.

_MISLEADING = re.compile(r"\r(?!\n)|[\x0b\x0c\x85\u2028-\u202e\u2066-\u2069]")

_PLAIN = str.maketrans({"“": '"', "”": '"', "’": "'", "…": "...", "–": "-", "↳": "+"})
"""ASCII replacements for the punctuation in our messages."""

_short = reprlib.Repr()
_short.maxstring = _short.maxother = 80


def short_repr(value: object) -> str:
    """Returns a short `repr` of a parameter for an error message."""
    try:
        text = _short.repr(value)
    except Exception:
        # Python refuses to convert an int of over 4300 digits, and the user's own classes may fail in any way.
        text = f"<{type(value).__name__} that can't be shown>"
    return text.encode(errors="backslashreplace").decode()


def first_line(error: Exception) -> str:
    """Returns the first line of another library's error message, without its period."""
    return (str(error).strip().splitlines() or [type(error).__name__])[0].strip().rstrip(".")


def type_of(value: object) -> str:
    """Returns the type of a value with its article: `an int`, `a str`."""
    name = type(value).__name__
    return f"{'an' if name[0] in 'aeioAEIO' else 'a'} {name}"


def quoted(text: str, limit: int = 40) -> str:
    """Quotes what a person typed, for an error message on a page or in JSON."""
    # Pages and JSON can't contain half of a surrogate pair.
    kept = text[:limit].encode(errors="replace").decode()
    return f"“{kept}”" if len(text) <= limit else f"“{kept}…”"


def truncate(text: str, limit: int = 200) -> str:
    return text if len(text) <= limit else text[:limit] + "…"


def clean(text: str) -> str:
    """Makes text from other people safe for a terminal or a log, and keeps line breaks.

    Replaces characters that move the cursor, set the title, hide text or reverse its direction.
    """
    text = text.replace("\r\n", "\n")
    # In parts, because a list of all characters can take hundreds of megabytes.
    parts = (text[start : start + _CHUNK_CHARACTERS] for start in range(0, len(text), _CHUNK_CHARACTERS))
    return "".join("".join(map(_clean_character, part)) for part in parts)


def clean_line(text: str, limit: int = 0) -> str:
    """Like `clean`, but joins the lines so that the text can't imitate our messages. A limit of 0 keeps all of it."""
    kept = " ".join(clean(text).split())
    return kept if not limit or len(kept) <= limit else f"{kept[: limit - 1]}…"


def without_markup(text: str) -> str:
    """Disables the Rich markup that can do harm. Flyte's CLI prints the error of a failed run as markup.

    A closing tag or a bad color would raise an error, a link can mislead, and many backslashes take minutes to parse.
    """
    return re.sub(r"(?i)\[(?=[/@]|[^][]*(?:link|rgb\())", "[ ", re.sub(r"(\\{100})\\+", r"\1", text))


def protect_flyte_log() -> None:
    """Makes Flyte's log safe for text from an answer, which any error may repeat.

    On a laptop, Flyte logs with Rich. Markup could crash the run, or run JavaScript in a notebook. And Rich takes
    minutes for many lines or control characters. `flyte.init` creates new handlers, so call this for each question.
    """
    for name in ("flyte", "flyte.user"):
        for handler in logging.getLogger(name).handlers:
            if getattr(handler, "markup", False):
                rich_handler: Any = handler
                rich_handler.markup = False
                rich_handler.render_message = partial(_render_cleaned, rich_handler.render_message)


def _render_cleaned(render: Callable[[logging.LogRecord, str], object], record: logging.LogRecord, text: str) -> object:
    if len(text) > 2 * _LOGGED_CHARACTERS:
        text = f"{text[:_LOGGED_CHARACTERS]}…{text[-_LOGGED_CHARACTERS:]}"
    lines = clean(text).split("\n")
    if len(lines) > 2 * _LOGGED_LINES:
        lines[_LOGGED_LINES:-_LOGGED_LINES] = ["…"]
    return render(record, "\n".join(lines))


def _clean_character(character: str) -> str:
    if character == "\n" or character.isprintable() or character in _JOINERS or _EMOJI.match(character):
        return character
    return " " if character.isspace() else "\ufffd"


def reveal_misleading(text: str) -> str:
    """Spells out characters that reorder text, or look like a line break but don't end a comment in a shell or SQL."""
    return _MISLEADING.sub(lambda found: f"<U+{ord(found[0]):04X}>", text)


def revealed_size(text: str) -> int:
    """The size of `reveal_misleading(text)` in UTF-8. Much faster than calling it."""
    rest, count = _MISLEADING.subn("", text)
    return len(rest.encode()) + count * len("<U+0000>")


def invisible_characters(text: str) -> set[str]:
    """Finds characters that readers can't see, except line breaks, tabs, and joiners in emoji and other scripts.

    It stops early after about a hundred, because a set of all characters of a text can take hundreds of megabytes.
    """
    found: set[str] = set()
    for start in range(0, len(text), _CHUNK_CHARACTERS):
        part = "".join(set(text[start : start + _CHUNK_CHARACTERS]) - {*f"\n\t\r\ufe0f{_JOINERS}"})
        found.update(filterfalse(str.isprintable, _EMOJI.sub("", part)), re.findall(_BLANK, part))
        if len(found) > _MAX_INVISIBLE:
            return found
    return found | {each[0] for each in _STRAY.finditer(text)}


def flush_stderr() -> None:
    """Flushes standard error, or discards it if that fails. Otherwise, Python would exit with status 120."""
    with suppress(AttributeError, ValueError):  # It is missing, closed, or not a file.
        try:
            sys.stderr.flush()
        except OSError:
            with open(os.devnull, "wb") as nowhere:
                os.dup2(nowhere.fileno(), sys.stderr.fileno())


def encodable(text: str, stream: TextIO | None) -> str:
    """Replaces characters that the stream's encoding, such as Latin-1, doesn't support."""
    encoding = getattr(stream, "encoding", None) or "utf-8"
    try:
        text.encode(encoding)
    except UnicodeEncodeError:
        return text.translate(_PLAIN).encode(encoding, errors="replace").decode(encoding)
    return text


def _clean_record(record: logging.LogRecord) -> bool:
    """Cleans a log record. Its arguments, often names and errors, are put on one line."""
    if isinstance(record.args, tuple):
        record.args = tuple(each if isinstance(each, (int, float)) else clean_line(_text(each)) for each in record.args)
    record.msg = clean(str(record.msg))
    record.markup = False  # Flyte's handler would read brackets as Rich markup.
    if record.exc_info and record.exc_info[1] is not None:
        record.exc_text = clean("".join(traceback.format_exception(record.exc_info[1])).rstrip())
    return True


def _text(value: object) -> str:
    try:
        return str(value)
    except Exception:
        return short_repr(value)


for _name in ("flyteplugins.hitl", "flyteplugins.hitl.app"):
    logging.getLogger(_name).addFilter(_clean_record)
