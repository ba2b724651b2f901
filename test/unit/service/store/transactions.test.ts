/** The rules for transactions (docs/internals/store.md, "Transactions"), one by one. */

import { describe, expect, test } from "vitest";
import { EMPTY, latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import { isOperation } from "../../../../protocol/store/operations.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { LEVEL_4 } from "../../../support/levels.ts";
import {
  Bench,
  compare,
  count,
  deleteRange,
  get,
  getAt,
  lease,
  type Plain,
  put,
  range,
  rangeAt,
  remove,
  set,
  txn,
} from "./fixture.ts";
import { ModelStore } from "./model-store.ts";

function benchWith(entries: Readonly<Record<string, string>>): Bench {
  const bench = new Bench();
  bench.put(entries);
  return bench;
}

const resultsOf = (result: Plain) => result.results as Plain[];
const refusedAs = (code: string) => expect.objectContaining({ type: "refused", code });

describe("transaction comparisons", () => {
  // a was written twice and b once, at revisions 1 to 3. The key c is absent.
  const bench = benchWith({ a: "1", b: "2" });
  bench.execute(set("a", "3", { lease: lease("l") }));
  const holds = (...comparison: Parameters<typeof compare>) =>
    bench.execute(txn([compare(...comparison)], [])).succeeded;

  test("compare the value, the revisions, the version and the lease of a key", () => {
    expect([holds("a", "value", "=", "3"), holds("a", "value", "=", "1")]).toEqual([true, false]);
    expect([holds("a", "value", "!=", "1"), holds("a", "value", "!=", "3")]).toEqual([true, false]);
    expect([holds("a", "value", "<", "30"), holds("a", "value", "<", "3")]).toEqual([true, false]);
    expect([holds("a", "value", ">", "29"), holds("a", "value", ">", "3")]).toEqual([true, false]);
    expect([holds("a", "createRevision", "=", 1), holds("a", "createRevision", ">", 1)]).toEqual([true, false]);
    expect([holds("a", "modRevision", "=", 3), holds("a", "modRevision", "<", 3)]).toEqual([true, false]);
    expect([holds("a", "version", "=", 2), holds("a", "version", "!=", 2)]).toEqual([true, false]);
    expect([holds("a", "lease", "=", "llllllll"), holds("a", "lease", "=", "")]).toEqual([true, false]);
    expect([holds("b", "lease", "=", ""), holds("b", "lease", ">", "")]).toEqual([true, false]);
  });

  test("treat an absent key as revision 0, version 0 and no lease, and never hold for its value", () => {
    const relations = ["=", "!=", "<", ">"] as const;
    expect(relations.map((relation) => holds("c", "value", relation, ""))).toEqual([false, false, false, false]);
    expect(relations.map((relation) => holds("c", "version", relation, 0))).toEqual([true, false, false, false]);
    expect(relations.map((relation) => holds("c", "modRevision", relation, 1))).toEqual([false, true, true, false]);
    expect(relations.map((relation) => holds("c", "lease", relation, ""))).toEqual([true, false, false, false]);
  });

  test("hold for a range if they hold for every key, and treat an empty range as an absent key", () => {
    expect([holds("a", "modRevision", ">", 1, null), holds("a", "modRevision", ">", 2, null)]).toEqual([true, false]);
    expect([holds("", "value", ">", "1", "b"), holds("", "value", ">", "2", null)]).toEqual([true, false]);
    expect([holds("c", "createRevision", "=", 0, null), holds("c", "value", "!=", "1", null)]).toEqual([true, false]);
    // The range ends before it begins.
    expect([holds("b", "version", "=", 0, "a"), holds("b", "version", "=", 1, "a")]).toEqual([true, false]);
  });

  test("must all hold for the transaction to succeed, and an empty list succeeds", () => {
    const both = (value: string) => [compare("a", "value", "=", "3"), compare("b", "value", "=", value)];
    expect(bench.execute(txn(both("2"), [])).succeeded).toBe(true);
    expect(bench.execute(txn(both("x"), [])).succeeded).toBe(false);
    expect(bench.execute(txn([], []))).toEqual({ type: "txn", succeeded: true, revision: 3, results: [] });
  });

  test("in a nested transaction see the state before the outer transaction's writes", () => {
    const inner = txn([compare("a", "value", "=", "3")], [get("a")], [get("b")]);
    const bench = benchWith({ a: "3" });
    const result = bench.execute(txn([], [put("a", "4"), inner]));
    expect(resultsOf(result)[1]).toMatchObject({ succeeded: true, results: [{ type: "found", value: "4" }] });
  });
});

describe("transaction operations", () => {
  test("run in order, so a read sees the writes before it", () => {
    const bench = benchWith({ a: "1", b: "2", c: "3" });
    const all = rangeAt("", null, { keysOnly: true });
    const steps = [get("a"), put("a", "4"), get("a"), remove("b"), get("b"), put("bb", "5"), all, count("", "c")];
    const results = resultsOf(bench.execute(txn([], steps)));
    expect(results.map(({ value, type }) => value ?? type)).toEqual([
      "1",
      "written",
      "4",
      "deleted",
      "absent",
      "written",
      "pageAt",
      "counted",
    ]);
    expect(results[6]).toMatchObject({ entries: [{ key: "a" }, { key: "bb" }, { key: "c" }] });
    expect(results[7]).toMatchObject({ count: 2, revision: 4 });
  });

  test("do not see the transaction's own writes when reading at an explicit revision", () => {
    const bench = benchWith({ a: "1", b: "2" });
    const results = resultsOf(bench.execute(txn([], [put("a", "3"), getAt("a", 2), getAt("a"), getAt("a", 1)])));
    expect(results.slice(1)).toMatchObject([
      { revision: 2, entry: { value: "1" } },
      { revision: 3, entry: { value: "3", modRevision: 3 } },
      { revision: 1, entry: { value: "1" } },
    ]);
  });

  test("share one new revision, and increment each written key's version by one", () => {
    const bench = benchWith({ a: "1", b: "2" });
    const inner = txn([], [put("c", "3")]);
    const result = bench.execute(txn([], [put("a", "3"), remove("b"), inner]));
    expect(result).toMatchObject({ revision: 3, succeeded: true });
    expect(resultsOf(result)).toMatchObject([
      { type: "written", createRevision: 1, modRevision: 3, version: 2 },
      { type: "deleted", revision: 3 },
      { type: "txn", revision: 3, results: [{ createRevision: 3, modRevision: 3, version: 1 }] },
    ]);
    expect(bench.store.revision).toBe(3);
    expect([...bench.store.changes(2)].map(({ key }) => key)).toEqual(["a", "b", "c"]);
  });

  test("create no new revision if they change nothing", () => {
    const bench = benchWith({ a: "1" });
    const result = bench.execute(txn([], [get("a"), remove("b"), deleteRange("b", null)]));
    expect(result).toMatchObject({ revision: 1, results: [{}, { type: "absent" }, { deleted: 0 }] });
    expect(bench.store.revision).toBe(1);
  });

  test("run only in the branch that the comparisons select", () => {
    const bench = benchWith({ a: "1" });
    const command = txn([compare("a", "version", "=", 1)], [put("a", "then")], [put("a", "else")]);
    expect([bench.execute(command).succeeded, bench.entries]).toEqual([true, { a: "then" }]);
    expect([bench.execute(command).succeeded, bench.entries]).toEqual([false, { a: "else" }]);
  });

  test("may delete overlapping ranges", () => {
    const bench = benchWith({ a: "1", b: "2", c: "3" });
    const result = bench.execute(txn([], [remove("b"), deleteRange("a", "c"), deleteRange("", null), remove("a")]));
    expect(resultsOf(result)).toMatchObject([{ type: "deleted" }, { deleted: 1 }, { deleted: 1 }, { type: "absent" }]);
    expect([bench.entries, bench.store.revision]).toEqual([{}, 4]);
  });
});

describe("transaction validation", () => {
  const refuses = (code: string, steps: readonly StoreCommand[], failure: readonly StoreCommand[] = []) => {
    const bench = benchWith({ a: "1" });
    expect(bench.execute(txn([], [put("z", "1"), ...steps], failure))).toEqual(refusedAs(code));
    expect([bench.entries, bench.store.revision]).toEqual([{ a: "1" }, 1]);
  };

  test("refuses a transaction that could put a key twice, or put and delete it, in either branch", () => {
    const either = (success: StoreCommand, failure: StoreCommand) => txn([], [success], [failure]);
    refuses("DUPLICATE_KEY", [put("b", "1"), put("b", "1")]);
    refuses("DUPLICATE_KEY", [put("b", "1"), set("b", "2")]);
    refuses("DUPLICATE_KEY", [put("b", "1"), remove("b")]);
    refuses("DUPLICATE_KEY", [remove("b"), put("b", "1")]);
    refuses("DUPLICATE_KEY", [deleteRange("a", "c"), put("b", "1")]);
    refuses("DUPLICATE_KEY", [put("b", "1"), deleteRange("a", null)]);
    refuses("DUPLICATE_KEY", [put("b", "1"), deleteRange("a", "b"), deleteRange("b", "c")]);
    // The branch that is not taken counts, too.
    refuses("DUPLICATE_KEY", [], [put("b", "1"), put("b", "1")]);
    refuses("DUPLICATE_KEY", [put("b", "1"), either(get("a"), put("b", "1"))]);
    refuses("DUPLICATE_KEY", [txn([], [put("b", "1")]), txn([], [deleteRange("a", "c")])]);
    refuses("DUPLICATE_KEY", [txn([], [deleteRange("a", "c")]), txn([], [], [txn([], [put("b", "1")])])]);
  });

  test("allows the success and failure branches to write the same key", () => {
    const bench = new Bench();
    const inner = txn([compare("a", "version", "=", 0)], [put("a", "1")], [deleteRange("a", "b")]);
    expect(bench.execute(txn([], [inner, put("b", "1")], [put("a", "2")]))).toMatchObject({ succeeded: true });
    expect(bench.entries).toEqual({ a: "1", b: "1" });
  });

  test("refuses a transaction that tries to keep the value or lease of an absent key", () => {
    refuses("CONFLICT", [set("b", null)]);
    refuses("CONFLICT", [set("b", "1", { lease: null })]);
    refuses("CONFLICT", [txn([], [set("b", null)])]);
  });

  test("refuses a transaction with an unknown lease", () =>
    refuses("LEASE_NOT_FOUND", [set("b", "1", { lease: lease("x") })]));

  test("refuses a transaction that reads a future or compacted revision", () => {
    refuses("FUTURE_REVISION", [getAt("a", 2)]);
    refuses("FUTURE_REVISION", [count("a", "b", 3)]);
    const bench = benchWith({ a: "1", b: "2" });
    bench.store.compact(2);
    expect(bench.execute(txn([], [put("c", "3"), getAt("a", 1)]))).toEqual({ type: "compacted", oldest: 2 });
    expect(bench.store.revision).toBe(2);
  });

  test("refuses a transaction with an invalid key, value or lease id, even in the branch not taken", () => {
    refuses("KEY_EMPTY", [get("")]);
    refuses("KEY_EMPTY", [], [put("", "1")]);
    refuses("KEY_TOO_LARGE", [], [remove("k".repeat(4_097))]);
    refuses("VALUE_TOO_LARGE", [], [txn([], [], [set("a", "v".repeat(1_048_577))])]);
    refuses("INVALID_ARGUMENT", [], [set("b", "1", { lease: utf8("short") })]);
  });

  test("refuses a transaction in which an operation has its own ifRevision condition", () => {
    refuses("INVALID_ARGUMENT", [{ ...put("b", "1"), ifRevision: 0 }]);
    refuses("INVALID_ARGUMENT", [], [{ ...remove("b"), ifRevision: 0 }]);
    refuses("INVALID_ARGUMENT", [set("b", "1", { ifRevision: 0 })]);
  });

  test("refuses a transaction with a malformed comparison", () => {
    const bench = benchWith({ a: "1" });
    const valid = compare("a", "version", "=", 1);
    const execute = (fault: object) => bench.execute(txn([{ ...valid, ...fault }], []));
    expect(execute({})).toMatchObject({ succeeded: true });
    expect(execute({ target: 5 })).toEqual(refusedAs("INVALID_ARGUMENT"));
    expect(execute({ relation: 4 })).toEqual(refusedAs("INVALID_ARGUMENT"));
    expect(execute({ target: 4, bytes: utf8("short") })).toEqual(refusedAs("INVALID_ARGUMENT"));
  });

  test("refuses a transaction that contains an unsupported or malformed command", () => {
    const key = utf8("b");
    const others: StoreCommand[] = [
      { type: "cas", key, expect: 0, value: key },
      { type: "noop", payload: key, replyBytes: 0 },
      { type: "level" },
      { type: "versions", key, below: 0, limit: 0, keysOnly: false },
      { type: "compact", revision: 1 },
      { type: "history" },
      { type: "grantLease", id: null, seconds: 10 },
      { type: "keepLeases", ids: [] },
      { type: "revokeLease", id: lease("l") },
      { type: "lease", id: lease("l"), keys: false, after: null },
      { type: "leases", after: null },
      { type: "watch", after: 0, ranges: [range("a", null)], puts: true, deletes: true, keysOnly: false },
      { type: "unwatch", sequence: 1 },
    ];
    for (const other of others) {
      expect(other.type === "txn" || isOperation(other)).toBe(false);
      refuses("INVALID_ARGUMENT", [other]);
      refuses("INVALID_ARGUMENT", [], [other]);
    }
    const bench = new Bench();
    const noCommand = { ...txn([], []), failure: [utf8("no command")] };
    expect(bench.execute(noCommand)).toEqual(refusedAs("INVALID_ARGUMENT"));
  });
});

describe("a put that keeps the key's existing value or lease", () => {
  test("changes only the lease or only the value", () => {
    const bench = new Bench();
    bench.execute(set("a", "1", { lease: lease("l") }));
    bench.execute(set("a", "2", { lease: null }));
    expect([latin1(bench.store.find("a")?.value() as Uint8Array), bench.store.find("a")?.lease]).toEqual([
      "2",
      "llllllll",
    ]);
    bench.execute(set("a", null, { lease: lease("m") }));
    expect(bench.store.find("a")).toMatchObject({ lease: "mmmmmmmm", version: 3 });
    bench.execute(txn([], [put("a", "3")]));
    expect([bench.entries, bench.store.find("a")?.lease]).toEqual([{ a: "3" }, ""]);
  });

  test("returns a conflict for an absent key outside a transaction", () => {
    const bench = benchWith({ a: "1" });
    const conflict = { type: "conflict", modRevision: 0 };
    expect([bench.execute(set("b", null)), bench.execute(set("b", "1", { lease: null }))]).toEqual([
      conflict,
      conflict,
    ]);
    expect(bench.execute(set("a", "2", { ifRevision: 0 }))).toEqual({ type: "conflict", modRevision: 1 });
    expect(bench.execute(set("a", "2", { ifRevision: 1 }))).toMatchObject({ type: "written", modRevision: 2 });
    expect(bench.execute(set("a", "2", { lease: lease("x") }))).toEqual(refusedAs("LEASE_NOT_FOUND"));
    expect(bench.store.revision).toBe(2);
  });
});

describe("etcd-compatible transactions from protocol level 4 on", () => {
  const etcdBench = (): Bench => new Bench(new ModelStore(), LEVEL_4);
  const inner = (...steps: StoreCommand[]) => txn([], steps);
  const DUPLICATE = refusedAs("DUPLICATE_KEY");

  test("a nested transaction may delete a key that an earlier nested transaction put", () => {
    const bench = etcdBench();
    const result = bench.execute(inner(inner(put("a", "1")), inner(deleteRange("a", "c")), inner(getAt("a"))));
    expect(result).toMatchObject({ succeeded: true, revision: 1 });
    expect(resultsOf(result)).toMatchObject([
      { results: [{ type: "written", modRevision: 1 }] },
      { results: [{ deleted: 1 }] },
      { results: [{ entry: null }] },
    ]);
    const changes = [...bench.store.changes(0)].map(({ key, revision, version }) => [key, revision, version !== null]);
    expect(changes).toEqual([
      ["a", 1, true],
      ["a", 1, false],
    ]);
    expect(bench.execute(set("a", "2"))).toMatchObject({ createRevision: 2, version: 1 });
  });

  test("a key cannot be put twice, put after its deletion, or put and deleted in the same transaction", () => {
    const bench = etcdBench();
    const [puts, deletes] = [put("a", "1"), remove("a")];
    for (const steps of [
      [inner(deletes), inner(puts)],
      [inner(puts), inner(puts)],
      [inner(puts), deletes],
      [deletes, inner(puts)],
      [puts, inner(deletes)],
      [inner(deletes), puts],
      [puts, deletes],
      [puts, inner(puts)],
      [inner(puts), inner(inner(deletes), inner(puts))],
      [inner(deleteRange("0", "5")), inner(deleteRange("5", "b")), puts],
    ]) {
      expect(bench.execute(inner(...steps)), JSON.stringify(steps)).toEqual(DUPLICATE);
      expect(bench.execute(txn([], [], steps))).toEqual(DUPLICATE);
    }
    expect(bench.store.revision).toBe(0);
    expect(bench.execute(inner(txn([], [puts], [deletes]), inner(deletes)))).toMatchObject({ revision: 1 });
  });

  test("lease ids are compared as signed numbers, with no lease counting as 0", () => {
    const [negative, positive] = [lease("\xf0"), lease("l")];
    const holdsAt = (level: number) => {
      const bench = new Bench(new ModelStore(), level);
      bench.execute(set("a", "1", { lease: negative }));
      return (key: string, relation: "<" | ">" | "=", bytes: Uint8Array) =>
        bench.execute(txn([{ ...compare(key, "lease", relation, ""), bytes }], [])).succeeded;
    };
    for (const [level, isSigned] of [
      [LEVEL_4, true],
      [LEVEL_4 - 1, false],
    ] as const) {
      const holds = holdsAt(level);
      expect([holds("a", "<", positive), holds("a", "<", EMPTY)]).toEqual([isSigned, isSigned]);
      expect([holds("none", ">", negative), holds("a", "=", negative)]).toEqual([isSigned, true]);
    }
  });
});
