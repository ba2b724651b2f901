/** Implements the option `onInvalid`, so that one bad value affects one key. */

import { textOf } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { textOfKey } from "../base/arguments.ts";
import type { EntryOptions, InvalidEntry, InvalidOptions } from "../base/kv-types.ts";
import { quoted } from "../base/text.ts";

/** A key without its namespace prefix, as it is stored. `writer` is null unless stamps were read. */
export interface Undecoded {
  readonly keyBytes: Uint8Array;
  readonly value: Uint8Array | null;
  readonly revision: number;
  readonly writer: string | null;
}

const ADVICE = 'pass onInvalid: "skip" or a function to continue';

/** Whether the replicas must send stamps. */
export function needsStamps({ stamps, owner, onInvalid }: EntryOptions): boolean {
  return typeof onInvalid === "function" || Boolean(stamps || owner);
}

/**
 * Returns what `decode` returns, or null for an invalid entry that is left out. `stored` is called only for an invalid
 * one.
 * @throws QuorateError DECODE_FAILED; without `onInvalid`, also any other error of the codec
 */
export function sifted<E extends { readonly key: string; readonly keyBytes: Uint8Array }>(
  { onInvalid }: InvalidOptions,
  decode: () => E,
  stored: () => Undecoded,
): E | null {
  let cause: unknown;
  try {
    const entry = decode();
    if (onInvalid === undefined || !entry.key.includes("\ufffd") || textOf(entry.keyBytes) !== null) return entry;
    cause = new QuorateError("DECODE_FAILED", "the key is not UTF-8 text");
  } catch (error) {
    // A codec may throw anything for bad bytes. Other errors of the SDK mean that the program is wrong.
    if (error instanceof QuorateError ? error.code !== "DECODE_FAILED" : onInvalid === undefined) throw error;
    cause = error;
  }
  if (onInvalid === "skip") return null;
  const invalid = invalidEntry(stored(), cause, typeof onInvalid !== "function");
  if (typeof onInvalid !== "function") throw invalid.error;
  onInvalid(invalid);
  return null;
}

function invalidEntry(stored: Undecoded, thrown: unknown, advises: boolean): InvalidEntry {
  const { keyBytes, value, writer } = stored;
  const key = textOfKey(keyBytes);
  const revision = BigInt(stored.revision);
  const isOwn = thrown instanceof QuorateError;
  const why = thrown instanceof Error ? thrown.message : String(thrown);
  const named = isOwn && thrown.detail.key === key ? why : `${quoted(key)}: ${why}`;
  const detail = { key, keyBytes, revision, writer };
  const error = new QuorateError(
    "DECODE_FAILED",
    advises ? `${named}; ${ADVICE}` : named,
    detail,
    isOwn ? thrown.cause : thrown,
  );
  return asResult({ ...detail, valueBytes: value && new Uint8Array(value), error });
}

/** Adds the writer to the message and the detail of an error from `sifted`. */
export function naming(error: QuorateError, writer: string, shown: string): QuorateError {
  const message = `${error.message.slice(0, -ADVICE.length)}client ${shown} wrote it; ${ADVICE}`;
  return new QuorateError(error.code, message, { ...error.detail, writer }, error.cause);
}

export function isInvalidEntry(error: unknown): error is QuorateError {
  return hasCode(error, "DECODE_FAILED") && error.message.endsWith(ADVICE);
}
