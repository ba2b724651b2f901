/** The public API: arguments, results, codecs, ranges. */
import { describe, expect, expectTypeOf, test } from "vitest";
import { z } from "zod";
import { bytes, json, utf8 } from "../../../../client/base/codecs.ts";
import { ConflictError } from "../../../../client/base/errors.ts";
import type { Entry } from "../../../../client/base/kv-types.ts";
import { utf8 as utf8Bytes } from "../../../../protocol/base/bytes.ts";
import { EARLIER_LIMITS, KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { decodeResult } from "../../../support/results.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connected, errorOf } from "../fixture.ts";

async function collected<T>(entries: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const entry of entries) all.push(entry);
  return all;
}

describe("writes through the SDK", () => {
  test("put, delete and compare-and-swap honour their conditions and return the revision", async () => {
    const { clock, kv } = await connected();
    const run = <T>(promise: Promise<T>) => awaitResult(clock, promise);
    expect(await run(kv.put("a", "1", { ifAbsent: true }))).toEqual({ revision: 1n, createRevision: 1n, version: 1n });
    expect(await run(kv.put("a", "2", { ifRevision: 1n }))).toEqual({ revision: 2n, createRevision: 1n, version: 2n });
    await expect(errorOf(clock, kv.put("a", "3", { ifRevision: 1n }))).resolves.toMatchObject({ revision: 2n });
    await expect(errorOf(clock, kv.put("b", "3", { ifRevision: 7n }))).resolves.toMatchObject({ revision: 0n });
    await expect(errorOf(clock, kv.delete("a", { ifRevision: 1n }))).resolves.toBeInstanceOf(ConflictError);
    expect(await run(kv.cas("a", { expect: "absent", value: "x" }))).toEqual({ swapped: false, revision: 2n });
    expect(await run(kv.cas("a", { expect: 2n, value: "x" }))).toEqual({ swapped: true, revision: 3n });
    expect(await run(kv.cas("c", { expect: 5n, value: "x" }))).toEqual({ swapped: false, revision: 0n });
    expect(await run(kv.delete("a"))).toEqual({ deleted: true, revision: 4n });
    expect(await run(kv.delete("a"))).toEqual({ deleted: false, revision: 4n });
  });

  test.each([
    ["an empty key", "KEY_EMPTY", ""],
    ["a text key above 4 KiB", "KEY_TOO_LARGE", "k".repeat(KEY_BYTES_MAX + 1)],
    ["a binary key above 4 KiB", "KEY_TOO_LARGE", new Uint8Array(KEY_BYTES_MAX + 1)],
    ["a key with a lone UTF-16 surrogate", "INVALID_ARGUMENT", "\ud800"],
  ])("reject %s with %s before anything is sent", async (_, code, key) => {
    const { clock, cluster, kv } = await connected();
    for (const promise of [kv.put(key, ""), kv.get(key), kv.delete(key), kv.cas(key, { expect: 1n, value: "" })]) {
      expect(await errorOf(clock, promise)).toMatchObject({ code });
    }
    expect(cluster.replica(0).received).toHaveLength(0);
  });

  test("accept the largest key and value, and reject oversized values, invalid revisions and conflicting conditions", async () => {
    const { clock, kv } = await connected({ level: 0 });
    const key = "k".repeat(KEY_BYTES_MAX);
    await awaitResult(clock, kv.put(key, "v".repeat(EARLIER_LIMITS.valueBytes)));
    expect((await awaitResult(clock, kv.get(key), 500))?.value).toHaveLength(EARLIER_LIMITS.valueBytes);
    expect(await errorOf(clock, kv.put("a", "v".repeat(VALUE_BYTES_MAX)))).toMatchObject({
      code: "LEVEL_TOO_LOW",
      message: expect.stringContaining("kv view upgrade"),
    });
    const wrong = [
      [kv.put("a", "v".repeat(VALUE_BYTES_MAX + 1)), "VALUE_TOO_LARGE"],
      [kv.put("a", "", { ifRevision: -1n }), "INVALID_ARGUMENT"],
      [kv.put("a", "", { ifRevision: 2n ** 53n }), "INVALID_ARGUMENT"],
      [kv.put("a", "", { ifRevision: 1n, ifAbsent: true }), "INVALID_ARGUMENT"],
      [kv.put("a", "\udc00"), "INVALID_ARGUMENT"],
      [kv.service.invokeOrdered(new Uint8Array(2 * 1024 * 1024)), "REQUEST_TOO_LARGE"],
      [kv.outcome({ session: 0, sequence: 1 }), "INVALID_ARGUMENT"],
    ] as const;
    for (const [promise, code] of wrong) expect(await errorOf(clock, promise)).toMatchObject({ code });
  });

  test("reject invalid timeouts, deadlines and limits before sending, and accept Infinity", async () => {
    const { clock, cluster, kv } = await connected({ timeoutMs: Number.POSITIVE_INFINITY });
    const forEver = { timeoutMs: Number.POSITIVE_INFINITY, deadlineMs: Number.POSITIVE_INFINITY };
    await awaitResult(clock, kv.put("a", "1", forEver));
    await awaitResult(clock, kv.put("b", "2", { deadlineMs: clock.wallMs() + 5_000.5 }));
    const all = async (options: object): Promise<string[]> => {
      const keys: string[] = [];
      for await (const { key } of kv.range(options)) keys.push(key);
      return keys;
    };
    expect(await awaitResult(clock, all({ limit: Number.POSITIVE_INFINITY, timeoutMs: forEver.timeoutMs }))).toEqual([
      "a",
      "b",
    ]);
    const sent = cluster.replica(0).received.length;
    const text = "5000" as unknown as number;
    const wrong = [
      kv.put("a", "", { timeoutMs: Number.NaN }),
      kv.get("a", { timeoutMs: text }),
      kv.put("a", "", { deadlineMs: Number.NaN }),
      kv.service.invokeOrdered(new Uint8Array(1), { timeoutMs: text }),
      (async () => kv.service.invokeOrderedAsync(new Uint8Array(1), { timeoutMs: text }).result)(),
      kv.outcome({ session: 1, sequence: 1 }, { timeoutMs: text }),
      ...[{ limit: Number.NaN }, { limit: -1 }, { limit: text }, { pageSize: 0.5 }].map(all),
    ];
    for (const promise of wrong) expect(await errorOf(clock, promise)).toMatchObject({ code: "INVALID_ARGUMENT" });
    expect(cluster.replica(0).received).toHaveLength(sent);
  });

  test("return the store's INVALID_ARGUMENT refusal as the result of a malformed raw command (invokeOrdered)", async () => {
    const { clock, kv } = await connected();
    const result = await awaitResult(clock, kv.service.invokeOrdered(utf8Bytes("nonsense")));
    expect(decodeResult(result)).toMatchObject({ type: "refused", code: "INVALID_ARGUMENT" });
  });
});

