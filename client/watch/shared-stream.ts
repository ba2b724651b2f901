/**
 * Distributes the proven changes of one stream to the watches that share it. Invariants:
 * 1. The stream begins at the lowest `after` of its watches, so no watch misses a change.
 * 2. A watch gets only changes above its own `after`, so it gets none twice.
 * 3. A watch hears of the first report above its `after`. In an idle cluster, no later one may follow.
 */

import { countBefore } from "../../protocol/base/binary-search.ts";
import { latin1 } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { WireChange } from "../../protocol/store/store-commands.ts";
import type { Clock } from "../base/ports.ts";
import type { Watch } from "./groups.ts";
import { bytesOf, type Proven } from "./proof.ts";
import { Stream, type StreamOptions, type Wanted } from "./stream.ts";

/** Each watch gets a progress update at least this often, even if no change matches it. */
const PROGRESS_MS = 10_000;
/** Streams with this many answers per second should be merged. */
const BUSY_PER_SECOND = 5;
/** Above this rate, transfer dominates the cost, and merging streams does not help. */
const BYTES_PER_SECOND_MAX = 1024 * 1024;
/** The stream is restarted after this many changes for closed watches. */
const UNWANTED_MAX = 64;

export interface SharedStreamOptions
  extends Omit<StreamOptions, "wanted" | "after" | "shared" | "onProven" | "onEnded"> {
  readonly clock: Clock;
  readonly watches: readonly Watch[];
  /** This callback may close the stream. */
  onDelivered(stream: SharedStream, watches: Iterable<Watch>): void;
  onEnded(stream: SharedStream, error: QuorateError): void;
}

export class SharedStream {
  readonly stream: Stream;
  readonly #options: SharedStreamOptions;
  readonly #watches: Set<Watch>;
  readonly #routes: Routes<Watch>;
  /** The watches whose `after` the stream has not passed yet. */
  readonly #ahead: Set<Watch>;
  #progressAt = 0;
  /** Answers with changes, and their bytes, since the last `wasBusy`. */
  #answers = 0;
  #bytes = 0;
  #unwanted = 0;

  constructor(options: SharedStreamOptions) {
    const { watches, onEnded } = options;
    this.#options = options;
    this.#watches = new Set(watches);
    this.#ahead = new Set(watches);
    this.#routes = new Routes(watches);
    this.stream = new Stream({
      ...options,
      wanted: wantedBy(watches),
      shared: watches.length > 1,
      after: Math.min(...watches.map(({ after }) => after)),
      onProven: (proven) => this.#deliver(proven),
      onEnded: (error) => onEnded(this, error),
    });
  }

  /** The remaining watches, each with its position (`after`) updated. */
  present(): readonly Watch[] {
    for (const watch of this.#watches) this.#move(watch);
    return [...this.#watches];
  }

  #move(watch: Watch): void {
    watch.after = Math.max(watch.after, this.stream.after);
  }

  /** Removes a watch locally. The replicas still send its changes. */
  remove(watch: Watch): void {
    this.#move(watch);
    this.#watches.delete(watch);
    this.#ahead.delete(watch);
  }

  get isWasteful(): boolean {
    return this.#watches.size * 2 <= this.#options.watches.length || this.#unwanted > UNWANTED_MAX;
  }

  get isPartlyUnused(): boolean {
    return this.#watches.size < this.#options.watches.length;
  }

  /** Whether the stream had many small answers since the last call, `seconds` ago. */
  wasBusy(seconds: number): boolean {
    const busy = this.#answers >= BUSY_PER_SECOND * seconds && this.#bytes <= BYTES_PER_SECOND_MAX * seconds;
    this.#answers = 0;
    this.#bytes = 0;
    return busy;
  }

  #deliver({ upTo, changes }: Proven): void {
    const now = this.#options.clock.monotonicMs();
    const shares = new Map<Watch, WireChange[]>();
    if (changes.length === 0 || now >= this.#progressAt) {
      this.#progressAt = now + PROGRESS_MS;
      for (const watch of this.#watches) if (watch.after < upTo) shares.set(watch, []);
    }
    for (const watch of this.#ahead) {
      if (watch.after >= upTo) continue;
      this.#ahead.delete(watch);
      shares.set(watch, []);
    }
    for (const change of changes) {
      this.#bytes += bytesOf(change);
      const wanting = this.#routes.to(change.key).filter((watch) => this.#watches.has(watch));
      if (wanting.length === 0) this.#unwanted++;
      for (const watch of wanting) {
        if (change.revision <= watch.after) continue;
        const share = shares.get(watch);
        if (share) share.push(change);
        else shares.set(watch, [change]);
      }
    }
    if (changes.length > 0) this.#answers++;
    for (const [watch, share] of shares) watch.feed.put({ upTo, changes: share });
    this.#options.onDelivered(this, shares.keys());
  }
}

/** The union of the watches' ranges, in canonical form, so that a replica can share one answer among clients. */
function wantedBy(watches: readonly Watch[]): Wanted {
  const [first] = watches as [Watch];
  const ranges = new Map(watches.flatMap(({ wanted }) => wanted.ranges).map((range) => [nameOf(range), range]));
  const sorted = [...ranges].sort(([a], [b]) => (a < b ? -1 : 1));
  return { ...first.wanted, ranges: sorted.map(([, range]) => range) };
}

function nameOf({ from, to }: Wanted["ranges"][number]): string {
  return `${from.length}:${latin1(from)}${to === null ? "" : `:${latin1(to)}`}`;
}

interface Route<T> extends KeyRange {
  readonly owner: T;
}

/**
 * Finds the watches that match a key. The bounds of all ranges divide the key space into *sections*. All keys in a
 * section match the same watches, so results are cached per section.
 */
export class Routes<T extends { readonly wanted: Wanted }> {
  readonly #routes: readonly Route<T>[];
  /** The first key of each section, ascending. */
  readonly #begins: readonly string[];
  readonly #owners = new Map<number, readonly T[]>();

  constructor(owners: Iterable<T>) {
    this.#routes = [...owners].flatMap((owner) =>
      owner.wanted.ranges.map(({ from, to }) => ({ from: latin1(from), to: to && latin1(to), owner })),
    );
    const ends = this.#routes.flatMap(({ from, to }) => (to === null ? [from] : [from, to]));
    this.#begins = [...new Set(ends)].sort();
  }

  to(key: Uint8Array): readonly T[] {
    const section = this.#sectionOf(latin1(key));
    const known = this.#owners.get(section);
    if (known) return known;
    const begin = this.#begins[section];
    const wanting = this.#routes.filter(
      ({ from, to }) => begin !== undefined && from <= begin && (to === null || begin < to),
    );
    const owners = [...new Set(wanting.map(({ owner }) => owner))];
    this.#owners.set(section, owners);
    return owners;
  }

  /** Returns -1 for a key below the first section. */
  #sectionOf(key: string): number {
    return countBefore(this.#begins, (begin) => begin <= key) - 1;
  }
}
