/**
 * A question to a replica that is repeated until it is answered. A correct replica may drop some of the copies, or
 * answer them all late, so only more answers than questions are a fault.
 */
export class RepeatedQuestion {
  /** The earliest time for the next copy, on the monotonic clock. It also holds for the next channel. */
  againAt = 0;
  #isAwaited = false;
  #unanswered = 0;

  /** True if no answer has come since the last copy. */
  get isAwaited(): boolean {
    return this.#isAwaited;
  }

  recordSent(againAt: number): void {
    this.againAt = againAt;
    this.#isAwaited = true;
    this.#unanswered++;
  }

  /** False if nobody asked for this answer. */
  acceptAnswer(): boolean {
    if (this.#unanswered === 0) return false;
    this.#unanswered--;
    this.#isAwaited = false;
    return true;
  }

  /** Call for a new channel, which cannot answer the questions of the old one. */
  reset(): void {
    this.#isAwaited = false;
    this.#unanswered = 0;
  }
}
