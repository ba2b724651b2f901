/**
 * Waits until a key is deleted: a waiter waits for its predecessor's key, the holder for its own. Any number of waits
 * is allowed.
 */

import { QuorateError } from "../../protocol/base/errors.ts";
import { WATCH_RANGES_MAX } from "../../protocol/base/limits.ts";
import { pause } from "../base/cancelling.ts";
import type { Commands } from "../commands/commands.ts";
import { entryAtOf, getAtCommand } from "../commands/history.ts";
import { watch } from "../commands/watch.ts";
import type { ServiceProxy } from "../session/service-proxy.ts";
import { WHOLE } from "./queue.ts";

/** This many waits per connection use a watch. The rest poll simultaneously, and so share requests. */
const WATCHES_MAX = WATCH_RANGES_MAX / 4;
const READ_MS = 700;

const watchesOf = new WeakMap<ServiceProxy, number>();

/** Ends a watch that the replicas do not serve, because a read may still work. */
function onQuorum(reached: boolean, why: string): void {
  if (!reached) throw new QuorateError("BUSY", why);
}

/**
 * `key` is the full key, which exists at revision `existedAt`.
 * @throws QuorateError ABORTED, CLOSED, NOT_PERMITTED, REFUSED, CLUSTER_MISMATCH
 */
export async function waitUntilDeleted(
  commands: Commands,
  key: Uint8Array,
  existedAt: bigint,
  signal: AbortSignal,
): Promise<void> {
  const { clock, service } = commands;
  const count = (more: number) => watchesOf.set(service, (watchesOf.get(service) ?? 0) + more);
  const call = { signal, timeoutMs: Number.POSITIVE_INFINITY, consistency: "linearizable", ordered: false } as const;
  for (let seenAt = existedAt; ; ) {
    if ((watchesOf.get(service) ?? 0) < WATCHES_MAX) {
      count(1);
      try {
        const options = { key, fromRevision: seenAt + 1n, puts: false, keysOnly: true, signal, onQuorum } as const;
        for await (const _ of watch(commands, WHOLE, options)) return;
      } catch (error) {
        // The history was compacted, the watch limit is reached, or no quorum serves the watch.
        if (!(error instanceof QuorateError && ["COMPACTED", "BUSY", "REFUSED"].includes(error.code))) throw error;
      } finally {
        count(-1);
      }
    }
    await pause(clock, READ_MS - (clock.monotonicMs() % READ_MS), signal);
    const { entry, revision } = await commands.read(call, () => getAtCommand(WHOLE, key, 0), entryAtOf);
    if (entry === null || entry.createRevision > existedAt) return;
    seenAt = BigInt(revision);
  }
}
