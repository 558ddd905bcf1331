"""Converts each class of `hitl.show` to a draft of an attachment."""

from __future__ import annotations

import codecs
import hashlib
import json
import logging
import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import fields, is_dataclass, replace
from difflib import SequenceMatcher
from pathlib import Path
from typing import Any

from pydantic import BaseModel, JsonValue
from pydantic_core import to_jsonable_python

from .._forms.stable import has_iterator, with_sorted_sets
from .._forms.validation import check_json_cost
from .._storage.records import SORTED_DIGEST
from .._text import clean_line, first_line, reveal_misleading, revealed_size, short_repr, truncate, type_of
from ..show import Audio, Diff, Figure, File, Image, Json, Markdown, Pdf, Table, Text, Video
from .attachments import (
    BINARY,
    PDF,
    PREVIEW_BYTES,
    SVG,
    TEXT,
    CannotShow,
    Draft,
    Source,
    Workspace,
    is_a,
    is_file,
    is_source,
    is_upload,
    preview_json,
    rows_that_fit,
    source_of,
)
from .images import figure, picture
from .tables import MAX_ROWS, table

logger = logging.getLogger("flyteplugins.hitl")

_FREE_INDENTS = 1_000_000
_MAX_AVERAGE_DEPTH = 10

# Files and text

_FILE_KINDS = {
    Audio: ("audio", "a recording that browsers play. Pass an MP3, Ogg, WAV, FLAC, AAC or M4A file"),
    Video: ("video", "a video that browsers play. Pass an MP4, WebM or Ogg file"),
    Pdf: ("pdf", "a PDF. Check the file"),
}
"""The kind of each, which is part of its media types, and what to say about a file of another type."""


def file(shown: Audio | Video | Pdf | File, workspace: Workspace) -> Draft:
    source = source_of(shown.content, workspace)
    kind, media_type = "file", BINARY
    if not isinstance(shown, File):
        kind, expected = _FILE_KINDS[type(shown)]
        media_type = source.media_type
        if kind == "audio":
            media_type = media_type.replace("video/", "audio/")  # WebM, MP4 and Ogg may contain only sound.
        if kind not in media_type:
            raise CannotShow(f"it is not {expected}, or show it with `hitl.show.File`.")
    return Draft(kind=kind, files=(workspace.name_file(replace(source, media_type=media_type), shown.name),))


_TEXT_KINDS = {Text: ("text", ".txt", 100_000), Markdown: ("markdown", ".md", 50_000)}
"""The kind and suffix of each, and how many bytes a page shows. Markdown is rendered each time the page opens."""


def text(shown: Text | Markdown, workspace: Workspace) -> Draft:
    kind, suffix, limit = _TEXT_KINDS[type(shown)]
    if isinstance(shown.text, str):
        source = _text_source(shown.text)
    elif is_source(shown.text):
        source = source_of(shown.text, workspace)
    else:
        raise CannotShow(f"it is {type_of(shown.text)}, not text. Pass text, or the path of a file.")
    preview = source.head(limit + 1) or b"(empty)"
    if revealed_size(preview.decode(errors="replace")) > PREVIEW_BYTES:
        limit = PREVIEW_BYTES // 8  # One byte can become eight, as in `<U+000C>`.
    details: dict[str, JsonValue] = {"is_cut": len(preview) > limit}
    if len(preview) > limit:
        preview = _whole_lines(preview[:limit])
        details["shown_bytes"] = len(preview)
    # Invalid UTF-8 is only replaced in the preview. A byte order mark is normal in a file, but not in a string.
    content = preview.decode("utf-8" if isinstance(shown.text, str) and kind == "text" else "utf-8-sig", "replace")
    return Draft(
        kind=kind,
        files=(workspace.name_file(replace(source, media_type=TEXT), shown.name, suffix),),
        preview=reveal_misleading(content).encode(),
        details=details,
    )


def _text_source(content: str) -> Source:
    # Half of a surrogate pair may come from a file name, or from a text that was cut off.
    return Source(content=content.encode(errors="backslashreplace"), media_type=TEXT)


def _whole_lines(head: bytes) -> bytes:
    """Drops the incomplete last line, or the incomplete last character if there is only one line."""
    end = head.rfind(b"\n") + 1
    return head[:end] if end else head[: codecs.utf_8_decode(head, "replace", False)[1]]


# JSON

MAX_JSON_BYTES = 8 * 1024 * 1024
MAX_JSON_VALUES = 1_500_000
MAX_NODES = 2_000
MAX_DEPTH = 24
_MAX_STRING = 2_000


