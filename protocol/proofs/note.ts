/**
 * The text of a *note*: what replicas sign for a receipt or a head (docs/reference/receipts.md).
 *
 * Invariants:
 * 1. A note has one canonical form: `parseNote` accepts only what `noteText` writes.
 * 2. The text is printable ASCII in lines, and no key can end its quotes, its field or its line.
 * 3. The text begins with "q", so it cannot be confused with other signed data, whose first byte (a tag length) is
 *    smaller.
 */
import { type Digest, fromHex, hex, latin1 } from "../base/bytes.ts";
import { KEY_BYTES_MAX } from "../base/limits.ts";
import type { KeyRange } from "../store/key-ranges.ts";
import { refusal } from "./refusal.ts";

export const NOTE_FIRST_LINE = "quorate/note/1";
export const NOTE_BYTES_MAX = 256 * 1024;
export const NOTE_ENTRIES_MAX = 1_000;
export const NOTE_RANGES_MAX = 16;

interface Change {
  readonly key: string;
  readonly modRevision: number;
  /** When the change was made; 0 if that was not recorded (before level 6). */
  readonly timeMs: number;
  /**
   * The id of the client that made the change. Null if it was not recorded, or the store made the change (an all-zero
   * id).
   */
  readonly writer: Digest | null;
}

export interface NotedPut extends Change {
  readonly type: "put";
  readonly createRevision: number;
  readonly version: number;
  /** SHA-256 of the value. */
  readonly valueHash: Digest;
}

export interface NotedDelete extends Change {
  readonly type: "delete";
}

export type NoteEntry = NotedPut | NotedDelete;

interface NoteHeader {
  /** The genesis digest of the cluster. */
  readonly genesis: Digest;
  /** The view whose members sign. */
  readonly view: number;
  /** The revision includes every change that was made before `timeMs`, and none that was made after it. */
  readonly revision: number;
  readonly timeMs: number;
  /** Ascending, disjoint and non-empty. A head has exactly one. */
  readonly ranges: readonly KeyRange[];
}

/** All keys of the ranges at the revision, ascending. */
export interface KeysNote extends NoteHeader {
  readonly kind: "keys";
  readonly entries: readonly NotedPut[];
}

/** All changes in the ranges above `after`, up to the revision, in the order of `byRevisionAndKey`. */
export interface ChangesNote extends NoteHeader {
  readonly kind: "changes";
  readonly after: number;
  readonly entries: readonly NoteEntry[];
}

/** A signed tree head: the Merkle root over the keys of the range. */
export interface TreeNote extends NoteHeader {
  readonly kind: "tree";
  readonly root: Digest;
}

export type Note = KeysNote | ChangesNote | TreeNote;

export function byRevisionAndKey(a: NoteEntry, b: NoteEntry): number {
  return a.modRevision - b.modRevision || (a.key < b.key ? -1 : a.key > b.key ? 1 : 0);
}

export function inRanges(ranges: readonly KeyRange[], key: string): boolean {
  return ranges.some(({ from, to }) => key >= from && (to === null || key < to));
}

export function entriesOf(note: Note): readonly NoteEntry[] {
  return note.kind === "tree" ? [] : note.entries;
}

/** Does not validate the note: the signer must check the length against `NOTE_BYTES_MAX`. */
export function noteText(note: Note): string {
  const lines = [
    NOTE_FIRST_LINE,
    `cluster ${hex(note.genesis)}`,
    `view ${note.view}`,
    `revision ${note.revision}`,
    `time ${note.timeMs}`,
    note.kind === "changes" ? `changes ${note.after}` : note.kind,
    ...note.ranges.map(({ from, to }) => `range ${quotedKey(from)} ${to === null ? "end" : quotedKey(to)}`),
    ...(note.kind === "tree" ? [`root ${hex(note.root)}`] : note.entries.map(entryLine)),
  ];
  return `${lines.join("\n")}\n`;
}

const NOBODY = "\0".repeat(32);

export function entryLine(entry: NoteEntry): string {
  const writer = entry.writer === null || entry.writer === NOBODY ? "-" : hex(entry.writer);
  const change = `${entry.type} ${quotedKey(entry.key)} ${entry.modRevision} ${entry.timeMs} ${writer}`;
  return entry.type === "put" ? `${change} ${entry.createRevision} ${entry.version} ${hex(entry.valueHash)}` : change;
}

export function quotedKey(key: string): string {
  return `"${key.replace(/[^!#$&-~]/g, (character) => `%${hex(character)}`)}"`;
}

const NUMBER = "(\\d{1,16})";
const DIGEST = "([0-9a-f]{64})";
const KEY = '"([!#-~]*)"';
const CHANGE = `${KEY} ${NUMBER} ${NUMBER} (?:-|${DIGEST})`;
const LINES = {
  cluster: new RegExp(`^cluster ${DIGEST}$`),
  view: new RegExp(`^view ${NUMBER}$`),
  revision: new RegExp(`^revision ${NUMBER}$`),
  time: new RegExp(`^time ${NUMBER}$`),
  kind: new RegExp(`^(?:(keys|tree)|changes ${NUMBER})$`),
  range: new RegExp(`^range ${KEY} (?:end|${KEY})$`),
  root: new RegExp(`^root ${DIGEST}$`),
  put: new RegExp(`^put ${CHANGE} ${NUMBER} ${NUMBER} ${DIGEST}$`),
  delete: new RegExp(`^delete ${CHANGE}$`),
};

