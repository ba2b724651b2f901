/**
 * How long the fetch of a state waits for a member (protocol section 6, "Slow links"). Each limit doubles when it has
 * ended an attempt, so a fetch finishes on any link. The limits outlast a transfer that falls back to the log, because
 * one member's claim can cause that.
 */
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { SILENCE_US } from "./answer-timeout.ts";

/**
 * Another donor may make the fetched data useless, so each limit is at least this fraction of the time that it took.
 */
const INVESTED_SHARE = 1 / 4;
/** Another donor is tried after this multiple of `silenceUs` without log. */
export const LOG_SILENCE_TIMES = 2;
/** Another donor is tried after this many periods in which data trickles in that only faulty members may have. */
export const TRICKLE_PERIODS = 12;

/** `investedUs` is the time that the present donor's chunks have taken. */
export class Patience {
  /** A checkpoint may be this many times as large as usual (donor-choice.ts). */
  sizeTimes = 1;
  #periodUs = SILENCE_US;
  readonly #firstSilenceUs: number;
  readonly #silenceUs = new Map<ReplicaId, number>();

  constructor(firstSilenceUs: number = SILENCE_US) {
    this.#firstSilenceUs = firstSilenceUs;
  }

  /** The time that a donor has before its speed is judged. */
  periodUs(investedUs: number): number {
    return Math.max(this.#periodUs, INVESTED_SHARE * investedUs);
  }

  silenceUs(member: ReplicaId, investedUs: number): number {
    return Math.max(this.#silenceUs.get(member) ?? this.#firstSilenceUs, INVESTED_SHARE * investedUs);
  }

  wasSlow(): void {
    this.#periodUs *= 2;
  }

  /** The one donor that can be confirmed may look too large, because the last batch has shrunk the others' states. */
  allFailed(): void {
    this.sizeTimes *= 4;
  }

  dropped(donor: ReplicaId): void {
    this.#silenceUs.set(donor, 2 * this.silenceUs(donor, 0));
  }
}
