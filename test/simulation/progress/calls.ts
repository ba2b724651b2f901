/** Makes each kind of call (bounds.ts) as a correct program, administrator or operator would. */
import type { ProposedChange } from "../../../admin/route/steps.ts";
import type { Kv } from "../../../client/kv/kv.ts";
import { assertNever } from "../../../protocol/base/errors.ts";
import { CLIENTS_DEFAULT } from "../../../protocol/base/limits.ts";
import type { Machine } from "../machine.ts";
import { type FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { CORRECT_NAME } from "./accounts.ts";
import type { CallKind } from "./bounds.ts";
import { CORRECT, type Connector } from "./connector.ts";
import type { Abandoned, FaultyPlan } from "./plan.ts";

/** Fails the run unless `call` succeeds within the bound for its kind. */
export type Timer = <T>(kind: CallKind, call: Promise<T>) => Promise<T>;

interface Sessions {
  readonly kv: Kv<string>;
  readonly ordered: Kv<string>;
  readonly side: Kv<string>;
  readonly lease: string;
}

/** Longer than any run, so that only a judged call renews the lease. */
const LEASE_S = 36_000;
/** A replica fetches a short log, and a checkpoint instead of a longer one. */
const MISSED_PUTS = [10, 80, 80];
/** Before the SDK turns from the leader to the other replicas. */
const ABANDON_US = 450_000;
const POLL_US = SECOND_US / 4;

const LIMIT: ProposedChange = { type: "limitClients", maxClients: CLIENTS_DEFAULT };

export class Calls {
  /** Abandoned puts that the SDK had sent to all, and that still wait at correct members when the fault begins. */
  pendingPuts = 0;
  /** The correct member that loses its disk. */
  readonly recovering: Machine | null;
  readonly #world: FaultFreeWorld;
  readonly #connector: Connector;
  readonly #plan: FaultyPlan;
  readonly #timed: Timer;
  #prepared: Sessions | null = null;

  constructor(world: FaultFreeWorld, connector: Connector, plan: FaultyPlan, timed: Timer) {
    this.#world = world;
    this.#connector = connector;
    this.#plan = plan;
    this.#timed = timed;
    const last = world.machines.findLast(({ self }) => !plan.faulty.includes(self));
    this.recovering = plan.calls.includes("recovery") ? (last ?? null) : null;
  }

  /** Runs before the fault begins. */
  async prepare(): Promise<void> {
    const { calls, callers, policy, abandoned } = this.#plan;
    const kv = await this.#connector.connect(CORRECT_NAME, CORRECT);
    await kv.put("k", "v");
    const ordered = calls.includes("orderedRead")
      ? await this.#connector.connect(CORRECT_NAME, CORRECT, { orderedReads: true })
      : kv;
    const side = callers > 1 ? await this.#connector.connect(CORRECT_NAME, CORRECT) : kv;
    const lease = calls.includes("renewal") ? (await kv.lease(LEASE_S)).id : "";
    this.#prepared = { kv, ordered, side, lease };
    // The liar gets an executed statement to replay.
    if (policy.forgeries.length > 0) await this.#connector.administer(LIMIT);
    if (abandoned) await this.#abandon(abandoned);
    if (!this.recovering) return;
    this.recovering.crash({ keep: "all", linger: false });
    this.recovering.disk.lose();
    for (let left = this.#world.scheduler.random.pick(MISSED_PUTS); left > 0; left--) await kv.put("k", "v");
  }

  async #abandon({ puts, valueBytes, way, pauseMs }: Abandoned): Promise<void> {
    const { scheduler } = this.#world;
    for (let left = puts; left > 0; left--) {
      const kv = await this.#connector.connect(CORRECT_NAME, CORRECT);
      const abort = new AbortController();
      await kv.put("k", "v");
      kv.put("abandoned", "v".repeat(valueBytes), { signal: abort.signal }).catch(() => undefined);
      await scheduler.sleep(ABANDON_US);
      if (way === "abort") abort.abort();
      else await kv.close();
    }
    await scheduler.sleep(pauseMs * 1_000);
    const correct = this.#world.machines.filter(({ self }) => !this.#plan.faulty.includes(self));
    this.pendingPuts = Math.min(puts, Math.max(...correct.map(({ replica }) => replica?.core.queue.pending ?? 0)));
  }

  get #sessions(): Sessions {
    if (!this.#prepared) throw new Error("the calls are not prepared");
    return this.#prepared;
  }

  /**
   * Uses another session and tiny values, because the SDK packs concurrent calls into one request, which must stay
   * small.
   */
  makeAside(kind: CallKind): Promise<unknown> {
    const { side } = this.#sessions;
    return this.#timed<unknown>(kind, kind === "read" ? side.get("k") : side.put("k", "v"));
  }

  async make(kind: CallKind): Promise<unknown> {
    const { kv, ordered, lease } = this.#sessions;
    const { valueBytes, faulty } = this.#plan;
    switch (kind) {
      case "put":
        return this.#timed(kind, kv.put("k", "v".repeat(valueBytes)));
      case "put2kB":
        return this.#timed(kind, kv.put("large", "v".repeat(2_000)));
      case "put300kB":
        return this.#timed(kind, kv.put("large", "v".repeat(300_000)));
      case "read":
        return this.#timed(kind, kv.get("k"));
      case "orderedRead":
        return this.#timed(kind, ordered.get("k"));
      case "session":
        return this.#timed(kind, this.#putInNewSession());
      case "watch":
        return this.#watch(kv);
      case "renewal":
        return this.#timed(kind, kv.renewLease(lease));
      case "statement":
        return this.#timed(kind, this.#connector.administer(LIMIT));
      case "removal":
        return this.#timed(kind, this.#connector.administer({ type: "remove", id: faulty[0] as number }));
      case "recovery":
        return this.#timed(kind, this.#recover(this.recovering as Machine));
      default:
        return assertNever(kind);
    }
  }

  async #putInNewSession(): Promise<void> {
    const kv = await this.#connector.connect(CORRECT_NAME, CORRECT);
    await kv.put("k", "v");
    void kv.close();
  }

  /**
   * Each event is timed from the acknowledgement of its put. The watch starts with the first, and is running for the
   * second.
   */
  async #watch(kv: Kv<string>): Promise<void> {
    const { revision } = await this.#timed("put", kv.put("watched", "1"));
    const changes = kv.watch({ key: "watched", fromRevision: revision });
    await this.#timed("watch", changes.next());
    await this.#timed("put", kv.put("watched", "2"));
    await this.#timed("watch", changes.next());
    void changes.return();
  }

  /** Ends when the replica votes again. */
  async #recover(machine: Machine): Promise<void> {
    const { decided, scheduler } = this.#world;
    const votes = (): boolean => {
      const state = machine.replica?.core.state;
      return (
        state !== undefined &&
        !state.forgotten &&
        state.lastDecided.instance >= Math.max(decided, state.abstainingUntil)
      );
    };
    machine.start();
    while (!votes()) await scheduler.sleep(POLL_US);
  }
}
