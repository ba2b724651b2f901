/** The single timer that wakes the replica. It can be moved to an earlier time, never to a later one. */
import type { Clock } from "../ports/clock.ts";

export class WakeUp {
  readonly #clock: Clock;
  readonly #run: () => void;
  #atUs = Number.POSITIVE_INFINITY;
  #cancel: (() => void) | null = null;

  constructor(clock: Clock, run: () => void) {
    this.#clock = clock;
    this.#run = run;
  }

  by(atUs: number): void {
    if (atUs >= this.#atUs) return;
    this.#cancel?.();
    this.#atUs = atUs;
    this.#cancel = this.#clock.at(atUs, () => {
      this.#atUs = Number.POSITIVE_INFINITY;
      this.#cancel = null;
      this.#run();
    });
  }

  cancel(): void {
    this.#cancel?.();
  }
}
