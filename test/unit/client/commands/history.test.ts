/**
 * Reads of the past, several keys at once, counting, deleting by prefix, namespaces, and what a cluster below level 2
 * answers.
 */
import { describe, expect, expectTypeOf, test } from "vitest";
import { UnknownOutcomeError } from "../../../../client/base/errors.ts";
import type { Entry } from "../../../../client/base/kv-types.ts";
import type { Deletion, KeyPut, Put } from "../../../../client/commands/watch-types.ts";
import { op } from "../../../../client/kv/operations.ts";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { KEY_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connected, connectedToStore, errorOf, type Fixture } from "../fixture.ts";

async function collected<T>(entries: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const entry of entries) all.push(entry);
  return all;
}

async function written({ clock, kv }: Fixture, ...pairs: (readonly [string, string])[]): Promise<void> {
  for (const [key, value] of pairs) await awaitResult(clock, kv.put(key, value));
}

describe("reading at a revision with the SDK", () => {
  test("get, page and range return the state at that revision", async () => {
    const fixture = await connectedToStore();
    const { clock, kv } = fixture;
    await written(fixture, ["a", "1"], ["b", "1"], ["a", "2"], ["c", "1"]);
    await awaitResult(clock, kv.delete("b"));
    expect(await awaitResult(clock, kv.get("a", { revision: 2n }))).toMatchObject({
      key: "a",
      value: "1",
      version: 1n,
    });
    expect(await awaitResult(clock, kv.get("c", { revision: 3n }))).toBeNull();
    const then = await awaitResult(clock, collected(kv.range({ revision: 3n })));
    expect(then.map(({ key, value }) => key + value)).toEqual(["a2", "b1"]);
    const page = await awaitResult(clock, kv.page({ revision: 3n, reverse: true, keysOnly: true }));
    expect(page).toMatchObject({ revision: 3n, entries: [{ key: "b" }, { key: "a" }], continuation: null });
  });

  test("fails with COMPACTED for a compacted revision and with FUTURE_REVISION for a future one", async () => {
    const fixture = await connectedToStore();
    const { clock, kv } = fixture;
    await written(fixture, ["a", "1"], ["a", "2"], ["a", "3"]);
    expect(await awaitResult(clock, kv.compact(2n))).toBe(2n);
    const gone = await errorOf(clock, kv.get("a", { revision: 1n }));
    expect(gone).toMatchObject({ code: "COMPACTED", detail: { oldest: 2n } });
    expect(await errorOf(clock, kv.page({ revision: 9n }))).toMatchObject({ code: "FUTURE_REVISION" });
    expect(await errorOf(clock, kv.compact(9n))).toMatchObject({ code: "FUTURE_REVISION" });
    for (const revision of [0n, -1n, 3 as unknown as bigint]) {
      expect(await errorOf(clock, kv.get("a", { revision }))).toMatchObject({ code: "INVALID_ARGUMENT" });
    }
    expect(await awaitResult(clock, kv.historyState())).toMatchObject({ revision: 3n, oldest: 2n, seconds: 3_600 });
  });

  test.each([
    ["forward", false],
    ["reverse", true],
  ])("returns all pages of a %s range from one revision, despite concurrent writes", async (_, reverse) => {
    const fixture = await connectedToStore();
    const { clock, kv } = fixture;
    await written(fixture, ["a", "1"], ["b", "1"], ["c", "1"], ["d", "1"]);
    const reading = (async () => {
      const seen: string[] = [];
      for await (const { key, value } of kv.range({ pageSize: 2, reverse })) {
        if (seen.length === 0)
          await Promise.all([kv.put("b", "2"), kv.put("c", "2"), kv.put("cc", "2"), kv.delete("d")]);
        seen.push(key + value);
      }
      return seen;
    })();
    const all = ["a1", "b1", "c1", "d1"];
    expect(await awaitResult(clock, reading)).toEqual(reverse ? all.reverse() : all);
  });

  test("kv.page continues at the same revision despite later writes", async () => {
    const fixture = await connectedToStore();
    const { clock, kv } = fixture;
    await written(fixture, ["a", "1"], ["b", "1"], ["c", "1"]);
    const first = await awaitResult(clock, kv.page({ limit: 1 }));
    await written(fixture, ["aa", "2"], ["b", "2"]);
    const { revision } = first;
    const keys: string[] = [];
    for (let { continuation } = first; continuation !== null;) {
      const page = await awaitResult(clock, kv.page({ limit: 1, revision, continuation }));
      keys.push(...page.entries.map(({ key, value }) => key + value));
      continuation = page.continuation;
    }
    expect(keys).toEqual(["b1", "c1"]);
  });
});

