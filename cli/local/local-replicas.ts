/**
 * The replicas of `kv dev`, each a child process. Users may change their condition, to see how the cluster copes:
 * - stopped: the process is killed.
 * - frozen: the process exists, but does nothing.
 * - cut off, lying: the process runs faulty-replica.ts instead of kv-server, on the same data.
 */
import { platform } from "node:os";
import { join } from "node:path";
import type { Changeable, Condition, LocalReplica } from "../../apps/console/index.ts";
import { type ReplicaExit, type ReplicaProcess, siblingProgram, startReplica } from "./replica-process.ts";

export interface LocalReplicasEvents {
  onReady(replica: number, process: ReplicaProcess, readyLine: string): void;
  /** A replica exited on its own. `retired`: it is no longer a member. */
  onEnded(replica: number, exit: ReplicaExit, end: { readonly retired: boolean; readonly log: string }): void;
}

interface ReplicaSlot {
  readonly home: string;
  process: ReplicaProcess | null;
  /** The process exited on its own. */
  ended: boolean;
  condition: Condition;
  /** The tail of the queue of changes, which run one at a time. */
  change: Promise<unknown>;
  changes: number;
}

export class LocalReplicas implements Changeable {
  readonly #slots = new Map<number, ReplicaSlot>();
  readonly #events: LocalReplicasEvents;
  #stopping = false;
  readonly #allEnded = Promise.withResolvers<void>();
  /** Resolves when every replica has exited on its own. */
  readonly allEnded = this.#allEnded.promise;

  constructor(ids: readonly number[], directory: string, events: LocalReplicasEvents) {
    this.#events = events;
    for (const id of ids) {
      const home = join(directory, `replica-${id}`);
      this.#slots.set(id, {
        home,
        process: null,
        ended: false,
        condition: "stopped",
        change: Promise.resolve(),
        changes: 0,
      });
    }
  }

  /** Returns for each replica whether it became ready. */
  startAll(): Promise<boolean[]> {
    return Promise.all([...this.#slots].map(([id, slot]) => this.#start(id, slot, "running")));
  }

  get replicas(): readonly LocalReplica[] {
    return [...this.#slots].map(([replica, { condition, changes }]) => ({
      replica,
      condition,
      changing: changes > 0,
    }));
  }

  get running(): number {
    return [...this.#slots.values()].filter(({ process }) => process !== null).length;
  }

  async change(replica: number, condition: Condition): Promise<void> {
    const slot = this.#slots.get(replica);
    if (!slot) throw new Error(`kv dev does not run replica ${replica}`);
    slot.changes++;
    const changed = slot.change.then(() => this.#change(replica, slot, condition));
    slot.change = changed.catch(() => {});
    try {
      await changed;
    } finally {
      slot.changes--;
    }
  }

  async #change(id: number, slot: ReplicaSlot, condition: Condition): Promise<void> {
    if (this.#stopping || slot.condition === condition) return;
    if (condition === "frozen" && platform() === "win32") throw new Error("Windows cannot freeze a process");
    const { process } = slot;
    if (slot.condition === "frozen") process?.kill("SIGCONT");
    if (process && condition === "frozen") {
      process.kill("SIGSTOP");
      slot.condition = "frozen";
      return;
    }
    if (process && slot.condition === "frozen" && condition === "running") {
      slot.condition = "running";
      return;
    }
    // Clear the process first, so that its exit does not count as a crash.
    slot.process = null;
    slot.condition = "stopped";
    if (condition === "stopped") process?.kill("SIGKILL");
    await (condition === "stopped" ? process?.exited : process?.stop());
    if (condition === "stopped" || this.#stopping) return;
    if (!(await this.#start(id, slot, condition === "frozen" ? "running" : condition))) {
      throw new Error(`replica ${id} did not start; see ${join(slot.home, "server.log")}`);
    }
    if (condition === "frozen") await this.#change(id, slot, condition);
  }

  async #start(
    id: number,
    slot: ReplicaSlot,
    condition: "running" | "cut off" | "lying" | "stopped",
  ): Promise<boolean> {
    const log = join(slot.home, "server.log");
    const faulty =
      condition === "running" ? {} : { program: siblingProgram("./faulty-replica"), args: ["--way", condition] };
    const replicasHere = this.#slots.size;
    const process = startReplica({ config: join(slot.home, "node.yaml"), log, replicasHere, ...faulty });
    slot.process = process;
    slot.ended = false;
    slot.condition = condition;
    void process.exited.then(async (exit) => {
      const retired = await process.retired;
      if (slot.process !== process) return;
      slot.process = null;
      slot.ended = true;
      slot.condition = "stopped";
      if (!this.#stopping) this.#events.onEnded(id, exit, { retired, log });
      if (this.#slots.values().every(({ ended }) => ended)) this.#allEnded.resolve();
    });
    const outcome = await process.ready;
    if (typeof outcome !== "string") return false;
    if (!this.#stopping) this.#events.onReady(id, process, outcome);
    return true;
  }

  async stopAll(): Promise<void> {
    this.#stopping = true;
    await Promise.all(
      [...this.#slots.values()].map(async (slot) => {
        if (slot.condition === "frozen") slot.process?.kill("SIGCONT");
        await slot.process?.stop();
        await slot.change;
        await slot.process?.stop();
      }),
    );
  }
}
