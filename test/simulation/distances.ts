/**
 * Long and uneven delays that last for a whole run, also after the healing. Machines and clients stand at a few sites.
 * Every path between two sites has a delay of its own, so the way back may be longer, and a detour may be shorter.
 */
import type { Endpoint } from "./network.ts";
import type { Plan } from "./plan.ts";
import { seeded } from "./random.ts";

const SALT = 0xd157;
const LONGEST_US = [10_000, 25_000, 50_000, 125_000];
/** The time-out must be far above a round trip (docs/operating/deploy.md). */
const DELAYS_PER_TIMEOUT = 8;

export interface Distances {
  /** One-way, from site to site. */
  readonly delaysUs: readonly (readonly number[])[];
  /** Endpoints take these in order. */
  readonly sites: readonly number[];
}

export function withDistances(plan: Plan): Plan {
  const random = seeded(plan.seed ^ SALT);
  const longestUs = Math.min(random.pick(LONGEST_US), (plan.consensus.requestTimeoutMs * 1_000) / DELAYS_PER_TIMEOUT);
  const count = 2 + random.below(plan.n);
  const oneIsFar = random.chance(0.4);
  const between = (from: number, to: number): number => {
    if (from === to) return 0;
    const near = oneIsFar && from > 0 && to > 0;
    return longestUs * (0.3 + 0.7 * random.next()) * (near ? 0.1 : 1);
  };
  const all = Array.from({ length: count }, (_, site) => site);
  const delaysUs = all.map((from) => all.map((to) => between(from, to)));
  // The first endpoints are the machines. They fill all sites before any gets a second one.
  const first = random.below(count);
  const sites = Array.from({ length: 64 }, (_, at) => (at < plan.n ? (first + at) % count : random.below(count)));
  return { ...plan, distances: { delaysUs, sites } };
}

export function distanceUs({ delaysUs, sites }: Distances, from: Endpoint, to: Endpoint): number {
  return delaysUs[sites[from % sites.length] ?? 0]?.[sites[to % sites.length] ?? 0] ?? 0;
}
