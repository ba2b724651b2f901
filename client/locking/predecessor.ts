/** How a waiter outlasts the key before its own (docs/internals/store.md, "Locks and elections", invariant 3). */
import { bytesOf, hex, latin1 } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { hasSdkName, leaseInName } from "../../protocol/store/lock-queue.ts";
import { keyText } from "../../protocol/store/refusal-text.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { onAbort, pause } from "../base/cancelling.ts";
import type { CallOptions } from "../base/kv-types.ts";
import { deletedOf, expected } from "../base/results.ts";
import type { Commands } from "../commands/commands.ts";
import type { Queued } from "./queue.ts";
import { waitUntilDeleted } from "./wait-until-deleted.ts";

/** The `reason` of an error if a key ahead will never leave the queue by itself. */
export const BLOCKED = "LOCK_BLOCKED";

/** No watch reports the end of a lease without keys. */
const ASK_AGAIN_MS = 700;

/** A key of etcd's form may be a library's, which removes no orphan ahead of it. Longer queues are read less often. */
const READ_AGAIN_MS = { least: 10_000, perKey: 100 };

/**
 * Resolves when the queue must be read again. `ahead` has at least one key.
 * @throws QuorateError ABORTED, and the errors of `removeIfOrphaned` and `waitUntilDeleted`
 */
export async function outlast(commands: Commands, ahead: readonly Queued[], signal: AbortSignal): Promise<void> {
  const nearest = ahead.at(-1) as Queued;
  const options = { signal, timeoutMs: Number.POSITIVE_INFINITY };
  for (const queued of new Set([ahead[0] as Queued, nearest]))
    if (await removeIfOrphaned(commands, queued, options)) return;
  if (nearest.lease.length === 0) return await pause(commands.clock, ASK_AGAIN_MS, signal);
  const { key, revision, lease } = nearest;
  const wait = (until: AbortSignal) => waitUntilDeleted(commands, key, BigInt(revision), until, hex(lease));
  if (ahead.length === 1 || hasSdkName(latin1(key))) return await wait(signal);
  const over = new AbortController();
  const timer = commands.clock.after(READ_AGAIN_MS.least + READ_AGAIN_MS.perKey * ahead.length, () => over.abort());
  const forget = onAbort(signal, () => over.abort());
  try {
    await wait(over.signal);
  } catch (error) {
    if (signal.aborted || !over.signal.aborted) throw error;
  } finally {
    timer.cancel();
    forget();
  }
}

/**
 * Deletes a key that has no lease, if the lease in its name has ended. Its client has then lost the lock, and nothing
 * else would remove the key. True if the queue must be read again.
 * @throws QuorateError REFUSED or NOT_PERMITTED if such a key cannot be removed, and others
 */
export async function removeIfOrphaned(commands: Commands, queued: Queued, options: CallOptions): Promise<boolean> {
  const { key, lease, modRevision } = queued;
  const id = lease.length === 0 ? leaseInName(commands.service.view.cluster, latin1(key)) : undefined;
  if (id === undefined) return false;
  const blocks = `${keyText(latin1(key))} blocks the lock`;
  const refuse = (): never => {
    const message = `${blocks}, because it is named after a lease; delete or rename that key`;
    throw new QuorateError("REFUSED", message, { reason: BLOCKED });
  };
  const origin = await originOf(commands, { ...queued, id }, options);
  if (origin === "data") refuse();
  const show = () => ({ type: "lease", id: bytesOf(id), keys: false, after: null }) as const;
  // Another client's lease gets NOT_PERMITTED while it exists.
  const hasEnded = (result: StoreResult): boolean => result.type === "refused" && result.code === "LEASE_NOT_FOUND";
  if (!(await commands.repeat(options, show, hasEnded))) return false;
  if (origin === "unknown") refuse();
  try {
    await commands.write(options, () => ({ type: "delete", key, ifRevision: modRevision }) as const, deletedOf);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === "NOT_PERMITTED") {
      const why = `${blocks}, although its lease has ended; have it deleted`;
      throw new QuorateError(error.code, `${why}: ${error.message}`, { ...error.detail, reason: BLOCKED }, error);
    }
    if (error.code !== "CONFLICT" && error.code !== "UNKNOWN_OUTCOME") throw error;
  }
  return true;
}

/** A lock's key is created with the lease `id` in its name. The history may no longer show that. */
async function originOf(
  commands: Commands,
  { key, createRevision, id }: Queued & { readonly id: string },
  options: CallOptions,
): Promise<"lock" | "data" | "unknown"> {
  const read = { ...options, consistency: "linearizable" } as const;
  const getAt = (revision: number) => () => ({ type: "getAt", key, revision }) as const;
  const { entry } = await commands.read(read, getAt(0), expected("entryAt"));
  // The deletion is conditional, so it does nothing to a key that has changed.
  if (entry?.createRevision !== createRevision) return "lock";
  const isOfSdk = hasSdkName(latin1(key));
  // Also the copy of a lock's key from an import.
  if (isOfSdk && !entry.value?.length) return "lock";
  if (entry.version === 1) return "data";
  const first = await commands.read(read, getAt(createRevision), (result) => result);
  if (first.type === "entryAt") return first.entry && latin1(first.entry.lease) === id ? "lock" : "data";
  return isOfSdk ? "lock" : "unknown";
}
