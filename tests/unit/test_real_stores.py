"""Records in real stores: one writer wins, and no network or disk error changes that.

The stores are a local folder, two S3-compatible servers, and Azure's emulator.
"""

from __future__ import annotations

import asyncio
import errno
import os
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage import objects
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.errors import StoreRefused, StoreUnavailable
from tests.support.proxies import Fault, FaultProxy, fault_proxy, matching
from tests.support.stores import RunningStore, open_store, rclone, use_env
from tests.support.stub_servers import fixed_server
from tests.unit.fake_stores import FsyncRecorder, Note, note
from tests.unit.questions import create_request

pytestmark = pytest.mark.asyncio

PATH = "notes/one.0.json"
SECRET = "capability234567"
RESPONSE_PATH = f"responses/request234567.{SECRET}.json"
ALWAYS = 100_000

SERVERS = {"ministack": "s3_server", "seaweedfs": "seaweedfs_server", "azurite": "azure_server"}
RACES = {"local": 20, "ministack": 10, "azurite": 4, "seaweedfs": 2}


@pytest.fixture(params=["local", "ministack", pytest.param("seaweedfs", marks=pytest.mark.slow), "azurite"])
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def url(kind: str, request: pytest.FixtureRequest, local_store: str) -> Iterator[str]:
    """An empty store of each kind. The environment has its address and credentials."""
    if kind == "local":
        yield local_store
        return
    server: RunningStore = request.getfixturevalue(SERVERS[kind])
    with use_env(server.environment):
        yield server.fresh()


@pytest.fixture
def proxy(s3_server: RunningStore) -> Iterator[FaultProxy]:
    with fault_proxy(s3_server.port) as running:
        yield running


@pytest.fixture
def proxied(proxy: FaultProxy, s3_server: RunningStore) -> Iterator[Store]:
    """An empty store behind the fault proxy."""
    with use_env(proxy.environment(s3_server)):
        yield Store.at(s3_server.fresh())


def count_puts(proxy: FaultProxy, path: str) -> int:
    return sum(1 for method, address in proxy.requests if method == "PUT" and path in address)


async def paths_in(store: Store, folder: str, after: str = "") -> list[str]:
    return [path async for path in store.paths(folder, after)]


# Every kind of store


async def test_the_first_writer_wins(url: str) -> None:
    first = note("żółć \u202e 🚀 \0 \n\r\t \"'\\")

    assert await Store.at(url).create(PATH, first) == (first, True)
    assert await Store.at(url).create(PATH, note("second")) == (first, False)
    assert await Store.at(url).read(PATH, Note) == first


async def test_one_of_many_simultaneous_writers_wins(url: str, kind: str) -> None:
    async def create(store: Store, path: str, record: Note) -> tuple[Note, bool]:
        try:
            return await store.create(path, record)
        except StoreUnavailable:
            if kind != "seaweedfs":
                raise
        # SeaweedFS takes over a second per writer, so the last one may time out. A workflow would try again, too.
        return await store.create(path, record)

    stores = [Store.at(url) for _ in range(8)]
    for number in range(RACES[kind]):
        results = await asyncio.gather(*(create(store, f"notes/{number}.json", note()) for store in stores))

        assert sum(is_ours for _, is_ours in results) == 1
        assert len({record.nonce for record, _ in results}) == 1


async def test_listings_are_sorted_and_can_start_anywhere(url: str) -> None:
    store = Store.at(url)
    paths = [f"open/{day}/{hour}/{name}.json" for day in ("01", "02") for hour in ("03", "14") for name in ("a", "b")]
    for path in reversed(paths):
        await store.write_bytes(path)
    await store.write_bytes("opened/other.json")

    for number, after in enumerate(["", *paths]):
        assert await paths_in(store, "open", after) == paths[number:]
    assert await paths_in(store, "open", "open/01/10") == paths[2:]
    assert await paths_in(store, "nowhere") == []


async def test_listings_can_be_longer_than_one_page(url: str) -> None:
    store = Store.at(url)
    paths = [f"open/{number:05}.json" for number in range(1100)]
    for start in range(0, 1100, 50):
        await asyncio.gather(*(store.write_bytes(path) for path in paths[start : start + 50]))

    assert await paths_in(store, "open") == paths
    assert await paths_in(store, "open", paths[1000]) == paths[1001:]


