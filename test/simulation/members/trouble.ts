/**
 * The faults of the search for stranded clusters. At most f members are down for long, or lack data that only others
 * can supply. Any number restart, lag, or lose a state that their own log can rebuild.
 */
import { memberOf } from "../../../protocol/ordering/view.ts";
import type { Machine } from "../machine.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import type { World } from "../world.ts";

export class Trouble {
  /** Until an operator starts them. */
  readonly down = new Set<Machine>();
  readonly #world: World;
  readonly #note: (text: string) => void;
  /** Machines that never return, because their operator has given up the replica or its key. */
  readonly #givenUp = new Set<Machine>();
  /** Machines that have lost data, until they vote in the newest view. */
  readonly #recovering = new Set<Machine>();

  constructor(world: World, note: (text: string) => void) {
    this.#world = world;
    this.#note = note;
  }

  get members(): Machine[] {
    return this.#world.machines.filter(({ self }) => memberOf(this.#world.view, self));
  }

  /** How many more members may fail. */
  get spare(): number {
    const { view } = this.#world;
    for (const machine of this.#recovering) {
      const { replica } = machine;
      if (replica?.readiness.answersReads && replica.core.state.view === view.id) this.#recovering.delete(machine);
    }
    return view.f - this.members.filter((each) => this.down.has(each) || this.#recovering.has(each)).length;
  }

  /** A fault that counts towards f. */
  fail(machine: Machine): void {
    if (this.spare <= 0) return;
    const { random } = this.#world.scheduler;
    this.switchOff(machine);
    const lost = random.pick(["nothing", "its state", "its disk", "its disk"]);
    this.#note(`and loses ${lost}`);
    if (lost === "its disk") machine.disk.lose();
    if (lost === "its state") machine.disk.loseState();
    if (lost !== "nothing") this.#recovering.add(machine);
    if (lost !== "nothing" && random.chance(0.6)) this.switchOn(machine);
  }

  switchOff(machine: Machine): void {
    this.#note(`${machine.name} is switched off`);
    this.#crash(machine);
    this.down.add(machine);
  }

  giveUp(machine: Machine): void {
    this.switchOff(machine);
    this.#givenUp.add(machine);
  }

  switchOn(machine: Machine): void {
    if (this.#givenUp.has(machine) || !this.down.delete(machine)) return;
    this.#note(`${machine.name} is switched on`);
    machine.start();
  }

  restartEmpty(joiner: Machine): void {
    this.#note(`${joiner.name} restarts empty`);
    this.#crash(joiner);
    joiner.disk.lose();
    this.#recovering.add(joiner);
    joiner.start();
  }

  /** A fault that passes by itself. */
  disturb(machine: Machine, kind = this.#world.scheduler.random.pick(["lag", "crash", "stop", "damage"])): void {
    const { scheduler, network, machines } = this.#world;
    if (machine.state !== "up" || machine.retired) return;
    if (kind === "damage" && !(machine.replica && machine.storage?.journal.base.instance === 0)) return;
    const forUs = scheduler.between(0, scheduler.random.pick([0.1, 1, 3, 14]) * SECOND_US);
    this.#note(`${machine.name}: ${kind} for ${(forUs / SECOND_US).toFixed(1)} s`);
    if (kind === "lag") {
      for (const { number } of machines) network.clog(number, machine.number, scheduler.nowUs + forUs);
      return;
    }
    if (kind === "stop") machine.stop(0);
    else this.#crash(machine);
    if (kind === "damage") machine.disk.loseState();
    const start = (): void => {
      if (machine.state === "stopping") scheduler.after(SECOND_US / 10, start);
      else if (!this.down.has(machine)) machine.start();
    };
    scheduler.after(forUs, start);
  }

  #crash(machine: Machine): void {
    machine.crash({ keep: "none", linger: this.#world.scheduler.random.chance(0.5) });
  }
}
