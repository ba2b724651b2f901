/** The entries that `get`, `page` and `range` return. */
import { JsonForm } from "../../protocol/base/json-form.ts";
import type { Entry, KeyEntry } from "../base/kv-types.ts";

export interface WireRevisions {
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
}

export class StoredKey extends JsonForm implements KeyEntry {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;

  constructor(key: string, keyBytes: Uint8Array, { createRevision, modRevision, version }: WireRevisions) {
    super();
    this.key = key;
    this.keyBytes = keyBytes;
    this.createRevision = BigInt(createRevision);
    this.modRevision = BigInt(modRevision);
    this.version = BigInt(version);
  }
}

export class StoredEntry<T> extends StoredKey implements Entry<T> {
  readonly value: T;

  constructor(key: string, keyBytes: Uint8Array, value: T, revisions: WireRevisions) {
    super(key, keyBytes, revisions);
    this.value = value;
  }
}
