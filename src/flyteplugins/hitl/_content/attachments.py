"""Content shown next to a question: where it comes from and what is stored."""

from __future__ import annotations

import codecs
import io
import json
import os
import re
import shutil
import stat
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, BinaryIO, TypeVar

import flyte.storage
from pydantic import JsonValue

from .._forms.files import UPLOAD_ID
from .._storage.objects import (
    folder_at,
    is_disk_down,
    is_disk_full,
    panics_as_errors,
    seconds_to_retry,
    without_secrets,
)
from .._text import type_of
from ..errors import StoreUnavailable

T = TypeVar("T")

HEAD_BYTES = 4096
"""How much of the beginning is read to detect the media type."""

_MISSING_SECONDS = 5.0
"""How long to look for a remote file. At the start and the end of an outage, it may seem to be missing."""

_REQUEST_SECONDS = 30
"""The timeout for reading up to 4 MiB of a file in a bucket."""

PDF = "application/pdf"
SVG = "image/svg+xml"
BINARY = "application/octet-stream"
TEXT = "text/plain"
CSV = "text/csv"

_SIGNATURES = {
    b"\x89PNG\r\n\x1a\n": "image/png",
    b"\xff\xd8\xff": "image/jpeg",
    b"GIF87a": "image/gif",
    b"GIF89a": "image/gif",
    b"%PDF-": PDF,
    b"fLaC": "audio/flac",
    b"\x1aE\xdf\xa3": "video/webm",
    **dict.fromkeys((b"ID3", b"\xff\xfb", b"\xff\xf3", b"\xff\xf2"), "audio/mpeg"),
    **dict.fromkeys((b"\xff\xf1", b"\xff\xf9"), "audio/aac"),
}
_RIFF_TYPES = {b"WEBP": "image/webp", b"WAVE": "audio/wav"}
_SVG_ELEMENT = re.compile(rb"<(?:[A-Za-z][\w.-]*:)?svg[\s>]")
_CONTROLS = frozenset(range(32)) - frozenset(b"\t\n\f\r\x1b")

_SUFFIXES = {
    TEXT: ".txt",
    SVG: ".svg",
    BINARY: "",
    "image/jpeg": ".jpg",
    "audio/mpeg": ".mp3",
    "audio/mp4": ".m4a",
    "audio/webm": ".weba",
    "video/ogg": ".ogv",
}
"""The suffixes that differ from the end of the media type."""


class CannotShow(Exception):
    """An object can't be shown. The message says why and how to fix it, but not which object."""


@dataclass(frozen=True, kw_only=True)
class Source:
    """A file to show.

    Attributes:
        file_name: The name for downloads. May be empty at first.
    """

    content: Path | bytes
    media_type: str
    file_name: str = ""

    @property
    def size(self) -> int:
        return len(self.content) if isinstance(self.content, bytes) else self.content.stat().st_size

    @property
    def suffix(self) -> str:
        """The suffix of the name in lower case, such as `.csv`."""
        return Path(self.file_name).suffix.lower()

    def open(self) -> BinaryIO:
        return io.BytesIO(self.content) if isinstance(self.content, bytes) else self.content.open("rb")

    def head(self, count: int) -> bytes:
        with self.open() as file:
            return file.read(count)


@dataclass(frozen=True, kw_only=True)
class Draft:
    """An attachment before it is stored.

    Attributes:
        files: The files to download.
        preview: What the page shows, unless it shows the file itself.
    """

    kind: str
    files: tuple[Source, ...]
    preview: bytes | None = None
    details: dict[str, JsonValue] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Workspace:
    """Where one object is converted.

    Attributes:
        get_folder: Returns a temporary folder for large files. The first call creates it.
        stem: The file name without its suffix, for objects without a name.
    """

    get_folder: Callable[[], Path]
    stem: str

    def name_file(self, source: Source, name: str, suffix: str = "") -> Source:
        """Gives a file the author's name for downloads. If there is none, it keeps its own or gets the stem."""
        # `File.new_remote()` picks a random name, which would make it a new question after each restart.
        if not name and source.file_name and not re.fullmatch("[0-9a-f]{32}", source.file_name):
            return source
        chosen = name or self.stem
        if "." not in chosen.strip("."):
            usual = _SUFFIXES.get(source.media_type, "." + source.media_type.rpartition("/")[2])
            chosen += suffix or usual or source.suffix
        return replace(source, file_name=chosen)


def is_a(value: object, package: str, *names: str) -> bool:
    """Whether an object is an instance of a package's class, without importing the package."""
    return any(kind.__name__ in names and kind.__module__.partition(".")[0] == package for kind in type(value).__mro__)


def media_type_of(head: bytes) -> str:
    """Detects the media type from the first `HEAD_BYTES` of a file."""
    known = next((media_type for signature, media_type in _SIGNATURES.items() if head.startswith(signature)), None)
    return known or _container_type(head) or _text_type(head)


def _container_type(head: bytes) -> str | None:
    if head[:4] == b"RIFF":
        return _RIFF_TYPES.get(head[8:12])
    if head[4:8] == b"ftyp":
        brands = {head[start : start + 4] for start in (8, *range(16, min(int.from_bytes(head[:4], "big"), 64), 4))}
        if brands & {b"avif", b"avis"}:
            return "image/avif"
        return "audio/mp4" if head[8:12] in (b"M4A ", b"M4B ") else "video/mp4"
    if head[:4] == b"OggS":
        return "video/ogg" if b"\x80theora" in head[:128] else "audio/ogg"
    if head[:2] == b"BM" and head[6:10] == b"\0\0\0\0":
        return "image/bmp"
    return None


