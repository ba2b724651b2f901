/**
 * Sets how much garbage V8 may keep while the heap is small (decision 055). V8 counts new buffers as heap growth: with
 * 64 KiB values, full collections would run several times a second and take a third of the CPU time. A replica's
 * allowance follows their frequency. The setting affects the whole process, so libraries must not use it.
 */
import { constants, type PerformanceEntry, PerformanceObserver } from "node:perf_hooks";
import { getHeapStatistics, setFlagsFromString } from "node:v8";

const MIB = 1024 * 1024;
/** How much a small heap and its buffers may grow before a full collection. */
const GROWTH_BYTES_MIN = 20 * MIB;
const GROWTH_BYTES_MAX = 160 * MIB;
/** The growth is also limited to this fraction of the heap limit. */
const GROWTH_SHARE = 1 / 4;
/** The intended time between two full collections. */
const INTERVAL_MS = 2_000;

/**
 * V8 prints an error for an option that it does not know, and a later version may drop those for the marking trigger
 * and for buffers. garbage-limit.test.ts fails on a version that this excludes.
 */
const HAS_OPTIONS = Number.parseInt(process.versions.v8, 10) <= 14;

let marking: "unmanaged" | "usual" | "early" = "unmanaged";

/**
 * Makes V8 begin an incremental full collection; a forced one would stop the process for seconds if the heap is large.
 * Does nothing without `collectLessOften`.
 */
export function collectSoon(): void {
  if (marking === "usual") setMarking("early");
}

function setMarking(next: "usual" | "early"): void {
  if (!HAS_OPTIONS || marking === next) return;
  marking = next;
  // The percentage of the allowed growth at which marking begins; 0 leaves it to V8.
  setFlagsFromString(`--incremental-marking-hard-trigger=${next === "early" ? 5 : 0}`);
}

/** The allowance after a full collection that came `intervalMs` after the previous one. */
export function adaptGrowth(growthBytes: number, intervalMs: number): number {
  const fitting = growthBytes * Math.min(3, INTERVAL_MS / intervalMs);
  return Math.min(GROWTH_BYTES_MAX, Math.max(GROWTH_BYTES_MIN, fitting));
}

export function isFullCollection(entry: PerformanceEntry): boolean {
  // The types lack `detail`.
  const { detail } = entry as { readonly detail?: { readonly kind?: number } };
  return detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR;
}

/** Call once, at program start. Unless it `adapts`, the allowance is always the largest. */
export function collectLessOften({ adapts } = { adapts: false }): void {
  let growthBytes = adapts ? GROWTH_BYTES_MIN : GROWTH_BYTES_MAX;
  let collectedMs = Number.NEGATIVE_INFINITY;
  apply(growthBytes);
  marking = "usual";
  // V8 reads the settings after each full collection. The heap grows in between, so minor collections apply them, too.
  new PerformanceObserver((list) => {
    for (const { startTime } of list.getEntries().filter(isFullCollection)) {
      if (adapts) growthBytes = adaptGrowth(growthBytes, startTime - collectedMs);
      collectedMs = startTime;
      setMarking("usual");
    }
    apply(growthBytes);
  }).observe({ entryTypes: ["gc"] });
  // The code cache (build/start-program.ts) is written at exit, and V8 accepts it only with the options of that moment.
  process.prependOnceListener("exit", () => {
    allowGrowth(0);
    setMarking("usual");
  });
}

function apply(growthBytes: number): void {
  const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics();
  const most = Math.min(GROWTH_BYTES_MAX, limit * GROWTH_SHARE);
  allowGrowth(used < most ? Math.ceil((100 * Math.min(growthBytes, most)) / used) : 0);
}

/** 0 restores V8's defaults. */
function allowGrowth(percent: number): void {
  setFlagsFromString(`--heap-growing-percent=${percent}`);
  // Unless V8 counts buffers with the heap, it starts a full collection after each 64 MiB of them.
  if (HAS_OPTIONS) setFlagsFromString(`--${percent > 0 ? "" : "no-"}external-memory-accounted-in-global-limit`);
}
