/** How long each kind of call may take with default settings and ten listed accounts (docs/concepts/guarantees.md). */
import { linkBytesPerSMin } from "../../../protocol/ordering/progress.ts";
import { backstopUs } from "../../../server/consensus/deadlines/backstop.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import { OWN_ACCOUNTS } from "./accounts.ts";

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

/** The formula for a small request (protocol section 5, "The longest wait"). It grows with n, because a link's minimum rate falls. */
function computeSmallWaitUs({ n, faulty }: { n: number; faulty: number }): number {
  const requestTimeoutUs = RELEASE_CONSENSUS.requestTimeoutMs * 1_000;
  const settings = { requestTimeoutUs, usPerByte: SECOND_US / linkBytesPerSMin(RELEASE_CONSENSUS, { n }) };
  const place = { small: true, bytes: 0, accounts: OWN_ACCOUNTS + 1, rank: 1, backlog: 1 };
  return Math.ceil(SECOND_US + (3 + 5) * requestTimeoutUs + (2 ** faulty - 1) * backstopUs(settings, place));
}

export function boundUs(kind: CallKind, cluster: { n: number; faulty: number; rotates: boolean }): number {
  const statedUs = BOUNDS_S[kind] * (cluster.faulty > 1 ? TWO_FAULTY_TIMES : 1) * SECOND_US;
  return Math.max(statedUs, computeSmallWaitUs(cluster)) + (cluster.rotates ? ROTATION_EXTRA_S : 0) * SECOND_US;
}
