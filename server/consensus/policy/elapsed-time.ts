/**
 * From level 6 on, a batch reports the time elapsed since the previous batch, and leases expire by the sum of these
 * times (protocol section 4, "Elapsed time"). Each replica compares the sum with its monotonic clock, so timestamps and
 * wall clocks have no effect on it.
 *
 * Invariants
 *  1. Not early: in any period, a replica approves at most the length of this period plus its largest credit and spare
 *     (9 s if T is 1 s).
 *  2. Not late: a leader whose batches leave more than `LAG_MS_MAX` unreported is overdue. The next leader reports the
 *     missing time, so delays do not add up.
 *  3. A correct leader reports at most `UNSTATED_MS_MAX` for a stall.
 *  4. A batch that reports 0 is always approved, so some leader always gets votes.
 */

import { SINCE } from "../../../protocol/base/levels.ts";
import { type Batch, elapsedMsOf, UNSTATED_MS_MAX } from "../../../protocol/ordering/batch.ts";
import { TIMES_T } from "../deadlines/timing.ts";
import type { CoreContext } from "../state/context.ts";

const LAG_MS_MAX = 2_000;
/**
 * A replica's *credit* is the elapsed time that it would approve. A correct leader leaves this much unused, because the
 * voters' credits differ slightly.
 */
const RESERVE_MS = 1_000;
/** How much elapsed time a replica approves right after startup, when it does not know how much the others would. */
const FIRST_CREDIT_MS = 2_000;
/**
 * Extra elapsed time that a replica may approve, released in steps of `DOSE_MS` per second. Without it, a replica would
 * briefly withhold its votes after catching up on old batches.
 */
const SPARE_MS_MAX = 1_000;
const DOSE_MS = 125;
/** Tolerance for clock drift, which would otherwise accumulate until the leader is suspected. */
const SPEED_TOLERANCE = 1e-4;
/** A member is alive if its last STATUS is at most this many intervals old. */
export const ALIVE_HEARTBEATS = 4;

type Times = Pick<CoreContext, "nowUs" | "options" | "level" | "wakeMs" | "executedMs">;

export class ElapsedTime {
  readonly #context: Times;
  #atUs: number | null = null;
  /** The most elapsed time that this replica approves in the next batch. */
  #creditMs = FIRST_CREDIT_MS;
  #spareMs = SPARE_MS_MAX;
  #nextDoseUs = 0;
  /** The time up to the last decision that no batch has reported. */
  #lagMs = 0;
  #sinceDecisionMs = 0;
  #stoodStill = false;
  /** True if the lag includes this leader's own slow transfers, which the other replicas did not count. */
  #ledSlowly = false;
  #overdueSinceUs: number | null = null;

  constructor(context: Times) {
    this.#context = context;
  }

  /** Null unless the leader should propose a batch just to report the missing time. */
  get overdueSinceUs(): number | null {
    return this.#counts ? this.#overdueSinceUs : null;
  }

