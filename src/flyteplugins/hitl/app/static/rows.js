// Adds, removes and moves rows without a page load. It gets the changed form from the app and replaces the old one,
// including anything typed or clicked in the meantime.
"use strict";

const QUICK_MS = 1000; // If a new row takes longer, people may have given up on it before they sent the answer.

function changeRowsInPlace(form) {
  const changes = { isUnderWay: false, typed: 0, pressed: [], send: null, sentAt: 0 };
  form.addEventListener("input", () => {
    changes.typed += 1;
    cancelSending(changes);
  });
  form.addEventListener("click", (event) => {
    const button = event.target.closest('button[name="action"]');
    if (!button) return;
    event.preventDefault();
    if (event.isTrusted) cancelSending(changes);
    if (changes.isUnderWay) changes.pressed.push(button);
    else if (form.getAttribute("aria-busy") !== "true") changeRows(form, button, changes);
  });
  form.addEventListener("submit", (event) => {
    if (!changes.isUnderWay) return;
    event.preventDefault();
    event.stopImmediatePropagation();
    changes.send = () => form.requestSubmit(event.submitter && sameButton(form, event.submitter));
    changes.sentAt = Date.now();
    showNotice("Sending your answer…");
  }, true);
}

// An answer that waits for the rows only counts if it's still what its sender saw.
function cancelSending(changes) {
  if (!changes.send) return;
  changes.send = null;
  showNotice(FORM_CHANGED, null, "error");
}

async function changeRows(form, button, changes) {
  changes.isUnderWay = true;
  form.setAttribute("aria-busy", "true");
  try {
    putInPlace(form, await formAfter(form, button, changes), button);
    const hasNewFields = !/^(remove|up|down):/.test(button.value);
    if (hasNewFields && Date.now() - changes.sentAt > QUICK_MS) cancelSending(changes);
  } catch {
    changes.pressed.length = 0;
    const unsent = changes.send ? "Your answer wasn’t sent. " : "";
    changes.send = null;
    showNotice(`${unsent}The app can’t be reached. What you typed is still here. Try again.`, null, unsent ? "error" : "info");
  } finally {
    changes.isUnderWay = false;
    form.removeAttribute("aria-busy");
  }
  pressNext(form, changes);
}

// If someone types while the app replies, the reply is outdated, so ask again.
async function formAfter(form, button, changes) {
  let typed, fresh;
  do {
    typed = changes.typed;
    fresh = await formWith(form, new FormData(form, button), button.formAction);
  } while (changes.typed !== typed);
  return fresh;
}

// Gets the form with these entries from the app.
async function formWith(form, entries, address) {
  await connection.check();
  // Files are uploaded separately.
  const body = new URLSearchParams(entries);
  const response = await fetch(address, { method: "POST", body, headers: { Accept: "text/html" } });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const fresh = page.querySelector("form.answer");
  if (!response.ok || !fresh) throw new Error(String(response.status));
  resolveAddresses(fresh, response.url);
  return fresh;
}

// Addresses in the reply are relative to its own address, not to that of this page.
function resolveAddresses(fresh, page) {
  for (const name of ["formaction", "href", "src"]) {
    for (const element of fresh.querySelectorAll(`[${name}]`)) {
      const address = element.getAttribute(name);
      if (!address.startsWith("#")) element.setAttribute(name, new URL(address, page).href);
    }
  }
}

function putInPlace(form, fresh, button) {
  const before = new Set(rowIds(form));
  const place = placeOfReader(form);
  replaceFields(form, fresh);
  if (!goBackTo(place)) focusAfter(form, button, before);
  form.dispatchEvent(new Event("change", { bubbles: true }));
}

function replaceFields(form, fresh) {
  const secrets = typedSecrets(form);
  form.noValidate = fresh.noValidate; // A new row may have hidden fields that are required.
  form.replaceChildren(...fresh.childNodes);
  fillSecrets(form, secrets);
  searchLongLists(form);
}

function rowIds(form) {
  return Array.from(form.querySelectorAll(".row[id]"), (row) => row.id);
}

// The app never returns secrets, so keep those that were typed.
function typedSecrets(form) {
  return new Map(Array.from(form.querySelectorAll('input[type="password"]'), (field) => [field.name, field.value]));
}

function fillSecrets(form, secrets) {
  for (const field of form.querySelectorAll('input[type="password"]')) field.value = secrets.get(field.name) || "";
}

// The focused field and its selection. Rows keep their ids when they move.
function placeOfReader(form) {
  const field = document.activeElement;
  if (!field.id || !form.contains(field) || !field.matches("input, select, textarea")) return null;
  return { id: field.id, start: field.selectionStart, end: field.selectionEnd };
}

function goBackTo(place) {
  const field = place && document.getElementById(place.id);
  if (!field) return false;
  field.focus();
  if (typeof place.start === "number") field.setSelectionRange(place.start, place.end);
  return true;
}

// Focuses the first field of a new row, or else the same button, or else the list.
function focusAfter(form, button, before) {
  const added = rowIds(form).find((id) => !before.has(id));
  const inRow = added && document.getElementById(added).querySelector("input:not([type=hidden]), select, textarea");
  const inList = document.getElementById(button.value.split(":")[1]);
  const first = inList && inList.querySelector("input:not([type=hidden]), select, textarea, button");
  const target = inRow || sameButton(form, button) || first || inList;
  if (target) target.focus();
}

function sameButton(form, button) {
  const isSame = (each) => each.name === button.name && each.value === button.value && !each.disabled;
  return Array.from(form.querySelectorAll("button[type=submit]")).find(isSame);
}

// Repeats clicks from while the app replied. Ignores those on rows that no longer exist.
function pressNext(form, changes) {
  while (changes.pressed.length && !changes.isUnderWay) {
    sameButton(form, changes.pressed.shift())?.click();
  }
  const { send, isUnderWay } = changes;
  if (!send || isUnderWay) return;
  changes.send = null;
  hideNotice();
  send();
}

const formWithRows = document.querySelector("form.answer[data-question]");
if (formWithRows) changeRowsInPlace(formWithRows);
