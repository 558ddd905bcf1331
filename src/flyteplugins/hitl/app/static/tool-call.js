// Makes the button of a tool call say whether its arguments were edited.
"use strict";

function labelRunButton(form) {
  const typed = () => JSON.stringify(Array.from(new FormData(form)).filter(([name]) => name.startsWith("value.arguments.")));
  const button = () => document.getElementById("run");
  // A form that the app returned with an error may already contain edits.
  const proposed = button().textContent === "Run" ? typed() : null;
  const update = () => { button().textContent = typed() === proposed ? "Run" : "Run with changes"; };
  // Drafts are restored before the page has loaded, and discarded with a click. Rows replace all fields.
  for (const event of ["input", "change", "click", "load"]) addEventListener(event, update);
  new MutationObserver(update).observe(form, { childList: true });
}

labelRunButton(document.querySelector("form.answer"));
