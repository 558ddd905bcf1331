"""Large content in real stores: attachments, which are stored under their hash, and uploads, which are streamed."""

from __future__ import annotations

import asyncio
import hashlib
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from flyteplugins.hitl._storage import blobs
from flyteplugins.hitl._storage.blobs import Blobs, ChangedWhileRead, LargeObjects
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.errors import DamagedRecord, StoreUnavailable
from tests.support.files import in_chunks, sample_bytes
from tests.support.proxies import Fault, fault_proxy, matching
from tests.support.stores import RunningStore, open_store, read_objects, use_env

pytestmark = [pytest.mark.slow, pytest.mark.asyncio]


async def read(blobs: Blobs, digest: str, start: int, end: int) -> bytes:
    return b"".join([part async for part in blobs.stream(digest, start, end)])


@pytest.mark.parametrize("size", [0, 5 * 1024 * 1024, 12_345_678])
async def test_content_is_stored_under_its_hash(size: int, store_url: str, tmp_path: Path) -> None:
    content = sample_bytes(size)
    (tmp_path / "file").write_bytes(content)
    blobs = Blobs(Store.at(store_url))

    assert await blobs.put(tmp_path / "file") == (hashlib.sha256(content).hexdigest(), size)
    assert read_objects(store_url) == {f"attachments/{hashlib.sha256(content).hexdigest()}": content}
    assert await read(blobs, hashlib.sha256(content).hexdigest(), 0, size) == content


@pytest.mark.parametrize(("start", "end"), [(5, 5), (1_048_575, 1_048_577)])
async def test_reads_a_range(start: int, end: int, store_url: str) -> None:
    content = sample_bytes(3_000_000)
    blobs = Blobs(Store.at(store_url))
    digest, _ = await blobs.put(content)

    assert await read(blobs, digest, start, end) == content[start:end]


async def test_the_same_content_is_sent_once(store_url: str) -> None:
    digest, size = await Blobs(Store.at(store_url)).put(sample_bytes(1000))
    open_store(store_url).put(f"attachments/{digest}", b"x" * size)

    await Blobs(Store.at(store_url)).put(sample_bytes(1000))

    # Sending it again would have replaced this.
    assert read_objects(store_url)[f"attachments/{digest}"] == b"x" * size


async def test_an_incomplete_object_is_replaced(store_url: str) -> None:
    digest, _ = await Blobs(Store.at(store_url)).put(sample_bytes(1000))
    open_store(store_url).put(f"attachments/{digest}", b"half")

    await Blobs(Store.at(store_url)).put(sample_bytes(1000))

    assert read_objects(store_url)[f"attachments/{digest}"] == sample_bytes(1000)


