"""Files and tables in answers."""

from __future__ import annotations

import hashlib
import mimetypes
import re
import secrets
import unicodedata
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, aclosing, nullcontext
from dataclasses import replace
from itertools import islice
from tempfile import SpooledTemporaryFile
from typing import Any

from pydantic import JsonValue

from .._core.concurrency import Slots, gather_limited, in_thread
from .._core.types import Change, Upload
from .._forms.files import UPLOAD_ID, FileField, format_media_types, format_size
from .._forms.form import Form
from .._forms.frames import FrameChanges, FrameTable, parse_changes, read_changes
from .._forms.validation import MAX_PROBLEMS, ROOT, InvalidValue, count_parts
from .._storage.blobs import PART_BYTES, Blobs, LargeObjects
from .._storage.records import Question, StoredFile, UploadRecord
from .._storage.store import Clock, Store, new_nonce, reserve_memory
from .._text import quoted, truncate
from ..errors import DamagedRecord, FieldError, InvalidAnswer, MediaTypeRefused, UploadNotFound, UploadTooLarge
from .answers import invalid_answer
from .links import base32

MAX_FILES = 1_000
"""The most files per answer. Each one costs a read."""

MAX_NAME_BYTES = 200
"""File systems allow 255 bytes."""

UNKNOWN_TYPE = "application/octet-stream"

_MAX_RAW_NAME_CHARACTERS = 1_000
_IN_MEMORY_BYTES = 64 * 1024
_SMALL_PART_BYTES = 256 * 1024

_upload_slots = Slots(4)
"""Limits the parts of uploads in memory. Each takes up to 25 MB until the store has it."""


class Uploads:
    """The files uploaded to answer requests."""

    def __init__(self, store: Store, clock: Clock) -> None:
        self._store = store
        self._objects = LargeObjects(store)
        self._clock = clock

    async def receive(
        self, request_id: str, limits: Upload, chunks: AsyncIterable[bytes], *, name: str, media_type: str
    ) -> UploadRecord:
        """Streams a file to the store.

        Raises:
            UploadTooLarge: It is larger than the limit. Nothing is stored.
            MediaTypeRefused: Its type isn't allowed.
        """
        name = safe_name(name)
        head, chunks = await _peek(chunks)
        detected = detect_type(head, media_type, name)
        _check_type(detected, name, limits)
        size, digest = 0, hashlib.sha256()

        async def counted() -> AsyncIterator[bytes]:
            nonlocal size
            async for chunk in chunks:
                size += len(chunk)
                check_size(size, name, limits)
                digest.update(chunk)
                if chunk:
                    yield chunk

        upload_id = base32(secrets.token_bytes(16))
        async with AsyncExitStack() as at_end, aclosing(_in_parts(counted(), request_id, self._store, at_end)) as parts:
            await self._objects.put_stream(_content_path(request_id, upload_id), parts)
        record = UploadRecord(
            nonce=new_nonce(),
            request_id=request_id,
            upload_id=upload_id,
            name=name,
            media_type=detected,
            size=size,
            sha256=digest.hexdigest(),
            received_at=self._clock.now(),
        )
        await self._store.create(_record_path(request_id, upload_id), record)
        return record

    async def read(self, request_id: str, upload_id: str) -> UploadRecord:
        record = None
        if UPLOAD_ID.fullmatch(upload_id):
            record = await self._store.read(_record_path(request_id, upload_id), UploadRecord)
        if record is None or (record.request_id, record.upload_id) != (request_id, upload_id):
            raise _not_found()
        return record

    def content(self, upload: UploadRecord) -> AsyncIterator[bytes]:
        return self._objects.stream(_content_path(upload.request_id, upload.upload_id), 0, upload.size)

    async def resolve(self, request_id: str, question: Question, value: JsonValue) -> JsonValue:
        """Replaces the IDs of uploads in an answer with what the record needs: name, type, size and hash."""
        form = Form(question.answer_schema)
        if not form.takes_files:
            return value
        files: list[JsonValue] = []
        await in_thread(form.transform, value, {"file": files.append})
        found = await self._find(request_id, list(map(_id_of, files)))
        fields = await in_thread(_file_fields, form, value)
        errors = list(islice((each for field in fields for each in _errors(field, found)), MAX_PROBLEMS))
        if sum(len(field.uploads) for field in fields) < len(files):  # Their limits would go unchecked.
            errors.append(FieldError(field=ROOT, reason="Some files are listed twice or nested too deeply."))
        if errors:
            raise InvalidAnswer(*errors)
        return await in_thread(form.transform, value, {"file": lambda leaf: _description(found[_id_of(leaf)])})

    async def _find(self, request_id: str, ids: Sequence[str]) -> dict[str, UploadRecord]:
        """Reads the uploads with these IDs. Missing ones are left out."""
        if len(ids) > MAX_FILES:
            reason = f"The answer has {len(ids):,} files. The limit is {MAX_FILES:,}. Send fewer."
            raise InvalidAnswer(FieldError(field=ROOT, reason=reason))

        async def find(upload_id: str) -> UploadRecord | None:
            try:
                return await self.read(request_id, upload_id)
            except UploadNotFound:
                return None

        found = await gather_limited(map(find, set(ids)))
        return {upload.upload_id: upload for upload in found if upload is not None}

    def as_file(self, request_id: str, leaf: JsonValue) -> JsonValue:
        """The parts of Flyte's `File` for an upload."""
        content: dict[str, Any] = leaf if isinstance(leaf, dict) else {}
        upload_id = _id_of(leaf)
        if not UPLOAD_ID.fullmatch(upload_id):
            raise DamagedRecord(
                f"The answer to {request_id} contains {quoted(upload_id)}, which is not an upload ID. Another program "
                "wrote the record. Ask again to continue."
            )
        path = self._store.backend.url_of(_content_path(request_id, upload_id))
        # Flyte uses the hash as its cache key, so the same bytes are the same input, wherever they are.
        return {"path": path, "name": content.get("name"), "hash": content.get("sha256")}


