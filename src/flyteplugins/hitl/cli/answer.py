"""`answer` and `cancel`."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NoReturn

import rich_click as click

from .._core.concurrency import in_thread
from .._core.types import Channel
from .._events.answers import Check, Submission, cannot_cancel_error, format_errors, local_responder
from .._events.inbox import InboxFilter, closed_requests
from .._events.links import Credentials
from .._events.uploads import file_field
from .._events.waiter import Retries
from .._forms.choices import VARIANT
from .._forms.field_type import FormEntries, FormField, FormRow, path_of
from .._forms.files import FileField
from .._forms.form import Form
from .._forms.validation import ROOT, InvalidValue, label_from_name, read_json
from .._storage.objects import is_disk_full
from .._storage.records import Request, Response, origin_part
from .._storage.store import new_nonce
from .._text import clean_line
from .._workflow.terminal import has_numbers, key_of, parse_text, quote_call, short_answer, why_not_shown
from ..errors import FieldError, InvalidAnswer, InvalidParameter, RequestClosed, StoreUnavailable
from .questions import check_as_json, describe_outcome, find_request, format_local, outcome_as_json, request_id_argument
from .session import Output, Session, command

_CHECK_INTERVAL_SECONDS = 0.5
_CHUNK_BYTES = 1024 * 1024


@command(
    "answer",
    "flyte hitl answer deploy_model yes --comment 'Looks good'",
    'flyte hitl answer deploy_model "no too early"',
    'flyte hitl answer budget \'{"hours": 40, "queue": "nightly"}\'',
    "flyte hitl answer api_token - < token.txt",
    "flyte hitl answer invoice --file scan.pdf",
    "flyte hitl answer offset -- -5",
)
@request_id_argument
@click.argument("value", required=False)
@click.option("--value-json", metavar="JSON", help="Answer as JSON. `-` reads it from standard input.")
@click.option(
    "--file",
    "files",
    metavar="[FIELD=]PATH",
    multiple=True,
    help="File to upload. If the form has several fields, name the one it belongs to. Can be repeated.",
)
@click.option("--comment", metavar="TEXT", help="Comment to add to the answer.")
@click.option("--wait", is_flag=True, help="If the workflow validates answers, wait for the result.")
@click.option(
    "--idempotency-key", metavar="KEY", help="Unique key for this answer. Makes it safe to send the answer again."
)
async def answer(
    session: Session,
    request_id: str,
    value: str | None,
    value_json: str | None,
    files: Sequence[str],
    comment: str | None,
    wait: bool,
    idempotency_key: str | None,
) -> None:
    """Answer a question.

    ID can be the question's ID, the first or last letters of it, a link to the form, or the name of an open question.

    VALUE is what you would type into the form, or JSON if the form has several fields. `-` reads it from standard
    input. Without a VALUE, you are prompted for each field.
    """
    if value is not None and value_json is not None:
        raise InvalidParameter("Use either VALUE or --value-json, not both.")
    text = value_json if value is None else value
    if text is None and not files and not session.output.is_interactive:
        raise InvalidParameter(
            "The answer is missing, and there is no terminal to ask for it. Add a VALUE, use --value-json, or use `-` "
            "to read the answer from standard input."
        )
    if text == "-":
        text = sys.stdin.read().removesuffix("\n")
    request = await find_request(session, request_id, to_close=True)
    # All IDs of a task start with the same letters, so those say no more than a name.
    is_name = request_id == request.question.name or origin_part(request.request_id).startswith(request_id.lower())
    if text is not None and is_name:
        await _check_name(session, request, idempotency_key)
    submission = Submission(
        value=None,
        channel=Channel.CLI,
        comment=comment or "",
        responder=local_responder(),
        idempotency_key=idempotency_key,
    )
    try:
        if text is None and not files:
            return await _prompt_and_send(session, request, submission, comment, wait=wait)
        if text is not None:
            is_typed = value is not None and not files
            submission = replace(submission, value=parse_text(request, text) if is_typed else _parse_json(text))
        if files:
            submission = replace(submission, value=await _add_files(session, request, submission.value, files))
        return await _send(session, request, submission, wait=wait)
    except RequestClosed as error:
        _fail_closed(session, request, error)
    except StoreUnavailable as error:
        raise _may_have_arrived(request, error) from None


def _may_have_arrived(request: Request, error: StoreUnavailable) -> StoreUnavailable:
    return StoreUnavailable(
        f"The command may still have succeeded. To retry, use the ID {request.request_id}, not a name. {error.detail}"
    )


_CLOSED_TO_CHECK = 20
"""How many of a run's latest outcomes to search for a question from another origin. Each takes two reads."""


