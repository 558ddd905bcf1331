// Saves decisions as people make them. Until the app has them, they stay in the browser's storage.
//
// Each change has a version, and the app ignores it if it has the same or a later one for that item from this device.
// So any tab can send any change, any number of times and in any order.
"use strict";

const SEND_AFTER_MS = 600;
const LONGEST_PAUSE_MS = 15000;
const MAX_BATCH_FIELDS = 1000; // In a much larger batch, the app stops tracking where rows came from.
const MAX_BATCH_BYTES = 55000; // A larger one can't be sent on the way out, or if the app's disk is full.
const ITEM_BYTES = 28; // Its number and version.
const MAX_CHANGE_ITEMS = 1500;
const NOT_STORED = "This browser can’t store decisions, so keep this page open.";

// This browser, and the last version that any of its tabs has used.
class Device {
  constructor() {
    this.id = toHex(crypto.getRandomValues(new Uint8Array(6)));
    this.version = 0;
    this.load();
  }

  load() {
    try {
      const [, id, version] = localStorage.getItem("hitl-device").match(/^([0-9a-f]{12}) (\d{1,15})$/);
      this.id = id;
      this.continueAfter(Number(version));
    } catch {
      // It's new, or storage is turned off.
    }
  }

  continueAfter(version) {
    this.version = Math.max(this.version, version);
  }

  nextVersion() {
    this.load();
    // A counter isn't enough, because a browser may come back with older storage after a full disk.
    this.version = Math.max(Date.now(), this.version + 1);
    tryToStore("hitl-device", `${this.id} ${this.version}`);
    return this.version;
  }
}

class ReviewQueue {
  // `on` has callbacks for the results: `kept`, `refused`, `closed`, and `state` with the number of unsaved decisions
  // and why they have to wait.
  constructor({ request, token, queue }, address, on) {
    this.request = request;
    this.token = token;
    this.address = address;
    this.on = on;
    this.device = new Device();
    this.changes = []; // The unsaved ones, oldest first. A corrected one stays, in case the app rejects the correction.
    this.maxBatchSize = Infinity;
    this.failures = 0;
    this.reason = null; // Why the app can't save decisions right now, if it has said so.
    this.isClosed = false;
    this.isFinal = false;
    this.timer = null;
    this.call = null;
    this.check = null;
    this.prefix = `hitl-review:${queue}:`;
    addEventListener("pagehide", () => {
      this.storeAgain();
      this.sendOnTheWayOut();
    });
    document.addEventListener("visibilitychange", () => { if (document.hidden) this.sendOnTheWayOut(); });
  }

  // Makes the same decision on some items. `entries` are form entries, or null to withdraw the decision.
  put(items, entries) {
    const change = { version: this.device.nextVersion(), items, entries };
    const isStored = !this.isFinal && tryToStore(this.prefix + change.version, JSON.stringify(change));
    this.changes.push({ ...change, isStored });
    // In case the reviewer leaves right away. See `sendOnTheWayOut`.
    if (connection.isDirect && !connection.isLost) this.check ??= connection.check().catch(() => {}).finally(() => { this.check = null; });
    this.report();
    clearTimeout(this.timer);
    // A change to many items may be too large to send on the way out.
    this.timer = setTimeout(() => this.flush(), items.length > 1 ? 0 : SEND_AFTER_MS);
  }

  // If the disk was full, Firefox doesn't repeat the write. It also skips values that seem unchanged.
  storeAgain() {
    if (this.isFinal || !this.failures) return;
    tryToStore("hitl-device", null);
    tryToStore("hitl-device", `${this.device.id} ${this.device.version}`);
    for (const { version, items, entries } of this.changes) {
      tryToStore(this.prefix + version, null);
      tryToStore(this.prefix + version, JSON.stringify({ version, items, entries }));
    }
  }

  // Removes the decisions for which `isDone(item, version)` is true.
  remove(isDone) {
    for (const change of this.changes) {
      change.items = change.items.filter((number) => !isDone(number, change.version));
      if (!change.items.length) tryToStore(this.prefix + change.version, null);
    }
    this.changes = this.changes.filter(({ items }) => items.length);
  }

  // The entries of the unsaved decisions, by item.
  get pending() {
    return new Map(byItem(this.changes));
  }

  get isEmpty() {
    return !this.changes.length;
  }

  // Sends everything, one request at a time. Resolves when it's done, or when the app can't be reached.
  flush() {
    clearTimeout(this.timer);
    if (!this.call) this.call = this.sendAll().finally(() => { this.call = null; });
    return this.call;
  }

  async sendAll() {
    while (!this.isEmpty && !this.isClosed) {
      const batch = this.nextBatch();
      this.report();
      let reply;
      try {
        await connection.check();
        reply = await fetch(this.address, this.message(batch));
      } catch {
        return this.tryAgainLater();
      }
      const result = (await reply.json().catch(() => null)) ?? {};
      if (reply.status === 409 || reply.status === 410) return this.close(result.outcome);
      const isSaved = reply.ok && result.seen !== undefined; // Otherwise, it's a proxy's page.
      const isRejected = [400, 413, 422].includes(reply.status);
      if (!isSaved && !isRejected) return this.tryAgainLater([401, 403, 429].includes(reply.status) ? result.detail : null);
      this.failures = 0;
      this.reason = null;
      if (isSaved) {
        const saved = versionsOf(batch);
        this.remove((number, version) => version <= saved.get(number));
        await this.on.kept(result, byItem(batch));
      } else {
        this.dropRejected(batch, result);
      }
      this.report();
    }
    this.maxBatchSize = Infinity;
    return undefined;
  }

