/**
 * What a proposal can cause, computed from its signed steps (protocol section 11, "The effect").
 *
 * Invariant: whichever of the steps are executed, and in whatever order, every gain of a right or a key is listed.
 */
import { hex } from "../../../protocol/base/bytes.ts";
import { LEVEL_NEWEST } from "../../../protocol/base/levels.ts";
import type { Crypto } from "../../../protocol/crypto/contract.ts";
import type { Step } from "../../../protocol/governance/proposal.ts";
import type { StatementType } from "../../../protocol/ordering/administration.ts";
import { accessChangeOf } from "../access.ts";
import type { Description, Field } from "../description.ts";
import type { Finding } from "../finding.ts";
import type { NamedView } from "../parties.ts";
import { concernsAccess, jointWriteIn, operationsIn, type Present } from "../present.ts";
import { ownerEffects } from "./owners.ts";
import type { Effect } from "./phrases.ts";
import { PossibleStates } from "./possible-states.ts";
import { nameEffects, rightsEffects, ruleEffects } from "./rights.ts";
import { seatEffects } from "./seats.ts";
import { predictUsage } from "./usage.ts";
import { unknownIn, writeEffects } from "./writes.ts";

export const EFFECTS_UNKNOWN = "EFFECTS_UNKNOWN";

interface Proposed {
  readonly steps: readonly Step[];
  /** One for each step. */
  readonly described: readonly Description[];
  readonly before: NamedView;
  /** Each view that the steps make, or else the present one, with the final names. */
  readonly stages: readonly NamedView[];
  readonly level: number | null;
  readonly present: Present | null | undefined;
}

/** Gains come first, so that a shortened list cannot hide them. */
const GAINS = ["SEATS", "RIGHTS_GAINED", "RULE", "OFFER", "OWNER", "USAGE_MOVED", "QUOTA_LIFTED", "NAME"];
const ORDER = [
  "UNKNOWN_STEP",
  EFFECTS_UNKNOWN,
  "PARTIAL_GAINS",
  ...GAINS,
  "SUCCESSOR",
  "HISTORY",
  "QUOTA",
  "USAGE",
  "OWNER_LOST",
  "DATA",
  "SETTING",
  "RIGHTS_LOST",
];

/** The code under which a step's own title is its effect; null if its effects are computed. */
const TITLED: Readonly<Record<StatementType, string | null>> = {
  reconfigure: "SETTING",
  invite: null,
  grant: null,
  revoke: null,
  name: null,
  apply: null,
  list: null,
  upgrade: "SETTING",
  limit: "SETTING",
  encryption: "SETTING",
  move: "SETTING",
  history: "HISTORY",
};

export function effectsOf(crypto: Crypto, proposed: Proposed): { effects: Finding[]; warnings: Finding[] } {
  const unknown = unknownParts(proposed);
  const { steps, present } = proposed;
  const possible = present?.state ? new PossibleStates(crypto, present.state, steps) : null;
  const usage = usageFindings(proposed, possible);
  const all: Effect[] = [
    ...unknown,
    ...seatEffects(proposed.before, proposed.stages),
    ...accessEffects(proposed, possible),
    ...usage.effects,
    ...titledEffects(proposed),
  ];
  const isPartialGain = ({ code, partial }: Effect): boolean => partial === true && GAINS.includes(code);
  const rankOf = (effect: Effect): number =>
    isPartialGain(effect)
      ? ORDER.indexOf(PARTIAL_GAINS.code)
      : ORDER.indexOf(effect.code) + (effect.partial ? ORDER.length : 0);
  return {
    effects: findingsOf(all.toSorted((a, b) => rankOf(a) - rankOf(b))),
    warnings: findingsOf([...unknown, ...(all.some(isPartialGain) ? [PARTIAL_GAINS] : []), ...usage.warnings]),
  };
}

function findingsOf(effects: readonly Effect[]): Finding[] {
  const all = effects.map(({ code, text, partial }) => ({
    code,
    text: partial ? `if only some steps run: ${text}` : text,
  }));
  return [...new Map(all.map((finding) => [finding.text, finding])).values()];
}

function usageFindings({ steps, present }: Proposed, possible: PossibleStates | null): ReturnType<typeof predictUsage> {
  const usage = present?.usage;
  if (possible && usage) return predictUsage(possible, steps, usage);
  const text =
    "the usage could not be read, so it is not known whether a quota will be exceeded or the history shortened";
  return { effects: [], warnings: usage === null ? [{ code: "USAGE_UNKNOWN", text }] : [] };
}

const PARTIAL_GAINS: Finding = {
  code: "PARTIAL_GAINS",
  text: "some of its steps together give more than all of them, and whoever has the approvals chooses which steps run; see the effects",
};

function unknownParts({ steps, described, level }: Proposed): Finding[] {
  const texts = steps.flatMap((step, at) => {
    const reasons = described[at]?.fault ? ["it is invalid"] : unknownIn(jointWriteIn(step));
    return reasons.map((reason) => `the effect of step ${at + 1} is not known: ${reason}`);
  });
  if (level !== null && level > LEVEL_NEWEST)
    texts.push(`the cluster is at level ${level}, where the steps may have effects that this release does not know`);
  return texts.map((text) => ({ code: "UNKNOWN_STEP", text }));
}

function accessEffects({ steps, before, stages, present }: Proposed, possible: PossibleStates | null): Effect[] {
  if (!steps.some(concernsAccess)) return [];
  const operations = steps.flatMap(operationsIn);
  if (!present || !possible) {
    const text =
      "the present rights, owners and usage are not known here, so their changes and a loss of history are not shown";
    return [{ code: EFFECTS_UNKNOWN, text }, ...writeEffects(operations, null)];
  }
  const views = [before, ...stages].map(({ view }) => view);
  return [
    ...rightsEffects(possible),
    ...nameEffects(possible, views),
    ...ruleEffects(possible),
    ...ownerEffects(possible, present),
    ...writeEffects(operations, { possible, contents: present }),
  ];
}

/** The proposal's title says all about a single step, and about a series of upgrades. */
function titledEffects({ steps, described }: Proposed): Effect[] {
  if (steps.length === 1 || steps.every(({ type }) => type === "upgrade")) return [];
  return steps.flatMap((step, at) => {
    const { title: text, fault } = described[at] as Description;
    const code = jointWriteIn(step)?.type === "compact" ? "HISTORY" : TITLED[step.type];
    return code === null || fault !== null ? [] : [{ code, text }];
  });
}

/** The keys that the proposal would trust for the first time, at any stage. */
export function keysToConfirm(crypto: Crypto, { steps, before, stages, present }: Proposed): Field[] {
  const known = new Set([...before.view.members.map(({ signKey }) => signKey), ...before.view.administrators].map(hex));
  for (const { id } of present?.clients ?? []) known.add(id);
  const granted = steps
    .flatMap((step) => accessChangeOf(crypto, step) ?? [])
    .flatMap((change) => (change.type === "grant" ? [change.key] : []));
  const keys: (readonly [role: string, key: string])[] = [
    ...stages.flatMap(({ view }) => view.members.map(({ id, signKey }) => [`replica ${id}`, hex(signKey)] as const)),
    ...stages.flatMap(({ view }) => view.administrators.map((key) => ["administrator", hex(key)] as const)),
    ...granted.map((id) => ["client", id] as const),
  ];
  const { names } = stages.at(-1) ?? before;
  return [...new Map(keys.map((each) => [String(each), each])).values()]
    .filter(([, key]) => !known.has(key))
    .map(([role, key]) => ({ label: names.has(key) ? `${role} of ${names.get(key)}` : role, value: key }));
}
