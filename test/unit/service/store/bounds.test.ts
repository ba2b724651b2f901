// Tier: slow-unit
/**
 * Bounds of the store's commands (docs/internals/store.md, "Transactions"): on one transaction, and on all commands of
 * a batch.
 */
import { describe, expect, test } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { Bench, compare, count, deleteRange, get, getAt, ManyKeys, put, rangeAt, remove, set, txn } from "./fixture.ts";
import { ModelStore } from "./model-store.ts";

const MIB = 1024 * 1024;
const refusedAs = (code: string) => expect.objectContaining({ type: "refused", code });
const many = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index));

/** A store with `keys` keys, written at one revision. Their names have at least six characters. */
function filled(keys: number, { nameBytes = 6, valueBytes = 1, level = 2 } = {}): Bench {
  const bench = new Bench(new ModelStore(), level);
  const value = new Uint8Array(valueBytes);
  bench.store.commit(many(keys, (index) => ({ key: String(index).padStart(nameBytes, "0"), value, lease: "" })));
  return bench;
}

describe("transaction limits", () => {
  test("allow at most 1,024 comparisons and operations in both branches together", () => {
    const bench = new Bench();
    const command = (more: number) =>
      txn(
        many(500, () => compare("a", "version", "=", 0)),
        many(300, () => get("a")),
        [
          ...many(220, () => get("a")),
          txn(
            [compare("a", "version", "=", 0)],
            many(more, () => get("a")),
          ),
        ],
      );
    expect(bench.execute(command(2))).toMatchObject({ succeeded: true });
    expect(bench.execute(command(3))).toEqual(refusedAs("TXN_TOO_LARGE"));
  });

  test("allow at most four levels of nesting", () => {
    const bench = new Bench();
    const nested = (levels: number): StoreCommand => txn([], levels === 1 ? [put("a", "1")] : [nested(levels - 1)]);
    expect(bench.execute(txn([], [nested(3)]))).toMatchObject({ succeeded: true, revision: 1 });
    expect(bench.execute(txn([], [nested(4)]))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.execute(txn([], [], [nested(4)]))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.store.revision).toBe(1);
  });

  test("allow at most 2 MiB of results, including those of nested transactions", () => {
    const bench = filled(1, { valueBytes: MIB - 1_000 });
    const read = getAt("000000");
    expect(bench.execute(txn([], [put("a", "1"), read, txn([], [read])]))).toMatchObject({ succeeded: true });
    expect(bench.execute(txn([], [put("a", "2"), read, txn([], [read]), read]))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.store.revision).toBe(2);
  });

  test("allow at most 10,000 deleted keys across all ranges", () => {
    const bench = filled(10_001);
    const [low, high] = [deleteRange("", "005000"), deleteRange("005000", null)];
    expect(bench.execute(txn([], [low, high]))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.store.revision).toBe(1);
    expect(bench.execute(txn([], [remove("010000"), low, high]))).toMatchObject({ succeeded: true, revision: 2 });
    expect(bench.entries).toEqual({});
  });

  test("allow at most 1 MiB of deleted key names", () => {
    const bench = filled(257, { nameBytes: 4_096 });
    expect(bench.execute(txn([], [deleteRange("", null)]))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.execute(deleteRange("", null))).toMatchObject({ deleted: 256, next: "256".padStart(4_096, "0") });
  });

  test("allow at most 10,000 keys in range comparisons", () => {
    const bench = filled(10_001);
    const all = (relation: "=" | ">") => compare("", "version", relation, 0, null);
    expect(bench.execute(txn([all(">")], []))).toEqual(refusedAs("TXN_TOO_LARGE"));
    // The first key decides.
    expect(bench.execute(txn([all("=")], []))).toMatchObject({ succeeded: false });
  });

  test("allow at most 2 MiB of existing values to be rewritten by puts that keep the value", () => {
    const bench = filled(3, { valueBytes: MIB });
    const keep = (keys: number) =>
      txn(
        [],
        many(keys, (index) => set(`00000${index}`, null)),
      );
    expect(bench.execute(keep(3))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.execute(keep(2))).toMatchObject({ succeeded: true, revision: 2 });
  });
});

