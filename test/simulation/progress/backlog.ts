/**
 * Requests that a faulty member puts ahead of a correct client's call at the other members, as data. backlog-maker.ts
 * sends them.
 */
import type { Random } from "../random.ts";
import { OWN_ACCOUNTS } from "./accounts.ts";
import { allPeers, drawPeers, type Peers, type Setting } from "./peers.ts";

export interface Backlog {
  /** It is built once: when the fault begins, or when a correct client's large request reaches the liar. */
  readonly trigger: "start" | "call";
  readonly peers: Peers;
  /**
   * Before the fault begins, it keeps the large requests of correct clients instead of ordering them. They go first.
   */
  readonly hoards: boolean;
  /** How many of its accounts add a small request, and then a large one. */
  readonly smallRequests: number;
  readonly largeRequests: number;
  readonly largeBytes: number;
  /** With "client", its accounts send their large requests themselves, as far as a peer has room. */
  readonly largeRoute: "forward" | "client";
  /** It keeps announcing the large requests, which makes them urgent. */
  readonly announces: boolean;
  /** It forwards the triggering request right behind the others, which fixes that request's place. */
  readonly forwardsCall: boolean;
  /** When it orders the hoarded and the small requests, and when the large ones; null for never. */
  readonly servesAfterMs: number | null;
  readonly servesLargeAfterMs: number | null;
}

export function drawBacklog(random: Random, setting: Setting): Backlog {
  const all = allPeers(setting);
  const largeBytes = random.pick([40_000, 900_000, 2_090_000, 2_090_000, 2_090_000]);
  // More of the largest would take much real time.
  const largeRequests = random.chance(0.5) ? 0 : largeBytes > 1_000_000 ? 4 : OWN_ACCOUNTS;
  return {
    // Memory must be full before a call arrives, and a place in the queue is fixed when it does.
    trigger: random.chance(largeRequests > 0 ? 0.75 : 0.15) ? "start" : "call",
    peers: random.pick([all, all, all, drawPeers(random, setting)]),
    hoards: random.chance(0.75),
    smallRequests: random.pick([0, 3, OWN_ACCOUNTS, OWN_ACCOUNTS, OWN_ACCOUNTS, OWN_ACCOUNTS]),
    largeRequests,
    largeBytes,
    largeRoute: random.pick(["forward", "client", "client", "client"]),
    announces: random.chance(0.8),
    forwardsCall: random.chance(0.8),
    servesAfterMs: random.pick([400, 1_700, 1_700, 1_700, 3_900, null]),
    servesLargeAfterMs: random.pick([1_700, 45_000, null, null, null]),
  };
}
