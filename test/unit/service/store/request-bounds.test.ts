// Tier: slow-unit
/** No request does unbounded work or fills the heap (docs/internals/store.md, "Bounds of a request"). */
import { describe, expect, test } from "vitest";
import { bytesOf } from "../../../../protocol/base/bytes.ts";
import {
  CLIENT_RECORDS_MAX,
  LEASES_PER_READER_MAX,
  LIGHT_RECORDS_MAX,
  RANGE_DELETED_BYTES_MAX,
  RANGE_DELETED_KEYS_MAX,
  REQUEST_COMMANDS_MAX,
  TXN_LIST_MAX,
} from "../../../../protocol/base/limits.ts";
import { clientIdOf } from "../../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../../protocol/crypto/node.ts";
import { decodeRequest } from "../../../../protocol/ordering/request.ts";
import { encodeSpaceReport, LOW_MEMORY } from "../../../../protocol/ordering/space-report.ts";
import type { Member } from "../../../../protocol/ordering/view.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_10, LEVEL_11, LEVEL_12 } from "../../../support/levels.ts";
import { CLUSTER, request } from "../fixtures.ts";
import { id, only, outcome, resultsIn, revoking, rule, Shared } from "../rules/fixture.ts";
import { compare, count, deleteRange, get, put, rangeAt, set, txn } from "./fixture.ts";

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const copies = <T>(length: number, value: T): T[] => times(length, () => value);

/** The outcomes of one request, as runs: "txn 3", "BUSY 7". */
function runsOf(cluster: Shared, commands: readonly StoreCommand[], label = "alice"): string[] {
  const runs: [string, number][] = [];
  for (const each of resultsIn(cluster.one(cluster.requestBy(label, ...commands), cluster.nowMs)).map(outcome)) {
    const last = runs.at(-1);
    if (last?.[0] === each) last[1] += 1;
    else runs.push([each, 1]);
  }
  return runs.map((run) => run.join(" "));
}

function filled(level: number, keys: number, keyOf = (at: number) => `k/${at}`): Shared {
  const cluster = new Shared({ level });
  const step = keyOf(0).length > 100 ? 250 : 5_000;
  for (let from = 0; from < keys; from += step) {
    const puts = times(Math.min(step, keys - from), (at) => put(keyOf(from + at), "v"));
    expect(runsOf(cluster, puts)).toEqual([`written ${puts.length}`]);
  }
  return cluster;
}

function reportLowMemory(cluster: Shared): void {
  const client = clientIdOf(nodeCrypto, cluster.executor.view.members[0] as Member);
  const report = encodeSpaceReport({ cluster: CLUSTER, client, sequence: 1, shortage: LOW_MEMORY });
  cluster.one(decodeRequest(nodeCrypto, report), cluster.nowMs);
}

const COMPARES_ALL = txn([compare("k/", "value", "=", "v", "k0")], []);
const GETS = txn([], copies(TXN_LIST_MAX, get("k")));