def tree(shown: Json, workspace: Workspace) -> Draft:
    value, source = _json_source(shown.value, workspace)
    preview = _TreePreview()
    nodes = preview.node(value, 0)
    details: dict[str, JsonValue] = {"is_cut": preview.is_cut}
    if not is_file(shown.value):
        details[SORTED_DIGEST] = hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()
    return Draft(
        kind="json",
        files=(workspace.name_file(replace(source, media_type="application/json"), shown.name),),
        preview=preview_json(nodes),
        details=details,
    )


def _json_source(value: Any, workspace: Workspace) -> tuple[JsonValue, Source]:
    if not is_file(value):
        plain = _as_json(value)
        return plain, _json_text(plain)
    source = source_of(value, workspace)
    if source.size > MAX_JSON_BYTES:
        raise CannotShow(
            f"its file has {source.size:,} bytes. The limit for a tree is {MAX_JSON_BYTES:,}. Show it with "
            "`hitl.show.File`."
        )
    try:
        encoded = source.head(MAX_JSON_BYTES)
        content = encoded.decode(json.detect_encoding(encoded))
        check_json_cost(content, MAX_JSON_VALUES)
        return json.loads(content, parse_constant=str), source
    except (ValueError, RecursionError) as error:
        raise CannotShow(f"its file is not valid JSON: {error}. Show it with `hitl.show.Text`.") from None


def _json_text(content: JsonValue, *, sort_keys: bool = False) -> Source:
    indent = 2 if _can_indent(content) else None
    return _text_source(json.dumps(content, indent=indent, ensure_ascii=False, sort_keys=sort_keys) + "\n")


def _can_indent(content: JsonValue) -> bool:
    """Whether to indent. Indenting large, deep JSON can make it 100 times as long."""
    level, depth, values, indents = [content], 0, 0, 0
    while level:
        depth, values, indents = depth + 1, values + len(level), indents + depth * len(level)
        containers = (
            each.values() if isinstance(each, dict) else each for each in level if isinstance(each, (dict, list))
        )
        level = [part for each in containers for part in each]
    return indents <= max(_FREE_INDENTS, _MAX_AVERAGE_DEPTH * values)


def _as_json(value: Any) -> JsonValue:
    try:
        plain = to_jsonable_python(with_sorted_sets(value), bytes_mode="base64", fallback=_from_numpy)
        # `parse_constant` turns NaN and infinity, which JSON doesn't have, into text.
        content: JsonValue = json.loads(json.dumps(plain), parse_constant=str)
    except Exception as error:  # Serializers of the author's models may raise anything.
        raise CannotShow(
            f"it can't be written as JSON: {first_line(error)}. Pass plain values, dataclasses or pydantic models, "
            "without circular references."
        ) from None
    if has_iterator(value):
        raise CannotShow("it contains an iterator, which can only be read once. Pass a list instead.")
    return content


def _from_numpy(value: Any) -> Any:
    if hasattr(value, "tolist"):
        return with_sorted_sets(value.tolist())
    raise TypeError(f"{type_of(value)} is not JSON")


class _TreePreview:
    """Builds the nodes that a page shows, and leaves out what is too much for it."""

    def __init__(self) -> None:
        self.is_cut = False
        self._nodes_left = MAX_NODES
        self._bytes_left = PREVIEW_BYTES // 2

    def node(self, value: JsonValue, depth: int) -> dict[str, Any]:
        if isinstance(value, dict):
            return self._branch("object", list(value.items()), depth)
        if isinstance(value, list):
            return self._branch("array", [(None, item) for item in value], depth)
        if isinstance(value, str):
            self.is_cut |= len(value) > _MAX_STRING
            self._bytes_left -= len(preview_json(value[:_MAX_STRING]))
            return {"type": "string", "text": value[:_MAX_STRING], "left_out": max(0, len(value) - _MAX_STRING)}
        written = json.dumps(value)
        self._bytes_left -= len(written)
        return {"type": "null" if value is None else type(value).__name__, "text": written}

    def _branch(self, kind: str, items: list[tuple[str | None, JsonValue]], depth: int) -> dict[str, Any]:
        shown: list[Any] = []
        for key, item in items:
            if depth >= MAX_DEPTH or self._nodes_left <= 0 or self._bytes_left <= 0:
                self.is_cut = True
                break
            self._nodes_left -= 1
            label = key and truncate(key, _MAX_STRING)
            self.is_cut |= label != key
            self._bytes_left -= len(preview_json(label)) if label else 0
            shown.append([label, self.node(item, depth + 1)])
        return {"type": kind, "count": len(items), "items": shown}


# Diffs

MAX_DIFF_LINES = 5_000
"""Lines per side. The time to compare them grows with their product."""

