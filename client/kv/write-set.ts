/** The buffered writes of one attempt of `Kv.transact`: the last one of each key, validated and encoded. */

import { latin1 } from "../../protocol/base/bytes.ts";
import { checkExpiry } from "../base/arguments.ts";
import type { ExpiryOptions, Key } from "../base/kv-types.ts";
import type { Scope } from "../commands/scope.ts";
import { type Draft, putOperation, withOwnBytes } from "../leases/expiring-writes.ts";

interface Write {
  /** Null for a deletion. */
  readonly value: Uint8Array | null;
  readonly expiry?: ExpiryOptions;
  readonly draft: Draft;
}

export class WriteSet {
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

  put<T>(scope: Scope<T>, key: Key, value: T, { ttl, lease, keepTtl }: ExpiryOptions): void {
    let expiry: ExpiryOptions = { ttl, lease, keepTtl };
    checkExpiry(expiry);
    const earlier = keepTtl && this.find(scope.key(key));
    // Replicas never see the earlier write, so its effect on the expiry is applied here. A deletion leaves none to
    // keep.
    if (earlier) expiry = earlier.expiry ?? { ttl, lease };
    const put = withOwnBytes(scope.put(key, value, expiry));
    this.#writes.set(latin1(put.key), { value: put.value, expiry, draft: putOperation(put, expiry) });
  }

  delete<T>(scope: Scope<T>, key: Key): void {
    const command = withOwnBytes({ type: "delete", key: scope.key(key), ifRevision: null } as const);
    this.#writes.set(latin1(command.key), { value: null, draft: () => command });
  }
}
