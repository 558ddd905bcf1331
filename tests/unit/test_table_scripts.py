"""The scripts of the table editor parse cells as the app does, and paste what they copy."""

from __future__ import annotations

from collections.abc import Iterator
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from playwright.sync_api import Page

from flyteplugins.hitl._forms.frames import FrameTable, read_changes, table_of
from flyteplugins.hitl.app.rendering import STATIC_VERSION
from tests.support.browser import running_browser, watched_page
from tests.support.sites import local_app
from tests.unit.frames import pandas_frames, polars_frames, sent_changes

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def scripts() -> Iterator[Page]:
    """A page that can import the modules of the table editor."""
    with (
        TemporaryDirectory() as folder,
        local_app(folder) as app,
        running_browser() as browser,
        watched_page(browser, app.endpoint) as watched,
    ):
        watched.page.goto(app.endpoint)
        yield watched.page


@settings(max_examples=50, deadline=None)
@given(st.data(), st.sampled_from([pandas_frames(), polars_frames()]))
def test_the_page_and_the_app_parse_cells_alike(
    scripts: Page, data: st.DataObject, frames: st.SearchStrategy[Any]
) -> None:
    table = table_of(data.draw(frames))
    changes = data.draw(sent_changes(table))
    changes["edited"] = [edit for edit in changes["edited"] if edit[0] not in changes["removed"]]

    made = scripts.evaluate(TYPED, [table.to_bytes().decode(), with_digits(changes), STATIC_VERSION])

    assert made["again"] == []
    assert made["reasons"] == []
    assert read_changes(table, made["changes"]) == read_changes(table, as_typed(table, changes))
    assert made["restored"] == made["changes"]


def with_digits(content: Any) -> Any:
    """Converts large integers to strings, because JavaScript can't represent them."""
    if isinstance(content, dict):
        return {name: with_digits(each) for name, each in content.items()}
    if isinstance(content, list | tuple):
        return [with_digits(each) for each in content]
    is_large = isinstance(content, int) and abs(content) > 2**53 - 1
    return str(content) if is_large else content


def as_typed(table: FrameTable, changes: dict[str, Any]) -> dict[str, Any]:
    """Returns the changes as the page sends them. It has no negative zero, and turns empty text into `None`."""

    def told(column: int, content: Any, before: object = None) -> object:
        kind = table.columns[column].kind
        if kind == "str" and content in ("", None):
            return "" if before == "" else None
        if kind == "float" and content is not None and float(content) == 0:
            return before if before == 0 else 0.0
        return content

    edited = [
        [row, column, told(column, content, table.cells[column][row])] for row, column, content in changes["edited"]
    ]
    added = [[told(column, content) for column, content in enumerate(row)] for row in changes["added"]]
    return {**changes, "edited": edited, "added": added}


TYPED = """async ([text, changes, version]) => {
  const { TableModel } = await import(`/static/${version}/table-model.js`);
  const { isEditable, isSame, read, show } = await import(`/static/${version}/table-cells.js`);
  const model = new TableModel(JSON.parse(text));
  const typed = (content) => (content === null ? "" : String(content));
  const again = [];
  model.columns.forEach((column, number) => model.cells[number].forEach((value) => {
    if (!isEditable(column) || value === null || value === "inf" || value === "-inf") return;
    const cell = read(column, show(column, value));
    if (!("value" in cell && isSame(column, cell.value, value))) again.push([column, value, cell]);
  }));
  for (const [row, column, content] of changes.edited) model.type(row, column, typed(content));
  for (const cells of changes.added) {
    const row = model.addRow();
    cells.forEach((content, column) => model.type(row, column, typed(content)));
  }
  model.removeRows(changes.removed);
  const restored = new TableModel(JSON.parse(text));
  restored.restore(JSON.parse(JSON.stringify(model.changes())));
  return {
    again,
    reasons: model.faults().map(({ row, column }) => [model.columns[column], model.cell(row, column)]),
    changes: model.changes(),
    restored: restored.changes(),
  };
}"""

TYPED_CELLS = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\r"), max_size=4) | st.sampled_from(
    ['"', "\t", "\n", '""', '"a"', '"\t', 'a"b', ""]
)


@settings(max_examples=50, deadline=None)
@given(
    st.integers(1, 3).flatmap(lambda width: st.lists(st.lists(TYPED_CELLS, min_size=width, max_size=width), min_size=1))
)
def test_copied_cells_can_be_pasted(scripts: Page, rows: list[list[str]]) -> None:
    script = """async ([rows, version]) => {
      const { fromText, toText } = await import(`/static/${version}/table-clipboard.js`);
      return fromText(toText(rows));
    }"""

    assert scripts.evaluate(script, [rows, STATIC_VERSION]) == rows
