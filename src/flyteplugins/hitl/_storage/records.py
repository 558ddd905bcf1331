"""The records in a store. `docs/reference/records.md` describes them."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timezone
from typing import Annotated, Any, ClassVar, Literal, TypeVar

from pydantic import (
    AfterValidator,
    AwareDatetime,
    BaseModel,
    ConfigDict,
    Field,
    GetPydanticSchema,
    JsonValue,
    ValidationError,
)
from pydantic_core import to_json
from typing_extensions import Self

from .._core.types import LABELS, Channel, Status
from ..errors import DamagedRecord, FieldError

RecordT = TypeVar("RecordT", bound="Record")

ORIGIN_CHARACTERS = 10
"""The length of the part of a request's ID that all requests of one origin share: 50 bits of the origin's hash. If two
origins share them, nothing breaks."""


RUN_ID_CHARACTERS = 20

LARGE_BYTES = 256 * 1024
"""Larger records take more than a few milliseconds to parse, and up to 100 MB afterward."""

_MAX_INDENTED_BYTES = 16 * 1024


def origin_part(request_id: str) -> str:
    return request_id[:ORIGIN_CHARACTERS]


def path_by_origin(folder: str, request_id: str) -> str:
    """The path of something that belongs to a request. One listing finds it for all requests of an origin."""
    return f"{folder}/{origin_part(request_id)}/{request_id[ORIGIN_CHARACTERS:]}"


def canonical_json(value: Mapping[str, Any] | list[Any]) -> bytes:
    """Serializes equal values to identical JSON, for hashing."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()


def _in_utc(moment: datetime) -> datetime:
    try:
        return moment.astimezone(timezone.utc)
    except OverflowError:
        raise ValueError("the time is out of range") from None


NonEmpty = Annotated[str, Field(min_length=1)]
Digest = Annotated[str, Field(pattern=r"^[0-9a-f]{64}$")]
UtcDatetime = Annotated[AwareDatetime, AfterValidator(_in_utc)]
Answer = Annotated[JsonValue, GetPydanticSchema(lambda _, handler: handler(Any))]
"""A value that a form has validated. pydantic would copy it, which blocks all threads and takes up to 50 MB."""
RowOrigins = dict[str, tuple[int | None, ...]]
"""By the path of a list: the index of the initial row that each row comes from, or `None` for an added row."""
REQUEST_ID = re.compile(r"[a-z2-7]{26}")


class Frozen(BaseModel):
    """An immutable part of a record. It ignores fields that a later version added."""

    model_config = ConfigDict(frozen=True, extra="ignore")


class Record(Frozen):
    """An object in the store.

    Attributes:
        format: The version of the record's layout.
        nonce: Unguessable and unique to the writer. A writer that doesn't know whether its write succeeded reads the
            object back and looks for its own nonce (see `docs/explanation/storage.md`).
    """

    format: Literal[1] = 1
    nonce: NonEmpty

    holds_answers: ClassVar[bool] = False  # If true, the people who answer control its size.

    def to_bytes(self) -> bytes:
        """The record as UTF-8 JSON, indented for people if it's short. Indenting can make it 100 times as long."""
        content = to_json(self)
        return content if len(content) > _MAX_INDENTED_BYTES else to_json(self, indent=2)

    def belongs_at(self, path: str) -> bool:
        """Whether the path is right for this record. Detects records copied from another request."""
        return True

    @classmethod
    def from_bytes(cls: type[RecordT], content: bytes, path: str) -> RecordT:
        if len(content) > LARGE_BYTES:
            # This takes half the memory, and each call of the hook lets other threads run.
            with suppress(ValueError, RecursionError):
                return cls.model_validate(json.loads(content, object_hook=lambda members: members))
        try:
            return cls.model_validate_json(content)
        except ValidationError as error:
            first = error.errors(include_url=False, include_input=False)[0]
            where = ".".join(str(part) for part in first["loc"]) or "the file"
            kind = re.sub(r"\B([A-Z])", r" \1", cls.__name__.removeprefix("Brief")).lower()
            raise DamagedRecord(
                f"{path} is not a valid {kind} record: {where}: {first['msg']}. "
                "It was damaged, or another program wrote it. Move it elsewhere to continue without it."
            ) from None


