// Tier: simulation
/** Timed roots notice divergence (protocol section 6, "Damage and divergence"). */
import { expect, it } from "vitest";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const confirmedAt = ({ replica }: Machine) => replica?.archive.status.checkpoints.confirmed?.instance;
const alarmsOf = ({ host }: Machine) => host?.alarms.map(({ code }) => code);

it("a replica whose state has diverged is noticed and repaired at the first write after four minutes", async () => {
  const world = new FaultFreeWorld({});
  const diverged = world.machines[3] as Machine;
  const sleep = (seconds: number) => world.scheduler.sleep(seconds * SECOND_US);
  await world.play(600, async () => {
    const kv = await world.connect("writer", 0);
    await kv.put("old", "v");
    await sleep(10);
    const before = world.decided;
    await diverged.storage?.state.remove(["mlevel"]);
    await sleep(240);
    expect(world.machines.flatMap(alarmsOf)).toEqual([]);
    expect(world.machines.map(confirmedAt)).toEqual([before, before, before, before]);

    await kv.put("new", "v");
    await sleep(15);
    expect(world.machines.map(alarmsOf)).toEqual([
      ["ROOT_MISMATCH"],
      ["ROOT_MISMATCH"],
      ["ROOT_MISMATCH"],
      ["REPAIRED"],
    ]);
    expect(world.machines.map(confirmedAt)).toEqual(new Array(4).fill(before + 1));
  });
  await world.compareStates(world.machines);
});
