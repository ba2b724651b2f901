/**
 * Chooses the kind of the next batch (protocol section 8, "Fairness"). Usually it is a *fair* one, from all clients in
 * turn. If that leaves out overdue requests, the next one takes only these, in the order in which they became urgent.
 *
 * Invariants
 * 1. While overdue requests wait, they get at least every second batch, apart from statements that stand alone. The
 *    followers' timers rely on it (suspicion/backlog.ts).
 * 2. After such a batch, or after a request above the batch limit, the requests within the limit go first.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Admission } from "./admission.ts";
import { type BatchLimits, fillBatch, type Shares } from "./batch-filling.ts";
import type { ClientLane, ClientQueue, PendingRequest } from "./client-queue.ts";

export class BatchChoice {
  readonly #clients: Map<Digest, ClientQueue>;
  readonly #admission: Admission;
  readonly #shares: Shares;
  /** A request that needs a batch of its own, and gets the next one. */
  #alone: PendingRequest | null = null;
  #leftOverdue = false;
  #smallFirst = false;

  constructor(clients: Map<Digest, ClientQueue>, admission: Admission, shares: Shares) {
    this.#clients = clients;
    this.#admission = admission;
    this.#shares = shares;
  }

  /** Marks the requests as proposed. `clients` is the number of clients with pending requests. */
  take(limits: BatchLimits, clients: number): PendingRequest[] {
    const overdue = this.#overdue(limits);
    const taken = this.#choose(limits, clients, this.#leftOverdue ? overdue : []);
    for (const entry of taken) entry.state = "proposed";
    this.#leftOverdue = overdue.some(({ state }) => state === "waiting");
    if ((taken[0]?.request.bytes.length ?? 0) > limits.bytesMax) this.#smallFirst = true;
    return taken;
  }

  #choose(limits: BatchLimits, clients: number, overdue: PendingRequest[]): PendingRequest[] {
    const alone = this.#alone;
    this.#alone = null;
    if (alone?.state === "waiting") return [alone];
    const costMaxEach = this.#shares.costMaxEach(this.#clients, this.#admission, limits.sharedBytes);
    // Clients over their work budget get a lower limit, because the median would not limit them if they are the majority.
    const costMaxOfDebtor = costMaxEach && Math.min(costMaxEach, this.#admission.extra(clients));
    const share = (queue: ClientQueue): number | null => (queue.debtor ? costMaxOfDebtor : costMaxEach);
    const small = this.#smallFirst ? this.#fair(limits, share, limits.bytesMax) : [];
    this.#smallFirst = false;
    if (small.length > 0) return small;
    if (overdue.length > 0) return this.#oldestFirst(limits, overdue);
    const taken = this.#fair(limits, share);
    // If all requests exceed their client's share, take just one request, to keep the batch short for the other clients.
    return taken.length > 0 ? taken : this.#fair({ ...limits, requestsMax: 1 }, () => null);
  }

  #fair(
    limits: BatchLimits,
    share: (queue: ClientQueue) => number | null,
    requestBytesMax = Number.POSITIVE_INFINITY,
  ): PendingRequest[] {
    const lanes: ClientLane[] = [];
    for (const queue of this.#clients.values()) {
      const ready = queue.seen > 0 && queue.paidUs <= limits.nowUs;
      if (!ready) continue;
      const lane = queue.lane(share(queue), limits.exemptBeforeUs);
      lane.requestBytesMax = requestBytesMax;
      lanes.push(lane);
    }
    const { taken, alone, served } = fillBatch(lanes, limits);
    if (alone) this.#alone = alone;
    for (const lane of served) this.#goesLast(lane.queue);
    return taken;
  }

  #oldestFirst(limits: BatchLimits, overdue: PendingRequest[]): PendingRequest[] {
    const left = overdue.toSorted((a, b) => (a.urgentUs ?? 0) - (b.urgentUs ?? 0)).reverse();
    const { taken, alone } = fillBatch([{ credit: 0, next: () => left.at(-1), advance: () => left.pop() }], limits);
    this.#alone = alone;
    this.#smallFirst = true;
    return taken;
  }

  #overdue({ exemptBeforeUs = Number.NEGATIVE_INFINITY }: BatchLimits): PendingRequest[] {
    const overdue: PendingRequest[] = [];
    for (const queue of this.#clients.values()) {
      if (!queue.urgent) continue;
      for (const entry of queue.urgent) {
        if (entry.state === "waiting" && queue.isExempt(entry, exemptBeforeUs)) overdue.push(entry);
      }
    }
    return overdue;
  }

  #goesLast(queue: ClientQueue): void {
    if (this.#clients.delete(queue.account)) this.#clients.set(queue.account, queue);
  }
}
