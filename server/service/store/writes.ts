/**
 * Writes keys and deletes ranges for one command. The changes are first made in an overlay (overlay.ts). All changes of a command get the
 * same revision. The changes of one revision must fit into one frame, because a watch gets them in one answer. So this class limits the
 * changes of each command.
 */
import { bytesOf, latin1 } from "../../../protocol/base/bytes.ts";
import { ETCD_LEVEL } from "../../../protocol/base/levels.ts";
import {
  DELETED_KEY_BYTES_MAX,
  DELETED_KEYS_MAX,
  RANGE_DELETED_BYTES_MAX,
  RANGE_DELETED_KEYS_MAX,
  TXN_KEPT_BYTES_MAX,
} from "../../../protocol/base/limits.ts";
import type { Result, ResultOf } from "../../../protocol/store/commands.ts";
import type { StoreCommandOf, StoreResultOf } from "../../../protocol/store/store-commands.ts";
import type { Version } from "./contract.ts";
import type { Overlay } from "./overlay.ts";
import { scanOf } from "./reads.ts";
import { conditionHolds, conflict, Refusal, refuse } from "./refusal.ts";
import type { Work } from "./work.ts";

/** The objects and functions that the class `Writes` uses. */
export interface WriteOptions {
  readonly work: Work;
  /** The level in force. */
  readonly level: number;
  /** Returns the refusal if the client may not put a key under this lease. Otherwise returns null. */
  readonly leaseRefusal: (lease: string) => StoreResultOf<"refused"> | null;
}

const DELETED_MAX = { keys: RANGE_DELETED_KEYS_MAX, bytes: RANGE_DELETED_BYTES_MAX };
/** The limits below level 4. */
const DELETED_MAX_BELOW = { keys: DELETED_KEYS_MAX, bytes: DELETED_KEY_BYTES_MAX };

export class Writes {
  readonly #view: Overlay;
  readonly #options: WriteOptions;
  /** How many keys the ranges of this command may delete, and the largest total length of these keys. */
  readonly #deletedMax: { readonly keys: number; readonly bytes: number };
  #keptBytes = 0;
  #deletedKeys = 0;
  #deletedBytes = 0;

  constructor(view: Overlay, options: WriteOptions) {
    this.#view = view;
    this.#options = options;
    this.#deletedMax = options.level >= ETCD_LEVEL ? DELETED_MAX : DELETED_MAX_BELOW;
  }

  /**
   * Writes a key. If the command has no value or no lease, the key keeps its old value or its old lease. In this case the key must exist,
   * otherwise the result is a conflict.
   */
  set({ key: keyBytes, value, lease, ifRevision }: Omit<StoreCommandOf<"set">, "type">): Result {
    const key = latin1(keyBytes);
    const before = this.#view.find(key);
    if (!conditionHolds(ifRevision, before)) return conflict(before);
    if (before) {
      return this.#put(key, value ?? this.#kept(before), lease === null ? before.lease : this.#permitted(lease));
    }
    if (value === null || lease === null) return conflict(before);
    return this.#put(key, value, this.#permitted(lease));
  }

  delete({ key: keyBytes, ifRevision }: StoreCommandOf<"delete">): Result {
    const key = latin1(keyBytes);
    const before = this.#view.find(key);
    if (!conditionHolds(ifRevision, before)) return conflict(before);
    if (!before) return { type: "absent", revision: this.#view.revision };
    this.#view.delete(key);
    return { type: "deleted", revision: this.#view.revision };
  }

  /**
   * Deletes the keys of a range, but at most as many as one revision may contain. If other keys are left, `next` in the result is the first
   * of them.
   */
  deleteRange({ from, to }: StoreCommandOf<"deleteRange">): StoreResultOf<"deletedRange"> {
    const keys: string[] = [];
    let next: string | null = null;
    for (const [key, version] of this.#view.scanAll(scanOf({ from, to }))) {
      this.#options.work.look();
      if (!version) continue;
      if (this.#deletedKeys === this.#deletedMax.keys || this.#deletedBytes + key.length > this.#deletedMax.bytes) {
        next = key;
        break;
      }
      this.#options.work.remove();
      this.#deletedKeys += 1;
      this.#deletedBytes += key.length;
      keys.push(key);
    }
    for (const key of keys) this.#view.delete(key);
    return {
      type: "deletedRange",
      revision: this.#view.revision,
      deleted: keys.length,
      next: next === null ? null : bytesOf(next),
    };
  }

  #put(key: string, value: Uint8Array, lease: string): ResultOf<"written"> {
    const { createRevision, modRevision, version } = this.#view.put(key, value, lease);
    return { type: "written", createRevision, modRevision, version };
  }

  #kept(before: Version): Uint8Array {
    const value = this.#options.work.keep(before);
    this.#keptBytes += value.length;
    if (this.#keptBytes > TXN_KEPT_BYTES_MAX) {
      refuse("TXN_TOO_LARGE", `the values to be kept have more than ${TXN_KEPT_BYTES_MAX} bytes`);
    }
    return value;
  }

  /** Returns the id of the lease, or throws a refusal if the client may not put keys under it. */
  #permitted(bytes: Uint8Array): string {
    const lease = latin1(bytes);
    const refusal = lease === "" ? null : this.#options.leaseRefusal(lease);
    if (refusal) throw new Refusal(refusal);
    return lease;
  }
}
