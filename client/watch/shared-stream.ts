/**
 * A stream of changes that one or more watches share (docs/internals/store.md, "Watches"). It gives each proven change to the watches that want it.
 * Each watch has a revision `after`: it has already got all changes up to this revision.
 *
 * Invariants
 * 1. The stream begins at the lowest `after` of its watches. So no watch misses a change.
 * 2. A watch gets only changes whose revision is higher than its own `after`. So no watch gets a change twice.
 */
import { latin1 } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import type { WireChange } from "../../protocol/store/store-commands.ts";
import type { Clock } from "../base/ports.ts";
import type { Watch } from "./groups.ts";
import { bytesOf, type Proven } from "./proof.ts";
import { Routes } from "./routes.ts";
import { Stream, type StreamOptions, type Wanted } from "./stream.ts";

/**
 * Each watch gets a report about its progress at least this often, even if all new changes are for other watches. The report names the
 * revision up to which the watch has received all its changes.
 */
const PROGRESS_MS = 10_000;
/** A stream with at least this many answers a second is busy. Watches with busy streams should share one stream, which costs less. */
const BUSY_PER_SECOND = 5;
/**
 * If a stream carries more bytes a second than this, its cost is mostly the transport of the changes. This cost would be the same if
 * watches shared the stream.
 */
const BYTES_PER_SECOND_MAX = 1024 * 1024;
/** After this many changes that no watch wants any more, the stream should begin again for the watches that are left. */
const UNWANTED_MAX = 64;

export interface SharedStreamOptions
  extends Omit<StreamOptions, "wanted" | "after" | "shared" | "onProven" | "onEnded"> {
  readonly clock: Clock;
  readonly watches: readonly Watch[];
  /** Called after these watches have got changes. This function may close the stream. */
  onDelivered(stream: SharedStream, watches: Iterable<Watch>): void;
  onEnded(stream: SharedStream, error: QuorateError): void;
}

export class SharedStream {
  readonly stream: Stream;
  readonly #options: SharedStreamOptions;
  readonly #watches: Set<Watch>;
  readonly #routes: Routes<Watch>;
  #progressAt = 0;
  /** The number of answers with changes since the last call of `wasBusy`. `#bytes` is the size of these changes. */
  #answers = 0;
  #bytes = 0;
  #unwanted = 0;

  constructor(options: SharedStreamOptions) {
    const { watches, onEnded } = options;
    this.#options = options;
    this.#watches = new Set(watches);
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

  /** Returns the watches that use this stream. Before that, this method sets `after` of each watch to the newest delivered revision. */
  present(): readonly Watch[] {
    for (const watch of this.#watches) this.#move(watch);
    return [...this.#watches];
  }

  #move(watch: Watch): void {
    watch.after = Math.max(watch.after, this.stream.after);
  }

  /** Gives this watch no further changes. The replicas still send them. */
  remove(watch: Watch): void {
    this.#move(watch);
    this.#watches.delete(watch);
  }

  /** True if the replicas send too many changes that no watch wants any more. */
  get isWasteful(): boolean {
    return this.#watches.size * 2 <= this.#options.watches.length || this.#unwanted > UNWANTED_MAX;
  }

  /** True if some watches of this stream have ended, but the replicas still serve them. */
  get isPartlyUnused(): boolean {
    return this.#watches.size < this.#options.watches.length;
  }

  /** Returns true if this stream had many answers with few bytes since the last call, `seconds` ago. */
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

/**
 * Returns what all these watches want together. Equal sets of watches get equal results. So if several clients have the same watches, a
 * replica can send the same answer to all of them.
 */
function wantedBy(watches: readonly Watch[]): Wanted {
  const [first] = watches as [Watch];
  const ranges = new Map(watches.flatMap(({ wanted }) => wanted.ranges).map((range) => [nameOf(range), range]));
  const sorted = [...ranges].sort(([a], [b]) => (a < b ? -1 : 1));
  return { ...first.wanted, ranges: sorted.map(([, range]) => range) };
}

/** Returns a different text for each range. */
function nameOf({ from, to }: Wanted["ranges"][number]): string {
  return `${from.length}:${latin1(from)}${to === null ? "" : `:${latin1(to)}`}`;
}
