/**
 * Agreed time is the timestamp of the newest decided batch. This file says which time a leader gives to its batch, and which times a
 * replica votes for (protocol section 4, "Agreed time"). Agreed time never goes back. If wrong clocks were ahead and are corrected,
 * agreed time is ahead of the clocks. Then agreed time advances at half of real speed until the clocks have caught up.
 *
 * Invariants
 *  1. No replica votes for a timestamp that is later than its own limit. The limit is 5 s after the replica's clock. While agreed time is
 *     ahead of the clocks, the limit advances at three quarters of real speed, however many batches are decided.
 *  2. With every batch, a correct leader sets agreed time to the time on its clock. If agreed time is ahead of that clock, the leader
 *     advances it by half of the time since the last batch, but by at most 1 s. So the leader's batch is within the limit of every correct
 *     replica, whatever the clocks of these replicas show.
 *  3. The limit is never more than 5 s after the later one of two times: agreed time and the time on the replica's clock. So even after a
 *     long pause, no batch can set agreed time to a time after that limit.
 *  4. No leader can stop agreed time. If a leader advances it by less than a quarter of the time that has passed, that leader gets no more
 *     votes after a while.
 */
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "../state/context.ts";

/** While agreed time is ahead of the clocks, a correct leader advances it by this part of the time that passes. */
const AHEAD_SPEED = 1 / 2;
/**
 * While agreed time is ahead of the clocks, voters let it advance by at most this part of the time that passes. This limit is higher than
 * `AHEAD_SPEED`, because batches reach the voters late and at uneven intervals.
 */
const ALLOWED_SPEED = 3 / 4;
/**
 * A leader must advance agreed time by at least this part of the time that passes. Otherwise this leader gets no more votes after a while.
 * This limit is lower than `AHEAD_SPEED`, because the network changes the times at which batches arrive.
 */
const LEAST_SPEED = 1 / 4;
/** While agreed time is ahead of the clocks, a correct leader advances it by at most this many milliseconds with each batch. */
const STEP_MS_MAX = 1_000;

type Times = Pick<CoreContext, "nowUs" | "wallMs" | "clockCorrectionMs" | "options">;

export class AgreedTime {
  readonly #context: Times;
  /** The timestamp of the last decided batch. */
  #lastMs: number;
  /**
   * The value that agreed time would have if it had advanced at half of real speed since the last batch. It includes fractions of a
   * millisecond.
   */
  #movedMs: number;
  /** The latest timestamp that this replica votes for. */
  #limitMs: number;
  /** The time at which `#movedMs` and `#limitMs` were last computed. Null if they were never computed. */
  #atUs: number | null = null;
  /** The leader of the last instance. */
  #leader: ReplicaId | null = null;
  /**
   * The leader of the last instance should have advanced agreed time by this many milliseconds more. If this number is 0 or negative, the
   * leader has advanced agreed time far enough.
   */
  #owedMs = 0;
  #decidedUs = 0;

  /**
   * After a restart this replica does not know how long ago the last batch was decided. Since then, a correct leader may have advanced
   * agreed time by up to `STEP_MS_MAX`. So this replica immediately allows timestamps up to `STEP_MS_MAX` after `lastMs`, the timestamp of
   * that batch.
   */
  constructor(context: Times, lastMs: number) {
    this.#context = context;
    this.#lastMs = lastMs;
    this.#movedMs = lastMs;
    this.#limitMs = lastMs + STEP_MS_MAX;
  }

  /** The time by which agreed time is ahead of this replica's clock. It is negative if agreed time is behind the clock. */
  get aheadMs(): number {
    return this.#lastMs - this.#context.wallMs;
  }

