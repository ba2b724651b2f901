/**
 * Deficit round robin (protocol section 8; Shreedhar and Varghese, "Efficient Fair Queuing Using Deficit Round-Robin",
 * 1995). No waiting client falls behind another by more than one round's cost plus twice the largest item.
 */
import { ROUND_COST } from "../../../protocol/base/limits.ts";

/** The waiting items of one client, in order. */
export interface Lane<T> {
  /** The deficit counter. It is kept between calls while items wait. */
  credit: number;
  next(): T | undefined;
  advance(): void;
}

/** Offers items until `take` refuses one. Returns the lanes served in the incomplete round, which go last next time. */
export function takeRoundRobin<T, L extends Lane<T>>(
  lanes: Iterable<L>,
  costOf: (item: T) => number,
  take: (item: T) => boolean,
): readonly L[] {
  let open: L[] = [...lanes].filter((lane) => lane.next() !== undefined);
  while (open.length > 0) {
    const credit = ROUND_COST * roundsToServeOne(open, costOf);
    const left: L[] = [];
    for (let at = 0; at < open.length; at++) {
      const lane = open[at] as L;
      lane.credit += credit;
      let served = 0;
      for (let item = lane.next(); item !== undefined && costOf(item) <= lane.credit; item = lane.next()) {
        if (!take(item)) {
          // Cap the credit, or a lane that is interrupted again and again would save up for a burst.
          lane.credit = Math.min(lane.credit, costOf(item));
          return open.slice(0, served > 0 ? at + 1 : at);
        }
        served++;
        lane.credit -= costOf(item);
        lane.advance();
      }
      // An idle lane keeps no credit, with which it could later crowd out the others.
      if (lane.next() === undefined) lane.credit = 0;
      else left.push(lane);
    }
    open = left;
  }
  return [];
}

function roundsToServeOne<T>(lanes: readonly Lane<T>[], costOf: (item: T) => number): number {
  let rounds = Number.POSITIVE_INFINITY;
  for (const lane of lanes) {
    const item = lane.next();
    if (item === undefined) continue;
    const missing = costOf(item) - lane.credit;
    if (missing <= ROUND_COST) return 1;
    rounds = Math.min(rounds, Math.ceil(missing / ROUND_COST));
  }
  return rounds;
}
