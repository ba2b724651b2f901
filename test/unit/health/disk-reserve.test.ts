/** When a disk counts as low. */
import { expect, onTestFinished, test, vi } from "vitest";
import { DiskReserve } from "../../../server/health/disk-reserve.ts";

test("the low-disk state ends at once if free space is well above the reserve, but only after 5 s if it is just above", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const found = { bavail: 0, blocks: 10_000, bsize: 1 };
  const reserve = new DiskReserve("/", 1_000, async () => found);
  const lowWith = (bavail: number): Promise<boolean> => {
    found.bavail = bavail;
    return reserve.isTouched();
  };
  expect([await lowWith(999), await lowWith(1_200), await lowWith(999), await lowWith(1_001)]).toEqual([
    true,
    false,
    true,
    true,
  ]);
  vi.advanceTimersByTime(5_000);
  expect(await lowWith(1_001)).toBe(false);
  found.blocks = 0;
  expect(await lowWith(0)).toBe(false);
});

test.for([
  [1_000_000, 255, true],
  [1_000_000, 256, false],
  [300, 74, true],
  [300, 75, false],
  [0, 0, false],
] as const)("with %i inodes of which %i are free, a disk is low: %s", async ([files, ffree, isLow]) => {
  const measure = async () => ({ bavail: 5_000, blocks: 10_000, bsize: 1, files, ffree });
  const reserve = new DiskReserve("/", 1_000, measure);
  expect((await reserve.isTouched()) && reserve.shortage).toBe(isLow && "inodes");
  expect(await new DiskReserve("/", 0, measure).isTouched()).toBe(false);
});
