// Tier: slow-unit
/** Attempts to get around a rule or a quota (docs/internals/rules.md). */
import { describe, expect, test } from "vitest";
import { bytesOf, EMPTY, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { RANGE_DELETED_KEYS_MAX } from "../../../../protocol/base/limits.ts";
import { encodeJointWrite } from "../../../../protocol/governance/joint-write.ts";
import { encodePartyRevocation } from "../../../../protocol/governance/party-access.ts";
import { decodeListingPage, encodeRevocation } from "../../../../protocol/ordering/grants.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { compare, count, deleteRange, put, rangeAt, remove, set, txn } from "../store/fixture.ts";
import {
  adding,
  administratorOf,
  deletePrefix,
  id,
  LONER,
  offer,
  only,
  outcome,
  quota,
  revoking,
  rule,
  Shared,
} from "./fixture.ts";

const NO = "NOT_PERMITTED";
const RULES = { ...rule("names/", "owned shared"), ...rule("log/", "append"), ...rule("config/", "joint") };
const LEASES: StoreCommand = { type: "leases", after: null };

/** Alice owns names/elm. */
function registry(): Shared {
  const cluster = Shared.with({ ...RULES, "config/fee": "3" });
  expect(cluster.tries("alice", put("names/elm", "a"), put("log/1", "a"))).toEqual(["written", "written"]);
  return cluster;
}

test("a prefix delete cannot remove another party's owned keys or append-only keys", () => {
  const cluster = registry();
  const keys = Array.from({ length: RANGE_DELETED_KEYS_MAX + 1 }, (_, at) => `names/${at}`);
  for (let at = 0; at < keys.length; at += 1_000) {
    cluster.submit(cluster.requestBy("bob", ...keys.slice(at, at + 1_000).map((key) => put(key, ""))));
  }
  expect(cluster.run("bob", deletePrefix("names/"))).toMatchObject({ deleted: RANGE_DELETED_KEYS_MAX });
  expect(cluster.tries("bob", deletePrefix("names/"), deletePrefix("log/"), deletePrefix(""))).toEqual([NO, NO, NO]);
  expect(cluster.run("bob", count("names/", "names0"))).toMatchObject({ count: 2 });
});

test("nested transactions, failure branches and put-then-delete cannot bypass an owned, append or joint prefix rule", () => {
  const cluster = registry();
  const { revision } = cluster.executor;
  const never = compare("x", "version", ">", 0);
  const putThenDelete = (key: string) => txn([], [txn([], [put(key, "b")]), txn([], [remove(key)])]);
  const attempts = [
    txn([], [put("free", "b"), txn([], [txn([], [put("names/elm", "b")])])]),
    txn([never], [], [put("free", "b"), remove("names/elm")]),
    txn([], [set("config/fee", null)]),
    ...["names/elm", "log/1", "log/2", "config/new"].map(putThenDelete),
  ];
  expect(new Set(cluster.tries("bob", ...attempts))).toEqual(new Set([NO]));
  expect(cluster.executor.revision).toBe(revision);
  expect(cluster.tries("bob", txn([never], [remove("names/elm")]), putThenDelete("names/oak"))).toEqual(["txn", "txn"]);
});

describe("leases under prefix rules and party quotas", () => {
  test("at level 8, a new append or joint rule is refused while a key under its prefix has a lease", () => {
    const cluster = new Shared({ level: 8 });
    cluster.run("bob", set("log/1", "b", { lease: cluster.lease("bob") }));
    expect(cluster.apply(RULES)).toMatchObject({ code: "REFUSED", message: expect.stringContaining('"log/1"') });
    expect(outcome(cluster.apply({ ...RULES, "log/1": "b" }))).toBe("executed");
    cluster.run("bob", set("names/oak", "b", { lease: cluster.lease("bob") }));
    const changes = [rule("names/", "owned"), rule("names/", "append")];
    expect(changes.map((change) => outcome(cluster.apply(change)))).toEqual(["executed", "REFUSED"]);
    cluster.wait(61);
    expect([cluster.value("log/1"), cluster.value("names/oak")]).toEqual(["b", null]);
  });

  test("a client with all rights cannot use, renew, list or revoke another party's lease", () => {
    const cluster = registry();
    const lease = cluster.lease("alice");
    cluster.run("alice", set("names/elm", "a", { lease }));
    const uses: StoreCommand[] = [
      { type: "revokeLease", id: lease },
      { type: "revokeLeaseOf", id: lease, owner: bytesOf(id("alice")) },
      { type: "keepLeases", ids: [lease] },
      set("free", "b", { lease }),
    ];
    for (const other of ["bob", LONER]) {
      expect(cluster.tries(other, ...uses)).toEqual([NO, NO, NO, NO]);
      expect(cluster.run(other, LEASES).leases).toEqual([]);
    }
    const foreign = [set("log/2", "a", { lease }), set("names/elm", "a", { lease: cluster.lease(LONER) })];
    expect(cluster.tries("alice", ...foreign)).toEqual([NO, NO]);
  });

  test("revoking a client ends its empty leases, and its party's main client can list and revoke the rest", () => {
    const cluster = registry();
    cluster.grant("alice", only("alice/"));
    cluster.tries("alice", adding("alice", "alice/app", only("names/")));
    const [, held] = [cluster.lease("alice/app"), cluster.lease("alice/app"), cluster.lease("bob")];
    cluster.run("alice/app", set("names/oak", "a", { lease: held }));
    expect(cluster.tries("alice/app", LEASES)).toEqual([NO]);
    cluster.run("alice", revoking("alice/app"));
    expect(cluster.run("alice", LEASES).leases).toMatchObject([{ id: latin1(held) }]);
    expect(cluster.run("alice", { type: "revokeLease", id: held })).toMatchObject({ deleted: 1 });
    expect(cluster.usage("alice")?.leases).toBe(0);
  });

  test("leases count towards the party's quota", () => {
    const cluster = Shared.with(quota("*", 2 * 2_048));
    const grant: StoreCommand = { type: "grantLease", id: null, seconds: 5 };
    expect(cluster.tries("bob", grant, grant, grant)).toEqual(["leaseGranted", "leaseGranted", "QUOTA_EXCEEDED"]);
    expect(cluster.tries(LONER, grant)).toEqual(["QUOTA_EXCEEDED"]);
    cluster.wait(6);
    expect(cluster.tries("bob", grant)).toEqual(["leaseGranted"]);
  });
});

test("a lease-based lock works under an 'owned' prefix rule, but not under an 'append' or 'joint' rule", () => {
  const cluster = registry();
  const lock = (party: string, key: string) => set(key, party, { lease: cluster.lease(party, 5), ifRevision: 0 });
  expect(cluster.tries("alice", ...["log/l", "config/l", "names/l"].map((key) => lock("alice", key)))).toEqual([
    NO,
    NO,
    "written",
  ]);
  expect(cluster.tries("bob", lock("bob", "names/l"), remove("names/l"))).toEqual(["conflict", NO]);
  cluster.apply({ "names/l": null });
  expect(cluster.tries("bob", lock("bob", "names/l"))).toEqual(["written"]);
  cluster.wait(6);
  expect(cluster.tries("carol", lock("carol", "names/l"))).toEqual(["written"]);
});

test("key ownership and prefix rules still apply after the history is compacted", () => {
  const cluster = registry();
  cluster.run("bob", { type: "raiseRevision", revision: 1_000 });
  cluster.restart();
  expect(cluster.usage("alice")).toMatchObject({ keys: 2, changes: 0 });
  expect(cluster.tries("bob", put("names/elm", "b"), put("log/1", "b"), put("config/fee", "0"))).toEqual([NO, NO, NO]);
  expect(cluster.tries("alice", put("names/elm", "still"))).toEqual(["written"]);
});

test("a key handover offer or rule definition that a client wrote before any prefix rule existed has no effect", () => {
  const cluster = new Shared();
  cluster.tries("alice", put("names/elm", "a"));
  cluster.tries("bob", put(offer("names/elm"), "bob"), put(".quorate/rule/free/", "joint"));
  expect(cluster.tries("carol", put("free/x", "c"))).toEqual(["written"]);
  cluster.apply(RULES);
  cluster.restart();
  expect(cluster.tries("bob", put("names/elm", "b"), put(offer("names/elm"), "bob"))).toEqual([NO, NO]);
  expect(cluster.tries("carol", put("free/x", "c"), remove(offer("names/elm")))).toEqual(["written", NO]);
});

test("an offer to hand over an owned key works once, only for the named party, and lapses if the key changes", () => {
  const cluster = registry();
  const give = put(offer("names/elm"), "bob");
  const take = put("names/elm", "b");
  expect(cluster.tries("alice", put(offer("names/elm"), "erin"), give)).toEqual(["INVALID_ARGUMENT", "written"]);
  expect([...cluster.tries("carol", take), ...cluster.tries("bob", remove("names/elm"))]).toEqual([NO, NO]);
  cluster.run("alice", put("names/elm", "changed"));
  expect(cluster.tries("bob", take)).toEqual([NO]);
  cluster.run("alice", give);
  cluster.grant("bob", only("bob/"));
  expect(cluster.tries("bob", take, put(offer("names/elm"), "carol"))).toEqual(["written", "written"]);
  expect(cluster.tries("alice", take, give)).toEqual([NO, NO]);
});

test("a party that takes over an owned key from another party cannot keep the previous owner's lease on it", () => {
  const cluster = registry();
  const lease = cluster.lease("alice");
  cluster.tries("alice", set("names/elm", "a", { lease }), put(offer("names/elm"), "bob"));
  const ways = [null, lease, EMPTY].map((each) => set("names/elm", "b", { lease: each }));
  expect(cluster.tries("bob", ...ways)).toEqual([NO, NO, "written"]);
  cluster.run("alice", { type: "revokeLease", id: lease });
  expect(cluster.value("names/elm")).toBe("b");
});

test("with a default quota, one party's overwrites cannot push other parties' changes out of the history", () => {
  const cluster = Shared.with(quota("*", 1e6), { history: { seconds: 3_600, changes: 1_000, bytes: 10_000 } });
  cluster.tries("alice", put("a", "1"), put("a", "2"));
  const flood = cluster.tries("bob", ...Array.from({ length: 50 }, () => put("b", "x".repeat(1_000))));
  expect(new Set(flood)).toEqual(new Set(["written", "HISTORY_FULL"]));
  const { revision } = cluster.executor;
  expect(cluster.tries("bob", { type: "compact", revision }, { type: "raiseRevision", revision })).toEqual([NO, NO]);
  expect(cluster.run("alice", rangeAt("a", "b", { revision: 2 }))).toMatchObject({ entries: [{ value: "1" }] });
  expect(cluster.tries("alice", put("a", "3"))).toEqual(["written"]);
});

test("a key written before its prefix got an 'owned' rule belongs to the party of its last writer", () => {
  const cluster = new Shared({ level: 6 });
  cluster.tries("alice", put("names/elm", "a"), put("names/oak", "a"));
  cluster.tries("bob", put("names/oak", "b"));
  cluster.tries(LONER, put("names/ash", "l"));
  cluster.order({ type: "upgrade", number: 1, notAfterMs: cluster.nowMs, body: Uint8Array.of(0, 0, 0, 7) });
  const unchangedSince = (revision: number) => [compare("names/", "modRevision", "<", revision + 1, "names0")];
  expect([3, 4].map((at) => outcome(cluster.apply(RULES, unchangedSince(at))))).toEqual(["CONFLICT", "executed"]);
  const all = ["names/elm", "names/oak", "names/ash"].map((key) => put(key, "new"));
  expect(cluster.tries("alice", ...all)).toEqual(["written", NO, NO]);
  expect(cluster.tries(LONER, ...all, put("names/new", "l"))).toEqual([NO, NO, NO, NO]);
});

test("renaming a client into another party moves its owned keys and quota usage to that party", () => {
  const cluster = registry();
  const before = cluster.usage("alice");
  cluster.name(id("alice"), "bob/old");
  expect([cluster.usage("alice")?.used, cluster.usage("bob")]).toEqual([0, { ...before, party: "bob" }]);
  expect(cluster.tries("bob", put("names/elm", "b"))).toEqual(["written"]);
});

test("a party keeps its owned keys and the clients it added when it rotates its main client's key pair", () => {
  const cluster = registry();
  cluster.run("alice", adding("alice", "alice/app"));
  cluster.grant("new key");
  cluster.name(id("new key"), "alice");
  expect(cluster.tries("new key", adding("new key", "alice/app"))).toEqual(["clientChanged"]);
  expect(cluster.tries("alice", revoking("alice"), put("names/elm", "old"))).toEqual([
    "clientChanged",
    `request ${NO}`,
  ]);
  for (const client of ["new key", "alice/app"])
    expect(cluster.tries(client, put("names/elm", "a"))).toEqual(["written"]);
});

test("a party recovers owned keys that a stolen client gave away, by revoking it and an administrator-approved write", () => {
  const cluster = registry();
  cluster.tries("alice", put("names/oak", "a"), adding("alice", "alice/app"));
  cluster.tries("alice/app", put(offer("names/elm"), "bob"), put(offer("names/oak"), "bob"));
  cluster.tries("bob", put("names/elm", "stolen"));
  expect(cluster.tries("alice", revoking("alice/app"), remove(offer("names/oak")))).toEqual([
    "clientChanged",
    "deleted",
  ]);
  cluster.apply({ "names/elm": "a", [offer("names/elm")]: "alice" });
  const both = [put("names/elm", "x"), put("names/oak", "x")];
  expect(cluster.tries("bob", ...both, remove(offer("names/elm")))).toEqual([NO, NO, NO]);
  expect(cluster.tries("alice", ...both)).toEqual(["written", "written"]);
});

test("a removed party's owned keys stay locked until an administrator-approved write deletes or hands them over", () => {
  const cluster = registry();
  cluster.tries("dave", adding("dave", "dave/app"), put("names/d1", "d"), put("names/d2", "d"), put("names/d3", "d"));
  cluster.submit(cluster.signed("revoke", encodePartyRevocation({ party: "dave", except: null })));
  cluster.name(latin1(administratorOf("dave")), "erin");
  expect(["dave", "dave/app"].map((client) => cluster.executor.screening.permits(id(client)))).toEqual([false, false]);
  expect([cluster.usage("dave"), cluster.usage("")?.keys]).toEqual([undefined, 3]);
  cluster.apply({ "names/d1": null, [offer("names/d2")]: "bob" });
  const all = ["names/d1", "names/d2", "names/d3"].map((key) => put(key, "b"));
  expect(cluster.tries("bob", ...all)).toEqual(["written", "written", NO]);
  cluster.name(latin1(administratorOf("dave")), "dave");
  expect(cluster.usage("dave")?.keys).toBe(1);
});

test("the commands of older releases cannot bypass prefix rules, and the client list shows the effective rights of a client that a party added", () => {
  const cluster = registry();
  const cas: StoreCommand = { type: "cas", key: utf8("names/elm"), value: EMPTY, expect: 2 };
  const policy = [deleteRange("", null), remove(".quorate/rule/names/"), put(".quorate/quota/bob", "1")];
  expect(cluster.tries("bob", cas, ...policy)).toEqual([NO, NO, NO, NO]);
  expect(cluster.run("bob", count("", "/"))).toMatchObject({ count: 3 });
  cluster.run("alice", adding("alice", "alice/app", only("a/", "b/")));
  cluster.grant("alice", only("a/1"));
  const listed = () => {
    const { clients } = decodeListingPage(cluster.submit(cluster.signed("list", EMPTY)).page as Uint8Array);
    return clients.flatMap((each) =>
      latin1(each.id) === id("alice/app") && "read" in each ? [each.read.map(latin1)] : [],
    );
  };
  expect(listed()).toEqual([["a/1"]]);
  cluster.submit(cluster.signed("revoke", encodeRevocation(id("alice"))));
  expect(listed()).toEqual([[]]);
});

test("an open cluster (no client list) enforces prefix rules, but refuses addClient and revokeClient", () => {
  const cluster = new Shared({}, { clients: "open" });
  cluster.apply({ ...RULES, ...quota("*", 0) });
  const own = [adding("alice", "alice/app"), revoking("alice")];
  expect(cluster.tries("alice", put("names/elm", "a"), ...own)).toEqual([
    "written",
    "INVALID_ARGUMENT",
    "INVALID_ARGUMENT",
  ]);
  const writes = ["names/elm", "names/oak", "config/fee", "log/1", "log/1"].map((key) => put(key, "x"));
  expect(cluster.tries("anybody", ...writes)).toEqual([NO, NO, NO, "written", NO]);
});

test("when two parties put the same new key under an 'owned' rule in one batch, the first in the batch wins", () => {
  const cluster = registry();
  cluster.batch([cluster.requestBy("dave", put("names/oak", "d")), cluster.requestBy("bob", put("names/oak", "b"))]);
  expect(cluster.value("names/oak")).toBe("d");
});

test("a joint (administrator-approved) write can delete append-only keys, and enters the audit record", () => {
  const cluster = registry();
  const { next } = cluster.executor.governed.record;
  const erasure = encodeJointWrite({ type: "txn", conditions: [], operations: [deletePrefix("log/")] });
  expect(outcome(cluster.submit(cluster.signed("apply", erasure)))).toBe("executed");
  expect([cluster.value("log/1"), cluster.executor.governed.record.next]).toEqual([null, next + 1]);
});
