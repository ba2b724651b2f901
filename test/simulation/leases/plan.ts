/** What a seed does about leases beyond their ordinary use. Drawn from a generator of its own. */

import { RELIABLE } from "../network.ts";
import type { Plan } from "../plan.ts";
import { seeded } from "../random.ts";

export interface LeasePlan {
  /** No faults but liars and clocks: the cluster can decide all the time, and long enough for a lease to be late. */
  readonly fewFaults: boolean;
  /** Do liars play with time, instead of what else they would do? */
  readonly timeLies: boolean;
  /** By how much all clocks are set back, early in the safety phase. */
  readonly setBackMs: number;
  /** Is another cluster founded from a state of this one? */
  readonly restore: boolean;
}

const SALT = 0x1ea5e;
const CALM_US = 32_000_000;
/** Much is decided in a long fewFaults world, which takes real time. */
const CALM_THINK_US = 1_500_000;

export function withLeaseTrouble(plan: Plan, seed: number): Plan {
  const random = seeded(seed ^ SALT);
  if (!plan.released || !random.chance(0.2)) return plan;
  const fewFaults = random.chance(0.4);
  const timeLies = plan.byzantine > 0 && random.chance(fewFaults ? 0.8 : 0.5);
  const setBackMs = random.chance(0.35) ? random.pick([3_000, 20_000, 3_600_000]) : 0;
  const leases = { fewFaults, timeLies, setBackMs, restore: random.chance(0.5) };
  const drawn = { ...plan, leases, leaderLies: plan.leaderLies || timeLies };
  if (!fewFaults) return drawn;
  const quiet = { everyUs: new Map(), profile: RELIABLE, drift: 0, clockJumps: null, joining: 0 };
  const workload = { ...plan.workload, thinkUs: CALM_THINK_US };
  return { ...drawn, ...quiet, mallory: false, visitors: false, strangers: false, workload, safetyUs: CALM_US };
}
