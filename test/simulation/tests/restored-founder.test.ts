// Tier: simulation
/**
 * A view of one member tolerates no restored disk. The replica must still find its way back (protocol section 6,
 * "Damage and divergence").
 */
import { expect, it } from "vitest";
import { Administrator } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { cut } from "../service/steps.ts";

it("a founder that is restored to the time when it was alone, and orders writes, raises OTHER_HISTORY and rejoins the cluster", async () => {
  const world = new FaultFreeWorld({ n: 1, f: 0, joining: 3, exceedsFaultBound: true, observers: () => [] });
  const [founder, ...others] = world.machines as [Machine, ...Machine[]];
  const until = async (done: () => boolean): Promise<void> => {
    while (!done()) await world.scheduler.sleep(10_000);
  };
  const votesIn = (view: number) => (machine: Machine) =>
    machine.replica?.core.state.view === view && machine.replica.core.current;
  await world.play(120, async () => {
    const writer = await world.connect("writer", 0);
    await writer.put("k", "alone");
    await world.scheduler.sleep(SECOND_US);
    const copy = founder.disk.copy();
    const administrator = new Administrator(world);
    for (let view = 1; view <= 4; view++) {
      administrator.order(view <= 3 ? administrator.adding(view) : { type: "setF", f: 1 });
      await until(() => world.machines.every(votesIn(view)));
    }
    await writer.put("k", "together");

    founder.crash({ keep: "all", linger: false });
    founder.disk.restore(copy);
    const heal = cut(world, founder.number, ...others.map(({ number }) => number));
    founder.start();
    await until(() => founder.state === "up");
    const newcomer = await world.connect("newcomer", 1);
    for (let put = 0; put < 20; put++) await newcomer.put("k", "astray");
    heal();
    await until(() => votesIn(4)(founder));
    expect(founder.host?.alarms.map(({ code }) => code)).toContain("OTHER_HISTORY");
    expect((await writer.get("k"))?.value).toBe("together");
  });
});
