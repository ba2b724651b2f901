/**
 * Looks for damage in the files of a closed LevelDB directory. This must happen before LevelDB opens the directory, for these reasons:
 *
 * - LevelDB can begin a compaction immediately: it copies entries from old tables into new ones. LevelDB does not check the old blocks
 *   then, and gives the new ones correct checksums. So the damage cannot be found later.
 * - LevelDB maps tables into memory. If the disk cannot read a part of a mapped table, the process ends (SIGBUS).
 * - If LevelDB cannot read some writes in one of its own log files, it ignores them without an error.
 */
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { isMissing } from "../base/files.ts";
import { isUnreadable } from "./errors.ts";
import { fileListIn } from "./file-list.ts";
import { tableIntact, tableName } from "./tables.ts";

const HOLDS_DATA = /\.(ldb|log|values)$/;

class Damage extends Error {}

/** Returns a description of the damage, or null if there is none. Only one file is in memory at a time. */
export async function damageIn(directory: string): Promise<string | null> {
  try {
    const names = await namesIn(directory);
    if (names.includes("CURRENT")) {
      await checkTables(directory);
      for (const name of names) if (name.endsWith(".log")) await read(directory, name);
    } else if (names.some((name) => HOLDS_DATA.test(name))) {
      // CURRENT names the list of files in the store. Without CURRENT, LevelDB begins a new store and deletes these files.
      return "its file CURRENT is missing";
    }
    return null;
  } catch (cause) {
    if (cause instanceof Damage) return cause.message;
    throw cause;
  }
}

async function namesIn(directory: string): Promise<string[]> {
  try {
    return await readdir(directory);
  } catch (cause) {
    if (isMissing(cause)) return [];
    throw cause;
  }
}

async function checkTables(directory: string): Promise<void> {
  for (const table of await tablesOf(directory)) {
    const name = tableName(table);
    const bytes = await read(directory, name);
    if (bytes && tableIntact(bytes)) continue;
    // A missing table is not damage if LevelDB's file MANIFEST, the list of tables, does not name it any more. A server may be running in
    // this directory: it removes a table from the MANIFEST, and then deletes the file.
    if (!bytes && !(await tablesOf(directory)).has(table)) continue;
    throw new Damage(bytes ? `a block of ${name} does not match its checksum` : `its file ${name} is missing`);
  }
}

async function tablesOf(directory: string): Promise<ReadonlySet<number>> {
  const current = ((await read(directory, "CURRENT")) ?? "").toString("latin1").trim();
  const list = await read(directory, current);
  if (!list) throw new Damage(`its file ${current} is missing`);
  return new Set(fileListIn(list).tables.keys());
}

/** Reads a file. Returns null if it does not exist. */
async function read(directory: string, name: string): Promise<Buffer | null> {
  try {
    return await readFile(join(directory, name));
  } catch (cause) {
    if (isMissing(cause)) return null;
    if (isUnreadable(cause, directory)) throw new Damage(`its file ${name} cannot be read`);
    throw cause;
  }
}
