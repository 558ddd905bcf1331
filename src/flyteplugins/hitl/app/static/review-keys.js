// Keyboard shortcuts of a review. They don't apply while someone types in a field.
"use strict";

function pressKey(review, event) {
  const target = event.target;
  if (document.querySelector("dialog[open]")) return;
  if (event.key === "Escape" && target !== document.body) {
    target.blur();
    return;
  }
  const action = actionOfKey(review, event, target);
  if (!action) return;
  event.preventDefault();
  action();
}

function actionOfKey(review, event, target) {
  const isWithControl = event.ctrlKey || event.metaKey;
  if (event.key === "Enter" && event.repeat) return null;
  if (event.key === "Enter" && isWithControl && !review.isChoice) return () => review.place.querySelector("form").requestSubmit();
  if (target.closest("input:not([type=checkbox], [type=radio]), textarea, select, [contenteditable]")) return null;
  if (isWithControl && event.key.toLowerCase() === "z") return () => review.undo();
  if (isWithControl || event.altKey) return null;
  if (event.key === "Enter") return target.closest("button, a, summary, input") ? null : () => review.submit();
  const key = event.key.length === 1 ? event.key.toLowerCase() : event.key;
  // Arrow keys switch between radio buttons.
  if (key.startsWith("Arrow") && target.closest("input")) return null;
  // Someone who starts to type without clicking into the field must not lose their last decision.
  if (key === "u" && !review.isChoice) return null;
  const choice = choiceOfKey(review, key);
  // A key that is held down must not decide items that nobody has seen.
  return choice && event.repeat ? null : choice || commandOfKey(review, key);
}

function choiceOfKey(review, key) {
  const choices = review.isChoice ? Array.from(review.place.querySelectorAll(".review-choices button")) : [];
  const yesOrNo = { y: "true", n: "false" }[key];
  // Y and N would be ambiguous with labels such as “No problem” for yes.
  const says = (value, word) => choices.some((each) => each.value === value) && word.test(review.labelOf(value));
  if (yesOrNo && (says("true", /^no\b/i) || says("false", /^yes\b/i))) return () => showNotice("Press the number on the button.");
  const chosen = choices.find((each) => each.value === yesOrNo || each.querySelector(".review-key")?.textContent === key);
  return chosen ? () => review.choose(chosen.value) : null;
}

function commandOfKey(review, key) {
  return {
    j: () => review.step(1), n: () => review.step(1), ArrowRight: () => review.step(1),
    k: () => review.step(-1), p: () => review.step(-1), ArrowLeft: () => review.step(-1),
    u: () => review.undo(), a: () => review.applyToRest(), "?": () => showKeys(),
    "/": () => document.getElementById("review-jump-to").focus(),
  }[key] || null;
}
