/** The pending requests of one account in order of arrival (protocol sections 4.1 and 8). */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { ACCOUNT_WORK_MAX, PROPOSED_WORK_SHARE } from "../../../protocol/base/limits.ts";
import { countCommands } from "../../../protocol/ordering/command-count.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Place } from "../deadlines/backstop.ts";
import { SMALL_BYTES } from "../deadlines/timing.ts";
import { requestCost } from "./admission.ts";
import { type Charged, emptyFills, isForwarded } from "./quotas.ts";
import type { Lane } from "./round-robin.ts";

export interface PendingRequest extends Charged {
  readonly queue: ClientQueue;
  readonly envelope: Uint8Array;
  readonly replier: number;
  /** The number of commands, which a packed request would have to decode. */
  readonly commands: number;
  /** True if no correct replica refuses it, given the same backlog of its account (room.ts). */
  readonly assured: boolean;
  readonly arrivedUs: number;
  /** The fair time (fair-time.ts) at which the request has its slot. */
  readonly fairTime: number;
  readonly state: "waiting" | "unseen" | "barred" | "proposed" | "decided";
  readonly forwardedUs: number;
  /** When the request was first forwarded to all members, and when last to the leader alone (relay.ts). */
  readonly announcedUs: number | null;
  readonly relayedUs: number | null;
  /** When enough members had forwarded the request for a correct leader to get it ordered. */
  readonly witnessedUs: number | null;
  /** When the request became *urgent*: W members have forwarded it, so the leader may soon be blamed for it. */
  readonly urgentUs: number | null;
  /** Null until it is urgent. */
  readonly place: Place | null;
  /** The number of full batches that had been executed when it became urgent. */
  readonly fullBatchesBefore: number;
  /** A batch has deferred it, so a decision no longer removes it (deferrals.ts). */
  readonly deferred: boolean;
  /** The number of decided batches that have it and await execution. */
  readonly decisions: number;
  /** When execution last deferred it, or 0. */
  readonly returnedUs: number;
  /** The client resent the request, so it is still waiting for the reply. */
  readonly asked: boolean;
  /** W other members have forwarded it. */
  readonly vouched: boolean;
  /** Members that forwarded it, and when each last did. */
  readonly holders: ReadonlyMap<ReplicaId, number>;
  /** Members that forwarded it or sent a HAVE. */
  readonly had: ReadonlySet<ReplicaId>;
}

const PROPOSED_COST_MAX = PROPOSED_WORK_SHARE * ACCOUNT_WORK_MAX;

export class ClientQueue {
  readonly account: Digest;
  /**
   * Number of requests from the account's main client, excluding the clients that it added, and what members forwarded.
   */
  ownCount = 0;
  count = 0;
  #largeCount = 0;
  /** The large requests of `fills.client`. */
  sentLarge = 0;
  /** The slots before `head` are empty. */
  readonly entries: (PendingRequest | undefined)[] = [];
  head = 0;
  /** The cost of the decided entries that are still in `entries`, behind a pending one. */
  #skippedCost = 0;
  /** The urgent entries, in the order in which they became urgent. Null saves an allocation for most clients. */
  urgent: Set<PendingRequest> | null = null;
  cost = 0;
  /** When the client's throttling ends (debts.ts); -Infinity if it was not throttled. */
  paidUs: number;
  /** When a priority batch last took a small, and a large request of this account (batch-choice.ts). */
  smallServedUs = 0;
  largeServedUs = 0;
  /** When a request of this client was last decided, even one that was not pending here. */
  orderedUs = Number.NEGATIVE_INFINITY;
  /** The fraction of new requests to refuse (admission.ts). */
  shed = 0;
  seen = 0;
  /** The deficit counter of round-robin.ts. */
  credit = 0;
  /** The cost that the client may still add to a batch. What is left carries over. */
  budget = 0;
  /**
   * A fair batch takes no further request once it has this cost, because execution would defer it. As in a congestion
   * window, it falls when the account reaches its bound on work, and grows by the cost of each executed request.
   */
  fittingCost = PROPOSED_COST_MAX;
  /** Since when batches have deferred its requests, and executed none. */
  passedOverUs: number | null = null;
  readonly fills = emptyFills();

  constructor(account: Digest, paidUs: number) {
    this.account = account;
    this.paidUs = paidUs;
  }

  get debtor(): boolean {
    return this.paidUs !== Number.NEGATIVE_INFINITY;
  }

  get waits(): boolean {
    return new ClientLane(this, false).next() !== undefined;
  }

  get oldest(): PendingRequest | undefined {
    return this.entries[this.head];
  }

  /** When a batch can take a request despite debts: once they are paid, or waived for the oldest urgent one. */
  readyUs(debtsWaivedUs: number): number {
    for (const { state, urgentUs } of this.urgent ?? []) {
      if (state === "waiting" && urgentUs !== null) return Math.min(this.paidUs, urgentUs + debtsWaivedUs);
    }
    return this.paidUs;
  }

