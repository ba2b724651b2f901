/** Every revision in a response can be used as etcd clients expect (docs/reference/etcd.md, "Revisions"). */

import { expect, test, vi } from "vitest";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { awaitResult } from "../../client/fixture.ts";
import { connectedToService } from "../../client/real-store.ts";
import { type Answer, type ApiServer, base64, startApiServer } from "./fixture.ts";

const ALL = { key: base64("\0"), range_end: base64("\0") };
const KV = "etcdserverpb.KV";

/** Two API servers of one cluster, and a client of the SDK. */
async function started() {
  const service = await connectedToService();
  const [one, other] = [await startApiServer([], service), await startApiServer([], service)];
  const { clock, kv } = service;
  const put = async (key: string, value = "") => Number((await awaitResult(clock, kv.put(key, value))).revision);
  /** The replicas remove changes when they are old enough, and only at the end of a batch. */
  const age = async (): Promise<void> => {
    for (let second = 0; second < 60; second += 10) {
      await clock.advance(10_000);
      await awaitResult(clock, kv.delete("absent"));
    }
  };
  return { one, other, clock, kv, put, age, startOther: () => startApiServer([], service) };
}

async function watched(apiServer: ApiServer, start_revision: number) {
  const stream = apiServer.stream("etcdserverpb.Watch/Watch");
  await stream.send({ create_request: { ...ALL, start_revision, prev_kv: true } });
  await apiServer.clock.advance(500);
  stream.cancel();
  const events = stream.answers
    .flatMap((answer) => answer.events)
    .map(({ kv }: Answer) => `${kv.key}@${kv.mod_revision}`);
  return { events, compacted: stream.answers.at(-1).compact_revision, created: stream.answers[0].header.revision };
}

test("the etcd API starts an empty cluster at revision 1, without a watch event for it", async () => {
  const first = 1;
  const { one, other, clock, put } = await started();
  for (const { store } of [one, other]) await awaitResult(clock, store.compaction.firstRevision());
  expect(await one.call(`${KV}/Range`, { ...ALL, revision: 1, count_only: true })).toMatchObject({
    header: { revision: first },
  });
  expect(await put("a")).toBe(first + 1);
  expect((await watched(one, 1)).events).toEqual([`a@${first + 1}`]);
});

test("after an etcd Compact, the compaction revision stays readable and watchable through every etcd API server", async () => {
  const { one, other, put, age } = await started();
  for (const key of ["a", "b", "c"]) await put(key);
  await one.call(`${KV}/DeleteRange`, { key: base64("a") });
  await expect(one.call(`${KV}/Compact`, { revision: 5 })).rejects.toThrow("future revision");
  await one.call(`${KV}/Compact`, { revision: 4 });
  await age();
  for (const apiServer of [one, other]) {
    expect(await watched(apiServer, 3)).toMatchObject({ events: [], compacted: 4 });
    expect(await watched(apiServer, 4)).toMatchObject({ events: ["a@4"], compacted: 0 });
    expect(await apiServer.call(`${KV}/Range`, { ...ALL, revision: 4 })).toMatchObject({ count: 2 });
    expect(await apiServer.call("etcdserverpb.Maintenance/HashKV")).toMatchObject({ compact_revision: 4 });
  }
  const stream = one.stream("etcdserverpb.Watch/Watch");
  await stream.send({ create_request: { ...ALL, start_revision: 4, prev_kv: true } });
  expect(stream.answers.at(-1).events).toMatchObject([{ kv: { key: "a" }, prev_kv: null }]);
  await expect(other.call(`${KV}/Compact`, { revision: 3 })).rejects.toThrow("has been compacted");
});

