/**
 * Writes the state to disk at intervals, after execution and without delaying replies (protocol section 6). Each write
 * is one *group*: all changes of whole instances. Only executed instances are written, and only journaled ones are
 * executed, so the state store is never ahead of the journal.
 *
 * A *cut* ends a group at the instance just executed, to take the snapshot with which a checkpoint begins.
 */
import { assert } from "../../protocol/base/errors.ts";
import type { StateSnapshot, StateStore } from "../../storage/base/contract.ts";
import type { Clock } from "../ports/clock.ts";
import type { DriverObserver } from "../ports/observer.ts";
import type { Executor, Group } from "../service/executor.ts";
import type { ReplicaParts } from "./contract.ts";
import type { WakeUp } from "./wake-up.ts";

const INTERVAL_US = 400_000;
/**
 * Changes that wait long survive minor collections, and keep their buffers until a full one. So many changes are
 * written sooner. Few are not, because each sync can delay a lone put.
 */
const BUSY = { intervalUs: 50_000, bytes: 512 * 1024 };
/** Execution pauses while more than this many bytes of executed batches are missing from the state store. */
const UNWRITTEN_BYTES_MAX = 128 * 1024 * 1024;
/** Heap overhead of an unwritten change. */
const CHANGE_BYTES = 256;
/** A batch changes entries *in bulk* if they are at least this many, and no fewer than its bytes. */
const BULK_CHANGES_MIN = 1_000;
/** Bulk changes are executed much faster than written, so they would always fill `UNWRITTEN_BYTES_MAX`. */
const BULK_CHANGES_MAX = 50_000;
/** Maximum number of cuts waiting for the disk. */
const CUTS_MAX = 4;

export interface WritingReplica {
  readonly wakeUp: Pick<WakeUp, "by">;
  schedule(): void;
  failed(error: unknown): void;
}

type Parts = Pick<ReplicaParts, "executor"> & {
  readonly heap?: { readonly unwrittenBytesMax: number; changedInBulk(): void } | undefined;
  readonly storage: { readonly state: StateStore };
  readonly clock: Pick<Clock, "nowUs">;
  readonly observer: Pick<DriverObserver, "phase">;
};

interface Cut {
  readonly instance: number;
  /** The changes since the previous group; null if there are none. */
  readonly group: Group | null;
  readonly bytes: number;
  readonly then: (snapshot: StateSnapshot) => void;
}

export class WriteBehind {
  readonly #parts: Parts;
  readonly #executor: Executor;
  readonly #store: StateStore;
  readonly #replica: WritingReplica;
  /** Cuts not yet handed to the store, oldest first. */
  readonly #cuts: Cut[] = [];
  #active = false;
  #work: Promise<void> | null = null;
  #lastUs = 0;
  /** Size of the executed batches whose changes are not in a group yet. */
  #unwrittenBytes = 0;
  /** Size of the batches whose changes are in `#cuts`. */
  #cutBytes = 0;
  /** The buffered changes that `#unwrittenBytes` includes. */
  #countedChanges = 0;
  #bulkChanges = 0;

  constructor(parts: Parts, replica: WritingReplica) {
    this.#parts = parts;
    this.#executor = parts.executor;
    this.#store = parts.storage.state;
    this.#replica = replica;
  }

  /** Backpressure: no further batch may be executed. */
  get full(): boolean {
    const bytesMax = Math.min(this.#parts.heap?.unwrittenBytesMax ?? UNWRITTEN_BYTES_MAX, UNWRITTEN_BYTES_MAX);
    return this.#unwrittenBytes + this.#cutBytes > bytesMax || this.#bulkChanges > BULK_CHANGES_MAX;
  }

  executed(bytes: number, commands = 0): void {
    // A range deletion changes thousands of entries with one command, and a compaction with none.
    const { bufferedChanges } = this.#executor;
    const changes = Math.max(commands, bufferedChanges - this.#countedChanges);
    this.#countedChanges = bufferedChanges;
    // The extra byte makes an empty batch count, so that `write` stores its position too.
    this.#unwrittenBytes += bytes + changes * CHANGE_BYTES + 1;
    if (changes < Math.max(BULK_CHANGES_MIN, bytes)) return;
    this.#bulkChanges += changes;
    this.#parts.heap?.changedInBulk();
  }

  write(): void {
    if (this.#active || this.#unwrittenBytes === 0) return;
    const dueUs = this.#lastUs + (this.#unwrittenBytes < BUSY.bytes ? INTERVAL_US : BUSY.intervalUs);
    // When the buffer is full, execution is paused, and waiting for the interval would prolong the pause.
    if (this.#parts.clock.nowUs() < dueUs && !this.full) {
      this.#replica.wakeUp.by(dueUs);
      return;
    }
    this.#start(this.#take());
  }

  /**
   * Must run before the next instance executes. Once the current state is on disk, `then` gets its snapshot and must
   * close it. Returns false, and never calls `then`, if too many cuts are waiting.
   */
  cut(then: (snapshot: StateSnapshot) => void): boolean {
    if (this.#cuts.length >= CUTS_MAX) return false;
    const bytes = this.#unwrittenBytes;
    const { instance } = this.#executor.applied;
    this.#cuts.push({ instance, group: this.#take(), bytes, then });
    this.#cutBytes += bytes;
    if (!this.#active) this.#start(null);
    return true;
  }

  async finish(): Promise<void> {
    await this.#work;
    await this.#group(this.#take());
  }

  #take(): Group | null {
    this.#unwrittenBytes = 0;
    this.#countedChanges = 0;
    this.#bulkChanges = 0;
    return this.#executor.takeGroup();
  }

  #start(first: Group | null): void {
    this.#active = true;
    this.#work = this.#run(first).catch((error: unknown) => this.#replica.failed(error));
  }

  /** After a failure `#active` stays true, so no further write begins. */
  async #run(first: Group | null): Promise<void> {
    // Null if a cut has started this run. Without an `await`, the cut's write then begins within the call.
    if (first) await this.#group(first);
    for (let cut = this.#cuts.shift(); cut; cut = this.#cuts.shift()) {
      this.#cutBytes -= cut.bytes;
      if (cut.group) await this.#group(cut.group);
      assert(this.#store.applied.instance === cut.instance, "a cut group leaves the state store where it was cut");
      cut.then(await this.#store.snapshot());
    }
    this.#active = false;
  }

  async #group(group: Group | null): Promise<void> {
    const sinceUs = this.#parts.clock.nowUs();
    this.#lastUs = sinceUs;
    if (!group) return;
    await this.#store.write(group);
    this.#executor.groupDurable();
    this.#parts.observer.phase("state_write", (this.#parts.clock.nowUs() - sinceUs) / 1_000_000);
    // Execution may have waited for this write.
    this.#replica.schedule();
  }
}