test("a standalone deleteRange stops after 10,000 keys and returns the next key", () => {
  const bench = filled(10_001);
  expect(bench.execute(deleteRange("", null))).toEqual({
    type: "deletedRange",
    revision: 2,
    deleted: 10_000,
    next: "010000",
  });
  expect(bench.execute(deleteRange("", null))).toEqual({ type: "deletedRange", revision: 3, deleted: 1, next: null });
  expect(bench.execute(deleteRange("", null))).toEqual({ type: "deletedRange", revision: 3, deleted: 0, next: null });
});

describe("deleteRange from protocol level 4 on", () => {
  const filledAt4 = (keys: number, options?: Parameters<typeof filled>[1]) => filled(keys, { ...options, level: 4 });

  test("deletes at most 32,768 keys per revision, also in a transaction", () => {
    const bench = filledAt4(32_769);
    expect(bench.execute(txn([], [deleteRange("", null)]))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.execute(txn([], [remove("000000"), deleteRange("", null)]))).toMatchObject({ revision: 2 });
    expect(bench.entries).toEqual({});
    const other = filledAt4(32_769);
    expect(other.execute(deleteRange("", null))).toMatchObject({ deleted: 32_768, next: "032768" });
  });

  test("deletes at most 2 MiB of key names", () => {
    const bench = filledAt4(513, { nameBytes: 4_096 });
    expect(bench.execute(deleteRange("", null))).toMatchObject({ deleted: 512, next: "512".padStart(4_096, "0") });
  });

  test("answers BUSY to a client's second maximal deletion in a batch, but still serves other clients", () => {
    const bench = filledAt4(80_000);
    const sameBatch = true;
    const run = (client: string) => bench.execute(deleteRange("", null), { sameBatch, client });
    expect(run("alice")).toMatchObject({ deleted: 32_768 });
    expect(run("alice")).toEqual(refusedAs("BUSY"));
    expect(bench.execute(deleteRange("", "045000"), { sameBatch, client: "bob" })).toMatchObject({ deleted: 12_232 });
  });
});

describe("the store's work limit per batch", () => {
  test("allows scanning 1,000,000 keys, of which each client may use half of what remains", () => {
    const bench = new Bench(new ManyKeys(100_000));
    const sameBatch = true;
    for (const [client, runs] of Object.entries({ alice: 5, bob: 2, carol: 1, dave: 0 })) {
      for (let run = 0; run < runs; run++)
        expect(bench.execute(count("", null), { sameBatch, client })).toMatchObject({ count: 100_000 });
      expect(bench.execute(count("", null), { sameBatch, client })).toEqual(refusedAs("BUSY"));
    }
  });

  test("restricts a client that used up its share to single-key commands until the next batch", () => {
    const bench = new Bench(new ManyKeys(100_000));
    bench.put({ "000000": "1" });
    const sameBatch = true;
    for (let run = 0; run < 5; run++)
      expect(bench.execute(count("", null), { sameBatch })).toMatchObject({ count: 100_000 });
    const ranges = [
      count("", null),
      rangeAt("", null),
      deleteRange("", null),
      txn([compare("", "version", "=", 1, null)], []),
      txn([], [put("a", "1"), count("", null)]),
    ];
    for (const command of ranges) expect(bench.execute(command, { sameBatch })).toEqual(refusedAs("BUSY"));
    expect(bench.store.revision).toBe(1);
    expect(bench.execute(getAt("000000"), { sameBatch })).toMatchObject({ type: "entryAt" });
    const single = txn([compare("000000", "value", "!=", "")], [put("a", "1")]);
    expect(bench.execute(single, { sameBatch })).toMatchObject({ succeeded: true, revision: 2 });
    expect(bench.execute(count("", null))).toMatchObject({ count: 100_000 });
  });

  test("lets one client read about 32 MiB of values, even in comparisons that return none", () => {
    const bench = filled(1, { valueBytes: MIB });
    const compared = txn([compare("000000", "value", "=", "x")], []);
    for (let run = 0; run < 33; run++)
      expect(bench.execute(compared, { sameBatch: true })).toMatchObject({ succeeded: false });
    expect(bench.execute(compared, { sameBatch: true })).toEqual(refusedAs("BUSY"));
    expect(bench.execute(compared, { sameBatch: true, client: "other" })).toMatchObject({ succeeded: false });
    expect(bench.execute(compared)).toMatchObject({ succeeded: false });
  });

  test("lets one client rewrite 2 MiB of existing values with puts that keep the value", () => {
    const bench = filled(1, { valueBytes: MIB });
    const keep = set("000000", null);
    for (let run = 0; run < 2; run++)
      expect(bench.execute(keep, { sameBatch: true })).toMatchObject({ type: "written" });
    expect(bench.execute(keep, { sameBatch: true })).toEqual(refusedAs("BUSY"));
    expect(bench.execute(keep)).toMatchObject({ type: "written", version: 4 });
  });

  test.each([
    // A read is counted afterwards, so the last one exceeds the limit.
    ["read about 64 MiB of values", txn([compare("000000", "value", "=", "x")], []), [33, 16, 8, 4, 2, 1, 1, 0]],
    ["rewrite less than 4 MiB of existing values", set("000000", null), [2, 1, 0]],
  ])("lets all clients together %s", (_, command, runsByClient) => {
    const bench = filled(1, { valueBytes: MIB });
    for (const [index, runs] of runsByClient.entries()) {
      const execute = () => bench.execute(command, { sameBatch: true, client: `client ${index}` });
      for (let run = 0; run < runs; run++) expect(execute().type).not.toBe("refused");
      expect(execute()).toEqual(refusedAs("BUSY"));
    }
  });

  test("lets one client delete two ranges of 10,000 keys, but not a third", () => {
    const bench = filled(30_000);
    const sameBatch = true;
    for (let run = 0; run < 2; run++)
      expect(bench.execute(deleteRange("", null), { sameBatch })).toMatchObject({ deleted: 10_000 });
    expect(bench.execute(deleteRange("", null), { sameBatch })).toEqual(refusedAs("BUSY"));
    expect(bench.execute(deleteRange("", null))).toMatchObject({ deleted: 10_000, next: null });
  });

  test("answers TXN_TOO_LARGE instead of BUSY to a command that no batch could execute", () => {
    const bench = new Bench(new ManyKeys(100_000));
    const counts = (length: number) =>
      txn(
        [],
        many(length, () => count("", null)),
      );
    expect(bench.execute(counts(6))).toEqual(refusedAs("TXN_TOO_LARGE"));
    expect(bench.query(counts(6))).toEqual(refusedAs("TXN_TOO_LARGE"));
  });
});