test("kv.getMany reads all keys at one revision and returns them in order, typed as a tuple", async () => {
  const fixture = await connectedToStore();
  const { clock, cluster, kv, store } = fixture;
  await written(fixture, ["a", "1"], ["b", "1"]);
  const reading = kv.getMany(["b", "absent", "a"]);
  expectTypeOf(reading).resolves.toEqualTypeOf<[Entry<string> | null, Entry<string> | null, Entry<string> | null]>();
  const [b, absent, a] = await awaitResult(clock, reading);
  expect([b?.value, absent, a?.value]).toEqual(["1", null, "1"]);
  expect(await awaitResult(clock, kv.getMany([]))).toEqual([]);

  // The reply has no room for b, and b is written before it is read again. Then a is read again, too.
  let left = cluster.replicas.length;
  store.crowdedOut = (command) => {
    if (command.type !== "getAt" || latin1(command.key) !== "b" || left === 0) return false;
    if (--left === 0) store.store.commit([{ key: "b", value: utf8("2"), lease: "" }]);
    return true;
  };
  const both = await awaitResult(clock, kv.getMany(["a", "b"]));
  expect(both.map((entry) => entry?.value)).toEqual(["1", "2"]);
  const last = store.seen.at(-1);
  expect(last?.type === "getAt" && [latin1(last.key), last.revision]).toEqual(["a", 3]);
});

test("kv.count counts a large range in several requests, all at the same revision", async () => {
  const fixture = await connectedToStore();
  const { clock, kv, store } = fixture;
  await written(fixture, ["a", ""], ["b/1", ""], ["b/2", ""], ["b/3", ""], ["c", ""]);
  store.pageMax = 2;
  expect(await awaitResult(clock, kv.count())).toBe(5);
  const revisions = store.seen.flatMap((command) => (command.type === "count" ? [command.revision] : []));
  expect([...new Set(revisions)]).toEqual([0, 5]);
  expect(await awaitResult(clock, kv.count({ prefix: "b/" }))).toBe(3);
  expect(await awaitResult(clock, kv.count({ from: "b/2", to: "c" }))).toBe(2);
  expect(await awaitResult(clock, kv.count({ revision: 2n }))).toBe(2);
});

describe("kv.history", () => {
  test("lists a key's versions and deletions across pages, newest first", async () => {
    const fixture = await connectedToStore();
    const { clock, kv, store } = fixture;
    store.pageMax = 2;
    await written(fixture, ["a", "1"], ["b", "x"], ["a", "2"]);
    await awaitResult(clock, kv.delete("a"));
    await written(fixture, ["a", "3"]);
    const { id } = await awaitResult(clock, kv.lease(60));
    await awaitResult(clock, kv.put("a", "4", { lease: id }));
    const all = await awaitResult(clock, collected(kv.history("a")));
    expectTypeOf(all).toEqualTypeOf<(Put<string> | Deletion)[]>();
    const key = { key: "a", keyBytes: utf8("a") };
    const put = { type: "put", ...key, lease: null };
    expect(all).toEqual([
      { ...put, revision: 6n, modRevision: 6n, createRevision: 5n, version: 2n, lease: id, value: "4" },
      { ...put, revision: 5n, modRevision: 5n, createRevision: 5n, version: 1n, value: "3" },
      { type: "delete", ...key, revision: 4n },
      { ...put, revision: 3n, modRevision: 3n, createRevision: 1n, version: 2n, value: "2" },
      { ...put, revision: 1n, modRevision: 1n, createRevision: 1n, version: 1n, value: "1" },
    ]);
    expect(JSON.parse(JSON.stringify(all.slice(0, 3)))).toMatchObject([
      { type: "put", key: "a", value: "4", revision: "6", lease: id },
      { type: "put", key: "a", value: "3", revision: "5", lease: null },
      { type: "delete", key: "a", revision: "4" },
    ]);
  });

  test("honours the options limit, before and keysOnly", async () => {
    const fixture = await connectedToStore();
    const { clock, kv } = fixture;
    await written(fixture, ["a", "1"], ["a", "2"], ["a", "3"]);
    const revisions = async (options: Parameters<typeof kv.history>[1]) =>
      (await awaitResult(clock, collected(kv.history("a", options)))).map(({ revision }) => revision);
    expect(await revisions({ limit: 2 })).toEqual([3n, 2n]);
    expect(await revisions({ before: 3n })).toEqual([2n, 1n]);
    expect(await revisions({ before: 1n })).toEqual([]);
    expect(await revisions({ limit: 0 })).toEqual([]);
    const [newest] = await awaitResult(clock, collected(kv.history("a", { keysOnly: true })));
    expectTypeOf(newest).toEqualTypeOf<KeyPut | Deletion | undefined>();
    expect(newest).not.toHaveProperty("value");
  });
});

