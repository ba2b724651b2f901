/**
 * Which member is asked for which part of the log, in catching up (catch-up.ts) and in a transfer (log-fetch.ts).
 *
 * Invariants
 * 1. Each member has at most one open request.
 * 2. A member that does not deliver is not asked again for a while.
 */
import type { Message } from "../../protocol/ordering/messages.ts";
import type { ReplicaId } from "../../protocol/ordering/view.ts";
import type { Range } from "./segments.ts";

/** Instances per request. */
export const RANGE_INSTANCES = 256;
const REQUEST_TIMEOUT_US = 1_000_000;
const BACK_OFF_US = 3_000_000;

export interface LogRequestsPort {
  nowUs(): number;
  send(to: ReplicaId, message: Message): void;
}

export class LogRequests {
  readonly #port: LogRequestsPort;
  readonly #open = new Map<ReplicaId, Range & { readonly untilUs: number }>();
  readonly #avoidUntilUs = new Map<ReplicaId, number>();

  constructor(port: LogRequestsPort) {
    this.#port = port;
  }

  get open(): ReadonlyMap<ReplicaId, Range> {
    return this.#open;
  }

  ask(member: ReplicaId, place: { readonly view: number; readonly regency: number }, { from, to }: Range): void {
    this.#open.set(member, { from, to, untilUs: this.#port.nowUs() + REQUEST_TIMEOUT_US });
    this.#port.send(member, { type: "FETCH_HISTORY", ...place, from, to });
  }

  /** Closes the member's open request. False if an answer that begins at `from` does not belong to it. */
  answered(member: ReplicaId, from: number): boolean {
    return this.#open.get(member)?.from === from && this.#open.delete(member);
  }

  expire(): void {
    const nowUs = this.#port.nowUs();
    for (const [member, { untilUs }] of [...this.#open]) if (nowUs >= untilUs) this.disconnected(member);
  }

  avoid(member: ReplicaId, forUs: number = BACK_OFF_US): void {
    this.#avoidUntilUs.set(member, this.#port.nowUs() + forUs);
  }

  avoids(member: ReplicaId): boolean {
    return (this.#avoidUntilUs.get(member) ?? 0) > this.#port.nowUs();
  }

  /** An earlier request may be lost, so the member can be asked again. */
  connected(member: ReplicaId): void {
    this.#open.delete(member);
    this.#avoidUntilUs.delete(member);
  }

  /** Gives up the open request, and backs off. */
  disconnected(member: ReplicaId): void {
    if (this.#open.delete(member)) this.avoid(member);
  }
}
