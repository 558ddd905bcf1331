"""Tests for data frames as answers: the returned frame has the person's changes, and nothing else differs."""

from __future__ import annotations

import json
import math
from datetime import date
from typing import Any

import numpy as np
import pandas as pd
import polars as pl
import polars.testing
import pytest
from hypothesis import given
from hypothesis import strategies as st
from jsonschema import Draft202012Validator

from flyteplugins.hitl._core.types import FrameChange
from flyteplugins.hitl._forms.frames import (
    CHANGES_SCHEMA,
    MAX_CELL_CHARACTERS,
    MAX_COLUMNS,
    MAX_ROWS,
    FrameChanges,
    FrameTable,
    apply_changes,
    list_changes,
    read_changes,
    table_of,
)
from flyteplugins.hitl._forms.validation import InvalidValue, format_path
from flyteplugins.hitl.errors import DamagedRecord, InvalidParameter
from tests.support.memory import with_peak_memory
from tests.unit.frames import TEXT, ZONE, pandas_frames, polars_frames, sent_changes


@pytest.mark.parametrize(("width", "can_add"), [(3, True), (1536, False)])
def test_no_rows_can_be_added_if_empty_cells_are_large(width: int, can_add: bool) -> None:
    frame = pl.DataFrame({"embedding": pl.Series([[0.0] * width], dtype=pl.Array(pl.Float32, width))})

    assert (table_of(frame).why_no_rows is None) is can_add


