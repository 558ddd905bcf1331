// The table editor. Loads the table, and puts the changes into a field of the form.

import { isEditable } from "./table-cells.js";
import { describe, shownBefore } from "./table-editor.js";
import { Grid, made } from "./table-grid.js";
import { GridInput } from "./table-input.js";
import { TableModel } from "./table-model.js";

const SAVE_AFTER_MS = 150;

class TableEditor {
  constructor(root) {
    this.root = root;
    this.field = root.querySelector("input[type=hidden]");
    this.message = root.querySelector(".table-message");
    this.key = `hitl ${this.field.form.dataset.question} table ${this.field.name}`;
    // An empty field tells the app that the table wasn't loaded.
    this.field.value = "";
    document.addEventListener("submit", (event) => this.onSubmit(event), true);
    addEventListener("pagehide", () => this.save());
    this.load();
  }

  async load(isRetry = false) {
    this.showMessage("Loading the table…");
    try {
      if (isRetry) await connection?.check(); // By now, another program may have the port.
      const address = new URL(this.root.dataset.source, location.href);
      const response = await (IS_LOCAL && connection ? connection.fetch(address) : fetch(address));
      if (!response.ok) throw new Error(String(response.status));
      this.model = new TableModel(await response.json());
    } catch {
      this.showMessage("The table couldn’t be loaded.");
      this.message.append(" ", button("Try again", () => this.load(true)));
      return;
    }
    this.showMessage("");
    this.restore();
    this.build();
    this.model.onChange = () => {
      this.changed();
      this.field.dispatchEvent(new Event("input", { bubbles: true }));
    };
    this.changed();
  }

  // Changes that came back with the page are newer than the saved ones, unless the page is shown again.
  restore() {
    const sent = this.root.dataset.changes;
    try {
      const kept = (sent && !IS_REVISIT ? sent : sessionStorage.getItem(this.key)) || sent;
      const errors = (kept === sent && this.root.dataset.errors) || "{}";
      if (kept) this.model.restore(JSON.parse(kept), JSON.parse(errors));
    } catch {
      this.model.edits.clear();
      this.model.added = [];
      this.model.removed.clear();
    }
  }

  build() {
    const { model } = this;
    this.note = made("p", "table-note", { id: `${this.field.name}-note` });
    this.live = made("p", "sr-only", { role: "status" });
    this.grid = new Grid(model, { label: this.root.dataset.label || "Table", noteId: this.note.id, announce: (text) => this.announce(text) });
    new GridInput(this.grid);
    this.grid.onSelect = (fault) => this.describe(fault);
    this.tools = made("div", "table-tools", { role: "group", "aria-label": "Rows and changes" });
    this.addButton = button("Add row", () => this.addRow());
    this.removeButton = button("Remove row", () => this.removeOrRestore());
    this.removeButton.classList.add("table-remove");
    this.undoButton = button("Undo", () => model.undo());
    this.redoButton = button("Redo", () => model.redo());
    this.tools.append(this.addButton, this.removeButton, this.undoButton, this.redoButton, this.filterBox());
    this.status = made("span", "table-status", { role: "status" });
    this.undoAllButton = button("Undo all", () => model.undoAll());
    this.faultButton = button("Next problem", () => this.goToNextFault());
    const summary = made("div", "table-summary");
    summary.append(this.status, this.faultButton, this.undoAllButton);
    const parts = [this.tools, this.grid.scroller, this.note, summary, this.live];
    if (model.whyNoRows) parts.push(made("p", "hint", {}, model.whyNoRows));
    parts.push(made("p", "hint", {}, "Type to replace a cell. Press Enter or F2, or double-click, to edit it. Tab moves along the row and then out of the table."));
    this.root.append(...parts);
    this.grid.refresh();
  }

  filterBox() {
    const label = made("label", "table-filter");
    this.filter = made("input", "", { type: "checkbox" });
    this.filter.addEventListener("change", () => this.grid.filter(this.filter.checked));
    // Enter would send the form.
    this.filter.addEventListener("keydown", (event) => event.key === "Enter" && event.preventDefault());
    label.append(this.filter, " Changed rows only");
    return label;
  }

  addRow() {
    if (this.model.whyNoRows) return this.announce(this.model.whyNoRows);
    this.showAll();
    const row = this.model.addRow();
    const column = Math.max(0, this.model.columns.findIndex(isEditable));
    this.grid.goTo({ row, column });
  }

  removeOrRestore() {
    const rows = this.grid.selectedRows();
    if (rows.length && rows.every((row) => this.model.isRemoved(row))) this.model.together(() => this.model.restoreRows(rows));
    else this.model.together(() => this.model.removeRows(rows));
    this.grid.focus();
  }

