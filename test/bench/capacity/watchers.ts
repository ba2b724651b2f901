/**
 * Measures watches (docs/internals/store.md, "Watches") in two ways. First many watchers of many prefixes, beside a
 * steady rate of puts: every change must arrive once at every watcher, and the time is counted from the moment when the
 * put was sent. Then one watcher of all keys, beside as many puts as the cluster can execute: these puts are compared
 * with puts without the watcher, in alternation.
 *
 *   npm run bench -- watchers --watchers 1000 --prefixes 100 --connections 10 --puts 2000 --seconds 10 --rounds 3
 */
import { CpuMeter, CpuTotal } from "../../../cli/bench/cpu.ts";
import { median } from "../../../cli/bench/report.ts";
import { bytes, connect, type Kv } from "../../../client/index.ts";
import { compiled } from "../../support/programs.ts";
import { BenchCluster, untilFound } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { measuredBy } from "../load/bench-once.ts";
import { PacedLoad } from "../load/paced-load.ts";
import { Records } from "../load/records.ts";

const MINUTES_MAX = 15;
const REQUEST_TIMEOUT_MS = 2_000;
const WARMUP_MS = 10_000;
const ARRIVAL_MS_MAX = 60_000;
const P99_MS_MAX = 200;
const RATIO_MIN = 0.8;
const VALUE_BYTES = 100;

type Options = Readonly<Record<"watchers" | "prefixes" | "connections" | "puts" | "seconds" | "rounds", number>>;

/** Every key belongs to one of the prefixes, and every value begins with the time at which it was sent. */
class Stamped extends Records {
  /** How many puts were sent to each prefix. */
  readonly sent: number[];

  constructor(prefixes: number) {
    super(prefixes * 100, VALUE_BYTES);
    this.sent = new Array(prefixes).fill(0);
  }

  prefix(index: number): string {
    return `watched/${index % this.sent.length}/`;
  }

  override key(index: number): string {
    this.sent[index % this.sent.length] = (this.sent[index % this.sent.length] ?? 0) + 1;
    return `${this.prefix(index)}${index}`;
  }

  override value(index: number, round = 0): Uint8Array {
    const value = super.value(index, round).slice();
    new DataView(value.buffer).setFloat64(0, performance.now());
    return value;
  }
}

interface Watcher {
  received: number;
  /** Changes that came twice or in a wrong order. */
  wrong: number;
  /** Why the watch has ended, or null. */
  error: unknown;
}

/** Counts the changes below a prefix until the connection is closed. `told` gets the time since each value was sent. */
function watcher(kv: Kv<Uint8Array>, prefix: string, told: (sentMs: number, latencyMs: number) => void): Watcher {
  const counts: Watcher = { received: 0, wrong: 0, error: null };
  const watch = async (): Promise<void> => {
    let newest = 0n;
    for await (const { value, revision } of kv.watch({ prefix, fromRevision: 1n, deletes: false })) {
      counts.received++;
      if (revision <= newest) counts.wrong++;
      newest = revision;
      const sentMs = new DataView(value.buffer, value.byteOffset).getFloat64(0);
      told(sentMs, performance.now() - sentMs);
    }
  };
  void watch().catch((error: unknown) => {
    counts.error = error;
  });
  return counts;
}

