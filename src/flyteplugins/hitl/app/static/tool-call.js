// The form of a tool call: its button says whether the arguments were edited, and wrapped lines are marked.
"use strict";

function labelRunButton(form) {
  const typed = () => JSON.stringify(Array.from(new FormData(form)).filter(([name]) => name.startsWith("value.arguments.")));
  const button = () => document.getElementById("run");
  // A form that the app returned with an error may already contain edits.
  const proposed = button().textContent === "Run" ? typed() : null;
  onChange(form, () => { button().textContent = typed() === proposed ? "Run" : "Run with changes"; });
}

// CSS can't style the lines of a text area, so the marks belong to a hidden copy of its text.
function markWrappedLines() {
  for (const copy of document.querySelectorAll(".argument-copy")) {
    const text = `${copy.previousElementSibling.value}\n`;
    if (copy.textContent !== text) showAsLines(copy, text);
  }
}

function onChange(form, update) {
  // Drafts are restored before the page has loaded, and discarded with a click. Rows replace all fields.
  for (const event of ["input", "change", "click", "load"]) addEventListener(event, update);
  new MutationObserver(update).observe(form, { childList: true });
}

labelRunButton(document.querySelector("form.answer"));
onChange(document.querySelector("form.answer"), markWrappedLines);
markWrappedLines();