def file_field(question: Question, name: str) -> FileField | None:
    """The field with this name, if it accepts files."""
    return Form(question.answer_schema).file_field(name)


def safe_name(name: str) -> str:
    """A file's name without folders, control characters or changes of text direction."""
    last = name.replace("\\", "/").rpartition("/")[2]
    # A long name made of accents would take hours to normalize.
    last = unicodedata.normalize("NFC", last[:_MAX_RAW_NAME_CHARACTERS] + last[_MAX_RAW_NAME_CHARACTERS:][-10:])
    shown = "".join(character for character in last if unicodedata.category(character)[0] != "C")
    kept = " ".join(shown.split()).strip(". ")
    stem, dot, ending = kept.rpartition(".")
    stem, ending = (stem, dot + ending) if dot and len(ending) <= 10 else (kept, "")
    return stem.encode()[: MAX_NAME_BYTES - len(ending.encode())].decode(errors="ignore") + ending or "file"


_HEAD_BYTES = 16
_SIGNATURES = (
    (b"\x89PNG\r\n\x1a\n", 0, "image/png"),
    (b"\xff\xd8\xff", 0, "image/jpeg"),
    (b"GIF87a", 0, "image/gif"),
    (b"GIF89a", 0, "image/gif"),
    (b"WEBP", 8, "image/webp"),
    (b"II*\x00", 0, "image/tiff"),
    (b"MM\x00*", 0, "image/tiff"),
    (b"%PDF-", 0, "application/pdf"),
)
"""How files of some types begin. ZIP and XML are missing because many other types are based on them."""

_DETECTABLE_TYPES = {media_type for _, _, media_type in _SIGNATURES}


def detect_type(head: bytes, declared: str, name: str) -> str:
    """Detects the media type of a file. Its first bytes take precedence over the declared type."""
    for signature, offset, media_type in _SIGNATURES:
        if head[offset : offset + len(signature)] == signature:
            return media_type
    claimed = declared.partition(";")[0].strip().lower()
    if claimed in ("", UNKNOWN_TYPE, "application/x-www-form-urlencoded"):
        claimed = mimetypes.guess_type(name)[0] or UNKNOWN_TYPE
    is_valid = re.fullmatch(r"[\w.+-]{1,127}/[\w.+-]{1,127}", claimed, re.ASCII)
    return claimed if is_valid and claimed not in _DETECTABLE_TYPES else UNKNOWN_TYPE


