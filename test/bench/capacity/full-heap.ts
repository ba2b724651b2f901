/**
 * The heap of all replicas fills up: four kv-server processes take new keys until they refuse them, are killed
 * together, and start again. Then one of them loses its disk, large values arrive in a burst, and deletes make room.
 * Shows how many keys fit, what a replica takes, how long starts take, and that every key is still there.
 *
 *   npm run bench -- full-heap --heap-mib 512
 *   npm run bench -- full-heap --heap-mib 512 --key-bytes 1000
 *   npm run bench -- full-heap --heap-mib 2048 --keys 1000000
 */
import { readFileSync } from "node:fs";
import { bytes, connect, type Kv, QuorateError } from "../../../client/index.ts";
import { compiled } from "../../support/programs.ts";
import { BenchCluster, untilFound } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { Records } from "../load/records.ts";

const MINUTES_MAX = 60;
const REPLICAS = 4;
/** So that nobody is blamed for a machine that all replicas share. */
const REQUEST_TIMEOUT_MS = 10_000;
const BUNDLE = 1_000;
const BUNDLES = 8;
const MIB = 1024 * 1024;
const SAY_EVERY = 100_000;
/** Shown of each replica's log when something fails. */
const LOG_BYTES = 3_000;
const RECOVERY_MS_MAX = 1_800_000;
const ROOM_MS_MAX = 120_000;
const LARGE = new Uint8Array(MIB);
const LARGE_VALUES = 400;
const LARGE_AT_ONCE = 50;

const mib = (count: number): string => `${Math.round(count / MIB)} MiB`;
const seconds = (sinceMs: number): string => `${((performance.now() - sinceMs) / 1_000).toFixed(1)} s`;

/** With keys of any length from 16 bytes on. */
class Keys extends Records {
  readonly #padding: string;

  constructor(options: { keys: number; "value-bytes": number; "key-bytes": number }) {
    super(options.keys, options["value-bytes"]);
    this.#padding = "k".repeat(options["key-bytes"] - super.key(0).length);
  }

  override key(index: number): string {
    return super.key(index) + this.#padding;
  }
}

/** Writes new keys, at most so many; returns how many surely stand, and why no more were taken. */
async function fill(kv: Kv<Uint8Array>, records: Records): Promise<{ written: number; refusal: unknown }> {
  let written = 0;
  const bundle = async (): Promise<void> => {
    const keys = Array.from({ length: Math.min(BUNDLE, records.count - written) }, (_, index) => written + index);
    written += keys.length;
    await Promise.all(keys.map((index) => kv.put(records.key(index), records.value(index))));
  };
  for (let said = 0; written < records.count;) {
    const before = written;
    const done = await Promise.allSettled(Array.from({ length: BUNDLES }, () => bundle()));
    const refused = done.find((one) => one.status === "rejected");
    if (refused) return { written: before, refusal: refused.reason };
    if (written < said + SAY_EVERY) continue;
    said = written;
    process.stderr.write(`${written} keys\n`);
  }
  return { written, refusal: null };
}

/** Resident memory of each replica, now and at its peak. */
function resident(cluster: BenchCluster): string {
  const figures = cluster.ids.map((id) => {
    const text = readFileSync(`/proc/${cluster.pid(id)}/status`, "utf8");
    const kib = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, "m").exec(text)?.[1] ?? 0);
    return `${mib(kib("VmRSS") * 1024)} (peak ${mib(kib("VmHWM") * 1024)})`;
  });
  return figures.join(", ");
}

async function countKeys(kv: Kv<Uint8Array>, records: Records, written: number): Promise<number> {
  let next = 0;
  for await (const { key, value } of kv.range({ prefix: "record/" })) {
    if (next === written) break;
    if (key !== records.key(next) || Buffer.compare(value, records.value(next)) !== 0) break;
    next++;
  }
  return next;
}

interface Run {
  readonly cluster: BenchCluster;
  readonly records: Records;
  readonly findings: Findings;
  /** The first records, which are there for certain. */
  readonly written: number;
}

/** All end at once, without a clean stop: states are loaded and journals executed again. */
async function killAll({ cluster, findings }: Run): Promise<void> {
  await cluster.killAll();
  const sinceMs = performance.now();
  await Promise.all(cluster.ids.map((id) => cluster.startOne(id)));
  findings.note("all killed, all up again after", seconds(sinceMs));
}

/** A replica without its disk fetches everything from the others, and has to load it. */
async function loseDisk({ cluster, findings }: Run): Promise<void> {
  const { leader } = await cluster.leadership();
  const victim = cluster.ids.find((id) => id !== leader) as number;
  const sinceMs = performance.now();
  await cluster.wipe(victim);
  await cluster.startOne(victim);
  await cluster.isBack(victim, 0, RECOVERY_MS_MAX);
  findings.note(`replica ${victim} lost its disk and votes after`, seconds(sinceMs));
}

