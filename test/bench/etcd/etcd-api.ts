/**
 * Compares programs for etcd on `kv etcd` and on etcd itself: the same load from the same Node.js program over gRPC.
 * Guarantees: both clusters run all the time, and only one of them has load; the order changes from round to round;
 * each figure is the median over the rounds.
 *
 *   npm run bench -- etcd-api --etcd FILE
 *   npm run bench -- etcd-api --etcd FILE --only '200 clients, puts$'
 *
 * The table is Markdown, for docs/performance.md.
 */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { median } from "../../../cli/bench/report.ts";
import { programCommand } from "../../../cli/local/replica-process.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { cpuOf, type System, startApiServer, startEtcd } from "./api-systems.ts";
import { findEtcd } from "./etcd-cluster.ts";
import { type EtcdLoad, loadFromNode } from "./etcd-load.ts";

const MINUTES_MAX = 10;
const WATCHES = 10;
const KEYS = Array.from({ length: 10_000 }, (_, at) => `bench/${String(at).padStart(8, "0")}`);
const WORKLOADS = [
  { operation: "put", clients: 200, connections: 10, watches: 0, text: "200 clients, puts" },
  { operation: "get", clients: 200, connections: 10, watches: 0, text: "200 clients, linearizable reads" },
  { operation: "txn", clients: 200, connections: 10, watches: 0, text: "200 clients, transactions" },
  {
    operation: "put",
    clients: 200,
    connections: 10,
    watches: WATCHES,
    text: `200 clients, puts, ${WATCHES} watches of all keys`,
  },
  { operation: "put", clients: 1, connections: 1, watches: 0, text: "1 client, puts" },
  { operation: "get", clients: 1, connections: 1, watches: 0, text: "1 client, linearizable reads" },
] as const;

interface Figures {
  readonly opsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly cpuMicrosPerOp: number;
  /** Events that all watches together have got. */
  readonly eventsPerSecond: number;
}

async function main(): Promise<void> {
  const options = numbersFrom({ seconds: 1.5, warmup: 0.5, rounds: 2 }, ["etcd", "only"]);
  const programs = findEtcd(options);
  const systems: System[] = [];
  try {
    systems.push(await startEtcd(programs));
    systems.push(await startApiServer());
    const rows: string[][] = [];
    for (const { text, watches, ...workload } of WORKLOADS) {
      if (!new RegExp(options.only ?? "").test(text)) continue;
      const load = { ...options, ...workload, valueBytes: 100 };
      const measured = new Map<System, Figures[]>(systems.map((system) => [system, []]));
      for (let round = 0; round < options.rounds; round++) {
        for (const system of round % 2 === 0 ? systems : [...systems].reverse()) {
          measured.get(system)?.push(await figuresOf(system, load, watches));
        }
      }
      for (const [{ name }, all] of measured) {
        const of = (figure: keyof Figures): number => median(all.map((one) => one[figure]));
        const times = `${of("p50Ms").toFixed(1)} / ${of("p99Ms").toFixed(1)}`;
        const events = watches === 0 ? "" : whole(of("eventsPerSecond"));
        rows.push([text, name, whole(of("opsPerSecond")), times, whole(of("cpuMicrosPerOp")), events]);
        process.stderr.write(`${rows.at(-1)?.join("  ")}\n`);
      }
    }
    const head = ["workload", "system", "ops/s", "p50 / p99 ms", "CPU us/op", "events/s"];
    const line = (row: readonly string[]): string => `| ${row.join(" | ")} |`;
    process.stdout.write(`\n${[line(head), line(head.map(() => "---")), ...rows.map(line)].join("\n")}\n`);
  } finally {
    await Promise.all(systems.map((system) => system.close()));
  }
}

/** Measures one round. The CPU time is that of all processes, with those that make the load. */
async function figuresOf({ urls, pids }: System, load: EtcdLoad, watches: number): Promise<Figures> {
  const watching = watches === 0 ? null : await startWatches(urls, watches);
  try {
    const all = [...pids, ...(watching ? [watching.pid] : [])];
    const cpuUs = (): number => {
      const { user, system } = process.cpuUsage();
      return all.reduce((sum, pid) => sum + cpuOf(pid), user + system);
    };
    const begunAt = performance.now();
    const figures = await loadFromNode(load, { urls, keys: KEYS, cpuUs });
    const events = (await watching?.events()) ?? 0;
    return { ...figures, eventsPerSecond: (events * 1_000) / (performance.now() - begunAt) };
  } finally {
    watching?.close();
  }
}

/** Starts the process with the watches (etcd-watches.ts). */
async function startWatches(urls: readonly string[], count: number) {
  const [file, ...args] = programCommand(new URL("./etcd-watches.ts", import.meta.url));
  const child = spawn(file, [...args, String(count), ...urls], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async (): Promise<number> => Number((await lines.next()).value);
  await next();
  return {
    pid: child.pid ?? 0,
    async events(): Promise<number> {
      child.stdin.write("\n");
      return await next();
    },
    close: () => child.stdin.end(),
  };
}

function whole(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

await evaluate("etcd-api", MINUTES_MAX, main);