async function manyWatchers(cluster: BenchCluster, options: Options, findings: Findings): Promise<void> {
  const connected = (): Promise<Kv<Uint8Array>> =>
    connect({ cluster: cluster.clusterPath, timeoutMs: 60_000, codec: bytes });
  const connections = await Promise.all(Array.from({ length: options.connections }, connected));
  const writer = await connected();
  const meter = await CpuMeter.open(cluster.file);
  const records = new Stamped(options.prefixes);
  const latencies: number[] = [];
  const fromMs = performance.now() + WARMUP_MS;
  try {
    const watchers = Array.from({ length: options.watchers }, (_, index) =>
      watcher(
        connections[index % connections.length] as Kv<Uint8Array>,
        records.prefix(Math.floor(index / connections.length)),
        (sentMs, latencyMs) => {
          if (sentMs >= fromMs) latencies.push(latencyMs);
        },
      ),
    );
    const load = new PacedLoad({ connections: [writer], records, perSecond: options.puts });
    await new Promise((resolve) => setTimeout(resolve, WARMUP_MS));
    const before = await meter.read();
    await new Promise((resolve) => setTimeout(resolve, options.seconds * 1_000));
    const cpu = new CpuTotal();
    cpu.add(before, await meter.read());
    const { p50Ms, p99Ms } = load.latencies(fromMs, performance.now());
    await load.stop();
    const coresOf = (us: number): string => (us / options.seconds / 1e6).toFixed(2);
    const replicasUs = [...cpu.replicasUs.values()].reduce((sum: number, us) => sum + (us ?? Number.NaN), 0);
    findings.note("cores that all replicas used; all clients", `${coresOf(replicasUs)}; ${coresOf(cpu.clientUs)}`);
    findings.note("time until a put is acknowledged, p50 and p99", `${p50Ms.toFixed(0)} ms, ${p99Ms.toFixed(0)} ms`);
    const errors = [...load.errors].map(([code, count]) => `${count} ${code}`).join(", ") || "none";
    findings.require("puts that failed", "none", errors, load.errors.size === 0);
    const expected = watchers.map(
      (_, index) => records.sent[Math.floor(index / connections.length) % options.prefixes] ?? 0,
    );
    const missing = (): number => watchers.reduce((sum, { received }, at) => sum + (expected[at] ?? 0) - received, 0);
    await untilFound(ARRIVAL_MS_MAX, "all changes at all watchers", async () => (missing() <= 0 ? true : null)).catch(
      () => undefined,
    );
    const wrong = watchers.filter((one, at) => one.wrong > 0 || one.received !== expected[at]).length;
    const ended = new Set(watchers.flatMap(({ error }) => (error === null ? [] : [String(error)])));
    findings.require("watches that ended", "none", [...ended].join("; ") || "none", ended.size === 0);
    const all = watchers.reduce((sum, { received }) => sum + received, 0);
    findings.note("puts; changes that watchers received", `${records.sent.reduce((a, b) => a + b, 0)}; ${all}`);
    findings.require("watchers without exactly these changes in order", "0", String(wrong), wrong === 0);
    latencies.sort((a, b) => a - b);
    const at = (share: number): number => latencies[Math.floor(latencies.length * share)] ?? Number.NaN;
    const p99 = at(0.99);
    findings.note("time from a put to the watcher, p50", `${at(0.5).toFixed(0)} ms`);
    findings.require("p99", `< ${P99_MS_MAX} ms`, `${p99.toFixed(0)} ms`, p99 < P99_MS_MAX);
  } finally {
    await Promise.all([writer, ...connections].map((kv) => kv.close()));
  }
}

/** Puts per second, with a watcher of all keys or without it. */
async function saturated(cluster: BenchCluster, seconds: number, watched: boolean): Promise<number> {
  const kv = watched ? await connect({ cluster: cluster.clusterPath, timeoutMs: 60_000, codec: bytes }) : null;
  let received = 0n;
  const watch = async (): Promise<void> => {
    if (kv) for await (const { revision } of kv.watch()) received = revision;
  };
  void watch().catch(() => undefined);
  const load = { clients: 100, connections: 4, seconds, warmup: 1 };
  const { opsPerSecond } = await measuredBy(cluster.clusterPath, load, ["--value-bytes", String(VALUE_BYTES)]);
  if (kv) {
    const { revision } = await kv.historyState();
    await untilFound(ARRIVAL_MS_MAX, "the last change", async () => (received >= revision ? true : null));
    await kv.close();
  }
  return opsPerSecond;
}

async function oneWatcher(cluster: BenchCluster, { seconds, rounds }: Options, findings: Findings): Promise<void> {
  const ratios: number[] = [];
  const rates = { with: [] as number[], without: [] as number[] };
  for (let round = 0; round < rounds; round++) {
    for (const watched of round % 2 === 0 ? [false, true] : [true, false]) {
      rates[watched ? "with" : "without"].push(await saturated(cluster, seconds, watched));
    }
    ratios.push((rates.with[round] ?? 0) / (rates.without[round] ?? 0));
  }
  const [without, watched] = [median(rates.without), median(rates.with)].map(Math.round);
  findings.note("puts without and with a watcher of all keys", `${without}/s, ${watched}/s`);
  const ratio = median(ratios);
  findings.require("ratio", `>= ${RATIO_MIN}`, ratio.toFixed(2), ratio >= RATIO_MIN);
}

async function main(): Promise<void> {
  const usual = { watchers: 1_000, prefixes: 100, connections: 10, puts: 2_000, seconds: 10, rounds: 3 };
  const options = numbersFrom(usual);
  const findings = new Findings();
  const server = compiled("server/main");
  const cluster = await BenchCluster.start({ replicas: 4, requestTimeoutMs: REQUEST_TIMEOUT_MS, server });
  try {
    await manyWatchers(cluster, options, findings);
    if (options.rounds > 0) await oneWatcher(cluster, options, findings);
  } finally {
    await cluster.close();
  }
  conclude(findings, options.json);
}

await evaluate("watchers", MINUTES_MAX, main);
