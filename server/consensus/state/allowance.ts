/**
 * Computes the time that slow links and disks justify, for which no leader is blamed (protocol section 5, "Slow links and disks").
 * Invariant: it depends only on bytes received and on the local disk, never on a peer's claim.
 */
import { standsAlone } from "../../../protocol/ordering/administration.ts";
import { leaderOf } from "../../../protocol/ordering/view.ts";
import type { CoreContext } from "./context.ts";
import type { Candidate, RunningInstance, VotingRound } from "./running-instance.ts";

/** Disk syncs allowed per instance: a write may wait for the previous one, and a quorum's disks vary in speed. */
const SYNCS = 3;
const CONGESTED_TIMES = 4;
/** A batch that fits into one packet takes no longer than a vote. */
const PACKET_BYTES = 1_400;

export interface Period {
  readonly fromUs: number;
  readonly untilUs: number;
}

export function diskAllowanceUs({ writes, nowUs }: CoreContext): number {
  return SYNCS * writes.syncUs(nowUs);
}

/** The period in which the round's batch may still be in transit, here or to other replicas. Null until its first piece arrives. */
export function transferOf({ arrivals }: CoreContext, { arrival, proposal }: VotingRound): Period | null {
  const fromUs = arrival?.sinceUs ?? proposal?.sinceUs;
  if (fromUs === undefined) return null;
  const bytes = proposal ? proposedBytes(proposal.candidate, proposal.envelopes) : (arrival?.bytes ?? 0);
  return { fromUs, untilUs: fromUs + (bytes > PACKET_BYTES ? arrivals.transferUs(bytes) : 0) };
}

/**
 * Like `transferOf`, but extended while pieces keep arriving, because clients may saturate the downlink. On the leader itself, it is
 * extended up to the cap.
 */
export function congestedTransferOf(context: CoreContext, { round, instance }: RunningInstance): Period | null {
  const period = transferOf(context, round);
  if (!period || period.untilUs === period.fromUs) return period;
  const { view, self, nowUs, arrivals } = context;
  const { fromUs, untilUs } = period;
  const arrivingUs = Math.min(round.arrival?.lastUs ?? 0, fromUs + CONGESTED_TIMES * (untilUs - fromUs));
  const lastUs = leaderOf(view, round.regency, instance) === self ? nowUs : arrivingUs;
  return { fromUs, untilUs: Math.min(Math.max(untilUs, lastUs), fromUs + arrivals.transferUsMax) };
}

function proposedBytes({ bytes }: Candidate, envelopes: readonly Uint8Array[]): number {
  return envelopes.reduce((sum, { length }) => sum + length, bytes.length);
}

export function overlapUs(period: Period | null, fromUs: number, untilUs: number): number {
  return period ? Math.max(0, Math.min(period.untilUs, untilUs) - Math.max(period.fromUs, fromUs)) : 0;
}

/** The time not held against the leader for an instance decided now. A full batch gets an extra T. */
export function excusedUs(context: CoreContext, running: RunningInstance, decided: Candidate): number {
  const { round, sinceUs } = running;
  const { nowUs, options, arrivals } = context;
  const { requests } = decided.batch;
  const [first] = requests;
  const fill = first && standsAlone(first) ? 1 : Math.min(1, requests.length / options.batchRequestsMax);
  const bytes = proposedBytes(decided, round.proposal?.envelopes ?? []);
  const transferUs = Math.max(arrivals.transferUs(bytes), overlapUs(congestedTransferOf(context, running), 0, nowUs));
  const allowedUs = transferUs + fill * options.requestTimeoutMs * 1_000;
  return Math.min(nowUs - sinceUs, allowedUs + diskAllowanceUs(context));
}
