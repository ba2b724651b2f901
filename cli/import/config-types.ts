/** Reads and updates the key that keeps the types of a configuration (protocol/config/deployed-settings.ts). */
import type { Entry } from "../../client/base/kv-types.ts";
import { concat, latin1, textOf, utf8 } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX } from "../../protocol/base/limits.ts";
import {
  DEPTH_MAX,
  type Exceptions,
  exceptionsText,
  folderEnds,
  parseExceptions,
  TYPES_NAME,
  type TypesAbove,
} from "../../protocol/config/deployed-settings.ts";
import type { BytesKv } from "../cluster/session.ts";
import { usageError } from "../terminal/exit.ts";
import { printable } from "../terminal/text.ts";
import type { FileTypes } from "./config-object.ts";

export const typesKeyOf = (prefix: Uint8Array): Uint8Array => concat([prefix, utf8(TYPES_NAME)]);

const READS_AT_ONCE = 1_000;

interface Reading {
  readonly revision?: bigint | undefined;
}

function exceptionsIn(key: Uint8Array, value: Uint8Array): Exceptions {
  return parseExceptions(textOf(key) ?? TYPES_NAME, textOf(value) ?? "");
}

/** Null if no folder around the prefix has types that this client can read. */
export async function readTypesAbove(kv: BytesKv, prefix: Uint8Array, reading: Reading): Promise<TypesAbove | null> {
  const ends = folderEnds(latin1(prefix)).filter(
    (end, at) => end < prefix.length && at <= DEPTH_MAX && end + TYPES_NAME.length <= KEY_BYTES_MAX,
  );
  const entries = await Promise.all(ends.map((end) => readTypes(kv, prefix.subarray(0, end), reading)));
  const at = entries.findLastIndex(Boolean);
  const [value, path] = [entries[at]?.value, textOf(prefix.subarray(ends[at]))];
  return value && path !== null
    ? { path, exceptions: exceptionsIn(typesKeyOf(prefix.subarray(0, ends[at])), value) }
    : null;
}

function readTypes(kv: BytesKv, folder: Uint8Array, reading: Reading): Promise<Entry<Uint8Array> | null> {
  return kv
    .get(typesKeyOf(folder), reading)
    .catch((error: unknown) => (hasCode(error, "NOT_PERMITTED") ? null : Promise.reject(error)));
}

/**
 * A part that was deployed by itself keeps its own types, unless the deploy deletes them.
 * @throws CommandExit (usage)
 */
export async function requireNoTypesBelow(kv: BytesKv, prefix: Uint8Array, { names }: FileTypes): Promise<void> {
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
    throw usageError(`${printable(folder)} has a file of its own; nothing was changed; ${todo}`);
  }
}

/** `kept` is the present value, if settings that the file lacks stay. Null if the prefix needs no such key. */
export async function typesValueOf(
  kv: BytesKv,
  { prefix, types, kept }: { prefix: Uint8Array; types: FileTypes; kept: Uint8Array | undefined },
  reading: Reading = {},
): Promise<Uint8Array | null> {
  // Under another file's key, a string could pass for a number.
  const hasLookalikes = [...types.exceptions.values()].some(({ string }) => string);
  const isCovered = kept || (hasLookalikes && (await readTypesAbove(kv, prefix, reading)));
  if (!types.isNeeded && !isCovered) return null;
  const others = kept ? [...exceptionsIn(typesKeyOf(prefix), kept)].filter(([name]) => !types.names.has(name)) : [];
  return utf8(exceptionsText(new Map([...others, ...types.exceptions])));
}

/** For `kv import`. The key never expires, because other settings may depend on it. @throws QuorateError CONFLICT */
export async function mergeTypes(kv: BytesKv, prefix: Uint8Array, types: FileTypes): Promise<void> {
  const key = typesKeyOf(prefix);
  await requireNoTypesBelow(kv, prefix, types);
  const present = await readTypes(kv, prefix, {});
  const value = await typesValueOf(kv, { prefix, types, kept: present?.value });
  if (value && (!present || Buffer.compare(value, present.value) !== 0))
    await kv.put(key, value, { ifRevision: present?.modRevision ?? 0n });
}
