/**
 * The commands and results of the key-value service at levels 0 and 1; store-commands.ts has the later ones. Revisions
 * count from 1. `createRevision`, `modRevision` and `version` are as in etcd. In a condition, revision 0 means that the
 * key must not exist.
 */
import { allocate } from "../base/bytes.ts";
import {
  bool,
  bytes,
  decode,
  encode,
  type Infer,
  list,
  nullable,
  record,
  text,
  u32,
  u53,
  union,
} from "../base/codec.ts";
import { Malformed } from "../base/errors.ts";
import { Reader, writeU32 } from "../base/layout.ts";
import {
  KEY_BYTES_MAX,
  RANGE_ENTRIES_MAX,
  REQUEST_BYTES_MAX,
  REQUEST_COMMANDS_MAX,
  VALUE_BYTES_MAX,
} from "../base/limits.ts";

// These limits exceed the service's, so that an oversized key or value gets an error code, and the connection
// stays open.
export const DECODED_BYTES_MAX = { key: 2 * KEY_BYTES_MAX, value: VALUE_BYTES_MAX + 64 * 1024 } as const;
export const key = bytes({ max: DECODED_BYTES_MAX.key });
export const value = bytes({ max: DECODED_BYTES_MAX.value });
export const condition = nullable(u53);

export const COMMANDS = {
  put: [1, { key, value, ifRevision: condition }],
  get: [2, { key }],
  delete: [3, { key, ifRevision: condition }],
  /** Reads from <= key < to. A null `to` means no upper bound, and a `limit` of 0 means the largest page. */
  range: [4, { from: key, to: nullable(key), limit: u32, reverse: bool, keysOnly: bool }],
  /** Writes only if the key's modRevision is `expect`. */
  cas: [5, { key, expect: u53, value }],
  /** For benchmarks: changes nothing, and returns `replyBytes` zero bytes. */
  noop: [6, { payload: value, replyBytes: u32 }],
  level: [7, {}],
} as const;
export const commandSchema = union(COMMANDS);
export type Command = Infer<typeof commandSchema>;

/** The result for a command that cannot be decoded, or does not exist at the current level. */
export const NO_COMMAND = {
  type: "refused",
  code: "INVALID_ARGUMENT",
  message: "the bytes are no command of this service",
} as const;

const entry = record({ key, value: nullable(value), createRevision: u53, modRevision: u53, version: u53 });
export type WireEntry = Infer<typeof entry>;

export const RESULTS = {
  /** The entry after a put or cas. */
  written: [1, { createRevision: u53, modRevision: u53, version: u53 }],
  found: [2, { value, createRevision: u53, modRevision: u53, version: u53 }],
  /** The key of a get or delete does not exist at the store's `revision`. */
  absent: [3, { revision: u53 }],
  deleted: [4, { revision: u53 }],
  /** A condition failed, and nothing was written. `modRevision` is the key's current one, or 0. */
  conflict: [5, { modRevision: u53 }],
  /** All entries are read at one revision. */
  page: [6, { revision: u53, more: bool, entries: list(entry, { max: RANGE_ENTRIES_MAX }) }],
  noop: [7, { payload: bytes({ max: REQUEST_BYTES_MAX }) }],
  /** Not executed. `code` is an ErrorCode. */
  refused: [8, { code: text({ max: 64 }), message: text({ max: 512 }) }],
  level: [9, { level: u32 }],
} as const;
export const resultSchema = union(RESULTS);
/**
 * A result of the key-value service, as replicas send it. `type` says which one it is: "written" (put, cas), "found"
 * (get), "absent", "deleted", "conflict" (a condition failed), "page", "noop", "refused" (not executed: `code` and
 * `message` say why) or "level".
 */
export type Result = Infer<typeof resultSchema>;
export type ResultOf<T extends Result["type"]> = Extract<Result, { type: T }>;

export const encodeCommand = (command: Command): Uint8Array => encode(commandSchema, command);
export const encodeResult = (result: Result): Uint8Array => encode(resultSchema, result);
/** The results of one request, in the order of its commands: a u32 count, then each with a u32 length. */
export function encodeResults(results: readonly Uint8Array[]): Uint8Array {
  let bytes = 4;
  for (const result of results) bytes += 4 + result.length;
  const out = allocate(bytes);
  writeU32(out, 0, results.length);
  let at = 4;
  for (const result of results) {
    const { length } = result;
    writeU32(out, at, length);
    out.set(result, at + 4);
    at += 4 + length;
  }
  return out;
}

/** @throws Malformed */
export function decodeResults(input: Uint8Array): Uint8Array[] {
  const reader = new Reader(input);
  const count = reader.u32();
  if (count > REQUEST_COMMANDS_MAX) throw new Malformed("RESULT_COUNT");
  const results: Uint8Array[] = [];
  for (let index = 0; index < count; index++) results.push(reader.bytes(input.length));
  reader.end();
  return results;
}

/** The answer to a `resolve` request: the outcome of an earlier request. */
export const resolutionSchema = union({
  /** Executed, with these results. */
  replied: [1, { status: u32, results: bytes({ max: REQUEST_BYTES_MAX }) }],
  /** Executed, but the results are no longer stored. */
  executed: [2, {}],
  /** Not executed, and it never will be. */
  cancelled: [3, {}],
  /** The session is gone, so the outcome is unknown. */
  unknown: [4, {}],
});
export type Resolution = Infer<typeof resolutionSchema>;
export const encodeResolution = (resolution: Resolution): Uint8Array => encode(resolutionSchema, resolution);
/** @throws Malformed */
export const decodeResolution = (input: Uint8Array): Resolution => decode(resolutionSchema, input);
