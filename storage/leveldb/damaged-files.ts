/**
 * Looks for damage in a closed LevelDB directory. It must be found before LevelDB opens it:
 * - A compaction can begin at once, and copies unchecked blocks into new ones with correct checksums.
 * - Tables are mapped into memory, so an unreadable part crashes the process (SIGBUS).
 * - LevelDB silently skips unreadable and damaged writes in its log files, and does not notice a missing one.
 * - It can take a damaged record for the end of the file list, and then deletes the tables of the later records.
 */
import { closeSync, fstatSync, openSync, read as readWithCallback } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { isMissing, nullOn } from "../base/files.ts";
import { isUnreadable } from "./errors.ts";
import { type FileList, fileListIn } from "./file-list.ts";
import { isMarkedEmpty, listLogs, logName } from "./log-files.ts";
import { hasDamagedRecord } from "./log-format.ts";
import { tableIntact, tableName } from "./tables.ts";

const NAMES_FILE_LIST = /^(MANIFEST-\d{1,20})\n$/;
const HOLDS_DATA = /\.(ldb|log|values)$/;
/**
 * The factor by which a read buffer is oversized, so that it also fits the next table, which usually has almost the
 * same size.
 */
const SPARE = 9 / 8;

const readAt = promisify(readWithCallback);

class Damage extends Error {}

class FileBuffer {
  #bytes = Buffer.alloc(0);

  /**
   * Reads the whole file; valid until the next call. Opens synchronously, so that the read overlaps the caller's work.
   */
  async read(path: string): Promise<Buffer> {
    const file = openSync(path, "r");
    try {
      const { size } = fstatSync(file);
      if (size >= this.#bytes.length) this.#bytes = Buffer.allocUnsafeSlow(Math.ceil(size * SPARE) + 1);
      let length = 0;
      for (let more = true; more;) {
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
 * Describes the damage, or returns null. At most two files are in memory at a time. Without `needsLastWrites`, the last
 * log file may be missing or damaged: a state that loses its last writes only lags behind the journal.
 */
export async function damageIn(directory: string, { needsLastWrites = false } = {}): Promise<string | null> {
  try {
    const names = (await readdir(directory).catch(nullOn("ENOENT"))) ?? [];
    if (names.includes("CURRENT")) {
      await checkFirstLog(directory, needsLastWrites);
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

async function checkTables(directory: string): Promise<void> {
  const tables = [...(await readFileList(directory)).tables.keys()];
  // Double buffering: the next table is read while one is checked. Allocating per table would cost as much as the
  // check.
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
    if (!bytes && !(await readFileList(directory)).tables.has(table)) continue;
    // Windows cannot move the store while one of its files is open.
    await next?.catch(() => undefined);
    throw new Damage(bytes ? `a block of ${name} does not match its checksum` : `its file ${name} is missing`);
  }
}

/** LevelDB creates a log file before the file list names it, and deletes it only after the list names a later one. */
async function checkFirstLog(directory: string, needsLastWrites: boolean): Promise<void> {
  const { logFrom } = await readFileList(directory);
  const logs = await listLogs(directory);
  // The number is 0 if a crash interrupted the store's creation.
  if (logFrom === 0 || logs.includes(logFrom) || (await isMarkedEmpty(directory, logFrom))) return;
  // A running server may have just flushed the log file.
  if ((await readFileList(directory)).logFrom !== logFrom) return;
  const missing = `its file ${logName(logFrom)} is missing`;
  // Opening would leave a gap in the writes, and delete the tables that the list has lost.
  if (logs.some((log) => log > logFrom)) throw new Damage(`${missing}, or the end of its MANIFEST file is damaged`);
  if (needsLastWrites) throw new Damage(missing);
}

async function readFileList(directory: string): Promise<FileList> {
  const current = NAMES_FILE_LIST.exec((await read(directory, "CURRENT"))?.toString("latin1") ?? "")?.[1];
  if (!current) throw new Damage("its file CURRENT does not name a MANIFEST file");
  const list = await read(directory, current);
  if (!list) throw new Damage(`its file ${current} is missing`);
  if (hasDamagedRecord(list)) throw new Damage(`a record of ${current} does not match its checksum`);
  return fileListIn(list);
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
