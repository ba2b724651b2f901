/** State transfer of a state at an unsupported level (protocol section 9). */
import { expect, it } from "vitest";
import { cluster } from "./cluster.ts";

it("state transfer skips a peer whose state is at an unsupported protocol level, without reporting it as faulty", () => {
  const first = cluster(1, []).run.until(20).donors;
  expect(first).toHaveLength(1);
  const { run } = cluster(1, [], { beyond: new Set(first) });
  run.until(40);
  expect(run.right).toBe(true);
  expect(run.dropped).toEqual([`${first[0]} LEVEL_UNKNOWN`]);
  expect(run.blamed).toEqual([]);
  expect(run.of("unsupported")).toEqual([]);
});

it("state transfer aborts, reporting no peer as faulty, if f+1 peers' states are at an unsupported protocol level", () => {
  const { run } = cluster(1, [], { beyond: new Set([0, 1, 2]) });
  run.until(40);
  expect(run.of("unsupported")).toHaveLength(1);
  expect(new Set(run.donors).size).toBe(2);
  expect(run.accepted).toBeNull();
  expect(run.blamed).toEqual([]);
});
