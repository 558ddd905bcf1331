"""The bodies of requests: what they contain, and how the app reads them, up to a size limit."""

from __future__ import annotations

import contextlib
import json
import os
import re
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass
from functools import partial
from tempfile import SpooledTemporaryFile
from typing import IO, Annotated, Any, TypeVar
from urllib.parse import quote, unquote, unquote_to_bytes, urlencode

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic.json_schema import SkipJsonSchema
from starlette.datastructures import FormData, UploadFile
from starlette.formparsers import MultiPartException, MultiPartParser
from starlette.requests import Request as HttpRequest

from .._core.concurrency import in_thread
from .._events.links import Credentials
from .._events.reviews import MAX_ITEMS
from .._events.uploads import file_field
from .._forms.field_type import FormEntries, Pair
from .._forms.files import format_size
from .._forms.form import MAX_FORM_FIELDS, Form
from .._forms.validation import MAX_CHANGE_PARTS, ROOT, read_json
from .._storage.records import Request
from .._storage.store import reserve_memory
from .._text import truncate
from ..errors import (
    AccessDenied,
    BodyTooLarge,
    FieldError,
    HitlError,
    InvalidAnswer,
    MalformedBody,
    MediaTypeRefused,
    RequestClosed,
    UploadTooLarge,
)
from .state import (
    ANYONE,
    Number,
    admit,
    check_open_files,
    max_connections,
    owner_of,
    read_request,
    readmit,
    reserve_disk,
    responder_of,
    state_of,
    take_turn,
    turn,
)


class Access(BaseModel):
    """Identifies a question and proves access to it."""

    request_id: str = Field(description="The ID of the question's request. The task's report shows it.")
    token: str | None = Field(default=None, repr=False, description="The token of the question's link.")
    response_path: str | None = Field(
        default=None, repr=False, description="Accepted instead of `token`. The task's report shows it."
    )

    @property
    def credentials(self) -> Credentials:
        return Credentials(token=self.token, response_path=self.response_path)

    @property
    def page_credentials(self) -> Credentials:
        """Credentials for routes that reply with a page of the question. These need the token."""
        return Credentials(token=self.token or "", response_path=self.response_path)

    @property
    def page(self) -> str:
        """The address of the question's page, relative to the app's root."""
        return f"form/{quote(self.request_id, safe='')}?{urlencode({'token': self.token or ''})}"

    @property
    def query(self) -> str:
        """The query of the addresses that forms are sent to, with the credentials that the caller used.

        It lets the app check them before it reads any file. A reload of such an address leads back to the form.
        """
        credentials = {"token": self.token} if self.token else {"response_path": self.response_path or ""}
        return f"?{urlencode({'request_id': self.request_id} | credentials)}"


class SentAnswer(Access):
    """What programs and forms send with an answer."""

    model_config = ConfigDict(str_max_length=100_000)  # Error pages repeat these fields.

    data_type: str | None = Field(
        default=None, description="The type that you expect. The app rejects the answer if the question has another."
    )
    comment: str = Field(default="", description="Stored with the answer.")
    idempotency_key: str | None = Field(
        default=None, description="Repeat a request with the same key and answer to retry it safely."
    )


class AnswerBody(SentAnswer):
    """The body of `POST /submit/json`. The value is JSON of the expected type, or the same as text."""

    model_config = ConfigDict(strict=True)

    value: Any = Field(description="The answer.", examples=["true"])


class FormBody(SentAnswer):
    """The body of `POST /submit`: the fields of a form, as text."""

    model_config = ConfigDict(
        arbitrary_types_allowed=True,
        json_schema_extra={
            "additionalProperties": False,
            "patternProperties": {rf"^({ROOT}\..*|secret)$": {"type": "string"}},
        },
    )

    value: str | None = Field(
        default=None,
        description="The answer, as text. A form with several fields sends each under its own name, such as "
        "`value.customer.name`.",
    )
    entries: SkipJsonSchema[FormEntries] = Field(default_factory=lambda: FormEntries(()))
    secrets: SkipJsonSchema[frozenset[str]] = frozenset()  # The names of secret fields.
    lost: SkipJsonSchema[tuple[tuple[str, str], ...]] = ()  # Files that couldn't be stored: field and file name.

    @classmethod
    def text_fields(cls) -> frozenset[str]:
        """The names of all fields except the answer."""
        return frozenset(cls.model_fields) - {"value", "entries", "secrets", "lost"}