  /**
   * The elapsed time to put in a new batch, or undefined if none is needed. `undecidedMs` is the time in the preceding
   * undecided batch.
   */
  next(undecidedMs = 0): number | undefined {
    if (!this.#counts) return undefined;
    this.#moveOn();
    return Math.max(0, Math.floor(Math.min(this.#dueMs, this.#creditMs - RESERVE_MS) - undecidedMs));
  }

  /** `lastMs` is the timestamp of the batch before. A batch that reports too much may be allowed later. */
  allows(batch: Batch, lastMs: number): boolean {
    // Such a batch counts for at most `UNSTATED_MS_MAX`, and the service is not measuring time now.
    if (batch.elapsedMs === undefined && !this.#counts) return true;
    this.#moveOn();
    const elapsedMs = elapsedMsOf(batch, lastMs);
    if (elapsedMs > this.#creditMs) this.#takeSpare();
    return elapsedMs <= this.#creditMs;
  }

  /** Call on every heartbeat. A longer gap between calls counts as a pause of this replica. */
  noteHeartbeat(quorumAlive: boolean): void {
    this.#moveOn();
    // Without a quorum no client can renew a lease, so this time must not count in full (invariant 3).
    if (!quorumAlive) this.#stoodStill = true;
  }

  /**
   * A batch cannot report its own transfer time (`excusedMs`, state/measurements.ts), so followers count at most 1 s of
   * that as unreported.
   */
  decided(elapsedMs: number, { own, excusedMs = 0 }: { readonly own: boolean; readonly excusedMs?: number }): void {
    this.#moveOn();
    const slowMs = Math.max(0, excusedMs - UNSTATED_MS_MAX);
    if (!own && this.#sinceDecisionMs <= this.#gapMsMax) this.#sinceDecisionMs -= slowMs;
    if (!own && this.#ledSlowly) this.#lagMs = Math.min(this.#lagMs, UNSTATED_MS_MAX);
    const toleranceMs = own ? 0 : elapsedMs * SPEED_TOLERANCE;
    this.#lagMs = this.#counts ? Math.max(0, this.#dueMs - elapsedMs - toleranceMs) : 0;
    this.#creditMs = Math.max(0, this.#creditMs - elapsedMs + toleranceMs);
    this.#sinceDecisionMs = 0;
    this.#stoodStill = false;
    this.#ledSlowly = own && (slowMs > 0 || (this.#ledSlowly && this.#lagMs > UNSTATED_MS_MAX));
    const overUs = 1_000 * (this.#ledSlowly ? 0 : this.#lagMs - LAG_MS_MAX);
    const sinceUs = this.#context.nowUs - overUs;
    this.#overdueSinceUs = overUs > 0 ? Math.min(this.#overdueSinceUs ?? sinceUs, sinceUs) : null;
  }

  /**
   * Elapsed time is tracked only while batches are frequent. In an idle cluster, a paused leader would seem to report
   * too little.
   */
  get #counts(): boolean {
    const { level, wakeMs, executedMs } = this.#context;
    return level() >= SINCE.elapsedTime && (wakeMs() ?? Number.POSITIVE_INFINITY) <= executedMs() + UNSTATED_MS_MAX;
  }

  /** One faulty member cannot keep a quorum from deciding for longer than this. A longer gap counts as a stall. */
  get #gapMsMax(): number {
    return 4_000 + TIMES_T.decisionGap * this.#context.options.requestTimeoutMs;
  }

  /** The elapsed time that no batch has reported, capped at what this replica would approve. */
  get #dueMs(): number {
    const gapMs = this.#sinceDecisionMs;
    const countedMs = this.#stoodStill || gapMs > this.#gapMsMax ? Math.min(gapMs, UNSTATED_MS_MAX) : gapMs;
    return Math.min(this.#lagMs + countedMs, this.#creditMs);
  }

  #takeSpare(): void {
    const { nowUs } = this.#context;
    if (nowUs < this.#nextDoseUs) return;
    this.#nextDoseUs = nowUs + 1_000_000;
    const doseMs = Math.min(DOSE_MS, this.#spareMs);
    this.#creditMs += doseMs;
    this.#spareMs -= doseMs;
  }

  #moveOn(): void {
    const { nowUs, options } = this.#context;
    const passedMs = (nowUs - (this.#atUs ?? nowUs)) / 1_000;
    this.#atUs = nowUs;
    this.#sinceDecisionMs += passedMs;
    if (passedMs > ALIVE_HEARTBEATS * options.statusIntervalMs) this.#stoodStill = true;
    const creditMs = this.#creditMs + passedMs;
    // Without the cap, a leader could report a long stall all at once, and so expire leases (invariant 1).
    this.#creditMs = Math.min(creditMs, this.#gapMsMax + RESERVE_MS);
    this.#spareMs = Math.min(this.#spareMs + creditMs - this.#creditMs, SPARE_MS_MAX);
  }
}
