/**
 * The CPU time of a list of 200,000 keys with 300 MB, on `kv etcd` and on etcd itself: in one request, and in pages as
 * Kubernetes asks for them, each with a count and the revision of the first. It is the time of all of a system's
 * processes (`kv etcd` and four replicas; three members) without the client's, until half a second after the list.
 * The keys are written in another order than they are read, and listed once before the first round.
 *
 *   npm run bench -- etcd-range --etcd FILE [--keys 200000] [--valueBytes 1500] [--rounds 3]
 */
import { setTimeout as sleep } from "node:timers/promises";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { compareInterleaved, type Figure, type Rounds, ratioOf } from "../harness/interleaved.ts";
import { cpuOf, type System, startApiServer, startEtcd } from "./api-systems.ts";
import { findEtcd } from "./etcd-cluster.ts";
import { type Data, listKeys, writeKeys } from "./large-range.ts";

const MINUTES_MAX = 15;
const RATIO_MAX = 3;
/**
 * Large pages are compared with Quorate's own list in one request instead. They are etcd's cheapest form by far: one
 * member copies each value once, whereas two replicas read and encrypt it, and the API server decrypts and checks it.
 */
const LARGE_PAGE = 10_000;
const PAGING_RATIO_MAX = 1.5;
/** Garbage is still collected after the answer. */
const AFTER_MS = 500;
/** LevelDB compacts for a while after the writes. A system has settled when it needs less than this in `AFTER_MS`. */
const SETTLED_CPU_MS = 100;
const FORMS = [
  { limit: 0, text: "one request" },
  { limit: LARGE_PAGE, text: "pages of 10,000" },
  { limit: 500, text: "pages of 500" },
] as const;

interface Listing {
  readonly cpuMs: number;
  readonly wallMs: number;
}

const CPU: Figure<Listing> = { name: "CPU ms", digits: 0, of: ({ cpuMs }) => cpuMs };
const WALL: Figure<Listing> = { name: "ms", digits: 0, of: ({ wallMs }) => wallMs };

async function main(): Promise<void> {
  const options = numbersFrom({ keys: 200_000, valueBytes: 1_500, rounds: 3 }, ["etcd"]);
  const findings = new Findings();
  const atMost = (what: string, ratio: number, most: number): void =>
    findings.require(what, `at most ${most}`, ratio.toFixed(2), ratio <= most);
  const systems: System[] = [];
  try {
    systems.push(await startEtcd(findEtcd(options)));
    systems.push(await startApiServer());
    for (const system of systems) {
      await writeKeys(system.urls[0] as string, options);
      await listed(system, options, 0);
      while ((await measured(system, async () => {})).cpuMs >= SETTLED_CPU_MS);
    }
    let whole: Rounds<Listing> | undefined;
    for (const { limit, text } of FORMS) {
      process.stdout.write(`\n${text}\n`);
      const cases = systems.map((system) => ({ name: system.name, measure: () => listed(system, options, limit) }));
      const [etcd, ours] = await compareInterleaved(cases, [CPU, WALL], options.rounds);
      const ratio = ratioOf(CPU, ours as Rounds<Listing>, etcd as Rounds<Listing>);
      whole ??= ours;
      if (limit === LARGE_PAGE) {
        findings.note(`${text}: CPU time / etcd's`, ratio.toFixed(2));
        const paging = ratioOf(CPU, ours as Rounds<Listing>, whole as Rounds<Listing>);
        atMost(`${text}: CPU time / one request's`, paging, PAGING_RATIO_MAX);
      } else atMost(`${text}: CPU time / etcd's`, ratio, RATIO_MAX);
    }
  } finally {
    await Promise.all(systems.map((system) => system.close()));
  }
  conclude(findings, options.json);
}

function listed(system: System, data: Data, limit: number): Promise<Listing> {
  return measured(system, () => listKeys(system.urls[0] as string, data, limit));
}

async function measured({ pids }: System, work: () => Promise<void>): Promise<Listing> {
  const cpuMs = (): number => pids.reduce((sum, pid) => sum + cpuOf(pid), 0) / 1_000;
  const before = { cpuMs: cpuMs(), wallMs: performance.now() };
  await work();
  const wallMs = performance.now() - before.wallMs;
  await sleep(AFTER_MS);
  return { cpuMs: cpuMs() - before.cpuMs, wallMs };
}

await evaluate("etcd-range", MINUTES_MAX, main);