async def _check_name(session: Session, request: Request, idempotency_key: str | None) -> None:
    """Rejects a name that may mean another question by now than the one that its sender has seen."""
    if idempotency_key is not None:
        raise InvalidParameter(
            f"With --idempotency-key, use the ID {request.request_id}. A name may mean the next question when you send "
            "the answer again."
        )
    asked, name = await session.service.requests_of(request.origin), request.question.name
    others = [each for each in asked if each.question.name == name and each.request_id != request.request_id]
    previous = [each for each in others if each.turn == request.turn - 1]  # The clock may have been set back.
    outcomes = [await session.service.response(each) for each in others if each in others[-1:] + previous[-1:]]
    # Questions inside traces, other tools and tasks have other origins.
    closed = closed_requests(session.service, _CLOSED_TO_CHECK, InboxFilter(scope=request.origin.run_id()))
    outcomes += [outcome async for each, outcome in closed if each.question.name == name][:1]
    # A question without an outcome timed out while no task was waiting.
    if any(each is None or each.channel not in (Channel.CLI, Channel.TERMINAL) for each in outcomes):
        raise InvalidParameter(
            "An earlier question with this name was closed elsewhere, so this one may be new to you. Check it with "
            f"`flyte hitl show {request.request_id}`, and answer with that full ID."
        )


@command("cancel", "flyte hitl cancel deploy_model --reason 'Not needed anymore'")
@request_id_argument
@click.option("--reason", metavar="TEXT", default="", help="Reason to show to people who open the form.")
async def cancel(session: Session, request_id: str, reason: str) -> None:
    """Cancel a question."""
    request = await find_request(session, request_id, to_close=True)
    outcome = await session.service.settle(request)
    if outcome is not None:
        _fail_closed(session, request, cannot_cancel_error(request, outcome))
    responder = local_responder()
    try:
        outcome = await session.service.cancel(request, reason, channel=Channel.CLI, responder=responder)
    except StoreUnavailable as error:
        raise _may_have_arrived(request, error) from None
    if outcome.status != "cancelled":  # Someone has just answered.
        _fail_closed(session, request, cannot_cancel_error(request, outcome))
    content = {"request_id": request.request_id, "outcome": outcome_as_json(request, outcome)}
    session.output.confirm(content, f"Canceled “{clean_line(request.question.name)}”.")


def _fail_closed(session: Session, request: Request, error: RequestClosed) -> NoReturn:
    outcome = error.response
    if outcome is None:
        session.output.fail(error)
    value = short_answer(request, outcome)
    # If there is an answer, the error already says who gave it.
    text = f"Answer: {value}" if value else describe_outcome(request, outcome)
    session.output.fail(error, outcome_as_json(request, outcome), text)


def _parse_json(text: str) -> object:
    try:
        return read_json(text)
    except ValueError as error:
        raise InvalidAnswer(FieldError(field=ROOT, reason=f"This is not valid JSON: {error}.")) from None


async def _prompt_and_send(
    session: Session, request: Request, submission: Submission, comment: str | None, *, wait: bool
) -> None:
    """Prompts until the answer is valid."""
    await session.service.check_open(request)
    prompter = FormPrompter(session.output, request, comment)
    errors: Sequence[FieldError] = ()
    while True:
        prompter.prompt(errors)
        submission = replace(submission, value=prompter.entries, comment=prompter.comment or "")
        keyed = replace(submission, idempotency_key=submission.idempotency_key or new_nonce())
        try:  # Giving up at once would lose everything that was typed.
            return await Retries().call(partial(_send, session, request, keyed, wait=wait), "send your answer")
        except InvalidAnswer as error:
            errors = error.errors
            _drop_typed_input()


