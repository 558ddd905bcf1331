"""Shows attachments on pages, and handles downloads and uploads."""

from __future__ import annotations

import asyncio
import json
import logging
import re
import time
from collections.abc import AsyncIterable, AsyncIterator, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from typing import Annotated, Any
from urllib.parse import quote

from fastapi import APIRouter, Depends, Query
from markupsafe import Markup
from pydantic import BaseModel, Field, JsonValue
from starlette.exceptions import HTTPException
from starlette.requests import HTTPConnection
from starlette.requests import Request as HttpRequest
from starlette.responses import Response as HttpResponse
from starlette.responses import StreamingResponse

from .._content.markdown import render_markdown
from .._core.concurrency import in_thread
from .._events.links import Credentials, derive_key
from .._events.uploads import UNKNOWN_TYPE, check_size, file_field, safe_name
from .._storage.blobs import PART_BYTES, Blobs
from .._storage.records import Attachment, Request, StoredFile
from ..errors import AttachmentNotFound, FieldError, InvalidAnswer, StoreError
from .bodies import declared_length
from .rendering import base_of
from .state import (
    EXIT_STACK,
    HEAD_ONLY,
    Number,
    RequestByTokenOrPath,
    Token,
    files_purpose,
    read_request,
    reserve_disk,
    state_of,
    token_of_key,
    turn,
)

logger = logging.getLogger("flyteplugins.hitl.app")

router = APIRouter()

# Attachments on pages


@dataclass(frozen=True, kw_only=True)
class FileView:
    """A file to download. The address is relative to the page."""

    name: str
    size: int
    address: str


@dataclass(frozen=True, kw_only=True)
class AttachmentView:
    """Something shown with a question. `attachments/{kind}.html` renders it."""

    kind: str
    number: int  # From 1.
    title: str
    has_title: bool  # False if the author gave no title, and `title` only names the kind.
    files: tuple[FileView, ...]
    details: dict[str, JsonValue] = field(default_factory=dict)
    content: Any = None
    problem: str | None = None  # Why there is only a download.

    @property
    def file(self) -> FileView:
        return self.files[0]


_PREVIEW_BYTES = 1024 * 1024  # Four times the size of the previews that this version stores.
_PAGE_SECONDS = 1.5  # Of CPU time, because even short Markdown can be slow to render.
_PAGE_BYTES = 2 * 1024 * 1024  # Rendering more would delay other requests by half a second.
_CELL_BYTES = 20  # Added for each cell, because even an empty one takes time to render.
_READS_AT_ONCE = 8

_TITLES = {
    "image": "Image",
    "table": "Table",
    "json": "Data",
    "diff": "Changes",
    "markdown": "Text",
    "text": "Text",
    "audio": "Audio",
    "video": "Video",
    "pdf": "Document",
    "file": "File",
}

_PARSERS: dict[str, Callable[[bytes], Any]] = {
    "table": json.loads,
    "json": json.loads,
    "diff": json.loads,
    "markdown": lambda content: Markup(render_markdown(content.decode(errors="replace"))),  # noqa: S704
    "text": lambda content: content.decode(errors="replace"),
}