describe("reads through the SDK", () => {
  test("fail with DECODE_FAILED on an unknown result format, and suggest that the cluster runs another service", async () => {
    const { clock, cluster, kv } = await connected();
    for (const replica of cluster.replicas)
      replica.behaviour = behaviours.says("OK", encodeResults([Uint8Array.of(1)]));
    const error = await errorOf(clock, kv.get("k"));
    expect(error).toMatchObject({ code: "DECODE_FAILED", message: expect.stringContaining("a service other than") });
  });

  test("return arbitrary binary keys and values unchanged", async () => {
    const { clock, kv } = await connected();
    const raw = kv.withCodec(bytes);
    const key = new Uint8Array([0, 255, 128, 10]);
    const value = Uint8Array.from({ length: 256 }, (_, at) => at);
    await awaitResult(clock, raw.put(key, value));
    const entry = await awaitResult(clock, raw.get(key));
    expect(entry?.keyBytes).toEqual(key);
    expect(entry?.value).toEqual(value);
    expect(await errorOf(clock, kv.get(key))).toMatchObject({ code: "DECODE_FAILED" });
  });

  test("return text unchanged, including a byte order mark", async () => {
    const { clock, kv } = await connected();
    for (const text of ["", "\ufeffmark", "grüße 🙂", "\0"]) {
      await awaitResult(clock, kv.put("\ufeffkey", text));
      expect(await awaitResult(clock, kv.get("\ufeffkey"))).toMatchObject({ key: "\ufeffkey", value: text });
    }
    expect((await awaitResult(clock, kv.page())).entries[0]?.key).toBe("\ufeffkey");
  });

  test("kv.range honours prefix, bounds, limit, reverse and keysOnly with any page size", async () => {
    const { clock, kv } = await connected();
    const keys = ["a", "b/1", "b/2", "b/3", "b\uffff", "c"];
    await awaitResult(clock, Promise.all(keys.map((key) => kv.put(key, `v ${key}`))));
    const names = async (options: Parameters<typeof kv.range>[0]) =>
      (await awaitResult(clock, collected(kv.range(options)))).map(({ key }) => key);
    for (const pageSize of [undefined, 1, 2, 100]) {
      const page = { pageSize };
      expect(await names({ ...page })).toEqual(keys);
      expect(await names({ ...page, prefix: "b/" })).toEqual(["b/1", "b/2", "b/3"]);
      expect(await names({ ...page, from: "b/2", to: "c" })).toEqual(["b/2", "b/3", "b\uffff"]);
      expect(await names({ ...page, prefix: "b/", reverse: true })).toEqual(["b/3", "b/2", "b/1"]);
      expect(await names({ ...page, limit: 4 })).toEqual(keys.slice(0, 4));
      expect(await names({ ...page, limit: 3, reverse: true })).toEqual(["c", "b\uffff", "b/3"]);
      expect(await names({ ...page, limit: 0 })).toEqual([]);
      expect(await names({ ...page, prefix: "z" })).toEqual([]);
    }
    const only = await awaitResult(clock, collected(kv.range({ keysOnly: true, pageSize: 2 })));
    expect(only.map((entry) => "value" in entry)).toEqual(keys.map(() => false));
  });

  test("kv.page returns the store revision and a continuation token, and rejects invalid options", async () => {
    const { clock, kv } = await connected();
    await awaitResult(clock, Promise.all(["a", "b", "c"].map((key) => kv.put(key, key))));
    const first = await awaitResult(clock, kv.page({ limit: 2 }));
    expect(first).toMatchObject({ revision: 3n, entries: [{ key: "a" }, { key: "b", value: "b" }] });
    if (first.continuation === null) throw new Error("there is more");
    const second = await awaitResult(clock, kv.page({ limit: 2, continuation: first.continuation }));
    expect(second).toMatchObject({ entries: [{ key: "c" }], continuation: null });
    const back = await awaitResult(clock, kv.page({ limit: 2, reverse: true }));
    const rest = await awaitResult(clock, kv.page({ limit: 2, reverse: true, continuation: back.continuation ?? "" }));
    expect(rest.entries.map(({ key }) => key)).toEqual(["a"]);
    for (const wrong of [{ continuation: "zz" }, { continuation: "" }, { limit: -1 }, { limit: 1.5 }]) {
      expect(await errorOf(clock, kv.page(wrong))).toMatchObject({ code: "INVALID_ARGUMENT" });
    }
  });

  test("kv.range stops before the next page after an abort", async () => {
    const { clock, kv } = await connected();
    await awaitResult(clock, Promise.all(["a", "b", "c"].map((key) => kv.put(key, key))));
    const controller = new AbortController();
    const seen: string[] = [];
    const reading = (async () => {
      for await (const { key } of kv.range({ pageSize: 1, signal: controller.signal })) {
        seen.push(key);
        controller.abort();
      }
    })();
    expect(await errorOf(clock, reading)).toMatchObject({ code: "ABORTED" });
    expect(seen).toEqual(["a"]);
  });
});

