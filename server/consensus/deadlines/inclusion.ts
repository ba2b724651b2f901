/**
 * The inclusion deadline (protocol section 5, "Deadlines"): only a bounded number of batches may pass a confirmed request. It
 * counts batches, not seconds, so it holds for a correct leader under any load (queue/batch-choice.ts).
 *
 * Invariants
 * 1. The bound depends on the number of accounts being served and on the request's own account, not on other accounts' queues.
 * 2. All batches that pass a small request in one turn share one M.
 * 3. Only the present leader's batches count.
 */
import type { Digest } from "../../../protocol/base/bytes.ts";
import type { Request } from "../../../protocol/ordering/request.ts";
import { overlapUs, type Period } from "./period.ts";
import { PASSING_BATCHES, SMALL_BYTES } from "./timing.ts";

/** A small request with its envelope and header. */
const SMALL_ENTRY_BYTES = 2_048;

/** A request that enough members have forwarded for any correct leader to order it. */
export interface Confirmed {
  readonly request: Pick<Request, "bytes" | "kind">;
  readonly arrivedUs: number;
  /** When it was confirmed, or when its account's debts end if that is later. */
  readonly sinceUs: number;
  /** The pending requests of its account when it was confirmed, itself included. */
  readonly rank: number;
}

export interface InclusionOptions {
  readonly graceUs: number;
  /** M. */
  readonly transferUsMax: number;
  /** The limits of a priority batch of small requests. */
  readonly priorityBatch: { readonly requestsMax: number; readonly bytesMax: number };
}

export interface InclusionVerdict {
  readonly missed: boolean;
  /** When the time for transferring the running batch ends at the latest. */
  readonly transferUntilUs: number;
}

interface Passed {
  readonly atUs: number;
  readonly transfer: Period | null;
  /** The transfer time of all earlier batches. */
  readonly earlierUs: number;
}

/** Statements are not small, because a batch holds only a few. */
export function isSmall({ bytes, kind }: Confirmed["request"]): boolean {
  return bytes.length < SMALL_BYTES && kind !== "administer";
}

export class Inclusion {
  readonly #options: InclusionOptions;
  readonly #smallPerBatch: number;
  /** The batches decided since the oldest confirmed request began to wait. */
  readonly #passed: Passed[] = [];
  /** When each account was last served in them, oldest first. */
  readonly #servedUs = new Map<Digest, number>();
  #transferUs = 0;
  #leaderSinceUs = 0;
  #waiting = false;

  constructor(options: InclusionOptions) {
    const { requestsMax, bytesMax } = options.priorityBatch;
    this.#options = options;
    this.#smallPerBatch = Math.max(1, Math.min(requestsMax, Math.floor(bytesMax / SMALL_ENTRY_BYTES)));
  }

  leaderChanged(nowUs: number): void {
    this.#leaderSinceUs = nowUs;
  }

  /** True if a confirmed request waited at the last `judge`. Only then must decided batches be reported. */
  get counts(): boolean {
    return this.#waiting;
  }

  /** Records a decided batch. `transfer` is the period that its size has justified. */
  passed(nowUs: number, transfer: Period | null, accounts: readonly Digest[]): void {
    this.#passed.push({ atUs: nowUs, transfer, earlierUs: this.#transferUs });
    this.#transferUs += overlapUs(transfer, 0, nowUs);
    for (const account of accounts) {
      this.#servedUs.delete(account);
      this.#servedUs.set(account, nowUs);
    }
  }

  /** `fetchUs` is the leader's time for fetching the largest of the requests. */
  judge(waiting: readonly Confirmed[], running: Period | null, fetchUs: number): InclusionVerdict {
    const { graceUs, transferUsMax } = this.#options;
    this.#forgetBefore(waiting.reduce((us, each) => Math.min(us, this.#sinceUs(each)), Number.POSITIVE_INFINITY));
    this.#waiting = waiting.length > 0;
    let missed = false;
    let transferUntilUs = Number.POSITIVE_INFINITY;
    for (const confirmed of waiting) {
      const small = isSmall(confirmed.request);
      const sinceUs = this.#sinceUs(confirmed);
      // Each account that is being served may be ahead with as many requests as this request's own account.
      const turns = 1 + Math.floor((this.#servedUs.size * confirmed.rank) / (small ? this.#smallPerBatch : 1));
      const countedUs = Math.max(sinceUs, confirmed.arrivedUs + graceUs) + graceUs + (small ? 0 : turns * fetchUs);
      const passing = this.#passed.length - this.#firstAfter(countedUs);
      missed ||= passing > turns * PASSING_BATCHES[small ? "small" : "large"];
      const usedUs = small ? this.#transferSinceUs(sinceUs) : 0;
      if (running === null || usedUs === 0) continue;
      transferUntilUs = Math.min(transferUntilUs, running.fromUs + Math.max(0, turns * transferUsMax - usedUs));
    }
    return { missed, transferUntilUs };
  }

  #sinceUs({ sinceUs }: Confirmed): number {
    return Math.max(sinceUs, this.#leaderSinceUs);
  }

  #transferSinceUs(sinceUs: number): number {
    const first = this.#passed[this.#firstAfter(sinceUs)];
    if (!first) return 0;
    return this.#transferUs - first.earlierUs - overlapUs(first.transfer, 0, sinceUs);
  }

  /** The index of the first batch that was decided after this time. */
  #firstAfter(us: number): number {
    let [low, high] = [0, this.#passed.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#passed[middle] as Passed).atUs > us) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  #forgetBefore(us: number): void {
    this.#passed.splice(0, this.#firstAfter(us));
    for (const [account, atUs] of this.#servedUs) {
      if (atUs > us) return;
      this.#servedUs.delete(account);
    }
  }
}
