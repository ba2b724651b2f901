// Tier: simulation
/** The heartbeat of an idle cluster (protocol section 4), with whole replicas. */
import { expect, test, vi } from "vitest";
import { Administrator, addressAt } from "../administration.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;

test("a replica sends STATUS heartbeats twice a second when idle, and four times a second when it has work", async () => {
  const { workload, consensus } = drawOddPlan(9);
  const world = new World({
    seed: 9,
    n: 4,
    f: 1,
    mode: "bft",
    clients: 0,
    workload,
    consensus: { ...consensus, requestTimeoutMs: 1_000, statusIntervalMs: 250 },
    checkpointPeriod: 1_000,
    signedRequests: false,
    observers: () => [],
  });
  world.start();
  const pass = (seconds: number): Promise<unknown> => world.run({ untilUs: world.nowUs + seconds * SECOND_US });
  const perSecond = async (): Promise<number> => {
    const core = world.machines[1]?.replica?.core;
    if (!core) throw new Error("replica 1 does not run");
    const step = vi.spyOn(core, "step");
    await pass(10);
    const inputs = step.mock.calls.map(([input]) => input);
    step.mockRestore();
    return Math.round(
      inputs.filter((one) => one.type === "message" && one.from === 0 && one.message.type === "STATUS").length / 10,
    );
  };
  await pass(10);
  expect(await perSecond()).toBe(2);
  for (const machine of world.machines) machine.wakeAfterMs = 1_000;
  new Administrator(world).order({ type: "setAddress", id: 2, address: addressAt("elsewhere") });
  await pass(5);
  expect(await perSecond()).toBe(4);
});
