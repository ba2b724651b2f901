/**
 * Ends a load of keys with an error while the heap still has room to clean up. At its limit, V8 aborts the process,
 * which explains nothing and leaves temporary files behind (decision 055).
 */
import { getHeapStatistics } from "node:v8";
import { QuorateError } from "../protocol/base/errors.ts";
import { GcTrigger } from "./gc-trigger.ts";
import { oldGenerationBytes } from "./heap-limit.ts";

const MIB = 1024 * 1024;
/** V8 may abort when consecutive collections leave less than this share free. */
const RESERVE = 0.2;
/** Half of it must hold what is loaded between two checks. */
const RESERVE_BYTES_MIN = 32 * MIB;

export interface HeapGauge {
  readonly bytesMax: number;
  /** Includes garbage, and the young generation, whose survivors must fit into the old one. */
  used(): number;
  collect(): void;
}

export const OWN_HEAP: HeapGauge = {
  bytesMax: oldGenerationBytes(),
  used: () => getHeapStatistics().used_heap_size,
  collect: () => new GcTrigger().collect(),
};

/**
 * Call it after each page or batch. It takes a microsecond until the heap is nearly full.
 * @throws QuorateError MEMORY_FULL
 */
export function requireHeapRoom(heap: HeapGauge = OWN_HEAP): void {
  const { bytesMax } = heap;
  const reserveBytes = Math.min(bytesMax / 2, Math.max(bytesMax * RESERVE, RESERVE_BYTES_MIN));
  // Garbage may take half of the reserve, or a load that just fits would collect at every call.
  if (heap.used() <= bytesMax - reserveBytes / 2) return;
  heap.collect();
  const heapBytes = heap.used();
  if (heapBytes <= bytesMax - reserveBytes) return;
  const why = `the keys do not fit in the heap of ${Math.round(bytesMax / MIB)} MiB`;
  const todo = "give this command a larger one with NODE_OPTIONS=--max-old-space-size=MIB";
  throw new QuorateError("MEMORY_FULL", `${why}; ${todo}`, { heapBytes, heapBytesMax: bytesMax });
}
