/** What a faulty member does, as data that can be drawn, mutated and replayed. liar.ts carries it out. */
import type { MessageType } from "../../../protocol/ordering/messages.ts";
import type { BulkType } from "../../../protocol/ordering/progress.ts";
import type { Random } from "../random.ts";
import { OWN_ACCOUNTS } from "./accounts.ts";
import { type Accusation, drawAccusation, drawLateAccusation } from "./accusation.ts";
import { type Backlog, drawBacklog } from "./backlog.ts";
import { FALSE_ANSWERS, type FalseAnswers } from "./false-answers.ts";
import { drawFlood, drawForgery, drawTwin, type Forgery, fillsResults } from "./forgery.ts";
import { allPeers, drawPeers, type Peers, type Setting } from "./peers.ts";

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
  sync: ["SYNC"],
  transfer: ["OFFER", "MANIFEST", "CHUNK", "ROOT"],
  chunks: ["CHUNK"],
  replies: ["REPLY_MACS"],
} as const satisfies Record<string, readonly MessageType[]>;

export type Group = keyof typeof GROUPS | "all";

const REQUEST_CLASSES = ["small", "large", "statement", "read", "renewal"] as const;
export type RequestClass = (typeof REQUEST_CLASSES)[number];

/**
 * The first rule that matches a message applies. "old" substitutes an earlier message of the same type, "fork" a
 * different batch for each peer, and "garble" wrong MACs in the envelopes.
 */
export interface Rule {
  readonly peers: Peers;
  readonly group: Group;
  readonly action: "drop" | "delay" | "repeat" | "old" | "junk" | "fork" | "garble";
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
  readonly forgeries: readonly Forgery[];
  readonly accusations: readonly Accusation[];
  readonly backlog: Backlog | null;
  /** Its proposals tell the followers to send their replies to it, instead of to the client. */
  readonly collects: boolean;
  /** The rate of its links to these peers. */
  readonly pace: { readonly peers: Peers; readonly mbit: number } | null;
  /** What correct clients get from it. */
  readonly answers: "all" | "none" | "late" | "unreachable";
  readonly lateAnswerMs: number;
  readonly falseAnswers: FalseAnswers | null;
  /** The rate of its connections with correct clients, in both directions. */
  readonly clientMbit: number | null;
  /** Which of the correct clients' requests in `ignoredClasses` it leaves out of its batches. */
  readonly ignores: "none" | "all" | "some";
  readonly ignoredClasses: readonly RequestClass[];
  /** After this time it proposes an ignored request after all; null for never. */
  readonly servesAfterMs: number | null;
  /** As a leader it orders empty batches this often; 0 for never. */
  readonly emptyEveryMs: number;
  readonly asksForChange: boolean;
  /** The delay of the STOPs that its replica sends; null if they are lost. */
  readonly resignsAfterMs: number | null;
  /** As a donor it offers a false checkpoint with this many chunks of 1 MB; 0 for the true one. */
  readonly falseChunks: number;
  readonly load: Load | null;
  /** The rate at which its clients send. A slow upload holds its grant. */
  readonly loadMbit: number | null;
  /** The members that its clients do not talk to. */
  readonly loadAvoids: Peers;
}

export const HONEST: Policy = {
  rules: [],
  noise: [],
  forgeries: [],
  accusations: [],
  backlog: null,
  collects: false,
  pace: null,
  answers: "all",
  lateAnswerMs: 900,
  falseAnswers: null,
  clientMbit: null,
  ignores: "none",
  ignoredClasses: REQUEST_CLASSES,
  servesAfterMs: null,
  emptyEveryMs: 0,
  asksForChange: false,
  resignsAfterMs: 0,
  falseChunks: 0,
  load: null,
  loadMbit: null,
  loadAvoids: 0,
};

/** It sends nothing that a leader must, but does not count as silent. */
export const MUTE: Policy = {
  ...HONEST,
  rules: [{ peers: 0xff, group: "batches", action: "drop", delayMs: 0, share: 1 }],
  resignsAfterMs: null,
};

/** Just below the deadlines that default settings give, and beyond them. */
const DELAYS_MS = [20, 200, 400, 900, 900, 1_900, 1_900, 3_900, 5_000, 7_900, 12_000, 19_000, 26_000, 45_000];

