/**
 * A replica is cautious for a while after clients deceived a leader (protocol section 4, "Cautious leaders"). Clients deceive a
 * leader if they prove the origin of their requests to only some replicas. While a replica is cautious and leads, it proposes only requests
 * that 2f other members have. These members say so with the messages HAVE (vouching.ts) or FORWARD. It would not help to refuse the
 * requests of single clients, because anybody can create new client identities.
 *
 * Invariants
 *  1. Each request that a correct cautious leader proposes is proven to at least W correct replicas. The other replicas hold the proposal
 *     only until these W replicas vouch for the request. That takes only one ASK and the answers to it (vouching.ts).
 *  2. A replica is cautious only while 2f other members answer its ASKs. Members that run the first release do not answer, and a leader must
 *     not wait for them.
 *  3. Each replica decides alone whether it is cautious. Agreement does not depend on that.
 */

import type { RequestQueue } from "../queue/request-queue.ts";
import type { CoreContext } from "../state/context.ts";
import type { Vouching } from "./vouching.ts";

/** A replica stays cautious for this long after clients last deceived a leader. */
const CAUTION_US = 600_000_000;
/** Members have this long to answer the first ASK. After that, this replica is cautious only while enough members answer. */
const FIRST_ANSWERS_US = 1_000_000;

export class Caution {
  readonly #context: CoreContext;
  readonly #queue: RequestQueue;
  readonly #vouching: Vouching;
  #untilUs: number;
  #sinceUs = Number.NEGATIVE_INFINITY;

  constructor(context: CoreContext, queue: RequestQueue, vouching: Vouching, untilUs: number) {
    this.#context = context;
    this.#queue = queue;
    this.#vouching = vouching;
    this.#untilUs = untilUs;
  }

  /** This replica is cautious until this time. The time stays the same when the next view begins. */
  get untilUs(): number {
    return this.#untilUs;
  }

  /** True if this replica is cautious: it proposes only requests that enough other members have. */
  get active(): boolean {
    return this.#queue.cautious;
  }

  /**
   * True if this replica became cautious in the present step of the core. Then the leader that clients deceived is not blamed, because that
   * leader could not know of the deception.
   */
  get begins(): boolean {
    return this.#sinceUs === this.#context.nowUs;
  }

  /**
   * Call this when clients proved the origin of their requests to only some replicas, and this did harm: a leader was replaced, or honest
   * clients were refused.
   */
  begin(): void {
    const { nowUs, view } = this.#context;
    if (view.mode === "cft") return;
    const began = nowUs >= this.#untilUs;
    this.#untilUs = nowUs + CAUTION_US;
    if (began) this.#begin();
  }

  #begin(): void {
    this.#sinceUs = this.#context.nowUs;
    this.#vouching.ask();
    this.#queue.demandMembers(this.#context.view.witnesses);
  }

  /**
   * Asks the other members again which requests they have, and checks whether enough members answer. It is called whenever this replica
   * sends its regular STATUS.
   */
  heartbeat(): void {
    const { nowUs, view } = this.#context;
    if (nowUs >= this.#untilUs) {
      if (this.active) this.#queue.demandMembers(1);
      return;
    }
    // This replica became cautious in the previous view. In this view, the time for the first answers starts now.
    if (this.#sinceUs === Number.NEGATIVE_INFINITY) this.#sinceUs = nowUs;
    const enough = nowUs - this.#sinceUs < FIRST_ANSWERS_US || this.#vouching.enoughAnswer;
    this.#queue.demandMembers(enough ? view.witnesses : 1);
    this.#vouching.ask();
  }
}
