// Tier: simulation
/**
 * A stall that ends for all members but one must not leave long deadlines behind (protocol section 5, "Slow links and
 * disks").
 */
import { describe, expect, it } from "vitest";
import { variants } from "../../support/soak.ts";
import type { Machine } from "../machine.ts";
import { connectPlainly } from "../service/crowd.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const FOR_EVER_US = 2_000 * SECOND_US;

const stallDisk = (laterSyncUs: number) => (world: FaultFreeWorld, machine: Machine, endUs: number) => {
  const leftUs = (): number => Math.max(0, endUs - world.nowUs) + laterSyncUs;
  Object.defineProperty(machine, "diskUs", { get: () => ({ min: leftUs() + 500, max: leftUs() + 2_000 }) });
};

/** Each stalls one machine until `endUs`. */
const STALLS: Record<string, (world: FaultFreeWorld, machine: Machine, endUs: number) => void> = {
  disks: stallDisk(0),
  "disks that then need 300 ms for a sync": stallDisk(300_000),
  links({ machines, network, scheduler, nowUs }, { number }, endUs) {
    const others = machines.map((other) => other.number).filter((other) => other !== number);
    const paths = others.flatMap((other) => [[number, other] as const, [other, number] as const]);
    scheduler.after(endUs - nowUs, network.block(paths, 10 * SECOND_US));
  },
  processes({ scheduler, nowUs }, machine, endUs) {
    machine.pause();
    scheduler.after(endUs - nowUs, () => machine.resume());
  },
};

const CASES = [
  ["bft", [0, 1, 2, 3], 0],
  ["bft", [1, 2], 1],
  ["bft", [0, 1], 1],
  ["cft", [0, 1, 2], 0],
  ["cft", [0, 1], 0],
  ["cft", [0, 1], 1],
] as const;

describe.each(Object.entries(STALLS))("writes resume within 20 s after a stall of %s", (_, stall) => {
  it.each(CASES)("in mode %s, that hits %j and goes on for member %i", async (mode, stalled, hung) => {
    for (const stallS of variants([45], [15, 30, 60])) {
      const world = new FaultFreeWorld({ mode, n: mode === "bft" ? 4 : 3 });
      await world.play(500, async () => {
        const kv = await world.connect("writer", 0, undefined, { timeoutMs: 400_000 });
        await kv.put("k", "v");
        await world.scheduler.sleep(2 * SECOND_US);
        const endUs = world.nowUs + stallS * SECOND_US;
        for (const id of stalled) stall(world, world.machines[id] as Machine, id === hung ? FOR_EVER_US : endUs);
        // The batch that was waiting may finish at once, so the third put counts.
        for (let left = 3; left > 0; left--) await kv.put("k", "v");
        expect(world.nowUs).toBeGreaterThan(endUs);
        expect((world.nowUs - endUs) / SECOND_US, `after ${stallS} s`).toBeLessThanOrEqual(20);
      });
    }
  });
});

it.each([[[4, 4]], [[8, 8]], [[20, 20, 3, 3]]])(
  "disks that always need %j s for a sync cost only a few leader changes",
  async (syncsS) => {
    const world = new FaultFreeWorld({});
    await world.play(1_000, async () => {
      const kv = await world.connect("writer", 0, undefined, { timeoutMs: 400_000 });
      for (const [id, syncS] of syncsS.entries())
        (world.machines[id] as Machine).diskUs = { min: syncS * SECOND_US, max: syncS * SECOND_US };
      for (let left = 15; left > 0; left--) await kv.put("k", "v");
    });
    expect(world.highestRegency).toBeLessThanOrEqual(3);
  },
);

it("slow disks keep their leader although a probe is eight times as fast as a write", async () => {
  const world = new FaultFreeWorld({});
  await world.play(1_000, async () => {
    const kv = await world.connect("writer", 0, undefined, { timeoutMs: 400_000 });
    await kv.put("k", "v");
    for (const machine of world.machines) {
      const us = (machine.self < 2 ? 20 : 8) * SECOND_US;
      machine.diskUs = { min: us, max: us };
      machine.probeUs = SECOND_US;
    }
    for (let left = 4; left > 0; left--) await kv.put("k", "v");
  });
  expect(world.highestRegency).toBe(0);
});

it.each(["cft", "bft"] as const)(
  "in mode %s, a follower sends or drops its backlog within 15 s after a partition",
  async (mode) => {
    const n = mode === "bft" ? 4 : 3;
    const world = new FaultFreeWorld({ mode, n });
    const { machines, network, scheduler } = world;
    const pending = (): number => machines[2]?.replica?.core.queue.pending ?? 0;
    await world.play(200, async () => {
      const programs = await Promise.all(
        Array.from({ length: 20 }, (_, at) => connectPlainly(world, `local ${at}`, world.transport(1))),
      );
      await Promise.all(programs.map((kv) => kv.put("first", "1")));
      await scheduler.sleep(SECOND_US);
      const others = [0, 1, 3].slice(0, n - 1);
      const paths = [2, world.endpointOf(1)].flatMap((a) => others.flatMap((b) => [[a, b] as const, [b, a] as const]));
      const heal = network.block(paths, 10 * SECOND_US);
      for (const kv of programs) {
        for (let left = 20; left > 0; left--)
          scheduler.after(scheduler.between(0, 2 * SECOND_US), () => kv.put("k", "o".repeat(3_500)).catch(() => null));
      }
      await scheduler.sleep(3 * SECOND_US);
      expect(pending()).toBeGreaterThan(100);
      await scheduler.sleep(27 * SECOND_US);
      heal();
      await scheduler.sleep(15 * SECOND_US);
      expect(pending()).toBe(0);
    });
  },
);
