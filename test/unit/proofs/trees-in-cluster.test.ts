// Tier: slow-unit
/** The trees of simulated replicas: all have the same heads, however they got their state. */
import { expect, test } from "vitest";
import type { Executor } from "../../../server/service/executor.ts";
import { Administrator, addressAt } from "../../simulation/administration.ts";
import type { Machine } from "../../simulation/machine.ts";
import { FaultFreeWorld, SECOND_US } from "../../simulation/service/fault-free-world.ts";
import { rangeOf, storedHead } from "./stored-root.ts";

test("all replicas have equal Merkle roots for a mirrored prefix after a restart, a state transfer and a view change", async () => {
  const world = new FaultFreeWorld({ mirrored: ["pub/"], checkpointPeriod: 20 });
  const sleep = (seconds: number): Promise<void> =>
    new Promise((resolve) => world.clock.after(seconds * 1000, resolve));
  const [first, , replayed, fetched] = world.machines as [Machine, Machine, Machine, Machine];
  await world.play(300, async () => {
    const kv = await world.connect("writer", 0);
    let count = 0;
    const write = async (times: number): Promise<void> => {
      for (const end = count + times; count < end; count++) {
        await (count % 7 === 6 ? kv.delete(`pub/${count % 11}`) : kv.put(`pub/${count % 11}`, `${count}`));
      }
    };
    /** The write that crosses a second boundary is not part of that second's head. */
    const expectHeads = async (): Promise<void> => {
      await sleep(15);
      const expected = storedHead(first.executor as Executor, "pub/");
      await kv.put("pub/next", `${world.nowUs / SECOND_US}`);
      await sleep(0.5);
      const { timestampMs } = (first.executor as Executor).applied;
      const second = timestampMs - (timestampMs % 1000);
      const heads = world.machines.map(({ replica }) => replica?.trees.head(rangeOf("pub/"), second));
      expect(heads).toEqual([expected, expected, expected, expected]);
    };
    await write(10);
    await expectHeads();

    await write(3);
    replayed.crash({ keep: "none", linger: false });
    replayed.start();
    await expectHeads();

    fetched.crash({ keep: "none", linger: false });
    fetched.disk.lose();
    await write(120);
    fetched.start();
    await sleep(15);
    await write(30);
    await expectHeads();
    expect(fetched.storage?.journal.atOpen.base.instance).toBeGreaterThan(100);

    const administrator = new Administrator(world);
    administrator.order({ type: "setAddress", id: 2, address: addressAt("elsewhere") });
    await write(3);
    await expectHeads();
    expect(administrator.view.id).toBe(1);
    await kv.close();
  });
});
