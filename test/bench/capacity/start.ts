/**
 * Measures how long the start of a replica takes, and how much memory it needs, with one version of each key and with
 * more of them, in alternation. A start ends when the replica has executed a put. Each cluster has only one replica,
 * because the others would do the same.
 *
 *   npm run bench -- start --keys 1000000 --versions 10 --value-bytes 100 --rounds 3
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { submitStatement } from "../../../admin/members/statements.ts";
import { cpuUsOfStat } from "../../../cli/bench/cpu.ts";
import { systemClock } from "../../../client/base/clock.ts";
import { storedViews } from "../../../client/connections/view-follower.ts";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { bytes, connect, type Kv, op } from "../../../client/index.ts";
import { SessionNumbers } from "../../../client/requests/session-opening.ts";
import { Session } from "../../../client/session/session.ts";
import { wsTransport } from "../../../client/transports/transport-ws.ts";
import { HISTORY_CHANGES_MAX } from "../../../protocol/base/limits.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import { signStatement } from "../../../protocol/ordering/administration.ts";
import { encodeRetention } from "../../../protocol/ordering/settings.ts";
import { compiled } from "../../support/programs.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { type Case, compareInterleaved, type Figure, type Rounds, ratioOf } from "../harness/interleaved.ts";
import { Records } from "../load/records.ts";

const MINUTES_MAX = 60;
const REQUEST_TIMEOUT_MS = 10_000;
const START_MS_MAX = 600_000;
const REPLICA = 0;
const PUTS_PER_TXN = 500;
const AT_ONCE = 8;
const RATIO_MAX = 2.5;

interface Starts {
  /** In seconds, like `stopped` and `cpu`. */
  readonly killed: number;
  readonly stopped: number;
  readonly cpu: number;
  readonly mib: number;
  readonly isWhole: boolean;
}

const TIMES: readonly Figure<Starts>[] = [
  { name: "s after a kill", digits: 2, of: ({ killed }) => killed },
  { name: "s after a stop", digits: 2, of: ({ stopped }) => stopped },
];
const FIGURES: readonly Figure<Starts>[] = [
  ...TIMES,
  { name: "s of CPU", digits: 2, of: ({ cpu }) => cpu },
  { name: "MiB", digits: 0, of: ({ mib }) => mib },
];

/** Orders a HISTORY statement, so that the store keeps all versions that this program writes. */
async function keepAllVersions(cluster: BenchCluster): Promise<void> {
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
    const signed = signStatement(of.id, { type: "history", ...times, body }, [
      { signKey: identity.signKey, sign: nodeCrypto.signer(identity.signSeed) },
    ]);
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

/**
 * The memory of the process itself, without the tables of LevelDB, which the system may drop from memory at any time.
 */
function ownMib(cluster: BenchCluster): number {
  const status = readFileSync(`/proc/${cluster.pid(REPLICA)}/status`, "utf8");
  return Math.round(Number(/^RssAnon:\s+(\d+) kB$/m.exec(status)?.[1]) / 1_024);
}

function connected(cluster: BenchCluster): Promise<Kv<Uint8Array>> {
  return connect({ cluster: cluster.clusterPath, timeoutMs: START_MS_MAX, codec: bytes });
}

/** Writes the versions, and kills the replica as soon as it has answered the last write. */
async function fill(cluster: BenchCluster, records: Records, versions: number): Promise<void> {
  await using kv = await connected(cluster);
  // A read waits until a new cluster has reached its level.
  await kv.count();
  await keepAllVersions(cluster);
  for (let version = 1; version <= versions; version++) await writeAll(kv, records, version);
  process.stderr.write(`versions of each key: ${versions}; written with ${ownMib(cluster)} MiB\n`);
  await cluster.kill(REPLICA);
}

/** In seconds. */
async function timedStart(cluster: BenchCluster): Promise<number> {
  const sinceMs = performance.now();
  await cluster.startOne(REPLICA);
  await cluster.isBack(REPLICA, 0, START_MS_MAX);
  await using kv = await connected(cluster);
  await kv.put("started", Uint8Array.of(1));
  return (performance.now() - sinceMs) / 1_000;
}

/** The replica was killed before, and is killed again, so that it does not disturb the other one. */
async function starts(cluster: BenchCluster, records: Records, versions: number): Promise<Starts> {
  const killed = await timedStart(cluster);
  const cpuUs = cpuUsOfStat(readFileSync(`/proc/${cluster.pid(REPLICA)}/stat`, "latin1")) ?? Number.NaN;
  const mib = ownMib(cluster);
  cluster.signal(REPLICA, "SIGTERM");
  await cluster.server(REPLICA).exited;
  const stopped = await timedStart(cluster);
  await using kv = await connected(cluster);
  let kept = 0;
  for await (const _ of kv.history(records.key(0), { keysOnly: true })) kept++;
  const isWhole = kept === versions && (await kv.count()) === records.count + 1;
  await cluster.kill(REPLICA);
  return { killed, stopped, cpu: cpuUs / 1e6, mib, isWhole };
}

async function main(): Promise<void> {
  const options = numbersFrom({ keys: 1_000_000, versions: 10, "value-bytes": 100, rounds: 3 });
  const records = new Records(options.keys, options["value-bytes"]);
  const local = { replicas: 1, requestTimeoutMs: REQUEST_TIMEOUT_MS, server: compiled("server/main") };
  const caseOf = async (cluster: BenchCluster, versions: number): Promise<Case<Starts>> => {
    await fill(cluster, records, versions);
    return { name: `versions: ${versions}`, measure: () => starts(cluster, records, versions) };
  };
  const [one, many] = (await BenchCluster.during(local, async (first) => {
    const single = await caseOf(first, 1);
    return BenchCluster.during(local, async (second) =>
      compareInterleaved([single, await caseOf(second, options.versions)], FIGURES, options.rounds),
    );
  })) as [Rounds<Starts>, Rounds<Starts>];
  const findings = new Findings();
  for (const figure of TIMES) {
    const ratio = ratioOf(figure, many, one);
    const what = `${figure.name}, ${many.name} / ${one.name}`;
    findings.require(what, `at most ${RATIO_MAX}`, ratio.toFixed(2), ratio <= RATIO_MAX);
  }
  const isWhole = [...one.rounds, ...many.rounds].every((round) => round.isWhole);
  findings.require("all keys, and all versions of the first", "yes", isWhole ? "yes" : "no", isWhole);
  conclude(findings, options.json);
}

await evaluate("start-up", MINUTES_MAX, main);
