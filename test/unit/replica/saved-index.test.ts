// Tier: slow-unit
/**
 * Restarts from a saved index on a simulated disk, compared with a replica that never stops (docs/internals/store.md,
 * "The saved index").
 */
import { describe, expect, it } from "vitest";
import { bytesOf, hex } from "../../../protocol/base/bytes.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { STORE_WRITER } from "../../../protocol/store/stamp.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../protocol/store/store-commands.ts";
import { Trees } from "../../../server/proofs/trees.ts";
import { IndexWriter } from "../../../server/replica/index-writer.ts";
import { type IndexUse, loadExecutor, loadWithSavedIndex } from "../../../server/replica/load.ts";
import type { ServiceFactory } from "../../../server/service/contract.ts";
import type { Executor } from "../../../server/service/executor.ts";
import { KvService, kvService } from "../../../server/service/kv-service.ts";
import type { ChangeListener, IndexChange, ServiceIndex } from "../../../server/service/store/contract.ts";
import { changeName } from "../../../server/service/store/entries.ts";
import type { Storage } from "../../../storage/base/contract.ts";
import { SimulatedDisk } from "../../simulation/disk.ts";
import { seeded } from "../../simulation/random.ts";
import { searched } from "../../support/soak.ts";
import { settle } from "../archive/fixture.ts";
import { rangeOf, storedHead } from "../proofs/stored-root.ts";
import { cluster } from "../requests/intake-requests.ts";
import { Bench, dump, request } from "../service/fixtures.ts";
import { deleteRange, getAt, put, rangeAt, remove, set, txn } from "../service/store/fixture.ts";
import { EVERY_KEY, shown } from "../service/store/store-bench.ts";

const NOW = 1_800_000_000_000;
const MINUTE_MS = 60_000;
const DIGEST = "d".repeat(32);
const CHANGES_MIN = 4;
const LEASE = bytesOf("lease--1");

class World {
  readonly disk = new SimulatedDisk();
  readonly steady: Bench;
  readonly space = { shortage: 0, diskFull: false };
  /** The sizes of the parts that were written. */
  readonly written: number[] = [];
  /** The number of index writes that still succeed. Later ones are lost, as in a crash. */
  writesLeft = Number.POSITIVE_INFINITY;
  storage!: Storage;
  executor!: Executor;
  trees!: Trees;
  nowMs = NOW;
  #writer!: IndexWriter;
  #slice: (() => void) | null = null;

  private constructor(entries: Map<string, Uint8Array>) {
    this.steady = new Bench({ cluster: cluster.id, store: entries });
    this.steady.batch([], NOW - 1);
  }

  /** The `older` commands were executed at level 0, so their keys are in entries of their own. */
  static async at(level = 6, older: readonly StoreCommand[] = []): Promise<World> {
    const entries = new Map<string, Uint8Array>([["mlevel", Uint8Array.of(0, 0, 0, level)]]);
    const service = new KvService({
      get: (key) => entries.get(`k${key}`),
      set: (key, value) => entries.set(`k${key}`, Uint8Array.from(value)),
      delete: (key) => entries.delete(`k${key}`),
    });
    const context = { instance: 0, timestampMs: 0, client: STORE_WRITER, replyFull: false };
    for (const command of older) service.execute(encodeStoreCommand(command), context);
    const world = new World(entries);
    const founding = { cluster: cluster.id, replica: 0, genesis: cluster.genesis };
    world.storage = await world.disk.open({ founding });
    world.steady.write();
    await world.storage.state.write({ changes: world.steady.store, applied: world.steady.executor.applied });
    await world.start();
    return world;
  }

  get options(): Parameters<typeof loadExecutor>[0] {
    return { crypto: nodeCrypto, cluster: { ...cluster, clients: "open" }, storage: this.storage, service: kvService };
  }

  async start(): Promise<IndexUse> {
    this.trees = new Trees(nodeCrypto, ["k"]);
    const { executor, savedIndex } = await loadWithSavedIndex({ ...this.options, listener: this.trees });
    this.executor = executor;
    this.writesLeft = Number.POSITIVE_INFINITY;
    let nowUs = 0;
    const at = (_: number, run: () => void): (() => void) => {
      this.#slice = run;
      return () => undefined;
    };
    // A slice of the trees has one unit of work.
    this.trees.start({
      executor,
      settledFrom: 0,
      clock: { nowUs: () => ++nowUs * 5_000, at },
      guard: (work) => work(),
    });
    this.#writer = this.#newWriter();
    return savedIndex;
  }

