"""Fields for files. Files are uploaded separately, and the answer contains the upload's ID."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

from pydantic import JsonValue

from .._core.types import KIND, MAX_BYTES, MEDIA_TYPES, Upload
from .containers import OneFieldType, as_json, members_of
from .field_type import FieldContext, FieldType, FormattedValue, FormEntries, FormField, Pair
from .scalars import sentence
from .validation import InvalidValue, Node, describe, format_path, join_words

UPLOAD_ID = re.compile(r"[a-z2-7]{26}")

_MAX_ID_CHARACTERS = 30
_UNITS = ("bytes", "kB", "MB", "GB", "TB")


@dataclass(frozen=True, kw_only=True)
class FileField(FormField):
    """A field for one or more files."""

    limits: Upload = field(default_factory=Upload)
    uploads: tuple[str, ...] = ()
    takes_several: bool = False

    def has_button(self, verb: str, row: str) -> bool:
        return verb == "remove" and row in self.uploads

    def has_own_button(self) -> bool:
        return bool(self.uploads)


class FileType(FieldType):
    """A file, as the ID of its upload."""

    name = "file"

    def parse_form(self, entries: FormEntries, name: str) -> JsonValue:
        uploads = entries.rows(name)
        if not uploads:
            raise InvalidValue("Choose a file.")
        return self.parse_json(uploads[-1])  # A new upload replaces earlier ones.

    def parse_json(self, value: object) -> JsonValue:
        content = as_json(value)
        upload_id = content.get("upload") if isinstance(content, dict) else content
        if isinstance(content, dict) and "upload" not in content and "path" in content:
            raise InvalidValue("A file can't be set in advance. The person who answers uploads it.")
        if not isinstance(upload_id, str) or not UPLOAD_ID.fullmatch(upload_id):
            raise InvalidValue(
                f"{describe(upload_id)} is not an upload ID. Upload the file first, then send the ID you get back."
            )
        return {"upload": upload_id}

    def entries(self, value: JsonValue, name: str) -> Iterator[Pair]:
        if "upload" in members_of(value):
            yield name, str(members_of(value)["upload"])

    def field(self, context: FieldContext) -> FormField:
        return self.build_field(context, FileField, uploads=_uploads(context)[-1:], **_limits_and_hint(self.node))

    def format(self, value: JsonValue) -> FormattedValue:
        content = members_of(value)
        size = content.get("size")
        about = f" ({format_size(size)})" if isinstance(size, int) else ""
        return FormattedValue(text=f"{content.get('name', 'an uploaded file')}{about}")

    def default_example(self) -> JsonValue:
        return {"upload": "a" * 26}


class FilesType(OneFieldType):
    """Any number of files in one field."""

    name = "files"

    @classmethod
    def matches(cls, node: Node) -> bool:
        return super().matches(node) and node.child(node["items"]).get(KIND) == FileType.name

    def field(self, context: FieldContext) -> FormField:
        path, uploads = format_path(context.path), _uploads(context)
        # The files have no fields of their own, so their errors are shown here.
        # Loop over the errors, not the files: there may be thousands of files under a very long key.
        prefix = f"{path}."
        below = {key.removeprefix(prefix): each for key, each in context.errors.items() if key.startswith(prefix)}
        errors = context.errors.get(path, ()) + tuple(
            f"{number + 1}: {reason}" for number in range(len(uploads)) for reason in below.get(str(number), ())
        )
        is_required = self.node.min_count > 0
        limits = _limits_and_hint(self.item.node)
        return self.build_field(
            context, FileField, is_required=is_required, uploads=uploads, takes_several=True, errors=errors, **limits
        )


def _uploads(context: FieldContext) -> tuple[str, ...]:
    # Invalid IDs stay, so that people can remove them, and the errors have the right numbers.
    return tuple(each[:_MAX_ID_CHARACTERS] for each in context.entries.rows(context.name))


def _limits_and_hint(node: Node) -> dict[str, object]:
    limits = Upload(max_bytes=node.get(MAX_BYTES), media_types=tuple(node.get(MEDIA_TYPES, ())))
    size = "" if limits.max_bytes is None else f"at most {format_size(limits.max_bytes)}"
    return {"limits": limits, "hint": sentence(format_media_types(limits), size)}


def format_media_types(limits: Upload) -> str:
    """The allowed types, such as `PDF, any image`. Empty if every type is allowed."""
    names = []
    for media_type in limits.media_types:
        family, _, kind = media_type.partition("/")
        has_short_name = kind.isalnum() and len(kind) <= 4
        names.append(f"any {family}" if kind == "*" else kind.upper() if has_short_name else media_type)
    return join_words(names)


def format_size(size: int) -> str:
    """A number of bytes for people, such as `3.2 MB`."""
    if size < 1000:
        return f"{size} byte" if size == 1 else f"{size} bytes"
    amount, unit = float(size), 0
    while amount >= 999.95 and unit < len(_UNITS) - 1:
        amount, unit = amount / 1000, unit + 1
    return f"{amount:.1f}".removesuffix(".0") + f" {_UNITS[unit]}"
