/**
 * Measures how full the heap is, which holds all keys (protocol section 8). The measure is the memory in use after the
 * last full collection, plus the service's net growth since. Garbage does not count, so a busy replica does not refuse
 * too early, and one whose keys were deleted accepts writes again before V8 has collected them.
 */

import { PerformanceObserver } from "node:perf_hooks";
import { getHeapSpaceStatistics } from "node:v8";
import { collectSoon, isFullCollection } from "../../platform/garbage-limit.ts";
import { GcTrigger } from "../../platform/gc-trigger.ts";
import { oldGenerationBytes } from "../../platform/heap-limit.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { REQUEST_HEAP_BYTES } from "../../protocol/ordering/packed-request.ts";
import type { Alarm, HeapUse } from "../../protocol/status.ts";
import type { HeapRoom } from "../requests/watches/watch-limit.ts";
import type { ProcessMemory } from "./process-memory.ts";

const MIB = 1024 * 1024;
/**
 * The share of the heap that keys may not fill. It is for transient data: requests, unwritten changes, caches, and
 * tables that double when they grow. Also, V8 may abort the process when consecutive collections leave over 80 % in
 * use.
 */
const RESERVE = 0.3;
const RESERVE_BYTES_MIN = 64 * MIB;
/**
 * Hysteresis: new keys are refused when only the reserve is free, and accepted again below this share of that limit.
 */
const FINE = 0.93;
/**
 * The replica halts after `FULL_TIMES` consecutive full collections that leave less than this share of the reserve
 * free. A single such collection may be caused by something other than the keys, such as a burst of requests.
 */
const FULL = 0.5;
const FULL_TIMES = 2;
/**
 * The share of the reserve that watches and connections may use, so that they go on while new keys are refused. Beyond
 * it they only borrow room that keys do not need yet.
 */
const CLIENTS_SHARE = FULL / 2;
const CLIENTS_ALLOWANCE_BYTES_MAX = 8 * MIB;
/**
 * While refusing keys, a replica forces a GC at this interval (at least `PAUSE_TIMES` GC durations), because an idle V8
 * runs none and freed memory would go unnoticed.
 */
const COLLECTED_MS_MAX = 5_000;
const PAUSE_TIMES = 100;
/**
 * At their full sizes, the caches, the pending requests and two groups of unwritten changes take this share of the heap
 * together. That exceeds the reserve, so they shrink in proportion when less is free, down to `BUFFERS_SCALE_MIN`.
 */
const BUFFERS_SHARE = 1 / 2;
const BUFFERS_SCALE_MIN = 1 / 16;
/** Maximum size of each cache. */
const CACHE_BYTES_MAX = 32 * MIB;
/**
 * The newest values take at most this share of the process's memory, and of the room that keys have left. That room
 * excludes the values themselves, so they are gone before a key is refused.
 */
const NEWEST_SHARE = 1 / 16;
const NEWEST_FREE_SHARE = 1 / 4;
/** The process is measured after this many bytes of requests or batches. */
const CHECK_BYTES = 2 * MIB;
/** The garbage that bulk changes may leave, as a share of the live heap. V8 alone lets a large heap grow fourfold. */
const BULK_GARBAGE_SHARE = 1 / 4;
const BULK_GARBAGE_BYTES_MIN = 32 * MIB;
/** A connection, with the keys of its client. */
const CONNECTION_HEAP_BYTES = 3_600;
const CONNECTIONS_SHARE = 1 / 16;

export interface HeapFigures {
  /** Maximum size of the old generation. */
  readonly bytesMax: number;
  /** Bytes of the old generation, including garbage. */
  used(): number;
  /** Calls back after each full collection, until the returned function is called. */
  collected(then: () => void): () => void;
  collect(): void;
  /** Starts a full collection that runs in the background. */
  collectSoon?(): void;
  nowMs(): number;
}

