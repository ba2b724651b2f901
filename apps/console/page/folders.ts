/**
 * Lists the keys with a prefix as folders and keys. A folder groups all keys that are equal up to the next slash. Its keys are skipped, so
 * listing is fast regardless of their number.
 */
import type { Entry, Kv } from "../../../client/browser.ts";
import { prefixEndBytes } from "../../../protocol/base/bytes.ts";

export type Item =
  | { readonly type: "folder"; readonly prefix: Uint8Array }
  | { readonly type: "key"; readonly entry: Entry<Uint8Array> };

const SLASH = 0x2f;
const PAGE_KEYS = 50;
/** Maximum requests per list. With large values the list may be incomplete; the user can then load more. */
const PAGES_MAX = 60;

/** The subfolder of `prefix` that contains the key; null if the key is a direct child. */
export function folderOf(key: Uint8Array, prefix: Uint8Array): Uint8Array | null {
  const slash = key.indexOf(SLASH, prefix.length);
  return slash < 0 || slash === key.length - 1 ? null : key.slice(0, slash + 1);
}

/** "a/b/" for "a/b/c" and for "a/b/c/". */
export function parentOf(prefix: Uint8Array): Uint8Array {
  return prefix.length < 2 ? new Uint8Array() : prefix.slice(0, prefix.lastIndexOf(SLASH, prefix.length - 2) + 1);
}

export async function readFolder(
  kv: Pick<Kv<Uint8Array>, "page">,
  prefix: Uint8Array,
  wanted: number,
): Promise<{ readonly items: readonly Item[]; readonly more: boolean }> {
  const items: Item[] = [];
  const to = prefixEndBytes(prefix) ?? undefined;
  let from: Uint8Array | undefined = prefix.length > 0 ? prefix : undefined;
  let continuation: string | undefined;
  for (let page = 0; page < PAGES_MAX; page++) {
    const got = await kv.page({ from, to, limit: PAGE_KEYS, continuation });
    continuation = got.continuation ?? undefined;
    let folder: Uint8Array | null = null;
    for (const entry of got.entries) {
      if (items.length === wanted) return { items, more: true };
      folder = folderOf(entry.keyBytes, prefix);
      items.push(folder ? { type: "folder", prefix: folder } : { type: "key", entry });
      if (folder) break;
    }
    if (folder) {
      from = prefixEndBytes(folder) ?? undefined;
      continuation = undefined;
      if (from === undefined) return { items, more: false };
    } else if (continuation === undefined) return { items, more: false };
  }
  return { items, more: true };
}
