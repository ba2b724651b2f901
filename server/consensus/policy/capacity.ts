/**
 * The capacity of the leader's disk and of its links to a quorum (protocol section 4, "Limited bandwidth").
 *
 * Invariant: f faulty members cannot reduce the batch size.
 */
import type { CoreContext } from "../state/context.ts";

export interface Capacity {
  /** The bytes sent in about 100 ms plus 1.5 round trips (server/network/links/send-window.ts). */
  windowBytes(): number;
  /** True if too few links could start sending another batch now. */
  congested(): boolean;
  syncUs(): number;
}

export function capacityOf(context: CoreContext): Capacity {
  const { view, self } = context;
  /** The highest value of `measure` that Q-1 followers reach. */
  const ofQuorum = (measure: (windowBytes: number, queuedBytes: number) => number): number => {
    const links = context.links();
    const values: number[] = [];
    for (const { id } of view.members) {
      if (id === self || !links?.knows(id, "PROPOSE")) continue;
      values.push(measure(links.traffic(id).windowBytes ?? Number.POSITIVE_INFINITY, links.queuedBytes(id)));
    }
    return values.sort((a, b) => b - a || 0)[view.quorum - 2] ?? Number.POSITIVE_INFINITY;
  };
  return {
    windowBytes: () => ofQuorum((windowBytes) => windowBytes),
    congested: () => ofQuorum((windowBytes, queuedBytes) => windowBytes - queuedBytes) <= 0,
    syncUs: () => context.allowance.syncUs(context.nowUs),
  };
}