def _drop_typed_input() -> None:
    """Discards input typed during the wait, so that it isn't read as the correction."""
    if os.name == "posix" and sys.stdin.isatty():
        import termios  # Windows doesn't have it.

        termios.tcflush(sys.stdin, termios.TCIFLUSH)


async def _send(session: Session, request: Request, submission: Submission, *, wait: bool) -> None:
    credentials = Credentials(token=(await session.service.links()).token(request.request_id))
    result = await session.service.answer(request, credentials, submission)
    if isinstance(result, Check) and wait:
        result = await _wait_for_check(session, request, result)
    if isinstance(result, Check):
        if result.errors:
            # The workflow has already rejected this answer, which was sent earlier with the same idempotency key.
            raise InvalidAnswer(*result.errors)
        session.output.confirm(
            {"request_id": request.request_id, "outcome": None, "check": check_as_json(result)},
            "Answer saved. The workflow checks it before accepting it. To see the result, run "
            f"`flyte hitl show {request.request_id}`. To wait for it, use --wait.",
        )
        return
    session.output.confirm(
        {"request_id": request.request_id, "outcome": outcome_as_json(request, result)},
        f"Answer accepted: {short_answer(request, result) or '(empty)'}",
    )


async def _wait_for_check(session: Session, request: Request, check: Check) -> Response:
    """Waits until the workflow has accepted an answer. Raises `InvalidAnswer` if it is rejected."""
    pending_answers = session.service.pending_answers(request)
    session.output.note("Answer saved. Waiting for the workflow to check it.")
    retry = partial(Retries().call, goal="read the result")
    while True:
        outcome = await retry(partial(session.service.settle, request))
        if outcome is not None:
            if outcome.nonce == check.response.nonce:
                return outcome
            raise RequestClosed("Your answer wasn't accepted: the question was closed before it was checked.", outcome)
        latest = await retry(partial(pending_answers.check, check.number))
        if latest is not None and not latest.is_open:
            raise InvalidAnswer(*latest.errors)
        await asyncio.sleep(_CHECK_INTERVAL_SECONDS)


async def _add_files(session: Session, request: Request, value: object, files: Sequence[str]) -> object:
    """Uploads files, given as `PATH` or `FIELD=PATH`, and puts their upload IDs into the answer."""
    fields = [_file_field(request, file) for file in files]
    await session.service.check_open(request)
    for field, path in fields:
        steps = [str(step) for step in path_of(field.path)]
        value = _insert(value, steps, await _upload(session, request, field, path), field)
    return value


def _file_field(request: Request, file: str) -> tuple[FileField, Path]:
    """Splits `FIELD=PATH`. Without a matching field, all of it is a path, because paths may contain `=`."""
    name, _, rest = file.partition("=")
    named = file_field(request.question, name if name.split(".")[0] == ROOT else f"{ROOT}.{name}") if rest else None
    field = named or file_field(request.question, ROOT)
    if field is None:
        reason = "No file belongs here. If the form has several fields, name one: `--file scan=scan.pdf`."
        raise InvalidAnswer(FieldError(field=ROOT, reason=reason))
    path = Path(rest if named else file).expanduser()
    if not path.is_file():
        raise InvalidParameter(f"{path} doesn't exist or isn't a file.")
    return field, path


async def _upload(session: Session, request: Request, field: FileField, path: Path) -> str:
    limits = field.limits.capped(session.settings.max_upload_bytes)
    uploads = session.service.uploads
    try:
        record = await uploads.receive(request.request_id, limits, _chunks(path), name=path.name, media_type="")
    except OSError as error:
        if is_disk_full(error):
            raise StoreUnavailable("The upload needs a temporary file. Free up disk space, or set TMPDIR.") from None
        raise InvalidParameter(f"Could not read {path}: {error}") from None
    return record.upload_id


