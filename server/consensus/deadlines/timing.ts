/**
 * Every multiple of T, the request timeout, that ordering uses, and the relations between them (protocol section 5,
 * "Reasons and timers").
 */
import { assert } from "../../../protocol/base/errors.ts";

const BACKSTOP = 7;
const DECISION = 2;
const FORWARD = { plain: 1, malicious: 1 / 4 } as const;
const FORWARD_AGAIN = 4;
const SYNC = 1;
const FETCH = 1 / 2;
const UNPROVEN = 1 / 4;
const SLOW_LEADER = 1 / 4;

/** Some have a value for each fault model. Values that must agree are derived from one constant. */
export const TIMES_T = {
  // ---- deadlines

  /** The part of a request's backstop that does not depend on bytes. */
  backstop: BACKSTOP,
  /**
   * The least that a backstop allows for each large request ahead, which may need a batch of its own and a small one
   * after it.
   */
  largeSlot: 3,
  /** What a backstop allows for a batch that has reached a bound on work. */
  fullBatch: 1,
  /** The leader serves an urgent request although its account has debts. */
  debtsWaived: BACKSTOP + 3,
  /** An account's oldest request is forwarded to all members. */
  forward: FORWARD,
  /** Every other small request, and the oldest large one, is forwarded at this multiple of `forward` at the latest. */
  forwardAll: 3,
  /** A FORWARD is repeated, in case a broken link has lost it, or its receiver has dropped it. */
  forwardAgain: FORWARD_AGAIN,
  /** A forwarded request that is still unconfirmed is dropped. */
  forwardExpiry: 2 * FORWARD_AGAIN,
  /** The leader gives an urgent request priority. */
  priority: { plain: FORWARD.plain / 2, malicious: FORWARD.malicious / 2 },
  decision: DECISION,
  /** The least that is left of `decision` after a request's confirmation. */
  afterConfirmation: 1,
  sync: SYNC,
  /** A STOP or a STOPDATA is repeated. */
  stopAgain: 1,
  /** The leader's time for fetching an announced request, in addition to the transfer. */
  fetch: FETCH,
  /** The next announcer is asked for a request. */
  fetchAnswer: FETCH / 2,
  /** A replica that is far behind fetches an announced request. */
  fetchBehind: 4,
  /** A synchronizer selects again without the members whose batch it cannot fetch. */
  selection: SYNC / 2,
  /** A member that has sent nothing for this long gets the initial T. */
  silence: 4,
  /** With a fixed margin, the longest gap between decisions that counts as elapsed time. */
  decisionGap: 3,

  // ---- early reasons for a leader change

  /** From a request's confirmation until the batches that pass it are counted. */
  grace: FORWARD,
  /** In crash mode, a follower that has not heard the leader shares any suspicion. */
  leaderSilent: DECISION,
  /** How long a proposal may wait because this replica cannot authenticate one of its requests. */
  unproven: UNPROVEN,
  /** The median delay of a slow leader's proposals. */
  slowLeader: SLOW_LEADER,
  /** The most that counts against a leader's speed from before a request was confirmed. */
  doubt: SLOW_LEADER / 2,
  /**
   * Under rotating leaders: always allowed per instance; allowed while no other leader was measured; the budget for
   * delays.
   */
  instanceMin: 1 / 50,
  instanceUncompared: 1 / 10,
  delayBudget: 1 / 2,
  /** What a member on probation gets instead. */
  probation: { decision: 1 / 8, sync: 1 / 4, delayBudget: 1 / 16 },

  // ---- optimizations

  /** The queue counts as crowded after a refusal. */
  crowded: { plain: 2 * FORWARD.plain, malicious: 2 * FORWARD.malicious },
  /** A pending request is checked for whether it still needs ordering. */
  settledCheck: 2,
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
/** A small request with its envelope and header. */
export const SMALL_ENTRY_BYTES = 2_048;
/**
 * An overrun or a slow leader change counts for this many times its length, so that a faulty leader cannot profit from
 * it for ever.
 */
export const SLOWNESS_KEPT_TIMES = 16;

/**
 * The batches that may pass a request for each round-robin slot that it must wait. For a small one: the running batch,
 * an early proposal, and one between two priority batches. A large one also waits for those (queue/batch-choice.ts).
 */
export const PASSING_BATCHES = { small: 3, large: 8 } as const;

const { forward, forwardAll, forwardAgain, forwardExpiry, priority, grace, decision, sync, probation } = TIMES_T;
for (const model of ["plain", "malicious"] as const) {
  assert(2 * priority[model] <= grace[model], "half of the grace is left for the FORWARDs to reach the leader");
  assert(forward[model] + grace[model] <= decision, "a request is confirmed in time for its decision deadline");
  assert(TIMES_T.relay < forward[model], "relaying is faster than forwarding");
}
assert(2 * decision + sync < BACKSTOP, "the backstop outlasts a SYNC and two instances");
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