async def load_attachments(connection: HTTPConnection, request: Request, token: str) -> tuple[AttachmentView, ...]:
    """Loads what a page shows of the attachments. If one can't be read, the page says so."""
    blobs, attachments = Blobs(state_of(connection).service.store), request.question.show
    address = f"{base_of(connection)}attachment/{request.request_id}"
    key = derive_key(token, files_purpose(connection))
    views: list[AttachmentView] = []
    bytes_left, seconds_left = _PAGE_BYTES, _PAGE_SECONDS
    for first in range(0, len(attachments), _READS_AT_ONCE):
        some = attachments[first : first + _READS_AT_ONCE]
        # Once the page is full, the rest isn't shown, so there's no need to read it.
        previews = (
            [b""] * len(some) if bytes_left < 0 else await asyncio.gather(*(_preview(blobs, each) for each in some))
        )
        for number, (attachment, preview) in enumerate(zip(some, previews, strict=True), first):
            bytes_left -= len(preview or b"")
            problem = _attachment_problem(attachment, preview, bytes_left)
            content = None
            if attachment.kind in _PARSERS and preview is not None and problem is None:
                content, seconds = await in_thread(_parse, attachment.kind, preview)
                seconds_left -= seconds
                if attachment.kind == "table":
                    bytes_left -= _CELL_BYTES * sum(map(len, content["rows"]))
                bytes_left = bytes_left if seconds_left > 0 else -1
            files = tuple(
                FileView(
                    name=file.file_name,
                    size=file.size,
                    address=f"{address}/{number}?key={key}" + (f"&file={index}" if index else ""),
                )
                for index, file in enumerate(attachment.files)
            )
            views.append(
                AttachmentView(
                    kind=attachment.kind if problem is None else "file",
                    number=number + 1,
                    title=attachment.title or _TITLES.get(attachment.kind, "File"),
                    has_title=bool(attachment.title),
                    files=files,
                    details=attachment.details,
                    content=content,
                    problem=problem,
                )
            )
    return tuple(views)


def _parse(kind: str, preview: bytes) -> tuple[Any, float]:
    """Returns the content of a preview, and the CPU time that it took in seconds."""
    started = time.thread_time()
    return _PARSERS[kind](preview), time.thread_time() - started


async def _preview(blobs: Blobs, attachment: Attachment) -> bytes | None:
    """Reads what the page shows of an attachment. `None` if it has no preview, or if it can't be read."""
    if attachment.preview is None:
        return None
    try:
        return await blobs.read(attachment.preview, _PREVIEW_BYTES)
    except StoreError as error:
        logger.error("Can't read an attachment: %s", error)
        return None


def _attachment_problem(attachment: Attachment, preview: bytes | None, bytes_left: int) -> str | None:
    """Why the page only offers a download, if it does."""
    withheld = attachment.details.get("withheld")
    if attachment.kind not in _TITLES:
        return "This version of the app can’t show it."
    if isinstance(withheld, str):
        return withheld
    if attachment.kind in _PARSERS and preview is None:
        return "It can’t be read right now. Reload the page in a moment."
    return "This page is already too long." if attachment.kind in _PARSERS and bytes_left < 0 else None


# Downloads

INLINE_TYPES = frozenset(
    {
        *("image/png", "image/jpeg", "image/gif", "image/webp", "image/avif", "image/bmp", "image/svg+xml"),
        *("audio/mpeg", "audio/ogg", "audio/wav", "audio/flac", "audio/aac", "audio/mp4", "audio/webm"),
        *("video/mp4", "video/webm", "video/ogg", "application/pdf"),
    }
)
"""The types that a browser may open. All others are downloads."""

# `sandbox` without exceptions forbids scripts, forms and windows, and gives the file a unique origin. The rest lets the
# browser's own viewers for images and videos work.
_SANDBOX = (
    "default-src 'none'; img-src 'self' data:; media-src 'self'; style-src 'unsafe-inline'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'; sandbox"
)
_HEADERS = {
    "Accept-Ranges": "bytes",
    # The content at this address never changes, because the record names it by its hash.
    "Cache-Control": "private, max-age=31536000, immutable",
    "Content-Security-Policy": _SANDBOX,
}


async def _by_token_or_key(
    http_request: HttpRequest,
    request_id: str,
    token: Token = None,
    key: Annotated[
        str | None, Query(description="Accepted instead of `token`. Only gives access to these files.")
    ] = None,
) -> Request:
    if key is not None:
        token = await token_of_key(http_request, request_id, key, files_purpose(http_request))
    return await read_request(http_request, request_id, Credentials(token=token), takes_turn=False)


_RequestByTokenOrKey = Annotated[Request, Depends(_by_token_or_key)]


