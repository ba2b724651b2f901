/**
 * Finds the files that belong to a closed LevelDB store. It reads the MANIFEST, which is LevelDB's list of these files, and LevelDB's own
 * log files, which contain the newest writes. It does not open the store. Files that are incomplete because of a crash do not belong to the
 * store.
 *
 * @see https://github.com/google/leveldb/blob/main/doc/log_format.md and db/version_edit.cc there
 */
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { latin1 } from "../../protocol/base/bytes.ts";
import { Cursor, checksumHolds } from "./tables.ts";

const BLOCK_BYTES = 32 * 1024;
/**
 * LevelDB writes each record as one or several *fragments*, because no fragment may cross the end of a block. This is the length of the
 * header of a fragment: u32 checksum, u16 length, u8 type.
 */
const HEADER_BYTES = 7;
/** The types of fragments. A record consists of one whole fragment, or of a first one, any number of middle ones and a last one. */
const WHOLE = 1;
const FIRST = 2;
const LAST = 4;

/**
 * A log file of LevelDB contains writes. Each write begins with a header of this length: u64 sequence number and u32 number of changes. The
 * changes follow, each with its type.
 */
const WRITE_HEADER_BYTES = 12;
const PUT = 1;

/** The tags of the fields in a record of LevelDB's file MANIFEST, the list of its tables. */
const TAG = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLog: 9,
} as const;

/** The files that belong to a store: its tables, and the log files of LevelDB that are still needed. */
export interface FileList {
  /** The tables of the store. The keys are the numbers of the tables. */
  readonly tables: Map<number, { readonly level: number; readonly smallest: Buffer }>;
  /**
   * The number of the oldest log file that is still needed. The log files from this number on have the writes that are not in a table yet.
   */
  logFrom: number;
}

/**
 * Returns the records of a log file of LevelDB up to the first incomplete or damaged record. LevelDB's file MANIFEST has the same format.
 */
function* recordsIn(log: Buffer): Iterable<Buffer> {
  let parts: Buffer[] = [];
  for (let at = 0; at + HEADER_BYTES <= log.length; ) {
    const left = BLOCK_BYTES - (at % BLOCK_BYTES);
    if (left < HEADER_BYTES) {
      at += left;
      continue;
    }
    const end = at + HEADER_BYTES + log.readUInt16LE(at + 4);
    const type = log.readUInt8(at + 6);
    if (end > log.length || !checksumHolds(log.readUInt32LE(at), log.subarray(at + 6, end))) return;
    if (type === WHOLE || type === FIRST) parts = [];
    parts.push(log.subarray(at + HEADER_BYTES, end));
    if (type === WHOLE || type === LAST) yield Buffer.concat(parts);
    at = end;
  }
}

/** Applies one record of LevelDB's file MANIFEST to `list`. @throws RangeError if the bytes are not a valid record */
function apply(record: Buffer, list: FileList): void {
  const cursor = new Cursor(record);
  while (cursor.at < record.length) {
    const tag = cursor.varint();
    switch (tag) {
      case TAG.comparator:
        cursor.bytes();
        break;
      case TAG.logNumber:
        list.logFrom = cursor.varint();
        break;
      case TAG.nextFile:
      case TAG.lastSequence:
      case TAG.previousLog:
        cursor.varint();
        break;
      case TAG.compactPointer:
        cursor.varint();
        cursor.bytes();
        break;
      case TAG.deletedFile:
        cursor.varint();
        list.tables.delete(cursor.varint());
        break;
      case TAG.newFile: {
        const level = cursor.varint();
        const number = cursor.varint();
        cursor.varint();
        list.tables.set(number, { level, smallest: cursor.bytes() });
        cursor.bytes();
        break;
      }
      default:
        throw new RangeError(`tag ${tag}`);
    }
  }
}

/**
 * Returns the content of LevelDB's file MANIFEST up to the first bad record. A bad record causes no error here, because LevelDB itself
 * refuses to open a directory with a bad record.
 */
export function fileListIn(bytes: Buffer): FileList {
  const list: FileList = { tables: new Map(), logFrom: 0 };
  try {
    for (const record of recordsIn(bytes)) apply(record, list);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
  }
  return list;
}

/** Returns the name of LevelDB's current file MANIFEST. LevelDB begins a new one whenever it opens the directory. */
export async function currentOf(directory: string): Promise<string> {
  return (await readFile(join(directory, "CURRENT"), "latin1")).trim();
}

/** Returns all keys that were written or deleted according to LevelDB's log files, as latin1 strings. */
export async function keysInLogs(directory: string, { logFrom }: FileList): Promise<ReadonlySet<string>> {
  const keys = new Set<string>();
  for (const name of await readdir(directory)) {
    if (!name.endsWith(".log") || Number.parseInt(name, 10) < logFrom) continue;
    for (const record of recordsIn(await readFile(join(directory, name)))) {
      const cursor = new Cursor(record, WRITE_HEADER_BYTES);
      while (cursor.at < record.length) {
        const put = cursor.varint() === PUT;
        keys.add(latin1(cursor.bytes()));
        if (put) cursor.bytes();
      }
    }
  }
  return keys;
}
