/**
 * The reasons not to carry out a plan. A key that the source lacks is deleted only if the source shows that it is
 * complete, or the user says so. A configuration has no marks (decision 107), and an error message such as
 * `404: Not Found` is valid YAML, so a file is judged by what the plan would do with it.
 */
import { bytesOf, concat, latin1, sameBytes, utf8 } from "../../protocol/base/bytes.ts";
import type { QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../protocol/base/limits.ts";
import { isTypesName } from "../../protocol/config/deployed-settings.ts";
import type { Change, Difference } from "./changes.ts";
import type { FolderTypes } from "./folder-types.ts";
import type { Present } from "./present.ts";
import type { FileTypes, Intent, Source } from "./source.ts";

type Keys = readonly Uint8Array[];

export type Objection =
  /** The source lacks data, or may; `keys` would be deleted. */
  | { readonly type: "incomplete" | "doubtful"; readonly why: string; readonly keys: Keys }
  /** The file shares no setting with the prefix; `keys` would be deleted. */
  | { readonly type: "unrelated"; readonly keys: Keys }
  /** A last line that may be cut short would empty the key. */
  | { readonly type: "emptied"; readonly keys: Keys }
  /** The keys had a lease, and the user has not said what becomes of them. */
  | { readonly type: "expiring"; readonly keys: Keys }
  /** Each of these names would be both a value and a section. */
  | { readonly type: "shape"; readonly keys: Keys }
  /** These keys of types exceed a limit, or are forbidden although the settings beside them need them. */
  | { readonly type: "types-too-large" | "types-forbidden"; readonly keys: Keys }
  | { readonly type: "forbidden" }
  | { readonly type: "too-large"; readonly why: string }
  | { readonly type: "quota"; readonly error: QuorateError };

/** Leaves out an objection that concerns no key. */
export function ifAny(objection: Objection & { readonly keys: Keys }): Objection[] {
  return objection.keys.length > 0 ? [objection] : [];
}

export function objectionsToSource(source: Source, { changes, shared }: Difference, intent: Intent): Objection[] {
  const { lack, doubt, configuration, expiring } = source;
  const keysOf = (matches: (change: Change) => unknown): Keys => changes.filter(matches).map(({ key }) => key);
  const holdsTypes = (key: Uint8Array): boolean =>
    configuration !== undefined && isTypesName(latin1(key.subarray(intent.prefix.length)));
  const deleted = keysOf(({ key, value }) => !value && !holdsTypes(key));
  const openKey = configuration?.openKey;
  const emptied = openKey ? keysOf(({ key, present }) => present?.valueBytes && sameBytes(key, openKey)) : [];
  const undecided = keysOf(({ key, expiry }) => expiry.ttl === undefined && expiring?.has(latin1(key)));
  const oversized = keysOf(({ key, value }) => key.length > KEY_BYTES_MAX || (value?.length ?? 0) > VALUE_BYTES_MAX);
  const unapproved = intent.deleteMissing ? [] : deleted;
  return [
    ...(lack === null || intent.allowIncomplete ? [] : [{ type: "incomplete", why: lack, keys: deleted } as const]),
    ...ifAny({ type: "emptied", keys: emptied }),
    ...ifAny({ type: "expiring", keys: undecided }),
    ...ifAny({ type: "types-too-large", keys: oversized }),
    ...ifAny({ type: "unrelated", keys: configuration && shared === 0 ? unapproved : [] }),
    ...(doubt === null ? [] : ifAny({ type: "doubtful", why: doubt, keys: unapproved })),
  ];
}

/** No reader could build an object if the plan put a section beside a value of the same name, or the reverse. */
export function objectionsToShape(file: FileTypes, types: FolderTypes, present: Present, intent: Intent): Objection[] {
  const values = new Set(intent.keepsNew ? types.others : types.leased);
  const sections = new Set<string>();
  for (const name of values) {
    // A slash inside one name of the file begins no section.
    const last = types.before.exceptionOf(name).name ?? name.slice(name.lastIndexOf("/") + 1);
    for (let end = name.length - last.length - 1; end > 0; end = name.lastIndexOf("/", end - 1)) {
      if (sections.has(name.slice(0, end))) break;
      sections.add(name.slice(0, end));
    }
  }
  const clashes = [
    ...file.settings.values().filter((name) => sections.has(name) && !values.has(name)),
    ...file.sections.values().filter((name) => values.has(name) && !sections.has(name)),
  ].map((name) => concat([intent.prefix, utf8(name)]));
  const around = present.keys.length === 0 ? present.ancestors.filter(({ isValue }) => isValue) : [];
  return ifAny({ type: "shape", keys: [...around.map(({ folder }) => bytesOf(folder.slice(0, -1))), ...clashes] });
}
