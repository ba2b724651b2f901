/** Reads the present keys that a plan depends on, all at one revision. */
import { entriesWithLeases, newestRevision } from "../../admin/reads/entries-with-leases.ts";
import { requireHeapRoom } from "../../platform/heap-guard.ts";
import { bytesOf, type Digest, fromHex, latin1, sameBytes } from "../../protocol/base/bytes.ts";
import { isTypesName, TYPES_NAME } from "../../protocol/config/deployed-settings.ts";
import { joinedRanges, type KeyRange, rangeOfPrefix } from "../../protocol/store/key-ranges.ts";
import { isQueued } from "../../protocol/store/lock-queue.ts";
import { type Ancestor, readAncestors } from "./ancestors.ts";
import type { BytesKv, Intent, Source } from "./source.ts";

export interface PresentKey {
  readonly name: string;
  readonly revision: bigint;
  readonly writer: string | null;
  readonly isLeased: boolean;
  readonly isLock: boolean;
  readonly valueBytes: number;
  /** Kept only if it equals the source's, holds types, or will be shown. */
  readonly value: Uint8Array | undefined;
}

export interface Present {
  /** Sorted. */
  readonly keys: readonly PresentKey[];
  /** The parts of the prefix that were read. */
  readonly ranges: readonly KeyRange[];
  /** Only for a configuration. */
  readonly ancestors: readonly Ancestor[];
  /** Whether a key of this name would belong to a lock. */
  isLockName(name: string): boolean;
}

const RANGES_MAX = 16;

export async function readPresent(kv: BytesKv, source: Source, intent: Intent): Promise<Present> {
  const { prefix } = intent;
  // A backup knows which of its keys had a lease, but a file does not.
  const isLock = (entry: Parameters<typeof isLockKey>[1]): boolean =>
    source.configuration !== undefined && isLockKey(kv.view.cluster, entry);
  const revision = await newestRevision(kv, { prefix });
  const ancestors = source.configuration ? await readAncestors(kv, prefix, { revision: revision || undefined }) : [];
  const ranges = rangesOf(source, intent, ancestors);
  const keys: PresentKey[] = [];
  // Revision 0 is the empty store, which cannot be read.
  for (const { from, to } of revision === 0n ? [] : ranges) {
    const bounds = { from: bytesOf(from), to: to === null ? undefined : bytesOf(to) };
    for await (const entry of entriesWithLeases(kv, { ...bounds, revision, stamps: true })) {
      requireHeapRoom();
      const name = latin1(entry.key);
      const wanted = source.values.get(name);
      const isKept = intent.keepsValues || isTypesName(name.slice(prefix.length));
      keys.push({
        name,
        revision: entry.modRevision,
        writer: entry.writer,
        isLeased: entry.lease !== undefined,
        isLock: isLock(entry),
        valueBytes: entry.value.length,
        value: wanted && sameBytes(wanted, entry.value) ? wanted : isKept ? entry.value : undefined,
      });
    }
  }
  return { keys, ranges, ancestors, isLockName: (name) => isLock({ key: bytesOf(name) }) };
}

/**
 * A file that is merged needs only the keys at and below its outermost names, so that its cost does not follow the size
 * of the prefix. The exception is the prefix's first key of types, which must account for all keys beside it.
 */
function rangesOf(
  { values, configuration }: Source,
  { prefix, keepsNew }: Intent,
  ancestors: readonly Ancestor[],
): KeyRange[] {
  const start = latin1(prefix);
  const hasOwnTypes = ancestors.some(({ folder, types }) => types && folder === start);
  const mayGetTypes = configuration?.types?.isNeeded || ancestors.some(({ types }) => types);
  if (!configuration || !keepsNew || (mayGetTypes && !hasOwnTypes)) return [rangeOfPrefix(start)];
  const outermost = new Set([start + TYPES_NAME]);
  for (const name of values.keys()) outermost.add(name.slice(0, `${name}/`.indexOf("/", start.length)));
  // The character after the slash is the zero.
  const all = joinedRanges(Array.from(outermost, (name) => ({ from: name, to: `${name}0` })));
  const size = Math.ceil(all.length / RANGES_MAX);
  return Array.from({ length: Math.ceil(all.length / size) }, (_, at) => ({
    from: (all[at * size] as KeyRange).from,
    to: (all[Math.min((at + 1) * size, all.length) - 1] as KeyRange).to,
  }));
}

/**
 * A lock's key is no setting, even without its lease, so exports and deploys of a configuration leave it alone. `lease`
 * is in hexadecimal, as read from the cluster.
 */
export function isLockKey(
  cluster: Digest,
  { key, lease }: { readonly key: Uint8Array; readonly lease?: string | undefined },
): boolean {
  return isQueued(cluster, latin1(key), latin1(fromHex(lease ?? "")));
}
