// Tier: simulation
/** Space reports in whole clusters (protocol section 8, "Space"). */
import { expect, test } from "vitest";
import { decodeClientFrame } from "../../../protocol/gateway/client-frames.ts";
import { altered } from "../altered-transport.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

async function setLow(world: FaultFreeWorld, low: readonly number[]) {
  for (const [id, { replica }] of world.machines.entries()) if (replica) replica.space.diskLow = low.includes(id);
  await world.scheduler.sleep(SECOND_US);
}

test.each([
  ["in BFT mode", {}],
  ["in crash mode", { mode: "cft", n: 3 }],
  ["with rotating leaders", { rotation: 4 }],
] as const)(
  "%s, puts succeed with f members low on disk, and are rejected with f+1 until one has space again",
  async (_, options) => {
    const world = new FaultFreeWorld(options);
    await world.play(30, async () => {
      const kv = await world.connect("writer", 0);
      await setLow(world, [0]);
      expect(world.machines[0]?.replica?.space.refusesSome).toBe(false);
      await kv.put("old", "v");
      await setLow(world, [1, 2]);
      await expect(kv.put("new", "v")).rejects.toMatchObject({
        detail: { reason: "STORAGE_FULL", outcome: "not-executed" },
      });
      await kv.delete("old");
      expect(await kv.count({ prefix: "" })).toBe(0);
      await setLow(world, [2]);
      await kv.put("new", "v");
      await kv.close();
    });
    expect(world.highestRegency).toBe(0);
  },
);

test.each([
  ["the leader", 0],
  ["a follower", 3],
])(
  "with f+1 members low on disk, a put is not stored even if %s wrongly accepts it from the client",
  async (_, liar) => {
    const world = new FaultFreeWorld({});
    await world.play(30, async () => {
      const withheld = (frame: Uint8Array, to: number) =>
        to !== liar && (decodeClientFrame(frame) as { type?: string }).type === "REQUEST";
      const transport = altered(world.transport(0), (frame, { id }) => (withheld(frame, id) ? [] : [frame]));
      const [writer, reader] = await Promise.all([world.connect("writer", 0, transport), world.connect("reader", 1)]);
      await setLow(world, [1, 2]);
      Object.assign(world.machines[liar]?.executor?.screening as object, { refusal: () => null });
      await expect(writer.put("new", "v", { timeoutMs: 5_000 })).rejects.toThrow();
      expect(await reader.count({ prefix: "" })).toBe(0);
    });
    expect(world.highestRegency).toBe(0);
  },
);

test("a leader that ignores low-disk reports is replaced", async () => {
  const world = new FaultFreeWorld({});
  await world.play(30, async () => {
    const kv = await world.connect("writer", 0);
    Object.assign(world.machines[0]?.executor?.screening as object, { proven: () => false, settled: () => true });
    await setLow(world, [1, 2]);
    await world.scheduler.sleep(5 * SECOND_US);
    expect(world.highestRegency).toBe(1);
    await expect(kv.put("new", "v")).rejects.toMatchObject({ detail: { reason: "STORAGE_FULL" } });
  });
});