  #newWriter(): IndexWriter {
    const { executor, space } = this;
    const { state } = this.storage;
    const index = executor.savedIndex;
    const update: ServiceIndex["update"] = (at) => index?.update({ ...at, changesMin: CHANGES_MIN }) ?? null;
    const writeIndex = async (changes: readonly IndexChange[]): Promise<void> => {
      if (this.writesLeft-- <= 0) return;
      for (const [, part] of changes) if (part) this.written.push(part.length);
      await state.writeIndex(changes);
    };
    const parts = {
      executor: {
        savedIndex: { update },
        get applied() {
          return executor.applied;
        },
      },
      storage: {
        state: {
          writeIndex,
          get applied() {
            return state.applied;
          },
        },
      },
      clock: { nowUs: () => 0, defer: queueMicrotask, at: () => () => undefined },
    };
    const failed = (error: unknown): never => {
      throw error;
    };
    return new IndexWriter(parts, {
      shutdown: { halted: false },
      space,
      schedule: () => this.#writer.advance(),
      failed,
    });
  }

  /** Both replicas must give the same answer. */
  execute(commands: readonly StoreCommand[], elapsedMs = 1): void {
    const instance = this.executor.applied.instance + 1;
    this.nowMs += elapsedMs;
    const fields = { cluster: cluster.id, session: NOW * 1000, sequence: instance, ackedBelow: instance };
    const requests = commands.length > 0 ? [request({ ...fields, commands: commands.map(encodeStoreCommand) })] : [];
    const batch = { instance, timestampMs: this.nowMs, requests };
    this.trees.beforeBatch(this.nowMs);
    const [expected, got] = [this.steady.executor, this.executor].map((executor) =>
      executor.execute(batch, DIGEST).replies.map(({ status, result }) => `${status} ${result && hex(result)}`),
    );
    expect(got).toEqual(expected);
  }

  async write(): Promise<void> {
    const group = this.executor.takeGroup();
    if (!group) return;
    await this.storage.state.write(group);
    this.executor.groupDurable();
  }

  async save(): Promise<void> {
    this.#writer.advance();
    await settle();
  }

  async batch(commands: readonly StoreCommand[], elapsedMs = 1): Promise<void> {
    this.execute(commands, elapsedMs);
    await this.write();
    await this.save();
  }

  slices(most = Number.POSITIVE_INFINITY): void {
    for (let count = 0; this.#slice && count < most; count++) {
      const run = this.#slice;
      this.#slice = null;
      run();
    }
  }

  async parts(): Promise<string[]> {
    const names: string[] = [];
    for await (const [name] of this.storage.state.indexParts()) names.push(name);
    return names;
  }

  /** Changes the entries behind the executor's back, as damage does. */
  async damage(name: string, value: Uint8Array | null): Promise<void> {
    this.execute([]);
    const group = this.executor.takeGroup();
    if (group) await this.storage.state.write({ ...group, changes: new Map([...group.changes, [name, value]]) });
  }

  expectSame(): void {
    expect(contentOf(this.executor)).toEqual(contentOf(this.steady.executor));
  }
}

function contentOf({ history, space, wakeMs, revision }: Executor): object {
  const compacted = history?.compacted ?? 0;
  const scans = [compacted, (compacted + revision) >>> 1, revision].map((at) =>
    [...(history?.scanAll(EVERY_KEY, at) ?? [])].map(([key, version]) => `${key} ${shown(version)}`),
  );
  const changes = [...(history?.changes(compacted) ?? [])].map(
    (one) => `${one.revision} ${one.key} ${shown(one.version)}`,
  );
  return { compacted, revision, scans, changes, wakeMs, kept: history?.kept, space: { ...space, compactions: 0 } };
}

const puts = (key: string, count: number): StoreCommand[] =>
  Array.from({ length: count }, (_, at) => put(key, `${at}`));
const compact = (revision: number): StoreCommand => ({ type: "compact", revision });

/** With a saved index of six revisions. */
async function saved(): Promise<World> {
  const world = await World.at();
  await world.batch([put("k1", "1"), ...puts("k2", 5)]);
  return world;
}

function commandFrom(below: (count: number) => number, revision: number): StoreCommand {
  const key = `k${below(6)}`;
  const recent = Math.max(1, revision - below(25));
  const commands: StoreCommand[] = [
    ...puts(key, 6),
    remove(key),
    remove(key),
    set(key, "leased", { lease: LEASE }),
    txn([], [put(`k${below(3)}`, "first"), put(`k${3 + below(3)}`, "second")]),
    deleteRange(key, `k${below(6)}`),
    getAt(key, recent),
    rangeAt("k", null, { revision: recent }),
    { type: "grantLease", id: LEASE, seconds: 5 },
    below(8) === 0 ? { type: "raiseRevision", revision: recent + 10 } : compact(recent),
  ];
  return commands[below(commands.length)] as StoreCommand;
}

