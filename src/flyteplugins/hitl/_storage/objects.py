"""Objects in a bucket or a local folder: obstore, plus retries, time limits, and errors that say how to fix them."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import errno
import io
import math
import os
import re
import shutil
import tempfile
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import timedelta
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, TypeVar, cast
from urllib.parse import unquote, urlsplit

import obstore
from obstore.exceptions import (
    AlreadyExistsError,
    BaseError,
    GenericError,
    PermissionDeniedError,
    PreconditionError,
    UnauthenticatedError,
)
from obstore.store import HTTPStore, LocalStore, MemoryStore, from_url

from .._core.concurrency import check_obstore, in_daemon_thread, jitter, store_slot, with_timeout
from ..errors import DamagedRecord, InvalidParameter, StoreUnavailable, TooManyRequests
from .folders import LocalFolder

if TYPE_CHECKING:
    from obstore import ObjectMeta
    from obstore.store import ClientConfig, ObjectStore, RetryConfig

T = TypeVar("T")
Mode = Literal["create", "overwrite"]

CALL_SECONDS = 15.0
"""The timeout for one call, including retries. People won't wait longer."""

RETRY_PAUSES = (0.05, 0.1, 0.2, 0.4, 0.8, 1.6)
"""Pauses between tries, in seconds. obstore itself retries for about 0.1 seconds only."""

_REFUSED_READS = 4
"""How often a read is repeated after status 401 or 403, which may come from one bad server among several."""

REPLY_SECONDS = 5
"""How long to wait for a small reply, or for the start of a large one. That leaves time for a retry."""

_CONNECT_TIMEOUT = "8s"
"""The client splits this evenly among a host's addresses, which gives each of S3's eight addresses one second.

With two addresses, the first must time out before `REPLY_SECONDS`.
"""

_CLIENT_OPTIONS: dict[str, Any] = {
    "timeout": f"{REPLY_SECONDS}s",
    "connect_timeout": _CONNECT_TIMEOUT,
    "pool_idle_timeout": "15s",  # A NAT may drop idle connections, and each would then cost a timeout.
}
_RETRY_CONFIG: RetryConfig = {"max_retries": 2, "retry_timeout": timedelta(seconds=10)}

_UNPOOLED_SECONDS = 20.0  # Longer than `pool_idle_timeout`, so that the pooled connections close in the meantime.

_FILES_PER_CALL = 200  # On a slow disk, reading the details of all files in a listing would time out.
_BULK_BYTES = 1024 * 1024  # Larger records get all of `CALL_SECONDS` for one try.

# For large objects. We can't send their parts again, so obstore has to be patient.
_BULK_OPTIONS: dict[str, Any] = {**_CLIENT_OPTIONS, "timeout": "60s"}
_BULK_RETRY_CONFIG: RetryConfig = {
    "max_retries": 10,
    "retry_timeout": timedelta(seconds=90),  # Longer than the timeout, or a request that hangs isn't retried.
    "backoff": {"max_backoff": timedelta(seconds=2)},
}

ERRORS = (BaseError, OSError)
_PANIC = "RustPanic"
_EXISTS = (AlreadyExistsError, PreconditionError, FileExistsError)
_PERMANENT_ERRORS = (PermissionDeniedError, UnauthenticatedError, OSError)
"""Errors that a retry doesn't fix. `OSError` means that a local disk failed, or that something is missing."""

_SET_STORE = (
    "Set FLYTE_HITL_STORE to a folder, or to a URL such as s3://bucket/hitl, az://container/hitl or gs://bucket/hitl."
)
_TRANSIENT_DISK_ERRORS = (
    *(errno.ENOSPC, errno.EDQUOT, errno.EIO, errno.EROFS, errno.EMFILE, errno.ENFILE),
    *(errno.ESTALE, errno.ETIMEDOUT, errno.ENOTCONN, errno.EHOSTDOWN, errno.EAGAIN),  # From network file systems.
)
"""Someone may free space, or the disk may come back. A missing permission won't fix itself."""


async def put_bytes(store: ObjectStore, path: str, content: bytes, mode: Mode = "overwrite") -> None:
    if isinstance(store, MemoryStore):
        # From a file, so that it keeps a copy. obstore 0.11 takes the GIL to free bytes while it holds its lock.
        # That deadlocks with a listing, which waits for that lock while it holds the GIL.
        await obstore.put_async(store, path, io.BytesIO(content), mode=mode, use_multipart=False)
    else:
        await obstore.put_async(store, path, content, mode=mode)


