/**
 * What one seed stands for: sizes, tunables, workload, and the swarm of faults, each kind enabled or not and with a
 * rate of its own. Runs in which few kinds are enabled find what a mix of everything hides.
 */

import { REQUEST_COST } from "../../protocol/base/limits.ts";
import { BANDWIDTH_MBIT_MIN } from "../../protocol/ordering/progress.ts";
import type { Mode, ReplicaId } from "../../protocol/ordering/view.ts";
import { leastPeriod } from "../../server/archive/checkpoints.ts";
import type { ConsensusOptions } from "../../server/consensus/state/contract.ts";
import { drawSteps, type StepsPlan } from "./approved-steps.ts";
import type { Workload } from "./client.ts";
import type { ClockJumps } from "./clock-faults.ts";
import type { Distances } from "./distances.ts";
import { type LeasePlan, withLeaseTrouble } from "./leases/plan.ts";
import { drawMoves, type MovesPlan } from "./moves.ts";
import { type Profile, RELIABLE } from "./network.ts";
import { type PartiesPlan, withParties } from "./parties/plan.ts";
import { type ProofsPlan, withProofs } from "./proofs/plan.ts";
import { type Random, seeded } from "./random.ts";
import type { AmbushPlan } from "./recovery/plan.ts";
import { RELEASE_CONSENSUS, RELEASE_PERIODS } from "./release.ts";
import { drawShortages, type ShortagesPlan } from "./shortages.ts";

/** One more in this list would change every plan of `drawOddPlan`, on which tests rely. */
const OF_ODD_PLANS = [
  "split",
  "one-way",
  "partial",
  "isolate",
  "bridge",
  "flapping",
  "clog",
  "crash",
  "ambush",
  "power",
  "restart",
  "pause",
  "slow-disk",
  "full-disk",
  "disk-error",
  "state-damage",
  "journal-damage",
  "lost-disk",
  "rollback",
  "transfer-ambush",
  "skew",
  "client-restart",
] as const;
/** Faults that come again and again while a run is in its safety phase. */
export const RECURRING = [...OF_ODD_PLANS, "narrow"] as const;
export type Recurring = (typeof RECURRING)[number];

export interface Plan {
  readonly seed: number;
  /** Made by `kv init` of this release: its settings, and the newest level before any fault or lie. */
  readonly released: boolean;
  /** A released cluster that is founded at the level before the newest. It is raised at `upgradeUs`, if ever. */
  readonly previousLevel?: boolean;
  readonly n: number;
  readonly f: number;
  readonly mode: Mode;
  readonly clients: number;
  readonly workload: Workload;
  readonly consensus: ConsensusOptions;
  /** Instances between two checkpoints of a replica. */
  readonly checkpointPeriod: number;
  readonly signedRequests: boolean;
  /** Instances per leader where leaders take turns, or 0: the plain fault model. */
  readonly rotation: number;
  /** Machines that wait to become members while views change; 0: they do not change. */
  readonly joining: number;
  /** When the level is raised that the cluster begins at, in the safety phase; null: never. */
  readonly upgradeUs: number | null;
  /** When the cluster is raised to level 2, in the safety phase. Clients then use its commands, too. Null: never. */
  readonly storeUs: number | null;
  /** Length of the safety phase. */
  readonly safetyUs: number;
  /** It ends earlier after so many events. Without this limit, a few busy worlds take most of the real time. */
  readonly eventsMax: number;
  readonly profile: Profile;
  /** Added to the delays of the profile. */
  readonly distances?: Distances;
  /** By endpoint: the machines, then the correct clients. It stays after the healing. */
  readonly siteMbit?: readonly number[];
  /** Mean virtual time between two faults of each enabled kind. */
  readonly everyUs: ReadonlyMap<Recurring, number>;
  readonly downUs: number;
  readonly troubleUs: number;
  /** Monotonic clocks run up to this much faster or slower. */
  readonly drift: number;
  /** Do clocks jump by hours, and how? */
  readonly clockJumps: ClockJumps | null;
  /** Replicas that lie, of the f that may. */
  readonly byzantine: number;
  /** Is the first leader among them, whatever else is drawn? */
  readonly leaderLies: boolean;
  /** Do they lie to clients, and about what clients sent? */
  readonly liesAboutClients: boolean;
  /** Do short programs come and go? */
  readonly visitors: boolean;
  /** Do pairs of programs with one key draw the same session number? */
  readonly namesakes?: boolean;
  /** How many sessions of one client replicas remember. Null: as many as in a release. */
  readonly sessionsMax: number | null;
  /** A bound on an account's work in a batch that a few ordinary requests reach, so that batches defer some. */
  readonly accountWorkMax?: number | undefined;
  readonly leases?: LeasePlan;
  readonly ambushes?: AmbushPlan;
  /** Do clients ask for receipts and heads? */
  readonly proofs?: ProofsPlan;
  /** Are approved steps sent in any order and many times? */
  readonly steps?: StepsPlan;
  /** Do administrators move the leader? */
  readonly moves?: MovesPlan;
  /** Do parties share keys under rules and quotas? */
  readonly parties?: PartiesPlan;
  readonly shortages?: ShortagesPlan | null;
  /** Does one client lie as well? */
  readonly mallory: boolean;
  /** Do clients come that prove their requests to some replicas only, each under a new identity? */
  readonly strangers: boolean;
  /** Is the level raised, and are fewer clients remembered than there are? */
  readonly crowded: boolean;
  /** Are clients listed, and the lying one granted and revoked? */
  readonly rights: boolean;
  /** Correct replicas that stay dead in the liveness phase, if so many of the f are left. */
  readonly deadAtLast: number;
  /** The replica whose request verifier refuses some of what all others take. */
  readonly picky: ReplicaId | null;
}