test("a keys-only range read at an old revision ends its page after 4 MiB of values, which the store must still read", () => {
  const bench = filled(100, { valueBytes: MIB / 2 });
  bench.store.commit(many(100, (index) => ({ key: String(index).padStart(6, "0"), value: utf8("2"), lease: "" })));
  const page = (revision: number) => bench.execute(rangeAt("", null, { revision, keysOnly: true }));
  expect([page(1).next, page(2).next]).toEqual(["000007", null]);
});

test("when a reply has reached its size limit, the store executes only commands with small results and answers BUSY to others", () => {
  const bench = filled(2);
  const execute = (command: Parameters<Bench["execute"]>[0]) => bench.execute(command, { replyFull: true });
  const puts = (length: number) =>
    txn(
      [],
      many(length, (index) => put(`k${index}`, "1")),
    );
  for (const read of [
    getAt("a"),
    rangeAt("a", null),
    count("a", null),
    txn([], [put("a", "1")], [get("a")]),
    puts(5),
  ]) {
    expect(execute(read)).toEqual(refusedAs("BUSY"));
  }
  expect(bench.store.revision).toBe(1);
  expect(execute(puts(4))).toMatchObject({ succeeded: true, revision: 2 });
  expect(execute(set("a", "1"))).toMatchObject({ type: "written" });
  expect(execute(deleteRange("000000", "000001"))).toMatchObject({ deleted: 1 });
});

test("for low-space checks, a store command counts as disk growth if it may put, and as memory growth if it may add a key", () => {
  const { commands } = filled(1);
  const grows = (command: Parameters<Bench["execute"]>[0]) => [
    commands.grows(command, "disk"),
    commands.grows(command, "memory"),
  ];
  const old = put("000000", "1");
  const adds = put("new", "1");
  expect([grows(set("000000", "1")), grows(set("new", "1"))]).toEqual([
    [true, false],
    [true, true],
  ]);
  expect([grows(txn([], [old])), grows(txn([], [old], [txn([], [adds])]))]).toEqual([
    [true, false],
    [true, true],
  ]);
  const noCommand = { ...txn([], [adds]), failure: [utf8("no command")] };
  for (const command of [getAt("a"), deleteRange("a", null), txn([], [remove("a")]), noCommand]) {
    expect(grows(command)).toEqual([false, false]);
  }
});
