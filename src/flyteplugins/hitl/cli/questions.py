"""`list`, `show`, `link`, `open`, `inbox` and `watch`: finds questions and prints them."""

from __future__ import annotations

import asyncio
import contextlib
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import aclosing
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta, timezone
from functools import partial
from typing import Any
from urllib.parse import urlencode

import rich_click as click
from click.shell_completion import CompletionItem
from rich.console import Console, Group
from rich.live import Live
from rich.table import Table
from rich.text import Text

from .._core.concurrency import run_sync
from .._core.settings import parse_address
from .._core.types import Status
from .._events.answers import Check, format_errors
from .._events.inbox import OpenRequests, deliveries_of, open_requests
from .._events.links import ALL_RUNS, FormLink, Links
from .._events.service import Service, successor_of
from .._flyte.endpoint import is_script_app
from .._flyte.env import app_name
from .._flyte.runs import EndedRuns
from .._forms.form import Form
from .._storage.records import Delivery, Endpoint, Request, Response, path_by_origin, status_of
from .._storage.store import Store
from .._text import clean, clean_line, quoted
from .._workflow.runtime import endpoint_paths, last_endpoint
from .._workflow.terminal import format_call, short_answer, why_not_shown
from ..app.embedded import open_link
from ..errors import HitlError, InvalidParameter, RequestNotFound, StoreUnavailable
from .session import ExitCode, Output, Session, command

# Text and times


def first_line(prompt: str) -> str:
    """The first line of a prompt that has text, without heading marks."""
    lines = (line.strip().lstrip("#").strip() for line in clean(prompt).splitlines())
    return clean_line(next(filter(None, lines), ""))


def format_duration(duration: timedelta) -> str:
    """Formats a duration roughly, such as `3 h 20 min`."""
    minutes, seconds = divmod(max(int(duration.total_seconds()), 0), 60)
    hours, minutes = divmod(minutes, 60)
    days, hours = divmod(hours, 24)
    if days:
        return f"{days} d {hours} h"
    if hours:
        return f"{hours} h {minutes} min"
    return f"{minutes} min" if minutes else f"{seconds} s"


def _format_utc(when: datetime) -> str:
    """Formats a time for programs, as in the stored records: `2026-01-31T14:30:00Z`."""
    return when.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")


def format_local(when: datetime) -> str:
    """Formats a time for people, in this machine's time zone."""
    return when.astimezone().strftime("%Y-%m-%d %H:%M:%S %z")


# Outcomes and checks

_OUTCOME_FIELDS = {"status", "responder", "channel", "comment", "responded_at", "replaced_by"}
_OUTCOMES = {
    "completed": "Answered",
    "timed_out": "Timed out",
    "cancelled": "Canceled",
    "replaced": "Replaced by another question",
}


def outcome_as_json(request: Request, outcome: Response) -> dict[str, Any]:
    """An outcome as JSON, with the same fields as in the app's JSON API."""
    content = outcome.model_dump(mode="json", include=_OUTCOME_FIELDS)
    masked = Form(request.question.answer_schema).mask_secrets
    return {**content, "value": masked(outcome.value) if outcome.has_value(request) else None}


def check_as_json(check: Check) -> dict[str, Any]:
    return {
        "submission": check.number,
        "state": check.state,
        "errors": [asdict(error) for error in check.errors],
        "responder": check.response.responder,
        "submitted_at": _format_utc(check.response.responded_at),
    }


def describe_outcome(request: Request, outcome: Response) -> str:
    """Says how, by whom and when a question was closed, and what the answer is."""
    answer = short_answer(request, outcome)
    ending = f"{_describe_ending(outcome)} at {format_local(outcome.responded_at)}."
    return f"{ending} Answer: {answer}" if answer else ending


def _describe_ending(outcome: Response) -> str:
    return f"{_OUTCOMES[outcome.status]}{_by(outcome)} {outcome.channel.description}"


