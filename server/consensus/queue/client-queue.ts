/** The pending requests of one account in order of arrival, and the limits on pending requests (protocol sections 4.1 and 8). */
import type { Digest } from "../../../protocol/base/bytes.ts";
import {
  FORWARDED_BYTES_PER_CLIENT_MAX,
  FORWARDED_BYTES_RESERVE,
  PENDING_BYTES_MAX,
  PENDING_BYTES_PER_CLIENT_MAX,
  PENDING_MAX,
  PENDING_PER_CLIENT_MAX,
  PENDING_STATEMENTS_MAX,
  RESERVED_BYTES_MAX,
  RESERVED_PER_CLIENT_MAX,
} from "../../../protocol/base/limits.ts";
import { countCommands } from "../../../protocol/ordering/command-count.ts";
import type { Request, RequestKind } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { requestCost, type Standing } from "./admission.ts";
import type { Lane } from "./round-robin.ts";

/** The quota that a request counts against. `reserved` (RESOLVE) and `statement` must never be crowded out. */
export type Source = "client" | "replica" | "reserved" | "statement";

export function sourceOf(kind: RequestKind): Source {
  if (kind === "administer") return "statement";
  return kind === "resolve" ? "reserved" : "client";
}

export interface PendingRequest {
  readonly request: Request;
  queue: ClientQueue;
  readonly envelope: Uint8Array;
  readonly replier: number;
  readonly source: Source;
  readonly cost: number;
  readonly arrivedUs: number;
  /** The fair time (fair-time.ts) at which the request has its turn. */
  fairTime: number;
  state: "waiting" | "unseen" | "barred" | "proposed" | "decided";
  forwardedUs: number;
  /** When the request was first forwarded to all members, and when to the leader alone (relay.ts). */
  announcedUs: number | null;
  relayedUs: number | null;
  /** When enough members had forwarded the request for a correct leader to get it ordered. */
  witnessedUs: number | null;
  /** When the request became *urgent*: W members have forwarded it, so the leader may soon be blamed for it. */
  urgentUs: number | null;
  /** The pending requests of its account when it became urgent, itself included. */
  rank: number;
  /** The client resent the request, so it is still waiting for the reply. */
  asked: boolean;
  /** Members that forwarded it, and when each last did. */
  holders: ReadonlyMap<ReplicaId, number>;
  /** Members that forwarded it or sent a HAVE. */
  had: ReadonlySet<ReplicaId>;
}

interface Fill {
  count: number;
  bytes: number;
}

function emptyFills(): Readonly<Record<Source, Fill>> {
  return {
    client: { count: 0, bytes: 0 },
    replica: { count: 0, bytes: 0 },
    reserved: { count: 0, bytes: 0 },
    statement: { count: 0, bytes: 0 },
  };
}

export class ClientQueue implements Standing {
  readonly account: Digest;
  /** Number of requests from the account's main client, excluding the clients that it added. */
  ownCount = 0;
  /** The slots before `head` are empty. */
  readonly entries: (PendingRequest | undefined)[] = [];
  head = 0;
  /** The urgent entries, in the order in which they became urgent. Null saves an allocation for most clients. */
  urgent: Set<PendingRequest> | null = null;
  cost = 0;
  /** When the client's throttling ends (debts.ts); -Infinity if it was not throttled. */
  paidUs: number;
  /** When a priority batch last took a small, and a large request of this account (batch-choice.ts). */
  smallTurnUs = 0;
  largeTurnUs = 0;
  /** When a request of this client was last decided, even one that was not pending here. */
  orderedUs = Number.NEGATIVE_INFINITY;
  /** When the oldest request reached the head of the queue; Infinity if unknown. */
  headUs = Number.POSITIVE_INFINITY;
  /** The fraction of new requests to refuse (admission.ts). */
  shed = 0;
  seen = 0;
  /** The deficit counter of round-robin.ts. */
  credit = 0;
  /** The cost that the client may still add to a batch. What is left carries over. */
  #budget = 0;
  readonly fills = emptyFills();

  constructor(account: Digest, paidUs: number) {
    this.account = account;
    this.paidUs = paidUs;
  }

  get debtor(): boolean {
    return this.paidUs !== Number.NEGATIVE_INFINITY;
  }

  get count(): number {
    const { client, replica, reserved, statement } = this.fills;
    return client.count + replica.count + reserved.count + statement.count;
  }

  get waits(): boolean {
    return new ClientLane(this, false).next() !== undefined;
  }

