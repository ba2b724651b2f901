/**
 * Four replicas with many keys, compared with three etcd members and with another build: wall time, CPU time, peak
 * memory, and the latency of concurrent puts. It fails if a put on this build fails, or its leader changes needlessly.
 *
 *   npm run bench -- scale --etcd FILE --keys 1000000 --rows count,restart,wiped-writes
 *
 *   --rows A,B        size, count, list, list-writes, backup, restore, restart, wiped, wiped-writes, backup-writes,
 *                     catch-up, delete, compact. Default: all; none only loads the data
 *   --keys 100000     of 20 bytes, written in random order, with --value-bytes 256
 *   --rate 500        puts per second during wiped-writes and backup-writes; 20 during list-writes, delete and compact
 *   --rounds 3        in each round the systems run in alternation, each on a fresh copy of its data
 *   --repeats 1       how often a row runs in a round. A figure is the median of all runs
 *   --etcd FILE       also measures etcd 3.6 or later. Its folder must have etcdctl and etcdutl
 *   --against FOLDER  also measures this built checkout, on the same data
 *   --only A,B        of quorate, etcd, other
 *   --data FOLDER     keeps the logs, and the loaded data for later runs with the same sizes and port
 *   --port 21000      the first of 50 ports
 *
 * OWN CPU and MIB are those of the recovering member or the tool, if there is one. Needs Linux.
 */
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, linkSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { median } from "../../../cli/bench/report.ts";
import { tableText } from "../../../cli/terminal/text.ts";
import { findEtcd } from "../etcd/etcd-cluster.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { etcdSystem } from "./etcd-system.ts";
import { quorateSystem } from "./quorate-system.ts";
import { DESTRUCTIVE_ROWS, type Figures, ROWS, type Running, type Workload } from "./rows.ts";
import { whileRunning } from "./running.ts";
import { MARK, type Place, type System, waitFor } from "./system.ts";
import { loadKeys } from "./writes.ts";

const MINUTES_MAX = 240;
const OWN = "quorate";
const DIST = fileURLToPath(new URL("../../../dist", import.meta.url));
const DEFAULTS = { keys: 100_000, "value-bytes": 256, rate: 500, rounds: 3, repeats: 1, port: 21_000 };
const COLUMNS: readonly (readonly [figure: keyof Figures, title: string])[] = [
  ["seconds", "s"],
  ["cpuSeconds", "CPU s"],
  ["ownCpuSeconds", "own CPU s"],
  ["peakMib", "MiB"],
  ["diskBytesPerKey", "disk B/key"],
  ["p50Ms", "p50 ms"],
  ["p99Ms", "p99 ms"],
  ["worstMs", "worst ms"],
];

interface Subject {
  readonly name: string;
  /** Subjects with the same format share their loaded data. */
  readonly format: string;
  system(place: Place): System;
}

interface Plan extends Workload {
  readonly rows: readonly string[];
  readonly repeats: number;
  readonly port: number;
  /** Holds the loaded data and the logs. */
  readonly data: string;
  /** Holds the running cluster. */
  readonly folder: string;
}

type Result = Figures & { readonly row: string; readonly subject: string };

/** LevelDB's tables never change, so they are linked. */
function copyData(from: string, to: string): void {
  mkdirSync(to, { mode: 0o700 });
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    const paths = [join(from, entry.name), join(to, entry.name)] as const;
    if (entry.isDirectory()) copyData(...paths);
    else if (entry.isFile()) (entry.name.endsWith(".ldb") ? linkSync : copyFileSync)(...paths);
  }
}

function withCluster<T>(subject: Subject, plan: Plan, use: (run: Running) => Promise<T>): Promise<T> {
  return whileRunning(subject.system, { ...plan, logs: join(plan.data, "logs", subject.name) }, use);
}

/** Returns the folder of the loaded data. */
async function loadOnce(subject: Subject, plan: Plan): Promise<string> {
  const kept = join(plan.data, [subject.format, plan.keys, plan.valueBytes, plan.port].join("-"));
  if (existsSync(kept)) return kept;
  await withCluster(subject, plan, async ({ system, clients, processes }) => {
    // A read waits until a new cluster has reached its level.
    await clients.count();
    report({ row: "load", subject: subject.name, ...(await processes.measure(() => loadKeys(clients, plan))) });
    await clients.finishLoad();
    for (const id of system.ids) await waitFor("the load", () => system.isCurrent(id));
    await processes.endAll("SIGTERM");
  });
  renameSync(plan.folder, kept);
  return kept;
}

