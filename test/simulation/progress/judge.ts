/**
 * Runs a plan, and judges it at a correct client while the fault or the load lasts:
 * 1. With up to f faulty members, every call succeeds within its bound (bounds.ts). No correct replica stays behind the
 *    others, and no backstop allows for more accounts than are listed, because the bounds count on that.
 * 2. Without one, every call succeeds, the queues are empty afterwards, and the leader stays (stable-leader.ts has the
 *    exceptions).
 * 3. In the malicious fault model, a leader that orders slowly is replaced, unless only the deadlines are in force.
 */
import type { Kv } from "../../../client/kv/kv.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { EVERYBODY } from "../../../protocol/ordering/request.ts";
import type { Effect } from "../../../server/consensus/state/contract.ts";
import { Violation } from "../contract.ts";
import { type Failure, failureOf } from "../failures.ts";
import type { Machine } from "../machine.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { CORRECT_CLIENT, CORRECT_NAME, crowdName, listClients, OWN_ACCOUNTS } from "./accounts.ts";
import { boundUs, type CallKind, computeQueueingUs } from "./bounds.ts";
import { Calls } from "./calls.ts";
import { CORRECT, Connector, CROWD, TIMEOUT_MS } from "./connector.ts";
import { withDeadlinesOnly } from "./deadlines-only.ts";
import { Equivocator } from "./equivocation.ts";
import { Forger } from "./forger.ts";
import { isBuilt } from "./forgery.ts";
import { Liar } from "./liar.ts";
import { includes } from "./peers.ts";
import { type FaultyPlan, faultsOf, type HealthyPlan, type Plan } from "./plan.ts";
import type { Load } from "./policy.ts";
import { resend } from "./resending.ts";
import { allowsAnyChange, allowsChanges } from "./stable-leader.ts";

/** What occurred in a run, so that a test can assert that its plan had the intended effect. */
export interface Occurred {
  /** Completed puts of the plan's load. */
  readonly loadPuts: number;
  readonly lossPauses: number;
  readonly alteredMessages: number;
  readonly ignoredRequests: number;
  readonly forgedRequests: number;
  /** Those of them with the client, session and sequence number of a correct client's request. */
  readonly twinRequests: number;
  /** Abandoned requests of the correct client that the liar has forwarded later. */
  readonly hoardedRequests: number;
  /** Copies of a faulty client's second versions. */
  readonly equivocations: number;
  /** Copies of a faulty client's requests that leave no trace. */
  readonly resentCopies: number;
  /** When the fault began. */
  readonly cautiousReplicas: number;
  /** STOPs of correct replicas that name the correct client. */
  readonly namingStops: number;
  /** The most that was pending at a correct replica before any leader change. */
  readonly pendingBytesMax: number;
  /** Of the batches that were decided before any leader change: how many were empty, and the size of the largest. */
  readonly emptyBatches: number;
  readonly batchBytesMax: number;
  /** FETCH_BATCH and FETCH_HISTORY messages of correct replicas. */
  readonly fetches: number;
}

export type Waits = Partial<Record<CallKind, number>>;

export interface Verdict {
  readonly failure: Failure | null;
  /** How close the run came to failing. The search mutates the plans with the highest. */
  readonly harm: number;
  readonly longestUs: number;
  /** The longest wait for each kind of call. */
  readonly waitsUs: Waits;
  readonly leaderChanges: number;
  readonly occurred: Occurred;
}

