/**
 * Clocks that jump by hours, both ways: of one machine, some or all, together or each by itself, and those of clients
 * (protocol section 4, "Clocks"). Drawn from a generator of their own, so that other faults of a seed stay as they are.
 */
import { seeded } from "./random.ts";
import type { World } from "./world.ts";

/** How the clocks of a run jump. */
export interface ClockJumps {
  readonly seed: number;
  /** Mean virtual time between two jumps. */
  readonly everyUs: number;
  /** They are wrong in the liveness phase as well: writes must go on all the same. */
  readonly stay: boolean;
}

const HOURS_MAX = 10;
const HOUR_MS = 3_600_000;

export class ClockFaults {
  readonly #world: World;
  readonly #jumps: ClockJumps;
  readonly #random: ReturnType<typeof seeded>;
  #healed = false;

  constructor(world: World, jumps: ClockJumps) {
    this.#world = world;
    this.#jumps = jumps;
    this.#random = seeded(jumps.seed);
  }

  start(): void {
    const delayUs = -Math.log(1 - this.#random.next()) * this.#jumps.everyUs;
    this.#world.scheduler.after(delayUs, () => {
      if (this.#healed) return;
      this.#jump();
      this.start();
    });
  }

  /** Sets the clocks right, unless they are to stay wrong. */
  heal(): void {
    this.#healed = true;
    const { machines, clients } = this.#world;
    if (!this.#jumps.stay) for (const each of [...machines, ...clients]) each.skewMs = 0;
  }

  #jump(): void {
    const { machines, clients, trace } = this.#world;
    const random = this.#random;
    const draw = (): number => (random.chance(0.3) ? 0 : Math.round((random.next() * 2 - 1) * HOURS_MAX * HOUR_MS));
    const together = draw();
    const alike = random.chance(0.5);
    const everybody = [...machines, ...clients];
    const struck = random.chance(0.4)
      ? machines
      : random.chance(0.5)
        ? [random.pick(everybody)]
        : everybody.filter(() => random.chance(0.5));
    for (const each of struck) each.skewMs = alike ? together : draw();
    trace.count("fault: clock jump");
    trace.event("fault", -1, struck.length, together, () => `the clocks of ${struck.length} jump`);
  }
}
