/**
 * Detects a *closed loop*: a fixed number of callers, each sending its next command when it gets a reply (protocol
 * section 4, "Distance"). Split over two batches, each group waits for the other's instance, so the leader waits to put
 * all in one batch. With random arrivals, or more callers than a batch holds, waiting would only waste time. The
 * *population* is the number of commands that are ordered or pending at a decision. In a closed loop it repeatedly
 * reaches a maximum; with random arrivals it has none.
 * Invariant: whatever clients send, the wait ends one instance after the decision, or half an instance after the first
 * request.
 */
import type { Request } from "../../../protocol/ordering/request.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { ConsensusOptions } from "../state/contract.ts";

/** A closed loop is assumed once the population has reached the same maximum this many times. */
const REACHED_MIN = 5;
const REACHED_SUSPECTED = 3;
/**
 * After this many decisions in a row with fewer callers than the maximum, the missing callers are assumed to have left.
 */
const MISSED_MAX = 3;
/** The callers of a large batch are expected to send again within this fraction of an instance. */
const SPREAD_SHARE = 1 / 2;
/** This many instances after a decision, the leader counts as idle. */
const IDLE_INSTANCES = 2;
/**
 * The leader stops waiting for a while after this many consecutive waits in which at most half of the missing callers
 * returned.
 */
const IN_VAIN_MAX = 2;
const PAUSE_INSTANCES = 32;
/** Approximate per-request overhead in a PROPOSE. */
const ENVELOPE_BYTES = 256;

type Pending = Pick<RequestQueue, "pending" | "pendingBytes" | "pendingCommands">;
type Limits = Pick<ConsensusOptions, "batchRequestsMax" | "batchBytesMax">;

export class ClosedLoop {
  readonly #queue: Pending;
  readonly #limits: Limits;
  #population = 0;
  #fits = false;
  #reached = 0;
  #missed = 0;
  /** How long after the last decision the first request was ready. */
  #firstUs: number | null = null;
  /** The commands that were pending at the last decision. */
  #left = 0;
  #inVain = 0;
  #pausedFor = 0;

  constructor(queue: Pending, limits: Limits) {
    this.#queue = queue;
    this.#limits = limits;
  }

  /**
   * True if the callers may form a closed loop that fits into one batch. They can be counted only while proposals are
   * not pipelined.
   */
  get suspected(): boolean {
    return this.#population > 1 && this.#reached >= REACHED_SUSPECTED && this.#fits;
  }

  /** Call after `requests` have left the queue. */
  decided(requests: readonly Pick<Request, "commands" | "bytes">[]): void {
    this.#firstUs = null;
    this.#left = this.#queue.pendingCommands;
    if (this.#pausedFor > 0) this.#pausedFor--;
    let population = this.#left;
    const count = this.#queue.pending + requests.length;
    let size = this.#queue.pendingBytes + count * ENVELOPE_BYTES;
    for (const { commands, bytes } of requests) {
      population += commands.length;
      size += bytes.length;
    }
    if (population < this.#population && ++this.#missed < MISSED_MAX) return;
    this.#reached = population === this.#population ? this.#reached + 1 : 1;
    this.#population = population;
    this.#fits = count <= this.#limits.batchRequestsMax && size <= this.#limits.batchBytesMax;
    this.#missed = 0;
  }

  proposed(): void {
    if (this.#firstUs === null) return;
    const back = this.#queue.pendingCommands - this.#left;
    this.#inVain = 2 * back > this.#population - this.#left ? 0 : this.#inVain + 1;
    if (this.#inVain >= IN_VAIN_MAX) this.#pausedFor = PAUSE_INSTANCES;
  }

  /** Call while a request is ready. The result, like `waitedUs`, is measured from the last decision. */
  waitUs({ waitedUs, instanceUs }: { readonly waitedUs: number; readonly instanceUs: number }): number {
    if (this.#reached < REACHED_MIN || !this.#fits || this.#queue.pendingCommands >= this.#population) return 0;
    if (this.#pausedFor > 0) return 0;
    this.#firstUs ??= waitedUs;
    if (this.#firstUs > IDLE_INSTANCES * instanceUs) return 0;
    return Math.max(instanceUs, this.#firstUs + SPREAD_SHARE * instanceUs);
  }
}
