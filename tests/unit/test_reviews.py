"""The items of a review, and the log of its decisions."""

from __future__ import annotations

import asyncio
from datetime import datetime, timezone
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import JsonValue

from flyteplugins.hitl._events.reviews import (
    CHUNK_CHARACTERS,
    CHUNK_ITEMS,
    SNAPSHOT_EVERY,
    ItemStore,
    Progress,
    chunk_refs,
    split_items,
)
from flyteplugins.hitl._storage.records import Batch, Item, Review
from flyteplugins.hitl._storage.store import Store
from flyteplugins.hitl.errors import DamagedRecord

NOW = datetime(2026, 1, 2, tzinfo=timezone.utc)


class Step(NamedTuple):
    """What a writer does: it sends a batch, sends its last one again, or restarts after a crash."""

    writer: int
    kind: str
    decided: dict[int, bool]
    withdrawn: tuple[int, ...]


STEPS = st.lists(
    st.builds(
        Step,
        writer=st.integers(0, 1),
        kind=st.sampled_from(["send", "send", "send", "again", "crash"]),
        decided=st.dictionaries(st.integers(0, 5), st.booleans(), max_size=3),
        withdrawn=st.lists(st.integers(0, 5), max_size=2).map(tuple),
    ),
    max_size=30,
)


@given(steps=STEPS)
@settings(max_examples=60, deadline=None)
def test_two_writers_agree_on_the_decisions(steps: list[Step]) -> None:
    with TemporaryDirectory() as folder:
        asyncio.run(_play(Store.at(folder, fsync=False), steps))


async def _play(store: Store, steps: list[Step]) -> None:
    writers = [Progress(store), Progress(store)]
    last: dict[int, Batch] = {}
    model: dict[int, bool] = {}
    for number, step in enumerate(steps):
        if step.kind == "crash":
            writers[step.writer] = Progress(store)
        elif step.kind == "again":
            if step.writer in last:
                await writers[step.writer].add("r", last[step.writer])
        else:
            decided: dict[int, JsonValue] = {**step.decided}
            last[step.writer] = Batch(nonce=f"n{number}", decided=decided, withdrawn=step.withdrawn, made_at=NOW)
            await writers[step.writer].add("r", last[step.writer])
            for item in step.withdrawn:
                model.pop(item, None)
            model.update(step.decided)
    for reader in (*writers, Progress(store)):
        assert (await reader.review_state("r")).decided == model


def batch(number: int) -> Batch:
    return Batch(nonce=f"n{number}", decided={number: True}, made_at=NOW)


@pytest.mark.asyncio
async def test_long_logs_are_read_from_their_snapshot(tmp_path: Path) -> None:
    store = Store.at(str(tmp_path))
    writer = Progress(store)
    for number in range(3 * SNAPSHOT_EVERY + 2):
        await writer.add("r", batch(number))
    for path in sorted((tmp_path / "progress" / "r").glob("*.json"))[: 3 * SNAPSHOT_EVERY]:
        path.unlink()

    state = await Progress(store).review_state("r")

    assert state.number == 3 * SNAPSHOT_EVERY + 2
    assert state.decided == dict.fromkeys(range(3 * SNAPSHOT_EVERY + 2), True)


@pytest.mark.asyncio
async def test_large_batches_of_another_app_are_skipped(tmp_path: Path) -> None:
    """Otherwise, they would all be in memory at once."""
    store = Store.at(str(tmp_path))
    reader, writer = Progress(store), Progress(store)
    await reader.add("r", batch(0))
    await writer.add("r", batch(1))
    for number in (2, 3):
        await writer.add("r", Batch(nonce=f"n{number}", decided={0: str(number) * 1_100_000}, made_at=NOW))
        (tmp_path / "progress" / "r" / f"{number:08d}.json").write_text("not to be read")

    assert (await reader.review_state("r")).decided == {0: "3" * 1_100_000, 1: True}


@pytest.mark.asyncio
async def test_a_running_save_does_not_refill_a_cleared_cache(tmp_path: Path) -> None:
    """Otherwise, a reviewer could time their saves so that their decisions stay in memory."""
    store = Store.at(str(tmp_path))
    progress = Progress(store)
    saving = asyncio.create_task(progress.add("r", batch(0)))
    await asyncio.sleep(0)
    progress._clear_cache()
    await saving

    await store.delete("progress/r/00000000.json")
    assert (await progress.review_state("r")).number == 0


@pytest.mark.asyncio
async def test_a_missing_snapshot_is_written_later(tmp_path: Path) -> None:
    store = Store.at(str(tmp_path))
    for number in range(SNAPSHOT_EVERY):
        # As if each writer was killed before it wrote the snapshot.
        await store.create(f"progress/r/{number:08d}.json", batch(number))

    await Progress(store).add("r", batch(SNAPSHOT_EVERY))

    assert [path.stem for path in (tmp_path / "progress" / "r" / "snapshots").iterdir()] == [
        f"{SNAPSHOT_EVERY + 1:08d}"
    ]


# Items


def review_of(items: list[Item]) -> Review:
    return Review(chunks=chunk_refs(split_items(items)), decision_type="bool")


@given(sizes=st.lists(st.integers(0, 120_000), max_size=12))
@settings(max_examples=60, deadline=None)
def test_items_are_split_into_chunks(sizes: list[int]) -> None:
    items = [Item(shown="x" * size) for size in sizes] + [Item(shown=number) for number in range(250)]
    chunks = list(split_items(items))

    assert [item for chunk in chunks for item in chunk.items] == items
    assert all(len(chunk.items) <= CHUNK_ITEMS for chunk in chunks)
    assert all(len(chunk.model_dump_json()) < CHUNK_CHARACTERS + 20_000 for chunk in chunks)


@pytest.mark.asyncio
@pytest.mark.parametrize(("start", "count"), [(99, 2), (150, 500), (250, 3)])
async def test_reading_some_items(tmp_path: Path, start: int, count: int) -> None:
    items = [Item(shown=number) for number in range(250)]
    items_of_store = ItemStore(Store.at(str(tmp_path)))
    await items_of_store.put(list(split_items(items)))

    for reader in (items_of_store, ItemStore(Store.at(str(tmp_path)))):
        assert list(await reader.items(review_of(items), start, count)) == items[start : start + count]


@pytest.mark.asyncio
async def test_changed_or_missing_items_are_not_shown(tmp_path: Path) -> None:
    items = [Item(shown="a thing")]
    await ItemStore(Store.at(str(tmp_path))).put(list(split_items(items)))
    (file,) = (tmp_path / "items").iterdir()
    file.write_text(file.read_text().replace("a thing", "another"))

    with pytest.raises(DamagedRecord, match="contains different items than the question"):
        await ItemStore(Store.at(str(tmp_path))).items(review_of(items))
    file.unlink()
    with pytest.raises(DamagedRecord, match="is missing"):
        await ItemStore(Store.at(str(tmp_path))).items(review_of(items))
