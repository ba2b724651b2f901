/**
 * Chooses the requests of the next batch, from all clients round-robin and by cost (protocol section 8).
 *
 * Invariants
 * 1. A batch holds at most `requestsMax` requests, `bytesMax` bytes and `costMax`, or one larger request.
 * 2. A request that `standsAlone` never shares a batch.
 */

import type { Digest } from "../../../protocol/base/bytes.ts";
import { assert } from "../../../protocol/base/errors.ts";
import { BATCH_STATEMENTS_MAX, ROUND_COST } from "../../../protocol/base/limits.ts";
import { standsAlone } from "../../../protocol/ordering/administration.ts";
import { lowerMedian } from "../state/median.ts";
import type { Admission } from "./admission.ts";
import type { ClientQueue, PendingRequest } from "./client-queue.ts";
import { type Lane, takeRoundRobin } from "./round-robin.ts";

export interface Priority {
  /** A request gets a priority batch once it has been urgent, and its account without debts, for this long. */
  readonly afterUs: number;
  /** It gets one despite its account's debts once it has been urgent for this long. */
  readonly debtsWaivedUs: number;
  /** The size limit of a priority batch of small requests. */
  readonly bytesMax: number;
  /** At the minimum rate of a link. */
  readonly usPerByte: number;
}

export interface BatchLimits {
  readonly requestsMax: number;
  readonly bytesMax: number;
  /** Bytes alone do not bound the memory that execution needs: a change takes 20 times the size of the shortest put. */
  readonly costMax?: number | undefined;
  /** Minimum bytes to divide among the clients, if they can be served within a short instance. */
  readonly sharedBytes?: number;
  readonly overheadBytes: number;
  readonly nowUs: number;
  readonly timestampMs: number;
  readonly priority?: Priority;
}

interface Filled<L> {
  readonly taken: PendingRequest[];
  /** A request that must be alone in the next batch. */
  readonly alone: PendingRequest | null;
  /** The clients served in the last, incomplete round. They come last next time. */
  readonly served: readonly L[];
}

export function fillBatch<L extends Lane<PendingRequest>>(lanes: readonly L[], limits: BatchLimits): Filled<L> {
  const { requestsMax, bytesMax, costMax = Number.POSITIVE_INFINITY, overheadBytes } = limits;
  const taken: PendingRequest[] = [];
  let alone: PendingRequest | null = null;
  let bytes = 0;
  let cost = 0;
  let statements = 0;
  const take = (entry: PendingRequest): boolean => {
    const size = entry.request.bytes.length + entry.envelope.length + overheadBytes;
    const first = taken[0];
    if (first && (taken.length >= requestsMax || bytes + size > bytesMax || cost + entry.cost > costMax)) return false;
    if (first && standsAlone(first.request)) return false;
    if (first && standsAlone(entry.request)) {
      alone = entry;
      return true;
    }
    if (entry.request.kind === "administer" && ++statements > BATCH_STATEMENTS_MAX) return false;
    bytes += size;
    cost += entry.cost;
    taken.push(entry);
    return true;
  };
  const served = takeRoundRobin<PendingRequest, L>(lanes, (entry) => entry.cost, take);
  // Add small requests last, so that they need not wait for a round of large ones.
  for (const lane of lanes) {
    const entry = lane.next();
    if (entry && entry.cost <= ROUND_COST && take(entry)) lane.advance();
  }
  assert(taken.length <= 1 || (taken.length <= requestsMax && bytes <= bytesMax), "a batch is within its limits");
  return { taken, alone, served };
}

/** Bounds what one client may put into a batch, because all others wait for the whole batch. */
export class Shares {
  #last: ReadonlyMap<Digest, number> = new Map();
  #before: ReadonlyMap<Digest, number> = new Map();

  decided(costs: ReadonlyMap<Digest, number>): void {
    this.#before = this.#last;
    this.#last = costs;
  }

  servedOthersThan(client: Digest): boolean {
    return this.#last.size > (this.#last.has(client) ? 1 : 0);
  }

  /**
   * The per-client cost limit: the median demand of current and recent clients, or null (no limit) for a single client.
   */
  costMaxEach(clients: ReadonlyMap<Digest, ClientQueue>, admission: Admission, sharedBytes = 0): number | null {
    const wants = new Map<Digest, number>();
    for (const costs of [this.#before, this.#last]) {
      for (const [client, cost] of costs) wants.set(client, Math.max(cost, wants.get(client) ?? 0));
    }
    for (const [client, queue] of clients) {
      if (queue.seen > 0) wants.set(client, Math.max(queue.cost, wants.get(client) ?? 0));
    }
    if (wants.size < 2) return null;
    return Math.max(
      lowerMedian([...wants.values()]) ?? 0,
      admission.extra(wants.size),
      admission.costWithinInstance(sharedBytes) / wants.size,
    );
  }
}
