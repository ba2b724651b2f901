/**
 * Chooses the options of a replica that fetches the missing log, because a transfer ended without a checkpoint (protocol section 6,
 * "Large gap").
 */
import type { ConsensusOptions } from "../consensus/state/contract.ts";

/**
 * If no other replica has the missing log for this long, this replica asks for a checkpoint again. This time doubles with every attempt, up
 * to a maximum.
 */
const OUT_OF_REACH_MS = 5_000;
const OUT_OF_REACH_MS_MAX = 60_000;

/**
 * Returns options with which a replica does not switch too often between a transfer and fetching the log. During a transfer, a replica
 * takes no part in a change of the leader, and the cluster may need this replica for that change. `times`: how many transfers ended without
 * a checkpoint.
 */
export function withoutCheckpoint(options: ConsensusOptions, times: number): ConsensusOptions {
  const outOfReachMs = Math.min(OUT_OF_REACH_MS_MAX, OUT_OF_REACH_MS * 2 ** (times - 1));
  return { ...options, emptyLagMax: Number.POSITIVE_INFINITY, outOfReachMs };
}
