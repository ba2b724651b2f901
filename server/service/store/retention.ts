/** How long the oldest change of the history is kept (docs/internals/store.md, "History"). */
import { SINCE } from "../../../protocol/base/levels.ts";
import { PROTECTED_HISTORY_MS } from "../../../protocol/governance/rules.ts";
import type { Retention } from "../../../protocol/ordering/settings.ts";
import type { ChangeLog } from "./change-log.ts";

/**
 * Younger changes (in agreed time) are removed only if the history exceeds its limits. This gives paginated reads and
 * watches time to see them.
 */
export const REMOVED_AGE_MS_MIN = 30_000;
/**
 * From level 4 on, this many recent changes are kept even if the limit is lower. One batch can delete about 77,000
 * keys, and watches must get these deletions.
 */
const YOUNG_CHANGES_MIN = 100_000;

export function retainedMs({ seconds }: Retention): number {
  return Math.max(REMOVED_AGE_MS_MIN, seconds * 1000);
}

/** With a default quota, changes younger than this are kept regardless of limits. */
export function protectedMs(retention: Retention): number {
  return Math.min(PROTECTED_HISTORY_MS, retainedMs(retention));
}

/** The age at which the log's oldest change may be removed under the retention limits; 0 means at once. */
export function keptMsByLimits(log: ChangeLog, retention: Retention, level: number): number {
  const { changes, bytes } = retention;
  const youngChanges = level >= SINCE.historyMinimum ? Math.max(changes, YOUNG_CHANGES_MIN) : changes;
  if (log.size > youngChanges || log.bytes > bytes) return 0;
  return log.size > changes ? REMOVED_AGE_MS_MIN : retainedMs(retention);
}

/** The limits that the changes above the revision `removable` exceed; null if none. A limit that is met is Infinity. */
export function limitsExceeded(
  log: ChangeLog,
  removable: number,
  { retention, level }: { readonly retention: Retention; readonly level: number },
): Pick<Retention, "changes" | "bytes"> | null {
  const first = log.firstAbove(removable);
  if (first > log.start && level < SINCE.recentHistoryLimit) return null;
  const changes = log.end - first > retention.changes ? retention.changes : Infinity;
  const bytes = log.bytesFrom(first) > retention.bytes ? retention.bytes : Infinity;
  return Math.min(changes, bytes) === Infinity ? null : { changes, bytes };
}
