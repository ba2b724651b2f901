/**
 * Which pending requests a leader can be blamed for, and since when (protocol section 5, "Deadlines"). A request is *confirmed*
 * once 2f+1 members, this replica included, have forwarded it.
 */
import { DEBT_MS_MAX } from "../../../protocol/base/limits.ts";
import type { Confirmed } from "../deadlines/inclusion.ts";
import type { ClientQueue, PendingRequest } from "./client-queue.ts";

/** A forwarded request up to this size is sent to the leader whole. The leader may have to fetch a larger one. */
export const PUSHED_BYTES_MAX = 4 * 1024;
/** The longest wait for a debtor's oldest request, extended if serving all its requests may take longer. */
const DEBTOR_WAIT_US_MAX = 60_000_000;

/** A confirmed request is urgent, so only those are examined. */
export function confirmedIn(queues: Iterable<ClientQueue>): Confirmed[] {
  const confirmed: Confirmed[] = [];
  for (const { urgent } of queues) {
    for (const entry of urgent ?? []) {
      const { request, arrivedUs, witnessedUs, announcedUs, rank, state } = entry;
      if (witnessedUs === null || announcedUs === null || state === "unseen" || state === "barred") continue;
      confirmed.push({ request, arrivedUs, sinceUs: Math.max(witnessedUs, announcedUs, debtsEndUs(entry)), rank });
    }
  }
  return confirmed;
}

/** The wait of an account's oldest request is capped, because a leader could renew the debts with newer ones. */
export function debtsEndUs(entry: PendingRequest): number {
  const { paidUs, headUs, count, oldest } = entry.queue;
  return oldest === entry
    ? Math.min(paidUs, headUs + Math.max(DEBTOR_WAIT_US_MAX, count * 1_000 * DEBT_MS_MAX))
    : paidUs;
}

export interface Judging {
  readonly nowUs: number;
  readonly doubtUs: number;
  readonly fetchUs?: ((bytes: number) => number) | undefined;
}

/**
 * When a request's wait starts to count against the leader's speed. The leader may not have had a valid copy, so time before the request
 * was forwarded counts only up to `doubtUs`, and only if it was relayed (relay.ts).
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
