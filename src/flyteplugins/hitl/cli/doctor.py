"""`doctor`: checks the store, the app and the settings."""

from __future__ import annotations

import asyncio
import contextlib
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any, Literal

import rich_click as click
from rich.text import Text

from .._core.concurrency import in_daemon_thread, run_sync, with_timeout
from .._core.settings import Settings, source_of, variable_of
from .._core.version import __version__
from .._events.links import SIGNING_KEY_PATH, Links
from .._flyte.context import open_store
from .._flyte.endpoint import ProbeResult, ServerKind, probe
from .._storage.objects import folder_at, without_secrets
from .._storage.records import SigningKey
from .._storage.store import CLOCK_PATH, Clock, Store, StoreClock, SystemClock
from .._text import clean_line
from ..errors import HitlError, StoreRefused, StoreUnavailable
from .questions import check_address, script_app
from .session import ExitCode, Output, common_options, examples, find_store, is_missing

State = Literal["ok", "warning", "failed", "skipped"]

SETTINGS = "Settings are valid"
REACHABLE = "Store is reachable"
WRITABLE = "Store is writable"
CREATE_ONLY = "Store supports create-only writes"
CLOCK = "Clock is in sync with the store"
APP = "App is running"
VERSION = "App has the same version"
SAME_STORE = "App uses the same store"

_SYMBOLS = {"ok": ("✓", "green"), "warning": ("!", "yellow"), "failed": ("✗", "red"), "skipped": ("–", "dim")}

_CHECK_SECONDS = 10.0
_APP_SECONDS = 12.0
"""The app first checks its own store."""
_TEST_BYTES = 1024 * 1024
_MAX_CLOCK_SKEW_SECONDS = 5
_MAX_SCRIPTS = 20


@dataclass(frozen=True)
class Finding:
    """What a check found, and how to fix it."""

    state: State
    detail: str
    fix: str = ""


@click.command(epilog=examples("flyte hitl doctor", "flyte hitl doctor --endpoint https://hitl.example.org"))
@click.option(
    "--endpoint", metavar="URL", callback=check_address, help="Address of the app. Defaults to FLYTE_HITL_ENDPOINT."
)
@common_options
def doctor(endpoint: str | None, store: str | None, as_json: bool) -> None:
    """Check your setup and explain how to fix problems."""
    output = Output(as_json=as_json, store=store)
    settings: Mapping[str, object] = {}
    try:
        given = Settings.from_environment()
        settings = asdict(given) | {"notify": None if given.notify is None else "(hidden)"}
        checks = _Doctor(output, given, store, endpoint)
    except HitlError as error:
        findings = {SETTINGS: Finding("failed", error.detail)}
    else:
        run_sync(checks.run())
        findings = checks.findings
    is_ok = all(finding.state != "failed" for finding in findings.values())
    with output.reporting_a_full_disk():
        _print(output, settings, findings, is_ok=is_ok)
    sys.exit(ExitCode.OK if is_ok else ExitCode.FAILED)


