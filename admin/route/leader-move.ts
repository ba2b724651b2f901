/** Moves the leader, and waits until the new one has taken over. */

import { pause, type WaitOptions } from "../../client/base/cancelling.ts";
import { followToNewest } from "../../client/session/newest-view.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import type { FinishOptions } from "../ballots/proposal-info.ts";
import type { Route } from "./route.ts";

const POLL_MS = 5;

/** The result of `moveLeader`. */
export interface LeaderMove {
  /** The leader before the call; null if the replicas had not reported one. */
  readonly previous: number | null;
  readonly leader: number;
}

export function moveLeader(route: Route, replica: number, options: FinishOptions): Promise<LeaderMove> {
  return route.call(options, async (given) => {
    const { leader: previous } = await route.apply({ type: "moveLeader", replica }, given);
    await awaitLeader(route, replica, given);
    return { previous, leader: replica };
  });
}

/** @throws QuorateError TIMEOUT */
export async function awaitLeader(
  { session, parts: { clock } }: Route,
  replica: number,
  wait: WaitOptions,
): Promise<void> {
  const untilMs = clock.monotonicMs() + wait.timeoutMs;
  while (session.leader !== replica && clock.monotonicMs() < untilMs && !wait.signal?.aborted)
    await pause(clock, POLL_MS, wait.signal);
  // Only an ordered request proves that the new leader works.
  await followToNewest(session, wait.timeoutMs);
  const { leader } = session;
  if (leader === replica) return;
  const now = leader === null ? "" : `, and replica ${leader} leads`;
  const todo = "it must be running and caught up; check kv status, then try again";
  throw new QuorateError("TIMEOUT", `replica ${replica} has not taken over${now}; ${todo}`, { leader });
}
