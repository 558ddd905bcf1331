// Date and time fields. People type in the browser's time zone, and the form sends UTC.
//
// When clocks change, people choose which of two moments a time means. Times that the clocks skip are invalid.

import { localClock, offsetInText, offsetsAt } from "./clocks.js";

const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

class MomentField {
  constructor(field) {
    this.input = field.querySelector('input[type="datetime-local"]');
    this.sent = document.createElement("input");
    this.sent.type = "hidden";
    this.sent.name = this.input.name;
    // An ambiguous time comes back in a separate input, because this one can't hold its time zone.
    this.sent.value = this.input.value || (field.querySelector('input[name$=".exact"]')?.value ?? "");
    this.input.removeAttribute("name");
    this.input.after(this.sent);
    this.note = made("div", "clock-change");
    this.note.setAttribute("aria-live", "polite");
    field.append(this.note);
    field.querySelector("[data-zone]").textContent = ZONE;
    this.input.addEventListener("input", () => this.onInput());
    // A restored draft sets this value.
    this.sent.addEventListener("change", () => this.show());
    this.show();
  }

  get wall() { return this.input.value ? Date.parse(`${this.input.value}Z`) : NaN; }
  get offsets() { return Number.isNaN(this.wall) ? [] : offsetsAt(this.wall, localClock); }

  // Shows the sent value: a moment in UTC, or an ambiguous or skipped time with its time zone.
  show() {
    const [text, zone] = this.sent.value.split(" ");
    const moment = Date.parse(text.endsWith("Z") ? text : `${text}Z`);
    const offset = zone || Number.isNaN(moment) ? null : localClock(moment);
    this.input.value = Number.isNaN(moment) ? "" : inputText(moment + (offset ?? 0));
    // The first and last moments that an answer can have don't fit into this input in every time zone.
    if (text && !this.input.value) this.input.required = false;
    this.remember(offset);
    this.explain(offset);
  }

  onInput() {
    const { offsets } = this;
    const isSameChange = this.last?.day === this.input.value.slice(0, 10) && offsets.includes(this.last.offset);
    // After a small correction within the repeated hour, the earlier choice still applies.
    const offset = offsets.length === 1 ? offsets[0] : isSameChange ? this.last.offset : null;
    this.input.removeAttribute("aria-invalid");
    this.send(offset);
    this.explain(offset);
  }

  send(offset) {
    if (offset !== null) this.sent.value = new Date(this.wall - offset).toISOString();
    else this.sent.value = this.input.value && `${this.input.value} ${ZONE}`;
  }

  remember(offset) {
    if (this.offsets.length > 1) this.last = { day: this.input.value.slice(0, 10), offset };
  }

  explain(chosen) {
    const { offsets } = this;
    const time = this.input.value.slice(11);
    const isSkipped = Boolean(this.input.value) && !offsets.length;
    const reason = isSkipped ? `${time} doesn’t exist on this day in ${ZONE}, because the clocks go forward. Choose another time.` : "";
    this.input.setCustomValidity(reason);
    if (isSkipped) this.input.setAttribute("aria-invalid", "true");
    this.note.replaceChildren();
    if (isSkipped) this.note.append(made("p", "field-error", reason));
    if (offsets.length > 1) this.note.append(this.choice(time, offsets, chosen));
  }

  choice(time, offsets, chosen) {
    const group = made("fieldset", "options");
    const row = made("div", "option-row");
    group.append(made("legend", "", `The clocks go back on this day, so ${time} occurs twice. Which one do you mean?`), row);
    offsets.forEach((offset, number) => {
      const radio = document.createElement("input");
      radio.type = "radio";
      radio.name = `clock.${this.input.id}`;
      radio.required = true;
      radio.checked = offset === chosen;
      radio.addEventListener("change", () => {
        this.remember(offset);
        this.send(offset);
      });
      const option = made("label", "option");
      option.append(radio, " ", made("span", "", `${number ? "After" : "Before"} the change (UTC${offsetInText(offset)})`));
      row.append(option);
    });
    return group;
  }
}

// Formats a wall time for the input, without empty seconds. Returns "" outside the years 1 to 9999.
function inputText(wall) {
  const text = new Date(wall).toISOString();
  return /^(?!0000)[0-9]{4}-/.test(text) ? text.replace(/Z$/, "").replace(/(:00)?\.000$/, "") : "";
}

function made(tag, name, text = "") {
  const element = document.createElement(tag);
  element.className = name;
  element.textContent = text;
  return element;
}

function prepareMoments() {
  for (const field of document.querySelectorAll("[data-datetime]:not(.is-local)")) {
    field.classList.add("is-local");
    new MomentField(field);
  }
}

// The choice between two moments is part of what the field sends. The app rejects unknown fields.
document.addEventListener("formdata", ({ formData }) => {
  for (const name of Array.from(formData.keys())) if (name.startsWith("clock.")) formData.delete(name);
});

prepareMoments();
// New rows and other items of a review bring new fields.
new MutationObserver(prepareMoments).observe(document.querySelector("main"), { childList: true, subtree: true });
