/**
 * The timeout for one large answer (protocol section 6, "Slow links"). Only silence ends it, however slowly the bytes
 * arrive. Bytes beyond the size of the largest correct answer count as silence.
 */
import type { BulkType, Progress } from "../../protocol/ordering/progress.ts";

/** TCP pauses for a few retransmission timeouts when packets are lost. */
export const SILENCE_US = 5_000_000;
/** A source is outpaced if another has delivered this many times as fast. */
export const OUTPACED_TIMES = 4;
/** The clock's resolution, added to durations so that rounding cannot make a link look fast. */
export const TICK_US = 100_000;
/** A smaller answer that arrives quickly shows only the round-trip time. */
export const SAMPLE_BYTES = 64 * 1024;

/** A member sends these one after another, so an answer may be queued behind any of them. */
const ANSWERS: ReadonlySet<BulkType> = new Set(["HISTORY", "MANIFEST", "CHUNK"]);

export interface AnswerClock {
  nowUs(): number;
}

interface Expected {
  readonly type: BulkType;
  readonly bytesMax: number;
}

export class AnswerTimeout {
  readonly sinceUs: number;
  bytes = 0;
  readonly #clock: AnswerClock;
  readonly #expected: Expected;
  #heardUs: number;

  constructor(clock: AnswerClock, expected: Expected) {
    this.#clock = clock;
    this.#expected = expected;
    this.sinceUs = clock.nowUs();
    this.#heardUs = this.sinceUs;
  }

  /** Returns how many of the bytes count toward the answer. */
  onProgress({ type, bytes }: Progress): number {
    if (type !== null && type !== this.#expected.type) {
      if (ANSWERS.has(type)) this.#heardUs = this.#clock.nowUs();
      return 0;
    }
    // Without this limit, a faulty member could keep the request open with an answer that never ends.
    const counted = Math.min(bytes, this.#expected.bytesMax - this.bytes);
    this.bytes += counted;
    if (counted > 0) this.#heardUs = this.#clock.nowUs();
    return counted;
  }

  /** Call when the answer must start again. The silence goes on, so reconnecting gains no time. */
  forgetBytes(): void {
    this.bytes = 0;
  }

  get silentUs(): number {
    return this.#clock.nowUs() - this.#heardUs;
  }

  get waitedUs(): number {
    return this.#clock.nowUs() - this.sinceUs;
  }
}
