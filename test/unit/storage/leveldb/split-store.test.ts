// Tier: slow-unit
/**
 * Large values in files next to LevelDB: the invariants of storage/leveldb/split-store.ts (docs/internals/formats.md,
 * "Value files").
 */
import { fstatSync, readdirSync } from "node:fs";
import { cp, type FileHandle, mkdir, open, readdir, rm, stat, truncate } from "node:fs/promises";
import { join } from "node:path";
import { setImmediate as nextPass } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import * as sync from "../../../../platform/sync.ts";
import { latin1 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { type ByteStore, type Change, type Entry, WHOLE_STORE } from "../../../../storage/base/byte-store.ts";
import { QuietStore } from "../../../../storage/leveldb/quiet-store.ts";
import { SplitStore } from "../../../../storage/leveldb/split-store.ts";
import { LevelStore } from "../../../../storage/leveldb/store.ts";
import { ValueFiles, valueFileName } from "../../../../storage/leveldb/value-files.ts";
import { searched } from "../../../support/soak.ts";
import { generator, temporary } from "../directories.ts";
import { codeOf } from "../history.ts";

/** What survives a power cut: the names covered by a directory sync, and the synced bytes of each inode. */
let synced: { names: Set<string>; bytes: Map<number, number> };

/** Records every sync in `synced`, without waiting for the disk. */
function watchSyncs(): void {
  synced = { names: new Set(), bytes: new Map() };
  vi.spyOn(sync, "syncFile").mockImplementation(async ({ fd }) => {
    await nextPass();
    const { ino, size } = fstatSync(fd);
    synced.bytes.set(ino, size);
  });
  vi.spyOn(sync, "syncPath").mockImplementation(async (directory) => {
    await nextPass();
    synced.names = new Set(readdirSync(directory));
  });
}

const FILE_BYTES = 10_000;
const VALUE_BYTES = 1_000;
const ALL = { ...WHOLE_STORE, entriesMax: Number.POSITIVE_INFINITY };

let root: string;
let path: string;
let store: ByteStore;
beforeEach(async () => {
  root = await temporary();
  path = join(root, "state");
  watchSyncs();
  store = await openAt(path);
});
afterEach(async () => {
  vi.restoreAllMocks();
  await store.close();
  await rm(root, { recursive: true, force: true });
});

async function openAt(directory: string): Promise<ByteStore> {
  const level = await LevelStore.open("state", directory, 4 * 1024 * 1024);
  try {
    return new QuietStore(await SplitStore.open("state", directory, level, { fileBytes: FILE_BYTES }), "state");
  } catch (error) {
    await level.close();
    throw error;
  }
}

async function reopen(): Promise<void> {
  await store.close();
  store = await openAt(path);
}

const keyOf = (key: number) => Buffer.from(`key ${String(key).padStart(4, "0")}`);
const keys = (count: number) => Array.from({ length: count }, (_, key) => key);
const small = (key: number, text: string): Change => [keyOf(key), Buffer.from(text)];
const deleted = (key: number): Change => [keyOf(key), null];

function large(key: number, text = "first", bytes = VALUE_BYTES): Change {
  const value = Buffer.alloc(bytes, `${key} ${text};`);
  return [keyOf(key), { head: value.subarray(0, 8), body: value.subarray(8) }];
}

function applied(before: ReadonlyMap<string, string>, changes: readonly Change[]): Map<string, string> {
  const after = new Map(before);
  for (const [key, value] of changes) {
    if (value) after.set(latin1(key), "body" in value ? latin1(value.head) + latin1(value.body) : latin1(value));
    else after.delete(latin1(key));
  }
  return after;
}

function sorted(model: ReadonlyMap<string, string>): [string, string][] {
  return [...model].sort(([a], [b]) => (a < b ? -1 : 1));
}

async function listed(chunks: AsyncIterable<readonly Entry[]>): Promise<[string, string][]> {
  const found: [string, string][] = [];
  for await (const chunk of chunks) for (const [key, value] of chunk) found.push([latin1(key), latin1(value)]);
  return found;
}

async function valueFiles(directory = path): Promise<string[]> {
  return (await readdir(directory)).filter((name) => name.endsWith(".values")).sort();
}

/** Opens the store again first, because files are deleted in the background. */
async function filedBytes(): Promise<number> {
  await reopen();
  let bytes = 0;
  for (const name of await valueFiles()) bytes += (await stat(join(path, name))).size;
  return bytes;
}

describe("a LevelDB store with large values in separate files", () => {
  it.each(keys(searched(10, 1)))(
    "behaves like a Map under random writes and reopens (seed %i)",
    { timeout: 120_000 },
    async (seed) => {
      const random = generator(seed + 1);
      let model = new Map<string, string>();
      let kept = { snapshot: await store.snapshot(), model };
      for (let step = 0; step < 150; step++) {
        const changes = keys(1 + random(random(2) ? 2 : 30)).map(() => {
          const [key, kind] = [random(80), random(5)];
          if (kind < 3) return large(key, `step ${step}`, 9 + random(random(20) ? 3_000 : 30_000));
          return kind === 3 ? small(key, `step ${step}`) : deleted(key);
        });
        await store.write(random(2) ? changes : changes.values());
        model = applied(model, changes);
        for (const [key] of changes) {
          const value = store.get(key);
          expect(value && latin1(value)).toBe(model.get(latin1(key)));
        }
        if (random(8) > 0) continue;
        const range = { from: keyOf(random(40)), to: keyOf(40 + random(50)) };
        const inRange = ([key]: [string, string]) => key >= latin1(range.from) && key < latin1(range.to);
        expect(await listed(store.chunks({ ...range, entriesMax: 20 }))).toEqual(
          sorted(model).filter(inRange).slice(0, 20),
        );
        expect(await listed(kept.snapshot.chunks(range))).toEqual(sorted(kept.model).filter(inRange));
        await kept.snapshot.close();
        if (random(2)) await reopen();
        expect(await listed(store.chunks(ALL))).toEqual(sorted(model));
        kept = { snapshot: await store.snapshot(), model };
      }
    },
  );

  it("never exposes its internal pointer entries in a range scan", async () => {
    await store.write([large(1)]);
    const range = { from: Buffer.from([0]), to: Buffer.from([0xff, 0xff]) };
    expect(await listed(store.chunks({ ...range, entriesMax: 10 }))).toHaveLength(1);
    expect(await listed((await store.snapshot()).chunks(range))).toHaveLength(1);
  });

  it("can serve reads in the middle of a write", async () => {
    await store.write([large(1), small(2, "old"), large(3)]);
    const read = () => [1, 2, 3, 4].map((key) => store.get(keyOf(key))?.length);
    const { write } = LevelStore.prototype;
    const during: unknown[] = [];
    vi.spyOn(LevelStore.prototype, "write").mockImplementation(async function (this: LevelStore, ...all) {
      await write.apply(this, all);
      during.push(read());
    });
    await store.write([large(1, "second", 500), large(2, "second", 600), deleted(3), large(4, "second", 700)]);
    expect(during).toEqual([[VALUE_BYTES, 600, VALUE_BYTES, 700]]);
    expect(read()).toEqual([500, 600, undefined, 700]);
  });

  it("returns ranges in chunks of limited size, and includes those files in its disk usage", async () => {
    const bytes = 100_000;
    await store.write(keys(40).map((key) => large(key, "first", bytes)));
    const sizesOf = async (chunks: AsyncIterable<readonly Entry[]>): Promise<number[]> => {
      const sizes: number[] = [];
      for await (const chunk of chunks) sizes.push(chunk.length);
      return sizes;
    };
    expect(await sizesOf(store.chunks(ALL))).toEqual([11, 11, 11, 7]);
    expect(await sizesOf((await store.snapshot()).chunks(WHOLE_STORE))).toEqual([...keys(13).map(() => 3), 1]);
    expect(await store.sizeBytes()).toBeGreaterThan(40 * bytes);
    expect(await store.sizeBytes()).toBeLessThan(41 * bytes);
  });

  it("keeps a snapshot's values readable after their files are deleted", async () => {
    const changes = keys(35).map((key) => large(key));
    await store.write(changes);
    const snapshot = await store.snapshot();
    const removal = vi.spyOn(ValueFiles.prototype, "remove");
    await store.write([large(40)]);
    await store.write(keys(41).map(deleted));
    await (removal.mock.contexts[0] as ValueFiles).removed();
    expect(await valueFiles()).toEqual([]);
    expect(await listed(snapshot.chunks(WHOLE_STORE))).toEqual(sorted(applied(new Map(), changes)));
    await snapshot.close();
    expect(await readdir(join(path, "copies"))).toEqual([]);
  });

  it("fails with STORAGE_FAILED, not STORAGE_DAMAGED, if a snapshot is closed during a read", async () => {
    await store.write(keys(4).map((key) => large(key, "first", 200_000)));
    const snapshot = await store.snapshot();
    const chunks = snapshot.chunks(WHOLE_STORE)[Symbol.asyncIterator]();
    await chunks.next();
    await snapshot.close();
    expect((await codeOf(chunks.next())).code).toBe("STORAGE_FAILED");
  });

  it("needs at most twice the space of its values, plus two files", { timeout: 60_000 }, async () => {
    const random = generator(5);
    const limit = (values: number) => 2 * values * VALUE_BYTES + 2 * FILE_BYTES;
    // Each file gets one value that stays.
    for (let round = 0; round < 40; round++) {
      await store.write([large(100 + round), ...keys(9).map(() => large(random(10), `round ${round}`))]);
      if (round % 10 === 9) expect(await filedBytes()).toBeLessThanOrEqual(limit(10 + round + 1));
    }
    await store.write(keys(300).map((key) => large(key)));
    await store.write(keys(300).flatMap((key) => (key % 10 === 0 ? [] : [deleted(key)])));
    expect(await filedBytes()).toBeLessThanOrEqual(limit(30));
    expect(await listed(store.chunks(ALL))).toHaveLength(30);
    await store.write(keys(300).map((key) => small(key, "small")));
    expect(await filedBytes()).toBe(0);
  });
});

describe("a LevelDB store with large values in separate files, on a nearly full disk", () => {
  const thinOut = () => store.write(keys(100).flatMap((key) => (key % 10 === 0 ? [] : [deleted(key)])));
  beforeEach(() => store.write(keys(100).map((key) => large(key))));

  it("postpones rewriting mostly dead files until there is space again", async () => {
    const room = vi.spyOn(ValueFiles.prototype, "hasSpace").mockResolvedValue(false);
    await thinOut();
    expect(await valueFiles()).toHaveLength(10);
    room.mockRestore();
    await store.write([small(200, "one"), small(201, "two")].values());
    await reopen();
    expect(await filedBytes()).toBeLessThanOrEqual(2 * 10 * VALUE_BYTES + 2 * FILE_BYTES);
    expect(await listed(store.chunks(ALL))).toHaveLength(12);
  });

  it("fails a snapshot with LevelDB's error if a file rewrite could not be flushed to a table", async () => {
    await thinOut();
    const full = new QuorateError("STORAGE_FULL", "the disk is full");
    vi.spyOn(LevelStore.prototype, "compact").mockResolvedValue(true);
    vi.spyOn(LevelStore.prototype, "write").mockRejectedValue(full);
    await expect(store.snapshot()).rejects.toBe(full);
    expect(await readdir(join(path, "copies"))).toEqual([]);
  });
});

describe("a power cut in a LevelDB store with large values in separate files", () => {
  it("leaves the state from before or after the write, and leaks no file", { timeout: 120_000 }, async () => {
    const images: { directory: string; model: Map<string, string> }[] = [];
    let [before, after] = [new Map<string, string>(), new Map<string, string>()];
    const removal = vi.spyOn(ValueFiles.prototype, "remove");
    const cut = async (): Promise<void> => {
      const directory = join(root, `image ${images.length}`);
      images.push({ directory, model: before });
      const removed = removal.mock.calls.map(([file]) => valueFileName(file));
      await mkdir(directory);
      for (const name of await readdir(path)) {
        const filed = name.endsWith(".values");
        if (filed && (removed.includes(name) || !synced.names.has(name))) continue;
        await cp(join(path, name), join(directory, name));
        if (filed) await truncate(join(directory, name), synced.bytes.get((await stat(join(path, name))).ino) ?? 0);
      }
    };
    const { write } = LevelStore.prototype;
    const writes = vi.spyOn(LevelStore.prototype, "write");
    writes.mockImplementation(async function (this: LevelStore, changes, last) {
      await write.call(this, changes, async () => {
        const pointers = (await last?.()) ?? [];
        await cut();
        return pointers;
      });
      before = after;
      await cut();
    });
    const steps = [
      keys(55).map((key) => large(key)),
      [large(55), small(56, "small")],
      keys(10).map((key) => large(key, "second")),
      keys(56).flatMap((key) => (key % 10 === 0 ? [] : [deleted(key)])),
    ];
    for (const changes of steps) {
      after = applied(before, changes);
      await store.write(changes);
    }
    // The extra writes are rewrites of value files.
    expect(writes.mock.calls.length).toBeGreaterThan(steps.length + 1);
    vi.restoreAllMocks();
    for (const { directory, model } of images) {
      const files = await valueFiles(directory);
      const image = await openAt(directory);
      expect(await listed(image.chunks(ALL))).toEqual(sorted(model));
      expect(await valueFiles(directory)).toEqual(files);
      await image.write(keys(60).map(deleted));
      await image.close();
      expect(await valueFiles(directory)).toEqual([]);
    }
  });
});

describe("a file that holds large values outside LevelDB", () => {
  const DAMAGES = [
    ["is missing", (file: string) => rm(file)],
    ["is too short", (file: string) => truncate(file, 2 * VALUE_BYTES - 1)],
  ] as const;

  it.each(DAMAGES)("causes STORAGE_DAMAGED on every read and on the next open if it %s", async (what, corrupt) => {
    await store.write([large(1), large(2)]);
    await corrupt(join(path, valueFileName(1)));
    const damage = { code: "STORAGE_DAMAGED", message: expect.stringContaining(`000001.values ${what}`) };
    expect(await codeOf((async () => store.get(keyOf(2)))())).toMatchObject(damage);
    expect(await codeOf(listed(store.chunks(ALL)))).toMatchObject(damage);
    expect(await codeOf(store.snapshot().then((taken) => listed(taken.chunks(WHOLE_STORE))))).toMatchObject(damage);
    expect(await codeOf(reopen())).toMatchObject(damage);
  });

  it("makes the store report its files as lost if it is deleted while open for appending", async () => {
    await store.write([large(1)]);
    expect(await store.present()).toBe(true);
    await rm(join(path, valueFileName(1)));
    expect(await store.present()).toBe(false);
  });

  /** The next writes to a file take 700 bytes each. The write after `count` such writes fails with ENOSPC. */
  async function writeInPieces(count: number): Promise<void> {
    const probe = await open(join(root, "probe"), "w");
    await probe.close();
    const prototype = Object.getPrototypeOf(probe) as FileHandle;
    const { writev } = prototype;
    let left = count;
    vi.spyOn(prototype, "writev").mockImplementation(async function (this: FileHandle, parts, at) {
      if (left-- <= 0) throw Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
      return writev.call(this, [Buffer.concat(parts as Uint8Array[]).subarray(0, 700)], at);
    });
  }

  it("is written completely despite short writes", async () => {
    await writeInPieces(100);
    const changes = keys(12).map((key) => large(key));
    await store.write(changes);
    expect(await listed(store.chunks(ALL))).toEqual(sorted(applied(new Map(), changes)));
  });

  it("fails the whole write if the disk fills up, and is deleted by the first write after reopening", async () => {
    await store.write([small(1, "old")]);
    await writeInPieces(2);
    const refusal = await codeOf(store.write([small(1, "new"), large(2), large(3)]));
    expect(refusal).toMatchObject({ code: "STORAGE_FULL", detail: { store: "state" } });
    await reopen();
    expect(await listed(store.chunks(ALL))).toEqual([[latin1(keyOf(1)), "old"]]);
    expect(await valueFiles()).toHaveLength(1);
    await store.write([small(1, "new")]);
    expect(await valueFiles()).toEqual([]);
  });
});

describe("shrinking a LevelDB store with large values in separate files", () => {
  it("in thorough mode reclaims the space even if only a tenth of the values were deleted", async () => {
    await store.write(keys(50).map((key) => large(key)));
    await store.write(keys(5).map((key) => deleted(10 * key)));
    expect(await store.shrink({ thorough: true })).toBe(true);
    expect(await filedBytes()).toBe(45 * VALUE_BYTES);
  });

  it("reclaims dead space during a concurrent write and keeps an open snapshot intact", async () => {
    const written = keys(95).map((key) => large(key));
    const removed = keys(95).flatMap((key) => (key % 3 === 0 ? [deleted(key)] : []));
    await store.write(written);
    await store.write(removed);
    const before = applied(applied(new Map(), written), removed);
    const snapshot = await store.snapshot();
    const meanwhile = [large(1, "second"), small(200, "new")];
    await Promise.all([store.shrink(), store.write(meanwhile)]);
    expect(await listed(snapshot.chunks(ALL))).toEqual(sorted(before));
    await snapshot.close();
    expect(await filedBytes()).toBeLessThanOrEqual(64 * VALUE_BYTES);
    expect(await listed(store.chunks(ALL))).toEqual(sorted(applied(before, meanwhile)));
  });

  it("loses no data if the store is closed meanwhile", async () => {
    const changes = [...keys(95).map((key) => large(key)), ...keys(30).map((key) => deleted(3 * key))];
    await store.write(changes.slice(0, 95));
    await store.write(changes.slice(95));
    const shrinking = store.shrink();
    await reopen();
    await shrinking;
    expect(await listed(store.chunks(ALL))).toEqual(sorted(applied(new Map(), changes)));
  });
});
