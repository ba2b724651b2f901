/**
 * One seed from its plan to its report: a safety phase under faults, then a liveness phase in a healed world, in which
 * every client must finish and all live correct replicas must come to stand at the same instance with the same state.
 */

import { LEVEL_NEWEST } from "../../protocol/base/levels.ts";
import { memberOf } from "../../protocol/ordering/view.ts";
import { type ExecutorOptions, foundingOf } from "../../server/service/executor-options.ts";
import { ApprovedSteps } from "./approved-steps.ts";
import type { Character } from "./byzantine/attacker.ts";
import { Checkers } from "./checkers/all.ts";
import { DecidedStore } from "./checkers/decided-store.ts";
import type { RunObserver } from "./checkers/events.ts";
import { NOTES_JUDGED } from "./checkers/notes.ts";
import { assertLinearizable } from "./checkers/wire-history.ts";
import { type Attacker, Stall, Violation } from "./contract.ts";
import { CROWDING_ENDPOINTS, Crowding } from "./crowding.ts";
import { distanceUs, withDistances } from "./distances.ts";
import { Faults } from "./faults.ts";
import { LEASE_ENDPOINTS } from "./leases/programs.ts";
import { timeLiar } from "./leases/time-lies.ts";
import { LeaseTrouble } from "./leases/trouble.ts";
import { liars, lyingOnce } from "./liars.ts";
import type { Machine } from "./machine.ts";
import { MALLORY_ENDPOINTS, Mallory } from "./mallory.ts";
import { Moves } from "./moves.ts";
import { NAMESAKE_ENDPOINTS, Namesakes } from "./namesakes.ts";
import { PARTIES } from "./parties/plan.ts";
import { administratorOf, clientsOfParties, PARTY_ENDPOINTS, PartyPrograms } from "./parties/programs.ts";
import { drawPlan, type Plan } from "./plan.ts";
import { Askers } from "./proofs/askers.ts";
import { MIRRORED } from "./proofs/plan.ts";
import { Reconfigurer } from "./reconfigurer.ts";
import { drawRecoveryPlan } from "./recovery/plan.ts";
import { REGISTRAR_ENDPOINTS, Registrar } from "./registrar.ts";
import { drawServicePlan, isServiceSeed, judgeService, kindsOfService, serviceWorld } from "./service/judge.ts";
import { drawLimitedWrites, isLimitedSeed, judgeLimitedWrites } from "./service/limited-seeds.ts";
import { limitedWorld } from "./service/limited-writes.ts";
import { Shortages } from "./shortages.ts";
import { STRANGERS_AT_ONCE, Strangers } from "./strangers.ts";
import { SEEDS_BY, WITH_NOTES } from "./totals.ts";
import { Upgrader } from "./upgrader.ts";
import { VISITORS_AT_ONCE, Visitors } from "./visitors.ts";
import { type AttackerParts, World } from "./world.ts";

/** A healed world has this much virtual time to finish everything. */
const LIVENESS_US = 60_000_000;
/** And this much more until the last state is on every disk. */
const SETTLE_US = 2_000_000;
/** How long the faults wait for level 2. */
const UPGRADE_US_MAX = 5_000_000;
/** Steps of the search before a history counts as undecided, which the report says. */
const SEARCH_STEPS_MAX = 2_000_000;

/**
 * The most a replica may hold under the workloads drawn here; of decided batches the lag it stops at, and one range of
 * log.
 */
const MEMORY_LIMITS = { pendingRequests: 2_000, bufferedMessages: 4_096, executionBacklog: 16 + 256 };
/**
 * The log reaches down to the second-newest checkpoint. What comes on top: the instance of a checkpoint may pass while
 * the one before is still computed, or be skipped by a transfer.
 */
const LOG_PERIODS_MAX = 4;
const LOG_RECORDS_ON_TOP_MAX = 64;
/**
 * A receiver holds the log for a minute after its last chunk, in which so much may be decided; a liar again and again.
 */
const LOG_RECORDS_HELD_MAX = 300;
/** Where clients use level 2, they go on for the whole safety phase, and leases want a batch a second. */
const LOG_RECORDS_HELD_BY_STORE_MAX = 1_500;

