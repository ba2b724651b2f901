import { expect, it } from "vitest";
import { adaptGrowth } from "../../../platform/garbage-limit.ts";

const MIB = 2 ** 20;

it.each([
  ["triples after frequent collections", 20, 0, 60],
  ["never exceeds its maximum", 160, 100, 160],
  ["stays at the intended frequency", 60, 2_000, 60],
  ["returns to its minimum after a burst", 160, 90_000, 20],
])("the allowance for garbage %s", (_, mib, intervalMs, expected) => {
  expect(adaptGrowth(mib * MIB, intervalMs)).toBe(expected * MIB);
});
