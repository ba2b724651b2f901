/**
 * Random arrivals at a mean rate, as from many independent users (a Poisson process). Each free client takes the next
 * arrival. If none is free, the arrival waits, and this wait counts as latency.
 */
export class Arrivals {
  readonly #meanGapMs: number;
  readonly #waiting = new Set<() => void>();
  #lastMs = performance.now();

  constructor(perSecond: number) {
    this.#meanGapMs = 1_000 / perSecond;
  }

  /** Resolves at the next arrival or on `stop`. Returns the start time for measuring latency. */
  async next(): Promise<number> {
    this.#lastMs -= Math.log(1 - Math.random()) * this.#meanGapMs;
    const waitMs = this.#lastMs - performance.now();
    if (waitMs <= 0) return this.#lastMs;
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, waitMs);
      this.#waiting.add(wake);
    });
    return performance.now();
  }

  stop(): void {
    for (const wake of this.#waiting) wake();
  }
}
