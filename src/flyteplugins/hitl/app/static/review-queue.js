// Saves decisions as people make them. Until the app has them, they stay in the browser's storage.
"use strict";

const SEND_AFTER_MS = 600;
const LONGEST_PAUSE_MS = 15000;
const BATCHES_ON_THE_WAY_OUT = 10; // An outage may leave hundreds.
const MAX_BATCH_FIELDS = 1000; // In a much larger batch, the app stops tracking where rows came from.

class ReviewQueue {
  // `on` has callbacks for the results: `kept`, `refused`, `closed`, and `state` with the number of unsaved decisions
  // and why they have to wait.
  constructor({ request, token, queue }, address, on) {
    this.request = request;
    this.token = token;
    this.address = address;
    this.on = on;
    this.waiting = new Map();
    this.waitingKey = null;
    this.sending = null;
    this.left = [];
    this.failures = 0;
    this.reason = null; // Why the app can't save decisions right now, if it has said so.
    this.isClosed = false;
    this.isFinal = false;
    this.timer = null;
    this.call = null;
    this.check = null;
    this.prefix = `hitl-review:${queue}:`;
    this.name = this.prefix + ReviewQueue.key();
    this.takeOver();
    // Once another window has copied the waiting batch, it must keep its key, so that the app only saves it once.
    addEventListener("storage", ({ newValue }) => {
      if (this.waiting.size && newValue?.includes(this.waitingKey)) this.left.push(this.taken());
      for (const batch of [this.sending, ...this.left]) if (batch && newValue?.includes(batch.key)) batch.mayBeSaved = true;
    });
    addEventListener("pagehide", () => this.sendOnTheWayOut());
    document.addEventListener("visibilitychange", () => { if (document.hidden) this.sendOnTheWayOut(); });
  }

