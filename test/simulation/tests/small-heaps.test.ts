// Tier: simulation
/**
 * Replicas that are low on heap (protocol section 8, "Memory"): up to f of them block nothing, and a quorum of them
 * rejects new keys.
 */
import { expect, test } from "vitest";
import { decodeCommand } from "../../unit/service/fixtures.ts";
import type { Acknowledged } from "../checkers/events.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;
/** So many keys that nearly every put adds one. */
const WORKLOAD = { commands: 100_000, callers: 2, keys: 100_000, thinkUs: 200_000, burstMax: 1, readShare: 0 };

/**
 * A cluster led by replica 0. `during` runs it for some seconds, and returns the types of the acknowledged commands.
 */
async function cluster() {
  const seen: Acknowledged[] = [];
  const { consensus } = drawOddPlan(9);
  const workload = { ...WORKLOAD, orderedReadShare: 0, timeoutMs: 30_000 };
  const observers = () => [{ acknowledged: (event: Acknowledged) => void seen.push(event) }];
  const sizes = { seed: 9, n: 4, f: 1, clients: 2, workload, consensus, twins: [] };
  const world = new World({ ...sizes, checkpointPeriod: 100_000, signedRequests: false, observers });
  const during = async (seconds: number): Promise<string[]> => {
    const before = seen.length;
    await world.run({ untilUs: world.scheduler.nowUs + seconds * SECOND_US });
    return seen.slice(before).map(({ command }) => decodeCommand(command).type);
  };
  world.start();
  expect(await during(2)).toContain("put");
  return { world, during };
}

test("the cluster accepts new keys without a leader change when only the leader is low on memory", async () => {
  const { world, during } = await cluster();
  const [small, other] = world.machines;
  if (small?.replica) small.replica.space.memoryLow = true;
  await during(1);
  expect((await during(3)).filter((type) => type === "put").length).toBeGreaterThan(10);
  expect(world.highestRegency).toBe(0);
  // It has executed what it would have refused.
  expect(small?.replica?.executedInstance).toBeGreaterThan((other?.replica?.executedInstance ?? 0) - 3);
});

test("the cluster rejects new keys but accepts deletes when a quorum of replicas is low on memory", async () => {
  const { world, during } = await cluster();
  const writesIn = (types: string[]): number => types.filter((type) => type !== "delete").length;
  const usual = writesIn(await during(5));
  for (const { replica } of world.machines.slice(1)) if (replica) replica.space.memoryLow = true;
  // Requests in flight complete within a second.
  await during(1);
  const types = await during(5);
  expect(types).toContain("delete");
  // The leader has room. So a new key can still get in, if the leader's reply is faster than the refusals of the
  // others.
  expect(writesIn(types)).toBeLessThan(usual / 10);
});
