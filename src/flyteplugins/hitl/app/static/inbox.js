// Keeps the inbox current, opens the next question as it arrives, and notifies people who allow it.
"use strict";

{
  const LOOK_EVERY_MS = 500;
  const LOOK_HIDDEN_EVERY_MS = 5000;
  const REFRESH_EVERY_MS = 60000; // Also notices what left no trace in the list, such as a question of a killed script.
  const DAY_MS = 24 * 60 * 60 * 1000;

  const place = () => document.getElementById("inbox");
  const questions = () => new Map(Array.from(document.querySelectorAll("[data-question]"), (each) => [each.dataset.question, each]));
  const { next } = place().dataset;
  let isRefreshing = false;
  let refreshedAt = Date.now();

  function showHowLong() {
    for (const time of document.querySelectorAll(".inbox-facts time")) {
      time.dataset.local ??= time.textContent;
      const left = timeUntil(time);
      time.textContent = Math.abs(left) < DAY_MS ? inWords(left) : time.dataset.local;
      time.title = time.dataset.local;
      time.closest(".inbox-deadline")?.classList.toggle("inbox-soon", left < SOON_MS);
    }
  }

  function notify(added) {
    if (!document.hidden || !("Notification" in window) || Notification.permission !== "granted") return;
    for (const entry of added) {
      const notification = new Notification(entry.querySelector("a").textContent, {
        body: entry.querySelector(".inbox-prompt").textContent,
        tag: entry.dataset.question,
      });
      notification.addEventListener("click", async () => {
        focus();
        if (await connection.check().catch(() => null)) location.href = entry.querySelector("a").href;
      });
    }
  }

  async function refresh() {
    if (isRefreshing) return;
    isRefreshing = true;
    try {
      const reply = await fetch(location.href, { cache: "no-store" });
      if (!reply.ok) return;
      const page = new DOMParser().parseFromString(await reply.text(), "text/html");
      const before = questions();
      const focused = document.activeElement?.closest("[data-question]")?.dataset.question;
      const search = document.getElementById("search");
      const { activeElement } = document;
      place().replaceWith(document.adoptNode(page.getElementById("inbox")));
      // Let the reader continue typing.
      if (search?.contains(activeElement)) {
        document.getElementById("search")?.replaceWith(search);
        activeElement.focus({ preventScroll: true });
      }
      document.title = page.title;
      refreshedAt = Date.now();
      const now = questions();
      now.get(focused)?.querySelector("a").focus({ preventScroll: true });
      showTimesInTheReadersZone();
      showHowLong();
      notify(Array.from(now.values()).filter((entry) => !before.has(entry.dataset.question)));
    } catch {
      // The next check tries again.
    } finally {
      isRefreshing = false;
    }
  }

  function offerNotifications() {
    const offer = document.getElementById("notify");
    if (!offer || !("Notification" in window) || Notification.permission !== "default") return;
    offer.hidden = false;
    offer.append(makeButton("Notify me about new questions", async () => {
      await Notification.requestPermission();
      offer.hidden = true;
    }));
  }

  showHowLong();
  if (!("closed" in place().dataset)) {
    offerNotifications();
    warnWhenLost(connection, IS_LOCAL ? "The app has stopped. If your script has ended, you’re done here." : "The app can’t be reached. Reconnecting…");
    connection.addEventListener("state", async ({ detail: { version } }) => {
      if (!version) return; // The store is down.
      const isNew = version !== place().dataset.version;
      // A tab in the background counts and announces new questions. It opens the first when the reader returns.
      if (next && !document.hidden && (isNew || questions().size)) {
        connection.slowDown();
        location.replace(next);
      } else if (isNew || Date.now() - refreshedAt > REFRESH_EVERY_MS) await refresh();
    });
    // The search sends the key of the inbox.
    document.addEventListener("submit", async (event) => {
      if (!IS_LOCAL && !connection.isLost) return;
      event.preventDefault();
      if (await connection.check().catch(() => null)) document.getElementById(event.target.id).submit();
    });
    connection.watch(() => LOOK_EVERY_MS, () => LOOK_HIDDEN_EVERY_MS);
    setInterval(showHowLong, 10000);
  }
}
