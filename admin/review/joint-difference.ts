/** Compares a joint write with the present keys (protocol section 11, "The difference"). */
import { latin1 } from "../../protocol/base/bytes.ts";
import type { JointOperation } from "../../protocol/governance/joint-write.ts";
import { RESERVED_PREFIX } from "../../protocol/governance/rules.ts";
import { isOneKey, type KeyRange, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { rangeText } from "../../protocol/store/refusal-text.ts";
import { JOINT_WRITER } from "../../protocol/store/stamp.ts";
import { rangeOf } from "./after-steps.ts";
import { contextKeys, listedFolders, type Transaction } from "./deploys.ts";
import type { DescriptionContext } from "./description.ts";
import { quotedKey } from "./effects/phrases.ts";
import { type Entry, entryOf, type KeyChange, OUTCOMES } from "./entries.ts";
import { emptiedBy, isExact, pinnedBy } from "./present.ts";
import { keysIn, nowText, whoWrote } from "./present-words.ts";
import { linesOf, settingsDifference } from "./settings-difference.ts";

export interface JointDifference {
  readonly lines: readonly string[];
  readonly withoutValues: readonly string[];
  readonly notes: readonly string[];
  /** Only for a deploy: how many settings change. */
  readonly settings?: number;
}

type Test = (range: KeyRange) => boolean;

/** Rules, quotas, successors and offers are no secrets, and the titles and effects name their values anyway. */
export const isReserved: Test = (range) => isOneKey(range) && range.from.startsWith(RESERVED_PREFIX);

/** `prefix` is that of a deploy, or null. */
export function jointDifference(given: DescriptionContext, write: Transaction, prefix: string | null): JointDifference {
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