@pytest.mark.parametrize("size", [1000, 12_000_000])
async def test_a_file_that_changes_while_it_is_read_is_not_stored(
    size: int, store_url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "log"
    file.write_bytes(sample_bytes(size))
    measured = blobs._measure

    def measure_then_change(content: Path | bytes) -> tuple[str, int]:
        found = measured(content)
        with file.open("r+b") as target:
            target.write(b"!")
        return found

    monkeypatch.setattr(blobs, "_measure", measure_then_change)

    with pytest.raises(ChangedWhileRead):
        await Blobs(Store.at(store_url)).put(file)

    assert read_objects(store_url) == {}


async def test_an_object_over_the_limit_is_not_read(store_url: str) -> None:
    blobs = Blobs(Store.at(store_url))
    digest, _ = await blobs.put(sample_bytes(1000))

    assert await blobs.read(digest, 1000) == sample_bytes(1000)
    with pytest.raises(DamagedRecord, match="has 1,000 bytes"):
        await blobs.read(digest, 999)


async def test_content_that_does_not_match_its_hash_is_rejected(store_url: str) -> None:
    blobs = Blobs(Store.at(store_url))
    digest, _ = await blobs.put(sample_bytes(1000))
    open_store(store_url).put(f"attachments/{digest}", b"x" * 1000)

    with pytest.raises(DamagedRecord, match="was changed by another program"):
        await blobs.read(digest, 1000)


# Streams

PATH = "uploads/request/upload"


async def chunks(content: bytes, error: Exception | None = None) -> AsyncIterator[bytes]:
    """Yields some content, then raises an error if there is one."""
    for chunk in in_chunks(content):
        yield chunk
    if error is not None:
        raise error


async def read_upload(store: Store) -> bytes:
    return await LargeObjects(store).read(PATH, 64 * 1024 * 1024)


@pytest.mark.parametrize("size", [0, 20_000_003])
async def test_a_stream_is_stored_completely(size: int, store_url: str) -> None:
    store = Store.at(store_url)
    await LargeObjects(store).put_stream(PATH, chunks(sample_bytes(size)))

    assert await read_upload(store) == sample_bytes(size)


async def test_azure_stores_streams(azure_server: RunningStore) -> None:
    with use_env(azure_server.environment):
        store = Store.at(azure_server.fresh())
    await LargeObjects(store).put_stream(PATH, chunks(sample_bytes(20_000_003)))

    assert await read_upload(store) == sample_bytes(20_000_003)


@pytest.mark.parametrize("error", [ConnectionResetError("cut"), OSError("disk")])
async def test_an_interrupted_stream_leaves_nothing(error: Exception, store_url: str) -> None:
    with pytest.raises(type(error)) as raised:
        await LargeObjects(Store.at(store_url)).put_stream(PATH, chunks(sample_bytes(20_000_000), error))

    assert raised.value is error
    assert read_objects(store_url) == {}


async def test_a_stream_fails_if_the_store_keeps_failing(s3_server: RunningStore) -> None:
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        store = Store.at(s3_server.fresh())
        proxy.fail(matching("PUT", "partNumber=2"), Fault.status(500), times=1000)
        with pytest.raises(StoreUnavailable, match=PATH):
            await LargeObjects(store).put_stream(PATH, chunks(sample_bytes(20_000_000)))


async def test_a_stream_survives_a_network_error(s3_server: RunningStore) -> None:
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        store = Store.at(s3_server.fresh())
        proxy.fail(matching("PUT", "partNumber=2"), Fault.reset(), times=1)
        proxy.fail(matching("GET", PATH), Fault.reset(), times=1)
        await LargeObjects(store).put_stream(PATH, chunks(sample_bytes(20_000_000)))

        assert await read_upload(store) == sample_bytes(20_000_000)


@pytest.mark.parametrize("fault", [Fault.status(403), Fault.hang(60)], ids=["refused", "hanging"])
async def test_a_download_survives_one_bad_read(fault: Fault, s3_server: RunningStore) -> None:
    with fault_proxy(s3_server.port) as proxy, use_env(proxy.environment(s3_server)):
        objects, content = LargeObjects(Store.at(s3_server.fresh())), sample_bytes(1000)
        await objects.put_stream(PATH, chunks(content))

        proxy.fail(matching("GET", PATH), fault)
        assert [chunk async for chunk in objects.stream(PATH, 0, len(content))] == [content]
        proxy.fail(matching("GET", PATH), fault)
        assert await objects.read(PATH, 64 * 1024 * 1024) == content


async def test_other_programs_can_find_an_upload(tmp_path: Path) -> None:
    assert Store.at(str(tmp_path)).backend.url_of(PATH) == str(tmp_path / PATH)
    assert Store.at("s3://key:secret@bucket/hitl/").backend.url_of(PATH) == f"s3://bucket/hitl/{PATH}"
    assert (
        Store.at("az://container/hitl", options={"config": {"account_name": "account"}}).backend.url_of(PATH)
        == f"abfs://container/hitl/{PATH}"
    )


LISTS_WHILE_WRITING = """
import asyncio, os, obstore
from flyteplugins.hitl._storage.objects import MemoryBackend

async def main():
    backend = MemoryBackend()
    for _ in range(20):
        writes = [asyncio.create_task(backend.put("a/b", os.urandom(50), "overwrite")) for _ in range(8)]
        while not all(each.done() for each in writes):
            for _ in range(50):
                obstore.list(backend.store, prefix="a")
            await asyncio.sleep(0)

asyncio.run(main())
"""


async def test_listing_a_store_in_memory_does_not_deadlock_with_writes() -> None:
    """It did with obstore 0.11, the last version for Python 3.10. A deadlock holds the GIL, so use a process."""
    await asyncio.to_thread(subprocess.run, [sys.executable, "-c", LISTS_WHILE_WRITING], check=True, timeout=120)
