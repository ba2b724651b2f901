/**
 * Progress reports, which let timeouts distinguish a slow link from a dead peer (protocol section 5, "Slow links and
 * disks").
 */

/** The messages that can be large. */
export type BulkType = "PROPOSE" | "SYNC" | "BATCH" | "FORWARD" | "HISTORY" | "MANIFEST" | "CHUNK";

/** `bytes` more of an unfinished message have arrived. Its content may still turn out to be invalid. */
export interface Progress {
  /** Null only below flow control, where a partial frame does not show its message. */
  readonly type: BulkType | null;
  readonly bytes: number;
}

/** A smaller PROPOSE, SYNC or BATCH is sent at once, and may overtake larger ones. */
export const PACED_BATCH_BYTES_MIN = 8 * 1024;

export const BANDWIDTH_MBIT_MIN = 4;

/** The lowest link rate that timeouts allow for. A site's links share its bandwidth. */
export function linkBytesPerSMin(
  { bandwidthMbitMin }: { readonly bandwidthMbitMin: number },
  { n }: { readonly n: number },
): number {
  return (bandwidthMbitMin * 125_000) / Math.max(1, n - 1);
}
