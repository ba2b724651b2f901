/**
 * Decides which watches of a session share a *stream*: one request to the replicas, and one answer for all their
 * changes (docs/internals/store.md, "Watches").
 */
import type { QuorumNews } from "../base/quorum-news.ts";
import type { Feed } from "./feed.ts";
import type { Wanted } from "./stream.ts";

/** One call of `Kv.watch`. */
export interface Watch {
  readonly wanted: Wanted;
  readonly feed: Feed;
  readonly news: QuorumNews;
  /** Called at each check of the connections, while the watch has a stream. */
  onLag?: (lagMs: number) => void;
  /** The watch has all changes up to this revision. */
  after: number;
  /** The maximum number of watches that may share this watch's stream. */
  groupMax: number;
}

/** The maximum difference between the start revisions of watches that share a new stream. */
const DISTANCE_MAX = 1_000;
/** The maximum total size of the keys in one stream's request. */
const KEY_BYTES_MAX = 64 * 1024;

/** Groups watches that want the same kinds of changes and start at nearby revisions. */
export function groupsOf(watches: Iterable<Watch>): Watch[][] {
  const groups: Watch[][] = [];
  let group: Watch[] = [];
  let bytes = 0;
  const fits = (watch: Watch): boolean => {
    const [first] = group;
    if (!first || kindOf(first) !== kindOf(watch) || watch.after - first.after > DISTANCE_MAX) return false;
    return bytes + keyBytesOf(watch) <= KEY_BYTES_MAX && group.length < Math.min(first.groupMax, watch.groupMax);
  };
  const sorted = [...watches].sort((a, b) => kindOf(a) - kindOf(b) || a.groupMax - b.groupMax || a.after - b.after);
  for (const watch of sorted) {
    if (!fits(watch)) {
      group = [];
      groups.push(group);
      bytes = 0;
    }
    group.push(watch);
    bytes += keyBytesOf(watch);
  }
  return groups;
}

function kindOf({ wanted: { puts, deletes, keysOnly, stamps = false } }: Watch): number {
  return Number(puts) + 2 * Number(deletes) + 4 * Number(keysOnly) + 8 * Number(stamps);
}

function keyBytesOf({ wanted: { ranges } }: Watch): number {
  return ranges.reduce((sum, { from, to }) => sum + from.length + (to?.length ?? 0), 0);
}