class EditForm(FormBody):
    """The body of `POST /edit`: a form, and the button that adds, removes or moves a row."""

    action: str | None = Field(default=None, description="The pressed button, such as `add:value.items`.")
    item: Number = Field(default=None, description="For a review: the number of the item, from 1.")


class ReviewForm(FormBody):
    """The body of `POST /review/decide` and `POST /review/submit`, as text."""

    item: Number = Field(default=None, description="The number of the item, from 1.")
    withdraw: str | None = Field(default=None, description="For `/review/decide`: any text withdraws the decision.")
    seen: Number = Field(
        default=None, description="For `/review/submit`: how many entries of the log the reviewer has seen."
    )


_Entry = Annotated[list[str], Field(min_length=2, max_length=2)]
_Version = Annotated[list[Annotated[int, Field(ge=0, le=2**53)]], Field(fail_fast=True, min_length=2, max_length=2)]


class DecisionBody(BaseModel):
    """The same decision for some items."""

    model_config = ConfigDict(strict=True)

    items: Annotated[list[int], Field(fail_fast=True)] = Field(description="The numbers of the items, from 0.")
    value: Any = Field(default=None, description="The decision, as JSON of the expected type or as text.")
    entries: Annotated[list[_Entry], Field(fail_fast=True, max_length=MAX_FORM_FIELDS)] | None = Field(
        default=None, description="The decision as a form sends it. Accepted instead of `value`."
    )
    copied: bool = Field(default=False, description="Whether `entries` come from the form of another item.")

    def model_post_init(self, _: Any) -> None:
        if self.entries is not None:
            self.value = None  # It's ignored, and may be large.

    @property
    def sent_value(self) -> object:
        return self.value if self.entries is None else FormEntries((name, text) for name, text in self.entries)


class ProgressBody(Access):
    """The body of `POST /review/progress`: decisions to store together. The app stores all of them or none."""

    model_config = ConfigDict(strict=True)

    key: str | None = Field(
        default=None, max_length=200, description="Repeat a request with the same key and decisions to retry it safely."
    )
    # Not `default_factory=list`, which pydantic inspects with `ast.parse`. See the imports of embedded.py.
    decisions: Annotated[list[DecisionBody], Field(fail_fast=True, max_length=MAX_ITEMS)] = Field(
        default=[], description="The decisions."
    )
    withdrawn: Annotated[list[int], Field(fail_fast=True)] = Field(
        default=[], description="The numbers of items whose decisions are withdrawn."
    )
    device: str | None = Field(default=None, pattern="^[0-9a-f]{12}$", description="A random ID of the sender.")
    versions: Annotated[list[_Version], Field(fail_fast=True, max_length=MAX_ITEMS)] = Field(
        default=[],
        description="Pairs of an item and the version of its decision. The app ignores a decision if `device` has "
        "already saved the same version or a higher one.",
    )


@dataclass(frozen=True, kw_only=True)
class FormAttempt:
    """A form that a person just sent. Routes keep it with the HTTP request, so that an error page can return it.

    Attributes:
        request: The question, once it's certain that the sender may see it.
    """

    body: FormBody
    request: Request | None = None


# Reading

BodyT = TypeVar("BodyT", bound=Access)
FormT = TypeVar("FormT", bound=FormBody)
FilePart = tuple[str, UploadFile]
"""The name of a field, and the file in it."""

_SEE_SCHEMA = "See /openapi.json for its fields."


async def read_json_as(kind: type[BodyT], http_request: HttpRequest) -> BodyT:
    def parsed(content: IO[bytes]) -> BodyT:
        text = content.read()
        try:
            fields = read_json(text.decode(json.detect_encoding(text), "surrogatepass"), max_parts=MAX_CHANGE_PARTS)
        except ValueError as error:
            raise MalformedBody(
                f"The app can't read the JSON: {error}. Correct or shorten the body. {_SEE_SCHEMA}"
            ) from None
        if not isinstance(fields, dict):
            raise MalformedBody(f"The body is JSON, but not an object. Send a JSON object. {_SEE_SCHEMA}")
        return _validate(kind, fields)

    return await _read(http_request, partial(in_thread, parsed))


