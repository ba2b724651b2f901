/**
 * Decides at which instances all members compute a root in order to notice divergence (protocol section 6, "Damage and
 * divergence"): at the first batch of each interval of agreed time. An interval is a power of two times the shortest.
 * So members that disagree on the state's size, as a diverged one may, still meet at the start of the longer interval.
 */
const INTERVAL_MS_MIN = 4 * 60_000;
/** Reading and hashing this much takes at most 2% of the shortest interval (docs/performance.md). */
const BYTES_PER_INTERVAL = 600_000_000;
/** An entry costs as much as this many bytes. */
const ENTRY_BYTES = 400;

export interface StateSize {
  readonly bytes: number;
  readonly entries: number;
}

export function rootIntervalMs({ bytes, entries }: StateSize): number {
  let times = 1;
  while (bytes + entries * ENTRY_BYTES > times * BYTES_PER_INTERVAL) times *= 2;
  return times * INTERVAL_MS_MIN;
}

/**
 * `beforeMs` and `nowMs` are the agreed times of two consecutive batches. A cluster's first batch has none before it.
 */
export function isTimedRootDue(beforeMs: number, nowMs: number, measure: () => StateSize): boolean {
  // This runs for every batch, so the state is measured only where some interval begins.
  if (beforeMs === 0 || nowMs - beforeMs <= nowMs % INTERVAL_MS_MIN) return false;
  return nowMs - beforeMs > nowMs % rootIntervalMs(measure());
}
