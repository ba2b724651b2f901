/**
 * The parts of a saved index (docs/internals/formats.md, "The saved index"). saved-index.ts decides which parts exist.
 */
import { Malformed } from "../../../protocol/base/errors.ts";
import { Reader, Writer } from "../../../protocol/base/layout.ts";
import type { Column } from "./column.ts";
import type { KeyIndex } from "./key-index.ts";

const KIND = { log: 0, table: 1, names: 2, leases: 3, writers: 4 } as const;
/** Either limit gives a part of about 1 MiB, which is encoded in a few milliseconds. */
const PLACES_MAX = 32_768;
const NAME_BYTES_MAX = 512 * 1024;
const LEASE_BYTES = 8;
const WRITER_BYTES = 32;
const PART_NAME_BYTES = 16;

/** Increment on any change to the parts or columns. Stored in native byte order, like the columns. */
const FORMAT = new Uint8Array(Uint32Array.of(2).buffer);

const NUMBERS = [
  "instance",
  "revision",
  "founded",
  "size",
  "baseBytes",
  "currentBytes",
  "entries",
  "nameSum",
  "start",
  "end",
  "bytes",
] as const;

/** `entries` and `nameSum` describe the versions (counted-entries.ts); `start`, `end` and `bytes` describe the log. */
export type HeadNumbers = Readonly<Record<(typeof NUMBERS)[number], number>>;

export interface Head extends HeadNumbers {
  /** For each part's name, the position after its last change, or 0 if it is not a log part. */
  readonly parts: ReadonlyMap<string, number>;
}

export interface Part {
  readonly bytes: Uint8Array;
  readonly end: number;
}

export function encodeHead(head: Head): Uint8Array {
  const writer = new Writer().raw(FORMAT);
  for (const name of NUMBERS) writer.u53(head[name]);
  for (const [name, end] of head.parts) writer.rawLatin1(name).u53(end);
  return writer.view();
}

/** @throws Malformed */
export function decodeHead(bytes: Uint8Array): Head {
  const reader = new Reader(bytes);
  for (const byte of FORMAT) if (reader.u8() !== byte) throw new Malformed("STORED_INDEX");
  const numbers = Object.fromEntries(NUMBERS.map((name) => [name, reader.u53()])) as HeadNumbers;
  const parts = new Map<string, number>();
  while (reader.left > 0) parts.set(reader.rawLatin1(PART_NAME_BYTES), reader.u53());
  return { ...numbers, parts };
}

/** The log from the position `from` on, and the whole key table. The parts reflect the index as of this call. */
export function partsOf({ keys, log, usage }: KeyIndex, from: number): Iterable<Part> {
  const { end } = log;
  const changes = log.columns.map((column) => column.copy("shared"));
  const table = keys.columns.map((column) => column.copy("own"));
  const names = keys.names.slice();
  const [leased, leases] = [[...keys.leases.keys()], [...keys.leases.values()]];
  const writers = usage.ids;
  function* parts(): Generator<Part> {
    for (const range of rangesOf(from, end)) yield { bytes: encodeColumns(KIND.log, changes, range), end: range.to };
    for (const range of rangesOf(0, names.length)) yield { bytes: encodeColumns(KIND.table, table, range), end: 0 };
    for (let slot = 0; slot < names.length;) {
      const writer = new Writer(2 * NAME_BYTES_MAX).u8(KIND.names);
      while (slot < names.length && writer.length < NAME_BYTES_MAX) {
        const name = names[slot++] as string;
        writer.u32(name.length).rawLatin1(name);
      }
      yield { bytes: writer.view(), end: 0 };
    }
    for (const range of rangesOf(0, leased.length)) {
      const writer = new Writer().u8(KIND.leases);
      for (let at = range.from; at < range.to; at++) writer.u32(leased[at] as number).rawLatin1(leases[at] as string);
      yield { bytes: writer.view(), end: 0 };
    }
    for (const { from: first, to } of rangesOf(0, writers.length))
      yield { bytes: new Writer().u8(KIND.writers).rawLatin1(writers.slice(first, to).join("")).view(), end: 0 };
  }
  return parts();
}

/** The parts must come in the order in which they were made. @throws Malformed */
export function restorePart({ keys, log, usage }: KeyIndex, part: Uint8Array): void {
  const reader = new Reader(part);
  const kind = reader.u8();
  if (kind === KIND.names) while (reader.left > 0) keys.restore(reader.rawLatin1(reader.u32()));
  else if (kind === KIND.leases) while (reader.left > 0) keys.leases.set(reader.u32(), reader.rawLatin1(LEASE_BYTES));
  else if (kind === KIND.writers) while (reader.left > 0) usage.restore(reader.rawLatin1(WRITER_BYTES));
  else {
    const from = reader.u53();
    for (const column of (kind === KIND.log ? log : keys).columns) column.restore(from, reader.raw(reader.u32()));
  }
  reader.end();
}

function* rangesOf(from: number, to: number): Generator<{ from: number; to: number }> {
  for (let at = from; at < to; at += PLACES_MAX) yield { from: at, to: Math.min(to, at + PLACES_MAX) };
}

function encodeColumns(
  kind: number,
  columns: readonly Column[],
  { from, to }: { from: number; to: number },
): Uint8Array {
  const all = columns.map((column) => column.bytesOf(from, to));
  const writer = new Writer(all.reduce((sum, { length }) => sum + 4 + length, 9)).u8(kind).u53(from);
  for (const bytes of all) writer.bytes(bytes);
  return writer.view();
}
