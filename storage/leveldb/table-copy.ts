/**
 * Copies an open LevelDB store by hard links to its tables, which never change. The copy takes space only for tables
 * that LevelDB replaces later.
 *
 * LevelDB's own snapshots are avoided, because they make compactions keep old versions that later reads may return
 * (decision 050).
 */
import { constants, copyFile, link, mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { ByteSnapshot, KeyRange } from "../base/byte-store.ts";
import { isMissing } from "../base/files.ts";
import { merged, type Runs } from "./table-merge.ts";
import { tableName } from "./tables.ts";

/** The maximum number of copy attempts. A copy restarts if a compaction deletes a listed table before it is linked. */
const ATTEMPTS_MAX = 100;

export interface CopiedStore {
  /** The destination, which must not exist yet. */
  readonly to: string;
  readonly from: string;
  /** LevelDB's current listing of its tables. The store must not be written until the copy is complete. */
  list(): string;
  error(cause: unknown): Error;
}

/** The table files by LevelDB's levels, each sorted by key. Only in level 0 may key ranges overlap. */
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

/** Copies if the file system has no hard links. */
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
