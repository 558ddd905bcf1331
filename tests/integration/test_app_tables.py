"""Answers that edit a table: loading it, and valid and invalid changes."""

from __future__ import annotations

import json
from typing import Any

import pandas as pd
import pytest

from tests.support.pages import parse_page
from tests.support.sites import Question, Site, snapshot
from tests.support.stores import open_store, read_objects

pytestmark = pytest.mark.slow

NOTHING: dict[str, Any] = {"edited": [], "added": [], "removed": []}


def frame() -> pd.DataFrame:
    given: pd.DataFrame = pd.DataFrame(
        {"sensor": ["A1", "A2", "B7"], "celsius": [21.5, 215.0, 20.9], "count": [1, 2, 3]}
    )
    return given


def ask(site: Site) -> Question:
    return site.ask(pd.DataFrame, initial=frame())


def test_page_loads_the_table(site: Site) -> None:
    link = ask(site)

    reply = site.client.get(f"/table/{link.request_id}", params={"token": link.token})

    assert reply.status_code == 200
    assert reply.headers["content-type"].startswith("application/json")
    table = reply.json()
    assert dict(zip((each["name"] for each in table["columns"]), table["cells"], strict=True)) == frame().to_dict(
        "list"
    )
    (editor,) = (each for each in parse_page(site.client.get(link.form_url)).find("div") if "data-source" in each)
    assert site.client.get((editor["data-source"] or "").removeprefix("..")).content == reply.content


@pytest.mark.parametrize(("token", "status"), [(None, 403), ("x", 403)])
def test_table_needs_the_token(token: str | None, status: int, site: Site) -> None:
    link = ask(site)

    reply = site.client.get(f"/table/{link.request_id}", params={"token": token} if token else {})

    assert reply.status_code == status


def test_other_questions_have_no_table(site: Site) -> None:
    link = site.ask(int)

    assert site.client.get(f"/table/{link.request_id}", params={"token": link.token}).status_code == 404


@pytest.mark.parametrize(
    ("sent", "normalized"),
    [
        (NOTHING, NOTHING),
        ({"edited": [[1, 1, 21.5]]}, {**NOTHING, "edited": [[1, 1, 21.5]]}),
        ({"edited": [[1, 1, "21.5"], [0, 0, "A1"]]}, {**NOTHING, "edited": [[1, 1, 21.5]]}),
        (
            {"removed": [2], "added": [["B8", 20.0, 4]], "edited": [[2, 2, 9]]},
            {"edited": [], "added": [["B8", 20, 4]], "removed": [2]},
        ),
    ],
)
@pytest.mark.parametrize("by_form", [True, False], ids=["form", "json"])
def test_valid_changes_are_normalized(by_form: bool, sent: Any, normalized: Any, site: Site) -> None:
    link = ask(site)

    reply = site.send_form(link, json.dumps(sent)) if by_form else site.send_json(link, sent)

    assert reply.status_code == (303 if by_form else 200), reply.text
    assert site.value(link) == normalized
    made = link.wait()
    assert list(made.dtypes) == list(frame().dtypes)


@pytest.mark.parametrize(
    ("sent", "field"),
    [
        ({"edited": [[0, 1, "warm"]]}, "value.edited.0"),
        ({"edited": [[0, 0, "A1"], [9, 0, "x"]]}, "value.edited.1"),
        ({"edited": [[0, 2, 1.5]]}, "value.edited.0"),
        ({"added": [["B8", 20.0]]}, "value.added.0"),
        ({"removed": [7]}, "value.removed.0"),
        ({"moved": []}, "value"),
        ([], "value"),
        ("{", "value"),
    ],
)
def test_invalid_changes_are_named(sent: Any, field: str, site: Site) -> None:
    link = ask(site)

    reply = site.send_json(link, sent)

    assert reply.status_code == 422
    assert any(each["field"].startswith(field) for each in reply.json()["errors"]), reply.text
    assert site.outcome(link) is None


def test_form_without_a_loaded_table_is_rejected(site: Site) -> None:
    link = ask(site)

    reply = site.send_form(link, "")

    assert reply.status_code == 422
    assert "hadn&#39;t loaded the table" in reply.text
    assert site.outcome(link) is None


def test_rejected_form_keeps_the_changes(site: Site) -> None:
    link = ask(site)
    sent = json.dumps({"edited": [[0, 1, "warm"]]})

    page = site.send_form(link, sent).text

    assert "data-changes=" in page
    assert "warm" in page
    assert "edited.0" in page


def test_closed_page_lists_the_changes(site: Site) -> None:
    link = ask(site)
    site.send_json(link, {"edited": [[1, 1, 21.5]], "removed": [2], "added": [["<b>", 1.0, 1]]})

    page = site.client.get(link.form_url).text

    for words in ("1 cell changed, 1 row added, 1 row removed", "row 1, celsius", "215.0", "21.5", "new row"):
        assert words in page
    assert "<b>" not in page


def test_malformed_changes_to_a_closed_table_are_not_a_server_error(site: Site) -> None:
    link = ask(site)
    site.send_json(link, {})

    assert site.send_form(link, json.dumps({"edited": 5})).status_code == 409


def test_reading_a_table_changes_nothing(site: Site) -> None:
    link = ask(site)
    before = snapshot(site)

    for address in (link.form_url, f"/table/{link.request_id}?token={link.token}"):
        assert site.client.get(address).status_code == 200

    assert snapshot(site) == before


def test_damaged_table_accepts_no_answer(site: Site) -> None:
    link = ask(site)
    path = f"attachments/{site.record(link)['question']['table']['digest']}"
    original = read_objects(site.store)[path]
    open_store(site.store).put(path, b"{}")
    try:
        assert site.send_json(link, NOTHING).status_code == 500
        assert site.outcome(link) is None
    finally:
        open_store(site.store).put(path, original)


@pytest.mark.parametrize(
    ("unit", "zone", "time"),
    [
        ("us", "America/New_York", "9999-12-31 23:59:59"),
        ("us", "Europe/Berlin", "1500-01-01 00:00:00"),
        ("us", "Europe/Berlin", "0001-01-01"),
        ("ns", "Europe/Berlin", "2262-04-11T23:47:16Z"),
    ],
)
def test_time_that_does_not_fit_in_the_zone_is_rejected(site: Site, unit: Any, zone: str, time: str) -> None:
    link = site.ask(pd.DataFrame, initial=pd.DataFrame({"at": [pd.Timestamp("2020-01-01", tz=zone).as_unit(unit)]}))
    assert site.send_json(link, {"edited": [[0, 0, time]]}).status_code == 422


def test_an_accepted_time_is_still_valid_in_the_zone_of_its_column(site: Site) -> None:
    initial = pd.DataFrame({"at": [pd.Timestamp("2020-01-01", tz="Europe/Berlin").as_unit("us")]})
    link = site.ask(pd.DataFrame, initial=initial)
    assert site.send_json(link, {"edited": [[0, 0, "1678-01-01T00:00:00+14:00"]]}).status_code == 200
    assert site.client.get(link.form_url).status_code == 200
