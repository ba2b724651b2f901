/**
 * Chooses the kind of the next batch (protocol section 8, "Urgent requests"). Usually it is a *fair* one, from all
 * clients by cost. Requests that have been urgent for a while get *priority* batches, in which the accounts are served
 * round-robin, one request each.
 *
 * Invariants. They make a correct leader meet the backstop and the inclusion rule (suspicion/inclusion.ts).
 * 1. While such small requests wait, every second batch is a priority batch of small requests.
 * 2. While such large requests wait, they get every second one of the other batches, apart from requests that stand
 *    alone.
 * 3. After a priority batch of large requests, or a request above the batch limit, the requests within the limit go
 *    first.
 * 4. In a round of large requests, the earliest backstop goes first. Debts delay an urgent request only for part of its
 *    backstop.
 * 5. Accounts that have reached their bound on work are left out of the next batch if others wait, but not of two in a
 *    row. That batch is an additional one, for which the deadlines allow (deadlines/backstop.ts).
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { BATCH_WORK_MAX, PROPOSED_WORK_SHARE } from "../../../protocol/base/limits.ts";
import type { Admission } from "./admission.ts";
import { type BatchLimits, fillBatch, type Shares } from "./batch-filling.ts";
import type { ClientLane, ClientQueue, PendingRequest } from "./client-queue.ts";
import { putPassedOverFirst } from "./deferrals.ts";

const LAST_SERVED = { small: "smallServedUs", large: "largeServedUs" } as const;

const PROPOSED_COST_MAX = PROPOSED_WORK_SHARE * BATCH_WORK_MAX;

type Accounts = Pick<ReadonlySet<Digest>, "has">;

export class BatchChoice {
  readonly #clients: Map<Digest, ClientQueue>;
  readonly #admission: Admission;
  readonly #shares: Shares;
  /** A request that needs a batch of its own, and gets the next one. */
  #alone: PendingRequest | null = null;
  #smallWasServed = false;
  #largeWasServed = false;
  #smallFirst = false;
  /** The accounts that have reached their bound on work since the last batch was taken. */
  #full: Accounts | null = null;
  #fullWereLeftOut = false;

  constructor(clients: Map<Digest, ClientQueue>, admission: Admission, shares: Shares) {
    this.#clients = clients;
    this.#admission = admission;
    this.#shares = shares;
  }

  /**
   * A new leader begins with the urgent requests, whose backstops may have ended the last regency, and with small ones.
   */
  restart(): void {
    this.#alone = null;
    this.#smallWasServed = this.#largeWasServed = false;
    this.#smallFirst = true;
    this.#full = null;
  }

  /** Call with the accounts that have reached their bound on work, and the cost that would have fitted. */
  filled(full: ReadonlyMap<Digest, number>): void {
    if (full.size > 0) this.#full = full;
    for (const [account, cost] of full) {
      const queue = this.#clients.get(account);
      if (queue) queue.fittingCost = cost;
    }
  }

  /** `clients` is the number of clients with pending requests. */
  take(given: BatchLimits, clients: number): PendingRequest[] {
    const limits = { ...given, costMax: Math.min(given.costMax ?? PROPOSED_COST_MAX, PROPOSED_COST_MAX) };
    const full = this.#fullWereLeftOut ? null : this.#full;
    this.#full = null;
    const others = full ? this.#fair(limits, this.#sharesFor(limits, clients), limits.bytesMax, full) : [];
    this.#fullWereLeftOut = others.length > 0;
    const taken = this.#fullWereLeftOut ? others : this.#choose(limits, clients);
    putPassedOverFirst(taken);
    // Small requests go next, so that a series of oversized ones cannot starve them (invariant 3).
    if ((taken[0]?.request.bytes.length ?? 0) > limits.bytesMax) this.#smallFirst = true;
    return taken;
  }

  #choose(limits: BatchLimits, clients: number): PendingRequest[] {
    // Priority batches alternate with others, so that urgent small requests cannot starve the rest.
    const urgent = this.#smallWasServed ? [] : this.#priority(limits, "small");
    this.#smallWasServed = urgent.length > 0;
    if (this.#smallWasServed) {
      this.#smallFirst = false;
      return urgent;
    }
    const alone = this.#alone;
    this.#alone = null;
    if (alone?.state === "waiting") return [alone];
    const share = this.#sharesFor(limits, clients);
    const small = this.#smallFirst ? this.#fair(limits, share, limits.bytesMax) : [];
    this.#smallFirst = false;
    if (small.length > 0) return small;
    const large = this.#largeWasServed ? [] : this.#priority(limits, "large");
    this.#largeWasServed = large.length > 0;
    if (this.#largeWasServed) {
      this.#smallFirst = true;
      return large;
    }
    const taken = this.#fair(limits, share);
    // If all requests exceed their client's share, take just one request, to keep the batch short for the other
    // clients.
    return taken.length > 0 ? taken : this.#fair({ ...limits, requestsMax: 1 }, () => null);
  }

  #sharesFor(limits: BatchLimits, clients: number): (queue: ClientQueue) => number | null {
    const costMaxEach = this.#shares.costMaxEach(this.#clients, this.#admission, limits.sharedBytes);
    // Clients over their work budget get a lower limit, because the median would not limit them if they are the
    // majority.
    const costMaxOfDebtor = costMaxEach && Math.min(costMaxEach, this.#admission.extra(clients));
    return (queue) => (queue.debtor ? costMaxOfDebtor : costMaxEach);
  }

  #fair(
    limits: BatchLimits,
    share: (queue: ClientQueue) => number | null,
    requestBytesMax = Number.POSITIVE_INFINITY,
    leftOut?: Accounts,
  ): PendingRequest[] {
    const lanes: ClientLane[] = [];
    for (const queue of this.#clients.values()) {
      if (queue.seen === 0 || queue.paidUs > limits.nowUs || leftOut?.has(queue.account)) continue;
      lanes.push(queue.lane(share(queue), requestBytesMax));
    }
    const { taken, alone, served } = fillBatch(lanes, limits);
    if (alone) this.#alone = alone;
    // The clients that were served go last next time.
    for (const { queue } of served) if (this.#clients.delete(queue.account)) this.#clients.set(queue.account, queue);
    return taken;
  }

  #priority(limits: BatchLimits, size: keyof typeof LAST_SERVED): PendingRequest[] {
    const { priority, nowUs } = limits;
    if (!priority) return [];
    const slots: { readonly entry: PendingRequest; readonly round: number; readonly dueUs: number }[] = [];
    for (const queue of this.#clients.values()) {
      if (!queue.urgent) continue;
      const owes = queue.paidUs > nowUs - priority.afterUs;
      // The backstop ignores debts. If they were never waived, a correct leader would be replaced for enforcing them.
      const beforeUs = nowUs - (owes ? priority.debtsWaivedUs : priority.afterUs);
      let round = 0;
      for (const entry of queue.urgent) {
        const { urgentUs, place, state } = entry;
        if (urgentUs === null || place === null || urgentUs > beforeUs) break;
        if (state !== "waiting" || place.small !== (size === "small")) continue;
        // A large request's backstop grows with its size and with the competing accounts, so it is due that much later.
        const sharedUs = place.small ? 0 : place.accounts * place.bytes * priority.usPerByte;
        slots.push({ entry, round: round++, dueUs: Math.max(urgentUs, queue[LAST_SERVED[size]]) + sharedUs });
      }
    }
    if (slots.length === 0) return [];
    slots.sort((a, b) => b.round - a.round || b.dueUs - a.dueUs);
    const lane = { credit: 0, next: () => slots.at(-1)?.entry, advance: () => slots.pop() };
    // The inclusion rule counts on the size of a batch of small requests, so nothing else may shorten it.
    const ofSmall = { ...limits, bytesMax: priority.bytesMax, costMax: undefined };
    const { taken, alone } = fillBatch([lane], size === "small" ? ofSmall : limits);
    if (alone) this.#alone = alone;
    for (const { queue } of taken) queue[LAST_SERVED[size]] = nowUs;
    return taken;
  }
}