async def read_form_as(kind: type[FormT], http_request: HttpRequest) -> FormT:
    """Reads a form and stores the files in it. The entries contain the IDs of the uploads instead of the files.

    If the form has files, this keeps what it has read as a `FormAttempt`, so that an error page can return it.
    """
    responder_of(http_request)  # With a sign-in, this keeps other websites from filling in the form.
    media_type, _, options = http_request.headers.get("content-type", "").partition(";")
    media_type = media_type.strip().lower()
    if (
        media_type not in ("application/x-www-form-urlencoded", "multipart/form-data")
        or len(options) > _MAX_OPTIONS_CHARACTERS
    ):
        raise MalformedBody("The body isn't a form. Use the form on the page, or POST JSON to /submit/json.")
    query = http_request.query_params
    if media_type == "multipart/form-data" and "request_id" in query:
        credentials = Credentials(token=query.get("token"), response_path=query.get("response_path"))
        request = await read_request(http_request, query["request_id"], credentials, takes_turn=False)
        if Form(request.question.answer_schema).takes_files:
            # An error page shows the question, and a response path doesn't give access to that.
            answers = state_of(http_request).limits.answers
            try:
                body = await _read_form_with_files(kind, http_request, request, is_visible=credentials.opens_pages)
            except HitlError:
                if hasattr(http_request.state, "attempt"):
                    await take_turn(http_request, answers)  # The error page costs as much as an answer.
                raise
            await take_turn(http_request, answers)
            if await in_thread(lambda: _is_large("&".join(map("=".join, body.entries)).encode(errors="replace"))):
                await reserve_memory()
            return body

    async def parsed(content: IO[bytes]) -> FormT:
        if media_type == "multipart/form-data":
            async with _parse_multipart(http_request, content, max_files=0) as (pairs, _):
                return await in_thread(_form_body, kind, pairs)
        return await in_thread(_form_body, kind, await in_thread(_parse_urlencoded, content))

    return await _read(http_request, parsed)


# Bodies

_MAX_OPTIONS_CHARACTERS = 2 * 1024  # Of a media type. Parsing this many takes about a millisecond at most.
_SMALL_BYTES = 64 * 1024  # Larger bodies wait on disk.
_LARGE_BYTES = 512 * 1024  # Larger bodies may take seconds to validate.
_LARGE_PARTS = 20_000  # Once parsed, each value takes up to 200 bytes, however short it is.

_CREDENTIALS = {
    # In JSON, a URL-encoded form or a multipart form.
    name: re.compile(name.encode() + rb'(?:"\s{0,9}:\s{0,9}"|=|"?\r\n(?:[^\r]{1,99}\r\n){0,3}\r\n)([\w/\\%.-]{20,200})')
    for name in Access.model_fields
}
_END_BYTES = 64 * 1024  # Leaves room for the longest comment.


def too_large(limit: int) -> BodyTooLarge:
    return BodyTooLarge(
        f"The answer has more than {limit:,} bytes, so the app stored nothing. Send a shorter one, or ask the app's "
        "operator to raise FLYTE_HITL_MAX_BODY_BYTES."
    )


def declared_length(http_request: HttpRequest) -> int:
    """The `Content-Length`, or 0 if it's missing or invalid."""
    declared = http_request.headers.get("content-length", "")
    return int(declared.lstrip("0")[:20] or 0) if declared.isascii() and declared.isdigit() else 0