describe("the SDK's value codecs", () => {
  test("json validates values against its schema on both write and read", async () => {
    const { clock, kv } = await connected();
    const users = kv.withCodec(json(z.object({ name: z.string() })));
    await awaitResult(clock, users.put("u", { name: "Ada" }));
    const entry = await awaitResult(clock, users.get("u"));
    expectTypeOf(entry).toEqualTypeOf<Entry<{ name: string }> | null>();
    expect(entry?.value).toEqual({ name: "Ada" });
    expect(await errorOf(clock, users.put("u", { name: 1 } as unknown as { name: string }))).toMatchObject({
      code: "INVALID_ARGUMENT",
    });
    await awaitResult(clock, kv.put("u", '{"name":1}'));
    expect(await errorOf(clock, users.get("u"))).toMatchObject({ code: "DECODE_FAILED" });
    await awaitResult(clock, kv.put("u", "{"));
    expect(await errorOf(clock, kv.withCodec(json<unknown>()).get("u"))).toMatchObject({ code: "DECODE_FAILED" });
    expect(await errorOf(clock, kv.withCodec(json<unknown>()).put("u", undefined))).toMatchObject({
      code: "INVALID_ARGUMENT",
    });
  });

  test("utf8 and bytes reject values of the wrong type, and utf8 rejects invalid UTF-8", () => {
    expect(() => utf8.encode(1 as unknown as string)).toThrow(/must be a string, not number/);
    expect(() => bytes.encode("x" as unknown as Uint8Array)).toThrow(/must be a Uint8Array, not string/);
    expect(() => utf8.decode(new Uint8Array([255]))).toThrow(/not UTF-8/);
    const raw = new Uint8Array([1, 2]);
    expect(bytes.decode(raw)).not.toBe(raw);
  });

  test("json rejects a schema whose validation is asynchronous", () => {
    const codec = json<number>({ "~standard": { validate: (value) => Promise.resolve({ value: value as number }) } });
    expect(() => codec.decode(utf8Bytes("1"))).toThrow(/asynchronous/);
  });
});
