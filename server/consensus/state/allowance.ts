/**
 * Computes the time that slow links and disks justify, for which no leader is blamed (protocol section 5, "Slow links
 * and disks").
 * Invariant: it depends only on what this replica has measured, never on a peer's claim.
 */
import { standsAlone } from "../../../protocol/ordering/administration.ts";
import { leaderOf } from "../../../protocol/ordering/view.ts";
import type { Candidate, RunningInstance } from "../agreement/running-instance.ts";
import { overlapUs, type Period } from "../deadlines/period.ts";
import { SMALL_BYTES } from "../deadlines/timing.ts";
import type { CoreContext } from "./context.ts";
import { SLOWNESS_US_MAX } from "./journal-writes.ts";
import { lowerMedian } from "./median.ts";

export const BATCH_FETCH_RETRY_US = 200_000;
/** Disk syncs allowed per instance: a write may wait for the previous one, and a quorum's disks vary in speed. */
const SYNCS = 3;
/** Round trips allowed per instance: its own messages, and two consecutive retransmission timeouts of TCP. */
const ROUND_TRIPS = 6;
/**
 * Clients may share the downlink. And 2% loss at a round trip of 400 ms slows TCP to a fifth of the default minimum
 * rate on average, and to a third of that for some seconds.
 */
const CONGESTED_TIMES = 16;
/**
 * A member that is also fetching the log gets a proposal at half the rate, because the two lanes of a link alternate.
 */
const SLOWEST_MEMBER_TIMES = 2;

/**
 * The last leader change shows the disks of a quorum. Faulty members can prolong it for f replicas, so the backstop
 * passes 0.
 */
export function diskAllowanceUs(
  { writes, nowUs, slowChange }: CoreContext,
  quorumUs = slowChange?.tookUs ?? 0,
): number {
  return SYNCS * Math.max(writes.syncUs(nowUs, SLOWNESS_US_MAX), quorumUs);
}

export function distanceAllowanceUs(context: CoreContext): number {
  return ROUND_TRIPS * roundTripUs(context);
}

/** How long a member has to begin sending a batch. Asking the next one sooner would fill a distant link with copies. */
export function fetchRetryUs(context: CoreContext): number {
  return BATCH_FETCH_RETRY_US + distanceAllowanceUs(context) / 2;
}

/** The median round trip to the other members, which f of them cannot raise above that of a correct one. */
export function roundTripUs({ view, self, links }: CoreContext): number {
  // In mode bft an unmeasured link counts as 0. Leaving it out could make a faulty member's round trip the median.
  const unknown = view.mode === "bft" ? 0 : [];
  const others = view.members.filter(({ id }) => id !== self);
  return 1_000 * (lowerMedian(others.flatMap(({ id }) => links()?.roundTripMs(id) ?? unknown)) ?? 0);
}

/**
 * The period in which the instance's batch may still be in transit, here or to other replicas; null until its first
 * piece arrives. It is the batch's time at the minimum rate, extended while pieces keep arriving. On the leader itself,
 * it is extended up to the cap.
 */
export function transferOf(context: CoreContext, { round, instance }: RunningInstance): Period | null {
  const { view, self, nowUs, arrivals } = context;
  const { arrival, proposal } = round;
  const fromUs = arrival?.sinceUs ?? proposal?.sinceUs;
  if (fromUs === undefined) return null;
  const bytes = proposal ? proposedBytes(proposal.candidate, proposal.envelopes) : (arrival?.bytes ?? 0);
  // A batch that fits into one packet takes no longer than a vote.
  if (bytes <= SMALL_BYTES) return { fromUs, untilUs: fromUs };
  const leastUs = arrivals.transferUs(bytes);
  const seenUs = proposal ? SLOWEST_MEMBER_TIMES * (proposal.sinceUs - fromUs) : (arrival?.lastUs ?? 0) - fromUs;
  // Congestion can slow a correct leader below the minimum rate. The caps limit what a faulty one gains by trickling.
  const arrivingUs = Math.min(seenUs, CONGESTED_TIMES * leastUs);
  // A leader does not see its batch arrive, so it leaves the verdict on the transfer to its followers.
  const movingUs = leaderOf(view, round.regency, instance) === self ? nowUs - fromUs : arrivingUs;
  return { fromUs, untilUs: fromUs + Math.min(Math.max(leastUs, movingUs), arrivals.transferUsMax) };
}

function proposedBytes({ bytes }: Candidate, envelopes: readonly Uint8Array[]): number {
  return envelopes.reduce((sum, { length }) => sum + length, bytes.length);
}

/**
 * The time of an instance decided now that its batch could not report as elapsed (ordering/elapsed-time.ts). A full
 * batch gets an extra T.
 */
export function excusedUs(context: CoreContext, running: RunningInstance, decided: Candidate): number {
  const { round, sinceUs } = running;
  const { nowUs, requestTimeoutUs, options, arrivals } = context;
  const { requests } = decided.batch;
  const first = requests[0];
  // A request that must be alone in its batch leaves no room for another, so that batch counts as full.
  const fill = first && standsAlone(first) ? 1 : Math.min(1, requests.length / options.batchRequestsMax);
  const bytes = proposedBytes(decided, round.proposal?.envelopes ?? []);
  const transferUs = Math.max(arrivals.transferUs(bytes), overlapUs(transferOf(context, running), 0, nowUs));
  const allowedUs = transferUs + fill * requestTimeoutUs;
  return Math.min(nowUs - sinceUs, allowedUs + SYNCS * context.writes.syncUs(nowUs));
}
