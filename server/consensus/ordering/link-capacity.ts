/**
 * What the leader's links to a quorum carry (protocol section 4, "Limited bandwidth").
 *
 * Invariant: no f members can make batches smaller than the links to the correct members do.
 */
import type { CoreContext } from "../state/context.ts";

/** A batch may take about 300 ms plus a few round trips, so that the links idle only briefly during the votes. */
const BATCH_WINDOWS = 3;

export interface LinkCapacity {
  batchBytesMax(): number;
  /** Too few links could begin to send another batch at once. */
  congested(): boolean;
}

export const UNLIMITED: LinkCapacity = { batchBytesMax: () => Number.POSITIVE_INFINITY, congested: () => false };

export function linkCapacity(context: CoreContext): LinkCapacity {
  const { view, self } = context;
  /** The value that the followers of a quorum reach. A link without flow control has an infinite window. */
  const ofQuorum = (measure: (windowBytes: number, queuedBytes: number) => number): number => {
    const links = context.links();
    const values: number[] = [];
    for (const { id } of view.members) {
      if (id === self || !links?.knows(id, "PROPOSE")) continue;
      values.push(measure(links.traffic?.(id).windowBytes ?? Number.POSITIVE_INFINITY, links.queuedBytes(id)));
    }
    return values.sort((a, b) => b - a || 0)[view.quorum - 2] ?? Number.POSITIVE_INFINITY;
  };
  return {
    batchBytesMax: () => BATCH_WINDOWS * ofQuorum((windowBytes) => windowBytes),
    congested: () => ofQuorum((windowBytes, queuedBytes) => windowBytes - queuedBytes) <= 0,
  };
}
