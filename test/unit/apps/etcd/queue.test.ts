/**
 * Calls of etcd's Lock and Campaign with one lease share one key. A call that fails must not release another's lock.
 */
import Long from "long";
import { expect, test, vi } from "vitest";
import { entriesOf, queueOf, waitUntilFirst } from "../../../../apps/etcd/queue.ts";
import { Commands } from "../../../../client/commands/commands.ts";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { findTwoHolders, type LockSystem } from "../../../support/lock-sequences.ts";
import { awaitResult } from "../../client/fixture.ts";
import { connectedToService } from "../../client/real-store.ts";
import { base64, startApiServer } from "./fixture.ts";

const name = utf8("l");

/** Two API servers with one client key, and the leases 1 and 2. */
async function startServers() {
  const service = await connectedToService();
  const [one, other] = [await startApiServer([], service), await startApiServer([], service)];
  for (const ID of [1, 2]) await one.call("etcdserverpb.Lease/LeaseGrant", { ID, TTL: 60 });
  const lock = (lease: number, { store } = one) => {
    const gone = new AbortController();
    const outcome = waitUntilFirst(store, { name, lease: Long.fromNumber(lease), value: null }, gone.signal).then(
      () => "held",
      () => "failed",
    );
    return { outcome, cancel: () => gone.abort() };
  };
  const readQueue = async (): Promise<string[]> => {
    await one.clock.advance(200);
    const { entries } = await awaitResult(one.clock, entriesOf(other.store, queueOf(name)));
    return entries.map(({ key }) => latin1(key));
  };
  return { kv: service.kv, cluster: service.cluster, one, other, lock, readQueue };
}

test("a cancelled etcd Lock call does not release the lock that its retry got through another API server", async () => {
  const { other, lock, readQueue } = await startServers();
  lock(1).cancel();
  const retry = lock(1, other);
  const queue = await readQueue();
  expect([await retry.outcome, queue]).toEqual(["held", ["l/1"]]);
});

test("a cancelled etcd Lock call does not release the lock that its lease already held", async () => {
  const { lock, readQueue } = await startServers();
  lock(1);
  expect(await readQueue()).toEqual(["l/1"]);
  lock(1).cancel();
  expect(await readQueue()).toEqual(["l/1"]);
});

test.for([0, 1, 2])("an etcd lock stays held if only call %i of three is not cancelled", async (kept) => {
  const { lock, readQueue } = await startServers();
  const calls = [lock(1), lock(1), lock(1)];
  for (const call of calls) if (call !== calls[kept]) call.cancel();
  expect(await readQueue()).toEqual(["l/1"]);
  expect(await calls[kept]?.outcome).toBe("held");
});

test("a waiter for an etcd lock keeps its place until its retry is cancelled too", async () => {
  const { lock, readQueue } = await startServers();
  lock(1);
  const [first, retry] = [lock(2), lock(2)];
  await readQueue();
  first.cancel();
  expect(await readQueue()).toEqual(["l/1", "l/2"]);
  retry.cancel();
  expect(await readQueue()).toEqual(["l/1"]);
});

test("the key of a cancelled etcd Lock call stays if it holds the lock, because a program may have read that", async () => {
  const { one, lock, readQueue } = await startServers();
  lock(1);
  const waiter = lock(2);
  expect(await readQueue()).toEqual(["l/1", "l/2"]);
  const unlocked = one.store.write({ type: "delete", key: utf8("l/1"), ifRevision: null });
  waiter.cancel();
  expect(await readQueue()).toEqual(["l/2"]);
  await unlocked;
});

test("a call that is cancelled during its first write leaves its key, which a library may have adopted", async () => {
  const { cluster, one, lock, readQueue } = await startServers();
  lock(1);
  await readQueue();
  cluster.paused = true;
  const waiter = lock(2);
  await one.clock.advance(200);
  waiter.cancel();
  cluster.resume();
  expect([await readQueue(), await readQueue()].at(-1)).toEqual(["l/1", "l/2"]);
});

