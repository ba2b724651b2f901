/**
 * etcd's `Lease` service. All leases belong to the API server's own client key, so each of its clients may use any of
 * them. The API server renews none by itself.
 */
import type Long from "long";
import { prefixEndBytes, sameBytes } from "../../protocol/base/bytes.ts";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN, RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import { reportsSharedLease } from "../../protocol/store/refusal-messages.ts";
import type { StoreResult, StoreResultOf } from "../../protocol/store/store-commands.ts";
import { type Call, type StreamCall, UNANSWERED_MAX } from "./calls.ts";
import { codeOf, failAfterWrite, leaseTooLong } from "./errors.ts";
import type { Answer, Header } from "./messages.ts";
import { leaseBytes, leaseNumber, numberOf } from "./numbers.ts";
import { writeRevocation } from "./queue-writes.ts";
import { as, type CallOptions, type Store } from "./store.ts";

interface LeaseId {
  readonly ID: Long;
}

interface Granted extends LeaseId, Answer {
  readonly TTL: number;
}

interface TimeToLive extends Granted {
  readonly grantedTTL: number;
  readonly keys: readonly Uint8Array[];
}

/** With `id` 0 the lease gets a new id. @throws QuorateError LEASE_EXISTS, EtcdError */
export async function grantLease(
  store: Store,
  id: Long,
  ttl: number,
  options: CallOptions = {},
): Promise<Omit<Granted, "header">> {
  if (ttl > LEASE_SECONDS_MAX) throw leaseTooLong();
  // As in etcd, a TTL below the minimum is raised.
  const seconds = Math.max(ttl, LEASE_SECONDS_MIN);
  const command = { type: "grantLease", id: id.isZero() ? null : leaseBytes(id), seconds } as const;
  const granted = as("leaseGranted", await store.write(command, options));
  return { ID: leaseNumber(granted.id), TTL: granted.seconds };
}

