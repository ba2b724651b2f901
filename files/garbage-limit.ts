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

/** Call once, at program start. */
export function collectLessOften(): void {
  adapt();
  // V8 reads the setting after each full collection. The heap grows in between, so minor collections adapt it, too.
  new PerformanceObserver(adapt).observe({ entryTypes: ["gc"] });
}

function adapt(): void {
  const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics();
  const growth = Math.min(GROWTH_BYTES_MAX, limit * GROWTH_SHARE);
  // 0 is V8's default.
  setFlagsFromString(`--heap-growing-percent=${used < growth ? Math.round((100 * growth) / used) : 0}`);
}
