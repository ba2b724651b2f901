/** Ranges that span several pages, and paginated lists at one revision. */
import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { loadDefinitions } from "../../../../apps/etcd/definitions/load.ts";
import { encodeEntries } from "../../../../apps/etcd/encoded-entries.ts";
import { status } from "../../../../apps/etcd/errors.ts";
import { keyValueOf } from "../../../../apps/etcd/operations.ts";
import { EMPTY } from "../../../../protocol/base/bytes.ts";
import { type Answer, base64, startApiServer } from "./fixture.ts";

test("the etcd API's own encoder for Range entries produces the same bytes as protobufjs", async () => {
  const type = loadDefinitions().lookupType("etcdserverpb.RangeResponse");
  const number = fc.oneof(
    fc.constantFrom(1, 127, 128, 16_383, 16_384, 2 ** 32),
    fc.maxSafeNat().map((n) => n || 1),
  );
  const entry = fc.record({
    key: fc.uint8Array({ minLength: 1, maxLength: 200, size: "max" }),
    value: fc.option(fc.uint8Array({ minLength: 1, maxLength: 200, size: "max" })),
    createRevision: number,
    modRevision: number,
    version: number,
    lease: fc.oneof(fc.constant(EMPTY), fc.uint8Array({ minLength: 8, maxLength: 8, min: 1 })),
  });
  await fc.assert(
    fc.property(fc.array(entry), (entries) => {
      const expected = type.encode({ kvs: entries.map(keyValueOf) }).finish();
      expect(Buffer.compare(encodeEntries(entries), expected)).toBe(0);
    }),
  );
});

async function withKeys(value: string) {
  const server = await startApiServer();
  const put = (key: string): Promise<Answer> =>
    server.call("etcdserverpb.KV/Put", { key: base64(key), value: base64(value) });
  for (const key of "abcdefg") await put(key);
  const read = vi.spyOn(server.store, "read");
  /** Keys, count and `more`, and whether the cluster had to count. */
  const list = async (key: string, fields: object): Promise<string> => {
    read.mockClear();
    const request = { key: base64(key), range_end: base64("x"), ...fields };
    const { kvs, count, more } = await server.call("etcdserverpb.KV/Range", request);
    expect(kvs.every((kv: Answer) => kv.value === value)).toBe(true);
    const counted = read.mock.calls.some(([{ type }]) => type === "txn");
    return `${kvs.map((kv: Answer) => kv.key).join("")} of ${count}${more ? ", more" : ""}${counted ? ", counted" : ""}`;
  };
  return { server, read, put, list, revision: server.store.revision };
}

test.each([1, 100_000])(
  "a paginated etcd Range over %i-byte values counts the keys only once per revision",
  async (bytes) => {
    const { put, list, revision } = await withKeys("v".repeat(bytes));
    expect(await list("a", {})).toBe("abcdefg of 7");
    expect(await list("a", { limit: 3 })).toBe("abc of 7, more, counted");
    await put("h");
    expect(await list("c\0", { limit: 3, revision })).toBe("def of 4, more");
    expect(await list("f\0", { limit: 3, revision })).toBe("g of 1");
    expect(await list("c\0", { limit: 4, revision })).toBe("defg of 4");
  },
);

test("the etcd API does not reuse a cached Range key count for another revision or range", async () => {
  const { put, list, revision } = await withKeys("v");
  await list("a", { limit: 2 });
  await put("h");
  expect(await list("b\0", { limit: 2 })).toBe("cd of 6, more, counted");
  expect(await list("b\0", { limit: 2, revision, range_end: base64("f") })).toBe("cd of 3, more, counted");
  expect(await list("b", { limit: 2, revision })).toBe("bc of 6, more, counted");
});

test("the etcd API does not cache the key count of a serializable Range", async () => {
  const { list, revision } = await withKeys("v");
  expect(await list("a", { limit: 2, serializable: true })).toBe("ab of 7, more, counted");
  expect(await list("b\0", { limit: 2, revision })).toBe("cd of 5, more, counted");
});

test("etcd Range stops reading pages from the cluster when the client cancels the call", async () => {
  const { server, read } = await withKeys("v".repeat(100_000));
  const request = { key: base64("a"), range_end: base64("x") };
  const answer = server.call("etcdserverpb.KV/Range", request, { signal: AbortSignal.abort() });
  await expect(answer).rejects.toMatchObject({ code: status.CANCELLED });
  expect(read.mock.calls.filter(([{ type }]) => type === "rangeAt").length).toBeLessThan(3);
});

test("etcd Range fails for a compacted revision even if its key count is cached", async () => {
  const { server, put, list, revision } = await withKeys("v");
  await list("a", { limit: 2 });
  await put("h");
  await server.call("etcdserverpb.KV/Compact", { revision: revision + 1 });
  await expect(list("b\0", { limit: 2, revision })).rejects.toThrow("has been compacted");
});
