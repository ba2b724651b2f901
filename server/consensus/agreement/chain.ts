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
import { levelUnknown, SINCE } from "../../../protocol/base/levels.ts";
import type { Position } from "../../../protocol/base/position.ts";
import { type BatchDigests, decodeBatch, elapsedMsOf } from "../../../protocol/ordering/batch.ts";
import type { Certificate, MessageOf } from "../../../protocol/ordering/messages.ts";
import { PACED_BATCH_BYTES_MIN } from "../../../protocol/ordering/progress.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import { excusedUs, fetchRetryUs } from "../state/allowance.ts";
import type { CoreContext } from "../state/context.ts";
import type { InputOf } from "../state/contract.ts";
import type { Milestones } from "./milestones.ts";
import { instanceRecord } from "./records.ts";
import type { Regency } from "./regency.ts";
import type { Start } from "./restart.ts";
import {
  BATCH_FETCH_RETRY_US,
  type BatchFetch,
  type BatchProposal,
  type Candidate,
  type LastRecord,
  nextFetch,
  RunningInstance,
} from "./running-instance.ts";
import { synchronizerOf } from "./selection.ts";
import { AgreedTime } from "../ordering/agreed-time.ts";
import { ElapsedTime } from "../ordering/elapsed-time.ts";
import { allowsEarly, candidateOf, type Known, viewAfter } from "./proposal.ts";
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
  progress(): void;
}

export class Chain {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #regency: Regency;
  readonly #milestones: Milestones;
  readonly #viewEnd: ViewEnd;
  readonly #port: ChainPort;
  /** The last journaled instance at startup. The next batches may predate the restart, and so have old timestamps. */
  readonly #journaledAtStart: number;
  #running: RunningInstance;
  #previous: RunningInstance | null;
  readonly #lastBatch: LastBatch;
  readonly agreedTime: AgreedTime;
  readonly elapsedTime: ElapsedTime;
  /** The member whose log is being fetched for an instance. Set once catch-up is constructed. */
  logSourceOf: (instance: number) => ReplicaId | null = () => null;
  /** The instance of each member's last large PROPOSE. These arrive in order. */
  readonly #lastProposed = new Map<ReplicaId, number>();
  #executionUs = 0;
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

