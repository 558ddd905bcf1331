"""What `review` takes as items, and how reviewers see them."""

from __future__ import annotations

from typing import Any

import pandas as pd
import polars as pl
import pytest

import flyteplugins.hitl as hitl
from tests.support.pages import Page
from tests.support.sites import Site

COLUMNS = {"text": ["Great", "Awful", "Fine"], "stars": [5, 1, 3]}


@pytest.fixture(autouse=True)
def _ask_in_the_site(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", site.store)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", site.url)


@pytest.mark.parametrize("frame", [pd.DataFrame(COLUMNS), pl.DataFrame(COLUMNS)], ids=["pandas", "polars"])
def test_each_row_of_a_data_frame_is_an_item(site: Site, frame: Any) -> None:
    event = hitl.new_review(frame, "Is it positive?", initial=frame["stars"] > 3)

    text = Page(site.client.get(f"{event.form_url}&item=3").text).text
    assert "Is it positive?" in text
    assert "TextFine Stars3" in text
    event.cancel()


def test_rows_show_their_labels_and_missing_values(site: Site) -> None:
    frame = pd.DataFrame(
        {"paid": pd.to_datetime(["NaT", "2026-01-02"])}, index=pd.Index(["Ada", "Bo"], name="customer")
    )
    event = hitl.new_review(frame)

    assert "CustomerAda Paidnone" in Page(site.client.get(event.form_url).text).text
    event.cancel()


def test_records_from_pandas_can_have_gaps_and_periods(site: Site) -> None:
    frame = pd.DataFrame({"paid": pd.to_datetime(["NaT"]), "month": [pd.Period("2026-01")], "label": [float("nan")]})
    event = hitl.new_review(frame.to_dict("records"), data_type=str, initial=frame["label"])

    assert "Paidnone Month2026-01" in Page(site.client.get(event.form_url).text).text
    event.cancel()


def test_long_numbers_are_rounded_as_in_tables(site: Site) -> None:
    event = hitl.new_review([{"score": 1 / 7, "code": "0.123456789"}])

    assert "Score0.142857 Code0.123456789" in Page(site.client.get(event.form_url).text).text
    event.cancel()


def test_text_is_shown_as_written(site: Site) -> None:
    text = "# 1 in **my** book: `__init__` <b>2*3*4</b>"
    event = hitl.new_review([text])

    for view in ("item=1", "page=1"):
        assert text in Page(site.client.get(f"{event.form_url}&{view}").text).text
    event.cancel()


def test_a_set_of_items_is_rejected() -> None:
    with pytest.raises(hitl.errors.InvalidParameter, match="sorted"):
        hitl.new_review({"a", "b"})


def test_columns_with_the_same_name_are_rejected() -> None:
    with pytest.raises(hitl.errors.InvalidParameter, match="Rename"):
        hitl.new_review(pd.DataFrame([[1, 2]], columns=["a", "a"]))
