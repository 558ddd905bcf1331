// The parts of a review around its items: progress, save status, and dialogs.
"use strict";

function showCount(decided, count, allowPartial) {
  document.querySelector(".review-progress").value = decided;
  document.getElementById("review-decided").textContent = decided.toLocaleString("en");
  document.getElementById("review-send-count").textContent = `${decided.toLocaleString("en")} of ${count.toLocaleString("en")}`;
  const left = count - decided;
  const isShort = left > 0 && !allowPartial;
  document.getElementById("review-send").disabled = isShort;
  const reason = document.getElementById("review-cannot");
  reason.hidden = !isShort;
  reason.textContent = isShort ? undecidedText(left, count) : "";
}

function showSaved(pending, isAway, isClosed, reason) {
  const saved = document.getElementById("review-saved");
  saved.dataset.state = isAway || isClosed ? "away" : pending ? "sending" : "kept";
  if (isClosed) saved.textContent = `${pending.toLocaleString("en")} not saved`;
  else if (reason) saved.textContent = `${pending.toLocaleString("en")} not saved yet. ${reason}`;
  else if (isAway) saved.textContent = `Offline: ${pending.toLocaleString("en")} on this device`;
  else saved.textContent = pending ? "Saving…" : "All saved";
}

// Why a review can't be submitted yet.
function undecidedText(left, count) {
  return `${left.toLocaleString("en")} of ${count.toLocaleString("en")} ${count === 1 ? "item" : "items"} ${left === 1 ? "is" : "are"} undecided. Decide on every item first.`;
}

// Announces a change to screen readers.
function announce(text) {
  document.getElementById("review-said").textContent = text;
}

function askFirst(question, yes) {
  const dialog = document.getElementById("review-dialog");
  if (dialog.open) return Promise.resolve(false);
  document.getElementById("review-question").textContent = question;
  document.getElementById("review-yes").textContent = yes;
  dialog.returnValue = "";
  // Someone who hasn't noticed the dialog and keeps typing must not confirm it with the next space.
  let isTyping = false;
  dialog.onkeydown = dialog.onkeyup = (event) => {
    if (event.key === " " && isTyping) event.preventDefault();
    else if (event.type === "keydown") isTyping = event.key !== " " && event.key.length === 1;
  };
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"), { once: true });
  });
}

function showKeys() {
  const dialog = document.getElementById("review-keys");
  if (!dialog.open) dialog.showModal();
}
