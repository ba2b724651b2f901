/**
 * etcd's `Lease` service. All leases belong to the API server's own client key, so each of its clients may use any of
 * them. The API server renews none by itself.
 */
import type Long from "long";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";
import type { StoreResultOf } from "../../protocol/store/store-commands.ts";
import type { Call, StreamCall } from "./calls.ts";
import { codeOf, failAfterWrite, leaseTooLong } from "./errors.ts";
import { foreignLease, isForeign, type LeaseTime } from "./foreign-leases.ts";
import type { Header } from "./messages.ts";
import { leaseBytes, leaseNumber, numberOf } from "./numbers.ts";
import { writeRevocation } from "./queue-writes.ts";
import { UNANSWERED_MAX } from "./request-stream.ts";
import { as, type CallOptions, type Store } from "./store.ts";

interface LeaseId {
  readonly ID: Long;
}

interface Granted extends LeaseId {
  readonly header: Header;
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

  async leaseRevoke({ ID }: LeaseId, { signal }: Call): Promise<{ readonly header: Header }> {
    const { revision } = as("leaseRevoked", await writeRevocation(this.#store, leaseBytes(ID), { signal }));
    return { header: this.#store.header(revision) };
  }

  /** Returns TTL 0 for a lease that no longer exists. */
  async leaseKeepAlive(requests: AsyncIterable<LeaseId>, call: StreamCall<Granted>): Promise<void> {
    const answers = new Set<Promise<void>>();
    let fail: (error: unknown) => void = () => undefined;
    const failed = new Promise<never>((_, reject) => {
      fail = reject;
    });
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
    await call.send({ header, ID, TTL: as("leasesKept", result).seconds[0] ?? 0 });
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
