/** A replica that lost its disk before it joined has never voted. Its joining must not stop a cluster that grows from one member. */
import { expect, it } from "vitest";
import { Administrator } from "../administration.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

it.each(["no fault", "crash", "clean stop"] as const)(
  "a cluster of one serves after a replica that lost its disk has joined it, with %s at the join",
  async (way) => {
    const world = new FaultFreeWorld({ n: 1, f: 0, joining: 1 });
    const [founder, joiner] = world.machines as [Machine, Machine];
    const until = async (done: () => boolean, seconds = 30): Promise<void> => {
      await world.run({ untilUs: world.nowUs + seconds * SECOND_US, done });
      expect(done(), world.machines.map((machine) => world.standing(machine)).join("; ")).toBe(true);
    };
    const kv = await world.play(10, () => world.connect("writer", 0));
    const put = async (seconds: number): Promise<void> => {
      let written = false;
      void kv.put("k", "1").then(
        () => (written = true),
        () => undefined,
      );
      await until(() => written, seconds);
    };
    await put(10);
    joiner.crash({ keep: "none", linger: false });
    joiner.disk.lose();
    joiner.start();
    await until(() => joiner.replica?.core.state.heard === true);
    for (let at = 0; at < 5; at++) await put(10);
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
    await put(120);
  },
  60_000,
);
