/**
 * Overload (protocol section 8), on four kv-server processes: finds the load that saturates them, then offers twice as
 * much, and shows goodput, latency of what is let in, and memory; then ten clients alone and beside one that floods,
 * with small requests and with large ones. Says PASS or FAIL for each promise.
 *
 *   npm run bench -- overload --seconds 60 --rounds 5
 *   npm run bench -- overload --rounds 0                     only twice the peak load, for 60 s
 *   npm run bench -- overload --rounds 0 --concurrency 512   also skips the search for the load that saturates
 */
import { existsSync, readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { tableText } from "../../../cli/terminal/text.ts";
import { bytes, connect, type Kv, newIdentity, QuorateError } from "../../../client/index.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";
import type { WireResult } from "../load/wire-load.ts";
import type { WireTask } from "../load/wire-load-main.ts";
import { wireLoad } from "../load/wire-load-process.ts";

const MINUTES_MAX = 60;
const REPLICAS = 4;
const OFFERED_TIMES = 2;
const REQUEST_TIMEOUT_MS = 1_000;
/**
 * A replica reads and decrypts a request before it refuses it, and the load shares its cores. Half of the peak remains
 * if a refusal costs a third of a put.
 */
const GOODPUT_MIN = 0.5;
/** Full queues decide this wait. The wait at saturation is no measure: it triples from one of `LOOPS` to the next. */
const P99_MS_MAX = 2 * REQUEST_TIMEOUT_MS;
const POLITE_CLIENTS = 10;
const POLITE_KEPT_MIN = 0.8;
/** Memory late in the overload, in multiples of what it was early in it, and in all. */
const RSS_GROWTH_MAX = 1.25;
const RSS_BYTES_MAX = 1024 * 1024 * 1024;
/** Puts under way in the closed loop, tried in order; the first within `KNEE` of the best throughput saturates. */
const LOOPS = [16, 32, 64, 128, 256, 512];
const KNEE = 0.95;
const WARMUP_MS = 2_000;
/** Puts made ahead, in multiples of what the load is expected to issue. */
const MADE_FOR = 1.2;
/** Of larger values there is no memory for all: they are made as they go. */
const MADE_BYTES_MAX = 4 * 1024;
const OTHER_PAUSE_MS = 100;
const KEYS = 10_000;
const LARGE_BYTES = 256 * 1024;
const LARGE_PER_SECOND = 200;
/** The start of a flood is reported separately, because the replicas have not disconnected it yet. */
const ONSET_MS = 4_000;

type Say = (text: string) => void;

interface Verdict {
  readonly promise: string;
  readonly measured: string;
  readonly kept: boolean;
}

interface OverloadOptions {
  readonly seconds: number;
  readonly valueBytes: number;
  /** Loops of each of the ten clients. */
  readonly loops: number;
  /** How often they are measured beside each flood. */
  readonly rounds: number;
  /** Puts in flight at saturation; 0 tries all of `LOOPS`. */
  readonly concurrency: number;
  readonly say: Say;
}

/** Runs everything; nothing is left behind. */
async function runOverload(options: OverloadOptions): Promise<Verdict[]> {
  const programs = programsIn("dist");
  if (!existsSync(programs.kv)) throw new Error("the compiled programs are missing; run: npm run build");
  const settings = { replicas: REPLICAS, requestTimeoutMs: REQUEST_TIMEOUT_MS, clients: "open" } as const;
  const cluster = await BenchCluster.start({ ...settings, server: programs.server });
  try {
    options.say(
      `${REPLICAS} replicas and the load on ${availableParallelism()} cores, puts of ${options.valueBytes} bytes\n\n`,
    );
    const { verdicts, peak } = await overloaded(cluster, options);
    if (options.rounds === 0) return verdicts;
    const small = { perSecond: OFFERED_TIMES * peak, valueBytes: options.valueBytes };
    const large = { perSecond: LARGE_PER_SECOND, valueBytes: LARGE_BYTES };
    return [...verdicts, ...(await fairness(cluster, options, small)), ...(await fairness(cluster, options, large))];
  } finally {
    await cluster.close();
  }
}

const COLUMNS = ["LOAD", "OFFERED/S", "ANSWERED/S", "P50 MS", "P99 MS", "MAX MS", "BUSY", "SILENT", "GENERATOR"];

function row(name: string, result: WireResult): string[] {
  const { duePerSecond, answeredPerSecond, p50Ms, p99Ms, maxMs, busy, unanswered, generatorCpu } = result;
  const figures = [duePerSecond, answeredPerSecond, p50Ms, p99Ms, maxMs, busy, unanswered];
  return [name, ...figures.map((figure) => String(Math.round(figure))), `${generatorCpu.toFixed(2)} cores`];
}

interface Saturation extends Omit<WireTask, "measureMs"> {
  readonly load: { readonly type: "closed"; readonly loops: number };
  /** The best throughput of the tries. */
  readonly perSecond: number;
}

/** Made ahead, of what such a load may need in that time: else the generator takes from the machine what it offers. */
function madeAhead(perSecond: number, measureMs: number): number {
  return Math.ceil((MADE_FOR * perSecond * (WARMUP_MS + measureMs)) / 1_000);
}

/** Puts that one session has under way. */
function underWayEach({ load, identities, sessionsEach }: Saturation): number {
  return Math.max(1, Math.round(load.loops / (identities * sessionsEach)));
}

/** The closed loop that saturates, as a load to be run again and again. */
async function saturating(
  cluster: BenchCluster,
  { valueBytes, concurrency, say }: OverloadOptions,
): Promise<Saturation> {
  const common = { file: cluster.file, identities: 8, sessionsEach: 4, keys: KEYS, valueBytes, warmupMs: WARMUP_MS };
  const tries: { loops: number; result: WireResult }[] = [];
  for (const loops of concurrency > 0 ? [concurrency] : LOOPS) {
    const result = await wireLoad({ ...common, load: { type: "closed", loops }, measureMs: 4_000 });
    tries.push({ loops, result });
  }
  const best = Math.max(...tries.map(({ result }) => result.answeredPerSecond));
  const knee = tries.find(({ result }) => result.answeredPerSecond >= KNEE * best)?.loops ?? 0;
  say(
    `${tableText(
      COLUMNS,
      tries.map(({ loops, result }) => row(`closed, ${loops} under way`, result)),
    )}\n`,
  );
  return { ...common, load: { type: "closed", loops: knee }, perSecond: best };
}

/**
 * Twice what saturates, between two halves of saturation that together take as long: what happens once in a while
 * happens in both, and a machine that changes its pace in the meantime has it on either side.
 */
async function overloaded(
  cluster: BenchCluster,
  options: OverloadOptions,
): Promise<{ verdicts: Verdict[]; peak: number }> {
  const { seconds, valueBytes, say } = options;
  const saturation = await saturating(cluster, options);
  const halfMs = seconds * 500;
  const made = madeAhead(saturation.perSecond, halfMs);
  const half = (): Promise<WireResult> => wireLoad({ ...saturation, made, measureMs: halfMs });
  const first = await half();
  const before = await cluster.leadership();
  const memory = new MemoryWatch(cluster);
  const perSecond = OFFERED_TIMES * first.answeredPerSecond;
  const { result, other } = await withOtherClient(cluster, {
    file: cluster.file,
    identities: 8,
    sessionsEach: 8,
    keys: KEYS,
    valueBytes,
    // In writes as large as those of the closed loop, whose sessions are answered, and ask again, a batch at a time.
    load: { type: "open", perSecond, together: underWayEach(saturation) },
    made: madeAhead(perSecond, seconds * 1_000),
    warmupMs: WARMUP_MS,
    measureMs: seconds * 1_000,
  });
  const { growth, rssMax, text } = await memory.stop();
  const after = await cluster.leadership({ from: before.regency });
  const second = await half();
  const rows = [
    row("saturation, first half", first),
    row(`open, ${OFFERED_TIMES} times the first half`, result),
    row("saturation, second half", second),
  ];
  say(`${tableText(COLUMNS, rows)}\n${text}\n`);
  const peak = (first.answeredPerSecond + second.answeredPerSecond) / 2;
  const p99Ms = (first.p99Ms + second.p99Ms) / 2;
  const goodput = result.answeredPerSecond / peak;
  const mib = (rssMax / 2 ** 20).toFixed(0);
  const verdicts = [
    {
      promise: `goodput at ${OFFERED_TIMES} times saturation at least ${GOODPUT_MIN} of the peak`,
      measured: goodput.toFixed(3),
      kept: goodput >= GOODPUT_MIN,
    },
    {
      promise: `p99 of what is let in at most ${P99_MS_MAX} ms`,
      measured: `${Math.round(result.p99Ms)} ms, against ${Math.round(p99Ms)} ms at saturation`,
      kept: result.p99Ms <= P99_MS_MAX,
    },
    {
      promise: `memory bounded: last third at most ${RSS_GROWTH_MAX} of the first, never above 1 GiB`,
      measured: `${growth.toFixed(2)}, at most ${mib} MiB`,
      kept: growth <= RSS_GROWTH_MAX && rssMax <= RSS_BYTES_MAX,
    },
    {
      promise: "nobody blames the leader for the load",
      measured: `${after.regency - before.regency} leader changes`,
      kept: after.regency === before.regency,
    },
    {
      promise: "no put of another client fails",
      measured: `${other.failed} of ${other.puts} failed, the slowest took ${Math.round(other.slowestMs)} ms`,
      kept: other.failed === 0 && other.puts > 0,
    },
  ];
  return { verdicts, peak };
}

interface OtherClient {
  puts: number;
  failed: number;
  slowestMs: number;
}

/** Runs a load while an SDK client with default settings sends one put at a time. */
async function withOtherClient(
  cluster: BenchCluster,
  task: WireTask,
): Promise<{ result: WireResult; other: OtherClient }> {
  const kv = await connect({ cluster: cluster.file, identity: newIdentity() });
  const other: OtherClient = { puts: 0, failed: 0, slowestMs: 0 };
  const write = async (): Promise<void> => {
    const endMs = performance.now() + task.warmupMs + task.measureMs;
    while (performance.now() < endMs) {
      const sentMs = performance.now();
      await kv.put("other", String(other.puts++)).catch(() => other.failed++);
      other.slowestMs = Math.max(other.slowestMs, performance.now() - sentMs);
      await sleep(OTHER_PAUSE_MS);
    }
  };
  try {
    let writing = Promise.resolve();
    const result = await wireLoad(task, () => {
      writing = write();
    });
    await writing;
    return { result, other };
  } finally {
    await kv.close();
  }
}

/** Resident memory of every replica, once a second. */
class MemoryWatch {
  readonly #cluster: BenchCluster;
  readonly #rss = new Map<number, number[]>();
  readonly #timer: NodeJS.Timeout;
  readonly #pending: number[] = [];

  constructor(cluster: BenchCluster) {
    this.#cluster = cluster;
    this.#timer = setInterval(() => void this.#sample(), 1_000);
  }

  async #sample(): Promise<void> {
    for (const id of this.#cluster.ids) {
      const kib = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${this.#cluster.pid(id)}/status`, "latin1"))?.[1];
      this.#rss.set(id, [...(this.#rss.get(id) ?? []), Number(kib ?? 0) * 1_024]);
    }
    const detail = await this.#cluster.detail(0);
    if (detail?.queues) this.#pending.push(detail.queues.pendingRequests ?? 0);
  }

  async stop(): Promise<{ growth: number; rssMax: number; text: string }> {
    clearInterval(this.#timer);
    const mean = (values: readonly number[]): number => values.reduce((sum, one) => sum + one, 0) / values.length;
    let growth = 0;
    let rssMax = 0;
    const rows: string[][] = [];
    for (const [id, all] of this.#rss) {
      const third = Math.max(1, Math.floor(all.length / 3));
      const thirds = [all.slice(0, third), all.slice(third, -third), all.slice(-third)].map((part) => mean(part));
      growth = Math.max(growth, (thirds[2] as number) / (thirds[0] as number));
      rssMax = Math.max(rssMax, ...all);
      rows.push([String(id), ...[...thirds, Math.max(...all)].map((one) => (one / 2 ** 20).toFixed(0))]);
    }
    const queue = `requests pending at replica 0: at most ${Math.max(0, ...this.#pending)}`;
    const text = `${tableText(["REPLICA", "RSS MIB, FIRST THIRD", "SECOND", "LAST", "HIGHEST"], rows)}${queue}\n`;
    return { growth, rssMax, text };
  }
}

/**
 * Ten clients of the SDK, alone and beside a flood, several times each; which comes first changes from round to round.
 */
async function fairness(
  cluster: BenchCluster,
  { seconds, valueBytes, loops, rounds, say }: OverloadOptions,
  flood: { readonly perSecond: number; readonly valueBytes: number },
): Promise<Verdict[]> {
  const measureMs = Math.min(15_000, seconds * 500);
  const clients: Kv<Uint8Array>[] = [];
  try {
    for (let index = 0; index < POLITE_CLIENTS; index++) {
      clients.push(await connect({ cluster: cluster.file, identity: newIdentity(), codec: bytes, timeoutMs: 30_000 }));
    }
    const polite = (): Promise<PoliteResult> => politeLoad(clients, { loops, valueBytes, measureMs });
    const alone: PoliteResult[] = [];
    const beside: PoliteResult[] = [];
    const floods: WireResult[] = [];
    const undisturbed = async (): Promise<void> => void alone.push(await polite());
    const disturbed = async (): Promise<void> => {
      let began = (): void => {};
      const beginning = new Promise<void>((resolve) => {
        began = resolve;
      });
      const floodMs = ONSET_MS + measureMs;
      const task: WireTask = {
        file: cluster.file,
        identities: 1,
        sessionsEach: 32,
        keys: KEYS,
        valueBytes: flood.valueBytes,
        made: flood.valueBytes <= MADE_BYTES_MAX ? madeAhead(flood.perSecond, floodMs) : 0,
        load: { type: "open", perSecond: flood.perSecond, together: 1 },
        warmupMs: 1_000,
        measureMs: floodMs,
      };
      const flooding = wireLoad(task, began);
      await Promise.race([beginning, flooding]);
      beside.push(await polite());
      floods.push(await flooding);
    };
    for (let round = 0; round < rounds; round++) {
      const [first, second] = round % 2 === 0 ? [undisturbed, disturbed] : [disturbed, undisturbed];
      await first();
      await second();
    }
    const kept = sumOf(beside) / sumOf(alone);
    const each = clients.map((_, at) => sumOf(beside, at) / sumOf(alone, at));
    const worst = Math.min(...each);
    const name = `${Math.round(flood.perSecond)}/s of ${flood.valueBytes} bytes`;
    const rows = alone.map((one, round) => [
      String(round + 1),
      one.perSecond.toFixed(0),
      (beside[round]?.onsetPerSecond ?? 0).toFixed(0),
      (beside[round]?.perSecond ?? 0).toFixed(0),
      (floods[round]?.answeredPerSecond ?? 0).toFixed(0),
      String(one.errors + (beside[round]?.errors ?? 0)),
    ]);
    say(`a flood of ${name} by one client, ${POLITE_CLIENTS} others with ${loops} puts under way each\n`);
    say(`${tableText(["ROUND", "ALONE/S", "FLOOD'S ONSET/S", "AFTER IT/S", "FLOOD ANSWERED/S", "ERRORS"], rows)}\n`);
    return [
      {
        promise: `${POLITE_CLIENTS} clients keep ${POLITE_KEPT_MIN} of what they have alone after ${ONSET_MS / 1_000} s of ${name}`,
        measured: `${kept.toFixed(3)} together, ${worst.toFixed(3)} the worst of them`,
        kept: kept >= POLITE_KEPT_MIN && worst >= POLITE_KEPT_MIN * 0.9,
      },
    ];
  } finally {
    await Promise.all(clients.map((kv) => kv.close()));
  }
}

interface PoliteResult {
  /** During the first `ONSET_MS`, which the other rates exclude. */
  readonly onsetPerSecond: number;
  readonly perSecond: number;
  readonly each: readonly number[];
  readonly errors: number;
}

function sumOf(results: readonly PoliteResult[], client?: number): number {
  return results.reduce(
    (sum, { perSecond, each }) => sum + (client === undefined ? perSecond : (each[client] ?? 0)),
    0,
  );
}

async function politeLoad(
  clients: readonly Kv<Uint8Array>[],
  { loops, valueBytes, measureMs }: { loops: number; valueBytes: number; measureMs: number },
): Promise<PoliteResult> {
  const beganMs = performance.now() + ONSET_MS;
  const endMs = beganMs + measureMs;
  const value = new Uint8Array(valueBytes).fill(120);
  const counts = clients.map(() => 0);
  let errors = 0;
  let onsetPuts = 0;
  const loop = async (client: number): Promise<void> => {
    while (performance.now() < endMs) {
      try {
        await (clients[client] as Kv<Uint8Array>).put(`polite/${client}/${Math.floor(Math.random() * 1_000)}`, value);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        errors++;
        continue;
      }
      const nowMs = performance.now();
      if (nowMs < beganMs) onsetPuts++;
      else if (nowMs < endMs) counts[client] = (counts[client] ?? 0) + 1;
    }
  };
  await Promise.all(clients.flatMap((_, client) => Array.from({ length: loops }, () => loop(client))));
  const each = counts.map((count) => (count * 1_000) / measureMs);
  const onsetPerSecond = (onsetPuts * 1_000) / ONSET_MS;
  return { onsetPerSecond, perSecond: each.reduce((sum, one) => sum + one, 0), each, errors };
}

async function main(): Promise<void> {
  const { value, ...options } = numbersFrom({ seconds: 60, value: 100, loops: 8, rounds: 5, concurrency: 0 });
  const say: Say = (text) => void process.stdout.write(text);
  const verdicts = await runOverload({ ...options, valueBytes: value, say });
  const rows = verdicts.map(({ promise, measured, kept }) => [kept ? "PASS" : "FAIL", promise, measured]);
  say(tableText(["", "PROMISE", "MEASURED"], rows));
  if (verdicts.some(({ kept }) => !kept)) process.exitCode = 1;
}

await evaluate("overload", MINUTES_MAX, main);
