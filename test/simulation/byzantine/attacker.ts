/**
 * A Byzantine replica: correct code behind a router that lies. Its character, which says what lies it tells and how
 * often, is drawn once for a seed. Most liars know few tactics and use them often.
 */
import type { Message } from "../../../protocol/ordering/messages.ts";
import type { FaultModel, ReplicaId } from "../../../protocol/ordering/view.ts";
import type { Answer, Attacker, Outgoing } from "../contract.ts";
import type { Random } from "../random.ts";
import { falseChanges } from "./false-changes.ts";
import type { Guild, Sign } from "./guild.ts";
import { encodable } from "./mutate.ts";
import type { Liar, Tactic } from "./tactic.ts";
import { falseCollected, falseHints, falseReplies, lateReplies, mutedReplies } from "./tactics-answers.ts";
import { falseEnvelopes, falseRepliers, falseReplyMacs } from "./tactics-envelopes.ts";
import { delaying, falseHistory, falseStatus, mutation, replaying, swapping, withholding } from "./tactics-general.ts";
import { censoring, slowLeading } from "./tactics-leading.ts";
import { falseStopData, falseSyncs, stopStorm } from "./tactics-synchronization.ts";
import { badDonor, falseImages, falseOffers, falsePrevious, falseRoots } from "./tactics-transfer.ts";
import { equivocation, fabrication, favours, forgery, lateVotes } from "./tactics-voting.ts";

/** Lies to clients, and about what clients sent. */
const ABOUT_CLIENTS = {
  falseRepliers,
  falseEnvelopes,
  falseReplyMacs,
  falseCollected,
  falseReplies,
  falseHints,
  lateReplies,
  mutedReplies,
} as const;

export const TACTICS = {
  ...ABOUT_CLIENTS,
  equivocation,
  fabrication,
  favours,
  forgery,
  lateVotes,
  falseStopData,
  falseSyncs,
  stopStorm,
  withholding,
  replaying,
  mutation,
  swapping,
  falseStatus,
  falseHistory,
  falsePrevious,
  falseOffers,
  falseRoots,
  falseImages,
  badDonor,
  delaying,
  censoring,
  slowLeading,
} as const;
export type TacticName = keyof typeof TACTICS;

const NAMES = Object.keys(TACTICS) as TacticName[];
/** What a leader can do in its turn. */
const LEADING: readonly TacticName[] = ["censoring", "slowLeading"];
const ANYWHERE = NAMES.filter((name) => !LEADING.includes(name) && !(name in ABOUT_CLIENTS));
/** More messages than this in place of one would swamp the run. */
const MULTIPLIED_MAX = 16;

/** How often each lie of a liar is told, and how often all receivers of a message get the same one. */
export interface Character {
  readonly rates: ReadonlyMap<TacticName, number>;
  readonly consistency: number;
}

/** Tactics that support each other. Half of all liars follow such a scheme. */
const SCHEMES: readonly (readonly TacticName[])[] = [
  ["equivocation", "favours", "falseStopData", "falseSyncs"],
  ["equivocation", "falseSyncs", "lateVotes"],
  ["falseStopData", "falseSyncs", "stopStorm"],
  ["falseStopData", "withholding", "favours"],
  ["fabrication", "favours", "withholding"],
  ["falseStatus", "falseHistory"],
  ["falseImages", "falseRoots"],
  ["falseOffers", "badDonor"],
  ["falseOffers", "falseRoots", "falsePrevious", "badDonor"],
];

export function drawCharacter(random: Random, faultModel: FaultModel): Character {
  const rates = new Map<TacticName, number>();
  const scheme = random.chance(0.5) ? random.pick(SCHEMES) : [];
  const tricks = scheme.length > 0 ? random.below(2) : 1 + random.below(5);
  for (const name of scheme) rates.set(name, random.pick([0.3, 0.7, 1]));
  for (let trick = 0; trick < tricks; trick++) rates.set(random.pick(ANYWHERE), random.pick([0.05, 0.3, 0.7, 1]));
  if (faultModel === "malicious" && random.chance(0.5)) rates.set(random.pick(LEADING), random.pick([0.5, 1]));
  return { rates, consistency: random.pick([0, 0.5, 0.9, 1]) };
}

const CLIENT_SCHEMES: readonly (readonly TacticName[])[] = [
  ["falseRepliers", "mutedReplies"],
  ["falseRepliers", "mutedReplies", "falseReplyMacs"],
  ["falseRepliers", "mutedReplies", "falseHints"],
  ["falseRepliers", "falseReplies"],
  ["falseCollected", "falseReplyMacs"],
];