class RequestRecord(Record):
    """A record about one request."""

    request_id: NonEmpty

    def belongs_at(self, path: str) -> bool:
        return REQUEST_ID.fullmatch(self.request_id) is not None and self.request_id in path.replace("/", "")


# Questions


class Fallback(Frozen):
    """The value the workflow continues with if nobody answers in time."""

    value: JsonValue


class Initial(Frozen):
    """The value that prefills the form. For an object, some members may be missing."""

    value: JsonValue


class StoredFile(Frozen):
    """Content stored at `attachments/{digest}`, under its SHA-256 hash."""

    digest: Digest
    size: int = Field(ge=0)
    media_type: NonEmpty
    file_name: NonEmpty


SORTED_DIGEST = "sorted_digest"
"""The detail of a JSON attachment with the hash of its value, whatever the order of its keys."""


class Attachment(Frozen):
    """Something shown with a question."""

    kind: NonEmpty
    title: str = ""
    name: str = ""
    files: tuple[StoredFile, ...] = Field(min_length=1)
    preview: Digest | None = None
    details: dict[str, JsonValue] = Field(default_factory=dict)

    @property
    def label(self) -> str:
        return self.title or self.files[0].file_name


class Chunk(Frozen):
    """Points to some items of a review, at `items/{digest}.json`."""

    digest: Digest
    count: int = Field(ge=1)


class Review(Frozen):
    """The items of a question that asks for a decision on each of them."""

    chunks: tuple[Chunk, ...] = Field(min_length=1)
    decision_type: NonEmpty
    allow_partial: bool = False

    @property
    def count(self) -> int:
        return sum(chunk.count for chunk in self.chunks)


class Question(Frozen):
    """Everything that is asked and shown."""

    name: NonEmpty
    prompt: str
    data_type: NonEmpty
    answer_schema: dict[str, Any]
    initial: Initial | None = None
    on_timeout: Fallback | None = None
    is_validated: bool = False
    table: StoredFile | None = None
    show: tuple[Attachment, ...] = ()
    review: Review | None = None

    def fingerprint(self) -> str:
        """A hash of the content. If anything that the person sees changes, so does the hash.

        The order of keys and options doesn't count, because Flyte gives each process a dict in another order.
        """
        # Without defaults, so that a field added by a later version doesn't change the hash of earlier questions.
        content = self.model_dump(mode="json", exclude_defaults=True)
        for shown in content.get("show", ()):
            if SORTED_DIGEST in shown.get("details", ()):
                del shown["preview"], shown["files"][0]["digest"], shown["details"]["is_cut"]
        choice = content["answer_schema"].get("items", content["answer_schema"])
        if isinstance(choice, dict) and "enum" in choice and LABELS not in choice:
            choice["enum"].sort(key=json.dumps)
            del content["data_type"]  # It lists the options.
        return hashlib.sha256(canonical_json(content)).hexdigest()


class Item(Frozen):
    """One item of a review."""

    shown: JsonValue
    initial: Initial | None = None
    group: str | None = None


class Items(Record):
    """Some items of a review, in order."""

    items: tuple[Item, ...] = Field(min_length=1)

    def digest(self) -> str:
        """The hash that names them in the store. The same items always have the same name."""
        content = [item.model_dump(mode="json", exclude_defaults=True) for item in self.items]
        return hashlib.sha256(canonical_json(content)).hexdigest()


# Requests and their outcomes

