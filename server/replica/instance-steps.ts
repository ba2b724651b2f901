/**
 * Records when one instance passed each step at this replica: PROPOSE, the WRITE and the ACCEPT of each member, decision, execution. The
 * record of the first instance in each second of the cluster's time is kept for a few seconds, for /status. All replicas decide batches
 * with the same timestamps, so they keep records of the same instances, and an operator can compare them.
 *
 * These records have no influence on the protocol. No message can make them grow: there are `SLOTS` running and `KEPT` kept records, with
 * at most one entry for each member and step.
 */
import { bytesOf, type Digest, hex } from "../../protocol/base/bytes.ts";
import type { Message } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Decision } from "../consensus/state/contract.ts";

/**
 * `SLOTS` is how many instances can be recorded at the same time. It is above 1, because messages of the next instances can arrive before
 * this replica has decided the running one. `KEPT` is how many decided instances are kept.
 */
const SLOTS = 4;
const KEPT = 4;

/**
 * The steps of one instance at one replica. All times are in microseconds after this replica received the PROPOSE, or sent it as the
 * leader.
 */
export interface InstanceSteps {
  readonly instance: number;
  /** The replica that proposed the batch. */
  readonly leader: ReplicaId;
  /** The timestamp of the batch, in the cluster's time. */
  readonly timestampMs: number;
  /** The history digest of the instance, in hexadecimal digits. It is equal at all correct replicas. */
  readonly digest: string;
  readonly requests: number;
  /**
   * When the WRITE of each member arrived, by the id of the member. For the WRITE of this replica, it is the time at which the WRITE was
   * sent.
   */
  readonly writes: Readonly<Record<ReplicaId, number>>;
  /** When the ACCEPT of each member arrived. */
  readonly accepts: Readonly<Record<ReplicaId, number>>;
  /** Members that voted for another batch than the one that was decided. */
  readonly otherVotes: readonly ReplicaId[];
  readonly decidedUs: number;
  /** Null while the batch is not executed yet. */
  readonly executedUs: number | null;
}

interface Vote {
  readonly atUs: number;
  readonly digest: Digest;
}

/** The PROPOSE and the votes of one instance that this replica has recorded. `Kept` adds the decision and the execution. */
interface Running {
  readonly instance: number;
  readonly regency: number;
  proposed: { readonly atUs: number; readonly leader: ReplicaId } | null;
  readonly writes: Map<ReplicaId, Vote>;
  readonly accepts: Map<ReplicaId, Vote>;
}

interface Kept extends Running {
  readonly proposed: NonNullable<Running["proposed"]>;
  readonly decision: Pick<InstanceSteps, "timestampMs" | "requests"> & {
    readonly digest: Digest;
    readonly atUs: number;
  };
  executedAtUs: number | null;
}

export interface StepsOptions {
  readonly self: ReplicaId;
  readonly nowUs: () => number;
  /** The installed regency. Messages of other regencies are not recorded. */
  readonly regency: () => number;
  /** Returns the leader that proposes the batch of this instance. */
  readonly leader: (regency: number, instance: number) => ReplicaId;
  /** The last instance that was decided before this replica started. */
  readonly lastDecided: number;
}

export class StepRecorder {
  readonly #options: StepsOptions;
  /** The record of an instance is at the place `instance % SLOTS`. */
  readonly #running: (Running | undefined)[] = [];
  #kept: readonly Kept[] = [];
  #lastDecided: number;
  #lastSecond = 0;

  constructor(options: StepsOptions) {
    this.#options = options;
    this.#lastDecided = options.lastDecided;
  }

  /** The kept records, oldest first. */
  get kept(): readonly InstanceSteps[] {
    return this.#kept.map(stepsOf);
  }

  /** Call this for each message that this replica sends to all others. */
  sent(message: Message): void {
    this.received(this.#options.self, message);
  }

  received(from: ReplicaId, message: Message): void {
    switch (message.type) {
      case "PROPOSE": {
        // Any member can send a PROPOSE, but only that of the leader counts.
        if (from !== this.#options.leader(message.regency, message.instance)) return;
        const record = this.#recordOf(message);
        if (record) record.proposed ??= { atUs: this.#options.nowUs(), leader: from };
        return;
      }
      case "WRITE":
        this.#vote(this.#recordOf(message)?.writes, from, message.digest);
        return;
      case "ACCEPT":
      case "SIGNED_ACCEPT":
        this.#vote(this.#recordOf(message)?.accepts, from, message.digest);
        return;
      default:
    }
  }

  #vote(votes: Map<ReplicaId, Vote> | undefined, from: ReplicaId, digest: Digest): void {
    if (votes && !votes.has(from)) votes.set(from, { atUs: this.#options.nowUs(), digest });
  }

  /** Returns the record for a message, or undefined if the message belongs to no instance that is recorded. */
  #recordOf({ instance, regency }: { readonly instance: number; readonly regency: number }): Running | undefined {
    if (instance <= this.#lastDecided) {
      // The votes of slow members arrive after the decision. They are added to the record if it was kept.
      const last = this.#kept.at(-1);
      return last?.instance === instance && last.regency === regency ? last : undefined;
    }
    if (instance > this.#lastDecided + SLOTS || regency !== this.#options.regency()) return undefined;
    const at = instance % SLOTS;
    const known = this.#running[at];
    if (known?.instance === instance && known.regency === regency) return known;
    const record = { instance, regency, proposed: null, writes: new Map(), accepts: new Map() };
    this.#running[at] = record;
    return record;
  }

  /**
   * Keeps the record if this batch is the first one in its second of the cluster's time. If this replica learned the batch from the log,
   * there is no record.
   */
  decided({ instance, digest, batch: { timestampMs, requests } }: Decision): void {
    this.#lastDecided = instance;
    const second = Math.floor(timestampMs / 1_000);
    if (second <= this.#lastSecond) return;
    this.#lastSecond = second;
    const record = this.#running[instance % SLOTS];
    if (record?.instance !== instance || !record.proposed) return;
    const votes = [...record.writes.values(), ...record.accepts.values()];
    // None of the recorded votes is for the decided batch: this replica has learned that batch from the log. So the recorded times say
    // nothing about it.
    if (votes.length > 0 && !votes.some((vote) => vote.digest === digest)) return;
    const decision = { timestampMs, digest, requests: requests.length, atUs: this.#options.nowUs() };
    const kept = { ...record, proposed: record.proposed, decision, executedAtUs: null };
    this.#kept = [...this.#kept.slice(1 - KEPT), kept];
  }

  executed(instance: number): void {
    const last = this.#kept.at(-1);
    if (last?.instance === instance) last.executedAtUs = this.#options.nowUs();
  }
}

function stepsOf({ instance, proposed, writes, accepts, decision, executedAtUs }: Kept): InstanceSteps {
  const { timestampMs, requests, digest, atUs } = decision;
  const times = (votes: ReadonlyMap<ReplicaId, Vote>): Record<ReplicaId, number> =>
    Object.fromEntries([...votes].map(([replica, vote]) => [replica, vote.atUs - proposed.atUs]));
  const others = [...writes, ...accepts].filter(([, vote]) => vote.digest !== digest).map(([replica]) => replica);
  return {
    instance,
    leader: proposed.leader,
    timestampMs,
    digest: hex(bytesOf(digest)),
    requests,
    writes: times(writes),
    accepts: times(accepts),
    otherVotes: [...new Set(others)],
    decidedUs: atUs - proposed.atUs,
    executedUs: executedAtUs === null ? null : executedAtUs - proposed.atUs,
  };
}
