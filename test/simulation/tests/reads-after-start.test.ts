// Tier: simulation
/**
 * A replica that restarts may be behind what it has told clients, because its disk may be an older copy (protocol
 * section 3).
 */
import { expect, test } from "vitest";
import type { Machine } from "../machine.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;

test("a restarted replica answers no reads until it has heard from its peers", async () => {
  const { workload, consensus } = drawOddPlan(9);
  const sizes = { seed: 9, n: 4, f: 1, clients: 2, consensus, checkpointPeriod: 100_000, signedRequests: false };
  const writes = { ...workload, commands: 5_000, callers: 2, thinkUs: 20_000, readShare: 0 };
  const world = new World({ ...sizes, workload: writes, observers: () => [] });
  world.start();
  await world.run({ untilUs: 2 * SECOND_US });
  const machine = world.machines[3] as Machine;
  machine.crash({ keep: "all", linger: false });
  machine.start();
  await world.run({ untilUs: world.nowUs + SECOND_US, done: () => machine.replica !== null });
  expect(machine.replica?.core.state.heard).toBe(false);
  expect(machine.replica?.readiness.answersReads).toBe(false);
  await world.run({
    untilUs: world.nowUs + 10 * SECOND_US,
    done: () => machine.replica?.readiness.answersReads ?? false,
  });
  expect(machine.replica?.readiness.answersReads).toBe(true);
});
