"""Stores that simulate latency and errors, or record what is written to disk."""

from __future__ import annotations

import asyncio
import errno
import os
import random
import re
from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Sequence
from concurrent.futures import Future
from contextvars import Context
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import async_solipsism
import pytest
from obstore.store import MemoryStore

from flyteplugins.hitl._core.concurrency import BackgroundLoop
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.objects import Backend, Mode, ObjectExists
from flyteplugins.hitl._storage.records import Record
from flyteplugins.hitl._storage.store import Store, new_nonce
from flyteplugins.hitl.errors import StoreUnavailable

if TYPE_CHECKING:
    from obstore import ObjectMeta

T = TypeVar("T")


class Note(Record):
    """A record for tests of the store."""

    text: str


def note(text: str = "") -> Note:
    return Note(nonce=new_nonce(), text=text)


class FsyncRecorder:
    """Records each `fsync` of this process.

    Attributes:
        paths: The synced files and folders, in order. Temporary files have their final names.
        is_broken: Whether `fsync` fails for a path.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.paths: list[Path] = []
        self.is_broken: Callable[[Path], bool] = lambda path: False
        self._fsync = os.fsync
        monkeypatch.setattr(os, "fsync", self._record)

    def _record(self, descriptor: int) -> None:
        path = Path(re.sub(r"#\d+$", "", os.readlink(f"/proc/self/fd/{descriptor}")))
        if self.is_broken(path):
            raise OSError(errno.EIO, f"cannot sync {path}")
        self._fsync(descriptor)
        self.paths.append(path)


class VirtualClock:
    """Follows the time of the running event loop."""

    def now(self) -> datetime:
        return datetime(2026, 1, 2, tzinfo=timezone.utc) + timedelta(seconds=asyncio.get_running_loop().time())


class SimulatedBackend(Backend):
    """A store in memory that counts its requests.

    Args:
        latency: The average duration of a request, in seconds.
        error_rate: The share of requests that fail, from 0 to 1.
    """

    def __init__(self, *, latency: float = 0.0, error_rate: float = 0.0, seed: int = 0) -> None:
        super().__init__(MemoryStore(), url="simulated://store")
        self.latency = latency
        self.error_rate = error_rate
        self.is_down = False
        self.requests: Counter[str] = Counter()
        self._random = random.Random(seed)
        self._folders: defaultdict[str, dict[str, tuple[bytes, datetime]]] = defaultdict(dict)

    async def put(self, path: str, content: bytes, mode: Mode, *, is_durable: bool = True) -> None:
        await self._request("put", path)
        if mode == "create" and path in self._folder(path):
            raise ObjectExists(path)
        for folder in _parents(path):
            self._folders[folder][path] = (content, VirtualClock().now())

    async def get(self, path: str) -> bytes | None:
        await self._request("get", path)
        found = self._folder(path).get(path)
        return None if found is None else found[0]

    async def list_objects(self, folder: str, after: str = "") -> AsyncGenerator[ObjectMeta, None]:
        await self._request("list", folder)
        for path, (content, written_at) in sorted(self._folders[folder].items()):
            yield {"path": path, "last_modified": written_at, "size": len(content), "e_tag": None, "version": None}

    async def delete(self, path: str) -> None:
        await self._request("delete", path)
        for folder in _parents(path):
            self._folders[folder].pop(path, None)

    async def _request(self, operation: str, path: str) -> None:
        self.requests[operation] += 1
        if self.latency:
            await asyncio.sleep(self.latency * self._random.uniform(0.7, 1.3))
        if self.is_down or self._random.random() < self.error_rate:
            raise StoreUnavailable(f"The store could not {operation} {path}: simulated.")

    def _folder(self, path: str) -> dict[str, tuple[bytes, datetime]]:
        return self._folders[path.rpartition("/")[0]]


class SameLoop(BackgroundLoop):
    """Runs background tasks in the event loop of the simulation."""

    async def run(self, work: Callable[[], Awaitable[T]]) -> T:
        return await work()

    def submit(self, work: Callable[[], Coroutine[Any, Any, T]], context: Context | None = None) -> Future[T]:
        task = asyncio.get_running_loop().create_task(work())
        self._tasks = [*getattr(self, "_tasks", []), task]
        return Future()


def simulated_service(backend: SimulatedBackend) -> Service:
    return Service(Store(backend), clock=VirtualClock())


def in_virtual_time(work: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in an event loop that skips every pause."""
    loop: asyncio.AbstractEventLoop = async_solipsism.EventLoop()
    try:
        return loop.run_until_complete(work)
    finally:
        for task in (tasks := asyncio.all_tasks(loop)):
            task.cancel()
        if tasks:
            loop.run_until_complete(asyncio.wait(tasks))
        loop.close()


def _parents(path: str) -> Sequence[str]:
    parts = path.split("/")[:-1]
    return ["/".join(parts[: number + 1]) for number in range(len(parts))]
