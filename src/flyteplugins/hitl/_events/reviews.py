"""Reviews: questions that ask for a decision on each of many items."""

from __future__ import annotations

import asyncio
import math
import pickle
import re
import threading
from collections import OrderedDict
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from itertools import accumulate, chain, islice, pairwise
from operator import attrgetter
from typing import TYPE_CHECKING, cast

from pydantic import JsonValue
from pydantic_core import to_json

from .._core.concurrency import Slots, gather_limited, in_thread
from .._core.memory import clear_on_growth
from .._core.types import Change, Channel
from .._forms.containers import decision_schema
from .._forms.field_type import FormEntries, PageBudget
from .._forms.form import Form, rows_by_item
from .._forms.validation import (
    BYTES_PER_PART,
    MAX_CHANGE_PARTS,
    MAX_PARSED_BYTES,
    MAX_PATH_BYTES,
    MAX_PROBLEMS,
    ROOT,
    count_parts,
    long_path_bytes,
    parsed_bytes,
    validation_budget,
)
from .._storage.records import (
    LARGE_BYTES,
    Batch,
    Chunk,
    Item,
    Items,
    Request,
    Response,
    Review,
    RowOrigins,
    Snapshot,
    Versions,
    canonical_json,
)
from .._storage.store import Store, new_nonce, reserve_memory, retry_if_refused
from ..errors import (
    BodyTooLarge,
    DamagedRecord,
    DeadlinePassed,
    FieldError,
    InvalidAnswer,
    RequestNotFound,
    ReviewMoved,
    StoreError,
    StoreUnavailable,
    TooManyRequests,
)
from .answers import Check, Submission, closed_error, digest_of, nonce_for, parse_value, reused_key_error
from .links import Credentials

if TYPE_CHECKING:
    from .service import Service

MAX_ITEMS = 10_000
"""More than a person can review in a day."""

MAX_DECISIONS_BYTES = 8 * 1024 * 1024
"""Twice as much as a program can send at once. The app keeps the decisions of a review in memory."""

DECISION_LIMITS = (
    f"The limit is {MAX_DECISIONS_BYTES:,} bytes, {MAX_CHANGE_PARTS:,} values, {MAX_PARSED_BYTES:,} bytes of memory, "
    f"and {MAX_PATH_BYTES:,} bytes of long names, counting each name once for every value under it. "
    f"Long texts count as one value for every {BYTES_PER_PART} bytes."
)

_MAX_ROWS_BYTES = 1024 * 1024  # Enough for a few lists in each of 10,000 decisions.
_CLEANUP_SECONDS = 2.0

_SUBMITTING_SECONDS = 30
"""How long a submission may still arrive after its app has crashed, or its write has timed out."""

_STARTED = "started"
"""A file that stays next to the markers of submissions, so that an empty listing means that the store has failed."""


async def similar_items(service: Service, request: Request, number: int) -> Sequence[int]:
    """The numbers of the items in the same group as one item. Without groups, identical items match."""
    _check_numbers(request, [number], "item")
    review = review_of(request)
    (wanted,) = await service.review_items.items(review, number, 1)
    found: list[int] = []
    # In parts, because all items together may be too large for the app's memory.
    starts = list(accumulate((chunk.count for chunk in review.chunks[:-1]), initial=0))
    for start, end in pairwise([*starts[::_CALLS_AT_ONCE], review.count]):
        some = await service.review_items.items(review, start, end - start)
        found += [each for each, item in enumerate(some, start) if _is_similar(item, wanted)]
    return found


Decision = tuple[Sequence[int], object]
"""The numbers of some items, from 0, and the same decision on each: the content of a form, or a JSON value."""


