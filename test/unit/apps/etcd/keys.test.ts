// Tier: slow-unit
/** The etcd KV service (docs/reference/etcd.md), over the real key-value service. */
import { describe, expect, test } from "vitest";
import { type Answer, type ApiServer, base64, startApiServer } from "./fixture.ts";

const ALL = { key: base64("\0"), range_end: base64("\0") };

const put = (apiServer: ApiServer, key: string, value: string, more: object = {}): Promise<Answer> =>
  apiServer.call("etcdserverpb.KV/Put", { key: base64(key), value: base64(value), ...more });
const range = (apiServer: ApiServer, request: object): Promise<Answer> =>
  apiServer.call("etcdserverpb.KV/Range", request);
const keysOf = ({ kvs }: Answer): string[] => kvs.map(({ key }: Answer) => key);

/** The keys a, b, c and d. b was written twice, and the newest write is that of a. */
async function filled(): Promise<ApiServer> {
  const apiServer = await startApiServer();
  for (const [key, value] of ["a4", "b1", "c3", "d2", "b1", "a4"].map((text) => [...text])) {
    await put(apiServer, key as string, value as string);
  }
  return apiServer;
}

test("etcd Range returns the entries with their revisions, and the key count", async () => {
  const apiServer = await filled();
  const answer = await range(apiServer, { key: base64("a"), range_end: base64("c") });
  expect(answer).toMatchObject({ header: { revision: 6 }, count: 2, more: false });
  expect(answer.kvs).toMatchObject([
    { key: "a", value: "4", create_revision: 1, mod_revision: 6, version: 2, lease: 0 },
    { key: "b", value: "1", create_revision: 2, mod_revision: 5, version: 2 },
  ]);
  expect(await range(apiServer, { key: base64("b") })).toMatchObject({ count: 1, kvs: [{ key: "b" }] });
  expect(await range(apiServer, { key: base64("x") })).toMatchObject({ count: 0, kvs: [], header: { revision: 6 } });
  expect(keysOf(await range(apiServer, { key: base64("b"), range_end: base64("\0") }))).toEqual(["b", "c", "d"]);
  expect(keysOf(await range(apiServer, { key: base64("c"), range_end: base64("b") }))).toEqual([]);
});

test.each([
  ["returns keys in ascending order by default", {}, ["a", "b", "c", "d"]],
  ["returns keys in descending order with sort_order DESCEND", { sort_order: "DESCEND" }, ["d", "c", "b", "a"]],
  ["sorts by value with sort_target VALUE", { sort_target: "VALUE" }, ["b", "d", "c", "a"]],
  [
    "sorts by value even if keys_only omits the values",
    { sort_target: "VALUE", keys_only: true },
    ["b", "d", "c", "a"],
  ],
  [
    "sorts by modification revision, newest first, with sort_target MOD and DESCEND",
    { sort_target: "MOD", sort_order: "DESCEND" },
    ["a", "b", "d", "c"],
  ],
  [
    "sorts by creation revision, newest first, with sort_target CREATE and DESCEND",
    { sort_target: "CREATE", sort_order: "DESCEND" },
    ["d", "c", "b", "a"],
  ],
  [
    "sorts by version before it applies the limit, with sort_target VERSION",
    { sort_target: "VERSION", sort_order: "ASCEND", limit: 2 },
    ["c", "d"],
  ],
  ["omits keys last modified before min_mod_revision", { min_mod_revision: 5 }, ["a", "b"]],
  ["omits keys last modified after max_mod_revision", { max_mod_revision: 4 }, ["c", "d"]],
  [
    "returns only keys created between min_create_revision and max_create_revision",
    { min_create_revision: 2, max_create_revision: 3 },
    ["b", "c"],
  ],
  ["returns the keys that existed at a past revision", { revision: 3 }, ["a", "b", "c"]],
  ["returns the first keys and sets `more` if the limit is below the key count", { limit: 3 }, ["a", "b", "c"]],
  ["returns the last keys with a limit and sort_order DESCEND", { limit: 2, sort_order: "DESCEND" }, ["d", "c"]],
  ["returns all keys and does not set `more` if the limit equals the key count", { limit: 4 }, ["a", "b", "c", "d"]],
])("etcd Range %s", async (_, options, keys) => {
  const answer = await range(await filled(), { ...ALL, ...options });
  expect(keysOf(answer)).toEqual(keys);
  const { limit = 4, keys_only, revision } = options as { limit?: number; keys_only?: boolean; revision?: number };
  expect(answer.more).toBe(limit < 4);
  // The count does not depend on the limit and the filters.
  expect(answer.count).toBe(revision ?? 4);
  if (keys_only) expect(answer.kvs[0].value).toBe("");
});

test("etcd Range with count_only returns the count and no entries", async () => {
  expect(await range(await filled(), { ...ALL, count_only: true, limit: 1 })).toMatchObject({ count: 4, kvs: [] });
});

