/** The buffered writes of one attempt of `Kv.transact`: the last one of each key, validated and encoded. */

import { latin1 } from "../../protocol/base/bytes.ts";
import { type KeyRange, overlaps, rangeOfKey } from "../../protocol/store/key-ranges.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import { conditionOf } from "../base/arguments.ts";
import { ConflictError } from "../base/errors.ts";
import type { ExpiryOptions, Key } from "../base/kv-types.ts";
import type { Scope } from "../commands/scope.ts";
import { type Draft, putOperation, withOwnBytes } from "../leases/expiring-writes.ts";
import { atRevision, type RevisionCondition } from "./read-set.ts";
import type { TransactPutOptions } from "./transact-types.ts";

interface Write {
  /** Null for a deletion. */
  readonly value: Uint8Array | null;
  readonly expiry?: ExpiryOptions;
  readonly draft: Draft;
}

export class WriteSet {
  /** Those of `ifAbsent` and `ifRevision`. They stay if a later write replaces their put. */
  readonly conditions: RevisionCondition[] = [];
  readonly #writes = new Map<string, Write>();

  get drafts(): Draft[] {
    return Array.from(this.#writes.values(), ({ draft }) => draft);
  }

  get ttls(): number[] {
    return [...new Set([...this.#writes.values()].flatMap(({ expiry }) => expiry?.ttl ?? []))];
  }

  /** `key` includes its namespace prefix. */
  find(key: Uint8Array): Write | undefined {
    return this.#writes.get(latin1(key));
  }

  /** The written keys of the range, in latin1, with their values; null for a deletion. */
  within(range: KeyRange): Map<string, Uint8Array | null> {
    const inside = [...this.#writes].filter(([name]) => overlaps(range, rangeOfKey(name)));
    return new Map(inside.map(([name, { value }]) => [name, value]));
  }

  /**
   * `exists` is set if the transaction has read the key.
   * @throws ConflictError if an earlier write of the transaction makes the put's condition false
   */
  put<T>(scope: Scope<T>, key: Key, value: T, options: TransactPutOptions, exists?: boolean): void {
    let { ifAbsent: _, ifRevision: __, ...expiry } = options;
    const revision = conditionOf(options);
    const earlier = this.find(scope.key(key));
    // Replicas never see the earlier write, so its effect on the expiry is applied here. A deletion leaves none to
    // keep.
    if (expiry.keepTtl && earlier) expiry = earlier.expiry ?? { ...expiry, keepTtl: false };
    const put = withOwnBytes(scope.put(key, value, expiry));
    if (revision !== null && !earlier) this.conditions.push(atRevision(put.key, revision));
    else if (revision !== null && !(revision === 0 && earlier?.value === null)) {
      const why = "the transaction has already written it";
      throw new ConflictError(0n, `the condition of tx.put() for ${keyText(latin1(put.key))} is false: ${why}`);
    }
    this.#writes.set(latin1(put.key), { value: put.value, expiry, draft: putOperation(put, expiry, exists) });
  }

  delete<T>(scope: Scope<T>, key: Key): void {
    const command = { type: "delete", key: scope.key(key), ifRevision: null } as const;
    this.#writes.set(latin1(command.key), { value: null, draft: () => command });
  }
}
