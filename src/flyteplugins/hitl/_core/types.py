"""Types for workflow code: outcomes, statuses, approvals, changes and limits for uploads."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from typing import Any, Final, Generic, Literal, TypeVar

from pydantic import GetCoreSchemaHandler, GetJsonSchemaHandler, JsonValue
from pydantic_core import CoreSchema, core_schema

from ..errors import InvalidParameter

# Our own keywords in JSON Schemas

LABELS = "x-labels"
"""The labels of the choices, in the order of `enum`, or for true and false."""

KEYS = "x-keys"
"""The schema of an object's keys after parsing. `propertyNames` only describes them as text."""

NO_SPECIAL_NAMES = "^(?!__)"
"""The `pattern` in `propertyNames` for keys that become attributes of a Python object."""

KIND = "x-answer-type"
"""The field type, if the rest of the schema doesn't say it."""

REASON_TO = "x-reason-required-to"
"""Which decisions of an approval need a reason."""

MAX_BYTES, MEDIA_TYPES = "x-max-bytes", "x-media-types"
"""The limits of an upload."""


@dataclass(frozen=True, kw_only=True)
class Change:
    """One difference between the initial content of a form and the answer.

    Attributes:
        path: The path of the value, such as `items.0.price`. Empty for the whole answer.
        kind: `edited`, `added` or `removed`.
        before: The old value as JSON, or `None` if it was added.
        after: The new value as JSON, or `None` if it was removed.
    """

    path: str
    kind: str
    before: JsonValue
    after: JsonValue


@dataclass(frozen=True, kw_only=True)
class FrameChange:
    """One change that a person made in a data frame.

    Attributes:
        kind: `edited` for a cell, `added` or `removed` for a row.
        row: The row's label in the index. In polars, its number from 0: in the new frame for an added row, otherwise in
            the initial one.
        column: The name of the column, if a cell was edited.
        before: The old value of the cell, or the values of the removed row as a tuple.
        after: The new value of the cell, or the values of the added row as a tuple.
    """

    kind: Literal["edited", "added", "removed"]
    row: Any
    column: Any = None
    before: Any = None
    after: Any = None


SEALED = "sealed:"
"""The prefix of an encrypted secret in a record."""


ReasonTo = Literal["nothing", "reject", "approve", "both"]
"""Which decisions need a reason."""


