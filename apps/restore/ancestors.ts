/** What the folders around a prefix say about it, as far as this client may read them. */
import type { Entry } from "../../client/base/kv-types.ts";
import { bytesOf, latin1, textOf } from "../../protocol/base/bytes.ts";
import { hasCode } from "../../protocol/base/errors.ts";
import { KEY_BYTES_MAX } from "../../protocol/base/limits.ts";
import {
  DEPTH_MAX,
  folderEnds,
  parseExceptions,
  TYPES_NAME,
  type TypesAbove,
} from "../../protocol/config/deployed-settings.ts";
import type { BytesKv } from "./source.ts";

export interface Ancestor {
  readonly folder: string;
  /** The folder's key of types. */
  readonly types: Entry<Uint8Array> | null;
  /** Whether a deployed file has a value, and no section, under the folder's name. */
  readonly isValue: boolean;
}

interface Reading {
  readonly revision?: bigint | undefined;
}

/** From the outermost folder to the prefix itself. */
export async function readAncestors(kv: BytesKv, prefix: Uint8Array, reading: Reading): Promise<Ancestor[]> {
  const start = latin1(prefix);
  const read = (name: string): Promise<Entry<Uint8Array> | null | undefined> =>
    kv
      .get(bytesOf(name), reading)
      .catch((error) => (hasCode(error, "NOT_PERMITTED") ? undefined : Promise.reject(error)));
  const folders = [...new Set([...folderEnds(start).slice(0, DEPTH_MAX + 1), start.length])]
    .filter((end) => end + TYPES_NAME.length <= KEY_BYTES_MAX)
    .map((end) => start.slice(0, end));
  const types = await Promise.all(folders.map((folder) => read(folder + TYPES_NAME)));
  const values = await Promise.all(
    folders.map((folder, at) => (types[at - 1] && /.\/$/s.test(folder) ? read(folder.slice(0, -1)) : null)),
  );
  return folders.flatMap((folder, at) =>
    types[at] === undefined ? [] : { folder, types: types[at], isValue: Boolean(values[at]) },
  );
}

/** Null unless the nearest key of types lies above the prefix. 0.9.0 wrote one such key for all sections of a file. */
export function typesAbove(ancestors: readonly Ancestor[], prefix: Uint8Array): TypesAbove | null {
  const nearest = ancestors.findLast(({ types }) => types);
  const [value, path] = [nearest?.types?.value, textOf(prefix.subarray(nearest?.folder.length))];
  try {
    return value && path ? { path, exceptions: parseExceptions(TYPES_NAME, textOf(value) ?? "") } : null;
  } catch {
    // Whoever may write above a prefix must be unable to stop its exports.
    return null;
  }
}