def _text_type(head: bytes) -> str:
    text = head.removeprefix(b"\xef\xbb\xbf")
    try:
        # A full head may end in the middle of a character.
        codecs.getincrementaldecoder("utf-8")().decode(text, final=len(head) < HEAD_BYTES)
    except UnicodeDecodeError:
        return BINARY
    if _CONTROLS & set(text):
        return BINARY
    start = text.lstrip()[:5].lower()
    is_svg = start.startswith((b"<?xml", b"<!doc", b"<!--", b"<svg")) and _SVG_ELEMENT.search(text)
    return SVG if is_svg and b"<html" not in text.lower() else TEXT


def is_source(value: object) -> bool:
    return isinstance(value, (bytes, bytearray, memoryview)) or is_file(value)


def is_file(value: object) -> bool:
    return isinstance(value, os.PathLike) or is_a(value, "flyte", "File")


def is_upload(value: Any) -> bool:
    return is_a(value, "flyte", "File") and bool(re.search(rf"/uploads/[^/]+/{UPLOAD_ID.pattern}$", value.path))


def source_of(value: Any, workspace: Workspace) -> Source:
    """Opens bytes, a path or a `flyte.io.File`, or raises `CannotShow`."""
    if is_a(value, "flyte", "File"):
        path = folder_at(value.path) or _download(value, workspace)
        # By default, Flyte names a file after the end of its URL, which may be a signature.
        url = without_secrets(value.path) if value.path.startswith(("http://", "https://")) else value.path
        is_named = value.name and not value.path.endswith(f"/{value.name}")
        return _open_path(path, value.name if is_named else url.rstrip("/").rpartition("/")[2])
    if isinstance(value, (bytes, bytearray, memoryview)):
        content = bytes(value)
        return Source(content=content, media_type=media_type_of(content[:HEAD_BYTES]))
    if isinstance(value, os.PathLike):
        return _open_path(Path(os.fsdecode(value)))
    raise CannotShow(
        f"it is {type_of(value)}, which has no bytes. Pass a path (`pathlib.Path`), bytes, or a flyte.io.File."
    )


def _open_path(path: Path, file_name: str = "") -> Source:
    try:
        mode = path.stat().st_mode
        if stat.S_ISDIR(mode):
            raise CannotShow(f"{path} is a folder. Pass the files in it, or pack it into one.")
        if not stat.S_ISREG(mode):  # Reading a pipe or a device might never end.
            raise CannotShow(f"{path} is a pipe or a device, not a file. Write its content to a file first.")
        with path.open("rb") as file:
            head = file.read(HEAD_BYTES)
    except (OSError, ValueError) as error:
        if is_disk_down(error):
            raise
        reason = getattr(error, "strerror", None) or error
        raise CannotShow(
            f"{path} can't be read: {reason}. Check the path, and that this process may read it."
        ) from None
    return Source(content=path, media_type=media_type_of(head), file_name=_clean(file_name or path.name))


def _open_remote(value: Any) -> Any:
    """Opens a Flyte file. Flyte's own client waits 27 hours for a bucket, and stays connected to a bad server."""
    scheme = value.path.partition("://")[0]
    if scheme not in ("s3", "gs", "abfs", "abfss"):
        return value.open_sync("rb")
    options = flyte.storage.get_configured_fsspec_kwargs(scheme).get("client_options", {})
    options = {**options, "timeout": f"{_REQUEST_SECONDS}s"}
    files = flyte.storage.get_underlying_filesystem(scheme, client_options=options, skip_instance_cache=True)
    return files.open(value.path, "rb")


def _download(value: Any, workspace: Workspace) -> Path:
    """Downloads a file once, although it is opened to detect its type and again to convert it."""
    copy = workspace.get_folder() / f"copy-{id(value)}"
    if copy.exists():
        return copy
    try:
        # Open the copy first. A cancellation deletes its folder, and another user could then recreate it.
        with panics_as_errors(), copy.open("wb") as local, _open_remote(value) as remote:
            shutil.copyfileobj(remote, local, 4 * 1024 * 1024)
    except Exception as error:  # Each storage library raises its own errors.
        with suppress(OSError):  # Otherwise, the next call would treat the partial file as complete.
            copy.unlink()
        if is_disk_full(error):
            raise
        if not isinstance(error, (ImportError, ValueError)):  # A retry doesn't fix a missing library or a bad URL.
            raise StoreUnavailable(
                f"The file {without_secrets(value.path)} can't be downloaded ({type(error).__name__}). Check that it "
                "exists, that its server is up, and that this process may read it.",
                _MISSING_SECONDS if isinstance(error, FileNotFoundError) else seconds_to_retry(error),
            ) from None
        reason = f"the file {value.path} can't be read: {error}. Check its URL, and that its library is installed."
        raise CannotShow(reason.replace(value.path, without_secrets(value.path))) from None
    return copy


def _clean(name: str) -> str:
    """Makes a file name that is valid on every system."""
    kept = "".join("_" if char in '/\\<>:"|?*' or not char.isprintable() else char for char in name)
    kept = kept.strip(" .").encode(errors="replace").decode()
    return (kept if len(kept) <= 150 else kept[:140] + kept[-10:]) or "file"  # Keep the suffix.


# Previews

PREVIEW_BYTES = 256 * 1024
"""The most that a page shows of one attachment. More would be slow to draw."""


def preview_json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


def rows_that_fit(rows: Iterable[T], max_bytes: int = PREVIEW_BYTES) -> list[T]:
    kept: list[T] = []
    for row in rows:
        max_bytes -= len(preview_json(row)) + 1
        if max_bytes < 0:
            break
        kept.append(row)
    return kept
