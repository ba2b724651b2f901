/** Stored entries in the form in which a founding gets them from a verified snapshot, without a file. */
import { SINCE } from "../../protocol/base/levels.ts";
import { isStoreEntry, SERVICE_SPACE } from "../../server/service/state.ts";
import { KvStore } from "../../server/service/store/kv-store.ts";
import type { Origin } from "../../server/snapshot/newest-entries.ts";

export function loadOrigin(entries: ReadonlyMap<string, Uint8Array>, level: number): Origin {
  const sorted = [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
  const get = (name: string): Uint8Array | undefined => entries.get(name);
  const unchanged = { set: () => undefined, delete: () => undefined };
  const store = new KvStore({
    state: { ...unchanged, get: (key) => get(SERVICE_SPACE + key), named: { ...unchanged, get } },
    level: () => level,
    written: () => undefined,
  });
  for (const [name, value] of sorted) {
    if (name.startsWith(SERVICE_SPACE)) store.load(name.slice(SERVICE_SPACE.length), value);
    else if (level >= SINCE.store && isStoreEntry(name)) store.loadNamed(name, value);
  }
  return {
    summary: { level, revision: store.revision },
    contents: { keys: () => store.scan({ from: "", to: null, reverse: false }) },
    state: {
      get,
      async *entries(from = "") {
        yield* sorted.filter(([name]) => name >= from);
      },
    },
  };
}