const SECOND_US = 1_000_000;
const FAULT_MODEL_SALT = 0x5eed;
const VIEWS_SALT = 0x71e35;
const STRANGERS_SALT = 0x13bd;
const LEVELS_SALT = 0x1f03e;
const STORE_SALT = 0x57235;
const SMALL_BATCHES_SALT = 0x113b;
/** Most requests are larger than such a batch. */
const SMALL_BATCH_BYTES = 256;
const CROWDED_SALT = 0xc218;
const CLOCKS_SALT = 0xdef0;

const RELEASE_SALT = 0x7e1ea5e;
const PREVIOUS_LEVEL_SALT = 0x6707;
const STEPS_SALT = 0x3c217;
const BANDWIDTH_SALT = 0xba2d;
const NAMESAKES_SALT = 0x2a3e;
const DEFERRALS_SALT = 0xdefe2;
const RELEASED_SHARE = 0.9;
/** Beside f liars no disk may be lost, so some worlds go without them. */
const LIAR_SHARE = 0.8;
const EVENTS_MAX = 12_000;
const PARTIES_EVENTS_MAX = 20_000;
const UNLIMITED_SHARE = 0.12;
/** Much is decided in a fewFaults world, which takes real time. */
const CALM_US_MAX = 8 * SECOND_US;

/** With `rules`, every seed has parties. */
export function drawPlan(seed: number, { rules = false } = {}): Plan {
  const random = seeded(seed ^ RELEASE_SALT);
  const odd = drawOddPlan(seed);
  const plan = withClientTrouble(random.chance(RELEASED_SHARE) || rules ? asReleased(odd, random) : odd, random);
  const troubled = withMoves(
    withProofs(withSteps(withLeaseTrouble(withPreviousLevel(plan, seed), seed), seed), seed),
    seed,
  );
  const drawn = {
    ...withParties(withBandwidth(withDeferrals(troubled, seed), seed), seed, rules),
    shortages: drawShortages(seed),
    namesakes: seeded(seed ^ NAMESAKES_SALT).chance(0.1),
  };
  // Leases need their time, and so do steps that come after all upgrades. Only long runs cut their logs.
  return drawn.leases || (drawn.steps && !drawn.released) || random.chance(UNLIMITED_SHARE)
    ? drawn
    : { ...drawn, eventsMax: drawn.parties ? PARTIES_EVENTS_MAX : EVENTS_MAX };
}

