"""Read and write records as `docs/reference/records.md` describes them, without the code under test."""

from __future__ import annotations

import hashlib
import json
from typing import Any

from tests.support.stores import open_store

SOME_TIME = "2026-01-02T03:04:05Z"


def request_path(request_id: str) -> str:
    return f"requests/{request_id[:10]}/{request_id[10:]}.json"


def short_hash(text: str) -> str:
    """Returns the `{hash}` in the paths of endpoints."""
    return hashlib.sha256(text.encode()).hexdigest()[:26]


def read_record(store: str, path: str) -> Any:
    return json.loads(bytes(open_store(store).get(path).bytes()))


def write_record(store: str, path: str, **fields: object) -> None:
    open_store(store).put(path, json.dumps({"format": 1, "nonce": "n", **fields}).encode())


def change_question(store: str, request_id: str, **changes: object) -> None:
    """Overwrites fields of a stored question, as another program might."""
    request = read_record(store, request_path(request_id))
    request["question"].update(changes)
    write_record(store, request_path(request_id), **request)