describe("the effort of a request", () => {
  const cluster = filled(LEVEL_11, 10_000);

  test("ends with BUSY, which spares puts, and the next request continues", () => {
    const commands = [...copies(5, COMPARES_ALL), put("other", "1")];
    expect(runsOf(cluster, commands)).toEqual(["txn 2", "BUSY 3", "written 1"]);
    expect(runsOf(cluster, [COMPARES_ALL])).toEqual(["txn 1"]);
    expect(runsOf(filled(LEVEL_10, 10_000), commands)).toEqual(["txn 5", "written 1"]);
  });

  test.each([
    [64, 1],
    [256, 2],
  ])("counts the length of deleted keys of %i bytes, but fits the largest deletion", (length, fitting) => {
    const commands = fitting + 1;
    const keys = (commands * RANGE_DELETED_BYTES_MAX) / length;
    const long = filled(LEVEL_11, keys, (at) => `k/${at}`.padEnd(length, "."));
    expect(runsOf(long, copies(commands, deleteRange("k/", "k0")))).toEqual([`deletedRange ${fitting}`, "BUSY 1"]);
  });

  test.each([
    [5, 256],
    [20, 1_024],
    [80, 4_096],
  ])("fits the largest deletion if every %ith key has %i bytes", (every, length) => {
    const keyOf = (at: number) => `k/${String(at).padStart(5, "0")}`.padEnd(at % every === 1 ? length : 12, ".");
    const mixed = filled(LEVEL_11, RANGE_DELETED_KEYS_MAX + 1, keyOf);
    const reply = mixed.one(mixed.requestBy("alice", deleteRange("k/", "k0")), mixed.nowMs);
    expect(resultsIn(reply)).toMatchObject([{ type: "deletedRange", deleted: RANGE_DELETED_KEYS_MAX }]);
  });

  test("spares only as many puts as the SDK sends", () => {
    const commands = [...copies(3, COMPARES_ALL), ...copies(2_000, put("other", "1"))];
    expect(runsOf(cluster, commands)).toEqual(["txn 2", "BUSY 1", "written 1021", "BUSY 979"]);
  });

  test("refuses a command that could never fit with TXN_TOO_LARGE, also without ordering", () => {
    const reads = txn([], [put("never", "1"), ...copies(3, rangeAt("k/", "k0"))]);
    expect(runsOf(cluster, [reads, ...copies(REQUEST_COMMANDS_MAX - 1, get("k"))])[0]).toBe("TXN_TOO_LARGE 1");
    expect(cluster.value("never")).toBeNull();
    const asked = cluster.requestBy("alice", txn([], copies(3, rangeAt("k/", "k0"))));
    const result = cluster.executor.query(asked)?.result ?? null;
    expect(resultsIn({ ...cluster.one(asked, cluster.nowMs), result }).map(outcome)).toEqual(["TXN_TOO_LARGE"]);
  });

  test("is bounded for a batch too, and leaves another account its part", () => {
    const long = filled(LEVEL_11, 2_000, (at) => `k/${at}`.padEnd(4_000, "x"));
    const requests = [...times(40, () => long.requestBy("alice", COMPARES_ALL)), long.requestBy("bob", COMPARES_ALL)];
    const outcomes = long.batch(requests, long.nowMs).flatMap(resultsIn).map(outcome);
    expect(outcomes).toEqual([...copies(32, "txn"), ...copies(8, "BUSY"), "txn"]);
  });

  test("leaves a batch as many pages and comparisons of short keys as at level 10", () => {
    const requests = times(48, (at) => cluster.requestBy("alice", at < 24 ? rangeAt("k/", "k0") : COMPARES_ALL));
    const outcomes = cluster.batch(requests, cluster.nowMs).flatMap(resultsIn).map(outcome);
    expect(outcomes).toEqual([...copies(24, "pageAt"), ...copies(24, "txn")]);
  });

  test("counts no more for counting keys after a write, or at a revision that already had them", () => {
    const { revision } = cluster.executor;
    expect(runsOf(cluster, [txn([], [put("k/5", "v"), ...copies(45, count("k/", "k0"))])])).toEqual(["txn 1"]);
    expect(runsOf(cluster, [txn([], copies(45, count("k/", "k0", revision)))])).toEqual(["txn 1"]);
    expect(runsOf(cluster, [txn([], copies(45, count("k/", "k0", 1)))])).toEqual(["TXN_TOO_LARGE 1"]);
  });

  test("counts the length of the keys whose values are compared", () => {
    const long = filled(LEVEL_11, 2_000, (at) => `k/${at}`.padEnd(4_000, "x"));
    expect(runsOf(long, copies(8, COMPARES_ALL))).toEqual(["txn 4", "BUSY 4"]);
  });

  test("counts no more for comparing revisions than the batch's limit on keys does", () => {
    const unchanged = txn([compare("k/", "modRevision", "<", 1_000_000, "k0")], []);
    expect(runsOf(cluster, copies(60, unchanged))).toEqual(["txn 50", "BUSY 10"]);
  });

  test("counts the length of a lease's keys that are checked against rights", () => {
    const leased = Shared.with(rule("log/", "append"));
    leased.grant("app", { read: [], write: ["k/"] });
    const lease = leased.lease("app");
    const keys = times(400, (at) => `k/${at}`.padEnd(4_000, "x"));
    runsOf(
      leased,
      [...keys, "z"].map((key) => set(key, "", { lease })),
      "loner",
    );
    const listings = copies<StoreCommand>(50, { type: "lease", id: lease, keys: true, after: null });
    expect(runsOf(leased, listings, "app")).toEqual(["lease 38", "BUSY 12"]);
    const revocations = copies<StoreCommand>(50, { type: "revokeLease", id: lease });
    expect(runsOf(leased, revocations, "app")).toEqual(["NOT_PERMITTED 38", "BUSY 12"]);
  });

  test.each<StoreCommand>([{ type: "rules" }, { type: "succession" }, { type: "whoami" }])(
    "counts $type",
    (command) => {
      expect(runsOf(cluster, copies(REQUEST_COMMANDS_MAX, command)).at(-1)).toMatch(/^BUSY/);
    },
  );
});

