// Tier: slow-unit
/** LevelDB must never return an older version of a key instead of the newest (decision 050). */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClassicLevel } from "classic-level";
import { Level } from "level";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import type { ByteStore, Change } from "../../../../storage/base/byte-store.ts";
import { openStorage, prepareDirectory } from "../../../../storage/directory/on-disk.ts";
import { misplacedVersions, noteOrder } from "../../../../storage/leveldb/older-versions.ts";
import { QuietStore } from "../../../../storage/leveldb/quiet-store.ts";
import { LevelStore } from "../../../../storage/leveldb/store.ts";
import { encodeApplied, entryKey, groupKey, seal } from "../../../../storage/state/records.ts";
import { StoredState } from "../../../../storage/state/state.ts";
import { CLUSTER_ID } from "../directories.ts";
import { FOUNDING } from "../history.ts";
import { appliedAt } from "../state-contract.ts";

const MIB = 1024 * 1024;

let path: string;
beforeEach(async () => {
  path = await mkdtemp(join(tmpdir(), "quorate-versions-"));
});
afterEach(() => rm(path, { recursive: true, force: true }));

const bytes = (text: string): Buffer => Buffer.from(text);
const text = (value: Uint8Array | undefined): string | undefined => value && Buffer.from(value).toString().slice(0, 3);

/** The operations of a scenario. */
interface Steps {
  write(changes: Record<string, string | Buffer | null>): Promise<void>;
  /** Moves what was written into a table; tables that overlap the range go one level down. */
  compact(from: string, to: string): Promise<void>;
  hold(): Promise<void>;
}

/**
 * Makes LevelDB write two versions of "k" next to each other, into two tables of level 1, and move the first of them
 * down to level 2: `newest` is above `tableBytes`, or ends a table of that size.
 */
async function splitVersions(store: Steps, newest: Record<string, string | Buffer | null>): Promise<void> {
  const flush = () => store.compact("~", "~");
  await store.write({ a0: "0" });
  await flush();
  await store.write({ z1: "1" });
  await flush();
  await store.write({ a1: "1", k: "old", z2: "2" });
  await flush();
  await store.hold();
  await store.write({ a2: "2", ...newest });
  await store.compact("a", "b");
}

const overwritten = (tableBytes: number) => ({ k: Buffer.alloc(tableBytes + 1, "new") });

/** The deletion of "k" is the entry that ends the table. */
const deleted = (tableBytes: number) => ({ b: Buffer.alloc(tableBytes - 2_000), j: Buffer.alloc(4_065), k: null });

async function openLevel(directory = path): Promise<ClassicLevel<Buffer, Buffer>> {
  const options = { compression: false, maxFileSize: MIB, keyEncoding: "buffer", valueEncoding: "buffer" } as const;
  const level = new Level<Buffer, Buffer>(directory, options) as unknown as ClassicLevel<Buffer, Buffer>;
  await level.open();
  return level;
}

type Stored = (name: string, value: string | Buffer | null) => Change;
const plain: Stored = (name, value) => [bytes(name), value === null ? null : Buffer.from(value)];

/** As the level-0 release did it: a snapshot of LevelDB is open meanwhile. */
function withSnapshot(level: ClassicLevel<Buffer, Buffer>, stored = plain): Steps {
  const keyOf = (name: string) => stored(name, null)[0] as Buffer;
  return {
    async write(changes) {
      const batch = level.batch();
      for (const change of Object.entries(changes)) {
        const [key, value] = stored(...change);
        if (value === null) batch.del(key as Buffer);
        else batch.put(key as Buffer, value as Buffer);
      }
      await batch.write();
    },
    compact: (from, to) => level.compactRange(keyOf(from), keyOf(to)),
    hold: async () => void level.snapshot(),
  };
}

function quiet(level: LevelStore): ByteStore {
  return new QuietStore(Object.assign(level, { rewriteSparse: async () => "none" as const }), "state");
}

async function openStore(): Promise<ByteStore> {
  return quiet(await LevelStore.open("state", path, 16 * MIB));
}