async def _read(http_request: HttpRequest, parse: Callable[[IO[bytes]], Awaitable[BodyT]]) -> BodyT:
    """Receives and parses a body. Until the reply is sent, the app handles no other answer to the same question."""
    limits = state_of(http_request).limits
    await _admit_if_known(http_request, http_request.scope["query_string"])
    async with _spool_body(http_request) as content:
        size = content.seek(0, os.SEEK_END)
        content.seek(0)
        is_large = _is_large(content.read(_LARGE_BYTES + 1))
        content.seek(0)
        if is_large:
            await state_of(http_request).service.links()  # An outage must not look like wrong credentials.
        # Parsing has to wait for a turn, so look for credentials before and after the value. They only pick the queue.
        ends = content.read(_END_BYTES)
        content.seek(max(_END_BYTES, size - _END_BYTES))
        await _admit_if_known(http_request, ends + content.read())
        del ends  # Free it while waiting.
        admit(http_request, ANYONE)
        content.seek(0)
        if http_request.state.owner == ANYONE:
            if is_large:
                raise AccessDenied(
                    "The app found no valid `request_id` with a `token` or `response_path` in this large body. Check "
                    "them, and put them before the value."
                )
            # Find the owner, and queue again. Otherwise, someone could hide their credentials to get two turns at once.
            async with turn(http_request, limits.answers):
                body = await parse(content)
                owner = await owner_of(http_request, body.request_id, body.credentials)
                del body
                if owner != ANYONE:
                    readmit(http_request, owner)
            content.seek(0)
        await take_turn(http_request, limits.answers)
        if is_large:
            await reserve_memory()
        return await parse(content)


def _is_large(body: bytes) -> bool:
    return len(body) > _LARGE_BYTES or sum(map(body.count, b"[{,&")) > _LARGE_PARTS


async def _admit_if_known(http_request: HttpRequest, text: bytes) -> None:
    """Admits a request if its query or a piece of its body has valid credentials."""

    def candidates(name: str) -> list[str]:
        found = _CREDENTIALS[name].findall(text)
        # The value may contain fields with the same names, or someone else's credentials, so the first match wins.
        return [unquote(each.decode()).replace("\\/", "/") for each in dict.fromkeys(found[:1] + found[-1:])]

    if hasattr(http_request.state, "owner"):
        return
    for request_id in candidates("request_id"):
        for name in ("token", "response_path"):
            for each in candidates(name):
                if await owner_of(http_request, request_id, Credentials(**{name: each})) != ANYONE:
                    admit(http_request, request_id)
                    return


@contextlib.asynccontextmanager
async def _spool_body(http_request: HttpRequest, bytes_of_files: int = 0) -> AsyncIterator[IO[bytes]]:
    """Writes the body to a file, so that a slow client only takes up disk space."""
    max_body_bytes = state_of(http_request).settings.max_body_bytes
    error = too_large(max_body_bytes)
    if bytes_of_files:
        error = UploadTooLarge(
            f"The files in this form are too large in total, so the app stored none of them. The limit is "
            f"{format_size(bytes_of_files)}. Send smaller files, or ask the app's operator to raise "
            "FLYTE_HITL_MAX_UPLOAD_BYTES."
        )
    if declared_length(http_request) > max_body_bytes + bytes_of_files:
        raise error
    with SpooledTemporaryFile(max_size=_SMALL_BYTES) as content:
        size = 0
        async for chunk in http_request.stream():
            size += len(chunk)
            if size > max_body_bytes + bytes_of_files:
                raise error
            is_first_chunk = 0 < size == len(chunk)
            if is_first_chunk and size != declared_length(http_request):
                # The rest may take a while, and requests without an owner are the first to be closed in a flood.
                await _admit_if_known(http_request, chunk[:_END_BYTES])
            if size > _SMALL_BYTES:
                if content.tell() <= _SMALL_BYTES:  # It's about to move to the disk, where each owner has a share.
                    content.seek(0)
                    await _admit_if_known(http_request, (content.read() + chunk)[:_END_BYTES])
                    check_open_files(http_request)
                await reserve_disk(http_request, size)
            await in_thread(content.write, chunk)
        content.seek(0)
        yield content


def _validate(kind: type[BodyT], fields: dict[str, Any]) -> BodyT:
    try:
        return kind.model_validate(fields)
    except ValidationError as error:
        problems = error.errors(include_url=False, include_input=False, include_context=False)
        raise InvalidAnswer(
            *(
                FieldError(
                    field=truncate(".".join(map(str, each["loc"]))),
                    reason="This field is required." if each["type"] == "missing" else f"{each['msg']}.",
                )
                for each in problems
            )
        ) from None


# Forms

