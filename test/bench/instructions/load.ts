/**
 * The client process of a count: runs every workload with a built SDK, and prints each role's CPU time per operation.
 */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Kv } from "../../../client/index.ts";
import { steerRing } from "./ring.ts";
import { type Figures, ROLES, type Role, WORKLOADS, type Workload } from "./workloads.ts";

export interface LoadOptions {
  readonly sdk: string;
  readonly cluster: string;
  /** Null if the processes run freely. */
  readonly ring: string | null;
  /** Multiplies the number of operations. */
  readonly times: number;
  readonly pids: Readonly<Record<Exclude<Role, "client">, number>>;
}

const FORMING_MS = 4_000;
/** Long enough for the replicas to write their state, so that a count has the writes of exactly its operations. */
const SETTLING_MS = 450;
const SETTLING_STEP_US = 10_000;
/** Linux counts CPU time for /proc in hundredths of a second. */
const TICK_US = 10_000;
const KEYS = Array.from({ length: 10_000 }, (_, at) => `bench/${String(at).padStart(8, "0")}`);
/** Coprime to the number of keys. */
const KEY_STRIDE = 7_919;
const VALUE = new Uint8Array(100).fill(97);

const { sdk, cluster, ring, times, pids } = JSON.parse(process.argv[2] as string) as LoadOptions;
const { bytes, connect } = (await import(sdk)) as typeof import("../../../client/index.ts");
const sessions: Kv<Uint8Array>[] = [];
let keyAt = 0;

async function run({ operation, clients, connections, stepUs }: Workload, count: number, counting: boolean) {
  const loop = async (kv: Kv<Uint8Array>): Promise<void> => {
    for (let done = 0; done < count * times; done++) {
      keyAt = (keyAt + KEY_STRIDE) % KEYS.length;
      const key = KEYS[keyAt] as string;
      await (operation === "put" ? kv.put(key, VALUE) : kv.get(key));
    }
  };
  if (ring) steerRing(ring, { stepUs, counting });
  await sleep(1);
  await Promise.all(Array.from({ length: clients }, (_, at) => loop(sessions[at % connections] as Kv<Uint8Array>)));
  if (ring) steerRing(ring, { stepUs: SETTLING_STEP_US, counting });
  await sleep(SETTLING_MS);
}

function readUserUs(role: Role): number {
  const stat = readFileSync(`/proc/${role === "client" ? "self" : pids[role]}/stat`, "latin1");
  return Number(stat.slice(stat.lastIndexOf(")") + 2).split(" ")[11]) * TICK_US;
}

await sleep(FORMING_MS);
const userUs: Figures = {};
for (const workload of WORKLOADS) {
  await Promise.all(sessions.splice(workload.connections).map((kv) => kv.close()));
  const missing = { length: workload.connections - sessions.length };
  sessions.push(...(await Promise.all(Array.from(missing, () => connect({ cluster, codec: bytes })))));
  await run(workload, workload.warmup, false);
  const before = ROLES.map(readUserUs);
  await run(workload, workload.counted, true);
  if (ring) steerRing(ring, { stepUs: SETTLING_STEP_US, counting: false });
  await sleep(1);
  const operations = workload.clients * workload.counted * times;
  const spent = ROLES.map((role, at) => [role, (readUserUs(role) - (before[at] as number)) / operations]);
  userUs[workload.name] = Object.fromEntries(spent);
}
console.log(JSON.stringify(userUs));
process.exit(0);
