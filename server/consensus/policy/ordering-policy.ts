/**
 * Answers the questions of agreement (agreement/policy.ts) from the queue, batching, the clocks and the timeouts, and
 * keeps those up to date.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { SINCE } from "../../../protocol/base/levels.ts";
import { STATEMENT_BATCH_AGE_MS_MAX } from "../../../protocol/base/limits.ts";
import { hasStaleReady } from "../../../protocol/membership/ready-age.ts";
import { type Batch, elapsedMsOf } from "../../../protocol/ordering/batch.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { leaderOf, type ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Authentication, AuthenticRequest, BatchPlan, Policy } from "../agreement/policy.ts";
import { allowsEarly } from "../agreement/proposal.ts";
import type { Start } from "../agreement/restart.ts";
import type { Candidate, RunningInstance } from "../agreement/running-instance.ts";
import { SYNC_INTERVAL_US } from "../agreement/stop-data-collector.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { InputOf } from "../state/contract.ts";
import type { Listener } from "../state/listener.ts";
import { BATCH_FETCH_RETRY_US, excusedUs, roundTripUs } from "../state/measurements.ts";
import { AgreedTime } from "./agreed-time.ts";
import { Batching } from "./batching.ts";
import { capacityOf } from "./capacity.ts";
import { ElapsedTime } from "./elapsed-time.ts";

/** So that one batch is always ordered while another is executed. */
const BATCHES_AHEAD_MAX = 2;

export class OrderingPolicy implements Policy, Listener {
  readonly agreedTime: AgreedTime;
  readonly elapsedTime: ElapsedTime;
  readonly batching: Batching;
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  /** The last journaled instance at startup. The next batches may predate the restart, and so have old timestamps. */
  readonly #journaledAtStart: number;
  /** The requests of each batch that awaits execution. */
  readonly #executing: (readonly Request[])[] = [];
  readonly #roundTripUs = (): number => roundTripUs(this.#context);
  /** The timestamp of the last decided batch. */
  #lastMs: number;
  /** The earliest wall-clock time at which the next batch may have been proposed. */
  #sinceWallMs: number;

