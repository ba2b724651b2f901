import type { HostParts } from "../../server/process/host-contract.ts";

/**
 * A heap whose only limits are `inFlightBytesMax`, and no room for unwritten state while `stalls`. Execution then waits
 * for the state store.
 */
export function stallingHeap(
  stalls: () => boolean,
  inFlightBytesMax = Number.POSITIVE_INFINITY,
): NonNullable<HostParts["heap"]> {
  const ignore = (): void => undefined;
  return {
    changedInBulk: () => undefined,
    get unwrittenBytesMax() {
      return stalls() ? 0 : Number.POSITIVE_INFINITY;
    },
    cacheBytesMax: 1024 * 1024,
    newestBytesMax: 1024 * 1024,
    inFlightBytesMax,
    batchCostMax: Number.POSITIVE_INFINITY,
    pendingRequestsMax: Number.POSITIVE_INFINITY,
    roomFor: () => ({ freeBytes: Number.POSITIVE_INFINITY, reservedBytes: 0, allowanceBytes: 0 }),
    lentTo: () => 0,
    alarm: null,
    passed: ignore,
    executed: ignore,
    guard: ignore,
    require: ignore,
  };
}