test("the largest commands of their kinds fit into the effort of a request", () => {
  const cluster = filled(LEVEL_11, RANGE_DELETED_KEYS_MAX, (at) => `k/${at}`.padEnd(64, "x"));
  const inTen = (make: (at: number) => StoreCommand) =>
    txn(
      [],
      times(10, (outer) =>
        txn(
          [],
          times(999, (at) => make(1_000 * outer + at)),
        ),
      ),
    );
  const ids = resultsIn(
    cluster.one(cluster.requestBy("alice", { type: "grantLease", id: null, seconds: 60 }), cluster.nowMs),
  );
  const largest: StoreCommand[] = [
    inTen((at) => put(`new/${at}`, "v")),
    inTen((at) => get(`new/${at}`)),
    txn([], copies(15, count("k/", "k0"))),
    { type: "keepLeases", ids: copies(10_000, bytesOf(ids[0]?.id as string)) },
    txn([], [deleteRange("k/", "k0"), ...times(1_000, (at) => put(`last/${at}`, "v"))]),
  ];
  expect(cluster.tries("alice", ...largest)).toEqual(["txn", "txn", "txn", "leasesKept", "txn"]);
  expect(runsOf(cluster, copies(REQUEST_COMMANDS_MAX, rangeAt("a", "b")))).toEqual([`pageAt ${REQUEST_COMMANDS_MAX}`]);
});

test("a request deletes only about 1,600 keys of 4 KiB", () => {
  const deletions = copies(8, deleteRange("k/", "k0"));
  const longKeys = (level: number) => filled(level, 4_096, (at) => `k/${at}`.padEnd(4_096, "x"));
  expect(runsOf(longKeys(LEVEL_11), deletions)).toEqual(["deletedRange 3", "BUSY 5"]);
  expect(runsOf(longKeys(LEVEL_10), deletions)).toEqual(["deletedRange 8"]);
});

test("a batch deletes only 2 MiB of an ended lease's keys", () => {
  const leftAfterRevocation = (level: number) => {
    const cluster = new Shared({ level });
    const lease = bytesOf("leaseone");
    runsOf(cluster, [{ type: "grantLease", id: lease, seconds: 60 }]);
    for (let from = 0; from < 3_000; from += 250) {
      const sets = times(250, (at) => set(`k/${from + at}`.padEnd(4_096, "x"), "v", { lease }));
      runsOf(cluster, sets);
    }
    runsOf(cluster, [{ type: "revokeLease", id: lease }]);
    return resultsIn(cluster.one(cluster.requestBy("alice", count("k/", "k0")), cluster.nowMs))[0]?.count;
  };
  expect(leftAfterRevocation(LEVEL_11)).toBe(3_000 - 3 * 256);
  expect(leftAfterRevocation(LEVEL_10)).toBe(3_000 - 9 * 256);
});

