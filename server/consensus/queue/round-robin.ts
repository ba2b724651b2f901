/**
 * Deficit round robin (protocol section 8). Waiting clients are served one after the other. In each round every client is served
 * items of the same total cost, whatever their number and size. No waiting client falls behind another one by more than the cost of one
 * round plus twice the cost of the largest item (Shreedhar and Varghese, "Efficient Fair Queuing Using Deficit Round-Robin", 1995).
 */
import { ROUND_COST } from "../../../protocol/base/limits.ts";

/** The waiting items of one client, in order. */
export interface Lane<T> {
  /** The cost of the items that this client may still get in this round. It is kept between calls while items wait. */
  credit: number;
  /** The next item, or undefined. */
  next(): T | undefined;
  /** Call this when the next item was taken. */
  advance(): void;
}

/**
 * Offers waiting items to `take`, from all clients in turn, until `take` returns false or no item is left. If the last round is incomplete,
 * some clients were served in it and others were not. This function returns the `Lane` of each client that was served. The caller puts
 * these clients last in the next call.
 */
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
          lane.credit = Math.min(lane.credit, costOf(item));
          return open.slice(0, served > 0 ? at + 1 : at);
        }
        served++;
        lane.credit -= costOf(item);
        lane.advance();
      }
      if (lane.next() === undefined) lane.credit = 0;
      else left.push(lane);
    }
    open = left;
  }
  return [];
}

/**
 * Returns how many rounds it takes until at least one client can be served. The caller gives all clients the credit of these rounds at
 * once, and so skips the rounds in which no client would be served.
 */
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
