/**
 * Measures how full the heap is, in which a replica keeps all keys (protocol section 8). Garbage does not count as used memory. The
 * measure is the memory in use after the last full collection, plus what the service has added since then, minus what it has removed. So a
 * busy replica does not refuse commands too early. A replica whose keys were deleted accepts commands again before V8 has collected these
 * keys.
 */
import { constants, PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { Alarm } from "../ports/alarm.ts";
import { Garbage } from "./garbage.ts";

const MIB = 1024 * 1024;
/**
 * The *reserve* is the share of the heap that keys may not fill. It is for data that comes and goes: requests, changes that are not on disk
 * yet, caches, and tables that double their size when they grow. There is another reason for the reserve: V8 may end the process when
 * several consecutive collections leave more than 80 % of the heap in use. The reserve is never smaller than `RESERVE_BYTES_MIN`.
 */
const RESERVE = 0.3;
const RESERVE_BYTES_MIN = 64 * MIB;
/**
 * Commands that add keys are refused when only the reserve is still free. They are accepted again when the memory in use is below this
 * share of the heap without the reserve. This limit is lower than the first one, so that the replica does not change between the two states
 * all the time.
 */
const FINE = 0.93;
/**
 * If less than this share of the reserve is free after a full garbage collection, the heap is too full. After `FULL_TIMES` consecutive
 * collections with this result, the replica halts, because the keys do not fit in its heap. A single result of this kind may have another
 * cause, such as many requests at the same time.
 */
const FULL = 0.5;
const FULL_TIMES = 2;
/**
 * V8 collects no garbage in an idle replica, so the replica would not notice that it has room for keys again. A replica that refuses keys
 * therefore makes a full collection itself when the last one is this old. If collections take long, the pause between them is longer: it is
 * at least `PAUSE_TIMES` times the duration of a collection.
 */
const COLLECTED_MS_MAX = 5_000;
const PAUSE_TIMES = 100;
/** The limit of each cache, for a heap of 1 GiB and more. */
const CACHE_BYTES_MAX = 32 * MIB;

/** The source of the figures about the heap. It is V8, except in tests. */
export interface HeapFigures {
  /** The most bytes that the old generation may use. This is the part of V8's heap for data that is kept for long. */
  readonly bytesMax: number;
  /** Returns how many bytes of the old generation are in use, including garbage. */
  used(): number;
  /** Calls back after each full collection, until the returned function is called. */
  collected(then: () => void): () => void;
  /** Makes a full collection now. */
  collect(): void;
  nowMs(): number;
}

const ALARM =
  "little is left of the heap, where all keys are: commands that add keys are refused with MEMORY_FULL; delete keys and then the history (kv compact), or give this replica more memory (QUORATE_HEAP_MIB)";

/** How much of the heap is in use, as `/status` shows it. */
export interface HeapUse {
  readonly heapBytes: number;
  readonly heapBytesMax: number;
  /** True while commands that add keys are refused. */
  readonly low: boolean;
}

/** The parts of the running replica (driver.ts) that `Heap` uses. */
export interface Guarded {
  readonly space: { memoryLow: boolean };
  halt(error: unknown): void;
}

export class Heap {
  readonly #figures: HeapFigures;
  readonly #close: () => void;
  #low = false;
  #alarm: Alarm | null = null;
  /** Bytes in use after the last full collection. */
  #live = 0;
  /** Bytes that the service held at the last full collection. Null if this is not known yet. */
  #heldThen: number | null = 0;
  /** The number of consecutive full collections that left too much memory in use. */
  #fullTimes = 0;
  /** When the last full collection ended, and how long a collection by this replica takes. */
  #collectedAtMs = Number.NEGATIVE_INFINITY;
  #collectionMs = 0;
  /** True while the replica waits for the result of its own collection. */
  #collecting = false;

  constructor(figures: HeapFigures = V8) {
    this.#figures = figures;
    this.#close = figures.collected(() => {
      this.#live = figures.used();
      this.#heldThen = null;
      const full = this.#live > figures.bytesMax - this.#reserveBytes * FULL;
      // Only V8's own collections show that V8 needs memory, and could soon end the process.
      if (!full) this.#fullTimes = 0;
      else if (!this.#collecting) this.#fullTimes++;
      this.#collecting = false;
      this.#collectedAtMs = figures.nowMs();
    });
  }

  get #reserveBytes(): number {
    return Math.max(this.#figures.bytesMax * RESERVE, RESERVE_BYTES_MIN);
  }

  /**
   * The size limit of each cache. The caches use a part of the reserve, so they may still grow while commands that add keys are refused.
   */
  get cacheBytesMax(): number {
    return Math.min(CACHE_BYTES_MAX, this.#figures.bytesMax / 32);
  }

  /** The limit for changes that are not on disk yet. Their number grows while the disk is slow. */
  get unwrittenBytesMax(): number {
    return this.#figures.bytesMax / 8;
  }

  /** The alarm that is raised while commands that add keys are refused. */
  get alarm(): Alarm | null {
    return this.#alarm;
  }

  /** Measures how full the heap is. `heldBytes` is roughly the number of bytes that the service holds in the heap. */
  look(heldBytes: number): HeapUse {
    this.#heldThen ??= heldBytes;
    const heapBytes = Math.min(this.#figures.used(), Math.max(0, this.#live + heldBytes - this.#heldThen));
    const heapBytesMax = this.#figures.bytesMax;
    this.#low = heapBytes > (heapBytesMax - this.#reserveBytes) * (this.#low ? FINE : 1);
    return { heapBytes, heapBytesMax, low: this.#low };
  }

  /**
   * Makes a replica refuse commands that add keys while the heap is almost full. Halts the replica when the state of the cluster does not
   * fit in the heap.
   */
  guard(replica: Guarded, heldBytes: number): void {
    const { low } = this.look(heldBytes);
    if (low) this.#collect();
    if (!low) this.#alarm = null;
    else this.#alarm ??= { code: "MEMORY_LOW", detail: ALARM, sinceMs: Date.now() };
    replica.space.memoryLow = low;
    try {
      this.require();
    } catch (error) {
      replica.halt(error);
    }
  }

  /** Collects garbage if the last collection is old. It may show that there is room for keys again. */
  #collect(): void {
    const beganMs = this.#figures.nowMs();
    if (beganMs - this.#collectedAtMs < Math.max(COLLECTED_MS_MAX, PAUSE_TIMES * this.#collectionMs)) return;
    this.#collecting = true;
    this.#figures.collect();
    this.#collectedAtMs = this.#figures.nowMs();
    this.#collectionMs = this.#collectedAtMs - beganMs;
  }

  /** @throws QuorateError MEMORY_FULL when the keys do not fit. Otherwise V8 would soon end the process without saying why. */
  readonly require = (): void => {
    if (this.#fullTimes < FULL_TIMES) return;
    const { bytesMax } = this.#figures;
    const why = `the keys do not fit the heap of ${Math.round(bytesMax / MIB)} MiB`;
    const todo = "give this replica more memory (QUORATE_HEAP_MIB), or delete keys while the other replicas run";
    throw new QuorateError("MEMORY_FULL", `${why}; ${todo}`, { heapBytes: this.#live, heapBytesMax: bytesMax });
  };

  /** Ends the measurements. */
  close(): void {
    this.#close();
  }
}

/**
 * Returns the greatest size of the old generation, in bytes. The limit that V8 reports includes the young generation (48 MiB up to Node.js
 * 22, 192 MiB later), unless an option sets the size of the old generation.
 */
function oldGenerationMax(): number {
  const options = `${process.env.NODE_OPTIONS ?? ""} ${process.execArgv.join(" ")}`;
  const told = [...options.matchAll(/--max[-_]old[-_]space[-_]size[= ](\d+)/g)].at(-1)?.[1];
  if (told !== undefined) return Number(told) * MIB;
  const { heap_size_limit: limit } = getHeapStatistics();
  return limit - Math.min(192 * MIB, limit / 2);
}

const V8: HeapFigures = {
  bytesMax: oldGenerationMax(),
  used() {
    let bytes = 0;
    for (const { space_name: name, space_used_size: used } of getHeapSpaceStatistics()) {
      if (!name.startsWith("new")) bytes += used;
    }
    return bytes;
  },
  collected(then) {
    const observer = new PerformanceObserver((list) => {
      // The TypeScript types for Node.js 20 do not contain the field `detail`.
      const entries: readonly object[] = list.getEntries();
      const full = ({ detail }: { readonly detail?: { readonly kind?: number } }): boolean =>
        detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
      if (entries.some(full)) then();
    });
    observer.observe({ entryTypes: ["gc"] });
    return () => observer.disconnect();
  },
  collect: () => new Garbage().collect(),
  nowMs: () => performance.now(),
};