def check_size(size: int, name: str, limits: Upload) -> None:
    if limits.max_bytes is not None and size > limits.max_bytes:
        raise UploadTooLarge(
            f"{quoted(name)} is too large. The limit is {format_size(limits.max_bytes)} ({limits.max_bytes:,} bytes)."
        )


def _check_type(media_type: str, name: str, limits: Upload) -> None:
    if not limits.takes_type(media_type):
        reason = "its type is unknown" if media_type == UNKNOWN_TYPE else f"its type is {media_type}"
        raise MediaTypeRefused(
            f"{quoted(name)} can't be uploaded: {reason}. Upload one of these: {format_media_types(limits)}."
        )


async def _peek(chunks: AsyncIterable[bytes]) -> tuple[bytes, AsyncIterable[bytes]]:
    """Returns the first bytes, and all bytes including those."""
    iterator = aiter(chunks)
    first = b""
    async for chunk in iterator:
        first += chunk
        if len(first) >= _HEAD_BYTES:
            break

    async def whole() -> AsyncIterator[bytes]:
        yield first
        async for chunk in iterator:
            yield chunk

    return first[:_HEAD_BYTES], whole()


async def _in_parts(
    chunks: AsyncIterable[bytes], request_id: str, store: Store, at_end: AsyncExitStack
) -> AsyncGenerator[bytes, None]:
    """Regroups the bytes into parts, with only a few parts of all uploads in memory. Requests take turns.

    An incomplete part waits on disk, so slow clients take no memory from the others. `at_end` releases the last slot.
    """
    with SpooledTemporaryFile(max_size=_IN_MEMORY_BYTES) as part:
        async for chunk in chunks:
            room = PART_BYTES - part.tell()
            await in_thread(part.write, chunk[:room])
            if part.tell() == PART_BYTES:
                async with _upload_slots.acquire(request_id):
                    await store.backend.check_room(f"uploads/{request_id}")
                    yield await in_thread(_take_all, part)
                    yield b""  # The store asks for more only after it has the part.
                await in_thread(part.write, chunk[room:])
        # A bucket only gets the last part after this generator has ended, and it's in memory until then.
        async with AsyncExitStack() as slot:
            # A small part doesn't keep its slot, because a request that hangs would hold up other uploads.
            holder = at_end if part.tell() > _SMALL_PART_BYTES else slot
            await holder.enter_async_context(_upload_slots.acquire(request_id))
            await store.backend.check_room(f"uploads/{request_id}")
            if part.tell():
                yield await in_thread(_take_all, part)
                yield b""  # Otherwise, the store keeps the part in memory until it's done.


def _take_all(file: SpooledTemporaryFile[bytes]) -> bytes:
    file.seek(0)
    content = file.read()
    file.seek(0)
    file.truncate()
    return content


def _file_fields(form: Form, value: JsonValue) -> list[FileField]:
    return [each for each in form.field(form.fill(value)).walk() if isinstance(each, FileField)]


def _errors(field: FileField, found: Mapping[str, UploadRecord]) -> Iterator[FieldError]:
    for number, upload_id in enumerate(field.uploads):
        try:
            if upload_id not in found:
                raise _not_found()
            upload = found[upload_id]
            check_size(upload.size, upload.name, field.limits)
            _check_type(upload.media_type, upload.name, field.limits)
        except (UploadNotFound, UploadTooLarge, MediaTypeRefused) as error:
            path = f"{field.path}.{number}" if field.takes_several else field.path
            yield FieldError(field=truncate(path, 1_000), reason=error.detail)


def _not_found() -> UploadNotFound:
    return UploadNotFound("The question has no such upload. Upload the file again.")


def _description(upload: UploadRecord) -> JsonValue:
    return {
        "upload": upload.upload_id,
        "name": upload.name,
        "media_type": upload.media_type,
        "size": upload.size,
        "sha256": upload.sha256,
    }