/** With the lowest bound, two small requests fill a whole batch. Only callers that hardly pause meet in one. */
function withDeferrals(plan: Plan, seed: number): Plan {
  const random = seeded(seed ^ DEFERRALS_SALT);
  if (!random.chance(0.15)) return plan;
  const workload = { ...plan.workload, callers: 4, thinkUs: plan.workload.thinkUs / 8 };
  return { ...plan, workload, accountWorkMax: REQUEST_COST * random.pick([1 / 4, 1, 2]) };
}

function withBandwidth(plan: Plan, seed: number): Plan {
  const random = seeded(seed ^ BANDWIDTH_SALT);
  if (!plan.workload.largeShare || !random.chance(0.5)) return plan;
  const length = plan.n + plan.joining + plan.clients;
  return { ...plan, siteMbit: Array.from({ length }, () => random.pick([5, 20, 100])) };
}

/** The upgrade comes early, because most runs end after `EVENTS_MAX` events. */
function withPreviousLevel(plan: Plan, seed: number): Plan {
  const random = seeded(seed ^ PREVIOUS_LEVEL_SALT);
  if (!plan.released || !random.chance(0.2)) return plan;
  return { ...plan, previousLevel: true, upgradeUs: random.chance(0.6) ? random.next() * 2 * SECOND_US : null };
}

/** An odd world then reaches the newest level under faults. */
function withSteps(plan: Plan, seed: number): Plan {
  const random = seeded(seed ^ STEPS_SALT);
  if (!random.chance(0.3) || plan.leases?.fewFaults) return plan;
  return { ...plan, steps: drawSteps(random), storeUs: plan.storeUs ?? (random.next() * plan.safetyUs) / 4 };
}

/** Only worlds that reach level 6. */
function withMoves(plan: Plan, seed: number): Plan {
  const moves = drawMoves(seed);
  return moves && plan.storeUs !== null ? { ...plan, moves } : plan;
}

function withClientTrouble(plan: Plan, random: Random): Plan {
  const visitors = random.chance(0.25);
  const liesAboutClients = random.chance(visitors ? 0.8 : 0.3);
  // Beside many other faults few programs are served at all, and no leader stays.
  const fewFaults = visitors && random.chance(0.6);
  const everyUs = new Map([...plan.everyUs].filter(() => !fewFaults || random.chance(0.1)));
  if (fewFaults || random.chance(0.2)) everyUs.set("narrow", (fewFaults ? 0.3 : 2) * SECOND_US);
  // Listed clients are not evicted, so only a small table of sessions loses any there.
  const fewSessions = visitors && random.chance(!plan.released ? 0.7 : plan.rights ? 0.4 : 0.1);
  return {
    ...plan,
    visitors,
    everyUs,
    safetyUs: fewFaults ? Math.min(plan.safetyUs, CALM_US_MAX) : plan.safetyUs,
    ...(fewFaults && random.chance(0.8) ? { rotation: 0, joining: 0, picky: null } : {}),
    leaderLies: random.chance(liesAboutClients ? 0.7 : 0.2),
    liesAboutClients,
    sessionsMax: fewSessions ? random.pick([1, 2]) : null,
    crowded: plan.crowded || (visitors && !plan.rights && random.chance(0.9)),
    workload: { ...plan.workload, largeShare: plan.released && random.chance(0.2) ? random.pick([0.2, 0.6]) : 0 },
  };
}

/** The same sizes and faults, in a cluster as users run it. */
function asReleased(plan: Plan, random: Random): Plan {
  const byzantine = plan.mode === "bft" && random.chance(LIAR_SHARE) ? 1 + random.below(plan.f) : 0;
  return {
    ...plan,
    released: true,
    consensus: RELEASE_CONSENSUS,
    checkpointPeriod: random.pick(RELEASE_PERIODS),
    upgradeUs: null,
    storeUs: 0,
    byzantine,
    clockJumps: plan.clockJumps && { ...plan.clockJumps, stay: plan.clockJumps.stay && byzantine === 0 },
  };
}

