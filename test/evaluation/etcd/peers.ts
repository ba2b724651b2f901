/**
 * Compares both modes of Quorate with etcd: three clusters on this machine, two of which stand still while the third has the load.
 * Guarantees: the order of the systems changes from round to round; each figure is the median over the rounds; every kind of client and
 * size of value has clusters of its own, which are new.
 *
 *   npm run bench -- peers --etcd FILE
 *   npm run bench -- peers --etcd FILE --clients 1,100 --value-bytes 100 --operations put
 *
 * The three lists select workloads. The table is Markdown, for docs/performance.md.
 */
import { existsSync } from "node:fs";
import { median } from "../../../cli/bench/report.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { LocalCluster } from "../harness/local-cluster.ts";
import { programsIn } from "../harness/programs.ts";
import { memoryOf } from "../harness/recovery-watch.ts";
import { measuredBy } from "../load/bench-once.ts";
import { EtcdCluster, type EtcdPrograms, findEtcd, HOW_TO_BUILD } from "./etcd-cluster.ts";
import type { EtcdLoad as Load } from "./etcd-load.ts";

const MINUTES_MAX = 60;
const REQUEST_TIMEOUT_MS = 2_000;
const REPLICAS: Readonly<Record<Mode, number>> = { cft: 3, bft: 4 };
const CLIENTS = [
  { clients: 1_000, connections: 50, text: "1,000 clients, 50 connections" },
  { clients: 100, connections: 100, text: "100 clients, own connections" },
  { clients: 1, connections: 1, text: "1 client" },
] as const;
const VALUES = [
  { valueBytes: 100, text: "100 bytes" },
  { valueBytes: 64 * 1_024, text: "64 KiB" },
] as const;
/** With more bytes under way an operation takes seconds, so the measured time must be longer. */
const QUICK_BYTES_MAX = 16 * 1_024 * 1_024;
const SLOW_FACTOR = 3;
const OPERATIONS = [
  { operation: "put", text: "puts" },
  { operation: "get", text: "linearizable reads" },
] as const;

interface Figures {
  readonly opsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** Of all processes; NaN where it is unknown. */
  readonly cpuMicrosPerOp: number;
  /** Memory of the largest replica after the load; NaN where it is unknown. */
  readonly replicaBytes: number;
  readonly errors: number;
}

interface System {
  readonly name: string;
  measured(load: Load): Promise<Figures>;
  close(): Promise<void>;
}

interface Row extends Figures {
  readonly workload: string;
  readonly system: string;
}

async function main(): Promise<void> {
  const options = numbersFrom({ seconds: 1.5, warmup: 1, rounds: 2 }, [
    "etcd",
    "benchmark",
    "clients",
    "value-bytes",
    "operations",
  ]);
  const wanted = {
    values: selected(VALUES, (one) => one.valueBytes, options["value-bytes"]),
    clients: selected(CLIENTS, (one) => one.clients, options.clients),
    operations: selected(OPERATIONS, (one) => one.operation, options.operations),
  };
  const programs = findEtcd(options);
  if (programs.benchmark === null) {
    const unfair = "This needs more CPU time, which etcd then lacks.";
    process.stderr.write(
      `etcd's benchmark tool is missing, so its load comes from Node.js. ${unfair} ${HOW_TO_BUILD}\n\n`,
    );
  }
  if (!existsSync(programsIn("dist").server)) throw new Error("the compiled programs are missing; run: npm run build");
  const rows: Row[] = [];
  for (const values of wanted.values) {
    for (const clients of wanted.clients) {
      const systems = await startAll(programs);
      try {
        for (const operations of wanted.operations) {
          const workload = `${clients.text}, ${operations.text}, ${values.text}`;
          process.stderr.write(`${workload}\n`);
          const slow = clients.clients * values.valueBytes > QUICK_BYTES_MAX;
          const seconds = options.seconds * (slow ? SLOW_FACTOR : 1);
          const load = { ...options, ...clients, ...values, ...operations, seconds };
          for (const row of await compared(systems, load, options.rounds)) {
            rows.push({ ...row, workload });
            process.stderr.write(`  ${cellsOf(row).join("  ")}\n`);
          }
        }
      } finally {
        await Promise.all(systems.map((system) => system.close()));
      }
    }
  }
  process.stdout.write(options.json ? `${JSON.stringify(rows, null, 2)}\n` : `\n${markdownTable(rows)}`);
  const errors = rows.filter((row) => row.errors > 0);
  for (const row of errors) process.stderr.write(`${row.errors} errors: ${row.system}, ${row.workload}\n`);
  if (errors.length > 0) process.exitCode = 1;
}

/** Returns the choices that a list with commas names, or all of them if there is no list. @throws Error when a name is unknown */
function selected<T>(choices: readonly T[], nameOf: (one: T) => string | number, list?: string): readonly T[] {
  if (list === undefined) return choices;
  return list.split(",").map((name) => {
    const found = choices.find((one) => String(nameOf(one)) === name);
    if (found === undefined)
      throw new Error(`no workload has "${name}"; choose from ${choices.map(nameOf).join(", ")}`);
    return found;
  });
}

