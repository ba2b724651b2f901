/**
 * Calls of etcd's Lock and Campaign with one lease share one key. A call that fails must not release another's lock.
 */
import Long from "long";
import { expect, test, vi } from "vitest";
import { entriesOf, queueOf, waitUntilFirst } from "../../../../apps/etcd/queue.ts";
import { EMPTY, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { awaitResult } from "../../client/fixture.ts";
import { connectedToService } from "../../client/real-store.ts";
import { startApiServer } from "./fixture.ts";

const name = utf8("l");

/** Two API servers with one client key, and the leases 1 and 2. */
async function startServers() {
  const service = await connectedToService();
  const [one, other] = [await startApiServer([], service), await startApiServer([], service)];
  for (const ID of [1, 2]) await one.call("etcdserverpb.Lease/LeaseGrant", { ID, TTL: 60 });
  const lock = (lease: number, { store } = one) => {
    const gone = new AbortController();
    const outcome = waitUntilFirst(store, { name, lease: Long.fromNumber(lease), value: EMPTY }, gone.signal).then(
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
  return { cluster: service.cluster, one, other, lock, readQueue };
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

test("a cancelled etcd Lock call releases a lock that only it has asked for", async () => {
  const { lock, readQueue } = await startServers();
  lock(1).cancel();
  expect(await readQueue()).toEqual([]);
});

test("an etcd lock stays free if a call and all its retries are cancelled while their writes are pending", async () => {
  const { lock, readQueue } = await startServers();
  for (let attempt = 0; attempt < 3; attempt++) lock(1).cancel();
  expect(await readQueue()).toEqual([]);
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

test("an etcd Lock call that fails after joining the queue does not block the lock", async () => {
  const { one, lock, readQueue } = await startServers();
  vi.spyOn(one.store, "read").mockRejectedValueOnce(new Error("busy"));
  const { outcome } = lock(1);
  const queue = await readQueue();
  expect([await outcome, queue]).toEqual(["failed", []]);
});

test.for([0, 1])("an etcd lock stays free after a call has timed out in a stall (%i retries)", async (retries) => {
  const { cluster, one, lock, readQueue } = await startServers();
  cluster.paused = true;
  const { outcome } = lock(1);
  await one.clock.advance(11_000);
  expect(await outcome).toBe("failed");
  if (retries > 0) lock(1).cancel();
  await one.clock.advance(2_000);
  cluster.resume();
  await one.clock.advance(3_000);
  expect(await readQueue()).toEqual([]);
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

test("a waiter for an etcd lock leaves the queue although it is cancelled during a long outage", async () => {
  const { cluster, one, lock, readQueue } = await startServers();
  lock(1);
  const waiter = lock(2);
  expect(await readQueue()).toEqual(["l/1", "l/2"]);
  for (const replica of cluster.replicas) cluster.disconnect(Object.assign(replica, { down: true }));
  await one.clock.advance(100);
  waiter.cancel();
  await one.clock.advance(20_000);
  for (const replica of cluster.replicas) replica.down = false;
  await one.clock.advance(10_000);
  expect(await readQueue()).toEqual(["l/1"]);
});

test("an etcd lock stays free if a copy of its write is refused, and another is executed", async () => {
  const { cluster, one, lock, readQueue } = await startServers();
  const write = one.store.write.bind(one.store);
  vi.spyOn(one.store, "write").mockImplementationOnce((command) =>
    write(command, { timeoutMs: 100 }).catch(({ detail }) => {
      throw new QuorateError("STORAGE_FULL", "the disks are full", detail);
    }),
  );
  cluster.paused = true;
  const { outcome } = lock(1);
  await one.clock.advance(2_000);
  cluster.resume();
  await one.clock.advance(3_000);
  const queue = await readQueue();
  expect([await outcome, queue]).toEqual(["failed", []]);
});