function drawRule(random: Random, setting: Setting): Rule {
  const lies = setting.mode === "bft" ? (["old", "junk", "fork", "garble"] as const) : [];
  return {
    peers: drawPeers(random, setting),
    group: random.pick(["all", "proposals", "batches", "batches", ...(Object.keys(GROUPS) as Group[])]),
    action: random.pick(["drop", "drop", "delay", "delay", "repeat", ...lies]),
    delayMs: random.pick(DELAYS_MS),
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
  const valueBytes = random.pick([100, 100, 100, 3_000, 100_000, 100_000, 1_400_000]);
  return {
    clients: random.pick(valueBytes > 100_000 ? [1, 1, 3] : [1, 3, OWN_ACCOUNTS]),
    callers: valueBytes > 3_000 ? 1 : random.pick([1, 1, 8]),
    valueBytes,
    pauseMs: random.pick([100, 400, 1_500]),
    signed: random.chance(0.5),
  };
}

function some<T>(random: Random, most: number, draw: () => T): T[] {
  return Array.from({ length: random.below(most + 1) }, draw);
}

function drawPace(random: Random, setting: Setting): Policy["pace"] {
  // The minimum rate of a link is 1.33 Mbit/s with four members, and 2 with three.
  const mbit = (4 / (setting.n - 1)) * random.pick([0.05, 0.3, 1.05, 1.05, 1.05, 3]);
  return { peers: random.pick([allPeers(setting), drawPeers(random, setting)]), mbit };
}

/** A member in crash mode only loses, delays and repeats messages. */
function drawOmissions(random: Random, setting: Setting): Policy {
  return {
    ...HONEST,
    rules: some(random, 3, () => drawRule(random, setting)),
    pace: random.chance(0.4) ? drawPace(random, setting) : null,
    answers: random.pick(["all", "all", "all", "none", "none", "late", "unreachable"]),
    lateAnswerMs: random.pick(DELAYS_MS),
    clientMbit: random.chance(0.2) ? random.pick([0.005, 0.015, 0.1, 1]) : null,
    emptyEveryMs: random.pick([0, 0, 0, 0, 100, 700, 1_500]),
    resignsAfterMs: random.pick([0, null, random.pick(DELAYS_MS)]),
    load: random.chance(0.4) ? drawLoad(random) : null,
    loadMbit: random.pick([null, null, null, 0.01, 0.3, 2]),
    loadAvoids: random.pick([0, 0, 0, 1 << random.below(setting.n)]),
  };
}

function drawLies(random: Random, setting: Setting): Policy {
  const someClasses = REQUEST_CLASSES.filter(() => random.chance(0.5));
  return {
    ...drawOmissions(random, setting),
    noise: some(random, 2, () => drawNoise(random, setting)),
    forgeries: some(random, 2, () => drawForgery(random, setting)),
    accusations: random.chance(0.25) ? [drawAccusation(random, setting)] : [],
    backlog: random.chance(0.1) ? drawBacklog(random, setting) : null,
    collects: random.chance(0.3),
    ignores: random.pick(["none", "none", "all", "some"]),
    ignoredClasses: random.pick([REQUEST_CLASSES, someClasses, ["large", "statement"]]),
    servesAfterMs: random.chance(0.25) ? random.pick(DELAYS_MS) : null,
    falseAnswers: random.chance(0.35) ? random.pick(Object.keys(FALSE_ANSWERS) as FalseAnswers[]) : null,
    asksForChange: random.chance(0.3),
    falseChunks: random.pick([0, 1, 8]),
  };
}

/**
 * Most lies get a leader replaced at once, which hides the others. This liar keeps deciding batches, and attacks
 * through requests.
 */
function drawStealth(random: Random, setting: Setting): Policy {
  const lies = drawLies(random, setting);
  const forgeries = [drawForgery(random, setting), ...lies.forgeries];
  const policy: Policy = {
    ...lies,
    rules: random.chance(0.25) ? lies.rules.slice(0, 1) : [],
    noise: [],
    forgeries,
    pace: random.chance(0.5) ? lies.pace : null,
    ignores: "all",
    emptyEveryMs: random.pick([100, 700, 700, 1_500, 1_500]),
    resignsAfterMs: null,
    load: random.chance(0.5) ? lies.load : null,
  };
  // The forger can afford only a few batches of large results, so these must last.
  const spares = forgeries.some((each) => fillsResults(each) && each.route === "batch");
  return spares ? { ...policy, ignoredClasses: ["read"], servesAfterMs: 1_900 } : policy;
}

/** This liar has one means of attack, so that no other lie gets it replaced first. */
function drawFocused(random: Random, setting: Setting): Policy {
  const quiet = { ...HONEST, resignsAfterMs: null, emptyEveryMs: random.pick([700, 1_500, 1_500]) };
  if (random.chance(0.15)) return { ...quiet, ignores: "all", forgeries: [drawTwin(random, setting)] };
  if (random.chance(0.3)) return { ...quiet, ignores: "all", accusations: [drawLateAccusation(random, setting)] };
  if (random.chance(0.5)) {
    const ignoredClasses = random.pick<Policy["ignoredClasses"]>([REQUEST_CLASSES, ["large"]]);
    return { ...quiet, backlog: drawBacklog(random, setting), ignores: "all", ignoredClasses };
  }
  const accusing = { ...quiet, accusations: [drawAccusation(random, setting)] };
  // It withholds either the ordering or the replies.
  if (random.chance(0.5)) return { ...accusing, ignores: "all" };
  return { ...accusing, collects: random.chance(0.8), answers: "none" };
}

export function drawPolicy(random: Random, setting: Setting): Policy {
  if (setting.mode === "cft") return drawOmissions(random, setting);
  if (random.chance(0.4)) return drawFocused(random, setting);
  return random.chance(0.55) ? drawStealth(random, setting) : drawLies(random, setting);
}

/**
 * It makes one peer demand signatures from the correct client, and floods the others, which must then forward its
 * request.
 */
export function drawFloodPolicy(random: Random, setting: Setting): Policy {
  const accusation = drawAccusation(random, setting);
  const one = 1 << random.pick([0, 2, 3]);
  const aimed: Accusation = { trigger: "start", delayMs: 0, proposesTo: one, stopsTo: one, named: "victim" };
  return {
    ...HONEST,
    ignores: "all",
    resignsAfterMs: null,
    emptyEveryMs: random.pick([0, 0, 1_500]),
    accusations: [random.chance(0.7) ? aimed : accusation],
    forgeries: [drawFlood(random, setting, allPeers(setting) - one)],
  };
}

/** A slow donor, which the other draws rarely give. */
export function drawDonorPolicy(random: Random, setting: Setting): Policy {
  const policy = drawPolicy(random, setting);
  const pace = { peers: allPeers(setting), mbit: random.pick([0.03, 0.16, 0.4, 0.7]) };
  const falseChunks = setting.mode === "bft" ? random.pick([0, 1, 8, 8]) : 0;
  return { ...policy, noise: [], pace, falseChunks };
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
  const part = random.pick([
    "rules",
    "rules",
    "noise",
    "forgeries",
    "forgeries",
    "load",
    "focus",
    "focus",
    "any",
    "any",
  ]);
  if (part === "focus" && policy.backlog)
    return { ...policy, backlog: crossed(random, policy.backlog, drawBacklog(random, setting)) };
  if (part === "focus" && setting.mode === "bft")
    return { ...policy, accusations: mutatedList(random, policy.accusations, drawAccusation(random, setting)) };
  if (part === "rules") return { ...policy, rules: mutatedList(random, policy.rules, drawRule(random, setting)) };
  if (part === "noise" && setting.mode === "bft")
    return { ...policy, noise: mutatedList(random, policy.noise, drawNoise(random, setting)) };
  if (part === "forgeries" && setting.mode === "bft")
    return { ...policy, forgeries: mutatedList(random, policy.forgeries, drawForgery(random, setting)) };
  if (part === "load" && policy.load) return { ...policy, load: crossed(random, policy.load, drawLoad(random)) };
  return crossed(random, policy, drawPolicy(random, setting));
}
