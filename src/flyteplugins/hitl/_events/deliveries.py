"""What the store knows about notifications: how each delivery went, and which questions a message was about."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from contextlib import suppress

from .._storage.records import Delivery, Message, Request
from .._storage.store import Store, new_nonce
from ..errors import DamagedRecord

_MESSAGE_SCOPE = "message-"


def delivery_path(request: Request, recipient: str, kind: str) -> str:
    return f"deliveries/{request.request_id}/{recipient}.{kind}.json"


async def read_delivery(store: Store, path: str) -> Delivery | None:
    with suppress(DamagedRecord):  # A second message is better than none.
        return await store.read(path, Delivery)
    return None


async def deliveries_of(store: Store, request: Request) -> list[Delivery]:
    """The deliveries of a question, the oldest first."""
    found = [await read_delivery(store, path) async for path in store.paths(f"deliveries/{request.request_id}")]
    return sorted(filter(None, found), key=lambda delivery: delivery.attempted_at)


async def create_message_scope(store: Store, requests: Iterable[Request]) -> str:
    """Returns the scope of an inbox with only these questions. Their run may have others, for other people."""
    request_ids = tuple(sorted(request.request_id for request in requests))
    scope = _MESSAGE_SCOPE + hashlib.sha256("".join(request_ids).encode()).hexdigest()[:26]
    await store.create(f"messages/{scope}.json", Message(nonce=new_nonce(), request_ids=request_ids))
    return scope


async def requests_in_message(store: Store, scope: str) -> frozenset[str]:
    """The IDs of the questions in the inbox of a message. Empty for other inboxes."""
    message = await store.read(f"messages/{scope}.json", Message) if scope.startswith(_MESSAGE_SCOPE) else None
    return frozenset(() if message is None else message.request_ids)
