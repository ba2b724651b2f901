/** Positions in the history of instances (protocol section 1). */
import type { Digest } from "./bytes.ts";

/** An instance and its history digest h(instance), which covers all batches up to it. */
export interface HistoryPoint {
  readonly instance: number;
  readonly digest: Digest;
}

/** A history point with the timestamp of its batch. */
export interface Position extends HistoryPoint {
  readonly timestampMs: number;
}
