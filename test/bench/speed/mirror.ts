/**
 * Proven reads of one mirror (protocol section 12), directly and behind nginx, beside the cluster's own reads; the
 * replicas' CPU time with no, few and many readers; and the delay from a write to the mirror. Servers and readers share
 * this machine, so the CPU time for a read says more than the rate. nginx comes from PATH, or else from Debian's
 * package, which is unpacked into a temporary folder.
 *
 *   npm run bench -- mirror --keys 10000 --value-bytes 100 --seconds 5 --every 5 --many 200
 */
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { cpuUsOfStat } from "../../../cli/bench/cpu.ts";
import { median } from "../../../cli/bench/report.ts";
import type { connectMirror, Kv } from "../../../client/index.ts";
import { compiled, Program } from "../../support/programs.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { installedNginx, startNginx, unpackedNginx } from "../harness/nginx.ts";
import { programsIn } from "../harness/programs.ts";
import { measuredBy } from "../load/bench-once.ts";
import { httpLoad } from "../load/http-load.ts";

const MINUTES_MAX = 6;
const FEW = 4;
const VERIFYING = 16;
const HOT_KEYS = 100;
const DELAY_MS_MAX = 2_000;
const WRITES = 20;
/** Idle replicas need little, and CPU time is counted in steps of 10 ms. */
const NOISE_MS_PER_SECOND = 10;

const options = numbersFrom({ keys: 10_000, "value-bytes": 100, seconds: 5, every: 5, many: 200 });
const findings = new Findings();

type Connect = typeof connectMirror;

const keyAmong = (count: number): string => `pub/user/${Math.floor(Math.random() * count)}`;

function cpuUs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + (cpuUsOfStat(readFileSync(`/proc/${pid}/stat`, "latin1")) ?? Number.NaN), 0);
}

/** `read` returns how many reads it has made in so many seconds. `who` has the processes whose CPU time counts. */
async function measure(
  what: string,
  who: Record<string, number>,
  read: (seconds: number) => Promise<number>,
): Promise<void> {
  await read(Math.min(2, options.seconds));
  const before = Object.values(who).map((pid) => cpuUs([pid]));
  const begun = performance.now();
  const reads = await read(options.seconds);
  const perSecond = Math.round((1_000 * reads) / (performance.now() - begun));
  const each = Object.entries(who).map(
    ([name, pid], at) => `${name} ${((cpuUs([pid]) - (before[at] ?? 0)) / reads).toFixed(0)} us`,
  );
  findings.note(what, `${perSecond}/s; CPU for each: ${each.join(", ")}`);
  console.error(`${what}: ${perSecond}/s`);
}

function served(url: string, readers: number, keys: number): (seconds: number) => Promise<number> {
  return (seconds) => httpLoad(url, { readers, seconds, target: () => `get?key=${keyAmong(keys)}` });
}

async function verified(connect: Connect, { file }: BenchCluster, url: string, keys: number) {
  const mirror = await connect({ cluster: file, urls: [url] });
  return async (seconds: number): Promise<number> => {
    const end = performance.now() + seconds * 1_000;
    let reads = 0;
    const reader = async (): Promise<void> => {
      for (; performance.now() < end; reads++) {
        if ((await mirror.get(keyAmong(keys)))?.value.length !== options["value-bytes"])
          throw new Error("a wrong value");
      }
    };
    await Promise.all(Array.from({ length: VERIFYING }, reader));
    return reads;
  };
}

async function replicasCpu(cluster: BenchCluster, url: string): Promise<void> {
  const pids = cluster.ids.map((id) => cluster.pid(id));
  // Whole intervals, so that each measurement has the same number of heads.
  const seconds = options.every * Math.ceil((2 * options.seconds) / options.every);
  const rates: number[] = [];
  for (const readers of [0, FEW, options.many]) {
    const before = cpuUs(pids);
    const [reads] = await Promise.all([served(url, readers, options.keys)(seconds), pause(seconds * 1_000)]);
    rates.push((cpuUs(pids) - before) / 1_000 / seconds);
    findings.note(
      `CPU of all replicas, ${readers} readers`,
      `${rates.at(-1)?.toFixed(0)} ms/s at ${Math.round(reads / seconds)} reads/s`,
    );
  }
  const [idle = 0, ...others] = rates;
  const more = Math.max(...others) - idle;
  findings.require(
    "more with readers",
    `<= ${NOISE_MS_PER_SECOND} ms/s`,
    `${more.toFixed(0)} ms/s`,
    more <= NOISE_MS_PER_SECOND,
  );
}

/** Writes are spread over two intervals. Each has a reader that knows nothing of the write, and polls. */
async function delays(
  connect: Connect,
  kv: Kv<string>,
  { file }: BenchCluster,
  url: string,
): Promise<{ all: number[]; late: number }> {
  const everyMs = options.every * 1_000;
  const one = async (at: number) => {
    await pause((2 * everyMs * at) / WRITES);
    const mirror = await connect({ cluster: file, urls: [url] });
    const key = `pub/delay/${new URL(url).port}/${at}`;
    await kv.put(key, "v");
    const writtenMs = Date.now();
    for (; ; await pause(20)) {
      const entry = await mirror.get(key);
      if (entry === null) continue;
      const timeMs = entry.timeMs ?? writtenMs;
      return { all: Date.now() - writtenMs, late: Date.now() - (timeMs - (timeMs % everyMs) + everyMs) };
    }
  };
  const seen = await Promise.all(Array.from({ length: WRITES }, (_, at) => one(at)));
  return { all: seen.map(({ all }) => all), late: Math.max(...seen.map(({ late }) => late)) };
}

