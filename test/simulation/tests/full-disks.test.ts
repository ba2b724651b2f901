// Tier: simulation
/** More than f full disks (protocol section 8): nothing is written, and everything can be read. */
import { expect, test } from "vitest";
import { decodeCommand } from "../../unit/service/fixtures.ts";
import type { Acknowledged } from "../checkers/events.ts";
import { drawOddPlan } from "../plan.ts";
import { World } from "../world.ts";

const SECOND_US = 1_000_000;
const WORKLOAD = { commands: 100_000, callers: 2, keys: 10, thinkUs: 20_000, burstMax: 1, readShare: 0.5 };

/** The command types of the calls that started and were acknowledged in this interval. */
function typesOf(seen: readonly Acknowledged[], fromUs: number, toUs: number): Set<string> {
  const calls = seen.filter(({ callUs = 0, returnUs = 0 }) => callUs >= fromUs && returnUs < toUs);
  return new Set(calls.map(({ command }) => decodeCommand(command).type));
}

test.each([
  ["half of the disks", [2, 3]],
  ["all disks", [0, 1, 2, 3]],
])("with %s full, reads succeed and writes stall until space is freed", async (_, full) => {
  const seen: Acknowledged[] = [];
  const { consensus } = drawOddPlan(9);
  const workload = { ...WORKLOAD, orderedReadShare: 0, timeoutMs: 500 };
  const observers = () => [{ acknowledged: (event: Acknowledged) => void seen.push(event) }];
  const sizes = { seed: 9, n: 4, f: 1, clients: 2, workload, consensus, twins: [] };
  const world = new World({ ...sizes, checkpointPeriod: 100_000, signedRequests: false, observers });
  const putSince = (fromUs: number) => () => typesOf(seen, fromUs, Number.POSITIVE_INFINITY).has("put");
  world.start();
  await world.run({ untilUs: 5 * SECOND_US, done: putSince(0) });
  for (const replica of full) world.machines[replica]?.disk.fill();
  const fullUs = world.scheduler.nowUs;
  await world.run({ untilUs: fullUs + 5 * SECOND_US });
  const types = typesOf(seen, fullUs, fullUs + 5 * SECOND_US);
  expect(types.has("get") || types.has("range")).toBe(true);
  expect([...types].filter((type) => type !== "get" && type !== "range")).toEqual([]);
  // A replica notices its full disk when it has to write.
  const alarms = full.flatMap((replica) => world.machines[replica]?.host?.alarms ?? []);
  expect(new Set(alarms.map(({ code }) => code))).toEqual(new Set(["DISK_FULL"]));
  for (const replica of full) world.machines[replica]?.disk.repair();
  const repairedUs = world.scheduler.nowUs;
  await world.run({ untilUs: repairedUs + 20 * SECOND_US, done: putSince(repairedUs) });
  expect(putSince(repairedUs)()).toBe(true);
});
