/**
 * Measures many leases (docs/internals/store.md, "Leases"): the memory and CPU time that they need, and how exactly
 * they end. Each lease has one key, and a watch tells when this key is deleted. The leases are renewed one group after
 * the other during `spread` seconds, as many clients would do it; with 0 all of them end together. The second time all
 * replicas are frozen for `frozen` seconds before the leases end. This may cost each lease at most 1 s of its time. The
 * third time, the SDK of one client renews all leases, and then this client stops.
 *
 *   npm run bench -- leases --leases 100000 --seconds 60 --spread 20 --frozen 20
 */
import { readFileSync } from "node:fs";
import { CpuMeter, type CpuSnapshot } from "../../../cli/bench/cpu.ts";
import { connect, type Kv } from "../../../client/index.ts";
import { fromHex, hex } from "../../../protocol/base/bytes.ts";
import {
  decodeStoreResult,
  encodeStoreCommand,
  type StoreCommand,
  type StoreResult,
} from "../../../protocol/store/store-commands.ts";
import { compiled } from "../../support/programs.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";

const MINUTES_MAX = 20;
const REQUEST_TIMEOUT_MS = 2_000;
const TIMEOUT_MS = 120_000;
const LATE_MS_MAX = 2_000;
const EARLY_MS_MAX = 1_000;
/** The replicas are frozen this long after the last renewal. */
const FREEZE_AFTER_MS = 3_000;
/** So many leases are renewed by one command. */
const GROUP = 1_000;
const PREFIX = "leased/";

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

interface Run {
  readonly cluster: BenchCluster;
  readonly kv: Kv<string>;
  readonly findings: Findings;
  readonly cpu: CpuMeter;
}

/** Sends a command that the SDK would otherwise send by itself, so that only this program renews the leases. */
async function ordered(kv: Kv<string>, command: StoreCommand): Promise<StoreResult> {
  return decodeStoreResult(await kv.service.invokeOrdered(encodeStoreCommand(command)));
}

