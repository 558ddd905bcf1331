"""The JSON API for answers and status."""

from __future__ import annotations

import asyncio
import time
from datetime import datetime
from http import HTTPStatus
from typing import Any, Literal

from fastapi import APIRouter
from pydantic import BaseModel, Field
from starlette.requests import Request as HttpRequest
from starlette.responses import Response as HttpResponse

from .._core.concurrency import Once, in_thread, with_timeout
from .._core.types import Channel, Status
from .._core.version import __version__
from .._events.answers import Check, CheckState, Submission
from .._events.links import STATE, Credentials
from .._forms.form import Form
from .._storage.records import Request, Response, status_of
from ..errors import FieldError, InvalidAnswer, StoreError, TooManyRequests
from .bodies import AnswerBody, SentAnswer, read_json_as
from .problems import Outcome, body_schema
from .state import (
    ANYONE,
    PROOF_SECONDS,
    READINESS_CHECKS,
    AppState,
    ResponsePath,
    SubmissionNumber,
    Token,
    admit,
    proof_of_app,
    read_request,
    responder_of,
    state_of,
    take_turn,
    token_of_key,
)

router = APIRouter()

_MAX_CHECK_HEAD_PARTS = 32  # Load balancers send about five headers, and each proxy adds a few.
_TURN_SECONDS = 2.0  # A page needs the proof soon, even without the status.


class AnswerCheck(BaseModel):
    """The state of an answer that the workflow validates itself."""

    submission: int = Field(description="The number of the answer, counted per question.")
    state: CheckState = Field(
        description="`pending` until the workflow validates it, then `checking`, and finally `rejected` or `accepted`. "
        "An accepted answer becomes the outcome, unless the question is canceled first."
    )
    errors: list[FieldError] = Field(description="Why it was rejected, by field.")
    submitted_at: datetime


class RequestState(BaseModel):
    """The state of a question."""

    request_id: str
    name: str
    data_type: str
    status: Status
    created_at: datetime
    deadline: datetime | None
    outcome: Outcome | None
    check: AnswerCheck | None = Field(
        description="The state of the requested answer, or of the latest one. `null` if none needs validation."
    )


class SavedAnswer(BaseModel):
    """The answer is the outcome of the question, or the workflow still has to validate it."""

    request_id: str
    status: Status
    data_type: str
    value: Any = Field(default=None, description="The outcome.")
    submission: int | None = Field(
        default=None,
        description="Only if the workflow validates the answer. Get the result from "
        "`GET /status/{request_id}?submission=`.",
    )
    message: str


class PageState(BaseModel):
    """What an open page polls for."""

    proof: str
    status: Status | None = None
    check: str = ""
    instance: str = ""


class Health(BaseModel):
    """The app is running. Says nothing about the store, because restarting the app wouldn't fix that."""

    status: str = "healthy"
    version: str = __version__
    instance: str


class Ready(BaseModel):
    """The app can use its store."""

    store: str = Field(description="An ID of the store.")


@router.post(
    "/submit/json",
    summary="Answer a question",
    response_model_exclude_unset=True,
    responses={202: {"model": SavedAnswer, "description": "The workflow validates the answer first"}},
    openapi_extra=body_schema(AnswerBody, "application/json"),
)
async def submit_json(http_request: HttpRequest, http_response: HttpResponse) -> SavedAnswer:
    """Accepts an answer if it's valid and the question is open."""
    body = await read_json_as(AnswerBody, http_request)
    request = await state_of(http_request).service.request(body.request_id)
    request_id, data_type = request.request_id, request.question.data_type
    result = await answer_with(http_request, request, body, body.value, Channel.JSON)
    if isinstance(result, Check):
        if result.errors:
            # This is a retry, and the workflow has rejected the answer in the meantime.
            raise InvalidAnswer(*result.errors)
        http_response.status_code = HTTPStatus.ACCEPTED
        message = "The answer is saved. The workflow checks it before accepting it."
        return SavedAnswer(
            request_id=request_id, status=Status.PENDING, data_type=data_type, submission=result.number, message=message
        )
    form = Form(request.question.answer_schema)
    message = "The answer was accepted. The workflow will continue with it."
    if form.takes_secrets and body.idempotency_key:
        # The reply must not reveal whether a repeated secret is the same, so the message has to fit both cases.
        message = "The first answer with this `idempotency_key` was accepted. The workflow will continue with that one."
    value = await in_thread(form.mask_secrets, result.value)
    return SavedAnswer(
        request_id=request_id, status=Status(result.status), data_type=data_type, value=value, message=message
    )


