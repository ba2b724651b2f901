// Tier: simulation
/**
 * A view with f = 0 needs every member, so a recovery from a lost journal must end there (protocol section 4, "Lost
 * journal").
 */
import { expect, it } from "vitest";
import { variants } from "../../support/soak.ts";
import { Administrator } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld } from "../service/fault-free-world.ts";
import { stepsIn } from "../service/steps.ts";

const ways = ["its log", "a clean stop", "a crash", "a state transfer"] as const;
it.each(variants(["cft"] as const, ["bft"] as const).flatMap((mode) => ways.map((way) => [mode, way] as const)))(
  "in %s mode, the cluster serves after a replica whose lost votes end in the old view has entered one with f = 0 through %s",
  async (mode, way) => {
    const world = new FaultFreeWorld({ mode, n: mode === "cft" ? 3 : 4, f: 1 });
    const [x, ...others] = world.machines as [Machine, ...Machine[]];
    const { until, put } = stepsIn(world, 30);
    const kv = await world.play(10, async () => {
      const kv = await world.connect("writer", 0);
      await kv.put("k", "0");
      return kv;
    });

    // 1. X loses its disk, gets its answers, journals the bound, and is down for a while.
    x.crash({ keep: "none", linger: false });
    x.disk.lose();
    x.start();
    await until(() => x.replica?.core.state.heard === true);
    const bound = x.replica?.core.forgotten?.until as number;
    x.crash({ keep: "all", linger: false });
    for (let at = 0; at < (way === "a state transfer" ? 80 : 2); at++) await put(kv, 30);
    // Without a state, and more than 64 instances behind, X fetches a checkpoint.

    // 2. The view ends well after the bound.
    new Administrator(world).order({ type: "setF", f: 0 });
    await until(() => others.every(({ replica }) => replica?.core.state.view === 1));
    const end = world.chain.firstInstanceOf(1) - 1;
    expect(bound).toBeLessThan(end);

    // 3. X follows.
    x.start();
    if (way === "a clean stop") {
      await until(() => x.replica?.executedInstance === end);
      x.stop(0);
      await until(() => x.state === "down");
      x.start();
    } else if (way === "a crash") {
      await until(() => x.storage?.state.applied.instance === end);
      x.crash({ keep: "none", linger: false });
      x.start();
    }
    await until(() => x.replica?.core.state.view === 1, 60);
    await put(kv, 120);
    await until(() => x.replica?.core.current === true);
  },
  60_000,
);
