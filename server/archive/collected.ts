/**
 * Frees a scan's buffers in minor collections. Otherwise V8 accumulates about 100 MiB of them and runs a full
 * collection.
 */
import type { GcTrigger } from "../../platform/gc-trigger.ts";
import type { StateSnapshot } from "../../storage/base/contract.ts";

/**
 * Scales down a scan's byte count, because `GcTrigger.read` assumes several copies of each byte and a scan makes only
 * one.
 */
export const SCAN_WEIGHT = 1 / 2;

export type Collector = Pick<GcTrigger, "read">;

export function collected(snapshot: StateSnapshot, garbage: Collector | undefined): StateSnapshot {
  if (!garbage) return snapshot;
  return {
    applied: snapshot.applied,
    writes: snapshot.writes,
    async *chunks(range) {
      for await (const chunk of snapshot.chunks(range)) {
        yield chunk;
        garbage.read(SCAN_WEIGHT * chunk.reduce((sum, { 1: value }) => sum + value.length, 0));
      }
    },
    close: () => snapshot.close(),
  };
}
