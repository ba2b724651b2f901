/**
 * Makes V8 collect garbage less often while the heap is small. V8 counts new buffers as heap growth, which triggers full collections. With
 * 64 KiB values and a small heap, these run several times a second and take a third of the CPU time.
 * The setting affects the whole process, so libraries must not use it.
 */
import { PerformanceObserver } from "node:perf_hooks";
import { getHeapStatistics, setFlagsFromString } from "node:v8";

const MIB = 1024 * 1024;
/** How much a small heap and its buffers may grow before a full collection. */
const GROWTH_BYTES_MAX = 160 * MIB;
/** The growth is also limited to this fraction of the heap limit. */
const GROWTH_SHARE = 1 / 4;

/**
 * The V8 of Node.js 24 has a separate limit for buffers: it starts a full collection after each 64 MiB, unless told to count them
 * with the heap.
 */
const HAS_BUFFER_LIMIT = process.versions.v8.startsWith("13.6.");

/** Call once, at program start. */
export function collectLessOften(): void {
  adapt();
  // V8 reads the settings after each full collection. The heap grows in between, so minor collections adapt them, too.
  new PerformanceObserver(adapt).observe({ entryTypes: ["gc"] });
  // The code cache (build/start-program.ts) is written at exit, and V8 accepts it only with the options of that moment.
  process.prependOnceListener("exit", () => allowGrowth(0));
}

function adapt(): void {
  const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics();
  const growth = Math.min(GROWTH_BYTES_MAX, limit * GROWTH_SHARE);
  allowGrowth(used < growth ? Math.round((100 * growth) / used) : 0);
}

/** 0 restores V8's defaults. */
function allowGrowth(percent: number): void {
  setFlagsFromString(`--heap-growing-percent=${percent}`);
  if (HAS_BUFFER_LIMIT) setFlagsFromString(`--${percent > 0 ? "" : "no-"}external-memory-accounted-in-global-limit`);
}