_MARKER = "secret"  # The form field that lists the names of secret fields.
_MAX_ERRORS = 10
_MAX_FIELDS = MAX_FORM_FIELDS + len(ReviewForm.text_fields())  # With the token, the comment and so on.
_MAX_HEADER_BYTES = 4 * 1024 * 1024  # Of all parts together.
_PARAMETER_BYTES = 50  # What each parameter of a header counts as, because they are slow to parse.
_CHUNK_BYTES = 256 * 1024
_PARSE_BYTES = 16 * 1024  # Starlette parses on the event loop, which takes up to 10 ms for this much.


def _form_body(kind: type[FormT], pairs: Iterable[Pair]) -> FormT:
    answer, secrets, fields = [], set(), {}
    errors: dict[str, str] = {}
    for name, text in pairs:
        if name == ROOT or name.startswith(f"{ROOT}."):
            answer.append((name, text))
        elif name == _MARKER:
            secrets.add(text)
        elif name not in kind.text_fields():
            errors[name] = "The form has no such field."
        elif name in fields:
            errors[name] = "You sent this field more than once. Send it once."
        else:
            fields[name] = text
    if errors:
        found = list(errors.items())[:_MAX_ERRORS]
        raise InvalidAnswer(*(FieldError(field=truncate(name), reason=reason) for name, reason in found))
    return _validate(kind, {**fields, "entries": FormEntries(answer), "secrets": frozenset(secrets)})


def _parse_urlencoded(content: IO[bytes]) -> list[Pair]:
    """Works like `parse_qsl`, which takes up to 200 bytes of memory for each `%`."""

    def decoded(text: bytes) -> str:
        pieces = re.findall(rb"(?s).{1,10000}[^%]*", text.replace(b"+", b" "))
        return b"".join(map(unquote_to_bytes, pieces)).decode()

    body = content.read()
    try:
        if body.count(b"&") >= _MAX_FIELDS:
            raise ValueError("Max number of fields exceeded")
        fields = [field.partition(b"=") for field in body.split(b"&") if body]
        if not all(equals for _, equals, _ in fields):
            raise ValueError("A field has no `=`")
        return [(decoded(name), decoded(text)) for name, _, text in fields]
    except ValueError as error:
        raise _unreadable(error) from None


def _unreadable(error: Exception) -> BodyTooLarge | MalformedBody:
    if "number of fields" in str(error):
        return BodyTooLarge(
            f"The form has more than {MAX_FORM_FIELDS:,} fields, so the app stored nothing. Send the answer as JSON to "
            "/submit/json instead."
        )
    return MalformedBody(f"The app couldn't read the form: {error}. Reload the page and send it again.")


class _Parser(MultiPartParser):
    """Rejects incomplete bodies, whose last part Starlette drops silently, and limits the memory for text fields."""

    # Starlette keeps up to 1 MB of each file in memory, which is too much for 200 files.
    spool_max_size = 64 * 1024

    _text_bytes = 0
    _header_bytes = 0
    _has_ended = False

    def on_header_end(self) -> None:
        header = self._current_partial_header_name + self._current_partial_header_value
        self._header_bytes += len(header) + _PARAMETER_BYTES * header.count(b";")
        if self._header_bytes > _MAX_HEADER_BYTES:
            raise MultiPartException("The names of its fields are too long")
        self._charset = "utf-8"  # Older versions of Starlette let clients choose a slow one, such as Punycode.
        super().on_header_end()

    def on_part_data(self, data: bytes, start: int, end: int) -> None:
        if self._current_part.file is None:
            # Starlette limits the size of each text field, but not of all together, and keeps them in memory.
            self._text_bytes += end - start
            if self._text_bytes > self.max_part_size:
                raise too_large(self.max_part_size)
        super().on_part_data(data, start, end)

    def on_end(self) -> None:
        self._has_ended = True

    async def parse(self) -> FormData:
        form = await super().parse()
        if not self._has_ended:
            raise MultiPartException("It is incomplete")
        return form

    def close_files(self) -> None:
        """Also closes unfinished parts. An error's traceback would keep them on disk until a garbage collection."""
        for file in self._files_to_close_on_error:
            with contextlib.suppress(OSError):  # On a full disk, closing fails to write the rest.
                file.close()