async def answer_with(
    http_request: HttpRequest,
    request: Request,
    body: SentAnswer,
    value: object,
    channel: Literal[Channel.FORM, Channel.JSON],
) -> Response | Check:
    """Answers a question. See `Service.answer` for the errors."""
    submission = Submission(
        value=value,
        channel=channel,
        data_type=body.data_type,
        comment=body.comment,
        responder=responder_of(http_request),
        idempotency_key=body.idempotency_key,
    )
    return await state_of(http_request).service.answer(request, body.credentials, submission)


@router.get("/status/{request_id}", summary="Get the state of a question")
async def status(
    http_request: HttpRequest,
    request_id: str,
    token: Token = None,
    response_path: ResponsePath = None,
    submission: SubmissionNumber = None,
) -> RequestState:
    """Returns whether a question is open, and its outcome if it isn't."""
    request = await read_request(http_request, request_id, Credentials(token=token, response_path=response_path))
    response, check, current = await _read_state(state_of(http_request), request, submission)
    outcome = None
    if response is not None:
        outcome = Outcome.model_validate(response, from_attributes=True)
        if response.has_value(request):
            outcome.value = await in_thread(Form(request.question.answer_schema).mask_secrets, response.value)
    answer_check = None
    if check is not None:
        answer_check = AnswerCheck(
            submission=check.number,
            state=check.state,
            errors=list(check.errors),
            submitted_at=check.response.responded_at,
        )
    return RequestState(
        request_id=request.request_id,
        name=request.question.name,
        data_type=request.question.data_type,
        status=current,
        created_at=request.created_at,
        deadline=request.deadline,
        outcome=outcome,
        check=answer_check,
    )


@router.get("/health", summary="Check that the app is running")
async def health(http_request: HttpRequest) -> Health:
    """Replies without using the store."""
    return Health(instance=state_of(http_request).instance)


@router.get("/ready", summary="Check that the app can use its store")
async def ready(http_request: HttpRequest) -> Ready:
    """Reads from the store each time, and writes to it once a minute. Don't restart the app when this fails."""
    # Otherwise, a few requests with many headers could use up the share of real checks.
    is_short = getattr(http_request.state, "head_parts", 0) <= _MAX_CHECK_HEAD_PARTS
    admit(http_request, READINESS_CHECKS if is_short else ANYONE)
    state = state_of(http_request)

    async def check() -> str:
        try:
            links = await state.service.reload_links()
            await state.service.store.check_writable(max_age_seconds=60)
            return links.store_id()
        finally:
            state.limits.readiness = Once()

    return Ready(store=await state.limits.readiness.get(check))


@router.get("/form/{request_id}/state", include_in_schema=False)
async def state_for_page(
    http_request: HttpRequest, request_id: str, key: str = "", submission: SubmissionNumber = None
) -> PageState:
    """Tells an open page whether its question is still open, and proves that this app sent the page."""
    token = await token_of_key(http_request, request_id, key, STATE)
    state = state_of(http_request)
    reply_by = time.monotonic() + PROOF_SECONDS
    try:
        admit(http_request, request_id)
        await with_timeout(_TURN_SECONDS, take_turn(http_request, state.limits.reads))
        request = await with_timeout(reply_by - time.monotonic(), state.service.request(request_id))
        reading = _read_state(state, request, submission, is_brief=True)
        response, check, current = await with_timeout(reply_by - time.monotonic(), reading)
    except (StoreError, TooManyRequests, asyncio.TimeoutError):
        return PageState(proof=proof_of_app(token, http_request))
    if response is None and state.ended_runs is not None:
        state.ended_runs.check_soon(request)
    checked = "" if check is None else f"{check.number} {check.state}"
    return PageState(proof=proof_of_app(token, http_request), status=current, check=checked, instance=state.instance)


async def _read_state(
    state: AppState, request: Request, submission: int | None, *, is_brief: bool = False
) -> tuple[Response | None, Check | None, Status]:
    """Reads the outcome of a question, the check of one answer (by default, the latest), and the status."""
    latest = await state.service.latest_check(request)
    check = latest
    if latest is not None and submission is not None and submission != latest.number:
        check = await state.service.pending_answers(request).check(submission)
    # Read last, because the check may have closed the question in the meantime.
    response = await (state.service.brief_response if is_brief else state.service.response)(request)
    is_unchecked = latest is not None and latest.is_open
    now = await state.service.now_for(request, response)
    return response, check, status_of(request, response, now, is_unchecked=is_unchecked)
