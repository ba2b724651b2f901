// Tier: slow-unit
/**
 * One party's leaving costs the others neither history nor quota (docs/internals/rules.md, "Successors" and "Bounds per
 * party").
 */
import { describe, expect, test } from "vitest";
import { latin1 } from "../../../../protocol/base/bytes.ts";
import { getAt, put, remove, set, txn } from "../store/fixture.ts";
import { administratorOf, deletePrefix, id, LONER, only, outcome, quota, rule, Shared, successor } from "./fixture.ts";

const MIB = 2 ** 20;
const MONTH = { seconds: 30 * 86_400, changes: 1e6, bytes: 2 ** 30 };
const HOURS = 12;

/**
 * alice overwrites a key each hour, and dave creates many. Returns how many of her versions can be read after `change`.
 */
function readableAfter(level: number, change: (cluster: Shared) => unknown): number {
  const cluster = Shared.with({ ...quota("*", 8 * MIB), ...quota("dave", 2 ** 30) }, { level, history: MONTH });
  const revisions: number[] = [];
  for (let hour = 0; hour < HOURS; hour++, cluster.nowMs += 3_600_000) {
    revisions.push(cluster.run("alice", put("alice/price", `${hour}`)).modRevision as number);
    cluster.run(
      "dave",
      txn(
        [],
        Array.from({ length: 200 }, (_, at) => put(`dave/${hour}/${at}`.padEnd(1_000, "x"), "")),
      ),
    );
  }
  change(cluster);
  cluster.settle();
  return revisions.filter((revision) => outcome(cluster.run("alice", getAt("alice/price", revision))) === "entryAt")
    .length;
}

describe("the others' history", () => {
  test.each<[string, (cluster: Shared) => unknown]>([
    ["is removed", (cluster) => cluster.removeParty("dave")],
    [
      "is removed with a successor",
      (cluster) => [cluster.apply(successor("dave", "alice")), cluster.removeParty("dave")],
    ],
    ["gets another name", (cluster) => cluster.name(latin1(administratorOf("dave")), "erin")],
    ["has a client whose name is deleted", (cluster) => cluster.name(id("dave"), "")],
  ])("stays when a party %s, unlike at level 8", (_, change) => {
    expect([readableAfter(8, change) < HOURS, readableAfter(9, change)]).toEqual([true, HOURS]);
  });

  test("stays when a successor deletes its inheritance, unlike at level 9", () => {
    const change = (cluster: Shared) => {
      const folders = Array.from({ length: 20 }, (_, at) => `old/${at}/`);
      const fill = (folder: string) =>
        Array.from({ length: 200 }, (_, at) => put(`${folder}${at}`.padEnd(4_000, "x"), ""));
      for (const folder of folders) cluster.run("dave", txn([], fill(folder)));
      cluster.apply(successor("dave", "alice"));
      cluster.removeParty("dave");
      for (const folder of folders) cluster.run("alice", deletePrefix(folder));
      cluster.restart();
    };
    expect([readableAfter(9, change) < HOURS, readableAfter(10, change)]).toEqual([true, HOURS]);
  });

  test("is still shortened for a party whose own changes are above its bounds", () => {
    expect(readableAfter(9, (cluster) => cluster.apply(quota("dave", null)))).toBeLessThan(HOURS);
  });
});

test("a client without a party has its own bound on the history, which neither shortens it nor counts a removed party", () => {
  const cluster = new Shared({ history: MONTH });
  const large = (key: string) => put(key, "v".repeat(1_500_000));
  cluster.run(LONER, large("loner"));
  cluster.apply(quota("*", 2 ** 30));
  for (let round = 0; round < 30; round++) cluster.run("dave", large("dave"));
  cluster.removeParty("dave");
  const outcomes = cluster.tries(LONER, ...Array.from({ length: 23 }, () => large("loner")));
  expect(outcomes.indexOf("HISTORY_FULL")).toBe(21);
  cluster.nowMs += 3_600_000;
  cluster.settle();
  expect(cluster.executor.history?.compacted).toBe(0);
});

describe("a successor that inherits keys which it cannot delete", () => {
  const value = "v".repeat(300_000);

  function afterSuccession(level = 9): Shared {
    const rules = { ...rule("names/", "owned shared"), ...rule("log/", "append shared") };
    const cluster = Shared.with({ ...quota("*", MIB), ...rules, ...successor("dave", "alice") }, { level });
    cluster.grant("alice", only("alice/"));
    cluster.tries("alice", put("alice/1", value), put("alice/2", value));
    cluster.tries("dave", put("dave/1", value), put("log/1", value), put("names/elm", value));
    cluster.removeParty("dave");
    return cluster;
  }

  test("stays below its quota, sees its inheritance, and gains no right", () => {
    const cluster = afterSuccession();
    expect(cluster.usage("alice")).toMatchObject({ keys: 2, valueBytes: 600_000 });
    expect(cluster.run("alice", { type: "inheritance" }).heirs).toEqual([
      { party: "alice", bytes: 900_000 + 8 * (20 + 3 * 256), keys: 3, leases: 0 },
    ]);
    const lock = set("alice/lock", "", { lease: cluster.lease("alice") });
    expect(cluster.run("alice", lock).code).toBeUndefined();
    expect(cluster.tries("alice", remove("dave/1"), remove("log/1"))).toEqual(["NOT_PERMITTED", "NOT_PERMITTED"]);
  });

  test("pays in full for an inherited key that it writes, so it cannot store more than its quota", () => {
    const cluster = afterSuccession();
    const writes = [put("alice/3", value), put("names/elm", value), remove("alice/3"), put("names/elm", value)];
    expect(cluster.tries("alice", ...writes)).toEqual(["written", "QUOTA_EXCEEDED", "deleted", "written"]);
    expect(cluster.usage("alice")).toMatchObject({ keys: 3, valueBytes: 900_000 });
  });

  test("is above its quota at level 8, until the upgrade", () => {
    const cluster = afterSuccession(8);
    expect(cluster.tries("alice", put("alice/3", ""), { type: "inheritance" })).toEqual([
      "QUOTA_EXCEEDED",
      "INVALID_ARGUMENT",
    ]);
    cluster.upgrade(9);
    expect(cluster.tries("alice", put("alice/3", ""))).toEqual(["written"]);
  });
});
