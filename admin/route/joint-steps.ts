/**
 * Encodes a write, rule or quota that administrators approve jointly as an APPLY statement (docs/internals/rules.md,
 * "Joint writes").
 */

import { boundOf, isPermanent } from "../../client/base/arguments.ts";
import { bytes, type Codec, utf8 } from "../../client/base/codecs.ts";
import type { Key } from "../../client/base/kv-types.ts";
import { deleteRangeCommand } from "../../client/commands/ranges.ts";
import { Scope } from "../../client/commands/scope.ts";
import type { Condition, Operation } from "../../client/commands/txn-types.ts";
import { comparisonOf } from "../../client/kv/transaction.ts";
import { bytesOf, EMPTY, latin1 } from "../../protocol/base/bytes.ts";
import { invalidArgument, QuorateError } from "../../protocol/base/errors.ts";
import { SINCE } from "../../protocol/base/levels.ts";
import { TXN_LIST_MAX } from "../../protocol/base/limits.ts";
import { JOINT_WRITE_BYTES_MAX, type JointOperation, type JointWrite } from "../../protocol/governance/joint-write.ts";
import type { Step } from "../../protocol/governance/proposal.ts";
import { type RuleFlags, variantOf } from "../../protocol/governance/rule-forms.ts";
import {
  QUOTA_PREFIX,
  RULE_PREFIX,
  type RuleKind,
  ruleValue,
  SUCCESSOR_PREFIX,
} from "../../protocol/governance/rules.ts";
import { encodeStep } from "../../protocol/governance/statements.ts";
import { isOneKey, type KeyRange, rangeOfPrefix, wireRangeOf } from "../../protocol/store/key-ranges.ts";
import { type Comparison, KEY_COUNT_TARGET, RELATIONS, TARGETS } from "../../protocol/store/store-commands.ts";
import { keysIn } from "../review/access-state.ts";
import { rangeOf } from "../review/after-steps.ts";
import { idOf, isInertPolicyKey, namesOfPuts, type Present, rangesAtStake } from "../review/present.ts";
import { needsComparison, type PresentRules, ruleSetBy } from "../review/rule-warnings.ts";

type Value = string | Uint8Array;

/**
 * A change of keys that the administrators make together. Unless `compare` is false, the proposal is
 * void if one of its keys changes first. A `kind` or `bytes` of null deletes the rule or quota, and the party `*` means
 * the default quota. `successor` gives the keys of a removed party to another one.
 */
export type JointChange =
  | { readonly type: "compact"; readonly revision: bigint }
  | ({ readonly compare?: boolean | undefined } & (
      | { readonly type: "write"; readonly if?: readonly Condition<Value>[]; readonly do: readonly Operation<Value>[] }
      | ({ readonly type: "rule"; readonly prefix: Key; readonly kind: RuleKind | null } & RuleFlags)
      | { readonly type: "quota"; readonly party: string; readonly bytes: number | null }
      | { readonly type: "successor"; readonly party: string; readonly successor: string | null }
    ));

const TEXT_OR_BYTES: Codec<Value> = {
  ...bytes,
  encode: (value) => (typeof value === "string" ? utf8.encode(value) : bytes.encode(value)),
};
const scope = new Scope(TEXT_OR_BYTES);

/**
 * Without `present`, no comparisons are added.
 * @throws QuorateError INVALID_ARGUMENT, KEY_EMPTY, KEY_TOO_LARGE, TXN_TOO_LARGE
 */
