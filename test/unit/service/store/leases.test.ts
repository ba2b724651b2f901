// Tier: slow-unit
/** Leases at one replica (docs/internals/store.md, "Leases"). */

import { describe, expect, test } from "vitest";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { LEASE_SECONDS_MAX } from "../../../../protocol/base/limits.ts";
import { ENDED_KEYS_MAX, ENDED_MAX } from "../../../../server/service/store/leases.ts";
import { ALICE, BOB } from "../fixtures.ts";
import { id, idOf, LeaseBench, type LeaseCommand, NewestStore } from "./lease-bench.ts";
import { ModelStore } from "./model-store.ts";

/** A bench with lease `a`, and key `k` attached to it. */
function leased(seconds = 10): LeaseBench {
  const bench = new LeaseBench();
  bench.batch(0, () => {
    bench.grant("a", seconds);
    bench.put("k", "a");
  });
  return bench;
}

const refusal = (code: string) => expect.objectContaining({ type: "refused", code });

describe("lease expiry", () => {
  test("deletes the lease's keys and no others", () => {
    const bench = leased();
    bench.put("other", "");
    bench.pass(9);
    expect(bench.keys()).toEqual(["k", "other"]);
    bench.pass(1);
    expect(bench.keys()).toEqual(["other"]);
    expect(bench.keep(["a"])).toEqual([0]);
  });

  test("is postponed by a renewal in the very batch in which the lease would expire", () => {
    const bench = leased();
    bench.pass(9);
    bench.batch(1_000, () => expect(bench.keep(["a"])).toEqual([10]));
    bench.pass(9);
    expect(bench.keys()).toEqual(["k"]);
    bench.pass(1);
    expect(bench.keys()).toEqual([]);
  });

  test("counts a one-hour cluster stall as only one second of the TTL", () => {
    const bench = leased();
    bench.pass(3);
    bench.batch(3_600_000);
    expect(bench.show("a").lease.leftMs).toBe(6_000);
    bench.pass(5);
    expect(bench.keys()).toEqual(["k"]);
    bench.pass(1);
    expect(bench.keys()).toEqual([]);
  });

  test("does not count time from before the grant against the TTL", () => {
    const bench = leased(5);
    bench.pass(5);
    bench.batch(900);
    bench.batch(900, () => bench.grant("b", 5));
    expect(bench.show("b").lease.leftMs).toBe(5_000);
    bench.batch(900);
    expect(bench.show("b").lease.leftMs).toBe(4_100);
  });

  test("spares a key that was overwritten without a lease or with another lease", () => {
    const bench = leased();
    bench.put("freed", "a");
    bench.put("moved", "a");
    bench.batch(0, () => {
      bench.grant("b", 100);
      bench.put("freed", "");
      bench.put("moved", "b");
    });
    bench.pass(10);
    expect(bench.keys()).toEqual(["freed", "moved"]);
    bench.batch(0, () => expect(bench.revoke("b")).toMatchObject({ deleted: 1 }));
    expect(bench.keys()).toEqual(["freed"]);
  });

  test("processes leases by expiry time, then by id, each at its own revision", () => {
    const model = new ModelStore();
    const bench = new LeaseBench({ base: model });
    const grant = (name: string): void => {
      bench.grant(name, 5);
      for (const key of ["2", "1"]) bench.put(name + key, name);
    };
    bench.batch(0, () => grant("d"));
    bench.batch(300, () => ["b", "a"].forEach(grant));
    bench.batch(300, () => grant("c"));
    bench.pass(4);
    bench.batch(399);
    const { revision } = model;
    bench.pass(1);
    const ended = [...model.changes(revision)].map(({ key, revision: at }) => `${at - revision} ${key}`);
    expect(ended).toEqual(["1 d1", "1 d2", "2 a1", "2 a2", "3 b1", "3 b2", "4 c1", "4 c2"]);
  });
});