  /** The last decided instance; null if its batch is not known. */
  get previous(): RunningInstance | null {
    return this.#previous;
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

  /** Execution time of the last batch, an estimate of how long the leader is busy before its next proposal. */
  get executionUs(): number {
    return this.#executionUs;
  }

  get settled(): boolean {
    return this.#milestones.settled;
  }

  /** True until a decided UPGRADE is executed. Until then, the next instance's level is unknown. */
  get upgrading(): boolean {
    return this.#upgradedAt > this.executedUpTo;
  }

  /** True while execution is too far behind, or an UPGRADE is not executed yet. No proposals or WRITEs are sent meanwhile. */
  get executionLags(): boolean {
    return this.upgrading || this.#milestones.executionLag > this.#context.options.executionLagMax;
  }

  isTimely({ sinceWallMs }: RunningInstance, { candidate }: BatchProposal): boolean {
    if (!this.elapsedTime.allows(candidate.batch, this.lastDecided.timestampMs)) return false;
    return this.agreedTime.allows(candidate.batch.timestampMs, { sinceWallMs, leader: this.leader });
  }

  /** Restores the last instance decided before startup, because a SYNC may refer to it. */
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

  candidateOf(bytes: Uint8Array, known?: Known): Candidate | Rejection {
    return candidateOf(this.#context, this.#queue, this.#milestones.lastDecided, bytes, known);
  }

  /** Keeps a well-formed batch as a candidate of the running instance. */
  addCandidate(bytes: Uint8Array, own?: readonly Request[]): Candidate | Rejection {
    const candidate = this.candidateOf(bytes, { own });
    if (!isRejection(candidate)) this.#running.candidates.set(candidate.digest, candidate);
    return candidate;
  }

  candidate(instance: number, digest: Digest): Candidate | null {
    for (const running of [this.#running, this.#previous]) {
      if (running?.instance === instance) return running.candidates.get(digest) ?? null;
    }
    return instance === this.lastDecided.instance ? this.#lastBatch.find(digest) : null;
  }

  /** Fetches the batch of the running or last decided instance, asking `sources` in turn. */
  fetchBatch(instance: number, digest: Digest, sources: readonly ReplicaId[]): void {
    const running = this.#running;
    const regency = this.#regency.number;
    const { lastDecided } = this;
    if (instance === lastDecided.instance && digest === lastDecided.digest) {
      this.#lastBatch.ask(lastDecided, regency, sources);
    }
    if (running.instance !== instance) return;
    const { nowUs, self, view } = this.#context;
    running.lacksBatch = true;
    if (this.#awaitsProposal() || this.#awaitsLog()) {
      this.#context.emit({ type: "wake", atUs: nowUs + BATCH_FETCH_RETRY_US });
      return;
    }
    // Ask idle members first, because the leader's answer would queue behind its proposals, also while packet loss pauses them.
    const paused = running.round.arrival === null ? null : this.acting;
    const isBusy = (id: ReplicaId): number =>
      Number(id === paused || this.#context.arrivals.delivers(id, "PROPOSE", nowUs));
    const idleFirst = sources.toSorted((a, b) => isBusy(a) - isBusy(b));
    const retryUs = fetchRetryUs(this.#context);
    const next = nextFetch(running.fetch, { digest, sources: idleFirst, self, nowUs, retryUs }, (fetch) =>
      this.#isArriving(fetch),
    );
    if (!next) return;
    running.fetch = next;
    this.#context.send(next.source, { type: "FETCH_BATCH", view: view.id, regency, instance, digest });
    this.#context.emit({ type: "wake", atUs: nowUs + retryUs });
  }

  proposalArrived(from: ReplicaId, { instance, batch }: MessageOf<"PROPOSE">): void {
    if (batch.length < PACED_BATCH_BYTES_MIN) return;
    this.#lastProposed.set(from, instance);
    this.#context.arrivals.completed(from, "PROPOSE");
  }

  /**
   * True if the running instance's batch seems to be in transit, so that catching up would fetch a second copy. The bytes
   * are unchecked, so the catch-up deadline overrides this (recovery/lag.ts).
   */
  awaitsBatch(): boolean {
    const { fetch } = this.#running;
    return this.#awaitsProposal() || (fetch !== null && this.#isArriving(fetch));
  }

  /** Everybody waits for the acting leader, so its source gets only the time in which a whole site sends the largest request. */
  #isArriving({ source, atUs }: BatchFetch): boolean {
    const { arrivals, nowUs, self, view } = this.#context;
    if (this.acting === self && nowUs - atUs >= arrivals.transferUsMax / (view.n - 1)) return false;
    return arrivals.delivers(source, "BATCH", atUs);
  }

  #awaitsProposal(): boolean {
    const { instance, round } = this.#running;
    const { arrivals, nowUs } = this.#context;
    if (round.proposal || (this.#lastProposed.get(this.acting) ?? 0) >= instance) return false;
    return arrivals.delivers(this.acting, this.#regency.isSynced ? "PROPOSE" : "SYNC", round.arrival?.sinceUs ?? nowUs);
  }

  #awaitsLog(): boolean {
    const { instance, sinceUs } = this.#running;
    const source = this.logSourceOf(instance);
    return source !== null && this.#context.arrivals.delivers(source, "HISTORY", sinceUs);
  }

  /** Any replica may send the batch, because its digest proves it. */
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

  /** The message may contain the last decided batch, which a SYNC may need. */
  onHistory(message: MessageOf<"HISTORY">): void {
    if (this.#lastBatch.onHistory(message, this.lastDecided)) this.#context.tell((part) => part.onBatches?.());
  }

  /** `certificate`, if given, came from a peer with the batch and is verified. */
  decide(candidate: Candidate, certificate: Certificate | null = null): void {
    const decided = this.#running;
    const { digest, batch } = candidate;
    const { instance, timestampMs, upgrade } = batch;
    const { levelNewest } = this.#context;
    assert(!this.upgrading, "nothing is decided before a decided UPGRADE is executed");
    if (upgrade !== undefined && upgrade > levelNewest) {
      this.#context.emit({ type: "levelUnknown", error: levelUnknown(upgrade, levelNewest) });
      return;
    }
    if (upgrade !== undefined) this.#upgradedAt = instance;
    const { digest: below, timestampMs: lastMs } = this.#milestones.lastDecided;
    this.#milestones.decide({ instance, digest, timestampMs }, batch.requests);
    const leader = leaderOf(this.#context.view, this.#regency.number, instance);
    this.agreedTime.decided(timestampMs, this.#movesTime(leader) ? leader : null);
    const excusedMs = excusedUs(this.#context, decided, candidate) / 1_000;
    this.elapsedTime.decided(elapsedMsOf(batch, lastMs), { own: leader === this.#context.self, excusedMs });
    this.#queue.decided(batch.requests, this.#context.nowUs);
    // The driver executes the batch only after the `durable` effect.
    const { proposal } = decided.round;
    const envelopes = proposal?.candidate.digest === digest ? proposal.envelopes : [];
    this.#context.emit({ type: "decide", decision: { instance, digest, batch, envelopes } });
    this.#previous = decided;
    this.#running = new RunningInstance({
      instance: instance + 1,
      regency: this.#regency.number,
      sinceUs: this.#context.nowUs,
      sinceWallMs: this.#proposableSinceMs(decided, timestampMs),
    });
    this.#journalDecided(decided, candidate, certificate);
    this.#port.onDecided(decided, candidate, below);
  }

  /**
   * The earliest wall-clock time at which the next batch may have been proposed. A pipelined proposal may be as old as the WRITE phase of
   * the decided instance.
   */
  #proposableSinceMs({ instance, round: { proposal } }: RunningInstance, timestampMs: number): number {
    const { nowUs, wallMs, view, level } = this.#context;
    const early = allowsEarly(view) && level() >= SINCE.earlyProposals;
    if (instance <= this.#journaledAtStart + (early ? 1 : 0)) return timestampMs;
    return early && proposal ? wallMs - (nowUs - proposal.sinceUs) / 1_000 : wallMs;
  }

  /**
   * Whether this leader must keep advancing agreed time when agreed time is ahead of the clocks. Only the first release is exempt; it sends
   * no CLOCK messages and runs only at level 0.
   */
  #movesTime(leader: ReplicaId): boolean {
    const { self, clocks, level } = this.#context;
    return leader === self || clocks.tells(leader) || level() >= SINCE.leaderMovesTime;
  }

  /**
   * Decides and journals the batches one at a time, because buffered messages may decide the next instance at once. The batch that
   * `certificate` covers is journaled as an accept record, which supersedes any lost records.
   */
  learn(batches: readonly LearnedBatch[], certificate: Certificate | null = null): void {
    this.#learn(batches, certificate);
    this.#context.tell((part) => part.onBatches?.());
  }

  #learn(batches: readonly LearnedBatch[], certificate: Certificate | null): void {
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

  /** True if the instance was an UPGRADE. */
  executed({ instance, tookUs, ...batch }: InputOf<"executed">): boolean {
    this.#executionUs = tookUs;
    const requests = this.#milestones.executed(instance);
    this.#queue.executed({ requests, ...batch }, this.#context.nowUs);
    this.#port.progress();
    return instance === this.#upgradedAt;
  }

  // ---- this replica's journal

  #journalDecided(running: RunningInstance, candidate: Candidate, certificate: Certificate | null): void {
    const { lastRecord } = running;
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
  }

  /** Call when a record is on disk. If it holds the decided batch, the batch may be executed and the next instance voted on. */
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

  /** Rewrites a decided batch's journal record without the invalid certificate. */
  certificateFailed(running: RunningInstance, digest: Digest): void {
    const candidate = running.candidates.get(digest);
    if (!candidate || running.instance > this.#milestones.lastDecided.instance) return;
    this.#journalDecided(running, candidate, null);
  }
}

/**
 * Fetches the last decided batch, which a replica lacks if its state came from a checkpoint, and which a SYNC may have
 * to carry (protocol section 5). Together with the preceding history digest, the batch must hash to the decided digest.
 */
class LastBatch {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  #candidate: Candidate | null = null;
  #fetch: BatchFetch | null = null;

  constructor(context: CoreContext, queue: RequestQueue) {
    this.#context = context;
    this.#queue = queue;
  }

  find(digest: Digest): Candidate | null {
    return this.#candidate?.digest === digest ? this.#candidate : null;
  }

  ask({ instance, digest }: Position, regency: number, sources: readonly ReplicaId[]): void {
    const { nowUs, self, view, arrivals } = this.#context;
    const isArriving = ({ source, atUs }: BatchFetch): boolean => arrivals.delivers(source, "HISTORY", atUs);
    const retryUs = fetchRetryUs(this.#context);
    const next = nextFetch(this.#fetch, { digest, sources, self, nowUs, retryUs }, isArriving);
    if (!next) return;
    this.#fetch = next;
    this.#context.send(next.source, { type: "FETCH_HISTORY", view: view.id, regency, from: instance, to: instance });
    this.#context.emit({ type: "wake", atUs: nowUs + retryUs });
  }

  /** True if the answer contained the batch. */
  onHistory(message: MessageOf<"HISTORY">, last: Position): boolean {
    const { instance, digest } = last;
    const [bytes] = message.batches;
    if (this.#fetch?.digest !== digest || message.from !== instance || !bytes) return false;
    const below: Position = { instance: instance - 1, digest: message.previous, timestampMs: 0 };
    const candidate = candidateOf(this.#context, this.#queue, below, bytes);
    if (isRejection(candidate) || candidate.digest !== digest) return false;
    this.#candidate = candidate;
    this.#fetch = null;
    return true;
  }
}