export interface RunOptions {
  readonly seed: number;
  readonly listener?: (line: string) => void;
  /** Minds that Byzantine replicas may get, instead of those that `liars.ts` draws. */
  readonly attackers?: readonly ((parts: AttackerParts) => Attacker)[];
  /** Listens beside the checkers. */
  readonly observers?: (world: World) => readonly RunObserver[];
  /** Replaces what the seed draws. */
  readonly plan?: Plan;
  /** Adds long and uneven delays. */
  readonly distant?: boolean;
  /** Adds parties with rules and quotas. */
  readonly rules?: boolean;
  /** Draws from recovery/plan.ts. */
  readonly recovery?: boolean;
}

export interface Failure {
  readonly exit: 127 | 128 | 129;
  readonly message: string;
  readonly stack: string;
}

export interface Report {
  readonly seed: number;
  readonly failure: Failure | null;
  readonly digest: string;
  readonly virtualUs: number;
  readonly events: number;
  readonly decided: number;
  readonly regencyChanges: number;
  readonly calls: number;
  /** Virtual time from the healing until everything was finished; null when it never was. */
  readonly recoveryUs: number | null;
  /** How often each kind of fault and event occurred. */
  readonly counts: Readonly<Record<string, number>>;
}

export async function runSeed(options: RunOptions): Promise<Report> {
  const { seed, listener, distant, rules = false, recovery } = options;
  const free = !options.plan && !options.attackers && !distant && !rules && !recovery;
  if (free && isServiceSeed(seed)) return runService(options);
  if (free && isLimitedSeed(seed)) return runLimited(options);
  const near = options.plan ?? (recovery ? drawRecoveryPlan(seed) : drawPlan(seed, { rules }));
  const plan = distant ? withDistances(near) : near;
  const { n, f, mode, clients, workload, consensus, checkpointPeriod, signedRequests, rights, rotation } = plan;
  const store = new DecidedStore();
  const world = new World({
    seed: plan.seed,
    n,
    f,
    mode,
    clients,
    workload,
    consensus,
    checkpointPeriod,
    signedRequests,
    picky: plan.picky,
    rights,
    administrators: plan.parties ? PARTIES.map(administratorOf) : [],
    rotation,
    joining: plan.joining,
    released: plan.released,
    foundedLevel: foundedLevelOf(plan),
    store: plan.storeUs !== null,
    ...(plan.proofs ? { mirrored: MIRRORED } : {}),
    clientLimits: limitsOf(plan),
    entryNames: new Set(),
    extraEndpoints: endpointsOf(plan).end - clients,
    ...(listener ? { listener } : {}),
    observers: (made) => [checkersFor(made, plan, store), ...(options.observers?.(made) ?? [])],
  });
  const { distances } = plan;
  if (distances) world.network.distanceUs = (from, to) => distanceUs(distances, from, to);
  for (const [endpoint, mbit] of plan.siteMbit?.entries() ?? []) world.network.bandwidth.limit(endpoint, mbit);
  const tactics = new Set<string>();
  const drawn = ({ rates }: Character): void => rates.forEach((_, name) => void tactics.add(name));
  const { attackers = [liars({ aboutClients: plan.liesAboutClients, drawn })] } = options;
  // A first leader that lies could keep the cluster at level 0.
  let founded = !plan.released;
  const begun = (): boolean => (founded ||= world.level >= foundedLevelOf(plan));
  for (let liar = 0; liar < plan.byzantine; liar++) {
    const { random } = world.scheduler;
    const honest = world.machines.filter((machine) => machine.trusted && memberOf(world.cluster.view, machine.self));
    const { self } = random.pick(plan.leaderLies && liar === 0 ? honest.slice(0, 1) : honest);
    const timeLies = plan.leases?.timeLies && !options.attackers;
    if (timeLies) tactics.add("time");
    const make = timeLies ? () => timeLiar(world.machines[self] as Machine, random) : random.pick(attackers);
    world.corrupt(self, (parts) => lyingOnce(begun, make(parts)));
  }
  const askers = plan.proofs ? new Askers(world, plan.proofs, store) : null;
  return reportOf(seed, world, {
    run: () => phases(world, plan, askers),
    kinds: () => kindsOf(plan, world.level, tactics),
  });
}

function runService({ seed, listener }: RunOptions): Promise<Report> {
  const plan = drawServicePlan(seed);
  const world = serviceWorld(plan, listener);
  return reportOf(seed, world, {
    run: () => judgeService(world, plan).then(() => 0),
    kinds: () => kindsOfService(plan),
  });
}