def _by(response: Response) -> str:
    return f" by {clean_line(response.responder)}" if response.responder else ""


# Open questions

_SOON = timedelta(minutes=10)


@command("list", "flyte hitl list", "flyte hitl list --all --json | jq -r '.requests[].request_id'")
@click.option(
    "--limit", type=click.IntRange(min=1), default=50, show_default=True, help="Maximum number of questions to list."
)
@click.option("--all", "everything", is_flag=True, help="List all questions, without a limit.")
async def list_(session: Session, limit: int, everything: bool) -> None:
    """List open questions, the next deadline first."""
    found = await open_requests(session.service, None if everything else limit)
    ended = await EndedRuns(session.service).close(found.requests)
    requests = [request for request in found.requests if request.request_id not in ended]
    now, output = session.service.clock.now(), session.output
    damaged = [error.detail for error in found.damaged]
    if output.as_json:
        content = [_request_as_json(request, now) for request in requests]
        output.print_json({"requests": content, "has_more": found.more > 0, "damaged": damaged})
        return
    if not requests:
        output.note(f"No open questions in {session.service.store.url}.")
    elif output.is_rich:
        output.console().print(_table(requests, now))
    else:
        for request in requests:
            output.print_row(*_cells(request, now))
    if found.more:
        output.note("There are more open questions. Use --all to list them.")
    for detail in damaged:
        output.note(f"warning: {clean_line(detail)}")


_REQUEST_FIELDS = {"request_id", "created_at", "deadline", "origin"}


def _request_as_json(request: Request, now: datetime) -> dict[str, Any]:
    question = request.question
    return {
        **request.model_dump(mode="json", include=_REQUEST_FIELDS),
        "name": question.name,
        "data_type": question.data_type,
        "items": None if question.review is None else question.review.count,
        "prompt": first_line(question.prompt),
        "waiting_seconds": int((now - request.created_at).total_seconds()),
    }


def _cells(request: Request, now: datetime) -> tuple[str, ...]:
    deadline = "no deadline" if request.deadline is None else _format_utc(request.deadline)
    age = format_duration(now - request.created_at)
    return request.request_id, request.question.name, age, deadline, _subject(request)


def _subject(request: Request) -> str:
    """What tells questions with the same name apart: the arguments of a tool call, or else the prompt."""
    question = request.question
    call = Form(question.answer_schema).proposed_call() if question.data_type == "ToolCall" else ""
    return clean_line(call.replace("\n", " · "), 160) or first_line(question.prompt)


def _table(requests: Sequence[Request], now: datetime) -> Table:
    table = Table(box=None, pad_edge=False, header_style="bold", expand=True)
    table.add_column("Question", ratio=1, no_wrap=True, overflow="ellipsis")
    for header in ("Waiting", "Time left", "ID"):
        table.add_column(header, no_wrap=True)
    for request in requests:
        title = Text(clean_line(request.question.name), style="bold")
        title.append(f"  {_subject(request)}", style="not bold dim")
        waiting, time_left = format_duration(now - request.created_at), _time_left(request.deadline, now)
        table.add_row(title, waiting, time_left, Text(request.request_id, style="cyan"))
    return table


def _time_left(deadline: datetime | None, now: datetime) -> Text:
    if deadline is None:
        return Text("no limit", style="dim")
    return Text(format_duration(deadline - now), style="yellow" if deadline - now < _SOON else "")


# Finding a question

_ID_LENGTH = 26
_ID_PART = re.compile(r"[a-z2-7]{1,26}")
_FORM_LINK = re.compile(r"/form/([a-z2-7]{26})(?:[?#]|$)")
_REQUESTS = "requests"
_MAX_MATCHES = 5
_COMPLETION_SECONDS = 3.0
_MAX_COMPLETIONS = 100


