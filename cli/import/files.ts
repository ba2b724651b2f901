/**
 * Reads the files of `kv import` and `kv restore`: JSON lines, the output of `etcdctl get -w json`, and that of
 * `consul kv export`.
 */

import { createReadStream, statSync } from "node:fs";
import { JsonObjects } from "../../platform/json-objects.ts";
import { systemCause } from "../../platform/system-cause.ts";
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { fileText } from "../../protocol/config/file-text.ts";
import { leasesNamedBy } from "../../protocol/store/lock-queue.ts";
import {
  checkedRecord,
  decodedPieces,
  type Fields,
  fromBase64,
  isBlank,
  type KeyValue,
  LINE_BYTES_MAX,
  LineError,
  type LineRecord,
  lineGroups,
  parseRecordLine,
  part,
  UNCHANGED_ETCD,
} from "../input/jsonl.ts";
import { CONSUL_LOCK } from "../input/leased-keys.ts";
import { usageError } from "../terminal/exit.ts";
import { adviseFormat, guessFormat } from "./config-formats.ts";
import { Extent } from "./extent.ts";
import type { RecordGroup } from "./records.ts";

export interface ImportFile {
  readonly stream: AsyncIterable<Uint8Array | string>;
  /** Null if the size is not known. */
  readonly bytesTotal: number | null;
}

export interface FileEvents {
  readonly onEtcdRevision: (revision: number) => void;
  readonly note: (text: string) => void;
  /** Reports data of the source that will be missing. @throws LineError unless the user accepts that */
  readonly omit: (text: string) => void;
  /** Accept a response of etcd whose values are all empty. */
  readonly allowEmptyValues?: boolean | undefined;
  /** True if records with a lease are imported too. */
  readonly keepsLeased?: boolean | undefined;
  /** True if the user has said what becomes of every key, whether it had a lease or not. */
  readonly ignoresLeases?: boolean | undefined;
  /** Called at the end of a file of JSON lines, instead of `omit`. */
  readonly onExtent?: (extent: Extent) => void;
  /** Called if the source is proven to have all keys of the cluster. */
  readonly onProven?: () => void;
  /** Whether importing a record now would delete the cluster's history. @throws CommandExit without consent to that */
  readonly deletesHistory?: () => Promise<boolean>;
}

export type Reader = (events: FileEvents) => AsyncIterable<RecordGroup>;

const HEAD_BYTES = 64;
const DAMAGED = "the file is truncated, or the JSON around its records is invalid";
const OUTDATED =
  "this change has a lease, but an earlier one of its key has none; keep only one of them, or import with --leased-ttl TIME";
const FROM_MIRROR =
  "this was read from a mirror, which does not show whether a key expires; use kv export, or add --leased-keys permanent";
const ETCD_SNAPSHOT = { at: 16, magic: "\xed\xda\x0c\xed" };
const ETCD_SNAPSHOT_ADVICE =
  "this is an etcd snapshot, which only etcd can read. Run: etcdutl snapshot restore FILE --data-dir restored " +
  "(up to etcd 3.4: etcdctl instead of etcdutl; for a copy of member/snap/db add --skip-hash-check); then: etcd --data-dir restored; " +
  "and while it runs: kv import --from-etcd 127.0.0.1:2379";

/**
 * Reads the first bytes, which stay in the stream of the result.
 * @throws CommandExit (usage) for a format that cannot be read
 */
