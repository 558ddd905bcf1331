"""Object stores on this machine.

Stores differ in what they do when two clients create the same object. So the tests use real ones.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import hmac
import os
import shutil
import sys
import tempfile
import uuid
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from email.utils import format_datetime
from pathlib import Path
from typing import TYPE_CHECKING

import httpx
import obstore
from obstore.store import LocalStore, S3Store, from_url

from tests.support.processes import LOOPBACK, accepts_connections, free_port, server_process

if TYPE_CHECKING:
    from obstore.store import ObjectStore

BUCKET = "hitl-tests"

_ACCESS_KEY = "hitl-access"
_SECRET_KEY = "hitl-secret-of-no-value"

# The account that Azurite's documentation publishes.
_AZURE_ACCOUNT = "devstoreaccount1"
_AZURE_KEY = "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="


@dataclass(frozen=True, kw_only=True)
class RunningStore:
    """An object store with one bucket.

    Attributes:
        url: The URL of the bucket.
        environment: The variables that `obstore.store.from_url(url)` needs.
        port: The port of the server.
    """

    url: str
    environment: dict[str, str]
    port: int

    def fresh(self) -> str:
        """Returns the URL of an unused prefix."""
        return f"{self.url}/{uuid.uuid4().hex}"


@contextlib.contextmanager
def use_env(environment: Mapping[str, str]) -> Iterator[None]:
    """Replaces all `AWS_` and `AZURE_` variables until the block ends. A store only reads them when it's created."""
    before = dict(os.environ)
    for name in before:
        if name.startswith(("AWS_", "AZURE_")):
            del os.environ[name]
    os.environ.update(environment)
    try:
        yield
    finally:
        os.environ.clear()
        os.environ.update(before)


@contextlib.contextmanager
def ministack() -> Iterator[RunningStore]:
    """Runs ministack, an S3-compatible store in memory. It starts in half a second, and doesn't check signatures."""
    variables = {
        "BIND_HOST": LOOPBACK,
        "SERVICES": "s3",
        # These would start even if they aren't in `SERVICES`.
        "IOT_MTLS_ENABLED": "0",
        "SFTP_ENABLED": "0",
        # Ministack deletes its old containers. Keep it away from Docker.
        "DOCKER_HOST": "unix:///nonexistent",
    }
    with _s3_server(
        lambda port, data: [sys.executable, "-m", "ministack"], variables, port_variable="GATEWAY_PORT"
    ) as store:
        yield store


@contextlib.contextmanager
def seaweedfs() -> Iterator[RunningStore]:
    """Runs SeaweedFS, an S3-compatible store on disk. Concurrent creates of one object take it seconds."""

    def command(port: int, data: Path) -> list[str]:
        options = [f"-dir={data}", f"-ip={LOOPBACK}", f"-ip.bind={LOOPBACK}", f"-s3.port={port}"]
        return [_program("weed"), "mini", *options, "-webdav=false", "-admin.ui=false", "-master.telemetry=false"]

    # A regular shutdown takes 15 to 25 seconds.
    with _s3_server(command, {}, grace=0) as store:
        yield store


@contextlib.contextmanager
def rclone() -> Iterator[RunningStore]:
    """Runs `rclone serve s3`, which ignores `If-None-Match`. So two clients can create the same object."""

    def command(port: int, data: Path) -> list[str]:
        keys = f"{_ACCESS_KEY},{_SECRET_KEY}"
        return [_program("rclone"), "serve", "s3", "--addr", f"{LOOPBACK}:{port}", "--auth-key", keys, str(data)]

    with _s3_server(command, {}) as store:
        yield store


