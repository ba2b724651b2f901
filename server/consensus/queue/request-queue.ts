/**
 * The requests that wait to be ordered (protocol sections 4.1 and 8). The requests of one client are taken in the order of their
 * arrival. Batches take requests from all clients in turn (round robin). In each round, a batch takes requests of the same total cost
 * (`requestCost`) from every client. `server/requests/intake.ts` calls `room` before it adds a request.
 *
 * An entry is in one of these states:
 *  - `waiting`: a batch can take it.
 *  - `unseen`: this replica is cautious, and too few other members have the request. Its state becomes `waiting` again once enough members
 *    have it, or when this replica is not cautious any more (unseen.ts, caution.ts).
 *  - `barred`: its client must sign its requests, and this copy has no signature. A signed copy replaces it.
 *  - `proposed`: this replica has taken it into a batch. If the regency changes before the decision, its state becomes `waiting` again.
 *  - `decided`: a decided batch contains the request, or the entry was dropped.
 *
 * Invariants
 *  1. The getter `waiting` counts exactly the entries that a batch can take, either immediately or after the time for which their client
 *     must wait because of large results (debts.ts).
 *  2. An entry is removed when its instance has been executed. Between the decision and the execution of a request, the queue accepts no
 *     copy of this request, not even the first copy that arrives at this replica. Such a copy would stay in the queue, because the decision
 *     that removes it from the pending requests has already happened.
 *  3. There is at most one entry per (client, session, sequence): the first one.
 *  4. A client with few pending requests does not wait longer because other clients have many.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../../protocol/base/errors.ts";
import { MUST_SIGN_MAX } from "../../../protocol/base/limits.ts";
import { COLLECTOR, decodeEnvelope, type Request } from "../../../protocol/ordering/request.ts";
import type { ReplicaId } from "../../../protocol/ordering/view.ts";
import { Admission } from "./admission.ts";
import { type BatchLimits, fillBatch, Shares } from "./batch-filling.ts";
import {
  type ClientLane,
  ClientQueue,
  costOf,
  isIdle,
  type PendingRequest,
  type Source,
  sourceOf,
} from "./client-queue.ts";
import { Debts, type ExecutedBatch } from "./debts.ts";
import type { VoiceKind } from "./holders.ts";
import { blamedSinceUs, type Judging, Lateness } from "./lateness.ts";
import { OverdueRequests } from "./overdue-requests.ts";
import { OverdueUpgrades } from "./overdue-upgrades.ts";
import { QueueLimits } from "./queue-limits.ts";
import { Unseen } from "./unseen.ts";

export type { PendingRequest };

/** What decides whether the queue accepts a new request. `lot` decides which requests are refused first (admission.ts). */
export interface Wanted {
  readonly client: Digest;
  readonly bytes: number;
  readonly cost: number;
  readonly lot: number;
  /** True if this is the only unfinished request of its session. */
  readonly lone?: boolean;
}

const NOBODY: ReadonlySet<ReplicaId> = new Set();

/**
 * A client that must wait because of large results (debts.ts) may have at most this many pending requests. So each of them is served in a
 * bounded time.
 */
const DEBTOR_PENDING_MAX = 64;

