/**
 * Registers a service: its key exists while the program runs, and returns after an outage or a lost lease.
 *
 *   const stop = new AbortController();
 *   const registered = register(kv, "services/api/node-1", "10.0.0.7:8080", { signal: stop.signal });
 *   ...
 *   stop.abort(); // deletes the key
 *   await registered;
 *
 * Give each instance its own key. Others find the instances with `kv.cache({ prefix: "services/api/" })`.
 */
import { type Kv, QuorateError } from "quorate/client";

/** ABORTED is among them, because the loss of the lease aborts the watch. */
const TEMPORARY = ["TIMEOUT", "QUORUM_UNAVAILABLE", "UNKNOWN_OUTCOME", "LEASE_NOT_FOUND", "COMPACTED", "ABORTED"];

/** Resolves after `signal` has aborted. Rejects only if trying again would not help, as without the right to write. */
export async function register<T>(
  kv: Kv<T>,
  key: string,
  value: T,
  { signal, leaseSeconds = 16 }: { signal: AbortSignal; leaseSeconds?: number },
): Promise<void> {
  while (!signal.aborted) {
    try {
      await using lease = await kv.lease(leaseSeconds, { signal });
      const { revision } = await kv.put(key, value, { lease, signal });
      // Wait until the lease may have ended, or the key is deleted for any other reason.
      const either = AbortSignal.any([signal, lease.signal]);
      for await (const _ of kv.watch({ key, fromRevision: revision + 1n, puts: false, signal: either })) break;
    } catch (error) {
      if (!(error instanceof QuorateError && TEMPORARY.includes(error.code))) throw error;
    }
  }
}