@dataclass(frozen=True)
class Approval:
    """A decision and its reason. It is truthy if the person approved.

    Attributes:
        approved: The decision.
        reason: The person's reason. May be empty unless a reason was required.

    Example:
        ```python
        approval = hitl.new_event("ship", data_type=hitl.Approval).wait()
        if not approval:
            print("Rejected:", approval.reason)
        ```
    """

    approved: bool
    reason: str = ""

    def __bool__(self) -> bool:
        return self.approved

    @classmethod
    def __get_pydantic_json_schema__(cls, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        return {**handler.resolve_ref_schema(handler(schema)), KIND: "approval"}


@dataclass(frozen=True)
class ReasonRequired:
    """Makes the reason of an `Approval` mandatory: `Annotated[hitl.Approval, hitl.ReasonRequired("reject")]`.

    Attributes:
        to: Which decisions need a reason: `reject`, `approve` or `both`.
    """

    to: ReasonTo = "reject"

    def __get_pydantic_json_schema__(self, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        base = dict(handler.resolve_ref_schema(handler(schema)))
        has_reason = {"properties": {"reason": {"minLength": 1}}, "required": ["reason"]}
        if self.to == "both":
            return {**base, REASON_TO: self.to, "allOf": [has_reason]}
        decided = {"properties": {"approved": {"const": self.to == "approve"}}}
        return {**base, REASON_TO: self.to, "if": decided, "then": has_reason}


T = TypeVar("T")


class Status(str, Enum):
    """The status of an event. It is `pending` until the event ends."""

    PENDING = "pending"
    COMPLETED = "completed"
    TIMED_OUT = "timed_out"
    CANCELLED = "cancelled"
    REPLACED = "replaced"


class Channel(str, Enum):
    """How an event ended: through which channel the answer came, or what closed it."""

    FORM = "form"
    JSON = "json"
    CLI = "cli"
    TERMINAL = "terminal"
    CONDITION = "condition"
    TIMER = "timer"
    WORKFLOW = "workflow"
    RUN_ENDED = "run_ended"

    @property
    def description(self) -> str:
        """The channel as part of a sentence."""
        return _CHANNEL_DESCRIPTIONS[self]


_CHANNEL_DESCRIPTIONS = {
    Channel.FORM: "through the form",
    Channel.JSON: "through the JSON call",
    Channel.CLI: "on the command line",
    Channel.TERMINAL: "where the script runs",
    Channel.CONDITION: "through a condition",
    Channel.TIMER: "by the deadline",
    Channel.WORKFLOW: "by the workflow",
    Channel.RUN_ENDED: "because its run ended or moved on",
}


@dataclass(frozen=True, kw_only=True)
class Outcome(Generic[T]):
    """The outcome of an event.

    Attributes:
        value: The answer, or the value of `on_timeout=`. `None` if there is neither.
        status: `completed`, `timed_out`, `cancelled` or `replaced`.
        responder: Who answered: their name if they signed in, or a description such as “someone with the link”.
        channel: How the event ended.
        comment: The responder's comment, or the reason for a cancellation.
        asked_at: When the question was asked, in UTC.
        deadline: The deadline, in UTC. `None` means no limit.
        closed_at: When the event ended, in UTC.
        changes: What the person changed compared to `initial=`: one `Change` each, or one `FrameChange` each for data
            frames.
    """

    value: T | None
    status: Status
    responder: str | None
    channel: Channel
    comment: str
    asked_at: datetime
    deadline: datetime | None
    closed_at: datetime
    changes: tuple[Any, ...] = ()


S = TypeVar("S")

CUSTOM_TYPE = "flyteplugins.hitl"
"""The key of a `CustomType` in the metadata of its core schema."""


@dataclass(frozen=True, kw_only=True)
class CustomType(Generic[T, S]):
    """A type registered with `register`, and the type that represents it in forms and records."""

    python_type: type[T]
    shown_as: Any
    to_answer: Callable[[T], S]
    from_answer: Callable[[S], T]

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        shown = handler.generate_schema(self.shown_as)
        return core_schema.json_or_python_schema(
            json_schema=core_schema.no_info_after_validator_function(self.from_answer, shown),
            python_schema=core_schema.is_instance_schema(self.python_type),
            serialization=core_schema.plain_serializer_function_ser_schema(self.to_answer, return_schema=shown),
            metadata={CUSTOM_TYPE: self},
        )


custom_types: dict[type, CustomType[Any, Any]] = {}


def register(
    python_type: type[T], *, shown_as: Any, to_answer: Callable[[T], S], from_answer: Callable[[S], T]
) -> None:
    """Lets you ask for one of your own types, also in lists, dicts and optionals.

    Forms and records use `shown_as` instead, so the app doesn't need your code. If `from_answer` rejects an answer, the
    person sees the reason and can correct it.

    Args:
        python_type: Your type.
        shown_as: The type that represents it in forms and records. Any type that `data_type=` supports.
        to_answer: Converts a value of your type to `shown_as`, for `initial=` and `on_timeout=`.
        from_answer: Converts an answer to your type. To reject it, raise `ValueError` with a message for the person.

    Raises:
        InvalidParameter: `python_type` isn't a class, or a function isn't callable.

    Example:
        ```python
        hitl.register(Money, shown_as=Decimal, to_answer=lambda money: money.amount, from_answer=Money)
        event = hitl.new_event("budget", data_type=Money)
        ```
    """
    given: tuple[object, ...] = (python_type, to_answer, from_answer)
    if not isinstance(given[0], type):
        raise InvalidParameter(f"`register` takes a class, not {python_type!r}.")
    if not all(map(callable, given)):
        raise InvalidParameter("`to_answer` and `from_answer` must be functions with one parameter.")
    custom_types[python_type] = CustomType(
        python_type=python_type, shown_as=shown_as, to_answer=to_answer, from_answer=from_answer
    )


class _Unset:
    def __repr__(self) -> str:
        return "<not given>"


UNSET: Final = _Unset()

_MEDIA_TYPE = r"[a-z0-9!#$&^_.+-]+/([a-z0-9!#$&^_.+-]+|\*)"


@dataclass(frozen=True, kw_only=True)
class Upload:
    """Limits for an uploaded file.

    Attributes:
        max_bytes: The maximum size in bytes. `None` means the limit of the app.
        media_types: The allowed media types, such as `application/pdf` or `image/*`. Empty means all.

    Example:
        ```python
        Scan = Annotated[File, hitl.Upload(max_bytes=50_000_000, media_types=("image/*", "application/pdf"))]
        event = hitl.new_event("scan", data_type=Scan)
        ```
    """

    max_bytes: int | None = None
    media_types: Sequence[str] = ()

    def __post_init__(self) -> None:
        is_number = isinstance(self.max_bytes, int) and not isinstance(self.max_bytes, bool) and self.max_bytes > 0
        if self.max_bytes is not None and not is_number:
            raise InvalidParameter(f"`max_bytes={self.max_bytes!r}` is not a whole number of bytes above zero.")
        if isinstance(self.media_types, str):
            raise InvalidParameter(f"`media_types` must be a sequence. Write `media_types=({self.media_types!r},)`.")
        given: Sequence[object] = self.media_types
        for media_type in given:
            if not isinstance(media_type, str) or not re.fullmatch(_MEDIA_TYPE, media_type):
                raise InvalidParameter(
                    f"`media_types` contains {media_type!r}, which is not a lowercase media type. Use one such as "
                    "`application/pdf` or `image/*`."
                )

    def __get_pydantic_json_schema__(self, core_schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        schema = handler(core_schema)
        parts = [schema]
        for part in parts:  # The files may be inside the type, as in `File | None`.
            if self.max_bytes is not None:
                part[MAX_BYTES] = self.max_bytes
            if self.media_types:
                part[MEDIA_TYPES] = list(self.media_types)
            parts += [*part.get("anyOf", ()), *part.get("prefixItems", ())]
            parts += [part[key] for key in ("items", "additionalProperties") if isinstance(part.get(key), dict)]
        return schema

    def capped(self, max_bytes: int) -> Upload:
        """Returns the same limits with at most this size."""
        return Upload(max_bytes=min(self.max_bytes or max_bytes, max_bytes), media_types=self.media_types)

    def takes_type(self, media_type: str) -> bool:
        """Whether files of this media type are allowed."""
        family = media_type.partition("/")[0] + "/*"
        return not self.media_types or media_type in self.media_types or family in self.media_types
