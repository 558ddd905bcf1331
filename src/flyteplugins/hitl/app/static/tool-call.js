// The form of a tool call: its button says whether the arguments were edited, and wrapped lines are marked.
"use strict";

function watchArguments(form) {
  const typed = () => JSON.stringify(Array.from(new FormData(form)).filter(([name]) => name.startsWith("value.arguments.")));
  const button = () => document.getElementById("run");
  // A form that the app returned with an error may already contain edits.
  const proposed = button().textContent === "Run" ? typed() : null;
  const update = () => {
    button().textContent = typed() === proposed ? "Run" : "Run with changes";
    // CSS can't style the lines of a text area, so the marks belong to a hidden copy of its text.
    for (const copy of form.querySelectorAll(".argument-copy")) showAsLines(copy, `${copy.previousElementSibling.value}\n`);
  };
  // Drafts are restored before the page has loaded, and discarded with a click. Rows replace all fields.
  for (const event of ["input", "change", "click", "load"]) addEventListener(event, update);
  new MutationObserver(update).observe(form, { childList: true });
  update();
}

watchArguments(document.querySelector("form.answer"));
