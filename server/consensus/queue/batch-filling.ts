/**
 * This file chooses the requests for the next batch (protocol section 8). It takes waiting requests of all clients in turn (round
 * robin). In each round, every client gets requests of the same *cost*. The cost of a request depends on its size and on the number of its
 * commands (`requestCost`).
 *
 * Invariants
 *  1. A batch holds at most `requestsMax` requests and `bytesMax` bytes, or one request that is larger than that.
 *  2. A request that must be alone in its batch (`standsAlone`) is never put into a batch with other requests.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { BATCH_STATEMENTS_MAX } from "../../../protocol/base/limits.ts";
import { standsAlone } from "../../../protocol/ordering/administration.ts";
import { lowerMedian } from "../state/median.ts";
import type { Admission } from "./admission.ts";
import type { ClientLane, ClientQueue, PendingRequest } from "./client-queue.ts";
import { takeRoundRobin } from "./round-robin.ts";

/** The limits of a batch whose requests are taken at `nowUs`. */
export interface BatchLimits {
  readonly requestsMax: number;
  readonly bytesMax: number;
  readonly overheadBytes: number;
  readonly nowUs: number;
  /** The timestamp of the batch. */
  readonly timestampMs: number;
}

interface Filled {
  readonly taken: PendingRequest[];
  /** A request that must be alone in its batch. The next batch will contain only this request. Null if no such request was found. */
  readonly alone: PendingRequest | null;
  /** The clients that this batch already served in its last round. They come last in the next batch. */
  readonly served: readonly ClientLane[];
}

export function fillBatch(
  lanes: readonly ClientLane[],
  { requestsMax, bytesMax, overheadBytes }: Pick<BatchLimits, "requestsMax" | "bytesMax" | "overheadBytes">,
): Filled {
  const taken: PendingRequest[] = [];
  let alone: PendingRequest | null = null;
  let bytes = 0;
  let statements = 0;
  const served = takeRoundRobin<PendingRequest, ClientLane>(
    lanes,
    (entry) => entry.cost,
    (entry) => {
      const size = entry.request.bytes.length + entry.envelope.length + overheadBytes;
      const [first] = taken;
      // The limits do not apply to the first request. So a request that is larger than the limits gets a batch of its own.
      if (first && (taken.length >= requestsMax || bytes + size > bytesMax)) return false;
      if (first && standsAlone(first.request)) return false;
      if (first && standsAlone(entry.request)) {
        alone = entry;
        return true;
      }
      if (entry.request.kind === "administer" && ++statements > BATCH_STATEMENTS_MAX) return false;
      bytes += size;
      taken.push(entry);
      return true;
    },
  );
  return { taken, alone, served };
}

/** Computes how much one client may put into a batch. This is bounded because all other clients wait until the whole batch is served. */
export class Shares {
  /** The cost of each client's requests in the last batch. */
  #last: ReadonlyMap<Digest, number> = new Map();
  /** The cost of each client's requests in the batch before the last one. */
  #before: ReadonlyMap<Digest, number> = new Map();

  decided(costs: ReadonlyMap<Digest, number>): void {
    this.#before = this.#last;
    this.#last = costs;
  }

  /**
   * Returns the cost that each client may put into the next batch. This is the median of the costs that the clients want to put into a
   * batch, but at least a small minimum. Clients of the last two batches count, too, because they will probably send requests again soon.
   * Returns null if there is only one client: then there is no bound.
   */
  costMaxEach(clients: ReadonlyMap<Digest, ClientQueue>, admission: Admission): number | null {
    const wants = new Map<Digest, number>();
    for (const costs of [this.#before, this.#last]) {
      for (const [client, cost] of costs) wants.set(client, Math.max(cost, wants.get(client) ?? 0));
    }
    for (const [client, { cost, seen }] of clients) {
      if (seen > 0) wants.set(client, Math.max(cost, wants.get(client) ?? 0));
    }
    if (wants.size < 2) return null;
    return Math.max(lowerMedian([...wants.values()]) ?? 0, admission.extra(wants.size));
  }
}
