/**
 * Disk faults, within a budget (the atlas): at any time at most f replicas lie or are *recovering*, which means that
 * they may have forgotten their votes; and at most f lack a sound state. A replica that has recovered stops counting,
 * so losses move from one replica to the next (protocol section 4, "Lost journal", and section 6).
 *
 * A rolled-back disk is recovering like a lost one. The replica learns of the rollback only if others heard its newer
 * votes; until then, what it says is not checked. Crash mode does not tolerate a rollback that goes unnoticed, so there
 * the disk is then lost altogether.
 */
import { Violation } from "./contract.ts";
import type { DiskCopy } from "./disk.ts";
import type { Machine } from "./machine.ts";
import type { World } from "./world.ts";

/** When a replica that lost something has recovered. */
interface Mark {
  /** It has executed this instance. */
  readonly instance: number;
  /** It is in this view and regency, or above, which covers its STOPs; counts while nothing made it ask. */
  readonly view: number;
  readonly regency: number;
}

export type DiskFault = "state-damage" | "lost-state" | "journal-damage" | "lost-disk" | "rollback";

export class DiskFaults {
  readonly #world: World;
  readonly #crash: (machine: Machine) => void;
  readonly #recovering = new Map<Machine, Mark>();
  /** Until it has executed this instance. */
  readonly #stateless = new Map<Machine, number>();
  readonly #harmed = new Set<Machine>();
  readonly #copies = new Map<Machine, DiskCopy>();
  /** Replicas whose journal was damaged unnoticed: they go on until they read there, perhaps through several starts. */
  readonly #latent = new Set<Machine>();
  /** The highest regency that each replica has requested, by replica and view. */
  readonly #requested = new Map<string, number>();

  constructor(world: World, crash: (machine: Machine) => void) {
    this.#world = world;
    this.#crash = crash;
    world.effectWatchers.push(({ self }, effect) => {
      for (const record of effect.type === "journal" ? effect.records : []) {
        if (record.type !== "wanted") continue;
        const name = `${self} ${record.view}`;
        this.#requested.set(name, Math.max(this.#requested.get(name) ?? 0, record.regency));
      }
    });
  }