MAX_DIFF_BYTES = 2 * 1024 * 1024
MAX_DIFF_ROWS = 1_000
_CONTEXT_LINES = 3
_MAX_MARKED = 500
"""Changed words are only marked in lines up to this length."""
_MANY_WORD_PAIRS = 500
_MAX_WORD_PAIRS = 10_000  # Pairs of equal words in two lines. With more, comparing them can take a second.
_MAX_LINE_PAIRS = 50_000  # The same for lines. With more, the comparison ignores the most common ones.
_MASK = '"**********"'  # How pydantic writes every secret.
_MAX_LINE = 2_000
_WORDS = re.compile(r"\w+|\s+|[^\w\s]")

Segment = list[Any]
"""A part of a line: its text, and whether it changed."""


def diff(shown: Diff, workspace: Workspace) -> Draft:
    is_text = all(isinstance(value, str) or is_file(value) for value in (shown.before, shown.after))
    files = []
    for side, value in (("before", shown.before), ("after", shown.after)):
        try:
            # Sort the keys of JSON, so that a different order is not a change.
            source = _lines_source(value, workspace) if is_text else _json_text(_as_json(value), sort_keys=True)
        except CannotShow as error:
            raise CannotShow(f"`{side}`: {error}") from None
        name = Path(workspace.name_file(source, shown.name, ".txt" if is_text else ".json").file_name)
        files.append(replace(source, media_type=TEXT, file_name=f"{name.stem}.{side}{name.suffix}"))
    before, after = (file.head(MAX_DIFF_BYTES + 1) for file in files)
    old, new = (_visible_lines(side, allows_crlf=b"\r\n" in before) for side in (before, after))
    is_too_long = max(len(old), len(new)) > MAX_DIFF_LINES or max(len(before), len(after)) > MAX_DIFF_BYTES
    rows = [] if is_too_long else list(_diff_rows(old, new))
    shown_rows = rows_that_fit(rows[:MAX_DIFF_ROWS])
    has_secrets = not is_text and any(_MASK in line for line in (*old, *new))
    return Draft(
        kind="diff",
        files=tuple(files),
        preview=preview_json(shown_rows),
        details={
            "removed": sum(row["kind"] in ("removed", "changed") for row in rows),
            "added": sum(row["kind"] in ("added", "changed") for row in rows),
            "is_same": not rows and not is_too_long,
            "is_too_long": is_too_long,
            "is_cut": len(shown_rows) < len(rows) or any(len(line) > _MAX_LINE for line in {*old} ^ {*new}),
            **({"has_secrets": True} if has_secrets else {}),
        },
    )


def _visible_lines(content: bytes, *, allows_crlf: bool) -> list[str]:
    """Splits text as shells and databases do. Otherwise, a line could seem to follow a comment that it's part of."""
    decoded = (content.replace(b"\r\n", b"\n") if allows_crlf else content).decode(errors="backslashreplace")
    return [reveal_misleading(line) for line in decoded.removesuffix("\n").split("\n")] if content else []


def _lines_source(value: Any, workspace: Workspace) -> Source:
    if isinstance(value, str):
        return _text_source(value)
    source = source_of(value, workspace)
    if source.size and source.media_type not in (TEXT, SVG) and not is_upload(value):
        raise CannotShow(f"{value} is {source.media_type}, not text. Pass text files.")
    return source


def _diff_rows(old: Sequence[str], new: Sequence[str]) -> Iterator[dict[str, Any]]:
    end = 0
    is_costly = len(old) + len(new) > 2_000 or _equal_pairs(old, new) > _MAX_LINE_PAIRS
    matcher = SequenceMatcher(None, old, new, autojunk=is_costly)
    for group in matcher.get_grouped_opcodes(_CONTEXT_LINES):
        start = group[0][1]
        if start > end:
            yield {"kind": "gap", "lines": start - end}
        for kind, first, last, new_first, new_last in group:
            yield from _block(kind, old[first:last], new[new_first:new_last], first, new_first)
        end = group[-1][2]
    if 0 < end < len(old):
        yield {"kind": "gap", "lines": len(old) - end}


def _equal_pairs(old: Sequence[str], new: Sequence[str]) -> int:
    counts = Counter(new)
    return sum(counts[each] for each in old)


def _block(kind: str, old: Sequence[str], new: Sequence[str], first: int, new_first: int) -> Iterator[dict[str, Any]]:
    for number in range(max(len(old), len(new))):
        left = [first + number + 1, [[truncate(old[number], _MAX_LINE), False]]] if number < len(old) else None
        right = [new_first + number + 1, [[truncate(new[number], _MAX_LINE), False]]] if number < len(new) else None
        if kind == "equal":
            yield {"kind": "same", "before": left, "after": right}
        elif left is not None and right is not None:
            left[1], right[1] = _mark_changes(old[number], new[number]) or (left[1], right[1])
            yield {"kind": "changed", "before": left, "after": right}
        else:
            yield {"kind": "removed" if right is None else "added", "before": left, "after": right}


