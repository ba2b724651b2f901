/**
 * Estimates whether a fair leader would have ordered a request by now (protocol section 8, "Fair time"). The estimate
 * only saves FORWARDs during a backlog. No deadline depends on it.
 */
import type { ClientQueue, PendingRequest } from "./client-queue.ts";

export class FairTime {
  /** The cost that each client would have been served so far, had all been served equally. */
  #served = 0;
  #servedAtUs = 0;
  #decidedAtUs = 0;

  /** The fair time at which a new request has its slot. */
  slotOf(queue: ClientQueue, cost: number): number {
    return this.#served + queue.cost + cost;
  }

  decidedSince(sinceUs: number): boolean {
    return this.#decidedAtUs >= sinceUs;
  }

  decided({ cost, clients }: { readonly cost: number; readonly clients: number }, nowUs: number): void {
    this.#decidedAtUs = nowUs;
    if (cost === 0) return;
    this.#served += cost / Math.max(1, clients);
    this.#servedAtUs = nowUs;
  }

  hadSlot({ fairTime }: PendingRequest): boolean {
    return this.#served >= fairTime;
  }

  /**
   * Since when the leader seems to be leaving the request out: not during its client's debts, nor while it serves
   * earlier ones.
   */
  missedSinceUs(entry: PendingRequest): number {
    return Math.max(entry.arrivedUs, entry.queue.paidUs, this.hadSlot(entry) ? 0 : this.#servedAtUs);
  }
}
