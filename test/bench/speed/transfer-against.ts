/**
 * Compares the speed of a state transfer in this release with that in another commit, in turn (in-turn.ts). For each measurement a new
 * cluster gets the same records. Then a follower loses its data directory and fetches a checkpoint, while nobody writes.
 *
 *   npm run bench -- transfer-against COMMIT --records 60000 --rounds 5
 *
 * Instead of a commit, the folder of a built checkout can be named. Without either, the rival is the released package.
 */
import { bytes, connect, type Kv } from "../../../client/index.ts";
import type { StatusDocument } from "../../../protocol/status.ts";
import { BenchCluster, untilFound } from "../harness/bench-cluster.ts";
import { evaluate, numbersFrom } from "../harness/findings.ts";
import { comparedInTurn, type Figure } from "../harness/in-turn.ts";
import { phasesText, type Recovery, watchRecovery } from "../harness/recovery-watch.ts";
import { Records } from "../load/records.ts";
import { takePlace, withRival } from "./rivals.ts";

const MINUTES_MAX = 60;
const WAIT_MS_MAX = 240_000;
/** The shortest period that a replica accepts. */
const CHECKPOINT_PERIOD = 128;
const CLUSTER = { replicas: 4, requestTimeoutMs: 2_000, settings: { checkpointPeriod: CHECKPOINT_PERIOD } };
/** The transfer takes only a few seconds, so its beginning and its end must be seen soon. */
const LOOK_MS = 40;

const FIGURES: readonly Figure<Recovery>[] = [
  { name: "MB", digits: 1, of: (one) => one.bytes / 1e6 },
  { name: "MB/s", digits: 1, of: (one) => one.bytes / 1_000 / one.fetchMs },
  { name: "s until it votes", digits: 2, of: (one) => one.totalMs / 1_000 },
];

/** Writes single puts until this is true for every replica, and no replica is busy with a checkpoint. */
async function advance(
  cluster: BenchCluster,
  kv: Kv<Uint8Array>,
  what: string,
  isDone: (detail: StatusDocument) => boolean,
): Promise<void> {
  await untilFound(WAIT_MS_MAX, what, async () => {
    const details = await Promise.all(cluster.ids.map((id) => cluster.detail(id)));
    if (details.some((detail) => detail?.checkpoints?.computing !== false)) return null;
    if (details.every((detail) => detail !== null && isDone(detail))) return true;
    // Each put is one instance. After a quarter of the period, the next of the four replicas takes its checkpoint.
    for (let put = 0; put < CHECKPOINT_PERIOD / 4; put++) await kv.put("advance", Uint8Array.of(put));
    return null;
  });
}

/** Writes the records. Afterwards a replica without data cannot use the log, and every checkpoint that it can fetch has all records. */
async function fill(cluster: BenchCluster, records: Records): Promise<void> {
  const kv = await connect({ cluster: cluster.clusterPath, timeoutMs: 60_000, codec: bytes });
  try {
    await advance(cluster, kv, "shortened logs", ({ log }) => (log?.first ?? 0) > 1);
    await records.fill([kv], () => undefined);
    const filled = (await cluster.agreement()).executed;
    await advance(
      cluster,
      kv,
      "checkpoints with all records",
      ({ checkpoints }) => (checkpoints?.newest?.instance ?? 0) >= filled,
    );
  } finally {
    await kv.close();
  }
}

async function transfer(cluster: BenchCluster, records: Records): Promise<Recovery> {
  const startedMs = performance.now();
  await fill(cluster, records);
  process.stderr.write(`the records are written after ${((performance.now() - startedMs) / 1_000).toFixed(0)} s\n`);
  const { leader } = await cluster.leadership();
  const follower = cluster.ids.find((id) => id !== leader) as number;
  await cluster.wipe(follower);
  const recovery = await watchRecovery(cluster, follower, WAIT_MS_MAX, LOOK_MS);
  process.stderr.write(`${phasesText(recovery.phases)}\n`);
  if (recovery.bytes === 0 || recovery.fetchMs === 0) throw new Error("no transfer was seen; use more --records");
  await cluster.agreement();
  return recovery;
}

async function main(): Promise<void> {
  const place = takePlace();
  const options = numbersFrom({ records: 60_000, "value-bytes": 1_024, rounds: 3 });
  const records = new Records(options.records, options["value-bytes"]);
  await withRival(place, (releases) => {
    const cases = releases.map(({ name, server }) => ({
      name,
      measure: () => BenchCluster.during({ ...CLUSTER, server }, (cluster) => transfer(cluster, records)),
    }));
    return comparedInTurn(cases, FIGURES, options.rounds);
  });
}

await evaluate("transfer-against", MINUTES_MAX, main);
