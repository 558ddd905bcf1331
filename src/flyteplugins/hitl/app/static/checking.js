// Reloads the page when the workflow has checked the answer. Without this script, the page reloads regularly.
"use strict";

{
  const SOON_MS = 400;
  const LATER_MS = 1500;
  const SOON_LOOKS = 15;

  const { known } = document.querySelector("[data-known]").dataset;
  let looks = 0;

  connection.addEventListener("state", ({ detail: { status, check } }) => {
    if (!status || `${status} ${check}` === known) return;
    connection.slowDown();
    location.reload();
  });
  warnWhenLost(
    connection,
    "The app can’t be reached. Has the script ended? Your answer is saved, but only a running workflow can check it.",
  );
  connection.watch(() => {
    looks += 1;
    return looks < SOON_LOOKS ? SOON_MS : LATER_MS;
  });
}
