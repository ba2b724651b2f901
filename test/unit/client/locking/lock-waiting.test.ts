// Tier: slow-unit
/**
 * Locks under failures and contention: tryLock, loss, outages and aborts (docs/internals/store.md, "Locks and
 * elections").
 */
import { describe, expect, test, vi } from "vitest";
import type { Lock } from "../../../../client/locking/lock.ts";
import { QuorateError } from "../../../../protocol/base/errors.ts";
import { WATCH_RANGES_MAX } from "../../../../protocol/base/limits.ts";
import { CLOSE_CODES } from "../../../../protocol/gateway/client-frames.ts";
import { encodeResults } from "../../../../protocol/store/commands.ts";
import { decodeStoreCommand, encodeStoreResult } from "../../../../protocol/store/store-commands.ts";
import { searched } from "../../../support/soak.ts";
import { crypto, type FakeReplica } from "../fake-replicas.ts";
import { awaitResult, connectedToStore, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

/** `holder` has the lock "l". */
async function held() {
  const fixture = await connectedToStore();
  const { clock, cluster, store } = fixture;
  const holder = await awaitResult(clock, opened(cluster, clock));
  const lock = await awaitResult(clock, holder.lock("l"));
  const restart = (as: Partial<FakeReplica>, ids = [0, 1, 2, 3]): void => {
    for (const id of ids) cluster.disconnect(Object.assign(cluster.replica(id), as));
  };
  const left = () => ({
    keys: [...store.store.scan({ from: "", to: null, reverse: false })].length,
    leases: store.leases.size,
  });
  return { ...fixture, holder, lock, restart, left };
}

function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

const keyOf = (lock: Lock): string => Buffer.from(lock.held.of as Uint8Array).toString();
const leaseOf = (lock: Lock): string => keyOf(lock).slice(-18, -2);
const REPLACED = { hello: { cluster: crypto.sha256(Uint8Array.of(1)) } };

describe("kv.tryLock", () => {
  test("acquires a free lock, and leaves no key or lease behind if the lock is held", async () => {
    const { clock, kv, lock, left } = await held();
    expect(await awaitResult(clock, kv.tryLock("l"))).toBeNull();
    expect(left()).toEqual({ keys: 1, leases: 1 });
    await awaitResult(clock, lock.release());
    const tries = await awaitResult(clock, Promise.all([kv.tryLock("l"), kv.tryLock("l"), kv.tryLock("l")]));
    expect(tries.filter(Boolean)).toHaveLength(1);
    expect(left()).toEqual({ keys: 1, leases: 1 });
  });

  test("fails with QUORUM_UNAVAILABLE during an outage instead of reporting the lock as held", async () => {
    const { clock, kv, restart } = await held();
    restart({ down: true });
    expect(await errorOf(clock, kv.tryLock("free"), 6_000)).toMatchObject({ code: "QUORUM_UNAVAILABLE" });
  });
});

describe("the SDK signals the loss of a lock within a second", () => {
  test.each([0, 5_000])("if its key is deleted or its lease revoked %i ms after it was acquired", async (ms) => {
    const { clock, kv, holder, lock } = await held();
    const leadership = await awaitResult(clock, holder.elect("e", "me"));
    await clock.advance(ms);
    await awaitResult(clock, Promise.all([kv.delete(keyOf(lock)), holder.revokeLease(leaseOf(leadership))]));
    await clock.advance(1_000);
    for (const { signal } of [lock, leadership]) {
      expect(signal.reason).toMatchObject({
        code: "LEASE_NOT_FOUND",
        message: expect.stringContaining("the lock was lost"),
      });
    }
  });

  test("if its key is deleted, even if the client holds more locks than it may have watches, and its other watches work", async () => {
    const { clock, cluster, kv } = await connectedToService();
    const holder = await awaitResult(clock, opened(cluster, clock));
    const names = Array.from({ length: WATCH_RANGES_MAX + 100 }, (_, name) => `${name}`);
    const locks = await awaitResult(clock, Promise.all(names.map((name) => holder.lock(name))), 1_000);
    await clock.advance(300);
    const change = holder.watch({ key: "k", fromRevision: 1n }).next();
    const lost = [locks[0], locks.at(-1)] as Lock[];
    await awaitResult(clock, Promise.all([...lost.map((lock) => kv.delete(keyOf(lock))), kv.put("k", "")]));
    await clock.advance(1_000);
    expect(locks.filter(({ signal }) => signal.aborted).map(keyOf)).toEqual(lost.map(keyOf));
    expect(await change).toMatchObject({ value: { key: "k" } });
  });
});

describe("lock holders and waiters", () => {
  test.each([
    ["belong to another cluster", "CLUSTER_MISMATCH", REPLACED],
    ["reject the client's key", "REFUSED", { closeCode: CLOSE_CODES.NOT_A_CLIENT }],
  ])("get an error if all replicas %s, with the code %s", async (_, code, as) => {
    const { clock, kv, lock, restart } = await held();
    const waiters = [handled(kv.lock("l")), handled(kv.elect("l", "me"))];
    await clock.advance(1_000);
    restart(as);
    for (const waiter of waiters) expect(await errorOf(clock, waiter, 2_000)).toMatchObject({ code });
    await clock.advance(1_000);
    expect(lock.signal.reason).toMatchObject({ code });
  });

  test("get no error because of a single lying replica", async () => {
    const { clock, cluster, kv, lock, restart } = await held();
    const waiter = kv.lock("l");
    const refusal = encodeResults([encodeStoreResult({ type: "refused", code: "NOT_PERMITTED", message: "no" })]);
    cluster.replica(0).behaviour = (honest) => ({ ...honest, body: "full", result: refusal });
    await clock.advance(30_000);
    restart(REPLACED, [0]);
    await clock.advance(30_000);
    expect(lock.signal.aborted).toBe(false);
    await awaitResult(clock, lock.release(), 1_000);
    await awaitResult(clock, waiter, 3_000);
  });

  test("get LEASE_NOT_FOUND, not ABORTED, if their lease is lost in an outage", async () => {
    const { clock, kv, lock, restart } = await held();
    const waiter = handled(kv.lock("l", { lease: await awaitResult(clock, kv.lease(30)) }));
    await clock.advance(1_000);
    restart({ down: true });
    const lost = { code: "LEASE_NOT_FOUND", message: expect.stringContaining("0 of the 3 required replicas") };
    expect(await errorOf(clock, waiter, 20_000)).toMatchObject(lost);
    expect(lock.signal.reason).toMatchObject(lost);
  });

  test("get an error for an overlong lock name that states its length and the maximum", async () => {
    const { clock, kv } = await held();
    await awaitResult(clock, kv.lock("n".repeat(4_077)));
    expect(await errorOf(clock, kv.lock("n".repeat(4_078)))).toMatchObject({
      message: "the lock name is 4078 bytes long; the maximum is 4077",
    });
  });
});

describe("a client waiting for a lock", () => {
  test.each([25_000, 120_000])(
    "keeps waiting through a cluster outage of %i ms, and is told of it through the onQuorum callback",
    async (ms) => {
      const { clock, kv, lock, restart, left } = await held();
      await clock.advance(9_000);
      const told: boolean[] = [];
      const waiter = kv.lock("l", { onQuorum: (reached) => told.push(reached) });
      await clock.advance(100);
      restart({ down: true });
      await clock.advance(ms);
      restart({ down: false });
      const next = await awaitResult(clock, waiter, 40_000);
      // It keeps its place if its lease is still there.
      expect(next.fencingNumber === lock.fencingNumber + 1n).toBe(ms < 30_000);
      await clock.advance(60_000);
      expect([told[0], next.signal.aborted, left()]).toEqual([false, false, { keys: 1, leases: 1 }]);
    },
  );

  test("acquires it despite temporary rejections by a lying replica and a lagging one", async () => {
    const { clock, kv, restart } = await held();
    restart({ closeCode: CLOSE_CODES.NOT_A_CLIENT }, [0, 1]);
    await clock.advance(1_000);
    const waiter = handled(kv.lock("free"));
    await clock.advance(1_000);
    restart({ closeCode: null }, [1]);
    expect((await awaitResult(clock, waiter, 10_000)).signal.aborted).toBe(false);
  });

  test("acquires it after an outage if it started waiting during the outage", async () => {
    const { clock, kv, restart } = await held();
    restart({ down: true });
    const waiter = kv.lock("free");
    await clock.advance(60_000);
    restart({ down: false });
    expect((await awaitResult(clock, waiter, 5_000)).signal.aborted).toBe(false);
  });

  const WAITERS = searched(400, 120);

  test(`acquires it in order among ${WAITERS} waiters on two connections, with fewer than 30 reads and watches in total`, async () => {
    const { clock, cluster, kv, holder, lock, left } = await held();
    const numbers: bigint[] = [];
    const { signal } = new AbortController();
    const work = async (client: typeof kv): Promise<void> => {
      await using own = await client.lock("l", { signal });
      numbers.push(own.fencingNumber);
    };
    const all: Promise<void>[] = [];
    for (const client of [kv, holder, kv, holder]) {
      all.push(...Array.from({ length: WAITERS / 4 }, () => work(client)));
      await clock.settle();
    }
    await awaitResult(clock, Promise.all([lock.release(), ...all]), 10_000);
    expect(numbers).toEqual([...numbers].sort((a, b) => Number(a - b)));
    expect([numbers.length, left()]).toEqual([WAITERS, { keys: 0, leases: 0 }]);
    const commands = cluster.replica(0).received.flatMap(({ request }) => request.commands.map(decodeStoreCommand));
    expect(commands.filter(({ type }) => type === "rangeAt" || type === "watch").length).toBeLessThan(30);
  });
});

describe("a lock waiter that gives up leaves no key behind", () => {
  test.each([
    ["the client is closed", "close"],
    ["it is aborted and the client is then closed", "abort and close"],
  ])("after %s", async (_, how) => {
    const { clock, kv, left } = await held();
    const stop = new AbortController();
    const lease = await awaitResult(clock, kv.lease(600));
    const waiters = [kv.lock("l", { signal: stop.signal }), kv.elect("l", "me", { lease })].map(handled);
    await clock.advance(1_000);
    if (how !== "close") stop.abort();
    await awaitResult(clock, kv.close());
    expect(await errorOf(clock, waiters[0] as Promise<Lock>)).toMatchObject({
      code: how === "close" ? "CLOSED" : "ABORTED",
    });
    // The holder's lease and the one that the caller created itself remain.
    expect(left()).toEqual({ keys: 1, leases: 2 });
  });

  test("and no lease, if its lease is granted only after the abort", async () => {
    const { clock, cluster, kv, left } = await held();
    cluster.paused = true;
    const stop = new AbortController();
    const waiter = kv.lock("l", { signal: stop.signal });
    await clock.advance(100);
    stop.abort();
    expect(await errorOf(clock, waiter)).toMatchObject({ code: "ABORTED" });
    cluster.resume();
    await clock.advance(1_000);
    expect(left()).toEqual({ keys: 1, leases: 1 });
  });

  test("even if the first attempt to delete the key has an unknown outcome", async () => {
    const { clock, kv, left } = await held();
    const stop = new AbortController();
    handled(kv.lock("l", { signal: stop.signal, lease: await awaitResult(clock, kv.lease(600)) }));
    await clock.advance(1_000);
    const write = vi.spyOn(kv.service, "order").mockRejectedValueOnce(new QuorateError("UNKNOWN_OUTCOME", "expired"));
    stop.abort();
    await clock.advance(3_000);
    expect([write.mock.calls.length, left().keys]).toEqual([2, 1]);
  });

  test("once the cluster is back, if it gave up during an outage", async () => {
    const { clock, kv, restart, left } = await held();
    const stop = new AbortController();
    handled(kv.lock("l", { signal: stop.signal }));
    await clock.advance(100);
    restart({ down: true });
    stop.abort();
    await clock.advance(12_000);
    restart({ down: false });
    await clock.advance(2_000);
    expect(left()).toEqual({ keys: 1, leases: 1 });
  });
});
