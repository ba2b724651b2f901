/**
 * The decided history and the running instance that follows it (protocol sections 4.4 to 4.7). Decisions go from here
 * to the journal and to execution.
 *
 * Invariants
 * 1. The driver gets each decision once and in order, and the journal gets the instances in that order.
 * 2. An accept record is never replaced by a record that only says that the same batch is decided.
 * 3. `settled` is true only while the last decided batch is in the journal.
 * 4. Nothing is decided between an UPGRADE's decision and its execution. An UPGRADE to a level that this release does
 *    not know is not decided at all.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert, isRejection, type Rejection, reject } from "../../../protocol/base/errors.ts";
import { levelUnknown } from "../../../protocol/base/levels.ts";
import type { Position } from "../../../protocol/base/position.ts";
import { type BatchDigests, decodeBatch } from "../../../protocol/ordering/batch.ts";
import type { Certificate, MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { AgreementContext } from "./context.ts";
import type { Milestones } from "./milestones.ts";
import type { Policy } from "./policy.ts";
import { candidateOf, type Known, viewAfter } from "./proposal.ts";
import { instanceRecord } from "./records.ts";
import type { Regency } from "./regency.ts";
import type { Start } from "./restart.ts";
import { type BatchProposal, type Candidate, type LastRecord, RunningInstance } from "./running-instance.ts";
import { synchronizerOf } from "./selection.ts";
import type { ViewEnd } from "./view-end.ts";

/** A batch that a peer's log proves to be decided. */
export interface LearnedBatch {
  readonly instance: number;
  readonly digest: Digest;
  readonly bytes: Uint8Array;
  readonly digests?: BatchDigests;
}

export interface ChainPort {
  /** Called once the next instance is running. `below` is the history digest before `decided`. */
  onDecided(decided: RunningInstance, candidate: Candidate, below: Digest): void;
  /** Called when a decided batch is on disk with a valid certificate from a peer. */
  onLearned(certificate: Certificate): void;
  /** True while the recovery from a lost journal waits for an accept record. */
  needsRecord(): boolean;
  progress(): void;
}

export class Chain {
  readonly #context: AgreementContext;
  readonly #policy: Policy;
  readonly #regency: Regency;
  readonly #milestones: Milestones;
  readonly #viewEnd: ViewEnd;
  readonly #port: ChainPort;
  #running: RunningInstance;
  #previous: RunningInstance;
  /** The history digest before the last decided batch, if that batch was fetched after its state. */
  #belowFetched: Digest | null = null;
  #upgradedAt = 0;
  /** A peer's verified certificate that came before its batch was decided here. Only a recovery keeps one. */
  #certificateAhead: Certificate | null = null;

