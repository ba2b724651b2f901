/** Locks whose keys are written again (docs/internals/store.md, "Locks and elections"). */
import { expect, test } from "vitest";
import { json, type Kv, op } from "../../../../client/index.ts";
import type { Lock } from "../../../../client/locking/lock.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { awaitResult, errorOf, opened } from "../fixture.ts";
import { connectedToService } from "../real-store.ts";

async function leading({ ownLease = true } = {}) {
  const { clock, cluster, kv } = await connectedToService(() => LEVEL_NEWEST);
  const done = <T>(call: Promise<T>): Promise<T> => awaitResult(clock, call, 3_000);
  const other: Kv<string> = await done(opened(cluster, clock));
  const lease = ownLease ? undefined : await done(kv.lease(600));
  const first = await done(kv.elect("l", "first", lease && { lease }));
  const key = (await done(kv.leader("l")))?.key as string;
  const holds = async ({ held }: Lock) => (await done(kv.txn().if(held).do(op.put("x", "")).commit())).succeeded;
  const campaign = () => {
    const candidate = { isElected: false, elected: other.elect("l", "second") };
    candidate.elected.then(() => Object.assign(candidate, { isElected: true }), String);
    return candidate;
  };
  return { clock, kv, other, done, lease, first, key, holds, campaign };
}

test.for([{}, { ttl: 600 }])("a leader whose key is put with %j leads until it resigns", async (expiry) => {
  const { clock, kv, other, done, first, key, holds, campaign } = await leading();
  const early = campaign();
  await clock.advance(500);
  await done(kv.put(key, "moved", expiry));
  await clock.advance(5_000);
  expect([early.isElected, await holds(first), await done(other.tryLock("l"))]).toEqual([false, true, null]);
  expect(await done(other.leader("l"))).toMatchObject({ value: "moved", createRevision: first.fencingNumber });
  await done(first.resign());
  expect([await holds(await done(early.elected)), await holds(first)]).toEqual([true, false]);
});

test.for(["elect", "tryLock"])(
  "%s removes a key without a lease once the lease in its name has ended",
  async (call) => {
    const { clock, kv, other, done, lease, first, key, holds, campaign } = await leading({ ownLease: false });
    const waiting = call === "elect" ? campaign() : null;
    await clock.advance(500);
    await done(kv.put(key, "moved"));
    await done(kv.revokeLease(lease?.id as string));
    const second = await done<Lock | null>(waiting?.elected ?? other.tryLock("l"));
    expect([await holds(second as Lock), await holds(first)]).toEqual([true, false]);
  },
);

test.for([true, false])("a release aborts the signal at once; with the lock's own lease: %s", async (ownLease) => {
  const { done, first } = await leading({ ownLease });
  const resigning = first.resign();
  expect(first.signal.reason).toMatchObject({ code: "LEASE_NOT_FOUND" });
  await done(resigning);
});

test("a leader proclaims a value under its lease, but only while it leads", async () => {
  const { clock, kv, done } = await leading();
  const ports = kv.namespace("app/").withCodec(json<number>());
  const lease = await done(kv.lease(600));
  const leader = await done(ports.elect("l", 1, { lease }));
  await done(leader.proclaim(2));
  expect(await done(ports.leader("l"))).toMatchObject({ value: 2, createRevision: leader.fencingNumber });
  await done(lease.release());
  expect(await errorOf(clock, leader.proclaim(3))).toMatchObject({ code: "CONFLICT" });
  expect(await done(ports.count())).toBe(0);
});

test("a waiter behind a library's key removes an orphan at the head of the queue", async () => {
  const { clock, kv, done, lease, key, campaign } = await leading({ ownLease: false });
  const library = await done(kv.lease(600));
  await done(kv.put(`l/${library.id}`, "library", { lease: library }));
  campaign();
  await clock.advance(500);
  await done(kv.put(key, "moved"));
  await done(kv.revokeLease(lease?.id as string));
  await clock.advance(12_000);
  expect(await done(kv.leader("l"))).toMatchObject({ value: "library" });
});

test.for(["", "-1"])("a lock does not delete the key jobs/LEASE%s, which never had a lease", async (suffix) => {
  const { clock, kv, done } = await leading();
  const lease = await done(kv.lease(600));
  for (const value of ["running", "done"]) await done(kv.put(`jobs/${lease.id}${suffix}`, value));
  await done(lease.release());
  expect(await errorOf(clock, kv.tryLock("jobs"))).toMatchObject({ message: expect.stringContaining("rename") });
  expect(await done(kv.count({ prefix: "jobs/" }))).toBe(1);
});

test("a waiter does not wait for its own lease to end, if a marker is named after it", async () => {
  const { clock, kv, done } = await leading();
  const lease = await done(kv.lease(600));
  await done(kv.put(`jobs/${lease.id}`, ""));
  expect(await errorOf(clock, kv.lock("jobs", { lease }))).toMatchObject({ code: "REFUSED" });
  expect(await done(kv.get(`jobs/${lease.id}`))).not.toBeNull();
});
