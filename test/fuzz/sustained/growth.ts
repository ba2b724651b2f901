/**
 * Tells a leak from a queue or cache that fills up. A load is watched in windows of equal length. A window counts with
 * its lowest sample, which leaves out what is only in flight.
 */
const MIB = 1024 * 1024;

/** Bytes in use after a full collection. */
export interface Sample {
  readonly heap: number;
  /** Buffers are outside the heap, but an object in the heap keeps them alive. */
  readonly buffers: number;
}

/** A rise below this, per window, is noise. */
const STEP: Sample = { heap: MIB / 2, buffers: 8 * MIB };
/**
 * Bounded structures may take this much: in the heap the reserve that a replica leaves them, outside it their limits.
 */
export const ALLOWED: Sample = { heap: 32 * MIB, buffers: 512 * MIB };
/** Unwritten changes and the requests behind them may take half of the heap, as far as that is free below its halt. */
const WRITES_ALLOWED = { heap: 96 * MIB, below: 160 * MIB };
/** The first window includes the time in which the queues fill. */
const WINDOWS_MIN = 3;
const WINDOWS_MAX = 60;
const KINDS = ["heap", "buffers"] as const;

export function lowest(samples: readonly Sample[]): Sample {
  const least = (kind: keyof Sample): number => Math.min(...samples.map((sample) => sample[kind]));
  return { heap: least("heap"), buffers: least("buffers") };
}

/**
 * `windows` begins with the state before the load. "rising" asks for another window. A load that `adds` watches and
 * ends none, or unwritten changes, may take the heap that they are allowed, but must still become flat.
 */
export function judgeGrowth(windows: readonly Sample[], adds?: "watches" | "changes"): "flat" | "rising" | "leak" {
  if (windows.length <= WINDOWS_MIN) return "rising";
  const [first, last] = [windows[0], windows.at(-1)] as [Sample, Sample];
  const rose = (kind: keyof Sample, back: number): boolean =>
    last[kind] - (windows.at(-1 - back) as Sample)[kind] > back * STEP[kind];
  const rising = KINDS.filter((kind) => rose(kind, 2));
  if (rising.length === 0) return "flat";
  const isSteady = windows.length > 2 * WINDOWS_MIN;
  const bounded = rising.filter((kind) => kind !== "heap" || adds !== "watches");
  const forWrites = adds === "changes" ? Math.min(WRITES_ALLOWED.heap, WRITES_ALLOWED.below - first.heap) : 0;
  const allowed: Sample = { ...ALLOWED, heap: Math.max(ALLOWED.heap, forWrites) };
  const exceeds = bounded.some((kind) => rose(kind, 1) && last[kind] - first[kind] > allowed[kind]);
  return (isSteady && exceeds) || windows.length > WINDOWS_MAX ? "leak" : "rising";
}

export function describeGrowth(windows: readonly Sample[]): string {
  const row = (kind: keyof Sample): string => windows.map((window) => Math.round(window[kind] / MIB)).join(" ");
  return `heap ${row("heap")} MiB; buffers ${row("buffers")} MiB`;
}
