/** The rights that commands need (docs/internals/store.md, "Transactions"). */
import { expect, test } from "vitest";
import { utf8 } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import type { StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { accessOf as accessAt } from "../../../../server/service/store/commands.ts";
import { compare, count, deleteRange, get, getAt, lease, put, range, rangeAt, remove, set, txn } from "./fixture.ts";

const keyRange = (key: string) => ({ from: key, to: `${key}\0` });

const accessOf = (command: Parameters<typeof accessAt>[0]) => accessAt(command, LEVEL_NEWEST);

test("a transaction needs the rights for all its comparisons and operations, in both branches", () => {
  const inner = txn([compare("e", "lease", "=", "")], [set("f", null)], [getAt("g"), deleteRange("h", null)]);
  const command = txn(
    [compare("a", "value", "=", "1"), compare("b", "version", ">", 0, "c")],
    [get("c"), put("c", "1")],
    [remove("d"), inner],
  );
  expect(accessOf(command)).toEqual({
    reads: [keyRange("a"), { from: "b", to: "c" }, keyRange("e"), keyRange("c"), keyRange("g")],
    writes: [keyRange("c"), keyRange("d"), keyRange("f"), { from: "h", to: null }],
  });
});

test("the access check (accessOf) derives no key ranges from a malformed transaction and returns null", () => {
  expect(accessOf({ ...txn([], [put("a", "1")]), failure: [utf8("no command")] })).toBeNull();
  expect(accessOf(txn([], [{ type: "history" }]))).toBeNull();
});

test("reads need read access, writes need write access, and a compaction needs all rights", () => {
  const a = keyRange("a");
  const ab = { from: "a", to: "b" };
  const every = { from: "", to: null };
  const key = utf8("a");
  const watch = { type: "watch", after: 0, puts: true, deletes: true, keysOnly: false } as const;
  const reading: [StoreCommand, object][] = [
    [get("a"), a],
    [getAt("a"), a],
    [{ type: "versions", key, below: 0, limit: 0, keysOnly: true }, a],
    [{ ...rangeAt("a", "b"), type: "range" }, ab],
    [rangeAt("a", "b"), ab],
    [count("a", "b"), ab],
    [{ ...watch, ranges: [range("a", "b")] }, ab],
  ];
  const writing: [StoreCommand, object][] = [
    [put("a", "1"), a],
    [set("a", "1"), a],
    [remove("a"), a],
    [{ type: "cas", key, expect: 0, value: key }, a],
    [deleteRange("a", "b"), ab],
  ];
  for (const [command, touched] of reading) expect(accessOf(command)).toEqual({ reads: [touched], writes: [] });
  for (const [command, touched] of writing) expect(accessOf(command)).toEqual({ reads: [], writes: [touched] });
  expect(accessOf({ type: "compact", revision: 1 })).toEqual({ reads: [every], writes: [every] });
});

test("store commands that name no keys, such as lease commands, need no read or write rights", () => {
  const commands: StoreCommand[] = [
    { type: "level" },
    { type: "now" },
    { type: "name", client: new Uint8Array(32) },
    { type: "history" },
    { type: "noop", payload: utf8(""), replyBytes: 0 },
    { type: "unwatch", sequence: 1 },
    { type: "grantLease", id: null, seconds: 10 },
    { type: "keepLeases", ids: [lease("l")] },
    { type: "revokeLease", id: lease("l") },
    { type: "lease", id: lease("l"), keys: true, after: null },
    { type: "leases", after: null },
  ];
  for (const command of commands) expect(accessOf(command)).toEqual({ reads: [], writes: [] });
});