async function measureRound(subject: Subject, plan: Plan): Promise<Result[]> {
  copyData(await loadOnce(subject, plan), plan.folder);
  execFileSync("sync", ["-f", plan.folder]);
  const results: Result[] = [];
  await withCluster(subject, plan, async (run) => {
    const { system, clients } = run;
    // Writes put the first checkpoints at different instances, as in a cluster that has run for a while.
    await waitFor("the first checkpoints", () => clients.put(MARK, "").then(() => system.isQuiet()), 200);
    for (const [row, measure] of Object.entries(ROWS).filter(([name]) => plan.rows.includes(name))) {
      for (let left = DESTRUCTIVE_ROWS.includes(row) ? 1 : plan.repeats; left > 0; left--) {
        await waitFor("a checkpoint", () => system.isQuiet(), 200);
        const { leader, term } = await system.findLeader();
        const figures = await measure(run, Math.max(...system.ids.filter((id) => id !== leader)));
        const result = {
          row,
          subject: subject.name,
          leaderChanges: (await system.findLeader()).term - term,
          ...figures,
        };
        report(result);
        results.push(result);
      }
    }
  });
  rmSync(plan.folder, { recursive: true });
  return results;
}

function formatFigure(figure: number | undefined): string {
  return figure && Number.isFinite(figure) ? String(Number(figure.toPrecision(3))) : "";
}

function report(result: Result): void {
  const { row, subject, failedPuts = 0, leaderChanges = 0 } = result;
  const all: typeof COLUMNS = [...COLUMNS, ["failedPuts", "FAILED PUTS"], ["leaderChanges", "leader changes"]];
  const texts = all.flatMap(([figure, title]) => (result[figure] ? `${formatFigure(result[figure])} ${title}` : []));
  process.stderr.write(`${row}, ${subject}: ${texts.join(", ")}\n`);
  // A lost journal may cost one leader change.
  if (subject === OWN && (failedPuts > 0 || leaderChanges > Number(row.startsWith("wiped")))) process.exitCode = 1;
}

function formatMedians(results: readonly Result[]): string {
  const subjects = [...new Set(results.map(({ subject }) => subject))];
  const rivals = subjects.includes(OWN) ? subjects.filter((subject) => subject !== OWN) : [];
  const lines = [...new Set(results.map(({ row }) => row))].flatMap((row) => {
    const middle = (subject: string, figure: keyof Figures): number =>
      median(results.filter((run) => run.row === row && run.subject === subject).map((run) => run[figure] || 0));
    const line = (name: string, of: (figure: keyof Figures) => number): string[] => [
      row,
      name,
      ...COLUMNS.map(([figure]) => formatFigure(of(figure))),
    ];
    return [
      ...subjects.map((subject) => line(subject, (figure) => middle(subject, figure))),
      ...rivals.map((rival) => line(`${OWN} / ${rival}`, (figure) => middle(OWN, figure) / middle(rival, figure))),
    ];
  });
  return tableText(["ROW", "", ...COLUMNS.map(([, title]) => title.toUpperCase())], lines);
}

/** @throws Error if the list has an unknown name */
function parseNames(list: string | undefined, known: readonly string[]): readonly string[] {
  const names = list?.split(",") ?? known;
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`there is no "${unknown}"; choose from ${known.join(", ")}`);
  return names;
}

/** The other build is first, so that it loads the data: this build opens that of older ones. */
function chooseSubjects({ etcd, against, only }: { etcd?: string; against?: string; only?: string }): Subject[] {
  const build = (name: string, dist: string): Subject => ({
    name,
    format: OWN,
    system: (place) => quorateSystem(dist, place),
  });
  const all = [...(against ? [build("other", resolve(against, "dist"))] : []), build(OWN, DIST)];
  if (etcd) {
    const found = findEtcd({ etcd });
    all.push({ name: "etcd", format: `etcd-${found.version}`, system: (place) => etcdSystem(found.etcd, place) });
  }
  const names = parseNames(
    only,
    all.map(({ name }) => name),
  );
  return all.filter(({ name }) => names.includes(name));
}

async function main(): Promise<void> {
  const options = numbersFrom(DEFAULTS, ["rows", "etcd", "against", "only", "data"]);
  const rows = options.rows === "none" ? [] : parseNames(options.rows, Object.keys(ROWS));
  const subjects = chooseSubjects(options);
  const parent = resolve(options.data ?? tmpdir());
  mkdirSync(parent, { recursive: true });
  const scratch = mkdtempSync(join(parent, "quorate-scale-"));
  process.once("exit", () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }));
  const folders = { data: options.data ? parent : scratch, folder: join(scratch, "cluster") };
  const plan: Plan = { ...options, ...folders, rows, valueBytes: options["value-bytes"] };
  for (const subject of subjects) await loadOnce(subject, plan);
  if (rows.length === 0) return;
  const results: Result[] = [];
  for (let round = 0; round < options.rounds; round++) {
    for (const subject of subjects) results.push(...(await measureRound(subject, plan)));
    subjects.reverse();
  }
  process.stdout.write(options.json ? `${JSON.stringify(results, null, 2)}\n` : formatMedians(results));
}

await evaluate("scale", MINUTES_MAX, main);
