/**
 * Runs a seeded sequence of Lock, Campaign, timeouts, cancellations, retries and reads against a server of etcd's API.
 * A program holds the lock from when a call succeeds or a read shows its key as the oldest, until it revokes its lease.
 */
import { type Random, seeded } from "../simulation/random.ts";

export const METHODS = {
  grant: "etcdserverpb.Lease/LeaseGrant",
  revoke: "etcdserverpb.Lease/LeaseRevoke",
  txn: "etcdserverpb.KV/Txn",
  lock: "v3lockpb.Lock/Lock",
  campaign: "v3electionpb.Election/Campaign",
} as const;

/** Takes and returns etcd's JSON, and rejects for an error. */
export type LockServer = (method: string, request: object, signal: AbortSignal) => Promise<unknown>;

export interface LockSystem {
  readonly servers: readonly LockServer[];
  /** Leaves the first server, at least, without a quorum. */
  stall(): unknown;
  resume(): unknown;
  pass(ms: number): Promise<unknown>;
}

interface Program {
  readonly lease: number;
  readonly calls: AbortController[];
  holds: boolean;
}

interface TxnAnswer {
  readonly responses: readonly { readonly response_range?: { readonly kvs?: readonly { readonly key: string }[] } }[];
}

const PROGRAMS = 3;
/** Longer than the timeouts of both servers. */
const OUTAGE_MS = 11_000;
const NEVER = new AbortController().signal;
const base64 = (text: string): string => Buffer.from(text).toString("base64");

class Sequence {
  readonly violations: string[] = [];
  acquired = 0;
  readonly #system: LockSystem;
  readonly #random: Random;
  readonly #name: string;
  readonly #leases: number[];
  readonly #programs: Program[] = [];
  readonly #unrevoked = new Set<number>();
  readonly #story: string[] = [];
  #isStalled = false;

  constructor(system: LockSystem, { seed, steps }: { seed: number; steps: number }) {
    this.#system = system;
    this.#random = seeded(seed);
    this.#name = `lock-${seed}`;
    this.#leases = Array.from({ length: PROGRAMS + Math.ceil(steps / 3) }, (_, at) => 1_000 * seed + at);
  }

  async run(steps: number): Promise<void> {
    const system = this.#system;
    const granted = Promise.all(
      this.#leases.map((ID) => system.servers[0]?.(METHODS.grant, { ID, TTL: 3_600 }, NEVER)),
    );
    await Promise.all([granted, system.pass(500)]);
    while (this.#programs.length < PROGRAMS) this.#programs.push(this.#newProgram());
    for (let left = steps; left > 0; left--) {
      await this.#step();
      await system.pass(this.#random.pick([0, 0, 1, 5, 50]));
    }
    system.resume();
    await system.pass(3_000);
    for (const program of this.#programs) this.#read(program, { adopts: false });
    await system.pass(1_000);
    for (const { calls } of this.#programs) for (const call of calls) call.abort();
  }

  #newProgram(): Program {
    return { lease: this.#leases.pop() as number, calls: [], holds: false };
  }

  async #step(): Promise<void> {
    const random = this.#random;
    const program = random.pick(this.#programs);
    const action = random.pick([
      "lock",
      "lock",
      "campaign",
      "cancel",
      "cancel",
      "read",
      "adopt",
      "release",
      "outage",
    ] as const);
    this.#story.push(`${action} ${program.lease}`);
    if (action === "lock" || action === "campaign") {
      const call = new AbortController();
      program.calls.push(call);
      const request = {
        name: base64(this.#name),
        lease: program.lease,
        ...(action === "campaign" && { value: base64("v") }),
      };
      this.#send(METHODS[action], request, call.signal).then(() => this.#acquire(program), ignore);
    } else if (action === "cancel") for (const call of program.calls.splice(0, 1 + random.below(3))) call.abort();
    else if (action === "release") this.#release(program);
    else if (action === "outage") await this.#changeOutage();
    else this.#read(program, { adopts: action === "adopt" });
  }

  async #changeOutage(): Promise<void> {
    if (this.#isStalled && this.#random.chance(0.3)) await this.#system.pass(OUTAGE_MS);
    this.#isStalled = !this.#isStalled && this.#random.chance(0.5);
    if (this.#isStalled) this.#system.stall();
    else this.#system.resume();
  }

  #send(method: string, request: object, signal = NEVER): Promise<unknown> {
    return this.#random.pick(this.#system.servers)(method, request, signal);
  }

  #keyOf({ lease }: Program): string {
    return base64(`${this.#name}/${lease.toString(16)}`);
  }

  /** With `adopts`, it first creates its key unless that exists, as the mutex of etcd's library does. */
  #read(program: Program, { adopts }: { adopts: boolean }): void {
    const key = this.#keyOf(program);
    const queue = { key: base64(`${this.#name}/`), range_end: base64(`${this.#name}0`) };
    const oldest = { request_range: { ...queue, sort_target: "CREATE", sort_order: "ASCEND", limit: 1 } };
    const success = adopts ? [{ request_put: { key, lease: program.lease } }, oldest] : [oldest];
    const holder = this.#programs.find(({ holds }) => holds);
    const request = { compare: [{ key, target: "CREATE", create_revision: 0 }], success, failure: [oldest] };
    this.#send(METHODS.txn, request).then((answer) => {
      const first = (answer as TxnAnswer).responses.at(-1)?.response_range?.kvs?.[0]?.key;
      if (holder?.holds && first !== this.#keyOf(holder)) this.#report(`the key of holder ${holder.lease} was removed`);
      if (first === key) this.#acquire(program);
    }, ignore);
  }

  #acquire(program: Program): void {
    if (program.holds || !this.#programs.includes(program)) return;
    const other = this.#programs.find(({ holds }) => holds);
    if (other) this.#report(`${other.lease} and ${program.lease} hold the lock`);
    program.holds = true;
    this.acquired++;
  }

  /** A new lease keeps a late revocation from ending a later tenure. */
  #release(program: Program): void {
    if (this.#leases.length > 0) {
      program.holds = false;
      for (const call of program.calls) call.abort();
      this.#programs[this.#programs.indexOf(program)] = this.#newProgram();
      this.#unrevoked.add(program.lease);
    }
    for (const ID of this.#unrevoked) this.#send(METHODS.revoke, { ID }).then(() => this.#unrevoked.delete(ID), ignore);
  }

  #report(violation: string): void {
    this.violations.push(`${violation}, after: ${this.#story.slice(-12).join(", ")}`);
  }
}

function ignore(): void {}

export async function findTwoHolders(system: LockSystem, options: { seed: number; steps: number }) {
  const sequence = new Sequence(system, options);
  await sequence.run(options.steps);
  return { violations: sequence.violations, acquired: sequence.acquired };
}
