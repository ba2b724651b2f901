/**
 * How long the search lets each kind of call take, with default settings and ten listed accounts. It guards against
 * regressions, and promises nothing.
 */

import { TIMES_T } from "../../../server/consensus/deadlines/timing.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import { OWN_ACCOUNTS } from "./accounts.ts";

const SMALL_S = 45;
const LARGE_S = 150;
const RECOVERY_S = 120;
const TWO_FAULTY_TIMES = 3;
/** For each member above four, because a link's minimum rate falls. */
const EACH_MEMBER_S = 7.5;
const ROTATION_EXTRA_S = 16;

/** With one faulty member and a stable leader. */
const BOUNDS_S = {
  put: SMALL_S,
  put2kB: LARGE_S,
  put300kB: LARGE_S,
  read: SMALL_S,
  orderedRead: SMALL_S,
  session: SMALL_S,
  watch: SMALL_S,
  renewal: SMALL_S,
  statement: LARGE_S,
  removal: LARGE_S,
  recovery: RECOVERY_S,
} as const;

export type CallKind = keyof typeof BOUNDS_S;
export const CALL_KINDS = Object.keys(BOUNDS_S) as readonly CallKind[];

/** The bounds allow an account one large request. Each earlier one adds a slot for every account. */
export function computeQueueingUs(kind: CallKind, earlier: number): number {
  const slotUs = TIMES_T.largeSlot * RELEASE_CONSENSUS.requestTimeoutMs * 1_000;
  return kind === "put2kB" || kind === "put300kB" ? earlier * (OWN_ACCOUNTS + 1) * slotUs : 0;
}

export function boundUs(
  kind: CallKind,
  { n, faulty, rotates }: { n: number; faulty: number; rotates: boolean },
): number {
  const leastS = SMALL_S + EACH_MEMBER_S * (n - 4);
  const limitS = Math.max(BOUNDS_S[kind] * (faulty > 1 ? TWO_FAULTY_TIMES : 1), leastS);
  return (limitS + (rotates ? ROTATION_EXTRA_S : 0)) * SECOND_US;
}