class TestPandas:
    @given(st.data())
    def test_returned_frame_only_differs_in_the_changes(self, data: st.DataObject) -> None:
        frame = data.draw(pandas_frames())
        table = table_of(frame)
        untouched = frame.copy(deep=True)
        changes = read_changes(table, data.draw(sent_changes(table)))

        result = apply_changes(frame, changes)

        pd.testing.assert_frame_equal(frame, untouched)
        kept = changes.kept_rows(len(frame))
        assert result.dtypes.tolist() == frame.dtypes.tolist()
        pd.testing.assert_index_equal(result.columns, frame.columns, exact=True)
        assert result.index[: len(kept)].equals(frame.index[kept])
        assert (result.index.dtype, result.index.names) == (frame.index.dtype, frame.index.names)
        pd.testing.assert_frame_equal(
            without(changes, result.iloc[: len(kept)]),
            without(changes, frame.iloc[kept]),
            check_index_type="equiv",
            check_freq=False,
        )
        assert_cells(table, changes, table_of(result))

    @given(pandas_frames(), st.integers(1, 3))
    def test_new_rows_continue_the_index(self, frame: pd.DataFrame, count: int) -> None:
        frame = pd.DataFrame({"a": [True] * len(frame)}, index=frame.index)
        if table_of(frame).why_no_rows:
            assert not isinstance(frame.index, pd.RangeIndex)
            return
        index = apply_changes(frame, FrameChanges(added=((True,),) * count)).index

        assert type(index) is type(frame.index)
        assert index.name == frame.index.name
        assert index.dtype == frame.index.dtype
        assert not set(index[len(frame) :]) & set(frame.index)

    def test_labels_of_removed_rows_are_not_reused(self) -> None:
        frame = pd.DataFrame({"a": [1, 2, 3]})

        result = apply_changes(frame, FrameChanges(added=((4,),), removed=(0, 2)))

        assert result.index.tolist() == [1, 3]
        assert result["a"].tolist() == [2, 4]

    def test_emptied_cells_match_the_column_type(self) -> None:
        frame = pd.DataFrame(
            {
                "number": [1.5],
                "words": pd.Series(["a"], dtype=object),
                "moment": pd.to_datetime(["2026-01-01"]),
                "count": pd.array([1], dtype="Int64"),
            }
        )
        changes = read_changes(table_of(frame), {"edited": [[0, column, None] for column in range(4)]})

        number, words, moment, count = apply_changes(frame, changes).iloc[0].tolist()

        assert math.isnan(number)
        assert words is None
        assert moment is pd.NaT
        assert count is pd.NA

    def test_an_emptied_cell_is_not_the_category_named_none(self) -> None:
        frame = pd.DataFrame({"severity": pd.Categorical(["None", "Mild"])})
        changes = read_changes(table_of(frame), {"edited": [[1, 0, None]]})

        assert apply_changes(frame, changes)["severity"].isna().tolist() == [False, True]

    def test_many_categories_take_little_memory(self) -> None:
        table = table_of(pd.DataFrame({"id": pd.Categorical(list(map(str, range(50_000))))}).head(2))
        valid, invalid = {"edited": [[0, 0, "777"]]}, {"edited": [[0, 0, "x"], [1, 0, []]]}
        (changes, problems), peak = with_peak_memory(lambda: (read_changes(table, valid), reasons(table, invalid)))

        assert changes.edited == ((0, 0, "777"),)
        assert len(problems) == 2
        assert peak < 100 * 50_000

    def test_ambiguous_local_times_need_an_offset(self) -> None:
        frame = pd.DataFrame({"at": pd.to_datetime(["2026-01-01"]).tz_localize(ZONE)})
        table = table_of(frame)

        for text in ("2026-10-25 02:30:00", "2026-03-29 02:30:00"):
            assert "offset" in reasons(table, {"edited": [[0, 0, text]]})["edited.0"]
        changes = read_changes(table, {"edited": [[0, 0, "2026-10-25 02:30+01:00"]]})
        assert changes.edited == ((0, 0, "2026-10-25T02:30:00+01:00"),)
        assert apply_changes(frame, changes)["at"][0] == pd.Timestamp("2026-10-25T01:30:00Z")

    def test_rejects_several_levels_of_columns(self) -> None:
        frame = pd.DataFrame([[1]], columns=pd.MultiIndex.from_tuples([("a", "b")]))

        with pytest.raises(InvalidParameter, match="Flatten them"):
            table_of(frame)

    def test_rejects_another_byte_order_before_anyone_edits(self) -> None:
        with pytest.raises(InvalidParameter, match="byte order"):
            table_of(pd.DataFrame({"a": np.array([1], dtype=np.dtype("i4").newbyteorder())}))

    def test_rejects_a_column_whose_rows_cannot_be_selected(self) -> None:
        class View(pd.arrays.IntegerArray):  # Like pyarrow's `string_view`.
            def take(self, *_: Any, **__: Any) -> Any:
                raise NotImplementedError("no kernel")

        with pytest.raises(InvalidParameter, match="can't select: no kernel"):
            table_of(pd.DataFrame({"a": View(np.array([1]), np.array([False]))}, copy=False))

    def test_rows_cannot_be_added_if_pandas_cannot_extend_a_column(self) -> None:
        class Fixed(pd.arrays.PeriodArray):  # Like a dictionary from pyarrow that contains a null.
            @classmethod
            def _concat_same_type(cls, *_: Any, **__: Any) -> Any:
                raise NotImplementedError("no kernel")

        table = table_of(pd.DataFrame({"a": Fixed(np.array([1]), pd.PeriodDtype("D"))}, copy=False))

        assert "“a” can't be edited or left empty" in reasons(table, {"added": [[None]]})["added"]

    def test_rows_cannot_be_added_if_they_would_need_a_label(self) -> None:
        for index in (["x"], pd.date_range("2026-01-01", periods=1), pd.Index([2**63 - 5])):
            table = table_of(pd.DataFrame({"a": [1]}, index=index))

            assert table.why_no_rows is not None
            assert reasons(table, {"added": [[1]]}) == {"added": table.why_no_rows}


class TestPolars:
    @given(st.data())
    def test_returned_frame_only_differs_in_the_changes(self, data: st.DataObject) -> None:
        frame = data.draw(polars_frames())
        table = table_of(frame)
        untouched = frame.clone()
        changes = read_changes(table, data.draw(sent_changes(table)))

        result = apply_changes(frame, changes)

        polars.testing.assert_frame_equal(frame, untouched)
        assert result.schema == frame.schema
        assert_cells(table, changes, table_of(result))


def without(changes: FrameChanges, frame: Any) -> Any:
    """Returns the columns without edits."""
    edited = {column for _, column, _ in changes.edited}
    return frame.iloc[:, [column for column in range(frame.shape[1]) if column not in edited]]


