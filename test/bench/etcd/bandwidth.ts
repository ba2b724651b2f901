/**
 * Large writes and recovery when each member's link is limited by a proxy. "Of the link" is the share of what the
 * leader's uplink can carry to the other members. During the writes, another client makes a small put five times a
 * second.
 *
 *   npm run bench -- bandwidth --etcd FILE          all cases; without --etcd only Quorate, whose recovery alone is measured
 *   npm run bench -- bandwidth --cases one-20,recovery-20 --seconds 10
 *   npm run bench -- bandwidth --cases many-20 --mbit 8 --rtt 50 --mode cft
 *
 * Cases, each with its Mbit/s, which --mbit replaces: one-50, one-20 (one writer of 1.4 MB), many-100, many-20 (50
 * writers of 100 KB), seven-100 (seven replicas, four writers of 1.4 MB), recovery-5, recovery-20, recovery-100 (a
 * replica has lost its disk).
 */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd3 } from "etcd3";
import { newIdentity } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import { BYTES_PER_MBIT } from "../../simulation/bandwidth.ts";
import { BenchCluster, type BenchClusterOptions, sizeFrom } from "../harness/bench-cluster.ts";
import type { DelayProxy } from "../harness/delay-proxy.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";
import { watchRecovery } from "../harness/recovery-watch.ts";
import { Sites } from "../harness/sites.ts";
import { Records } from "../load/records.ts";
import { EtcdCluster, type EtcdPrograms, findEtcd } from "./etcd-cluster.ts";
import { selected } from "./systems.ts";

const MINUTES_MAX = 30;
const REQUEST_TIMEOUT_MS = 2_000;
const WRITER_TIMEOUT_MS = 30_000;
const SMALL_PUT_MS_MAX = 5_000;
const PAUSE_MS = 200;
const AMPLIFICATION_MAX = 1.4;
const RECORD_BYTES = 10_000;

interface Case {
  readonly name: string;
  readonly mbit: number;
  readonly replicas?: number;
}

interface Writes extends Case {
  readonly writers: number;
  readonly valueBytes: number;
  readonly shareMin: number;
}

interface LostDisk extends Case {
  readonly stateBytes: number;
}

const LARGE = { writers: 1, valueBytes: 1_400_000, shareMin: 0.7 };
const MANY = { writers: 50, valueBytes: 100_000, shareMin: 0.8 };
const CASES: readonly (Writes | LostDisk)[] = [
  { ...LARGE, name: "one-50", mbit: 50 },
  { ...LARGE, name: "one-20", mbit: 20 },
  { ...MANY, name: "many-100", mbit: 100 },
  { ...MANY, name: "many-20", mbit: 20 },
  { ...LARGE, name: "seven-100", mbit: 100, writers: 4, replicas: 7 },
  { name: "recovery-5", mbit: 5, stateBytes: 15e6 },
  { name: "recovery-20", mbit: 20, stateBytes: 40e6 },
  { name: "recovery-100", mbit: 100, stateBytes: 100e6 },
];

interface Run {
  readonly findings: Findings;
  /** Without a limit, which is set when the measurement begins. */
  readonly sites: Sites;
  readonly size: { readonly mode: Mode; readonly replicas: number };
  readonly seconds: number;
}

type Put = (key: string, value: Buffer) => Promise<unknown>;

interface Target {
  readonly proxy: DelayProxy | null;
  readonly members: number;
  readonly large: Put;
  readonly small: Put;
}

type Figures = Record<"share" | "amplification" | "failed" | "longestMs", number>;

async function measure({ proxy, members, large, small }: Target, load: Writes, seconds: number): Promise<Figures> {
  const value = randomBytes(load.valueBytes);
  await Promise.all([large, small].map((put) => put("small", Buffer.of(0))));
  await proxy?.limit(load.mbit);
  const sentBefore = (await proxy?.sentBytes()) ?? 0;
  const sinceMs = performance.now();
  const running = (): boolean => performance.now() < sinceMs + seconds * 1_000;
  let [puts, failed, longestMs, lastMs] = [0, 0, 0, sinceMs];
  const fail = (): Promise<void> => {
    failed++;
    return sleep(PAUSE_MS);
  };
  const write = async (_: unknown, writer: number): Promise<void> => {
    while (running()) await large(`k/${writer}`, value).then(() => puts++, fail);
    lastMs = performance.now();
  };
  const bystand = async (): Promise<void> => {
    while (running()) {
      const begunMs = performance.now();
      await small("small", Buffer.of(1)).catch(fail);
      longestMs = Math.max(longestMs, performance.now() - begunMs);
      await sleep(PAUSE_MS);
    }
  };
  await Promise.all([bystand(), ...Array.from({ length: load.writers }, write)]);
  const needed = puts * load.valueBytes * (members - 1);
  const share = needed / (((lastMs - sinceMs) / 1_000) * load.mbit * BYTES_PER_MBIT);
  return { share, amplification: (((await proxy?.sentBytes()) ?? 0) - sentBefore) / needed, failed, longestMs };
}

const percent = (share: number): string => `${Math.round(100 * share)}%`;