async def save_decisions(
    service: Service,
    request: Request,
    credentials: Credentials,
    decisions: Sequence[Decision],
    *,
    withdrawn: Sequence[int] = (),
    copied: Iterable[int] = (),
    responder: str | None = None,
    idempotency_key: str | None = None,
    device: str | None = None,
    versions: Mapping[int, int] | None = None,
) -> tuple[ReviewState, int]:
    """Stores decisions, all of them or none.

    Args:
        withdrawn: The items that become undecided again.
        copied: The items that get the form of another, so their rows are new.
        versions: The version of each item's decision. A decision is ignored if `device` has already saved the same
            version or a higher one.

    Returns:
        All decisions made so far, and how many were ignored.
    """
    await service.authorize(request, credentials)
    await service.check_open(request)
    # Validating 10,000 decisions takes a second.
    decided, rows = await in_thread(
        partial(_validate_decisions, request, decisions, withdrawn, copied, can_split=device is not None)
    )
    del decisions  # They may be large, and so may the log that is loaded next.
    changed = {*decided, *withdrawn}
    # Validating it again would copy a decision for each of its items, before the size is checked.
    batch = Batch.model_construct(
        nonce=nonce_for(request.request_id, idempotency_key),
        decided=decided,
        rows=rows,
        withdrawn=tuple(withdrawn),
        device=device,
        versions={each: {device: version} for each, version in (versions or {}).items() if device and each in changed},
        responder=responder,
        made_at=service.clock.now(),
    )
    state, ignored = await service.progress.add(request.request_id, batch, review_of(request).count)
    del decided, rows, batch  # `check_open` may have two copies of the outcome in memory.
    # If the review was closed meanwhile, these decisions may not be part of the outcome, so don't confirm them.
    is_submitting = await _is_submitting(service, request)
    latest = await service.latest_check(request)
    await service.check_open(request)
    if latest is not None and latest.is_open:
        raise TooManyRequests(
            "This review was submitted, and the workflow is checking it. Later decisions only count if it's rejected."
        )
    if is_submitting:
        raise TooManyRequests("This review is being submitted. Later decisions only count if that fails.")
    return state, ignored


async def submit_review(
    service: Service,
    request: Request,
    credentials: Credentials,
    *,
    seen: int,
    comment: str = "",
    responder: str | None = None,
    idempotency_key: str | None = None,
) -> Response | Check:
    """Answers with the stored decisions, if the reviewer has seen them all.

    `seen` is the number of log entries when the reviewer last saw the decisions.

    Raises:
        ReviewMoved: Others have made decisions since then.
        InvalidAnswer: Some items are undecided, but all decisions are required.
    """
    await service.authorize(request, credentials)
    sent = Submission(
        value=None, channel=Channel.FORM, comment=comment, responder=responder, idempotency_key=idempotency_key
    )
    # Load the log before an earlier answer. Each may parse to 40 MiB, and only the log shrinks afterward.
    state = await service.progress.review_state(request.request_id)
    if (outcome := await service.settle(request)) is not None:
        if await _is_resend(request, state, sent, outcome):
            return outcome
        raise await closed_error(request, outcome)
    # A submission that can't succeed shouldn't hold up other people's decisions.
    await _state_to_submit(service, request, seen)
    sent.validate_comment()
    async with _submitting(service, request):
        state = await _state_to_submit(service, request, seen)
        if request.question.is_validated and (earlier := await service.pending_answers(request).stored_answer(sent)):
            if await _is_resend(request, state, sent, earlier):
                now = await service.now(is_required=request.deadline is not None)
                return await service.queue_for_validation(request, earlier, now, is_stored=True)
            raise reused_key_error()
        value, rows = await in_thread(state.answer, review_of(request).count), await in_thread(state.answer_rows)
        return await service.answer(request, credentials, replace(sent, value=value, rows=rows))


async def _is_resend(request: Request, state: ReviewState, sent: Submission, first: Response) -> bool:
    """Whether an answer has the key, sender and comment of a submission, and the saved decisions as its value."""
    if not sent.produced(first) or (first.responder, first.comment) != (sent.responder, sent.validate_comment()):
        return False
    stored = await in_thread(digest_of, cast("list[JsonValue]", first.value))
    return stored == await in_thread(digest_of, map(state.decided.get, range(review_of(request).count)))


