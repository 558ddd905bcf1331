"""All errors that this package raises.

```text
HitlError                       500
├── InvalidParameter            400   a parameter is invalid (also a ValueError)
│   └── UnsupportedType         400   this type of answer isn't supported (also a TypeError)
├── MalformedBody               400   the request body is invalid
├── AccessDenied                403   the credentials for a request are missing or wrong
├── RequestNotFound             404   the store has no such request
├── AttachmentNotFound          404   the question has no such attachment
├── RequestClosed               409   the request already has an outcome
│   └── DeadlinePassed          410   the deadline has passed
├── ReviewMoved                 409   another person has changed the review
├── UploadNotFound              404   the request has no such upload
├── BodyTooLarge                413   the request body is too large
│   └── UploadTooLarge          413   the file is too large
├── MediaTypeRefused            415   the question doesn't accept this type of file
├── InvalidAnswer               422   the answer is invalid; has errors by field
│   └── Invalid                 422   raised by a `validate=` function to reject an answer
├── TooManyRequests             429   a question has used up its share of the app
├── Declined                    500   raised by a tool whose call wasn't approved
├── AppUnavailable              503   no app can show the form
├── StoreError                  500
│   ├── StoreUnavailable        503   the store can't be reached right now
│   ├── StoreRefused            500   the store can't guarantee one outcome per question
│   └── DamagedRecord           500   a record in the store is invalid
└── EventClosed                 500   raised by `event.wait()` if there is no answer
    ├── EventTimedOut           500   the deadline passed (also a TimeoutError)
    ├── EventCancelled          500   the event was canceled, or its run ended
    └── EventReplaced           500   a later attempt asked something different
```

Each error has the HTTP status that the app responds with. Its message says what is wrong, why, and how to fix it.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, ClassVar

from ._text import clean, truncate, type_of, without_markup

if TYPE_CHECKING:
    from ._storage.records import Response


class HitlError(Exception):
    """The base class for this package's errors.

    Args:
        detail: What is wrong, why, and how to fix it.

    Attributes:
        retry_for_seconds: How long to retry before the cause counts as permanent, in seconds. 0 means don't retry.
    """

    status: ClassVar[HTTPStatus] = HTTPStatus.INTERNAL_SERVER_ERROR
    title: ClassVar[str] = "Something went wrong"
    retry_for_seconds: float = 0.0

    def __init__(self, detail: str) -> None:
        super().__init__(detail)
        self.detail = detail

    @property
    def public_detail(self) -> str:
        """The message that the app shows. It doesn't reveal details of the store."""
        return self.detail

    def __str__(self) -> str:
        return without_markup(clean(self.detail))  # Tracebacks go to terminals, and may contain other people's text.


class InvalidParameter(HitlError, ValueError):
    """A parameter or setting is invalid. The message names it and says what is allowed."""

    status = HTTPStatus.BAD_REQUEST
    title = "Invalid parameter"


class UnsupportedType(InvalidParameter, TypeError):
    """The `data_type` isn't supported. The message says which types are."""

    title = "Unsupported type of answer"


class MalformedBody(HitlError):
    """The body of an HTTP request is invalid. The message says what is expected."""

    status = HTTPStatus.BAD_REQUEST
    title = "Invalid request body"


class AccessDenied(HitlError):
    """The credentials for a request are missing or wrong.

    Use the complete link from the task's report, or the `response_path` next to it.
    """

    status = HTTPStatus.FORBIDDEN
    title = "This link doesn't work"


class RequestNotFound(HitlError):
    """The store has no such request. Check the link, and that the app uses the workflow's store."""

    status = HTTPStatus.NOT_FOUND
    title = "Question not found"


class AttachmentNotFound(HitlError):
    """The question has no such attachment. Open the form and use the links on it."""

    status = HTTPStatus.NOT_FOUND
    title = "Attachment not found"


class RequestClosed(HitlError):
    """The request already has an outcome, which can't be changed.

    Attributes:
        response: The outcome. `None` if an answer from before the deadline is still being checked.
    """

    status = HTTPStatus.CONFLICT
    title = "This question is closed"

    def __init__(self, detail: str, response: Response | None) -> None:
        super().__init__(detail)
        self.args = (detail, response)
        self.response = response


class DeadlinePassed(RequestClosed):
    """The answer came after the deadline. The workflow has continued or failed without it."""

    status = HTTPStatus.GONE
    title = "The deadline has passed"


class ReviewMoved(HitlError):
    """Another person has changed the review in the meantime. Check their decisions and submit again."""

    status = HTTPStatus.CONFLICT
    title = "The review has changed"


class BodyTooLarge(HitlError):
    """The request body is larger than the app allows. Send a shorter answer."""

    status = HTTPStatus.REQUEST_ENTITY_TOO_LARGE
    title = "The answer is too large"


class UploadTooLarge(BodyTooLarge):
    """The file is larger than the question or the app allows. Upload a smaller one."""

    title = "The file is too large"


class MediaTypeRefused(HitlError):
    """The question doesn't accept this type of file. The message says which types it does."""

    status = HTTPStatus.UNSUPPORTED_MEDIA_TYPE
    title = "This type of file isn't accepted"


class UploadNotFound(HitlError):
    """The request has no such upload. Upload the file again."""

    status = HTTPStatus.NOT_FOUND
    title = "Upload not found"


@dataclass(frozen=True, kw_only=True)
class FieldError:
    """An error in one field.

    Attributes:
        field: The name of the field, such as `value`.
        reason: Why its content is invalid, and what is allowed.
    """

    field: str
    reason: str


