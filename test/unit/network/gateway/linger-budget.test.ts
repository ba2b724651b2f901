import { expect, test } from "vitest";
import { LINGER_BYTES_MAX, LINGER_MS, LingerBudget } from "../../../../server/network/gateway/linger-budget.ts";

test("closing connections share one limit for unread bytes until the last has timed out, except for small queues", () => {
  const budget = new LingerBudget();
  expect([0, 1, 2, LINGER_MS].map((nowMs) => budget.admit(LINGER_BYTES_MAX / 2, nowMs))).toEqual([
    true,
    true,
    false,
    false,
  ]);
  expect(budget.admit(100, LINGER_MS)).toBe(true);
  expect(budget.admit(LINGER_BYTES_MAX, LINGER_MS + 1)).toBe(true);
});