  constructor(
    context: AgreementContext,
    policy: Policy,
    regency: Regency,
    milestones: Milestones,
    viewEnd: ViewEnd,
    start: Start,
    port: ChainPort,
  ) {
    this.#context = context;
    this.#policy = policy;
    this.#regency = regency;
    this.#milestones = milestones;
    this.#viewEnd = viewEnd;
    this.#port = port;
    this.#running = new RunningInstance({
      instance: start.lastDecided.instance + 1,
      regency: start.regency,
      sinceUs: 0,
    });
    this.#previous = this.#previousOf(start);
  }

  get running(): RunningInstance {
    return this.#running;
  }

  /** The last decided instance. If its state was fetched, it has no journal record, and at first no batch. */
  get previous(): RunningInstance {
    return this.#previous;
  }

  /** The last decided batch and the history digest before it, if `supplyLast` has brought what the journal lacks. */
  get lastFetched(): { readonly bytes: Uint8Array; readonly previous: Digest } | null {
    const candidate = this.#previous.candidates.get(this.lastDecided.digest);
    return candidate && this.#belowFetched ? { bytes: candidate.bytes, previous: this.#belowFetched } : null;
  }

  get leader(): ReplicaId {
    return leaderOf(this.#context.view, this.#regency.number, this.#running.instance);
  }

  /** The member that must act next: the leader, or the synchronizer until it sends its SYNC. */
  get acting(): ReplicaId {
    const { number, isSynced } = this.#regency;
    return isSynced ? this.leader : synchronizerOf(this.#context.view, number);
  }

  get lastDecided(): Position {
    return this.#milestones.lastDecided;
  }

  get newestAccepted(): Certificate | null {
    return this.#milestones.newestAccepted;
  }

  get durableUpTo(): number {
    return this.#milestones.durableUpTo;
  }

  get executedUpTo(): number {
    return this.#milestones.executedUpTo;
  }

  get settled(): boolean {
    return this.#milestones.settled;
  }

  /** True until a decided UPGRADE is executed. Until then, the next instance's level is unknown. */
  get upgrading(): boolean {
    return this.#upgradedAt > this.executedUpTo;
  }

  /**
   * True while execution is too far behind, or an UPGRADE is not executed yet. No proposals or WRITEs are sent
   * meanwhile.
   */
  get executionLags(): boolean {
    return this.upgrading || this.#milestones.executionLag > this.#policy.executionLagMax();
  }

  isTimely({ candidate }: BatchProposal): boolean {
    return this.#policy.isTimely(candidate.batch, this.leader);
  }

  /** Restores the last instance decided before startup, because a SYNC may refer to it. */
  #previousOf({ lastRecord, lastDecided, regency }: Start): RunningInstance {
    const previous = new RunningInstance({ instance: lastDecided.instance, regency, sinceUs: 0 });
    if (!lastRecord) return previous;
    const { digest, batchDigest, batch: bytes } = lastRecord;
    const { crypto, view } = this.#context;
    const batch = decodeBatch(crypto, bytes);
    const next = viewAfter(crypto, view, batch);
    previous.candidates.set(digest, { digest, batchDigest, bytes, batch, next, votable: true });
    previous.lastRecord = { digest, certification: null, certified: true, durable: true };
    return previous;
  }

  // ---- batches

  candidateOf(bytes: Uint8Array, known?: Known): Candidate | Rejection {
    return candidateOf(this.#context, this.#policy, this.#milestones.lastDecided, bytes, known);
  }

  /** Keeps a well-formed batch as a candidate of the running instance. */
  addCandidate(bytes: Uint8Array, own?: readonly Request[]): Candidate | Rejection {
    const candidate = this.candidateOf(bytes, { own });
    if (!isRejection(candidate)) this.#running.candidates.set(candidate.digest, candidate);
    return candidate;
  }

  candidate(instance: number, digest: Digest): Candidate | null {
    const running = [this.#running, this.#previous].find((each) => each.instance === instance);
    return running?.candidates.get(digest) ?? null;
  }

  fetchBatch(instance: number, digest: Digest, sources: readonly ReplicaId[]): void {
    if (this.#running.instance === instance) this.#running.lacksBatch = true;
    this.#context.tell((part) => part.onBatchMissing?.(instance, digest, sources));
  }

  /** Takes a batch of the running instance. Any replica may send it, because its digest proves it. */
  supply(message: MessageOf<"BATCH">): Rejection | null {
    const candidate = this.candidateOf(message.batch);
    if (isRejection(candidate)) return candidate;
    if (candidate.digest !== message.digest) return reject("ignore", "BATCH_DIGEST");
    this.#running.candidates.set(candidate.digest, candidate);
    this.#port.progress();
    return null;
  }

  /**
   * Takes the last decided batch. False unless it hashes to the decided digest, together with the history digest before
   * it.
   */
  supplyLast(bytes: Uint8Array, previous: Digest): boolean {
    const { instance, digest } = this.lastDecided;
    const below: Position = { instance: instance - 1, digest: previous, timestampMs: 0 };
    const candidate = candidateOf(this.#context, this.#policy, below, bytes);
    if (isRejection(candidate) || candidate.digest !== digest) return false;
    this.#previous.candidates.set(digest, candidate);
    this.#belowFetched = previous;
    this.#context.tell((part) => part.onBatches?.());
    return true;
  }

  /**
   * True if a recovering member must not decide this batch on ACCEPTs yet. A leader can withhold the PROPOSE or WRITE
   * for its accept record in every instance. By waiting, it falls behind, and gets a certificate from a peer's log.
   */
  awaitsCertificate(digest: Digest): boolean {
    return (
      this.#port.needsRecord() && this.newestAccepted?.digest !== digest && this.#certificateAhead?.digest !== digest
    );
  }

  /** True if a recovering member needs a certificate, and keeps none for an instance that is still to be decided. */
  get lacksCertificate(): boolean {
    return this.#port.needsRecord() && (this.#certificateAhead?.instance ?? 0) <= this.lastDecided.instance;
  }

  /** `given` came from a peer with the batch and is verified. */
  decide(candidate: Candidate, given: Certificate | null = null): void {
    const decided = this.#running;
    const { digest, batch } = candidate;
    const certificate = given ?? (this.#certificateAhead?.digest === digest ? this.#certificateAhead : null);
    const { instance, timestampMs, upgrade } = batch;
    const { levelNewest } = this.#context;
    assert(!this.#viewEnd.ended, "nothing is decided after the last batch of a view");
    assert(!certificate || certificate.digest === digest, "a certificate is journaled with its own batch");
    assert(!this.upgrading, "nothing is decided before a decided UPGRADE is executed");
    // This release would execute later batches by the wrong rules and diverge, so the replica stops here.
    if (upgrade !== undefined && upgrade > levelNewest) {
      this.#context.emit({ type: "levelUnknown", error: levelUnknown(upgrade, levelNewest) });
      return;
    }
    if (upgrade !== undefined) this.#upgradedAt = instance;
    const below = this.lastDecided.digest;
    this.#milestones.decide({ instance, digest, timestampMs });
    this.#context.tell((part) => part.onDecision?.(decided, candidate));
    // The driver executes the batch only after the `durable` effect.
    const { proposal } = decided.round;
    // The decided batch may differ from the one that was proposed to this replica, whose envelopes would not match.
    const envelopes = proposal?.candidate.digest === digest ? proposal.envelopes : [];
    this.#context.emit({ type: "decide", decision: { instance, digest, batch, envelopes } });
    this.#previous = decided;
    this.#belowFetched = null;
    this.#running = new RunningInstance({
      instance: instance + 1,
      regency: this.#regency.number,
      sinceUs: this.#context.nowUs,
    });
    decided.peerCertificate = certificate;
    this.#journalDecided(decided, candidate);
    this.#port.onDecided(decided, candidate, below);
  }

  /**
   * Decides the batches in order. The one that `certificate` covers is journaled as an accept record, which supersedes
   * any lost records.
   */
  learn(batches: readonly LearnedBatch[], certificate: Certificate | null = null): void {
    this.#learn(batches, certificate);
    this.#context.tell((part) => part.onBatches?.());
  }

  #learn(batches: readonly LearnedBatch[], certificate: Certificate | null): void {
    for (const { instance, digest, bytes, digests } of batches) {
      // Later batches belong to the next view, or to a level that is not known until the UPGRADE is executed.
      if (this.#viewEnd.ended || this.upgrading) return;
      if (instance <= this.#milestones.lastDecided.instance) continue;
      const candidate = this.#running.candidates.get(digest) ?? this.candidateOf(bytes, { digests });
      if (isRejection(candidate) || candidate.digest !== digest) break;
      this.#running.candidates.set(digest, candidate);
      const fits = certificate?.instance === instance && certificate.digest === digest;
      this.decide(candidate, fits ? certificate : null);
      // `decide` has refused an UPGRADE to an unknown level.
      if (this.lastDecided.instance < instance) return;
    }
    // A certificate proves only the batches below it, so in a busy cluster its own batch is decided later. One that is
    // still ahead stays, or newer ones could replace it for ever.
    if (this.lacksCertificate) this.#certificateAhead = certificate;
    this.#port.progress();
  }

  /** True if the instance was an UPGRADE. */
  executed(instance: number): boolean {
    this.#milestones.executed(instance);
    this.#port.progress();
    return instance === this.#upgradedAt;
  }

  // ---- this replica's journal

  #journalDecided(running: RunningInstance, candidate: Candidate): void {
    const { lastRecord, peerCertificate: certificate } = running;
    // Keep the accept record: a leader change may need its certificate (invariant 2). If it is still being written,
    // `journaled` reports it later.
    if (lastRecord?.certified && lastRecord.digest === candidate.digest) {
      if (lastRecord.durable) this.#durable(running.instance);
      return;
    }
    const record: LastRecord = { digest: candidate.digest, certification: null, certified: true, durable: false };
    running.lastRecord = record;
    const place = { view: this.#context.view.id, regency: this.#regency.number };
    const journaled = instanceRecord(certificate ?? place, candidate, certificate);
    this.#context.journal([journaled], () => this.#onDecisionJournaled(running, record, certificate));
  }

  #onDecisionJournaled(running: RunningInstance, record: LastRecord, certificate: Certificate | null): void {
    record.durable = true;
    if (certificate) this.#port.onLearned(certificate);
    this.journaled(running);
    this.#port.progress();
  }

  /**
   * Call when a record is on disk. If it holds the decided batch, the batch may be executed and the next instance voted
   * on.
   */
  journaled(running: RunningInstance): void {
    const { instance, digest } = this.#milestones.lastDecided;
    const { lastRecord } = running;
    if (running.instance > instance || !lastRecord?.durable) return;
    // The record holds a batch that was accepted but not decided, so the decided one is not on disk yet.
    if (running.instance === instance && lastRecord.digest !== digest) return;
    this.#durable(running.instance);
  }

  #durable(instance: number): void {
    if (this.#milestones.durable(instance)) this.#context.emit({ type: "durable", instance });
  }

  /**
   * Rewrites a decided batch's journal record without the invalid certificate. A peer's certificate takes its place, or
   * a forged WRITE in every instance would keep a recovery from ending.
   */
  certificateFailed(running: RunningInstance, digest: Digest): void {
    const candidate = running.candidates.get(digest);
    // An undecided instance needs no repair: a valid certificate or the decision will replace its record.
    if (!candidate || running.instance > this.#milestones.lastDecided.instance) return;
    this.#journalDecided(running, candidate);
  }
}