  // Only the latest decision on each item is sent, so that a mistake never arrives without its correction.
  nextBatch() {
    const latest = versionsOf(this.changes);
    const batch = [];
    let fields = 0;
    let bytes = 0;
    for (const change of this.changes) {
      const items = change.items.filter((number) => latest.get(number) === change.version).slice(0, MAX_CHANGE_ITEMS);
      if (!items.length) continue;
      fields += change.entries?.length ?? 1;
      bytes += new TextEncoder().encode(JSON.stringify({ ...change, items: [] })).length + items.length * ITEM_BYTES;
      if (batch.length && (fields > MAX_BATCH_FIELDS || bytes > MAX_BATCH_BYTES || batch.length >= this.maxBatchSize)) break;
      batch.push({ ...change, items });
    }
    return batch;
  }

  // The app saves all of a batch or nothing. If it doesn't say which item is wrong, retry in smaller batches.
  dropRejected(batch, problem) {
    const named = new Set((problem.errors ?? []).map(({ field }) => parseInt(field, 10)));
    const wrong = batch.filter(({ items }) => batch.length === 1 || items.some((number) => named.has(number)));
    if (!wrong.length) this.maxBatchSize = Math.floor(batch.length / 2);
    const [rejected, latest] = [versionsOf(wrong), versionsOf(this.changes)];
    this.remove((number, version) => version === rejected.get(number));
    // The reviewer may have corrected some of them in the meantime.
    const numbers = [...rejected.keys()].filter((number) => latest.get(number) === rejected.get(number));
    if (numbers.length) this.on.refused(problem, numbers);
  }

  message(batch, keepalive = false) {
    const decisions = batch.filter(({ entries }) => entries).map(({ items, entries }) => {
      const own = entries.filter(([name]) => name !== "copied"); // It marks the entries of another item's form.
      return { items, entries: own, copied: own.length < entries.length };
    });
    const body = {
      request_id: this.request,
      token: this.token,
      decisions,
      withdrawn: batch.flatMap(({ items, entries }) => (entries ? [] : items)),
      device: this.device.id,
      versions: [...versionsOf(batch)],
    };
    return { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body), keepalive };
  }

  tryAgainLater(reason = null) {
    this.reason = reason;
    this.failures += 1;
    this.report();
    // The next decision retries, and so does the reader's return to the page.
    if (connection.isLost && IS_LOCAL) return;
    this.timer = setTimeout(() => this.flush(), Math.min(1000 * 2 ** (this.failures - 1), LONGEST_PAUSE_MS));
  }

  // If its run has ended, the next run may ask the same review. Then that page takes over the unsaved decisions.
  close(outcome) {
    this.isClosed = true;
    this.isFinal = outcome?.channel !== "run_ended" && outcome?.status !== "replaced";
    if (this.isFinal) for (const name of this.storedNames()) tryToStore(name, null);
    this.report();
    this.on.closed();
  }

  // Whether decisions may be lost if the page is closed now. With a full disk, storage loses them without an error.
  get isAtRisk() {
    const isSplit = versionsOf(this.nextBatch()).size < this.pending.size; // Only one batch is sent on the way out.
    return !this.isFinal && (this.failures > 0 || isSplit);
  }

  sendOnTheWayOut() {
    if (!this.isClosed && !this.isEmpty && connection.isFresh) fetch(this.address, this.message(this.nextBatch(), true)).catch(() => {});
  }

  // Adds the unsaved changes of other tabs, because those may be closed. Returns whether there were any.
  takeOver() {
    this.device.load(); // Their versions only count under the same ID.
    const { length } = this.changes;
    const known = new Set(this.changes.map(({ version }) => this.prefix + version));
    try {
      for (const name of this.storedNames()) {
        const change = !known.has(name) && JSON.parse(localStorage.getItem(name));
        if (change?.items) this.changes.push({ ...change, isStored: true });
      }
    } catch {
      // Another program has written there.
    }
    this.changes.sort((one, other) => one.version - other.version);
    this.device.continueAfter(this.changes.at(-1)?.version ?? 0); // An older tab may have set the stored version back.
    return this.changes.length > length;
  }

  storedNames() {
    try {
      return Object.keys(localStorage).filter((name) => name.startsWith(this.prefix));
    } catch {
      return []; // Storage is turned off.
    }
  }

  report() {
    const isAway = this.failures > 0;
    const isAtRisk = isAway && this.changes.some(({ isStored }) => !isStored);
    this.on.state(this.pending.size, isAway, this.isClosed, isAtRisk ? NOT_STORED : this.reason);
  }
}

function byItem(changes) {
  return changes.flatMap(({ items, entries }) => items.map((number) => [number, entries]));
}

// The version of the last change to each item.
function versionsOf(changes) {
  return new Map(changes.flatMap(({ items, version }) => items.map((number) => [number, version])));
}

// Stores a text, or removes it if it's null. Returns false if the browser's storage is full or turned off.
function tryToStore(name, text) {
  try {
    if (text === null) localStorage.removeItem(name);
    else localStorage.setItem(name, text);
    return true;
  } catch {
    return false;
  }
}
