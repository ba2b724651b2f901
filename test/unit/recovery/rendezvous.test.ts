import { expect, it } from "vitest";
import type { ImageHeader } from "../../../protocol/ordering/image.ts";
import { Rendezvous } from "../../../server/recovery/rendezvous.ts";
import { viewOfSize } from "./history.ts";

const SECOND_US = 1_000_000;
const offering = (...instances: number[]) =>
  instances.map((instance) => ({ checkpoints: [{ instance } as ImageHeader] }));

function observed(samples: readonly number[]): Rendezvous {
  const rendezvous = new Rendezvous(viewOfSize(4, 1), SECOND_US);
  for (const [second, decided] of samples.entries()) rendezvous.observe({ nowUs: second * SECOND_US, decided });
  return rendezvous;
}

it.each([
  ["is unknown after one sample", [100], 0],
  ["is the last one of an idle cluster", [100, 100], 100],
  ["is ahead of a busy cluster, and does not run away", [100, 110, 130, 200, 200], 140],
  ["falls to the last one when the cluster stops", [100, 110, 120, 120], 120],
])("the instance of a common checkpoint %s", (_, samples, instance) => {
  expect(observed(samples).instance).toBe(instance);
});

it("one member can neither end the wait for a common checkpoint, nor more than double it", () => {
  const rendezvous = observed([100, 100]);
  expect(rendezvous.isOver(2 * SECOND_US, offering(100, 1, 1))).toBe(false);
  expect(rendezvous.isOver(4 * SECOND_US, offering(100, 101, 1))).toBe(false);
  expect(rendezvous.isOver(7 * SECOND_US, offering(1, 101, 1))).toBe(false);
  expect(rendezvous.isOver(8 * SECOND_US, offering(1, 101, 1))).toBe(true);
});

it("the wait for a common checkpoint ends one sample after all members have taken theirs", () => {
  const rendezvous = observed([100, 100]);
  expect([8, 9].map((second) => rendezvous.isOver(second * SECOND_US, offering(100, 101, 102)))).toEqual([false, true]);
});