describe("etcd Put", () => {
  test("returns the previous entry with prev_kv", async () => {
    const apiServer = await startApiServer();
    expect((await put(apiServer, "a", "1", { prev_kv: true })).prev_kv).toBeNull();
    expect(await put(apiServer, "a", "2", { prev_kv: true })).toMatchObject({
      header: { revision: 2 },
      prev_kv: { value: "1", mod_revision: 1 },
    });
  });

  test("keeps the key's lease with ignore_lease and its value with ignore_value", async () => {
    const apiServer = await startApiServer();
    await apiServer.call("etcdserverpb.Lease/LeaseGrant", { TTL: 60, ID: 77 });
    await put(apiServer, "a", "1", { lease: 77 });
    await put(apiServer, "a", "2", { ignore_lease: true });
    expect((await range(apiServer, { key: base64("a") })).kvs).toMatchObject([{ value: "2", lease: 77 }]);
    await put(apiServer, "a", "", { ignore_value: true });
    expect((await range(apiServer, { key: base64("a") })).kvs).toMatchObject([{ value: "2", lease: 0, version: 3 }]);
  });

  test.each([
    ["an empty key", { key: "" }, "etcdserver: key is not provided"],
    ["a value together with ignore_value", { ignore_value: true }, "etcdserver: value is provided"],
    ["a lease together with ignore_lease", { ignore_lease: true, lease: 5 }, "etcdserver: lease is provided"],
    ["ignore_value for an absent key", { ignore_value: true, value: "" }, "etcdserver: key not found"],
    ["an unknown lease", { lease: 5 }, "etcdserver: requested lease not found"],
    ["an oversized value", { value: base64("x".repeat(1.5 * 2 ** 20 + 1)) }, "etcdserver: request is too large"],
    ["an oversized key", { key: base64("x".repeat(5_000)) }, "etcdserver: request is too large"],
  ])("rejects %s with etcd's error message", async (_, wrong, message) => {
    const apiServer = await startApiServer();
    const putting = put(apiServer, "a", "1", wrong);
    await expect(putting).rejects.toMatchObject({ details: message });
  });
});

test("etcd DeleteRange returns the number of deleted keys, and their entries with prev_kv", async () => {
  const apiServer = await filled();
  const remove = (request: object) => apiServer.call("etcdserverpb.KV/DeleteRange", request);
  expect(await remove({ key: base64("x") })).toMatchObject({ deleted: 0, header: { revision: 6 } });
  expect(await remove({ key: base64("a"), prev_kv: true })).toMatchObject({
    deleted: 1,
    header: { revision: 7 },
    prev_kvs: [{ value: "4" }],
  });
  const rest = await remove({ ...ALL, prev_kv: true });
  expect(rest).toMatchObject({ deleted: 3, header: { revision: 8 } });
  expect(rest.prev_kvs.map(({ key }: Answer) => key)).toEqual(["b", "c", "d"]);
  expect(await remove(ALL)).toMatchObject({ deleted: 0 });
});

