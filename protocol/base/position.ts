/** Types that name an instance together with its history digest (protocol section 1). */
import type { Digest } from "./bytes.ts";

/** An instance and its history digest h(instance), which is computed over all batches up to this instance. */
export interface HistoryPoint {
  readonly instance: number;
  readonly digest: Digest;
}

/** An instance, its history digest, and the time of its batch. */
export interface Position extends HistoryPoint {
  readonly timestampMs: number;
}
