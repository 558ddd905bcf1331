"""Failing and full disks: no answer is lost after it was accepted, and everything works again later."""

from __future__ import annotations

import asyncio
import errno
import os
import shutil
import stat
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import httpx
import pandas as pd
import polars as pl
import pytest
from flyte.io import File

import flyteplugins.hitl as hitl
from flyteplugins.hitl.errors import StoreUnavailable
from tests.support.cli import COMMAND, cli_environment
from tests.support.pages import Page

pytestmark = pytest.mark.asyncio

WAIT_SECONDS = 30.0


@pytest.fixture
def store(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """The folder of the store that this process uses."""
    monkeypatch.setenv("FLYTE_HITL_STORE", str(tmp_path / "store"))
    return tmp_path / "store"


async def send_answer(event: hitl.Event[int], value: int) -> int:
    """Sends an answer with the idempotency key `one`. Returns the status code."""
    body = {
        "request_id": event.request_id,
        "response_path": event.response_path,
        "value": value,
        "idempotency_key": "one",
    }
    async with httpx.AsyncClient(timeout=WAIT_SECONDS) as client:
        return (await client.post(event.api_url, json=body)).status_code


async def form_text(event: hitl.Event[Any]) -> str:
    async with httpx.AsyncClient(timeout=WAIT_SECONDS) as client:
        return (await client.get(event.form_url)).text


def temporary_files(store: Path) -> list[str]:
    return [file.name for file in store.rglob("*") if "#" in file.name]


def fail_first_sync(fails: Callable[[os.stat_result], bool], monkeypatch: pytest.MonkeyPatch) -> None:
    """Fails the first `fsync` of each file. Linux too reports lost data only once."""
    sync, failed = os.fsync, set[int]()

    def fsync(descriptor: int) -> None:
        stats = os.fstat(descriptor)
        if fails(stats) and stats.st_ino not in failed:
            failed.add(stats.st_ino)
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        sync(descriptor)

    monkeypatch.setattr(os, "fsync", fsync)


async def test_an_answer_that_the_disk_lost_is_not_accepted(store: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    event = await hitl.new_event.aio("lost", data_type=int)
    with monkeypatch.context() as failing:
        fail_first_sync(lambda stats: stat.S_ISREG(stats.st_mode), failing)
        assert await send_answer(event, 1) == 503
        assert await event.status.aio() == "pending"

    assert temporary_files(store) == []
    assert await send_answer(event, 2) == 200
    assert await asyncio.wait_for(event.wait.aio(), WAIT_SECONDS) == 2


async def test_an_answer_whose_file_name_may_be_lost_is_not_accepted(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The file can be read, but may be gone after a power loss."""
    event = await hitl.new_event.aio("nameless", data_type=int)
    with monkeypatch.context() as failing:
        responses, sync = store / "responses", os.fsync

        def fsync(descriptor: int) -> None:
            if responses.exists() and os.path.samestat(os.fstat(descriptor), responses.stat()):
                raise OSError(errno.EIO, os.strerror(errno.EIO))
            sync(descriptor)

        failing.setattr(os, "fsync", fsync)
        assert await send_answer(event, 1) == 503
        assert "accepted" not in await form_text(event)

    assert await send_answer(event, 1) == 200
    assert "accepted" in await form_text(event)
    assert await asyncio.wait_for(event.wait.aio(), WAIT_SECONDS) == 1
    assert temporary_files(store) == []


@pytest.mark.parametrize("reason", [errno.ENOSPC, errno.EROFS])
async def test_a_full_or_read_only_disk_works_again_later(
    reason: int, store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    event = await hitl.new_event.aio("full", data_type=int)
    with monkeypatch.context() as full:
        write = os.write

        def write_half(descriptor: int, content: memoryview) -> int:
            if "#" not in os.readlink(f"/proc/self/fd/{descriptor}"):
                return write(descriptor, content)
            if len(content) < 20:
                raise OSError(reason, os.strerror(reason))
            return write(descriptor, content[: len(content) // 2])

        full.setattr(os, "write", write_half)
        assert await send_answer(event, 1) == 503
        asking = asyncio.ensure_future(hitl.new_event.aio("another", data_type=int))
        await asyncio.wait({asking}, timeout=1.0)
        assert not asking.done()

    assert await (await asyncio.wait_for(asking, WAIT_SECONDS)).status.aio() == "pending"
    assert temporary_files(store) == []
    assert await send_answer(event, 1) == 200
    assert await asyncio.wait_for(event.wait.aio(), WAIT_SECONDS) == 1


async def test_error_on_a_file_system_without_hard_links(store: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def link(*names: Any, **options: Any) -> None:
        raise OSError(errno.EPERM, os.strerror(errno.EPERM))

    monkeypatch.setattr(os, "link", link)

    with pytest.raises(StoreUnavailable, match=f"The file system of {store}.* has no hard links"):
        await hitl.new_event.aio("unlinked", data_type=int)


HANGING_DISK = """
import os, threading
os.environ["FLYTE_HITL_RETRY_SECONDS"] = "1"
import flyteplugins.hitl as hitl

import pytest
from tests.support.time_limits import shorten
shorten(pytest.MonkeyPatch(), store_call=1.0)
os.fsync = lambda descriptor: threading.Event().wait()
try:
    hitl.new_event("hanging", data_type=int)
except hitl.errors.StoreUnavailable as error:
    print("unavailable")
"""


async def test_a_process_can_exit_although_the_disk_hangs(store: Path) -> None:
    ended = await asyncio.to_thread(
        subprocess.run, [sys.executable, "-c", HANGING_DISK], capture_output=True, text=True, timeout=60, check=True
    )

    assert ended.stdout.strip() == "unavailable"


@pytest.mark.skipif(sys.platform != "linux", reason="uses /dev/full")
async def test_a_long_answer_can_be_sent_again_if_the_temporary_folder_is_full(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    event = await hitl.new_event.aio("long", data_type=str)
    monkeypatch.setattr("tempfile.TemporaryFile", lambda **_: Path("/dev/full").open("w+b"))  # noqa: SIM115
    body = {"request_id": event.request_id, "response_path": event.response_path, "value": "x" * 90_000}
    async with httpx.AsyncClient(timeout=WAIT_SECONDS) as client:
        assert (await client.post(event.api_url, json=body)).status_code == 503


def no_space(*_: object, **__: object) -> None:
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


@pytest.mark.parametrize("code", [errno.ENOSPC, errno.ESTALE])
async def test_the_folder_of_the_store_is_created_once_the_disk_works(
    code: int, store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise OSError(code, os.strerror(code))

    with monkeypatch.context() as broken:
        broken.setattr(Path, "mkdir", fail)
        asking = asyncio.ensure_future(hitl.new_event.aio("first", data_type=int))
        await asyncio.wait({asking}, timeout=0.2)

    assert await (await asking).status.aio() == "pending"
    assert stat.S_IMODE(os.stat(store).st_mode) == 0o700


async def test_a_file_is_shown_once_its_disk_works(store: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path, real_open, errors = store.parent / "notes.txt", Path.open, [OSError(errno.EIO, os.strerror(errno.EIO))]
    path.write_text("Notes")

    def open_file(file: Path, *arguments: Any, **options: Any) -> Any:
        if file == path and errors:
            raise errors.pop()
        return real_open(file, *arguments, **options)

    monkeypatch.setattr(Path, "open", open_file)
    event = await hitl.new_event.aio("first", data_type=int, show=path)

    assert (await event.status.aio(), errors) == ("pending", [])


async def test_tables_and_local_files_are_shown_without_a_temporary_folder(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    show = [pd.DataFrame({"ä": [1]}), pl.DataFrame({"ä": [1]}), pl.DataFrame({"ä": [[1]]}), File(path=__file__)]
    before = await hitl.new_event.aio("shown", data_type=int, show=show, idempotency_key="same")
    monkeypatch.setattr("tempfile.mkdtemp", no_space)

    event = await hitl.new_event.aio("shown", data_type=int, show=show, idempotency_key="same")

    assert event.request_id == before.request_id


@pytest.mark.parametrize(
    ("call", "code"),
    [("pathlib.Path.touch", errno.ENOSPC), ("pathlib.Path.touch", errno.EROFS), ("os.fsync", errno.EROFS)],
)
async def test_a_question_is_found_again_on_a_full_or_read_only_disk(
    call: str, code: int, store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise OSError(code, os.strerror(code))

    before = await hitl.new_event.aio("shown", data_type=int, show="Notes", idempotency_key="same")
    monkeypatch.setattr(call, fail)

    asking = hitl.new_event.aio("shown", data_type=int, show="Notes", idempotency_key="same")

    assert (await asyncio.wait_for(asking, WAIT_SECONDS)).request_id == before.request_id


@pytest.mark.parametrize(("free", "is_link"), [(2**29, True), (2**31, False)])
async def test_showing_an_upload_needs_no_more_space_on_an_almost_full_disk(
    free: int, is_link: bool, store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, someone could fill the disk despite their question's share of it."""
    event = await hitl.new_event.aio("upload", data_type=File)
    form = Page(await form_text(event))
    async with httpx.AsyncClient(timeout=WAIT_SECONDS) as client:
        files = {"value": ("data.bin", b"\0content")}
        assert (await client.post(urljoin(event.form_url, form.action), data=form.fields, files=files)).is_redirect
    upload = await asyncio.wait_for(event.wait.aio(), WAIT_SECONDS)

    usage = shutil.disk_usage(store)._replace(free=free)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    await hitl.new_event.aio("check", data_type=bool, show=upload)

    [attachment] = (store / "attachments").iterdir()
    assert attachment.samefile(upload.path) is is_link


async def test_uploads_that_are_shown_at_once_do_not_fill_the_disk(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await hitl.new_event.aio("first", data_type=bool)
    uploads = [store / "uploads" / str(number) for number in range(8)]
    uploads[0].parent.mkdir()
    for upload in uploads:
        upload.write_bytes(upload.name.encode().ljust(3 * 2**20, b"\0"))
    usage = shutil.disk_usage(store)

    def copies() -> int:
        return sum(each.stat().st_nlink == 1 for each in store.glob("attachments/*") if "#" not in each.name)

    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage._replace(free=2**30 + 2**22 - copies() * 3 * 2**20))
    await asyncio.gather(*(hitl.new_event.aio("check", data_type=bool, show=each) for each in uploads))

    assert copies() <= 4


async def test_the_authors_own_file_is_copied_even_on_an_almost_full_disk(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    await hitl.new_event.aio("first", data_type=bool)
    (invoice := store / "invoice.txt").write_text("Pay 9000")
    usage = shutil.disk_usage(store)._replace(free=2**29)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)

    await hitl.new_event.aio("check", data_type=bool, show=invoice)
    invoice.write_text("Pay 10")

    assert [each.read_text() for each in (store / "attachments").iterdir()] == ["Pay 9000"]


KILLED = """
import errno, os, pathlib, signal, unittest.mock
import flyteplugins.hitl as hitl

real_mkdir = pathlib.Path.mkdir

def mkdir(path, **options):
    if path.name == "hitl-processes":
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
    real_mkdir(path, **options)

with unittest.mock.patch.object(pathlib.Path, "mkdir", mkdir):
    hitl.new_event("while_full", data_type=int)
hitl.new_event("afterward", data_type=int)
os.kill(os.getpid(), signal.SIGKILL)
"""


async def test_a_killed_script_is_noticed_although_its_disk_was_full_before(store: Path) -> None:
    environment = cli_environment(FLYTE_HITL_STORE=str(store))
    await (await asyncio.create_subprocess_exec(sys.executable, "-c", KILLED, env=environment)).wait()

    process = await asyncio.create_subprocess_exec(*COMMAND, "list", env=environment, stdout=subprocess.PIPE)
    listing, _ = await process.communicate()

    assert b"while_full" in listing
    assert b"afterward" not in listing


WARNS = """
import logging, flyteplugins.hitl as hitl
hitl.new_event("logged", data_type=int)
logging.getLogger("flyteplugins.hitl").warning("The store is back.")
"""


@pytest.mark.skipif(sys.platform != "linux", reason="uses /dev/full")
@pytest.mark.parametrize(
    ("command", "code"), [((sys.executable, "-c", WARNS), 0), ((*COMMAND, "list"), 6)], ids=["script", "command"]
)
async def test_a_full_log_does_not_change_the_exit_code(command: tuple[str, ...], code: int, store: Path) -> None:
    environment = cli_environment(FLYTE_HITL_STORE=str(store))
    process = await asyncio.create_subprocess_exec("sh", "-c", '"$@" >/dev/full 2>&1', "sh", *command, env=environment)

    assert await process.wait() == code
