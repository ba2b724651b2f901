/** Range scans of a snapshot return exactly their entries, wherever tables and blocks end (decision 050). */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { type ByteSnapshot, NO_KEYS } from "../../../../storage/base/byte-store.ts";
import { COPIES, LevelStore } from "../../../../storage/leveldb/store.ts";
import { temporary } from "../directories.ts";

const KEYS = 12_000;
/** Small, so that there are many tables. */
const MEMTABLE_BYTES = 256 * 1024;
/** Each round writes every key in a different order: the factors are coprime to `KEYS`. */
const ROUNDS = [7_919, 7_921, 7_927];

let directory: string;
beforeEach(async () => {
  directory = await temporary();
});
afterEach(() => rm(directory, { recursive: true, force: true }));

const keyOf = (number: number) => Buffer.from(`key/${String(number).padStart(6, "0")}`);

async function entriesBetween(snapshot: ByteSnapshot, from: number, to: number): Promise<string[]> {
  const found: string[] = [];
  for await (const chunk of snapshot.chunks({ from: keyOf(from), to: keyOf(to) })) {
    for (const [key, value] of chunk) found.push(`${key} ${Buffer.from(value).toString().trimEnd()}`);
  }
  return found;
}

it("a range scan of a LevelDB snapshot returns exactly the newest version of each key, across table boundaries", async () => {
  const store = await LevelStore.open("state", join(directory, "state"), MEMTABLE_BYTES);
  for (const [round, factor] of ROUNDS.entries()) {
    for (let from = 0; from < KEYS; from += 1_000) {
      const numbers = Array.from({ length: 1_000 }, (_, index) => ((from + index) * factor) % KEYS);
      await store.write(numbers.map((number) => [keyOf(number), Buffer.from(`round ${round}`.padEnd(number % 400))]));
    }
  }
  const snapshot = await store.snapshot();
  const expected = Array.from({ length: KEYS }, (_, number) => `${keyOf(number)} round ${ROUNDS.length - 1}`);
  expect(await entriesBetween(snapshot, 0, KEYS)).toEqual(expected);
  const parts: string[] = [];
  for (let from = 0; from < KEYS; from += 37) {
    parts.push(...(await entriesBetween(snapshot, from, Math.min(KEYS, from + 37))));
  }
  expect(parts).toEqual(expected);
  await snapshot.close();
  await store.close();
});

it("after one full scan of a LevelDB snapshot, a range scan does not open table files below its range", async () => {
  const store = await LevelStore.open("state", join(directory, "state"), MEMTABLE_BYTES);
  await store.write([[keyOf(0), Buffer.from("first")]]);
  await store.compact(NO_KEYS);
  await store.write([[keyOf(1), Buffer.from("second")]]);
  const snapshot = await store.snapshot();
  expect(await entriesBetween(snapshot, 0, 2)).toHaveLength(2);
  const copy = join(directory, "state", COPIES, "1");
  await rm(join(copy, (await readdir(copy)).sort()[0] as string));
  expect(await entriesBetween(snapshot, 1, 2)).toEqual([`${keyOf(1)} second`]);
  await snapshot.close();
  await store.close();
});
