/** Reads and updates the key that keeps the types of a configuration (protocol/config/deployed-settings.ts). */
import type { Entry } from "../../client/base/kv-types.ts";
import { concat, latin1, sameBytes, textOf, utf8 } from "../../protocol/base/bytes.ts";
import { hasCode, QuorateError } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX } from "../../protocol/base/limits.ts";
import {
  DEPTH_MAX,
  DeployedSettings,
  type Exceptions,
  exceptionsText,
  folderEnds,
  isTypesName,
  JSON_LITERAL,
  parseExceptions,
  TYPES_NAME,
  type TypesAbove,
} from "../../protocol/config/deployed-settings.ts";
import { entriesWithLeases } from "../cluster/entries-with-leases.ts";
import type { BytesKv } from "../cluster/session.ts";
import { usageError } from "../terminal/exit.ts";
import { printable } from "../terminal/text.ts";
import { UNTYPED } from "./config-formats.ts";
import type { FileTypes } from "./config-object.ts";

export const typesKeyOf = (prefix: Uint8Array): Uint8Array => concat([prefix, utf8(TYPES_NAME)]);

const READS_AT_ONCE = 1_000;

interface Reading {
  readonly revision?: bigint | undefined;
}

/** The keys that can give the prefix its types, from the outermost to its own, unless this client may not read them. */
export async function readTypesKeys(
  kv: BytesKv,
  prefix: Uint8Array,
  reading: Reading,
): Promise<{ readonly folder: Uint8Array; readonly entry: Entry<Uint8Array> | null }[]> {
  const folders = [...new Set([...folderEnds(latin1(prefix)).slice(0, DEPTH_MAX + 1), prefix.length])]
    .filter((end) => end + TYPES_NAME.length <= KEY_BYTES_MAX)
    .map((end) => prefix.subarray(0, end));
  const entries = await Promise.all(folders.map((folder) => readTypes(kv, folder, reading)));
  return entries.flatMap((entry, at) => (entry === undefined ? [] : { folder: folders[at] as Uint8Array, entry }));
}

/** Null unless the nearest key of types lies above the prefix. */
export async function readTypesAbove(kv: BytesKv, prefix: Uint8Array, reading: Reading): Promise<TypesAbove | null> {
  const nearest = (await readTypesKeys(kv, prefix, reading)).findLast(({ entry }) => entry);
  const [value, path] = [nearest?.entry?.value, textOf(prefix.subarray(nearest?.folder.length))];
  try {
    return value && path ? { path, exceptions: parseExceptions(TYPES_NAME, textOf(value) ?? "") } : null;
  } catch {
    // Whoever may write above a prefix must be unable to stop its exports.
    return null;
  }
}

/** Undefined if this client may not read the key. */
function readTypes(kv: BytesKv, folder: Uint8Array, reading: Reading): Promise<Entry<Uint8Array> | null | undefined> {
  return kv
    .get(typesKeyOf(folder), reading)
    .catch((error: unknown) => (hasCode(error, "NOT_PERMITTED") ? undefined : Promise.reject(error)));
}

/**
 * A part that was deployed by itself keeps its own types, unless the deploy deletes them.
 * @throws CommandExit (usage)
 */
async function requireNoTypesBelow(kv: BytesKv, prefix: Uint8Array, { names }: FileTypes): Promise<void> {
  const folders = [
    ...new Set(
      [...names.keys()].flatMap((name) =>
        folderEnds(name)
          .slice(1)
          .map((end) => name.slice(0, end)),
      ),
    ),
  ]
    .map((folder) => concat([prefix, utf8(folder)]))
    .filter(({ length }) => length + TYPES_NAME.length <= KEY_BYTES_MAX);
  for (let from = 0; from < folders.length; from += READS_AT_ONCE) {
    const some = folders.slice(from, from + READS_AT_ONCE);
    const folder = some[(await Promise.all(some.map((each) => readTypes(kv, each, {})))).findIndex(Boolean)];
    if (!folder) continue;
    const todo = "give its settings with that --prefix, or deploy everything with kv restore, without --keep-new";
    throw usageError(`${printable(folder)} has a file of its own; nothing was changed; ${todo}, or ${UNTYPED}`);
  }
}

