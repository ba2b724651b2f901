/**
 * This replica's history of decided batches (protocol sections 4.4 to 4.7). This file keeps the last decided instance, the running
 * instance that follows it, and their batches. It also passes decisions on to this replica's journal and to execution.
 *
 * Invariants
 *  1. The driver gets each decision exactly once, and in the order of the instances. Instances are written to the journal in the same
 *     order.
 *  2. An accept record is never replaced by a record that only says that the same batch is decided.
 *  3. `settled` is true only while the last decided batch is in this replica's journal.
 *  4. Once an UPGRADE is decided, nothing more is decided before it is executed. An UPGRADE to a level that this release does not know is
 *     not decided at all.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { FOUNDING_LEVEL, levelUnknown } from "../../../protocol/base/levels.ts";
import type { Position } from "../../../protocol/base/position.ts";
import { type BatchDigests, decodeBatch, elapsedMsOf } from "../../../protocol/ordering/batch.ts";
import type { Certificate, MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { InputOf } from "../state/contract.ts";
import type { Milestones } from "../state/milestones.ts";
import { decidedRecord, learnedRecord } from "../state/records.ts";
import type { Regency } from "../state/regency.ts";
import type { Start } from "../state/restart.ts";
import {
  BATCH_FETCH_RETRY_US,
  type Candidate,
  type LastRecord,
  nextFetch,
  type Proposal,
  RunningInstance,
} from "../state/running-instance.ts";
import { AgreedTime } from "./agreed-time.ts";
import { ElapsedTime } from "./elapsed-time.ts";
import { LastBatch } from "./last-batch.ts";
import { candidateOf, type Known, viewAfter } from "./proposal.ts";
import type { ViewEnd } from "./view-end.ts";

/** A decided batch from the log of other replicas. This log proves that the batch is decided. */
export interface LearnedBatch {
  readonly instance: number;
  readonly digest: Digest;
  readonly bytes: Uint8Array;
  /** The digests that this replica has computed from `bytes`. */
  readonly digests?: BatchDigests;
}

export interface ChainPort {
  /**
   * Called after a decision: `decided` is the last decided instance, and a new instance is running. `below` is the digest of the history
   * before `decided`.
   */
  onDecided(decided: RunningInstance, candidate: Candidate, below: Digest): void;
  /** Called when an accept record is on disk and its certificate is valid. */
  onAccepted(certificate: Certificate): void;
  /** Called when a batch has arrived, or when the journal or the execution has made progress. More steps may be possible then. */
  progress(): void;
}

export class Chain {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #milestones: Milestones;
  readonly #viewEnd: ViewEnd;
  readonly #port: ChainPort;
  /**
   * The newest instance i that the journal had when the replica started. The batches of all instances up to i+1 may have been proposed
   * before the start. So their timestamps may be much earlier than the present time.
   */
  readonly #journaledAtStart: number;
  #running: RunningInstance;
  #previous: RunningInstance | null;
  readonly #lastBatch: LastBatch;
  readonly agreedTime: AgreedTime;
  readonly elapsedTime: ElapsedTime;
  #executionUs = 0;
  /** The last decided instance with an UPGRADE. */
  #upgradedAt = 0;