export class RequestQueue {
  readonly #byKey = new Map<string, PendingRequest>();
  readonly #byDigest = new Map<Digest, PendingRequest>();
  readonly #clients = new Map<Digest, ClientQueue>();
  /** The pending requests, oldest first. */
  readonly #arrivals = new Set<PendingRequest>();
  /** Requests that were decided before this replica received them from a client or another replica, and that are not executed yet. */
  readonly #decidedUnseen = new Map<string, { asked: boolean }>();
  /** A request that needs a batch of its own. It was found while another batch was filled, and the next batch is for it. */
  #alone: PendingRequest | null = null;
  /** Clients whose requests must be signed. Their requests without a signature are barred. */
  readonly #mustSign = new Set<Digest>();
  /** The requests that too few other members have, while this replica is cautious. */
  readonly #unseen = new Unseen();
  /** The number of entries in the state `waiting`. */
  #waiting = 0;
  /** The number of pending requests that are not in the state `unseen`. */
  #seen = 0;
  /** The total cost of the requests that `#seen` counts. */
  #cost = 0;
  /** The number of clients with requests that `#seen` counts. */
  #clientsSeen = 0;
  readonly #admission = new Admission();
  readonly #debts = new Debts();
  /** Says which pending requests are late, and since when. */
  readonly lateness = new Lateness(this.#arrivals, this.#clients);
  readonly overdueUpgrades = new OverdueUpgrades();
  readonly #limits = new QueueLimits();
  readonly #shares = new Shares();
  readonly #overdue = new OverdueRequests({
    arrivals: this.#arrivals,
    lateness: this.lateness,
    drop: (entry) => this.#drop(entry),
  });

  /** The number of requests in the state `waiting`. */
  get waiting(): number {
    return this.#waiting;
  }

  /**
   * Returns the time at which a batch can take the first waiting request. This is `nowUs`, or the end of the time for which its client must
   * wait because of large results. Returns null if no request waits.
   */
  readyUs(nowUs: number): number | null {
    if (this.#waiting === 0) return null;
    if (this.#debts.none) return nowUs;
    let readyUs = Number.POSITIVE_INFINITY;
    for (const queue of this.#clients.values()) {
      const paidUs = Math.max(nowUs, queue.paidUs);
      if (paidUs >= readyUs || !queue.waits) continue;
      if (paidUs === nowUs) return nowUs;
      readyUs = paidUs;
    }
    return readyUs;
  }

  /** The number of requests that are not decided yet. */
  get pending(): number {
    return this.#seen + this.#unseen.size;
  }

  pendingRequests(): Request[] {
    return [...this.#arrivals].map(({ request }) => request);
  }

  get pendingBytes(): number {
    return this.#limits.bytes + this.#unseen.bytes;
  }

  /**
   * The number of clients with pending requests. While this replica is cautious, only requests that enough other members have are counted.
   */
  get clients(): number {
    return this.#clientsSeen;
  }

  pendingOf(client: Digest): number {
    return this.#clients.get(client)?.seen ?? 0;
  }

  /** The total cost of the pending requests that are not unseen. */
  get pendingCost(): number {
    return this.#cost;
  }

  /** If the pending cost is higher than this, the queue refuses new requests of clients that use more than their share of it. */
  get capacity(): number {
    return this.#admission.capacity;
  }

  /**
   * Returns true if there is room for this request. If there is none, the caller answers BUSY. Each kind of request (`Source` in
   * client-queue.ts) has its own limits, so that no kind can use up the room of another one.
   */
  room(wanted: Wanted, source: Source): boolean {
    const queue = this.#clients.get(wanted.client);
    const own = queue?.rooms[source] ?? { count: 0, bytes: 0 };
    // This refusal concerns only this client. It does not show that the queue is crowded, so `turnedAway` is not called.
    if (source === "client" && own.count >= DEBTOR_PENDING_MAX && this.#debts.owes(wanted.client)) return false;
    if (!this.#limits.fits(source, wanted.bytes, own) || (source === "client" && !this.#admits(wanted, queue))) {
      this.#overdue.turnedAway();
      return false;
    }
    return true;
  }

  #admits({ cost: wanted, lot, lone = false }: Wanted, queue: ClientQueue | undefined): boolean {
    const { cost, count, shed } = queue ?? { cost: 0, count: 0, shed: 0 };
    const clients = this.#clientsSeen + (queue && queue.seen > 0 ? 0 : 1);
    return this.#admission.admits({ wanted, lot, lone, cost, count, shed, total: this.#cost, clients });
  }

  /** Returns the authentic request with this digest, or undefined if this replica does not have it. */
  authentic(digest: Digest): PendingRequest | undefined {
    return this.#byDigest.get(digest);
  }

  find(key: string): PendingRequest | undefined {
    return this.#byKey.get(key);
  }

  /**
   * Adds a request. Returns false if the queue already has a request with the same client, session and sequence, or if such a request is
   * decided. A signed copy replaces a barred request.
   */
  add(
    request: Request,
    envelope: Uint8Array,
    replier: number,
    arrivedUs: number,
    source: Source = sourceOf(request.kind),
  ): boolean {
    const known = this.#byKey.get(request.key);
    if (known && !this.#yields(known, request, envelope)) return false;
    if (known) this.#drop(known);
    if (this.#decidedUnseen.has(request.key)) return false;
    let queue = this.#clients.get(request.client);
    if (!queue) {
      queue = new ClientQueue(this.#debts.paidUs(request.client));
      this.#clients.set(request.client, queue);
    }
    const cost = costOf(request);
    const entry: PendingRequest = {
      request,
      envelope,
      replier,
      source,
      cost,
      arrivedUs,
      dueUs: this.lateness.dueOnArrival(arrivedUs, this.#seen),
      fairTime: this.lateness.fairTimeOf(queue, cost),
      state: "waiting",
      forwardedUs: Number.NEGATIVE_INFINITY,
      announcedUs: null,
      relayedUs: null,
      witnessedUs: null,
      asked: false,
      holders: NOBODY,
      had: NOBODY,
    };
    this.#byKey.set(request.key, entry);
    this.#byDigest.set(request.digest, entry);
    queue.push(entry);
    this.#arrivals.add(entry);
    this.#waiting++;
    this.#tally(entry, 1);
    this.#hide(entry);
    return true;
  }

  /**
   * Adds a request to the counters that decide whether the queue accepts new requests (`sign` is 1), or subtracts it from them (`sign` is
   * -1).
   */
  #tally(entry: PendingRequest, sign: 1 | -1): void {
    const { cost, request } = entry;
    this.#limits.count(entry, sign);
    this.#seen += sign;
    this.#cost += sign * cost;
    const queue = this.#clients.get(request.client);
    if (!queue) return;
    queue.seen += sign;
    if (queue.seen === (sign === 1 ? 1 : 0)) this.#clientsSeen += sign;
  }

  /** True if this replica has refused requests of clients recently. */
  get crowded(): boolean {
    return this.#overdue.crowded;
  }

  /** True if batches take only requests that other members have, too. */
  get cautious(): boolean {
    return this.#unseen.needed > 1;
  }

  /** After this call, batches take a request only if at least this many members have it, this replica included. */
  demandMembers(members: number): void {
    if (members === this.#unseen.needed) return;
    this.#unseen.needed = members;
    for (const entry of [...this.#arrivals]) {
      this.#show(entry);
      this.#hide(entry);
    }
  }

  #hide(entry: PendingRequest): void {
    if (entry.state !== "waiting" || !this.#unseen.covers(entry)) return;
    entry.state = "unseen";
    this.#waiting--;
    this.#tally(entry, -1);
    this.#unseen.add(entry);
    for (let oldest = this.#unseen.surplus; oldest; oldest = this.#unseen.surplus) this.#drop(oldest);
  }

  #show(entry: PendingRequest): void {
    if (entry.state !== "unseen" || this.#unseen.covers(entry)) return;
    this.#reveal(entry);
  }

  #reveal(entry: PendingRequest): void {
    entry.state = "waiting";
    this.#waiting++;
    this.#unseen.delete(entry);
    this.#tally(entry, 1);
  }

  /** Notes that the client sent this request again. Returns false if the request is neither pending nor about to be executed. */
  askedAgain(key: string): boolean {
    const entry = this.#byKey.get(key) ?? this.#decidedUnseen.get(key);
    if (entry) entry.asked = true;
    return entry !== undefined;
  }

  /**
   * Returns true if the client has sent this request to this replica, and not only to the leader. Once the request is executed, this
   * replica has forgotten that, and the result is false.
   */
  askedHere(key: string): boolean {
    const entry = this.#byKey.get(key);
    return entry ? entry.asked || entry.replier !== COLLECTOR : this.#decidedUnseen.get(key)?.asked === true;
  }

  /**
   * Returns true if the new request is the signed copy of a barred one, and so replaces it. The signed copy counts as a new request. So
   * nobody blames a leader for the time that the barred one has waited.
   */
  #yields(known: PendingRequest, request: Request, envelope: Uint8Array): boolean {
    return known.state === "barred" && known.request.digest === request.digest && isSigned(envelope);
  }

  /** After this call, batches take requests of this client only if they are signed. Returns false if that was already so. */
  mustSign(client: Digest): boolean {
    if (this.#mustSign.has(client)) return false;
    this.#mustSign.add(client);
    if (this.#mustSign.size > MUST_SIGN_MAX) this.#mustSign.delete(this.#mustSign.values().next().value as Digest);
    for (const entry of this.#clients.get(client)?.entries ?? []) if (entry) this.#bar(entry);
    return true;
  }

  #bar(entry: PendingRequest): void {
    if (isSigned(entry.envelope)) return;
    if (entry.state === "unseen") this.#reveal(entry);
    if (entry.state !== "waiting") return;
    entry.state = "barred";
    this.#waiting--;
  }

  /** Call this when another regency is installed. Requests that were proposed but not decided wait again. */
  proposalsDropped(): void {
    for (const entry of [...this.#arrivals]) {
      if (entry.state !== "proposed") continue;
      entry.state = "waiting";
      this.#waiting++;
      if (this.#mustSign.has(entry.request.client)) this.#bar(entry);
      this.#hide(entry);
    }
  }

  /**
   * Takes the requests for a batch. In each round, the batch takes requests of the same total cost from each client. The batch holds at
   * most `requestsMax` requests and `bytesMax` bytes, or one request that is larger than that. Envelopes and `overheadBytes` count as well,
   * so that the PROPOSE with the batch fits into a frame. The batch takes no requests of clients that must wait because of large results
   * (debts.ts).
   */
  take(limits: BatchLimits): PendingRequest[] {
    const taken = this.#take(limits);
    const [first] = taken;
    const { nowUs, timestampMs: nowMs } = limits;
    if (!first || !this.overdueUpgrades.has(first.request, { nowUs, nowMs })) return taken;
    this.#drop(first);
    return this.take(limits);
  }

  #take(limits: BatchLimits): PendingRequest[] {
    const alone = this.#alone;
    this.#alone = null;
    const taken =
      alone?.state === "waiting"
        ? [alone]
        : this.#fill(limits, this.#shares.costMaxEach(this.#clients, this.#admission));
    // A request that costs more than its client's part of this batch waits for the next batch. But if the batch would be empty, this
    // function takes one request immediately. It takes only one, because requests of other clients will soon arrive and should not wait for
    // a long batch.
    if (taken.length === 0 && this.#waiting > 0) taken.push(...this.#fill({ ...limits, requestsMax: 1 }, null));
    for (const entry of taken) entry.state = "proposed";
    this.#waiting -= taken.length;
    return taken;
  }

  #fill(limits: BatchLimits, costMaxEach: number | null): PendingRequest[] {
    const lanes: ClientLane[] = [];
    // `costMaxEach` is the median of the costs that the clients want to put into a batch. Clients that must wait because of large results
    // have many pending requests, and want much. If most clients are like that, the median limits none of them. So clients that had to wait
    // recently have a lower limit.
    const costMaxOfDebtor = costMaxEach && Math.min(costMaxEach, this.#admission.extra(this.#clientsSeen));
    for (const queue of this.#clients.values()) {
      const ready = queue.seen > 0 && queue.paidUs <= limits.nowUs;
      if (ready) lanes.push(queue.lane(queue.debtor ? costMaxOfDebtor : costMaxEach));
    }
    const { taken, alone, served } = fillBatch(lanes, limits);
    if (alone) this.#alone = alone;
    for (const lane of served) this.#goesLast(lane.queue);
    return taken;
  }

  #goesLast(queue: ClientQueue): void {
    const client = queue.oldest?.request.client;
    if (client === undefined) return;
    this.#clients.delete(client);
    this.#clients.set(client, queue);
  }

  /** Call this when a batch is decided. Its requests are not pending any more, whichever copy of them this replica has. */
  decided(requests: readonly Request[], nowUs: number): void {
    const total = this.#cost;
    const clients = this.#clientsSeen;
    for (const queue of this.#clients.values())
      queue.shed = this.#admission.shedNext({ cost: queue.cost, shed: queue.shed, total, clients });
    let cost = 0;
    const costs = new Map<Digest, number>();
    for (const request of requests) {
      const each = costOf(request);
      cost += each;
      costs.set(request.client, (costs.get(request.client) ?? 0) + each);
      const entry = this.#byKey.get(request.key);
      const queue = this.#clients.get(request.client);
      // If the client's previous oldest request was dropped, the wait of its present oldest request is counted from this decision on.
      if (queue?.headUs === Number.POSITIVE_INFINITY) queue.headUs = nowUs;
      if (!entry) {
        this.#decidedUnseen.set(request.key, { asked: false });
        continue;
      }
      const oldest = queue?.oldest;
      if (queue) queue.servedUs = nowUs;
      if (entry.state !== "decided") this.#leave(entry);
      if (queue && queue.oldest !== oldest) queue.headUs = nowUs;
    }
    this.#shares.decided(costs);
    this.lateness.decided({ requests: requests.length, cost, clients }, nowUs);
    this.#admission.decided({ cost, requests: requests.length, backlog: this.readyUs(nowUs) === nowUs, nowUs });
  }

  /** Removes an entry from the pending requests and from its client's queue. */
  #leave(entry: PendingRequest): void {
    if (entry.state === "waiting") this.#waiting--;
    if (entry.state === "unseen") this.#unseen.delete(entry);
    else this.#tally(entry, -1);
    entry.state = "decided";
    this.#arrivals.delete(entry);
    const queue = this.#clients.get(entry.request.client);
    if (!queue) return;
    queue.leave(entry);
    if (queue.count === 0) this.#clients.delete(entry.request.client);
  }

  executed(batch: ExecutedBatch, nowUs: number): void {
    this.#debts.executed(batch, nowUs);
    for (const client of batch.costs.keys()) {
      const queue = this.#clients.get(client);
      if (queue) queue.paidUs = Math.max(queue.paidUs, this.#debts.paidUs(client));
    }
    for (const request of batch.requests) {
      const entry = this.#byKey.get(request.key);
      if (!entry) {
        this.#decidedUnseen.delete(request.key);
        continue;
      }
      // The same request may be in two decided batches. If a copy arrived between the executions of the two batches, it is pending again,
      // and stays in the queue until `dropSettled` removes it.
      if (entry.state !== "decided") continue;
      this.#byKey.delete(request.key);
      this.#byDigest.delete(entry.request.digest);
    }
  }

  /** Notes that another member has this request, too. */
  voice(digest: Digest, replica: ReplicaId, kind: VoiceKind = "forwarded"): void {
    const entry = this.#byDigest.get(digest);
    if (!entry) return;
    if (kind === "forwarded" && !entry.holders.has(replica)) entry.holders = new Set([...entry.holders, replica]);
    if (entry.had.has(replica)) return;
    entry.had = new Set([...entry.had, replica]);
    this.#show(entry);
  }

  /** Returns the requests that have been due for `timeoutUs` and must be forwarded. Forgets some other requests (overdue-requests.ts). */
  overdue(nowUs: number, timeoutUs: number, max: number): PendingRequest[] {
    return this.#overdue.take(nowUs, timeoutUs, max);
  }

  /** Returns the requests that must be forwarded because too few other members have them. */
  unseenToForward(nowUs: number, beforeUs: number): PendingRequest[] {
    return this.#unseen.toForward(nowUs, { beforeUs, crowded: this.#overdue.crowded });
  }

  /**
   * Returns true if other clients are refused because the queue is full of requests that no other member has. Then this replica should
   * become cautious.
   */
  keptOutByUnseen(nowUs: number): boolean {
    return !this.cautious && this.#overdue.mostlyUnseen(nowUs, this.pending);
  }

  /** Removes a request, because another request with the same sequence replaces it. */
  forget(key: string): void {
    const entry = this.#byKey.get(key);
    if (entry) this.#drop(entry);
  }

  /**
   * Forgets requests that were due before `beforeUs` and that no leader could order. Either too few other members have them, or their
   * client did not sign them. An honest client sends them again.
   */
  dropHopeless(beforeUs: number, witnesses: number): void {
    for (const entry of this.#arrivals) {
      if (entry.dueUs > beforeUs) break;
      const alone = isIdle(entry) && entry.had.size + 1 < witnesses;
      if (alone || entry.state === "barred") this.#drop(entry);
    }
  }

  /** Forgets requests that were due before `beforeUs` and that need no ordering any more, because they were executed or cancelled. */
  dropSettled(beforeUs: number, settled: (request: Request) => boolean, max: number): void {
    let left = max;
    for (const entry of this.#arrivals) {
      if (entry.state === "unseen") continue;
      if (left-- <= 0) break;
      if (entry.dueUs > beforeUs) break;
      if (isIdle(entry) && settled(entry.request)) this.#drop(entry);
    }
  }

  #drop(entry: PendingRequest): void {
    const queue = this.#clients.get(entry.request.client);
    if (queue?.oldest === entry) queue.headUs = Number.POSITIVE_INFINITY;
    this.#leave(entry);
    this.#byKey.delete(entry.request.key);
    this.#byDigest.delete(entry.request.digest);
  }

  /**
   * Returns since when requests of this batch have waited for the leader, or null if this replica has none of the requests. The time
   * in which the leader may have lacked a request (`blamedSinceUs`), or in which its client had debts, does not count.
   */
  waitingSinceUs(requests: readonly Request[], judging: Judging): number | null {
    let earliest: number | null = null;
    for (const { digest } of requests) {
      const entry = this.#byDigest.get(digest);
      if (!entry) continue;
      const sinceUs = Math.max(blamedSinceUs(entry, judging), this.#clients.get(entry.request.client)?.paidUs ?? 0);
      if (earliest === null || sinceUs < earliest) earliest = sinceUs;
    }
    return earliest;
  }
}

export function isSigned(bytes: Uint8Array): boolean {
  const envelope = decoded(() => decodeEnvelope(bytes));
  return !isRejection(envelope) && envelope.authenticator.type === "signature";
}
