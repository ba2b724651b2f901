/** What a loaded state takes in the heap: as little as a written one, or a replica that is nearly full would not start again. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { latin1, utf8 } from "../../../protocol/base/bytes.ts";
import { Writer } from "../../../protocol/base/layout.ts";
import { Bench } from "./fixtures.ts";

const KEYS = 100_000;
/** It takes 145, and 185 when the stored name stays in memory, too, or when numbers are kept as floating-point ones. */
const KEY_BYTES_MAX = 165;

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

function heapUsed(): number {
  collect();
  return process.memoryUsage().heapUsed;
}

test("a loaded key of 16 bytes keeps nothing else in memory", () => {
  const { executor } = new Bench();
  const before = heapUsed();
  for (let index = 1; index <= KEYS; index++) {
    const value = new Writer(32).u53(index).u53(index).u53(1).finish();
    executor.load(latin1(utf8(`krecord/${String(index).padStart(9, "0")}`)), value);
  }
  expect((heapUsed() - before) / KEYS).toBeLessThan(KEY_BYTES_MAX);
  expect(executor.heldBytes).toBeGreaterThan(100 * KEYS);
});
