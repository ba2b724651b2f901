/** The entries that stay in memory, and their table. */
import { expect, test } from "vitest";
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { hashOfName, NameTable, NO_CELL } from "../../../server/service/name-table.ts";
import { ValueCache } from "../../../server/service/value-cache.ts";
import { seeded } from "../../simulation/random.ts";

const MIB = 1024 * 1024;

function cacheOf(limits: { newest: number; read: number }) {
  return new ValueCache({ newest: () => limits.newest, read: () => limits.read });
}

const names = (count: number) => Array.from({ length: count }, (_, at) => `name ${at}`);

test.each([1, 2, 3, 4])("returns the last value of a name or nothing, within changing limits (seed %i)", (seed) => {
  const random = seeded(seed);
  const limits = { newest: 0, read: 0 };
  const cache = cacheOf(limits);
  const model = new Map<string, string>();
  const returned: [Uint8Array, string][] = [];
  const wrong: string[] = [];
  for (let step = 0; step < 20_000; step++) {
    if (step % 1_000 === 0) {
      limits.newest = random.pick([0, 3_000, 60_000, 8 * MIB]);
      limits.read = random.pick([0, 3_000, 60_000]);
      cache.trim();
      expect(cache.bytes).toBeLessThanOrEqual(limits.newest + limits.read + 32_768);
    }
    const name = `${random.below(600)}`;
    const value = `${step}`.repeat(random.pick([0, 1, 5, 20, 20, 300]));
    const action = random.pick(["setNewest", "setNewest", "set", "delete", "get", "get"] as const);
    if (action === "delete") {
      cache.delete(name);
      model.delete(name);
      continue;
    }
    if (action !== "get") {
      model.set(name, value);
      cache[action](name, bytesOf(value));
    }
    const bytes = cache.get(name);
    if (bytes) returned.push([bytes, model.get(name) ?? "deleted"]);
  }
  for (const [bytes, value] of returned) if (latin1(bytes) !== value) wrong.push(value);
  expect(wrong).toEqual([]);
  expect(returned.length).toBeGreaterThan(5_000);
});

test("holds nearly all values that fit, and frees the memory of deleted ones", () => {
  const cache = cacheOf({ newest: 8 * MIB, read: 0 });
  const all = names(40_000);
  for (const name of all) cache.setNewest(name, new Uint8Array(100));
  expect(all.filter((name) => cache.get(name)).length).toBeGreaterThan(39_900);
  for (const name of all) cache.delete(name);
  for (let groups = 0; groups < 12; groups++) cache.trim();
  expect(cache.bytes).toBeLessThan(0.51 * MIB);
});

test("overwriting the same keys needs no more than about twice their size", () => {
  const random = seeded(1);
  const cache = cacheOf({ newest: 64 * MIB, read: 0 });
  const all = names(2_000);
  for (const name of all) cache.setNewest(name, new Uint8Array(1_000));
  for (let left = 40_000; left > 0; left--) cache.setNewest(random.pick(all.slice(0, 1_500)), new Uint8Array(1_000));
  expect(cache.bytes).toBeLessThan(5 * MIB);
  expect(all.filter((name) => cache.get(name)).length).toBeGreaterThan(1_995);
});

test("a full shelf drops its oldest values, and leaves those of the other", () => {
  const cache = cacheOf({ newest: 100_000, read: 20_000 });
  cache.setNewest("kept", bytesOf("x"));
  const all = names(1_000);
  for (const name of all) cache.set(name, new Uint8Array(100));
  const held = all.filter((name) => cache.get(name));
  expect(held).toEqual(all.slice(-held.length));
  expect(held.length).toBeGreaterThan(100);
  expect(cache.get("kept")).toEqual(Uint8Array.of(120));
});

test("an oversized value is declined, and removes the value that it replaces", () => {
  const cache = cacheOf({ newest: 0, read: 2_000 });
  cache.set("a", bytesOf("small"));
  expect(cache.get("a")).toHaveLength(5);
  cache.set("a", new Uint8Array(1_500));
  expect(cache.get("a")).toBeUndefined();
});

test("tiny entries stay within the limit with their tables, also after it has fallen", () => {
  const limits = { newest: 0, read: MIB };
  const cache = cacheOf(limits);
  const bytesAfterAdding = (): number => {
    for (const name of names(45_000)) cache.set(name, new Uint8Array(1));
    return cache.bytes;
  };
  expect(bytesAfterAdding()).toBeLessThan(1.1 * MIB);
  limits.read = MIB / 16;
  expect(bytesAfterAdding()).toBeLessThan(MIB / 8);
  expect(cache.get("name 44999")).toBeDefined();
});

test("follows a much lower limit in steps", () => {
  const limits = { newest: 16 * MIB, read: 0 };
  const cache = cacheOf(limits);
  for (const name of names(3_000)) cache.setNewest(name, new Uint8Array(4_000));
  limits.newest = 0;
  const mibAfterTrim = (): number => {
    cache.trim();
    return Math.floor(cache.bytes / MIB);
  };
  expect([mibAfterTrim(), mibAfterTrim(), mibAfterTrim()]).toEqual([8, 4, 0]);
});

test("names with the same hash keep their own values", () => {
  const [one, other] = ["costarring", "liquid"];
  expect(hashOfName(one)).toBe(hashOfName(other));
  const cache = cacheOf({ newest: MIB, read: 0 });
  for (const name of [one, other]) cache.setNewest(name, bytesOf(name));
  expect([one, other].map((name) => latin1(cache.get(name) as Uint8Array))).toEqual([one, other]);
  cache.delete(one);
  expect([one, other].map((name) => cache.get(name)?.length)).toEqual([undefined, other.length]);
});

test("the table declines names beyond a bucket, and does not keep growing for them", () => {
  const table = new NameTable();
  const { bytes } = table;
  const added = Array.from({ length: 1_000 }, (_, at) => table.add(2 * at + 1, at));
  expect([added.filter(Boolean).length, table.bytes, table.find(1_999)]).toEqual([16, 2 * bytes, NO_CELL]);
});
