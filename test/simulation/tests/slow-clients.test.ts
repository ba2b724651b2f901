// Tier: simulation
/** A payload crosses a client's connection once, however slow the links are (protocol section 3, "Slow links"). */
import { expect, it } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import { altered } from "../altered-transport.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";
import { limitedWrites } from "../service/limited-writes.ts";

const VALUE = "v".repeat(300_000);

/** `up` and `down` are in multiples of `VALUE`. */
async function cost(
  world: FaultFreeWorld,
  work: () => Promise<unknown>,
): Promise<Record<"up" | "down" | "seconds", number>> {
  const { bytes } = world.gateways;
  const { up, down, sinceUs } = { ...bytes, sinceUs: world.nowUs };
  await work();
  const seconds = (world.nowUs - sinceUs) / SECOND_US;
  await world.scheduler.sleep(3 * SECOND_US);
  return { up: (bytes.up - up) / VALUE.length, down: (bytes.down - down) / VALUE.length, seconds };
}

function inWorld(program: (world: FaultFreeWorld, kv: Kv<string>) => Promise<void>, rotation = 0): Promise<void> {
  const world = new FaultFreeWorld({ rotation });
  return world.play(120, async () => program(world, await world.connect("slow", 0)));
}

it.each([
  ["once with a fixed leader", { rotation: 0, copies: 1 }],
  ["once per replica with rotating leaders", { rotation: 8, copies: 4 }],
])("a client on a slow link uploads each put, including its first, %s", (_, { rotation, copies }) =>
  inWorld(async (world, kv) => {
    world.network.bandwidth.limit(world.endpointOf(0), 2);
    for (const key of ["a", "b"]) expect((await cost(world, () => kv.put(key, VALUE))).up).toBeCloseTo(copies, 1);
  }, rotation),
);

it("a client on a slow link downloads each value once, by get and by watch", () =>
  inWorld(async (world, kv) => {
    const keys = ["a", "b", "c", "d", "e"];
    for (const key of keys) await kv.put(key, VALUE);
    world.network.bandwidth.limit(world.endpointOf(0), 4);
    const gets = await cost(world, async () => {
      for (const key of keys) await kv.get(key);
    });
    const watch = await cost(world, async () => {
      for await (const { key } of kv.watch({ prefix: "", fromRevision: 1n })) if (key === "e") break;
    });
    expect(gets.down).toBeCloseTo(keys.length, 1);
    expect(watch.down).toBeCloseTo(keys.length, 1);
  }));

it("a replica that trickles its results delays a reader only briefly", () =>
  inWorld(async (world, kv) => {
    await kv.put("a", VALUE);
    world.network.bandwidth.limit(3, 0.05, 100);
    const { seconds } = await cost(world, async () => {
      for (let count = 0; count < 12; count++) await kv.get("a");
    });
    expect(seconds).toBeLessThan(4);
  }));

it("a client sends a large put to the followers within 0.7 s if the leader ignores it", () =>
  inWorld(async (world) => {
    const reachedUs: number[] = [];
    const transport = altered(world.transport(1), (frame, { id }) => {
      if (frame.length < VALUE.length) return [frame];
      reachedUs[id] ??= world.nowUs;
      return id === 0 ? [] : [frame];
    });
    const kv = await world.connect("censored", 1, transport);
    await kv.put("a", VALUE);
    const [leaderUs = 0, ...followersUs] = reachedUs;
    expect(followersUs).toHaveLength(3);
    expect(Math.max(...followersUs) - leaderUs).toBeLessThan(0.7 * SECOND_US);
  }));

it("a client resends a request that all replicas dropped silently", () =>
  inWorld(async (world) => {
    let dropped = 0;
    const transport = altered(world.transport(1), (frame) => (frame.length > 5_000 && dropped++ < 4 ? [] : [frame]));
    const kv = await world.connect("shed", 1, transport);
    await kv.put("a", VALUE.slice(0, 5_000));
    expect(dropped).toBe(8);
  }));

it("with slow disks, a client uploads each put at most once per replica", async () => {
  const outcome = await limitedWrites({ mbit: 1_000, valueBytes: 100_000, syncMs: 700, seconds: 4 });
  expect(outcome.errors).toEqual({});
  expect(outcome.uploads).toBeLessThan(4.2);
});

it("a client uploads large puts only to the leader, even if the leader's link is slow", async () => {
  const outcome = await limitedWrites({ mbit: 8, valueBytes: 500_000, seconds: 6 });
  expect(outcome.uploads).toBeLessThan(1.1);
});
