// The items of a review by number. It loads them in batches, a little ahead, and drops old ones.
"use strict";

const ITEMS_AT_ONCE = 50;
const MAX_BATCHES = 24;

// Without a timeout, one request that hangs would stop all polling.
function readFresh(address) {
  return fetch(address, { cache: "no-store", signal: AbortSignal.timeout(120_000) });
}

class ReviewItems extends Map {
  constructor(count, addressOf, changed) {
    super();
    this.count = count;
    this.addressOf = addressOf;
    this.changed = changed;
    this.titles = new Map(); // Titles stay cached after their items are dropped.
    this.batches = [];
    this.fetching = null;
    this.loads = new Map();
    // An item's form contains its decision. So each change starts a new version, and older forms are loaded again.
    this.version = 0;
    this.allChangedIn = 0;
    this.changedIn = new Map();
  }

  // Drops an item whose decision has changed on this page.
  forget(number) {
    this.delete(number);
    this.changedIn.set(number, ++this.version);
  }

  // Others may have changed any decision. The items stay, so that people can continue during an outage.
  expire() {
    this.allChangedIn = ++this.version;
  }

  isCurrent(number, version = this.get(number)?.version) {
    return version >= Math.max(this.allChangedIn, this.changedIn.get(number) ?? 0);
  }

  async ensure(number) {
    if (this.fetching) await this.fetching;
    if (!this.isCurrent(number)) await this.fetch(Math.floor(number / ITEMS_AT_ONCE) * ITEMS_AT_ONCE);
    // A reply with long items ends early.
    if (!this.isCurrent(number)) await this.fetch(number);
  }

  fetchAhead(number) {
    const ahead = Math.min(number + ITEMS_AT_ONCE / 2, this.count - 1);
    if (this.has(ahead) || this.fetching) return;
    const start = Math.floor(ahead / ITEMS_AT_ONCE) * ITEMS_AT_ONCE;
    this.fetching = this.fetch(start).catch(() => {}).finally(() => { this.fetching = null; });
  }

  // Callers share a request. Otherwise, each key press during an outage would add one.
  fetch(start) {
    const key = `${start} ${this.version}`;
    if (!this.loads.has(key)) this.loads.set(key, this.load(start).finally(() => this.loads.delete(key)));
    return this.loads.get(key);
  }

  async load(start) {
    await connection.check();
    const { version } = this;
    const reply = await readFresh(this.addressOf({ start, count: ITEMS_AT_ONCE }));
    if (!reply.ok) throw new Error(String(reply.status));
    const batch = (await reply.json()).items.map((item) => ({ ...item, version }));
    for (const item of batch) {
      // A slow reply may be older than a decision.
      if (version >= (this.changedIn.get(item.number) ?? 0)) this.set(item.number, item);
      this.titles.set(item.number, item.title);
    }
    // Batches overlap, so an item may belong to a newer one by now.
    const isInUse = (item) => this.get(item.number) === item;
    this.batches = [...this.batches.filter((each) => each.some(isInUse)), batch];
    if (this.batches.length > MAX_BATCHES) for (const item of this.batches.shift().filter(isInUse)) this.delete(item.number);
    this.changed();
  }
}
