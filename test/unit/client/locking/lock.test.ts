/**
 * Locks and elections: ordering, a frozen holder, fencing, and waiters that give up (docs/internals/store.md,
 * "Clients").
 */
import { describe, expect, test } from "vitest";
import type { Kv } from "../../../../client/kv/kv.ts";
import { compare, op } from "../../../../client/kv/operations.ts";
import type { Lock, LockOptions } from "../../../../client/locking/lock.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connectedToStore, errorOf, type Fixture, opened } from "../fixture.ts";

/** Requests the lock, and appends `name` to `acquired` when it is acquired. */
function requestLock(
  kv: Kv<string>,
  acquired: string[],
  { name, ...options }: LockOptions & { name: string },
): Promise<Lock> {
  const lock = kv.lock("l", options);
  lock.then(
    () => acquired.push(name),
    () => acquired.push(`not ${name}`),
  );
  return lock;
}

async function clients({ cluster, clock }: Fixture, count: number): Promise<Kv<string>[]> {
  const all: Kv<string>[] = [];
  for (let index = 0; index < count; index++) all.push(await awaitResult(clock, opened(cluster, clock)));
  return all;
}

const write = (kv: Kv<string>, lock: Lock, value: string) => kv.txn().if(lock.held).do(op.put("data", value)).commit();

