import { expect, test } from "vitest";
import { latin1, utf8 } from "../../../../protocol/base/bytes.ts";
import type { StoredChange, Version } from "../../../../server/service/store/contract.ts";
import { ModelStore } from "./model-store.ts";

const put = (key: string, value: string, lease = "") => ({ key, value: utf8(value), lease });
const remove = (key: string) => ({ key, value: null, lease: "" });
const text = (version: Version | null) => version && latin1(version.value());
const shown = (changes: Iterable<StoredChange>) =>
  [...changes].map(({ key, revision, version }) => `${revision} ${key}=${text(version) ?? "deleted"}`);

/** b is written, written with a at one revision, deleted, and written again. */
function written(): ModelStore {
  const store = new ModelStore();
  store.commit([put("b", "1")]);
  store.commit([put("b", "2", "12345678"), put("a", "1")]);
  store.commit([remove("b")]);
  store.commit([put("b", "3")]);
  return store;
}

test("the tests' reference key-value store can be read at every revision", () => {
  const store = written();
  expect([0, 1, 2, 3, 4].map((at) => text(store.find("b", at)))).toEqual([null, "1", "2", null, "3"]);
  expect(store.find("b", 2)).toMatchObject({ createRevision: 1, modRevision: 2, version: 2, lease: "12345678" });
  expect(store.find("b")).toMatchObject({ createRevision: 4, modRevision: 4, version: 1, lease: "" });
  const keys = (reverse: boolean, at?: number) =>
    [...store.scan({ from: "", to: null, reverse }, at)].map(([key]) => key);
  expect([keys(false), keys(true), keys(false, 3), keys(false, 0)]).toEqual([["a", "b"], ["b", "a"], ["a"], []]);
});

test("the tests' reference key-value store lists deleted keys in scanAll until they are compacted", () => {
  const store = written();
  store.commit([remove("a")]);
  const keys = () =>
    [...store.scanAll({ from: "", to: null, reverse: false })].map(([key, version]) => [key, text(version)]);
  expect(keys()).toEqual([
    ["a", null],
    ["b", "3"],
  ]);
  store.compact(5);
  expect(keys()).toEqual([["b", "3"]]);
});

test("the tests' reference key-value store lists all changes oldest first, and a key's changes newest first", () => {
  const store = written();
  expect(shown(store.changes(1))).toEqual(["2 b=2", "2 a=1", "3 b=deleted", "4 b=3"]);
  expect(shown(store.changesOf("b", 4))).toEqual(["3 b=deleted", "2 b=2", "1 b=1"]);
});

test("the tests' reference key-value store drops old versions on compaction but keeps the newest of each live key", () => {
  const store = written();
  store.compact(2);
  expect(shown(store.changesOf("b", 5))).toEqual(["4 b=3", "3 b=deleted", "2 b=2"]);
  expect(text(store.find("a", 2))).toBe("1");
  expect(() => store.find("a", 1)).toThrow("can be read");
  store.compact(3);
  expect(shown(store.changesOf("b", 5))).toEqual(["4 b=3"]);
  expect(shown(store.changesOf("a", 5))).toEqual(["2 a=1"]);
});

test("the tests' reference key-value store creates no revision for an empty commit and rejects an invalid one", () => {
  const store = written();
  expect(store.commit([])).toBe(4);
  expect(() => store.commit([put("a", "1"), put("a", "2")])).toThrow("changes a key once");
  expect(() => store.commit([remove("c")])).toThrow("a key that exists");
});