async def test_several_processes_can_check_a_new_store_at_once(url: str, kind: str) -> None:
    # SeaweedFS delays each loser of a race by a second.
    count = 2 if kind == "seaweedfs" else 6
    await asyncio.gather(*(Store.at(url).check() for _ in range(count)))


# Network errors


async def test_a_winner_whose_reply_is_lost_still_wins(proxy: FaultProxy, proxied: Store) -> None:
    proxy.fail(matching("PUT", PATH), Fault.drop_reply())
    record = note()

    assert await proxied.create(PATH, record) == (record, True)
    assert count_puts(proxy, PATH) > 1, "no reply was lost"


async def test_a_loser_whose_reply_is_lost_still_loses(proxy: FaultProxy, proxied: Store) -> None:
    first = note("first")
    await proxied.create(PATH, first)
    proxy.fail(matching("PUT", PATH), Fault.drop_reply())

    assert await proxied.create(PATH, note("second")) == (first, False)


async def test_one_of_many_writers_wins_when_replies_are_lost(proxy: FaultProxy, proxied: Store) -> None:
    proxy.fail(matching("PUT", PATH), Fault.drop_reply(), times=2)
    results = await asyncio.gather(*(proxied.create(PATH, note()) for _ in range(6)))

    assert sum(is_ours for _, is_ours in results) == 1
    stored = await proxied.read(PATH, Note)
    assert stored is not None
    assert {record.nonce for record, _ in results} == {stored.nonce}


TEMPORARY_FAULTS = {
    "409": Fault.status(409),
    "429": Fault.status(429),
    "503": Fault.status(503),
    "reset": Fault.reset(),
    "truncate": Fault.truncate(),
    "drop_reply": Fault.drop_reply(),
    "delay": Fault.delay(0.3),
}


@pytest.mark.parametrize("fault", TEMPORARY_FAULTS.values(), ids=TEMPORARY_FAULTS)
async def test_writes_are_retried(proxy: FaultProxy, proxied: Store, fault: Fault) -> None:
    proxy.fail(matching("PUT", PATH), fault, times=2)
    record = note()

    assert await proxied.create(PATH, record) == (record, True)
    proxy.clear()
    assert await proxied.read(PATH, Note) == record


@pytest.mark.parametrize("name", ["503", "truncate", "drop_reply"])
async def test_reads_are_retried(proxy: FaultProxy, proxied: Store, name: str) -> None:
    record = note()
    await proxied.create(PATH, record)
    proxy.fail(matching("GET", PATH), TEMPORARY_FAULTS[name])

    assert await proxied.read(PATH, Note) == record


async def test_an_interrupted_listing_skips_and_repeats_nothing(
    proxy: FaultProxy, proxied: Store, s3_server: RunningStore
) -> None:
    paths = [f"notes/{number:05}" for number in range(1001)]  # One more than a page.
    with use_env(s3_server.environment):
        direct = open_store(proxied.url)
    await asyncio.gather(*(direct.put_async(path, b"") for path in paths))
    proxy.fail(matching("GET", "continuation-token"), Fault.truncate(), times=4)

    assert await paths_in(proxied, "notes") == paths


CALLS: dict[str, Callable[[Store], Awaitable[object]]] = {
    "read": lambda store: store.read(PATH, Note),
    "create": lambda store: store.create("notes/new.json", note()),
    "overwrite": lambda store: store.overwrite(PATH, note()),
    "exists": lambda store: store.exists(PATH),
    "delete": lambda store: store.delete(PATH),
    "list": lambda store: paths_in(store, "notes"),
    "probe": lambda store: store.probe(),
}


@pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)
async def test_every_call_survives_an_outage_of_a_second(
    proxy: FaultProxy, proxied: Store, call: Callable[[Store], Awaitable[object]]
) -> None:
    await proxied.create(PATH, note())
    proxy.down()
    calling = asyncio.ensure_future(call(proxied))
    await asyncio.sleep(1)
    assert not calling.done()

    proxy.up()

    await calling