const T_US = RELEASE_CONSENSUS.requestTimeoutMs * 1_000;
const SIDE_CALLS: readonly CallKind[] = ["put", "put", "read", "put", "put", "read"];
const THINK_US = 150_000;
/** After this time only a removal or a recovery begins. */
const FAULT_US = 10 * SECOND_US;
/** Above the sum of the bounds that a run can use up. */
const FAULTY_RUN_S = 1_000;
const LOAD_US = 5 * SECOND_US;
/** After its first puts, the load ends at these totals, which bound the real time of a run. */
const LOAD_PUTS_MAX = 400;
const LOAD_BYTES_MAX = 4_000_000;
/** A FORWARD counts for 8 T. */
const SETTLING_US = 10 * T_US;
/** The catch-up deadline, a second source after a faulty one, and the STATUS messages and samples that show the lag. */
const LAG_US_MAX = 5 * T_US;
/** The listed accounts, and one for all statements. */
const ACCOUNTS_MAX = OWN_ACCOUNTS + 2;
/** Rule 3 allows each put this long to be ordered, and a leader this much excess in all. */
const ORDERING_US = T_US / 2;
const EXCESS_US_MAX = 4 * T_US;

/** The fault model allows large batches their transfer time, so rule 3 judges only runs with small requests. */
function judgesSpeed({ rotation, deadlinesOnly, calls, policy: { load, forgeries, backlog } }: FaultyPlan): boolean {
  const large = (load?.valueBytes ?? 0) >= 1_000 || calls.includes("put2kB") || calls.includes("put300kB");
  const bulky = forgeries.some(
    (each) => each.route === "batch" && (each.count > 1 || (isBuilt(each) && each.bytes >= 1_000)),
  );
  return rotation > 0 && !deadlinesOnly && !large && !bulky && !backlog && !calls.includes("removal");
}

