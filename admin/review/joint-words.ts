/**
 * Describes an APPLY statement (a joint write), with the guarantees of describe.ts. The unsigned `now` fields show the
 * current values, and `difference` compares them with the new ones.
 */

import { counted, formatBytes, quotedBytes } from "../../client/base/text.ts";
import { hex, latin1 } from "../../protocol/base/bytes.ts";
import type { JointOperation, JointWrite } from "../../protocol/governance/joint-write.ts";
import { partyOf, shownName } from "../../protocol/governance/names.ts";
import {
  EVERY_PARTY,
  QUOTA_PREFIX,
  quotaIn,
  RESERVED_PREFIX,
  RULE_PREFIX,
  ruleIn,
  ruleValue,
  type StoredRule,
  SUCCESSOR_PREFIX,
  successorFault,
} from "../../protocol/governance/rules.ts";
import { isOneKey, type KeyRange, overlaps, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { rangeText } from "../../protocol/store/refusal-text.ts";
import { JOINT_WRITER } from "../../protocol/store/stamp.ts";
import { type Comparison, KEY_COUNT_TARGET, RELATIONS, TARGETS } from "../../protocol/store/store-commands.ts";
import type { PresentRange } from "./access-state.ts";
import { rangeOf } from "./after-steps.ts";
import { contextKeys, deployedPrefix, listedFolders, type Transaction } from "./deploys.ts";
import type { Description, DescriptionContext, Field, Words } from "./description.ts";
import { quotedKey, someKeyText } from "./effects/phrases.ts";
import { type Entry, entryOf, type KeyChange, OUTCOMES } from "./entries.ts";
import { administeringParties } from "./parties.ts";
import {
  emptiedBy,
  guardedBy,
  idOf,
  isCap,
  isExact,
  listOutdated,
  listUnchecked,
  pinnedBy,
  rangesAtStake,
  reachesPolicy,
  requiresLeases,
} from "./present.ts";
import { ruleFault } from "./rule-faults.ts";
import { leaseWarnings, needsComparison, ruleWarnings } from "./rule-warnings.ts";
import { isTypesKey } from "./setting-types.ts";
import { linesOf, settingsDifference } from "./settings-difference.ts";

const TITLE_KEY_BYTES_MAX = 64;
const HIDDEN = "(not shown)";

interface Showing {
  readonly values: boolean;
}

const keysText = (range: KeyRange): string => rangeText(range, quotedKey);

export function jointWriteWords(context: DescriptionContext, write: JointWrite): Words {
  if (write.type === "compact") {
    const newest = context.present?.history?.revision ?? Infinity;
    const fault =
      write.revision > newest ? `revision ${write.revision} is in the future; the newest is ${newest}` : null;
    return { title: `delete the history before revision ${write.revision}`, fault };
  }
  const { conditions, operations } = write;
  const meanings = operations.map((operation) => meaningOf(context, operation));
  const ranges = operations.map(rangeOf);
  const guarded = guardedBy(conditions, context.present);
  const unguarded = rangesAtStake(operations).filter((range) => !guarded(range));
  const unchecked = context.reviews && !context.isOverview ? listUnchecked(write, context.present) : [];
  const outdated = listOutdated(conditions, context.present);
  const warn = (found: readonly KeyRange[], textOf: (keys: string) => string): string[] =>
    found.length === 0 ? [] : [textOf(listed(found.map(keysText)))];
  const others = operations.length < 2 ? "" : `, and ${counted(operations.length - 1, "more change")}`;
  const isHidden = operations.length > 1 || operations[0]?.type === "deleteRange";
  const ofPolicy = isHidden && ranges.some(reachesPolicy) ? ", including rules or quotas" : "";
  const cleared = operations.filter(({ type }) => type === "deleteRange").map(rangeOf);
  const isRepeated =
    new Set(ranges.map(idOf)).size < ranges.length ||
    operations.some((each) => each.type === "put" && cleared.some((range) => overlaps(range, rangeOf(each))));
  const prefix = deployedPrefix(write);
  const difference = context.reviews ? jointDifference(context, write, prefix) : null;
  const shown = (showing: Showing): Pick<Description, "fields" | "difference"> => ({
    fields: [
      ...conditionFields(conditions, showing),
      ...operations.flatMap((operation) => fieldsOf(context, operation, showing)),
    ],
    ...(difference && { difference: showing.values ? difference.lines : difference.withoutValues }),
  });
  const hasData = !ranges.every(isReserved) || conditions.some(({ bytes }) => bytes.length > 0);
  return {
    title:
      prefix === null
        ? `${meanings[0]?.title ?? "write nothing"}${others}${ofPolicy}`
        : deployTitle(write, prefix, difference),
    ...shown({ values: true }),
    ...(hasData && { withoutValues: shown({ values: false }) }),
    notes: [...(difference?.notes ?? []), ...meanings.flatMap(({ notes = [] }) => notes)],
    warnings: [
      ...(outdated.length > 0
        ? [`this will be refused, because of a later write to ${listed(outdated.map(someKeyText))}`]
        : []),
      ...warn(
        unguarded,
        (keys) => `no comparison guards ${keys}, so changes made in the meantime would be overwritten`,
      ),
      ...warn(unchecked, (keys) => `this review has not read ${keys}, so the comparisons are unchecked`),
      ...(context.reviews
        ? operations.flatMap((operation) => ruleWarnings(operation, conditions, context.present))
        : []),
      ...leaseWarnings(write, context.present),
    ],
    fault:
      meanings.find(({ fault }) => fault)?.fault ??
      (isRepeated ? "it changes a key twice" : null) ??
      (context.present && context.reviews && !context.isDone ? ruleFault(operations, context.present) : null),
  };
}

/** The two comparisons with which a deploy guards a range share one sentence. */
function conditionFields(conditions: readonly Comparison[], showing: Showing): Field[] {
  return conditions.flatMap((condition, at) => {
    if (guardText(conditions[at - 1], condition) !== null) return [];
    const text = guardText(condition, conditions[at + 1]) ?? comparisonText(condition, showing);
    return { label: "only if", value: `${keysText(rangeOf(condition))}: ${text}` };
  });
}

/** Null unless the sentence says everything that these comparisons sign. */
function guardText(count: Comparison | undefined, cap: Comparison | undefined): string | null {
  if (count?.target !== KEY_COUNT_TARGET || RELATIONS[count.relation] !== "=" || count.bytes.length > 0) return null;
  if (!cap || !isCap(cap) || cap.bytes.length > 0) return null;
  if (cap.number === 0 || idOf(rangeOf(count)) !== idOf(rangeOf(cap))) return null;
  if (count.number === 0 && cap.number === 1) return "there are none";
  return `exactly ${counted(count.number, "key")}, none written after revision ${cap.number - 1}`;
}

/** An unused operand is signed too, so it is shown unless empty. */
function comparisonText(comparison: Comparison, { values }: Showing): string {
  const { number, bytes } = comparison;
  if (requiresLeases(comparison) && number === 0) return "at least 1 key, each with a lease";
  const target = [...TARGETS, "number of keys"][comparison.target] ?? `field ${comparison.target}`;
  const relation = RELATIONS[comparison.relation] ?? `relation ${comparison.relation}`;
  const usesBytes = target === "value" || target === "lease";
  const operands = [
    ...(!usesBytes || number > 0 ? [number] : []),
    ...(usesBytes || bytes.length > 0 ? [values || target === "lease" ? quotedBytes(bytes) : HIDDEN] : []),
  ];
  return `${target} ${relation} ${operands.join(" ")}`;
}

function fieldsOf(context: DescriptionContext, operation: JointOperation, { values }: Showing): Field[] {
  const range = rangeOf(operation);
  const found = context.present?.of(range);
  const textOf = values || isReserved(range) ? quotedBytes : () => HIDDEN;
  const now = found && (operation.type === "deleteRange" ? keysIn(context, range) : nowText(context, found, textOf));
  return [
    { label: operation.type === "deleteRange" ? "delete range" : operation.type, value: keysText(range) },
    ...(now ? [{ label: "now", value: now }] : []),
    ...(operation.type === "put" ? [{ label: "new", value: textOf(operation.value) }] : []),
  ];
}

/** The count includes the settings that change only their type, if the review knows them. */
function deployTitle(write: Transaction, prefix: string, difference: JointDifference | null): string {
  const written = write.operations.filter((operation) => !isTypesKey(prefix, rangeOf(operation).from));
  const count = difference?.settings ?? written.length;
  const where = prefix.length <= TITLE_KEY_BYTES_MAX ? quotedKey(prefix) : "a long prefix";
  return `change ${count > 0 ? counted(count, "setting") : "the types of settings"} under ${where}`;
}

function meaningOf(context: DescriptionContext, operation: JointOperation): Words {
  const range = rangeOf(operation);
  const { from: key } = range;
  const value = operation.type === "put" ? latin1(operation.value) : null;
  const isKey = operation.type !== "deleteRange";
  if (isKey && key.startsWith(RULE_PREFIX)) return ruleWords(context, key.slice(RULE_PREFIX.length), value);
  if (isKey && key.startsWith(QUOTA_PREFIX)) return quotaWords(context, key.slice(QUOTA_PREFIX.length), value);
  if (isKey && key.startsWith(SUCCESSOR_PREFIX))
    return successorWords(context, key.slice(SUCCESSOR_PREFIX.length), value);
  const isShort = key.length + (isKey ? 0 : (range.to?.length ?? 0)) <= TITLE_KEY_BYTES_MAX;
  return { title: `${value === null ? "delete" : "put"} ${isShort ? keysText(range) : "keys with long names"}` };
}

function ruleWords(context: DescriptionContext, prefix: string, value: string | null): Words {
  if (value === null) return { title: `delete the rule for ${quotedKey(prefix)}` };
  const rule = ruleIn(prefix, value);
  if (typeof rule === "string") return { title: "set an invalid rule", fault: rule };
  const { present } = context;
  const isKnown = present?.rulePrefixes.includes(prefix) && !needsComparison(rule, present);
  const found = isKnown ? undefined : present?.of(rangeOfPrefix(prefix));
  const notes = [
    rule.shared && "every party's main client may read and write these keys",
    found?.writers.length && `there are ${keysIn(context, rangeOfPrefix(prefix))}${belongingText(rule)}`,
  ];
  return {
    title: `set the rule for ${quotedKey(prefix)} to ${ruleValue(rule)}`,
    notes: notes.filter((note) => typeof note === "string"),
  };
}

function belongingText({ kind, variant }: StoredRule): string {
  if (variant !== "per-folder") return kind === "owned" ? "; each belongs to the party of its writer" : "";
  return "; a key in a folder belongs to the party that wrote the folder's name, and without that key to nobody";
}

function successorWords(context: DescriptionContext, party: string, successor: string | null): Words {
  if (successor === null) return { title: `delete the successor of ${quotedKey(party)}` };
  const fault = successorFault(party, successor);
  if (fault !== null) return { title: "set an invalid successor", fault };
  const parties = administeringParties(context.chain.newest, context.names);
  const notes = [
    `while ${party} is not a party, the keys and leases of its clients belong to ${successor}; no grant changes`,
    ...(context.namesUnread || parties.includes(successor) ? [] : [`there is no party ${successor} now`]),
  ];
  return { title: `make ${successor} the successor of ${party}`, notes };
}

function quotaWords(context: DescriptionContext, party: string, value: string | null): Words {
  const { present, names, chain, namesUnread } = context;
  const bytes = quotaIn(party, value ?? "0");
  if (typeof bytes === "string") return { title: `change an invalid quota`, fault: value === null ? null : bytes };
  const which = party === EVERY_PARTY ? "the default quota" : `the quota of ${party}`;
  if (value === null) return { title: `delete ${which}` };
  const parties = administeringParties(chain.newest, names);
  const strangers = (present?.clients ?? [])
    .filter(({ id, write }) => write.length > 0 && !parties.includes(partyOf(names.get(id) ?? "?")))
    .map(({ id }) => shownName(names.get(id), id));
  const notes = [
    present?.open && "quotas have no effect in an open cluster",
    party !== EVERY_PARTY && !namesUnread && !parties.includes(party) && `there is no party ${party} now`,
    party === EVERY_PARTY &&
      !present?.usage?.quotas.has(EVERY_PARTY) &&
      "with a default quota, history is kept for at least 5 minutes, and compaction needs a proposal; the default retention sustains about 3,300 changes or 3.4 MiB a second",
    party === EVERY_PARTY &&
      strangers.length > 0 &&
      `these clients have no party, so they will be unable to add data: ${listed(strangers)}`,
  ];
  return { title: `set ${which} to ${formatBytes(bytes)}`, notes: notes.filter((note) => typeof note === "string") };
}

interface JointDifference {
  readonly lines: readonly string[];
  readonly withoutValues: readonly string[];
  readonly notes: readonly string[];
  /** Only for a deploy: how many settings change. */
  readonly settings?: number;
}

type Test = (range: KeyRange) => boolean;

/** Rules, quotas, successors and offers are no secrets, and the titles and effects name their values anyway. */
export const isReserved: Test = (range) => isOneKey(range) && range.from.startsWith(RESERVED_PREFIX);

/**
 * Compares a joint write with the present keys (protocol section 11, "The difference"). `prefix` is that of a deploy,
 * or null.
 */
function jointDifference(given: DescriptionContext, write: Transaction, prefix: string | null): JointDifference {
  // After the execution, the present keys are the result, and not what was replaced.
  const context = given.isDone ? { ...given, present: undefined } : given;
  const pinned = pinnedBy(write.conditions, context.present);
  const emptied = emptiedBy(write.conditions);
  const changeOf = changesIn(context, { pinned, emptied });
  if (prefix === null) {
    const entries = write.operations.map((operation): Entry => {
      if (operation.type === "deleteRange") return rangeEntry(context, rangeOf(operation));
      const entry = entryOf(changeOf(operation));
      return isReserved(rangeOf(operation)) ? { ...entry, withoutValues: entry.lines } : entry;
    });
    const withoutValues = entries.flatMap((entry) => entry.withoutValues);
    return { lines: entries.flatMap(({ lines }) => lines), withoutValues, notes: tally(entries, "keys") };
  }
  const known = [
    ...write.operations.flatMap((operation) => (operation.type === "deleteRange" ? [] : changeOf(operation))),
    ...contextKeys(write, given.present, given.isDone ? "executed" : pinned),
  ];
  const isListed = listedFolders(known, context.present, pinned);
  const found = settingsDifference(prefix, known, (folder) => emptied(rangeOfPrefix(folder)) || isListed(folder));
  return {
    lines: linesOf(found, { values: true }),
    withoutValues: linesOf(found, { values: false }),
    notes: tally(found.entries, "settings"),
    settings: found.entries.length,
  };
}

function changesIn(
  context: DescriptionContext,
  { pinned, emptied }: Record<"pinned" | "emptied", Test>,
): (operation: Exclude<JointOperation, { type: "deleteRange" }>) => KeyChange {
  return (operation) => {
    const range = rangeOf(operation);
    const change = { key: operation.key, after: operation.type === "put" ? operation.value : null, isWritten: true };
    const found = context.present?.of(range);
    const [writer] = found?.writers ?? [];
    if (!writer && emptied(range)) return { ...change, before: null, isPinned: true };
    const before = found && !writer && isExact(found) ? null : (found?.value ?? undefined);
    const remark =
      found && before === undefined
        ? `now ${nowText(context, found)}`
        : writer && latin1(writer.id) !== JOINT_WRITER
          ? `last written by ${whoWrote(context, writer.id)}`
          : undefined;
    return { ...change, before, isPinned: pinned(range), exists: writer !== undefined, remark };
  };
}

function rangeEntry(context: DescriptionContext, range: KeyRange): Entry {
  const now = context.present?.of(range) ? `; now ${keysIn(context, range)}` : "";
  const lines = [`- range: ${rangeText(range, quotedKey)}${now}`];
  return { outcome: null, lines, withoutValues: lines };
}

/** The screen has room for this even if the difference is long. */
function tally(entries: readonly Entry[], what: string): string[] {
  if (entries.length < 2 || entries.some(({ outcome }) => outcome === null)) return [];
  const counts = OUTCOMES.map((word) => `${entries.filter(({ outcome }) => outcome === word).length} ${word}`);
  return [`${entries.length} ${what}: ${counts.join(", ")}`];
}

const LISTED_MAX = 8;

export const listed = (items: readonly string[]): string =>
  items.slice(0, LISTED_MAX).join(", ") + (items.length > LISTED_MAX ? ` and ${items.length - LISTED_MAX} more` : "");

/** Describes what a key or a range holds now, and who wrote it. None of that is signed. */
function nowText(
  context: DescriptionContext,
  { value, writers: [writer], more, changingKeys }: PresentRange,
  textOf = quotedBytes,
): string {
  if (changingKeys !== undefined) return "unknown, because the key keeps changing";
  if (!writer) return more ? "unchecked, because the review reads too many keys" : "absent";
  const shown = value ? textOf(value) : "a value that is too large to show, or that this key may not read";
  return `${shown}, by ${whoWrote(context, writer.id)}`;
}

function whoWrote({ names }: DescriptionContext, id: Uint8Array | undefined): string {
  return id?.length ? shownName(names.get(hex(id)), id) : "an unknown writer";
}

export function keysIn(context: DescriptionContext, range: KeyRange): string {
  const { writers = [], more = false, changingKeys } = context.present?.of(range) ?? {};
  if (changingKeys !== undefined) return `${more ? "more than" : "about"} ${changingKeys} keys, which keep changing`;
  const counts = writers
    .toSorted((a, b) => b.keys - a.keys)
    .map(({ id, keys }) => `${keys} by ${whoWrote(context, id)}`);
  return `${more ? "more than " : ""}${counted(
    writers.reduce((sum, { keys }) => sum + keys, 0),
    "key",
  )}${counts.length > 0 ? `: ${listed(counts)}` : ""}`;
}
