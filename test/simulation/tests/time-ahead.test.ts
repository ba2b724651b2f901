// Tier: simulation
/** A READY while agreed time is ahead of the clocks (protocol section 7, "The age of a READY"). */
import { expect, it } from "vitest";
import type { Machine } from "../machine.ts";
import { answersReady } from "../members/reports.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

it("a joiner signs no READY while agreed time is ahead of the corrected clocks, and signs again afterwards", async () => {
  const world = new FaultFreeWorld({ joining: 1 });
  const joiner = world.machines[4] as Machine;
  const wait = (seconds: number) => world.run({ untilUs: world.nowUs + seconds * SECOND_US });
  const signsReady = async (): Promise<boolean> => {
    // The first call may only start a checkpoint.
    answersReady(joiner);
    await wait(5);
    return answersReady(joiner);
  };
  for (const machine of world.machines) machine.skewMs = 120_000;
  await wait(15);
  await world.play(10, async () => (await world.connect("writer", 0)).put("k", "v"));
  for (const machine of world.machines) machine.skewMs = 0;
  await wait(30);
  expect(await signsReady()).toBe(false);
  // At half speed, the lead lasts twice as long.
  await wait(210);
  expect(await signsReady()).toBe(true);
});
