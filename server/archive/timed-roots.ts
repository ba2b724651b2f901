/**
 * Decides at which instances all members compute a root in order to notice divergence (protocol section 6, "Damage and
 * divergence"): at the first batch of each interval of agreed time. An interval is a power of two times the shortest.
 * So members that disagree on the state's size, as a diverged one may, still meet at the start of the longer interval.
 */
const INTERVAL_MS_MIN = 4 * 60_000;
/** The interval of summaries, and the shortest one of early roots (split-watch.ts). */
const SUMMARY_MS = INTERVAL_MS_MIN / 16;
/** Reading and hashing this much takes at most 2% of the shortest interval (docs/performance.md). */
const BYTES_PER_INTERVAL = 600_000_000;
/** An entry costs as much as this many bytes. */
const ENTRY_BYTES = 400;

export interface StateSize {
  readonly bytes: number;
  readonly entries: number;
}

/** The time of which one root of this state takes at most 2%. */
export function rootSpacingMs({ bytes, entries }: StateSize): number {
  return (INTERVAL_MS_MIN * (bytes + entries * ENTRY_BYTES)) / BYTES_PER_INTERVAL;
}

export function rootIntervalMs(size: StateSize, leastMs: number = INTERVAL_MS_MIN): number {
  let intervalMs = leastMs;
  while (rootSpacingMs(size) > intervalMs) intervalMs *= 2;
  return intervalMs;
}

/**
 * `beforeMs` and `nowMs` are the agreed times of two consecutive batches. A cluster's first batch has none before it.
 */
export function isTimedRootDue(beforeMs: number, nowMs: number, measure: () => StateSize): boolean {
  // This runs for every batch, so the state is measured only where some interval begins.
  return begins(INTERVAL_MS_MIN, beforeMs, nowMs) && begins(rootIntervalMs(measure()), beforeMs, nowMs);
}

export function isSummaryDue(beforeMs: number, nowMs: number): boolean {
  return begins(SUMMARY_MS, beforeMs, nowMs);
}

/** Like `isTimedRootDue`, with intervals as short as the state's size allows. */
export function isEarlyRootDue(beforeMs: number, nowMs: number, size: StateSize): boolean {
  return begins(rootIntervalMs(size, SUMMARY_MS), beforeMs, nowMs);
}

function begins(intervalMs: number, beforeMs: number, nowMs: number): boolean {
  return beforeMs !== 0 && nowMs - beforeMs > nowMs % intervalMs;
}
