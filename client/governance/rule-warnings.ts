/** Warns if the keys under a new rule could change between its review and its execution (docs/internals/rules.md, "Joint writes"). */
import { bytesOf, latin1 } from "../../protocol/base/bytes.ts";
import type { JointOperation } from "../../protocol/governance/joint-write.ts";
import { PRESENT_KEYS_MAX } from "../../protocol/governance/reads.ts";
import { RULE_PREFIX, ruleIn } from "../../protocol/governance/rules.ts";
import { rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { type Comparison, KEY_COUNT_TARGET, RELATIONS, TARGETS } from "../../protocol/store/store-commands.ts";
import { quotedBytes } from "../base/text.ts";
import { rangeOf } from "./after-steps.ts";
import { guardedBy, idOf, type Present } from "./present.ts";
import { keysIn } from "./settling.ts";

const JOINT_FIRST = "set the rule to joint first, check the keys, and then set it to owned";

export function ruleWarnings(
  operation: JointOperation,
  conditions: readonly Comparison[],
  present: Present | null | undefined,
): string[] {
  const { from: key } = rangeOf(operation);
  if (operation.type !== "put" || !key.startsWith(RULE_PREFIX)) return [];
  const rule = ruleIn(key.slice(RULE_PREFIX.length), latin1(operation.value));
  // Under any existing rule, no party can change another's keys.
  if (typeof rule === "string" || present?.rulePrefixes.includes(rule.prefix)) return [];
  const range = rangeOfPrefix(rule.prefix);
  const keys = `the keys under ${quotedBytes(bytesOf(rule.prefix))}`;
  const found = present?.of(range);
  const own = conditions.filter((condition) => idOf(rangeOf(condition)) === idOf(range));
  const revisions = own.filter(({ target }) => TARGETS[target] === "modRevision");
  if (guardedBy(revisions, present).size === 0) {
    if (rule.kind !== "owned")
      return [`no comparison guards ${keys}, so they can change until the rule takes effect; check them afterwards`];
    const why = found?.more ? `there are more than ${PRESENT_KEYS_MAX} keys, so ` : "";
    return [
      `${why}no comparison guards ${keys}, and a party that overwrites one before the last approval will own it; ${JOINT_FIRST}`,
    ];
  }
  if (found?.changingKeys !== undefined) return [`${keys} keep changing, which voids this proposal; ${JOINT_FIRST}`];
  if (found?.leased) return [`some of ${keys} have a lease, whose end voids this proposal; ${JOINT_FIRST}`];
  const countsKeys = ({ target, relation, number }: Comparison): boolean =>
    target === KEY_COUNT_TARGET && RELATIONS[relation] === "=" && (!found || number >= keysIn(found));
  if (own.some(countsKeys) || (found && keysIn(found) === 0)) return [];
  return [
    `the comparison does not notice if one of ${keys} is deleted, which needs level 8, and any party could then take it; ${JOINT_FIRST}`,
  ];
}
