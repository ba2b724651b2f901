/** Codecs for values. They throw on invalid bytes, and never replace them. */

import { isBytes, sameBytes, textOf, utf8 as utf8Bytes } from "../../protocol/base/bytes.ts";
import { invalidArgument, QuorateError } from "../../protocol/base/errors.ts";
import { optionsOf, Signature } from "./entrance.ts";
import { findDropped, findLoss } from "./json-loss.ts";
import { parseJson, stringifyJson } from "./json-numbers.ts";
import { FLAG, kind, orNone } from "./kinds.ts";
import { sameValue } from "./same-value.ts";
import { validateJson } from "./schema-integers.ts";
import type { StandardResult } from "./schema-trials.ts";
import { withStoredDigits } from "./stored-digits.ts";

const JSON_CALL = new Signature("json", {
  schema: orNone(kind("a schema, such as one of zod,", (value) => "~standard" in Object(value))),
  options: optionsOf({ checkRoundTrip: FLAG }),
});

/** Turns values into bytes and back. */
export interface Codec<T> {
  readonly name: string;
  /**
   * Decode the bytes of each write first. The write then fails with INVALID_ARGUMENT if `decode` rejects them, or if
   * reading and writing the value would keep changing it. Not for a codec that adds the time, or cannot decode. False
   * by default.
   */
  readonly checkRoundTrip?: boolean | undefined;
  /** @throws QuorateError INVALID_ARGUMENT when this is not a value of the codec. */
  encode(value: T): Uint8Array;
  /** @throws QuorateError DECODE_FAILED when the bytes do not encode such a value. */
  decode(bytes: Uint8Array): T;
}

/**
 * The part of Standard Schema (https://standardschema.dev) that `json(schema)` needs. zod, valibot and arktype have it.
 */
export interface StandardSchema<T> {
  readonly "~standard": {
    readonly validate: (value: unknown) => StandardResult<T> | Promise<StandardResult<T>>;
  };
}

const LONE_SURROGATE = /\p{Surrogate}/u;

/** @throws QuorateError INVALID_ARGUMENT for a lone surrogate, which UTF-8 cannot hold */
export function textBytes(text: string, what: string): Uint8Array {
  if (LONE_SURROGATE.test(text)) {
    throw invalidArgument(`${what} contains half of a surrogate pair, which is not valid text; pass bytes instead`);
  }
  return utf8Bytes(text);
}

/** Text as UTF-8: the default codec. */
export const utf8: Codec<string> = {
  name: "utf8",
  encode(value) {
    if (typeof value !== "string") {
      throw invalidArgument(`the value must be a string, not ${typeof value}; choose another codec`);
    }
    return textBytes(value, "the value");
  },
  decode(bytes) {
    const text = textOf(bytes);
    if (text === null)
      throw new QuorateError("DECODE_FAILED", "the value is not UTF-8 text; read it with kv.withCodec(bytes)");
    return text;
  },
};

/** Raw bytes, stored unchanged. Each value that is read is a separate copy. */
export const bytes: Codec<Uint8Array> = {
  name: "bytes",
  encode(value) {
    if (!isBytes(value)) {
      throw invalidArgument(`the value must be a Uint8Array, not ${typeof value}; choose another codec`);
    }
    return value;
  },
  decode: (raw) => new Uint8Array(raw),
};

/**
 * JSON. A write fails if JSON cannot hold its value, as with a `Map`, `NaN` or a promise. With a schema, values are
 * checked when they are written and when they are read. A write then also fails if the schema cannot read it back,
 * would drop a field, or would transform it a second time, unless `checkRoundTrip` is false. So do `update` and
 * `transact` if the stored value has a field that the schema drops. Without a schema, nothing checks that values have
 * type `T`.
 *
 * A bigint is written as an integer, and an integer that a number cannot hold is read as a bigint. `update` and
 * `transact` keep the digits of every number that stays in its field or list.
 *
 * @example
 * ```ts
 * const users = kv.withCodec(json<{ name: string }>());
 * await users.put("u/1", { name: "Ada" });
 * ```
 * @throws QuorateError INVALID_ARGUMENT (encoding), DECODE_FAILED (decoding)
 */
export function json<T>(
  schema?: StandardSchema<T>,
  // biome-ignore lint/complexity/noBannedTypes: `Object` admits the index that `schemas.map(json)` passes.
  options?: { readonly checkRoundTrip?: boolean | undefined } & Object,
): Codec<T> {
  // biome-ignore lint/complexity/noArguments: the entrance also refuses an argument that has no parameter.
  [schema, options] = JSON_CALL.admit<[typeof schema, typeof options]>(arguments);
  const validate = (value: unknown): StandardResult<T> => {
    const result = schema ? schema["~standard"].validate(value) : { value: value as T };
    if (!("then" in result)) return result;
    // Zod also returns a promise if a transform throws.
    result.then(undefined, () => {});
    throw invalidArgument("the schema is asynchronous; use a synchronous one");
  };
  const isStrict = options?.checkRoundTrip !== false;
  const read = (text: string): T =>
    schema ? accepted(validateJson(text, parsed, validate), "DECODE_FAILED") : (parsed(text) as T);
  const encode = (value: T, stored?: string): Uint8Array => {
    const kept = accepted(validate(value), "INVALID_ARGUMENT");
    const restore = (given: unknown): unknown => (stored === undefined ? given : withStoredDigits(given, stored, read));
    const text = jsonOf(kept, restore);
    if (schema && isStrict) {
      const back = readBack(() => read(text));
      const again = jsonOf(back, restore);
      // The second transform may also undo the first.
      if (!sameJson(again, text) && !sameJson(again, stringifyJson(value) ?? "null")) throw changesAgain("schema");
      const dropped = findDropped(value, kept);
      if (dropped) {
        const todo = "remove it, let the schema keep it, or set checkRoundTrip to false";
        throw invalidArgument(`the schema would drop ${placeOf(dropped)}; ${todo}`);
      }
    }
    return utf8Bytes(text);
  };
  // Bytes that are not UTF-8 fail like empty text.
  const codec: Codec<T> = { name: "json", encode: (value) => encode(value), decode: (raw) => read(textOf(raw) ?? "") };
  builtIn.add(codec);
  rewriting.set(codec, () => {
    let stored: string | undefined;
    const decode = (raw: Uint8Array): T => {
      const text = textOf(raw) ?? "";
      const kept = read(text);
      stored = text;
      const dropped = schema && isStrict && findDropped(JSON.parse(text), kept);
      if (!dropped) return kept;
      const todo = "let the schema keep unknown fields, or set checkRoundTrip to false";
      throw new QuorateError("DECODE_FAILED", `rewriting the key would drop ${placeOf(dropped)}; ${todo}`);
    };
    const once: Codec<T> = { name: "json", checkRoundTrip: isStrict, encode: (value) => encode(value, stored), decode };
    builtIn.add(once);
    return once;
  });
  return codec;
}

