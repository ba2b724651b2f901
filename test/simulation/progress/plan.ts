/**
 * One run of the search for progress: a cluster with default settings, its links, and either faulty members or load.
 */
import { type Mode, ROTATION_DEFAULT } from "../../../protocol/ordering/view.ts";
import { type Random, seeded } from "../random.ts";
import { rateUnderLoss } from "../tcp-loss.ts";
import type { CallKind } from "./bounds.ts";
import { drawEquivocation, type Equivocation } from "./equivocation.ts";
import type { Setting } from "./peers.ts";
import {
  crossed,
  drawDonorPolicy,
  drawFloodPolicy,
  drawPolicy,
  type Load,
  MUTE,
  mutatedPolicy,
  type Policy,
} from "./policy.ts";
import { drawProvocation, PROVOKER, type Provocation } from "./provocation.ts";
import { drawResending, type Resending } from "./resending.ts";

interface Cluster extends Setting {
  readonly seed: number;
}

/** Large puts that the correct client gives up before the fault begins, each in a session of its own. */
export interface Abandoned {
  readonly puts: number;
  readonly valueBytes: number;
  readonly way: "abort" | "close";
  /** From the last of them until the fault begins. */
  readonly pauseMs: number;
}

/** Up to f members follow one policy, on fast links. */
export interface FaultyPlan extends Cluster {
  readonly type: "faulty";
  readonly rttMs: number;
  readonly faulty: readonly number[];
  readonly policy: Policy;
  /** Only the deadlines cause a leader change (deadlines-only.ts). */
  readonly deadlinesOnly: boolean;
  /** One caller makes these in order. A "removal" needs a spare member, and a "recovery" a spare fault. */
  readonly calls: readonly CallKind[];
  /** The other callers make small puts and reads meanwhile. */
  readonly callers: number;
  readonly startMs: number;
  /** Of a small put. */
  readonly valueBytes: number;
  /**
   * Before the fault begins, wrong MACs cause a leader change, after which every replica is cautious and member 1
   * leads.
   */
  readonly cautious?: boolean;
  /** Only with member 2 of four as the liar. */
  readonly provocation?: Provocation;
  readonly abandoned?: Abandoned | null;
  /** Each replica's memory for pending requests. Unlimited by default. */
  readonly inFlightBytesMax?: number | null;
}

/** No member is faulty, and the links are the worst that are supported, or better. */
export interface HealthyPlan extends Cluster {
  readonly type: "healthy";
  readonly links: { readonly rttMs: number; readonly lossRate: number; readonly mbit: number | null };
  readonly load: Load;
  readonly equivocation?: Equivocation | null;
  readonly resending?: Resending | null;
}

export type Plan = FaultyPlan | HealthyPlan;

const HEALTHY_SHARE = 0.2;
const REMOVAL_SHARE = 0.12;
const RECOVERY_SHARE = 0.08;
const EQUIVOCATION_SHARE = 0.3;
const RESENDING_SHARE = 0.25;
const CAUTIOUS_SHARE = 0.08;
const PROVOCATION_SHARE = 0.03;
const LATE_MS = 10_000;
const MIB = 1024 * 1024;
const FAST_LINKS = { rttMs: 2, lossRate: 0, mbit: null };
const LIGHT_LOAD = { clients: 1, callers: 1, valueBytes: 100, pauseMs: 170 };
const CALLS: readonly CallKind[] = [
  "put",
  "put",
  "put2kB",
  "put300kB",
  "put300kB",
  "read",
  "orderedRead",
  "session",
  "watch",
  "renewal",
  "statement",
];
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
  const equivocation =
    cluster.mode === "bft" && random.chance(EQUIVOCATION_SHARE) ? drawEquivocation(random, cluster) : null;
  const resending =
    cluster.mode === "bft" && !equivocation && random.chance(RESENDING_SHARE) ? drawResending(random, cluster) : null;
  // Its delays are tuned to the timeouts, and slow links would blur them.
  if (resending) return { type: "healthy", ...cluster, links: FAST_LINKS, load: { ...load, ...LIGHT_LOAD }, resending };
  return supported({ type: "healthy", ...cluster, links, load, equivocation });
}

function supported(plan: HealthyPlan): HealthyPlan {
  const { links, load } = plan;
  const rate = rateUnderLoss({ lossRate: links.lossRate, roundTripUs: links.rttMs * 1_000 });
  const most = Math.min(rate * LOSSY_VALUE_US, CROWD_BYTES_MAX / (load.clients * load.callers));
  return { ...plan, load: { ...load, valueBytes: Math.floor(Math.min(load.valueBytes, most)) } };
}

/** What a plan does after its other calls. It determines the cluster's size, so no mutation changes it. */
type Ending = "removal" | "recovery" | null;

function endingOf({ calls }: FaultyPlan): Ending {
  const last = calls.at(-1);
  return last === "removal" || last === "recovery" ? last : null;
}

function drawAbandoned(random: Random): Abandoned {
  return {
    puts: random.pick([1, 3, 5]),
    valueBytes: random.pick([2_000, 20_000, 20_000, 300_000]),
    way: random.pick(["abort", "close"]),
    pauseMs: random.pick([0, 3_000, 20_000]),
  };
}

