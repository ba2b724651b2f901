/** What the alarms of a low or full disk ask for. */
import { expect, test } from "vitest";
import type { DiskShortage } from "../../../platform/disk-space.ts";
import { QuorateError } from "../../../protocol/base/errors.ts";
import { DiskWatch } from "../../../server/health/disk-watch.ts";
import type { Clock } from "../../../server/ports/clock.ts";
import type { DriverLogger } from "../../../server/ports/logger.ts";

function watchOf(...measured: (DiskShortage | null)[]): DiskWatch {
  const clock = { wallMs: () => 1 } as Clock;
  const logger = { error() {} } as unknown as DriverLogger;
  return new DiskWatch({ clock, logger, diskShortage: async () => measured.shift() ?? null });
}

test("DISK_FULL names what the failed write lacked, and later what is still missing", async () => {
  const watch = watchOf("both", "bytes", null);
  watch.filled(new QuorateError("STORAGE_FULL", "full", { shortage: "inodes" }), "waits");
  expect(watch.alarm(true)?.detail).toMatch(/^(?!.*MiB).*out of inodes/);
  expect([await watch.hasSpace(), watch.alarm(true)?.detail]).toEqual([false, expect.stringMatching(/MiB.*inodes/)]);
  expect([await watch.hasSpace(), watch.alarm(true)?.detail]).toEqual([false, expect.not.stringMatching(/inodes/)]);
  expect(await watch.hasSpace()).toBe(true);
});

test("DISK_LOW names inodes if only they are low", () => {
  const watch = watchOf();
  watch.low = true;
  watch.lowOn = "inodes";
  expect(watch.alarm(false)?.detail).toMatch(/^(?!.*diskReserveBytes).*few free inodes/);
});
