// Tier: simulation
/**
 * In crash mode one follower cannot replace a leader, and a failed leader is still replaced (protocol section 5,
 * "Pre-vote").
 */
import { expect, test } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import { sampled } from "../../support/soak.ts";
import type { Machine } from "../machine.ts";
import { FaultFreeWorld, SECOND_US } from "../service/fault-free-world.ts";

const NEVER_US = 1_000 * SECOND_US;
const LINK_TIMEOUT_US = 10 * SECOND_US;
const SIZES = [
  { n: 3, f: 1 },
  { n: 4, f: 1 },
  { n: 5, f: 2 },
] as const;

type Path = readonly [number, number];
const machineOf = (world: FaultFreeWorld, id: number): Machine => world.machines[id] as Machine;
const others = (world: FaultFreeWorld, id: number): number[] =>
  world.machines.flatMap(({ self }) => (self === id ? [] : self));
const into = (world: FaultFreeWorld, id: number): Path[] => others(world, id).map((other) => [other, id]);
const outOf = (world: FaultFreeWorld, id: number): Path[] => others(world, id).map((other) => [id, other]);

function simulate(sizes: { n: number; f: number }, program: (world: FaultFreeWorld, kv: Kv<string>) => Promise<void>) {
  const world = new FaultFreeWorld({ mode: "cft", ...sizes });
  return world.play(120, async () => {
    const kv = await world.connect("writer", 0);
    await kv.put("k", "v");
    await program(world, kv);
  });
}

/** Each put comes from a new client, whose first request reaches every replica. */
async function write(world: FaultFreeWorld, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    const kv = await world.connect("visitor", 1);
    await kv.put("k", "v", { timeoutMs: 1_000 });
    await kv.close();
    await world.scheduler.sleep(SECOND_US);
  }
}

/** Each begins a fault of this follower, and returns the function that ends it. */
const FAULTS: Record<string, (world: FaultFreeWorld, id: number) => () => void> = {
  "receives no messages": (world, id) => world.network.block(into(world, id), LINK_TIMEOUT_US),
  "receives no messages on links that stay open": (world, id) => world.network.block(into(world, id), NEVER_US),
  "is cut off from all members": (world, id) =>
    world.network.block([...into(world, id), ...outOf(world, id)], NEVER_US),
};

test.each(
  sampled(
    4,
    SIZES.flatMap((sizes) => Object.keys(FAULTS).map((fault) => [sizes.n, fault, sizes.f] as const)),
  ),
)("in crash mode, %i replicas keep their leader while a follower %s, and after it reconnects", (n, fault, f) =>
  simulate({ n, f }, async (world) => {
    let suspects = 0;
    world.effectWatchers.push((_, effect) => {
      if (effect.type === "broadcast" && effect.message.type === "SUSPECT") suspects++;
    });
    for (const seconds of [3, 3, 12]) {
      const heal = FAULTS[fault]?.(world, n - 1);
      await write(world, seconds);
      heal?.();
      await write(world, 2);
    }
    expect(suspects).toBeGreaterThan(0);
    expect(world.machines.map(({ replica }) => replica?.core.state.wantedRegency)).toEqual(Array(n).fill(0));
  }),
);

test("crash mode: two followers that lose incoming messages at different times do not cause a leader change", () =>
  simulate({ n: 3, f: 1 }, async (world) => {
    for (const follower of [1, 2, 1, 2]) {
      const heal = world.network.block(into(world, follower), NEVER_US);
      await write(world, 4);
      heal();
      await write(world, 1);
    }
    expect(world.highestRegency).toBe(0);
  }));

const FAILURES: Record<string, (world: FaultFreeWorld) => void> = {
  "is frozen": (world) => machineOf(world, 0).pause(),
  "can receive but not send messages": (world) => void world.network.block(outOf(world, 0), NEVER_US),
  "can send but not receive messages": (world) => void world.network.block(into(world, 0), NEVER_US),
  "has a disk that hangs": (world) => {
    machineOf(world, 0).diskUs = { min: NEVER_US, max: NEVER_US };
  },
};

test.each(
  sampled(
    3,
    SIZES.flatMap((sizes) => Object.keys(FAILURES).map((failure) => [sizes.n, failure, sizes.f] as const)),
  ),
)("in crash mode, %i replicas replace a leader that %s", (n, failure, f) =>
  simulate({ n, f }, async (world, kv) => {
    FAILURES[failure]?.(world);
    for (let puts = 0; puts < 3; puts++) await kv.put("k", "v", { timeoutMs: 5_000 });
    expect(world.highestRegency).toBe(1);
  }),
);

test("crash mode: five replicas, one of them down, replace a leader that is connected to only one follower", () =>
  simulate({ n: 5, f: 2 }, async (world, kv) => {
    machineOf(world, 4).crash({ keep: "all", linger: true });
    const paths = [2, 3].flatMap((id): Path[] => [
      [0, id],
      [id, 0],
    ]);
    world.network.block(paths, LINK_TIMEOUT_US);
    await kv.put("k", "v", { timeoutMs: 5_000 });
    expect(world.highestRegency).toBe(1);
  }));
