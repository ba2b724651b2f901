// Tier: simulation
/** The backstop must not keep a slow network from deciding (protocol section 5, "The backstop"). */
import { expect, it } from "vitest";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

it("a cluster whose messages suddenly take 10 s keeps a leader, and orders puts", async () => {
  const world = new FaultFreeWorld({});
  const { network, scheduler } = world;
  const answered = await world.play(700, async () => {
    const kv = await world.connect("writer", 0);
    await kv.put("k", "v");
    network.distanceUs = (from, to) => (from < 4 && to < 4 ? 10 * SECOND_US : 1_000);
    let count = 0;
    for (let sent = 0; sent < 60; sent++) {
      kv.put("k", "v", { timeoutMs: 600_000 }).then(
        () => count++,
        () => undefined,
      );
      await scheduler.sleep(10 * SECOND_US);
    }
    return count;
  });
  expect(world.highestRegency, "until the new distance is measured").toBeLessThanOrEqual(2);
  expect(answered).toBeGreaterThan(30);
});
