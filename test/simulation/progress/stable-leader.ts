/** Decides which leader changes a plan without a faulty member may have (docs/concepts/guarantees.md, "The longest wait"). */
import { linkBytesPerSMin } from "../../../protocol/ordering/progress.ts";
import { SMALL_BYTES } from "../../../server/consensus/deadlines/timing.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import { rateUnderLoss } from "../tcp-loss.ts";
import type { HealthyPlan } from "./plan.ts";

export interface Suspicion {
  readonly replica: string;
  readonly regency: number;
  readonly reason: string;
}

/** The malicious fault model takes the delays of lost packets and full links for the leader's (docs/concepts/modes.md). */
export function allowsAnyChange({ links, load, rotation }: HealthyPlan): boolean {
  return rotation > 0 && (links.lossRate > 0 || (links.mbit !== null && load.valueBytes >= SMALL_BYTES));
}

function allowsBackstop({ links: { lossRate, rttMs }, load, n }: HealthyPlan): boolean {
  const bytesPerS = rateUnderLoss({ lossRate, roundTripUs: rttMs * 1_000 }) * SECOND_US;
  return bytesPerS < linkBytesPerSMin(RELEASE_CONSENSUS, { n }) && load.valueBytes >= SMALL_BYTES;
}

/** Whether the plan allows that every regency before `regency` has ended. A faulty client may end one. */
export function allowsChanges(plan: HealthyPlan, regency: number, suspicions: readonly Suspicion[]): boolean {
  if (regency === 0 || allowsAnyChange(plan)) return true;
  const isBackstop = (ended: number): boolean =>
    suspicions.some(({ regency, reason }) => regency === ended && reason === "BACKSTOP_OVERDUE");
  // Such links also carry a SYNC more slowly than its deadline allows, so further changes may follow the first.
  const first = allowsBackstop(plan)
    ? Array.from({ length: regency }, (_, ended) => ended).find(isBackstop)
    : undefined;
  return (first ?? regency) <= (plan.equivocation || plan.resending ? 1 : 0);
}
