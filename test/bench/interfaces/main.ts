/**
 * Fourteen tasks with small and large inputs, through each interface of four replicas, beside three etcd members. A
 * cell has the median milliseconds of Quorate and of etcd, and their ratio.
 *
 *   npm run bench -- interfaces --etcd FILE
 *
 *   SDK      the SDK, beside the library etcd3 on etcd
 *   KV       kv, beside etcdctl on etcd; each call is a new process
 *   KV ETCD  etcd3 on kv etcd, beside etcd3 on etcd. An export uses etcdctl on both
 *
 * A release is one transaction that counts it, stores it and logs it. For that, an increment and an append, etcd and
 * `kv etcd` need a loop of compare-and-swaps. To publish is to release under the rules of a registry, which etcd lacks.
 *
 * etcdctl has no import, so kv's is compared with etcd3's. A library exports by listing. Restore and restart need no
 * interface; they are the rows of `scale`. tasks.ts has the sizes.
 *
 *   --etcd FILE       its folder must have etcdctl and etcdutl
 *   --against FOLDER  compares with this built checkout instead of etcd
 *   --rounds 3        in each, the systems take turns. A task repeats for --seconds 0.5, after as long a warm-up
 *   --tasks A,B       of get, put, transaction, list, watch, lock, export, increment, append, release, import, restore,
 *                     restart, publish
 *   --sizes A,B       of small, large
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { median } from "../../../cli/bench/report.ts";
import { tableText } from "../../../cli/terminal/text.ts";
import { connect } from "../../../client/index.ts";
import { HOST } from "../../support/ports.ts";
import { run } from "../../support/programs.ts";
import { findEtcd } from "../etcd/etcd-cluster.ts";
import { selected } from "../etcd/systems.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { etcdSystem } from "../scale/etcd-system.ts";
import { quorateSystem } from "../scale/quorate-system.ts";
import { ROWS, type Running } from "../scale/rows.ts";
import { whileRunning } from "../scale/running.ts";
import { MARK, type Place, type System, WAIT_MS_MAX, waitFor } from "../scale/system.ts";
import { drawValue } from "../scale/writes.ts";
import { openEtcdctl, openKv } from "./commands.ts";
import { openEtcd3, openSdk } from "./libraries.ts";
import {
  CLIENT_TASKS,
  drawPairs,
  type Input,
  type Interface,
  putInGroups,
  SIZES,
  type Size,
  type Tasks,
} from "./tasks.ts";

const MINUTES_MAX = 60;
const DIST = fileURLToPath(new URL("../../../dist", import.meta.url));
const COLUMNS = ["SDK", "KV", "KV ETCD"];
const SERVER_TASKS = ["restore", "restart"] as const;
const options = numbersFrom({ rounds: 3, seconds: 0.5, port: 21_000 }, ["etcd", "against", "tasks", "sizes"]);

interface Subject {
  system(place: Place): System;
  /** One for each column. */
  open(running: Running): Promise<Interface[]>;
  setRules?(running: Running): Promise<void>;
}

interface Prepared {
  readonly subject: Subject;
  readonly running: Running;
  readonly interfaces: readonly Interface[];
  readonly input: Input;
}

const withTasks = (base: Interface, more: Tasks): Interface => ({ ...base, tasks: { ...more, ...base.tasks } });
const exporting = (url: string): Tasks => ({ export: openEtcdctl(etcdctl(), url).tasks.export }) as Tasks;
const etcdctl = (): string => join(dirname(findEtcd(options).etcd), "etcdctl");

function quorateOf(dist: string): Subject {
  return {
    system: (place) => quorateSystem(dist, place),
    async open({ folder, processes }) {
      const [kv, cluster] = [join(dist, "cli/main.js"), join(folder, "cluster.json")];
      const args = [kv, "--cluster", cluster, "etcd", "--listen", `${HOST}:0`];
      const ready = await processes
        .start("api", process.execPath, args)
        .line((line) => /^ready /.test(line), WAIT_MS_MAX);
      const url = ready.slice("ready ".length);
      return [await openSdk(dist, cluster), openKv(kv, cluster), withTasks(openEtcd3(url), exporting(url))];
    },
    async setRules({ folder, processes }) {
      const before = [join(dist, "cli/main.js"), "--cluster", join(folder, "cluster.json")];
      const kv = (...args: string[]) => processes.run(process.execPath, [...before, ...args, "--yes"]);
      // Only a party's clients write under these rules.
      await using client = await connect({ cluster: join(folder, "cluster.json") });
      await kv("name", "set", `${join(folder, "admin.key")}=alice`, `${client.clientId}=alice`);
      await kv("rule", "set", "pkg/", "append", "--per-folder");
      await kv("rule", "set", "releases/", "append", "--numbered");
    },
  };
}

const ETCD: Subject = {
  system: (place) => etcdSystem(findEtcd(options).etcd, place),
  async open({ system, port }) {
    const url = `http://${HOST}:${port + 10 * (await system.findLeader()).leader}`;
    const library = openEtcd3(url);
    return [library, withTasks(openEtcdctl(etcdctl(), url), library.tasks), withTasks(openEtcd3(url), exporting(url))];
  },
};