@contextlib.asynccontextmanager
async def _parse_multipart(
    http_request: HttpRequest, content: IO[bytes], max_files: int
) -> AsyncIterator[tuple[list[Pair], list[FilePart]]]:
    async def chunks() -> AsyncGenerator[bytes, None]:
        size = content.seek(0, os.SEEK_END)
        content.seek(0)
        while chunk := await in_thread(content.read, _PARSE_BYTES):
            if content.tell() % _LARGE_BYTES == 0:  # The parser copies the files.
                await reserve_disk(http_request, size + content.tell())
            yield chunk

    max_body_bytes = state_of(http_request).settings.max_body_bytes
    parser = _Parser(
        http_request.headers, chunks(), max_files=max_files, max_fields=_MAX_FIELDS, max_part_size=max_body_bytes
    )
    async with contextlib.AsyncExitStack() as at_end:
        at_end.push_async_callback(in_thread, parser.close_files)
        try:
            items = (await parser.parse()).multi_items()
        except (MultiPartException, ValueError, KeyError, TypeError) as error:
            raise _unreadable(error) from None
        texts = [(name, text) for name, text in items if isinstance(text, str)]
        # Browsers send a file without a name for a field in which no file was chosen.
        yield texts, [(name, file) for name, file in items if isinstance(file, UploadFile) and file.filename]


# Forms with files

_MAX_FILES = 200  # They are all open at once.


async def _read_form_with_files(
    kind: type[FormT], http_request: HttpRequest, request: Request, *, is_visible: bool
) -> FormT:
    max_upload_bytes, limits = state_of(http_request).settings.max_upload_bytes, state_of(http_request).limits
    # The page's script uploads files separately, and its short forms must not wait for slow senders.
    is_long = not 0 < declared_length(http_request) <= _SMALL_BYTES
    if is_long:
        await take_turn(http_request, limits.incoming_file_forms)
    async with contextlib.AsyncExitStack() as stack:
        content = await stack.enter_async_context(_spool_body(http_request, max_upload_bytes))
        if is_long:
            await take_turn(http_request, limits.file_forms)
        await stack.enter_async_context(turn(http_request, limits.parsed_file_forms))
        max_files = min(_MAX_FILES, max_connections())
        pairs, files = await stack.enter_async_context(_parse_multipart(http_request, content, max_files))
        body: FormT = await in_thread(_form_body, kind, pairs)
        if body.request_id != request.request_id:
            raise MalformedBody("The form and its address are for different questions. Reload the page.")
        http_request.state.attempt = FormAttempt(body=body, request=request if is_visible else None)
        # If the question is closed, the route reports it, with everything that was typed.
        with contextlib.suppress(RequestClosed):
            await _store_files(http_request, request, body, files)
        return body


async def _store_files(http_request: HttpRequest, request: Request, body: FormBody, files: list[FilePart]) -> None:
    """Stores files, and adds the IDs of the uploads to the entries of the form."""
    body.lost = tuple((name, file.filename or "") for name, file in files)  # Any step may fail.
    service = state_of(http_request).service
    if await service.brief_response(request) is not None:  # `check_open` would parse the answer, which may be large.
        return
    await service.check_open(request)
    errors: list[FieldError] = []
    for name, file in files:
        try:
            upload_id = await _store_file(http_request, request, name, file)
        except InvalidAnswer as error:
            errors.extend(error.errors)
        else:
            # New uploads go last, because a field for one file takes the last one.
            body.entries = FormEntries((*body.entries, (name, upload_id)))
        body.lost = body.lost[1:]
    if errors:
        raise InvalidAnswer(*errors)


async def _store_file(http_request: HttpRequest, request: Request, name: str, file: UploadFile) -> str:
    state, field = state_of(http_request), await in_thread(file_field, request.question, name)
    if field is None:
        raise InvalidAnswer(FieldError(field=name, reason="This field doesn't accept a file."))

    async def chunks() -> AsyncIterator[bytes]:
        while chunk := await file.read(_CHUNK_BYTES):
            yield chunk

    limits = field.limits.capped(state.settings.max_upload_bytes)
    name, media_type = file.filename or "", file.content_type or ""
    try:
        upload = await state.service.uploads.receive(
            request.request_id, limits, chunks(), name=name, media_type=media_type
        )
    except (UploadTooLarge, MediaTypeRefused) as error:
        raise InvalidAnswer(FieldError(field=field.path, reason=error.detail)) from None
    return upload.upload_id