/** With lies that concern clients. Most of these liars tell no others, so that they stay leaders for long. */
export function againstClients({ rates: before, consistency }: Character, random: Random): Character {
  const rates = new Map(random.chance(0.4) ? before : []);
  const scheme = random.chance(0.65) ? random.pick(CLIENT_SCHEMES) : [];
  const tricks = scheme.length > 0 ? random.below(2) : 1 + random.below(3);
  const names = Object.keys(ABOUT_CLIENTS) as TacticName[];
  for (let trick = 0; trick < tricks; trick++) rates.set(random.pick(names), random.pick([0.1, 0.5, 1]));
  const rate = random.pick([0.5, 1, 1, 1]);
  for (const name of scheme) rates.set(name, rate);
  return { rates, consistency };
}

/** In words, for traces. */
export function describe({ rates, consistency }: Character): string {
  return `${[...rates].map(([trick, rate]) => `${trick} ${rate}`).join(", ")}; same to all ${consistency}`;
}

/** Equal for all copies of a broadcast, so that its receivers can be told the same lie. */
function likenessOf(message: Message): string {
  const { type, regency } = message;
  const instance = "instance" in message ? message.instance : 0;
  return `${type} ${regency} ${instance} ${"batch" in message ? message.batch.length : 0}${"digest" in message ? message.digest : ""}`;
}

/** Applies one tactic at its rate. A broadcast mostly becomes the same lie for all. */
class Habit {
  readonly tactic: Tactic;
  readonly rate: number;
  readonly #consistency: number;
  readonly #random: Random;
  #told: { readonly likeness: string; readonly lies: readonly Message[] | null } | null = null;

  constructor(options: { tactic: Tactic; rate: number; consistency: number; random: Random }) {
    this.tactic = options.tactic;
    this.rate = options.rate;
    this.#consistency = options.consistency;
    this.#random = options.random;
  }

  rewrite(outgoing: Outgoing): readonly Outgoing[] {
    const { tactic } = this;
    if (!tactic.rewrite) return [outgoing];
    const { to, message } = outgoing;
    const likeness = likenessOf(message);
    if (this.#told?.likeness === likeness && this.#random.chance(this.#consistency)) {
      return this.#told.lies?.map((lie) => ({ to, message: lie })) ?? [outgoing];
    }
    const lies = this.#random.chance(this.rate) ? tactic.rewrite(outgoing) : null;
    const same = tactic.personal !== true && (lies?.every((lie) => lie.to === to) ?? true);
    this.#told = same ? { likeness, lies: lies?.map((lie) => lie.message) ?? null } : null;
    return lies ?? [outgoing];
  }

  answer(answer: Answer): readonly Answer[] {
    return (this.tactic.answer && this.#random.chance(this.rate) && this.tactic.answer(answer)) || [answer];
  }

  idle(): readonly Outgoing[] {
    return this.tactic.idle && this.#random.chance(this.rate) ? this.tactic.idle() : [];
  }
}

export interface AttackerOptions {
  readonly self: ReplicaId;
  readonly sign: Sign;
  readonly guild: Guild;
  readonly random: Random;
  readonly character: Character;
}

export function attackerOf({ self, sign, guild, random, character }: AttackerOptions): Attacker {
  guild.join(self, sign);
  const others = guild.view.members.map((member) => member.id).filter((id) => id !== self);
  const liar: Liar = { self, others, guild, random };
  const habits: Habit[] = [];
  // In the order of TACTICS, so that messages are invented before any are withheld.
  for (const name of NAMES) {
    const rate = character.rates.get(name);
    const { consistency } = character;
    if (rate !== undefined) habits.push(new Habit({ tactic: TACTICS[name](liar), rate, consistency, random }));
  }
  const sound = (outgoing: readonly Outgoing[], original: Message | null): Outgoing[] =>
    outgoing.flatMap(({ message, ...rest }) => {
      const lie = message === original ? message : encodable(message);
      return lie ? [{ ...rest, message: lie }] : [];
    });
  return {
    rewrite(outgoing) {
      guild.see(self, outgoing.message);
      let sent: readonly Outgoing[] = [outgoing];
      for (const habit of habits) {
        sent = sent.flatMap((one) => habit.rewrite(one)).slice(0, MULTIPLIED_MAX);
      }
      return sound(sent, outgoing.message);
    },
    observe(from, message) {
      guild.see(from, message);
      for (const { tactic } of habits) tactic.observe?.(from, message);
    },
    idle() {
      return sound(
        habits.flatMap((habit) => habit.idle()),
        null,
      );
    },
    answer: (answer) => habits.reduce((sent, habit) => sent.flatMap((one) => habit.answer(one)), [answer]),
    toldTimeMs: (timeMs) => habits.reduce((told, { tactic }) => tactic.toldTimeMs?.(told) ?? told, timeMs),
    shown: (history, lied) => falseChanges(history, { liar: self, lied }),
  };
}