def assert_cells(table: FrameTable, changes: FrameChanges, result: FrameTable) -> None:
    """Checks that the result is the initial table with the changes, cell by cell."""
    edits = {(row, column): cell for row, column, cell in changes.edited}
    kept = changes.kept_rows(table.row_count)
    assert result.row_count == len(kept) + len(changes.added)
    for number, column in enumerate(table.columns):
        expected = [edits.get((row, number), table.cells[number][row]) for row in kept]
        expected += [row[number] for row in changes.added]
        found = result.cells[number]
        assert len(found) == len(expected)
        for one, other in zip(found, expected, strict=True):
            assert column.is_same(one, other), (column, one, other)


def reasons(table: FrameTable, value: object) -> dict[str, str]:
    with pytest.raises(InvalidValue) as caught:
        read_changes(table, value)
    return reasons_in(caught.value)


def reasons_in(error: InvalidValue) -> dict[str, str]:
    return {format_path(problem.path): problem.reason for problem in error.problems}


def tried(value: object) -> tuple[FrameChanges | None, dict[str, str]]:
    """Returns the changes, or the errors."""
    try:
        return read_changes(TABLE, value), {}
    except InvalidValue as error:
        return None, reasons_in(error)


ANY_JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | TEXT,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(TEXT, inner, max_size=3),
    max_leaves=12,
)

TABLE = table_of(
    pd.DataFrame(
        {
            "count": np.array([1, 2, 3], dtype="uint8"),
            "share": [0.5, None, math.inf],
            "words": ["a", "", None],
            "yes": [True, False, True],
            "colour": pd.Categorical(["red", "blue", None]),
            "day": [date(2026, 1, 31), None, None],
            "at": pd.to_datetime(pd.Series(["2026-01-31T13:45:00.5", None, None])).astype("datetime64[us]"),
            "list": [[1], [2], [3]],
            "long": pd.array([2**63 - 1, None, 1], dtype="Int64"),
        }
    )
)


class TestChanges:
    @given(st.data(), st.sampled_from(["pandas", "polars"]))
    def test_equal_changes_are_stored_equally(self, data: st.DataObject, library: str) -> None:
        table = table_of(data.draw(pandas_frames() if library == "pandas" else polars_frames()))
        sent = data.draw(sent_changes(table))

        changes = read_changes(table, sent)

        kept = json.loads(json.dumps(changes.to_json(), allow_nan=False))
        assert read_changes(table, kept) == changes
        shuffled = {key: list(reversed(value)) for key, value in sent.items() if isinstance(value, list)}
        assert read_changes(table, {**shuffled, "added": sent["added"]}) == changes
        assert Draft202012Validator(CHANGES_SCHEMA).is_valid(kept)
        stored = FrameTable.from_bytes(table.to_bytes(), "tables/x")
        assert read_changes(stored, sent) == changes

    @given(ANY_JSON | st.fixed_dictionaries({}, optional=dict.fromkeys(("edited", "added", "removed"), ANY_JSON)))
    def test_any_json_is_accepted_or_rejected_with_reasons(self, value: object) -> None:
        changes, found = tried(value)
        assert (changes is None) is bool(found)
        assert all(reason and reason.encode() for reason in found.values())
        if changes:
            assert isinstance(value, dict)
            assert read_changes(TABLE, changes.to_json()) == changes

    @pytest.mark.parametrize(
        ("column", "content", "reason"),
        [
            (0, 256, "at most"),
            (0, "1e1", "not a whole number"),
            (0, None, "can't be empty"),
            (1, "nan", "not a number"),
            (1, False, "not a number"),
            (3, None, "can't be empty"),
            (4, "green", "not one of the choices"),
            (5, "2026-02-30", "2026-02-30 doesn't exist"),
            (6, "2026-01-31T10:00:00Z", "no time zone"),
            (7, "x", "can't edit the column"),
            (8, 2**63, "at most"),
        ],
    )
    def test_invalid_cells(self, column: int, content: object, reason: str) -> None:
        found = reasons(TABLE, {"edited": [[1, 2, "fits"], [1, column, content] if column != 2 else [0, 2, content]]})

        assert list(found) == ["edited.1"]
        assert reason in found["edited.1"]

    @pytest.mark.parametrize(
        ("changes", "path"),
        [
            ({"edited": [[3, 0, 1]]}, "edited.0"),
            ({"edited": [[0, 9, 1]]}, "edited.0"),
            ({"edited": [[0, 0, 5], [0, 0, 6]]}, "edited.1"),
            ({"removed": [0, 0]}, "removed.1"),
            ({"removed": [3]}, "removed.0"),
            ({"added": [[1, None, None, "x", None, None, None, None, None]]}, "added.0.3"),
            ({"moved": []}, ""),
            ([], ""),
        ],
    )
    def test_invalid_positions(self, changes: object, path: str) -> None:
        assert list(reasons(TABLE, changes)) == [path]

    def test_edits_of_removed_rows_are_dropped(self) -> None:
        changes = read_changes(TABLE, {"edited": [[1, 0, 9], [0, 0, 9]], "removed": [1]})

        assert changes == FrameChanges(edited=((0, 0, 9),), removed=(1,))

    def test_empty_text_differs_from_an_empty_cell(self) -> None:
        sent = {"edited": [[0, 2, ""], [1, 2, ""], [2, 2, None]]}

        assert read_changes(TABLE, sent).edited == ((0, 2, ""),)
        assert read_changes(TABLE, {"edited": [[1, 2, None], [2, 2, ""]]}).edited == ((1, 2, None), (2, 2, ""))

    def test_large_integers_are_sent_as_text(self) -> None:
        assert TABLE.cells[8] == [str(2**63 - 1), None, 1]
        assert read_changes(TABLE, {"edited": [[2, 8, 2**53]]}).edited == ((2, 8, str(2**53)),)
        assert read_changes(TABLE, {"edited": [[2, 8, str(2**53 - 1)]]}).edited == ((2, 8, 2**53 - 1),)