const REFUSED =
  "commands that add keys are refused with MEMORY_FULL once more than f replicas are low; delete keys and then compact the history (kv compact --all, with --propose among parties)";
const MORE_MEMORY =
  "give this replica more memory, and raise QUORATE_HEAP_MIB or a heap size in NODE_OPTIONS if one is set";
const HEAP_ALARM = `the heap, which holds all keys, is nearly full: ${REFUSED}, or ${MORE_MEMORY}`;
const PROCESS_ALARM = `the process is close to its memory limit: ${REFUSED}, or raise the limit; a larger heap does not help`;

export interface Guarded {
  readonly space: { memoryLow: boolean };
  /** The part of the held bytes that watches and connections take. It does not count towards MEMORY_LOW. */
  readonly lentBytes?: number;
  /** The newest values give way to keys, so they do not count towards MEMORY_LOW either. */
  readonly cache?: { readonly newestBytes: number; trim(): void };
  halt(error: unknown): void;
}

export class Heap {
  readonly bytesMax: number;
  readonly #figures: HeapFigures;
  readonly #process: ProcessMemory | undefined;
  readonly #close: () => void;
  #passedBytes = 0;
  #low = false;
  #alarm: Alarm | null = null;
  /** Bytes in use after the last full collection. */
  #live = 0;
  /** Bytes that the service held at that collection; null until the next check. */
  #heldThen: number | null = 0;
  #keptWhenGuarded = 0;
  /** Consecutive full collections that left too much in use. */
  #fullTimes = 0;
  /** When the last full collection ended, and how long a forced one takes. */
  #collectedAtMs = Number.NEGATIVE_INFINITY;
  #collectionMs = 0;
  /** True while waiting for the report of a forced collection. */
  #collecting = false;
  /**
   * The heap size from which the limits of buffers and caches follow. It is lower than the true one if little is free.
   */
  #scaledBytes: number;
  /** The estimate of the live heap from which it follows. */
  #usedBytes = 0;
  /** The newest values: now, and at their most since the last full collection, which frees those that were dropped. */
  readonly #cached = { bytes: 0, peakBytes: 0 };

