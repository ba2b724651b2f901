/**
 * Tracks which member is asked for which part of the log, during catch-up (catch-up.ts) and in a transfer (log-fetch.ts).
 *
 * Invariants
 * 1. Each member has at most one open request.
 * 2. A member that does not deliver is not asked again for a while.
 * 3. A member that delivers far more slowly than another is asked only for what the other cannot send. So neither
 *    trickling nor reconnecting holds up the log.
 * 4. A range that is arriving is requested from a second member only while this replica's link is far from full.
 * 5. An answer is still used after its request was abandoned, and its sender is not asked again while it arrives.
 */

import { HISTORY_BYTES_MAX } from "../../protocol/base/limits.ts";
import type { Message, MessageOf } from "../../protocol/ordering/messages.ts";
import type { Progress } from "../../protocol/ordering/progress.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import { type AnswerClock, AnswerTimeout } from "./answer-timeout.ts";
import type { Range } from "./segments.ts";

/** Maximum instances per request. */
export const RANGE_INSTANCES = 256;
export const HISTORY_ANSWER = { type: "HISTORY", bytesMax: HISTORY_BYTES_MAX, silenceUs: 1_000_000 } as const;
const BACK_OFF_US = 3_000_000;
/** A member's *rate* is the throughput of its last answer. It is measured again after this long. */
const RATE_KEPT_US = 10_000_000;
/** Fixed overheads per batch and per answer, so that rates are meaningful for small batches and despite jitter. */
const BATCH_BYTES = 1_024;
const ANSWER_US = 10_000;
const OUTPACED_TIMES = 4;
/** Interval at which the total inflow from all members is compared with the link's capacity. */
const INFLOW_US = 2_000_000;
/** The clock's resolution, added so that rounding cannot make a link look fast. */
const TICK_US = 100_000;

export interface LogRequestsPort extends AnswerClock {
  send(to: ReplicaId, message: Message): void;
}

interface OpenRequest extends Range {
  readonly timeout: AnswerTimeout;
}

export class LogRequests {
  /** Unverified bytes received, including incomplete answers. */
  receivedBytes = 0;
  readonly #port: LogRequestsPort;
  readonly #open = new Map<ReplicaId, OpenRequest>();
  readonly #givenUp = new Map<ReplicaId, OpenRequest>();
  readonly #rates = new Map<ReplicaId, { readonly rate: number; readonly atUs: number }>();
  /** Derived from each member's last answer: a lower bound on its bandwidth, and how many batches fit in one answer. */
  readonly #bytesPerS = new Map<ReplicaId, number>();
  readonly #fitting = new Map<ReplicaId, number>();
  readonly #avoidUntilUs = new Map<ReplicaId, number>();
  #inflow = { sinceUs: 0, bytes: 0 };

  constructor(port: LogRequestsPort) {
    this.#port = port;
  }

  get open(): ReadonlyMap<ReplicaId, Range> {
    return this.#open;
  }

