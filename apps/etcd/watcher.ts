/**
 * One watch of a client of the API server. It sends every change once and in order, and has sent all up to `position`.
 */
import type Long from "long";
import type { Wanted } from "../../client/watch/stream.ts";
import type { Subscription } from "../../client/watch/watches.ts";
import type { StoreEntry, WireChange } from "../../protocol/store/store-commands.ts";
import type { Store } from "./store.ts";
import type { WatchSlot } from "./watch-connections.ts";

/** `previous` is the key's entry before the change; undefined unless the client asked for it. */
export interface WatchedChange {
  readonly change: WireChange;
  readonly previous?: StoreEntry | null | undefined;
}

export interface WatcherOptions {
  readonly id: Long;
  /** Released when the watch is closed. */
  readonly place: WatchSlot;
  readonly wanted: Wanted;
  readonly after: number;
  /** Send each change with the key's previous entry. */
  readonly previous: boolean;
  /** Sends the changes up to the revision `upTo`. There may be none. */
  readonly tell: (changes: readonly WatchedChange[], upTo: number) => Promise<void>;
}

/** Previous entries are read in groups of about this many, because each may be large. */
const READ_AT_ONCE = 64;

export class Watcher {
  readonly id: Long;
  readonly #store: Store;
  readonly #options: WatcherOptions;
  #position: number;
  #subscription: Subscription;
  /** Callers of `renew` that wait for a new subscription. */
  #asking: (() => void)[] = [];
  /** Callers of `renew` that wait for the new subscription's first report. */
  #waiting: (() => void)[] = [];
  /** The revision that the callers of `renew` wait for. */
  #target = 0;
  #closed = false;

  /** @throws QuorateError BUSY */
  constructor(store: Store, options: WatcherOptions) {
    this.id = options.id;
    this.#store = store;
    this.#options = options;
    this.#position = options.after;
    try {
      this.#subscription = options.place.watch(options.wanted, options.after);
    } catch (error) {
      options.place.release();
      throw error;
    }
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
      // `renew` was called while changes were being sent. A new subscription would report nothing until the next write.
      if (this.#position >= this.#target) for (const resolve of this.#asking) resolve();
    }
  }

  async #tell(changes: readonly WireChange[], upTo: number): Promise<void> {
    if (changes.length === 0) await this.#options.tell([], upTo);
    for (let at = 0; at < changes.length;) {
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
   * Brings `position` up to date by resubscribing. Replicas report an idle watch's progress only every 10 seconds, but
   * report immediately on a new subscription, which `follow` opens. Resolves at its first report, or when `position`
   * reaches `target`.
   */
  renew(target: number): Promise<void> {
    this.#target = target;
    return new Promise((resolve) => {
      this.#asking.push(resolve);
      this.#subscription.feed.fail(new Error("the watch is restarting"), { atOnce: true });
    });
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#subscription.feed.fail(new Error("the watch was closed"), { atOnce: true });
    this.#subscription.close();
    this.#options.place.release();
    for (const resolve of [...this.#asking, ...this.#waiting]) resolve();
  }

  /** The next proven changes; null if the watch was closed, or has a new subscription. */
  async #next() {
    try {
      return await this.#subscription.feed.next();
    } catch (error) {
      if (this.#closed) return null;
      if (this.#asking.length === 0) throw error;
      this.#subscription.close();
      this.#subscription = this.#options.place.watch(this.#options.wanted, this.#position);
      this.#waiting.push(...this.#asking);
      this.#asking = [];
      return null;
    }
  }

  /** Fetches each change's previous entry. The SDK bundles these reads into one request. */
  #withPrevious(changes: readonly WireChange[]): Promise<WatchedChange[]> {
    const { previous, compaction } = this.#store;
    // As in etcd, the changes at the revision of a compaction have no previous entries.
    const before = (change: WireChange) => (compaction.keeps(change.revision - 1) ? previous.before(change) : null);
    return Promise.all(changes.map(async (change) => ({ change, previous: await before(change) })));
  }
}

/** Finds the end of the next group of changes, without splitting a revision. */
function endOfPart(changes: readonly WireChange[], from: number): number {
  let end = Math.min(from + READ_AT_ONCE, changes.length);
  while (end < changes.length && changes[end]?.revision === changes[end - 1]?.revision) end++;
  return end;
}
