/** Lets background work yield to the event loop. Uses the replica's clock, so it also runs in the simulator. */
import type { Clock } from "../ports/clock.ts";

const SLICE_US = 5_000;

export type PaceClock = Pick<Clock, "nowUs" | "defer" | "at">;

/** If `us` is 0, resolves after pending inputs are handled. */
export function pause(clock: PaceClock, us: number): Promise<void> {
  return new Promise((resolve) => {
    if (us > 0) clock.at(clock.nowUs() + us, resolve);
    else clock.defer(resolve);
  });
}

export class Slices {
  readonly #clock: PaceClock;
  #sinceUs: number;

  constructor(clock: PaceClock) {
    this.#clock = clock;
    this.#sinceUs = clock.nowUs();
  }

  get due(): boolean {
    return this.#clock.nowUs() - this.#sinceUs >= SLICE_US;
  }

  async pause(): Promise<void> {
    await pause(this.#clock, 0);
    this.#sinceUs = this.#clock.nowUs();
  }
}
