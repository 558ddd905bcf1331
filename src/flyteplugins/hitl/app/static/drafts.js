// Saves what people type in this tab until the app has the answer, so that it survives a reload, the Back button and an
// app that is down. Never saves secrets.
"use strict";

const SAVE_AFTER_MS = 300;

class Draft {
  constructor(form) {
    this.form = form;
    this.name = `hitl ${form.dataset.question} draft`;
    this.blank = this.entries;
    // Entries that the app returned with an error are newer than the draft, unless the page is shown again.
    if ("typed" in form.dataset && !IS_REVISIT) this.save();
    else this.restore();
    for (const event of ["input", "change"]) {
      form.addEventListener(event, () => {
        clearTimeout(this.timer);
        this.timer = setTimeout(() => this.save(), SAVE_AFTER_MS);
      });
    }
    addEventListener("pagehide", () => this.save());
  }

  // The fields to save. Tables save their own changes.
  get fields() {
    const isKept = ({ name, type }) => /^(value(\..*)?|comment|idempotency_key)$/.test(name) && !["password", "file", "submit"].includes(type);
    return Array.from(this.form.elements).filter((field) => isKept(field) && !field.closest(".table-editor"));
  }

  get entries() {
    const names = new Set(this.fields.map((field) => field.name));
    return Array.from(new FormData(this.form)).filter(([name]) => names.has(name));
  }

  save() {
    const { entries } = this;
    const isChanged = JSON.stringify(entries) !== JSON.stringify(this.blank);
    if (this.isRestoring && !isChanged) return;
    try {
      if (isChanged || "typed" in this.form.dataset) sessionStorage.setItem(this.name, JSON.stringify(entries));
      else sessionStorage.removeItem(this.name);
    } catch {
      // Storage is full or turned off, so there is no draft.
    }
  }

  async restore() {
    let kept;
    try {
      kept = JSON.parse(sessionStorage.getItem(this.name));
    } catch {
      return;
    }
    const withoutKey = (entries) => JSON.stringify(entries.filter(([name]) => name !== "idempotency_key"));
    if (!kept || ("typed" in this.form.dataset && withoutKey(kept) === withoutKey(this.blank))) return;
    await this.apply(kept);
  }

  async apply(kept) {
    // If the app can't add the draft's rows right now, the next visit tries again.
    this.isRestoring = true;
    if (!(this.fill(kept) || await this.fillByApp(kept))) {
      showNotice("Your draft couldn’t be restored.", makeButton("Try again", () => {
        hideNotice();
        this.apply(kept);
      }));
      return;
    }
    this.isRestoring = false;
    this.notice = document.createElement("p");
    this.notice.className = "notice notice-info";
    this.notice.setAttribute("role", "status");
    const secrets = this.form.querySelector('input[type="password"]') ? "Enter any secrets again. " : "";
    this.notice.append(`Your draft was restored. ${secrets}`, makeButton("Discard it", () => this.discard()));
    this.form.before(this.notice);
  }

  // Fills in the existing fields. Returns false if the draft has other rows or files.
  fill(entries) {
    const texts = new Map();
    for (const [name, text] of entries) texts.set(name, [...(texts.get(name) ?? []), text]);
    const { fields } = this;
    const names = new Set(fields.map((field) => field.name));
    if ([...texts.keys()].some((name) => !names.has(name))) return false;
    const isFixed = (field) => field.type === "hidden" && field.name !== "idempotency_key" && !field.closest("[data-datetime]");
    const fixed = fields.filter(isFixed).map((field) => [field.name, field.value]);
    const fixedNames = new Set(fixed.map(([name]) => name));
    if (JSON.stringify(fixed) !== JSON.stringify(entries.filter(([name]) => fixedNames.has(name)))) return false;
    for (const field of fields.filter((each) => !isFixed(each))) fillField(field, texts.get(field.name) ?? []);
    return true;
  }

  async fillByApp(entries) {
    const before = JSON.stringify(this.entries);
    const sent = new FormData(this.form);
    for (const { name } of this.fields) sent.delete(name);
    for (const [name, text] of entries) sent.append(name, text);
    try {
      const filled = await formWith(this.form, sent, this.form.dataset.edit);
      if (JSON.stringify(this.entries) !== before) return false; // The reader has typed in the meantime.
      replaceFields(this.form, filled);
      return true;
    } catch {
      return false;
    }
  }

  discard() {
    if (!this.fill(this.blank)) {
      // The page has other rows or files than before, so load it again.
      connection.check().then(() => {
        this.blank = this.entries;
        delete this.form.dataset.typed;
        this.save();
        location.reload();
      }, () => {});
      return;
    }
    this.save();
    this.notice.remove();
    this.fields.find((field) => field.type !== "hidden")?.focus();
  }
}

function fillField(field, texts) {
  if (field.type === "radio" || field.type === "checkbox") field.checked = texts.includes(field.value);
  else if (texts.length) field.value = texts[0];
  if (field.name === "comment") field.closest("details").open = field.value !== "";
  // Date fields show the value of a hidden input.
  if (field.type === "hidden") field.dispatchEvent(new Event("change"));
}

const formWithDraft = document.querySelector("form.answer[data-question]");
if (formWithDraft) new Draft(formWithDraft);
