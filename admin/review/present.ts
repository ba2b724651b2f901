/** What a proposal would replace. None of it is signed, and it may change before the proposal is executed. */

import { latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { decoded, isRejection } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { decodeJointWrite, type JointOperation, type JointWrite } from "../../protocol/governance/joint-write.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import {
  isPolicyOrSuccessorKey,
  OFFER_PREFIX,
  owningKey,
  QUOTA_PREFIX,
  RULE_PREFIX,
  RuleFinder,
  type StoredRule,
  SUCCESSOR_PREFIX,
} from "../../protocol/governance/rules.ts";
import { isOneKey, type KeyRange, overlaps, rangeOfKey, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { JOINT_WRITER } from "../../protocol/store/stamp.ts";
import { type Comparison, KEY_COUNT_TARGET, RELATIONS, TARGETS } from "../../protocol/store/store-commands.ts";
import { type Access, type KnownRemoval, keysIn, type PresentRange } from "./access-state.ts";
import { rangeOf } from "./after-steps.ts";
import type { ClusterUsage } from "./consequences.ts";
import type { PresentHistory } from "./effects/history.ts";
import type { Contents } from "./effects/owners.ts";

/**
 * `of` knows each range that a step writes or offers, the prefix of each rule that it sets, and the ranges whose owners
 * can change.
 */
export interface Present extends Access, Contents {
  readonly rulePrefixes: readonly string[];
  /** The prefixes of `numbered` rules under which a key, present or put by a step, would sort after the next entry. */
  readonly unorderedPrefixes?: readonly string[] | undefined;
  /** Undefined if the steps cannot change it; null if it could not be read. */
  readonly usage?: ClusterUsage | null | undefined;
  /** Likewise. */
  readonly history?: PresentHistory | null | undefined;
  /** Undefined unless a step grants rights to a new client; null if it could not be read. */
  readonly maxClients?: number | null | undefined;
  /** When the retention was last set, if that may be after the steps were made. */
  readonly retentionSetMs?: number | undefined;
  /** By party. Undefined unless a step grants rights, or names an existing client. */
  readonly removals?: ReadonlyMap<string, KnownRemoval> | undefined;
}

export function concernsAccess({ type }: Step): boolean {
  return ["grant", "revoke", "name", "apply", "reconfigure", "upgrade"].includes(type);
}

export function concernsHistory(step: Step): boolean {
  return step.type === "history" || jointWriteIn(step)?.type === "compact";
}

export function reachesPolicy(range: KeyRange): boolean {
  return [RULE_PREFIX, QUOTA_PREFIX, SUCCESSOR_PREFIX].some((prefix) => overlaps(range, rangeOfPrefix(prefix)));
}

export function reachesPolicyOrOffers(range: KeyRange): boolean {
  return reachesPolicy(range) || overlaps(range, rangeOfPrefix(OFFER_PREFIX));
}

/** Below level 7 there is no quota. */
export function concernsUsage(steps: readonly Step[], level: number): boolean {
  const reaches = (operation: JointOperation): boolean =>
    [QUOTA_PREFIX, SUCCESSOR_PREFIX].some((prefix) => overlaps(rangeOf(operation), rangeOfPrefix(prefix)));
  const movesData = ({ type }: Step): boolean => ["grant", "name", "reconfigure", "upgrade"].includes(type);
  return level >= SINCE.rules && (steps.flatMap(operationsIn).some(reaches) || steps.some(movesData));
}

/** Null for other steps, and for malformed ones. */
export function jointWriteIn({ type, body }: Step): JointWrite | null {
  const write = type === "apply" ? decoded(() => decodeJointWrite(body)) : null;
  return write === null || isRejection(write) ? null : write;
}

export function operationsIn(step: Step): readonly JointOperation[] {
  const write = jointWriteIn(step);
  return write?.type === "txn" ? write.operations : [];
}

export function rangesIn(operations: readonly JointOperation[]): KeyRange[] {
  return operations.flatMap((operation) => {
    const range = rangeOf(operation);
    const key = operation.type === "put" ? range.from : "";
    if (key.startsWith(RULE_PREFIX)) return [range, rangeOfPrefix(key.slice(RULE_PREFIX.length))];
    return rangesAtStake([operation]);
  });
}

export function idOf({ from, to }: KeyRange): string {
  return JSON.stringify([from, to]);
}

const idsOf = (conditions: readonly Comparison[]): Set<string> => new Set(conditions.map(rangeOf).map(idOf));

/** The ranges that these operations write, or let a party write by an offer; each once. */
export function rangesAtStake(operations: readonly JointOperation[]): KeyRange[] {
  const ranges = operations.flatMap((operation) => {
    const range = rangeOf(operation);
    const isOffer = operation.type === "put" && range.from.startsWith(OFFER_PREFIX);
    return isOffer ? [range, rangeOfKey(range.from.slice(OFFER_PREFIX.length))] : [range];
  });
  return [...new Map(ranges.map((range) => [idOf(range), range])).values()];
}

/** The names of the folders in which these operations put keys, unless they write the name too. */
export function namesOfPuts(operations: readonly JointOperation[], rules: readonly StoredRule[]): KeyRange[] {
  if (!rules.some(({ variant }) => variant === "per-folder")) return [];
  const finder = new RuleFinder(rules);
  const keys = new Set(operations.filter(({ type }) => type !== "deleteRange").map((each) => rangeOf(each).from));
  const puts = operations.filter(({ type }) => type === "put").map((each) => rangeOf(each).from);
  const names = new Set(puts.flatMap((key) => owningKey(finder.of(key), key) ?? []));
  return [...names].filter((name) => !keys.has(name)).map(rangeOfKey);
}

/** The ranges that the conditions of a step compare, other than single keys. */
export function comparedRangesIn(step: Step): KeyRange[] {
  const write = jointWriteIn(step);
  return write?.type === "txn" ? write.conditions.map(rangeOf).filter((range) => !isOneKey(range)) : [];
}

/**
 * Tells in which ranges these conditions protect later changes from being overwritten. Includes those of
 * `listUnchecked`.
 */
export function guardedBy(
  conditions: readonly Comparison[],
  present: Present | null | undefined,
): (range: KeyRange) => boolean {
  const guards = conditions.filter((condition) => judgeGuard(condition, present) !== "weak");
  const ids = idsOf(guards);
  // Only the count notices the deletion of a key inside the range, which a put would undo.
  const frozen = withCounts(guards, conditions).filter(({ range, count }) => {
    const found = present?.of(range);
    return !found || found.more || keysIn(found) === count;
  });
  return (range) => ids.has(idOf(range)) || frozen.some((each) => contains(each.range, range));
}

/**
 * Tells which keys must still have the value that `present` shows when these conditions hold. Unlike `guardedBy`, it
 * trusts no comparison that it could not check.
 */
export function pinnedBy(
  conditions: readonly Comparison[],
  present: Present | null | undefined,
): (key: KeyRange) => boolean {
  const guards = conditions.filter(
    (condition) => judgeGuard(condition, present) === "sound" && listOutdated([condition], present).length === 0,
  );
  const frozen = withCounts(guards, conditions).filter(({ range, count }) => {
    const found = present?.of(range);
    return found && isExact(found) && keysIn(found) === count;
  });
  const ids = idsOf(conditions.filter((each) => namesPresentValue(each, present)));
  // A disputed value may be older than the state that the range's guard was checked against.
  return (key) =>
    ids.has(idOf(key)) || (!present?.of(key)?.isDisputed && frozen.some(({ range }) => contains(range, key)));
}

/** Tells which ranges must have no keys when these conditions hold. That needs no read. */
export function emptiedBy(conditions: readonly Comparison[]): (range: KeyRange) => boolean {
  const empty = withCounts(conditions, conditions).filter(({ count }) => count === 0);
  return (range) => empty.some((each) => contains(each.range, range));
}

function namesPresentValue(condition: Comparison, present: Present | null | undefined): boolean {
  const [target, found] = [TARGETS[condition.target], present?.of(rangeOf(condition))];
  if (!found?.value || RELATIONS[condition.relation] !== "=") return false;
  if (target === "value") return sameBytes(condition.bytes, found.value);
  return target === "modRevision" && condition.number === found.modRevision;
}

export const isExact = ({ more, changingKeys }: PresentRange): boolean => !more && changingKeys === undefined;

/** A deploy guards the gaps between its settings with this. It fails for a range without keys. */
export function requiresLeases({ target, relation, bytes }: Comparison): boolean {
  return TARGETS[target] === "lease" && RELATIONS[relation] === "!=" && bytes.length === 0;
}

export function contains(outer: KeyRange, { from, to }: KeyRange): boolean {
  return outer.from <= from && (outer.to === null || (to !== null && to <= outer.to));
}

/** The ranges in which `guards` forbid later writes, and `conditions` require a number of keys. */
function withCounts(
  guards: readonly Comparison[],
  conditions: readonly Comparison[],
): { range: KeyRange; count: number }[] {
  const capped = idsOf(guards.filter(isCap));
  return conditions
    .filter(({ target, relation }) => target === KEY_COUNT_TARGET && RELATIONS[relation] === "=")
    .map((condition) => ({ range: rangeOf(condition), count: condition.number }))
    .filter(({ range }) => capped.has(idOf(range)));
}

export function isCap({ target, relation }: Comparison): boolean {
  return TARGETS[target] === "modRevision" && RELATIONS[relation] === "<";
}

/** The ranges that `present` lacks, so that their comparisons cannot be judged. */
export function listUnchecked(
  { conditions, operations }: Extract<JointWrite, { type: "txn" }>,
  present: Present | null | undefined,
): KeyRange[] {
  const unchecked = conditions.filter((condition) => judgeGuard(condition, present) === "unchecked");
  const ids = idsOf(unchecked);
  const frozen = withCounts(unchecked, conditions).map(({ range }) => range);
  return [...rangesIn(operations), ...frozen].filter((range) => ids.delete(idOf(range)));
}

/**
 * The ranges that were written or deleted after the revision that a condition requires, or have a key without the lease
 * that it requires.
 */
export function listOutdated(
  conditions: readonly Comparison[],
  present: Pick<Present, "of"> | null | undefined,
): KeyRange[] {
  const counts = new Map(withCounts(conditions, conditions).map(({ range, count }) => [idOf(range), count]));
  return conditions.flatMap((condition) => {
    const [range, relation] = [rangeOf(condition), RELATIONS[condition.relation]];
    const found = present?.of(range);
    if (found && isExact(found) && requiresLeases(condition)) return found.leased < keysIn(found) ? [range] : [];
    if (!found || TARGETS[condition.target] !== "modRevision" || isInertPolicyKey(range, found)) return [];
    const highest = relation === "=" ? condition.number : relation === "<" ? condition.number - 1 : Infinity;
    const isGone = relation === "=" && highest > 0 && isOneKey(range) && found.modRevision === 0 && !found.more;
    const hasShrunk = isExact(found) && keysIn(found) < (counts.get(idOf(range)) ?? 0);
    return found.modRevision > highest || isGone || hasShrunk ? [range] : [];
  });
}

/**
 * Whether this is the key of a rule, quota or successor that the parties have not written. From level 9 on it counts as
 * absent.
 */
export function isInertPolicyKey(range: KeyRange, { writers }: PresentRange): boolean {
  return (
    isOneKey(range) && isPolicyOrSuccessorKey(range.from) && !writers.some(({ id }) => latin1(id) === JOINT_WRITER)
  );
}

function judgeGuard(condition: Comparison, present: Present | null | undefined): "sound" | "weak" | "unchecked" {
  const [target, relation, range] = [TARGETS[condition.target], RELATIONS[condition.relation], rangeOf(condition)];
  // Another party can write the same value, or attach the same lease.
  if (target === undefined || target === "value" || target === "lease") return "weak";
  if (relation !== "=" && relation !== "<") return "weak";
  const highest = relation === "=" ? condition.number : condition.number - 1;
  const found = present?.of(range);
  const isUnread = !found || found.more;
  if (highest <= 0) {
    if (isUnread) return "unchecked";
    if (!isOneKey(range) || found.modRevision === 0) return "sound";
    // The proposal can wait for the key's deletion and undo it, unless the replicas count the key as absent.
    const isExempt = target === "modRevision" && relation === "=" && (present?.state.level ?? 0) >= SINCE.unvetoedRules;
    return isExempt && found.changingKeys === undefined && isInertPolicyKey(range, found) ? "sound" : "weak";
  }
  // A write keeps `createRevision`, and `version` starts again after a deletion.
  if (target !== "modRevision") return "weak";
  // A deleted key has revision 0, so a put would undo the deletion. No operation creates keys by a range.
  if (relation === "<" && isOneKey(range)) return "weak";
  if (isUnread) return "unchecked";
  return highest <= found.modRevision ? "sound" : "weak";
}
