/** Reads and updates the key that keeps the types of a configuration (protocol/config/deployed-settings.ts). */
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
} from "../../protocol/config/deployed-settings.ts";
import type { BytesKv } from "../cluster/session.ts";
import type { FileTypes } from "./config-object.ts";

export const typesKeyOf = (prefix: Uint8Array): Uint8Array => concat([prefix, utf8(TYPES_NAME)]);

interface Reading {
  readonly revision?: bigint | undefined;
}

function exceptionsIn(key: Uint8Array, value: Uint8Array): Exceptions {
  return parseExceptions(textOf(key) ?? TYPES_NAME, textOf(value) ?? "");
}

/** From the files that were deployed to the folders around the prefix; null if this client can read none. */
export async function readTypesAbove(kv: BytesKv, prefix: Uint8Array, reading: Reading): Promise<Exceptions | null> {
  const ends = folderEnds(latin1(prefix)).filter(
    (end, at) => end < prefix.length && at <= DEPTH_MAX && end + TYPES_NAME.length <= KEY_BYTES_MAX,
  );
  const read = async (end: number): Promise<Exceptions[]> => {
    const key = typesKeyOf(prefix.subarray(0, end));
    const entry = await kv.get(key, reading).catch((error: unknown) => {
      if (!hasCode(error, "NOT_PERMITTED")) throw error;
    });
    const rest = textOf(prefix.subarray(end));
    if (!entry || rest === null) return [];
    const inside = [...exceptionsIn(key, entry.value)].filter(([name]) => name.startsWith(rest));
    return [new Map(inside.map(([name, exception]) => [name.slice(rest.length), exception]))];
  };
  const found = (await Promise.all(ends.map(read))).flat();
  return found.length > 0 ? new Map(found.flatMap((exceptions) => [...exceptions])) : null;
}

/** `kept` is the present value, if settings that the file lacks stay. Null if the prefix needs no such key. */
export async function typesValueOf(
  kv: BytesKv,
  { prefix, types, kept }: { prefix: Uint8Array; types: FileTypes; kept: Uint8Array | undefined },
  reading: Reading = {},
): Promise<Uint8Array | null> {
  // Under another file's key, a string could pass for a number.
  const isCovered = kept || (types.exceptions.size > 0 && (await readTypesAbove(kv, prefix, reading)));
  if (!types.isNeeded && !isCovered) return null;
  const others = kept ? [...exceptionsIn(typesKeyOf(prefix), kept)].filter(([name]) => !types.names.has(name)) : [];
  return utf8(exceptionsText(new Map([...others, ...types.exceptions])));
}

/** For `kv import`. The key never expires, because other settings may depend on it. @throws QuorateError CONFLICT */
export async function mergeTypes(kv: BytesKv, prefix: Uint8Array, types: FileTypes): Promise<void> {
  const key = typesKeyOf(prefix);
  const present = await kv.get(key).catch((error: unknown) => {
    if (types.isNeeded || !hasCode(error, "NOT_PERMITTED")) throw error;
  });
  const value = await typesValueOf(kv, { prefix, types, kept: present?.value });
  if (value && (!present || Buffer.compare(value, present.value) !== 0))
    await kv.put(key, value, { ifRevision: present?.modRevision ?? 0n });
}