async def _state_to_submit(service: Service, request: Request, seen: int) -> ReviewState:
    state, review = await service.progress.review_state(request.request_id), review_of(request)
    if state.number != seen and await service.response(request) is None:
        raise ReviewMoved(
            f"Someone else made decisions on “{request.question.name}” since you last looked, so nothing was "
            "submitted. This page now shows all decisions. Check them, and submit again."
        )
    left = review.count - len(state.decided)
    if left and not review.allow_partial:
        raise InvalidAnswer(FieldError(field="value", reason=undecided_message(left, review.count)))
    return state


@asynccontextmanager
async def _submitting(service: Service, request: Request) -> AsyncIterator[None]:
    """Tells other apps not to confirm decisions while the block runs.

    They write a decision and then look for markers. The block reads the decisions after its marker is written. So
    either the block sees the decision, or they see the marker. Each submission has its own, so that one that fails
    doesn't delete another's.
    """
    folder, now = _submitting_folder(request.request_id), await service.now(is_required=True)
    path = f"{folder}/{math.ceil(now.timestamp())}-{new_nonce()}"
    await service.store.write_bytes(f"{folder}/{_STARTED}")
    await service.store.write_bytes(path)

    async def delete() -> None:
        with suppress(StoreError):  # It expires anyway.
            await service.store.delete(path)

    may_arrive = False
    try:
        yield
    except (StoreError, asyncio.CancelledError):
        may_arrive = True
        raise
    finally:
        if not may_arrive:
            await asyncio.wait([asyncio.create_task(delete())], timeout=_CLEANUP_SECONDS)  # A person is waiting.


async def _is_submitting(service: Service, request: Request) -> bool:
    """Whether any app has a marker from `_submitting` that hasn't expired."""
    folder = _submitting_folder(request.request_id)
    has_started = await service.store.exists(f"{folder}/{_STARTED}")
    paths = [path async for path in service.store.paths(folder)]  # Always, so that no single wrong reply counts.
    if not paths and not has_started:
        return False
    if not paths:
        raise StoreUnavailable(f"The store sent an incomplete list of {folder}. Check that its server is up.")
    starts = [int(found[1]) for path in paths if (found := re.search(r"/(\d+)-[^/]+$", path))]
    now = await service.now(is_required=True)
    return any(abs(now.timestamp() - start) < _SUBMITTING_SECONDS for start in starts)


async def changed_suggestions(service: Service, request: Request, response: Response) -> tuple[Change, ...]:
    """The decisions that differ from the suggestions."""
    if not response.has_value(request) or not isinstance(response.value, list):
        return ()
    form, rows = decision_form(request), rows_by_item(response.rows)
    items = await service.review_items.items(review_of(request))
    changes = (
        replace(change, path=".".join(part for part in (str(number), change.path) if part))
        for number, item in enumerate(items)
        if item.initial is not None and (response.value[number] is not None or not review_of(request).allow_partial)
        for change in form.changes(item.initial.value, response.value[number], rows[number])
    )
    return await in_thread(lambda: tuple(changes))


def review_of(request: Request) -> Review:
    """The review of a request. Raises `RequestNotFound` if it is another kind of question."""
    review = request.question.review
    if review is None:
        raise RequestNotFound(f"“{request.question.name}” is not a review, so it has no items. Open its form.")
    return review


def decision_form(request: Request) -> Form:
    """The form for the decision on one item of a review."""
    return Form(decision_schema(request.question.answer_schema))


def form_to_fill(request: Request) -> Form:
    """The form that a person fills in: for the answer, or for the decision on one item of a review."""
    return Form(request.question.answer_schema) if request.question.review is None else decision_form(request)


