/** A replica that flushes at different times, and restarts in three ways. */
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { Batch } from "../../../../protocol/ordering/batch.ts";
import { Executor } from "../../../../server/service/executor.ts";
import type { OrderedReply } from "../../../../server/service/screening.ts";
import { ALICE, CLUSTER, GENESIS, kv, type StoredMap } from "../fixtures.ts";
import type { Shared } from "./fixture.ts";

export class Follower {
  readonly starts = { "saved index": 0, entries: 0, transfer: 0 };
  executor: Executor;
  entries: StoredMap;
  #index = new Map<string, Uint8Array>();
  #checkpoint: { entries: StoredMap; applied: Executor["applied"] };
  #log: Batch[] = [];

  constructor({ store, executor }: Shared) {
    this.entries = new Map(store);
    this.executor = executor;
    this.#checkpoint = { entries: new Map(store), applied: executor.applied };
    this.#load(executor.applied);
  }

  execute(batch: Batch): OrderedReply[] {
    this.#log.push(batch);
    return this.executor.execute(batch, GENESIS).replies;
  }

  write(): void {
    const group = this.executor.takeGroup();
    store(this.entries, group?.changes ?? []);
    if (group) this.executor.groupDurable();
    const update = this.executor.savedIndex?.update({ ...this.executor.applied, mayGrow: true, changesMin: 4 });
    store(this.#index, update?.parts ?? []);
    store(this.#index, update?.commit() ?? []);
  }

  restart(withIndex: boolean): void {
    this.write();
    if (!withIndex) this.#index.clear();
    this.starts[this.#index.size > 0 ? "saved index" : "entries"]++;
    this.#load(this.executor.applied);
  }

  /** Loads the last checkpoint, executes the log since then in one group, and takes the next checkpoint. */
  transfer(): void {
    this.starts.transfer++;
    this.entries = this.#checkpoint.entries;
    this.#index.clear();
    this.#load(this.#checkpoint.applied);
    for (const batch of this.#log.splice(0)) this.executor.execute(batch, GENESIS);
    this.write();
    this.#checkpoint = { entries: new Map(this.entries), applied: this.executor.applied };
  }

  #load(applied: Executor["applied"]): void {
    const founding = { cluster: CLUSTER, clients: new Set([ALICE]), view: this.executor.view, maxClients: 100 };
    this.executor = new Executor({ crypto: nodeCrypto, ...founding, stored: this.entries, applied, service: kv });
    const index = this.#index.size > 0 ? this.executor.savedIndex : null;
    for (const name of [...this.#index.keys()].sort()) index?.restore(name, this.#index.get(name) as Uint8Array);
    const { from, to } = index?.restored(applied.instance) ?? { from: "", to: "" };
    for (const name of [...this.entries.keys()].sort()) {
      if (name < from || name >= to) this.executor.loader.load(name, Buffer.from(this.entries.get(name) as Uint8Array));
    }
  }
}

function store(map: StoredMap, changes: Iterable<readonly [string, Uint8Array | null]>): void {
  for (const [name, value] of changes) {
    if (value) map.set(name, new Uint8Array(value));
    else map.delete(name);
  }
}
