/**
 * `Kv.list`: reads one level below a prefix. The replicas skip the keys of each folder. For a long delimiter,
 * the client instead jumps over the last folder of each page.
 */

import { bytesOf, latin1, prefixEndBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { asResult } from "../../protocol/base/json-form.ts";
import { DELIMITER_BYTES_MAX, RANGE_ENTRIES_MAX } from "../../protocol/base/limits.ts";
import { folderOf } from "../../protocol/store/key-ranges.ts";
import { boundOf, textOfKey } from "../base/arguments.ts";
import type { Child, Entry, KeyEntry, ListOptions, Page, PageOptions } from "../base/kv-types.ts";
import type { Commands } from "./commands.ts";
import { type Folders, pageDecoder, pageReader } from "./ranges.ts";
import type { Scope, WireEntry } from "./scope.ts";

/** For a long delimiter, the size of a page that a large folder may fill. */
const PAGE_ENTRIES_MIN = 32;

export async function* listChildren<T>(
  commands: Commands,
  scope: Scope<T>,
  { prefix: given = "", delimiter: separator = "/", limit = Number.POSITIVE_INFINITY, ...options }: ListOptions,
): AsyncGenerator<Child<KeyEntry | Entry<T>>, void, undefined> {
  const prefix = boundOf(given);
  const delimiter = latin1(boundOf(separator));
  if (delimiter === "") throw new QuorateError("INVALID_ARGUMENT", "the delimiter is empty; use range() for all keys");
  let left = limit;
  const read = pageReader(commands, scope, options);
  const decode = pageDecoder(commands, scope, options);
  const to = prefixEndBytes(prefix) ?? undefined;
  let part: PageOptions = { from: prefix, to, limit: PAGE_ENTRIES_MIN };
  const prefixBytes = scope.prefix.length + prefix.length;
  const skipping: Folders | null =
    delimiter.length > DELIMITER_BYTES_MAX ? null : { prefixBytes, delimiter: bytesOf(delimiter) };
  const readPart = (): Promise<Page<WireEntry>> =>
    skipping
      ? read({ ...part, limit: Math.min(Math.max(left, part.limit ?? 0), RANGE_ENTRIES_MAX) }, skipping)
      : read(part);
  let folder: string | null = null;
  while (left > 0) {
    const page = await readPart();
    const folders: Child<never>[] = [];
    const keys: WireEntry[] = [];
    for (const wire of page.entries) {
      const key = latin1(wire.key).slice(scope.prefix.length);
      if (folder !== null && key.startsWith(folder)) continue;
      folder = folderOf(key, delimiter, prefix.length);
      if (folder === null) keys.push(wire);
      else folders.push(folderChild(folder));
    }
    const { entries } = await decode({ ...page, entries: keys });
    const found = entries.map((entry) => Object.assign(entry, { type: "key" as const }));
    const children = [...folders, ...found].map((child) => [latin1(child.keyBytes), child] as const);
    for (const [, child] of children.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, left)) yield child;
    left -= children.length;
    if (page.continuation === null) return;
    // Pages grow while they have several children, and shrink when one folder fills them.
    const size = Math.max(PAGE_ENTRIES_MIN, keys.length + folders.length > 1 ? 2 * page.entries.length : 0);
    const from = folder === null ? null : prefixEndBytes(bytesOf(folder));
    if (folder !== null && from === null) return;
    // After a jump, a page without entries continues where it has ended.
    part =
      from && !skipping && page.entries.length > 0
        ? { from, to, limit: size }
        : { ...part, limit: size, continuation: page.continuation };
  }
}

function folderChild(prefix: string): Child<never> {
  const keyBytes = new Uint8Array(bytesOf(prefix));
  return asResult({ type: "folder", key: textOfKey(keyBytes), keyBytes });
}