describe("a replica's startup from the key index saved on disk", () => {
  it("gives the same results and state as a replica that never stopped, wherever index writes are interrupted", async () => {
    const uses = { used: 0, none: 0, unusable: 0 };
    for (let seed = 1; seed <= searched(25); seed++) {
      const { below } = seeded(seed);
      const world = await World.at(6, seed % 2 === 0 ? [] : [put("k0", "old"), ...puts("k4", 2), put("k9", "old")]);
      for (let step = 0; step < 50; step++) {
        const commands = Array.from({ length: below(6) }, () => commandFrom(below, world.executor.revision));
        world.execute(commands, [1, 1_000, 20_000][below(3)]);
        if (below(2) === 0) await world.write();
        if (below(10) === 0) world.writesLeft = Math.min(world.writesLeft, below(3));
        await world.save();
        if (below(5) > 0) continue;
        await world.write();
        uses[await world.start()] += 1;
        world.expectSame();
        const { wakeMs, heldBytes } = await loadExecutor(world.options);
        expect(world.executor).toMatchObject({ wakeMs, heldBytes });
      }
      await world.write();
      world.steady.write();
      const stored = new Map<string, Uint8Array>();
      for await (const chunk of world.storage.state.chunks({ from: "", to: "\u00ff" })) {
        for (const [name, value] of chunk) stored.set(name, value);
      }
      expect(dump(stored)).toEqual(dump(world.steady.store));
    }
    expect(uses.used).toBeGreaterThan(uses.unusable);
    expect(uses.unusable).toBeGreaterThan(0);
  });

  it("restores an index of several parts, of which later updates left the older ones in place", async () => {
    const world = await World.at();
    const round = async (keys: number): Promise<void> => {
      for (let from = 0; from < keys; from += 500) {
        world.execute([
          txn(
            [],
            Array.from({ length: 500 }, (_, at) => put(`a longer name/${from + at}`, "")),
          ),
        ]);
      }
      await world.batch([]);
    };
    await round(34_000);
    await round(20_000);
    const first = await world.parts();
    await round(17_000);
    expect(await world.parts()).toEqual(expect.arrayContaining(first.slice(0, 3)));
    expect(await world.start()).toBe("used");
    world.expectSame();
  });

  it("reapplies a compaction that happened after the index was saved", async () => {
    const world = await World.at();
    await world.batch([put("gone", "1"), remove("gone"), ...puts("k", 8)]);
    world.writesLeft = 0;
    await world.batch([compact(5)], MINUTE_MS);
    expect(await world.start()).toBe("used");
    expect(world.executor.history?.compacted).toBe(5);
    world.expectSame();
  });

  it("falls back to a full load and deletes the index if newer changes were compacted away", async () => {
    const world = await saved();
    world.writesLeft = 0;
    await world.batch([put("k3", "1"), put("k3", "2")]);
    await world.batch([compact(7)], MINUTE_MS);
    expect(await world.start()).toBe("unusable");
    world.expectSame();
    await world.save();
    expect(await world.parts()).toEqual([]);
  });

  it("falls back to a full load and saves the index again if any part is missing or corrupt", async () => {
    for (const [at] of (await (await saved()).parts()).entries()) {
      for (const fault of ["missing", "damaged"]) {
        const world = await saved();
        const names = await world.parts();
        const record = world.disk.records("state") - names.length + at;
        if (fault === "missing") await world.storage.state.writeIndex([[names[at] as string, null]]);
        else world.disk.flipByte({ store: "state", record, byte: 20 });
        expect([at, fault, await world.start()]).toEqual([at, fault, "unusable"]);
        world.expectSame();
        await world.save();
        expect(await world.start()).toBe("used");
      }
    }
  });

  it("falls back to a full load and saves the index again if it has the older format", async () => {
    const world = await saved();
    for await (const [name, head] of world.storage.state.indexParts()) {
      if (name !== "" || !head) continue;
      const earlier = Uint8Array.from(head);
      earlier.set(new Uint8Array(Uint32Array.of(1).buffer));
      await world.storage.state.writeIndex([[name, earlier]]);
    }
    expect(await world.start()).toBe("unusable");
    world.expectSame();
    await world.save();
    expect(await world.start()).toBe("used");
  });

  it("detects a missing store entry at once if it is newer than the index, and on first read if it is older", async () => {
    const later = await saved();
    await later.batch([put("k3", "1"), put("k3", "2")]);
    await later.damage(changeName(7, 0), null);
    await expect(later.start()).rejects.toMatchObject({ code: "STORAGE_DAMAGED" });
    const earlier = await saved();
    await earlier.damage(changeName(1, 0), null);
    expect(await earlier.start()).toBe("used");
    expect(() => earlier.execute([getAt("k1")])).toThrow(expect.objectContaining({ code: "STORAGE_DAMAGED" }));
  });

  it("rebuilds the Merkle trees from the store, and serves no tree root until they have all keys", async () => {
    const world = await saved();
    await world.batch([put("k3", "1"), put("k4", "1"), put("l", "1")]);
    expect(await world.start()).toBe("used");
    world.slices(1);
    world.execute([put("k0", "behind"), remove("k1")], 1_000);
    world.execute([put("k4", "ahead"), remove("k3")], 1_000);
    world.slices();
    expect(world.trees.head(rangeOf("k"), NOW + 2_000)).toBe("HEAD_GONE");
    const head = storedHead(world.executor, "k");
    world.execute([put("k2", "later")], 1_000);
    world.slices();
    expect(world.trees.head(rangeOf("k"), NOW + 3_000)).toEqual(head);
  });

  it("finishes rebuilding a Merkle tree although keys are appended faster than they are read", async () => {
    const world = await saved();
    expect(await world.start()).toBe("used");
    for (let at = 0; at < 5; at++) {
      world.slices(1);
      world.execute([put(`k3/${at}/a`, ""), put(`k3/${at}/b`, "")]);
    }
    const head = storedHead(world.executor, "k");
    world.execute([], 1_000);
    world.slices();
    expect(world.trees.head(rangeOf("k"), NOW + 1_000)).toEqual(head);
  });
});

