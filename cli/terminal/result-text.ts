/** The results of reads and writes of keys, in each output format. */
import type { Appended, Deleted, DeletedRange, Entry, KeyEntry, Stamped, Swap } from "../../client/base/kv-types.ts";
import { bytesField } from "../../protocol/base/bytes.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { Format } from "./io.ts";
import { printable, tableText } from "./text.ts";

/** Who made a change, and when. */
export interface ShownStamp extends Stamped {
  readonly writerName?: string | null;
}

export const STAMP_HEADINGS = ["TIME", "WRITER"];
/** The JSON fields of a stamp, as listed in help texts. */
export const STAMP_FIELDS =
  '"timeMs", "writer" (a client id, or null if a lease ended) and, if it has one, "writerName"';

/** Empty for a version without a stamp. */
export function stampFields({ timeMs, writer = null, writerName }: ShownStamp): object {
  return typeof timeMs === "number" ? { timeMs, writer, ...(writerName ? { writerName } : {}) } : {};
}

export function stampCells({ timeMs, writer, writerName }: ShownStamp): [time: string, writer: string] {
  if (typeof timeMs !== "number") return ["-", "-"];
  // With a local read, a faulty replica could send an invalid date.
  return [new Date(timeMs).toJSON() ?? String(timeMs), writer ? shownName(writerName, writer) : "(lease ended)"];
}

/** `value` is null when only keys were requested. */
export interface ShownEntry extends ShownStamp {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: number | bigint;
  readonly lease?: string;
  /** A mirror proves no leases. Without this, an import would take the key for a permanent one. */
  readonly leaseUnknown?: true;
  readonly owner?: string | null;
  readonly timeLeftMs?: number | null;
}

export function shownEntry(entry: KeyEntry | Entry<Uint8Array>): ShownEntry {
  return { ...entry, key: entry.keyBytes, value: "value" in entry ? entry.value : null };
}

/** The optional columns of an entry. */
export interface Columns {
  readonly stamps?: boolean | undefined;
  readonly owner?: boolean | undefined;
  readonly timeLeft?: boolean | undefined;
}

export function extraCells(entry: ShownEntry, { stamps, owner, timeLeft }: Columns): string[] {
  const seconds = typeof entry.timeLeftMs === "number" ? String(Math.ceil(entry.timeLeftMs / 1_000)) : "-";
  return [...(stamps ? stampCells(entry) : []), ...(owner ? [entry.owner ?? "-"] : []), ...(timeLeft ? [seconds] : [])];
}

/** Without a newline. Programs read this JSON, so its fields must not change. */
export function entryJson(entry: ShownEntry): string {
  return JSON.stringify({
    ...bytesField("key", entry.key),
    ...(entry.value === null ? {} : bytesField("value", entry.value)),
    createRevision: String(entry.createRevision),
    modRevision: String(entry.modRevision),
    version: Number(entry.version),
    lease: entry.lease,
    leaseUnknown: entry.leaseUnknown,
    ...stampFields(entry),
    owner: entry.owner,
    timeLeftMs: entry.timeLeftMs,
  });
}

export function entryTable(entries: readonly ShownEntry[], columns: Columns = {}): string {
  const rows = entries.map((entry) => [
    printable(entry.key),
    String(entry.createRevision),
    String(entry.modRevision),
    String(entry.version),
    ...extraCells(entry, columns),
    entry.value === null ? "" : printable(entry.value),
  ]);
  const extra = [
    ...(columns.stamps ? STAMP_HEADINGS : []),
    ...(columns.owner ? ["OWNER"] : []),
    ...(columns.timeLeft ? ["SECONDS LEFT"] : []),
  ];
  return tableText(["KEY", "CREATED", "MODIFIED", "VERSION", ...extra, "VALUE"], rows);
}

interface Written {
  readonly key: Uint8Array;
  readonly revision: bigint;
  readonly createRevision: bigint;
  readonly version: number | bigint;
}

export function writtenText(format: Format, written: Written): string {
  const revision = String(written.revision);
  const createRevision = String(written.createRevision);
  if (format === "raw") return revision;
  if (format === "simple") return `revision ${revision}\n`;
  if (format === "json") {
    const fields = { revision, createRevision, version: Number(written.version) };
    return `${JSON.stringify({ ...bytesField("key", written.key), ...fields })}\n`;
  }
  const row = [printable(written.key), revision, createRevision, String(written.version)];
  return tableText(["KEY", "REVISION", "CREATED", "VERSION"], [row]);
}

export function appendedOutput(format: Format, { keyBytes: key, revision }: Appended): string | Uint8Array {
  if (format === "raw") return key;
  if (format === "simple") return `${printable(key)}\n`;
  return writtenText(format, { key, revision, createRevision: revision, version: 1 });
}

interface Counter {
  readonly key: Uint8Array;
  readonly value: bigint;
  readonly revision: bigint;
}

export function incrementedText(format: Format, counter: Counter): string {
  const [value, revision] = [String(counter.value), String(counter.revision)];
  if (format === "raw") return value;
  if (format === "simple") return `${value}\n`;
  if (format === "json") return `${JSON.stringify({ ...bytesField("key", counter.key), value, revision })}\n`;
  return tableText(["KEY", "REVISION", "VALUE"], [[printable(counter.key), revision, value]]);
}

export function swappedText(format: Format, outcome: Swap & { readonly key: Uint8Array }): string {
  const revision = String(outcome.revision);
  if (format === "raw") return revision;
  if (format === "simple") return `${outcome.swapped ? "swapped" : "not swapped"} revision ${revision}\n`;
  if (format === "json") {
    return `${JSON.stringify({ ...bytesField("key", outcome.key), swapped: outcome.swapped, revision })}\n`;
  }
  const row = [printable(outcome.key), outcome.swapped ? "yes" : "no", revision];
  return tableText(["KEY", "SWAPPED", "REVISION"], [row]);
}

export function deletedText(format: Format, outcome: Deleted & { readonly key: Uint8Array }): string {
  const revision = String(outcome.revision);
  if (format === "json") {
    return `${JSON.stringify({ ...bytesField("key", outcome.key), deleted: outcome.deleted, revision })}\n`;
  }
  if (format === "table") {
    const row = [printable(outcome.key), outcome.deleted ? "yes" : "no", revision];
    return tableText(["KEY", "DELETED", "REVISION"], [row]);
  }
  if (!outcome.deleted) return "";
  return format === "raw" ? revision : `revision ${revision}\n`;
}

export function deletedRangeText(format: Format, { deleted, revision }: DeletedRange): string {
  if (format === "json") return `${JSON.stringify({ deleted, revision: String(revision) })}\n`;
  if (format === "table") return tableText(["DELETED", "REVISION"], [[String(deleted), String(revision)]]);
  if (format === "raw") return String(deleted);
  return `deleted ${deleted} revision ${revision}\n`;
}