async function fill(kv: Kv<string>): Promise<void> {
  const value = "v".repeat(options["value-bytes"]);
  for (let from = 0; from < options.keys; from += 1_000) {
    const count = Math.min(1_000, options.keys - from);
    await Promise.all(Array.from({ length: count }, (_, at) => kv.put(`pub/user/${from + at}`, value)));
  }
}

async function ownReads({ clusterPath: path }: BenchCluster): Promise<void> {
  const load = { clients: 100, connections: 4, seconds: options.seconds, warmup: 2 };
  const size = ["--value-bytes", `${options["value-bytes"]}`];
  await measuredBy(path, { ...load, seconds: 1, warmup: 0 }, ["--mix", "put=1,get=0", ...size]);
  const { opsPerSecond, cpuMicrosPerOp: cpu } = await measuredBy(path, load, ["--mix", "put=0,get=1", ...size]);
  const each = `replicas ${cpu.replicas?.toFixed(0)} us, reader ${cpu.client.toFixed(0)} us`;
  findings.note("the cluster's own reads, many in a request", `${Math.round(opsPerSecond)}/s; CPU for each: ${each}`);
}

async function withMirror(cluster: BenchCluster, mirror: Program, kv: Kv<string>, connect: Connect): Promise<void> {
  const begun = performance.now();
  const { url } = JSON.parse(await mirror.line(() => true, 120_000)) as { url: string };
  const resident = /VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${mirror.pid}/status`, "latin1"))?.[1];
  const start = `${((performance.now() - begun) / 1_000).toFixed(1)} s, ${Math.round(Number(resident) / 1_024)} MiB`;
  findings.note(`start of the mirror with ${options.keys} keys`, start);
  const { keys, many } = options;
  const portable = (await import(new URL("verify.js", compiled("client/index")).href)) as { connectMirror: Connect };
  const both = { mirror: mirror.pid, reader: process.pid };
  await measure("the mirror serves", { mirror: mirror.pid }, served(url, many, keys));
  await measure("one process verifies, quorate/client", both, await verified(connect, cluster, url, keys));
  await measure(
    "one process verifies, quorate/verify",
    both,
    await verified(portable.connectMirror, cluster, url, keys),
  );
  await replicasCpu(cluster, url);
  const direct = await delays(connect, kv, cluster, url);
  findings.note(
    `from a write to a reader, every ${options.every} s`,
    `median ${median(direct.all)} ms, at most ${Math.max(...direct.all)} ms`,
  );
  findings.require(
    "after the end of its interval",
    `<= ${DELAY_MS_MAX} ms`,
    `at most ${direct.late} ms`,
    direct.late <= DELAY_MS_MAX,
  );

  const program = installedNginx() ?? unpackedNginx(cluster.folder);
  if (program === null) return findings.note("nginx", "skipped: it is not on PATH, and apt-get download nginx failed");
  const nginx = await startNginx(program, url);
  try {
    const servers = { nginx: nginx.pid, mirror: mirror.pid };
    const hot = Math.min(HOT_KEYS, keys);
    await measure(`nginx serves, ${hot} keys`, servers, served(nginx.url, many, hot));
    await measure("nginx serves, all keys", servers, served(nginx.url, many, keys));
    const through = await verified(connect, cluster, nginx.url, hot);
    await measure(`one process verifies through nginx, ${hot} keys`, { ...servers, reader: process.pid }, through);
    findings.note(
      "after its interval, through nginx",
      `at most ${(await delays(connect, kv, cluster, nginx.url)).late} ms`,
    );
  } finally {
    await nginx.close();
  }
}

async function main(): Promise<void> {
  const programs = programsIn("dist");
  const sdk = (await import(compiled("client/index").href)) as typeof import("../../../client/index.ts");
  const settings = { mirrored: ["pub/"] };
  await BenchCluster.during(
    { replicas: 4, requestTimeoutMs: 2_000, server: programs.server, settings },
    async (cluster) => {
      const kv = await sdk.connect({ cluster: cluster.clusterPath, timeoutMs: 60_000 });
      let mirror: Program | undefined;
      try {
        await fill(kv);
        const how = ["--prefix", "pub/", "--listen", "127.0.0.1:0", "--every", `${options.every}s`, "-o", "json"];
        mirror = new Program(programs.kv, ["--cluster", cluster.clusterPath, "mirror", ...how]);
        await withMirror(cluster, mirror, kv, sdk.connectMirror);
        await ownReads(cluster);
      } finally {
        await mirror?.kill("SIGKILL");
        await kv.close();
      }
    },
  );
  conclude(findings, options.json);
}

await evaluate("mirror", MINUTES_MAX, main);