describe("etcd Txn", () => {
  const txn = (apiServer: ApiServer, request: object): Promise<Answer> =>
    apiServer.call("etcdserverpb.KV/Txn", request);
  const value = (key: string, text: string): object => ({ request_put: { key: base64(key), value: base64(text) } });
  const read = { request_range: ALL };

  test("executes the selected branch at a single revision, including nested transactions", async () => {
    const apiServer = await filled();
    const inner = {
      compare: [{ target: "VALUE", result: "EQUAL", key: base64("a"), value: base64("no") }],
      success: [value("e", "no")],
      failure: [value("e", "yes"), { request_range: { key: base64("e") } }],
    };
    const answer = await txn(apiServer, {
      compare: [
        { target: "VERSION", result: "GREATER", key: base64("a"), version: 1 },
        { target: "CREATE", result: "EQUAL", key: base64("x") },
        { target: "MOD", result: "LESS", ...ALL, mod_revision: 7 },
        { target: "LEASE", result: "EQUAL", key: base64("a") },
      ],
      success: [
        { request_put: { key: base64("a"), value: base64("5"), prev_kv: true } },
        { request_delete_range: { key: base64("b"), prev_kv: true } },
        { request_txn: inner },
        read,
      ],
      failure: [value("wrong", "")],
    });
    expect(answer).toMatchObject({ succeeded: true, header: { revision: 7 } });
    const [changed, removed, nested, all] = answer.responses;
    expect(changed.response_put).toMatchObject({ header: { revision: 7 }, prev_kv: { value: "4" } });
    expect(removed.response_delete_range).toMatchObject({ deleted: 1, prev_kvs: [{ key: "b" }] });
    expect(nested.response_txn).toMatchObject({
      succeeded: false,
      responses: [{ response_put: {} }, { response_range: { kvs: [{ value: "yes", mod_revision: 7 }] } }],
    });
    expect(keysOf(all.response_range)).toEqual(["a", "c", "d", "e"]);
  });

  test("returns no long range that lacks a key which is put before it and deleted after it", async () => {
    const apiServer = await startApiServer();
    for (const key of ["a", "b", "c"]) await put(apiServer, key, "x".repeat(200_000));
    const nested = (step: object): object => ({ request_txn: { success: [step] } });
    const [putD, deleteD] = [nested(value("d", "")), nested({ request_delete_range: { key: base64("d") } })];
    await expect(txn(apiServer, { success: [putD, read, deleteD] })).rejects.toThrow("request timed out");
    const { responses } = await txn(apiServer, { success: [putD, deleteD, read, value("e", "")] });
    expect(keysOf(responses[2].response_range)).toEqual(["a", "b", "c"]);
  });

  test.each([
    ["EQUAL", -1, false],
    ["NOT_EQUAL", -1, true],
    ["GREATER", -1, true],
    ["LESS", -1, false],
    ["LESS", "9000000000000000000", true],
    ["GREATER", 1, true],
    ["EQUAL", 2, true],
  ])("evaluates the comparison 'version %s %s' as %s for a key at version 2", async (result, version, succeeded) => {
    const compare = [{ target: "VERSION", result, key: base64("a"), version }];
    expect(await txn(await filled(), { compare })).toMatchObject({ succeeded, header: { revision: 6 } });
  });

  test("returns all entries of large ranges, each reflecting the transaction's earlier writes", async () => {
    const apiServer = await startApiServer();
    const large = "x".repeat(100_000);
    for (const key of ["a", "b", "c", "d", "e", "f"]) await put(apiServer, key, `${key}${large}`);
    const { responses } = await txn(apiServer, {
      success: [
        read,
        value("f", `F${large}`),
        { request_delete_range: { key: base64("b"), prev_kv: true } },
        read,
        { request_range: { ...ALL, count_only: true } },
        value("e", `E${large}`),
        { request_range: { ...ALL, sort_order: "DESCEND", limit: 4 } },
        { request_range: { ...ALL, revision: 4 } },
      ],
    });
    const shown = responses.map(({ response_range: answer }: Answer) =>
      answer ? answer.kvs.map((entry: Answer) => entry.value[0]).join("") : null,
    );
    expect(shown).toEqual(["abcdef", null, null, "acdeF", "", null, "FEdc", "abcd"]);
    expect(responses[4].response_range.count).toBe(5);
    expect(responses[6].response_range).toMatchObject({ count: 5, more: true });
  });

  test.each([
    [
      "two puts of the same key",
      { success: [value("a", "1"), value("a", "2")] },
      "etcdserver: duplicate key given in txn request",
    ],
    ["an empty operation", { success: [{}] }, "etcdserver: key not found"],
    ["a range without a key", { success: [{ request_range: { key: "" } }] }, "etcdserver: key is not provided"],
    [
      "too many operations",
      { success: Array.from({ length: 1_100 }, () => read) },
      "etcdserver: too many operations in txn request",
    ],
  ])("rejects %s with etcd's error message", async (_, request, details) => {
    await expect(txn(await startApiServer(), request)).rejects.toMatchObject({ details });
  });
});

test("etcd Range rejects a compacted revision, and Compact rejects a future or already compacted one", async () => {
  const apiServer = await filled();
  const compact = (revision: number) => apiServer.call("etcdserverpb.KV/Compact", { revision });
  await expect(compact(9)).rejects.toThrow("etcdserver: mvcc: required revision is a future revision");
  await compact(4);
  const message = "etcdserver: mvcc: required revision has been compacted";
  await expect(range(apiServer, { ...ALL, revision: 3 })).rejects.toMatchObject({ details: message });
  await expect(compact(4)).rejects.toMatchObject({ details: message });
  expect(keysOf(await range(apiServer, { ...ALL, revision: 4 }))).toEqual(["a", "b", "c", "d"]);
});

test("an etcd Txn whose ranges are too much work for one request completes them from the history", async () => {
  const apiServer = await startApiServer();
  for (let from = 0; from < 2_000; from += 1_000) {
    const success = Array.from({ length: 1_000 }, (_, at) => ({ request_put: { key: base64(`k${from + at}`) } }));
    await apiServer.call("etcdserverpb.KV/Txn", { success });
  }
  const all = { key: base64("k"), range_end: base64("l") };
  const success = [...Array(10).fill({ request_range: all }), { request_delete_range: { ...all, prev_kv: true } }];
  const { responses } = await apiServer.call("etcdserverpb.KV/Txn", { success });
  const lists = responses.map((each: Answer) => each.response_range?.kvs ?? each.response_delete_range.prev_kvs);
  expect(lists.map((list: unknown[]) => list.length)).toEqual(Array(11).fill(2_000));
  expect((await range(apiServer, all)).count).toBe(0);
});
