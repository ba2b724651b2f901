/** Describes what a key or a range holds now, and who wrote it. None of that is signed. */
import { counted, quotedBytes } from "../../client/base/text.ts";
import { hex } from "../../protocol/base/bytes.ts";
import { shownName } from "../../protocol/governance/names.ts";
import type { KeyRange } from "../../protocol/store/key-ranges.ts";
import type { PresentRange } from "./access-state.ts";
import type { DescriptionContext } from "./description.ts";

const LISTED_MAX = 8;

export const listed = (items: readonly string[]): string =>
  items.slice(0, LISTED_MAX).join(", ") + (items.length > LISTED_MAX ? ` and ${items.length - LISTED_MAX} more` : "");

export function nowText(
  context: DescriptionContext,
  { value, writers: [writer], more, changingKeys }: PresentRange,
  textOf = quotedBytes,
): string {
  if (changingKeys !== undefined) return "unknown, because the key keeps changing";
  if (!writer) return more ? "unchecked, because the review reads too many keys" : "absent";
  const shown = value ? textOf(value) : "a value that is too large to show, or that this key may not read";
  return `${shown}, by ${whoWrote(context, writer.id)}`;
}

export function whoWrote({ names }: DescriptionContext, id: Uint8Array | undefined): string {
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
