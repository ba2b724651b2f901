/**
 * Every multiple of T, the request timeout, that ordering uses, and the relations between them (protocol section 5,
 * "Deadlines"). The formula for the longest wait follows from them.
 */
import { assert } from "../../../protocol/base/errors.ts";

const FORWARD = { plain: 1, malicious: 1 / 4 } as const;
const FORWARD_AGAIN = 4;
const SYNC = 1;
const FETCH = 1 / 2;
const UNPROVEN = 1 / 4;
const SLOW_LEADER = 1 / 4;

/** Some have a value for each fault model. Values that must agree are derived from one constant. */
export const TIMES_T = {
  // ---- deadlines

  /** An account's oldest request is forwarded to all members. */
  forward: FORWARD,
  /** Every other small request is forwarded at this multiple of `forward` at the latest. */
  forwardAll: 3,
  /** A FORWARD is repeated, in case a broken link has lost it. */
  forwardAgain: FORWARD_AGAIN,
  /** A FORWARD stops counting, and a request with too few is dropped. */
  forwardExpiry: 2 * FORWARD_AGAIN,
  /** The leader gives an urgent request priority. */
  priority: { plain: FORWARD.plain / 2, malicious: FORWARD.malicious / 2 },
  /** From a request's confirmation until the batches that pass it are counted. */
  grace: FORWARD,
  decision: 2,
  sync: SYNC,
  /** The leader's time for fetching an announced request, in addition to the transfer. */
  fetch: FETCH,
  /** The next announcer is asked for a request. */
  fetchAnswer: FETCH / 2,
  /** A synchronizer selects again without the members whose batch it cannot fetch. */
  selection: SYNC / 2,
  /** A member that has sent nothing for this long gets the initial T. */
  silence: 4,

  // ---- early reasons for a leader change

  /** A proposal is held for unauthenticated requests. */
  unproven: UNPROVEN,
  /** The median delay of a slow leader's proposals. */
  slowLeader: SLOW_LEADER,
  /** The most that counts against a leader's speed from before a request was confirmed. */
  doubt: SLOW_LEADER / 2,
  /** Under rotating leaders: always allowed per instance; allowed while no other leader was measured; the budget for delays. */
  instanceMin: 1 / 50,
  instanceUncompared: 1 / 10,
  delayBudget: 1 / 2,
  /** What a member on probation gets instead. */
  probation: { decision: 1 / 8, sync: 1 / 4, delayBudget: 1 / 16 },

  // ---- optimizations

  /** A follower relays a request that the leader seems to have missed. */
  relay: 1 / 20,
  /** A cautious replica forwards a request that too few members have. */
  unseen: UNPROVEN / 2,
  /** The leader's longest wait for a closed loop of clients. */
  loopWait: SLOW_LEADER,
  /** The leader's longest wait for others, before it starts a batch for a debtor. */
  debtorWait: SLOW_LEADER / 2,
} as const;

/** A smaller request fits into one packet. It is forwarded whole, and gets the leader's next priority batch. */
export const SMALL_BYTES = 1_400;

/**
 * The batches that may pass a request for each turn that it must wait. For a small one: the running batch, an early proposal,
 * and one between two priority batches. A large one also waits for those (queue/batch-choice.ts).
 */
export const PASSING_BATCHES = { small: 3, large: 8 } as const;

/** In T: from a small request's arrival at the replicas until they have replaced a faulty leader, and executed it. */
const WAIT_TIMEOUTS = 14;
/** The client's resends, and the STATUS messages that show a replica that it is behind. */
const WAIT_MARGIN_US = 3_000_000;
/** A replica that is behind fetches the log after T (server/recovery/lag.ts). */
const CATCH_UP = 1;

const { forward, forwardAll, forwardAgain, forwardExpiry, priority, grace, decision, sync, probation } = TIMES_T;
for (const model of ["plain", "malicious"] as const) {
  assert(2 * priority[model] <= grace[model], "half of the grace is left for the FORWARDs to reach the leader");
  assert(forward[model] + grace[model] <= decision, "a request is confirmed in time for its decision deadline");
  assert(TIMES_T.relay < forward[model], "relaying is faster than forwarding");
  assert(
    forwardAll * forward[model] + grace[model] + (PASSING_BATCHES.small + 1) * decision + sync + CATCH_UP <=
      WAIT_TIMEOUTS,
    "the deadlines add up to the longest wait",
  );
}
assert(2 * forwardAgain <= forwardExpiry, "a FORWARD outlasts one lost repetition");
assert(forwardAll < forwardExpiry, "every small request is forwarded before it is dropped");
assert(2 * TIMES_T.fetchAnswer <= TIMES_T.fetch, "a leader has the time to ask W announcers");
assert(TIMES_T.selection < sync, "a synchronizer selects again before it is replaced");
assert(TIMES_T.unseen < TIMES_T.unproven, "an unseen request is forwarded before a proposal is given up");
assert(TIMES_T.loopWait <= TIMES_T.slowLeader, "waiting for clients does not make a leader slow");
assert(TIMES_T.debtorWait <= TIMES_T.doubt, "followers allow for the leader's wait before a debtor's batch");
assert(2 * TIMES_T.doubt <= TIMES_T.slowLeader, "requests that the leader may lack do not make it slow");
assert(TIMES_T.loopWait + TIMES_T.debtorWait < decision / 2, "a leader waits for less than half of its deadline");
assert(probation.decision < decision && probation.sync < sync, "probation only shortens deadlines");

/**
 * The longest wait for a small request with `f` faulty members (docs/concepts/guarantees.md). T doubles after each of them. Each
 * has M, the time for the largest request, and all but the first have it again for a SYNC.
 */
export function longestWaitUs(
  f: number,
  { timeoutUs, transferUsMax }: { readonly timeoutUs: number; readonly transferUsMax: number },
): number {
  return (2 ** f - 1) * WAIT_TIMEOUTS * timeoutUs + (2 * f - 1) * transferUsMax + WAIT_MARGIN_US;
}
