// Local times, countdowns, live updates and safe sending. Every page works without this script.
"use strict";

const CHECK_EVERY_MS = 4000;
const CHECK_HIDDEN_EVERY_MS = 60000;
const CHECK_TAKES_AT_MOST_MS = 10000;
const LOADING_TAKES_AT_MOST_MS = 30000;
const DOUBLE_CLICK_MS = 300;
const SLOW_DOUBLE_CLICK_MS = 500; // The default limit on Windows and macOS.
const REPEAT_MS = 1300; // Impatient people click about once a second.
const LINGER_MS = 800; // A script keeps its port for a second after its last proof.
const SOON_MS = 5 * 60 * 1000;
const IS_LOCAL = ["127.0.0.1", "localhost", "[::1]"].includes(location.hostname);
const IS_REVISIT = ["reload", "back_forward"].includes(performance.getEntriesByType("navigation")[0]?.type);
const FORM_CHANGED = "Your answer wasn’t sent, because the form has changed. Check it, and send it again.";
const MAX_PLAYED_BYTES = 250 * 1024 * 1024; // On local pages. A longer download would delay the end of the script.
const MAX_STATE_CHARACTERS = 10000;
const PART_BYTES = 150; // The most that a browser adds to each field of a multipart form.

const zoned = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });
const zone = new Intl.DateTimeFormat(undefined, { timeZoneName: "short" });
const relative = new Intl.RelativeTimeFormat(undefined, { numeric: "auto" });

function showTimesInTheReadersZone() {
  for (const time of document.querySelectorAll("time[datetime]")) {
    const moment = new Date(time.dateTime);
    const name = zone.formatToParts(moment).find((part) => part.type === "timeZoneName");
    time.title = time.textContent;
    time.textContent = `${zoned.format(moment)} ${name ? name.value : ""}`.trim();
  }
}

function inWords(milliseconds) {
  const seconds = Math.round(milliseconds / 1000);
  for (const [unit, size] of [["day", 86400], ["hour", 3600], ["minute", 60]]) {
    if (Math.abs(seconds) >= 2 * size || (unit === "minute" && Math.abs(seconds) >= size)) {
      return relative.format(Math.trunc(seconds / size), unit);
    }
  }
  return relative.format(seconds, "second");
}

// The browser's clock may be wrong, so this counts from the time that the app put on the page.
function timeUntil(time) {
  return Date.parse(time.dateTime) - Date.now() - clockDifference;
}

function countDown() {
  const deadline = document.querySelector(".deadline");
  if (!deadline) return;
  const left = document.createElement("span");
  left.className = "deadline-left";
  deadline.append(left);
  const show = () => {
    const milliseconds = timeUntil(deadline.querySelector("time"));
    left.textContent = milliseconds > 0 ? inWords(milliseconds) : "deadline passed";
    deadline.classList.toggle("deadline-soon", milliseconds < SOON_MS);
  };
  show();
  setInterval(show, 1000);
}

function bytesToSend(form) {
  const entries = new FormData(form);
  if (form.enctype !== "multipart/form-data") return new URLSearchParams(entries).toString().length;
  const texts = Array.from(entries).filter(([, text]) => typeof text === "string");
  return texts.reduce((size, [name, text]) => size + PART_BYTES + new Blob([name, text]).size, 0);
}

function showNotice(text, next, kind = "info") {
  const live = document.getElementById("live");
  live.className = `notice notice-${kind}`;
  live.hidden = false;
  live.replaceChildren(text);
  if (next) live.append(" ", next);
  if (kind === "error") live.scrollIntoView({ block: "center" });
}

function hideNotice() {
  const live = document.getElementById("live");
  live.hidden = true;
  live.replaceChildren();
}

// Shows or hides news about the connection. An error stays, because it says that an answer wasn't sent.
function showStatus(text, next) {
  if (document.querySelector("#live.notice-error:not([hidden])")) return;
  if (text) showNotice(text, next);
  else hideNotice();
}

function linkToOutcome() {
  const link = document.createElement("a");
  link.href = connection.isLost ? location.pathname + connection.query : location.href;
  link.textContent = "See the outcome";
  return link;
}

function makeButton(words, action, className = "notice-button") {
  const button = document.createElement("button");
  button.type = "button";
  button.className = className;
  button.textContent = words;
  button.addEventListener("click", action);
  return button;
}

