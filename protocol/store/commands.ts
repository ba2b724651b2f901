/**
 * The commands and results of the key-value service, and the encoding of all results of one request. Revisions are integers from 1. For
 * each key, `createRevision` is the revision that created it, `modRevision` is the revision of its last write, and `version` is the number
 * of its writes since its creation. In a condition, revision 0 means that the key must not exist.
 */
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
import { Reader, Writer } from "../base/layout.ts";
import {
  KEY_BYTES_MAX,
  RANGE_ENTRIES_MAX,
  REQUEST_BYTES_MAX,
  REQUEST_COMMANDS_MAX,
  VALUE_BYTES_MAX,
} from "../base/limits.ts";

// These limits are higher than the limits of the service. So if a key or value is too large, the service answers with an error code, and
// the connection stays open.
export const key = bytes({ max: 2 * KEY_BYTES_MAX });
export const value = bytes({ max: VALUE_BYTES_MAX + 64 * 1024 });
export const condition = nullable(u53);

/** The commands that exist at level 0 and 1. Commands of later levels are in store-commands.ts. */
export const COMMANDS = {
  put: [1, { key, value, ifRevision: condition }],
  get: [2, { key }],
  delete: [3, { key, ifRevision: condition }],
  /** Reads the entries with from <= key < to. `to` null: the range has no end. `limit` 0: the page is as large as allowed. */
  range: [4, { from: key, to: nullable(key), limit: u32, reverse: bool, keysOnly: bool }],
  /** Compare-and-swap: writes only if the key's modRevision is `expect`. `expect` 0: only if the key does not exist. */
  cas: [5, { key, expect: u53, value }],
  /** For benchmarks: changes nothing, and returns `replyBytes` zero bytes. */
  noop: [6, { payload: value, replyBytes: u32 }],
  /** Returns the level in force (protocol/base/levels.ts). */
  level: [7, {}],
} as const;
export const commandSchema = union(COMMANDS);
export type Command = Infer<typeof commandSchema>;

/** The result for a command that the replicas cannot decode, or that does not exist at the level in force. */
export const NO_COMMAND = {
  type: "refused",
  code: "INVALID_ARGUMENT",
  message: "the bytes are no command of this service",
} as const;

const entry = record({ key, value: nullable(value), createRevision: u53, modRevision: u53, version: u53 });
export type WireEntry = Infer<typeof entry>;

/** The results that exist at level 0 and 1. */
export const RESULTS = {
  /** A put or cas has written the entry. The fields are the new revisions and the new version of the entry. */
  written: [1, { createRevision: u53, modRevision: u53, version: u53 }],
  found: [2, { value, createRevision: u53, modRevision: u53, version: u53 }],
  /** The key of a get or delete does not exist. `revision` is the revision of the store at that time. */
  absent: [3, { revision: u53 }],
  deleted: [4, { revision: u53 }],
  /** A condition failed, and nothing was written. `modRevision` is the current modRevision of the key, or 0 if the key does not exist. */
  conflict: [5, { modRevision: u53 }],
  /** Entries of a range, all read at the same revision. `more` is true if the range has further entries. */
  page: [6, { revision: u53, more: bool, entries: list(entry, { max: RANGE_ENTRIES_MAX }) }],
  noop: [7, { payload: bytes({ max: REQUEST_BYTES_MAX }) }],
  /** The command was not executed. `code` is an ErrorCode. */
  refused: [8, { code: text({ max: 64 }), message: text({ max: 512 }) }],
  level: [9, { level: u32 }],
} as const;
export const resultSchema = union(RESULTS);
/**
 * A result of the key-value service, as replicas send it. `type` says which one it is: "written" (put, cas), "found" (get), "absent",
 * "deleted", "conflict" (a condition failed), "page", "noop", "refused" (not executed: `code` and `message` say why) or "level".
 */
export type Result = Infer<typeof resultSchema>;
export type ResultOf<T extends Result["type"]> = Extract<Result, { type: T }>;

export const encodeCommand = (command: Command): Uint8Array => encode(commandSchema, command);
export const encodeResult = (result: Result): Uint8Array => encode(resultSchema, result);
/** Decodes a result of level 0 or 1. @throws Malformed */
export const decodeResult = (input: Uint8Array): Result => decode(resultSchema, input);

const writer = new Writer(4096);

/**
 * Encodes the results of all commands of a request, in the order of the commands: a u32 count, then for each result a u32 length and the
 * bytes.
 */
export function encodeResults(results: readonly Uint8Array[]): Uint8Array {
  let bytes = 4;
  for (const result of results) bytes += 4 + result.length;
  writer.reset(bytes).u32(results.length);
  for (const result of results) writer.bytes(result);
  return writer.finish();
}

/** Decodes the results of all commands of a request. @throws Malformed */
export function decodeResults(input: Uint8Array): Uint8Array[] {
  const reader = new Reader(input);
  const count = reader.u32();
  if (count > REQUEST_COMMANDS_MAX) throw new Malformed("RESULT_COUNT");
  const results: Uint8Array[] = [];
  for (let index = 0; index < count; index++) results.push(reader.bytes(input.length));
  reader.end();
  return results;
}

/** The answer to a `resolve` request, which asks what happened to an earlier request. */
export const resolutionSchema = union({
  /** The earlier request was executed. `results` has the results of its commands. */
  replied: [1, { status: u32, results: bytes({ max: REQUEST_BYTES_MAX }) }],
  /** The earlier request was executed, but its results are not kept any more. */
  executed: [2, {}],
  /** The earlier request was not executed, and it never will be. */
  cancelled: [3, {}],
  /** The session of the earlier request does not exist any more, so nobody knows whether the request was executed. */
  unknown: [4, {}],
});
export type Resolution = Infer<typeof resolutionSchema>;
export const encodeResolution = (resolution: Resolution): Uint8Array => encode(resolutionSchema, resolution);
/** Decodes the answer to a `resolve` request. @throws Malformed */
export const decodeResolution = (input: Uint8Array): Resolution => decode(resolutionSchema, input);