@pytest.mark.parametrize(
    "fault", [Fault.status(409), Fault.status(503), Fault.reset(), Fault.hang(60)], ids=lambda fault: fault.kind
)
async def test_a_call_fails_after_its_time_limit(
    proxy: FaultProxy, proxied: Store, fault: Fault, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(objects, "CALL_SECONDS", 0.5)
    proxy.fail(matching("PUT" if fault.code == 409 else None), fault, times=ALWAYS)
    start = time.monotonic()

    with pytest.raises(StoreUnavailable) as raised:
        await proxied.create(RESPONSE_PATH, note())

    assert time.monotonic() - start < 10
    assert f"{proxied.url}/responses/request234567" in str(raised.value)
    assert SECRET not in str(raised.value), "anyone who knows the full path can answer"


# Stores that can't be used


@pytest.mark.slow
async def test_a_write_to_a_missing_bucket_fails_with_that_cause(proxy: FaultProxy, proxied: Store) -> None:
    proxy.fail(matching(), Fault.status(404, b"<Error><Code>NoSuchBucket</Code></Error>"), times=ALWAYS)

    with pytest.raises(StoreUnavailable, match="no such bucket"):
        await proxied.create(PATH, note())


async def test_a_store_that_lets_two_writers_win_is_refused() -> None:
    with rclone() as server, use_env(server.environment):
        url = server.fresh()
        for _ in range(2):
            with pytest.raises(StoreRefused, match="If-None-Match"):
                await Store.at(url).check()
        with pytest.raises(StoreRefused):
            await create_request(Service(Store.at(url)))


async def test_an_outage_during_the_check_does_not_refuse_the_store(proxy: FaultProxy, proxied: Store) -> None:
    proxy.fail(matching("PUT", "checks/"), Fault.status(503), times=ALWAYS)
    with pytest.raises(StoreUnavailable):
        await proxied.check()

    proxy.clear()

    await proxied.check()


async def test_a_store_is_checked_only_once(proxy: FaultProxy, proxied: Store) -> None:
    await proxied.check()
    proxy.forget_requests()

    await Store.at(proxied.url).check()

    assert count_puts(proxy, "checks/") == 0


# Local folders


@pytest.fixture
def syncs(monkeypatch: pytest.MonkeyPatch) -> FsyncRecorder:
    return FsyncRecorder(monkeypatch)


async def test_a_record_is_on_the_disk_when_create_returns(local_store: str, syncs: FsyncRecorder) -> None:
    await Store.at(local_store).create(PATH, note())

    file, root = Path(local_store, PATH), Path(local_store)
    assert syncs.paths.index(file) < syncs.paths.index(file.parent)
    assert {root, root.parent} <= {*syncs.paths}, "the name of a new folder is stored in its parent"


async def test_a_loser_syncs_the_winning_record(local_store: str, syncs: FsyncRecorder) -> None:
    """The winner may have been killed before it could."""
    await Store.at(local_store).create(PATH, note())
    syncs.paths.clear()

    await Store.at(local_store).create(PATH, note())

    file = Path(local_store, PATH)
    assert {file, file.parent} <= {*syncs.paths}


async def test_without_fsync_one_writer_still_wins(local_store: str, syncs: FsyncRecorder) -> None:
    store = Store.at(local_store, fsync=False)

    results = await asyncio.gather(store.create(PATH, note()), store.create(PATH, note()))

    assert sorted(is_ours for _, is_ours in results) == [False, True]
    assert syncs.paths == []


async def test_listings_hide_files_of_killed_writers(local_store: str) -> None:
    store = Store.at(local_store)
    await store.create(PATH, note())
    Path(local_store, f"{PATH}#1").write_bytes(b"{half")  # noqa: ASYNC240

    assert await paths_in(store, "notes") == [PATH]


async def test_a_disk_error_while_looking_for_a_folder_is_ignored(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = Store.at(local_store)

    def stat(*_: object, **__: object) -> None:
        raise OSError(errno.ESTALE, "Stale file handle")

    with monkeypatch.context() as patch:
        patch.setattr(os, "stat", stat)
        assert not await store.exists(PATH)


async def test_an_object_can_be_confirmed_while_it_is_replaced(
    local_store: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = Store.at(local_store)
    await store.create(PATH, note())

    def link(*_: object) -> None:
        raise FileNotFoundError(errno.ENOENT, "Linux can't link to a file that has just lost its name")

    monkeypatch.setattr(os, "link", link)
    await store.backend.confirm(PATH)


async def test_a_web_page_from_the_credential_service_is_an_outage() -> None:
    with fixed_server(200, b"<h1>Starting</h1>\n") as address, use_env({"AWS_METADATA_ENDPOINT": address}):
        store = Store.at("s3://bucket/hitl")
        with pytest.raises(StoreUnavailable, match="credential service") as raised:
            await store.exists(PATH)

    assert raised.value.retry_for_seconds >= 60
