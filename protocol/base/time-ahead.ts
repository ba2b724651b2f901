/** What is refused while agreed time is ahead of the clocks, and for how long (protocol section 4, "A lead"). */

/** A replica signs no note and no READY for a time that is further ahead of its clock. */
export const TIME_AHEAD_MS_MAX = 10_000;

export const TIME_AHEAD_ALARM = "TIME_AHEAD";

/**
 * The cause and the duration of a refusal. The lead shrinks at real speed while nothing is ordered, and at half of that
 * under steady writes. `refused` names what is refused, in the plural.
 */
export function timeAheadText(aheadMs: number, refused: string): string {
  const leftMs = Math.max(1_000, aheadMs - TIME_AHEAD_MS_MAX);
  const lasting = `${roughDurationText(leftMs)}, or up to ${roughDurationText(2 * leftMs)} under steady writes`;
  return `the cluster's time is ${roughDurationText(aheadMs)} ahead of the clocks, so ${refused} are refused for ${lasting}`;
}

/** Uses the largest unit that gives at least 2: "90 s", "45 min", "30 h", "12 days". */
export function roughDurationText(ms: number): string {
  const units = [
    ["days", 86_400_000],
    ["h", 3_600_000],
    ["min", 60_000],
  ] as const;
  for (const [unit, unitMs] of units) if (ms >= 2 * unitMs) return `${Math.round(ms / unitMs)} ${unit}`;
  return `${Math.round(ms / 1_000)} s`;
}

export const TIME_AHEAD_ADVICE = 'see "Correct a wrong clock" in docs/operating/troubleshooting.md';
