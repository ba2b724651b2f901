// Tier: simulation
/**
 * A replica that lost its disk before it joined has never voted. Its joining must not stop a cluster that grows from
 * one member.
 */
import { it } from "vitest";
import { Administrator } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld } from "../service/fault-free-world.ts";
import { stepsIn } from "../service/steps.ts";

it.each(["no fault", "crash", "clean stop"] as const)(
  "a cluster of one serves after a replica that lost its disk has joined it, with %s at the join",
  async (way) => {
    const world = new FaultFreeWorld({ n: 1, f: 0, joining: 1 });
    const [founder, joiner] = world.machines as [Machine, Machine];
    const { until, put } = stepsIn(world, 30);
    const kv = await world.play(10, () => world.connect("writer", 0));
    await put(kv, 10);
    joiner.crash({ keep: "none", linger: false });
    joiner.disk.lose();
    joiner.start();
    await until(() => joiner.replica?.core.state.heard === true);
    for (let at = 0; at < 5; at++) await put(kv, 10);
    await until(() => joiner.replica?.executedInstance === world.decided);

    const administrator = new Administrator(world);
    const end = world.decided + 1;
    administrator.order(administrator.adding(1));
    if (way === "crash") {
      await until(() => joiner.storage?.state.applied.instance === end);
      joiner.crash({ keep: "none", linger: false });
      joiner.start();
    } else if (way === "clean stop") {
      await until(() => joiner.replica?.executedInstance === end);
      joiner.stop(0);
      await until(() => joiner.state === "down");
      joiner.start();
    }
    await until(() => [founder, joiner].every(({ replica }) => replica?.core.state.view === 1), 60);
    await put(kv, 120);
  },
  60_000,
);
