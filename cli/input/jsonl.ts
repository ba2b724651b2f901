/**
 * JSON lines, the format of `kv import` and `kv export`: `{"key":…,"value":…}`, with `keyBase64` and `valueBase64` for
 * bytes that are not UTF-8. It is lossless. Any other line is rejected, with the reason.
 */
import { bytesField, hex, utf8 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { encodingOf, SAVE_AS_TEXT } from "../../protocol/config/file-text.ts";
import { jsonFaults } from "../../protocol/config/json-text.ts";
import { base64Bytes } from "../terminal/text.ts";
import { checkKey, checkValue } from "./keys.ts";

export interface KeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease?: string | undefined;
}

export type Fields = Readonly<Record<string, unknown>>;

/** Enough for the largest key and the largest value with every byte escaped (`\u0000`). */
export const LINE_BYTES_MAX = 10 * 1024 * 1024;

/** A line of `kv watch` or `kv history` has the revision of its change. */
export type LineRecord = KeyValue & { readonly revision?: number; readonly isDeletion?: true };

/** Fields that `kv` prints with an entry, and an import ignores. */
const PASSED_OVER = [
  "createRevision",
  "modRevision",
  "revision",
  "version",
  "timeMs",
  "writer",
  "writerName",
  "owner",
  "timeLeftMs",
  "valueHash",
];
const KNOWN = new Set(["type", "key", "keyBase64", "value", "valueBase64", "lease", "leaseUnknown", ...PASSED_OVER]);
/** The lines of `kv snapshot dump`, `kv list`, `kv watch` and `kv audit log` that are not entries. */
const OTHER_TYPES: readonly unknown[] = [
  "mark",
  "setting",
  "member",
  "administrator",
  "client",
  "name",
  "folder",
  "progress",
  "statement",
  "add-client",
  "revoke-client",
];

export const UNCHANGED_ETCD = "import the unchanged output of etcdctl get -w json";

/** An invalid input line. If `unread`, the caller has not counted that line yet. */
export class LineError extends Error {
  override name = "LineError";
  readonly unread: boolean;
  constructor(message: string, unread = false) {
    super(message);
    this.unread = unread;
  }
}

/** `mark` is that of an export (cli/import/extent.ts). */
export function recordLine(record: KeyValue, mark?: object): string {
  return JSON.stringify({
    ...bytesField("key", record.key),
    ...bytesField("value", record.value),
    lease: record.lease,
    version: mark,
  });
}

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Null for a line of `kv` that is not an entry. `inspect` sees the fields of every object. @throws LineError */
export function parseRecordLine(line: Uint8Array, inspect?: (fields: Fields) => void): LineRecord | null {
  let text: string;
  try {
    text = strictUtf8.decode(line);
  } catch {
    throw new LineError(`not UTF-8; ${SAVE_AS_TEXT}, and write other bytes as keyBase64 and valueBase64`);
  }
  // JSON.parse silently takes the last value of a repeated name.
  const { syntax, repeated } = jsonFaults(text);
  if (syntax !== null && text.includes("}\r{")) throw new LineError("lines end in CR; save the file with LF or CRLF");
  // The number of the line counts within the record, and not within the file.
  if (syntax !== null)
    throw new LineError(`not JSON (${syntax.replace(/^line \d+: /, "")}); each line must be {"key":"…","value":"…"}`);
  const json: unknown = JSON.parse(text);
  if (typeof json !== "object" || json === null || Array.isArray(json)) {
    throw new LineError('not an object; each line must be {"key":"…","value":"…"}');
  }
  const fields = json as Fields;
  inspect?.(fields);
  const { type = "key", revision } = fields;
  if (OTHER_TYPES.includes(type) && !("key" in fields && "value" in fields)) return null;
  if (type === "delete")
    return { key: part(fields, "key"), value: new Uint8Array(), revision: Number(revision), isDeletion: true };
  if (type !== "key" && type !== "put") throw new LineError(`unknown field "type"; ${fieldAdvice(fields)}`);
  for (const name of Object.keys(fields)) {
    if (!KNOWN.has(name)) throw new LineError(`unknown field ${JSON.stringify(name)}; ${fieldAdvice(fields)}`);
  }
  if (repeated !== null) throw new LineError(`${JSON.stringify(repeated)} is given twice; remove the duplicate`);
  // Lines made from etcd's JSON may have a number here, with 0 for no lease.
  const id = [0, "0", false].includes(fields.lease as string) ? "" : String(fields.lease ?? "");
  const lease = id || (typeof fields.timeLeftMs === "number" ? "ttl" : "");
  const record = checkedRecord({ key: part(fields, "key"), value: part(fields, "value"), ...(lease ? { lease } : {}) });
  return type === "put" && revision !== undefined ? { ...record, revision: Number(revision) } : record;
}

