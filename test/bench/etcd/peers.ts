/**
 * Compares both modes of Quorate with etcd: three clusters on this machine, two of which stand still while the third
 * has the load.
 * Guarantees: the order of the systems changes from round to round; each figure is the median over the rounds; every
 * kind of client and size of value has clusters of its own, which are new.
 *
 *   npm run bench -- peers --etcd FILE
 *   npm run bench -- peers --etcd FILE --clients 1,100 --value-bytes 100 --operations put
 *
 * The three lists select workloads. The table is Markdown, for docs/performance.md.
 */
import { existsSync } from "node:fs";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";
import { findEtcd, HOW_TO_BUILD } from "./etcd-cluster.ts";
import { type Compared, compared, selected, startEtcd, startQuorate, withSystems } from "./systems.ts";

const MINUTES_MAX = 60;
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

interface Row extends Compared {
  readonly workload: string;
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
      await withSystems([startEtcd(programs), startQuorate("cft"), startQuorate("bft")], async (systems) => {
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
      });
    }
  }
  process.stdout.write(options.json ? `${JSON.stringify(rows, null, 2)}\n` : `\n${markdownTable(rows)}`);
  const errors = rows.filter((row) => row.errors > 0);
  for (const row of errors) process.stderr.write(`${row.errors} errors: ${row.system}, ${row.workload}\n`);
  if (errors.length > 0) process.exitCode = 1;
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

function cellsOf(row: Compared): string[] {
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
