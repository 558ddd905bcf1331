"""Turns what an author passes as `show=` into stored attachments."""

from __future__ import annotations

import re
import tempfile
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from functools import cache, partial
from pathlib import Path
from typing import Any

from .._core.concurrency import Slots, in_thread
from .._storage.blobs import Blobs, ChangedWhileRead
from .._storage.objects import is_disk_down, is_disk_full
from .._storage.records import Attachment, StoredFile
from .._text import short_repr, type_of
from ..errors import InvalidParameter, StoreUnavailable
from .attachments import CannotShow, Draft, Workspace, is_a
from .converters import CONVERTERS, to_draft, to_show_object

MAX_SHOWN = 50
MAX_TITLE_CHARACTERS = 200

_NAME = re.compile(r"\w[\w.-]{0,99}")

_downloads = Slots(6)
"""Limits the temporary copies of remote files, and leaves some threads for other attachments."""


Retry = Callable[[Callable[[], Awaitable[Any]]], Awaitable[Any]]
"""Makes a call, and repeats it during an outage."""


async def store_attachments(show: object, blobs: Blobs, retry: Retry = lambda call: call()) -> tuple[Attachment, ...]:
    """Stores what `new_event(show=...)` was given: one object or a list."""
    is_list = isinstance(show, (list, tuple))
    things: Sequence[Any] = show if isinstance(show, (list, tuple)) else [show]
    if len(things) > MAX_SHOWN:
        raise InvalidParameter(
            f"`show` has {len(things):,} objects. The limit is {MAX_SHOWN}. Show the most important ones, and "
            "pack the others into a file."
        )
    attachments: list[Attachment] = []
    for number, thing in enumerate(things):
        parameter = f"`show[{number}]`" if is_list else "`show`"
        try:
            async with _downloads.acquire() if _needs_download(thing) else nullcontext():
                attachments.append(await _store_attachment(thing, number, blobs, retry))
        except CannotShow as error:
            raise InvalidParameter(f"{parameter}: {error}") from None
        except (OSError, ChangedWhileRead) as error:
            reason = "it changed in the meantime" if isinstance(error, ChangedWhileRead) else str(error)
            raise InvalidParameter(
                f"{parameter} couldn't be read completely: {reason}. Finish writing the file before you show it."
            ) from None
    return _with_names(attachments)


def _needs_download(thing: Any) -> bool:
    parts = vars(thing).values() if isinstance(thing, tuple(CONVERTERS)) else [thing]
    return any(is_a(part, "flyte", "File") and "://" in part.path for part in parts)


async def _convert(thing: object, number: int) -> tuple[Any, Draft, ExitStack]:
    """Returns the object to show, its files, and a context manager that deletes the temporary ones."""

    @cache
    def get_folder() -> Path:
        # After a cancellation, the thread may still write here.
        return Path(folders.enter_context(tempfile.TemporaryDirectory(prefix="hitl-show-", ignore_cleanup_errors=True)))

    with ExitStack() as folders:
        workspace = Workspace(get_folder=get_folder, stem=f"shown-{number + 1}")
        try:
            shown = await in_thread(to_show_object, thing, workspace, is_slow=True)
            _check_labels(shown)
            draft = await in_thread(partial(to_draft, shown, workspace, is_guess=shown is not thing), is_slow=True)
            return shown, draft, folders.pop_all()
        except OSError as error:
            if not is_disk_full(error):
                raise
            raise StoreUnavailable("`show` needs a temporary file. Free up disk space, or set TMPDIR.") from None


async def _store_attachment(thing: object, number: int, blobs: Blobs, retry: Retry) -> Attachment:
    async def convert() -> tuple[Any, Draft, ExitStack]:
        try:
            with _disk_errors_as_outages():
                return await _convert(thing, number)
        except StoreUnavailable:
            await blobs.store.require_up()  # The file may only seem to be missing, like everything else on its server.
            raise

    async def put(content: Any) -> tuple[str, int]:
        with _disk_errors_as_outages():
            return await blobs.put(content)

    # Each step has its own retries. A plot may look different if it's drawn again, which would change the question.
    shown, draft, folders = await retry(convert)
    with folders:
        files = []
        for each in draft.files:
            digest, size = await retry(partial(put, each.content))
            files.append(StoredFile(digest=digest, size=size, media_type=each.media_type, file_name=each.file_name))
        preview = None if draft.preview is None else (await retry(partial(blobs.put, draft.preview)))[0]
    return Attachment(
        kind=draft.kind, title=shown.title, name=shown.name, files=tuple(files), preview=preview, details=draft.details
    )


@contextmanager
def _disk_errors_as_outages() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        if not is_disk_down(error):
            raise
        raise StoreUnavailable(f"`show` can't be read: {error}. Check the disk.") from None


def _check_labels(shown: Any) -> None:
    for field, limit in (("title", MAX_TITLE_CHARACTERS), ("alt", 1_000), ("name", 100)):
        words = getattr(shown, field, "")
        if not isinstance(words, str):
            raise CannotShow(f"`{field}={short_repr(words)}` is {type_of(words)}. Pass text.")
        if len(words) > limit:
            raise CannotShow(f"`{field}` has {len(words):,} characters. The limit is {limit:,}. Shorten it.")
        if re.search(r"[\ud800-\udfff]", words):
            raise CannotShow(f"`{field}` contains half of a surrogate pair, which isn't valid Unicode. Remove it.")
    if shown.name and not _NAME.fullmatch(shown.name):
        raise CannotShow(
            f"`name={short_repr(shown.name)}` can't be used in a prompt. Use letters, digits, dots, hyphens and "
            "underscores, and start with a letter or digit."
        )


def _with_names(attachments: Sequence[Attachment]) -> tuple[Attachment, ...]:
    """Checks that names are unique. An image without a name gets its file name, if no other attachment uses it."""
    given = Counter(attachment.name for attachment in attachments if attachment.name)
    taken = Counter(attachment.name or attachment.files[0].file_name for attachment in attachments)
    named = []
    for attachment in attachments:
        name = attachment.name or attachment.files[0].file_name
        if attachment.name and given[name] > 1:
            raise InvalidParameter(f"`show` has several objects with the name {name!r}. Give each its own `name=`.")
        if not attachment.name and attachment.kind == "image" and taken[name] == 1 and _NAME.fullmatch(name):
            attachment = attachment.model_copy(update={"name": name})
        named.append(attachment)
    return tuple(named)