test.each([{ name: base64("l") }, { value: base64("v") }])(
  "a Campaign with only %j can be repeated",
  async (fields) => {
    const { one } = await startServers();
    const campaign = () => one.call("v3electionpb.Election/Campaign", { ...fields, lease: 1 });
    const { leader } = await campaign();
    expect(await campaign()).toMatchObject({ leader });
  },
);

test("a repeated Campaign that is cancelled in a stall does not write its value afterwards", async () => {
  const { cluster, one } = await startServers();
  const named = { name: base64("l"), lease: 1 };
  await one.call("v3electionpb.Election/Campaign", { ...named, value: base64("first") });
  cluster.paused = true;
  const gone = new AbortController();
  one.start("v3electionpb.Election/Campaign", { ...named, value: base64("stale") }, gone.signal).catch(() => {});
  await one.clock.advance(200);
  gone.abort();
  cluster.resume();
  await one.clock.advance(1_000);
  expect(await one.call("v3electionpb.Election/Leader", { name: named.name })).toMatchObject({
    kv: { value: "first" },
  });
});

test.for([
  ["v3lockpb.Lock/Unlock", { key: base64("l/1") }],
  ["etcdserverpb.KV/DeleteRange", { key: base64("l/1") }],
  ["etcdserverpb.KV/DeleteRange", { key: base64("l/"), range_end: base64("l0") }],
  ["etcdserverpb.KV/Txn", { success: [{ request_delete_range: { key: base64("l/1") } }] }],
] as const)("%s that is cancelled in an outage is not sent afterwards", async ([method, request]) => {
  const { cluster, one, lock, readQueue } = await startServers();
  lock(1);
  await readQueue();
  for (const replica of cluster.replicas) cluster.disconnect(Object.assign(replica, { down: true }));
  await one.clock.advance(100);
  const gone = new AbortController();
  one.start(method, request, gone.signal).catch(() => {});
  await one.clock.advance(500);
  gone.abort();
  for (const replica of cluster.replicas) replica.down = false;
  await one.clock.advance(10_000);
  expect(await readQueue()).toEqual(["l/1"]);
});

test("a removal that is held up for long is not executed", async () => {
  const { cluster, one, lock, readQueue } = await startServers();
  lock(1);
  const waiter = lock(2);
  await readQueue();
  cluster.paused = true;
  waiter.cancel();
  await one.clock.advance(16_000);
  cluster.resume();
  expect(await readQueue()).toEqual(["l/1", "l/2"]);
});

test("an etcd Lock call that fails after joining the queue does not look refused", async () => {
  const { one, lock } = await startServers();
  lock(1);
  vi.spyOn(one.store, "read").mockRejectedValueOnce(new QuorateError("BUSY", "busy"));
  await expect(one.call("v3lockpb.Lock/Lock", { name: base64("l"), lease: 2 })).rejects.toThrow("request timed out");
});

test("a waiter for an etcd lock outlasts an outage", async () => {
  const { cluster, one, other, lock, readQueue } = await startServers();
  lock(1);
  const waiter = lock(2);
  await readQueue();
  const read = one.store.read.bind(one.store);
  vi.spyOn(one.store, "read").mockImplementationOnce((command, options) => {
    cluster.paused = true;
    return read(command, options);
  });
  await other.call("v3lockpb.Lock/Unlock", { key: base64("l/1") });
  await one.clock.advance(30_000);
  cluster.resume();
  await one.clock.advance(3_000);
  expect(await waiter.outcome).toBe("held");
});

test("a holder's repeated call writes its key again, and a Lock keeps its value", async () => {
  const { one } = await startServers();
  const named = { name: base64("l"), lease: 1 };
  const versions: unknown[] = [];
  for (const value of ["a", "a", null, "b"]) {
    if (value === null) await one.call("v3lockpb.Lock/Lock", named);
    else await one.call("v3electionpb.Election/Campaign", { ...named, value: base64(value) });
    const { entries } = await awaitResult(one.clock, entriesOf(one.store, queueOf(name), { keysOnly: false }));
    versions.push(entries.map((entry) => `${latin1(entry.value as Uint8Array)} ${entry.version}`).join());
  }
  expect(versions).toEqual(["a 1", "a 2", "a 3", "b 4"]);
});

