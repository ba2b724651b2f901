/** The file descriptors that client and admin connections may use (protocol section 8). */
import { expect, test } from "vitest";
import { socketBudget } from "../../../platform/socket-budget.ts";

test.each([
  [65_536, 61_184, 256],
  [20_000, 15_648, 256],
  [1_024, 448, 64],
])(
  "a replica limited to %i file descriptors allows %i client connections and %i admin connections",
  (descriptors, clients, admin) => {
    expect(socketBudget(descriptors)).toEqual({ descriptors, clients, admin });
  },
);

test("a replica with the test process's file descriptor limit allows over 100 client and 10 admin connections", () => {
  const { clients, admin } = socketBudget();
  expect(clients).toBeGreaterThan(100);
  expect(admin).toBeGreaterThan(10);
});
