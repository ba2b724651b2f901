/** How long each kind of call may take with default settings and ten listed accounts (docs/concepts/guarantees.md). */

import { QUEUE_SMALL_ASSURED, REQUEST_BYTES_MAX } from "../../../protocol/base/limits.ts";
import { linkBytesPerSMin } from "../../../protocol/ordering/progress.ts";
import { backstopUs } from "../../../server/consensus/deadlines/backstop.ts";
import { SMALL_BYTES, TIMES_T } from "../../../server/consensus/deadlines/timing.ts";
import { LINK_SHARES } from "../../../server/consensus/state/link-budget.ts";
import { RELEASE_CONSENSUS } from "../release.ts";
import { SECOND_US } from "../service/fault-free-world.ts";
import { OWN_ACCOUNTS } from "./accounts.ts";

/** Below the stated bounds, so that the search shows their margin. */
const SMALL_S = 45;
const LARGE_S = 150;
const RECOVERY_S = 120;
const TWO_FAULTY_TIMES = 3;
/** A request of 4 KiB, with MACs for 64 members. */
const TURN_BYTES_MAX = 5_250;
/** The turns for eight small requests and a larger one. */
const ROUNDS = 5;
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

/** The formula of protocol section 5, "The longest wait". It grows with n, because a link's minimum rate falls. */
export function computeLongestWaitS({ n, faulty }: { n: number; faulty: number }, bytes: number): number {
  const bytesPerS = linkBytesPerSMin(RELEASE_CONSENSUS, { n });
  const [T, M] = [RELEASE_CONSENSUS.requestTimeoutMs / 1_000, REQUEST_BYTES_MAX / bytesPerS];
  const [small, accounts] = [bytes < SMALL_BYTES, OWN_ACCOUNTS + 1];
  const roundS = (accounts * TURN_BYTES_MAX) / bytesPerS;
  const rank = small ? QUEUE_SMALL_ASSURED : 1;
  const settings = { requestTimeoutUs: T * SECOND_US, usPerByte: SECOND_US / bytesPerS };
  const terms = {
    client: small ? 1 : 37,
    forwarding: TIMES_T.forwardAll * T + (ROUNDS * roundS) / LINK_SHARES.forward,
    repetition: TIMES_T.forwardAgain * T + roundS / LINK_SHARES.forwardAgain,
    fetching: small ? 0 : faulty * M,
    backstops:
      (faulty * backstopUs(settings, { small, bytes, accounts: accounts + 2, rank, backlog: rank })) / SECOND_US,
    changes: faulty * (T + (faulty * M) / (n - 1)),
    changesAfterRecovery: n * T + (faulty * M) / (n - 1),
    answer: 4 * T,
  };
  return Object.values(terms).reduce((sum, seconds) => sum + seconds);
}

/** The bounds allow an account one large request. Each earlier one adds a turn for every account. */
export function computeQueueingUs(kind: CallKind, earlier: number): number {
  const turnUs = TIMES_T.largeTurn * RELEASE_CONSENSUS.requestTimeoutMs * 1_000;
  return kind === "put2kB" || kind === "put300kB" ? earlier * (OWN_ACCOUNTS + 1) * turnUs : 0;
}

export function boundUs(kind: CallKind, cluster: { n: number; faulty: number; rotates: boolean }): number {
  const statedUs = BOUNDS_S[kind] * (cluster.faulty > 1 ? TWO_FAULTY_TIMES : 1) * SECOND_US;
  const scale = computeLongestWaitS(cluster, 0) / computeLongestWaitS({ n: 4, faulty: 1 }, 0);
  return (
    Math.max(statedUs, Math.ceil(SMALL_S * scale) * SECOND_US) + (cluster.rotates ? ROTATION_EXTRA_S : 0) * SECOND_US
  );
}
