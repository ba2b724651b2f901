/**
 * Makes a copy of an open LevelDB store. The copy consists of hard links to the table files, which never change. LevelDB can delete its own
 * files later, because the data stays on disk as long as there is a link to it. The copy takes disk space only for tables that LevelDB has
 * replaced after the copy was made.
 *
 * This module does not use the snapshots of LevelDB. While such a snapshot is open, compactions keep older versions of keys, and LevelDB
 * can then find an older version of a key before the newest version (decision 050).
 */
import { constants, copyFile, link, mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { ByteSnapshot, KeyRange } from "../base/byte-store.ts";
import { isMissing } from "../base/files.ts";
import { merged, type Runs } from "./table-merge.ts";
import { tableName } from "./tables.ts";

/**
 * How many times the module asks LevelDB for the list of tables. The module asks again if LevelDB has deleted a table of the list, because
 * a compaction has ended in the meantime.
 */
const ATTEMPTS_MAX = 100;

export interface CopiedStore {
  /** The directory for the copy. It must not exist yet. */
  readonly to: string;
  /** The directory of the store. */
  readonly from: string;
  /** Returns LevelDB's current list of its tables. Do not write to the store until the copy is complete. */
  list(): string;
  /** Converts an error of a read to the error that the caller gets. */
  error(cause: unknown): Error;
}

/**
 * Returns the table files by LevelDB's levels, from level 0 on. In each level, they are sorted by key. Only the key ranges of files in
 * level 0 may overlap.
 */
function levelsIn(list: string): string[][] {
  const levels: string[][] = [];
  for (const line of list.split("\n")) {
    if (line.startsWith("--- level")) levels.push([]);
    const number = /^ (\d+):/.exec(line)?.[1];
    if (number !== undefined) levels.at(-1)?.push(tableName(Number(number)));
  }
  return levels;
}

export async function copyTables(store: CopiedStore): Promise<ByteSnapshot> {
  const { to } = store;
  await mkdir(to, { recursive: true, mode: 0o700 });
  const remove = () => rm(to, { recursive: true, force: true });
  let levels: string[][];
  try {
    levels = await linkAll(store);
  } catch (cause) {
    await remove().catch(() => undefined);
    throw cause;
  }
  const tables = levels.map((names) => names.map((name) => ({ path: join(to, name) })));
  const runs: Runs = [...(tables[0] ?? []).map((table) => [table]), ...tables.slice(1).filter((run) => run.length > 0)];
  return {
    async *chunks(range: KeyRange) {
      try {
        yield* merged(runs, range);
      } catch (cause) {
        throw store.error(cause);
      }
    },
    close: remove,
  };
}

/**
 * Makes a hard link to every table in LevelDB's list of tables. If LevelDB has already deleted one of these tables, the function begins
 * again with a new list.
 */
async function linkAll({ from, to, list }: CopiedStore): Promise<string[][]> {
  const linked = new Set<string>();
  for (let attempt = 1; ; attempt++) {
    const levels = levelsIn(list());
    const names = levels.flat();
    try {
      for (const name of names) {
        if (linked.has(name)) continue;
        await linkOrCopy(join(from, name), join(to, name));
        linked.add(name);
      }
    } catch (cause) {
      if (!isMissing(cause) || attempt === ATTEMPTS_MAX) throw cause;
      continue;
    }
    for (const name of linked) if (!names.includes(name)) await rm(join(to, name));
    return levels;
  }
}

/** Makes a hard link to a file, or copies the file if the file system does not support hard links. */
export async function linkOrCopy(from: string, to: string): Promise<void> {
  // Windows cannot delete a link to a file that LevelDB has open.
  if (process.platform === "win32") return await copyFile(from, to);
  try {
    await link(from, to);
  } catch (cause) {
    if (isMissing(cause)) throw cause;
    await copyFile(from, to, constants.COPYFILE_FICLONE);
  }
}
