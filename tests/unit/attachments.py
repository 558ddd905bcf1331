"""Convert and store attachments, without a question."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path
from typing import Any

import pytest

from flyteplugins.hitl._content import store_attachments
from flyteplugins.hitl._content.attachments import CannotShow, Draft, Workspace
from flyteplugins.hitl._content.converters import to_draft, to_show_object
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._storage.blobs import Blobs
from flyteplugins.hitl._storage.records import Attachment, Question


def draft(thing: Any) -> Draft:
    """Converts an object to an attachment, and reads its files."""
    with tempfile.TemporaryDirectory() as folder:
        workspace = Workspace(get_folder=lambda: Path(folder), stem="shown-1")
        converted = to_draft(to_show_object(thing, workspace), workspace)
        for file in converted.files:
            if isinstance(file.content, Path):
                object.__setattr__(file, "content", file.content.read_bytes())
        return converted


def file_content(attachment: Draft, number: int = 0) -> bytes:
    content = attachment.files[number].content
    assert isinstance(content, bytes)
    return content


def preview_json(attachment: Draft) -> Any:
    assert attachment.preview is not None
    return json.loads(attachment.preview)


def draft_error(thing: Any) -> str:
    """Returns the error for an object that can't be shown."""
    with pytest.raises(CannotShow) as error:
        draft(thing)
    return str(error.value)


async def save_attachments(service: Service, *things: Any) -> tuple[Attachment, ...]:
    return await store_attachments(list(things), Blobs(service.store))


def with_attachments(question: Question, attachments: tuple[Attachment, ...]) -> Question:
    return question.model_copy(update={"show": attachments})