@contextlib.contextmanager
def _s3_server(
    command: Callable[[int, Path], list[str]],
    variables: Mapping[str, str],
    *,
    port_variable: str = "PORT",
    grace: float = 5.0,
) -> Iterator[RunningStore]:
    port = free_port()
    credentials = {"AWS_ACCESS_KEY_ID": _ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": _SECRET_KEY}
    environment = {
        **credentials,
        "AWS_ENDPOINT_URL": f"http://{LOOPBACK}:{port}",
        "AWS_REGION": "us-east-1",
        "AWS_ALLOW_HTTP": "true",
        "AWS_VIRTUAL_HOSTED_STYLE_REQUEST": "false",
        "NO_PROXY": LOOPBACK,
    }
    url = f"s3://{BUCKET}"
    with use_env(environment):
        bucket = S3Store.from_url(url, client_options={"allow_http": True})

    def ready() -> bool:
        # S3 creates a bucket when the object's name is empty.
        reply = httpx.put(obstore.sign(bucket, "PUT", "", timedelta(minutes=5)))
        return reply.status_code in (200, 409) and accepts_writes(url, environment)

    with tempfile.TemporaryDirectory(prefix="hitl-", ignore_cleanup_errors=True) as name:
        folder = Path(name)
        (folder / "data").mkdir()
        with server_process(
            command(port, folder / "data"),
            ready=ready,
            log=folder / "server.log",
            environment={**_home(folder), **credentials, port_variable: str(port), **variables},
            folder=folder,
            grace=grace,
        ):
            yield RunningStore(url=url, environment=environment, port=port)


@contextlib.contextmanager
def azurite() -> Iterator[RunningStore]:
    """Runs Azurite, Microsoft's emulator of Azure Blob Storage."""
    port = free_port()
    endpoint = f"http://{LOOPBACK}:{port}/{_AZURE_ACCOUNT}"
    environment = {
        "AZURE_STORAGE_ENDPOINT": endpoint,
        "AZURE_STORAGE_ACCOUNT_NAME": _AZURE_ACCOUNT,
        "AZURE_STORAGE_ACCOUNT_KEY": _AZURE_KEY,
        "AZURE_ALLOW_HTTP": "true",
        "NO_PROXY": LOOPBACK,
    }
    with tempfile.TemporaryDirectory(prefix="hitl-", ignore_cleanup_errors=True) as name:
        folder = Path(name)
        program = _program("azurite-blob")
        command = [program, "--blobHost", LOOPBACK, "--blobPort", str(port), "--location", str(folder / "data")]
        with server_process(
            [*command, "--disableTelemetry", "--skipApiVersionCheck", "--silent"],
            ready=lambda: accepts_connections(port),
            log=folder / "server.log",
            environment=_home(folder),
            folder=folder,
        ):
            httpx.put(f"{endpoint}/{BUCKET}?restype=container", headers=_container_headers()).raise_for_status()
            yield RunningStore(url=f"az://{BUCKET}", environment=environment, port=port)


def _container_headers() -> dict[str, str]:
    """Signs the request that creates the container, because obstore can't."""
    signed = {"x-ms-date": format_datetime(datetime.now(timezone.utc), usegmt=True), "x-ms-version": "2021-12-02"}
    resource = f"/{_AZURE_ACCOUNT}/{_AZURE_ACCOUNT}/{BUCKET}\nrestype:container"
    text = "PUT" + "\n" * 12 + "".join(f"{name}:{value}\n" for name, value in signed.items()) + resource
    digest = hmac.digest(base64.b64decode(_AZURE_KEY), text.encode(), hashlib.sha256)
    return signed | {"Authorization": f"SharedKey {_AZURE_ACCOUNT}:{base64.b64encode(digest).decode()}"}


def accepts_writes(url: str, environment: Mapping[str, str]) -> bool:
    """Writes an object, which fails while a store is still starting."""
    with use_env(environment):
        open_store(url).put("ready", b"")
    return True


def _program(name: str) -> str:
    cache = Path(__file__).resolve().parents[2] / ".cache"
    folders = [cache / "stores/bin", cache / "azurite/node_modules/.bin", os.environ.get("PATH", "")]
    found = shutil.which(name, path=os.pathsep.join(map(str, folders)))
    assert found, f"{name} isn't installed. Run `make test` once."
    return found


def _home(folder: Path) -> dict[str, str]:
    """Hides the developer's settings and credentials from a server."""
    return {"PATH": os.environ.get("PATH", os.defpath), "HOME": str(folder), "TMPDIR": str(folder)}


def open_store(url: str) -> ObjectStore:
    """Opens a store by its URL or folder, without the code under test."""
    if "://" not in url:
        return LocalStore(url, mkdir=True)
    return from_url(url, client_options={"timeout": "20s", "allow_http": True})


def read_objects(url: str) -> dict[str, bytes]:
    """Returns all objects by path. In a folder, this includes temporary files."""
    if "://" not in url:
        files = [path for path in Path(url).rglob("*") if path.is_file()]
        try:
            return {str(path.relative_to(url)): path.read_bytes() for path in files}
        except FileNotFoundError:  # The app has just removed a temporary file.
            return read_objects(url)
    objects = open_store(url)
    return {entry["path"]: bytes(objects.get(entry["path"]).bytes()) for page in objects.list() for entry in page}


def object_versions(url: str) -> dict[str, bytes | str | None]:
    """Returns a value for each object that changes with its content."""
    if "://" not in url:
        return {**read_objects(url)}
    return {entry["path"]: entry["e_tag"] for page in open_store(url).list() for entry in page}