/** Resident memory of all replicas in MiB. */
function resident(cluster: BenchCluster): string {
  const pages = cluster.ids.map((id) =>
    /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${cluster.pid(id)}/status`, "utf8")),
  );
  return pages.map((found) => Math.round(Number(found?.[1]) / 1_024)).join(", ");
}

/** The mean CPU time of a replica between two moments, in milliseconds. */
function cpuMs(before: CpuSnapshot, after: CpuSnapshot): number {
  const spent = [...after.replicasUs].map(([id, us]) => (us ?? Number.NaN) - (before.replicasUs.get(id) ?? Number.NaN));
  return spent.reduce((sum, us) => sum + us, 0) / spent.length / 1_000;
}

async function grantAll(kv: Kv<string>, count: number, seconds: number): Promise<string[]> {
  const grant = async (_: unknown, index: number): Promise<string> => {
    const result = await ordered(kv, { type: "grantLease", id: null, seconds });
    if (result.type !== "leaseGranted") throw new Error(`no lease: ${JSON.stringify(result)}`);
    const lease = hex(result.id);
    await kv.put(`${PREFIX}${index}`, "", { lease });
    return lease;
  };
  return await Promise.all(Array.from({ length: count }, grant));
}

/** A lease must end between these two times, if no replica is frozen. */
interface Due {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Renews all leases, one group after the other. */
async function renewAll(kv: Kv<string>, leases: readonly string[], { seconds, spread }: Options): Promise<Due[]> {
  const groups = Math.ceil(leases.length / GROUP);
  const renew = async (_: unknown, group: number): Promise<Due[]> => {
    await pause((spread * 1_000 * group) / groups);
    const sentMs = performance.now();
    const ids = leases.slice(group * GROUP, (group + 1) * GROUP).map((id) => fromHex(id));
    const result = await ordered(kv, { type: "keepLeases", ids });
    if (result.type !== "leasesKept" || result.seconds.includes(0)) throw new Error("a lease ended before its time");
    const due = { fromMs: sentMs + seconds * 1_000, toMs: performance.now() + seconds * 1_000 };
    return ids.map(() => due);
  };
  return (await Promise.all(Array.from({ length: groups }, renew))).flat();
}

/** The time at which the key of each lease was deleted. Resolves when all are deleted. */
async function endsOf(kv: Kv<string>, fromRevision: bigint, count: number): Promise<number[]> {
  const ends = new Array<number>(count).fill(0);
  let left = count;
  for await (const { key } of kv.watch({ prefix: PREFIX, fromRevision, puts: false, keysOnly: true })) {
    ends[Number(key.slice(PREFIX.length))] = performance.now();
    left -= 1;
    if (left === 0) break;
  }
  return ends;
}

interface Options {
  readonly leases: number;
  readonly seconds: number;
  readonly spread: number;
  readonly frozen: number;
}

/** Grants the leases, renews them once, and lets them end. */
async function lifetime({ cluster, kv, findings, cpu }: Run, options: Options): Promise<void> {
  const { leases: count, seconds, frozen } = options;
  const before = resident(cluster);
  const leases = await grantAll(kv, count, seconds);
  const { revision } = await kv.historyState();
  const ending = endsOf(kv, revision + 1n, count);
  const started = await cpu.read();
  const due = await renewAll(kv, leases, options);
  const renewed = await cpu.read();
  if (frozen === 0) {
    findings.note("resident memory of the replicas, before and with all leases", `${before}; ${resident(cluster)} MiB`);
    findings.note("CPU time of a replica to renew all leases once", `${cpuMs(started, renewed).toFixed(0)} ms`);
  } else {
    await pause(FREEZE_AFTER_MS);
    for (const id of cluster.ids) cluster.signal(id, "SIGSTOP");
    await pause(frozen * 1_000);
    for (const id of cluster.ids) cluster.signal(id, "SIGCONT");
  }
  const ends = await ending;
  if (frozen === 0) {
    const spent = cpuMs(renewed, await cpu.read());
    findings.note("CPU time of a replica until all leases have ended", `${spent.toFixed(0)} ms`);
  }
  const frozenMs = frozen * 1_000;
  const moved = due.map(({ fromMs, toMs }) => ({ fromMs: fromMs + frozenMs, toMs: toMs + frozenMs }));
  const earlyMs = ends.reduce((most, end, index) => Math.max(most, (moved[index]?.fromMs ?? 0) - end), -frozenMs);
  const earlyMax = frozen === 0 ? 0 : EARLY_MS_MAX;
  const name = frozen === 0 ? "" : ` after all replicas were frozen for ${frozen} s`;
  const early = `a lease ends too early by at most${name}`;
  findings.require(early, `<= ${secondsOf(earlyMax)}`, secondsOf(earlyMs), earlyMs <= earlyMax);
  const late = `a lease ends too late by at most${name}`;
  // After a standstill the replicas may replace the leader. Until a new leader orders batches, no lease ends.
  if (frozen > 0) findings.note(late, secondsOf(lateOf(ends, moved)));
  else requireInTime(findings, late, lateOf(ends, moved));
}

const secondsOf = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`;

/** How much too late the last lease ended. */
function lateOf(ends: readonly number[], due: readonly Pick<Due, "toMs">[]): number {
  return ends.reduce((most, end, index) => Math.max(most, end - (due[index]?.toMs ?? 0)), Number.NEGATIVE_INFINITY);
}

function requireInTime(findings: Findings, name: string, lateMs: number): void {
  findings.require(name, `<= ${secondsOf(LATE_MS_MAX)}`, secondsOf(lateMs), lateMs <= LATE_MS_MAX);
}

/** One client has all leases, and its SDK renews them. Then this client stops. */
async function abandoned({ cluster, kv, findings }: Run, { leases: count, seconds }: Options): Promise<void> {
  const holder = await connect({ cluster: cluster.clusterPath, timeoutMs: TIMEOUT_MS });
  const hold = async (_: unknown, index: number): Promise<string> => {
    const lease = await holder.lease(seconds);
    await holder.put(`${PREFIX}${index}`, "", { lease });
    return lease.id;
  };
  const ids = await Promise.all(Array.from({ length: count }, hold));
  const { revision } = await kv.historyState();
  // In this time, each lease is renewed at least once.
  await pause(seconds * 1_000 * 0.4);
  await holder.close();
  const ending = endsOf(kv, revision + 1n, count);
  const toMs = new Map<string, number>();
  // The listed times were true at the last batch. These puts make sure that it is not old.
  const puts = setInterval(() => void kv.put("now", ""), 50);
  for await (const { id, leftMs } of kv.leases()) toMs.set(id, performance.now() + leftMs);
  clearInterval(puts);
  const due = ids.map((id) => ({ toMs: toMs.get(id) ?? 0 }));
  requireInTime(findings, "a lease ends too late by at most after its client stopped", lateOf(await ending, due));
}

async function main(): Promise<void> {
  const options = numbersFrom({ leases: 100_000, seconds: 60, spread: 20, frozen: 20 });
  const findings = new Findings();
  const server = compiled("server/main");
  const cluster = await BenchCluster.start({ replicas: 4, requestTimeoutMs: REQUEST_TIMEOUT_MS, server });
  const kv = await connect({ cluster: cluster.clusterPath, timeoutMs: TIMEOUT_MS });
  try {
    const run = { cluster, kv, findings, cpu: await CpuMeter.open(cluster.file) };
    await lifetime(run, { ...options, frozen: 0 });
    if (options.frozen > 0) await lifetime(run, options);
    await abandoned(run, options);
  } finally {
    await kv.close();
    await cluster.close();
  }
  conclude(findings, options.json);
}

await evaluate("leases", MINUTES_MAX, main);