async def find_request(session: Session, text: str, *, to_close: bool = False) -> Request:
    """Finds a question by its ID, the first or last letters of its ID, its link, or its name while it is open.

    Open questions win over closed ones, because all IDs of a run start with the same letters.

    Args:
        to_close: Requires the store's clock. A wrong one could hide the question that is meant, but not its namesake.
    """
    link = _FORM_LINK.search(text)
    part = link[1] if link else text.strip().lower()
    if len(part) == _ID_LENGTH and _ID_PART.fullmatch(part):
        return await session.service.request(part)
    await session.service.now(is_required=to_close)
    listed = (await open_requests(session.service)).requests
    found = [each for each in listed if text in (each.question.name, clean_line(each.question.name))]
    if not found and _ID_PART.fullmatch(part):
        found = [each for each in listed if each.request_id.startswith(part) or each.request_id.endswith(part)]
        found = found or await _requests_starting_with(session.service, part)
    if len(found) == 1:
        return found[0]
    if found:
        matches = ", ".join(map(_describe_match, found[:_MAX_MATCHES]))
        more = ", …" if len(found) > _MAX_MATCHES else ""
        raise RequestNotFound(
            f"Several questions match {quoted(text)}: {matches}{more}. Use the last letters of the ID."
        )
    raise RequestNotFound(
        f"No question in {session.service.store.url} matches {quoted(text)}. Run `flyte hitl list` to see open "
        "questions. If yours is missing, check that --store is the workflow's store."
    )


async def _requests_starting_with(service: Service, part: str) -> list[Request]:
    """Open and closed requests, one more than we print."""
    start = path_by_origin(_REQUESTS, part).rstrip("/")
    requests: list[Request] = []
    async with aclosing(service.store.paths(_REQUESTS, start)) as paths:
        async for path in paths:
            if not path.startswith(start) or len(requests) > _MAX_MATCHES:
                break
            request_id = path.removeprefix(_REQUESTS).removesuffix(".json").replace("/", "")
            if len(request_id) == _ID_LENGTH:
                requests.append(await service.request(request_id))
    return requests


def _describe_match(request: Request) -> str:
    return f"{request.request_id} ({clean_line(request.question.name, 40)}: {clean_line(_subject(request), 60)})"


