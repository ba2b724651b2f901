/**
 * The request queues of a cluster in virtual time, without consensus. Requests reach the replicas at slightly different
 * times. The leader takes batches, each of which needs a fixed time plus a time per unit of cost. Overdue requests are
 * forwarded. Used to test admission, latency and fairness under load.
 */

import type { Digest } from "../../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../../protocol/base/levels.ts";
import { RESULTS_PACE } from "../../../../protocol/base/limits.ts";
import { BANDWIDTH_MBIT_MIN } from "../../../../protocol/ordering/progress.ts";
import type { Request } from "../../../../protocol/ordering/request.ts";
import { hashName } from "../../../../protocol/ordering/request.ts";
import { Batching } from "../../../../server/consensus/policy/batching.ts";
import { lotOf } from "../../../../server/consensus/queue/admission.ts";
import { costOf, type PendingRequest } from "../../../../server/consensus/queue/client-queue.ts";
import { resultCosts } from "../../../../server/consensus/queue/debts.ts";
import { RequestQueue } from "../../../../server/consensus/queue/request-queue.ts";
import type { ConsensusOptions, ResultCosts } from "../../../../server/consensus/state/contract.ts";
import { Inclusion } from "../../../../server/consensus/suspicion/inclusion.ts";
import { seeded } from "../../../simulation/random.ts";
import { requestKey } from "../../../simulation/request-key.ts";

const REPLICAS = 4;
const WITNESSES = 3;
/** The latency of a HAVE. */
const MESSAGE_US = 1_000;
const SPREAD_US = 2_000;
const TIMERS_US = 50_000;
const OPTIONS: ConsensusOptions = {
  bandwidthMbitMin: BANDWIDTH_MBIT_MIN,
  batchRequestsMax: 4_000,
  batchBytesMax: 4 * 1024 * 1024 - 1_024,
  batchWaitUs: 20_000,
  farUs: 20_000,
  clockDriftMs: 5_000,
  requestTimeoutMs: 1_000,
  statusIntervalMs: 250,
  executionLagMax: 16,
  emptyLagMax: 64,
};
const ENVELOPE = new Uint8Array(100);

/** With the priority batch of four members at the default minimum bandwidth. */
function batchingContext(given: Partial<ConsensusOptions>, rotation = 0) {
  const options = { ...OPTIONS, ...given };
  const view = { rotation, faultModel: rotation > 0 ? "malicious" : "plain" } as const;
  return {
    options,
    view,
    requestTimeoutUs: options.requestTimeoutMs * 1_000,
    priorityBytesMax: options.requestTimeoutMs * 166,
    linkBytesPerSMin: 166_000,
    foundingUpgrade: () => null,
  };
}

export function batchingOf(queue: RequestQueue, given: Partial<ConsensusOptions>, rotation = 0): Batching {
  const unlimited = { windowBytes: () => Number.POSITIVE_INFINITY, congested: () => false, syncUs: () => 0 };
  return new Batching(batchingContext(given, rotation), queue, unlimited);
}

/** Marks and returns all due requests, with the times of the plain fault model and no budget. */
export function forwardOverdue(queue: RequestQueue, nowUs: number, timeoutUs = 1_000_000): PendingRequest[] {
  const times = { forwardAfterUs: timeoutUs, forwardAgainUs: 4 * timeoutUs, crowdedUs: 2 * timeoutUs };
  const due = queue.overdue(nowUs, { ...times, unseenAfterUs: timeoutUs / 8 });
  for (const entry of due) Object.assign(entry, { forwardedUs: nowUs, announcedUs: entry.announcedUs ?? nowUs });
  return due;
}

export const PRIORITY = { afterUs: 500_000, debtsWaivedUs: 10_000_000, bytesMax: 166_000, usPerByte: 6 };

/** Marks the pending requests with these keys as forwarded by all members. */
export function confirm(queue: RequestQueue, requests: readonly Request[], nowUs = 0): void {
  for (const { key } of requests) {
    const entry = queue.find(key) as PendingRequest;
    queue.record(entry, "announcedUs", nowUs);
    queue.record(entry, "witnessedUs", nowUs);
    queue.makeUrgent(entry, nowUs);
  }
}

/** One client's load: open loop at a fixed rate, or closed loop with a fixed number in flight. */
export type Load = { readonly bytes: number; readonly resultBytes?: number } & (
  | { readonly type: "open"; readonly perSecond: number }
  | { readonly type: "closed"; readonly underWay: number }
);