function toHex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

async function isProof(proof, key, challenge) {
  // Browsers can't sign on pages that come from another machine without TLS. The network sees their tokens anyway.
  if (!crypto.subtle) return Boolean(proof);
  const text = new TextEncoder();
  const hmac = await crypto.subtle.importKey("raw", text.encode(key), { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return proof === toHex(new Uint8Array(await crypto.subtle.sign("HMAC", hmac, text.encode(challenge)), 0, 16));
}

// Another program's huge reply could crash the tab. The next space or Enter would then press Chromium's Reload button.
async function readState(reply) {
  const reader = reply.body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  while (text.length < MAX_STATE_CHARACTERS) {
    const { done, value } = await reader.read();
    if (done) return JSON.parse(text);
    text += decoder.decode(value, { stream: true });
  }
  await reader.cancel();
  throw new Error("The reply is too long.");
}

// In WebKit, a reply's `Link` header can ask for another request with the page's address, and so its token, as the
// referrer. Requests from an empty frame have no such address.
function emptyFrame() {
  const frame = document.createElement("iframe");
  frame.hidden = true;
  return document.head.appendChild(frame).contentWindow;
}

// Chromium keeps parts of a reply despite `no-store`, such as a compression dictionary, and uses them for later pages.
// A credentialless frame has its own storage, but only once it has loaded a document.
async function isolatedFrame(parent) {
  const frame = parent.document.createElement("iframe");
  if (!("credentialless" in frame)) return parent;
  Object.assign(frame, { credentialless: true, srcdoc: "" });
  await new Promise((resolve) => {
    frame.addEventListener("load", resolve);
    parent.document.body.append(frame);
  });
  return frame.contentWindow;
}

// The connection to the app that sent this page. After that app has stopped, another program may listen on the same
// port, and it must not get the token. So background checks use a key instead, and the page only sends the token after
// the app has proved that it's still the same. If that fails for an app on this machine, checks stop until the reader
// returns to the page. Apps elsewhere come back, so checks continue.
class Connection extends EventTarget {
  constructor({ state, proofKey, localPort }) {
    super();
    // Browsers use separate connections for requests without cookies. So a program that keeps the connection of a check
    // open until the script restarts never gets a request with the token. Proxies may need their cookies, though.
    this.isDirect = IS_LOCAL && location.port === localPort;
    this.credentials = this.isDirect ? "omit" : "same-origin";
    this.sender = IS_LOCAL ? emptyFrame() : window;
    if (this.isDirect) this.sender = isolatedFrame(this.sender);
    this.address = new URL(state, location.href);
    this.proofKey = proofKey;
    this.isLost = false;
    this.provedAt = Date.now();
    for (const event of ["focus", "online"]) addEventListener(event, () => { if (this.isLost) this.recheck(); });
    document.addEventListener("visibilitychange", () => { if (!document.hidden) this.recheck(); });
  }

  // Sends a request that is safe even if another program answers it.
  async fetch(address, signal) {
    return (await this.sender).fetch(String(address), {
      cache: "no-store",
      credentials: this.credentials,
      redirect: this.isDirect ? "error" : "follow",
      referrer: "", // In Firefox, the frame would otherwise send the address of this page.
      referrerPolicy: "no-referrer",
      signal,
    });
  }

  // Returns the state of the question. Throws if the app can't be reached.
  async check() {
    let state;
    try {
      const challenge = toHex(crypto.getRandomValues(new Uint8Array(16)));
      const reply = await this.fetch(`${this.address}&challenge=${challenge}`, AbortSignal.timeout(CHECK_TAKES_AT_MOST_MS));
      state = await readState(reply);
      if (!(await isProof(state.proof, this.proofKey, challenge))) throw new Error("Another program is using this address.");
    } catch (error) {
      this.lose();
      throw error;
    }
    this.provedAt = Date.now();
    if (this.isLost) this.find();
    this.dispatchEvent(new CustomEvent("state", { detail: state }));
    return state;
  }

  // Checks regularly while the app answers. The functions return the next interval in milliseconds.
  watch(pause = () => CHECK_EVERY_MS, pauseWhileHidden = () => CHECK_HIDDEN_EVERY_MS) {
    this.pause = pause;
    this.pauseWhileHidden = pauseWhileHidden;
    this.schedule();
  }

  stop() {
    this.pause = null;
  }

  // Call this before loading a page. Otherwise, each check would restart a slow page load. It doesn't
  // stop for good, because the browser's Stop button leaves this page open.
  slowDown() {
    this.watch(() => LOADING_TAKES_AT_MOST_MS);
  }

  schedule() {
    clearTimeout(this.timer);
    if ((this.isLost && IS_LOCAL) || !this.pause) return;
    this.timer = setTimeout(() => this.recheck(), document.hidden ? this.pauseWhileHidden() : this.pause());
  }

  async recheck() {
    clearTimeout(this.timer);
    await this.check().catch(() => {});
    this.schedule();
  }

  // Whether the app proved itself recently. For requests that can't wait for a check.
  get isFresh() {
    return !this.isLost && Date.now() - this.provedAt < (this.isDirect ? LINGER_MS : 2 * CHECK_EVERY_MS);
  }

  // On this machine, it removes the token from the address, so that a reload doesn't send it either.
  lose() {
    if (!this.isLost) {
      this.query = location.search;
      // Not right away, because a check also fails when the reader leaves the page, and Back needs the token then.
      setTimeout(() => { if (IS_LOCAL && this.isLost) history.replaceState(history.state, "", location.pathname); }, 100);
    }
    this.isLost = true;
    this.dispatchEvent(new Event("lost"));
  }

  find() {
    history.replaceState(history.state, "", location.pathname + this.query);
    this.isLost = false;
    this.schedule();
    this.dispatchEvent(new Event("found"));
  }
}

function warnWhenLost(connection, text) {
  connection.addEventListener("lost", () => showStatus(text, makeButton("Try again", () => connection.recheck())));
  connection.addEventListener("found", () => showStatus(null));
}

// Links contain tokens too, and could open another program's page. So on this machine, each click waits for a check.
function holdLinks(connection) {
  const hold = async (event) => {
    const link = event.target.closest("a[href]");
    if (!IS_LOCAL || !event.isTrusted || event.defaultPrevented || link?.origin !== location.origin) return;
    event.preventDefault();
    try {
      await connection.check();
    } catch {
      showStatus("The app can’t be reached. Has the script ended?");
      document.getElementById("live").scrollIntoView({ block: "center" });
      return;
    }
    link.dispatchEvent(new MouseEvent("click", event));
  };
  document.addEventListener("click", hold);
  document.addEventListener("auxclick", (event) => { if (event.button === 1) hold(event); });
}

// Firefox reloads visited addresses later for thumbnails. By then, another user may have the port.
function keepAddressOnJumps() {
  document.addEventListener("click", (event) => {
    const link = event.target.closest('a[href^="#"]');
    const target = link && document.getElementById(link.getAttribute("href").slice(1));
    if (!target) return;
    event.preventDefault();
    target.closest("details")?.setAttribute("open", "");
    if (target.tabIndex < 0) target.tabIndex = -1;
    target.scrollIntoView();
    target.focus({ preventScroll: true });
  });
}

// A player loads parts of its file at any time, even after another program has taken the script's port. Its reply could
// put a page into the browser's cache, or ask for the token as the referrer. So players only get a downloaded copy.
async function downloadInto(player, connection) {
  const source = player.src;
  const giveUp = () => {
    const problem = document.createElement("p");
    problem.textContent = "This file can’t be played here.";
    player.replaceWith(problem);
  };
  player.removeAttribute("src");
  player.load();
  try {
    const reply = await connection.fetch(source);
    const isMedia = /^(audio|video)\//.test(reply.headers.get("content-type"));
    if (!reply.ok || !isMedia || Number(reply.headers.get("content-length")) > MAX_PLAYED_BYTES) {
      reply.body.cancel().catch(() => {});
      return giveUp();
    }
    player.src = await addressOf(await reply.blob());
    return player.addEventListener("error", giveUp);
  } catch {
    return giveUp();
  }
}

function addressOf(blob) {
  const isWebKitOnLinux = navigator.vendor.startsWith("Apple") && navigator.platform.startsWith("Linux");
  if (!isWebKitOnLinux) return URL.createObjectURL(blob);
  // It can't decode a video from a `blob:` address.
  return new Promise((resolve) => {
    const reader = new FileReader();
    reader.addEventListener("loadend", () => resolve(reader.result));
    reader.readAsDataURL(blob);
  });
}

// People keep clicking while the app is slow, and the inbox may open the next question between two clicks. So the next
// page needs the time of the last such click.
function saveRepeatedClick() {
  try {
    sessionStorage.setItem("hitl repeat", Date.now());
  } catch {
    // Storage is turned off.
  }
}

function lastRepeatedClick() {
  try {
    return Number(sessionStorage.getItem("hitl repeat"));
  } catch {
    return 0;
  }
}

// Sends the form once, after checking that the app is still there. If it isn't, the page keeps everything typed.
function sendOnce(form, connection) {
  let step = "typing";
  let sentAt = 0;
  let repeatedAt = sent ? lastRepeatedClick() : 0;
  form.addEventListener("input", () => { if (step === "checking") step = "changed"; });
  const stop = () => {
    step = "typing";
    form.removeAttribute("aria-busy");
  };
  form.addEventListener("submit", async (event) => {
    if (step === "proved") {
      step = "sent";
      return;
    }
    event.preventDefault();
    if (step !== "typing" && Date.now() - sentAt > DOUBLE_CLICK_MS) saveRepeatedClick();
    if (step !== "typing" || form.getAttribute("aria-busy") === "true") return;
    if (Math.abs(Date.now() - repeatedAt) < REPEAT_MS) {
      repeatedAt = Date.now();
      showNotice("This is a new question, so your last click was ignored. Read it before you answer.", null, "error");
      return;
    }
    sentAt = Date.now();
    if (bytesToSend(form) > Number(form.dataset.maxBytes)) {
      showNotice("Your answer is too large to send. Shorten it and try again.", null, "error");
      return;
    }
    step = "checking";
    form.setAttribute("aria-busy", "true");
    showNotice("Sending your answer…");
    const { submitter } = event;
    try {
      await connection.check();
    } catch {
      stop();
      const again = makeButton("Send again", () => form.requestSubmit(submitter));
      showNotice("Your answer wasn’t sent, because the app couldn’t be reached. What you typed is still here.", again, "error");
      return;
    }
    if (step === "changed" || (submitter && submitter.form !== form)) {
      stop();
      showNotice(FORM_CHANGED, null, "error");
      return;
    }
    step = "proved";
    form.requestSubmit(submitter);
    // The browser found an invalid field, so it sent nothing.
    if (step === "proved") stop();
  });
  // The browser's Stop button leaves this page open.
  globalThis.navigation?.addEventListener("navigateerror", () => {
    if (step !== "sent") return;
    stop();
    showNotice("Sending was stopped, so your answer may not have arrived. Send it again.", null, "error");
  });
  // The Back button may restore the page as it was while sending.
  addEventListener("pageshow", (event) => {
    if (!event.persisted) return;
    stop();
    hideNotice();
    connection.recheck();
  });
}

function watchForOutcome(connection) {
  connection.addEventListener("state", ({ detail: { status } }) => {
    if (!status || status === "pending") return;
    connection.stop();
    showNotice("This question was just closed.", linkToOutcome());
  });
}

// The addresses of a script's attachments expire when it ends.
function watchForRestart(connection) {
  let known = live.dataset.instance;
  if (!known || !document.querySelector('[href*="attachment/"]')) return;
  connection.addEventListener("state", ({ detail: { status, instance } }) => {
    if (status !== "pending" || instance === known) return;
    known = instance;
    showStatus("The app has restarted. You can still answer. To open an attachment, reload the page.");
  });
}

// In the inbox, the next question replaces the last one quickly. A double click or a held key must not answer both.
function ignoreLeftoverInput() {
  const first = { capture: true, once: true };
  document.addEventListener("click", (event) => { if (event.detail > 1) event.preventDefault(); }, first);
  document.addEventListener("keydown", (event) => {
    if (event.repeat && event.key === "Enter" && !event.target.matches("textarea")) event.preventDefault();
  });
}

// After these clicks, the next item or row takes the place of the last one. A double click must not hit both.
function ignoreDoubleClicks() {
  let clickedAt = -Infinity;
  document.addEventListener("click", (event) => {
    if (!event.target.closest('.review-decision button:not([name="action"]), button[value^="remove:"], .table-remove')) return;
    if (event.detail > 1 && event.timeStamp - clickedAt < SLOW_DOUBLE_CLICK_MS) {
      event.preventDefault();
      event.stopPropagation();
    } else clickedAt = event.timeStamp;
  }, true);
}

// After the Back button, WebKit resets forms that have `autocomplete="off"`, but not their hidden fields.
function keepFormsForBack() {
  const typedIn = new Set(); // A review also keeps forms that aren't in the page.
  document.addEventListener("input", ({ target }) => { if (target.form) typedIn.add(target.form); }, true);
  addEventListener("pagehide", (event) => {
    if (!event.persisted) return;
    const forms = [...typedIn, ...document.forms].filter((each) => each.autocomplete === "off");
    for (const each of forms) each.autocomplete = "on";
    addEventListener("pageshow", () => { for (const each of forms) each.autocomplete = "off"; }, { once: true });
  });
}

// Deletes this tab's drafts once the app has the answer.
function forgetDrafts(question) {
  try {
    for (const name of Object.keys(sessionStorage)) if (name.startsWith(`hitl ${question} `)) sessionStorage.removeItem(name);
  } catch {
    // Storage is turned off, so there are no drafts.
  }
}

// Some systems hide scroll bars, and someone may have padded a text to push the rest out of view.
function addScrollHints() {
  for (const frame of document.querySelectorAll(".shown-scroll, .shown-frame, .shown-text, .prompt table")) {
    const hint = Object.assign(document.createElement("p"), { className: "shown-note shown-hint", hidden: true });
    frame.after(hint);
    const observer = new ResizeObserver(() => {
      const directions = [];
      if (frame.scrollHeight > frame.clientHeight + 1) directions.push("down");
      if (frame.scrollWidth > frame.clientWidth + 1) directions.push("right");
      hint.hidden = directions.length === 0;
      hint.textContent = `Scroll ${directions.join(" and ")} to see everything.`;
    });
    for (const each of [frame, ...frame.children]) observer.observe(each);
  }
}

const MAX_MARKED_LINES = 2000; // Each takes about 7 kB.

// In a script, a line break ends a comment. So a line that only wraps must not look like two lines.
function showAsLines(element, text) {
  if (!element.children.length) element.replaceChildren();
  const unused = [...element.children].reverse();
  // Elements are slow to lay out, so unchanged lines keep theirs, and lines that are too short to wrap share one.
  let count = 0;
  for (const { 0: part, 1: short, index } of text.matchAll(/((?:[ -~]{0,12}\r?\n)+)|[^\n]+\n?/g)) {
    const span = unused.pop() ?? element.appendChild(document.createElement("span"));
    const isRest = ++count > MAX_MARKED_LINES;
    const textContent = isRest ? text.slice(index) : part;
    if (span.textContent !== textContent) Object.assign(span, { className: isRest || short ? "" : "line", textContent });
    if (isRest) break;
  }
  for (const span of unused) span.remove();
  const box = element.closest("pre, .argument");
  if (count > MAX_MARKED_LINES && !box.previousElementSibling?.matches(".unmarked")) {
    const textContent = "The text below is too long to mark all wrapped lines, so one line may look like two.";
    box.before(Object.assign(document.createElement("p"), { className: "notice notice-info unmarked", textContent }));
  }
}

showTimesInTheReadersZone();
addScrollHints();
for (const element of document.querySelectorAll(".shown-text, .prompt pre code")) showAsLines(element, element.textContent);
const live = document.getElementById("live");
const clockDifference = live ? Date.parse(live.dataset.now) - Date.now() : 0;
countDown();
ignoreLeftoverInput();
ignoreDoubleClicks();
keepFormsForBack();
if (IS_LOCAL) keepAddressOnJumps();
const sent = document.querySelector("[data-sent]");
if (sent) forgetDrafts(sent.dataset.sent);
const connection = live && new Connection(live.dataset);
if (connection) holdLinks(connection);
if (connection) watchForRestart(connection);
// Later, another program may have the script's port.
if (connection && IS_LOCAL) for (const image of document.images) image.loading = "eager";
if (IS_LOCAL && live?.dataset.localPort) for (const player of document.querySelectorAll(".shown-player")) downloadInto(player, connection);
const form = document.querySelector("form.answer:not(.review-decision)");
if (form && connection) {
  warnWhenLost(connection, "The app can’t be reached. Has the script ended? What you typed is still here.");
  watchForOutcome(connection);
  sendOnce(form, connection);
  connection.watch();
}
