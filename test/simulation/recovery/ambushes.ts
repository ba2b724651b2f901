/**
 * Starts recoveries, transfers and leader changes, and interrupts them and view switches at one of their writes: by a
 * crash before or after the write, a clean stop, or another lost disk. disk-faults.ts keeps the losses within the fault
 * bound.
 */
import type { Effect } from "../../../server/consensus/state/contract.ts";
import type { DiskFaults } from "../disk-faults.ts";
import type { Machine } from "../machine.ts";
import type { World } from "../world.ts";
import type { AmbushPlan, Occasion } from "./plan.ts";

export const ACTIONS = ["crash before", "crash after", "clean stop", "lost disk"] as const;
/** Followed by phase, write and action. */
export const AMBUSHED = "ambushed: ";
const STALL_US = 2_000_000;
const STALLED_RECOVERY_CHANCE = 0.25;
const COPY_AGE_US = 500_000;
/** That a replica which has been ambushed is also ambushed at its first write after the restart. */
const AGAIN_CHANCE = 0.3;
/** That a disk is lost soon after a recovery, or after a suspicion at its replica. */
const NEXT_LOSS_CHANCE = 0.6;
const NEXT_LOSS_US = 200_000;
/** Writes that occur once in a phase, or in a short one, are ambushed more often. */
const RARE = /^view switch|remembered$/;
const RARE_TIMES = 4;

export class Ambushes {
  readonly #world: World;
  readonly #plan: AmbushPlan;
  readonly #disks: DiskFaults;
  readonly #startLater: (machine: Machine) => void;
  /** Machines whose next journal write is ambushed, with its description. */
  readonly #armed = new Map<Machine, string>();
  #stopped = true;

