"""What every command uses: the store, the output, and exit codes."""

from __future__ import annotations

import contextlib
import errno
import functools
import json
import shutil
import signal
import sys
from collections.abc import Callable, Coroutine, Iterator, Mapping
from dataclasses import asdict, dataclass
from enum import IntEnum
from pathlib import Path
from typing import Any, Literal, NoReturn, TextIO, TypeVar

import rich_click as click
from click.exceptions import Exit
from rich.console import Console

from .._core.concurrency import run_sync
from .._core.settings import Settings, check_names, default_local_store
from .._events.answers import format_errors
from .._events.service import Service
from .._flyte.context import open_store
from .._storage.objects import folder_at
from .._text import clean, clean_line, encodable, flush_stderr
from ..errors import (
    BodyTooLarge,
    HitlError,
    InvalidAnswer,
    InvalidParameter,
    MediaTypeRefused,
    RequestClosed,
    RequestNotFound,
    ReviewMoved,
    StoreRefused,
    StoreUnavailable,
    TooManyRequests,
)

F = TypeVar("F", bound=Callable[..., Any])


class ExitCode(IntEnum):
    OK = 0
    FAILED = 1
    USAGE = 2
    NOT_FOUND = 3
    CLOSED = 4
    REJECTED = 5
    STORE = 6
    INTERRUPTED = 130


_EXIT_CODES: dict[type[HitlError], ExitCode] = {
    InvalidParameter: ExitCode.USAGE,
    RequestNotFound: ExitCode.NOT_FOUND,
    RequestClosed: ExitCode.CLOSED,
    ReviewMoved: ExitCode.CLOSED,
    InvalidAnswer: ExitCode.REJECTED,
    BodyTooLarge: ExitCode.REJECTED,
    MediaTypeRefused: ExitCode.REJECTED,
    StoreUnavailable: ExitCode.STORE,
    StoreRefused: ExitCode.STORE,
    TooManyRequests: ExitCode.STORE,
}


def exit_code_of(error: HitlError) -> ExitCode:
    return next((_EXIT_CODES[kind] for kind in type(error).__mro__ if kind in _EXIT_CODES), ExitCode.FAILED)


_STORE_VARIABLE = "FLYTE_HITL_STORE"
_MIN_TABLE_WIDTH = 60


class Output:
    """Prints results to standard output, and messages and errors to standard error."""

    def __init__(self, *, as_json: bool, store: str | None = None) -> None:
        self.as_json = as_json
        self._store_source = "--store" if store else _STORE_VARIABLE

    @property
    def is_interactive(self) -> bool:
        """Whether we can prompt the user. Prompts go to standard error, because the result may go into a pipe."""
        return not self.as_json and _is_terminal(sys.stdin) and _is_terminal(sys.stderr)

    @property
    def is_rich(self) -> bool:
        """Whether to print tables and colors, which need some space."""
        if self.as_json or not _is_terminal(sys.stdout) or not sys.stdout.encoding.lower().startswith("utf"):
            return False
        return shutil.get_terminal_size().columns >= _MIN_TABLE_WIDTH

    def with_store_source(self, detail: str) -> str:
        """Names `--store` in a message if it sets the store, because changing the variable wouldn't help."""
        return detail.replace(_STORE_VARIABLE, self._store_source)

    def console(self) -> Console:
        return Console(file=sys.stdout, highlight=False, markup=False, emoji=False)

    def print(self, text: str) -> None:
        _print(clean(text), sys.stdout)

    def print_row(self, *cells: str) -> None:
        """Prints tab-separated cells."""
        _print("\t".join(clean_line(cell) for cell in cells), sys.stdout)

    def print_json(self, content: object) -> None:
        _print(json.dumps(content), sys.stdout)

    def result(self, content: Mapping[str, Any], text: str) -> None:
        """Prints the result of a command, as JSON or as text."""
        if self.as_json:
            self.print_json(content)
        else:
            self.print(text)

    def confirm(self, content: Mapping[str, Any], text: str) -> None:
        """Prints the result of a change. It is already stored, so the command succeeds even if this fails."""
        try:
            self.result(content, text)
        except OSError:
            _discard_stdout()
            self.note(json.dumps(content) if self.as_json else text)

    @contextlib.contextmanager
    def reporting_a_full_disk(self) -> Iterator[None]:
        """Exits with a one-line error if standard output is a file that can't grow."""
        try:
            yield
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            _discard_stdout()
            self.fail(HitlError(f"Can't write the output: {error.strerror}."))

    def note(self, text: str) -> None:
        """Prints a message that is not part of the result."""
        _print(clean(text), sys.stderr)

    def fail(self, error: HitlError, outcome: Mapping[str, Any] | None = None, outcome_text: str = "") -> NoReturn:
        """Prints an error and exits with its code. If the question is closed, also prints its outcome."""
        code = exit_code_of(error)
        detail = self.with_store_source(error.detail)
        content: dict[str, Any] = {"error": type(error).__name__, "exit_code": int(code), "detail": detail}
        text = detail
        if isinstance(error, InvalidAnswer):
            content["errors"] = [asdict(each) for each in error.errors]
            text = " ".join(format_errors(error.errors))
        if outcome is not None:
            content["outcome"] = outcome
        print_error(content if self.as_json else f"{text} {outcome_text}".strip())
        raise Exit(code)


