import { expect, it } from "vitest";
import { compareCounts } from "../../bench/instructions/comparison.ts";

const figures = (follower: number) => ({ puts: { client: 1_000, leader: 1_000, follower } });

it.each([
  ["passes a rise below 2%", 1_019, figures(1_000), true],
  ["fails a rise of 2% in one role", 1_020, figures(1_000), false],
  ["fails a workload without a record", 1_000, {}, false],
])("the count of instructions %s", (_, follower, baseline, passes) => {
  expect(compareCounts({ counts: figures(follower), baseline, cpuUs: {} }).passed).toBe(passes);
});
