/** How a waiter outlasts the key before its own (docs/internals/store.md, "Locks and elections", invariant 3). */
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { leaseInName } from "../../protocol/store/lock-queue.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { pause } from "../base/cancelling.ts";
import type { CallOptions } from "../base/kv-types.ts";
import { deletedOf } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import type { Queued } from "./queue.ts";
import { waitUntilDeleted } from "./wait-until-deleted.ts";

/** No watch reports the end of a lease without keys. */
const ASK_AGAIN_MS = 700;

/**
 * Resolves when the queue must be read again.
 * @throws QuorateError ABORTED, NOT_PERMITTED, and the errors of `waitUntilDeleted`
 */
export async function outlast(commands: Commands, before: Queued, signal: AbortSignal): Promise<void> {
  const { key, revision, lease } = before;
  if (lease.length > 0) return await waitUntilDeleted(commands, key, BigInt(revision), signal, hex(lease));
  if (!(await removeIfOrphaned(commands, before, { signal, timeoutMs: Number.POSITIVE_INFINITY })))
    await pause(commands.clock, ASK_AGAIN_MS, signal);
}

/**
 * Deletes a key that has no lease, if the lease in its name has ended. Its client has then lost the lock, and nothing
 * else would remove the key. True if the queue must be read again.
 * @throws QuorateError
 */
export async function removeIfOrphaned(commands: Commands, queued: Queued, options: CallOptions): Promise<boolean> {
  const { key, lease, modRevision } = queued;
  const id = lease.length === 0 ? leaseInName(commands.service.view.cluster, latin1(key)) : undefined;
  if (id === undefined) return false;
  const show = () => ({ type: "lease", id: bytesOf(id), keys: false, after: null }) as const;
  // Another client's lease gets NOT_PERMITTED while it exists.
  const hasEnded = (result: StoreResult): boolean => result.type === "refused" && result.code === "LEASE_NOT_FOUND";
  if (!(await commands.repeat(options, show, hasEnded))) return false;
  try {
    await commands.write(options, () => ({ type: "delete", key, ifRevision: modRevision }) as const, deletedOf);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === "NOT_PERMITTED") {
      const why = `${keyText(latin1(key))} blocks the lock, although its lease has ended; have it deleted`;
      throw new QuorateError(error.code, `${why}: ${error.message}`, error.detail, error);
    }
    if (error.code !== "CONFLICT" && error.code !== "UNKNOWN_OUTCOME") throw error;
  }
  return true;
}