class InvalidAnswer(HitlError):
    """The answer is invalid. The question stays open, so you can send another answer.

    Attributes:
        errors: The errors, by field.
    """

    status = HTTPStatus.UNPROCESSABLE_ENTITY
    title = "The answer is invalid"

    def __init__(self, *errors: FieldError) -> None:
        # The sender chooses some names in a path, and each error repeats them.
        errors = tuple(FieldError(field=truncate(each.field, 1_000), reason=each.reason) for each in errors)
        super().__init__(" ".join(f"{error.field}: {error.reason}" for error in errors))
        self.args = errors
        self.errors = errors


class Invalid(InvalidAnswer):
    """Raise this in a `validate=` function to reject an answer. The question stays open.

    Args:
        reasons: The reasons, which the person sees: one or several for the whole answer, or a dict from field to
            reasons. A field is named by its path, such as `items.0.price`.

    Example:
        ```python
        def check(order: Order) -> None:
            if order.price > budget():
                raise hitl.Invalid({"price": f"There are {budget()} euros left."})
        ```
    """

    def __init__(self, reasons: str | Sequence[str] | Mapping[str, str | Sequence[str]]) -> None:
        super().__init__(*_by_field(reasons))
        self.args = (reasons,)


class TooManyRequests(HitlError):
    """A question or inbox has too many requests at once, or has used up its share of the disk. Try again later.

    Attributes:
        retry_after_seconds: How long to wait before the next attempt, in seconds.
    """

    status = HTTPStatus.TOO_MANY_REQUESTS
    title = "Too many requests"
    retry_after_seconds: ClassVar[int] = 5


class Declined(HitlError):
    """A call to a tool with `requires_approval` wasn't approved. Pass the message on to the model.

    Attributes:
        reason: The exact reason that the person or the rule gave. May be empty. The message may shorten it.
    """

    title = "The call was declined"

    def __init__(self, detail: str, reason: str = "") -> None:
        super().__init__(detail)
        self.reason = reason


class AppUnavailable(HitlError):
    """No app can show the form. The message says why, and what to check.

    Args:
        detail: What is wrong, why, and how to fix it.
        retry_for_seconds: How long to retry before the cause counts as permanent, in seconds.
    """

    status = HTTPStatus.SERVICE_UNAVAILABLE
    title = "No app can show the form"

    def __init__(self, detail: str, retry_for_seconds: float = 0.0) -> None:
        super().__init__(detail)
        self.retry_for_seconds = retry_for_seconds


class StoreError(HitlError):
    """Something is wrong with the object store."""

    title = "The store failed"


class StoreUnavailable(StoreError):
    """The store can't be reached right now. Nothing is lost, and you can make the same call again.

    Args:
        detail: What is wrong, why, and how to fix it.
        retry_for_seconds: How long to retry before the cause counts as permanent, in seconds.

    Attributes:
        retry_after_seconds: How long to wait before the next attempt, in seconds.
    """

    status = HTTPStatus.SERVICE_UNAVAILABLE
    title = "The store is unavailable"
    retry_after_seconds: ClassVar[int] = 5

    def __init__(self, detail: str, retry_for_seconds: float = math.inf) -> None:
        super().__init__(detail)
        self.retry_for_seconds = retry_for_seconds

    @property
    def public_detail(self) -> str:
        """Doesn't reveal where the store is. The full message is in the log."""
        return "The questions can't be loaded or saved right now. Nothing was lost. Try again in a moment."


class StoreRefused(StoreError):
    """The store lets two writers create the same object, so it can't guarantee one outcome per question.

    Use a local folder, Amazon S3, Azure Blob Storage, Google Cloud Storage, or an S3-compatible server that supports
    `If-None-Match: *` for puts.
    """

    title = "This store can't be used"


class DamagedRecord(StoreError):
    """A record in the store is invalid. The message names it. Other records aren't affected."""

    title = "A record can't be read"


class EventClosed(HitlError):
    """The event ended without an answer.

    Attributes:
        response: The outcome, with its status, time, channel and reason.
    """

    title = "The event ended without an answer"

    def __init__(self, detail: str, response: Response) -> None:
        super().__init__(detail)
        self.args = (detail, response)
        self.response = response


class EventTimedOut(EventClosed, TimeoutError):
    """Nobody answered before the deadline. Increase `timeout_seconds=`, or set `on_timeout=` to a default value."""


class EventCancelled(EventClosed):
    """The event was canceled with `event.cancel()`, or because its run ended."""


class EventReplaced(EventClosed):
    """A later attempt of the task asked something different under the same name."""


def _by_field(reasons: object) -> Iterator[FieldError]:
    by_field: Mapping[object, object] = reasons if isinstance(reasons, Mapping) else {"": reasons}
    for field, some in by_field.items():
        if not isinstance(field, (str, int)) or isinstance(field, bool):
            raise TypeError(f"Fields must be paths such as `items.0.price`, not {type_of(field)}.")
        if not isinstance(some, (str, list, tuple)):
            raise TypeError(f"The reason is {type_of(some)}. {_REASON}")
        for reason in (some,) if isinstance(some, str) else some:
            if not isinstance(reason, str):
                raise TypeError(f"The reason is {type_of(reason)}. {_REASON}")
            yield FieldError(field="value" if field in ("", "value") else f"value.{field}", reason=reason)


_REASON = "Pass text that tells the person why the answer was rejected."
