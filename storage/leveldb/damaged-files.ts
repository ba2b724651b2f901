/**
 * Looks for damage in a closed LevelDB directory. It must be found before LevelDB opens it:
 * - A compaction can begin at once, and copies unchecked blocks into new ones with correct checksums.
 * - Tables are mapped into memory, so an unreadable part ends the process (SIGBUS).
 * - LevelDB silently skips unreadable writes in its log files.
 */
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { isMissing } from "../base/files.ts";
import { isUnreadable } from "./errors.ts";
import { fileListIn } from "./file-list.ts";
import { tableIntact, tableName } from "./tables.ts";

const HOLDS_DATA = /\.(ldb|log|values)$/;

class Damage extends Error {}

/** Describes the damage, or returns null. Only one file is in memory at a time. */
export async function damageIn(directory: string): Promise<string | null> {
  try {
    const names = await namesIn(directory);
    if (names.includes("CURRENT")) {
      await checkTables(directory);
      for (const name of names) if (name.endsWith(".log")) await read(directory, name);
    } else if (names.some((name) => HOLDS_DATA.test(name))) {
      // CURRENT names the file list. Without it, LevelDB begins a new store and deletes the files.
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
    // A server that runs in this directory may just have taken the table off the file list and deleted it.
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

/** Null if the file does not exist. */
async function read(directory: string, name: string): Promise<Buffer | null> {
  try {
    return await readFile(join(directory, name));
  } catch (cause) {
    if (isMissing(cause)) return null;
    if (isUnreadable(cause, directory)) throw new Damage(`its file ${name} cannot be read`);
    throw cause;
  }
}
