/**
 * A semaphore: at most `permits` programs hold it at once, in the order in which they asked.
 *
 *   await using permit = await acquire(kv, "semaphores/exports/", 3);
 *   await kv.transact((tx) => tx.put(kv, "exports/7", "done"), { if: permit.held });
 *
 * Each program puts a key with its lease, and waits until fewer than `permits` older keys are left. So the prefix must
 * have no other keys, and all programs must pass the same number. Like a lock, it is not reentrant.
 */
import { type Condition, compare, type Kv } from "quorate/client";

export interface Permit extends AsyncDisposable {
  /** True as long as this program has the permit. Guard writes with it, in the namespace that `acquire` got. */
  readonly held: Condition<never>;
  /** Aborts when the permit's lease has ended, or may have. */
  readonly signal: AbortSignal;
  release(): Promise<void>;
}

/** Waits for a permit. If `signal` aborts or a call fails, it leaves the queue and rejects. */
export async function acquire(
  kv: Kv<string>,
  prefix: string,
  permits: number,
  { signal, leaseSeconds = 30 }: { signal?: AbortSignal; leaseSeconds?: number } = {},
): Promise<Permit> {
  if (!Number.isInteger(permits) || permits < 1) throw new RangeError("permits must be a whole number above 0");
  const lease = await kv.lease(leaseSeconds, { signal });
  const either = signal ? AbortSignal.any([signal, lease.signal]) : lease.signal;
  try {
    const key = `${prefix}${lease.id}`;
    const { revision } = await kv.put(key, "", { lease, signal: either });
    // Older keys can only disappear, so nobody overtakes this program after it has counted them.
    const older = new Set<string>();
    for await (const entry of kv.range({ prefix, keysOnly: true, consistency: "linearizable", signal: either }))
      if (entry.createRevision < revision) older.add(entry.key);
    if (older.size >= permits) {
      for await (const deleted of kv.watch({ prefix, fromRevision: revision + 1n, puts: false, signal: either })) {
        if (deleted.key === key) throw new Error("this program has lost its place in the semaphore's queue");
        older.delete(deleted.key);
        if (older.size < permits) break;
      }
    }
    return {
      held: compare(key).createRevision("=", revision),
      signal: lease.signal,
      release: () => lease.release(),
      [Symbol.asyncDispose]: () => lease[Symbol.asyncDispose](),
    };
  } catch (error) {
    await lease[Symbol.asyncDispose]();
    throw error;
  }
}