describe("expiring or revoking leases in bulk", () => {
  test("100,000 leases expire over several batches, each of which requests the next immediately", () => {
    const bench = new LeaseBench();
    const count = 100_000;
    bench.batch(0, () => {
      for (let at = 0; at < count; at++) bench.leases.grant({ type: "grantLease", id: null, seconds: 5 }, ALICE);
      expect(bench.run({ type: "grantLease", id: null, seconds: 5 })).toEqual(refusal("REFUSED"));
    });
    bench.pass(4);
    expect(bench.state.entries.size).toBe(count + 1);
    bench.batch(1_000);
    for (let left = count - ENDED_MAX; left > 0; left -= ENDED_MAX) {
      expect(bench.state.entries.size).toBe(left + 1);
      expect(bench.leases.wakeMs).toBe(bench.nowMs);
      bench.batch(0);
    }
    expect(bench.state.entries.size).toBe(1);
    expect(bench.leases.wakeMs).toBeNull();
  });

  test("an expired lease with many keys is deleted in chunks, is unusable after the first, and resumes after a restart", () => {
    const base = new NewestStore();
    const bench = new LeaseBench({ base });
    const count = 2 * ENDED_MAX + 100;
    bench.batch(0, () => {
      bench.grant("a", 5);
      bench.grant("b", 5);
      bench.put("last", "b");
      const writes = Array.from({ length: count }, (_, at) => ({ key: `k${at}`, value: utf8("v"), lease: id("a") }));
      bench.store.commit(writes);
    });
    bench.pass(5);
    expect(base.pieces).toEqual([ENDED_KEYS_MAX, ENDED_KEYS_MAX]);
    expect(bench.leases.wakeMs).toBe(bench.nowMs);
    const sender = { client: ALICE, allRights: true };
    bench.batch(0, () => {
      expect(bench.keep(["a", "b"])).toEqual([0, 5]);
      expect(bench.revoke("a")).toEqual(refusal("LEASE_NOT_FOUND"));
      expect(bench.leases.refusal(id("a"), sender)).toEqual(refusal("LEASE_NOT_FOUND"));
      expect(bench.grant("a", 5)).toEqual(refusal("LEASE_EXISTS"));
    });
    bench.restart();
    bench.batch(0);
    expect(base.pieces.splice(0)).toEqual([...Array(4).fill(ENDED_KEYS_MAX), 100]);
    expect(bench.keys()).toEqual(["last"]);
    bench.batch(0, () => expect(bench.grant("a", 5)).toMatchObject({ type: "leaseGranted" }));
  });

  test("a revocation deletes 10,000 keys immediately and the rest at the end of the batch", () => {
    const base = new NewestStore();
    const bench = new LeaseBench({ base });
    bench.batch(0, () => {
      bench.grant("a", 5);
      const writes = Array.from({ length: 10_500 }, (_, at) => ({ key: `k${at}`, value: utf8("v"), lease: id("a") }));
      const revision = bench.store.commit(writes);
      expect(bench.revoke("a")).toEqual({ type: "leaseRevoked", revision: revision + 1, deleted: 10_000 });
      expect(bench.keep(["a"])).toEqual([0]);
    });
    expect(base.pieces).toEqual([10_000, 500]);
    expect(bench.state.entries.size).toBe(1);
  });

  test("a client gets BUSY for its third revocation of 10,000 keys in one batch", () => {
    const bench = new LeaseBench();
    const names = ["a", "b", "c"];
    bench.batch(0, () => {
      for (const name of names) bench.grant(name, 60);
      const keys = names.flatMap((name) => Array.from({ length: 10_000 }, (_, at) => ({ key: `${name}${at}`, name })));
      bench.store.commit(keys.map(({ key, name }) => ({ key, value: utf8("v"), lease: id(name) })));
      for (const name of ["a", "b"]) expect(bench.revoke(name)).toMatchObject({ deleted: 10_000 });
      expect(bench.revoke("c")).toEqual(refusal("BUSY"));
    });
    expect(bench.keep(["c"])).toEqual([60]);
    expect(bench.keys()).toHaveLength(10_000);
    bench.batch(0, () => expect(bench.revoke("c")).toMatchObject({ deleted: 10_000 }));
    expect(bench.keys()).toEqual([]);
  });

  test("long key names make an expiring lease delete its keys in smaller chunks", () => {
    const base = new NewestStore();
    const bench = new LeaseBench({ base });
    const long = "x".repeat(4_000);
    bench.batch(0, () => {
      bench.grant("a", 5);
      const key = (at: number): string => `${1_000 + at}${long}`;
      bench.store.commit(Array.from({ length: 300 }, (_, at) => ({ key: key(at), value: utf8("v"), lease: id("a") })));
    });
    bench.pass(5);
    expect(base.pieces).toEqual([261, 39]);
  });
});

