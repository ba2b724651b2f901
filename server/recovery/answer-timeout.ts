/**
 * The timeout for one large answer (protocol section 6, "Slow links"). It expires after a fixed period of silence. Arriving
 * bytes extend it, but only up to the size of the largest correct answer.
 */
import type { BulkType, Progress } from "../../protocol/ordering/progress.ts";

/** The fraction of a link's bandwidth assumed for an answer, because TCP is uneven and proposals share the link. */
const RATE_SHARE = 1 / 2;

export interface AnswerClock {
  nowUs(): number;
  readonly linkBytesPerSMin: number;
}

/** How long a correct member may need for these bytes. */
export function allowedUs({ linkBytesPerSMin }: Pick<AnswerClock, "linkBytesPerSMin">, bytes: number): number {
  return (bytes / (linkBytesPerSMin * RATE_SHARE)) * 1_000_000;
}

interface Expected {
  readonly type: BulkType;
  readonly bytesMax: number;
  readonly silenceUs: number;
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
    if (type !== null && type !== this.#expected.type) return 0;
    const counted = Math.min(bytes, this.#expected.bytesMax - this.bytes);
    this.bytes += counted;
    if (counted > 0) this.#heardUs = this.#clock.nowUs();
    return counted;
  }

  get silentUs(): number {
    return this.#clock.nowUs() - this.#heardUs;
  }

  get expired(): boolean {
    const { silenceUs } = this.#expected;
    const waitedUs = this.#clock.nowUs() - this.sinceUs;
    return this.silentUs >= silenceUs || waitedUs >= silenceUs + allowedUs(this.#clock, this.bytes);
  }
}
