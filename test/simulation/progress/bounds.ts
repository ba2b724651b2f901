/** How long each kind of call may take with default settings and ten listed accounts (docs/concepts/guarantees.md). */
import { SECOND_US } from "../service/fault-free-world.ts";

const SMALL_S = 30;
const LARGE_S = 120;
const RECOVERY_S = 120;
const TWO_FAULTY_TIMES = 3;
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

export function boundUs(kind: CallKind, { faulty, rotates }: { faulty: number; rotates: boolean }): number {
  return (BOUNDS_S[kind] * (faulty > 1 ? TWO_FAULTY_TIMES : 1) + (rotates ? ROTATION_EXTRA_S : 0)) * SECOND_US;
}
