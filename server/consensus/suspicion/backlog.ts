/**
 * Pauses the request timer while the leader works through a backlog as fast as links and disks allow (protocol section 5,
 * "Slow links and disks"). A correct leader fills at least every second batch with the requests that became urgent first
 * (queue/batch-choice.ts).
 *
 * Invariant: a request's timer is paused only for three instances, and for *senior* requests: those that were urgent by the
 * time it was overdue. So new requests cannot postpone it, and old ones only in proportion to their size.
 */

/** A correct leader prioritizes a request at most this many request timeouts after it is due. */
const PRIORITY_SHARE = 1.5;
/** Instances for which a request's timer may always be paused: the running one, a pipelined one, and one round-robin batch. */
const FREE_INSTANCES = 3;
/** Time spent on older urgent requests pauses the timer this many times as long, to cover the round-robin batches in between. */
const SENIOR_CREDIT = 3;

export class Backlog {
  readonly #timeoutUs: number;
  #oldestDueUs: number | null = null;
  #heldUntilUs = 0;
  #leaderSinceUs = 0;
  /** The last `FREE_INSTANCES` decisions, oldest first. */
  readonly #decidedUs: number[] = Array.from({ length: FREE_INSTANCES }, () => 0);

  constructor(requestTimeoutMs: number) {
    this.#timeoutUs = requestTimeoutMs * 1_000;
  }

  /** No request counts as due before this time. */
  get heldUntilUs(): number {
    return this.#heldUntilUs;
  }

  observe(oldestDueUs: number | null): void {
    this.#oldestDueUs = oldestDueUs;
  }

  leaderChanged(nowUs: number): void {
    this.#leaderSinceUs = nowUs;
  }

  /** `seniorShare` returns the fraction of the batch that was urgent by the given time. */
  decided(nowUs: number, excusedUs: number, seniorShare: (urgentUs: number) => number): void {
    const earliestUs = this.#decidedUs.shift() ?? 0;
    this.#decidedUs.push(nowUs);
    if (this.#oldestDueUs === null) return;
    const dueUs = Math.max(this.#oldestDueUs, this.#leaderSinceUs);
    const priorityUs = dueUs + PRIORITY_SHARE * this.#timeoutUs;
    const isFree = earliestUs < priorityUs && priorityUs <= nowUs;
    const seniorUs = excusedUs * seniorShare(dueUs + 2 * this.#timeoutUs);
    const creditUs = Math.max(isFree ? excusedUs : 0, SENIOR_CREDIT * seniorUs);
    const earnedUs = Math.max(this.#heldUntilUs, dueUs) + creditUs;
    this.#heldUntilUs = Math.max(this.#heldUntilUs, Math.min(earnedUs, nowUs + (SENIOR_CREDIT - 1) * seniorUs));
  }
}
