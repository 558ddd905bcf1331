"""Sorting sets and leaving out memory addresses changes nothing else about a value."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

import pandas as pd
from pydantic import BaseModel, Field

from flyteplugins.hitl._ask import _by_label
from flyteplugins.hitl._forms.stable import has_iterator, stable_text, with_sorted_sets
from tests.unit.attachments import draft, preview_json


@dataclass(eq=False)
class Node:
    tags: set[Any]
    links: Any = field(default=None, repr=False)


def test_a_deep_hidden_field_is_ignored() -> None:
    node = None
    for _ in range(2000):
        node = Node({8, 1}, node)
    assert stable_text(node) == "Node(tags={1, 8})"


def test_shared_parts_are_visited_once() -> None:
    nodes: list[Node] = []
    nodes += [Node({8, 1}, nodes) for _ in range(3)]
    first, second = with_sorted_sets([nodes, nodes])
    assert first is second
    assert not has_iterator(nodes)


def test_a_set_can_contain_its_owner() -> None:
    node = Node(set())
    node.tags.add(node)
    assert stable_text(node) == str(node)


def test_json_follows_exclude_and_not_repr() -> None:
    class Job(BaseModel):
        tags: set[int] = Field(repr=False)
        output: Any = Field(exclude=True)

    job = Job(tags={8, 1}, output=iter([]))
    assert preview_json(draft(job)) == preview_json(draft({"tags": [1, 8]}))


def test_a_collection_keeps_its_own_text() -> None:
    class Config(dict[str, Any]):
        def __repr__(self) -> str:
            return "prod"

    assert stable_text([Config(password={"secret"}), defaultdict(set, a={8, 1})]) == "[prod, {'a': {1, 8}}]"


def test_an_address_in_a_message_is_kept() -> None:
    assert stable_text(["fault at 0x10, dumped", object()]) == "['fault at 0x10, dumped', <object object>]"


def test_options_that_differ_only_by_address_are_numbered() -> None:
    assert list(_by_label([object(), object()])) == ["<object object> (1)", "<object object> (2)"]


def test_a_multi_index_can_have_one_level() -> None:
    frame = pd.DataFrame({"a": [{8, 1}]}, index=pd.MultiIndex.from_tuples([(1,)]))
    assert preview_json(draft(frame))["rows"] == [["1", "{1, 8}"]]


def test_texts_that_differ_only_by_an_address_are_sorted() -> None:
    texts = [f"a at 0x{number}>" for number in range(10)]
    assert list(with_sorted_sets(set(texts))) == texts
    pairs = [(text, 1) for text in texts]
    assert list(with_sorted_sets(set(pairs))) == pairs