class ObjectExists(Exception):
    """The store says that the object exists. Read it to find out who wrote it."""


class Backend:
    """The objects under one root.

    Every method raises `StoreUnavailable` if the store can't be reached or fails.

    Args:
        store: `None` for a folder that couldn't be created yet.
        url: The store's name in messages.
        bulk: The same object store with longer timeouts, for large objects.
        unpooled: Variants of `store` and `bulk` that open a new connection for each request.
    """

    def __init__(
        self,
        store: ObjectStore | None,
        *,
        url: str,
        folder: LocalFolder | None = None,
        bulk: ObjectStore | None = None,
        unpooled: tuple[ObjectStore, ObjectStore] | None = None,
    ) -> None:
        self.url = url
        self._store = store
        self._bulk = bulk
        self.folder = folder
        self._unpooled = unpooled
        self._unpooled_until = -math.inf

    @property
    def store(self) -> ObjectStore:
        if self._unpooled and time.monotonic() < self._unpooled_until:
            return self._unpooled[0]
        if self._store is None:
            self._store = cast(LocalFolder, self.folder).open()
        return self._store

    @property
    def bulk(self) -> ObjectStore:
        if self._unpooled and time.monotonic() < self._unpooled_until:
            return self._unpooled[1]
        return self._bulk or self.store

    def store_for(self, size: int) -> ObjectStore:
        """The client for an object of this size. Small objects time out sooner, which leaves time for a retry."""
        return self.bulk if size > _BULK_BYTES else self.store

    @classmethod
    def at(cls, url: str, options: Mapping[str, Any] | None = None, *, fsync: bool = True) -> Backend:
        """Opens the objects at a URL. See `Store.at`."""
        shown_url = without_secrets(url)
        if problem := url_problem(url):
            raise InvalidParameter(f"The store `{shown_url}` can't be opened: {problem} {_SET_STORE}")
        root = folder_at(url)
        if root is not None:
            folder = LocalFolder(root, fsync=fsync)
            return cls(_open_folder(folder), url=str(root), folder=folder)
        options = options or {}
        # We set our own timeouts and retries, because a person is waiting.
        others = {name: value for name, value in options.items() if name not in ("client_options", "retry_config")}
        http = _plain_http(url, options.get("client_options", {}))

        def open_store(client_options: Mapping[str, Any], retry_config: RetryConfig) -> ObjectStore:
            client_config = cast("ClientConfig", {**client_options, **http})
            return from_url(url, client_options=client_config, retry_config=retry_config, **others)

        def open_clients(**more: str) -> tuple[ObjectStore, ObjectStore]:
            small = open_store(_CLIENT_OPTIONS | more, _RETRY_CONFIG)
            return small, open_store(_BULK_OPTIONS | more, _BULK_RETRY_CONFIG)

        try:
            store, bulk = open_clients()
            # Create these now, because the script may later change variables such as AWS_REGION.
            unpooled = open_clients(pool_max_idle_per_host="0")
        except (BaseError, ValueError, TypeError) as error:
            raise InvalidParameter(
                f"The store `{shown_url}` can't be opened: {_first_line(error)} {_SET_STORE}"
            ) from None
        if isinstance(store, (HTTPStore, MemoryStore)):
            raise InvalidParameter(
                f"The store `{shown_url}` can't be used because the workflow and the app can't share it. {_SET_STORE}"
            )
        return cls(store, url=shown_url, bulk=bulk, unpooled=unpooled)

    def reconnect(self) -> None:
        """Uses a new connection for each request for a while. Otherwise, each retry would go to the same bad server."""
        # The pooled clients get a turn in between. If the credential service is down, only they have credentials.
        if time.monotonic() > self._unpooled_until + CALL_SECONDS:
            self._unpooled_until = time.monotonic() + _UNPOOLED_SECONDS

    async def put(self, path: str, content: bytes, mode: Mode, *, is_durable: bool = True) -> None:
        """Writes a small object. Overwrites are retried. Creates aren't, because the reply may have been lost.

        Raises:
            ObjectExists: The object exists, or the store says so: see `docs/explanation/storage.md`.
        """
        write: Callable[[], Awaitable[object]]
        if self.folder is None:
            write = partial(put_bytes, self.store_for(len(content)), path, content, mode)
        else:
            write_file = partial(
                self.folder.write, path, (content,), overwrite=mode == "overwrite", is_durable=is_durable
            )
            write = partial(in_daemon_thread, write_file)
        if mode == "overwrite":
            await self.retry(write, "write", path)
            return
        _check_path(path)
        await check_obstore()
        try:
            with panics_as_errors():
                await write()
        except _EXISTS:
            raise ObjectExists(path) from None
        except ERRORS as error:
            raise self.handle_failure("write", path, error) from None

    async def get(self, path: str) -> bytes | None:
        """Reads a small object, or returns `None` if there is none."""

        async def read() -> bytes | None:
            try:
                found = await obstore.get_async(self.store, path)
                return bytes(await found.bytes_async())
            except FileNotFoundError as error:
                await self.check_missing(path, error)
                return None

        content = await self.retry(read, "read", path)
        if self.folder is None:
            return content
        if content is None and await self.folder.is_folder(path):
            raise DamagedRecord(
                f"{self.display_path(path)} is a folder, but should be a file. "
                "Move it elsewhere to continue without it."
            )
        if content is not None and self.folder.may_be_lost(path):
            await self.confirm(path)
        return content

    async def check_missing(self, path: str, error: FileNotFoundError) -> None:
        """Checks a read that found nothing. While a store is down, its gateway may reply 404 to everything.

        Raises:
            BaseError: The object may exist, so read it again.
        """
        if self.folder is None and "status code" in str(error) and not _NO_SUCH_OBJECT.search(str(error)):
            # A listing fails on a 404, so its result can be trusted.
            size = await self._listed_size(path)
            if size is not None:
                raise GenericError("Its server replied 404, although the object exists.")

    async def listed_size(self, path: str) -> int | None:
        """The size of an object in a bucket's listing, or `None` if it isn't listed."""
        return await self.retry(partial(self._listed_size, path), "read", path)

    async def _listed_size(self, path: str) -> int | None:
        async for page in obstore.list(self.store, prefix=path.rpartition("/")[0], offset=path[:-1]):
            for entry in page:
                if entry["path"] >= path:
                    return entry["size"] if entry["path"] == path else None
        return None

    async def confirm(self, path: str) -> None:
        """Makes an existing object durable. Only a local folder needs it; see `LocalFolder.confirm`."""
        if self.folder is not None:
            await self.retry(partial(in_daemon_thread, self.folder.confirm, path), "write", path)

    async def check_room(self, folder: str, other_files: int = 0) -> None:
        """Keeps one question from filling a local store. Call it before writing a client's data to a folder.

        Args:
            folder: The folder with the question's data.
            other_files: The number of small files outside the folder that count toward the same share.

        Raises:
            TooManyRequests: The disk is almost full, and the folder takes up more space than is left.
        """
        if self.folder is None:
            return
        if await self.retry(partial(in_daemon_thread, self.folder.is_over_share, folder, other_files), "read", folder):
            raise TooManyRequests(
                "The store's disk is almost full, and this question has used up its share. Ask the app's operator to "
                "free up space, then try again."
            )

    async def head(self, path: str) -> ObjectMeta | None:
        """Reads the size and time of an object. Unlike `get`, it may also return `None` during an outage."""

        async def read() -> ObjectMeta | None:
            try:
                meta = await obstore.head_async(self.store, path)
            except FileNotFoundError:
                return None
            if self.folder is None and not meta["last_modified"].timestamp():  # Such as a gateway's maintenance page.
                raise GenericError("Its server replied without the time of the object.")
            return meta

        return await self.retry(read, "read", path)

    async def list_objects(self, folder: str, after: str = "") -> AsyncGenerator[ObjectMeta, None]:
        """Lists the objects below a folder in the order of their paths, starting after the path `after`.

        If a reply is cut off, the listing continues after the last path it has seen.
        """
        if self.folder is not None:
            paths = await self.retry(partial(in_daemon_thread, self.folder.list_paths, folder, after), "list", folder)
            for start in range(0, len(paths), _FILES_PER_CALL):
                describe = partial(in_daemon_thread, self.folder.describe, paths[start : start + _FILES_PER_CALL])
                for file in await self.retry(describe, "list", folder):
                    yield file
            return
        listing: Any = None

        async def next_page() -> Any:
            nonlocal listing
            if listing is None:
                listing = obstore.list(self.store, prefix=folder, offset=after or None, chunk_size=1000)
            try:
                with panics_as_errors():
                    return await anext(listing, None)
            except BaseException:
                # Also after a timeout. A listing that was renewing the credentials blocks all calls until it's freed.
                listing = None
                raise

        while (page := await self.retry(next_page, "list", folder)) is not None:
            # Azure ignores the offset.
            entries = [entry for entry in page if entry["path"] > after]
            for entry in entries:
                after = entry["path"]
                yield entry

    async def delete(self, path: str) -> None:
        async def delete() -> None:
            with contextlib.suppress(FileNotFoundError):
                await obstore.delete_async(self.store, path)

        await self.retry(delete, "delete", path)

    async def retry(self, call: Callable[[], Awaitable[T]], verb: str, path: str) -> T:
        """Makes a call that is safe to repeat, and repeats it for a few seconds if it fails.

        If `verb` is `read`, it's also repeated a few times if the store refuses it.
        """
        _check_path(path)
        await check_obstore()
        last_error: Exception | None = None

        async def despite_refusals() -> T:
            for _ in range(_REFUSED_READS if verb == "read" else 0):
                with contextlib.suppress(PermissionDeniedError, UnauthenticatedError):
                    return await call()
            return await call()

        async def tries() -> T:
            nonlocal last_error
            for pause in (*RETRY_PAUSES, None):
                try:
                    with panics_as_errors():
                        return await despite_refusals()
                except ERRORS as error:
                    last_error = error
                    if pause is None or isinstance(error, _PERMANENT_ERRORS):
                        break
                    await asyncio.sleep(jitter(pause))
            raise self.handle_failure(verb, path, last_error)

        try:
            async with store_slot():
                return await with_timeout(CALL_SECONDS, tries())
        except asyncio.TimeoutError:
            raise self.handle_failure(verb, path, last_error) from None

    async def with_timeout(self, call: Callable[[], Awaitable[T]], verb: str, path: str) -> T:
        """Makes a call with the standard timeout."""
        try:
            async with store_slot():
                return await with_timeout(CALL_SECONDS, call())
        except asyncio.TimeoutError:
            raise self.handle_failure(verb, path, None) from None

    def handle_failure(self, verb: str, path: str, error: Exception | None) -> StoreUnavailable:
        """Reconnects if a server has replied with an error, and returns the error to raise.

        Args:
            error: Why the call failed, or `None` if it took too long.
        """
        retry_for_seconds = math.inf
        if error is None:
            problem = f"no answer within {CALL_SECONDS:g} seconds. {_TRY_AGAIN}"
        else:
            if "status code" in str(error):
                self.reconnect()
            problem = _explain(error)
            if path.startswith("responses/") and (capability := path.removesuffix(".json").partition(".")[2]):
                problem = problem.replace(capability, "…")  # Not the whole path, because a client may have escaped it.
            is_permanent = self.folder is not None and _errno_of(error) not in _TRANSIENT_DISK_ERRORS
            retry_for_seconds = 0.0 if is_permanent else seconds_to_retry(error)
        return StoreUnavailable(f"The store could not {verb} {self.display_path(path)}: {problem}", retry_for_seconds)

    def url_of(self, path: str) -> str:
        """Where other programs find an object: a URL for fsspec, or a path on this machine."""
        _check_path(path)
        if self.folder is not None:
            return self.folder.full_path(path)
        url = f"{self.url.rstrip('/')}/{path}"
        return f"abfs{url[2:]}" if url.startswith("az://") else url

    def display_path(self, path: str) -> str:
        """A path for messages."""
        return f"{self.url.rstrip('/')}/{_without_capability(path)}"


