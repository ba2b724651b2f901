/**
 * Reads keys, values and key ranges in arguments, and checks them against the service's limits before anything
 * connects.
 */
import { Option } from "commander";
import { utf8 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { usageError } from "../terminal/exit.ts";
import { base64Bytes } from "../terminal/text.ts";

/** @throws QuorateError KEY_EMPTY, KEY_TOO_LARGE */
export function checkKey(key: Uint8Array): Uint8Array {
  if (key.length === 0) throw new QuorateError("KEY_EMPTY", "the key is empty; a key must be 1 to 4096 bytes");
  if (key.length > KEY_BYTES_MAX) {
    const why = `the key is ${key.length} bytes long; the maximum is ${KEY_BYTES_MAX}`;
    throw new QuorateError("KEY_TOO_LARGE", why, { limit: KEY_BYTES_MAX });
  }
  return key;
}

export interface ArgumentForm {
  readonly base64?: true;
}

export function base64Option(): Option {
  return new Option("--base64", "key and value arguments are base64-encoded, for bytes that are not UTF-8");
}

/** @throws CommandExit (usage) */
export function argumentIn(text: string, { base64 }: ArgumentForm, name: string): Uint8Array {
  if (!base64) return utf8(text);
  const bytes = base64Bytes(text);
  if (bytes) return bytes;
  throw usageError(`${name} is not base64 (RFC 4648, padded); omit --base64 for text`);
}

/** @throws QuorateError KEY_EMPTY, KEY_TOO_LARGE; CommandExit (usage) */
export function keyArgument(text: string, form: ArgumentForm): Uint8Array {
  return checkKey(argumentIn(text, form, "KEY"));
}

/** @throws CommandExit (usage) for an empty prefix, which often comes from an unset variable */
export function prefixToDelete(prefix: Uint8Array): Uint8Array {
  if (prefix.length > 0) return prefix;
  throw usageError("an empty prefix would delete every key; specify one with at least one character");
}

/** @throws QuorateError VALUE_TOO_LARGE */
export function checkValue(value: Uint8Array): Uint8Array {
  if (value.length > VALUE_BYTES_MAX) {
    const why = `the value is ${value.length} bytes long; the maximum is ${VALUE_BYTES_MAX}`;
    throw new QuorateError("VALUE_TOO_LARGE", why, { limit: VALUE_BYTES_MAX });
  }
  return value;
}

/** The options --prefix, --from and --to. */
export interface RangeBounds extends ArgumentForm {
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
}

/** The keys that satisfy all bounds. @throws CommandExit (usage) */
export function boundsOf(options: RangeBounds): { prefix?: Uint8Array; from?: Uint8Array; to?: Uint8Array } {
  const { prefix, from, to } = options;
  return {
    ...(prefix === undefined ? {} : { prefix: argumentIn(prefix, options, "--prefix") }),
    ...(from === undefined ? {} : { from: argumentIn(from, options, "--from") }),
    ...(to === undefined ? {} : { to: argumentIn(to, options, "--to") }),
  };
}

/** Either a whole prefix or a range, as a receipt needs. @throws CommandExit (usage) */
export function rangeOf(options: RangeBounds): { prefix: Uint8Array } | { from?: Uint8Array; to?: Uint8Array } {
  const { prefix, ...ends } = boundsOf(options);
  if (prefix === undefined) return ends;
  if (ends.from ?? ends.to) throw usageError("--prefix cannot be used together with --from or --to");
  return { prefix };
}
