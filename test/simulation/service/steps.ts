/** Steps of a test that moves a world from outside, instead of running a program in it (`FaultFreeWorld.play`). */
import { expect } from "vitest";
import type { Kv } from "../../../client/kv/kv.ts";
import type { World } from "../world.ts";
import { SECOND_US } from "./fault-free-world.ts";

export function describeMachines(world: World): string {
  return world.machines.map((machine) => world.standing(machine)).join("; ");
}

/** Fails the test if `done` does not hold within `seconds`. */
export async function runUntil(world: World, seconds: number, done: () => boolean): Promise<void> {
  await world.run({ untilUs: world.nowUs + seconds * SECOND_US, done });
  expect(done(), describeMachines(world)).toBe(true);
}

export function stepsIn(world: World, defaultSeconds: number) {
  const until = (done: () => boolean, seconds = defaultSeconds): Promise<void> => runUntil(world, seconds, done);
  const put = async (kv: Kv<string>, seconds: number): Promise<void> => {
    let written = false;
    void kv.put("k", "1").then(
      () => (written = true),
      () => undefined,
    );
    await until(() => written, seconds);
  };
  return { until, put };
}

/** Blocks both directions between `one` and each of `others`. Returns the function that heals them. */
export function cut(world: World, one: number, ...others: number[]): () => void {
  const paths = others.flatMap((other) => [[one, other] as const, [other, one] as const]);
  return world.network.block(paths, 1_000);
}
