// Tier: simulation
/**
 * During a state transfer, a replica answers recovery queries from its journal (protocol section 4, "Lost journal").
 */
import { expect, it } from "vitest";
import { isRejection } from "../../../protocol/base/errors.ts";
import { decodeMessage, type MessageOf } from "../../../protocol/ordering/messages.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { cut } from "../service/steps.ts";

const [LOST, BEHIND] = [2, 3];

it("a replica in a state transfer reports the leader changes and votes of its whole run, not those known at its start", async () => {
  const world = new FaultFreeWorld({ checkpointPeriod: 128 });
  const [leader, , lost, behind] = world.machines as [Machine, Machine, Machine, Machine];
  const until = async (done: () => boolean): Promise<void> => {
    while (!done()) await world.scheduler.sleep(1_000);
  };
  await world.play(300, async () => {
    const kv = await world.connect("writer", 0);
    leader.stop(0);
    await until(() => leader.state === "down");
    leader.start();
    for (let put = 0; put < 20; put++) await kv.put("k", "v");
    await world.scheduler.sleep(SECOND_US);
    const { wanted, newest } = behind.replica?.core.offerFacts ?? expect.unreachable();
    expect(wanted).toBeGreaterThan(0);

    const heal = cut(world, BEHIND, 0, 1, 2);
    for (let put = 0; put < 400; put++) await kv.put("k", "v");
    await world.scheduler.sleep(SECOND_US);
    heal();
    await until(() => behind.host?.stage.type === "transfer");
    behind.diskUs = { min: SECOND_US, max: SECOND_US };

    const offers: MessageOf<"OFFER">[] = [];
    world.links.onSent = (from, to, payload) => {
      const message = decodeMessage(payload);
      if (from === BEHIND && to === LOST && !isRejection(message) && message.type === "OFFER") offers.push(message);
    };
    lost.crash({ keep: "none", linger: true });
    lost.disk.lose();
    lost.start();
    await until(() => offers.length > 0);
    expect(behind.host?.stage.type).toBe("transfer");
    expect(offers[0]).toMatchObject({ wanted, newest: { instance: newest?.instance } });
  });
});
