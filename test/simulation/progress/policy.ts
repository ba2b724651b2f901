/** What a faulty member does, as data that can be drawn, mutated and replayed. liar.ts carries it out. */
import type { MessageType } from "../../../protocol/ordering/messages.ts";
import type { BulkType } from "../../../protocol/ordering/progress.ts";
import type { Mode } from "../../../protocol/ordering/view.ts";
import type { Random } from "../random.ts";

export const GROUPS = {
  proposals: ["PROPOSE"],
  batches: ["PROPOSE", "SYNC", "BATCH", "HISTORY"],
  log: ["BATCH", "HISTORY"],
  writes: ["WRITE"],
  accepts: ["ACCEPT"],
  votes: ["WRITE", "ACCEPT"],
  status: ["STATUS"],
  forwards: ["FORWARD", "ANNOUNCE", "FETCH_REQUESTS"],
  vouching: ["ASK", "HAVE"],
  change: ["STOP", "STOPDATA", "SYNC"],
  replies: ["REPLY_MACS"],
} as const satisfies Record<string, readonly MessageType[]>;

export type Group = keyof typeof GROUPS | "all";

/** A bit for each member. */
type Peers = number;

/** The first rule that matches a message applies. "old" substitutes an earlier message of the same type. */
export interface Rule {
  readonly peers: Peers;
  readonly group: Group;
  readonly action: "drop" | "delay" | "repeat" | "old" | "junk";
  readonly delayMs: number;
  /** The fraction of the matching messages that are affected. */
  readonly share: number;
}

/** Meaningless messages, sent unasked. */
export interface Noise {
  readonly peers: Peers;
  readonly type: Extract<BulkType, "PROPOSE" | "SYNC" | "BATCH" | "HISTORY">;
  readonly bytes: number;
  readonly everyMs: number;
}

/** Clients that write in a closed loop, each with an account of its own. */
export interface Load {
  readonly clients: number;
  readonly callers: number;
  readonly valueBytes: number;
  readonly pauseMs: number;
  /** Signed requests go to all replicas. */
  readonly signed: boolean;
}

export interface Policy {
  readonly rules: readonly Rule[];
  readonly noise: readonly Noise[];
  /** The rate of its links to these peers. */
  readonly pace: { readonly peers: Peers; readonly mbit: number } | null;
  /** What the correct client gets from it. */
  readonly answers: "all" | "none" | "late" | "unreachable";
  /** Which requests of the correct client it never proposes. */
  readonly ignores: "none" | "all" | "some";
  /** As a leader it orders empty batches this often; 0 for never. */
  readonly emptyEveryMs: number;
  readonly asksForChange: boolean;
  readonly load: Load | null;
}

export interface Setting {
  readonly n: number;
  readonly mode: Mode;
}

/** With the correct client, there are at most ten accounts. */
const OWN_CLIENTS = [1, 3, 9];

function drawPeers(random: Random, { n }: Setting): Peers {
  const all = 2 ** n - 1;
  return random.pick([all, 1 << random.below(n), 1 << random.below(n), 1 + random.below(all)]);
}

function drawRule(random: Random, setting: Setting): Rule {
  const lies = setting.mode === "bft" ? (["old", "junk"] as const) : [];
  return {
    peers: drawPeers(random, setting),
    group: random.pick(["all", "proposals", "batches", "batches", ...(Object.keys(GROUPS) as Group[])]),
    action: random.pick(["drop", "drop", "delay", "delay", "repeat", ...lies]),
    delayMs: random.pick([20, 200, 400, 900, 1_900, 5_000]),
    share: random.pick([1, 1, 1, 0.5, 0.1]),
  };
}

function drawNoise(random: Random, setting: Setting): Noise {
  return {
    peers: drawPeers(random, setting),
    type: random.pick(["PROPOSE", "PROPOSE", "PROPOSE", "SYNC", "BATCH", "HISTORY"]),
    bytes: random.pick([100, 10_000, 10_000, 100_000]),
    everyMs: random.pick([100, 200, 900]),
  };
}

function drawLoad(random: Random): Load {
  const valueBytes = random.pick([100, 100, 100, 3_000, 100_000, 1_400_000]);
  return {
    clients: random.pick(OWN_CLIENTS),
    callers: valueBytes > 3_000 ? 1 : random.pick([1, 1, 8]),
    valueBytes,
    pauseMs: random.pick([100, 400, 1_500]),
    signed: random.chance(0.5),
  };
}

function some<T>(random: Random, most: number, draw: () => T): T[] {
  return Array.from({ length: random.below(most + 1) }, draw);
}

/** A member in crash mode only loses, delays and repeats messages. */
export function drawPolicy(random: Random, setting: Setting): Policy {
  const lies = setting.mode === "bft";
  // The minimum rate of a link is 1.33 Mbit/s with four members, and 2 with three.
  const mbit = (4 / (setting.n - 1)) * random.pick([0.05, 0.3, 1.05, 1.05, 1.05, 3]);
  return {
    rules: some(random, 3, () => drawRule(random, setting)),
    noise: lies ? some(random, 2, () => drawNoise(random, setting)) : [],
    pace: random.chance(0.4) ? { peers: random.pick([2 ** setting.n - 1, drawPeers(random, setting)]), mbit } : null,
    answers: random.pick(["all", "all", "none", "none", "late", "unreachable"]),
    ignores: lies ? random.pick(["none", "none", "all", "some"]) : "none",
    emptyEveryMs: random.pick([0, 0, 0, 0, 100, 100, 1_500]),
    asksForChange: lies && random.chance(0.3),
    load: random.chance(0.5) ? drawLoad(random) : null,
  };
}

/** One field from `fresh`, the others from `old`. */
export function crossed<T extends object>(random: Random, old: T, fresh: T): T {
  const field = random.pick(Object.keys(old)) as keyof T;
  return { ...old, [field]: fresh[field] };
}

function mutatedList<T extends object>(random: Random, list: readonly T[], fresh: T): T[] {
  const at = random.below(list.length + 1);
  const old = list[at];
  if (!old) return [...list, fresh].slice(-6);
  return random.chance(0.25) ? list.toSpliced(at, 1) : list.with(at, crossed(random, old, fresh));
}

export function mutatedPolicy(random: Random, policy: Policy, setting: Setting): Policy {
  const part = random.pick(["rules", "rules", "noise", "load", "any", "any"]);
  if (part === "rules") return { ...policy, rules: mutatedList(random, policy.rules, drawRule(random, setting)) };
  if (part === "noise" && setting.mode === "bft")
    return { ...policy, noise: mutatedList(random, policy.noise, drawNoise(random, setting)) };
  if (part === "load" && policy.load) return { ...policy, load: crossed(random, policy.load, drawLoad(random)) };
  return crossed(random, policy, drawPolicy(random, setting));
}
