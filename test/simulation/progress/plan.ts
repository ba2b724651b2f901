/** One run of the search for progress: a cluster with default settings, its links, and either faulty members or load. */
import { type Mode, ROTATION_DEFAULT } from "../../../protocol/ordering/view.ts";
import { type Random, seeded } from "../random.ts";
import { rateUnderLoss } from "../tcp-loss.ts";
import { crossed, drawPolicy, type Load, mutatedPolicy, type Policy } from "./policy.ts";

interface Cluster {
  readonly seed: number;
  readonly mode: Mode;
  readonly n: number;
  /** Above 0 in the malicious fault model. */
  readonly rotation: number;
}

/** Up to f members follow one policy, on fast links. */
export interface FaultyPlan extends Cluster {
  readonly type: "faulty";
  readonly rttMs: number;
  readonly faulty: readonly number[];
  readonly policy: Policy;
  /** The correct client's concurrent calls, and when they begin. */
  readonly callers: number;
  readonly startMs: number;
  readonly valueBytes: number;
}

/** No member is faulty, and the links are the worst that are supported, or better. */
export interface HealthyPlan extends Cluster {
  readonly type: "healthy";
  readonly links: { readonly rttMs: number; readonly lossRate: number; readonly mbit: number | null };
  readonly load: Load;
}

export type Plan = FaultyPlan | HealthyPlan;

const HEALTHY_SHARE = 0.3;
/** Loss can lower a link's rate below the minimum. A value is then at most what the link carries in this time. */
const LOSSY_VALUE_US = 4_000_000;
/** Bounds the real time of a run. */
const CROWD_BYTES_MAX = 9_000_000;

function drawHealthy(random: Random, cluster: Cluster): HealthyPlan {
  const links = {
    rttMs: random.pick([2, 20, 80, 300, 400]),
    lossRate: random.pick([0, 0, 0.005, 0.02]),
    mbit: random.pick([null, null, 50, 20, 5, 4.2]),
  };
  const load = {
    clients: random.pick([1, 1, 4, 10, 30]),
    callers: random.pick([1, 1, 4]),
    valueBytes: random.pick([100, 100, 100, 2_000, 2_000, 30_000, 30_000, 100_000, 300_000, 1_400_000]),
    pauseMs: random.pick([0, 170, 1_000]),
    signed: random.chance(0.1),
  };
  return supported({ type: "healthy", ...cluster, links, load });
}

function supported(plan: HealthyPlan): HealthyPlan {
  const { links, load } = plan;
  const rate = rateUnderLoss({ lossRate: links.lossRate, roundTripUs: links.rttMs * 1_000 });
  const most = Math.min(rate * LOSSY_VALUE_US, CROWD_BYTES_MAX / (load.clients * load.callers));
  return { ...plan, load: { ...load, valueBytes: Math.floor(Math.min(load.valueBytes, most)) } };
}

function drawFaulty(random: Random, cluster: Cluster): FaultyPlan {
  const { n, mode } = cluster;
  const first = random.chance(0.8) ? 0 : random.below(n);
  return {
    type: "faulty",
    ...cluster,
    rttMs: random.pick([2, 10, 20]),
    faulty: Array.from({ length: faultsOf({ n, mode }) }, (_, at) => (first + at) % n),
    policy: drawPolicy(random, cluster),
    callers: random.pick([1, 1, 3]),
    startMs: random.pick([0, 500, 3_000]),
    valueBytes: random.pick([1, 1_000]),
  };
}

export function faultsOf({ n, mode }: Pick<Cluster, "n" | "mode">): number {
  return Math.floor((n - 1) / (mode === "bft" ? 3 : 2));
}

export function drawPlan(seed: number, mode: Mode): Plan {
  const random = seeded(seed);
  const f = random.chance(0.05) ? 2 : 1;
  const n = (mode === "bft" ? 3 : 2) * f + 1;
  const cluster = { seed, mode, n, rotation: mode === "bft" && random.chance(0.15) ? ROTATION_DEFAULT : 0 };
  return random.chance(HEALTHY_SHARE) ? drawHealthy(random, cluster) : drawFaulty(random, cluster);
}

export function mutatedPlan(random: Random, plan: Plan): Plan {
  const { mode, n, rotation } = plan;
  const cluster = { seed: random.below(2 ** 31), mode, n, rotation };
  if (plan.type === "healthy") {
    const fresh = drawHealthy(random, cluster);
    const part = random.chance(0.5)
      ? { links: crossed(random, plan.links, fresh.links) }
      : { load: crossed(random, plan.load, fresh.load) };
    return supported({ ...plan, ...cluster, ...part });
  }
  if (random.chance(0.15)) return { ...crossed(random, plan, drawFaulty(random, cluster)), ...cluster };
  return { ...plan, ...cluster, policy: mutatedPolicy(random, plan.policy, cluster) };
}
