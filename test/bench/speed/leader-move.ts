/**
 * Three near sites and a far one, where the leader stands at first. Runs the command that `kv status` suggests, and
 * compares the median time of a lone put with the best that the distances allow with any leader. Also shows how long
 * ten busy clients wait during a move. The clients stand at one near site after another, and each figure is the median
 * over the rounds.
 *
 *   npm run bench -- leader-move
 *   npm run bench -- leader-move --clients-at 2 --rounds 1
 *
 * With --sites FILE, the first site should be the far one. --clients-at counts the sites from 0.
 */
import { median } from "../../../cli/bench/report.ts";
import { type Distance, putTimes } from "../../../cli/cluster/leader-advice.ts";
import { connect, type Kv } from "../../../client/index.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { clusterOf } from "../../../protocol/membership/cluster.ts";
import { run } from "../../support/programs.ts";
import { BenchCluster, untilFound } from "../harness/bench-cluster.ts";
import { conclude, evaluate, Findings, numbersFrom } from "../harness/findings.ts";
import { programsIn } from "../harness/programs.ts";
import { Sites } from "../harness/sites.ts";

const MINUTES_MAX = 15;
const TIMES_THE_BEST_MAX = 1.2;
/** The default T. After a leader fails, writes stop for 2 T. */
const TIMEOUT_MS = 1_000;
const BUSY_CLIENTS = 10;
const VALUE = "v".repeat(100);
/** The sites of test/bench/sites.txt, the far one first. */
const TABLE = [
  [1, 160, 150, 140],
  [160, 1, 10, 20],
  [150, 10, 1, 12],
  [140, 20, 12, 1],
];
/** Stands for the clients where a replica's id is expected. */
const CLIENTS = -1;

const programs = programsIn("dist");

interface Round {
  readonly leader: number;
  readonly beforeMs: number;
  readonly afterMs: number;
  /** The longest put during the move. */
  readonly longestMs: number;
}

async function kvSays(cluster: BenchCluster, args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run(programs.kv, ["--cluster", cluster.clusterPath, ...args]);
  if (code !== 0) throw new Error(`kv ${args.join(" ")}: exit code ${code}: ${stderr.trim()}`);
  return stdout;
}

/** Each client puts again and again until `work` is done. Returns all latencies. @throws if a put fails */
async function putsDuring(clients: readonly Kv<string>[], work: () => Promise<unknown>): Promise<number[]> {
  const latenciesMs: number[] = [];
  let done = false;
  const write = async (kv: Kv<string>, at: number): Promise<void> => {
    while (!done) {
      const sinceMs = performance.now();
      await kv.put(`key/${at}`, VALUE);
      latenciesMs.push(performance.now() - sinceMs);
    }
  };
  await Promise.all([work().finally(() => (done = true)), ...clients.map(write)]);
  return latenciesMs;
}

async function roundOn(cluster: BenchCluster, clients: readonly Kv<string>[], seconds: number): Promise<Round> {
  const wait = () => new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
  const lonePutMs = async (): Promise<number> => median(await putsDuring(clients.slice(0, 1), wait));
  await kvSays(cluster, ["leader", "move", "0"]);
  const beforeMs = await lonePutMs();
  const advised = await untilFound(20_000, "kv status to suggest a move", async () => {
    return /kv (leader move \d+)/.exec(await kvSays(cluster, ["status"]))?.[1]?.split(" ") ?? null;
  });
  const longestMs = Math.max(...(await putsDuring(clients, () => kvSays(cluster, advised).then(wait))));
  return { leader: Number(advised.at(-1)), beforeMs, afterMs: await lonePutMs(), longestMs };
}

function bestMs(cluster: BenchCluster, sites: Sites): number {
  const { view } = clusterOf(nodeCrypto, cluster.file);
  const distance: Distance = (from, to) =>
    from === CLIENTS || to === CLIENTS ? sites.toClients(Math.max(from, to)) : sites.between(from, to);
  return Math.min(...cluster.ids.map((leader) => putTimes(view, cluster.ids, distance, leader)(CLIENTS)));
}

async function main(): Promise<void> {
  const options = numbersFrom({ seconds: 2, rounds: 3 }, ["clients-at"]);
  const all = Sites.chosen() ?? new Sites(TABLE);
  const near = Array.from({ length: TABLE.length - 1 }, (_, at) => at + 1);
  const findings = new Findings();
  for (const site of options["clients-at"]?.split(",").map(Number) ?? near) {
    const sites = all.withClientsAt(site);
    const local = { replicas: TABLE.length, sites, requestTimeoutMs: TIMEOUT_MS, server: programs.server };
    await BenchCluster.during(local, async (cluster) => {
      const connecting = Array.from({ length: BUSY_CLIENTS }, () => connect({ cluster: cluster.clusterPath }));
      const clients = await Promise.all(connecting);
      const rounds: Round[] = [];
      try {
        while (rounds.length < options.rounds) rounds.push(await roundOn(cluster, clients, options.seconds));
      } finally {
        await Promise.all(clients.map((kv) => kv.close()));
      }
      const usual = (field: keyof Round): number => median(rounds.map((round) => round[field]));
      const [best, after, longest] = [bestMs(cluster, sites), usual("afterMs"), usual("longestMs")];
      const at = `clients at site ${site}`;
      findings.note(`${at}: a put with the far leader`, `${usual("beforeMs").toFixed(1)} ms`);
      findings.require(
        `${at}: with replica ${usual("leader")}, divided by the best`,
        `at most ${TIMES_THE_BEST_MAX}`,
        `${(after / best).toFixed(2)} (${after.toFixed(1)} ms, ${best.toFixed(1)} ms)`,
        after <= TIMES_THE_BEST_MAX * best,
      );
      const during = `${at}: the longest put during the move`;
      findings.require(during, `below ${TIMEOUT_MS} ms`, `${longest.toFixed(0)} ms`, longest < TIMEOUT_MS);
    });
  }
  conclude(findings, options.json);
}

await evaluate("leader-move", MINUTES_MAX, main);
