"""Tells whether the process that asked a question is still running.

If a script is killed, nothing can continue it, so its open questions should be closed. Each process locks a file of its
own. The system removes the lock however the process ends, and other programs on the same machine can test it.
"""

from __future__ import annotations

import hashlib
import logging
import os
import platform
import secrets
import time
from contextlib import suppress
from functools import cache
from pathlib import Path

if os.name == "posix":
    import fcntl

logger = logging.getLogger("flyteplugins.hitl")

_LEFTOVER_SECONDS = 30 * 24 * 3600.0


def process_lock() -> str | None:
    """Locks a file for as long as this process runs.

    Returns:
        The name of the lock, or `None` if files can't be locked right now.
    """
    try:
        return _lock_process() if os.name == "posix" else None
    except (OSError, RuntimeError) as error:  # `Path.home` raises a `RuntimeError`.
        logger.info("If this process is killed, this question stays open until its deadline: %s", error)
        return None


@cache
def _lock_process() -> str:
    name = secrets.token_hex(16)
    path = _path(name)
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    _delete_leftovers(path.parent)
    # Stays open, because closing it would remove the lock.
    file = open(os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600), "rb", buffering=0)  # noqa: SIM115
    try:
        fcntl.flock(file, fcntl.LOCK_EX)
    except OSError:
        file.close()
        path.unlink()
        raise
    os.register_at_fork(after_in_child=file.close)  # The workers of a pool may outlive a killed script.
    return name


def delete_process_lock() -> None:
    """Deletes this process's file, if it has one. Call it when all questions are closed."""
    if _lock_process.cache_info().currsize:
        with suppress(OSError):
            _path(_lock_process()).unlink()


def has_process_ended(name: str | None) -> bool:
    """Whether the process with this lock has ended. Returns `False` without a lock, or if it is on another machine."""
    try:
        return os.name == "posix" and name is not None and _is_unlocked(_path(name))
    except (OSError, RuntimeError):
        return False


def join_request(request_id: str) -> None:
    """Tells other processes on this machine that this one needs a request. Runs with the same name share theirs."""
    if os.name == "posix":
        with suppress(OSError, RuntimeError):
            _lock_request(request_id, fcntl.LOCK_SH | fcntl.LOCK_NB)


def leave_request(request_id: str) -> bool:
    """Undoes `join_request`, and returns whether another process still needs the request."""
    try:
        if os.name == "posix":
            # Unlocks first, so that one of two processes that leave at once is the last.
            for operation in (fcntl.LOCK_UN, fcntl.LOCK_EX | fcntl.LOCK_NB, fcntl.LOCK_UN):
                _lock_request(request_id, operation)
    except (OSError, RuntimeError) as error:
        return isinstance(error, BlockingIOError)
    return False


def _lock_request(request_id: str, operation: int) -> None:
    # Each request has one byte of an empty file, so thousands of them need only one file descriptor.
    fcntl.lockf(_requests_file(), operation, 1, int(request_id[-11:], 36))


@cache
def _requests_file() -> int:
    folder = Path.home() / ".flyte"
    folder.mkdir(exist_ok=True)
    return os.open(folder / "hitl-requests.lock", os.O_CREAT | os.O_RDWR, 0o600)


def _path(name: str) -> Path:
    # Several machines may share a home folder, but not the locks in it.
    file_name = hashlib.sha256(f"{platform.node()} {name}".encode()).hexdigest()[:32]
    return Path.home() / ".flyte" / "hitl-processes" / file_name


def _is_unlocked(path: Path) -> bool:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    finally:
        os.close(descriptor)
    return True


def _delete_leftovers(folder: Path) -> None:
    """Deletes the files of processes that were killed long ago."""
    for path in folder.iterdir():
        with suppress(OSError):
            if time.time() - path.stat().st_mtime > _LEFTOVER_SECONDS and _is_unlocked(path):
                path.unlink()
