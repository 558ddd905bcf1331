"""Large content, written and read in parts. Attachments are stored under their content hash."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path

import obstore
from obstore.exceptions import GenericError

from .._core.concurrency import Slots, in_daemon_thread, in_thread, with_timeout
from ..errors import DamagedRecord
from .folders import LocalFolder
from .objects import CALL_SECONDS, ERRORS, REPLY_SECONDS, panics_as_errors, put_bytes
from .store import Store

CHUNK_BYTES = 256 * 1024
"""The size of one read. A slow client keeps a few chunks in memory."""

PART_BYTES = 8 * 1024 * 1024
"""The part size for uploads. S3 allows 10,000 parts per object, or 80 GB."""

_PARTS_AT_ONCE = 3

_write_slots = Slots(4)
"""Limits the threads that write uploads to a local store. Folders take turns."""

_attachment_slots = Slots(16)
"""Limits the attachments that are stored at a time. They may take minutes, so they don't use `store_slot`."""

_LARGE_BYTES = 2 * 1024 * 1024
_large_attachment_slots = Slots(2)
"""On a slow connection, more would all time out."""


class ChangedWhileRead(Exception):
    """The file changed between hashing and sending it."""


class LargeObjects:
    """The large objects of a store.

    Every method raises `StoreUnavailable` if the store can't be reached, and `DamagedRecord` if an object was deleted.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._backend = store.backend

    async def put(self, path: str, chunks: Iterable[bytes], size: int) -> None:
        """Writes an object unless one of this size exists. Use it for a path that can only have one content.

        It is safe to repeat, and nobody sees the object before it is complete.

        Args:
            chunks: The content. Another thread reads it, a few chunks at a time.
        """
        backend = self._backend
        existing = await backend.head(path)
        if existing is not None and existing["size"] == size:
            await backend.confirm(path)
            return
        try:
            with panics_as_errors():
                if backend.folder is not None:
                    await in_daemon_thread(partial(backend.folder.write, path, chunks, overwrite=True))
                elif size <= PART_BYTES:
                    await put_bytes(backend.bulk, path, await in_thread(b"".join, chunks))
                else:
                    parts = _read_in_threads(chunks)
                    await obstore.put_async(
                        backend.bulk, path, parts, chunk_size=PART_BYTES, max_concurrency=_PARTS_AT_ONCE
                    )
        except ERRORS as error:
            raise backend.handle_failure("write", path, error) from None

    async def put_stream(self, path: str, chunks: AsyncIterable[bytes]) -> None:
        """Writes bytes as they arrive, a part at a time. Nobody sees the object before it is complete.

        If `chunks` raises an error, so does this, and nothing is written.
        """
        failures: list[Exception] = []

        async def watched() -> AsyncIterator[bytes]:
            try:
                async for chunk in chunks:
                    yield chunk
            except Exception as error:
                failures.append(error)
                raise

        backend = self._backend
        try:
            with panics_as_errors():
                if backend.folder is not None:
                    await _write(backend.folder, path, watched())
                else:
                    await obstore.put_async(
                        backend.bulk, path, watched(), use_multipart=True, chunk_size=PART_BYTES, max_concurrency=1
                    )
        except ERRORS as error:
            if error in failures:
                raise
            raise backend.handle_failure("write", path, error) from None

    async def stream(self, path: str, start: int, end: int) -> AsyncIterator[bytes]:
        """Reads the bytes of an object from `start` up to but not including `end`, in chunks."""

        async def read(position: int) -> bytes:
            try:
                until = min(position + CHUNK_BYTES, end)
                return bytes(await obstore.get_range_async(self._backend.store, path, start=position, end=until))
            except FileNotFoundError as error:
                raise await self._missing_error(path, error) from None

        for position in range(start, end, CHUNK_BYTES):
            yield await self._backend.retry(partial(read, position), "read", path)

    async def read(self, path: str, limit: int) -> bytes:
        """Reads an object of at most `limit` bytes."""
        # Give up early on a request that hangs, but only once, because a gateway may read the whole object first.
        timeouts = iter([] if self._backend.folder else [REPLY_SECONDS])

        async def read() -> bytes:
            try:
                reply = obstore.get_async(self._backend.store_for(limit), path)
                found = await with_timeout(next(timeouts, CALL_SECONDS), reply)
            except asyncio.TimeoutError:
                raise GenericError("Its server did not answer in time.") from None
            except FileNotFoundError as error:
                raise await self._missing_error(path, error) from None
            if found.meta["size"] > limit:
                raise DamagedRecord(
                    f"{self._backend.display_path(path)} has {found.meta['size']:,} bytes. The limit is {limit:,}. "
                    "Another program wrote it. Ask again to continue."
                )
            return bytes(await found.bytes_async())

        return await self._backend.retry(read, "read", path)

    async def _missing_error(self, path: str, error: FileNotFoundError) -> DamagedRecord:
        await self._backend.check_missing(path, error)
        await self._store.require_up()
        return DamagedRecord(
            f"{self._backend.display_path(path)} is missing. A person or a lifecycle rule may have deleted it. Restore "
            "it, or ask again."
        )


async def _write(folder: LocalFolder, path: str, chunks: AsyncIterable[bytes]) -> None:
    async def in_turn(work: Callable[[], None]) -> None:
        async with _write_slots.acquire((folder.root, path.rpartition("/")[0])):
            await in_daemon_thread(work)

    file = folder.new_file(path)
    try:
        async for chunk in chunks:
            await in_turn(partial(file.write, chunk))
        await in_turn(partial(folder.publish, file, path, overwrite=True))
    finally:
        await in_turn(file.remove)


async def _read_in_threads(chunks: Iterable[bytes]) -> AsyncIterator[bytes]:
    """Reads each chunk in another thread, because a file may be on a slow disk."""
    iterator = iter(chunks)
    while (chunk := await in_thread(next, iterator, None)) is not None:
        yield chunk


class Blobs:
    """Content stored under its own hash, below `attachments/`. Storing the same bytes again changes nothing."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self._objects = LargeObjects(store)

    async def put(self, content: Path | bytes) -> tuple[str, int]:
        """Stores the content of a file, or some bytes, and returns their hash and size.

        Raises:
            OSError: The file can't be read.
            ChangedWhileRead: Something writes to the file.
        """
        digest, size = await in_thread(_measure, content, is_slow=True)
        async with (_large_attachment_slots if size > _LARGE_BYTES else _attachment_slots).acquire():
            # Link an upload if space is low, because a copy wouldn't count toward its question's share of the disk.
            # Check inside the slot, so that the free space reflects the earlier copies.
            if isinstance(content, Path) and (folder := self.store.backend.folder) is not None:
                with suppress(OSError):  # Without a link, `put` copies the file.
                    await in_daemon_thread(folder.link_if_low, content, _path(digest))
            await self._objects.put(_path(digest), _verified_chunks(content, digest), size)
        return digest, size

    def stream(self, digest: str, start: int, end: int) -> AsyncIterator[bytes]:
        """Reads the bytes from `start` up to but not including `end`, in chunks."""
        return self._objects.stream(_path(digest), start, end)

    async def read(self, digest: str, limit: int) -> bytes:
        """Reads a blob of at most `limit` bytes."""
        content = await self._objects.read(_path(digest), limit)
        if (await in_thread(hashlib.sha256, content)).hexdigest() != digest:
            await self.store.check_damage(_path(digest), content)
            raise DamagedRecord(f"{_path(digest)} was changed by another program. Delete it, and ask again.")
        return content


def _path(digest: str) -> str:
    return f"attachments/{digest}"


def _chunks(content: Path | bytes) -> Iterator[bytes]:
    if isinstance(content, bytes):
        yield from (content[start : start + CHUNK_BYTES] for start in range(0, len(content), CHUNK_BYTES))
        return
    with content.open("rb") as file:
        while chunk := file.read(CHUNK_BYTES):
            yield chunk


def _measure(content: Path | bytes) -> tuple[str, int]:
    digest, size = hashlib.sha256(), 0
    for chunk in _chunks(content):
        digest.update(chunk)
        size += len(chunk)
    return digest.hexdigest(), size


def _verified_chunks(content: Path | bytes, expected: str) -> Iterator[bytes]:
    """Reads the content again. Yields the last chunk only if the hash still matches."""
    digest, last = hashlib.sha256(), b""
    for chunk in _chunks(content):
        if last:
            yield last
        digest.update(chunk)
        last = chunk
    if digest.hexdigest() != expected:
        raise ChangedWhileRead
    yield last
