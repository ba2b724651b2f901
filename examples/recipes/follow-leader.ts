/**
 * Follows the leader of an election that others hold with `kv.elect`, also through an outage.
 *
 *   for await (const leader of followLeader(kv, "scheduler", { signal })) console.log(leader?.value ?? "no leader");
 *
 * What it reports can be out of date, and it may skip a short leadership. So do not use it to guard writes.
 */
import { type Entry, type Kv, QuorateError } from "quorate/client";

const TEMPORARY = ["TIMEOUT", "QUORUM_UNAVAILABLE", "COMPACTED"];

/** Returns the present leader or null, and then each change. Ends when `signal` aborts. */
export async function* followLeader<T>(
  kv: Kv<T>,
  name: string,
  { signal }: { signal?: AbortSignal } = {},
): AsyncGenerator<Entry<T> | null, void> {
  let reported: bigint | undefined;
  for (;;) {
    try {
      // Read the revision first, so that the watch misses no change after the read of the leader.
      const { revision } = await kv.historyState({ signal });
      const leader = await kv.leader(name, { signal });
      const current = leader?.modRevision ?? 0n;
      if (current !== reported) yield leader;
      reported = current;
      const changes = kv.watch({ prefix: `${name}/`, fromRevision: revision + 1n, keysOnly: true, signal });
      for await (const _ of changes) break;
    } catch (error) {
      if (signal?.aborted) return;
      if (!(error instanceof QuorateError && TEMPORARY.includes(error.code))) throw error;
    }
  }
}