interface Typing {
  readonly prefix: Uint8Array;
  readonly types: FileTypes;
  /** The value of the prefix's key of types. */
  readonly present: Uint8Array | undefined;
  /** The keys that the file lacks stay. */
  readonly merges: boolean;
}

/** Null if the prefix needs no such key. @throws CommandExit (usage), QuorateError DECODE_FAILED */
export async function typesValueOf(kv: BytesKv, file: Typing, reading: Reading = {}): Promise<Uint8Array | null> {
  const { prefix, types, present, merges } = file;
  if (merges) await requireNoTypesBelow(kv, prefix, types);
  const above = present ? null : await readTypesAbove(kv, prefix, reading);
  // Under another file's key, a string could pass for a number.
  const isMisread = (name: string): boolean =>
    above !== null && (types.exceptions.get(name)?.string ?? above.exceptions.has(above.path + name));
  if (!types.isNeeded && !present && !types.names.keys().some(isMisread)) return null;
  if (!merges) return utf8(exceptionsText(types.exceptions));

  const earlier: Exceptions = present
    ? parseExceptions(textOf(typesKeyOf(prefix)) ?? TYPES_NAME, textOf(present) ?? "")
    : new Map();
  for (const [name, exception] of above?.exceptions ?? [])
    if (above && name.startsWith(above.path)) earlier.set(name.slice(above.path.length), exception);
  const before = present ? typedBy(earlier) : new DeployedSettings([], above);
  // Strings need no new section, so parties can add theirs although another owns the key.
  const own = [...types.exceptions].filter(
    ([name, { string }]) => types.isNeeded || !present || (string ? before.hasTypes(name) : earlier.get(name)?.section),
  );
  const exceptions = new Map([...[...earlier].filter(([name]) => !types.names.has(name)), ...own]);
  const isMoved = (name: string): boolean => earlier.get(name)?.section !== exceptions.get(name)?.section;
  if (!present || types.names.keys().some(isMoved)) {
    const after = typedBy(exceptions);
    for await (const { key, value, lease } of entriesWithLeases(kv, { prefix, ...reading })) {
      const [name, text] = [textOf(key.subarray(prefix.length)), textOf(value)];
      if (name === null || text === null || lease || types.names.has(name) || isTypesName(name)) continue;
      if (before.jsonOf(name, text) === after.jsonOf(name, text)) continue;
      // A key that stays must keep its meaning. Without types, `--nested` takes other JSON text for what it is.
      if (before.hasTypes(name)) exceptions.set(name, before.exceptionOf(name));
      else if (JSON_LITERAL.test(text)) exceptions.set(name, { string: true });
    }
  }
  return utf8(exceptionsText(exceptions));
}

function typedBy(exceptions: Exceptions): DeployedSettings {
  return new DeployedSettings([[TYPES_NAME, exceptionsText(exceptions)]]);
}

/** For `kv import`. The key never expires, because other settings may depend on it. @throws QuorateError CONFLICT */
export async function mergeTypes(kv: BytesKv, prefix: Uint8Array, types: FileTypes): Promise<void> {
  const present = await readTypes(kv, prefix, {});
  const value = await typesValueOf(kv, { prefix, types, present: present?.value, merges: true });
  if (!value || (present && sameBytes(value, present.value))) return;
  await kv.put(typesKeyOf(prefix), value, { ifRevision: present?.modRevision ?? 0n }).catch((error: unknown) => {
    if (!hasCode(error, "NOT_PERMITTED")) throw error;
    throw new QuorateError(error.code, `${error.message}; you can ${UNTYPED}`, error.detail, error);
  });
}
