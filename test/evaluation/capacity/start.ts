/**
 * Measures how long the start of a replica takes, and how much memory it needs, with many keys: first with one version of each key, then
 * with more of them. The cluster has only one replica, because the others would do the same.
 *
 *   npm run bench -- start --keys 1000000 --versions 10 --value-bytes 100
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { cpuUsOfStat } from "../../../cli/bench/cpu.ts";
import { signersOf, submitStatement } from "../../../client/admin/statements.ts";
import { systemClock } from "../../../client/base/clock.ts";
import { storedViews } from "../../../client/connections/view-follower.ts";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { bytes, connect, type Kv, op } from "../../../client/index.ts";
import { SessionNumbers } from "../../../client/public.ts";
import { Session } from "../../../client/session/session.ts";
import { wsTransport } from "../../../client/transports/transport-ws.ts";
import { HISTORY_CHANGES_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import { signStatement } from "../../../protocol/ordering/administration.ts";
import { encodeRetention } from "../../../protocol/ordering/settings.ts";
import { compiled } from "../../integration/programs.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { LocalCluster } from "../harness/local-cluster.ts";
import { Records } from "../load/records.ts";

const MINUTES_MAX = 60;
const REQUEST_TIMEOUT_MS = 10_000;
const START_MS_MAX = 600_000;
const REPLICA = 0;
const PUTS_PER_TXN = 500;
const AT_ONCE = 8;

/** Orders a HISTORY statement, so that the store keeps all versions that this program writes. */
async function keepAllVersions(cluster: LocalCluster): Promise<void> {
  const identity = await readIdentityFile(join(cluster.folder, "cluster", "admin.key"));
  const of = clusterOf(nodeCrypto, cluster.file);
  const session = new Session({
    cluster: of,
    identity,
    crypto: nodeCrypto,
    transport: wsTransport,
    clock: systemClock(),
    numbers: new SessionNumbers(),
    signed: of.signedRequests,
    ...(await storedViews(nodeCrypto, of.view, null)),
    store: null,
    administers: true,
  });
  try {
    await session.ready({ timeoutMs: 10_000 });
    const body = encodeRetention({ seconds: 1_000_000, changes: HISTORY_CHANGES_MAX, bytes: 2 ** 40 });
    const times = { number: Date.now() * 1_000, notAfterMs: Date.now() + 60_000 };
    const signed = signStatement(of.id, { type: "history", ...times, body }, signersOf(nodeCrypto, [identity]));
    await submitStatement(session, signed, { timeoutMs: 10_000 });
  } finally {
    await session.close();
  }
}

/** Writes every key once, in transactions. */
async function writeAll(kv: Kv<Uint8Array>, records: Records, round: number): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < records.count) {
      const from = next;
      next = Math.min(records.count, from + PUTS_PER_TXN);
      const indexes = Array.from({ length: next - from }, (_, offset) => from + offset);
      await kv
        .txn()
        .do(...indexes.map((index) => op.put(records.key(index), records.value(index, round))))
        .commit();
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, write));
}

/** The memory of the process itself, without the tables of LevelDB, which the system may drop from memory at any time. */
function ownMib(cluster: LocalCluster): number {
  const status = readFileSync(`/proc/${cluster.pid(REPLICA)}/status`, "utf8");
  return Math.round(Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1]) / 1_024);
}

/** Kills the replica and starts it again. */
async function restart(cluster: LocalCluster, versions: number, findings: Findings): Promise<void> {
  const writing = ownMib(cluster);
  await cluster.kill(REPLICA);
  const sinceMs = performance.now();
  await cluster.startOne(REPLICA);
  await cluster.isBack(REPLICA, 0, START_MS_MAX);
  const seconds = ((performance.now() - sinceMs) / 1_000).toFixed(1);
  const cpuUs = cpuUsOfStat(readFileSync(`/proc/${cluster.pid(REPLICA)}/stat`, "latin1")) ?? Number.NaN;
  const heap = (await cluster.detail(REPLICA)) as { readonly memory?: { readonly heapBytes: number } } | null;
  const heapMib = Math.round((heap?.memory?.heapBytes ?? Number.NaN) / 2 ** 20);
  const name = `versions of each key: ${versions}`;
  findings.note(`${name}; start`, `${seconds} s, with ${(cpuUs / 1e6).toFixed(1)} s of CPU time`);
  const memory = `${ownMib(cluster)} MiB, of which ${heapMib} MiB are heap; ${writing} MiB while the keys were written`;
  findings.note(`${name}; memory after the start`, memory);
}

async function main(): Promise<void> {
  const options = numbersFrom({ keys: 1_000_000, versions: 10, "value-bytes": 100 });
  const findings = new Findings();
  const records = new Records(options.keys, options["value-bytes"]);
  const server = compiled("server/main");
  const cluster = await LocalCluster.start({ replicas: 1, requestTimeoutMs: REQUEST_TIMEOUT_MS, server });
  const kv = await connect({ cluster: cluster.path, timeoutMs: 600_000, codec: bytes });
  try {
    await keepAllVersions(cluster);
    for (let version = 1; version <= options.versions; version++) {
      await writeAll(kv, records, version);
      process.stderr.write(`${version} versions are written\n`);
      if (version === 1 || version === options.versions) await restart(cluster, version, findings);
    }
    const count = await kv.count();
    findings.require("keys", String(options.keys), String(count), count === options.keys);
    let kept = 0;
    for await (const _ of kv.history(records.key(0), { keysOnly: true })) kept++;
    findings.require("versions of the first key", String(options.versions), String(kept), kept === options.versions);
  } finally {
    await kv.close();
    await cluster.close();
  }
  conclude(findings, options.json);
}

await evaluate("start-up", MINUTES_MAX, main);