class _Doctor:
    """Runs the checks. Each is a method that returns what it found. A `HitlError` means that it failed."""

    def __init__(self, output: Output, settings: Settings, store: str | None, endpoint: str | None) -> None:
        self.findings: dict[str, Finding] = {}
        self._output = output
        self._settings = settings
        self._url, self._store_source = find_store(store, settings)
        self._address = endpoint or settings.endpoint
        self._address_source = "--endpoint" if endpoint else variable_of("endpoint") if settings.endpoint else "default"
        self._store: Store
        self._app: ProbeResult

    async def run(self) -> None:
        await self._check(REACHABLE, self._open_store)
        await self._check(WRITABLE, self._write, needs=[REACHABLE])
        await self._check(CREATE_ONLY, self._create_once, needs=[WRITABLE])
        await self._check(CLOCK, lambda: check_clock(self._store, SystemClock()), needs=[WRITABLE])
        await self._check(APP, self._probe_app, seconds=_APP_SECONDS)
        if self._address is not None:
            await self._check(VERSION, self._compare_versions, needs=[APP])
            await self._check(SAME_STORE, self._compare_stores, needs=[APP, REACHABLE])

    def _is_ok(self, name: str) -> bool:
        return name in self.findings and self.findings[name].state == "ok"

    async def _check(
        self,
        name: str,
        check: Callable[[], Coroutine[Any, Any, Finding]],
        *,
        needs: Sequence[str] = (),
        seconds: float = _CHECK_SECONDS,
    ) -> None:
        """Runs a check and adds its result. Skips it if one that it needs has failed."""
        if not all(map(self._is_ok, needs)):
            self.findings[name] = Finding("skipped", "Not checked because of the problems above.")
            return
        try:
            finding = await with_timeout(seconds, check())
        except asyncio.TimeoutError:
            fix = "Check the network, proxies and disks."
            finding = Finding("failed", f"Timed out after {seconds:g} seconds.", fix)
        except HitlError as error:
            finding = Finding("failed", error.detail)
        if name != SAME_STORE:  # That one is about the app's settings.
            finding = replace(finding, detail=self._output.with_store_source(finding.detail))
        self.findings[name] = finding

    async def _links(self) -> Links | None:
        """Unlike `Service.links`, doesn't create the key of a new store."""
        key = await self._store.read(SIGNING_KEY_PATH, SigningKey)
        return None if key is None else Links(key.secret)

    async def _open_store(self) -> Finding:
        source = f"Check {self._store_source}."
        folder = folder_at(self._url)
        # The disk may hang.
        if folder is not None and await in_daemon_thread(is_missing, folder):
            detail = f"The folder {folder} doesn't exist yet. The first workflow that asks a question creates it."
            if self._store_source == "default":
                return Finding("skipped", detail)
            return Finding("failed", detail, source)
        try:
            self._store = await in_daemon_thread(open_store, self._url, self._settings)
        except HitlError as error:
            return Finding("failed", error.detail, source)
        try:
            links = await self._links()
        except HitlError as error:
            fix = f"{source} Also check your cloud provider's variables, such as AWS_ENDPOINT_URL."
            if not isinstance(error, StoreUnavailable):
                fix = f"Restore {SIGNING_KEY_PATH}. If it never existed, the server may not be an object store. {fix}"
            return Finding("failed", error.detail, fix)
        content = "It contains questions." if links is not None else "It is new: no workflow has asked a question yet."
        return Finding("ok", f"{self._store.url}. {content}")

    async def _write(self) -> Finding:
        try:
            await self._store.check_writable(_TEST_BYTES)
        except StoreUnavailable as error:
            fix = f"Free some space in {self._store.url}, or give this machine permission to write there."
            return Finding("failed", error.detail, fix)
        return Finding("ok", "A test object was written.")

    async def _create_once(self) -> Finding:
        try:
            await self._store.probe()  # Tests it again, although the store remembers an earlier result.
        except StoreRefused as error:
            return Finding("failed", error.detail, "Use another store.")
        return Finding("ok", "Only one of several writers could create an object.")

    async def _find_script_app(self) -> str | None:
        """Finds the app of a script that runs on this machine and uses the store."""
        links = await self._links()
        if links is None:
            return None
        recorded = [
            each async for each in self._store.backend.list_objects("endpoints") if "/checked-" not in each["path"]
        ]
        newest = sorted(recorded, key=lambda each: each["last_modified"])[-_MAX_SCRIPTS:]
        found = await asyncio.gather(*(script_app(self._store, each["path"], links) for each in newest))
        return next(filter(None, found), None)

    async def _probe_app(self) -> Finding:
        if self._address is None and self._is_ok(REACHABLE):
            self._address = await self._find_script_app()
        address = self._address
        if address is None:
            detail = "No address is set, and no script on this machine runs an app for this store."
            return Finding("skipped", detail)
        self._app = app = await probe(address)
        who = app.kind.value.capitalize()
        if app.kind is ServerKind.OURS:
            return Finding("ok", address)
        if app.kind is ServerKind.SIGN_IN:
            detail = f"{who} answers at {address}. The app may be behind it."
            return Finding("warning", detail, "Pass the app's internal address with --endpoint.")
        fix = f"Start the app with `flyte hitl serve`, or check {self._address_source}."
        return Finding("failed", f"{who} answers at {address}: {app.detail}.", fix)

    async def _compare_versions(self) -> Finding:
        if self._app.version != __version__:
            detail = f"The app has version {self._app.version}, and this machine has {__version__}."
            return Finding("warning", detail, "Install the same version in both places.")
        return Finding("ok", __version__)

    async def _compare_stores(self) -> Finding:
        if self._app.store_problem is not None:
            return Finding("failed", self._app.store_problem, "Check the app's log and its FLYTE_HITL_STORE.")
        if self._app.store is None:
            return Finding("skipped", "The app doesn't say which store it uses.")
        # If the store was new, asking the app for its store has created the key.
        links = await self._links()
        if links is None or links.store_id() != self._app.store:
            fix = "Set FLYTE_HITL_STORE or --store to the same value for the app and here."
            return Finding("failed", f"The app at {self._address} doesn't use {self._store.url}.", fix)
        return Finding("ok", f"Store ID {self._app.store}")


async def check_clock(store: Store, machine: Clock) -> Finding:
    """Compares this machine's clock with the store's."""
    clock = StoreClock(store, machine)
    await clock.sync()
    ahead = (machine.now() - clock.now()).total_seconds()
    with contextlib.suppress(StoreUnavailable):
        await store.delete(CLOCK_PATH)
    if abs(ahead) <= _MAX_CLOCK_SKEW_SECONDS:
        return Finding("ok", f"The difference is less than {_MAX_CLOCK_SKEW_SECONDS} s.")
    detail = f"This machine's clock is {abs(ahead):.0f} s {'ahead of' if ahead > 0 else 'behind'} the store's."
    return Finding("warning", detail, "Synchronize the clock with a time server.")


def _print(output: Output, settings: Mapping[str, object], findings: Mapping[str, Finding], *, is_ok: bool) -> None:
    rows = [
        {"name": name, "value": without_secrets(value) if isinstance(value, str) else value, "source": source_of(name)}
        for name, value in settings.items()
    ]
    if output.as_json:
        checks = [{"name": name, **asdict(finding)} for name, finding in findings.items()]
        output.print_json({"ok": is_ok, "settings": rows, "checks": checks})
        return
    changed = [[str(cell) for cell in row.values()] for row in rows if row["source"] != "default"]
    if not output.is_rich:
        for name, finding in findings.items():
            output.print_row(finding.state, name, finding.detail, finding.fix)
        for cells in changed:
            output.print_row("setting", *cells)
        return
    console = output.console()
    for name, finding in findings.items():
        symbol, style = _SYMBOLS[finding.state]
        line = Text(f"{symbol} ", style=style).append(name, style="default")
        console.print(line.append(f"  {clean_line(finding.detail)}", style="dim"))
        if finding.fix:
            console.print(Text(f"  → {clean_line(finding.fix)}"))
    for name, value, source in changed:
        console.print(Text(f"  {name:<24}{clean_line(value)}").append(f"  {source}", style="dim"))
