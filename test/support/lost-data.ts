/** A cluster with some records and checkpoints, for tests in which a replica loses what it has on disk. */
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import type { StatusDocument } from "../../protocol/status.ts";
import { FAILOVER, type NewCluster, TestCluster } from "./cluster.ts";

/** The shortest there is: logs are truncated soon. */
export const SHORT_PERIOD = 128;
const VALUE = "x".repeat(1_000);

export interface Filled {
  readonly cluster: TestCluster;
  /** Records written together: fewer of them make more instances. */
  readonly together: number;
  /** How many records `expectRecords` looks for. */
  records: number;
}

/** A running cluster whose replicas have records and checkpoints; `start` starts those that are not plain servers. */
export async function filledCluster(
  options: NewCluster & {
    records?: number;
    together?: number;
    start?: (cluster: TestCluster) => Promise<unknown>;
  } = {},
): Promise<Filled> {
  const { records = 600, together = 2, settings, start = (created) => created.startAll(), ...wanted } = options;
  const short = { checkpointPeriod: SHORT_PERIOD, ...FAILOVER.settings, ...settings };
  const cluster = await TestCluster.create({ ...wanted, settings: short });
  await start(cluster);
  const filled = { cluster, together, records: 0 };
  await write(filled, records);
  return filled;
}

/** Writes so many records more, some per instance. */
export async function write(filled: Filled, count: number): Promise<void> {
  const kv = await filled.cluster.connect();
  const to = filled.records + count;
  while (filled.records < to) {
    const from = filled.records;
    const size = Math.min(filled.together, to - from);
    const puts = Array.from({ length: size }, (_, offset) => kv.put(keyOf(from + offset), `${from + offset}:${VALUE}`));
    await Promise.all(puts);
    filled.records += size;
  }
  await kv.close();
}

/** Advances the cluster by about so many instances without adding records. */
export async function advance({ cluster }: Filled, instances: number): Promise<void> {
  const kv = await cluster.connect();
  for (let put = 0; put < instances; put++) await kv.put("advance", String(put));
  await kv.close();
}

export function dataOf({ cluster }: Filled, replica: number): string {
  return join(cluster.home(replica), "data");
}

/**
 * Deletes a folder in which a running replica creates files: it gets another name first, so that no new file comes
 * between.
 */
export function deleteInUse(folder: string): void {
  const renamed = `${folder}.deleted`;
  renameSync(folder, renamed);
  rmSync(renamed, { recursive: true });
}

/** The largest table of a store in a data directory. */
export function largestTable(data: string, store: "journal" | "state"): string {
  const folder = join(data, store);
  const tables = readdirSync(folder).filter((name) => name.endsWith(".ldb"));
  const [largest] = tables.map((name) => join(folder, name)).sort((a, b) => statSync(b).size - statSync(a).size);
  if (!largest) throw new Error(`${folder} has no tables`);
  return largest;
}

/** Turns one bit in the middle of it. */
export function damage(data: string, store: "journal" | "state"): void {
  const table = largestTable(data, store);
  const content = readFileSync(table);
  const at = content.length >> 1;
  content[at] = (content[at] as number) ^ 1;
  writeFileSync(table, content);
}

/**
 * Until a replica fetches a checkpoint, and has some of it when `begun`; or votes, when that was over between two
 * polls.
 */
export function transfers({ cluster }: Filled, replica: number, begun = false): Promise<StatusDocument> {
  const isSeen = (status: StatusDocument): boolean =>
    status.state === "voting" || (isTransferring(status) && (!begun || (status.recovery?.bytes ?? 0) > 0));
  return cluster.reports(replica, isSeen, { everyMs: 10 });
}

/** Robs a replica and starts it, until it is seen in the middle of fetching a checkpoint. */
export async function robUntilTransfers(filled: Filled, replica: number): Promise<StatusDocument> {
  for (;;) {
    await filled.cluster.wipe(replica);
    await filled.cluster.startOne(replica);
    const status = await transfers(filled, replica, true);
    if (isTransferring(status)) return status;
  }
}

/** The field `recovery` alone is not enough, because it also shows the progress of fetching the missing log. */
export function isTransferring({ state, recovery }: StatusDocument): boolean {
  return state === "transferring" && recovery !== null;
}

/**
 * Every record is there in reads that need the answer of `recovered`: `down`, f others, are killed before. The replicas
 * that are left agree.
 */
export async function expectRecords(
  filled: Filled,
  { recovered, down }: { recovered: number; down: readonly number[] },
): Promise<void> {
  const { cluster, records } = filled;
  expect(down).not.toContain(recovered);
  await Promise.all(down.map((replica) => cluster.kill(replica, "SIGKILL")));
  const kv = await cluster.connect();
  const seen: string[] = [];
  for await (const { key, value } of kv.range({ prefix: "record/" })) {
    expect(value, key).toBe(`${seen.length}:${VALUE}`);
    seen.push(key);
  }
  expect(seen).toEqual(Array.from({ length: records }, (_, index) => keyOf(index)));
  await cluster.agreement(cluster.ids.filter((id) => !down.includes(id)));
}

/** Did the process that runs this replica fetch a checkpoint to its end? */
export function fetched(cluster: TestCluster, replica: number): boolean {
  return cluster.log(replica).some(({ msg }) => msg === "state transfer complete");
}

function keyOf(index: number): string {
  return `record/${String(index).padStart(6, "0")}`;
}
