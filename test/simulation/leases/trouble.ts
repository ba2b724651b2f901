/** Carries out the `LeasePlan` of a world. */
import { QuorateError } from "../../../protocol/base/errors.ts";
import { LEVEL_6 } from "../../support/levels.ts";
import type { Plan } from "../plan.ts";
import type { World } from "../world.ts";
import type { LeasePlan } from "./plan.ts";
import { LeasePrograms } from "./programs.ts";
import { type Entries, entriesOf, restore } from "./restore.ts";

const SET_BACK_US_MAX = 3_000_000;
/** Two clusters from one snapshot must not choose the same ids either. */
const RESTORES = 2;

export class LeaseTrouble {
  readonly #world: World;
  readonly #plan: LeasePlan & Pick<Plan, "safetyUs">;
  readonly #programs: LeasePrograms;
  #snapshot: Entries | null = null;

  /** `endpoint` is the first one of its programs, counted like those of clients. */
  constructor(world: World, plan: LeasePlan & Pick<Plan, "safetyUs">, endpoint: number) {
    this.#world = world;
    this.#plan = plan;
    this.#programs = new LeasePrograms(world, endpoint);
  }

  start(): void {
    const { scheduler } = this.#world;
    const { setBackMs, safetyUs } = this.#plan;
    this.#programs.start();
    if (setBackMs > 0)
      scheduler.after(scheduler.between(0, SET_BACK_US_MAX), () => this.#world.setClocksBack(setBackMs));
    if (this.#plan.restore) scheduler.after(scheduler.between(0, safetyUs / 2), () => this.#takeSnapshot());
  }

  stop(): void {
    this.#programs.stop();
  }

  /** Runs the restored clusters, after this one has ended. @throws Violation, Stall */
  async restore(): Promise<void> {
    const ids = [...this.#programs.given];
    for (let left = RESTORES; this.#snapshot && left > 0; left--) {
      await restore(this.#world, this.#snapshot, ids);
      this.#world.trace.count("restores");
    }
  }

  /** There is none if a fault strikes the chosen replica, or if the cluster has not reached its level yet. */
  #takeSnapshot(): void {
    const { machines, scheduler } = this.#world;
    const machine = machines.find((each) => each.trusted && each.replica && (each.executor?.level ?? 0) >= LEVEL_6);
    machine?.replica?.execution.cut((snapshot) => {
      entriesOf(snapshot).then(
        (entries) => {
          this.#snapshot = entries;
        },
        (error: unknown) => error instanceof QuorateError || scheduler.fail(error),
      );
    });
  }
}