test("a Compact through one etcd API server immediately applies to all reads through another", async () => {
  const { one, put, startOther } = await started();
  for (const key of ["a", "b", "c", "d"]) await put(key);
  await one.call(`${KV}/Compact`, { revision: 2 });
  await one.call(`${KV}/Compact`, { revision: 3 });
  const calls = (revision: number) =>
    [
      [`${KV}/Range`, { ...ALL, revision }],
      [`${KV}/Txn`, { success: [{ request_txn: { success: [{ request_range: { ...ALL, revision } }] } }] }],
      ["etcdserverpb.Maintenance/HashKV", { revision }],
    ] as const;
  for (const [method, request] of [...calls(2), [`${KV}/Compact`, { revision: 3 }] as const]) {
    await expect((await startOther()).call(method, request), method).rejects.toThrow("has been compacted");
  }
  const stream = (await startOther()).stream(`${KV}/RangeStream`);
  await stream.send({ ...ALL, revision: 2 });
  expect(stream.answers).toEqual([]);
  for (const [method, request] of calls(3)) await (await startOther()).call(method, request);
});

test("an etcd Compact at a large deletion frees its values, and a watch can resume from the reported compact_revision", async () => {
  const { one, other, clock, kv, put, age } = await started();
  await one.call(`${KV}/Txn`, {
    success: Array.from({ length: 20 }, (_, at) => ({ request_put: { key: base64(`k${at}`) } })),
  });
  await one.call(`${KV}/DeleteRange`, ALL);
  await one.call(`${KV}/Compact`, { revision: 2 });
  await age();
  expect(await awaitResult(clock, kv.historyState())).toMatchObject({ oldest: 2n, revision: 2n });
  const { compacted } = await watched(other, 1);
  expect(await other.call(`${KV}/Range`, { ...ALL, revision: compacted })).toMatchObject({ count: 0 });
  const revision = await put("a");
  expect(await watched(other, compacted)).toMatchObject({ events: [`a@${revision}`], compacted: 0 });
});

test("an etcd watch can start at the revision of a read even when all history is compacted", async () => {
  const { one, clock, kv, put, age } = await started();
  await awaitResult(clock, kv.compact(BigInt(await put("a"))));
  await age();
  const { header } = await one.call(`${KV}/Range`, ALL);
  const revision = await put("b");
  expect(await watched(one, header.revision)).toMatchObject({ events: [`b@${revision}`], compacted: 0 });
});

test("etcd response headers carry the latest revision, even if another client wrote it", async () => {
  const { one, put } = await started();
  await put("a");
  for (const [path, request] of [
    [`${KV}/Range`, { ...ALL, revision: 1 }],
    [`${KV}/Range`, { ...ALL, revision: 1, limit: 1, serializable: true }],
    ["etcdserverpb.Lease/LeaseGrant", { ID: 7, TTL: 600 }],
    ["etcdserverpb.Lease/LeaseTimeToLive", { ID: 7 }],
    ["etcdserverpb.Lease/LeaseTimeToLive", { ID: 8 }],
    ["etcdserverpb.Lease/LeaseLeases", {}],
    ["etcdserverpb.Maintenance/Alarm", {}],
    ["etcdserverpb.Auth/AuthStatus", {}],
  ] as const) {
    const revision = await put("a");
    expect((await one.call(path, request)).header.revision, path).toBe(revision);
  }
  const beforeRenewal = await put("a");
  const renewals = one.stream("etcdserverpb.Lease/LeaseKeepAlive");
  await renewals.send({ ID: 7 });
  expect(renewals.answers).toMatchObject([{ TTL: 600, header: { revision: beforeRenewal } }]);
  const beforeWatch = await put("a");
  expect((await watched(one, 2)).created).toBe(beforeWatch);
});

test("the chunks of an etcd RangeStream add up to the response of the same Range", async () => {
  const { one, put } = await started();
  for (const key of "abcde") await put(key, key.repeat(100_000));
  await put("a", "new");
  for (const [request, parts] of [
    [ALL, 2],
    [{ ...ALL, revision: 5 }, 3],
    [{ ...ALL, revision: 5, limit: 3 }, 2],
    [{ ...ALL, limit: 5, keys_only: true }, 1],
    [{ ...ALL, count_only: true }, 1],
    [{ ...ALL, sort_order: "DESCEND", limit: 1 }, 1],
    [{ key: base64("a") }, 1],
    [{ key: base64("x"), range_end: base64("y") }, 1],
  ] as const) {
    const stream = one.stream(`${KV}/RangeStream`);
    await stream.send(request);
    await stream.ended;
    const answers = stream.answers.map(({ range_response }) => range_response);
    expect(answers.map(({ header }) => header !== null)).toEqual([...Array(parts - 1).fill(false), true]);
    expect({ ...answers.at(-1), kvs: answers.flatMap(({ kvs }) => kvs) }).toEqual(
      await one.call(`${KV}/Range`, request),
    );
  }
});