  /** Without `process`, only the heap is bounded. */
  constructor(figures: HeapFigures = V8, process?: ProcessMemory) {
    this.#process = process;
    this.#figures = figures;
    this.bytesMax = figures.bytesMax;
    this.#scaledBytes = figures.bytesMax;
    this.#close = figures.collected(() => {
      this.#live = figures.used();
      this.#heldThen = null;
      this.#cached.peakBytes = this.#cached.bytes;
      this.#scaleBuffers(this.#live);
      const full = this.#live > this.#fullBytes;
      // Forced collections do not count, because only V8's own ones indicate memory pressure.
      if (!full) this.#fullTimes = 0;
      else if (!this.#collecting) this.#fullTimes++;
      this.#collecting = false;
      this.#collectedAtMs = figures.nowMs();
    });
  }

  get #reserveBytes(): number {
    return Math.max(this.#figures.bytesMax * RESERVE, RESERVE_BYTES_MIN);
  }

  get #fullBytes(): number {
    return this.bytesMax - this.#reserveBytes * FULL;
  }

  #scaleBuffers(usedBytes: number): void {
    this.#usedBytes = usedBytes;
    const fittingBytes = (this.#fullBytes - usedBytes) / BUFFERS_SHARE;
    this.#scaledBytes = Math.min(this.bytesMax, Math.max(fittingBytes, this.bytesMax * BUFFERS_SCALE_MIN));
  }

  /** The current limit for each cache. Caches use the reserve, so they may grow while new keys are refused. */
  get cacheBytesMax(): number {
    return Math.min(CACHE_BYTES_MAX, this.#scaledBytes / 32);
  }

  /** The current limit for the store's newest small values, which are outside the heap. */
  get newestBytesMax(): number {
    if (!this.#process) return this.cacheBytesMax;
    const freeBytes = this.#process.heapBytesMax - this.#usedBytes;
    return Math.max(0, Math.min(this.#process.limitBytes * NEWEST_SHARE, freeBytes * NEWEST_FREE_SHARE));
  }

  /** The limit for changes that pile up while the disk is slow. The group that is being written can be as large. */
  get unwrittenBytesMax(): number {
    return Math.min(this.#scaledBytes / 8, this.inFlightBytesMax);
  }

  /**
   * The limit for the batches that this replica proposes, because each is executed whole, however many changes are
   * unwritten. A write's cost is about the size of its change in the heap. Execution itself bounds what a batch
   * deletes.
   */
  get batchCostMax(): number {
    return this.#scaledBytes / 16;
  }

  /** The limit for requests waiting to be ordered. */
  get inFlightBytesMax(): number {
    return this.#process?.inFlightBytesMax ?? Number.POSITIVE_INFINITY;
  }

  /** The limit for their number, because even the shortest request takes objects in the heap. */
  get pendingRequestsMax(): number {
    return this.#scaledBytes / 16 / REQUEST_HEAP_BYTES;
  }

  /** The room for watches and connections: what keys have left free, and a part of the reserve. */
  roomFor(heldBytes: number): HeapRoom {
    const reservedBytes = this.#reserveBytes * CLIENTS_SHARE;
    const freeBytes = this.#liveBytesMax + reservedBytes - this.#estimate(heldBytes);
    return { freeBytes, reservedBytes, allowanceBytes: Math.min(CLIENTS_ALLOWANCE_BYTES_MAX, this.bytesMax / 128) };
  }

  /** What may be lent to these connections. Further ones count like keys, because nothing closes them. */
  lentTo(connections: number): number {
    return Math.min(connections * CONNECTION_HEAP_BYTES, this.bytesMax * CONNECTIONS_SHARE);
  }

  #estimate(heldBytes: number): number {
    this.#heldThen ??= heldBytes;
    return Math.max(0, this.#live + heldBytes - this.#heldThen);
  }

  /** True if the process's memory limit leaves less room for keys than the heap limit does. */
  get #isCramped(): boolean {
    return this.#liveBytesMax < this.bytesMax - this.#reserveBytes;
  }

  get #liveBytesMax(): number {
    const inProcess = (this.#process?.heapBytesMax ?? Number.POSITIVE_INFINITY) + this.#cached.peakBytes;
    return Math.min(this.bytesMax - this.#reserveBytes, inProcess);
  }

  /** Accounts for requests, batches or stored entries that were read into memory. */
  passed(bytes: number): void {
    this.#passedBytes += bytes;
    if (this.#passedBytes >= CHECK_BYTES) this.#checkProcess();
  }

  /** Called after a batch that has deleted a range or compacted, which `passed` does not see. */
  changedInBulk(): void {
    this.#checkProcess();
    const garbageBytesMax = Math.max(BULK_GARBAGE_BYTES_MIN, this.#live * BULK_GARBAGE_SHARE);
    if (this.#figures.used() > this.#live + garbageBytesMax) this.#figures.collectSoon?.();
  }

  #checkProcess(): void {
    this.#passedBytes = 0;
    if (this.#process?.measure()) this.#collect();
  }

  get alarm(): Alarm | null {
    return this.#alarm;
  }

  /** `heldBytes` estimates the service's heap use, with `Guarded.lentBytes`. */
  measure(heldBytes: number, lentBytes = 0): HeapUse {
    const heapBytes = Math.min(this.#figures.used(), this.#estimate(heldBytes));
    const heapBytesMax = this.#figures.bytesMax;
    this.#low = heapBytes - lentBytes > this.#liveBytesMax * (this.#low ? FINE : 1);
    const process = this.#process && {
      processBytes: this.#process.residentBytes,
      processBytesMax: this.#process.limitBytes,
    };
    return { heapBytes, heapBytesMax, low: this.#low, ...process };
  }

  /** Called after each batch, because fast writes could use up the reserve between two periodic checks. */
  executed(replica: Guarded, heldBytes: number): void {
    // Keys can grow while the total stays the same, because they take room back from watches.
    if (heldBytes - (replica.lentBytes ?? 0) - this.#keptWhenGuarded >= MIB) this.guard(replica, heldBytes);
  }

  /** Makes the replica refuse new keys while the heap is almost full, and halts it when the state does not fit. */
  guard(replica: Guarded, heldBytes: number): void {
    this.#keptWhenGuarded = heldBytes - (replica.lentBytes ?? 0);
    this.#checkProcess();
    this.#cached.peakBytes = Math.max(this.#cached.peakBytes, replica.cache?.newestBytes ?? 0);
    const { low, heapBytes } = this.measure(heldBytes, replica.lentBytes);
    this.#scaleBuffers(heapBytes);
    replica.cache?.trim();
    this.#cached.bytes = replica.cache?.newestBytes ?? 0;
    const idleMs = this.#figures.nowMs() - this.#collectedAtMs;
    if (low && idleMs >= Math.max(COLLECTED_MS_MAX, PAUSE_TIMES * this.#collectionMs)) this.#collect();
    const detail = this.#isCramped ? PROCESS_ALARM : HEAP_ALARM;
    this.#alarm = low ? { code: "MEMORY_LOW", detail, sinceMs: this.#alarm?.sinceMs ?? Date.now() } : null;
    replica.space.memoryLow = low;
    try {
      this.require();
    } catch (error) {
      replica.halt(error);
    }
  }

  #collect(): void {
    const beganMs = this.#figures.nowMs();
    this.#collecting = true;
    this.#figures.collect();
    this.#collectedAtMs = this.#figures.nowMs();
    this.#collectionMs = this.#collectedAtMs - beganMs;
  }

  /**
   * @throws QuorateError MEMORY_FULL when the keys do not fit. Otherwise V8 would soon abort without an explanation.
   */
  readonly require = (): void => {
    if (this.#fullTimes < FULL_TIMES) return;
    throw keysDoNotFit({ heapBytes: this.#live, heapBytesMax: this.bytesMax });
  };

  close(): void {
    this.#close();
  }
}

function keysDoNotFit(detail: { readonly heapBytes: number; readonly heapBytesMax: number }): QuorateError {
  const why = `the keys do not fit in the heap of ${Math.round(detail.heapBytesMax / MIB)} MiB`;
  const todo = `${MORE_MEMORY}; or delete keys while the other replicas are running`;
  return new QuorateError("MEMORY_FULL", `${why}; ${todo}`, detail);
}

/** Replaces the advice of `requireHeapRoom`, which is for a command. */
export function adviseReplica(error: unknown): never {
  if (!(error instanceof QuorateError) || error.code !== "MEMORY_FULL") throw error;
  throw keysDoNotFit({ heapBytes: Number(error.detail.heapBytes), heapBytesMax: Number(error.detail.heapBytesMax) });
}

export const V8: HeapFigures = {
  bytesMax: oldGenerationBytes(),
  used() {
    let bytes = 0;
    for (const { space_name: name, space_used_size: used } of getHeapSpaceStatistics()) {
      if (!name.startsWith("new")) bytes += used;
    }
    return bytes;
  },
  collected(then) {
    const observer = new PerformanceObserver((list) => {
      if (list.getEntries().some(isFullCollection)) then();
    });
    observer.observe({ entryTypes: ["gc"] });
    return () => observer.disconnect();
  },
  collect: () => new GcTrigger().collect(),
  collectSoon,
  nowMs: () => performance.now(),
};

/** The connections that stay open when the room is used up. */
export const CONNECTIONS_IN_FULL_HEAP = (V8.bytesMax * CONNECTIONS_SHARE) / CONNECTION_HEAP_BYTES;