def print_error(error: Mapping[str, Any] | str) -> None:
    """Prints an error on one line, as text or JSON."""
    _print(f"error: {clean_line(error)}" if isinstance(error, str) else json.dumps(error), sys.stderr)


def _print(text: str, stream: TextIO) -> None:
    try:
        click.echo(encodable(text, stream), file=stream)
    except OSError:
        if stream is not sys.stderr:
            raise
        flush_stderr()  # A lost message must not change the result or the exit code.


def _discard_stdout() -> None:
    # Otherwise, Python would try to write the rest at exit, and report the error again.
    with contextlib.suppress(OSError):
        sys.stdout.close()


def _is_terminal(stream: TextIO | None) -> bool:
    # Python sets a stream to None if it was closed before the start.
    return stream is not None and stream.isatty()


StoreSource = Literal["--store", "FLYTE_HITL_STORE", "default"]


@dataclass(frozen=True)
class Session:
    output: Output
    settings: Settings
    service: Service

    @classmethod
    def open(cls, store: str | None, output: Output) -> Session:
        settings = Settings.from_environment()
        url, source = find_store(store, settings)
        folder = folder_at(url)
        if source != "default" and folder is not None and is_missing(folder):
            # Creating the folder would hide a typo.
            raise StoreUnavailable(
                f"The store folder {folder} doesn't exist. Check {source}. The first workflow that asks a question "
                "creates the folder, and so does `flyte hitl serve`."
            )
        return cls(output, settings, Service(open_store(url, settings)))


def find_store(store: str | None, settings: Settings) -> tuple[str, StoreSource]:
    """Returns the store's URL and what sets it."""
    check_names()
    if store:
        return store, "--store"
    if settings.store is not None:
        return settings.store, "FLYTE_HITL_STORE"
    return default_local_store(), "default"


def common_options(function: F) -> F:
    store = click.option(
        "--store",
        metavar="URL",
        callback=_check_store,
        help="Store to use: a folder, or a URL such as `s3://bucket/hitl`. "
        "Defaults to FLYTE_HITL_STORE, then `~/.flyte/hitl`.",
    )
    as_json = click.option("--json", "as_json", is_flag=True, help="Print JSON, including errors.")
    return store(as_json(function))


def _check_store(_: click.Context, __: click.Parameter, store: str | None) -> str | None:
    # An empty value usually comes from an unset shell variable.
    if store is not None and not store.strip():
        raise click.BadParameter("The value is empty. Name a store, or omit the option.")
    return store


def examples(*lines: str) -> str:
    """Formats examples for the end of a command's help."""
    # `flyte` renders Markdown and click wraps paragraphs. A list with blank lines keeps one example per line in both.
    return "\n\n".join(["Examples:", *(f"- {line}" for line in lines)])


def command(
    name: str, *lines: str, code_if_interrupted: ExitCode = ExitCode.INTERRUPTED
) -> Callable[[Callable[..., Coroutine[Any, Any, None]]], click.Command]:
    """Defines a command that works on an open store: a coroutine function whose first argument is the `Session`.

    Args:
        lines: Examples for its help.
        code_if_interrupted: The exit code after Ctrl-C. If it is `OK`, SIGTERM works like Ctrl-C.
    """

    def define(function: Callable[..., Coroutine[Any, Any, None]]) -> click.Command:
        @functools.wraps(function)
        def run(store: str | None, as_json: bool, **arguments: Any) -> None:
            output = Output(as_json=as_json, store=store)
            if code_if_interrupted is ExitCode.OK:
                # The default handler would kill the process at once and leave the cursor hidden by the live table.
                signal.signal(signal.SIGTERM, signal.default_int_handler)
            try:
                with output.reporting_a_full_disk():
                    run_sync(function(Session.open(store, output), **arguments))
            except HitlError as error:
                output.fail(error)
            except (KeyboardInterrupt, click.Abort):
                sys.exit(code_if_interrupted)

        return click.command(name, epilog=examples(*lines))(common_options(run))

    return define


def is_missing(folder: Path) -> bool:
    try:
        return not folder.exists()
    except OSError:
        return False  # Opening the store explains the error.
