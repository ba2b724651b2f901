/** Keys and leases whose client has lost its party (docs/internals/rules.md, "Successors" and rule 8). */
import { describe, expect, test } from "vitest";
import { EMPTY, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeUpgrade } from "../../../../protocol/ordering/administration.ts";
import { KEY_COUNT_TARGET, RELATIONS } from "../../../../protocol/store/store-commands.ts";
import { put, remove, set } from "../store/fixture.ts";
import {
  adding,
  administratorOf,
  id,
  LONER,
  offer,
  outcome,
  quota,
  revoking,
  rule,
  Shared,
  successor,
} from "./fixture.ts";

const NO = "NOT_PERMITTED";

function withoutDave(first = {}) {
  const cluster = Shared.with(rule("names/", "owned"), first);
  const lease = cluster.lease("dave");
  cluster.tries("dave", set("names/elm", "d", { lease }), put("names/oak", "d"), put(offer("names/oak"), "carol"));
  cluster.name(latin1(administratorOf("dave")), "");
  return { cluster, lease };
}

describe("revoking a lease", () => {
  test("is refused if it would delete a removed party's key, but the lease still expires", () => {
    const { cluster, lease } = withoutDave();
    for (const client of ["alice", "dave"])
      expect(cluster.tries(client, { type: "revokeLease", id: lease })).toEqual([NO]);
    cluster.wait(61);
    expect(cluster.value("names/elm")).toBeNull();
  });

  test("succeeds at protocol level 7 even if a removed party's key is attached to it", () => {
    const { cluster, lease } = withoutDave({ level: 7 });
    expect(cluster.tries("alice", { type: "revokeLease", id: lease })).toEqual(["leaseRevoked"]);
  });

  test("needs write access to the lease's keys", () => {
    const cluster = Shared.with(rule("names/", "owned"));
    const lease = cluster.lease("bob");
    cluster.run("bob", set("free/1", "b", { lease }));
    cluster.grant("bob", { write: ["bob/"] });
    expect(cluster.run("bob", { type: "revokeLease", id: lease }).message).toContain('no right to write "free/1"');
  });
});

describe("the party named as successor of a removed party", () => {
  test("inherits the removed party's keys and leases without rewriting them", () => {
    const { cluster, lease } = withoutDave();
    const { revision } = cluster.executor;
    cluster.apply(successor("dave", "alice"));
    cluster.restart();
    expect(cluster.executor.revision).toBe(revision + 1);
    expect(cluster.run("bob", { type: "inheritance" }).heirs).toMatchObject([{ party: "alice", keys: 3, leases: 1 }]);
    expect(cluster.tries("bob", put("names/oak", "b"), { type: "revokeLease", id: lease })).toEqual([NO, NO]);
    expect(cluster.tries("alice", put("names/oak", "a"), { type: "revokeLease", id: lease })).toEqual([
      "written",
      "leaseRevoked",
    ]);
  });

  test("is not bound by the removed party's offers to hand over keys, nor charged for its remaining clients", () => {
    const { cluster } = withoutDave();
    cluster.apply(successor("dave", "alice"));
    expect(cluster.tries("carol", put("names/oak", "c"))).toEqual([NO]);
    expect(cluster.tries("dave", put("free", "d"), { type: "grantLease", id: null, seconds: 60 })).toEqual([NO, NO]);
  });

  test("passes the keys on when it is removed too, and a cycle of successors leaves them without an owner", () => {
    const { cluster } = withoutDave();
    cluster.apply({ ...successor("dave", "carol"), ...successor("carol", "dave") });
    cluster.name(latin1(administratorOf("carol")), "");
    expect(cluster.run("bob", remove("names/oak")).message).toContain("it has no owner");
    cluster.apply(successor("carol", "bob"));
    expect(cluster.tries("bob", remove("names/oak"))).toEqual(["deleted"]);
  });

  test("inherits nothing before the removal, and can be named only by a valid administrator-approved write", () => {
    const cluster = Shared.with({ ...rule("names/", "owned"), ...successor("dave", "alice") });
    cluster.run("dave", put("names/elm", "d"));
    expect(cluster.tries("alice", put("names/elm", "a"), put(".quorate/successor/bob", "alice"))).toEqual([NO, NO]);
    expect(["bob", "Bob!"].map((heir) => outcome(cluster.apply(successor("bob", heir))))).toEqual([
      "INVALID_ARGUMENT",
      "INVALID_ARGUMENT",
    ]);
  });

  test("inherits from protocol level 8 on if it was named at level 7, unless the entry is invalid", () => {
    const { cluster } = withoutDave({ level: 7 });
    cluster.apply({ ...successor("dave", "alice"), ...successor("bob", "?") });
    expect(cluster.tries("alice", remove("names/oak"))).toEqual([NO]);
    cluster.order({ type: "upgrade", number: 1_000, notAfterMs: cluster.nowMs + 1_000, body: encodeUpgrade(8) });
    expect(cluster.tries("alice", remove("names/oak"))).toEqual(["deleted"]);
    expect(cluster.executor.governed.successors).toEqual([{ party: "dave", successor: "alice" }]);
  });
});

test("a client that belongs to no party cannot overwrite a removed party's key to reuse its quota, but can delete it", () => {
  const cluster = Shared.with(quota("*", 1e6));
  cluster.run("dave", put("k", "large"));
  cluster.name(latin1(administratorOf("dave")), "");
  expect(cluster.tries(LONER, put("k", "small"), remove("k"))).toEqual(["QUOTA_EXCEEDED", "deleted"]);
});

test.each([
  [7, "cannot", NO],
  [8, "can", "clientChanged"],
])(
  "at protocol level %i, a party's main client %s revoke another main client of the same party",
  (level, _, expected) => {
    const cluster = new Shared({ level });
    cluster.name(id(LONER), "alice");
    cluster.run("alice", adding("alice", "alice/app"));
    expect([...cluster.tries("bob", revoking(LONER)), ...cluster.tries("alice/app", revoking(LONER))]).toEqual([
      NO,
      NO,
    ]);
    expect(cluster.tries("alice", revoking(LONER))).toEqual([expected]);
  },
);

test.each([
  [7, "is rejected as invalid", "INVALID_ARGUMENT", "INVALID_ARGUMENT"],
  [8, "executes only while the count matches", "executed", "CONFLICT"],
])("at protocol level %i, an administrator-approved write conditional on a key count %s", (level, _, before, after) => {
  const cluster = new Shared({ level });
  cluster.tries("alice", put("n/1", ""), put("n/2", ""), put("o", ""));
  const range = { from: utf8("n/"), to: utf8("n0"), bytes: EMPTY };
  const two = [{ ...range, target: KEY_COUNT_TARGET, relation: RELATIONS.indexOf("="), number: 2 }];
  expect(outcome(cluster.apply({ a: "1" }, two))).toBe(before);
  cluster.run("dave", remove("n/1"));
  expect(outcome(cluster.apply({ b: "1" }, two))).toBe(after);
});