describe("LevelDB's bug of compacting with an open snapshot", () => {
  it.each([
    ["overwritten", overwritten(MIB), "new"],
    ["deleted", deleted(MIB), undefined],
  ])("yields a stale value for a key that was %s, which the repair scan finds and fixes", async (_, newest, right) => {
    const level = await openLevel();
    await splitVersions(withSnapshot(level), newest);
    expect(text(level.getSync(bytes("k")))).toBe("old");
    await level.close();

    const fixes = await misplacedVersions(path);
    expect(fixes.map(([key, value]) => [String(key), text(value ?? undefined)])).toEqual([["k", right]]);
    const store = await openStore();
    await store.write(fixes);
    expect(text(store.get(bytes("k")))).toBe(right);
    for (const key of ["a0", "a1", "a2", "z1", "z2"]) expect(text(store.get(bytes(key)))).toBe(key.slice(1));
    await store.close();
    // The write-ahead log is newer than all tables.
    expect(await misplacedVersions(path)).toEqual([]);
  });
});

describe("a data directory in which a LevelDB compaction bug left stale values under an earlier release", () => {
  it("is repaired on open, so the first read returns the newest value", async () => {
    const directory = join(path, "data");
    await prepareDirectory({ directory, clusterId: CLUSTER_ID });
    const level = await openLevel(join(directory, "state"));
    const place = encodeApplied({ instance: 0, digest: FOUNDING.genesis, timestampMs: 0 }, 1);
    const steps = withSnapshot(level, (name, value) => {
      const key = name === "group" ? groupKey(0) : entryKey(name);
      return [key, value === null ? null : seal(nodeCrypto, key, Buffer.from(value))];
    });
    await splitVersions(steps, { ...overwritten(MIB), group: Buffer.from(place) });
    expect(text(level.getSync(entryKey("k") as Buffer)?.subarray(8))).toBe("old");
    await level.close();
    const storage = await openStorage({ directory, founding: FOUNDING });
    expect([text(storage.state.get("k")), storage.repairs]).toEqual(["new", []]);
    await storage.close();
  });
});

describe("a store already checked for stale values from the LevelDB compaction bug", () => {
  it("is not scanned again, unless another release has opened it since", async () => {
    const level = await openLevel();
    await splitVersions(withSnapshot(level), overwritten(MIB));
    await noteOrder(path);
    await level.close();
    expect(await misplacedVersions(path)).toEqual([]);
    // LevelDB creates a new MANIFEST whenever it opens a store.
    await (await openLevel()).close();
    expect(await misplacedVersions(path)).toHaveLength(1);
    await writeFile(join(path, "versions-in-order"), "");
    expect(await misplacedVersions(path)).toHaveLength(1);
  });
});

describe("taking a snapshot of Quorate's LevelDB store", () => {
  it.each([
    ["overwritten", overwritten(8 * MIB), "new"],
    ["deleted", deleted(8 * MIB), undefined],
  ])("does not make LevelDB return a stale value for a key that was %s", async (_, newest, right) => {
    const store = await openStore();
    const held: { chunks: Awaited<ReturnType<ByteStore["snapshot"]>> }[] = [];
    await splitVersions(
      {
        write: (changes) => store.write(Object.entries(changes).map((change) => plain(...change))),
        compact: async (from, to) => void (await store.compact({ from: bytes(from), to: bytes(to) })),
        hold: async () => void held.push({ chunks: await store.snapshot() }),
      },
      newest,
    );
    expect(text(store.get(bytes("k")))).toBe(right);
    const shown: string[] = [];
    for (const { chunks } of held) {
      for await (const chunk of chunks.chunks({ from: bytes("a"), to: bytes("~") })) {
        for (const [key, value] of chunk) shown.push(`${key}=${text(value)}`);
      }
      await chunks.close();
    }
    expect(shown).toEqual(["a0=0", "a1=1", "k=old", "z1=1", "z2=2"]);
    await store.close();
    expect(await misplacedVersions(path)).toEqual([]);
  });

  it("fails with the underlying write error if LevelDB could not flush its tables", async () => {
    const level = await LevelStore.open("state", path, MIB);
    const state = await StoredState.open(quiet(level), { crypto: nodeCrypto, genesis: FOUNDING.genesis });
    const full = new QuorateError("STORAGE_FULL", "no room", { store: "state" });
    vi.spyOn(level, "compact").mockResolvedValue(true);
    await state.write({ changes: new Map(), applied: appliedAt(1) });
    vi.spyOn(level, "write").mockRejectedValue(full);
    await expect(state.snapshot()).rejects.toBe(full);
    await state.close();
  });
});
