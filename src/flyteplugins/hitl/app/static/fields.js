// Adds a search box to long lists of choices, and checks fields that the browser skips.
"use strict";

const ONE_LINE_NOTICE = "Nothing was pasted, because this field takes only one line. Remove the line breaks and try again.";

function searchLongLists(form) {
  for (const field of form.querySelectorAll("[data-searchable]")) {
    const select = field.querySelector("select");
    const choices = select ? Array.from(select.options) : Array.from(field.querySelectorAll(".option"));
    const search = document.createElement("input");
    search.type = "search";
    search.className = "search";
    search.placeholder = "Search…";
    search.autocomplete = "off";
    search.setAttribute("aria-label", `Search in ${field.dataset.searchable}`);
    search.addEventListener("input", () => {
      const found = new Set(matching(choices, search.value));
      for (const choice of choices) choice.hidden = !found.has(choice) && !isChosen(choice);
    });
    search.addEventListener("keydown", (event) => {
      if (event.key !== "Enter") return;
      // Enter selects the first match instead of sending the form.
      event.preventDefault();
      const [first] = search.value ? matching(choices, search.value) : [];
      if (first && !isChosen(first)) choose(first);
    });
    (select || field.querySelector(".option-list")).before(search);
  }
}

// Exact matches come first. Spaces at the ends only count if something matches them.
function matching(choices, typed) {
  const wanted = typed.toLowerCase();
  const found = choices.filter((choice) => wordsOf(choice).toLowerCase().includes(wanted));
  if (!found.length && wanted !== wanted.trim()) return matching(choices, typed.trim());
  const isExact = (choice) => wordsOf(choice) === typed;
  return [...found.filter(isExact), ...found.filter((choice) => !isExact(choice))];
}

// The page shows spaces at the ends as “␣”.
function wordsOf(choice) {
  return (choice.querySelector("span") || choice).textContent.replaceAll("␣", " ");
}

function isChosen(choice) {
  return choice instanceof HTMLOptionElement ? choice.selected : choice.querySelector("input").checked;
}

function choose(choice) {
  if (!(choice instanceof HTMLOptionElement)) return choice.querySelector("input").click();
  choice.selected = true;
  return choice.parentElement.dispatchEvent(new Event("change", { bubbles: true }));
}

// Forms with variants have `novalidate`, because hidden variants would fail. But a mistyped date or number would be
// sent as an empty field, so check the visible ones here.
document.addEventListener("submit", (event) => {
  if (!event.target.noValidate || event.submitter?.formNoValidate) return;
  const isWrong = (input) => (input.closest(".is-local") ? !input.checkValidity() : input.validity.badInput);
  const wrong = Array.from(event.target.querySelectorAll("input")).find((input) => input.offsetParent && isWrong(input));
  if (!wrong) return;
  event.preventDefault();
  event.stopImmediatePropagation();
  wrong.reportValidity();
}, true);

// Browsers silently replace line breaks with spaces, except at the end.
document.addEventListener("paste", (event) => {
  if (event.target.type !== "password") return;
  if (/[\r\n][^\r\n]/.test(event.clipboardData.getData("text/plain"))) {
    event.preventDefault();
    showNotice(ONE_LINE_NOTICE, null, "error");
  } else if (document.getElementById("live").textContent === ONE_LINE_NOTICE) hideNotice();
});

const answerForm = document.querySelector("form.answer[data-question]");
if (answerForm) searchLongLists(answerForm);