/**
 * Settings that no release has, old levels, and upgrades under faults. Tests with fixed seeds rely on what it draws.
 */
export function drawOddPlan(seed: number): Plan {
  const plan = drawFaults(seeded(seed));
  // From generators of their own, so that the other draws of a seed stay the same.
  const model = seeded(seed ^ FAULT_MODEL_SALT);
  const rotation = plan.mode === "bft" && model.chance(0.25) ? model.pick([1, 2, 5, 20]) : 0;
  const views = seeded(seed ^ VIEWS_SALT);
  const joining = views.chance(0.25) ? views.pick([1, 2, 4]) : 0;
  const checkpointPeriod = Math.max(plan.checkpointPeriod, leastPeriod(plan.n + joining));
  const strangers = !plan.rights && seeded(seed ^ STRANGERS_SALT).chance(0.3);
  const batchBytesMax = hasSmallBatches(seed) ? SMALL_BATCH_BYTES : plan.consensus.batchBytesMax;
  const consensus = { ...plan.consensus, batchBytesMax };
  const signedRequests = plan.signedRequests || rotation > 0;
  const clockJumps = drawClockJumps(seed, plan);
  const upgradeUs = drawUpgrade(seed, plan);
  const crowded = !plan.rights && seeded(seed ^ CROWDED_SALT).chance(0.15);
  const drawn = { joining, checkpointPeriod, rotation, signedRequests, strangers, consensus, clockJumps, upgradeUs };
  return { ...plan, ...drawn, crowded, storeUs: drawStore(seed, plan) };
}

/** Early in the safety phase, often at once, or never. */
function drawStore(seed: number, { safetyUs }: Plan): number | null {
  const random = seeded(seed ^ STORE_SALT);
  if (!random.chance(0.15)) return null;
  return random.chance(0.5) ? 0 : (random.next() * safetyUs) / 2;
}

/** In the safety phase, or never. */
function drawUpgrade(seed: number, { safetyUs }: Plan): number | null {
  const random = seeded(seed ^ LEVELS_SALT);
  return random.chance(0.25) ? random.next() * safetyUs : null;
}

function hasSmallBatches(seed: number): boolean {
  return seeded(seed ^ SMALL_BATCHES_SALT).chance(0.2);
}

/**
 * Clocks stay wrong only where nobody lies as well: more than f wrong clocks and a liar may keep replicas from agreeing
 * about the time.
 */
function drawClockJumps(seed: number, { byzantine }: Plan): ClockJumps | null {
  const random = seeded(seed ^ CLOCKS_SALT);
  if (!random.chance(0.25)) return null;
  const everyUs = (0.5 + random.next() * 4) * SECOND_US;
  return { seed: random.below(2 ** 31), everyUs, stay: random.chance(0.5) && byzantine === 0 };
}

