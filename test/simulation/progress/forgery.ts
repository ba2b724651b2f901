/** Requests that a faulty member builds or replays, as data. forger.ts makes them. */
import type { Random } from "../random.ts";
import { allPeers, drawPeers, type Peers, type Setting } from "./peers.ts";

const STATEMENTS = ["expiredStatement", "seenStatement", "unsignedStatement", "foundingUpgrade"] as const;

export interface Forgery {
  /**
   * Built with the keys of its own accounts or with new keys, or a replay of the newest or of any requests that it has
   * seen. A "twin" is built with the client, session and sequence number of a correct client's newest request.
   */
  readonly source: "own" | "madeUp" | "twin" | "newest" | "old";
  /** Of a built request. "commands" are many cheap ones, and "results" asks for the largest reply. */
  readonly content: "put" | "commands" | "results" | "resolve" | (typeof STATEMENTS)[number];
  /** The approximate size of a "put", of "commands" and of an "unsignedStatement". */
  readonly bytes: number;
  /** Of a built request. "reused" repeats one sequence number, and "expiring" has a deadline in a second. */
  readonly numbering: "next" | "newSession" | "gap" | "reused" | "expiring";
  /** Who can authenticate it. With "receiver", each peer gets a request that no other can. */
  readonly validFor: Peers | "receiver";
  readonly signed: boolean;
  /** What it changes in the envelope, which no MAC covers. */
  readonly envelope: "intact" | "collector" | "replier" | "keyless";
  /** "batch" puts them first in its own batches. "promise" announces them, and never delivers. */
  readonly route: "batch" | "forward" | "announce" | "promise";
  readonly peers: Peers;
  readonly count: number;
  /** In batches, the least time between two uses. */
  readonly everyMs: number;
  /**
   * The forger's budget counts only their true size, and another burst follows each copy of a correct client's call.
   */
  readonly floods?: boolean;
}

/** Together they fill the results of a batch. */
const RESULTS_REQUESTS = 8;

export function drawForgery(random: Random, setting: Setting): Forgery {
  const source = random.pick(["own", "own", "own", "own", "madeUp", "madeUp", "twin", "newest", "old"] as const);
  const route = random.pick([
    "batch",
    "batch",
    "batch",
    "forward",
    "forward",
    "forward",
    "announce",
    "promise",
  ] as const);
  const ordered = ["put", "put", "commands", "commands", "commands", "results", "resolve"] as const;
  // Only a statement makes a replica look at a key that is not listed.
  const content = random.chance(source === "madeUp" ? 0.85 : 0.15) ? random.pick(STATEMENTS) : random.pick(ordered);
  const all = allPeers(setting);
  const some = drawPeers(random, setting);
  return {
    source,
    content,
    bytes: random.pick([100, 2_000, 40_000, 40_000, 40_000, 300_000, 1_400_000]),
    numbering: random.pick(["next", "next", "next", "next", "next", "newSession", "gap", "reused", "expiring"]),
    validFor: random.pick(route === "batch" ? [all, all, all, some] : [all, some, "receiver", "receiver"]),
    signed: random.chance(setting.rotation > 0 ? 0.85 : 0.1),
    envelope: random.pick(["intact", "intact", "intact", "intact", "collector", "replier", "keyless"]),
    route,
    peers: random.pick([all, all, drawPeers(random, setting)]),
    count: content === "results" ? RESULTS_REQUESTS : random.pick([1, 1, 4, 16, 100]),
    everyMs: route === "batch" ? random.pick([0, 0, 0, 2_000]) : random.pick([50, 500, 2_000, 2_000, 7_000]),
  };
}

export function drawTwin(random: Random, setting: Setting): Forgery {
  const forgery = drawForgery(random, setting);
  // Only an UPGRADE needs no envelope, so other content soon gets the leader replaced.
  const content = random.chance(0.5) ? "foundingUpgrade" : forgery.content;
  return { ...forgery, source: "twin", content, route: "batch", count: 1, everyMs: random.pick([0, 0, 2_000]) };
}

/** Small forwarded requests that only their receiver can authenticate. */
export function drawFlood(random: Random, setting: Setting, peers: Peers): Forgery {
  const puts = {
    source: "own",
    content: "put",
    bytes: 1,
    numbering: "next",
    signed: false,
    envelope: "intact",
  } as const;
  const rate = { count: random.pick([10, 40, 40]), everyMs: 50, floods: true };
  return {
    ...puts,
    ...rate,
    validFor: "receiver",
    route: "forward",
    peers: random.pick([peers, peers, allPeers(setting)]),
  };
}

export function isBuilt({ source }: Forgery): boolean {
  return source === "own" || source === "madeUp" || source === "twin";
}

export function fillsResults(forgery: Forgery): boolean {
  return isBuilt(forgery) && forgery.content === "results";
}