@router.get(
    "/attachment/{request_id}/{number}",
    summary="Download an attachment of a question",
    response_class=StreamingResponse,
    responses={
        206: {"description": "Partial Content", "content": {UNKNOWN_TYPE: {}}},
        304: {"description": "Not Modified"},
        200: {"description": "OK", "content": {UNKNOWN_TYPE: {}}},
    },
)
async def attachment(
    http_request: HttpRequest,
    request: _RequestByTokenOrKey,
    number: Number,
    file: Annotated[Number, Query(description="The number of the file in the attachment, from 0.")] = 0,
) -> HttpResponse:
    """Sends a file that is shown with a question. Supports `Range`."""
    stored = _stored_file(request, number, file)
    tag = f'"{stored.digest}"'
    headers = {**_HEADERS, "ETag": tag, **_content_headers(stored)}
    if tag in http_request.headers.get("if-none-match", ""):
        return HttpResponse(status_code=304, headers=headers)
    # If the client has part of another version, it needs the whole file.
    is_same_version = http_request.headers.get("if-range", tag) == tag
    part = requested_range(stored.size, http_request.headers.get("range")) if is_same_version else None
    sent = range(stored.size) if part is None else part
    headers["Content-Length"] = str(len(sent))
    if part is not None:
        headers["Content-Range"] = f"bytes {part.start}-{part.stop - 1}/{stored.size}"
    status = 200 if part is None else 206
    chunks = Blobs(state_of(http_request).service.store).stream(stored.digest, sent.start, sent.stop)
    return await _download(http_request, chunks, headers, status, number or 0)


@router.get(
    "/table/{request_id}",
    summary="Download the table that a question asks to edit",
    response_class=StreamingResponse,
    responses={200: {"description": "OK", "content": {"application/json": {}}}},
)
async def table(http_request: HttpRequest, request: _RequestByTokenOrKey) -> HttpResponse:
    """Sends the cells of the table as JSON, for the page's script."""
    stored = request.question.table
    if stored is None:
        raise AttachmentNotFound("This question has no table to edit. Open its form.")
    chunks = Blobs(state_of(http_request).service.store).stream(stored.digest, 0, stored.size)
    headers = {
        **_HEADERS,
        "Content-Length": str(stored.size),
        "Content-Type": stored.media_type,
        "Accept-Ranges": "none",
    }
    return await _download(http_request, chunks, headers)


async def _download(
    connection: HTTPConnection,
    chunks: AsyncIterable[bytes],
    headers: dict[str, str],
    status: int = 200,
    number: int = 0,
) -> HttpResponse:
    """Reads the first chunk while the app can still reply with an error. A page may load several files at once."""
    if connection.scope.get(HEAD_ONLY):
        return HttpResponse(None, status, headers)
    remaining = aiter(chunks)

    async def read() -> bytes:
        # Each read takes a thread, or a connection to the store.
        async with turn(connection, state_of(connection).limits.downloads, number % _READS_AT_ONCE):
            return await anext(remaining, b"")

    async def content(chunk: bytes) -> AsyncIterator[bytes]:
        while chunk:
            yield chunk
            chunk = await read()

    return StreamingResponse(content(await read()), status, headers)


def _stored_file(request: Request, number: int | None, file: int | None) -> StoredFile:
    shown = request.question.show
    if number is None or file is None or number >= len(shown) or file >= len(shown[number].files):
        raise AttachmentNotFound("The question has no attachment with this number. Open its form and use a link there.")
    return shown[number].files[file]


def _content_headers(stored: StoredFile) -> dict[str, str]:
    is_inline = stored.media_type in INLINE_TYPES
    name = stored.file_name
    ascii_name = "".join(char if char.isascii() and char.isprintable() and char not in '"\\%' else "_" for char in name)
    full_name = quote(name.encode(errors="replace"), safe="")
    disposition = "inline" if is_inline else "attachment"
    return {
        "Content-Type": stored.media_type if is_inline else UNKNOWN_TYPE,
        "Content-Disposition": f"{disposition}; filename=\"{ascii_name}\"; filename*=UTF-8''{full_name}",
    }


