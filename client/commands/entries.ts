/** The entries that `get`, `page` and `range` return, and their JSON form. */
import { bytesField, isBytes } from "../../protocol/base/bytes.ts";
import type { Entry, KeyEntry, Stamped } from "../base/kv-types.ts";

interface Revisions {
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
}

export class StoredKey implements KeyEntry {
  declare readonly writer?: string | null;
  declare readonly owner?: string | null;
  declare readonly timeLeftMs?: number | null;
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
   * JSON has neither bigints nor bytes. Revisions become text, and non-UTF-8 data becomes base64, as in `kv get -o
   * json`.
   */
  toJSON(): object {
    const { createRevision, modRevision, version } = this;
    const revisions = { createRevision: `${createRevision}`, modRevision: `${modRevision}` };
    const owner = this.owner === undefined ? {} : { owner: this.owner };
    return {
      ...bytesField("key", this.keyBytes),
      ...revisions,
      version: Number(version),
      ...stampJson(this),
      ...owner,
      ...(this.timeLeftMs === undefined ? {} : { timeLeftMs: this.timeLeftMs }),
    };
  }
}

export class StoredEntry<T> extends StoredKey implements Entry<T> {
  readonly value: T;

  constructor(key: string, keyBytes: Uint8Array, value: T, revisions: Revisions) {
    super(key, keyBytes, revisions);
    this.value = value;
  }

  override toJSON(): object {
    const { value } = this;
    return { ...super.toJSON(), ...(isBytes(value) ? bytesField("value", value) : { value }) };
  }
}

export function stampJson({ writer, timeMs }: Stamped): Stamped {
  return writer === undefined ? {} : { writer, timeMs: timeMs ?? null };
}