class TestListOfChanges:
    def test_has_the_labels_names_and_values_of_the_frame(self) -> None:
        frame = pd.DataFrame({"a": [1, 2, 3], "b": ["x", "y", "z"]}, index=[10, 20, 30])
        changes = read_changes(table_of(frame), {"edited": [[2, 1, "w"]], "added": [[4, "v"]], "removed": [0]})

        assert list_changes(frame, changes) == (
            FrameChange(kind="edited", row=30, column="b", before="z", after="w"),
            FrameChange(kind="added", row=31, after=(4, "v")),
            FrameChange(kind="removed", row=10, before=(1, "x")),
        )


class TestTable:
    @given(st.data(), st.sampled_from(["pandas", "polars"]))
    def test_can_be_stored(self, data: st.DataObject, library: str) -> None:
        frame = data.draw(pandas_frames() if library == "pandas" else polars_frames())
        stored = table_of(frame).to_bytes()

        assert FrameTable.from_bytes(stored, "tables/x").to_bytes() == stored
        assert table_of(apply_changes(frame, FrameChanges())).to_bytes() == stored

    @pytest.mark.parametrize("content", [b"", b"{}", TABLE.to_bytes()[:-1]])
    def test_damaged_tables(self, content: bytes) -> None:
        with pytest.raises(DamagedRecord, match="tables/x"):
            FrameTable.from_bytes(content, "tables/x")

    @pytest.mark.parametrize(
        ("frame", "reason"),
        [
            (pd.DataFrame({"a": np.zeros(MAX_ROWS + 1, dtype="int8")}), "rows"),
            (pd.DataFrame(np.zeros((1, MAX_COLUMNS + 1))), "columns"),
            (pl.DataFrame({"a": ["x" * (MAX_CELL_CHARACTERS + 1)]}), "characters in row 0"),
            (pd.Series([1]), "not a data frame"),
            (pl.LazyFrame({"a": [1]}), "not a data frame"),
            ([[1]], "not a data frame"),
        ],
    )
    def test_unsupported_frames(self, frame: Any, reason: str) -> None:
        with pytest.raises(InvalidParameter, match=reason):
            table_of(frame)


def test_checking_changes_never_decodes_the_whole_table() -> None:
    frame = pl.DataFrame({str(column): [f"{column}-{row}" for row in range(5_000)] for column in range(40)})
    stored = table_of(frame).to_bytes()
    edits = [[row, column, f"{column}-4321"] for row in (0, 4321) for column in range(40)]

    changes, peak = with_peak_memory(lambda: read_changes(FrameTable.from_bytes(stored, "tables/x"), {"edited": edits}))

    assert changes.to_json()["edited"] == edits[:40]
    assert peak < 2 * len(stored)