test("etcd Range can paginate past a key of the maximum length", async () => {
  const { one, put } = await started();
  const longest = "k".repeat(4_096);
  for (const key of [longest, "l"]) await put(key);
  const next = base64(`${longest}\0`);
  expect(await one.call(`${KV}/Range`, { ...ALL, key: next })).toMatchObject({ kvs: [{ key: "l" }] });
  expect(await one.call(`${KV}/Range`, { ...ALL, range_end: next })).toMatchObject({ kvs: [{ key: longest }] });
});

test.for([
  ["DeleteRange", { ...ALL, prev_kv: true }],
  ["Txn", { success: [{ request_range: ALL }, { request_delete_range: ALL }] }],
] as const)("an executed etcd %s does not look refused if its later pages cannot be read", async ([name, request]) => {
  const { one, put } = await started();
  for (const key of "abc") await put(key, key.repeat(150_000));
  one.store.readPast = () => Promise.reject({ code: "BUSY" });
  await expect(one.call(`${KV}/${name}`, request)).rejects.toThrow("request timed out");
  expect(await one.call(`${KV}/Range`, ALL)).toMatchObject({ count: 0 });
});

test("an etcd Txn whose branch changed nothing keeps the error of a later page", async () => {
  const { one, put } = await started();
  for (const key of "abc") await put(key, key.repeat(150_000));
  one.store.readPast = () => Promise.reject({ code: "BUSY" });
  const request = { success: [{ request_range: ALL }], failure: [{ request_delete_range: ALL }] };
  await expect(one.call(`${KV}/Txn`, request)).rejects.toThrow("too many requests");
});

test("an executed etcd LeaseGrant does not look refused if the revision cannot be read", async () => {
  const { one } = await started();
  const grant = () => one.call("etcdserverpb.Lease/LeaseGrant", { ID: 7, TTL: 60 });
  vi.spyOn(one.store, "read").mockRejectedValue({ code: "BUSY" });
  await expect(grant()).rejects.toThrow("request timed out");
  await expect(grant()).rejects.toThrow("lease already exists");
});

test("an etcd DeleteRange does not look refused if only its first step was executed", async () => {
  const service = await connectedToService();
  const one = await startApiServer([], service);
  const write = one.store.write.bind(one.store);
  const keys = Array.from({ length: 700 }, (_, at) => utf8(`${at}`.padEnd(4_000, "x")));
  const puts = keys.map((key) => write({ type: "put", key, value: EMPTY, ifRevision: null }));
  await awaitResult(service.clock, Promise.all(puts), 5_000);
  vi.spyOn(one.store, "write").mockImplementationOnce(write).mockRejectedValueOnce({ code: "BUSY" });
  await expect(one.call(`${KV}/DeleteRange`, ALL)).rejects.toThrow("request timed out");
  const { count } = await one.call(`${KV}/Range`, { ...ALL, count_only: true });
  expect(count).toBeLessThan(keys.length);
});

test.for(["request_put", "request_range"])(
  "a transaction with a %s fails for a compacted revision only if that branch runs",
  async (operation) => {
    const { one, put } = await started();
    const [old, newest] = [await put("a"), await put("a")];
    await one.call(`${KV}/Compact`, { revision: newest });
    const step = { [operation]: { key: base64("b") } };
    const branches = { success: [step], failure: [step, { request_range: { key: base64("a"), revision: old } }] };
    const ifAt = (mod_revision: unknown) =>
      one.call(`${KV}/Txn`, { compare: [{ key: base64("a"), target: "MOD", mod_revision }], ...branches });
    await expect(ifAt(old)).rejects.toThrow("required revision has been compacted");
    expect(await one.call(`${KV}/Range`, { key: base64("b") })).toMatchObject({ count: 0 });
    expect(await ifAt(newest)).toMatchObject({ succeeded: true });
  },
);