async function load({ clients, system }: Running, size: Size): Promise<Input> {
  const prefix = "hosts/";
  const pairs = drawPairs(prefix, size.keys, size.valueBytes);
  const one = ["one", drawValue(size.oneBytes)] as const;
  // A read waits until a new cluster has reached its level.
  await clients.count();
  const put = (await clients.put(...one)) as { revision?: bigint; header?: { revision: string } };
  await putInGroups(pairs, clients.putAll);
  await waitFor("the first checkpoints", () => clients.put(MARK, "").then(() => system.isQuiet()), 200);
  const revision = BigInt(put.revision ?? put.header?.revision ?? 0) + 1n;
  return { prefix, pairs, revision, one, group: drawPairs("group/", size.puts, size.putBytes), ...size };
}

/** The median milliseconds of at least one call. */
async function time(call: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  for (const endMs = performance.now() + 1_000 * options.seconds; performance.now() < endMs;) {
    const begunMs = performance.now();
    await call();
    times.push(performance.now() - begunMs);
  }
  return median(times);
}

const figure = (number: number): string => Number(number.toPrecision(2)).toLocaleString("en");

async function compare(both: readonly Prepared[], measure: (each: Prepared) => Promise<number>): Promise<string> {
  const times = new Map(both.map((each) => [each, [] as number[]]));
  // The first round warms up.
  for (let round = 0; round <= options.rounds; round++) {
    for (const each of round % 2 === 0 ? both : both.toReversed()) times.get(each)?.push(await measure(each));
  }
  const [own = 0, other = 0] = [...times.values()].map((all) => median(all.slice(1)));
  return `${figure(own)} / ${figure(other)} = ${figure(own / other)}`;
}

async function timeServers(task: (typeof SERVER_TASKS)[number], { running }: Prepared): Promise<number> {
  const { system } = running;
  await waitFor("a checkpoint", () => system.isQuiet(), 200);
  const { leader } = await system.findLeader();
  const figures = await ROWS[task]?.(running, Math.max(...system.ids.filter((id) => id !== leader)));
  return 1_000 * (figures?.seconds ?? Number.NaN);
}

async function measureSize(name: string, both: readonly Prepared[]): Promise<string[][]> {
  const rows: string[][] = [];
  // Publishing comes last, because `kv init` refuses to restore keys that have owners.
  for (const task of selected([...CLIENT_TASKS, ...SERVER_TASKS, "publish" as const], (each) => each, options.tasks)) {
    const cells: string[] = [];
    if (task === "restore" || task === "restart") {
      cells.push("", await compare(both, (each) => timeServers(task, each)), "");
    } else {
      if (task === "publish") for (const { subject, running } of both) await subject.setRules?.(running);
      const called = task === "publish" ? "release" : task;
      for (const at of COLUMNS.keys()) {
        const call = ({ interfaces, input }: Prepared) => interfaces[at]?.tasks[called]?.(input) as Promise<unknown>;
        const isOffered = both[0]?.interfaces[at]?.tasks[called] !== undefined;
        cells.push(isOffered ? await compare(both, (each) => time(() => call(each))) : "");
      }
    }
    rows.push([task, name, ...cells]);
    process.stderr.write(`${rows.at(-1)?.join("; ")}\n`);
  }
  return rows;
}

/** All subjects run while `use` does. */
function withPrepared<T>(
  [subject, ...rest]: readonly Subject[],
  place: { readonly scratch: string; readonly size: Size },
  use: (all: readonly Prepared[]) => Promise<T>,
): Promise<T> {
  if (subject === undefined) return use([]);
  const folder = join(mkdtempSync(join(place.scratch, "system-")), "cluster");
  const plan = { ...place.size, rate: 0, folder, logs: dirname(folder), port: options.port + 50 * rest.length };
  return whileRunning(subject.system, plan, async (running) => {
    const own = { subject, running, input: await load(running, place.size), interfaces: await subject.open(running) };
    try {
      return await withPrepared(rest, place, (others) => use([own, ...others]));
    } finally {
      await Promise.all(own.interfaces.map((each) => each.close()));
    }
  });
}

await evaluate("interfaces", MINUTES_MAX, async () => {
  const scratch = mkdtempSync(join(tmpdir(), "quorate-interfaces-"));
  process.once("exit", () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }));
  const subjects = [quorateOf(DIST), options.against ? quorateOf(resolve(options.against, "dist")) : ETCD];
  const rows: string[][] = [];
  for (const [name, size] of selected(Object.entries(SIZES), ([each]) => each, options.sizes)) {
    rows.push(...(await withPrepared(subjects, { scratch, size }, (both) => measureSize(name, both))));
  }
  const emptyMs = await time(() => run(process.execPath, ["-e", ""]));
  process.stdout.write(
    `${tableText(["TASK", "INPUT", ...COLUMNS], rows)}An empty Node.js program: ${figure(emptyMs)}\n`,
  );
});