describe("an SDK lock", () => {
  test("is granted in request order, each time with a higher fencing token", async () => {
    const fixture = await connectedToStore();
    const { clock, store } = fixture;
    const acquired: string[] = [];
    const locks: Promise<Lock>[] = [];
    for (const [index, kv] of (await clients(fixture, 4)).entries()) {
      locks.push(requestLock(kv, acquired, { name: `${index}` }));
      await clock.advance(5);
    }
    const numbers: bigint[] = [];
    for (const [index, lock] of locks.entries()) {
      const held = await awaitResult(clock, lock, 3_000);
      expect(acquired).toEqual(Array.from({ length: index + 1 }, (_, place) => `${place}`));
      numbers.push(held.fencingNumber);
      await awaitResult(clock, held.release());
    }
    expect(numbers).toEqual([...numbers].sort((a, b) => Number(a - b)));
    expect(new Set(numbers).size).toBe(4);
    expect([store.leases.size, [...store.store.scan({ from: "", to: null, reverse: false })]]).toEqual([0, []]);
  });

  test("is not blocked by unrelated keys that have its name as a prefix", async () => {
    const { clock, kv } = await connectedToStore();
    for (const key of ["l/last", "l/last-1", "l/42", "l/0/1", "l/"]) await awaitResult(clock, kv.put(key, ""));
    const lock = await awaitResult(clock, kv.lock("l"), 1_000);
    expect(lock.fencingNumber).toBe(6n);
  });

  test("waits for a holder whose key has etcd's lock key format (name/lease id)", async () => {
    const fixture = await connectedToStore();
    const { clock } = fixture;
    const [first, second] = (await clients(fixture, 2)) as [Kv<string>, Kv<string>];
    const lease = await awaitResult(clock, first.lease(3_600));
    await awaitResult(clock, first.put(`l/${BigInt(`0x${lease.id}`).toString(16)}`, "", { lease }));
    const acquired: string[] = [];
    const waiting = requestLock(second, acquired, { name: "second" });
    await clock.advance(10_000);
    expect(acquired).toEqual([]);
    await awaitResult(clock, lease.release());
    await awaitResult(clock, waiting, 3_000);
  });

  test("is eventually freed if its release times out in an outage, although its lease stays alive", async () => {
    const fixture = await connectedToStore();
    const { clock, cluster } = fixture;
    const [first, second] = (await clients(fixture, 2)) as [Kv<string>, Kv<string>];
    const lease = await awaitResult(clock, first.lease(3_600));
    const held = await awaitResult(clock, first.lock("l", { lease }));
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    expect(await errorOf(clock, held.release(), 30_000)).toMatchObject({ code: expect.any(String) });
    for (const replica of cluster.replicas) replica.behaviour = (honest) => honest;
    expect((await awaitResult(clock, second.lock("l"), 60_000)).fencingNumber).toBeGreaterThan(held.fencingNumber);
    expect(lease.signal.aborted).toBe(false);
  });

  test("passes to the next waiter if its holder freezes, and fences off the old holder's writes", async () => {
    const fixture = await connectedToStore();
    const { clock, cluster, store } = fixture;
    const [first, second] = (await clients(fixture, 2)) as [Kv<string>, Kv<string>];
    const frozen = await awaitResult(clock, first.lock("l"));
    expect(await awaitResult(clock, write(first, frozen, "first"))).toMatchObject({ succeeded: true });
    const acquired: string[] = [];
    const waiting = requestLock(second, acquired, { name: "second" });
    await clock.advance(25_000);
    expect(acquired).toEqual([]);

    // The frozen holder renews nothing. It believes that it has the lock, because nothing has told it otherwise.
    const holder = [...store.leases.keys()][0];
    store.crowdedOut = (command) =>
      command.type === "keepLeases" && command.ids.some((id) => Buffer.from(id).toString("latin1") === holder);
    expect(frozen.signal.aborted).toBe(false);
    const held = await awaitResult(clock, waiting, 40_000);
    expect(held.fencingNumber).toBeGreaterThan(frozen.fencingNumber);
    expect(await awaitResult(clock, write(second, held, "second"))).toMatchObject({ succeeded: true });
    expect(await awaitResult(clock, write(first, frozen, "late"))).toMatchObject({ succeeded: false });
    expect(await awaitResult(clock, second.get("data"))).toMatchObject({ value: "second" });
    expect(frozen.signal.aborted).toBe(true);
    expect(cluster.faults).toEqual([]);
  });

  test("passes to the next waiter if an earlier waiter has aborted", async () => {
    const fixture = await connectedToStore();
    const { clock, store } = fixture;
    const [first, second, third] = (await clients(fixture, 3)) as [Kv<string>, Kv<string>, Kv<string>];
    const acquired: string[] = [];
    const lease = await awaitResult(clock, second.lease(60));
    const held = await awaitResult(clock, requestLock(first, acquired, { name: "1" }));
    const controller = new AbortController();
    const impatient = requestLock(second, acquired, { name: "2", signal: controller.signal, lease });
    await clock.advance(100);
    const last = requestLock(third, acquired, { name: "3" });
    await clock.advance(100);
    controller.abort(new Error("enough"));
    expect(await errorOf(clock, impatient)).toMatchObject({ code: "ABORTED", cause: { message: "enough" } });
    await clock.advance(5_000);
    expect(acquired).toEqual(["1", "not 2"]);
    await awaitResult(clock, held.release());
    await awaitResult(clock, last, 3_000);
    expect(acquired).toEqual(["1", "not 2", "3"]);
    // The lease that the second client supplied is not revoked.
    expect(lease.signal.aborted).toBe(false);
    expect([...store.store.scan({ from: "l/", to: "l0", reverse: false })]).toHaveLength(1);
  });

  test("leaves no key behind when the caller gives up while the key is being written", async () => {
    const fixture = await connectedToStore();
    const { clock, cluster, kv, store } = fixture;
    const lease = await awaitResult(clock, kv.lease(60));
    cluster.paused = true;
    const controller = new AbortController();
    const locking = kv.lock("l", { lease, signal: controller.signal });
    await clock.advance(100);
    controller.abort();
    expect(await errorOf(clock, locking)).toMatchObject({ code: "ABORTED" });
    cluster.resume();
    await clock.advance(3_000);
    expect([...store.store.scan({ from: "", to: null, reverse: false })]).toEqual([]);
    // The write of the key could also be ordered after the deletion, unless its outcome is settled first.
    const kinds = cluster.replica(0).received.map(({ request }) => request.kind);
    expect(kinds.slice(-3)).toEqual(["ordered", "resolve", "ordered"]);
    expect(await awaitResult(clock, kv.lock("l", { lease }))).toMatchObject({ signal: lease.signal });
  });

  test("is exclusive also between two callers with the same lease", async () => {
    const { clock, kv } = await connectedToStore();
    const lease = await awaitResult(clock, kv.lease(60));
    const acquired: string[] = [];
    const held = await awaitResult(clock, requestLock(kv, acquired, { name: "a", lease }));
    const next = requestLock(kv, acquired, { name: "b", lease });
    await clock.advance(3_000);
    expect(acquired).toEqual(["a"]);
    await awaitResult(clock, held.release());
    await awaitResult(clock, next, 3_000);
    expect(acquired).toEqual(["a", "b"]);
  });

  test("is independent of locks with a longer name or with the same name in a namespace", async () => {
    const { clock, kv } = await connectedToStore();
    const app = kv.namespace("app/");
    for (const [client, name] of [
      [kv, "a/b"],
      [kv, "a"],
      [app, "a"],
      [kv, "ab"],
    ] as const) {
      const lock = await awaitResult(clock, client.lock(name));
      const txn = client.txn().if(lock.held).do(op.put("data", name));
      expect(await awaitResult(clock, txn.commit())).toMatchObject({ succeeded: true });
    }
    expect(await errorOf(clock, kv.lock(""))).toMatchObject({ code: "KEY_EMPTY" });
  });
});

describe("an election through kv.elect", () => {
  test("has one leader at a time, whose value every client can read", async () => {
    const fixture = await connectedToStore();
    const { clock, kv } = fixture;
    const [one, two] = (await clients(fixture, 2)) as [Kv<string>, Kv<string>];
    expect(await awaitResult(clock, kv.leader("e"))).toBeNull();
    const first = await awaitResult(clock, one.elect("e", "one"));
    const candidate = two.elect("e", "two");
    await clock.advance(2_000);
    const leader = await awaitResult(clock, kv.leader("e"));
    expect(leader).toMatchObject({ value: "one", createRevision: first.fencingNumber });
    await awaitResult(clock, first.resign());
    const second = await awaitResult(clock, candidate, 3_000);
    expect(await awaitResult(clock, kv.leader("e"))).toMatchObject({ value: "two" });
    const announced = kv.txn().if(first.held, compare("e").missing()).do(op.put("data", "one"));
    expect(await awaitResult(clock, announced.commit())).toMatchObject({ succeeded: false });
    expect(second.fencingNumber).toBeGreaterThan(first.fencingNumber);
  });
});
