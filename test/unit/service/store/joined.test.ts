/** The features of level 2 together in an executor: transactions, leases, history, and the older commands. */
import { expect, test } from "vitest";
import { bytesOf, utf8 } from "../../../../protocol/base/bytes.ts";
import { encodeStoreCommand, type StoreCommand } from "../../../../protocol/store/store-commands.ts";
import { dump } from "../fixtures.ts";
import { txn } from "./fixture.ts";
import { Raised } from "./raised.ts";

const LEASE = bytesOf("lease--1");

const put = (key: string, lease: Uint8Array | null = null): StoreCommand =>
  lease
    ? { type: "set", key: utf8(key), value: utf8("v"), lease, ifRevision: null }
    : { type: "put", key: utf8(key), value: utf8("v"), ifRevision: null };

test("lease expiry deletes attached keys, a plain put detaches a key, and both survive a restart", () => {
  const replica = new Raised();
  expect(replica.run({ type: "grantLease", id: LEASE, seconds: 5 })).toMatchObject([{ type: "leaseGranted" }]);
  replica.run(put("kept", LEASE), put("gone", LEASE), put("plain"));
  replica.run(put("kept"));
  expect(replica.executor.wakeMs).toBe(replica.nowMs + 1_000);
  replica.pass(3);
  const before = dump(replica.store);
  replica.restart();
  expect(replica.executor.wakeMs).toBe(replica.nowMs + 1_000);
  expect(replica.keys()).toEqual(["gone", "kept", "plain"]);
  expect(before).not.toEqual(dump(replica.store));
  replica.pass(2);
  expect(replica.keys()).toEqual(["kept", "plain"]);
  expect(replica.executor.wakeMs).toBeNull();
  expect(replica.run(put("late", LEASE))).toMatchObject([{ type: "refused", code: "LEASE_NOT_FOUND" }]);
});

test("a transaction creates one revision, and earlier revisions stay readable until they are compacted", () => {
  const replica = new Raised();
  replica.run(put("a"));
  const [before] = replica.run({ type: "history" });
  const conditions = [
    { from: utf8("a"), to: utf8("a\0"), target: 3, relation: 0, number: 1, bytes: new Uint8Array(0) },
  ];
  const deletion = encodeStoreCommand({ type: "delete", key: utf8("a"), ifRevision: null });
  const success = [deletion, encodeStoreCommand(put("b"))];
  const [done] = replica.run({ type: "txn", conditions, success, failure: [] });
  expect(done).toMatchObject({ type: "txn", succeeded: true, revision: 2 });
  expect(before).toMatchObject({ type: "history", revision: 1 });
  expect(replica.keys()).toEqual(["b"]);
  const past: StoreCommand = { type: "getAt", key: utf8("a"), revision: 1 };
  expect(replica.run(past)).toMatchObject([{ type: "entryAt", revision: 1, entry: { version: 1 } }]);
  expect(replica.run({ type: "compact", revision: 2 })).toEqual([{ type: "compacted", oldest: 2 }]);
  expect(replica.run(past)).toMatchObject([{ type: "entryAt" }]);
  replica.restart();
  replica.pass(40);
  expect(replica.run(past)).toEqual([{ type: "compacted", oldest: 2 }]);
  expect(replica.run({ type: "compact", revision: 9 })).toMatchObject([{ type: "refused", code: "FUTURE_REVISION" }]);
  replica.restart();
  expect(replica.run(past)).toEqual([{ type: "compacted", oldest: 2 }]);
});

test("at protocol level 4, a key that one transaction puts with a lease and then deletes is not attached to the lease", () => {
  const replica = new Raised(4);
  const other = bytesOf("lease--2");
  const grants = [LEASE, other].map((id) => ({ type: "grantLease", id, seconds: 5 }) as const);
  replica.run(...grants, put("old", LEASE));
  const inner = (...steps: StoreCommand[]) => txn([], steps);
  const removed = inner({ type: "deleteRange", from: utf8("a"), to: null });
  const [result] = replica.run(inner(inner(put("new", LEASE), put("old", other)), removed));
  expect(result).toMatchObject({ type: "txn", succeeded: true });
  const keys = (id: Uint8Array): StoreCommand => ({ type: "lease", id, keys: true, after: null });
  expect(replica.run(keys(LEASE), keys(other))).toMatchObject([{ keys: [] }, { keys: [] }]);
  replica.restart();
  replica.run(put("old"));
  replica.pass(6);
  expect(replica.keys()).toEqual(["old"]);
  expect(replica.run(keys(LEASE))).toMatchObject([{ type: "refused", code: "LEASE_NOT_FOUND" }]);
});
