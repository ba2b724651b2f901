// Tier: simulation
/** No input halts a replica or crashes a client. `npm run fuzz -- 0 SEED` replays a seed. */
import { expect, test } from "vitest";
import { searched } from "../support/soak.ts";
import { fuzzCluster } from "./cluster.ts";
import { fuzzExecutors } from "./executors.ts";
import { MESSAGE_TYPES } from "./faulty-member.ts";

const seeds = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

test("the replicas' command execution neither throws nor diverges on fuzzed boundary-value inputs", () => {
  let executed = 0;
  for (const seed of seeds(searched(30, 3))) {
    try {
      executed += fuzzExecutors(seed);
    } catch (cause) {
      throw new Error(`npm run fuzz -- 0 ${seed}`, { cause });
    }
  }
  expect(executed).toBeGreaterThan(0);
});

test("a simulated cluster survives fuzzed boundary values in every message type, through checkpoints and state transfer", async () => {
  const reached = new Set<string>();
  for (const seed of seeds(searched(3, 2))) {
    const counts = await fuzzCluster(seed).catch((cause: unknown) => {
      throw new Error(`npm run fuzz -- 0 ${seed}`, { cause });
    });
    for (const name of counts.keys()) reached.add(name);
  }
  const inputs = [...MESSAGE_TYPES, "frames to clients", "SDK calls", "audited changes", "audited statements"];
  const wanted = [...inputs.map((name) => `fuzz: ${name}`), "checkpoints", "log: state transfer complete"];
  expect(wanted.filter((name) => !reached.has(name))).toEqual([]);
});