describe("the leases of a revoked client", () => {
  const GRANT: StoreCommand = { type: "grantLease", id: null, seconds: 600 };

  /** Alice has 40,000 leases, one of them with a key, and Bob one. Both are revoked in one batch. */
  function revoked(level: number): Shared {
    const cluster = new Shared({ level });
    cluster.run("alice", set("held", "v", { lease: cluster.lease("alice", 600) }));
    for (const length of [10_000, 10_000, 10_000, 9_999]) runsOf(cluster, copies(length, GRANT));
    cluster.lease("bob", 600);
    const requests = ["alice", "bob"].map((label) => cluster.requestBy(label, revoking(label)));
    cluster.batch(requests, cluster.nowMs);
    return cluster;
  }
  const leasesIn = (cluster: Shared) => ["alice", "bob"].map((party) => cluster.usage(party)?.leases);

  test("end at once below level 11", () => {
    expect(leasesIn(revoked(LEVEL_10))).toEqual([1, 0]);
  });

  test("stop ending when it gets a new lease, so that it cannot hold up another client's", () => {
    const cluster = new Shared();
    for (let left = 7; left > 0; left--) runsOf(cluster, copies(10_000, GRANT));
    cluster.lease("bob", 600);
    cluster.submit(cluster.signed("revoke", bytesOf(id("alice"))));
    cluster.run("bob", revoking("bob"));
    cluster.grant("alice");
    expect(leasesIn(cluster)).toEqual([70_000 - 3 * 16_384, 1]);
    cluster.lease("alice");
    expect(leasesIn(cluster)).toEqual([70_001 - 3 * 16_384, 0]);
  });

  test("stop ending when it has rights again and renews one, also after a restart", () => {
    const cluster = new Shared();
    for (let left = 7; left > 0; left--) runsOf(cluster, copies(10_000, GRANT));
    const last = cluster.lease("alice", 600);
    cluster.submit(cluster.signed("revoke", bytesOf(id("alice"))));
    cluster.grant("alice");
    expect(cluster.run("alice", { type: "keepLeases", ids: [last] })).toMatchObject({ seconds: [600] });
    cluster.restart();
    for (let left = 3; left > 0; left--) cluster.batch([], cluster.nowMs);
    expect(leasesIn(cluster)).toEqual([70_001 - 2 * 16_384, 0]);
    expect(cluster.tries("alice", set("held", "v", { lease: last }))).toEqual(["written"]);
  });

  test("end in steps that follow at once, and that a restart does not change", () => {
    const [running, restarting] = [revoked(LEVEL_11), revoked(LEVEL_11)];
    const steps = [leasesIn(running)];
    while ((running.executor.wakeMs ?? Infinity) <= running.nowMs && steps.length < 10) {
      restarting.restart();
      expect(restarting.executor.wakeMs).toBe(running.executor.wakeMs);
      for (const cluster of [running, restarting]) cluster.batch([], cluster.nowMs);
      expect(leasesIn(restarting)).toEqual(leasesIn(running));
      steps.push(leasesIn(running));
    }
    expect(steps).toEqual([
      [23_616, 1],
      [7_232, 1],
      [1, 0],
    ]);
    for (const cluster of [running, restarting]) cluster.write();
    expect(restarting.store).toEqual(running.store);
    expect(running.value("held")).toBe("v");
  });
});

