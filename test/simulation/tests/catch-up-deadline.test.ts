// Tier: simulation
/** A leader cannot keep a follower behind (protocol section 5, "Deadlines"). */
import { expect, test } from "vitest";
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const STARVED = 3;
const BATCHES = new Set<Message["type"]>(["PROPOSE", "BATCH", "HISTORY"]);

test.each([
  ["on an otherwise idle cluster", null],
  ["while empty batches are being ordered", 20],
])(
  "puts succeed %s, although the leader replies to no client and sends one follower only invalid batches",
  async (_, wakeAfterMs) => {
    const world = new FaultFreeWorld({});
    let junk = 0;
    world.corrupt(0, () => ({
      observe: () => undefined,
      rewrite: (outgoing) =>
        junk > 0 && outgoing.to === STARVED && BATCHES.has(outgoing.message.type) ? [] : [outgoing],
      idle() {
        if (junk === 0) return [];
        const batch = new Uint8Array(10_000).fill(junk++);
        return [{ to: STARVED, message: { type: "PROPOSE", view: 0, regency: 0, instance: 1, batch, envelopes: [] } }];
      },
      answer: (answer) => (junk > 0 ? [] : [answer]),
    }));
    const waitsUs = await world.play(120, async () => {
      const kv = await world.connect("writer", 0);
      await kv.put("k", "v");
      junk = 1;
      (world.machines[0] as Machine).wakeAfterMs = wakeAfterMs;
      const waits: number[] = [];
      while (waits.length < 5) {
        const sinceUs = world.nowUs;
        await kv.put("k", "v");
        waits.push(world.nowUs - sinceUs);
      }
      return waits;
    });
    expect(Math.max(...waitsUs)).toBeLessThan(4 * SECOND_US);
  },
);
