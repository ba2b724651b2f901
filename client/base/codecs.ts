/** Codecs for values. They throw on invalid bytes, and never replace them. */
import { isBytes, sameBytes, textOf, utf8 as utf8Bytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { sameValue } from "./same-value.ts";

/**
 * Turns values into bytes and back. `decode(encode(value))` must equal `value`. A write decodes its bytes first, and fails with
 * INVALID_ARGUMENT if `decode` rejects them, or if reading and writing the value would keep changing it.
 */
export interface Codec<T> {
  readonly name: string;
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

type StandardResult<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly { readonly message: string }[] };

const LONE_SURROGATE = /\p{Surrogate}/u;

/** @throws QuorateError INVALID_ARGUMENT for a lone surrogate, which UTF-8 cannot hold */
export function textBytes(text: string, what: string): Uint8Array {
  if (LONE_SURROGATE.test(text)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `${what} contains half of a surrogate pair, which is not valid text; pass bytes instead`,
    );
  }
  return utf8Bytes(text);
}

/** Text as UTF-8: the default codec. */
export const utf8: Codec<string> = {
  name: "utf8",
  encode(value) {
    if (typeof value !== "string") {
      throw new QuorateError(
        "INVALID_ARGUMENT",
        `the value must be a string, not ${typeof value}; choose another codec`,
      );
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
      throw new QuorateError(
        "INVALID_ARGUMENT",
        `the value must be a Uint8Array, not ${typeof value}; choose another codec`,
      );
    }
    return value;
  },
  decode: (raw) => new Uint8Array(raw),
};

/**
 * JSON. With a schema, values are checked when they are written and when they are read. A write fails if the schema rejects the value's
 * JSON form, or would transform it a second time. Without a schema, nothing checks that values have type `T`.
 *
 * @example
 * ```ts
 * const users = kv.withCodec(json<{ name: string }>());
 * await users.put("u/1", { name: "Ada" });
 * ```
 * @throws QuorateError INVALID_ARGUMENT (encoding), DECODE_FAILED (decoding)
 */
export function json<T>(schema?: StandardSchema<T>): Codec<T> {
  const checked = (value: unknown, code: "INVALID_ARGUMENT" | "DECODE_FAILED"): T => {
    if (!schema) return value as T;
    const result = schema["~standard"].validate(value);
    if ("then" in result) {
      throw new QuorateError("INVALID_ARGUMENT", "the schema is asynchronous; use a synchronous one");
    }
    if (result.issues) {
      throw new QuorateError(code, `the value does not match the schema: ${result.issues[0]?.message ?? "invalid"}`);
    }
    return result.value;
  };
  const codec: Codec<T> = {
    name: "json",
    encode(value) {
      const text = jsonOf(checked(value, "INVALID_ARGUMENT"));
      if (!schema) return utf8Bytes(text);
      const read = jsonOf(readBack(() => checked(JSON.parse(text), "DECODE_FAILED")));
      // The second transform may also undo the first.
      if (!sameJson(read, text) && !sameJson(read, jsonOf(value))) throw changesAgain("schema");
      return utf8Bytes(text);
    },
    decode(raw) {
      const text = textOf(raw);
      let value: unknown;
      try {
        if (text === null) throw new SyntaxError("not UTF-8");
        value = JSON.parse(text);
      } catch (cause) {
        throw new QuorateError("DECODE_FAILED", "the value is not JSON; read it with kv.withCodec(bytes)", {}, cause);
      }
      return checked(value, "DECODE_FAILED");
    },
  };
  selfChecking.add(codec);
  return codec;
}

function jsonOf(value: unknown): string {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (cause) {
    throw new QuorateError("INVALID_ARGUMENT", `the value cannot be serialized as JSON: ${reasonOf(cause)}`, {}, cause);
  }
  if (text === undefined) throw new QuorateError("INVALID_ARGUMENT", "the value cannot be serialized as JSON");
  return text;
}

function sameJson(a: string, b: string): boolean {
  return a === b || sameValue(JSON.parse(a), JSON.parse(b));
}

/** The codecs whose `encode` returns only bytes that they read back. */
const selfChecking = new WeakSet<object>([utf8, bytes]);

/**
 * Encodes a value that will be stored. The codec may normalize it once, and its bytes may differ each time, as with encryption.
 * @throws QuorateError INVALID_ARGUMENT if the codec cannot read the bytes, or each round trip changes the value
 */
export function storedBytes<T>(codec: Codec<T>, value: T): Uint8Array {
  const stored = codec.encode(value);
  if (selfChecking.has(codec)) return stored;
  if (!isBytes(stored)) throw new QuorateError("INVALID_ARGUMENT", "the codec's encode() must return a Uint8Array");
  // Copies, because a codec may decode in place, or reuse its buffer.
  const kept = new Uint8Array(stored);
  const read = readBack(() => codec.decode(new Uint8Array(kept)));
  if (sameValue(read, value)) return kept;
  let again: Uint8Array;
  try {
    again = new Uint8Array(codec.encode(read));
  } catch {
    // What the codec reads cannot be written again, so no round trip can change it.
    return kept;
  }
  if (
    sameBytes(again, kept) ||
    sameValue(
      read,
      readBack(() => codec.decode(again)),
    )
  )
    return kept;
  throw changesAgain("codec");
}

function readBack<T>(decode: () => T): T {
  try {
    return decode();
  } catch (cause) {
    const message = `the value could not be read back after encoding, so it was not written: ${reasonOf(cause)}`;
    throw new QuorateError("INVALID_ARGUMENT", message, {}, cause);
  }
}

function changesAgain(who: "schema" | "codec"): QuorateError {
  const message = `the ${who} would change the value again on each round trip; use a codec whose encode() reverses its decode()`;
  return new QuorateError("INVALID_ARGUMENT", message);
}

function reasonOf(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).replace(/\s+/g, " ");
}