  /** `accounts` is the number of accounts with an urgent request, this one included. */
  placeOf(entry: PendingRequest, accounts: number): Place {
    const { request } = entry;
    const small = isSmall(request);
    const { client, reserved, statement } = this.fills;
    // The rank lengthens the backstop. Other forwarded requests do not count, because a leader could have kept them
    // from aborted calls to gain time.
    const sent = small ? client.count + reserved.count : this.sentLarge + statement.count;
    const rank = sent + (isForwarded(entry) ? 1 : 0);
    return { small, bytes: request.bytes.length, accounts, rank, backlog: small ? this.count : this.#largeCount };
  }

  push(entry: PendingRequest): void {
    this.entries.push(entry);
    this.#tally(entry, 1);
  }

  leave(entry: PendingRequest): void {
    const { entries } = this;
    this.#tally(entry, -1);
    // A decided entry is skipped in place. Any other is moving to another account, and must not be offered here again.
    if (entry.state === "decided") this.#skippedCost += entry.cost;
    else entries.splice(entries.indexOf(entry), 1);
    for (let first = this.oldest; first?.state === "decided"; first = this.oldest) {
      this.#skippedCost -= first.cost;
      entries[this.head++] = undefined;
    }
    // Compacting is rare, which amortizes it. But one request that the leader lacks must not keep all later ones alive.
    if (this.#skippedCost > this.cost || (this.head > 256 && this.head * 2 > entries.length)) this.#compact();
  }

  executed({ cost }: PendingRequest): void {
    this.fittingCost = Math.min(PROPOSED_COST_MAX, this.fittingCost + cost);
    this.passedOverUs = null;
  }

  /** Call after entries have returned, which were pushed out of order. */
  sort(byArrival: (a: PendingRequest, b: PendingRequest) => number): void {
    this.#compact();
    (this.entries as PendingRequest[]).sort(byArrival);
    this.urgent &&= new Set([...this.urgent].sort((a, b) => (a.urgentUs ?? 0) - (b.urgentUs ?? 0) || byArrival(a, b)));
  }

  #compact(): void {
    const { entries } = this;
    let kept = 0;
    for (let at = this.head; at < entries.length; at++)
      if (entries[at]?.state !== "decided") entries[kept++] = entries[at];
    entries.length = kept;
    this.head = 0;
    this.#skippedCost = 0;
  }

  #tally(entry: PendingRequest, sign: 1 | -1): void {
    const { source, cost, request } = entry;
    this.fills[source].tally(entry, sign);
    this.count += sign;
    this.cost += sign * cost;
    const large = isSmall(request) ? 0 : sign;
    this.#largeCount += large;
    if (source === "client") this.sentLarge += large;
    if (request.client === this.account && !isForwarded(entry)) this.ownCount += sign;
  }

  /** Adds `costMax` to the budget for the next batch; null means no bound. */
  lane(costMax: number | null, requestBytesMax: number): ClientLane {
    // The budget accumulates so that a costly request fits eventually, but only up to what is pending.
    if (costMax !== null) this.budget = Math.min(this.budget, this.cost) + costMax;
    return new ClientLane(this, costMax !== null, requestBytesMax);
  }
}

/** Offers the urgent requests first, then the others in order of arrival. */
export class ClientLane implements Lane<PendingRequest> {
  readonly queue: ClientQueue;
  /** The lane ends at the first request above this size. */
  readonly #requestBytesMax: number;
  readonly #bounded: boolean;
  readonly #urgent: PendingRequest[] | null;
  #at: number;
  #takenCost = 0;

  constructor(queue: ClientQueue, bounded: boolean, requestBytesMax = Number.POSITIVE_INFINITY) {
    this.queue = queue;
    this.#requestBytesMax = requestBytesMax;
    this.#bounded = bounded;
    this.#urgent = queue.urgent && [...queue.urgent].filter(({ state }) => state === "waiting").reverse();
    this.#at = queue.head;
  }

  get credit(): number {
    return this.queue.credit;
  }

  set credit(credit: number) {
    this.queue.credit = credit;
  }

  next(): PendingRequest | undefined {
    if (this.#takenCost > this.queue.fittingCost) return undefined;
    const entry = this.#urgent?.at(-1) ?? this.#nextOrdinary();
    if (!entry || entry.request.bytes.length > this.#requestBytesMax) return undefined;
    return !this.#bounded || entry.cost <= this.queue.budget ? entry : undefined;
  }

  #nextOrdinary(): PendingRequest | undefined {
    for (const { entries } = this.queue; this.#at < entries.length; this.#at++) {
      const entry = entries[this.#at];
      if (entry?.state === "waiting" && entry.urgentUs === null) return entry;
    }
    return undefined;
  }

  advance(): void {
    const cost = (this.#urgent?.pop() ?? this.queue.entries[this.#at++])?.cost ?? 0;
    this.#takenCost += cost;
    if (this.#bounded) this.queue.budget = Math.max(0, this.queue.budget - cost);
  }
}

/** Statements are not small, because a batch holds only a few. */
function isSmall({ bytes, kind }: Request): boolean {
  return bytes.length < SMALL_BYTES && kind !== "administer";
}

export function isIdle({ state }: PendingRequest): boolean {
  return state === "waiting" || state === "unseen";
}

export function costOf({ bytes, commands }: Request): number {
  return requestCost(bytes.length, countCommands(commands));
}