class Run {
  readonly world: FaultFreeWorld;
  readonly waitsUs: Waits = {};
  longestUs = 0;
  harm = 0;
  /** The load goes on while this is true. */
  #loaded = true;
  #liars: readonly Liar[] = [];
  #equivocator: Equivocator | null = null;
  readonly #connector: Connector;
  readonly #counts = {
    loadPuts: 0,
    batchBytesMax: 0,
    fetches: 0,
    namingStops: 0,
    pendingBytesMax: 0,
    resentCopies: 0,
    cautiousReplicas: 0,
  };
  readonly #emptyInstances = new Set<number>();

  constructor(plan: Plan, listener?: (line: string) => void) {
    const { seed, mode, n, rotation } = plan;
    const crowd = plan.type === "faulty" ? OWN_ACCOUNTS : (plan.equivocation || plan.resending) && plan.load.clients;
    this.world = new FaultFreeWorld({
      seed,
      mode,
      n,
      f: faultsOf({ n, mode }),
      rotation,
      ...(crowd && { file: { clients: listClients(crowd) } }),
      ...(listener && { listener }),
    });
    this.#connector = new Connector(this.world);
    this.world.effectWatchers.push((machine, effect) => machine.trusted && this.#count(machine, effect));
  }

  #count({ replica }: Machine, effect: Effect): void {
    const counts = this.#counts;
    if (effect.type === "send" && ["FETCH_BATCH", "FETCH_HISTORY"].includes(effect.message.type)) counts.fetches++;
    if ("message" in effect && effect.message.type === "STOP" && effect.message.named.includes(CORRECT_CLIENT))
      counts.namingStops++;
    if (effect.type !== "decide" || this.world.highestRegency > 0) return;
    const { instance, batch } = effect.decision;
    if (batch.requests.length === 0) this.#emptyInstances.add(instance);
    const bytes = batch.requests.reduce((sum, request) => sum + request.bytes.length, 0);
    counts.batchBytesMax = Math.max(counts.batchBytesMax, bytes);
    counts.pendingBytesMax = Math.max(counts.pendingBytesMax, replica?.core.queue.pendingBytes ?? 0);
  }

  get occurred(): Occurred {
    return {
      lossPauses: this.world.network.lossPauses,
      alteredMessages: this.#liars.reduce((sum, liar) => sum + liar.alteredMessages, 0),
      ignoredRequests: this.#liars.reduce((sum, liar) => sum + liar.ignoredRequests, 0),
      forgedRequests: this.#liars.reduce((sum, liar) => sum + liar.forgedRequests, 0),
      twinRequests: this.#liars.reduce((sum, liar) => sum + liar.twinRequests, 0),
      hoardedRequests: this.#liars.reduce((sum, liar) => sum + liar.hoardedRequests, 0),
      equivocations: this.#equivocator?.equivocations ?? 0,
      emptyBatches: this.#emptyInstances.size,
      ...this.#counts,
    };
  }

  #crowd({ clients, signed }: Load): Promise<Kv<string>>[] {
    return Array.from({ length: clients }, (_, at) =>
      this.#connector.connect(crowdName(at), CROWD, signed ? { signed } : {}),
    );
  }

  async #write(crowd: readonly Promise<Kv<string>>[], { callers, valueBytes, pauseMs }: Load): Promise<void> {
    const value = "v".repeat(valueBytes);
    let left = Math.min(LOAD_PUTS_MAX, LOAD_BYTES_MAX / valueBytes);
    const loop = async (connecting: Promise<Kv<string>>, key: string): Promise<void> => {
      const kv = await connecting;
      do {
        await kv.put(key, value);
        this.#counts.loadPuts++;
        await this.world.scheduler.sleep(pauseMs * 1_000);
      } while (this.#loaded && left-- > 0);
    };
    await Promise.all(
      crowd.flatMap((kv, at) => Array.from({ length: callers }, (_, caller) => loop(kv, `${at}/${caller}`))),
    );
  }

  async #timed<T>(kind: CallKind, call: Promise<T>, limitUs: number): Promise<T> {
    const { scheduler } = this.world;
    const sinceUs = scheduler.nowUs;
    const record = (): string => {
      const waitUs = scheduler.nowUs - sinceUs;
      this.longestUs = Math.max(this.longestUs, waitUs);
      this.waitsUs[kind] = Math.max(this.waitsUs[kind] ?? 0, waitUs);
      return `${(waitUs / SECOND_US).toFixed(1)} s`;
    };
    const late = scheduler.after(limitUs, () =>
      scheduler.fail(new Violation("longest wait", `${kind} is unanswered after ${record()}`)),
    );
    const result = await call.catch((error: unknown) => {
      if (!(error instanceof QuorateError)) throw error;
      throw new Violation("failed call", `${kind} fails with ${error.code} after ${record()}: ${error.message}`);
    });
    late.cancel();
    record();
    return result;
  }

  faulty(plan: FaultyPlan): Promise<void> {
    const { policy, faulty, rttMs, callers, startMs, rotation } = plan;
    const { world } = this;
    const { scheduler } = world;
    const { load } = policy;
    const calls: Calls = new Calls(world, this.#connector, plan, async (kind, call) => {
      const limitUs =
        boundUs(kind, { n: plan.n, faulty: faulty.length, rotates: rotation > 0 }) +
        computeQueueingUs(kind, calls.pendingPuts);
      const result = await this.#timed(kind, call, limitUs);
      this.harm = Math.max(this.harm, (this.waitsUs[kind] ?? 0) / limitUs);
      return result;
    });
    this.#liars = faulty.map((id) => new Liar(world, id, policy));
    for (const machine of world.machines) machine.inFlightBytesMax = plan.inFlightBytesMax ?? undefined;
    world.network.distanceUs = () => rttMs * 500;
    return world.play(FAULTY_RUN_S, async () => {
      const crowd = load ? this.#crowd(load) : [];
      await Promise.all([calls.prepare(), ...crowd]);
      if (plan.cautious) await this.#makeCautious();
      if (plan.provocation) await this.#liars[0]?.provoke(plan.provocation);
      for (const liar of this.#liars) liar.begin(world.endpointOf(CORRECT));
      this.#shapeLinks(plan);
      // The liar's own clients have no guarantee.
      if (load) this.#write(crowd, load).catch(() => undefined);
      this.#watchLag(calls.recovering);
      world.effectWatchers.push(
        (machine, { type }) => machine.trusted && type === "decide" && this.#checkPlaces(machine),
      );
      await scheduler.sleep(startMs * 1_000);
      const ordering = judgesSpeed(plan) ? this.#watchOrdering(CORRECT_CLIENT) : null;
      const untilUs = world.nowUs + FAULT_US;
      const call = async (_: unknown, caller: number): Promise<void> => {
        await scheduler.sleep(caller * 1_000);
        for (const kind of caller === 0 ? plan.calls : SIDE_CALLS) {
          if (world.nowUs >= untilUs && kind !== "removal" && kind !== "recovery") continue;
          await (caller === 0 ? calls.make(kind) : calls.makeAside(kind));
          await scheduler.sleep(THINK_US);
        }
      };
      await Promise.all(Array.from({ length: callers }, call));
      ordering?.();
    });
  }

  /** The first leader proposes a request that only it can authenticate, and is replaced. */
  async #makeCautious(): Promise<void> {
    const { machines, scheduler } = this.world;
    const put = new Forger(this.world, machines.length).buildPutFor(1, 1);
    machines[0]?.replica?.input({ type: "request", ...put, replier: EVERYBODY });
    await scheduler.sleep(3 * T_US);
    this.#counts.cautiousReplicas = machines.filter(({ replica }) => replica?.core.queue.cautious).length;
  }

  #checkPlaces({ name, replica }: Machine): void {
    for (const { place } of replica?.core.queue.confirmed() ?? []) {
      if (place.accounts > ACCOUNTS_MAX)
        this.world.scheduler.fail(new Violation("backstop", `${name} counts ${place.accounts} accounts`));
    }
  }

  #shapeLinks({ faulty, policy: { pace, clientMbit, loadMbit, loadAvoids } }: FaultyPlan): void {
    const { network, machines } = this.world;
    const [correct, crowd] = [this.world.endpointOf(CORRECT), this.world.endpointOf(CROWD)];
    network.pathMbit = (from, to) => {
      if (from === crowd) return loadMbit ?? Infinity;
      if (from === correct || to === correct)
        return (faulty.includes(from === correct ? to : from) && clientMbit) || Infinity;
      return pace && faulty.includes(from) && includes(pace.peers, to) ? pace.mbit : Infinity;
    };
    for (const { number } of machines)
      if (includes(loadAvoids, number))
        network.block(
          [
            [crowd, number],
            [number, crowd],
          ],
          1_000,
        );
  }

  #watchLag(recovering: Machine | null): void {
    const { world } = this;
    const correct = world.machines.filter((machine) => machine.trusted && machine !== recovering);
    const reached: { readonly instance: number; readonly atUs: number }[] = [];
    world.onSample = () => {
      const heights = correct.map(({ replica }) => replica?.core.lastDecided ?? 0).sort((a, b) => b - a);
      reached.push({ instance: heights[world.view.weakQuorum - 1] ?? 0, atUs: world.nowUs });
      while (reached[0] && reached[0].instance <= Math.min(...heights)) reached.shift();
      const lagUs = world.nowUs - (reached[0]?.atUs ?? world.nowUs);
      this.harm = Math.max(this.harm, lagUs / LAG_US_MAX);
      if (lagUs > LAG_US_MAX) world.scheduler.fail(new Violation("catch-up", `a replica stays behind: ${heights}`));
    };
  }

  /** Sums the time by which the first leader orders the client's requests late. The result judges the sum. */
  #watchOrdering(client: string): () => void {
    const { world } = this;
    const sentUs = new Map<string, number>();
    let [excessUs, countedUs] = [0, 0];
    world.onRequest = (_, request) => request.client === client && sentUs.set(request.digest, world.nowUs);
    world.effectWatchers.push(({ trusted }, effect) => {
      if (!trusted || effect.type !== "decide" || world.highestRegency > 0) return;
      for (const { digest } of effect.decision.batch.requests) {
        const lateUs = Math.max(countedUs, (sentUs.get(digest) ?? Infinity) + ORDERING_US);
        sentUs.delete(digest);
        if (lateUs >= world.nowUs) continue;
        excessUs += world.nowUs - lateUs;
        countedUs = world.nowUs;
      }
    });
    return () => {
      if (world.highestRegency > 0) return;
      this.harm = Math.max(this.harm, excessUs / EXCESS_US_MAX);
      if (excessUs > EXCESS_US_MAX)
        throw new Violation("slow leader", `it stays after delays of ${(excessUs / SECOND_US).toFixed(1)} s`);
    };
  }

  healthy(plan: HealthyPlan): Promise<void> {
    const { links, load, equivocation, resending } = plan;
    const { world } = this;
    const { network, scheduler, machines } = world;
    const suspicions: string[] = [];
    world.effectWatchers.push(({ name }, effect) => {
      if (allowsAnyChange(plan) || effect.type !== "suspect" || effect.reason.startsWith("HELD_")) return;
      suspicions.push(`${name} ${effect.reason}`);
      this.harm = Math.min(1, 0.5 + suspicions.length / 10);
    });
    world.onSample = () => {
      if (allowsChanges(plan, world.highestRegency)) return;
      scheduler.fail(new Violation("stable leader", `replaced for ${suspicions.join(", ")}`));
    };
    this.#equivocator = equivocation ? new Equivocator(world, equivocation) : null;
    network.distanceUs = () => links.rttMs * 500;
    return world.play(900, async () => {
      const kv = await this.#connector.connect(CORRECT_NAME, CORRECT);
      await kv.put("k", "v");
      const equivocate = await this.#equivocator?.prepare(this.#connector);
      network.lossRate = links.lossRate;
      for (const { number } of machines) if (links.mbit) network.bandwidth.limit(number, links.mbit);
      const crowd = this.#crowd(load);
      scheduler.after(LOAD_US, () => {
        this.#loaded = false;
      });
      let writing = true;
      const resent =
        resending &&
        resend(world, resending).then((copies) => {
          this.#counts.resentCopies = copies;
        });
      const written = Promise.all([this.#write(crowd, load), equivocate?.(), resent]).finally(() => {
        writing = false;
      });
      const call = async (): Promise<void> => {
        while (writing) {
          await this.#timed("put", kv.put("k", "v"), TIMEOUT_MS * 1_000);
          await scheduler.sleep(THINK_US);
        }
      };
      await Promise.all([written, call()]);
      for (const each of [kv, ...(await Promise.all(crowd))]) await each.close();
      this.harm = Math.max(this.harm, Math.min(0.5, this.longestUs / (60 * SECOND_US)));
      await scheduler.sleep(SECOND_US);
      // A follower outside the quorum may still be receiving.
      while (!world.converged(machines)) await scheduler.sleep(SECOND_US);
      const pending = (): boolean => machines.some(({ replica }) => replica?.core.queue.pending !== 0);
      for (const untilUs = world.nowUs + 2 * SETTLING_US; pending(); await scheduler.sleep(SECOND_US)) {
        if (world.nowUs > untilUs)
          throw new Violation("settling", machines.map((each) => world.standing(each)).join("; "));
      }
      world.onSample();
    });
  }
}

export async function judge(plan: Plan, listener?: (line: string) => void): Promise<Verdict> {
  const run = new Run(plan, listener);
  const play = (): Promise<void> => (plan.type === "faulty" ? run.faulty(plan) : run.healthy(plan));
  const played = plan.type === "faulty" && plan.deadlinesOnly ? withDeadlinesOnly(play) : play();
  const failure = await played.then(() => null, failureOf);
  const { harm, longestUs, waitsUs, occurred, world } = run;
  return { failure, harm, longestUs, waitsUs, leaderChanges: world.regencies.get(0) ?? 0, occurred };
}