/** New and much larger values of keys that are there. */
async function burst(kv: Kv<Uint8Array>, { cluster, records, findings }: Run): Promise<void> {
  const sinceMs = performance.now();
  const failures = new Set<string>();
  for (let from = 0; from < LARGE_VALUES; from += LARGE_AT_ONCE) {
    const puts = Array.from({ length: LARGE_AT_ONCE }, (_, at) => kv.put(records.key(from + at), LARGE));
    for (const put of await Promise.allSettled(puts)) if (put.status === "rejected") failures.add(String(put.reason));
  }
  const seen = [...failures].join(", ") || "none";
  findings.require(`${LARGE_VALUES} values of ${mib(LARGE.length)}: failures`, "none", seen, failures.size === 0);
  findings.note("they took", seconds(sinceMs));
  findings.note("resident memory after it", resident(cluster));
}

/** Deletes every fourth key; then a new one is taken. */
async function makeRoom(kv: Kv<Uint8Array>, { records, written, findings }: Run): Promise<void> {
  for (let from = 0; from < written; from += 4 * BUNDLE) {
    const indexes = Array.from({ length: BUNDLE }, (_, at) => from + 4 * at).filter((index) => index < written);
    await Promise.all(indexes.map((index) => kv.delete(records.key(index))));
  }
  // A deleted key stays in memory as long as its history does.
  await kv.compact((await kv.historyState()).revision);
  const sinceMs = performance.now();
  await untilFound(ROOM_MS_MAX, "a new key to be taken", () =>
    kv.put("new", LARGE).then(
      () => true,
      () => null,
    ),
  );
  findings.note("a quarter deleted and compacted; a new key is taken after", seconds(sinceMs));
}

async function main(): Promise<void> {
  const options = numbersFrom({ "heap-mib": 512, "key-bytes": 16, "value-bytes": 16, keys: 100_000_000 });
  process.env.QUORATE_HEAP_MIB = String(options["heap-mib"]);
  const findings = new Findings();
  const records = new Keys(options);
  const server = compiled("server/main");
  const cluster = await BenchCluster.start({ replicas: REPLICAS, requestTimeoutMs: REQUEST_TIMEOUT_MS, server });
  const connected = (): Promise<Kv<Uint8Array>> =>
    connect({ cluster: cluster.clusterPath, timeoutMs: 120_000, codec: bytes });
  let kv = await connected();
  try {
    const sinceMs = performance.now();
    const { written, refusal } = await fill(kv, records);
    const run = { cluster, records, findings, written };
    findings.note("keys written", `${written} in ${seconds(sinceMs)}`);
    findings.note("resident memory per replica", resident(cluster));
    const details = await Promise.all(cluster.ids.map((id) => cluster.detail(id)));
    const uses = details.map((detail) => JSON.stringify((detail as { memory?: unknown } | null)?.memory));
    findings.note("heap per replica", uses.join("\n"));
    if (written < records.count) {
      const reason = refusal instanceof QuorateError ? String(refusal.detail.reason ?? refusal.code) : String(refusal);
      findings.require("the next key", "MEMORY_FULL", reason, reason === "MEMORY_FULL");
      const alarmed = details.filter((detail) => detail?.alarms.some(({ code }) => code === "MEMORY_LOW")).length;
      findings.require("replicas with the alarm", "at least a quorum", String(alarmed), alarmed >= REPLICAS - 1);
    }
    await kv.close();
    process.stderr.write(`${written} keys, then ${String(refusal)}; all are killed and started again\n`);
    await killAll(run);
    kv = await connected();
    const found = await countKeys(kv, records, written);
    findings.require("keys there after it", String(written), String(found), found === written);
    findings.note("resident memory after the start", resident(cluster));
    process.stderr.write(`${found} keys are there; one replica loses its disk, then large values arrive\n`);
    await loseDisk(run);
    await burst(kv, run);
    await makeRoom(kv, run);
    const ended = cluster.ids.filter((id) => cluster.server(id).ended);
    findings.require("replicas that ended", "none", ended.join(", ") || "none", ended.length === 0);
  } catch (error) {
    for (const id of cluster.ids) {
      const log = cluster.server(id).stderr;
      process.stderr.write(`replica ${id}: ${log.slice(-LOG_BYTES)}\n`);
    }
    throw error;
  } finally {
    await kv.close();
    await cluster.close();
  }
  conclude(findings, options.json);
}

await evaluate("full-heap", MINUTES_MAX, main);
