/**
 * Shows a deploy like a diff of its file (protocol section 11, "Settings"): one entry for each setting that changes its
 * value or its type. It keeps the guarantees of difference.ts, and leaves out a key of types only if it is explained.
 */
import { counted, quoted } from "../../client/base/text.ts";
import { latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { isInline } from "./difference.ts";
import { type Entry, entryOf, type KeyChange } from "./entries.ts";
import { isText, isTypesKey, type Meaning, mayBeTyped, SettingTypes, type Versions } from "./setting-types.ts";
import { jsonText } from "./value-words.ts";

export interface SettingsDifference {
  /** Of the settings, in the order of their keys. */
  readonly entries: readonly Entry[];
  /** Of the keys of types that `entries` do not explain. */
  readonly unexplained: readonly Entry[];
  /** What the other keys of types do besides. It has no values. */
  readonly closing: readonly string[];
}

/**
 * The lines of a review, for the preview of a deploy or a restore. They are safe to print.
 *
 * `keys` are under the prefix, with null for an absent value. Unchanged keys get no entry unless their type changes.
 * Pass them all, and say so with `isComplete`: otherwise fewer values have types, and more keys of types are shown.
 */
export function settingsLines(
  prefix: Uint8Array,
  keys: Iterable<{ readonly key: Uint8Array; readonly before: Uint8Array | null; readonly after: Uint8Array | null }>,
  { values, isComplete = false }: { readonly values: boolean; readonly isComplete?: boolean },
): string[] {
  const known = Array.from(keys, ({ key, before, after }): KeyChange => {
    const isWritten = before && after ? !sameBytes(before, after) : before !== after;
    return { key, before, after, isWritten, isPinned: true };
  });
  return linesOf(
    settingsDifference(latin1(prefix), known, () => isComplete, { isPreview: true }),
    { values },
  );
}

export function linesOf(
  { entries, unexplained, closing }: SettingsDifference,
  { values }: { readonly values: boolean },
): string[] {
  return [...[...entries, ...unexplained].flatMap((entry) => (values ? entry.lines : entry.withoutValues)), ...closing];
}

/**
 * `isListed` tells whether `known` has every key under a folder. A review cannot know the types above the prefix,
 * whereas the deploy behind a preview has read them, and writes its own if they would apply.
 */
export function settingsDifference(
  prefix: string,
  known: readonly KeyChange[],
  isListed: (folder: string) => boolean,
  { isPreview = false } = {},
): SettingsDifference {
  const sorted = known.map((change) => [latin1(change.key), change] as const).sort(([a], [b]) => (a < b ? -1 : 1));
  // A value that no comparison pins can be another one at the execution.
  const versions = sorted.map(([key, { before, after, isPinned }]): [string, Versions] => [
    key,
    { before: isPinned ? before : undefined, after },
  ]);
  const types = new SettingTypes(prefix, new Map(versions), isListed);
  const entries: Entry[] = [];
  const unexplained: Entry[] = [];
  let [folded, marked] = [0, 0];
  for (const [key, change] of sorted) {
    if (isTypesKey(prefix, key)) {
      if (change.isWritten && types.explains(key)) folded++;
      else if (change.isWritten) unexplained.push(entryOf(change, { remarks: [UNEXPLAINED] }));
      continue;
    }
    const [older, newer] = [types.meaningOf(key, "before"), types.meaningOf(key, "after")];
    const checked = isPreview || newer?.folder !== null ? newer : undefined;
    if (change.isWritten || (older && newer && differs(older, newer)))
      entries.push(settingEntry(change, older, checked));
    else if (older && newer?.exception.string && !older.exception.string) marked++;
  }
  const isEmpty = entries.length + unexplained.length === 0;
  const closing = [
    ...(isEmpty && folded > 0 ? [`(no setting changes; ${counted(folded, "key")} of types will be rewritten)`] : []),
    ...(marked > 0 ? [`(${counted(marked, "unchanged text setting")} will also stay text after a put)`] : []),
  ];
  return { entries, unexplained, closing };
}

const UNEXPLAINED = "it sets the types of its folder";

const spellingsOf = (meaning: Meaning | undefined): readonly string[] => meaning?.exception.unquoted ?? [];
const isRespelled = (older: Meaning | undefined, newer: Meaning): boolean =>
  JSON.stringify(spellingsOf(older)) !== JSON.stringify(spellingsOf(newer));

function differs(older: Meaning, newer: Meaning): boolean {
  return older.json !== newer.json || older.exception.name !== newer.exception.name || isRespelled(older, newer);
}

function settingEntry(change: KeyChange, older: Meaning | undefined, newer: Meaning | undefined): Entry {
  const { before, after } = change;
  const literals = { before: before && literalOf(older, before), after: after && literalOf(newer, after) };
  const remarks = after ? [...typeRemarks(after, older, newer), ...nameRemarks(older, newer)] : [];
  if (!newer || !isRespelled(older, newer)) return entryOf(change, { literals, remarks });
  // A YAML export writes these without quotes, and readers of YAML 1.1 take `no` for false.
  const spellings = spellingsOf(newer).map(quoted).join(", ");
  return entryOf(change, { literals, remarks, valueRemarks: [`without quotes in YAML: ${spellings || "nothing"}`] });
}

/** Null for text, which is quoted like any other value. */
function literalOf(meaning: Meaning | undefined, value: Uint8Array): string | null {
  if (!meaning || isText(meaning)) return null;
  const { json, text } = meaning;
  return json === text ? jsonText(json, value) : `${json} (stored as ${quoted(text)})`;
}

function typeRemarks(after: Uint8Array, older: Meaning | undefined, newer: Meaning | undefined): string[] {
  if (!newer) return mayBeTyped(latin1(after)) ? ["its type is unchecked"] : [];
  if (older && kindOf(older) !== kindOf(newer)) return [`${kindOf(older)} becomes ${kindOf(newer)}`];
  // The rows of a long value have no quotes that would tell.
  return !isInline(after) && mayBeTyped(newer.text) ? [`it is ${kindOf(newer)}`] : [];
}

function nameRemarks(older: Meaning | undefined, newer: Meaning | undefined): string[] {
  if (!newer || older?.exception.name === newer.exception.name) return [];
  const { name } = newer.exception;
  return [name === undefined ? "each slash in its name begins a level" : `its name in the file is ${quoted(name)}`];
}

const KINDS: Readonly<Record<string, string>> = {
  '"': "text",
  "[": "a list",
  "{": "an empty section",
  t: "a boolean",
  f: "a boolean",
  n: "null",
};

const kindOf = ({ json }: Meaning): string => KINDS[json.charAt(0)] ?? "a number";
