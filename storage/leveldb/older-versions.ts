/**
 * Repairs a state store in which LevelDB returns a stale version of a key, as releases up to commit 3b6550c could cause
 * (decision 050), by rewriting the newest versions. The check reads all tables, so a *note* file records the MANIFEST
 * name afterwards. If another release opens the store, that name changes and the check runs again.
 */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { latin1 } from "../../protocol/base/bytes.ts";
import type { PlainChange } from "../base/byte-store.ts";
import { currentOf, type FileList, fileListIn, keysInLogs } from "./file-list.ts";
import { type Runs, Versions } from "./table-merge.ts";
import type { Table } from "./table-run.ts";
import { tableName } from "./tables.ts";

const NOTE = "versions-in-order";
const LOWEST = new Uint8Array(0);

/** The newest versions of the affected keys. The store must be closed; rewrite them before its first read. */
export async function misplacedVersions(directory: string): Promise<readonly PlainChange[]> {
  if (await isNoted(directory)) return [];
  const current = await currentOf(directory).catch(() => null);
  if (current === null) return [];
  const list = fileListIn(await readFile(join(directory, current)));
  const found = await misplacedIn(runsOf(directory, list));
  if (found.length === 0) return found;
  const newer = await keysInLogs(directory, list);
  return found.filter(([key]) => !newer.has(latin1(key)));
}

/** Records in a file that the store has no stale versions, so that the next open can skip the check. */
export async function noteOrder(directory: string): Promise<void> {
  await writeFile(join(directory, NOTE), await currentOf(directory), { mode: 0o600 });
}

async function isNoted(directory: string): Promise<boolean> {
  try {
    return (await readFile(join(directory, NOTE), "latin1")) === (await currentOf(directory));
  } catch {
    // Without a readable note, the tables are checked.
    return false;
  }
}

/**
 * The runs in LevelDB's search order: each table of its level 0 is a run, the newest first, and then each higher level.
 */
function runsOf(directory: string, { tables }: FileList): Runs {
  const files = [...tables].map(([number, { level, smallest }]) => {
    const table: Table = { path: join(directory, tableName(number)) };
    return { number, level, smallest, table };
  });
  const newestFirst = files.filter(({ level }) => level === 0).sort((a, b) => b.number - a.number);
  const runs = newestFirst.map(({ table }) => [table]);
  for (let level = 1; level <= Math.max(0, ...files.map((file) => file.level)); level++) {
    const inLevel = files.filter((file) => file.level === level);
    runs.push(inLevel.sort((a, b) => compareMarked(a.smallest, b.smallest)).map(({ table }) => table));
  }
  return runs;
}

/** Orders by key, then newest first. The last 8 bytes hold LevelDB's sequence number and type. */
function compareMarked(a: Buffer, b: Buffer): number {
  const order = Buffer.compare(a.subarray(0, -8), b.subarray(0, -8));
  if (order !== 0) return order;
  return a.readBigUInt64LE(a.length - 8) > b.readBigUInt64LE(b.length - 8) ? -1 : 1;
}

/** LevelDB finds an older version first if it is in an earlier run, or in another table of the same run. */
async function misplacedIn(tables: Runs): Promise<PlainChange[]> {
  const found: PlainChange[] = [];
  const versions = new Versions(tables, { from: LOWEST, to: null });
  try {
    await versions.begin();
    let newest: { key: Buffer; value: Buffer | null; noted: boolean } | null = null;
    let place = 0;
    let table = 0;
    for (let run = versions.next; run; run = versions.next) {
      if (newest?.key.equals(run.key)) {
        const misplaced = run.place < place || (run.place === place && run.table !== table);
        if (misplaced && !newest.noted) found.push([newest.key, newest.value && Buffer.from(newest.value)]);
        newest.noted ||= misplaced;
      } else newest = { key: run.key, value: run.deleted ? null : run.value, noted: false };
      place = run.place;
      table = run.table;
      if (!versions.step()) await versions.read();
    }
  } finally {
    await versions.close();
  }
  return found;
}