function runLimited({ seed, listener }: RunOptions): Promise<Report> {
  const plan = drawLimitedWrites(seed);
  const world = limitedWorld({ ...plan, ...(listener ? { listener } : {}) });
  return reportOf(seed, world, {
    run: () => judgeLimitedWrites(world, plan).then(() => 0),
    kinds: () => ["bandwidth: saturated, without faults"],
  });
}

/** `run` returns how long the world took to recover. */
async function reportOf(
  seed: number,
  world: World,
  { run, kinds }: { run(): Promise<number>; kinds(): string[] },
): Promise<Report> {
  let failure: Failure | null = null;
  let recoveryUs: number | null = null;
  try {
    recoveryUs = await run();
  } catch (error) {
    failure = failureOf(error);
    world.trace.event("note", -1, failure.exit, 0, () => `FAILED: ${failure?.message}`);
  }
  if (world.trace.counts.has(NOTES_JUDGED)) world.trace.count(WITH_NOTES);
  for (const kind of kinds()) world.trace.count(`${SEEDS_BY}${kind}`);
  return {
    seed,
    failure,
    digest: world.trace.digest(),
    virtualUs: world.nowUs,
    events: world.scheduler.events,
    decided: world.decided,
    regencyChanges: [...world.regencies.values()].reduce((sum, regency) => sum + regency, 0),
    calls: world.calls.length,
    recoveryUs,
    counts: sorted(world),
  };
}

function kindsOf(plan: Plan, level: number, tactics: ReadonlySet<string>): string[] {
  const settings = plan.released ? `of a release${plan.sessionsMax === null ? "" : " but for few sessions"}` : "odd";
  const liars = plan.mode === "cft" ? "crash mode" : plan.byzantine > 0 ? "with a liar" : "without a liar";
  return [
    `level: ${level} ${!plan.released ? "at the end" : level > foundedLevelOf(plan) ? "after one upgrade" : "from the start"}`,
    `settings: ${settings}, ${liars}`,
    ...(plan.ambushes ? [`recovery: ${plan.mode}, ${plan.n} replicas`] : []),
    ...(plan.steps ? [`approved steps: ${plan.released ? "from the start" : "across the upgrades"}`] : []),
    ...(plan.distances ? ["delays: long and uneven"] : []),
    ...(plan.siteMbit ? ["bandwidth: limited, with faults"] : []),
    ...(plan.shortages ? ["space: low at some replicas"] : []),
    ...(plan.moves ? ["leader: moved by administrators"] : []),
    ...(plan.workload.largeShare ? ["values: large"] : []),
    ...Array.from(tactics, (name) => `tactic of a liar: ${name}`),
    ...(["mallory", "strangers", "visitors", "namesakes", "crowded", "rights", "leases", "parties"] as const)
      .filter((kind) => plan[kind])
      .map((kind) => `clients: ${kind}`),
  ];
}

/**
 * Where each kind of client begins, counted like clients. First come the one that lies and the administrator that
 * grants it rights.
 */
function endpointsOf(
  plan: Plan,
): Record<"strangers" | "crowding" | "visitors" | "leases" | "parties" | "namesakes" | "end", number> {
  const strangers = plan.clients + (plan.mallory ? MALLORY_ENDPOINTS + (plan.rights ? REGISTRAR_ENDPOINTS : 0) : 0);
  const crowding = strangers + (plan.strangers ? STRANGERS_AT_ONCE : 0);
  const visitors = crowding + (plan.crowded ? CROWDING_ENDPOINTS : 0);
  const leases = visitors + (plan.visitors ? VISITORS_AT_ONCE : 0);
  const parties = leases + (plan.leases ? LEASE_ENDPOINTS : 0);
  const namesakes = parties + (plan.parties ? PARTY_ENDPOINTS : 0);
  const end = namesakes + (plan.namesakes ? NAMESAKE_ENDPOINTS : 0);
  return { strangers, crowding, visitors, leases, parties, namesakes, end };
}

function limitsOf({ sessionsMax, steps, accountWorkMax }: Plan): NonNullable<ExecutorOptions["limits"]> {
  return {
    ...(sessionsMax === null ? {} : { sessionsMax }),
    ...(steps && { record: steps.record }),
    ...(accountWorkMax && { accountWorkMax }),
  };
}

