/** A snapshot as it would be after a group of changes that is not written to disk. */
import type { StateSnapshot } from "../../storage/base/contract.ts";
import type { Group } from "../service/executor.ts";

type Entry = readonly [key: string, value: Uint8Array];

/** Closing the result closes the snapshot. */
export function overlaid(snapshot: StateSnapshot, { changes, applied }: Group): StateSnapshot {
  const changed = [...changes].sort(([a], [b]) => (a < b ? -1 : 1));
  return {
    applied,
    async *chunks({ from, to }) {
      const above = changed.filter(([key]) => key >= from && key < to);
      let at = 0;
      /** The remaining changes below `end` (null: all), without deletions. */
      function* next(end: string | null): Iterable<Entry> {
        for (let change = above[at]; change && (end === null || change[0] < end); change = above[++at]) {
          const [key, value] = change;
          if (value !== null) yield [key, value];
        }
      }
      for await (const chunk of snapshot.chunks({ from, to })) {
        const merged: Entry[] = [];
        for (const entry of chunk) {
          merged.push(...next(entry[0]));
          // A changed key is skipped here. The following call of `next` yields its new value, unless it was deleted.
          if (!changes.has(entry[0])) merged.push(entry);
        }
        yield merged;
      }
      yield [...next(null)];
    },
    close: () => snapshot.close(),
  };
}
