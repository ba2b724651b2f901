/** A manual compaction never starts a step for which there is not enough disk space. */
import { rm } from "node:fs/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { NO_KEYS, WHOLE_STORE } from "../../../../storage/base/byte-store.ts";
import { sliceEnd, spaceNeeded } from "../../../../storage/leveldb/compaction-space.ts";
import { LevelStore } from "../../../../storage/leveldb/store.ts";
import { NODE_SYSTEM } from "../../../../storage/leveldb/value-system.ts";
import { temporary } from "../directories.ts";

const table = (first: number, last: number, bytes: number) => ({
  first: Buffer.of(first),
  last: Buffer.of(last),
  bytes,
});

test("a LevelDB compaction of a narrow key range needs free disk space for all tables that its deletions overlap", () => {
  const bottom = Array.from({ length: 100 }, (_, key) => table(key, key, 8));
  const range = { from: Buffer.of(0), to: sliceEnd([bottom], WHOLE_STORE, 16) };
  expect(range.to).toEqual(Buffer.of(2));
  expect(spaceNeeded([[], [], bottom], range, 8)).toBe(0);
  expect(spaceNeeded([[], [table(0, 9, 1)], bottom], range, 8)).toBe(81);
  expect(spaceNeeded([[], [table(0, 99, 1)], bottom], range, 8)).toBe(801);
});

test("a LevelDB compaction is skipped without enough free disk space, and reclaims deleted keys once there is enough", async () => {
  const directory = await temporary();
  const store = await LevelStore.open("state", directory, 64 * 1024);
  const free = vi.spyOn(NODE_SYSTEM, "freeBytes").mockResolvedValue(500_000);
  onTestFinished(async () => {
    free.mockRestore();
    await store.close();
    await rm(directory, { recursive: true });
  });
  const keys = Array.from({ length: 1_000 }, (_, key) => Buffer.from(`\x01key ${1_000 + key}`));
  await store.write(keys.map((key) => [key, Buffer.alloc(1_000)]));
  await store.compact(NO_KEYS);
  await store.write(keys.filter((_, at) => at % 10 === 0).map((key) => [key, null]));
  expect(await store.compact(WHOLE_STORE)).toBe(false);
  expect(await store.sizeBytes()).toBeGreaterThan(1_000_000);
  free.mockResolvedValue(3_000_000);
  expect(await store.compact(WHOLE_STORE)).toBe(true);
  expect(await store.sizeBytes()).toBeLessThan(950_000);
});
