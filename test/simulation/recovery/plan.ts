/**
 * `npm run sim -- --recovery`: short runs with few clients, in which replicas forget as often as the fault bound
 * allows.
 */
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import { faultsTolerated } from "../../../protocol/ordering/view.ts";
import { leastPeriod } from "../../../server/archive/checkpoints.ts";
import { RELIABLE } from "../network.ts";
import { drawOddPlan, type Plan, type Recurring } from "../plan.ts";
import { seeded } from "../random.ts";
import { RELEASE_CONSENSUS } from "../release.ts";

/** What starts a recovery, a transfer or a leader change, or delays execution. */
const OCCASIONS = ["lost-disk", "lost-state", "rollback", "suspicion", "leader-down", "stall"] as const;
export type Occasion = (typeof OCCASIONS)[number] | "lone-stop";

export interface AmbushPlan {
  /** Mean virtual time between two of each enabled kind. */
  readonly everyUs: ReadonlyMap<Occasion, number>;
  /** That a write during a recovery, transfer, leader change or view switch is ambushed. */
  readonly chance: number;
}

const SALT = 0x4ec0;
const SECOND_US = 1_000_000;
const SIZES = { cft: [3, 3, 3, 4, 5, 5, 5, 7], bft: [4, 4, 4, 4, 4, 5, 7, 7] } as const;
const BACKGROUND: readonly Recurring[] = ["partial", "isolate", "one-way", "clog", "crash", "restart", "slow-disk"];
/** Runs in which the leader mostly stays, so that a lone STOP outlasts the recovery of its sender. */
const CALM_SHARE = 0.12;
const EVENTS_MAX = 7_000;

/** Even seeds are in crash mode, odd ones in mode bft. */
export function drawRecoveryPlan(seed: number): Plan {
  const random = seeded(seed ^ SALT);
  const mode = seed % 2 === 0 ? "cft" : "bft";
  const n = random.pick(SIZES[mode]);
  const f = faultsTolerated({ n, mode });
  const joining = random.chance(0.3) ? random.pick([1, 2]) : 0;
  const rotation = mode === "bft" && random.chance(0.15) ? random.pick([1, 5]) : 0;
  const rates = <Kind>(kinds: readonly Kind[], share: number, seconds: number): Map<Kind, number> =>
    new Map(
      kinds.filter(() => random.chance(share)).map((kind) => [kind, (0.3 + random.next() * seconds) * SECOND_US]),
    );
  const far = random.chance(0.25);
  const plan: Plan = {
    ...drawOddPlan(seed),
    released: true,
    mode,
    n,
    f,
    joining,
    rotation,
    signedRequests: rotation > 0,
    clients: 1,
    workload: {
      commands: 60,
      callers: 2,
      keys: 2,
      thinkUs: random.pick([0.05, 0.2, 0.5]) * SECOND_US,
      burstMax: 1,
      readShare: 0.4,
      orderedReadShare: 0,
      timeoutMs: 2_000,
    },
    consensus: {
      ...RELEASE_CONSENSUS,
      requestTimeoutMs: random.pick([300, 1_000]),
      ...(far ? { batchWaitUs: 0, farUs: 0 } : {}),
      // The founding UPGRADEs take one instance each, and precede the faults.
      emptyLagMax: random.pick([LEVEL_NEWEST, LEVEL_NEWEST, 1_000]),
    },
    checkpointPeriod: random.chance(0.7) ? leastPeriod(n + joining) : 100_000,
    safetyUs: (5 + random.next() * 7) * SECOND_US,
    eventsMax: EVENTS_MAX * Math.ceil(n / 4),
    profile: { ...RELIABLE, meanUs: random.pick([400, 5_000]) },
    everyUs: rates(BACKGROUND, 0.2, 6),
    ambushes: { everyUs: rates(OCCASIONS, 0.55, 6), chance: random.pick([0.01, 0.03, 0.06, 0.15]) },
    ...(random.chance(0.2) ? { moves: { seed, pauseUs: SECOND_US } } : {}),
    downUs: random.pick([0.02, 0.1, 0.5]) * SECOND_US,
    troubleUs: (0.2 + random.next()) * SECOND_US,
    // A liar leaves room for a lost disk only if f is 2.
    byzantine: mode === "bft" && f > 1 && random.chance(0.5) ? 1 : 0,
    deadAtLast: random.below(f + 1),
    upgradeUs: null,
    storeUs: null,
    clockJumps: null,
    drift: 0,
    picky: null,
    mallory: false,
    strangers: false,
    crowded: false,
    rights: false,
  };
  if (!random.chance(CALM_SHARE)) return plan;
  const ambushes = { everyUs: new Map([["lone-stop", 3 * SECOND_US]] as const), chance: 0 };
  return { ...plan, ambushes, everyUs: new Map([["restart", 2 * SECOND_US]]) };
}