  get oldest(): PendingRequest | undefined {
    return this.entries[this.head];
  }

  push(entry: PendingRequest): void {
    if (this.count === 0) this.headUs = entry.arrivedUs;
    this.entries.push(entry);
    this.#tally(entry, 1);
  }

  leave(entry: PendingRequest): void {
    this.#tally(entry, -1);
    this.urgent?.delete(entry);
    if (entry.state !== "decided") this.entries.splice(this.entries.indexOf(entry), 1);
    this.#trim();
  }

  /** Compacts the array rarely, to amortize the cost. */
  #trim(): void {
    const { entries } = this;
    while (this.head < entries.length && entries[this.head]?.state === "decided") entries[this.head++] = undefined;
    if (this.head <= 256 || this.head * 2 <= entries.length) return;
    entries.splice(0, this.head);
    this.head = 0;
  }

  #tally({ source, cost, request }: PendingRequest, sign: 1 | -1): void {
    const fill = this.fills[source];
    fill.count += sign;
    fill.bytes += sign * request.bytes.length;
    this.cost += sign * cost;
    if (request.client === this.account) this.ownCount += sign;
  }

  /** Adds `costMax` to the budget for the next batch; null means no bound. */
  lane(costMax: number | null): ClientLane {
    if (costMax !== null) this.#budget = Math.min(this.#budget, this.cost) + costMax;
    return new ClientLane(this, costMax !== null);
  }

  affords(cost: number): boolean {
    return cost <= this.#budget;
  }

  pay(cost: number): void {
    this.#budget = Math.max(0, this.#budget - cost);
  }
}

/** Offers the urgent requests first, then the others in order of arrival. */
export class ClientLane implements Lane<PendingRequest> {
  readonly queue: ClientQueue;
  /** The lane ends at the first request above this size. */
  requestBytesMax = Number.POSITIVE_INFINITY;
  readonly #bounded: boolean;
  readonly #urgent: PendingRequest[] | null;
  #at: number;

  constructor(queue: ClientQueue, bounded: boolean) {
    this.queue = queue;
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
    const entry = this.#urgent?.at(-1) ?? this.#nextOrdinary();
    if (!entry || entry.request.bytes.length > this.requestBytesMax) return undefined;
    return !this.#bounded || this.queue.affords(entry.cost) ? entry : undefined;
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
    if (this.#bounded) this.queue.pay(cost);
  }
}

export function isIdle({ state }: PendingRequest): boolean {
  return state === "waiting" || state === "unseen";
}

export function costOf({ bytes, commands }: Request): number {
  return requestCost(bytes.length, countCommands(commands));
}

function bounds(each: number, bytesEach: number, all: number, bytes: number) {
  return { each, bytesEach, all, bytes };
}

const BOUNDS: Readonly<Record<Source, ReturnType<typeof bounds>>> = {
  client: bounds(PENDING_PER_CLIENT_MAX, PENDING_BYTES_PER_CLIENT_MAX, PENDING_MAX, PENDING_BYTES_MAX),
  replica: bounds(PENDING_PER_CLIENT_MAX, FORWARDED_BYTES_PER_CLIENT_MAX, PENDING_MAX, FORWARDED_BYTES_RESERVE),
  reserved: bounds(RESERVED_PER_CLIENT_MAX, RESERVED_BYTES_MAX, PENDING_MAX, RESERVED_BYTES_MAX),
  statement: bounds(PENDING_STATEMENTS_MAX, RESERVED_BYTES_MAX, PENDING_STATEMENTS_MAX, RESERVED_BYTES_MAX),
};

/**
 * Bounds the number and bytes of pending requests (protocol section 8). Each `Source` has its own limits, so that no
 * kind of request can crowd out another.
 */
export class QueueLimits {
  readonly #fills = emptyFills();

  get bytes(): number {
    const { client, replica, reserved, statement } = this.#fills;
    return client.bytes + replica.bytes + reserved.bytes + statement.bytes;
  }

  /** `own` is what the client already has pending from this source. */
  fits(source: Source, bytes: number, own: Fill): boolean {
    const most = BOUNDS[source];
    const all = this.#fills[source];
    return (
      all.count < most.all &&
      all.bytes + bytes <= most.bytes &&
      own.count < most.each &&
      own.bytes + bytes <= most.bytesEach
    );
  }

  count({ source, request }: PendingRequest, sign: 1 | -1): void {
    const fill = this.#fills[source];
    fill.count += sign;
    fill.bytes += sign * request.bytes.length;
  }
}
