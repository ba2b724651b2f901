/**
 * Raises the level of a simulated world, whatever faults there are: like `kv view upgrade`, again and again until it is
 * in force.
 */
import { STATEMENT_AHEAD_MS_MAX } from "../../protocol/base/limits.ts";
import { Administrator } from "./administration.ts";
import { WALL_START_MS } from "./machine.ts";
import type { World } from "./world.ts";

const REPEAT_US = 2_000_000;
/** Several statements lead to the newest level, and clients use level 2 only then: so the next one comes soon. */
const STORE_REPEAT_US = 300_000;

export class Upgrader {
  readonly #world: World;
  readonly #administrator: Administrator;
  readonly #fromUs: number;
  readonly #level: number;
  readonly #repeatUs: number;
  #stopped = false;
  #lastMs = 0;

  constructor(world: World, { fromUs, level }: { fromUs: number; level: number }) {
    this.#repeatUs = level === 1 ? REPEAT_US : STORE_REPEAT_US;
    this.#world = world;
    this.#administrator = new Administrator(world);
    this.#fromUs = fromUs;
    this.#level = level;
  }

  start(): void {
    this.#after(this.#fromUs);
  }

  /** Whether a correct replica executes at the wanted level. */
  get reached(): boolean {
    return this.#world.level >= this.#level;
  }

  stop(): void {
    this.#stopped = true;
  }

  /**
   * The time for the next statement: agreed time, which may be hours ahead after the clocks jumped. Each statement has
   * a later time than the one before it. Otherwise the replicas would take it for the same one. Agreed time may also
   * begin hours before the right time, and the replicas refuse a statement that is too far ahead of it.
   */
  #nextMs(): number {
    const times = this.#world.machines.map(({ trusted, executor }) => (trusted && executor?.applied.timestampMs) || 0);
    const agreedMs = Math.max(...times);
    this.#lastMs = Math.max(this.#lastMs, WALL_START_MS, agreedMs) + 1;
    return agreedMs === 0 ? this.#lastMs : Math.min(this.#lastMs, agreedMs + STATEMENT_AHEAD_MS_MAX);
  }

  #after(delayUs: number): void {
    const { scheduler, trace } = this.#world;
    scheduler.after(delayUs, () => {
      if (this.#stopped || this.reached) return;
      trace.count("upgrades asked for");
      if (this.#level === 1) this.#administrator.raise(1);
      else this.#administrator.raise(this.#world.level + 1, undefined, this.#nextMs());
      this.#after(this.#repeatUs);
    });
  }
}
