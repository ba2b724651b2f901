/**
 * The median latency over distance, in round trips, of both modes and of etcd. Every connection passes through a
 * delaying proxy. The leader stands at the first site, and etcd's clients use only its leader. The systems alternate,
 * and each figure is the median over the rounds.
 *
 *   npm run bench -- distance --etcd FILE                  round trips of 50 ms between all hosts
 *   npm run bench -- distance --sites test/bench/sites.txt
 *   npm run bench -- distance --rtt 200 --modes bft --loads one,random --rounds 1
 *
 * Loads: one, ten, thousand (clients that put), random (200 puts a second at random times), read (one client), large
 * (four clients that put 100 KB). Without --etcd, only Quorate is measured. With a table, a round trip is the median
 * time between its sites. The targets hold for 50 ms between all hosts, without loss.
 */
import { tableText } from "../../../cli/terminal/text.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { Sites } from "../harness/sites.ts";
import { findEtcd } from "./etcd-cluster.ts";
import type { EtcdLoad } from "./etcd-load.ts";
import { compared, type System, selected, startEtcd, startQuorate, withSystems } from "./systems.ts";

const MINUTES_MAX = 30;
const TARGET_ROUND_TRIP_MS = 50;
const VALUE_BYTES = 100;

interface Workload extends Pick<EtcdLoad, "operation" | "clients" | "connections" | "rate" | "fromNode"> {
  readonly name: string;
  readonly text: string;
  readonly valueBytes?: number;
  /** The most round trips. */
  readonly targets?: Partial<Record<Mode, number>>;
}

/** etcd's tool has no random arrivals, and stops only after 200 operations. */
const FEW = { operation: "put", fromNode: true } as const;
const WORKLOADS: readonly Workload[] = [
  { ...FEW, name: "one", text: "puts, 1 client", clients: 1, connections: 1, targets: { bft: 2.8 } },
  { ...FEW, name: "ten", text: "puts, 10 clients", clients: 10, connections: 10, targets: { bft: 3.4, cft: 2.7 } },
  {
    name: "thousand",
    text: "puts, 1,000 clients on 50 connections",
    operation: "put",
    clients: 1_000,
    connections: 50,
    targets: { bft: 4.2 },
  },
  { ...FEW, name: "random", text: "200 puts a second at random times", clients: 400, connections: 10, rate: 200 },
  { ...FEW, name: "read", text: "reads, 1 client", operation: "get", clients: 1, connections: 1 },
  { ...FEW, name: "large", text: "puts of 100 KB, 4 clients", clients: 4, connections: 4, valueBytes: 100_000 },
];
const MODES: readonly Mode[] = ["cft", "bft"];

async function main(): Promise<void> {
  const options = numbersFrom({ seconds: 3, warmup: 2, rounds: 3 }, ["etcd", "benchmark", "loads", "modes"]);
  const workloads = selected(WORKLOADS, ({ name }) => name, options.loads);
  const modes = selected(MODES, (mode) => mode, options.modes);
  const sites = Sites.chosen() ?? Sites.even(TARGET_ROUND_TRIP_MS);
  if (sites.usualMs === 0) throw new Error("a round trip must take more than 0 ms; without distance, run peers");
  const judged =
    sites.between(0, 0) === TARGET_ROUND_TRIP_MS &&
    sites.usualMs === TARGET_ROUND_TRIP_MS &&
    sites.links.lossRate === 0;
  const etcd = options.etcd === undefined ? [] : [startEtcd(findEtcd(options), sites)];
  const findings = new Findings();
  const rows: string[][] = [];
  const measure = async (systems: readonly System[]): Promise<void> => {
    for (const workload of workloads) {
      const load = { ...options, valueBytes: VALUE_BYTES, ...workload };
      for (const [at, one] of (await compared(systems, load, options.rounds)).entries()) {
        const trips = (ms: number): string => (ms / sites.usualMs).toFixed(2);
        const row = [workload.text, one.system, trips(one.p50Ms), trips(one.p99Ms), one.opsPerSecond.toFixed(0)];
        rows.push(row);
        process.stderr.write(`${row.join("  ")}\n`);
        const mode = modes[at - etcd.length];
        const most = judged && mode ? workload.targets?.[mode] : undefined;
        const what = `${workload.text}: ${one.system}`;
        if (most) findings.require(what, `at most ${most}`, trips(one.p50Ms), one.p50Ms <= most * sites.usualMs);
        else findings.note(what, trips(one.p50Ms));
        if (one.errors > 0) findings.require(`${what}: errors`, "none", String(one.errors), false);
      }
    }
  };
  await withSystems([...etcd, ...modes.map((mode) => startQuorate(mode, sites))], measure);
  const head = ["WORKLOAD", "SYSTEM", "P50", "P99", "OPS/S"];
  if (!options.json) process.stdout.write(`\nIn round trips of ${sites.usualMs} ms:\n${tableText(head, rows)}`);
  conclude(findings, options.json);
}

await evaluate("distance", MINUTES_MAX, main);
