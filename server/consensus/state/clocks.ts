/**
 * Compares this replica's clock with the clocks of the other members (protocol section 4, "Clocks"). Members tell each other the
 * time on their clocks. If a replica's clock is far from the median, the replica uses the median instead. So the replicas agree about the
 * time even if some clocks are wrong.
 *
 * Invariant: if at most f members lie or have a wrong clock, the time that a replica uses differs from correct clocks by at most the
 * tolerance.
 */
import type { ReplicaId, View } from "../../../protocol/ordering/view.ts";

/** The time after which a member tells the others again what its clock shows. */
const TELL_US = 1_000_000;
/** If a member has not told the time on its clock for this long, that clock does not count any more. */
const SILENCE_US_MAX = 10_000_000;
/**
 * Only this many of the latest messages from each member count. If a message took long to arrive, the clock of its sender seems to be
 * behind. So the message that shows the latest time is used.
 */
const WORDS_MAX = 4;
/** A computed correction is used for this long, unless this replica's clock jumps. */
const COMPUTED_US = 250_000;
/** If this replica's clock differs by at least this much from the time that the monotonic clock predicts, it has jumped. */
const JUMP_MS_MIN = 100;

export interface ClockOptions {
  readonly view: Pick<View, "witnesses">;
  /** This replica's clock counts as right if it differs from the median by at most this many milliseconds. */
  readonly toleranceMs: number;
}

interface Word {
  /** The time on the member's clock at the moment when this replica's monotonic clock was 0. */
  readonly baseMs: number;
  readonly atUs: number;
}

export class Clocks {
  readonly #options: ClockOptions;
  readonly #words = new Map<ReplicaId, readonly Word[]>();
  #toldUs = Number.NEGATIVE_INFINITY;
  /** The newest correction, the time on this replica's clock when the correction was computed, and until when the correction is used. */
  #corrected = { ms: 0, ownMs: 0, untilUs: Number.NEGATIVE_INFINITY };

  constructor(options: ClockOptions) {
    this.#options = options;
  }

  heard(replica: ReplicaId, wallMs: number, nowUs: number): void {
    const word = { baseMs: wallMs - nowUs / 1_000, atUs: nowUs };
    this.#words.set(replica, [...(this.#words.get(replica) ?? []), word].slice(-WORDS_MAX));
    this.#corrected.untilUs = nowUs;
  }

  /** Returns true if this replica must tell the others again what its clock shows. */
  isDue(nowUs: number): boolean {
    if (nowUs - this.#toldUs < TELL_US) return false;
    this.#toldUs = nowUs;
    return true;
  }

  /** Returns true if this member has told the time on its clock. Members that run the first release never do that. */
  tells(replica: ReplicaId): boolean {
    return this.#words.has(replica);
  }

  /**
   * Returns the correction to add to this replica's clock, which shows `wallMs`. It is 0 if the clock is near the median of all clocks, or
   * if too few members have told the time on theirs.
   */
  correctionMs(wallMs: number, nowUs: number): number {
    const ownMs = wallMs - nowUs / 1_000;
    const { ms, untilUs } = this.#corrected;
    if (nowUs < untilUs && Math.abs(ownMs - this.#corrected.ownMs) < JUMP_MS_MIN) return ms;
    this.#corrected = { ms: this.#compute(ownMs, nowUs), ownMs, untilUs: nowUs + COMPUTED_US };
    return this.#corrected.ms;
  }

  #compute(ownMs: number, nowUs: number): number {
    const differences = [0];
    for (const words of this.#words.values()) {
      const recent = words.filter(({ atUs }) => nowUs - atUs <= SILENCE_US_MAX).map(({ baseMs }) => baseMs);
      if (recent.length > 0) differences.push(Math.max(...recent) - ownMs);
    }
    if (differences.length < this.#options.view.witnesses) return 0;
    // If there are two values in the middle, the lower one is used. So all members choose the same value, even if half of the clocks show
    // another time.
    const median = differences.sort((a, b) => a - b)[Math.floor((differences.length - 1) / 2)] as number;
    return Math.abs(median) <= this.#options.toleranceMs ? 0 : Math.round(median);
  }
}
