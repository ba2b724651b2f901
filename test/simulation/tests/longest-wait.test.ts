// Tier: simulation
/**
 * Schedules of a faulty leader that the progress search does not draw (protocol section 5, "Every request is
 * answered").
 */
import { expect, it } from "vitest";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { Outgoing } from "../contract.ts";
import { HEALTHY_DISK_US } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

/** Member 0 leads. Once `begin` is called, it answers no client, and repeats its last STATUS. */
function withFaultyLeader(rewrite: (outgoing: Outgoing) => Outgoing[]) {
  const world = new FaultFreeWorld({});
  let [faulty, status]: [boolean, Message | null] = [false, null];
  world.corrupt(0, () => ({
    observe: () => undefined,
    idle: () => [],
    answer: (answer) => (faulty ? [] : [answer]),
    rewrite(outgoing) {
      if (outgoing.message.type !== "STATUS") return faulty ? rewrite(outgoing) : [outgoing];
      if (!faulty || !status) status = outgoing.message;
      return [{ to: outgoing.to, message: status }];
    },
  }));
  const begin = async (value = "1") => {
    const kv = await world.connect("victim", 0);
    for (const each of ["1", "2", value]) await kv.put("first", each);
    await world.scheduler.sleep(2 * SECOND_US);
    faulty = true;
    return kv;
  };
  return { world, begin };
}

it("a request that only one follower decides is answered, although another waits long for a false proposal", async () => {
  const { world, begin } = withFaultyLeader((outgoing) => {
    const { to, message } = outgoing;
    if (message.type === "PROPOSE" && to === 3) {
      const later = { ...message, instance: message.instance + 100, batch: new Uint8Array(2_200_000) };
      return [{ to, message: later, delayUs: 1.5 * SECOND_US }];
    }
    if (message.type === "PROPOSE" || message.type === "WRITE") return to === 3 ? [] : [outgoing];
    return message.type === "ACCEPT" && to === 1 ? [outgoing] : [];
  });
  await world.play(60, async () => (await begin()).put("small", "1", { timeoutMs: 45_000 }));
  expect(world.highestRegency).toBe(1);
});

it("a new leader asks another member for the selected batch if the old one sends it slowly", async () => {
  const { world, begin } = withFaultyLeader((outgoing) => {
    const { to, message } = outgoing;
    if (message.type === "PROPOSE") return to === 1 ? [] : [outgoing];
    if (message.type === "WRITE") return to === 2 ? [outgoing] : [];
    return ["FETCH_REQUESTS", "STOPDATA", "BATCH"].includes(message.type) ? [outgoing] : [];
  });
  world.network.distanceUs = (from, to) => (from === 0 || to === 0 ? 500 : 10_000);
  const fetches: { to: number; atUs: number }[] = [];
  world.effectWatchers.push(({ self }, effect) => {
    if (self === 1 && effect.type === "send" && effect.message.type === "FETCH_BATCH")
      fetches.push({ to: effect.to, atUs: world.nowUs });
  });
  await world.play(100, async () => {
    // The deadline for a SYNC allows for the size of the last batch.
    const value = "v".repeat(1_500_000);
    const kv = await begin(value);
    world.network.pathMbit = (from, to) => (from === 0 && to === 1 ? 0.5 : Number.POSITIVE_INFINITY);
    await kv.put("large", value);
  });
  expect(fetches[0]?.to).toBe(0);
  expect((fetches[1]?.atUs ?? Infinity) - (fetches[0]?.atUs ?? 0)).toBeLessThan(5 * SECOND_US);
});

it.each([
  ["a fast instance", 1, 0],
  ["four times as long without a decision", 0, 100],
])("the allowance for a slow leader change ends after %s", async (_, puts, idleS) => {
  const world = new FaultFreeWorld({});
  const { machines, scheduler } = world;
  let withholds = false;
  const rewrite = (outgoing: Outgoing) => (withholds && outgoing.message.type !== "STATUS" ? [] : [outgoing]);
  world.corrupt(1, () => ({ observe: () => undefined, idle: () => [], rewrite }));
  await world.play(300, async () => {
    const kv = await world.connect("victim", 0);
    await kv.put("first", "1");
    await scheduler.sleep(2 * SECOND_US);
    for (const machine of machines) machine.diskUs = { min: 20 * SECOND_US, max: 20 * SECOND_US };
    machines[0]?.crash({ keep: "all", linger: true });
    await scheduler.sleep(SECOND_US);
    for (const machine of machines) machine.diskUs = HEALTHY_DISK_US;
    await scheduler.sleep(25 * SECOND_US);
    machines[0]?.start();
    if (puts > 0) await kv.put("fast", "1");
    await scheduler.sleep((40 + idleS) * SECOND_US);
    expect(world.highestRegency).toBe(1);
    withholds = true;
    void kv.put("late", "1").catch(() => undefined);
    await scheduler.sleep(5 * SECOND_US);
    expect(machines[2]?.replica?.core.state.wantedRegency).toBe(2);
  });
});