export async function peeked({ stream, bytesTotal }: ImportFile): Promise<ImportFile & { readonly begin: Uint8Array }> {
  const pieces = stream[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  // A whole line of JSON is enough, so that a short record in an open pipe does not wait for the next.
  while (head.length < HEAD_BYTES && !/^\s*[{[].*[}\]]\r?\n/s.test(fileText(head))) {
    const { done, value } = await pieces.next();
    if (done) break;
    head = Buffer.concat([head, Buffer.from(value)]);
  }
  const begin = head.subarray(0, HEAD_BYTES);
  if (latin1(begin).startsWith(ETCD_SNAPSHOT.magic, ETCD_SNAPSHOT.at)) {
    await pieces.return?.();
    throw usageError(ETCD_SNAPSHOT_ADVICE);
  }
  async function* whole(): AsyncGenerator<Uint8Array | string> {
    try {
      yield head;
      yield* { [Symbol.asyncIterator]: () => pieces };
    } finally {
      await pieces.return?.();
    }
  }
  return { stream: whole(), bytesTotal, begin };
}

export function isFromEtcdctl(begin: Uint8Array): boolean {
  return /^\s*\{\s*"(header|kvs|count)"/.test(fileText(begin));
}

/** Detects a file's format from its first bytes. @throws CommandExit (usage) */
export async function readerOf(input: ImportFile): Promise<Reader> {
  const file = await peeked(input);
  if (/^\s*\[\s*[{\]]/.test(fileText(file.begin))) return (events) => consulRecords(file, events);
  if (isFromEtcdctl(file.begin)) return (events) => etcdRecords(file, events);
  return (events) => lineRecords(file, events);
}

/** @throws CommandExit (usage) when the file cannot be read. */
export function openFile(file: string): ImportFile {
  try {
    const stat = statSync(file);
    if (stat.isDirectory()) throw usageError(`file ${file} is a directory; specify a file`);
    return { stream: createReadStream(file), bytesTotal: stat.isFile() ? stat.size : null };
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === undefined) throw error;
    const why = code === "ENOENT" ? "does not exist" : `cannot be read ${systemCause(error)}`;
    throw usageError(`file ${file} ${why}; specify a file, or - for stdin`);
  }
}

const shareOf = ({ bytesTotal }: ImportFile, bytesRead: number): number | null =>
  bytesTotal === null ? null : Math.min(1, bytesRead / bytesTotal);

function placed(error: unknown, place: string): unknown {
  return error instanceof LineError ? new LineError(`${place}: ${error.message}`) : error;
}

async function* lineRecords(
  file: ImportFile,
  { omit, onExtent, keepsLeased, ignoresLeases }: FileEvents,
): AsyncGenerator<RecordGroup> {
  const extent = new Extent();
  let number = 0;
  let head: readonly Uint8Array[] = [];
  let last: LineRecord | null = null;
  let isEmpty = true;
  /** The keys of changes without a lease. */
  const permanent = new Set<string>();
  const inspect = (fields: Fields): void => {
    if (fields.leaseUnknown && !ignoresLeases) throw new LineError(FROM_MIRROR);
    extent.add(fields);
  };
  try {
    for await (const { lines, bytesRead } of lineGroups(file.stream)) {
      if (last === null) head = lines;
      yield* groupOf(lines, shareOf(file, bytesRead), (line) => {
        number++;
        if (isBlank(line)) return null;
        isEmpty = false;
        const record = parseRecordLine(line, inspect);
        if (record === null || isOlder(record, last)) return null;
        extent.addRecord(record);
        if (record.isDeletion) throw new LineError("a deletion is not a record; remove the line, and use kv delete");
        if (record.revision !== undefined && !keepsLeased) {
          // Skipping only the change with the lease would leave an outdated value.
          if (record.lease !== undefined && permanent.has(latin1(record.key))) throw new LineError(OUTDATED);
          if (record.lease === undefined) permanent.add(latin1(record.key));
        }
        last = record;
        return record;
      });
    }
  } catch (error) {
    if (error instanceof LineError && last === null) error.message += adviseOn(head);
    if (error instanceof LineError && extent.isOpen)
      error.message += "; to use the other lines, remove this one, and add --allow-incomplete";
    const line = `line ${error instanceof LineError && error.unread ? number + 1 : number}`;
    throw placed(error, extent.isOpen ? `the export is cut short or damaged at ${line}` : line);
  }
  if (onExtent) return onExtent(extent);
  const gap = isEmpty ? "the input is empty, as after a failed command" : extent.gapIn("");
  if (gap !== null) omit(gap);
  if (extent.hasOverlapIn(""))
    omit("the file has overlapping exports, of which only the last line for each key counts");
}

/** Names `--format` if the lines of a file without any valid record look like a configuration. */
function adviseOn(lines: readonly Uint8Array[]): string {
  const text = lines.map((line) => latin1(line)).join("\n");
  const format = guessFormat(text);
  // The lines after a comment may not have arrived yet.
  if (format === null && /^\s*(#|\/[/*])/.test(text))
    return "; for a configuration file, use --format json, yaml or env";
  return format === null || format === "records" ? "" : `; ${adviseFormat(format)}`;
}

/** `kv history` prints the newest version first, and that one must win. */
function isOlder({ key, revision }: LineRecord, last: LineRecord | null): boolean {
  return revision !== undefined && revision < (last?.revision ?? 0) && latin1(key) === latin1(last?.key ?? key);
}

/** Yields the records before the first invalid one, and then throws its error. */
function* groupOf(texts: readonly Uint8Array[], share: number | null, parse: (text: Uint8Array) => KeyValue | null) {
  const records: KeyValue[] = [];
  try {
    for (const text of texts) {
      const record = parse(text);
      if (record) records.push(record);
    }
  } finally {
    yield { records, share };
  }
}

/**
 * Yields the records that `objects` extracts. `onDocument` gets the remaining JSON of each document, after its records;
 * an empty group follows.
 */
async function* objectRecords(
  file: ImportFile,
  objects: JsonObjects,
  recordOf: (fields: Fields) => KeyValue,
  onDocument: (document: unknown) => void,
): AsyncGenerator<RecordGroup> {
  let number = 0;
  let bytesRead = 0;
  let isInRecords = true;
  try {
    for await (const { chunk, read } of decodedPieces(file.stream)) {
      bytesRead += read;
      yield* groupOf(objects.push(chunk), shareOf(file, bytesRead), (text) => {
        number++;
        return checkedRecord(recordOf(parsed(text)));
      });
      if (objects.pendingBytes > LINE_BYTES_MAX) throw new LineError(`longer than ${LINE_BYTES_MAX} bytes`, true);
      isInRecords = false;
      const documents = objects.documents.splice(0);
      for (const text of documents) onDocument(parsedDocument(text));
      if (documents.length > 0) yield { records: [], share: shareOf(file, bytesRead) };
      isInRecords = true;
    }
  } catch (error) {
    if (!isInRecords) throw error;
    throw placed(error, `record ${error instanceof LineError && error.unread ? number + 1 : number}`);
  }
  if (objects.pendingBytes > 0 || objects.around.trim() !== "") throw new LineError(DAMAGED);
}

function parsedDocument(text: string): unknown {
  try {
    return JSON.parse(text.replace(/^\s*,/, ""));
  } catch {
    throw new LineError(DAMAGED);
  }
}

function parsed(text: Uint8Array): Fields {
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(text));
  } catch {
    throw new LineError("not JSON in UTF-8");
  }
}

const ETCD_FIELDS = /^(key|version|lease|(create|mod)(_r|R)evision)$/;

const KEYS_ONLY =
  "all values in etcd's response are empty; write it without --keys-only, or use kv import --allow-empty-values if they are meant to be";

/** Yields no record of a response before it has shown a value, because `--keys-only` looks like empty values. */
async function* etcdRecords(file: ImportFile, events: FileEvents): AsyncGenerator<RecordGroup> {
  const { onEtcdRevision, omit, allowEmptyValues } = events;
  const objects = new JsonObjects(2);
  let count = 0;
  /** For each record whose response has not been checked. */
  const hasValue: boolean[] = [];
  const recordOf = (fields: Fields): KeyValue => {
    const { key, value = "", lease = 0 } = fields;
    // etcd omits empty values, so a misspelled `value` field would import as an empty value.
    const unknown = value === "" && Object.keys(fields).find((name) => name !== "value" && !ETCD_FIELDS.test(name));
    if (unknown) throw new LineError(`unknown field ${JSON.stringify(unknown)}; ${UNCHANGED_ETCD}`);
    count++;
    hasValue.push(value !== "" || allowEmptyValues === true);
    const record = { key: fromBase64(key, "key"), value: fromBase64(value, "value") };
    if (Number(lease) === 0) return record;
    // `JSON.parse` has rounded the id of the lease. It matters only to a lock's key, whose name has the exact one.
    const ids = leasesNamedBy(latin1(record.key)).map((id) => hex(bytesOf(id)));
    return {
      ...record,
      lease: ids.find((id) => Number(BigInt.asIntN(64, BigInt(`0x${id}`))) === Number(lease)) ?? "etcd",
    };
  };
  let [missing, lacking] = [0, 0];
  let [hasMore, isTold] = [false, false];
  const onAnswer = (document: unknown): void => {
    const answer = document as EtcdAnswer;
    if (count === 0 && isSettings(answer))
      throw new LineError(`the file contains data other than etcd keys; ${adviseFormat("json")}`);
    if (!isEtcdAnswer(answer)) throw new LineError(`the file contains data other than etcd keys; ${UNCHANGED_ETCD}`);
    onEtcdRevision(revisionOf(answer.header?.revision));
    const found = Number(answer.count ?? 0);
    const own = Math.max(0, found - (answer.kvs?.length ?? 0));
    // A response that continues the previous one counts as its next page.
    const isNextPage = lacking > 0 && found === lacking;
    missing += own - (isNextPage ? lacking : 0);
    const values = hasValue.splice(0, answer.kvs?.length ?? 0);
    if (values.length > 0 && !values.includes(true) && !isNextPage) throw new LineError(KEYS_ONLY);
    hasMore = Boolean(answer.more);
    lacking = hasMore ? own : 0;
    isTold = false;
  };
  const held: RecordGroup[] = [];
  for await (const group of objectRecords(file, objects, recordOf, onAnswer)) {
    // The revision is needed before the records, when their response may not have ended yet.
    if (group.records.length > 0 && (!isTold || objects.documents.length > 0)) {
      for (const text of [...objects.documents, objects.around])
        onEtcdRevision(revisionOf(/"revision":\s*"?([^\s",}]+)[\s",}]/.exec(text)?.[1]));
      isTold = true;
    }
    held.push(group);
    const isOneResponse = objects.documents.length === 0;
    if ((isOneResponse && hasValue.includes(true)) || !hasValue.includes(false)) yield* held.splice(0);
  }
  const todo = "write it without --limit and --count-only";
  if (missing > 0 && count === 0) throw new LineError(`the file has none of the keys that etcd found; ${todo}`);
  if (missing > 0) omit(`the file has only ${count} of the ${count + missing} keys that etcd found; ${todo}`);
  else if (hasMore) omit(`etcd has more keys than the file; ${todo}`);
}

/** An etcdctl response whose records `JsonObjects` has extracted and replaced with 0 in `kvs`. */
interface EtcdAnswer {
  readonly header?: { readonly revision?: unknown };
  readonly kvs?: readonly unknown[] | null;
  readonly count?: unknown;
  readonly more?: unknown;
}

/** A configuration whose first name is `header` or `count` begins like a response of etcd. */
function isSettings({ header, kvs, count: _count, more: _more, ...others }: EtcdAnswer): boolean {
  if (kvs !== undefined || header?.revision !== undefined) return false;
  return typeof header === "string" || Object.keys(others).length > 0;
}

function isEtcdAnswer(answer: EtcdAnswer): boolean {
  return ["header", "kvs", "count"].some((name) => name in answer) && hasOnlyRecords(answer.kvs ?? []);
}

function hasOnlyRecords(list: unknown): boolean {
  return Array.isArray(list) && list.every((each) => each === 0);
}

function revisionOf(field: unknown): number {
  const revision = Number(field ?? 0);
  if (Number.isSafeInteger(revision) && revision >= 0 && revision <= 2 ** 52) return revision;
  throw new LineError(`the revision in the header is not an integer from 0 to 2^52; ${UNCHANGED_ETCD}`);
}

/** The flags with which Consul marks the keys of its locks and semaphores, rounded as `JSON.parse` rounds them. */
const CONSUL_LOCKS: readonly unknown[] = [Number(0x2ddc_cbc0_58a5_0c18n), Number(0xe0f6_9a2b_aa41_4de0n)];

/**
 * Suggests how to convert an unsupported list. Values are not decoded automatically, since text can look like base64.
 */
function listAdvice(fields: Fields): string {
  if ("Key" in fields) {
    return "convert a response from Consul's HTTP API with: jq 'map({key: .Key, flags: (.Flags // 0), value: .Value})'";
  }
  if ("mod_revision" in fields) return `these keys and values are base64, so ${UNCHANGED_ETCD}`;
  const lines = "put each record on its own line: jq -c '.[]'";
  if ("keyBase64" in fields || "valueBase64" in fields) return lines;
  return `if its values are base64, add the field with: jq 'map({flags: 0} + .)'; only if they are plain text, ${lines}`;
}

async function* consulRecords(file: ImportFile, { note, omit }: FileEvents): AsyncGenerator<RecordGroup> {
  let flagged = 0;
  const recordOf = (fields: Fields): KeyValue => {
    const { key, flags, value, ...others } = fields;
    // Require `flags`, or the plain-text values of another format would be decoded as base64.
    if (flags === undefined)
      throw new LineError(`flags is missing, so this list is not from consul kv export; ${listAdvice(fields)}`);
    if (typeof flags !== "number") throw new LineError("flags is not a number; write 0 if the key has none");
    const [other] = Object.entries(others).filter(([, each]) => each !== "" && each !== "default");
    if (other) throw new LineError(`${other[0]} is not supported; move it into the key, and remove the field`);
    const isLock = CONSUL_LOCKS.includes(flags);
    if (flags !== 0 && !isLock) flagged++;
    return {
      key: part({ key }, "key"),
      value: fromBase64(value ?? "", "value"),
      ...(isLock ? { lease: CONSUL_LOCK } : {}),
    };
  };
  yield* objectRecords(file, new JsonObjects(1), recordOf, (list) => {
    if (hasOnlyRecords(list)) return;
    throw new LineError(
      "the file contains data other than a list of records; import the unchanged output of consul kv export",
    );
  });
  if (flagged > 0) omit(`the flags of ${flagged} of the keys cannot be copied, because keys have no flags here`);
  note(
    "the Consul export does not record which keys were held by sessions; only lock and semaphore keys were recognized",
  );
}
