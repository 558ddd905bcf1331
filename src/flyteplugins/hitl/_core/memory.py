"""Keeps large answers from making a process grow.

Freed answers can stay in memory for three reasons. Python collects reference cycles by their number, not their size.
glibc keeps the blocks that each thread has freed. And one small cached object can keep a whole pool in memory.
"""

from __future__ import annotations

import ctypes
import gc
import mmap
import os
import sys
import time
import weakref
from collections.abc import Callable
from pathlib import Path

_GARBAGE_BYTES = 32 * 1024 * 1024
_MAX_GARBAGE_BYTES = 256 * 1024 * 1024
_USUAL_COLLECTION_SECONDS = 0.3
_LARGE_BLOCK_BYTES = 1024 * 1024
_M_MMAP_THRESHOLD, _M_ARENA_MAX = -3, -8  # From glibc's `malloc.h`.

_cache_clearers: set[weakref.WeakMethod[Callable[[], None]]] = set()


def clear_on_growth(clear: Callable[[], None]) -> None:
    """Registers a method that clears a cache when memory grows. This doesn't keep its object alive."""
    _cache_clearers.add(weakref.WeakMethod(clear, _cache_clearers.discard))


class MemoryGrowth:
    """Frees unused memory after work for clients adds 32 MiB, or up to 256 MiB if collections are slow. Linux only."""

    def __init__(self) -> None:
        self._memory = _memory_bytes()
        self._growth = 0
        self._limit: float = _GARBAGE_BYTES

    def check(self, *, is_from_clients: bool = True) -> None:
        """Measures the growth since the last call. It only counts if clients may have caused it."""
        memory = _memory_bytes()
        if is_from_clients or memory < self._memory:
            self._growth = max(0, self._growth + memory - self._memory)
        if self._growth > self._limit:
            for reference in _cache_clearers.copy():
                if clear := reference():
                    clear()
            began = time.thread_time()
            gc.collect()
            # A script with millions of objects would otherwise spend most of its time here while any request is open.
            slowdown = max(1, (time.thread_time() - began) / _USUAL_COLLECTION_SECONDS)
            self._limit = min(_GARBAGE_BYTES * slowdown, _MAX_GARBAGE_BYTES)
            release_free_memory()
            memory, self._growth = _memory_bytes(), 0
        self._memory = memory


def release_free_memory() -> None:
    """Returns glibc's free pages to the system. Large blocks get pages of their own, so they can't reuse them."""
    _call_glibc("malloc_trim", 0)


def restart_with_malloc() -> None:
    """Runs this process's command again with the system's allocator, unless `PYTHONMALLOC` is set. Linux only.

    Python's own allocator only returns memory in arenas of 1 MiB, and one object keeps its whole arena. So clients
    could make the process grow without limit. glibc returns every free page. Python only reads this setting at startup.
    """
    if sys.platform == "linux" and not os.environ.get("PYTHONMALLOC"):
        command = [sys.executable, *sys.orig_argv[1:]]
        os.execve(sys.executable, command, {**os.environ, "PYTHONMALLOC": "malloc"})  # noqa: S606


def tune_allocator() -> None:
    """Makes glibc return large blocks right away. This can be slow, so only call it in the standalone app."""
    _call_glibc("mallopt", _M_MMAP_THRESHOLD, _LARGE_BLOCK_BYTES)
    _call_glibc("mallopt", _M_ARENA_MAX, 1)


def _call_glibc(name: str, *arguments: int) -> None:
    if sys.platform == "linux" and (function := getattr(ctypes.CDLL(None), name, None)):
        function(*arguments)


def _memory_bytes() -> int:
    try:
        return int(Path("/proc/self/statm").read_bytes().split()[1]) * mmap.PAGESIZE
    except OSError:
        return 0
