/**
 * What a leader measures to choose between saving CPU time and saving message delays (protocol section 4, "Distance"; decision 093).
 *
 * Invariants
 * 1. Only the leader's own clock and its decided batches count. No f members can make an instance slower than the correct ones make it.
 * 2. Whoever forges a quick instance or a high load gets the ways that save CPU time, which cost others a bounded delay.
 */
import type { Request } from "../../../protocol/ordering/request.ts";

/** The quickest instance fades over about this many, because the quorum may have lost its near members. */
const QUICKEST_KEPT = 256;
/** At so many requests a second, a follower that receives and answers each of them needs about a tenth of a core for it. */
const BUSY_REQUESTS = 1_000;
/** So many bytes count as one more request. */
const REQUEST_BYTES = 16 * 1024;
const LOAD_KEPT_US = 1_000_000;
/** Hysteresis: a state ends below this part of its threshold. Each change is sent to all clients. */
const ENDS_BELOW = 3 / 4;

export class Distance {
  readonly #farUs: number;
  #quickestUs = Number.POSITIVE_INFINITY;
  /** An exponentially decaying count of requests. */
  #load = 0;
  #decidedUs = 0;
  #far = false;
  #busy = false;

  constructor(farUs: number) {
    this.#farUs = farUs;
  }

  /** Even the quickest recent instance took long, so instances mostly wait for messages. */
  get far(): boolean {
    return this.#far;
  }

  /** Collecting replies costs a message delay, and saves CPU time that nobody lacks. */
  get wantsDirect(): boolean {
    return this.#far && !this.#busy;
  }

  /** Of a batch that this replica has proposed. */
  decided(requests: readonly Pick<Request, "bytes">[], { tookUs, nowUs }: { tookUs: number; nowUs: number }): void {
    const quickestUs = Math.min(this.#quickestUs, tookUs);
    this.#quickestUs = quickestUs + (tookUs - quickestUs) / QUICKEST_KEPT;
    this.#far = this.#quickestUs >= this.#farUs * (this.#far ? ENDS_BELOW : 1);
    this.#load *= Math.exp((this.#decidedUs - nowUs) / LOAD_KEPT_US);
    for (const { bytes } of requests) this.#load += 1 + bytes.length / REQUEST_BYTES;
    this.#decidedUs = nowUs;
    this.#busy = this.#load >= BUSY_REQUESTS * (this.#busy ? ENDS_BELOW : 1);
  }
}
