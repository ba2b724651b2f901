/** Converts changes, as replicas send them, to the objects of `Kv.history` and `Kv.watch`. */

import { bytesField, hex } from "../../protocol/base/bytes.ts";
import { withJson } from "../../protocol/base/json-form.ts";
import type { WireChange } from "../../protocol/store/store-commands.ts";
import { textOfKey } from "../base/arguments.ts";
import type { Entry, KeyEntry } from "../base/kv-types.ts";
import type { LeaseId } from "../base/lease.ts";
import { type Decoding, undecoded } from "./decoding.ts";
import { StoredEntry, StoredKey, stampJson } from "./entries.ts";
import { sifted } from "./invalid.ts";
import type { Scope } from "./scope.ts";
import { withStamp } from "./stamps.ts";
import type { Deletion, KeyPut, Put } from "./watch-types.ts";

class StoredKeyPut extends StoredKey implements KeyPut {
  readonly type = "put";
  readonly revision: bigint;
  readonly lease: LeaseId | null;

  constructor(entry: KeyEntry, lease: LeaseId | null) {
    super(entry.key, entry.keyBytes, entry);
    this.revision = entry.modRevision;
    this.lease = lease;
  }

  override toJSON(): object {
    return { type: this.type, revision: `${this.revision}`, ...super.toJSON(), lease: this.lease };
  }
}

class StoredPut<T> extends StoredEntry<T> implements Put<T> {
  readonly type = "put";
  readonly revision: bigint;
  readonly lease: LeaseId | null;

  constructor(entry: Entry<T>, lease: LeaseId | null) {
    super(entry.key, entry.keyBytes, entry.value, entry);
    this.revision = entry.modRevision;
    this.lease = lease;
  }

  override toJSON(): object {
    return { type: this.type, revision: `${this.revision}`, ...super.toJSON(), lease: this.lease };
  }
}

class StoredDeletion implements Deletion {
  declare readonly writer?: string | null;
  readonly type = "delete";
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly revision: bigint;

  constructor(keyBytes: Uint8Array, revision: bigint) {
    this.key = textOfKey(keyBytes);
    this.keyBytes = keyBytes;
    this.revision = revision;
  }

  toJSON(): object {
    return { type: this.type, ...bytesField("key", this.keyBytes), revision: `${this.revision}`, ...stampJson(this) };
  }
}

/** Null for an invalid change that is left out. `more` holds further fields, which also appear in the JSON form. */
export function changeOf<T>(
  scope: Scope<T>,
  change: WireChange,
  options: Decoding,
  more?: object,
): Put<T> | KeyPut | Deletion | null {
  const decode = () => toldOf(scope, change, options.keysOnly === true);
  const valid = sifted(options, decode, () => undecoded(scope, change, change.revision));
  if (valid === null) return null;
  const told = withStamp(valid, change, options);
  if (!more) return told;
  const toJSON = told.toJSON.bind(told);
  return withJson(Object.assign(told, more), () => ({ ...toJSON(), ...more }));
}

function toldOf<T>(scope: Scope<T>, change: WireChange, keysOnly: boolean) {
  const { key, revision: modRevision, value, createRevision, version } = change;
  if (version === 0) return new StoredDeletion(scope.seen(key), BigInt(modRevision));
  const lease = change.lease.length === 0 ? null : hex(change.lease);
  const entry = { key, value, createRevision, modRevision, version };
  return keysOnly ? new StoredKeyPut(scope.keyEntry(entry), lease) : new StoredPut(scope.entry(entry), lease);
}