  /**
   * Notes who has recovered. Crashes alone must damage no store: a repair would hide a missing sync. Nor may they lose
   * a view link.
   */
  check(): void {
    for (const machine of this.#world.machines) {
      if (!machine.trusted || this.#harmed.has(machine)) continue;
      if (machine.awaitedLinks)
        this.#world.scheduler.fail(new Violation("views", `${machine.name} has left a view without its link`));
      const [aside] = machine.disk.aside;
      if (aside)
        this.#world.scheduler.fail(
          new Violation("storage", `${machine.name} has set a store aside (${aside}) that nobody damaged`),
        );
    }
    for (const [machine, mark] of [...this.#recovering]) if (this.#recovered(machine, mark)) this.#forgive(machine);
  }

  /** Replicas that may have said what they do not know any more. */
  get recovering(): ReadonlySet<Machine> {
    this.check();
    return new Set(this.#recovering.keys());
  }

  /**
   * Damages a disk within the atlas, that of `only` if given.
   * @returns the victim, which has to be started again when it is down; null: none fits
   */
  inject(kind: DiskFault, only?: Machine): Machine | null {
    const victim = this.#inject(kind, only);
    if (victim) this.#harmed.add(victim);
    return victim;
  }

  #inject(kind: DiskFault, only?: Machine): Machine | null {
    if (kind === "state-damage" || kind === "lost-state") return this.#damageState(kind);
    const candidates = this.#mayForget().filter((machine) => (only ?? machine) === machine);
    if (candidates.length === 0) return null;
    const machine = this.#world.scheduler.random.pick(candidates);
    if (kind === "rollback") return this.#rollBack(machine);
    return kind === "lost-disk" ? this.#lose(machine) : this.#damageJournal(machine);
  }

  // ---- the atlas

  get #trusted(): Machine[] {
    return this.#world.machines.filter((machine) => machine.trusted && machine.state !== "stopping");
  }

  /** Replicas that may lose their disk: those that are recovering anyway, or any while the budget allows. */
  #mayForget(): Machine[] {
    const { recovering } = this;
    const { machines, options } = this.#world;
    const liars = new Set(machines.filter((machine) => !machine.trusted).map((machine) => machine.self));
    // In crash mode every answer is believed, also that of a replica which has not noticed its rollback yet.
    const misleads = options.mode === "cft" && [...recovering].some(({ forgetful, aware }) => forgetful && !aware);
    const room = misleads ? 0 : options.f - liars.size - recovering.size;
    const stateless = this.#withoutState();
    return this.#trusted.filter((machine) => {
      const mayForget = room > 0 || recovering.has(machine);
      return mayForget && (stateless.size < options.f || stateless.has(machine));
    });
  }

  #withoutState(): ReadonlySet<Machine> {
    for (const [machine, instance] of [...this.#stateless]) {
      const { replica } = machine;
      if (replica && machine.disk.sound && replica.executedInstance >= instance) this.#stateless.delete(machine);
    }
    return new Set([...this.#stateless.keys(), ...this.recovering]);
  }

  /** Judged with the simulator's knowledge: no vote that the replica may have forgotten can still matter. */
  #recovered(machine: Machine, { instance, view, regency }: Mark): boolean {
    const { replica, disk, forgetful } = machine;
    if (!replica || machine.state !== "up" || !disk.sound || replica.executedInstance < instance) return false;
    const { state } = replica.core;
    if (state.forgotten || !state.heard) return false;
    const above = state.view > view || (state.view === view && state.regency >= regency);
    return !forgetful || (replica.executedInstance > instance && above);
  }

  #forgive(machine: Machine): void {
    this.#recovering.delete(machine);
    this.#latent.delete(machine);
    this.#world.trace.count("recovered from a loss");
    if (!machine.forgetful) return;
    machine.forgetful = false;
    this.#world.trace.count("rolled back unnoticed");
    this.#world.tell((observer) => observer.unnoticed?.({ replica: machine.self }));
  }

  #forgets(machine: Machine): void {
    const { decided, view, regencies } = this.#world;
    // Whoever voted in an instance had decided the one before.
    this.#recovering.set(machine, {
      instance: decided + 1,
      view: view.id,
      regency: Math.max(regencies.get(view.id) ?? 0, this.#requested.get(`${machine.self} ${view.id}`) ?? 0),
    });
    this.#world.tell((observer) => observer.lost?.({ replica: machine.self }));
  }

  /** A replica is about to say what its disk holds. */
  started(machine: Machine): void {
    if (this.#latent.has(machine)) this.#world.tell((observer) => observer.lost?.({ replica: machine.self }));
  }

  /** What the replica had forgotten does not matter any more; nor does a rollback of its disk, if it knew of that. */
  remembered(machine: Machine): void {
    if (machine.aware) machine.forgetful = false;
  }

  /**
   * Call after each step of a core, before its effects. True if the machine has lost its disk for this, and is down.
   */
  missedRollback(machine: Machine): boolean {
    const { forgetful, aware, replica } = machine;
    if (!forgetful || aware || this.#world.options.mode !== "cft" || !this.#copies.has(machine)) return false;
    if (!replica?.core.state.heard) return false;
    this.#world.trace.count("rolled back unnoticed, and lost");
    this.#lose(machine);
    return true;
  }

  #rolledBack(machine: Machine): void {
    machine.forgetful = true;
    machine.aware = false;
  }

  /**
   * Whether the replicas that still need a state find enough donors when these are dead. The log is no substitute,
   * because everybody may have dropped its older part.
   */
  canSpare(dead: ReadonlySet<Machine>): boolean {
    const stateless = this.#withoutState();
    const lost = [...this.#stateless].filter(([machine]) => !dead.has(machine)).map(([, instance]) => instance);
    if (lost.length === 0) return true;
    const needed = Math.max(...lost);
    const having = this.#trusted.filter((machine) => {
      const executed = machine.replica?.executedInstance ?? 0;
      return !dead.has(machine) && !stateless.has(machine) && executed >= needed;
    });
    const { mode, f } = this.#world.options;
    return having.length >= (mode === "cft" ? 1 : f + 1);
  }

  // ---- what happens

  #lose(machine: Machine): Machine {
    this.#crash(machine);
    machine.disk.lose();
    machine.forgetful = false;
    this.#forgets(machine);
    return machine;
  }

  /** Half of the time the disk of a running replica: it finds out by reading, or by its scrub. */
  #damageJournal(machine: Machine): Machine | null {
    const { random } = this.#world.scheduler;
    const { disk } = machine;
    const records = disk.records("journal");
    if (records === 0 || machine.state === "starting") return null;
    const drop = random.chance(0.3);
    if (drop || random.chance(0.5)) this.#crash(machine);
    if (machine.state !== "down") this.#latent.add(machine);
    // With the crash the only writes may have gone; that alone forgets nothing.
    const left = disk.records("journal");
    if (left === 0) return machine;
    const damaged = { store: "journal", record: random.below(left) } as const;
    // The newest record alone leaves no trace: that is a disk rolled back by one write, which is no crash fault.
    const gone = drop && !(this.#world.options.mode === "cft" && disk.isNewest(damaged));
    if (gone) {
      disk.dropRecord(damaged);
      this.#rolledBack(machine);
    } else disk.flipByte({ ...damaged, byte: random.below(1_000), mask: 1 << random.below(8) });
    this.#forgets(machine);
    return machine;
  }

  #damageState(kind: "state-damage" | "lost-state"): Machine | null {
    const stateless = this.#withoutState();
    const { machines, options, scheduler, decided } = this.#world;
    const { random } = scheduler;
    // Liars count too: a replica that lags beyond all logs needs two correct ones with a state.
    const liars = new Set(machines.filter((machine) => !machine.trusted).map(({ self }) => self)).size;
    const candidates = this.#trusted.filter((machine) => {
      const fits = stateless.size + liars < options.f || stateless.has(machine);
      return fits && machine.state !== "starting" && machine.disk.records("state") > 0;
    });
    if (candidates.length === 0) return null;
    const machine = random.pick(candidates);
    if (kind === "lost-state") {
      this.#crash(machine);
      machine.disk.loseState();
      this.#stateless.set(machine, decided);
      return machine;
    }
    if (random.chance(0.5)) this.#crash(machine);
    // With the crash the only writes may have gone.
    const records = machine.disk.records("state");
    if (records === 0) return machine;
    const record = random.below(records);
    machine.disk.flipByte({ store: "state", record, byte: random.below(1_000), mask: 1 << random.below(8) });
    this.#stateless.set(machine, decided);
    return machine;
  }

  /** Takes a copy, or puts back one that was taken earlier. */
  #rollBack(machine: Machine): Machine | null {
    const copy = this.#copies.get(machine);
    const { random } = this.#world.scheduler;
    if (!copy || random.chance(0.3)) {
      if (machine.disk.sound) this.#copies.set(machine, machine.disk.copy());
      return null;
    }
    const others = [...this.#recovering.keys()].filter((other) => other !== machine);
    if (this.#world.options.mode === "cft" && others.length > 0) return null;
    this.#crash(machine);
    machine.disk.restore(copy);
    this.#rolledBack(machine);
    this.#forgets(machine);
    return machine;
  }
}
