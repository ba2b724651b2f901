// Tier: simulation
/** Batches that the service requests by timer (protocol section 4), with whole replicas and no writing client. */
import { expect, test } from "vitest";
import { faultsTolerated, type Mode } from "../../../protocol/ordering/view.ts";
import { variants } from "../../support/soak.ts";
import { Administrator, addressAt } from "../administration.ts";
import { AgreementChecker } from "../checkers/agreement.ts";
import { StateRootsChecker } from "../checkers/state-roots.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;

function idleWorld({ n, mode, rotation = 0 }: { n: number; mode: Mode; rotation?: number }): World {
  const { workload, consensus } = drawOddPlan(9);
  const world: World = new World({
    seed: 9,
    n,
    f: faultsTolerated({ n, mode }),
    mode,
    rotation,
    clients: 0,
    workload,
    consensus: { ...consensus, requestTimeoutMs: 1_000, statusIntervalMs: 250 },
    checkpointPeriod: 1_000,
    signedRequests: rotation > 0,
    observers: ({ crypto, cluster: { id, genesis } }) => [
      new AgreementChecker({ crypto, cluster: id, genesis }),
      new StateRootsChecker(),
    ],
  });
  for (const machine of world.machines) machine.wakeAfterMs = 1_000;
  world.start();
  return world;
}

/** Runs for `seconds`, and returns the number of batches decided meanwhile. */
async function pass(world: World, seconds: number): Promise<number> {
  const before = world.decided;
  await world.run({ untilUs: world.nowUs + seconds * SECOND_US });
  return world.decided - before;
}

const overdue = ({ trace }: World): number => trace.counts.get("suspected: BATCH_OVERDUE") ?? 0;

for (const [name, sizes] of variants(
  [
    ["with a fixed leader", { n: 4, mode: "bft" }],
    ["with rotating leaders", { n: 4, mode: "bft", rotation: 5 }],
  ],
  [["in crash mode", { n: 3, mode: "cft" }]],
)) {
  test(`${name}, a service's timer makes an idle cluster order a batch each second, also after restarts, view and leader changes`, async () => {
    const world = idleWorld(sizes);
    await pass(world, 3);
    const passed = await pass(world, 20);
    expect(passed).toBeGreaterThanOrEqual(18);
    expect(passed).toBeLessThanOrEqual(21);

    for (const machine of world.machines) machine.crash({ keep: "all", linger: false });
    for (const machine of world.machines) machine.start();
    await pass(world, 10);
    expect(await pass(world, 10), "after a power failure").toBeGreaterThanOrEqual(8);

    const follower = world.machines.find(({ self }) => self !== world.machines[0]?.replica?.core.leader);
    follower?.pause();
    await pass(world, 30);
    follower?.resume();
    expect(await pass(world, 10), "after a follower stood still").toBeGreaterThanOrEqual(8);
    // With rotating leaders, the paused follower had turns in which it ordered nothing.
    const before = overdue(world);
    if (!("rotation" in sizes)) expect(before).toBe(0);

    const administrator = new Administrator(world);
    administrator.order({ type: "setAddress", id: 2, address: addressAt("elsewhere") });
    await pass(world, 5);
    expect(administrator.view.id).toBe(1);
    expect(await pass(world, 10), "in the next view").toBeGreaterThanOrEqual(8);
    expect(overdue(world)).toBe(before);

    const leader = world.machines[0]?.replica?.core.leader ?? 0;
    world.machines[leader]?.crash({ keep: "all", linger: false });
    await pass(world, 10);
    expect(overdue(world)).toBeGreaterThan(before);
    expect(await pass(world, 20), "without one member").toBeGreaterThanOrEqual(10);
  });
}