function optionsOf({ size, sites }: Run, { replicas = size.replicas }: Case): BenchClusterOptions {
  const { server } = programsIn("dist");
  return { mode: size.mode, replicas, sites, server, clients: "open", requestTimeoutMs: REQUEST_TIMEOUT_MS };
}

function writesOfQuorate(run: Run, load: Writes): Promise<void> {
  return BenchCluster.during(optionsOf(run, load), async (cluster) => {
    const writer = await cluster.connectBytes({ timeoutMs: WRITER_TIMEOUT_MS });
    const other = await cluster.connectBytes({ timeoutMs: SMALL_PUT_MS_MAX, identity: newIdentity(nodeCrypto) });
    const large: Put = (key, value) => writer.put(key, value);
    const small: Put = (key, value) => other.put(key, value);
    const before = await cluster.leadership();
    const target = { proxy: cluster.proxy, members: cluster.ids.length, large, small };
    const { share, amplification, failed, longestMs } = await measure(target, load, run.seconds);
    const changes = (await cluster.leadership()).regency - before.regency;
    const { findings } = run;
    const { name, shareMin } = load;
    findings.require(`${name}: of the link`, `at least ${percent(shareMin)}`, percent(share), share >= shareMin);
    const sent = `${name}: bytes sent per byte stored, divided by n-1`;
    findings.require(
      sent,
      `at most ${AMPLIFICATION_MAX}`,
      amplification.toFixed(2),
      amplification <= AMPLIFICATION_MAX,
    );
    findings.require(`${name}: leader changes, failed puts`, "0, 0", `${changes}, ${failed}`, changes + failed === 0);
    findings.note(`${name}: longest small put`, `${Math.round(longestMs)} ms`);
  });
}

async function writesOfEtcd({ findings, sites, seconds }: Run, load: Writes, programs: EtcdPrograms): Promise<void> {
  const cluster = await EtcdCluster.start(programs, sites);
  const clients: Etcd3[] = [];
  const connect = (timeoutMs: number): Put => {
    const client = new Etcd3({
      hosts: cluster.urls.slice(0, 1),
      grpcOptions: { "grpc.use_local_subchannel_pool": 1, "grpc.enable_http_proxy": 0 },
      defaultCallOptions: () => ({ deadline: Date.now() + timeoutMs }),
    });
    clients.push(client);
    return (key, value) => client.put(key).value(value).exec();
  };
  try {
    await cluster.leadAtFirst();
    const puts = { large: connect(WRITER_TIMEOUT_MS), small: connect(SMALL_PUT_MS_MAX) };
    const seen = await measure({ proxy: cluster.proxy, members: cluster.urls.length, ...puts }, load, seconds);
    const name = `${load.name}, etcd ${programs.version}`;
    findings.note(`${name}: of the link, bytes sent`, `${percent(seen.share)}, ${seen.amplification.toFixed(2)}`);
    findings.note(`${name}: failed puts, longest small put`, `${seen.failed}, ${Math.round(seen.longestMs)} ms`);
  } finally {
    for (const client of clients) client.close();
    await cluster.close();
  }
}

function recovery(run: Run, lost: LostDisk): Promise<void> {
  const { name, mbit, stateBytes } = lost;
  return BenchCluster.during(optionsOf(run, lost), async (cluster) => {
    const kv = await cluster.connectBytes({ timeoutMs: WRITER_TIMEOUT_MS });
    await new Records(stateBytes / RECORD_BYTES, RECORD_BYTES).fill([kv], () => undefined);
    await cluster.agreement();
    const { leader } = await cluster.leadership();
    const victim = cluster.ids.find((id) => id !== leader) as number;
    await cluster.wipe(victim);
    await cluster.proxy?.limit(mbit);
    const linkS = stateBytes / (mbit * BYTES_PER_MBIT);
    const mostS = 1.5 * linkS + 10;
    const tookS = (await watchRecovery(cluster, victim, 5_000 * mostS)).totalMs / 1_000;
    const seen = `${tookS.toFixed(1)} s, ${(tookS / linkS).toFixed(2)} times the link's time`;
    run.findings.require(`${name}: ${stateBytes / 1e6} MB`, `at most ${mostS.toFixed(0)} s`, seen, tookS <= mostS);
  });
}

async function main(): Promise<void> {
  const options = numbersFrom({ seconds: 20 }, ["etcd", "cases", "mode", "replicas"]);
  const etcd = options.etcd === undefined ? null : findEtcd(options);
  const chosen = Sites.chosen() ?? Sites.even(0);
  const findings = new Findings();
  const run = { findings, sites: chosen.withLinks({ mbit: null }), size: sizeFrom(options), seconds: options.seconds };
  for (const usual of selected(CASES, ({ name }) => name, options.cases)) {
    const mbit = chosen.links.mbit ?? usual.mbit;
    const one = { ...usual, mbit, name: usual.name.replace(/\d+$/, String(mbit)) };
    process.stderr.write(`${one.name}\n`);
    if ("stateBytes" in one) await recovery(run, one);
    else {
      await writesOfQuorate(run, one);
      if (etcd && one.replicas === undefined) await writesOfEtcd(run, one, etcd);
    }
  }
  conclude(findings, options.json);
}

await evaluate("bandwidth", MINUTES_MAX, main);
