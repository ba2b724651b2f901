/**
 * Computes the cluster's time from the times that its replicas report (protocol section 3, "Clocks of clients"). A client normally
 * uses its own clock. If that clock differs much from the time that the replicas report, the client uses the replicas' time. So the
 * client's deadlines, session numbers and statements have the right times even if its clock is wrong.
 *
 * Invariant: up to f lying replicas cannot make the result wrong. The result is the median of at least 2f+1 answers, so it lies between the
 * answers of correct replicas.
 */
import type { View } from "../../protocol/ordering/view.ts";
import type { Clock } from "../base/ports.ts";

/** The client's own clock counts as correct if it differs from the cluster's time by at most this much. */
const TOLERANCE_MS = 5_000;

/**
 * Returns the number of milliseconds to add to the client's own clock to get the cluster's time. The result is 0 unless the two times
 * differ much. The argument `told` has one entry for each replica that reported its time. Replicas report their times at different moments.
 * So each entry is the reported time minus the time that the client's monotonic clock showed at that moment.
 */
export function clockCorrectionMs(clock: Clock, view: Pick<View, "witnesses">, told: readonly number[]): number {
  if (told.length < view.witnesses) return 0;
  const median = [...told].sort((a, b) => a - b)[Math.floor((told.length - 1) / 2)] as number;
  const correctionMs = Math.round(median + clock.monotonicMs() - clock.wallMs());
  return Math.abs(correctionMs) <= TOLERANCE_MS ? 0 : correctionMs;
}