  static key() {
    return Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => byte.toString(16).padStart(2, "0")).join("");
  }

  // `entries` are form entries, or null to withdraw the decision.
  put(number, entries) {
    this.waiting.set(number, entries);
    // A key must never have two contents.
    this.waitingKey = ReviewQueue.key();
  }

  schedule() {
    // After a full disk, a browser may come back with older storage. The app only ignores its batches if it knows their
    // keys. So during an outage, each stored batch is final.
    const isLarge = [...new Set(this.waiting.values())].flat().length > MAX_BATCH_FIELDS;
    if (this.waiting.size && (this.failures || isLarge)) this.left.push(this.taken());
    // In case the reviewer leaves right away. See `sendOnTheWayOut`.
    if (connection.isDirect && !connection.isLost) this.check ??= connection.check().catch(() => {}).finally(() => { this.check = null; });
    this.store();
    this.report();
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.flush(), SEND_AFTER_MS);
  }

  get pending() {
    const pending = new Map();
    for (const batch of [...(this.sending ? [this.sending] : []), ...this.left]) {
      for (const [number, entries] of batch.changes) pending.set(number, entries);
    }
    for (const [number, entries] of this.waiting) pending.set(number, entries);
    return pending;
  }

  get isEmpty() {
    return !this.sending && !this.left.length && !this.waiting.size;
  }

  // Sends everything, one request at a time. Resolves when it's done, or when the app can't be reached.
  flush() {
    clearTimeout(this.timer);
    if (!this.call) this.call = this.sendAll().finally(() => { this.call = null; });
    return this.call;
  }

  async sendAll() {
    while (!this.isEmpty && !this.isClosed) {
      this.sending = this.sending || this.left.shift() || this.taken();
      this.store();
      this.report();
      let reply;
      try {
        await connection.check();
        reply = await fetch(this.address, this.message(this.sending));
      } catch {
        return this.tryAgainLater();
      }
      // A store that restarts may say that the review is missing.
      if (reply.status === 404 || reply.status >= 500) return this.tryAgainLater();
      const result = await reply.json().catch(() => ({}));
      if (reply.ok && result?.seen === undefined) return this.tryAgainLater(); // A proxy's page, not the app's reply.
      if (reply.status === 429) return this.tryAgainLater(result.detail);
      if (reply.status === 409 || reply.status === 410) return this.close(result.outcome);
      this.failures = 0;
      this.reason = null;
      // Only now, because a progress reply that arrived in the meantime may not include this batch.
      const batch = this.sending;
      this.sending = null;
      if (reply.ok) await this.on.kept(result, batch);
      else if (reply.status === 413 && this.canSplit(batch)) this.split(batch);
      else this.retryRest(result, batch);
      this.forget(batch);
      this.store();
      this.report();
    }
    return undefined;
  }

  canSplit(batch) {
    return JSON.parse(this.message(batch).body).decisions.length > 1;
  }

  // While a request hangs, more decisions may pile up than fit into the next one.
  split({ key, changes, mayBeSaved }) {
    const middle = Math.floor(changes.length / 2);
    const base = key.replace("-", "_"); // `retryRest` replaces what follows a hyphen.
    this.left.unshift(
      { key: `${base}a`, changes: changes.slice(0, middle), mayBeSaved },
      { key: `${base}b`, changes: changes.slice(middle), mayBeSaved },
    );
  }

  // Sends the rest of a batch again without the items that the app has rejected.
  retryRest(problem, { key, changes }) {
    const named = new Set((problem.errors ?? []).map(({ field }) => parseInt(field, 10)));
    const rest = changes.filter(([number]) => !named.has(number));
    if (rest.length === changes.length) return this.on.refused(problem, changes);
    if (rest.length) this.left.unshift({ key: `${key.split("-")[0]}-${rest.length}`, changes: rest });
    return this.on.refused(problem, changes.filter(([number]) => named.has(number)));
  }

  taken() {
    const batch = { key: this.waitingKey, changes: [...this.waiting] };
    this.waiting.clear();
    return batch;
  }

  message(batch, keepalive = false) {
    const same = new Map();
    const withdrawn = [];
    for (const [number, entries] of batch.changes) {
      if (entries === null) {
        withdrawn.push(number);
        continue;
      }
      const spelled = JSON.stringify(entries);
      const own = entries.filter(([name]) => name !== "copied"); // It marks the entries of another item's form.
      if (!same.has(spelled)) same.set(spelled, { items: [], entries: own, copied: own.length < entries.length });
      same.get(spelled).items.push(number);
    }
    const body = { request_id: this.request, token: this.token, key: batch.key, decisions: [...same.values()], withdrawn };
    return { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body), keepalive };
  }

  tryAgainLater(reason = null) {
    this.reason = reason;
    this.sending.mayBeSaved = true;
    this.failures += 1;
    this.report();
    // The next decision retries, and so does the reader's return to the page.
    if (connection.isLost) return;
    this.timer = setTimeout(() => this.flush(), Math.min(1000 * 2 ** (this.failures - 1), LONGEST_PAUSE_MS));
  }

  // If its run has ended, the next run may ask the same review. Then that page takes over the unsaved decisions.
  close(outcome) {
    this.isClosed = true;
    this.isFinal = outcome?.channel !== "run_ended" && outcome?.status !== "replaced";
    if (this.isFinal) this.forget(this.sending);
    this.report();
    this.on.closed();
  }

  // The page may never get the reply. The key makes it safe to send the batch again.
  sendOnTheWayOut() {
    if (this.isClosed || this.isEmpty) return;
    if (this.waiting.size) this.left.push(this.taken());
    this.store();
    // Batches may arrive in any order, so a correction has to wait until the earlier decision is saved.
    const unsaved = new Map(this.sending?.changes);
    for (const batch of this.left.slice(0, BATCHES_ON_THE_WAY_OUT)) {
      const isCorrection = batch.changes.some(([number]) => unsaved.has(number));
      if (connection.isFresh && !isCorrection) fetch(this.address, this.message(batch, true)).catch(() => {});
      for (const change of batch.changes) unsaved.set(...change);
    }
    this.schedule();
  }

  store() {
    if (this.isFinal) return;
    const batches = [...(this.sending ? [this.sending] : []), ...this.left];
    if (this.waiting.size) batches.push({ key: this.waitingKey, changes: [...this.waiting] });
    try {
      if (batches.length) localStorage.setItem(this.name, JSON.stringify(batches));
      else localStorage.removeItem(this.name);
    } catch {
      // Storage is full or turned off.
    }
  }

  // The batches in the browser's storage, by the name of their tab.
  get stored() {
    const names = Object.keys(localStorage).filter((name) => name.startsWith(this.prefix));
    return new Map(names.map((name) => [name, JSON.parse(localStorage.getItem(name))]));
  }

  // Takes over the unsaved decisions of other tabs, because those may be closed. Several tabs can have the same batch.
  takeOver() {
    try {
      // Longest first, because only the tab that split a batch has its parts before their corrections.
      const queues = [...this.stored.values()].sort((one, other) => other.length - one.length);
      const byKey = new Map(queues.flat().map((batch) => [batch.key, batch]));
      this.left = [...byKey.values()].map((batch) => ({ ...batch, mayBeSaved: true }));
    } catch {
      this.left = [];
    }
    this.store();
  }

  forget(batch) {
    try {
      for (const [name, batches] of this.stored) {
        const rest = batches.filter(({ key }) => key !== batch.key);
        if (this.isFinal || !rest.length) localStorage.removeItem(name);
        else if (rest.length < batches.length) localStorage.setItem(name, JSON.stringify(rest));
      }
    } catch {
      // Storage is turned off.
    }
  }

  report() {
    this.on.state(this.pending.size, this.failures > 0, this.isClosed, this.reason);
  }
}
