/** The commands `shareLease` and `timeLeft` (docs/internals/store.md, "Keys with a TTL"). */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOf, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEASE_SECONDS_MAX } from "../../../../protocol/base/limits.ts";
import { NO_COMMAND } from "../../../../protocol/store/commands.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_8, LEVEL_11 } from "../../../support/levels.ts";
import { id, only, outcome, quota, Shared } from "../rules/fixture.ts";

const share = (seconds: number): StoreCommand => ({ type: "shareLease", seconds });
const timeLeft = (key: string, revision = 0): StoreCommand => ({ type: "timeLeft", key: utf8(key), revision });
const setUnder = (lease: Uint8Array, key: string): StoreCommand => ({
  type: "set",
  key: utf8(key),
  value: utf8("v"),
  lease,
  ifRevision: null,
});
const sharedBy = (cluster: Shared, label: string, seconds: number): Uint8Array =>
  bytesOf(cluster.run(label, share(seconds)).id as string);

test("a client has at most 65 shared leases for one step, through outages, restarts and interference", async () => {
  const event = fc.oneof(
    { weight: 6, arbitrary: fc.record({ afterMs: fc.integer({ min: 0, max: 1_000 }) }) },
    fc.record({ afterMs: fc.integer({ min: 1_000, max: 1_000_000 }) }),
    fc.constantFrom("restart", "renew", "squat"),
  );
  const rounds = fc.array(fc.tuple(event, fc.integer({ min: 0, max: 31 })), { minLength: 300, maxLength: 300 });
  const property = fc.property(fc.constantFrom(1, 2), rounds, (step, events) => {
    const cluster = new Shared();
    let last: Uint8Array = new Uint8Array(8);
    for (const [event, more] of events) {
      if (event === "restart") cluster.restart();
      else if (event === "renew") cluster.run("bob", { type: "keepLeases", ids: [last] });
      else if (event === "squat")
        cluster.run("bob", { type: "grantLease", id: last.map((byte, at) => byte + Number(at === 7)), seconds: 500 });
      else cluster.nowMs += event.afterMs;
      const ttl = step * (32 + more);
      const shared = cluster.run("alice", share(ttl));
      last = bytesOf(shared.id as string);
      expect(shared.leftMs).toBeGreaterThanOrEqual(1_000 * ttl);
      expect(shared.leftMs).toBeLessThan(1_000 * (ttl + step));
      expect(cluster.run("alice", { type: "lease", id: last, keys: false, after: null }).lease).toMatchObject({
        leftMs: shared.leftMs,
      });
      expect(cluster.usage("alice")?.leases).toBeLessThanOrEqual(65);
    }
  });
  await fc.assert(property, { seed: 78, numRuns: 4, endOnFailure: true });
});

test("a shared lease is found again after a restart, and never for another client", () => {
  const cluster = new Shared();
  const lease = sharedBy(cluster, "alice", 3_600);
  cluster.restart();
  expect(sharedBy(cluster, "alice", 3_601)).toEqual(lease);
  expect(sharedBy(cluster, "bob", 3_600)).not.toEqual(lease);
});

test("a shared lease cannot be renewed, because unrelated keys would outlive their TTL", () => {
  const cluster = new Shared();
  const ids = [cluster.lease("alice", 60), sharedBy(cluster, "alice", 60)];
  expect(cluster.tries("alice", { type: "keepLeases", ids })).toEqual(["REFUSED"]);
  expect(sharedBy(cluster, "alice", 60)).toEqual(ids[1]);
});

test("at level 11, an ordinary lease with the same end is not shared, nor one that its owner has renewed", () => {
  const cluster = new Shared({ level: LEVEL_11 });
  const ordinary = cluster.lease("alice", 60);
  const shared = sharedBy(cluster, "alice", 60);
  expect(shared).not.toEqual(ordinary);
  cluster.wait(1);
  expect(cluster.run("alice", { type: "keepLeases", ids: [shared] }).seconds).toEqual([60]);
  expect(sharedBy(cluster, "alice", 59)).not.toEqual(shared);
  cluster.restart();
  expect(sharedBy(cluster, "alice", 60)).not.toEqual(shared);
});

test("another client with all rights cannot renew or use a shared lease, and revokes it only by naming its owner", () => {
  const cluster = new Shared();
  const lease = sharedBy(cluster, "alice", 60);
  expect(cluster.run("bob", { type: "keepLeases", ids: [lease] }).seconds).toEqual([0]);
  expect(
    cluster.tries(
      "bob",
      setUnder(lease, "k"),
      { type: "revokeLease", id: lease },
      { type: "revokeLeaseOf", id: lease, owner: bytesOf(id("alice")) },
    ),
  ).toEqual(["LEASE_NOT_FOUND", "LEASE_NOT_FOUND", "leaseRevoked"]);
  expect(cluster.tries("alice", setUnder(sharedBy(cluster, "alice", 60), "k"))).toEqual(["written"]);
});

test("a full quota refuses a new shared lease, but not one that exists", () => {
  const cluster = Shared.with(quota("alice", 3_000));
  expect(cluster.tries("alice", share(3_600), share(60), share(3_600))).toEqual([
    "leaseShared",
    "QUOTA_EXCEEDED",
    "leaseShared",
  ]);
});

test("shareLease accepts the TTLs that grantLease accepts", () => {
  const commands = [4, 5, LEASE_SECONDS_MAX, LEASE_SECONDS_MAX + 1].map(share);
  expect(new Shared().tries("alice", ...commands)).toEqual([
    "INVALID_ARGUMENT",
    "leaseShared",
    "leaseShared",
    "INVALID_ARGUMENT",
  ]);
});

test("timeLeft answers every reader of the key, and nobody else", () => {
  const cluster = Shared.with(quota("alice", 100_000));
  const revision = cluster.run("alice", setUnder(cluster.lease("alice", 60), "a/k")).modRevision as number;
  cluster.grant("reader", { read: ["a/"], write: [] });
  cluster.grant("stranger", only("b/"));
  cluster.wait(10);
  cluster.run("alice", setUnder(new Uint8Array(0), "a/k"));
  expect(cluster.run("reader", timeLeft("a/k", revision)).leftMs).toBe(50_000);
  expect(cluster.run("reader", timeLeft("a/k")).leftMs).toBe(0);
  expect(outcome(cluster.run("reader", timeLeft("a/k", revision + 9)))).toBe("FUTURE_REVISION");
  expect(outcome(cluster.run("stranger", timeLeft("a/k", revision)))).toBe("NOT_PERMITTED");
});

test("at level 8 both commands are unknown, also for a client with few rights", () => {
  const cluster = new Shared({ level: LEVEL_8 });
  cluster.grant("few", only("a/"));
  for (const command of [share(60), timeLeft("a/k")]) expect(cluster.run("few", command)).toEqual(NO_COMMAND);
});

test("from level 12 on, even its owner revokes a shared lease only by naming the owner", () => {
  const revoke = (cluster: Shared) => {
    const lease = sharedBy(cluster, "alice", 60);
    const owner = bytesOf(id("alice"));
    return cluster.tries("alice", { type: "revokeLease", id: lease }, { type: "revokeLeaseOf", id: lease, owner });
  };
  expect(revoke(new Shared())).toEqual(["REFUSED", "leaseRevoked"]);
  expect(revoke(new Shared({ level: LEVEL_11 }))).toEqual(["leaseRevoked", "LEASE_NOT_FOUND"]);
});
