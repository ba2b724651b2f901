/**
 * Measures what rules and quotas cost. One client with a grant makes the same closed loop of puts on three new clusters
 * in each round: one of this release without rules, and one each of another commit and of this release on which its
 * prefix is `owned` and its party has a quota.
 *
 *   npm run bench -- rules COMMIT --seconds 5 --rounds 7
 *
 * Instead of a commit, the folder of a built checkout can be named. The retention is large enough for any rate.
 */
import { join } from "node:path";
import { readIdentityFile } from "../../../client/files/identity-file.ts";
import { connectAdministration, connectGovernance } from "../../../client/index.ts";
import { hex } from "../../../protocol/base/bytes.ts";
import { clientIdOf, publicKeysBytes } from "../../../protocol/crypto/identity.ts";
import { nodeCrypto } from "../../../protocol/crypto/node.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import {
  BENCH_FIGURES,
  compareInterleaved,
  type Rounds,
  ratioOf,
  reportErrors,
  THROUGHPUT,
} from "../harness/interleaved.ts";
import { type Measured, measuredBy } from "../load/bench-once.ts";
import { type Release, takePlace, withRival } from "./rivals.ts";

const MINUTES_MAX = 120;
/** Under rules, relative to the other commit and to the cluster without rules. */
const RIVAL_MIN = 0.95;
const OWNED_MIN = 0.85;

async function prepare({ clusterPath: cluster, directory }: BenchCluster, withRules: boolean): Promise<void> {
  const admin = await readIdentityFile(join(directory, "admin.key"));
  const client = await readIdentityFile(join(directory, "client.key"));
  const administration = await connectAdministration({ cluster, administrators: [admin] });
  await administration.grant({ keys: publicKeysBytes(client), read: [""], write: ["bench/"] });
  await administration.limitHistory({ seconds: 3_600, changes: 20_000_000, bytes: 2 ** 34 });
  for (const key of [admin.signKey, clientIdOf(nodeCrypto, client)]) await administration.name(hex(key), "alice");
  await administration.close();
  if (!withRules) return;
  const governance = await connectGovernance({ cluster, identity: admin });
  await governance.propose({ type: "rule", prefix: "bench/", kind: "owned", shared: true });
  await governance.propose({ type: "quota", party: "*", bytes: 2 ** 30 });
  await governance.close();
}

async function main(): Promise<void> {
  const place = takePlace();
  const options = numbersFrom({ seconds: 5, warmup: 8, rounds: 7, clients: 200, connections: 4 });
  const caseOf = ({ kv, server }: Release, name: string, withRules: boolean) => ({
    name,
    measure: () =>
      BenchCluster.during({ replicas: 4, requestTimeoutMs: 2_000, server }, async (cluster) => {
        await prepare(cluster, withRules);
        return await measuredBy(cluster.clusterPath, options, ["--value-bytes", "100"], kv);
      }),
  });
  const all = await withRival(place, (releases) => {
    const [rival, today] = releases as [Release, Release];
    const cases = [
      caseOf(rival, `${rival.name}, owned, quota`, true),
      caseOf(today, "no rules", false),
      caseOf(today, "owned, quota", true),
    ];
    return compareInterleaved(cases, BENCH_FIGURES, options.rounds);
  });
  reportErrors(all);
  const [before, plain, owned] = all as [Rounds<Measured>, Rounds<Measured>, Rounds<Measured>];
  if (ratioOf(THROUGHPUT, owned, before) < RIVAL_MIN || ratioOf(THROUGHPUT, owned, plain) < OWNED_MIN)
    process.exitCode = 1;
}

await evaluate("rules", MINUTES_MAX, main);