_GENERATED_RUN = re.compile(r"script-[0-9a-f]{8}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


class Origin(Frozen):
    """Who asks: the action of a Flyte run, or a script outside of one. Every attempt of an action has the same one."""

    organization: str = ""
    project: str = ""
    domain: str = ""
    run: NonEmpty
    action: NonEmpty

    def to_bytes(self) -> bytes:
        return canonical_json(self.model_dump())

    def run_id(self) -> str:
        """Identifies the run in the names of markers and in links to its inbox."""
        run = [self.organization, self.project, self.domain, self.run]
        return hashlib.sha256(canonical_json(run)).hexdigest()[:RUN_ID_CHARACTERS]

    def is_unique_to_process(self) -> bool:
        """Whether no later process can have this origin: a script, or an unnamed local run."""
        return not self.project and _GENERATED_RUN.fullmatch(self.run) is not None


def identity_of(
    origin: Origin, *, name: str, idempotency_key: str | None, occurrence: int, fingerprint: str, generation: int
) -> bytes:
    """Identifies a request. The request's ID is a hash of it, so asking again finds the same request.

    See `Request` for the parameters.
    """
    return canonical_json(
        {
            "origin": origin.model_dump(),
            "name": name,
            "idempotency_key": idempotency_key,
            "occurrence": occurrence,
            "fingerprint": fingerprint,
            "generation": generation,
        }
    )


class Request(RequestRecord):
    """A question from a workflow."""

    scope: Literal["run"] = "run"
    origin: Origin
    task: str = ""
    question: Question
    fingerprint: NonEmpty
    occurrence: int = Field(ge=1)
    turn: int = Field(ge=1)
    idempotency_key: str | None = None
    generation: int = Field(ge=0)
    created_at: UtcDatetime
    deadline: UtcDatetime | None
    process: str | None = None
    recipients: str = ""
    response_path: NonEmpty = Field(repr=False)

    def belongs_at(self, path: str) -> bool:
        response_path = rf"{path_by_origin('responses', self.request_id)}\.[a-z2-7]+\.json"
        return super().belongs_at(path) and re.fullmatch(response_path, self.response_path) is not None

    def brief(self, call: str = "") -> BriefRequest:
        # The schema may be large, too. It contains all the choices, or the arguments of a tool call.
        question = self.question.model_copy(update={"initial": None, "on_timeout": None, "answer_schema": {}})
        return BriefRequest(**{**dict(self), "question": question, "call": call})

    def is_past_deadline(self, now: datetime) -> bool:
        return self.deadline is not None and now >= self.deadline


class BriefRequest(Request):
    """A request without the values that may be very large. Never store it, or use it to answer or to time out.

    Attributes:
        call: The beginning of a tool call's arguments, for the inbox.
    """

    call: str


class Response(RequestRecord):
    """The outcome of a request. There is at most one."""

    holds_answers = True

    status: Literal["completed", "timed_out", "cancelled", "replaced"]
    responder: str | None = None
    channel: Channel
    comment: str = ""
    responded_at: UtcDatetime
    replaced_by: str | None = None
    # These two may be very large. They come last, so that `BriefResponse` can skip them.
    value: Answer = None
    rows: RowOrigins | None = None

    def has_value(self, request: Request) -> bool:
        """Whether the workflow continues with the value: an answer, or the fallback after a timeout."""
        has_fallback = request.question.on_timeout is not None or self.is_partial(request)
        return self.status == "completed" or (self.status == "timed_out" and has_fallback)

    def is_partial(self, request: Request) -> bool:
        """Whether the deadline closed a review with the decisions made until then."""
        review = request.question.review
        has_decisions = review is not None and review.allow_partial and self.value is not None
        fallback = request.question.on_timeout
        return self.status == "timed_out" and has_decisions and (fallback is None or self.value != fallback.value)


class BriefResponse(Response):
    """An outcome for a list. If the record is large, its value isn't parsed, and isn't in `model_fields_set`."""

    holds_answers = False

    @classmethod
    def from_bytes(cls, content: bytes, path: str) -> Self:
        if len(content) > LARGE_BYTES:
            with suppress(ValueError):  # An earlier version may have written the value first.
                return cls.model_validate_json(content[: content.index(b',"value":')] + b"}")
        return super().from_bytes(content, path)


def status_of(request: Request, response: Response | None, now: datetime, *, is_unchecked: bool = False) -> Status:
    """The status of a request.

    Args:
        is_unchecked: Whether an answer that came in time still has to be validated. Then the deadline waits for it.
    """
    if response is not None:
        return Status(response.status)
    return Status.TIMED_OUT if request.is_past_deadline(now) and not is_unchecked else Status.PENDING


# Answers that the workflow validates


class PendingAnswer(RequestRecord):
    """An entry in the log of answers that the workflow has to validate."""

    response: Response | None

    def belongs_at(self, path: str) -> bool:
        return super().belongs_at(path) and (self.response is None or self.response.belongs_at(path))


class Verdict(RequestRecord):
    """The result of validating the pending answer with the same number. The first one written counts."""

    accepted: bool
    errors: tuple[FieldError, ...] = ()
    checked_at: UtcDatetime


class Heartbeat(RequestRecord):
    """Shows that a workflow is validating the pending answer with this number right now."""

    number: int = Field(ge=0)
    seen_at: UtcDatetime


# The progress of a review


class RejectedDecisions(RequestRecord):
    """The items whose decisions failed validation at the deadline. Stored, so that a restart gets the same ones."""

    numbers: tuple[int, ...]


Versions = dict[int, dict[str, int]]
"""By item and device, the version of the last decision. A device gives each of its decisions a higher version."""


class Batch(Record):
    """An entry in the log of a review: decisions made together. They override those of earlier entries."""

    holds_answers = True

    decided: dict[int, Answer] = Field(default_factory=dict)
    rows: dict[int, RowOrigins] = Field(default_factory=dict)
    withdrawn: tuple[int, ...] = ()
    device: str | None = None
    versions: Versions = Field(default_factory=dict)
    responder: str | None = None
    made_at: UtcDatetime


class Snapshot(Record):
    """The combined decisions of a log's first entries, so that readers can skip them."""

    holds_answers = True

    number: int = Field(ge=1)
    decided: dict[int, Answer]
    rows: dict[int, RowOrigins] = Field(default_factory=dict)
    nonces: tuple[str, ...]
    versions: Versions = Field(default_factory=dict)
    last_device: str | None = None
    before_last_device: int = 0

    def belongs_at(self, path: str) -> bool:
        return path.endswith(f"/{self.number:08d}.json")


# Notifications

DeliveryKind = Literal["message", "reminder", "on_asked"]


class Delivery(RequestRecord):
    """The result of notifying one recipient. It never contains the address."""

    kind: DeliveryKind
    service: str
    error: str | None = None
    attempted_at: UtcDatetime

    @property
    def description(self) -> str:
        if self.kind == "on_asked":
            return f"The on_asked function failed. {self.error}" if self.error else "The on_asked function ran"
        return f"{self.service} {self.kind} " + (f"failed. {self.error}" if self.error else "sent")


class Message(Record):
    """A message about several questions. Its link opens an inbox with only these questions."""

    request_ids: tuple[str, ...]


# Calls of tools that need approval

DecidedBy = Literal["person", "rule", "remembered", "timeout"]


class CallStart(Record):
    """Written before a tool runs. Only its writer may run the tool."""

    origin: Origin
    tool: NonEmpty
    arguments: dict[str, JsonValue]
    edits: dict[str, JsonValue]
    decided_by: DecidedBy
    request_id: str | None
    started_at: UtcDatetime


class CallResult(Record):
    """What a tool returned, as encrypted JSON."""

    result: NonEmpty
    finished_at: UtcDatetime


# Everything else


class SigningKey(Record):
    """The store's secret key. Anyone who can read it can answer every question, so protect the store."""

    secret: Annotated[str, Field(min_length=43, repr=False)]


class StoreCheck(Record):
    """The result of testing that the store lets only one of several writers create an object."""

    create_only: Literal[True]
    checked_at: UtcDatetime


class CheckedEndpoint(Record):
    """An address where an app on this store, or a sign-in page, was found. It may be down by now."""

    address: str
    checked_at: UtcDatetime


class Endpoint(Record):
    """The port on which a run's app was last reached on this machine, so that a restart can use it again.

    Attributes:
        owner: A random ID that identifies the port's reservation.
    """

    port: int = Field(ge=1, le=65535)
    owner: str = Field(default="", pattern="^[0-9a-f]{0,32}$")


class UploadRecord(RequestRecord):
    """A file uploaded to answer one request. It is written after the content: without it, there is no upload."""

    upload_id: NonEmpty
    name: NonEmpty
    media_type: NonEmpty
    size: int = Field(ge=0)
    sha256: Digest
    received_at: UtcDatetime

    def belongs_at(self, path: str) -> bool:
        return super().belongs_at(path) and path.endswith(f"/{self.upload_id}.json")
