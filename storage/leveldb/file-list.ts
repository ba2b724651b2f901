/**
 * Reads the *file list* of a closed store (LevelDB's file MANIFEST) and its log files, which have the newest writes,
 * without opening it. Files that a crash left incomplete are not on the list.
 *
 * @see https://github.com/google/leveldb/blob/main/db/version_edit.cc
 */
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { latin1 } from "../../protocol/base/bytes.ts";
import { recordsIn } from "./log-format.ts";
import { Cursor } from "./tables.ts";

/** A write in a log file begins with a u64 sequence number and a u32 count. Its changes follow, each with its type. */
const WRITE_HEADER_BYTES = 12;
const PUT = 1;

/** The tags of the fields in a record of the file list. */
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

export interface FileList {
  readonly tables: Map<number, { readonly level: number; readonly smallest: Buffer }>;
  /** The log files from this number on have the writes that are not in a table yet. */
  logFrom: number;
}

/** @throws RangeError if the record is invalid */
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

/** Stops at a bad record without an error, because a crash can tear the last one. `damageIn` detects the rest. */
export function fileListIn(bytes: Buffer): FileList {
  const list: FileList = { tables: new Map(), logFrom: 0 };
  try {
    for (const record of recordsIn(bytes)) apply(record, list);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
  }
  return list;
}

/** The name of the current file list. LevelDB begins a new one at each open. */
export async function currentOf(directory: string): Promise<string> {
  return (await readFile(join(directory, "CURRENT"), "latin1")).trim();
}

/** The keys (latin1) that the log files write or delete. */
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
