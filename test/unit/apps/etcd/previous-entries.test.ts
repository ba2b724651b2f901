import { expect, test } from "vitest";
import { PreviousEntries } from "../../../../apps/etcd/previous-entries.ts";
import { EMPTY, utf8 } from "../../../../protocol/base/bytes.ts";

const change = (revision: number, version: number, value: string | Uint8Array | null, createRevision = 1) => ({
  key: utf8("a"),
  revision,
  value: typeof value === "string" ? utf8(value) : value,
  createRevision: version === 0 ? 0 : createRevision,
  version,
  lease: EMPTY,
});

test("the etcd API's prev_kv cache for watches returns an entry only if it is the version just before the change", async () => {
  const read: number[] = [];
  const entries = new PreviousEntries(async (_, revision) => {
    read.push(revision);
    return null;
  });
  expect(await entries.before(change(1, 1, "1"))).toBeNull();
  expect(await entries.before(change(2, 2, "2"))).toMatchObject({ value: utf8("1"), modRevision: 1 });
  expect(read).toEqual([]);
  // Version 3 was not seen, the key was deleted, and then created again.
  await entries.before(change(5, 4, "4"));
  await entries.before(change(6, 0, null));
  await entries.before(change(8, 2, "2", 7));
  await entries.before(change(12, 3, "3", 10));
  expect(read).toEqual([4, 5, 7, 11]);
});

test("the etcd API's prev_kv cache for watches does not keep an entry that exceeds its memory limit", async () => {
  const read: number[] = [];
  const entries = new PreviousEntries(async (_, revision) => {
    read.push(revision);
    return null;
  });
  await entries.before(change(1, 1, new Uint8Array(17 * 1024 * 1024)));
  await entries.before(change(2, 2, "2"));
  await entries.before(change(3, 3, "3"));
  expect(read).toEqual([1]);
});

test("the etcd API's prev_kv cache copies entries, so that they do not keep larger network buffers in memory", async () => {
  const entries = new PreviousEntries(async () => null);
  const frame = Buffer.alloc(64 * 1024, "a");
  await entries.before({
    ...change(1, 1, frame.subarray(1, 101)),
    key: frame.subarray(0, 1),
    lease: frame.subarray(0, 8),
  });
  const kept = await entries.before(change(2, 2, "2"));
  expect([kept?.key, kept?.value, kept?.lease].map((bytes) => bytes?.buffer.byteLength)).toEqual([1, 100, 8]);
});
