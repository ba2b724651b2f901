import { expect, it } from "vitest";
import { Backlog } from "../../../../server/consensus/suspicion/backlog.ts";

const T_US = 1_000_000;

/** When a request that is due at 0 has waited for 2 T of unexcused time, in T. Each instance takes T/2. */
function overdueAfter(instance: (count: number) => { excusedUs: number; senior: number }): number {
  const backlog = new Backlog(T_US / 1_000);
  backlog.observe(0);
  for (let count = 1; count <= 200; count++) {
    const { excusedUs, senior } = instance(count);
    backlog.decided((count * T_US) / 2, excusedUs, () => senior);
    if ((count * T_US) / 2 - backlog.heldUntilUs >= 2 * T_US) return count / 2;
  }
  return Number.POSITIVE_INFINITY;
}

it("a leader that gives senior requests every second batch is never late", () => {
  expect(overdueAfter((count) => ({ excusedUs: T_US / 2, senior: count % 2 }))).toBe(Number.POSITIVE_INFINITY);
});

it("new requests buy three instances", () => {
  expect(overdueAfter(() => ({ excusedUs: T_US / 2, senior: 0 }))).toBe(3.5);
});

it("senior requests in tiny batches, or among many new ones, buy little", () => {
  expect(overdueAfter(() => ({ excusedUs: 1_000, senior: 1 }))).toBe(2.5);
  expect(overdueAfter(() => ({ excusedUs: T_US / 2, senior: 0.01 }))).toBe(4);
});

it("credit cannot be saved up", () => {
  expect(overdueAfter((count) => ({ excusedUs: T_US / 2, senior: count <= 100 ? 1 : 0 }))).toBe(53);
});
