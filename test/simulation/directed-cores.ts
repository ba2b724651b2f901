/**
 * Cores that recover their votes, moved by a test: it chooses the links, and which messages, writes and executions must
 * wait.
 */
import type { Message } from "../../protocol/ordering/messages.ts";
import type { Mode } from "../../protocol/ordering/view.ts";
import type { CoreRecord } from "../../server/consensus/state/contract.ts";
import type { Core } from "../../server/replica/core.ts";
import { CoreCluster, type SimulatedReplica } from "./core-cluster.ts";

const STEP_US = 10_000;

export class DirectedCores {
  readonly cluster: CoreCluster;
  readonly sent: { readonly from: number; readonly message: Message }[] = [];
  /** A journal write stays unfinished while this holds, and so do all later ones. */
  holdsWrite: (id: number, records: readonly CoreRecord[]) => boolean = () => false;
  holdsExecution: (id: number) => boolean = () => false;
  drops: (from: number, to: number, message: Message) => boolean = () => false;
  #groups: readonly (readonly number[])[];

  constructor(n: number, mode: Mode) {
    this.cluster = new CoreCluster({
      n,
      mode,
      seed: 1,
      recoversVotes: true,
      tap: (from, effect) => {
        if (effect.type === "broadcast" || effect.type === "send") this.sent.push({ from, message: effect.message });
      },
    });
    this.#groups = [this.cluster.replicas.map(({ id }) => id)];
  }

  replica(id: number): SimulatedReplica {
    return this.cluster.replicas[id] as SimulatedReplica;
  }

  core(id: number): Core {
    return this.replica(id).core;
  }

  /** From now on, two replicas have a link only if they share a group. */
  connect(...groups: (readonly number[])[]): void {
    this.#groups = groups;
    for (const { id: a, up } of this.cluster.replicas) {
      for (let b = 0; b < a; b++) {
        const share = groups.some((group) => group.includes(a) && group.includes(b));
        if (share && up && this.replica(b).up) this.cluster.reconnect(a, b);
        else this.cluster.cut(a, b);
      }
    }
  }

  restart(id: number): void {
    this.cluster.restart(id);
    this.connect(...this.#groups);
  }

  /** Unfinished journal writes are lost. */
  crash(id: number): void {
    this.cluster.crash(id, 0);
  }

  loseDisk(id: number): void {
    this.crash(id);
    this.cluster.replaceDisk(id, null);
  }

  /** As on SIGTERM. */
  stop(id: number): void {
    this.cluster.input(this.replica(id), { type: "draining" });
    this.cluster.stopCleanly(id);
  }

  /** Each of these members finds the leader's port closed. */
  suspectLeader(...ids: number[]): void {
    for (const id of ids) {
      const peer = this.core(id).leader;
      for (const type of ["disconnected", "refused"] as const) this.cluster.input(this.replica(id), { type, peer });
    }
  }

  /** Runs for this long, or until `done`, which is checked after every event. Returns whether `done` ended it. */
  run(ms: number, done: () => boolean = () => false): boolean {
    for (let us = 0; ; us += STEP_US) {
      do if (done()) return true;
      while (this.#completeWork() || this.#deliver());
      if (us >= ms * 1_000) return false;
      this.cluster.tick(STEP_US);
    }
  }

  #completeWork(): boolean {
    for (const replica of this.cluster.replicas) {
      const { id, up, verifying, journaling, toExecute, durableUpTo } = replica;
      if (!up) continue;
      if (verifying.length > 0) this.cluster.verifyOne(replica);
      else if (journaling[0] && !this.holdsWrite(id, journaling[0].records)) this.cluster.journalOne(replica);
      else if (toExecute[0] && toExecute[0].instance <= durableUpTo && !this.holdsExecution(id))
        this.cluster.executeOne(replica);
      else continue;
      return true;
    }
    return false;
  }

  #deliver(): boolean {
    for (const [name, queue] of this.cluster.links) {
      if (!queue[0]) continue;
      const [from, to] = name.split(">").map(Number) as [number, number];
      if (this.drops(from, to, queue[0])) queue.shift();
      else this.cluster.deliverOne(name);
      return true;
    }
    return false;
  }
}