function drawFaulty(random: Random, cluster: Cluster, ending: Ending): FaultyPlan {
  const { n } = cluster;
  const recovers = ending === "recovery";
  // Member 0 leads first, and member 1 is the first choice of a donor.
  const first = random.pick(recovers ? [0, 1, 1, 1, random.below(n)] : [0, 0, 0, 0, random.below(n)]);
  const calls = Array.from({ length: ending ? random.below(2) : 2 + random.below(4) }, () => random.pick(CALLS));
  const policy = recovers && random.chance(0.5) ? drawDonorPolicy(random, cluster) : drawPolicy(random, cluster);
  // A backlog is aimed at a large call, and gains from abandoned calls and from little memory.
  if (policy.backlog && random.chance(0.8)) calls.unshift("put300kB");
  // A late accusation is aimed at a small call's backstop, which the other reasons for a leader change precede.
  const late = policy.accusations.some(({ delayMs }) => delayMs > LATE_MS);
  if (late) calls.unshift("put");
  const share = policy.backlog ? 0.8 : 0.05;
  const plan: FaultyPlan = {
    type: "faulty",
    ...cluster,
    rttMs: random.pick([2, 10, 20]),
    faulty: Array.from({ length: faultsOf(cluster) - (recovers ? 1 : 0) }, (_, at) => (first + at) % n),
    policy,
    deadlinesOnly: random.chance(late ? 0.9 : 1 / 3),
    calls: ending ? [...calls, ending] : calls,
    callers: random.pick([1, 1, 3]),
    startMs: random.pick([0, 500, 3_000, 3_000, 9_000]),
    valueBytes: random.pick([1, 1_000]),
    abandoned: random.chance(share) ? drawAbandoned(random) : null,
    // A real replica has at least 4 MiB.
    inFlightBytesMax: random.chance(share) ? random.pick([4 * MIB, 4 * MIB, 4 * MIB, 16 * MIB]) : null,
  };
  // Wrong MACs need a fault model without signatures.
  if (ending || cluster.mode === "cft" || cluster.rotation > 0) return plan;
  if (!random.chance(CAUTIOUS_SHARE))
    return n === 4 && random.chance(PROVOCATION_SHARE) ? provoking(random, plan) : plan;
  const cautious = { ...plan, cautious: true, faulty: plan.faulty.map((_, at) => 1 + at) };
  if (random.chance(0.6)) return cautious;
  // A flood takes much real time, so it meets one call.
  return {
    ...cautious,
    policy: drawFloodPolicy(random, cluster),
    calls: ["put"],
    callers: 1,
    startMs: 1_000,
    abandoned: null,
  };
}

function provoking(random: Random, plan: FaultyPlan): FaultyPlan {
  const policy = random.chance(0.5) ? MUTE : plan.policy;
  const provocation = drawProvocation(random);
  return { ...plan, faulty: [PROVOKER], provocation, policy, startMs: 0, calls: ["put", ...plan.calls] };
}

export function faultsOf({ n, mode }: Pick<Cluster, "n" | "mode">): number {
  return Math.floor((n - 1) / (mode === "bft" ? 3 : 2));
}

export function drawPlan(seed: number, mode: Mode): Plan {
  const random = seeded(seed);
  const healthy = random.chance(HEALTHY_SHARE);
  const ending = healthy
    ? null
    : random.chance(REMOVAL_SHARE)
      ? "removal"
      : random.chance(RECOVERY_SHARE)
        ? "recovery"
        : null;
  const f = ending === "recovery" || random.chance(0.05) ? 2 : 1;
  const n = (mode === "bft" ? 3 : 2) * f + (ending === "removal" ? 2 : 1);
  const cluster = { seed, mode, n, rotation: mode === "bft" && random.chance(0.15) ? ROTATION_DEFAULT : 0 };
  return healthy ? drawHealthy(random, cluster) : drawFaulty(random, cluster, ending);
}

export function mutatedPlan(random: Random, plan: Plan): Plan {
  const { mode, n, rotation } = plan;
  const cluster = { seed: random.below(2 ** 31), mode, n, rotation };
  if (plan.type === "healthy") {
    const fresh = drawHealthy(random, cluster);
    if (plan.equivocation && random.chance(0.5)) {
      const equivocation = crossed(random, plan.equivocation, drawEquivocation(random, cluster));
      return { ...plan, ...cluster, equivocation };
    }
    if (plan.resending && random.chance(0.5)) return { ...plan, ...cluster, resending: drawResending(random, cluster) };
    const part = random.chance(0.5)
      ? { links: crossed(random, plan.links, fresh.links) }
      : { load: crossed(random, plan.load, fresh.load) };
    return supported({ ...plan, ...cluster, ...part });
  }
  if (random.chance(0.25)) return { ...crossed(random, plan, drawFaulty(random, cluster, endingOf(plan))), ...cluster };
  return { ...plan, ...cluster, policy: mutatedPolicy(random, plan.policy, cluster) };
}