async def _chunks(path: Path) -> AsyncIterator[bytes]:
    with await in_thread(lambda: path.open("rb")) as file:
        while chunk := await in_thread(file.read, _CHUNK_BYTES):
            yield chunk


def _insert(value: Any, steps: Sequence[str], upload_id: str, field: FileField) -> Any:
    """Returns the value with an upload ID at a path."""
    if not steps:
        return [*(value or ()), upload_id] if field.takes_several else upload_id
    if isinstance(value, list) and steps[0].isdigit() and int(steps[0]) < len(value):
        index = int(steps[0])
        return [*value[:index], _insert(value[index], steps[1:], upload_id, field), *value[index + 1 :]]
    members = value if isinstance(value, dict) else {}
    return {**members, steps[0]: _insert(members.get(steps[0]), steps[1:], upload_id, field)}


def _browser_only(what: str) -> InvalidParameter:
    return InvalidParameter(
        f"{what} can't be answered in a terminal. Use the form (`flyte hitl open`), or pass the whole answer with "
        "--value-json and --file."
    )


class FormPrompter:
    def __init__(self, output: Output, request: Request, comment: str | None) -> None:
        question = request.question
        if question.review is not None:
            raise _browser_only("A review")
        if why := why_not_shown(question):
            raise InvalidParameter(f"{why} Use the form (`flyte hitl open`), or pass `no` to decline it.")
        self._output = output
        self._form = Form(question.answer_schema)
        self.entries = self._form.blank() if question.initial is None else self._form.fill(question.initial.value)
        self.comment = comment
        prompt = "\n".join(f"  {line}".rstrip() for line in question.prompt.splitlines())
        output.note(f"{clean_line(question.name)}\n\n{prompt}\n")
        if self._form.kind == "tool_call":
            output.note(f"{quote_call(self._form)}\n")  # The prompts put each argument on one line.
        if question.show:
            output.note(f"To see the attachments ({len(question.show)}), run `flyte hitl open {request.request_id}`.")
        if request.deadline is not None:
            output.note(f"Answer before {format_local(request.deadline)}.")

    def prompt(self, errors: Sequence[FieldError] = ()) -> None:
        """Prompts for everything, or only for what was rejected."""
        try:
            self._prompt_fields(errors)
            if self.comment is None or any(error.field == "comment" for error in errors):
                self.comment = str(click.prompt("Comment", default="", show_default=False, err=True))
            is_confirmed = click.confirm("Send this answer?", default=True, err=True)
        except click.Abort:
            self._output.note("")  # Ctrl-C and Ctrl-D leave the cursor after the prompt.
            is_confirmed = False
        if not is_confirmed:
            self._output.note("Not sent. The question stays open.")
            raise click.Abort

    def _prompt_fields(self, errors: Sequence[FieldError]) -> None:
        """Prompts for the fields with errors, or for all fields if there are none or an error belongs to no field."""
        whole = self._form.field(self.entries, [(error.field, error.reason) for error in errors])
        wrong = [field for field in whole.walk() if field.errors]
        general = [error for error in errors if error.field not in {field.path for field in wrong}]
        for reason in format_errors(general):
            self._output.note(f"✗ {clean_line(reason)}")
        for field in [whole] if general or not wrong else wrong:
            if field.path.count(".") > 1:
                # Say where it is, because the fields around it aren't shown.
                self._output.note(f"{clean_line(label_from_name(field.path.removeprefix(f'{ROOT}.')))}:")
            self._prompt(field)

    def _prompt(self, field: FormField) -> None:
        match field.kind:
            case "file" | "files" | "frame" | "review":
                raise _browser_only(f"“{clean_line(field.label)}”")
            case "bool" | "buttons" | "radios" | "select" | "choices":
                self._choose(field, field.name)
            case "tool_call":
                arguments, decision, reason, *remember = field.members
                self._prompt_members(replace(field, members=(arguments, decision)))
                for member in remember if self.entries.one(decision.name) == "true" else [reason]:
                    self._prompt(member)
            case "object" | "approval":
                self._prompt_members(field)
            case "list" | "map":
                self._prompt_list(field)
            case "maybe":
                self._prompt_optional(field)
            case "union":
                self._prompt_union(field)
            case "const":
                pass
            case _:
                self._prompt_text(field)

    def _prompt_members(self, field: FormField) -> None:
        if not field.is_root and field.label:
            self._output.note(f"{clean_line(field.label)}:")
        self._explain(replace(field, description="", hint=""))
        for member in field.members:
            self._prompt(member)

    def _prompt_text(self, field: FormField) -> None:
        self._explain(field)
        is_secret = field.kind == "secret"
        # click's `show_default` would print control characters.
        default = f" [{clean_line(field.text)}]" if field.text and not is_secret else ""
        text = click.prompt(
            f"{self._label(field)}{default}",
            default="" if is_secret else field.text,
            show_default=False,
            hide_input=is_secret,
            err=True,
        )
        self._set(field.name, str(text))

    def _choose(self, field: FormField, name: str) -> None:
        self._explain(field)
        takes_several, is_numbered = field.kind == "choices", has_numbers(field)
        selected = []
        for number, choice in enumerate(field.choices, 1):
            label = clean_line(choice.label)
            word = str(number) if is_numbered else label
            self._output.note(f"  {word}) {label}" if is_numbered else f"  {label}")
            if choice.is_chosen:
                selected.append(word)
        prompt, none = self._label(field), "0" if is_numbered else "-"
        if takes_several:
            prompt += f" (separate with commas, {none} for none)"
            selected = selected or [none]
        while True:
            text = str(click.prompt(prompt, default=",".join(selected) or None, err=True))
            words = [word for word in text.split(",") if word.strip() not in ("", none)] if takes_several else [text]
            try:
                self._set(name, *(key_of(field, word) for word in words))
            except InvalidValue as error:
                for problem in error.problems:
                    self._output.note(f"✗ {clean_line(problem.reason)}")
            else:
                return

    def _prompt_list(self, field: FormField) -> None:
        self._explain(field)
        self._output.note(f"{clean_line(field.label)}: {len(field.rows)} so far")
        self._prompt_rows(field.rows)
        while self._current(field).can_add and click.confirm(f"Add {clean_line(field.noun)}?", default=False, err=True):
            self.entries = self._form.apply_action(self.entries, f"add:{field.name}")
            self._prompt_rows(self._current(field).rows[-1:])

    def _prompt_optional(self, field: FormField) -> None:
        self._explain(field)
        if not click.confirm(f"Add {clean_line(field.noun)}?", default=bool(field.rows), err=True):
            for row in field.rows:
                self.entries = self.entries.without_row(field.name, row.row)
            return
        if not field.rows:
            self.entries = self._form.apply_action(self.entries, f"add:{field.name}")
        self._prompt_rows(self._current(field).rows)

    def _prompt_union(self, field: FormField) -> None:
        name = f"{field.name}.{VARIANT}"
        self._choose(field, name)
        variant = self.entries.one(name)
        self.entries = self._form.apply_action(self.entries, f"show:{field.name}:{variant}")
        self._prompt_rows([row for row in self._current(field).rows if row.row == variant])

    def _prompt_rows(self, rows: Sequence[FormRow]) -> None:
        for row in rows:
            for member in row.members:
                self._prompt(self._current(member))

    def _current(self, field: FormField) -> FormField:
        """The field's latest state: other answers may have changed it."""
        return next((each for each in self._form.field(self.entries).walk() if each.name == field.name), field)

    def _set(self, name: str, *texts: str) -> None:
        others = (pair for pair in self.entries if pair[0] != name)
        # Like a browser, send a field even if nothing is selected.
        self.entries = FormEntries((*others, *((name, text) for text in texts or ("",))))

    def _explain(self, field: FormField) -> None:
        for text in (field.description, field.hint, *(f"✗ {error}" for error in field.errors)):
            if text:
                self._output.note(clean_line(text))

    def _label(self, field: FormField) -> str:
        return clean_line(field.label) + ("" if field.is_required else " (optional)")