def _id_of(leaf: JsonValue) -> str:
    return str(leaf.get("upload")) if isinstance(leaf, dict) else ""


def _record_path(request_id: str, upload_id: str) -> str:
    return f"uploads/{request_id}/{upload_id}.json"


def _content_path(request_id: str, upload_id: str) -> str:
    # It contains nothing from the sender, not even the file's extension.
    return f"uploads/{request_id}/{upload_id}"


# Tables

MAX_TABLE_BYTES = 64 * 1024 * 1024
"""Twice the size of the largest table that can be asked about."""

_MAX_BYTES_TO_LIST_CHANGES = 4 * 1024 * 1024
"""For a larger table, the page of the outcome only counts the changes. Reading it takes ten times as much memory."""

_table_slots = Slots(1)
"""Limits the large tables in memory. Each takes up to 80 MB."""

_SMALL_TABLE_BYTES = 1024 * 1024
_MAX_LISTED_VALUES = 20_000


def _room_for(stored: StoredFile) -> AbstractAsyncContextManager[None]:
    return nullcontext() if stored.size <= _SMALL_TABLE_BYTES else _table_slots.acquire()


async def store_table(table: FrameTable, blobs: Blobs) -> StoredFile:
    digest, size = await blobs.put(await in_thread(table.to_bytes, is_slow=True))
    return StoredFile(digest=digest, size=size, media_type="application/json", file_name="table.json")


async def changes_to_table(store: Store, stored: StoredFile, value: JsonValue) -> tuple[Change, ...]:
    """Lists the changes of an answer for people to read, or nothing if the table or the answer is large."""
    if stored.size > _MAX_BYTES_TO_LIST_CHANGES or await in_thread(count_parts, value) > _MAX_LISTED_VALUES:
        return ()
    async with _room_for(stored):
        table = await _read_table(store, stored)
        return await in_thread(_list_changes, table, value)


def _list_changes(table: FrameTable, value: JsonValue) -> tuple[Change, ...]:
    def name_of(row: int) -> str:
        return f"row {row if table.labels is None else table.labels[row]}"

    changes = read_changes(table, value)
    rows = sorted({*changes.removed, *(row for row, _, _ in changes.edited)})
    # Column by column, which is fastest. With the row numbers, because there may be no columns.
    columns = ([cells[row] for row in rows] for cells in table.cells)
    before: dict[int, Any] = {row: cells for row, *cells in zip(rows, *columns, strict=True)}
    edited = (
        Change(
            path=f"{name_of(row)}, {table.columns[column].name}",
            kind="edited",
            before=before[row][column],
            after=cell,
        )
        for row, column, cell in changes.edited
    )
    added = (Change(path="new row", kind="added", before=None, after=list(cells)) for cells in changes.added)
    removed = (Change(path=name_of(row), kind="removed", before=before[row], after=None) for row in changes.removed)
    return (*edited, *added, *removed)


async def validate_changes(store: Store, stored: StoredFile, value: JsonValue) -> JsonValue:
    """Checks an answer against the table that it changes."""
    if stored.size > _SMALL_TABLE_BYTES:
        await reserve_memory()
    # Parsing may take seconds. It runs without the cells, so that other large tables don't have to wait.
    async with _room_for(stored):
        outline = replace(await _read_table(store, stored), cells=(), labels=None)

    def parse(outline: FrameTable) -> FrameChanges | InvalidAnswer:
        try:
            return parse_changes(outline, value)
        except InvalidValue as error:
            return invalid_answer(error.problems)  # If it were raised here, its traceback would keep the parsed rows.

    changes = await in_thread(parse, outline)
    del outline  # Its categories may be large, and the table is about to be read again.
    if isinstance(changes, InvalidAnswer):
        raise InvalidAnswer(*changes.errors)
    if changes.edited:
        async with _room_for(stored):
            changes = await in_thread(changes.without_unchanged, await _read_table(store, stored))
    return await in_thread(changes.to_json)


async def _read_table(store: Store, stored: StoredFile) -> FrameTable:
    content = await Blobs(store).read(stored.digest, MAX_TABLE_BYTES)
    return await in_thread(FrameTable.from_bytes, content, f"attachments/{stored.digest}")