test("Proclaim with lease 0 keeps the key's lease", async () => {
  const { one } = await startServers();
  await one.call("v3electionpb.Election/Campaign", { name: base64("l"), lease: 1 });
  const read = async () =>
    (await awaitResult(one.clock, entriesOf(one.store, queueOf(name), { keysOnly: false }))).entries[0];
  const before = await read();
  const leader = { name: base64("l"), key: base64("l/1"), rev: before?.createRevision };
  await one.call("v3electionpb.Election/Proclaim", { leader, value: base64("new") });
  expect(await read()).toMatchObject({ version: 2, lease: before?.lease });
});

test("an API server that stops first removes the keys of its waiting calls", async () => {
  const { one, lock, readQueue } = await startServers();
  lock(1);
  const waiter = lock(2);
  void one.store.finishing(waiter.outcome);
  await readQueue();
  waiter.cancel();
  const write = vi.spyOn(one.store, "write");
  await awaitResult(one.clock, one.store.finish(), 500);
  expect(write).toHaveResolvedTimes(1);
});

test("an etcd Lock call that has timed out in a stall does not release the lock of its retry", async () => {
  const { cluster, one, other, lock, readQueue } = await startServers();
  cluster.paused = true;
  lock(1);
  await one.clock.advance(11_000);
  const retry = lock(1, other);
  await one.clock.advance(2_000);
  cluster.resume();
  await one.clock.advance(3_000);
  expect([await retry.outcome, await readQueue()]).toEqual(["held", ["l/1"]]);
});

test("a waiter that is cancelled in an outage keeps its key, which a library may adopt elsewhere", async () => {
  const { cluster, one, lock, readQueue } = await startServers();
  lock(1);
  const waiter = lock(2);
  expect(await readQueue()).toEqual(["l/1", "l/2"]);
  for (const replica of cluster.replicas) cluster.disconnect(Object.assign(replica, { down: true }));
  await one.clock.advance(100);
  waiter.cancel();
  await one.clock.advance(2_000);
  for (const replica of cluster.replicas) replica.down = false;
  await one.clock.advance(10_000);
  expect(await readQueue()).toEqual(["l/1", "l/2"]);
});

test.for([
  ["cancelled", "database space exceeded"],
  ["unknown", "it is unknown whether the write was executed"],
  ["executed", "request timed out"],
] as const)("a write that some replicas refuse, and whose outcome is %s, gets: %s", async ([type, text]) => {
  const { kv, one } = await startServers();
  const refusal = new QuorateError("REFUSED", "a quorum refused", { reason: "STORAGE_FULL", outcome: "unknown" });
  vi.spyOn(Commands.prototype, "write").mockRejectedValueOnce(refusal);
  vi.spyOn(kv.service, "outcome").mockResolvedValueOnce({ type });
  await expect(one.call("etcdserverpb.KV/Put", { key: base64("k") })).rejects.toThrow(text);
});

test("a write that was in transit when the key was revoked is not reported as refused", async () => {
  const { kv, one } = await startServers();
  const revoked = (detail = {}) => new QuorateError("NOT_PERMITTED", "revoked", { reason: "NOT_PERMITTED", ...detail });
  vi.spyOn(Commands.prototype, "write").mockRejectedValueOnce(revoked({ outcome: "unknown" }));
  vi.spyOn(kv.service, "outcome").mockRejectedValueOnce(revoked());
  await expect(one.call("etcdserverpb.KV/Put", { key: base64("k") })).rejects.toMatchObject({
    code: 2,
    details: "it is unknown whether the write was executed; revoked",
  });
});

test.for([1, 2, 3, 4, 5, 6, 7, 8])(
  "a lock never has two holders in a random sequence of calls (seed %i)",
  async (seed) => {
    const { cluster, one, other } = await startServers();
    const system: LockSystem = {
      servers: [one.start, other.start],
      stall: () => Object.assign(cluster, { paused: true }),
      resume: () => cluster.resume(),
      pass: (ms) => one.clock.advance(ms),
    };
    const { violations, acquired } = await findTwoHolders(system, { seed, steps: 150 });
    expect(violations).toEqual([]);
    expect(acquired).toBeGreaterThan(0);
  },
);
