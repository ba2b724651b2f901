/**
 * Decides which leader changes a plan without a faulty member may have (docs/concepts/guarantees.md, "Stable leader").
 */
import { SMALL_BYTES } from "../../../server/consensus/deadlines/timing.ts";
import type { HealthyPlan } from "./plan.ts";

/**
 * The malicious fault model takes the delays of lost packets and full links for the leader's (docs/concepts/modes.md).
 */
export function allowsAnyChange({ links, load, rotation }: HealthyPlan): boolean {
  return rotation > 0 && (links.lossRate > 0 || (links.mbit !== null && load.valueBytes >= SMALL_BYTES));
}

/** Whether the plan allows that every regency before `regency` has ended. A faulty client may end one. */
export function allowsChanges(plan: HealthyPlan, regency: number): boolean {
  return allowsAnyChange(plan) || regency <= (plan.equivocation || plan.resending ? 1 : 0);
}
