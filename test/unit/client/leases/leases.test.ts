// Tier: slow-unit
/** Leases that a client keeps: renewals, and when their signals abort (docs/internals/store.md, "Leases"). */
import { describe, expect, test } from "vitest";
import type { Lease } from "../../../../client/base/lease.ts";
import { GROUP_LEASES_MAX } from "../../../../client/leases/lease-group.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connectedToStore, errorOf, opened } from "../fixture.ts";

const reasonOf = ({ signal }: Lease) => (signal.aborted ? signal.reason.code : "in use");

describe("a lease that the SDK keeps alive", () => {
  test("is renewed in one command with all other leases of the connection", async () => {
    const { clock, kv, store } = await connectedToStore();
    const long = await awaitResult(clock, kv.lease(60));
    const short = await awaitResult(clock, kv.namespace("n/").lease(30));
    await awaitResult(clock, kv.put("a", "1", { lease: long }));
    await clock.advance(300_000);
    const renewals = store.seen.flatMap((command) => (command.type === "keepLeases" ? [command.ids.length] : []));
    expect(renewals).toEqual(Array.from({ length: 30 }, () => 2));
    expect([reasonOf(long), reasonOf(short)]).toEqual(["in use", "in use"]);
    expect(await awaitResult(clock, kv.get("a"))).toMatchObject({ value: "1" });
    await awaitResult(clock, short.release());
    expect([reasonOf(long), reasonOf(short)]).toEqual(["in use", "LEASE_NOT_FOUND"]);
    await clock.advance(60_000);
    expect(store.seen.at(-1)).toMatchObject({ type: "keepLeases", ids: [expect.anything()] });
  });

  test("is renewed in groups of at most 5,000 at staggered times, also after the process was suspended", async () => {
    const { clock, kv, store } = await connectedToStore();
    const count = GROUP_LEASES_MAX + 2;
    const leases = await awaitResult(clock, Promise.all(Array.from({ length: count }, () => kv.lease(60))));
    const renewals: { at: number; leases: number }[] = [];
    store.crowdedOut = (command) => {
      if (command.type === "keepLeases") renewals.push({ at: clock.now, leases: command.ids.length });
      return false;
    };
    const inOneMinute = async () => {
      renewals.length = 0;
      await clock.advance(60_000);
      const times = new Map(renewals.map(({ at, leases }) => [leases, at]));
      expect([...times.keys()].sort()).toEqual([2, GROUP_LEASES_MAX]);
      expect(Math.abs((times.get(2) ?? 0) - (times.get(GROUP_LEASES_MAX) ?? 0))).toBeGreaterThan(5_000);
    };
    await inOneMinute();
    clock.now += 25_000;
    await inOneMinute();
    expect(new Set(leases.map(reasonOf))).toEqual(new Set(["in use"]));
  });

  test("deletes its keys on release, and ignores a second release", async () => {
    const { clock, kv } = await connectedToStore();
    const lease = await awaitResult(clock, kv.lease(60));
    await awaitResult(clock, kv.put("a", "1", { lease }));
    await awaitResult(clock, kv.put("b", "1", { lease: lease.id }));
    await awaitResult(clock, kv.put("b", "2"));
    await awaitResult(clock, lease.release());
    expect(await awaitResult(clock, kv.get("a"))).toBeNull();
    expect(await awaitResult(clock, kv.get("b"))).toMatchObject({ value: "2" });
    await awaitResult(clock, lease.release());
    expect(await errorOf(clock, kv.put("a", "1", { lease }))).toMatchObject({ code: "LEASE_NOT_FOUND" });
  });
});

test("kv.renewLease renews a lease by its id from another connection, and fails for an unknown id", async () => {
  const { clock, cluster, kv, store } = await connectedToStore();
  const lease = await awaitResult(clock, kv.lease(60));
  const other = await awaitResult(clock, opened(cluster, clock));
  expect(await awaitResult(clock, other.renewLease(lease.id))).toBe(60);
  expect(await awaitResult(clock, other.renewLease(lease))).toBe(60);
  expect(store.seen.at(-1)).toMatchObject({ type: "keepLeases", ids: [expect.anything()] });
  expect(await errorOf(clock, other.renewLease("00000000075bcd15"))).toMatchObject({
    code: "LEASE_NOT_FOUND",
    message: "lease 00000000075bcd15 does not exist; it may have expired or been revoked",
  });
});

