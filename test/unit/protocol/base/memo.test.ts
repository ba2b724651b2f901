import { afterEach, expect, test } from "vitest";
import { LastEntry, recall } from "../../../../protocol/base/memo.ts";
import { setMemosVerified } from "../../../support/verified-memos.ts";

afterEach(() => setMemosVerified(false));

test.each(["", 0, null, undefined])("a cleared table has no entry for the key %j", (key) => {
  const last = new LastEntry<unknown, string>();
  last.recall("other", () => "stale");
  last.clear();
  expect(last.recall(key, () => "fresh")).toBe("fresh");
});

test("only the values that are worth an entry are kept", () => {
  const table = new Map<number, number>();
  for (const key of [1, 2, 3]) recall(table, key, Math.abs, (value) => value !== 2);
  expect([...table.keys()]).toEqual([1, 3]);
});

test("verification notices a stale hit", () => {
  const table = new Map([["key", "stale"]]);
  expect(recall(table, "key", () => "fresh")).toBe("stale");
  const last = new LastEntry<string, string>();
  last.set("key", "stale");
  setMemosVerified(true);
  expect(() => last.recall("key", () => "fresh")).toThrow(/stale/);
  expect(() => recall(table, "key", () => "fresh")).toThrow(/stale/);
});