def _complete_id(ctx: click.Context, _: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Open questions for shell completion. Empty if the store doesn't reply in time."""

    async def read() -> OpenRequests:
        session = Session.open(ctx.params.get("store"), Output(as_json=False))
        return await asyncio.wait_for(open_requests(session.service, _MAX_COMPLETIONS), _COMPLETION_SECONDS)

    try:
        requests = run_sync(read()).requests
    except (HitlError, asyncio.TimeoutError):
        return []
    return [
        CompletionItem(each.request_id, help=clean_line(each.question.name))
        for each in requests
        if each.request_id.startswith(incomplete)
    ]


request_id_argument = click.argument("request_id", metavar="ID", shell_complete=_complete_id)


# link and open


def check_address(ctx: click.Context, _: click.Parameter, address: str | None) -> str | None:
    try:
        return None if address is None else parse_address("--endpoint=", address)
    except InvalidParameter as error:
        raise click.UsageError(error.detail, ctx) from None


_endpoint_option = click.option(
    "--endpoint",
    metavar="URL",
    callback=check_address,
    help="Address of the app. Defaults to FLYTE_HITL_PUBLIC_ADDRESS, then FLYTE_HITL_ENDPOINT, then the app of the "
    "script or cluster that asks.",
)


@command("link", "flyte hitl link deploy_model --endpoint https://hitl.example.org")
@request_id_argument
@_endpoint_option
async def link(session: Session, request_id: str, endpoint: str | None) -> None:
    """Print the link to a question's form.

    Anyone with the link can answer.
    """
    request = await find_request(session, request_id)
    url = await _form_url(session, request, endpoint)
    session.output.result({"request_id": request.request_id, "url": url}, url)


@command("open", "flyte hitl open deploy_model")
@request_id_argument
@_endpoint_option
async def open_(session: Session, request_id: str, endpoint: str | None) -> None:
    """Open a question's form in your browser."""
    request = await find_request(session, request_id)
    await _open_in_browser(session, await _form_url(session, request, endpoint), request_id=request.request_id)


@command("inbox", "flyte hitl inbox --endpoint https://hitl.example.org")
@click.option("--open", "in_browser", is_flag=True, help="Open the page in your browser instead.")
@_endpoint_option
async def inbox(session: Session, in_browser: bool, endpoint: str | None) -> None:
    """Print the link to the page with all open questions.

    Anyone with the link can answer all of them.
    """
    requests = (await open_requests(session.service, _MAX_MATCHES)).requests
    address = await _app_address(session, requests, endpoint)
    url = f"{address}/?" + urlencode({"inbox": (await session.service.links()).inbox_key(ALL_RUNS)})
    if in_browser:
        await _open_in_browser(session, url)
    else:
        session.output.result({"url": url}, url)


async def _open_in_browser(session: Session, url: str, **details: str) -> None:
    is_open = await open_link(url, session.settings)
    if session.output.as_json:
        session.output.print_json({**details, "url": url, "is_open": is_open})
    elif not is_open:
        session.output.note("Could not open a browser. Open this link:")
        session.output.print(url)


async def _form_url(session: Session, request: Request, endpoint: str | None) -> str:
    links = await session.service.links()
    address = await _app_address(session, [request], endpoint)
    return FormLink(request=request, endpoint=address, token=links.token(request.request_id)).form_url


async def _app_address(session: Session, requests: Sequence[Request], endpoint: str | None) -> str:
    """Finds an app that shows the questions of the store: the configured one, a script's or the cluster's."""
    address = endpoint or session.settings.public_address or session.settings.endpoint
    links = await session.service.links()
    for path in dict.fromkeys(path for each in requests for path in endpoint_paths(each.origin)):
        address = address or await script_app(session.service.store, path, links)
    address = address or await last_endpoint(session.service.store, app_name(session.service.store.url))
    if address is None:
        raise HitlError(
            "No running app was found. Start one with "
            f"`flyte hitl serve --store {shlex.quote(session.service.store.url)}`, and pass its address with "
            "--endpoint or FLYTE_HITL_ENDPOINT. Or answer here with `flyte hitl answer`."
        )
    return address


async def script_app(store: Store, path: str, links: Links) -> str | None:
    """The address of a script's app, given the path of its record, if it runs on this machine and uses the store."""
    record = await store.read(path, Endpoint)
    if record is None or not await is_script_app(record.port, links):
        return None
    return f"http://127.0.0.1:{record.port}"


# show

_MAX_CHARACTERS = 1_000
_LABEL_WIDTH = 12
_MAX_CHECKS = 100
_DELIVERY_FIELDS = {"kind", "service", "error", "attempted_at"}


@dataclass(frozen=True, kw_only=True)
class _Details:
    request: Request
    outcome: Response | None
    checks: Sequence[Check]
    deliveries: Sequence[Delivery]
    status: Status
    decided: int | None
    """The number of decided items of a review."""
    successor: str | None
    """The ID of the question that replaced this one."""


@command("show", "flyte hitl show deploy_model")
@request_id_argument
async def show(session: Session, request_id: str) -> None:
    """Show a question, its status and its answer."""
    details = await _read_details(session.service, await find_request(session, request_id))
    lines = _detail_lines(details, session.service.clock.now())
    session.output.result(_details_as_json(details), "\n".join(lines))


async def _read_details(service: Service, request: Request) -> _Details:
    latest = await service.latest_check(request)
    numbers = range(0 if latest is None else latest.number + 1)[-_MAX_CHECKS:]
    read = await asyncio.gather(*map(service.pending_answers(request).check, numbers))
    checks = [check for check in read if check is not None]
    # Read the outcome last: an accepted check closes the question.
    outcome = await service.response(request)
    is_unchecked = bool(checks) and checks[-1].is_open
    is_review = request.question.review is not None
    return _Details(
        request=request,
        outcome=outcome,
        checks=checks,
        deliveries=await deliveries_of(service.store, request),
        status=status_of(request, outcome, await service.now(), is_unchecked=is_unchecked),
        decided=len((await service.progress.review_state(request.request_id)).decided) if is_review else None,
        successor=await successor_of(service, request, outcome),
    )


def _details_as_json(details: _Details) -> dict[str, Any]:
    request, question = details.request, details.request.question
    masked = Form(question.answer_schema).mask_secrets
    fallback, initial = question.on_timeout, question.initial
    return {
        **request.model_dump(mode="json", include=_REQUEST_FIELDS),
        **question.model_dump(mode="json", include={"name", "prompt", "data_type", "answer_schema", "is_validated"}),
        "status": details.status.value,
        "answer": _accepted_values(request),
        "initial": None if initial is None else {"value": masked(initial.value)},
        "on_timeout": None if fallback is None else {"value": masked(fallback.value)},
        "attachments": [
            each.model_dump(mode="json", include={"kind", "title", "name", "files"}) for each in question.show
        ],
        "items": None if question.review is None else question.review.count,
        "decided": details.decided,
        "outcome": None if details.outcome is None else outcome_as_json(request, details.outcome),
        "checks": [check_as_json(check) for check in details.checks],
        "deliveries": [each.model_dump(mode="json", include=_DELIVERY_FIELDS) for each in details.deliveries],
        "successor": details.successor,
    }


def _detail_lines(details: _Details, now: datetime) -> Iterator[str]:
    request, question = details.request, details.request.question
    yield f"{clean_line(question.name)}  ({request.request_id})"
    yield from ("", *(f"  {line}".rstrip() for line in question.prompt.splitlines()), "")
    for label, text in _labeled_details(details, now):
        first, *others = text.splitlines() or [""]
        yield f"{label:<{_LABEL_WIDTH}}{first}"
        yield from (" " * _LABEL_WIDTH + line for line in others)
    yield from ("", "History")
    yield from (f"  {format_local(when)}  {event}" for when, event in _history(details))
    if details.deliveries:
        yield from ("", "Notifications")
        yield from (
            f"  {format_local(each.attempted_at)}  {clean_line(each.description)}" for each in details.deliveries
        )


def _labeled_details(details: _Details, now: datetime) -> Iterator[tuple[str, str]]:
    request, question, outcome = details.request, details.request.question, details.outcome
    form = Form(question.answer_schema)
    as_text = partial(format_call, form, indent=_LABEL_WIDTH) if form.kind == "tool_call" else form.text
    yield "Status", details.status.value
    yield "Type", question.data_type
    if outcome is None:
        yield "Accepts", clean_line(_accepted_values(request), _MAX_CHARACTERS)
        if question.initial is not None:
            yield "Prefilled", as_text(question.initial.value)
        if why := why_not_shown(question):
            yield "Warning", f"{why} See `flyte hitl open {request.request_id}`."
        if question.review is not None:
            yield "Reviewed", f"{details.decided:,} of {question.review.count:,} items"
    origin = request.origin
    project = "/".join(part for part in (origin.organization, origin.project, origin.domain) if part)
    yield "Asked by", " · ".join(part for part in (project, f"run {origin.run}", f"action {origin.action}") if part)
    if request.deadline is not None:
        left = f" ({format_duration(request.deadline - now)} left)" if outcome is None else ""
        yield "Deadline", f"{format_local(request.deadline)}{left}"
    if question.on_timeout is not None:
        yield "On timeout", f"continue with {as_text(question.on_timeout.value)}"
    if question.is_validated:
        yield "Validation", "the workflow checks each answer"
    for attachment in question.show:
        yield "Attachment", f"{attachment.kind}: {attachment.label}"
    if outcome is not None and outcome.has_value(request):
        yield "Answer", as_text(outcome.value)
    if outcome is not None and outcome.comment:
        yield "Comment", outcome.comment
    if details.successor is not None:
        yield "Replaced by", details.successor


def _accepted_values(request: Request) -> str:
    """What `flyte hitl answer` accepts for a question."""
    if request.question.table is not None:
        return f"an edited table; see `flyte hitl open {request.request_id}`"
    form = Form(request.question.answer_schema)
    return f"{form.outline()}; files with --file" if form.takes_files else form.outline()


def _history(details: _Details) -> Iterator[tuple[datetime, str]]:
    yield details.request.created_at, "Asked"
    for check in details.checks:
        result = " ".join([f"{check.state}.", *format_errors(check.errors)])
        yield check.response.responded_at, f"Answer {check.number + 1}{_by(check.response)}: {clean_line(result)}"
    if details.outcome is not None:
        yield details.outcome.responded_at, _describe_ending(details.outcome)


# watch

_MAX_DELAY_SECONDS = 60.0


@command(
    "watch",
    "flyte hitl watch --store s3://my-bucket/hitl",
    "flyte hitl watch --json | jq -r .event",
    code_if_interrupted=ExitCode.OK,
)
@click.option(
    "--interval",
    type=click.FloatRange(min=0.1),
    metavar="SECONDS",
    default=2.0,
    show_default=True,
    help="Time between updates.",
)
@click.option(
    "--limit", type=click.IntRange(min=1), default=200, show_default=True, help="Maximum number of questions to watch."
)
async def watch(session: Session, interval: float, limit: int) -> None:
    """Show open questions live. Stop with Ctrl-C."""
    output, service = session.output, session.service
    console = output.console()
    live = Live(console=console, auto_refresh=False, redirect_stdout=False) if output.is_rich else None
    # What the console prints appears above the live table.
    note = output.note if live is None else console.print
    shown: dict[str, Request] = {}
    delay = interval
    with live or contextlib.nullcontext():
        while True:
            try:
                found = {each.request_id: each for each in (await open_requests(service, limit)).requests}
                gone = [(each, await service.response(each)) for key, each in shown.items() if key not in found]
            except StoreUnavailable as error:
                if delay == interval:
                    note(f"warning: {clean_line(error.detail)}")
                delay = max(interval, min(2 * delay, _MAX_DELAY_SECONDS))
                await asyncio.sleep(delay)
                continue
            if delay != interval:
                note("The store is available again.")
                delay = interval
            now = service.clock.now()
            for request in [each for key, each in found.items() if key not in shown]:
                if output.as_json:
                    output.print_json({"event": "open", "request": _request_as_json(request, now)})
                elif live is None:
                    output.print_row("open", *_cells(request, now))
            for request, outcome in gone:
                # An open one is only hidden by others with an earlier deadline, which fill the limit.
                if outcome is not None or request.is_past_deadline(now):
                    _print_closed(output, request, outcome, now, None if live is None else console)
            if live is not None:
                at_least = "at least " if len(found) >= limit else ""
                heading = Text(f"{at_least}{len(found)} open in {service.store.url} · Ctrl-C to stop", style="bold")
                live.update(Group(heading, _table(list(found.values()), now)), refresh=True)
            shown = found
            await asyncio.sleep(interval)


def _print_closed(
    output: Output, request: Request, outcome: Response | None, now: datetime, console: Console | None
) -> None:
    status, description = "timed_out", "The deadline has passed."  # The workflow may not have recorded it yet.
    if outcome is not None:
        status, description = outcome.status, describe_outcome(request, outcome)
    name = request.question.name
    if output.as_json:
        content = {"event": "closed", "request": _request_as_json(request, now), "status": status}
        output.print_json({**content, "outcome": None if outcome is None else outcome_as_json(request, outcome)})
    elif console is not None:
        console.print(f"✓ {clean_line(name)}: {description}")
    else:
        output.print_row("closed", request.request_id, name, status, description)
