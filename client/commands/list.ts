/** `Kv.list`: reads one level below a prefix. It jumps over the keys of each folder, so its cost depends on the number of children. */
import { bytesField, bytesOf, latin1, prefixEndBytes } from "../../protocol/base/bytes.ts";
import { QuorateError } from "../../protocol/base/errors.ts";
import { boundOf, countOf, textOfKey } from "../base/arguments.ts";
import type { Child, Entry, KeyEntry, ListOptions, PageOptions } from "../base/kv-types.ts";
import type { Commands } from "./commands.ts";
import { withJson } from "./entries.ts";
import { pageDecoder, pageReader } from "./ranges.ts";
import type { Scope, WireEntry } from "./scope.ts";

const FIRST_PAGE_ENTRIES = 16;

export async function* listChildren<T>(
  commands: Commands,
  scope: Scope<T>,
  { prefix: given = "", delimiter: separator = "/", limit = Number.POSITIVE_INFINITY, ...options }: ListOptions,
): AsyncGenerator<Child<KeyEntry | Entry<T>>, void, undefined> {
  const prefix = boundOf(given);
  const delimiter = latin1(boundOf(separator));
  if (delimiter === "") throw new QuorateError("INVALID_ARGUMENT", "the delimiter is empty; use range() for all keys");
  let left = countOf(limit, "limit");
  const read = pageReader(commands, scope, options);
  const decode = pageDecoder(commands, scope, options);
  const to = prefixEndBytes(prefix) ?? undefined;
  let part: PageOptions = { from: prefix, to, limit: FIRST_PAGE_ENTRIES };
  let folder: string | null = null;
  while (left > 0) {
    const page = await read(part);
    const folders: Child<never>[] = [];
    const keys: WireEntry[] = [];
    for (const wire of page.entries) {
      const key = latin1(wire.key).slice(scope.prefix.length);
      if (folder !== null && key.startsWith(folder)) continue;
      const at = key.indexOf(delimiter, prefix.length);
      folder = at < 0 ? null : key.slice(0, at + delimiter.length);
      if (folder === null) keys.push(wire);
      else folders.push(folderOf(folder));
    }
    const { entries } = await decode({ ...page, entries: keys });
    const children = [...folders, ...entries.map(childOf)].map((child) => [latin1(child.keyBytes), child] as const);
    for (const [, child] of children.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, left)) yield child;
    left -= children.length;
    if (page.continuation === null) return;
    // Pages grow while most of their entries are children, and shrink when a large folder fills them.
    const size = Math.max(1, 2 * (keys.length + folders.length));
    const from = folder === null ? null : prefixEndBytes(bytesOf(folder));
    if (folder !== null && from === null) return;
    // After a jump, a page without entries continues where it has ended.
    part =
      from && page.entries.length > 0
        ? { from, to, limit: size }
        : { ...part, limit: size, continuation: page.continuation };
  }
}

function folderOf(prefix: string): Child<never> {
  const keyBytes = new Uint8Array(bytesOf(prefix));
  const type = "folder";
  return withJson({ type, key: textOfKey(keyBytes), keyBytes }, () => ({ type, ...bytesField("key", keyBytes) }));
}

function childOf<E extends KeyEntry>(entry: E): Child<E> {
  const type = "key" as const;
  const toJSON = (entry as E & { toJSON(): object }).toJSON.bind(entry);
  return withJson(Object.assign(entry, { type }), () => ({ type, ...toJSON() }));
}