  /** The approximate value that agreed time would have if a batch were decided now. */
  get nowMs(): number {
    return Math.max(this.#lastMs, this.#context.wallMs);
  }

  /**
   * The correction of this replica's clock. It comes from the clocks of the other members, and is 0 unless this replica's clock is wrong.
   */
  get clockCorrectionMs(): number {
    return this.#context.clockCorrectionMs;
  }

  /** Returns the timestamp for a batch that this replica proposes now. */
  next(): number {
    this.#moveOn();
    return Math.max(this.#context.wallMs, Math.floor(this.#movedMs));
  }

  /**
   * Returns how many milliseconds this replica must wait until it can propose a batch with the timestamp `wantedMs`. While agreed time is
   * ahead of the clock, each batch advances it by at most one step (`STEP_MS_MAX`). If `wantedMs` is more than one step away, this function
   * returns the time until the next step.
   */
  msUntil(wantedMs: number): number {
    this.#moveOn();
    const leftMs = wantedMs - this.#context.wallMs;
    if (this.aheadMs <= 0) return Math.max(0, leftMs);
    const stepMs = Math.min(wantedMs, this.#lastMs + STEP_MS_MAX);
    return Math.max(0, Math.min(leftMs, (stepMs - this.#movedMs) / AHEAD_SPEED));
  }

  /**
   * Returns the longest time from the last decision until a correct leader proposes a batch with the timestamp `wantedMs`, whatever the
   * leader's clock shows.
   */
  patienceMs(wantedMs: number): number {
    const leftMs = Math.max(0, wantedMs - this.#lastMs);
    return leftMs + Math.min(leftMs, STEP_MS_MAX / AHEAD_SPEED);
  }

  /**
   * Returns true if this replica accepts this timestamp for the next batch of this leader. If a timestamp is too late now, this replica may
   * accept it some time later. A timestamp is too early if it is more than `clockDriftMs` before `sinceWallMs`, the time on this replica's
   * clock when the instance began. The present time is not used for this check, because a batch may arrive long after it was proposed, for
   * example if its leader was paused. There is one exception: if this replica's clock was set back since the instance began, the present
   * time is used.
   */
  allows(timestampMs: number, at: { readonly sinceWallMs: number; readonly leader: ReplicaId }): boolean {
    this.#moveOn();
    const { wallMs, options } = this.#context;
    const leastMs = Math.min(at.sinceWallMs, wallMs) - options.clockDriftMs;
    return timestampMs <= this.#limitMs && timestampMs >= leastMs && !this.#isStoppedBy(at.leader);
  }

  /** Returns true if this leader prevents agreed time from advancing. */
  #isStoppedBy(leader: ReplicaId): boolean {
    return leader === this.#leader && this.#owedMs > 0;
  }

  /**
   * Call this when a batch is decided. `leader` is the leader that had to advance agreed time. Pass null if this leader runs the first
   * release. That release does not advance agreed time while agreed time is ahead of the clocks, and the leader is not blamed for that.
   */
  decided(timestampMs: number, leader: ReplicaId | null): void {
    this.#moveOn();
    this.#account(timestampMs - this.#lastMs, leader);
    this.#lastMs = timestampMs;
    this.#movedMs = Math.max(this.#movedMs, timestampMs);
    this.#limitMs = Math.max(this.#limitMs, timestampMs);
  }

  #account(movedMs: number, leader: ReplicaId | null): void {
    const { nowUs, options } = this.#context;
    const passedMs = Math.min((nowUs - this.#decidedUs) / 1_000, STEP_MS_MAX / AHEAD_SPEED);
    const begins = leader === null || leader !== this.#leader;
    const owedMs = begins ? Number.NEGATIVE_INFINITY : this.#owedMs + passedMs * LEAST_SPEED - movedMs;
    this.#owedMs = Math.max(owedMs, -options.clockDriftMs);
    this.#leader = leader;
    this.#decidedUs = nowUs;
  }

  #moveOn(): void {
    const { nowUs, wallMs, options } = this.#context;
    const passedMs = this.#atUs === null ? 0 : (nowUs - this.#atUs) / 1_000;
    this.#atUs = nowUs;
    this.#movedMs = Math.min(this.#movedMs + passedMs * AHEAD_SPEED, this.#lastMs + STEP_MS_MAX);
    const allowedMs = Math.min(this.#limitMs + passedMs * ALLOWED_SPEED, this.#lastMs + options.clockDriftMs);
    this.#limitMs = Math.max(wallMs + options.clockDriftMs, allowedMs);
  }
}
