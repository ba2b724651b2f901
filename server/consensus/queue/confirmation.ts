/**
 * Which pending requests a leader can be blamed for, and since when (protocol section 5, "Deadlines"). A request is
 * *confirmed* once 2f+1 members, this replica included, have forwarded it.
 */
import type { Request } from "../../../protocol/ordering/request.ts";
import type { Backstopped } from "../deadlines/backstop.ts";
import type { ClientQueue, PendingRequest } from "./client-queue.ts";
import { proposableSinceUs } from "./deferrals.ts";

/** A forwarded request up to this size is sent to the leader whole. The leader may have to fetch a larger one. */
export const PUSHED_BYTES_MAX = 4 * 1024;

export interface Confirmed extends Backstopped {
  readonly request: Request;
  readonly arrivedUs: number;
  /** When it was confirmed, or when its account's debts end if that is later. */
  readonly sinceUs: number;
  /** 0 unless it was deferred. Each deferral renews it, so it restarts neither the inclusion rule nor the backstop. */
  readonly proposableUs: number;
}

/** A confirmed request is urgent, so only those are examined. `fullBatchesNow` counts all full batches so far. */
export function confirmedIn(queues: Iterable<ClientQueue>, fullBatchesNow: number): Confirmed[] {
  const confirmed: Confirmed[] = [];
  for (const { urgent, paidUs } of queues) {
    for (const entry of urgent ?? []) {
      const { request, arrivedUs, witnessedUs, announcedUs, place, state, fullBatchesBefore } = entry;
      // A correct leader may not propose an unseen or barred request either, so it cannot be blamed for one.
      if (witnessedUs === null || announcedUs === null || !place || state === "unseen" || state === "barred") continue;
      const confirmedUs = Math.max(witnessedUs, announcedUs);
      const fullBatches = fullBatchesNow - fullBatchesBefore;
      const sinceUs = Math.max(confirmedUs, paidUs);
      const proposableUs = proposableSinceUs(entry);
      confirmed.push({ request, arrivedUs, confirmedUs, sinceUs, proposableUs, place, fullBatches });
    }
  }
  return confirmed;
}

export interface Judging {
  readonly nowUs: number;
  readonly doubtUs: number;
  readonly fetchUs?: ((bytes: number) => number) | undefined;
  /** The judged batch is decided already. */
  readonly isDecided?: boolean;
}

/**
 * When a request's wait starts to count against the leader's speed. The leader may not have had a valid copy, so time
 * before the request was forwarded counts only up to `doubtUs`, and only if it was relayed (relay.ts).
 */
export function blamedSinceUs(entry: PendingRequest, { nowUs, doubtUs, fetchUs }: Judging): number {
  const { arrivedUs, announcedUs, relayedUs, witnessedUs } = entry;
  if (announcedUs === null) return Math.max(relayedUs ?? arrivedUs, (witnessedUs ?? nowUs) - doubtUs);
  const beforeUs = Math.min(doubtUs, Math.max(0, announcedUs - (relayedUs ?? announcedUs)));
  return Math.max(announcedUs, witnessedUs ?? nowUs) - beforeUs + fetchTimeUs(entry, fetchUs);
}

export function fetchTimeUs({ request: { bytes } }: Pick<Confirmed, "request">, fetchUs: Judging["fetchUs"]): number {
  return fetchUs && bytes.length > PUSHED_BYTES_MAX ? fetchUs(bytes.length) : 0;
}
