/**
 * Whether memory, descriptors and disk stay flat while the data does. Four replicas, `kv etcd`, a mirror, an auditor
 * and an SDK program get about ten mixed operations a second, with one minute of history. It compares the middle of the
 * run with its end.
 *
 *   npm run bench -- long-run --minutes 60
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Etcd3 } from "etcd3";
import { median } from "../../../cli/bench/report.ts";
import { connect, connectMirror, op } from "../../../client/index.ts";
import { Program } from "../../support/programs.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";

const MIB = 2 ** 20;
const PROBE = fileURLToPath(new URL("memory-probe.cjs", import.meta.url));
const options = numbersFrom({ minutes: 60 });
const findings = new Findings();

type Step = readonly [everyMs: number, run: (count: number) => Promise<unknown>];

async function repeat([everyMs, run]: Step, untilMs: number): Promise<number> {
  let failed = 0;
  for (let count = 0; Date.now() < untilMs; count++) {
    await Promise.all([sleep(everyMs), run(count).catch(() => failed++)]);
  }
  return failed;
}

async function runLoad(cluster: string, etcdUrl: string, mirrorUrl: string, untilMs: number): Promise<number> {
  const kv = await connect({ cluster, timeoutMs: 60_000 });
  const etcd = new Etcd3({ hosts: etcdUrl });
  const patient = { timeoutMs: 60_000, maxAgeMs: 600_000 };
  const mirror = await connectMirror({ cluster: readFileSync(cluster, "utf8"), urls: [mirrorUrl], ...patient });
  using cache = await kv.cache({ prefix: "pub/" });
  const standing = await etcd.watch().prefix("pub/").withPreviousKV().create();
  const value = (count: number): string => `${count}`.padEnd(200, "x");
  const steps: Step[] = [
    [500, async (count) => cache.waitFor((await kv.put(`pub/fixed/${count % 100}`, value(count))).revision)],
    [
      1_000,
      (count) =>
        kv
          .txn()
          .do(op.put(`pub/ring/${count + 50}`, value(count)), op.delete(`pub/ring/${count}`))
          .commit(),
    ],
    [2_000, (count) => kv.put(`expiring/${count}`, value(count), { ttl: 5 })],
    [1_000, (count) => (count % 2 === 0 ? kv.get(`pub/fixed/${count % 100}`) : kv.page({ prefix: "pub/", limit: 20 }))],
    [5_000, async () => (await kv.lock("lock")).release()],
    [
      10_000,
      () =>
        connect({ cluster, timeoutMs: 60_000 }).then((brief) => brief.put("brief", "x").finally(() => brief.close())),
    ],
    [
      1_000,
      (count) =>
        etcd
          .put(`pub/etcd/${count % 100}`)
          .value(value(count))
          .exec(),
    ],
    [1_000, () => etcd.getAll().prefix("pub/etcd/").limit(20).exec()],
    [3_000, async () => (await etcd.watch().prefix("pub/ring/").create()).cancel()],
    [2_000, (count) => mirror.get(`pub/fixed/${count % 100}`)],
  ];
  const failed = await Promise.all(steps.map((step) => repeat(step, untilMs)));
  await standing.cancel();
  etcd.close();
  await kv.close();
  return failed.reduce((sum, each) => sum + each);
}

function judge(name: string, file: string, [middleMs, endMs]: readonly [number, number]): void {
  const samples = readFileSync(file, "utf8")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as Record<string, number>);
  const before = (ms: number, field: string): number =>
    median(
      samples
        .filter(({ atMs = 0 }) => atMs <= ms)
        .slice(-5)
        .map((sample) => sample[field] ?? 0),
    );
  const growth = (field: string): number => before(endMs, field) - before(middleMs, field);
  const [heap, buffers] = [growth("heapUsed") / MIB, growth("external") / MIB];
  const code = `compiled code ${(growth("code") / MIB).toFixed(2)}`;
  const seen = `heap ${heap.toFixed(2)} MiB (${code}), buffers ${buffers.toFixed(2)} MiB, ${growth("descriptors")} descriptors`;
  findings.require(
    `growth of ${name}`,
    "<= 1 MiB, <= 10 descriptors",
    seen,
    heap + buffers <= 1 && growth("descriptors") <= 10,
  );
}

async function main(): Promise<void> {
  const samples = mkdtempSync(join(tmpdir(), "quorate-samples-"));
  Object.assign(process.env, { QUORATE_TEST_SAMPLES: samples, NODE_OPTIONS: `--require ${JSON.stringify(PROBE)}` });
  createRequire(import.meta.url)(PROBE);
  const { kv, server } = programsIn("dist");
  // With the default period, so light a load would never reach a checkpoint.
  const settings = { mirrored: ["pub/"], checkpointPeriod: 1_000 };
  const cluster = await BenchCluster.start({ replicas: 4, requestTimeoutMs: 10_000, server, settings });
  const start = (...args: string[]) => new Program(kv, [...args, "--cluster", cluster.clusterPath, "--timeout", "60s"]);
  const services = {
    "kv etcd": start("etcd", "--listen", "127.0.0.1:0"),
    "the mirror": start("mirror", "--prefix", "pub/", "--listen", "127.0.0.1:0"),
    "the auditor": start("audit", "follow", join(cluster.folder, "archive")),
  };
  try {
    const retention = await start("retention", "set", "--seconds", "60").exited;
    if (retention.code !== 0) throw new Error("kv retention set has failed");
    const urlOf = async (service: Program) =>
      /http:\/\/[\d.:]+/.exec(await service.line((line) => line.includes("http://"), 120_000))?.[0] ?? "";
    const urls = [await urlOf(services["kv etcd"]), await urlOf(services["the mirror"])] as const;
    const halfMs = options.minutes * 30_000;
    const times = [Date.now() + halfMs, Date.now() + 2 * halfMs] as const;
    const diskMiB = () =>
      Number.parseInt(execFileSync("du", ["-sk", cluster.home(0)], { encoding: "utf8" }), 10) / 1_024;
    const [failed, middleMiB] = await Promise.all([
      runLoad(cluster.clusterPath, ...urls, times[1]),
      sleep(halfMs).then(diskMiB),
    ]);
    const pids = [
      ...cluster.ids.map((id) => [`replica ${id}`, cluster.pid(id)] as const),
      ...Object.entries(services).map(([name, { pid }]) => [name, pid] as const),
      ["the SDK", process.pid] as const,
    ];
    for (const [name, pid] of pids) judge(name, join(samples, `${pid}`), times);
    findings.note(
      "disk of replica 0",
      `${middleMiB.toFixed(1)} MiB in the middle, ${diskMiB().toFixed(1)} MiB at the end`,
    );
    findings.require("failed operations", "none", `${failed}`, failed === 0);
  } finally {
    await Promise.all(Object.values(services).map((service) => service.kill("SIGTERM")));
    await cluster.close();
    rmSync(samples, { recursive: true, force: true });
  }
  conclude(findings, options.json);
}

await evaluate("long-run", options.minutes + 10, main);
