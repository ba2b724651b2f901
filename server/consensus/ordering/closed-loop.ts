/**
 * Notices a *closed loop*: a fixed number of callers, each of which sends its next command when it has the answer (protocol section 4,
 * "Distance"). In two batches each group waits for the other's instance, and in one batch nobody waits. So the leader waits for all of them.
 * With random arrivals, or with more callers than a batch holds, a wait would only lose time.
 *
 * The *population* is the number of commands that are ordered or pending at a decision. That of a closed loop has a maximum which it
 * reaches again and again. That of random arrivals has none.
 *
 * Invariant: whatever clients send, the wait ends one instance after the decision, or half an instance after the first request.
 */
import type { Request } from "../../../protocol/ordering/request.ts";
import type { RequestQueue } from "../queue/request-queue.ts";
import type { ConsensusOptions } from "../state/contract.ts";

/** A closed loop has reached its population so often, and never exceeded it. */
const REACHED_MIN = 5;
const REACHED_SUSPECTED = 3;
/** After so many smaller populations in a row, callers have left. Before that, they may be on their way. */
const MISSED_MAX = 3;
/** The answers to a large batch take a while, so its callers come back over this part of an instance. */
const SPREAD_SHARE = 1 / 2;
/** So many instances after a decision, the leader counts as idle. */
const IDLE_INSTANCES = 2;
/** After so many waits in a row for which at most half of the missing callers came back, the leader does not wait for some instances. */
const IN_VAIN_MAX = 2;
const PAUSE_INSTANCES = 32;
/** About what a request needs in a PROPOSE besides its own bytes. */
const ENVELOPE_BYTES = 256;

type Pending = Pick<RequestQueue, "pending" | "pendingBytes" | "pendingCommands">;
type Limits = Pick<ConsensusOptions, "batchRequestsMax" | "batchBytesMax">;

export class ClosedLoop {
  readonly #queue: Pending;
  readonly #limits: Limits;
  #population = 0;
  /** One batch can hold the population. */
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

  /** Several callers may be a closed loop. Their population shows in full only while one instance runs at a time. */
  get suspected(): boolean {
    return this.#population > 1 && this.#reached >= REACHED_SUSPECTED;
  }

  /** `requests` have left the queue. */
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

  /** The wait, if there was one, is over. */
  proposed(): void {
    if (this.#firstUs === null) return;
    const back = this.#queue.pendingCommands - this.#left;
    this.#inVain = 2 * back > this.#population - this.#left ? 0 : this.#inVain + 1;
    if (this.#inVain >= IN_VAIN_MAX) this.#pausedFor = PAUSE_INSTANCES;
  }

  /** Asked while a request is ready. The wait, like `waitedUs`, counts from the last decision. */
  waitUs({ waitedUs, instanceUs }: { readonly waitedUs: number; readonly instanceUs: number }): number {
    if (this.#reached < REACHED_MIN || !this.#fits || this.#queue.pendingCommands >= this.#population) return 0;
    if (this.#pausedFor > 0) return 0;
    this.#firstUs ??= waitedUs;
    if (this.#firstUs > IDLE_INSTANCES * instanceUs) return 0;
    return Math.max(instanceUs, this.#firstUs + SPREAD_SHARE * instanceUs);
  }
}
