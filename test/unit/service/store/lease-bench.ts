/** Leases on a store in memory, with a Map for the replicated state. */

import { bytesOf, type Digest, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import {
  decodeStoreResult,
  encodeStoreResult,
  type StoreCommandOf,
  type StoreResult,
  type StoreResultOf,
} from "../../../../protocol/store/store-commands.ts";
import type { ServiceState } from "../../../../server/service/contract.ts";
import { type Parts, rowOf } from "../../../../server/service/store/commands.ts";
import type { Scan, Store, StoreWrite, Version } from "../../../../server/service/store/contract.ts";
import { LeasedStore } from "../../../../server/service/store/leased-store.ts";
import { type LeaseAccess, type LeaseLimits, Leases } from "../../../../server/service/store/leases.ts";
import { WorkMeter } from "../../../../server/service/store/work.ts";
import { LEVEL_2 } from "../../../support/levels.ts";
import { ALICE, byteOrder } from "../fixtures.ts";

/** As in a cluster without parties. */
export const BY_RIGHTS: LeaseAccess = {
  checkNewLease: () => undefined,
  checkRevocation: () => undefined,
  outlivesLease: () => false,
  oversight: ({ allRights }) => (allRights ? () => true : null),
};

export type LeaseCommand = StoreCommandOf<
  "grantLease" | "keepLeases" | "revokeLease" | "revokeLeaseOf" | "lease" | "leases"
>;

/** An id of eight characters. */
export const id = (text: string): string => text.padEnd(8, ".");

export const idOf = (text: string): Uint8Array => bytesOf(id(text));

class MapState implements ServiceState {
  readonly entries = new Map<string, Uint8Array>();
  get(key: string): Uint8Array | undefined {
    return this.entries.get(key);
  }
  set(key: string, value: Uint8Array): void {
    if (this.entries.has(key)) throw new Error("an entry is overwritten");
    this.entries.set(key, new Uint8Array(value));
  }
  delete(key: string): void {
    if (!this.entries.delete(key)) throw new Error("an entry is deleted that is not there");
  }
}

/** Keeps only the newest version of each key, so that it is fast with many keys. */
export class NewestStore implements Store {
  readonly #versions = new Map<string, Version>();
  /** The number of keys deleted by each commit that deleted any. */
  readonly pieces: number[] = [];
  readonly compacted = 0;
  revision = 0;

  find(key: string): Version | null {
    return this.#versions.get(key) ?? null;
  }

  *scan({ from, to }: Scan): Generator<readonly [key: string, version: Version]> {
    for (const key of [...this.#versions.keys()].sort(byteOrder)) {
      const version = this.#versions.get(key);
      if (version && key >= from && (to === null || key < to)) yield [key, version];
    }
  }

  commit(writes: readonly StoreWrite[]): number {
    this.revision += 1;
    const { revision } = this;
    const numbers = { createRevision: revision, modRevision: revision, version: 1 };
    for (const { key, value, lease } of writes) {
      if (value) this.#versions.set(key, { ...numbers, lease, value: () => value });
      else if (!this.#versions.delete(key)) throw new Error(`${key} is deleted, and does not exist`);
    }
    const deleted = writes.filter(({ value }) => value === null).length;
    if (deleted > 0) this.pieces.push(deleted);
    return revision;
  }
}

export interface LeaseBenchOptions {
  readonly limits?: LeaseLimits;
  /** The store that the LeasedStore wraps. */
  readonly base?: Store;
}

export class LeaseBench {
  readonly state = new MapState();
  readonly base: Store;
  store: LeasedStore;
  leases: Leases;
  instance = 0;
  nowMs = 1_000_000;
  allRights = false;
  replyFull = false;
  readonly #limits: LeaseLimits | undefined;
  readonly #meter = new WorkMeter(() => LEVEL_2);

  constructor(options: LeaseBenchOptions = {}) {
    this.base = options.base ?? new NewestStore();
    this.#limits = options.limits;
    this.store = new LeasedStore(this.base);
    this.leases = new Leases(this.state, this.store, () => LEVEL_2, { limits: this.#limits, access: BY_RIGHTS });
  }

  /** Discards everything in memory and reloads it. */
  restart(): void {
    this.store = new LeasedStore(this.base);
    this.leases = new Leases(this.state, this.store, () => LEVEL_2, { limits: this.#limits, access: BY_RIGHTS });
    for (const name of this.names()) this.leases.load(name, Buffer.from(this.state.get(name) as Uint8Array));
    this.leases.loaded();
  }

  names(): string[] {
    return [...this.state.entries.keys()].sort(byteOrder);
  }

  /** The entries as comparable text. */
  entries(): string[] {
    return this.names().map((name) => JSON.stringify([name, latin1(this.state.get(name) as Uint8Array)]));
  }

  /** Executes a batch `passedMs` later. */
  batch(passedMs: number, work: () => void = () => {}): void {
    this.nowMs += passedMs;
    this.instance += 1;
    this.#meter.beginBatch();
    this.leases.beginBatch({ instance: this.instance, timestampMs: this.nowMs });
    work();
    this.leases.endBatch();
  }

  /** Batches without requests, one a second. */
  pass(seconds: number): void {
    for (let second = 0; second < seconds; second++) this.batch(1_000);
  }

  /** A command in the batch that is being executed. The result goes through its encoding. */
  run(command: LeaseCommand, client: Digest = ALICE): StoreResult {
    const { allRights, replyFull, nowMs: timestampMs } = this;
    const context = { instance: 1, timestampMs, client, allRights, replyFull };
    const parts = { leases: this.leases, meter: this.#meter, level: (): number => LEVEL_2 } as Parts;
    return decodeStoreResult(encodeStoreResult(rowOf(command).execute(parts, command, context) as StoreResult));
  }

  grant(name: string, seconds: number, client: Digest = ALICE): StoreResult {
    return this.run({ type: "grantLease", id: idOf(name), seconds }, client);
  }

  /** Renews leases. Returns the TTL of each, or 0 if it is gone. */
  keep(names: readonly string[], client: Digest = ALICE): readonly number[] {
    return this.result(this.run({ type: "keepLeases", ids: names.map(idOf) }, client), "leasesKept").seconds;
  }

  revoke(name: string, client: Digest = ALICE): StoreResult {
    return this.run({ type: "revokeLease", id: idOf(name) }, client);
  }

  show(name: string, options: Partial<StoreCommandOf<"lease">> = {}): StoreResultOf<"lease"> {
    return this.result(this.run({ type: "lease", id: idOf(name), keys: true, after: null, ...options }), "lease");
  }

  put(key: string, lease: string): void {
    this.store.commit([{ key, value: utf8("v"), lease: lease && id(lease) }]);
  }

  /** All keys that exist. */
  keys(): string[] {
    return [...this.base.scan({ from: "", to: null, reverse: false })].map(([key]) => key);
  }

  result<T extends StoreResult["type"]>(result: StoreResult, type: T): StoreResultOf<T> {
    if (result.type !== type) throw new Error(`got ${JSON.stringify(result)} instead of ${type}`);
    return result as StoreResultOf<T>;
  }
}
