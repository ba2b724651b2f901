/**
 * etcd's service `Lease`. The leases belong to the client whose key the API server uses, so every client of the API server may use them.
 * The API server itself renews no lease: its clients do this.
 */
import type Long from "long";
import { LEASE_SECONDS_MAX, LEASE_SECONDS_MIN } from "../../protocol/base/limits.ts";
import type { StoreResultOf } from "../../protocol/store/store-commands.ts";
import type { StreamCall } from "./calls.ts";
import { codeOf, leaseTooLong } from "./errors.ts";
import type { Header } from "./messages.ts";
import { leaseBytes, leaseNumber, numberOf } from "./numbers.ts";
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

/** Creates a lease. If `id` is 0, it gets a new id. @throws QuorateError LEASE_EXISTS, EtcdError */
export async function grantLease(
  store: Store,
  id: Long,
  ttl: number,
  options: CallOptions = {},
): Promise<Omit<Granted, "header">> {
  if (ttl > LEASE_SECONDS_MAX) throw leaseTooLong();
  // Like etcd, the API server replaces a time that is too short by the shortest possible one.
  const seconds = Math.max(ttl, LEASE_SECONDS_MIN);
  const granted = id.isZero()
    ? await store.granting.grant(seconds, (command) => store.write(command, options))
    : as("leaseGranted", await store.write({ type: "grantLease", id: leaseBytes(id), seconds }, options));
  return { ID: leaseNumber(granted.id), TTL: granted.seconds };
}

export class LeaseService {
  readonly #store: Store;

  constructor(store: Store) {
    this.#store = store;
  }

  async leaseGrant({ ID, TTL }: LeaseId & { readonly TTL: Long }): Promise<Granted> {
    const [header, lease] = await Promise.all([this.#store.newestHeader(), grantLease(this.#store, ID, numberOf(TTL))]);
    return { header, ...lease };
  }

  async leaseRevoke({ ID }: LeaseId): Promise<{ readonly header: Header }> {
    const { revision } = as("leaseRevoked", await this.#store.write({ type: "revokeLease", id: leaseBytes(ID) }));
    return { header: this.#store.header(revision) };
  }

  /** Renews the lease of each request. If the lease does not exist any more, the answer has the time 0. */
  async leaseKeepAlive(requests: AsyncIterable<LeaseId>, call: StreamCall<Granted>): Promise<void> {
    const answers = new Set<Promise<void>>();
    let fail: (error: unknown) => void = () => undefined;
    const failed = new Promise<never>((_, reject) => {
      fail = reject;
    });
    const renewAll = async (): Promise<void> => {
      for await (const { ID } of requests) {
        // The loop does not wait for this answer. So the SDK can send several renewals to the cluster in one request.
        const answer = this.#renew(ID, call).catch(fail);
        answers.add(answer);
        void answer.then(() => answers.delete(answer));
      }
      await Promise.all(answers);
    };
    // A client may send one request and then only wait. So a failure ends the call immediately, and not only at the next request.
    await Promise.race([failed, renewAll()]);
  }

  async #renew(ID: Long, call: StreamCall<Granted>): Promise<void> {
    // The header tells the client at which revision the lease still existed. This must be a revision from before the renewal, because the
    // lease may end directly after it, and its keys are then deleted.
    const { signal } = call;
    const header = await this.#store.newestHeader({ signal });
    const result = await this.#store.repeat({ type: "keepLeases", ids: [leaseBytes(ID)] }, { signal });
    await call.send({ header, ID, TTL: as("leasesKept", result).seconds[0] ?? 0 });
  }

  async leaseTimeToLive({ ID, keys: withKeys }: LeaseId & { readonly keys: boolean }): Promise<TimeToLive> {
    const header = await this.#store.newestHeader();
    const id = leaseBytes(ID);
    const keys: Uint8Array[] = [];
    try {
      for (let after: Uint8Array | null = null; ; after = keys.at(-1) ?? null) {
        const page = as("lease", await this.#store.repeat({ type: "lease", id, keys: withKeys, after }));
        for (const key of page.keys) keys.push(key);
        if (page.more && page.keys.length > 0) continue;
        const { seconds, leftMs } = page.lease;
        return { header, ID, TTL: Math.floor(leftMs / 1_000), grantedTTL: seconds, keys };
      }
    } catch (error) {
      if (codeOf(error) !== "LEASE_NOT_FOUND") throw error;
      return { header, ID, TTL: -1, grantedTTL: 0, keys: [] };
    }
  }

  async leaseLeases(): Promise<{ readonly header: Header; readonly leases: readonly LeaseId[] }> {
    const leases: LeaseId[] = [];
    for (let after: Uint8Array | null = null; ; ) {
      const page: StoreResultOf<"leases"> = as("leases", await this.#store.repeat({ type: "leases", after }));
      for (const { id } of page.leases) leases.push({ ID: leaseNumber(id) });
      after = page.leases.at(-1)?.id ?? null;
      if (!page.more || after === null) return { header: await this.#store.newestHeader(), leases };
    }
  }
}
