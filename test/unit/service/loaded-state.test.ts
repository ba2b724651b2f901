// Tier: slow-unit
/** A loaded state must need no more heap than a written one, or a nearly full replica could not restart. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { setMemosVerified } from "../../support/verified-memos.ts";
import { Bench } from "./fixtures.ts";
import { Shared } from "./rules/fixture.ts";
import { get, set } from "./store/fixture.ts";

const KEYS = 100_000;
/** A key takes 145 bytes, or 185 if its stored name is retained or its numbers are stored as floats. */
const KEY_BYTES_MAX = 165;

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

function heapUsed(): number {
  collect();
  return process.memoryUsage().heapUsed;
}

test("a 16-byte key loaded from disk uses less than 165 bytes of heap", () => {
  const { executor } = new Bench();
  const before = heapUsed();
  for (let index = 1; index <= KEYS; index++) {
    const value = new Writer(32).u53(index).u53(index).u53(1).finish();
    executor.loader.load(latin1(utf8(`krecord/${String(index).padStart(9, "0")}`)), value);
  }
  expect((heapUsed() - before) / KEYS).toBeLessThan(KEY_BYTES_MAX);
  expect(executor.heldBytes).toBeGreaterThan(100 * KEYS);
});

test("reading loaded keys, and moving them to another lease, makes no second copy of them", () => {
  setMemosVerified(false);
  const cluster = new Shared({}, { cacheBytesMax: 64 * 1024 });
  const keys = Array.from({ length: 2_000 }, (_, at) => `${at}/`.padEnd(4_000, "x"));
  const moveAll = (lease: Uint8Array): void => {
    for (let from = 0; from < keys.length; from += 200) {
      const commands = keys.slice(from, from + 200).flatMap((key) => [get(key), set(key, "", { lease })]);
      cluster.submit(cluster.requestBy("alice", ...commands));
    }
  };
  moveAll(cluster.lease("alice"));
  cluster.restart();
  const other = cluster.lease("alice");
  const before = heapUsed();
  moveAll(other);
  expect(heapUsed() - before).toBeLessThan((keys.length * 4_000) / 4);
  expect(cluster.run("alice", { type: "lease", id: other, keys: true, after: null }).more).toBe(true);
});
