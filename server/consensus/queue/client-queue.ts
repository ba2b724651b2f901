/**
 * The pending requests of one client in order of arrival, with their number, cost and size (protocol sections 4.1 and 8). The
 * number, the cost and the size always cover exactly the requests that are not decided.
 */
import { countCommands } from "../../../protocol/ordering/command-count.ts";
import type { Request, RequestKind } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { requestCost, type Standing } from "./admission.ts";
import type { Lane } from "./round-robin.ts";

/**
 * A queue has separate limits for four kinds of pending requests (queue-limits.ts). `client` is for requests that come directly from clients, and
 * `replica` is for forwarded requests. `reserved` (for RESOLVEs) and `statement` are for requests that must always get through.
 */
export type Source = "client" | "replica" | "reserved" | "statement";

/** Returns the kind of room for a request that comes directly from its client. */
export function sourceOf(kind: RequestKind): Source {
  if (kind === "administer") return "statement";
  return kind === "resolve" ? "reserved" : "client";
}

export interface PendingRequest {
  readonly request: Request;
  readonly envelope: Uint8Array;
  readonly replier: number;
  readonly source: Source;
  readonly cost: number;
  readonly arrivedUs: number;
  /**
   * The time from which the leader can be blamed for a delay of this request. It is the arrival time, plus the time to serve all requests
   * that were queued before it, at the pace of that moment.
   */
  readonly dueUs: number;
  /** It is this request's turn when the *fair time* (`#served` in lateness.ts) has reached this value. */
  readonly fairTime: number;
  /** The state of the request. request-queue.ts explains the states. */
  state: "waiting" | "unseen" | "barred" | "proposed" | "decided";
  /** The time at which this replica last forwarded the request to all members. */
  forwardedUs: number;
  /** When this replica first forwarded the request to all members, and when to the leader alone (relay.ts). */
  announcedUs: number | null;
  relayedUs: number | null;
  /** Since when enough members have forwarded the request, so that a correct leader has it and can get it ordered. */
  witnessedUs: number | null;
  /** True if the client sent the request again, so the client still waits for the answer. */
  asked: boolean;
  /** Members that forwarded this request. */
  holders: ReadonlySet<ReplicaId>;
  /** Members that forwarded this request, or sent a HAVE for it. */
  had: ReadonlySet<ReplicaId>;
}

interface Room {
  count: number;
  bytes: number;
}

export class ClientQueue implements Standing {
  /** The pending requests of this client, in order of arrival. They begin at index `head`; the places before `head` are empty. */
  readonly entries: (PendingRequest | undefined)[] = [];
  head = 0;
  cost = 0;
  /**
   * This client has to wait until this time because of its large results (debts.ts). The time may be in the past. It is -Infinity if the
   * client never had to wait.
   */
  paidUs: number;
  /**
   * While this client had to wait because of its large results, each other client was served requests of this total cost. The leader is not
   * blamed for this difference (lateness.ts).
   */
  passedOver = 0;
  /** The time at which a request of this client was last decided. */
  servedUs = 0;
  /** The time since which the present oldest request has been the oldest; Infinity if that is not known. */
  headUs = Number.POSITIVE_INFINITY;
  /** Requests of this client are refused at the moment if their `lot` (`lotOf` in admission.ts) is below this number. */
  shed = 0;
  /** The number of this client's requests that are not in the state `unseen`. */
  seen = 0;
  /** The cost of the requests that this client may still get in the present round (round-robin.ts). It is kept between batches. */
  credit = 0;
  /** The cost that this client may still add to a batch. */
  #budget = 0;
  readonly rooms: Readonly<Record<Source, Room>> = {
    client: { count: 0, bytes: 0 },
    replica: { count: 0, bytes: 0 },
    reserved: { count: 0, bytes: 0 },
    statement: { count: 0, bytes: 0 },
  };

  constructor(paidUs: number) {
    this.paidUs = paidUs;
  }

  /** True if this client has to wait because of large results, or had to wait recently. */
  get debtor(): boolean {
    return this.paidUs !== Number.NEGATIVE_INFINITY;
  }

  get count(): number {
    const { client, replica, reserved, statement } = this.rooms;
    return client.count + replica.count + reserved.count + statement.count;
  }

  /** True if a batch can take at least one of this client's requests. */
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

  /** Stops counting a request that was decided or dropped. */
  leave(entry: PendingRequest): void {
    this.#tally(entry, -1);
    this.#trim();
  }

  /**
   * Removes decided and dropped requests from the front of the queue. The array itself is shortened only rarely, and then by many places
   * together.
   */
  #trim(): void {
    const { entries } = this;
    while (this.head < entries.length && entries[this.head]?.state === "decided") entries[this.head++] = undefined;
    if (this.head <= 256 || this.head * 2 <= entries.length) return;
    entries.splice(0, this.head);
    this.head = 0;
  }

  #tally({ source, cost, request }: PendingRequest, sign: 1 | -1): void {
    const room = this.rooms[source];
    room.count += sign;
    room.bytes += sign * request.bytes.length;
    this.cost += sign * cost;
  }

  /**
   * Returns this client's waiting requests for the next batch, oldest first. `costMax` is added to the client's budget, which is the cost
   * of the requests that it may still add to a batch. If `costMax` is null, there is no bound.
   */
  lane(costMax: number | null): ClientLane {
    if (costMax !== null) this.#budget = Math.min(this.#budget, this.cost) + costMax;
    return new ClientLane(this, costMax !== null);
  }

  /**
   * Returns true if a request of this cost may go into the batch. If the request may not go into it, the rest of the client's budget is
   * kept for the next batch.
   */
  affords(cost: number): boolean {
    return cost <= this.#budget;
  }

  pay(cost: number): void {
    this.#budget -= cost;
  }
}

/** Goes through the waiting requests of one client, in order of arrival, while a batch is filled. */
export class ClientLane implements Lane<PendingRequest> {
  readonly queue: ClientQueue;
  readonly #bounded: boolean;
  #at: number;

  constructor(queue: ClientQueue, bounded: boolean) {
    this.queue = queue;
    this.#bounded = bounded;
    this.#at = queue.head;
  }

  get credit(): number {
    return this.queue.credit;
  }

  set credit(credit: number) {
    this.queue.credit = credit;
  }

  next(): PendingRequest | undefined {
    const { entries } = this.queue;
    while (this.#at < entries.length && entries[this.#at]?.state !== "waiting") this.#at++;
    const entry = entries[this.#at];
    return entry && (!this.#bounded || this.queue.affords(entry.cost)) ? entry : undefined;
  }

  advance(): void {
    const cost = this.queue.entries[this.#at++]?.cost ?? 0;
    if (this.#bounded) this.queue.pay(cost);
  }
}

/** Returns true if the request is pending, but neither proposed nor barred. */
export function isIdle({ state }: PendingRequest): boolean {
  return state === "waiting" || state === "unseen";
}

export function costOf({ bytes, commands }: Request): number {
  return requestCost(bytes.length, countCommands(commands));
}