export class LeaseService {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  async leaseGrant({ ID, TTL }: LeaseId & { readonly TTL: Long }): Promise<Granted> {
    const reading = this.#store.newestHeader().catch(() => null);
    const [header, lease] = await Promise.all([reading, grantLease(this.#store, ID, numberOf(TTL))]);
    return { header: header ?? failAfterWrite(), ...lease };
  }

  async leaseRevoke({ ID }: LeaseId, { signal }: Call): Promise<Answer> {
    const { revision } = as("leaseRevoked", await writeRevocation(this.#store, leaseBytes(ID), { signal }));
    return { header: this.#store.header(revision) };
  }

  /** Returns TTL 0 for a lease that no longer exists, or that keys with a TTL share. */
  async leaseKeepAlive(requests: AsyncIterable<LeaseId>, call: StreamCall<Granted>): Promise<void> {
    const answers = new Set<Promise<void>>();
    const { promise: failed, reject: fail } = Promise.withResolvers<never>();
    const renewAll = async (): Promise<void> => {
      for await (const { ID } of requests) {
        // Not awaited, so that the SDK can bundle renewals into one request.
        const answer = this.#renew(ID, call).catch(fail);
        answers.add(answer);
        void answer.then(() => answers.delete(answer));
        if (answers.size >= UNANSWERED_MAX) await Promise.all(answers);
      }
      await Promise.all(answers);
    };
    // A failure ends the call at once, because a client may send one request and then only wait.
    await Promise.race([failed, renewAll()]);
  }

  async #renew(ID: Long, call: StreamCall<Granted>): Promise<void> {
    // The header names a revision at which the lease still existed. It is read before the renewal, because the lease
    // may end right after it.
    const { signal } = call;
    const header = await this.#store.newestHeader({ signal });
    const result = await this.#store.repeat({ type: "keepLeases", ids: [leaseBytes(ID)] }, { signal });
    // An error would end the renewals of all leases on this stream. Another client's shared lease also has TTL 0.
    const isShared = result.type === "refused" && result.code === "REFUSED";
    await call.send({ header, ID, TTL: isShared ? 0 : (as("leasesKept", result).seconds[0] ?? 0) });
  }

  async leaseTimeToLive({ ID, keys: withKeys }: LeaseId & { readonly keys: boolean }): Promise<TimeToLive> {
    const header = await this.#store.newestHeader();
    try {
      const { seconds, leftMs, keys } = await this.#timeOf(ID, withKeys);
      return { header, ID, TTL: Math.floor(leftMs / 1_000), grantedTTL: seconds, keys };
    } catch (error) {
      if (codeOf(error) !== "LEASE_NOT_FOUND") throw error;
      return { header, ID, TTL: -1, grantedTTL: 0, keys: [] };
    }
  }

  async #timeOf(ID: Long, withKeys: boolean): Promise<LeaseTime> {
    const keys: Uint8Array[] = [];
    for (;;) {
      const result = await this.#store.repeat({
        type: "lease",
        id: leaseBytes(ID),
        keys: withKeys,
        after: keys.at(-1) ?? null,
      });
      const foreign = isForeign(result) && (await foreignLease(this.#store, ID, withKeys));
      if (foreign) return foreign;
      const page = as("lease", result);
      for (const key of page.keys) keys.push(key);
      if (!page.more || page.keys.length === 0) return { ...page.lease, keys };
    }
  }

  async leaseLeases(): Promise<{ readonly header: Header; readonly leases: readonly LeaseId[] }> {
    const leases: LeaseId[] = [];
    for (let after: Uint8Array | null = null; ;) {
      const page: StoreResultOf<"leases"> = as("leases", await this.#store.repeat({ type: "leases", after }));
      for (const { id } of page.leases) leases.push({ ID: leaseNumber(id) });
      after = page.leases.at(-1)?.id ?? null;
      if (!page.more || after === null) return { header: await this.#store.newestHeader(), leases };
    }
  }
}

interface LeaseTime {
  readonly seconds: number;
  readonly leftMs: number;
  readonly keys: readonly Uint8Array[];
}

/**
 * Whether the command `lease` was refused for a live lease. Only the text, which is frozen, tells a shared lease from
 * one that has ended. An id that another client has chosen does not count: a former holder of that id would take its
 * own lease for alive.
 */
function isForeign(result: StoreResult): boolean {
  return result.type === "refused" && (result.code === "NOT_PERMITTED" || reportsSharedLease(result.message));
}

/**
 * The time left of another client's lease, which the store shows only in the list of leases, and to the readers of its
 * keys. Null if this client can see neither the lease nor the time of one of its keys.
 */
async function foreignLease(store: Store, ID: Long, withKeys: boolean): Promise<LeaseTime | null> {
  const id = leaseBytes(ID);
  const list = await store.repeat({ type: "leases", after: leaseBytes(ID.subtract(1)) });
  const listed = list.type === "leases" ? list.leases.find((lease) => sameBytes(lease.id, id)) : undefined;
  if (listed && !withKeys) return { ...listed, keys: [] };
  const { revision } = await store.history();
  const keys: Uint8Array[] = [];
  for await (const key of readableKeys(store, id, revision)) {
    keys.push(key);
    if (!withKeys) break;
  }
  if (listed) return { ...listed, keys };
  if (!keys[0]) return null;
  const { leftMs } = as("timeLeft", await store.repeat({ type: "timeLeft", key: keys[0], revision }));
  return { leftMs, seconds: Math.ceil(leftMs / 1_000), keys: withKeys ? keys : [] };
}

async function* readableKeys(store: Store, lease: Uint8Array, revision: number): AsyncGenerator<Uint8Array> {
  for (const prefix of await store.readablePrefixes()) {
    const range = { to: prefixEndBytes(prefix), revision, limit: RANGE_ENTRIES_MAX, reverse: false, keysOnly: true };
    for (let from: Uint8Array | null = prefix; from !== null;) {
      const result: StoreResult = await store.read({ type: "rangeAt", from, ...range });
      const { entries, next } = as("pageAt", result);
      for (const entry of entries) if (sameBytes(entry.lease, lease)) yield new Uint8Array(entry.key);
      from = next;
    }
  }
}