describe("kv.deletePrefix", () => {
  test("sends further requests until no key is left, and returns the number of deleted keys", async () => {
    const fixture = await connectedToStore();
    const { clock, kv, store } = fixture;
    await written(fixture, ["a", ""], ["b/1", ""], ["b/2", ""], ["b/3", ""], ["c", ""]);
    store.pageMax = 2;
    expect(await awaitResult(clock, kv.deletePrefix("b/"))).toEqual({ deleted: 3, revision: 7n });
    expect((await awaitResult(clock, collected(kv.range()))).map(({ key }) => key)).toEqual(["a", "c"]);
    expect(await awaitResult(clock, kv.deletePrefix("b/"))).toEqual({ deleted: 0, revision: 7n });
  });

  test("reports an unknown outcome after a timeout, which kv.outcome can resolve later", async () => {
    const fixture = await connectedToStore();
    const { clock, cluster, kv } = fixture;
    await written(fixture, ["b/1", ""]);
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    const error = await errorOf(clock, kv.deletePrefix("b/", { timeoutMs: 500 }), 1_000);
    expect(error).toBeInstanceOf(UnknownOutcomeError);
    for (const replica of cluster.replicas) replica.behaviour = null;
    const outcome = await awaitResult(clock, kv.outcome((error as UnknownOutcomeError).requestId), 5_000);
    expect(outcome).toMatchObject({ type: "replied", result: { type: "deletedRange", deleted: 1 } });
  });
});

describe("an SDK namespace (kv.namespace)", () => {
  test("confines reads, writes and deletions to its prefix, and strips the prefix from results", async () => {
    const fixture = await connectedToStore();
    const { clock, kv } = fixture;
    await written(fixture, ["app", "0"], ["app/", "0"], ["app0", "0"]);
    const app = kv.namespace("app/");
    await written({ ...fixture, kv: app }, ["a", "1"], ["b/1", "1"], ["b/2", "1"]);
    expect(await awaitResult(clock, kv.get("app/a"))).toMatchObject({ key: "app/a", value: "1" });
    expect(await awaitResult(clock, app.get("a"))).toMatchObject({ key: "a", keyBytes: utf8("a"), value: "1" });
    const keys = async (options: Parameters<typeof kv.range>[0]) =>
      (await awaitResult(clock, collected(app.range({ pageSize: 1, ...options })))).map(({ key }) => key);
    expect(await keys({})).toEqual(["a", "b/1", "b/2"]);
    expect(await keys({ reverse: true })).toEqual(["b/2", "b/1", "a"]);
    expect(await keys({ prefix: "b/" })).toEqual(["b/1", "b/2"]);
    expect(await keys({ from: "b", to: "b/2" })).toEqual(["b/1"]);
    expect(await awaitResult(clock, app.count())).toBe(3);
    expect((await awaitResult(clock, app.getMany(["a", "app"]))).map((entry) => entry?.key)).toEqual(["a", undefined]);
    expect(await awaitResult(clock, app.cas("a", { expect: "absent", value: "" }))).toMatchObject({ swapped: false });
    expect(await awaitResult(clock, app.namespace("b/").get("1"))).toMatchObject({ key: "1" });
    expect(await awaitResult(clock, app.delete("a"))).toMatchObject({ deleted: true });
    expect(await awaitResult(clock, app.deletePrefix(""))).toMatchObject({ deleted: 2 });
    expect((await awaitResult(clock, collected(kv.range()))).map(({ key }) => key)).toEqual(["app", "app/", "app0"]);
  });

  test("rejects an empty prefix, and counts the prefix towards the key length limit", async () => {
    const { clock, kv } = await connectedToStore();
    expect(() => kv.namespace("")).toThrow(expect.objectContaining({ code: "KEY_EMPTY" }));
    const deep = kv.namespace("n".repeat(KEY_BYTES_MAX));
    expect(await errorOf(clock, deep.put("a", ""))).toMatchObject({ code: "KEY_TOO_LARGE" });
    expect(await awaitResult(clock, deep.count({ prefix: "a" }))).toBe(0);
  });
});

describe("the SDK with a cluster below protocol level 2", () => {
  test("fails history reads, transactions, leases and locks with LEVEL_TOO_LOW, and changes no data", async () => {
    const fixture = await connected({ level: 0 });
    const { clock, kv } = fixture;
    await written(fixture, ["a", "1"]);
    const calls = [
      kv.get("a", { revision: 1n }),
      kv.page({ revision: 1n }),
      collected(kv.range({ revision: 1n })),
      kv.count(),
      collected(kv.history("a")),
      kv.getMany(["a"]),
      kv.deletePrefix("a"),
      kv.txn().do(op.delete("a")).commit(),
      kv.txn().do(op.get("a")).commit(),
      kv.lease(60),
      collected(kv.leases()),
      kv.revokeLease("0000000000000001"),
      kv.put("a", "2", { lease: "0000000000000001" }),
      kv.lock("l"),
      kv.elect("l", "me"),
      kv.compact(1n),
      kv.historyState(),
    ];
    for (const call of calls) {
      expect(await errorOf(clock, call, 1_000)).toMatchObject({ code: "LEVEL_TOO_LOW", detail: { needed: 2 } });
    }
    expect(await awaitResult(clock, kv.get("a"))).toMatchObject({ value: "1", modRevision: 1n });
  });
});
