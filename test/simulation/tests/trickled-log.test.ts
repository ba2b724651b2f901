// Tier: simulation
/**
 * A faulty member that serves its log one batch at a time cannot prevent a state transfer (protocol section 6, "Large
 * gap").
 */
import { expect, test } from "vitest";
import { searched } from "../../support/soak.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const [LATE, FAULTY] = [2, 3];

test("a lagging replica catches up although a faulty member serves its log one slow batch at a time", async () => {
  const world = new FaultFreeWorld({ seed: 1, checkpointPeriod: 128 });
  let [trickled, gap] = [0, Number.POSITIVE_INFINITY];
  await world.play(200, async () => {
    const { machines, scheduler, network } = world;
    const { storage, replica } = machines[FAULTY] as Machine;
    if (!storage || !replica) throw new Error("the member is not running");
    storage.journal.truncate = () => new Promise(() => undefined);
    const { log } = replica.archive;
    const history = log.history.bind(log);
    log.history = (to, from) => {
      trickled++;
      scheduler.after(900_000, () => history(to, from, from));
    };
    const kv = await world.connect("writer", 1);
    await kv.put("k", "v");
    const cut = (members: number[]) =>
      network.block(
        members.flatMap((other) => [[other, LATE] as const, [LATE, other] as const]),
        1_000,
      );
    const [healFaulty, heal] = [cut([FAULTY]), cut([0, 1])];
    for (let count = 0; count < searched(1_000, 500); count++) await kv.put("k", "v");
    // Otherwise the transfer may begin before the faulty member is heard.
    healFaulty();
    await scheduler.sleep(3 * SECOND_US);
    heal();
    await scheduler.sleep(30 * SECOND_US);
    gap = world.decided - (machines[LATE]?.replica?.core.lastDecided ?? 0);
  });
  expect(trickled).toBeGreaterThan(5);
  expect(gap).toBe(0);
});