export interface ModelOptions {
  readonly clients: readonly Load[];
  readonly seconds: number;
  /** An instance takes `instanceUs`, plus `usPerCost` for each unit of cost. */
  readonly instanceUs: number;
  readonly usPerCost: number;
  readonly requestTimeoutMs?: number;
  /** Which replicas a client's request reaches; by default all. */
  readonly reaches?: (client: number, sequence: number) => readonly number[];
  /** Cautious mode: replicas exchange HAVEs, and only requests that 2f others have are proposed. */
  readonly cautious?: boolean;
  /** This replica neither receives nor sends. */
  readonly dead?: number;
  /** The clients after this one are its added clients. */
  readonly parent?: number;
}

export interface ModelResult {
  /** Served per client and second, in the second half. */
  readonly served: readonly number[];
  /** Microseconds from arrival to decision, sorted, of the second half. */
  readonly latenciesUs: readonly number[];
  readonly pendingMax: number;
  readonly forwarded: number;
  /** Whether a replica found that the leader missed the inclusion deadline. */
  readonly passedOver: boolean;
}

/** A queue that knows its last batch. */
class RecordingQueue extends RequestQueue {
  taken: readonly PendingRequest[] = [];

  override take(limits: Parameters<RequestQueue["take"]>[0]): PendingRequest[] {
    const taken = super.take(limits);
    this.taken = taken;
    return taken;
  }
}

interface Event {
  readonly atUs: number;
  readonly run: () => void;
}

export class QueueModel {
  readonly #options: ModelOptions;
  readonly #queues: RecordingQueue[];
  readonly #batching: Batching;
  readonly #inclusions: Inclusion[];
  #decidedUs = 0;
  readonly #random = seeded(7);
  readonly #arrivedUs = new Map<string, { readonly atUs: number; readonly client: number }>();
  readonly #latencies: number[] = [];
  readonly #served: number[];
  readonly #sequences: number[];
  /** A binary heap by time. */
  readonly #events: Event[] = [];
  #nowUs = 0;
  #running = false;
  #pendingMax = 0;
  #forwarded = 0;
  #passedOver = false;
  /** By replica and request: the senders of HAVEs that arrived before the request. */
  readonly #heard = Array.from({ length: REPLICAS }, () => new Map<string, number[]>());

