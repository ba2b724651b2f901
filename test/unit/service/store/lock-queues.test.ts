/** A key is in a lock's queue for its whole life, or never (docs/internals/store.md, "Locks and elections"). */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOf, type Digest, fromHex, hex, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { reservedId, reservedIndexOf } from "../../../../protocol/store/lease-ids.ts";
import { isQueued, queueAmong } from "../../../../protocol/store/lock-queue.ts";
import { LEVEL_11 } from "../../../support/levels.ts";
import { rule, Shared } from "../rules/fixture.ts";
import { put, set } from "./fixture.ts";

const CLUSTER = "\xff".repeat(32) as Digest;
const idOf = (digits: string): string => latin1(fromHex(digits.padStart(16, "0")));

test("the index of a reserved id is found again, also where the ids wrap around", async () => {
  const clusters = fc.oneof(fc.constant(CLUSTER), fc.uint8Array({ minLength: 32, maxLength: 32 }).map(latin1));
  await fc.assert(
    fc.property(clusters, fc.integer({ min: 0, max: 2 ** 44 - 1 }), (cluster, index) => {
      expect(reservedIndexOf(cluster as Digest, reservedId(cluster as Digest, index))).toBe(index);
    }),
  );
});

test("a key that names a lease of the replicas is queued with any lease, in each client's format", () => {
  const namesOf = (id: string) => [`${hex(id)}-1`, hex(id), `${BigInt(`0x${hex(id)}`)}`];
  for (const name of namesOf(reservedId(CLUSTER, 7)))
    for (const lease of ["", idOf("2a")]) expect(isQueued(CLUSTER, `jobs/${name}`, lease), name).toBe(true);
  for (const name of namesOf(reservedId(CLUSTER, 2 ** 40))) expect(isQueued(CLUSTER, `jobs/${name}`, "")).toBe(false);
});

test.for([
  ["jobs/42", "42", true],
  ["jobs/42", "2a", true],
  ["jobs/cafe", "cafe", true],
  ["jobs/-1", "ffffffffffffffff", true],
  ["jobs/000000000000002a-3", "2a", true],
  ["jobs/42", null, false],
  ["jobs/cafe", null, false],
  ["jobs/42", "43", false],
  ["jobs/042", "42", false],
  ["jobs/ffffffffffffffff", "ffffffffffffffff", false],
  ["42", "42", false],
] as const)("%s with the lease %s is queued: %s", ([key, lease, queued]) => {
  expect(isQueued(CLUSTER, key, lease === null ? "" : idOf(lease))).toBe(queued);
});

test("a queue is ordered by creation, and has no keys of a lock with a longer name", () => {
  const entry = (key: string, createRevision: number) => ({
    key: utf8(key),
    createRevision,
    lease: bytesOf(idOf(key.slice(-1))),
  });
  const entries = [entry("l/1", 9), entry("l/2", 5), entry("l/sub/3", 1)];
  expect(queueAmong(CLUSTER, utf8("l/"), entries).map(({ key }) => latin1(key))).toEqual(["l/2", "l/1"]);
});

function withChosenLease(cluster = new Shared()) {
  const lease = bytesOf(idOf("cafe"));
  cluster.run("alice", { type: "grantLease", id: lease, seconds: 5 });
  const read = (key: string) =>
    cluster.run("alice", { type: "getAt", key: utf8(key), revision: 0 }).entry as Record<string, unknown> | null;
  return { cluster, lease, read };
}

test.for([
  [undefined, "INVALID_ARGUMENT"],
  [LEVEL_11, "written"],
] as const)("at level %s, a write that joins or leaves a queue gets %s", ([level, outcome]) => {
  const { cluster, lease } = withChosenLease(new Shared(level ? { level } : {}));
  const other = cluster.lease("alice", 60);
  cluster.tries("alice", set("a/cafe", "", { lease }), set("b/cafe", "", { lease }), put("c/cafe", ""));
  expect(cluster.tries("alice", set("a/cafe", "new", { lease }), put("c/cafe", "new"))).toEqual(["written", "written"]);
  const moves = [put("a/cafe", ""), set("b/cafe", "", { lease: other }), set("c/cafe", "", { lease })];
  expect(cluster.tries("alice", ...moves)).toEqual([outcome, outcome, outcome]);
});

test("a rule keeps no key in a queue after its lease has ended, and loses no ordinary name", () => {
  const { cluster, lease, read } = withChosenLease();
  const granted = cluster.lease("alice", 5);
  const named = `l/${hex(granted)}-1`;
  cluster.tries("alice", set("l/cafe", "v", { lease }), set(named, "", { lease: granted }), set("l/x", "", { lease }));
  const [queued, ordinary] = [read("l/cafe"), read("l/x")];
  cluster.apply(rule("l/", "append"));
  cluster.wait(8);
  cluster.restart();
  expect(read(named)).toBeNull();
  expect(read("l/x")).toMatchObject({ lease: "", createRevision: ordinary?.createRevision });
  expect(read("l/cafe")).toMatchObject({ lease: "", value: "v", version: 1 });
  expect(read("l/cafe")?.createRevision).toBeGreaterThan(queued?.createRevision as number);
});