function sorted(world: World): Record<string, number> {
  for (const { outcome } of world.calls) world.trace.count(`calls: ${outcome}`);
  return Object.fromEntries([...world.trace.counts].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** @returns the virtual time that the second phase took */
async function phases(world: World, plan: Plan, askers: Askers | null): Promise<number> {
  const faults = new Faults(world, plan);
  const endpoints = endpointsOf(plan);
  const mallory = plan.mallory ? new Mallory(world) : null;
  const strangers = plan.strangers ? new Strangers(world, endpoints.strangers) : null;
  const crowding = plan.crowded ? new Crowding(world, endpoints.crowding) : null;
  const visitors = plan.visitors ? new Visitors(world, endpoints.visitors) : null;
  const namesakes = plan.namesakes ? new Namesakes(world, endpoints.namesakes) : null;
  const leases = plan.leases && new LeaseTrouble(world, { ...plan.leases, safetyUs: plan.safetyUs }, endpoints.leases);
  const registrar = plan.mallory && plan.rights ? new Registrar(world) : null;
  const reconfigurer = plan.joining > 0 ? new Reconfigurer(world) : null;
  const steps = plan.steps && new ApprovedSteps(world, { seed: plan.steps.seed, limits: !plan.crowded });
  const moves = plan.moves && new Moves(world, plan.moves);
  const shortages = plan.shortages && new Shortages(world, plan.shortages);
  const parties = plan.parties && new PartyPrograms(world, plan.parties, endpoints.parties);
  world.start();
  if (plan.released) await founding(world, plan);
  if (parties) await parties.start();
  mallory?.start();
  strangers?.start();
  registrar?.start();
  crowding?.start();
  visitors?.start();
  namesakes?.start();
  leases?.start();
  reconfigurer?.start();
  steps?.start();
  moves?.start();
  shortages?.start();
  askers?.start(plan.safetyUs);
  const upgrader = upgraderOf(world, plan);
  upgrader?.start();
  // So the clients use level 2 during all faults. In the other worlds with level 2 there are faults while the level
  // rises.
  if (upgrader && !plan.released && plan.storeUs === 0) {
    await world.run({ untilUs: world.nowUs + UPGRADE_US_MAX, done: () => upgrader.reached });
  }
  faults.start();
  const safeUs = world.nowUs + plan.safetyUs;
  await world.run({ untilUs: safeUs, done: () => world.scheduler.events >= plan.eventsMax });
  const correct = faults.heal();
  // A change that was ordered last may still come.
  const live = (): Machine[] => correct.filter(({ self }) => memberOf(world.view, self));
  mallory?.stop();
  strangers?.stop();
  registrar?.stop();
  crowding?.stop();
  visitors?.stop();
  namesakes?.stop();
  leases?.stop();
  reconfigurer?.stop();
  steps?.stop();
  moves?.stop();
  shortages?.stop();
  parties?.stop();
  // Those who use level 2 wait for it.
  if (plan.released || plan.storeUs === null) upgrader?.stop();
  world.tell((observer) => observer.healed?.({ nowUs: world.nowUs }));
  world.trace.event(
    "note",
    -1,
    live().length,
    0,
    () =>
      `healed; ${live()
        .map((machine) => machine.name)
        .join(", ")} live on`,
  );
  const liveIds = live().map(({ self }) => self);
  for (const client of world.clients) {
    client.returns(world.chain, liveIds);
    client.finish();
  }
  for (const user of world.storeUsers) user.finish();
  askers?.finish();
  const healedUs = world.nowUs;
  const untilUs = healedUs + LIVENESS_US;
  const done = (): boolean => world.finished && askers?.finished !== false && world.converged(live());
  await world.run({ untilUs, done });
  if (!done()) throw stall(world, live(), askers);
  const recoveryUs = world.nowUs - healedUs;
  await settle(world, live, untilUs + LIVENESS_US);
  world.tell((observer) => observer.ended?.({ nowUs: world.nowUs }));
  world.trace.count("changes of the view", world.view.id);
  world.trace.count("changes of the level", live()[0]?.executor?.level ?? 0);
  world.trace.count(`linearizability: ${assertLinearizable(world.calls, { stepsMax: SEARCH_STEPS_MAX })}`);
  await leases?.restore();
  return recoveryUs;
}

function foundedLevelOf({ previousLevel }: Plan): number {
  return previousLevel ? LEVEL_NEWEST - 1 : LEVEL_NEWEST;
}

async function founding(world: World, plan: Plan): Promise<void> {
  const done = (): boolean => world.level === foundedLevelOf(plan);
  await world.run({ untilUs: world.nowUs + UPGRADE_US_MAX, done });
  if (!done()) throw new Stall(`a new cluster without faults stays at level ${world.level}`);
}

function upgraderOf(world: World, { released, upgradeUs, storeUs }: Plan): Upgrader | null {
  if (released) return upgradeUs === null ? null : new Upgrader(world, { fromUs: upgradeUs, level: LEVEL_NEWEST });
  if (storeUs !== null) return new Upgrader(world, { fromUs: storeUs, level: LEVEL_NEWEST });
  return upgradeUs === null ? null : new Upgrader(world, { fromUs: upgradeUs, level: 1 });
}

/**
 * Waits until all states are equal and on disk, and no replica abstains. If the leader is dead or lies and no client
 * asks for anything, an abstaining replica waits for the next request, because it cannot change the leader alone.
 */
async function settle(world: World, live: () => readonly Machine[], untilUs: number): Promise<void> {
  const settled = (): boolean =>
    world.converged(live()) &&
    world.clients.every((client) => client.finished) &&
    live().every(({ replica, storage }) => {
      if (!replica) return false;
      const { forgotten, heard, synchronized, abstainingUntil } = replica.core.state;
      if (forgotten || !heard || !synchronized || abstainingUntil > 0) return false;
      return storage?.state.applied.instance === replica.core.lastDecided;
    });
  while (world.nowUs < untilUs) {
    await world.run({ untilUs: world.nowUs + SETTLE_US });
    if (settled()) {
      await world.compareStates(live());
      return;
    }
    const leader = live()[0]?.replica?.core.state.leader;
    const [client] = world.clients;
    if (client?.finished && !live().some(({ self }) => self === leader)) client.write();
  }
  throw stall(world, live());
}

function stall(world: World, live: readonly Machine[], askers: Askers | null = null): Stall {
  const waiting = [
    ...(askers?.finished === false ? [askers.standing] : []),
    ...world.clients.flatMap((client, number) => (client.finished ? [] : [`client ${number}`])),
    ...world.storeUsers.flatMap((user, number) => (user.finished ? [] : [`client ${number} (${user.standing})`])),
  ];
  const who = waiting.length > 0 ? `unfinished: ${waiting.join(", ")}` : "replicas do not converge";
  const { id, mode, f, members } = world.view;
  const view = `view ${id}, ${mode}, f = ${f}, members ${members.map((member) => member.id).join(" ")}`;
  return new Stall(`${who}; ${view}; ${live.map((machine) => world.standing(machine)).join("; ")}`);
}

function checkersFor(world: World, plan: Plan, store: DecidedStore): Checkers {
  const { checkpointPeriod, storeUs } = plan;
  const { crypto, cluster } = world;
  const count = (what: string): void => world.trace.count(what);
  const isCorrect = (replica: number): boolean => world.machines[replica]?.trusted === true;
  return new Checkers({
    crypto,
    cluster: cluster.id,
    genesis: cluster.genesis,
    maxClients: cluster.maxClients,
    limits: limitsOf(plan),
    founding: foundingOf(cluster),
    view: cluster.view,
    views: () => world.views,
    memoryLimits: {
      ...MEMORY_LIMITS,
      logRecords:
        LOG_PERIODS_MAX * checkpointPeriod +
        LOG_RECORDS_ON_TOP_MAX +
        (storeUs === null ? LOG_RECORDS_HELD_MAX : LOG_RECORDS_HELD_BY_STORE_MAX),
    },
    livenessUs: LIVENESS_US,
    trueTime: { nowUs: () => world.nowUs, fewFaults: plan.leases?.fewFaults === true, drift: plan.drift },
    count,
    proofs: { crypto, genesis: cluster.genesis, chain: () => world.chain, isCorrect, count },
    ...(plan.proofs ? { store } : {}),
    ...(plan.parties ? { clientsOfParties: clientsOfParties() } : {}),
  });
}

function failureOf(error: unknown): Failure {
  const message = error instanceof Error ? error.message : String(error);
  const stack = error instanceof Error ? (error.stack ?? "") : "";
  if (error instanceof Violation) return { exit: 129, message, stack };
  if (error instanceof Stall) return { exit: 128, message, stack };
  const name = error instanceof Error ? `${error.name}: ` : "";
  return { exit: 127, message: `${name}${message}`, stack };
}
