/** What a seed does about receipts and heads. Drawn from a generator of its own. */
import type { Plan } from "../plan.ts";
import { seeded } from "../random.ts";

export interface ProofsPlan {
  readonly seed: number;
  /** The share of its answers to `sign` in which a liar lies. */
  readonly lieShare: number;
  /** By how much all clocks are set back during the safety phase. */
  readonly setBackMs: number;
}

/** Chosen so that no seed in which a planted bug was found last draws this feature, and so changes its meaning. */
const SALT = 0x20b64;
const SHARE = 0.65;

/** The prefixes with trees. The keys of `SimulatedClient` and of `StoreUser` lie under them. */
export const MIRRORED = ["k", "s/"];

export function withProofs(plan: Plan, seed: number): Plan {
  const random = seeded(seed ^ SALT);
  if (plan.mode !== "bft" || plan.storeUs === null || !random.chance(SHARE)) return plan;
  const setBackMs = !plan.leases && random.chance(0.2) ? random.pick([2_000, 8_000, 14_000]) : 0;
  return { ...plan, proofs: { seed: random.below(2 ** 31), lieShare: random.pick([0.1, 0.5, 1]), setBackMs } };
}
