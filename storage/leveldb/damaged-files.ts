/**
 * Looks for damage in a closed LevelDB directory. It must be found before LevelDB opens it:
 * - A compaction can begin at once, and copies unchecked blocks into new ones with correct checksums.
 * - Tables are mapped into memory, so an unreadable part crashes the process (SIGBUS).
 * - LevelDB silently skips unreadable and damaged writes in its log files.
 */
import { closeSync, fstatSync, openSync, read as readWithCallback } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { isMissing } from "../base/files.ts";
import { isUnreadable } from "./errors.ts";
import { fileListIn } from "./file-list.ts";
import { hasDamagedRecord } from "./log-format.ts";
import { tableIntact, tableName } from "./tables.ts";

const HOLDS_DATA = /\.(ldb|log|values)$/;
/** The factor by which a read buffer is oversized, so that it also fits the next table, which usually has almost the same size. */
const SPARE = 9 / 8;

const readAt = promisify(readWithCallback);

class Damage extends Error {}

class FileBuffer {
  #bytes = Buffer.alloc(0);

  /** Reads the whole file; valid until the next call. Opens synchronously, so that the read overlaps the caller's work. */
  async read(path: string): Promise<Buffer> {
    const file = openSync(path, "r");
    try {
      const { size } = fstatSync(file);
      if (size >= this.#bytes.length) this.#bytes = Buffer.allocUnsafeSlow(Math.ceil(size * SPARE) + 1);
      let length = 0;
      for (let more = true; more; ) {
        const { bytesRead } = await readAt(file, this.#bytes, length, this.#bytes.length - length, length);
        length += bytesRead;
        more = bytesRead > 0 && length < size;
      }
      return this.#bytes.subarray(0, length);
    } finally {
      closeSync(file);
    }
  }
}

/**
 * Describes the damage, or returns null. At most two files are in memory at a time. Without `needsLastWrites`, a log may end early because of
 * a damaged record: a state that loses its last writes only lags behind the journal.
 */
export async function damageIn(directory: string, { needsLastWrites = false } = {}): Promise<string | null> {
  try {
    const names = await namesIn(directory);
    if (names.includes("CURRENT")) {
      await checkTables(directory);
      for (const name of names.filter((each) => each.endsWith(".log"))) {
        const log = await read(directory, name);
        if (needsLastWrites && log && hasDamagedRecord(log)) return `a record of ${name} does not match its checksum`;
      }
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
  const tables = [...(await tablesOf(directory))];
  // Double buffering: the next table is read while one is checked. Allocating per table would cost as much as the check.
  const [even, odd] = [new FileBuffer(), new FileBuffer()];
  const begin = (at: number): Promise<Buffer | null> | null => {
    const table = tables[at];
    const reading = table === undefined ? null : read(directory, tableName(table), at % 2 === 0 ? even : odd);
    // The read may fail before it is awaited.
    reading?.catch(() => undefined);
    return reading;
  };
  let next = begin(0);
  for (const [at, table] of tables.entries()) {
    const name = tableName(table);
    const bytes = await next;
    next = begin(at + 1);
    if (bytes && tableIntact(bytes)) continue;
    // A running server may have just deleted the table and removed it from the file list.
    if (!bytes && !(await tablesOf(directory)).has(table)) continue;
    // Windows cannot move the store while one of its files is open.
    await next?.catch(() => undefined);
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
async function read(directory: string, name: string, buffer = new FileBuffer()): Promise<Buffer | null> {
  try {
    return await buffer.read(join(directory, name));
  } catch (cause) {
    if (isMissing(cause)) return null;
    if (isUnreadable(cause, directory)) throw new Damage(`its file ${name} cannot be read`);
    throw cause;
  }
}
