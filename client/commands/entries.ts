/** The entries that `get`, `page` and `range` return, and their JSON form. */
import { bytesField } from "../../protocol/base/bytes.ts";
import type { Entry, KeyEntry } from "../base/kv-types.ts";

interface Revisions {
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
}

/** A key that was read without its value. */
export class StoredKey implements KeyEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;

  constructor(key: string, keyBytes: Uint8Array, { createRevision, modRevision, version }: Revisions) {
    this.key = key;
    this.keyBytes = keyBytes;
    this.createRevision = createRevision;
    this.modRevision = modRevision;
    this.version = version;
  }

  /**
   * Used by `JSON.stringify`, which supports neither bigints nor bytes. Revisions become text. Keys and values that are not UTF-8 become
   * base64 under `keyBase64` and `valueBase64`, as `kv get -o json` prints them.
   */
  toJSON(): object {
    const { createRevision, modRevision, version } = this;
    const revisions = { createRevision: `${createRevision}`, modRevision: `${modRevision}` };
    return { ...bytesField("key", this.keyBytes), ...revisions, version: Number(version) };
  }
}

/** A key with its value. */
export class StoredEntry<T> extends StoredKey implements Entry<T> {
  readonly value: T;

  constructor(key: string, keyBytes: Uint8Array, value: T, revisions: Revisions) {
    super(key, keyBytes, revisions);
    this.value = value;
  }

  override toJSON(): object {
    const { value } = this;
    return { ...super.toJSON(), ...(value instanceof Uint8Array ? bytesField("value", value) : { value }) };
  }
}

/** Gives an object the method that `JSON.stringify` calls. */
export function withJson<T extends object>(value: T, toJSON: () => object): T {
  return Object.defineProperty(value, "toJSON", { value: toJSON });
}
