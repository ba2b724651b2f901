/**
 * Converts the keys and values of a `Kv` to those in the store, and back: the codec, and the prefix of a namespace.
 * Callers neither see the prefix nor reach keys outside it.
 */
import { bytesOf, concat, EMPTY, latin1, prefixEndBytes } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { StoreCommandOf, StoreResult } from "../../protocol/store/store-commands.ts";
import { conditionOf, intersectionOf, keyOf, leaseIdOf, textOfKey, valueBytes } from "../base/arguments.ts";
import { type Codec, storedBytes } from "../base/codecs.ts";
import type { Bounds, Entry, Key, KeyEntry, PutOptions } from "../base/kv-types.ts";
import { refusal, unexpected } from "../base/results.ts";
import { StoredEntry, StoredKey, type WireRevisions } from "./entries.ts";

export interface WireEntry extends WireRevisions {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
  /** Empty for none. Only reads at a revision report it. */
  readonly lease?: Uint8Array;
}

/** The keys with from <= key < to, including the namespace prefix. A null `to` means no upper bound. */
export interface WireRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array | null;
}

export class Scope<T> {
  readonly codec: Codec<T>;
  /** Empty without a namespace. */
  readonly prefix: Uint8Array;

  constructor(codec: Codec<T>, prefix: Uint8Array = EMPTY) {
    this.codec = codec;
    this.prefix = prefix;
  }

  withCodec<U>(codec: Codec<U>): Scope<U> {
    return new Scope(codec, this.prefix);
  }

  namespace(prefix: Key): Scope<T> {
    return new Scope(this.codec, this.key(prefix));
  }

  key(key: Key): Uint8Array {
    const bytes = keyOf(key);
    const { prefix } = this;
    if (prefix.length === 0) return bytes;
    if (prefix.length + bytes.length <= KEY_BYTES_MAX) return concat([prefix, bytes]);
    const room = `after the namespace prefix, the maximum is ${KEY_BYTES_MAX - prefix.length}`;
    throw new QuorateError("KEY_TOO_LARGE", `the key is ${bytes.length} bytes long; ${room}`, {
      bytes: prefix.length + bytes.length,
      max: KEY_BYTES_MAX,
    });
  }

  /** Selects all keys if no bounds are given. @throws QuorateError KEY_TOO_LARGE */
  range(bounds: Bounds): WireRange {
    const { prefix } = this;
    const { from, to } = intersectionOf(bounds);
    // Excludes the bare namespace prefix, which callers would see as an empty key.
    const start = from === "" && prefix.length > 0 ? "\0" : from;
    return {
      from: concat([prefix, bytesOf(start)]),
      to: to === null ? prefixEndBytes(prefix) : concat([prefix, bytesOf(to)]),
    };
  }

  /** The rest of a range from `key` (without namespace prefix), or before it if `reverse`. */
  after({ from, to }: WireRange, key: Uint8Array, reverse: boolean): WireRange {
    const bound = concat([this.prefix, key]);
    // The key is from a continuation, which an application's users may choose, so it can only narrow the range.
    if (reverse) return { from, to: to === null || latin1(bound) < latin1(to) ? bound : to };
    return { from: latin1(bound) > latin1(from) ? bound : from, to };
  }

  /** A copy of the key without the prefix. */
  seen(key: Uint8Array): Uint8Array {
    return new Uint8Array(this.prefix.length === 0 ? key : key.subarray(this.prefix.length));
  }

  /** The bytes to store. Every write gets them here. */
  value(value: T): Uint8Array {
    return valueBytes(storedBytes(this.codec, value));
  }

  /** @throws QuorateError DECODE_FAILED, with the key in its message */
  decode(key: string, value: Uint8Array): T {
    try {
      return this.codec.decode(value);
    } catch (error) {
      if (!hasCode(error, "DECODE_FAILED")) throw error;
      throw new QuorateError("DECODE_FAILED", `${JSON.stringify(key)}: ${error.message}`, { key }, error.cause);
    }
  }

  entry(entry: WireEntry): Entry<T> {
    const keyBytes = this.seen(entry.key);
    const key = textOfKey(keyBytes);
    if (entry.value === null) throw unexpected("an entry without its value");
    return new StoredEntry(key, keyBytes, this.decode(key, entry.value), entry);
  }

  keyEntry(entry: WireEntry): KeyEntry {
    const keyBytes = this.seen(entry.key);
    return new StoredKey(textOfKey(keyBytes), keyBytes, entry);
  }

  /** The caller applies `ttl` and `keepTtl`. */
  put(key: Key, value: T, options: PutOptions): StoreCommandOf<"put"> | StoreCommandOf<"set"> {
    const put = {
      type: "put",
      key: this.key(key),
      value: this.value(value),
      ifRevision: conditionOf(options),
    } as const;
    return options.lease === undefined ? put : { ...put, type: "set", lease: leaseIdOf(options.lease) };
  }
}

/** `sent` is the key with the prefix. @throws QuorateError DECODE_FAILED, or the code of a refusal */
export function foundOf<T>(scope: Scope<T>, key: Key, sent: Uint8Array, result: StoreResult): Entry<T> | null {
  if (result.type === "absent") return null;
  if (result.type !== "found") throw refusal(result);
  const text = typeof key === "string";
  const keyBytes = text && scope.prefix.length === 0 ? sent : scope.seen(sent);
  const name = text ? key : textOfKey(keyBytes);
  return new StoredEntry(name, keyBytes, scope.decode(name, result.value), result);
}
