/** Decides when a watch is over, and creates the error for it (docs/internals/store.md, "Watches"). All functions are pure. */

import { QuorateError } from "../../protocol/base/errors.ts";
import { STORE_LEVEL } from "../../protocol/base/levels.ts";
import type { View } from "../../protocol/ordering/view.ts";
import { NO_COMMAND } from "../../protocol/store/commands.ts";
import type { StoreResult } from "../../protocol/store/store-commands.ts";
import { levelTooLow, refusal, unexpected } from "../base/results.ts";

/**
 * Returns an error if the watch is over, otherwise null. For each member, `ends` contains the result with which the member ended the watch,
 * or null.
 *
 * - "Compacted" ends the watch if so many members say it that the other members cannot form a quorum. Then at least one correct member says
 *   it, and removed changes never come back.
 * - A refusal ends the watch only if a quorum refuses. Fewer members are not enough, because a correct member may be late: then it does not
 *   know yet that the client has got the right to watch.
 *
 * BUSY does not end the stream of a single watch, because the client can ask the member again later. But BUSY ends a stream that several
 * watches share (`shared`). The client then divides these watches into two groups and begins a new stream for each, because the replicas
 * may have room for some of the watches.
 */
export function endOfWatch(view: View, ends: readonly (StoreResult | null)[], shared = false): QuorateError | null {
  const counts = new Map<string, number>();
  for (const end of ends) {
    if (end === null) continue;
    const reason = end.type === "refused" ? `${end.code}: ${end.message}` : end.type;
    const count = (counts.get(reason) ?? 0) + 1;
    counts.set(reason, count);
    const isBusy = end.type === "refused" && end.code === "BUSY";
    const needed = end.type === "refused" && !isBusy ? view.quorum : view.blocking;
    if (count >= needed && (shared || !isBusy)) return errorOf(end);
  }
  return null;
}

function errorOf(end: StoreResult): QuorateError {
  if (end.type === "compacted") return compacted(null);
  if (end.type !== "refused") return unexpected(`"${end.type}" to a watch`);
  return end.message === NO_COMMAND.message ? levelTooLow(STORE_LEVEL) : refusal(end);
}

/**
 * Returns the error for a watch whose next changes are not kept any more. `oldest` is the oldest revision that can be read, or null if the
 * client does not know it.
 */
export function compacted(oldest: number | null): QuorateError {
  const kept =
    oldest === null ? "has forgotten the changes that come next" : `only keeps changes from revision ${oldest + 1} on`;
  const message = `the cluster ${kept}; read the keys again, and watch from the revision after that read`;
  return new QuorateError("COMPACTED", message, oldest === null ? {} : { oldest: BigInt(oldest) });
}
