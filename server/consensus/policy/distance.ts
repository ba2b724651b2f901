/**
 * Measurements by which a leader chooses between saving CPU time and saving message delays (protocol section 4,
 * "Distance"; decision 093).
 *
 * Invariants
 * 1. Only the leader's own measurements count. No f members can make an instance or the median round trip slower than
 *    the correct ones make it.
 * 2. Faking a quick instance, a short round trip or a high load only selects the CPU-saving mode, which adds a bounded
 *    delay.
 */
import type { Request } from "../../../protocol/ordering/request.ts";

/** The minimum duration decays over about this many instances, in case the quorum loses its nearby members. */
const QUICKEST_KEPT = 256;
/** At this many requests per second, a follower that receives and answers each one uses about a tenth of a core. */
const BUSY_REQUESTS = 1_000;
/** This many bytes count as one more request. */
const REQUEST_BYTES = 16 * 1024;
const LOAD_KEPT_US = 1_000_000;
/**
 * Hysteresis: `far` and `busy` turn off below this fraction of their thresholds, because each change is sent to all
 * clients.
 */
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

  /** True if even the quickest recent instance was slow, so that message delays dominate. */
  get far(): boolean {
    return this.#far;
  }

  /**
   * True if replies should go directly to clients: collecting them costs a message delay, and CPU time is not scarce.
   * Slow instances alone do not show that: an overloaded machine has them too, and direct replies would double its
   * load.
   */
  wantsDirect(roundTripUs: () => number): boolean {
    return this.#far && !this.#busy && roundTripUs() >= this.#farUs / 2;
  }

  /** Records a decided batch that this replica proposed. */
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