describe("the commands beyond a request's items", () => {
  test("get BUSY from level 11 on, and an unordered request with any is declined at every level", () => {
    const commands = [...copies(30, GETS), put("late", "1")];
    expect(runsOf(new Shared({ level: LEVEL_11 }), commands)).toEqual(["txn 16", "BUSY 15"]);
    const earlier = new Shared({ level: LEVEL_10 });
    expect(runsOf(earlier, commands)).toEqual(["txn 30", "written 1"]);
    const ranges = copies(1_024, { from: bytesOf("a"), to: null });
    const watch: StoreCommand = { type: "watch", after: 0, ranges, puts: true, deletes: true, keysOnly: false };
    expect(earlier.executor.query(earlier.requestBy("alice", ...copies(10, watch)))).not.toBeNull();
    expect(earlier.executor.query(earlier.requestBy("alice", ...copies(100, watch)))).toBeNull();
  });

  test("begin after about 3,500 small transactions", () => {
    const commands = copies(5_000, txn([], [get("k")]));
    expect(runsOf(new Shared({ level: LEVEL_11 }), commands)).toEqual(["txn 3478", "BUSY 1522"]);
  });

  test("are not asked whether they need memory", () => {
    const cluster = new Shared({ level: LEVEL_11 });
    reportLowMemory(cluster);
    expect(runsOf(cluster, [...copies(30, GETS), put("late", "1")])).toEqual(["txn 16", "BUSY 15"]);
  });
});

describe("while memory is low", () => {
  test.each([
    [LEVEL_10, ["NOT_PERMITTED", "request MEMORY_FULL", "request MEMORY_FULL"]],
    [LEVEL_11, ["NOT_PERMITTED", "NOT_PERMITTED", "request MEMORY_FULL"]],
  ])("a forbidden put at level %i gets %j for a present key, a missing one and a permitted one", (level, expected) => {
    const cluster = new Shared({ level });
    cluster.grant("app", only("a/"));
    cluster.run("alice", put("secret/present", "x"));
    reportLowMemory(cluster);
    const puts = ["secret/present", "secret/missing", "a/new"].map((key) => put(key, "y"));
    expect(cluster.tries("app", ...puts)).toEqual(expected);
  });

  test.each([LEVEL_10, LEVEL_11])(
    "unacknowledged requests are counted, and from level 11 on bounded (level %i)",
    (level) => {
      const cluster = new Shared({ level });
      const commands = [encodeStoreCommand({ type: "level" })];
      const emptyBytes = cluster.executor.heldBytes;
      reportLowMemory(cluster);
      for (const label of ["alice", "bob", "carol"]) {
        for (let session = cluster.nowMs * 1_000; session < cluster.nowMs * 1_000 + 12; session++) {
          cluster.batch(
            times(1_000, (at) => request({ client: id(label), session, sequence: at + 1, commands })),
            cluster.nowMs,
          );
        }
      }
      cluster.batch([], cluster.nowMs);
      const { heldBytes } = cluster.executor;
      const bytesMax = 500 * (CLIENT_RECORDS_MAX + 3 * LIGHT_RECORDS_MAX);
      expect(heldBytes - emptyBytes > bytesMax).toBe(level === LEVEL_10);
      cluster.restart();
      expect(cluster.executor.heldBytes).toBe(heldBytes);
    },
  );
});

test.each([
  [LEVEL_11, [], [`leaseGranted ${LEASES_PER_READER_MAX + 1}`]],
  [LEVEL_12, [], [`leaseGranted ${LEASES_PER_READER_MAX}`, "REFUSED 1"]],
  [LEVEL_12, ["a"], [`leaseGranted ${LEASES_PER_READER_MAX + 1}`]],
])("at level %i, a client that may write %j gets these leases: %j", (level, write, outcomes) => {
  const cluster = new Shared({ level });
  cluster.grant("holder", { read: ["a"], write });
  const grants = copies<StoreCommand>(LEASES_PER_READER_MAX + 1, { type: "grantLease", id: null, seconds: 60 });
  expect(runsOf(cluster, grants, "holder")).toEqual(outcomes);
});
