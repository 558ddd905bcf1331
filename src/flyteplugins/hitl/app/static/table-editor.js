// The input for one cell. Its type depends on the column.

import { HINTS, read, show } from "./table-cells.js";

const DAY = /^[0-9]{4}-[0-9]{2}-[0-9]{2}$/;
const LOCAL_MOMENT = /^[0-9]{4}-[0-9]{2}-[0-9]{2} [0-9]{2}:[0-9]{2}(:[0-9]{2}(\.[0-9]{1,3})?)?$/;
const SEARCH_PAUSE_MS = 1000;

export class CellEditor {
  // `content` is the cell's text, or "" if typing replaces it. `isTyping` is true if a typed key follows.
  constructor(column, content, { label, describedBy, isTyping }) {
    this.column = column;
    this.content = content;
    this.typed = { text: "", at: 0 };
    this.field = this.made(isTyping);
    this.field.classList.add("table-field");
    this.field.setAttribute("aria-label", label);
    this.field.setAttribute("aria-describedby", describedBy);
    this.field.autocomplete = "off";
    this.field.spellcheck = false;
  }

  get isChoice() { return this.field instanceof HTMLSelectElement; }

  get text() {
    // The browser doesn't reveal a partial date. This text marks the cell as invalid, so nobody sends the old value.
    if (this.field.validity.badInput) return "(incomplete)";
    if (this.field.type === "datetime-local") return this.field.value.replace("T", " ");
    const isUnchanged = this.field.value === this.content.replace(/\r\n?/g, "\n"); // A text area only has "\n".
    return isUnchanged ? this.content : this.field.value;
  }

  // Why the column doesn't accept the typed text, or "".
  get fault() {
    if (this.field.validity.badInput) return "The date or time is incomplete, or doesn’t exist.";
    const found = read(this.column, this.text);
    return this.text !== this.content && "reason" in found ? found.reason : "";
  }

  made(isTyping) {
    if (this.column.kind === "bool") return this.selection(["true", "false"]);
    if (this.column.kind === "choice") return this.selection(this.column.choices);
    if (this.column.kind === "str") return this.textArea();
    return this.input(isTyping);
  }

  selection(choices) {
    const field = document.createElement("select");
    const isKnown = choices.includes(this.content);
    if (this.column.nullable || this.content === "") field.append(new Option("(empty)", ""));
    if (!isKnown && this.content !== "") field.append(new Option(this.content, this.content));
    for (const choice of choices) field.append(new Option(withVisibleEnds(choice), choice));
    field.value = this.content;
    return field;
  }

  textArea() {
    const field = document.createElement("textarea");
    field.rows = Math.min(6, this.content.split("\n").length);
    field.value = this.content;
    return field;
  }

  input(isTyping) {
    const field = document.createElement("input");
    field.type = isTyping ? "text" : this.typeOfInput();
    if (this.column.kind === "float") field.inputMode = "decimal";
    if (this.column.kind === "int" && this.column.least === "0") field.inputMode = "numeric";
    if (field.type === "datetime-local") field.step = "any";
    field.placeholder = field.type === "text" ? HINTS[this.column.kind] : "";
    field.value = field.type === "datetime-local" ? this.content.replace(" ", "T") : this.content;
    return field;
  }

  // An input with a calendar, unless it can't hold the cell's text.
  typeOfInput() {
    const { kind, zone } = this.column;
    const fits = (pattern) => this.content === "" || pattern.test(this.content);
    if (kind === "date" && fits(DAY)) return "date";
    return kind === "datetime" && !zone && fits(LOCAL_MOMENT) ? "datetime-local" : "text";
  }

  // Puts the cursor at the end, or selects the choice that starts with the typed key.
  begin(key) {
    this.field.focus({ preventScroll: true });
    if (this.isChoice) {
      this.search(key);
    } else if (!this.field.type.startsWith("date")) {
      this.field.setSelectionRange(this.content.length, this.content.length);
    }
  }

  // Selects the choice that starts with the recent keys, and returns whether it used the key.
  // The browser's own search would miss the key that opened the list.
  search(key) {
    const text = (Date.now() - this.typed.at < SEARCH_PAUSE_MS ? this.typed.text : "") + key;
    if (!this.isChoice || [...key].length !== 1 || text === " ") return false;
    this.typed = { text, at: Date.now() };
    const options = [...this.field.options];
    const exact = String(read(this.column, text).value ?? text); // Such as "false" for "no".
    // Ignore accents, unless the typed text has some and a choice matches them.
    const lower = (each) => each.toLowerCase();
    const hasAccents = withoutAccents(text) !== lower(text);
    const plain = hasAccents && options.some((option) => lower(option.text).startsWith(lower(text))) ? lower : withoutAccents;
    const startsWith = (start) => (option) => plain(option.text).startsWith(plain(start));
    const next = [...options.slice(this.field.selectedIndex + 1), ...options];
    const found = options.find((option) => option.value === exact)
      ?? options.find((option) => plain(option.text) === plain(text))
      ?? (text === key ? undefined : options.find(startsWith(text)))
      // Repeating a letter goes through the choices that start with it.
      ?? (text.replaceAll(key, "") ? undefined : next.find(startsWith(key)));
    if (found) this.field.value = found.value;
    return true;
  }

  // Inserts a line break. Enter alone finishes the cell.
  breakLine() {
    if (this.column.kind !== "str") return;
    this.field.setRangeText("\n", this.field.selectionStart, this.field.selectionEnd, "end");
    this.field.rows = Math.min(6, this.field.value.split("\n").length);
  }
}

const withoutAccents = (text) => text.normalize("NFD").replace(/\p{M}/gu, "").toLowerCase();

// Lists don't show spaces at the ends, but choices may only differ in those.
const withVisibleEnds = (text) => text.trim().padStart(text.trimEnd().length, "␣").padEnd(text.length, "␣");

export const describe = (column) => {
  // The bounds of 64-bit numbers don't help anyone.
  const bounds = column.kind === "int" && column.greatest?.length <= 10 ? ` from ${column.least} to ${column.greatest}` : "";
  const zone = column.zone ? `, in the time zone ${column.zone}` : "";
  return `${HINTS[column.kind]}${bounds}${zone}${column.kind === "other" || column.nullable ? "" : ", never empty"}`;
};

export const shownBefore = (column, value) => show(column, value) || "empty";