  constructor(context: CoreContext, queue: RequestQueue, start: Start) {
    this.#context = context;
    this.#queue = queue;
    this.#journaledAtStart = start.newest?.instance ?? 0;
    this.#lastMs = this.#sinceWallMs = start.lastDecided.timestampMs;
    this.agreedTime = new AgreedTime(context, this.#lastMs);
    this.elapsedTime = new ElapsedTime(context);
    this.batching = new Batching(context, queue, capacityOf(context));
  }

  get wantsDirect(): boolean {
    return this.batching.distance.wantsDirect(this.#roundTripUs);
  }

  // ---- questions

  authenticate(request: Request, envelope: Uint8Array): Authentication {
    return this.#context.authenticate(request, envelope);
  }

  lookUp(digest: Digest): AuthenticRequest | undefined {
    return this.#queue.authentic(digest);
  }

  guessDigest(key: string): Digest | undefined {
    return this.#queue.find(key)?.request.digest;
  }

  isTimely(batch: Batch, leader: ReplicaId): boolean {
    if (!this.elapsedTime.allows(batch, this.#lastMs)) return false;
    // In a quiet cluster, a leader could otherwise date a batch back to before a statement or its READY expired.
    const isOld = batch.timestampMs < this.#context.wallMs - STATEMENT_BATCH_AGE_MS_MAX;
    if (isOld && batch.requests.some(({ kind }) => kind === "administer")) return false;
    return this.agreedTime.allows(batch.timestampMs, { sinceWallMs: this.#sinceWallMs, leader });
  }

  executionLagMax(): number {
    return this.#context.options.executionLagMax;
  }

  /**
   * Only execution shows what a batch costs, and whose turn it is next. If the leader filled a pause of execution with
   * more batches, every later request would wait for all of them (protocol section 8, "Deferred requests").
   */
  get #isAheadOfExecution(): boolean {
    return this.#executing.length >= BATCHES_AHEAD_MAX;
  }

  isBatchDue(sinceUs: number): boolean {
    if (this.#isAheadOfExecution) return false;
    const dueUs = this.batching.due(this.#context.nowUs, sinceUs, this.#context.level());
    if (dueUs) this.#context.emit({ type: "wake", atUs: dueUs });
    return dueUs === 0;
  }

  wantsEarly(): boolean {
    return this.batching.wantsEarly;
  }

  isEarlyBatchDue(): boolean {
    return !this.#isAheadOfExecution && this.#queue.readyUs(this.#context.nowUs) === this.#context.nowUs;
  }

  planBatch(undecided: Batch | null): BatchPlan {
    const { nowUs } = this.#context;
    const timestampMs = Math.max(undecided?.timestampMs ?? 0, this.agreedTime.next());
    const elapsedMs = this.elapsedTime.next(undecided ? elapsedMsOf(undecided, this.#lastMs) : 0);
    const taken = undecided ? this.batching.takeEarly(timestampMs, nowUs) : this.batching.take(timestampMs, nowUs);
    const [first] = taken;
    if (first && hasStaleReady(first.request, { level: this.#context.level(), timestampMs })) {
      // It was alone in its batch. The timestamp of the empty one lets every replica refuse it without ordering.
      this.#queue.withdraw(first);
      return { timestampMs, elapsedMs, digests: [] };
    }
    return { timestampMs, elapsedMs, digests: taken.map(({ request }) => request.digest) };
  }

  timeoutUs(step: "stopAgain" | "selection"): number {
    return this.#context.allowance.timeoutUs * TIMES_T[step];
  }

  mayRepeat(type: "SYNC" | "BATCH", to: ReplicaId, bytes: number, sentUs: number): boolean {
    const { nowUs, repeats } = this.#context;
    const apartUs = type === "SYNC" ? SYNC_INTERVAL_US + this.#roundTripUs() : BATCH_FETCH_RETRY_US / 2;
    return nowUs - sentUs >= apartUs && repeats.tryAnswer(to, bytes, sentUs);
  }

  /** Whether another account's request can be proposed, is in `proposed`, or awaits execution. */
  servesOthersThan(account: Digest, proposed: readonly Request[] = []): boolean {
    const isOther = ({ client }: Request): boolean => this.#queue.accounts.of(client) !== account;
    if (this.#queue.hasOthersThan(account, this.#context.nowUs)) return true;
    return proposed.some(isOther) || this.#executing.some((requests) => requests.some(isOther));
  }

  // ---- events

  onDecision(decided: RunningInstance, candidate: Candidate): void {
    const { view, self, nowUs } = this.#context;
    const { batch } = candidate;
    const leader = leaderOf(view, decided.round.regency, batch.instance);
    this.agreedTime.decided(batch.timestampMs, leader);
    const excusedMs = excusedUs(this.#context, decided, candidate) / 1_000;
    this.elapsedTime.decided(elapsedMsOf(batch, this.#lastMs), { own: leader === self, excusedMs });
    this.#queue.decided(batch.requests, nowUs);
    this.batching.decided(batch.requests, nowUs);
    this.#executing.push(batch.requests);
    if (this.#isAheadOfExecution) this.#context.backloggedUntilUs = Number.POSITIVE_INFINITY;
    this.#lastMs = batch.timestampMs;
    this.#sinceWallMs = this.#proposableSinceMs(decided, batch.timestampMs);
  }

  /** An early proposal may be as old as the WRITE phase of the decided instance. */
  #proposableSinceMs({ instance, round: { proposal } }: RunningInstance, timestampMs: number): number {
    const { nowUs, wallMs, view, level } = this.#context;
    const early = allowsEarly(view) && level() >= SINCE.earlyProposals;
    // The next batch may have been proposed before the restart. Judged by the clock, it would be held as too old.
    if (instance <= this.#journaledAtStart + (early ? 1 : 0)) return timestampMs;
    return early && proposal ? wallMs - (nowUs - proposal.sinceUs) / 1_000 : wallMs;
  }

  executed({ tookUs, timestampMs, costs, pausesMs, deferred, full }: InputOf<"executed">): void {
    this.#context.executionUs = tookUs;
    if (this.#executing.length === BATCHES_AHEAD_MAX) this.#context.backloggedUntilUs = this.#context.nowUs;
    const requests = this.#executing.shift() ?? [];
    this.#queue.executed({ requests, timestampMs, costs, pausesMs, deferred, full }, this.#context.nowUs);
  }

  onDecisionWanted(): void {
    this.batching.wantEmpty();
  }

  onRegency(failed: ReplicaId): void {
    this.#queue.proposalsDropped({ led: failed === this.#context.self });
    this.batching.forget();
  }
}
