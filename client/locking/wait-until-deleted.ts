/**
 * Waits until a key is deleted: a waiter waits for its predecessor's key, the holder for its own. Any number of waits
 * is allowed.
 */

import { hex } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { WATCH_RANGES_MAX } from "../../protocol/base/limits.ts";
import { pause } from "../base/cancelling.ts";
import type { LeaseId } from "../base/lease.ts";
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
 * `key` is the full key, which exists at revision `existedAt`. If its `lease` is given, the wait also ends when that
 * changes.
 * @throws QuorateError ABORTED, CLOSED, NOT_PERMITTED, REFUSED, CLUSTER_MISMATCH
 */
export async function waitUntilDeleted(
  commands: Commands,
  key: Uint8Array,
  existedAt: bigint,
  signal: AbortSignal,
  lease?: LeaseId,
): Promise<void> {
  const { clock, service } = commands;
  const count = (more: number) => watchesOf.set(service, (watchesOf.get(service) ?? 0) + more);
  const call = { signal, timeoutMs: Number.POSITIVE_INFINITY, consistency: "linearizable", ordered: false } as const;
  for (let seenAt = existedAt; ;) {
    if ((watchesOf.get(service) ?? 0) < WATCHES_MAX) {
      count(1);
      try {
        const options = {
          key,
          fromRevision: seenAt + 1n,
          puts: lease !== undefined,
          keysOnly: true,
          signal,
          onQuorum,
        } as const;
        for await (const change of watch(commands, WHOLE, options))
          if (change.type !== "put" || change.lease !== lease) return;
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
    if (lease !== undefined && hex(entry.lease) !== lease) return;
    seenAt = BigInt(revision);
  }
}