def _mark_changes(old: str, new: str) -> tuple[list[Segment], list[Segment]] | None:
    """Splits both lines into segments and marks what changed, unless they are long or have little in common."""
    if max(len(old), len(new)) > _MAX_MARKED:
        return None
    words, new_words = _WORDS.findall(old), _WORDS.findall(new)
    pairs = _equal_pairs(words, new_words)
    # Matching only separators is slow, such as the commas of two rows whose numbers all differ.
    is_junk = (lambda word: not word[0].isalnum()) if pairs > _MANY_WORD_PAIRS else None
    matcher = SequenceMatcher(is_junk, words, new_words, autojunk=False)
    if pairs > _MAX_WORD_PAIRS or matcher.ratio() < 0.4:
        return None
    steps = matcher.get_opcodes()
    left = [["".join(words[start:end]), kind != "equal"] for kind, start, end, _, _ in steps if start < end]
    right = [["".join(new_words[start:end]), kind != "equal"] for kind, _, _, start, end in steps if start < end]
    return left, right


# Choosing a converter

CONVERTERS: dict[type[Any], Callable[[Any, Workspace], Draft]] = {
    Image: picture,
    Figure: figure,
    Table: table,
    Json: tree,
    Diff: diff,
    Markdown: text,
    Text: text,
    Audio: file,
    Video: file,
    Pdf: file,
    File: file,
}


def to_draft(shown: Any, workspace: Workspace, *, is_guess: bool = False) -> Draft:
    """Converts an instance of one of the classes in `hitl.show`, or raises `CannotShow`.

    Args:
        is_guess: Whether `to_show_object` chose the class.
    """
    # Outside of the `try`, because this is the author's mistake, not the file's.
    if isinstance(shown, Table) and (type(shown.rows) is not int or not 1 <= shown.rows <= MAX_ROWS):
        raise CannotShow(f"`rows={short_repr(shown.rows)}` is not a number of rows. Pass one from 1 to {MAX_ROWS:,}.")
    try:
        return CONVERTERS[type(shown)](shown, workspace)
    except CannotShow as error:
        content = getattr(shown, fields(shown)[0].name)  # Each class has its own name for it.
        # People may upload anything, and an error would fail every retry of the task.
        if isinstance(shown, Diff) or not (is_a(content, "flyte", "File") or (is_guess and is_source(content))):
            raise
        draft = file(File(content, title=shown.title, name=shown.name), workspace)
        logger.warning("A file in `show` is only offered as a download, because %s", clean_line(str(error)))
        return draft


def to_show_object(value: Any, workspace: Workspace) -> Any:
    """Wraps a plain object in the class of `hitl.show` that fits, or raises `CannotShow`."""
    if type(value) in CONVERTERS:
        return value
    if isinstance(value, str):
        return Markdown(value)
    if is_a(value, "pandas", "DataFrame", "Series") or is_a(value, "polars", "DataFrame", "LazyFrame"):
        return Table(value)
    if is_a(value, "matplotlib", "Figure") or is_a(value, "plotly", "BaseFigure"):
        return Figure(value)
    if is_a(value, "PIL", "Image") or is_a(value, "numpy", "ndarray"):
        return Image(value)
    if is_source(value):
        return _class_for_source(value, workspace)(value)
    if isinstance(value, (dict, list, tuple, BaseModel)) or (is_dataclass(value) and not isinstance(value, type)):
        return Json(value)
    raise CannotShow(
        f"{type_of(value)} can't be shown. Pass a data frame from pandas or polars, an image (a path, bytes, Pillow "
        "or numpy), a matplotlib or plotly figure, a path or bytes of any file, a flyte.io.File, a dict or a list, a "
        "pydantic model, a dataclass, text in Markdown, or one of the classes in `hitl.show`."
    )


def _class_for_source(value: Any, workspace: Workspace) -> type[Any]:
    """Chooses by content, unless the name says how the workflow will read the file."""
    source = source_of(value, workspace)
    if source.suffix in (".csv", ".tsv") and source.size:
        return Text if source.suffix == ".tsv" and is_upload(value) else Table
    is_markdown = source.media_type == TEXT and source.suffix in (".md", ".markdown")
    if (source.media_type == SVG or is_markdown) and is_upload(value):
        return Text  # Both formats can hide parts of a file from the person who checks it.
    if source.media_type == SVG and source.suffix not in (".svg", ""):
        return Text  # Source code may have an image in it.
    for prefix, kind in (("image/", Image), ("audio/", Audio), ("video/", Video), (PDF, Pdf)):
        if source.media_type.startswith(prefix):
            return kind
    if source.media_type != TEXT or not source.size or not source.file_name:
        return File
    if source.suffix == ".json" and source.size <= MAX_JSON_BYTES:
        return Json
    return Markdown if is_markdown else Text