  showAll() {
    this.filter.checked = false;
    if (this.grid.shown) this.grid.filter(false);
  }

  goToNextFault() {
    const faults = this.model.faults();
    if (!faults.length) return;
    const { index, column } = this.grid.active;
    const row = this.grid.rowAt(index);
    this.grid.goTo(faults.find((fault) => fault.row > row || (fault.row === row && fault.column > column)) ?? faults[0]);
    this.filter.checked = Boolean(this.grid.shown);
  }

  changed() {
    this.grid.refresh();
    const { cells, added, removed } = this.model.counts();
    const counted = [[cells, "cell", "changed"], [added, "row", "added"], [removed, "row", "removed"]];
    const summary = counted.filter(([count]) => count).map(([count, noun, what]) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"} ${what}`);
    const faults = this.model.faults().length;
    if (faults) summary.push(`${faults.toLocaleString("en")} ${faults === 1 ? "cell is" : "cells are"} invalid`);
    this.status.textContent = summary.join(", ") || "No changes.";
    this.status.classList.toggle("is-bad", faults > 0);
    this.faultButton.hidden = !faults;
    this.undoAllButton.hidden = !(cells || added || removed);
    enable(this.undoButton, this.model.past.length > 0);
    enable(this.redoButton, this.model.future.length > 0);
    enable(this.addButton, !this.model.whyNoRows);
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.save(), SAVE_AFTER_MS);
  }

  save() {
    clearTimeout(this.timer);
    if (!this.model) return;
    this.field.value = JSON.stringify(this.model.changes());
    try {
      sessionStorage.setItem(this.key, this.field.value);
    } catch {
      // Storage is full or turned off, so a reload loses the changes.
    }
  }

  onSubmit(event) {
    if (event.target !== this.field.form) return;
    if (!this.model) return this.refuse(event, "The table hasn’t loaded yet.");
    this.grid.finish({ focus: false });
    this.save();
    const faults = this.model.faults();
    if (!faults.length) return;
    this.refuse(event, `${faults.length === 1 ? "One cell is" : `${faults.length} cells are`} invalid.`);
    this.grid.goTo(faults[0]);
    this.filter.checked = Boolean(this.grid.shown);
  }

  refuse(event, reason) {
    event.preventDefault();
    event.stopImmediatePropagation();
    if (this.model) this.announce(reason);
    else this.showMessage(reason);
  }

  // Shows under the table what the active cell accepts, its old value, and its error.
  describe(fault) {
    const { model, grid } = this;
    const rows = grid.selectedRows();
    const isRestoring = rows.length > 0 && rows.every((row) => model.isRemoved(row));
    const noun = rows.length === 1 ? "row" : `${rows.length.toLocaleString("en")} rows`;
    this.removeButton.textContent = `${isRestoring ? "Restore" : "Remove"} ${rows.length ? noun : "row"}`;
    enable(this.removeButton, rows.length > 0);
    const row = grid.rowAt(grid.active.index);
    const column = model.columns[grid.active.column];
    this.note.replaceChildren();
    if (row === undefined || row >= model.rowCount) this.note.append(grid.shown ? "No row was changed." : "The table has no rows.");
    if (row === undefined || !column || row >= model.rowCount) return;
    const reason = fault ?? (grid.editor ? "" : model.cell(row, grid.active.column).reason);
    if (reason) this.note.append(made("strong", "table-reason", {}, reason), " ");
    this.note.append(`${column.name}: ${describe(column)}.`);
    if (model.isChanged(row, grid.active.column)) {
      this.note.append(` Before: ${clipped(shownBefore(column, model.before(row, grid.active.column)))}.`);
    }
    if (model.isRemoved(row)) this.note.append(" This row is removed.");
  }

  announce(text) { this.live.textContent = text; }

  showMessage(text) {
    this.message.hidden = !text;
    this.message.replaceChildren(text);
  }
}

function button(text, work) {
  const element = made("button", "table-button", { type: "button" }, text);
  element.addEventListener("click", () => {
    if (element.getAttribute("aria-disabled") !== "true") work();
  });
  return element;
}

// Not `disabled`, because the clicked button would lose the focus.
function enable(element, isEnabled) {
  element.setAttribute("aria-disabled", String(!isEnabled));
}

const clipped = (text) => (text.length > 80 ? `${text.slice(0, 80)}…` : text);

for (const root of document.querySelectorAll(".table-editor")) new TableEditor(root);