/** Warns of etcd and Consul records, whose base64 would otherwise be stored as text. */
function fieldAdvice(fields: Fields): string {
  const advice = "a record must have a key and a value";
  if ("mod_revision" in fields) return `${advice}; etcd's keys and values are base64, so ${UNCHANGED_ETCD}`;
  if (!("flags" in fields || "Flags" in fields)) return advice;
  return `${advice}; Consul's values are base64, so import the records as one list: jq -s .`;
}

/** @throws LineError if the store would refuse the key or the value */
export function checkedRecord(record: KeyValue): KeyValue {
  try {
    checkKey(record.key);
    checkValue(record.value);
    return record;
  } catch (error) {
    if (error instanceof QuorateError) throw new LineError(error.message);
    throw error;
  }
}

/** The bytes of the field `name`, or of `nameBase64`. @throws LineError */
export function part(fields: Fields, name: string): Uint8Array {
  const text = fields[name];
  const base64 = fields[`${name}Base64`];
  if (text !== undefined && base64 !== undefined) throw new LineError(`both ${name} and ${name}Base64; use only one`);
  if (base64 !== undefined) return fromBase64(base64, `${name}Base64`);
  if (text === undefined) throw new LineError(`${name} is missing`);
  if (typeof text !== "string") throw new LineError(`${name} is not a string`);
  if (/\p{Surrogate}/u.test(text))
    throw new LineError(`${name} contains half of a surrogate pair, which is not valid text`);
  return utf8(text);
}

export function fromBase64(value: unknown, name: string): Uint8Array {
  if (typeof value !== "string") throw new LineError(`${name} is not a string`);
  const decoded = base64Bytes(value);
  if (!decoded) throw new LineError(`${name} is not base64 (RFC 4648, padded)`);
  return decoded;
}

const NEWLINE = 0x0a;

/** The lines of one chunk of the input; `bytesRead` counts from the start of the input. */
export interface LineGroup {
  readonly lines: readonly Uint8Array[];
  readonly bytesRead: number;
}

/** Splits UTF-8 or UTF-16 text into lines; the last needs no ending. @throws LineError if a line is too long */
export async function* lineGroups(stream: AsyncIterable<Uint8Array | string>): AsyncGenerator<LineGroup> {
  let rest: Uint8Array[] = [];
  let restBytes = 0;
  let bytesRead = 0;
  for await (const { chunk, read } of decodedPieces(stream)) {
    bytesRead += read;
    const lines: Uint8Array[] = [];
    let start = 0;
    for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE, start)) {
      lines.push(joined(rest, chunk.subarray(start, at)));
      rest = [];
      restBytes = 0;
      start = at + 1;
    }
    if (start < chunk.length) {
      rest.push(chunk.subarray(start));
      restBytes += chunk.length - start;
    }
    yield { lines, bytesRead };
    if (restBytes > LINE_BYTES_MAX)
      throw new LineError(`longer than ${LINE_BYTES_MAX} bytes; put each record on its own line`, true);
  }
  if (restBytes > 0) yield { lines: [joined(rest, new Uint8Array(0))], bytesRead };
}

/**
 * Yields the text as UTF-8 without a byte-order mark. Invalid UTF-8 stays, so that its error can name the line. The
 * first piece must have the whole mark, as that of `peeked` does.
 */
export async function* decodedPieces(
  stream: AsyncIterable<Uint8Array | string>,
): AsyncGenerator<{ chunk: Uint8Array; read: number }> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  const fromUtf16 = (bytes?: Uint8Array): Uint8Array => {
    try {
      return utf8(decoder?.decode(bytes, { stream: bytes !== undefined }) ?? "");
    } catch {
      throw new LineError("damaged UTF-16; save the file as UTF-8", true);
    }
  };
  for await (const piece of stream) {
    const bytes = typeof piece === "string" ? utf8(piece) : piece;
    const markBytes = !decoder && hex(bytes.subarray(0, 3)) === "efbbbf" ? 3 : 0;
    decoder ??= new TextDecoder(encodingOf(bytes), { fatal: true });
    yield { chunk: decoder.encoding === "utf-8" ? bytes.subarray(markBytes) : fromUtf16(bytes), read: bytes.length };
  }
  yield { chunk: fromUtf16(), read: 0 };
}

function joined(rest: readonly Uint8Array[], last: Uint8Array): Uint8Array {
  return rest.length === 0 ? last : Buffer.concat([...rest, last]);
}

export function isBlank(line: Uint8Array): boolean {
  return line.every((byte) => byte === 0x20 || byte === 0x09 || byte === 0x0d);
}