describe("the key index that is saved for fast startup", () => {
  it("takes effect only once the state on disk has caught up with it", async () => {
    const world = await saved();
    world.execute(puts("k2", 5));
    await world.save();
    expect(await world.start()).toBe("used");
    expect(world.executor.revision).toBe(6);
  });

  it("reflects the instance at which its update began, even if more is executed before it is written", async () => {
    const world = await World.at();
    world.execute([put("k1", "1"), ...puts("k2", 5)]);
    const update = world.executor.savedIndex?.update({ instance: 2, mayGrow: true, changesMin: CHANGES_MIN });
    world.execute([remove("k1"), put("k2", "later"), put("k3", "new")]);
    await world.write();
    await world.storage.state.writeIndex([...(update?.parts ?? []), ...(update?.commit() ?? [])]);
    expect(await world.start()).toBe("used");
    world.expectSame();
  });

  it("leaves no stale parts after an update, an interrupted update or a full compaction", async () => {
    const world = await saved();
    const { length } = await world.parts();
    await world.batch(puts("k2", 5));
    expect(await world.parts()).toHaveLength(length + 1);
    world.writesLeft = 1;
    await world.batch(puts("k2", 5));
    expect((await world.parts()).length).toBeGreaterThan(length + 1);
    await world.start();
    world.space.shortage = 1;
    await world.save();
    expect(await world.parts()).toHaveLength(length + 1);
    await world.batch([compact(16)], MINUTE_MS);
    expect(await world.parts()).toEqual([]);
  });

  it("is not saved if keys have no old versions, if space is low, or below protocol level 6", async () => {
    const [fresh, scarce, old] = [await World.at(), await World.at(), await World.at(5)];
    scarce.space.shortage = 1;
    await fresh.batch(Array.from({ length: 10 }, (_, at) => put(`k${at}`, "")));
    for (const world of [scarce, old]) await world.batch(puts("k", 10));
    expect([fresh.written, scarce.written, old.written]).toEqual([[], [], []]);
    scarce.space.shortage = 0;
    await scarce.batch([]);
    expect(await scarce.start()).toBe("used");
  });

  it("is bypassed for a service subclass that overrides the loading of entries", async () => {
    let changes = 0;
    class Counting extends KvService {
      override loadNamed(name: string, value: Uint8Array): void {
        if (name.startsWith("l")) changes += 1;
        super.loadNamed(name, value);
      }
    }
    await loadWithSavedIndex({ ...(await saved()).options, service: (state, level) => new Counting(state, level) });
    expect(changes).toBe(6);
  });

  it("is bypassed for a custom service's change listener, unless the listener implements `missed`", async () => {
    const { options } = await saved();
    const heard: string[] = [];
    const own: ChangeListener = { wants: () => true, changed: ({ key }) => heard.push(key) };
    const listening = (listener: ChangeListener): ServiceFactory => {
      return (state, level) => {
        const service = new KvService(state, level);
        service.listen(listener);
        return service;
      };
    };
    class Listening extends KvService {
      override listen(): void {
        super.listen(own);
      }
    }
    await loadWithSavedIndex({ ...options, service: listening(own) });
    expect(heard.splice(0)).toHaveLength(6);
    const listener = new Trees(nodeCrypto, ["k"]);
    await loadWithSavedIndex({ ...options, listener, service: (state, level) => new Listening(state, level) });
    expect(heard.splice(0)).toHaveLength(6);
    await loadWithSavedIndex({ ...options, service: listening({ ...own, missed: () => heard.push("missed") }) });
    expect(heard).toEqual(["missed"]);
  });
});
