/**
 * Any number of replicas run low on memory or disk, and recover, during the other faults (protocol section 8, "Space").
 */
import { type Random, seeded } from "./random.ts";
import type { World } from "./world.ts";

const SALT = 0x5bace;
const SHARE = 0.15;

export interface ShortagesPlan {
  readonly seed: number;
  /** The mean time between two changes. */
  readonly pauseUs: number;
}

export function drawShortages(seed: number): ShortagesPlan | null {
  const random = seeded(seed ^ SALT);
  return random.chance(SHARE) ? { seed: random.below(2 ** 31), pauseUs: random.pick([50_000, 300_000]) } : null;
}

export class Shortages {
  readonly #world: World;
  readonly #random: Random;
  readonly #pauseUs: number;
  #stopped = false;

  constructor(world: World, { seed, pauseUs }: ShortagesPlan) {
    this.#world = world;
    this.#random = seeded(seed);
    this.#pauseUs = pauseUs;
  }

  start(): void {
    const { scheduler, machines, trace } = this.#world;
    scheduler.after(this.#random.below(2 * this.#pauseUs), () => {
      if (this.#stopped) return;
      const { replica, executor } = this.#random.pick(machines);
      if (replica) replica.space[this.#random.pick(["memoryLow", "diskLow"] as const)] = this.#random.chance(0.4);
      trace.count(
        `space: changes while the cluster ${executor?.spaceReports.isShort() ? "refuses" : "accepts"} growth`,
      );
      this.start();
    });
  }

  stop(): void {
    this.#stopped = true;
    for (const { replica } of this.#world.machines) {
      if (replica) Object.assign(replica.space, { memoryLow: false, diskLow: false });
    }
  }
}
