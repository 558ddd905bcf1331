"""Create and answer questions and reviews, with defaults for everything that a test doesn't care about."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta, timezone
from typing import Any

from pydantic import JsonValue

from flyteplugins.hitl._core.types import Channel
from flyteplugins.hitl._events import reviews
from flyteplugins.hitl._events.answers import Check, Submission
from flyteplugins.hitl._events.history import RequestHistory
from flyteplugins.hitl._events.links import Credentials
from flyteplugins.hitl._events.reviews import ReviewState, chunk_refs, split_items
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._forms.answer_spec import AnswerSpec, spec_for
from flyteplugins.hitl._forms.containers import review_schema
from flyteplugins.hitl._forms.field_type import FormEntries
from flyteplugins.hitl._forms.validation import ROOT
from flyteplugins.hitl._storage.records import (
    Fallback,
    Initial,
    Item,
    Items,
    Origin,
    Question,
    Request,
    Response,
    Review,
)


def initial_json(answer: AnswerSpec[Any], value: object) -> JsonValue:
    """Returns an initial value as it is stored."""
    initial = answer.with_initial(value).initial
    assert initial is not None
    return initial.json


def fallback_json(answer: AnswerSpec[Any], value: object) -> JsonValue:
    """Returns a fallback as it is stored."""
    fallback = answer.with_fallback(value).on_timeout
    assert fallback is not None
    return fallback.json


ORIGIN = Origin(organization="o", project="p", domain="d", run="r", action="a0")

_UNSET = object()


class FakeClock:
    """A clock that only changes when a test advances it."""

    def __init__(self, now: datetime | None = None) -> None:
        self._now = now or datetime(2026, 1, 2, 3, 4, 5, tzinfo=timezone.utc)

    def now(self) -> datetime:
        return self._now

    def advance(self, seconds: float) -> None:
        self._now += timedelta(seconds=seconds)


def question(
    data_type: Any = bool,
    *,
    name: str = "review",
    prompt: str = "Approve?",
    on_timeout: object = _UNSET,
    initial: object = _UNSET,
    labels: Any = None,
    max_characters: int = 1000,
    is_validated: bool = False,
) -> Question:
    answer = spec_for(data_type, labels=labels, max_characters=max_characters)
    return Question(
        name=name,
        prompt=prompt,
        data_type=answer.name,
        answer_schema=answer.schema,
        initial=None if initial is _UNSET else Initial(value=initial_json(answer, initial)),
        on_timeout=None if on_timeout is _UNSET else Fallback(value=fallback_json(answer, on_timeout)),
        is_validated=is_validated,
    )


def make_request(data_type: Any, **details: Any) -> Request:
    """Returns a request that isn't stored."""
    content = question(data_type, **details)
    return Request(
        nonce="n",
        request_id="a" * 26,
        origin=Origin(run="r", action="a"),
        question=content,
        fingerprint="f",
        occurrence=1,
        turn=1,
        generation=0,
        created_at=datetime(2026, 1, 2, tzinfo=timezone.utc),
        deadline=None,
        response_path="p",
    )


async def create_request(
    service: Service,
    content: Question | None = None,
    *,
    origin: Origin = ORIGIN,
    task: str = "",
    turn: int = 1,
    occurrence: int = 1,
    idempotency_key: str | None = None,
    timeout_seconds: float | None = 3600,
    earlier: RequestHistory | None = None,
) -> Request:
    request, _ = await service.ask(
        content or question(),
        origin=origin,
        task=task,
        turn=turn,
        occurrence=occurrence,
        idempotency_key=idempotency_key,
        timeout_seconds=timeout_seconds,
        earlier=earlier,
    )
    return request


async def answer_request(service: Service, request: Request, value: object = "true", **submission: Any) -> Response:
    """Answers a question. A text is submitted by form, and everything else as JSON."""
    result = await _submit(service, request, value, submission)
    assert isinstance(result, Response), "The workflow must validate the answer first."
    return result


async def submit_for_validation(service: Service, request: Request, value: object = "true", **submission: Any) -> Check:
    """Answers a question whose answers the workflow validates."""
    result = await _submit(service, request, value, submission)
    assert isinstance(result, Check), "The answer was accepted without validation."
    return result


async def _submit(service: Service, request: Request, value: object, details: dict[str, Any]) -> Response | Check:
    content = FormEntries([(ROOT, value)]) if isinstance(value, str) else value
    channel = Channel.FORM if isinstance(content, FormEntries) else Channel.JSON
    submission = Submission(value=content, **{"channel": channel, **details})
    return await service.answer(request, await credentials(service, request), submission)


def review_question(
    items: Sequence[Any],
    data_type: Any = bool,
    *,
    name: str = "review",
    prompt: str = "Is it good?",
    initial: Sequence[Any] | None = None,
    groups: Sequence[str] | None = None,
    allow_partial: bool = False,
    labels: Any = None,
    is_validated: bool = False,
) -> tuple[Question, tuple[Items, ...]]:
    """Returns the question of a review, and its items, which must be stored first."""
    decision: AnswerSpec[Any] = spec_for(data_type, labels=labels, max_characters=1000)
    records = [
        Item(
            shown=item,
            initial=None if initial is None else Initial(value=initial_json(decision, initial[number])),
            group=None if groups is None else groups[number],
        )
        for number, item in enumerate(items)
    ]
    chunks = tuple(split_items(records))
    review = Review(chunks=chunk_refs(chunks), decision_type=decision.name, allow_partial=allow_partial)
    schema = review_schema(decision.schema, len(records), allow_partial=allow_partial)
    return (
        Question(
            name=name,
            prompt=prompt,
            data_type=f"list[{decision.name}]",
            answer_schema=schema,
            review=review,
            is_validated=is_validated,
        ),
        chunks,
    )


async def save_decisions(
    service: Service, request: Request, decisions: dict[int, Any], *, withdrawn: Sequence[int] = (), key: str = ""
) -> ReviewState:
    state, _ = await reviews.save_decisions(
        service,
        request,
        await credentials(service, request),
        [([number], value) for number, value in decisions.items()],
        withdrawn=withdrawn,
        responder="Ada",
        idempotency_key=key,
    )
    return state


async def submit_review(service: Service, request: Request, **submission: Any) -> Response:
    submission.setdefault("seen", (await service.progress.review_state(request.request_id)).number)
    result = await reviews.submit_review(service, request, await credentials(service, request), **submission)
    assert isinstance(result, Response), "The workflow must validate the answer first."
    return result


async def credentials(service: Service, request: Request) -> Credentials:
    return Credentials(token=(await service.links()).token(request.request_id))