def undecided_message(left: int, count: int) -> str:
    items, are = "item" if count == 1 else "items", "is" if left == 1 else "are"
    return f"{left:,} of {count:,} {items} {are} undecided. Decide on every item first."


def can_be_saved(decisions: Iterable[object], count: int) -> bool:
    """Whether decisions are within `DECISION_LIMITS`, in a review of `count` items."""
    size, memory, paths, parts = 0, parsed_bytes([None] * count), 0, 1 + count
    for value in decisions:
        length = len(canonical_json([value]))
        size += length
        parts += max(count_parts(value) - 1, length // BYTES_PER_PART)
        paths += long_path_bytes(value, 0)
        memory += parsed_bytes(value)
        if (
            size > MAX_DECISIONS_BYTES
            or parts > MAX_CHANGE_PARTS
            or paths > MAX_PATH_BYTES
            or memory > MAX_PARSED_BYTES
        ):
            return False
    return True


def _within_limits(state: ReviewState, batch: Batch, item_count: int) -> Batch:
    """Rejects a batch that is too large. If only its rows are, it goes without them, like an answer in JSON."""
    kept = state.decided.updated({}, withdrawn=(*batch.withdrawn, *batch.decided))
    if not can_be_saved(chain(kept.values(), batch.decided.values()), item_count):
        reason = f"All decisions together are too long. {DECISION_LIMITS} Shorten some of them."
        raise InvalidAnswer(FieldError(field="decisions", reason=reason))
    sizes = accumulate(len(to_json(rows)) for rows in state.rows_after(batch).values())
    return batch.model_copy(update={"rows": {}}) if any(size > _MAX_ROWS_BYTES for size in sizes) else batch


@validation_budget()
def _validate_decisions(
    request: Request, decisions: Sequence[Decision], withdrawn: Sequence[int], copied: Iterable[int], *, can_split: bool
) -> tuple[dict[int, JsonValue], dict[int, RowOrigins]]:
    """Returns the decisions by item, and where the rows of their lists come from.

    Args:
        can_split: Whether the sender retries with smaller batches. Otherwise, a large one goes without its rows.
    """
    count = review_of(request).count
    form = decision_form(request)
    if len(decisions) > count or len(withdrawn) > count:
        reason = f"There are more decisions than the {count:,} items. Send one decision per item."
        raise InvalidAnswer(FieldError(field="decisions", reason=reason))
    # Not a dict, because a sender could repeat a number that takes thousands of probes to find.
    latest: list[tuple[JsonValue, RowOrigins] | None] = [None] * count
    budget, memory = PageBudget(), 0
    _check_numbers(request, withdrawn, "withdrawn")
    for items, decision in decisions:
        _check_numbers(request, items, "items")
        try:
            value = parse_value(form, decision)
        except InvalidAnswer as error:
            raise InvalidAnswer(*_errors_for_items(items, error.errors)) from None
        memory += parsed_bytes(value)  # JSON inside of a text wasn't counted with the body.
        if memory > MAX_PARSED_BYTES:
            raise BodyTooLarge("These decisions take too much memory together. Send fewer at once.")
        found: RowOrigins = {}
        if isinstance(decision, FormEntries) and isinstance(value, (list, dict)) and not budget.is_spent:
            with suppress(BodyTooLarge):
                found = form.rows(decision, budget)
            if budget.is_spent and can_split and len(decisions) > 1:
                raise BodyTooLarge("These decisions have too many fields together. Send fewer at once.")
        for number in items:
            latest[number] = value, found
    checked = {number: each[0] for number, each in enumerate(latest) if each is not None}
    for number in copied:  # Their decisions are in `checked` now. Drop their rows.
        latest[number] = None
    return checked, {number: each[1] for number, each in enumerate(latest) if each is not None and each[1]}


def _errors_for_items(items: Iterable[int], errors: Sequence[FieldError]) -> list[FieldError]:
    found = (FieldError(field=f"{number}.{each.field}", reason=each.reason) for number in items for each in errors)
    return list(islice(found, MAX_PROBLEMS))


def _check_numbers(request: Request, numbers: Iterable[int], field: str) -> None:
    count = review_of(request).count
    for number in numbers:
        if not 0 <= number < count:
            reason = f"There is no item {number}. Items are numbered from 0 to {count - 1}."
            raise InvalidAnswer(FieldError(field=field, reason=reason))


def _is_similar(item: Item, other: Item) -> bool:
    if item.group is not None or other.group is not None:
        return item.group == other.group
    return item.shown == other.shown


# Items

CHUNK_ITEMS = 100
"""The number of items that a page fetches at once."""

CHUNK_CHARACTERS = 250_000
"""Chunks of large items hold fewer of them, so that none takes long to load."""

_CALLS_AT_ONCE = 3  # A batch of decisions may take 40 MiB.


def split_items(items: Iterable[Item]) -> Iterator[Items]:
    chunk: list[Item] = []
    characters = 0
    for item in items:
        size = len(item.model_dump_json())
        if chunk and (len(chunk) == CHUNK_ITEMS or characters + size > CHUNK_CHARACTERS):
            yield Items(nonce=new_nonce(), items=tuple(chunk))
            chunk, characters = [], 0
        chunk.append(item)
        characters += size
    if chunk:
        yield Items(nonce=new_nonce(), items=tuple(chunk))


def chunk_refs(chunks: Iterable[Items]) -> tuple[Chunk, ...]:
    return tuple(Chunk(digest=chunk.digest(), count=len(chunk.items)) for chunk in chunks)


class ItemStore:
    """The items of a store's reviews."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._uploads = Slots(4)  # On a slow connection, more would all time out.

    async def put(self, chunks: Sequence[Items]) -> None:
        """Stores items. Safe to repeat."""

        async def put(chunk: Items) -> None:
            path = _items_path(chunk.digest())
            existing = await self._store.backend.head(path)
            if existing is not None and existing["size"] == len(chunk.to_bytes()):
                await self._store.backend.confirm(path)
                return
            async with self._uploads.acquire():
                await self._store.create(path, chunk)

        await gather_limited(retry_if_refused(partial(put, each)) for each in chunks)

    async def items(self, review: Review, start: int = 0, count: int | None = None) -> Sequence[Item]:
        """Reads some items of a review, in order.

        Args:
            count: How many to read; `None` for the rest.
        """
        end = review.count if count is None else min(start + count, review.count)
        wanted: list[Chunk] = []
        first = position = 0
        for chunk in review.chunks:
            if position < end and position + chunk.count > start:
                first = first if wanted else position
                wanted.append(chunk)
            position += chunk.count
        items = [item for chunk in await gather_limited(map(self._read, wanted)) for item in chunk.items]
        return items[start - first : end - first]

    async def _read(self, chunk: Chunk) -> Items:
        path = _items_path(chunk.digest)
        found = await self._store.read_expected(path, Items)
        if found is None or (found.digest(), len(found.items)) != (chunk.digest, chunk.count):
            problem = "is missing" if found is None else "contains different items than the question"
            raise DamagedRecord(f"{path} {problem}, so the review can't be shown. Ask again to continue.")
        return found


def _items_path(digest: str) -> str:
    return f"items/{digest}.json"


# Progress

SNAPSHOT_EVERY = 64
"""The number of entries between snapshots. There may be more if a writer was killed."""

_SNAPSHOT_BYTES = 1024 * 1024
"""A snapshot is written early once the entries add up to this size, so that a new app never has to read much."""

MAX_NONCES = 1_000
"""A batch that is sent again after this many others counts as a new one."""

_DEVICES_PER_ITEM = 4
"""After this many other devices have decided on an item, a decision that is sent again counts as a new one."""

_VERSION_BYTES = 10  # A version takes as much memory as this many bytes of decisions.

_CLOSING_NONCE = "deadline"

_CACHED_LOGS = 32
_CACHED_BYTES = 2 * 1024 * 1024  # As JSON, and in addition to the latest log.


class Decisions(Mapping[int, JsonValue]):
    """The decisions on a review's items. They stay pickled until needed, because they may parse to 40 MiB."""

    def __init__(self, pickled: Mapping[int, bytes] | None = None) -> None:
        self._pickled = pickled or {}

    def __getitem__(self, number: int) -> JsonValue:
        value: JsonValue = pickle.loads(self._pickled[number])  # noqa: S301
        return value

    def __contains__(self, number: object) -> bool:
        return number in self._pickled

    def __iter__(self) -> Iterator[int]:
        return iter(self._pickled)

    def __len__(self) -> int:
        return len(self._pickled)

    def updated(self, decided: Mapping[int, JsonValue], withdrawn: Iterable[int] = ()) -> Decisions:
        pickled = dict(self._pickled)
        for number in withdrawn:
            pickled.pop(number, None)
        pickled.update((number, pickle.dumps(value)) for number, value in decided.items())
        return Decisions(pickled)


@dataclass(frozen=True, kw_only=True)
class ReviewState:
    """The combined result of a log's entries.

    Attributes:
        number: The number of entries.
        rows: By item, where the rows in its decision come from.
        nonces: The nonces of the last entries.
        last_device: The device that saved the last entry.
        before_last_device: The number of the last entry that another device saved, from 1.
        snapshot: The number of entries in the last known snapshot.
        snapshot_bytes: The size of the decisions in it.
        recent_bytes: The size of the decisions in the entries after it.
    """

    number: int = 0
    decided: Decisions = field(default_factory=Decisions)
    rows: Mapping[int, RowOrigins] = field(default_factory=dict)
    nonces: tuple[str, ...] = ()
    versions: Versions = field(default_factory=dict)
    last_device: str | None = None
    before_last_device: int = 0
    snapshot: int = 0
    snapshot_bytes: int = 0
    recent_bytes: int = 0

    @classmethod
    def from_snapshot(cls, snapshot: Snapshot) -> ReviewState:
        return cls(
            number=snapshot.number,
            decided=Decisions().updated(snapshot.decided),
            rows=snapshot.rows,
            nonces=snapshot.nonces,
            versions=snapshot.versions,
            last_device=snapshot.last_device,
            before_last_device=snapshot.before_last_device,
            snapshot=snapshot.number,
            snapshot_bytes=_size(snapshot),
        )

    @property
    def size(self) -> int:
        """The size of the decisions as JSON, in bytes. It includes those that were recently replaced."""
        return self.snapshot_bytes + self.recent_bytes

    def last_of_others(self, device: str | None) -> int:
        """The number of the last entry that `device` didn't save, from 1. It is 0 if there is none."""
        return self.before_last_device if device and device == self.last_device else self.number

    def last_version(self, device: str | None) -> int:
        return max((each[device] for each in self.versions.values() if device in each), default=0)

    def without_outdated(self, batch: Batch) -> Batch:
        """Leaves out the decisions that their device has already saved or corrected."""
        outdated = {
            number
            for number, versions in batch.versions.items()
            if any(version <= self.versions.get(number, {}).get(device, -1) for device, version in versions.items())
        }
        rest: dict[str, object] = {
            name: {number: each for number, each in getattr(batch, name).items() if number not in outdated}
            for name in ("decided", "rows", "versions")
        }
        rest["withdrawn"] = tuple(number for number in batch.withdrawn if number not in outdated)
        return batch.model_copy(update=rest)

    def rows_after(self, *batches: Batch) -> dict[int, RowOrigins]:
        rows = dict(self.rows)
        for batch in batches:
            for number in (*batch.withdrawn, *batch.decided):
                rows.pop(number, None)
            rows.update(batch.rows)
        return rows

    def answer(self, count: int) -> list[JsonValue]:
        """The decisions on `count` items, with `None` for undecided ones."""
        return [self.decided.get(number) for number in range(count)]

    def answer_rows(self) -> RowOrigins | None:
        """The same as `rows`, but by the path in the list of all decisions."""
        paths = ((number, path, rows) for number, lists in self.rows.items() for path, rows in lists.items())
        return {f"{ROOT}.{number}{path.removeprefix(ROOT)}": rows for number, path, rows in paths} or None

    def after(self, *batches: Batch) -> ReviewState:
        """Adds stored batches. Don't pass unchecked ones, which may be too large to serialize."""
        decided, versions, device, before = self.decided, dict(self.versions), self.last_device, self.before_last_device
        for count, batch in enumerate(batches, self.number):
            decided = decided.updated(batch.decided, batch.withdrawn)
            if batch.device != device:
                device, before = batch.device, count
            for number, new in batch.versions.items():
                others = [each for each in versions.get(number, {}).items() if each[0] not in new]
                versions[number] = dict([*others, *new.items()][-_DEVICES_PER_ITEM:])
        return replace(
            self,
            number=self.number + len(batches),
            decided=decided,
            rows=self.rows_after(*batches),
            nonces=(*self.nonces, *(batch.nonce for batch in batches))[-MAX_NONCES:],
            versions=versions,
            last_device=device,
            before_last_device=before,
            recent_bytes=self.recent_bytes + sum(map(_size, batches)),
        )


def _size(record: Batch | Snapshot) -> int:
    # One at a time, because `to_json` blocks all threads.
    size = sum(len(to_json(item)) for item in (*record.decided.items(), *record.rows.items()))
    return size + _VERSION_BYTES * sum(map(len, record.versions.values()))


class Progress:
    """The logs of decisions of a store's reviews.

    The latest results are cached, because reviewers decide quickly and each decision adds an entry. That is safe: a log
    only grows, and new entries are always read.
    """

    def __init__(self, store: Store) -> None:
        self._store = store
        self._cache: OrderedDict[str, ReviewState] = OrderedDict()
        self._caching = threading.Lock()  # A script and its app share this from two threads.
        self._clears = 0
        clear_on_growth(self._clear_cache)

    async def review_state(self, request_id: str) -> ReviewState:
        if self._cache.get(request_id, ReviewState()).size > LARGE_BYTES:
            await reserve_memory()
        clears = self._clears
        state = self._cache.get(request_id) or await self._skip_to_snapshot(request_id, ReviewState())
        at_once = 1
        while True:
            numbers = range(state.number, state.number + at_once)
            reads = (self._store.read(_batch_path(request_id, number), Batch) for number in numbers)
            read = await asyncio.gather(*reads)
            # Entries after a gap were written during this round, so the next round reads them.
            batches = [batch for batch in read[: read.index(None) if None in read else None] if batch is not None]
            if batches:
                state = await in_thread(state.after, *batches)
            is_complete = None in read
            del read, batches  # Free them before waiting, or reading more.
            if state.size > LARGE_BYTES:
                await reserve_memory()
            if is_complete:
                self._cache_state(clears, request_id, state)
                return state
            # Another app may have added many large entries. A snapshot follows each, so they don't have to be read.
            state = await self._skip_to_snapshot(request_id, state)
            at_once = _CALLS_AT_ONCE

    async def copy(self, source_id: str, request_id: str, now: datetime) -> None:
        """Starts the log of a review that is asked again with the earlier decisions. Safe to repeat."""
        state = await self.review_state(source_id)
        # If the store wrongly said that an entry is missing, the log goes on.
        while await self._store.read_expected(_batch_path(source_id, state.number), Batch):
            state = await self.review_state(source_id)
        if state.decided or state.versions:
            decided, rows = await in_thread(lambda: dict(state.decided)), dict(state.rows)
            batch = Batch(nonce=new_nonce(), decided=decided, rows=rows, versions=state.versions, made_at=now)
            await self._store.create(_batch_path(request_id, 0), batch)

    async def close(self, request_id: str, now: datetime) -> ReviewState:
        """Ends the log at the deadline. Otherwise, an app whose clock is a bit behind could confirm more decisions."""
        state, _ = await self.add(request_id, Batch(nonce=_CLOSING_NONCE, made_at=now))
        return state

    async def add(self, request_id: str, batch: Batch, item_count: int = 0) -> tuple[ReviewState, int]:
        """Adds a batch unless it was added before. Returns the result, and the number of outdated decisions.

        Raises:
            InvalidAnswer: All decisions together would be too long for a review of `item_count` items.
        """
        clears = self._clears
        state, count = await self.review_state(request_id), len(batch.versions)
        while batch.nonce not in state.nonces:
            if count:
                batch = await in_thread(state.without_outdated, batch)
                if not (batch.decided or batch.withdrawn):
                    break
            if _CLOSING_NONCE in state.nonces:
                raise DeadlinePassed("The deadline has passed, so these decisions weren't saved.", None)
            if batch.nonce != _CLOSING_NONCE:
                # Checked after outdated changes are dropped, because an outdated withdrawal frees no space.
                batch = await in_thread(_within_limits, state, batch, item_count)
                await self._store.backend.check_room(f"progress/{request_id}")
            # If another writer was faster, this returns its batch, and ours takes the next number.
            added, _ = await self._store.create(_batch_path(request_id, state.number), batch)
            state = await in_thread(state.after, added)
        if state.number - state.snapshot >= SNAPSHOT_EVERY or state.recent_bytes > _SNAPSHOT_BYTES:
            if state.size > LARGE_BYTES:  # A short request may have applied one decision to all items.
                await reserve_memory()
            snapshot = Snapshot.model_construct(
                nonce=new_nonce(),
                number=state.number,
                decided=await in_thread(lambda: dict(state.decided)),
                rows=dict(state.rows),
                nonces=state.nonces,
                versions=state.versions,
                last_device=state.last_device,
                before_last_device=state.before_last_device,
            )
            await self._store.create(_snapshot_path(request_id, state.number), snapshot)
            size = await in_thread(_size, snapshot)
            state = replace(state, snapshot=state.number, snapshot_bytes=size, recent_bytes=0)
        self._cache_state(clears, request_id, state)
        return state, count - len(batch.versions)

    async def _skip_to_snapshot(self, request_id: str, known: ReviewState) -> ReviewState:
        """The state in the last snapshot, or `known` if there is no newer one."""
        after = _snapshot_path(request_id, known.number)
        paths = [path async for path in self._store.paths(f"progress/{request_id}/snapshots", after)]
        snapshot = await self._store.read(paths[-1], Snapshot) if paths else None
        return known if snapshot is None else await in_thread(ReviewState.from_snapshot, snapshot)

    def _clear_cache(self) -> None:
        with self._caching:
            self._cache.clear()
            self._clears += 1

    def _cache_state(self, clears: int, request_id: str, state: ReviewState) -> None:
        """Caches a state, unless the cache was cleared after the caller started. Caching it would undo the clear."""
        cache = self._cache
        with self._caching:
            if clears != self._clears:
                return
            # Concurrent calls may finish in any order.
            cache[request_id] = state = max(state, cache.pop(request_id, state), key=attrgetter("number"))
            cached = cache.values()
            while len(cached) > _CACHED_LOGS or sum(each.size for each in cached) > state.size + _CACHED_BYTES:
                cache.popitem(last=False)


def _batch_path(request_id: str, number: int) -> str:
    return f"progress/{request_id}/{number:08d}.json"


def _submitting_folder(request_id: str) -> str:
    return f"submitting/{request_id}"


def _snapshot_path(request_id: str, number: int) -> str:
    return f"progress/{request_id}/snapshots/{number:08d}.json"