class MemoryBackend(Backend):
    """Objects in memory, for tests."""

    def __init__(self) -> None:
        super().__init__(MemoryStore(), url="memory://")

    def url_of(self, path: str) -> str:
        """A file with the same content, because other programs can't read this memory."""
        copy = _folder_for_copies() / path.rpartition("/")[2]
        if not copy.exists():
            copy.write_bytes(bytes(obstore.get(self.store, path).bytes()))
        return str(copy)


@cache
def _folder_for_copies() -> Path:
    """A temporary folder. It exists until the process ends, because a test looks at its results at the very end."""
    folder = Path(tempfile.mkdtemp(prefix="flyteplugins-hitl-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


def _open_folder(folder: LocalFolder) -> LocalStore | None:
    try:
        return folder.open()
    except ERRORS as error:
        if is_disk_down(error):
            return None  # Each read tries again, so this is an outage like any other.
        reason = "It is a file." if isinstance(error, FileExistsError) else _first_line(error)
        raise InvalidParameter(
            f"The store folder {folder.root} can't be used: {reason} Set FLYTE_HITL_STORE to a writable folder."
        ) from None


def _check_path(path: str) -> None:
    """Rejects a path that leads outside the store. Only a damaged record can contain one."""
    if "\\" in path or "\0" in path or any(part in ("", ".", "..") for part in path.split("/")):
        raise DamagedRecord(
            f"A record contains {path!r}, which is not a path in the store. Another program wrote the record."
        )


def _without_capability(path: str) -> str:
    """A path for messages, which end up in logs. Anyone who knows the full path of an outcome can answer."""
    return path.partition(".")[0] if path.startswith("responses/") else path


# URLs

_ALLOW_HTTP = {
    "s3": "AWS_ALLOW_HTTP",
    "az": "AZURE_ALLOW_HTTP",
    "abfs": "AZURE_ALLOW_HTTP",
    "abfss": "AZURE_ALLOW_HTTP",
    "gs": "GOOGLE_ALLOW_HTTP",
}

_SCHEME = re.compile(r"[A-Za-z][A-Za-z0-9+.-]+:")
"""At least two letters, because `C:` is a Windows drive."""


def url_problem(url: str) -> str | None:
    """Why a store's URL is probably a typo, or `None` if it looks right.

    Without this check, `s3:/bucket` would be a folder, and the app and the workflow wouldn't share a store.
    """
    if "://" not in url:
        return "A URL needs `//`. If this is a folder, add `./` at the start." if _SCHEME.match(url) else None
    parts = urlsplit(url)
    if parts.scheme == "file" and parts.netloc not in ("", "localhost"):
        return f"A file URL has three slashes: file:///{parts.netloc}{parts.path}."
    return None


def folder_at(url: str) -> Path | None:
    """The folder at a URL, or `None` if it is an object store."""
    if "://" not in url:
        return Path(url).expanduser().absolute()
    parts = urlsplit(url)
    return Path(unquote(parts.path)) if parts.scheme == "file" else None


def without_secrets(url: str) -> str:
    """A URL for messages, without credentials."""
    if "://" not in url:
        return url
    parts = urlsplit(url)
    before, _, host = parts.netloc.rpartition("@")
    if parts.scheme in ("abfs", "abfss") and before and ":" not in before:
        host = parts.netloc  # The part before the `@` is the name of the container.
    return f"{parts.scheme}://{host}{parts.path}"


def _plain_http(url: str, client_options: Mapping[str, Any]) -> dict[str, Any]:
    """Allows plain HTTP if the caller or the environment does: obstore ignores the environment if it gets options."""
    allowed = client_options.get("allow_http") or os.environ.get(_ALLOW_HTTP.get(urlsplit(url).scheme, ""), "")
    return {"allow_http": True} if str(allowed).lower() in ("true", "1") else {}


# Errors

_ADDRESS = "the address of the store (FLYTE_HITL_STORE, if set)"
_SERVER = f"{_ADDRESS} and of its server, such as AWS_ENDPOINT_URL"
_TRY_AGAIN = f"Nothing was lost. Try again in a moment. If it still fails, check that the store is up, and {_SERVER}."
_FIX_DISK = "Nothing was lost. Set FLYTE_HITL_STORE to a writable folder on a disk with free space."
_FIX_PERMISSIONS = (
    "Nothing was lost. Give this process credentials that can read, create and list objects in the store, or "
    f"correct {_ADDRESS}."
)
_FIX_TLS = f"Nothing was lost. Correct {_SERVER}, or make this machine trust the certificate."

REFUSED_SECONDS = 90.0
"""How long a server may reject us before we give up. New credentials and restarts may take a minute."""


@dataclass(frozen=True)
class _Cause:
    """A known cause of errors.

    Attributes:
        pattern: Matches the client library's message.
        retry_for_seconds: How long it may last before it counts as permanent.
    """

    pattern: str
    reason: str
    fix: str = _TRY_AGAIN
    retry_for_seconds: float = math.inf


_CAUSES = (
    # A missing object is not an error, so this is about the bucket.
    _Cause(
        r"status code: 404|NoSuchBucket|ContainerNotFound",
        "there is no such bucket or container",
        f"Nothing was lost. Create it, or correct {_SERVER}.",
        REFUSED_SECONDS,
    ),
    _Cause(
        r"token request|/latest/api/token|/metadata/identity/oauth2/token",
        "no credentials were found",
        _FIX_PERMISSIONS,
        REFUSED_SECONDS,
    ),
    _Cause(
        r"redirect without LOCATION|AuthorizationHeaderMalformed",
        "the bucket is in another region",
        f"Nothing was lost. Set AWS_REGION to the region of the bucket, such as eu-west-1, or correct {_ADDRESS}.",
        REFUSED_SECONDS,
    ),
    _Cause(r"ExpiredToken", "the credentials of this process have expired", _FIX_PERMISSIONS, REFUSED_SECONDS),
    _Cause(r"status code: 40[13]", "this process doesn't have permission", _FIX_PERMISSIONS, REFUSED_SECONDS),
    _Cause(r"failed to lookup address", "its server's host name can't be resolved"),
    _Cause(r"ConnectionRefused", "its server refused the connection"),
    _Cause(r"NotValidYet", "its certificate isn't valid yet, so this machine's clock may be behind"),
    _Cause(r"InvalidCertificate", "the certificate of its server is not trusted", _FIX_TLS, REFUSED_SECONDS),
    _Cause(
        r"InvalidContentType",
        "its server doesn't support TLS, or the address should start with http://",
        _FIX_TLS,
        REFUSED_SECONDS,
    ),
    _Cause(
        r"http://.*builder error",
        "plain HTTP is not allowed",
        "Nothing was lost. Use https://, or set AWS_ALLOW_HTTP=true (AZURE_ALLOW_HTTP, GOOGLE_ALLOW_HTTP).",
        0.0,
    ),
    _Cause(_PANIC, "obstore crashed, probably on a reply from the credential service", _TRY_AGAIN, REFUSED_SECONDS),
    _Cause(r"TimedOut", "its server did not answer in time"),
)

_SERVER_URL = re.compile(r"https?://[^/\s,]+")
_NO_SUCH_OBJECT = re.compile(r"<Code>(NoSuchKey|BlobNotFound)</Code>")
_ERROR_CODE = re.compile(r"<Code>(\w{1,80})</Code>")


@contextlib.contextmanager
def panics_as_errors() -> Iterator[None]:
    """Raises obstore's panics as `GenericError`. obstore panics if AWS's metadata service returns a web page."""
    try:
        yield
    except BaseException as error:
        # From its async and blocking calls. Neither class can be imported.
        if type(error).__name__ not in (_PANIC, "PanicException"):
            raise
        raise GenericError(_PANIC) from None


def _cause_of(error: Exception) -> _Cause | None:
    return next((cause for cause in _CAUSES if re.search(cause.pattern, str(error))), None)


def seconds_to_retry(error: Exception) -> float:
    """How long an error from a bucket may last before it counts as permanent."""
    cause = _cause_of(error)
    return math.inf if cause is None else cause.retry_for_seconds


def is_disk_down(error: Exception) -> bool:
    """Whether a path that can't be opened may work later. A read-only disk usually means that the path is wrong."""
    code = _errno_of(error) if isinstance(error, ERRORS) else None
    return code in _TRANSIENT_DISK_ERRORS and code != errno.EROFS


def is_disk_full(error: Exception) -> bool:
    # `tempfile` hides the reason if it can't write to any folder.
    return _errno_of(error) in (errno.ENOSPC, errno.EDQUOT) or "No usable temporary directory" in str(error)


def _errno_of(error: Exception) -> int | None:
    """The system's error number. obstore only has it in its messages."""
    found = re.search(r"\(os error (\d+)\)", str(error))
    return int(found[1]) if found else getattr(error, "errno", None)


def _explain(error: Exception) -> str:
    """Why a call failed, and how to fix it."""
    message = str(error)
    cause = _cause_of(error)
    if cause is None:
        is_local = isinstance(error, OSError) or "LocalFileSystem" in message
        return f"{_first_line(error)} {_FIX_DISK if is_local else _TRY_AGAIN}"
    server, code = _SERVER_URL.search(message), _ERROR_CODE.search(message)
    details = ""
    if server is not None:
        host = server.group().rpartition("@")[2]
        details = f" ({host}, {code.group(1)})" if code else f" ({host})"
    return f"{cause.reason}{details}. {cause.fix}"


def _first_line(error: Exception) -> str:
    """The first line of a client library's message. Queries are removed, because Azure's contain signatures."""
    line = (str(error).splitlines() or [type(error).__name__])[0]
    shown = " ".join(word.partition("?")[0] if "://" in word else word for word in line.split())
    return shown if shown.endswith((".", "!", "?")) else shown + "."