function drawFaults(random: Random): Plan {
  const n = random.chance(0.75) ? 4 : 7;
  const f = n === 4 || random.chance(0.2) ? 1 : 2;
  const clients = 1 + random.below(3);
  const everyUs = new Map<Recurring, number>();
  // A quarter of all runs is fewFaults apart from one kind of fault; the others draw each kind by itself.
  const only = random.chance(0.25) ? random.pick(OF_ODD_PLANS) : null;
  const share = 0.1 + random.next() * 0.5;
  for (const kind of OF_ODD_PLANS) {
    const enabled = only ? only === kind : random.chance(share);
    const meanUs = (0.7 + random.next() * 6) * SECOND_US;
    if (enabled) everyUs.set(kind, meanUs * (SELDOM.has(kind) ? 3 : 1));
  }
  const plan: Plan = {
    seed: random.below(2 ** 31),
    released: false,
    n,
    f,
    mode: "bft",
    clients,
    workload: drawWorkload(random, clients),
    consensus: drawConsensus(random),
    checkpointPeriod: random.pick([3 * n, 40, 120, 100_000]),
    signedRequests: random.chance(0.2),
    rotation: 0,
    joining: 0,
    upgradeUs: null,
    storeUs: null,
    safetyUs: (4 + random.next() * 12) * (random.chance(0.15) ? 3 : 1) * SECOND_US,
    profile: only && random.chance(0.5) ? RELIABLE : drawProfile(random),
    everyUs,
    downUs: (0.1 + random.next() * 2) * SECOND_US,
    troubleUs: (0.2 + random.next() * 3) * SECOND_US,
    drift: random.chance(0.3) ? 0.1 : 0,
    clockJumps: null,
    byzantine: random.chance(0.5) ? 1 + random.below(f) : 0,
    deadAtLast: random.below(f + 1),
    mallory: random.chance(0.35),
    picky: random.chance(0.3) ? random.below(n) : null,
    rights: random.chance(0.5),
    strangers: false,
    crowded: false,
    eventsMax: Number.POSITIVE_INFINITY,
    leaderLies: false,
    liesAboutClients: false,
    visitors: false,
    sessionsMax: null,
  };
  return random.chance(0.2) ? inCrashMode(plan, random) : plan;
}

/**
 * The same in crash mode: fewer replicas, and none that lies. A disk that goes back in time is no crash fault: nothing
 * proves to its replica that votes of it are missing there (protocol section 4, "Crash mode"; disk-faults.ts has the
 * case of one write).
 */
function inCrashMode(plan: Plan, random: Random): Plan {
  const n = random.pick([3, 3, 3, 4, 5]);
  const f = Math.floor((n - 1) / 2);
  const everyUs = new Map([...plan.everyUs].filter(([kind]) => kind !== "rollback"));
  const deadAtLast = random.below(f + 1);
  return { ...plan, mode: "cft", n, f, everyUs, byzantine: 0, picky: null, deadAtLast };
}

/** Kinds that hit everybody at once, or take long to heal. */
const SELDOM: ReadonlySet<Recurring> = new Set(["power", "full-disk"]);

function drawWorkload(random: Random, clients: number): Workload {
  const callers = 1 + random.below(2);
  return {
    commands: Math.ceil((30 + random.below(60)) / clients),
    callers,
    keys: 1 + random.below(4),
    thinkUs: (0.02 + random.next() * 0.4) * SECOND_US,
    burstMax: random.chance(0.5) ? 1 : 4,
    readShare: 0.2 + random.next() * 0.4,
    orderedReadShare: random.next() * 0.5,
    timeoutMs: 1_000 + random.below(4_000),
  };
}

function drawConsensus(random: Random): ConsensusOptions {
  const batchRequestsMax = random.pick([1, 2, 8, 100]);
  const batchWaitUs = random.pick([0, 2_000, 20_000]);
  return {
    bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
    batchRequestsMax,
    batchBytesMax: 1_000_000,
    batchWaitUs,
    // A leader that never waits for a batch also behaves as if the members were far apart.
    farUs: batchWaitUs === 0 ? 0 : 20_000,
    clockDriftMs: 5_000,
    requestTimeoutMs: random.pick([300, 500, 1_000]),
    statusIntervalMs: 250,
    executionLagMax: random.pick([2, 16]),
    emptyLagMax: random.pick([0, 10, 1_000]),
  };
}

function drawProfile(random: Random): Profile {
  const raw = random.chance(0.25);
  const now = (probability: number, most: number): number => (random.chance(probability) ? random.next() * most : 0);
  return {
    minUs: 50 + random.below(500),
    meanUs: 100 + random.next() * random.pick([500, 5_000, 40_000]),
    tailChance: now(0.4, 0.05),
    tailUs: random.next() * SECOND_US,
    breakChance: now(0.4, 0.004),
    lossChance: raw ? now(0.7, 0.1) : 0,
    duplicateChance: raw ? now(0.7, 0.2) : 0,
    reorderChance: raw ? now(0.7, 0.3) : 0,
  };
}