def requested_range(size: int, header: str | None) -> range | None:
    """Parses a `Range` header. Returns `None` for the whole file, which is also the reply to an invalid header."""
    found = re.fullmatch(r"bytes=\s*([0-9]{0,19})-([0-9]{0,19})\s*", header or "")
    if found is None or found.groups() == ("", ""):
        return None
    first, last = found.groups()
    if not first:
        part = range(max(0, size - int(last)), size)
    elif last and int(last) < int(first):
        return None
    else:
        part = range(int(first), min(int(last) + 1 if last else size, size))
    if not part:
        raise HTTPException(416, headers={"Content-Range": f"bytes */{size}"})
    return part


# Uploads


class UploadedFile(BaseModel):
    """An uploaded file."""

    upload: str = Field(description="The ID to answer with.")
    name: str
    media_type: str
    size: int = Field(description="In bytes.")
    sha256: str


@router.post(
    "/upload/{request_id}",
    summary="Upload a file to answer with",
    status_code=201,
    openapi_extra={"requestBody": {"required": True, "content": {UNKNOWN_TYPE: {"schema": {"format": "binary"}}}}},
)
async def upload(
    http_request: HttpRequest,
    request: RequestByTokenOrPath,
    field: Annotated[
        str, Query(description="The field that the file is for, such as `value.scan`. Its limits apply.")
    ] = "value",
    name: Annotated[str, Query(description="The file's name, for people to read. Never used as a path.")] = "",
) -> UploadedFile:
    """Stores a file and returns its ID. The question stays open until you answer with that ID."""
    state = state_of(http_request)
    # If the question is closed, the error contains its answer, which may be long. Then the turn lasts until the reply.
    check = await http_request.scope[EXIT_STACK].enter_async_context(AsyncExitStack())
    await check.enter_async_context(turn(http_request, state.limits.reads))
    await state.service.check_open(request)
    found = await in_thread(file_field, request.question, field)
    await check.aclose()
    if found is None:
        reason = "The question has no such field for a file. Send `value`, or a name such as `value.scan`."
        raise InvalidAnswer(FieldError(field="field", reason=reason))
    limits = found.limits.capped(state.settings.max_upload_bytes)
    check_size(declared_length(http_request), safe_name(name), limits)

    async def chunks() -> AsyncIterator[bytes]:
        size = 0
        async for chunk in http_request.stream():
            if size < PART_BYTES:  # Only one part at a time waits on disk.
                size += len(chunk)
                await reserve_disk(http_request, size)
            yield chunk

    media_type = http_request.headers.get("content-type", "")
    record = await state.service.uploads.receive(request.request_id, limits, chunks(), name=name, media_type=media_type)
    return UploadedFile(upload=record.upload_id, **record.model_dump(include={"name", "media_type", "size", "sha256"}))


@router.get(
    "/upload/{request_id}/{upload_id}",
    summary="Download an uploaded file",
    response_class=StreamingResponse,
    responses={200: {"content": {UNKNOWN_TYPE: {"schema": {"type": "string", "format": "binary"}}}}},
)
async def download(http_request: HttpRequest, request: RequestByTokenOrPath, upload_id: str) -> HttpResponse:
    """Sends an uploaded file as a download, so that no browser opens or runs it."""
    uploads = state_of(http_request).service.uploads
    async with turn(http_request, state_of(http_request).limits.downloads):
        record = await uploads.read(request.request_id, upload_id)
    headers = {
        "Content-Disposition": f"attachment; filename*=UTF-8''{quote(record.name, safe='')}",
        "Content-Length": str(record.size),
        "Content-Security-Policy": "default-src 'none'; sandbox",
        "Content-Type": UNKNOWN_TYPE,
    }
    return await _download(http_request, uploads.content(record), headers)