describe("lease permissions and limits", () => {
  test("only the owner and clients with all rights may renew, revoke, inspect or attach a lease", () => {
    const bench = leased();
    const bob = { client: BOB, allRights: false };
    const keep: LeaseCommand = { type: "keepLeases", ids: [idOf("mine"), idOf("a")] };
    const show: LeaseCommand = { type: "lease", id: idOf("a"), keys: true, after: null };
    bench.batch(1_000, () => {
      bench.grant("mine", 10, BOB);
      bench.pass(1);
      expect(bench.run(keep, BOB)).toEqual(refusal("NOT_PERMITTED"));
      expect(bench.show("a").lease.leftMs, "nothing is kept").toBe(8_000);
      expect(bench.revoke("a", BOB)).toEqual(refusal("NOT_PERMITTED"));
      expect(bench.run(show, BOB)).toEqual(refusal("NOT_PERMITTED"));
      expect(bench.run({ type: "leases", after: null }, BOB)).toEqual(refusal("NOT_PERMITTED"));
      expect(bench.leases.refusal(id("a"), bob)).toEqual(refusal("NOT_PERMITTED"));
      expect(bench.leases.refusal(id("mine"), bob)).toBeNull();
      bench.allRights = true;
      expect(bench.run(keep, BOB)).toEqual({ type: "leasesKept", seconds: [10, 10] });
      expect(bench.run({ type: "leases", after: null }, BOB)).toMatchObject({ leases: [{}, {}], more: false });
      expect(bench.leases.refusal(id("a"), { ...bob, allRights: true })).toBeNull();
      expect(bench.revoke("a", BOB)).toMatchObject({ type: "leaseRevoked", deleted: 1 });
    });
  });

  test("leases are limited per client and in total, and an expired lease frees its slot", () => {
    const bench = new LeaseBench({ limits: { leasesMax: 3, leasesPerClientMax: 2 } });
    const granted = expect.objectContaining({ type: "leaseGranted" });
    bench.batch(0, () => {
      expect([bench.grant("a", 5), bench.grant("b", 9)]).toEqual([granted, granted]);
      expect(bench.grant("c", 5)).toEqual(refusal("REFUSED"));
      expect([bench.grant("c", 9, BOB), bench.grant("d", 5, BOB)]).toEqual([granted, refusal("REFUSED")]);
    });
    bench.restart();
    bench.batch(0, () => expect(bench.grant("d", 5, BOB)).toEqual(refusal("REFUSED")));
    bench.pass(5);
    bench.batch(0, () => expect([bench.grant("d", 5), bench.grant("e", 5)]).toEqual([granted, refusal("REFUSED")]));
  });
});

