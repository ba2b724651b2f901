/** The guard for loads of keys, on a heap with given figures. */
import { expect, test } from "vitest";
import { requireHeapRoom } from "../../../platform/heap-guard.ts";

const MIB = 1024 * 1024;

test.each([
  [1_000, 850, 50, "passes"],
  [1_000, 800, 101, "collects"],
  [1_000, 801, 100, "fails"],
  [96, 64, 17, "collects"],
  [96, 65, 16, "fails"],
  [32, 16, 8, "passes"],
])("with a heap of %i MiB, %i MiB of keys and %i MiB of garbage, the guard %s", (max, live, garbage, expected) => {
  let isCollected = false;
  const heap = {
    bytesMax: max * MIB,
    used: () => (live + (isCollected ? 0 : garbage)) * MIB,
    collect() {
      isCollected = true;
    },
  };
  if (expected === "fails") expect(() => requireHeapRoom(heap)).toThrow(`do not fit in the heap of ${max} MiB; give`);
  else requireHeapRoom(heap);
  expect(isCollected).toBe(expected !== "passes");
});
