"""What keeps the app's memory from growing."""

from __future__ import annotations

import gc
import itertools
import sys
import time
from pathlib import Path

import pytest

from flyteplugins.hitl._core import memory
from flyteplugins.hitl._storage.folders import LocalFolder

MB = 1024 * 1024


@pytest.mark.parametrize(("seconds", "step", "expected"), [(0.1, 40, 10), (2, 40, 1), (60, 300, 10)])
def test_slow_collections_are_rare(monkeypatch: pytest.MonkeyPatch, seconds: float, step: int, expected: int) -> None:
    """A script with millions of objects allocates and frees `step` MiB ten times while a request is open."""
    sizes, collections = [0], list[None]()
    monkeypatch.setattr(memory, "_memory_bytes", lambda: sizes[-1])
    monkeypatch.setattr(gc, "collect", lambda: collections.append(None))
    monkeypatch.setattr(time, "thread_time", itertools.count(step=seconds).__next__)
    growth = memory.MemoryGrowth()

    for size in [step * MB, 0] * 10:
        sizes.append(size)
        growth.check()

    assert len(collections) == expected


@pytest.mark.asyncio
async def test_a_local_store_does_not_intern_the_names_of_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`pathlib` interns each part of a path, and Python 3.12 never frees interned strings."""
    folder, interned = LocalFolder(tmp_path), dict[str, str]()
    monkeypatch.setattr(sys, "intern", lambda text: interned.setdefault(text, text))

    assert not await folder.is_folder("uploads/made-up")
    folder.write("uploads/made-up/file", [b""])
    folder.confirm("uploads/made-up/file")
    assert "made-up" not in interned