const rewriting = new WeakMap<object, () => Codec<unknown>>();

/**
 * The codec for one read-modify-write. It keeps the digits of the value that it has read, and refuses one with fields
 * that its schema hides, such as a newer program's.
 */
export function forRewriting<T>(codec: Codec<T>): Codec<T> {
  return (rewriting.get(codec)?.() as Codec<T> | undefined) ?? codec;
}

function accepted<T>(result: StandardResult<T>, code: "INVALID_ARGUMENT" | "DECODE_FAILED"): T {
  if (!result.issues) return result.value;
  const { message = "invalid", path } = result.issues[0] ?? {};
  throw new QuorateError(code, `${placeOf(path)} does not match the schema: ${message}`);
}

function parsed(...given: Parameters<typeof parseJson>): unknown {
  try {
    return parseJson(...given);
  } catch (cause) {
    throw new QuorateError("DECODE_FAILED", "the value is not JSON; read it with kv.withCodec(bytes)", {}, cause);
  }
}

function jsonOf(given: unknown, restore: (value: unknown) => unknown): string {
  let value: unknown;
  let text: string | undefined;
  try {
    value = restore(given);
    text = stringifyJson(value);
  } catch (cause) {
    throw new QuorateError("INVALID_ARGUMENT", `the value cannot be serialized as JSON: ${reasonOf(cause)}`, {}, cause);
  }
  const loss = findLoss(value);
  if (text !== undefined && loss === null) return text;
  const todo = loss?.what.endsWith("Promise") ? "await it first" : "convert it first, or use another codec";
  throw invalidArgument(`${placeOf(loss?.path)} is ${loss?.what}, which JSON cannot hold; ${todo}`);
}

/** A step of a schema's path may be an object with a `key`. */
function placeOf(path: unknown): string {
  if (!Array.isArray(path) || path.length === 0) return "the value";
  return `the field ${JSON.stringify(path.map((step) => String(step?.key ?? step)).join("."))} of the value`;
}

function sameJson(a: string, b: string): boolean {
  return a === b || sameValue(parseJson(a), parseJson(b));
}

const builtIn = new WeakSet<object>([utf8, bytes]);

/** Encodes a value that will be stored. @throws QuorateError INVALID_ARGUMENT */
export function storedBytes<T>(codec: Codec<T>, value: T): Uint8Array {
  if (typeof value === "object" && value !== null && "then" in value && typeof value.then === "function")
    throw invalidArgument("the value is a promise; await it first");
  const stored = codec.encode(value);
  if (builtIn.has(codec)) return stored;
  // JavaScript programs also return other arrays of bytes.
  if (typeof stored !== "object" || typeof stored?.length !== "number")
    throw invalidArgument("the codec's encode() must return a Uint8Array");
  // A copy, because a codec may reuse its buffer.
  const kept = new Uint8Array(stored);
  if (codec.checkRoundTrip) checkRoundTrip(codec, value, kept);
  return kept;
}

/** The codec may normalize the value once, and its bytes may differ each time, as with encryption. */
function checkRoundTrip<T>(codec: Codec<T>, value: T, kept: Uint8Array): void {
  // A copy, because a codec may decode in place.
  const read = readBack(() => codec.decode(new Uint8Array(kept)));
  if (sameValue(read, value)) return;
  let again: Uint8Array;
  try {
    again = new Uint8Array(codec.encode(read));
  } catch {
    // What the codec reads cannot be written again, so no round trip can change it.
    return;
  }
  if (sameBytes(again, kept)) return;
  const readAgain = readBack(() => codec.decode(again));
  if (!sameValue(read, readAgain)) throw changesAgain("codec");
}

function readBack<T>(decode: () => T): T {
  try {
    const read = decode();
    if (!(read instanceof Promise)) return read;
    read.catch(() => {});
    throw new Error("checkRoundTrip needs a synchronous decode()");
  } catch (cause) {
    const message = `the value could not be read back after encoding, so it was not written: ${reasonOf(cause)}`;
    throw new QuorateError("INVALID_ARGUMENT", message, {}, cause);
  }
}

function changesAgain(who: "schema" | "codec"): QuorateError {
  const message = `the ${who} would change the value again on each round trip; use a codec whose encode() reverses its decode(), or set checkRoundTrip to false`;
  return invalidArgument(message);
}

function reasonOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).replace(/\s+/g, " ");
}