describe("the SDK signals the loss of a lease", () => {
  // A lease is safe after a renewal for its TTL minus 10 s, or for two thirds of a short TTL.
  test.each([
    [60, 50],
    [30, 20],
    [15, 10],
  ])("before its TTL of %i s can expire, if no renewal succeeds for %i s", async (seconds, safe) => {
    const { clock, cluster, kv, store } = await connectedToStore();
    const lease = await awaitResult(clock, kv.lease(seconds));
    await clock.advance((seconds / 3) * 1_000);
    expect(store.seen.at(-1)).toMatchObject({ type: "keepLeases" });
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    await clock.advance(safe * 1_000 - 100);
    expect(reasonOf(lease)).toBe("in use");
    await clock.advance(200);
    expect(reasonOf(lease)).toBe("LEASE_NOT_FOUND");
  });

  test("at a deadline counted from when the last renewal was sent, not from its late reply", async () => {
    const { clock, cluster, kv } = await connectedToStore();
    const lease = await awaitResult(clock, kv.lease(60));
    for (const replica of cluster.replicas) replica.behaviour = behaviours.delayed(8_000);
    await clock.advance(29_000);
    for (const replica of cluster.replicas) replica.behaviour = behaviours.silent;
    await clock.advance(40_900);
    expect(reasonOf(lease)).toBe("in use");
    await clock.advance(200);
    expect(reasonOf(lease)).toBe("LEASE_NOT_FOUND");
  });

  test("at the next renewal after the lease was revoked", async () => {
    const { clock, cluster, kv } = await connectedToStore();
    const [lease, other] = [await awaitResult(clock, kv.lease(60)), await awaitResult(clock, kv.lease(60))];
    const admin = await awaitResult(clock, opened(cluster, clock));
    expect(await awaitResult(clock, admin.revokeLease(lease))).toEqual({ deleted: 0, revision: 0n });
    expect(await errorOf(clock, admin.revokeLease(lease.id))).toMatchObject({ code: "LEASE_NOT_FOUND" });
    await clock.advance(20_100);
    expect([reasonOf(lease), reasonOf(other)]).toEqual(["LEASE_NOT_FOUND", "in use"]);
  });

  test("before it sends anything, if the process resumes after being suspended for too long", async () => {
    const { clock, kv, store } = await connectedToStore();
    const lease = await awaitResult(clock, kv.lease(60));
    const sent = store.seen.length;
    let sentBefore = -1;
    lease.signal.addEventListener("abort", () => {
      sentBefore = store.seen.length;
    });
    clock.now += 55_000;
    await clock.advance(1);
    expect([reasonOf(lease), sentBefore]).toEqual(["LEASE_NOT_FOUND", sent]);
  });

  test("with CLOSED when the connection is closed, and leaves no timer behind", async () => {
    const { clock, kv } = await connectedToStore();
    const lease = await awaitResult(clock, kv.lease(60));
    await awaitResult(clock, kv.close());
    expect(reasonOf(lease)).toBe("CLOSED");
    expect(clock.timers).toBe(0);
  });
});

test("a failed lease renewal is retried early, so a brief failure does not lose the lease", async () => {
  const { clock, kv, store } = await connectedToStore();
  const lease = await awaitResult(clock, kv.lease(15));
  let refused = 0;
  store.crowdedOut = ({ type }) => type === "keepLeases" && refused++ < 2;
  await clock.advance(14_000);
  expect(refused).toBeGreaterThan(2);
  await clock.advance(60_000);
  expect(reasonOf(lease)).toBe("in use");
});

test("kv.leases() lists leases across pages, and invalid TTLs and lease ids are rejected", async () => {
  const { clock, kv, store } = await connectedToStore();
  const ids: string[] = [];
  for (let count = 0; count < 3; count++) ids.push((await awaitResult(clock, kv.lease(60))).id);
  store.pageMax = 2;
  const listed = async () => {
    const all = [];
    for await (const lease of kv.leases()) all.push(lease);
    return all;
  };
  const leases = await awaitResult(clock, listed());
  expect(leases.map(({ id }) => id)).toEqual(ids);
  expect(leases[0]).toEqual({ id: ids[0], owner: kv.clientId, seconds: 60, leftMs: 60_000 });
  for (const seconds of [4, 10.5, Number.NaN, 9_000_000_001]) {
    expect(await errorOf(clock, kv.lease(seconds))).toMatchObject({ code: "INVALID_ARGUMENT" });
  }
  expect(await errorOf(clock, kv.revokeLease("xyz"))).toMatchObject({ code: "INVALID_ARGUMENT" });
});