export function jointStep(
  change: JointChange,
  present?: (Pick<Present, "of"> & PresentRules) | null,
  level: number = SINCE.rules,
): Step {
  if (change.type === "compact") return encodeStep("apply", { type: "compact", revision: Number(change.revision) });
  const operations = operationsOf(change);
  const conditions = change.type === "write" ? (change.if ?? []).map((each) => comparisonOf(scope, each)) : [];
  const pinned = operations.map(rangeOf);
  const deletesSetting = change.type !== "write" && operations[0]?.type === "delete";
  if (deletesSetting && pinned.some((range) => present?.of(range)?.modRevision === 0))
    throw invalidArgument(`there is no such ${change.type} to delete; kv rule list shows them`);
  const rule = change.type === "rule" ? ruleSetBy(operations[0] as JointOperation) : null;
  if (rule && needsComparison(rule, present)) pinned.push(rangeOfPrefix(rule.prefix));
  // An empty folder's name can be claimed anew. Other names are not compared, or their owners could void a takedown.
  const isNew = (each: JointOperation): boolean => present?.of(rangeOf(each))?.modRevision === 0;
  const rules = present?.state?.rules ?? [];
  const filled = new Set(namesOfPuts(operations.filter(isNew), rules).map(idOf));
  pinned.push(
    ...namesOfPuts(operations, rules).filter((name) => filled.has(idOf(name)) || present?.of(name)?.modRevision === 0),
  );
  const written = new Set(pinned.map(idOf));
  const guarded = new Set(conditions.filter(replacesDefault).map(rangeOf).map(idOf));
  const offered = rangesAtStake(operations).filter((range) => !written.has(idOf(range)));
  const pin = (range: KeyRange): Comparison[] => {
    const found = present?.of(range);
    if (change.compare === false || !found || found.more || guarded.has(idOf(range))) return [];
    // What a client wrote under a prefix of the policy counts as absent, so that it cannot void the proposal.
    const isAbsent = level >= SINCE.unvetoedRules && isInertPolicyKey(range, found);
    const comparison = unchanged(range, isAbsent ? 0 : found.modRevision);
    if (isOneKey(range)) return [comparison];
    return [
      comparison,
      { ...comparison, target: KEY_COUNT_TARGET, relation: RELATIONS.indexOf("="), number: keysIn(found) },
    ];
  };
  const needed = [...conditions, ...pinned.flatMap(pin)];
  // Offered keys are compared only if that fits. Otherwise the review warns.
  const complete = encodeWithinLimits([...needed, ...offered.flatMap(pin)], operations);
  const step = complete instanceof QuorateError ? encodeWithinLimits(needed, operations) : complete;
  if (step instanceof QuorateError) throw step;
  return step;
}

/** The caller's own condition may be weaker on purpose. The review warns if it is. */
function replacesDefault({ target, relation }: Comparison): boolean {
  return TARGETS[target] !== "lease" && (RELATIONS[relation] === "=" || RELATIONS[relation] === "<");
}

function encodeWithinLimits(conditions: Comparison[], operations: JointOperation[]): Step | QuorateError {
  const step = encodeStep("apply", { type: "txn", conditions, operations } satisfies JointWrite);
  if (step.body.length <= JOINT_WRITE_BYTES_MAX && Math.max(conditions.length, operations.length) <= TXN_LIST_MAX)
    return step;
  const excess =
    step.body.length > JOINT_WRITE_BYTES_MAX
      ? `${JOINT_WRITE_BYTES_MAX} bytes; this one has ${step.body.length}`
      : operations.length > TXN_LIST_MAX
        ? `${TXN_LIST_MAX} operations; this one has ${operations.length}`
        : `${TXN_LIST_MAX} comparisons; this one needs ${conditions.length}`;
  return new QuorateError("TXN_TOO_LARGE", `a joint write is limited to ${excess}`);
}

function operationsOf(change: Exclude<JointChange, { type: "compact" }>): JointOperation[] {
  const setting = (key: string, value: string | null): JointOperation[] => [
    value === null ? { type: "delete", key: bytesOf(key) } : { type: "put", key: bytesOf(key), value: bytesOf(value) },
  ];
  if (change.type === "quota")
    return setting(QUOTA_PREFIX + latin1(boundOf(change.party)), change.bytes?.toString() ?? null);
  if (change.type === "successor") return setting(SUCCESSOR_PREFIX + latin1(boundOf(change.party)), change.successor);
  if (change.type === "rule") {
    const { prefix, kind, shared = false } = change;
    return setting(
      RULE_PREFIX + latin1(boundOf(prefix)),
      kind && ruleValue({ kind, variant: variantOf(change), shared }),
    );
  }
  return change.do.map((operation) => {
    if (operation.type === "delete") return { type: "delete", key: scope.key(operation.key) };
    if (operation.type === "deleteRange") return deleteRangeCommand(scope, operation);
    if (operation.type === "put" && isPermanent(operation))
      return { type: "put", key: scope.key(operation.key), value: scope.value(operation.value) };
    throw invalidArgument(
      "a joint write can contain puts and deletes, but no reads, appends, increments, leases, TTLs or nested transactions",
    );
  });
}

/** A condition that the keys are unchanged. In a range, only a count detects deletions. */
function unchanged(range: KeyRange, modRevision: number): Comparison {
  const isKey = isOneKey(range);
  const relation = RELATIONS.indexOf(isKey ? "=" : "<");
  return {
    ...wireRangeOf(range),
    target: TARGETS.indexOf("modRevision"),
    relation,
    number: modRevision + Number(!isKey),
    bytes: EMPTY,
  };
}
