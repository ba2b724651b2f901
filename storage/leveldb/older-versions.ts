/**
 * Repairs an error that releases up to the commit 3b6550c could leave in a state store (decision 050): for some keys, LevelDB finds
 * an older version before the newest one. The repair writes the newest versions again, so that LevelDB finds them first.
 *
 * To find such keys, all tables are read. This is necessary only once. After that, a note in the store has the name of the current
 * MANIFEST, LevelDB's list of tables. If another release opens the store, LevelDB begins a new MANIFEST with another name. The note then
 * does not match, and the tables are read again.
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

/**
 * Returns the newest versions of all keys for which LevelDB would find an older version first. Call this while the store is closed. After
 * opening the store, write these versions again before you read from it.
 */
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

/**
 * Writes the note which says that LevelDB finds the newest version of every key first. This stays true until another release opens the
 * store.
 */
export async function noteOrder(directory: string): Promise<void> {
  await writeFile(join(directory, NOTE), await currentOf(directory), { mode: 0o600 });
}

async function isNoted(directory: string): Promise<boolean> {
  try {
    return (await readFile(join(directory, NOTE), "latin1")) === (await currentOf(directory));
  } catch {
    // If the note cannot be read, the tables are checked.
    return false;
  }
}

/**
 * Returns the tables in the order in which LevelDB searches for a key. LevelDB divides its tables into levels. Each table of level 0 is a
 * run of its own, and the newest of them comes first. Each higher level is one run.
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

/**
 * Compares two keys of tables. Each key ends with a mark of 8 bytes, which is higher for a newer version. Sorts by key, and for the same
 * key, the newest version first.
 */
function compareMarked(a: Buffer, b: Buffer): number {
  const order = Buffer.compare(a.subarray(0, -8), b.subarray(0, -8));
  if (order !== 0) return order;
  return a.readBigUInt64LE(a.length - 8) > b.readBigUInt64LE(b.length - 8) ? -1 : 1;
}

/**
 * Returns the newest version of each key for which LevelDB would find an older version first. LevelDB searches the runs (lists of tables in
 * key order) one after the other. It finds an older version first if that version is in an earlier run, or in another table of the same
 * run.
 */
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
