/**
 * One watch of a client of the API server. It sends every change once and in order. `position` says how far it has come: all changes up to
 * this revision were sent.
 */
import type Long from "long";
import type { Wanted } from "../../client/watch/stream.ts";
import type { Subscription } from "../../client/watch/watches.ts";
import type { StoreEntry, WireChange } from "../../protocol/store/store-commands.ts";
import type { Store } from "./store.ts";
import type { WatchPlace } from "./watch-connections.ts";

/** A change with the entry that the key had before. `previous` is undefined if the client did not ask for it. */
export interface Told {
  readonly change: WireChange;
  readonly previous?: StoreEntry | null | undefined;
}

export interface WatcherOptions {
  readonly id: Long;
  /** The place of the watch on a connection. The watch releases this place when it is closed. */
  readonly place: WatchPlace;
  readonly wanted: Wanted;
  /** The watch begins with the first change after this revision. */
  readonly after: number;
  /** True if each change must contain the entry that the key had before. */
  readonly previous: boolean;
  /** Sends the changes up to the revision `upTo`. There may be none. */
  readonly tell: (changes: readonly Told[], upTo: number) => Promise<void>;
}

/** The API server reads the previous entries for at most this many changes at once, because each entry may be large. */
const READ_AT_ONCE = 64;

export class Watcher {
  readonly id: Long;
  readonly #store: Store;
  readonly #options: WatcherOptions;
  readonly #place: WatchPlace;
  #position: number;
  #subscription: Subscription;
  /** Callers of `renew` that wait until this object opens a new subscription. */
  #asking: (() => void)[] = [];
  /** Callers of `renew` that wait for the first answer to the new subscription. */
  #waiting: (() => void)[] = [];
  #closed = false;

  /** @throws QuorateError BUSY */
  constructor(store: Store, options: WatcherOptions) {
    this.#place = options.place;
    this.id = options.id;
    this.#store = store;
    this.#options = options;
    this.#position = options.after;
    this.#subscription = options.place.watch(options.wanted, options.after);
  }

  get position(): number {
    return this.#position;
  }

  /** Sends changes until the watch is closed. @throws QuorateError when the cluster ends the watch */
  async follow(): Promise<void> {
    while (!this.#closed) {
      const proven = await this.#next();
      if (proven === null) continue;
      const { upTo, changes } = proven;
      this.#store.seen(upTo);
      const answered = this.#waiting;
      this.#waiting = [];
      try {
        await this.#tell(changes, upTo);
      } finally {
        for (const resolve of answered) resolve();
      }
    }
  }

  async #tell(changes: readonly WireChange[], upTo: number): Promise<void> {
    if (changes.length === 0) await this.#options.tell([], upTo);
    for (let at = 0; at < changes.length; ) {
      const end = this.#options.previous ? endOfPart(changes, at) : changes.length;
      const part = changes.slice(at, end);
      const told = this.#options.previous ? await this.#withPrevious(part) : part.map((change) => ({ change }));
      if (this.#closed) return;
      await this.#options.tell(told, end === changes.length ? upTo : (part.at(-1)?.revision ?? upTo));
      at = end;
    }
    this.#position = upTo;
  }

  /**
   * Asks the cluster whether there are changes after `position`. If there are none, replicas normally report this only every 10 seconds.
   * But when a watch begins, they report it immediately. So this method ends the subscription, and `follow` opens a new one that begins
   * after `position`. The promise resolves after the first answer to the new subscription.
   */
  renew(): Promise<void> {
    return new Promise((resolve) => {
      this.#asking.push(resolve);
      this.#subscription.feed.fail(new Error("the watch begins again"), { atOnce: true });
    });
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#subscription.feed.fail(new Error("the watch was closed"), { atOnce: true });
    this.#subscription.close();
    this.#place.release();
    for (const resolve of [...this.#asking, ...this.#waiting]) resolve();
  }

  /** Returns the next changes that a quorum has confirmed. Returns null if the watch was closed, or has a new subscription. */
  async #next() {
    try {
      return await this.#subscription.feed.next();
    } catch (error) {
      if (this.#closed) return null;
      if (this.#asking.length === 0) throw error;
      this.#subscription.close();
      this.#subscription = this.#place.watch(this.#options.wanted, this.#position);
      this.#waiting.push(...this.#asking);
      this.#asking = [];
      return null;
    }
  }

  /** Adds to each change the entry that the key had before. The SDK sends all the reads for this in one request. */
  #withPrevious(changes: readonly WireChange[]): Promise<Told[]> {
    const { previous, compaction } = this.#store;
    // As in etcd, the changes of the revision of a compaction have no previous entries.
    const before = (change: WireChange) => (compaction.keeps(change.revision - 1) ? previous.before(change) : null);
    return Promise.all(changes.map(async (change) => ({ change, previous: await before(change) })));
  }
}

/** Returns the end of the next part of the changes. Changes of the same revision stay together. */
function endOfPart(changes: readonly WireChange[], from: number): number {
  let end = Math.min(from + READ_AT_ONCE, changes.length);
  while (end < changes.length && changes[end]?.revision === changes[end - 1]?.revision) end++;
  return end;
}
