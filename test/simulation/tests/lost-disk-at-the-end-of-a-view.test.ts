// Tier: simulation
/**
 * A replica that passes the end of a view with a lost journal must never vote in that view again (protocol section 4,
 * "Lost journal").
 */
import { expect, it } from "vitest";
import { Administrator, addressAt } from "../administration.ts";
import { HEALTHY_DISK_US, type Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { cut, describeMachines, stepsIn } from "../service/steps.ts";

it.each([
  ["is still recovering", { type: "setAddress", id: 1, address: addressAt("elsewhere") }, false],
  ["has recovered, because the next view tolerates no fault", { type: "setF", f: 0 }, true],
] as const)(
  "a replica that loses its disk at the end of a view and then its state does not vote there again, if it %s",
  async (_, change, recovers) => {
    const world = new FaultFreeWorld({ mode: "cft", n: 3, f: 1 });
    const [x, a, b] = world.machines as [Machine, Machine, Machine];
    const { until } = stepsIn(world, 30);
    const kv = await world.play(10, async () => {
      const kv = await world.connect("writer", 0);
      await kv.put("k", "0");
      await world.scheduler.sleep(SECOND_US);
      return kv;
    });
    const end = world.decided + 1;
    const client = world.endpointOf(0);
    cut(world, client, a.number);

    // 1. Leader X proposes and signs the view's last batch. Only A gets it, and A's sync is slow.
    cut(world, a.number, b.number);
    const healXB = cut(world, x.number, b.number);
    a.diskUs = { min: 800_000, max: 800_000 };
    b.pause();
    new Administrator(world).order(change);
    b.resume();
    await world.run({ untilUs: world.nowUs + 30_000 });
    a.diskUs = HEALTHY_DISK_US;
    expect(x.storage?.journal.last).toBe(end);

    // 2. X loses its disk. A and B answer truthfully: their newest records are for end-1.
    x.crash({ keep: "none", linger: false });
    x.disk.lose();
    const healClient = cut(world, client, x.number);
    healXB();
    x.start();
    await until(() => x.replica?.core.state.heard === true);
    expect(x.replica?.core.forgotten?.until).toBe(end);
    const healAgain = cut(world, x.number, b.number);
    // Its resignation is delayed until A's sync is over.
    world.network.clog(x.number, a.number, world.nowUs + SECOND_US);

    // 3. A's sync ends, so it decides, with X's ACCEPT from before the loss. X follows the link.
    await until(() => [x, a].every(({ replica }) => replica?.core.state.view === 1));
    expect(x.replica?.core.forgotten === null).toBe(recovers);

    // 4. X loses its state store, and with it the link. It reaches only B, which is still in view 0.
    x.crash({ keep: "all", linger: false });
    x.disk.loseState();
    x.disk.loseViews();
    cut(world, x.number, a.number);
    healAgain();
    healClient();
    x.start();
    void kv.put("k", "1").catch(() => undefined);
    await world.run({ untilUs: world.nowUs + 20 * SECOND_US });
    expect(b.replica?.core.lastDecided, describeMachines(world)).toBe(end - 1);
  },
);
