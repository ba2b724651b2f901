/** Makes the heap guard see a full heap, until the test ends. */
import { onTestFinished, vi } from "vitest";
import { OWN_HEAP } from "../../platform/heap-guard.ts";

/** The first `after` checks still find room. */
export function fillHeap({ after = 0 } = {}): void {
  let checks = 0;
  const used = vi.spyOn(OWN_HEAP, "used").mockImplementation(() => (checks++ < after ? 0 : OWN_HEAP.bytesMax));
  const collect = vi.spyOn(OWN_HEAP, "collect").mockImplementation(() => undefined);
  onTestFinished(() => {
    used.mockRestore();
    collect.mockRestore();
  });
}
