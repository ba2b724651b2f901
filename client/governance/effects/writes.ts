/** The effects of joint writes that follow from each operation alone. The present state only adds detail. */
import { hex, latin1 } from "../../../protocol/base/bytes.ts";
import type { JointOperation, JointWrite } from "../../../protocol/governance/joint-write.ts";
import { isPartyName } from "../../../protocol/governance/names.ts";
import {
  EVERY_PARTY,
  OFFER_PREFIX,
  QUOTA_PREFIX,
  RESERVED_PREFIX,
  RULE_PREFIX,
  SUCCESSOR_PREFIX,
} from "../../../protocol/governance/rules.ts";
import { type KeyRange, overlaps, rangeOfKey, rangeOfPrefix } from "../../../protocol/store/key-ranges.ts";
import { rangeText } from "../../../protocol/store/refusal-text.ts";
import { type Comparison, KEY_COUNT_TARGET, RELATIONS } from "../../../protocol/store/store-commands.ts";
import { formatBytes } from "../../base/text.ts";
import { rangeOf } from "../after-steps.ts";
import { type Contents, ownersIn } from "./owners.ts";
import { append, type Effect, quotedKey } from "./phrases.ts";
import type { PossibleStates } from "./possible-states.ts";

export interface Known {
  readonly possible: PossibleStates;
  readonly contents: Contents;
}

const partyText = (name: string): string => (isPartyName(name) ? name : quotedKey(name));

export function writeEffects(operations: readonly JointOperation[], known: Known | null): Effect[] {
  const effects: Effect[] = [];
  const keysByVerb = new Map<string, string[]>();
  for (const operation of operations) {
    const range = rangeOf(operation);
    const value = operation.type === "put" ? latin1(operation.value) : null;
    const meaning = operation.type === "deleteRange" ? null : meaningOf(range.from, value, known);
    if (meaning) effects.push(...meaning);
    else append(keysByVerb, value === null ? "deletes" : "writes", rangeText(range, quotedKey));
    if (operation.type === "deleteRange") effects.push(...deletedPolicy(range, known));
  }
  return [
    ...effects,
    ...(mayEndPolicy(operations, known) ? [POLICY_ENDS] : []),
    ...(known ? [...disowned(operations, known), ...freed(operations, known)] : []),
    ...[...keysByVerb].map(([verb, keys]) => ({ code: "DATA", text: `it ${verb} ${[...new Set(keys)].join(", ")}` })),
  ];
}

/** The parts of a joint write to which a later release may give a meaning. */
export function unknownIn(write: JointWrite | null): string[] {
  if (write?.type !== "txn") return [];
  const isKnown = (key: string): boolean =>
    [RULE_PREFIX, QUOTA_PREFIX, OFFER_PREFIX, SUCCESSOR_PREFIX].some((prefix) => key.startsWith(prefix));
  const keys = write.operations
    .flatMap((operation) => (operation.type === "put" ? [latin1(operation.key)] : []))
    .filter((key) => key.startsWith(RESERVED_PREFIX) && !isKnown(key));
  const isOdd = ({ target, relation }: Comparison): boolean =>
    target > KEY_COUNT_TARGET || relation >= RELATIONS.length;
  return [
    ...(keys.length > 0 ? [`this release does not know the reserved keys ${keys.map(quotedKey).join(", ")}`] : []),
    ...(write.conditions.some(isOdd) ? ["this release does not know one of its comparisons"] : []),
  ];
}

/** Null for an ordinary key. */
function meaningOf(key: string, value: string | null, known: Known | null): Effect[] | null {
  if (key.startsWith(OFFER_PREFIX) && value !== null)
    return [offerEffect(key.slice(OFFER_PREFIX.length), value, known)];
  if (key.startsWith(QUOTA_PREFIX)) return quotaEffects(key.slice(QUOTA_PREFIX.length), value);
  if (key.startsWith(SUCCESSOR_PREFIX)) {
    const heir = value === null ? "nobody" : partyText(value);
    const party = partyText(key.slice(SUCCESSOR_PREFIX.length));
    return [{ code: "SUCCESSOR", text: `whenever ${party} is not a party, its keys and leases belong to ${heir}` }];
  }
  if (!key.startsWith(RULE_PREFIX)) return null;
  const text = `the rule for ${quotedKey(key.slice(RULE_PREFIX.length))} will be ${value === null ? "deleted" : quotedKey(value)}`;
  return known ? [] : [{ code: "RULE", text }];
}

