// Tier: slow-unit
/** What level 6 changes in the store: its limits, raiseRevision, and history that expires without further writes. */
import { describe, expect, test } from "vitest";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";
import { FRAME_BYTES_MAX, RAISED_REVISION_MAX, VALUE_BYTES_MAX } from "../../../../protocol/base/limits.ts";
import { NO_COMMAND } from "../../../../protocol/store/commands.ts";
import { encodeStoreCommand, NO_OPERATION, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { request } from "../fixtures.ts";
import { compare, deleteRange, get, getAt, put, txn } from "./fixture.ts";
import { Raised } from "./raised.ts";

const MIB = 1024 * 1024;
const sized = (key: string, bytes: number): StoreCommand => ({ ...put(key, ""), value: new Uint8Array(bytes) });
const many = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const nested = (depth: number): StoreCommand => (depth === 0 ? put("deep", "") : txn([], [nested(depth - 1)]));
const changeEntries = (replica: Raised) => [...replica.store.keys()].filter((name) => name.startsWith("l")).length;

/** Orders only the batches that the store asks for, up to this many seconds from now. Returns their number. */
function idle(replica: Raised, seconds: number): number {
  const endMs = replica.nowMs + seconds * 1_000;
  let batches = 0;
  for (let { wakeMs } = replica.executor; wakeMs !== null && wakeMs <= endMs; { wakeMs } = replica.executor) {
    replica.nowMs = Math.max(replica.nowMs, wakeMs);
    replica.batch([], replica.nowMs);
    expect(++batches).toBeLessThan(100);
  }
  replica.nowMs = endMs;
  replica.restart();
  return batches;
}

describe("key-value store limits", () => {
  test("a value may have up to 1.5 MiB at protocol level 6", () => {
    const replica = new Raised(6);
    expect(replica.run(sized("a", VALUE_BYTES_MAX))).toMatchObject([{ type: "written" }]);
    expect(replica.run(txn([], [sized("b", VALUE_BYTES_MAX)]))).toMatchObject([{ type: "txn" }]);
    expect(replica.run(sized("c", VALUE_BYTES_MAX + 1))).toMatchObject([{ code: "VALUE_TOO_LARGE" }]);
    replica.restart();
    const [found] = replica.run(get("b"));
    expect(found?.type === "found" && found.value.length).toBe(VALUE_BYTES_MAX);
  });

  test.each([0, 1, 2, 5])(
    "at protocol level %i, a value above 1 MiB gets the same errors as in earlier releases",
    (level) => {
      const replica = new Raised(level);
      const decoded = MIB + 64 * 1024;
      const message = `the value has ${decoded} bytes; at most ${MIB} are allowed`;
      expect(replica.run(sized("a", decoded))).toEqual([{ type: "refused", code: "VALUE_TOO_LARGE", message }]);
      const value = new Uint8Array(decoded + 1);
      const commands: StoreCommand[] = [
        sized("a", value.length),
        { type: "cas", key: utf8("a"), expect: 0, value },
        { type: "noop", payload: value, replyBytes: 0 },
        { type: "set", key: utf8("a"), value, lease: EMPTY, ifRevision: null },
        txn([{ ...compare("a", "value", "=", ""), bytes: value }], []),
        { type: "raiseRevision", revision: 9 },
      ];
      for (const command of commands) expect(replica.run(command)).toEqual([NO_COMMAND]);
      const inner = level < 2 ? NO_COMMAND.message : NO_OPERATION;
      expect(replica.run(txn([], [sized("a", value.length)]))).toMatchObject([{ message: inner }]);
    },
  );

  test.each([
    [
      "128 reads of 50 KB",
      () =>
        txn(
          [],
          many(128, () => get("large")),
        ),
    ],
    [
      "64 nested transactions of 64 puts",
      () =>
        txn(
          [],
          many(64, (i) =>
            txn(
              [],
              many(64, (j) => put(`${i}/${j}`, "")),
            ),
          ),
        ),
    ],
    ["16 levels of nesting", () => nested(16)],
  ])("a transaction with %s is too large at protocol level 5 and succeeds at level 6", (_, make) => {
    const [earlier, replica] = [new Raised(5), new Raised(6)];
    for (const each of [earlier, replica]) each.run(sized("large", 50_000));
    expect(earlier.run(make())).toMatchObject([{ code: "TXN_TOO_LARGE" }]);
    expect(replica.run(make())).toMatchObject([{ type: "txn", succeeded: true }]);
  });

  test("a transaction whose results would overflow the reply frame is refused and changes nothing", () => {
    const replica = new Raised(6);
    replica.run(sized("large", MIB));
    const reads = (count: number) => many(count, () => get("large"));
    const commands = [...reads(3), txn([], [put("a", ""), ...reads(7)])];
    expect(replica.run(...commands).at(-1)).toMatchObject({ code: "BUSY" });
    expect(replica.keys()).toEqual(["large"]);
    const query = (...asked: StoreCommand[]) =>
      replica.executor.query(request({ kind: "unordered", commands: asked.map(encodeStoreCommand) }));
    expect(query(...reads(3), txn([], reads(7)))).toBeNull();
    expect(query(txn([], reads(7)))?.result.length).toBeLessThan(FRAME_BYTES_MAX);
    expect(replica.run(txn([], reads(8)))).toMatchObject([{ code: "TXN_TOO_LARGE" }]);
  });

  test("empty transactions' results count towards the reply size limit, and nested results cost extra work", () => {
    const replica = new Raised(6);
    replica.run(sized("large", 1500 * 1024));
    const reads = txn(
      [],
      many(5, () => get("large")),
    );
    const empty = txn(
      [],
      many(1_024, () => txn([], [])),
    );
    const commands = [reads, ...many(200, () => empty)].map(encodeStoreCommand);
    expect(replica.one(request({ session: 7, commands }), replica.nowMs).result?.length).toBeLessThan(
      FRAME_BYTES_MAX - 1024,
    );
    const costOf = (command: StoreCommand) => replica.run(command) && [...(replica.lastBatch.work?.values() ?? [])][0];
    expect(costOf(txn([], [txn([], [reads])]))).toBeGreaterThan(2 * (costOf(reads) ?? Number.NaN));
  });

  test("a transaction is refused if it has more changes than older clients can watch in one revision", () => {
    const replica = new Raised(6);
    for (let part = 0; part < 4; part++) replica.run(...many(8_192, (at) => put(`k${part}/${at}`, "")));
    const puts = many(2, (i) =>
      txn(
        [],
        many(600, (j) => put(`p${i}/${j}`, "")),
      ),
    );
    expect(replica.run(txn([], [deleteRange("k", "l"), ...puts]))).toMatchObject([{ code: "TXN_TOO_LARGE" }]);
    expect(replica.run(txn([], [deleteRange("k", "l"), ...puts.slice(1)]))).toMatchObject([{ type: "txn" }]);
  });
});

describe("raising the store revision (raiseRevision)", () => {
  test.each([0, 2])(
    "discards older history and keeps the new revision across a restart, in a store of %i keys",
    (keys) => {
      const replica = new Raised(6);
      for (let at = 0; at < keys; at++) replica.run(put(`k${at}`, "old"), put(`k${at}`, "new"));
      const revision = 2 ** 40;
      expect(replica.run({ type: "raiseRevision", revision })).toEqual([{ type: "compacted", oldest: revision }]);
      replica.restart();
      expect(replica.run(getAt("k0", revision - 1))).toEqual([{ type: "compacted", oldest: revision }]);
      expect(replica.keys()).toHaveLength(keys);
      expect(replica.run(put("next", ""))).toMatchObject([{ modRevision: revision + 1 }]);
      replica.restart();
      expect(changeEntries(replica)).toBe(keys + 1);
      expect(replica.run({ type: "history" })).toMatchObject([{ revision: revision + 1, oldest: revision }]);
    },
  );

  test("never lowers the revision, and rejects one above the maximum", () => {
    const replica = new Raised(6);
    expect(replica.run({ type: "raiseRevision", revision: 0 })).toEqual([{ type: "compacted", oldest: 0 }]);
    replica.run(put("a", ""), put("a", ""), put("a", ""));
    expect(replica.run({ type: "raiseRevision", revision: 2 }, { type: "history" })).toMatchObject([
      { oldest: 2 },
      { revision: 3 },
    ]);
    const highest = replica.run({ type: "raiseRevision", revision: RAISED_REVISION_MAX + 1 });
    expect(highest).toMatchObject([{ code: "INVALID_ARGUMENT" }]);
  });
});

describe("history cleanup on an idle store", () => {
  function deleted(level: number): Raised {
    const replica = new Raised(level);
    replica.run(...many(3_000, (at) => put(`k${at}`, "v")));
    replica.run(deleteRange("k", "l"));
    return replica;
  }

  test.each([
    [5, "keeps", 6_000],
    [6, "removes", 0],
  ])("at protocol level %i, %s the entries of keys that were deleted and compacted", (level, _, left) => {
    const replica = deleted(level);
    replica.run({ type: "compact", revision: 3_001 });
    idle(replica, 40);
    expect(changeEntries(replica)).toBe(left);
    expect(replica.executor.wakeMs).toBeNull();
    expect(replica.run(put("next", ""))).toMatchObject([{ modRevision: 3_002 }]);
  });

  test("counts a compaction as freed disk space only once its entries are removed", () => {
    const replica = deleted(6);
    replica.run({ type: "compact", revision: 3_001 });
    replica.batch([], replica.nowMs + 40_000);
    expect(replica.executor.space?.compactions).toBe(0);
    while (replica.executor.wakeMs !== null) replica.batch([], replica.nowMs + 40_000);
    expect(replica.executor.space).toMatchObject({ compactions: 1, currentBytes: 0 });
  });

  test("removes changes when the retention time has passed, and not before", () => {
    const replica = deleted(6);
    expect(idle(replica, 3_599)).toBe(0);
    expect(changeEntries(replica)).toBe(6_000);
    idle(replica, 11);
    expect(changeEntries(replica)).toBe(0);
    expect(replica.run({ type: "history" })).toMatchObject([{ revision: 3_001, oldest: 3_001 }]);
  });
});
