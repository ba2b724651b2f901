/**
 * Decides when a replica takes a checkpoint without being asked (protocol section 6). The members take turns, so that at most one
 * of them has this work at a time. Once in `COMMON_ROOT_PERIODS` checkpoint periods, all members compute a root at the same instance, and
 * these roots are compared.
 */
import { assert } from "../../protocol/base/errors.ts";
import { COMMON_ROOT_PERIODS } from "../../protocol/base/limits.ts";

/**
 * Returns the shortest allowed checkpoint period, in instances. If a period had fewer than two instances per member, a member might have to
 * take a checkpoint at the instance at which all members compute a root.
 */
export function leastPeriod(n: number): number {
  return 2 * n;
}

/** Returns whether the member at `position` (from 0) of n takes a checkpoint after this instance. */
export function checkpointDue(at: { instance: number; position: number; n: number; period: number }): boolean {
  const { instance, position, n, period } = at;
  assert(period >= leastPeriod(n), "a checkpoint period is at least two instances per member");
  return instance % period === Math.floor((period * (position + 1)) / n) - 1;
}

/** Returns whether every member computes the root of the state after this instance. */
export function commonRootDue({ instance, period }: { instance: number; period: number }): boolean {
  return instance > 0 && instance % (COMMON_ROOT_PERIODS * period) === 0;
}
