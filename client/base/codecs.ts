/** Codecs for values. They throw on invalid bytes, and never replace them. */
import { isBytes, textOf, utf8 as utf8Bytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";

/** Turns values into bytes and back. `decode(encode(value))` must equal `value`. */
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
 * JSON. With a schema, values are checked when they are written and when they are read. Without a schema, nothing checks that values have
 * type `T`.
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
  return {
    name: "json",
    encode(value) {
      const text = JSON.stringify(schema ? checked(value, "INVALID_ARGUMENT") : value);
      if (text === undefined) throw new QuorateError("INVALID_ARGUMENT", "the value cannot be serialized as JSON");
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
}
