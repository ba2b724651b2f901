/** The host's interruptible waits, which `now` and `stop` end early. */
import type { Clock } from "../ports/clock.ts";

export class Interruption {
  readonly #clock: Clock;
  #stopped = false;
  #end: (() => void) | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  now(): void {
    this.#end?.();
  }

  /** Ends the current wait, and every later one at once. */
  stop(): void {
    this.#stopped = true;
    this.now();
  }

  async pause(us: number): Promise<void> {
    if (this.#stopped) return;
    await new Promise<void>((resolve) => {
      const cancel = this.#clock.at(this.#clock.nowUs() + us, resolve);
      this.#end = () => {
        cancel();
        resolve();
      };
    });
    this.#end = null;
  }

  /** `interrupted` resolves when the work has to end. */
  async during<T>(work: (interrupted: Promise<null>) => Promise<T>): Promise<T> {
    const interrupted = new Promise<null>((resolve) => {
      this.#end = () => resolve(null);
      if (this.#stopped) resolve(null);
    });
    try {
      return await work(interrupted);
    } finally {
      this.#end = null;
    }
  }
}