  constructor(
    context: CoreContext,
    queue: RequestQueue,
    regency: Regency,
    milestones: Milestones,
    viewEnd: ViewEnd,
    start: Start,
    port: ChainPort,
  ) {
    this.#context = context;
    this.#queue = queue;
    this.#regency = regency;
    this.#milestones = milestones;
    this.#viewEnd = viewEnd;
    this.#port = port;
    this.#journaledAtStart = start.newest?.instance ?? 0;
    this.#running = new RunningInstance({
      instance: start.lastDecided.instance + 1,
      regency: start.regency,
      sinceUs: 0,
      sinceWallMs: start.lastDecided.timestampMs,
    });
    this.#previous = this.#previousOf(start);
    this.#lastBatch = new LastBatch(context, queue);
    this.agreedTime = new AgreedTime(context, start.lastDecided.timestampMs);
    this.elapsedTime = new ElapsedTime(context);
  }

  get running(): RunningInstance {
    return this.#running;
  }

  /** The last decided instance, or null if its batch is not known. */
  get previous(): RunningInstance | null {
    return this.#previous;
  }

  /** The leader of the running instance. */
  get leader(): ReplicaId {
    return leaderOf(this.#context.view, this.#regency.number, this.#running.instance);
  }

  get lastDecided(): Position {
    return this.#milestones.lastDecided;
  }

  /** The certificate of the newest accept record in all regencies of this view. */
  get newestAccepted(): Certificate | null {
    return this.#milestones.newestAccepted;
  }

  get durableUpTo(): number {
    return this.#milestones.durableUpTo;
  }

  get executedUpTo(): number {
    return this.#milestones.executedUpTo;
  }

  /**
   * How long this replica took to execute the last batch. The leader needs about the same time to execute that batch, so the leader's next
   * proposal comes later by this time.
   */
  get executionUs(): number {
    return this.#executionUs;
  }

  get settled(): boolean {
    return this.#milestones.settled;
  }

  /** True if an UPGRADE is decided but not executed yet. Until it is executed, the level of the next instance is not known. */
  get upgrading(): boolean {
    return this.#upgradedAt > this.executedUpTo;
  }

  /**
   * True if too many decided batches wait for execution, or if an UPGRADE waits for execution. Then this replica sends no proposals and no
   * WRITEs.
   */
  get executionLags(): boolean {
    return this.upgrading || this.#milestones.executionLag > this.#context.options.executionLagMax;
  }

  /** Returns true if this replica accepts the timestamp of this proposal as the next agreed time, and its elapsed time. */
  isTimely({ sinceWallMs }: RunningInstance, { candidate }: Proposal): boolean {
    if (!this.elapsedTime.allows(candidate.batch, this.lastDecided.timestampMs)) return false;
    return this.agreedTime.allows(candidate.batch.timestampMs, { sinceWallMs, leader: this.leader });
  }

  /**
   * Returns the last instance that was decided before the start, because a SYNC may be about this instance. Returns null if the journal
   * does not have its record.
   */
  #previousOf({ lastRecord, lastDecided, regency }: Start): RunningInstance | null {
    if (!lastRecord) return null;
    const { instance, timestampMs } = lastDecided;
    const { digest, batchDigest, batch: bytes } = lastRecord;
    const { crypto, view } = this.#context;
    const batch = decodeBatch(crypto, bytes);
    const next = viewAfter(crypto, view, batch);
    const previous = new RunningInstance({ instance, regency, sinceUs: 0, sinceWallMs: timestampMs });
    previous.candidates.set(digest, { digest, batchDigest, bytes, batch, next, votable: true });
    previous.lastRecord = { digest, certification: null, certified: true, durable: true };
    return previous;
  }

  // ---- batches

  /** Checks only whether these bytes are a well-formed batch for the running instance. It does not store the batch. */
  candidateOf(bytes: Uint8Array, known?: Known): Candidate | Rejection {
    return candidateOf(this.#context, this.#queue, this.#milestones.lastDecided, bytes, known);
  }

  /** Stores a batch if it is well formed and continues this replica's history. The running instance may decide this batch. */
  hold(bytes: Uint8Array, own?: readonly Request[]): Candidate | Rejection {
    const candidate = this.candidateOf(bytes, { own });
    if (!isRejection(candidate)) this.#running.candidates.set(candidate.digest, candidate);
    return candidate;
  }

  /** Returns the batch of the running or the last decided instance, or null if it is not in memory. */
  candidate(instance: number, digest: Digest): Candidate | null {
    for (const running of [this.#running, this.#previous]) {
      if (running?.instance === instance) return running.candidates.get(digest) ?? null;
    }
    return instance === this.lastDecided.instance ? this.#lastBatch.find(digest) : null;
  }

  /** Fetches a missing batch of the running or the last decided instance. It asks the replicas in `sources` one after the other. */
  fetchBatch(instance: number, digest: Digest, sources: readonly ReplicaId[]): void {
    const running = this.#running;
    const regency = this.#regency.number;
    const { lastDecided } = this;
    if (instance === lastDecided.instance && digest === lastDecided.digest) {
      this.#lastBatch.ask(lastDecided, regency, sources);
    }
    if (running.instance !== instance) return;
    const { nowUs, self, view } = this.#context;
    const next = nextFetch(running.fetch, { digest, sources, self, nowUs });
    if (!next) return;
    running.fetch = next.fetch;
    this.#context.send(next.source, { type: "FETCH_BATCH", view: view.id, regency, instance, digest });
    this.#context.emit({ type: "wake", atUs: nowUs + BATCH_FETCH_RETRY_US });
  }

  /**
   * Takes a batch that this replica asked for. The batch may come from any replica: its digest proves that it is the batch for which the
   * members voted.
   */
  onBatch(message: MessageOf<"BATCH">): Rejection | null {
    const { instance, fetch } = this.#running;
    if (message.instance !== instance || fetch?.digest !== message.digest) return null;
    const candidate = this.candidateOf(message.batch);
    if (isRejection(candidate)) return candidate;
    if (candidate.digest !== message.digest) return reject("ignore", "BATCH_DIGEST");
    this.#running.candidates.set(candidate.digest, candidate);
    this.#port.progress();
    return null;
  }

  /**
   * Takes a part of another replica's log. Returns true if it contains the batch of the last decided instance. This replica may need that
   * batch for a SYNC.
   */
  onHistory(message: MessageOf<"HISTORY">): boolean {
    return this.#lastBatch.onHistory(message, this.lastDecided);
  }

  // ---- decisions

  /**
   * Decides the running instance with this batch. `certificate` is a verified certificate for exactly this batch, if other replicas sent
   * one together with the batch. Otherwise `certificate` is null.
   */
  decide(candidate: Candidate, certificate: Certificate | null = null): void {
    const decided = this.#running;
    const { digest, batch } = candidate;
    const { instance, timestampMs, upgrade } = batch;
    const { levelNewest } = this.#context;
    if (upgrade !== undefined && upgrade > levelNewest) {
      this.#context.emit({ type: "levelUnknown", error: levelUnknown(upgrade, levelNewest) });
      return;
    }
    if (upgrade !== undefined) this.#upgradedAt = instance;
    const { digest: below, timestampMs: lastMs } = this.#milestones.lastDecided;
    this.#milestones.decide({ instance, digest, timestampMs }, batch.requests);
    const leader = leaderOf(this.#context.view, this.#regency.number, instance);
    this.agreedTime.decided(timestampMs, this.#movesTime(leader) ? leader : null);
    this.elapsedTime.decided(elapsedMsOf(batch, lastMs), { own: leader === this.#context.self });
    this.#queue.decided(batch.requests, this.#context.nowUs);
    // The driver executes the batch only after the effect `durable` (`#durable`).
    const { proposal } = decided.ballot;
    const envelopes = proposal?.candidate.digest === digest ? proposal.envelopes : [];
    this.#context.emit({ type: "decide", decision: { instance, digest, batch, envelopes } });
    this.#previous = decided;
    this.#running = new RunningInstance({
      instance: instance + 1,
      regency: this.#regency.number,
      sinceUs: this.#context.nowUs,
      sinceWallMs: instance <= this.#journaledAtStart ? timestampMs : this.#context.wallMs,
    });
    this.#journalDecided(decided, candidate, certificate);
    this.#port.onDecided(decided, candidate, below);
  }

  /**
   * Returns true if this leader must advance agreed time even while agreed time is ahead of the clocks. A member that runs the first
   * release does not do that. There are two signs that a member runs a later release: the member has told the time on its clock, or the
   * level is above 0 (`FOUNDING_LEVEL`). Above level 0, members that run the first release cannot vote.
   */
  #movesTime(leader: ReplicaId): boolean {
    const { self, clocks, level } = this.#context;
    return leader === self || clocks.tells(leader) || level() > FOUNDING_LEVEL;
  }

  /**
   * Decides these batches in order. The log of other replicas proves that they are decided. This function gives each batch to the journal
   * before it examines the next one. There are two reasons. First, records must be appended in the order of their instances. Second, this
   * replica may have stored messages for the next instance, and these messages may decide that instance immediately. If `certificate`
   * belongs to one of the batches, the record of that batch becomes an accept record. If this replica has lost its journal, this accept
   * record replaces the lost ones, because it is newer than all of them.
   */
  learn(batches: readonly LearnedBatch[], certificate: Certificate | null = null): void {
    for (const { instance, digest, bytes, digests } of batches) {
      if (this.#viewEnd.ended || this.upgrading) return;
      if (instance <= this.#milestones.lastDecided.instance) continue;
      const candidate = this.#running.candidates.get(digest) ?? this.candidateOf(bytes, { digests });
      if (isRejection(candidate) || candidate.digest !== digest) break;
      this.#running.candidates.set(digest, candidate);
      const fits = certificate?.instance === instance && certificate.digest === digest;
      this.decide(candidate, fits ? certificate : null);
      if (this.lastDecided.instance < instance) return;
    }
    this.#port.progress();
  }

  /** Handles the end of an execution. Returns true if the instance contained an UPGRADE. */
  executed({ instance, tookUs, timestampMs, costs }: InputOf<"executed">): boolean {
    this.#executionUs = tookUs;
    const requests = this.#milestones.executed(instance);
    this.#queue.executed({ requests, costs, timestampMs }, this.#context.nowUs);
    this.#port.progress();
    return instance === this.#upgradedAt;
  }

  // ---- this replica's journal

  /** Writes the decided batch to the journal, unless the journal has an accept record of the same batch. */
  #journalDecided(running: RunningInstance, candidate: Candidate, certificate: Certificate | null): void {
    const { lastRecord } = running;
    if (lastRecord?.certified && lastRecord.digest === candidate.digest) {
      if (lastRecord.durable) this.#durable(running.instance);
      return;
    }
    const record: LastRecord = { digest: candidate.digest, certification: null, certified: true, durable: false };
    running.lastRecord = record;
    const place = { view: this.#context.view.id, regency: this.#regency.number };
    const journaled = certificate ? learnedRecord(candidate, certificate) : decidedRecord(place, candidate);
    this.#context.journal([journaled], () => this.#onDecisionJournaled(running, record, certificate));
  }

  #onDecisionJournaled(running: RunningInstance, record: LastRecord, certificate: Certificate | null): void {
    record.durable = true;
    if (certificate) this.#port.onAccepted(certificate);
    this.journaled(running);
  }

  /**
   * Call this when a record of this instance is on disk. If it is the record of the decided batch, the batch may be executed, and this
   * replica may vote in the next instance.
   */
  journaled(running: RunningInstance): void {
    const { instance, digest } = this.#milestones.lastDecided;
    const { lastRecord } = running;
    if (running.instance > instance || !lastRecord?.durable) return;
    if (running.instance === instance && lastRecord.digest !== digest) return;
    this.#durable(running.instance);
  }

  #durable(instance: number): void {
    if (!this.#milestones.durable(instance)) return;
    this.#context.emit({ type: "durable", instance });
    this.#port.progress();
  }

  /**
   * Call this if the certificate of a batch is invalid. If the batch is decided already, this function writes its record again without the
   * certificate.
   */
  certificateFailed(running: RunningInstance, digest: Digest): void {
    const candidate = running.candidates.get(digest);
    if (!candidate || running.instance > this.#milestones.lastDecided.instance) return;
    this.#journalDecided(running, candidate, null);
  }
}
