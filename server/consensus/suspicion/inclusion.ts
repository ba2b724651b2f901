/**
 * The early reason against censorship (protocol section 5, "Inclusion"): only a bounded number of batches may pass a
 * confirmed request. It counts batches, not seconds, so a correct leader meets it under any load
 * (queue/batch-choice.ts).
 *
 * Invariants
 * 1. The bound follows from this replica's own queue. A batch that reaches a bound on work raises it, but only one
 *    for each request that may be ahead.
 * 2. Only the present leader's batches count.
 */
import { PASSING_BATCHES, SMALL_ENTRY_BYTES } from "../deadlines/timing.ts";
import type { Confirmed } from "../queue/confirmation.ts";

export interface InclusionOptions {
  readonly graceUs: number;
  /** The limits of a priority batch of small requests. */
  readonly priorityBatch: { readonly requestsMax: number; readonly bytesMax: number };
  /** The batches that may be decided while an earlier one awaits execution. */
  readonly executionLagMax: number;
}

export interface Competition {
  /** The accounts that have an urgent request. */
  readonly accounts: number;
  /** The leader's time for fetching the largest of the requests. */
  readonly fetchUs: number;
}

type Waiting = Pick<Confirmed, "arrivedUs" | "sinceUs" | "place" | "fullBatches"> &
  Partial<Pick<Confirmed, "proposableUs">>;

export class Inclusion {
  readonly #graceUs: number;
  readonly #smallPerBatch: number;
  readonly #executionLagMax: number;
  /** When each batch was decided since the oldest confirmed request began to wait. */
  readonly #passedUs: number[] = [];
  /** The most accounts that had an urgent request while confirmed ones waited; 0 if none waits. */
  #accounts = 0;
  #leaderSinceUs = 0;

  constructor({ graceUs, priorityBatch: { requestsMax, bytesMax }, executionLagMax }: InclusionOptions) {
    this.#executionLagMax = executionLagMax;
    this.#graceUs = graceUs;
    this.#smallPerBatch = Math.max(1, Math.min(requestsMax, Math.floor(bytesMax / SMALL_ENTRY_BYTES)));
  }

  leaderChanged(nowUs: number): void {
    this.#leaderSinceUs = nowUs;
  }

  decided(nowUs: number): void {
    // A batch can pass only a confirmed request that is waiting.
    if (this.#accounts > 0) this.#passedUs.push(nowUs);
  }

  isMissed(waiting: readonly Waiting[], { accounts, fetchUs }: Competition): boolean {
    const oldestUs = waiting.reduce((us, each) => Math.min(us, this.#sinceUs(each)), Number.POSITIVE_INFINITY);
    this.#passedUs.splice(0, this.#passedUs.findLastIndex((us) => us <= oldestUs) + 1);
    // The bound must not shrink as other accounts are served: their batches have rightly passed those that still wait.
    this.#accounts = waiting.length > 0 ? Math.max(this.#accounts, accounts) : 0;
    return waiting.some((each) => {
      const { small, backlog } = each.place;
      // Each account may be ahead with as many requests as this request's own account.
      const ahead = this.#accounts * backlog;
      // A full batch may have executed only one of them.
      const fullBatches = Math.min(ahead, each.fullBatches ?? 0);
      const slots = 1 + Math.floor(ahead / (small ? this.#smallPerBatch : 1)) + fullBatches;
      // Batches also pass a deferred request whenever it awaits execution: before each deferral, and after the last.
      const lagging = each.proposableUs ? (1 + fullBatches) * this.#executionLagMax : 0;
      // The FORWARDs must reach the leader before it can give the request priority, so earlier batches do not count.
      const graceEndUs = Math.max(this.#sinceUs(each), each.arrivedUs + this.#graceUs) + this.#graceUs;
      // If this batch came after the grace period, one more than allowed has passed the request. Large requests get
      // more time, because they are forwarded by digest and the leader may have to fetch each.
      const excessUs = this.#passedUs.at(-1 - lagging - slots * PASSING_BATCHES[small ? "small" : "large"]);
      return excessUs !== undefined && excessUs > graceEndUs + (small ? 0 : slots * fetchUs);
    });
  }

  #sinceUs({ sinceUs }: Waiting): number {
    return Math.max(sinceUs, this.#leaderSinceUs);
  }
}