/** @throws QuorateError RECEIPT_INVALID */
export function parseNote(text: string): Note {
  if (text.length > NOTE_BYTES_MAX) throw refusal("TOO_LARGE", `the note has more than ${NOTE_BYTES_MAX} bytes`);
  const lines = text.split("\n");
  if (lines[0] !== NOTE_FIRST_LINE) throw refusal("FORM", `the note does not begin with ${NOTE_FIRST_LINE}`);
  const note = noteOf(lines.slice(0, -1));
  if (noteText(note) !== text) throw refusal("FORM", "the note is not in canonical form");
  const fault = rangesFault(note.ranges) ?? contentFault(note);
  if (fault !== null) throw refusal("FORM", `the note is malformed: ${fault}`);
  return note;
}

function noteOf(lines: readonly string[]): Note {
  let at = 1;
  const next = (name: keyof typeof LINES): (string | undefined)[] => {
    const fields = LINES[name].exec(lines[at++] ?? "");
    if (fields === null) throw refusal("FORM", `line ${at} of the note is not a well-formed "${name}" line`);
    return fields.slice(1);
  };
  const genesis = digestOf(next("cluster")[0]);
  const view = numberOf(next("view")[0]);
  const revision = numberOf(next("revision")[0]);
  const timeMs = numberOf(next("time")[0]);
  const [kind, after] = next("kind");
  const ranges: KeyRange[] = [];
  while (lines[at]?.startsWith("range ")) {
    const [from, to] = next("range");
    ranges.push({ from: keyOf(from), to: to === undefined ? null : keyOf(to) });
  }
  const header = { genesis, view, revision, timeMs, ranges };
  if (kind === "tree") return { ...header, kind, root: digestOf(next("root")[0]) };
  if (lines.length - at > NOTE_ENTRIES_MAX) {
    throw refusal("TOO_LARGE", `the note has more than ${NOTE_ENTRIES_MAX} entries`);
  }
  const rest = lines.slice(at);
  if (kind === "keys") return { ...header, kind, entries: rest.map(() => putOf(next("put"))) };
  const entries = rest.map(
    (line): NoteEntry =>
      line.startsWith("delete ") ? { type: "delete", ...changeOf(next("delete")) } : putOf(next("put")),
  );
  return { ...header, kind: "changes", after: numberOf(after), entries };
}

function changeOf([key, modRevision, timeMs, writer]: (string | undefined)[]): Change {
  return {
    key: keyOf(key),
    modRevision: numberOf(modRevision),
    timeMs: numberOf(timeMs),
    writer: writer === undefined ? null : digestOf(writer),
  };
}

function putOf(fields: (string | undefined)[]): NotedPut {
  const [createRevision, version, valueHash] = fields.slice(4);
  return {
    type: "put",
    ...changeOf(fields),
    createRevision: numberOf(createRevision),
    version: numberOf(version),
    valueHash: digestOf(valueHash),
  };
}

function numberOf(digits = ""): number {
  const number = Number(digits);
  if (!Number.isSafeInteger(number)) throw refusal("FORM", `the number ${digits} in the note is too large`);
  return number;
}

function digestOf(digits = ""): Digest {
  return latin1(fromHex(digits));
}

function keyOf(escaped = ""): string {
  return escaped.replace(/%([0-9a-f]{2})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}

/** Why these ranges are invalid for a note, or null. A bound may be one byte longer than the longest key. */
export function rangesFault(ranges: readonly KeyRange[]): string | null {
  if (ranges.length < 1 || ranges.length > NOTE_RANGES_MAX) return `it needs 1 to ${NOTE_RANGES_MAX} ranges`;
  let end: string | null = "";
  for (const { from, to } of ranges) {
    if (Math.max(from.length, to?.length ?? 0) > KEY_BYTES_MAX + 1) return "a bound of a range is too long";
    if (to !== null && to <= from) return "a range is empty";
    if (end === null || from < end) return "the ranges overlap or are not in ascending order";
    end = to;
  }
  return null;
}

function contentFault(note: Note): string | null {
  if (note.kind === "tree") return note.ranges.length === 1 ? null : "a signed tree head must have exactly one range";
  const after = note.kind === "changes" ? note.after : 0;
  if (after > note.revision) return "its changes start after its own revision";
  let last: NoteEntry | null = null;
  for (const entry of note.entries) {
    const { key, modRevision } = entry;
    if (key.length < 1 || key.length > KEY_BYTES_MAX) return "a key is empty or too long";
    if (!inRanges(note.ranges, key)) return "a key is outside the ranges";
    if (modRevision <= after || modRevision > note.revision) return "an entry is outside the revisions of the note";
    if (entry.type === "put" && (entry.version < 1 || entry.createRevision > modRevision)) {
      return "an entry has an impossible version or createRevision";
    }
    const ascends = last === null || (note.kind === "keys" ? last.key < key : byRevisionAndKey(last, entry) < 0);
    if (!ascends) return "the entries are duplicated or not in ascending order";
    last = entry;
  }
  return null;
}