  get partialBytes(): number {
    return [...this.#open.values()].reduce((sum, { timeout }) => sum + timeout.bytes, 0);
  }

  /** Asks only for what is likely to fit into one answer, so that other members can send the rest meanwhile. */
  ask(member: ReplicaId, place: { readonly view: number; readonly regency: number }, range: Range): void {
    const { from } = range;
    const count = this.#fitting.get(member) ?? Math.min(RANGE_INSTANCES, ...this.#fitting.values());
    const to = Math.min(range.to, from + count - 1);
    if (this.#open.size === 0) this.#inflow = { sinceUs: this.#port.nowUs(), bytes: this.receivedBytes };
    this.#givenUp.delete(member);
    this.#open.set(member, { from, to, timeout: new AnswerTimeout(this.#port, HISTORY_ANSWER) });
    this.#port.send(member, { type: "FETCH_HISTORY", ...place, from, to });
  }

  onProgress(member: ReplicaId, progress: Progress): void {
    this.receivedBytes += this.#requestTo(member)?.timeout.onProgress(progress) ?? 0;
  }

  #requestTo(member: ReplicaId): OpenRequest | undefined {
    return this.#open.get(member) ?? this.#givenUp.get(member);
  }

  /** Closes the member's request. False if the answer does not belong to it. */
  answered(member: ReplicaId, { from, batches }: MessageOf<"HISTORY">): boolean {
    const request = this.#requestTo(member);
    if (request?.from !== from) return false;
    const atUs = this.#port.nowUs();
    const tookUs = atUs - request.timeout.sinceUs;
    const bytes = batches.reduce((sum, { length }) => sum + length, 0);
    this.receivedBytes += Math.max(0, bytes - request.timeout.bytes);
    this.#rates.set(member, { rate: (bytes + batches.length * BATCH_BYTES) / (tookUs + ANSWER_US), atUs });
    this.#bytesPerS.set(member, (bytes * 1_000_000) / (tookUs + TICK_US));
    if (bytes > 0) this.#fitting.set(member, Math.max(1, Math.floor((batches.length * HISTORY_BYTES_MAX) / bytes)));
    this.#open.delete(member);
    this.#givenUp.delete(member);
    return true;
  }

  #giveUp(member: ReplicaId): void {
    const request = this.#open.get(member);
    if (!request) return;
    this.#open.delete(member);
    this.#givenUp.set(member, request);
    this.#rates.set(member, { rate: 0, atUs: this.#port.nowUs() });
    this.#bytesPerS.delete(member);
    this.avoid(member);
  }

  /** Which of `members` may be asked for a range now: unmeasured ones first, otherwise in the given order. */
  eligible(members: readonly ReplicaId[]): ReplicaId[] {
    const sinceUs = this.#port.nowUs() - RATE_KEPT_US;
    for (const [member, { atUs }] of this.#rates) if (atUs < sinceUs) this.#rates.delete(member);
    const rateOf = (member: ReplicaId): number => this.#rates.get(member)?.rate ?? 0;
    const least = Math.max(...members.map(rateOf)) / OUTPACED_TIMES;
    const unmeasured = members.filter((member) => !this.#rates.has(member));
    const quick = members.filter((member) => this.#rates.has(member) && rateOf(member) >= least);
    return [...unmeasured, ...quick].filter((member) => !this.#open.has(member));
  }

  expire(): void {
    for (const [member, { timeout }] of this.#open) if (timeout.expired) this.#giveUp(member);
  }

  /**
   * Abandons the oldest request if the total inflow is below half a site's minimum bandwidth, or far below an idle member's last rate. Call
   * only while nothing else is being fetched.
   */
  replaceSlow({ n }: { readonly n: number }): void {
    const nowUs = this.#port.nowUs();
    const { sinceUs, bytes } = this.#inflow;
    if (nowUs - sinceUs < INFLOW_US) return;
    this.#inflow = { sinceUs: nowUs, bytes: this.receivedBytes };
    const [oldest] = this.#open;
    if (!oldest || oldest[1].timeout.sinceUs > sinceUs) return;
    const bytesPerS = ((this.receivedBytes - bytes) * 1_000_000) / (nowUs - sinceUs);
    const quicker = [...this.#bytesPerS].find(([id, rate]) => !this.#open.has(id) && rate > OUTPACED_TIMES * bytesPerS);
    // Use each measurement only once, because it may be outdated or faked.
    if (quicker) this.#bytesPerS.delete(quicker[0]);
    if (quicker || bytesPerS < (this.#port.linkBytesPerSMin * (n - 1)) / 2) this.#giveUp(oldest[0]);
  }

  avoid(member: ReplicaId, forUs: number = BACK_OFF_US): void {
    this.#avoidUntilUs.set(member, this.#port.nowUs() + forUs);
  }

  avoids(member: ReplicaId): boolean {
    const late = this.#givenUp.get(member)?.timeout;
    if (late && late.silentUs < HISTORY_ANSWER.silenceUs) return true;
    return (this.#avoidUntilUs.get(member) ?? 0) > this.#port.nowUs();
  }

  /** An earlier request may be lost, so the member can be asked again. */
  connected(member: ReplicaId): void {
    this.disconnected(member);
    this.#avoidUntilUs.delete(member);
  }

  /** Abandons the open request, and backs off. */
  disconnected(member: ReplicaId): void {
    this.#giveUp(member);
    this.#givenUp.delete(member);
  }
}
