/** The line behind which backups run. Its connections share it equally, and each delivers its answers in order. */
import type { Scheduler } from "../scheduler.ts";

const TICK_US = 100_000;

export interface Delivery {
  leftBytes: number;
  readonly onBytes: (bytes: number) => void;
  readonly done: () => void;
}

export class Line {
  crossedBytes = 0;
  readonly #scheduler: Scheduler;
  readonly #bytesPerTick: number;
  readonly #connections = new Map<unknown, Delivery[]>();
  #isRunning = false;

  constructor(scheduler: Scheduler, bytesPerSecond: number) {
    this.#scheduler = scheduler;
    this.#bytesPerTick = (bytesPerSecond * TICK_US) / 1_000_000;
  }

  /** Returns a function that cancels the delivery. */
  send(connection: unknown, delivery: Delivery): () => void {
    this.#connections.set(connection, [...(this.#connections.get(connection) ?? []), delivery]);
    if (!this.#isRunning) this.#scheduler.after(TICK_US, () => this.#tick());
    this.#isRunning = true;
    return () => this.#remove(connection, delivery);
  }

  #remove(connection: unknown, delivery: Delivery): void {
    const rest = (this.#connections.get(connection) ?? []).filter((each) => each !== delivery);
    if (rest.length > 0) this.#connections.set(connection, rest);
    else this.#connections.delete(connection);
  }

  #tick(): void {
    for (let left = this.#bytesPerTick; left >= 1 && this.#connections.size > 0;) {
      const share = Math.ceil(left / this.#connections.size);
      for (const [connection, [first]] of [...this.#connections]) {
        if (!first) continue;
        const bytes = Math.min(share, first.leftBytes);
        first.leftBytes -= bytes;
        left -= bytes;
        this.crossedBytes += bytes;
        first.onBytes(bytes);
        if (first.leftBytes > 0) continue;
        this.#remove(connection, first);
        first.done();
      }
    }
    this.#isRunning = this.#connections.size > 0;
    if (this.#isRunning) this.#scheduler.after(TICK_US, () => this.#tick());
  }
}
