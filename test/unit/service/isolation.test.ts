/** What execution does from level 7 on to isolate clients and members from each other (protocol section 8). */
import { describe, expect, test } from "vitest";
import { type Digest, latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { RESULTS_FREE_COST } from "../../../protocol/base/limits.ts";
import { clientIdOf, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { encodeReconfiguration } from "../../../protocol/membership/reconfiguration.ts";
import { encodeGrant, encodeListing, encodeRevocation } from "../../../protocol/ordering/grants.ts";
import { decodeRequest } from "../../../protocol/ordering/request.ts";
import { encodeSpaceReport, LOW_DISK, LOW_MEMORY } from "../../../protocol/ordering/space-report.ts";
import { viewOf } from "../../../protocol/ordering/view.ts";
import { decodeResults } from "../../../protocol/store/commands.ts";
import { decodeStoreResult, encodeStoreCommand as encoded } from "../../../protocol/store/store-commands.ts";
import { LEVEL_7 } from "../../support/levels.ts";
import { identityOf } from "../archive/fixture.ts";
import { ALICE, Bench, type BenchOptions, CLUSTER, get, put, request, resolve } from "./fixtures.ts";
import { NOW, statement, VIEW } from "./upgrade-fixture.ts";

const members = [0, 1, 2, 3].map((id) => ({
  id,
  host: `r${id}`,
  clientPort: 1,
  peerPort: 2,
  adminPort: 3,
  ...identityOf(id),
}));
const view = viewOf(nodeCrypto, { ...VIEW, mode: "bft", f: 1, members, idsBelow: 4 });
const APP = clientIdOf(nodeCrypto, identityOf(9));
const LARGE = "x".repeat(2_000);
const leaseId = (id: number) => Uint8Array.of(1, 0, 0, 0, 0, 0, id >> 8, id);
const grantLease = (id: number) => encoded({ type: "grantLease", id: leaseId(id), seconds: 3_600 });
const attach = (key: string, id: number) =>
  encoded({ type: "set", key: utf8(key), value: utf8("v"), lease: leaseId(id), ifRevision: null });
const remove = (key: string) => encoded({ type: "delete", key: utf8(key), ifRevision: null });

function report(member: number, sequence: number, shortage: number) {
  const client = clientIdOf(nodeCrypto, identityOf(member));
  return decodeRequest(nodeCrypto, encodeSpaceReport({ cluster: CLUSTER, client, sequence, shortage }));
}

/** ALICE has all rights, and APP those to app/. */
class Replica extends Bench {
  #sequence = 0;

  constructor(level = LEVEL_7, options: BenchOptions = {}) {
    super({ view, clients: new Set([ALICE]), store: new Map([["mlevel", Uint8Array.of(0, 0, 0, level)]]), ...options });
    const keys = publicKeysBytes(identityOf(9));
    this.one(statement("grant", encodeGrant({ keys, expiresMs: 0, read: ["app/"], write: ["app/"] })), NOW);
  }

  /** The type or code of each result, or why the whole request was refused. */
  run(client: Digest, ...commands: Uint8Array[]) {
    const { status, result } = this.one(request({ client, sequence: ++this.#sequence, commands }));
    if (status !== "OK") return latin1(result as Uint8Array);
    return decodeResults(result as Uint8Array)
      .map(decodeStoreResult)
      .map((each) => (each.type === "refused" ? each.code : each.type));
  }

  revokeApp() {
    this.one(statement("revoke", encodeRevocation(APP), { number: NOW * 1_000 + 1 }));
  }
}

describe("low disk or memory reported by replicas", () => {
  test.each([
    ["blocks no write if only one of four replicas reports it", LOW_DISK | LOW_MEMORY, 0, ["written"], ["written"]],
    [
      "blocks all puts with STORAGE_FULL if two of four replicas are low on disk",
      LOW_DISK,
      LOW_DISK,
      "STORAGE_FULL",
      "STORAGE_FULL",
    ],
    [
      "blocks new keys with MEMORY_FULL, but not overwrites, if two of four replicas are low on memory",
      LOW_MEMORY,
      LOW_MEMORY,
      "MEMORY_FULL",
      ["written"],
    ],
    [
      "blocks new keys with MEMORY_FULL, but not overwrites, if one replica is low on memory and one on disk",
      LOW_MEMORY,
      LOW_DISK,
      "MEMORY_FULL",
      ["written"],
    ],
  ])("%s", (_, first, second, newKey, newValue) => {
    const replica = new Replica();
    replica.run(ALICE, put("old"));
    replica.batch([report(3, 1, first), report(1, 1, second)]);
    replica.restart();
    expect(replica.run(ALICE, put("new"))).toEqual(newKey);
    expect(replica.run(ALICE, put("old"))).toEqual(newValue);
    const compact = encoded({ type: "compact", revision: 1 });
    expect(replica.run(ALICE, get("old"), remove("old"), compact)).toEqual(["found", "deleted", "compacted"]);
    replica.revokeApp();
    expect(replica.executor.screening.permits(APP)).toBe(false);
    replica.one(report(3, 2, 0));
    expect(replica.run(ALICE, put("new"))).toEqual(["written"]);
  });

  test("makes the cluster refuse a new write without consensus, but keep the result of an executed one", () => {
    const replica = new Replica();
    const { resultDigest } = replica.one(request());
    replica.batch([report(0, 1, LOW_DISK), report(1, 1, LOW_DISK)]);
    expect(replica.one(request())).toMatchObject({ status: "OK", resultDigest });
    expect(replica.executor.screening.settled(request({ sequence: 2 }))).toBe(true);
  });

  test("settles a waiting request, although it was screened before", () => {
    const replica = new Replica();
    const waiting = request({ commands: [put("new", LARGE)] });
    const { screening } = replica.executor;
    expect([screening.settled(waiting), screening.settled(waiting)]).toEqual([false, false]);
    replica.batch([report(0, 1, LOW_MEMORY), report(1, 1, LOW_MEMORY)]);
    expect(screening.settled(waiting)).toBe(true);
  });

  test("blocks attaching a lease when memory is low, and throttles large no-ops when disks are low", () => {
    const replica = new Replica();
    replica.run(ALICE, put("old"), grantLease(1));
    replica.batch([report(0, 1, LOW_MEMORY), report(1, 1, LOW_MEMORY)]);
    expect(replica.run(ALICE, attach("old", 1))).toBe("MEMORY_FULL");
    replica.batch([report(0, 2, LOW_DISK), report(1, 2, LOW_DISK)]);
    replica.run(APP, encoded({ type: "noop", payload: new Uint8Array(500_000), replyBytes: 0 }));
    expect(replica.lastBatch.pausesMs?.get(APP)).toBeGreaterThan(500);
  });

  test("is ignored unless the report comes from a member and has its next sequence number", () => {
    const replica = new Replica();
    replica.batch([report(0, 1, LOW_DISK), report(1, 1, LOW_DISK), report(1, 2, 0)]);
    const stale = [report(1, 1, LOW_DISK), report(1, 4, LOW_DISK), report(2, Number.MAX_SAFE_INTEGER, LOW_DISK)];
    for (const each of stale) expect(replica.executor.screening.settled(each)).toBe(true);
    expect(replica.executor.screening.proven(report(9, 1, LOW_DISK))).toBe(false);
    replica.batch([...stale, report(9, 1, LOW_DISK), report(0, 2, LOW_DISK)]);
    expect(replica.run(ALICE, put("new"))).toEqual(["written"]);
  });

  test("is ignored at protocol level 6", () => {
    const replica = new Replica(6);
    replica.batch([report(0, 1, LOW_DISK), report(1, 1, LOW_DISK)]);
    replica.restart();
    expect(replica.store.has("mspace")).toBe(false);
    expect(replica.run(ALICE, put("new"))).toEqual(["written"]);
  });
});

describe("per-client accounting of execution cost", () => {
  test("charges for state accesses if a custom service declares no cost", () => {
    const service: BenchOptions["service"] = (state) => {
      const query = () => Uint8Array.of(state.get("large")?.[0] ?? 0);
      const execute = () => {
        state.set("large", new Uint8Array(1_000_000));
        return query();
      };
      return { load: () => undefined, execute, query };
    };
    const [old, replica] = [new Replica(6, { service }), new Replica(7, { service })];
    for (const each of [old, replica]) each.one(request());
    expect(replica.lastBatch.work?.get(ALICE) ?? 0).toBeGreaterThan(250_000);
    expect(old.lastBatch.work).toBeNull();
    old.executor.query(request({ kind: "unordered" }));
    expect(old.executor.queryCost).toBeGreaterThan(60_000);
  });

  test("charges nothing extra for plain writes", () => {
    const replica = new Replica();
    replica.run(ALICE, put("a"), put("b", "x".repeat(1_000_000)), remove("a"));
    expect(replica.lastBatch.work).toBeNull();
  });

  test("charges a range read for the large value at which its page ends, and answers BUSY above the batch limit", () => {
    const replica = new Replica();
    replica.run(ALICE, put("a"), put("b", "x".repeat(1_000_000)));
    const page = encoded({ type: "range", from: utf8(""), to: null, limit: 0, reverse: false, keysOnly: false });
    const commands = Array(100).fill(page);
    expect(replica.executor.query(request({ kind: "unordered", commands }))).toBeNull();
    expect(replica.run(ALICE, ...commands)).toEqual([...Array(34).fill("page"), ...Array(66).fill("BUSY")]);
    expect(replica.lastBatch.work?.get(ALICE)).toBeGreaterThan(2_000_000);
  });

  test("charges for lease renewals and answers BUSY to too many in one batch", () => {
    const replica = new Replica();
    const keep = encoded({ type: "keepLeases", ids: Array.from({ length: 10_000 }, (_, id) => leaseId(id)) });
    expect(replica.run(APP, keep, keep)).toEqual(["leasesKept", "BUSY"]);
    expect(replica.lastBatch.work?.get(APP)).toBeGreaterThan(RESULTS_FREE_COST);
  });

  test("answers an outcome query (RESOLVE) for a large result without consensus, and charges only once if it is ordered", () => {
    const replica = new Replica();
    replica.run(ALICE, encoded({ type: "noop", payload: new Uint8Array(), replyBytes: 60_000 }));
    const known = replica.executor.screening.lookup(resolve({ sequence: 1 }));
    expect(replica.one(resolve({ sequence: 1 })).resultDigest).toBe(known?.resultDigest);
    expect(replica.lastBatch.work?.get(ALICE)).toBeGreaterThan(15_000);
    expect(replica.executor.screening.isRepetition(resolve({ sequence: 1 }))).toBe(true);
    replica.one(resolve({ sequence: 1 }));
    expect(replica.lastBatch.work).toBeNull();
  });
});

describe("protection against useless requests", () => {
  test.each([
    ["a large forbidden put is refused without consensus", [put("other", LARGE)], "NOT_PERMITTED"],
    [
      "a large forbidden put sent with a permitted read is refused without consensus",
      [get("app/a"), put("other", LARGE)],
      "NOT_PERMITTED",
    ],
    [
      "a large forbidden put sent with a permitted write goes through consensus, and its client is throttled",
      [put("other", LARGE), put("app/a")],
      ["NOT_PERMITTED", "written"],
    ],
    ["a small forbidden put goes through consensus, and its client is throttled", [put("other")], ["NOT_PERMITTED"]],
  ])("%s", (_, commands, outcome) => {
    const replica = new Replica();
    const whole = typeof outcome === "string";
    expect(replica.executor.screening.settled(request({ client: APP, commands }))).toBe(whole);
    expect(replica.run(APP, ...commands)).toEqual(outcome);
    expect(replica.lastBatch.pausesMs?.has(APP) ?? false).toBe(!whole);
    expect(new Replica(6).executor.screening.settled(request({ client: APP, commands }))).toBe(false);
  });

  const setF = (expected: Digest) =>
    encodeReconfiguration({ expected, resulting: CLUSTER, change: { type: "setF", f: 0 } });
  test.each([
    ["a RECONFIGURE for another view", statement("reconfigure", setF(CLUSTER))],
    ["an expired RECONFIGURE", statement("reconfigure", setF(view.digest), { notAfterMs: NOW - 1 })],
    ["an expired REVOKE", statement("revoke", encodeRevocation(ALICE), { notAfterMs: NOW - 1 })],
    ["an expired LIST", statement("list", encodeListing(null), { notAfterMs: NOW - 1 })],
  ])("%s from an administrator is answered without consensus", (_, stale) => {
    const replica = new Replica();
    expect(replica.executor.screening.lookup(stale)?.resultDigest).toBe(replica.one(stale).resultDigest);
    expect(new Replica(6).executor.screening.settled(stale)).toBe(false);
  });

  test.each([
    [6, "stays taken", "LEASE_EXISTS"],
    [7, "can be reused", "leaseGranted"],
  ])(
    "at protocol level %i, the id of a revoked client's empty lease %s, and other leases remain",
    (level, _, outcome) => {
      const replica = new Replica(level);
      replica.run(APP, grantLease(1), grantLease(2), attach("app/lock", 2));
      replica.run(ALICE, grantLease(3));
      replica.revokeApp();
      replica.restart();
      expect(replica.run(ALICE, ...[1, 2, 3].map(grantLease), get("app/lock"))).toEqual([
        outcome,
        "LEASE_EXISTS",
        "LEASE_EXISTS",
        "found",
      ]);
    },
  );
});
