"""The documented tree of errors, and errors that cross process boundaries."""

from __future__ import annotations

import pickle
import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timezone

import pytest
import rich.markup

from flyteplugins.hitl import errors
from flyteplugins.hitl._core.types import Channel
from flyteplugins.hitl._storage.records import Response
from flyteplugins.hitl.errors import FieldError, HitlError

RESPONSE = Response(
    nonce="n",
    request_id="r",
    status="timed_out",
    channel=Channel.TIMER,
    responded_at=datetime(2026, 1, 2, tzinfo=timezone.utc),
)


@dataclass(frozen=True)
class Entry:
    """One class of the tree.

    Attributes:
        name: The class.
        parent: Its base class, or `None` for the root.
        also: Its built-in base class, or `None`.
        status: The HTTP status.
    """

    name: str
    parent: str | None
    also: str | None
    status: int


LINE = re.compile(r"(?P<indent>[│├└─ ]*)(?P<name>\w+) +(?P<status>\d{3})(?P<text>.*)")
ALSO = re.compile(r"\(also an? (\w+)\)")


def drawn_tree() -> set[Entry]:
    drawing = (errors.__doc__ or "").split("```")[1].removeprefix("text\n")
    entries: set[Entry] = set()
    path: list[str] = []
    for line in drawing.splitlines():
        match = LINE.fullmatch(line)
        assert match, line
        depth = len(match["indent"]) // 4
        path = [*path[:depth], match["name"]]
        also = ALSO.search(match["text"])
        parent = path[-2] if depth else None
        entries.add(Entry(match["name"], parent, also and also[1], int(match["status"])))
    return entries


def all_classes(root: type[HitlError] = HitlError) -> Iterator[type[HitlError]]:
    yield root
    for child in root.__subclasses__():
        yield from all_classes(child)


def entry_of(kind: type[HitlError]) -> Entry:
    parents = [base.__name__ for base in kind.__bases__ if issubclass(base, HitlError)]
    others = [base.__name__ for base in kind.__bases__ if not issubclass(base, HitlError) and base is not Exception]
    return Entry(kind.__name__, parents[0] if parents else None, others[0] if others else None, int(kind.status))


CLASSES = list(all_classes())


def example(kind: type[HitlError]) -> HitlError:
    if issubclass(kind, (errors.RequestClosed, errors.EventClosed)):
        return kind("It is closed.", RESPONSE)
    if issubclass(kind, errors.Invalid):
        return kind({"price": ["Too high.", "Not round."], "": "No."})
    if issubclass(kind, errors.InvalidAnswer):
        return kind(FieldError(field="value", reason="Too long."), FieldError(field="comment", reason="Too long, too."))
    return kind("What is wrong, and “how” to fix it.")


def test_the_documented_tree_is_complete() -> None:
    assert drawn_tree() == {entry_of(kind) for kind in CLASSES}


@pytest.mark.parametrize("kind", CLASSES)
def test_an_error_shows_its_detail_and_has_a_title(kind: type[HitlError]) -> None:
    error = example(kind)

    assert str(error) == error.detail
    assert error.detail
    assert kind.title
    assert not kind.title.endswith(".")


@pytest.mark.parametrize("kind", CLASSES)
@pytest.mark.parametrize("protocol", range(2, pickle.HIGHEST_PROTOCOL + 1))
def test_errors_can_be_pickled(kind: type[HitlError], protocol: int) -> None:
    """Flyte and process pools send errors between processes."""
    error = example(kind)

    again = pickle.loads(pickle.dumps(error, protocol))

    assert type(again) is kind
    assert vars(again) == vars(error)
    assert again.args == error.args
    assert str(again) == str(error)


def test_event_timed_out_is_a_timeout_error() -> None:
    """`TimeoutError` is an `OSError`, which takes two arguments for a number and a text."""
    with pytest.raises(TimeoutError) as caught:
        raise errors.EventTimedOut("Nobody answered.", RESPONSE)

    assert str(caught.value) == "Nobody answered."
    assert caught.value.errno is None
    assert caught.value.strerror is None


def test_the_app_does_not_reveal_the_store() -> None:
    error = errors.StoreUnavailable("s3://bucket/hitl/requests/abc.json could not be read")

    assert "bucket" not in error.public_detail
    assert "Try again" in error.public_detail
    assert errors.InvalidParameter("Say so.").public_detail == "Say so."


@pytest.mark.parametrize(
    "text", ["[/x]", "[link=https://example.org]a", "[bold LINK https://example.org]a", "[@click]a", "[on rgb(,,)]"]
)
def test_a_message_has_no_harmful_markup(text: str) -> None:
    message = str(errors.InvalidParameter(text))
    assert rich.markup.render(message).plain == message


def test_a_message_cannot_control_a_terminal() -> None:
    assert str(errors.InvalidParameter("a\x1b]0;title\x07\x1b[2J")).isprintable()