  constructor(options: ModelOptions) {
    const { clients, parent = clients.length } = options;
    const added = new Set(clients.map((_, client) => clientOf(client)).slice(parent));
    const accounts = { of: (client: Digest) => (added.has(client) ? clientOf(parent) : client), version: () => 0 };
    this.#queues = Array.from({ length: REPLICAS }, () => new RecordingQueue(accounts));
    if (options.cautious) for (const queue of this.#queues) queue.demandMembers(WITNESSES);
    this.#options = options;
    this.#batching = batchingOf(this.#leader, { requestTimeoutMs: this.#timeoutMs });
    const { requestTimeoutUs: graceUs, priorityBytesMax: bytesMax } = batchingContext({
      requestTimeoutMs: this.#timeoutMs,
    });
    const priorityBatch = { requestsMax: OPTIONS.batchRequestsMax, bytesMax };
    this.#inclusions = this.#queues.map(() => new Inclusion({ graceUs, priorityBatch, executionLagMax: 0 }));
    this.#served = options.clients.map(() => 0);
    this.#sequences = options.clients.map(() => 0);
  }

  run(): ModelResult {
    const { clients, seconds } = this.#options;
    clients.forEach((load, client) => {
      const starts = load.type === "open" ? 1 : load.underWay;
      for (let index = 0; index < starts; index++) this.#at(this.#random.next() * 1_000, () => this.#arrive(client));
    });
    this.#at(TIMERS_US, () => this.#timers());
    for (let next = this.#next(); next && next.atUs < seconds * 1_000_000; next = this.#next()) {
      this.#nowUs = next.atUs;
      next.run();
    }
    return {
      served: this.#served.map((count) => (2 * count) / seconds),
      latenciesUs: this.#latencies.sort((a, b) => a - b),
      pendingMax: this.#pendingMax,
      forwarded: this.#forwarded,
      passedOver: this.#passedOver,
    };
  }

  #arrive(client: number): void {
    const load = this.#options.clients[client] as Load;
    if (load.type === "open") this.#at(this.#nowUs + 1_000_000 / load.perSecond, () => this.#arrive(client));
    const sequence = ++(this.#sequences[client] as number);
    const request = requestOf(client, sequence, load.bytes);
    this.#arrivedUs.set(request.key, { atUs: this.#nowUs, client });
    this.#offer(client, request, load.type === "closed" ? 1 : 0);
  }

  /** Sends the request to the replicas. A closed-loop client retries with backoff until it is decided. */
  #offer(client: number, request: Request, attempt: number): void {
    const reached = this.#options.reaches?.(client, request.sequence) ?? this.#queues.keys();
    for (const replica of reached) {
      if (replica === this.#options.dead) continue;
      this.#at(this.#nowUs + this.#random.next() * SPREAD_US, () => {
        const queue = this.#queues[replica] as RequestQueue;
        if (!this.#arrivedUs.has(request.key) || queue.askedAgain(request)) return;
        const name = new TextEncoder().encode(request.key);
        const lot = lotOf(hashName(name, 0, name.length), Math.floor(this.#nowUs / 1_000_000));
        const wanted = { client: request.client, bytes: request.bytes.length, cost: costOf(request), lot };
        if (queue.room(wanted, "client") && queue.add(request, ENVELOPE, 0, this.#nowUs)) this.#have(replica, request);
        this.#pendingMax = Math.max(this.#pendingMax, queue.pending);
        if (replica === 0) this.#propose();
      });
    }
    if (attempt === 0) return;
    const pauseUs = this.#random.next() * 50_000 * 2 ** Math.min(attempt, 6) + 50_000;
    this.#at(this.#nowUs + pauseUs, () => {
      if (this.#arrivedUs.has(request.key)) this.#offer(client, request, attempt + 1);
    });
  }

  /** In cautious mode: broadcasts a HAVE for the request, and counts the HAVEs that arrived before it. */
  #have(replica: number, request: Request): void {
    if (!this.#options.cautious) return;
    for (const from of this.#heard[replica]?.get(request.key) ?? []) {
      this.#queues[replica]?.addHolder(request.digest, from, "named", 0);
    }
    this.#heard[replica]?.delete(request.key);
    for (const [other, queue] of this.#queues.entries()) {
      if (other === replica) continue;
      this.#at(this.#nowUs + MESSAGE_US, () => {
        if (queue.authentic(request.digest)) queue.addHolder(request.digest, replica, "named", 0);
        else this.#heard[other]?.set(request.key, [...(this.#heard[other]?.get(request.key) ?? []), replica]);
        if (other === 0) this.#propose();
      });
    }
  }

  get #leader(): RecordingQueue {
    return this.#queues[0] as RecordingQueue;
  }

