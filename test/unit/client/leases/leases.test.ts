/** Leases that a client keeps: renewals, and when their signals abort (docs/internals/store.md, "Leases"). */
import { describe, expect, test } from "vitest";
import type { Lease } from "../../../../client/base/lease.ts";
import { GROUP_LEASES_MAX } from "../../../../client/leases/lease-group.ts";
import { behaviours } from "../fake-replicas.ts";
import { awaitResult, connectedToStore, errorOf, opened } from "../fixture.ts";

const reasonOf = ({ signal }: Lease) => (signal.aborted ? signal.reason.code : "in use");

describe("a lease in use", () => {
  test("is renewed, with all others of the connection in one command", async () => {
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

  test("is renewed with at most 4,999 others, and the next group at another time, also after the program was suspended", async () => {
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

  test("ends with its keys when it is released, and a second time nothing happens", async () => {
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

test("any lease of this client can be renewed once by its id", async () => {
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

describe("the signal aborts", () => {
  // A lease is safe for so long after the renewal: seconds - 10, or two thirds of a short lease.
  test.each([
    [60, 50],
    [30, 20],
    [15, 10],
  ])("when no renewal of a lease of %i s succeeds for %i s, before the lease can end", async (seconds, safe) => {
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

  test("counted from when the renewal was sent, however late its answer came", async () => {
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

  test("at once when the cluster says that the lease is over", async () => {
    const { clock, cluster, kv } = await connectedToStore();
    const [lease, other] = [await awaitResult(clock, kv.lease(60)), await awaitResult(clock, kv.lease(60))];
    const admin = await awaitResult(clock, opened(cluster, clock));
    expect(await awaitResult(clock, admin.revokeLease(lease))).toEqual({ deleted: 0, revision: 0n });
    expect(await errorOf(clock, admin.revokeLease(lease.id))).toMatchObject({ code: "LEASE_NOT_FOUND" });
    await clock.advance(20_100);
    expect([reasonOf(lease), reasonOf(other)]).toEqual(["LEASE_NOT_FOUND", "in use"]);
  });

  test("first of all when the process goes on after it was suspended for too long", async () => {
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

  test("when the connection is closed; no timer is left", async () => {
    const { clock, kv } = await connectedToStore();
    const lease = await awaitResult(clock, kv.lease(60));
    await awaitResult(clock, kv.close());
    expect(reasonOf(lease)).toBe("CLOSED");
    expect(clock.timers).toBe(0);
  });
});

test("a failed renewal is repeated sooner, and a short failure costs nothing", async () => {
  const { clock, kv, store } = await connectedToStore();
  const lease = await awaitResult(clock, kv.lease(15));
  let refused = 0;
  store.crowdedOut = ({ type }) => type === "keepLeases" && refused++ < 2;
  await clock.advance(14_000);
  expect(refused).toBeGreaterThan(2);
  await clock.advance(60_000);
  expect(reasonOf(lease)).toBe("in use");
});

test("leases are listed page by page, and seconds must be possible", async () => {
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