  /** `startLater` starts a machine some time after it is down. */
  constructor(world: World, plan: AmbushPlan, disks: DiskFaults, startLater: (machine: Machine) => void) {
    this.#world = world;
    this.#plan = plan;
    this.#disks = disks;
    this.#startLater = startLater;
    for (const machine of world.machines) machine.mayStall = true;
    world.effectWatchers.push((machine, effect) => this.#onEffect(machine, effect));
  }

  start(): void {
    this.#stopped = false;
    for (const [occasion, meanUs] of this.#plan.everyUs) this.#repeat(occasion, meanUs);
  }

  stop(): void {
    this.#stopped = true;
    for (const machine of this.#world.machines) machine.stalledUntilUs = 0;
  }

  #repeat(occasion: Occasion, meanUs: number): void {
    const { scheduler } = this.#world;
    scheduler.after(scheduler.exponential(meanUs), () => {
      if (this.#stopped) return;
      this.#happen(occasion);
      this.#repeat(occasion, meanUs);
    });
  }

  #happen(occasion: Occasion, only?: Machine): void {
    const machine = this.#stopped ? null : this.#cause(occasion, only);
    if (!machine) return;
    this.#note(`fault: ${occasion}`, machine);
    if (machine.state !== "up") this.#startLater(machine);
  }

  /** Returns the machine that it happened to. */
  #cause(occasion: Occasion, only?: Machine): Machine | null {
    const { machines, scheduler } = this.#world;
    const { random } = scheduler;
    const machine = random.pick(machines);
    const leader = machines.find(({ self }) => self === machine.replica?.core.leader) ?? null;
    switch (occasion) {
      case "suspicion":
        return leader && this.#suspect(machine, leader, 0.4);
      case "lone-stop":
        return leader && this.#suspect(machine, leader, 0);
      case "leader-down":
        if (random.chance(0.5)) leader?.stop(0);
        else leader?.crash({ keep: "none", linger: false });
        return leader;
      case "stall":
        return this.#stall(machine);
      case "rollback":
        // The first injection takes the copy.
        if (!only) scheduler.after(scheduler.exponential(COPY_AGE_US), () => this.#happen(occasion, machine));
        return this.#disks.inject(occasion, only ?? machine);
      default:
        return this.#disks.inject(occasion, only);
    }
  }

  #stall(machine: Machine): Machine {
    const { scheduler } = this.#world;
    machine.stalledUntilUs = scheduler.nowUs + scheduler.exponential(STALL_US);
    return machine;
  }

  /**
   * Some members find the leader's port closed. Their STOPs reach only some others for a while, so that they may never
   * add up.
   */
  #suspect(machine: Machine, leader: Machine, othersChance: number): Machine {
    const { machines, scheduler, network } = this.#world;
    const { random } = scheduler;
    for (const each of machines.filter((other) => other === machine || random.chance(othersChance))) {
      if (each === leader || each.paused) continue;
      for (const type of ["disconnected", "refused"] as const) each.replica?.input({ type, peer: leader.self });
    }
    scheduler.after(random.below(4_000), () => {
      if (this.#stopped) return;
      const untilUs = scheduler.nowUs + scheduler.exponential(STALL_US);
      for (const { number } of machines) if (random.chance(0.7)) network.clog(machine.number, number, untilUs);
    });
    if (random.chance(NEXT_LOSS_CHANCE))
      scheduler.after(scheduler.exponential(NEXT_LOSS_US), () => this.#happen("lost-disk", machine));
    return machine;
  }

  #onEffect(machine: Machine, effect: Effect): void {
    if (this.#stopped) return;
    const { scheduler } = this.#world;
    if (effect.type === "remembered" && scheduler.random.chance(NEXT_LOSS_CHANCE))
      scheduler.after(scheduler.exponential(NEXT_LOSS_US), () => this.#happen("lost-disk"));
    if (effect.type !== "journal" || this.#armed.has(machine)) return;
    const phase = phaseOf(machine);
    if (!phase) return;
    if (effect.records[0]?.type === "forgotten" && scheduler.random.chance(STALLED_RECOVERY_CHANCE))
      this.#stall(machine);
    const write = `${phase}, ${effect.records.at(-1)?.type}`;
    if (scheduler.random.chance(this.#plan.chance * (RARE.test(write) ? RARE_TIMES : 1)))
      this.#armed.set(machine, write);
  }

  /** Call just before a write completes. */
  onWrite(machine: Machine, store: string): void {
    if (this.#stopped) return;
    const armed = store === "journal" ? this.#armed.get(machine) : undefined;
    if (armed) {
      this.#armed.delete(machine);
      this.#ambush(machine, armed);
      return;
    }
    // Outside the core, a stage writes to all stores.
    const phase = machine.replica?.readiness.draining === false ? null : phaseOf(machine);
    if (phase && this.#world.scheduler.random.chance(this.#plan.chance / 2))
      this.#ambush(machine, `${phase}, ${store} store`);
  }

  #ambush(machine: Machine, write: string): void {
    const { scheduler } = this.#world;
    const action = scheduler.random.pick(ACTIONS);
    const done = (): void => {
      this.#note(`${AMBUSHED}${write}, ${action}`, machine);
      this.#startLater(machine);
      if (scheduler.random.chance(AGAIN_CHANCE)) this.#armed.set(machine, "restart, first write");
    };
    if (action === "crash before") {
      machine.crash({ keep: "none", linger: true });
      done();
      return;
    }
    // What the write permits has then been sent.
    scheduler.after(scheduler.random.below(400), () => {
      if (this.#stopped || machine.state === "down") return;
      if (action === "crash after") machine.crash({ keep: "none", linger: true });
      else if (action === "clean stop" && machine.state === "up") machine.stop(0);
      else if (action === "clean stop" || !this.#disks.inject("lost-disk", machine)) return;
      done();
    });
  }

  #note(what: string, machine: Machine): void {
    const { trace } = this.#world;
    trace.count(what);
    trace.event("fault", machine.number, what.length, 0, () => `${machine.name}: ${what}`);
  }
}

function phaseOf({ host, replica }: Machine): string | null {
  if (!replica) return host?.stage.type === "transfer" ? "transfer" : "between stages";
  const { forgotten, synchronized, regency, wantedRegency } = replica.core.state;
  if (replica.core.ending) return "view switch";
  if (forgotten) return "recovery";
  return !synchronized || wantedRegency > regency ? "leader change" : null;
}