  get #timeoutMs(): number {
    return this.#options.requestTimeoutMs ?? 1_000;
  }

  #propose(): void {
    if (this.#running) return;
    const dueUs = this.#batching.due(this.#nowUs, this.#decidedUs, LEVEL_NEWEST);
    if (dueUs === null) return;
    if (dueUs > this.#nowUs) {
      this.#at(dueUs, () => this.#propose());
      return;
    }
    this.#running = true;
    this.#batching.take(0, this.#nowUs);
    const requests = this.#leader.taken.map((entry) => entry.request);
    const cost = requests.reduce((sum, request) => sum + costOf(request), 0);
    const { instanceUs, usPerCost } = this.#options;
    this.#at(this.#nowUs + instanceUs + cost * usPerCost, () => this.#decide(requests));
  }

  #decide(requests: readonly Request[]): void {
    const halfUs = this.#options.seconds * 500_000;
    const costs = this.#resultCosts(requests);
    let resultsUs = 0;
    for (const cost of costs.values()) resultsUs += (1_000 * cost) / RESULTS_PACE;
    this.#decidedUs = this.#nowUs;
    const leave = (queue: RequestQueue): void => {
      queue.decided(requests, this.#nowUs);
      this.#inclusions[this.#queues.indexOf(queue as RecordingQueue)]?.decided(this.#nowUs);
      queue.executed({ requests, costs, timestampMs: this.#decidedUs / 1_000 }, this.#nowUs);
    };
    // As in the core, the requests have left the leader's queue when its batching hears of them.
    leave(this.#leader);
    this.#batching.decided(requests, this.#nowUs);
    for (const queue of this.#queues.slice(1))
      this.#at(this.#nowUs + this.#random.next() * SPREAD_US, () => leave(queue));
    for (const { key } of requests) {
      const arrived = this.#arrivedUs.get(key);
      if (!arrived) continue;
      this.#arrivedUs.delete(key);
      if (this.#nowUs >= halfUs) {
        this.#latencies.push(this.#nowUs - arrived.atUs);
        this.#served[arrived.client] = (this.#served[arrived.client] ?? 0) + 1;
      }
      const { client } = arrived;
      if (this.#options.clients[client]?.type === "closed") this.#at(this.#nowUs, () => this.#arrive(client));
    }
    this.#at(this.#nowUs + resultsUs, () => {
      this.#running = false;
      this.#propose();
    });
  }

  #resultCosts(requests: readonly Request[]): ResultCosts {
    return resultCosts(
      requests.map((request) => {
        const client = this.#arrivedUs.get(request.key)?.client ?? 0;
        return { request, instance: 1, result: bodyOf(this.#options.clients[client]?.resultBytes ?? 0) };
      }),
      1,
    );
  }

  /** Forwards overdue requests to all replicas, and checks the inclusion deadline. */
  #timers(): void {
    this.#at(this.#nowUs + TIMERS_US, () => this.#timers());
    const timeoutUs = this.#timeoutMs * 1_000;
    for (const [replica, queue] of this.#queues.entries()) {
      for (const { request } of forwardOverdue(queue, this.#nowUs, timeoutUs)) {
        this.#forwarded++;
        this.#countForwards(queue, request);
        for (const other of this.#queues) if (other !== queue) this.#forward(other, request, replica);
      }
      if (this.#inclusions[replica]?.isMissed(queue.confirmed(), { accounts: queue.urgentAccounts, fetchUs: 0 }))
        this.#passedOver = true;
    }
    this.#propose();
  }

  #forward(queue: RequestQueue, request: Request, from: number): void {
    if (queue === this.#queues[this.#options.dead ?? -1]) return;
    if (!this.#arrivedUs.has(request.key)) return;
    if (!queue.find(request.key) && queue.roomForForwarded(request, { id: from, peers: REPLICAS - 1 }, false)) {
      const added = queue.add(request, ENVELOPE, 0, this.#nowUs, "replica", from);
      if (added) this.#have(this.#queues.indexOf(queue as RecordingQueue), request);
    }
    queue.addHolder(request.digest, from, "forwarded", 0);
    this.#countForwards(queue, request);
  }

  #countForwards(queue: RequestQueue, { key }: Request): void {
    const entry = queue.find(key);
    if (!entry) return;
    if (entry.holders.size + 1 >= WITNESSES) queue.record(entry, "witnessedUs", this.#nowUs);
    if (entry.holders.size + (entry.announcedUs === null ? 0 : 1) >= 2) queue.makeUrgent(entry, this.#nowUs);
  }

  #at(atUs: number, run: () => void): void {
    const events = this.#events;
    let at = events.push({ atUs, run }) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if ((events[parent] as Event).atUs <= atUs) break;
      [events[at], events[parent]] = [events[parent] as Event, events[at] as Event];
      at = parent;
    }
  }

  #next(): Event | undefined {
    const events = this.#events;
    const first = events[0];
    const last = events.pop();
    if (!first || !last || events.length === 0) return first;
    events[0] = last;
    for (let at = 0; ;) {
      let least = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < events.length && (events[child] as Event).atUs < (events[least] as Event).atUs) least = child;
      }
      if (least === at) return first;
      [events[at], events[least]] = [events[least] as Event, events[at] as Event];
      at = least;
    }
  }
}

export function clientOf(client: number): Digest {
  return `client ${client}`.padEnd(32) as Digest;
}

/** A request as a queue sees it. */
export function requestOf(client: number, sequence: number, bytes: number): Request {
  const id = clientOf(client);
  const key = requestKey(id, 1, sequence);
  return {
    cluster: "" as Digest,
    client: id,
    session: 1,
    sequence,
    ackedBelow: 1,
    kind: "ordered",
    deadlineMs: 0,
    commands: [new Uint8Array(0)],
    bytes: bodyOf(bytes),
    digest: key as Digest,
    key,
  };
}

const bodies = new Map<number, Uint8Array>();

function bodyOf(bytes: number): Uint8Array {
  let body = bodies.get(bytes);
  if (!body) {
    body = new Uint8Array(bytes);
    bodies.set(bytes, body);
  }
  return body;
}
