"""`Event`: a question that was asked, and the options that all ways of asking share."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Generic, TypeVar

import flyte
from typing_extensions import TypedDict

from .concurrency import SyncAsync
from .types import Outcome, Status

if TYPE_CHECKING:
    from .._workflow.requests import WaitableRequest

T = TypeVar("T")

Duration = int | float | timedelta
"""Seconds, or a `timedelta`."""

Labels = Sequence[str] | Mapping[Any, str]
"""Labels for choices: a list in the same order, or a dict from choice to label."""

Notify = str | flyte.Secret | Sequence[str | flyte.Secret]
"""Where to send messages: Apprise URLs, or secrets that contain them."""


class Event(Generic[T]):
    """A question to a person, created by `new_event`.

    Attributes:
        name: The name of the event.
        data_type: The type of the answer.
        prompt: The message on the form.
        scope: The scope of the event.
        request_id: The ID of the request. It stays the same after a crash.
        response_path: The credential for the JSON call. Keep it secret.
        endpoint: The address of the app that shows the form.
        form_url: The link to the form. Anyone who has it can answer.
        api_url: The address of the JSON call.
        deadline: The deadline, in UTC. `None` means no limit.
        poll_interval_seconds: Maximum time between store checks, in seconds.
    """

    def __init__(self, asked: WaitableRequest[T]) -> None:
        link, request = asked.link, asked.request
        self.name = request.question.name
        self.data_type: Any = asked.answer.data_type
        self.prompt = request.question.prompt
        self.scope = request.scope
        self.request_id = request.request_id
        self.response_path = request.response_path
        self.endpoint = link.endpoint
        self.form_url = link.form_url
        self.api_url = link.api_url
        self.deadline = request.deadline
        self.poll_interval_seconds = asked.interval
        self._request = asked

    @property
    def curl(self) -> str:
        """The JSON call as a shell command. Replace the value with your answer."""
        return self._request.link.curl

    @SyncAsync
    async def wait(self) -> T:
        """Waits for the answer. Meanwhile, the `validate=` function checks each answer that comes in.

        Returns:
            The answer, in the type you asked for. If nobody answered in time, the value of `on_timeout=`.

        Raises:
            EventTimedOut: Nobody answered before the deadline. It is a `TimeoutError`.
            EventCancelled: The event was canceled.
            EventReplaced: A later attempt of the task asked something different under the same name.
            Exception: The `validate=` function failed with an exception that isn't a rejection.
        """
        return await self._request.value()

    @SyncAsync
    async def response(self) -> Outcome[T]:
        """Waits until the event ends, and returns who answered, when, how, and the comment.

        Returns:
            The outcome. Timeouts and cancellations are returned too, not raised.

        Raises:
            Exception: The `validate=` function failed with an exception that isn't a rejection.
        """
        return await self._request.outcome()

    @SyncAsync
    async def cancel(self, reason: str = "") -> Outcome[T]:
        """Closes the event without an answer, unless it has already ended.

        Args:
            reason: The reason, shown to people who open the form.

        Returns:
            The final outcome. It may be an answer that came first.
        """
        return await self._request.cancel(reason)

    @SyncAsync
    async def status(self) -> Status:
        """Returns the current status without waiting for an answer.

        After the deadline, it saves the timeout. Until that works, the status stays `pending`. If the store or its
        clock can't be read for several minutes, it raises `StoreUnavailable`.
        """
        return await self._request.status()

    def _ipython_display_(self) -> None:
        """Shows the question in a notebook, with a link to its form, and the answer once there is one."""
        self._request.show_in_notebook()

    def __repr__(self) -> str:
        return f"Event(name={self.name!r}, data_type={self._request.answer.name}, request_id={self.request_id!r})"


async def wait_or_close(event: Event[T]) -> T:
    """Waits for an event that the caller has no handle on. If the wait is canceled, the question is closed."""
    asked = event._request  # noqa: SLF001
    try:
        return await asked.value()
    except asyncio.CancelledError:
        asked.runtime.abandon(asked.request, event)
        raise


class EventOptions(TypedDict, total=False):
    """The `new_event` options shared by `requires_approval` and the functions that ask."""

    timeout_seconds: Duration | None
    poll_interval_seconds: Duration
    show: object
    on_timeout: Any
    idempotency_key: str | None
    notify: Notify | None
    remind_after: Duration | None
    on_asked: Callable[[Event[Any]], object] | None


class AskOptions(EventOptions, total=False):
    """The options that `approve`, `choose`, `choose_several` and `edit` pass on to `new_event`."""

    validate: Callable[[Any], object] | None
