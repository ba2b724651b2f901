/**
 * Which member is asked for which part of the log, in catching up (catch-up.ts) and in a transfer (log-fetch.ts).
 *
 * Invariants
 * 1. Each member has at most one open request.
 * 2. A member that does not deliver is not asked again for a while.
 * 3. A member that delivers far more slowly than another is asked only for what the other cannot send. So neither
 *    trickling nor reconnecting holds up the log.
 */
import type { Message, MessageOf } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Range } from "./segments.ts";

/** Instances per request. */
export const RANGE_INSTANCES = 256;
const REQUEST_TIMEOUT_US = 1_000_000;
const BACK_OFF_US = 3_000_000;
/** A member's *rate* is the bytes per time of its last answer. It is measured again after this long. */
const RATE_KEPT_US = 10_000_000;
/** Added to each batch and to each answer's time, so that small batches count and jitter does not. */
const BATCH_BYTES = 1_024;
const ANSWER_US = 10_000;
const OUTPACED_TIMES = 4;

export interface LogRequestsPort {
  nowUs(): number;
  send(to: ReplicaId, message: Message): void;
}

export class LogRequests {
  readonly #port: LogRequestsPort;
  readonly #open = new Map<ReplicaId, Range & { readonly askedUs: number }>();
  readonly #rates = new Map<ReplicaId, { readonly rate: number; readonly atUs: number }>();
  readonly #avoidUntilUs = new Map<ReplicaId, number>();

  constructor(port: LogRequestsPort) {
    this.#port = port;
  }

  get open(): ReadonlyMap<ReplicaId, Range> {
    return this.#open;
  }

  ask(member: ReplicaId, place: { readonly view: number; readonly regency: number }, { from, to }: Range): void {
    this.#open.set(member, { from, to, askedUs: this.#port.nowUs() });
    this.#port.send(member, { type: "FETCH_HISTORY", ...place, from, to });
  }

  /** Closes the member's open request. False if the answer does not belong to it. */
  answered(member: ReplicaId, { from, batches }: MessageOf<"HISTORY">): boolean {
    return this.#open.get(member)?.from === from && this.#close(member, batches);
  }

  #close(member: ReplicaId, batches: readonly Uint8Array[]): boolean {
    const request = this.#open.get(member);
    if (!request) return false;
    const atUs = this.#port.nowUs();
    const bytes = batches.reduce((sum, { length }) => sum + length + BATCH_BYTES, 0);
    this.#rates.set(member, { rate: bytes / (atUs - request.askedUs + ANSWER_US), atUs });
    return this.#open.delete(member);
  }

  /** Which of the members that can send a range may be asked for it now, in the given order but unmeasured ones first. */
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
    const nowUs = this.#port.nowUs();
    for (const [member, { askedUs }] of [...this.#open])
      if (nowUs - askedUs >= REQUEST_TIMEOUT_US) this.disconnected(member);
  }

  avoid(member: ReplicaId, forUs: number = BACK_OFF_US): void {
    this.#avoidUntilUs.set(member, this.#port.nowUs() + forUs);
  }

  avoids(member: ReplicaId): boolean {
    return (this.#avoidUntilUs.get(member) ?? 0) > this.#port.nowUs();
  }

  /** An earlier request may be lost, so the member can be asked again. */
  connected(member: ReplicaId): void {
    this.#close(member, []);
    this.#avoidUntilUs.delete(member);
  }

  /** Gives up the open request, and backs off. */
  disconnected(member: ReplicaId): void {
    if (this.#close(member, [])) this.avoid(member);
  }
}
