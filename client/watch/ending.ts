/** Decides when a watch ends, and with which error (docs/internals/store.md, "Watches"). */

import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { NO_COMMAND } from "../../protocol/store/commands.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { levelTooLow, refusal, unexpected } from "../base/results.ts";

/**
 * `ends` holds each member's final result, or null.
 * - "Compacted" counts once the other members cannot form a quorum: a correct member has then reported it, and
 *   compaction is permanent.
 * - A refusal needs a quorum, because a lagging member may not know the client's new rights yet.
 * - BUSY ends only a `shared` stream, which is then split. A single watch retries later.
 */
export function endOfWatch(
  view: View,
  ends: readonly (StoreResult | null)[],
  { shared, stamps }: { readonly shared: boolean; readonly stamps: boolean },
): QuorateError | null {
  const counts = new Map<string, number>();
  for (const end of ends) {
    if (end === null) continue;
    const reason = end.type === "refused" ? `${end.code}: ${end.message}` : end.type;
    const count = (counts.get(reason) ?? 0) + 1;
    counts.set(reason, count);
    const isBusy = end.type === "refused" && end.code === "BUSY";
    const needed = end.type === "refused" && !isBusy ? view.quorum : view.blocking;
    if (count >= needed && (shared || !isBusy)) return errorOf(end, stamps);
  }
  return null;
}

function errorOf(end: StoreResult, stamps: boolean): QuorateError {
  if (end.type === "compacted") return compacted(null);
  if (end.type !== "refused") return unexpected(`"${end.type}" to a watch`);
  return end.message === NO_COMMAND.message ? levelTooLow(stamps ? SINCE.stamps : SINCE.store) : refusal(end);
}

/** `oldest` is the oldest readable revision, or null if unknown. */
export function compacted(oldest: number | null): QuorateError {
  const kept =
    oldest === null
      ? "has compacted the changes that this watch needs next"
      : `only keeps changes from revision ${oldest + 1} on`;
  const message = `the cluster ${kept}; read the keys again, and watch from the revision after that read`;
  return new QuorateError("COMPACTED", message, oldest === null ? {} : { oldest: BigInt(oldest) });
}

export function isCompacted(error: unknown): error is QuorateError & { readonly code: "COMPACTED" } {
  return hasCode(error, "COMPACTED");
}
