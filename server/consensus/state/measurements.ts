/** Reads round trips and the arrival of batches from the core's context, and derives waiting times from them. */
import { standsAlone } from "../../../protocol/ordering/administration.ts";
import { leaderOf } from "../../../protocol/ordering/view.ts";
import type { Candidate, RunningInstance } from "../agreement/running-instance.ts";
import { ROUND_TRIPS, SYNCS } from "../deadlines/leader-allowance.ts";
import { overlapUs, type Period } from "../deadlines/period.ts";
import type { CoreContext } from "./context.ts";
import { lowerMedian } from "./median.ts";

export const BATCH_FETCH_RETRY_US = 200_000;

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

/** The period in which the instance's batch may still be in transit; null until its first piece arrives. */
export function transferOf(context: CoreContext, { round, instance }: RunningInstance): Period | null {
  const { view, self, nowUs, allowance } = context;
  const { arrival, proposal } = round;
  const firstPieceUs = arrival?.sinceUs ?? proposal?.sinceUs;
  if (firstPieceUs === undefined) return null;
  const bytes = proposal ? proposedBytes(proposal.candidate, proposal.envelopes) : (arrival?.bytes ?? 0);
  const lastPieceUs = proposal?.sinceUs ?? arrival?.lastUs ?? firstPieceUs;
  const isOwn = leaderOf(view, round.regency, instance) === self;
  return allowance.transfer({ bytes, firstPieceUs, lastPieceUs, isComplete: proposal !== null, isOwn }, nowUs);
}

function proposedBytes({ bytes }: Candidate, envelopes: readonly Uint8Array[]): number {
  return envelopes.reduce((sum, { length }) => sum + length, bytes.length);
}

/**
 * The time of an instance decided now that its batch could not report as elapsed (policy/elapsed-time.ts). A full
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
  return Math.min(nowUs - sinceUs, allowedUs + SYNCS * context.allowance.syncUs(nowUs));
}
