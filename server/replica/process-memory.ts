/**
 * Keeps the whole process within its memory limit (protocol section 8, "Memory"). V8 bounds only the heap; buffers,
 * LevelDB and the trees of mirrored prefixes are outside it.
 */

import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";
import { readVariable } from "../../platform/environment.ts";

const MIB = 1024 * 1024;
/** These two values must match launch.sh. */
const OUTSIDE_BYTES = 256 * MIB;
const HEAP_SHARE = 3 / 4;
/** Fractions of the limit: for long-lived data; at which a GC is forced; at which in-flight data is throttled most. */
const LASTING_SHARE = 0.75;
const COLLECT_SHARE = 0.85;
const THROTTLED_SHARE = 0.9;
/** A GC is forced only if the process has grown by this fraction of the limit since the last one. */
const GROWTH_SHARE = 1 / 24;
/** Memory used per in-flight byte, which is copied into several buffers and two queues. */
const COPIES = 12;
/** Enough for the largest request. */
const IN_FLIGHT_BYTES_MIN = 4 * MIB;
/** Measurement period: memory outside the heap counts as long-lived once it has been in use for a whole period. */
const PERIOD_MS = 2_500;

/** The heap size that `kv-server` chooses. */
export function heapFor(memoryBytes: number): number {
  return Math.max(0, memoryBytes - OUTSIDE_BYTES) * HEAP_SHARE;
}

/** The inverse of `heapFor`. */
export function memoryFor(heapBytes: number): number {
  return Math.ceil(heapBytes / HEAP_SHARE) + OUTSIDE_BYTES;
}

/** launch.sh sets the variable, because Node.js does not see the limits of enclosing control groups. */
function memoryLimit(): number {
  const limits = [
    totalmem(),
    process.constrainedMemory(),
    Number(readVariable(process.env, "QUORATE_MEMORY_MIB")) * MIB,
  ];
  return Math.min(...limits.filter((bytes) => bytes > 0));
}

/**
 * On Linux, excludes mapped files, such as LevelDB's tables: the kernel drops those pages before it kills a process.
 */
function residentBytes(): number {
  try {
    const kib = /^RssAnon:\s*(\d+)/m.exec(readFileSync("/proc/self/status", "latin1"))?.[1];
    if (kib !== undefined) return Number(kib) * 1024;
  } catch {
    // Not Linux, or no file descriptor is free.
  }
  const { heapTotal, external } = process.memoryUsage();
  return heapTotal + external;
}

export interface ProcessFigures {
  readonly limitBytes: number;
  resident(): number;
  /** The part of `resident` that belongs to the heap, with garbage and unused pages. */
  heap(): number;
  nowMs(): number;
}

function systemFigures(): ProcessFigures {
  const heap = (): number => getHeapStatistics().total_physical_size;
  return { limitBytes: memoryLimit(), resident: residentBytes, heap, nowMs: () => performance.now() };
}

export class ProcessMemory {
  readonly limitBytes: number;
  residentBytes = 0;
  readonly #figures: ProcessFigures;
  #leastSinceCollection = 0;
  /** The minimum memory outside the heap in the previous and the current period. */
  #outside = { before: 0, now: 0, sinceMs: Number.NEGATIVE_INFINITY };

  constructor(figures: ProcessFigures = systemFigures()) {
    this.#figures = figures;
    this.limitBytes = figures.limitBytes;
  }

  /** The room for live heap data after subtracting long-lived memory outside the heap. */
  get heapBytesMax(): number {
    return this.limitBytes * LASTING_SHARE - Math.min(this.#outside.before, this.#outside.now);
  }

  /** The limit for each queue of requests or changes. It shrinks as the process approaches its limit. */
  get inFlightBytesMax(): number {
    return Math.max(IN_FLIGHT_BYTES_MIN, (this.limitBytes * THROTTLED_SHARE - this.residentBytes) / COPIES);
  }

  /** Measures the process. True if the caller must collect garbage now. */
  measure(): boolean {
    const { limitBytes } = this;
    const resident = this.#figures.resident();
    const outside = Math.max(0, resident - this.#figures.heap());
    const nowMs = this.#figures.nowMs();
    this.residentBytes = resident;
    if (nowMs - this.#outside.sinceMs < PERIOD_MS) this.#outside.now = Math.min(this.#outside.now, outside);
    else this.#outside = { before: this.#outside.now, now: outside, sinceMs: nowMs };
    this.#leastSinceCollection = Math.min(this.#leastSinceCollection, resident);
    if (resident <= Math.max(limitBytes * COLLECT_SHARE, this.#leastSinceCollection + limitBytes * GROWTH_SHARE)) {
      return false;
    }
    this.#leastSinceCollection = resident;
    return true;
  }
}