describe("lease commands", () => {
  test("reject an out-of-range TTL, a zero or duplicate id, and an unknown lease", () => {
    const bench = leased();
    const grant = (seconds: number, lease: Uint8Array | null = null) =>
      bench.run({ type: "grantLease", id: lease, seconds });
    expect([grant(4), grant(0), grant(LEASE_SECONDS_MAX + 1)]).toEqual(Array(3).fill(refusal("INVALID_ARGUMENT")));
    expect(grant(5, new Uint8Array(8))).toEqual(refusal("INVALID_ARGUMENT"));
    expect(grant(5, idOf("a"))).toEqual(refusal("LEASE_EXISTS"));
    expect(grant(LEASE_SECONDS_MAX)).toMatchObject({ type: "leaseGranted", seconds: LEASE_SECONDS_MAX });
    expect(bench.run({ type: "lease", id: idOf("b"), keys: false, after: null })).toEqual(refusal("LEASE_NOT_FOUND"));
    expect(bench.revoke("b")).toEqual(refusal("LEASE_NOT_FOUND"));
  });

  test("assign ids that are never reused, even after a restart, and skip ids that clients chose", () => {
    const bench = new LeaseBench();
    const chosen = (): string =>
      latin1(bench.result(bench.run({ type: "grantLease", id: null, seconds: 5 }), "leaseGranted").id);
    const number = (at: number): string => `\0\0\0\0\0\0\0${String.fromCharCode(at)}`;
    bench.batch(0, () => {
      bench.run({ type: "grantLease", id: Buffer.from(number(2), "latin1"), seconds: 5 });
      expect([chosen(), chosen()]).toEqual([number(1), number(3)]);
    });
    bench.pass(5);
    expect(bench.state.entries.size, "all have ended").toBe(1);
    bench.restart();
    bench.batch(0, () => expect(chosen()).toBe(number(4)));
  });

  test("renew a lease that is listed twice only once, and return TTL 0 for a missing one", () => {
    const bench = leased();
    bench.batch(1_000, () => expect(bench.keep(["a", "b", "a"])).toEqual([10, 0, 10]));
    expect(bench.names()).toHaveLength(2);
  });

  test("get BUSY when the reply has reached its size limit, and renew nothing", () => {
    const bench = leased();
    bench.pass(3);
    bench.replyFull = true;
    const commands: LeaseCommand[] = [
      { type: "keepLeases", ids: [idOf("a")] },
      { type: "lease", id: idOf("a"), keys: true, after: null },
      { type: "leases", after: null },
    ];
    for (const command of commands) expect(bench.run(command)).toEqual(refusal("BUSY"));
    bench.replyFull = false;
    expect(bench.show("a").lease.leftMs).toBe(7_000);
  });

  test("paginate the keys of a lease and the list of all leases", () => {
    const bench = new LeaseBench();
    bench.allRights = true;
    bench.batch(0, () => {
      bench.grant("a", 5);
      bench.grant("b", 5);
      bench.put("other", "b");
      const key = (at: number): string => `k${10_000 + at}`;
      bench.store.commit(
        Array.from({ length: 10_001 }, (_, at) => ({ key: key(at), value: utf8("v"), lease: id("a") })),
      );
      for (let at = 0; at < 5_000; at++) bench.run({ type: "grantLease", id: null, seconds: 5 });
    });
    const first = bench.show("a");
    expect([first.keys.length, first.more]).toEqual([10_000, true]);
    const rest = bench.show("a", { after: first.keys.at(-1) ?? null });
    expect([rest.keys.map(latin1), rest.more]).toEqual([["k20000"], false]);
    expect(bench.show("a", { keys: false }).keys).toEqual([]);
    const ids: string[] = [];
    for (let after: Uint8Array | null = null, more = true; more; after = Buffer.from(ids.at(-1) ?? "", "latin1")) {
      const page = bench.result(bench.run({ type: "leases", after }), "leases");
      ids.push(...page.leases.map((lease) => latin1(lease.id)));
      more = page.more;
    }
    expect(ids).toHaveLength(5_002);
    expect(ids).toEqual([...new Set(ids)].sort());
  });
});

describe("stored lease entries", () => {
  test("are rejected on load if they are corrupt, duplicated or missing", () => {
    const bench = leased();
    const [clock, name] = bench.names() as [string, string];
    const value = bench.state.get(name) as Uint8Array;
    const load = (at: string, bytes: Uint8Array) => () => new LeaseBench().leases.load(at, bytes);
    expect(load(name, value)).not.toThrow();
    expect(load(name.slice(0, -1), value)).toThrow("TRUNCATED");
    expect(load(`${name}x`, value)).toThrow();
    expect(load(name, value.slice(1))).toThrow("TRUNCATED");
    expect(load(clock, new Uint8Array(25))).toThrow();
    expect(() => bench.leases.load(clock, new Uint8Array(24))).toThrow("LEASE_CLOCK_TWICE");
    expect(() => bench.leases.load(name, value)).toThrow("LEASE_TWICE");
    bench.state.delete(name);
    expect(() => bench.restart()).toThrow("lacks the lease of a key");
  });

  test("are not written while no lease exists", () => {
    const bench = new LeaseBench();
    bench.pass(3);
    expect(bench.names()).toEqual([]);
  });
});
