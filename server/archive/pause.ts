/**
 * Pauses for work in the background, so that the event loop can do other work. The pauses use the replica's clock, which the simulator
 * replaces with its own clock.
 */
import type { Clock } from "../ports/clock.ts";

const SLICE_US = 5_000;

/** The methods of the clock that are needed for work in the background. */
export type PaceClock = Pick<Clock, "nowUs" | "defer" | "at">;

/** Returns a promise that resolves after `us` microseconds. If `us` is 0, it resolves after all waiting inputs were handled. */
export function pause(clock: PaceClock, us: number): Promise<void> {
  return new Promise((resolve) => {
    if (us > 0) clock.at(clock.nowUs() + us, resolve);
    else clock.defer(resolve);
  });
}

/** Divides long work into slices, between which the event loop does its other work. */
export class Slices {
  readonly #clock: PaceClock;
  #sinceUs: number;

  constructor(clock: PaceClock) {
    this.#clock = clock;
    this.#sinceUs = clock.nowUs();
  }

  /**
   * Call this between small steps of work. When the time slice is used up, this function waits until the event loop has done its other
   * work.
   */
  async pause(): Promise<void> {
    if (this.due) await this.turn();
  }

  get due(): boolean {
    return this.#clock.nowUs() - this.#sinceUs >= SLICE_US;
  }

  async turn(): Promise<void> {
    await pause(this.#clock, 0);
    this.#sinceUs = this.#clock.nowUs();
  }
}