/** Shown even if the key has no `owned` rule, because it can get one later. */
function offerEffect(key: string, addressee: string, known: Known | null): Effect {
  const [writer] = known?.contents.of(rangeOfKey(key))?.writers ?? [];
  const owner = known && writer && ownersIn(known.possible.before, key)(hex(writer.id));
  return { code: "OFFER", text: `${partyText(addressee)} may take ${quotedKey(key)} from ${owner ?? "any owner"}` };
}

const UNPROTECTED_HISTORY: Effect = {
  code: "HISTORY",
  text: "without a default quota, clients may delete the history, and those without a party may add data",
};

const POLICY_ENDS: Effect = {
  code: "RULE",
  text: 'if no rule, quota or successor is left, clients with all rights may revoke the leases of every party, and keys under ".quorate/" are ordinary',
};

function mayEndPolicy(operations: readonly JointOperation[], known: Known | null): boolean {
  const rules = known?.possible.rules;
  if (rules?.keys.some((prefix) => !rules.of(prefix).includes(null))) return false;
  return operations.some((operation) => operation.type !== "put" && reachesPolicy(rangeOf(operation)));
}

export function reachesPolicy(range: KeyRange): boolean {
  return [RULE_PREFIX, QUOTA_PREFIX, SUCCESSOR_PREFIX].some((prefix) => overlaps(range, rangeOfPrefix(prefix)));
}

function quotaEffects(party: string, value: string | null): Effect[] {
  const isDefault = party === EVERY_PARTY;
  const which = isDefault ? "the default quota" : `the quota of ${partyText(party)}`;
  const size = value === null ? "deleted" : /^\d+$/.test(value) ? formatBytes(Number(value)) : quotedKey(value);
  return [
    { code: "QUOTA", text: `${which} will be ${size}` },
    ...(isDefault && value === null ? [UNPROTECTED_HISTORY] : []),
  ];
}

function deletedPolicy(range: KeyRange, known: Known | null): Effect[] {
  const reaches = (prefix: string): boolean => overlaps(range, rangeOfPrefix(prefix));
  const deleted = (code: string, what: string): Effect => {
    return { code, text: `the ${what} among ${rangeText(range, quotedKey)} will be deleted` };
  };
  return [
    ...(reaches(RULE_PREFIX) && !known ? [deleted("RULE", "rules")] : []),
    ...(reaches(SUCCESSOR_PREFIX) ? [deleted("SUCCESSOR", "successors")] : []),
    ...(reaches(QUOTA_PREFIX) ? [deleted("QUOTA", "quotas")] : []),
    ...(overlaps(range, rangeOfKey(QUOTA_PREFIX + EVERY_PARTY)) ? [UNPROTECTED_HISTORY] : []),
  ];
}

/** A key that a joint write puts or deletes has no owner afterwards. */
function disowned(operations: readonly JointOperation[], { possible: { before }, contents }: Known): Effect[] {
  const owned = before.rules.filter(({ kind }) => kind === "owned").map(({ prefix }) => prefix);
  const ownerOf = ownersIn(before, owned[0] ?? "");
  const keysByOwner = new Map<string, string[]>();
  for (const operation of operations) {
    const range = rangeOf(operation);
    if (!owned.some((prefix) => overlaps(range, rangeOfPrefix(prefix)))) continue;
    const found = contents.of(range);
    const isKnown = found !== undefined && found.changingKeys === undefined && !found.more;
    const owners = isKnown ? found.writers.flatMap(({ id }) => ownerOf(hex(id)) ?? []) : ["any present owner"];
    const what = `${operation.type === "deleteRange" ? "its keys in the deleted range from " : ""}${quotedKey(range.from)}`;
    for (const owner of new Set(owners)) append(keysByOwner, owner, what);
  }
  return [...keysByOwner].map(([owner, keys]) => ({
    code: "OWNER_LOST",
    text: `${owner} will no longer own ${keys.join(", ")}`,
  }));
}

/** Under `owned` and `append`, a deletion lets any client write a key that only its owner, or nobody, could write. */
function freed(operations: readonly JointOperation[], { possible: { rules } }: Known): Effect[] {
  const guarded = rules.keys.filter((prefix) => rules.of(prefix).some((rule) => rule && rule.kind !== "joint"));
  const ranges = operations
    .filter(({ type }) => type !== "put")
    .map(rangeOf)
    .filter((range) => guarded.some((prefix) => overlaps(range, rangeOfPrefix(prefix))));
  const keys = ranges.map((range) => rangeText(range, quotedKey)).join(", ");
  return ranges.length === 0 ? [] : [{ code: "OWNER", text: `after their deletion, any party may create ${keys}` }];
}