async function startAll(programs: EtcdPrograms): Promise<System[]> {
  const started = await Promise.allSettled([startEtcd(programs), startQuorate("cft"), startQuorate("bft")]);
  const systems = started.flatMap((one) => (one.status === "fulfilled" ? [one.value] : []));
  const failed = started.find((one) => one.status === "rejected");
  if (failed === undefined) return systems;
  await Promise.all(systems.map((system) => system.close()));
  throw failed.reason;
}

async function startEtcd(programs: EtcdPrograms): Promise<System> {
  const cluster = await EtcdCluster.start(programs);
  return {
    name: `etcd ${programs.version}, 3 members${programs.benchmark === null ? ", load from Node.js" : ""}`,
    async measured(load) {
      const figures = await cluster.measured(load);
      return { ...figures, replicaBytes: cluster.memberBytes ?? Number.NaN, errors: 0 };
    },
    close: () => cluster.close(),
  };
}

async function startQuorate(mode: Mode): Promise<System> {
  const { server } = programsIn("dist");
  const replicas = REPLICAS[mode];
  const cluster = await LocalCluster.start({ replicas, mode, requestTimeoutMs: REQUEST_TIMEOUT_MS, server });
  return {
    name: mode === "cft" ? `Quorate, crash mode, ${replicas} replicas` : `Quorate, ${replicas} replicas`,
    async measured(load) {
      // etcd's tool reads a single key.
      const what = load.operation === "put" ? ["--mix", "put=1,get=0"] : ["--mix", "put=0,get=1", "--keys", "1"];
      const one = await measuredBy(cluster.path, load, [...what, "--value-bytes", String(load.valueBytes)]);
      const memory = [...memoryOf(cluster).values()];
      return {
        opsPerSecond: one.opsPerSecond,
        p50Ms: one.latencyMs.p50,
        p99Ms: one.latencyMs.p99,
        cpuMicrosPerOp: one.cpuMicrosPerOp.client + (one.cpuMicrosPerOp.replicas ?? Number.NaN),
        replicaBytes: memory.length === 0 ? Number.NaN : Math.max(...memory),
        errors: one.errors,
      };
    },
    close: () => cluster.close(),
  };
}

/** Every system gets the load once in each round. */
async function compared(systems: readonly System[], load: Load, rounds: number): Promise<Omit<Row, "workload">[]> {
  const measured = new Map<System, Figures[]>(systems.map((system) => [system, []]));
  for (let round = 0; round < rounds; round++) {
    for (const system of round % 2 === 0 ? systems : [...systems].reverse()) {
      measured.get(system)?.push(await system.measured(load));
    }
  }
  return [...measured].map(([{ name }, all]) => {
    const middle = (of: (one: Figures) => number): number => median(all.map(of));
    return {
      system: name,
      opsPerSecond: middle((one) => one.opsPerSecond),
      p50Ms: middle((one) => one.p50Ms),
      p99Ms: middle((one) => one.p99Ms),
      cpuMicrosPerOp: middle((one) => one.cpuMicrosPerOp),
      replicaBytes: middle((one) => one.replicaBytes),
      errors: all.reduce((sum, { errors }) => sum + errors, 0),
    };
  });
}

const COLUMNS = ["workload", "system", "ops/s", "p50 / p99 ms", "CPU us/op", "MB a replica"];

/** Columns are padded, so that the table can be read in a terminal, too. The workload stands only in its first row. */
function markdownTable(rows: readonly Row[]): string {
  const cells = rows.map((row, at) => [row.workload === rows[at - 1]?.workload ? "" : row.workload, ...cellsOf(row)]);
  const widths = COLUMNS.map((name, column) => Math.max(name.length, ...cells.map((row) => row[column]?.length ?? 0)));
  const line = (row: readonly string[]): string =>
    `| ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(" | ")} |`;
  const rule = `|${widths.map((width) => "-".repeat(width + 2)).join("|")}|`;
  return `${[line(COLUMNS), rule, ...cells.map(line)].join("\n")}\n`;
}

function cellsOf(row: Omit<Row, "workload">): string[] {
  return [
    row.system,
    figure(row.opsPerSecond),
    `${milliseconds(row.p50Ms)} / ${milliseconds(row.p99Ms)}`,
    figure(row.cpuMicrosPerOp),
    figure(row.replicaBytes / 1e6),
  ];
}

function figure(value: number): string {
  return Number.isNaN(value) ? "unknown" : Math.round(value).toLocaleString("en-US");
}

function milliseconds(value: number): string {
  return value < 10 ? value.toFixed(value < 1 ? 2 : 1) : figure(value);
}

await evaluate("peers", MINUTES_MAX, main);
