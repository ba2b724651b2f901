/**
 * Agreed time is the timestamp of the newest decided batch (protocol section 4, "Agreed time"). It never moves
 * backward. If wrong clocks were ahead and are corrected, it is slewed: it runs at half speed until the clocks have
 * caught up.
 *
 * Invariants
 * 1. No replica votes for a timestamp beyond its limit, 5 s after its clock. While agreed time is ahead, the limit
 *    advances at three quarters of real speed, however many batches are decided.
 * 2. A correct leader uses its clock. If agreed time is ahead of that, it adds half of the time since the last batch,
 *    but at most 1 s. So its batch is within the limit of every correct replica, whatever their clocks show.
 * 3. The limit is at most 5 s after the later of agreed time and the clock, even after a long pause.
 * 4. No leader can stop agreed time: one that advances it at less than a quarter of real speed loses its votes.
 */
import { assert } from "../../../protocol/base/errors.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "../state/context.ts";

const AHEAD_SPEED = 1 / 2;
/**
 * The allowed speeds of agreed time, relative to real time, while it is ahead of the clocks. They leave a margin around
 * `AHEAD_SPEED`, because batches arrive unevenly.
 */
const ALLOWED_SPEED = 3 / 4;
const LEAST_SPEED = 1 / 4;
const STEP_MS_MAX = 1_000;

type Times = Pick<CoreContext, "nowUs" | "wallMs" | "clockCorrectionMs" | "options">;

export class AgreedTime {
  readonly #context: Times;
  #lastMs: number;
  /** Agreed time extrapolated from the last batch at `AHEAD_SPEED`. Not rounded. */
  #movedMs: number;
  /** The latest timestamp that this replica votes for. */
  #limitMs: number;
  #atUs: number | null = null;
  #leader: ReplicaId | null = null;
  /** If positive, how much further the last leader should have advanced agreed time. */
  #owedMs = 0;
  #decidedUs = 0;

  /**
   * After a restart the age of the last batch is unknown, so a timestamp up to `STEP_MS_MAX` later is allowed at once.
   */
  constructor(context: Times, lastMs: number) {
    this.#context = context;
    this.#lastMs = lastMs;
    this.#movedMs = lastMs;
    this.#limitMs = lastMs + STEP_MS_MAX;
  }

  get aheadMs(): number {
    return this.#lastMs - this.#context.wallMs;
  }

  /** The approximate timestamp of a batch decided now. */
  get nowMs(): number {
    return Math.max(this.#lastMs, this.#context.wallMs);
  }

  /** This replica's clock, as the other members correct it. */
  get clockMs(): number {
    return this.#context.wallMs;
  }

  get clockCorrectionMs(): number {
    return this.#context.clockCorrectionMs;
  }

  next(): number {
    this.#moveOn();
    return Math.max(this.#context.wallMs, Math.floor(this.#movedMs));
  }

  /**
   * The time until `wantedMs` can be proposed. While agreed time is ahead of the clock, at most the time until its next
   * step.
   */
  msUntil(wantedMs: number): number {
    this.#moveOn();
    const leftMs = wantedMs - this.#context.wallMs;
    if (this.aheadMs <= 0) return Math.max(0, leftMs);
    const stepMs = Math.min(wantedMs, this.#lastMs + STEP_MS_MAX);
    return Math.max(0, Math.min(leftMs, (stepMs - this.#movedMs) / AHEAD_SPEED));
  }

  /** The longest time from the last decision until a correct leader proposes `wantedMs`, whatever its clock shows. */
  waitMsMax(wantedMs: number): number {
    const leftMs = Math.max(0, wantedMs - this.#lastMs);
    return leftMs + Math.min(leftMs, STEP_MS_MAX / AHEAD_SPEED);
  }

  /**
   * Whether to vote for this timestamp now; one that is too far ahead may be allowed later. The lower bound uses the
   * instance's start time, because a paused leader's batch arrives late.
   */
  allows(timestampMs: number, at: { readonly sinceWallMs: number; readonly leader: ReplicaId }): boolean {
    this.#moveOn();
    const { wallMs, options } = this.#context;
    const leastMs = Math.min(at.sinceWallMs, wallMs) - options.clockDriftMs;
    const stopsTime = at.leader === this.#leader && this.#owedMs > 0;
    return timestampMs <= this.#limitMs && timestampMs >= leastMs && !stopsTime;
  }

  decided(timestampMs: number, leader: ReplicaId): void {
    this.#moveOn();
    this.#account(timestampMs - this.#lastMs, leader);
    this.#lastMs = timestampMs;
    this.#movedMs = Math.max(this.#movedMs, timestampMs);
    // The limit rises only to the timestamp. With any margin, a leader could push time ahead by proposing many batches.
    this.#limitMs = Math.max(this.#limitMs, timestampMs);
  }

  #account(movedMs: number, leader: ReplicaId): void {
    const { nowUs, options } = this.#context;
    const passedMs = Math.min((nowUs - this.#decidedUs) / 1_000, STEP_MS_MAX / AHEAD_SPEED);
    const begins = leader !== this.#leader;
    // A new leader does not inherit its predecessor's deficit.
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
    assert(this.#limitMs <= Math.max(wallMs, this.#lastMs) + options.clockDriftMs, "the limit is near a known time");
  }
}
